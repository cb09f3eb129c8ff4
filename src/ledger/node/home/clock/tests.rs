use super::super::tests::{answer, approved, home, home_with, request, submit, ticket};
use super::known_time::UNSAVED_MAX_MS;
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

/// Returns the voter A of three, restarted with a clock that is 1,000 hours behind the time that it had saved.
fn restarted_with_old_clock() -> Home {
    let mut home = home();
    home.keep_time(NOW_MS - 1_000 * HOUR_MS);
    let mut saved = SavedTime::default();
    saved.floor_ms = Some(NOW_MS);
    home.resume_time(saved);
    home
}

fn hear(home: &mut Home, voter: &str, clock_ms: u64) {
    let voter = voter.parse().unwrap();
    home.hear_clocks(voter, &[(voter, clock_ms)].into());
}

#[test]
fn d7_a_voter_with_an_old_clock_dates_entries_by_its_known_time_but_announces_its_clock() {
    let mut home = restarted_with_old_clock();
    let guess_ms = NOW_MS + UNSAVED_MAX_MS;
    assert_eq!((home.clock.date_entry(), home.bank_ms()), (guess_ms, guess_ms));
    assert!(home.saved_time().guesses.affect(&(NOW_MS..NOW_MS + HOUR_MS)));
    assert_eq!(Vec::from_iter(home.clocks().into_values()), [NOW_MS - 1_000 * HOUR_MS]);
    assert!(!home.is_guessing_time(), "holds expire by the machine's clock");

    hear(&mut home, "B", NOW_MS + 9 * HOUR_MS);
    assert_eq!(home.clock.date_entry(), guess_ms, "either of the two clocks may be wrong");
    hear(&mut home, "C", NOW_MS + 9 * HOUR_MS);
    assert_eq!(home.clock.date_entry(), NOW_MS + 9 * HOUR_MS);

    home.keep_time(NOW_MS + 9 * HOUR_MS + 7);
    assert_eq!((home.clock.date_entry(), home.has_old_clock()), (NOW_MS + 9 * HOUR_MS + 7, false));
}

#[test]
fn v11_after_a_start_no_entry_is_dated_into_the_time_that_the_earlier_process_may_have_reached() {
    for is_shop in [false, true] {
        let mut saved = SavedTime::default();
        saved.floor_ms = Some(NOW_MS);
        let mut clock = Clock::new(is_shop);
        clock.known_time.resume(saved, Deadline(0));

        // The machine has restored its clock from a file.
        clock.set_machine_ms(NOW_MS + 5_000);
        assert_eq!((clock.wall_ms(), clock.date_entry()), (NOW_MS + 5_000, NOW_MS + UNSAVED_MAX_MS));

        clock.set_now(Deadline(70_000));
        clock.set_machine_ms(NOW_MS + 75_000);
        assert_eq!(clock.date_entry(), NOW_MS + 75_000);
    }
}

#[test]
fn d7_a_majority_of_the_voters_can_set_the_time_back() {
    let mut home = restarted_with_old_clock();
    hear(&mut home, "B", NOW_MS - 1_000 * HOUR_MS);
    assert_eq!((home.clock.date_entry(), home.has_old_clock()), (NOW_MS - 1_000 * HOUR_MS, false));
}

#[test]
fn d7_one_fast_clock_does_not_move_the_time_that_a_voter_saves() {
    let mut home = home();
    home.keep_time(NOW_MS);
    hear(&mut home, "B", NOW_MS);
    home.keep_time(NOW_MS + 1_000 * HOUR_MS);
    hear(&mut home, "B", NOW_MS);
    assert_eq!(home.saved_time().floor_ms, Some(NOW_MS));
}
