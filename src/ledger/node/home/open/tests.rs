mod new_accounts;

use std::assert_matches;
use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::super::tests::{
    answer, approved, block, home, home_with, node, reply, request, start, submit, ticket, traces,
};
use super::*;
use crate::ledger::node::effect::Record;
use crate::ledger::{Approval, Bank, Block, Genesis, HomeLimits, HomeStart, Operation, Request, Run, Verdict, Wait};
use crate::store::{Disk, Journal, MemoryStore, RecoverOptions, Recovered, Store, recover};
use crate::types::{Amount, Hash, Height, Incarnation, Seq};

fn account(text: &str) -> AccountId {
    text.parse().unwrap()
}

fn opening(id: u128, name: &str) -> Opening {
    Opening { id: id.into(), account: account(name), wait: Wait::Local }
}

fn open(home: &mut Home, opening: Opening) -> Vec<Effect<HomeAction>> {
    home.open(ticket(0), opening)
}

fn operation(id: u128, name: &str) -> Operation {
    Operation { id: id.into(), action: Action::Open { account: account(name) } }
}

fn exists(height: u64, name: &str) -> Answer {
    Answer::Refused(Grounds::new(Refusal::AccountExists { account: account(name) }, Height(height)))
}

fn unknown(height: u64, name: &str) -> Answer {
    Answer::Refused(Grounds::new(Refusal::UnknownAccount { account: account(name) }, Height(height)))
}

/// A home with its store, so that it can be restarted from its records.
struct StoredHome {
    store: MemoryStore,
    journal: Journal,
    home: Home,
    ids_max: usize,
}

impl StoredHome {
    fn new(ids_max: usize) -> Self {
        Self::on(Disk::new().open(), ids_max)
    }

    fn on(mut store: MemoryStore, ids_max: usize) -> Self {
        let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let options = RecoverOptions {
            me: node("A"),
            genesis: Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap(),
            token: 1,
            incarnation: Incarnation(1),
            ids_remembered_max: ids_max,
        };
        let Recovered { home, journal, .. } = recover(&mut store, &options).unwrap();
        let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
        let (home, effects) = Home::new(node("A"), 2, limits, home).unwrap();
        let mut stored = Self { store, journal, home, ids_max };
        stored.home.set_ready();
        assert_eq!(stored.run(effects), None);
        stored
    }

    fn restart(&mut self) {
        *self = Self::on(self.store.clone(), self.ids_max);
    }

    /// Writes the records of one step together, and returns the answer.
    fn run(&mut self, effects: Vec<Effect<HomeAction>>) -> Option<Answer> {
        let records = effects.iter().filter_map(|effect| match effect {
            Effect::Persist(record) => Some(record.clone()),
            _ => None,
        });
        let records: Vec<_> = records.collect();
        if !records.is_empty() {
            self.store.write(&self.journal.write(records)).unwrap();
        }
        answer(&effects)
    }

    fn open(&mut self, id: u128, name: &str) -> Answer {
        let effects = open(&mut self.home, opening(id, name));
        self.run(effects).unwrap()
    }

    fn transfer(&mut self, id: u128, from: &str, to: &str, amount: u64) -> Answer {
        let effects = submit(&mut self.home, Request { from: account(from), ..request(id, to, amount) });
        self.run(effects).unwrap()
    }

    /// Settles the whole log.
    fn settle(&mut self) {
        let block = block(&self.home, None);
        let effects = self.home.apply(&block);
        self.run(effects);
    }

    /// Fills the shared shelf of accounts that do not exist: one refused transfer for each id, each from another name.
    fn refuse_unknown_accounts(&mut self, ids: std::ops::Range<u128>) {
        for id in ids {
            let refused = self.transfer(id, &format!("ghost{id}@A"), "B", 1);
            assert_matches!(refused.refusal(), Some(Refusal::UnknownAccount { .. }), "{refused:?}");
        }
    }
}

