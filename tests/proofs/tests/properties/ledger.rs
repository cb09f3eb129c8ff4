//! Compares homes, blocks and settlements with a simple reference model. The model is a list of approved and a list of
//! settled operations, and computes everything else from them each time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use paxos_banking::client::Refusal;
use paxos_banking::effect::Effect;
use paxos_banking::ledger::{
    Action, Answer, Answers, Approval, ArrivalNumber, Bank, Block, Candidate, Genesis, Grounds, Home, HomeAction,
    HomeLimits, HomeStart, Logs, Memory, Opening, Operation, Progress, Request, SettledAt, Ticket, Value, Wait,
};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};
use proptest::prelude::*;

const OPENING: u64 = 50;
/// The nodes. Each has its own account, and two more that can be opened.
const HOMES: [&str; 3] = ["A", "B", "C"];
const ACCOUNTS: [&str; 9] = ["A", "B", "C", "x@A", "x@B", "x@C", "y@A", "y@B", "y@C"];

/// Requests of clients, and events at a home.
#[derive(Clone, Debug)]
enum Command {
    /// A transfer between two accounts. The id may be used already, and the home may be a wrong one.
    Transfer {
        at: usize,
        from: usize,
        to: usize,
        amount: u64,
        id: u128,
    },
    Open {
        at: usize,
        account: usize,
        id: u128,
    },
    /// A home settles, and reaches itself and these homes.
    Settle {
        at: usize,
        reaches: [bool; 3],
    },
    /// A home receives the blocks that it lacks.
    CatchUp {
        at: usize,
    },
}

fn command() -> impl Strategy<Value = Command> {
    // Most requests have a new id, and reach the home of the account.
    let id = || prop_oneof![1 => 0..12u128, 3 => any::<u128>()];
    let amount = prop_oneof![8 => 1..OPENING, 1 => Just(0), 1 => OPENING..4 * OPENING, 1 => Just(u64::MAX)];
    let pick = || prop_oneof![2 => 0..3usize, 1 => 3..9usize];
    let at = |account: usize, elsewhere: usize| if elsewhere < 3 { elsewhere } else { account % 3 };
    prop_oneof![
        8 => (pick(), pick(), amount, id(), 0..40usize)
            .prop_map(move |(from, to, amount, id, other)| Command::Transfer { at: at(from, other), from, to, amount, id }),
        2 => (pick(), id(), 0..40usize)
            .prop_map(move |(account, id, other)| Command::Open { at: at(account, other), account, id }),
        2 => (0..3usize, any::<[bool; 3]>()).prop_map(|(at, reaches)| Command::Settle { at, reaches }),
        1 => (0..3usize).prop_map(|at| Command::CatchUp { at }),
    ]
}

fn node(index: usize) -> NodeId {
    HOMES[index].parse().unwrap()
}

fn account(index: usize) -> AccountId {
    ACCOUNTS[index].parse().unwrap()
}

/// The reference model: the approved operations of all homes in order, and the blocks as lists of operations.
#[derive(Default)]
struct Reference {
    approved: Vec<(NodeId, Operation)>,
    blocks: Vec<Vec<(NodeId, Operation)>>,
    /// The number of blocks that each home has applied.
    heights: BTreeMap<NodeId, usize>,
    /// The refused operations. Refusals are final.
    refused: BTreeMap<(TransferId, AccountId), ((AccountId, Amount), Grounds)>,
}

impl Reference {
    fn height(&self, home: NodeId) -> usize {
        self.heights.get(&home).copied().unwrap_or_default()
    }

    fn settled_at(&self, home: NodeId) -> impl Iterator<Item = &(NodeId, Operation)> {
        self.blocks[..self.height(home)].iter().flatten()
    }

