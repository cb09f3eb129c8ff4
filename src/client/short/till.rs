//! The defaults of a till's orders (Q1).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::client::OneLeg;
use crate::ledger::Price;
use crate::types::{AccountId, AccountPattern, NodeId};

/// A client that works at one site.
#[derive(Clone, Debug)]
pub(crate) struct Till {
    pub(crate) site: NodeId,
    /// The `parts` of the site in the access file.
    customers: Arc<[AccountPattern]>,
}

impl Till {
    pub(in crate::client) fn new(site: NodeId, customers: &[String]) -> Self {
        Self { site, customers: customers.iter().filter_map(|pattern| pattern.parse().ok()).collect() }
    }

    /// Has the site decide a leg alone, unless the leg says otherwise.
    pub(super) fn complete(&self, leg: &mut OneLeg) {
        // The name of a part has its site.
        if leg.from.iter().any(AccountId::is_remote_part) {
            return;
        }
        leg.site.get_or_insert(self.site);
        // A refill needs the other sites (L17).
        leg.manner.is_alone |= !leg.declines_alone && leg.price != Price::FillTo;
        if leg.is_plain_payment() && leg.from.iter().all(|payer| payer.home() == self.site) {
            self.pay_customers_here(leg);
        }
        // If an account pays itself, both sides name the same part. The site then refuses the leg, as the home would.
        if leg.manner.is_alone && leg.lookup.is_none() && leg.from.iter().any(|payer| payer == leg.to.first()) {
            leg.payee_site = leg.site;
        }
    }

    /// Returns the legs of a group, in which a payment to the payer of a later leg stays at this site. At the payee's
    /// home, the later leg could not spend the money.
    pub(in crate::client) fn fund_later_legs(&self, legs: &[OneLeg]) -> Vec<OneLeg> {
        let mut legs = legs.to_vec();
        let mut later_payers = BTreeSet::new();
        for leg in legs.iter_mut().rev().filter(|leg| leg.site == Some(self.site)) {
            if leg.is_plain_payment() && leg.manner.is_alone && later_payers.contains(&leg.to.first()) {
                self.pay_customers_here(leg);
            }
            later_payers.extend(leg.from.iter());
        }
        legs
    }

    /// Sends what this site pays to customers into their parts at the site.
    pub(super) fn pay_customers_here(&self, leg: &mut OneLeg) {
        let can_get_it = |payee: AccountId| self.is_customer(payee) && payee.at(self.site).is_ok();
        if leg.site == Some(self.site) && leg.to.iter().all(can_get_it) {
            leg.payee_site.get_or_insert(self.site);
        }
    }

    pub(crate) fn is_customer(&self, account: AccountId) -> bool {
        self.matches_parts(account).unwrap_or(!account.is_short())
    }

    /// Returns whether an account is a customer's by the access file, or `None` if that does not say.
    pub(in crate::client) fn matches_parts(&self, account: AccountId) -> Option<bool> {
        (!self.customers.is_empty()).then(|| self.customers.iter().any(|pattern| pattern.matches(account)))
    }
}

impl OneLeg {
    /// Returns true if the till of this site leaves the leg to that site alone. Any other leg must wait for the sites
    /// that it needs, and so has no budget (A10).
    pub(in crate::client) fn is_local_to(&self, site: NodeId) -> bool {
        let is_here = |payer: AccountId| !payer.is_remote_part() || payer.home() == site && self.manner.is_alone;
        !self.declines_alone
            && self.price != Price::FillTo
            && self.site.is_none_or(|named| named == site)
            && self.from.iter().all(is_here)
    }

    /// Returns false for a hold and for the end of a hold, whose payee a till never changes.
    fn is_plain_payment(&self) -> bool {
        !self.kind.is_hold() && !self.details.ends_hold()
    }
}

impl crate::client::AccountChange {
    /// Returns true if a till of this site has asked for a change that must wait for other sites.
    pub(crate) fn asks_for_others_than(&self, site: NodeId) -> bool {
        self.state == Some(crate::ledger::AccountState::Closed) || self.site.is_some_and(|named| named != site)
    }

    /// Returns true if this site can make the change. Any site sets a state or an expiry date, but only the home opens and
    /// refills.
    pub(crate) fn is_local_to(&self, site: NodeId) -> bool {
        let is_refill = self.schedule.as_ref().is_some_and(|new| !matches!(new, crate::ledger::Schedule::End(_)));
        self.account.home() == site || !self.opens && !is_refill && self.account.at(site).is_ok()
    }
}
