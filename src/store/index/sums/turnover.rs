//! Adds up the turnover of periods from the index.
//!
//! The index file is divided into *stretches* of rows. Each has a *summary* with its turnover by quarter of an hour: of
//! the bank, of each site, and of each account that was *busy* in it. The rows after the last stretch are the *tail*. A
//! scan reads the tail, and then the summaries from the newest on. It works in short *turns*, so that look-ups for
//! payments get the index in between.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use super::entries::{BareTransfer, Movement, take_window};
use super::row::{Subject, Summary, SumsRow};
use super::summary::{Owner, are_namesakes};
use super::unreadable;
use crate::store::index::book::ChainIndex;
use crate::store::index::names::ReadAccess;
use crate::store::index::past::Cursor;
use crate::store::index::row::Row;
use crate::types::{Height, UnitTable, UnitWord};
use crate::wire::client::{Sellers, Turnover, TurnoverPage, TurnoverQuery};
use crate::wire::turnover::{PaymentCounter, QUARTER_MS};

/// Number of summaries that are searched in one turn, for one account each.
const TURN_STEPS: usize = 16;

/// Number of sums that are read at once.
const SUMS_WINDOW: u64 = 32;

pub(super) struct TurnoverScan {
    query: TurnoverQuery,
    access: Box<dyn ReadAccess>,
    units: UnitTable,
    height: Height,
    /// The unread rows of the tail.
    tail: Range<u64>,
    /// The summary that is searched next.
    summary: Summary,
    /// The wanted accounts by their numbers, unless all are wanted.
    accounts: Vec<WantedAccount>,
    /// Number of these accounts for which `summary` was searched.
    searched: usize,
    counter: PaymentCounter<u32>,
    /// The sums by the numbers of period and site, and the word of the unit.
    found: BTreeMap<(usize, u16, Option<UnitWord>), Turnover>,
}

struct WantedAccount {
    owner: Owner,
    /// The newest unread entry of each part, once they are needed.
    parts: Option<Vec<Cursor>>,
}

impl TurnoverScan {
    pub(super) fn new(query: TurnoverQuery, units: UnitTable, access: Box<dyn ReadAccess>) -> Self {
        Self {
            query,
            access,
            units,
            height: Height::default(),
            tail: Range::default(),
            summary: Summary::default(),
            accounts: Vec::new(),
            searched: 0,
            counter: PaymentCounter::default(),
            found: BTreeMap::new(),
        }
    }

    pub(super) fn begin(&mut self, index: &mut ChainIndex) -> io::Result<()> {
        self.summary = index.newest_summary()?;
        self.height = index.height;
        self.tail = self.summary.stretch_end..index.rows.len();
        let named = index.nodes.iter().filter_map(|site| self.query.of.account_at(*site));
        let readable = named.filter(|account| self.access.may_read(*account) && index.whole_of(*account) == *account);
        for number in readable.filter_map(|account| index.accounts.number(account)).collect::<Vec<_>>() {
            self.accounts.push(WantedAccount { owner: index.owner(number)?, parts: None });
        }
        self.accounts.sort_by_key(|wanted| wanted.owner.account);
        Ok(())
    }

    /// Works for one turn. Returns the answer once it is complete.
    pub(super) fn advance(&mut self, index: &mut ChainIndex) -> io::Result<Option<TurnoverPage>> {
        if !self.tail.is_empty() {
            for transfer in index.transfers_in(take_window(&mut self.tail))? {
                let owners = index.owners(&transfer)?;
                if let Some(seller) = transfer.seller(owners).filter(|seller| self.wants(*seller)) {
                    self.add_transfer(&transfer, owners, seller);
                }
            }
            return Ok(None);
        }

        let period_ms = self.query.period_ms();
        for _ in 0..TURN_STEPS {
            let has_passed_period = self.summary.end == 0 || self.summary.latest_ever_ms < period_ms.start;
            if has_passed_period {
                return self.page(index).map(Some);
            }
            if self.summary.overlaps(&period_ms) {
                if self.searched < self.accounts.len() {
                    self.add_next_account(index)?;
                    continue;
                } else if self.query.of == Sellers::All {
                    self.add_all_accounts(index)?;
                }
            }
            self.summary = index.summary_before(&self.summary)?;
            self.searched = 0;
        }
        Ok(None)
    }

    fn wants(&self, seller: Owner) -> bool {
        self.query.of == Sellers::All
            || self.accounts.binary_search_by_key(&seller.account, |wanted| wanted.owner.account).is_ok()
    }

