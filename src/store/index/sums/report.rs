//! Sums up the accounts for a page of a report.
//!
//! The scan goes back through the entries of one account after the other. A *span* summarizes consecutive entries of an
//! account, and the scan passes it in one step if it lies outside the period, or if it lies inside and has only plain
//! payments. So single entries are read only around the two ends of the period, and around other kinds of transfers.
//! An account that has not moved since before the period needs no read at all.
//!
//! The index has a *row* for each transfer, in the order of the chain. The scan works in short *turns*, so that other
//! questions get their answers between.

use std::io;
use std::ops::Range;

use super::entries::{Movement, take_window};
use super::idle::IdleAccounts;
use super::spans::SpanEnd;
use super::unreadable;
use crate::store::index::book::ChainIndex;
use crate::store::index::names::ReadAccess;
use crate::store::index::past::Cursor;
use crate::types::{AccountId, Amount};
use crate::wire::client::{PeriodSums, ReportCall, ReportCursor, ReportPage};
use crate::wire::report::{Booking, REPORT_PAGE_MAX};

/// Number of accounts and entries that are visited in one turn.
const TURN_STEPS: u64 = if cfg!(test) { 16 } else { 512 };

/// Number of accounts without a read that count as one step.
const IDLE_ACCOUNTS_IN_A_STEP: u32 = 4;

/// Number of turns after which a page ends.
const PAGE_TURNS: u32 = if cfg!(test) { 8 } else { 128 };

pub(super) struct ReportScan {
    call: ReportCall,
    access: Box<dyn ReadAccess>,
    idle: IdleAccounts,
    /// The point at which the scan continues after `walk`.
    next: ReportCursor,
    walk: Option<AccountWalk>,
    /// The rows of interest: earlier ones are before the period, and later ones above the height of the report.
    rows: Range<u64>,
    /// The rows that may have the first advance of the bank.
    tail: Range<u64>,
    /// The time of the bank's first transfer. Spans with an opening balance have the earliest time 0.
    first_ms: u64,
    turns: u32,
    page: ReportPage,
}

/// The part of an account whose entries are being read.
struct AccountWalk {
    whole: AccountId,
    cursor: Cursor,
    /// The spans that end at `cursor`, if the last step has read them.
    span_end: Option<SpanEnd>,
    sums: PeriodSums,
}

impl ReportScan {
    pub(super) fn new(call: ReportCall, next: ReportCursor, idle: IdleAccounts, access: Box<dyn ReadAccess>) -> Self {
        let page = ReportPage { height: next.height, ..ReportPage::default() };
        Self { call, access, idle, next, walk: None, rows: 0..0, tail: 0..0, first_ms: 0, turns: 0, page }
    }

    pub(super) fn begin(&mut self, index: &mut ChainIndex) -> io::Result<()> {
        let end = index.first_row_of(self.page.height.next())?;
        let summary = index.newest_summary()?;
        let first_zone = index.zones.ranges_before(end, self.call.from_ms..u64::MAX).last();
        self.rows = first_zone.map_or(end, |zone| zone.start)..end;
        self.first_ms = index.zones.earliest_ms();
        self.page.has_advances = summary.has_advances;
        if (self.next.account, self.next.entry) == (0, None) {
            self.tail = summary.stretch_end..end;
        }
        Ok(())
    }

    /// Works for one turn. Returns the page once it has ended.
    pub(super) fn advance(&mut self, index: &mut ChainIndex) -> io::Result<Option<ReportPage>> {
        if !self.page.has_advances && !self.tail.is_empty() {
            self.page.has_advances = index.transfers_in(take_window(&mut self.tail))?.iter().any(|one| one.is_debt());
            return Ok(None);
        }
        if self.turns == 0 && self.idle.prepare(index, self.rows.start) {
            return Ok(None);
        }

        let mut steps = 0;
        while steps < TURN_STEPS {
            steps += 1;
            match self.walk.take() {
                Some(mut walk) if walk.cursor.at.number == 0 => {
                    // An opening balance counts as before any period.
                    walk.sums.before += index.opening_balance(walk.cursor.account);
                    self.page.add(walk.whole, walk.sums);
                }
                Some(walk) => self.walk = Some(self.step(index, walk)?),
                None if self.pass_idle_accounts(index) => {}
                None => match index.newest_entry(self.next.account) {
                    Some(newest) => steps += self.begin_account(index, newest)?,
                    None => return Ok(Some(self.end_page(None))),
                },
            }
        }

        self.turns += 1;
        if self.turns < PAGE_TURNS && self.page.lines.len() < REPORT_PAGE_MAX {
            return Ok(None);
        }

        // The page may end within an account. The next page continues at the same entry.
        if let Some(AccountWalk { whole, cursor, sums, .. }) = self.walk.take() {
            self.page.add(whole, sums);
            self.next.account = cursor.account;
            self.next.entry = Some(cursor.at.number);
        }
        Ok(Some(self.end_page(Some(self.next))))
    }

    fn end_page(&mut self, next: Option<ReportCursor>) -> ReportPage {
        self.idle.end_page(&mut self.page);
        ReportPage { next, ..std::mem::take(&mut self.page) }
    }

