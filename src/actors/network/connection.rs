//! A connection between two nodes, from its first byte to its last.
//!
//! One node dials and the other accepts, with TLS if they have certificates. Each sends a HELLO, and may refuse the
//! other's. Then [`Connection::exchange_messages`] carries the messages of the link until it returns why the connection
//! has [`Ended`]. A *limited* site is a shop whose certificate says that the voters do not trust it.

mod repeats;
mod traffic;

use std::io;
use std::time::Duration;

use actix::Addr;
use futures_util::FutureExt as _;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use self::traffic::{receive, transmit, write_frame};
use super::newcomers::{Application, address_in};
use super::{Closed, ConnectionReport, NetworkTiming, OpenLink, Opened, PEER_FRAME_BYTES_MAX, QUEUE_MAX, TcpNetwork};
use crate::actors::board::{SiteClosed, StoreShown};
use crate::actors::liaison::IncomingShop;
use crate::actors::shared::links::LinkPort;
use crate::paxos::handshake::LinkRefusal;
use crate::paxos::message::PROTOCOL_VERSION;
use crate::paxos::{Hello, Message, Refused};
use crate::types::text::brief;
use crate::types::{Height, NodeId, codec};
use crate::wire::access::served::Whose;
use crate::wire::access::tls::{self, Shown};
use crate::wire::access::{Access, Party};
use crate::wire::connect::connect;
use crate::wire::frame::{READ_BYTES, frame_of, read_frame_in_chunks};
use crate::wire::socket::{ReadHalf, Socket, WriteHalf};
use crate::wire::{FrameError, read_frame};

/// The longest reason that is sent, or logged for a peer, in characters.
pub(super) const REASON_MAX: usize = 400;

/// The first byte of a TLS connection. A node without TLS reads it as the highest byte of a frame's length.
const HANDSHAKE: usize = 0x16;

/// The time by which an empty frame may leave later than a HELLO. The connection waits that much longer, so that it
/// survives the same network stalls. The link does not, because tills wait until it notices an outage (D8).
const EMPTY_FRAME_DELAY: Duration = Duration::from_millis(1_500);

/// The time for which a refused peer can read the reason.
const FAREWELL: Duration = Duration::from_secs(1);

