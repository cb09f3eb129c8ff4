//! Tracks the *hindered* accounts: those whose sweep after expiry, or whose periodic refill, has failed. The node's
//! status reports them (F4).

use std::collections::{BTreeMap, BTreeSet};

use super::{Chore, LoadsEnd};
use crate::ledger::chain::accounts::Place;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{DueWork, Overdue, OverdueReason};

/// The most accounts that a status lists for a repair (E8), for a confirmation (C10), and for a new refill (C17).
const LISTED_MAX: usize = 100;

/// The hindered accounts. Each kind of problem has its own table, so that a frequent kind cannot hide a rare one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Hindered {
    sweeps: BTreeMap<Place, OverdueReason>,
    /// The `sweeps` that wait for sites, each with the time since which the sites must be heard (G3).
    awaiting_sites: BTreeMap<Place, LoadsEnd>,
    refills: BTreeMap<Place, OverdueReason>,
    /// Refills with `up_to` whose source is empty.
    spent_sources: BTreeMap<Place, OverdueReason>,
    /// Refills whose next time is more than two periods ahead.
    late_refills: BTreeSet<Place>,
    /// Accounts whose expiry date was computed from a wrong clock.
    wrong_terms: BTreeSet<Place>,
    /// Expired accounts that owe more than they have.
    debtors: BTreeSet<Place>,
    /// Successors that lack the date of the card that a limited site has replaced.
    unconfirmed: BTreeSet<Place>,
}

impl Hindered {
    pub(super) fn insert(&mut self, local: &LocalBank, chore: Chore, why: OverdueReason) {
        let is_up_to = |at| local.refill_of(local.bank.balances().name_at(at)).is_some_and(|refill| refill.up_to);
        match (chore, why) {
            (Chore::Refill(at), OverdueReason::NextTooLate) => _ = self.late_refills.insert(at),
            (Chore::Refill(at), OverdueReason::SourceEmpty) if is_up_to(at) => _ = self.spent_sources.insert(at, why),
            (Chore::Refill(at), _) => _ = self.refills.insert(at, why),
            (Chore::Sweep(at), OverdueReason::WrongTerm) => _ = self.wrong_terms.insert(at),
            (Chore::Sweep(at), OverdueReason::OwesAdvance) => _ = self.debtors.insert(at),
            (Chore::Sweep(at), OverdueReason::Unconfirmed) => _ = self.unconfirmed.insert(at),
            (Chore::Sweep(at), _) => _ = self.sweeps.insert(at, why),
            (Chore::PassDate(_), _) => {}
        }
    }

    pub(super) fn insert_awaiting_sites(&mut self, at: Place, since: LoadsEnd) {
        self.sweeps.insert(at, OverdueReason::SiteNotHeard);
        self.awaiting_sites.insert(at, since);
    }

    /// Returns the latest times since which a sweep needs all sites to be heard, and only some of them.
    pub(super) fn sites_awaited_since(&self) -> impl Iterator<Item = LoadsEnd> {
        [true, false].into_iter().filter_map(|is_for_all| {
            let ends = self.awaiting_sites.values().filter(|end| end.is_for_all_sites == is_for_all);
            ends.max_by_key(|end| end.ms).copied()
        })
    }

    pub(super) fn remove(&mut self, chore: Chore) {
        match chore {
            Chore::Sweep(at) => {
                self.sweeps.remove(&at);
                self.awaiting_sites.remove(&at);
                self.wrong_terms.remove(&at);
                self.debtors.remove(&at);
                self.unconfirmed.remove(&at);
            }
            Chore::Refill(at) => {
                self.refills.remove(&at);
                self.spent_sources.remove(&at);
                self.late_refills.remove(&at);
            }
            Chore::PassDate(_) => {}
        }
    }

    /// Returns true if the sweep of an account has failed, or has left a debt, and so will be tried again.
    pub(super) fn has_sweep(&self, at: Place) -> bool {
        self.sweeps.contains_key(&at) || self.debtors.contains(&at)
    }

