//! The acceptor. It has one durable promise for all heights, and one vote at the node's next height. Rules R1, R3, R5,
//! R6.
//!
//! The acceptor does not know the chain. Each PREPARE and ACCEPT goes to the ledger first, which adds its view:
//! [`PrepareView`] or [`BlockVerdict`]. A *shop* is a site without a vote, and a *limited* shop is not
//! trusted by the voters.

mod invariants;

use std::collections::{BTreeMap, BTreeSet};

use super::message::{Accept, Accepted, Message, Nack, NackKind, Prepare, Promise};
use super::roles::Distance;
use crate::ledger::effect::{Effect, HaltReason, Record, Slot, WaitsFor};
use crate::ledger::{Block, BlockFault, LogOffer, Voters};
use crate::types::{Ballot, CollectionNumber, Hash, Height, NodeId};

/// The ledger's state when a PREPARE arrives.
///
/// The acceptor gets this when it is durable. Only the last block may still be unwritten, if the PREPARE is for the
/// next height (R3).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PrepareView {
    /// The node's height.
    pub height: Height,
    /// The state hash at this height.
    pub state: Hash,
    /// The unsettled log.
    pub log: LogOffer,
}

impl PrepareView {
    /// Returns the writes that must be durable first. A promise for the next height needs the log, but no block (R3).
    #[doc(hidden)]
    pub fn waits_for(&self, prepare: &Prepare) -> WaitsFor {
        if prepare.height == self.height.next() { WaitsFor::Log } else { WaitsFor::All }
    }
}

/// The ledger's check of a block that an ACCEPT proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BlockVerdict {
    /// The node's height.
    pub height: Height,
    /// The state hash at this height.
    pub state: Hash,
    /// The reason why the block is invalid on this node's state, or `None` if it is valid.
    pub fault: Option<BlockFault>,
}

impl BlockVerdict {
    /// Returns the writes that must be durable first. A vote only depends on chosen blocks (R3).
    #[doc(hidden)]
    pub fn waits_for(&self) -> WaitsFor {
        if self.fault.is_none() { WaitsFor::Nothing } else { WaitsFor::All }
    }
}

/// An action that an [`Acceptor`] requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AcceptorAction {
    /// Sends a message to a node, which can be this one.
    Send(NodeId, Message),
    /// Informs this node's proposer that another one has a higher ballot. Contains the height of the promise, or `None`
    /// if the request was for a height that this node already has.
    Overtaken(Ballot, Option<Height>),
    /// Reports that this node lacks blocks up to this height.
    Gap(Height),
    /// Passes the message to the ledger and then to the acceptor again, because the node's height has changed.
    AskAgain(NodeId, Message),
    /// Starts a timer for the outcome of a vote. When it ends, call [`Acceptor::unresolved`].
    Watch(Ballot, Height),
}

/// State of the acceptor.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Acceptor {
    me: NodeId,
    /// False for a baby: a node with a new store, which the bank has not admitted yet (R11).
    is_admitted: bool,
    /// True at a shop. It promises and accepts like any node, so that its proposer never reuses a ballot, but no
    /// majority counts it (V3).
    is_shop: bool,
    /// The voters of the bank, once they are set.
    voters: Option<Voters>,
    /// The far voters whose vote makes a majority with this node's. Near ones can as well wait for COMMIT.
    far_partners: BTreeSet<NodeId>,
    /// True at a limited site. No proposer hears its NACK, so it sends its log whatever it has promised (T2).
    is_limited: bool,
    /// The greatest height that the ledger has reported. Its block may not be durable yet. A vote above it is written
    /// after the block.
    height: Height,
    promise: Option<Ballot>,
    /// The last vote: a ballot and its block. It is kept until a block of that height is durable.
    slot: Option<Slot>,
    /// The height at which the promised ballot was last used, while that round may be in progress. A NACK reports such
    /// a round as open, so that the outbid proposer waits for its block instead of competing.
    open_round_at: Option<Height>,
    /// For each proposer, the last message that this node can only answer after it has caught up (R1).
    deferred: BTreeMap<NodeId, Message>,
}

