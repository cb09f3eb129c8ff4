//! Tests of due work under wrong clocks, after lost stores, and beside sales.

use super::*;
use crate::ledger::{Described, DueMark, Float, Operation, RepetitionFacts, Request};
use crate::types::TransferId;

const MIDNIGHT: u64 = NOON + DAY_MS / 2;
const YEAR_MS: u64 = 365 * DAY_MS;

fn transfer(id: u128, from: &str, to: &str, amount: u64) -> Leg {
    let payment = payment(id, from, amount, Details::default());
    Described { request: Request { to: account(to), ..payment.request }, ..payment }.into()
}

fn send_leg(home: &mut Home, leg: Leg) -> String {
    outcomes(&home.submit_legs([ticket(0)], &[leg], false)).concat()
}

fn repeat(home: &mut Home, leg: Leg, time_ms: u64, facts: RepetitionFacts) -> String {
    outcomes(&home.execute(1, &Order::Legs { legs: vec![leg], together: false }.repeated(time_ms, facts))).concat()
}

/// Sets all clocks that A knows, while its steady clock shows `steady_ms`.
fn set_clocks(sites: &mut Sites, steady_ms: u64, ms: u64) -> &mut Home {
    let home = sites.running("A");
    home.set_now(Deadline(steady_ms));
    home.keep_time(ms);
    for other in NODES.map(node) {
        home.hear_clocks(other, &[(other, ms)].into());
    }
    home
}

/// Returns the time and the details of the last entry in a log.
fn last_entry(home: &Home) -> (u64, Details) {
    let (time_ms, details) = home.local.time_and_details_of(home.last_seq());
    (time_ms.unwrap(), details.cloned().unwrap_or_default())
}

#[test]
fn f2_a_sale_before_the_due_refill_counts_for_the_new_period_at_any_site() {
    for (site, part) in [("A", "gift-1@A"), ("B", "gift-1..A@B")] {
        run(|sites| {
            assert_eq!(set(at(sites, "A", NOON), 1, "gift-1@A", Schedule::Refill(daily(60))), "approved");
            assert_eq!(pay(at(sites, site, MIDNIGHT - 1), 2, part, 5, Details::default()), "approved");
            settle(sites, &NODES);
            assert_eq!(pay(at(sites, site, MIDNIGHT), 3, part, 8, Details::default()), "approved");
            work(sites, MIDNIGHT);
            assert_eq!(total(sites, "gift-1@A"), 52, "{site}");
            work(sites, MIDNIGHT + DAY_MS);
            assert_eq!(total(sites, "gift-1@A"), 60, "{site}");
        });
    }
}

#[test]
fn f2_a_sale_just_after_a_reopening_is_not_refilled() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, "plan@A", 20, Details::default()), "approved");
        assert_eq!(send(at(sites, "A", NOON), order(3, "plan@A", Some(AccountState::Frozen))), "approved");
        work(sites, MIDNIGHT);
        let later = NOON + DAY_MS;
        assert_eq!(send(at(sites, "A", later), order(4, "plan@A", Some(AccountState::Open))), "approved");
        assert_eq!(pay(at(sites, "A", later), 5, "plan@A", 30, Details::default()), "approved");
        work(sites, later);
        assert_eq!(total(sites, "plan@A"), 20);
    });
}

#[test]
fn f4_an_empty_source_of_a_refill_with_up_to_hides_no_other() {
    run(|sites| {
        assert_eq!(pay(at(sites, "A", NOON), 1, "pool@A", 200, Details::default()), "approved");
        let up_to = Refill { up_to: true, ..daily(50) };
        assert_eq!(set(at(sites, "A", NOON), 2, "gift-2@A", Schedule::Refill(up_to)), "approved");
        assert_eq!(set(at(sites, "A", NOON), 3, "plan@A", Schedule::Refill(daily(50))), "approved");
        work(sites, NOON + 1_000);
        let due = sites.running("A").due_work();
        let named = [due.refills, due.spent_sources].map(|one| (one.count, one.example.unwrap().0));
        assert_eq!(named, [(1, account("plan@A")), (1, account("gift-2@A"))]);
    });
}

#[test]
fn e3_an_expired_account_takes_money_for_its_successor_while_that_can_be_paid() {
    run(|sites| {
        end_first_card(sites);
        assert_eq!(send(at(sites, "A", NOON), replace(2, "gift-1@A", "gift-2@A")), "approved");
        assert_eq!(send_leg(at(sites, "A", END), transfer(3, "pool@A", "gift-1@A", 7)), "approved");
        assert_eq!(sites.at("A").spendable(account("gift-2@A")), Some(Amount::new(5 + 30 + 7)));
        assert_eq!(set(at(sites, "A", END), 4, "gift-2@A", Schedule::End(End::At(END))), "approved");
        assert_eq!(send_leg(at(sites, "A", END), transfer(5, "pool@A", "gift-1@A", 7)), "account_expired");
    });
}

