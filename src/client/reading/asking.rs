//! Asks nodes, and retries until the deadline, with the same node or with another one.
//!
//! The other files of the client build on three ways to ask: [`Client::try_once`] asks one node once, [`Client::ask`]
//! retries until some node answers, and [`Client::ask_each`] asks several nodes at the same time. An argument `ask` is
//! the call, or a function that makes it from the time that is left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::error::{ClientError, NodeError};
use crate::client::{Client, moment_after};
use crate::types::{AccountId, NodeId};
use crate::wire::calls::CallHandler;
use crate::wire::client::{CallBody, FailureCode, ReplyBody};
use crate::wire::remarks::is_about_credentials;

/// Time limit for the remaining nodes once an answer is certain. They may still know the block of a transfer, or
/// another transfer with the same id.
pub(in crate::client) const REMAINING_NODES_WITHIN: Duration = Duration::from_millis(500);

/// Time for which a stalled node is not asked, because the answers of the others are usually enough.
const STALLED_NODE_DELAY: Duration = Duration::from_millis(50);

/// Pauses between attempts.
type Delays = Box<dyn Iterator<Item = Duration> + Send>;

/// The need for the answers of the other nodes after one has arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum MoreAnswers {
    /// Something may be missing without the other answers.
    Needed,
    /// The other answers may add results, but are not worth waiting for a node that earlier requests found stalled.
    Useful,
    /// The other answers can add information, but not change the result.
    Optional,
    /// Like `Optional`, but this node is awaited even if it is stalled, because it may know of refunds.
    OptionalExcept(NodeId),
}

/// The decision about retrying a request.
pub(in crate::client) enum Retry {
    Later,
    Never,
}

/// The reason for a missing answer, and whether a retry can help.
pub(in crate::client) type Missed = (ClientError, Retry);

/// Invalid answers are not requested again.
impl From<ClientError> for Missed {
    fn from(error: ClientError) -> Self {
        (error, Retry::Never)
    }
}

impl Client {
    /// Asks all `nodes` at the same time, each until it answers or until the deadline.
    ///
    /// `take` gets each answer, and returns whether the others are still needed. An unreachable node is retried only as
    /// long as reachable ones have not answered, so that a node that is down does not delay the result until the
    /// deadline.
    ///
    /// Returns the nodes without an answer, and the reasons.
    pub(in crate::client) async fn ask_each<T, F: Future<Output = Result<T, Missed>>>(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        until: Instant,
        ask: impl Fn(NodeId) -> F,
        mut take: impl FnMut(NodeId, T) -> Result<MoreAnswers, ClientError>,
    ) -> BTreeMap<NodeId, ClientError> {
        let began = Instant::now();
        let mut end = self.attempt.limit(until);
        let ask_at = |node, resume, mut delays: Delays| {
            let ask = &ask;
            async move {
                // Even a timer that has expired would wait for the next millisecond.
                if resume > began {
                    sleep_until(resume).await;
                }
                let response = ask(node).await;
                let resume = Instant::now() + delays.next().unwrap_or(self.options.retry_delay_max);
                (node, response, self.attempt.limit_to_budget(resume), delays)
            }
        };
        let nodes: Vec<NodeId> = nodes.collect();
        // The last error of each node. Until its first answer, a node counts as silent.
        let silent = |node: &NodeId| (*node, ClientError::Late(Arc::new(NodeError::Silent { node: *node })));
        let mut missing: BTreeMap<NodeId, ClientError> = nodes.iter().map(silent).collect();
        let mut waited_for: BTreeSet<NodeId> = nodes.iter().copied().collect();

        let is_delayed = |node: NodeId| nodes.len() > 1 && self.stalled.contains(node);
        let start = |node: NodeId| if is_delayed(node) { began + STALLED_NODE_DELAY } else { began };
        let mut asking: FuturesUnordered<_> =
            nodes.iter().map(|node| ask_at(*node, start(*node), self.delays())).collect();

        while !waited_for.is_empty() {
            let Ok(Some((node, response, resume, delays))) = timeout_at(end, asking.next()).await else { break };
            let error = match response.and_then(|response| take(node, response).map_err(Missed::from)) {
                Ok(more) => {
                    missing.remove(&node);
                    waited_for.remove(&node);
                    waited_for.retain(|other| self.is_worth_waiting_for(*other, more));
                    if matches!(more, MoreAnswers::Optional | MoreAnswers::OptionalExcept(_)) {
                        end = end.min(Instant::now() + REMAINING_NODES_WITHIN);
                    }
                    continue;
                }
                Err((error, Retry::Never)) => {
                    waited_for.remove(&node);
                    missing.insert(node, error);
                    continue;
                }
                Err((error, Retry::Later)) => error,
            };
            // An unreachable node is retried, but does not keep the loop running.
            match &error {
                ClientError::NoNode(_) => waited_for.remove(&node),
                _ => waited_for.insert(node),
            };
            missing.insert(node, error);
            asking.push(ask_at(node, resume, delays));
        }

        let has_waited = began.elapsed() >= REMAINING_NODES_WITHIN;
        for (node, error) in &missing {
            // A stalled node that was skipped has not failed this order, whose later steps may still need it.
            if has_waited || waited_for.contains(node) || !self.stalled.contains(*node) {
                self.attempt.record_response(*node, Some(error));
            }
            if has_waited && is_unreachable(error) {
                self.record_stall(*node);
            }
        }
        missing
    }

