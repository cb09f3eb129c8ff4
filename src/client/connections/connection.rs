//! A connection with one node.
//!
//! Calls go out through a writer task behind a bounded queue. A reader task passes each reply to the call with its tag.
//! After an error all calls fail, and the connection is not used again.
//!
//! The *greeting* is the node's first answer, with its name and its bank. A *shortcut* carries calls to a node in the
//! same process, without the socket.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::calls::{BatchResult, Calls, FinishedBatch};
use super::greeting::{Greeter, Greeting, Hop};
use super::limited::about_itself;
use super::steady::{CLOCK_WITHIN, READING_AGE_MAX, ROUND_TRIP_MAX, SteadyReading};
use super::tasks::{read, write};
use super::test_clock::TestClock;
use super::units::KnownUnits;
use crate::client::error::NodeError;
use crate::client::{Client, ClientOptions};
use crate::ledger::home::BUDGET_MS;
use crate::ledger::voters::SITES_MAX;
use crate::types::NodeId;
use crate::wire::client::{Call, CallBody, REPLY_BYTES_MAX, ReplyBody};
use crate::wire::connect::{connect_any, is_dial_out};
use crate::wire::delays::{self, Delay, DelayTimer};
use crate::wire::frame::{FrameLimits, frame_of};
use crate::wire::shortcut::{DirectReply, KeyQuestions, Shortcut, ShortcutEntrance, SocketEnds};
use crate::wire::socket::Socket;
use crate::wire::version::VERSION_WITH_WHOLE_HOLDS;

/// Limits for the frames of a node. Silence has no limit here, because each call has its own deadline.
pub(super) const REPLY_LIMITS: FrameLimits =
    FrameLimits { bytes_max: REPLY_BYTES_MAX, idle: Duration::MAX, finish: Duration::from_secs(30) };

/// Time limit for the greeting, as a multiple of the time that connecting took. It allows for one lost packet, which
/// arrives after three round trips.
const GREETING_TIME_FACTOR: u32 = 5;

/// Time limit for the greeting of a shop that dials out. The voter calls it, and it dials, opens TLS and answers. That
/// takes four round trips of its network (D8).
pub(super) const SHOP_GREETING_WITHIN: Duration = Duration::from_secs(8);

/// The longest round trip for which a call waits beyond its time limit.
const NETWORK_DELAY_MAX: Duration = Duration::from_secs(2);

/// Maximum number of frames that wait for the writer. Each has less than two megabytes.
const QUEUE_FRAMES: usize = 16;

/// Maximum number of calls that wait for their answers. Each holds a permit.
const CALLS_MAX: usize = 1_024;

/// Offers a shortcut to the node with this name. The result is false unless that node runs in this process.
pub(crate) type OwnNode = Arc<dyn Fn(NodeId, Shortcut) -> BoxFuture<'static, bool> + Send + Sync>;

/// An open connection whose node has identified itself.
pub(in crate::client) struct NodeConnection {
    address: String,
    /// The round trip of a slow network, or else zero. An answer that left the node in time needs that long to arrive.
    network_delay: Duration,
    /// The time that the greeting took. Unlike the time to connect, it includes the way behind a proxy.
    greeting_time: Duration,
    /// The last reading of the node's monotonic clock. Deadlines are times on that clock.
    steady: Mutex<SteadyReading>,
    /// Held while the clock is read again.
    clock_refresh: tokio::sync::Mutex<()>,
    calls: Arc<Calls>,
    units: Arc<KnownUnits>,
    queue: mpsc::Sender<Vec<u8>>,
    /// The addresses of the socket, by which a node in this process recognizes the connection.
    ends: Option<SocketEnds>,
    /// The way around the socket if the node runs in this process. The first call that could take it finds that out.
    shortcut: OnceCell<Option<Arc<ShortcutEntrance>>>,
    permits: Semaphore,
    /// See [`Greeting::is_distrusted`].
    is_distrusted: bool,
    /// The newest version of the protocol that the node speaks.
    version: u32,
    tasks: [AbortHandle; 2],
}

