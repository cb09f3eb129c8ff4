//! Interprets the entries of one order: its payments, their duplicates, and their refunds (S11).
//!
//! For example, B pays 30 for an order during a network partition, and A pays 15 for the same order. The shop later
//! refunds the 15. A retry that looked only at A's payment would call the order refunded, although the shop has
//! kept 30. So the retry reports B's payment.
//!
//! The chain stores only entries. A payment with several payers has one entry for each, and two sites that are
//! partitioned can each pay the same order. Every reader of such a history uses the rules in this file:
//!
//! - Entries form one *payment* if they share the id, the deciding site, the payee and the time.
//! - A reference names an order, so two payments with one reference are *duplicates* if different sites have made them
//!   for the same payer, or if a lost card and its replacement have (C20). The earlier one is the *original*, and the name
//!   of the site breaks a tie.
//! - A refund names only an id, a payer and a payee. If several payments share these, the latest is refunded first.
//! - The retry of an order reports the payment of which most is *kept*, that is, not refunded.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::types::{AccountId, Amount, NodeId, TransferId, sum};

/// A payer, and the site that has debited it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Debit {
    /// The whole account.
    pub(crate) payer: AccountId,
    pub(crate) site: NodeId,
}

impl Debit {
    pub(crate) fn of_part(part: AccountId) -> Self {
        Self { payer: part.whole(), site: part.home() }
    }

    /// Returns true if two debits with one reference have paid its order twice.
    pub(crate) fn duplicates(self, other: Self) -> bool {
        self.payer == other.payer && self.site != other.site
    }
}

/// An approved entry of a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PaidEntry<'a> {
    pub(crate) id: TransferId,
    pub(crate) debit: Debit,
    pub(crate) payee: AccountId,
    pub(crate) amount: Amount,
    pub(crate) time_ms: u64,
    /// `None` if the refunds are unknown. Nodes report the sum for all payments that a refund cannot tell apart, and
    /// [`divide_refunds`] turns that into the share of each.
    pub(crate) refunded: Option<Amount>,
    /// All payers that the request has named, if there are several.
    pub(crate) named: &'a [AccountId],
    /// The first cards of those payers that have taken the place of a lost card.
    pub(crate) first_cards: &'a [AccountId],
    /// The result of [`PaidEntry::paid_after`] for the whole chain. Needed if the entry is on a page that may lack some
    /// payments with its id.
    pub(crate) paid_later: Amount,
}

impl PaidEntry<'_> {
    /// Returns an entry with one payer, whose refunds are unknown.
    pub(crate) fn new(id: TransferId, debit: Debit, payee: AccountId, amount: Amount, time_ms: u64) -> Self {
        Self {
            id,
            debit,
            payee,
            amount,
            time_ms,
            refunded: None,
            named: &[],
            first_cards: &[],
            paid_later: Amount::ZERO,
        }
    }

    /// Returns true if two entries with one reference belong to the same payment.
    pub(crate) fn is_same_payment(&self, other: &PaidEntry<'_>) -> bool {
        (self.id, self.debit.site, self.payee, self.time_ms) == (other.id, other.debit.site, other.payee, other.time_ms)
    }

    /// Returns true if the payments of two entries with one reference are duplicates, in either order.
    pub(crate) fn is_duplicate(&self, other: &PaidEntry<'_>) -> bool {
        self.debits().any(|one| other.debits().any(|another| one.duplicates(another)))
            || self.has_same_customer(other) && !self.has_same_payer(other) && !self.is_same_payment(other)
    }

    /// Returns the sum that later payments have paid under the id, the payer and the payee of this entry.
    pub(crate) fn paid_after<'e>(&self, entries: impl IntoIterator<Item = &'e PaidEntry<'e>>) -> Amount {
        let later = entries
            .into_iter()
            .filter(|other| other.refund_key() == self.refund_key() && other.position() > self.position());
        sum(later.map(|other| other.amount))
    }

    /// Returns this entry's share of the refunds of its id. `entries` has the other payments with that id.
    pub(crate) fn share_of<'e>(
        &self,
        refunded: Amount,
        entries: impl IntoIterator<Item = &'e PaidEntry<'e>>,
    ) -> Amount {
        refunded.saturating_sub(self.paid_after(entries).max(self.paid_later)).min(self.amount)
    }

    /// Returns the position among duplicates. The original comes first.
    fn position(&self) -> (u64, NodeId) {
        (self.time_ms, self.debit.site)
    }

    fn refund_key(&self) -> (TransferId, AccountId, AccountId) {
        (self.id, self.debit.payer, self.payee)
    }

    fn debits(&self) -> impl Iterator<Item = Debit> {
        self.named.iter().map(|payer| Debit { payer: *payer, ..self.debit }).chain([self.debit])
    }

    fn has_same_payer(&self, other: &PaidEntry<'_>) -> bool {
        self.debits().any(|one| other.debits().any(|another| one.payer == another.payer))
    }

    fn has_same_customer(&self, other: &PaidEntry<'_>) -> bool {
        self.cards().any(|one| other.cards().any(|another| one == another))
    }

    fn cards(&self) -> impl Iterator<Item = AccountId> {
        self.debits().map(|debit| debit.payer).chain(self.first_cards.iter().copied())
    }

    fn is_refunded(&self) -> bool {
        self.refunded.is_some_and(|refunded| refunded >= self.amount)
    }
}

