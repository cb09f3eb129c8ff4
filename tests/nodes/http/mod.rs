//! The HTTP interface, and what monitors read.

mod clients;
#[cfg(target_os = "linux")]
mod connections;
mod holds;
mod keys;
mod long_reads;
mod monitored;
mod next_steps;
mod openapi;
mod payments;
mod recent_holds;
pub mod requests;
mod retries;
mod safeguards;
mod slow_orders;
mod store_down;
#[cfg(target_os = "linux")]
mod threads;
