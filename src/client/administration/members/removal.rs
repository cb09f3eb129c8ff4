//! Removes a node from the bank (R18).
//!
//! A node that answers, in any state, is asked to leave by itself, so that it settles its log first. Only a node that
//! does not answer is *lost*: another node removes it, and its unsettled approvals are given up. The *heir* is the node
//! that serves its customers afterwards.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, failed};
use crate::client::sites::survey::Ability;
use crate::client::{Client, ClientError, FromNode, NodeError, Order, Outcome, StatusReport, millis, moment_after};
use crate::types::{AccountId, Height, NodeId};
use crate::wire::client::{CallBody, FailureCode, MemberStatus, ReplyBody, SiteRemains, State};
use crate::wire::members::entries_wait;

/// Number of replacements that are confirmed at once. They share their blocks.
const REPLACEMENTS_IN_FLIGHT: usize = 64;

/// The way in which a node has left the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Departure {
    /// The node has settled its log.
    InOrder,
    /// The node did not answer, and its unsettled approvals are lost.
    Lost,
    /// The node had left before this call.
    Earlier,
}

impl Client {
    /// Removes `node` from the bank, and hands its accounts to the successor `heir`. The call is idempotent.
    ///
    /// A reachable node first stops approving and settles its log, and the call waits until it is ready to do so. An
    /// unreachable node counts as gone for good, so its unsettled approvals are lost.
    ///
    /// If a shop that never was limited leaves with everything settled, the call also confirms its card replacements, as
    /// far as this client may replace those cards. Money follows no other replacement of a removed shop.
    ///
    /// Returns the height from which the node has left. The successor then serves clients, and all connected nodes know
    /// of the change.
    ///
    /// # Errors
    /// [`ClientError`], also if the node answers and cannot leave, for example because it has stopped for good.
    pub async fn remove(
        &self,
        node: NodeId,
        heir: NodeId,
        deadline: Duration,
    ) -> Result<FromNode<Height>, ClientError> {
        let report = self.status().await?;
        let (removed_at, departure) = self.remove_as(node, heir, report.is_running(node), deadline).await?;

        // The shop has left either way, and `doctor` lists the cards whose money waits.
        if report.confirms_replacements(node, departure)
            && let Ok(remains) = self.shut_out(node, heir, deadline).await
        {
            self.confirm_replacements(&remains.told, heir, deadline).await;
        }
        Ok(removed_at)
    }

    /// Repeats the card replacements of a removed shop at its heir, so that money keeps following them (T6). Returns
    /// those that are still unconfirmed, as the old and the new account.
    pub(crate) async fn confirm_replacements(
        &self,
        remains: &SiteRemains,
        heir: NodeId,
        deadline: Duration,
    ) -> Vec<(AccountId, AccountId)> {
        let confirm = |(old, new): (AccountId, AccountId)| async move {
            let answer = self.send(&Order::replace(old, new).at(heir).within(deadline).settled()).await;
            let is_confirmed = answer.is_ok_and(|receipt| matches!(receipt.outcome, Outcome::Approved(_)));
            (!is_confirmed).then_some((old, new))
        };

        let results: Vec<_> = iter(remains.unconfirmed()).map(confirm).buffered(REPLACEMENTS_IN_FLIGHT).collect().await;
        results.into_iter().flatten().collect()
    }

