use super::*;
use crate::ledger::Block;
use crate::ledger::effect::{HaltReason, Record, Urgency};
use crate::node::testing::{Recorder, Role, Sent, TestNode, chain, genesis, node, to};
use crate::paxos::roles::HelloHeard;
use crate::paxos::roles::RoleMessage::{Admitted, Applied, Apply, CompareTip, Fetched, Gap, Halt, Ready};
use crate::paxos::{ReconcileAck, ReconcileRequest};
use crate::store::StoreError;
use crate::types::{Hash, Incarnation};

const RETRY: Duration = Duration::from_secs(10);
const GIVE_UP: Duration = Duration::from_secs(100);
const SLACK: Duration = Duration::from_millis(100);
const FRAME: usize = 1_000;

/// Starts the reconciliation of a node at genesis.
fn reconcile(recorder: &Recorder, admitted: bool) -> Role<ReconcileActor> {
    reconcile_over(recorder, admitted, DamagedBlocks::default())
}

/// Like [`reconcile`], for a node whose store has damaged blocks.
fn reconcile_over(recorder: &Recorder, admitted: bool, damaged: DamagedBlocks) -> Role<ReconcileActor> {
    let mut node = if admitted { TestNode::zombie() } else { TestNode::baby() };
    node.config.timing.reconcile = ReconcileTiming { retry: RETRY, give_up: GIVE_UP, frame_bytes_max: FRAME };
    node.damaged = damaged;
    node.reconcile(recorder)
}

fn hello(peer: &str, knows: Option<u64>) -> HelloHeard {
    HelloHeard {
        peer: node(peer),
        knows: knows.map(Incarnation),
        height: Height(0),
        client_address: None,
        newest: crate::paxos::message::PROTOCOL_NEWEST,
        members: Height(0),
    }
}

fn up(peer: &str) -> LinkChanged {
    LinkChanged { peer: node(peer), up: true, votes: true }
}

fn asked(peer: &str) -> Sent {
    to(peer, Message::ReconcileRequest(ReconcileRequest {}))
}

fn ack(height: u64, tip: Hash) -> ReconcileAck {
    ReconcileAck { held: vec![(Height(0), Height(height))], tip }
}

/// Returns these blocks in their stored form.
fn sent(blocks: &[Arc<Block>]) -> Vec<SentBlock> {
    blocks.iter().map(|block| SentBlock::Stored(block.height(), block.bytes().into())).collect()
}

fn blocks(from: u64, to: u64) -> BlocksRequest {
    BlocksRequest { from: Height(from), to: Height(to) }
}

/// Starts a zombie that has sent its request to both peers.
async fn zombie(recorder: &Recorder) -> Role<ReconcileActor> {
    let zombie = reconcile(recorder, true);
    zombie.tell(up("B"));
    zombie.tell(up("C"));
    recorder.expect([asked("B"), asked("C")]).await;
    zombie
}

#[actix_rt::test]
async fn r11_a_baby_is_admitted_only_after_every_peer_was_heard() {
    let recorder = Recorder::new(tokio::time::pause);
    let baby = reconcile(&recorder, false);
    baby.tell(hello("B", None));
    baby.tell(hello("B", Some(1)));
    recorder.advance(GIVE_UP * 2).await;
    recorder.expect_nothing().await;
    baby.tell(hello("C", Some(1)));
    recorder.expect([Sent::Persist(vec![Record::Admitted])]).await;
}

#[actix_rt::test]
async fn r11_nobody_hears_of_the_admission_before_its_mark_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let baby = reconcile(&recorder, false);
    for peer in ["B", "C"] {
        baby.tell(hello(peer, Some(1)));
        baby.tell(up(peer));
    }
    recorder.expect([Sent::Persist(vec![Record::Admitted])]).await;
    recorder.advance(RETRY).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Admitted.into(), asked("B"), asked("C")]).await;
}