impl NodeConnection {
    /// Connects with `address`, which was resolved to `found`, and reads the greeting. If `hop` names a node, `found`
    /// belongs to a node that forwards the connection.
    ///
    /// Each of these two steps may take as long as `within`. Over a slow connection the greeting may take longer.
    /// The further units in the greeting are returned, because the node may belong to another bank.
    pub(in crate::client) async fn open(
        address: &str,
        found: &[SocketAddr],
        hop: Hop,
        within: Duration,
        greeter: &Greeter,
        units: &Arc<KnownUnits>,
        test_clock: &Arc<TestClock>,
    ) -> Result<(Self, Greeting), NodeError> {
        let unreachable = |why: String| NodeError::Unreachable { address: address.to_owned(), why };

        let began = Instant::now();
        let connected = match greeter.pipes.get() {
            Some(open_pipe) => open_pipe(address).map(Socket::Simulated),
            None => connect_any(found, within).await,
        };
        let stream = connected.map_err(|error| unreachable(error.to_string()))?;
        let ends = match &stream {
            Socket::Plain(tcp) => SocketEnds::new(tcp.local_addr(), tcp.peer_addr()),
            Socket::Simulated(_) => Some(SocketEnds::last_simulated()),
            Socket::Secured(_) => None,
        };

        // A node that is far away, or behind a link that loses packets, also needs longer for its answer.
        let connecting = began.elapsed();
        let is_called = hop.forward_to.is_some() && is_dial_out(address);
        let within = within.max(if is_called { SHOP_GREETING_WITHIN } else { connecting * GREETING_TIME_FACTOR });
        let greeted_at = Instant::now();
        let greeted = timeout(within, greeter.greet(address, stream, hop)).await;
        let (reader, writer, greeting) =
            greeted.map_err(|_| unreachable(format!("no answer within {within:.1?}")))??;

        let welcome = &greeting.welcome;
        // A node that is not in the bank also lists itself.
        if !welcome.homes.contains_key(&welcome.node) || welcome.homes.len() > SITES_MAX + 1 {
            return Err(unreachable(format!(
                "it claims to be node {} of a bank whose list of nodes is invalid",
                welcome.node
            )));
        }

        // A distrusted node gets its own copies, so that it cannot change the client's units or its time.
        let units = if greeting.is_distrusted { Arc::default() } else { units.clone() };
        let test_clock = if greeting.is_distrusted { Arc::default() } else { test_clock.clone() };
        let calls = Arc::new(Calls::new(welcome.node));
        let (queue, frames) = mpsc::channel(QUEUE_FRAMES);
        let write = tokio::spawn(write(writer, frames, calls.clone())).abort_handle();
        let read = tokio::spawn(read(reader, calls.clone(), units.clone(), test_clock, write.clone())).abort_handle();

        let steady = Mutex::new(SteadyReading::new(welcome.steady_ms, greeted_at));
        // Rounded up, because a proxy on the way may save one of the four round trips.
        let round_trip = if is_called { greeted_at.elapsed() / 3 } else { connecting };
        let network_delay =
            if round_trip > ROUND_TRIP_MAX { round_trip.min(NETWORK_DELAY_MAX) } else { Duration::ZERO };

        let connection = Self {
            address: address.to_owned(),
            network_delay,
            greeting_time: greeted_at.elapsed(),
            steady,
            clock_refresh: Default::default(),
            calls,
            units,
            queue,
            ends,
            shortcut: OnceCell::new(),
            permits: Semaphore::new(CALLS_MAX),
            tasks: [read, write],
            is_distrusted: greeting.is_distrusted,
            version: welcome.newest.max(welcome.version),
        };
        Ok((connection, greeting))
    }

    /// Returns true if the node ends a hold also for the payers that a leg leaves out (Q9).
    pub(in crate::client) fn ends_whole_holds(&self) -> bool {
        self.version >= VERSION_WITH_WHOLE_HOLDS
    }

    /// Returns the node at the other end.
    pub(in crate::client) fn node(&self) -> NodeId {
        self.calls.node()
    }

    /// Returns the address of that node.
    pub(in crate::client) fn address(&self) -> &str {
        &self.address
    }

