//! The learner of Paxos. It counts votes, and hands chosen blocks to the ledger in the order of their heights.
//! It implements the rules R3, R5 and R6 of `docs/internals/protocol.md`.

mod invariants;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::message::{Accepted, Commit, Message};
use crate::ledger::effect::{HaltReason, Slot, Urgency};
use crate::ledger::{Block, HomeLimits, Voters};
use crate::types::{Ballot, Hash, Height, NodeId};

/// An action that a [`Learner`] requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LearnerAction {
    /// Sends a message to a node.
    Send(NodeId, Message),
    /// Hands a chosen block to the ledger, which writes it with this urgency.
    Apply(Arc<Block>, Urgency),
    /// Reports that this node lacks blocks up to this height.
    Gap(Height),
    /// Stops the node for good.
    Halt(HaltReason),
}

/// A block that this node has proposed, and the nodes that voted for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Proposal {
    ballot: Ballot,
    block: Arc<Block>,
    voters: BTreeSet<NodeId>,
    chosen: bool,
}

/// State of the learner.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Learner {
    peers: Vec<NodeId>,
    voters: Voters,
    height: Height,
    tip: Hash,
    /// Chosen proposals whose blocks are not durable on this node yet, followed by the current proposal.
    proposals: Vec<Proposal>,
    /// For each proposer, the block of its last ACCEPT. A COMMIT can refer to this block by its hash, even if other
    /// proposers have sent other blocks since.
    asked_for: BTreeMap<NodeId, Arc<Block>>,
    /// For each other proposer, the newest vote for one of its blocks, and the nodes that have cast this vote.
    foreign_votes: BTreeMap<NodeId, (Accepted, BTreeSet<NodeId>)>,
    /// Height and hash of the last COMMIT that came too early: its block or a block below was still missing.
    early_commit: Option<(Height, Hash)>,
    /// Height of the last block that was handed to the ledger.
    handed: Height,
    /// Number of entries in blocks that were handed to the ledger and are not durable yet.
    unapplied: usize,
    /// Limit of `unapplied`, so that a slow store does not fill the memory. At the limit, blocks of COMMITs are not
    /// handed over, and are fetched later.
    unapplied_max: usize,
}

type Actions = Vec<LearnerAction>;

impl Learner {
    /// Creates the learner of a node whose chain ends at `height` with `tip`.
    pub fn new(
        peers: impl IntoIterator<Item = NodeId>,
        voters: impl Into<Voters>,
        height: Height,
        tip: Hash,
        slot: Option<&Slot>,
    ) -> Self {
        let asked_for = slot.map(|slot| (slot.ballot.node, slot.block.clone())).into_iter().collect();
        Self {
            peers: peers.into_iter().collect(),
            voters: voters.into(),
            height,
            tip,
            proposals: Vec::new(),
            asked_for,
            foreign_votes: BTreeMap::new(),
            early_commit: None,
            handed: height,
            unapplied: 0,
            unapplied_max: HomeLimits::default().unapplied_max,
        }
    }

    /// Sets another [`HomeLimits::unapplied_max`].
    #[must_use]
    pub fn with_unapplied_max(self, unapplied_max: usize) -> Self {
        Self { unapplied_max, ..self }
    }

    /// Adds a site without a vote to the peers (V6).
    pub(crate) fn add_site(&mut self, site: NodeId) {
        self.peers.push(site);
    }

    /// Registers a block that this node's proposer is about to send.
    pub fn on_proposed(&mut self, ballot: Ballot, block: Arc<Block>) {
        self.proposals.retain(|before| before.chosen && before.block.height() < block.height());
        self.proposals.push(Proposal { ballot, block, voters: BTreeSet::new(), chosen: false });
    }

    /// Registers a block for which a proposer wants this node's vote.
    pub fn on_asked_for(&mut self, proposer: NodeId, block: Arc<Block>) -> Actions {
        if block.height() <= self.handed {
            return Vec::new();
        }
        self.asked_for.insert(proposer, block);
        self.apply_early_commit()
    }

