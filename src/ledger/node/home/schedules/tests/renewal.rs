use super::*;
use crate::ledger::node::home::schedules::is_possible_renewal;
use crate::ledger::{Action, DebtMark, DueMark, LEVEL_WITH_METADATA, LEVEL_WITH_RENEWALS, SiteLimits};

/// The end that a load at `NOON` gives.
const RENEWED: u64 = NOON + 10 * DAY_MS + DAY_MS / 2;

fn rule(renew: bool) -> ExpiryRule {
    let after = Some(Term::new(10, Period::Day));
    ExpiryRule { after, renew, grace_ms: GRACE, ..ExpiryRule::new("gift-", account("gift-rest@C")) }
}

/// Runs a test in a bank whose rule renews, and in which `gift-1@A` expires at `END`.
fn run_renewing(test: impl Fn(&mut Sites)) {
    run(|sites| {
        sites.change("A", Change::Level(LEVEL_WITH_RENEWALS));
        sites.change("A", Change::Expiry(rule(true)));
        end_first_card(sites);
        test(sites);
    });
}

fn pay_to(home: &mut Home, id: u128, from: &str, to: &str, details: Details) -> String {
    let mut load = payment(id, from, 1, details);
    load.request.to = account(to);
    outcomes(&home.submit_legs([ticket(0)], &[Leg::from(load)], false)).concat()
}

fn load(sites: &mut Sites, site: &str, id: u128, ms: u64) -> String {
    pay_to(at(sites, site, ms), id, &format!("pool@{site}"), "gift-1@A", Details::default())
}

fn end_at(sites: &mut Sites, site: &str) -> Option<u64> {
    sites.at(site).expires_ms(account("gift-1@A"))
}

#[test]
fn g1_moves_sales_holds_and_refills_renew_nothing_but_a_charge_does() {
    run_renewing(|sites| {
        let hold = Details::default().held_until(u64::MAX);
        assert_eq!(pay_to(at(sites, "A", NOON), 2, "gift-1@A", "gift-1..A@B", Details::default()), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 3, "gift-1@A", 1, Details::default()), "approved");
        assert_eq!(pay_to(at(sites, "A", NOON), 4, "pool@A", "gift-1@A", hold), "approved");
        assert_eq!(set(at(sites, "A", NOON), 5, "gift-1@A", Schedule::Refill(daily(60))), "approved");
        work(sites, NOON);
        assert_eq!((total(sites, "gift-1@A"), end_at(sites, "A")), (60, Some(END)));

        let charge = Details::default().out_of(4.into());
        assert_eq!(pay_to(at(sites, "A", END), 6, "pool@A", "gift-1@A", charge), "approved");
        assert_eq!(end_at(sites, "A"), Some(RENEWED));
    });
}

#[test]
fn g2_a_load_counts_at_its_site_at_once_and_blocks_keep_the_later_end() {
    run_renewing(|sites| {
        assert_eq!([load(sites, "A", 2, NOON), load(sites, "B", 3, NOON)], ["approved"; 2]);
        assert_eq!(load(sites, "A", 4, NOON + DAY_MS), "approved");
        assert_eq!(NODES.map(|site| end_at(sites, site)), [RENEWED + DAY_MS, RENEWED, END].map(Some));

        settle(sites, &["A", "C"]);
        settle(sites, &NODES);
        assert_eq!(load(sites, "B", 3, NOON + 5 * DAY_MS), "approved", "a retry is no further load");
        assert_eq!(NODES.map(|site| end_at(sites, site)), [Some(RENEWED + DAY_MS); 3]);
        assert_eq!(load(sites, "B", 5, RENEWED + DAY_MS), "account_expired");
        assert_eq!(at(sites, "A", 2 * NOON).due_work().waiting, 1, "the agenda has no outdated items");
    });
}

#[test]
fn g2_a_renewal_counts_if_the_card_has_an_end_when_it_is_settled() {
    for (known, later, expected) in [(End::Never, End::At(END), Some(RENEWED)), (End::At(END), End::Never, None)] {
        run_renewing(|sites| {
            set(at(sites, "A", NOON), 2, "gift-1@A", Schedule::End(known));
            settle(sites, &NODES);
            assert_eq!(load(sites, "B", 3, NOON), "approved");

            set(at(sites, "A", NOON), 4, "gift-1@A", Schedule::End(later));
            settle(sites, &["A", "C"]);
            sites.catch_up("B");
            assert_eq!(end_at(sites, "B"), expected);
            settle(sites, &NODES);
            assert_eq!(NODES.map(|site| end_at(sites, site)), [expected; 3]);
        });
    }
}

#[test]
fn g2_a_rule_without_renewal_moves_no_end() {
    run_renewing(|sites| {
        sites.change("A", Change::Expiry(rule(false)));
        assert_eq!(load(sites, "A", 2, NOON), "approved");
        work(sites, END + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 51);
    });
}

