mod following;
mod last_period;
mod packs;
mod renewal;
mod replacement;
mod stale_searches;
mod timing;

use std::collections::BTreeSet;

use crate::ledger::entries::calendar::DAY_MS;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{node, ticket};
use crate::ledger::node::home::{Home, HomeAction};
use crate::ledger::{
    AccountOrder, AccountState, Change, Checkpoint, Deadline, Details, End, ExpiryRule, Genesis, LEVEL_WITH_SCHEDULES,
    Leg, Memory, Order, OverdueReason, Period, Refill, Schedule, SettledAt, Term, Wait,
};
use crate::types::{Amount, Height, Seq, codec};

/// 2027-01-15 at 12:00, in UTC.
const NOON: u64 = 1_800_014_400_000;
const END: u64 = NOON + 60_000;
const GRACE: u64 = 600_000;
const NODES: [&str; 3] = ["A", "B", "C"];
const OPENING: [(&str, u64); 7] = [
    ("gift-1@A", 30),
    ("gift-1..A@B", 20),
    ("gift-2@A", 5),
    ("gift-rest@C", 0),
    ("plan@A", 10),
    ("pool@A", 200),
    ("pool@B", 200),
];

/// Runs a test in a bank whose accounts `gift-*` can expire.
fn run(test: impl Fn(&mut Sites)) {
    Sites::run(&OPENING, |sites| {
        let rule = ExpiryRule::new("gift-", account("gift-rest@C"));
        sites.change("A", Change::Level(LEVEL_WITH_SCHEDULES));
        sites.change(
            "A",
            Change::Expiry(ExpiryRule { after: Some(Term::new(1, Period::Day)), grace_ms: GRACE, ..rule }),
        );
        settle(sites, &NODES);
        test(sites);
    });
}

/// Sets the clock of a home, and those that it knows of the two others.
fn tell_time(home: &mut Home, own_ms: u64, others_ms: u64) -> &mut Home {
    home.set_now(Deadline(others_ms - NOON));
    home.keep_time(own_ms);
    for other in NODES.map(node) {
        home.hear_clocks(other, &[(other, others_ms)].into());
    }
    home
}

fn at<'a>(sites: &'a mut Sites, name: &str, ms: u64) -> &'a mut Home {
    tell_time(sites.at(name), ms, ms)
}

fn settle(sites: &mut Sites, names: &[&str]) {
    if names.iter().any(|name| sites.running(name).log().len() > 0) {
        sites.settle(names);
    }
    for name in names {
        drop(sites.catch_up(name));
    }
}

fn order(id: u128, name: &str, state: Option<AccountState>) -> AccountOrder {
    AccountOrder::new((id.into(), account(name), state), Wait::Local, Details::default())
}

fn send(home: &mut Home, order: AccountOrder) -> String {
    outcomes(&home.execute(1, &Order::Account(order.into()))).concat()
}

fn set(home: &mut Home, id: u128, name: &str, schedule: Schedule) -> String {
    send(home, order(id, name, None).scheduling(schedule, false))
}

fn pay(home: &mut Home, id: u128, from: &str, amount: u64, details: Details) -> String {
    outcomes(&home.submit_legs([ticket(0)], &[Leg::from(payment(id, from, amount, details))], false)).concat()
}

fn end_first_card(sites: &mut Sites) {
    assert_eq!(set(at(sites, "A", NOON), 1, "gift-1@A", Schedule::End(End::At(END))), "approved");
    settle(sites, &NODES);
}

/// Lets A do what is due for some seconds, in which it hears these nodes. Its own clock is `ahead_ms` wrong.
fn work_with(sites: &mut Sites, ms: u64, ahead_ms: u64, heard: &[&str]) {
    let not_heard: BTreeSet<_> = NODES.into_iter().filter(|name| !heard.contains(name)).map(node).collect();
    sites.at("A");
    for name in ["B", "C"] {
        sites.running("A").set_link(node(name), heard.contains(&name));
    }
    for ms in (ms..).step_by(1_000).take(6) {
        for effect in tell_time(sites.running("A"), ms + ahead_ms, ms).pass_deadlines() {
            if let Effect::Act(HomeAction::Pull(giver, lacks)) = effect
                && !not_heard.contains(&giver)
            {
                sites.running(giver.as_str()).pulled(node("A"), &lacks);
            }
        }
        settle(sites, heard);
        sites.running("A").collection_done(u64::MAX - 1, Some(&not_heard));
        sites.running("A").pass_deadlines();
        settle(sites, heard);
    }
}

