//! Keeps a shop on a slow connection from delaying the gatherings of other shops (D10).
//!
//! The proposer runs one round at a time, so a round that waited for a slow shop would hold up all others. Instead, a
//! request that needs such a shop's log is *postponed*: a gathering sends the PREPARE, and ends without the answer. The
//! late PROMISE is kept like an offer, and a further gathering puts its log into a block and answers the request.

use std::collections::BTreeSet;
use std::time::Duration;

use super::gathering::Gathering;
use super::{Actions, Phase, Proposer, ProposerAction};
use crate::ledger::Ticket;
use crate::paxos::message::Promise;
use crate::paxos::roles::Distance;
use crate::types::{CollectionNumber, NodeId};

/// A shop is slow if its answers may take longer than this.
const SLOW_ABOVE: Duration = Duration::from_millis(200);

/// Time between two checks of postponed requests. A waiting shop turns to another voter after half a second without
/// PREPARE.
pub(crate) const SLOW_SHOPS_TICK: Duration = Duration::from_millis(400);

/// Number of ticks after which a gathering waits for the missing logs after all. In a busy bank, each PREPARE may be
/// overtaken by the block for its height, and then gets no PROMISE.
pub(super) const TICKS_MAX: u32 = 10;

/// The ticket of an *interim* gathering, which serves the other payments of a shop whose SETTLE has no answer yet. No
/// SETTLE has this ticket, so the end of the gathering is reported to nobody.
pub(in crate::paxos) const INTERIM_TICKET: Ticket = Ticket { batch: u64::MAX - 1, index: u32::MAX };

/// Returns true if a missing log is requested again after this number of ticks. The pauses double, because each answer
/// is another copy of the log on a slow connection.
///
/// The repetitions come after 0.4, 1.2 and 2.8 s.
pub(super) fn is_time_to_ask_again(ticks: u32) -> bool {
    (ticks + 1).is_power_of_two()
}

/// The slow shops, and the requests that wait for their logs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SlowShops {
    members: BTreeSet<NodeId>,
    postponed: Vec<Postponed>,
    /// The shops that get the PREPARE of the next collection, which does not wait for them.
    pub(super) to_ask: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Postponed {
    requester: NodeId,
    /// The request without its slow sites.
    rest: Gathering,
    /// The slow sites whose logs have not arrived.
    missing: BTreeSet<NodeId>,
    /// The last collection before the request. Logs for that one may lack the money that was asked for since.
    after: CollectionNumber,
    ticks: u32,
}

impl SlowShops {
    pub(super) fn iter(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().copied()
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.members.contains(&node)
    }

    /// Returns true if a postponed request waits for the log of this shop.
    pub(super) fn is_missing(&self, shop: NodeId) -> bool {
        self.postponed.iter().any(|request| request.missing.contains(&shop))
    }
}

impl Proposer {
    pub(crate) fn on_distance(&mut self, Distance { peer, answers_within }: Distance) {
        if self.voters.is_shop(peer) && answers_within > Some(SLOW_ABOVE) {
            self.shops.slow.members.insert(peer);
        } else {
            self.shops.slow.members.remove(&peer);
        }
    }

    /// Queues a request for the next gathering, or postpones it if it needs slow shops.
    pub(super) fn queue_or_postpone(&mut self, requester: NodeId, mut request: Gathering) {
        // A shop has one request at a time. Beats are independent of each other.
        let is_beat = requester == self.me;
        self.shops.slow.postponed.retain(|earlier| is_beat || earlier.requester != requester);

        let is_slow = |site: &NodeId| self.shops.slow.contains(*site) && self.is_connected(*site);
        let missing: BTreeSet<_> = request.sites.iter().copied().filter(is_slow).collect();
        request.sites.retain(|site| !missing.contains(site));
        if missing.is_empty() {
            self.shops.gatherings.queue(requester, request);
            return;
        }

        if is_beat {
            // The other shops of a beat need not wait.
            let sites = std::mem::take(&mut request.sites);
            self.shops.gatherings.queue(requester, Gathering { sites, ..request });
        }

        self.shops.slow.to_ask.extend(&missing);
        self.shops.slow.postponed.push(Postponed {
            requester,
            rest: request,
            missing,
            after: self.last_collection,
            ticks: 0,
        });
    }

