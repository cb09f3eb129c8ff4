//! The link to one peer, without IO: the HELLO that opens it, the known state of the peer, and checks of the messages
//! that pass. Rules R3, R11, R13.
//!
//! An *incarnation* identifies the store of a node, and an *epoch* the process that has opened this store. Each HELLO
//! also reports back what its sender has seen of the receiver. So a node notices if its own store was lost or rolled
//! back.
//!
//! In this module, a node *votes* once its store is admitted (R11). So does a shop, though no majority counts it.
//!
//! - [`Link::hello`] returns this node's HELLO. [`Link::judge`] accepts the peer's, or returns a [`LinkRefusal`].
//! - [`Link::send`] and [`Link::receive`] pass messages, and return [`LinkAction`]s.
//! - [`Link::on_connection`] and [`Link::on_heartbeat`] take the events of the network and the clock.
//! - [`Link::admit`] and the `set_` functions change what the next HELLO says.

use std::collections::BTreeSet;

use crate::ledger::effect::{Effect, HaltReason, Record};
use crate::ledger::members::ENDED_STORE;
use crate::ledger::voters::FIFTH_LEVEL_SITES_MAX;
use crate::ledger::{Block, Change, LEVEL_FIRST, Lack, Members, Replacement};
use crate::paxos::liaison::ShopMessage;
use crate::paxos::message::{Clocks, HELLO_VERSION, PROTOCOL_NEWEST, PROTOCOL_VERSION, protocol_for};
use crate::paxos::{Hello, KnownOfYou, Message};
use crate::types::text::is_address;
use crate::types::{Epoch, Hash, Height, Incarnation, NodeId, Seq};

mod limited;
mod messages;
mod refusal;
mod shops;

pub use messages::ROUND_MAX;
pub use refusal::LinkRefusal;

/// An action that a [`Link`] requests from its actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkAction {
    /// Send this message to the peer.
    Send(Message),
    /// Deliver this message to its role.
    Deliver(Message),
    /// Like `Send`, for a [`ShopMessage`].
    SendShop(ShopMessage),
    /// Like `Deliver`, for a [`ShopMessage`].
    DeliverShop(ShopMessage),
    /// The content of the peer's HELLO, for the reconciliation and the node.
    Heard {
        /// The incarnation of this node that the peer knows.
        knows: Option<Incarnation>,
        /// The peer's height.
        height: Height,
        /// The address at which the peer serves clients.
        client_address: Option<String>,
        /// The newest protocol version that the peer speaks.
        newest: u32,
        /// The height of the last change of the nodes that the peer knows of.
        members: Height,
    },
    /// The state of this node that the peer has seen, for the roles that own it.
    Witness(KnownOfYou),
    /// The link may be used.
    Up {
        /// True if the peer's store is admitted.
        votes: bool,
    },
    /// The link may no longer be used.
    Down,
    /// A message was refused.
    Refused(LinkRefusal),
}

/// The identity of this node for its HELLOs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// This node.
    pub node: NodeId,
    /// The cluster id.
    pub cluster: Hash,
    /// The nodes of the cluster, those that have left included.
    pub nodes: BTreeSet<NodeId>,
    /// The incarnation of this node's store.
    pub incarnation: Incarnation,
    /// The epoch of this process.
    pub epoch: Epoch,
    /// The address at which this node serves clients.
    pub client_address: Option<String>,
}

/// The state of one link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    own: NodeIdentity,
    /// True once this node's store is admitted, so that the node takes part in Paxos (R11).
    votes: bool,
    /// The height of this node's durable chain.
    height: Height,
    /// The format level of this node's chain.
    level: u8,
    /// The stores of the nodes, according to this node's chain.
    members: Members,
    /// True while this node's chain lacks the restore block of the bank. The stores that the chain names until then
    /// have ended (B3).
    lacks_restore: bool,
    /// The height of the last change of the nodes that the peer knew of when it was let in.
    peer_members_height: Height,
    peer: NodeId,
    /// True once the peer has shown the certificate of a limited site (T1).
    is_limited: bool,
    /// True while a connection is open. The link is *up* only after the peer's HELLO.
    connected: bool,
    /// The highest version of the protocol that both sides know.
    version: u32,
    /// The epoch of the peer's process whose HELLO opened the link, and whether that process votes.
    greeted: Option<(Epoch, bool)>,
    /// Heartbeats since the peer was last heard.
    silent_heartbeats: u32,
    /// The peer has been silent for too long, and counts as gone until it sends something.
    is_gone: bool,
    /// The last refusal, so that the same one is not reported with each heartbeat.
    last_refusal: Option<LinkRefusal>,
    /// The peer's durable state, as this node has seen it. Each HELLO reports it back, so that the peer notices if its
    /// store was lost or rolled back (R11, R13).
    known: KnownOfYou,
    /// The newest version of the protocol that the peer's program speaks, as this node's store has it.
    newest: u32,
}

