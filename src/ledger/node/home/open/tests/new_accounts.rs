use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::{node, ticket};
use crate::ledger::requests::past::{Described, Paid, Past};
use crate::ledger::{AccountState, Change, Details, LEVEL_WITH_FURTHER_UNITS, Opening, Request, Wait};
use crate::types::{Amount, FurtherUnit, Height};

const ACCOUNTS: &[(&str, u64)] = &[("till@B", 100), ("ann@A", 50), ("old-1@A", 0)];

fn transfer(id: u128, from: &str, to: &str, amount: u64) -> Described {
    let payment = payment(id, from, amount, Details::default());
    Described { request: Request { to: account(to), ..payment.request }, ..payment }
}

fn open(sites: &mut Sites, id: u128, name: &str) {
    let opening = Opening { id: id.into(), account: account(name), wait: Wait::Local };
    assert_eq!(outcomes(&sites.at("B").open(ticket(0), opening)), ["approved"]);
}

fn spendable(sites: &mut Sites, name: &str) -> Option<u64> {
    sites.at("B").spendable(account(name)).map(Amount::units)
}

/// Settles the first entries of the log of B.
fn settle_first(sites: &mut Sites, count: usize) {
    let home = sites.at("B");
    let mut offer = home.offer();
    offer.operations.truncate(count);
    offer.extras = home.extras_from(offer.first, count);
    sites.settle_offers("B", [(node("B"), offer)]);
}

#[test]
fn a3_a_new_account_pays_each_id_once_before_and_after_its_block() {
    for card in ["card@B", "ann..A@B"] {
        Sites::run(ACCOUNTS, |sites| {
            open(sites, 1, "zoe@B");
            open(sites, 2, card);
            let payments = [transfer(3, "till@B", card, 30), transfer(4, card, "shop@B", 10)];
            for _ in 0..5 {
                for payment in &payments {
                    assert_eq!(sites.pay("B", payment), "approved", "{card}");
                }
                assert_eq!(sites.pay("B", &transfer(4, card, "shop@B", 11)), "Conflict");
                let balances = [card, "shop@B", "zoe@B"].map(|name| spendable(sites, name));
                assert_eq!(balances, [Some(20), Some(10), Some(0)]);
                if sites.at("B").log().len() > 0 {
                    settle_first(sites, 1);
                }
            }
            assert_eq!(sites.at("B").bank().balance(account(card)), Some(Amount::new(20)));
        });
    }
}

#[test]
fn a3_holds_and_states_of_a_new_account_outlast_restarts_and_its_block() {
    Sites::run(ACCOUNTS, |sites| {
        open(sites, 1, "card@B");
        assert_eq!(sites.pay("B", &transfer(2, "till@B", "card@B", 30)), "approved");
        for id in [3, 4] {
            assert_eq!(sites.pay("B", &payment(id, "card@B", 10, Details::default().held_until(u64::MAX))), "approved");
        }
        let charge = |hold: u128| payment(5, "card@B", 4, Details::default().out_of(hold.into()));
        assert_eq!(sites.pay("B", &charge(3)), "approved");
        let set = |sites: &mut Sites, id: u128, state| {
            outcomes(&sites.at("B").set(ticket(0), (id.into(), account("card@B"), state), Wait::Local)).concat()
        };
        assert_eq!(
            [set(sites, 6, AccountState::Closed), set(sites, 7, AccountState::Frozen)],
            ["not_empty", "approved"]
        );
        for id in 10..13 {
            assert_eq!([sites.pay("B", &charge(3)), sites.pay("B", &charge(4))], ["approved", "Conflict"]);
            assert_eq!(sites.pay("B", &transfer(id, "card@B", "shop@B", 1)), "frozen");
            let whole = sites.at("B").whole_balance(account("card@B"));
            assert_eq!((whole.total.units(), whole.held.units(), spendable(sites, "card@B")), (26, 10, Some(16)));
            settle_first(sites, 2);
        }
    });
}