    /// Returns all balances after these operations.
    fn balances<'a>(entries: impl Iterator<Item = &'a (NodeId, Operation)>) -> BTreeMap<AccountId, i128> {
        let mut balances: BTreeMap<_, _> = (0..3).map(|index| (account(index), i128::from(OPENING))).collect();
        for (_, operation) in entries {
            match operation.action {
                Action::Transfer { from, to, amount } => {
                    *balances.get_mut(&from).unwrap() -= i128::from(amount.units());
                    *balances.get_mut(&to).unwrap() += i128::from(amount.units());
                }
                Action::Open { account } => assert_eq!(balances.insert(account, 0), None, "opened twice"),
                Action::Hold { .. } | Action::Set { .. } => unreachable!("nobody asks for these here"),
            }
        }
        balances
    }

    /// Returns the operations that a home has approved and does not know as settled.
    fn unsettled(&self, home: NodeId) -> impl Iterator<Item = &(NodeId, Operation)> {
        let settled = self.settled_at(home).filter(|(origin, _)| *origin == home).count();
        self.approved.iter().filter(move |(origin, _)| *origin == home).skip(settled)
    }

    /// Returns the settled balances, and those of the accounts that a home has opened since (A3).
    fn known_at(&self, home: NodeId) -> BTreeMap<AccountId, i128> {
        let openings = self.unsettled(home).filter(|(_, operation)| matches!(operation.action, Action::Open { .. }));
        Self::balances(self.settled_at(home).chain(openings))
    }

    fn spendable(&self, home: NodeId) -> BTreeMap<AccountId, i128> {
        let mut balances = self.known_at(home);
        balances.retain(|account, _| account.home() == home);
        for (_, operation) in self.unsettled(home) {
            if let Action::Transfer { from, to, amount } = operation.action {
                let units = i128::from(amount.units());
                balances.entry(from).and_modify(|balance| *balance -= units);
                balances.entry(to).and_modify(|balance| *balance += units);
            }
        }
        balances
    }

    /// Returns the answer to an operation whose id is already decided.
    fn earlier_answer(&self, operation: &Operation) -> Option<Answer> {
        let (from, to, amount) = operation.triplet();
        if let Some((content, grounds)) = self.refused.get(&(operation.id, from)) {
            let same = *content == (to, amount);
            return Some(if same { Answer::Refused(grounds.clone()) } else { Answer::Conflict });
        }
        let home = from.home();
        let mut of_home = self.approved.iter().filter(|(origin, _)| *origin == home);
        let index = of_home.position(|(_, other)| (other.id, other.account()) == (operation.id, from))?;
        let (_, other) = self.approved.iter().filter(|(origin, _)| *origin == home).nth(index)?;
        if other != operation {
            return Some(Answer::Conflict);
        }
        let contains_operation = |block: &Vec<(NodeId, Operation)>| block.contains(&(home, *other));
        let block = self.blocks[..self.height(home)].iter().position(contains_operation);
        let height = block.map(|index| Height(index as u64 + 1));
        Some(Answer::Approved(Approval { origin: home, seq: Seq(index as u64 + 1), height }))
    }

    /// Returns the immediate answer of a home, or `None` if it has to settle first.
    fn decide(&mut self, home: NodeId, operation: Operation) -> Option<Answer> {
        let (from, to, amount) = operation.triplet();
        let is_opening = matches!(operation.action, Action::Open { .. });
        if from.home() != home {
            return Some(Answer::Refused(Grounds::new(Refusal::NotHome { home: from.home() }, Height(0))));
        }
        if !is_opening && amount == Amount::ZERO {
            return Some(Answer::Refused(Grounds::new(Refusal::AmountZero, Height(0))));
        }
        if !is_opening && from == to {
            return Some(Answer::Refused(Grounds::new(Refusal::SameAccount, Height(0))));
        }
        if let Some(answer) = self.earlier_answer(&operation) {
            return Some(answer);
        }
        let height = Height(self.height(home) as u64);
        let balances = self.known_at(home);
        if is_opening && balances.contains_key(&from) {
            return Some(self.refuse(&operation, Grounds::new(Refusal::AccountExists { account: from }, height)));
        }
        if is_opening {
            return Some(self.approve(home, operation));
        }

        let missing: Vec<_> = [from, to].into_iter().filter(|account| !balances.contains_key(account)).collect();
        for &account in &missing {
            // A later block may still open an account that belongs to another home.
            if account.home() == home {
                return Some(self.refuse(&operation, Grounds::new(Refusal::UnknownAccount { account }, height)));
            }
        }
        if !missing.is_empty() {
            return None;
        }
        if self.spendable(home)[&from] < i128::from(amount.units()) {
            return None;
        }
        Some(self.approve(home, operation))
    }

    fn approve(&mut self, home: NodeId, operation: Operation) -> Answer {
        self.approved.push((home, operation));
        self.earlier_answer(&operation).unwrap()
    }

    fn refuse(&mut self, operation: &Operation, grounds: Grounds) -> Answer {
        let (from, to, amount) = operation.triplet();
        self.refused.insert((operation.id, from), ((to, amount), grounds.clone()));
        Answer::Refused(grounds)
    }

    /// Adds a block with all unsettled operations of these homes, if there are any.
    fn settle(&mut self, reached: &BTreeSet<NodeId>) {
        let mut block = Vec::new();
        for home in reached {
            let settled = self.blocks.iter().flatten().filter(|(origin, _)| origin == home).count();
            block.extend(self.approved.iter().filter(|(origin, _)| origin == home).skip(settled).copied());
        }
        if !block.is_empty() {
            self.blocks.push(block);
        }
    }
}

/// The homes under test, with their chain and the reference model.
struct Homes {
    homes: BTreeMap<NodeId, Home>,
    chain: Vec<Arc<Block>>,
    reference: Reference,
}

