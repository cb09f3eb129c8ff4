//! Payments out of accounts that have a share at every site. All messages take the same time, so chance never decides
//! between two homes.
//!
//! A site is a node at which a customer pays. A share is the part of an account that another site can spend, and a
//! purse is an account together with its shares.

use paxos_banking::client::Refusal;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Genesis, Request, Wait, WholeBalance};
use paxos_banking::types::{AccountId, Amount, Height};

use super::calm::{Calm, NAMES, node};
use super::seed_count;

/// The most settlements that a payment may take while no message is lost.
const SETTLEMENTS_MAX: u64 = 5;

fn shop(site: &str) -> AccountId {
    AccountId::new("shop", node(site)).unwrap()
}

/// Returns the share of a customer's account at A that a site can spend.
fn alice(site: &str) -> AccountId {
    AccountId::new("alice", node("A")).unwrap().at(node(site)).unwrap()
}

/// Creates a bank in which each site has this share of a customer's account at A. A site has `None` if the customer has
/// never paid there.
fn purse(money: &[Option<u64>]) -> Calm {
    let names = &NAMES[..money.len()];
    let part = |(name, money): (&&str, &Option<u64>)| Some((alice(name), Amount::new((*money)?)));
    let parts = names.iter().zip(money).filter_map(part);
    let opening: Vec<_> = parts.chain(names.iter().map(|name| (shop(name), Amount::new(1_000)))).collect();
    Calm::of(names, &Genesis::new(names.iter().map(|name| node(name)), opening).unwrap())
}

impl Calm {
    fn ask(&mut self, site: &str, id: u128, from: AccountId, to: AccountId, amount: u64) -> u128 {
        self.asked += 1;
        let (number, amount) = (self.asked, Amount::new(amount));
        self.at(site).submit(number, Request { id: id.into(), from, to, amount, wait: Wait::Local });
        self.collect_events();
        number
    }

    /// Lets the orders of all sites await their moves (S13).
    fn move_apart(&mut self) {
        for node in self.nodes.values_mut() {
            node.move_apart();
        }
    }

    /// Makes a payment of the customer at a site.
    fn pay_at_site(&mut self, site: &str, id: u128, amount: u64) -> u128 {
        self.ask(site, id, alice(site), shop(site), amount)
    }

    fn was_approved(&self, number: u128) -> bool {
        matches!(self.answered[&number], Answer::Approved(_))
    }

    fn height(&mut self) -> Height {
        self.at("A").home().bank().height()
    }

    /// Returns the sum of all shares, according to their homes.
    fn left(&self) -> u64 {
        let parts = self.nodes.iter().filter_map(|(name, node)| node.home().spendable(alice(name.as_str())));
        parts.map(Amount::units).sum()
    }

    /// Settles all logs, which ends the transfers between shares.
    fn settle_all(&mut self) {
        for _ in 0..3 {
            for name in self.names {
                self.at(name).settle();
                self.collect_events();
                self.run_until_idle();
            }
        }
        let logs: Vec<_> = self.nodes.values().map(|node| node.home().log().len()).collect();
        assert!(logs.iter().all(|left| *left == 0), "what is left to settle: {logs:?}");
    }
}

#[test]
fn sequential_payments_get_the_same_answers_as_from_a_single_account() {
    for seed in 0..seed_count("CORE_SEEDS", 60) {
        let mut rng = Entropy::from_seed(seed);
        let mut below = |bound: u64| rng.number() % bound;
        let sites = [3, 5][below(2) as usize];
        let mut money: Vec<_> = (0..sites).map(|_| (below(4) > 0).then(|| below(50))).collect();
        money[0] = Some(1 + below(50));
        let (mut calm, mut total) = (purse(&money), money.iter().flatten().sum::<u64>());
        if seed % 2 == 0 {
            calm.move_apart();
        }
        for id in 1..=12 {
            let site = NAMES[below(sites as u64) as usize];
            if below(4) == 0 {
                let amount = 5 + below(30);
                let paid = calm.ask(site, id, shop(site), alice("A"), amount);
                calm.run_until_idle();
                assert!(calm.was_approved(paid));
                total += amount;
                continue;
            }
            let amount = [total, total + 1, total / 2, total / 4, 3][below(5) as usize].max(1);
            let (before, paid) = (calm.height(), calm.pay_at_site(site, id, amount));
            calm.run_until_idle();
            let took = calm.height().0 - before.0;
            assert_eq!(calm.was_approved(paid), amount <= total, "seed {seed}: {amount} of {total} at {site}");
            assert!(took <= SETTLEMENTS_MAX, "seed {seed}: {took} settlements");
            if amount <= total {
                total -= amount;
            } else {
                let Some(&Refusal::InsufficientFunds { spendable, .. }) = calm.answered[&paid].refusal() else {
                    panic!("seed {seed}: {:?}", calm.answered[&paid]);
                };
                assert_eq!(spendable, Amount::new(total), "seed {seed}: a refusal names what the purse has");
            }
        }
        calm.settle_all();
        assert_eq!(calm.left(), total, "seed {seed}");
    }
}

/// Makes payments at the same moment, each given as site, id and amount. Returns the number of approved ones, which
/// must not depend on the distance between the sites.
fn at_once(money: &[u64], payments: &[(&str, u128, u64)]) -> usize {
    let [near, far] = [false, true].map(|is_far| {
        let mut calm = purse(&money.iter().copied().map(Some).collect::<Vec<_>>());
        if is_far {
            calm.move_apart();
        }

        let asked: Vec<_> = payments.iter().map(|(site, id, amount)| calm.pay_at_site(site, *id, *amount)).collect();
        calm.run_until_idle();
        let approved = asked.into_iter().filter(|number| calm.was_approved(*number)).count();
        calm.settle_all();
        approved
    });
    assert_eq!(near, far);
    near
}

