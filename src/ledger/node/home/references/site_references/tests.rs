use super::*;
use crate::ledger::node::home::references::{KEPT_BLOCKS, KEPT_IF_OLD};
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{answer, node, ticket};
use crate::ledger::requests::past::Described;
use crate::ledger::{
    AccountOrder, AccountState, Action, Approval, Change, Deadline, Details, LEVEL_WITH_KEYS, Operation, ReferenceKind,
    Wait,
};
use crate::types::{Amount, Seq};

const SPREAD: &[(&str, u64)] = &[("card@A", 30), ("card..A@B", 30), ("card..A@C", 30)];

/// Returns a payment of an order, with what an index at the height `reached` knows of it.
fn order(sites: &Sites, (id, part, amount): (u128, &str, u64), reached: u64) -> Described {
    let mut order = payment(id, part, amount, Details::new("order-1", "", None).unwrap());
    order.past = sites.past(&order, Height(reached));
    order
}

#[test]
fn s10_a_site_pays_no_order_that_the_home_settled_a_moment_ago() {
    Sites::run(SPREAD, |sites| {
        assert_eq!(sites.pay("A", &order(sites, (1, "card@A", 5), 0)), "approved");
        sites.settle(&["A"]);
        sites.catch_up("B");
        assert_eq!(sites.pay("B", &order(sites, (2, "card..A@B", 5), 0)), "NotReady", "the index is behind");
        assert_eq!(sites.pay("B", &order(sites, (2, "card..A@B", 6), 1)), "Conflict");
        let again = order(sites, (2, "card..A@B", 5), 1);
        let first = Approval { origin: node("A"), seq: Seq(1), height: Some(Height(1)) };
        assert_eq!(answer(&sites.at("B").submit_described([(ticket(0), &again)])), Some(Answer::Approved(first)));
    });
}

#[test]
fn s10_no_site_pays_an_order_that_another_one_paid_while_the_home_was_down() {
    Sites::run(SPREAD, |sites| {
        let first = order(sites, (1, "card..A@B", 5), 0);
        let effects = sites.at("B").submit_described([(ticket(0), &first)]);
        assert!(sites.running("B").pending.is_settling(), "the others learn of it soon: {effects:?}");
        assert_eq!(sites.pay("B", &order(sites, (2, "card..A@B", 5), 0)), "paid_before");
        sites.settle(&["B"]);
        for (site, part) in [("A", "card@A"), ("C", "card..A@C")] {
            sites.catch_up(site);
            let early = order(sites, (1, part, 5), 0);
            let effects = sites.running(site).submit_described([(ticket(0), &early)]);
            assert_eq!(outcomes(&effects), ["paid_before"], "{site} does not wait for its index");
            sites.restart(site);
            assert_eq!(sites.pay(site, &early), "NotReady", "{site}");
            assert_eq!(sites.pay(site, &order(sites, (1, part, 5), 1)), "paid_before", "{site}");
        }
    });
}

#[test]
fn s10_an_order_that_waits_for_money_is_not_paid_if_the_block_has_it() {
    for (amount, outcome) in [(5, "paid_before"), (6, "Conflict")] {
        for [(first, paid), (second, waits)] in
            [[("A", "card@A"), ("B", "card..A@B")], [("B", "card..A@B"), ("A", "card@A")]]
        {
            Sites::run(&[(paid, 30), (waits, 0)], |sites| {
                assert_eq!(sites.pay(first, &order(sites, (1, paid, 5), 0)), "approved");
                let mut top_up = payment(2, paid, 10, Details::default());
                top_up.request.to = waits.parse().unwrap();
                assert_eq!(sites.pay(first, &top_up), "approved");
                assert_eq!(sites.pay(second, &order(sites, (3, waits, amount), 0)), "", "it waits");
                sites.settle(&[first]);
                assert_eq!(outcomes(&sites.catch_up(second)), [outcome]);
                assert_eq!(sites.running(second).log().len(), 0);
            });
        }
    }
}

#[test]
fn s10_a_home_that_resumes_after_the_deadline_refuses_the_order_that_another_site_has_taken() {
    Sites::run(SPREAD, |sites| {
        let stuck = Described { until: Deadline(1_000), ..order(sites, (1, "card@A", 5), 0) };
        assert_eq!(sites.pay("B", &order(sites, (2, "card..A@B", 5), 0)), "approved");
        let home = sites.at("A");
        home.set_now(Deadline(5_000));
        assert_eq!(outcomes(&home.submit_described([(ticket(0), &stuck)])), ["too_late"]);
    });
}

