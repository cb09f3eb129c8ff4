//! Finds the most that a site would approve while some other sites are unreachable (A14). Changes nothing.
//!
//! For example, a card has 30 at a connected site, and 50 at one that is down. This site has none of its funds, and
//! lends up to 20. It would fetch the 30 and lend the 20, so the card can pay 50.
//!
//! One calculation tells a pending order whether those 30 are worth waiting for, and a refused one what it could have
//! paid. A *bill* lists the accounts that may pay one *leg* of an order, and a *division* has the amount of each.

use std::collections::BTreeSet;

use super::{DividedOrder, Plan, PlannedLeg};
use crate::ledger::node::home::advances::{Funding, LocalFunds, OverdraftVerdict};
use crate::ledger::node::home::paying::AdmittedOrder;
use crate::ledger::node::home::paying::bill::{Bill, Division, ZeroTransfers, divide};
use crate::ledger::node::home::paying::rules::Judge;
use crate::ledger::{Leg, Obstacle, Split};
use crate::types::{AccountId, Amount, NodeId, sum};

impl Judge<'_> {
    /// Returns true if an order would be approved with more than now, once the connected sites have sent their funds
    /// and the float has added its advances.
    pub(super) fn can_borrow_rest_after_fetching(&self, divided: &DividedOrder<'_>) -> bool {
        let DividedOrder { bills, here, missing, last_not_heard, .. } = divided;
        if missing.is_some() {
            return false;
        }

        let paid_now = || self.lend_now(bills).map_or(here.total(0), |funding| funding.division.total(0));
        let is_better = |Funding { division, .. }: Funding| division.short.is_none() && division.total(0) > paid_now();

        // A site that hangs still counts as connected, but has missed the last collection.
        let mut silent_sets = [Some(self.links.unheard()), *last_not_heard].into_iter().flatten();
        silent_sets.any(|silent| self.lend_after_fetching(bills, silent).is_some_and(is_better))
    }

    /// Returns the largest amount for which the leg at this position would be approved, after its order was refused
    /// because the sites in `not_heard` did not respond.
    ///
    /// Tills offer this amount as a partial payment, so the result is `None` if it would be the whole price. That
    /// happens if a refusal is repeated after funds have arrived. The client's `most` needs no check, because an order
    /// whose payers could pay more than that is refused for this reason first.
    pub(in crate::ledger::node::home::paying) fn payable(
        &self,
        legs: &[Leg],
        position: usize,
        not_heard: &BTreeSet<NodeId>,
    ) -> Option<Amount> {
        let order = AdmittedOrder::new(legs);
        let Ok(bills) = self.make_bills(&order) else { return Some(Amount::ZERO) };
        let price = legs[position].payment.request.amount;

        // If the connected sites have the whole price, they have failed to send it, and so they do not count either.
        [self.unreachable_sites(not_heard), self.other_sites().collect()].iter().find_map(|silent| {
            let Funding { division, .. } = self.expected_funding(&bills, silent);
            let funded = division.total(position);
            let lacks_funds = division.is_partial && funded < price;
            lacks_funds.then(|| self.reduce_to_daily_limits(legs, position, funded, silent))
        })
    }

    /// Returns the funding with which an order ends if the `silent` sites send nothing. As in an attempt, the funds
    /// within reach come first, then advances alone, and then both.
    fn expected_funding(&self, bills: &[Bill<'_>], silent: &BTreeSet<NodeId>) -> Funding {
        let free = |payer| self.funds_after_fetching(bills, payer, silent).free;
        let fetched = Funding::from(divide(self.local, bills, free));
        if !fetched.division.is_partial {
            return fetched;
        }

        let without_fetching = self.lend_now(bills).filter(|funding| !funding.division.is_partial);
        without_fetching.or_else(|| self.lend_after_fetching(bills, silent)).unwrap_or(fetched)
    }

    /// Lends what the payers of an order lack at this site.
    pub(super) fn lend_now(&self, bills: &[Bill<'_>]) -> Option<Funding> {
        self.floats.lend_shortfall(self.local, bills, |payer| LocalFunds::now(self.local, payer))
    }

    /// Lends what the payers of an order lack at this site out of an overdraft (A15).
    pub(super) fn overdraw(&self, divided: &DividedOrder<'_>) -> OverdraftVerdict {
        if divided.missing.is_some() {
            return OverdraftVerdict::Denied(None);
        }
        self.lend_overdraft(&divided.bills, &divided.here, |_| Amount::ZERO)
    }

    /// Returns why a leg that was refused for lack of funds got no overdraft, although its limits would allow one.
    pub(in crate::ledger::node::home::paying) fn obstacle_to_overdraft(&self, leg: &Leg) -> Option<Obstacle> {
        if leg.payers().all(|payer| self.floats.overdraft_of(self.local, payer.request.from).is_none()) {
            return None;
        }

        let order = AdmittedOrder::new(std::slice::from_ref(leg));
        let divided = self.divide_order(self.make_bills(&order).ok()?, None);
        match self.overdraw(&divided) {
            _ if divided.can_pay() => None,
            OverdraftVerdict::Granted(_) => None,
            // A retry gets its refusal without a search.
            OverdraftVerdict::NeedsLastDebits => Some(Obstacle::EmptyAccount),
            OverdraftVerdict::Denied(obstacle) => obstacle,
        }
    }

    /// Lends the amount that the `short` division of an order lacks. `repaid` returns how much of its debts at this
    /// site a payer has repaid by then.
    fn lend_overdraft(
        &self,
        bills: &[Bill<'_>],
        short: &Division,
        repaid: impl Fn(AccountId) -> Amount,
    ) -> OverdraftVerdict {
        // A lost refill is repeated as a payment of a fixed amount, but refills never overdraw (R19).
        let request = bills[0].leg.payment.request;
        if self.ids.repetitions.is_refill(request.from, request.id) {
            return OverdraftVerdict::Denied(None);
        }

        let is_repeated = self.ids.repetitions.repeated_ms(request.from, request.id).is_some();
        self.floats.overdraw(self.local, bills, short, is_repeated, repaid)
    }

    /// Returns true if an order passes with a division by the funds of all but the `silent` sites, if need be with an
    /// overdraft. Only then are those funds worth fetching.
    pub(super) fn is_enough(&self, bills: &[Bill<'_>], division: &Division, silent: &BTreeSet<NodeId>) -> bool {
        if division.short.is_none() {
            return true;
        }

        // An overdraft only replaces a refusal, so it must not delay an order that funds at silent sites would back.
        let repaid = |payer| self.funds_after_fetching(bills, payer, silent).repaid;
        let is_backed = || self.lend_now(bills).is_some_and(|funding| funding.division.short.is_none());
        !self.lend_overdraft(bills, division, repaid).is_denied() && !(bills[0].leg.manner.is_alone && is_backed())
    }

    /// Lends what the payers of an order will lack when all sites but the `silent` ones have sent their funds.
    fn lend_after_fetching(&self, bills: &[Bill<'_>], silent: &BTreeSet<NodeId>) -> Option<Funding> {
        self.floats.lend_shortfall(self.local, bills, |payer| self.funds_after_fetching(bills, payer, silent))
    }

    /// Returns the funds of a payer at this site, once all sites but the `silent` ones have sent theirs.
    fn funds_after_fetching(&self, bills: &[Bill<'_>], payer: AccountId, silent: &BTreeSet<NodeId>) -> LocalFunds {
        let local = self.local;

        // Money that the log moves to a silent site cannot come back.
        let silent_parts = local.usable_parts(payer).filter(|(part, _)| silent.contains(&local.bank.home_of(*part)));
        let gone = sum(silent_parts.map(|(part, _)| local.book.rebalanced(part)));
        let without = |sites: &BTreeSet<NodeId>| local.whole_spendable(payer, sites).saturating_sub(gone);

        let not_asked = silent.iter().copied().chain([local.me]).collect();
        let most = without(silent).max(local.spendable(payer).unwrap_or_default());
        LocalFunds {
            free: self.reachable(bills, payer, silent).min(most),
            repaid: without(&not_asked).min(local.owed_by(payer)),
        }
    }

    /// Returns the largest amount up to `funded` with which a leg fits into the daily limits of this site (T3).
    fn reduce_to_daily_limits(
        &self,
        legs: &[Leg],
        position: usize,
        funded: Amount,
        silent: &BTreeSet<NodeId>,
    ) -> Amount {
        let fits = |units| {
            let mut legs = legs.to_vec();
            legs[position].shares_mut().for_each(|share| share.request.amount = Amount::new(units));
            self.would_fit_daily_limits(&legs, silent)
        };
        if !self.limited.is_limited() || fits(funded.units()) {
            return funded;
        }

        // The cost of an order depends on its kind and on its advances, so search by asking the rule itself.
        let mut fitting = 0;
        let mut too_large = funded.units();
        while too_large - fitting > 1 {
            let middle = fitting.midpoint(too_large);
            if fits(middle) {
                fitting = middle;
            } else {
                too_large = middle;
            }
        }
        Amount::new(fitting)
    }

    fn would_fit_daily_limits(&self, legs: &[Leg], silent: &BTreeSet<NodeId>) -> bool {
        let order = AdmittedOrder::new(legs);
        let Ok(bills) = self.make_bills(&order) else { return false };
        let Funding { division, advances } = self.expected_funding(&bills, silent);

        let planned = |(bill, amounts): (&Bill<'_>, &Vec<Amount>)| PlannedLeg {
            entries: bill.entries(amounts, ZeroTransfers::at_level(self.local.level())),
            facts: Split::default(),
        };
        let legs = bills.iter().zip(&division.amounts).map(planned).collect();
        self.limited.plan_fits_daily_limits(self.local, &Plan { advances, legs })
    }
}
