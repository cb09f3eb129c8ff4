//! Changes of the nodes of a bank: one is added, removed, or continues with a new store.
//!
//! The *contact* is the node that the client asks for the change. The *heir* of a removed node serves its customers. A
//! *newcomer* is a store with which a node tried to connect, and which the bank does not know: the node is new, or has
//! lost its old store. Its peers reject it, but report its id, which the client then names in the change.
//!
//! The *format level* says what the blocks of a chain may contain. A *remark* is one of the reasons in a node's status.

mod addition;
mod removal;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::status::{STATUS_WITHIN, StatusReport};
use crate::client::error::{ClientError, NodeError};
use crate::client::reading::asking::{MoreAnswers, Retry};
use crate::client::reading::reads::FromNode;
use crate::client::sites::survey::Ability;
use crate::client::{Client, millis, moment_after};
use crate::ledger::home::HORIZON_AHEAD;
use crate::types::{Height, Incarnation, NodeId, nodes_text};
use crate::wire::client::{CallBody, Failure, FailureCode, MemberStatus, ReplyBody, State, Status};
use crate::wire::members::{how_to_return, name_is_used_up};
use crate::wire::remarks::Conditions;
pub(crate) use removal::Departure;

/// The largest difference between clocks with which nodes can be replaced or removed.
const CLOCKS_APART_MAX_MS: i64 = 24 * 3_600 * 1_000;

/// Incarnation (store identity) that no store has, for requests that are sent before the new store is known.
const NO_STORE: Incarnation = Incarnation(0);

/// The time that a node gets to notice that its link to a lost peer is dead.
const STALE_LINK_MAX: Duration = Duration::from_secs(15);

