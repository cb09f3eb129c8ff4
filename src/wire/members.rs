//! The nodes of a bank, as one of them sees it.
//!
//! An [`Incarnation`] is the id of a node's store. A *shop* is a site without a vote.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::last_heard::LastHeard;
use super::remarks::waiting_text;
use crate::types::{Height, Incarnation, NodeId, Seq};

/// State of a peer, as seen by a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerStatus {
    /// Time for which the link has been down, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away_ms: Option<u64>,
    /// Store with which the peer was admitted last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Incarnation>,
    /// New store with which the peer was recently rejected, because the bank knows another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newcomer: Option<Incarnation>,
    /// The newcomer is a shop of the lost bank, which repeats its lost approvals once it is let in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub returns: bool,
    /// Number of blocks that such a shop claims to have above the fork, if it has told its height.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lost_blocks: Option<u64>,
    /// The link is encrypted, and the peer has shown its certificate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub secured: bool,
    /// The voter through which this shop reaches the peer, if it has no link of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub through: Option<NodeId>,
    /// The last contact, while there is no link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_heard: Option<LastHeard>,
}

/// A node of the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The node.
    pub node: NodeId,
    /// Height of the block that gave the node its present store; 0 for its first store.
    pub since: Height,
    /// Last settled entry of the node's earlier stores. Later approvals of these are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_after: Option<Seq>,
    /// Height of the block that added the node; 0 if the bank began with it.
    #[serde(default)]
    pub joined: Height,
    /// Heir of a node that has left: the node that serves its customers now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heir: Option<NodeId>,
    /// The node does not belong to the bank, and has recently tried to connect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outside: bool,
    /// True if the node has a vote. `None` unless a block has named the voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<bool>,
    /// State of the node as a peer. About itself, the answering node reports only its store.
    pub peer: PeerStatus,
}

impl MemberStatus {
    /// Returns a node that has had its store since this height.
    pub fn new(node: NodeId, since: Height, peer: PeerStatus) -> Self {
        Self { node, since, lost_after: None, joined: Height(0), heir: None, outside: false, votes: None, peer }
    }
}

/// Returns the message for an attempt to add a node again that has left.
pub(crate) fn name_is_used_up(node: NodeId) -> String {
    format!("{node} has left the bank, and its name cannot be reused. Add the new node under another name.")
}

/// Returns the advice for a node that was to be replaced, and has not asked for that.
pub(crate) fn how_to_return(node: NodeId) -> String {
    format!(
        "if {node} still has its store, start it with that store, which may have unsettled approvals. After a restore, \
         a shop needs only the voters' addresses. If the store is gone, start {node} with an empty store, and try again"
    )
}

/// Returns the message for an attempt to remove a limited site whose entries wait (T3).
pub(crate) fn entries_wait(site: NodeId) -> String {
    format!(
        "{}. Raise the limits and let it settle, or give the entries up with --stolen.",
        waiting_text(&[site].into())
    )
}

/// State of each peer, as seen by a node.
pub type PeerStatuses = BTreeMap<NodeId, PeerStatus>;
