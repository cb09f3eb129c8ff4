//! A connection between two nodes, from its first byte to its last.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use actix::Addr;
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tracing::{debug, error};

use super::newcomers::{Application, NewcomerAt, address_in};
use super::openings::{OpeningPlace, Openings};
use super::{
    Acquainted, Closed, ConnectionReport, NetworkTiming, Opened, OwnBank, PEER_FRAME_BYTES_MAX, QUEUE_MAX, Queued,
    TcpNetwork,
};
use crate::actors::accept::{LogLimiter, accept};
use crate::actors::advice::link_refusal_text;
use crate::actors::board::StoreShown;
use crate::actors::distance::Arriving;
use crate::actors::links::LinkPort;
use crate::actors::message::{Incoming, Introduced};
use crate::paxos::handshake::LinkRefusal;
use crate::paxos::message::PROTOCOL_VERSION;
use crate::paxos::{Hello, Message, Refused};
use crate::types::NodeId;
use crate::types::codec;
use crate::types::shell::paxbank;
use crate::types::text::brief;
use crate::wire::access::served::Whose;
use crate::wire::access::tls::{self, Shown};
use crate::wire::access::{Access, Party};
use crate::wire::frame::{READ_BYTES, frame_of, read_frame_in_parts};
use crate::wire::socket::{ReadHalf, Socket, WriteHalf};
use crate::wire::{FrameError, read_frame};

/// The longest reason that is sent, or logged for a peer, in characters.
pub(super) const REASON_MAX: usize = 400;

/// The first byte of a TLS connection, at the place of the highest byte of a frame's length.
const HANDSHAKE: usize = 0x16;

/// The interval at which the link is informed that a long message is still arriving.
const ARRIVING_INTERVAL: Duration = Duration::from_millis(200);

/// The time for which a refused peer can read the reason.
const FAREWELL: Duration = Duration::from_secs(1);

/// The reason why a connection was not opened, or has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("it cannot be reached: {0}")]
    Unreachable(io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("what answers is no peer ({0}); it must be where the peer accepts its peers, not its clients")]
    NoPeer(FrameError),
    #[error("no TLS with it: {0}")]
    Unsecured(String),
    #[error("it does not read the data sent to it")]
    Stalled,
    #[error("refused: {0}")]
    Refused(String),
    #[error("it refuses this node: {0}")]
    RefusedByPeer(String),
    #[error("its certificate is no longer accepted, or it speaks no TLS although TLS is required")]
    Unwelcome,
    #[error("another connection replaced it")]
    Replaced,
    #[error("this node stops")]
    Stopping,
}

impl Ended {
    /// Returns true if an operator must solve the problem.
    pub(super) fn is_serious(&self) -> bool {
        matches!(
            self,
            Self::NoPeer(_)
                | Self::Unsecured(_)
                | Self::Unwelcome
                | Self::Refused(_)
                | Self::RefusedByPeer(_)
                | Self::Frame(FrameError::Malformed(_) | FrameError::TooLong { .. })
        )
    }
}

/// Accepts connections of peers until the future is dropped.
pub(super) async fn serve(
    network: Addr<TcpNetwork>,
    listener: TcpListener,
    bank: (BTreeMap<NodeId, LinkPort>, Option<OwnBank>),
    access: Option<Access>,
    timing: NetworkTiming,
) {
    let bank = Rc::new(bank);
    let openings = Openings::default();
    let mut lines = LogLimiter::default();
    let mut connections = JoinSet::new();
    let mut number = 0;
    loop {
        let (stream, from) = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = accept(&listener, "peer", &mut lines) => accepted,
        };
        number += 1;
        let (network, bank, place) = (network.clone(), bank.clone(), openings.place(number));
        let access = access.clone();
        let task = connections.spawn_local(async move {
            let (who, ended) = answer((stream, from), &network, &bank, access.as_ref(), timing, place).await;
            let what = Some(brief(&ended.to_string(), REASON_MAX));
            network.do_send(ConnectionReport { who, what, serious: ended.is_serious(), dialled: false });
        });
        if openings.enter(number, from.ip(), task) {
            debug!(%from, "too many connections in their handshake: closing an older one");
        }
    }
}

