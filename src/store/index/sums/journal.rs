//! Collects a page of a journal: the oldest movements of a period from a cursor on.
//!
//! The file is in the order of the chain, in which a site that was offline adds its payments late. So the scan reads
//! *zones* (runs of consecutive rows) in the order of their earliest times, and keeps the oldest movements that it has
//! found. The page is complete when the next zone cannot have an older one. Most zones are read once for a whole journal.

use std::collections::BTreeMap;
use std::io;

use super::unreadable;
use crate::ledger::kind::TransferKind;
use crate::ledger::{Details, Metadata};
use crate::store::index::book::ChainIndex;
use crate::store::index::row::{DETAILS_ROWS_MAX, Row, TransferSide, decode_details};
use crate::store::index::zones::ZONE_ROWS;
use crate::types::{Amount, Height};
use crate::wire::client::{JournalCall, JournalCursor, JournalPage, Movement, MovementKind};
use crate::wire::journal::JOURNAL_PAGE_MAX;

/// Number of zones that are read in one turn.
const TURN_ZONES: usize = 4;

/// The place of a row in the order of a journal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    time_ms: u64,
    position: u64,
}

pub(super) struct JournalScan {
    call: JournalCall,
    height: Height,
    /// The lowest key that the page may have.
    first: SortKey,
    /// The position of the first row above `height`.
    end: u64,
    /// The earliest time and the first position of each unread zone, in descending order.
    zones: Vec<SortKey>,
    /// The oldest movements so far, each with its block. One more than fits into the page becomes the next cursor.
    found: BTreeMap<SortKey, (Height, Box<Movement>, Metadata)>,
}

impl JournalScan {
    pub(super) fn new(call: JournalCall, height: Height) -> Self {
        let first = SortKey { time_ms: call.from_ms, position: 0 };
        Self { call, height, first, end: 0, zones: Vec::new(), found: BTreeMap::new() }
    }

    pub(super) fn begin(&mut self, index: &ChainIndex) -> io::Result<()> {
        if let Some(JournalCursor { time_ms, block, row, .. }) = self.call.after {
            let position = index.first_row_of(block)?.saturating_add(row);
            self.first = self.first.max(SortKey { time_ms, position });
        }
        self.end = index.first_row_of(self.height.next())?;
        let zones = index.zones.ranges_before(self.end, self.first.time_ms..self.call.to_ms);
        let key = |position| SortKey { time_ms: index.zones.earliest_ms_at(position), position };
        self.zones = zones.map(|zone| key(zone.start)).collect();
        self.zones.sort_by(|one, other| other.cmp(one));
        Ok(())
    }

    /// Works for one turn. Returns the page once it is complete.
    pub(super) fn advance(&mut self, index: &ChainIndex) -> io::Result<Option<JournalPage>> {
        for _ in 0..TURN_ZONES {
            match self.zones.pop() {
                Some(zone) if self.has_room_for(zone) => self.read_zone(index, zone.position)?,
                _ => return self.end_page(index).map(Some),
            }
        }
        Ok(None)
    }

    /// Returns true if a movement with this key would be among the oldest that were found.
    fn has_room_for(&self, key: SortKey) -> bool {
        self.found.len() <= JOURNAL_PAGE_MAX || self.found.last_key_value().is_some_and(|(last, _)| key < *last)
    }

    fn read_zone(&mut self, index: &ChainIndex, start: u64) -> io::Result<()> {
        let end = self.end.min(start + ZONE_ROWS);
        // The details of the last transfer may be in the next zone.
        let rows = index.rows_in(start..end + DETAILS_ROWS_MAX as u64)?;
        for (offset, position) in (start..end).enumerate() {
            let row = rows.get(offset).ok_or_else(unreadable)?;
            let (Row::Transfer { time_ms, height, .. } | Row::Supply { time_ms, height, .. }) = *row else { continue };
            let key = SortKey { time_ms, position };
            let is_wanted = key >= self.first && time_ms < self.call.to_ms && self.has_room_for(key);
            if is_wanted && let Some((movement, metadata)) = index.movement(position, *row, &rows[offset + 1..])? {
                self.found.insert(key, (height, Box::new(movement), metadata));
                if self.found.len() > JOURNAL_PAGE_MAX + 1 {
                    self.found.pop_last();
                }
            }
        }
        Ok(())
    }

    fn end_page(&mut self, index: &ChainIndex) -> io::Result<JournalPage> {
        let mut page = JournalPage { height: self.height, ..JournalPage::default() };
        for (SortKey { time_ms, position }, (block, movement, metadata)) in std::mem::take(&mut self.found) {
            if page.movements.len() < JOURNAL_PAGE_MAX {
                page.push(*movement, metadata);
            } else {
                let row = position.saturating_sub(index.first_row_of(block)?);
                page.next = Some(JournalCursor { height: self.height, time_ms, block, row });
            }
        }
        Ok(page)
    }
}

impl ChainIndex {
    /// Returns the movement in the row at `position`, or `None` if no value changes hands. `following` are the next rows.
    fn movement(&self, position: u64, row: Row, following: &[Row]) -> io::Result<Option<(Movement, Metadata)>> {
        let (row, details) = match following.first() {
            // A refund to several payers has its id and its reference in its first entry only.
            Some(Row::Details(marks)) if marks.is_refund() => {
                let rows = self.read_entry(position, false)?;
                (rows.entry(), rows.details_with_row())
            }
            _ => (row, decode_details(following)),
        };

        let account = |side: TransferSide| {
            self.accounts.nth(side.account as usize).map(|(part, _)| self.whole_of(part)).ok_or_else(unreadable)
        };
        let (id, time_ms, amount, kind, from, to) = match row {
            Row::Supply { id, time_ms, amount, side, .. } => {
                (id, time_ms, amount, MovementKind::NewMoney, None, account(side)?)
            }
            Row::Transfer { id, time_ms, amount, sides: [debit, credit], .. } => {
                let kind = details.as_ref().map_or(MovementKind::Payment, |(marks, _)| movement_kind(marks.kind()));
                (id, time_ms, amount, kind, Some(account(debit)?), account(credit)?)
            }
            _ => return Ok(None),
        };

        let Details { reference, note, refund_of, metadata, .. } = details.map_or_default(|(_, details)| details);
        let movement = Movement { time_ms, id, kind, from, to, amount, reference, note, refund_of };
        Ok((amount > Amount::ZERO && from != Some(to)).then_some((movement, metadata)))
    }
}

fn movement_kind(kind: TransferKind) -> MovementKind {
    match kind {
        TransferKind::Payment => MovementKind::Payment,
        TransferKind::Refund => MovementKind::Refund,
        TransferKind::Replacement => MovementKind::Replacement,
        TransferKind::Advance => MovementKind::Advance,
        TransferKind::Repayment => MovementKind::Repayment,
        TransferKind::Refill => MovementKind::Refill,
        TransferKind::Sweep => MovementKind::Sweep,
        TransferKind::SweepRefund => MovementKind::SweepRefund,
    }
}
