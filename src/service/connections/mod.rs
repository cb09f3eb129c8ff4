//! A client's connection: its opening, and the calls and replies on its socket.

pub(super) mod calls;
mod forwarding;
mod opening;
pub(super) mod pulse;
pub(super) mod socket;