    fn add_all_accounts(&mut self, index: &ChainIndex) -> io::Result<()> {
        // Subjects sort as bank, sites, accounts. So each kind is a range.
        let first_site = Subject::Site { site: 0, word: None };
        let subjects =
            if self.query.by_site { first_site..Subject::Account(0) } else { Subject::Bank { word: None }..first_site };
        for (subject, time_ms, sums) in index.sums_of(&self.summary, subjects)? {
            match subject {
                Subject::Bank { word } => self.add(time_ms, 0, word, sums),
                Subject::Site { site, word } => self.add(time_ms, site, word, sums),
                Subject::Account(_) => {}
            }
        }
        Ok(())
    }

    /// Adds the sums of an account in the current stretch, or its few entries if it was not busy there.
    fn add_next_account(&mut self, index: &mut ChainIndex) -> io::Result<()> {
        let WantedAccount { owner, ref mut parts } = self.accounts[self.searched];
        self.searched += 1;
        let found =
            index.sums_of(&self.summary, Subject::Account(owner.account)..Subject::Account(owner.account + 1))?;
        if found.is_empty() {
            let parts = parts.get_or_insert_with(|| index.newest_entries_of_parts(owner.account));
            self.counter = PaymentCounter::default();
            for transfer in index.transfers_of(parts, self.summary.start..self.summary.stretch_end)? {
                let owners = index.owners(&transfer)?;
                if transfer.seller(owners).is_some_and(|seller| seller.account == owner.account) {
                    self.add_transfer(&transfer, owners, owner);
                }
            }
        }
        for (_, time_ms, sums) in found {
            self.add(time_ms, owner.site, owner.word, sums);
        }
        Ok(())
    }

    fn add_transfer(&mut self, transfer: &BareTransfer, owners: [Owner; 2], seller: Owner) {
        let entry = self.counter.count(transfer.id, seller.account, transfer.amount, transfer.is_refund);
        if self.query.of.counts_namesakes() || !are_namesakes(owners) {
            self.add(transfer.time_ms, seller.site, seller.word, entry.into());
        }
    }

    fn add(&mut self, time_ms: u64, site: u16, word: Option<UnitWord>, sums: Turnover) {
        let word = word.filter(|word| self.units.further().iter().any(|further| further.word == *word));
        if sums != Turnover::default()
            && let Some(period) = self.query.period_of(time_ms)
        {
            *self.found.entry((period, if self.query.by_site { site } else { 0 }, word)).or_default() += sums;
        }
    }

    fn page(&self, index: &ChainIndex) -> io::Result<TurnoverPage> {
        let mut page = TurnoverPage { height: self.height, ..TurnoverPage::default() };
        for (&(period, site, word), sums) in &self.found {
            let site = *index.nodes.get(usize::from(site)).ok_or_else(unreadable)?;
            page.add(period, self.query.by_site.then_some(site), word, *sums);
        }
        Ok(page)
    }
}

impl ChainIndex {
    /// Returns the sums of some subjects in a summary, each with the beginning of its quarter.
    fn sums_of(&self, summary: &Summary, wanted: Range<Subject>) -> io::Result<Vec<(Subject, u64, Turnover)>> {
        let mut low = summary.first_sum;
        let mut high = summary.end;
        while high - low > SUMS_WINDOW {
            let middle = low.midpoint(high);
            match self.row_at(middle)? {
                Row::Sums(_, SumsRow::Sum { subject, .. }) if subject < wanted.start => low = middle,
                _ => high = middle,
            }
        }
        let mut found = Vec::new();
        for start in (low..summary.end).step_by(SUMS_WINDOW as usize) {
            for row in self.rows_in(start..start + SUMS_WINDOW)? {
                match row {
                    Row::Sums(_, SumsRow::Sum { subject, quarter, sums }) if subject < wanted.end => {
                        let time_ms = quarter.saturating_mul(QUARTER_MS);
                        found.extend(wanted.contains(&subject).then_some((subject, time_ms, sums)));
                    }
                    _ => return Ok(found),
                }
            }
        }
        Err(unreadable())
    }

    fn newest_entries_of_parts(&self, account: u32) -> Vec<Cursor> {
        let parts = self.accounts.nth(account as usize).into_iter().flat_map(|(name, _)| self.parts_of(name));
        parts.filter_map(|part| self.newest_entry(self.accounts.number(part)?)).collect()
    }

    /// Moves cursors back through a stretch, and returns the transfers of each in their order.
    fn transfers_of(&self, parts: &mut [Cursor], stretch: Range<u64>) -> io::Result<Vec<BareTransfer>> {
        let mut transfers = Vec::new();
        for part in parts {
            self.rewind(part, |at| at.position >= stretch.end)?;
            while part.at.number > 0 && part.at.position >= stretch.start {
                let entry = self.bare_entry(*part)?;
                if let Movement::Transfer(transfer) = entry.movement {
                    transfers.push(transfer);
                }
                part.at = entry.previous;
            }
        }
        transfers.reverse();
        Ok(transfers)
    }
}
