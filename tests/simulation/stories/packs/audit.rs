//! Compares the pack accounts in a chain with one [`Database`] that gets the same approvals, in the order of their times.
//!
//! All clocks must be right. The audit takes the date of each load from its entry, and finds everything else itself.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, DebtMark, Details, DueMark, Entry, Schedule};
use paxos_banking::types::{AccountId, Amount, Height, NodeId, Seq};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::database::{Database, Payment};
use crate::advances::now_ms;
use crate::summary::Counts;
use crate::world::World;

/// The durable heights of the nodes over time, which tell what a home knew when it swept.
#[derive(Clone, Default)]
pub struct Heights(Rc<RefCell<BTreeMap<(NodeId, u64), Height>>>);

impl Heights {
    pub fn watch(world: &World) -> Self {
        let heights = Self::default();
        let (samples, record) = (heights.0.clone(), world.record.clone());
        spawn_local(async move {
            loop {
                for (node, reached) in &record.borrow().reached {
                    samples.borrow_mut().insert((*node, now_ms()), reached.height);
                }
                sleep(Duration::from_millis(250)).await;
            }
        });
        heights
    }

    pub fn known_to(&self, node: NodeId, ms: u64) -> Height {
        self.0.borrow().range((node, 0)..(node, ms)).next_back().map_or(Height(0), |(_, height)| *height)
    }
}

pub struct Approval {
    pub entry: Entry,
    pub time_ms: u64,
    pub details: Details,
    pub height: Height,
}

impl Approval {
    pub fn from(&self) -> AccountId {
        self.entry.operation.triplet().0
    }

    pub fn to(&self) -> AccountId {
        self.entry.operation.triplet().1
    }

    pub fn units(&self) -> u64 {
        self.entry.operation.triplet().2.units()
    }

    /// Returns the payment that this entry refunds, as its payer knows it.
    fn refunded_sale(&self) -> Option<Payment> {
        let payee = self.details.paid_to.as_deref().copied().unwrap_or(self.entry.operation.account());
        Some((self.details.refund_of?, payee.whole()))
    }

    /// Returns the payment that this entry refunds, as its payee knows it.
    fn refunded_load(&self) -> Option<Payment> {
        let (_, to, _) = self.entry.operation.triplet();
        Some((self.details.refund_of?, self.details.replaces.as_deref().copied().unwrap_or(to).whole()))
    }

    pub fn date_of_load(&self) -> Option<u64> {
        match self.details.schedule.as_deref() {
            Some(Schedule::Load(date)) => Some(date.ms().unwrap_or(u64::MAX)),
            _ => None,
        }
    }
}

/// The entries of one site that a sweep has not known.
#[derive(Default)]
struct UnheardLog {
    seqs: BTreeSet<Seq>,
    loaded: u64,
    spent: u64,
    advanced: u64,
}

/// The comparison for one account.
struct Audit<'a> {
    account: AccountId,
    approvals: &'a [Approval],
    database: Database,
    /// The date of each load, and of each refund of a load.
    dates: BTreeMap<Payment, u64>,
    /// The loads of each date, less their refunds.
    loaded: BTreeMap<u64, u64>,
    sweeps: BTreeSet<Payment>,
    swept: u64,
    unheard: BTreeMap<NodeId, UnheardLog>,
    counts: Counts,
}

