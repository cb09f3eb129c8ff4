//! The access settings of a node, as its status reports them.

use serde::{Deserialize, Serialize};

use crate::types::text;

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
    /// Advice about what has to be fixed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text::deserialize_option")]
    pub trouble: Option<String>,
}
