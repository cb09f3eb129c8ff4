//! Replaces damaged blocks of this node's store by copies from its peers, which are asked in turn.

use std::time::Duration;

use crate::paxos::{BlocksRequest, BlocksResponse};
use crate::store::DamagedBlocks;
use crate::types::{Height, NodeId};

/// Time between two requests while a block is damaged.
pub(super) const REPAIR_INTERVAL: Duration = Duration::from_secs(5);

/// The damaged blocks, and the height that a peer was asked for.
#[derive(Default)]
pub(super) struct BlockRepair {
    pub(super) damaged: DamagedBlocks,
    asked: Option<Height>,
    turn: usize,
}

impl BlockRepair {
    /// Returns the next request and the peer to send it to, or `None` if no block is damaged.
    pub(super) fn next_request(&mut self, peers: &[NodeId]) -> Option<(NodeId, BlocksRequest)> {
        self.asked = self.damaged.next();
        let height = self.asked?;
        if peers.is_empty() {
            return None;
        }
        let peer = peers[self.turn % peers.len()];
        self.turn += 1;
        Some((peer, BlocksRequest { from: height, to: height }))
    }

    /// Uses the response if it contains the requested block. Returns false if it does not.
    pub(super) fn try_repair_from(&mut self, response: &BlocksResponse) -> bool {
        let [block] = &response.blocks[..] else { return false };
        if self.asked.take_if(|height| *height == block.height()).is_none() {
            return false;
        }
        // The store checks that the copy is correct.
        if let Ok(block) = block.block() {
            self.damaged.offer(block);
        }
        true
    }
}