#[test]
fn sites_that_each_need_what_the_other_has_do_not_swap_it_for_ever() {
    assert_eq!(at_once(&[50, 50, 0], &[("A", 1, 80), ("B", 2, 80)]), 1);
    assert_eq!(at_once(&[50, 50, 0], &[("A", 2, 80), ("B", 1, 80)]), 1);
    assert_eq!(at_once(&[40, 40, 40], &[("A", 3, 60), ("B", 2, 60), ("C", 1, 60)]), 2);
}

#[test]
fn of_equal_ids_at_two_sites_one_payment_goes_first() {
    assert_eq!(at_once(&[50, 50, 0], &[("A", 7, 80), ("B", 7, 80)]), 1);
}

#[test]
fn money_comes_from_all_other_sites_at_once() {
    assert_eq!(at_once(&[0, 30, 30, 30, 10], &[("A", 1, 100)]), 1);
}

#[test]
fn many_tills_are_filled_from_one_site() {
    let payments: Vec<_> = (0..60).map(|number| (["B", "C"][number % 2], number as u128 + 1, 1)).collect();
    assert_eq!(at_once(&[60, 0, 0], &payments), 60);
}

#[test]
fn nothing_is_kept_for_a_payment_that_the_purse_cannot_cover() {
    assert_eq!(at_once(&[50, 50, 0], &[("A", 1, 500), ("B", 2, 80)]), 1);
}

#[test]
fn a_first_payment_opens_the_share_of_the_site_and_fills_it() {
    let mut calm = purse(&[Some(50), None, None]);
    let paid = calm.pay_at_site("B", 1, 20);
    calm.run_until_idle();
    assert!(calm.was_approved(paid) && calm.height() <= Height(2), "{}", calm.height());
    let unknown = AccountId::new("nobody", node("A")).unwrap();
    let refused = calm.ask("B", 2, unknown.at(node("B")).unwrap(), shop("B"), 1);
    calm.run_until_idle();
    let Some(&Refusal::UnknownAccount { account, .. }) = calm.answered[&refused].refusal() else { panic!() };
    assert_eq!(account, unknown);
}

/// Returns the answer of each node to a query for the customer's balance.
fn balances(calm: &Calm) -> Vec<WholeBalance> {
    calm.nodes.values().map(|node| node.home().whole_balance(alice("A"))).collect()
}

#[test]
fn s12_every_node_has_the_same_total_while_sites_give_each_other_money() {
    let (mut in_transit, mut of_other_heights) = (0, 0);
    let seeds = seed_count("CORE_SEEDS", 20);
    for seed in 0..seeds {
        let mut rng = Entropy::from_seed(seed);
        let mut below = |bound: u64| rng.number() % bound;
        let mut calm = purse(&[Some(60), Some(30), (seed % 2 == 0).then_some(0)]);
        let mut answers: Vec<WholeBalance> = Vec::new();
        for id in 1..200 {
            let [site, other] = [(); 2].map(|()| NAMES[below(3) as usize]);
            match below(8) {
                // A site that pays more than it has, to the account itself, asks the others for money.
                0 if site != other => drop(calm.ask(site, id, alice(site), alice(other), 1 + below(70))),
                1..=3 => calm.flush(site),
                _ => calm.deliver(site, other),
            }
            let now = balances(&calm);
            in_transit += now.iter().flat_map(|one| one.current_parts()).filter(|own| own.free() != own.amount).count();
            answers.extend(now);
            answers.dedup();
            // A client gets the answers of the sites at different moments, in any order.
            let [first, second, third] = [(); 3].map(|()| &answers[below(answers.len() as u64) as usize]);
            of_other_heights += usize::from(first.height != second.height);
            let combined = first.with_answers(&[second.clone(), third.clone()]);
            for balance in answers.iter().rev().take(3).chain([&combined]) {
                assert_eq!(balance.total, Amount::new(90), "seed {seed}, step {id}: {balance:?}");
            }
        }
    }
    // Fewer seeds need not meet these situations so often.
    let is_covered = in_transit > 100 && of_other_heights > 100;
    assert!(is_covered || seeds < 20, "hardly anything was tried: {in_transit}, {of_other_heights}");
}

#[test]
fn s12_the_unsettled_payments_of_a_site_count_once_it_has_answered() {
    // With this much money, no site asks for more.
    let mut calm = purse(&[Some(500), Some(400), Some(300)]);
    calm.pay_at_site("B", 1, 5);
    calm.pay_at_site("C", 2, 1);
    let before = balances(&calm);
    assert_eq!(before.iter().map(|one| one.total.units()).collect::<Vec<_>>(), [1200, 1195, 1199]);
    let without_c = before[0].with_answers(&before[1..2]);
    let current: Vec<_> = without_c.current_parts().map(|part| part.site).collect();
    assert_eq!((without_c.total.units(), without_c.can_spend().units()), (1195, 895));
    assert_eq!(current, ["A", "B"].map(node));
    // The chain of A has these payments now, so the earlier answers must not subtract them again.
    calm.settle_all();
    let after = balances(&calm);
    assert_eq!(after[0].with_answers(&before[1..]), after[0]);
    assert_eq!(before[0].with_answers(&after[1..]).total, Amount::new(1194));
}
