//! Tells each peer how much this node advances, so that the answer to a freeze can count it (A9).

use actix::{Context, Handler, Message as ActixMessage, Recipient};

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

/// The floats of this node have changed.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct AnnounceFloats(pub(crate) Vec<Float>);

impl Handler<AnnounceFloats> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, AnnounceFloats(own): AnnounceFloats, _: &mut Context<Self>) {
        let Some(floats) = &mut self.floats else { return };
        floats.own = own.iter().map(Float::to_string).collect();
        let peers: Vec<_> = self.connections.keys().copied().collect();
        for peer in peers {
            self.announce_floats(peer);
        }
    }
}

impl TcpNetwork {
    /// Announces these floats to peers, and reports theirs to the Board.
    #[must_use]
    pub(crate) fn with_floats(mut self, own: &[Float], board: Recipient<FloatsHeard>) -> Self {
        self.floats = Some(FloatExchange { own: own.iter().map(Float::to_string).collect(), board });
        self
    }

    /// Tells a peer the floats of this node on a new connection.
    pub(super) fn begin_float_exchange(&mut self, peer: NodeId) {
        // A node without floats is silent.
        self.on_floats(peer, Vec::new());
        if self.floats.as_ref().is_some_and(|floats| !floats.own.is_empty()) {
            self.announce_floats(peer);
        }
    }

    fn announce_floats(&mut self, peer: NodeId) {
        if let Some(FloatExchange { own, .. }) = &self.floats
            && let Some(connection) = self.connections.get_mut(&peer)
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