impl Audit<'_> {
    fn apply(&mut self, approval: &Approval, heights: &Heights) {
        let Approval { entry, time_ms, details, .. } = approval;
        let (from, to, amount) = entry.operation.triplet();
        let is_payer = from.whole() == self.account;
        self.database.advance_to(*time_ms);

        let held_since_ms = details.from_hold.filter(|_| is_payer).and_then(|id| self.database.end_hold((from, id)));
        match entry.operation.action {
            _ if amount == Amount::ZERO => {}
            Action::Hold { .. } if is_payer => self.database.hold((from, entry.operation.id), amount.units()),
            Action::Transfer { .. } if from.whole() == to.whole() => {}
            // The database has no floats. It pays a borrowed sale with the account's own credits (P8).
            Action::Transfer { .. } if is_payer && details.debt == Some(DebtMark::Repayment) => {}
            Action::Transfer { .. } if !is_payer && details.debt == Some(DebtMark::Advance) => {
                assert_eq!(approval.date_of_load(), Some(0), "P8: {entry:?} adds credits that are valid for a while");
                self.counts.add("advances to pack accounts");
            }
            Action::Transfer { .. } if !is_payer => self.credit(approval),
            Action::Transfer { .. } if details.due == Some(DueMark::Expired) => self.sweep(approval, heights),
            Action::Transfer { .. } => self.debit(approval, held_since_ms),
            _ => {}
        }
    }

    fn credit(&mut self, approval: &Approval) {
        let Approval { entry, details, .. } = approval;
        let (from, _, amount) = entry.operation.triplet();
        let units = amount.units();

        let own_payment = if details.replaces.is_none() { approval.refunded_sale() } else { None };
        let date = match own_payment {
            Some(sweep) if self.sweeps.contains(&sweep) => return self.swept -= units,
            Some(void) if self.dates.contains_key(&void) => self.dates[&void],
            Some(sale) => {
                self.counts.add("refunds");
                return self.database.refund(sale, units);
            }
            None => approval.date_of_load().unwrap_or_else(|| panic!("P2: {entry:?} has no date")),
        };

        self.database.load(date, units);
        self.dates.entry((entry.operation.id, from.whole())).or_insert(date);
        *self.loaded.entry(date).or_default() += units;
        self.counts.add(if details.replaces.is_some() { "forwarded loads" } else { "loads" });
    }

    fn debit(&mut self, approval: &Approval, held_since_ms: Option<u64>) {
        let (_, to, amount) = approval.entry.operation.triplet();
        let units = amount.units();
        let own = (approval.entry.operation.id, to.whole());

        // A refund to the successor of a pack account is a load there, and has no room for a second mark (P2).
        let is_void = approval.details.replaces.is_none() || approval.date_of_load().is_none();
        match approval.refunded_load().and_then(|load| self.dates.get(&load)).copied() {
            Some(date) if is_void => {
                self.database.void(date, units);
                self.dates.insert(own, date);
                self.loaded.entry(date).and_modify(|loaded| *loaded = loaded.saturating_sub(units));
                self.counts.add("voids");
            }
            _ => {
                self.database.pay(Some(own), units, held_since_ms.unwrap_or(approval.time_ms));
                self.counts.add(if held_since_ms.is_some() { "charges" } else { "payments" });
            }
        }
    }

    /// P6, P7: the cluster never sweeps more than has expired in the database.
    fn sweep(&mut self, sweep: &Approval, heights: &Heights) {
        let (_, to, amount) = sweep.entry.operation.triplet();
        self.sweeps.insert((sweep.entry.operation.id, to.whole()));
        self.swept += amount.units();
        self.counts.add("sweeps");

        let home = sweep.entry.origin;
        let known = heights.known_to(home, sweep.time_ms);
        let earlier = self.approvals.iter().take_while(|other| other.time_ms < sweep.time_ms);
        for other in earlier.filter(|other| other.entry.origin != home && other.height > known) {
            self.add_unheard(other);
        }

        let Self { account, swept, .. } = *self;
        let (expired, excused) = (self.database.expired, self.excused());
        assert!(
            swept <= expired + excused,
            "P6, P7: {account} has lost {swept} by {:?}, but only {expired} have expired, and {excused} are excused",
            sweep.entry
        );
    }

    fn add_unheard(&mut self, Approval { entry, details, .. }: &Approval) {
        let (from, to, amount) = entry.operation.triplet();
        let log = self.unheard.entry(entry.origin).or_default();
        if !log.seqs.insert(entry.seq) {
            return;
        }

        if from.whole() == self.account {
            log.spent += amount.units();
            self.counts.add("payments that a sweep has not heard of");
        } else if details.debt == Some(DebtMark::Advance) {
            log.advanced += amount.units();
            self.counts.add("advances that a sweep has not heard of");
        } else if to.home() == entry.origin && details.schedule.is_some() {
            log.loaded += amount.units();
        }
    }

    /// Returns the two exceptions. An unheard site has spent its own loads, where the database uses older credits (P7),
    /// or it has lent against the credits that are swept (P8).
    fn excused(&self) -> u64 {
        self.unheard.values().map(|log| log.loaded.min(log.spent) + log.advanced).sum()
    }

    /// Checks the account after all sites have been connected for a while.
    fn check_result(&mut self, chain: &Chain) {
        let (account, bank, now_ms) = (self.account, chain.tip(), now_ms());
        self.database.advance_to(now_ms);
        let packs = bank.packs_of(account, now_ms).unwrap();
        let parts = bank.balances().iter().filter(|(part, _)| part.whole() == account);
        let total: u64 = parts.map(|(_, amount)| amount.units()).sum();
        let debts = bank.marks().debts().iter().filter(|debt| debt.account.whole() == account);
        let owed: u64 = debts.map(|debt| debt.amount.units()).sum();
        let unspent = i128::from(total + self.swept) - i128::from(owed);
        assert_eq!(unspent, self.database.unspent(), "R12: the totals of {account} differ");

        let held = held_of(chain, account);
        let valid: u64 = self.loaded.range(now_ms..).map(|(_, units)| units).sum();
        let is_replaced = bank.marks().successors().any(|(part, _)| part.whole() == account);
        assert!(
            is_replaced || total - held <= valid + owed,
            "P5, P6: {account} keeps {packs:?}, of which {valid} are valid"
        );

        let credits = self.database.valid_credits();
        for (position, date) in credits.iter().enumerate() {
            let lasting = packs.iter().filter(|pack| pack.expires_ms.is_none_or(|expires_ms| expires_ms >= *date));
            let has: u64 = lasting.map(|pack| pack.left.units()).sum();
            let needs = (credits.len() - position) as u64;
            assert!(
                has + self.excused() >= needs,
                "P3, P5: {needs} of {account} last until {date}, but not in {packs:?}"
            );
        }
    }
}

