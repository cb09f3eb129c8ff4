//! Statements, past balances and the charges of holds. A search begins at the newest entry of an account, and skips spans without wanted
//! entries. A *span* is a row of the file that gives the time range of consecutive entries of an account.

use std::io;

use super::book::ChainIndex;
use super::entries::EntryRows;
use super::row::{Row, SPAN, Span};
use super::rows::BackwardReader;
use crate::ledger::{HoldId, HoldState, Source};
use crate::types::{AccountId, Amount, Height};
use crate::wire::client::{STATEMENT_PAGE_MAX, StatementEntry, StatementPage, StatementQuery};

/// Number of entries that are read for one page. If entries are not in the order of time, a page may end before it is
/// full.
pub(super) const PAGE_READS: u64 = 20_000;

/// An entry of an account: its number, and its position (row number) in the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryLocation {
    pub(super) number: u64,
    pub(super) position: u64,
}

impl EntryLocation {
    /// Returns the entry before a span that ends with this entry.
    pub(super) fn before(self, span: &Span) -> Self {
        Self { number: self.number - span.entries(), position: span.before }
    }
}

/// An entry from which a search goes back, and the number of its account.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    pub(super) account: u32,
    pub(super) at: EntryLocation,
}

/// An entry that was read.
pub(super) struct FoundEntry {
    pub(super) entry: StatementEntry,
    /// The previous entry of the account.
    pub(super) previous: EntryLocation,
    /// The spans of this account that end with the entry, the widest first.
    pub(super) spans: Vec<Span>,
}

impl FoundEntry {
    pub(super) fn time_ms(&self) -> u64 {
        // Opening balances come before all entries.
        self.entry.time_ms.unwrap_or(0)
    }
}

/// Returns true for a transfer of 0, which only records a request (L17). Statements leave it out.
pub(super) fn is_payment_of_nothing(entry: &StatementEntry) -> bool {
    entry.other.is_some() && entry.credit == Amount::ZERO && entry.debit == Amount::ZERO
}

/// A hold that has ended.
pub(crate) struct EndedHold {
    pub(crate) id: HoldId,
    pub(crate) payee: AccountId,
    /// No earlier block has the hold.
    pub(crate) from_height: Height,
    /// No charge has a later time.
    pub(crate) until_ms: u64,
}

/// The end of a hold, as the rows of its payer show it.
#[derive(Default)]
pub(crate) struct HoldRows {
    /// The state, unless one of the `doubtful` blocks has a charge. `None` if the rows were too many.
    pub(crate) state: Option<HoldState>,
    /// The blocks with payments to the payee whose rows do not say where the money came from, the newest first.
    pub(crate) doubtful: Vec<Height>,
}

/// A balance that is being computed.
pub(super) struct BalanceScan {
    /// The height and the newest entries at the beginning. Later blocks do not count.
    height: Height,
    newest: Vec<Cursor>,
    /// The next entry of each account that is not summed up yet.
    left: Vec<Cursor>,
    sum: i128,
    /// The balance after the entries that were just passed, if they count. The next step reads the balance before them,
    /// and adds the difference to `sum`.
    balance_after_passed: Option<Amount>,
}

impl ChainIndex {
    /// Returns the newest entry of each account that a query covers: the account, and for all sites its remote parts.
    /// Empty if the account does not exist.
    fn newest(&self, query: &StatementQuery) -> Vec<Cursor> {
        let mut names = if query.is_whole { self.parts_of(query.account) } else { Vec::new() };
        if names.first() != Some(&query.account) {
            names = vec![query.account];
        }
        names.into_iter().filter_map(|name| self.newest_of(name)).collect()
    }

    pub(super) fn newest_of(&self, name: AccountId) -> Option<Cursor> {
        let account = self.accounts.number(name)?;
        let (_, newest) = self.accounts.nth(account as usize)?;
        Some(Cursor { account, at: EntryLocation { number: newest.entries(), position: newest.last() } })
    }

