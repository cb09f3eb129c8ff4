//! Serves the clients of a node. Each connection reads calls, passes transfers on to the Ledger in their order, and sends
//! the outcomes when they are decided. It waits for the Ledger, and for blocks from Persistence.
//!
//! - The [`listener`] starts a [`ClientConnection`] for each socket, which reports its end with [`Gone`].
//! - [`Close`] and [`GiveWay`] end it.
//! - [`Service`] and [`ClientPorts`] are the parts of the node that answer its calls.
//!
//! The terms:
//!
//! - A *call* is one frame from the client. It is an order call or a question.
//! - An *order call* carries one order or a batch of orders. It has *requests* that the Ledger decides, such as
//!   transfers or an opening.
//! - The Ledger sends this actor an *answer* to each request. An *outcome* is that answer as the client gets it.
//! - A *question* is any other call, such as one for a balance. Questions are answered one after the other in
//!   `questions.rs`, without this actor.
//! - A *slot* is the number that this actor gives to an open call, to match the Ledger's answers with it.
//! - The *window* limits the calls that are read from the socket and not answered yet.
//!
//! The actor writes outcomes to the socket itself. The writer task sends the rest of a frame if the socket does not
//! accept all of it. A client that does not read its replies is disconnected in the end, and no further calls are read
//! from it until then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorContext, Addr, AsyncContext, Context, Handler, Message as ActixMessage, Recipient, SpawnHandle,
};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;
use tracing::debug;

use self::callers::audit::{CallAudit, IntroducedClient};
use self::callers::caller::Caller;
use self::callers::units;
use self::connections::socket::Outcomes;
use self::paying::orders::QueuedOrder;
use self::paying::repeats;
use self::paying::repeats::RefundSums;
use self::reading::questions::QuestionQueues;
use crate::actors::board::Halted;
use crate::actors::index::{NO_INDEX, Statements};
use crate::actors::message::{ReadClock, StopWaiting};
use crate::actors::shared::accept::ForwardedClient;
use crate::actors::shared::counts::{Counted, Counts};
use crate::actors::shared::task::Task;
use crate::ledger::answers::Facts;
use crate::ledger::{Answer, Answers, SearchStamp};
use crate::wire::access::Access;
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{CALL_LIMITS, Failure, FailureCode, ReplyBody, TRANSFERS_MAX, TransferOutcome};
use crate::wire::delays::{Delay, Delays};
use crate::wire::reach::Budget;
use crate::wire::shortcut::DirectReply;
use crate::wire::socket::Socket;

mod administration;
mod budgets;
pub(crate) mod callers;
mod connections;
pub mod listener;
mod patience;
mod paying;
mod ports;
mod reading;

pub(crate) use self::connections::pulse::Pulse;
pub(crate) use self::paying::given_up::GivenUpOrders;
pub(crate) use self::paying::own_client::OwnClient;
pub(crate) use self::paying::slow_orders::{SlowOrders, TimedOrder};
pub use self::reading::search::ChainSearches;
pub use ports::{ClientPorts, Service};

/// Maximum size of one client's open calls. A transfer counts as 1, any other call as [`QUESTION`].
pub const WINDOW: usize = 4 * TRANSFERS_MAX;

/// Size of a call without transfers in the [`WINDOW`].
pub const QUESTION: usize = WINDOW / 32;

/// Maximum time for which a client can wait.
pub(crate) const WITHIN_MAX: Duration = Duration::from_secs(240);
const _: () = assert!(WITHIN_MAX.as_millis() < CALL_LIMITS.idle.as_millis());

/// Maximum number of outcome frames that wait for the socket. Further outcomes wait in their calls, and are sent
/// together.
const OUTCOMES_MAX: usize = 64;

/// Maximum number of answers to questions that wait for the socket. These are large.
const ANSWERS_MAX: usize = 1;

/// Time for the answers to the last questions of a client that has closed its side.
const FAREWELL: Duration = Duration::from_secs(5);

/// Time that a new connection gets for its `hello` before it is closed. A client that was welcomed connects again,
/// whereas one without a welcome reports that the node cannot be reached.
const HELLO_GRACE: Duration = Duration::from_millis(50);

/// The way back to the client for the replies to one call.
struct ReplyPath {
    /// The client's own number for the call, which each reply repeats.
    tag: u64,
    /// The call's share of the window, which is freed with the call. `None` if the call could not be read.
    room: Option<OwnedSemaphorePermit>,
    /// Takes the whole reply in place of the socket, if the call came over a shortcut.
    direct: Option<oneshot::Sender<DirectReply>>,
}

