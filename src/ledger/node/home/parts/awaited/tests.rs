use std::collections::BTreeSet;

use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{node, ticket};
use crate::ledger::node::home::{Home, HomeAction};
use crate::ledger::{Details, Leg, Manner};
use crate::types::codec;

type Effects = Vec<Effect<HomeAction>>;

const AT_B: &str = "alice..A@B";

/// Runs a test in which the peers of B answer within 200 ms.
fn with_far_peers(opening: &[(&str, u64)], test: impl Fn(&mut Sites)) {
    Sites::run(opening, |sites| {
        sites.running("B").set_peer_timeout(200);
        test(sites);
    });
}

fn pay_at_b(sites: &mut Sites, id: u128, amount: u64) -> Effects {
    sites.running("B").submit_described([(ticket(0), &payment(id, AT_B, amount, Details::default()))])
}

/// Returns the messages to other nodes and roles in these effects.
fn requests(effects: &Effects) -> Vec<String> {
    let describe = |effect: &Effect<HomeAction>| match effect {
        Effect::Act(HomeAction::Pull(site, lacks)) if lacks[0].awaits_move => Some(format!("await {site}")),
        Effect::Act(HomeAction::Pull(site, _)) => Some(format!("pull {site}")),
        Effect::Act(HomeAction::Settle(None)) => Some("settle".to_owned()),
        Effect::Act(HomeAction::Settle(Some(_))) => Some("collect".to_owned()),
        Effect::Act(HomeAction::OfferAgain) => Some("offer again".to_owned()),
        Effect::Act(HomeAction::GiveUpSettlement) => Some("give up".to_owned()),
        _ => None,
    };
    effects.iter().filter_map(describe).collect()
}

/// Returns the marked request of B for money of Alice at A.
fn marked(lacks: u64) -> Lack {
    let lacks = Amount::new(lacks);
    Lack { to: account(AT_B), from: account("alice@A"), has: Amount::ZERO, lacks, id: 1.into(), awaits_move: true }
}

fn pass_time(home: &mut Home, now_ms: u64) -> Effects {
    home.set_now(Deadline(now_ms));
    home.pass_deadlines()
}

fn left_at_a(sites: &mut Sites) -> u64 {
    sites.running("A").spendable(account("alice@A")).unwrap().units()
}

#[test]
fn s13_a_first_visit_takes_one_request_one_move_and_no_collection() {
    with_far_peers(&[("alice@A", 100)], |sites| {
        let effects = pay_at_b(sites, 1, 10);
        assert_eq!(requests(&effects), ["await A", "settle"]);
        assert!(effects.contains(&Effect::Act(HomeAction::Pull(node("A"), vec![marked(10)]))));
        assert_eq!(sites.running("A").pulled(node("B"), &[marked(10)]), [], "the part is not settled");

        sites.settle(&["B"]);
        assert_eq!(sites.running("B").collection_done(0, None), [], "B does not ask again");
        assert_eq!(requests(&sites.catch_up("A")), ["settle"]);

        sites.settle(&["A"]);
        let effects = sites.catch_up("B");
        assert_eq!(outcomes(&effects), ["approved"]);
        assert!(requests(&effects).is_empty());
        assert_eq!(left_at_a(sites), 50);
    });
}

#[test]
fn s13_an_order_collects_unless_one_far_site_has_all_that_it_lacks() {
    let opening = [("alice@A", 100), (AT_B, 0), ("alice..A@C", 30)];
    with_far_peers(&opening, |sites| assert_eq!(requests(&pay_at_b(sites, 1, 100)), ["await A"]));
    with_far_peers(&opening, |sites| assert_eq!(requests(&pay_at_b(sites, 1, 101)), ["pull A", "pull C", "collect"]));
    Sites::run(&opening, |sites| assert_eq!(requests(&pay_at_b(sites, 1, 100)), ["pull A", "collect"]));

    with_far_peers(&opening, |sites| {
        drop(sites.running("B").set_link(node("A"), false));
        assert_eq!(requests(&pay_at_b(sites, 1, 100)), ["pull A", "collect"]);
    });
    with_far_peers(&opening, |sites| {
        drop(pay_at_b(sites, 1, 10));
        assert_eq!(requests(&pay_at_b(sites, 2, 10)), ["pull A", "collect"], "a second order of the account");
    });
}