fn work(sites: &mut Sites, ms: u64) {
    work_with(sites, ms, 0, &NODES);
}

fn total(sites: &mut Sites, name: &str) -> u64 {
    sites.running("A").whole_balance(account(name)).total.units()
}

fn daily(total: u64) -> Refill {
    Refill::new(account("pool@A"), Amount::new(total), Period::Day)
}

#[test]
fn e1_a_new_account_gets_the_end_of_its_rule_unless_it_names_one() {
    run(|sites| {
        let with_end = |id, name, end| order(id, name, None).scheduling(Schedule::End(end), true);
        assert_eq!(send(at(sites, "A", NOON), order(1, "gift-3@A", None)), "approved");
        assert_eq!(send(at(sites, "A", NOON), with_end(2, "gift-4@A", End::Never)), "approved");
        assert_eq!(send(at(sites, "A", NOON), with_end(3, "card@A", End::At(END))), "no_expiry_rule");
        assert_eq!(set(at(sites, "C", NOON), 4, "gift-rest@C", Schedule::End(End::At(END))), "no_expiry_rule");
        let ends = ["gift-1@A", "gift-3@A", "gift-4@A"].map(|name| sites.at("A").expires_ms(account(name)));
        assert_eq!(ends, [None, Some(NOON + DAY_MS + DAY_MS / 2), None]);
    });
}

#[test]
fn e2_the_last_end_in_the_chain_counts_at_all_sites() {
    run(|sites| {
        assert_eq!(set(at(sites, "C", NOON), 1, "gift-1..A@C", Schedule::End(End::At(END))), "approved");
        assert_eq!(set(at(sites, "A", NOON), 2, "gift-1@A", Schedule::End(End::Never)), "approved");
        settle(sites, &["A", "B"]);
        sites.catch_up("C");
        assert_eq!(sites.at("C").expires_ms(account("gift-1@A")), Some(END), "its log follows the chain");
        settle(sites, &NODES);
        assert_eq!(NODES.map(|name| sites.at(name).expires_ms(account("gift-1@A"))), [Some(END); 3]);
    });
}

#[test]
fn e3_each_site_refuses_by_its_own_time_and_still_charges_holds() {
    run(|sites| {
        end_first_card(sites);
        let hold = || Details::default().held_until(u64::MAX);
        assert_eq!(pay(at(sites, "B", END - 1), 2, "gift-1..A@B", 5, hold()), "approved");
        assert_eq!(pay(at(sites, "B", END), 3, "gift-1..A@B", 1, Details::default()), "account_expired");
        assert_eq!(pay(at(sites, "B", END), 4, "gift-1..A@B", 1, hold()), "account_expired");
        assert_eq!(pay(at(sites, "B", END), 5, "gift-1..A@B", 4, Details::default().out_of(2.into())), "approved");
        let mut top_up = payment(6, "pool@B", 1, Details::default()).request;
        top_up.to = account("gift-1@A");
        assert_eq!(outcomes(&at(sites, "B", END).submit([(ticket(0), top_up)])), ["account_expired"]);
        let mut list = Leg::from(payment(7, "gift-1@A", 3, Details::default()));
        list.others.push(payment(7, "plan@A", 3, Details::default()));
        assert_eq!(outcomes(&at(sites, "A", END).submit_legs([ticket(0)], &[list], false)), ["approved"]);
        assert_eq!(total(sites, "plan@A"), 7);
        assert_eq!(at(sites, "A", END).whole_balance(account("gift-1@A")).can_spend(), Amount::ZERO);
    });
}

