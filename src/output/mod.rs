//! Presents the results of the client library as JSON, CSV and text.

pub mod render;

pub(crate) mod json;

#[cfg(feature = "cli")]
pub(crate) mod csv;
#[cfg(feature = "cli")]
pub(crate) mod journal;
#[cfg(feature = "cli")]
pub(crate) mod statement;
