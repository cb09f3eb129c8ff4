//! Lets real clients reach a node in a simulation or a `Cluster`: without sockets, and with an index whose thread takes
//! no virtual time.
//!
//! It also exposes the JSON of `paxbank outcome` and `paxbank follow`, which the simulation compares with the chain.

pub mod restore;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{io, task, thread};

use actix::{Actor, ActorFutureExt as _, Addr, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::DuplexStream;
use tokio::sync::oneshot;

use super::Node;
use crate::actors::board::{Absences, Board, Halted, Relayed, Serve};
use crate::actors::index::{IndexPort, ReadPast};
use crate::actors::ledger::{KeepBankFacts, ShareTime};
use crate::actors::liaison::ToShopNetwork;
use crate::client::{AcceptedClosures, PeriodReport, ReportQuery};
use crate::client::{Client, ClientError, Payer};
use crate::ledger::home::SavedTime;
use crate::ledger::{Block, Genesis};
pub use crate::output::json::event::{PaymentEvent, PaymentFeed};
use crate::output::json::{self, OutcomeJson};
use crate::service::{ClientConnection, Gone, Service};
use crate::store::index::{IndexThread, ReferenceFilter};
use crate::types::{AccountId, Height, TransferId, UnitTable};
use crate::wire::access::rights::Grants;
use crate::wire::client::Failure;
use crate::wire::shortcut::{Shortcut, SocketEnds};
use crate::wire::socket::Socket;

/// Number of bytes that can be under way in one direction of a connection.
pub(super) const BUFFER_BYTES: usize = 1 << 16;

/// Accepts the clients of one process, and feeds its index. The index gets blocks only when a question arrives.
pub struct SimulatedListener {
    node: Node,
    service: Service,
    connections: Vec<(SocketEnds, Addr<ClientConnection>)>,
    index: IndexThread,
    filter: ReferenceFilter,
    feeding: Feeding,
    _folder: TempDir,
}

/// The blocks that the index gets when a question arrives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Feeding {
    /// All blocks of the node.
    All,
    /// All blocks until the node has caught up, because its Ledger does not remember their references. Then `Demanded`.
    AllUntilReady,
    /// Only the blocks that the question demands, so that the index is as far behind as the rules allow.
    Demanded,
}

#[derive(actix::Message)]
#[rtype(result = "()")]
pub(super) struct AcceptConnection {
    stream: DuplexStream,
    grants: Option<Grants>,
    ends: SocketEnds,
}

impl AcceptConnection {
    pub(super) fn new(stream: DuplexStream, grants: Option<Grants>) -> Self {
        Self { stream, grants, ends: SocketEnds::next_simulated() }
    }
}

impl SimulatedListener {
    /// Starts the listener on the `LocalSet` of its node, with a new index.
    ///
    /// # Errors
    /// The index cannot be created.
    pub fn start_for(node: &Node, genesis: Arc<Genesis>, board: &Addr<Board>) -> io::Result<Addr<Self>> {
        board.do_send(node.summary().clone());
        Self::start_with(node, genesis, board, Feeding::AllUntilReady)
    }

    pub(super) fn start_with(
        node: &Node,
        genesis: Arc<Genesis>,
        board: &Addr<Board>,
        feeding: Feeding,
    ) -> io::Result<Addr<Self>> {
        let folder = TempDir::new()?;
        let filter = ReferenceFilter::default();
        let index = IndexThread::spawn(folder.path().join("index"), genesis.clone(), filter.clone())?;
        block_on(index.open((Height(0), genesis.id()), Vec::new()))?;
        let mut ports = node.client_ports(board.clone().recipient());
        if let Some(ports) = Arc::get_mut(&mut ports) {
            ports.settled_logs = Some(board.clone().recipient());
        }
        node.ledger.do_send(KeepBankFacts(ports.facts().clone()));
        let service = Service { node: node.id, genesis, ports, searches: Arc::default() };
        let listener =
            Self { node: node.clone(), service, connections: Vec::new(), index, filter, feeding, _folder: folder }
                .start();
        board.do_send(Serve(listener.clone().recipient()));
        Ok(listener)
    }

    /// Returns the client's end of a new connection.
    pub fn connect(listener: &Addr<Self>) -> DuplexStream {
        Self::connect_with(listener, None)
    }

    /// Like [`SimulatedListener::connect`]. Without `grants`, the client may do everything.
    pub fn connect_with(listener: &Addr<Self>, grants: Option<Grants>) -> DuplexStream {
        let (client, node) = tokio::io::duplex(BUFFER_BYTES);
        listener.do_send(AcceptConnection::new(node, grants));
        client
    }

    fn index_port(&self, ctx: &Context<Self>) -> IndexPort {
        // A question that the filter answers does not feed the index.
        let filter = if self.feeding == Feeding::Demanded { self.filter.clone() } else { ReferenceFilter::default() };
        IndexPort { questions: ctx.address().recipient(), filter }
    }

    /// Adds the blocks that the index lacks, and waits until it has done all its jobs. Returns its height.
    fn feed(&self, mut blocks: Vec<Arc<Block>>) -> Height {
        blocks.retain(|block| block.height() > self.index.reached());
        block_on(self.index.add(blocks)).expect("the index takes the blocks of its node")
    }
}

impl Actor for SimulatedListener {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.service.start_searcher(Ok(self.index_port(ctx)));
    }
}