/// Serves a connection that another node made. Returns who that was, and why the connection ended.
async fn answer(
    (stream, from): (TcpStream, SocketAddr),
    network: &Addr<TcpNetwork>,
    (ports, own): &(BTreeMap<NodeId, LinkPort>, Option<OwnBank>),
    access: Option<&Access>,
    timing: NetworkTiming,
    opening: OpeningPlace,
) -> (String, Ended) {
    // The port is omitted, because it differs with each attempt.
    let mut who = from.ip().to_string();
    let served = async {
        let mut connection = Connection::accept(stream, access, timing).await?;
        let (hello, address) = connection.read_hello().await?;
        let peer = hello.node;
        if let Err(reason) = connection.check_identity(peer) {
            return Ok(connection.refuse(reason).await);
        }
        // A node without a link is always refused. If it has the same cluster id, operators see it in the status, so
        // that they can add it.
        let Some(port) = ports.get(&peer) else {
            let reason = match own {
                Some(own) if hello.cluster == own.cluster => {
                    who = peer.to_string();
                    // The peer may have been added before this node lost its store, or while this node was away.
                    let knows_another = hello.known.incarnation.is_some_and(|known| known != own.incarnation);
                    if knows_another || hello.members > own.changed {
                        own.node.do_send(Acquainted(peer));
                    }
                    if let Some(address) = address {
                        network.do_send(NewcomerAt((peer, hello.incarnation), address));
                    }
                    network.do_send(StoreShown { peer, incarnation: hello.incarnation, let_in: false, secured: false });
                    format!("the bank has no node {peer}; if it is to be one, run {}", paxbank("members add").arg(peer))
                }
                _ => format!("{peer} is no peer of this node; compare the lists of nodes, --genesis and --opening"),
            };
            return Ok(connection.refuse(reason).await);
        };
        who = peer.to_string();
        let introduction = port.introduced.send(Introduced(hello.clone())).await.map_err(|_| Ended::Stopping)?;
        connection.send(&introduction.hello.into()).await?;
        if let Some(refusal) = introduction.refusal {
            show_newcomer(network, &refusal, &hello);
            return Ok(connection.refuse(link_refusal_text(&refusal)).await);
        }
        // The handshake is over, so this connection can no longer be closed to make room for other handshakes.
        drop(opening);
        Ok(connection.exchange_messages(network, peer, port, hello).await)
    };
    let ended = served.await.unwrap_or_else(|ended: Ended| ended);
    (who, ended)
}

/// Shows operators that a peer has connected with another store than the bank knows, so that they can let it in. A node
/// that already votes is not new: it has a log and promises of its own.
pub(super) fn show_newcomer(network: &Addr<TcpNetwork>, refusal: &LinkRefusal, hello: &Hello) {
    if let (LinkRefusal::Incarnation { peer, found, .. }, false) = (refusal, hello.votes) {
        network.do_send(StoreShown { peer: *peer, incarnation: *found, let_in: false, secured: false });
    }
}

pub(super) struct Connection {
    from: BufReader<ReadHalf>,
    to: WriteHalf,
    /// Credentials to check the peer.
    access: Option<Access>,
    /// The certificate that the peer has shown in the TLS handshake, if any.
    shown: Option<Shown>,
    timing: NetworkTiming,
}

impl Connection {
    pub(super) fn new(socket: Socket, shown: Option<Shown>, access: Option<&Access>, timing: NetworkTiming) -> Self {
        let (from, to) = socket.into_split();
        Self { from: BufReader::with_capacity(READ_BYTES, from), to, access: access.cloned(), shown, timing }
    }

