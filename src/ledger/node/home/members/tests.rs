use std::assert_matches;

use super::super::tests::{answer, approved, block, from_b, home, node, request, start, submit, ticket};
use super::*;
use crate::ledger::chain::members::SEQS_LEFT_OUT;
use crate::ledger::refusal::Refusal;
use crate::ledger::{
    Answer, Bank, Candidate, Deadline, Described, Details, Genesis, Grounds, HomeLimits, HomeStart, LEVEL_WITH_EXTRAS,
    LogOffer, Logs, Opening, Past, Request, Value, Wait,
};
use crate::types::{Amount, Height, Seq};

const OLD: Incarnation = Incarnation(1);
const NEW: Incarnation = Incarnation(2);

fn change(home: &Home, change: Change) -> Arc<Block> {
    let bank = home.bank();
    Arc::new(Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap())
}

/// Returns a chain in which A pays B 60 and then gets the store `NEW`. Ids up to 7 are not executed any more.
fn chain() -> Vec<Arc<Block>> {
    let mut before = home();
    submit(&mut before, request(5, "B", 60));
    let mut chain = vec![block(&before, Some(from_b(9, "A", 10)))];
    let _ = before.apply(&chain[0]);
    chain.push(change(&before, Change::Level(LEVEL_WITH_EXTRAS)));
    let _ = before.apply(&chain[1]);
    let replacement = Replacement::new(node("A"), NEW, 7.into(), [(node("A"), OLD)].into());
    chain.push(change(&before, Change::Replace(replacement)));
    chain
}

#[test]
fn r16_a_new_store_learns_the_settled_entries_and_continues_after_them() {
    let mut home = home().of_store(NEW, false);
    for block in chain() {
        let effects = home.apply(&block);
        assert!(effects.contains(&Effect::Persist(Record::Block(block.clone()))), "{effects:?}");
    }
    home.admit();
    assert_eq!(home.spendable("A".parse().unwrap()), Some(Amount::new(50)));
    assert_eq!(answer(&submit(&mut home, request(5, "B", 60))), Some(approved(1, Some(1))), "R10");
    assert_eq!(answer(&submit(&mut home, request(6, "B", 1))), Some(Answer::Expired), "it may have been refused");
    let next = SEQS_LEFT_OUT + 2;
    assert_eq!(answer(&submit(&mut home, request(8, "B", 1))), Some(approved(next, None)));
    assert_eq!(home.bank().members().nodes()[&node("A")].lost_after, Seq(1));
}

#[test]
fn r16_a_new_store_restores_holds_and_frozen_accounts() {
    let [a, b] = ["A", "B"].map(|name| AccountId::of_node(node(name)));
    let genesis = Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap();
    let genesis = genesis.in_unit("kWh:0".parse().unwrap());
    let home = || {
        let start = HomeStart { bank: Bank::new(&genesis), ..start() };
        Home::new(node("A"), 2, HomeLimits::default(), start).unwrap().0
    };
    let mut before = home().of_store(OLD, true);
    before.set_ready();
    let details = Details::default().held_until(NOW_MS);
    let hold = Described { request: request(5, "B", 30), until: Deadline::NEVER, details, past: Past::default() };
    drop(before.submit_described([(ticket(0), &hold)]));
    drop(before.set(ticket(0), (6.into(), a, AccountState::Frozen), Wait::Local));
    let offer = |log| Arc::new(Candidate { accepted: None, log });
    let logs = Logs::Collected([(node("A"), offer(before.offer())), (node("B"), offer(LogOffer::default()))].into());
    let Value::Built(block) = before.compose(&logs).value else { panic!("both pass") };
    let _ = before.apply(&block);
    let replacement = Replacement::new(node("A"), NEW, 7.into(), [(node("A"), OLD)].into());
    let replaced = change(&before, Change::Replace(replacement));
    let mut new = home().of_store(NEW, false);
    let _ = (new.apply(&block), new.apply(&replaced));
    new.admit();
    new.set_ready();
    assert_eq!(
        (new.spendable(a), new.holds_about(b).len(), new.state_of(a)),
        (Some(Amount::new(70)), 1, AccountState::Frozen)
    );
}

