use std::assert_matches;

use super::super::tests::{ballot, block, built, node, prepare, promise, sent};
use super::*;
use crate::ledger::{Composition, LogOffer, Logs, Ticket, Value, Voters};
use crate::paxos::{CollectionOutcome, ProposerTimer};
use crate::types::{Epoch, Height, Seq};

const TICKET: Ticket = Ticket { batch: 1, index: 0 };

/// Returns the only voter of the shops `near` and `slow`. It has a ballot, and its last collection has the number 1.
fn voter() -> Proposer {
    let shops = ["near", "slow"].map(node);
    let voters = Voters::named(&[node("A")].into());
    let mut voter = Proposer::new(node("A"), shops, voters, Height(0), None, Epoch { number: 0, token: 0 });
    for shop in shops {
        let _ = voter.on_link(shop, true, true);
    }
    voter.on_distance(Distance { peer: node("slow"), answers_within: Some(Duration::from_secs(2)) });
    let _ = voter.on_settle(Some(0));
    finish_without_block(&mut voter);
    voter
}

/// Answers the current collection for the voter alone, and ends it. Panics if it waits for a shop.
fn finish_without_block(voter: &mut Proposer) -> Actions {
    let collection = voter.last_collection;
    let actions = voter.on_promise(node("A"), promise(prepare(1, 1, collection.0)));
    assert_matches!(actions[..], [ProposerAction::Compose(..)], "{actions:?}");
    voter.on_composed(collection, Composition { value: Value::Nothing, ..built(&block(1, 1)) })
}

fn promise_with_sale(collection: u64) -> Promise {
    let log = LogOffer { first: Seq(1), operations: block(1, 1).runs()[0].operations.clone(), ..LogOffer::default() };
    Promise { log, ..promise(prepare(1, 1, collection)) }
}

#[test]
fn d10_a_request_is_answered_after_a_block_with_the_late_log() {
    let mut voter = voter();
    let asked = voter.on_gather(TICKET, node("slow"), BTreeSet::new());
    assert_eq!(sent(&asked), [(node("slow"), "PREPARE"), (node("A"), "PREPARE")]);
    assert!(!finish_without_block(&mut voter).contains(&ProposerAction::Gathered(TICKET, Height(0))));

    assert_eq!(voter.on_promise(node("slow"), promise_with_sale(1)), [], "this log is older than the request");
    assert_eq!(sent(&voter.on_promise(node("slow"), promise_with_sale(2))), [(node("A"), "PREPARE")]);
    let actions = voter.on_promise(node("A"), promise(prepare(1, 1, 3)));
    let [ProposerAction::Compose(_, Logs::Collected(logs))] = &actions[..] else { panic!("{actions:?}") };
    assert_eq!(logs[&node("slow")].log, promise_with_sale(2).log);
    let _ = voter.on_composed(CollectionNumber(3), built(&block(1, 1)));
    assert!(voter.on_chosen(Height(1), block(1, 1).hash()).contains(&ProposerAction::Gathered(TICKET, Height(1))));
}

#[test]
fn d10_the_late_log_of_a_shop_that_is_not_known_to_be_slow_is_settled_like_an_offer() {
    let mut voter = voter();
    assert_eq!(voter.on_promise(node("near"), promise(prepare(1, 1, 1))), [], "an empty log");

    let actions = voter.on_promise(node("near"), promise_with_sale(1));
    let [ProposerAction::Compose(_, Logs::Offered(logs))] = &actions[..] else { panic!("{actions:?}") };
    assert_eq!(*logs[&node("near")], promise_with_sale(1).log);
}

#[test]
fn d10_a_gathering_waits_for_a_slow_shop_whose_log_has_not_come_between_rounds() {
    let mut voter = voter();
    let _ = voter.on_gather(TICKET, node("near"), [node("slow")].into());
    for _ in 0..TICKS_MAX {
        finish_without_block(&mut voter);
        assert!(sent(&voter.on_slow_shops_tick()).contains(&(node("near"), "PREPARE")));
    }
    assert_eq!(voter.awaited(), ["near", "slow"].map(node));
}