#[test]
fn e4_the_home_sweeps_all_sites_after_the_grace_by_the_clocks_of_the_voters() {
    run(|sites| {
        end_first_card(sites);
        work_with(sites, END + GRACE - 10_000, DAY_MS, &NODES);
        assert_eq!(total(sites, "gift-rest@C"), 0);
        work_with(sites, END + GRACE, 0, &["A", "C"]);
        assert_eq!(total(sites, "gift-rest@C"), 30);
        let example = sites.running("A").due_work().sweeps.example;
        assert_eq!(example, Some((account("gift-1@A"), OverdueReason::MoneyElsewhere)));
        sites.catch_up("B");
        work(sites, END + GRACE + 10_000);
        assert_eq!([total(sites, "gift-1@A"), total(sites, "gift-rest@C")], [0, 50]);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn e4_the_rest_of_a_hold_at_another_site_is_swept_after_its_charge() {
    run(|sites| {
        end_first_card(sites);
        assert_eq!(
            pay(at(sites, "B", NOON), 2, "gift-1..A@B", 20, Details::default().held_until(u64::MAX)),
            "approved"
        );
        work(sites, END + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 30);
        assert_eq!(pay(at(sites, "B", END), 3, "gift-1..A@B", 8, Details::default().out_of(2.into())), "approved");
        settle(sites, &NODES);
        work(sites, END + 2 * GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 42);
    });
}

#[test]
fn e4_the_grace_of_a_late_end_begins_with_its_block() {
    run(|sites| {
        assert_eq!(set(at(sites, "C", NOON), 1, "gift-2..A@C", Schedule::End(End::At(END))), "approved");
        let arrival = NOON + DAY_MS;
        at(sites, "A", arrival);
        settle(sites, &NODES);
        tell_time(sites.running("A"), arrival + GRACE - 1, arrival + GRACE - 1).pass_deadlines();
        assert!(sites.running("A").due_work().is_empty());
        work(sites, arrival + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 5);
    });
}

#[test]
fn e4_an_end_that_a_wrong_clock_has_dated_far_ahead_is_swept_on_time() {
    run(|sites| {
        let wrong = tell_time(sites.at("C"), NOON + 1_000 * DAY_MS, NOON);
        assert_eq!(set(wrong, 1, "gift-2..A@C", Schedule::End(End::At(END))), "approved");
        settle(sites, &NODES);
        work(sites, END + GRACE - 10_000);
        assert_eq!(total(sites, "gift-rest@C"), 0);
        work(sites, END + GRACE);
        assert_eq!(total(sites, "gift-rest@C"), 5);
    });
}

fn replace(id: u128, old: &str, new: &str) -> AccountOrder {
    let mut order = order(id, old, Some(AccountState::Frozen));
    order.details.successor = Some(account(new).into());
    order
}

#[test]
fn e6_a_refill_moves_to_the_successor_and_pays_no_period_twice() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "gift-1@A", Schedule::Refill(daily(60))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, "gift-1@A", 35, Details::default()), "approved");
        assert_eq!(send(at(sites, "A", NOON), replace(3, "gift-1@A", "plan@A")), "approved");
        work(sites, NOON + 1_000);
        assert_eq!([total(sites, "plan@A"), total(sites, "pool@A")], [35, 190]);
        assert_eq!(sites.at("B").refill_of(account("gift-1@A")), None);
        work(sites, NOON + DAY_MS);
        assert_eq!([total(sites, "plan@A"), total(sites, "pool@A")], [60, 165]);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn e6_a_refill_that_cannot_move_is_reported_until_it_is_stopped() {
    // These successors have another home, pay the refill, or have their own.
    for new in ["pool@B", "pool@A", "gift-2@A"] {
        run(|sites| {
            assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
            assert_eq!(set(at(sites, "A", NOON), 2, "gift-2@A", Schedule::Refill(daily(7))), "approved");
            assert_eq!(send(at(sites, "A", NOON), replace(3, "plan@A", new)), "approved");
            work(sites, NOON + 1_000);
            let example = sites.running("A").due_work().refills.example;
            assert_eq!(example, Some((account("plan@A"), OverdueReason::Replaced)), "{new}");
            assert_eq!(set(at(sites, "A", NOON + 10_000), 4, "plan@A", Schedule::StopRefill), "approved");
            work(sites, NOON + 20_000);
            assert!(sites.running("A").due_work().is_empty());
        });
    }
}

#[test]
fn f2_a_refill_counts_an_unsettled_payment_to_a_part_at_another_site() {
    run(|sites| {
        let mut top_up = payment(1, "plan@A", 7, Details::default()).request;
        top_up.to = account("gift-1..A@B");
        assert_eq!(outcomes(&at(sites, "A", NOON).submit([(ticket(0), top_up)])), ["approved"]);
        assert_eq!(set(at(sites, "A", NOON), 2, "gift-1@A", Schedule::Refill(daily(60))), "approved");
        settle(sites, &NODES);
        assert_eq!(total(sites, "gift-1@A"), 60);
    });
}

#[test]
fn e5_e6_a_later_end_revives_and_a_replaced_card_is_not_swept() {
    run(|sites| {
        end_first_card(sites);
        assert_eq!(send(at(sites, "A", END), replace(2, "gift-1@A", "gift-2@A")), "account_expired");
        assert_eq!(send(at(sites, "A", END), replace(3, "gift-2@A", "gift-1@A")), "account_expired");
        assert_eq!(set(at(sites, "A", END), 4, "gift-1@A", Schedule::End(End::At(END + 1))), "approved");
        assert_eq!(send(at(sites, "A", END), replace(5, "gift-1@A", "gift-2@A")), "approved");
        work_with(sites, END + 2 * GRACE, 0, &["A", "C"]);
        settle(sites, &NODES);
        work(sites, END + 3 * GRACE);
        assert_eq!([total(sites, "gift-2@A"), total(sites, "gift-rest@C")], [55, 0]);
    });
}

#[test]
fn f2_each_period_is_paid_once_also_after_a_stop_and_a_change() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(50))), "approved");
        assert_eq!(pay(at(sites, "A", NOON), 2, "plan@A", 45, Details::default()), "approved");
        assert_eq!(set(at(sites, "A", NOON), 3, "plan@A", Schedule::StopRefill), "approved");
        assert_eq!(set(at(sites, "A", NOON), 4, "plan@A", Schedule::Refill(daily(60))), "approved");
        work(sites, NOON + DAY_MS / 2 - 10_000);
        assert_eq!(total(sites, "plan@A"), 5);
        work(sites, NOON + 3 * DAY_MS);
        assert_eq!([total(sites, "plan@A"), total(sites, "pool@A")], [60, 105], "missed days are not made up");
        let next_ms = sites.at("B").refill_of(account("plan@A")).map(|refill| refill.next_ms);
        assert_eq!(next_ms, Some(NOON + 3 * DAY_MS + DAY_MS / 2));
    });
}