#[test]
fn r16_entries_that_the_lost_store_still_offers_are_below_the_new_watermark() {
    let mut lost = home().of_store(OLD, true);
    let mut bank = lost.bank().clone();
    submit(&mut lost, request(5, "B", 60));
    submit(&mut lost, request(6, "B", 1));
    let offer = lost.offer();
    for block in chain() {
        bank.advance(bank.check(&block).unwrap());
    }
    let next = offer.first.plus(offer.operations.len() as u64);
    assert!(next <= bank.watermark(node("A")), "{next}");
}

#[test]
fn r16_the_lost_store_stops_at_the_block_that_replaces_it() {
    let mut home = home().of_store(OLD, true);
    submit(&mut home, request(5, "B", 60));
    let chain = chain();
    let _ = (home.apply(&chain[0]), home.apply(&chain[1]));
    let effects = home.apply(&chain[2]);
    assert_matches!(effects[..], [Effect::Halt(HaltReason::LostDisk { known: NEW, own: OLD, .. })], "{effects:?}");
    assert_eq!(home.submit([(ticket(0), request(8, "B", 1))]), [], "not one approval more");
}

#[test]
fn r16_no_store_is_taken_twice() {
    let mut home = home().of_store(NEW, false);
    for block in chain() {
        let _ = home.apply(&block);
    }
    home.admit();
    let empty_promise = || Arc::new(Candidate { accepted: None, log: LogOffer::default() });
    let logs = Logs::Collected(["B", "C"].map(|name| (node(name), empty_promise())).into());
    for (store, is_taken) in [(OLD, true), (NEW, true), (Incarnation(3), false)] {
        let _ = home.replace(ticket(0), (node("B"), store), BTreeMap::new());
        let value = home.compose(&logs).value;
        assert_eq!(matches!(value, Value::Built(_)), !is_taken, "{store}: {value:?}");
    }
}

const NOW_MS: u64 = 1_800_000_000_000;
const HOUR_MS: u64 = 3_600_000;

/// Returns a home whose chain has a format level that allows changes of the nodes.
fn home_with_extras_level() -> Home {
    let mut home = home();
    let _ = home.apply(&change(&home, Change::Level(LEVEL_WITH_EXTRAS)));
    home
}

