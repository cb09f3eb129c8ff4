//! Lists settled payments, the last settled first.
//!
//! A search takes its candidates from the rows with a reference, from the entries of an account, or from all rows of
//! the period. It ends when the page is full, or after a fixed amount of reading. It skips *spans* (consecutive entries
//! of an account) and *zones* (consecutive rows of the file) whose times are outside the period.
//!
//! A *position* is the number of a row in the file. Positions differ between nodes, because each ends its batches of
//! blocks with a row of its own, the *seal*. The rows of one block are the same everywhere. So a cursor has the height
//! of a block, and counts from its first row.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use super::book::ChainIndex;
use super::entries::BackwardReader;
use super::filter::{PaymentCandidate, PaymentFilter};
use super::key_table::Searched;
use super::names::ReadAccess;
use super::references::SearchKey;
use super::row::{DETAILS_ROWS_MAX, ENTRY_ROWS_MAX, ROW_BYTES, Row, SPAN, Span, TransferSide, decode_details};
use super::zones::ZONE_ROWS;
use crate::ledger::Details;
use crate::ledger::order_history::{Debit, PaidEntry};
use crate::types::{AccountId, Amount, Height};
use crate::wire::client::{ListedPayment, PaymentCursor, PaymentsPage, PaymentsQuery};
use crate::wire::lists::{CursorPoint, page_len};

/// The cost of reading a zone, counted in reads of single entries.
const READS_PER_ZONE: u64 = ZONE_ROWS / 8;

/// The search for one page.
struct PageSearch<'a> {
    index: &'a ChainIndex,
    query: &'a PaymentsQuery,
    access: &'a dyn ReadAccess,
    filter: PaymentFilter<'a>,
    /// The page has only rows before this position.
    end: u64,
    reads_left: u64,
    found: Vec<ListedPayment>,
    /// The block and the position of the last entry that was examined. The next page begins before it.
    examined: Option<(Height, u64)>,
}

/// The next entry of an account that a search has to read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NextEntry {
    position: u64,
    /// Number of the entry on its account, or 0 if none is left.
    number: u64,
    account: u32,
}

impl ChainIndex {
    /// Returns a page of payments, for which it reads about `reads` entries at most.
    pub(super) fn payments(
        &self,
        query: &PaymentsQuery,
        access: &dyn ReadAccess,
        reads: u64,
    ) -> io::Result<PaymentsPage> {
        let end = match query.before {
            // The unsettled payments of a list are followed by the whole chain at its height.
            Some(PaymentCursor { height, point: CursorPoint::InLog { .. } }) => self.first_row_of(height.next())?,
            Some(PaymentCursor { height, point: CursorPoint::InBlock { position } }) => {
                self.first_row_of(height)?.saturating_add(position).min(self.rows.len())
            }
            None => self.rows.len(),
        };

        let filter = PaymentFilter::new(query);
        let mut search = PageSearch {
            index: self,
            query,
            access,
            filter,
            end,
            reads_left: reads,
            found: Vec::new(),
            examined: None,
        };
        let next = match (search.run()?, search.examined) {
            (ControlFlow::Break(()), Some((height, position))) => Some(self.cursor_before(height, position)?),
            _ => None,
        };

        for payment in &mut search.found {
            let refunded = self.refunded_by(payment.to, payment.from, payment.id)?;
            payment.refunded = Some(refunded).filter(|refunded| *refunded > Amount::ZERO);
            payment.refund_share = self.refund_share(payment)?;
            if let Some(refunded_id) = payment.details.refund_of {
                payment.returns_sweep = self.is_sweep(payment.from, refunded_id)?;
            }
        }
        Ok(PaymentsPage { height: self.height, payments: search.found, next, gaps: None })
    }

    /// Returns a payment's share of the refunds of its id, if several sites have paid that id. A client cannot compute
    /// this when the others are on another page, or do not match its query.
    fn refund_share(&self, payment: &ListedPayment) -> io::Result<Option<Amount>> {
        let Some(refunded) = payment.refunded else { return Ok(None) };
        let entry = payment.paid_entry();
        let same_id = self.payments_like(&entry, self.parts_of(payment.to))?;
        Ok((same_id.len() > 1).then(|| entry.share_of(refunded, &same_id)))
    }

