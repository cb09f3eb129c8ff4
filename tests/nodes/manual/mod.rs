//! The commands and recipes of the manual, as they stand there.

mod comparison;
pub mod demo;
pub mod markdown;
mod openapi;
mod pages;
mod printed_commands;
mod processes;
mod readme;
pub mod recipes;
mod terminal;
mod test_clock;
mod trial;
