use crate::ledger::AccountState::{self, Closed, Frozen, Open};
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{node, ticket};
use crate::ledger::{Action, Change, Details, Lack, LogOffer, Operation, Removal, Wait};
use crate::types::{Amount, Seq};

const SPREAD: &[(&str, u64)] = &[("card@A", 30), ("card..A@B", 30), ("card..A@C", 30)];

/// Returns the outcome of a request for the state of `part`, at the node `site`.
fn set(sites: &mut Sites, site: &str, (id, part, state): (u128, &str, AccountState)) -> String {
    outcomes(&sites.at(site).set(ticket(0), (id.into(), account(part), state), Wait::Local)).concat()
}

fn pay(sites: &mut Sites, site: &str, id: u128, part: &str) -> String {
    sites.pay(site, &payment(id, part, 1, Details::default()))
}

#[test]
fn l9_a_freeze_counts_at_its_site_at_once_and_at_the_others_with_its_block() {
    Sites::run(SPREAD, |sites| {
        assert_eq!(set(sites, "B", (1, "card..A@B", Frozen)), "approved");
        assert_eq!([pay(sites, "B", 2, "card..A@B"), pay(sites, "A", 3, "card@A")], ["frozen", "approved"]);
        sites.settle(&["B"]);
        for (site, part) in [("A", "card@A"), ("B", "card..A@B"), ("C", "card..A@C")] {
            sites.catch_up(site);
            assert_eq!(pay(sites, site, 4, part), "frozen", "{site}");
        }
        // The other sites cannot undo it.
        assert_eq!(set(sites, "C", (5, "card..A@C", Open)), "not_frozen");
        assert_eq!(set(sites, "A", (5, "card@A", Open)), "approved");
        assert_eq!(pay(sites, "A", 6, "card@A"), "frozen");
        assert_eq!(set(sites, "B", (5, "card..A@B", Open)), "approved");
        sites.settle(&["A", "B"]);
        assert_eq!(pay(sites, "A", 7, "card@A"), "approved");
    });
}

#[test]
fn l9_a_home_that_reopens_while_it_is_cut_off_undoes_no_freeze_of_another_site() {
    // A block orders its entries by the names of their origins.
    for (home, card, remote_part) in [("A", "card@A", "card..A@B"), ("C", "card@C", "card..C@B")] {
        for blocks in [&[&[home, "B"][..]][..], &[&[home], &["B"]], &[&["B"], &[home]]] {
            Sites::run(&[(card, 30), (remote_part, 30)], |sites| {
                assert_eq!(set(sites, home, (1, card, Frozen)), "approved");
                sites.settle(&[home]);
                sites.catch_up("B");
                assert_eq!(
                    [set(sites, home, (2, card, Open)), set(sites, "B", (3, remote_part, Frozen))],
                    ["approved"; 2]
                );
                for (id, logs) in (4..).zip(blocks) {
                    sites.settle(logs);
                    sites.catch_up("B");
                    assert_eq!(pay(sites, "B", id, remote_part), "frozen", "{blocks:?}");
                }
                sites.catch_up(home);
                assert_eq!(pay(sites, home, 9, card), "frozen", "{blocks:?}");
            });
        }
    }
}

#[test]
fn l9_a_site_without_a_remote_part_opens_one_for_the_freeze_and_repeats_its_answer() {
    Sites::run(&[("card@A", 30)], |sites| {
        for _ in 0..2 {
            assert_eq!(set(sites, "B", (1, "card..A@B", Frozen)), "approved");
            assert_eq!((pay(sites, "B", 2, "card..A@B").as_str(), sites.at("B").log().len()), ("frozen", 2));
        }
        sites.settle(&["B"]);
        assert_eq!(set(sites, "B", (1, "card..A@B", Frozen)), "approved");
        assert_eq!((pay(sites, "B", 3, "card..A@B").as_str(), sites.at("B").log().len()), ("frozen", 0));
        sites.catch_up("C");
        assert_eq!(pay(sites, "C", 4, "card..A@C"), "frozen");
        assert_eq!(set(sites, "C", (5, "card..A@C", Open)), "not_frozen");
        assert_eq!(set(sites, "C", (6, "nobody..A@C", Frozen)), "unknown_account");
        assert_eq!(set(sites, "C", (7, "card..A@C", Closed)), "not_home");
        assert_eq!(sites.at("C").log().len(), 0);
    });
}

#[test]
fn l9_a_freeze_refuses_the_payment_that_waits_for_its_remote_part_and_outlasts_the_opening() {
    Sites::run(&[("card@A", 30)], |sites| {
        assert_eq!(pay(sites, "B", 1, "card..A@B"), "", "it waits");
        let opening = sites.running("B").offer();
        let frozen = sites.running("B").set(ticket(1), (2.into(), account("card..A@B"), Frozen), Wait::Local);
        assert_eq!(outcomes(&frozen), ["approved", "frozen"]);
        sites.settle_offers("B", [(node("B"), opening)]);
        assert_eq!((pay(sites, "B", 3, "card..A@B").as_str(), sites.at("B").log().len()), ("frozen", 1));
    });
}

#[test]
fn l9_an_heir_reopens_what_the_site_that_left_has_frozen() {
    Sites::run(SPREAD, |sites| {
        assert_eq!(set(sites, "C", (1, "card..A@C", Frozen)), "approved");
        sites.settle(&["C"]);
        sites.change("B", Change::Remove(Removal::new(node("C"), node("B"), 7.into(), [].into())));
        sites.restart("B");
        assert_eq!(set(sites, "B", (10, "card..A@B", Open)), "not_frozen");
        assert_eq!(pay(sites, "B", 11, "card..A@B"), "frozen");
        assert_eq!(set(sites, "B", (10, "card..A@C", Open)), "approved");
        assert_eq!(pay(sites, "B", 12, "card..A@B"), "approved");
        assert_eq!(set(sites, "B", (13, "card..A@C", Frozen)), "approved");
        assert_eq!(pay(sites, "B", 14, "card..A@B"), "frozen");
    });
}

#[test]
fn l9_a_closed_account_stays_closed_whatever_other_sites_do() {
    Sites::run(&[("card@A", 0)], |sites| {
        assert_eq!(
            [set(sites, "A", (1, "card@A", Closed)), set(sites, "B", (2, "card..A@B", Frozen))],
            ["approved"; 2]
        );
        sites.settle(&["B", "A"]);
        assert_eq!(sites.at("B").state_of(account("card@A")), Closed);
        assert_eq!(set(sites, "B", (3, "card..A@B", Open)), "approved");
        assert_eq!(pay(sites, "B", 4, "card..A@B"), "closed");
    });
}

#[test]
fn l9_a_site_that_has_missed_a_freeze_gets_no_money() {
    Sites::run(&[("card@A", 30)], |sites| {
        assert_eq!(set(sites, "B", (1, "card..A@B", Frozen)), "approved");
        sites.settle(&["B"]);

        let (from, to) = (account("card@A"), account("card..A@C"));
        let operations = vec![Operation { id: 9.into(), action: Action::Open { account: to } }];
        sites.at("B");
        sites.settle_offers("B", [(node("C"), LogOffer { first: Seq(1), operations, ..LogOffer::default() })]);
        sites.catch_up("A");
        let lack = Lack { to, from, has: Amount::ZERO, lacks: Amount::new(30), id: 5.into(), awaits_move: false };
        assert_eq!(sites.at("A").pulled(node("C"), &[lack]), []);
    });
}