    /// Returns the payments with the id and the payer of an entry, which were credited to these parts of its payee.
    pub(super) fn payments_like(
        &self,
        entry: &PaidEntry<'_>,
        credited: impl IntoIterator<Item = AccountId>,
    ) -> io::Result<Vec<PaidEntry<'static>>> {
        let mut by_position = BTreeMap::new();
        for payee in credited.into_iter().filter_map(|part| self.accounts.number(part)) {
            let _ = self.keys.search(SearchKey::Payment(payee, entry.id).hash(), u64::MAX, &mut |position| {
                let rows = self.read_entry(position, false)?;
                if let Row::Transfer { id, amount, sides: [debit, credit], time_ms, .. } = rows.entry()
                    && (id, credit.account) == (entry.id, payee)
                    && amount > Amount::ZERO
                    && let Some((debited, _)) = self.accounts.nth(debit.account as usize)
                    && self.whole_of(debited) == entry.debit.payer
                {
                    let debit = Debit { site: debited.home(), ..entry.debit };
                    by_position.insert(position, PaidEntry::new(id, debit, entry.payee, amount, time_ms));
                }
                Ok(ControlFlow::Continue(()))
            })?;
        }
        Ok(by_position.into_values().collect())
    }

    /// Returns the cursor for the rows before a position, which is in the block at `height`.
    pub(super) fn cursor_before(&self, height: Height, position: u64) -> io::Result<PaymentCursor> {
        let position = position.saturating_sub(self.first_row_of(height)?);
        Ok(PaymentCursor { height, point: CursorPoint::InBlock { position } })
    }

    /// Returns the position of the first row that has this height or a greater one, or the end of the file.
    pub(super) fn first_row_of(&self, height: Height) -> io::Result<u64> {
        let mut low = 0;
        let mut high = self.rows.len();
        let mut first = self.rows.len();
        while low < high {
            let middle = low.midpoint(high);
            // Details and spans have no height. Another entry or a seal follows them.
            let rows = (middle..).zip(self.rows_at(middle, ENTRY_ROWS_MAX)?);
            let next = rows.into_iter().find_map(|(position, row)| Some((position, row.height()?)));
            match next.ok_or_else(unreadable)? {
                (position, found) if found >= height => {
                    high = middle;
                    first = position;
                }
                (position, _) => low = position + 1,
            }
        }
        Ok(first)
    }
}

