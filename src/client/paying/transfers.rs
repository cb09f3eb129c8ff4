//! Sends requests to their homes: transfers, holds, and openings and changes of accounts.
//!
//! Requests are grouped by home. A call contains many of them, and several calls are in progress at the same time. Each
//! request is retried with the same id until it is decided, or until the deadline.
//!
//! An *order* is one thing that a client asks for, and that is approved or refused as a whole, and a *call* is one
//! message to a home. The home's *answer* to an order may be temporary, such as `Busy`. The *outcome* is what the
//! caller gets in the end, in a *receipt*.
//!
//! A home that *enforces* the deadline refuses the orders that it has not decided by then. The client keeps asking such
//! a home a little longer, so that it gets a decision instead of an unknown outcome.

mod answers;
mod clock;
mod orders;
mod shared_holds;
mod store_outage;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::delivery::{Delivery, Intent};
use super::receipt::{Receipt, missing_result};
use crate::client::attempt::GRACE;
use crate::client::connections::calls::BatchResult;
use crate::client::connections::connection::NodeConnection;
use crate::client::error::{ClientError, NodeError, Outcome, Unknown, Why};
use crate::client::{Client, Transfer, millis};
use crate::ledger::home::WAIT_MS_MAX;
use crate::ledger::{Deadline, Wait};
use crate::types::{Height, NodeId, TransferId};
use crate::wire::client::{Call, FailureCode};
use crate::wire::reach::{Awaited, Budget};
use crate::wire::shortcut::KeyQuestions;
pub(crate) use orders::AccountRequest;
pub(in crate::client) use orders::{Cancelling, ClientOrder, LegRequest, Terms};

/// The state of a request.
#[derive(Clone, Copy, Default)]
struct RequestState {
    /// True if the home may have received the request. Without a decision, its outcome is then unknown.
    sent: bool,
    /// True if the home has rejected an attempt because it was not ready. It has not processed that attempt.
    turned_away: bool,
    /// True if the home may have decided the request, because an answer is missing or was not final. Unlike `sent`,
    /// this is not set by the answer `Busy`, which says that nothing was decided.
    undecided: bool,
    /// True if the receipt has an approval, whose settlement is not known yet.
    is_unsettled: bool,
    /// True if the result is final.
    is_done: bool,
}

/// Message for a home that is not ready.
const NOT_READY: &str = "it is not ready yet, so it has not accepted this attempt";

/// Message for a site that is too old to end a whole hold, and was unreachable when the client would have searched it.
const OLD_SITE: &str = "it has only just become reachable, so this attempt was not sent. Try again.";

/// Time after the deadline in which a home may answer that a request is approved, but not settled.
const UNSETTLED_ANSWER_WITHIN: Duration = Duration::from_millis(50);

/// Time limit for a till's call to its own site. A pause before a second call could delay the decision's arrival.
const TILL_TRY_WITHIN: Duration = Duration::from_millis(WAIT_MS_MAX + 1_000);

/// The requests for one home.
struct RequestQueue<'a, T> {
    client: &'a Client,
    home: NodeId,
    delivery: Delivery,
    orders: &'a [T],
    /// The time that the caller allows for all attempts together.
    deadline: Duration,
    /// The moment at which `deadline` runs out, or at which the client has given up.
    until: Instant,
    /// True if the home does enforce the deadline. Its answers then arrive a little after it.
    is_enforced: bool,
    /// Indexes of the requests to send, in their order.
    waiting: VecDeque<usize>,
    states: Vec<RequestState>,
    /// The result of each request, with an unknown outcome at first. Receipts are large, so they are filled in here.
    results: Vec<Result<Receipt, ClientError>>,
    /// Maximum number of requests in the next call. It is halved to isolate a request that makes the home reject a
    /// whole call, and doubles after any other call.
    per_call: usize,
    /// Time of the next attempt. Nothing is sent before.
    resume: Instant,
    /// The next pauses, after an attempt has failed.
    delays: Option<Box<dyn Iterator<Item = Duration> + Send>>,
    /// Error of the last attempt.
    last_error: Option<Arc<NodeError>>,
    /// True if the home's clock may explain why it has rejected requests.
    needs_clock_check: bool,
    /// True if the home has reported that it is ready. Before that, it rejects ids without checking if it knows them.
    was_ready: bool,
    /// The problem that the home reported in its status, after it last turned a request away.
    problem: Option<String>,
    /// The greatest height in an answer of the home.
    reported: Height,
    /// The questions that each call carries, until an answer shows that the key is new (K6).
    key_questions: Option<Arc<KeyQuestions>>,
}

