//! The load of `paxbank bench shared` in virtual time: customers who get a wage at the first site, and spend it there
//! and at two other sites. Counts the payments that need another site, and their round trips.
//!
//! A site is the location of a node. A payment is short if its site has too little of the customer's money.

use std::assert_matches;
use std::collections::BTreeSet;
use std::f64::consts::TAU;
use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Opening, Request, Wait};
use paxos_banking::node::Node;
use paxos_banking::types::{AccountId, Amount, TransferId};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::round_trips::bank_with;
use crate::world::{World, simulate};

const ROUND_TRIP: Duration = Duration::from_millis(40);
const CUSTOMERS: u64 = 300;
const PAUSE: Duration = Duration::from_millis(250);
const PAYMENTS_A_MONTH: u64 = 48;
/// Payments of each customer that are measured. They follow the first month.
const MEASURED: u64 = 80;
const WAGE: u64 = 3_000;
/// Average number of consecutive payments at the first site, and then at another one.
const STAYS_AT_HOME: f64 = 30.0;
const STAYS_AWAY: f64 = 5.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Approved without another site.
    Local,
    Short,
    /// The customer's first payment at a site, which opens the share.
    First,
    Refused,
}

/// A measured payment.
struct Payment {
    kind: Kind,
    round_trips: f64,
}

struct Customer {
    account: AccountId,
    sites: Vec<Node>,
    entropy: Entropy,
    number: u64,
    began: Instant,
    /// The money of the account at all sites.
    balance: u64,
}

impl Customer {
    async fn shop(mut self) -> Vec<Payment> {
        let (mut site, mut stays) = (0, self.exponential(STAYS_AT_HOME));
        let first_day = self.entropy.below(PAYMENTS_A_MONTH);
        self.get_wage(WAGE * (PAYMENTS_A_MONTH - first_day) / PAYMENTS_A_MONTH).await;
        sleep(PAUSE.mul_f64(self.fraction())).await;
        let (mut payments, mut visited) = (Vec::new(), BTreeSet::from([0]));
        for day in 1..=PAYMENTS_A_MONTH + MEASURED {
            if (first_day + day).is_multiple_of(PAYMENTS_A_MONTH) {
                self.get_wage(WAGE).await;
            }
            stays -= 1.0;
            if stays < 0.0 {
                site = if site == 0 { 1 + self.entropy.below(2) as usize } else { 0 };
                stays = self.exponential(if site == 0 { STAYS_AT_HOME } else { STAYS_AWAY });
            }
            let (price, is_first, began) = (self.price(), visited.insert(site), Instant::now());
            let is_approved = self.pay(site, price).await;
            let took = began.elapsed();
            let kind = match is_approved {
                false => Kind::Refused,
                true if is_first => Kind::First,
                true if took < ROUND_TRIP => Kind::Local,
                true => Kind::Short,
            };
            if day > PAYMENTS_A_MONTH {
                payments.push(Payment { kind, round_trips: took.div_duration_f64(ROUND_TRIP) });
            }
            sleep(PAUSE.saturating_sub(took)).await;
        }
        payments
    }

    async fn get_wage(&mut self, amount: u64) {
        let answer = self.transfer(0, AccountId::of_node(self.account.home()), self.account, amount).await;
        assert_matches!(answer, Answer::Approved(_));
        self.balance += amount;
    }

    /// Pays at a site. Returns true if the payment is approved, which it must be exactly if the balance covers it.
    async fn pay(&mut self, site: usize, price: u64) -> bool {
        let node = self.sites[site].id();
        let answer = self.transfer(site, self.account.at(node).unwrap(), AccountId::of_node(node), price).await;
        match (&answer, self.balance.checked_sub(price)) {
            (Answer::Approved(_), Some(left)) => self.balance = left,
            (Answer::Refused(_), None) => {}
            _ => panic!("{} has {} and pays {price} at {node}: {answer:?}", self.account, self.balance),
        }
        matches!(answer, Answer::Approved(_))
    }

    async fn transfer(&self, site: usize, from: AccountId, to: AccountId, amount: u64) -> Answer {
        let id = TransferId::from_parts(self.began.elapsed().as_millis() as u64 + 1, self.number.into());
        let request = Request { id, from, to, amount: Amount::new(amount), wait: Wait::Local };
        self.sites[site].transfer(request).await.unwrap()
    }