/// The number of silent heartbeats after which a peer counts as gone.
const SILENT_MAX: u32 = 8;

type Effects = Vec<Effect<LinkAction>>;

fn act(action: LinkAction) -> Effect<LinkAction> {
    Effect::Act(action)
}

impl Link {
    /// Returns the link of `own` to `peer`, whose incarnation may be known.
    pub fn new(own: NodeIdentity, peer: NodeId, votes: bool, height: Height, incarnation: Option<Incarnation>) -> Self {
        let known = KnownOfYou { incarnation, ..KnownOfYou::default() };
        Self {
            own,
            votes,
            height,
            level: LEVEL_FIRST,
            members: Members::default(),
            lacks_restore: false,
            is_limited: false,
            peer_members_height: Height(0),
            peer,
            connected: false,
            version: PROTOCOL_VERSION,
            greeted: None,
            silent_heartbeats: 0,
            is_gone: false,
            last_refusal: None,
            known,
            newest: 0,
        }
    }

    /// Sets the version of the protocol that the store has recorded for the peer.
    #[must_use]
    pub fn with_newest(self, newest: u32) -> Self {
        Self { newest, ..self }
    }

    /// Sets whether this node's chain lacks the block that has restored the bank.
    #[must_use]
    pub fn lacking_restore(self, lacks_restore: bool) -> Self {
        Self { lacks_restore, ..self }
    }

    pub(crate) fn identity(&self) -> &NodeIdentity {
        &self.own
    }

    pub(crate) fn peer(&self) -> NodeId {
        self.peer
    }

    /// Marks this node's store as admitted, and sends a HELLO that announces it.
    pub fn admit(&mut self) -> Effects {
        self.votes = true;
        self.send_hello()
    }

    /// Sets the known wall clocks for the next HELLOs. If the voters are named, only they pass on the clocks of other
    /// nodes, and only to each other (V9).
    pub fn set_clocks(&mut self, clocks: &Clocks) {
        self.known.clocks = match self.has_shop() {
            true => clocks.get(&self.own.node).map(|ms| (self.own.node, *ms)).into_iter().collect(),
            false => clocks.clone(),
        };
    }

    /// Sets the height of this node's durable chain.
    pub fn set_height(&mut self, height: Height) {
        self.height = self.height.max(height);
    }

    /// Sets the format level of this node's durable chain. Closes the link if the peer cannot read it.
    pub fn set_level(&mut self, level: u8) -> Effects {
        self.level = level;
        let was_up = self.is_up();
        if self.version < protocol_for(level) {
            self.greeted = None;
        }
        (was_up && !self.is_up()).then_some(act(LinkAction::Down)).into_iter().collect()
    }

    /// Sets the stores of the nodes according to this node's durable chain. The peer must have the store that is named
    /// there (R16).
    pub fn set_members(&mut self, members: Members) -> Effects {
        if self.lacks_restore {
            return Vec::new();
        }

        // Look for a store that the chain names for the peer, and that differs from the known one.
        let store = members.store_of(self.peer).filter(|store| self.known.incarnation != Some(*store));
        // A peer that knows of a later change is right about itself, and this node catches up.
        let store = if self.peer_members_height <= members.changed() { store } else { None };
        self.members = members;

        let Some(store) = store else { return Vec::new() };
        let was_up = self.is_up();
        self.set_peer_store(store);
        self.greeted = None;
        self.last_refusal = None;
        was_up.then_some(act(LinkAction::Down)).into_iter().collect()
    }