type Effects = Vec<Effect<AcceptorAction>>;

fn act(action: AcceptorAction) -> Effect<AcceptorAction> {
    Effect::Act(action)
}

impl Acceptor {
    /// Creates an acceptor with the state from the store. `is_admitted` is false for a baby.
    pub fn new(me: NodeId, is_admitted: bool, height: Height, promise: Option<Ballot>, slot: Option<Slot>) -> Self {
        let open_round_at = slot.as_ref().map(|slot| slot.block.height());
        Self {
            me,
            is_admitted,
            is_shop: false,
            voters: None,
            far_partners: BTreeSet::new(),
            is_limited: false,
            height,
            promise,
            slot,
            open_round_at,
            deferred: BTreeMap::new(),
        }
    }

    /// Sets the voters of the bank.
    #[must_use]
    pub fn among(self, voters: Voters) -> Self {
        Self { is_shop: voters.is_shop(self.me), voters: Some(voters), ..self }
    }

    #[must_use]
    pub(crate) fn limited(self, is_limited: bool) -> Self {
        Self { is_limited, ..self }
    }

    /// Returns the actions at the start of the process.
    ///
    /// If the store has a vote, its outcome is unknown. A comparison of chains would not find a block that was chosen
    /// but not applied by any node.
    pub fn start(&self) -> Effects {
        self.slot.iter().filter_map(|slot| self.watch(slot.ballot, slot.block.height())).collect()
    }

    /// Starts the timer for the outcome of a vote, except at a shop. No majority counts a shop's vote, so no block is
    /// chosen because of it (V3).
    fn watch(&self, ballot: Ballot, height: Height) -> Option<Effect<AcceptorAction>> {
        (!self.is_shop).then(|| act(AcceptorAction::Watch(ballot, height)))
    }

    /// Handles a new measurement of a peer's answer time.
    pub(crate) fn on_distance(&mut self, Distance { peer, answers_within }: Distance) {
        let is_far = answers_within.is_some_and(|within| !within.is_zero());
        if is_far && self.voters.is_some_and(|voters| voters.are_deciding_pair(self.me, peer)) {
            self.far_partners.insert(peer);
        } else {
            self.far_partners.remove(&peer);
        }
    }

    /// Lets the acceptor vote, because the node was admitted (R11).
    pub fn admit(&mut self) {
        self.is_admitted = true;
    }

    /// Returns the highest promised ballot.
    pub fn promise(&self) -> Option<Ballot> {
        self.promise
    }

    /// Returns the last vote, until a block is applied at its height.
    pub fn slot(&self) -> Option<&Slot> {
        self.slot.as_ref()
    }

    /// Handles PREPARE: answers with a promise, or with the reason against it.
    pub fn on_prepare(&mut self, from: NodeId, prepare: Prepare, view: PrepareView) -> Effects {
        let Prepare { ballot, height, collection } = prepare;
        // R11: a baby does not answer. Its HELLO says that it has no vote, so no proposer waits for it.
        if !self.is_admitted {
            return Vec::new();
        }

        // This node offers its log, but the height or the ballot has changed. The proposer will offer the log again.
        if collection == CollectionNumber::UNASKED && (height <= view.height || self.promise != Some(ballot)) {
            return Vec::new();
        }

        let request = BallotRequest { from, ballot, height, message: Message::Prepare(prepare) };
        if let Some(effects) = self.decline(request, view.height, view.state) {
            return effects;
        }

        // The record comes before the PROMISE, which therefore leaves only when the promise is durable (R3).
        let mut effects = self.raise_promise(from, ballot, height);
        let accepted = self.slot.clone().filter(|slot| slot.block.height() == height);
        // A proposer that gets an offered log does not need the vote, which may be large.
        let accepted = if collection == CollectionNumber::UNASKED { None } else { accepted };
        let promise = Promise { ballot, height, collection, accepted, log: view.log };
        effects.push(act(AcceptorAction::Send(from, Message::Promise(promise))));
        effects
    }

