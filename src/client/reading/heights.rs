//! The heights of the chains of all nodes. A client needs them to continue a list that another client began, because it
//! has not seen the earlier pages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::asking::MoreAnswers;
use crate::client::Client;
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, ReplyBody, State, Status};

/// Time limit for the nodes to report their heights.
const HEIGHTS_WITHIN: Duration = Duration::from_secs(1);

/// The lag from which a node's clock counts as slow, in milliseconds.
const SLOW_CLOCK_MS: u64 = 3_000;

/// The statuses of the nodes that responded.
#[derive(Default)]
pub(crate) struct Heights(BTreeMap<NodeId, Status>);

impl Heights {
    fn highest(&self) -> Option<&Status> {
        self.0.values().max_by_key(|status| status.height)
    }

    /// Returns the node with the longest chain. Among equals, prefers one that is ready, votes, has the most links, and
    /// has no slow clock.
    pub(super) fn longest(&self) -> Option<NodeId> {
        let rank = |status: &&Status| {
            let is_ready = status.state == State::Ready;
            (status.height, is_ready, !status.is_shop(status.node), status.peers_up.len(), self.is_on_time(status))
        };
        // A zombie is catching up, but has a chain to read.
        let is_serving = |status: &&Status| matches!(status.state, State::Ready | State::Zombie);
        self.0.values().filter(is_serving).max_by_key(rank).map(|status| status.node)
    }

    /// Returns the status of the node `at`, or else of the node that can best collect the logs of all sites.
    pub(super) fn settler(&self, at: Option<NodeId>) -> Option<&Status> {
        let rank = |status: &&Status| {
            let is_able = status.state == State::Ready && status.can_settle();
            (is_able, !status.is_shop(status.node), status.peers_up.len(), self.is_on_time(status))
        };
        self.0.values().filter(|status| at.is_none_or(|at| at == status.node)).max_by_key(rank)
    }

    /// Adds to `status` what other voters know about settled logs: their later contacts with absent sites, and their
    /// marks and farewells if its chain includes theirs (V10, V11).
    pub(super) fn add_settled_times(&self, status: &mut Status) {
        let absent = status.unlinked_sites();
        let voters: Vec<_> = self.0.values().filter(|other| !status.is_shop(other.node)).collect();
        for other in &voters {
            let is_included = other.height <= status.height;

            // A voter that is catching up may lack the block which shows that the shop has run since its farewell.
            let has_valid_farewells = is_included && other.state == State::Ready;
            for (site, peer) in status.peers.iter_mut().filter(|(site, _)| absent.contains(site)) {
                let contact = other.last_heard(*site).filter(|last| has_valid_farewells || !last.is_closed);
                peer.last_heard = peer.last_heard.max(contact);
            }

            if is_included && let (Some(levels), Some(others)) = (&mut status.levels, &other.levels) {
                for (site, before_ms) in &others.settled_before_ms {
                    let known_ms = levels.settled_before_ms.entry(*site).or_default();
                    *known_ms = (*known_ms).max(*before_ms);
                }
            }
        }

        // A site that is connected to any voter is running.
        for site in voters.iter().flat_map(|other| &other.peers_up) {
            if let Some(last) = status.peers.get_mut(site).and_then(|peer| peer.last_heard.as_mut()) {
                last.is_closed = false;
            }
        }
    }

    /// Returns the median of the voters' clocks, so that one wrong clock among three changes nothing.
    fn voters_clock_ms(&self) -> Option<u64> {
        let voters = self.0.values().filter(|status| !status.is_shop(status.node));
        let mut clocks_ms: Vec<_> = voters.filter_map(|status| status.clock_ms).collect();
        clocks_ms.sort_unstable();
        clocks_ms.get(clocks_ms.len() / 2).copied()
    }

    /// Returns the latest of a node's time, the voters' and the client's. A node whose own clock is slow would consider
    /// a period running, and date its next sale into it.
    pub(super) fn latest_clock_ms(&self, status: &Status, client_ms: u64) -> u64 {
        status.clock_ms.into_iter().chain(self.voters_clock_ms()).fold(client_ms, u64::max)
    }

    /// Returns false for a node with a slow clock, which dates the marks of all sites too early (V11).
    fn is_on_time(&self, status: &Status) -> bool {
        status.clock_ms.map(|clock_ms| clock_ms.saturating_add(SLOW_CLOCK_MS)) >= self.voters_clock_ms()
    }

    /// Returns the sites whose guesses of the time affect a period. Only a voter itself knows of its own guesses (D7).
    pub(super) fn sites_that_guessed(&self, status: &Status, period_ms: &Range<u64>) -> BTreeSet<NodeId> {
        let voters = self.0.values().filter(|other| !status.is_shop(other.node));
        voters.chain([status]).flat_map(|status| status.sites_that_guessed(period_ms)).collect()
    }

    /// Returns true if the nodes that have responded have links to no others. These may be offline.
    fn is_closed(&self) -> bool {
        self.0.values().flat_map(|status| &status.peers_up).all(|peer| self.0.contains_key(peer))
    }

    /// Returns true if a majority has responded. A node with a new store does not count: it has forgotten its votes.
    pub(super) fn is_of_majority(&self) -> bool {
        // A baby is a node with a new store.
        let voters = self.0.iter().filter(|(_, status)| status.state != State::Baby).map(|(node, _)| node);
        self.highest().is_some_and(|status| status.are_a_majority(voters))
    }

    /// Returns true if no node can have this block, not even one that did not respond.
    fn excludes(&self, block: Height) -> bool {
        let Some(Status { height, homes, heirs, .. }) = self.highest() else { return false };
        let is_of_all = homes.keys().all(|node| self.0.contains_key(node) || heirs.contains_key(node));
        // A majority votes for each block, and each voter has the block before it.
        (block > *height && is_of_all) || (block > height.next() && self.is_of_majority())
    }
}

impl Client {
    /// Asks the voters and the given nodes for their heights, in a third of `deadline` at most.
    /// No later answer is from a shorter chain.
    pub(crate) async fn learn_heights(&self, deadline: Duration) -> Heights {
        // All pages of a till come from the chain of its own site.
        if self.attempt.budget.is_some() { Heights::default() } else { self.read_heights(deadline).await }
    }

    /// Asks the nodes for their heights, and waits only 500 ms for those that the others cannot reach (A7).
    async fn read_heights(&self, deadline: Duration) -> Heights {
        let until = Instant::now() + HEIGHTS_WITHIN.min(deadline / 3);
        let mut heights = Heights::default();
        let nodes = self.nodes(deadline / 3).await.map_or_default(|_| self.directory.central_nodes());
        let ask = |node| self.try_once(node, until, CallBody::Status);
        let take = |node, response| {
            let ReplyBody::Status(status) = response else { return Err(self.unexpected_response(node, "its status")) };
            self.record_height_of(node, status.height);
            heights.0.insert(status.node, status);
            Ok(if heights.is_of_majority() || heights.is_closed() {
                MoreAnswers::Optional
            } else {
                MoreAnswers::Needed
            })
        };
        self.ask_each(nodes.into_iter(), until, ask, take).await;
        heights
    }

    /// Returns true if the bank certainly has no block of this height. A position from before a restore, or from
    /// another bank, may name one.
    pub(crate) async fn lacks_block(&self, height: Height, deadline: Duration) -> bool {
        let known = self.attempt.budget.as_ref().map_or(self.seen(), |budget| budget.signal.now().height);
        height > known && self.read_heights(deadline).await.excludes(height)
    }
}
