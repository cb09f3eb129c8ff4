//! Turnover: the payments that accounts have received, and the refunds that they have made, by period.

use std::ops::{AddAssign, Range};

use serde::{Deserialize, Serialize};

use super::gaps::Gaps;
use crate::ledger::split::refund_entry_id;
use crate::types::{AccountId, Height, NodeId, UnitWord};
use crate::types::{Amount, TransferId};

/// The shortest period of the sums: a quarter of an hour. In all time zones, hours and days begin with one.
pub(crate) const QUARTER_MS: u64 = 15 * 60 * 1_000;

/// Maximum number of periods in a query.
pub(crate) const PERIODS_MAX: usize = 1_000;

/// A query for the turnover of consecutive periods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TurnoverQuery {
    /// The beginning of each period and the end of the last, in milliseconds since 1970. These are full quarters of an
    /// hour, for at most 1,000 periods.
    pub edges_ms: Vec<u64>,
    /// The accounts whose turnover is added up.
    pub of: Sellers,
    /// Gives each home of these accounts its own line. The query has one period then.
    pub by_site: bool,
    /// Also counts the unsettled entries of the node at the client's first address, which then answers.
    pub unsettled: bool,
}

/// The accounts of a [`TurnoverQuery`], each with all its parts. A payment between two accounts with the same name,
/// such as `sales@A` and `sales@B`, counts only for `All`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Sellers {
    /// All accounts. The client needs the right to read them.
    #[default]
    All,
    /// A single account.
    Account(AccountId),
    /// The account with this name at each site, such as `sales`, as far as the client may read them.
    Named(Box<str>),
}

impl TurnoverQuery {
    /// Returns a query for the settled turnover of all accounts.
    pub fn new(edges_ms: Vec<u64>) -> Self {
        Self { edges_ms, ..Self::default() }
    }

    /// Returns the reason why nodes reject the query.
    pub fn mistake(&self) -> Option<String> {
        let periods_max = if self.by_site { 1 } else { PERIODS_MAX };
        if self.edges_ms.len() < 2 || !self.edges_ms.is_sorted() {
            Some("a period needs a start and an end, with the earlier time first".to_owned())
        } else if self.edges_ms.len() - 1 > periods_max {
            Some(format!("there are more than {periods_max} periods. Request a shorter time range"))
        } else {
            let odd = self.edges_ms.iter().find(|edge_ms| !edge_ms.is_multiple_of(QUARTER_MS));
            odd.map(|edge_ms| format!("{edge_ms} is not on a quarter of an hour. Use a multiple of {QUARTER_MS}"))
        }
    }

    /// Returns the time that all periods cover.
    pub fn period_ms(&self) -> Range<u64> {
        self.edges_ms.first().copied().unwrap_or(0)..self.edges_ms.last().copied().unwrap_or(0)
    }

    /// Returns the number of the period that has this time.
    pub fn period_of(&self, time_ms: u64) -> Option<usize> {
        let passed = self.edges_ms.partition_point(|edge_ms| *edge_ms <= time_ms);
        if passed < self.edges_ms.len() { passed.checked_sub(1) } else { None }
    }
}

impl Sellers {
    /// Returns true if a payment between two accounts with the same name counts. For example, a payment from `sales@A`
    /// to `sales@B` is not a sale.
    pub(crate) fn counts_namesakes(&self) -> bool {
        *self == Self::All
    }

    /// Returns the named account of a home.
    pub(crate) fn account_at(&self, home: NodeId) -> Option<AccountId> {
        match self {
            Self::All => None,
            Self::Account(account) => (account.home() == home).then_some(*account),
            Self::Named(name) => AccountId::new(name, home).ok(),
        }
    }

    pub(crate) fn include(&self, account: AccountId) -> bool {
        *self == Self::All || self.account_at(account.home()) == Some(account)
    }
}

/// The answer to a [`TurnoverQuery`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TurnoverPage {
    /// Height of the chain that the sums cover.
    pub height: Height,
    /// The lines that have a payment or a refund, ordered by period, site and unit.
    pub lines: Vec<TurnoverLine>,
    /// The reasons why entries may be missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Gaps>,
}

/// The turnover of one period in one unit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TurnoverLine {
    /// Number of the period, from 0 on.
    pub period: usize,
    /// The home of the accounts, in a query by site.
    pub site: Option<NodeId>,
    /// The word of the unit; `None` for the bank's own.
    pub word: Option<UnitWord>,
    /// The sums.
    pub sums: Turnover,
}

impl TurnoverPage {
    pub(crate) fn add(&mut self, period: usize, site: Option<NodeId>, word: Option<UnitWord>, sums: Turnover) {
        match self.lines.binary_search_by_key(&(period, site, word), |line| (line.period, line.site, line.word)) {
            Ok(found) => self.lines[found].sums += sums,
            Err(place) => self.lines.insert(place, TurnoverLine { period, site, word, sums }),
        }
    }
}

/// Sums in the smallest part of their unit. Moves, advances, repayments and new money do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Turnover {
    /// Number of payments that came in. One with several payers counts once.
    pub payments: u64,
    /// Their sum.
    pub amount: i128,
    /// Number of refunds that went out.
    pub refunds: u64,
    /// Their sum.
    pub refunded: i128,
    /// Number of `payments` that no block has yet.
    pub unsettled: u64,
}

impl AddAssign for Turnover {
    fn add_assign(&mut self, other: Self) {
        self.payments = self.payments.saturating_add(other.payments);
        self.amount = self.amount.saturating_add(other.amount);
        self.refunds = self.refunds.saturating_add(other.refunds);
        self.refunded = self.refunded.saturating_add(other.refunded);
        self.unsettled = self.unsettled.saturating_add(other.unsettled);
    }
}

/// Counts consecutive entries of one payment, or of one refund, once (L15, L16).
pub(crate) struct PaymentCounter<Seller> {
    latest: Option<BegunPayment<Seller>>,
}

impl<Seller> Default for PaymentCounter<Seller> {
    fn default() -> Self {
        Self { latest: None }
    }
}

#[derive(Clone, Copy)]
struct BegunPayment<Seller> {
    id: TransferId,
    seller: Seller,
    entries: usize,
}

/// The contribution of one entry to a [`Turnover`].
pub(crate) struct CountedEntry {
    amount: Amount,
    is_refund: bool,
    is_first: bool,
}

impl<Seller: Copy + Eq> PaymentCounter<Seller> {
    pub(crate) fn count(&mut self, id: TransferId, seller: Seller, amount: Amount, is_refund: bool) -> CountedEntry {
        let is_same_payment = |latest: &BegunPayment<Seller>| {
            // The further entries of a refund have ids that are derived from the first.
            let continues_refund = || is_refund && id == refund_entry_id(latest.id, latest.entries);
            latest.seller == seller && (id == latest.id || continues_refund())
        };
        let begun = self.latest.filter(is_same_payment);
        let payment = self.latest.insert(begun.unwrap_or(BegunPayment { id, seller, entries: 0 }));
        payment.entries += 1;
        CountedEntry { amount, is_refund, is_first: begun.is_none() }
    }
}

impl From<CountedEntry> for Turnover {
    fn from(CountedEntry { amount, is_refund, is_first }: CountedEntry) -> Self {
        match is_refund {
            true => Self { refunds: is_first.into(), refunded: amount.units().into(), ..Self::default() },
            false => Self { payments: is_first.into(), amount: amount.units().into(), ..Self::default() },
        }
    }
}
