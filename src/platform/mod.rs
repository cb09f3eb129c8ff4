//! The code that differs between operating systems.
//!
//! `unix` is for Linux and macOS, and documents each item. `windows` has the same items, and explains only where they
//! behave differently. `.ci/ports` compiles both.
//!
//! - `permissions`: who may access a file
//! - `files`: identity, syncs, locks and free space
//! - `process`: the clock, limits and environment of this process
//! - `sockets`: rules for listeners, and sockets that have a path
//! - `children`, `signals`, `streams`, `users`: other programs, Ctrl-C, stdout, and other users, for the command line

#[cfg(unix)]
mod unix;
#[cfg(unix)]
pub(crate) use unix::*;

#[cfg(windows)]
mod windows;
#[cfg(windows)]
pub(crate) use windows::*;

#[cfg(feature = "node")]
#[cfg(test)]
mod tests;
