//! Checks whether a node can join, leave or continue with a new store (R16, R17, R18), and whether nodes can be
//! named as voters (V1), from what one node sees.
//!
//! An *incarnation* identifies one store of a node. An *heir* takes over the accounts of a node that leaves.

use std::collections::{BTreeMap, BTreeSet};

use super::{Election, Members};
use crate::ledger::SiteAllowance;
use crate::ledger::entries::level::LEVEL_NEWEST;
use crate::types::{Incarnation, NodeId};

/// The nodes of the bank, as one of them sees them.
pub(crate) struct View<'a> {
    pub(crate) me: NodeId,
    /// The nodes that belong to the bank.
    pub(crate) nodes: BTreeSet<NodeId>,
    pub(crate) members: &'a Members,
    /// The peers that are connected.
    pub(crate) up: &'a BTreeSet<NodeId>,
    /// Nodes that recently connected with a store that the bank does not know.
    pub(crate) newcomers: BTreeMap<NodeId, Incarnation>,
    /// Sites that accept no peers.
    pub(crate) dialling_out: BTreeSet<NodeId>,
    pub(crate) limited: BTreeMap<NodeId, SiteAllowance>,
}

/// Why a node cannot be added, removed or given a new store, or why voters cannot be named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberObjection {
    /// The bank has this node already.
    Belongs,
    HasLeft,
    /// The bank has the largest number of nodes.
    Full,
    /// The new node has not connected with this store recently.
    NotSeen,
    /// The bank does not have this node.
    Unknown(NodeId),
    OwnHeir,
    /// The node runs, so it can leave by itself and lose nothing.
    Runs,
    HeirAway(NodeId),
    /// The stores of these nodes are lost, and the others are no majority.
    MajorityLost(Vec<NodeId>),
    /// A node can only give its peers a new store, and not itself.
    NoPeer,
    /// The node is connected with its old store.
    HasItsStore,
    /// The node had this store before.
    OldStore,
    NoNewStore,
    LastVoter,
    /// The number of voters is not 1, 3, 5 or 7.
    VoterCount(usize),
    /// This node would vote, and accepts no peers (D2).
    DialsOut(NodeId),
    /// This limited site would be a voter or an heir (T1).
    Limited(NodeId),
    /// Approvals of the site wait for its limits, and would be lost (T3).
    EntriesWait,
    /// The node that is to be shut out has a vote.
    Votes,
    /// These new voters are not connected, and the others are no majority.
    VotersAway(Vec<NodeId>),
}

/// Returns the first objection whose condition is true.
fn first_objection<const N: usize>(objections: [(bool, MemberObjection); N]) -> Result<(), MemberObjection> {
    objections.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, objection)| Err(objection))
}

