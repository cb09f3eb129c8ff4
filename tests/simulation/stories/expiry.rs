//! Accounts expire and are refilled among all other orders, under all faults, while days pass and one clock is wrong.
//!
//! The checks read only the chain. A site may lack the last ends, so an entry must fit one that the site may have known.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::client::{Client, Order};
use paxos_banking::history::Chain;
use paxos_banking::ledger::{
    Action, Bank, DebtMark, Details, DueMark, End, Entry, ExpiryRule, Period, Refill, Schedule, Term,
};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, TransferId};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::draw::Dice;
use super::{
    Diary, OPENING, TILLS, Till, client, is_approved, machine, plan, settle_all, sites, start, survive_faults,
};
use crate::advances::{now_ms, skip_time, start_clock};
use crate::clients::ClientContext;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::{World, simulate};

const ACCOUNTS: &[&str] = &["promo", "bought", "line", "shop", "float", "pool", "rest"];
const DAY_MS: u64 = 24 * 3_600_000;
const GRACE_MS: u64 = 1_500;
const COUNTED: [&str; 5] = ["sweeps", "refills", "revivals", "payments before an end", "refusals after an end"];

thread_local! {
    /// The error of the wrong clock, which stays the same for a whole run.
    static ERROR_MS: Cell<i64> = const { Cell::new(0) };
}

fn wrong_clock_ms() -> u64 {
    now_ms().saturating_add_signed(ERROR_MS.get())
}

fn at(name: &str, site: NodeId) -> AccountId {
    AccountId::new(name, site).unwrap()
}

fn rest() -> AccountId {
    at("rest", sites()[0])
}

/// Sets the rules, and gives each card an end and each line a refill. All sites know these before the faults begin.
async fn set_up(world: &mut World) {
    let bank = client(world);
    for prefix in ["promo", "bought"] {
        let mut rule = ExpiryRule::new(prefix, rest());
        rule.after = Some(Term::new(0, Period::Day));
        rule.grace_ms = GRACE_MS;
        bank.set_expiry_rule(rule, super::WITHIN).await.unwrap();
    }
    for site in sites() {
        let mut end = || End::At(now_ms() + 3_000 + world.entropy.below(DAY_MS) % 8_000);
        let refill = Refill::new(at("pool", site), Amount::new(OPENING), Period::Day);
        let cards = ["promo", "bought"].map(|name| Order::expire(at(name, site), end()));
        for order in cards.into_iter().chain([Order::refill(at("line", site), refill)]) {
            let receipt = bank.send(&order).await.unwrap();
            assert!(is_approved(&receipt), "{order:?}: {receipt:?}");
        }
    }
    settle_all(world).await;
}

/// Changes ends and refills, replaces cards, and lets days pass.
async fn administer(bank: Client, mut dice: Dice, context: Rc<ClientContext>) {
    while !context.is_stopped.get() {
        sleep(Duration::from_millis(dice.below(700))).await;
        let order = match dice.below(30) {
            0..3 => {
                skip_time(DAY_MS);
                continue;
            }
            3 => Order::replace(at("promo", dice.pick(&sites())), at("bought", dice.pick(&sites()))),
            _ => dice.change_of_schedule(),
        };
        drop(bank.send(&order.within(Duration::from_secs(1))).await);
    }
}

/// The ends and refills in a chain, and the checks of each entry against them.
struct Audit {
    wrong_site: NodeId,
    /// The ends that each site may go by: the last one that it must know, and all later ones.
    ends: BTreeMap<(NodeId, AccountId), Vec<End>>,
    refills: BTreeMap<AccountId, Refill>,
    /// The end of the last period that was paid.
    paid_until_ms: BTreeMap<AccountId, u64>,
    /// The accounts that were replaced, or have got an advance. Money may pass through them after their ends.
    passages: BTreeSet<AccountId>,
    /// The amount and the end of each hold, by its payer and its id.
    holds: BTreeMap<(AccountId, TransferId), (Amount, u64)>,
    /// The money that the current group has freed from holds, and their ends, by payer and payee.
    freed: BTreeMap<[AccountId; 2], (Amount, u64)>,
    /// The number of entries that remain of that group.
    group_left: u32,
    counts: Counts,
}

impl Audit {
    /// Checks a chain. All sites know the blocks up to `known_to_all`.
    fn check(chain: &Chain, known_to_all: Height, wrong_site: NodeId) -> Counts {
        let mut audit = Self {
            wrong_site,
            ends: BTreeMap::new(),
            refills: BTreeMap::new(),
            paid_until_ms: BTreeMap::new(),
            passages: BTreeSet::new(),
            holds: BTreeMap::new(),
            freed: BTreeMap::new(),
            group_left: 0,
            counts: Counts::default(),
        };
        for block in (1..=chain.height().0).filter_map(|height| chain.block(Height(height))) {
            for (entry, time_ms, details) in block.entries() {
                let details = details.cloned().unwrap_or_default();
                let time_ms = time_ms.unwrap_or_default();
                if !audit.continues_hold(&entry, &details) {
                    audit.check_payment(&entry, time_ms, &details);
                }
                audit.check_due(&entry, time_ms, &details);
                audit.learn(&entry, &details, block.height() <= known_to_all);
            }
        }
        audit.counts
    }

