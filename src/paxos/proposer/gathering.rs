//! Collections that ask only the voters and a few shops (D1).
//!
//! A *collection* is the first phase of Paxos, in which each node sends its log. A *shop* is a site without a vote. If
//! its customer has money at another site (the *giver*), the shop needs the logs of only these two. A *gathering* is a
//! collection that asks no other shop, so the payment does not wait for the slowest of hundreds. It lacks logs, so no
//! request may be refused because of it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Actions, Phase, Proposer, ProposerAction};
use crate::ledger::{ArrivalNumber, Ticket};
use crate::types::{Height, NodeId};

/// The last request of each shop, with the sites that it has asked for money.
type ByShop = BTreeMap<NodeId, (Ticket, BTreeSet<NodeId>)>;

/// The shops that wait for a gathering. Any collection serves them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Gatherings {
    /// Requests that arrived before the current collection began.
    current: ByShop,
    /// Requests that wait for the next collection.
    next: ByShop,
}

impl Gatherings {
    pub(super) fn are_waiting(&self) -> bool {
        !self.next.is_empty()
    }

    /// Assigns the waiting requests to the collection that begins now.
    pub(super) fn begin(&mut self) {
        self.current.append(&mut self.next);
    }

    /// Returns the sites whose logs the current collection needs.
    pub(super) fn sites(&self) -> BTreeSet<NodeId> {
        self.current.iter().flat_map(|(shop, (_, givers))| givers.iter().chain([shop])).copied().collect()
    }

    /// Answers the requests of the current collection, which has ended at this height.
    pub(super) fn end(&mut self, height: Height) -> impl Iterator<Item = ProposerAction> + use<> {
        let ended = std::mem::take(&mut self.current).into_values();
        ended.map(move |(ticket, _)| ProposerAction::Gathered(ticket, height))
    }
}

impl Proposer {
    /// Collects the logs of a shop and of `givers`, at once or after the round in progress.
    pub(crate) fn on_gather(&mut self, ticket: Ticket, shop: NodeId, mut givers: BTreeSet<NodeId>) -> Actions {
        givers.retain(|giver| self.peers.contains_key(giver));
        self.gatherings.next.insert(shop, (ticket, givers));
        if self.phase == Phase::Quiet { self.begin_gathering() } else { Vec::new() }
    }

    /// Returns true if a request here or at a shop waits for the logs of the current collection.
    pub(crate) fn is_awaited(&self) -> bool {
        self.is_needed() || !self.gatherings.current.is_empty()
    }

    pub(super) fn begin_gathering(&mut self) -> Actions {
        self.gatherings.begin();
        // All shops must hear of a new ballot, or they would offer their logs to the previous proposer.
        let only = self.kept().map(|_| self.gatherings.sites().into_iter().chain(self.offers.homes()).collect());
        self.begin_among(ArrivalNumber::default(), only)
    }
}
