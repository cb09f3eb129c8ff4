//! Holds, groups of payments, and frozen accounts at three homes. Their blocks arrive late and in pieces, their clocks
//! jump, and they restart at any moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxos_banking::effect::Effect;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::entry::OPERATION_BYTES_MAX;
use paxos_banking::ledger::{
    AccountState, Answer, Bank, Block, Candidate, Deadline, Described, Details, Extras, Genesis, Home, HomeAction,
    HomeLimits, HomeStart, Logs, Memory, Operation, Past, Progress, Replay, Request, SettledAt, Ticket, Value, Wait,
};
use paxos_banking::types::{AccountId, Amount, NodeId, Seq, TransferId};

use crate::seeds::Seeds;

const HOMES: [&str; 3] = ["A", "B", "C"];
const STEPS: usize = 150;
/// Size of a block. It has room for few entries, so that some groups do not fit.
const BLOCK_BYTES_MAX: usize = 9 * OPERATION_BYTES_MAX;

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

fn ticket(index: usize) -> Ticket {
    Ticket { batch: 7, index: u32::try_from(index).unwrap() }
}

fn genesis() -> Genesis {
    let opening = HOMES.map(|home| [("x", 30), ("y", 12)].map(|(name, units)| (name, home, units)));
    let opening = opening.into_iter().flatten();
    let opening = opening.map(|(name, home, units)| (AccountId::new(name, node(home)).unwrap(), Amount::new(units)));
    // A bank with a unit begins at the newest format level, which has holds.
    Genesis::new(HOMES.map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap())
}

/// Starts a home with the content of its store.
pub fn start_home(me: NodeId, bank: Bank, chain: &[Arc<Block>], log: Vec<Operation>, extras: Extras) -> Home {
    let (mut memory, mut settled_at) = (Memory::new(1_000), SettledAt::default());
    let settled = chain.iter().take(usize::try_from(bank.height().0).unwrap());
    for (run, block) in settled.filter_map(|block| Some((block.run_of(me)?, block))) {
        settled_at.note(run.last(), block.height());
        for entry in run.entries() {
            let details = block.extras_of(me).details(entry.seq);
            memory.settled(bank.balances(), (&entry.operation, details), entry.seq);
        }
    }
    let limits = HomeLimits { settle_at_entries: None, block_bytes_max: BLOCK_BYTES_MAX, ..HomeLimits::default() };
    let start = HomeStart { bank, log, memory, settled_at, saved: 0, read_from: Progress::default(), read_bytes: 0 };
    let (home, _) = Home::new(me, 2, limits, start).unwrap();
    let mut home = home.with_extras(extras);
    home.set_ready();
    home
}

/// Returns the answer to the first request of a batch, if there is one.
fn answer(effects: &[Effect<HomeAction>]) -> Option<Answer> {
    let answers = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => Some(answers),
        _ => None,
    });
    answers?.iter().next().map(|(_, answer)| answer)
}

struct World {
    homes: BTreeMap<NodeId, Home>,
    chain: Vec<Arc<Block>>,
    replay: Replay,
    entropy: Entropy,
    now: u64,
    ids: u128,
    /// Requests that were approved outside a group, each with its entry.
    approved: Vec<(Described, Seq)>,
    /// Last state that was set for each account.
    states: BTreeMap<AccountId, AccountState>,
    /// Number of operations of each kind.
    counts: OperationCounts,
}

#[derive(Clone, Copy, Debug, Default)]
struct OperationCounts {
    held: usize,
    paid_out: usize,
    together: usize,
    frozen: usize,
    expired: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let genesis = genesis();
        let bank = Bank::new(&genesis);
        let home = |name| (node(name), start_home(node(name), bank.clone(), &[], Vec::new(), Extras::default()));
        Self {
            homes: HOMES.map(home).into(),
            chain: Vec::new(),
            replay: Replay::new(&genesis),
            entropy: Entropy::from_seed(seed),
            now: 1_000_000,
            ids: 0,
            approved: Vec::new(),
            states: BTreeMap::new(),
            counts: OperationCounts::default(),
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.entropy.below(bound)
    }

    fn any<T: Clone>(&mut self, some: &[T]) -> T {
        some[usize::try_from(self.below(some.len() as u64)).unwrap()].clone()
    }

    fn account(&mut self, home: NodeId) -> AccountId {
        AccountId::new(self.any(&["x", "y"]), home).unwrap()
    }

    fn id(&mut self) -> TransferId {
        self.ids += 1;
        self.ids.into()
    }