#[test]
fn a3_an_account_whose_unit_may_still_change_waits_for_its_block() {
    Sites::run(ACCOUNTS, |sites| {
        sites.change("B", Change::Level(LEVEL_WITH_FURTHER_UNITS));
        let names = ["plain@B", "old-2@B", "pts-1@B", "kg-1@B"];
        for (id, name) in (1..).zip(names) {
            open(sites, id, name);
        }
        assert_eq!(names.map(|name| spendable(sites, name)), [Some(0), Some(0), None, None]);
        sites.change("B", Change::FurtherUnit(FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap())));
        assert_eq!(names.map(|name| spendable(sites, name)), [Some(0), Some(0), Some(0), None]);
        let Described { request, .. } = transfer(9, "till@B", "pts-1@B", 1);
        assert_eq!(outcomes(&sites.at("B").submit([(ticket(0), request)])), ["other_unit"]);
    });
}

#[test]
fn a4_a_top_up_opens_the_remote_part_which_has_the_state_of_its_account() {
    Sites::run(ACCOUNTS, |sites| {
        let close = (1.into(), account("old-1@A"), AccountState::Closed);
        assert_eq!(outcomes(&sites.at("A").set(ticket(0), close, Wait::Local)), ["approved"]);
        sites.settle(&["A"]);
        sites.catch_up("B");
        for id in [2, 3] {
            assert_eq!(sites.pay("B", &transfer(id, "till@B", "old-1..A@B", 5)), "closed");
        }
        assert_eq!(sites.pay("B", &transfer(4, "till@B", "ann..A@B", 5)), "approved");
        assert_eq!(sites.pay("B", &transfer(5, "ann..A@B", "shop@B", 3)), "approved");
        assert_eq!(sites.at("B").whole_balance(account("ann@A")).total, Amount::new(52));
        sites.settle(&["B"]);
        assert_eq!(sites.at("B").whole_balance(account("ann@A")).total, Amount::new(52));
    });
}

#[test]
fn a4_a_payment_is_refunded_once_whether_the_log_or_the_index_has_it() {
    for (is_settled, is_indexed) in [(false, false), (true, false), (true, true)] {
        Sites::run(ACCOUNTS, |sites| {
            // A start remembers less than the index has, so this test keeps the home running.
            let pay = |sites: &mut Sites, payment: &Described| {
                outcomes(&sites.running("B").submit_described([(ticket(0), payment)])).concat()
            };
            assert_eq!(pay(sites, &transfer(1, "till@B", "ann..A@B", 20)), "approved");
            assert_eq!(pay(sites, &transfer(2, "till@B", "shop@B", 20)), "approved");
            assert_eq!(pay(sites, &transfer(3, "ann..A@B", "shop@B", 10)), "approved");
            if is_settled {
                sites.settle(&["B"]);
            }
            let paid = Paid {
                by: account("ann@A"),
                amount: Amount::new(10),
                refunded: Amount::ZERO,
                by_this: false,
                pack_mark: None,
            };
            let past = Past { reached: Height(is_indexed.into()), paid: is_indexed.then_some(paid), ..Past::default() };
            let refund = |id, from, amount| Described {
                details: Details::new("", "", Some(3.into())).unwrap(),
                past: if from == "shop@B" { past.clone() } else { Past { paid: None, ..past.clone() } },
                ..transfer(id, from, "ann..A@B", amount)
            };
            let refunds = [(4, "till@B", 1), (5, "shop@B", 6), (5, "shop@B", 6), (6, "shop@B", 5), (7, "shop@B", 4)];
            assert_eq!(
                refunds.map(|(id, from, amount)| pay(sites, &refund(id, from, amount))),
                ["unknown_payment", "approved", "approved", "refund_too_large", "approved"]
            );
            assert_eq!(spendable(sites, "ann..A@B"), Some(20));
        });
    }
}
