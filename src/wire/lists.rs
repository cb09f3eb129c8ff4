//! Lists of accounts and of payments, in pages. A page names the point at which the next one begins. That point is the
//! same at every node, and new accounts and payments do not move it.
//!
//! "Version" is the first version of the client protocol that has a field.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::gaps::Gaps;
use crate::ledger::order_history::{Debit, PaidEntry};
use crate::ledger::{AccountState, Details, Metadata, Pack, Refill, ZoneName};
use crate::types::{AccountId, Amount, Height, NameError, NodeId, Seq, TransferId};

/// Maximum number of accounts or payments in a reply.
pub const LIST_PAGE_MAX: usize = 1_000;

/// Number of accounts or payments in a page, unless the query has another.
const LIST_PAGE_DEFAULT: u64 = 100;

/// Maximum number of [`PaymentsQuery::accounts`].
pub(crate) const QUERY_ACCOUNTS_MAX: usize = 64;

/// A card whose place another one has taken, directly or through further cards (C12).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplacedCard {
    pub(crate) old: AccountId,
    pub(crate) new: AccountId,
    /// The time at which `old` was replaced, or `u64::MAX` until that is settled.
    pub(crate) time_ms: u64,
}

/// A query for accounts. The default is the first page of all accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AccountsQuery {
    /// Beginning of the name, which is the part before the `@`.
    pub prefix: Box<str>,
    /// Account after which the page begins: [`AccountsPage::next`] of the previous page.
    pub after: Option<AccountId>,
    /// Maximum number of accounts, from 1 to 1,000.
    pub count: u64,
    /// Greatest height that the client has seen. A node whose index is below it answers `not_ready`.
    pub seen: Height,
    /// Text within `NAME@NODE`. Case does not matter. Nodes ignore a text that no name can have, so the client applies it, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contains: Option<Box<str>>,
    /// The state of the accounts. The client applies this condition to the pages of the node.
    #[serde(skip)]
    pub state: Option<AccountState>,
    /// Only accounts that have not expired yet, and will have at this time, and pack accounts with such a pack. Only
    /// the client applies this condition.
    #[serde(skip)]
    pub expires_before_ms: Option<u64>,
    /// If not empty, the page has no accounts, but the cards whose place these have taken (C12). An account that is
    /// itself replaced is listed in its own place.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaced_by: Vec<AccountId>,
    /// If set, the page has no accounts, but the successor of the row's payee if the run has paid the row to that (C12).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) run_row: Option<Box<RunRow>>,
}

/// A row of a named run, which has its reference from its payee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunRow {
    pub(crate) name: String,
    pub(crate) payer: AccountId,
    pub(crate) payee: AccountId,
    /// The number of the row among those with this payer and this payee, from 1 on.
    pub(crate) number: u64,
}

impl Default for AccountsQuery {
    fn default() -> Self {
        Self {
            prefix: "".into(),
            after: None,
            count: LIST_PAGE_DEFAULT,
            seen: Height(0),
            contains: None,
            state: None,
            expires_before_ms: None,
            replaced_by: Vec::new(),
            run_row: None,
        }
    }
}

impl AccountsQuery {
    /// Returns a query for the accounts whose name begins with `prefix`.
    ///
    /// # Errors
    /// [`NameError`] if no name can begin with it.
    pub fn with_prefix(prefix: &str) -> Result<Self, NameError> {
        if !prefix.is_empty() {
            AccountId::without_home(prefix)?;
        }
        Ok(Self { prefix: prefix.into(), ..Self::default() })
    }
}

/// Accounts, ordered by home, and then by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AccountsPage {
    /// Height of the chain that the page covers.
    pub height: Height,
    /// The accounts.
    pub accounts: Vec<ListedAccount>,
    /// Account after which the next page begins; `None` on the last page.
    pub next: Option<AccountId>,
    /// The answer to `AccountsQuery::replaced_by` or `AccountsQuery::run_row`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaced: Vec<ReplacedCard>,
    /// The reasons why entries may be missing. `None` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Gaps>,
}

