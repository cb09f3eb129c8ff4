//! Customers buy and spend packs at voters and at a limited shop, while one site after another is offline for days (P2
//! to P7, P11).
//!
//! Each customer has a short history and an account of her own, so that the comparison with one database is tight: in a
//! long history, credits that were spent after their date would hide a valid credit that is swept.

use paxos_banking::types::{AccountList, TransferId};

use super::*;
use crate::advances::skip_time;
use crate::stories::packs::audit::{self, Heights};
use crate::stories::packs::{DAY_MS, TERM_DAYS_MAX, await_sweeps, rule};

const CUSTOMERS: usize = 4;
const DAYS: usize = 4;
const ORDER_WITHIN: Duration = Duration::from_secs(1);
const COUNTED: [&str; 6] = ["loads", "charges", "refunds", "voids", "sweeps", "payments that a sweep has not heard of"];

struct Customer {
    account: AccountId,
    /// The loads, payments and refunds that voters have approved.
    payments: Vec<Approved>,
    holds: Vec<Approved>,
}

#[derive(Clone, Copy)]
struct Approved {
    id: TransferId,
    site: NodeId,
    from: AccountId,
    to: AccountId,
    amount: Amount,
}

impl ChainOfShops {
    /// Opens a pack account with a first pack, of which some is at every site.
    async fn new_customer(&mut self) -> Customer {
        let home = self.dice.pick(&[sites()[0], sites()[0], sites()[1], shop()]);
        let account = self.open("packs", home, 3 * TOTAL).await;
        for site in [sites()[2], shop()] {
            self.sell(account, site, 1).await;
        }
        Customer { account, payments: Vec::new(), holds: Vec::new() }
    }

    /// Sends a random order of a customer to a site. The audit finds in the chain whether it was approved.
    async fn visit(&mut self, customer: &mut Customer, site: NodeId) {
        let amount = Amount::new(1 + self.dice.below(6));
        let (account, till) = (customer.account, AccountId::of_node(site));
        if site == shop() {
            let part = account.at(site).unwrap();
            let [from, to] = self.dice.pick(&[[part, till], [part, till], [till, part]]);
            let request = Request { id: self.bank.new_id(), from, to, amount, wait: Wait::Local };
            drop(tokio::time::timeout(ORDER_WITHIN, self.shops.0.node(site).unwrap().transfer(request)).await);
            return;
        }

        let sale = Approved { id: self.bank.new_id(), site, from: account, to: till, amount };
        let choice = self.dice.below(12);
        let (order, sent) = match (choice, self.dice.recent(&customer.payments), customer.holds.last()) {
            (0..4, Some(Approved { id, site, from, to, amount }), _) => {
                (Order::refund(id, to, from, amount), Approved { site, from: to, to: from, amount, ..sale })
            }
            (4 | 5, _, Some(&hold)) => {
                (Order::charge(hold.id, hold.from, hold.to, hold.amount), Approved { id: sale.id, ..hold })
            }
            (6, ..) => (Order::hold(account, till, amount), sale),
            (7, ..) => (Order::pay(AccountList::new([account, at("pool", site)]).unwrap(), till, amount), sale),
            (0 | 1 | 8 | 9, ..) => (Order::pay(till, account, amount), Approved { from: till, to: account, ..sale }),
            _ => (Order::pay(account, till, amount), sale),
        };

        let order = order.id(sent.id).within(ORDER_WITHIN);
        if self.bank.clone().till_at(sent.site).send(&order).await.is_ok_and(|receipt| is_approved(&receipt)) {
            let approved = if choice == 6 { &mut customer.holds } else { &mut customer.payments };
            approved.push(sent);
        }
    }

    /// Trades for a day, and lets the night pass. A site may be offline from the morning until after the sweeps.
    async fn pass_a_day(&mut self, customers: &mut [Customer]) {
        // Each customer gets a later pack, which a sweep must leave.
        for customer in &*customers {
            if self.dice.one_in(2) {
                self.pays(at("pool", sites()[0]), customer.account, TOTAL / 2).await;
            }
        }

        let offline = self.dice.pick(&[sites()[2], shop()]);
        if !self.dice.one_in(4) {
            self.cut_off(offline).await;
        }
        for customer in &mut *customers {
            for _ in 0..self.dice.below(5) {
                let site = self.dice.pick(&[offline, offline, sites()[0], sites()[1]]);
                self.visit(customer, site).await;
            }
        }

        // Loads arrive while the homes collect and sweep.
        skip_time(DAY_MS);
        for customer in &*customers {
            let home = customer.account.home();
            sleep(Duration::from_millis(self.dice.below(600))).await;
            self.pays(AccountId::of_node(home), customer.account, 1).await;
        }
        sleep(Duration::from_secs(5)).await;

        self.shops.0.set(Set::Cut([].into())).await;
        if self.dice.one_in(3) {
            self.crash_a_voter().await;
        }
        sleep(Duration::from_secs(5)).await;
    }
}

async fn run(mut chain: ChainOfShops) -> Counts {
    let heights = Heights::watch(&chain.shops.0);
    chain.bank.set_expiry_rule(rule("card-packs-", 1), WITHIN).await.unwrap();
    settle_all(&chain.shops.0).await;
    let mut customers = Vec::new();
    for _ in 0..CUSTOMERS {
        customers.push(chain.new_customer().await);
    }

    for _ in 0..DAYS {
        chain.pass_a_day(&mut customers).await;
        if chain.dice.one_in(3) {
            let days = chain.dice.pick(&[0, 1, TERM_DAYS_MAX]);
            chain.bank.set_expiry_rule(rule("card-packs-", days), WITHIN).await.unwrap();
        }
    }
    await_sweeps(&chain.shops.0).await;
    let counts = audit::check(&chain.shops.0.record.borrow().chain, &heights, true);

    skip_time((u64::from(TERM_DAYS_MAX) + 1) * DAY_MS);
    await_sweeps(&chain.shops.0).await;
    for Customer { account, .. } in customers {
        let held = audit::held_of(&chain.shops.0.record.borrow().chain, account);
        assert_eq!(chain.settled_total(account), held, "P6: {account} keeps expired credits that no hold needs");
    }
    counts
}

#[test]
fn packs_expire_as_in_one_database() {
    let seeds = Seeds::choose(250).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("packs_expire", seeds, |seed| simulate(with_chain(seed, run)), |run| counts.merge(&run));
    for what in COUNTED {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
