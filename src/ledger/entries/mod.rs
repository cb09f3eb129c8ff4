//! Entries of a log, their details, and the holds and debts that they create.

pub(crate) mod calendar;
pub(super) mod debts;
pub(crate) mod details;
pub(super) mod encumbrances;
#[doc(hidden)]
pub mod entry;
pub(crate) mod extras;
pub(crate) mod kind;
pub(crate) mod level;
pub(crate) mod metadata;
pub(super) mod schedule;
pub(super) mod schedule_text;
