//! The restore block, which ends all stores of a lost bank (B1 to B3).
//!
//! Its voters are the *founders* of the restored bank: like those of a genesis, they admit each other, and the next
//! change of the members records their stores. Every other node counts as having lost its store.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Member, Members, SEQS_LEFT_OUT, UNCHANGED};
use crate::ledger::chain::lineage::{Fork, Lineage};
use crate::types::{Hash, Hasher, Height, Incarnation, NodeId, Seq, TransferId};

/// The incarnation of a member whose store a restore has ended, until a block records its new store. The block format
/// requires an incarnation for each member, and no real store has this one.
pub(crate) const ENDED_STORE: Incarnation = Incarnation(0);

/// A lost bank continues under a new cluster id, which is the hash of the block with this change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Restoration {
    /// The cluster id of the lost bank.
    pub earlier: Hash,
    /// The last block that the lost bank is known to have settled.
    pub fork: Height,
    /// All nodes of the bank. Their stores end here.
    pub nodes: BTreeSet<NodeId>,
    /// The nodes that vote from the next block on.
    pub voters: BTreeSet<NodeId>,
    /// Homes execute ids up to this one only to repeat an approval of a lost store (R19).
    pub horizon: TransferId,
    /// A random number, so that two restores of one backup are two banks.
    pub random: u64,
}

impl Restoration {
    /// Returns an upper bound for the length of the encoded change.
    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        self.nodes.iter().chain(&self.voters).map(|node| node.as_str().len() + 2).sum::<usize>() + 192
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text("restore").hash(&self.earlier).number(self.fork.0);
        for nodes in [&self.nodes, &self.voters] {
            hasher.number(nodes.len() as u64);
            for node in nodes {
                hasher.text(node.as_str());
            }
        }
        hasher.bytes(&self.horizon.to_bytes()).number(self.random);
    }
}

/// The state that the last restore block has left.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct LastRestore {
    lineage: Lineage,
    founders: BTreeSet<NodeId>,
    /// Number of seqs that all nodes have skipped up to that block, and with it.
    pub(super) skipped_seqs: u64,
}

impl Members {
    /// Returns the cluster ids of the bank, or `None` if it was never restored.
    pub fn lineage(&self) -> Option<&Lineage> {
        self.restored.as_ref().map(|restored| &restored.lineage)
    }

    /// Returns the voters of the last restore block.
    pub(crate) fn restored_founders(&self) -> Option<&BTreeSet<NodeId>> {
        self.restored.as_ref().map(|restored| &restored.founders)
    }

    /// Returns the nodes that begin a restored bank, until a block changes its members.
    pub(crate) fn founders_after_restore(&self) -> Option<&BTreeSet<NodeId>> {
        if self.changed == UNCHANGED { self.restored_founders() } else { None }
    }

    /// Returns the shops that have not been admitted again since a restore.
    pub(in crate::ledger) fn shops_away_since_restore(&self) -> impl Iterator<Item = NodeId> {
        let ended = self.nodes.iter().filter(|(_, member)| member.incarnation == ENDED_STORE).map(|(node, _)| *node);
        ended.filter(|node| !self.heirs.contains_key(node) && self.has_ended_as_shop(*node))
    }

    /// Returns true if the node has begun a restored bank with a store that no block names yet.
    pub(super) fn has_unnamed_store(&self, node: NodeId) -> bool {
        let is_founder = self.restored_founders().is_some_and(|founders| founders.contains(&node));
        is_founder && self.nodes.get(&node).is_some_and(|member| member.incarnation == ENDED_STORE)
    }

    /// Returns the members after the restore block at `height`, whose hash is `cluster`.
    pub(in crate::ledger) fn after_restore(
        &self,
        change: &Restoration,
        height: Height,
        cluster: Hash,
        watermarks: &BTreeMap<NodeId, Seq>,
    ) -> Self {
        let mut earlier = self.lineage().map_or_else(Vec::new, |lineage| lineage.earlier().to_vec());
        earlier.push(Fork { cluster: change.earlier, height: change.fork });
        let skipped_seqs = self.skipped_seqs().saturating_add(change.nodes.len() as u64 * SEQS_LEFT_OUT);
        let lineage = Lineage::new(cluster, earlier);
        let founders = change.voters.clone();
        let restored = Some(LastRestore { lineage, founders, skipped_seqs });

        // Changes of the members count from this block on, as they do from a genesis (B3).
        let mut next =
            Self { changed: UNCHANGED, restored, voters: change.voters.clone(), voteless: None, ..self.clone() };

        for (node, watermark) in watermarks {
            if !self.heirs.contains_key(node) {
                next.was_shop.0.insert(*node, self.is_shop(*node));
            }

            let member = next.nodes.entry(*node).or_insert_with(|| Member::new(ENDED_STORE));
            member.incarnation = ENDED_STORE;

            // The earlier stores need not be remembered, because they have another cluster id.
            member.before = BTreeSet::new();
            member.lost_after = *watermark;
            member.since = if change.voters.contains(node) { height } else { member.joined };
            member.horizon = member.horizon.max(Some(change.horizon));
        }
        next
    }
}
