//! All events of one run, in the order in which they happened: messages, writes, answers and faults.
//!
//! Each event is checked against the rules at once. The first violation is kept until the run calls
//! `Record::assert_no_violation`.
//!
//! A head is the summary record of a store: its height, promise and log positions. A collection is one PREPARE to all
//! nodes, and the logs in their PROMISEs. A horizon is the largest id that an account has forgotten. A node is admitted
//! once its peers know its store; only then does it vote.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::message::{BankView, Happened, Outgoing};
use paxos_banking::effect::HaltReason;
use paxos_banking::ledger::{Answer, Block, Change, Genesis, HomeLimits, Request, SiteLimits};
use paxos_banking::paxos::{Hello, Message};
use paxos_banking::store::{Disk, Head, read_blocks};
use paxos_banking::types::{Ballot, CollectionNumber, Epoch, Hash, Height, NodeId, Seq, TransferId};
use tokio::time::Instant;

use crate::answers::Answers;
use crate::properties;
use crate::shown::Witnesses;
use crate::summary::Counts;
use crate::voters::Changes;
use paxos_banking::history::{Chain, Exempt};

/// The record, shared by all parts of a run.
pub type SharedRecord = Rc<RefCell<Record>>;

/// Number of a process, unique in the run.
pub type Process = u32;

/// An event, for the report of a violation.
enum Line {
    Message(NodeId, NodeId, Message, &'static str),
    Wrote(NodeId, Process, Box<Head>),
    Asked(Request),
    Answered(Request, Answer),
    Note(String),
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message(from, to, message, fate) => write!(f, "{from} > {to} {fate}{message:?}"),
            Self::Wrote(node, process, head) => write!(f, "{node} ({process}) wrote: {head:?}"),
            Self::Asked(request) => write!(f, "asked: {request:?}"),
            Self::Answered(request, answer) => write!(f, "{answer:?} to {request:?}"),
            Self::Note(text) => f.write_str(text),
        }
    }
}

/// Number of events that are kept for a report.
const LINES_MAX: usize = 4_000;

/// Number of heights below the tip for which votes are kept.
const VOTES_KEPT: u64 = 8;

/// Size of a report: the number of lines before and after the violation, and the length of a line.
const REPORT_SIZE: (usize, usize, usize) = (60, 15, 400);

/// A reason for which a process may halt without a bug in the program (R11, R13).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// Another process has taken over the store.
    Replaced,
    /// The store was emptied.
    LostDisk,
    /// The store was replaced with an older copy.
    WentBack,
    /// A byte of the store was flipped, or a write was torn.
    Damaged,
}

/// State of one process, as far as it was observed.
#[derive(Default)]
pub struct ObservedProcess {
    pub ready: bool,
    pub voters: BTreeSet<NodeId>,
    pub height: Height,
    pub excuses: BTreeSet<Excuse>,
    pub halted: bool,
}

/// The last collection of a process, and the nodes whose PROMISEs for it have arrived.
pub struct Collection {
    /// Identifies the collection. A PROMISE counts for it only if it repeats these values.
    pub asked: (Ballot, Height, CollectionNumber),
    /// Nodes to which the PREPARE was sent.
    pub asked_of: BTreeSet<NodeId>,
    pub promised: BTreeSet<NodeId>,
    /// Value of `promised` for the collection before this one, if it had the same ballot and height.
    pub promised_before: Option<BTreeSet<NodeId>>,
    /// Nodes that have answered any collection with this ballot and height.
    pub promised_in_round: BTreeSet<NodeId>,
}

/// The highest values that were ever durable on a node's disk. The node may report nothing above them.
#[derive(Clone, Debug, Default)]
pub struct Reached {
    pub height: Height,
    pub seq: Seq,
    pub promise: Option<Ballot>,
    pub admitted: bool,
}