    /// Handles ACCEPTED. A block is chosen when a majority has voted for it under one ballot.
    ///
    /// COMMIT is sent at once to all peers, because the votes are durable (R3). It does not contain the block: a peer
    /// that has not voted should have it from its ACCEPT.
    pub fn on_accepted(&mut self, from: NodeId, accepted: Accepted) -> Actions {
        let voted_for = |proposal: &&mut Proposal| {
            let proposed = (proposal.ballot, proposal.block.height(), proposal.block.hash());
            proposed == (accepted.ballot, accepted.height, accepted.hash)
        };
        let Some(proposal) = self.proposals.iter_mut().find(voted_for) else {
            return self.count_foreign_vote(from, accepted);
        };
        proposal.voters.insert(from);
        if proposal.chosen || !self.voters.are_enough(&proposal.voters) {
            return Vec::new();
        }
        proposal.chosen = true;
        let block = proposal.block.clone();
        let mut actions: Actions = self.peers.iter().map(|peer| send_commit(*peer, &block, None)).collect();
        actions.extend(self.hand_over(block, Urgency::Later));
        actions
    }

    /// Counts a vote for another proposer's block. Acceptors also send their votes to the nodes whose entries are in
    /// the block, so that these nodes need not wait for COMMIT.
    fn count_foreign_vote(&mut self, from: NodeId, accepted: Accepted) -> Actions {
        let Accepted { ballot, height, hash } = accepted;
        // Only votes for the next height count. Blocks above it wait for their COMMIT.
        if !self.peers.contains(&ballot.node) || height != self.handed.next() {
            return Vec::new();
        }
        let (vote, voters) = self.foreign_votes.entry(ballot.node).or_insert((accepted, BTreeSet::new()));
        if *vote != accepted {
            if (vote.height, vote.ballot) >= (height, ballot) {
                return Vec::new();
            }
            *vote = accepted;
            *voters = BTreeSet::new();
        }
        voters.insert(from);
        match self.voters.are_enough(&*voters) {
            true => self.on_commit(from, Commit { height, hash, block: None }),
            false => Vec::new(),
        }
    }

    /// Handles COMMIT.
    pub fn on_commit(&mut self, from: NodeId, commit: Commit) -> Actions {
        let Commit { height, hash, block } = commit;
        if height <= self.height {
            return self.compare(from, height, hash);
        }
        if height > self.handed.next() {
            self.early_commit = Some((height, hash));
            return vec![LearnerAction::Gap(height)];
        }

        // A COMMIT without the block is sent before any node has written the block. So the block cannot be fetched yet,
        // but it will arrive without a request.
        let block_follows = block.is_none();
        let brought = block.filter(|block| block.height() == height && block.hash() == hash);
        let known = brought.or_else(|| self.asked_for.values().find(|block| block.hash() == hash).cloned());

        match known {
            _ if height <= self.handed => Vec::new(),
            Some(block) if self.unapplied < self.unapplied_max => self.hand_over(block, Urgency::Later),
            None if block_follows => {
                self.early_commit = Some((height, hash));
                Vec::new()
            }
            Some(_) | None => vec![LearnerAction::Gap(height)],
        }
    }

    /// Handles blocks that reconciliation has fetched from a peer.
    pub fn on_fetched(&mut self, blocks: Vec<Arc<Block>>) -> Actions {
        let mut actions: Actions = blocks.into_iter().flat_map(|block| self.hand_over(block, Urgency::Now)).collect();
        actions.extend(self.apply_early_commit());
        actions
    }

    /// Handles a new durable block. If this node has proposed it, sends it to all peers that have not voted for it.
    pub fn on_applied(&mut self, block: &Arc<Block>) -> Actions {
        let height = block.height();
        self.height = height;
        self.tip = block.hash();
        self.handed = self.handed.max(self.height);
        self.unapplied = self.unapplied.saturating_sub(block.entry_count());
        let mut actions = self.apply_early_commit();
        let over: Vec<_> = self.proposals.extract_if(.., |proposal| proposal.block.height() <= height).collect();
        if let Some(own) = over.iter().find(|proposal| proposal.block.hash() == block.hash()) {
            let unheard = self.peers.iter().filter(|peer| !own.voters.contains(*peer));
            actions.extend(unheard.map(|peer| send_commit(*peer, block, Some(block.clone()))));
        }
        actions
    }