#[test]
fn s11_sites_that_were_cut_off_both_pay_and_each_repeats_its_own_answer() {
    Sites::run(SPREAD, |sites| {
        let orders = [("A", (1, "card@A", 5)), ("B", (2, "card..A@B", 5))];
        for (site, asked) in orders {
            assert_eq!(sites.pay(site, &order(sites, asked, 0)), "approved");
        }
        sites.settle(&["A", "B"]);
        sites.catch_up("B");
        for (site, asked) in orders {
            assert_eq!(sites.pay(site, &order(sites, asked, 1)), "approved");
            assert_eq!(sites.running(site).log().len(), 0);
        }
    });
}

#[test]
fn s1_ordinary_accounts_with_two_dots_have_references_of_their_own() {
    Sites::run(&[("tips..A@B", 30), ("tips..A@C", 30)], |sites| {
        assert_eq!(sites.pay("B", &order(sites, (1, "tips..A@B", 5), 0)), "approved");
        sites.settle(&["B"]);
        sites.catch_up("C");
        assert_eq!(sites.pay("C", &order(sites, (2, "tips..A@C", 5), 1)), "approved");
    });
}

/// Returns a hold with the reference `order-1`, which names this kind of request.
fn hold(id: u128, part: &str, kind: ReferenceKind) -> Described {
    let mut hold = payment(id, part, 5, Details::new("order-1", "", None).unwrap().held_until(u64::MAX).naming(kind));
    hold.past.reached = Height(1);
    hold
}

#[test]
fn k1_a_hold_and_its_charge_each_use_the_reference_once_at_all_sites() {
    Sites::run(SPREAD, |sites| {
        sites.change("B", Change::Level(LEVEL_WITH_KEYS));
        assert_eq!(sites.pay("B", &hold(1, "card..A@B", ReferenceKind::Hold)), "approved");
        assert_eq!(sites.pay("B", &hold(2, "card..A@B", ReferenceKind::Hold)), "paid_before");
        let mut charge = order(sites, (3, "card..A@B", 5), 1);
        charge.details.from_hold = Some(1.into());
        assert_eq!(sites.pay("B", &charge), "approved");
        sites.settle(&["B"]);
        sites.catch_up("C");
        // The index lacks the last block.
        let elsewhere = hold(4, "card..A@C", ReferenceKind::Hold);
        assert_eq!(outcomes(&sites.running("C").submit_described([(ticket(0), &elsewhere)])), ["paid_before"]);
    });
}

#[test]
fn k2_the_reference_of_a_hold_of_an_earlier_release_counts_for_nothing() {
    Sites::run(SPREAD, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        for (id, kind) in [(1, ReferenceKind::Payment), (2, ReferenceKind::Payment), (3, ReferenceKind::Hold)] {
            assert_eq!(sites.pay("A", &hold(id, "card@A", kind)), "approved");
        }
    });
}

#[test]
fn k1_a_freeze_does_not_wait_for_the_index_and_a_reopening_does() {
    Sites::run(SPREAD, |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        sites.restart("A");
        let mut change = |id: u128, state, reference| {
            let (subject, texts) = ((id.into(), account("card@A"), Some(state)), Details::new(reference, "", None));
            let order = AccountOrder::new(subject, Wait::Local, texts.unwrap());
            outcomes(&sites.at("A").submit_account_order(ticket(0), &order)).concat()
        };
        assert_eq!(change(1, AccountState::Frozen, "lost"), "approved");
        assert_eq!(change(2, AccountState::Frozen, "lost"), "paid_before");
        assert_eq!(change(3, AccountState::Open, "lost"), "Conflict");
        assert_eq!(change(4, AccountState::Open, "found"), "NotReady");
    });
}

#[test]
fn old_payments_of_other_sites_are_left_to_the_index() {
    let action = Action::Transfer { from: account("card..A@B"), to: account("B"), amount: Amount::new(1) };
    let used = Used::new(Seq(1), &Operation { id: 1.into(), action }, &Details::default());
    let after_payments = |blocks_apart: u64| {
        let mut table = SiteReferences::default();
        for number in 1..=5_000 {
            let height = Some(Height(number * blocks_apart));
            table.add((account("card@A"), number.to_string().into()), Used { height, ..used });
        }
        (table.by_reference.len(), table.since.0 / blocks_apart)
    };
    assert_eq!(after_payments(1), (5_000, 0));
    assert_eq!(after_payments(KEPT_BLOCKS), (KEPT_IF_OLD, 5_000 - KEPT_IF_OLD as u64));
}
