//! Serves the connections that other nodes make: one for a link, or one for a single errand.

use std::net::SocketAddr;

use actix::{Addr, Message as ActixMessage};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tracing::debug;

use super::calls::CalledBack;
use super::connection::{Connection, Ended, REASON_MAX, is_newcomer, show_newcomer};
use super::farewell::PeerRejected;
use super::frames::Errand;
use super::genesis::send_genesis;
use super::openings::{OpeningPlace, Openings};
use super::{ConnectionReport, NetworkTiming, TcpNetwork};
use crate::actors::message::Introduced;
use crate::actors::shared::accept::{LogLimiter, accept};
use crate::actors::shared::advice::link_refusal_text;
use crate::actors::shared::links::LinkPort;
use crate::paxos::handshake::LinkRefusal;
use crate::paxos::{Hello, Message};
use crate::types::shell::paxbank;
use crate::types::text::brief;
use crate::types::{NodeId, codec};
use crate::wire::FrameError;
use crate::wire::access::Access;

/// The number of connections that are accepted before other tasks get their turn. With one for each turn of a busy
/// voter, hundreds of shops would wait until they give up, and would never get a link.
const ACCEPTED_AT_ONCE: u64 = 32;

/// Asks for the link of the node that has connected with this HELLO, and with this address if it wants to join.
#[derive(ActixMessage)]
#[rtype(result = "Result<LinkPort, NoLink>")]
pub(super) struct FindLink {
    pub(super) hello: Box<Hello>,
    pub(super) address: Option<String>,
    /// The node has shown the certificate of a limited site.
    pub(super) is_limited: bool,
}

/// The reason why a node has no link.
pub(super) enum NoLink {
    /// The node has the cluster id of this bank. Operators see it in the status, so that they can add it.
    Newcomer,
    /// The node belongs to the bank according to blocks that this node lacks.
    Behind,
    /// This bank was restored from that of the node, which gets this refusal.
    LostBank(String),
    OtherBank,
    TooOld,
    /// The node is a limited site, and would count for a majority at the height of this node (T2).
    WouldVote,
}

/// Accepts connections of peers until the future is dropped.
pub(super) async fn serve(
    network: Addr<TcpNetwork>,
    listener: TcpListener,
    access: Option<Access>,
    timing: NetworkTiming,
) {
    let openings = Openings::default();
    let mut lines = LogLimiter::default();
    let mut connections = JoinSet::new();
    let mut number = 0_u64;

    loop {
        let (stream, from) = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = accept(&listener, "peer", &mut lines) => accepted,
        };

        number += 1;
        let network = network.clone();
        let place = openings.place(number);
        let access = access.clone();
        let task = connections.spawn_local(async move {
            let Some((who, ended)) = answer(stream, from, &network, access.as_ref(), timing, place).await else {
                return;
            };
            let what = Some(brief(&ended.to_string(), REASON_MAX));
            network.do_send(ConnectionReport { who, what, serious: ended.is_serious(), dialled: false });
        });

        if openings.enter(number, from.ip(), task) {
            debug!(%from, "too many connections in their handshake: closing an older one");
        }

        // Connections whose first frame is there leave the openings before hundreds of shops push them out.
        if number.is_multiple_of(ACCEPTED_AT_ONCE) {
            tokio::task::yield_now().await;
        }
    }
}

/// Serves a connection that another node made. Returns who that was, and why the connection ended, unless it has
/// done its errand.
async fn answer(
    stream: TcpStream,
    from: SocketAddr,
    network: &Addr<TcpNetwork>,
    access: Option<&Access>,
    timing: NetworkTiming,
    opening: OpeningPlace,
) -> Option<(String, Ended)> {
    // The port is omitted, because it differs with each attempt.
    let mut who = from.ip().to_string();
    // The node that asks for a link, and may approve payments even if it gets none.
    let mut applicant = None;

    let served = async {
        let mut connection = Connection::accept(stream, access, timing).await?;
        let first = connection.read_first().await?;

        // The first frame is either a single request that needs no link, or a HELLO.
        match codec::decode(&first) {
            Ok(Errand::GenesisRequest { node, cluster }) => {
                return send_genesis(connection, network, node, cluster).await;
            }
            Ok(Errand::Return(request)) => return request.answer(connection, network).await,
            Ok(Errand::Stopped(report)) => return report.accept(connection, network).await,
            Ok(Errand::CallBack { ticket }) => {
                let stream = connection.into_tcp().map_err(FrameError::Io)?;
                return network.send(CalledBack(ticket, stream)).await.map_err(|_| Ended::Stopping);
            }
            Err(_) => {}
        }

        // The certificate names the peer even if its HELLO is of an unknown version.
        applicant = connection.certified_node();

        // Check the certificate before the network learns anything from the HELLO.
        let (hello, address) = connection.hello_in(&first).await?;
        let peer = hello.node;
        if let Err(reason) = connection.check_identity(peer) {
            return Err(connection.refuse(reason).await);
        }
        applicant = Some(peer);

        let find = FindLink { hello: hello.clone().into(), address, is_limited: connection.is_limited() };
        let port = match network.send(find).await.map_err(|_| Ended::Stopping)? {
            Ok(port) => port,
            Err(no_link) => {
                if !matches!(no_link, NoLink::OtherBank | NoLink::WouldVote) {
                    who = peer.to_string();
                }
                return Err(connection.refuse(no_link_text(no_link, peer, hello.to)).await);
            }
        };
        who = peer.to_string();

        // A refused peer gets the HELLO too, because it shows the peer whether its store was lost (R11).
        let introduction = port.introduced.send(Introduced(hello.clone())).await.map_err(|_| Ended::Stopping)?;
        connection.send(&Message::from(introduction.hello)).await?;
        if let Some(refusal) = introduction.refusal {
            show_newcomer(network, &refusal, &hello);
            if is_newcomer(&refusal, &hello) {
                applicant = None;
            }
            return Err(connection.refuse(link_refusal_text(&refusal)).await);
        }

        // A link that begins and ends at once would be news for all shops.
        if connection.is_abandoned() {
            return Ok(());
        }

        // The handshake is over, so this connection can no longer be closed to make room for other handshakes.
        drop(opening);
        applicant = None;
        Err(connection.exchange_messages(network, peer, &port, hello).await)
    };

    let ended = served.await.err()?;
    if let Some(peer) = applicant
        && ended.is_serious()
    {
        network.do_send(PeerRejected(peer));
    }
    Some((who, ended))
}

fn no_link_text(no_link: NoLink, peer: NodeId, me: NodeId) -> String {
    match no_link {
        NoLink::Newcomer => {
            let add = paxbank("members add").arg(peer);
            format!("the bank has no node {peer}. To add it, run {add}")
        }
        NoLink::Behind => format!("{me} does not know {peer} yet, because the store of {me} is new or lacks blocks"),
        NoLink::LostBank(reason) => reason,
        NoLink::TooOld => LinkRefusal::TooOld { peer }.to_string(),
        NoLink::WouldVote => {
            format!("{peer} is a limited site, but no voters have been chosen in this node's chain yet")
        }
        NoLink::OtherBank => {
            format!("{peer} is not a peer of this node; compare the lists of nodes, --genesis and --opening")
        }
    }
}
