//! A node with its history, and the rules that can be checked for a single node.

use std::collections::BTreeSet;

use paxos_banking::client::Refusal;
use paxos_banking::effect::Slot;
use paxos_banking::ledger::{Action, Answer, Genesis, LogOffer, Run};
use paxos_banking::paxos::{Message, NackKind, Promise, ProposerTimer};
use paxos_banking::types::{AccountId, Amount, Ballot, CollectionNumber, Hash, Height, NodeId, Seq};

use super::{Flaw, Frame, Sent};
use crate::node::{Event, Node, Timer};

/// Rules that a single node can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// R1: a node votes only for the next height.
    VotesAtTheNextHeight,
    /// R3, R7: a node sends only durable facts.
    DurableBeforeSaid,
    /// R12: the sum of all balances is the genesis total.
    Conservation,
    /// R12: the spendable amount follows from the chain and the log, and is never negative.
    NoOverdraft,
    /// R5, R13: no node stops while all nodes are honest.
    NobodyStops,
}

/// A durable vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Vote {
    /// The height of the block.
    pub height: Height,
    /// The ballot of the vote.
    pub ballot: Ballot,
    /// The hash of the block.
    pub hash: Hash,
}

impl Vote {
    fn of(slot: &Slot) -> Self {
        Self { height: slot.block.height(), ballot: slot.ballot, hash: slot.block.hash() }
    }
}

/// A node with its history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Local {
    /// The node's name.
    pub me: NodeId,
    /// The node.
    pub node: Node,
    /// All votes that were ever durable.
    pub votes: BTreeSet<Vote>,
    /// The highest ballot that the node has promised or voted for in a message.
    pub said: Option<Ballot>,
    /// Messages that arrived while a write is pending. They are not delivered again until it is durable, because the
    /// queue would grow forever.
    pub waiting: BTreeSet<u128>,
    /// The node's height at its last crash.
    pub crashed_at: Option<Height>,
    /// The amount that could be spent, and the nodes that were not heard, of each refusal for lack of money.
    pub refusals: BTreeSet<(Amount, BTreeSet<NodeId>)>,
    /// The rules that the node has broken.
    pub broken: BTreeSet<Rule>,
}

impl Local {
    pub(super) fn new(me: NodeId, genesis: &Genesis) -> Self {
        let node = Node::new(me, genesis);
        Self {
            me,
            node,
            votes: BTreeSet::new(),
            said: None,
            waiting: BTreeSet::new(),
            crashed_at: None,
            refusals: BTreeSet::new(),
            broken: BTreeSet::new(),
        }
    }

    /// Returns the height of the stored chain.
    pub fn height(&self) -> Height {
        Height(self.node.disk.chain.len() as u64)
    }

    pub(super) fn crash(&mut self, genesis: &Genesis, flaw: Option<Flaw>) {
        self.crashed_at = Some(self.height());
        let disk = &mut self.node.disk;
        match flaw {
            // The ballot of the vote stays promised.
            Some(Flaw::ForgetsPromise) => disk.promise = disk.slot.as_ref().map(|slot| slot.ballot),
            Some(Flaw::ForgetsVote) => disk.slot = None,
            Some(Flaw::SaysBeforeItWrites) | None => {}
        }
        self.node.crash_and_restart(genesis);
    }

    /// Checks the events of the last step. The disk is still as it was during the step.
    pub(super) fn observe(&mut self, sent: &mut Vec<Sent>) {
        for event in std::mem::take(&mut self.node.events) {
            match event {
                Event::Sent(to, message) => {
                    self.require(Rule::DurableBeforeSaid, self.is_backed_by_disk(&message));
                    self.said = self.said.max(match &message {
                        Message::Promise(promise) => Some(promise.ballot),
                        Message::Accepted(accepted) => Some(accepted.ballot),
                        _ => None,
                    });
                    sent.push(Sent { from: self.me, to, message: Frame::Paxos(message) });
                }
                Event::SentShop(to, message) => sent.push(Sent { from: self.me, to, message: Frame::Shop(message) }),
                Event::Voted(slot, height) => {
                    self.require(Rule::VotesAtTheNextHeight, slot.block.height() <= height.next());
                    self.votes.insert(Vote::of(&slot));
                }
                Event::Answered(_, Answer::Approved(approval)) => {
                    self.require(Rule::DurableBeforeSaid, self.holds_entry(approval.seq));
                }
                Event::Answered(_, answer) => {
                    if let Some(Refusal::InsufficientFunds { spendable, not_heard }) = answer.refusal() {
                        self.refusals.insert((*spendable, not_heard.clone()));
                    }
                }
                Event::Halted(_) => self.require(Rule::NobodyStops, false),
            }
        }
    }

    pub(super) fn without_timers(&self) -> Self {
        let mut local = self.clone();
        for timer in self.node.timers() {
            local.node.stop(*timer);
        }
        local
    }