    /// Returns the time for one attempt, which is `usual` unless the network is slow. The node may need two round trips
    /// of the same network for a settlement.
    pub(in crate::client) fn attempt_limit(&self, usual: Duration) -> Duration {
        usual.saturating_add(2 * self.network_delay)
    }

    /// Converts `until` to a time on the node's monotonic clock. The result may be early, but is never late.
    pub(in crate::client) async fn deadline(self: &Arc<Self>, until: Instant) -> u64 {
        let reading = *locked(&self.steady);
        if reading.has_slept() {
            // This machine was suspended, so the node's clock is ahead of the estimate. Without a new reading, the node
            // would refuse requests before their deadline.
            let _guard = self.clock_refresh.lock().await;
            if locked(&self.steady).has_slept() && !self.read_clock().await {
                let why = "this machine was suspended, and the node does not report its clock".to_owned();
                self.close(Arc::new(NodeError::Broken { node: self.node(), why }));
            }
        } else if reading.received.elapsed() > READING_AGE_MAX || reading.round_trip > ROUND_TRIP_MAX {
            // The reading is old or inexact. Refresh it in the background, for later payments.
            let connection = self.clone();
            drop(tokio::spawn(async move {
                if let Ok(_guard) = connection.clock_refresh.try_lock() {
                    connection.read_clock().await;
                }
            }));
        }
        locked(&self.steady).at(until)
    }

