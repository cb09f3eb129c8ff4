use super::*;
use crate::ledger::Block;
use crate::ledger::effect::{HaltReason, Urgency};
use crate::node::testing::{Recorder, Role, Sent, TestNode, ballot, chain, node, to};
use crate::paxos::roles::RoleMessage::{Applied, Apply, AskedFor, CompareTip, Fetched, Gap, Halt, Proposed};
use crate::paxos::{Accepted, Commit, Message};
use crate::types::{Ballot, Hash, Height};

/// Starts the learner of a node at genesis.
fn learner(recorder: &Recorder) -> Role<LearnerActor> {
    TestNode::zombie().learner(recorder)
}

fn vote(ballot: Ballot, block: &Block) -> Accepted {
    Accepted { ballot, height: block.height(), hash: block.hash() }
}

fn commit(block: &Arc<Block>, has_block: bool) -> Commit {
    Commit { height: block.height(), hash: block.hash(), block: has_block.then(|| block.clone()) }
}

/// Returns the messages after a majority has voted for a proposal.
fn chosen(block: &Arc<Block>) -> [Sent; 3] {
    let commit = Message::Commit(commit(block, false));
    [to("B", commit.clone()), to("C", commit), Apply(block.clone(), Urgency::Later).into()]
}

#[actix_rt::test]
async fn a_block_is_applied_once_when_a_majority_has_voted_under_one_ballot() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, block) = (learner(&recorder), chain(1).remove(0));
    learner.tell(Proposed(ballot(2, "A"), block.clone()));
    learner.receive("B", vote(ballot(1, "A"), &block));
    learner.receive("A", vote(ballot(2, "A"), &block));
    learner.receive("A", vote(ballot(2, "A"), &block));
    recorder.expect_nothing().await;
    learner.receive("C", vote(ballot(2, "A"), &block));
    recorder.expect(chosen(&block)).await;
    learner.receive("B", vote(ballot(2, "A"), &block));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r3_commit_is_sent_after_a_majority_and_non_voters_get_the_applied_block() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, block) = (learner(&recorder), chain(1).remove(0));
    learner.tell(Proposed(ballot(1, "A"), block.clone()));
    learner.receive("A", vote(ballot(1, "A"), &block));
    learner.receive("B", vote(ballot(1, "A"), &block));
    recorder.expect(chosen(&block)).await;
    learner.tell(Applied(block.clone()));
    recorder.expect([to("C", Message::Commit(commit(&block, true)))]).await;
    learner.tell(Applied(block));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_block_that_another_node_proposed_is_not_committed_again() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, block) = (learner(&recorder), chain(1).remove(0));
    learner.receive("B", commit(&block, true));
    recorder.expect([Apply(block.clone(), Urgency::Later).into()]).await;
    learner.tell(Applied(block));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_commit_without_its_block_is_applied_from_what_was_asked_for() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, block) = (learner(&recorder), chain(1).remove(0));
    learner.tell(AskedFor(node("B"), block.clone()));
    learner.receive("B", commit(&block, false));
    recorder.expect([Apply(block, Urgency::Later).into()]).await;
}

#[actix_rt::test]
async fn a_commit_waits_for_its_block_and_is_a_gap_where_others_are_missing() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, blocks) = (learner(&recorder), chain(3));
    // This COMMIT contains its block, but the blocks below are missing.
    learner.receive("B", commit(&blocks[2], true));
    recorder.expect([Gap(Height(3)).into()]).await;
    learner.receive("B", commit(&blocks[0], false));
    recorder.expect_nothing().await;
    learner.tell(AskedFor(node("B"), blocks[0].clone()));
    recorder.expect([Apply(blocks[0].clone(), Urgency::Later).into()]).await;
}

#[actix_rt::test]
async fn r5_fetched_blocks_go_to_the_ledger_in_height_order_and_once() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, blocks) = (learner(&recorder), chain(3));
    learner.tell(Fetched(vec![blocks[1].clone(), blocks[0].clone()]));
    recorder.expect([Apply(blocks[0].clone(), Urgency::Now).into()]).await;
    learner.tell(Fetched(blocks.clone()));
    recorder.expect(blocks[1..].iter().map(|block| Apply(block.clone(), Urgency::Now).into())).await;
}

#[actix_rt::test]
async fn r5_another_block_at_the_own_height_halts() {
    let recorder = Recorder::new(tokio::time::pause);
    let (learner, block) = (learner(&recorder), chain(1).remove(0));
    learner.tell(Applied(block.clone()));
    learner.tell(CompareTip(node("B"), Height(1), block.hash()));
    recorder.expect_nothing().await;
    learner.tell(CompareTip(node("C"), Height(1), Hash::ZERO));
    learner.tell(Fetched(chain(2)));
    let (ours, theirs, peer) = (block.hash(), Hash::ZERO, node("C"));
    let sent = recorder.take().await;
    let reason = HaltReason::OtherBlock { height: Height(1), ours, theirs, peer };
    assert_eq!(sent.first(), Some(&Sent::from(Halt(reason))));
    assert!(!learner.connected(), "it has stopped");
}