impl Handler<AcceptConnection> for SimulatedListener {
    type Result = ();

    fn handle(&mut self, AcceptConnection { stream, grants, ends }: AcceptConnection, ctx: &mut Context<Self>) {
        let socket = Socket::Simulated(stream);
        let connection =
            ClientConnection::over(self.service.clone(), socket, 0, ctx.address().recipient()).with_grants(grants);
        let index = self.index_port(ctx);
        self.connections
            .push((ends, connection.with_clock(Some(self.node.clock())).with_statements(Ok(index)).start()));
    }
}

impl Handler<Shortcut> for SimulatedListener {
    type Result = bool;

    fn handle(&mut self, shortcut: Shortcut, _: &mut Context<Self>) -> bool {
        let Some((_, connection)) = self.connections.iter().find(|(ends, _)| *ends == shortcut.ends) else {
            return false;
        };
        connection.do_send(shortcut);
        true
    }
}

impl Handler<ReadPast> for SimulatedListener {
    type Result = ();

    fn handle(&mut self, ReadPast { question, durable }: ReadPast, ctx: &mut Context<Self>) {
        let (node, service, feeding) = (self.node.clone(), self.service.clone(), self.feeding);
        let indexed = self.index.reached();
        let needed = durable.unwrap_or_default().max(question.seen());
        let missing = async move {
            let last = if feeding == Feeding::Demanded { needed } else { node.bank().await.ok()?.height };
            if last <= indexed { None } else { node.blocks(indexed.next(), last, usize::MAX).await.ok()?.ok() }
        };
        let read = async move {
            let has_caught_up = feeding == Feeding::AllUntilReady && service.check_ready().await.is_ok();
            (has_caught_up, missing.await)
        };

        ctx.spawn(read.into_actor(self).map(move |(has_caught_up, blocks), actor, _| {
            if has_caught_up && blocks.is_some() {
                actor.feeding = Feeding::Demanded;
            }
            if blocks.map_or(indexed, |blocks| actor.feed(blocks)) < needed {
                return question.fail(Failure::index_is("behind the chain. Try again."));
            }
            actor.index.answer(question);
            // An empty batch waits until the index has answered, before virtual time goes on.
            actor.feed(Vec::new());
        }));
    }
}

impl Handler<Gone> for SimulatedListener {
    type Result = ();

    fn handle(&mut self, _: Gone, _: &mut Context<Self>) {
        self.connections.retain(|(_, connection)| connection.connected());
    }
}

impl Handler<Halted> for SimulatedListener {
    type Result = ();

    fn handle(&mut self, halted: Halted, _: &mut Context<Self>) {
        for (_, connection) in &self.connections {
            connection.do_send(halted.clone());
        }
    }
}

/// Passes a shop's messages to a simulated network, and its news about other shops to its Board, as the real network does.
pub struct ShopNews {
    /// The shop's Board.
    pub board: Addr<Board>,
    /// The receiver of all other messages.
    pub network: Recipient<ToShopNetwork>,
}

impl Actor for ShopNews {
    type Context = Context<Self>;
}

impl Handler<ToShopNetwork> for ShopNews {
    type Result = ();

    fn handle(&mut self, message: ToShopNetwork, _: &mut Context<Self>) {
        match message {
            ToShopNetwork::Relayed(sites) => self.board.do_send(Relayed(sites)),
            message => self.network.do_send(message),
        }
    }
}

/// Stops the thread, and with it the virtual time, until the index has answered.
fn block_on(answer: oneshot::Receiver<Result<Height, String>>) -> io::Result<Height> {
    struct Unpark(thread::Thread);
    impl task::Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Arc::new(Unpark(thread::current())).into();
    let mut answer = pin!(tokio::task::unconstrained(answer));
    loop {
        match answer.as_mut().poll(&mut task::Context::from_waker(&waker)) {
            task::Poll::Ready(answer) => return answer.map_err(io::Error::other)?.map_err(io::Error::other),
            task::Poll::Pending => thread::park(),
        }
    }
}

/// Returns the JSON of `paxbank outcome`.
///
/// # Errors
/// No node could be reached.
pub async fn outcome(bank: &Client, id: TransferId, payer: AccountId, within: Duration) -> Result<Value, ClientError> {
    Ok(json::value(&OutcomeJson::look_up(bank, id, &[Payer::from(payer)], within).await?))
}

/// Returns the result of `paxbank report`.
///
/// # Errors
/// No node could be reached.
pub async fn report(bank: &Client, query: &ReportQuery, within: Duration) -> Result<PeriodReport, ClientError> {
    Ok(bank.settled_report(query, &AcceptedClosures::default(), within).await?.told)
}

/// Makes a Board remember up to which time each log is settled (V11), in memory. It also needs [`share_time`].
pub fn with_settled_times(board: Board) -> Board {
    board.with_absences(Absences::default())
}

/// Makes a node tell its Board the clocks that it knows.
pub fn share_time(node: &Node, board: &Addr<Board>) {
    node.ledger.do_send(ShareTime { saved: SavedTime::default(), board: board.clone().recipient() });
}

/// Returns the events of `paxbank follow --payments` and of webhooks for a block.
pub fn feed(block: &Block) -> impl Iterator<Item = Value> {
    PaymentFeed::new(&[], None).read(block, 0).into_iter().map(|event| event.to_json(&UnitTable::default()))
}
