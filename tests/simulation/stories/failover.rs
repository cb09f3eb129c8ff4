//! Customers move between regions that lend to holds and to pack accounts, while those regions die, hang and are cut
//! off (A5, A6, F2, P8, T3).
//!
//! - `customers`: random calls, each paid by a daily plan, by packs, or by both.
//! - `bounds`: what a float may lend under any faults.
//! - `database`: the comparison with one database, which needs calls that do not overlap.
//! - `pay_outs`: lists of payers with debts.
//! - `overdrafts`: cards that may pay more than they have.
//! - `payable`: the amount that a refusal offers.
//! - `scenes`: scripted schedules with exact results.
//! - `shop`: a lender that is a limited site.
//! - `steps`: borrowed holds that are charged in steps, and steps that a store has lost.

mod bounds;
mod customers;
mod database;
mod overdrafts;
mod pay_outs;
mod payable;
mod scenes;
mod shop;
mod steps;

use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{AccountChange, Client, Order, Receipt};
use paxos_banking::ledger::{AccountState, AdvanceAlso, Float, HomeLimits, LEVEL_NEWEST, Period, Refill};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::packs::audit::{self, Heights};
use super::packs::{DAY_MS, await_sweeps, rule};
use super::{WITHIN, client, is_approved, machine, plan, plan_with_losses, settle_all, sites, survive_faults};
use crate::advances::{LIMIT, check_debts, now_ms, skip_time, start_clock, uncollected};
use crate::campaign::scripted;
use crate::clients::ClientContext;
use crate::feed::check_feed;
use crate::network::{NetworkQuality, Set};
use crate::plan::Plan;
use crate::seeds::Seeds;
use crate::sites::Shops;
use crate::summary::Counts;
use crate::world::{Setup, World, simulate};
use customers::Customer;
use database::{Declined, Outage};

pub(super) const HOLDS_AND_PACKS: AdvanceAlso = AdvanceAlso { holds: true, packs: true };

const ACCOUNTS: &[&str] = &["pool", "rest", "float"];
const OPENING: u64 = 10_000;
const CUSTOMERS: usize = 3;
const DAYS: usize = 4;

/// The total to which a plan is refilled each day.
const PLAN: u64 = 30;

/// The time after which connected sites know that another one has died, or has made an advance.
const NOTICE: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    Dies,
    Hangs,
    IsCutOff,
}

/// Three regions, each of which has a float.
pub(super) struct Regions {
    pub(super) shops: Shops,
    pub(super) bank: Client,
    pub(super) dice: Dice,
    plan: Plan,
    context: Rc<ClientContext>,
    heights: Heights,
}

pub(super) fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

/// Returns a plan whose logs and memories are large enough for every call to be decided by its money alone.
pub(super) fn roomy_plan(seed: u64) -> Plan {
    let plan = plan(seed);
    Plan { limits: HomeLimits { checkpoint_entries: plan.limits.checkpoint_entries, ..HomeLimits::default() }, ..plan }
}

pub(super) async fn with_regions<T>(seed: u64, plan: Plan, story: impl AsyncFnOnce(Regions) -> T) -> T {
    start_clock();
    let Plan { size, limits, timing, .. } = plan;
    let network_quality = NetworkQuality::CALM;
    let setup = Setup { seed, size, opening: OPENING, more_accounts: ACCOUNTS, network_quality, timing, limits };
    let mut world = World::start_for_clients(setup).await;
    for site in sites() {
        world.set_clock(site, now_ms);
        world.set_floats(site, vec![Float::new(at("float", site), Amount::new(LIMIT))]);
    }
    world.advance_also(HOLDS_AND_PACKS);
    world.wait_until_ready(3 * WITHIN).await;
    world.node(sites()[0]).unwrap().raise(LEVEL_NEWEST, WITHIN).await.unwrap();

    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context.clone(), world.entropy.split());
    let told = async {
        let (bank, dice) = (client(&mut world), Dice(world.entropy.split()));
        let heights = Heights::watch(&world);
        let regions = Regions { shops: Shops(world), bank, dice, plan, context, heights };
        regions.sell_packs_for(1).await;
        story(regions).await
    };
    machine.run(Box::pin(told)).await
}

/// Runs a scene, which has no random choices.
pub(super) fn play(test: &str, scene: impl AsyncFn(&mut Regions) + Sync) {
    let played = async |mut regions| {
        scene(&mut regions).await;
        regions.shops.0.assert_no_violation();
    };
    scripted(test, || simulate(with_regions(0, roomy_plan(0), &played)));
}

/// The steps that campaigns and scenes share.
impl Regions {
    /// Sets the number of days after today for which new packs are valid.
    async fn sell_packs_for(&self, days: u16) {
        self.bank.set_expiry_rule(rule("packs-", days), WITHIN).await.unwrap();
        settle_all(&self.shops.0).await;
    }

