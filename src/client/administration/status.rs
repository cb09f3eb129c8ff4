//! Reads the state of all nodes, and the messages between them.
//!
//! A node that does not answer delays the result by two seconds after its name is resolved.
//!
//! A *site* is a node without a vote here. A *limited site* is a shop whose key may be stolen, so the client does not
//! *believe* what it says about the bank, unless it was given the address of that site (T4).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use crate::client::Client;
use crate::client::connections::connection::NodeConnection;
use crate::client::error::{ClientError, NodeError};
use crate::ledger::SiteAllowance;
use crate::types::NodeId;
use crate::wire::client::{CallBody, LastHeard, Levels, ReplyBody, SentMessage, State, Status};
use crate::wire::connect::{LOOKUP_WITHIN, is_dial_out};
use crate::wire::members::name_is_used_up;

/// Time limit for the status of a node after its name is resolved. Distant nodes get more time.
pub const STATUS_WITHIN: Duration = Duration::from_secs(2);

/// Time limit for the status of the most distant nodes.
const FAR_WITHIN: Duration = Duration::from_secs(8);

/// Time after which a poll gives up an open connection, which a router may have dropped silently, and opens a new one.
const REUSED_WITHIN: Duration = Duration::from_secs(1);

/// The nodes that are asked for a [`StatusReport`], and the connections that are used.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Survey {
    /// All nodes, over new connections, on which no payment is queued.
    All,
    /// Like `All`, without the shops that only dial out.
    Direct,
    /// All nodes, over the connections that are already open.
    Poll,
}

/// The state of all nodes of a bank.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct StatusReport {
    /// All known nodes; `None` for those that did not answer.
    pub nodes: BTreeMap<NodeId, Option<Status>>,
    /// Addresses without an answer, and the errors.
    pub failed: BTreeMap<String, NodeError>,
    /// Clocks of the nodes that report them.
    pub clocks: BTreeMap<NodeId, ClockLead>,
}

impl StatusReport {
    /// Returns the voters, if a block has named them, according to the node with the longest chain.
    #[doc(hidden)]
    pub fn voters(&self) -> Option<&BTreeSet<NodeId>> {
        let named = self.nodes.values().flatten().filter_map(|status| Some((status.height, status.named_voters()?)));
        named.max().map(|(_, voters)| voters)
    }

    /// Returns the statuses of the nodes that are no limited sites, or all if there are no others (T4).
    pub(crate) fn believed(&self) -> impl Iterator<Item = &Status> {
        let has_others = self.nodes.values().flatten().any(|status| !status.is_limited());
        self.nodes.values().flatten().filter(move |status| !has_others || !status.is_limited())
    }

    /// Replaces what limited sites say about the bank by what the node with the longest chain says.
    fn correct_limited(&mut self, believes: impl Fn(NodeId) -> bool) {
        let Some(bank) = self.believed().max_by_key(|status| status.height).cloned() else { return };
        for status in self.nodes.values_mut().flatten().filter(|status| !believes(status.node)) {
            let overdrafts = status.levels.as_mut().and_then(|levels| levels.overdrafts.take());
            let (mut floats, mut due) = status.levels.take().map_or_default(|levels| (levels.floats, levels.due));
            floats.retain(|float| float.home() == status.node);
            due.retain_names(|account| account.home() == status.node);
            status.levels = bank.levels.clone().map(|levels| Levels { floats, overdrafts, due, rises_to: 0, ..levels });
            status.homes = bank.homes.clone();
            status.heirs = bank.heirs.clone();
            status.voteless = bank.voteless;
            status.peers_up.retain(|peer| *peer == bank.node || bank.peers_up.contains(peer));
            status.peers.retain(|peer, seen| status.peers_up.contains(peer) && seen.newcomer.is_none());
            if status.height > bank.height {
                status.height = bank.height;
                status.tip = bank.tip;
            }
        }
    }

