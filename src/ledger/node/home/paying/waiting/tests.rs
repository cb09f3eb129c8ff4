//! Tests of clients that stop waiting, of clients that wait for a collection, and of reading the unsettled log.
//!
//! The home is A, and its account has 100. `request(id, to, amount)` pays from it, `ticket(index)` is a request of
//! batch 1, and `approved(seq, height)` is an approval, with the height of its block once it is settled.

mod due;
mod units;

use std::assert_matches;

use super::*;
use crate::ledger::node::home::HomeLimits;
use crate::ledger::node::home::tests::{
    answer, approved, block, from_b, home, home_with, node, request, submit, ticket,
};
use crate::ledger::{Backlog, Obstacle, Request, Wait};
use crate::types::Height;

#[test]
fn a_client_that_stops_waiting_gets_the_current_state_of_its_request() {
    let mut home = home();
    let settled = Request { wait: Wait::Settled, ..request(1, "B", 10) };
    let _ = home.submit([(ticket(0), settled), (ticket(1), request(2, "B", 150))]);
    let other = Ticket { batch: 2, index: 0 };
    let _ = home.submit([(other, settled)]);
    assert_eq!(
        home.stop_waiting(&[1].into()),
        [Effect::Act(HomeAction::Reply(1, [(0, approved(1, None)), (1, Answer::Pending)].into()))]
    );
    assert_eq!(home.stop_waiting(&[1].into()), []);
    assert_eq!(home.parked_len(), 1, "R10: it is in flight, and is decided all the same");
    let block = block(&home, Some(from_b(9, "A", 100)));
    let effects = home.apply(&block);
    let Effect::Act(HomeAction::Chosen { settled, .. }) = &effects[0] else { panic!("{effects:?}") };
    assert_eq!(*settled, [(other.batch, [(0, approved(1, Some(1)))].into())]);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Act(HomeAction::Reply(..)))), "nobody else waits");
    assert_eq!(answer(&submit(&mut home, request(2, "B", 150))), Some(approved(2, None)), "decided meanwhile");
}

#[test]
fn a_batch_that_is_decided_at_once_stops_at_a_request_that_would_wait_or_is_pending() {
    for is_pending in [false, true] {
        let mut home = home();
        if is_pending {
            let _ = home.submit([(Ticket { batch: 9, index: 0 }, request(2, "B", 150))]);
        }

        let requests = [request(1, "B", 10), request(2, "B", 150), request(3, "B", 10), request(1, "B", 10)];
        let effects = home.submit_until((0..).zip(requests).map(|(at, one)| (ticket(at), one, Deadline::AT_ONCE)));

        let answers = [(0, approved(1, None)), (1, Answer::Busy), (2, Answer::Busy), (3, approved(1, None))];
        let answers = answers.into_iter().filter(|(index, _)| *index != 1 || !is_pending).collect();
        assert_eq!(effects.last(), Some(&Effect::Act(HomeAction::Reply(1, answers))));
        assert_eq!((home.parked_len(), home.next_deadline()), (usize::from(is_pending), None));
        assert_eq!(answer(&submit(&mut home, request(3, "B", 10))), Some(approved(2, None)), "the id is still new");
    }
}

#[test]
fn requests_that_clients_left_behind_still_count_against_the_bound() {
    let mut home = home_with(HomeLimits { waiting_max: 3, ..HomeLimits::default() });
    for batch in 1..=3 {
        let _ = home.submit([(Ticket { batch, index: 0 }, request(batch.into(), "B", 500))]);
        let _ = home.stop_waiting(&[batch].into());
    }
    assert_eq!(answer(&submit(&mut home, request(4, "B", 500))), Some(Answer::Busy));
}