    /// Queues an interim gathering if any request waits for slow shops. Otherwise the shop's SETTLE is answered soon
    /// anyway.
    ///
    /// Its PREPARE also keeps the shop from turning to a second voter, which would compete for the ballot.
    pub(super) fn queue_interim(&mut self, mut request: Gathering) {
        if self.has_postponed_requests() {
            // The shop repeats its messages, so a slow site whose log is on its way is not asked again.
            request.sites.retain(|site| !self.shops.slow.is_missing(*site));
            // Like a beat, it is in the voter's own name, and so replaces the request of no shop.
            self.queue_or_postpone(self.me, request);
        }
    }

    /// Returns true if the SETTLE of another shop waits for the log of this slow one.
    pub(super) fn is_awaited_giver(&self, shop: NodeId) -> bool {
        let mut waiting = self.shops.slow.postponed.iter().filter(|request| request.missing.contains(&shop));
        waiting.any(|request| request.requester != shop && request.requester != self.me)
    }

    /// Returns true if [`Self::on_slow_shops_tick`] must be called after [`SLOW_SHOPS_TICK`].
    pub(crate) fn has_postponed_requests(&self) -> bool {
        !self.shops.slow.postponed.is_empty() || !self.shops.polls.is_empty()
    }

    /// Keeps the log of a PROMISE if a postponed request waits for it. Returns true if a request has all logs now.
    pub(super) fn keep_slow_log(&mut self, from: NodeId, promise: &Promise) -> bool {
        let mut was_missing = false;
        for request in self.shops.slow.postponed.iter_mut().filter(|request| request.after < promise.collection) {
            was_missing |= request.missing.remove(&from);
        }
        // If another voter has the ballot by now, the request is answered without the log, and the shop asks again.
        if was_missing && self.ballots.own.is_some() {
            self.keep_offer(from, promise.clone());
        }
        was_missing && self.resume_postponed()
    }

    /// Handles a PROMISE that arrives between rounds, and completes no postponed request.
    pub(super) fn on_late_promise(&mut self, from: NodeId, promise: Promise) -> Actions {
        // A shop that has only just become slow would be late for one collection after another, so its log is an offer.
        if self.voters.is_shop(from) && !self.shops.slow.contains(from) {
            return self.on_offered(from, promise);
        }
        self.wake_ledger_if_answered()
    }

    /// Asks again for missing logs, and ends waits that have lasted too long.
    pub(crate) fn on_slow_shops_tick(&mut self) -> Actions {
        self.tick_polls();

        let mut postponed = std::mem::take(&mut self.shops.slow.postponed);
        if self.ballots.leader.is_some() {
            // Asking again would take the ballot from another voter. The shops turn to that one after this answer.
            return postponed
                .iter()
                .map(|request| ProposerAction::Gathered(request.rest.ticket, self.height))
                .collect();
        }

        for request in &mut postponed {
            request.ticks += 1;
            request.missing.retain(|shop| self.is_connected(*shop));

            let is_beat = request.requester == self.me;
            if request.ticks >= TICKS_MAX {
                // Nobody waits for a beat, and its shops offer their logs by themselves.
                let missing = std::mem::take(&mut request.missing);
                if !is_beat {
                    request.rest.sites.extend(missing);
                }
            } else if is_time_to_ask_again(request.ticks) {
                self.shops.slow.to_ask.extend(&request.missing);
            }

            if !is_beat && !self.shops.slow.contains(request.requester) {
                // The PREPARE shows the requester that this voter is still at work.
                self.shops.slow.to_ask.insert(request.requester);
            }
        }

        self.shops.slow.postponed = postponed;
        self.resume_postponed();
        if self.phase == Phase::Quiet { self.begin_waiting_gathering() } else { Vec::new() }
    }

    /// Queues the postponed requests that lack no log. Returns true if there are any.
    fn resume_postponed(&mut self) -> bool {
        let mut has_resumed = false;
        for request in self.shops.slow.postponed.extract_if(.., |request| request.missing.is_empty()) {
            self.shops.gatherings.queue(request.requester, request.rest);
            has_resumed = true;
        }
        has_resumed
    }

    pub(super) fn is_connected(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.up && peer.is_admitted)
    }
}

#[cfg(test)]
mod tests;