#[test]
fn e3_e8_the_debt_of_a_swept_card_is_reported_and_can_be_paid_and_no_more() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "gift-2@A", Schedule::End(End::At(END))), "approved");
        settle(sites, &NODES);
        let shop = at(sites, "B", NOON);
        shop.set_floats(vec![Float::new(account("pool@B"), Amount::new(20))]);
        for peer in ["A", "C"] {
            drop(shop.set_link(node(peer), false));
        }
        let mut sale = transfer(2, "gift-2..A@B", "shop@B", 4);
        sale.manner.is_alone = true;
        sale.allowance.may_borrow = true;
        assert_eq!(send_leg(shop, sale), "approved");
        work_with(sites, END + GRACE, 0, &["A", "C"]);
        sites.catch_up("B");
        work(sites, END + GRACE + 10_000);
        assert_eq!(sites.running("A").due_work().mistimed, [(account("gift-2@A"), OverdueReason::OwesAdvance)]);
        let later = END + 2 * GRACE;
        for (id, amount, outcome) in
            [(3, 5, "account_expired"), (4, 3, "approved"), (5, 2, "account_expired"), (6, 1, "approved")]
        {
            assert_eq!(send_leg(at(sites, "A", later), transfer(id, "pool@A", "gift-2..A@B", amount)), outcome, "{id}");
        }
        work(sites, later);
        assert_eq!(total(sites, "pool@B"), 200);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn e8_after_a_leap_of_the_clocks_a_refill_is_reported_until_it_gets_a_next_time() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        work(sites, NOON + YEAR_MS);
        assert!(sites.running("A").due_work().is_empty());
        let steady_ms = YEAR_MS + 10_000;
        set_clocks(sites, steady_ms, NOON).pass_deadlines();
        let due = sites.running("A").due_work();
        assert_eq!((due.refills.count, due.mistimed), (1, vec![(account("plan@A"), OverdueReason::NextTooLate)]));
        let repair = Refill { wanted_next_ms: Some(MIDNIGHT), ..daily(50) };
        assert_eq!(set(sites.running("A"), 2, "plan@A", Schedule::Refill(repair)), "approved");
        settle(sites, &NODES);
        assert!(sites.running("A").due_work().is_empty());
        assert_eq!(sites.at("B").refill_of(account("plan@A")).unwrap().next_ms, MIDNIGHT);
    });
}

#[test]
fn e8_a_term_from_before_the_first_entry_is_reported_and_not_swept() {
    run(|sites| {
        assert_eq!(pay(at(sites, "A", NOON), 1, "pool@A", 1, Details::default()), "approved");
        settle(sites, &NODES);
        let home = set_clocks(sites, 0, NOON - YEAR_MS);
        assert_eq!(send(home, order(2, "gift-3@A", None)), "approved");
        assert_eq!(send_leg(home, transfer(3, "pool@A", "gift-3@A", 9)), "approved");
        // An end that a client has named is right, whatever the date of its entry.
        assert_eq!(set(home, 4, "gift-2@A", Schedule::End(End::At(NOON - DAY_MS))), "approved");
        work(sites, NOON + 1_000);
        work(sites, NOON + 2 * GRACE);
        assert_eq!([total(sites, "gift-3@A"), total(sites, "gift-2@A")], [9, 0]);
        assert_eq!(sites.running("A").due_work().mistimed, [(account("gift-3@A"), OverdueReason::WrongTerm)]);
        let repair = Schedule::End(End::At(MIDNIGHT + DAY_MS));
        assert_eq!(set(at(sites, "A", NOON + 3 * GRACE), 5, "gift-3@A", repair), "approved");
        settle(sites, &NODES);
        work(sites, NOON + 3 * DAY_MS);
        assert_eq!(total(sites, "gift-3@A"), 0);
    });
}

#[test]
fn e9_a_refill_and_the_refund_of_a_sweep_are_not_dated_by_a_clock_that_is_behind() {
    run(|sites| {
        let behind = tell_time(sites.at("A"), NOON - DAY_MS, NOON);
        assert_eq!(set(behind, 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        let (time_ms, details) = last_entry(behind);
        assert_eq!((time_ms, details.due), (NOON, Some(DueMark::Refill)));
        let refund = |from: &str, swept_ms| {
            let details = Details::new("", "", Some(TransferId::from_parts(swept_ms, 1))).unwrap();
            let action = payment(2, from, 5, Details::default()).request.action(None);
            behind.earliest_date_ms(&Operation { id: 2.into(), action }, &details)
        };
        assert_eq!([refund("gift-rest@C", NOON + YEAR_MS), refund("gift-rest@C", 0)], [NOON + YEAR_MS, NOON]);
        assert_eq!(refund("pool@A", NOON + YEAR_MS), 0);
    });
}

#[test]
fn r19_a_repeated_refill_keeps_its_mark_and_pays_its_period() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, "plan@A", 45, Details::default()), "approved");
        let facts = RepetitionFacts { is_refill: true, is_own: false };
        let home = at(sites, "A", MIDNIGHT + 5);
        assert_eq!(repeat(home, transfer(3, "pool@A", "plan@A", 30), MIDNIGHT, facts), "approved");
        assert_eq!(last_entry(home).1.due, Some(DueMark::Refill));
        work(sites, MIDNIGHT + 1_000);
        assert_eq!(total(sites, "plan@A"), 35);
    });
}

#[test]
fn b8_a_node_repeats_its_own_ids_although_they_are_ahead_of_its_clock() {
    run(|sites| {
        let id = TransferId::from_parts(NOON + DAY_MS, 1).into();
        let mut send = |is_own| {
            let facts = RepetitionFacts { is_refill: false, is_own };
            repeat(at(sites, "A", NOON), transfer(id, "pool@A", "plan@A", 1), NOON + DAY_MS, facts)
        };
        assert_ne!(send(false), "approved");
        assert_eq!(send(true), "approved");
    });
}