    pub(super) async fn change(&self, order: Order<AccountChange>) {
        let receipt = self.bank.send(&order.clone().settled()).await.unwrap();
        assert!(is_approved(&receipt), "{order:?}: {receipt:?}");
    }

    pub(super) async fn approve(&self, order: Order) -> Receipt {
        let receipt = self.bank.send(&order).await.unwrap();
        assert!(is_approved(&receipt), "{order:?}: {receipt:?}");
        receipt
    }

    pub(super) async fn open(&self, name: &str, home: NodeId, amount: u64) -> AccountId {
        let account = at(name, home);
        self.change(Order::open(account)).await;
        if amount > 0 {
            self.approve(load(account, amount).settled()).await;
        }
        account
    }

    /// Opens a plan. If its `source` has too little, a refill pays what is there.
    async fn open_plan(&self, name: &str, source: AccountId) -> AccountId {
        let account = self.open(name, source.home(), 0).await;
        let mut refill = Refill::new(source, Amount::new(PLAN), Period::Day);
        refill.up_to = source.name() != "pool";
        self.change(Order::refill(account, refill)).await;
        account
    }

    async fn new_customers(&mut self) -> Vec<Customer> {
        let mut customers = Vec::new();
        for number in 0..CUSTOMERS {
            let home = self.dice.pick(&[sites()[0], sites()[0], sites()[1]]);
            let source = match self.dice.one_in(3) {
                true => self.open(&format!("budget-{number}"), home, PLAN).await,
                false => at("pool", home),
            };
            let plan = self.open_plan(&format!("plan-{number}"), source).await;
            let packs = self.open(&format!("packs-{number}"), home, 25).await;
            customers.push(Customer::new(&mut self.shops.0, plan, source, packs));
        }
        settle_all(&self.shops.0).await;
        customers
    }

    pub(super) async fn fail(&mut self, site: NodeId, failure: Failure) {
        let world = &mut self.shops.0;
        match failure {
            Failure::Dies => world.kill(site).await,
            Failure::Hangs => world.pause(site, true),
            Failure::IsCutOff => {
                let others = world.nodes().into_iter().filter(|other| *other != site);
                world.set(Set::Cut(others.flat_map(|other| [(other, site), (site, other)]).collect())).await;
            }
        }
        self.context.update_accesses(world);
        sleep(NOTICE).await;
    }

    /// Starts a site while another one may be down, and leaves it the time to catch up.
    async fn revive(&mut self, site: NodeId) {
        self.shops.0.revive(site).await;
        self.context.update_accesses(&self.shops.0);
        sleep(WITHIN).await;
    }

    /// Ends all failures, and leaves the time for refills, sweeps and the collection of debts.
    pub(super) async fn recover(&mut self) {
        let world = &mut self.shops.0;
        world.set(Set::Cut([].into())).await;
        for site in world.nodes() {
            world.pause(site, false);
            world.revive(site).await;
        }
        self.context.update_accesses(world);
        world.wait_until_ready(3 * WITHIN).await;

        sleep(Duration::from_secs(5)).await;
        settle_all(world).await;
    }

    /// Checks what must hold under any faults. If the cluster `is_repaired`, also checks the final debts and packs.
    fn audit(&self, is_repaired: bool) -> Counts {
        let record = self.shops.0.record.borrow();
        check_feed(&record);
        let mut counts = check_debts(&record.chain).unwrap_or_else(|what| panic!("{what}"));
        counts.merge(&bounds::check(&record.genesis, &record.chain, &self.heights));
        counts.merge(&audit::check(&record.chain, &self.heights, is_repaired));
        if is_repaired && let Some(what) = uncollected(record.chain.tip()) {
            panic!("{what}");
        }
        counts
    }
}

fn load(account: AccountId, amount: u64) -> Order {
    Order::pay(at("pool", account.home()), account, Amount::new(amount))
}

