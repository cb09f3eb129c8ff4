//! A connection that one node forwards to another, for a client that reaches only the first.
//!
//! The client names the other node beside its `hello`. After the answer [`Forwarded`], both sides leave their TLS
//! session, and the client begins anew on the same TCP connection. So it has a session of its own with the other node,
//! which checks its rights. A node that does not forward answers `welcome` as usual.
//!
//! A shop reaches other shops through a voter. It forwards the connection to that voter, where the client asks again.

use serde::{Deserialize, Serialize};

use super::client::CallBody;
use crate::types::NodeId;

/// A `hello` that asks for a connection with the node `forward_to`.
#[derive(Serialize, Deserialize)]
pub(crate) struct ForwardCall {
    pub(crate) tag: u64,
    pub(crate) ask: CallBody,
    pub(crate) forward_to: NodeId,
}

/// The last frame of the node that forwards. All further bytes are those of the node `forwarded`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Forwarded {
    pub(crate) tag: u64,
    pub(crate) forwarded: NodeId,
}