    /// Opens a connection that another node made.
    async fn accept(stream: TcpStream, access: Option<&Access>, timing: NetworkTiming) -> Result<Self, Ended> {
        // Each frame is a whole message that the peer waits for.
        stream.set_nodelay(true).map_err(FrameError::Io)?;
        let Some(access) = access else { return Ok(Self::new(stream.into(), None, None, timing)) };
        let accepted = timeout(timing.connect, access.accept(stream, Whose::Peer)).await;
        let late = |_| Err(io::Error::from(io::ErrorKind::TimedOut));
        let unsecured = |error: io::Error| Ended::Unsecured(tls::trouble(&error, access.now().identity()));
        let (socket, shown) = accepted.unwrap_or_else(late).map_err(unsecured)?;
        Ok(Self::new(socket, shown, Some(access), timing))
    }

    /// Returns an error if the other side cannot be this node, according to its certificate.
    pub(super) fn check_identity(&self, node: NodeId) -> Result<(), String> {
        match (&self.access, &self.shown) {
            (None, _) => Ok(()),
            (Some(access), None) if access.has_plain_nodes() => Ok(()),
            (Some(_), None) => Err("this node answers only over TLS; give --identity".to_owned()),
            (Some(access), Some(shown)) if !access.lets_in(shown) => {
                Err(format!("the certificate of {} was withdrawn; paxbank certs renew makes a new one", shown.party))
            }
            (_, Some(shown)) if shown.party == Party::Node(node) => Ok(()),
            (_, Some(Shown { party, .. })) => {
                Err(format!("{node} was expected, and the certificate is that of {party}"))
            }
        }
    }

    pub(super) async fn send(&mut self, message: &Message) -> Result<(), Ended> {
        write(&mut self.to, message, self.timing.frame).await
    }

    /// Sends the first HELLO, with the address of this node if it wants to join the bank.
    pub(super) async fn send_hello(&mut self, hello: Hello, joins_at: Option<&str>) -> Result<(), Ended> {
        let Some(peer_address) = joins_at else { return self.send(&hello.into()).await };
        let frame = frame_of(&Application::Hello { hello: &hello, peer_address });
        write_frame(&mut self.to, &frame, self.timing.frame).await
    }

    /// Reads the HELLO of the other side, and its address if it has sent one. Any other first message is refused.
    pub(super) async fn read_hello(&mut self) -> Result<(Hello, Option<String>), Ended> {
        let frame = match read_frame(&mut self.from, &self.timing.hello_limits()).await {
            Err(FrameError::TooLong { bytes, .. }) if self.access.is_none() && bytes >> 24 == HANDSHAKE => {
                return Err(Ended::Unsecured("it speaks TLS, and this node has no --identity".to_owned()));
            }
            frame => frame?,
        };
        let refusal = match codec::decode(&frame) {
            Ok(Message::Hello(hello)) => return Ok((*hello, address_in(&frame))),
            Ok(Message::Refused(Refused { reason })) => return Err(Ended::RefusedByPeer(brief(&reason, REASON_MAX))),
            Ok(other) => format!("the first message is {}, not HELLO", other.name()),
            Err(error) => match codec::decode(&frame) {
                Ok(Versioned { hello: Version { version } }) => format!(
                    "it speaks protocol version {version}, this node {PROTOCOL_VERSION}; run the same release on all \
                     nodes"
                ),
                Err(_) => return Err(FrameError::Malformed(error).into()),
            },
        };
        Err(self.refuse(refusal).await)
    }

    /// Sends the reason for a refusal, and waits until the other side has read it.
    pub(super) async fn refuse(&mut self, reason: String) -> Ended {
        let refused = Message::Refused(Refused { reason: brief(&reason, REASON_MAX) });
        let farewell = async {
            self.send(&refused).await?;
            self.to.shutdown().await.map_err(FrameError::Io)?;
            // If unread bytes were left at the close, the reason would be lost.
            let mut rest = (&mut self.from).take(PEER_FRAME_BYTES_MAX as u64);
            tokio::io::copy(&mut rest, &mut tokio::io::sink()).await.map_err(FrameError::Io)?;
            Ok::<_, Ended>(())
        };
        // The result does not matter, because the connection ends.
        drop(timeout(FAREWELL, farewell).await);
        Ended::Refused(reason)
    }