    /// Passes some accounts that have not moved since before the period. Returns false if the next one has.
    fn pass_idle_accounts(&mut self, index: &ChainIndex) -> bool {
        let first = self.next.account;
        // An account within which the last page has ended is walked to its end.
        while self.next.entry.is_none()
            && self.next.account - first < IDLE_ACCOUNTS_IN_A_STEP
            && let Some((part, account)) = index.accounts.nth(self.next.account as usize)
            && account.last() < self.rows.start
        {
            self.next.account += 1;
            if account.balance > Amount::ZERO
                && let Some(whole) = self.wanted_whole(index, part)
            {
                self.idle.add(index, whole, account.balance.units().into(), &mut self.page);
            }
        }
        self.next.account > first
    }

    /// Returns the account of a part, if the report has it.
    fn wanted_whole(&self, index: &ChainIndex, part: AccountId) -> Option<AccountId> {
        let whole = index.whole_of(part);
        (self.call.covers(whole) && self.access.may_read(whole) && self.access.may_read(part)).then_some(whole)
    }

    /// Begins the walk through the next account, if it is wanted. Returns the number of entries that it has passed.
    fn begin_account(&mut self, index: &ChainIndex, mut cursor: Cursor) -> io::Result<u64> {
        let newest_wanted = self.next.entry.take().unwrap_or(u64::MAX);
        self.next.account += 1;
        let Some((part, _)) = index.accounts.nth(cursor.account as usize) else { return Ok(0) };
        let Some(whole) = self.wanted_whole(index, part) else { return Ok(0) };
        let steps = index.rewind(&mut cursor, |at| at.position >= self.rows.end || at.number > newest_wanted)?;
        self.walk = Some(AccountWalk { whole, cursor, span_end: None, sums: PeriodSums::default() });
        Ok(steps)
    }

    /// Passes one entry, one span, or all entries that are left.
    fn step(&mut self, index: &mut ChainIndex, mut walk: AccountWalk) -> io::Result<AccountWalk> {
        let cursor = walk.cursor;
        let period_ms = self.call.from_ms..self.call.to_ms;

        // All remaining entries are before the period, so the balance gives their sum without reading them.
        if cursor.at.position < self.rows.start {
            walk.sums.before += balance_after(index, cursor)? - index.opening_balance(cursor.account);
            walk.cursor.at.number = 0;
            return Ok(walk);
        }
        if self.pass_span(index, &mut walk)? {
            return Ok(walk);
        }

        let entry = index.bare_entry(cursor)?;
        walk.cursor.at = entry.previous;
        match entry.movement {
            Movement::Opening => {}
            Movement::Supply { amount, time_ms } => {
                walk.sums.book(&period_ms, time_ms, amount.units().into(), Booking::Settled);
                self.page.created.extend(period_ms.contains(&time_ms).then_some((walk.whole, amount)));
            }
            Movement::Transfer(transfer) => {
                let [from, to] = index.owners(&transfer)?;
                let sign = if transfer.accounts[0] == cursor.account { -1 } else { 1 };
                let booking = self.call.booking(transfer.special, Booking::Settled);
                // A move between parts is no turnover. Before the period both of its sides must count: the other part
                // may take its side from a balance, without reading the entry.
                if from.account != to.account || transfer.time_ms < period_ms.start {
                    walk.sums.book(&period_ms, transfer.time_ms, sign * i128::from(transfer.amount.units()), booking);
                }
            }
        }
        Ok(walk)
    }

    /// Passes the widest span at the cursor whose entries need not be read. Returns false if there is none.
    fn pass_span(&self, index: &ChainIndex, walk: &mut AccountWalk) -> io::Result<bool> {
        let ReportCall { from_ms, to_ms, .. } = self.call;
        let cursor = walk.cursor;
        let known = walk.span_end.take();
        let Some(end) = (if known.is_some() { known } else { index.span_end(cursor)? }) else { return Ok(false) };

        let run_entries = u64::from(end.run.entries);
        for span in end.spans {
            let entries = cursor.at.number - span.before.number;
            let earliest_ms = span.earliest_ms.max(self.first_ms);
            let is_before = span.latest_ms < from_ms;
            let is_within = from_ms <= earliest_ms && span.latest_ms < to_ms;
            let can_pass = is_before || earliest_ms >= to_ms || (is_within && entries <= run_entries);
            if !can_pass {
                continue;
            }

            walk.cursor.at = span.before;
            let start = index.span_end(walk.cursor)?.ok_or_else(unreadable)?;
            let change = end.balance - start.balance;
            if is_before {
                walk.sums.before += change;
            } else if earliest_ms < to_ms {
                let earlier_credits = if entries < run_entries { start.run.credits } else { 0 };
                let credits = i128::from(end.run.credits) - i128::from(earlier_credits);
                walk.sums.credits += credits;
                walk.sums.debits += credits - change;
            }
            walk.span_end = Some(start);
            return Ok(true);
        }
        Ok(false)
    }
}

fn balance_after(index: &ChainIndex, cursor: Cursor) -> io::Result<i128> {
    Ok(match index.accounts.nth(cursor.account as usize) {
        Some((_, account)) if account.entries() == cursor.at.number => account.balance.units().into(),
        _ => index.bare_entry(cursor)?.balance.units().into(),
    })
}