#[actix_rt::test]
async fn r11_a_peer_that_knows_another_incarnation_halts_the_node() {
    let recorder = Recorder::new(tokio::time::pause);
    let baby = reconcile(&recorder, false);
    baby.tell(hello("B", Some(9)));
    baby.tell(hello("C", None));
    let (known, own) = (Incarnation(9), Incarnation(1));
    let reason = HaltReason::LostDisk { peer: node("B"), known, own, nothing_settled: true };
    let seen = recorder.take().await;
    assert_eq!(seen, [Halt(reason).into()]);
}

#[actix_rt::test]
async fn a_zombie_fetches_what_it_missed_from_the_longest_chain_and_is_ready_once_it_is_applied() {
    let recorder = Recorder::new(tokio::time::pause);
    let (zombie, chain) = (zombie(&recorder).await, chain(3));
    let (short, long) = (chain[1].hash(), chain[2].hash());
    zombie.receive("C", ack(3, long));
    recorder
        .expect([CompareTip(node("C"), Height(3), long).into(), to("C", Message::BlocksRequest(blocks(1, 3)))])
        .await;
    zombie.receive("B", ack(2, short));
    recorder.expect([CompareTip(node("B"), Height(2), short).into()]).await;
    zombie.receive("C", BlocksResponse { blocks: sent(&chain[..2]) });
    let more = to("C", Message::BlocksRequest(blocks(3, 3)));
    recorder.expect([Fetched(chain[..2].to_vec()).into(), more]).await;
    zombie.tell(Applied(chain[0].clone()));
    zombie.tell(Applied(chain[1].clone()));
    recorder.expect_nothing().await;
    zombie.receive("C", BlocksResponse { blocks: sent(&chain[2..]) });
    recorder.expect([Fetched(chain[2..].to_vec()).into()]).await;
    zombie.tell(Applied(chain[2].clone()));
    recorder.expect([Ready.into()]).await;
}

#[actix_rt::test]
async fn a_zombie_that_missed_nothing_is_ready_with_a_majority_of_answers() {
    let recorder = Recorder::new(tokio::time::pause);
    let zombie = zombie(&recorder).await;
    zombie.receive("B", ack(0, genesis().id()));
    recorder.expect([CompareTip(node("B"), Height(0), genesis().id()).into(), Ready.into()]).await;
}