/// All observations of one run.
pub struct Record {
    /// The limited sites. Voters take only a part of their logs and claims.
    pub limited: BTreeMap<NodeId, SiteLimits>,
    pub genesis: Genesis,
    pub limits: HomeLimits,
    pub disks: BTreeMap<NodeId, Disk>,
    pub chain: Chain,
    pub changes: Changes,
    pub answers: Answers,
    pub counts: Counts,
    pub processes: BTreeMap<Process, ObservedProcess>,
    pub reached: BTreeMap<NodeId, Reached>,
    /// The current head of each node's store. Unlike `reached`, it goes back when an older copy is restored.
    pub heads: BTreeMap<NodeId, Head>,
    /// Nodes whose store was emptied.
    pub emptied: BTreeSet<NodeId>,
    /// Nodes and times to which some rules do not apply.
    ///
    /// `destroyed` are the nodes that lost a store which was admitted, or which a peer had met. Their unsettled
    /// approvals are lost. `doubled` has the times in which two processes of a node ran at once. The end is `u64::MAX`
    /// while they do.
    pub exempt: Exempt,
    /// Nodes whose store is currently an older copy.
    pub rolled_back: BTreeSet<NodeId>,
    /// Nodes in `rolled_back` to which a peer has reported newer state than their store contains. They have the
    /// evidence that their store is old, so they must halt (R13).
    pub witnessed: BTreeSet<NodeId>,
    /// Nodes in `rolled_back`, each with a peer that it has asked for blocks.
    pub fetching: BTreeSet<(NodeId, NodeId)>,
    /// Information that peers must have about each other.
    pub witnesses: Witnesses,
    /// Nodes whose store contains other data than was written.
    pub damaged: BTreeSet<NodeId>,
    /// For each ballot, the process that used it first.
    pub ballots: BTreeMap<Ballot, Epoch>,
    /// For each ballot and height, the block that was proposed.
    pub proposals: BTreeMap<(Ballot, Height), Hash>,
    /// For each block, the ballot of its first proposal.
    pub first_proposed: BTreeMap<Hash, Ballot>,
    /// For each block, the nodes whose votes for it are durable, by ballot.
    pub votes: BTreeMap<(Height, Hash), BTreeMap<Ballot, BTreeSet<NodeId>>>,
    /// The last collection of each process.
    pub collections: BTreeMap<(NodeId, Epoch), Collection>,
    /// For each ballot, height and node, the first log that a PROMISE offered: its first number and its length.
    pub offers: BTreeMap<(Ballot, Height, NodeId), (Seq, u64)>,
    /// Blocks that a PROMISE has reported as voted for.
    pub voted_for: BTreeSet<Hash>,
    /// For each node, the horizon that all missing accounts share, as of the last write.
    pub shared_horizons: BTreeMap<NodeId, TransferId>,
    /// The highest ballot that each process has reported to each peer as promised.
    pub reported_promises: BTreeMap<(NodeId, Epoch), BTreeMap<NodeId, Ballot>>,
    /// Running hash of the events and their times. Two runs with the same seed must end with the same value.
    trace: u64,
    start: Instant,
    /// True if events are printed immediately.
    is_printing: bool,
    lines: VecDeque<(Duration, Line)>,
    /// Number of all events, including those that are no longer kept.
    line_count: usize,
    /// The first violation, and `line_count` at that moment, so that the report can show the events around it.
    violation: Option<(String, usize)>,
}

impl Record {
    pub fn new(genesis: Genesis, limits: HomeLimits) -> Self {
        Self {
            limited: BTreeMap::new(),
            chain: Chain::new(&genesis),
            genesis,
            limits,
            disks: BTreeMap::new(),
            changes: Changes::default(),
            answers: Answers::default(),
            counts: Counts::default(),
            processes: BTreeMap::new(),
            reached: BTreeMap::new(),
            heads: BTreeMap::new(),
            emptied: BTreeSet::new(),
            exempt: Exempt::default(),
            rolled_back: BTreeSet::new(),
            witnessed: BTreeSet::new(),
            fetching: BTreeSet::new(),
            witnesses: Witnesses::default(),
            damaged: BTreeSet::new(),
            ballots: BTreeMap::new(),
            proposals: BTreeMap::new(),
            first_proposed: BTreeMap::new(),
            votes: BTreeMap::new(),
            collections: BTreeMap::new(),
            offers: BTreeMap::new(),
            voted_for: BTreeSet::new(),
            shared_horizons: BTreeMap::new(),
            reported_promises: BTreeMap::new(),
            trace: 0,
            start: Instant::now(),
            is_printing: std::env::var_os("SIM_LOG").is_some(),
            lines: VecDeque::new(),
            line_count: 0,
            violation: None,
        }
    }

    /// Records the loss of a store, and forgets the ballots and promises of its node.
    pub fn lost_store(&mut self, node: NodeId) {
        self.emptied.insert(node);
        if self.reached.remove(&node).is_some_and(|reached| reached.admitted) {
            self.exempt.destroyed.insert(node);
        }
        self.ballots.retain(|ballot, _| ballot.node != node);
        self.reported_promises.retain(|(of, _), _| *of != node);
    }

