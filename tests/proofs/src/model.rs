//! A model of the core for a model checker: nodes without any I/O, and a network that may deliver every message late,
//! repeatedly, in any order, or never, even after restarts.
//!
//! States are small because they share their parts. The result of an input to a node is computed once, and then cached
//! (`Model::step`).

mod observe;
mod rules;
mod scope;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use indexmap::IndexMap;
use paxos_banking::ledger::{Change, Election, Genesis, LEVEL_NEWEST, Request, Wait};
use paxos_banking::paxos::Message;
use paxos_banking::paxos::liaison::ShopMessage;
use paxos_banking::types::{AccountId, Amount, NodeId};
use stateright::Property;

pub use observe::{Local, Rule};
pub use rules::{ONE_BLOCK_PER_HEIGHT, Reached};
pub use scope::{Before, Flaw, Scope};

use crate::node::{Node, Timer};

/// Returns a 128-bit hash of a value. Different values have different hashes.
fn id_of(value: &impl Hash) -> u128 {
    let half = |half: u8| {
        let mut hasher = DefaultHasher::new();
        (half, value).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}

/// A value with its hash, shared by all states that contain it.
#[derive(Debug)]
pub struct Shared<T> {
    id: u128,
    /// The value.
    pub value: T,
}

impl<T: Hash> Shared<T> {
    fn new(value: T) -> Arc<Self> {
        Arc::new(Self { id: id_of(&value), value })
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl<T> Eq for Shared<T> {}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}

/// A message, with its sender and its receiver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Sent {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: Frame,
}

/// A message of either kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Frame {
    /// A message of Paxos.
    Paxos(Message),
    /// A message between a shop and a voter.
    Shop(ShopMessage),
}

impl Sent {
    fn paxos(&self) -> Option<&Message> {
        if let Frame::Paxos(message) = &self.message { Some(message) } else { None }
    }
}

/// Requests to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Ask {
    /// Starts a settlement.
    Settle,
    /// Tells the node's height to the others, like a HELLO.
    Greet,
    /// Transfers an amount from the node's own account to another node's.
    Transfer(&'static str, u64),
    /// Like `Transfer`, for a client that waits for the settlement.
    Settled(&'static str, u64),
    /// Raises the chain to the newest format level.
    Upgrade,
    /// Names the voters.
    Voters(&'static [&'static str]),
}

/// Events at a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// A message arrives.
    Deliver(Arc<Shared<Sent>>),
    /// The node's writes become durable.
    Flush,
    /// The node crashes and restarts, or restarts because the voters have changed.
    Crash,
    /// A timer of the node expires.
    Fire(Timer),
    /// The node receives the request with this index in the scope.
    Ask(usize),
}

/// An event, and the node at which it happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    node: usize,
    input: Input,
}

/// A state of the model: the nodes, the messages, and the number of events so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The nodes, sorted by name.
    pub nodes: [Arc<Shared<Local>>; 3],
    /// All messages that were ever sent, sorted by hash. Delivered messages stay, so they can arrive again.
    pub sent: Arc<Vec<Arc<Shared<Sent>>>>,
    /// The requests of the scope that were made, one bit each.
    asked: u8,
    crashes: u8,
    timers: u8,
}

/// The state of a node after an event, and the messages that it sent.
type Outcome = (Arc<Shared<Local>>, Vec<Arc<Shared<Sent>>>);

/// Cached outcomes by the hashes of the node and the event.
type Known = IndexMap<(u128, u128), Arc<Outcome>, foldhash::fast::FixedState>;

/// The model of a scope.
pub struct Model {
    scope: Scope,
    genesis: Genesis,
    names: [NodeId; 3],
    /// Cached outcomes, in shards, so that threads rarely wait for each other.
    known: Vec<Mutex<Known>>,
    seen: Arc<Seen>,
}

/// Results of a search.
#[derive(Debug, Default)]
pub struct Seen {
    /// The number of states whose successors were computed. A complete search computes them for all states.
    pub expanded: AtomicUsize,
    /// The distinct states of all nodes without their timers, if the scope collects them.
    pub nodes: Mutex<BTreeSet<u128>>,
}

