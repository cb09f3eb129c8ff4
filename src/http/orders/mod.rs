//! The routes that move money or change an account.

pub(super) mod batches;
pub(super) mod cancel;
pub(super) mod changes;
pub(super) mod hold_ends;
pub(super) mod holds;
pub(super) mod new_payment;
pub(super) mod payments;
pub(super) mod refunds;
mod repeats;
pub(super) mod schedules;
mod short_bodies;
pub(super) mod states;
pub(super) mod units;