    /// Returns how much of its daily limits a shop has used, according to the voter that reports the most.
    pub(crate) fn allowance_of(&self, site: NodeId) -> Option<&SiteAllowance> {
        let allowances = self.nodes.values().flatten().filter_map(|status| status.allowance_of(site));
        allowances.max_by_key(|allowance| {
            (allowance.waiting, allowance.reason.is_some(), allowance.percent(), allowance.entries.used)
        })
    }

    /// Returns true if the voters are named, and this node is none of them.
    pub(crate) fn is_shop(&self, node: NodeId) -> bool {
        self.voters().is_some_and(|voters| !voters.contains(&node))
    }

    /// Returns the sites without a vote that do not answer, and to which no node has a link. They count as switched off.
    pub(crate) fn sites_off(&self) -> BTreeSet<NodeId> {
        let is_linked = |node: &NodeId| self.nodes.values().flatten().any(|status| status.peers_up.contains(node));
        let silent = self.nodes.iter().filter(|(_, status)| status.is_none()).map(|(node, _)| *node);
        silent.filter(|node| self.is_shop(*node) && !is_linked(node)).collect()
    }

    /// Returns when any node was last in contact with `node`, or `None` if one is connected to it now.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<LastHeard> {
        last_heard_by(self.nodes.values().flatten(), node)
    }

    /// Returns [`StatusReport::failed`] without the addresses of sites that are switched off.
    pub(crate) fn unexpected_failures(&self) -> BTreeMap<String, NodeError> {
        let off = self.sites_off();
        let mut failed = self.failed.clone();
        let homes = self.nodes.values().flatten().flat_map(|status| &status.homes);
        let by_address: BTreeMap<_, _> = homes.filter_map(|(node, at)| Some((at.as_ref()?, *node))).collect();
        // A node forgets the addresses of others when it restarts. Each such site explains one address of nobody.
        let mut off_without_address = off.iter().filter(|site| !by_address.values().any(|node| node == *site));
        failed.retain(|at, error| {
            let mut is_off =
                || by_address.get(at).or_else(|| off_without_address.next()).is_some_and(|node| off.contains(node));
            !(matches!(error, NodeError::Unreachable { .. }) && is_off())
        });
        failed
    }
}

/// How far a node's clock is ahead of this machine's clock. The values are negative if it is behind.
///
/// Only bounds are known, because the node read its clock at some time between the request and the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockLead {
    /// The smallest possible lead, in milliseconds.
    pub least_ms: i64,
    /// The largest possible lead, in milliseconds.
    pub most_ms: i64,
}

impl ClockLead {
    /// Computes the lead of a clock that showed `reported_ms`. The request was sent at `asked_ms`, and the answer
    /// arrived at `answered_ms`, by this machine's clock.
    fn new(reported_ms: u64, asked_ms: u64, answered_ms: u64) -> Self {
        let [reported, asked, answered] =
            [reported_ms, asked_ms, answered_ms].map(|ms| i64::try_from(ms).unwrap_or(i64::MAX));
        let lead_if_read_first = reported.saturating_sub(asked);
        let lead_if_read_last = reported.saturating_sub(answered);
        // If this machine's clock was set back in between, the bounds are in reverse order.
        Self { least_ms: lead_if_read_first.min(lead_if_read_last), most_ms: lead_if_read_first.max(lead_if_read_last) }
    }

    /// Returns the smallest possible difference between the two clocks.
    pub fn apart_ms(self) -> u64 {
        self.least_ms.max(self.most_ms.saturating_neg()).max(0).unsigned_abs()
    }
}

/// # Operate the bank
/// Returns the last contact of any of these nodes with `node`, or `None` if one is connected to it now.
pub(in crate::client) fn last_heard_by<'a>(
    statuses: impl Iterator<Item = &'a Status> + Clone,
    node: NodeId,
) -> Option<LastHeard> {
    if statuses.clone().any(|status| status.peers_up.contains(&node)) {
        return None;
    }
    statuses.filter_map(|status| status.last_heard(node)).max()
}

