//! Collections that ask only the voters and a few shops (D1).
//!
//! A *collection* is the first phase of Paxos, in which each node sends its log. A *shop* is a site without a vote. If
//! its customer has money at another site (the *giver*), the shop needs the logs of only these two. A *gathering* is a
//! collection that asks no other shop, so the payment does not wait for the slowest of hundreds. It lacks logs, so no
//! request may be refused because of it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Actions, INTERIM_TICKET, Phase, Proposer, ProposerAction};
use crate::ledger::{ArrivalNumber, Ticket};
use crate::types::{Height, NodeId};

/// A request for a gathering.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Gathering {
    pub(super) ticket: Ticket,
    /// The sites whose logs it needs.
    pub(super) sites: BTreeSet<NodeId>,
}

/// The last request of each shop.
type ByShop = BTreeMap<NodeId, Gathering>;

/// The shops that wait for a gathering. Any collection serves them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Gatherings {
    /// Requests that arrived before the current collection began.
    current: ByShop,
    /// Requests that wait for the next collection.
    next: ByShop,
}

impl Gatherings {
    /// Adds a request to the next collection. It takes the place of the shop's previous one, and keeps its sites.
    pub(super) fn queue(&mut self, shop: NodeId, mut request: Gathering) {
        request.sites.extend(self.next.remove(&shop).into_iter().flat_map(|previous| previous.sites));
        self.next.insert(shop, request);
    }

    /// Assigns the waiting requests to the collection that begins now.
    pub(super) fn begin(&mut self) {
        self.current.append(&mut self.next);
    }

    /// Returns the sites whose logs the current collection needs.
    pub(super) fn sites(&self) -> BTreeSet<NodeId> {
        self.current.values().flat_map(|request| &request.sites).copied().collect()
    }

    /// Answers the requests of the current collection, which has ended at this height.
    pub(super) fn end(&mut self, height: Height) -> impl Iterator<Item = ProposerAction> + use<> {
        let ended = std::mem::take(&mut self.current).into_values();
        ended.map(move |request| ProposerAction::Gathered(request.ticket, height))
    }
}

impl Proposer {
    /// Collects the logs of a shop and of `givers`, at once or after the round in progress.
    pub(crate) fn on_gather(&mut self, ticket: Ticket, shop: NodeId, mut givers: BTreeSet<NodeId>) -> Actions {
        givers.retain(|giver| self.peers.contains_key(giver));
        givers.insert(shop);
        let request = Gathering { ticket, sites: givers };
        if ticket == INTERIM_TICKET {
            self.queue_interim(request);
        } else {
            self.queue_or_postpone(shop, request);
        }
        if self.phase == Phase::Quiet { self.begin_waiting_gathering() } else { Vec::new() }
    }

    pub(super) fn is_gathering_due(&self) -> bool {
        !self.shops.gatherings.next.is_empty() || !self.shops.slow.to_ask.is_empty()
    }

    /// Returns true if a request here or at a shop waits for the logs of the current collection.
    pub(crate) fn has_waiting_requests(&self) -> bool {
        self.is_needed() || !self.shops.gatherings.current.is_empty()
    }

    /// Starts a gathering if one is due.
    pub(super) fn begin_waiting_gathering(&mut self) -> Actions {
        if self.is_gathering_due() { self.begin_gathering() } else { Vec::new() }
    }

    pub(super) fn begin_gathering(&mut self) -> Actions {
        self.shops.gatherings.begin();
        // A slow shop need not send again what it has offered (D10).
        let offering = self.offers.homes().filter(|home| !self.shops.slow.contains(*home));
        // All shops must hear of a new ballot, or they would offer their logs to the previous proposer.
        let only = self.usable_ballot().map(|_| self.shops.gatherings.sites().into_iter().chain(offering).collect());
        self.begin_collection_among(ArrivalNumber::default(), only)
    }
}