/// An account with its parts at all sites, as the chain has them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedAccount {
    /// The account.
    pub account: AccountId,
    /// Its state.
    pub state: AccountState,
    /// Its money at all sites, including the held money.
    pub total: Amount,
    /// The sum of its open holds.
    pub held: Amount,
    /// The sum of its open advances.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub owed: Amount,
    /// The first moment at which it has expired, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// True if that moment has come, by the time of the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
    /// Its refill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refill: Option<Refill>,
    /// Its packs that have credits left, the earliest first. `None` unless it is a pack account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packs: Option<Vec<Pack>>,
    /// The time zone of the rule by which its packs expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
}

pub(super) fn is_zero(amount: &Amount) -> bool {
    *amount == Amount::ZERO
}

impl ListedAccount {
    /// Returns an open account without holds.
    pub fn new(account: AccountId, total: Amount) -> Self {
        Self {
            account,
            state: AccountState::Open,
            total,
            held: Amount::ZERO,
            owed: Amount::ZERO,
            expires_ms: None,
            is_expired: false,
            refill: None,
            packs: None,
            zone: None,
        }
    }

    /// Returns the packs that are still valid, and will have expired at `limit_ms`.
    pub(crate) fn packs_expiring_by(&self, limit_ms: u64) -> impl Iterator<Item = &Pack> {
        self.packs.iter().flatten().filter(move |pack| pack.expires_by(limit_ms))
    }
}

/// A query for payments, which must meet all of its conditions. The default is the first page of all settled payments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PaymentsQuery {
    /// Beginning of the period, in milliseconds since 1970.
    pub from_ms: u64,
    /// End of the period. Payments of this time are excluded.
    pub to_ms: u64,
    /// Account that paid or was paid, at any site.
    pub account: Option<AccountId>,
    /// Accounts of which one paid or was paid, such as those of a customer: at most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<AccountId>,
    /// Account that paid, at any site.
    pub payer: Option<AccountId>,
    /// Account that was paid.
    pub payee: Option<AccountId>,
    /// The whole reference, in any spelling that looks the same.
    pub reference: Option<Box<str>>,
    /// Text within the note. Case does not matter.
    pub note: Option<Box<str>>,
    /// Keys and values that a payment must all have. Whole values are compared, and case matters.
    #[serde(skip_serializing_if = "Metadata::is_empty")]
    pub metadata: Metadata,
    /// The smallest amount.
    pub min_amount: Amount,
    /// The largest amount.
    pub max_amount: Amount,
    /// Point before which the page begins: [`PaymentsPage::next`] of the previous page.
    pub before: Option<PaymentCursor>,
    /// Maximum number of payments, from 1 to 1,000.
    pub count: u64,
    /// Greatest height that the client has seen. A node whose index is below it answers `not_ready`.
    pub seen: Height,
    /// Begins the list with the unsettled payments of the answering node, which is the one at the client's first
    /// address.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unsettled: bool,
}

impl PaymentsQuery {
    /// Returns true if the page begins in the log of a node.
    pub(crate) fn reads_log(&self) -> bool {
        self.before.map_or(self.unsettled, |before| before.node().is_some())
    }
}

impl Default for PaymentsQuery {
    fn default() -> Self {
        Self {
            from_ms: 0,
            to_ms: u64::MAX,
            account: None,
            accounts: Vec::new(),
            payer: None,
            payee: None,
            reference: None,
            note: None,
            metadata: Metadata::default(),
            min_amount: Amount::ZERO,
            max_amount: Amount::new(u64::MAX),
            before: None,
            count: LIST_PAGE_DEFAULT,
            seen: Height(0),
            unsettled: false,
        }
    }
}

/// Payments, the newest first: unsettled ones in the order of their log, then settled ones in the order of the chain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PaymentsPage {
    /// Height of the node's chain.
    pub height: Height,
    /// The payments. A node reads a limited number for one page, so any page may be short, or empty.
    pub payments: Vec<ListedPayment>,
    /// Point before which the next page begins; `None` on the last page.
    pub next: Option<PaymentCursor>,
    /// The reasons why entries may be missing. `None` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Gaps>,
}

