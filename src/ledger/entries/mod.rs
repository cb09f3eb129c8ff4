//! Entries of a log, their details, and the holds and debts that they create.

pub(crate) mod calendar;
pub(super) mod debts;
#[doc(hidden)]
pub mod details;
pub(super) mod encumbrances;
#[doc(hidden)]
pub mod entry;
#[doc(hidden)]
pub mod extras;
pub(crate) mod kind;
#[doc(hidden)]
pub mod level;
pub(crate) mod metadata;
pub(super) mod schedule;
pub(super) mod schedule_text;