#[test]
fn r9_a_client_waits_for_a_complete_collection_that_began_after_it_arrived() {
    let mut home = home();
    // The clients get the arrival numbers 1 and 2. `Settle(Some(n))` asks for a collection that begins after number n
    // has arrived, and `collection_done(n, ..)` ends it, with the nodes that were not heard.
    assert_eq!(home.collect(ticket(0)), [Effect::Act(HomeAction::Settle(Some(1)))]);
    let nobody = BTreeSet::new();
    assert_eq!(home.collect(ticket(1)), [], "one is under way");
    let effects = home.collection_done(1, Some(&nobody));
    let collected = HomeAction::Collected { ticket: ticket(0), height: Height(0), not_heard: nobody.clone() };
    assert_eq!(effects, [Effect::Act(collected), Effect::Act(HomeAction::Settle(Some(2)))], "the second began later");
    assert_eq!(home.collection_done(2, None), [Effect::Act(HomeAction::Settle(Some(2)))]);
    home.stop_collecting(ticket(1));
    assert_eq!(home.collection_done(2, Some(&nobody)), []);
}

#[test]
fn the_unsettled_log_is_read_from_any_seq_on() {
    let mut home = home();
    let _ = home.submit((1..=2).map(|id| (ticket(0), request(id, "B", 1))));
    let settled = block(&home, None);
    let _ = home.apply(&settled);
    let _ = home.submit((3..=5).map(|id| (ticket(0), request(id, "C", 1))));
    let read = |from, count| {
        let entries = home.log_from(Seq(from), count);
        assert!(
            entries
                .iter()
                .all(|entry| entry.origin == node("A") && entry.operation.id == u128::from(entry.seq.0).into())
        );
        entries.iter().map(|entry| entry.seq.0).collect::<Vec<_>>()
    };
    assert_eq!((read(0, 9), read(3, 9), read(4, 9), read(4, 1)), (vec![3, 4, 5], vec![3, 4, 5], vec![4, 5], vec![4]));
    assert_eq!((read(3, 0), read(6, 9), read(u64::MAX, 9)), (vec![], vec![], vec![]));
    assert_eq!(home.remembered_len(), 5, "settled or not");
}

#[test]
fn only_a_batch_with_an_uncovered_request_waits_for_funds() {
    let mut home = home();
    let covered = Request { wait: Wait::Settled, ..request(2, "B", 10) };

    let _ = home.submit([(Ticket { batch: 1, index: 0 }, request(1, "B", 150))]);
    let _ = home.submit([(Ticket { batch: 2, index: 0 }, covered)]);

    assert!(home.waits_for_funds(1));
    assert!(!home.waits_for_funds(2), "it waits only for its settlement");
}

/// Returns the facts of a request's refusal, after a collection that has missed these sites.
fn facts_of_refusal(mut home: Home, request: Request, not_heard: &[&str]) -> Split {
    let not_heard: BTreeSet<_> = not_heard.iter().copied().map(node).collect();
    let mut effects = submit(&mut home, request);
    effects.extend(home.collection_done(1, Some(&not_heard)));
    assert_matches!(answer(&effects), Some(Answer::Refused(_)), "{effects:?}");

    let facts = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => answers.split().cloned(),
        _ => None,
    });
    facts.unwrap_or_default()
}

#[test]
fn t7_a_refusal_names_a_missed_site_as_waiting_only_if_its_entries_wait_for_its_limits() {
    let waiting = |limited: &str| {
        let mut home = home();
        home.add_backlogs(&[(node(limited), Backlog { store_since: Height(0), last_seq: Seq(1) })].into());
        facts_of_refusal(home, request(1, "B", 150), &["C"]).waiting
    };

    assert_eq!(waiting("C"), BTreeSet::from([node("C")]));
    assert!(waiting("B").is_empty(), "B was heard, and C is only out of reach");
}

#[test]
fn a8_an_unknown_payee_may_be_new_only_if_its_site_was_not_heard() {
    let obstacle = |payee: &str| facts_of_refusal(home(), request(1, payee, 5), &["C"]).obstacle;

    assert_eq!(obstacle("nobody@C"), Some(Obstacle::MayBeNew));
    assert_eq!(obstacle("nobody@B"), None);
    assert_eq!(obstacle("nobody@A"), None);
}
