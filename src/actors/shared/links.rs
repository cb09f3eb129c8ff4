//! The side of a PeerLink that faces the network.

use actix::Recipient;

use super::distance::Arriving;
use crate::actors::message::{Connected, Incoming, Introduce, Introduced};

/// The recipients of messages and notices that the network has for the link to one peer.
#[derive(Clone)]
pub struct LinkPort {
    /// Messages of the peer.
    pub incoming: Recipient<Incoming>,
    /// The notice that a long message is arriving.
    pub arriving: Recipient<Arriving>,
    /// Asks for the HELLO of this node, for a new connection.
    pub introduce: Recipient<Introduce>,
    /// The peer's HELLO on a new connection, which the link accepts or refuses.
    pub introduced: Recipient<Introduced>,
    /// The notice that the connection to the peer was established or lost.
    pub connected: Recipient<Connected>,
}
