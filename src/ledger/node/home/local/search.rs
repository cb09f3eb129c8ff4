//! Finds unsettled entries by their keys, without reading the whole log.
//!
//! Each kind of key has a table. A search first adds the entries that were appended since the last search of its kind.
//! So a payment never updates a table, and a table that nobody uses takes no memory.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::BuildHasher as _;
use std::mem::{Discriminant, discriminant};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use foldhash::fast::FixedState;

use crate::ledger::node::home::LocalBank;
use crate::ledger::node::settled_at::SettledAt;
use crate::ledger::requests::log_search::{LogExcerpt, LogKey, LogQuery, ShownEntry};
use crate::ledger::requests::payment_entries::RefundRelabeler;
use crate::ledger::{Action, Details, Operation};
use crate::types::{Amount, PAYERS_MAX, Seq};

/// Greatest distance between the first and the last entry of a request. A repayment may follow each of its entries.
const REQUEST_SPAN: u64 = 2 * PAYERS_MAX as u64;

/// The tables of a log. They are a cache, which searches update through a shared reference.
#[derive(Debug, Default)]
pub(super) struct LogTables(Mutex<Vec<KeyTable>>);

impl Clone for LogTables {
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// The keys of one kind, for a range of entries. The first ones of these may have been settled since.
#[derive(Debug)]
struct KeyTable {
    kind: Discriminant<LogKey<'static>>,
    covered: Range<Seq>,
    /// The hash of a key, and the position of its entry in `covered`.
    rows: BTreeSet<(u32, u32)>,
}

impl KeyTable {
    /// Returns true if most of the entries are settled, so that it is cheaper to begin again than to keep them.
    fn is_outdated(&self, log_first: Seq) -> bool {
        log_first.0 - self.covered.start.0 > self.covered.end.0.saturating_sub(log_first.0)
    }

    fn position_of(&self, seq: Seq) -> u32 {
        u32::try_from(seq.0 - self.covered.start.0).unwrap_or(u32::MAX)
    }

    /// Returns the entries in a range whose keys have this hash, the oldest first.
    fn candidates(&self, hash: u32, seqs: &Range<Seq>) -> impl DoubleEndedIterator<Item = Seq> {
        let rows = self.rows.range((hash, self.position_of(seqs.start))..(hash, self.position_of(seqs.end)));
        rows.map(|(_, position)| self.covered.start.plus((*position).into()))
    }
}

impl LocalBank {
    /// Answers a question about the log.
    pub(in crate::ledger::node::home) fn search_log(&self, query: &LogQuery, settled_at: &SettledAt) -> LogExcerpt {
        let range = self.unsettled_range(query.before);
        let mut seqs = BTreeSet::new();
        if query.keys.is_none() {
            seqs.extend(each(range.clone()).rev().take(query.count));
        }

        for key in query.keys.iter().flatten() {
            let found = self.newest_with(key, range.clone(), query.count);
            if matches!(key, LogKey::Use(..)) {
                seqs.extend(found.iter().flat_map(|seq| self.neighbours_with_id_of(*seq)));
            }
            seqs.extend(found);
        }
        while seqs.len() > query.count {
            seqs.pop_first();
        }

        if query.with_refunds {
            let ids: BTreeSet<_> = seqs.iter().filter_map(|seq| Some(self.unsettled_entry(*seq)?.id)).collect();
            seqs.extend(ids.into_iter().flat_map(|id| self.seqs_with(&LogKey::RefundOf(id))));
        }

        let shown = |seq| {
            let (operation, details) = self.shown_entry(seq)?;
            let time_ms = self.time_and_details_of(seq).0.unwrap_or_else(|| operation.id.unix_ms());
            Some(ShownEntry { seq, operation, time_ms, details: details.map(Cow::into_owned) })
        };
        let entries = seqs.into_iter().filter_map(shown).collect();
        let last_block = settled_at.height_of(Seq(query.before.0.saturating_sub(1)));
        LogExcerpt { height: self.bank.height(), log_first: self.log_first(), last_block, entries }
    }