    /// Sets the known store of the peer, and forgets the known state of another one. Clocks do not belong to a store.
    fn set_peer_store(&mut self, incarnation: Incarnation) {
        let clocks = std::mem::take(&mut self.known.clocks);
        self.known = KnownOfYou { incarnation: Some(incarnation), clocks, ..KnownOfYou::default() };
    }

    /// Notes a durable block, whose height and changes go into the next HELLOs.
    pub(crate) fn on_applied(&mut self, block: &Block) -> Effects {
        self.set_height(block.height());
        match block.change() {
            Some(Change::Level(level)) => self.set_level(*level),
            Some(Change::Replace(replacement)) => self.on_replaced(replacement, block.height()),
            Some(change @ Change::Add(addition)) if change.adds_site() => self.on_site_added(addition, block.height()),
            // All nodes restart after such a change.
            Some(Change::Add(_) | Change::Remove(_) | Change::Voters(_) | Change::Restore(_)) => Vec::new(),
            Some(Change::Unit(_) | Change::FurtherUnit(_) | Change::Supply(_) | Change::Expiry(_)) | None => Vec::new(),
        }
    }

    /// Applies a block that gave a node another store.
    pub fn on_replaced(&mut self, replacement: &Replacement, height: Height) -> Effects {
        // The lost entries do not matter here.
        let members = self.members.after(replacement, height, Seq(0));
        members.map_or_else(Vec::new, |members| self.set_members(members))
    }

    /// Returns true after the peer's HELLO on this connection, while the peer is not silent.
    pub fn is_up(&self) -> bool {
        self.greeted.is_some() && !self.is_gone
    }

    /// Notes that the connection to the peer has opened or closed.
    pub fn on_connection(&mut self, connected: bool) -> Effects {
        self.connected = connected;
        self.last_refusal = None;
        self.silent_heartbeats = 0;
        let was_up = self.is_up();
        self.greeted = None;
        self.is_gone = false;
        let down = was_up.then_some(act(LinkAction::Down));
        down.into_iter().chain(self.send_hello()).collect()
    }

    /// Repeats the HELLO. So a lost HELLO and an unreported height do no harm, and a peer that disappeared without
    /// closing the connection is noticed.
    pub fn on_heartbeat(&mut self) -> Effects {
        self.silent_heartbeats = self.silent_heartbeats.saturating_add(1);
        let is_gone = self.silent_heartbeats > SILENT_MAX && self.is_up();
        self.is_gone |= is_gone;
        is_gone.then_some(act(LinkAction::Down)).into_iter().chain(self.send_hello()).collect()
    }

    /// Sends a message of this node's roles. Without a link it is dropped, because roles repeat what matters.
    pub fn send(&self, message: Message) -> Effects {
        let is_sent = self.is_up() && self.is_known_to_peer(&message) && self.may_get(&message);
        if is_sent { vec![act(LinkAction::Send(message))] } else { Vec::new() }
    }

    /// Asks the peer for money for accounts of this node that have too little (S5).
    pub fn pull(&self, lacks: Vec<Lack>) -> Effects {
        let mut hello = self.hello();
        hello.known.lacks = lacks;
        if self.is_up() { vec![act(LinkAction::Send(hello.into()))] } else { Vec::new() }
    }

    /// Takes a message of the peer.
    pub fn receive(&mut self, message: Message) -> Effects {
        // A late message of a closed connection must not open the link again.
        if !self.connected {
            return Vec::new();
        }
        let mut effects = self.on_bytes();
        let message = self.without_later_blocks(message);
        effects.extend(if self.is_limited { self.handle_limited(message) } else { self.handle_message(message) });
        effects
    }

    /// Notes that the peer has sent a message, or a part of a long one.
    pub fn on_bytes(&mut self) -> Effects {
        self.silent_heartbeats = 0;
        match self.greeted {
            // The peer was only slow, on the same connection.
            Some((_, votes)) if std::mem::take(&mut self.is_gone) => vec![act(LinkAction::Up { votes })],
            _ => Vec::new(),
        }
    }

    fn handle_message(&mut self, message: Message) -> Effects {
        if let Message::Hello(hello) = message {
            return self.on_hello(*hello);
        }

        // The network handles REFUSED. Other messages are dropped until the peer's HELLO has arrived; the sender
        // repeats the important ones.
        if matches!(message, Message::Refused(_)) || !self.is_up() {
            return Vec::new();
        }
        if let Some(what) = self.fault(&message) {
            let refusal = LinkRefusal::Message { peer: self.peer, message: message.name(), what };
            return vec![act(LinkAction::Refused(refusal))];
        }

        self.record_peer_state(&message);
        vec![act(LinkAction::Deliver(message))]
    }

