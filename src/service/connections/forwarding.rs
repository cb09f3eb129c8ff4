//! Forwards the connection of a known client to a peer. See [`crate::wire::forward`].

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::actors::board::ReadStatus;
use crate::actors::network::{CallShop, PlacedCall};
use crate::actors::shared::accept::ForwardedClient;
use crate::service::callers::caller::Caller;
use crate::service::{ClientPorts, Pulse};
use crate::types::{NodeId, codec};
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::CallBody;
use crate::wire::connect::connect;
use crate::wire::forward::{ForwardCall, Forwarded};
use crate::wire::frame::frame_of;
use crate::wire::socket::{ReadHalf, WriteHalf};

/// Time limit to resolve the address of a peer, and to connect.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// Time limit for the connection of a shop that was called. It takes two round trips of the shop's network (D8).
const CALL_BACK_WITHIN: Duration = Duration::from_secs(4);

/// Time for the last answers of a shop whose link has ended.
const LINGER: Duration = Duration::from_millis(200);

/// Size of the buffer for each direction. A voter may have thousands.
const COPY_BYTES: usize = 16 << 10;

/// Decides whether a new connection is forwarded.
pub(in crate::service) struct Forwarder {
    pub(in crate::service) caller: Caller,
    pub(in crate::service) client: Option<SocketAddr>,
    pub(in crate::service) ports: Arc<ClientPorts>,
    /// A permit for each connection that this node may still forward.
    pub(in crate::service) places: Arc<Semaphore>,
}

/// A connection with the peer that a client has asked for.
pub(in crate::service) struct Forwarding {
    peer: TcpStream,
    /// See [`PlacedCall::link_alive`].
    link_alive: Option<watch::Receiver<()>>,
    answer: Forwarded,
    _place: OwnedSemaphorePermit,
}

impl Forwarder {
    /// Connects with the peer that a first frame asks for. Returns `None` if this node answers that frame itself.
    pub(in crate::service) async fn connect(mut self, frame: &[u8]) -> Option<Forwarding> {
        let ForwardCall { tag, ask: hello, forward_to } = codec::decode(frame).ok()?;
        let CallBody::Hello { token, .. } = &hello else { return None };
        self.caller.set_token(token.as_ref().map(|token| Fingerprint::of(token.as_bytes())));

        let forwarding = self.connect_to(forward_to, tag, &hello).await;
        forwarding.inspect_err(|error| debug!(to = %forward_to, %error, "a client is not forwarded")).ok()
    }

    async fn connect_to(&self, wanted: NodeId, tag: u64, hello: &CallBody) -> io::Result<Forwarding> {
        self.caller.admit(hello).map_err(|failure| io::Error::other(failure.message))?;
        let place = self.places.clone().try_acquire_owned();
        let place = place.map_err(|_| io::Error::other("too many connections are forwarded"))?;

        let ((forwarded, peer), link_alive) = match self.call(wanted).await {
            Some(PlacedCall { stream, link_alive }) => {
                let stream = timeout(CALL_BACK_WITHIN, stream).await;
                let stream = stream.map_err(|_| io::Error::other("the shop did not call back in time"))?;
                let stream = stream.map_err(|_| io::Error::other("the call to the shop was dropped"))?;
                ((wanted, stream), Some(link_alive))
            }
            None => (self.dial(wanted).await?, None),
        };
        peer.set_nodelay(true)?;
        Ok(Forwarding { peer, link_alive, answer: Forwarded { tag, forwarded }, _place: place })
    }

    /// Asks a shop to dial this voter (D3).
    async fn call(&self, shop: NodeId) -> Option<PlacedCall> {
        let client = ForwardedClient { address: self.client, token: self.caller.token() };
        self.ports.calls.as_ref()?.send(CallShop { shop, client }).await.ok()?
    }

    /// Dials the client port of a peer, or of the voter through which this shop reaches it.
    async fn dial(&self, wanted: NodeId) -> io::Result<(NodeId, TcpStream)> {
        let mut status = self.ports.status.send(ReadStatus).await.map_err(io::Error::other)?;
        let peer = status.peers.get(&wanted).ok_or_else(|| io::Error::other("this node has no such peer"))?;
        let next = peer.through.unwrap_or(wanted);

        // The client names a node, never an address. Only a peer with a link has told its address itself.
        if !status.peers_up.contains(&next) {
            return Err(io::Error::other(format!("this node has no link to {next}")));
        }
        let address = status.homes.remove(&next).flatten();
        let address = address.ok_or_else(|| io::Error::other(format!("{next} advertises no client address")))?;

        let stream = timeout(CONNECT_WITHIN, connect(&address, CONNECT_WITHIN)).await;
        let stream = stream.unwrap_or_else(|elapsed| Err(elapsed.into()));
        Ok((next, stream.map_err(|error| io::Error::other(format!("cannot connect to {address}: {error}")))?))
    }
}

impl Forwarding {
    /// Answers the client, and copies bytes in both directions until the peer closes its side, or either side fails.
    pub(in crate::service) async fn run(mut self, from: ReadHalf, to: WriteHalf, pulse: Rc<Pulse>) -> io::Result<()> {
        pulse.set_forwarded();
        to.send(&frame_of(&self.answer)).await?;
        let mut client = from.into_tcp(to)?;
        let (from_client, to_client) = client.split();
        let (from_peer, mut to_peer) = self.peer.split();
        let calls = async {
            copy(from_client, &mut to_peer, &pulse).await?;
            // A client that has closed its side may still read.
            to_peer.shutdown().await?;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            ended = copy(from_peer, to_client, &pulse) => ended,
            failed = calls => failed,
            () = link_ended(self.link_alive) => Err(io::ErrorKind::ConnectionAborted.into()),
        }
    }
}

async fn link_ended(link_alive: Option<watch::Receiver<()>>) {
    let Some(mut link_alive) = link_alive else { return std::future::pending().await };
    while link_alive.changed().await.is_ok() {}
    sleep(LINGER).await;
}

/// Copies all bytes, and records them as activity: the listener closes the quietest connection when it needs room.
async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, pulse: &Pulse) -> io::Result<()> {
    let mut bytes = vec![0; COPY_BYTES];
    while let count @ 1.. = from.read(&mut bytes).await? {
        to.write_all(&bytes[..count]).await?;
        pulse.record_activity();
    }
    Ok(())
}
