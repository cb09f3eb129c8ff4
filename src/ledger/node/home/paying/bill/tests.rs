use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{answer, ticket};
use crate::ledger::node::home::{Home, HomeAction};
use crate::ledger::{Answer, Deadline};

const END_MS: u64 = 1_000_000;

/// Starts A with a hold of 20 out of `card@A`, whose id is 1.
fn hold(sites: &mut Sites) {
    assert_eq!(sites.pay("A", &payment(1, "card@A", 20, Details::default().held_until(END_MS))), "approved");
}

/// Releases the hold 1 and makes a new one, as a group.
fn replace(home: &mut Home, id: u128, amount: u64) -> Vec<Effect<HomeAction>> {
    let release = payment(id + 100, "card@A", 0, Details { together: 2, ..Details::default().out_of(1.into()) });
    let group = [release, payment(id, "card@A", amount, Details::default().held_until(2 * END_MS))];
    home.submit_described((0..).map(ticket).zip(&group))
}

fn held(sites: &mut Sites) -> Vec<(u128, u64)> {
    let holds = sites.at("A").holds_about(account("card@A"));
    holds.into_iter().map(|((_, id), held)| (id.into(), held.amount.units())).collect()
}

#[test]
fn l10_a_new_hold_uses_the_money_of_the_old_one_and_is_made_once() {
    Sites::run(&[("card@A", 30)], |sites| {
        hold(sites);
        for is_settled in [false, false, true] {
            if is_settled {
                sites.settle(&["A"]);
            }
            assert_eq!(outcomes(&replace(sites.at("A"), 2, 30)), ["approved"; 2]);
            assert_eq!((held(sites), sites.at("A").last_seq().0), (vec![(2, 30)], 3));
        }
        assert_eq!(outcomes(&replace(sites.at("A"), 3, 5)), ["not_held", "together"]);
    });
}

#[test]
fn l10_the_old_hold_stays_if_the_money_is_not_enough_and_the_refusal_counts_it() {
    Sites::run(&[("card@A", 30), ("card..A@B", 5)], |sites| {
        hold(sites);
        assert_eq!(outcomes(&replace(sites.at("A"), 2, 36)), [""; 0]);
        assert_eq!(
            outcomes(&sites.running("A").collection_done(1, Some(&[].into()))),
            ["together", "insufficient_funds"]
        );
        let again = payment(2, "card@A", 36, Details::default().held_until(2 * END_MS));
        let refusal = answer(&sites.running("A").submit_described([(ticket(0), &again)]));
        let Some(Refusal::InsufficientFunds { spendable, .. }) = refusal.as_ref().and_then(Answer::refusal) else {
            panic!("{refusal:?}")
        };
        assert_eq!((spendable.units(), held(sites)), (35, vec![(1, 20)]));
    });
}

#[test]
fn l10_other_sites_are_asked_only_for_what_the_old_hold_does_not_cover() {
    Sites::run(&[("card@A", 30), ("card..A@B", 50)], |sites| {
        hold(sites);
        let asked = replace(sites.at("A"), 2, 34).into_iter().find_map(|effect| match effect {
            Effect::Act(HomeAction::Pull(_, lacks)) => Some(lacks[0].lacks.units()),
            _ => None,
        });
        assert_eq!(asked, Some(4));
    });
}

#[test]
fn l10_a_hold_is_not_replaced_at_its_end_time() {
    Sites::run(&[("card@A", 30)], |sites| {
        hold(sites);
        let home = sites.at("A");
        for (steady, wall) in [(0, END_MS - 60_000), (60_000, END_MS)] {
            home.set_now(Deadline(steady));
            home.keep_time(wall);
        }
        assert_eq!(outcomes(&replace(home, 2, 5)), ["not_held", "together"]);
        assert_eq!(held(sites), []);
    });
}
