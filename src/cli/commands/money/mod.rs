//! The commands that move, create or settle money.

pub(super) mod cancel;
pub(super) mod drain;
pub(super) mod hold;
pub(super) mod outcome;
pub(super) mod settle;
pub(super) mod short;
pub(super) mod supply;
pub(super) mod transfer;
pub(super) mod unit;
