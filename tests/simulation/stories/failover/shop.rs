//! A limited shop lends to sales and holds while it is offline. Whatever it approves, its log drains once its allowance
//! recovers, and its debts are collected (T3).

use paxos_banking::client::{ClientOptions, OrderResult, Refusal};
use paxos_banking::ledger::DebtMark;

use super::*;
use crate::limited::limits;
use crate::shops::join;
use crate::sites::node;
use crate::stories::SHOP;
use crate::stories::packs::audit::approvals_in;

const DAILY: u64 = 50;

/// The shop's limit for each customer. It is above `DAILY`, so that one entry cannot repay every debt.
const SHOP_LIMIT: u64 = 90;

impl Regions {
    /// Adds the shop, and returns its till.
    pub(in crate::stories) async fn add_shop(&mut self) -> Client {
        let (shop, voters) = (node(SHOP), sites());
        self.shops.name_voters(voters[0], voters).await;
        self.shops.0.limit(shop, limits("*@*", DAILY, 1_000));
        self.shops.0.set_clock(shop, now_ms);
        join(&mut self.shops, shop).await;

        let float = at("float", shop);
        self.shops.settle(float, float, 0).await;
        self.shops.settle(at("pool", voters[0]), float, 500).await;
        self.shops.0.set_floats(shop, vec![Float::new(float, Amount::new(SHOP_LIMIT))]);
        self.context.update_accesses(&self.shops.0);

        let till = Client::new([format!("127.0.0.1:{}", voters.len())], ClientOptions::default()).unwrap();
        till.with_entropy(self.shops.0.entropy.split()).till_at(shop)
    }

    /// Gives the shop a full allowance. The voters count in memory, so their restart takes the place of a day.
    async fn renew_allowance(&mut self) {
        for voter in sites() {
            self.shops.0.kill(voter).await;
        }
        self.recover().await;
    }

    /// Renews the allowance until the shop's log is settled, and nothing is owed.
    async fn drain_log(&mut self) {
        let shop = node(SHOP);
        let settled = |regions: &Self| regions.shops.0.record.borrow().chain.tip().watermark(shop);
        loop {
            let before = settled(self);
            self.renew_allowance().await;

            let record = self.shops.0.record.borrow();
            let last = record.heads[&shop].log_last;
            if settled(self) >= last && record.chain.tip().marks().debts().is_empty() {
                return;
            }
            assert!(settled(self) > before, "T3: a full allowance settles nothing after {before} of {last} entries");
        }
    }
}

async fn lend_at_a_limited_shop(mut regions: Regions) -> Counts {
    let (shop, home) = (node(SHOP), sites()[0]);
    let sales = AccountId::of_node(shop);
    let till = regions.add_shop().await;
    let customers = [regions.open("card", home, 200).await, regions.open("packs-ann", home, 200).await];
    settle_all(&regions.shops.0).await;

    let mut counts = Counts::default();
    for _ in 0..2 {
        regions.fail(shop, Failure::IsCutOff).await;
        for _ in 0..6 {
            let payer = regions.dice.pick(&[customers[0], customers[1], customers[1]]);
            let price = Amount::new(10 + regions.dice.below(25));
            let order = regions.dice.pick(&[Order::pay(payer, sales, price), Order::hold(payer, sales, price)]);
            let id = till.new_id();

            match till.send(&order.id(id)).await.unwrap().result() {
                OrderResult::Refused(Refusal::SiteLimit) => counts.add("orders that exceed a full allowance"),
                // This charge is refused if the order was a sale.
                OrderResult::Paid { .. } if regions.dice.one_in(2) => {
                    let charged = Amount::new(regions.dice.below(price.units()));
                    till.send(&Order::charge(id, payer, sales, charged)).await.unwrap();
                }
                _ => {}
            }
        }

        // The next outage begins with entries that wait, and with debts in the chain.
        regions.recover().await;
    }
    regions.drain_log().await;

    let record = regions.shops.0.record.borrow();
    counts.merge(&bounds::check(&record.genesis, &record.chain, &regions.heights));
    let approvals = approvals_in(&record.chain);
    let repayments: Vec<_> = approvals.iter().filter(|one| one.details.debt == Some(DebtMark::Repayment)).collect();
    for pair in repayments.windows(2) {
        counts.add_many("split repayments", (pair[0].units() == DAILY && pair[0].from() == pair[1].from()).into());
    }
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn the_log_of_a_limited_lender_drains_once_its_allowance_recovers() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), lend_at_a_limited_shop));
    let cases = ["borrowed holds", "borrowed sales", "orders that exceed a full allowance", "split repayments"];
    campaign_with(&cases, "a_limited_lender", Seeds::choose(100).divided_by(20), run);
}

/// The voters count the new hold in full, because the first advance is settled before it.
#[test]
fn t3_a_debtor_cannot_block_the_log_by_replacing_a_large_hold() {
    let scene = async |mut regions: Regions| {
        let shop = node(SHOP);
        let sales = AccountId::of_node(shop);
        let till = regions.add_shop().await;
        let card = regions.open("card", sites()[0], 200).await;
        settle_all(&regions.shops.0).await;

        let large = till.new_id();
        let held = till.send(&Order::hold(card, sales, Amount::new(DAILY + 10)).id(large)).await.unwrap();
        assert!(is_approved(&held), "{held:?}");
        regions.fail(shop, Failure::IsCutOff).await;

        // At least two of these sales borrow, and no allowance has room for both.
        for _ in 0..4 {
            assert!(is_approved(&till.send(&Order::pay(card, sales, Amount::new(20))).await.unwrap()));
        }

        let mut results = Vec::new();
        for amount in [DAILY + 1, DAILY] {
            let replacement = Order::hold(card, sales, Amount::new(amount)).instead_of(large);
            results.push(till.send(&replacement).await.unwrap().result());
        }
        regions.drain_log().await;
        assert_eq!(
            results,
            [OrderResult::Refused(Refusal::SiteLimit), OrderResult::Paid { amount: Amount::new(DAILY) }]
        );
    };
    scripted("replacing_a_large_hold", || simulate(with_regions(0, roomy_plan(0), scene)));
}

#[test]
fn a14_a_limited_shop_offers_only_what_its_daily_limit_allows() {
    let scene = async |mut regions: Regions| {
        let shop = node(SHOP);
        let till = regions.add_shop().await;
        let card = regions.open("card", sites()[0], DAILY - 10).await;
        regions.fail_when_settled(shop, Failure::IsCutOff).await;

        // The advance counts besides its sale.
        let sale = |price| Order::pay(card, AccountId::of_node(shop), Amount::new(price));
        let payable = Amount::new(DAILY / 2);
        assert_eq!(till.send(&sale(DAILY)).await.unwrap().payable, Some(payable));

        for order in [sale(DAILY / 2 + 1), sale(DAILY).up_to()] {
            assert_eq!(till.send(&order).await.unwrap().result(), OrderResult::Refused(Refusal::SiteLimit));
        }
        assert_eq!(till.send(&sale(DAILY / 2)).await.unwrap().result(), OrderResult::Paid { amount: payable });
    };
    scripted("its_daily_limit_allows", || simulate(with_regions(0, roomy_plan(0), scene)));
}