#[test]
fn s13_at_a_voter_an_order_that_would_be_paid_in_part_collects_at_once() {
    for (price, expected) in [(100, &["await A"][..]), (101, &["pull A", "collect"])] {
        with_far_peers(&[("alice@A", 100), (AT_B, 0)], |sites| {
            let request = payment(1, AT_B, price, Details::default()).request;
            let leg = Leg { manner: Manner::UP_TO, ..Leg::plain(request, Deadline::NEVER) };
            assert_eq!(requests(&sites.running("B").submit_legs((0..).map(ticket), &[leg], false)), expected);
        });
    }
}

#[test]
fn s13_an_overdue_move_is_followed_by_a_collection() {
    with_far_peers(&[("alice@A", 100), (AT_B, 0)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        assert_eq!(pass_time(sites.running("B"), 599), [], "a hedge has no other site to ask");
        assert_eq!(requests(&pass_time(sites.running("B"), 600)), ["pull A", "collect"]);
    });

    with_far_peers(&[("alice@A", 100), (AT_B, 0), ("alice..A@C", 30)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        assert_eq!(requests(&pass_time(sites.running("B"), 500)), ["pull A", "pull C", "collect"]);
    });
}

#[test]
fn s13_the_collection_after_an_overdue_move_does_not_wait_for_the_settlement_of_the_opening() {
    with_far_peers(&[("alice@A", 100)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        assert_eq!(requests(&pass_time(sites.running("B"), 600)), ["give up", "collect"]);
    });
}

#[test]
fn s13_a_giver_that_goes_offline_ends_the_wait() {
    with_far_peers(&[("alice@A", 100), (AT_B, 0)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        assert_eq!(requests(&sites.running("B").set_link(node("A"), false)), ["pull A", "collect"]);
    });
}

#[test]
fn s13_a_sale_at_the_giver_ends_the_wait_and_only_a_collection_refuses() {
    with_far_peers(&[("alice@A", 100), (AT_B, 0)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        drop(sites.running("A").submit_described([(ticket(0), &payment(2, "alice@A", 100, Details::default()))]));
        assert_eq!(requests(&sites.running("A").pulled(node("B"), &[marked(10)])), ["settle"]);

        sites.settle(&["A"]);
        let effects = sites.catch_up("B");
        assert!(outcomes(&effects).is_empty());
        assert_eq!(requests(&effects), ["collect"]);
        assert_eq!(outcomes(&sites.running("B").collection_done(1, Some(&BTreeSet::new()))), ["insufficient_funds"]);
    });
}

#[test]
fn s13_an_order_asks_again_if_another_one_has_spent_what_it_counted_on() {
    with_far_peers(&[("alice@A", 20), (AT_B, 10), ("bob@C", 1)], |sites| {
        drop(pay_at_b(sites, 1, 25));
        assert_eq!(outcomes(&pay_at_b(sites, 2, 4)), ["approved"]);

        drop(sites.running("C").submit_described([(ticket(0), &payment(3, "bob@C", 1, Details::default()))]));
        sites.settle(&["C"]);
        assert_eq!(requests(&sites.catch_up("B")), ["pull A", "collect"]);
    });
}

#[test]
fn s13_the_collections_of_other_orders_do_not_count_as_failed_requests() {
    with_far_peers(&[("alice@A", 100), (AT_B, 0)], |sites| {
        drop(pay_at_b(sites, 1, 10));
        for _ in 0..20 {
            assert_eq!(sites.running("B").collection_done(1, Some(&BTreeSet::new())), []);
        }
    });
}

#[test]
fn s13_both_sites_offer_their_logs_again_during_a_settlement() {
    with_far_peers(&[("alice@A", 100)], |sites| {
        for site in ["A", "B"] {
            drop(sites.running(site).settle());
        }
        assert_eq!(requests(&pay_at_b(sites, 1, 10)), ["await A", "offer again"]);

        sites.settle(&["B"]);
        sites.catch_up("A");
        assert_eq!(requests(&sites.running("A").pulled(node("B"), &[marked(10)])), ["offer again"]);
    });
}

