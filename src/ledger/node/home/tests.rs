mod names;
pub(super) mod sites;

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::*;
use crate::ledger::entries::entry::OPERATION_BYTES_MAX;
use crate::ledger::node::effect::Record;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Action, Answer, Block, BlockFault, Found, Genesis, Grounds, LogOffer, Logs, Run, Value, Wait};
use crate::types::{Amount, Hash, Height};

impl Home {
    /// Decides one leg for each request. They are a group if the details of the first one say so.
    pub(crate) fn submit_described<'a>(
        &mut self,
        requests: impl IntoIterator<Item = (Ticket, &'a Described)>,
    ) -> Vec<Effect<HomeAction>> {
        let (tickets, payments): (Vec<_>, Vec<&Described>) = requests.into_iter().unzip();
        let together = payments.first().is_some_and(|first| first.details.together > 1);
        let legs: Vec<_> = payments.into_iter().cloned().map(crate::ledger::Leg::from).collect();
        self.submit_legs(tickets, &legs, together)
    }
}

pub(super) fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub(super) fn start() -> HomeStart {
    let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
    let bank = Bank::new(&Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap());
    HomeStart {
        bank,
        log: Vec::new(),
        memory: Memory::new(1_000),
        settled_at: SettledAt::default(),
        saved: 0,
        read_from: Progress::default(),
        read_bytes: 0,
    }
}

pub(super) fn home_with(limits: HomeLimits) -> Home {
    let (mut home, effects) = Home::new(node("A"), 2, limits, start()).unwrap();
    assert_eq!(effects, []);
    home.set_ready();
    home
}

pub(super) fn home() -> Home {
    home_with(HomeLimits { settle_at_entries: None, ..HomeLimits::default() })
}

pub(super) fn request(id: u128, to: &str, amount: u64) -> Request {
    Request {
        id: id.into(),
        from: "A".parse().unwrap(),
        to: to.parse().unwrap(),
        amount: Amount::new(amount),
        wait: Wait::Local,
    }
}

pub(super) fn ticket(index: u32) -> Ticket {
    Ticket { batch: 1, index }
}

/// Returns the answer to the request with this ticket.
pub(super) fn reply(index: u64, answer: Answer) -> Effect<HomeAction> {
    Effect::Act(HomeAction::Reply(1, [(index, answer)].into()))
}

pub(super) fn submit(home: &mut Home, request: Request) -> Vec<Effect<HomeAction>> {
    home.submit([(ticket(0), request)])
}

/// Returns all that a home knows of an id.
pub(super) fn traces(home: &Home, id: u128) -> Vec<Found> {
    let mut tracing = home.trace(id.into());
    std::iter::repeat_with(|| home.go_on_tracing(&mut tracing)).find_map(|found| found).unwrap()
}

pub(super) fn answer(effects: &[Effect<HomeAction>]) -> Option<Answer> {
    let answers = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => Some(answers),
        Effect::Act(HomeAction::Chosen { settled, .. }) => settled.first().map(|(_, answers)| answers),
        _ => None,
    });
    answers?.iter().next().map(|(_, answer)| answer)
}

pub(super) fn approved(seq: u64, height: Option<u64>) -> Answer {
    Answer::Approved(Approval { origin: node("A"), seq: Seq(seq), height: height.map(Height) })
}

/// Returns the next block of a home, with its own log and possibly an entry of B.
pub(super) fn block(home: &Home, from_b: Option<Operation>) -> Arc<Block> {
    let mut runs = Vec::new();
    if home.log().len() > 0 {
        let operations = home.log().copied().collect();
        runs.push(Run { origin: node("A"), first: home.log_first(), operations });
    }
    if let Some(operation) = from_b {
        let first = home.bank().watermark(node("B")).next();
        runs.push(Run { origin: node("B"), first, operations: vec![operation] });
    }
    let bank = home.bank();
    Arc::new(Block::new(bank.height().next(), bank.tip(), bank.state(), runs).unwrap())
}

pub(super) fn from_b(id: u128, to: &str, amount: u64) -> Operation {
    let action = Action::Transfer { from: "B".parse().unwrap(), to: to.parse().unwrap(), amount: Amount::new(amount) };
    Operation { id: id.into(), action }
}

