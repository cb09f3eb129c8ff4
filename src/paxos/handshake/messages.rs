//! Checks of the messages that pass a link: whether the peer's version can read them, whether they can be honest, and
//! what they reveal about the peer's durable state.

use super::Link;
use crate::ledger::Block;
use crate::paxos::message::protocol_for;
use crate::paxos::{Accept, Accepted, Commit, Idle, Message, Nack, NackKind, Prepare, Promise};
use crate::types::{Ballot, Height, NodeId, Seq};

/// The largest accepted round. A message with a greater one is refused, so that no arithmetic can overflow.
pub const ROUND_MAX: u64 = 1 << 62;

/// Returns the lowest protocol version that can read this block.
fn protocol_of(block: &Block) -> u32 {
    protocol_for(block.read_up_to())
}

impl Link {
    /// Returns true if the peer's protocol version has this message.
    pub(super) fn is_known_to_peer(&self, message: &Message) -> bool {
        match message {
            // A peer that cannot read a block of a newer format stays connected until that block is applied.
            Message::Accept(accept) => self.version >= protocol_of(&accept.block),
            Message::Commit(Commit { block: Some(block), .. }) => self.version >= protocol_of(block),
            Message::Promise(Promise { accepted: Some(slot), .. }) => self.version >= protocol_of(&slot.block),
            Message::Commit(Commit { block: None, .. })
            | Message::Promise(Promise { accepted: None, .. })
            | Message::Hello(_)
            | Message::Refused(_)
            | Message::Prepare(_)
            | Message::Accepted(_)
            | Message::Nack(_)
            | Message::Idle(_)
            | Message::EntryFailed(_)
            | Message::ReconcileRequest(_)
            | Message::ReconcileAck(_)
            | Message::BlocksRequest(_)
            | Message::BlocksResponse(_) => true,
        }
    }

    /// Returns false for a vote that a near peer does not need.
    ///
    /// A vote for another node's ballot only tells the peer early that the block is chosen, and a near peer gets the
    /// COMMIT at almost the same time (R3). Call this when the message leaves, because the distance may change while
    /// the message waits for a write.
    pub(crate) fn is_worth_sending(&self, message: &Message, is_peer_far: bool) -> bool {
        match message {
            Message::Accepted(vote) => vote.ballot.node == self.peer || is_peer_far,
            _ => true,
        }
    }

    /// Returns the fault of a message that no honest peer sends.
    pub(super) fn fault(&self, message: &Message) -> Option<&'static str> {
        // A peer that is ahead may know nodes that were added since.
        let is_node =
            |node: NodeId| self.own.nodes.contains(&node) || self.peer_members_height > self.members.changed();
        let is_valid = |ballot: Ballot| ballot.round <= ROUND_MAX && is_node(ballot.node);

        // The node that must own the ballot of a message, and the fault if another one does.
        let owned_by_peer = Some((self.peer, "a ballot of another node"));
        let owned_by_this_node = Some((self.own.node, "an answer to another node's ballot"));
        let (ballot, promised, expected_owner) = match message {
            Message::Prepare(Prepare { ballot, .. })
            | Message::Accept(Accept { ballot, .. })
            | Message::Idle(Idle { ballot, .. }) => (ballot, None, owned_by_peer),
            Message::Promise(Promise { ballot, .. }) => (ballot, None, owned_by_this_node),
            Message::Nack(Nack { ballot, promised, .. }) => (ballot, *promised, owned_by_this_node),
            Message::Accepted(Accepted { ballot, .. }) => (ballot, None, None),
            Message::Hello(_)
            | Message::Refused(_)
            | Message::Commit(_)
            | Message::EntryFailed(_)
            | Message::ReconcileRequest(_)
            | Message::ReconcileAck(_)
            | Message::BlocksRequest(_)
            | Message::BlocksResponse(_) => return None,
        };

        if !is_valid(*ballot) || !promised.is_none_or(is_valid) {
            return Some("an impossible ballot");
        }
        let (owner, fault) = expected_owner?;
        (ballot.node != owner).then_some(fault)
    }

    /// Remembers what the message shows of the peer's durable state.
    ///
    /// A vote is written after the block below it, so it proves that this block is durable. The height of a COMMIT, a
    /// PROMISE or a NACK of the kind `Outbid` proves nothing: the sender may not have written that block yet (R3).
    pub(super) fn record_peer_state(&mut self, message: &Message) {
        let known = &mut self.known;
        let below = |height: Height| Height(height.0.saturating_sub(1));

        match message {
            Message::Promise(promise) => {
                known.promised = known.promised.max(Some(promise.ballot));

                let last = promise.log.first.0.saturating_add(promise.log.operations.len() as u64).saturating_sub(1);
                known.seq = known.seq.max(Seq(last));

                if let Some(slot) = &promise.accepted {
                    known.accepted = known.accepted.max(Some((slot.ballot, slot.block.height())));
                    known.height = known.height.max(below(slot.block.height()));
                }
            }

            // The peer's own acceptor has promised the ballot before the peer proposed.
            Message::Accept(accept) => known.promised = known.promised.max(Some(accept.ballot)),
            Message::Accepted(accepted) => {
                known.promised = known.promised.max(Some(accepted.ballot));
                known.accepted = known.accepted.max(Some((accepted.ballot, accepted.height)));
                known.height = known.height.max(below(accepted.height));
            }

            Message::Nack(nack) => {
                known.promised = known.promised.max(nack.promised);
                if !matches!(nack.kind, NackKind::Outbid { .. }) {
                    known.height = known.height.max(nack.height);
                }
            }
            Message::ReconcileAck(ack) => known.height = known.height.max(ack.height().unwrap_or_default()),
            Message::Hello(_)
            | Message::Refused(_)
            | Message::Prepare(_)
            | Message::Commit(_)
            | Message::Idle(_)
            | Message::EntryFailed(_)
            | Message::ReconcileRequest(_)
            | Message::BlocksRequest(_)
            | Message::BlocksResponse(_) => {}
        }
    }
}
