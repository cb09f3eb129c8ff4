//! Certificates, rights and limited sites.

pub mod identities;
mod renewed;
#[cfg(feature = "http")]
pub mod rights;
mod stolen;
#[cfg(feature = "http")]
mod told;
