//! The spans that a report passes in one step, and the figures at their ends.
//!
//! A *span* summarizes consecutive entries of an account. The file has those of 16 entries, of 256, and so on. The
//! newest entries of each account are in *open* spans, which are kept in memory.

use std::io;

use super::unreadable;
use crate::store::index::account::Account;
use crate::store::index::book::ChainIndex;
use crate::store::index::past::{Cursor, EntryLocation};
use crate::store::index::row::{PlainRun, Row, SPAN};

/// An account after an entry with which spans end.
#[derive(Default)]
pub(super) struct SpanEnd {
    pub(super) balance: i128,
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

    /// Returns `None` if no span ends with this entry. The entry number 0 stands for the beginning of the account.
    pub(super) fn span_end(&self, Cursor { account, at }: Cursor) -> io::Result<Option<SpanEnd>> {
        if at.number == 0 {
            return Ok(Some(SpanEnd { balance: self.opening_balance(account), ..SpanEnd::default() }));
        }
        let (_, newest) = self.accounts.nth(account as usize).ok_or_else(unreadable)?;
        let mut end = (newest.entries() == at.number).then(|| open_spans(account, newest));
        if at.number.is_multiple_of(SPAN) {
            let rows = self.read_entry(at.position, true)?;
            let end = end.get_or_insert_default();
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

/// Returns the entries of an account since its last span of level 2, and those since its last one of level 1.
fn open_spans(number: u32, account: &Account) -> SpanEnd {
    let entries = account.entries();
    let narrow = account.open_span(number, 1);
    let wide = account.open_span(number, 2);
    let spans = [wide, narrow].into_iter().filter(|span| !entries.is_multiple_of(span.entries()));
    // The open span of level 2 lacks the times of the one of level 1.
    let spans = spans.map(|span| EntrySpan {
        before: EntryLocation { number: entries - entries % span.entries(), position: span.before },
        earliest_ms: span.earliest_ms.min(narrow.earliest_ms),
        latest_ms: span.latest_ms.max(narrow.latest_ms),
    });
    SpanEnd { balance: account.balance.units().into(), run: account.run(), spans: spans.collect() }
}