/// Returns the sum of the open holds on all parts of an account.
pub fn held_of(chain: &Chain, account: AccountId) -> u64 {
    let bank = chain.tip();
    let parts = bank.balances().iter().filter(|(part, _)| part.whole() == account);
    parts.map(|(part, _)| bank.marks().held_of(*part).units()).sum()
}

/// Returns the entries of a chain in the order of their times.
pub fn approvals_in(chain: &Chain) -> Vec<Approval> {
    let mut approvals = Vec::new();
    for block in (1..=chain.height().0).filter_map(|height| chain.block(Height(height))) {
        for (entry, time_ms, details) in block.entries() {
            let details = details.cloned().unwrap_or_default();
            approvals.push(Approval { entry, time_ms: time_ms.unwrap_or_default(), details, height: block.height() });
        }
    }

    approvals.sort_by_key(|approval| approval.time_ms);
    approvals
}

/// Checks the sweeps of all pack accounts. If the cluster `is_repaired`, also checks what they have now.
pub fn check(chain: &Chain, heights: &Heights, is_repaired: bool) -> Counts {
    let mut by_account = BTreeMap::<_, Vec<_>>::new();
    for Approval { entry, time_ms, details, height } in approvals_in(chain) {
        let (from, to, _) = entry.operation.triplet();
        for account in BTreeSet::from([from.whole(), to.whole()]) {
            by_account.entry(account).or_default().push(Approval { entry, time_ms, details: details.clone(), height });
        }
    }
    by_account.retain(|account, _| chain.tip().packs_of(*account, 0).is_some());

    let mut counts = Counts::default();
    for (account, approvals) in &by_account {
        let mut audit = Audit {
            account: *account,
            approvals,
            database: Database::default(),
            dates: BTreeMap::new(),
            loaded: BTreeMap::new(),
            sweeps: BTreeSet::new(),
            swept: 0,
            unheard: BTreeMap::new(),
            counts: Counts::default(),
        };
        for approval in approvals {
            audit.apply(approval, heights);
        }
        if is_repaired {
            audit.check_result(chain);
        }
        counts.merge(&audit.counts);
    }
    counts
}
