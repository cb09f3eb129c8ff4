//! Sites advance money under all faults (A5, A6): while they crash, are cut off, lose their stores, and leave to heirs.
//!
//! The [tills](crate::sales) sell, top up, hold, freeze and drain. In the end, a model of the debts reads the chain.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::actors::ledger::AddUnit;
use paxos_banking::actors::message::AdminCommand;
use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Bank, DebtMark, Details, Entry, Float, HomeLimits, LEVEL_NEWEST, Opening, Wait};
use paxos_banking::types::{AccountId, Amount, FurtherUnit, Height, NodeId, TransferId};
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::chaos::repair;
use crate::clients::ClientContext;
use crate::faults::{Fault, Nemesis};
use crate::feed::check_feed;
use crate::network::NetworkQuality;
use crate::plan::Plan;
use crate::sales::{Till, WORDS, named};
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{Setup, World, simulate};

/// The opening balance of each account, in both units.
const OPENING: u64 = 60;
/// The most that a customer may owe one float.
pub const LIMIT: u64 = 20;
const ACCOUNTS: &[&str] = &["ann", "bob", "float", "shop"];
const TILLS: usize = 5;
const WITHIN: Duration = Duration::from_secs(20);

thread_local! {
    /// Start of the run. A thread has only one run at a time.
    static BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The time by which all wall clocks were set forward.
    static SKIPPED_MS: Cell<u64> = const { Cell::new(0) };
}

/// Sets the time of all machines to that at which each run begins.
pub fn start_clock() {
    BEGAN.set(Some(Instant::now()));
    SKIPPED_MS.set(0);
}

/// Sets the wall clocks of all machines forward.
pub fn skip_time(ms: u64) {
    SKIPPED_MS.set(SKIPPED_MS.get() + ms);
}

/// Returns the time of all machines.
pub fn now_ms() -> u64 {
    let passed = BEGAN.get().map_or(Duration::ZERO, |began| began.elapsed());
    1_800_000_000_000 + SKIPPED_MS.get() + u64::try_from(passed.as_millis()).unwrap()
}

/// Returns the plan of a seed: any faults, many lost stores, or a node that leaves while another one joins.
fn plan(seed: u64) -> Plan {
    let mut plan = if seed.is_multiple_of(3) { Plan::of(seed) } else { Plan::of_replacements(seed) };
    if seed % 3 == 2 {
        plan.faults.retain(|fault| !matches!(fault, Fault::StoreLost | Fault::StoreReplaced));
        plan.faults.push(Fault::NodeAdded);
        (plan.late, plan.leaves) = (&["F"], true);
    }
    plan.faults.extend([Fault::Partition, Fault::Partition, Fault::Revive]);
    plan.size = plan.size.max(3);
    // The sites must start the settlements that collect a debt by themselves.
    plan.timing.settle_age.get_or_insert(Duration::from_secs(2));
    plan.limits = HomeLimits { checkpoint_entries: plan.limits.checkpoint_entries.min(20), ..plan.limits };
    plan
}

/// Starts a bank with two units, in each of which every site has customers, a shop and a float.
async fn start(plan: &Plan, seed: u64) -> World {
    let Plan { size, limits, timing, .. } = *plan;
    let (opening, network_quality) = (OPENING, NetworkQuality::CALM);
    let mut world =
        World::start(Setup { seed, size, opening, more_accounts: ACCOUNTS, network_quality, timing, limits }).await;
    for site in world.nodes().into_iter().chain(plan.late.iter().map(|name| name.parse().unwrap())) {
        world.set_clock(site, now_ms);
    }
    for site in world.nodes() {
        world.set_floats(site, WORDS.map(|word| Float::new(named(word, "float", site), Amount::new(LIMIT))).into());
    }
    world.wait_until_ready(Duration::from_secs(30)).await;
    let first = world.accesses().into_values().flatten().next().unwrap();
    first.node.raise(LEVEL_NEWEST, WITHIN).await.unwrap();
    let (further, (reply_to, added)) =
        (FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap()), oneshot::channel());
    first.service.ports.add_unit.send(AddUnit { further, within: WITHIN, reply_to }).await.unwrap();
    added.await.unwrap();
    let points = world.nodes().into_iter().flat_map(|site| ACCOUNTS.iter().map(move |name| named("pts-", name, site)));
    for (count, account) in (1..).zip(points) {
        let opening = Opening { id: TransferId::from_parts(now_ms(), 0), account, wait: Wait::Settled };
        world.node(account.home()).unwrap().open(opening).await.unwrap();
        first.node.change(AdminCommand::Supply(account, Amount::new(count * OPENING)), WITHIN).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    world
}

