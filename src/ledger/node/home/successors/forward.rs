//! Moves the money of replaced accounts: first to their debts, then to their successors (C2, C3).
//!
//! For example, a lost card has 50 at A, and owes 12 to the float of C. If A forwarded all 50, the debt would stay on
//! an empty, frozen card. So A first sends 12 to the card's part at C, which repays the float, and the new card gets
//! 38.
//!
//! The *successor* of an account has taken its place, like a new card for a lost one. A *part* is the money of an
//! account at one site. Each site moves its own parts, by its chain and its log. None waits for a site that is off.

use std::collections::{BTreeMap, BTreeSet};

use super::{is_replaced, last_successor, successor_of};
use crate::ledger::chain::bank::schedules::ScheduleEvent;
use crate::ledger::kind::TransferKind;
use crate::ledger::node::home::advances::DebtCover;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::{Links, LocalBank};
use crate::ledger::{AccountState, Block, Details, LEVEL_WITH_SUCCESSORS, Schedule};
use crate::types::{AccountId, Amount, sum};

/// The most unfinished accounts that are examined after one block. The bound is needed because unpaid debts accumulate
/// over the years.
const RETRIES_MAX: usize = 32;

/// The replaced accounts that may need an entry of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct ForwardQueue {
    /// Accounts to examine at the end of this step.
    due: BTreeSet<AccountId>,
    /// Accounts to examine again: they owe, or their money could not leave.
    unfinished: BTreeSet<AccountId>,
    /// The unfinished account with which the next retry begins.
    next: Option<AccountId>,
    /// The dates to which top-ups have just renewed the `due` accounts (C16).
    renewals: BTreeMap<AccountId, u64>,
}

impl ForwardQueue {
    /// Makes the next unfinished accounts due, in turn.
    pub(in crate::ledger::node::home) fn retry(&mut self) {
        let first = self.next.unwrap_or(AccountId::FIRST);
        let mut in_turn = self.unfinished.range(first..).chain(self.unfinished.range(..first)).copied();
        self.due.extend(in_turn.by_ref().take(RETRIES_MAX));
        self.next = in_turn.next();
    }

    /// Records that the money or the debts of an account have changed, if it is replaced.
    #[inline]
    pub(in crate::ledger::node::home) fn note_if_replaced(&mut self, local: &LocalBank, account: AccountId) {
        if local.encumbrances.has_successors() && successor_of(local, account).is_some() {
            self.due.insert(local.bank.whole_of(account));
        }
    }

    /// Records the renewal in a top-up of a replaced account, until a change of its successor's date overrules it.
    pub(in crate::ledger::node::home) fn note_renewal(&mut self, local: &LocalBank, event: &ScheduleEvent) {
        let account = || local.bank.whole_of(event.part);
        match event.schedule {
            Schedule::Renewal(end_ms) if is_replaced(local, event.part) => {
                let latest_ms = self.renewals.entry(account()).or_default();
                *latest_ms = end_ms.max(*latest_ms);
                self.due.insert(account());
            }
            Schedule::End(_) => self.renewals.retain(|old, _| last_successor(local, *old) != Some(account())),
            _ => {}
        }
    }

    /// Records the renewals that were settled before the replacements of a block, whose sites did not know them. The
    /// date of an unconfirmed replacement follows by other rules (C10).
    pub(in crate::ledger::node::home) fn note_missed_renewals(
        &mut self,
        local: &LocalBank,
        limited: &LimitedSites,
        block: &Block,
    ) {
        if block.level() < LEVEL_WITH_SUCCESSORS || local.bank.expiry_rules().is_empty() {
            return;
        }

        for (entry, ..) in block.entries().filter(|(.., details)| details.is_some_and(|one| one.successor.is_some())) {
            let old = local.bank.whole_of(entry.operation.account());
            let confirmed = Succession::of(local, old).filter(|step| !limited.is_unconfirmed(local, old, step.new));
            if let Some(end_ms) = confirmed.and_then(|step| step.missed_renewal_ms(local)) {
                self.renewals.entry(old).or_insert(end_ms);
                self.due.insert(old);
            }
        }
    }

    /// Drops the renewals of a block if the log has changed the successor's date, because that change is settled later
    /// and so wins. A date that an unsettled replacement has written drops no renewal.
    pub(in crate::ledger::node::home) fn drop_overruled_renewals(&mut self, local: &LocalBank) {
        let is_redated = |new: AccountId| {
            let events =
                local.log_with_details().filter_map(|(entry, details)| ScheduleEvent::of(entry, None, details));
            let mut changes = events.filter(|event| matches!(event.schedule, Schedule::End(_)));
            local.has_unsettled_end(new) && changes.any(|change| local.bank.whole_of(change.part) == new)
        };
        let is_settled = |old: AccountId| local.bank.marks().successors_of(old).next().is_some();
        self.renewals.retain(|old, _| !is_settled(*old) || !last_successor(local, *old).is_some_and(is_redated));
    }

    /// Returns the date to which top-ups have renewed an account since it was last examined.
    pub(in crate::ledger::node::home) fn renewed_ms(&self, old: AccountId) -> Option<u64> {
        self.renewals.get(&old).copied()
    }

    /// Queues all replaced accounts, after the state was recomputed.
    pub(in crate::ledger::node::home) fn note_all_replaced(&mut self, local: &LocalBank) {
        self.due = local.encumbrances.successors().map(|(part, _)| local.bank.whole_of(part)).collect();
    }