    /// Compares a peer's last block with this node's tip. Stops the node if they differ at the same height (R5).
    pub fn compare(&self, peer: NodeId, height: Height, theirs: Hash) -> Actions {
        if height != self.height || theirs == self.tip {
            return Vec::new();
        }
        vec![LearnerAction::Halt(HaltReason::OtherBlock { height, ours: self.tip, theirs, peer })]
    }

    /// Passes a chosen block to the ledger if it is the next one, and drops what was kept for its height. Ignores any
    /// other block.
    fn hand_over(&mut self, block: Arc<Block>, urgency: Urgency) -> Actions {
        if block.height() != self.handed.next() {
            return Vec::new();
        }
        self.handed = block.height();
        self.asked_for.retain(|_, asked_for| asked_for.height() > block.height());
        self.early_commit.take_if(|(height, _)| *height <= block.height());
        self.unapplied += block.entry_count();
        vec![LearnerAction::Apply(block, urgency)]
    }

    /// Hands over the block of an earlier COMMIT, if it has arrived and is the next one.
    fn apply_early_commit(&mut self) -> Actions {
        let is_committed = |block: &&Arc<Block>| Some((block.height(), block.hash())) == self.early_commit;
        match self.asked_for.values().find(is_committed) {
            Some(block) if self.unapplied < self.unapplied_max => self.hand_over(block.clone(), Urgency::Later),
            _ => Vec::new(),
        }
    }
}