    /// Returns true if a node is out of the bank, because its store was lost and no new one has replaced it.
    pub fn is_out(&self, node: NodeId) -> bool {
        self.exempt.destroyed.contains(&node) && !properties::is_named_by_the_chain(self, node)
    }

    /// Records that a second process of a node starts.
    pub fn second_process_started(&mut self, node: NodeId) {
        let now = self.answers.tick();
        self.exempt.doubled.entry(node).or_default().push((now, u64::MAX));
    }

    /// Records that one of two processes of a node has ended.
    pub fn second_process_ended(&mut self, node: NodeId) {
        let now = self.answers.tick();
        if let Some((_, end)) = self.exempt.doubled.get_mut(&node).and_then(|times| times.last_mut()) {
            *end = now.min(*end);
        }
    }

    /// Returns true if two processes of a node ran at once at any time from `called` to `returned`. The older one does
    /// not notice immediately that it is outdated.
    pub fn was_doubled(&self, node: NodeId, called: u64, returned: u64) -> bool {
        self.exempt.was_doubled(node, called, returned)
    }

    /// Returns a hash of all events and their times.
    pub fn trace(&self) -> u64 {
        self.trace
    }

    /// Records the result of a check. Only the first violation is kept.
    pub fn report(&mut self, result: Result<(), String>) {
        if let Err(what) = result
            && self.violation.is_none()
        {
            self.violation = Some((what, self.line_count));
        }
    }

    /// Records and checks a message that was sent by a process with a connection to the receiver.
    pub fn sent(&mut self, outgoing: &Outgoing) {
        self.counts.message(&outgoing.message);
        // The disk only shows the later of two votes in one write.
        if let Message::Accepted(vote) = outgoing.message
            && let Some(durable) = self.heads.get(&outgoing.from).and_then(|head| head.accepted)
            && durable.height == vote.height
            && durable.ballot > vote.ballot
        {
            self.voters(vote.height, vote.hash, vote.ballot).insert(outgoing.from);
        }
        let result = properties::messages(self, outgoing);
        self.report(result);
        let result = self.witnesses.sent(outgoing);
        self.report(result);
        if matches!(outgoing.message, Message::BlocksRequest(_)) && self.rolled_back.contains(&outgoing.from) {
            self.fetching.insert((outgoing.from, outgoing.to));
        }
    }

    /// Records what happened to a message on the network.
    pub fn carried(&mut self, outgoing: &Outgoing, fate: &'static str) {
        let Outgoing { from, to, message, .. } = outgoing;
        self.add_to_trace(|hasher| {
            (from, to, fate, message.name()).hash(hasher);
            digest(message, hasher);
        });
        // HELLOs are left out, because they are frequent and rarely useful in a report.
        if !matches!(message, Message::Hello(_)) {
            self.add(Line::Message(*from, *to, message.clone(), fate));
        }
    }

    /// Records that a message has reached a process. Counts a PROMISE for its collection, and adds the receiver to
    /// `witnessed` if the message proves that its store is an older copy.
    pub fn delivered(&mut self, from: NodeId, (to, epoch): (NodeId, Epoch), message: &Message) {
        if let (Message::Promise(promise), Some(collection)) = (message, self.collections.get_mut(&(to, epoch)))
            && (promise.ballot, promise.height) == (collection.asked.0, collection.asked.1)
        {
            collection.promised_in_round.insert(from);
            if promise.collection == collection.asked.2 {
                collection.promised.insert(from);
            }
        }
        if !self.limited.contains_key(&from) {
            self.witnesses.delivered(from, (to, epoch), message);
        }
        let Some(head) = self.heads.get(&to) else { return };
        let hello = match message {
            Message::Hello(hello) => hello,
            Message::BlocksResponse(response) if self.fetching.contains(&(to, from)) => {
                let blocks: Vec<_> = response.blocks.iter().map(|block| block.block().unwrap()).collect();
                let own = blocks.iter().filter_map(|block| block.run_of(to));
                let knows_more = own.flat_map(|run| run.entries()).any(|entry| entry.seq > head.log_last);
                let fits = response.blocks.first().is_some_and(|block| block.height() <= head.height.next());
                if self.rolled_back.contains(&to) && knows_more && fits {
                    self.witnessed.insert(to);
                }
                return;
            }
            _ => return,
        };
        let Hello { known, .. } = &**hello;
        let knows_more = known.height > head.height || known.seq > head.log_last || known.promised > head.promise;
        // The receiver ignores a peer that has lost its own store since, so that peer does not count.
        let is_known_store =
            properties::known_incarnation(self, to, hello.node).is_none_or(|known| known == hello.incarnation);
        if self.rolled_back.contains(&to) && known.incarnation.is_some() && is_known_store && knows_more {
            self.witnessed.insert(to);
        }
    }