    /// Searches the entries of its payer for the charge of a hold (Q7).
    ///
    /// Skips the rows that are later than the hold's end, and reports no state after [`PAGE_READS`] rows.
    pub(super) fn find_charge(&self, hold: &EndedHold) -> io::Result<HoldRows> {
        let (payer, id) = hold.id;
        let mut rows = HoldRows::default();
        let Some(Cursor { account, mut at }) = self.newest_of(payer) else { return Ok(rows) };

        let mut reader = BackwardReader::new(&self.rows);
        for _ in 0..PAGE_READS {
            // The fast path: the first two rows of an entry show that it has another source, so its texts are not read.
            if !at.number.is_multiple_of(SPAN)
                && let Some([first, second]) = reader.pair_at(at.position)?
                && let Some(Row::Transfer { height, sides: [debit, _], .. }) = Row::decode(first, &self.nodes)
                && let Some(Row::Details(row)) = Row::decode(second, &self.nodes)
                && debit.account == account
                && height >= hold.from_height
                && ![Source::Hold(id), Source::Unrecorded].contains(&row.source)
            {
                at = EntryLocation { number: at.number - 1, position: debit.previous };
                continue;
            }

            let found = if at.number > 0 { Some(self.find(account, at)?) } else { None };
            let Some(FoundEntry { entry, previous, spans }) = found.filter(|one| one.entry.height >= hold.from_height)
            else {
                return Ok(HoldRows { state: Some(HoldState::Ended), ..rows });
            };

            let pays_payee = entry.other == Some(hold.payee) && entry.debit > Amount::ZERO;
            if pays_payee && let Some(payment) = entry.id {
                let details = self.read_entry(at.position, false)?.details_with_row();
                match details.map_or(Source::Unrecorded, |(row, _)| row.source) {
                    source if source == Source::Hold(id) => {
                        let state = Some(HoldState::Charged { payment, amount: entry.debit });
                        return Ok(HoldRows { state, doubtful: Vec::new() });
                    }
                    Source::Unrecorded if rows.doubtful.last() != Some(&entry.height) => {
                        rows.doubtful.push(entry.height)
                    }
                    _ => {}
                }
            }

            at = spans.iter().find(|span| span.earliest_ms > hold.until_ms).map_or(previous, |span| at.before(span));
        }
        Ok(rows)
    }

    /// Reads an entry of an account, and the spans that end with it.
    pub(super) fn find(&self, account: u32, at: EntryLocation) -> io::Result<FoundEntry> {
        let ends_spans = at.number.is_multiple_of(SPAN);
        let rows = self.read_entry(at.position, ends_spans)?;
        let spans = rows.spans().rev().filter(|span| ends_spans && span.account == account).collect();
        let (entry, previous) = self.statement_entry(account, at.number, &rows)?;
        Ok(FoundEntry { entry, previous: EntryLocation { number: at.number - 1, position: previous }, spans })
    }

    /// Returns an entry as this account sees it, and the position of the previous one.
    fn statement_entry(&self, account: u32, number: u64, rows: &EntryRows) -> io::Result<(StatementEntry, u64)> {
        let new = StatementEntry::new(number);
        match rows.entry() {
            Row::Account { id, height, balance, time_ms, .. } => {
                let time_ms = id.map(|_| time_ms);
                Ok((StatementEntry { height, time_ms, id, credit: balance, balance, ..new }, 0))
            }
            Row::Transfer { id, height, amount, sides: [debit, credit], time_ms } => {
                let is_debit = debit.account == account;
                let (side, other) = if is_debit { (debit, credit) } else { (credit, debit) };
                let other = self.accounts.nth(other.account as usize).map(|(name, _)| name);
                let (debit, credit) = if is_debit { (amount, Amount::ZERO) } else { (Amount::ZERO, amount) };
                let time_ms = Some(time_ms);
                let id = Some(id);
                let balance = side.balance;
                let (row, details) = rows.details_with_row().unzip();
                let returns_sweep = row.is_some_and(|row| row.returns_sweep());
                let entry = StatementEntry { height, time_ms, id, other, credit, debit, balance, details, ..new };
                Ok((StatementEntry { returns_sweep, ..entry }, side.previous))
            }
            Row::Supply { id, height, amount, side, time_ms } => {
                let time_ms = Some(time_ms);
                let id = Some(id);
                let balance = side.balance;
                Ok((StatementEntry { height, time_ms, id, credit: amount, balance, ..new }, side.previous))
            }
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the index points to a missing entry")),
        }
    }

