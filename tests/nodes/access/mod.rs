//! Certificates, rights and limited sites.

pub mod identities;
mod many_tokens;
mod old_authority;
mod renewed;
pub mod rights;
mod stolen;
pub mod told;
