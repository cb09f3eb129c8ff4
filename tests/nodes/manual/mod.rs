//! The commands and recipes of the manual, as they stand there.

pub mod demo;
mod printed_commands;
#[cfg(feature = "http")]
mod readme;
#[cfg(feature = "http")]
pub mod recipes;
#[cfg(feature = "http")]
mod trial;
