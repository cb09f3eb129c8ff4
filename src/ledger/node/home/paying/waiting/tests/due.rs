use std::assert_matches;

use super::*;
use crate::ledger::node::effect::Record;
use crate::ledger::node::home::HomeLimits;
use crate::ledger::node::home::tests::{
    answer, approved, block, from_b, home, home_with, node, request, submit, ticket, traces,
};
use crate::ledger::{Answer, Grounds, Ticket, Verdict, Wait};
use crate::types::{AccountId, Amount, Height};

/// Submits a transfer with a deadline.
fn submit_until(home: &mut Home, request: Request, until: u64) -> Vec<Effect<HomeAction>> {
    home.submit_until([(ticket(0), request, Deadline(until))])
}

/// Returns the refusals of all answers.
fn refusals(effects: &[Effect<HomeAction>]) -> Vec<Option<Refusal>> {
    let answers = effects.iter().filter_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => Some(answers),
        _ => None,
    });
    answers.flat_map(|answers| answers.iter().map(|(_, answer)| answer.refusal().cloned())).collect()
}

/// Returns true if the first effect stores a refusal.
fn is_durable(effects: &[Effect<HomeAction>]) -> bool {
    matches!(&effects[0], Effect::Persist(Record::Refused { refusals, .. }) if !refusals.is_empty())
}

fn account() -> AccountId {
    "A".parse().unwrap()
}

#[test]
fn a_request_that_arrives_after_its_deadline_is_refused_for_good() {
    let mut home = home_with(HomeLimits { settle_at_entries: None, log_entries_max: 1, ..HomeLimits::default() });
    home.set_now(Deadline(50));
    assert_eq!(answer(&submit_until(&mut home, request(1, "B", 1), 51)), Some(approved(1, None)), "in time");
    assert_eq!(
        answer(&submit_until(&mut home, request(1, "B", 1), 10)),
        Some(approved(1, None)),
        "R10: it was approved"
    );
    // If the log is full, new requests are not decided, except for those after their deadline.
    assert_eq!(answer(&submit_until(&mut home, request(2, "B", 1), 51)), Some(Answer::Busy));
    let effects = submit_until(&mut home, request(2, "B", 1), 50);
    assert!(is_durable(&effects));
    assert_eq!(refusals(&effects), [Some(Refusal::TooLate)]);
    assert_eq!(refusals(&submit(&mut home, request(2, "B", 1))), [Some(Refusal::TooLate)], "also without a deadline");
    assert_eq!(answer(&submit(&mut home, request(2, "B", 9))), Some(Answer::Conflict));
}

#[test]
fn a_block_that_brings_the_money_after_the_deadline_changes_nothing() {
    let mut home = home();
    let _ = submit_until(&mut home, request(1, "C", 130), 100);
    assert_eq!(home.next_deadline(), Some(Deadline(100)));
    home.set_now(Deadline(100));
    let settled = block(&home, Some(from_b(9, "A", 30)));
    let effects = home.apply(&settled);
    assert_eq!(refusals(&effects), [Some(Refusal::TooLate)]);
    assert_eq!((home.parked_len(), home.log().len(), home.next_deadline()), (0, 0, None));
    assert_eq!(home.pass_deadlines(), []);
}

#[test]
fn the_earliest_deadline_of_several_copies_applies_and_all_are_answered() {
    let mut home = home();
    let _ = home.submit([(ticket(0), request(1, "C", 130))]);
    for (index, until) in [(1, 300), (2, 200), (3, 250)] {
        let _ = home.submit_until([(ticket(index), request(1, "C", 130), Deadline(until))]);
    }
    let _ = home.submit_until([(ticket(4), request(2, "C", 130), Deadline(201))]);
    home.set_now(Deadline(199));
    assert_eq!(home.pass_deadlines(), []);
    home.set_now(Deadline(200));
    let effects = home.pass_deadlines();
    assert!(is_durable(&effects));
    assert_eq!(refusals(&effects), vec![Some(Refusal::TooLate); 4]);
    assert_eq!(home.next_deadline(), Some(Deadline(201)));
    // The clock never goes back.
    home.set_now(Deadline(0));
    assert_eq!(refusals(&submit_until(&mut home, request(3, "C", 1), 200)), [Some(Refusal::TooLate)]);
}