#[test]
fn r9_an_account_that_another_home_may_have_opened_is_refused_after_a_collection_only() {
    let mut home = home();
    let _ = submit(&mut home, request(1, "x@B", 5));
    assert_eq!(submit(&mut home, request(2, "y@B", 5)), [], "both wait for a collection");
    let opened = operation(9, "x@B");
    let effects = home.apply(&block(&home, Some(opened)));
    assert_eq!(answer(&effects), Some(approved(1, None)), "the block that it lacked brings the account");
    assert_eq!(answer(&home.collection_done(1, Some(&BTreeSet::new()))), None, "it began before the request");
    assert_eq!(answer(&home.collection_done(2, Some(&BTreeSet::new()))), Some(unknown(1, "y@B")));
    assert_eq!(answer(&submit(&mut home, request(3, "x@Q", 5))), None, "a block may add the node");
    assert_eq!(answer(&home.collection_done(3, Some(&BTreeSet::new()))), Some(unknown(1, "x@Q")));
    assert_eq!(answer(&submit(&mut home, request(4, "x@A", 5))), Some(unknown(1, "x@A")), "it can tell alone");
}

/// Returns home A of a bank that begins with these accounts, and with this log.
fn home_of(accounts: &[&str], log: Vec<Operation>) -> Home {
    let opening = accounts.iter().map(|name| (account(name), Amount::new(10)));
    let bank = Bank::new(&Genesis::new(["A", "B", "C"].map(node), opening).unwrap());
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), HomeStart { bank, log, ..start() }).unwrap();
    home.set_ready();
    home
}

#[test]
fn s1_names_with_two_dots_are_only_for_remote_parts() {
    let mut home = home_of(&["alice@B", "bob..A@B"], vec![operation(1, "dora..A@A")]);
    let refusals = [
        ("tips..eu@A", Refusal::NameOfShare { account: account("tips@eu") }),
        ("carol..B@A", Refusal::NameOfShare { account: account("carol@B") }),
        ("bob@A", Refusal::NameTaken { account: account("bob@A") }),
    ];
    for (id, (name, refusal)) in (10..).zip(refusals) {
        let refused = Answer::Refused(Grounds::new(refusal.clone(), Height(0)));
        for _ in 0..2 {
            assert_eq!(answer(&open(&mut home, opening(id, name))), Some(refused.clone()), "{name}");
        }
        assert_eq!(traces(&home, id)[0].refusal(), Some(refusal), "{name}");
    }
    for (id, name) in [(20, "alice..B@A"), (21, "dora@A")] {
        assert_matches!(answer(&open(&mut home, opening(id, name))), Some(Answer::Approved(_)), "{name}");
    }
}

#[test]
fn s1_an_account_becomes_a_remote_part_whichever_of_the_two_was_opened_first() {
    // An earlier release has approved this opening.
    let mut home = home_of(&["B"], vec![operation(1, "erin..B@A")]);
    drop(home.apply(&block(&home, None)));
    let remote_part = account("erin..B@A");
    assert_eq!((home.bank().whole_of_remote_part(remote_part), home.local.is_shared(remote_part)), (None, false));
    drop(home.apply(&block(&home, Some(operation(2, "erin@B")))));
    let restarted = HomeStart { bank: home.bank().clone(), ..start() };
    let (restarted, _) = Home::new(node("A"), 2, HomeLimits::default(), restarted).unwrap();
    for home in [home, restarted] {
        assert_eq!(
            (home.bank().whole_of_remote_part(remote_part), home.local.is_shared(remote_part)),
            (Some(account("erin@B")), true)
        );
    }
}

#[test]
fn r7_the_entry_of_an_opening_is_persisted_before_the_answer() {
    let mut home = home();
    assert_eq!(
        open(&mut home, opening(1, "new@A")),
        [
            Effect::Persist(Record::Log { first: Seq(1), operations: vec![operation(1, "new@A")] }),
            reply(0, approved(1, None)),
        ]
    );
    assert_eq!(home.bank().balance(account("new@A")), None, "no block has it yet");
}

