//! Decides how long a till's order waits if its money is at sites that are known to be unreachable (A11). Changes
//! nothing.
//!
//! A *collection* gets the unsettled logs of all nodes for the next block. An order that lacks money normally waits for
//! one, to learn what the other sites have. While a customer's own site is down, each of her orders would wait, and
//! learn nothing.

use super::{Attempt, DividedOrder, Plan, find_over_limit};
use crate::ledger::Leg;
use crate::ledger::node::home::advances::Advance;
use crate::ledger::node::home::paying::AdmittedOrder;
use crate::ledger::node::home::paying::bill::Bill;
use crate::ledger::node::home::paying::rules::Judge;
use crate::types::{Amount, sum};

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
        let (with_advances, advances) = self.floats.find_advances(self.local, &divided.bills).unzip();
        let division = with_advances.as_ref().unwrap_or(&divided.here);
        let advances = advances.unwrap_or_default();

        let is_backed = advances.iter().all(|advance| self.is_backed_by_unreachable_sites(advance));
        if division.short.is_some() || division.is_partial || !is_backed {
            return None;
        }

        match self.plan(&divided, division, advances, Some(unheard)) {
            Attempt::Approved(plan) => Some(plan),
            _ => None,
        }
    }

    /// Returns true if the connected sites have a part of an order's price, and advances can cover the rest.
    pub(super) fn can_borrow_rest_after_fetching(&self, divided: &DividedOrder<'_>) -> bool {
        let DividedOrder { bills, anywhere, missing, last_not_heard, .. } = divided;
        let [Bill { leg, .. }] = &bills[..] else { return false };
        if self.floats.also.is_empty() || missing.is_some() || anywhere.short.is_some() {
            return false;
        }

        let price = leg.payment.request.amount;

        // A site that hangs still counts as connected, but has missed the last collection.
        [Some(self.links.unheard()), *last_not_heard].into_iter().flatten().any(|silent| {
            let reachable = sum(divided.payers().map(|payer| self.reachable(bills, payer, silent)));
            let not_asked = silent.iter().copied().chain([self.local.me]).collect();
            let incoming = |payer| self.local.whole_spendable(payer, &not_asked);

            let has_incoming = divided.payers().any(|payer| incoming(payer) > Amount::ZERO);
            has_incoming && reachable < price && price <= self.floats.payable_with(self.local, leg, incoming)
        })
    }

    /// Returns true if the payer's funds at unreachable sites cover an advance and all her debts. Her funds at connected
    /// sites do not count, because only a collection would show that she has just spent them.
    fn is_backed_by_unreachable_sites(&self, advance: &Advance) -> bool {
        let local = self.local;
        let parts = local.usable_parts(advance.payer);
        let unreachable = parts.filter(|(part, _)| self.links.unheard().contains(&local.bank.home_of(*part)));

        let funds = sum(unreachable.map(|(part, at)| local.part_spendable(part, at)));
        sum([advance.amount, local.known_debts(advance.payer)]) <= funds
    }
}
