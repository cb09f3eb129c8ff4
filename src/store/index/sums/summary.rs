//! Adds up each *stretch* of the file once, and appends its *summary*.
//!
//! A summary has the turnover in each quarter of an hour: of the bank, of each site, and of each account that was busy
//! in the stretch. Other accounts have so few entries there that a question reads those. The rows after the last
//! stretch are the *tail*. All state here is found again in the file, so a start need not restore any.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::io;

use super::entries::{BareTransfer, WINDOW_ROWS, take_window};
use super::row::{Subject, Summary, SumsRow};
use super::unreadable;
use crate::store::index::book::ChainIndex;
use crate::store::index::row::Row;
use crate::types::{Amount, Height, UnitWord};
use crate::wire::client::Turnover;
use crate::wire::turnover::{PaymentCounter, QUARTER_MS};

/// Number of rows from which on the tail gets its summary.
const STRETCH_ROWS: u64 = if cfg!(test) { 1 << 10 } else { 1 << 16 };

/// Number of rows after which a stretch ends with its block. A file of an earlier release gets its summaries in such steps.
const STRETCH_ROWS_MAX: u64 = 4 * STRETCH_ROWS;

/// Number of entries in a stretch from which on an account is busy.
const BUSY_ENTRIES: u8 = 64;

/// The state of the summaries, which is filled at its first use.
#[derive(Default)]
pub(in crate::store::index) struct Summaries {
    newest: Option<Summary>,
    /// A cache by the number of the account, because names are slow to take apart.
    owners: Vec<Option<Owner>>,
}

/// The account that a part belongs to, with its home and the word of its name.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    pub(super) account: u32,
    pub(super) site: u16,
    pub(super) word: Option<UnitWord>,
    /// A hash of the name without its home, which is never stored.
    name_hash: u64,
}

/// Returns true if two accounts have the same name, such as `sales@A` and `sales@B`. A payment between them counts in
/// the turnover of all accounts, but is no sale of either.
pub(super) fn are_namesakes([from, to]: [Owner; 2]) -> bool {
    from.name_hash == to.name_hash
}

impl BareTransfer {
    /// Returns the account whose turnover the transfer is: the payee, or the payer of a refund. Moves, advances,
    /// repayments, sweeps and refills are no turnover (A6). It keeps its word only if the other side has the same.
    pub(super) fn seller(&self, [from, to]: [Owner; 2]) -> Option<Owner> {
        let is_payment = from.account != to.account && self.special.is_none() && self.amount > Amount::ZERO;
        let seller = if self.is_refund { from } else { to };
        let word = if from.word == to.word { seller.word } else { None };
        is_payment.then_some(Owner { word, ..seller })
    }
}

impl ChainIndex {
    /// Returns true if the tail is long enough for a summary.
    pub(super) fn lacks_summary(&mut self) -> io::Result<bool> {
        Ok(self.rows.len() - self.newest_summary()?.stretch_end >= STRETCH_ROWS)
    }

    /// Appends the summary of the next stretch, if one is due. It ends with a block, so that no payment is divided.
    pub(in crate::store::index) fn summarize(&mut self) -> io::Result<()> {
        if !self.lacks_summary()? {
            return Ok(());
        }
        let previous = self.newest_summary()?;
        let first_sum = self.rows.len();
        let start = previous.stretch_end;
        let previous_end = previous.end;
        let limit = start + STRETCH_ROWS_MAX;
        let stretch_end = match self.rows_in(limit..limit + WINDOW_ROWS)?.iter().find_map(Row::height) {
            Some(height) if height < self.height => self.first_row_above(height, limit)?,
            _ => first_sum,
        };
        let mut summary =
            Summary { start, stretch_end, first_sum, previous_end, earliest_ms: u64::MAX, latest_ms: 0, ..previous };
        for ((subject, quarter), sums) in self.add_up(&mut summary)? {
            self.push(&Row::Sums(self.height, SumsRow::Sum { subject, quarter, sums }));
        }
        summary.latest_ever_ms = summary.latest_ever_ms.max(summary.latest_ms);
        summary.end = self.rows.len() + 1;
        self.push(&Row::Sums(self.height, SumsRow::End(summary)));
        self.summaries.newest = Some(summary);
        Ok(())
    }