    /// Queues the next unfinished accounts, and the replaced accounts for which a block brings a new debt.
    pub(in crate::ledger::node::home) fn note_replaced_debtors(&mut self, local: &LocalBank, block: &Block) {
        self.retry();
        if !local.encumbrances.has_successors() || local.bank.marks().debts().is_empty() {
            return;
        }

        for (entry, _, details) in block.entries() {
            if TransferKind::of(details) == TransferKind::Advance {
                let (_, debtor, _) = entry.operation.triplet();
                self.note_if_replaced(local, debtor);
            }
        }
    }

    /// Returns true if an account has to be examined.
    #[inline]
    pub(in crate::ledger::node::home) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Removes the next account to examine. [`ForwardQueue::note_examined`] must follow.
    pub(in crate::ledger::node::home) fn pop_due(&mut self) -> Option<AccountId> {
        self.due.pop_first()
    }

    /// Keeps an account for a retry if it still has debts, or money at this site.
    pub(in crate::ledger::node::home) fn note_examined(&mut self, local: &LocalBank, old: AccountId) {
        self.renewals.remove(&old);
        if successor_of(local, old).is_some() && (local.has_debts(old) || !funded_parts(local, old).is_empty()) {
            self.unfinished.insert(old);
        } else {
            self.unfinished.remove(&old);
        }
    }

    /// Returns the replaced accounts of which this site still has free money, each with the account that is to get it.
    pub(in crate::ledger::node::home) fn accounts_to_forward(
        &self,
        local: &LocalBank,
    ) -> impl Iterator<Item = (AccountId, AccountId)> {
        let funded = self.unfinished.iter().filter(|old| !funded_parts(local, **old).is_empty());
        funded.filter_map(|old| Some((*old, Succession::of(local, *old)?.new)))
    }
}

/// A replaced account, and the account that gets its money and pays its debts.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct Succession {
    pub(in crate::ledger::node::home) old: AccountId,
    pub(in crate::ledger::node::home) new: AccountId,
}

impl Succession {
    /// Returns `None` if an account is not replaced, or if its last successor is closed. An expired successor counts,
    /// because the money must be swept with its own (E6).
    pub(in crate::ledger::node::home) fn of(local: &LocalBank, old: AccountId) -> Option<Self> {
        let new = last_successor(local, old)?;
        // Blocks do not check successors (L1).
        let exists = local.usable_place(new).is_some() && local.bank.units().is_one_unit(old, new);
        (exists && local.state_of(new) != AccountState::Closed).then_some(Self { old, new })
    }

    /// Returns the payments out of a `part` of the old account for its debts (C2).
    pub(in crate::ledger::node::home) fn cover_by_old(
        self,
        local: &LocalBank,
        links: &Links,
        part: AccountId,
    ) -> DebtCover {
        DebtCover::new(local, part, self.old, paid_first_by_others(local, links, part))
    }

    /// Returns the money that the old account still has for paying its own debts. Returns `None` if the successor need
    /// not pay, because there are no debts or the successor is not open.
    pub(in crate::ledger::node::home) fn left_for_debts(self, local: &LocalBank) -> Option<Amount> {
        if !local.has_debts(self.old) || !local.state_of(self.new).is_open() {
            return None;
        }

        let others = local.usable_parts(self.old).filter(|(part, _)| local.owed_by(*part) == Amount::ZERO);
        Some(sum(others.map(|(part, at)| local.part_spendable(part, at))))
    }

    /// Returns the payments out of a `part` of the successor, for the debts that the old account cannot pay with the
    /// money that it has `left` (C3).
    pub(in crate::ledger::node::home) fn cover_by_new(
        self,
        local: &LocalBank,
        links: &Links,
        part: AccountId,
        left: Amount,
    ) -> DebtCover {
        DebtCover::new(local, part, self.old, sum([left, paid_first_by_others(local, links, part)]))
    }

    /// Returns the successor's part at this site, if the money needs it because the successor's home is out of reach.
    pub(in crate::ledger::node::home) fn part_to_open(self, local: &LocalBank, links: &Links) -> Option<AccountId> {
        links.is_out_of_reach(local, local.bank.home_of(self.new)).then(|| self.part_here(local))
    }

    /// Returns the transfer into the successor's part at this site if it has one, and else into the one at its home.
    pub(in crate::ledger::node::home) fn transfer(
        self,
        local: &LocalBank,
        from: AccountId,
        amount: Amount,
    ) -> OwnEntry {
        let here = self.part_here(local);
        let has_part = local.usable_place(here).is_some() && local.bank.whole_of(here) == self.new;
        let details = Details { replaces: Some(local.bank.whole_of(from).into()), ..Details::default() };
        OwnEntry::transfer(from, if has_part { here } else { self.new }, amount).with_details(details)
    }

    fn part_here(self, local: &LocalBank) -> AccountId {
        self.new.at(local.me).unwrap_or(self.new)
    }
}

/// Returns this site's parts of an account that have free money.
pub(in crate::ledger::node::home) fn funded_parts(local: &LocalBank, account: AccountId) -> Vec<AccountId> {
    let parts = local.usable_parts(account).map(|(part, _)| part);
    parts.filter(|part| local.spendable(*part) > Some(Amount::ZERO)).collect()
}

/// Returns the free money of the parts that pay a debt before `own` does: those with smaller names, at reachable sites.
/// Without this order, each part would pay the whole debt, and the surplus could be stuck at an offline shop.
fn paid_first_by_others(local: &LocalBank, links: &Links, own: AccountId) -> Amount {
    let pays_first = |part: AccountId| {
        part < own && local.owed_by(part) == Amount::ZERO && !links.is_out_of_reach(local, local.bank.home_of(part))
    };
    sum(local.bank.parts_of(own).filter(|(part, _)| pays_first(*part)).map(|(part, at)| local.part_spendable(part, at)))
}