/// Gives each account a daily refill `(account, total, source)` that pays what the source has, the first time at once.
fn set_daily_refills(sites: &mut Sites, refills: &[(&str, u64, &str)]) {
    for (id, &(name, total, source)) in (1..).zip(refills) {
        let refill = Refill { source: account(source), up_to: true, ..daily(total) };
        assert_eq!(set(at(sites, "A", NOON), id, name, Schedule::Refill(refill)), "approved");
    }
}

/// Returns the totals of `gift-2@A` and `plan@A` after the refills of the next day.
fn totals_after_midnight(sites: &mut Sites) -> [u64; 2] {
    settle(sites, &NODES);
    work(sites, NOON + DAY_MS / 2);
    [total(sites, "gift-2@A"), total(sites, "plan@A")]
}

#[test]
fn f2_a_refill_waits_for_the_refill_of_its_source() {
    run(|sites| {
        set_daily_refills(sites, &[("gift-2@A", 50, "plan@A"), ("plan@A", 100, "pool@A")]);
        assert_eq!(pay(at(sites, "A", NOON), 8, "plan@A", 97, Details::default()), "approved");
        assert_eq!(totals_after_midnight(sites), [50, 65]);
    });
}

#[test]
fn f2_a_refill_waits_for_only_one_attempt_to_refill_its_source() {
    run(|sites| {
        set_daily_refills(sites, &[("gift-2@A", 50, "plan@A"), ("plan@A", 100, "pool@A")]);
        assert_eq!(send(at(sites, "A", NOON), order(9, "pool@A", Some(AccountState::Frozen))), "approved");
        assert_eq!(totals_after_midnight(sites), [50, 65]);
    });
}

#[test]
fn f2_the_refills_of_a_cycle_do_not_wait_for_each_other() {
    run(|sites| {
        set_daily_refills(sites, &[("gift-2@A", 50, "plan@A"), ("plan@A", 100, "pool@A"), ("pool@A", 10, "plan@A")]);
        assert_eq!(totals_after_midnight(sites), [50, 65]);
    });
}

