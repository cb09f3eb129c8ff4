//! Tests of the expiry date that a successor gets from the card that it replaces (C9, C10).

use super::*;
use crate::ledger::{RepetitionFacts, SiteLimits};

const OLD: &str = "gift-1@A";
const NEW: &str = "gift-2@A";
const LATER: u64 = NOON + 100 * DAY_MS;

fn set_end(sites: &mut Sites, id: u128, name: &str, end: End) {
    assert_eq!(set(at(sites, "A", NOON), id, name, Schedule::End(end)), "approved");
}

fn set_ends(sites: &mut Sites, old: End, new: End) {
    set_end(sites, 1, OLD, old);
    set_end(sites, 2, NEW, new);
    settle(sites, &NODES);
}

fn end_at(sites: &mut Sites, site: &str, name: &str) -> End {
    sites.running(site).expires_ms(account(name)).into()
}

#[test]
fn c9_the_successor_gets_the_later_date_at_once_at_any_site() {
    let (soon, later) = (End::At(END), End::At(LATER));
    let cases =
        [(later, soon, later), (soon, later, later), (End::Never, soon, End::Never), (soon, End::Never, End::Never)];
    for (old, new, expected) in cases {
        for (site, part) in [("A", OLD), ("C", "gift-1..A@C")] {
            run(|sites| {
                set_ends(sites, old, new);
                assert_eq!(send(at(sites, site, NOON), replace(3, part, NEW)), "approved");
                sites.at(site);
                assert_eq!(end_at(sites, site, NEW), expected);

                work(sites, END + GRACE);
                assert_eq!(NODES.map(|site| end_at(sites, site, NEW)), [expected; 3]);
                assert_eq!([total(sites, NEW), total(sites, "gift-rest@C")], [55, 0]);
            });
        }
    }
}

#[test]
fn c9_a_repeated_replacement_undoes_no_later_change_of_the_date() {
    run(|sites| {
        set_ends(sites, End::Never, End::At(END));
        assert_eq!(send(at(sites, "A", NOON), replace(3, OLD, NEW)), "approved");
        set_end(sites, 4, NEW, End::At(LATER));

        for (id, site, part) in [(3, "A", OLD), (5, "A", OLD), (6, "B", "gift-1..A@B")] {
            assert_eq!(send(at(sites, site, NOON), replace(id, part, NEW)), "approved");
            settle(sites, &NODES);
            assert_eq!(end_at(sites, "A", NEW), End::At(LATER), "{id}");
        }
    });
}

#[test]
fn c9_the_repetition_of_a_lost_replacement_leaves_the_date_to_its_own_row() {
    run(|sites| {
        set_ends(sites, End::Never, End::At(END));
        let lost = Order::Account(replace(3, OLD, NEW).into()).repeated(NOON, RepetitionFacts::default());
        assert_eq!(outcomes(&at(sites, "A", NOON).execute(1, &lost)), ["approved"]);
        assert_eq!(end_at(sites, "A", NEW), End::At(END));
    });
}

/// Runs a test in which the limited site C has replaced a card that lasts until `LATER` by one that ends at `END`.
fn run_with_limited_replacement(test: impl Fn(&mut Sites)) {
    run(|sites| {
        set_ends(sites, End::At(LATER), End::At(END));
        sites.limit("C", SiteLimits { parts: vec!["*@*".parse().unwrap()], daily: vec!["1000".into()], entries: 100 });

        assert_eq!(send(at(sites, "C", NOON), replace(3, "gift-1..A@C", NEW)), "approved");
        assert_eq!(end_at(sites, "C", NEW), End::At(END), "the voters would reject a change of the date");
        settle(sites, &NODES);
        work(sites, NOON + 1_000);
        assert_eq!(total(sites, NEW), 55);
        test(sites);
    });
}

fn unconfirmed(sites: &mut Sites) -> Vec<[String; 2]> {
    let listed = sites.running("A").due_work().unconfirmed;
    listed.into_iter().map(|(old, new)| [old.to_string(), new.to_string()]).collect()
}

#[test]
fn c10_an_unconfirmed_successor_is_listed_and_swept_only_after_the_old_date() {
    run_with_limited_replacement(|sites| {
        assert_eq!(unconfirmed(sites), [[OLD, NEW]]);
        work(sites, END + GRACE);
        assert_eq!(unconfirmed(sites), [[OLD, NEW]]);

        work(sites, LATER + GRACE - 10_000);
        assert_eq!(total(sites, NEW), 55);
        work(sites, LATER + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 55);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn c10_a_site_without_limits_sets_the_date_once_even_after_the_successor_has_expired() {
    run_with_limited_replacement(|sites| {
        let now_ms = END + GRACE;
        assert_eq!(send(at(sites, "C", now_ms), replace(4, "gift-1..A@C", NEW)), "account_expired");
        assert_eq!(send(at(sites, "A", now_ms), replace(5, OLD, NEW)), "approved");
        assert_eq!(end_at(sites, "A", NEW), End::At(LATER));

        assert_eq!(set(at(sites, "A", now_ms), 6, NEW, Schedule::End(End::At(LATER - DAY_MS))), "approved");
        assert_eq!(send(at(sites, "A", now_ms), replace(7, OLD, NEW)), "approved");
        work(sites, now_ms);
        assert_eq!(end_at(sites, "B", NEW), End::At(LATER - DAY_MS));
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn c10_the_old_date_follows_the_money_through_a_further_replacement() {
    run_with_limited_replacement(|sites| {
        let third = order(4, "gift-3@A", None).scheduling(Schedule::End(End::At(END)), true);
        assert_eq!(send(at(sites, "A", NOON + 10_000), third), "approved");
        assert_eq!(send(at(sites, "A", NOON + 10_000), replace(5, NEW, "gift-3@A")), "approved");
        work(sites, END + GRACE);
        assert_eq!(total(sites, "gift-3@A"), 55);
        assert_eq!(unconfirmed(sites), [[OLD, NEW]]);

        assert_eq!(send(at(sites, "A", END + 2 * GRACE), replace(6, OLD, NEW)), "approved");
        assert_eq!(end_at(sites, "A", "gift-3@A"), End::At(LATER));
    });
}

#[test]
fn c10_undoing_the_replacement_ends_the_protection() {
    run_with_limited_replacement(|sites| {
        assert_eq!(send(at(sites, "C", NOON + 10_000), order(4, "gift-1..A@C", Some(AccountState::Open))), "approved");
        settle(sites, &NODES);
        work(sites, END + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 55);
    });
}