    /// Checks if a process with this HELLO, on a new connection, may be the peer.
    ///
    /// # Errors
    /// The reason for a refusal. The link keeps its connection.
    pub fn judge(&self, hello: &Hello) -> Result<(), LinkRefusal> {
        if let Some(refusal) = self.refusal_for(&self.believed(hello)) {
            return Err(refusal);
        }
        match self.known.epoch {
            // A lower epoch of the known store means an older process, or a rollback.
            Some(known) if hello.epoch.number < known.number && self.known.incarnation == Some(hello.incarnation) => {
                Err(LinkRefusal::Epoch { peer: self.peer, found: hello.epoch.number, known: known.number })
            }
            _ => Ok(()),
        }
    }

    fn refusal_for(&self, hello: &Hello) -> Option<LinkRefusal> {
        let peer = self.peer;
        if hello.version > PROTOCOL_NEWEST {
            Some(LinkRefusal::Version { peer, theirs: hello.version, ours: PROTOCOL_NEWEST })
        } else if hello.newest < PROTOCOL_VERSION {
            Some(LinkRefusal::TooOld { peer })
        } else if hello.newest < protocol_for(self.level) {
            Some(LinkRefusal::Level { peer, level: self.level })
        } else if hello.cluster != self.own.cluster {
            Some(LinkRefusal::Cluster { peer, theirs: hello.cluster, ours: self.own.cluster })
        } else if hello.node != peer {
            Some(LinkRefusal::Node { expected: peer, found: hello.node })
        } else if hello.to != self.own.node {
            Some(LinkRefusal::Receiver { peer, wanted: hello.to, own: self.own.node })
        } else {
            // If this node lacks a change of the nodes that the peer has, that change may have given the peer its new
            // store. So another incarnation is no reason to refuse it.
            let is_behind = hello.members > self.members.changed();

            // After a change of the nodes, only a block admits a new store (R16). The operator gets to see the first
            // store of a founder that comes so late, like any other that waits for its block.
            let is_late = !hello.votes && self.members.changed() > Height(0);
            let known = self.known.incarnation.or(is_late.then_some(ENDED_STORE));
            let other = known.filter(|known| *known != hello.incarnation && !is_behind);
            other.map(|known| match self.has_peer_left() {
                true => LinkRefusal::Removed { peer },
                false => LinkRefusal::Incarnation { peer, found: hello.incarnation, known },
            })
        }
    }

    /// Handles the first HELLO of a connection, and the repeated ones of each heartbeat. Stores what is new about the
    /// peer, passes its content on, and reports the link as up. A HELLO of a new process first reports it as down.
    fn on_hello(&mut self, hello: Hello) -> Effects {
        if let Some(refusal) = self.refusal_for(&hello) {
            // Do not reply: the two nodes would answer each other's HELLOs for ever. The peer learns the reason from
            // this node's regular HELLOs.
            let is_repeated = self.last_refusal.as_ref() == Some(&refusal);
            self.last_refusal = Some(refusal.clone());
            return if is_repeated { Vec::new() } else { vec![act(LinkAction::Refused(refusal))] };
        }

        let is_from_older_process = self.greeted.is_some_and(|(epoch, _)| hello.epoch.number < epoch.number);
        if is_from_older_process {
            return Vec::new();
        }

        // No block can admit a new store of a removed node, and the peer sends it none from which it could learn that.
        if hello.known.has_left && hello.knows_other_store(self.own.incarnation) {
            return vec![Effect::Halt(HaltReason::Removed)];
        }

        // The record comes first, so that the reply confirms the peer's store only when it is durable here (R11).
        let mut effects = Vec::new();
        effects.extend(self.remember_peer(&hello).map(Effect::Persist));
        effects.push(act(LinkAction::Heard {
            knows: hello.known.incarnation,
            height: hello.height,
            client_address: hello.client_address.clone().filter(|address| is_address(address)),
            newest: hello.newest,
            members: hello.members,
        }));

        // If the peer knows another store of this node, the state that it has seen says nothing about this store.
        if hello.known.incarnation.is_none_or(|known| known == self.own.incarnation) {
            effects.push(act(LinkAction::Witness(hello.known.clone())));
            effects.extend(self.overtaken(&hello));
        }

        // The link comes up after that check, so that a node whose store was rolled back halts first (R13).
        effects.extend(self.mark_greeted(&hello));
        effects.extend(self.reply_to_hello(&hello));
        effects
    }

