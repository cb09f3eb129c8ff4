//! Scripted outages with exact results. The customers' home is A, and they borrow at B and C.

use std::assert_matches;

use paxos_banking::client::Outcome;
use paxos_banking::ledger::{DebtMark, Obstacle};
use paxos_banking::types::{AccountList, TransferId};

use super::*;
use crate::faults::Nemesis;
use crate::stories::lost_sales::replace_store;
use crate::stories::packs::audit::approvals_in;

pub fn sale(payers: impl Into<AccountList>, site: NodeId, price: u64) -> Order {
    Order::pay(payers, AccountId::of_node(site), Amount::new(price)).at(site).alone()
}

pub fn hold(payers: impl Into<AccountList>, site: NodeId, price: u64) -> Order {
    sale(payers, site, price).until(now_ms() + 7 * DAY_MS)
}

fn charge(hold: TransferId, payers: impl Into<AccountList>, site: NodeId, price: u64) -> Order {
    Order::charge(hold, payers, AccountId::of_node(site), Amount::new(price)).at(site).alone()
}

impl Regions {
    /// Returns the id of an order, which must be approved.
    pub async fn id_of(&self, order: Order) -> TransferId {
        let id = self.bank.new_id();
        self.approve(order.id(id)).await;
        id
    }

    /// Returns the obstacle of an order, which must be refused.
    async fn refuse(&self, order: Order) -> Option<Obstacle> {
        let receipt = self.bank.send(&order).await.unwrap();
        assert_matches!(receipt.outcome, Outcome::Refused(_), "{order:?}: {receipt:?}");
        receipt.obstacle
    }

    /// Returns the settled money of an account at all sites, and its debts.
    pub fn total_and_debts(&self, account: AccountId) -> (u64, u64) {
        let record = self.shops.0.record.borrow();
        let bank = record.chain.tip();
        let parts = || bank.balances().iter().filter(|(part, _)| part.whole() == account);
        let debts = parts().map(|(part, _)| bank.marks().debts().owed_by(*part).units());
        (parts().map(|(_, amount)| amount.units()).sum(), debts.sum())
    }

    /// Returns the settled advances.
    pub fn advances(&self) -> Vec<u64> {
        let approvals = approvals_in(&self.shops.0.record.borrow().chain);
        approvals.iter().filter(|one| one.details.debt == Some(DebtMark::Advance)).map(|one| one.units()).collect()
    }

    /// Lets a site fail after all sites have applied the last block.
    pub async fn fail_when_settled(&mut self, site: NodeId, failure: Failure) {
        settle_all(&self.shops.0).await;
        self.fail(site, failure).await;
    }

    pub async fn lose_store_of_c(&mut self) {
        replace_store(&mut Nemesis::new(&mut self.shops.0, &self.plan, &self.context)).await;
        self.recover().await;
    }
}

#[test]
fn p8_a_released_advance_renews_no_credits() {
    play("renews_no_credits", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open("packs-ann", a, 10).await;
        let early_sale = regions.id_of(sale(ann, a, 10)).await;
        regions.sell_packs_for(3).await;
        regions.approve(load(ann, 30)).await;

        regions.fail_when_settled(a, Failure::Dies).await;
        let borrowed = regions.id_of(hold(ann, b, 20)).await;
        regions.approve(charge(borrowed, ann, b, 0)).await;
        regions.recover().await;

        // The refund restores the credits of the first pack, which then expire.
        regions.approve(Order::refund(early_sale, AccountId::of_node(a), ann, Amount::new(10))).await;
        skip_time(2 * DAY_MS);
        regions.recover().await;
        assert_eq!(regions.total_and_debts(ann), (30, 0), "P8: only the second pack is valid");
    });
}

