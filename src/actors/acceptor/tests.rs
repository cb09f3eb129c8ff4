use std::assert_matches;

use super::*;
use crate::ledger::effect::{HaltReason, Record, Slot};
use crate::ledger::{Block, BlockFault, LogOffer};
use crate::node::testing::{Recorder, Role, Sent, TestNode, ballot, bank, block, chain, node, prepare, to, transfer};
use crate::paxos::roles::Examined;
use crate::paxos::roles::RoleMessage::{Admitted, Applied, AskedFor, Delivered, Gap, Halt, Overtaken, Settle, Witness};
use crate::paxos::{Accept, BlockVerdict, Idle, KnownOfYou, Nack, NackKind, Prepare, PrepareView, Promise};
use crate::types::Hash;

const WATCH: Duration = Duration::from_secs(10);
const HOURS: Duration = Duration::from_secs(10_000);

fn start(recorder: &Recorder, mut node: TestNode) -> Role<AcceptorActor> {
    node.config.timing.watch = WATCH;
    node.acceptor(recorder)
}

/// Starts a voting acceptor with an empty store.
fn acceptor(recorder: &Recorder) -> Role<AcceptorActor> {
    start(recorder, TestNode::zombie())
}

/// Returns a PREPARE of this ballot's node, as the Ledger returns it when its own height is `own`.
fn prepared(ballot: Ballot, height: u64, own: u64) -> Examined {
    let view = PrepareView { height: Height(own), state: Hash::ZERO, log: LogOffer::default() };
    Examined::Prepare(ballot.node, prepare(ballot, height), view)
}

/// Returns an ACCEPT with a valid block, as the Ledger returns it at the height below.
fn accepting(ballot: Ballot, block: &Arc<Block>) -> Examined {
    let verdict = BlockVerdict { height: Height(block.height().0 - 1), state: Hash::ZERO, fault: None };
    Examined::Accept(ballot.node, Accept { ballot, block: block.clone() }, verdict)
}

fn promise(ballot: Ballot, height: u64, accepted: Option<Slot>) -> Message {
    let Prepare { ballot, height, collection } = prepare(ballot, height);
    Message::Promise(Promise { ballot, height, collection, accepted, log: LogOffer::default() })
}

fn nack(ballot: Ballot, asked: u64, kind: NackKind, promised: Option<Ballot>, height: u64) -> Message {
    Message::Nack(Nack { ballot, asked: Height(asked), kind, promised, height: Height(height), state: Hash::ZERO })
}

fn accepted(ballot: Ballot, block: &Block) -> Message {
    Message::Accepted(Accepted { ballot, height: block.height(), hash: block.hash() })
}

#[actix_rt::test]
async fn prepare_and_accept_go_through_the_ledger_first() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (ballot, block) = (ballot(1, "B"), chain(1).remove(0));
    let accept = Accept { ballot, block: block.clone() };
    acceptor.receive("B", prepare(ballot, 1));
    acceptor.receive("B", accept.clone());
    let [prepare, accept] = [Examine::Prepare(node("B"), prepare(ballot, 1)), Examine::Accept(node("B"), accept)];
    recorder.expect([prepare.into(), AskedFor(node("B"), block).into(), accept.into()]).await;
}

#[actix_rt::test]
async fn r3_no_promise_leaves_before_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let ballot = ballot(1, "B");
    acceptor.tell(prepared(ballot, 1, 0));
    recorder.expect([Sent::Persist(vec![Record::Promise(ballot)])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([Overtaken(ballot, Some(Height(1))).into(), to("B", promise(ballot, 1, None))]).await;
}

#[actix_rt::test]
async fn r3_no_accepted_leaves_before_it_is_durable() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (ballot, block) = (ballot(1, "B"), chain(1).remove(0));
    let slot = Slot { ballot, block: block.clone() };
    acceptor.tell(accepting(ballot, &block));
    recorder.expect([Sent::Persist(vec![Record::Accepted(slot)])]).await;
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
    recorder.confirm_write();
    let said = [Overtaken(ballot, Some(Height(1))).into(), to("B", accepted(ballot, &block))];
    recorder.expect(said).await;
}

#[actix_rt::test]
async fn r3_after_a_failed_write_nothing_is_sent_not_even_a_queued_nack() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    acceptor.tell(prepared(ballot(5, "B"), 1, 0));
    recorder.expect([Sent::Persist(vec![Record::Promise(ballot(5, "B"))])]).await;
    // A NACK would reveal the promise that is not durable. Messages must also leave in order.
    acceptor.tell(prepared(ballot(4, "C"), 1, 0));
    acceptor.tell(prepared(ballot(6, "C"), 9, 0));
    acceptor.tell(prepared(ballot(5, "B"), 1, 0));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r3_each_answer_leaves_with_its_own_write_and_in_order() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (first, second) = (ballot(1, "B"), ballot(2, "C"));
    acceptor.tell(prepared(first, 1, 0));
    acceptor.tell(prepared(second, 1, 0));
    let writes = [first, second].map(|ballot| Sent::Persist(vec![Record::Promise(ballot)]));
    recorder.expect(writes).await;
    recorder.confirm_write();
    recorder.expect([Overtaken(first, Some(Height(1))).into(), to("B", promise(first, 1, None))]).await;
    recorder.confirm_write();
    recorder.expect([Overtaken(second, Some(Height(1))).into(), to("C", promise(second, 1, None))]).await;
}