#[test]
fn r7_the_entry_is_persisted_before_the_answer() {
    let mut home = home();
    let effects = home.submit([(ticket(0), request(1, "B", 60)), (ticket(1), request(2, "C", 40))]);
    let operations = home.log().copied().collect();
    assert_eq!(
        effects,
        [
            Effect::Persist(Record::Log { first: Seq(1), operations }),
            Effect::Act(HomeAction::Reply(1, [(0, approved(1, None)), (1, approved(2, None))].into())),
        ]
    );
    assert_eq!(home.spendable("A".parse().unwrap()), Some(Amount::ZERO));
}

#[test]
fn a_request_without_funds_is_pending_until_a_block_brings_the_money() {
    let mut home = home();
    assert_eq!(submit(&mut home, request(1, "C", 130)), [Effect::Act(HomeAction::Settle(Some(1)))]);
    let block = block(&home, Some(from_b(9, "A", 30)));
    let effects = home.apply(&block);
    assert_matches!(effects[0], Effect::Act(HomeAction::Chosen { height: Height(1), .. }));
    assert_eq!(effects[1], Effect::Persist(Record::Block(block.clone())));
    assert_matches!(effects[2], Effect::Persist(Record::Log { first: Seq(1), .. }));
    assert_matches!(effects[3], Effect::Act(HomeAction::Applied { .. }));
    assert_eq!(effects[4], reply(0, approved(1, None)));
    assert_eq!(home.parked_len(), 0);
}

#[test]
fn r9_only_a_collection_that_began_after_the_request_and_left_nothing_out_refuses() {
    let mut home = home();
    submit(&mut home, request(1, "C", 130));
    submit(&mut home, request(2, "C", 140));
    let not_heard = BTreeSet::from([node("C")]);
    let unclean = home.collection_done(2, None);
    assert_eq!(unclean, [Effect::Act(HomeAction::Settle(Some(2)))], "no refusal rests on an adopted block");
    let effects = home.collection_done(1, Some(&not_heard));
    let grounds = Grounds::new(
        Refusal::InsufficientFunds { spendable: Amount::new(100), not_heard: not_heard.clone() },
        Height(0),
    );
    assert_matches!(effects[0], Effect::Persist(Record::Refused { number: 1, .. }));
    let Effect::Act(HomeAction::Reply(1, answers)) = &effects[1] else { panic!("{effects:?}") };
    assert_eq!(answers.iter().collect::<Vec<_>>(), [(0, Answer::Refused(grounds))]);
    assert_eq!(answers.split_of(0).unwrap().slow, not_heard, "C is connected, so it is only slow");
    assert_eq!(effects[2], Effect::Act(HomeAction::Settle(Some(2))), "the later request waits for a later collection");
    assert_eq!(home.parked_len(), 1);
}

#[test]
fn r10_a_retry_joins_the_pending_request_and_is_answered_with_it() {
    let mut home = home();
    submit(&mut home, request(1, "C", 130));
    assert_eq!(home.submit([(ticket(1), request(1, "C", 130))]), []);
    assert_eq!(answer(&submit(&mut home, request(1, "C", 131))), Some(Answer::Conflict));
    let effects = home.collection_done(1, Some(&BTreeSet::new()));
    let Some(Effect::Act(HomeAction::Reply(1, answers))) = effects.last() else { panic!("{effects:?}") };
    assert_eq!(answers.iter().map(|(index, _)| index).collect::<Vec<_>>(), [0, 1]);
    let again = submit(&mut home, request(1, "C", 130));
    assert_matches!(answer(&again).unwrap().refusal(), Some(Refusal::InsufficientFunds { .. }));
    assert_eq!(again.len(), 1, "nothing is written for an answer that is remembered");
}

#[test]
fn r10_an_approved_id_is_never_executed_twice() {
    let mut home = home();
    submit(&mut home, request(1, "B", 60));
    assert_eq!(answer(&submit(&mut home, request(1, "B", 60))), Some(approved(1, None)));
    let next = block(&home, None);
    let _ = home.apply(&next);
    assert_eq!(answer(&submit(&mut home, request(1, "B", 60))), Some(approved(1, Some(1))));
    assert_eq!(answer(&submit(&mut home, request(1, "B", 61))), Some(Answer::Conflict));
    assert_eq!(home.last_seq(), Seq(1));
}

#[test]
fn a_client_that_waits_for_settled_is_answered_by_the_block() {
    let mut home = home();
    let effects = submit(&mut home, Request { wait: Wait::Settled, ..request(1, "B", 60) });
    assert_eq!(answer(&effects), None);
    assert_eq!(effects.last(), Some(&Effect::Act(HomeAction::Settle(None))));
    let next = block(&home, None);
    assert_eq!(answer(&home.apply(&next)), Some(approved(1, Some(1))));
}

