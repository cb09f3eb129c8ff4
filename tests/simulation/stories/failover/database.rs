//! Compares advances, declined calls and refills with one database, which knows no sites and no floats.
//!
//! That database gets the approvals of connected sites at once, and those of a failed site when they are settled.

use std::collections::BTreeMap;
use std::ops::Range;

use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, DebtMark, DueMark};
use paxos_banking::types::Height;

use super::bounds::{group_of, valid_loads};
use super::*;
use crate::stories::packs::audit::{Approval, approvals_in};

pub const COUNTED: [&str; 7] = [
    "advances by connected sites",
    "calls that connected sites decline",
    "calls that are declined because packs have expired",
    "refills of a plan that owes",
    "refills of a plan that has borrowed since midnight",
    "refills of an overdrawn plan",
    "refills that their source limits",
];

pub struct Outage {
    pub site: NodeId,
    pub during_ms: Range<u64>,
    /// The height of the chain before the site returned.
    pub height: Height,
}

/// A call that was refused, or paid only in part.
#[derive(Debug)]
pub struct Declined {
    pub site: NodeId,
    pub payers: Vec<AccountId>,
    pub price: u64,
    pub during_ms: Range<u64>,
}

/// The state of one account.
#[derive(Debug, Default)]
struct Position {
    /// The money that the account has received, less what it has paid. Advances and repayments do not change it.
    funds: i64,
    held: i64,
    /// The debts by lender, which the database needs only for the limits.
    owed: BTreeMap<NodeId, i64>,
}

impl Position {
    fn after<'a>(approvals: impl Iterator<Item = &'a Approval>, account: AccountId) -> Self {
        let mut position = Self::default();
        let mut holds = BTreeMap::new();
        for approval in approvals {
            let Approval { entry, details, .. } = approval;
            let units = signed(approval.units());
            let is_payer = approval.from().whole() == account;
            let gain = units * (i64::from(approval.to().whole() == account) - i64::from(is_payer));

            if let Some(hold) = details.from_hold.filter(|_| is_payer) {
                holds.remove(&hold);
            }
            match entry.operation.action {
                Action::Hold { .. } if is_payer => drop(holds.insert(entry.operation.id, units)),
                Action::Transfer { .. } if details.debt.is_some() => {
                    *position.owed.entry(entry.origin).or_default() += gain;
                }
                Action::Transfer { .. } => position.funds += gain,
                _ => {}
            }
        }
        Self { held: holds.values().sum(), ..position }
    }

    fn available(&self) -> i64 {
        self.funds - self.held
    }

    fn debts(&self) -> i64 {
        self.owed.values().sum()
    }
}

fn signed(units: u64) -> i64 {
    units.try_into().unwrap()
}

struct Comparison<'a> {
    chain: &'a Chain,
    approvals: &'a [Approval],
    outages: &'a [Outage],
    counts: Counts,
}