/// Lets the customers call one at a time, during an outage that lasts beyond midnight.
async fn pass_a_day(regions: &mut Regions, customers: &mut [Customer], declined: &mut Vec<Declined>) -> Outage {
    let [a, b, c] = sites();
    for customer in &mut *customers {
        customer.top_up().await;
    }

    // Midnight comes at its natural pace, because a site that has failed would not learn that the clocks have jumped.
    let midnight_ms = now_ms().next_multiple_of(DAY_MS);
    skip_time(midnight_ms - now_ms() - 3_000 - regions.dice.below(4_000));
    sleep(Duration::from_secs(2)).await;

    // These calls spread the money over the regions, and are often unsettled when one of them fails.
    for customer in &mut *customers {
        for _ in 0..regions.dice.below(3) {
            customer.call(regions.dice.pick(&[customer.plan.home(), c]), &sites()).await;
        }
    }

    let site = regions.dice.pick(&[a, a, a, b, c]);
    let failure = regions.dice.pick(&[Failure::Dies, Failure::Dies, Failure::Hangs, Failure::IsCutOff]);
    let from_ms = now_ms();
    regions.fail(site, failure).await;
    let serving: Vec<_> = sites().into_iter().filter(|other| *other != site || failure == Failure::IsCutOff).collect();

    for _ in 0..6 {
        // A customer changes her region either at once, or after the others could have heard of her last call.
        let customer = &mut customers[regions.dice.pick(&Vec::from_iter(0..CUSTOMERS))];
        for _ in 0..=regions.dice.below(4) {
            sleep(regions.dice.pick(&[Duration::from_millis(2), NOTICE])).await;
            declined.extend(customer.call(regions.dice.pick(&serving), &serving).await);
        }
    }

    // The connected sites settle and refill first, so that the chain shows what each home knew.
    sleep(Duration::from_millis(midnight_ms.saturating_sub(now_ms()) + 8_000)).await;
    let outage = Outage { site, during_ms: from_ms..now_ms(), height: regions.shops.0.record.borrow().chain.height() };
    regions.recover().await;
    outage
}

async fn move_between_regions(mut regions: Regions) -> Counts {
    let mut customers = regions.new_customers().await;
    let mut outages = Vec::new();
    let mut declined = Vec::new();
    for _ in 0..DAYS {
        outages.push(pass_a_day(&mut regions, &mut customers, &mut declined).await);
    }
    await_sweeps(&regions.shops.0).await;

    let mut counts = regions.audit(true);
    counts.merge(&database::check(&regions.shops.0.record.borrow().chain, &outages, &declined));
    counts
}

/// Lets days pass, and freezes, reopens and replaces accounts.
async fn administer(bank: Client, mut dice: Dice, accounts: Vec<AccountId>, context: Rc<ClientContext>) {
    let mut frozen = None;
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(2_000))).await;
        let account = dice.pick(&accounts);
        let order = match (dice.below(12), frozen.take()) {
            (0..10, Some(account)) => Order::set_state(account, AccountState::Open),
            (0 | 1, None) => Order::set_state(*frozen.insert(account), AccountState::Frozen),
            (2, None) => Order::replace(account, dice.pick(&accounts)),
            _ => {
                skip_time(dice.pick(&[0, DAY_MS]));
                continue;
            }
        };
        drop(bank.send(&order.within(Duration::from_secs(1))).await);
    }
}

async fn call_under_all_faults(mut regions: Regions) -> Counts {
    let customers = regions.new_customers().await;
    let Regions { shops: Shops(world), plan, context, .. } = &mut regions;
    let accounts = customers.iter().flat_map(|customer| [customer.plan, customer.packs]).collect();
    let mut tasks: Vec<_> = customers.into_iter().map(|customer| spawn_local(customer.run(context.clone()))).collect();
    tasks.push(spawn_local(administer(client(world), Dice(world.entropy.split()), accounts, context.clone())));

    let is_repaired = survive_faults(world, plan, context, tasks).await;
    if is_repaired {
        skip_time(DAY_MS);
        await_sweeps(world).await;
    }

    let mut counts = regions.audit(is_repaired);
    counts.merge(&regions.shops.0.record.borrow().counts);
    counts.add_many("runs that were repaired", is_repaired.into());
    counts
}

/// Runs a campaign, which must meet all of these cases with its default seeds.
pub(super) fn campaign_with(cases: &[&str], test: &str, seeds: Seeds, run: impl Fn(u64) -> Counts + Sync) {
    let mut counts = Counts::default();
    crate::campaign(test, seeds, run, |run| counts.merge(&run));
    for what in cases {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
    }
    for what in cases {
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn moving_customers_are_served_and_refilled_as_by_one_database() {
    let run = |seed| simulate(with_regions(seed, roomy_plan(seed), move_between_regions));
    let cases = [&bounds::COUNTED[..], &database::COUNTED, &["sweeps", "advances that a sweep has not heard of"]];
    campaign_with(&cases.concat(), "moving_customers", Seeds::choose(100).divided_by(5), run);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn borrowed_holds_and_packs_stay_within_their_bounds_under_all_faults() {
    let run = |seed| simulate(with_regions(seed, plan_with_losses(seed), call_under_all_faults));
    let cases = ["borrowed holds", "advances to pack accounts", "stores replaced", "runs that were repaired"];
    campaign_with(&cases, "within_their_bounds", Seeds::choose(100).divided_by(5), run);
}

/// The floats are pack accounts too in half of these runs.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn borrowing_pack_accounts_take_every_kind_of_order() {
    let run = |seed| simulate(super::packs::run(seed, HOLDS_AND_PACKS));
    campaign_with(&["advances to pack accounts"], "borrowing_pack_accounts", Seeds::choose(100).divided_by(10), run);
}
