//! Finds the approvals in an old store that the bank lacks (R16, R18, B4).

use std::collections::BTreeMap;
use std::time::Duration;

use super::rows::Loss;
use crate::cli::CommandFailure;
use crate::cli::commands::whole_chain::survivors::OpenStore;
use crate::client::{Client, ClientError};
use crate::ledger::{Bank, Change, Entry};
use crate::types::{Hash, Height, Incarnation, NodeId, Seq, UnitTable};

/// The part of an old store that the bank may lack: its log, and its blocks above the fork.
pub(super) struct OldStore {
    node: NodeId,
    incarnation: Incarnation,
    cluster: Hash,
    /// The last block of the store, or the fork if the bank was restored from a lower one.
    common: ChainEnd,
    /// True if the node had left the bank by that block.
    has_left: bool,
    pub(super) units: UnitTable,
    /// The entries of all nodes in the blocks above the fork, and new money.
    pub(super) settled: Vec<Loss>,
    pub(super) log: Vec<Loss>,
    /// The other changes in the blocks above the fork.
    pub(super) changes: Vec<Change>,
}

/// A height, and the watermarks there: the seq of each node's last entry in the blocks up to that height.
#[derive(Clone)]
pub(super) struct ChainEnd {
    pub(super) height: Height,
    watermarks: BTreeMap<NodeId, Seq>,
}

impl ChainEnd {
    pub(super) fn includes(&self, entry: &Entry) -> bool {
        self.watermarks.get(&entry.origin).is_some_and(|last| entry.seq <= *last)
    }
}

impl OldStore {
    /// Reads and verifies a store. `fork` is the last block that a restore has kept of its bank.
    pub(super) fn read(store: &mut OpenStore, fork: Option<Height>) -> Result<Self, CommandFailure> {
        let node = store.content.log.node;
        let mut bank = Bank::new(&store.content.genesis);
        let position = |bank: &Bank| ChainEnd { height: bank.height(), watermarks: bank.watermarks().clone() };
        let mut common = position(&bank);
        let mut has_left = false;
        let mut settled = Vec::new();
        let mut changes = Vec::new();
        while let Some(block) = store.next_block()? {
            let damage = |what| CommandFailure::damage(format!("{}: block {}: {what}", store.name(), block.height()));
            bank.advance(bank.check(&block).map_err(damage)?);
            if fork.is_none_or(|fork| block.height() <= fork) {
                common = position(&bank);
                has_left = bank.members().heirs().contains_key(&node);
            } else if let Some(Change::Supply(supply)) = block.change() {
                settled.push(Loss::Supply(*supply));
            } else {
                changes.extend(block.change().cloned());
                settled.extend(block.entries().map(|(entry, time_ms, details)| Loss::of(entry, time_ms, details)));
            }
        }
        let log = &store.content.log;
        let entries = log.entries.iter().zip(log.extras.times_ms());
        let log = entries.map(|(entry, time_ms)| Loss::of(*entry, time_ms, log.extras.details(entry.seq))).collect();
        let units = bank.units().clone();
        let incarnation = store.content.incarnation;
        let cluster = store.content.genesis.cluster();
        Ok(Self { node, incarnation, cluster, common, has_left, units, settled, log, changes })
    }

    /// Returns the block that has ended this store: it replaces or removes the node, or restores the bank. The entries
    /// that the result does not include are lost. Returns `None` if the bank still uses the store.
    pub(super) async fn end(&self, client: &Client, page_within: Duration) -> Result<Option<ChainEnd>, ClientError> {
        let mut position = self.common.clone();
        if self.has_left {
            return Ok(Some(position));
        }
        let mut pages = client.chain(None, position.height.next(), None, page_within);
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                position.height = block.height();
                let is_over = match block.change() {
                    Some(Change::Replace(change)) => change.node == self.node && change.incarnation != self.incarnation,
                    Some(Change::Remove(change)) => change.node == self.node,
                    Some(Change::Restore(change)) => change.earlier == self.cluster,
                    _ => false,
                };
                if is_over {
                    return Ok(Some(position));
                }
                position.watermarks.extend(block.runs().iter().map(|run| (run.origin, run.last())));
            }
        }
        Ok(None)
    }
}