#[test]
fn p8_all_sites_together_lend_only_against_valid_packs() {
    play("against_valid_packs", async |regions| {
        let [a, b, c] = sites();
        let ann = regions.open("packs-ann", a, 30).await;
        regions.sell_packs_for(3).await;
        regions.approve(load(ann, 15)).await;

        regions.fail_when_settled(a, Failure::Dies).await;
        skip_time(2 * DAY_MS);
        assert_eq!(regions.refuse(hold(ann, b, 16)).await, Some(Obstacle::PacksExpired));
        regions.approve(hold(ann, b, 10)).await;
        sleep(NOTICE).await;
        assert_eq!(regions.refuse(sale(ann, c, 6)).await, Some(Obstacle::PacksExpired));
        regions.approve(sale(ann, c, 5)).await;
    });
}

#[test]
fn f2_a_debt_of_yesterday_leaves_the_whole_plan_for_today() {
    play("a_debt_of_yesterday", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open_plan("ann", at("pool", a)).await;
        let budget = regions.open("budget", a, PLAN + 5).await;
        let bob = regions.open_plan("bob", budget).await;

        regions.fail_when_settled(a, Failure::Dies).await;
        for customer in [ann, bob] {
            regions.approve(sale(customer, b, 12)).await;
        }
        skip_time(DAY_MS);
        regions.recover().await;

        assert_eq!(regions.total_and_debts(ann), (PLAN, 0), "F2: the refill counts the debt");
        assert_eq!(regions.total_and_debts(bob), (PLAN - 12 + 5, 0), "F2: the refill pays what its source has");
    });
}

#[test]
fn f2_a_plan_that_was_empty_at_midnight_pays_once_for_what_it_has_borrowed_since() {
    play("empty_at_midnight", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open_plan("ann", at("pool", a)).await;
        regions.fail_when_settled(a, Failure::IsCutOff).await;
        regions.approve(sale(ann, a, PLAN)).await;
        regions.fail(a, Failure::Dies).await;

        // The sites need a moment to learn that each other's clocks have jumped.
        skip_time(DAY_MS);
        sleep(Duration::from_secs(2)).await;
        regions.approve(sale(ann, b, 12)).await;
        regions.recover().await;
        assert_eq!(regions.total_and_debts(ann), (PLAN - 12, 0), "F2: she has spent 12 today");
    });
}

#[test]
fn l17_a_borrowed_hold_is_no_money_of_the_account_that_is_filled() {
    play("the_account_that_is_filled", async |regions| {
        let [a, b, c] = sites();
        let ann = regions.open("ann", a, 20).await;
        regions.fail_when_settled(a, Failure::Dies).await;
        regions.approve(hold(ann, b, 12)).await;

        let filled = regions.approve(Order::fill_to(at("pool", c), ann, Amount::new(50))).await;
        assert_eq!(filled.amount, Some(Amount::new(30)));
        regions.recover().await;
        assert_eq!(regions.total_and_debts(ann), (50, 0));
    });
}

#[test]
fn a5_a_site_lends_nothing_against_funds_that_a_connected_site_has_just_spent() {
    play("has_just_spent", async |regions| {
        let [a, b, c] = sites();
        let card = regions.open("card", a, 1).await;
        regions.approve(load(card, 19).at(a).to_at(c)).await;

        regions.fail_when_settled(a, Failure::Dies).await;
        regions.approve(sale(card, c, 19)).await;
        regions.refuse(hold(card, b, 20)).await;
        regions.approve(hold(card, b, 1)).await;
    });
}

#[test]
fn a5_a_site_lends_nothing_against_funds_that_its_known_debts_need() {
    play("its_known_debts_need", async |regions| {
        let [a, b, c] = sites();
        let card = regions.open("card", a, 10).await;
        regions.fail_when_settled(a, Failure::Dies).await;
        regions.approve(sale(card, b, 10)).await;

        // B's chain shows 10 at A, 5 at C and a debt of 10, but C has spent the 5.
        regions.approve(Order::pay(at("pool", c), card, Amount::new(5)).to_at(c).settled()).await;
        regions.approve(sale(card, c, 5)).await;
        regions.refuse(sale(card, b, 5)).await;
    });
}