impl View<'_> {
    /// Checks whether a node can join with this store.
    pub(crate) fn may_add(&self, node: NodeId, store: Incarnation) -> Result<(), MemberObjection> {
        first_objection([
            (self.nodes.contains(&node), MemberObjection::Belongs),
            (self.members.heirs().contains_key(&node), MemberObjection::HasLeft),
            (!self.members.has_room(self.nodes.len(), LEVEL_NEWEST), MemberObjection::Full),
            (self.newcomers.get(&node) != Some(&store), MemberObjection::NotSeen),
        ])
    }

    /// Checks whether a node can leave, and `heir` take over its accounts. The node is this one, or one that is off for
    /// good.
    pub(crate) fn may_remove(&self, node: NodeId, heir: NodeId) -> Result<(), MemberObjection> {
        self.may_leave(node, heir, self.up.contains(&node))?;
        first_objection([(self.limited.get(&node).is_some_and(|site| site.waiting > 0), MemberObjection::EntriesWait)])
    }

    /// Like [`View::may_remove`], for a stolen site, which may run (T5).
    pub(crate) fn may_shut_out(&self, node: NodeId, heir: NodeId) -> Result<(), MemberObjection> {
        self.may_leave(node, heir, false)?;
        first_objection([(self.members.voters().is_none_or(|voters| voters.contains(&node)), MemberObjection::Votes)])
    }

    fn may_leave(&self, node: NodeId, heir: NodeId, runs: bool) -> Result<(), MemberObjection> {
        let lost = if node == self.me { None } else { self.lost_majority(node) };
        first_objection([
            (!self.nodes.contains(&node), MemberObjection::Unknown(node)),
            (!self.nodes.contains(&heir), MemberObjection::Unknown(heir)),
            (node == heir, MemberObjection::OwnHeir),
            (self.members.is_last_voter(node), MemberObjection::LastVoter),
            (self.limited.contains_key(&heir), MemberObjection::Limited(heir)),
            (runs, MemberObjection::Runs),
            (heir != self.me && !self.up.contains(&heir), MemberObjection::HeirAway(heir)),
            (lost.is_some(), MemberObjection::MajorityLost(lost.unwrap_or_default())),
        ])
    }

    /// Checks whether a node can continue with this new store.
    pub(crate) fn may_replace(&self, node: NodeId, store: Incarnation) -> Result<(), MemberObjection> {
        let lost = self.lost_majority(node);
        first_objection([
            (self.members.heirs().contains_key(&node), MemberObjection::HasLeft),
            (node == self.me || !self.nodes.contains(&node), MemberObjection::NoPeer),
            (self.up.contains(&node), MemberObjection::HasItsStore),
            (self.members.nodes().values().any(|member| member.before.contains(&store)), MemberObjection::OldStore),
            (self.newcomers.get(&node) != Some(&store), MemberObjection::NoNewStore),
            (lost.is_some(), MemberObjection::MajorityLost(lost.unwrap_or_default())),
        ])
    }

    /// Checks whether these nodes can become the voters.
    pub(crate) fn may_elect(&self, election: &Election) -> Result<(), MemberObjection> {
        let voters = &election.voters;
        if let Some(stranger) = voters.difference(&self.nodes).next() {
            return Err(MemberObjection::Unknown(*stranger));
        }
        if let Some(site) = voters.iter().find(|voter| self.limited.contains_key(voter)) {
            return Err(MemberObjection::Limited(*site));
        }
        if let Some(shop) = voters.intersection(&self.dialling_out).next() {
            return Err(MemberObjection::DialsOut(*shop));
        }
        let (present, away): (Vec<NodeId>, Vec<NodeId>) =
            voters.iter().partition(|voter| **voter == self.me || self.up.contains(*voter));
        first_objection([
            (!Election::is_valid_count(voters.len()), MemberObjection::VoterCount(voters.len())),
            (!election.has_majority_among(&present), MemberObjection::VotersAway(away)),
        ])
    }

    /// Returns the voters whose stores are lost, `node` included, if the remaining ones are no majority.
    fn lost_majority(&self, node: NodeId) -> Option<Vec<NodeId>> {
        let voters = self.members.voters_among(self.nodes.len());
        let is_lost = |voter: &&NodeId| **voter == node || self.newcomers.contains_key(voter);
        let (lost, left): (Vec<_>, Vec<_>) = self.nodes.iter().partition(is_lost);
        let lost = lost.into_iter().copied().filter(|node| voters.include(*node));
        (!voters.are_enough(left)).then(|| lost.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Removal;
    use crate::types::Height;

    fn node(name: &str) -> NodeId {
        name.parse().unwrap()
    }

    /// Asks A, in a bank that E has left.
    fn ask_view<T>(nodes: &str, up: &str, newcomers: &str, ask: impl Fn(&View<'_>) -> T) -> T {
        let each = |names: &str| names.split_terminator(' ').map(node).collect::<BTreeSet<_>>();
        let members =
            Members::default().after_removal(&Removal::new(node("E"), node("A"), 7.into(), BTreeMap::new()), Height(1));
        let newcomers = each(newcomers).into_iter().map(|node| (node, Incarnation(9))).collect();
        ask(&View {
            me: node("A"),
            nodes: each(nodes),
            members: &members,
            up: &each(up),
            newcomers,
            dialling_out: BTreeSet::new(),
            limited: BTreeMap::new(),
        })
    }

    #[test]
    fn a_node_can_join_if_it_has_connected_and_the_bank_is_not_full() {
        let add = |name: &'static str| move |view: &View<'_>| view.may_add(node(name), Incarnation(9));
        assert_eq!(ask_view("A B C", "B C", "D E", add("D")), Ok(()));
        assert_eq!(ask_view("A B C", "B C", "D E", add("C")), Err(MemberObjection::Belongs));
        assert_eq!(ask_view("A B C", "B C", "D E", add("E")), Err(MemberObjection::HasLeft));
        assert_eq!(ask_view("A B C", "B C", "E", add("D")), Err(MemberObjection::NotSeen));
        let other_store = |view: &View<'_>| view.may_add(node("D"), Incarnation(8));
        assert_eq!(ask_view("A B C", "B C", "D", other_store), Err(MemberObjection::NotSeen));
        assert_eq!(ask_view("A B C F G H I J K L M N O P Q", "B C", "D", add("D")), Err(MemberObjection::Full));
    }

    #[test]
    fn a_node_can_be_removed_by_itself_or_while_off_if_its_heir_is_up() {
        let remove =
            |name: &'static str, heir: &'static str| move |view: &View<'_>| view.may_remove(node(name), node(heir));
        assert_eq!(ask_view("A B C", "B", "", remove("A", "B")), Ok(()));
        assert_eq!(ask_view("A B C", "B", "", remove("C", "A")), Ok(()));
        assert_eq!(ask_view("A B C", "B", "", remove("D", "A")), Err(MemberObjection::Unknown(node("D"))));
        assert_eq!(ask_view("A B C", "B", "", remove("C", "D")), Err(MemberObjection::Unknown(node("D"))));
        assert_eq!(ask_view("A B C", "B", "", remove("C", "C")), Err(MemberObjection::OwnHeir));
        assert_eq!(ask_view("A B C", "B", "", remove("B", "A")), Err(MemberObjection::Runs));
        assert_eq!(ask_view("A B C", "B", "", remove("A", "C")), Err(MemberObjection::HeirAway(node("C"))));
        assert_eq!(ask_view("A B", "", "", remove("B", "A")), Err(MemberObjection::MajorityLost(vec![node("B")])));
        assert_eq!(ask_view("A B", "B", "", remove("A", "B")), Ok(()), "its own disk is there");
    }

    #[test]
    fn a_lost_store_is_replaced_by_a_new_one_while_a_majority_has_its_own() {
        let replace = |name: &'static str| move |view: &View<'_>| view.may_replace(node(name), Incarnation(9));
        assert_eq!(ask_view("A B C", "B", "C", replace("C")), Ok(()));
        assert_eq!(ask_view("A B C", "B", "C", replace("A")), Err(MemberObjection::NoPeer));
        assert_eq!(ask_view("A B C", "B", "D", replace("D")), Err(MemberObjection::NoPeer));
        assert_eq!(ask_view("A B C", "B", "E", replace("E")), Err(MemberObjection::HasLeft));
        assert_eq!(ask_view("A B C", "B", "C", replace("B")), Err(MemberObjection::HasItsStore));
        assert_eq!(ask_view("A B C", "B", "", replace("C")), Err(MemberObjection::NoNewStore));
        let lost = MemberObjection::MajorityLost(vec![node("B"), node("C")]);
        assert_eq!(ask_view("A B C", "", "B C", replace("C")), Err(lost));
    }
}
