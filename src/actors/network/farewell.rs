//! The last message of a site that stops with everything settled (V10).
//!
//! The message is a REFUSED, which ends a connection in every version of the protocol.

use actix::{Context, Handler, Message as ActixMessage, Recipient};

use super::TcpNetwork;
use super::connection::Ended;
use crate::actors::board::{SiteClosed, SiteEvent};
use crate::paxos::{Message, Refused};
use crate::types::{Height, NodeId};
use crate::wire::remarks::{farewell_height, farewell_text};

/// Tells all connected peers that this site approves nothing more, and that the chain has all its entries at this height.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SayFarewell(pub(crate) Height);

/// A peer has proved its identity, and got no link. It runs again, so its last farewell no longer holds.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(super) struct PeerRejected(pub(super) NodeId);

impl TcpNetwork {
    /// Sets the recipient of the farewells of peers.
    #[must_use]
    pub(crate) fn with_farewells(mut self, farewells: Recipient<SiteClosed>) -> Self {
        self.farewells = Some(farewells);
        self
    }
}

impl Handler<SayFarewell> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, SayFarewell(height): SayFarewell, _: &mut Context<Self>) {
        let farewell = Message::Refused(Refused { reason: farewell_text(height) });
        for connection in self.connections.values_mut() {
            // A peer that misses the farewell goes on warning, which is the safe side.
            let is_one_of_many_shops = false;
            connection.queue.push_message(farewell.clone(), is_one_of_many_shops, |_| {});
        }
    }
}

impl Handler<SiteClosed> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, closed: SiteClosed, _: &mut Context<Self>) {
        if let Some(board) = &self.farewells {
            board.do_send(closed);
        }
    }
}

impl Handler<PeerRejected> for TcpNetwork {
    type Result = ();

    fn handle(&mut self, PeerRejected(peer): PeerRejected, _: &mut Context<Self>) {
        self.tell_board(SiteEvent::Rejected(peer));
    }
}

impl Ended {
    /// Recognizes a farewell among the ends of an open connection.
    pub(super) fn or_farewell(self) -> Self {
        let Self::RefusedByPeer(reason) = &self else { return self };
        farewell_height(reason).map_or(self, Self::Farewell)
    }
}