/// A payment between two accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedPayment {
    /// Id of the payment.
    pub id: TransferId,
    /// The payer.
    pub from: AccountId,
    /// The site that paid out of its part of the account; `None` for the account's own node.
    pub at: Option<NodeId>,
    /// The payee.
    pub to: AccountId,
    /// The amount.
    pub amount: Amount,
    /// Height of its block; 0 if it is unsettled.
    pub height: Height,
    /// Time of approval, in milliseconds since 1970.
    pub time_ms: u64,
    /// Reference, note, metadata, and the payment that this one refunds.
    pub details: Details,
    /// The sum of its settled refunds. `None` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunded: Option<Amount>,
    /// Its share of `refunded`, if several sites have paid its id. The client moves it into `refunded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) refund_share: Option<Amount>,
    /// The payment is approved and final, and the chain of the list does not have it yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unsettled: bool,
    /// True for a settled refund of a sweep. Reports count it as negative breakage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub returns_sweep: bool,
}

impl ListedPayment {
    pub(crate) fn paid_entry(&self) -> PaidEntry<'static> {
        let debit = Debit { payer: self.from, site: self.at.unwrap_or(self.from.home()) };
        PaidEntry { refunded: self.refunded, ..PaidEntry::new(self.id, debit, self.to, self.amount, self.time_ms) }
    }

    /// Returns the same payment without a block.
    pub(crate) fn unsettled(self) -> Self {
        Self { height: Height(0), is_unsettled: true, ..self }
    }

    /// Returns a payment of the first block without details, at the time in its id.
    pub fn new(id: TransferId, from: AccountId, to: AccountId, amount: Amount) -> Self {
        Self {
            id,
            from,
            at: None,
            to,
            amount,
            height: Height(1),
            time_ms: id.unix_ms(),
            details: Details::default(),
            refunded: None,
            refund_share: None,
            returns_sweep: false,
            is_unsettled: false,
        }
    }
}

/// A point in the chain: the height of a block, and a position in it. Its text is `HEIGHT-POSITION`.
///
/// A point among unsettled payments is `HEIGHT-SEQ-NODE`: an entry of that node, in a list that began at that height.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "CursorRecord", into = "CursorRecord")]
pub struct PaymentCursor {
    pub(crate) height: Height,
    pub(crate) point: CursorPoint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CursorPoint {
    InBlock { position: u64 },
    InLog { node: NodeId, seq: Seq },
}

/// The form of a cursor on the wire and in its text, which also orders cursors.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct CursorRecord(Height, u64, #[serde(default, skip_serializing_if = "Option::is_none")] Option<NodeId>);

impl From<CursorRecord> for PaymentCursor {
    fn from(CursorRecord(height, position, node): CursorRecord) -> Self {
        let in_log = node.map(|node| CursorPoint::InLog { node, seq: Seq(position) });
        Self { height, point: in_log.unwrap_or(CursorPoint::InBlock { position }) }
    }
}

impl From<PaymentCursor> for CursorRecord {
    fn from(PaymentCursor { height, point }: PaymentCursor) -> Self {
        match point {
            CursorPoint::InBlock { position } => Self(height, position, None),
            CursorPoint::InLog { node, seq } => Self(height, seq.0, Some(node)),
        }
    }
}

impl PaymentCursor {
    /// Returns the node in whose log the cursor is, or `None` if it is in the chain.
    pub(crate) fn node(self) -> Option<NodeId> {
        if let CursorPoint::InLog { node, .. } = self.point { Some(node) } else { None }
    }
}

impl Ord for PaymentCursor {
    fn cmp(&self, other: &Self) -> Ordering {
        CursorRecord::from(*self).cmp(&(*other).into())
    }
}

impl PartialOrd for PaymentCursor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A text that is no [`PaymentCursor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid position: use `next` from the previous page, such as 17-204")]
#[non_exhaustive]
pub struct CursorError;

impl fmt::Display for PaymentCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CursorRecord(height, position, node) = (*self).into();
        write!(f, "{height}-{position}")?;
        node.map_or(Ok(()), |node| write!(f, "-{node}"))
    }
}

impl FromStr for PaymentCursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        let mut parts = text.splitn(3, '-');
        let mut number = || parts.next().and_then(|text| text.parse().ok()).ok_or(CursorError);
        let height = Height(number()?);
        let position = number()?;
        let node = parts.next().map(str::parse).transpose().map_err(|_| CursorError)?;
        Ok(CursorRecord(height, position, node).into())
    }
}

/// Returns the length of a page for which a client asked.
pub(crate) fn page_len(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX).clamp(1, LIST_PAGE_MAX)
}
