//! Reads an entry of the index together with the rows that follow it: its details and its spans.
//!
//! A *position* is the number of a row. A *span* is a row that summarizes consecutive entries of an account. A refund
//! to several payers is one entry for each payer. Only the first has the refund's id and reference; the others
//! *continue* it, with ids that are derived from the first.

use std::io;
use std::ops::Range;

use super::book::ChainIndex;
use super::row::{
    DETAILS_ROWS_MAX, DetailsRow, ENTRY_ROWS_MAX, ROW_BYTES, Row, Span, USUAL_DETAILS_ROWS_MAX, decode_details,
};
use crate::ledger::Details;
use crate::ledger::kind::TransferKind;
use crate::ledger::split::refund_entry_id;
use crate::types::{PAYERS_MAX, TransferId};

/// Greatest distance between two entries, in rows, at which one long read is cheaper than a read for each entry.
const DENSE_ROWS_MAX: u64 = 16;

/// Number of rows before an entry that such a long read includes.
const WINDOW_ROWS: u64 = 128;

/// Reads entries from the newest to the oldest, and reads ahead while they lie close together.
#[derive(Default)]
pub(super) struct BackwardReader {
    last_position: u64,
    /// The positions of the entries that `rows` has completely.
    window: Range<u64>,
    rows: Vec<Row>,
}

/// An entry with the rows that belong to it.
pub(super) struct EntryRows {
    rows: Vec<Row>,
    /// The refund to several payers that this entry continues. People see its id and its reference (L16).
    continued: Option<RefundLabel>,
}

struct RefundLabel {
    id: TransferId,
    reference: Option<Box<str>>,
}

impl ChainIndex {
    /// Reads an entry with its details. Also reads the spans that end with it if `with_spans` is true.
    pub(super) fn read_entry(&self, position: u64, with_spans: bool) -> io::Result<EntryRows> {
        let rows = self.rows_of_entry(position, with_spans)?;
        Ok(EntryRows { continued: self.find_continued_refund(&rows)?, rows })
    }

    /// Reads at least the rows of an entry. Only long metadata takes a second read, so other entries do not pay for it.
    fn rows_of_entry(&self, position: u64, with_spans: bool) -> io::Result<Vec<Row>> {
        let other_rows = if with_spans { ENTRY_ROWS_MAX - DETAILS_ROWS_MAX } else { 1 };
        let rows = self.rows_at(position, other_rows + USUAL_DETAILS_ROWS_MAX)?;
        let has_more = matches!(rows.get(1), Some(Row::Details(details)) if details.rows() > USUAL_DETAILS_ROWS_MAX);
        if has_more { self.rows_at(position, other_rows + DETAILS_ROWS_MAX) } else { Ok(rows) }
    }

    /// Reads an entry and the rows after it, `count` at most.
    pub(super) fn rows_at(&self, position: u64, count: usize) -> io::Result<Vec<Row>> {
        let mut bytes = [0; ENTRY_ROWS_MAX * ROW_BYTES];
        let length = self.rows.read(position, &mut bytes[..count * ROW_BYTES])?;
        let (rows, _) = bytes[..length].as_chunks::<ROW_BYTES>();
        let rows: Vec<Row> = rows.iter().map_while(|bytes| Row::decode(bytes, &self.nodes)).collect();
        let unreadable = || io::Error::new(io::ErrorKind::InvalidData, "an entry of the index cannot be read");
        if rows.is_empty() { Err(unreadable()) } else { Ok(rows) }
    }

