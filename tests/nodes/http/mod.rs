//! The HTTP interface, and what monitors read.

#[cfg(feature = "http")]
mod clients;
mod holds;
#[cfg(feature = "http")]
mod keys;
#[cfg(feature = "http")]
mod monitored;
#[cfg(feature = "http")]
mod payments;
#[cfg(feature = "http")]
pub mod requests;
