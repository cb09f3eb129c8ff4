//! Reads: balances, statements, lists, reports and the chain.
//!
//! `reads.rs` asks a node and retries. Each of the other files builds one kind of answer on that.

mod all_sites;
#[cfg(feature = "cli")]
mod chain_gaps;
mod debts;
pub(super) mod findings;
mod heights;
mod lists;
mod older_nodes;
pub(super) mod pages;
pub(super) mod report;
pub(super) mod statements;
mod turnover;

pub(super) mod reads;
