//! Tests of a customer who has borrowed at B, and then pays elsewhere before B has collected.

use crate::ledger::node::home::Home;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{node, ticket};
use crate::ledger::{Change, Details, Float, LEVEL_NEWEST, Leg, Manner, Order, Paid, RepetitionFacts};
use crate::types::Amount;

const ANN: &str = "ann@A";

/// The id of Ann's hold of 10.
const HOLD: u128 = 1;

/// Runs a test in which Ann has 15 at A besides her hold, and all sites know that she has borrowed `owed` at B.
fn run(owed: u64, test: impl Fn(&mut Sites)) {
    let opening = [(ANN, 25), ("bob@A", 50), ("float@B", 100), ("cash@C", 50)];
    Sites::run(&opening, |sites| {
        sites.change("A", Change::Level(LEVEL_NEWEST));
        assert_eq!(decide(sites.at("A"), &[hold(HOLD, 10)]), ["approved"]);

        sites.catch_up("B");
        let lender = sites.at("B");
        lender.set_floats(vec![Float::new(account("float@B"), Amount::new(100))]);
        drop(["A", "C"].map(|peer| lender.set_link(node(peer), false)));
        let mut borrowed = sale(2, "ann..A@B", owed);
        borrowed.manner.is_alone = true;
        borrowed.allowance.may_borrow = true;
        assert_eq!(decide(lender, &[borrowed]), ["approved"]);

        sites.settle(&["A", "B"]);
        sites.catch_up("C");
        test(sites);
    });
}

fn sale(id: u128, payer: &str, amount: u64) -> Leg {
    payment(id, payer, amount, Details::default()).into()
}

fn transfer(id: u128, from: &str, to: &str, amount: u64) -> Leg {
    let mut leg = sale(id, from, amount);
    leg.payment.request.to = account(to);
    leg
}

fn hold(id: u128, amount: u64) -> Leg {
    payment(id, ANN, amount, Details::default().held_until(u64::MAX)).into()
}

fn charge(id: u128, amount: u64) -> Leg {
    payment(id, ANN, amount, Details::default().out_of(HOLD.into())).into()
}

/// Returns the outcomes of an order, after a collection if it needs one.
fn decide(home: &mut Home, legs: &[Leg]) -> Vec<String> {
    let mut effects = home.submit_legs((0..).map(ticket), legs, legs.len() > 1);
    effects.extend(home.collection_done(u64::MAX - 1, Some(&[].into())));
    outcomes(&effects)
}

fn free(sites: &mut Sites, name: &str) -> u64 {
    sites.running("A").spendable(account(name)).unwrap().units()
}

#[test]
fn a12_a_payment_or_hold_gets_only_what_the_debts_leave() {
    run(3, |sites| {
        let plain = sale(3, ANN, 13).payment.request;
        assert_eq!(outcomes(&sites.at("A").submit([(ticket(0), plain)])), [""; 0], "it waits for a collection");
        let collected = sites.running("A").collection_done(u64::MAX - 1, Some(&[].into()));
        assert_eq!(outcomes(&collected), ["insufficient_funds"]);

        assert_eq!(decide(sites.at("A"), &[sale(4, ANN, 13)]), ["insufficient_funds"]);
        assert_eq!(decide(sites.at("A"), &[hold(5, 13)]), ["insufficient_funds"]);
        assert_eq!(outcomes(&sites.at("A").submit_legs([ticket(0)], &[sale(6, ANN, 12)], false)), ["approved"]);
    });
}

#[test]
fn a12_a_refund_gets_only_what_the_debts_leave() {
    for (amount, expected) in [(13, "insufficient_funds"), (12, "approved")] {
        run(3, |sites| {
            let (by, paid) = (account("bob@A"), Amount::new(20));
            let mut refund = transfer(3, ANN, "bob@A", amount);
            refund.payment.details.refund_of = Some(9.into());
            refund.payment.past.reached = sites.running("A").bank().height();
            refund.payment.past.paid =
                Some(Paid { by, amount: paid, refunded: Amount::ZERO, by_this: false, pack_mark: None });

            assert_eq!(decide(sites.at("A"), &[refund]), [expected]);
        });
    }
}

#[test]
fn a12_a_partial_payment_takes_what_the_debts_leave() {
    run(3, |sites| {
        assert_eq!(decide(sites.at("A"), &[Leg { manner: Manner::UP_TO, ..sale(3, ANN, 15) }]), ["approved"]);
        assert_eq!(free(sites, ANN), 3);
    });
}