    /// Handles ACCEPT: votes, or answers with the reason against it.
    pub fn on_accept(&mut self, from: NodeId, accept: Accept, verdict: BlockVerdict) -> Effects {
        let ballot = accept.ballot;
        let height = accept.block.height();
        if !self.is_admitted {
            return Vec::new();
        }

        let request = BallotRequest { from, ballot, height, message: Message::Accept(accept.clone()) };
        if let Some(effects) = self.decline(request, verdict.height, verdict.state) {
            return effects;
        }
        if verdict.fault.is_some() {
            return vec![self.nack(from, ballot, height, NackKind::Invalid, verdict.height, verdict.state)];
        }

        let hash = accept.block.hash();
        let voted = self.announce_vote(ballot, &accept.block);
        if let Some(slot) = self.slot.as_ref().filter(|slot| slot.ballot == ballot && slot.block.height() == height) {
            // R6: a proposer sends only one block for a ballot and height. A second one is a bug of the proposer, and
            // gets no vote.
            return if slot.block.hash() == hash { voted } else { Vec::new() };
        }

        // Look for a new rival first, because the vote raises the promise to its ballot.
        let overtaken = self.overtaken(from, ballot, Some(height));
        let slot = Slot { ballot, block: accept.block };
        self.promise = Some(ballot);
        self.open_round_at = Some(height);
        self.slot = Some(slot.clone());

        // The record comes before ACCEPTED, which therefore leaves only when the vote is durable (R3).
        let mut effects = vec![Effect::Persist(Record::Accepted(slot))];
        effects.extend(overtaken);
        effects.extend(self.watch(ballot, height));
        effects.extend(voted);
        effects
    }

    /// Handles a new durable block. Ends votes up to its height, and lets waiting messages be answered.
    pub fn on_applied(&mut self, height: Height) -> Effects {
        self.height = self.height.max(height);
        if self.slot.as_ref().is_some_and(|slot| slot.block.height() <= height) {
            self.slot = None;
        }
        if self.open_round_at.is_some_and(|at| at <= height) {
            self.open_round_at = None;
        }

        let deferred = std::mem::take(&mut self.deferred);
        deferred.into_iter().map(|(from, message)| act(AcceptorAction::AskAgain(from, message))).collect()
    }

    /// Handles IDLE: the round of this ballot has ended without a block.
    pub fn on_idle(&mut self, ballot: Ballot) {
        // The vote can belong to the block below, which is applied but not durable yet.
        if self.promise == Some(ballot) && self.slot.as_ref().map(|slot| slot.block.height()) != self.open_round_at {
            self.open_round_at = None;
        }
    }

    /// Returns true if the vote of an [`AcceptorAction::Watch`] has no outcome yet. The node then starts a round to
    /// find out.
    pub fn unresolved(&self, ballot: Ballot, height: Height) -> bool {
        self.slot.as_ref().is_some_and(|slot| slot.ballot == ballot && slot.block.height() == height)
    }

    /// Compares this acceptor with what a peer has seen of it. Stops the node if its store has lost a promise or a vote
    /// (R13).
    pub fn witness(&mut self, peer: NodeId, promised: Option<Ballot>, accepted: Option<(Ballot, Height)>) -> Effects {
        let vote_lost = accepted.is_some_and(|(ballot, height)| {
            let held = self.slot.as_ref().filter(|slot| slot.block.height() == height).map(|slot| slot.ballot);
            height > self.height && held < Some(ballot)
        });
        if promised <= self.promise && !vote_lost {
            return Vec::new();
        }

        // Do not vote on messages that are already in the mailbox.
        self.is_admitted = false;

        let known = format!("a promise of {}, a vote of {}", show(promised), show(accepted.map(|(ballot, _)| ballot)));
        let slot = self.slot.as_ref().map(|slot| slot.ballot);
        let held = format!("a promise of {}, a vote of {}", show(self.promise), show(slot));
        vec![Effect::Halt(HaltReason::WentBack { peer, known, held })]
    }