impl PageSearch<'_> {
    fn run(&mut self) -> Searched {
        if let Some(reference) = &self.filter.reference {
            let index = self.index;
            let hash = SearchKey::Reference(reference).hash();
            return index.keys.search(hash, self.end, &mut |position| self.examine_at(position));
        }
        // The entries of an account that the client may not read are not followed: the cursor would reveal them.
        let PaymentsQuery { account, payer, payee, accounts, .. } = self.query;
        let is_readable =
            |named: &&[AccountId]| !named.is_empty() && named.iter().all(|one| self.access.may_read(*one));
        let named = [account.as_slice(), payer.as_slice(), payee.as_slice(), accounts].into_iter().filter(is_readable);
        let entries = named.map(|named| named.iter().flat_map(|one| self.newest_entries(*one)).collect::<Vec<_>>());
        // Each named account would do, so follow the one with the fewest entries.
        match entries.min_by_key(|parts| parts.iter().map(|part| part.number).sum::<u64>()) {
            Some(parts) => self.search_entries(parts),
            None => self.search_zones(),
        }
    }

    /// Reads an entry, and examines it.
    fn examine_at(&mut self, position: u64) -> Searched {
        if self.count_reads(1).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        let rows = self.index.read_entry(position, false)?;
        Ok(self.examine(position, rows.entry(), || rows.details()))
    }

    /// Returns the newest entry of an account, and of each of its remote parts.
    fn newest_entries(&self, account: AccountId) -> Vec<NextEntry> {
        let newest = |part| {
            let account = self.index.accounts.number(part)?;
            let (_, entries) = self.index.accounts.nth(account as usize)?;
            Some(NextEntry { position: entries.last(), number: entries.entries(), account })
        };
        self.index.parts_of(account).into_iter().filter_map(newest).collect()
    }

    /// Examines the entries of an account and its remote parts. Skips spans that an earlier page has, and those of
    /// other periods.
    fn search_entries(&mut self, mut parts: Vec<NextEntry>) -> Searched {
        let mut reader = BackwardReader::default();
        while let Some(next) = parts.iter_mut().filter(|part| part.number > 0).max() {
            let NextEntry { position, number, account } = *next;
            let ends_spans = number.is_multiple_of(SPAN);
            let rows = reader.read(self.index, position, ends_spans)?;

            // Entries of earlier pages are not counted as reads: few are visited, because spans are skipped. A payment
            // between two of the accounts is an entry of both, and is examined once.
            let is_new = position < self.examined.map_or(self.end, |(_, examined)| examined);
            if is_new
                && (self.count_reads(1).is_break()
                    || self.examine(position, rows.entry(), || rows.details()).is_break())
            {
                return Ok(ControlFlow::Break(()));
            }

            let can_skip = |span: &Span| {
                let is_other_period = span.latest_ms < self.query.from_ms || span.earliest_ms >= self.query.to_ms;
                ends_spans && span.account == account && (span.before >= self.end || is_other_period)
            };
            (next.position, next.number) = match rows.spans().rev().find(can_skip) {
                Some(span) => (span.before, number.saturating_sub(span.entries())),
                None => (previous_entry(rows.entry(), account), number - 1),
            };
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Examines all rows of the zones that may have payments of the period.
    fn search_zones(&mut self) -> Searched {
        let index = self.index;
        let mut bytes = vec![0; (ZONE_ROWS as usize + DETAILS_ROWS_MAX) * ROW_BYTES];
        for zone in index.zones.ranges_before(self.end, self.query.from_ms..self.query.to_ms) {
            if self.count_reads(READS_PER_ZONE).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            let length = index.rows.read(zone.start, &mut bytes)?;
            let rows = bytes[..length].as_chunks::<ROW_BYTES>().0.iter().map(|row| Row::decode(row, &index.nodes));
            let rows: Vec<Row> = rows.collect::<Option<_>>().ok_or_else(unreadable)?;
            for (offset, position) in zone.collect::<Vec<_>>().into_iter().enumerate().rev() {
                let Some([row, following @ ..]) = rows.get(offset..) else { return Err(unreadable()) };
                let examined = match following {
                    // Its id and its reference may be in an earlier entry.
                    [Row::Details(details), ..] if details.is_refund() => self.examine_at(position)?,
                    _ => self.examine(position, *row, || Some(decode_details(following)?.1)),
                };
                if examined.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Counts reads. Ends the page when none are left, unless the next one would begin at the same point.
    fn count_reads(&mut self, reads: u64) -> ControlFlow<()> {
        if self.reads_left == 0 && self.examined.is_some() {
            return ControlFlow::Break(());
        }
        self.reads_left = self.reads_left.saturating_sub(reads);
        ControlFlow::Continue(())
    }

    /// Adds a row to the page if it is a wanted payment. Ends the page if there is no room for it.
    fn examine(&mut self, position: u64, row: Row, details: impl FnOnce() -> Option<Details>) -> ControlFlow<()> {
        if let Some(payment) = self.wanted_payment(row, details) {
            if self.found.len() == page_len(self.query.count) {
                return ControlFlow::Break(());
            }
            self.found.push(payment);
        }
        if let Row::Transfer { height, .. } | Row::Supply { height, .. } = row {
            self.examined = Some((height, position));
        }
        ControlFlow::Continue(())
    }

    /// Returns the payment in a row if it meets the query, and the client may see it. The cheap checks come first.
    fn wanted_payment(&self, row: Row, details: impl FnOnce() -> Option<Details>) -> Option<ListedPayment> {
        let Row::Transfer { id, height, amount, sides, time_ms } = row else { return None };
        let details = self.filter.covers(time_ms, amount).then(|| details().unwrap_or_default());
        let details = details.filter(|details| self.filter.accepts(details))?;
        let [debited, credited] =
            sides.map(|side| self.index.accounts.nth(side.account as usize).map(|(name, _)| name));
        let candidate = PaymentCandidate { id, debited: debited?, credited: credited?, amount, time_ms };
        let payment = self.filter.payment(candidate, |part| self.index.whole_of(part), self.access)?;
        Some(ListedPayment { height, details, ..payment })
    }
}

/// Returns the position of the entry of an account before this one, or 0.
fn previous_entry(entry: Row, account: u32) -> u64 {
    let sides: &[TransferSide] = match &entry {
        Row::Transfer { sides, .. } => sides,
        Row::Supply { side, .. } => std::slice::from_ref(side),
        _ => &[],
    };
    sides.iter().find(|side| side.account == account).map_or(0, |side| side.previous)
}

fn unreadable() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a row of the index cannot be read")
}