    /// Reads the node's clock again. Returns false if the node does not answer.
    fn read_clock(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let began = Instant::now();
            let Some(ReplyBody::Welcome(welcome)) = self.ask_best_effort(CallBody::hello(None), CLOCK_WITHIN).await
            else {
                return false;
            };
            locked(&self.steady).learn(SteadyReading::new(welcome.steady_ms, began));
            true
        })
    }

    /// Sends a call whose answer is not essential. A slow answer is no reason to close the connection.
    pub(in crate::client) async fn ask_best_effort(&self, ask: CallBody, within: Duration) -> Option<ReplyBody> {
        let (_permit, queue_slot) = self.reserve_call(Instant::now() + within).await?;
        let (tag, answer) = self.calls.wait_for_one().ok()?;
        queue_slot.send(frame_of(&Call::new(tag.number(), ask)));
        timeout(within, answer).await.ok()?.ok()?.ok().map(|reply| self.believed(reply))
    }

    /// Reduces the reply of a distrusted site to what it says about itself (T4).
    fn believed(&self, reply: ReplyBody) -> ReplyBody {
        if self.is_distrusted { about_itself(self.node(), reply) } else { reply }
    }

    /// Returns true until an error occurs.
    pub(super) fn is_live(&self) -> bool {
        self.calls.broken().is_none()
    }

    /// Returns true if the node may still work on a call that this client has given up.
    pub(in crate::client) fn is_behind(&self) -> bool {
        self.calls.has_abandoned_call()
    }

    /// Returns true if an earlier call has found the node in this process.
    pub(in crate::client) fn has_shortcut(&self) -> bool {
        matches!(self.shortcut.get(), Some(Some(_)))
    }

    /// Sends a call with one answer. `ask` gets the time that the node may take.
    pub(in crate::client) async fn ask(
        &self,
        until: Instant,
        ask: impl FnOnce(Duration) -> CallBody,
    ) -> Result<ReplyBody, Arc<NodeError>> {
        self.ask_with_amounts(until, None, ask).await
    }

    /// Like [`Self::ask`], for a call whose amounts were parsed with this number of further units.
    pub(in crate::client) async fn ask_with_amounts(
        &self,
        until: Instant,
        parsed_with: Option<u8>,
        ask: impl FnOnce(Duration) -> CallBody,
    ) -> Result<ReplyBody, Arc<NodeError>> {
        let began = Instant::now();
        let _timer = DelayTimer::start(Delay::Site(self.node()));
        let Some((_permit, queue_slot)) = self.reserve_call(until).await else { return Err(self.last_error()) };
        let (tag, answer) = self.calls.wait_for_one()?;
        queue_slot.send(frame_of(&call_with_units(tag.number(), ask(within(until)), parsed_with)));
        match timeout_at(until + self.network_delay, answer).await {
            Ok(Ok(result)) => result.map(|reply| self.believed(reply)),
            Ok(Err(_)) => Err(self.last_error()),
            Err(_) => Err(self.give_up(began)),
        }
    }

    /// Like [`Self::ask_with_amounts`], for the amounts of this client, and over the shortcut if the question takes it.
    pub(in crate::client) async fn ask_for(
        &self,
        client: &Client,
        until: Instant,
        ask: CallBody,
    ) -> Result<ReplyBody, Arc<NodeError>> {
        let budget_from = client.attempt.budget_at(self.node()).map(|budget| budget.arrived);
        let takes_shortcut = ask.takes_shortcut() || budget_from.is_some() && ask.needs_budget();
        let shortcut = if takes_shortcut { self.shortcut(client, until).await } else { None };
        let Some(shortcut) = shortcut else { return self.ask_with_amounts(until, client.parsed_with(), |_| ask).await };

        // The call is in the table like any other, so that giving it up marks the connection as busy.
        let began = Instant::now();
        let _timer = DelayTimer::start(Delay::Site(self.node()));
        let (tag, answered) = self.calls.wait_for_one()?;
        let call = Call { budget_from, ..call_with_units(tag.number(), ask, client.parsed_with()) };
        let reply = shortcut.send(call).ok_or_else(|| self.last_error())?;
        let DirectReply { answer, failure, further_units, .. } = match timeout_at(until, reply).await {
            Ok(reply) => reply.map_err(|_| self.last_error())?,
            Err(_) => return Err(self.give_up(began)),
        };

        self.units.learn_further(further_units);
        let told = answer.map(|answer| *answer).or(failure.map(ReplyBody::Failed)).ok_or_else(|| self.last_error())?;
        drop(self.calls.deliver(tag.number(), told));
        answered.await.map_err(|_| self.last_error())?.map(|reply| self.believed(reply))
    }

    /// Sends a call with `count` orders, and waits until all have answers, or until the deadline.
    pub(in crate::client) async fn submit(
        &self,
        client: &Client,
        until: Instant,
        count: usize,
        key_questions: Option<Arc<KeyQuestions>>,
        ask: impl FnOnce(Duration) -> Call,
    ) -> BatchResult {
        let attempt = &client.attempt;
        let has_key_questions = key_questions.is_some();
        let call = |tag| {
            let mut call = ask(within(until));
            call.tag = tag;
            call.units_known = if call.ask.has_amounts() { client.parsed_with() } else { None };
            call.repeated_ms = attempt.repeated_ms;
            call.repeats_refill = attempt.repeats_refill;
            call.key_questions = key_questions;
            call.budget_from = attempt.budget_at(self.node()).map(|budget| budget.arrived);
            call
        };
        let shortcut = match self.shortcut(client, until).await {
            Some(shortcut) => shortcut,
            // The socket would lose the questions, for example after another node has taken over the accounts.
            None if has_key_questions => {
                let error = NodeError::Failed { node: self.node(), failure: KeyQuestions::failure() };
                return BatchResult::unsent(count, Arc::new(error));
            }
            None => return self.submit_to_socket(until, count, call).await,
        };

        let began = Instant::now();
        // The reply has a channel of its own, so the call needs no tag.
        let Some(reply) = shortcut.send(call(0)) else { return BatchResult::unsent(count, self.last_error()) };
        match timeout_at(until, reply).await {
            Ok(Ok(DirectReply { outcomes, failure, further_units, delays: at_node, .. })) => {
                for delay in at_node {
                    delays::note(delay);
                }
                self.calls.record_reply();
                self.units.learn_further(further_units);
                BatchResult::of_reply(self.node(), count, outcomes, failure)
            }
            Ok(Err(_)) => BatchResult::lost(count, self.last_error()),
            Err(_) => BatchResult::lost(count, self.give_up(began)),
        }
    }

    async fn submit_to_socket(&self, until: Instant, count: usize, call: impl FnOnce(u64) -> Call) -> BatchResult {
        let began = Instant::now();
        let _timer = DelayTimer::start(Delay::Site(self.node()));
        let Some((_permit, queue_slot)) = self.reserve_call(until).await else {
            return BatchResult::unsent(count, self.last_error());
        };
        let (tag, ended) = match self.calls.wait_for_batch(count) {
            Ok(waiting) => waiting,
            Err(error) => return BatchResult::unsent(count, error),
        };
        queue_slot.send(frame_of(&call(tag.number())));
        match timeout_at(until + self.network_delay, ended).await {
            Ok(Ok(FinishedBatch(batch))) => batch,
            Ok(Err(_)) => BatchResult::lost(count, self.last_error()),
            Err(_) => {
                let partial = tag.take_batch().unwrap_or_else(|| BatchResult::lost(count, self.last_error()));
                BatchResult { error: Some(self.give_up(began)), ..partial }
            }
        }
    }

    /// Waits for a permit for another call, and for room in the writer's queue.
    async fn reserve_call(&self, until: Instant) -> Option<(SemaphorePermit<'_>, mpsc::Permit<'_, Vec<u8>>)> {
        let reserve = async { Some((self.permits.acquire().await.ok()?, self.queue.reserve().await.ok()?)) };
        timeout_at(until, reserve).await.ok()?
    }

    /// Returns the shortcut, if the node runs in the process of this client.
    async fn shortcut(&self, client: &Client, until: Instant) -> Option<&Arc<ShortcutEntrance>> {
        if let (Some(own_node), None) = (&client.own_node, self.shortcut.get()) {
            self.find_shortcut(own_node, until).await;
        }
        self.shortcut.get()?.as_ref()
    }

    /// Finds out whether the node runs in this process, and opens the shortcut if it does.
    fn find_shortcut<'a>(&'a self, own_node: &'a OwnNode, until: Instant) -> BoxFuture<'a, ()> {
        let open = || async {
            let (entrance, shortcut) = ShortcutEntrance::open(self.ends?);
            own_node(self.node(), shortcut).await.then_some(entrance)
        };
        Box::pin(async move { drop(timeout_at(until, self.shortcut.get_or_init(open)).await) })
    }

    fn last_error(&self) -> Arc<NodeError> {
        self.calls.broken().unwrap_or_else(|| Arc::new(NodeError::Silent { node: self.node() }))
    }

    /// Returns the error for a call without an answer in time. Closes the connection if the node has sent nothing at
    /// all since `began`, because its machine may be gone. A shorter wait than the greeting's does not show that,
    /// and closing would also end the calls that have more time.
    fn give_up(&self, began: Instant) -> Arc<NodeError> {
        let silent = Arc::new(NodeError::Silent { node: self.node() });
        if self.calls.has_reply_since(began) || began.elapsed() < self.greeting_time {
            return silent;
        }
        self.close(silent)
    }

    /// Closes the connection because of `why`. Returns the first reason if it was closed before.
    pub(super) fn close(&self, why: Arc<NodeError>) -> Arc<NodeError> {
        self.abort_tasks();
        self.calls.fail(why)
    }

    fn abort_tasks(&self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Drop for NodeConnection {
    fn drop(&mut self) {
        self.abort_tasks();
    }
}

/// Returns a call whose amounts were parsed with this number of further units.
fn call_with_units(tag: u64, ask: CallBody, parsed_with: Option<u8>) -> Call {
    let units_known = if ask.has_amounts() { parsed_with } else { None };
    Call { units_known, ..Call::new(tag, ask) }
}

/// Returns how long a node may take so that its answer arrives in time. A tenth of the remaining time, and at most half
/// a second, is left for the way.
fn within(until: Instant) -> Duration {
    let left = until.saturating_duration_since(Instant::now());
    left.saturating_sub((left / 10).min(Duration::from_millis(500)))
}

// A till's budget must end within the first attempt, because the answer to a retry has fewer details than the first
// refusal.
const _: () = assert!((BUDGET_MS as u128) < ClientOptions::DEFAULT.try_within.as_millis() * 9 / 10);

/// Locks a mutex, also after a panic of another holder: each change under these locks is a single step.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
