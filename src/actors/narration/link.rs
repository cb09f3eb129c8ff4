//! Narrates the messages on a link, without those that only monitor it.
//!
//! Links measure their round trip with a RECONCILE_REQUEST, which the receiver cannot tell from that of a zombie. A
//! peer's request is therefore narrated only if the peer has just reconnected, or lacks blocks.

use std::mem::take;

use super::text::passage_text;
use super::{is_on, narrate};
use crate::paxos::{Message, ReconcileRequest};
use crate::types::text::printable;
use crate::types::{Height, NodeId};

/// The narration of the link to one peer.
pub(in crate::actors) struct LinkNarrator {
    me: NodeId,
    peer: NodeId,
    /// The height in the peer's last HELLO.
    peer_height: Height,
    /// True from the loss of the link until the peer's next request is answered.
    was_down: bool,
    /// True if the Reconcile actor has made a request that is not sent yet.
    is_reconciling: bool,
}

impl LinkNarrator {
    pub(in crate::actors) fn new(me: NodeId, peer: NodeId) -> Self {
        Self { me, peer, peer_height: Height(0), was_down: false, is_reconciling: false }
    }

    pub(in crate::actors) fn on_hello(&mut self, height: Height) {
        self.peer_height = height;
    }

    pub(in crate::actors) fn on_down(&mut self) {
        self.was_down = true;
    }

    /// Notes a message that another actor has handed to the link.
    pub(in crate::actors) fn on_transmit(&mut self, message: &Message) {
        self.is_reconciling |= matches!(message, Message::ReconcileRequest(_));
    }

    pub(in crate::actors) fn on_send(&mut self, message: &Message) {
        if !is_on() {
            return;
        }
        match message {
            Message::Hello(_) => {}
            Message::ReconcileRequest(_) => {
                if take(&mut self.is_reconciling) {
                    print(self.me, self.peer, message);
                }
            }
            Message::ReconcileAck(ack) => {
                let is_behind = ack.held.last().is_some_and(|(_, height)| *height > self.peer_height);
                if take(&mut self.was_down) || is_behind {
                    print(self.peer, self.me, &Message::ReconcileRequest(ReconcileRequest {}));
                    print(self.me, self.peer, message);
                }
            }
            _ => print(self.me, self.peer, message),
        }
    }

    pub(in crate::actors) fn on_deliver(&self, message: &Message) {
        // A request is narrated together with its answer, which shows whether the peer lacks blocks.
        if !matches!(message, Message::ReconcileRequest(_)) {
            print(self.peer, self.me, message);
        }
    }
}

fn print(from: NodeId, to: NodeId, message: &Message) {
    narrate(|| format!("    {}", printable(&passage_text(from, to, message))));
}
