//! Settled entries of an account in pages, because there may be millions.

use serde::{Deserialize, Serialize};

use super::gaps::Gaps;
use super::lists::PaymentCursor;
use crate::ledger::card_sale::CardHistory;
use crate::ledger::order_history::{Debit, PaidEntry};
use crate::ledger::{Details, ReferenceKind};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};

/// Maximum number of entries in a reply.
pub const STATEMENT_PAGE_MAX: usize = 1_000;

/// A query for entries of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatementQuery {
    /// The account.
    pub account: AccountId,
    /// Time of the first entry, in milliseconds since 1970.
    pub from_ms: u64,
    /// Time before which the last entry was made.
    pub to_ms: u64,
    /// Number before which the page begins: [`StatementPage::next`] of the previous page, or `None` for the first one.
    pub before: Option<u64>,
    /// Maximum number of entries. No reply has more than [`STATEMENT_PAGE_MAX`].
    pub count: u64,
    /// Greatest height that the client has seen. A node whose index is below it answers `not_ready`.
    pub seen: Height,
    /// Lists the entries at all sites of the account, without the transfers between them. A remote part still has only
    /// its own entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_whole: bool,
    /// Lists other entries instead: those that the answering node has approved, and that the chain lacks at this
    /// height. They have no balances, and `before` is a seq of that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsettled_at: Option<Height>,
}

impl StatementQuery {
    /// Like [`StatementQuery::new`], for the entries at all sites.
    pub(crate) fn whole(account: AccountId) -> Self {
        Self { is_whole: true, ..Self::new(account) }
    }

    /// Returns a query for all entries of an account, the newest first.
    pub fn new(account: AccountId) -> Self {
        let to_ms = u64::MAX;
        let count = STATEMENT_PAGE_MAX as u64;
        Self { account, from_ms: 0, to_ms, before: None, count, seen: Height(0), is_whole: false, unsettled_at: None }
    }
}

/// Entries of an account, the newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatementPage {
    /// The account.
    pub account: AccountId,
    /// Height of the chain that the page covers.
    pub height: Height,
    /// Sum of the entries before `StatementQuery::to_ms`, on the first page.
    pub settled: Option<Amount>,
    /// Amount by which that sum is negative, on the first page. Credits with a later time cover it. `settled` is 0
    /// then.
    pub uncovered: Option<Amount>,
    /// The entries.
    pub entries: Vec<StatementEntry>,
    /// Beginning of the next page, if there may be one.
    pub next: Option<u64>,
    /// The reasons why entries may be missing. `None` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Gaps>,
}

impl StatementPage {
    /// Returns a page without entries.
    pub fn new(account: AccountId, height: Height) -> Self {
        Self { account, height, settled: None, uncovered: None, entries: Vec::new(), next: None, gaps: None }
    }
}

/// An entry, as seen by the account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatementEntry {
    /// Number of the entry on this account, the same at every node. The opening has the number 1. A statement of
    /// all sites skips the numbers of the entries that it leaves out.
    pub number: u64,
    /// Height of its block; 0 for the opening balance of the genesis.
    pub height: Height,
    /// Time of approval, in milliseconds since 1970; `None` for the opening balance of the genesis.
    pub time_ms: Option<u64>,
    /// Id of the entry; `None` for the opening balance of the genesis.
    pub id: Option<TransferId>,
    /// The other account of a transfer; `None` for the opening.
    pub other: Option<AccountId>,
    /// Amount that the account received.
    pub credit: Amount,
    /// Amount that the account paid.
    pub debit: Amount,
    /// Settled balance after the entry, in the order of the chain.
    pub balance: Amount,
    /// Details of the payment, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<Details>,
    /// In a statement of all sites: the site that paid or got the amount, unless that is the home of the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<NodeId>,
    /// The entry is approved and final, and the chain of the statement does not have it yet. Its number and its height
    /// are 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unsettled: bool,
    /// True for a settled refund of a sweep. Reports count it as negative breakage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub returns_sweep: bool,
}

impl<'a> FromIterator<&'a StatementEntry> for CardHistory {
    /// Sums up the entries of a card, which come oldest first.
    fn from_iter<T: IntoIterator<Item = &'a StatementEntry>>(entries: T) -> Self {
        let mut history = Self::default();
        for entry in entries {
            let details = entry.details.as_ref();
            match (entry.id, entry.other) {
                _ if entry.debit > Amount::ZERO => history.add_debit(entry.debit, details),
                (Some(id), Some(payer)) => history.add_credit(id, payer, entry.credit, details),
                (Some(id), None) => history.add_opening(id),
                (None, _) => {}
            }
        }
        history
    }
}

/// The options of a search by reference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ReferOptions {
    /// Finds only the payments that name one of these payers, at any site. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub payers: Vec<AccountId>,
    /// Also finds other kinds of request with the reference, and the payments of an order that has it as its key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub any_request: bool,
    /// Point before which the page begins: `next` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<PaymentCursor>,
}

impl ReferOptions {
    /// Returns the options for the payments of these accounts, or of their parts.
    pub(crate) fn of_payers(payers: impl IntoIterator<Item = AccountId>) -> Self {
        Self { payers: payers.into_iter().map(|payer| payer.whole()).collect(), ..Self::default() }
    }
}

