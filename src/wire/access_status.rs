//! The access settings of a node, as its status reports them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::site_report::SiteNews;
use crate::ledger::{Guesses, SiteAllowance};
use crate::types::{Height, NodeId, text};

/// Certificates, TLS and access file of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AccessStatus {
    /// Other machines can reach the node, and can do everything there, or impersonate a node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub open: bool,
    /// Nodes may connect without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_nodes: bool,
    /// Clients may connect without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plain_clients: bool,
    /// Last second in which the node's certificate is valid, since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_s: Option<u64>,
    /// Fingerprint of the access file.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text::deserialize_option")]
    pub file: Option<String>,
    /// Address at which an added node, or a named voter, accepts its peers.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text::deserialize_option")]
    pub peers_at: Option<String>,
    /// The node is a founder of a bank with further sites, and would begin the bank again with an empty store (V7).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_begin_anew: bool,
    /// The node is a limited site, so its claims about the bank count for nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limited: bool,
    /// At a voter: the allowances of the limited sites.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub allowances: BTreeMap<NodeId, SiteAllowance>,
    /// At a voter: its news of the shops.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub site_news: BTreeMap<NodeId, SiteNews>,
    /// The limited sites whose entries wait for their limits, this node included.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<NodeId>,
    /// The shops that still have to replay sales that a restore has lost, this node included.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) replaying: BTreeSet<NodeId>,
    /// At an only voter: the heights of the shops that claim to have blocks of this bank which the voter lacks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) longer_chains: BTreeMap<NodeId, Height>,
    /// The nodes that are no members, and have tried to connect with the genesis of another ledger.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) foreign: BTreeSet<NodeId>,
    /// At a shop: the periods for which it had to guess the time.
    #[serde(default, skip_serializing_if = "Guesses::is_empty")]
    pub guesses: Guesses,
    /// The sites without `parts` whose tills may take a customer's card for a shop's account (C6).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lack_parts: BTreeSet<NodeId>,
    /// No client would get an advance from this node (A5).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_borrowers: bool,
    /// The patterns of the accounts that can pay at tills, for clients that may read all accounts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) cards: BTreeSet<String>,
    /// At a voter: the progress of the clients whose names start with `backup`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) backups: Vec<BackupProgress>,
    /// Advice about what has to be fixed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text::deserialize_option")]
    pub trouble: Option<String>,
    /// The kinds of that advice, for the node's own metrics. They are not sent.
    #[serde(skip)]
    pub(crate) warnings: BTreeSet<NodeWarning>,
}

/// The progress of a backup, as one voter has seen it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupProgress {
    #[serde(deserialize_with = "text::deserialize")]
    pub(crate) client: String,
    /// The last block that the client had when it asked this node for all later ones, or 0 if it has not asked.
    pub(crate) height: Height,
    /// The last block that the client should have by now. `None` while the node has only just started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) due: Option<Height>,
}

/// A condition that does not keep a node from working yet, but needs an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeWarning {
    /// The access file is invalid, so the previous one stays in force.
    AccessFile,
    /// The node cannot use its new identity file, or its renewed certificate.
    Identity,
    /// The certificate authority expires within a year.
    Authority,
    Disk,
    RedisMemory,
    NoIndex,
    /// An old store of this shop has approvals or changes that a restore has lost.
    LostBlocks,
}
