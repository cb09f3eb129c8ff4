//! Tests of advances to accounts with packs or refills. B lends, and their home A is down.

use super::*;
use crate::ledger::{AdvanceAlso, Obstacle, Price};

const MIDNIGHT: u64 = NOON + DAY_MS / 2;

/// Lets B decide a till's order while the sites in `down` are unreachable. Returns the outcome, or else the obstacle.
fn order_at_b(sites: &mut Sites, ms: u64, down: &[&str], described: Described) -> Result<String, Obstacle> {
    let home = at(sites, "B", ms);
    home.set_floats(vec!["pool@B=100".parse::<Float>().unwrap()]);
    home.set_advance_also(AdvanceAlso::ALL);
    for other in ["A", "C"] {
        home.set_link(node(other), !down.contains(&other));
    }

    let mut leg = Leg::from(described);
    leg.manner.is_alone = true;
    leg.allowance.may_borrow = true;
    let effects = home.submit_legs([ticket(0)], &[leg], false);

    let obstacle = effects.iter().find_map(|effect| match effect {
        Effect::Act(HomeAction::Reply(_, answers)) => answers.split()?.obstacle,
        _ => None,
    });
    obstacle.map_or_else(|| Ok(outcomes(&effects).concat()), Err)
}

fn borrow(sites: &mut Sites, ms: u64, id: u128, payer: &str, units: u64, details: Details) {
    assert_eq!(order_at_b(sites, ms, &["A", "C"], payment(id, payer, units, details)).as_deref(), Ok("approved"));
}

fn held() -> Details {
    Details::default().held_until(u64::MAX)
}

/// Returns the total of an account less its debts, as its home knows them.
fn net(sites: &mut Sites, name: &str) -> u64 {
    sites.running("A").whole_balance(account(name)).total_less_debts().units()
}

#[test]
fn p8_a_borrowed_hold_is_listed_as_no_pack_and_renews_nothing() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 30);
        settle(sites, &NODES);
        let packs = [(FIRST, 50), (SECOND, 30)];

        borrow(sites, LATER, 5, ANN_AT_B, 20, held());
        assert_eq!(packs_at(sites, "B"), packs);
        settle(sites, &NODES);
        let settled = sites.running("C").bank().packs_of(account(ANN), LATER).unwrap();
        assert_eq!((packs_at(sites, "A"), settled.len()), (packs.into(), 2));

        assert_eq!(pay(at(sites, "B", LATER), 6, ANN_AT_B, 0, Details::default().out_of(5.into())), "approved");
        settle(sites, &NODES);
        work(sites, FIRST + GRACE);
        assert_eq!((swept(sites), packs_at(sites, "A")), (50, vec![(SECOND, 30)]));
    });
}

#[test]
fn p8_only_valid_credits_back_a_loan_and_only_once() {
    run_with_packs(|sites| {
        transfer(sites, LATER, 4, ["pool@A", ANN], 6);
        settle(sites, &NODES);

        let mut sell = |id, units| order_at_b(sites, FIRST, &["A", "C"], payment(id, ANN_AT_B, units, held()));
        assert_eq!(sell(5, 7), Err(Obstacle::PacksExpired));
        assert_eq!(sell(6, 4).as_deref(), Ok("approved"));
        assert_eq!(sell(7, 3), Err(Obstacle::PacksExpired));
    });
}

/// Lets Ann, who has 50 at A, pay there with an overdraft of 10.
fn overdraw_at_a(sites: &mut Sites, price: u64) {
    let home = at(sites, "A", NOON);
    home.set_floats(vec!["pool@A=20".parse::<Float>().unwrap()]);
    home.set_overdrafts(vec!["packs-*@*=10".parse().unwrap()]);

    let mut leg = Leg::from(request(4, [ANN, "pool@B"], price, Details::default()));
    leg.allowance.may_borrow = true;
    drop(home.submit_legs([ticket(0)], &[leg], false));
    assert_eq!(outcomes(&home.collection_done(u64::MAX - 1, Some(&BTreeSet::new()))), ["approved"]);
    settle(sites, &NODES);
}

#[test]
fn a15_the_next_pack_repays_an_overdraft_and_only_its_rest_is_swept() {
    run_with_packs(|sites| {
        overdraw_at_a(sites, 58);
        assert_eq!((has_and_owes(sites, ANN), packs_at(sites, "A")), ((0, 8), vec![]));

        transfer(sites, LATER, 5, ["pool@A", ANN], 30);
        settle(sites, &NODES);
        work(sites, FIRST + GRACE);
        assert_eq!((has_and_owes(sites, ANN), packs_at(sites, "A")), ((22, 0), vec![(SECOND, 22)]));

        work(sites, SECOND + GRACE);
        assert_eq!(swept(sites), 22);
    });
}

#[test]
fn e8_an_overdraft_is_not_reported_when_the_date_of_a_spent_pack_passes() {
    for (setting, reported) in [("packs-*@*=10", 0), ("packs-*@*=7", 1)] {
        run_with_packs(|sites| {
            overdraw_at_a(sites, 58);
            let home = at(sites, "A", FIRST + GRACE);
            home.set_overdrafts(vec![setting.parse().unwrap()]);
            drop(home.pass_deadlines());
            assert_eq!(home.due_work().mistimed.len(), reported, "{setting}");
        });
    }
}

fn freeze(sites: &mut Sites, name: &str) {
    assert_eq!(send(at(sites, "A", LATER), order(90, name, Some(AccountState::Frozen))), "approved");
    settle(sites, &NODES);
}

