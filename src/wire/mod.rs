//! Frames on sockets, and the messages between clients and nodes in them.
//!
//! - [`read_frame`], [`write_frame`]: one message of a node or a client, within [`FrameLimits`].
//! - [`client::Call`], [`client::Reply`]: a client's [`client::CallBody`] with its tag, and the node's [`client::ReplyBody`].
//! - `CallBody::row` in `calls.rs`: name, right, audit line, weight and handler of each call.
//! - `version`: the versions of the client protocol, and the check that both sides share one.
//! - `connect`, `socket`: connections with and without TLS. [`access`]: who connects, and what they may do.
//! - `forward`: a connection that one node forwards to another.
//! - `offload`: runs the work on a large reply on another thread.
//!
//! [`crate::paxos::Message`] has the messages between nodes. `docs/internals/wire` describes every byte, and
//! `tests/checks/wire_golden` checks that page.

pub mod access;
pub(crate) mod access_status;
mod account;
pub(crate) mod calls;
pub mod client;
pub(crate) mod clock;
#[doc(hidden)]
pub mod connect;
pub(crate) mod delays;
mod envelope;
mod failure;
pub(crate) mod forward;
pub mod frame;
mod gaps;
mod genesis;
pub(crate) mod journal;
mod last_heard;
mod left_behind;
mod leg;
pub(crate) mod lists;
pub(crate) mod members;
pub(crate) mod offload;
mod outcome;
pub(crate) mod reach;
mod recall;
pub(crate) mod remarks;
pub(crate) mod report;
mod sent;
pub(crate) mod shortcut;
#[doc(hidden)]
pub mod simulated;
pub(crate) mod site_report;
#[doc(hidden)]
pub mod socket;
mod statement;
mod status;
pub(crate) mod turnover;
pub(crate) mod version;
mod welcome;

pub use clock::wall_clock_ms;
pub use frame::{FrameError, FrameLimits, read_frame, write_frame};