#[test]
fn g5_a_sweep_waits_for_a_site_that_may_not_know_that_its_rule_has_stopped_renewing() {
    for prefix in ["gift-", "gift-1"] {
        run_renewing(|sites| {
            sites.change("A", Change::Expiry(ExpiryRule { prefix: prefix.into(), ..rule(false) }));
            assert_eq!(load(sites, "B", 2, NOON), "approved");

            work_with(sites, END + GRACE, 0, &["A", "C"]);
            assert_eq!(sites.running("A").due_work().sweeps_wait_for, [node("B")].into());

            work(sites, END + 2 * GRACE);
            assert_eq!((total(sites, "gift-1@A"), end_at(sites, "A")), (51, Some(RENEWED)));
        });
    }
}

#[test]
fn g5_each_site_is_heard_only_once_and_before_any_card_expires() {
    run_renewing(|sites| {
        sites.change("A", Change::Expiry(rule(false)));
        let effects = at(sites, "A", NOON).pass_deadlines();
        let [Effect::Act(HomeAction::Settle(Some(began)))] = effects[..] else { panic!("{effects:?}") };
        sites.running("A").collection_done(began, Some(&BTreeSet::new()));
        sites.change("A", Change::Expiry(ExpiryRule { after: None, ..rule(false) }));

        let home = tell_time(sites.running("A"), END + GRACE, END + GRACE);
        home.set_link(node("B"), false);
        home.pass_deadlines();
        home.collection_done(u64::MAX - 1, Some(&[node("B")].into()));
        home.pass_deadlines();
        assert_eq!(home.spendable(account("gift-1@A")), Some(Amount::ZERO));
    });
}

#[test]
fn g2_a_load_is_an_ordinary_payment_below_the_level_of_renewals() {
    let mut details = Details { schedule: Some(Schedule::Renewal(END).into()), ..Details::default() };
    assert_eq!(details.level(), LEVEL_WITH_RENEWALS);
    details.leave_out_above(LEVEL_WITH_METADATA);
    assert!(details.is_empty());
}

#[test]
fn g3_a_site_that_no_collection_hears_completely_is_heard_by_a_later_entry() {
    run_renewing(|sites| {
        work_with(sites, END + GRACE, 0, &["A", "C"]);
        assert_eq!(sites.running("A").due_work().sweeps_wait_for, [node("B")].into());

        let now_ms = END + GRACE + 10_000;
        for (id, entry_ms, swept) in [(2_u64, END - 1, 0), (3, now_ms + DAY_MS, 0), (4, now_ms, 30)] {
            let busy_site = tell_time(sites.at("B"), entry_ms, now_ms);
            assert_eq!(pay(busy_site, id.into(), "pool@B", 1, Details::default()), "approved");
            sites.settle(&["A", "B"]);

            let home = tell_time(sites.running("A"), now_ms + id * 5_000, now_ms + id * 5_000);
            home.pass_deadlines();
            home.collection_done(u64::MAX - 1, Some(&[node("B")].into()));
            home.pass_deadlines();
            settle(sites, &["A"]);
            assert_eq!(total(sites, "gift-rest@C"), swept, "after an entry at {entry_ms}");
        }
    });
}

#[test]
fn g4_a_limited_site_renews_only_with_a_load_and_by_a_present_or_replaced_rule() {
    run_renewing(|sites| {
        sites.change("A", Change::Expiry(rule(false)));
        let bank = sites.running("A").bank();
        let transfer =
            |from, to, units| Action::Transfer { from: account(from), to: account(to), amount: Amount::new(units) };
        let load = transfer("pool@B", "gift-1..A@B", 1);
        let plain = Details::default();

        assert!(is_possible_renewal(bank, &load, &plain, NOON, END));
        assert!(is_possible_renewal(bank, &load, &plain, NOON, RENEWED + 2 * DAY_MS));
        assert!(!is_possible_renewal(bank, &load, &plain, NOON, RENEWED + 3 * DAY_MS));
        assert!(is_possible_renewal(bank, &load, &plain, NOON + 400 * DAY_MS, RENEWED + 400 * DAY_MS));

        for other in
            [transfer("pool@B", "gift-1@A", 0), transfer("gift-1..A@B", "gift-1@A", 1), transfer("pool@B", "plan@A", 1)]
        {
            assert!(!is_possible_renewal(bank, &other, &plain, NOON, RENEWED), "{other:?}");
        }
        let refund = Details { refund_of: Some(1.into()), ..plain.clone() };
        let advance = Details { debt: Some(DebtMark::Advance), ..plain.clone() };
        for details in [refund, advance, Details { due: Some(DueMark::Refill), ..plain }] {
            assert!(!is_possible_renewal(bank, &load, &details, NOON, RENEWED), "{details:?}");
        }
    });
}

const NEW: &str = "gift-3@A";

/// Replaces `gift-1@A` by a blank card, which gets the date `END`. Only these sites learn of it.
fn replace_first_card(sites: &mut Sites, heard: &[&str]) {
    assert_eq!(send(at(sites, "A", NOON), order(100, NEW, None)), "approved");
    assert_eq!(send(at(sites, "A", NOON), replace(101, "gift-1@A", NEW)), "approved");
    settle(sites, heard);
    settle(sites, heard);
    assert_eq!(sites.running("A").expires_ms(account(NEW)), Some(END));
}

