//! The first phase of a round: sends PREPARE, collects the logs that the PROMISEs carry, and finds out which nodes were
//! heard (R9).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::polls::Polling;
use super::{Actions, CollectionOutcome, NO_REQUEST, Phase, Proposer, ProposerAction, ProposerTimer};
use crate::ledger::{ArrivalNumber, Candidate, Composition, LogOffer, Logs, Voters};
use crate::paxos::message::{Idle, Message, Prepare};
use crate::types::NodeId;

/// A collection in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Collection {
    pub(super) prepare: Prepare,
    /// False in a round that skips the first phase, and so asks no node for its log.
    pub(super) has_sent_prepare: bool,
    /// The only shops whose logs are collected, or `None` if all get the PREPARE. Voters always get it.
    pub(super) only: Option<BTreeSet<NodeId>>,
    /// Further shops that get the PREPARE, and for which the collection does not wait (D10).
    pub(super) unawaited: BTreeSet<NodeId>,
    pub(super) polling: Polling,
    pub(super) last_request: ArrivalNumber,
    pub(super) promises: BTreeMap<NodeId, Arc<Candidate>>,
    /// Nodes whose PROMISE does not count, because their vote contradicts this node's state.
    pub(super) excluded: BTreeSet<NodeId>,
    pub(super) grace_started: bool,
    pub(super) grace_over: bool,
}

impl Collection {
    pub(super) fn new(prepare: Prepare, has_sent_prepare: bool, last_request: ArrivalNumber) -> Self {
        Self {
            prepare,
            has_sent_prepare,
            only: None,
            unawaited: BTreeSet::new(),
            polling: Polling::default(),
            last_request,
            promises: BTreeMap::new(),
            excluded: BTreeSet::new(),
            grace_started: false,
            grace_over: false,
        }
    }

    fn has_answer_of(&self, node: NodeId) -> bool {
        self.promises.contains_key(&node) || self.excluded.contains(&node)
    }

    /// Returns false for a shop that this collection skips.
    pub(super) fn includes(&self, node: NodeId, voters: Voters) -> bool {
        let is_wanted = self.only.as_ref().is_none_or(|only| only.contains(&node) || !voters.is_shop(node));
        let was_asked_before = !self.polling.asks && self.polling.shops.contains(&node);
        (is_wanted && !was_asked_before) || self.unawaited.contains(&node)
    }

    /// Returns true if this collection does not expect the PROMISEs of slow shops, and so takes their offers.
    fn takes_slow_offers(&self) -> bool {
        self.only.is_some() || !self.polling.shops.is_empty()
    }
}

impl Proposer {
    /// Returns the connected peers for whose logs the current collection waits.
    ///
    /// A shop is awaited only if a request of this node needs the logs, or a gathering needs that shop's log (V4). The
    /// logs of slow shops come through polls instead (D11).
    pub fn awaited(&self) -> Vec<NodeId> {
        let Phase::Collecting(collection) = &self.phase else { return Vec::new() };

        let needed_shops = collection.only.clone().unwrap_or_else(|| self.shops.gatherings.sites());
        let needs_log = |node: &NodeId| self.is_needed() || !self.voters.is_shop(*node) || needed_shops.contains(node);
        let is_polled = |node: &NodeId| collection.polling.shops.contains(node);

        let connected = self.peers.iter().filter(|(_, peer)| peer.up && peer.is_admitted).map(|(node, _)| *node);
        connected.filter(|node| needs_log(node) && !collection.has_answer_of(*node) && !is_polled(node)).collect()
    }

    /// Returns true if a request waits for the logs of the current collection.
    pub fn is_needed(&self) -> bool {
        matches!(&self.phase, Phase::Collecting(collection) if collection.last_request > NO_REQUEST)
    }

    /// Starts a collection: sends PREPARE for the next height to all connected nodes, under the current ballot if it is
    /// still usable, or else under a higher one.
    pub(super) fn begin_collection(&mut self, last_request: ArrivalNumber) -> Actions {
        self.begin_collection_among(last_request, None)
    }

    /// Like [`Proposer::begin_collection`]. With `only`, it asks no other shops than these.
    pub(super) fn begin_collection_among(
        &mut self,
        last_request: ArrivalNumber,
        only: Option<BTreeSet<NodeId>>,
    ) -> Actions {
        self.shops.gatherings.begin();
        let polling = if last_request > NO_REQUEST { self.plan_polling(last_request) } else { Polling::default() };

        self.last_collection = self.last_collection.next();
        let height = self.height.next();
        let ballot = self.ballots.claim(self.me, height);
        self.next_last_request = None;

        let prepare = Prepare { ballot, height, collection: self.last_collection };
        let has_sent_prepare = true;
        let unawaited = std::mem::take(&mut self.shops.slow.to_ask);
        let collection =
            Collection { only, unawaited, polling, ..Collection::new(prepare, has_sent_prepare, last_request) };

        // The PROMISEs will contain what was offered, and also show what was settled since.
        let keeps_slow_offers = collection.takes_slow_offers() && self.ballots.majority_promised == Some(ballot);
        self.offers.retain(|home| keeps_slow_offers && self.shops.slow.contains(home));

        self.phase = Phase::Collecting(collection);
        let mut actions = self.send_to_unanswered(|_| true);
        actions.push(ProposerAction::Start(ProposerTimer::Repeat));
        actions
    }

