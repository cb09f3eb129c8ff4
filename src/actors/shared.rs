//! The helpers that several actors use. None of them is an actor.

pub(crate) mod accept;
pub(crate) mod advice;
pub(crate) mod counts;
#[doc(hidden)]
pub mod distance;
pub(crate) mod lasting;
#[doc(hidden)]
pub mod links;
pub(crate) mod neighbours;
#[doc(hidden)]
pub mod outbox;
pub(crate) mod round_cause;
#[doc(hidden)]
pub mod steady;
pub(crate) mod store_health;
pub(crate) mod suspension;
pub(crate) mod task;
pub(crate) mod time_left;
