//! A way around the socket for a client in the process of its node, such as the HTTP server.
//!
//! The client connects and greets as any other. Then its orders and their outcomes pass as values. Everything else stays
//! on the socket, so the connection has the same rights, the same audit lines and the same end.

use std::io;
use std::net::SocketAddr;

use tokio::sync::mpsc;

use super::client::{CallFrame, ReplyFrame};

/// The two ends of a connection, by which its node recognizes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SocketEnds {
    client: SocketAddr,
    node: SocketAddr,
}

impl SocketEnds {
    pub(crate) fn new(client: io::Result<SocketAddr>, node: io::Result<SocketAddr>) -> Option<Self> {
        Some(Self { client: client.ok()?, node: node.ok()? })
    }
}

/// Passes a reply with outcomes to its call. It runs on the node's thread, and never waits.
pub(crate) type OutcomeSink = Box<dyn Fn(ReplyFrame) + Send>;

/// The node's end of a shortcut.
#[cfg_attr(not(feature = "node"), expect(dead_code, reason = "only a node reads it"))]
pub(crate) struct Shortcut {
    pub(crate) ends: SocketEnds,
    pub(crate) orders: mpsc::Receiver<Box<CallFrame>>,
    pub(crate) outcomes: OutcomeSink,
}