    fn request(&mut self, me: NodeId) -> Described {
        let (id, from) = (self.id(), self.account(me));
        let to = loop {
            let home = node(self.any(&HOMES));
            let to = self.account(home);
            if to != from {
                break to;
            }
        };
        let amount = Amount::new(1 + self.below(14));
        let mut request = Request { id, from, to, amount, wait: Wait::Local };
        let mut details = Details::default();
        let held: Vec<_> = self.homes[&me].holds_about(from).into_iter().filter(|((by, _), _)| *by == from).collect();
        match self.below(10) {
            0..=3 => {}
            4..=6 => details = details.held_until(self.now + self.below(200_000)),
            _ if held.is_empty() => {}
            // A hold cannot take its money from another hold, so this request must be refused.
            9 if self.below(3) == 0 => details = details.out_of(self.any(&held).0.1).held_until(self.now + 100_000),
            kind => {
                let ((from, id), held) = self.any(&held);
                let amount = if kind == 9 { 0 } else { 1 + self.below(held.amount.units() + 1) };
                request = Request { from, to: held.to, amount: Amount::new(amount), ..request };
                details = details.out_of(id);
            }
        }
        Described { request, until: Deadline::NEVER, details, past: Past::default() }
    }

    fn submit(&mut self, me: NodeId) {
        let count = self.any(&[1, 1, 1, 2, 3]);
        let mut some: Vec<_> = (0..count).map(|_| self.request(me)).collect();
        let legs: Vec<_> = some.iter().cloned().map(Into::into).collect();
        let home = self.homes.get_mut(&me).unwrap();
        let before = home.log().len();
        let effects = home.submit_legs((0..).map(ticket), &legs, count > 1);
        let entered: Vec<_> = home.log().skip(before).filter(|operation| operation.id != 0.into()).collect();
        assert!([0, some.len()].contains(&entered.len()), "all or none");
        self.counts.expired += home.log().len() - before - entered.len();
        if entered.is_empty() {
            return;
        }
        self.counts.together += usize::from(count > 1);
        for (position, Described { request, details, .. }) in some.iter().enumerate() {
            let state = |account| self.states.get(&account).copied().unwrap_or_default();
            self.counts.held += usize::from(details.until_ms.is_some());
            self.counts.paid_out += usize::from(details.from_hold.is_some());
            // The money of a hold was promised earlier, so a frozen account can still pay it, or hold it again.
            let frees_money = |earlier: &Described| {
                earlier.details.from_hold.is_some()
                    && (earlier.request.from, earlier.request.to) == (request.from, request.to)
            };
            let may_continue = details.until_ms.is_some() && some[..position].iter().any(frees_money);
            let may_pay = details.from_hold.is_some() || may_continue || state(request.from) == AccountState::Open;
            assert!(may_pay, "{} is {}", request.from, state(request.from).name());
            let is_paid = request.to.home() == me && request.amount > Amount::ZERO;
            assert!(!is_paid || state(request.to) != AccountState::Closed, "{} is closed", request.to);
        }
        if let (1, Some(Answer::Approved(approval))) = (count, answer(&effects)) {
            self.approved.push((some.remove(0), approval.seq));
        }
    }

    /// Repeats an approved request. It must get the same entry, and not be approved again.
    fn ask_again(&mut self) {
        if self.approved.is_empty() {
            return;
        }
        let index = usize::try_from(self.below(self.approved.len() as u64)).unwrap();
        let (described, seq) = self.approved[index].clone();
        let home = self.homes.get_mut(&described.request.from.home()).unwrap();
        let Some(Answer::Approved(approval)) =
            answer(&home.submit_legs([ticket(0)], &[described.clone().into()], false))
        else {
            panic!("{described:?} was approved")
        };
        assert_eq!(approval.seq, seq);
        // A payment with the id and amount of a hold is a conflict.
        if described.details.until_ms.is_some() {
            assert_eq!(answer(&home.submit([(ticket(0), described.request)])), Some(Answer::Conflict));
        }
    }

    fn set(&mut self, me: NodeId) {
        let id = self.id();
        let state = self.any(&[AccountState::Open, AccountState::Open, AccountState::Frozen, AccountState::Closed]);
        let account = AccountId::new("y", me).unwrap();
        let home = self.homes.get_mut(&me).unwrap();
        if let Some(Answer::Approved(_)) = answer(&home.set(ticket(0), (id, account, state), Wait::Local)) {
            self.counts.frozen += usize::from(state != AccountState::Open);
            self.states.insert(account, state);
        }
    }

