//! A *sale* is a payment that a refund may give back, put together from the entries that a search has found.

use std::cmp::Reverse;

use crate::client::{Findings, Referred};
use crate::ledger::{Action, Found};
use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// A payment that can be refunded, with all its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sale {
    pub(super) id: TransferId,
    /// The time of the approval, by the clock of the ledger.
    pub(super) time_ms: u64,
    pub(super) reference: Option<Box<str>>,
    /// All payers that the request has named, in any order.
    pub(super) named: Vec<AccountId>,
    /// The parts that have paid, in their order. There is at least one.
    pub(super) payers: Vec<AccountId>,
    pub(super) payee: AccountId,
    pub(super) amount: Amount,
    pub(super) refunded: Amount,
    /// True if the nodes have read the refunds of the sale and its duplicates, and have found none.
    pub(super) is_unrefunded: bool,
    /// True if the other fields lack payers that the client may not read.
    pub(super) has_hidden_payers: bool,
}

impl Sale {
    pub(super) fn all_with_id(findings: &Findings) -> Vec<Self> {
        let sale = |first: &Found| {
            let is_refund = first.details.as_ref().is_some_and(|details| details.is_refund());
            let is_payment = !is_refund && matches!(first.action(), Action::Transfer { .. });
            if !is_payment {
                return None;
            }

            let whole = findings.receipt_with(first)?;
            let others = first.parts.iter().skip(1).map(|part| part.from);
            Some(Self {
                id: first.id,
                time_ms: first.time_ms.unwrap_or(first.id.unix_ms()),
                reference: first.details.as_ref().and_then(|details| details.reference.clone()),
                named: findings.entries_with(first).map(|entry| entry.from).collect(),
                payers: std::iter::once(first.from).chain(others).collect(),
                payee: first.to,
                amount: whole.amount.filter(|amount| *amount > Amount::ZERO)?,
                refunded: whole.refunded.unwrap_or_default(),
                is_unrefunded: whole.refunded.is_none() && !whole.lacks_refunds,
                has_hidden_payers: first.has_hidden_payers,
            })
        };
        findings.found.iter().filter(|found| findings.first_entry_with(found) == *found).filter_map(sale).collect()
    }

    pub(super) fn all_with_reference(found: &[Referred]) -> Vec<Self> {
        let is_payment = |entry: &&Referred| {
            let details = &entry.details;
            entry.amount > Amount::ZERO && !details.is_refund() && details.reference_kind.is_payment()
        };
        let mut entries: Vec<_> = found.iter().filter(is_payment).collect();
        // `named` has the last payer first.
        let position = |entry: &Referred| entry.named.iter().position(|payer| *payer == entry.from.whole());
        entries.sort_by_key(|entry| (entry.id, entry.from.home(), entry.to, entry.time_ms, Reverse(position(entry))));
        let sale = |entries: &[&Referred]| Self {
            id: entries[0].id,
            time_ms: entries[0].time_ms,
            reference: entries[0].details.reference.clone(),
            named: entries[0].named.iter().copied().chain([entries[0].from]).collect(),
            payers: entries.iter().map(|entry| entry.from).collect(),
            payee: entries[0].to,
            amount: sum(entries.iter().map(|entry| entry.amount)),
            refunded: sum(entries.iter().filter_map(|entry| entry.refunded)),
            is_unrefunded: entries.iter().all(|entry| entry.refunded == Some(Amount::ZERO)),
            has_hidden_payers: entries[0].has_hidden_payers,
        };
        entries.chunk_by(|one, other| one.is_same_payment(other)).map(sale).collect()
    }

    /// Joins what two sites have paid under one id (S11), because a refund cannot tell the two apart.
    pub(super) fn join_duplicates(mut sales: Vec<Self>) -> Vec<Self> {
        sales.sort_by_key(|sale| (sale.id, sale.payee, sale.refunded));
        sales.dedup_by(|other, one| {
            let (shared, more): (Vec<_>, Vec<AccountId>) = other.payers.iter().partition(|part| one.is_paid_by(**part));
            let is_duplicate = (one.id, one.payee) == (other.id, other.payee) && !shared.is_empty();
            if is_duplicate {
                one.payers.extend(more);
                one.is_unrefunded &= other.is_unrefunded;
            }
            is_duplicate
        });
        sales
    }

    /// Returns the site that has approved the sale.
    pub(super) fn site(&self) -> NodeId {
        self.payers[0].home()
    }

    /// Returns the accounts that have paid, and those that the request has only named.
    pub(super) fn named_payers(&self) -> impl Iterator<Item = AccountId> {
        self.named.iter().chain(&self.payers).copied()
    }

    fn is_paid_by(&self, account: AccountId) -> bool {
        self.payers.iter().any(|payer| payer.whole() == account.whole())
    }

    pub(super) fn left(&self) -> Amount {
        self.amount.saturating_sub(self.refunded)
    }

    pub(super) fn is_refunded_by(&self, entry: &Referred) -> bool {
        entry.details.refund_of == Some(self.id) && self.is_paid_by(entry.to)
    }
}
