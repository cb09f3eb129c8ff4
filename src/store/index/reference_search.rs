//! Searches for the requests that a client has named with a text: as their reference, or as the key of their order.
//!
//! [`ReferenceSearch`] says which entries match, in a log as in the index. The index collects the positions (row numbers)
//! of the candidates from its key table, and reads them from the newest to the oldest until the page is full.

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;

use super::book::ChainIndex;
use super::keys::{hash_of, tag_of};
use super::past::PAGE_READS;
use super::references::SearchKey;
use super::row::{KeyRow, Row};
use crate::ledger::details::canonical;
use crate::ledger::details::keys::{OrderKind, reference_for};
use crate::ledger::log_search::LogKey;
use crate::ledger::{Details, OrderKey, ReferenceKind};
use crate::types::{AccountId, Amount, Height, TransferId};
use crate::wire::client::{PaymentCursor, ReferOptions, Referred, TRANSFERS_MAX};
use crate::wire::lists::CursorPoint;

/// Number of candidates that are collected for each key. It exceeds the reads of a page, so that the page can complete
/// its last payment, and knows whether more follow.
const CANDIDATES_MAX: usize = PAGE_READS as usize + 100;

/// A search for one text.
pub(crate) struct ReferenceSearch {
    /// The text in its canonical form.
    reference: String,
    pub(crate) options: ReferOptions,
    /// The other forms that the text has in [`Details::keys`]. Empty unless the options ask for any request.
    keys: Vec<(String, Match)>,
}

/// The way in which an entry has used the text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Match {
    /// The text is the reference of a request of this kind.
    Reference(ReferenceKind),
    /// The text is the key of a single payment or hold, which has another reference.
    Key,
    /// The text is the key of the entry's batch.
    Batch,
}

/// A page of the results, the newest first. The payments lack their refunds.
#[derive(Default)]
pub(crate) struct SearchPage {
    pub(crate) entries: Vec<Referred>,
    pub(crate) next: Option<PaymentCursor>,
}

impl ReferenceSearch {
    pub(crate) fn new(text: &str, options: ReferOptions) -> Self {
        let reference = canonical(text).into_owned();
        let mut uses = Vec::new();
        if options.any_request {
            let named = Details { reference: Some(text.into()), ..Details::default() };
            let kinds = [ReferenceKind::Hold, ReferenceKind::Opening, ReferenceKind::State, ReferenceKind::Schedule];
            uses.extend(kinds.map(|kind| (named.clone().naming(kind), Match::Reference(kind))));
            let keyed =
                |kind, key: &str| Details { order_key: Some(OrderKey::new(kind, key, 0)), ..Details::default() };
            uses.extend([OrderKind::Payment, OrderKind::Hold].map(|kind| (keyed(kind, text), Match::Key)));
            uses.push((keyed(OrderKind::Batch, text), Match::Batch));
            // A batch records a UUID of version 7 as the id that it stands for.
            let id = text.parse::<TransferId>().ok();
            uses.extend(id.map(|id| (keyed(OrderKind::Batch, &id.to_string()), Match::Batch)));
        }
        let key_of =
            |(details, how): &(Details, Match)| Some((details.keys(Amount::ZERO).next()?.0.into_owned(), *how));
        Self { reference, options, keys: uses.iter().filter_map(key_of).collect() }
    }

    /// Returns keys of which each matching entry of a log has at least one.
    pub(crate) fn log_keys(&self) -> Vec<LogKey<'static>> {
        let reference = || self.reference.clone().into();
        if !self.options.any_request && !self.options.payers.is_empty() {
            return self.options.payers.iter().map(|payer| LogKey::Use(*payer, reference())).collect();
        }