    /// Returns the unsettled entries with a key, the oldest first.
    pub(in crate::ledger::node::home) fn entries_with<'a>(
        &'a self,
        key: &LogKey<'static>,
    ) -> impl Iterator<Item = (&'a Operation, Option<&'a Details>)> + use<'a> {
        let entry = |seq| Some((self.unsettled_entry(seq)?, self.book.extras().details(seq)));
        self.seqs_with(key).into_iter().filter_map(entry)
    }

    /// Returns the time of the oldest unsettled entry with a key that `is_wanted` accepts.
    pub(in crate::ledger::node::home) fn first_time_with(
        &self,
        key: &LogKey<'static>,
        is_wanted: impl Fn(&Operation, Option<&Details>) -> bool,
    ) -> Option<u64> {
        self.seqs_with(key).into_iter().find_map(|seq| {
            let operation = self.unsettled_entry(seq)?;
            let (time_ms, details) = self.time_and_details_of(seq);
            is_wanted(operation, details).then(|| time_ms.unwrap_or(operation.id.unix_ms()))
        })
    }

    /// Returns the newest unsettled entry with a key for which `read` has a result, together with that result.
    pub(in crate::ledger::node::home) fn find_newest_with<T>(
        &self,
        key: &LogKey<'static>,
        read: impl Fn(&Operation, Option<&Details>) -> Option<T>,
    ) -> Option<(Seq, T)> {
        let read_at = |seq| Some((seq, read(self.unsettled_entry(seq)?, self.book.extras().details(seq))?));
        self.seqs_with(key).into_iter().rev().find_map(read_at)
    }

    /// Frees the tables that a block has outdated.
    pub(in crate::ledger::node::home) fn drop_settled_keys(&mut self) {
        let log_first = self.log_first();
        let tables = self.tables.0.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        tables.retain(|table| !table.is_outdated(log_first));
    }

    fn seqs_with(&self, key: &LogKey<'static>) -> Vec<Seq> {
        self.newest_with(key, self.unsettled_range(Seq(u64::MAX)), usize::MAX)
    }

    /// Returns the last `count` entries with a key in a range of the log, the oldest first.
    fn newest_with(&self, key: &LogKey<'static>, range: Range<Seq>, count: usize) -> Vec<Seq> {
        let mut tables = self.tables.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        let table = self.updated_table(&mut tables, key);

        // Different keys may have the same hash.
        let candidates = table.candidates(hash_of(key), &range).rev();
        let mut found: Vec<_> = candidates.filter(|seq| self.has_key(*seq, key)).take(count).collect();
        found.reverse();

        if cfg!(debug_assertions) {
            self.assert_search_matches_scan(key, range, count, &found);
        }
        found
    }

    /// Returns the table for the kind of `key`, after adding the entries that it lacks.
    fn updated_table<'a>(&self, tables: &'a mut Vec<KeyTable>, key: &LogKey<'static>) -> &'a KeyTable {
        let log = self.unsettled_range(Seq(u64::MAX));
        tables.retain(|table| !table.is_outdated(log.start));

        let kind = discriminant(key);
        let position = tables.iter().position(|table| table.kind == kind).unwrap_or_else(|| {
            tables.push(KeyTable { kind, covered: log.start..log.start, rows: BTreeSet::new() });
            tables.len() - 1
        });

        let table = &mut tables[position];
        let mut rows = Vec::new();
        for seq in each(table.covered.end..log.end) {
            self.visit_keys(seq, key, |own| rows.push((hash_of(own), table.position_of(seq))));
        }
        table.covered.end = log.end;

        // A tree is built much faster at once than row by row.
        if table.rows.is_empty() {
            table.rows = rows.into_iter().collect();
        } else {
            table.rows.extend(rows);
        }
        table
    }

    pub(in crate::ledger::node::home) fn has_key(&self, seq: Seq, key: &LogKey<'_>) -> bool {
        let mut has_key = false;
        self.visit_keys(seq, key, |own| has_key |= own == key);
        has_key
    }

    /// Visits those keys of an unsettled entry that are of the same kind as `like`.
    fn visit_keys(&self, seq: Seq, like: &LogKey<'_>, mut visit: impl FnMut(&LogKey<'_>)) {
        let Some((operation, details)) = self.shown_entry(seq) else { return };
        let details = details.as_deref();
        let reference = || details?.reference_key();

        let keys = match (like, operation.action) {
            (LogKey::Name(_), _) => {
                let order_key =
                    details.filter(|one| one.order_key.is_some()).and_then(|one| one.keys(Amount::ZERO).last());
                [reference().map(LogKey::Name), order_key.map(|(key, _)| LogKey::Name(key))]
            }
            (LogKey::Use(..), _) => [reference().map(|text| LogKey::Use(operation.account().whole(), text)), None],
            (LogKey::Batch(_), _) => [reference().and_then(|text| LogKey::batch_of(&text)), None],
            (LogKey::RefundOf(_), _) => [details.and_then(|one| one.refund_of).map(LogKey::RefundOf), None],
            (LogKey::EndOf(_), _) => [details.and_then(|one| one.from_hold).map(LogKey::EndOf), None],
            (LogKey::Account(_), Action::Open { account }) => [Some(LogKey::Account(account.whole())), None],
            (LogKey::Account(_), Action::Transfer { from, to, amount }) if amount > Amount::ZERO => {
                [from, to].map(|part| Some(LogKey::Account(part.whole())))
            }
            (LogKey::Account(_), _) => [None, None],
            (LogKey::Replacement, _) => {
                [details.is_some_and(Details::replaces_payer).then_some(LogKey::Replacement), None]
            }
        };
        keys.iter().flatten().for_each(&mut visit);
    }

    /// Returns an unsettled entry with the id and the details of a [`ShownEntry`].
    fn shown_entry(&self, seq: Seq) -> Option<(Operation, Option<Cow<'_, Details>>)> {
        let operation = *self.unsettled_entry(seq)?;
        let details = self.book.extras().details(seq);

        // A refund to several payers has an entry for each, and only the first has the refund's id and reference. The
        // relabeler passes those on to the later entries, so it must see the entries before this one, in their order.
        if details.is_some_and(|details| details.is_refund() && details.reference.is_none()) {
            let mut refunds = RefundRelabeler::default();
            let mut relabel = |at| refunds.relabel(self.unsettled_entry(at)?, self.book.extras().details(at));
            for earlier in each(Seq(seq.0.saturating_sub(REQUEST_SPAN))..seq) {
                relabel(earlier);
            }

            if let Some((id, details)) = relabel(seq) {
                return Some((Operation { id, ..operation }, Some(Cow::Owned(details))));
            }
        }
        Some((operation, details.map(Cow::Borrowed)))
    }

    /// Returns the entries around an entry that have its id, as those of one payment do (L15).
    fn neighbours_with_id_of(&self, seq: Seq) -> impl Iterator<Item = Seq> {
        let id_at = |at| self.unsettled_entry(at).map(|operation| operation.id);
        each(Seq(seq.0.saturating_sub(REQUEST_SPAN))..seq.plus(REQUEST_SPAN)).filter(move |at| id_at(*at) == id_at(seq))
    }

    /// Returns the seqs of the unsettled entries before this one.
    fn unsettled_range(&self, before: Seq) -> Range<Seq> {
        self.log_first()..before.clamp(self.log_first(), self.last_seq().next())
    }
}

fn each(seqs: Range<Seq>) -> impl DoubleEndedIterator<Item = Seq> {
    (seqs.start.0..seqs.end.0).map(Seq)
}

fn hash_of(key: &LogKey<'_>) -> u32 {
    (FixedState::default().hash_one(key) >> 32) as u32
}

#[cfg(test)]
mod tests;
