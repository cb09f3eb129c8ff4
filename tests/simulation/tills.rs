//! A till at each site opens cards, tops them up, sells and refunds, while sites are cut off and crash (A3, A4).
//!
//! It repeats its orders at any time: before the block that opens their account, after it, and after a restart. Each
//! customer shops at one site, so her till knows how much she has there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, Described, Details, HomeLimits, LEVEL_NEWEST, Opening, Wait};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount, NodeId, TransferId};
use tokio::time::{sleep, timeout};

use crate::network::{NetworkQuality, Set};
use crate::orders::{TIMEOUT, order};
use crate::references::{chain, now_ms, past};
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

const STEPS: u128 = 40;
/// Accounts that each site has at first. Their owners shop at the next site.
const STRANGERS: &[&str] = &["ann", "bob", "eve"];

#[derive(Default)]
struct Till {
    /// The parts of the customers at this site, with the money that the till has put there.
    cards: Vec<(AccountId, u64)>,
    /// The sales, each with the amount that is not refunded.
    sales: Vec<(TransferId, usize, u64)>,
    /// All orders, and whether they were approved.
    orders: Vec<(Described, bool)>,
}

#[derive(Debug, Default)]
struct Counts {
    /// Orders that were sent while their site's chain lacked one of their accounts.
    before_the_block: usize,
    restarts: usize,
    refunds: usize,
}

struct Shops {
    world: World,
    random: Entropy,
    counts: Counts,
}

impl Shops {
    fn any(&mut self, of: usize) -> usize {
        usize::try_from(self.random.below(of as u64)).unwrap()
    }

    async fn restart(&mut self, site: NodeId) {
        self.world.kill(site).await;
        self.world.revive(site).await;
        self.counts.restarts += 1;
    }

    async fn inject_fault(&mut self, site: NodeId) {
        let others = self.world.nodes().into_iter().filter(|other| *other != site);
        match self.any(16) {
            0 | 1 => self.world.set(Set::Cut(others.flat_map(|other| [(site, other), (other, site)]).collect())).await,
            2 => self.world.set(Set::Cut(BTreeSet::new())).await,
            3 | 4 => self.restart(site).await,
            _ => {}
        }
    }

    /// Repeats an order at its site until that decides it. The site may crash meanwhile. Returns true if it is approved.
    async fn send(&mut self, order: &Described) -> bool {
        let (request, site) = (order.request, order.request.from.home());
        for tries in 0..200 {
            let node = self.world.node(site).unwrap();
            node.use_clock(now_ms);
            let Some(blocks) = chain(&node, self.random.below(3)).await else { continue };
            if let Ok(Ok(view)) = timeout(TIMEOUT, node.bank()).await {
                let is_new = [request.from, request.to].iter().any(|account| !view.settled.contains_key(account));
                self.counts.before_the_block += usize::from(is_new);
            }
            let number = self.world.record.borrow_mut().asked_directly(request);
            // A site that is cut off needs some seconds after each start, so the crashes must end at some time.
            let crashes = self.any(12) == 0 && tries < 150;
            let patience = if crashes { Duration::from_millis(self.random.below(6)) } else { TIMEOUT };
            let described = Described { past: past(&blocks, &request, &order.details), ..order.clone() };
            let answer = timeout(patience, node.pay(described)).await;
            if let Ok(Ok(answer @ (Answer::Approved(_) | Answer::Refused(_)))) = answer {
                self.world.record.borrow_mut().answered(number, answer.clone());
                return matches!(answer, Answer::Approved(_));
            }
            if crashes {
                self.restart(site).await;
            }
            sleep(Duration::from_millis(300)).await;
        }
        self.world.fail(&format!("A3: {site} does not decide {request:?}"))
    }

    async fn open(&mut self, id: TransferId, account: AccountId) {
        for _ in 0..200 {
            let node = self.world.node(account.home()).unwrap();
            let opened = timeout(TIMEOUT, node.open(Opening { id, account, wait: Wait::Local })).await;
            if matches!(opened, Ok(Ok(Answer::Approved(_)))) {
                return;
            }
            sleep(Duration::from_millis(300)).await;
        }
        self.world.fail(&format!("{account} is not opened"));
    }