impl Model {
    /// Creates the model of a scope.
    pub fn new(scope: Scope) -> Self {
        let names = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let genesis = Genesis::with_equal_openings(names, Amount::new(100)).unwrap();
        let known = (0..64).map(|_| Mutex::default()).collect();
        Self { scope, genesis, names, known, seen: Arc::default() }
    }

    /// Returns the results of the search, which change while it runs.
    pub fn seen(&self) -> Arc<Seen> {
        self.seen.clone()
    }

    /// Returns the scope.
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    fn index(&self, node: NodeId) -> usize {
        self.names.iter().position(|name| *name == node).unwrap()
    }

    /// Returns the outcome of an event at a node. It depends only on these two, so it is computed once.
    fn step(&self, local: &Arc<Shared<Local>>, input: &Input) -> Arc<Outcome> {
        let key = (local.id, if let Input::Deliver(sent) = input { sent.id } else { id_of(input) });
        let shard = &self.known[usize::try_from(key.1 % 64).unwrap()];
        if let Some(outcome) = shard.lock().unwrap().get(&key) {
            return outcome.clone();
        }
        let outcome = Arc::new(self.compute_outcome(local, input));
        shard.lock().unwrap().insert(key, outcome.clone());
        outcome
    }

    fn compute_outcome(&self, local: &Arc<Shared<Local>>, input: &Input) -> Outcome {
        let (mut next, mut sent) = (local.value.clone(), Vec::new());
        match input {
            Input::Deliver(sent) => {
                next.waiting.insert(sent.id);
                match sent.value.message.clone() {
                    Frame::Paxos(message) => next.node.receive(sent.value.from, message),
                    Frame::Shop(message) => next.node.receive_shop(sent.value.from, message),
                }
            }
            Input::Flush => next.node.flush(),
            Input::Crash => next.crash(&self.genesis, self.scope.flaw),
            Input::Fire(timer) => next.node.fire(*timer),
            Input::Ask(index) => self.ask(&mut next, *index),
        }
        next.observe(&mut sent);
        let slow = self.scope.slow.contains(&next.me.as_str());
        while !slow && next.node.writes() {
            next.node.flush();
            next.observe(&mut sent);
        }
        if !next.node.writes() {
            next.waiting.clear();
        }
        if self.scope.reduced {
            next.drop_idle_timers();
        }
        next.check_balances(self.genesis.total());
        sent.retain(|sent| match &sent.message {
            Frame::Paxos(message) => !(self.scope.loses)(message),
            Frame::Shop(ShopMessage::Settle(settle)) => settle.number.count <= self.scope.settles,
            Frame::Shop(_) => true,
        });
        (Shared::new(next), sent.into_iter().map(Shared::new).collect())
    }

    fn ask(&self, local: &mut Local, index: usize) {
        match self.scope.ask(index) {
            (_, Ask::Settle) => local.node.settle(),
            (_, Ask::Upgrade) => local.node.change(Change::Level(LEVEL_NEWEST)),
            (_, Ask::Voters(names)) => {
                let voters = names.iter().map(|name| name.parse().unwrap()).collect();
                local.node.change(Change::Voters(Election::new(voters, BTreeMap::new())));
            }
            (_, Ask::Greet) => local.node.greet(),
            (from, Ask::Transfer(to, amount)) => transfer(&mut local.node, index, from, to, amount, Wait::Local),
            (from, Ask::Settled(to, amount)) => transfer(&mut local.node, index, from, to, amount, Wait::Settled),
        }
    }

    /// Returns the state after a step, or `None` if nothing has changed.
    fn after(&self, state: &State, step: &Step) -> Option<State> {
        let outcome = self.step(&state.nodes[step.node], &step.input);
        let (local, sent) = &*outcome;
        let State { mut asked, mut crashes, mut timers, .. } = *state;
        let is_old = |message: &Arc<Shared<Sent>>| state.sent.binary_search_by_key(&message.id, |old| old.id).is_ok();
        match step.input {
            Input::Crash => crashes += u8::from(!state.nodes[step.node].value.node.is_outdated),
            Input::Fire(timer) if is_limited(timer) => timers += 1,
            Input::Ask(index) => asked |= 1 << index,
            _ if local == &state.nodes[step.node] && sent.iter().all(is_old) => return None,
            _ => {}
        }
        let mut next = State { asked, crashes, timers, ..state.clone() };
        next.nodes[step.node] = local.clone();
        for message in sent {
            if let Err(place) = next.sent.binary_search_by_key(&message.id, |other| other.id) {
                Arc::make_mut(&mut next.sent).insert(place, message.clone());
            }
        }
        if self.scope.reduced {
            self.drop_spent(&mut next);
        }
        (next != *state).then_some(next)
    }

