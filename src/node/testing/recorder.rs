//! Records what a role sends, and plays its store and its clock.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::panic::Location;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient};
use tokio::sync::oneshot;

use super::node;
use crate::actors::message::{
    BlocksReader, Durable, Halt, Outgoing, Persist, ReadBlocks, RoleMessage, StoreMissing, StoredRead,
};
use crate::actors::shared::neighbours::Neighbours;
use crate::ledger::Answers;
use crate::ledger::effect::{Record, Urgency};
use crate::paxos::{BlocksRequest, Message};

/// Something that a role has sent. Messages convert to it with `into`.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Sent {
    /// A message for other roles, or for a node; see [`to`].
    Message(RoleMessage),
    /// Records to write. The role waits for [`Recorder::confirm_write`]. Without records, earlier ones are urgent now.
    Persist(Vec<Record>),
    /// Like `Persist`, for records of [`Urgency::Later`].
    PersistLater(Vec<Record>),
    /// A request for stored blocks, up to this number of bytes. The role waits for `Recorder::answer_read`.
    ReadBlocks(BlocksRequest, usize),
    /// Answers of the Ledger to a client.
    Answers(Answers),
    /// A message of a PeerLink to the network.
    Outgoing(Outgoing),
    /// Persistence confirms the writes up to this ticket.
    Durable(u64),
    /// Persistence reports that its store is missing, or back.
    StoreMissing(Option<String>),
}

/// Returns a message of the protocol as a role sends it to a node, which can be its own.
#[track_caller]
pub fn to(name: &str, message: impl Into<Message>) -> Sent {
    RoleMessage::Transmit(node(name), message.into()).into()
}

/// Stands for all that a role sends to: the other roles, the store, the network and clients.
///
/// The clock is paused, and moves only when all mailboxes are empty. So a test never waits for real time, and misses
/// nothing that the role does. Measurements are not recorded: [`RoleMessage::Clocks`] and [`RoleMessage::Distance`].
pub struct Recorder {
    log: Rc<RefCell<Log>>,
    mailboxes: RefCell<BTreeMap<String, Addr<Mailbox>>>,
}

#[derive(Default)]
struct Log {
    by_mailbox: BTreeMap<String, Vec<Sent>>,
    /// The unconfirmed writes, oldest first.
    writes: VecDeque<(Recipient<Durable>, u64)>,
    /// The unanswered reads, oldest first.
    reads: VecDeque<oneshot::Sender<StoredRead>>,
}

impl Recorder {
    /// Creates a recorder, and pauses the clock with `pause`. Call it once in a test.
    ///
    /// Pass `tokio::time::pause`. This library cannot call it, because it is a part of tokio's feature `test-util`.
    pub fn new(pause: fn()) -> Self {
        pause();
        Self { log: Rc::default(), mailboxes: RefCell::default() }
    }

    /// Returns the recorder as the `reply_to` of a message: for [`Answers`] or [`Durable`].
    pub fn recipient<M>(&self) -> Recipient<M>
    where
        M: actix::Message<Result = ()> + Into<Sent> + Send + 'static,
    {
        self.recipient_named("")
    }

    /// Like [`Recorder::recipient`], for further senders that a role must tell apart, such as a second client.
    ///
    /// Messages to named recipients are listed after the others, in the order of the names.
    pub(crate) fn recipient_named<M>(&self, name: &str) -> Recipient<M>
    where
        M: actix::Message<Result = ()> + Into<Sent> + Send + 'static,
    {
        self.mailbox(name).recipient()
    }

    /// Lets the role work until it is idle, and returns all that it has sent since the last call, in order.
    ///
    /// The clock advances by a millisecond.
    pub async fn take(&self) -> Vec<Sent> {
        // The clock is paused, so this sleep ends when no task has anything left to do.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let by_mailbox = std::mem::take(&mut self.log.borrow_mut().by_mailbox);
        by_mailbox.into_values().flatten().collect()
    }

    /// Asserts that [`Recorder::take`] returns exactly this.
    #[track_caller]
    pub fn expect(&self, expected: impl IntoIterator<Item = Sent>) -> impl Future<Output = ()> {
        let expected = expected.into_iter().collect::<Vec<_>>();
        let caller = Location::caller();
        async move { assert_eq!(self.take().await, expected, "sent (left) and expected (right) at {caller}") }
    }

    /// Asserts that the role has sent nothing since the last call.
    #[track_caller]
    pub fn expect_nothing(&self) -> impl Future<Output = ()> {
        self.expect([])
    }

