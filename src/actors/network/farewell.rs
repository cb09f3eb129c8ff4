//! The last message of a site that stops with everything settled (V10).
//!
//! It is a REFUSED, which ends a connection in every version of the protocol. Earlier releases only log its reason.

use actix::{Context, Handler, Message as ActixMessage, Recipient};

use super::TcpNetwork;
use super::connection::Ended;
use crate::actors::board::SiteClosed;
use crate::paxos::{Message, Refused};
use crate::types::Height;

/// The text of the reason. The height follows it.
const CLOSED_AT: &str = "it has stopped with everything settled at height ";

/// Tells all connected peers that this site approves nothing more, and that the chain has all its entries at this height.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SayFarewell(pub(crate) Height);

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
        let farewell = Message::Refused(Refused { reason: format!("{CLOSED_AT}{height}") });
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
        self.farewells.iter().for_each(|board| board.do_send(closed));
    }
}

impl Ended {
    /// Recognizes a farewell among the ends of an open connection.
    pub(super) fn or_farewell(self) -> Self {
        let Self::RefusedByPeer(reason) = &self else { return self };
        let height = reason.strip_prefix(CLOSED_AT).and_then(|height| height.parse().ok());
        height.map_or(self, |height| Self::Farewell(Height(height)))
    }
}