    /// Checks whether the collection is complete, and if so has the ledger build the block. It needs the PROMISEs of a
    /// majority, of this node itself, and of each awaited peer that answers within the straggler timeout, or `grace`
    /// (R9).
    pub(super) fn compose_if_complete(&mut self) -> Actions {
        let awaited = !self.awaited().is_empty();
        let Phase::Collecting(collection) = &mut self.phase else { return Vec::new() };
        if !self.voters.are_enough(collection.promises.keys()) {
            return Vec::new();
        }

        if awaited && !collection.grace_over {
            let first_time = !std::mem::replace(&mut collection.grace_started, true);
            return first_time.then_some(ProposerAction::Start(ProposerTimer::Grace)).into_iter().collect();
        }

        // Under a kept ballot, peers can answer before this node's disk. Without its own log, the block would miss the
        // entries for which it was requested, and a refusal would name this node as not heard.
        if !collection.has_answer_of(self.me) {
            return Vec::new();
        }

        let collection = collection.clone();
        let compose =
            ProposerAction::Compose(collection.prepare.collection, Logs::Collected(self.logs_of(&collection)));
        self.phase = Phase::Composing(collection);
        vec![compose]
    }

    /// Returns the logs for the block of a collection. It may add the offers of slow shops, if a round without PREPARE
    /// could take these, too (D10). A shop does not count as heard because of an offer.
    fn logs_of(&self, collection: &Collection) -> BTreeMap<NodeId, Arc<Candidate>> {
        let mut logs = collection.promises.clone();
        for (shop, log) in &collection.polling.late_logs {
            logs.entry(*shop).or_insert_with(|| log.clone());
        }

        let Prepare { ballot, height, .. } = collection.prepare;
        if collection.takes_slow_offers() && self.ballots.majority_promised == Some(ballot) {
            for (shop, log) in self.offers.logs_for(height).filter(|(home, _)| self.shops.slow.contains(*home)) {
                logs.entry(shop).or_insert_with(|| Arc::new(Candidate { accepted: None, log: LogOffer::clone(log) }));
            }
        }
        logs
    }

    /// Returns the outcome that a collection has if its block is chosen. If the block has no room for all entries, also
    /// returns the nodes whose logs were collected.
    pub(super) fn assess_collection(
        &self,
        collection: &Collection,
        composition: &Composition,
    ) -> (CollectionOutcome, Option<BTreeSet<NodeId>>) {
        let Composition { excluded, rejected, left_out, .. } = composition;

        // A node is heard if it sent a PROMISE, unless its log has an invalid entry (`rejected`), or its vote does not
        // fit this node's state (`excluded`).
        let is_heard = |node: &NodeId| {
            let has_log = collection.promises.contains_key(node) || collection.polling.late_logs.contains_key(node);
            has_log && !rejected.contains_key(node) && !excluded.contains_key(node)
        };
        let nodes = self.peers.keys().copied().chain([self.me]);
        let (heard, mut not_heard): (BTreeSet<_>, BTreeSet<_>) = nodes.partition(is_heard);

        // R9: a round without PREPARE has collected no logs, so it allows no refusal. Neither does one that lacks the
        // logs of slow shops.
        let covered = if collection.has_sent_prepare { collection.covered_request() } else { None };

        // `left_out` has the nodes with entries that are not in the block. These entries may bring money. So one such
        // collection allows no refusal, but a series of them does. `Overflows` counts that series.
        let has_overflowed = covered.is_some() && collection.only.is_none() && !left_out.is_empty();
        let heard_in_overflow = has_overflowed.then_some(heard);

        // For the ledger, these nodes count as not heard, too. But it knows its own log.
        not_heard.extend(left_out.iter().copied().filter(|node| *node != self.me));
        let not_heard = covered.is_some().then_some(not_heard);
        let done = CollectionOutcome { began: covered.unwrap_or(collection.last_request), not_heard };
        (done, heard_in_overflow)
    }

    /// Sends IDLE after a collection that has found nothing to settle.
    pub(super) fn announce_idle(&self, collection: &Collection) -> Actions {
        // Nodes that have offered entries since then, or whose logs are on the way, will get a block instead.
        let has_entries = |node: NodeId| self.offers.has_entries_of(node) || self.shops.slow.is_missing(node);
        let gets_idle = |node: NodeId| collection.includes(node, self.voters) && !has_entries(node);

        let Prepare { ballot, height, .. } = collection.prepare;
        self.broadcast(gets_idle, Message::Idle(Idle { ballot, height }))
    }
}