    fn catch_up(&mut self, me: NodeId, most: usize) {
        let home = self.homes.get_mut(&me).unwrap();
        let done = usize::try_from(home.bank().height().0).unwrap();
        for block in self.chain.iter().skip(done).take(most) {
            let effects = home.apply(block);
            assert!(!effects.iter().any(|effect| matches!(effect, Effect::Halt(_))), "{effects:?}");
        }
    }

    /// Lets one home build a block from the logs of some homes.
    fn settle(&mut self, me: NodeId) {
        self.catch_up(me, usize::MAX);
        let left_out = node(self.any(&HOMES));
        let offers = self.homes.iter().filter(|(home, _)| **home == me || **home != left_out);
        let candidate =
            |(home, core): (&NodeId, &Home)| (*home, Arc::new(Candidate { accepted: None, log: core.offer() }));
        let logs = Logs::Collected(offers.map(candidate).collect());
        let composition = self.homes.get_mut(&me).unwrap().compose(&logs);
        assert!(composition.rejected.is_empty() && composition.excluded.is_empty(), "{composition:?}");
        if let Value::Built(block) = composition.value {
            let read = Block::from_bytes(block.bytes()).expect("whatever is said of its entries");
            self.replay.advance(&Arc::new(read)).unwrap();
            self.chain.push(block);
        }
    }

    fn restarted(&self, me: NodeId) -> Home {
        let home = &self.homes[&me];
        let (log, extras) = (home.log().copied().collect::<Vec<_>>(), home.extras_from(home.log_first(), usize::MAX));
        start_home(me, home.bank().clone(), &self.chain, log, extras)
    }

    fn step(&mut self) {
        self.now += self.any(&[0, 0, 500, 20_000]);
        let me = node(self.any(&HOMES));
        let (now, home) = (self.now, self.homes.get_mut(&me).unwrap());
        home.set_now(Deadline(now));
        home.keep_time(now);
        match self.below(20) {
            0..=9 => self.submit(me),
            10 => self.ask_again(),
            11 => self.set(me),
            12..=14 => self.settle(me),
            15..=18 => self.catch_up(me, 1),
            _ => drop(self.homes.insert(me, self.restarted(me))),
        }
        let (home, again) = (&self.homes[&me], self.restarted(me));
        assert!(home.all_spendable().eq(again.all_spendable()), "a start changes what can be spent");
        for (account, _) in home.all_spendable() {
            assert_eq!(home.holds_about(account), again.holds_about(account), "or what is held");
        }
    }

    /// Lets all holds expire and settles everything. All money must be free again, and none lost.
    fn end(mut self) -> OperationCounts {
        self.now += 1_000_000;
        for _ in 0..60 {
            // After a restart, a home waits until its clock has advanced.
            self.now += 10_000;
            for name in HOMES {
                let home = self.homes.get_mut(&node(name)).unwrap();
                home.set_now(Deadline(self.now));
                home.keep_time(self.now);
                drop(home.pass_deadlines());
                self.settle(node(name));
            }
        }
        for home in HOMES {
            self.catch_up(node(home), usize::MAX);
        }
        let unsettled: Vec<_> = self.homes.values().flat_map(Home::log).collect();
        assert!(unsettled.is_empty(), "{unsettled:?}");
        let all = self.homes.values().flat_map(Home::all_spendable).map(|(_, amount)| amount.units()).sum::<u64>();
        assert_eq!(all, genesis().total().units(), "money is lost, or held for ever");
        assert_eq!(self.replay.bank().marks().holds_len(), 0);
        self.counts
    }
}

fn run(seed: u64) -> OperationCounts {
    let mut world = World::new(seed);
    for _ in 0..STEPS {
        world.step();
    }
    world.end()
}

#[test]
fn holds_groups_and_account_states_are_enforced_and_survive_restarts() {
    let seeds = Seeds::choose(60);
    let mut all = OperationCounts::default();
    crate::campaign("holds", seeds, run, |counts: OperationCounts| {
        all.held += counts.held;
        all.paid_out += counts.paid_out;
        all.together += counts.together;
        all.frozen += counts.frozen;
        all.expired += counts.expired;
    });
    println!("{all:?}");
    let least = [all.held, all.paid_out, all.together, all.frozen, all.expired].into_iter().min();
    assert!(!seeds.is_default() || least > Some(10), "nothing was tried of something: {all:?}");
}