/// Returns the action that sends COMMIT to a peer.
fn send_commit(peer: NodeId, chosen: &Block, block: Option<Arc<Block>>) -> LearnerAction {
    let height = chosen.height();
    let hash = chosen.hash();
    LearnerAction::Send(peer, Message::Commit(Commit { height, hash, block }))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::ledger::{Action, Operation, Run};
    use crate::types::{Amount, Seq};

    fn node(name: &str) -> NodeId {
        name.parse().unwrap()
    }

    fn block(height: u64, parent: Hash) -> Arc<Block> {
        let action =
            Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(height) };
        let operations = vec![Operation { id: 1.into(), action }];
        let runs = vec![Run { origin: node("A"), first: Seq(1), operations }];
        Arc::new(Block::new(Height(height), parent, Hash::ZERO, runs).unwrap())
    }

    fn learner() -> Learner {
        Learner::new([node("B"), node("C")], 2, Height(0), Hash::ZERO, None)
    }

    fn ballot(round: u64) -> Ballot {
        Ballot { round, node: node("A") }
    }

    fn vote(round: u64, block: &Block) -> Accepted {
        Accepted { ballot: ballot(round), height: block.height(), hash: block.hash() }
    }

    #[test]
    fn a_block_is_chosen_by_a_majority_under_one_ballot() {
        let (mut learner, block) = (learner(), block(1, Hash::ZERO));
        learner.on_proposed(ballot(2), block.clone());
        assert_eq!(learner.on_accepted(node("B"), vote(1, &block)), [], "a vote under another ballot");
        assert_eq!(learner.on_accepted(node("C"), vote(2, &block)), []);
        assert_eq!(learner.on_accepted(node("C"), vote(2, &block)), [], "the same vote again");
        let actions = learner.on_accepted(node("A"), vote(2, &block));
        assert_eq!(actions.last(), Some(&LearnerAction::Apply(block, Urgency::Later)));
    }

    #[test]
    fn r17_the_vote_of_a_node_without_a_vote_does_not_count() {
        let (voters, block) = (Voters::among(4, Some(node("D"))), block(1, Hash::ZERO));
        let mut learner = Learner::new(["B", "C", "D"].map(node), voters, Height(0), Hash::ZERO, None);
        let apply = LearnerAction::Apply(block.clone(), Urgency::Later);
        let mut home = learner.clone();
        learner.on_proposed(ballot(2), block.clone());
        for from in ["A", "D"] {
            assert_eq!(learner.on_accepted(node(from), vote(2, &block)), [], "{from}");
        }
        assert_eq!(learner.on_accepted(node("B"), vote(2, &block)).last(), Some(&apply));

        // A node that counts votes for another proposer's block ignores the vote of D, too.
        let vote = Accepted { ballot: Ballot { round: 3, node: node("B") }, height: Height(1), hash: block.hash() };
        assert_eq!(home.on_asked_for(node("B"), block), []);
        for from in ["B", "D"] {
            assert_eq!(home.on_accepted(node(from), vote), [], "{from}");
        }
        assert_eq!(home.on_accepted(node("C"), vote), [apply]);
    }

    #[test]
    fn a_home_counts_the_votes_for_another_proposers_block_with_its_entries() {
        let (mut learner, block) = (learner(), block(1, Hash::ZERO));
        let by =
            |round, name: &str, hash| Accepted { ballot: Ballot { round, node: node(name) }, height: Height(1), hash };
        let vote = by(3, "B", block.hash());
        assert_eq!(learner.on_asked_for(node("B"), block.clone()), []);
        assert_eq!(learner.on_accepted(node("A"), by(2, "B", block.hash())), []);
        assert_eq!(learner.on_accepted(node("B"), vote), [], "the vote before was under another ballot");
        assert_eq!(learner.on_accepted(node("C"), by(2, "B", block.hash())), [], "that one is over");
        assert_eq!(learner.on_accepted(node("C"), by(3, "C", block.hash())), [], "so it is with another proposer's");
        assert_eq!(learner.on_accepted(node("B"), vote), [], "the same vote again");
        let mut unasked = learner.clone();
        assert_eq!(learner.on_accepted(node("A"), vote), [LearnerAction::Apply(block.clone(), Urgency::Later)]);
        assert_eq!(learner.on_accepted(node("C"), vote), [], "once");
        unasked.asked_for.clear();
        assert_eq!(unasked.on_accepted(node("A"), vote), [], "its ACCEPT is on the way");
        let apply = [LearnerAction::Apply(block.clone(), Urgency::Later)];
        assert_eq!(unasked.on_asked_for(node("B"), block), apply);
    }

    #[test]
    fn r3_commit_is_sent_after_a_majority_has_voted_and_the_applied_block_to_peers_without_a_vote() {
        let (mut learner, block) = (learner(), block(1, Hash::ZERO));
        learner.on_proposed(ballot(1), block.clone());
        let commit = |to: &str, with: Option<&Arc<Block>>| send_commit(node(to), &block, with.cloned());
        assert_eq!(learner.on_accepted(node("A"), vote(1, &block)), []);
        let mut with_c = learner.clone();
        let apply = LearnerAction::Apply(block.clone(), Urgency::Later);
        assert_eq!(learner.on_accepted(node("B"), vote(1, &block)), [commit("B", None), commit("C", None), apply]);
        let _ = with_c.on_accepted(node("B"), vote(1, &block));
        assert_eq!(with_c.on_accepted(node("C"), vote(1, &block)), [], "it was told");
        assert_eq!(with_c.on_applied(&block), []);
        assert_eq!(learner.on_applied(&block), [commit("C", Some(&block))]);
        assert_eq!(learner.on_applied(&block), []);
    }

    #[test]
    fn a_commit_refers_to_the_block_of_an_accept_or_contains_it() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let commit = |block: &Arc<Block>, with: bool| Commit {
            height: block.height(),
            hash: block.hash(),
            block: with.then(|| block.clone()),
        };
        assert_eq!(learner.on_asked_for(node("B"), first.clone()), []);
        assert_eq!(
            learner.on_commit(node("B"), commit(&first, false)),
            [LearnerAction::Apply(first.clone(), Urgency::Later)]
        );
        let second = block(2, first.hash());
        assert_eq!(learner.on_commit(node("B"), commit(&second, true)), [LearnerAction::Apply(second, Urgency::Later)]);
        let later = block(9, first.hash());
        assert_eq!(learner.on_commit(node("B"), commit(&later, true)), [LearnerAction::Gap(Height(9))]);
    }

    #[test]
    fn a_commit_before_its_block_or_before_the_blocks_below_is_remembered() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let second = block(2, first.hash());
        let commit_message = |block: &Block| Commit { height: block.height(), hash: block.hash(), block: None };
        let apply = |block: &Arc<Block>| [LearnerAction::Apply(block.clone(), Urgency::Later)];
        let mut fetches = learner.clone();
        assert_eq!(learner.on_commit(node("B"), commit_message(&first)), [], "its sender has not written it either");
        assert_eq!(learner.on_asked_for(node("B"), first.clone()), apply(&first));
        assert_eq!(learner.on_asked_for(node("B"), first.clone()), [], "once");
        assert_eq!(fetches.on_commit(node("B"), commit_message(&second)), [LearnerAction::Gap(Height(2))]);
        assert_eq!(fetches.on_asked_for(node("B"), second.clone()), []);
        let mut learns = fetches.clone();
        let both = [LearnerAction::Apply(first.clone(), Urgency::Now), apply(&second)[0].clone()];
        assert_eq!(fetches.on_fetched(vec![first.clone()]), both);
        assert_eq!(learns.on_applied(&first), apply(&second));
    }

    #[test]
    fn peers_without_a_vote_get_a_chosen_block_although_the_next_one_is_already_proposed() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let second = block(2, first.hash());
        learner.on_proposed(ballot(1), first.clone());
        for name in ["A", "B"] {
            let _ = learner.on_accepted(node(name), vote(1, &first));
        }
        learner.on_proposed(ballot(1), second.clone());
        let mut too_late = learner.clone();
        assert_eq!(learner.on_applied(&first), [send_commit(node("C"), &first, Some(first.clone()))]);
        let _ = too_late.on_accepted(node("C"), vote(1, &first));
        assert_eq!(too_late.on_applied(&first), []);
        learner.on_proposed(ballot(2), second.clone());
        assert_eq!(learner.on_accepted(node("B"), vote(1, &second)), [], "under the ballot that was lost");
        assert_eq!(learner.proposals.len(), 1);
    }

    #[test]
    fn r5_another_block_at_the_own_height_halts() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let _ = learner.on_applied(&first);
        let other = Commit { height: Height(1), hash: Hash::ZERO, block: None };
        assert_matches!(
            learner.on_commit(node("B"), other)[..],
            [LearnerAction::Halt(HaltReason::OtherBlock { height: Height(1), .. })]
        );
    }

    #[test]
    fn r5_only_the_tip_is_compared_with_the_block_of_a_peer() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let second = block(2, first.hash());
        for applied in [&first, &second] {
            let _ = learner.on_applied(applied);
        }
        let commit_message = |block: &Block| Commit { height: block.height(), hash: block.hash(), block: None };
        assert_eq!(learner.on_commit(node("B"), commit_message(&second)), [], "the same block");
        assert_eq!(learner.on_commit(node("B"), commit_message(&first)), [], "an older one is not the tip");
    }

    #[test]
    fn a_later_accept_of_a_rival_does_not_replace_the_block_of_a_commit() {
        let (mut learner, chosen, outbid) = (learner(), block(1, Hash::ZERO), block(1, block(7, Hash::ZERO).hash()));
        for (proposer, block) in [("B", &chosen), ("C", &outbid)] {
            assert_eq!(learner.on_asked_for(node(proposer), block.clone()), []);
        }
        let commit = Commit { height: Height(1), hash: chosen.hash(), block: None };
        assert_eq!(learner.on_commit(node("B"), commit), [LearnerAction::Apply(chosen, Urgency::Later)]);
        assert!(learner.asked_for.is_empty(), "nothing is kept of a height that is settled");
    }

    #[test]
    fn a_commit_only_applies_the_block_with_its_hash() {
        let (mut learner, first, other) = (learner(), block(1, Hash::ZERO), block(1, block(7, Hash::ZERO).hash()));
        let gap = [LearnerAction::Gap(Height(1))];
        let commit = |with: &Arc<Block>| Commit { height: Height(1), hash: first.hash(), block: Some(with.clone()) };
        assert_eq!(learner.on_commit(node("B"), commit(&other)), gap, "it brings another");
        assert_eq!(learner.on_asked_for(node("B"), other.clone()), []);
        let block_follows = Commit { block: None, ..commit(&other) };
        assert_eq!(learner.on_commit(node("B"), block_follows), [], "another was asked for");
        assert_eq!(learner.on_commit(node("B"), commit(&first)), [LearnerAction::Apply(first.clone(), Urgency::Later)]);
        let unheard = Commit { hash: other.hash(), block: None, ..commit(&first) };
        assert_eq!(learner.on_asked_for(node("B"), first.clone()), []);
        assert_eq!(learner.on_commit(node("B"), unheard), [], "one of this height is on its way to the Ledger");
    }

    #[test]
    fn blocks_are_not_applied_while_the_store_hangs_and_are_fetched_afterwards() {
        let mut learner = learner().with_unapplied_max(2);
        let mut chain = vec![block(1, Hash::ZERO)];
        for height in 2..=3 {
            let parent = chain[height as usize - 2].hash();
            chain.push(block(height, parent));
        }
        let commit = |block: &Arc<Block>| {
            let (height, hash) = (block.height(), block.hash());
            Commit { height, hash, block: Some(block.clone()) }
        };
        let apply = |block: &Arc<Block>, urgency| [LearnerAction::Apply(block.clone(), urgency)];
        for block in &chain[..2] {
            assert_eq!(learner.on_commit(node("B"), commit(block)), apply(block, Urgency::Later));
        }
        let left = [LearnerAction::Gap(Height(3))];
        assert_eq!(learner.on_commit(node("B"), commit(&chain[2])), left);
        assert_eq!(learner.on_commit(node("B"), commit(&chain[1])), [], "it is on its way");
        let mut other = learner.clone();
        let _ = learner.on_applied(&chain[0]);
        assert_eq!(learner.on_commit(node("B"), commit(&chain[2])), apply(&chain[2], Urgency::Later));
        // Fetched blocks are always accepted, because reconciliation limits their number.
        assert_eq!(other.on_fetched(chain.clone()), apply(&chain[2], Urgency::Now));
    }

    #[test]
    fn a_block_of_the_next_height_is_kept_while_the_block_below_is_applied() {
        let (mut learner, first) = (learner(), block(1, Hash::ZERO));
        let second = block(2, first.hash());
        assert_eq!(learner.on_asked_for(node("B"), second.clone()), []);
        learner.on_proposed(ballot(1), second.clone());
        assert_eq!(learner.on_applied(&first), [], "nothing of its own");
        let commit_message = Commit { height: Height(2), hash: second.hash(), block: None };
        assert_eq!(
            learner.clone().on_commit(node("B"), commit_message),
            [LearnerAction::Apply(second.clone(), Urgency::Later)],
            "it was asked for"
        );
        let _ = learner.on_accepted(node("B"), vote(1, &second));
        let actions = learner.on_accepted(node("A"), vote(1, &second));
        assert_eq!(actions.last(), Some(&LearnerAction::Apply(second.clone(), Urgency::Later)));
        assert_eq!(learner.on_applied(&second).len(), 1, "its proposal: C has not voted, and gets it");
    }

    #[test]
    fn a_rivals_block_at_the_height_of_an_own_proposal_is_not_sent_to_peers() {
        let (mut learner, own) = (learner(), block(1, Hash::ZERO));
        learner.on_proposed(ballot(1), own);
        assert_eq!(learner.on_applied(&block(1, block(7, Hash::ZERO).hash())), []);
    }
}