#[actix_rt::test]
async fn a_zombie_that_nobody_answers_is_ready_after_a_while() {
    let recorder = Recorder::new(tokio::time::pause);
    let _zombie = reconcile(&recorder, true);
    recorder.advance(GIVE_UP - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(SLACK).await;
    recorder.expect([Ready.into()]).await;
    recorder.advance(GIVE_UP * 2).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_peer_that_stops_delivering_is_asked_again_after_the_retry_time() {
    let recorder = Recorder::new(tokio::time::pause);
    let (zombie, tip) = (zombie(&recorder).await, chain(1)[0].hash());
    zombie.receive("B", ack(1, tip));
    recorder.take().await;
    recorder.advance(RETRY).await;
    recorder.expect([asked("B"), asked("C")]).await;
}

#[actix_rt::test]
async fn a_peer_that_goes_down_while_it_delivers_is_replaced_by_the_next_longest() {
    let recorder = Recorder::new(tokio::time::pause);
    let (zombie, chain) = (zombie(&recorder).await, chain(3));
    zombie.receive("C", ack(3, chain[2].hash()));
    zombie.receive("B", ack(2, chain[1].hash()));
    recorder.take().await;
    zombie.tell(LinkChanged { peer: node("C"), up: false, votes: false });
    recorder.expect([to("B", Message::BlocksRequest(blocks(1, 2)))]).await;
}

#[actix_rt::test]
async fn a_gap_that_any_role_finds_starts_the_same_reconciliation() {
    let recorder = Recorder::new(tokio::time::pause);
    let reconcile = zombie(&recorder).await;
    reconcile.receive("B", ack(0, genesis().id()));
    recorder.take().await;
    reconcile.tell(Gap(Height(2)));
    reconcile.tell(Gap(Height(1)));
    recorder.expect([asked("B"), asked("C")]).await;
}

#[actix_rt::test]
async fn a_request_is_answered_with_what_is_applied_here_whatever_the_standing() {
    let recorder = Recorder::new(tokio::time::pause);
    let baby = reconcile(&recorder, false);
    let block = chain(1).remove(0);
    baby.receive("B", ReconcileRequest {});
    recorder.expect([to("B", Message::ReconcileAck(ack(0, genesis().id())))]).await;
    baby.tell(Applied(block.clone()));
    baby.receive("B", ReconcileRequest {});
    recorder.expect([to("B", Message::ReconcileAck(ack(1, block.hash())))]).await;
}

#[actix_rt::test]
async fn blocks_are_served_from_the_store_up_to_the_own_height() {
    let recorder = Recorder::new(tokio::time::pause);
    let (reconcile, chain) = (reconcile(&recorder, true), chain(2));
    for block in &chain {
        reconcile.tell(Applied(block.clone()));
    }
    reconcile.receive("B", blocks(1, 9));
    recorder.expect([Sent::ReadBlocks(blocks(1, 2), FRAME)]).await;
    // A slow read does not delay other answers.
    reconcile.receive("C", ReconcileRequest {});
    recorder.expect([to("C", Message::ReconcileAck(ack(2, chain[1].hash())))]).await;
    recorder.answer_read(Ok(sent(&chain)));
    recorder.expect([to("B", Message::BlocksResponse(BlocksResponse { blocks: sent(&chain) }))]).await;
}

#[actix_rt::test]
async fn blocks_that_cannot_be_read_or_are_not_here_are_not_answered() {
    let recorder = Recorder::new(tokio::time::pause);
    let (reconcile, chain) = (reconcile(&recorder, true), chain(1));
    reconcile.tell(Applied(chain[0].clone()));
    reconcile.receive("B", blocks(2, 9));
    recorder.expect_nothing().await;
    reconcile.receive("B", blocks(1, 1));
    recorder.expect([Sent::ReadBlocks(blocks(1, 1), FRAME)]).await;
    recorder.answer_read(Err(StoreError::Unread("busy".to_owned())));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_peer_hears_that_a_damaged_block_is_not_to_be_had_here() {
    let recorder = Recorder::new(tokio::time::pause);
    let (reconcile, chain) = (reconcile(&recorder, true), chain(1));
    reconcile.tell(Applied(chain[0].clone()));
    reconcile.receive("B", blocks(1, 1));
    recorder.expect([Sent::ReadBlocks(blocks(1, 1), FRAME)]).await;
    recorder.answer_read(Err(StoreError::corrupt("chain/1", "its checksum does not fit")));
    recorder.expect([to("B", Message::BlocksResponse(BlocksResponse { blocks: Vec::new() }))]).await;
}

#[actix_rt::test]
async fn peers_are_asked_in_turn_for_a_damaged_block_and_its_copy_is_offered_to_the_store() {
    let (recorder, damaged, chain) = (Recorder::new(tokio::time::pause), DamagedBlocks::default(), chain(2));
    let ready = reconcile_over(&recorder, true, damaged.clone());
    for block in &chain {
        ready.tell(Applied(block.clone()));
    }
    ready.tell(up("B"));
    ready.tell(up("C"));
    ready.receive("B", ack(2, chain[1].hash()));
    recorder.take().await;
    damaged.note(1, &StoreError::corrupt("chain/1", "its checksum does not fit"));
    for peer in ["B", "C", "B"] {
        recorder.advance(REPAIR_INTERVAL).await;
        recorder.expect([to(peer, Message::BlocksRequest(blocks(1, 1)))]).await;
    }
    ready.receive("B", BlocksResponse { blocks: sent(&chain[..1]) });
    recorder.expect_nothing().await;
    assert_eq!(damaged.take_copy(), Some(chain[0].clone()));
}

#[actix_rt::test]
async fn the_next_blocks_are_read_while_a_peer_has_those_before() {
    let recorder = Recorder::new(tokio::time::pause);
    let (reconcile, chain) = (reconcile(&recorder, true), chain(5));
    for block in &chain {
        reconcile.tell(Applied(block.clone()));
    }
    let response = |blocks: &[Arc<Block>]| Message::BlocksResponse(BlocksResponse { blocks: sent(blocks) });
    reconcile.receive("B", blocks(1, 4));
    recorder.expect([Sent::ReadBlocks(blocks(1, 4), FRAME)]).await;
    recorder.answer_read(Ok(sent(&chain[..2])));
    recorder.expect([Sent::ReadBlocks(blocks(3, 4), FRAME), to("B", response(&chain[..2]))]).await;
    // Blocks that were read ahead are only for the peer and the height of the next request.
    reconcile.receive("C", blocks(3, 4));
    recorder.expect([Sent::ReadBlocks(blocks(3, 4), FRAME)]).await;
    reconcile.receive("B", blocks(1, 1));
    recorder.expect([Sent::ReadBlocks(blocks(1, 1), FRAME)]).await;
    // The peer may request the blocks before they are read, and may request fewer than were read.
    reconcile.receive("B", blocks(3, 3));
    recorder.expect_nothing().await;
    recorder.answer_read(Ok(sent(&chain[2..4])));
    recorder.expect([to("B", response(&chain[2..3]))]).await;
    recorder.answer_read(Ok(sent(&chain[2..4])));
    recorder.expect([to("C", response(&chain[2..4]))]).await;
    recorder.answer_read(Ok(sent(&chain[..1])));
    recorder.expect([to("B", response(&chain[..1]))]).await;
    // Blocks that were read ahead are used only once.
    reconcile.receive("B", blocks(3, 4));
    recorder.expect([Sent::ReadBlocks(blocks(3, 4), FRAME)]).await;
}

#[actix_rt::test]
async fn blocks_read_ahead_are_dropped_when_the_peers_link_breaks() {
    let recorder = Recorder::new(tokio::time::pause);
    let (reconcile, chain) = (reconcile(&recorder, true), chain(2));
    for block in &chain {
        reconcile.tell(Applied(block.clone()));
    }
    reconcile.receive("B", blocks(1, 2));
    recorder.expect([Sent::ReadBlocks(blocks(1, 2), FRAME)]).await;
    recorder.answer_read(Ok(sent(&chain[..1])));
    recorder.take().await;
    reconcile.tell(LinkChanged { peer: node("B"), up: false, votes: false });
    reconcile.receive("B", blocks(2, 2));
    recorder.expect([Sent::ReadBlocks(blocks(2, 2), FRAME)]).await;
}

#[actix_rt::test]
async fn r2_a_block_that_only_waits_for_its_write_is_not_fetched_but_a_lost_one_is() {
    let recorder = Recorder::new(tokio::time::pause);
    let (ready, chain) = (zombie(&recorder).await, chain(2));
    ready.receive("B", ack(0, genesis().id()));
    recorder.expect([CompareTip(node("B"), Height(0), genesis().id()).into(), Ready.into()]).await;

    // The first block has come with its ACCEPT, and the second one is lost.
    ready.tell(Apply(chain[0].clone(), Urgency::Later));
    ready.tell(Gap(Height(1)));
    recorder.expect([asked("B"), asked("C")]).await;
    ready.receive("B", ack(1, chain[0].hash()));
    recorder.expect([CompareTip(node("B"), Height(1), chain[0].hash()).into()]).await;

    ready.tell(Gap(Height(2)));
    recorder.advance(RETRY + SLACK).await;
    recorder.expect([asked("B"), asked("C")]).await;
    ready.receive("B", ack(2, chain[1].hash()));
    let request = to("B", Message::BlocksRequest(blocks(2, 2)));
    recorder.expect([CompareTip(node("B"), Height(2), chain[1].hash()).into(), request]).await;
    ready.receive("B", BlocksResponse { blocks: sent(&chain[1..]) });
    recorder.expect([Fetched(chain[1..].to_vec()).into()]).await;
}