#[test]
fn a12_the_next_payer_of_a_list_pays_the_rest_at_once() {
    run(3, |sites| {
        let list = Leg { others: vec![sale(3, "bob@A", 20).payment], ..sale(3, ANN, 20) };
        assert_eq!(outcomes(&sites.at("A").submit_legs([ticket(0)], &[list], false)), ["approved"]);
        assert_eq!([free(sites, ANN), free(sites, "bob@A")], [3, 42]);
    });
}

#[test]
fn a12_the_legs_of_a_group_count_together() {
    let refused = ["together", "insufficient_funds"];
    run(3, |sites| assert_eq!(decide(sites.at("A"), &[sale(3, ANN, 7), sale(4, ANN, 6)]), refused));

    // She owes 5 more than she has free, so only the rest of a credit or of a released hold is hers to spend.
    for (amount, expected) in [(6, refused), (5, ["approved"; 2])] {
        for first in [transfer(3, "bob@A", ANN, 10), charge(3, 0)] {
            run(20, |sites| assert_eq!(decide(sites.at("A"), &[first.clone(), sale(4, ANN, amount)]), expected));
        }
    }
}

#[test]
fn a12_a_hold_can_be_replaced_by_one_that_is_no_larger() {
    for (owed, most) in [(25, 10), (3, 22)] {
        run(owed, |sites| {
            assert_eq!(decide(sites.at("A"), &[charge(3, 0), hold(4, most + 1)]), ["together", "insufficient_funds"]);
            assert_eq!(decide(sites.at("A"), &[charge(5, 0), hold(6, most)]), ["approved"; 2]);
        });
    }
}

#[test]
fn a12_debts_stop_no_charge_no_move_and_no_repeated_approval() {
    run(25, |sites| {
        assert_eq!(decide(sites.at("A"), &[charge(3, 10)]), ["approved"]);
        assert_eq!(decide(sites.at("A"), &[transfer(4, ANN, "ann..A@B", 5)]), ["approved"]);

        let lost = Order::Legs { legs: vec![sale(5, ANN, 10)], together: false };
        assert_eq!(outcomes(&sites.at("A").execute(1, &lost.repeated(0, RepetitionFacts::default()))), ["approved"]);
    });
}

#[test]
fn a15_a_repeated_approval_overdraws_whatever_is_owed_at_other_sites() {
    run(25, |sites| {
        let home = sites.at("A");
        home.set_floats(vec![Float::new(account("bob@A"), Amount::new(8))]);
        home.set_overdrafts(vec!["ann@A=5".parse().unwrap()]);

        // The first sale takes her 15 and the whole overdraft.
        for (id, amount, expected) in [(3, 20, "approved"), (4, 1, "insufficient_funds")] {
            let mut lost = sale(id, ANN, amount);
            lost.allowance.may_borrow = true;
            let order = Order::Legs { legs: vec![lost], together: false }.repeated(0, RepetitionFacts::default());

            let mut effects = home.execute(1, &order);
            effects.extend(home.collection_done(u64::MAX - 1, Some(&[].into())));
            assert_eq!(outcomes(&effects), [expected]);
        }
    });
}

#[test]
fn a12_two_sites_that_know_of_a_debt_can_each_count_on_the_funds_of_the_other() {
    run(15, |sites| {
        assert_eq!(decide(sites.at("C"), &[transfer(3, "cash@C", "ann..A@C", 15)]), ["approved"]);
        sites.settle(&["C"]);
        sites.catch_up("A");

        // She has 15 at each site and owes 15, so neither site declines her.
        for (id, site, part) in [(4, "A", ANN), (5, "C", "ann..A@C")] {
            assert_eq!(sites.at(site).whole_balance(account(ANN)).owed, Amount::new(15));
            assert_eq!(decide(sites.at(site), &[sale(id, part, 15)]), ["approved"]);
        }

        // Only her hold is left.
        sites.settle(&["A", "C"]);
        let balance = sites.running("A").whole_balance(account(ANN));
        assert_eq!([balance.total, balance.held, balance.owed].map(Amount::units), [10, 10, 15]);
    });
}

#[test]
fn a12_a_top_up_in_a_new_part_counts_against_the_debts() {
    run(20, |sites| {
        assert_eq!(decide(sites.at("C"), &[transfer(3, "cash@C", "ann..A@C", 8)]), ["approved"]);

        let mut submit = |id, amount| {
            let request = sale(id, "ann..A@C", amount).payment.request;
            outcomes(&sites.at("C").submit([(ticket(0), request)])).concat()
        };
        assert_eq!([submit(4, 4), submit(5, 3)], ["", "approved"]);
    });
}
