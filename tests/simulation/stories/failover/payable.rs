//! The amount that a refusal offers is the amount that its site approves, while nothing else happens (A12, A14).

use std::assert_matches;

use paxos_banking::client::OrderResult;
use paxos_banking::types::AccountList;

use super::scenes::{hold, sale};
use super::*;

/// More than any customer has.
const TOO_MUCH: u64 = 1_000;

/// The time in which the connected sites collect what they are owed.
const AT_REST: Duration = Duration::from_secs(20);

const ROUNDS: usize = 4;

impl Regions {
    /// Opens an account that has funds at some of the sites.
    async fn open_spread(&mut self, name: &str) -> AccountId {
        let home = self.dice.pick(&sites());
        let account = self.open(name, home, 0).await;
        for site in sites() {
            if !self.dice.one_in(3) {
                let amount = 1 + self.dice.below(30);
                self.approve(load(account, amount).at(home).to_at(site).settled()).await;
            }
        }
        account
    }

    /// Lets an account pay as much of a random price as it can, which often leaves a debt.
    async fn spend_some(&mut self, account: AccountId, site: NodeId) {
        let order = sale(account, site, 1 + self.dice.below(50)).up_to();
        self.bank.send(&order).await.unwrap();
    }

    /// Begins an outage in which the customer has paid already. Returns the sites that still serve.
    async fn begin_outage(&mut self, payers: &[AccountId]) -> Vec<NodeId> {
        let mut failed = self.dice.pick(&sites());
        let failure = self.dice.pick(&[Failure::Dies, Failure::Dies, Failure::Hangs, Failure::IsCutOff]);
        let serving = |failed| sites().into_iter().filter(move |site| *site != failed || failure == Failure::IsCutOff);
        self.fail_when_settled(failed, failure).await;

        let lender = self.dice.pick(&Vec::from_iter(serving(failed)));
        for payer in payers {
            if self.dice.one_in(2) {
                self.spend_some(*payer, lender).await;
            }
        }

        // A lender that dies before the other site returns cannot collect.
        if failure == Failure::Dies && self.dice.one_in(2) {
            sleep(AT_REST).await;
            self.fail(lender, Failure::Dies).await;
            self.revive(std::mem::replace(&mut failed, lender)).await;
        }
        sleep(AT_REST).await;
        serving(failed).collect()
    }

    /// Returns the `payable` of an order, which must be refused.
    async fn payable_of(&self, order: Order) -> u64 {
        let receipt = self.bank.send(&order).await.unwrap();
        assert_matches!(receipt.result(), OrderResult::Refused(_), "A14: {order:?} exceeds payable: {receipt:?}");
        receipt.payable.unwrap_or_else(|| panic!("A14: {order:?} has no payable: {receipt:?}")).units()
    }

    async fn paid_by(&self, order: Order) -> u64 {
        let receipt = self.bank.send(&order).await.unwrap();
        receipt.amount.filter(|_| is_approved(&receipt)).map_or(0, Amount::units)
    }
}

async fn pay_what_is_offered(mut regions: Regions) -> Counts {
    let mut counts = Counts::default();
    let also = regions.dice.pick(&[AdvanceAlso::default(), HOLDS_AND_PACKS]);
    regions.shops.0.advance_also(also);

    if regions.dice.one_in(3) {
        for site in sites() {
            let float = regions.open("small-float", site, LIMIT + 5).await;
            regions.shops.0.set_floats(site, vec![Float::new(float, Amount::new(LIMIT))]);
        }
    }

    for round in 0..ROUNDS {
        let plan = regions.open_spread(&format!("plan-{round}")).await;
        let packs = regions.open_spread(&format!("packs-{round}")).await;
        let payers = regions.dice.pick(&[vec![plan], vec![plan, packs], vec![packs, plan]]);
        let serving = regions.begin_outage(&payers).await;

        let site = regions.dice.pick(&serving);
        let list = AccountList::new(payers.clone()).unwrap();
        let is_hold = regions.dice.one_in(2);
        let order = |price| if is_hold { hold(list.clone(), site, price) } else { sale(list.clone(), site, price) };
        let payable = regions.payable_of(order(TOO_MUCH)).await;

        // A connected site knows all debts in the chain.
        let in_chain = payers.iter().map(|payer| regions.total_and_debts(*payer));
        let (totals, debts): (Vec<_>, Vec<_>) = in_chain.unzip();
        let available: u64 = totals.iter().zip(&debts).map(|(total, owed)| total.saturating_sub(*owed)).sum();
        let is_connected = serving.len() < sites().len();
        assert!(!is_connected || payable <= available, "A12: {payers:?} have {available}, and can pay {payable}");
        counts.add_many("offers to debtors", (payable > 0 && debts.iter().any(|owed| *owed > 0)).into());

        if regions.dice.one_in(2) {
            assert_eq!(regions.payable_of(order(payable + 1)).await, payable, "A14: {payers:?} at {site}");
            counts.add("orders for more than payable");
        }

        let is_exact = payable > 0 && regions.dice.one_in(2);
        let taken = if is_exact { order(payable) } else { order(TOO_MUCH).up_to() };
        assert_eq!(regions.paid_by(taken.clone()).await, payable, "A14: {taken:?} does not pay what was offered");
        counts.add(if is_exact { "orders for payable" } else { "partial payments" });
        regions.recover().await;
    }
    counts
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_site_approves_exactly_what_its_refusal_offers() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), pay_what_is_offered));
    let cases = ["orders for payable", "orders for more than payable", "partial payments", "offers to debtors"];
    campaign_with(&cases, "what_its_refusal_offers", Seeds::choose(100).divided_by(5), run);
}