/// Returns each entry's share of the refunds that nodes have reported for its id, or `None` if they have reported none.
pub(crate) fn divide_refunds(entries: &[PaidEntry<'_>]) -> Vec<Option<Amount>> {
    let mut by_key: BTreeMap<_, Vec<&PaidEntry<'_>>> = BTreeMap::new();
    for entry in entries.iter().filter(|entry| entry.refunded.is_some()) {
        by_key.entry(entry.refund_key()).or_default().push(entry);
    }

    let share = |entry: &PaidEntry<'_>| {
        entry.refunded?;
        let same_id = &by_key[&entry.refund_key()];

        // The entries may come from different nodes, of which some lack the newest refunds.
        let refunded = same_id.iter().filter_map(|other| other.refunded).max()?;
        Some(entry.share_of(refunded, same_id.iter().copied()))
    };
    entries.iter().map(share).collect()
}

/// The entries with one reference, whose refunds are divided. Its methods identify an entry by its index.
pub(crate) struct OrderHistory<'a>(Vec<PaidEntry<'a>>);

/// The payment that the retry of an order reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reported {
    /// The payment that the deciding site has recognized.
    Recognized,
    /// A duplicate of which more is kept, with the index of one of its entries.
    Duplicate(usize),
    /// The recognized payment is refunded in full, and the duplicate that remains differs from the request.
    Conflict,
}

impl<'a> FromIterator<PaidEntry<'a>> for OrderHistory<'a> {
    fn from_iter<I: IntoIterator<Item = PaidEntry<'a>>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

impl OrderHistory<'_> {
    /// Returns the amount of the payment to which an entry belongs.
    pub(crate) fn amount(&self, index: usize) -> Amount {
        sum(self.entries_with(index).map(|entry| entry.amount))
    }

    /// Returns the refunds of the payment to which an entry belongs, or `None` if they are unknown.
    pub(crate) fn refunded(&self, index: usize) -> Option<Amount> {
        self.entries_with(index).filter_map(|entry| entry.refunded).reduce(|one, other| sum([one, other]))
    }

    /// Returns the first entry that `payment` duplicates, and that is not refunded in full.
    pub(crate) fn original_of(&self, payment: &PaidEntry<'_>) -> Option<usize> {
        let is_earlier = |entry: &PaidEntry<'_>| entry.is_duplicate(payment) && entry.position() < payment.position();
        let earlier = self.0.iter().enumerate().filter(|(_, entry)| is_earlier(entry) && !entry.is_refunded());
        earlier.min_by_key(|(_, entry)| entry.position()).map(|(index, _)| index)
    }

    /// Chooses the payment that a retry reports, after its site has recognized the one at `recognized`. `fits` tells
    /// whether a payment has the accounts and the amount of the request.
    pub(crate) fn reported_by_retry(&self, recognized: usize, fits: impl Fn(usize) -> bool) -> Reported {
        let kept = self.kept(recognized);
        if kept == self.amount(recognized) {
            return Reported::Recognized;
        }

        let paid = &self.0[recognized];
        let keeps_more = |index: &usize| {
            let other = &self.0[*index];
            other.is_duplicate(paid) && (other.payee == paid.payee || fits(*index)) && self.kept(*index) > kept
        };
        let better: Vec<_> = (0..self.0.len()).filter(keeps_more).collect();
        match self.most_kept(better.iter().copied().filter(|index| fits(*index))) {
            Some(index) => Reported::Duplicate(index),
            None if kept == Amount::ZERO && !better.is_empty() => Reported::Conflict,
            None => Reported::Recognized,
        }
    }

    /// Chooses the payment that a retry reports, if its site knows only a duplicate that differs from the request.
    pub(crate) fn reported_despite_conflict(&self, fits: impl Fn(usize) -> bool) -> Option<usize> {
        let has_duplicate = |index: usize| self.0.iter().any(|other| other.is_duplicate(&self.0[index]));
        let is_candidate = |index: &usize| fits(*index) && self.kept(*index) > Amount::ZERO && has_duplicate(*index);
        self.most_kept((0..self.0.len()).filter(is_candidate))
    }

    /// Returns the payment of which most is kept. Among equals, that is the original.
    fn most_kept(&self, indexes: impl Iterator<Item = usize>) -> Option<usize> {
        indexes.min_by_key(|index| (Reverse(self.kept(*index)), self.0[*index].position(), self.0[*index].debit.payer))
    }

    fn kept(&self, index: usize) -> Amount {
        self.amount(index).saturating_sub(self.refunded(index).unwrap_or_default())
    }

    fn entries_with(&self, index: usize) -> impl Iterator<Item = &PaidEntry<'_>> {
        self.0.iter().filter(move |entry| entry.is_same_payment(&self.0[index]))
    }
}

#[cfg(test)]
mod tests;