#[test]
fn f2_a_source_that_has_too_little_is_tried_again_or_pays_what_it_has() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(300))), "approved");
        work(sites, NOON + 1_000);
        assert_eq!(
            sites.running("A").due_work().refills.example,
            Some((account("plan@A"), OverdueReason::SourceEmpty))
        );
        let up_to = Refill { up_to: true, ..daily(300) };
        assert_eq!(set(at(sites, "A", NOON + 10_000), 2, "plan@A", Schedule::Refill(up_to)), "approved");
        work(sites, NOON + 20_000);
        assert_eq!(total(sites, "plan@A"), 210);
        assert!(sites.running("A").due_work().is_empty());
    });
}

#[test]
fn f2_a_source_whose_money_is_at_another_site_pays_no_refill_short() {
    run(|sites| {
        let mut top_up = payment(1, "pool@B", 200, Details::default()).request;
        top_up.to = account("gift-1..A@B");
        assert_eq!(outcomes(&at(sites, "B", NOON).submit([(ticket(0), top_up)])), ["approved"]);
        settle(sites, &NODES);
        let refill = Refill { source: account("gift-1@A"), up_to: true, ..daily(100) };
        for (id, name) in [(2, "plan@A"), (3, "gift-2@A")] {
            assert_eq!(set(at(sites, "A", NOON), id, name, Schedule::Refill(refill.clone())), "approved");
        }
        work(sites, NOON + 1_000);
        work(sites, NOON + 10_000);
        assert_eq!([total(sites, "plan@A"), total(sites, "gift-2@A")], [100, 100]);
    });
}

#[test]
fn f1_a_refill_needs_another_account_of_the_same_home() {
    run(|sites| {
        let from = |source| Schedule::Refill(Refill { source: account(source), ..daily(50) });
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", from("pool@B")), "other_home");
        assert_eq!(set(at(sites, "A", NOON), 2, "plan@A", from("plan@A")), "same_account");
        assert_eq!(set(at(sites, "A", NOON), 3, "plan@A", from("nobody@A")), "unknown_account");
        assert_eq!(set(at(sites, "A", NOON), 4, "plan@A", Schedule::StopRefill), "no_refill");
    });
}

#[test]
fn a_checkpoint_has_rules_ends_and_refills() {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 2, "plan@A", Schedule::Refill(daily(50))), "approved");
        end_first_card(sites);
        for rest in ["pool@B", "shop@B"] {
            sites.change("B", Change::Expiry(ExpiryRule::new("gift-", account(rest))));
        }
        let opening = OPENING.iter().chain(&[("shop@B", 0)]).map(|(name, units)| (account(name), Amount::new(*units)));
        let genesis = Genesis::new(NODES.map(node), opening).unwrap().in_unit("kWh:0".parse().unwrap());
        let bank = sites.running("B").bank();
        let pieces = Checkpoint::pieces(bank, &Memory::new(10), &SettledAt::default(), (Seq(0), Height(0)), 2);
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &Checkpoint::joined(pieces).unwrap());
        let mut checkpoint = codec::decode::<Checkpoint>(&bytes).unwrap();
        assert_eq!(checkpoint.bank(&genesis).as_ref(), Ok(bank));
        assert_eq!(checkpoint.at.first_entry_ms.take(), Some(NOON));
        assert_eq!(checkpoint.bank(&genesis).unwrap().first_entry_ms(), Some(NOON), "an older one has only its ends");
    });
}

#[test]
fn the_longest_refill_keeps_within_the_bound_of_its_details() {
    let source = account(&format!("{}..{}@{}", "n".repeat(46), "H".repeat(16), "S".repeat(16)));
    let refill = Refill {
        zone: Box::<str>::from("z".repeat(40)).try_into().unwrap(),
        start_ms: Some(u64::MAX),
        up_to: true,
        next_ms: u64::MAX,
        is_stopped: true,
        ..Refill::new(source, Amount::new(u64::MAX), Period::Month)
    };
    let details = Details { schedule: Some(Schedule::Refill(refill).into()), ..Details::default() };
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &details);
    assert!(bytes.len() <= details.bytes_bound(), "{} bytes", bytes.len());
    assert_eq!(codec::decode::<Details>(&bytes).unwrap(), details);
}
