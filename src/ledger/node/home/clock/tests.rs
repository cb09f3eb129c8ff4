use super::super::tests::{answer, approved, home, home_with, request, submit, ticket};
use super::*;
use crate::ledger::node::home::{Home, HomeLimits};
use crate::ledger::{Answer, HomeStart, Memory, Opening, Request, Wait};

const NOW_MS: u64 = 1_800_000_000_000;
const HOUR_MS: u64 = 3_600_000;

/// Returns a transfer of 1 whose id has this time.
fn request_at(unix_ms: u64, number: u128) -> Request {
    request(TransferId::from_parts(unix_ms, number).into(), "B", 1)
}

#[test]
fn a_new_id_over_a_minute_ahead_is_rejected_but_a_known_one_gets_its_outcome() {
    let mut home = home();
    home.keep_time(NOW_MS);
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS + 60_001, 0))), Some(Answer::NotReady));
    assert_eq!(home.take_untimely(), Some(Untimely::Ahead(request_at(NOW_MS + 60_001, 0).id)));
    assert_eq!((home.take_untimely(), home.remembered_len()), (None, 0), "nothing of it is remembered");
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS + 60_000, 0))), Some(approved(1, None)));
    let opening =
        Opening { id: TransferId::from_parts(NOW_MS + HOUR_MS, 0), account: "x@A".parse().unwrap(), wait: Wait::Local };
    assert_eq!(answer(&home.open(ticket(0), opening)), Some(Answer::NotReady));
    home.keep_time(NOW_MS - HOUR_MS);
    assert_eq!(
        answer(&submit(&mut home, request_at(NOW_MS + 60_000, 0))),
        Some(approved(1, None)),
        "the clock was set back"
    );
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS, 1))), Some(Answer::NotReady));
}

#[test]
fn ids_that_were_forgotten_while_a_clock_was_ahead_do_not_lock_their_account() {
    let mut memory = Memory::new(16);
    let forgotten = TransferId::from_parts(NOW_MS + HOUR_MS, 7);
    memory.raise_horizon(Some("A".parse().unwrap()), forgotten);
    let start = HomeStart { memory, ..super::super::tests::start() };
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let (mut home, _) = Home::new("A".parse().unwrap(), 2, limits, start).unwrap();
    home.set_ready();
    home.keep_time(NOW_MS);
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS, 0))), Some(Answer::Expired));
    assert_eq!(home.take_untimely(), Some(Untimely::Forgotten(forgotten)));
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS + HOUR_MS + 1, 0))), Some(approved(1, None)));
    assert_eq!(answer(&submit(&mut home, request_at(NOW_MS + HOUR_MS + 60_001, 0))), Some(Answer::NotReady));
    // Ids of other accounts may not be that far ahead.
    let opening = |unix_ms| Opening {
        id: TransferId::from_parts(unix_ms, 0),
        account: "x@A".parse().unwrap(),
        wait: Wait::Local,
    };
    assert_eq!(answer(&home.open(ticket(0), opening(NOW_MS + HOUR_MS + 1))), Some(Answer::NotReady));
    assert_eq!(answer(&home.open(ticket(0), opening(NOW_MS))), Some(approved(2, None)));
}

#[test]
fn a_home_without_a_clock_takes_all_ids() {
    let mut home = home_with(HomeLimits::default());
    assert_eq!(answer(&submit(&mut home, request_at(TIME_MAX_MS, 0))), Some(approved(1, None)));
}

#[test]
fn one_clock_that_is_ahead_does_not_move_the_time_of_the_voters() {
    let mut home = home();
    home.keep_time(NOW_MS + HOUR_MS);
    assert_eq!(home.voters_ms(), None, "one of three clocks is known");
    let b = "B".parse().unwrap();
    home.hear_clocks(b, &[(b, NOW_MS)].into());
    assert_eq!(home.voters_ms(), Some(NOW_MS));
    home.set_now(Deadline(500));
    assert_eq!(home.voters_ms(), Some(NOW_MS + 500));
}
