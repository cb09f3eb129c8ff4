//! The greeting of a node: its versions of the protocol, its bank, and the addresses of the other nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use crate::types::text;
use crate::types::{Hash, NodeId, Unit};

/// The answer to a client's `hello`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// Lowest version that the node speaks.
    pub version: u32,
    /// Newest version that the node speaks. If it is missing, the lowest one.
    #[serde(default)]
    pub newest: u32,
    /// Time of the node's steady (monotonic) clock in milliseconds, from which clients compute deadlines. A restarted
    /// node has another clock.
    #[serde(default)]
    pub steady_ms: u64,
    /// The node that answers.
    pub node: NodeId,
    /// Cluster id.
    pub cluster: Hash,
    /// All nodes of the bank, each with the address of its client port if that is known.
    #[serde(deserialize_with = "homes")]
    pub homes: BTreeMap<NodeId, Option<String>>,
    /// Heir of each node that has left: the node that serves its customers now.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heirs: BTreeMap<NodeId, NodeId>,
    /// Unit of the bank; `None` if the node has not caught up and does not know it yet.
    #[serde(default = "no_unit", skip_serializing_if = "has_no_unit")]
    pub unit: Option<Unit>,
}

fn no_unit() -> Option<Unit> {
    Some(Unit::NONE)
}

#[expect(clippy::ref_option, reason = "serde asks with a reference")]
fn has_no_unit(unit: &Option<Unit>) -> bool {
    *unit == no_unit()
}

/// Makes the addresses of other nodes printable.
pub(super) fn homes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<NodeId, Option<String>>, D::Error> {
    let homes = BTreeMap::<NodeId, Option<String>>::deserialize(deserializer)?;
    Ok(homes.into_iter().map(|(node, at)| (node, at.as_deref().map(text::printable))).collect())
}
