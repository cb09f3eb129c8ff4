//! The rules of `--advance-also` for a till's order whose money is at unreachable sites: it does not wait (A11), and
//! its payers pay in their order (A13). Changes nothing.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. An order that lacks money normally waits for
//! one, to learn what the other sites have. While a customer's own site is down, each of her orders would wait, and
//! learn nothing.

use std::collections::BTreeSet;

use super::{Attempt, DividedOrder, Plan, find_over_limit};
use crate::ledger::Leg;
use crate::ledger::node::home::advances::Funding;
use crate::ledger::node::home::paying::AdmittedOrder;
use crate::ledger::node::home::paying::bill::Division;
use crate::ledger::node::home::paying::rules::Judge;
use crate::types::{AccountId, Amount, NodeId, sum};

impl Judge<'_> {
    /// Returns the entries that pay an order in full, if the connected sites cannot fund it. Refusals and partial
    /// payments get `None`, because a collection may still reveal money for them.
    pub(super) fn plan_without_collection(&self, order: &AdmittedOrder<'_>) -> Option<Plan> {
        let unheard = self.links.unheard();
        let is_sale = |leg: &Leg| leg.price.is_fixed() && !leg.payment.details.is_refund();
        if self.floats.also.is_empty() || unheard.is_empty() || !order.is_alone() || !order.legs.iter().all(is_sale) {
            return None;
        }

        let divided = self.divide_order(self.make_bills(order).ok()?, None);
        if divided.missing.is_some() || find_over_limit(&divided).is_some() || self.has_money_within_reach(&divided) {
            return None;
        }

        // An order needs no advance if the later payers of its list have the whole price here.
        let Funding { division, advances } =
            self.lend_now(&divided.bills).unwrap_or_else(|| divided.here.clone().into());
        if let Some(plan) = self.plan_in_turn(&divided, &division, unheard, Some(unheard)) {
            return Some(plan);
        }

        let is_backed = advances.iter().all(|advance| advance.amount <= self.backing_at(advance.payer, unheard));
        if division.is_partial || division.short.is_some() || !is_backed {
            return None;
        }
        self.plan(&divided, &division, advances, Some(unheard)).approved()
    }

    /// Returns the entries with which the earlier payers of a list borrow before the later ones pay (A13).
    ///
    /// Returns `None` unless that pays the whole price, and an earlier payer pays more than in the `usual` division.
    pub(super) fn plan_in_turn(
        &self,
        divided: &DividedOrder<'_>,
        usual: &Division,
        not_heard: &BTreeSet<NodeId>,
        silent: Option<&BTreeSet<NodeId>>,
    ) -> Option<Plan> {
        // The loans of a limited site use up its daily limit, so it makes as few as possible.
        let has_choice = divided.bills[0].leg.has_choice_of_payers();
        if self.floats.also.is_empty() || self.limited.is_limited() || !has_choice {
            return None;
        }

        let unreachable = self.unreachable_sites(not_heard);
        let backing = |payer| self.backing_at(payer, &unreachable);
        let Funding { division, advances } = self.floats.lend_in_turn(self.local, &divided.bills, backing)?;
        if division.is_partial || division.amounts <= usual.amounts {
            return None;
        }
        self.plan(divided, &division, advances, silent).approved()
    }

    /// Returns the funds of a payer at the `unreachable` sites, less all her debts. Her funds at connected sites do not
    /// count, because only a collection would show that she has just spent them.
    fn backing_at(&self, payer: AccountId, unreachable: &BTreeSet<NodeId>) -> Amount {
        let local = self.local;
        let parts = local.usable_parts(payer).filter(|(part, _)| unreachable.contains(&local.bank.home_of(*part)));

        let funds = sum(parts.map(|(part, at)| local.part_spendable(part, at)));
        funds.saturating_sub(local.known_debts(payer))
    }
}

impl Attempt {
    fn approved(self) -> Option<Plan> {
        if let Self::Approved(plan) = self { Some(plan) } else { None }
    }
}
