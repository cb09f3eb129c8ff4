//! Tells each peer how much this node advances, so that the answer to a freeze can count it (A9).

use actix::Recipient;

use super::TcpNetwork;
use super::frames::{Frame, Notice};
use crate::actors::board::FloatsHeard;
use crate::ledger::Float;
use crate::types::NodeId;

/// Bounds for the floats of a peer, which has one for each unit.
const FLOATS_MAX: usize = 128;
const FLOAT_BYTES_MAX: usize = 128;

pub(super) struct FloatExchange {
    own: Vec<String>,
    board: Recipient<FloatsHeard>,
}

impl TcpNetwork {
    /// Announces these floats to peers, and reports theirs to the Board.
    #[must_use]
    pub(crate) fn with_floats(mut self, own: &[Float], board: Recipient<FloatsHeard>) -> Self {
        self.floats = Some(FloatExchange { own: own.iter().map(Float::to_string).collect(), board });
        self
    }

    /// Begins a new connection. The peer has no floats unless it announces some.
    pub(super) fn announce_floats(&mut self, peer: NodeId) {
        self.on_floats(peer, Vec::new());
        if let Some(FloatExchange { own, .. }) = self.floats.as_ref().filter(|floats| !floats.own.is_empty())
            && let Some(connection) = self.connections.get_mut(&peer).filter(|connection| connection.knows_shops)
        {
            connection.queue.push(Frame::Notice(Notice::Floats(own.clone())));
        }
    }

    pub(super) fn on_floats(&self, peer: NodeId, floats: Vec<String>) {
        if let Some(FloatExchange { board, .. }) = &self.floats {
            let bounded = floats.into_iter().filter(|float| float.len() <= FLOAT_BYTES_MAX).take(FLOATS_MAX);
            board.do_send(FloatsHeard(peer, bounded.collect()));
        }
    }
}