    /// Records and checks a durable write of a process. `head` describes the store after the write.
    pub fn wrote(&mut self, node: NodeId, process: Process, head: Head) {
        self.add_to_trace(|hasher| (node, process, head.write).hash(hasher));
        self.add(Line::Wrote(node, process, Box::new(head.clone())));
        // The checks also need the blocks of this write.
        self.read_chain(node, head.height);
        let before = self.heads.get(&node).map_or(Height(0), |head| head.height);
        for block in (before.0 + 1..=head.height.0).filter_map(|height| self.chain.block(Height(height))) {
            if let Some(Change::Replace(replacement)) = block.change() {
                self.witnesses.stores_named(node, replacement);
            }
        }
        let result = properties::writes(self, node, &head);
        self.report(result);
        // There is no horizon if the store was lost and this is a new one.
        match properties::durable_horizon(self, node, None) {
            Some(shared) => self.shared_horizons.insert(node, shared),
            None => self.shared_horizons.remove(&node),
        };
        self.update_head(node, head);
    }

    /// Adds the blocks of a node's disk to the chain. A durable block may not have been reported to any client yet.
    fn read_chain(&mut self, node: NodeId, height: Height) {
        let known = self.chain.height();
        if known >= height || self.damaged.contains(&node) {
            return;
        }
        let blocks = read_blocks(&mut self.disks[&node].open(), known.next(), height, usize::MAX);
        for block in blocks.into_iter().flatten() {
            let result = properties::a_block_is_applied_once_a_majority_has_chosen_it(self, node, &block);
            let result = result.and_then(|()| properties::r1_r6_one_block_per_height(&mut self.chain, node, &block));
            self.changes.add(&block);
            // Some votes are kept, because nodes that are behind may still be asked for them.
            let kept = Height(block.height().0.saturating_sub(VOTES_KEPT));
            self.votes = self.votes.split_off(&(kept, Hash::ZERO));
            self.report(result.and_then(|()| properties::r12_money_is_conserved(self)));
        }
    }

    /// Records the content of a node's disk, after a write or at the start of a process.
    pub fn update_head(&mut self, node: NodeId, head: Head) {
        let reached = self.reached.entry(node).or_default();
        reached.height = reached.height.max(head.height);
        reached.seq = reached.seq.max(head.log_last);
        reached.promise = reached.promise.max(head.promise);
        reached.admitted |= head.admitted;
        if let Some(vote) = head.accepted {
            self.voters(vote.height, vote.hash, vote.ballot).insert(node);
        }
        let height = head.height;
        self.heads.insert(node, head);
        self.read_chain(node, height);
    }

    fn voters(&mut self, height: Height, hash: Hash, ballot: Ballot) -> &mut BTreeSet<NodeId> {
        self.votes.entry((height, hash)).or_default().entry(ballot).or_default()
    }

    /// Records the start of a process. Damage to its store is an excuse to halt.
    pub fn started(&mut self, node: NodeId, process: Process) {
        let mut seen = ObservedProcess::default();
        let happened = [(&self.emptied, Excuse::LostDisk), (&self.rolled_back, Excuse::WentBack)];
        seen.excuses.extend(happened.iter().filter(|(nodes, _)| nodes.contains(&node)).map(|(_, excuse)| *excuse));
        self.processes.insert(process, seen);
    }

    /// Records and checks an event that a process has reported.
    pub fn happened(&mut self, node: NodeId, process: Process, what: Happened) {
        let seen = self.processes.entry(process).or_default();
        match what {
            Happened::Ready => {
                seen.ready = true;
                if properties::is_named_by_the_chain(self, node) {
                    self.emptied.remove(&node);
                }
            }
            Happened::Voters(voters) => seen.voters = voters,
            Happened::Started { height, tip, .. } => {
                seen.height = height;
                let result = properties::r13_a_start_finds_the_chain(&self.chain, node, height, tip);
                self.report(result);
            }
            Happened::Applied(block) => {
                let before = std::mem::replace(&mut seen.height, block.height());
                self.add_to_trace(|hasher| (node, Block::hash(&block)).hash(hasher));
                // The block may be new here, if the store of this node is damaged and was not read.
                self.changes.add(&block);
                let result = properties::blocks(self, node, before, &block);
                self.report(result);
            }
            Happened::Halted(reason) => self.halted(node, process, &reason),
            Happened::Admitted | Happened::Link(_) | Happened::Heard(_) => {}
        }
    }

