//! Requests that change an account: payments, holds, refunds, openings and states.
//!
//! `order.rs` builds a request, and `prepared.rs` has the two calls with which every front end sends it. `sending.rs`
//! takes it through all steps, `transfers.rs` makes the calls and retries them, and `receipt.rs` has the result.

// First, so that rustdoc lists `Client::send` first.
pub(super) mod prepared;

pub(super) mod cancelling;
pub(super) mod checked_leg;
mod checking;
pub(super) mod decision;
pub(super) mod delivery;
pub(super) mod forgotten;
mod giving_up;
mod hold_ends;
mod hold_state;
pub(super) mod holds;
pub(crate) mod keys;
pub(super) mod leg;
mod old_sites;
pub(super) mod order;
mod payer_lists;
pub(super) mod receipt;
pub(super) mod refunds;
mod repeats;
mod replacing;
mod rows;
pub(super) mod schedules;
pub(super) mod sending;
mod states;
pub(super) mod steps;
mod successors;
pub(super) mod transfers;
mod unrefunded;