    /// Removes a stolen site that is not a voter, even if it is still running. Only the voters are asked. The site
    /// receives no later block, and its unsettled approvals are lost. For a site that has left, the call only lists
    /// what it has left behind.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the site has a vote.
    #[doc(hidden)]
    pub async fn shut_out(
        &self,
        node: NodeId,
        heir: NodeId,
        deadline: Duration,
    ) -> Result<FromNode<SiteRemains>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        self.nodes(deadline).await?;
        let voters = self.directory.voters();
        let survey = self.survey_of(voters.iter().copied()).await;
        // `false` sorts first, so this prefers a voter that can decide.
        let voter = voters.into_iter().min_by_key(|voter| !survey.can_decide(*voter, Ability::Log));
        let ask = |within| CallBody::ShutOut { node, heir, within_ms: millis(within) };
        let (contact, response) = self.change(voter.unwrap_or(heir), until, ask).await?;
        let ReplyBody::ShutOut(remains) = response else { return Err(self.unexpected_response(contact, "a removal")) };
        self.wait_until_serving_after_loss(heir, remains.height, until).await?;
        Ok(FromNode { node: contact, told: remains })
    }

    /// Like [`Client::remove`], for a caller that has seen whether the node `runs`.
    ///
    /// A node that has answered once is never treated as lost, even if it stops during the call.
    pub(crate) async fn remove_as(
        &self,
        node: NodeId,
        heir: NodeId,
        mut runs: bool,
        deadline: Duration,
    ) -> Result<(FromNode<Height>, Departure), ClientError> {
        self.check_clocks().await?;
        let until = moment_after(Instant::now(), deadline);
        let time_left = || until.saturating_duration_since(Instant::now());

        let mut departure = Departure::Earlier;
        let removed_at = loop {
            let is_last_poll = time_left() <= POLL_INTERVAL;
            // All nodes restart after the change, so none may answer for a moment.
            let report = self.status().await.unwrap_or_default();
            runs |= report.is_running(node);

            match self.member_seen_by_peer(node, &report, time_left()).await {
                // Done: another node reports that the node has left, with this heir.
                Ok((contact, Some(MemberStatus { heir: Some(its_heir), .. }))) if its_heir == heir => {
                    break FromNode { node: contact, told: self.seen() };
                }
                Err(error) if is_last_poll && runs => return Err(self.explain_stay(node, error).await),
                Err(error) if is_last_poll => return Err(error),
                // Only another node can remove a node that is off, and none has answered. Poll again.
                Err(_) if !runs => {}
                // Without any status, it is unknown whether the node has left, or may leave.
                Err(_) if report.nodes.is_empty() => {}
                // The removal is not confirmed yet, so ask for it.
                answer => {
                    // A running node removes itself. The peer is asked instead if the node is off, or has already left
                    // and so decides nothing.
                    let contact = match answer {
                        Ok((peer, _)) if !runs || report.has_left(node) => peer,
                        _ => node,
                    };
                    if !report.has_left(node) {
                        check_can_leave(node, &report)?;
                        departure = if runs { Departure::InOrder } else { Departure::Lost };
                    }
                    self.ask_for_removal(contact, node, heir, until).await?;
                }
            }

            sleep(POLL_INTERVAL.min(time_left())).await;
        };

        // The removal is settled, but the node's customers can pay again only when the heir serves them.
        match departure {
            Departure::InOrder => self.wait_until_serving(heir, removed_at.told, until).await?,
            Departure::Lost | Departure::Earlier => {
                self.wait_until_serving_after_loss(heir, removed_at.told, until).await?
            }
        }
        Ok((removed_at, departure))
    }

    /// Asks `contact` to remove `node`. Returns an error only if a retry cannot help, or if the time is over. All nodes
    /// restart after the change, so the caller has to look for the result.
    async fn ask_for_removal(
        &self,
        contact: NodeId,
        node: NodeId,
        heir: NodeId,
        until: Instant,
    ) -> Result<(), ClientError> {
        let ask = |within| CallBody::Remove { node, heir, within_ms: millis(within) };
        match self.change(contact, until, ask).await {
            Err(error @ ClientError::Failed(_)) => Err(error),
            Err(error) if Instant::now() >= until && contact == node => Err(self.explain_stay(node, error).await),
            Err(error) if Instant::now() >= until => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the error for a running node that has not left in time. Only the operator may give up its approvals.
    async fn explain_stay(&self, node: NodeId, error: ClientError) -> ClientError {
        let Ok(report) = self.status().await else { return error };
        match report.nodes.get(&node).and_then(Option::as_ref) {
            _ if report.has_left(node) => error,
            Some(status) if status.state != State::Ready => {
                let reason = status.reason.as_deref().unwrap_or("it has not caught up yet");
                let text = format!(
                    "{node} is running, but is not ready to settle its approvals and leave ({reason}). Try again when \
                     it is ready. {GIVE_UP}"
                );
                failed(node, FailureCode::NotReady, text)
            }
            _ if report.is_running(node) => error,
            _ => {
                let text = format!(
                    "{node} stopped before it left the bank. Start it, and try again. If it is permanently down, \
                     repeat the command anyway, which gives up its unsettled approvals."
                );
                failed(node, FailureCode::BadCall, text)
            }
        }
    }
}

/// Advice for a node that answers, and may never be able to leave by itself.
const GIVE_UP: &str = "To give up its unsettled approvals, stop its process and try again.";

/// Fails if the node cannot settle its log, although its store may be intact: its entries wait for its limits, or it
/// has stopped for good.
fn check_can_leave(node: NodeId, report: &StatusReport) -> Result<(), ClientError> {
    // The client checks this itself, because the node that it asks may not know of these entries.
    if report.allowance_of(node).is_some_and(|allowance| allowance.waiting > 0) {
        return Err(failed(node, FailureCode::BadCall, entries_wait(node)));
    }
    let status = report.nodes.get(&node).and_then(Option::as_ref);
    let Some(stopped) = status.filter(|status| status.state == State::Stopped) else { return Ok(()) };
    let reason = stopped.reason.as_deref().unwrap_or("no reason");
    let text = format!(
        "{node} responds, but has stopped permanently ({reason}). Start it with its own store, if that exists. \
         {GIVE_UP}"
    );
    Err(failed(node, FailureCode::BadCall, text))
}

impl StatusReport {
    /// Returns true if the process of a node has answered, in any state. If its store hangs, it only greets.
    pub(crate) fn is_running(&self, node: NodeId) -> bool {
        let has_greeted = |error: &NodeError| match error {
            NodeError::Silent { node: greeter } | NodeError::Failed { node: greeter, .. } => *greeter == node,
            _ => false,
        };
        self.nodes.get(&node).is_some_and(Option::is_some) || self.failed.values().any(has_greeted)
    }

    /// Returns true if this status shows that a removed shop was not limited, and has left with everything settled. A
    /// shop that has become unreachable, or that had left before, may have been stolen (T6).
    pub(crate) fn confirms_replacements(&self, node: NodeId, departure: Departure) -> bool {
        let is_orderly = match departure {
            Departure::InOrder => true,
            Departure::Lost => self.last_heard(node).is_some_and(|last| last.is_closed),
            Departure::Earlier => false,
        };

        // Only the voters know which sites are limited.
        let has_voter = self.believed().any(|status| !self.is_shop(status.node));
        is_orderly && self.is_shop(node) && has_voter && self.allowance_of(node).is_none()
    }

    pub(crate) fn has_left(&self, node: NodeId) -> bool {
        self.nodes.values().flatten().any(|status| status.heirs.contains_key(&node))
    }
}