/// Returns the home after a restart with an empty log.
fn restarted(home: &Home) -> Home {
    let start = HomeStart { bank: home.bank().clone(), ..start() };
    let (mut again, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    again.set_ready();
    again.of_store(OLD, true)
}

/// Returns the result of a collection that finds no unsettled entries.
fn collected() -> Logs {
    let empty_promise = || Arc::new(Candidate { accepted: None, log: LogOffer::default() });
    Logs::Collected(["A", "B"].map(|name| (node(name), empty_promise())).into())
}

/// Returns the block that the home composes for the requested change.
fn proposed(home: &mut Home) -> Arc<Block> {
    match home.compose(&collected()).value {
        Value::Built(block) => block,
        other => panic!("{other:?}"),
    }
}

#[test]
fn e1_a_rule_that_another_node_has_replaced_is_not_proposed_again() {
    let mut home = home();
    let _ = home.apply(&change(&home, Change::Level(crate::ledger::LEVEL_WITH_SCHEDULES)));
    let first = crate::ledger::ExpiryRule::new("gift-", AccountId::of_node(node("B")));
    let second = crate::ledger::ExpiryRule { grace_ms: 0, ..first.clone() };
    let _ = home.change(ticket(0), Change::Expiry(first));
    let block = proposed(&mut home);
    let _ = home.apply(&block);
    let asked = home.pending.allocate_number();
    let _ = home.collection_done(asked, Some(&[].into()));
    let _ = home.apply(&change(&home, Change::Expiry(second)));
    let value = home.compose(&collected()).value;
    assert_matches!(value, Value::Nothing);
}

fn horizon(block: &Block) -> TransferId {
    match block.change() {
        Some(Change::Replace(Replacement { horizon, .. }) | Change::Remove(Removal { horizon, .. })) => *horizon,
        other => panic!("{other:?}"),
    }
}

/// Returns a home that proposes changes of the nodes. Its clock shows `wall_ms`.
fn proposer_at(wall_ms: u64) -> Home {
    let mut home = home_with_extras_level();
    home.set_now(Deadline(10_000));
    home.keep_time(wall_ms);
    home
}

fn horizon_of_new_store(home: &mut Home, name: &str, store: Incarnation) -> TransferId {
    let _ = home.replace(ticket(0), (node(name), store), [(node(name), OLD)].into());
    let block = proposed(home);
    let _ = home.apply(&block);
    horizon(&block)
}

#[test]
fn r16_a_horizon_is_a_little_ahead_of_the_clock_of_the_lost_store_and_never_falls() {
    let (mut home, b, c) = (proposer_at(NOW_MS - HOUR_MS), node("B"), node("C"));
    home.hear_clocks(c, &[(c, NOW_MS), (b, NOW_MS - HOUR_MS)].into());
    home.hear_clocks(b, &[(b, NOW_MS + HOUR_MS), (c, 0)].into());
    assert_eq!(home.clocks()[&c], NOW_MS, "it is passed on, also once C is silent");
    assert_eq!(
        horizon_of_new_store(&mut home, "C", NEW).unix_ms(),
        NOW_MS + 3_000,
        "one clock that is far ahead does not matter"
    );
    // The clock of the new machine is an hour behind, so it accepts ids for a minute behind the horizon.
    home.hear_clocks(c, &[(c, NOW_MS - HOUR_MS)].into());
    assert_eq!(horizon_of_new_store(&mut home, "C", Incarnation(3)).unix_ms(), NOW_MS + 63_000);
}

#[test]
fn r16_a_horizon_covers_the_ids_of_right_clocks_if_the_clock_of_the_lost_store_was_slow() {
    // The clocks of the proposer, of B, and of the lost node.
    for slow_ms in [[0, 0, 50_000], [50_000, 0, 50_000], [0, 50_000, 50_000], [0, 0, HOUR_MS]] {
        let [a_ms, b_ms, c_ms] = slow_ms.map(|slow| NOW_MS - slow);
        let mut home = proposer_at(a_ms);
        home.hear_clocks(node("B"), &[(node("B"), b_ms), (node("C"), c_ms)].into());
        assert_eq!(horizon_of_new_store(&mut home.clone(), "C", NEW).unix_ms(), NOW_MS + 3_000, "{slow_ms:?}");
        let _ = home.remove(ticket(0), (node("C"), node("A")), BTreeMap::new());
        assert_eq!(horizon(&proposed(&mut home)).unix_ms(), NOW_MS + 3_000, "R18: {slow_ms:?}");
    }
}

#[test]
fn r16_without_the_lost_stores_clock_the_latest_clock_and_settled_ids_set_the_horizon() {
    let mut home = proposer_at(NOW_MS - HOUR_MS);
    home.hear_clocks(node("C"), &[(node("C"), NOW_MS)].into());
    assert_eq!(horizon_of_new_store(&mut home.clone(), "B", NEW).unix_ms(), NOW_MS + 3_000);
    let late = TransferId::from_parts(NOW_MS + 2 * HOUR_MS, 5);
    let _ = home.apply(&block(&home, Some(from_b(late.into(), "A", 10))));
    assert_eq!(horizon_of_new_store(&mut home, "B", NEW), late);
}

#[test]
fn r16_a_clock_that_was_wrong_once_does_not_lock_out_the_customers_of_a_new_store() {
    let (mut home, b, c) = (proposer_at(NOW_MS), node("B"), node("C"));
    let late = TransferId::from_parts(NOW_MS + 2 * HOUR_MS, 5);
    let _ = home.apply(&block(&home, Some(from_b(late.into(), "A", 10))));
    home.hear_clocks(b, &[(b, NOW_MS)].into());
    home.hear_clocks(c, &[(b, late.unix_ms())].into());
    assert_eq!(horizon_of_new_store(&mut home.clone(), "B", NEW).unix_ms(), NOW_MS + 3_000);
    let _ = home.remove(ticket(0), (b, node("A")), BTreeMap::new());
    let end_of_its_millisecond = TransferId::from_parts(late.unix_ms(), u128::MAX);
    assert_eq!(horizon(&proposed(&mut home)), end_of_its_millisecond, "an heir would pay it again");
}

#[test]
fn r18_a_node_that_leaves_in_order_has_the_last_id_that_it_decided_as_its_horizon() {
    let mut home = proposer_at(NOW_MS);
    let cancelled = TransferId::from_parts(NOW_MS - 500, 1);
    let _ = home.cancel(ticket(0), "A".parse().unwrap(), cancelled);
    let _ = home.remove(ticket(9), (node("A"), node("B")), BTreeMap::new());
    assert_eq!(horizon(&proposed(&mut home)), cancelled);
}

#[test]
fn r18_an_heir_serves_after_a_restart_and_treats_earlier_ids_as_expired() {
    let mut home = home_with_extras_level();
    let removal = Removal::new(node("C"), node("A"), 7.into(), BTreeMap::new());
    let _ = home.apply(&change(&home, Change::Remove(removal)));
    let theirs: AccountId = "C".parse().unwrap();
    let pay = |id| Request { from: theirs, ..request(id, "B", 30) };
    assert_eq!(answer(&submit(&mut home, pay(8))), Some(Answer::NotReady), "C may have used its reference");
    let mut home = restarted(&home);
    assert_eq!(home.spendable(theirs), Some(Amount::new(100)));
    assert_eq!(answer(&home.cancel(ticket(0), theirs, 6.into())), Some(Answer::Expired), "C may have settled it");
    assert_eq!(answer(&submit(&mut home, pay(6))), Some(Answer::Expired));
    assert_eq!(answer(&submit(&mut home, pay(8))), Some(approved(1, None)));
    assert_matches!(answer(&home.cancel(ticket(0), theirs, 9.into())), Some(Answer::Refused(_)));
}

#[test]
fn r18_a_node_that_lacks_blocks_refuses_nothing_of_an_account_that_it_may_have_taken_over() {
    let mut home = Home::new(node("A"), 2, HomeLimits::default(), start()).unwrap().0.of_store(NEW, false);
    let theirs: AccountId = "C".parse().unwrap();
    let pay = Request { from: theirs, ..request(1, "B", 30) };
    let described =
        Described { request: pay, until: Deadline::NEVER, details: Details::default(), past: Past::default() };
    let open = Opening { id: 1.into(), account: "new@C".parse().unwrap(), wait: Wait::Local };
    let mut answers = || {
        let effects = [
            submit(&mut home, pay),
            home.submit_described([(ticket(0), &described)]),
            home.cancel(ticket(0), theirs, 1.into()),
            home.open(ticket(0), open),
        ];
        (home.set_ready(), effects.map(|effects| answer(&effects))).1
    };
    assert_eq!(answers(), [const { Some(Answer::NotReady) }; 4]);
    assert_eq!(
        answers(),
        [(); 4].map(|()| Some(Answer::Refused(Grounds::new(Refusal::NotHome { home: node("C") }, Height(0)))))
    );
}

#[test]
fn r18_a_leaving_home_approves_nothing_new_and_settles_its_log_first() {
    let mut home = home_with_extras_level();
    let _ = (submit(&mut home, request(1, "B", 10)), submit(&mut home, request(2, "B", 500)));
    let effects = home.remove(ticket(9), (node("A"), node("B")), BTreeMap::new());
    assert_eq!(answer(&effects), Some(Answer::NotReady), "what waits for money is turned away");
    assert_eq!(answer(&submit(&mut home, request(3, "B", 1))), Some(Answer::NotReady));
    assert_eq!(answer(&submit(&mut home, request(1, "B", 10))), Some(approved(1, None)), "R10");
    assert_matches!(home.compose(&collected()).value, Value::Nothing, "its own log comes first");
    let _ = home.apply(&block(&home, None));
    let last = proposed(&mut home);
    home.check(&last).unwrap();
    // The operator stops waiting. The block may still be chosen, even if this process ends.
    home.stop_collecting(ticket(9));
    let again = home_with_extras_level().having_voted_for(Some(&last));
    assert!(home.is_leaving() && again.is_leaving());
    assert_eq!(answer(&submit(&mut home, request(3, "B", 1))), Some(Answer::NotReady));
    let mut stays = home.clone();
    let _ = stays.collection_done(0, Some(&Default::default()));
    assert_eq!(
        answer(&submit(&mut stays, request(3, "B", 1))),
        Some(approved(2, None)),
        "a majority knows nothing of it"
    );
    let _ = home.apply(&last);
    assert_eq!(
        answer(&submit(&mut home, request(3, "B", 1))),
        Some(Answer::NotReady),
        "who serves it is told after a start"
    );
}