    fn ends_at(&self, site: NodeId, part: AccountId) -> &[End] {
        self.ends.get(&(site, part.whole())).map_or(&[], Vec::as_slice)
    }

    /// Follows the holds. Returns true if an entry only holds again what its group has freed, and for no longer (L20).
    fn continues_hold(&mut self, entry: &Entry, details: &Details) -> bool {
        if self.group_left == 0 {
            self.freed.clear();
        }
        self.group_left = self.group_left.max(details.together).saturating_sub(1);

        let (from, to, amount) = entry.operation.triplet();
        if let Some(&(held, until_ms)) = details.from_hold.and_then(|id| self.holds.get(&(from, id))) {
            self.freed.insert([from, to], (held.checked_sub(amount).unwrap(), until_ms));
        }

        let Some(until_ms) = details.until_ms else { return false };
        self.holds.insert((from, entry.operation.id), (amount, until_ms));
        self.freed.get(&[from, to]).is_some_and(|(freed, end_ms)| amount <= *freed && until_ms <= *end_ms)
    }

    /// E3, E6: nothing is paid after an end, by the time of the deciding site.
    fn check_payment(&mut self, entry: &Entry, time_ms: u64, details: &Details) {
        let (Action::Transfer { from, to, amount } | Action::Hold { from, to, amount }) = entry.operation.action else {
            return;
        };
        let pays_debt = details.debt == Some(DebtMark::Repayment)
            || details.note.as_deref() == Some("debt of the replaced account");
        let is_exempt = pays_debt || details.from_hold.is_some() || details.due == Some(DueMark::Expired);
        if is_exempt || amount == Amount::ZERO || from.whole() == to.whole() {
            return;
        }
        let is_forwarded = details.replaces.is_some() && details.refund_of.is_none();
        // Forwarded money also goes to an expired successor, whose home sweeps it.
        let may_pass = is_forwarded || details.debt.is_none() && self.passages.contains(&to.whole());
        for account in (!may_pass).then_some(to).into_iter().chain((!is_forwarded).then_some(from)) {
            let ends = self.ends_at(entry.origin, account);
            let has_end = !ends.is_empty();
            let is_in_time = ends.iter().any(|end| end.ms().is_none_or(|end_ms| time_ms < end_ms));
            assert!(!has_end || is_in_time, "E3: {entry:?} at {time_ms}, after the ends {ends:?} of {account}");
            self.counts.add_many("payments before an end", has_end.into());
        }
    }

    /// E4, F2: nothing is swept or refilled before its time by the right clocks, and no period is paid twice.
    fn check_due(&mut self, entry: &Entry, time_ms: u64, details: &Details) {
        let (from, to, amount) = entry.operation.triplet();
        // E9: a clock that is behind does not date these entries.
        let ahead_ms = if entry.origin == self.wrong_site { ERROR_MS.get().max(0) } else { 0 };
        let right_ms = time_ms.saturating_add_signed(-ahead_ms);
        match (details.due, details.schedule.as_deref()) {
            (None, _) => {}
            (Some(DueMark::Expired), None) => {
                let ends = self.ends_at(entry.origin, from);
                let is_due = ends.iter().any(|end| end.ms().is_some_and(|end_ms| end_ms + GRACE_MS <= right_ms));
                assert!(is_due && to == rest(), "E4: {entry:?} at {right_ms}, with the ends {ends:?}");
                self.counts.add("sweeps");
            }
            (Some(DueMark::Refill), Some(&Schedule::NextRefill(next_ms))) => {
                let refill = self.refills.get_mut(&to).unwrap_or_else(|| panic!("F1: {entry:?} without a refill"));
                let is_due = refill.next_ms <= right_ms && refill.next_ms < next_ms;
                assert!(
                    is_due && from == refill.source && amount <= refill.total,
                    "F2: {entry:?}, {right_ms}, {refill:?}"
                );
                refill.next_ms = next_ms;
                // The periods of a line are always the days of UTC.
                if to.name() == "line" {
                    let is_new = self.paid_until_ms.insert(to, next_ms) < Some(next_ms);
                    let is_day = next_ms.is_multiple_of(DAY_MS) && next_ms - DAY_MS <= right_ms;
                    assert!(is_new && is_day, "F2: {entry:?} pays the day before {next_ms} again, or too early");
                }
                self.counts.add_many("refills", (amount > Amount::ZERO).into());
            }
            _ => panic!("{entry:?} has {details:?}"),
        }
    }

