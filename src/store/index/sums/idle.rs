//! Spares a report the lines of *idle* accounts, which have no entry since before its period.
//!
//! A bank never loses an account, so in an old bank nearly all are idle. A report by site needs only the sums of their
//! balances, and a report of the accounts that have moved needs only those whose other parts are not idle.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::index::book::ChainIndex;
use crate::types::{AccountId, NodeId, UnitTable};
use crate::wire::client::{PeriodSums, ReportCall, ReportPage};

/// Number of accounts whose last entry is looked at in one turn.
const TURN_ACCOUNTS: usize = if cfg!(test) { 16 } else { 4_096 };

/// The treatment of idle accounts on one page.
pub(crate) enum IdleAccounts {
    /// Each gets its line.
    Listed,
    /// Their balances are added up by home and unit, under the name of the first such account.
    BySite { units: UnitTable, sums: BTreeMap<(NodeId, usize), (AccountId, i128)> },
    /// Idle accounts are left out, unless they are active at another site or in the log.
    LeftOut(ActiveAccounts),
}

/// The accounts of which a part may have moved.
pub(crate) struct ActiveAccounts {
    /// The accounts of unsettled entries, until they are in `numbers`.
    unsettled: BTreeSet<AccountId>,
    /// The numbers of the whole accounts.
    numbers: BTreeSet<u32>,
    /// The next account to look at.
    next: u32,
}

impl IdleAccounts {
    /// Returns the treatment that a call asks for. `unsettled` are the accounts in the log, if that counts.
    pub(crate) fn of(call: &ReportCall, units: UnitTable, unsettled: BTreeSet<AccountId>) -> Self {
        if call.by_site {
            Self::BySite { units, sums: BTreeMap::new() }
        } else if call.moved {
            Self::LeftOut(ActiveAccounts { unsettled, numbers: BTreeSet::new(), next: 0 })
        } else {
            Self::Listed
        }
    }

    /// Searches for the accounts with an entry from `first_row` on, for one turn. Returns true if there is more to do.
    pub(super) fn prepare(&mut self, index: &ChainIndex, first_row: u64) -> bool {
        let Self::LeftOut(active) = self else { return false };
        let number_of_whole = |part| index.accounts.number(index.whole_of(part));
        for _ in 0..TURN_ACCOUNTS {
            let part = if let Some(part) = active.unsettled.pop_first() {
                Some(part)
            } else if let Some((part, account)) = index.accounts.nth(active.next as usize) {
                active.next += 1;
                (account.last() >= first_row).then_some(part)
            } else {
                return false;
            };
            active.numbers.extend(part.and_then(number_of_whole));
        }
        // Each page repeats this search, which does not pay if few accounts are idle.
        if active.numbers.len() > TURN_ACCOUNTS.max(index.accounts.len() / 8) {
            *self = Self::Listed;
        }
        true
    }

    /// Adds the balance of an idle part of `whole` to the page, as far as the report needs it.
    pub(super) fn add(&mut self, index: &ChainIndex, whole: AccountId, before: i128, page: &mut ReportPage) {
        match self {
            Self::BySite { units, sums } => {
                sums.entry((whole.home(), units.position_of(whole))).or_insert((whole, 0)).1 += before;
            }
            Self::LeftOut(active) if index.accounts.number(whole).is_some_and(|at| !active.numbers.contains(&at)) => {}
            Self::LeftOut(_) | Self::Listed => page.add(whole, PeriodSums { before, ..PeriodSums::default() }),
        }
    }

    /// Adds the sums by site to a page that ends.
    pub(super) fn end_page(&mut self, page: &mut ReportPage) {
        if let Self::BySite { sums, .. } = self {
            for (account, before) in std::mem::take(sums).into_values() {
                page.add(account, PeriodSums { before, ..PeriodSums::default() });
            }
        }
    }
}