    /// Returns the next order of a till, and whether it must be approved.
    fn next_order(&mut self, till: &mut Till, shop: AccountId, step: u128) -> (Described, bool) {
        // Without a reference, only the id keeps a retry from paying again.
        let reference = if self.any(2) == 0 { format!("order {step}") } else { String::new() };
        let details = |refund_of| Details::new(&reference, "", refund_of).unwrap();
        let pay = |from, to, amount, refund_of| order(step.into(), from, to, Amount::new(amount), details(refund_of));
        // Most customers are the latest ones.
        let customer = till.cards.len() - 1 - self.any(till.cards.len()).min(self.any(3));
        let (card, has) = till.cards[customer];
        if !till.sales.is_empty() && self.any(3) == 0 {
            let sale = till.sales.len() - 1 - self.any(till.sales.len().min(3));
            let (sale, customer, kept) = &mut till.sales[sale];
            let amount = 1 + self.random.below(*kept + 1);
            let is_covered = amount <= *kept;
            if is_covered {
                *kept -= amount;
                till.cards[*customer].1 += amount;
                self.counts.refunds += 1;
            }
            return (pay(shop, till.cards[*customer].0, amount, Some(*sale)), is_covered);
        }
        if has == 0 {
            till.cards[customer].1 = 12;
            return (pay(shop, card, 12, None), true);
        }
        let price = 1 + self.random.below(has.min(5));
        till.cards[customer].1 -= price;
        till.sales.push((step.into(), customer, price));
        (pay(card, shop, price, None), true)
    }

    async fn step(&mut self, till: &mut Till, site: NodeId, step: u128) {
        self.inject_fault(site).await;
        if self.any(5) == 0 {
            let card = AccountId::new(&format!("card{step}"), site).unwrap();
            self.open((STEPS + step).into(), card).await;
            till.cards.push((card, 0));
        }
        let order = self.next_order(till, AccountId::of_node(site), step);
        till.orders.push(order);
        for back in [0, self.any(till.orders.len().min(4))] {
            let (order, is_due) = &till.orders[till.orders.len() - 1 - back];
            if self.send(order).await != *is_due {
                self.world.fail(&format!("A3, A4: {order:?} must be approved: {is_due}"));
            }
        }
        sleep(Duration::from_millis(self.random.below(300))).await;
        self.world.assert_no_violation();
    }

    /// Ends the faults, and checks that the chain has each approved order once, and no other one.
    async fn check_chain(&mut self, tills: &[Till]) {
        self.world.set(Set::Cut(BTreeSet::new())).await;
        self.world.wait_until_ready(Duration::from_secs(30)).await;
        let nodes: Vec<_> = self.world.nodes().into_iter().filter_map(|site| self.world.node(site)).collect();
        // A collection ends after a bounded number of full blocks (R9), and a log may need more of these small ones.
        crate::chaos::settle_all(&self.world).await;
        let (blocks, mut paid) = (chain(&nodes[0], 0).await.unwrap(), BTreeMap::<_, usize>::new());
        for (entry, ..) in blocks.iter().flat_map(|block| block.entries()) {
            *paid.entry(entry.operation.id).or_default() += 1;
        }
        for (order, is_approved) in tills.iter().flat_map(|till| &till.orders) {
            let times = paid.get(&order.request.id).copied().unwrap_or_default();
            if times != usize::from(*is_approved) {
                self.world.fail(&format!("A3: the chain has {order:?} {times} times"));
            }
        }
        self.world.assert_no_violation();
    }
}

async fn run(seed: u64) -> Counts {
    let mut random = Entropy::from_seed(!seed);
    // Small blocks end between the opening of an account and its payments.
    let block_bytes_max = [1_000, 100_000][usize::from(random.below(2) == 0)];
    let limits = HomeLimits { block_bytes_max, checkpoint_entries: 20, ..HomeLimits::default() };
    let (network_quality, timing) = (NetworkQuality::REORDERING, Timing::default());
    let setup = Setup { seed, size: 3, opening: 10_000, more_accounts: STRANGERS, network_quality, timing, limits };
    let world = World::start(setup).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    let sites = world.nodes();
    world.node(sites[0]).unwrap().raise(LEVEL_NEWEST, Duration::from_secs(20)).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    let till = |index: usize| {
        let share = |name: &&str| AccountId::new(name, sites[(index + 2) % 3]).unwrap().at(sites[index]).unwrap();
        Till { cards: STRANGERS.iter().map(|name| (share(name), 0)).collect(), ..Till::default() }
    };
    let mut tills = [0, 1, 2].map(till);
    let (mut shops, mut at) = (Shops { world, random, counts: Counts::default() }, 0);
    for step in 1..=STEPS {
        if shops.any(6) == 0 {
            at = shops.any(3);
        }
        shops.step(&mut tills[at], sites[at], step).await;
    }
    shops.check_chain(&tills).await;
    shops.counts
}

#[test]
fn tills_use_new_accounts_at_once_and_pay_each_order_once() {
    let seeds = Seeds::choose(20);
    let mut total = Counts::default();
    let add = |counts: Counts| {
        total.before_the_block += counts.before_the_block;
        total.restarts += counts.restarts;
        total.refunds += counts.refunds;
    };
    crate::campaign("tills_", seeds, |seed| simulate(run(seed)), add);
    println!("{} runs: {total:?}", seeds.count());
    let least = total.before_the_block.min(total.restarts).min(total.refunds);
    assert!(!seeds.is_default() || least as u64 > 2 * seeds.count(), "{total:?}");
}