impl Client {
    /// Asks all nodes for their status at the same time. Uses the given addresses and those that the nodes report.
    ///
    /// # Errors
    /// [`ClientError`] if no node answers.
    pub async fn status(&self) -> Result<StatusReport, ClientError> {
        self.status_report(Survey::All).await
    }

    /// Like [`Client::status`], without asking the shops that only dial out.
    pub(crate) async fn direct_status(&self) -> Result<StatusReport, ClientError> {
        self.status_report(Survey::Direct).await
    }

    /// Like [`Client::status`], but reuses connections. The client must have no other calls in progress.
    pub(crate) async fn poll_status(&self) -> Result<StatusReport, ClientError> {
        self.status_report(Survey::Poll).await
    }

    /// Returns the status of the node at the client's first address, or of another one if that node is down.
    pub(crate) async fn own_status(&self) -> Result<Status, ClientError> {
        let site = self.own_site(FAR_WITHIN).await?;
        match self.ask_one(site, CallBody::Status, STATUS_WITHIN).await? {
            ReplyBody::Status(status) => Ok(status),
            _ => Err(self.unexpected_response(site, "its status")),
        }
    }

    async fn status_report(&self, survey: Survey) -> Result<StatusReport, ClientError> {
        self.refresh_test_clock(STATUS_WITHIN).await;
        let mut report = self.collect_statuses(survey).await;
        if report.nodes.is_empty() {
            let mut failed: Vec<_> = report.failed.into_values().collect();
            let one = if failed.len() == 1 { failed.pop() } else { None };
            return Err(ClientError::of(one.unwrap_or(NodeError::Nobody { failed }).into()));
        }

        report.correct_limited(|node| self.directory.believes(node));

        // A new node with the name of one that has left only knows that its peers reject it.
        let left: BTreeSet<_> =
            report.nodes.values().flatten().flat_map(|status| status.heirs.keys().copied()).collect();
        for status in report.nodes.values_mut().flatten() {
            if status.state == State::Stopped && left.contains(&status.node) {
                status.reason = Some(name_is_used_up(status.node));
            }
        }
        Ok(report)
    }

    /// Asks the given addresses for their status, and then the addresses in the answers.
    async fn collect_statuses(&self, survey: Survey) -> StatusReport {
        let until = Instant::now() + LOOKUP_WITHIN + FAR_WITHIN;
        let mut report = StatusReport::default();
        let mut asked = BTreeSet::new();
        let mut answered = BTreeSet::new();
        let mut asking = FuturesUnordered::new();
        let ask = |address: String, expected: Option<NodeId>| async move {
            if survey == Survey::Poll
                && let Some(connection) = self.directory.live_at(&address)
                && expected.is_none_or(|node| node == connection.node())
                && let Ok(answer) = self.status_over(&connection, Instant::now() + REUSED_WITHIN).await
            {
                return (address, Ok(answer));
            }
            let response = self.status_at(&address, expected).await;
            (address, response)
        };

        for address in self.directory.given() {
            if asked.insert(address.clone()) {
                asking.push(ask(address.clone(), None));
            }
        }

        while let Ok(Some((address, response))) = timeout_at(until, asking.next()).await {
            answered.insert(address.clone());
            let (status, clock) = match response {
                Ok(response) => response,
                Err(error) => {
                    report.failed.insert(address, error);
                    continue;
                }
            };
            self.record_height_of(status.node, status.height);

            if self.directory.believes(status.node) {
                for (node, address) in &status.homes {
                    let has_answered = report.nodes.entry(*node).or_default().is_some();
                    if has_answered || *node == status.node {
                        continue;
                    }
                    let Some(address) = address else { continue };
                    let is_asked = survey != Survey::Direct || !is_dial_out(address);
                    if is_asked && asked.insert(address.clone()) {
                        asking.push(ask(address.clone(), Some(*node)));
                    }
                }
            }

            report.clocks.extend(clock.map(|clock| (status.node, clock)));
            report.nodes.insert(status.node, Some(status));
        }
        drop(asking);

        for address in asked.difference(&answered) {
            let why = format!("no answer within {STATUS_WITHIN:.1?}");
            let error = NodeError::Unreachable { address: address.clone(), why };
            report.failed.insert(address.clone(), error);
        }
        report
    }

