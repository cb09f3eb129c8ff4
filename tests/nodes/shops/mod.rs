//! Sites that spend the money of other homes, also while they are cut off.

mod advances;
mod all_sites;
mod alone;
pub mod cards;
mod counter;
mod example_till;
#[cfg(target_os = "linux")]
mod failover;
mod liabilities;
mod lines;
mod lost_cards;
#[cfg(target_os = "linux")]
mod nat;
mod needs;
mod overdrafts;
mod paid_twice;
pub mod parts;
mod pay_outs;
mod receipts;
mod resales;
pub mod tills;
mod voids;
