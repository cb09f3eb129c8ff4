//! Keeps a far peer that hangs from delaying every collection by its whole response time (S5).
//!
//! A sale may need several collections to get its money from a healthy site. So once a peer has missed its time, the
//! next collections give it only the shortest *straggler timeout* (`grace`), which is the time for which a proposer
//! with a majority waits for the remaining logs. Then it gets its time again, because it may only be slow.

use std::collections::BTreeMap;

use crate::types::NodeId;

/// Number of collections that do not wait for a silent peer: one brings the money of another site, and one is for a
/// giver that had promised before it gave.
const SKIPS: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct SilentPeers {
    /// The peers that get their whole response time in the current straggler timeout, and have not responded.
    awaited: Vec<NodeId>,
    skips_left: BTreeMap<NodeId, u32>,
}

impl SilentPeers {
    /// Returns those of the `missing` peers for whose response time a new straggler timeout lasts.
    pub(super) fn begin_grace(&mut self, missing: Vec<NodeId>) -> &[NodeId] {
        self.awaited.clear();
        for peer in missing {
            match self.skips_left.get_mut(&peer) {
                Some(left) if *left > 0 => *left -= 1,
                _ => self.awaited.push(peer),
            }
        }
        &self.awaited
    }

    /// Records that the straggler timeout has ended without some logs.
    pub(super) fn miss_grace(&mut self) {
        self.skips_left.extend(self.awaited.drain(..).map(|peer| (peer, SKIPS)));
    }

    /// Records that a peer has responded, however late.
    pub(super) fn hear(&mut self, peer: NodeId) {
        self.awaited.retain(|awaited| *awaited != peer);
        self.skips_left.remove(&peer);
    }
}