    /// Exchanges the messages of the link until the connection breaks, is silent for too long, or is replaced.
    pub(super) async fn exchange_messages(
        self,
        network: &Addr<TcpNetwork>,
        peer: NodeId,
        port: &LinkPort,
        hello: Hello,
    ) -> Ended {
        let Self { from, to, access, shown, timing } = self;
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        let opened = Opened { peer, port: port.clone(), hello: Box::new(hello), secured: shown.is_some(), queue };
        let Ok(number) = network.send(opened).await else { return Ended::Stopping };
        network.do_send(ConnectionReport { who: peer.to_string(), what: None, serious: false, dialled: false });
        let ended = tokio::select! {
            biased;
            ended = receive(from, peer, port, &timing) => ended,
            ended = transmit(to, waiting, &timing) => ended,
            () = wait_until_revoked(access, shown) => Ended::Unwelcome,
        };
        network.do_send(Closed { peer, port: port.clone(), number });
        ended
    }
}

/// Waits until the credentials do not allow the peer any more.
async fn wait_until_revoked(access: Option<Access>, shown: Option<Shown>) {
    match access {
        Some(access) => access.ended(shown, Whose::Peer).await,
        None => std::future::pending().await,
    }
}

/// Passes the peer's messages to its link until the connection ends. While a long frame arrives, the link gets notices,
/// so that the peer does not count as silent.
async fn receive(mut from: BufReader<ReadHalf>, peer: NodeId, port: &LinkPort, timing: &NetworkTiming) -> Ended {
    let mut last_notice = Instant::now();
    let mut part = || {
        if last_notice.elapsed() >= ARRIVING_INTERVAL {
            last_notice = Instant::now();
            drop(port.arriving.try_send(Arriving(peer)));
        }
    };
    loop {
        let message = match read_frame_in_parts(&mut from, &timing.message_limits(), &mut part).await {
            Ok(frame) => codec::decode::<Message>(&frame),
            Err(error) => return error.into(),
        };
        match message {
            Ok(Message::Refused(Refused { reason })) => return Ended::RefusedByPeer(brief(&reason, REASON_MAX)),
            // If the link is busy, this waits, and so the peer is slowed down.
            Ok(message) => {
                if port.incoming.send(Incoming(message)).await.is_err() {
                    return Ended::Stopping;
                }
            }
            Err(error) => return FrameError::Malformed(error).into(),
        }
    }
}

/// Writes the queued messages until a write fails, or until the network drops the queue for a newer connection.
async fn transmit(mut to: WriteHalf, mut waiting: mpsc::Receiver<Queued>, timing: &NetworkTiming) -> Ended {
    while let Some(Queued(message, _permit)) = waiting.recv().await {
        if let Err(ended) = write(&mut to, &message, timing.frame).await {
            return ended;
        }
    }
    Ended::Replaced
}

/// Writes one message.
async fn write(to: &mut WriteHalf, message: &Message, within: Duration) -> Result<(), Ended> {
    let frame = frame_of(message);
    if frame.len() > PEER_FRAME_BYTES_MAX {
        error!(message = message.name(), bytes = frame.len(), "not sent: the frame exceeds the size limit of peers");
        return Ok(());
    }
    write_frame(to, &frame, within).await
}

/// Writes a frame. `within` limits each step and not the whole frame, so that a slow connection can finish it.
async fn write_frame(to: &mut WriteHalf, mut rest: &[u8], within: Duration) -> Result<(), Ended> {
    while !rest.is_empty() {
        let taken = timeout(within, to.write(rest)).await.map_err(|_| Ended::Stalled)?.map_err(FrameError::Io)?;
        if taken == 0 {
            return Err(FrameError::Io(io::ErrorKind::WriteZero.into()).into());
        }
        rest = &rest[taken..];
    }
    timeout(within, to.flush()).await.map_err(|_| Ended::Stalled)?.map_err(FrameError::Io)?;
    Ok(())
}

/// The part of a HELLO that all versions have in common.
#[derive(Deserialize)]
struct Versioned {
    #[serde(rename = "HELLO")]
    hello: Version,
}

#[derive(Deserialize)]
struct Version {
    version: u32,
}