impl Client {
    /// Sends an opening or a change of state to the site of its account.
    ///
    /// The home can use a new account at once, unless its name begins with a word and a hyphen that are new to the
    /// bank. Other nodes can once it is settled.
    pub(in crate::client) async fn send_account_request(
        &self,
        request: AccountRequest<'_>,
        delivery: Delivery,
    ) -> Result<Receipt, ClientError> {
        let result = self.orders(&[request], delivery.without_deadline()).await.pop();
        result.unwrap_or_else(|| Ok(missing_result(request.id))).map(Receipt::of_account_order)
    }

    /// Sends requests to their homes.
    pub(in crate::client) async fn orders<T: ClientOrder>(
        &self,
        orders: &[T],
        delivery: Delivery,
    ) -> Vec<Result<Receipt, ClientError>> {
        let Some(home) = orders.first().map(T::home) else { return Vec::new() };
        // `clocks` counts the uses of each id that this client has generated. At the first use, no earlier one can have
        // paid, which `handle_expired` relies on.
        let clocks = &self.directory.clocks;
        clocks.begin(orders.iter().map(T::id));
        let results = if orders.iter().all(|order| order.home() == home) {
            RequestQueue::new(self, orders, delivery).run().await
        } else {
            Box::pin(self.orders_of_homes(orders, delivery)).await
        };
        clocks.end(orders.iter().map(T::id));
        results
    }

    /// Sends plain transfers, which their homes may still decide after the deadline, like the lines of a file.
    #[doc(hidden)]
    pub async fn submit_transfers(
        &self,
        transfers: &[Transfer],
        wait: Wait,
        deadline: Duration,
    ) -> Vec<Result<Outcome, ClientError>> {
        let receipts = self.orders(transfers, Delivery::new(wait, deadline).without_deadline()).await;
        receipts.into_iter().map(|receipt| Ok(receipt?.outcome)).collect()
    }

    /// Sends the requests of several homes, to all of them at once.
    async fn orders_of_homes<T: ClientOrder>(
        &self,
        orders: &[T],
        delivery: Delivery,
    ) -> Vec<Result<Receipt, ClientError>> {
        let mut by_home: BTreeMap<NodeId, Vec<T>> = BTreeMap::new();
        for order in orders {
            by_home.entry(order.home()).or_default().push(*order);
        }

        let new_queue = |orders| RequestQueue::new(self, orders, delivery);
        let mut queues: Vec<_> = by_home.values().map(Vec::as_slice).map(new_queue).collect();
        let runs: Vec<_> = queues.iter_mut().map(RequestQueue::run).collect();
        let of_homes = join_all(runs).await.into_iter().map(Vec::into_iter);

        let mut results: BTreeMap<_, _> = by_home.keys().zip(of_homes).collect();
        let next_result = |order: &T| results.get_mut(&order.home()).and_then(Iterator::next);
        orders.iter().map(next_result).map(|result| result.expect("each request ends with one result")).collect()
    }
}

impl<'a, T: ClientOrder> RequestQueue<'a, T> {
    /// Returns the queue of some requests for one home.
    fn new(client: &'a Client, orders: &'a [T], delivery: Delivery) -> Self {
        let began = Instant::now();
        let deadline = delivery.until.saturating_duration_since(began);
        Self {
            client,
            home: orders[0].home(),
            delivery,
            orders,
            deadline,
            until: delivery.until,
            // Normally set when a call is sent. With a deadline of zero, the client would stop before that call.
            is_enforced: delivery.is_enforced && deadline.is_zero(),
            waiting: (0..orders.len()).collect(),
            states: vec![RequestState::default(); orders.len()],
            results: orders.iter().map(|order| Ok(Receipt::new(unknown(order.id(), deadline, None), None))).collect(),
            per_call: usize::MAX,
            resume: began,
            delays: None,
            last_error: None,
            needs_clock_check: false,
            was_ready: false,
            problem: None,
            reported: Height(0),
            key_questions: orders[0].key_questions(),
        }
    }

