//! Stores and whole banks that are lost, and brought back.

#[cfg(feature = "http")]
mod continued;
mod disasters;
mod lost_approvals;
mod lost_disks;
mod lost_holds;
#[cfg(feature = "http")]
pub mod restored;