/// A call whose replies are not all sent yet: an order, or any call that is being refused.
struct OpenCall {
    path: ReplyPath,
    /// Number of requests that the Ledger has not answered yet.
    open: usize,
    /// Outcomes that are not sent yet.
    decided: Vec<TransferOutcome>,
    /// Failure that replaces the missing outcomes.
    failure: Option<Failure>,
    /// Collects the outcomes for the call's line in the audit log.
    audit: Option<CallAudit>,
    /// Adds the outcomes of payments to the metrics.
    counted: Option<Counted>,
    /// `None` if the call came over a shortcut, whose sender times the whole order.
    timed: Option<TimedOrder>,
    delays: Delays,
    /// End of the client's waiting time.
    until: Instant,
    /// Set for the order of a till.
    budget: Option<Budget>,
    /// Ends the wait for a block together with the budget.
    budget_timer: Option<Task>,
    /// The number of further units with which the call was checked.
    units_known: usize,
    /// The stamp from before any search for the order (C18).
    searched: SearchStamp,
    /// The number of requests to give up that the node had got before this call.
    given_up_before: u64,
    /// True if another call has given up on a leg of this one, which then only seems to have come late.
    is_given_up: bool,
}

impl OpenCall {
    fn log_if_slow(&mut self, service: &Service) {
        if let Some(order) = self.timed.take() {
            service.end_timed_call(TimedOrder { delays: std::mem::take(&mut self.delays), ..order });
        }
    }
}

/// The connection of one client.
pub struct ClientConnection {
    service: Service,
    counts: Option<Arc<Counts>>,
    /// Clock for new ids, which the status reports.
    clock: Option<Recipient<ReadClock>>,
    statements: Statements,
    /// The socket, until the actor starts and splits it between reader and writer.
    stream: Option<Socket>,
    access: Option<Access>,
    /// A permit for each connection that the node may still forward.
    forwards: Arc<Semaphore>,
    /// The client's identity, which determines its rights.
    caller: Caller,
    /// The client's address, for the audit log.
    from: Option<SocketAddr>,
    /// The token for which the voter vouches that forwards this connection.
    vouched: Option<Fingerprint>,
    /// The client as the audit log names it. `None` before its first call, and without an access file.
    introduced: Option<Rc<IntroducedClient>>,
    /// Audit record of the call that is being read.
    audit: Option<CallAudit>,
    /// The Listener's number for this connection.
    number: u64,
    listener: Recipient<Gone>,
    /// The window and the client's activity, shared with the reader, the writer and the Listener.
    pulse: Rc<Pulse>,
    /// Sends outcomes to the socket. `None` before the connection is open, and after the last outcome of a closing one.
    outcomes: Option<Outcomes>,
    encoder: units::ReplyEncoder,
    /// Open calls by their slot.
    calls: BTreeMap<u32, Box<OpenCall>>,
    last_slot: u32,
    /// Orders that are being prepared, and those that arrived after them.
    queued: VecDeque<QueuedOrder>,
    /// Calls with outcomes or a failure to send, in the order in which these came.
    ready: VecDeque<u32>,
    /// Open calls by the end of their waiting time.
    deadlines: BTreeSet<(Instant, u32)>,
    /// Timer for the first of these times, or for an earlier one.
    next_timer: Option<(Instant, SpawnHandle)>,
    /// No more calls are read. The connection ends when the open ones are answered.
    closing: bool,
    /// Future that waits for the next call.
    listening: Option<SpawnHandle>,
    /// The queues of `answerers`, the tasks that answer questions.
    questions: Option<QuestionQueues>,
    answerers: Option<[Task; 2]>,
    writer: Option<Task>,
}

/// Tells the listener that the connection with this number has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct Gone(pub u64);

/// Asks a connection to read no more calls, to answer the open ones, and to close.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct Close;

/// Asks an idle connection to end, because another client needs its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct GiveWay;

/// Reports that the writer has ended, because the client is gone or everything is sent.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct WriterEnded;

/// Reports that the writer has room for outcomes again.
#[derive(ActixMessage)]
#[rtype(result = "()")]
struct Written;

impl ClientConnection {
    /// Returns the connection of a client over `stream`. When it ends, `listener` is notified with its `number`.
    pub fn new(service: Service, stream: TcpStream, number: u64, listener: Recipient<Gone>) -> Self {
        Self::over(service, stream.into(), number, listener)
    }

