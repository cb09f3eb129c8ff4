//! Keeps the attempts of one order apart from other orders, and in step with each other.

pub(super) mod key;
pub(super) mod key_readings;
pub(super) mod refusals;
pub(super) mod timing;
pub(super) mod turns;
