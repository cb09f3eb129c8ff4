use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::tests::{answer, approved, home, node, request, start, submit, ticket};
use crate::ledger::node::home::{Home, HomeAction};
use crate::ledger::{
    AccountState, Answer, Block, Candidate, Change, HomeLimits, HomeStart, LogOffer, Logs, Value, Wait,
};

const SETTLE_ALL: Effect<HomeAction> = Effect::Act(HomeAction::Settle(Some(0)));

fn freeze(home: &mut Home) -> Option<Answer> {
    answer(&home.set(ticket(0), (2.into(), "A".parse().unwrap(), AccountState::Frozen), Wait::Local))
}

/// Returns a home that has paid, begun a raise, and frozen its account.
fn home_that_is_ahead() -> Home {
    let mut home = home();
    home.keep_time(1_800_000_000_000);
    submit(&mut home, request(1, "B", 10));
    assert_eq!(freeze(&mut home), Some(Answer::NotReady));
    assert_eq!(home.raise_level(LEVEL_BASELINE), [SETTLE_ALL]);
    assert_eq!(freeze(&mut home), Some(approved(2, None)));
    home
}

/// Lets the home settle one block with B, and returns it.
fn settle(home: &mut Home) -> Arc<Block> {
    let promise = |name, log| (node(name), Arc::new(Candidate { accepted: None, log }));
    let logs = Logs::Collected([promise("A", home.offer()), promise("B", LogOffer::default())].into());
    let Value::Built(block) = home.compose(&logs).value else { panic!("nothing is proposed") };
    home.check(&block).unwrap();
    drop(home.apply(&block));
    block
}

#[test]
fn r14_a_log_that_is_ahead_of_the_chain_is_in_no_offer_and_in_no_block() {
    let mut home = home_that_is_ahead();
    let offer = home.offer();
    assert!(offer.operations.is_empty() && offer.truncated, "{offer:?}");
    assert_eq!(home.compose(&Logs::Offered(BTreeMap::new())).value, Value::Nothing);
    assert_eq!(home.collection_done(0, None), [SETTLE_ALL], "the home keeps trying");
}

#[test]
fn l12_a_home_settles_the_raise_and_then_the_entries_that_waited_for_it() {
    let mut home = home_that_is_ahead();
    assert_eq!(settle(&mut home).change(), Some(&Change::Level(LEVEL_BASELINE)));
    assert_eq!(home.collection_done(0, None), [Effect::Act(HomeAction::Settle(None))]);
    assert_eq!(settle(&mut home).entry_count(), 2);
    assert_eq!(home.collection_done(0, None), []);
}

#[test]
fn l12_another_proposer_raises_the_level_for_a_home_that_reaches_no_majority() {
    let mut ahead = home_that_is_ahead();
    let (mut other, _) = Home::new(node("B"), 2, HomeLimits::default(), start()).unwrap();
    let mut changes = Vec::new();
    while ahead.log().len() > 0 {
        let promise = |name, home: &Home| (node(name), Arc::new(Candidate { accepted: None, log: home.offer() }));
        let logs = Logs::Collected([promise("A", &ahead), promise("B", &other)].into());
        let Value::Built(block) = other.compose(&logs).value else { panic!("the log of A is never settled") };
        drop((ahead.apply(&block), other.apply(&block)));
        changes.push(block.change().cloned());
        assert!(changes.len() <= 2, "{changes:?}");
    }
    assert_eq!(changes, [Some(Change::Level(LEVEL_BASELINE)), None]);
}

#[test]
fn l12_a_restarted_home_raises_the_chain_for_its_log() {
    let before = home_that_is_ahead();
    let stored = HomeStart { log: before.log().copied().collect(), ..start() };
    let (home, _) = Home::new(node("A"), 2, HomeLimits::default(), stored).unwrap();
    let mut home = home.with_extras(before.extras_from(before.log_first(), usize::MAX));
    assert_eq!(home.begin_serving(), [SETTLE_ALL]);
    assert_eq!(settle(&mut home).change(), Some(&Change::Level(LEVEL_BASELINE)));
    assert_eq!(settle(&mut home).entry_count(), 2);
}

#[test]
fn l12_a_raise_goes_before_the_change_of_an_operator_without_ending_it() {
    let mut home = home();
    drop(home.raise_level(LEVEL_BASELINE));
    let unit = Change::Unit("kWh:0".parse().unwrap());
    drop(home.change(ticket(0), unit.clone()));
    let empty = |name| (node(name), Arc::new(Candidate { accepted: None, log: LogOffer::default() }));
    let composition = home.compose(&Logs::Collected(["A", "B"].map(empty).into()));
    assert_eq!(composition.left_out, [node("A")].into(), "so the collection is not complete");
    assert_eq!(settle(&mut home).change(), Some(&Change::Level(LEVEL_BASELINE)));
    assert_eq!(settle(&mut home).change(), Some(&unit));
}