#[actix_rt::test]
async fn r3_a_restarted_acceptor_keeps_its_promise() {
    let (recorder, restarted) = (Recorder::new(tokio::time::pause), TestNode::zombie());
    let (low, voted, high, block) = (ballot(4, "C"), ballot(5, "B"), ballot(6, "C"), chain(1).remove(0));
    let before = acceptor(&recorder);
    before.tell(accepting(voted, &block));
    for sent in recorder.take().await {
        let Sent::Persist(records) = sent else { panic!("{sent:?}") };
        restarted.write(records);
    }
    before.do_send(Stop);
    let after = start(&recorder, restarted);
    after.tell(prepared(low, 1, 0));
    recorder.expect([to("C", nack(low, 1, NackKind::Outbid { open: true }, Some(voted), 0))]).await;
    after.tell(prepared(high, 1, 0));
    recorder.expect([Sent::Persist(vec![Record::Promise(high)])]).await;
    // The oldest waiting write belongs to the previous process, whose actor is gone.
    recorder.confirm_write();
    recorder.confirm_write();
    let slot = Slot { ballot: voted, block };
    recorder.expect([Overtaken(high, Some(Height(1))).into(), to("C", promise(high, 1, Some(slot)))]).await;
}

#[actix_rt::test]
async fn r6_the_same_ballot_at_the_next_height_costs_no_write() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (ballot, block) = (ballot(1, "B"), chain(1).remove(0));
    acceptor.tell(prepared(ballot, 1, 0));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    acceptor.tell(Applied(block));
    acceptor.tell(prepared(ballot, 2, 1));
    recorder.expect([to("B", promise(ballot, 2, None))]).await;
}

#[actix_rt::test]
async fn r6_a_repeated_accept_is_answered_again_and_another_block_under_its_ballot_is_not_voted_for() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (ballot, first) = (ballot(1, "B"), chain(1).remove(0));
    acceptor.tell(accepting(ballot, &first));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    acceptor.tell(accepting(ballot, &first));
    recorder.expect([to("B", accepted(ballot, &first))]).await;
    let other = block(&bank(&[]), "C", vec![transfer(1, "C", "A", 7)]);
    acceptor.tell(accepting(ballot, &other));
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r1_an_acceptor_that_has_the_block_already_answers_ahead() {
    let recorder = Recorder::new(tokio::time::pause);
    let ballot = ballot(1, "B");
    acceptor(&recorder).tell(prepared(ballot, 1, 1));
    recorder.expect([to("B", nack(ballot, 1, NackKind::Ahead, None, 1)), Overtaken(ballot, None).into()]).await;
}

#[actix_rt::test]
async fn r1_an_acceptor_that_is_behind_says_so_catches_up_and_then_answers_the_same_prepare() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let ballot = ballot(1, "B");
    acceptor.tell(prepared(ballot, 2, 0));
    recorder.expect([Gap(Height(1)).into(), to("B", nack(ballot, 2, NackKind::Behind, None, 0))]).await;
    acceptor.tell(Applied(chain(1).remove(0)));
    recorder.expect([Delivered(node("B"), Message::Prepare(prepare(ballot, 2))).into()]).await;
    acceptor.receive("B", prepare(ballot, 2));
    recorder.expect([Examine::Prepare(node("B"), prepare(ballot, 2)).into()]).await;
    acceptor.tell(prepared(ballot, 2, 1));
    recorder.expect([Sent::Persist(vec![Record::Promise(ballot)])]).await;
    recorder.confirm_write();
    recorder.expect([Overtaken(ballot, Some(Height(2))).into(), to("B", promise(ballot, 2, None))]).await;
}

#[actix_rt::test]
async fn r5_a_block_that_does_not_pass_is_refused_as_invalid_and_nothing_is_written() {
    let recorder = Recorder::new(tokio::time::pause);
    let (ballot, block) = (ballot(1, "B"), chain(1).remove(0));
    let fault = Some(BlockFault::Height { found: Height(1), next: Height(1) });
    let verdict = BlockVerdict { height: Height(0), state: Hash::ZERO, fault };
    acceptor(&recorder).tell(Examined::Accept(node("B"), Accept { ballot, block }, verdict));
    recorder.expect([to("B", nack(ballot, 1, NackKind::Invalid, None, 0))]).await;
}