    fn is_worth_waiting_for(&self, node: NodeId, more: MoreAnswers) -> bool {
        match more {
            MoreAnswers::Needed => true,
            MoreAnswers::Useful => !self.stalled.contains(node),
            MoreAnswers::OptionalExcept(needed) if needed == node => !self.attempt.is_unresponsive(node),
            MoreAnswers::Optional | MoreAnswers::OptionalExcept(_) => {
                !self.attempt.is_unresponsive(node) && !self.stalled.contains(node)
            }
        }
    }

    /// Asks one node like [`Client::ask_each`]: until it answers, or turns out to be unreachable.
    pub(in crate::client) async fn ask_one(
        &self,
        node: NodeId,
        question: CallBody,
        within: Duration,
    ) -> Result<ReplyBody, ClientError> {
        let until = moment_after(Instant::now(), within);
        let mut answer = None;
        let take = |_, reply| {
            answer = Some(reply);
            Ok(MoreAnswers::Needed)
        };
        let ask = |node| self.try_once(node, until, question.clone());
        let error = self.ask_each([node].into_iter(), until, ask, take).await.remove(&node);
        answer.ok_or_else(|| error.unwrap_or_else(|| ClientError::Late(Arc::new(NodeError::Silent { node }))))
    }

    /// Asks `node` once. An error includes whether a retry can help.
    pub(in crate::client) async fn try_once(
        &self,
        node: NodeId,
        until: Instant,
        ask: CallBody,
    ) -> Result<ReplyBody, Missed> {
        let until = self.reach_shops(&[node], self.attempt.limit(until)).await;
        self.try_for(node, until, Instant::now() + self.options.try_within, ask).await
    }

    /// Connects with shops that only dial out, and returns the new time limit of the step. A budget is never extended.
    pub(in crate::client) async fn reach_shops(&self, sites: &[NodeId], until: Instant) -> Instant {
        if self.attempt.budget.is_some() { until } else { self.directory.reach_shops(sites, until).await }
    }

    /// Asks `node` once, with the time limit `end` for this attempt.
    pub(in crate::client) async fn try_for(
        &self,
        node: NodeId,
        until: Instant,
        end: Instant,
        ask: CallBody,
    ) -> Result<ReplyBody, Missed> {
        // A call without time for its answer would close a sound connection.
        if self.attempt.is_out_of_time() {
            return Err((ClientError::Late(Arc::new(NodeError::Silent { node })), Retry::Never));
        }

        let until = self.attempt.limit(until);
        let result = match &self.attempt.budget {
            Some(budget) => self.ask_in_budget(budget, node, until, end, ask).await,
            None => self.connect_and_ask(node, until, end, ask).await,
        };

        self.attempt.record_response(node, result.as_ref().err().map(|(error, _)| error));
        if result.is_ok() {
            self.stalled.remove(node);
        }
        result
    }

    pub(super) async fn connect_and_ask(
        &self,
        node: NodeId,
        until: Instant,
        end: Instant,
        ask: CallBody,
    ) -> Result<ReplyBody, Missed> {
        let connection = self.directory.connection(Some(node), until).await.map_err(|missing| {
            let retry = if missing.is_permanent { Retry::Never } else { Retry::Later };
            (ClientError::of(missing.error), retry)
        })?;
        connection.ask_for(self, until.min(end), ask).await.map_err(|error| match ClientError::of(error) {
            error @ ClientError::Failed(_) => (error, Retry::Never),
            error => (error, Retry::Later),
        })
    }

