//! Certificates, rights and limited sites.

pub mod identities;
mod renewed;
pub mod rights;
mod stolen;
mod told;