#[test]
fn s4_a_far_voter_refuses_a_first_visit_without_opening_its_part() {
    with_far_peers(&[("alice@A", 100)], |sites| {
        assert_eq!(requests(&pay_at_b(sites, 1, 101)), ["collect"]);
        assert_eq!(outcomes(&sites.running("B").collection_done(1, Some(&BTreeSet::new()))), ["insufficient_funds"]);
        assert_eq!(sites.running("B").log().len(), 0);

        // The refusal is final, also after the part has been opened.
        drop(pay_at_b(sites, 2, 10));
        sites.settle(&["B"]);
        assert_eq!(outcomes(&pay_at_b(sites, 1, 101)), ["insufficient_funds"]);
    });
}

#[test]
fn s4_a_delayed_opening_follows_the_block_that_brings_the_money() {
    with_far_peers(&[("alice@A", 100), ("bob@C", 1)], |sites| {
        drop(pay_at_b(sites, 1, 101));
        let mut top_up = payment(2, "bob@C", 1, Details::default());
        top_up.request.to = account("alice@A");
        drop(sites.running("C").submit_described([(ticket(0), &top_up)]));

        sites.settle(&["C"]);
        assert_eq!(requests(&sites.catch_up("B")), ["await A", "offer again"]);
        assert_eq!(requests(&sites.running("B").collection_done(1, Some(&BTreeSet::new()))), ["settle"]);
        assert_eq!(sites.running("B").log().len(), 1);
    });
}

/// Makes a block with a sale of Bob at C, and lets A apply it.
fn pass_another_block(sites: &mut Sites) {
    drop(sites.running("C").submit_described([(ticket(0), &payment(9, "bob@C", 1, Details::default()))]));
    sites.settle(&["C"]);
    sites.catch_up("A");
}

#[test]
fn s14_a_marked_request_outlasts_other_blocks_for_the_budget_of_a_till() {
    for (now_ms, left) in [(BUDGET_MS - 1, 50), (BUDGET_MS, 100)] {
        with_far_peers(&[("alice@A", 100), ("bob@C", 1)], |sites| {
            drop(pay_at_b(sites, 1, 10));
            drop(sites.running("A").pulled(node("B"), &[marked(10), marked(10)]));
            sites.running("A").set_now(Deadline(now_ms));
            pass_another_block(sites);

            sites.settle(&["B"]);
            sites.catch_up("A");
            assert_eq!(left_at_a(sites), left);
        });
    }
}

#[test]
fn s14_a_marked_request_that_has_overtaken_the_money_is_decided_after_its_block() {
    with_far_peers(&[("alice@A", 0), (AT_B, 0), ("bob@C", 100)], |sites| {
        let mut top_up = payment(2, "bob@C", 100, Details::default());
        top_up.request.to = account("alice@A");
        drop(sites.running("C").submit_described([(ticket(0), &top_up)]));
        sites.settle(&["C"]);
        sites.catch_up("B");

        assert_eq!(requests(&pay_at_b(sites, 1, 10)), ["await A"]);
        assert_eq!(sites.running("A").pulled(node("B"), &[marked(10)]), []);
        assert_eq!(requests(&sites.catch_up("A")), ["settle"]);
        assert_eq!(left_at_a(sites), 50);
    });
}

#[test]
fn s14_the_requests_of_one_site_displace_none_of_another() {
    with_far_peers(&[("alice@A", 100)], |sites| {
        let flood = vec![Lack { to: account("alice..A@C"), ..marked(1) }; LACKS_MAX];
        for _ in 0..2 {
            drop(sites.running("A").pulled(node("C"), &flood));
        }
        assert_eq!(sites.running("A").early_lacks.0[&node("C")].len(), LACKS_MAX);

        drop(pay_at_b(sites, 1, 10));
        drop(sites.running("A").pulled(node("B"), &[marked(10)]));
        sites.settle(&["B"]);
        sites.catch_up("A");
        assert_eq!(left_at_a(sites), 50);
    });
}

#[test]
fn a_request_without_the_mark_has_no_bytes_for_it() {
    let encode = |awaits_move| {
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &Lack { awaits_move, ..marked(1) });
        assert_eq!(codec::decode::<Lack>(&bytes).unwrap().awaits_move, awaits_move);
        String::from_utf8_lossy(&bytes).contains("awaits_move")
    };
    assert_eq!([false, true].map(encode), [false, true]);
}