#[test]
fn r10_an_opening_is_approved_once_wherever_the_node_is_restarted() {
    let mut stored = StoredHome::new(1_000);
    assert_eq!(stored.open(1, "new@A"), approved(1, None));
    for height in [None, Some(1)] {
        if height.is_some() {
            stored.settle();
        }
        assert_eq!(stored.open(1, "new@A"), approved(1, height));
        stored.restart();
        assert_eq!(stored.open(1, "new@A"), approved(1, height));
        assert_eq!(stored.home.last_seq(), Seq(1));
    }
    assert_eq!(stored.home.bank().balance(account("new@A")), Some(Amount::ZERO));
}

#[test]
fn a3_transfers_of_an_account_with_a_new_word_wait_until_its_opening_is_settled() {
    let mut stored = StoredHome::new(1_000);
    assert_eq!(stored.transfer(1, "A", "new-1@A", 30), unknown(0, "new-1@A"));
    assert_eq!(stored.transfer(2, "new-1@A", "B", 1), unknown(0, "new-1@A"));
    stored.open(3, "new-1@A");
    for (id, from, to, amount) in [(4, "A", "new-1@A", 30), (5, "new-1@A", "B", 10)] {
        let effects = submit(&mut stored.home, Request { from: account(from), ..request(id, to, amount) });
        assert_eq!(answer(&effects), None, "{from} to {to}");
    }
    stored.settle();
    assert_eq!(stored.transfer(4, "A", "new-1@A", 30), approved(2, None));
    assert_eq!(stored.transfer(5, "new-1@A", "B", 10), approved(3, None));
    stored.restart();
    stored.settle();
    assert_eq!(stored.home.bank().balance(account("new-1@A")), Some(Amount::new(20)));
    assert_eq!(stored.home.spendable(account("new-1@A")), Some(Amount::new(20)));
    assert_eq!(stored.transfer(1, "A", "new-1@A", 30), unknown(0, "new-1@A"), "R10: a refusal is final");
    assert_eq!(stored.transfer(2, "new-1@A", "B", 1), unknown(0, "new-1@A"), "R10: of the new account's as well");
}

#[test]
fn r10_an_opening_and_a_transfer_of_the_same_identity_are_a_conflict_both_ways() {
    let mut stored = StoredHome::new(1_000);
    assert_eq!(stored.transfer(1, "new@A", "B", 5), unknown(0, "new@A"));
    assert_eq!(stored.open(2, "new@A"), approved(1, None));
    for settle in [false, true] {
        if settle {
            stored.settle();
        }
        for _ in 0..2 {
            assert_eq!(stored.open(1, "new@A"), Answer::Conflict);
            assert_eq!(stored.transfer(2, "new@A", "B", 5), Answer::Conflict);
            stored.restart();
        }
    }
    assert_eq!(stored.open(2, "other@A"), approved(2, None), "the account is part of the identity");
}

#[test]
fn r10_an_opening_with_the_identity_of_a_pending_transfer_is_a_conflict() {
    let mut home = home();
    submit(&mut home, request(1, "B", 130));
    assert_eq!(answer(&open(&mut home, opening(1, "A"))), Some(Answer::Conflict));
    assert_eq!(answer(&open(&mut home, opening(2, "A"))), Some(exists(0, "A")));
}

#[test]
fn r10_an_account_that_exists_or_is_being_opened_is_refused_durably() {
    let mut home = home();
    let refusal = |id: u128, name: &str| {
        let grounds = Grounds::new(Refusal::AccountExists { account: account(name) }, Height(0));
        RefusedRequest { id: id.into(), action: Action::Open { account: account(name) }, from_hold: None, grounds }
    };
    open(&mut home, opening(1, "new@A"));
    for (number, name) in [(1, "A"), (2, "new@A")] {
        assert_eq!(
            open(&mut home, opening(9, name)),
            [Effect::Persist(Record::Refused { number, refusals: vec![refusal(9, name)] }), reply(0, exists(0, name)),]
        );
    }
    let mut stored = StoredHome::new(1_000);
    assert_eq!(stored.open(1, "new@A"), approved(1, None));
    stored.restart();
    assert_eq!(stored.open(2, "new@A"), exists(0, "new@A"), "the log says so");
    stored.restart();
    stored.settle();
    stored.restart();
    assert_eq!(stored.open(2, "new@A"), exists(0, "new@A"), "the same answer for ever");
    assert_eq!(stored.open(3, "new@A"), exists(1, "new@A"), "the chain says so");
    assert_eq!(stored.open(1, "new@A"), approved(1, Some(1)), "it was this one");
}

