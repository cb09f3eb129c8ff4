//! The Listener accepts clients on their own port, up to a maximum number.
//!
//! If that number is reached, the next client replaces the one that has been idle longest. So idle clients cannot lock
//! out active ones. The Listener waits for no other actor.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use actix::{
    Actor, ActorContext, Addr, AsyncContext, Context, Handler, Message as ActixMessage, MessageResult, Recipient,
};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tracing::debug;

use super::{ClientConnection, Close, GiveWay, Gone, Pulse, Service};
use crate::actors::board::{BankGrown, Halted};
use crate::actors::index::{NO_INDEX, Statements};
use crate::actors::message::ReadClock;
use crate::actors::shared::accept::{AcceptedStream, ForwardedClient, LogLimiter, accept};
use crate::actors::shared::counts::{CountWith, Counts};
use crate::actors::shared::task::Task;
use crate::platform::process::files_max;
use crate::wire::access::Access;
use crate::wire::client::{Failure, FailureCode, Reply, ReplyBody};
use crate::wire::frame::frame_of;
use crate::wire::shortcut::{Shortcut, SocketEnds};

/// Maximum number of connected clients. Clients also get at most half of the files that the process may open, so that
/// enough are left for the peers and the store.
pub const CLIENTS_MAX: usize = 512;

/// One in this number of connections is reserved for strangers: clients that have not said `hello` yet. Idle strangers
/// beyond this share are disconnected before other idle clients.
const STRANGERS_ONE_IN: usize = 8;

/// Maximum number of connections that are forwarded to peers, besides those of the node's own clients. Each needs two
/// files, and together they get at most a quarter of those that the process may open.
const FORWARDED_MAX: usize = 4_096;

struct ConnectedClient {
    connection: Addr<ClientConnection>,
    pulse: Rc<Pulse>,
    ends: Option<SocketEnds>,
}

/// The Listener role.
pub struct ListenerActor {
    listeners: Vec<TcpListener>,
    service: Service,
    clock: Option<Recipient<ReadClock>>,
    statements: Statements,
    access: Option<Access>,
    counts: Option<Arc<Counts>>,
    clients: BTreeMap<u64, ConnectedClient>,
    clients_max: usize,
    /// A permit for each connection that may still be forwarded.
    forwards: Arc<Semaphore>,
    forwards_max: usize,
    /// The number of the newest connection. Numbers begin at 1, and are the keys of `clients`.
    last: u64,
    /// The task of each listener. Empty once the node accepts no more clients.
    accepting: Vec<Task>,
    /// Notified when the last client is gone.
    drained: Option<oneshot::Sender<()>>,
}

impl ListenerActor {
    /// Returns an actor that accepts clients of `service` on `listener`.
    pub fn new(listener: TcpListener, service: Service) -> Self {
        let clients_max = clients_max(files_max());
        // A forwarded connection needs two files, so an eighth of the files gives them a quarter.
        let eighth = files_max().and_then(|files| usize::try_from(files / 8).ok());
        let forwards_max = eighth.map_or(FORWARDED_MAX, |eighth| eighth.min(FORWARDED_MAX));
        Self {
            listeners: vec![listener],
            service,
            clock: None,
            statements: Err(NO_INDEX),
            access: None,
            counts: None,
            clients: BTreeMap::new(),
            clients_max,
            forwards: Arc::new(Semaphore::new(forwards_max)),
            forwards_max,
            last: 0,
            accepting: Vec::new(),
            drained: None,
        }
    }

    /// Reports the time of this clock to clients, which generate ids by it.
    #[must_use]
    pub fn with_clock(mut self, clock: Recipient<ReadClock>) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Answers queries for statements and references from this index.
    #[must_use]
    pub(crate) fn with_statements(mut self, statements: Statements) -> Self {
        self.statements = statements;
        self
    }

    /// Limits the clients to the rights in this access file.
    #[must_use]
    pub fn with_access(mut self, access: Option<Access>) -> Self {
        self.access = access;
        self
    }

    /// Also accepts clients on these listeners.
    #[must_use]
    pub fn and_at(mut self, listeners: Vec<TcpListener>) -> Self {
        self.listeners.extend(listeners);
        self
    }
}

