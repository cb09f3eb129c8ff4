//! Payments with all their options, and their retries.

mod causes;
#[cfg(feature = "http")]
mod credits;
mod deadlines;
mod decimals;
mod holds;
mod names;
mod orders;
mod references;
#[cfg(feature = "http")]
mod retries;
mod schedules;
#[cfg(feature = "http")]
mod several_payers;
mod tables;
pub mod units;
