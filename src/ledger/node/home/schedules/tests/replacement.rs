//! Tests of the expiry date that a successor gets from the card that it replaces (C9, C10), and of what the
//! retries of that card's orders need (C12).

use super::*;
use crate::ledger::node::home::successors;
use crate::ledger::{Removal, RepetitionFacts, SiteLimits};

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

pub(super) const BLANK: &str = "gift-3@A";

/// The date that the rule gives to an account which is opened at `NOON`.
const TERM: End = End::At(NOON + DAY_MS + DAY_MS / 2);

/// Runs a test in which `OLD` expires at `END`, and `BLANK` has just been opened.
pub(super) fn run_with_blank_card(test: impl Fn(&mut Sites)) {
    run(|sites| {
        assert_eq!(send(at(sites, "A", NOON), order(100, BLANK, None)), "approved");
        end_first_card(sites);
        test(sites);
    });
}

#[test]
fn c9_a_blank_successor_gets_an_earlier_date_and_the_old_date_cannot_be_changed() {
    for (site, part) in [("A", OLD), ("C", "gift-1..A@C")] {
        run_with_blank_card(|sites| {
            assert_eq!(send(at(sites, site, NOON), replace(2, part, BLANK)), "approved");
            assert_eq!(set(at(sites, site, NOON), 3, part, Schedule::End(End::Never)), "replaced");
            settle(sites, &NODES);
            assert_eq!(NODES.map(|site| end_at(sites, site, BLANK)), [End::At(END); 3]);
        });
    }
}

#[test]
fn c9_a_successor_that_may_be_in_use_keeps_its_later_date() {
    type Use = fn(&mut Home, &mut AccountOrder);
    let uses: [Use; 6] = [
        |_, order| order.is_successor_used = true,
        |home, _| _ = set(home, 2, BLANK, Schedule::Refill(daily(0))),
        |home, _| _ = set(home, 2, BLANK, Schedule::End(End::At(LATER))),
        |home, _| _ = send(home, replace(2, "gift-4@A", BLANK)),
        |home, _| {
            let mut load = payment(2, "pool@A", 1, Details::default()).request;
            load.to = account(BLANK);
            home.submit([(ticket(0), load)]);
        },
        |home, _| {
            home.set_link(node("B"), false);
            home.set_link(node("C"), false);
        },
    ];

    for (index, put_to_use) in uses.into_iter().enumerate() {
        run_with_blank_card(|sites| {
            let home = at(sites, "A", NOON);
            assert_eq!(send(home, order(101, "gift-4@A", None)), "approved");
            let mut replacement = replace(3, OLD, BLANK);
            put_to_use(home, &mut replacement);

            assert_eq!(send(home, replacement), "approved");
            assert!(end_at(sites, "A", BLANK).ms() >= TERM.ms(), "{index}");
        });
    }
}

#[test]
fn c9_neither_a_limited_site_nor_a_confirmation_shortens_a_date() {
    run_with_blank_card(|sites| {
        limit_c(sites);
        assert_eq!(send(at(sites, "C", NOON), replace(2, "gift-1..A@C", BLANK)), "approved");
        work(sites, NOON + 1_000);
        assert_eq!(send(at(sites, "A", NOON + 10_000), replace(3, OLD, BLANK)), "approved");
        assert_eq!(end_at(sites, "A", BLANK), TERM);
    });
}

#[test]
fn e6_money_that_reaches_the_old_card_after_its_successor_has_expired_is_swept() {
    run_with_blank_card(|sites| {
        assert_eq!(send(at(sites, "A", NOON), replace(2, OLD, BLANK)), "approved");
        settle(sites, &["A", "C"]);
        work_with(sites, END + GRACE, 0, &["A", "C"]);
        assert_eq!(total(sites, "gift-rest@C"), 30);

        at(sites, "B", END + GRACE);
        work(sites, END + 2 * GRACE);
        assert_eq!([total(sites, OLD), total(sites, "gift-rest@C")], [0, 50]);
    });
}