    /// Advances the clock. All timers that are due in this time run.
    pub async fn advance(&self, time: Duration) {
        tokio::time::sleep(time).await;
        // A timer that is due at the last instant has only been woken so far.
        tokio::task::yield_now().await;
    }

    /// Tells the role that its oldest unconfirmed write is durable. The test must have seen the write.
    #[track_caller]
    pub fn confirm_write(&self) {
        let (reply_to, ticket) = self.log.borrow_mut().writes.pop_front().expect("an unconfirmed write");
        reply_to.do_send(Durable(ticket));
    }

    /// Like [`Recorder::confirm_write`], for all unconfirmed writes together.
    #[track_caller]
    #[doc(hidden)]
    pub fn confirm_all_writes(&self) {
        let (reply_to, ticket) = self.log.borrow_mut().writes.drain(..).next_back().expect("an unconfirmed write");
        reply_to.do_send(Durable(ticket));
    }

    /// Answers the oldest [`Sent::ReadBlocks`].
    #[track_caller]
    #[doc(hidden)]
    pub fn answer_read(&self, blocks: StoredRead) {
        let reply_to = self.log.borrow_mut().reads.pop_front().expect("an unanswered read");
        reply_to.send(blocks).expect("a role that waits for the blocks");
    }

    pub(crate) fn neighbours(&self) -> Arc<dyn Neighbours> {
        Arc::new(self.mailbox(""))
    }

    fn mailbox(&self, name: &str) -> Addr<Mailbox> {
        let start = || Mailbox { name: name.to_owned(), log: self.log.clone() }.start();
        self.mailboxes.borrow_mut().entry(name.to_owned()).or_insert_with(start).clone()
    }
}

/// A recorded mailbox. All messages of a role pass the same one, which keeps their order.
struct Mailbox {
    name: String,
    log: Rc<RefCell<Log>>,
}

impl Mailbox {
    fn record(&self, sent: Sent) {
        if !matches!(sent, Sent::Message(RoleMessage::Clocks(_) | RoleMessage::Distance(_))) {
            self.log.borrow_mut().by_mailbox.entry(self.name.clone()).or_default().push(sent);
        }
    }
}

impl Actor for Mailbox {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // No limit, so that no message is dropped.
        ctx.set_mailbox_capacity(0);
    }
}

impl Neighbours for Addr<Mailbox> {
    fn send(&self, message: RoleMessage) {
        self.do_send(message);
    }

    fn persist(&self, write: Persist) {
        self.do_send(write);
    }

    fn read_blocks(&self, read: ReadBlocks) -> bool {
        self.do_send(read);
        true
    }
}

impl<M: actix::Message<Result = ()> + Into<Sent>> Handler<M> for Mailbox {
    type Result = ();

    fn handle(&mut self, message: M, _: &mut Context<Self>) {
        self.record(message.into());
    }
}

impl Handler<Persist> for Mailbox {
    type Result = ();

    fn handle(&mut self, Persist { records, ticket, urgency, reply_to }: Persist, _: &mut Context<Self>) {
        self.record(match urgency {
            Urgency::Now | Urgency::Soon => Sent::Persist(records),
            Urgency::Later => Sent::PersistLater(records),
        });
        self.log.borrow_mut().writes.push_back((reply_to, ticket));
    }
}

impl Handler<ReadBlocks> for Mailbox {
    type Result = ();

    fn handle(&mut self, ReadBlocks { request, bytes_max, reader }: ReadBlocks, _: &mut Context<Self>) {
        self.record(Sent::ReadBlocks(request, bytes_max));
        let BlocksReader::Stored(reader) = reader else { unreachable!("roles only read blocks to send them on") };
        self.log.borrow_mut().reads.push_back(reader);
    }
}

impl<M: Into<RoleMessage>> From<M> for Sent {
    fn from(message: M) -> Self {
        Self::Message(message.into())
    }
}

impl From<Halt> for Sent {
    fn from(Halt(reason): Halt) -> Self {
        RoleMessage::Halt(reason).into()
    }
}

impl From<Answers> for Sent {
    fn from(answers: Answers) -> Self {
        Self::Answers(answers)
    }
}

impl From<Outgoing> for Sent {
    fn from(outgoing: Outgoing) -> Self {
        Self::Outgoing(outgoing)
    }
}

impl From<Durable> for Sent {
    fn from(Durable(ticket): Durable) -> Self {
        Self::Durable(ticket)
    }
}

impl From<StoreMissing> for Sent {
    fn from(StoreMissing(what): StoreMissing) -> Self {
        Self::StoreMissing(what)
    }
}
