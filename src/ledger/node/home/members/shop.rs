//! The home of a *shop*, which is a site without a vote. A shop proposes no blocks for its sales: it asks a voter to
//! settle for it, and says which logs it needs (D1). It proposes by itself only to change the bank.
//!
//! This file also decides whether a node goes on without a restart after a block has added a shop (V6).

use std::collections::BTreeSet;

use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::paying::bill::Need;
use crate::ledger::node::home::{ArrivalNumber, Home, HomeAction};
use crate::ledger::{Block, Change};
use crate::types::NodeId;

/// The logs that a shop needs to have settled.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Demand {
    /// Nobody waits, so the log can share a block with those of other shops (D9). This demand gets no answer.
    Routine,
    /// No request waits for another node.
    OwnLog,
    /// The settlement in progress may lack entries for which a customer waits (S13). This demand gets no answer.
    OfferAgain,
    /// The orders from `oldest` to `last` wait for money that the chain shows at reachable sites.
    Money { oldest: ArrivalNumber, last: ArrivalNumber },
    /// Requests up to this one wait for the logs of all nodes.
    AllLogs(ArrivalNumber),
}

impl Demand {
    /// Returns the argument of the [`HomeAction::Settle`] that this demand replaces.
    pub fn last(self) -> Option<ArrivalNumber> {
        match self {
            Self::Routine | Self::OwnLog | Self::OfferAgain => None,
            Self::Money { last, .. } | Self::AllLogs(last) => Some(last),
        }
    }
}

impl Home {
    /// Returns what a voter has to do for a [`HomeAction::Settle`], or `None` if this node proposes by itself.
    #[doc(hidden)]
    pub fn demand(&self, last: Option<ArrivalNumber>) -> Option<Demand> {
        if !self.local.is_shop() || self.has_change_to_propose() {
            return None;
        }
        let Some(last) = last else { return Some(Demand::OwnLog) };

        let is_within_reach = |need: &Need| {
            self.local.spendable(need.account).unwrap_or_default() < need.amount
                && need.amount <= self.local.whole_spendable(need.account, self.links.unheard())
        };
        let oldest = self.pending.oldest_if_all_need(is_within_reach);
        Some(oldest.map_or(Demand::AllLogs(last), |oldest| Demand::Money { oldest, last }))
    }

    /// Like [`Home::collection_done`], for the collection of a voter.
    ///
    /// The voter's collection may have begun before this node voted for its own removal. So it cannot show whether a
    /// change was chosen, and counts as incomplete while one is outstanding (R18).
    #[doc(hidden)]
    pub fn delegation_done(
        &mut self,
        began: ArrivalNumber,
        not_heard: Option<&BTreeSet<NodeId>>,
    ) -> Vec<Effect<HomeAction>> {
        let not_heard = if self.has_change_to_propose() { None } else { not_heard };
        self.collection_done(began, not_heard)
    }

    /// Returns true if a shop's own collection, for a change, has missed shops that a voter would have heard.
    pub(in crate::ledger::node::home) fn has_missed_shops(&self, not_heard: &BTreeSet<NodeId>) -> bool {
        let is_reachable_shop =
            |node: &NodeId| self.local.voters.is_shop(*node) && !self.links.unheard().contains(node);
        self.local.is_shop() && self.has_change_to_propose() && not_heard.iter().any(is_reachable_shop)
    }

    fn has_change_to_propose(&self) -> bool {
        self.is_change_awaited() || self.is_leaving() || self.local.missing_level().is_some()
    }

    /// Returns true if an operator still waits for the collection that makes the requested change.
    pub(in crate::ledger::node::home) fn is_change_awaited(&self) -> bool {
        self.membership.change_ticket().is_some_and(|ticket| self.pending.is_collecting_for(ticket))
    }

    /// Sets whether this process keeps running after a block that adds a shop. If so, the caller must tell the node's
    /// other roles about each new shop.
    #[must_use]
    pub(crate) fn growing(mut self, grows: bool) -> Self {
        self.membership.grows = grows;
        self
    }

    /// Returns the shop that a block adds, if this process goes on after it.
    pub(crate) fn grows_by(&self, block: &Block) -> Option<NodeId> {
        if !self.membership.grows {
            return None;
        }
        block.change().and_then(Change::added_site).map(|addition| addition.node)
    }
}