#[test]
fn malformed_requests_are_refused_even_before_the_home_is_ready() {
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start()).unwrap();
    let mut refused = |request| match answer(&submit(&mut home, request)) {
        Some(Answer::Refused(grounds)) => grounds.refusal().code().to_owned(),
        other => panic!("{other:?}"),
    };
    assert_eq!(refused(request(1, "B", 0)), "amount_zero");
    assert_eq!(refused(request(1, "A", 5)), "same_account");
    assert_eq!(answer(&submit(&mut home, request(1, "B", 5))), Some(Answer::NotReady));
}

#[test]
fn an_unknown_account_is_refused_durably() {
    let mut home = home();
    let effects = submit(&mut home, request(1, "nobody@A", 5));
    assert_matches!(effects[0], Effect::Persist(Record::Refused { .. }));
    assert_matches!(answer(&effects).unwrap().refusal(), Some(Refusal::UnknownAccount { .. }));
}

#[test]
fn at_its_bounds_a_home_pushes_back() {
    let limits = HomeLimits { log_entries_max: 2, waiting_max: 1, settle_at_entries: None, ..HomeLimits::default() };
    let mut home = home_with(limits);
    for id in 1..=2 {
        submit(&mut home, request(id, "B", 1));
    }
    let effects = submit(&mut home, request(3, "B", 1));
    assert_eq!(effects[..], [reply(0, Answer::Busy), Effect::Act(HomeAction::Settle(None))]);
    let mut home = home_with(limits);
    submit(&mut home, request(1, "B", 500));
    assert_eq!(answer(&submit(&mut home, request(2, "B", 500))), Some(Answer::Busy));
    assert_eq!(answer(&submit(&mut home, request(1, "B", 500))), Some(Answer::Busy));
}

#[test]
fn r5_a_chosen_block_that_does_not_follow_halts() {
    let mut home = home();
    let bank = home.bank();
    let runs = vec![Run { origin: node("B"), first: Seq(1), operations: vec![from_b(1, "A", 1)] }];
    let foreign = Arc::new(Block::new(Height(1), Hash::ZERO, bank.state(), runs).unwrap());
    let effects = home.apply(&foreign);
    assert_matches!(effects[..], [Effect::Halt(HaltReason::Diverged(_))]);
    assert_eq!(submit(&mut home, request(1, "B", 1)), [], "a halted ledger says nothing");
}

#[test]
fn r13_an_own_entry_that_the_log_does_not_hold_halts() {
    let mut home = home();
    let operation = Operation { action: from_b(1, "C", 1).action, id: 1.into() };
    let Action::Transfer { to, amount, .. } = operation.action else { unreachable!() };
    let own = Operation { id: 1.into(), action: Action::Transfer { from: "A".parse().unwrap(), to, amount } };
    let runs = vec![Run { origin: node("A"), first: Seq(1), operations: vec![own] }];
    let bank = home.bank();
    let block = Arc::new(Block::new(Height(1), bank.tip(), bank.state(), runs).unwrap());
    assert_eq!(home.apply(&block), [Effect::Halt(HaltReason::ForeignOwnEntry(Seq(1)))]);
}

#[test]
fn r13_a_peer_that_has_seen_more_halts() {
    let mut home = home();
    submit(&mut home, request(1, "B", 1));
    assert_eq!(home.witness(node("B"), Height(0), Seq(1)), []);
    for (height, seq) in [(0, 2), (1, 1), (1, 0)] {
        let effects = home.clone().witness(node("B"), Height(height), Seq(seq));
        let [Effect::Halt(HaltReason::WentBack { known, held, .. })] = &effects[..] else { panic!("{effects:?}") };
        assert_eq!((known.as_str(), held.as_str()), (&*format!("height {height}, seq {seq}"), "height 0, seq 1"));
    }
}