/// The debts according to the entries of a chain, which this model checks one by one.
#[derive(Default)]
struct Model {
    /// The debts by part and float.
    debts: BTreeMap<(AccountId, AccountId), u64>,
    /// The parts that have got an advance in the current group, and have not used it yet.
    advanced: BTreeSet<AccountId>,
    /// The number of entries that remain of that group.
    group_left: u32,
    /// The ids and the references that each part has paid.
    paid: BTreeSet<(AccountId, String)>,
    counts: Counts,
}

impl Model {
    fn owed(&self, is_counted: impl Fn(AccountId, AccountId) -> bool) -> u64 {
        self.debts.iter().filter(|((part, float), _)| is_counted(*part, *float)).map(|(_, amount)| amount).sum()
    }

    fn read(&mut self, Entry { origin, operation, .. }: Entry, details: &Details) -> Result<(), &'static str> {
        let (from, to, amount) = operation.triplet();
        if self.group_left == 0 && !self.advanced.is_empty() {
            return Err("A5: an advance is not in one group with its sale or hold");
        }
        self.group_left = self.group_left.max(details.together).saturating_sub(1);

        let has_borrowed = details.debt.is_none() && self.advanced.remove(&from);
        let may_owe = has_borrowed || details.from_hold.is_some() || amount == Amount::ZERO;
        match (operation.action, details.debt) {
            (_, Some(DebtMark::Advance)) => self.advance(origin, (to, from), amount.units()),
            (_, Some(DebtMark::Repayment)) => self.repay(origin, (from, to), amount.units()),
            (Action::Open { .. } | Action::Set { .. }, _) => Ok(()),
            _ if !may_owe && self.owed(|part, _| part == from) > 0 => {
                Err("A6: a part spends or holds money while it owes")
            }
            // All holds that expire are released under one id.
            (Action::Hold { .. }, _) if amount == Amount::ZERO => Ok(()),
            (Action::Hold { .. }, _) => self.use_once(from, "hold", operation.id, details),
            (Action::Transfer { .. }, _) => self.pay(from, operation.id, details),
        }
    }

    fn pay(&mut self, part: AccountId, id: TransferId, details: &Details) -> Result<(), &'static str> {
        if details.from_hold.is_some() && self.owed(|other, _| other == part) > 0 {
            self.counts.add("holds charged while their part owes");
        }
        self.use_once(part, "payment", id, details)
    }

    fn use_once(&mut self, part: AccountId, kind: &str, id: TransferId, details: &Details) -> Result<(), &'static str> {
        let mut keys = details.reference.iter().map(|reference| format!("{kind} {reference}")).chain([id.to_string()]);
        if keys.all(|key| self.paid.insert((part, key))) { Ok(()) } else { Err("an order is paid twice at one site") }
    }

    fn advance(&mut self, site: NodeId, key: (AccountId, AccountId), amount: u64) -> Result<(), &'static str> {
        let (part, float) = key;
        if !WORDS.iter().any(|word| float == named(word, "float", site)) {
            return Err("A6: an account that is no float of its site makes an advance");
        }
        *self.debts.entry(key).or_default() += amount;
        self.advanced.insert(part);
        self.counts.add(if float == named("", "float", site) { "advances" } else { "advances of points" });
        let owed = self.owed(|other, to| other.whole() == part.whole() && to == float);
        if owed <= LIMIT { Ok(()) } else { Err("A5: a debt exceeds its limit") }
    }

    fn repay(&mut self, site: NodeId, key: (AccountId, AccountId), amount: u64) -> Result<(), &'static str> {
        let debt = self.debts.entry(key).or_default();
        *debt = debt.checked_sub(amount).ok_or("A6: more is repaid than was advanced")?;
        self.counts.add(if key.1.home() == site { "repayments" } else { "repayments by heirs" });
        Ok(())
    }
}

