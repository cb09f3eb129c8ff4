//! All frames at the port for peers. Each is a map of one pair, whose key tells the kinds apart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use actix::Message as ActixMessage;
use serde::{Deserialize, Serialize};

use crate::paxos::Message;
use crate::paxos::liaison::ShopMessage;
use crate::types::codec::{self, DecodeError};
use crate::types::{Epoch, Hash, Height, Incarnation, NodeId};
use crate::wire::client::SiteReport;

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
    /// The state of a shop, for a voter (D6).
    Report(Box<SiteReport>),
}

/// SETTINGS: the settings of one voter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoterSettings {
    /// The voters, with their addresses for peers.
    pub(crate) voters: BTreeMap<NodeId, String>,
    /// The text of the access file that is in force.
    pub(crate) access: Option<Arc<str>>,
    /// The fingerprints of the certificates that the voter rejects.
    pub(crate) withdrawn: BTreeSet<String>,
    /// The shops that have sales to replay (B8).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) replaying: BTreeSet<NodeId>,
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
    Stopped(StopReport),
}

/// STOPPED: the report of a shop that has stopped, and so has no link (D6).
#[derive(Serialize, Deserialize, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct StopReport {
    pub(crate) node: NodeId,
    /// `None` if the process has not opened its store.
    pub(crate) epoch: Option<Epoch>,
    pub(crate) report: Box<SiteReport>,
}

/// RETURN: a shop of the lost bank `cluster` has stopped, and would go on with this new store.
#[derive(Clone, Serialize, Deserialize, ActixMessage)]
#[rtype(result = "Option<Hash>")]
pub(super) struct ReturnRequest {
    pub(super) node: NodeId,
    pub(super) cluster: Hash,
    pub(super) store: Incarnation,
    pub(super) peer_address: String,
    /// The height of the shop's chain in the lost bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) height: Option<Height>,
}