    fn learn(&mut self, entry: &Entry, details: &Details, is_known_to_all: bool) {
        let account = entry.operation.account().whole();
        let (_, payee, _) = entry.operation.triplet();
        self.passages.extend(details.successor.is_some().then_some(account));
        self.passages.extend((details.debt == Some(DebtMark::Advance)).then_some(payee.whole()));
        match details.schedule.as_deref() {
            Some(&Schedule::End(end)) => {
                let is_opening = matches!(entry.operation.action, Action::Open { .. });
                self.counts.add_many("revivals", (end == End::Never && !is_opening).into());
                for site in sites() {
                    let ends = self.ends.entry((site, account)).or_default();
                    if site == entry.origin || is_known_to_all || is_opening {
                        ends.clear();
                    } else if ends.is_empty() {
                        ends.push(End::Never);
                    }
                    ends.push(end);
                }
            }
            Some(Schedule::Refill(refill)) => _ = self.refills.insert(account, refill.clone()),
            Some(Schedule::StopRefill) => _ = self.refills.remove(&account),
            _ => {}
        }
    }
}

/// Returns an account that should have been swept or refilled by now.
fn find_undone(bank: &Bank) -> Option<String> {
    let marks = bank.marks();
    let free = |account: AccountId| -> i128 {
        let parts = bank.balances().iter().filter(|(part, _)| part.whole() == account);
        let units = |amount: Amount| i128::from(amount.units());
        parts.map(|(part, has)| units(*has) - units(marks.held_of(*part)) - units(marks.debts().owed_by(*part))).sum()
    };
    let has_expired = |account| bank.expires_ms(account).is_some_and(|end_ms| end_ms <= now_ms());
    let is_open = |account| !has_expired(account) && marks.states().all(|(part, _)| part.whole() != account);
    bank.balances().iter().map(|(part, _)| *part).filter(|part| !part.is_remote_part()).find_map(|account| {
        let is_replaced = marks.successors().any(|(part, _)| part.whole() == account);
        if has_expired(account) && !is_replaced && free(account) > 0 {
            return Some(format!("E4: {account} has expired, and keeps {}", free(account)));
        }
        let refill = bank.refill_of(account).filter(|refill| !refill.is_stopped && refill.next_ms <= now_ms())?;
        let can_pay = is_open(refill.source) && free(refill.source) >= refill.total.units().into();
        (can_pay && is_open(account)).then(|| format!("F2: {account} is not refilled: {refill:?}"))
    })
}

/// Lets all ends pass, also by the wrong clock, and waits for the last sweeps and refills.
async fn finish(world: &World) {
    settle_all(world).await;
    skip_time(5 * DAY_MS);
    // A home releases no hold in its first minute.
    sleep(Duration::from_secs(65)).await;
    for _ in 0..30 {
        settle_all(world).await;
        if find_undone(world.record.borrow().chain.tip()).is_none() {
            return;
        }
    }
    let undone = find_undone(world.record.borrow().chain.tip());
    world.fail(&undone.unwrap_or_default());
}

async fn run(seed: u64) -> Counts {
    start_clock();
    let plan = plan(seed);
    let mut world = start(&plan, seed, ACCOUNTS).await;
    let context = Rc::new(ClientContext::new(&world, plan.workload, OPENING));
    context.update_accesses(&world);
    let machine = machine(context.clone(), world.entropy.split());
    let checked = async {
        let mut dice = Dice(world.entropy.split());
        let wrong_site = dice.pick(&sites());
        ERROR_MS.set(dice.pick(&[-20_000, 5_000, 40_000, 2 * DAY_MS.cast_signed()]));
        world.set_clock(wrong_site, wrong_clock_ms);
        set_up(&mut world).await;
        let known_to_all = world.record.borrow().chain.height();
        let diary = Rc::<RefCell<Diary>>::default();
        let mut till = || Till { bank: client(&mut world), dice: Dice(world.entropy.split()), diary: diary.clone() };
        let mut tasks: Vec<_> = (0..TILLS).map(|_| spawn_local(till().run(context.clone()))).collect();
        tasks.push(spawn_local(administer(client(&mut world), dice, context.clone())));
        if survive_faults(&mut world, &plan, &context, tasks).await {
            finish(&world).await;
        }
        let mut counts = Audit::check(&world.record.borrow().chain, known_to_all, wrong_site);
        let diary = diary.take();
        let receipts = diary.answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        let refusals = receipts.filter(|receipt| receipt.code() == Some("account_expired"));
        counts.add_many("refusals after an end", refusals.count() as u64);
        counts
    };
    machine.run(Box::pin(checked)).await
}

#[test]
fn accounts_expire_and_are_refilled_on_time_and_once() {
    let seeds = Seeds::choose(100).divided_by(5);
    let mut counts = Counts::default();
    crate::campaign("expiry", seeds, |seed| simulate(run(seed)), |run| counts.merge(&run));
    for what in COUNTED {
        println!("{what}: {} in {} runs", counts.get(what), seeds.count());
        assert!(!seeds.is_default() || counts.get(what) > 0, "no {what}");
    }
}