    /// Returns true if a message that has no effect now will never have one. A PROMISE is for one collection, an
    /// ACCEPTED for one proposal, and a NACK for a ballot in use, and none of these comes back. But a NACK also tells
    /// the highest ballot. The proposer forgets it in a crash, unless its own acceptor knows a ballot as high.
    pub(super) fn may_be_done_with(&self, message: &Message) -> bool {
        let promised = self.node.disk.promise;
        match message {
            Message::Promise(_) | Message::Accepted(_) => true,
            Message::Nack(nack) => promised > Some(nack.ballot) && promised >= nack.promised,
            Message::Commit(commit) => commit.height <= self.height(),
            _ => false,
        }
    }

    /// Stops timers that have no effect, so that states which differ only in them are equal. A timer starts again when
    /// it is needed. Repeated messages have no effect either, because the model keeps all messages.
    pub(super) fn drop_idle_timers(&mut self) {
        for timer in self.node.timers().clone() {
            let (mut without, mut fired) = (self.node.clone(), self.node.clone());
            without.stop(timer);
            fired.fire(timer);
            if timer == Timer::Proposer(ProposerTimer::Repeat) || fired == without {
                self.node = without;
            }
        }
    }

    pub(super) fn check_balances(&mut self, total: Amount) {
        let home = self.node.home();
        let sum = home.bank().balances().values().try_fold(Amount::ZERO, |sum, amount| sum.checked_add(*amount));
        let conserved = sum == Some(total);
        let own = AccountId::of_node(self.me);
        let debits = home.log().map(|operation| match operation.action {
            Action::Transfer { amount, .. } => amount.units(),
            Action::Open { .. } | Action::Hold { .. } | Action::Set { .. } => 0,
        });
        let left = home.bank().balance(own).unwrap().units().checked_sub(debits.sum());
        let covered = left == home.spendable(own).map(|amount| amount.units());
        self.require(Rule::Conservation, conserved);
        self.require(Rule::NoOverdraft, covered);
    }

    fn require(&mut self, rule: Rule, holds: bool) {
        if !holds {
            self.broken.insert(rule);
        }
    }

    /// Returns true if the disk contains everything that a message states (R3).
    fn is_backed_by_disk(&self, message: &Message) -> bool {
        let (promised, height) = (self.node.disk.promise, self.height());
        match message {
            // A block from this node's log alone is sent only after these entries are durable (R7).
            Message::Accept(accept) => {
                let mut own = accept.block.run_of(self.me).into_iter().flat_map(Run::entries);
                promised >= Some(accept.ballot) && own.all(|entry| self.holds_entry(entry.seq))
            }
            Message::Promise(promise) => {
                // An offer has no vote, because its proposer counts it towards no majority (R6).
                let is_offer = promise.collection == CollectionNumber::UNASKED;
                let has_due_vote = is_offer || self.reports_highest_vote(promise);
                promised >= Some(promise.ballot) && has_due_vote && self.holds_log(&promise.log)
            }
            Message::Accepted(accepted) => {
                let (height, ballot, hash) = (accepted.height, accepted.ballot, accepted.hash);
                promised >= Some(ballot) && self.votes.contains(&Vote { height, ballot, hash })
            }
            // A NACK for the next height may state a height whose block is not durable yet.
            Message::Nack(nack) => {
                let may_run_ahead = matches!(nack.kind, NackKind::Outbid { .. }) && nack.height.next() == nack.asked;
                promised >= nack.promised && (nack.height <= height || may_run_ahead)
            }
            Message::ReconcileAck(ack) => ack.height().is_some_and(|to| to <= height),
            Message::BlocksResponse(response) => response
                .blocks
                .iter()
                .all(|block| self.hash_at(block.height()) == block.block().ok().map(|block| block.hash())),
            _ => true,
        }
    }

    /// Returns true if a PROMISE reports a durable vote, and no vote below the promised ballot is higher. Votes for
    /// this ballot or a higher one may have become durable together with the promise.
    fn reports_highest_vote(&self, promise: &Promise) -> bool {
        let reported = promise.accepted.as_ref().map(Vote::of);
        let due = |vote: &&Vote| vote.height == promise.height && vote.ballot < promise.ballot;
        let highest = self.votes.iter().filter(due).map(|vote| vote.ballot).max();
        reported.is_none_or(|reported| self.votes.contains(&reported))
            && reported.map(|reported| reported.ballot) >= highest
    }

    fn hash_at(&self, height: Height) -> Option<Hash> {
        let index = usize::try_from(height.0.checked_sub(1)?).ok()?;
        self.node.disk.chain.get(index).map(|block| block.hash())
    }

    fn holds_log(&self, offer: &LogOffer) -> bool {
        (0..offer.operations.len() as u64).all(|index| self.holds_entry(offer.first.plus(index)))
    }

    fn holds_entry(&self, seq: Seq) -> bool {
        let disk = &self.node.disk;
        let mut settled = disk.chain.iter().filter_map(|block| block.run_of(self.me)).flat_map(|run| run.entries());
        disk.log.contains_key(&seq) || settled.any(|entry| entry.seq == seq)
    }
}