    /// Returns the budget of a till's request, if its own site decides it.
    fn budget(&self) -> Option<&'a Budget> {
        let budget = self.client.attempt.budget.as_ref()?;
        (budget.site == self.home || budget.site == self.client.directory.serving_node(self.home)).then_some(budget)
    }

    /// Returns true if an approved request should still wait for its block.
    fn awaits_block(&self) -> bool {
        self.delivery.wait == Wait::Settled && self.budget().is_none_or(|budget| budget.allows(Awaited::Block))
    }

    fn is_group(&self) -> bool {
        self.orders.first().is_some_and(T::is_together)
    }

    /// Returns the time at which the client stops asking.
    fn asking_ends_at(&self) -> Instant {
        let end = if self.is_enforced { self.client.attempt.limit(self.until + GRACE) } else { self.until };
        self.client.forwarding_budget(self.home).map_or(end, |budget| end.min(budget.extended_end()))
    }

    /// Returns true if the deadline had passed before anything was sent. The home is then asked to refuse the requests,
    /// so that a retry with the same id gets the same answer.
    fn is_too_late(&self) -> bool {
        self.delivery.is_enforced && self.deadline.is_zero()
    }

    /// Drops requests that must not be sent after the deadline. Requests that a home may have received stay, because a
    /// home that enforces the deadline can still report its decision.
    fn drop_late(&mut self) {
        let is_too_late = self.is_too_late();
        self.waiting.retain(|index| (self.states[*index].sent || is_too_late) && !self.states[*index].is_unsettled);
    }

    /// Has the requests decided, and returns their results.
    async fn run(&mut self) -> Vec<Result<Receipt, ClientError>> {
        // The fast path of nearly all orders: one call decides them, so nothing needs a queue or a pause.
        if let Some(connection) = self.connection_for_one_call() {
            let chunk = std::mem::take(&mut self.waiting).into();
            let (chunk, batch) = self.submit(connection, chunk).await;
            self.handle_batch(chunk, batch);
        }
        if !self.waiting.is_empty() || self.needs_clock_check {
            Box::pin(self.send_and_retry()).await;
        }
        if self.delivery.wait == Wait::Settled && self.reported > self.client.seen() && self.budget().is_none() {
            self.client.confirm_height(self.reported).await;
        }
        self.finish()
    }

    /// Returns the open connection with the home, if it takes all requests in one call, and there is time for that.
    fn connection_for_one_call(&self) -> Option<Arc<NodeConnection>> {
        let directory = &self.client.directory;
        let connection = directory.live(Some(directory.serving_node(self.home)))?;
        let takes_all = self.chunk_len() == self.orders.len() && self.can_decide_all(&connection);
        (takes_all && Instant::now() < self.until && !self.client.is_known_unreachable(self.home)).then_some(connection)
    }

    /// Returns false if the home would end only a part of a hold (Q9).
    fn can_decide_all(&self, connection: &NodeConnection) -> bool {
        connection.ends_whole_holds() || !self.ends_holds()
    }

    /// Returns how many of the waiting requests go into the next call.
    fn chunk_len(&self) -> usize {
        // A group must stay in one call.
        let per_call = if self.is_group() { usize::MAX } else { self.client.options.transfers_per_call };
        let most = self.waiting.len().min(per_call).min(self.per_call);
        most.min(T::call_len(self.waiting.iter().take(most).map(|index| self.orders[*index])))
    }

    /// Sends the waiting requests until all are decided, or until the deadline.
    async fn send_and_retry(&mut self) {
        let may_share_holds = !self.is_group() && self.ends_holds();
        let mut in_flight = FuturesUnordered::new();
        loop {
            if std::mem::take(&mut self.needs_clock_check) {
                self.check_home_clock().await;
            }
            if Instant::now() >= self.until {
                self.drop_late();
            }

            // Send as many calls as may be in flight.
            while in_flight.len() < self.client.options.calls_in_flight && self.may_send() {
                let Some(connection) = self.connection().await else { break };
                let count = if may_share_holds { self.gather_chunk() } else { self.chunk_len() };
                let chunk = self.waiting.drain(..count).collect();
                in_flight.push(self.submit(connection, chunk));
            }

            let is_over = Instant::now() >= self.asking_ends_at();
            if in_flight.is_empty() && (is_over || self.waiting.is_empty()) {
                break;
            }

            // Wait for the result of a call, or for the end of the pause before a retry.
            let has_room = in_flight.len() < self.client.options.calls_in_flight;
            let resume = self.resume.min(self.asking_ends_at());
            tokio::select! {
                biased;
                Some((chunk, batch)) = in_flight.next() => self.handle_batch(chunk, batch),
                () = sleep_until(resume), if has_room && !is_over && !self.waiting.is_empty() => {}
            }
        }
    }

    fn record_height(&mut self, height: Height) {
        if height > self.reported {
            self.reported = height;
            self.client.record_height_of(self.client.directory.serving_node(self.home), height);
        }
    }

    /// Returns the error for a home that has not accepted a request.
    fn not_ready(&self, why: &str) -> ClientError {
        ClientError::NotReady(NodeError::undecided(self.home, FailureCode::NotReady, why))
    }

    fn may_send(&self) -> bool {
        let now = Instant::now();
        !self.waiting.is_empty() && now >= self.resume && now < self.asking_ends_at()
    }

    /// Returns a connection with the home, or `None` if there is none now.
    async fn connection(&mut self) -> Option<Arc<NodeConnection>> {
        if self.client.is_known_unreachable(self.home) {
            self.give_up(NodeError::no_link(self.home));
            return None;
        }

        match self.client.directory.connection(Some(self.home), self.asking_ends_at()).await {
            Ok(connection) if self.can_decide_all(&connection) => Some(connection),
            Ok(_) => {
                self.give_up(NodeError::undecided(self.home, FailureCode::NotReady, OLD_SITE));
                None
            }
            Err(missing) => {
                debug!(site = %self.home, error = %missing.error, "a site is unreachable");
                if missing.is_permanent {
                    self.give_up(missing.error);
                } else {
                    self.last_error = Some(missing.error);
                    self.pause();
                }
                None
            }
        }
    }

    /// Sends a part of the requests as one call.
    fn submit(
        &mut self,
        connection: Arc<NodeConnection>,
        chunk: Vec<usize>,
    ) -> impl Future<Output = (Vec<usize>, BatchResult)> + use<'a, T> {
        self.is_enforced = self.delivery.is_enforced;
        let orders: Vec<T> = chunk.iter().map(|index| self.orders[*index]).collect();
        let try_within = if self.budget().is_some() { TILL_TRY_WITHIN } else { self.client.options.try_within };
        let attempt_until = self.asking_ends_at().min(Instant::now() + connection.attempt_limit(try_within));

        let delivery = self.delivery;
        let until = self.until;
        let is_enforced = self.is_enforced;
        let client = self.client;
        let is_too_late = self.is_too_late();
        let key_questions = self.key_questions.clone();
        debug!(site = %connection.node(), requests = chunk.len(), "sending to the deciding site");

        async move {
            let until_ms = match is_enforced {
                // Giving up must never pay, so it does not rely on an estimate of the site's clock.
                true if is_too_late => Some(0),
                true => Some(connection.deadline(until).await),
                false => delivery.is_at_once.then_some(Deadline::AT_ONCE.0),
            };
            let ask = |within: Duration| {
                // If a request is approved, but not settled by the deadline, the home reports that soon afterwards.
                let left = until.saturating_duration_since(Instant::now()) + UNSETTLED_ANSWER_WITHIN;
                let within = if is_enforced && delivery.wait == Wait::Settled { within.min(left) } else { within };
                let mut call = Call::new(0, T::ask(&orders, Terms { delivery, within_ms: millis(within), until_ms }));
                call.overdue = delivery.intent != Intent::GiveUp && call.passed_deadline().is_some();
                call.followed_by = orders[0].followed_by();
                call
            };
            let batch = connection.submit(client, attempt_until, orders.len(), key_questions, ask).await;
            (chunk, batch)
        }
    }

    fn fail(&mut self, index: usize, error: ClientError) {
        self.states[index].is_done = true;
        self.results[index] = Err(error);
    }

    fn pause(&mut self) {
        let delay = self
            .delays
            .get_or_insert_with(|| self.client.delays())
            .next()
            .unwrap_or(self.client.options.retry_delay_max);
        self.resume = self.client.attempt.limit_to_budget(Instant::now() + delay);
    }

    /// Stops sending because of an error that a retry does not resolve.
    fn give_up(&mut self, error: Arc<NodeError>) {
        self.last_error = Some(error);
        self.until = Instant::now();
        self.is_enforced = false;
    }
}

/// Returns the outcome of a request whose decision was not heard by its deadline.
fn unknown(id: TransferId, within: Duration, last: Option<Arc<NodeError>>) -> Outcome {
    Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } })
}