    fn halted(&mut self, node: NodeId, process: Process, reason: &HaltReason) {
        self.add_note(format!("{node} ({process}) stopped: {reason}"));
        let seen = self.processes.entry(process).or_default();
        seen.halted = true;
        let result = properties::r13_a_process_halts_only_with_a_reason(node, &seen.excuses, reason);
        self.counts.add("stops for good, each as it must");
        if matches!(reason, HaltReason::LostDisk { .. } | HaltReason::Removed) {
            self.exempt.destroyed.insert(node);
        }
        self.report(result);
    }

    /// Records a client's request. Returns the number that identifies its answer.
    pub fn asked(&mut self, request: Request) -> u64 {
        self.add(Line::Asked(request));
        self.answers.asked(request)
    }

    /// Records a request that the run itself sends and waits for.
    pub fn asked_directly(&mut self, request: Request) -> u64 {
        let number = self.asked(request);
        self.answers.asked_directly.insert(number);
        number
    }

    /// Records and checks the answer to the request with this number.
    pub fn answered(&mut self, number: u64, answer: Answer) {
        let request = self.answers.request(number);
        if self.answers.unanswered.remove(&number).is_none() && !self.answers.asked_directly.remove(&number) {
            self.report(Err(format!("{request:?} is answered twice: {answer:?}")));
        }
        self.add_to_trace(|hasher| (number, &answer).hash(hasher));
        self.add(Line::Answered(request, answer.clone()));
        let result = properties::answers(self, number, &answer);
        self.report(result);
    }

    /// Records and checks an outcome that a node has returned for a query.
    pub fn traced(&mut self, request: Request, answer: &Answer) {
        self.add_to_trace(|hasher| answer.hash(hasher));
        self.add(Line::Answered(request, answer.clone()));
        let result = properties::traces(self, &request, answer);
        self.report(result);
    }

    /// Checks a node's view of the bank.
    pub fn viewed(&mut self, node: NodeId, view: &BankView) {
        let result = properties::views(self, node, view);
        self.report(result);
    }

    /// Adds a line to the report of a violation.
    pub fn add_note(&mut self, text: String) {
        self.add(Line::Note(text));
    }

    fn add(&mut self, line: Line) {
        if self.is_printing && !matches!(line, Line::Message(_, _, Message::Hello(_), _)) {
            println!("{:>10.3?} {line}", self.start.elapsed());
        }
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back((self.start.elapsed(), line));
        self.line_count += 1;
    }

    fn add_to_trace(&mut self, what: impl FnOnce(&mut DefaultHasher)) {
        let mut hasher = DefaultHasher::new();
        (self.trace, self.start.elapsed()).hash(&mut hasher);
        what(&mut hasher);
        self.trace = hasher.finish();
    }

    /// Ends the run if a rule was violated, and prints the events around the violation.
    ///
    /// # Panics
    ///
    /// Panics if a rule was violated.
    pub fn assert_no_violation(&self) {
        let Some((what, at)) = &self.violation else { return };
        let (before, after, width) = REPORT_SIZE;
        let dropped = self.line_count - self.lines.len();
        let shown = at.saturating_sub(before + dropped)..(at.saturating_sub(dropped) + after).min(self.lines.len());
        let mut around = String::new();
        for index in shown {
            let (time, line) = &self.lines[index];
            let line: String = line.to_string().chars().take(width).collect();
            let mark = if index + dropped + 1 == *at { "here: " } else { "" };
            around += &format!("{mark}{time:>10.3?} {line}\n");
        }
        panic!("{what}\nwhat happened around it:\n{around}");
    }
}

/// Hashes the parts that distinguish a message from others. Blocks count with their hashes, which is fast.
fn digest(message: &Message, hasher: &mut DefaultHasher) {
    match message {
        Message::Promise(promise) => {
            (promise.ballot, promise.height, promise.collection).hash(hasher);
            promise.accepted.as_ref().map(|slot| (slot.ballot, Block::hash(&slot.block))).hash(hasher);
            (promise.log.first, promise.log.operations.len()).hash(hasher);
        }
        Message::Accept(accept) => (accept.ballot, Block::hash(&accept.block)).hash(hasher),
        Message::Commit(commit) => (commit.height, commit.hash, commit.block.is_some()).hash(hasher),
        Message::BlocksResponse(response) => {
            for block in &response.blocks {
                Block::hash(&block.block().unwrap()).hash(hasher);
            }
        }
        other => other.hash(hasher),
    }
}
