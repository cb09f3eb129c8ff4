//! Forwards the connection of a known client to the client port of a peer. See [`crate::wire::forward`].

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::Pulse;
use super::caller::Caller;
use crate::actors::board::ReadStatus;
use crate::types::codec;
use crate::wire::access::identity::Fingerprint;
use crate::wire::client::{CallBody, token_in};
use crate::wire::connect::connect;
use crate::wire::forward::{ForwardCall, Forwarded};
use crate::wire::frame::{READ_BYTES, frame_of};
use crate::wire::socket::{ReadHalf, WriteHalf};

/// Time limit to resolve the address of a peer, and to connect.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// Decides whether a new connection is forwarded.
pub(super) struct Forwarder {
    pub(super) caller: Caller,
    pub(super) status: Recipient<ReadStatus>,
    /// One permit for each connection that this node may still forward.
    pub(super) places: Arc<Semaphore>,
}

/// A connection with the peer that a client has asked for.
pub(super) struct Forwarding {
    peer: TcpStream,
    answer: Forwarded,
    _place: OwnedSemaphorePermit,
}

impl Forwarder {
    /// Connects with the peer that a first frame asks for. Returns `None` if this node answers that frame itself.
    pub(super) async fn connect(mut self, frame: &[u8]) -> Option<Forwarding> {
        let ForwardCall { tag, ask: hello @ CallBody::Hello { .. }, forward_to } = codec::decode(frame).ok()? else {
            return None;
        };
        self.caller.set_token(token_in(frame).map(|token| Fingerprint::of(token.as_bytes())));
        self.caller.admit(&hello).ok()?;
        let place = self.places.try_acquire_owned().ok()?;
        // The client names a node, never an address. Only a peer with a link has told its address itself.
        let mut status = self.status.send(ReadStatus).await.ok()?;
        let address = status.homes.remove(&forward_to).flatten().filter(|_| status.peers_up.contains(&forward_to))?;
        let peer = timeout(CONNECT_WITHIN, connect(&address, CONNECT_WITHIN)).await.ok()?.ok()?;
        peer.set_nodelay(true).ok()?;
        Some(Forwarding { peer, answer: Forwarded { tag, forwarded: forward_to }, _place: place })
    }
}

impl Forwarding {
    /// Answers the client, and copies bytes in both directions until the peer closes its side, or either side fails.
    pub(super) async fn run(mut self, from: ReadHalf, to: WriteHalf, pulse: Rc<Pulse>) -> io::Result<()> {
        pulse.set_greeted();
        to.send(&frame_of(&self.answer)).await?;
        let mut client = from.into_tcp(to)?;
        let ((from_client, to_client), (from_peer, mut to_peer)) = (client.split(), self.peer.split());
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
        }
    }
}

/// Copies all bytes, and records them as activity: the listener closes the quietest connection when it needs room.
async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, pulse: &Pulse) -> io::Result<()> {
    let mut bytes = vec![0; READ_BYTES];
    while let count @ 1.. = from.read(&mut bytes).await? {
        to.write_all(&bytes[..count]).await?;
        pulse.record_activity();
    }
    Ok(())
}
