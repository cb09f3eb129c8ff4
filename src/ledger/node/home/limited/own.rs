//! Keeps a limited site within its own limits (T3).
//!
//! A *limited site* is a shop for which the voters settle only a certain number of entries, and a certain amount of
//! money, each day. An entry that exceeds a whole day's allowance would block the shop's log for ever, so the shop
//! refuses such requests. When few entries are left, it also stops optional work, and keeps them for sales.
//!
//! The setting `parts` lists the accounts of other homes that may have money at the shop.

use super::LimitedSites;
use super::budget::{Budget, cost};
use crate::ledger::node::home::paying::attempt::{Plan, PlannedEntry};
use crate::ledger::node::home::{Links, LocalBank};
use crate::ledger::{AccountOrder, Action, AllowanceNotice, Details, Request, Schedule};
use crate::types::{AccountId, Amount, sum};

/// A site keeps the last quarter of its entries for sales, and gives no money to other sites then.
const RESERVE_ONE_IN: u64 = 4;

impl LimitedSites {
    /// Returns the limits of this node, if it is a limited site.
    #[inline]
    fn own_budget(&self) -> Option<&Budget> {
        self.own.as_ref()
    }

    #[inline]
    pub(in crate::ledger::node::home) fn is_limited(&self) -> bool {
        self.own_budget().is_some()
    }

    /// Returns true if this is a limited site whose access file allows it no entry.
    pub(in crate::ledger::node::home) fn lacks_own_limits(&self) -> bool {
        self.own_budget().is_some_and(|budget| budget.entries.limit == 0)
    }

    /// Records what a voter has said about the allowances of this site, and about entries that wait.
    pub(in crate::ledger::node::home) fn hear_allowance(
        &mut self,
        local: &LocalBank,
        links: &mut Links,
        notice: &AllowanceNotice,
    ) {
        self.last_seq = Some(notice.last_seq);
        if let Some(budget) = &mut self.own {
            budget.use_at_least(notice.daily_percent);
        }
        self.add_backlogs(local, links, &notice.backlogs);
        if !notice.limited.is_empty() {
            self.remember(local, &notice.limited);
        }
    }

    /// Returns false for a part at this site that `parts` does not allow.
    pub(in crate::ledger::node::home) fn allows_part(&self, local: &LocalBank, account: AccountId) -> bool {
        self.own_budget()
            .is_none_or(|budget| !local.is_home_of(account) || budget.allows(&local.bank, local.me, account))
    }

    /// Returns true if `parts` allows the accounts of a request. A hold can always end.
    pub(in crate::ledger::node::home) fn has_allowed_parts(
        &self,
        local: &LocalBank,
        request: &Request,
        details: Option<&Details>,
    ) -> bool {
        let Some(budget) = self.own_budget() else { return true };

        details.is_some_and(Details::ends_hold)
            || self.allows_part(local, request.from)
                && self.allows_part(local, request.to)
                && budget.allows_entry(&local.bank, local.me, &request.action(details), details)
    }

    /// Returns true if the limits allow an order that opens or changes an account. A limited site may stop a refill but
    /// not set one, and may set an expiry date only when it opens the account (E2, F1).
    pub(in crate::ledger::node::home) fn may_decide_account(&self, local: &LocalBank, order: &AccountOrder) -> bool {
        let Some(budget) = self.own_budget() else { return true };
        let action = &order.operation.action;
        let details = Some(&order.details);

        // A change of an expiry date or a refill is a transfer of 0. If the account is its own payee, there is no rule
        // or refill to change, and a later check gives the more precise refusal.
        let is_change = matches!(action, Action::Transfer { from, to, .. } if from != to);
        (!is_change || order.schedule() == Some(&Schedule::StopRefill))
            && budget.allows_entry(&local.bank, local.me, action, details)
            && cost(&local.bank, action, details) <= budget.daily_for(&local.bank, order.account())
    }

    /// Returns true if a full allowance could settle the entry of a request.
    pub(in crate::ledger::node::home) fn fits_daily_limits(
        &self,
        local: &LocalBank,
        request: &Request,
        details: Option<&Details>,
    ) -> bool {
        self.are_within_limits(
            local,
            std::iter::once_with(|| (request.from, cost(&local.bank, &request.action(details), details))),
        )
    }

    /// Like [`Self::fits_daily_limits`], for a group.
    pub(in crate::ledger::node::home) fn plan_fits_daily_limits(&self, local: &LocalBank, plan: &Plan) -> bool {
        // Voters count any hold of an indebted part, and an earlier advance may be settled before this group.
        let cost_of = |entry: &PlannedEntry| {
            let may_owe = !plan.advances.is_empty() || local.owed_by(entry.request.from) > Amount::ZERO;
            if may_owe { entry.request.amount } else { cost(&local.bank, &entry.action, Some(&entry.details)) }
        };

        let costs = plan.legs.iter().flat_map(|leg| &leg.entries).map(|entry| (entry.request.from, cost_of(entry)));
        self.are_within_limits(local, costs.chain(plan.advances.iter().map(|advance| (advance.payer, advance.amount))))
    }

    /// Returns the portion of a debt's payment that one entry may pay, so that the entry cannot block the log.
    pub(in crate::ledger::node::home) fn portion_of(
        &self,
        local: &LocalBank,
        payer: AccountId,
        amount: Amount,
    ) -> Amount {
        // Without an allowance in this unit, every portion would have to wait.
        let daily = self.own_budget().map(|budget| budget.daily_for(&local.bank, payer));
        daily.filter(|daily| *daily > Amount::ZERO).map_or(amount, |daily| amount.min(daily))
    }

    /// Returns true if entries with these payers and costs together fit into a full day's allowance.
    fn are_within_limits(&self, local: &LocalBank, costs: impl Iterator<Item = (AccountId, Amount)>) -> bool {
        let Some(budget) = self.own_budget() else { return true };

        let mut by_unit = vec![Amount::ZERO; local.bank.units().iter().count()];
        (1..).zip(costs).all(|(count, (payer, cost))| {
            let total = &mut by_unit[local.bank.units().position_of(payer)];
            *total = sum([*total, cost]);
            count <= budget.entries.limit && *total <= budget.daily_for(&local.bank, payer)
        })
    }

    /// Returns the number of further entries that the voters would settle now, or `None` if there is no limit.
    pub(in crate::ledger::node::home) fn entries_left(&self, local: &LocalBank) -> Option<u64> {
        let full = local.bank.watermark(local.me).0.saturating_add(self.own_budget()?.entries.limit);
        Some(self.last_seq.map_or(full, |seq| seq.0).saturating_sub(local.last_seq().0))
    }

    /// Returns false if half of the entries are used, or if entries wait. The other half is kept for sales (E7).
    pub(in crate::ledger::node::home) fn has_entries_for_sweeps(&self, local: &LocalBank) -> bool {
        self.own_budget().is_none_or(|budget| {
            !self.has_backlog(local.me) && self.entries_left(local) > Some(budget.entries.limit / 2)
        })
    }

    /// Returns true if this site can afford an entry for another site, such as a move of money. The reserve keeps a
    /// thief's requests from using up the entries for sales. During a backlog the move would be useless, because it
    /// would wait too.
    pub(in crate::ledger::node::home) fn has_entries_to_spare(&self, local: &LocalBank) -> bool {
        self.own_budget().is_none_or(|budget| {
            !self.has_backlog(local.me) && self.entries_left(local) > Some(budget.entries.limit / RESERVE_ONE_IN)
        })
    }
}
