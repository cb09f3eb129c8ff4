//! The bank as one node knows it: the settled state, and on top of it the node's unsettled log.
//!
//! Every concern of a home, such as holds or advances, reads a [`LocalBank`], and none changes it. The *seq* of an
//! entry is its number at its home, and the *watermark* of a home is its last settled seq. This file has the log, and
//! the others have:
//!
//! - `places.rs`: which accounts exist, and where they are in the table of balances.
//! - `money.rs`: what an account can spend and what it owes, here and at other sites.
//! - `encumbrances.rs`: open holds, and frozen and closed accounts.
//! - `schedules.rs`: the ends, refills and packs of accounts.
//! - `search.rs`: the entries of the log with a reference, an account or another key.
//! - `level.rs`: the format level that new entries may use.

mod encumbrances;
mod level;
mod money;
mod places;
mod schedules;
mod search;
#[cfg(test)]
mod tests;

use super::Mode;
use super::book::Book;
use crate::ledger::chain::bank::schedules::Schedules;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Bank, Details, Encumbrances, Entry, Extras, Grounds, Operation, Voters};
use crate::types::{AccountId, NodeId, Seq};
pub(super) use places::TransferAccounts;
use search::LogTables;

/// The settled state of the bank, with the unsettled entries of this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LocalBank {
    pub(super) me: NodeId,
    pub(super) voters: Voters,
    pub(super) mode: Mode,
    /// Settled balances of all accounts, as of the last applied block.
    pub(super) bank: Bank,
    /// The unsettled log, and what the accounts of this node can spend.
    pub(super) book: Book,
    /// The open holds and debts of this node's accounts, and the states of all accounts, by the chain and the log.
    pub(super) encumbrances: Encumbrances,
    /// The ends, refills and packs that the log changes.
    unsettled_schedules: Schedules,
    /// The time of this node, by which accounts expire here (E3).
    pub(super) wall_ms: u64,
    log_entries_max: usize,
    /// The format level to which this home raises the chain (L12).
    target_level: Option<u8>,
    tables: IgnoredInEq<LogTables>,
    /// The replacements that the node has not published to its connections yet, each as the old and the new account.
    pub(super) unpublished: IgnoredInEq<Vec<(AccountId, AccountId)>>,
}

impl LocalBank {
    /// Creates the view of node `me`, with an empty log. The node is not ready yet.
    pub(super) fn new(me: NodeId, voters: Voters, bank: Bank, log_entries_max: usize) -> Self {
        let mut local = Self {
            me,
            voters,
            mode: Mode::Serving { is_ready: false, is_paused: false, is_draining: false },
            book: Book::new(me, &bank),
            bank,
            encumbrances: Encumbrances::default(),
            unsettled_schedules: Schedules::default(),
            wall_ms: 0,
            log_entries_max,
            target_level: None,
            tables: IgnoredInEq::default(),
            unpublished: IgnoredInEq::default(),
        };
        local.mark_all_parts_shared();
        local
    }

    /// Returns true if this node is a shop: the bank has named its voters, and this node is none of them. [`Voters`]
    /// calls such a node a site.
    pub(super) fn is_shop(&self) -> bool {
        self.voters.is_shop(self.me)
    }

    /// Returns true if this node approves payments out of the account.
    #[inline]
    pub(super) fn is_home_of(&self, account: AccountId) -> bool {
        self.bank.home_of(account) == self.me
    }

    /// Returns true if the log has room for another entry.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        self.book.len() < self.log_entries_max
    }

    pub(super) fn has_room_for(&self, entries: usize) -> bool {
        self.book.len() + entries <= self.log_entries_max
    }

    /// Returns true if less than half of the log is used.
    pub(super) fn is_log_mostly_free(&self) -> bool {
        self.book.len() < self.log_entries_max.div_ceil(2)
    }

    /// Returns the unsettled entries of this node.
    pub(super) fn log(&self) -> impl ExactSizeIterator<Item = &Operation> {
        self.book.log()
    }

    /// Returns the seq of the first unsettled entry, or of the next entry if there is none.
    pub(super) fn log_first(&self) -> Seq {
        self.bank.watermark(self.me).next()
    }

    /// Returns the seq of the last entry of this node.
    #[inline]
    pub(super) fn last_seq(&self) -> Seq {
        self.bank.watermark(self.me).plus(self.book.len() as u64)
    }

    /// Returns the entry with this seq, if it is unsettled.
    pub(super) fn unsettled_entry(&self, seq: Seq) -> Option<&Operation> {
        self.book.log().nth(usize::try_from(seq.0.checked_sub(self.log_first().0)?).ok()?)
    }

    /// Returns up to `count` unsettled entries from `from` on.
    pub(super) fn log_from(&self, from: Seq, count: usize) -> Vec<Entry> {
        let first = self.log_first();
        let skipped = self.unsettled_before(from);
        let entry =
            |(seq, operation): (u64, &Operation)| Entry { origin: self.me, seq: Seq(seq), operation: *operation };
        (first.0 + skipped as u64..).zip(self.book.log().skip(skipped).take(count)).map(entry).collect()
    }

    /// Returns the times and details of the entries that [`Self::log_from`] returns.
    pub(super) fn extras_from(&self, from: Seq, count: usize) -> Extras {
        let skipped = self.unsettled_before(from);
        self.book.extras().of(self.log_first(), skipped..self.book.len().min(skipped.saturating_add(count)))
    }

    /// Returns the unsettled entries with their details.
    pub(super) fn log_with_details(&self) -> impl Iterator<Item = (&Operation, Option<&Details>)> {
        let seqs = (self.log_first().0..).map(Seq);
        self.book.log().zip(seqs).map(|(operation, seq)| (operation, self.book.extras().details(seq)))
    }

    /// Returns the time and the details of an unsettled entry. Those of settled entries are in the chain.
    pub(super) fn time_and_details_of(&self, seq: Seq) -> (Option<u64>, Option<&Details>) {
        match seq < self.log_first() {
            true => (None, None),
            false => (self.book.extras().time_ms(self.unsettled_before(seq)), self.book.extras().details(seq)),
        }
    }

    /// Returns the number of unsettled entries before this one.
    fn unsettled_before(&self, seq: Seq) -> usize {
        usize::try_from(seq.0.saturating_sub(self.log_first().0)).unwrap_or(usize::MAX).min(self.book.len())
    }

    /// Returns the grounds for refusing a request of `account` now.
    pub(super) fn grounds(&self, account: AccountId, refusal: Refusal) -> Grounds {
        let other_nodes = self.bank.nodes().filter(|node| *node != self.me);
        Grounds::new(refusal, self.bank.height()).with_funds(self.spendable_after_debts(account), other_nodes)
    }
}