impl<'a> Comparison<'a> {
    /// Returns the outage at a time, unless `site` is the one that has failed.
    fn outage_seen_from(&self, site: NodeId, time_ms: u64) -> Option<&'a Outage> {
        self.outages.iter().find(|outage| outage.during_ms.contains(&time_ms) && outage.site != site)
    }

    /// Returns the approvals that the database has up to a time during an outage.
    fn known(&self, outage: &'a Outage, time_ms: u64) -> impl Iterator<Item = &'a Approval> + use<'a> {
        let earlier = self.approvals.iter().take_while(move |approval| approval.time_ms <= time_ms);
        earlier.filter(|approval| approval.entry.origin != outage.site || approval.height <= outage.height)
    }

    /// A5: a connected site lends only what the database would pay. It may miss only the advances that another site has
    /// made a moment ago.
    fn check_advance(&mut self, advance: &Approval) {
        let (site, account) = (advance.entry.origin, advance.to().whole());
        let Some(outage) = self.outage_seen_from(site, advance.time_ms) else { return };
        self.counts.add("advances by connected sites");

        let is_missed = |other: &&Approval| {
            other.details.debt == Some(DebtMark::Advance)
                && other.entry.origin != site
                && other.to().whole() == account
                && u128::from(advance.time_ms - other.time_ms) < NOTICE.as_millis()
        };
        let missed = self.known(outage, advance.time_ms).filter(is_missed);
        let missed_groups = missed.flat_map(|other| group_of(self.approvals, other));
        let excused: u64 = missed_groups.filter(|other| other.from().whole() == account).map(Approval::units).sum();

        let position = Position::after(self.known(outage, advance.time_ms), account);
        assert!(
            position.available() + signed(excused) >= 0,
            "A5: {:?} lends money that a connected site has spent, and leaves {position:?}",
            advance.entry
        );
    }

    /// A5, P8: a connected site serves each call that the database would pay, and that the limits cover.
    fn check_declined(&mut self, call: &Declined) {
        let Some(outage) = self.outage_seen_from(call.site, call.during_ms.start) else { return };
        self.counts.add("calls that connected sites decline");

        // A refill or a sweep may come during the call, so only what is there before and after it is certain.
        let payable = |ignores_dates| {
            let at = |time_ms| call.payers.iter().map(move |payer| (*payer, time_ms));
            let total = |time_ms| -> i64 {
                at(time_ms).map(|(payer, time_ms)| self.payable(outage, call, payer, time_ms, ignores_dates)).sum()
            };
            total(call.during_ms.start).min(total(call.during_ms.end))
        };
        let (in_time, at_all) = (payable(false), payable(true));

        assert!(in_time < signed(call.price), "A5: {call:?} is declined, but {in_time} can be paid or borrowed");
        if at_all >= signed(call.price) {
            self.counts.add("calls that are declined because packs have expired");
        }
    }

    /// Returns the amount that a payer has, and could borrow in full.
    fn payable(&self, outage: &'a Outage, call: &Declined, payer: AccountId, time_ms: u64, ignores_dates: bool) -> i64 {
        let position = Position::after(self.known(outage, time_ms), payer);
        let owed_here = position.owed.get(&call.site).copied().unwrap_or_default();
        let mut payable = position.available().min(signed(LIMIT) - owed_here);

        if !ignores_dates && self.chain.tip().packs_of(payer, 0).is_some() {
            let valid = valid_loads(self.approvals, payer, outage.height, time_ms);
            payable = payable.min(signed(valid) - position.debts());
        }
        payable.max(0)
    }

    /// F2: a refill pays what the plan lacked at midnight, by the approvals that its home has heard of. It never pays
    /// more than the total, so an overdraft stays with the customer.
    fn check_refill(&mut self, refill: &Approval) {
        let (source, plan) = (refill.from(), refill.to());
        let known = || {
            self.approvals.iter().filter(|other| match other.entry.origin == refill.entry.origin {
                true => other.entry.seq < refill.entry.seq,
                false => other.height < refill.height,
            })
        };
        let midnight_ms = refill.time_ms - refill.time_ms % DAY_MS;
        let at_midnight = Position::after(known().filter(|other| other.time_ms < midnight_ms), plan);
        let now = Position::after(known(), plan);

        let lacks = signed(PLAN) - at_midnight.funds.clamp(0, signed(PLAN));
        let is_up_to = self.chain.tip().refill_of(plan).unwrap().up_to;
        let expected = if is_up_to { lacks.min(Position::after(known(), source).funds) } else { lacks };
        assert_eq!(
            signed(refill.units()),
            expected,
            "F2: {:?}, with {at_midnight:?} at midnight, and {now:?}",
            refill.entry
        );

        self.counts.add_many("refills of a plan that owes", (at_midnight.debts() > 0).into());
        self.counts
            .add_many("refills of a plan that has borrowed since midnight", (now.debts() > at_midnight.debts()).into());
        self.counts.add_many("refills of an overdrawn plan", (now.funds < 0).into());
        self.counts.add_many("refills that their source limits", (expected < lacks).into());
    }
}

pub fn check(chain: &Chain, outages: &[Outage], declined: &[Declined]) -> Counts {
    let approvals = approvals_in(chain);
    let mut comparison = Comparison { chain, approvals: &approvals, outages, counts: Counts::default() };
    for approval in &approvals {
        if approval.details.debt == Some(DebtMark::Advance) {
            comparison.check_advance(approval);
        } else if approval.details.due == Some(DueMark::Refill) {
            comparison.check_refill(approval);
        }
    }
    for call in declined {
        comparison.check_declined(call);
    }

    let refills = approvals.iter().filter(|approval| approval.details.due == Some(DueMark::Refill)).count();
    assert_eq!(refills, CUSTOMERS * (DAYS + 1), "F2: each plan is refilled once a day");
    comparison.counts
}