    /// Like [`ClientConnection::new`], over any kind of socket.
    pub(crate) fn over(service: Service, stream: Socket, number: u64, listener: Recipient<Gone>) -> Self {
        Self {
            // The node
            encoder: units::ReplyEncoder::new(&service.ports),
            service,
            counts: None,
            clock: None,
            statements: Err(NO_INDEX),
            access: None,
            forwards: Arc::new(Semaphore::new(0)),

            // The client
            caller: Caller::Anybody,
            from: None,
            vouched: None,
            introduced: None,
            audit: None,

            // The socket
            stream: Some(stream),
            number,
            listener,
            pulse: Rc::new(Pulse::new()),
            outcomes: None,
            closing: false,

            // Open calls
            calls: BTreeMap::new(),
            last_slot: 0,
            queued: VecDeque::new(),
            ready: VecDeque::new(),
            deadlines: BTreeSet::new(),
            next_timer: None,

            // Tasks, which begin when the actor starts
            listening: None,
            questions: None,
            answerers: None,
            writer: None,
        }
    }

    /// Reports the time of this clock to the client.
    #[must_use]
    pub fn with_clock(mut self, clock: Option<Recipient<ReadClock>>) -> Self {
        self.clock = clock;
        self
    }

    /// Answers queries for statements and references from this index.
    #[must_use]
    pub(crate) fn with_statements(mut self, statements: Statements) -> Self {
        self.statements = statements;
        self
    }

    /// Limits the client to the rights in this access file.
    #[must_use]
    pub(crate) fn with_access(mut self, access: Option<Access>) -> Self {
        self.access = access;
        self
    }

    /// Forwards the connection to a peer if the client asks for that, and one of these permits is free.
    #[must_use]
    pub(crate) fn with_forwards(mut self, forwards: Arc<Semaphore>) -> Self {
        self.forwards = forwards;
        self
    }

    /// Sets what a voter says of a client whose connection it forwards.
    #[must_use]
    pub(crate) fn forwarded_from(mut self, client: ForwardedClient) -> Self {
        self.from = client.address;
        self.vouched = client.token;
        self
    }

    /// Adds the client's payments to these metrics.
    #[must_use]
    pub(crate) fn with_counts(mut self, counts: Option<Arc<Counts>>) -> Self {
        self.counts = counts;
        self
    }

    /// Returns the activity of the client, which the listener observes.
    pub(crate) fn pulse(&self) -> Rc<Pulse> {
        self.pulse.clone()
    }

    /// Sets the timer for the first call whose waiting time ends.
    fn set_timer(&mut self, ctx: &mut Context<Self>) {
        let Some((first, _)) = self.deadlines.first().copied() else { return };
        if self.next_timer.is_some_and(|(next_timer, _)| next_timer <= first) {
            return;
        }
        if let Some((_, later)) = self.next_timer.take() {
            ctx.cancel_future(later);
        }
        let timer = ctx.run_later(first - Instant::now(), |actor, ctx| {
            actor.next_timer = None;
            let rest = actor.deadlines.split_off(&(Instant::now(), u32::MAX));
            let due = std::mem::replace(&mut actor.deadlines, rest);
            actor.stop_waiting(due.into_iter().map(|(_, slot)| slot), ctx);
            actor.set_timer(ctx);
        });
        self.next_timer = Some((first, timer));
    }

    /// Sends the outcomes and failures of the calls in `ready`, as long as the socket has room. If a call has both, its
    /// outcomes go first, and the failure follows in a reply of its own.
    fn flush(&mut self) {
        while let (Some(slot), Some(outcomes)) = (self.ready.front().copied(), &self.outcomes) {
            if !outcomes.has_room() {
                return;
            }
            self.ready.pop_front();
            let Some(call) = self.calls.get_mut(&slot) else { continue };
            if call.path.direct.is_some() {
                self.reply_directly(slot);
                continue;
            }

            let response = match call.failure.take() {
                Some(failure) if call.decided.is_empty() => ReplyBody::Failed(failure),
                failure => {
                    call.failure = failure;
                    ReplyBody::Outcomes(std::mem::take(&mut call.decided))
                }
            };
            let is_over = call.open == 0 || matches!(response, ReplyBody::Failed(_));
            if is_over && let Some(audit) = call.audit.take() {
                audit.write_line(if let ReplyBody::Failed(failure) = &response { Some(failure) } else { None });
            }

            outcomes.send(self.encoder.reply(call.path.tag, response).frame());
            if is_over {
                self.finish(slot);
            } else if call.failure.is_some() {
                self.ready.push_back(slot);
            }
        }
    }

