//! Connects to a peer, and reconnects after each failure.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actix::Addr;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::connection::{Connection, Ended, REASON_MAX, show_newcomer};
use super::{ConnectionReport, NetworkTiming, TcpNetwork};
use crate::actors::advice::link_refusal_text;
use crate::actors::links::LinkPort;
use crate::actors::message::{Introduce, Introduced};
use crate::paxos::Hello;
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::types::text::brief;
use crate::wire::FrameError;
use crate::wire::access::{Access, tls};
use crate::wire::connect::connect;

/// The interval at which a node checks if it has any connection. If it has none, it also dials the peers that should
/// dial it.
const ISOLATION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before TLS is tried again with a peer that is connected without it. It doubles with each failure.
const TLS_RETRY_MIN: Duration = Duration::from_secs(1);

/// The longest delay before TLS is tried again.
const TLS_RETRY_MAX: Duration = Duration::from_secs(10);

/// A connection, and the peer's HELLO on it.
type Greeted = (Connection, Hello);

/// Dials a peer until the node stops.
pub(super) struct Dialler {
    /// The number of this node's connections to peers, or `None` if this node should dial the peer.
    ///
    /// If the peer should dial this node, it is dialled only while this number is 0. The peer may not know this node's
    /// address, or may dial a machine that has replaced this one.
    pub(super) only_alone: Option<Arc<AtomicUsize>>,
    pub(super) network: Addr<TcpNetwork>,
    pub(super) peer: NodeId,
    pub(super) address: String,
    /// The address of this node, while it does not belong to the bank.
    pub(super) joins_at: Option<String>,
    pub(super) port: LinkPort,
    pub(super) timing: NetworkTiming,
    pub(super) entropy: Entropy,
    pub(super) access: Option<Access>,
}

impl Dialler {
    pub(super) async fn run(mut self) {
        let mut failures = 0;
        loop {
            while let Some(connections) = &self.only_alone {
                sleep(ISOLATION_CHECK_INTERVAL).await;
                if connections.load(Ordering::Relaxed) == 0 {
                    break;
                }
            }
            let began = Instant::now();
            let ended = self.dial().await.err().unwrap_or(Ended::Replaced);
            if matches!(ended, Ended::Stopping) {
                return;
            }
            // It is the peer's job to dial, so its mere absence is not reported.
            if self.only_alone.is_some() && !ended.is_serious() {
                continue;
            }
            // A connection that was refused soon after it was opened counts as a failure.
            failures = if began.elapsed() > self.timing.silence { 0 } else { failures + 1 };
            let delay = self.timing.retry_min.saturating_mul(1 << failures.min(16)).min(self.timing.retry_max);
            let serious = ended.is_serious();
            let what = brief(&format!("at {}: {ended}; retrying", self.address), REASON_MAX);
            let who = self.peer.to_string();
            self.network.do_send(ConnectionReport { who, what: Some(what), serious, dialled: true });
            sleep(self.entropy.upper_half(delay)).await;
        }
    }

    async fn dial(&self) -> Result<(), Ended> {
        let opened = match &self.access {
            None => self.open(None).await?,
            Some(access) => match self.open(Some(access)).await {
                // While a bank moves to TLS, nodes connect without TLS if it fails for any reason.
                Err(Ended::Unsecured(_)) if access.has_plain_nodes() => {
                    let plain = self.open(None).await?;
                    self.exchange_until_secured(plain, access).await?
                }
                opened => opened?,
            },
        };
        Err(self.exchange_messages(opened).await)
    }

    /// Uses a connection without TLS until a connection with TLS is open, and returns the new connection.
    ///
    /// TLS is tried again and again, because a handshake can also fail for a short time: while the peer restarts, or
    /// until a certificate is renewed.
    async fn exchange_until_secured(&self, plain: Greeted, access: &Access) -> Result<Greeted, Ended> {
        let mut exchange = pin!(self.exchange_messages(plain));
        let (mut delay, mut is_logged) = (TLS_RETRY_MIN, false);
        loop {
            tokio::select! {
                ended = &mut exchange => return Err(ended),
                () = sleep(delay) => delay = (delay * 2).min(TLS_RETRY_MAX),
            }
            let mut attempt = pin!(self.open(Some(access)));
            tokio::select! {
                secured = &mut attempt => match secured {
                    Err(reason) if !std::mem::replace(&mut is_logged, true) => {
                        warn!(peer = %self.peer, "connected without TLS; still retrying TLS: {reason}");
                    }
                    Err(_) => {}
                    secured => return secured,
                },
                // The peer closes the old connection when it accepts the new one.
                ended = &mut exchange => return attempt.await.map_err(|_| ended),
            }
        }
    }

    /// Exchanges all messages with the peer over this connection, unless this node refuses the peer's HELLO. Returns
    /// the reason for which the connection ended.
    async fn exchange_messages(&self, (mut connection, hello): Greeted) -> Ended {
        let Ok(introduced) = self.port.introduced.send(Introduced(hello.clone())).await else { return Ended::Stopping };
        if let Some(refusal) = introduced.refusal {
            show_newcomer(&self.network, &refusal, &hello);
            return connection.refuse(link_refusal_text(&refusal)).await;
        }
        connection.exchange_messages(&self.network, self.peer, &self.port, hello).await
    }

    /// Connects, with TLS if `access` is given, and exchanges HELLOs.
    async fn open(&self, access: Option<&Access>) -> Result<Greeted, Ended> {
        let Self { peer, address, port, timing, .. } = self;
        let stream = connect(address, timing.connect).await.map_err(Ended::Unreachable)?;
        let mut connection = match access {
            None => {
                stream.set_nodelay(true).map_err(FrameError::Io)?;
                Connection::new(stream.into(), None, self.access.as_ref(), *timing)
            }
            Some(access) => {
                let unsecured = |error: io::Error| Ended::Unsecured(tls::trouble(&error, access.now().identity()));
                stream.set_nodelay(true).map_err(FrameError::Io)?;
                // A timeout does not mean that the peer lacks TLS.
                let late = |_| Ended::Unreachable(io::ErrorKind::TimedOut.into());
                let secured = timeout(timing.connect, access.dial(stream)).await.map_err(late)?;
                let (socket, shown) = secured.map_err(unsecured)?;
                Connection::new(socket, Some(shown), Some(access), *timing)
            }
        };
        if let Err(reason) = connection.check_identity(*peer) {
            return Err(Ended::Unsecured(reason));
        }
        let introduction = port.introduce.send(Introduce).await.map_err(|_| Ended::Stopping)?;
        connection.send_hello(introduction.hello, self.joins_at.as_deref()).await?;
        let (hello, _) = connection.read_hello().await.map_err(|ended| match (ended, access) {
            // A peer that rejects this node's certificate says so only now.
            (Ended::Frame(FrameError::Io(error)), Some(access)) => {
                Ended::Unsecured(tls::trouble(&error, access.now().identity()))
            }
            (Ended::Frame(error @ (FrameError::Malformed(_) | FrameError::TooLong { .. })), _) => Ended::NoPeer(error),
            (ended, _) => ended,
        })?;
        Ok((connection, hello))
    }
}
