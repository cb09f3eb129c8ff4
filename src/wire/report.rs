//! The pages of a report. Each has the sums of some entries, and the client adds up the lines of each account.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::ledger::kind::TransferKind;
use crate::ledger::{Details, DueMark};
use crate::types::names::fragment::NameFragment;
use crate::types::{AccountId, Amount, Height, NodeId, Seq};

/// Number of lines from which on a page ends.
pub(crate) const REPORT_PAGE_MAX: usize = 20_000;

/// A call for a page of a report. It covers the accounts that the client may read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ReportCall {
    /// Beginning of the period, in milliseconds since 1970.
    pub from_ms: u64,
    /// End of the period. Entries of this time are excluded.
    pub to_ms: u64,
    /// The home of the accounts; `None` for all homes.
    pub site: Option<NodeId>,
    /// Begins with the unsettled entries of the node.
    pub unsettled: bool,
    /// [`ReportPage::next`] of the previous page.
    pub after: Option<ReportCursor>,
    /// Counts sweeps and refills in sums of their own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub separates_due: bool,
    /// Only the accounts whose names contain this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) contains: Option<NameFragment>,
    /// The client adds up the lines of each home, so one line may have the balances of several of its accounts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) by_site: bool,
    /// The client drops the accounts that have not moved, so the node may leave them out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) moved: bool,
}

impl ReportCall {
    pub(crate) fn covers(&self, account: AccountId) -> bool {
        self.site.is_none_or(|site| site == account.home()) && self.contains.is_none_or(|text| text.is_in(account))
    }

    /// Returns the columns of a transfer for this client. `usual` has those of a payment.
    pub(crate) fn booking(&self, special: Option<Booking>, usual: Booking) -> Booking {
        special.filter(|booking| self.separates_due || *booking == Booking::Debt).unwrap_or(usual)
    }
}

/// The point at which a report continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportCursor {
    pub(crate) height: Height,
    /// The next unsettled entry, until all were read.
    pub(crate) log: Option<Seq>,
    /// The number of the next account, in the order of their openings.
    pub(crate) account: u32,
    /// The number of its newest unread entry, if a page has ended within the account.
    pub(crate) entry: Option<u64>,
}

/// A page of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReportPage {
    /// Height of the chain that all pages cover.
    pub height: Height,
    /// Accounts with a part of their sums. An account may have several lines.
    pub lines: Vec<(AccountId, PeriodSums)>,
    /// The new money among the credits of these lines.
    pub created: Vec<(AccountId, Amount)>,
    /// True on some page if the bank has ever made an advance.
    pub has_advances: bool,
    /// The point at which the next page begins; `None` on the last page.
    pub next: Option<ReportCursor>,
}

impl ReportPage {
    pub(crate) fn add(&mut self, account: AccountId, sums: PeriodSums) {
        self.lines.extend((sums != PeriodSums::default()).then_some((account, sums)));
    }
}

/// Sums of a period, in the smallest part of their unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PeriodSums {
    /// The balance before the period. It is negative if more had gone out than come in, by the times of the entries.
    #[serde(skip_serializing_if = "is_zero")]
    pub before: i128,
    /// Payments that came in.
    #[serde(skip_serializing_if = "is_zero")]
    pub credits: i128,
    /// Payments that went out.
    #[serde(skip_serializing_if = "is_zero")]
    pub debits: i128,
    /// Advances and repayments that came in, minus those that went out. They are no turnover (A6).
    #[serde(skip_serializing_if = "is_zero")]
    pub advances: i128,
    /// Refills that came in, minus those that went out.
    #[serde(skip_serializing_if = "is_zero")]
    pub refills: i128,
    /// The money of expired accounts that came in, minus that which went out.
    #[serde(skip_serializing_if = "is_zero")]
    pub breakage: i128,
    /// The money that was created. Only the line `(new money)` and the totals have it, so it is never sent by a node.
    #[serde(skip)]
    pub new_money: i128,
    /// The part of `credits` that no block has yet.
    #[serde(skip_serializing_if = "is_zero")]
    pub unsettled_credits: i128,
    /// The part of `debits` that no block has yet.
    #[serde(skip_serializing_if = "is_zero")]
    pub unsettled_debits: i128,
}

impl PeriodSums {
    /// Returns the balance after the period.
    pub fn after(&self) -> i128 {
        self.before + self.credits - self.debits + self.advances + self.refills + self.breakage + self.new_money
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.before += other.before;
        self.credits += other.credits;
        self.debits += other.debits;
        self.advances += other.advances;
        self.refills += other.refills;
        self.breakage += other.breakage;
        self.new_money += other.new_money;
        self.unsettled_credits += other.unsettled_credits;
        self.unsettled_debits += other.unsettled_debits;
    }

    /// Adds a credit, or a debit if `amount` is negative.
    pub(crate) fn book(&mut self, period_ms: &Range<u64>, time_ms: u64, amount: i128, booking: Booking) {
        let none = Self::default();
        let credits = amount.max(0);
        let debits = (-amount).max(0);
        let booked = match booking {
            _ if time_ms < period_ms.start => Self { before: amount, ..none },
            _ if time_ms >= period_ms.end => return,
            Booking::Debt => Self { advances: amount, ..none },
            Booking::Due(DueMark::Refill) => Self { refills: amount, ..none },
            Booking::Due(DueMark::Expired) => Self { breakage: amount, ..none },
            Booking::Settled => Self { credits, debits, ..none },
            Booking::Unsettled => {
                Self { credits, debits, unsettled_credits: credits, unsettled_debits: debits, ..none }
            }
        };
        self.add(&booked);
    }

    /// Returns true if the entries of one page can have these sums. Larger ones could overflow a total.
    pub(crate) fn is_plausible(&self) -> bool {
        let Self { before, credits, debits, advances, refills, breakage, unsettled_credits, unsettled_debits, .. } =
            *self;
        [before, credits, debits, advances, refills, breakage, unsettled_credits, unsettled_debits]
            .iter()
            .all(|sum| sum.unsigned_abs() < 1 << 88)
    }
}

/// The columns in which a transfer counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Booking {
    Settled,
    Unsettled,
    /// An advance or a repayment.
    Debt,
    /// A sweep or a refill.
    Due(DueMark),
}

impl Booking {
    /// Returns the columns of a transfer that is no turnover, and `None` for a payment.
    pub(crate) fn special(details: Option<&Details>) -> Option<Self> {
        match TransferKind::of(details) {
            TransferKind::Payment | TransferKind::Refund | TransferKind::Replacement => None,
            TransferKind::Advance | TransferKind::Repayment => Some(Self::Debt),
            TransferKind::Refill => Some(Self::Due(DueMark::Refill)),
            TransferKind::Sweep | TransferKind::SweepRefund => Some(Self::Due(DueMark::Expired)),
        }
    }
}

fn is_zero(sum: &i128) -> bool {
    *sum == 0
}
