//! The calls with which operators change the bank.

mod limited;
pub(super) mod members;
mod schedules;
mod upgrade;