#[test]
fn openings_get_the_same_checks_and_backpressure_as_transfers() {
    let limits = HomeLimits { log_entries_max: 1, settle_at_entries: None, ..HomeLimits::default() };
    let (mut early, _) = Home::new(node("A"), 2, limits, start()).unwrap();
    assert_eq!(answer(&open(&mut early, opening(1, "new@A"))), Some(Answer::NotReady));
    let mut home = home_with(limits);
    let not_home = Answer::Refused(Grounds::new(Refusal::NotHome { home: node("B") }, Height(0)));
    assert_eq!(answer(&open(&mut home, opening(1, "new@B"))), Some(not_home));
    open(&mut home, opening(1, "new@A"));
    let effects = open(&mut home, opening(2, "more@A"));
    assert_eq!(effects, [reply(0, Answer::Busy), Effect::Act(HomeAction::Settle(None))]);
    assert_eq!(answer(&open(&mut home, opening(1, "new@A"))), Some(approved(1, None)), "R10: looked up before");
    assert_eq!(answer(&open(&mut home, opening(3, "new@A"))), Some(exists(0, "new@A")));
    let foreign = Run { origin: node("B"), first: Seq(1), operations: vec![operation(1, "x@B")] };
    let foreign = Block::new(Height(1), Hash::ZERO, Hash::ZERO, vec![foreign]).unwrap();
    let _ = home.apply(&foreign.into());
    assert_eq!(open(&mut home, opening(1, "new@A")), [], "a halted ledger says nothing");
}

#[test]
fn a_client_that_waits_for_an_opening_is_answered_on_settlement_or_when_it_stops() {
    let mut home = home();
    let settled = Opening { wait: Wait::Settled, ..opening(1, "new@A") };
    let effects = open(&mut home, settled);
    assert_eq!((answer(&effects), home.waiting_len()), (None, 1));
    assert_eq!(effects.last(), Some(&Effect::Act(HomeAction::Settle(None))));
    assert_eq!(answer(&home.stop_waiting(&[1].into())), Some(approved(1, None)));
    open(&mut home, settled);
    let next = block(&home, None);
    assert_eq!(answer(&home.apply(&next)), Some(approved(1, Some(1))));
    assert_eq!(answer(&open(&mut home, settled)), Some(approved(1, Some(1))), "at once, now");
}

#[test]
fn r10_outcomes_of_a_new_account_survive_eviction_from_the_shared_shelf() {
    let mut stored = StoredHome::new(16);
    assert_eq!(stored.transfer(1, "new@A", "B", 5), unknown(0, "new@A"));
    assert_eq!(stored.open(2, "new@A"), approved(1, None));
    assert_eq!(stored.open(3, "new@A"), exists(0, "new@A"));
    stored.settle();
    stored.refuse_unknown_accounts(100..200);
    assert!(stored.home.memory.horizon(None) >= Some(100.into()));
    for _ in 0..2 {
        assert_eq!(stored.transfer(1, "new@A", "B", 5), unknown(0, "new@A"));
        assert_eq!(stored.open(2, "new@A"), approved(1, Some(1)));
        assert_eq!(stored.open(3, "new@A"), exists(0, "new@A"));
        stored.restart();
    }
    stored.refuse_unknown_accounts(200..300);
    assert_eq!(stored.open(2, "new@A"), approved(1, Some(1)));
    assert_eq!(stored.home.memory.horizon(Some(account("new@A"))), None);
}