    pub(super) fn len(&self) -> usize {
        let mistimed = self.late_refills.len() + self.wrong_terms.len() + self.debtors.len();
        self.sweeps.len() + self.refills.len() + self.spent_sources.len() + self.unconfirmed.len() + mistimed
    }

    /// Returns the successors whose replacements a status lists.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = Place> {
        self.unconfirmed.iter().copied().take(LISTED_MAX)
    }

    /// Returns the accounts whose refills a status lists, because they cannot follow a replaced card.
    pub(super) fn stranded(&self) -> impl Iterator<Item = Place> {
        self.refills.iter().filter(|(_, why)| **why == OverdueReason::Replaced).map(|(at, _)| *at).take(LISTED_MAX)
    }

    /// Returns true if a refill is due, and waits for its source.
    pub(super) fn has_due_refills(&self) -> bool {
        !self.refills.is_empty() || !self.spent_sources.is_empty()
    }

    /// Returns the part of a status that is about these accounts.
    pub(super) fn report(&self, local: &LocalBank) -> DueWork {
        let name = |at: &Place| local.bank.balances().name_at(*at);
        let late_refills = self.late_refills.iter().map(|at| (name(at), OverdueReason::NextTooLate));
        let wrong_terms = self.wrong_terms.iter().map(|at| (name(at), OverdueReason::WrongTerm));
        let ends = wrong_terms.chain(self.debtors.iter().map(|at| (name(at), OverdueReason::OwesAdvance)));
        let unconfirmed = self.unconfirmed.first().map(|at| (name(at), OverdueReason::Unconfirmed));
        let listed_sweeps = self.wrong_terms.len() + self.debtors.len() + self.unconfirmed.len();

        let overdue = |hindered: &BTreeMap<Place, OverdueReason>, listed_count: usize, first_listed| Overdue {
            count: (hindered.len() + listed_count) as u64,
            example: hindered.first_key_value().map(|(at, why)| (name(at), *why)).or(first_listed),
        };
        DueWork {
            sweeps: overdue(&self.sweeps, listed_sweeps, ends.clone().next().or(unconfirmed)),
            refills: overdue(&self.refills, self.late_refills.len(), late_refills.clone().next()),
            spent_sources: overdue(&self.spent_sources, 0, None),
            // Debts come last, because a repair may not clear them, and they must not crowd out the other accounts.
            mistimed: late_refills.chain(ends).take(LISTED_MAX).collect(),
            ..DueWork::default()
        }
    }
}

/// The test clock of a demo.
impl Hindered {
    pub(super) fn contains(&self, chore: Chore) -> bool {
        match chore {
            Chore::Sweep(at) => self.has_sweep(at) || self.wrong_terms.contains(&at) || self.unconfirmed.contains(&at),
            Chore::Refill(at) => {
                self.refills.contains_key(&at)
                    || self.spent_sources.contains_key(&at)
                    || self.late_refills.contains(&at)
            }
            Chore::PassDate(_) => false,
        }
    }

    /// Returns all hindered accounts with their reasons.
    pub(super) fn list(&self, local: &LocalBank) -> Vec<crate::ledger::BlockedChore> {
        let blocked = |is_refill, (at, reason): (&Place, &OverdueReason)| {
            let account = local.bank.balances().name_at(*at);
            crate::ledger::BlockedChore { account, is_refill, reason: *reason }
        };

        let wrong_terms = self.wrong_terms.iter().map(|at| (at, &OverdueReason::WrongTerm));
        let debtors = self.debtors.iter().map(|at| (at, &OverdueReason::OwesAdvance));
        let unconfirmed = self.unconfirmed.iter().map(|at| (at, &OverdueReason::Unconfirmed));
        let sweeps = self.sweeps.iter().chain(wrong_terms).chain(debtors).chain(unconfirmed);

        let late_refills = self.late_refills.iter().map(|at| (at, &OverdueReason::NextTooLate));
        let refills = self.refills.iter().chain(&self.spent_sources).chain(late_refills);
        sweeps.map(|sweep| blocked(false, sweep)).chain(refills.map(|refill| blocked(true, refill))).collect()
    }
}