#[test]
fn d10_the_offer_of_a_slow_shop_waits_for_its_promise_unless_another_shop_needs_its_money() {
    let settles_offer = |requester| {
        let mut voter = voter();
        let _ = voter.on_gather(TICKET, node(requester), [node("slow")].into());
        finish_without_block(&mut voter);

        let actions = voter.on_promise(node("slow"), promise_with_sale(CollectionNumber::UNASKED.0));
        matches!(actions[..], [ProposerAction::Compose(_, Logs::Offered(_))])
    };

    assert_eq!(["near", "slow", "A"].map(settles_offer), [true, false, false]);
}

#[test]
fn d10_a_postponed_request_does_not_take_the_ballot_back_from_another_proposer() {
    let mut voter = voter();
    let _ = voter.on_gather(TICKET, node("slow"), BTreeSet::new());
    finish_without_block(&mut voter);
    let _ = voter.on_overtaken(ballot(2, "near"), Some(Height(1)));
    assert_eq!(voter.on_slow_shops_tick(), [ProposerAction::Gathered(TICKET, Height(0))]);
}

/// Runs a collection of all logs that only `near` and the voter answer. Returns its outcome.
fn collect(voter: &mut Proposer, last_request: u64) -> CollectionOutcome {
    let _ = voter.on_settle(Some(last_request));
    let _ = voter.on_promise(node("near"), promise(prepare(1, 1, voter.last_collection.0)));
    let Some(ProposerAction::Done(outcome)) = finish_without_block(voter).pop() else { panic!("it has not ended") };
    outcome
}

#[test]
fn d11_a_late_log_allows_refusals_once_and_only_of_requests_from_before_its_poll() {
    let mut voter = voter();
    for _ in 0..3 {
        assert_eq!(collect(&mut voter, 7).not_heard, None);
    }
    assert_eq!(voter.on_settle(Some(7)), [ProposerAction::Start(ProposerTimer::Repeat)]);

    assert_eq!(voter.on_promise(node("slow"), promise_with_sale(1)), [], "this log is older than the request");
    let woken = voter.on_promise(node("slow"), promise(prepare(1, 1, 2)));
    assert_eq!(woken, [ProposerAction::Done(CollectionOutcome { began: 0, not_heard: None })]);

    assert_eq!(collect(&mut voter, 8), CollectionOutcome { began: 7, not_heard: Some(BTreeSet::new()) });
    assert_eq!(collect(&mut voter, 8).not_heard, None);
}

#[test]
fn d11_a_log_for_a_height_that_was_already_chosen_answers_no_poll() {
    let mut voter = voter();
    let _ = voter.on_settle(Some(7));
    for name in ["near", "A"] {
        let _ = voter.on_promise(node(name), promise(prepare(1, 1, 2)));
    }
    let adopted = Composition { value: Value::Adopted(block(1, 1)), ..built(&block(1, 1)) };
    let _ = voter.on_composed(CollectionNumber(2), adopted);
    let _ = voter.on_chosen(Height(1), block(1, 1).hash());

    let _ = voter.on_promise(node("slow"), promise(prepare(1, 1, 2)));
    assert!(sent(&voter.on_settle(Some(7))).contains(&(node("slow"), "PREPARE")));
}

#[test]
fn d11_a_collection_waits_for_a_shop_that_has_left_a_poll_unanswered() {
    let mut voter = voter();
    collect(&mut voter, 7);
    for _ in 0..TICKS_MAX {
        if !voter.on_slow_shops_tick().is_empty() {
            finish_without_block(&mut voter);
        }
    }
    let _ = voter.on_settle(Some(7));
    assert_eq!(voter.awaited(), ["near", "slow"].map(node));
}