#[test]
fn e6_the_old_card_takes_no_top_up_after_its_successor_has_expired() {
    run(|sites| {
        assert_eq!(send(at(sites, "A", NOON), replace(1, OLD, NEW)), "approved");
        set_end(sites, 2, NEW, End::At(END));

        let mut top_up = payment(3, "pool@A", 1, Details::default()).request;
        top_up.to = account(OLD);
        assert_eq!(outcomes(&at(sites, "A", END).submit([(ticket(0), top_up)])), ["account_expired"]);
    });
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

fn limit_c(sites: &mut Sites) {
    sites.limit("C", SiteLimits { parts: vec!["*@*".parse().unwrap()], daily: vec!["1000".into()], entries: 100 });
}

/// Lets the limited site C replace a card that lasts until `LATER` by one that ends at `END`, and settles nothing.
fn replace_at_limited_site(sites: &mut Sites) {
    set_ends(sites, End::At(LATER), End::At(END));
    limit_c(sites);

    assert_eq!(send(at(sites, "C", NOON), replace(3, "gift-1..A@C", NEW)), "approved");
    assert_eq!(end_at(sites, "C", NEW), End::At(END), "the voters would reject a change of the date");
}

/// Runs a test in which a change of the successor's date has kept the voter from writing the old one.
fn run_with_limited_replacement(test: impl Fn(&mut Sites)) {
    run(|sites| {
        replace_at_limited_site(sites);
        settle(sites, &NODES);
        set_end(sites, 100, NEW, End::At(END));

        work(sites, NOON + 1_000);
        assert_eq!((total(sites, NEW), end_at(sites, "A", NEW)), (55, End::At(END)));
        test(sites);
    });
}

#[test]
fn c10_a_voter_writes_the_date_once_and_confirms_nothing() {
    run(|sites| {
        replace_at_limited_site(sites);
        settle(sites, &NODES);
        work(sites, NOON + 1_000);
        assert_eq!(NODES.map(|site| end_at(sites, site, NEW)), [End::At(LATER); 3]);
        assert!(sites.running("A").due_work().is_empty());
        let home = sites.running("A");
        assert!(home.limited.is_unconfirmed(&home.local, account(OLD), account(NEW)));

        // Neither the shop's repeat nor a restart undoes a later change.
        assert_eq!(set(at(sites, "A", NOON + 10_000), 4, NEW, Schedule::End(End::At(END))), "approved");
        settle(sites, &NODES);
        assert_eq!(send(at(sites, "C", NOON + 20_000), replace(5, "gift-1..A@C", NEW)), "approved");
        settle(sites, &NODES);
        work(sites, NOON + 30_000);
        assert_eq!(end_at(sites, "A", NEW), End::At(END));
    });
}

#[test]
fn c10_only_one_voter_writes_the_date_of_a_shops_own_card() {
    run(|sites| {
        limit_c(sites);
        assert_eq!(send(at(sites, "C", NOON), order(1, "gift-3@C", None)), "approved");
        assert_eq!(send(at(sites, "C", NOON), replace(2, "gift-1..A@C", "gift-3@C")), "approved");
        settle(sites, &NODES);

        let writes = NODES.map(|site| successors::writes_date_of(&sites.running(site).local, account("gift-3@C")));
        assert_eq!(writes, [true, false, false]);
        work(sites, NOON + 1_000);
        assert_eq!(end_at(sites, "C", "gift-3@C"), End::Never);
    });
}

#[test]
fn c10_a_successor_that_expires_before_its_naming_is_settled_gets_the_date() {
    run(|sites| {
        replace_at_limited_site(sites);
        settle(sites, &NODES);
        work(sites, END + 1_000);
        assert_eq!(end_at(sites, "A", NEW), End::At(LATER));
    });
}

#[test]
fn c10_no_voter_overrules_a_date_that_the_offline_shop_did_not_know() {
    // The first change has let the successor expire before it is named. The second is made after the naming.
    for (changed_ms, end) in [(NOON, End::At(NOON + 1_000)), (NOON + 20_000, End::At(END + 1))] {
        run(|sites| {
            set_ends(sites, End::At(LATER), End::At(END));
            limit_c(sites);
            assert_eq!(set(at(sites, "A", changed_ms), 3, NEW, Schedule::End(end)), "approved");
            settle(sites, &["A", "B"]);

            assert_eq!(send(at(sites, "C", NOON + 10_000), replace(4, "gift-1..A@C", NEW)), "approved");
            settle(sites, &NODES);
            work(sites, NOON + 30_000);
            assert_eq!(end_at(sites, "A", NEW), end);
            assert_eq!(unconfirmed(sites), [[OLD, NEW]]);
        });
    }
}

#[test]
fn c10_no_voter_writes_the_date_for_a_removed_shop() {
    let would_write = |sites: &mut Sites| {
        let home = sites.running("A");
        successors::InheritedDate::for_limited_site(&home.local, &home.limited, account(NEW), NOON).is_some()
    };

    run(|sites| {
        replace_at_limited_site(sites);
        // The second block has the money that the voters forward.
        settle(sites, &NODES);
        settle(sites, &NODES);
        assert!(would_write(sites));

        sites.change("A", Change::Remove(Removal::new(node("C"), node("A"), 7.into(), [].into())));
        assert!(!would_write(sites));
    });
}

#[test]
fn c10_a_backdated_naming_revives_no_card() {
    run(|sites| {
        let end = End::At(NOON + 10_000);
        set_ends(sites, End::At(LATER), end);
        limit_c(sites);
        let id_after_the_end = u128::from(NOON + 20_000) << 80;
        assert_eq!(send(at(sites, "C", NOON), order(id_after_the_end, "other@C", None)), "approved");
        settle(sites, &NODES);

        assert_eq!(send(at(sites, "C", NOON), replace(3, "gift-1..A@C", NEW)), "approved");
        settle(sites, &NODES);
        work(sites, NOON + 30_000);
        assert_eq!(end_at(sites, "A", NEW), end);
    });
}

#[test]
fn c10_a_checkpoint_keeps_the_namings() {
    run(|sites| {
        replace_at_limited_site(sites);
        settle(sites, &NODES);

        let opening = OPENING.iter().chain(&[("shop@B", 0)]).map(|(name, units)| (account(name), Amount::new(*units)));
        let genesis = Genesis::new(NODES.map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap());
        let bank = sites.running("A").bank();
        let pieces = Checkpoint::pieces(bank, &Memory::new(1), &SettledAt::default(), (Seq(0), Height(0)), 1);
        let restored = Checkpoint::joined(pieces).unwrap().bank(&genesis).unwrap();
        assert_eq!(restored.named_ms_unless_redated(account(OLD), account(NEW)), Some(NOON));
    });
}

#[test]
fn c1_a_card_that_two_sites_have_replaced_is_listed_until_its_new_cards_are_joined() {
    let rivals = |sites: &mut Sites| -> Vec<_> {
        let split_cards = sites.running("A").unresolved().split_cards;
        let rivals = split_cards.iter().flat_map(|split| &split.rivals);
        rivals.map(|rival| format!("{} at {}: {}", rival.card, rival.site, rival.may_receive)).collect()
    };
    run(|sites| {
        limit_c(sites);
        assert_eq!(send(at(sites, "C", NOON), replace(1, "gift-1..A@C", NEW)), "approved");
        assert_eq!(send(at(sites, "A", NOON), replace(2, OLD, "plan@A")), "approved");
        settle(sites, &NODES);
        let mut listed = rivals(sites);
        listed.sort();
        assert_eq!(listed, ["gift-2@A at C: false", "plan@A at A: true"]);

        assert_eq!(send(at(sites, "A", NOON), replace(3, NEW, "plan@A")), "approved");
        assert!(rivals(sites).is_empty());
    });
}

#[test]
fn c1_an_expired_card_is_refused_before_its_successor_has_to_exist() {
    run(|sites| {
        end_first_card(sites);
        assert_eq!(send(at(sites, "A", END - 1), replace(2, OLD, "gift-3@A")), "unknown_account");
        assert_eq!(send(at(sites, "A", END), replace(3, OLD, "gift-3@A")), "account_expired");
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

#[test]
fn c12_money_that_is_forwarded_after_a_sale_makes_no_merger_of_a_settled_replacement() {
    run_with_blank_card(|sites| {
        assert_eq!(send(at(sites, "A", NOON), replace(2, OLD, BLANK)), "approved");
        settle(sites, &NODES);

        assert_eq!(pay(at(sites, "A", NOON), 3, BLANK, 5, Details::default()), "approved");
        let mut top_up = payment(4, "pool@A", 1, Details::default()).request;
        top_up.to = account(OLD);
        assert_eq!(outcomes(&at(sites, "A", NOON).submit([(ticket(0), top_up)])), ["approved"]);
        assert_eq!(total(sites, BLANK), 30 - 5 + 1);

        let predecessors = sites.running("A").predecessors(account(BLANK));
        assert!(predecessors.len() == 1 && !predecessors[0].is_merged_in_log, "{predecessors:?}");
    });
}