#[test]
fn r10_an_opening_that_its_account_has_forgotten_is_expired() {
    let mut stored = StoredHome::new(16);
    stored.open(1, "new@A");
    stored.settle();
    stored.transfer(2, "A", "new@A", 50);
    stored.settle();
    for id in 10..40 {
        assert_matches!(stored.transfer(id, "new@A", "B", 1), Answer::Approved(_));
        stored.settle();
    }
    for _ in 0..2 {
        assert_eq!(stored.open(1, "new@A"), Answer::Expired);
        assert_eq!(stored.open(2, "new@A"), Answer::Expired, "at or below the horizon");
        stored.restart();
    }
    assert_eq!(stored.open(50, "new@A"), exists(32, "new@A"));
}

#[test]
fn r10_a_new_account_inherits_the_horizon_of_those_that_do_not_exist() {
    let mut stored = StoredHome::new(16);
    stored.refuse_unknown_accounts(100..200);
    assert_eq!(stored.open(50, "new@A"), Answer::Expired);
    assert_eq!(stored.open(300, "new@A"), approved(1, None));
    let horizon = stored.home.memory.horizon(None).unwrap();
    stored.settle();
    for _ in 0..2 {
        assert_eq!(stored.home.memory.horizon(Some(account("new@A"))), Some(horizon));
        assert_eq!(stored.open(50, "new@A"), Answer::Expired);
        assert_eq!(stored.transfer(100, "new@A", "B", 1), Answer::Expired);
        assert_eq!(stored.open(300, "new@A"), approved(1, Some(1)));
        stored.restart();
    }
}

#[test]
fn r10_an_opening_in_the_log_is_known_however_much_is_forgotten_around_it() {
    let mut stored = StoredHome::new(16);
    stored.open(50, "new@A");
    stored.refuse_unknown_accounts(100..200);
    for _ in 0..2 {
        assert_eq!(stored.open(50, "new@A"), approved(1, None));
        assert_eq!(stored.open(51, "new@A"), Answer::Expired);
        stored.restart();
    }
    stored.settle();
    assert_eq!(stored.open(50, "new@A"), approved(1, Some(1)));
    stored.restart();
    assert_eq!(stored.open(50, "new@A"), Answer::Expired, "below the horizon that its account inherited, and no news");
}

#[test]
fn r13_a_log_that_opens_an_existing_or_foreign_account_is_damaged() {
    for log in [vec![operation(1, "A")], vec![operation(1, "new@B")]] {
        let damaged = crate::ledger::HomeStart { log, ..start() };
        assert_eq!(Home::new(node("A"), 2, HomeLimits::default(), damaged).unwrap_err(), Seq(1));
    }
    let twice = vec![operation(1, "new@A"), operation(2, "new@A")];
    let damaged = crate::ledger::HomeStart { log: twice, ..start() };
    assert_eq!(Home::new(node("A"), 2, HomeLimits::default(), damaged).unwrap_err(), Seq(2));
}

#[test]
fn an_opening_is_traced_as_an_opening() {
    let mut home = home();
    open(&mut home, opening(1, "new@A"));
    open(&mut home, opening(2, "A"));
    submit(&mut home, request(1, "B", 5));
    let by_account: BTreeMap<_, _> = traces(&home, 1).into_iter().map(|trace| (trace.from, trace)).collect();
    let new = &by_account[&account("new@A")];
    assert_eq!((new.to, new.amount, new.opens()), (account("new@A"), Amount::ZERO, Some(account("new@A"))));
    assert_eq!(new.verdict, Verdict::Approved(Approval { origin: node("A"), seq: Seq(1), height: None }));
    assert_eq!(by_account[&account("A")].opens(), None);
    let refused = &traces(&home, 2)[0];
    assert_eq!(refused.opens(), Some(account("A")));
    assert_matches!(refused.refusal(), Some(Refusal::AccountExists { .. }));
}