    /// Returns the id and reference of the refund that the entry in `rows` continues, if any. Searches the previous
    /// entries of the refunding account.
    fn find_continued_refund(&self, rows: &[Row]) -> io::Result<Option<RefundLabel>> {
        let [Row::Transfer { id, sides: [debit, _], .. }, Row::Details(own), ..] = rows else { return Ok(None) };
        if !own.is_refund() {
            return Ok(None);
        }

        let mut position = debit.previous;
        let mut parts = 0;
        // A repayment may follow each part.
        for _ in 0..2 * PAYERS_MAX {
            let rows = self.rows_of_entry(position, false)?;
            let (Row::Transfer { id: first, sides, .. }, Some((_, details))) = (rows[0], decode_details(&rows[1..]))
            else {
                break;
            };
            if details.refund_of == own.refund_of {
                parts += 1;
                if refund_entry_id(first, parts) == *id {
                    return Ok(Some(RefundLabel { id: first, reference: details.reference }));
                }
            } else if !TransferKind::of(Some(&details)).changes_debt() {
                break;
            }

            let [payer_side, payee_side] = sides;
            position = if payer_side.account == debit.account { payer_side.previous } else { payee_side.previous };
        }
        Ok(None)
    }
}

impl BackwardReader {
    /// Returns the same as [`ChainIndex::read_entry`].
    pub(super) fn read(&mut self, index: &ChainIndex, position: u64, with_spans: bool) -> io::Result<EntryRows> {
        let distance = std::mem::replace(&mut self.last_position, position).abs_diff(position);
        if distance <= DENSE_ROWS_MAX && !self.window.contains(&position) {
            self.fill_window(index, position)?;
        }

        let Some(rows) = self.buffered(position, with_spans) else { return index.read_entry(position, with_spans) };
        Ok(EntryRows { continued: index.find_continued_refund(rows)?, rows: rows.to_vec() })
    }

    fn fill_window(&mut self, index: &ChainIndex, last: u64) -> io::Result<()> {
        let first = last.saturating_sub(WINDOW_ROWS);
        let mut bytes = [0; (WINDOW_ROWS as usize + ENTRY_ROWS_MAX) * ROW_BYTES];
        let length = index.rows.read(first, &mut bytes)?;

        let (rows, _) = bytes[..length].as_chunks::<ROW_BYTES>();
        self.rows.clear();
        self.rows.extend(rows.iter().map_while(|bytes| Row::decode(bytes, &index.nodes)));
        self.window = first..last + 1;
        Ok(())
    }

    fn buffered(&self, position: u64, with_spans: bool) -> Option<&[Row]> {
        let offset = self.window.contains(&position).then(|| position - self.window.start)?;
        let rows = self.rows.get(offset as usize..)?;
        let count = match rows {
            _ if with_spans => ENTRY_ROWS_MAX,
            [_, Row::Details(details), ..] => 1 + details.rows(),
            _ => 1,
        };
        rows.get(..count)
    }
}

impl EntryRows {
    pub(super) fn entry(&self) -> Row {
        let mut entry = self.rows[0];
        if let (Row::Transfer { id, .. }, Some(refund)) = (&mut entry, &self.continued) {
            *id = refund.id;
        }
        entry
    }

    pub(super) fn details(&self) -> Option<Details> {
        self.details_with_row().map(|(_, details)| details)
    }

    pub(super) fn details_with_row(&self) -> Option<(DetailsRow, Details)> {
        let (row, mut details) = decode_details(&self.rows[1..])?;
        if let Some(refund) = &self.continued {
            details.reference.clone_from(&refund.reference);
        }
        Some((row, details))
    }

    /// Returns true for each entry of a refund to several payers but the first.
    pub(super) fn continues_refund(&self) -> bool {
        self.continued.is_some()
    }

    /// Returns the spans that end with the entry, those of each account from the narrowest to the widest.
    pub(super) fn spans(&self) -> impl DoubleEndedIterator<Item = Span> {
        let is_details = |row: &&Row| matches!(row, Row::Details(_) | Row::Text(_));
        let spans = self.rows[1..].iter().skip_while(is_details).map_while(|row| match row {
            Row::Span(span) => Some(*span),
            _ => None,
        });
        spans.collect::<Vec<_>>().into_iter()
    }
}