    /// Returns the sums of a stretch by subject and quarter, and notes its times and advances in `summary`.
    fn add_up(&mut self, summary: &mut Summary) -> io::Result<BTreeMap<(Subject, u64), Turnover>> {
        let mut stretch = summary.start..summary.stretch_end;
        let mut entries = vec![0_u8; self.accounts.len()];
        let mut busy = Vec::new();
        let mut counter = PaymentCounter::default();
        let mut sales = Vec::new();

        while !stretch.is_empty() {
            for transfer in self.transfers_in(take_window(&mut stretch))? {
                summary.earliest_ms = summary.earliest_ms.min(transfer.time_ms);
                summary.latest_ms = summary.latest_ms.max(transfer.time_ms);
                summary.has_advances |= transfer.is_debt();
                let owners = self.owners(&transfer)?;
                for Owner { account, .. } in owners {
                    let count = &mut entries[account as usize];
                    *count = count.saturating_add(1);
                    busy.extend((*count == BUSY_ENTRIES).then_some(Subject::Account(account)));
                }
                if let Some(seller) = transfer.seller(owners) {
                    let entry = counter.count(transfer.id, seller.account, transfer.amount, transfer.is_refund);
                    sales.push((seller, are_namesakes(owners), transfer.time_ms / QUARTER_MS, entry));
                }
            }
        }

        // Each payment is added once, to its narrowest subject. The wider ones are sums of these sums.
        #[allow(clippy::disallowed_types, reason = "the order of a sum does not matter")]
        let mut narrow = foldhash::HashMap::<_, Turnover>::default();
        for (Owner { account, site, word, .. }, is_from_namesake, quarter, entry) in sales {
            let account = (entries[account as usize] >= BUSY_ENTRIES && !is_from_namesake).then_some(account);
            *narrow.entry((account, site, word, quarter)).or_default() += entry.into();
        }
        let mut all = BTreeMap::<_, Turnover>::new();
        for ((account, site, word, quarter), sums) in narrow {
            let wider = [Subject::Bank { word }, Subject::Site { site, word }];
            for subject in wider.into_iter().chain(account.map(Subject::Account)) {
                *all.entry((subject, quarter)).or_default() += sums;
            }
        }

        // A busy account without turnover needs a row, too, or questions would read its entries.
        for subject in busy {
            all.entry((subject, summary.latest_ms / QUARTER_MS)).or_default();
        }
        Ok(all)
    }

    /// Returns the position of the first row from `start` on that belongs to a later block, or the end of the file.
    fn first_row_above(&self, height: Height, start: u64) -> io::Result<u64> {
        let mut rest = start..self.rows.len();
        while !rest.is_empty() {
            let window = take_window(&mut rest);
            if let Some(offset) = self.rows_in(window.clone())?.iter().position(|row| row.height() > Some(height)) {
                return Ok(window.start + offset as u64);
            }
        }
        Ok(rest.end)
    }

    /// Returns the last summary. The first call searches for it backwards. If there is one, it is less than a stretch
    /// before the last seal.
    pub(super) fn newest_summary(&mut self) -> io::Result<Summary> {
        let mut end = self.rows.len();
        let mut sealed = 0;
        while self.summaries.newest.is_none() && end > 0 && end + STRETCH_ROWS + WINDOW_ROWS > sealed {
            let start = end.saturating_sub(WINDOW_ROWS);
            for (position, row) in (start..).zip(self.rows_in(start..end)?) {
                match row {
                    Row::Sums(_, SumsRow::End(summary)) => self.summaries.newest = Some(summary),
                    Row::Seal { .. } => sealed = sealed.max(position),
                    _ => {}
                }
            }
            end = start;
        }
        Ok(*self.summaries.newest.get_or_insert_default())
    }

    pub(super) fn summary_before(&self, summary: &Summary) -> io::Result<Summary> {
        match summary.previous_end.checked_sub(1).map(|position| self.row_at(position)).transpose()? {
            None => Ok(Summary::default()),
            Some(Row::Sums(_, SumsRow::End(previous))) if previous.end == summary.previous_end => Ok(previous),
            Some(_) => Err(unreadable()),
        }
    }

    /// Returns the owners of the debit account and the credit account.
    pub(super) fn owners(&mut self, transfer: &BareTransfer) -> io::Result<[Owner; 2]> {
        let [from, to] = transfer.accounts;
        Ok([self.owner(from)?, self.owner(to)?])
    }

    #[inline]
    pub(super) fn owner(&mut self, part: u32) -> io::Result<Owner> {
        match self.summaries.owners.get(part as usize) {
            Some(Some(owner)) => Ok(*owner),
            _ => self.find_owner(part).ok_or_else(unreadable),
        }
    }

    fn find_owner(&mut self, part: u32) -> Option<Owner> {
        let (name, _) = self.accounts.nth(part as usize)?;
        let whole = self.whole_of(name);
        let word = UnitWord::of(name);
        let owner = Owner {
            account: if whole == name { part } else { self.accounts.number(whole)? },
            site: self.nodes.iter().position(|node| *node == whole.home())?.try_into().ok()?,
            word,
            name_hash: foldhash::quality::FixedState::default().hash_one(whole.name()),
        };
        self.summaries.owners.resize(self.accounts.len(), None);
        // An ordinary account with the name of a remote part can still become one (S1).
        self.summaries.owners[part as usize] = (!whole.is_remote_part()).then_some(owner);
        Some(owner)
    }
}
