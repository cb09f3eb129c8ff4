//! Blocks, and the balances and members that result from applying them.

pub(crate) mod accounts;
pub(crate) mod bank;
#[doc(hidden)]
pub mod block;
pub(super) mod change;
pub(crate) mod compose;
pub(crate) mod lineage;
pub(crate) mod members;
pub(crate) mod net_balances;
pub(crate) mod replay;
pub(super) mod totals;
pub(super) mod verified_bank;
pub(crate) mod voters;
