//! All frames at the port for peers. Each is a map of one pair, whose key tells the kinds apart.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::restored::ReturnRequest;
use super::settings::VoterSettings;
use crate::paxos::Message;
use crate::paxos::liaison::ShopMessage;
use crate::types::codec::{self, DecodeError};
use crate::types::{Hash, NodeId};

/// A frame on the connection of a link.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Frame {
    Paxos(Message),
    Shop(ShopMessage),
    Notice(Notice),
}

impl Frame {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes).map(Self::Paxos).or_else(|error| {
            let other = codec::decode(bytes).map(Self::Shop).or_else(|_| codec::decode(bytes).map(Self::Notice));
            other.map_err(|_| error)
        })
    }
}

/// A message between the networks of two nodes. No role sees it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Notice {
    /// Asks the shop to dial a connection for a client at this address (D3).
    Call {
        ticket: CallTicket,
        client: Option<SocketAddr>,
        /// The fingerprint of the token that the voter has accepted. A limited site never gets the token itself (T4).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    },
    Settings(Arc<VoterSettings>),
    /// The floats of the sender, as its settings have them (A9).
    Floats(Vec<String>),
}

/// A secret that is valid for one connection.
pub(super) type CallTicket = [u64; 2];

/// The first frame of a connection that is not for a link.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Errand {
    /// Answers CALL. All further bytes are those between the client and the shop.
    CallBack {
        ticket: CallTicket,
    },
    /// Asks for what a node needs to create its store (D4).
    GenesisRequest {
        node: NodeId,
        cluster: Hash,
    },
    Return(ReturnRequest),
}