#[test]
fn a_cancelled_id_is_refused_whatever_it_is_used_for_unless_it_was_approved() {
    let mut home = home();
    let cancel = |home: &mut Home, id: u128| home.cancel(ticket(9), account(), id.into());
    let _ = submit(&mut home, request(1, "B", 10));
    assert_eq!(answer(&cancel(&mut home, 1)), Some(approved(1, None)));
    // This request waits for money. Its cancellation is reported to all its clients.
    let _ = submit_until(&mut home, request(2, "B", 500), 1_000);
    let effects = cancel(&mut home, 2);
    assert!(is_durable(&effects));
    assert_eq!(refusals(&effects), vec![Some(Refusal::Cancelled); 2]);
    assert_eq!((home.parked_len(), home.waiting_len(), home.next_deadline()), (0, 0, None));
    // This id was never used. A late copy of the request arrives after the cancellation.
    let effects = cancel(&mut home, 3);
    assert!(is_durable(&effects));
    for _ in 0..2 {
        assert_eq!(refusals(&submit(&mut home, request(3, "B", 1))), [Some(Refusal::Cancelled)]);
    }
    assert_eq!(refusals(&cancel(&mut home, 3)), [Some(Refusal::Cancelled)]);
    let found = traces(&home, 3).remove(0);
    assert!(matches!(found.verdict, Verdict::Refused(_)) && found.was_never_seen(), "{found:?}");
}

#[test]
fn only_a_home_that_serves_its_account_cancels() {
    let mut home = home();
    let elsewhere = home.cancel(ticket(0), "B".parse().unwrap(), 1.into());
    assert_matches!(answer(&elsewhere).unwrap().refusal(), Some(Refusal::NotHome { .. }));
    let _ = home.pause();
    assert_eq!(answer(&home.cancel(ticket(0), account(), 1.into())), Some(Answer::NotReady));
}

#[test]
fn the_refusal_of_a_late_request_has_the_funds_of_its_payer() {
    let mut home = home();
    home.set_now(Deadline(5));
    let expected = Grounds::new(Refusal::TooLate, Height(0)).with_funds(Amount::new(100), ["B", "C"].map(node));
    assert_eq!(answer(&submit_until(&mut home, request(1, "B", 1), 5)), Some(Answer::Refused(expected)));
}

#[test]
fn a_deadline_still_applies_after_its_batch_stops_waiting() {
    let mut home = home();
    let ticket = Ticket { batch: 7, index: 0 };
    let _ = home.submit_until([(ticket, Request { wait: Wait::Settled, ..request(1, "C", 130) }, Deadline(100))]);
    let _ = home.stop_waiting(&[7].into());
    home.set_now(Deadline(100));
    assert!(is_durable(&home.pass_deadlines()));
    assert_eq!(refusals(&submit(&mut home, request(1, "C", 130))), [Some(Refusal::TooLate)]);
}

#[test]
fn a_copy_that_is_answered_busy_still_sets_its_deadline() {
    let mut home = home_with(HomeLimits { settle_at_entries: None, waiting_max: 1, ..HomeLimits::default() });
    let _ = home.submit([(ticket(0), request(1, "C", 130))]);
    assert_eq!(answer(&submit_until(&mut home, request(1, "C", 130), 70)), Some(Answer::Busy));
    assert_eq!(home.next_deadline(), Some(Deadline(70)));
}

#[test]
fn r13_a_halted_home_does_not_decide_an_overdue_request_when_it_loses_its_links() {
    let mut home = home();
    let _ = submit_until(&mut home, request(1, "C", 130), 100);
    let effects = home.witness(node("B"), Height(9), Seq(9));
    assert_matches!(effects[..], [Effect::Halt(_)], "{effects:?}");

    home.set_now(Deadline(100));
    for peer in ["B", "C"] {
        assert_eq!(home.set_link(node(peer), false), [], "nothing is written or answered");
    }
    assert_eq!(home.parked_len(), 1);
}
