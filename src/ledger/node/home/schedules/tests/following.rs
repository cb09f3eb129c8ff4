//! Tests of the refills that follow a replaced card (C17).

use super::*;
use crate::ledger::{RefillObstacle, SiteLimits};

const OLD: &str = "gift-1@A";
const NEW: &str = "card@A";
const MIDNIGHT: u64 = NOON + DAY_MS / 2;

/// Runs a test with the empty account `NEW`.
fn run_with_new_card(test: impl Fn(&mut Sites)) {
    run(|sites| {
        assert_eq!(send(at(sites, "A", NOON), order(100, NEW, None)), "approved");
        settle(sites, &NODES);
        test(sites);
    });
}

/// Lets `OLD` fill `plan@A` up to 20 each day, and spends the first day's money. `OLD` keeps 20 at each of A and B.
fn set_daily_cap(sites: &mut Sites) {
    set_daily_refills(sites, &[("plan@A", 20, OLD)]);
    assert_eq!(pay(at(sites, "A", NOON), 2, "plan@A", 20, Details::default()), "approved");
    settle(sites, &NODES);
}

/// Returns the refills in the balance of `OLD`, each with its obstacle.
fn affected(sites: &mut Sites, site: &str) -> Vec<(String, Option<RefillObstacle>)> {
    let refills = sites.running(site).whole_balance(account(OLD)).affected_refills;
    refills.iter().map(|refill| (refill.account.unwrap().to_string(), refill.obstacle)).collect()
}

fn stranded(sites: &mut Sites) -> Vec<Option<RefillObstacle>> {
    sites.running("A").due_work().stranded.iter().map(|(.., refill)| refill.obstacle).collect()
}

#[test]
fn c17_the_successor_pays_the_refills_of_the_old_card_from_the_next_period_on() {
    run_with_new_card(|sites| {
        set_daily_cap(sites);
        assert_eq!(send(at(sites, "C", NOON), replace(3, "gift-1..A@C", NEW)), "approved");
        assert_eq!(affected(sites, "C"), [("plan@A".to_owned(), None)]);

        work(sites, NOON + 1_000);
        assert_eq!(affected(sites, "C"), [("plan@A".to_owned(), None)]);
        assert_eq!([total(sites, "plan@A"), total(sites, NEW)], [0, 40]);

        work(sites, MIDNIGHT);
        assert_eq!([total(sites, "plan@A"), total(sites, NEW)], [20, 20]);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn c17_a_refill_that_was_overdue_before_the_replacement_follows() {
    run_with_new_card(|sites| {
        set_daily_cap(sites);
        assert_eq!(send(at(sites, "A", NOON), order(3, OLD, Some(AccountState::Frozen))), "approved");
        work(sites, NOON + 3 * DAY_MS);

        assert_eq!(send(at(sites, "A", NOON + 4 * DAY_MS), replace(4, OLD, NEW)), "approved");
        work(sites, NOON + 4 * DAY_MS);
        assert_eq!([total(sites, "plan@A"), total(sites, NEW)], [20, 20]);
    });
}

#[test]
fn c17_a_limited_site_cannot_make_a_card_pay_a_refill_and_a_late_confirmation_resumes_none() {
    for (confirmed_ms, refilled, obstacles) in
        [(MIDNIGHT + 10_000, 20, vec![]), (MIDNIGHT + DAY_MS, 0, vec![Some(RefillObstacle::MissedPeriod)])]
    {
        run(|sites| {
            set_daily_cap(sites);
            let limits = SiteLimits { parts: vec!["*@*".parse().unwrap()], daily: vec!["1000".into()], entries: 100 };
            sites.limit("C", limits);
            assert_eq!(send(at(sites, "C", NOON), replace(3, "gift-1..A@C", "pool@A")), "approved");
            assert_eq!(affected(sites, "C"), [("plan@A".to_owned(), Some(RefillObstacle::Unconfirmed))]);

            work(sites, MIDNIGHT);
            assert_eq!((total(sites, "plan@A"), stranded(sites)), (0, vec![Some(RefillObstacle::Unconfirmed)]));

            assert_eq!(send(at(sites, "A", confirmed_ms), replace(4, OLD, "pool@A")), "approved");
            work(sites, confirmed_ms);
            assert_eq!((total(sites, "plan@A"), &stranded(sites)), (refilled, &obstacles));
        });
    }
}

#[test]
fn c17_a_refill_that_the_successor_cannot_pay_is_reported_at_once() {
    for (new, obstacle) in [("pool@B", RefillObstacle::OtherHome), ("plan@A", RefillObstacle::SameAccount)] {
        run(|sites| {
            set_daily_cap(sites);
            assert_eq!(send(at(sites, "A", NOON), replace(3, OLD, new)), "approved");
            assert_eq!(affected(sites, "A"), [("plan@A".to_owned(), Some(obstacle))]);

            work(sites, NOON + 1_000);
            assert_eq!(stranded(sites), [Some(obstacle)]);
            assert_eq!(set(at(sites, "A", NOON + 10_000), 4, "plan@A", Schedule::StopRefill), "approved");
            work(sites, NOON + 20_000);
            assert!(sites.running("A").due_work().is_empty());
        });
    }
}

#[test]
fn c17_a_replaced_card_cannot_become_the_source_of_a_refill() {
    run_with_new_card(|sites| {
        assert_eq!(send(at(sites, "A", NOON), replace(1, OLD, NEW)), "approved");
        let refill = Refill { source: account(OLD), ..daily(20) };
        assert_eq!(set(at(sites, "A", NOON), 2, "plan@A", Schedule::Refill(refill)), "replaced");
    });
}

#[test]
fn c17_a_refill_counts_the_holds_of_the_old_card_and_its_money_at_an_offline_site() {
    run_with_new_card(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, OLD, Schedule::Refill(daily(60))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, OLD, 7, Details::default()), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 3, OLD, 25, Details::default().held_until(u64::MAX)), "approved");
        assert_eq!(send(at(sites, "A", NOON), replace(4, OLD, NEW)), "approved");

        work_with(sites, NOON + 1_000, 0, &["A", "C"]);
        work_with(sites, MIDNIGHT, 0, &["A", "C"]);
        assert_eq!([total(sites, OLD), total(sites, NEW)], [25 + 20, 15]);
    });
}

#[test]
fn c17_a_new_refill_of_the_successor_pays_no_period_twice() {
    run_with_new_card(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, "plan@A", 45, Details::default()), "approved");
        assert_eq!(set(at(sites, "A", NOON), 3, "plan@A", Schedule::StopRefill), "approved");
        assert_eq!(send(at(sites, "A", NOON), replace(4, "plan@A", NEW)), "approved");

        assert_eq!(set(at(sites, "A", NOON), 5, NEW, Schedule::Refill(daily(50))), "approved");
        work(sites, NOON + 1_000);
        assert_eq!(total(sites, NEW), 5);
        work(sites, MIDNIGHT);
        assert_eq!(total(sites, NEW), 50);
    });
}
