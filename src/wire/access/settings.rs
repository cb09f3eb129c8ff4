//! The settings that a node takes from its section of the access file, so that nobody has to visit a shop (D5).

use rustls::pki_types::CertificateDer;

use super::Access;
use crate::ledger::Float;
use crate::types::{NodeId, UnitWord};

/// The section `[settings.NAME]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSettings {
    pub(crate) floats: Vec<Float>,
    /// Further addresses of peers.
    pub(crate) peers: Vec<(NodeId, String)>,
    /// Renewed certificates, the newest first. The others are for earlier keys, which the node may still have.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
}

/// The sources of a node's floats: its own flags, and the access file, which overrides them.
#[derive(Clone, Default)]
pub(crate) struct FloatSources {
    pub(crate) configured: Vec<Float>,
    pub(crate) access: Option<Access>,
}

impl FloatSources {
    /// Returns the floats that the access file sets for a node now.
    pub(crate) fn set_for(&self, node: NodeId) -> Vec<Float> {
        let Some(credentials) = self.access.as_ref().map(Access::now) else { return Vec::new() };
        credentials.settings_of(node).map_or_default(|settings| settings.floats.clone())
    }

    /// Returns the floats that are in force at this node, whose name is `me`.
    pub(crate) fn in_force(&self, me: NodeId) -> Vec<Float> {
        override_floats(&self.configured, &self.set_for(me))
    }
}

/// Returns the `newer` floats, and the `older` ones of all other units.
pub(crate) fn override_floats(older: &[Float], newer: &[Float]) -> Vec<Float> {
    let word = |float: &Float| UnitWord::of(float.account());
    let kept = older.iter().filter(|old| newer.iter().all(|new| word(new) != word(old)));
    newer.iter().chain(kept).cloned().collect()
}
