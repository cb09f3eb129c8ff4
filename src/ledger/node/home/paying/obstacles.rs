//! Explains refusals to clients (A8, T7).
//!
//! An [`Obstacle`] is a circumstance that has caused a refusal, such as an empty float or a site that is out of reach.
//! The entries of a limited site *wait* when its daily limits are used up, and then other sites do not hear of them.
//! The explanation travels in a [`Split`], among the *facts* of the answer.

use std::collections::BTreeSet;

use super::rules::Judge;
use crate::ledger::node::home::successors::is_replaced;
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::answers::Facts;
use crate::ledger::{Grounds, Leg, Obstacle, Split};
use crate::types::NodeId;

impl Judge<'_> {
    /// Completes the facts of a refusal with the sites that this one does not hear now.
    pub(in crate::ledger::node::home) fn facts_of_refusal(&self, grounds: &Grounds, facts: Split) -> Option<Facts> {
        let facts = self.with_possible_sellers(grounds, facts);
        let facts = self.with_missing_voters(grounds, facts);
        let waiting = self.waiting_sites_behind(grounds, &facts);
        let obstacle = match *grounds.refusal() {
            Refusal::AccountExpired { account: Some(card) } if is_replaced(self.local, card) => {
                Some(Obstacle::Replaced)
            }
            _ => facts.obstacle,
        };
        Facts::new(None, Split { obstacle, waiting, slow: self.slow_sites_behind(grounds), ..facts })
    }

    /// Returns the sites that a refusal has missed although they are connected.
    fn slow_sites_behind(&self, grounds: &Grounds) -> BTreeSet<NodeId> {
        let mut missed = match grounds.refusal() {
            Refusal::InsufficientFunds { not_heard, .. } | Refusal::CutOff { not_heard, .. } => not_heard.clone(),
            _ => BTreeSet::new(),
        };
        missed.retain(|site| !self.links.is_out_of_reach(self.local, *site));
        missed
    }

    /// Returns the sites whose waiting entries may have caused a refusal. If this site's own entries wait, it acts as
    /// if it were offline, so only this site is reported.
    fn waiting_sites_behind(&self, grounds: &Grounds, facts: &Split) -> BTreeSet<NodeId> {
        if self.limited.backlogs().is_empty() {
            return BTreeSet::new();
        }

        let mut missed = match grounds.refusal() {
            Refusal::TooLate => [self.local.me].into(),
            Refusal::UnknownPayment => facts.not_heard.clone(),
            Refusal::InsufficientFunds { not_heard, .. } | Refusal::CutOff { not_heard, .. } => not_heard.clone(),
            Refusal::RefundElsewhere { site } => [*site].into(),
            Refusal::UnknownAccount { account } if facts.obstacle.is_some() => {
                [*account, account.whole()].map(|part| self.local.bank.home_of(part)).into()
            }
            _ => return BTreeSet::new(),
        };

        if self.limited.has_backlog(self.local.me) {
            return [self.local.me].into();
        }
        missed.retain(|site| self.limited.has_backlog(*site));
        missed
    }

    /// Adds the sites that are out of reach to the facts of a refund whose payment is unknown here.
    fn with_possible_sellers(&self, grounds: &Grounds, facts: Split) -> Split {
        if *grounds.refusal() != Refusal::UnknownPayment {
            return facts;
        }

        let not_heard: BTreeSet<_> =
            self.local.bank.nodes().filter(|site| self.links.is_out_of_reach(self.local, *site)).collect();
        Split { obstacle: (!not_heard.is_empty()).then_some(Obstacle::MayBeElsewhere), not_heard, ..facts }
    }

    /// Adds the unreachable voters to the facts of a timeout, if this site has no quorum without them.
    fn with_missing_voters(&self, grounds: &Grounds, facts: Split) -> Split {
        if *grounds.refusal() != Refusal::TooLate || !self.links.is_cut_off(self.local) {
            return facts;
        }

        let voters = self.local.bank.nodes().filter(|node| self.local.voters.include(*node));
        Split { not_heard: voters.filter(|voter| !self.links.has_link(*voter)).collect(), ..facts }
    }

    /// Returns the circumstance of a leg's refusal and the advice for it, by the present state of this site.
    pub(super) fn obstacle_to(&self, leg: &Leg, is_in_group: bool, grounds: &Grounds) -> Split {
        let to_overdraft = || if is_in_group { None } else { self.obstacle_to_overdraft(leg) };
        let total = match *grounds.refusal() {
            Refusal::CutOff { total, .. } => total,
            Refusal::InsufficientFunds { .. } => return Split { obstacle: to_overdraft(), ..Split::default() },
            _ => return Split { obstacle: self.obstacle_to_account(grounds, false), ..Split::default() },
        };

        let obstacle = self.floats.obstacle_to_advance(self.local, leg, is_in_group, total);
        let advice = obstacle.and_then(|obstacle| self.floats.advice(self.local, leg, is_in_group, total, obstacle));
        Split { obstacle: obstacle.or_else(to_overdraft), advice, ..Split::default() }
    }

    /// Returns why an account that is unknown here may exist, or could not be opened. `is_silent` is true if the
    /// account's home has not answered, although its connection may still count as up.
    pub(in crate::ledger::node::home) fn obstacle_to_account(
        &self,
        grounds: &Grounds,
        is_silent: bool,
    ) -> Option<Obstacle> {
        let Refusal::UnknownAccount { account } = *grounds.refusal() else { return None };
        let home = self.local.bank.home_of(account.whole());
        if self.local.is_missing_elsewhere(account) {
            return Some(Obstacle::PayeeSite);
        }
        if self.local.book.is_opening(account.whole()) && self.local.usable_place(account.whole()).is_none() {
            return Some(Obstacle::NewPrefix);
        }

        let is_elsewhere = home != self.local.me && self.local.bank.has_node(home);
        (is_elsewhere && (is_silent || self.links.is_out_of_reach(self.local, home))).then_some(Obstacle::MayBeNew)
    }
}