#[test]
fn r10_the_retry_of_a_borrowed_hold_borrows_nothing() {
    play("the_retry_of_a_borrowed_hold", async |regions| {
        let [a, b, _] = sites();
        let [plan, packs] = [regions.open("plan", a, 4).await, regions.open("packs-ann", a, 50).await];
        let payers = AccountList::new([plan, packs]).unwrap();
        regions.fail_when_settled(a, Failure::Dies).await;

        // The limit would allow a second hold. Each retry comes with the id, and with the reference alone.
        let order = hold(payers.clone(), b, 9).reference("call 1");
        let id = regions.id_of(order.clone()).await;
        let retry = async |regions: &Regions| {
            for again in [order.clone().id(id), order.clone()] {
                let receipt = regions.approve(again).await;
                assert_eq!((receipt.id, receipt.amount), (Some(id), Some(Amount::new(9))));
            }
        };
        retry(regions).await;

        regions.shops.0.kill(b).await;
        regions.shops.0.revive(b).await;
        regions.context.update_accesses(&regions.shops.0);
        retry(regions).await;

        regions.approve(charge(id, payers, b, 6)).await;
        retry(regions).await;
        regions.recover().await;
        retry(regions).await;

        settle_all(&regions.shops.0).await;
        assert_eq!(regions.advances(), [4, 5]);
        assert_eq!([plan, packs].map(|payer| regions.total_and_debts(payer)), [(0, 0), (48, 0)]);
    });
}

#[test]
fn r19_a_borrowed_hold_of_a_lost_store_is_repeated_once_with_or_without_its_home() {
    for is_home_down in [false, true] {
        play("a_borrowed_hold_of_a_lost_store", async |regions| {
            let [a, _, c] = sites();
            let ann = regions.open("packs-ann", a, 50).await;
            regions.fail_when_settled(c, Failure::IsCutOff).await;

            let lost_ms = now_ms();
            let held = hold(ann, c, 12).reference("call 1");
            let hold_id = regions.id_of(held.clone()).await;
            let charged = charge(hold_id, ann, c, 7).reference("call 1");
            let charge_id = regions.id_of(charged.clone()).await;
            regions.lose_store_of_c().await;
            assert_eq!(regions.total_and_debts(ann), (50, 0));

            if is_home_down {
                regions.fail(a, Failure::Dies).await;
            }
            let operator = regions.bank.repeating(lost_ms);
            for order in [held.id(hold_id), charged.id(charge_id)].iter().cycle().take(4) {
                let receipt = operator.send(order).await.unwrap();
                assert!(is_approved(&receipt), "R19: {order:?}: {receipt:?}");
            }
            regions.recover().await;

            assert_eq!(regions.advances(), Vec::from_iter(is_home_down.then_some(12)));
            assert_eq!([ann, at("float", c)].map(|one| regions.total_and_debts(one)), [(43, 0), (OPENING, 0)]);
        });
    }
}

#[test]
fn a6_an_expired_hold_repays_its_advance_while_the_home_is_down() {
    play("an_expired_hold_repays", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open("packs-ann", a, 50).await;
        regions.fail_when_settled(a, Failure::Dies).await;
        regions.approve(hold(ann, b, LIMIT).until(now_ms() + 70_000)).await;
        assert_eq!(regions.refuse(hold(ann, b, 1)).await, Some(Obstacle::AdvanceLimit));

        sleep(Duration::from_secs(80)).await;
        assert_eq!([ann, at("float", b)].map(|one| regions.total_and_debts(one)), [(50, 0), (OPENING, 0)]);
        regions.approve(hold(ann, b, LIMIT)).await;
    });
}

