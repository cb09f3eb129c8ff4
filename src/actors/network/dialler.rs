//! Connects to a peer, and reconnects after each failure.
//!
//! Of two nodes, usually only one dials. [`Turn`] says whether that is this one. A *shop* is a site without a vote.

use std::pin::pin;
use std::time::Duration;

use actix::{Addr, Message as ActixMessage};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::connection::{Connection, Ended, REASON_MAX, show_newcomer};
use super::restored::MetRestored;
use super::{ConnectionReport, NetworkTiming, TcpNetwork};
use crate::actors::message::{Introduce, Introduced};
use crate::actors::shared::advice::link_refusal_text;
use crate::actors::shared::links::LinkPort;
use crate::paxos::Hello;
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::types::text::brief;
use crate::wire::FrameError;
use crate::wire::access::{Access, tls};
use crate::wire::remarks::is_about_restore;

/// The interval at which a node checks if it has to dial a peer that should dial it.
const ISOLATION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before TLS is tried again with a peer that is connected without it. It doubles with each failure.
const TLS_RETRY_MIN: Duration = Duration::from_secs(1);

/// The longest delay before TLS is tried again.
const TLS_RETRY_MAX: Duration = Duration::from_secs(10);

/// A connection, and the peer's HELLO on it.
type Greeted = (Connection, Hello);

/// The condition under which a node dials a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// The peer waits for this node.
    First,
    /// The peer is a shop, which also dials, so the voter dials only while there is no link.
    FirstUnlessLinked,
    /// The peer is a voter that should dial this shop, and may not reach it (D2).
    Second,
    /// The peer should dial, and is dialled only while this node has no connection at all, or needs the peer for a
    /// majority. The peer may not know this node's address, or may belong to a restored bank.
    OnlyAlone,
}

/// Asks for the addresses at which to dial a peer now. There are none if it is not this node's turn.
#[derive(ActixMessage)]
#[rtype(result = "Vec<String>")]
pub(super) struct ReadAddresses(pub(super) NodeId, pub(super) Turn);

/// The HELLO of a peer that this node has dialled, and that knows it with another store.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct MetWitness(pub(super) Box<Hello>);

/// Dials a peer until the node stops.
pub(super) struct Dialler {
    pub(super) turn: Turn,
    pub(super) network: Addr<TcpNetwork>,
    pub(super) peer: NodeId,
    /// The address of the present attempt.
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
        // The node whose turn is first dials at once, and backs off after each failure. The other node is a fallback:
        // it checks at a fixed interval whether it has to dial.
        let is_first = matches!(self.turn, Turn::First | Turn::FirstUnlessLinked);

        for attempt in 0.. {
            if !is_first {
                sleep(ISOLATION_CHECK_INTERVAL).await;
            }
            let Ok(mut addresses) = self.network.send(ReadAddresses(self.peer, self.turn)).await else { return };
            if addresses.is_empty() {
                // There is nothing to dial now. A fallback has its pause at the top of the loop.
                sleep(if is_first { self.timing.retry_max } else { Duration::ZERO }).await;
                continue;
            }

            // The peer's addresses are tried in turn.
            self.address = addresses.swap_remove(attempt % addresses.len());
            let began = Instant::now();
            let ended = self.dial_and_exchange().await.err().unwrap_or(Ended::Replaced);

            match &ended {
                Ended::Stopping => return,
                // The peer belongs to a bank that was restored from a backup of this one.
                Ended::RefusedByPeer(refusal) if is_about_restore(refusal) => {
                    let height = self.port.introduce.send(Introduce).await.ok().map(|own| own.hello.height);
                    self.network.do_send(MetRestored { peer: self.peer, refusal: refusal.clone(), height });
                }
                _ => {}
            }

            // The peer has to dial, so its mere absence is not reported.
            if !is_first && !ended.is_serious() {
                continue;
            }

            // A connection that was refused soon after it was opened counts as a failure.
            failures = if began.elapsed() > self.timing.silence { 0 } else { failures + 1 };
            let delay = self.timing.retry_min.saturating_mul(1 << failures.min(16)).min(self.timing.retry_max);

            let serious = ended.is_serious();
            let what = brief(&format!("at {}: {ended}; retrying", self.address), REASON_MAX);
            let who = self.peer.to_string();
            self.network.do_send(ConnectionReport { who, what: Some(what), serious, dialled: true });

            // Jitter: a random pause between half of the delay and all of it.
            sleep(self.entropy.upper_half(delay)).await;
        }
    }

    /// Connects, and exchanges messages until the connection ends. Always returns `Err`, with the reason for the end.
    async fn dial_and_exchange(&self) -> Result<(), Ended> {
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
        let mut delay = TLS_RETRY_MIN;
        let mut is_logged = false;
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
        if hello.knows_other_store(introduced.hello.incarnation) && !connection.is_limited() {
            self.network.do_send(MetWitness(hello.clone().into()));
        }
        if let Some(refusal) = introduced.refusal {
            show_newcomer(&self.network, &refusal, &hello);
            return connection.refuse(link_refusal_text(&refusal)).await;
        }
        connection.exchange_messages(&self.network, self.peer, &self.port, hello).await
    }

    /// Connects, with TLS if `access` is given, and exchanges HELLOs.
    async fn open(&self, access: Option<&Access>) -> Result<Greeted, Ended> {
        let Self { peer, address, port, timing, .. } = self;
        let mut connection = Connection::dial(*peer, address, self.access.as_ref(), access.is_some(), *timing).await?;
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
