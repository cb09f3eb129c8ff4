//! Tests of refills whose period begins shortly before their account expires (F5).

use super::*;
use crate::ledger::LEVEL_WITH_RENEWALS;

const PASS: &str = "gift-2@A";

/// The beginning of the second period of a weekly refill that is set at `NOON`.
const NEXT_WEEK: u64 = NOON - DAY_MS / 2 + 7 * DAY_MS;

fn weekly(total: u64) -> Schedule {
    Schedule::Refill(Refill { every: Period::Week, ..daily(total) })
}

/// Sells a pass with 50 credits, of which its customer spends 40.
fn sell_pass(sites: &mut Sites, refill: Schedule, end_ms: u64) {
    assert_eq!(set(at(sites, "A", NOON), 1, PASS, Schedule::End(End::At(end_ms))), "approved");
    assert_eq!(set(at(sites, "A", NOON), 2, PASS, refill), "approved");
    assert_eq!(pay(at(sites, "A", NOON), 3, PASS, 40, Details::default()), "approved");
    settle(sites, &NODES);
}

#[test]
fn f5_only_a_long_period_that_begins_less_than_two_days_before_the_expiry_gets_no_refill() {
    let cases = [
        (weekly(50), DAY_MS, 10),
        (weekly(50), 2 * DAY_MS - 1, 10),
        (weekly(50), 2 * DAY_MS, 50),
        (Schedule::Refill(daily(50)), DAY_MS, 50),
    ];
    for (refill, left_ms, expected) in cases {
        run(|sites| {
            sell_pass(sites, refill.clone(), NEXT_WEEK + left_ms);
            // The beginning of the period counts, and not the time at which the home gets to the refill.
            work(sites, NEXT_WEEK + DAY_MS / 2);
            assert_eq!(total(sites, PASS), expected, "{refill:?}, {left_ms}");
        });
    }
}

#[test]
fn f5_a_refill_that_is_held_back_leaves_no_trace_and_follows_a_later_date() {
    run(|sites| {
        sell_pass(sites, weekly(50), NEXT_WEEK + DAY_MS);
        let last_seq = sites.running("A").last_seq();
        work(sites, NEXT_WEEK);
        assert_eq!(sites.running("A").last_seq(), last_seq);
        assert!(sites.running("A").due_work().is_empty());

        let now_ms = NEXT_WEEK + 10_000;
        assert_eq!(set(at(sites, "A", now_ms), 4, PASS, weekly(50)), "approved");
        work(sites, now_ms);
        assert_eq!(total(sites, PASS), 10, "a repeated request pays nothing");

        let now_ms = NEXT_WEEK + 20_000;
        assert_eq!(set(at(sites, "A", now_ms), 5, PASS, Schedule::End(End::At(NEXT_WEEK + 7 * DAY_MS))), "approved");
        work(sites, now_ms);
        assert_eq!(total(sites, PASS), 50);
    });
}

#[test]
fn f5_the_first_refill_is_paid_even_if_it_has_to_wait_for_its_source() {
    // The pool has 200, so the larger refill needs a payment into it first.
    for (wanted, at_once) in [(50, 50), (210, 5)] {
        run(|sites| {
            assert_eq!(set(at(sites, "A", NOON), 1, PASS, Schedule::End(End::At(NOON + DAY_MS))), "approved");
            assert_eq!(set(at(sites, "A", NOON), 2, PASS, weekly(wanted)), "approved");
            settle(sites, &NODES);
            assert_eq!(total(sites, PASS), at_once);

            let mut top_up = payment(3, "plan@A", 10, Details::default()).request;
            top_up.to = account("pool@A");
            assert_eq!(outcomes(&at(sites, "A", NOON).submit([(ticket(0), top_up)])), ["approved"]);
            work(sites, NOON + 10_000);
            assert_eq!(total(sites, PASS), wanted);
        });
    }
}

#[test]
fn f5_an_account_that_renews_is_refilled_on_its_last_day() {
    run(|sites| {
        let rule = ExpiryRule::new("gift-", account("gift-rest@C"));
        let rule = ExpiryRule { after: Some(Term::new(1, Period::Day)), renew: true, ..rule };
        sites.change("A", Change::Level(LEVEL_WITH_RENEWALS));
        sites.change("A", Change::Expiry(rule));
        settle(sites, &NODES);

        sell_pass(sites, weekly(50), NEXT_WEEK + DAY_MS);
        work(sites, NEXT_WEEK);
        assert_eq!(total(sites, PASS), 50);
    });
}

#[test]
fn f5_no_refill_waits_for_a_source_that_is_held_back() {
    run(|sites| {
        sell_pass(sites, weekly(50), NEXT_WEEK + DAY_MS);
        let allowance = Refill { source: account(PASS), ..daily(10) };
        assert_eq!(set(at(sites, "A", NOON), 4, "plan@A", Schedule::Refill(allowance)), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 5, "plan@A", 4, Details::default()), "approved");
        settle(sites, &NODES);

        work(sites, NEXT_WEEK);
        assert_eq!([total(sites, PASS), total(sites, "plan@A")], [6, 10]);
    });
}