    /// Removes messages that will never have an effect, so that states which differ only in them are equal.
    fn drop_spent(&self, state: &mut State) {
        let spent = |sent: &Arc<Shared<Sent>>| {
            let local = &state.nodes[self.index(sent.value.to)];
            sent.value.paxos().is_some_and(|message| local.value.may_be_done_with(message)) && {
                let outcome = self.step(local, &Input::Deliver(sent.clone()));
                outcome.0 == *local && outcome.1.is_empty()
            }
        };
        if state.sent.iter().any(spent) {
            state.sent = Arc::new(state.sent.iter().filter(|sent| !spent(sent)).cloned().collect());
        }
    }
}

/// Returns true if the scope limits the number of these timeouts. The others can happen only once.
fn is_limited(timer: Timer) -> bool {
    use paxos_banking::paxos::ProposerTimer::Wait;
    use paxos_banking::paxos::reconcile::ReconcileTimer::Retry;
    matches!(timer, Timer::Proposer(Wait { .. }) | Timer::Reconcile(Retry) | Timer::Watch(..) | Timer::Liaison)
}

impl stateright::Model for Model {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![scope::start(self)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        self.seen.expanded.fetch_add(1, Ordering::Relaxed);
        if self.scope.collects {
            let nodes = state.nodes.each_ref().map(|local| local.value.without_timers());
            self.seen.nodes.lock().unwrap().insert(id_of(&nodes));
        }
        let deliveries = state.sent.iter().map(|sent| (self.index(sent.value.to), sent));
        let deliveries = deliveries.filter(|(node, sent)| !state.nodes[*node].value.waiting.contains(&sent.id));
        steps.extend(deliveries.map(|(node, sent)| Step { node, input: Input::Deliver(sent.clone()) }));
        let asks = (0..self.scope.asks.len()).filter(|index| state.asked & 1 << index == 0);
        steps.extend(asks.map(|index| Step {
            node: self.index(self.scope.asks[index].0.parse().unwrap()),
            input: Input::Ask(index),
        }));
        for (node, local) in state.nodes.iter().enumerate() {
            let timers = local.value.node.timers().iter();
            let timers = timers.filter(|timer| !is_limited(**timer) || state.timers < self.scope.timers);
            steps.extend(timers.map(|timer| Step { node, input: Input::Fire(*timer) }));
            if local.value.node.writes() {
                steps.push(Step { node, input: Input::Flush });
            }
            let crashing = self.scope.crashing.contains(&self.names[node].as_str());
            if local.value.node.is_outdated || crashing && state.crashes < self.scope.crashes {
                steps.push(Step { node, input: Input::Crash });
            }
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        self.after(state, &step)
    }

    fn within_boundary(&self, state: &State) -> bool {
        let promises = state.nodes.iter().filter_map(|local| local.value.node.disk.promise);
        promises.into_iter().all(|promise| promise.round <= self.scope.rounds)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        rules::properties(&self.scope)
    }

    fn format_action(&self, step: &Step) -> String {
        let what = match &step.input {
            Input::Deliver(sent) => format!("hears {:?} from {}", sent.value.message, sent.value.from),
            Input::Ask(index) => format!("is asked: {:?}", self.scope.ask(*index).1),
            other => format!("{other:?}"),
        };
        format!("{}: {what}", self.names[step.node])
    }
}

fn transfer(node: &mut Node, index: usize, from: &str, to: &str, amount: u64, wait: Wait) {
    let account = |name: &str| name.parse::<AccountId>().unwrap();
    let (id, amount) = ((index as u128 + 1).into(), Amount::new(amount));
    node.submit(index as u128, Request { id, from: account(from), to: account(to), amount, wait });
}
