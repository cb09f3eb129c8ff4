//! The nodes of the bank and their stores, as blocks change them: a new store (R16), a new node (R17), a node that
//! leaves (R18), and the voters (V1).
//!
//! An *incarnation* identifies one store of a node. A *seq* numbers an entry in a home's log, and the *watermark* of a
//! home is its last settled seq. A *founder* is a node that the bank began with.
//!
//! A *horizon* is the last id that a lost store, or a node that left, may have decided. An *heir* takes over the
//! accounts of a node that leaves.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::text::{is_address, is_dial_out};
use crate::types::{Hasher, Height, Incarnation, NodeId, Seq, TransferId};

mod election;
mod restoration;
mod view;

pub use election::Election;
pub(crate) use restoration::ENDED_STORE;
use restoration::LastRestore;
pub use restoration::Restoration;
pub(crate) use view::{MemberObjection, View};

/// Number of seqs that a home skips when its store is replaced. Because of this gap, unsettled entries of the lost
/// store can never be settled, even if a node still offers them.
pub const SEQS_LEFT_OUT: u64 = 1_000_000_000;

/// A new store for a node that lost its old one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Replacement {
    /// The node that lost it.
    pub node: NodeId,
    /// The incarnation of the new store.
    pub incarnation: Incarnation,
    /// The home never executes ids up to this one, unless a block contains them.
    pub horizon: TransferId,
    /// The stores of all nodes that the proposer knows. Used only for nodes whose store no block names yet.
    pub known: BTreeMap<NodeId, Incarnation>,
}

impl Replacement {
    /// Creates the change that gives `node` a new store.
    pub fn new(
        node: NodeId,
        incarnation: Incarnation,
        horizon: TransferId,
        known: BTreeMap<NodeId, Incarnation>,
    ) -> Self {
        Self { node, incarnation, horizon, known }
    }

    /// Returns an upper bound for the length of the encoded change.
    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        bytes_bound(self.node, &self.known)
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text("replace").text(self.node.as_str()).number(self.incarnation.0).bytes(&self.horizon.to_bytes());
        hash_stores(&self.known, hasher);
    }
}

/// A new node that takes part from the next block on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Addition {
    /// The new node.
    pub node: NodeId,
    /// The incarnation of its store.
    pub incarnation: Incarnation,
    /// The stores of all nodes that the proposer knows, as in a [`Replacement`].
    pub known: BTreeMap<NodeId, Incarnation>,
    /// The address at which the node accepts its peers. Only a bank with named voters records it (V6).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

impl Addition {
    /// Creates the change that adds `node` with its store.
    pub fn new(node: NodeId, incarnation: Incarnation, known: BTreeMap<NodeId, Incarnation>) -> Self {
        Self { node, incarnation, known, address: None }
    }

    /// Sets the address at which the node accepts its peers.
    #[must_use]
    pub fn at(self, address: Option<String>) -> Self {
        Self { address, ..self }
    }

    pub(in crate::ledger) fn is_well_formed(&self) -> bool {
        self.address.as_deref().is_none_or(is_address)
    }

    /// Returns an upper bound for the length of the encoded change.
    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        bytes_bound(self.node, &self.known) + self.address.as_ref().map_or(0, |address| address.len() + 16)
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text("add").text(self.node.as_str()).number(self.incarnation.0);
        hash_stores(&self.known, hasher);
        if let Some(address) = &self.address {
            hasher.text(address);
        }
    }
}

/// A node leaves the bank, and another one is the home of its accounts from the next block on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Removal {
    /// The node that leaves.
    pub node: NodeId,
    /// The node that takes over its accounts.
    pub heir: NodeId,
    /// The new home never executes ids of these accounts up to this one, unless a block contains them.
    pub horizon: TransferId,
    /// The stores of all nodes that the proposer knows, as in a [`Replacement`].
    pub known: BTreeMap<NodeId, Incarnation>,
}

impl Removal {
    /// Creates the change that removes `node`. `heir` takes over its accounts.
    pub fn new(node: NodeId, heir: NodeId, horizon: TransferId, known: BTreeMap<NodeId, Incarnation>) -> Self {
        Self { node, heir, horizon, known }
    }

    /// Returns an upper bound for the length of the encoded change.
    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        bytes_bound(self.node, &self.known) + self.heir.as_str().len()
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text("remove").text(self.node.as_str()).text(self.heir.as_str()).bytes(&self.horizon.to_bytes());
        hash_stores(&self.known, hasher);
    }
}

fn bytes_bound(node: NodeId, known: &BTreeMap<NodeId, Incarnation>) -> usize {
    known.keys().map(|node| node.as_str().len() + 16).sum::<usize>() + node.as_str().len() + 96
}

