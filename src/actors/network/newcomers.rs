//! The addresses of *newcomers*: nodes that want to join the bank (V6).
//!
//! A newcomer adds its address to the first HELLO of a connection. The network remembers it by the
//! node's name and the id (incarnation) of its store. When an operator adds the node, the block gets that address.

use actix::{Context, Handler, Message as ActixMessage};
use serde::{Deserialize, Serialize};

use super::TcpNetwork;
use crate::ledger::voters::SITES_MAX;
use crate::paxos::Hello;
use crate::types::text::is_address;
use crate::types::{Incarnation, NodeId, codec};

/// The first message of a node that does not belong to the bank. Other programs read it as a plain HELLO.
#[derive(Serialize)]
pub(super) enum Application<'a> {
    #[serde(rename = "HELLO")]
    Hello {
        #[serde(flatten)]
        hello: &'a Hello,
        peer_address: &'a str,
    },
}

/// Returns the address in the frame of a HELLO, if it has a valid one.
pub(super) fn address_in(frame: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    enum First {
        #[serde(rename = "HELLO")]
        Hello { peer_address: String },
    }
    let First::Hello { peer_address } = codec::decode(frame).ok()?;
    is_address(&peer_address).then_some(peer_address)
}

impl TcpNetwork {
    /// Records the address at which a newcomer accepts peers.
    pub(super) fn record_newcomer(&mut self, newcomer: (NodeId, Incarnation), address: String) {
        // The map is bounded, because anybody can connect under any name. Nodes that still wait connect again.
        if self.newcomers.len() > 2 * SITES_MAX {
            self.newcomers.clear();
        }
        self.newcomers.insert(newcomer, address);
    }
}

/// Asks for the address of a node that has connected with this store.
#[derive(ActixMessage)]
#[rtype(result = "Option<String>")]
pub(crate) struct ReadNewcomer(pub(crate) (NodeId, Incarnation));

impl Handler<ReadNewcomer> for TcpNetwork {
    type Result = Option<String>;

    fn handle(&mut self, ReadNewcomer(newcomer): ReadNewcomer, _: &mut Context<Self>) -> Self::Result {
        self.newcomers.get(&newcomer).cloned()
    }
}
