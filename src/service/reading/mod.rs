//! Answers the calls that change nothing. Start at `questions.rs`.

pub(super) mod accounts;
mod floats;
mod hold_states;
pub(super) mod lists;
pub(super) mod questions;
mod recall;
mod referred;
pub(super) mod search;
mod sums;
mod traces;
mod unsettled;