    /// Returns the existing parts of `account`: itself, and its parts at other nodes.
    pub(super) fn parts_of(&self, account: AccountId) -> Vec<AccountId> {
        let exists = |account: &AccountId| self.accounts.number(*account).is_some();
        let whole = self.whole_of(account);
        let remote_parts = whole.at_each(self.nodes.iter().copied().filter(|node| *node != whole.home()));
        std::iter::once(whole).chain(remote_parts).filter(exists).collect()
    }

    /// Returns the next page after at most `reads` entries, or `None` if the account does not exist.
    pub(super) fn page(
        &self,
        query: &StatementQuery,
        scan: Option<&BalanceScan>,
        mut reads: u64,
    ) -> io::Result<Option<StatementPage>> {
        let height = scan.map_or(self.height, |scan| scan.height);
        let newest = scan.map_or_else(|| self.newest(query), |scan| scan.newest.clone());
        let mut page = StatementPage::new(query.account, height);
        let count = usize::try_from(query.count).unwrap_or(usize::MAX).min(STATEMENT_PAGE_MAX);
        let Cursor { account, mut at } = match newest[..] {
            [] => return Ok(None),
            [only] => only,
            _ => return self.fill_whole_page(page, query, newest, count, reads).map(Some),
        };

        let before = query.before.unwrap_or(u64::MAX);
        while at.number > 0 && count > 0 {
            if page.entries.len() == count || reads == 0 {
                page.next = Some(before.min(at.number + 1));
                break;
            }
            reads -= 1;

            let found = self.find(account, at)?;
            let can_skip = |span: &&Span| {
                let first = at.number - span.entries() + 1;
                first >= before || span.latest_ms < query.from_ms || span.earliest_ms >= query.to_ms
            };
            if let Some(span) = found.spans.iter().find(can_skip) {
                at = at.before(span);
                continue;
            }

            at = found.previous;
            if found.entry.number < before
                && (query.from_ms..query.to_ms).contains(&found.time_ms())
                && !is_payment_of_nothing(&found.entry)
            {
                page.entries.push(found.entry);
            }
        }
        Ok(Some(page))
    }

    /// Begins to compute the balance at the end of the period.
    pub(super) fn begin_balance(&self, query: &StatementQuery) -> Option<BalanceScan> {
        let newest = Some(self.newest(query)).filter(|newest| !newest.is_empty())?;
        Some(BalanceScan { height: self.height, left: newest.clone(), newest, sum: 0, balance_after_passed: None })
    }

    /// Reads up to `reads` more entries. Returns true when the balance is complete.
    pub(super) fn continue_balance(
        &self,
        query: &StatementQuery,
        scan: &mut BalanceScan,
        reads: u64,
    ) -> io::Result<bool> {
        // Entries are not in the order of time, so the balance is the sum of the changes before the end of the period.
        // A transfer between two sites has one time, so its debit and its credit cancel out.
        for _ in 0..reads {
            let Some(Cursor { account, at }) = scan.left.last_mut() else { return Ok(true) };
            let found = if at.number > 0 { Some(self.find(*account, *at)?) } else { None };
            let balance = found.as_ref().map_or(Amount::ZERO, |found| found.entry.balance);
            if let Some(after) = scan.balance_after_passed.take() {
                scan.sum += i128::from(after.units()) - i128::from(balance.units());
            }
            let Some(found) = found else {
                scan.left.pop();
                continue;
            };

            let is_on_one_side = |span: &&Span| span.latest_ms < query.to_ms || span.earliest_ms >= query.to_ms;
            let counts = match found.spans.iter().find(is_on_one_side) {
                Some(span) => {
                    *at = at.before(span);
                    span.latest_ms < query.to_ms
                }
                None => {
                    *at = found.previous;
                    found.time_ms() < query.to_ms
                }
            };
            scan.balance_after_passed = counts.then_some(balance);
        }
        Ok(scan.left.is_empty())
    }
}

impl BalanceScan {
    /// Returns the balance, and the amount by which debits exceed credits.
    pub(super) fn sum(&self) -> (Amount, Amount) {
        let amount = |sum: i128| Amount::new(u64::try_from(sum.max(0)).unwrap_or(u64::MAX));
        (amount(self.sum), amount(-self.sum))
    }
}