        let mut keys = vec![LogKey::Name(reference())];
        keys.extend(self.keys.iter().map(|(key, _)| LogKey::Name(key.clone().into())));
        if self.options.any_request {
            // A hash stands for a key that leaves no room for the number.
            keys.extend(
                [0, usize::MAX].iter().filter_map(|number| LogKey::batch_of(&self.reference_in_batch(*number))),
            );
        }
        keys
    }

    /// Returns the result for an entry with these details, if it matches.
    pub(crate) fn result_for(
        &self,
        details: &Details,
        is_transfer: bool,
        entry: impl Fn() -> Referred,
    ) -> Option<Referred> {
        let by_key = || {
            let mut used = details.keys(Amount::ZERO);
            used.find_map(|(used, _)| self.keys.iter().find(|(key, _)| *key == used)).map(|(_, how)| *how)
        };
        let as_payment = if is_transfer { self.match_payment(details) } else { None };
        let how = as_payment.or_else(by_key)?;
        Some(labelled(entry(), how, is_transfer))
    }

    /// Matches the reference of a payment, which is the text itself, or `TEXT#NUMBER` in a batch.
    fn match_payment(&self, details: &Details) -> Option<Match> {
        if !details.reference_kind.is_payment() {
            return None;
        }
        let used = details.reference_key()?;
        if used == self.reference {
            return Some(Match::Reference(ReferenceKind::Payment));
        }

        if !self.options.any_request {
            return None;
        }
        let number: usize = used.rsplit_once('#')?.1.parse().ok()?;
        (used == self.reference_in_batch(number)).then_some(Match::Batch)
    }

    fn reference_in_batch(&self, number: usize) -> String {
        reference_for(&self.reference, &number.to_string())
    }

    /// Returns the entries of the payments that name a wanted payer, as far as the client may read them.
    pub(crate) fn select(&self, entries: &[Referred], may_read: &dyn Fn(AccountId) -> bool) -> Vec<Referred> {
        let payers = &self.options.payers;
        let is_wanted = |entry: &Referred| payers.is_empty() || payers.contains(&entry.from.whole());
        let wanted = entries.chunk_by(Referred::is_same_payment).filter(|payment| payment.iter().any(is_wanted));
        wanted.flat_map(|payment| Referred::readable(payment, may_read)).collect()
    }
}

/// Marks a result with the kind of its request, unless it is a payment.
fn labelled(entry: Referred, how: Match, is_transfer: bool) -> Referred {
    let reference_kind = match how {
        Match::Reference(kind) => kind,
        Match::Key | Match::Batch if is_transfer => ReferenceKind::Payment,
        Match::Key | Match::Batch => ReferenceKind::Hold,
    };
    let entry = Referred { is_in_batch: how == Match::Batch, ..entry };
    if reference_kind.is_payment() { entry } else { entry.into_request(reference_kind) }
}

impl ChainIndex {
    /// Returns a page of about `count` entries. The entries of one payment are never divided between pages.
    pub(super) fn find_by_reference(
        &self,
        search: &ReferenceSearch,
        count: usize,
        may_read: &dyn Fn(AccountId) -> bool,
    ) -> io::Result<SearchPage> {
        let mut entries: Vec<Referred> = Vec::new();
        let mut readable = 0;
        let mut next = None;
        for (reads, position) in (0..).zip(self.candidates(search)?.into_iter().rev()) {
            let row = self.rows_at(position, 1)?[0];
            let entry = self.result_at(search, position, row)?;
            let continues = entry.as_ref().zip(entries.last()).is_some_and(|(entry, last)| entry.is_same_payment(last));
            if (readable >= count || reads >= PAGE_READS) && !continues {
                next = Some(self.cursor_before(row.height().unwrap_or(Height(0)), position + 1)?);
                break;
            }
            // The row of a key leads to the transfer before it, which may be a candidate too.
            if let Some(entry) = entry.filter(|entry| entries.last() != Some(entry)) {
                readable += usize::from(may_read(entry.from) || may_read(entry.to));
                entries.push(entry);
            }
        }

        let mut entries = search.select(&entries, may_read);
        if next.is_some() || search.options.before.is_some() {
            self.add_later_payments(&mut entries)?;
        }
        for payment in entries.iter_mut().filter(|entry| entry.is_payment()) {
            self.add_first_card(payment)?;
        }
        Ok(SearchPage { entries, next })
    }

    /// Adds what a client needs to divide the refunds of an id, although its payments may be on different pages.
    fn add_later_payments(&self, entries: &mut [Referred]) -> io::Result<()> {
        for entry in entries.iter_mut().filter(|entry| entry.is_payment() && self.parts_of(entry.from).len() > 1) {
            let paid = entry.paid_entry();
            let later = paid.paid_after(&self.payments_like(&paid, [entry.to])?);
            entry.paid_later = Some(later).filter(|later| *later > Amount::ZERO);
        }
        Ok(())
    }