    /// Sends the reply to a call that came over a shortcut, unless it still lacks outcomes.
    fn reply_directly(&mut self, slot: u32) {
        let Some(call) = self.calls.get_mut(&slot).filter(|call| call.open == 0 || call.failure.is_some()) else {
            return;
        };
        if let Some(audit) = call.audit.take() {
            audit.write_line(call.failure.as_ref());
        }
        let further_units = self.service.ports.facts().units().further().to_vec();
        let outcomes = std::mem::take(&mut call.decided);
        let delays = std::mem::take(&mut call.delays);
        let reply = DirectReply { outcomes, answer: None, failure: call.failure.take(), further_units, delays };
        // The client may have stopped waiting.
        drop(call.path.direct.take().map(|reply_to| reply_to.send(reply)));
        self.finish(slot);
    }

    /// Forgets a call whose last reply is sent, which frees its share of the window.
    fn finish(&mut self, slot: u32) {
        if let Some(mut call) = self.calls.remove(&slot) {
            self.deadlines.remove(&(call.until, slot));
            call.log_if_slow(&self.service);
        }
        self.close_if_done();
    }

    /// Turns answers of the Ledger into outcomes of their call, which the next `flush` sends.
    fn add_outcomes(&mut self, slot: u32, answers: &Answers, refunds: &RefundSums) {
        let Some(call) = self.calls.get_mut(&slot) else { return };
        if call.decided.is_empty() || call.path.direct.is_some() {
            self.ready.push_back(slot);
        }
        debug_assert!(answers.len() <= call.open, "the Ledger answers each request once");
        call.open = call.open.saturating_sub(answers.len());
        call.decided.reserve(answers.len());

        if let Some(audit) = &mut call.audit {
            for (number, answer, earlier_id) in answers.with_earlier_ids() {
                audit.record(slot_and_index(number).1, &answer, earlier_id.is_some());
            }
        }
        if let Some(counted) = &call.counted {
            counted.hear(answers);
        }
        if answers.has_waited_for_funds() {
            call.delays.insert(Delay::Funds);
        }

        let outcome = |(number, mut answer, earlier_id): (_, Answer, _)| {
            if let Answer::Refused(grounds) = &mut answer {
                grounds.hide_successor(|successor| self.caller.reads().may_read(successor));
            }
            TransferOutcome::with_earlier_id(slot_and_index(number).1, answer, earlier_id)
        };
        let before = call.decided.len();
        answers.with_earlier_ids().map(outcome).for_each(|outcome| call.decided.push(outcome));

        // Only some answers have facts. Both lists have the same order, so one pass matches them.
        let mut outcomes = call.decided[before..].iter_mut();
        for (number, Facts { paid, split, .. }) in answers.facts() {
            let outcome = outcomes.find(|outcome| outcome.index() == slot_and_index(*number).1);
            debug_assert!(outcome.is_some(), "facts are in the order of their answers");
            let Some(outcome) = outcome else { break };

            if let Some(paid) = paid {
                outcome.set_paid(*paid);
            }
            if let Some(split) = split.as_deref() {
                let mut split = split.clone();
                split.came_late &= !call.is_given_up;
                if !split.accounts.is_empty() {
                    self.caller.reads().filter_accounts(&mut split.accounts);
                }
                outcome.set_split(split);
            }
        }

        refunds.add_to(slot, &mut call.decided[before..]);
        repeats::mark_known_ids(answers, &mut call.decided[before..]);
    }

    /// Ends a call with a failure, which replaces the missing outcomes.
    fn fail(&mut self, slot: u32, failure: Failure) {
        let Some(call) = self.calls.get_mut(&slot) else { return };
        if (call.decided.is_empty() && call.failure.is_none()) || call.path.direct.is_some() {
            self.ready.push_back(slot);
        }
        call.failure = Some(failure);
    }

    /// Ends the connection at once. Unlike `close`, this leaves the open calls unanswered.
    fn end(&mut self, ctx: &mut Context<Self>) {
        // The client does not read these answers any more.
        let calls = std::mem::take(&mut self.calls);
        self.stop_waiting(calls.keys().copied(), ctx);
        let gone = failure(FailureCode::Stopped, "the connection closed before the request was answered");
        for mut call in calls.into_values() {
            call.log_if_slow(&self.service);
            if let Some(audit) = call.audit {
                audit.write_line(Some(&gone));
            }
        }
        self.listener.do_send(Gone(self.number));
        ctx.stop();
    }

