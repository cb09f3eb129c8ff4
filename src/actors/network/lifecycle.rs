//! Handles the opening, closing and failure of a connection with a peer.

use actix::{Context, Handler, Message as ActixMessage, MessageResult, Recipient};
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use super::queue::{Queued, SendQueue};
use super::{LinkConnection, TcpNetwork};
use crate::actors::board::{PeerTrouble, StoreShown};
use crate::actors::liaison::IncomingShop;
use crate::actors::message::{Connected, Incoming};
use crate::actors::shared::advice::is_about_new_store;
use crate::actors::shared::links::LinkPort;
use crate::paxos::{Hello, Message};
use crate::types::NodeId;
use crate::wire::connect::is_dial_out;

/// Gives an open connection to the link of its peer, and closes the previous one.
#[derive(ActixMessage)]
#[rtype(result = "OpenLink")]
pub(super) struct Opened {
    pub(super) peer: NodeId,
    pub(super) port: LinkPort,
    pub(super) hello: Box<Hello>,
    /// The connection is encrypted, and the peer has shown its certificate.
    pub(super) secured: bool,
    pub(super) dialled: Option<String>,
    pub(super) queue: mpsc::Sender<Queued>,
}

/// The answer to [`Opened`].
pub(super) struct OpenLink {
    /// The number of the connection.
    pub(super) number: u64,
    /// The link's receiver of messages between shops and voters.
    pub(super) shop_port: Option<Recipient<IncomingShop>>,
    /// True if the link joins a shop with a voter (D8).
    pub(super) saves_traffic: bool,
}

impl Handler<Opened> for TcpNetwork {
    type Result = MessageResult<Opened>;

    fn handle(
        &mut self,
        Opened { peer, port, hello, secured, dialled, queue }: Opened,
        _: &mut Context<Self>,
    ) -> Self::Result {
        self.opened += 1;
        let number = self.opened;
        let saves_traffic = self.is_voter(self.me) != self.is_voter(peer);
        let connection = LinkConnection {
            number,
            store: hello.incarnation,
            epoch: hello.epoch,
            has_report: false,
            secured,
            queue: SendQueue::new(peer, queue),
            dialled,
            dials_out: hello.client_address.as_deref().is_some_and(is_dial_out),
            has_settings: false,
            link_alive: watch::Sender::new(()),
        };
        let before = self.connections.insert(peer, connection);
        self.restored_voters.remove(&peer);
        self.update_suspension();
        self.publish_count();
        if before.is_some()
            && let Some(unsaid) = self.lines.admit()
        {
            info!(%peer, epoch = hello.epoch.number, unsaid, "a new connection replaces the previous one");
        }
        self.show(StoreShown { peer, incarnation: hello.incarnation, let_in: true, secured });
        port.connected.do_send(Connected(true));
        port.incoming.do_send(Incoming(Message::Hello(hello)));
        self.pass_on_settings();
        self.begin_float_exchange(peer);
        MessageResult(OpenLink { number, shop_port: self.shop_ports.get(&peer).cloned(), saves_traffic })
    }
}

/// A connection has closed.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct Closed {
    pub(super) peer: NodeId,
    pub(super) port: LinkPort,
    /// The number that `Opened` returned for this connection.
    pub(super) number: u64,
}

impl Handler<Closed> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, Closed { peer, port, number }: Closed, _: &mut Context<Self>) {
        if self.connections.get(&peer).is_some_and(|current| current.number == number) {
            self.connections.remove(&peer);
            self.update_suspension();
            self.publish_count();
            port.connected.do_send(Connected(false));
        }
    }
}

/// Reports that a peer cannot be reached, or that its connection works again.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct ConnectionReport {
    /// The peer's name, or the address of an unknown node.
    pub(super) who: String,
    /// The problem in words. `None` if the connection works.
    pub(super) what: Option<String>,
    /// True if an operator must solve the problem. False if the peer is only absent.
    pub(super) serious: bool,
    /// True if this node has dialled. The delay between attempts limits these reports, so the log needs no other limit.
    pub(super) dialled: bool,
}

impl Handler<ConnectionReport> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, ConnectionReport { who, what, serious, dialled }: ConnectionReport, _: &mut Context<Self>) {
        // While a connection works, failed attempts are not shown, because anybody can claim to be the peer.
        let peer = who.parse().ok().filter(|peer| self.ports.contains_key(peer));
        if let Some(peer) = peer.filter(|peer| what.is_none() || !self.connections.contains_key(peer)) {
            // A lost message does no harm: the next attempt repeats it.
            drop(self.board.try_send(PeerTrouble { peer, what: what.clone() }));
        }
        let Some(what) = what else {
            self.troubles.remove(&who);
            return;
        };
        // The map is bounded, because strangers have many addresses.
        if self.troubles.len() > 1_000 {
            self.troubles.clear();
        }
        // If both nodes dial, the same problem is reported in turns with and without an address around it.
        let is_repeated = self.troubles.get(&who).is_some_and(|last| last.contains(&what) || what.contains(last));
        // A node with the wrong store stops, and explains that once.
        let is_new = !is_repeated && !is_about_new_store(&what, self.me);
        // The outer `Option` says whether a line may be logged. The inner one, `unsaid`, counts the lines that the
        // limiter has left out. So `Some(None)` means: log it, with no such count.
        let admitted = || if dialled { Some(None) } else { self.lines.admit() };
        let Some(unsaid) = is_new.then(admitted).flatten() else {
            debug!(peer = who, "{what}");
            return;
        };
        if serious {
            warn!(peer = who, unsaid, "{what}");
        } else {
            info!(peer = who, unsaid, "{what}");
        }
        self.troubles.insert(who, what);
    }
}