#[test]
fn a_restart_from_the_same_records_gives_the_same_answers() {
    let mut home = home();
    submit(&mut home, request(1, "B", 60));
    let next = block(&home, None);
    let _ = home.apply(&next);
    submit(&mut home, request(2, "C", 30));
    let mut memory = Memory::new(1_000);
    let Request { id, from, to, amount, .. } = request(1, "B", 60);
    let operation = Operation { id, action: Action::Transfer { from, to, amount } };
    memory.approved(home.bank().balances(), &operation, Seq(1));
    let settled_at = SettledAt::from_iter([(Seq(1), Height(1))]);
    let stored = HomeStart {
        bank: home.bank().clone(),
        log: home.log().copied().collect(),
        memory,
        settled_at,
        saved: 0,
        read_from: Progress::default(),
        read_bytes: 0,
    };
    let (mut again, _) = Home::new(node("A"), 2, home.limits, stored).unwrap();
    again.set_ready();
    assert!(again.all_spendable().eq(home.all_spendable()));
    for (id, to, amount) in [(1, "B", 60), (2, "C", 30), (2, "C", 31), (3, "C", 10)] {
        let request = request(id, to, amount);
        assert_eq!(submit(&mut again, request), submit(&mut home, request));
    }
    let mut damaged = start();
    damaged.log = vec![*home.log().next().unwrap(); 4];
    assert_eq!(Home::new(node("A"), 2, HomeLimits::default(), damaged).unwrap_err(), Seq(4));
}

#[test]
fn r10_requests_from_unknown_accounts_do_not_evict_the_refusal_of_a_real_one() {
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let start = HomeStart { memory: Memory::new(16), ..start() };
    let (mut home, _) = Home::new(node("A"), 2, limits, start).unwrap();
    home.set_ready();
    let first = request(1, "nobody@A", 5);
    let Some(refused @ Answer::Refused(_)) = answer(&submit(&mut home, first)) else { panic!("approved") };
    for id in 2..60 {
        submit(&mut home, Request { from: "ghost@A".parse().unwrap(), ..request(id, "B", 5) });
    }
    let expected = [reply(0, refused)];
    assert_eq!(submit(&mut home, first), expected, "it is remembered, and not decided again");
}

#[test]
fn r10_an_approved_request_is_never_answered_busy_when_too_many_clients_wait() {
    let mut home = home_with(HomeLimits { settling_max: 1, settle_at_entries: None, ..HomeLimits::default() });
    submit(&mut home, request(1, "B", 500));
    let settled = |id| Request { wait: Wait::Settled, ..request(id, "B", 10) };
    assert_eq!(answer(&submit(&mut home, settled(2))), None, "who waits to be decided takes no place of these");
    assert_eq!(answer(&submit(&mut home, settled(3))), Some(approved(2, None)), "approved, not yet settled");
    let next = block(&home, None);
    let _ = home.apply(&next);
    assert_eq!(answer(&submit(&mut home, settled(4))), None, "there is room again");
}

#[test]
fn r5_an_own_entry_that_a_peer_cannot_apply_halts_unless_it_is_settled_since() {
    let mut home = home();
    submit(&mut home, request(1, "B", 1));
    let next = block(&home, None);
    let _ = home.apply(&next);
    submit(&mut home, request(2, "B", 1));
    let fault = EntryFault::Overdraft;
    assert_eq!(home.own_entry_failed(Seq(1), fault), [], "a message that came late");
    let halt = Effect::Halt(HaltReason::OwnEntryFailed { seq: Seq(2), fault });
    assert_eq!(home.own_entry_failed(Seq(2), fault), [halt]);
    assert_eq!(home.own_entry_failed(Seq(2), fault), [], "it has stopped");
}

#[test]
fn r5_checking_a_proposed_block_changes_no_state() {
    let mut home = home();
    let before = home.clone();
    let good = block(&home, Some(from_b(1, "A", 100)));
    let overdraft = block(&home, Some(from_b(1, "A", 101)));
    assert_eq!(home.check(&good), Ok(()));
    assert_matches!(home.check(&overdraft), Err(BlockFault::Entry { fault: EntryFault::Overdraft, .. }));
    assert_eq!(home.check(&good), Ok(()));
    assert_eq!(home, before, "that one was found to pass is no part of the state");
}

#[test]
fn r4_offered_logs_and_the_own_log_form_one_block_sorted_by_origin() {
    let mut home = Home::new(node("B"), 2, HomeLimits::default(), start()).unwrap().0;
    home.set_ready();
    submit(&mut home, Request { from: "B".parse().unwrap(), ..request(1, "A", 5) });
    let log = |name: &str| {
        let from = name.parse().unwrap();
        let action = Action::Transfer { from, to: "B".parse().unwrap(), amount: Amount::new(7) };
        let operations = vec![Operation { id: 2.into(), action }];
        (node(name), Arc::new(LogOffer { first: Seq(1), operations, ..LogOffer::default() }))
    };
    let composition = home.compose(&Logs::Offered([log("A"), log("C")].into()));
    let Value::Built(block) = composition.value else { panic!("{composition:?}") };
    assert!(
        block
            .runs()
            .iter()
            .map(|run| (run.origin, run.operations.len()))
            .eq(["A", "B", "C"].map(|name| (node(name), 1)))
    );
    assert_eq!(home.check(&block), Ok(()));
}

