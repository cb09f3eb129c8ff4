//! The links with peers that are not trusted: limited sites (T2), and nodes that have left the bank (T5).
//!
//! A *limited site* is a shop whose key may be stolen, so the voters enforce a limit on what it spends. It may send its
//! log, ask for money (PULL) and fetch blocks. It may not propose, and its claims about other nodes are ignored. A node
//! that has left gets the chain only up to the block that removed it.

use super::{Effects, Link, LinkAction, LinkRefusal, act};
use crate::paxos::liaison::{Pull, ShopMessage};
use crate::paxos::message::PROTOCOL_NEWEST;
use crate::paxos::{BlocksRequest, Hello, KnownOfYou, Message, Promise};
use crate::types::Height;

impl Link {
    /// Treats the peer as a limited site until this process ends, because its messages may outlast its connection.
    pub(crate) fn limit(&mut self) {
        self.is_limited = true;
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited
    }

    /// Handles a message of a limited site.
    pub(super) fn handle_limited(&mut self, message: Message) -> Effects {
        match message {
            Message::Hello(hello) => {
                let mut effects = self.on_hello(self.believed(&hello));
                if !hello.known.lacks.is_empty() {
                    let pull = Pull { by: self.peer, giver: self.own.node, lacks: hello.known.lacks };
                    effects.extend(self.receive_shop(ShopMessage::Pull(pull)));
                }
                effects
            }
            Message::Promise(promise) => self.handle_message(Promise { accepted: None, ..promise }.into()),
            Message::Accepted(vote) if vote.ballot.node == self.own.node => self.handle_message(message),
            // R_ACK only measures the round trip. The actor delivers it to no role.
            Message::ReconcileRequest(_) | Message::ReconcileAck(_) | Message::BlocksRequest(_) => {
                self.handle_message(message)
            }
            // Honest sites send these, too.
            Message::Nack(_) | Message::BlocksResponse(_) | Message::Refused(_) => Vec::new(),
            Message::Prepare(_)
            | Message::Accept(_)
            | Message::Accepted(_)
            | Message::Commit(_)
            | Message::Idle(_)
            | Message::EntryFailed(_) => self.refuse_limited(message.name()),
        }
    }

    /// Like [`Link::handle_limited`], for a message between shops and voters.
    pub(super) fn handle_limited_shop(&self, message: ShopMessage) -> Effects {
        let deliver = |message| vec![act(LinkAction::DeliverShop(message))];
        match message {
            ShopMessage::Pull(pull) => deliver(ShopMessage::Pull(Pull { by: self.peer, ..pull })),
            ShopMessage::Settle(_) | ShopMessage::Routine {} | ShopMessage::RosterRequest { .. } => deliver(message),
            ShopMessage::Settled(_) | ShopMessage::Roster(_) | ShopMessage::Allowance(_) => {
                self.refuse_limited("message of voters")
            }
        }
    }

    fn refuse_limited(&self, message: &'static str) -> Effects {
        let what = "the certificate of a limited site, whose key may be stolen";
        vec![act(LinkAction::Refused(LinkRefusal::Message { peer: self.peer, message, what }))]
    }

    /// Returns the HELLO without the claims of a limited site about this node and the bank.
    pub(super) fn believed(&self, hello: &Hello) -> Hello {
        if !self.is_limited {
            return hello.clone();
        }
        let epoch = hello.known.epoch.filter(|epoch| *epoch == self.own.epoch);
        Hello {
            newest: hello.newest.min(PROTOCOL_NEWEST),
            height: hello.height.min(self.height),
            members: hello.members.min(self.members.changed()),
            client_address: None,
            known: KnownOfYou { epoch, ..KnownOfYou::default() },
            ..*hello
        }
    }

    pub(super) fn has_peer_left(&self) -> bool {
        self.members.heirs().contains_key(&self.peer)
    }

    /// Returns this height, or that of the block with which the peer has left.
    pub(super) fn up_to_removal(&self, height: Height) -> Height {
        self.members.last_block_for(self.peer).map_or(height, |last| last.min(height))
    }

    /// Ends a request for blocks at the peer's removal.
    pub(super) fn without_later_blocks(&self, message: Message) -> Message {
        let Message::BlocksRequest(request) = message else { return message };
        BlocksRequest { to: self.up_to_removal(request.to), ..request }.into()
    }

    /// Returns false if the peer has left the bank, and does not need the message to learn that.
    pub(super) fn may_get(&self, message: &Message) -> bool {
        let Some(last) = self.members.last_block_for(self.peer) else { return true };
        match message {
            Message::ReconcileAck(_) => self.known.height < last,
            Message::BlocksResponse(response) => response.blocks.iter().all(|block| block.height() <= last),
            _ => matches!(message, Message::ReconcileRequest(_)),
        }
    }
}
