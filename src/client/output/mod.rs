//! Results as JSON, CSV and text, and as lines of a recorded history.

pub(super) mod recorded;

pub mod render;

pub(crate) mod json;

#[cfg(feature = "cli")]
pub(crate) mod csv;