    /// Asks `node` until the deadline. If it does not answer and `may_ask_others` is true, asks other nodes in turn.
    pub(in crate::client) async fn ask(
        &self,
        node: Option<NodeId>,
        may_ask_others: bool,
        deadline: Duration,
        ask: impl Fn(Duration) -> CallBody,
    ) -> Result<(NodeId, ReplyBody), ClientError> {
        self.ask_with_attempt_limit(node, may_ask_others, deadline, self.options.try_within, ask).await
    }

    /// Asks a node like [`Client::ask`], with `try_within` as the time limit for one attempt.
    pub(in crate::client) async fn ask_with_attempt_limit(
        &self,
        node: Option<NodeId>,
        may_ask_others: bool,
        deadline: Duration,
        try_within: Duration,
        ask: impl Fn(Duration) -> CallBody,
    ) -> Result<(NodeId, ReplyBody), ClientError> {
        if let Some(site) = self.attempt.own_site() {
            return self.ask_for_till(site, node, may_ask_others, ask(deadline), deadline).await;
        }

        let until = self.attempt.limit(moment_after(Instant::now(), deadline));
        let mut delays = self.delays();
        let mut wanted = node;
        let mut previous = None;

        loop {
            let error = match self.directory.connection(wanted, until).await {
                Ok(connection) => {
                    let soon = until.min(Instant::now() + connection.attempt_limit(try_within));
                    match connection.ask_with_amounts(soon, self.parsed_with(), &ask).await {
                        Ok(response) => return Ok((connection.node(), response)),
                        Err(error) => {
                            wanted = wanted.or(Some(connection.node()));
                            error
                        }
                    }
                }
                // Without any connection and any reachable address, a retry would not help.
                Err(missing) if missing.is_permanent || self.directory.has_no_connection() => {
                    return Err(ClientError::of(missing.error));
                }
                Err(missing) => missing.error,
            };

            // The deadline may have left no time for the last attempt. Other calls than lookups may still take effect.
            let is_cut_short = matches!(*error, NodeError::Silent { .. })
                && Instant::now() >= until
                && matches!(ask(Duration::ZERO).row().route, CallHandler::Lookup);
            // A node that hangs keeps its links for a while, so the node that answers instead has no doubt of its own.
            let late_node = if wanted != node && previous.is_some() { node } else { None };
            // A reachable node's error explains more than an unreachable node's.
            let last = match (ClientError::of(error), previous.take()) {
                (ClientError::NoNode(_), Some(late @ ClientError::Late(_))) => late,
                (_, Some(late @ ClientError::Late(_))) if is_cut_short => late,
                (last, _) => last,
            };
            if matches!(last, ClientError::Failed(_)) {
                return Err(match late_node {
                    Some(home) => last.unconfirmed_by(home),
                    None => last,
                });
            }

            let resume = Instant::now() + delays.next().unwrap_or(self.options.retry_delay_max);
            if resume >= until {
                return Err(last);
            }
            previous = Some(last);
            sleep_until(resume).await;
            if may_ask_others {
                wanted = self.directory.next_node(wanted);
            }
        }
    }

    /// Returns the error for an answer of the wrong kind.
    pub(in crate::client) fn unexpected_response(&self, node: NodeId, expected: &str) -> ClientError {
        let why = format!("it was asked for {expected}, but returned something else");
        ClientError::Late(Arc::new(NodeError::Garbled { node, why }))
    }
}

/// Returns true if an order for a remote part has failed because the format level of the chain has no room for its name.
/// The node has neither money nor payments of the remote part then (N2).
pub(in crate::client) fn is_impossible_part(remote_part: AccountId, error: &ClientError) -> bool {
    let error = error.node_error();
    let Some(NodeError::Failed { failure, .. }) = error.as_deref() else { return false };

    // A node that rejects the client itself uses the same code, but that says nothing about its accounts or payments.
    remote_part.is_extended_part() && failure.code == FailureCode::Version && !is_about_credentials(&failure.message)
}

/// Returns true if a node has not responded. One that answers with a failure has.
pub(in crate::client) fn is_unreachable(error: &ClientError) -> bool {
    matches!(error, ClientError::NoNode(_)) || error.has_code(FailureCode::TimedOut)
}
