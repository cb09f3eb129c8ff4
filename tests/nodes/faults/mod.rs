//! Nodes that crash, are cut off, or lose their surroundings.

pub mod crashes;
mod first_uses;
mod one_down;
mod partitions;
mod room;
mod surroundings;