fn hash_stores(stores: &BTreeMap<NodeId, Incarnation>, hasher: &mut Hasher) {
    hasher.number(stores.len() as u64);
    for (node, incarnation) in stores {
        hasher.text(node.as_str()).number(incarnation.0);
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero(seq: &Seq) -> bool {
    *seq == Seq(0)
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_founder(joined: &Height) -> bool {
    *joined == Height(0)
}

fn has_no_nodes<T>(by_node: &IgnoredInEq<BTreeMap<NodeId, T>>) -> bool {
    by_node.0.is_empty()
}

/// The store of one node, as the chain records it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// The incarnation of the store.
    pub incarnation: Incarnation,
    /// Height of the block that introduced this store, or 0 if the node began with it.
    pub since: Height,
    /// Height of the block that added the node, or 0 for a founder.
    #[serde(default, skip_serializing_if = "is_founder")]
    pub joined: Height,
    /// The last settled seq of the node's earlier stores. Their later approvals are lost.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost_after: Seq,
    /// The node executes ids up to this one only to repeat an approval of a lost store (R19).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<TransferId>,
    /// The node's earlier stores.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub before: BTreeSet<Incarnation>,
    /// The [`Addition::address`] of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

impl Member {
    fn new(incarnation: Incarnation) -> Self {
        Self {
            incarnation,
            since: Height::default(),
            joined: Height::default(),
            lost_after: Seq::default(),
            horizon: None,
            before: BTreeSet::new(),
            address: None,
        }
    }

    fn has_or_had(&self, incarnation: Incarnation) -> bool {
        self.incarnation == incarnation || self.before.contains(&incarnation)
    }
}

/// The height of the last change of the members, while there was none since the genesis or the last restore. No change
/// has this height, because it is that of the genesis.
const UNCHANGED: Height = Height(0);

/// The nodes and their stores, as the chain records them. Empty until the first change of members, which records all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members {
    /// Height of the last change, or [`UNCHANGED`].
    changed: Height,
    nodes: BTreeMap<NodeId, Member>,
    /// The node that was added last, if the bank has had an even number of nodes since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voteless: Option<NodeId>,
    /// The new home of the accounts of each node that has left.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    heirs: BTreeMap<NodeId, Heir>,
    /// The voters. Empty until a block names them (V1).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    voters: BTreeSet<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored: Option<LastRestore>,
    /// The heights at which nodes have left a bank with named voters. Checkpoints of earlier releases lack them.
    #[serde(default, skip_serializing_if = "has_no_nodes")]
    left_at: IgnoredInEq<BTreeMap<NodeId, Height>>,
    /// Whether a node was a shop when it left, or when a restore ended its store. Earlier releases did not record that.
    #[serde(default, skip_serializing_if = "has_no_nodes")]
    was_shop: IgnoredInEq<BTreeMap<NodeId, bool>>,
}

/// The new home of the accounts of a node that has left (R18).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Heir {
    /// The new home.
    pub node: NodeId,
    /// The heir decides only about ids above this one. Only the earlier homes know the outcomes of the others.
    pub above: TransferId,
}

impl Members {
    /// Returns the height of the last change, or 0 if there was none since the genesis or the last restore.
    pub fn changed(&self) -> Height {
        self.changed
    }

    /// Returns the nodes whose stores the chain names.
    pub fn nodes(&self) -> &BTreeMap<NodeId, Member> {
        &self.nodes
    }

    /// Returns the store of a node, if the chain names it.
    pub fn store_of(&self, node: NodeId) -> Option<Incarnation> {
        if self.has_unnamed_store(node) {
            return None;
        }
        self.nodes.get(&node).map(|member| member.incarnation)
    }

    /// Returns the [`Member::horizon`] of a node.
    pub fn horizon_of(&self, node: NodeId) -> Option<TransferId> {
        self.nodes.get(&node)?.horizon
    }

    /// Returns the last id that a lost store may have approved for the accounts that a node serves now (R19).
    pub(crate) fn lost_up_to(&self, node: NodeId) -> Option<TransferId> {
        // A node that has left in order names an id that it has seen. Any other horizon ends a millisecond (R18).
        let is_estimated = |id: &TransferId| *id == TransferId::from_parts(id.unix_ms(), u128::MAX);
        let inherited = self.heirs.iter().filter(|(_, heir)| heir.node == node);
        let horizons = inherited.map(|(left, heir)| Some(heir.above).filter(is_estimated).max(self.horizon_of(*left)));
        horizons.fold(self.horizon_of(node), Ord::max)
    }

    /// Returns the height at which a node joined the bank, or 0 for a founder.
    pub fn joined(&self, node: NodeId) -> Height {
        self.nodes.get(&node).map_or(Height(0), |member| member.joined)
    }

    /// Returns the nodes that are not founders.
    pub fn added(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.iter().filter(|(_, member)| member.joined > Height(0)).map(|(node, _)| *node)
    }

    /// Returns the node without a vote, if there is one: the last one that was added, while the number of nodes is
    /// even. With its vote, a majority would need one more node and tolerate no more failures (R17). `None` once the
    /// [`Members::voters`] are named.
    pub fn voteless(&self) -> Option<NodeId> {
        self.voteless
    }

    /// Returns the new home for each node that has left (R18).
    pub fn heirs(&self) -> &BTreeMap<NodeId, Heir> {
        &self.heirs
    }

    /// Returns the last block that a node may get, if it has left a bank with named voters (T5).
    pub(crate) fn last_block_for(&self, node: NodeId) -> Option<Height> {
        self.voters().and(self.heirs.get(&node))?;
        Some(self.left_at.0.get(&node).copied().unwrap_or(self.changed))
    }

    /// Returns true if a node has left the bank as a shop, whose server may have been stolen (T6).
    pub(crate) fn is_removed_shop(&self, node: NodeId) -> bool {
        self.heirs.contains_key(&node) && self.has_ended_as_shop(node)
    }

    /// Returns true if a node was a shop when it left, or when a restore ended its store.
    fn has_ended_as_shop(&self, node: NodeId) -> bool {
        // Without a record, a shop is known by dialling out, as each invited one does.
        let dials_out = || self.nodes.get(&node).and_then(|member| member.address.as_deref()).is_some_and(is_dial_out);
        self.was_shop.0.get(&node).copied().unwrap_or_else(dials_out)
    }

    fn is_shop(&self, node: NodeId) -> bool {
        self.voters().is_some_and(|voters| !voters.contains(&node))
    }

    /// Returns the present home of the accounts named `...@node`: the node itself, or its heir if it has left.
    #[inline]
    pub fn home_of(&self, node: NodeId) -> NodeId {
        if self.heirs.is_empty() { node } else { self.heirs.get(&node).map_or(node, |heir| heir.node) }
    }

    /// Returns true if node `me` connects to this peer, and false if it waits for the peer's connection.
    ///
    /// The node that joined later connects. If both joined together, the one with the smaller name does. A node that
    /// does not belong to the bank yet connects to all.
    pub fn dials(&self, me: NodeId, peer: NodeId, belongs: bool) -> bool {
        match (belongs, self.joined(me), self.joined(peer)) {
            (false, ..) => true,
            (true, own, other) => own > other || (own == other && me < peer),
        }
    }

    /// Returns true if the bank still has the nodes and stores with which it began.
    pub(in crate::ledger) fn is_first(&self) -> bool {
        self.changed == UNCHANGED && self.restored.is_none()
    }

    /// Returns the number of skipped seqs of all nodes together.
    pub(in crate::ledger) fn skipped_seqs(&self) -> u64 {
        let replaced = self.nodes.values().map(|member| member.before.len() as u64);
        let restored = self.restored.as_ref().map_or(0, |restored| restored.skipped_seqs);
        replaced.fold(restored, |sum, replaced| sum.saturating_add(replaced.saturating_mul(SEQS_LEFT_OUT)))
    }

    /// Returns a copy for a change at `height`. Nodes without a recorded store get theirs from `known`.
    fn with_known_stores(&self, known: &BTreeMap<NodeId, Incarnation>, height: Height) -> Self {
        let mut next = Self { changed: height, ..self.clone() };
        for (node, incarnation) in known {
            let member = next.nodes.entry(*node).or_insert_with(|| Member::new(*incarnation));
            if self.has_unnamed_store(*node) {
                member.incarnation = *incarnation;
            }
        }
        next
    }

    /// Returns `self`, or `None` if any node has or had this store. This keeps an old disk from rejoining.
    fn unless_used(self, store: Incarnation) -> Option<Self> {
        (!self.nodes.values().any(|member| member.has_or_had(store))).then_some(self)
    }

    /// Returns the nodes after an addition at `height`. `nodes` is their number before. Returns `None` if any node has
    /// or had the new store.
    pub(crate) fn after_addition(&self, change: &Addition, height: Height, nodes: usize) -> Option<Self> {
        let mut next = self.with_known_stores(&change.known, height).unless_used(change.incarnation)?;
        next.record_addition(change, height);
        next.voteless = (self.voters.is_empty() && (nodes + 1).is_multiple_of(2)).then_some(change.node);
        Some(next)
    }

    /// Records the new node of an addition that has passed its checks.
    pub(crate) fn record_addition(&mut self, change: &Addition, height: Height) {
        let address = change.address.clone();
        let member = Member { since: height, joined: height, address, ..Member::new(change.incarnation) };
        self.nodes.insert(change.node, member);
        self.changed = height;
    }

    /// Returns the nodes after one has left at `height`.
    ///
    /// If the voters are named, nobody gets a vote (V1). Otherwise all remaining nodes have one. If one had none
    /// before, their number is odd now. Otherwise it is even, and a majority is as large as before.
    pub(crate) fn after_removal(&self, change: &Removal, height: Height) -> Self {
        let mut next = self.with_known_stores(&change.known, height);
        next.voteless = None;
        next.voters.remove(&change.node);
        next.left_at.0.extend(self.voters().map(|_| (change.node, height)));

        // A voter that has not come back after a restore has never served as a shop.
        let has_ended = self.nodes.get(&change.node).is_some_and(|member| member.incarnation == ENDED_STORE);
        if !has_ended || !self.was_shop.0.contains_key(&change.node) {
            next.was_shop.0.insert(change.node, self.is_shop(change.node));
        }

        let node = change.heir;
        let above = change.horizon;
        next.heirs.insert(change.node, Heir { node, above });
        // The heir also gets the accounts that the node had inherited itself.
        for heir in next.heirs.values_mut().filter(|heir| heir.node == change.node) {
            *heir = Heir { node, above: above.max(heir.above) };
        }
        next
    }

    /// Returns the nodes after a store is replaced at `height`. `lost_after` is its node's watermark. Returns `None` if
    /// any node has or had the new store.
    pub(crate) fn after(&self, change: &Replacement, height: Height, lost_after: Seq) -> Option<Self> {
        let mut next = self.with_known_stores(&change.known, height).unless_used(change.incarnation)?;
        let before = next.nodes.remove(&change.node);

        // The seqs that a restore has skipped were no entries.
        let lost_after = match &before {
            Some(member) if self.restored.is_some() && watermark_after(member.lost_after) == lost_after => {
                member.lost_after
            }
            _ => lost_after,
        };

        // If no node knows the incarnation of the lost store, 0 stands for it.
        let mut ended = before.as_ref().map_or_else(|| [Incarnation(0)].into(), |member| member.before.clone());
        let joined = self.joined(change.node);
        let address = before.as_ref().and_then(|member| member.address.clone());
        ended.extend(before.map(|member| member.incarnation));
        let incarnation = change.incarnation;
        let horizon = Some(change.horizon);
        let member = Member { incarnation, since: height, joined, lost_after, horizon, before: ended, address };
        next.nodes.insert(change.node, member);
        Some(next)
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.number(self.changed.0).number(self.nodes.len() as u64);
        for (node, Member { incarnation, since, joined, lost_after, horizon, before, address }) in &self.nodes {
            hasher.text(node.as_str()).number(incarnation.0).number(since.0).number(joined.0).number(lost_after.0);
            hasher.bytes(horizon.map(TransferId::to_bytes).as_ref().map_or(&[], |id| &id[..]));
            hasher.number(before.len() as u64);
            for incarnation in before {
                hasher.number(incarnation.0);
            }
            if let Some(address) = address {
                hasher.text("at").text(address);
            }
        }

        // Later features add to the hash only when they are used, so that older chains keep their hashes.
        if let Some(lineage) = self.lineage() {
            hasher.text("restored").hash(&lineage.cluster());
        }
        if !self.heirs.is_empty() {
            hasher.number(self.heirs.len() as u64);
            for (node, heir) in &self.heirs {
                hasher.text(node.as_str()).text(heir.node.as_str()).bytes(&heir.above.to_bytes());
            }
        }
        if let Some(voters) = self.voters() {
            election::hash_voters(voters, hasher);
        }
    }
}

/// Returns the watermark with which a home continues after it got a new store at `replaced_at`.
pub(crate) const fn watermark_after(replaced_at: Seq) -> Seq {
    Seq(replaced_at.0.saturating_add(SEQS_LEFT_OUT))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        name.parse().unwrap()
    }

    fn replace(name: &str, incarnation: u64, known: &[(&str, u64)]) -> Replacement {
        let known = known.iter().map(|(name, incarnation)| (node(name), Incarnation(*incarnation))).collect();
        Replacement::new(node(name), Incarnation(incarnation), 7.into(), known)
    }

    #[test]
    fn the_first_change_records_all_stores_and_later_changes_only_their_own() {
        let first =
            Members::default().after(&replace("C", 4, &[("A", 1), ("B", 2), ("C", 3)]), Height(9), Seq(3)).unwrap();
        assert_eq!((first.changed(), first.skipped_seqs()), (Height(9), SEQS_LEFT_OUT));
        let stores = ["A", "B", "C", "D"].map(|name| first.store_of(node(name)).map(|incarnation| incarnation.0));
        assert_eq!(stores, [Some(1), Some(2), Some(4), None]);
        let second = first.after(&replace("B", 5, &[("A", 77), ("C", 78)]), Height(12), Seq(5)).unwrap();
        assert_eq!(second.store_of(node("A")), Some(Incarnation(1)), "the chain knows better");
        assert_eq!(second.skipped_seqs(), 2 * SEQS_LEFT_OUT);
        assert_eq!((second.nodes()[&node("B")].since, second.nodes()[&node("C")].since), (Height(12), Height(9)));
    }

    #[test]
    fn a_node_is_added_once_with_a_store_of_its_own() {
        let add = |name: &str, store: u64| {
            Addition::new(node(name), Incarnation(store), [(node("A"), Incarnation(1))].into())
        };
        let with_d = Members::default().after_addition(&add("D", 4), Height(9), 3).unwrap();
        assert_eq!((with_d.joined(node("D")), with_d.joined(node("A"))), (Height(9), Height(0)));
        assert_eq!(with_d.after_addition(&add("E", 4), Height(10), 4), None);
        let with_e = with_d.after_addition(&add("E", 5), Height(10), 4).unwrap();
        let replaced = with_e.after(&replace("D", 6, &[]), Height(11), Seq(3)).unwrap();
        assert_eq!((replaced.joined(node("D")), replaced.voteless()), (Height(9), None));
        assert_eq!(with_d.voteless(), Some(node("D")));
        let dials = |me, peer| replaced.dials(node(me), node(peer), true);
        assert!(dials("A", "B") && !dials("B", "A") && dials("D", "A") && !dials("A", "D") && dials("E", "D"));
        assert!(replaced.dials(node("F"), node("E"), false));
    }

    #[test]
    fn accounts_pass_to_the_next_heir_when_their_heir_leaves_too() {
        let remove = |name: &str, heir: &str, horizon: u128| {
            Removal::new(node(name), node(heir), horizon.into(), BTreeMap::new())
        };
        let without_c = Members::default().after_removal(&remove("C", "B", 7), Height(9));
        assert_eq!((without_c.home_of(node("C")), without_c.home_of(node("A"))), (node("B"), node("A")));
        let without_b = without_c.after_removal(&remove("B", "A", 9), Height(10));
        assert_eq!(["A", "B", "C"].map(|name| without_b.home_of(node(name))), [node("A"); 3]);
        assert_eq!(without_b.heirs()[&node("C")].above, 9.into(), "B had decided for its accounts, too");
    }

    #[test]
    fn t6_only_a_node_without_a_vote_leaves_as_a_shop() {
        let remove = |members: &Members, name: &str| {
            members.after_removal(&Removal::new(node(name), node("A"), 7.into(), BTreeMap::new()), Height(20))
        };
        let mut members = Members::default();
        for (name, store) in [("early", 4), ("voter", 5), ("shop", 6)] {
            let address = (name == "shop").then(|| "shop:dials-out".to_owned());
            let addition = Addition::new(node(name), Incarnation(store), BTreeMap::new()).at(address);
            members.record_addition(&addition, Height(store));
        }
        members = remove(&members, "early");
        members.voters = ["A", "B", "voter"].map(node).into();
        assert!(!members.is_removed_shop(node("shop")));

        let names = ["early", "voter", "B", "shop", "C"];
        members = names[1..].iter().fold(members, |members, name| remove(&members, name));
        assert_eq!(names.map(|name| members.is_removed_shop(node(name))), [false, false, false, true, true]);

        members.was_shop.0.clear();
        let by_older_checkpoint = names.map(|name| members.is_removed_shop(node(name)));
        assert_eq!(by_older_checkpoint, [false, false, false, true, false]);
    }

    #[test]
    fn a_store_that_any_node_has_used_cannot_be_used_again() {
        let known = &[("A", 1), ("C", 3)];
        let members = Members::default().after(&replace("C", 4, known), Height(9), Seq(3)).unwrap();
        for used in [1, 3, 4] {
            assert_eq!(members.after(&replace("C", used, &[]), Height(10), Seq(3)), None, "{used}");
        }
        assert_eq!(Members::default().after(&replace("C", 3, known), Height(9), Seq(3)), None, "it has that one");
    }
}