impl ListenerActor {
    /// Returns the number of clients that are not forwarded.
    fn served(&self) -> usize {
        self.clients.len().saturating_sub(self.forwards_max - self.forwards.available_permits())
    }

    /// Ends the quietest forwarded connection if the next client could not have one.
    fn make_room_to_forward(&mut self) {
        if self.forwards.available_permits() > 0 {
            return;
        }
        let forwarded = self.clients.iter().filter(|(_, client)| client.pulse.is_forwarded());
        let quietest = forwarded.min_by_key(|(_, client)| client.pulse.quiet_since()).map(|(number, _)| *number);
        if let Some(client) = quietest.and_then(|number| self.clients.remove(&number)) {
            client.connection.do_send(GiveWay);
        }
    }

    /// Disconnects the client that has been idle longest. Returns false if all clients have open calls.
    fn make_room(&mut self) -> bool {
        let activity = |(number, client): (&u64, &ConnectedClient)| {
            Some((*number, client.pulse.greeted(), client.pulse.quiet_since()?))
        };
        let served = self.clients.iter().filter(|(_, client)| !client.pulse.is_forwarded());
        let longest_idle = longest_idle(served.filter_map(activity), self.clients_max);
        let Some(client) = longest_idle.and_then(|number| self.clients.remove(&number)) else { return false };
        client.connection.do_send(GiveWay);
        true
    }
}

/// Returns the idle client to disconnect. Each client comes with its number, whether it has said `hello`, and since
/// when it is idle.
///
/// Clients before their `hello` have a share of the connections. Beyond that share, these are disconnected first.
fn longest_idle<T: Ord>(quiet: impl Iterator<Item = (u64, bool, T)>, clients_max: usize) -> Option<u64> {
    let mut clients = Vec::new();
    let mut strangers = Vec::new();
    for (number, greeted, since) in quiet {
        let group = if greeted { &mut clients } else { &mut strangers };
        group.push((since, number));
    }
    let client = clients.into_iter().min();
    let stranger = strangers.iter().min().map(|(_, number)| *number);
    match client {
        Some((_, client)) if strangers.len() <= clients_max / STRANGERS_ONE_IN => Some(client),
        client => stranger.or(client.map(|(_, client)| client)),
    }
}

/// Asks the Listener to accept no more calls, to answer the open ones, and to close. The sender is notified afterwards.
#[derive(Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct Drain(pub oneshot::Sender<()>);

async fn serve(listener: TcpListener, actor: Addr<ListenerActor>) {
    let mut lines = LogLimiter::default();
    loop {
        let (stream, _) = accept(&listener, "client", &mut lines).await;
        // Waits for the actor, so that the queue of the system fills up and clients slow down.
        if actor.send(AcceptedStream(stream, ForwardedClient::default())).await.is_err() {
            return;
        }
    }
}

/// Returns the maximum number of clients for a process that may open this number of files.
fn clients_max(files: Option<u64>) -> usize {
    let half = files.and_then(|files| usize::try_from(files / 2).ok());
    half.map_or(CLIENTS_MAX, |half| half.clamp(1, CLIENTS_MAX))
}

impl Actor for ListenerActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(crate::actors::message::ROLE_MAILBOX);
        self.service.start_searcher(self.statements.clone());

        let serve = |listener| Task::spawn(serve(listener, ctx.address()));
        self.accepting = self.listeners.drain(..).map(serve).collect();
    }
}

impl Handler<AcceptedStream> for ListenerActor {
    type Result = ();

    fn handle(&mut self, AcceptedStream(stream, from): AcceptedStream, ctx: &mut Context<Self>) {
        drop(stream.set_nodelay(true));

        self.make_room_to_forward();
        if self.served() >= self.clients_max && !self.make_room() {
            debug!("a client is turned away: too many are connected");
            let message =
                format!("this node has reached its limit of {} clients that wait for answers", self.clients_max);
            let told = ReplyBody::Failed(Failure::new(FailureCode::Busy, message));
            // The frame is short, so the system accepts it at once.
            drop(stream.try_write(&frame_of(&Reply::new(0, told))));
            return;
        }

        self.last += 1;
        let ends = SocketEnds::new(stream.peer_addr(), stream.local_addr());
        let gone = ctx.address().recipient();
        let connection = ClientConnection::new(self.service.clone(), stream, self.last, gone)
            .with_clock(self.clock.clone())
            .with_statements(self.statements.clone())
            .with_access(self.access.clone())
            .with_forwards(self.forwards.clone())
            .forwarded_from(from)
            .with_counts(self.counts.clone());
        let pulse = connection.pulse();
        let connection = connection.start();

        // `Drain` has already told the other clients to close.
        if self.accepting.is_empty() {
            connection.do_send(Close);
        }
        self.clients.insert(self.last, ConnectedClient { connection, pulse, ends });
    }
}

