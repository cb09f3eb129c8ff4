//! The conditions of a list of payments, for the rows of the index and for the entries of a log.

use std::borrow::Cow;

use super::names::ReadAccess;
use crate::ledger::Details;
use crate::ledger::details::canonical;
use crate::ledger::kind::TransferKind;
use crate::types::text::SearchText;
use crate::types::{AccountId, Amount, TransferId};
use crate::wire::client::{ListedPayment, PaymentsQuery};

/// A query for payments, prepared for many comparisons.
pub(crate) struct PaymentFilter<'a> {
    query: &'a PaymentsQuery,
    /// The wanted reference in its canonical form.
    pub(super) reference: Option<Cow<'a, str>>,
    note: Option<SearchText<'a>>,
}

/// A transfer that a list may have.
pub(crate) struct PaymentCandidate {
    pub(crate) id: TransferId,
    pub(crate) debited: AccountId,
    pub(crate) credited: AccountId,
    pub(crate) amount: Amount,
    pub(crate) time_ms: u64,
}

impl<'a> PaymentFilter<'a> {
    pub(crate) fn new(query: &'a PaymentsQuery) -> Self {
        let reference = query.reference.as_deref().map(canonical);
        let note = query.note.as_deref().map(SearchText::new);
        Self { query, reference, note }
    }

    /// Returns true if a time and an amount meet the query. This check is cheap, so it comes first.
    pub(crate) fn covers(&self, time_ms: u64, amount: Amount) -> bool {
        let PaymentsQuery { from_ms, to_ms, min_amount, max_amount, .. } = *self.query;
        (from_ms..to_ms).contains(&time_ms) && (min_amount..=max_amount).contains(&amount)
    }

    /// Returns true if details meet the query. Advances and repayments are no payments (A6).
    pub(crate) fn accepts(&self, details: &Details) -> bool {
        let has_reference = |wanted: &str| details.reference_key().as_deref() == Some(wanted);
        let has_note = |wanted: &SearchText<'_>| details.note.as_deref().is_some_and(|note| wanted.is_in(note));
        !TransferKind::of(Some(details)).changes_debt()
            && self.reference.as_deref().is_none_or(has_reference)
            && self.note.as_ref().is_none_or(has_note)
            && details.metadata.matches(&self.query.metadata)
    }

    /// Returns a transfer as a payment without details if its accounts meet the query, and the client may see it.
    /// `whole_of` returns the account that a remote part belongs to.
    pub(crate) fn payment(
        &self,
        PaymentCandidate { id, debited, credited, amount, time_ms }: PaymentCandidate,
        whole_of: impl Fn(AccountId) -> AccountId,
        access: &dyn ReadAccess,
    ) -> Option<ListedPayment> {
        let from = whole_of(debited);
        let to = whole_of(credited);
        let matches =
            |wanted: Option<AccountId>, parties: &[AccountId]| wanted.is_none_or(|wanted| parties.contains(&wanted));
        let query = self.query;
        let parties = [from, debited, to, credited];
        // Sites move money between the parts of an account without a payment. An entry of 0 only records a request.
        let is_payment = from != to && amount > Amount::ZERO;
        let is_wanted = is_payment
            && matches(query.account, &parties)
            && (query.accounts.is_empty() || parties.iter().any(|party| query.accounts.contains(party)))
            && matches(query.payer, &[from, debited])
            && matches(query.payee, &[to, credited])
            && (access.may_read(debited) || access.may_read(credited));
        let at = (debited != from).then(|| debited.home());
        is_wanted.then(|| ListedPayment { at, time_ms, ..ListedPayment::new(id, from, to, amount) })
    }
}