    /// Returns the positions of the transfers and the keys that may match.
    fn candidates(&self, search: &ReferenceSearch) -> io::Result<BTreeSet<u64>> {
        let end = match search.options.before {
            Some(PaymentCursor { height, point: CursorPoint::InBlock { position } }) => {
                self.first_row_of(height)?.saturating_add(position)
            }
            _ => u64::MAX,
        };
        if !search.options.payers.is_empty() {
            return self.candidates_of_payers(search, end);
        }

        let mut candidates = BTreeSet::from_iter(self.positions(SearchKey::Reference(&search.reference), end)?);
        let in_batch = |number, end| self.positions(SearchKey::Reference(&search.reference_in_batch(number)), end);
        let mut is_batch = search.options.any_request && !in_batch(0, u64::MAX)?.is_empty();
        for (key, how) in &search.keys {
            for position in self.positions(SearchKey::Tag(tag_of(key)), end)? {
                is_batch |= *how == Match::Batch
                    && matches!(self.rows_at(position, 1)?[0], Row::Key(row) if self.has_key(&row, key));
                candidates.insert(position);
            }
        }

        // Refused payments, and those with references of their own, leave gaps in the numbers.
        let mut numbers = 0..if is_batch { TRANSFERS_MAX } else { 0 };
        while let Some(number) = numbers.next() {
            let positions = in_batch(number, u64::MAX)?;
            if !positions.is_empty() {
                numbers.end = number + TRANSFERS_MAX;
            }
            candidates.extend(positions.into_iter().filter(|position| *position < end));
        }
        Ok(candidates)
    }

    /// Returns the positions before `end` of the payments for which a payer of the search may have used the reference.
    fn candidates_of_payers(&self, search: &ReferenceSearch, end: u64) -> io::Result<BTreeSet<u64>> {
        let mut candidates = BTreeSet::new();
        for payer in &search.options.payers {
            for position in self.positions(SearchKey::Use(*payer, &search.reference), end)? {
                // This adds the entries of the payment's other payers.
                if let Row::Transfer { id, sides: [_, credit], .. } = self.rows_at(position, 1)?[0] {
                    candidates.extend(self.positions(SearchKey::Payment(credit.account, id), end)?);
                }
            }
        }
        Ok(candidates)
    }

    fn result_at(&self, search: &ReferenceSearch, position: u64, row: Row) -> io::Result<Option<Referred>> {
        let Row::Key(row) = row else {
            let payment = self.payment_at(position)?;
            return Ok(payment.and_then(|payment| search.result_for(&payment.details, true, || payment.clone())));
        };
        let name = |number: u32| self.accounts.nth(number as usize).map(|(name, _)| name);
        let how = search.keys.iter().find(|(key, _)| self.has_key(&row, key)).map(|(_, how)| *how);
        let (Some(how), Some(from), Some(to)) = (how, name(row.from), name(row.to)) else { return Ok(None) };
        if matches!(how, Match::Key | Match::Batch) {
            for transfer in self.positions(SearchKey::Payment(row.to, row.id), position)? {
                if let Some(payment) = self.payment_at(transfer)?.filter(|one| (one.id, one.from) == (row.id, from)) {
                    let how = search.match_payment(&payment.details).unwrap_or(how);
                    return Ok(Some(labelled(payment, how, true)));
                }
            }
        }
        let request =
            Referred { height: row.height, ..Referred::new(row.id, from, to, row.amount, Details::default()) };
        Ok(Some(labelled(request, how, false)))
    }

    fn has_key(&self, row: &KeyRow, key: &str) -> bool {
        self.accounts.nth(row.from as usize).is_some_and(|(account, _)| hash_of(account, key) == row.hash)
    }

    /// Returns the newest positions before `end` that may have a key.
    pub(super) fn positions(&self, key: SearchKey<'_>, end: u64) -> io::Result<Vec<u64>> {
        let mut positions = Vec::new();
        let _ = self.keys.search(key.hash(), end, &mut |position| {
            positions.push(position);
            Ok(if positions.len() < CANDIDATES_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(positions)
    }
}