    fn fraction(&mut self) -> f64 {
        (self.entropy.below(1 << 52) + 1) as f64 / (1_u64 << 52) as f64
    }

    fn exponential(&mut self, mean: f64) -> f64 {
        -mean * self.fraction().ln()
    }

    /// Returns a random price: log-normal with an average of 60.
    fn price(&mut self) -> u64 {
        let normal = (-2.0 * self.fraction().ln()).sqrt() * (TAU * self.fraction()).cos();
        (3.6 + normal).exp().max(1.0) as u64
    }
}

/// Opens the accounts of customers at the first site.
async fn customers(world: &World, count: u64) -> Vec<Customer> {
    let sites: Vec<_> = world.nodes().into_iter().map(|node| world.node(node).unwrap()).collect();
    let (mut entropy, began) = (Entropy::from_seed(1), Instant::now());
    let customer = |number| {
        let account = AccountId::new(&format!("c{number}"), sites[0].id()).unwrap();
        Customer { account, sites: sites.clone(), entropy: entropy.split(), number, began, balance: 0 }
    };
    let customers: Vec<_> = (0..count).map(customer).collect();
    let opening = |customer: &Customer| Opening { id: 1.into(), account: customer.account, wait: Wait::Settled };
    for answer in join_all(customers.iter().map(|customer| sites[0].open(opening(customer)))).await {
        assert_matches!(answer, Ok(Answer::Approved(_)));
    }
    customers
}

/// Returns the round trips of the payments of these kinds, in ascending order.
fn round_trips(payments: &[Payment], kinds: &[Kind]) -> Vec<f64> {
    let matching = payments.iter().filter(|payment| kinds.contains(&payment.kind));
    let mut round_trips: Vec<_> = matching.map(|payment| payment.round_trips).collect();
    round_trips.sort_by(f64::total_cmp);
    round_trips
}

fn percentile(ascending: &[f64], percent: usize) -> f64 {
    ascending[ascending.len() * percent / 100]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn in_a_busy_bank_98_percent_of_the_payments_need_no_other_site() {
    let payments: Vec<_> = simulate(async {
        let world = bank_with(1 << 40, ROUND_TRIP).await;
        let shopping = customers(&world, CUSTOMERS).await.into_iter().map(|customer| spawn_local(customer.shop()));
        let payments = join_all(shopping).await;
        world.assert_no_violation();
        payments.into_iter().flat_map(Result::unwrap).collect()
    });
    let [local, short, first, refused] = [Kind::Local, Kind::Short, Kind::First, Kind::Refused].map(|kind| {
        let took = round_trips(&payments, &[kind]);
        let [p50, p90] = [50, 90].map(|percent| percentile(&took, percent));
        println!("{kind:?}: {} payments, p50 {p50:.2}, p90 {p90:.2} round trips", took.len());
        took
    });
    let approved = round_trips(&payments, &[Kind::Local, Kind::Short, Kind::First]);
    let (local_percent, p99) = (100.0 * local.len() as f64 / approved.len() as f64, percentile(&approved, 99));
    println!("{local_percent:.2} % of the approvals need no other site; p99 {p99:.2} round trips");
    assert!(local_percent >= 98.0 && p99 < 3.9);
    let [short, first, refused] = [short, first, refused].map(|took| percentile(&took, 50));
    assert!(short < 3.4 && first < 5.5 && refused < 5.8);
}

#[test]
fn in_a_quiet_bank_a_shortage_and_a_first_payment_take_two_round_trips() {
    simulate(async {
        let world = bank_with(1 << 40, ROUND_TRIP).await;
        let mut customer = customers(&world, 1).await.remove(0);
        customer.get_wage(1 << 39).await;
        let mut took = Vec::new();
        for site in [1, 2, 1, 0, 2, 1, 0] {
            sleep(PAUSE * 2).await;
            let (price, began) = (customer.balance / 16 * 15, Instant::now());
            assert!(customer.pay(site, price).await);
            took.push(began.elapsed().div_duration_f64(ROUND_TRIP));
        }
        println!("round trips: {took:.2?}");
        // Disks take some time, too.
        assert!(took.iter().all(|took| *took < 2.5));
        assert!(took[2..].iter().filter(|took| **took >= 1.0).count() >= 3, "too few payments were short");
        world.assert_no_violation();
    });
}