    /// Returns the time by which `home` accepts ids now, if it reports that.
    pub(crate) fn clock_for_ids(&self, home: NodeId) -> BoxFuture<'_, Option<u64>> {
        Box::pin(async move {
            // Use the connection over which ids were sent. Other connections get the wall clock of the home.
            match self.try_once(home, Instant::now() + STATUS_WITHIN, CallBody::Status).await {
                Ok(ReplyBody::Status(status)) => status.clock_ms,
                _ => None,
            }
        })
    }

    /// Returns the last messages that a node has sent to its peers, after the number `after`.
    ///
    /// # Errors
    /// [`ClientError`].
    pub(crate) async fn sent_by(
        &self,
        node: NodeId,
        after: u64,
        deadline: Duration,
    ) -> Result<Vec<SentMessage>, ClientError> {
        let (node, response) = self.ask(Some(node), false, deadline, |_| CallBody::Sent { after }).await?;
        let ReplyBody::Sent(messages) = response else {
            return Err(self.unexpected_response(node, "the messages that it sent"));
        };
        Ok(messages)
    }

    async fn status_at(
        &self,
        address: &str,
        expected: Option<NodeId>,
    ) -> Result<(Status, Option<ClockLead>), NodeError> {
        let mut began = Instant::now();
        let forwarded_by = began + FAR_WITHIN;
        let direct = async {
            let found = self.directory.look_up(address, Instant::now() + LOOKUP_WITHIN).await?;
            began = Instant::now();
            self.directory.open_at(address, &found, expected, began + FAR_WITHIN).await
        };
        let connection = self.directory.or_forwarded(direct, address, expected, forwarded_by).await?;
        let until = began + FAR_WITHIN;
        // Connecting took two round trips, and the request takes one.
        let until = until.min(Instant::now() + STATUS_WITHIN.max(began.elapsed() * 2));
        self.status_over(&connection, until).await
    }

    async fn status_over(
        &self,
        connection: &NodeConnection,
        until: Instant,
    ) -> Result<(Status, Option<ClockLead>), NodeError> {
        let node = connection.node();
        let asked_ms = self.now_ms();
        match connection.ask(until, |_| CallBody::Status).await {
            Ok(ReplyBody::Status(status)) if status.node == node => {
                self.directory.learn_status(&status);
                let clock = status.clock_ms.map(|reported_ms| ClockLead::new(reported_ms, asked_ms, self.now_ms()));
                Ok((status, clock))
            }
            Ok(_) => Err(NodeError::Garbled { node, why: "it did not report its status".to_owned() }),
            Err(error) => Err((*error).clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_differ_only_by_the_part_that_network_delay_cannot_explain() {
        // The node reads its clock at some time between `asked` and `answered`.
        for (reported, asked, answered, least_ms, most_ms, apart_ms) in [
            (1_000, 1_000, 1_000, 0, 0, 0),
            (1_400, 1_000, 2_000, -600, 400, 0),
            (9_000, 1_000, 2_000, 7_000, 8_000, 7_000),
            (1_000, 9_000, 9_500, -8_500, -8_000, 8_000),
            (1_000, 2_000, 500, -1_000, 500, 0),
            (u64::MAX, 0, 0, i64::MAX, i64::MAX, i64::MAX.unsigned_abs()),
        ] {
            let lead = ClockLead::new(reported, asked, answered);
            assert_eq!(
                (lead, lead.apart_ms()),
                (ClockLead { least_ms, most_ms }, apart_ms),
                "{reported} {asked} {answered}"
            );
        }
    }
}