    /// Updates the known state of the peer. Returns a record if its store or its protocol version is new.
    fn remember_peer(&mut self, hello: &Hello) -> Option<Record> {
        let Hello { incarnation, newest, .. } = *hello;
        let is_new_store = self.known.incarnation != Some(incarnation);
        let needs_record = is_new_store || self.newest != newest;

        // A new store resets the known state, so this comes before the updates.
        if is_new_store {
            self.set_peer_store(incarnation);
        }

        self.known.epoch = Some(hello.epoch);
        self.known.height = self.known.height.max(hello.height);
        self.peer_members_height = hello.members;
        self.newest = newest;
        self.version = newest.min(PROTOCOL_NEWEST);

        needs_record.then_some(Record::Peer { node: self.peer, incarnation, newest })
    }

    /// Records the process that has sent a HELLO, and reports the resulting changes of the link.
    fn mark_greeted(&mut self, hello: &Hello) -> Effects {
        // A process never stops voting, so a HELLO that says otherwise is an older one that arrived late.
        let has_voted = self.greeted == Some((hello.epoch, true));
        let votes = hello.votes || has_voted;
        let before = self.greeted.replace((hello.epoch, votes));

        let mut effects = Vec::new();
        let has_restarted = before.is_some_and(|(epoch, _)| epoch != hello.epoch);
        if has_restarted {
            effects.push(act(LinkAction::Down));
        }
        if before != self.greeted {
            effects.push(act(LinkAction::Up { votes }));
        }
        effects
    }

    /// Returns a halt if the peer has seen another process of this node with the same epoch or a later one.
    ///
    /// Every process raises the epoch of its store. So the other process has taken the store over, or the store was
    /// rolled back (R13). If a rollback only lost approvals that no peer had seen, this is the only sign of it.
    fn overtaken(&self, hello: &Hello) -> Option<Effect<LinkAction>> {
        let own = self.own.epoch;
        let known = hello.known.epoch?;
        let overtaken = known != own && known.number >= own.number;
        overtaken.then_some(Effect::Halt(HaltReason::Overtaken {
            peer: self.peer,
            known: known.number,
            own: own.number,
        }))
    }

    /// Returns a HELLO, unless the peer has already heard this process.
    fn reply_to_hello(&self, hello: &Hello) -> Effects {
        if hello.known.epoch == Some(self.own.epoch) { Vec::new() } else { self.send_hello() }
    }

    fn send_hello(&self) -> Effects {
        if self.connected { vec![act(LinkAction::Send(self.hello().into()))] } else { Vec::new() }
    }

    /// Returns a HELLO that fits into the first frame of a connection. The clocks of a large bank follow with the next
    /// one.
    pub(crate) fn short_hello(&self) -> Hello {
        let mut hello = self.hello();
        if hello.known.clocks.len() > FIFTH_LEVEL_SITES_MAX {
            hello.known.clocks.retain(|node, _| *node == self.own.node);
        }
        hello
    }

    /// Returns the HELLO for the peer. All that it says is durable.
    pub fn hello(&self) -> Hello {
        // A node that is not admitted does not tell the peer that the peer's store has ended. Otherwise a site that
        // waits to return after a restore would stop another one that is catching up (B4).
        let incarnation = self.known.incarnation.filter(|store| self.votes || *store != ENDED_STORE);
        Hello {
            version: HELLO_VERSION,
            newest: PROTOCOL_NEWEST,
            cluster: self.own.cluster,
            node: self.own.node,
            to: self.peer,
            incarnation: self.own.incarnation,
            epoch: self.own.epoch,
            votes: self.votes,
            height: self.up_to_removal(self.height),
            client_address: self.own.client_address.clone(),
            known: KnownOfYou { incarnation, has_left: self.has_peer_left(), ..self.known.clone() },
            members: self.members.changed(),
        }
    }
}

#[cfg(test)]
mod tests;
