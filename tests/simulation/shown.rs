//! Checks that peers remember each other's stores (R13).
//!
//! If a node has shown the state of its store on a link that was up, the peer must report that state in its HELLOs.
//! Otherwise, a node whose store is replaced with an older copy could not notice it.
//!
//! An incarnation is the identity of a store, and an epoch that of a process.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::actors::message::Outgoing;
use paxos_banking::ledger::Replacement;
use paxos_banking::paxos::{KnownOfYou, Message, NackKind};
use paxos_banking::types::{Epoch, Height, Incarnation, NodeId, Seq};
use tokio::time::Instant;

/// A process, and the peer at the other end of the link.
type Link = (NodeId, Epoch, NodeId);

/// State that peers have shown to each process.
#[derive(Default)]
pub struct Witnesses {
    /// Links that are certainly up, because the process has sent a message since they were connected.
    up: BTreeSet<Link>,
    shown: BTreeMap<Link, Shown>,
    /// The peer's store that each process knew last.
    known_as: BTreeMap<Link, Incarnation>,
}

/// State that a peer has shown on one link. If a message arrives at the instant at which a HELLO is sent, the
/// process may read it only after sending, so it is kept apart in `just_now`.
#[derive(Default)]
struct Shown {
    before: KnownOfYou,
    just_now: Option<(Instant, KnownOfYou)>,
}

impl Witnesses {
    /// Records that a connection was opened or closed.
    pub fn disconnected(&mut self, node: NodeId, epoch: Epoch, peer: NodeId) {
        self.up.remove(&(node, epoch, peer));
    }

    /// Records that a node was paused or continued. It reads new messages later, and perhaps also the last ones before
    /// the pause.
    pub fn paused_or_continued(&mut self, node: NodeId) {
        self.up.retain(|(of, ..)| *of != node);
        for ((of, ..), shown) in &mut self.shown {
            if *of == node {
                shown.just_now = None;
            }
        }
    }

    /// Records a block that names the stores of a node's peers. If a peer has another store than the node knew, the
    /// state of the old one is forgotten.
    ///
    /// A node that catches up may first receive a block with an earlier store of the peer, and then one with the
    /// current store again.
    pub fn stores_named(&mut self, node: NodeId, Replacement { node: replaced, incarnation, known, .. }: &Replacement) {
        let named = |peer| if peer == *replaced { Some(incarnation) } else { known.get(&peer) };
        let known_as = &self.known_as;
        let stays = |link: &Link| {
            let (of, _, peer) = *link;
            of != node || named(peer).is_none_or(|store| known_as.get(link) == Some(store))
        };
        self.shown.retain(|link, _| stays(link));
        // The link to another store is down until that store has sent a HELLO.
        self.up.retain(stays);
    }

    /// Records a message that a process sends. A HELLO must report the state that the peer has shown.
    pub fn sent(&mut self, Outgoing { from, epoch, to, message }: &Outgoing) -> Result<(), String> {
        let link = (*from, *epoch, *to);
        let Message::Hello(hello) = message else {
            self.up.insert(link);
            return Ok(());
        };
        if let Some(now) = hello.known.incarnation
            && self.known_as.insert(link, now).is_some_and(|before| before != now)
        {
            // The state of the peer's former store is forgotten together with that store.
            self.shown.remove(&link);
        }
        let Some(shown) = self.shown.get_mut(&link) else { return Ok(()) };
        shown.mark_as_read();
        let (reported, expected) = (&hello.known, &shown.before);
        let is_complete = reported.height >= expected.height
            && reported.seq >= expected.seq
            && reported.promised >= expected.promised
            && reported.accepted >= expected.accepted;
        if is_complete {
            Ok(())
        } else {
            Err(format!("R13: {from} tells {to} that it has seen {reported:?}, and has seen {expected:?}"))
        }
    }

    /// Records a message that reaches a process.
    pub fn delivered(&mut self, from: NodeId, (to, epoch): (NodeId, Epoch), message: &Message) {
        let link = (to, epoch, from);
        if !self.up.contains(&link) {
            return;
        }
        let shown = self.shown.entry(link).or_default();
        shown.mark_as_read();
        let (_, now) = shown.just_now.get_or_insert_with(|| (Instant::now(), KnownOfYou::default()));
        add_shown_state(now, message);
    }
}

impl Shown {
    /// Marks messages of earlier instants as read.
    fn mark_as_read(&mut self) {
        let Some((_, read)) = self.just_now.take_if(|(at, _)| *at < Instant::now()) else { return };
        let before = &mut self.before;
        before.height = before.height.max(read.height);
        before.seq = before.seq.max(read.seq);
        before.promised = before.promised.max(read.promised);
        before.accepted = before.accepted.max(read.accepted);
    }
}

/// Adds the state that a message shows of its sender's store. An `Outbid` shows no height, because the sender may not
/// have written the last block yet.
fn add_shown_state(known: &mut KnownOfYou, message: &Message) {
    match message {
        Message::Promise(promise) => {
            known.promised = known.promised.max(Some(promise.ballot));
            known.seq =
                known.seq.max(Seq((promise.log.first.0 + promise.log.operations.len() as u64).saturating_sub(1)));
            let slot = promise.accepted.as_ref().map(|slot| (slot.ballot, slot.block.height()));
            known.accepted = known.accepted.max(slot);
        }
        Message::Accept(accept) => known.promised = known.promised.max(Some(accept.ballot)),
        Message::Accepted(accepted) => {
            known.promised = known.promised.max(Some(accepted.ballot));
            known.accepted = known.accepted.max(Some((accepted.ballot, accepted.height)));
            known.height = known.height.max(Height(accepted.height.0 - 1));
        }
        Message::Nack(nack) => {
            known.promised = known.promised.max(nack.promised);
            if !matches!(nack.kind, NackKind::Outbid { .. }) {
                known.height = known.height.max(nack.height);
            }
        }
        Message::ReconcileAck(ack) => known.height = known.height.max(ack.height().unwrap_or(Height(0))),
        _ => {}
    }
}