/// Checks all entries of a chain, and the debts after them.
pub fn check_debts(chain: &Chain) -> Result<Counts, String> {
    let (mut model, bank, none) = (Model::default(), chain.tip(), Details::default());
    let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
    for (entry, _, details) in blocks.flat_map(|block| block.entries()) {
        model.read(entry, details.unwrap_or(&none)).map_err(|rule| format!("{rule}: {entry:?}, {details:?}"))?;
    }
    model.debts.retain(|_, amount| *amount > 0);
    let settled = bank.marks().debts().iter().map(|debt| ((debt.account, debt.float), debt.amount.units()));
    if !settled.eq(model.debts.clone()) {
        return Err(format!(
            "A6: the entries leave the debts {:?}, the bank has {:?}",
            model.debts,
            bank.marks().debts()
        ));
    }
    Ok(model.counts)
}

/// Like [`check_debts`], and checks the total of each unit.
fn check_chain(chain: &Chain) -> Result<Counts, String> {
    let (counts, bank) = (check_debts(chain)?, chain.tip());
    let (mut actual, mut opened) = ([0; 2], [0; 2]);
    for (account, amount) in bank.balances().iter() {
        let unit = usize::from(bank.units().further_of(*account).is_some());
        actual[unit] += amount.units();
        opened[unit] += if account.is_remote_part() { 0 } else { OPENING };
    }
    if actual == opened { Ok(counts) } else { Err(format!("U3: the units have {actual:?} of {opened:?}")) }
}

/// Returns a debt of an open account that has free money, if there is one.
pub fn uncollected(bank: &Bank) -> Option<String> {
    let marks = bank.marks();
    marks.debts().iter().find_map(|debt| {
        let parts = || bank.balances().iter().filter(|(part, _)| part.whole() == debt.account.whole());
        let is_open = parts().all(|(part, _)| marks.state(*part).is_open());
        let (part, _) = parts().find(|(part, amount)| is_open && **amount > marks.held_of(**part))?;
        Some(format!("A6: all is repaired, {part} has money, and {debt:?} stays"))
    })
}

async fn run(seed: u64) -> Counts {
    start_clock();
    let plan = plan(seed);
    let mut world = start(&plan, seed).await;
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let tills: Vec<_> =
        (0..TILLS).map(|_| spawn_local(Till::new(context.clone(), world.entropy.split()).run())).collect();
    let (mut nemesis, began) = (Nemesis::new(&mut world, &plan, &context), Instant::now());
    while began.elapsed() < plan.chaos {
        let pause = Duration::from_millis(nemesis.world.entropy.below(2 * plan.fault_ms_max));
        nemesis.wait(pause).await;
        nemesis.inject_fault().await;
        nemesis.world.assert_no_violation();
    }
    context.is_stopped.set(true);
    for till in tills {
        till.await.unwrap();
    }
    nemesis.heal().await;
    let is_repaired = repair(&mut nemesis).await && {
        let record = nemesis.world.record.borrow();
        record.chain.tip().nodes().all(|node| !record.is_out(node))
    };
    if is_repaired {
        // A drained site collects again after its restart.
        for node in nemesis.world.alive() {
            nemesis.world.kill(node).await;
        }
        nemesis.restart_halted().await;
        nemesis.wait(Duration::from_secs(40)).await;

        // Some plans settle one entry every four seconds, so a long queue of repayments needs more time.
        let has_debt = |world: &World| uncollected(world.record.borrow().chain.tip()).is_some();
        let healed = Instant::now();
        while has_debt(nemesis.world) && healed.elapsed() < Duration::from_secs(120) {
            nemesis.wait(Duration::from_secs(4)).await;
        }
    }
    world.assert_no_violation();
    let record = world.record.borrow();
    let (checked, mut counts) = (check_chain(&record.chain), record.counts.clone());
    let left = if is_repaired { uncollected(record.chain.tip()) } else { None };
    check_feed(&record);
    drop(record);
    counts.merge(&checked.unwrap_or_else(|what| world.fail(&what)));
    if let Some(what) = left {
        world.fail(&what);
    }
    counts.add_many("runs that were repaired", u64::from(is_repaired));
    counts
}

#[test]
fn advances_stay_within_their_limit_and_are_repaid_under_all_faults() {
    // A run takes about three times as long as one of the other campaigns.
    let seeds = Seeds::choose(180).divided_by(3);
    let mut counts = Counts::default();
    crate::campaign("advances_", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));
    for what in [
        "advances",
        "advances of points",
        "repayments",
        "repayments by heirs",
        "holds charged while their part owes",
        "drains",
        "freezes",
        "stores replaced",
        "runs that were repaired",
    ] {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
