//! The scope of a search, and its initial state.

use std::collections::BTreeSet;
use std::sync::Arc;

use paxos_banking::paxos::reconcile::ReconcileTimer;
use paxos_banking::paxos::{Message, ProposerTimer};
use paxos_banking::types::{Height, NodeId};

use super::observe::Local;
use super::{Ask, Input, Model, Reached, Sent, Shared, State};
use crate::node::Timer;

/// Bugs of the model, not of the core. The checker must find them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A crash deletes the promise.
    ForgetsPromise,
    /// A crash deletes the vote.
    ForgetsVote,
    /// Messages are sent before the write that they depend on.
    SaysBeforeItWrites,
}

/// The limits of a search.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Events before the search begins.
    pub before: &'static [Before],
    /// Requests during the search. Each is made at most once, at any time and in any order.
    pub asks: &'static [(&'static str, Ask)],
    /// The nodes that may crash.
    pub crashing: &'static [&'static str],
    /// The maximum number of crashes of all nodes.
    pub crashes: u8,
    /// The maximum number of timeouts of all nodes: a proposer stops waiting, reconciliation asks again, or a vote has
    /// no outcome.
    pub timers: u8,
    /// The highest round of a ballot.
    pub rounds: u64,
    /// The number of SETTLEs of each process that can arrive. With 0, shops propose by themselves.
    pub settles: u64,
    /// The nodes with slow disks. Other events can happen between their writes and the flushes.
    pub slow: &'static [&'static str],
    /// Returns true for messages that never arrive.
    pub loses: fn(&Message) -> bool,
    /// The height after which nothing is left to settle.
    pub last_height: Height,
    /// Situations that the search must reach.
    pub reaches: &'static [Reached],
    /// If true, votes also reach other nodes than their proposer, which multiplies the states.
    pub shares_votes: bool,
    /// If true, states do not contain messages and timers without any further effect.
    pub reduced: bool,
    /// If true, the search collects the states of the nodes.
    pub collects: bool,
    /// A planted bug.
    pub flaw: Option<Flaw>,
}

impl Scope {
    /// The first index of the requests that are made before the search.
    const BEFORE: usize = 100;

    pub(super) fn ask(&self, index: usize) -> (&'static str, Ask) {
        match index.checked_sub(Self::BEFORE).map(|index| self.before[index]) {
            Some(Before::Ask(name, ask)) => (name, ask),
            Some(other) => unreachable!("{other:?} asks nothing"),
            None => self.asks[index],
        }
    }
}

/// Events before the search begins.
#[derive(Clone, Copy, Debug)]
pub enum Before {
    /// A node receives a request. Its results are completed, and each message is delivered once and in order.
    Ask(&'static str, Ask),
    /// From now on all messages of this node are lost, and so are the COMMITs of all nodes.
    Without(&'static str),
    /// A node crashes and restarts. Its new messages are not delivered before the search begins.
    Crash(&'static str),
}

/// Returns the initial state of the search.
pub(super) fn start(model: &Model) -> State {
    let nodes = model.names.map(|name| {
        let mut local = Local::new(name, &model.genesis);
        local.node.votes_for_proposers_only = !model.scope.shares_votes;
        local.node.says_before_it_writes = model.scope.flaw == Some(Flaw::SaysBeforeItWrites);
        local.node.has_shops = model.scope.settles > 0;
        local.node.start();
        local
    });
    let mut start = Start { model, nodes: nodes.map(Shared::new), without: BTreeSet::new(), under_way: Vec::new() };
    start.carry_through();
    for (index, before) in model.scope.before.iter().enumerate() {
        match before {
            Before::Ask(name, _) => {
                start.input(name.parse().unwrap(), Input::Ask(Scope::BEFORE + index));
                start.carry_through();
            }
            Before::Without(name) => {
                start.without.insert(name.parse().unwrap());
            }
            Before::Crash(name) => start.input(name.parse().unwrap(), Input::Crash),
        }
    }
    let mut sent = start.under_way;
    sent.sort_by_key(|sent| sent.id);
    State { nodes: start.nodes, sent: Arc::new(sent), asked: 0, crashes: 0, timers: 0 }
}

struct Start<'a> {
    model: &'a Model,
    nodes: [Arc<Shared<Local>>; 3],
    without: BTreeSet<NodeId>,
    under_way: Vec<Arc<Shared<Sent>>>,
}

impl Start<'_> {
    fn input(&mut self, node: NodeId, input: Input) {
        let index = self.model.index(node);
        let outcome = self.model.step(&self.nodes[index], &input);
        let (local, sent) = &*outcome;
        self.nodes[index] = local.clone();
        self.under_way.extend(sent.iter().cloned());
    }

    /// Delivers messages until none is left. Nodes stop waiting for one that is cut off.
    fn carry_through(&mut self) {
        for node in self.model.names {
            self.flush(node);
        }
        loop {
            while !self.under_way.is_empty() {
                let sent = self.under_way.remove(0);
                let Sent { from, to, .. } = sent.value;
                let lost = self.without.contains(&from) || self.without.contains(&to);
                let commit = !self.without.is_empty() && matches!(sent.value.paxos(), Some(Message::Commit(_)));
                if !lost && !commit {
                    self.input(to, Input::Deliver(sent));
                    self.flush(to);
                }
            }
            for node in self.model.names {
                if self.nodes[self.model.index(node)].value.node.is_outdated {
                    self.input(node, Input::Crash);
                }
                for timer in [Timer::Proposer(ProposerTimer::Grace), Timer::Reconcile(ReconcileTimer::GiveUp)] {
                    if self.nodes[self.model.index(node)].value.node.timers().contains(&timer) {
                        self.input(node, Input::Fire(timer));
                        self.flush(node);
                    }
                }
            }
            if self.under_way.is_empty() {
                return;
            }
        }
    }

    fn flush(&mut self, node: NodeId) {
        while self.nodes[self.model.index(node)].value.node.writes() {
            self.input(node, Input::Flush);
        }
    }
}
