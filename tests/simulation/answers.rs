//! Requests of simulated clients and the answers to them, in real-time order. Calls and returns share one counter.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::client::Refusal;
use paxos_banking::history::{FinalDecision, History, RequestIdentity, content, identity};
use paxos_banking::ledger::{Answer, Approval, Request};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};

use crate::record::Process;

pub fn is_opening(request: &Request) -> bool {
    request.from == request.to && request.amount == Amount::ZERO
}

pub struct Answers {
    clock: u64,
    /// Time of the call and content of each request. The index is the request's number.
    requests: Vec<(u64, Request)>,
    /// Requests without an answer, each with the process that received it.
    pub unanswered: BTreeMap<u64, Process>,
    /// Requests that the run itself sends and waits for, without a simulated client.
    pub asked_directly: BTreeSet<u64>,
    /// Requests whose client stopped waiting, each with the last entry that its home had made durable by then.
    pub stopped: BTreeMap<u64, Seq>,
    /// All requests and answers, in the form in which any client could have recorded them.
    pub history: History,
    /// Settled requests, each with the time at which a client first learned of the settlement, and the height of the
    /// block.
    pub settled: BTreeMap<RequestIdentity, (u64, Height)>,
    /// Requests that were reported as pending to a client that no longer waits, each with the last entry that its home
    /// had made durable by then.
    pub pending: BTreeMap<RequestIdentity, Seq>,
    /// The largest id that was requested for each debit account.
    pub largest_asked: BTreeMap<AccountId, TransferId>,
    /// The greatest height that each node reported to a client.
    pub reported_heights: BTreeMap<NodeId, Height>,
}

impl Default for Answers {
    fn default() -> Self {
        Self {
            clock: 0,
            requests: Vec::new(),
            unanswered: BTreeMap::new(),
            asked_directly: BTreeSet::new(),
            stopped: BTreeMap::new(),
            history: History { complete: true, ..History::default() },
            settled: BTreeMap::new(),
            pending: BTreeMap::new(),
            largest_asked: BTreeMap::new(),
            reported_heights: BTreeMap::new(),
        }
    }
}

impl Answers {
    /// Advances the counter for one call or return.
    pub fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub fn asked(&mut self, request: Request) -> u64 {
        let called = self.tick();
        self.history.asked(identity(&request), content(&request), called);
        let largest = self.largest_asked.entry(request.from).or_insert(request.id);
        *largest = request.id.max(*largest);
        self.requests.push((called, request));
        self.requests.len() as u64 - 1
    }

    pub fn request(&self, number: u64) -> Request {
        self.requests[usize::try_from(number).unwrap()].1
    }

    /// Returns the time at which the request was sent.
    pub fn called(&self, number: u64) -> u64 {
        self.requests[usize::try_from(number).unwrap()].0
    }

    /// Returns the entry of a request if a client received its approval before `called`.
    pub fn entry_approved_before(&self, request: &Request, called: u64) -> Option<(NodeId, Seq)> {
        match &self.history.stories.get(&identity(request))?.outcome {
            Some((FinalDecision::Approved(origin, seq), _, heard)) if *heard < called => Some((*origin, *seq)),
            _ => None,
        }
    }

    /// Returns true if a client has received the outcome of the request.
    pub fn is_decided(&self, request: &Request) -> bool {
        self.history.stories.get(&identity(request)).is_some_and(|story| {
            story.outcome.is_some() || story.expired.is_some() || story.conflicts.contains(&content(request))
        })
    }

    /// Records an outcome. Fails if it breaks R10: an identity has one outcome and one content.
    pub fn decided(&mut self, request: &Request, outcome: FinalDecision) -> Result<bool, String> {
        let now = self.tick();
        let decided = self.history.decided(identity(request), content(request), outcome, now);
        decided.map_err(|violation| violation.to_string())
    }

    /// Returns the outcome that an answer reports, or `None` if it reports none.
    pub fn outcome(answer: &Answer) -> Option<FinalDecision> {
        match answer {
            // The height is unknown until the entry is settled, so only the entry is compared.
            Answer::Approved(Approval { origin, seq, .. }) => Some(FinalDecision::Approved(*origin, *seq)),
            Answer::Refused(grounds) => match grounds.refusal() {
                Refusal::AmountZero | Refusal::SameAccount | Refusal::NotHome { .. } => None,
                _ => Some(FinalDecision::Refused(grounds.clone())),
            },
            Answer::Conflict | Answer::Expired | Answer::Busy | Answer::NotReady | Answer::Pending => None,
        }
    }
}