    /// Reads no more calls, and answers the open ones with their present state.
    fn close(&mut self, ctx: &mut Context<Self>) {
        if let Some(listening) = self.listening.take() {
            ctx.cancel_future(listening);
        }
        // The last questions are still answered if that does not take long.
        if self.questions.take().is_some() {
            ctx.run_later(FAREWELL, |actor, _| actor.answerers = None);
        }
        self.closing = true;
        if self.writer.is_none() {
            // The connection is not open yet.
            return self.end(ctx);
        }
        self.deadlines.clear();
        let slots: Vec<u32> = self.calls.keys().copied().collect();
        self.stop_waiting(slots, ctx);
        self.close_if_done();
    }

    /// Asks the Ledger to answer these calls with their present state.
    fn stop_waiting(&self, slots: impl IntoIterator<Item = u32>, ctx: &mut Context<Self>) {
        let tags: Vec<u64> = slots.into_iter().map(|slot| request_number(slot, 0)).collect();
        if !tags.is_empty() {
            self.service.ports.stop_waiting.do_send(StopWaiting { tags, reply_to: ctx.address().recipient() });
        }
    }

    /// Lets the writer end once all calls are answered, by dropping its queue.
    fn close_if_done(&mut self) {
        if self.closing && self.calls.is_empty() {
            self.outcomes = None;
        }
    }
}

impl Actor for ClientConnection {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(crate::actors::message::ROLE_MAILBOX);
        if let Some(stream) = self.stream.take() {
            self.open_socket(stream, ctx);
        }
    }
}

impl Handler<Answers> for ClientConnection {
    type Result = ();

    fn handle(&mut self, mut answers: Answers, ctx: &mut Context<Self>) {
        // All answers belong to one call, because the Ledger groups them by batch.
        let slot = answers.iter().next().map(|(number, _)| slot_and_index(number).0);
        if let Some(slot) = slot {
            let repeated = answers.take_repeated();
            if !repeated.is_empty() {
                return self.answer_with_refunds(slot, answers, repeated, ctx);
            }
            self.add_outcomes(slot, &answers, &RefundSums::default());
        }
        self.flush();
    }
}

impl Handler<Written> for ClientConnection {
    type Result = ();

    fn handle(&mut self, _: Written, _: &mut Context<Self>) {
        self.flush();
    }
}

impl Handler<WriterEnded> for ClientConnection {
    type Result = ();

    fn handle(&mut self, _: WriterEnded, ctx: &mut Context<Self>) {
        self.end(ctx);
    }
}

impl Handler<Close> for ClientConnection {
    type Result = ();

    fn handle(&mut self, _: Close, ctx: &mut Context<Self>) {
        debug!(open = self.calls.len(), "closing a client's connection");
        if self.pulse.greeted() {
            self.close(ctx);
        } else {
            ctx.run_later(HELLO_GRACE, Self::close);
        }
    }
}

impl Handler<GiveWay> for ClientConnection {
    type Result = ();

    fn handle(&mut self, _: GiveWay, ctx: &mut Context<Self>) {
        debug!("closing an idle client connection to make room for a new one");
        // A call that arrives just now is lost, as with any broken connection. The client repeats it with the same id.
        self.end(ctx);
    }
}

impl Handler<Halted> for ClientConnection {
    type Result = ();

    fn handle(&mut self, _: Halted, _: &mut Context<Self>) {
        let slots: Vec<u32> = self.calls.keys().copied().collect();
        for slot in slots {
            self.fail(slot, stopped());
        }
        self.flush();
    }
}

/// Returns the number of a transfer at the Ledger: the slot of its call, and its index in the call.
fn request_number(slot: u32, index: u32) -> u64 {
    (u64::from(slot) << 32) | u64::from(index)
}

#[expect(clippy::cast_possible_truncation, reason = "the two halves")]
fn slot_and_index(number: u64) -> (u32, u32) {
    ((number >> 32) as u32, number as u32)
}

/// Returns the waiting time that a client asks for, limited to [`WITHIN_MAX`].
fn within(ms: u64) -> Duration {
    Duration::from_millis(ms).min(WITHIN_MAX)
}

fn failure(code: FailureCode, message: impl Into<String>) -> Failure {
    Failure::new(code, message)
}

fn bad_call(message: impl Into<String>) -> Failure {
    failure(FailureCode::BadCall, message)
}

fn stopped() -> Failure {
    failure(FailureCode::Stopped, "This node has stopped. Run paxbank status to see why, or ask another node.")
}

/// Address of a connection's actor.
type Connection = Addr<ClientConnection>;