/// The interval at which the state of the nodes is read while a change waits for them.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Client {
    /// Returns all nodes of the bank, as one of them sees them.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn members(&self, deadline: Duration) -> Result<FromNode<Vec<MemberStatus>>, ClientError> {
        let FromNode { node, told: response } = self.ask_any(None, || CallBody::Members, deadline).await?;
        let ReplyBody::Members(members) = response else {
            return Err(self.unexpected_response(node, "the nodes of its bank"));
        };
        Ok(FromNode { node, told: members })
    }

    /// Admits the new, empty store of `node` after its old one was lost. The node's unsettled approvals are lost with
    /// it.
    ///
    /// Returns the height from which the new store counts. The node then serves clients, and all connected nodes know
    /// the new store. The call is idempotent.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the node is still running with its old store.
    pub async fn replace(&self, node: NodeId, deadline: Duration) -> Result<FromNode<Height>, ClientError> {
        self.check_clocks().await?;
        let until = moment_after(Instant::now(), deadline);
        let (contact, store) = self.wait_for_new_store(node, until).await?;
        let Some(store) = store else {
            // Another call has let it in.
            self.wait_until_serving(node, self.seen(), until).await?;
            return Ok(FromNode { node: contact, told: self.seen() });
        };
        let ask = |within| CallBody::Replace { node, store, within_ms: millis(within) };
        let (contact, response) = self.change(contact, until, ask).await?;
        let ReplyBody::Replaced { height } = response else {
            return Err(self.unexpected_response(contact, "a height"));
        };
        self.wait_until_serving_after_loss(node, height, until).await?;
        Ok(FromNode { node: contact, told: height })
    }

    /// Returns the error for a node that does not know the state of the bank yet.
    pub(in crate::client) async fn not_ready(&self, node: NodeId) -> ClientError {
        let failure = Failure::new(FailureCode::NotReady, self.not_ready_reason(node).await);
        ClientError::NotReady(Arc::new(NodeError::Failed { node, failure }))
    }

    /// Returns the conditions of a node, or `None` if it does not send its status.
    pub(crate) async fn conditions_of(&self, node: NodeId) -> Option<Conditions> {
        match self.try_once(node, Instant::now() + STATUS_WITHIN, CallBody::Status).await {
            Ok(ReplyBody::Status(status)) => Some(status.conditions()),
            _ => None,
        }
    }

    async fn not_ready_reason(&self, node: NodeId) -> String {
        let response = self.try_once(node, Instant::now() + STATUS_WITHIN, CallBody::Status).await;
        let Ok(ReplyBody::Status(Status { state, reason, homes, peers_up, .. })) = response else {
            return "This node has not caught up yet. Try again.".to_owned();
        };
        let missing: Vec<_> = homes.keys().filter(|peer| **peer != node && !peers_up.contains(peer)).collect();
        if state == State::Baby && !missing.is_empty() {
            let missing = nodes_text(missing);
            return format!(
                "The bank has not started, because {missing} cannot be reached. A new bank needs all nodes for its \
                 first start."
            );
        }
        reason.unwrap_or_else(|| "This node has not caught up yet. Try again.".to_owned())
    }

    /// Returns an error if the clocks of the nodes differ by days. After a takeover of accounts, the heir rejects ids
    /// that are older than the clock of the previous home. With a clock that is years ahead, its customers could not
    /// pay for years.
    async fn check_clocks(&self) -> Result<(), ClientError> {
        let mut clocks = self.status().await?.clocks;
        clocks.retain(|node, _| self.directory.believes(*node));
        let most_ahead = clocks.iter().max_by_key(|(_, lead)| lead.least_ms);
        let most_behind = clocks.iter().min_by_key(|(_, lead)| lead.most_ms);
        let (Some((last, ahead)), Some((first, behind))) = (most_ahead, most_behind) else { return Ok(()) };
        let days = ahead.least_ms.saturating_sub(behind.most_ms) / CLOCKS_APART_MAX_MS;
        if days < 1 {
            return Ok(());
        }
        let text = format!(
            "The clock of node {last} is {days} days ahead of that of {first}, so some customers could not pay for \
             that long. Synchronize the clocks of all machines (NTP), and try again."
        );
        Err(failed(*last, FailureCode::NotReady, text))
    }

    /// Returns a node as the serving node sees it that knows most about it. Not all may have a link with it.
    pub(crate) async fn member(&self, node: NodeId) -> Option<MemberStatus> {
        self.member_seen_by_peer(node, &self.direct_status().await.ok()?, STATUS_WITHIN).await.ok()?.1
    }

    /// Returns what another serving node knows of this one, and the name of that node.
    async fn member_seen_by_peer(
        &self,
        node: NodeId,
        report: &StatusReport,
        within: Duration,
    ) -> Result<(NodeId, Option<MemberStatus>), ClientError> {
        let survey = self.survey_of(report.believed().map(|status| status.node)).await;
        let ready = |status: &&Status| status.node != node && survey.can_decide(status.node, Ability::Log);
        // A new site connects to the voters, and may not know the other sites.
        let others = report.believed().filter(ready);
        // A node that has a link with this one refuses to treat it as lost.
        let rank = |status: &&Status| {
            let peer = status.peers.get(&node);
            let has_seen_new_store = peer.is_some_and(|peer| peer.newcomer.is_some());
            // `false` sorts first: a node with a link, then a voter, then one that has seen the new store, then one
            // that knows the node at all.
            (!status.peers_up.contains(&node), status.is_shop(status.node), !has_seen_new_store, peer.is_none())
        };
        let Some(other) = others.min_by_key(rank) else {
            return Err(failed(
                node,
                FailureCode::NotReady,
                "No other node serves clients. Start the other nodes.".to_owned(),
            ));
        };
        let (contact, response) = self.ask(Some(other.node), false, within, |_| CallBody::Members).await?;
        let ReplyBody::Members(members) = response else {
            return Err(self.unexpected_response(contact, "the nodes of its bank"));
        };
        Ok((contact, members.into_iter().find(|member| member.node == node)))
    }

    /// Waits like [`Client::wait_until_serving`], and until the node accepts ids with the present time. The block at
    /// `height` has just given up a store. Its *horizon*, the time up to which ids count as expired, is a little in the
    /// future (R16).
    async fn wait_until_serving_after_loss(
        &self,
        node: NodeId,
        height: Height,
        until: Instant,
    ) -> Result<(), ClientError> {
        let horizon = Instant::now() + HORIZON_AHEAD;
        self.wait_until_serving(node, height, until).await?;
        sleep_until(horizon.min(until)).await;
        Ok(())
    }

    /// Waits until `node` serves clients, and all admitted nodes that this client can dial have this height.
    async fn wait_until_serving(&self, node: NodeId, height: Height, until: Instant) -> Result<(), ClientError> {
        self.record_height(height);

        let nodes = self.directory.direct_nodes().into_iter().chain([node]).collect::<BTreeSet<_>>();
        let check_node = |other| async move {
            let silent = || (ClientError::Late(Arc::new(NodeError::Silent { node: other })), Retry::Later);
            match self.try_once(other, until, CallBody::Status).await {
                Ok(ReplyBody::Status(Status { state, height: node_height, .. }))
                    if node_height >= height && (other != node || state == State::Ready) =>
                {
                    Ok(())
                }
                // Another node that waits to be admitted gets no blocks until then.
                Ok(ReplyBody::Status(Status { state: State::Baby, .. })) if other != node => Ok(()),
                // The node restarts, or the others do not know its new address yet.
                Err((ClientError::NoNode(_), _)) if other == node => Err(silent()),
                // A shop server without a clock rejects all certificates until the voters have told it the time (D7).
                Err((error, _)) if other == node && error.is_caused_by_clock() => Err((error, Retry::Later)),
                Err(missed) => Err(missed),
                Ok(_) => Err(silent()),
            }
        };

        let mut missing = self.ask_each(nodes.into_iter(), until, check_node, |_, ()| Ok(MoreAnswers::Needed)).await;
        match missing.remove(&node) {
            None => Ok(()),
            Some(ClientError::Late(_)) => {
                let text = format!(
                    "The change is settled in block {height}, but {node} does not serve customers yet. Run paxbank \
                     status to see why."
                );
                Err(failed(node, FailureCode::NotReady, text))
            }
            Some(error) => Err(error),
        }
    }

    /// Sends the change with a dummy store, to fail early instead of waiting for the node. Returns an error only if a
    /// retry cannot help, for example because this client lacks the right.
    async fn check_objections(&self, contact: NodeId, change: CallBody) -> Result<(), ClientError> {
        match self.try_once(contact, Instant::now() + STATUS_WITHIN, change).await {
            Err((error @ ClientError::Failed(_), _)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Asks `contact` for a change of the bank's nodes. Asks again after an error that may pass.
    async fn change(
        &self,
        contact: NodeId,
        until: Instant,
        ask: impl Fn(Duration) -> CallBody,
    ) -> Result<(NodeId, ReplyBody), ClientError> {
        let left = || until.saturating_duration_since(Instant::now());
        match self.try_for(contact, until, until, ask(left())).await {
            Ok(response) => Ok((contact, response)),
            Err((error @ ClientError::Failed(_), _)) => Err(error),
            Err(_) => self.ask_with_attempt_limit(Some(contact), false, left(), left(), ask).await,
        }
    }

    /// Polls until `node` has tried to connect with a new store. Returns a serving node that saw the attempt, and the
    /// id of that store. The id is `None` if the store has been replaced already, so that nothing is left to ask for.
    async fn wait_for_new_store(
        &self,
        node: NodeId,
        until: Instant,
    ) -> Result<(NodeId, Option<Incarnation>), ClientError> {
        let now = Instant::now();
        let stale_links_until = now + STALE_LINK_MAX.min(until.saturating_duration_since(now) / 2);
        let mut is_first = true;

        loop {
            let report = self.status().await?;
            let others = || report.believed().filter(|status| status.node != node);
            let shown = |status: &Status| status.peers.get(&node).and_then(|peer| peer.newcomer);

            if let Some(status) = others().find(|status| status.heirs.contains_key(&node)) {
                return Err(failed(status.node, FailureCode::BadCall, name_is_used_up(node)));
            }

            // A connected node has a store that the bank accepts. If it got that store after it joined, the replacement
            // is done. Otherwise it has never lost its store.
            if let Some(status) = others().find(|status| status.peers_up.contains(&node)) {
                // If another node has seen a new store, this link may be dead without having timed out yet.
                if others().any(|other| shown(other).is_some()) && Instant::now() < stale_links_until {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }

                let members = self.members(until.saturating_duration_since(Instant::now())).await?.told;
                if members.iter().any(|member| member.node == node && member.since > member.joined) {
                    return Ok((status.node, None));
                }
                let message = format!("{node} is running and has its store, so there is nothing to replace.");
                return Err(failed(status.node, FailureCode::BadCall, message));
            }

            let witnesses = others().filter(|status| status.state == State::Ready && shown(status).is_some());
            if let Some(status) = witnesses.min_by_key(|status| status.is_shop(status.node)) {
                return Ok((status.node, shown(status)));
            }

            // No new store was seen yet. Before waiting for one, check once that the change is allowed at all.
            if std::mem::take(&mut is_first)
                && let Some(other) = others().find(|status| status.state == State::Ready)
            {
                let ask = CallBody::Replace { node, store: NO_STORE, within_ms: 0 };
                self.check_objections(other.node, ask).await?;
            }

            if Instant::now() + POLL_INTERVAL >= until {
                let Some(status) = others().next() else {
                    return Err(ClientError::Late(Arc::new(NodeError::Silent { node })));
                };
                let message = format!("{node} has not connected with a new store; {}", how_to_return(node));
                return Err(failed(status.node, FailureCode::NotReady, message));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

pub(super) fn failed(node: NodeId, code: FailureCode, message: String) -> ClientError {
    ClientError::of(Arc::new(NodeError::Failed { node, failure: Failure::new(code, message) }))
}