impl Homes {
    fn new() -> Self {
        let genesis = Genesis::with_equal_openings((0..3).map(node), Amount::new(OPENING)).unwrap();
        let homes = (0..3).map(node).map(|me| {
            let start = HomeStart {
                bank: Bank::new(&genesis),
                log: Vec::new(),
                memory: Memory::new(1_000_000),
                settled_at: SettledAt::default(),
                saved: 0,
                read_from: Progress::default(),
                read_bytes: 0,
            };
            let (mut home, effects) = Home::new(me, 2, HomeLimits::default(), start).unwrap();
            assert_eq!(effects, []);
            home.set_ready();
            (me, home)
        });
        let homes = homes.collect();
        Self { homes, chain: Vec::new(), reference: Reference::default() }
    }

    fn run(&mut self, command: &Command) {
        match *command {
            Command::Transfer { at, from, to, amount, id } => {
                let (id, from, to, amount) = (id.into(), account(from), account(to), Amount::new(amount));
                let request = Request { id, from, to, amount, wait: Wait::Local };
                let operation = Operation { id, action: Action::Transfer { from, to, amount } };
                let effects = self.homes.get_mut(&node(at)).unwrap().submit([(ticket(), request)]);
                self.check_answer(node(at), operation, effects);
            }
            Command::Open { at, account: opened, id } => {
                let (id, account) = (id.into(), account(opened));
                let operation = Operation { id, action: Action::Open { account } };
                let effects =
                    self.homes.get_mut(&node(at)).unwrap().open(ticket(), Opening { id, account, wait: Wait::Local });
                self.check_answer(node(at), operation, effects);
            }
            Command::Settle { at, reaches } => {
                let effects = self.homes.get_mut(&node(at)).unwrap().settle();
                let arrival = requested_settlement(&effects).unwrap();
                let reached = reached(at, reaches);
                self.settle(node(at), arrival, &reached);
            }
            Command::CatchUp { at } => {
                self.catch_up(node(at));
            }
        }
        self.compare();
    }

    /// Compares the answer of a home with the reference model. Settles if the home has to.
    fn check_answer(&mut self, home: NodeId, operation: Operation, effects: Vec<Effect<HomeAction>>) {
        let expected = self.reference.decide(home, operation);
        assert_eq!(answer(&effects), expected, "{operation:?} at {home}");
        if expected.is_none() {
            self.check_pending_request(home, operation, requested_settlement(&effects).unwrap());
        }
    }

    /// Checks a request that waits. The blocks that the home lacks may be sufficient. Otherwise the settlement decides.
    fn check_pending_request(&mut self, home: NodeId, operation: Operation, arrival: ArrivalNumber) {
        let (from, to, amount) = operation.triplet();
        let unknown = |reference: &Reference| {
            let balances = reference.known_at(home);
            [from, to].into_iter().find(|account| !balances.contains_key(account))
        };
        let has_funds = |reference: &Reference| {
            unknown(reference).is_none() && reference.spendable(home)[&from] >= i128::from(amount.units())
        };
        // Leave out one home, so that money or accounts are sometimes missing.
        let index = HOMES.iter().position(|name| *name == home.as_str()).unwrap();
        let reached = BTreeSet::from([home, node((index + 1) % 3)]);
        let effects = self.catch_up(home);
        if has_funds(&self.reference) {
            assert_eq!(answer(&effects), Some(self.reference.approve(home, operation)), "{operation:?} at {home}");
            assert_eq!(answer(&self.settle(home, arrival, &reached)), None);
            return;
        }
        assert_eq!(answer(&effects), None);
        let effects = self.settle(home, arrival, &reached);
        let expected = if has_funds(&self.reference) {
            self.reference.approve(home, operation)
        } else {
            let height = Height(self.reference.height(home) as u64);
            let grounds = match unknown(&self.reference) {
                Some(account) => Grounds::new(Refusal::UnknownAccount { account }, height),
                None => {
                    let spendable = Amount::new(u64::try_from(self.reference.spendable(home)[&from]).unwrap());
                    let not_heard = (0..3).map(node).filter(|node| !reached.contains(node)).collect();
                    Grounds::new(Refusal::InsufficientFunds { spendable, not_heard }, height)
                }
            };
            self.reference.refuse(&operation, grounds)
        };
        assert_eq!(answer(&effects), Some(expected), "{operation:?} at {home}, settled");
    }

