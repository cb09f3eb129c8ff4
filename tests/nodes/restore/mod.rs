//! Stores and whole banks that are lost, and brought back.

mod continued;
mod disasters;
mod lost_approvals;
mod lost_disks;
mod lost_holds;
pub mod restored;