#[actix_rt::test]
async fn r11_a_baby_is_silent_until_it_is_admitted() {
    let recorder = Recorder::new(tokio::time::pause);
    let baby = start(&recorder, TestNode::baby());
    baby.tell(prepared(ballot(1, "B"), 1, 0));
    baby.tell(accepting(ballot(1, "B"), &chain(1)[0]));
    baby.tell(prepared(ballot(1, "B"), 9, 0));
    recorder.expect_nothing().await;
    baby.tell(Admitted);
    baby.tell(prepared(ballot(1, "B"), 1, 0));
    recorder.expect([Sent::Persist(vec![Record::Promise(ballot(1, "B"))])]).await;
}

#[actix_rt::test]
async fn a_vote_without_an_outcome_asks_for_a_round_after_the_watch_time_until_it_is_resolved() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let block = chain(1).remove(0);
    acceptor.tell(accepting(ballot(1, "B"), &block));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    recorder.advance(WATCH - Duration::from_millis(100)).await;
    recorder.expect_nothing().await;
    recorder.advance(Duration::from_millis(200)).await;
    recorder.expect([Settle(Some(0)).into()]).await;
    recorder.advance(WATCH).await;
    recorder.expect([Settle(Some(0)).into()]).await;
    acceptor.tell(Applied(block));
    recorder.advance(HOURS).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_vote_found_in_the_store_is_watched_from_the_start() {
    let recorder = Recorder::new(tokio::time::pause);
    let slot = Slot { ballot: ballot(3, "B"), block: chain(1).remove(0) };
    let node = TestNode::zombie();
    node.write(vec![Record::Accepted(slot)]);
    let _acceptor = start(&recorder, node);
    recorder.expect_nothing().await;
    recorder.advance(WATCH).await;
    recorder.expect([Settle(Some(0)).into()]).await;
}

#[actix_rt::test]
async fn r1_a_vote_above_an_unwritten_block_does_not_conflict_with_a_report_of_the_previous_vote() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (ballot, blocks) = (ballot(1, "B"), chain(2));
    acceptor.tell(accepting(ballot, &blocks[0]));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    // The Ledger has applied the first block. It writes that block before the acceptor writes its vote.
    let accept = Accept { ballot, block: blocks[1].clone() };
    let verdict = BlockVerdict { height: Height(1), state: bank(&blocks[..1]).state(), fault: None };
    acceptor.tell(Examined::Accept(node("B"), accept, verdict));
    let slot = Slot { ballot, block: blocks[1].clone() };
    recorder.expect([Sent::Persist(vec![Record::Accepted(slot)])]).await;
    let known = KnownOfYou { accepted: Some((ballot, Height(1))), ..KnownOfYou::default() };
    acceptor.tell(Witness(node("B"), known));
    acceptor.tell(Applied(blocks[0].clone()));
    recorder.expect_nothing().await;
    recorder.confirm_write();
    recorder.expect([to("B", accepted(ballot, &blocks[1]))]).await;
}

#[actix_rt::test]
async fn r13_a_witness_that_has_seen_more_halts_and_nothing_is_voted_afterwards() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    acceptor.tell(Witness(node("C"), KnownOfYou::default()));
    recorder.expect_nothing().await;
    let known = KnownOfYou { promised: Some(ballot(7, "C")), ..KnownOfYou::default() };
    acceptor.tell(Witness(node("C"), known));
    // Both messages are in the mailbox before the witness is handled.
    acceptor.tell(prepared(ballot(8, "B"), 1, 0));
    acceptor.tell(accepting(ballot(8, "B"), &chain(1)[0]));
    let sent = recorder.take().await;
    assert_matches!(&sent[..], [Sent::Message(Halt(HaltReason::WentBack { .. }))], "{sent:?}");
}

#[actix_rt::test]
async fn r13_a_halt_is_immediate_and_drops_messages_that_wait_for_a_write() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    acceptor.tell(accepting(ballot(8, "B"), &chain(1)[0]));
    let sent = recorder.take().await;
    assert_matches!(&sent[..], [Sent::Persist(_)], "{sent:?}");
    let known = KnownOfYou { promised: Some(ballot(9, "C")), ..KnownOfYou::default() };
    acceptor.tell(Witness(node("C"), known));
    let sent = recorder.take().await;
    assert_matches!(&sent[..], [Sent::Message(Halt(HaltReason::WentBack { .. }))], "{sent:?}");
    recorder.confirm_write();
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn an_acceptor_whose_promised_round_ended_idle_tells_a_rival_that_it_need_not_wait() {
    let recorder = Recorder::new(tokio::time::pause);
    let acceptor = acceptor(&recorder);
    let (rival, low) = (ballot(5, "B"), ballot(4, "C"));
    acceptor.tell(prepared(rival, 1, 0));
    recorder.take().await;
    recorder.confirm_write();
    recorder.take().await;
    acceptor.tell(prepared(low, 1, 0));
    recorder.expect([to("C", nack(low, 1, NackKind::Outbid { open: true }, Some(rival), 0))]).await;
    acceptor.receive("B", Idle { ballot: rival, height: Height(1) });
    acceptor.tell(prepared(low, 1, 0));
    recorder.expect([to("C", nack(low, 1, NackKind::Outbid { open: false }, Some(rival), 0))]).await;
}