#[test]
fn a_promise_offers_as_much_log_as_fits_a_block_and_reports_truncation() {
    for (room, offered) in
        [(3 * OPERATION_BYTES_MAX, 3), (4 * OPERATION_BYTES_MAX, 4), (9 * OPERATION_BYTES_MAX, 4), (0, 1)]
    {
        let mut home =
            home_with(HomeLimits { block_bytes_max: room, settle_at_entries: None, ..HomeLimits::default() });
        for id in 1..=4 {
            submit(&mut home, request(id, "B", 1));
        }
        let offer = home.offer();
        assert_eq!((offer.first, offer.operations.len(), offer.truncated), (Seq(1), offered, offered < 4), "{room}");
        assert!(offer.operations.iter().eq(home.log().take(offered)));
    }
}

#[test]
fn a_home_settles_once_its_log_has_grown_to_the_limit() {
    let mut home = home_with(HomeLimits { settle_at_entries: Some(2), ..HomeLimits::default() });
    assert_eq!(submit(&mut home, request(1, "B", 1)).len(), 2, "the entry and the answer");
    assert_eq!(submit(&mut home, request(2, "B", 1)).last(), Some(&Effect::Act(HomeAction::Settle(None))));
}

#[test]
fn r4_a_home_settles_again_at_once_only_after_a_full_block_with_its_own_entries() {
    let settles_again = |own: usize, others: usize| {
        let block_bytes_max = 8 * crate::ledger::entry::OPERATION_BYTES_MAX;
        let mut home = home_with(HomeLimits { block_bytes_max, settle_at_entries: Some(2), ..HomeLimits::default() });
        for id in 1..=9 {
            submit(&mut home, request(id, "B", 1));
        }

        let mut runs = vec![
            Run { origin: node("A"), first: Seq(1), operations: home.log().copied().take(own).collect() },
            Run { origin: node("B"), first: Seq(1), operations: vec![from_b(99, "C", 1); others] },
        ];
        runs.retain(|run| !run.operations.is_empty());
        let block = Block::new(Height(1), home.bank().tip(), home.bank().state(), runs).unwrap();
        drop(home.apply(&block.into()));

        let settles = home.collection_done(0, None) == [Effect::Act(HomeAction::Settle(None))];
        assert_eq!(home.collection_done(0, None), [], "a settlement without a block is not repeated");
        settles
    };
    assert_eq!([settles_again(8, 0), settles_again(1, 7)], [true; 2]);
    assert_eq!([settles_again(0, 8), settles_again(2, 0), settles_again(9, 0)], [false; 3]);
}

#[test]
fn a_covered_pending_request_stays_pending_while_the_log_is_full() {
    let mut home = home_with(HomeLimits { log_entries_max: 1, settle_at_entries: None, ..HomeLimits::default() });
    submit(&mut home, request(1, "C", 130));
    submit(&mut home, request(2, "B", 20));
    let bank = home.bank();
    let runs = vec![Run { origin: node("B"), first: Seq(1), operations: vec![from_b(9, "A", 100)] }];
    let of_b_alone = Arc::new(Block::new(Height(1), bank.tip(), bank.state(), runs).unwrap());
    assert_eq!(answer(&home.apply(&of_b_alone)), None, "covered now, but the log is full");
    assert_eq!(answer(&home.collection_done(1, Some(&BTreeSet::new()))), None, "R9: there are the funds");
    let of_its_own = block(&home, None);
    assert_eq!(answer(&home.apply(&of_its_own)), Some(approved(2, None)));
}

#[test]
fn a_halted_ledger_applies_no_block_and_no_block_is_applied_twice() {
    let mut home = home();
    let first = block(&home, Some(from_b(9, "A", 30)));
    let mut halted = home.clone();
    let _ = halted.witness(node("B"), Height(9), Seq(9));
    assert_eq!(halted.apply(&first), []);
    assert_ne!(home.apply(&first), []);
    assert_eq!(home.apply(&first), [], "known already");
}
