//! The questions of a request that has a budget, because a till has sent it to its site's HTTP server (A10).
//!
//! - Another site is asked only while it is reachable and the budget lasts. Its failure makes an answer incomplete.
//! - Settled figures come from the chain of the till's own site. That chain only grows, so reads are monotonic without
//!   waiting for any other node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::asking::{Missed, Retry};
use super::statements::is_without_index;
use crate::client::{
    AccountsPage, Client, ClientError, FromNode, NodeError, PaymentsPage, StatementPage, TurnoverPage, moment_after,
};
use crate::types::{Height, NodeId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody};
use crate::wire::delays::{Delay, DelayTimer};
use crate::wire::reach::{Awaited, Budget};

/// Time limit for connecting and reading in the background.
const BACKGROUND_WITHIN: Duration = Duration::from_secs(8);

/// The shortest time for which a read waits for the unsettled entries of other sites.
pub(super) const SITES_WITHIN: Duration = Duration::from_secs(1);

impl Client {
    /// Makes this handle serve a request of a till, to which the server has returned heights up to `seen`.
    pub(crate) fn serve_till(&mut self, seen: Arc<std::sync::atomic::AtomicU64>, budget: Option<Budget>) {
        self.attempt.seen_by_till = Some(seen);
        self.attempt.budget = budget;
    }

    /// Waits until the till's site has all blocks that the till has seen elsewhere, as far as the budget allows.
    pub(crate) async fn catch_up_with_till(&self) {
        let (Some(budget), Some(seen)) = (&self.attempt.budget, &self.attempt.seen_by_till) else { return };
        budget.wait_for(Awaited::Height(Height(seen.load(Ordering::Relaxed)))).await;

        // An offline site marks its answers anyway, and a restore may shorten the chain before it reconnects.
        let reach = budget.signal.now();
        if !reach.expects_blocks && !reach.is_far_behind {
            seen.fetch_min(reach.height.0, Ordering::Relaxed);
        }
    }

    /// Waits until a till's site has the block that a position in a list needs. Fails if the budget does not allow that.
    pub(super) async fn await_own_height(&self, needed: Height) -> Result<(), ClientError> {
        let Some(budget) = &self.attempt.budget else { return Ok(()) };
        budget.wait_for(Awaited::Height(needed)).await;

        let has_block = budget.signal.now().height >= needed;
        let why = "This node is behind. Try again, or start the list again.";
        if has_block {
            Ok(())
        } else {
            Err(ClientError::of(NodeError::undecided(budget.site, FailureCode::NotReady, why)))
        }
    }

    /// Returns the number of blocks that the till has seen elsewhere, and that its site lacks.
    pub(super) fn blocks_behind_till(&self, budget: &Budget) -> u64 {
        let seen = self.attempt.seen_by_till.as_ref().map_or(0, |seen| seen.load(Ordering::Relaxed));
        seen.saturating_sub(budget.signal.now().height.0)
    }

    /// Returns the time for which a read waits for the unsettled entries of other sites.
    pub(super) fn sites_within(&self, deadline: Duration) -> Duration {
        let round_trip = self.attempt.budget.as_ref().map(|budget| budget.signal.now().round_trip);
        SITES_WITHIN.max(2 * round_trip.unwrap_or_default()).min(deadline)
    }

