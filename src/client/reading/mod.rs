//! Reads: balances, statements, lists, reports and the chain.
//!
//! `asking.rs` asks a node and retries. Each of the other files builds one kind of answer on that.

// In the order in which rustdoc lists the methods of `Client`.
mod all_sites;
pub(super) mod asking;
mod debts;
pub(super) mod reads;

mod any_request;
pub(super) mod findings;
mod references;

mod lists;
pub(super) mod report;
pub(super) mod statements;
pub(super) mod totals;
mod turnover;

mod chain_gaps;
#[cfg(feature = "cli")]
pub(super) mod clearing;
pub(super) mod closures;
mod heights;
mod in_time;
#[cfg(feature = "cli")]
pub(super) mod journal;
pub(super) mod pages;
pub(super) mod periods;
pub(super) mod settling;
mod till_balance;