fn new_end(sites: &mut Sites) -> Option<u64> {
    for _ in 0..3 {
        settle(sites, &NODES);
    }
    sites.running("C").bank().expires_ms(account(NEW))
}

#[test]
fn c16_a_top_up_of_the_old_card_renews_its_successor_even_after_the_old_date() {
    for (site, payee) in [("A", "gift-1@A"), ("B", "gift-1@A"), ("B", "gift-1..A@B")] {
        run_renewing(|sites| {
            replace_first_card(sites, &NODES);
            assert_eq!(set(at(sites, "A", NOON), 2, NEW, Schedule::End(End::At(RENEWED))), "approved");
            settle(sites, &NODES);

            let later = NOON + 5 * DAY_MS;
            at(sites, "A", later);
            let pool = format!("pool@{site}");
            assert_eq!(pay_to(at(sites, site, later), 3, &pool, payee, Details::default()), "approved");
            assert_eq!(new_end(sites), Some(RENEWED + 5 * DAY_MS), "{site}, {payee}");
        });
    }
}

#[test]
fn c16_a_top_up_that_an_offline_site_has_spent_renews_the_successor() {
    run_renewing(|sites| {
        assert_eq!(pay_to(at(sites, "B", NOON), 2, "pool@B", "gift-1..A@B", Details::default()), "approved");
        assert_eq!(pay(at(sites, "B", NOON), 3, "gift-1..A@B", 21, Details::default()), "approved");
        replace_first_card(sites, &["A", "C"]);
        assert_eq!(new_end(sites), Some(RENEWED));
    });
}

#[test]
fn c16_a_spent_top_up_that_is_settled_before_the_replacement_of_an_offline_site_renews_the_successor() {
    run_renewing(|sites| {
        assert_eq!(load(sites, "A", 2, NOON), "approved");
        assert_eq!(send(at(sites, "A", NOON), order(100, NEW, None)), "approved");
        settle(sites, &NODES);

        let later = NOON + DAY_MS;
        assert_eq!(load(sites, "A", 3, later), "approved");
        assert_eq!(pay(at(sites, "A", later), 4, "gift-1@A", 32, Details::default()), "approved");
        settle(sites, &["A", "C"]);

        assert_eq!(send(at(sites, "B", later + 1), replace(101, "gift-1..A@B", NEW)), "approved");
        assert_eq!((new_end(sites), total(sites, NEW)), (Some(RENEWED + DAY_MS), 20));
    });
}

#[test]
fn c16_only_a_top_up_overrules_a_later_change_of_the_successors_date() {
    run_renewing(|sites| {
        assert_eq!(pay(at(sites, "A", NOON), 2, "gift-1@A", 9, Details::default().held_until(u64::MAX)), "approved");
        replace_first_card(sites, &NODES);
        assert_eq!(load(sites, "A", 3, NOON + 1), "approved");
        assert_eq!(set(at(sites, "A", NOON + 2), 4, NEW, Schedule::End(End::At(END))), "approved");
        assert_eq!(new_end(sites), Some(END));

        let charge = Details::default().out_of(2.into());
        assert_eq!(pay(at(sites, "A", NOON + 3), 5, "gift-1@A", 1, charge), "approved");
        assert_eq!((new_end(sites), total(sites, NEW)), (Some(END), 50));

        // This top-up does not change the date of the old card.
        assert_eq!(load(sites, "A", 6, NOON + 4), "approved");
        assert_eq!(new_end(sites), Some(RENEWED));
    });
}

#[test]
fn c16_the_block_of_a_top_up_undoes_no_change_of_the_date_that_is_still_in_the_log() {
    run_renewing(|sites| {
        replace_first_card(sites, &NODES);
        assert_eq!(load(sites, "A", 2, NOON + 1), "approved");
        sites.settle(&["B", "A"]);

        assert_eq!(set(at(sites, "A", NOON + 2), 3, NEW, Schedule::End(End::At(END))), "approved");
        assert_eq!(new_end(sites), Some(END));
    });
}

#[test]
fn c16_the_voters_accept_what_a_limited_site_forwards_to_a_card_with_another_rule() {
    for (renew, expected) in [(true, NOON + DAY_MS + DAY_MS / 2), (false, END)] {
        run_renewing(|sites| {
            let after = Some(Term::new(1, Period::Day));
            sites.change("A", Change::Expiry(ExpiryRule { prefix: "gift-3".into(), after, ..rule(renew) }));
            let limits = SiteLimits { parts: vec!["*@*".parse().unwrap()], daily: vec!["1000".into()], entries: 100 };
            sites.limit("B", limits);
            replace_first_card(sites, &NODES);

            assert_eq!(pay_to(at(sites, "B", NOON), 2, "pool@B", "gift-1..A@B", Details::default()), "approved");
            assert_eq!((new_end(sites), total(sites, NEW)), (Some(expected), 51));
            assert_eq!(sites.running("B").log().len(), 0);
        });
    }
}
