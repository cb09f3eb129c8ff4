//! A pay-out of a list of accounts pays what all of them have, less what all of them owe (L18).
//!
//! A customer's accounts borrow at the offline site C, and spend the same money at their homes. Some are then replaced.
//! When C is back, her list is paid out at any site.

use paxos_banking::types::AccountList;

use super::scenes::sale;
use super::*;

const LISTED: usize = 3;
const UNCOVERED: &str = "pay-outs with a debt that only other payers cover";
const INHERITED: &str = "such debts of replaced cards";
const EMPTY: &str = "pay-outs of a list that owes more than it has";

/// An account in the list.
struct Payer {
    account: AccountId,
    is_successor: bool,
    /// The loads less the sales, including those of a card that it has replaced.
    balance: i64,
}

impl Regions {
    async fn new_payer(&mut self, number: usize) -> Payer {
        let home = self.dice.pick(&sites()[..2]);
        let load = 1 + self.dice.below(LIMIT);
        let account = self.open(&format!("card-{number}"), home, load).await;
        Payer { account, is_successor: false, balance: load.cast_signed() }
    }

    /// Spends some of a payer's money at the offline site, and most of it at its home as well.
    async fn spend_twice(&mut self, payer: &mut Payer, offline: NodeId) {
        let funds = payer.balance.cast_unsigned();
        let on_credit = 1 + self.dice.below(funds);
        let at_home = funds - self.dice.below(funds.div_ceil(2));

        self.approve(sale(payer.account, offline, on_credit)).await;
        self.approve(sale(payer.account, payer.account.home(), at_home)).await;
        payer.balance -= (on_credit + at_home).cast_signed();
    }

    async fn replace_payer(&mut self, payer: &mut Payer) {
        let home = self.dice.pick(&sites()[..2]);
        let load = self.dice.pick(&[0, 0, 5]);
        let new = self.open(&format!("new-{}", payer.account.name()), home, load).await;

        self.change(Order::replace(payer.account, new)).await;
        *payer = Payer { account: new, is_successor: true, balance: payer.balance + load.cast_signed() };
    }
}

async fn pay_out_a_list(mut regions: Regions) -> Counts {
    let [home, _, offline] = sites();
    let mut payers = Vec::new();
    for number in 0..LISTED {
        payers.push(regions.new_payer(number).await);
    }
    let payee = regions.open("paid-out", home, 0).await;

    regions.fail_when_settled(offline, Failure::IsCutOff).await;
    for payer in &mut payers {
        if regions.dice.one_in(2) {
            regions.spend_twice(payer, offline).await;
        }
        if regions.dice.one_in(3) {
            regions.replace_payer(payer).await;
        }
    }

    // The pay-out comes either while the sites collect their debts, or afterwards.
    if regions.dice.one_in(2) {
        regions.shops.0.set(Set::Cut([].into())).await;
        sleep(NOTICE + Duration::from_millis(regions.dice.below(3_000))).await;
    } else {
        regions.recover().await;
    }
    let list = AccountList::new(payers.iter().map(|payer| payer.account)).unwrap();
    let site = regions.dice.pick(&sites());
    let receipt = regions.approve(Order::all(list, payee).at(site)).await;
    regions.recover().await;

    let balance: i64 = payers.iter().map(|payer| payer.balance).sum();
    let (paid, _) = regions.total_and_debts(payee);
    assert_eq!(paid.cast_signed(), balance.max(0), "L18: the list had {balance}, and {site} answered {receipt:?}");

    let mut counts = regions.audit(true);
    for debtor in payers.iter().filter(|payer| payer.balance < 0) {
        counts.add(if balance > 0 { UNCOVERED } else { EMPTY });
        counts.add_many(INHERITED, (balance > 0 && debtor.is_successor).into());
    }
    counts
}

#[test]
fn l18_a_pay_out_of_a_list_counts_the_debts_of_all_its_payers() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), pay_out_a_list));
    campaign_with(&[UNCOVERED, INHERITED, EMPTY], "a_pay_out_of_a_list", Seeds::choose(200).divided_by(5), run);
}
