//! Finds the spans that end with an entry, so that a report can skip their entries.
//!
//! A *span* summarizes consecutive entries of an account. The index file has spans of 16 entries (level 1), of 256
//! (level 2), and so on, each stored after its last entry. The newest entries of an account do not fill a span yet.
//! They are in *open* spans, which are kept in memory.
//!
//! A report walks back through the entries of an account. If it skips a span, it computes the span's sums from the
//! [`SpanEnd`] before the span and the one after it.

use std::io;

use super::unreadable;
use crate::store::index::account::Account;
use crate::store::index::book::ChainIndex;
use crate::store::index::past::{Cursor, EntryLocation};
use crate::store::index::row::{PlainRun, Row, SPAN};

/// The state of an account after the last entry of a span.
#[derive(Default)]
pub(super) struct SpanEnd {
    pub(super) balance: i128,
    /// The unbroken series of ordinary credits and debits up to the entry: its length, and the sum of its credits.
    pub(super) run: PlainRun,
    /// The spans that end with the entry, the widest first.
    pub(super) spans: Vec<EntrySpan>,
}

/// A span of the file, or an open one.
#[derive(Clone, Copy)]
pub(super) struct EntrySpan {
    /// The entry before the span.
    pub(super) before: EntryLocation,
    pub(super) earliest_ms: u64,
    pub(super) latest_ms: u64,
}

impl ChainIndex {
    /// Returns the balance with which an account begins. Only accounts of the genesis have one, and they come first.
    pub(super) fn opening_balance(&self, account: u32) -> i128 {
        self.genesis.balances().nth(account as usize).map_or(0, |(_, balance)| balance.units().into())
    }

    /// Returns the state of an account after the entry at the cursor, or `None` if no span ends with that entry.
    ///
    /// The entry number 0 stands for the beginning of the account.
    pub(super) fn span_end(&self, Cursor { account, at }: Cursor) -> io::Result<Option<SpanEnd>> {
        if at.number == 0 {
            return Ok(Some(SpanEnd { balance: self.opening_balance(account), ..SpanEnd::default() }));
        }
        let (_, current) = self.accounts.nth(account as usize).ok_or_else(unreadable)?;
        // Open spans end with the newest entry, and stored spans with every 16th. An entry can be both.
        let is_newest = current.entries() == at.number;
        let mut end = is_newest.then(|| open_spans(account, current));
        if at.number.is_multiple_of(SPAN) {
            let with_spans = true;
            let rows = self.read_entry(at.position, with_spans)?;
            let end = end.get_or_insert_default();
            // Payer and payee share the row of a transfer. Each has a side in it, with its new balance.
            let side = match rows.entry() {
                Row::Transfer { sides: [debit, _], .. } if debit.account == account => debit,
                Row::Transfer { sides: [_, side], .. } | Row::Supply { side, .. } => side,
                _ => return Err(unreadable()),
            };
            end.balance = side.balance.units().into();
            for span in rows.spans().rev().filter(|span| span.account == account) {
                let before = at.before(&span);
                end.run = span.run;
                end.spans.push(EntrySpan { before, earliest_ms: span.earliest_ms, latest_ms: span.latest_ms });
            }
        }
        Ok(end)
    }
}

/// Returns the current state of an account, with its open spans of level 2 and level 1.
fn open_spans(account_number: u32, account: &Account) -> SpanEnd {
    let entries = account.entries();
    let narrow = account.open_span(account_number, 1);
    let wide = account.open_span(account_number, 2);
    // `span.entries()` is the size of a full span. At a multiple of that size, the open span is empty.
    let spans = [wide, narrow].into_iter().filter(|span| !entries.is_multiple_of(span.entries()));
    // The wide span covers the entries of the narrow one, but gets their times only when the narrow one is full.
    let spans = spans.map(|span| EntrySpan {
        before: EntryLocation { number: entries - entries % span.entries(), position: span.before },
        earliest_ms: span.earliest_ms.min(narrow.earliest_ms),
        latest_ms: span.latest_ms.max(narrow.latest_ms),
    });
    SpanEnd { balance: account.balance.units().into(), run: account.run(), spans: spans.collect() }
}