    /// Collects the logs of the `reached` homes into a block, and applies the block at `home`.
    fn settle(&mut self, home: NodeId, arrival: ArrivalNumber, reached: &BTreeSet<NodeId>) -> Vec<Effect<HomeAction>> {
        let mut effects = self.catch_up(home);
        let candidate =
            |reached: &NodeId| (*reached, Arc::new(Candidate { accepted: None, log: self.homes[reached].offer() }));
        let candidates: BTreeMap<_, _> = reached.iter().map(candidate).collect();
        let composition = self.homes.get_mut(&home).unwrap().compose(&Logs::Collected(candidates));
        assert!(composition.excluded.is_empty() && composition.rejected.is_empty() && composition.left_out.is_empty());
        self.reference.settle(reached);
        match composition.value {
            Value::Built(block) => self.chain.push(block),
            Value::Nothing => {}
            other => panic!("{other:?}"),
        }
        assert_eq!(self.chain.len(), self.reference.blocks.len());
        effects.extend(self.catch_up(home));
        let not_heard: BTreeSet<_> = (0..3).map(node).filter(|node| !reached.contains(node)).collect();
        effects.extend(self.homes.get_mut(&home).unwrap().collection_done(arrival, Some(&not_heard)));
        effects
    }

    fn catch_up(&mut self, node: NodeId) -> Vec<Effect<HomeAction>> {
        let home = self.homes.get_mut(&node).unwrap();
        let height = usize::try_from(home.bank().height().0).unwrap();
        let effects = self.chain[height..].iter().flat_map(|block| home.apply(block)).collect();
        self.reference.heights.insert(node, self.chain.len());
        effects
    }

    /// Compares the state of all homes with the reference model.
    fn compare(&self) {
        for (me, home) in &self.homes {
            let units = |(account, amount): (AccountId, Amount)| (account, i128::from(amount.units()));
            let balances = home.bank().balances().iter().map(|(account, amount)| units((*account, *amount)));
            let settled = Reference::balances(self.reference.settled_at(*me));
            assert_eq!(balances.collect::<BTreeMap<_, _>>(), settled, "{me}: settled");
            assert_eq!(settled.values().sum::<i128>(), 3 * i128::from(OPENING), "R12");
            assert!(settled.values().all(|balance| *balance >= 0), "R12");
            let mut expected = self.reference.spendable(*me);
            let spendable = (0..ACCOUNTS.len()).map(account).filter_map(|one| Some((one, home.spendable(one)?)));
            assert_eq!(spendable.map(units).collect::<BTreeMap<_, _>>(), expected, "{me}: spendable");
            expected.retain(|account, _| settled.contains_key(account));
            assert_eq!(home.all_spendable().map(units).collect::<BTreeMap<_, _>>(), expected, "{me}: in the chain");
            let log: Vec<_> = self.reference.unsettled(*me).map(|(_, operation)| *operation).collect();
            assert_eq!(home.log().copied().collect::<Vec<_>>(), log, "{me}: log");
            assert_eq!(home.parked_len(), 0);
            assert_eq!(home.bank().height(), Height(self.reference.height(*me) as u64));
        }
        let all = Reference::balances(self.reference.blocks.iter().flatten());
        assert_eq!(all.values().sum::<i128>(), 3 * i128::from(OPENING), "R12");
    }
}

fn ticket() -> Ticket {
    Ticket { batch: 1, index: 0 }
}

/// Returns the homes that a settlement at home `at` reaches. They are always a majority.
fn reached(at: usize, reaches: [bool; 3]) -> BTreeSet<NodeId> {
    let mut reached: BTreeSet<_> = (0..3).filter(|index| *index == at || reaches[*index]).map(node).collect();
    if reached.len() < 2 {
        reached.insert(node((at + 1) % 3));
    }
    reached
}

fn answer(effects: &[Effect<HomeAction>]) -> Option<Answer> {
    let answers = effects.iter().filter_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => Some(answers),
        _ => None,
    });
    let mut answers = answers.flat_map(Answers::iter);
    let first = answers.next();
    assert_eq!(answers.next(), None, "one answer");
    first.map(|(_, answer)| answer)
}

fn requested_settlement(effects: &[Effect<HomeAction>]) -> Option<ArrivalNumber> {
    effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Settle(arrival)) => *arrival,
        _ => None,
    })
}

proptest! {
    #[test]
    fn homes_behave_like_the_reference_model(commands in prop::collection::vec(command(), 1..60)) {
        let mut homes = Homes::new();
        for command in &commands {
            homes.run(command);
        }
        // Settle everything in the end. Each approved operation must be in the chain once, in the order of its home.
        for index in 0..3 {
            homes.run(&Command::Settle { at: index, reaches: [true; 3] });
        }
        let settled = homes.chain.iter().flat_map(|block| block.runs()).flat_map(|run| run.entries());
        let mut settled: Vec<_> = settled.map(|entry| (entry.origin, entry.operation)).collect();
        let mut approved = homes.reference.approved.clone();
        settled.sort_by_key(|(origin, _)| *origin);
        approved.sort_by_key(|(origin, _)| *origin);
        prop_assert_eq!(settled, approved);
    }
}
