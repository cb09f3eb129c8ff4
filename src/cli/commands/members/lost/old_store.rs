//! Finds the approvals in an old store that the bank lacks (R16, R18, B4).

use std::time::Duration;

use crate::cli::Failure;
use crate::cli::commands::survivors::OpenStore;
use crate::client::{Client, ClientError};
use crate::ledger::{Bank, Change, Details, Entry, Run};
use crate::types::{Hash, Height, Incarnation, NodeId, Seq};

/// The approvals of a store that come after the last block which the bank is known to have, too.
pub(super) struct OldStore {
    node: NodeId,
    incarnation: Incarnation,
    cluster: Hash,
    common: CommonBlock,
    pub(super) entries: Vec<(Entry, Option<Details>)>,
}

/// The last block of the store, or the fork if the bank was restored from a lower one.
struct CommonBlock {
    height: Height,
    /// The last entry of the node up to this block.
    watermark: Seq,
    has_left: bool,
}

impl CommonBlock {
    fn of(node: NodeId, bank: &Bank) -> Self {
        let has_left = bank.members().heirs().contains_key(&node);
        Self { height: bank.height(), watermark: bank.watermark(node), has_left }
    }
}

impl OldStore {
    /// Reads and verifies a store. `fork` is the last block that a restore has kept of its bank.
    pub(super) fn read(store: &mut OpenStore, fork: Option<Height>) -> Result<Self, Failure> {
        let (node, mut bank) = (store.content.log.node, Bank::new(&store.content.genesis));
        let (mut common, mut entries) = (CommonBlock::of(node, &bank), Vec::new());
        while let Some(block) = store.next_block()? {
            let damage = |what| Failure::damage(format!("{}: block {}: {what}", store.name(), block.height()));
            bank.advance(bank.check(&block).map_err(damage)?);
            if fork.is_none_or(|fork| block.height() <= fork) {
                common = CommonBlock::of(node, &bank);
            } else {
                let own = block.entries().filter(|(entry, ..)| entry.origin == node);
                entries.extend(own.map(|(entry, _, details)| (entry, details.cloned())));
            }
        }
        let log = &store.content.log;
        entries.extend(log.entries.iter().map(|entry| (*entry, log.extras.details(entry.seq).cloned())));
        // Homes move money between the shares of an account by themselves. Such a loss needs no repetition: the money
        // is still on the account.
        entries.retain(|(entry, _)| !bank.is_within_a_purse(&entry.operation.action));
        let (incarnation, cluster) = (store.content.incarnation, store.content.genesis.cluster());
        Ok(Self { node, incarnation, cluster, common, entries })
    }

    /// Returns the last entry of the node that was settled before this store ended. Later approvals in the store are
    /// lost. Returns `None` if the bank still uses the store.
    pub(super) async fn lost_after(&self, client: &Client, page_within: Duration) -> Result<Option<Seq>, ClientError> {
        let mut last = self.common.watermark;
        if self.common.has_left {
            return Ok(Some(last));
        }
        let mut pages = client.chain(None, self.common.height.next(), None, page_within);
        while let Some(blocks) = pages.next().await? {
            for block in blocks {
                let is_over = match block.change() {
                    Some(Change::Replace(change)) => change.node == self.node && change.incarnation != self.incarnation,
                    Some(Change::Remove(change)) => change.node == self.node,
                    Some(Change::Restore(change)) => change.earlier == self.cluster,
                    _ => false,
                };
                if is_over {
                    return Ok(Some(last));
                }
                last = block.run_of(self.node).map_or(last, Run::last);
            }
        }
        Ok(None)
    }
}