    /// Returns an answer without promise or vote if the message does not fit the height or the promise. Returns `None`
    /// if it fits. `own` and `state` are this node's height and state hash, as the ledger has reported them.
    fn decline(&mut self, request: BallotRequest, own: Height, state: Hash) -> Option<Effects> {
        let BallotRequest { from, ballot, height, message } = request;

        // The ledger's answer waited for the log, and is older than a vote at a later height. That vote has replaced an
        // earlier one that the answer would have to mention. So ask the ledger again.
        if own < self.height {
            return Some(vec![act(AcceptorAction::AskAgain(from, message))]);
        }
        self.height = own;

        // R1: an acceptor only votes for its own height + 1.
        if height <= own {
            let nack = self.nack(from, ballot, height, NackKind::Ahead, own, state);
            return Some(std::iter::once(nack).chain(self.overtaken(from, ballot, None)).collect());
        }
        if height > own.next() {
            self.deferred.insert(from, message);
            let nack = self.nack(from, ballot, height, NackKind::Behind, own, state);
            return Some(vec![act(AcceptorAction::Gap(Height(height.0 - 1))), nack]);
        }

        // T2: no proposer hears the NACK of a limited site, so it answers even a PREPARE with a lower ballot.
        if self.is_limited && self.is_shop && matches!(message, Message::Prepare(_)) {
            return None;
        }
        if self.promise > Some(ballot) {
            let open = self.open_round_at == Some(height);
            return Some(vec![self.nack(from, ballot, height, NackKind::Outbid { open }, own, state)]);
        }
        None
    }

    /// Sends ACCEPTED to the proposer, and to the homes whose entries are in the block. These can count a majority
    /// themselves, a round trip before COMMIT arrives. A site without a vote only tells the proposer that it has the
    /// block.
    fn announce_vote(&self, ballot: Ballot, block: &Block) -> Effects {
        let homes = block.runs().iter().map(|run| run.origin).filter(|home| *home != ballot.node && !self.is_shop);
        let mut receivers: Vec<_> = std::iter::once(ballot.node).chain(homes).collect();

        // Among three voters, the learner of each needs only the proposer's vote and its own (R3).
        let mut counters = Vec::new();
        if ballot.node == self.me {
            counters.extend(&self.far_partners);
        } else if self.far_partners.contains(&ballot.node) {
            counters.push(self.me);
        }
        counters.retain(|node| block.change().is_none() && !receivers.contains(node));
        receivers.extend(counters);

        let vote = Accepted { ballot, height: block.height(), hash: block.hash() };
        receivers.into_iter().map(|node| act(AcceptorAction::Send(node, Message::Accepted(vote)))).collect()
    }

    fn raise_promise(&mut self, from: NodeId, ballot: Ballot, height: Height) -> Effects {
        self.open_round_at = Some(height);
        if self.promise >= Some(ballot) {
            return Vec::new();
        }
        let overtaken = self.overtaken(from, ballot, Some(height));
        self.promise = Some(ballot);
        std::iter::once(Effect::Persist(Record::Promise(ballot))).chain(overtaken).collect()
    }

    /// Returns [`AcceptorAction::Overtaken`] if another node has a ballot above the promise.
    fn overtaken(&self, from: NodeId, ballot: Ballot, promised_at: Option<Height>) -> Option<Effect<AcceptorAction>> {
        let is_new_rival = from != self.me && self.promise < Some(ballot);
        is_new_rival.then(|| act(AcceptorAction::Overtaken(ballot, promised_at)))
    }

    /// Returns a NACK for a message about the height `asked`. `height` and `state` are those of this node.
    fn nack(
        &self,
        to: NodeId,
        ballot: Ballot,
        asked: Height,
        kind: NackKind,
        height: Height,
        state: Hash,
    ) -> Effect<AcceptorAction> {
        let nack = Nack { ballot, asked, kind, promised: self.promise, height, state };
        act(AcceptorAction::Send(to, Message::Nack(nack)))
    }
}

/// The common parts of PREPARE and ACCEPT.
struct BallotRequest {
    from: NodeId,
    ballot: Ballot,
    height: Height,
    message: Message,
}

fn show(ballot: Option<Ballot>) -> String {
    ballot.map_or_else(|| "none".to_owned(), |ballot| ballot.to_string())
}

#[cfg(test)]
mod tests;