    /// Asks a node once, within the budget. Every question of a till passes here.
    pub(super) fn ask_in_budget<'a>(
        &'a self,
        budget: &'a Budget,
        node: NodeId,
        until: Instant,
        end: Instant,
        ask: CallBody,
    ) -> BoxFuture<'a, Result<ReplyBody, Missed>> {
        Box::pin(async move {
            let node = self.directory.serving_node(node);
            if node == budget.site {
                let behind = self.blocks_behind_till(budget);
                return self.connect_and_ask(node, until, end, ask).await.map(|reply| marked_behind(reply, behind));
            }

            let _timer = DelayTimer::start(Delay::Site(node));
            let answer = timeout_at(until, self.ask_other_site(node, until.min(end), ask));
            match budget.limit(Awaited::Site(node), answer).await {
                Some(Ok(result)) => result,
                None | Some(Err(_)) => Err(unanswered(node)),
            }
        })
    }

    /// Lets a read go on after its request has ended. Otherwise a slow site would never be connected with.
    async fn ask_other_site(&self, node: NodeId, until: Instant, ask: CallBody) -> Result<ReplyBody, Missed> {
        if ask.row().route.requests_len().is_some() {
            return self.connect_and_ask(node, until, until, ask).await;
        }

        let client = self.detached();
        let end = Instant::now() + BACKGROUND_WITHIN;
        let read = tokio::spawn(async move { client.connect_and_ask(node, end, end, ask).await });
        read.await.unwrap_or_else(|_| Err(unanswered(node)))
    }

    /// Like [`Client::ask`]. If the question leaves a choice, the till's `site` answers.
    pub(super) fn ask_for_till(
        &self,
        site: NodeId,
        node: Option<NodeId>,
        may_ask_others: bool,
        question: CallBody,
        within: Duration,
    ) -> BoxFuture<'_, Result<(NodeId, ReplyBody), ClientError>> {
        Box::pin(async move {
            if let (Some(node), false) = (node, may_ask_others) {
                return Ok((self.directory.serving_node(node), self.ask_one(node, question, within).await?));
            }

            let FromNode { node, told } = self.ask_own_chain(site, node, question, within).await?;
            Ok((node, told))
        })
    }

    /// Asks the till's site. Only an account that its chain lacks is read at its `home`.
    pub(in crate::client) fn ask_own_chain(
        &self,
        site: NodeId,
        home: Option<NodeId>,
        question: CallBody,
        within: Duration,
    ) -> BoxFuture<'_, Result<FromNode<ReplyBody>, ClientError>> {
        Box::pin(async move {
            let until = moment_after(Instant::now(), within);
            let left = || until.saturating_duration_since(Instant::now());
            let error = match self.ask_one(site, question.clone(), within).await {
                Ok(told) => return Ok(FromNode { node: site, told }),
                Err(error) => error,
            };

            if error.node_error().is_some_and(|error| is_without_index(&error)) {
                return self.ask_any(home, || question.clone(), left()).await;
            }

            let is_unknown = error.is_unknown_account();
            let can_help =
                |home: &NodeId| *home != site && self.directory.knows_node(*home) && self.attempt.may_ask(*home);
            let home = match home.map(|home| self.directory.serving_node(home)).filter(can_help) {
                Some(home) if is_unknown => home,
                _ => return Err(error),
            };
            match self.ask_one(home, question, left()).await {
                Ok(told) => Ok(FromNode { node: home, told }),
                Err(confirmed) if confirmed.code() == error.code() => Err(confirmed),
                Err(ClientError::Failed(_)) => Err(error),
                Err(_) => Err(error.unconfirmed_by(home)),
            }
        })
    }
}

fn unanswered(node: NodeId) -> Missed {
    (ClientError::Late(Arc::new(NodeError::Silent { node })), Retry::Never)
}

/// Marks an answer of the till's site as incomplete, if that lacks some blocks which the till has seen.
fn marked_behind(mut reply: ReplyBody, blocks: u64) -> ReplyBody {
    match &mut reply {
        _ if blocks == 0 => {}
        ReplyBody::Status(status) => status.behind = status.behind.max(blocks),
        ReplyBody::Accounts(AccountsPage { gaps, .. })
        | ReplyBody::Payments(PaymentsPage { gaps, .. })
        | ReplyBody::Statement(StatementPage { gaps, .. })
        | ReplyBody::Turnover(TurnoverPage { gaps, .. }) => gaps.get_or_insert_default().is_behind = true,
        _ => {}
    }
    reply
}