impl Handler<Shortcut> for ListenerActor {
    type Result = bool;

    fn handle(&mut self, shortcut: Shortcut, _: &mut Context<Self>) -> bool {
        // An older connection with the same ends is closed.
        let client = self.clients.values().rfind(|client| client.ends == Some(shortcut.ends) && client.pulse.greeted());
        client.map(|client| client.connection.do_send(shortcut)).is_some()
    }
}

impl Handler<CountWith> for ListenerActor {
    type Result = ();

    fn handle(&mut self, CountWith(counts): CountWith, _: &mut Context<Self>) {
        self.counts = Some(counts);
    }
}

/// Asks for the number of connected clients, and for its maximum.
#[derive(Clone, Copy, Debug, ActixMessage)]
#[rtype(result = "(usize, usize)")]
pub struct ReadPlaces;

impl Handler<ReadPlaces> for ListenerActor {
    type Result = MessageResult<ReadPlaces>;

    fn handle(&mut self, _: ReadPlaces, _: &mut Context<Self>) -> Self::Result {
        MessageResult((self.served(), self.clients_max))
    }
}

impl Handler<Gone> for ListenerActor {
    type Result = ();

    fn handle(&mut self, Gone(number): Gone, ctx: &mut Context<Self>) {
        self.clients.remove(&number);
        if self.clients.is_empty()
            && let Some(drained) = self.drained.take()
        {
            // The receiver is gone if it has stopped waiting.
            let _ = drained.send(());
            ctx.stop();
        }
    }
}

impl Handler<BankGrown> for ListenerActor {
    type Result = ();

    /// Makes the clients connect again, because they learn the nodes of the bank from the welcome. One that missed a site
    /// would not ask it for an id (S10).
    fn handle(&mut self, _: BankGrown, _: &mut Context<Self>) {
        let welcomed = self.clients.values().filter(|client| client.pulse.greeted() && !client.pulse.is_forwarded());
        for client in welcomed {
            client.connection.do_send(Close);
        }
    }
}

impl Handler<Halted> for ListenerActor {
    type Result = ();

    fn handle(&mut self, halted: Halted, _: &mut Context<Self>) {
        for client in self.clients.values() {
            client.connection.do_send(halted.clone());
        }
    }
}

impl Handler<Drain> for ListenerActor {
    type Result = ();

    fn handle(&mut self, Drain(drained): Drain, ctx: &mut Context<Self>) {
        self.accepting.clear();
        self.drained = Some(drained);
        for client in self.clients.values() {
            client.connection.do_send(Close);
        }
        // If no client is connected, no connection sends `Gone`, and the actor would not stop.
        ctx.notify(Gone(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_take_no_more_than_half_of_the_files_that_the_process_may_open() {
        assert_eq!([None, Some(u64::MAX), Some(1 << 20), Some(1_024)].map(clients_max), [CLIENTS_MAX; 4]);
        assert_eq!([Some(256), Some(64), Some(0)].map(clients_max), [128, 32, 1]);
    }

    #[test]
    fn strangers_beyond_their_share_give_way_before_the_quietest_client() {
        let client = |number| (number, true, number);
        let stranger = |number| (number, false, number);
        let clients_max = 4 * STRANGERS_ONE_IN;
        let few = [client(1), stranger(2), stranger(3), stranger(4), client(5), stranger(6)];
        assert_eq!(longest_idle(few.into_iter(), clients_max), Some(1), "as many strangers as they have places for");
        let many = few.into_iter().chain([stranger(7)]);
        assert_eq!(longest_idle(many, clients_max), Some(2));
        assert_eq!(longest_idle([stranger(8), stranger(9)].into_iter(), clients_max), Some(8), "nobody else is quiet");
        assert_eq!(longest_idle(std::iter::empty::<(u64, bool, u64)>(), clients_max), None);
    }
}
