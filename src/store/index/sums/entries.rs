//! Reads entries of the index for reports and turnover. These need amounts and times but no texts, so the entries here
//! are *bare*: without reference and note.
//!
//! A *position* is the number of a row. A *span* is a row that summarizes consecutive entries of an account, so that a
//! search can skip them. A [`Cursor`] points to one entry of one account, and moves backwards.

use std::io;
use std::ops::Range;

use super::unreadable;
use crate::store::index::book::ChainIndex;
use crate::store::index::past::{Cursor, EntryLocation};
use crate::store::index::row::{ROW_BYTES, Row, SPAN, Span, TransferMarks, decode_transfer};
use crate::types::{Amount, TransferId};
use crate::wire::report::Booking;

/// Number of consecutive rows that are read at once, and in one turn.
pub(super) const WINDOW_ROWS: u64 = 2_048;

/// A transfer, with the numbers of its accounts.
#[derive(Clone, Copy)]
pub(super) struct BareTransfer {
    pub(super) id: TransferId,
    /// The debit account and the credit account.
    pub(super) accounts: [u32; 2],
    pub(super) amount: Amount,
    pub(super) time_ms: u64,
    pub(super) is_refund: bool,
    /// The columns of a transfer that is no turnover.
    pub(super) special: Option<Booking>,
}

impl BareTransfer {
    /// Returns the transfer in `row`, if it is one. `following` is the next row, which may have its details.
    #[inline]
    fn new(row: &Row, following: Option<&[u8; ROW_BYTES]>) -> Option<Self> {
        let Row::Transfer { id, amount, sides: [debit, credit], time_ms, .. } = *row else { return None };
        let TransferMarks { is_refund, debt, due } = TransferMarks::of_row(following);
        let special = debt.map(|_| Booking::Debt).or(due.map(Booking::Due));
        Some(Self { id, accounts: [debit.account, credit.account], amount, time_ms, is_refund, special })
    }

    /// Returns true for an advance or a repayment.
    pub(super) fn is_debt(&self) -> bool {
        self.special == Some(Booking::Debt)
    }
}

/// An entry, as one of its accounts sees it.
pub(super) struct BareEntry {
    pub(super) movement: Movement,
    /// The balance after the entry.
    pub(super) balance: Amount,
    pub(super) previous: EntryLocation,
}

pub(super) enum Movement {
    Opening,
    Supply { amount: Amount, time_ms: u64 },
    Transfer(BareTransfer),
}

/// Removes the first window from a range of rows, and returns it.
pub(super) fn take_window(rows: &mut Range<u64>) -> Range<u64> {
    let window = rows.start..rows.end.min(rows.start + WINDOW_ROWS);
    rows.start = window.end;
    window
}

impl ChainIndex {
    pub(super) fn row_at(&self, position: u64) -> io::Result<Row> {
        Ok(self.rows_at(position, 1)?[0])
    }

    /// Reads the rows of a range, as far as they exist.
    pub(super) fn rows_in(&self, range: Range<u64>) -> io::Result<Vec<Row>> {
        let bytes = self.bytes_in(range)?;
        bytes.as_chunks().0.iter().map(|row| Row::decode(row, &self.nodes).ok_or_else(unreadable)).collect()
    }

    fn bytes_in(&self, rows: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; rows.clone().count() * ROW_BYTES];
        let length = self.rows.read(rows.start, &mut bytes)?;
        bytes.truncate(length);
        Ok(bytes)
    }

    /// Returns the transfers in a range of rows. Each payment passes here for its summary, so no other row is decoded.
    pub(super) fn transfers_in(&self, window: Range<u64>) -> io::Result<Vec<BareTransfer>> {
        // The details of the last transfer are in the row after the window.
        let bytes = self.bytes_in(window.start..window.end + 1)?;
        let (rows, _) = bytes.as_chunks::<ROW_BYTES>();
        let transfer = |(offset, row): (usize, _)| BareTransfer::new(&decode_transfer(row)?, rows.get(offset + 1));
        Ok(rows.iter().enumerate().take(window.count()).filter_map(transfer).collect())
    }

    pub(super) fn newest_entry(&self, account: u32) -> Option<Cursor> {
        let (_, newest) = self.accounts.nth(account as usize)?;
        Some(Cursor { account, at: EntryLocation { number: newest.entries(), position: newest.last() } })
    }

    pub(super) fn bare_entry(&self, Cursor { account, at }: Cursor) -> io::Result<BareEntry> {
        let bytes = self.bytes_in(at.position..at.position + 2)?;
        let (rows, _) = bytes.as_chunks::<ROW_BYTES>();
        let row = rows.first().and_then(|row| Row::decode(row, &self.nodes)).ok_or_else(unreadable)?;
        let (movement, balance, position) = match (row, BareTransfer::new(&row, rows.get(1))) {
            (Row::Transfer { sides: [debit, credit], .. }, Some(transfer)) => {
                let side = if debit.account == account { debit } else { credit };
                (Movement::Transfer(transfer), side.balance, side.previous)
            }
            (Row::Supply { amount, side, time_ms, .. }, _) => {
                (Movement::Supply { amount, time_ms }, side.balance, side.previous)
            }
            (Row::Account { balance, .. }, _) => (Movement::Opening, balance, 0),
            _ => return Err(unreadable()),
        };
        Ok(BareEntry { movement, balance, previous: EntryLocation { number: at.number - 1, position } })
    }

    /// Returns the widest span that ends with an entry, and that a search can skip.
    fn widest_span(&self, cursor: Cursor, can_skip: impl Fn(&Span) -> bool) -> io::Result<Option<Span>> {
        if !cursor.at.number.is_multiple_of(SPAN) {
            return Ok(None);
        }
        let rows = self.read_entry(cursor.at.position, true)?;
        Ok(rows.spans().rev().find(|span| span.account == cursor.account && can_skip(span)))
    }

    /// Moves a cursor back to the newest entry that is not too new. Returns the number of steps.
    pub(super) fn rewind(&self, cursor: &mut Cursor, is_too_new: impl Fn(EntryLocation) -> bool) -> io::Result<u64> {
        let mut steps = 0;
        while cursor.at.number > 0 && is_too_new(cursor.at) {
            cursor.at = match self.widest_span(*cursor, |span| is_too_new(cursor.at.before(span)))? {
                Some(span) => cursor.at.before(&span),
                None => self.bare_entry(*cursor)?.previous,
            };
            steps += 1;
        }
        Ok(steps)
    }
}