/// A payment with a reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Referred {
    /// Id of the payment.
    pub id: TransferId,
    /// The payer.
    pub from: AccountId,
    /// The payee.
    pub to: AccountId,
    /// The amount.
    pub amount: Amount,
    /// Height of its block; 0 if the payment is unsettled.
    pub height: Height,
    /// Time of approval, in milliseconds since 1970.
    pub time_ms: u64,
    /// Details of the payment.
    pub details: Details,
    /// Sum of its refunds, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunded: Option<Amount>,
    /// True if the payment also has money of accounts that the client may not read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hidden_payers: bool,
    /// The kind of the request. Only [`ReferOptions::any_request`] finds others than payments.
    #[serde(default, skip_serializing_if = "ReferenceKind::is_payment")]
    pub(crate) kind: ReferenceKind,
    /// True if the payment was found by the key of its batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_in_batch: bool,
    /// All accounts that the payment names as payers, after [`Referred::join_payers`].
    #[serde(skip)]
    pub(crate) named: Vec<AccountId>,
    /// The first card of the payer, if it has taken the place of a lost one (C20). After [`Referred::join_payers`], those
    /// of all payers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) first_cards: Vec<AccountId>,
    /// The sum of the later payments with the same id, payer and payee, if the page may lack some of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) paid_later: Option<Amount>,
}

impl Referred {
    /// Returns an unsettled payment without refunds, which has the time of its id.
    pub(crate) fn new(id: TransferId, from: AccountId, to: AccountId, amount: Amount, details: Details) -> Self {
        Self {
            id,
            from,
            to,
            amount,
            height: Height(0),
            time_ms: id.unix_ms(),
            details,
            refunded: Some(Amount::ZERO),
            has_hidden_payers: false,
            kind: ReferenceKind::Payment,
            is_in_batch: false,
            named: Vec::new(),
            first_cards: Vec::new(),
            paid_later: None,
        }
    }

    /// Returns the entry as a request that is no payment. Only its id, its accounts and its kind count.
    pub(crate) fn into_request(self, kind: ReferenceKind) -> Self {
        Self { kind, amount: Amount::ZERO, refunded: None, details: Details::default(), ..self }
    }

    pub(crate) fn is_payment(&self) -> bool {
        self.kind.is_payment()
    }

    /// Returns true if a block has the payment.
    pub(crate) fn is_settled(&self) -> bool {
        self.height > Height(0)
    }

    /// Gives each entry of a node's answer the list of all payers of its payment, and removes the entries of 0 that
    /// only name a payer (L15). A payment of 0 keeps its first entry, which is its last one in the answer.
    pub(crate) fn join_payers(entries: &mut Vec<Self>) {
        let mut joined = Vec::with_capacity(entries.len());
        for payment in entries.chunk_by(Self::is_same_payment) {
            let named: Vec<_> = payment.iter().map(|entry| entry.from.whole()).collect();
            let is_nothing = payment.iter().all(|entry| entry.amount == Amount::ZERO);
            let paying = payment.iter().filter(|entry| entry.amount > Amount::ZERO);
            let placeholder = if is_nothing { payment.last() } else { None };
            let shown = paying.chain(placeholder);
            // A single payer is in `from`.
            let named = if named.len() > 1 { named } else { Vec::new() };
            let first_cards: Vec<_> = payment.iter().flat_map(|entry| &entry.first_cards).copied().collect();
            joined.extend(shown.map(|entry| Self {
                named: named.clone(),
                first_cards: first_cards.clone(),
                ..entry.clone()
            }));
        }
        *entries = joined;
    }

    /// Returns the entries whose payer or payee a client may read. The newest entry comes first.
    pub(crate) fn readable(entries: &[Self], may_read: &dyn Fn(AccountId) -> bool) -> Vec<Self> {
        let is_hidden = |entry: &Self| !may_read(entry.from) && !may_read(entry.to);
        let mut readable = Vec::new();
        for payment in entries.chunk_by(Self::is_same_payment) {
            let has_hidden_payers = payment.iter().any(|entry| entry.amount > Amount::ZERO && is_hidden(entry));
            // Without the entries before it, one that only names a payer would look like a payment of 0.
            let hides_names = has_hidden_payers || payment.last().is_some_and(is_hidden);
            let shown =
                payment.iter().filter(|entry| !is_hidden(entry) && (entry.amount > Amount::ZERO || !hides_names));
            readable.extend(shown.map(|entry| Self { has_hidden_payers, ..entry.clone() }));
        }
        readable
    }

    /// Returns true if two entries with one reference belong to the same payment.
    pub(crate) fn is_same_payment(&self, other: &Self) -> bool {
        self.paid_entry().is_same_payment(&other.paid_entry())
    }

    pub(crate) fn paid_entry(&self) -> PaidEntry<'_> {
        PaidEntry {
            refunded: self.refunded,
            named: &self.named,
            first_cards: &self.first_cards,
            paid_later: self.paid_later.unwrap_or_default(),
            ..PaidEntry::new(self.id, Debit::of_part(self.from), self.to, self.amount, self.time_ms)
        }
    }
}

impl StatementEntry {
    /// Returns the opening of an account with the balance 0 at genesis.
    pub fn new(number: u64) -> Self {
        let nothing = Amount::ZERO;
        Self {
            number,
            height: Height(0),
            time_ms: None,
            id: None,
            other: None,
            credit: nothing,
            debit: nothing,
            balance: nothing,
            details: None,
            site: None,
            returns_sweep: false,
            is_unsettled: false,
        }
    }
}