#[test]
fn a6_the_holds_of_frozen_closed_and_replaced_debtors_end_without_a_loss_that_could_be_collected() {
    play("closed_and_replaced_debtors", async |regions| {
        let [a, _, c] = sites();
        let frozen = regions.open("packs-frozen", a, 50).await;
        let closed = regions.open("packs-closed", a, 50).await;
        let replaced = regions.open("packs-replaced", a, 50).await;
        let successor = regions.open("packs-successor", a, 0).await;

        regions.fail_when_settled(c, Failure::IsCutOff).await;
        let mut holds = Vec::new();
        for debtor in [frozen, closed, replaced] {
            holds.push((debtor, regions.id_of(hold(debtor, c, 12)).await));
        }
        regions.change(Order::set_state(frozen, AccountState::Frozen)).await;
        regions.approve(sale(closed, a, 50)).await;
        regions.change(Order::set_state(closed, AccountState::Closed)).await;
        regions.change(Order::replace(replaced, successor)).await;
        regions.recover().await;

        for (debtor, hold) in holds {
            regions.approve(charge(hold, debtor, c, 7)).await;
        }
        regions.recover().await;
        let results = [frozen, closed, replaced, successor].map(|account| regions.total_and_debts(account));
        assert_eq!(results, [(50, 7), (0, 7), (0, 0), (43, 0)]);

        regions.change(Order::set_state(frozen, AccountState::Open)).await;
        regions.recover().await;
        assert_eq!(regions.total_and_debts(frozen), (43, 0));
    });
}

#[test]
fn p2_a_float_with_packs_lends_to_a_pack_account() {
    play("a_float_with_packs", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open("packs-ann", a, 50).await;
        regions.sell_packs_for(3).await;
        let float = regions.open("packs-float", b, 40).await;
        regions.shops.0.set_floats(b, vec![Float::new(float, Amount::new(LIMIT))]);

        regions.fail_when_settled(a, Failure::Dies).await;
        let borrowed = regions.id_of(hold(ann, b, 12)).await;
        regions.approve(charge(borrowed, ann, b, 7)).await;
        regions.recover().await;
        assert_eq!([ann, float].map(|one| regions.total_and_debts(one)), [(43, 0), (40, 0)]);

        // The float's later date does not reach her, and her earlier date does not reach the float.
        skip_time(2 * DAY_MS);
        regions.recover().await;
        assert_eq!([ann, float].map(|one| regions.total_and_debts(one)), [(0, 0), (40, 0)]);
    });
}

#[test]
fn a12_a_home_that_returns_does_not_sell_what_was_used_on_loan() {
    play("what_was_used_on_loan", async |regions| {
        let [a, b, _] = sites();
        let ann = regions.open("ann", a, 15).await;
        regions.fail_when_settled(a, Failure::Dies).await;
        regions.approve(sale(ann, b, 12).settled()).await;

        // B cannot collect, so her 15 stay free at A.
        regions.fail(b, Failure::Dies).await;
        regions.revive(a).await;
        regions.refuse(sale(ann, a, 4)).await;
        assert_eq!(regions.approve(hold(ann, a, 15).up_to()).await.amount, Some(Amount::new(3)));
    });
}

#[test]
fn a13_a_plan_that_is_out_of_reach_pays_before_the_packs() {
    for failure in [Failure::Dies, Failure::Hangs, Failure::IsCutOff] {
        play("pays_before_the_packs", async |regions| {
            let [a, b, _] = sites();
            let plan = regions.open("plan", a, 15).await;
            let packs = regions.open("packs-ann", b, 50).await;
            let payers = AccountList::new([plan, packs]).unwrap();

            regions.fail_when_settled(a, failure).await;
            for _ in 0..2 {
                regions.approve(sale(payers.clone(), b, 10)).await;
            }
            regions.recover().await;
            assert_eq!([plan, packs].map(|payer| regions.total_and_debts(payer)), [(0, 0), (45, 0)], "A13");
        });
    }
}