/// The reason why a connection was not opened, or has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("it cannot be reached: {0}")]
    Unreachable(io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the server there is not a peer ({0}). Use the address of the peer's --peer-listen, not its client port")]
    NoPeer(FrameError),
    #[error("the TLS handshake failed: {0}")]
    Unsecured(String),
    #[error("it does not read the data sent to it")]
    Stalled,
    #[error("refused: {0}")]
    Refused(String),
    #[error("it refuses this node: {0}")]
    RefusedByPeer(String),
    #[error("its certificate is no longer accepted, or it does not use TLS, which is required")]
    Unwelcome,
    #[error("another connection replaced it")]
    Replaced,
    #[error("it has stopped with everything settled")]
    Farewell(Height),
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

/// Returns true if a peer was refused for having a new store. A node that already votes is not new: it has a log and
/// promises of its own.
pub(super) fn is_newcomer(refusal: &LinkRefusal, hello: &Hello) -> bool {
    matches!(refusal, LinkRefusal::Incarnation { .. }) && !hello.votes
}

/// Shows operators that a peer has connected with another store than the bank knows, so that they can let it in.
pub(super) fn show_newcomer(network: &Addr<TcpNetwork>, refusal: &LinkRefusal, hello: &Hello) {
    if let LinkRefusal::Incarnation { peer, found, .. } = refusal
        && is_newcomer(refusal, hello)
    {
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
    /// The address of the peer, if this node has dialled.
    dialled: Option<String>,
    timing: NetworkTiming,
}

impl Connection {
    fn new(socket: Socket, shown: Option<Shown>, access: Option<&Access>, timing: NetworkTiming) -> Self {
        let (from, to) = socket.into_split();
        Self {
            from: BufReader::with_capacity(READ_BYTES, from),
            to,
            access: access.cloned(),
            shown,
            dialled: None,
            timing,
        }
    }

    /// Connects with a peer, and checks its certificate. Without `with_tls`, `access` must allow plain connections.
    pub(super) async fn dial(
        peer: NodeId,
        address: &str,
        access: Option<&Access>,
        with_tls: bool,
        timing: NetworkTiming,
    ) -> Result<Self, Ended> {
        let stream = connect(address, timing.connect).await.map_err(Ended::Unreachable)?;
        stream.set_nodelay(true).map_err(FrameError::Io)?;

        let tls_access = if with_tls { access } else { None };
        let connection = match tls_access {
            None => Self::new(stream.into(), None, access, timing),
            Some(access) => {
                let unsecured = |error: io::Error| Ended::Unsecured(tls::trouble(&error, access.now().identity()));
                // A timeout does not mean that the peer lacks TLS.
                let late = |_| Ended::Unreachable(io::ErrorKind::TimedOut.into());
                let secured = timeout(timing.handshake(), access.dial(stream)).await.map_err(late)?;
                let (socket, shown) = secured.map_err(unsecured)?;
                Self::new(socket, Some(shown), Some(access), timing)
            }
        };
        connection.check_identity(peer).map_err(Ended::Unsecured)?;
        if connection.is_limited() {
            return Err(Ended::Refused(format!("{peer} is a limited site, which only dials out")));
        }
        Ok(Self { dialled: Some(address.to_owned()), ..connection })
    }

    /// Opens a connection that another node made.
    pub(super) async fn accept(
        stream: TcpStream,
        access: Option<&Access>,
        timing: NetworkTiming,
    ) -> Result<Self, Ended> {
        // Each frame is a whole message that the peer waits for.
        stream.set_nodelay(true).map_err(FrameError::Io)?;
        let Some(access) = access else { return Ok(Self::new(stream.into(), None, None, timing)) };
        let accepted = timeout(timing.handshake(), access.accept(stream, Whose::Peer)).await;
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
            (Some(_), None) => Err("this node accepts only TLS connections. Pass --identity".to_owned()),
            (Some(access), Some(shown)) if !access.lets_in(shown) => {
                Err(format!("the certificate of {} was revoked. Issue a new one with paxbank certs renew", shown.party))
            }
            (_, Some(shown)) if shown.party == Party::Node(node) => Ok(()),
            (_, Some(Shown { party, .. })) => {
                Err(format!("{node} was expected, but the certificate belongs to {party}"))
            }
        }
    }

    /// Returns the node whose valid certificate the other side has shown.
    pub(super) fn certified_node(&self) -> Option<NodeId> {
        let Party::Node(node) = self.shown.as_ref()?.party else { return None };
        self.check_identity(node).is_ok().then_some(node)
    }

    /// Returns the plain stream, for a connection that goes on with the bytes of a client.
    pub(super) fn into_tcp(self) -> io::Result<TcpStream> {
        self.from.into_inner().into_tcp(self.to)
    }

    pub(super) fn is_limited(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| shown.is_limited)
    }

    /// Returns true if the other side has closed the connection, and has left nothing to read.
    pub(super) fn is_abandoned(&mut self) -> bool {
        self.from.fill_buf().now_or_never().is_some_and(|rest| rest.map_or(true, <[u8]>::is_empty))
    }

    pub(super) async fn send(&mut self, message: &impl Serialize) -> Result<(), Ended> {
        write_frame(&mut self.to, &frame_of(message), self.timing.frame).await
    }

    pub(super) async fn read<T: DeserializeOwned>(&mut self) -> Result<T, Ended> {
        let frame = read_frame_in_chunks(&mut self.from, &self.timing.message_limits(), &mut || ()).await?;
        Ok(codec::decode(&frame).map_err(FrameError::Malformed)?)
    }

    /// Sends the first HELLO, with the address of this node if it wants to join the bank.
    pub(super) async fn send_hello(&mut self, hello: Hello, joins_at: Option<&str>) -> Result<(), Ended> {
        let Some(peer_address) = joins_at else { return self.send(&Message::from(hello)).await };
        self.send(&Application::Hello { hello: &hello, peer_address }).await
    }

    /// Reads the HELLO of the other side, and its address if it has sent one. Any other first message is refused.
    pub(super) async fn read_hello(&mut self) -> Result<(Hello, Option<String>), Ended> {
        let frame = self.read_first().await?;
        self.hello_in(&frame).await
    }

    pub(super) async fn read_first(&mut self) -> Result<Vec<u8>, Ended> {
        match read_frame(&mut self.from, &self.timing.hello_limits()).await {
            Err(FrameError::TooLong { bytes, .. }) if self.access.is_none() && bytes >> 24 == HANDSHAKE => {
                Err(Ended::Unsecured("it uses TLS, but this node has no --identity".to_owned()))
            }
            frame => Ok(frame?),
        }
    }

    pub(super) async fn hello_in(&mut self, frame: &[u8]) -> Result<(Hello, Option<String>), Ended> {
        let refusal = match codec::decode(frame) {
            Ok(Message::Hello(hello)) => return Ok((*hello, address_in(frame))),
            Ok(Message::Refused(Refused { reason })) => return Err(Ended::RefusedByPeer(brief(&reason, REASON_MAX))),
            Ok(other) => format!("the first message is {}, not HELLO", other.name()),
            Err(error) => match codec::decode(frame) {
                Ok(Versioned { hello: Version { version } }) => format!(
                    "it uses protocol version {version}, but this node uses {PROTOCOL_VERSION}. Run the same release \
                     on all nodes"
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
        let Self { from, to, access, shown, dialled, mut timing } = self;
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        let opened =
            Opened { peer, port: port.clone(), hello: Box::new(hello), secured: shown.is_some(), dialled, queue };
        let Ok(OpenLink { number, shop_port, saves_traffic }) = network.send(opened).await else {
            return Ended::Stopping;
        };
        if let Some(shop_port) = &shop_port
            && shown.as_ref().is_some_and(|shown| !shown.is_limited)
        {
            shop_port.do_send(IncomingShop::Unlimited);
        }
        network.do_send(ConnectionReport { who: peer.to_string(), what: None, serious: false, dialled: false });

        if saves_traffic {
            timing.silence += EMPTY_FRAME_DELAY;
        }
        let ended = tokio::select! {
            biased;
            ended = receive(from, peer, port, shop_port, network, &timing) => ended.or_farewell(),
            ended = transmit(to, waiting, saves_traffic, &timing) => ended,
            () = wait_until_revoked(access, shown) => Ended::Unwelcome,
        };

        if let Ended::Farewell(height) = ended {
            network.do_send(SiteClosed(peer, height));
        }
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