/// Returns the total of an account and its debts, as its home knows them.
fn has_and_owes(sites: &mut Sites, name: &str) -> (u64, u64) {
    let balance = sites.running("A").whole_balance(account(name));
    (balance.total.units(), balance.owed.units())
}

#[test]
fn p6_a_frozen_account_repays_its_debt_with_each_pack_that_expires_and_with_no_valid_one() {
    // Ann has 50 until the first date, and 30 until the second one.
    for (loan, after_first, swept_in_all) in [(50, (30, 0), 30), (60, (30, 10), 20), (80, (30, 30), 0)] {
        run_with_packs(|sites| {
            transfer(sites, LATER, 4, ["pool@A", ANN], 30);
            settle(sites, &NODES);
            borrow(sites, LATER, 5, ANN_AT_B, loan, Details::default());
            freeze(sites, ANN);

            work(sites, FIRST + GRACE);
            assert_eq!((has_and_owes(sites, ANN), swept(sites)), (after_first, 0), "{loan}");
            work(sites, SECOND + GRACE);
            assert_eq!((has_and_owes(sites, ANN), swept(sites)), ((0, 0), swept_in_all), "{loan}");
        });
    }
}

#[test]
fn e4_an_expired_frozen_card_repays_its_debt_with_its_money_at_a_third_site() {
    run(|sites| {
        let at_c = "gift-2..A@C";
        assert_eq!(send(at(sites, "C", NOON), order(1, at_c, None)), "approved");
        assert_eq!(set(at(sites, "A", NOON), 2, "gift-2@A", Schedule::End(End::At(FIRST))), "approved");
        settle(sites, &NODES);
        transfer(sites, NOON, 3, ["gift-2@A", at_c], 5);
        settle(sites, &NODES);
        borrow(sites, LATER, 4, "gift-2..A@B", 5, Details::default());
        freeze(sites, "gift-2@A");

        work(sites, FIRST + GRACE);
        assert_eq!((has_and_owes(sites, "gift-2@A"), total(sites, "pool@B")), ((0, 0), 200));
    });
}

#[test]
fn a11_funds_at_a_connected_site_back_no_advance_without_a_collection() {
    run(|sites| {
        let at_c = "plan..A@C";
        assert_eq!(send(at(sites, "C", NOON), order(1, at_c, None)), "approved");
        settle(sites, &NODES);
        transfer(sites, NOON, 2, ["plan@A", at_c], 6);
        settle(sites, &NODES);

        // She has 4 at A and 6 at C. B could lend 7, but only a collection shows whether the 6 are still there.
        let outcome = order_at_b(sites, NOON, &["A"], payment(3, "plan..A@B", 7, Details::default()));
        assert_eq!(outcome.as_deref(), Ok(""));
    });
}

/// Runs a test in which the plan has just been filled to 30, and is refilled each midnight.
fn run_with_plan(test: impl Fn(&mut Sites)) {
    run(|sites| {
        assert_eq!(set(at(sites, "A", NOON), 1, "plan@A", Schedule::Refill(daily(30))), "approved");
        settle(sites, &NODES);
        work(sites, NOON);
        assert_eq!(total(sites, "plan@A"), 30);
        test(sites);
    });
}

#[test]
fn f2_a_loan_of_the_last_period_does_not_reduce_this_one() {
    run_with_plan(|sites| {
        borrow(sites, MIDNIGHT - 1_000, 2, "plan..A@B", 12, Details::default());
        work(sites, MIDNIGHT + 60_000);
        assert_eq!(net(sites, "plan@A"), 30);
    });
}

#[test]
fn f2_a_sale_on_loan_counts_in_its_own_period_even_if_the_debt_exceeds_the_balance() {
    run_with_plan(|sites| {
        assert_eq!(pay(at(sites, "A", MIDNIGHT - 1_000), 2, "plan@A", 30, Details::default()), "approved");
        borrow(sites, MIDNIGHT + 1_000, 3, "plan..A@B", 12, Details::default());
        work(sites, MIDNIGHT + 60_000);
        assert_eq!(net(sites, "plan@A"), 18);
    });
}

#[test]
fn l17_a_borrowed_hold_is_not_money_of_the_payee() {
    run_with_plan(|sites| {
        borrow(sites, NOON, 2, "plan..A@B", 12, held());
        settle(sites, &NODES);

        let fill = Leg { price: Price::FillTo, ..request(3, ["pool@A", "plan@A"], 40, Details::default()).into() };
        let home = at(sites, "A", NOON + 10_000);
        home.submit_legs([ticket(0)], &[fill], false);
        assert_eq!(outcomes(&home.collection_done(u64::MAX - 1, Some(&BTreeSet::new()))), ["approved"]);
        assert_eq!(net(sites, "plan@A"), 40);
    });
}

#[test]
fn a12_a_refill_takes_only_what_the_debts_of_its_source_leave() {
    for (up_to, refilled_to) in [(false, 10), (true, 15)] {
        run(|sites| {
            borrow(sites, NOON, 1, "pool..A@B", 95, Details::default());
            transfer(sites, NOON, 2, ["pool@A", "gift-2@A"], 100);
            settle(sites, &NODES);

            let refill = Schedule::Refill(Refill { up_to, ..daily(30) });
            assert_eq!(set(at(sites, "A", NOON), 3, "plan@A", refill), "approved");
            settle(sites, &NODES);
            work(sites, NOON);
            assert_eq!(total(sites, "plan@A"), refilled_to);
        });
    }
}
