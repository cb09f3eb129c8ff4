use std::collections::BTreeSet;

use super::*;
use crate::ledger::effect::{HaltReason, Slot};
use crate::ledger::{Block, Candidate, LogOffer, Logs};
use crate::node::testing::{Recorder, Role, Sent, TestNode, ballot, chain, node, to};
use crate::paxos::roles::RoleMessage::{
    Chosen, CollectionDone, Compose, Composed, Delivered, Gap, Halt, Overtaken, Proposed, Settle, Transmit,
};
use crate::paxos::roles::{Distance, LinkChanged, RoleMessage};
use crate::paxos::{Accept, CollectionOutcome, Idle, Nack, NackKind, Prepare, Promise};
use crate::types::{Hash, Height, NodeId};

const REPEAT: Duration = Duration::from_secs(30);
const GRACE: Duration = Duration::from_secs(10);
const WAIT: Duration = Duration::from_secs(100);
/// Much shorter than each of these times.
const SLACK: Duration = Duration::from_millis(100);

const TIMING: ProposerTiming =
    ProposerTiming { repeat: REPEAT, grace: Some(GRACE), wait_min: WAIT, wait_max: Duration::from_secs(1_000) };

/// Starts the proposer of a node at genesis. Both peers are connected and vote.
fn proposer_with(recorder: &Recorder, timing: ProposerTiming, seed: u64) -> Role<ProposerActor> {
    let mut test_node = TestNode::zombie();
    (test_node.config.timing.proposer, test_node.seed) = (timing, seed);
    let proposer = test_node.proposer(recorder);
    for peer in ["B", "C"] {
        proposer.tell(LinkChanged { peer: node(peer), up: true, votes: true });
    }
    proposer
}

fn proposer(recorder: &Recorder) -> Role<ProposerActor> {
    proposer_with(recorder, TIMING, 1)
}

fn prepare(round: u64, collection: u64) -> Prepare {
    Prepare { ballot: ballot(round, "A"), height: Height(1), collection: CollectionNumber(collection) }
}

fn promise(prepare: Prepare) -> Promise {
    let Prepare { ballot, height, collection } = prepare;
    Promise { ballot, height, collection, accepted: None, log: LogOffer::default() }
}

fn nack(kind: NackKind, promised: Option<Ballot>, height: u64) -> Nack {
    let Prepare { ballot, height: asked, .. } = prepare(1, 1);
    Nack { ballot, asked, kind, promised, height: Height(height), state: Hash::ZERO }
}

/// Returns a message to this node's own acceptor.
fn own(message: Message) -> Sent {
    to("A", message)
}

fn compose(heard: &[&str]) -> Sent {
    let candidate = |name: &&str| (node(name), Arc::new(Candidate { accepted: None, log: LogOffer::default() }));
    Compose { collection: CollectionNumber(1), logs: Logs::Collected(heard.iter().map(candidate).collect()) }.into()
}

fn composed(value: Value) -> RoleMessage {
    composed_for(1, value)
}

fn composed_for(collection: u64, value: Value) -> RoleMessage {
    let composition =
        Composition { value, excluded: BTreeMap::new(), rejected: BTreeMap::new(), left_out: BTreeSet::new() };
    Composed { collection: CollectionNumber(collection), composition }
}

fn accepts(block: &Arc<Block>) -> [Sent; 3] {
    let accept = Message::Accept(Accept { ballot: ballot(1, "A"), block: block.clone() });
    [to("B", accept.clone()), to("C", accept.clone()), own(accept)]
}

fn done(not_heard: Option<BTreeSet<NodeId>>) -> Sent {
    CollectionDone(CollectionOutcome { began: 1, not_heard }).into()
}

fn chosen(block: &Block) -> RoleMessage {
    Chosen(block.height(), block.hash())
}

/// Runs a collection until all three nodes have promised, and the Ledger composes the block.
async fn collected(recorder: &Recorder, proposer: &Role<ProposerActor>) {
    proposer.tell(Settle(Some(1)));
    for name in ["A", "B", "C"] {
        proposer.receive(name, promise(prepare(1, 1)));
    }
    assert!(recorder.take().await.contains(&compose(&["A", "B", "C"])));
}

/// Runs a round until the block for height 1 is proposed.
async fn proposing(recorder: &Recorder, proposer: &Role<ProposerActor>) -> Arc<Block> {
    collected(recorder, proposer).await;
    let block = chain(1).remove(0);
    proposer.tell(composed(Value::Built(block.clone())));
    recorder.take().await;
    block
}

#[actix_rt::test]
async fn r3_all_are_asked_at_once_and_the_own_acceptor_is_waited_for_however_long_its_disk_takes() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposer.tell(Settle(Some(1)));
    let ask = Message::Prepare(prepare(1, 1));
    recorder.expect([to("B", ask.clone()), to("C", ask.clone()), own(ask.clone())]).await;
    proposer.receive("B", promise(prepare(1, 1)));
    proposer.receive("C", promise(prepare(1, 1)));
    recorder.advance(REPEAT).await;
    recorder.expect([own(ask)]).await;
    proposer.receive("A", promise(prepare(1, 1)));
    recorder.expect([compose(&["A", "B", "C"])]).await;
}

#[actix_rt::test]
async fn r9_the_block_is_composed_as_soon_as_everybody_is_heard() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposer.tell(Settle(Some(1)));
    proposer.receive("A", promise(prepare(1, 1)));
    proposer.receive("B", promise(prepare(1, 1)));
    recorder.take().await;
    recorder.expect_nothing().await;
    proposer.receive("C", promise(prepare(1, 1)));
    recorder.expect([compose(&["A", "B", "C"])]).await;
}

#[actix_rt::test]
async fn r9_beyond_the_majority_others_are_waited_for_as_long_as_the_grace() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposer.tell(Settle(Some(1)));
    proposer.receive("A", promise(prepare(1, 1)));
    proposer.receive("B", promise(prepare(1, 1)));
    recorder.take().await;
    recorder.advance(GRACE - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(SLACK).await;
    recorder.expect([compose(&["A", "B"])]).await;
}

/// Runs a collection for which C is too slow. Returns the outcome that the Ledger gets.
async fn collects_without_c(recorder: &Recorder, proposer: &Role<ProposerActor>, number: u64, grace: Duration) -> Sent {
    proposer.tell(Settle(Some(1)));
    proposer.receive("A", promise(prepare(1, number)));
    proposer.receive("B", promise(prepare(1, number)));
    recorder.take().await;
    recorder.advance(grace - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(SLACK).await;
    recorder.take().await;
    proposer.tell(composed_for(number, Value::Nothing));
    let outcome = recorder.take().await.into_iter().find(|sent| matches!(sent, Sent::Message(CollectionDone(..))));
    outcome.expect("the collection is over")
}

/// Returns the outcome of a collection without C, which may refuse requests up to this number.
fn without_c(refuses_up_to: u64) -> Sent {
    CollectionDone(CollectionOutcome { began: refuses_up_to, not_heard: Some([node("C")].into()) }).into()
}

#[actix_rt::test]
async fn r9_nobody_is_refused_because_a_connected_peer_is_slow_until_it_has_had_its_time() {
    let recorder = Recorder::new(tokio::time::pause);
    let second = Duration::from_secs(1);
    let proposer = proposer_with(&recorder, ProposerTiming { grace: Some(second), ..TIMING }, 1);
    for peer in ["B", "C"] {
        proposer.tell(Distance { peer: node(peer), answers_within: Some(Duration::ZERO) });
    }
    for number in 1..=6 {
        assert_eq!(collects_without_c(&recorder, &proposer, number, second).await, without_c(0), "{number}");
        // A late PROMISE changes nothing.
        proposer.receive("C", promise(prepare(1, number)));
    }
    // Another request has arrived in the meantime, and has not waited long enough.
    proposer.tell(Settle(Some(2)));
    assert_eq!(collects_without_c(&recorder, &proposer, 7, second).await, without_c(1));
}

#[actix_rt::test]
async fn r9_a_node_that_lacks_money_waits_for_the_round_trip_of_a_far_peer() {
    let recorder = Recorder::new(tokio::time::pause);
    let ms = Duration::from_millis;
    let proposer = proposer_with(&recorder, ProposerTiming { grace: Some(ms(200)), ..TIMING }, 1);
    assert_eq!(
        collects_without_c(&recorder, &proposer, 1, DEFAULT_ROUND_TRIP).await,
        without_c(0),
        "nothing is known of C yet"
    );
    proposer.tell(Distance { peer: node("B"), answers_within: Some(Duration::ZERO) });
    proposer.tell(Distance { peer: node("C"), answers_within: Some(ms(1_900)) });
    assert_eq!(collects_without_c(&recorder, &proposer, 2, ms(1_900)).await, without_c(0));
}

#[actix_rt::test]
async fn s5_a_far_peer_that_hangs_gets_its_whole_time_only_in_every_third_collection() {
    let recorder = Recorder::new(tokio::time::pause);
    let [short, whole] = [200, 900].map(Duration::from_millis);
    let proposer = proposer_with(&recorder, ProposerTiming { grace: Some(short), ..TIMING }, 1);
    proposer.tell(Distance { peer: node("B"), answers_within: Some(Duration::ZERO) });
    proposer.tell(Distance { peer: node("C"), answers_within: Some(whole) });
    for (number, grace) in (1..).zip([whole, short, short, whole]) {
        assert_eq!(collects_without_c(&recorder, &proposer, number, grace).await, without_c(0));
    }

    proposer.receive("C", promise(prepare(1, 4)));
    assert_eq!(collects_without_c(&recorder, &proposer, 5, whole).await, without_c(0), "C was only slow");
}

#[actix_rt::test]
async fn whoever_has_not_answered_is_asked_again_during_the_grace_as_well() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer_with(&recorder, ProposerTiming { grace: Some(REPEAT * 2), ..TIMING }, 1);
    proposer.tell(Settle(Some(1)));
    proposer.receive("A", promise(prepare(1, 1)));
    proposer.receive("B", promise(prepare(1, 1)));
    recorder.take().await;
    recorder.advance(REPEAT).await;
    recorder.expect([to("C", Message::Prepare(prepare(1, 1)))]).await;
}

#[actix_rt::test]
async fn r9_without_a_grace_a_peer_is_waited_for_until_its_link_goes_down() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer_with(&recorder, ProposerTiming { grace: None, ..TIMING }, 1);
    proposer.tell(Settle(Some(1)));
    proposer.receive("A", promise(prepare(1, 1)));
    proposer.receive("B", promise(prepare(1, 1)));
    recorder.take().await;
    recorder.advance(REPEAT).await;
    recorder.expect([to("C", Message::Prepare(prepare(1, 1)))]).await;
    proposer.tell(LinkChanged { peer: node("C"), up: false, votes: false });
    recorder.expect([compose(&["A", "B"])]).await;
}

#[actix_rt::test]
async fn the_learner_hears_of_a_block_before_anybody_is_asked_to_vote_for_it() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    collected(&recorder, &proposer).await;
    let block = chain(1).remove(0);
    proposer.tell(composed(Value::Built(block.clone())));
    let proposed = Proposed(ballot(1, "A"), block.clone()).into();
    recorder.expect([proposed].into_iter().chain(accepts(&block))).await;
}

#[actix_rt::test]
async fn r6_one_block_per_ballot_and_height() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    let block = proposing(&recorder, &proposer).await;
    let slot = Slot { ballot: ballot(1, "C"), block: chain(2).remove(1) };
    proposer.receive("C", Promise { accepted: Some(slot), ..promise(prepare(1, 1)) });
    proposer.tell(composed(Value::Built(chain(2).remove(1))));
    recorder.expect_nothing().await;
    for times in [1, 2, 4, 8, 8] {
        recorder.advance(REPEAT * times - SLACK).await;
        recorder.expect_nothing().await;
        recorder.advance(SLACK).await;
        recorder.expect(accepts(&block)).await;
    }
}

#[actix_rt::test]
async fn a_chosen_block_ends_the_round_and_its_repetition() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    let block = proposing(&recorder, &proposer).await;
    proposer.tell(chosen(&block));
    recorder.expect([done(Some(BTreeSet::new()))]).await;
    recorder.advance(WAIT).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn r9_a_collection_that_found_nothing_is_announced_and_no_block_is_proposed() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    collected(&recorder, &proposer).await;
    proposer.tell(composed(Value::Nothing));
    let idle = Message::Idle(Idle { ballot: ballot(1, "A"), height: Height(1) });
    let sent = recorder.take().await;
    assert!(sent.contains(&done(Some(BTreeSet::new()))), "{sent:?}");
    assert!(sent.contains(&to("B", idle.clone())) && sent.contains(&to("C", idle)), "{sent:?}");
    recorder.advance(WAIT).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_proposer_that_is_outbid_waits_and_tries_again_with_a_higher_ballot() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposing(&recorder, &proposer).await;
    proposer.receive("B", nack(NackKind::Outbid { open: true }, Some(ballot(7, "B")), 0));
    // After one failure, the delay is drawn from the upper half of twice the shortest one.
    recorder.advance(WAIT - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(WAIT + SLACK).await;
    let sent = recorder.take().await;
    // The number of repetitions since then depends on the random delay.
    let ask = Message::Prepare(prepare(8, 2));
    let asked = [own(ask.clone()), to("B", ask.clone()), to("C", ask)];
    assert!(!sent.is_empty() && sent.iter().all(|sent| asked.contains(sent)), "{sent:?}");
}

#[actix_rt::test]
async fn a_proposer_that_is_outbid_looks_again_once_the_winners_block_is_chosen() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposing(&recorder, &proposer).await;
    proposer.receive("B", nack(NackKind::Outbid { open: true }, Some(ballot(7, "B")), 0));
    recorder.expect_nothing().await;
    proposer.tell(chosen(&chain(1)[0]));
    recorder.expect([done(None)]).await;
    recorder.advance(WAIT * 10).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn a_node_without_the_ballot_offers_its_log_to_the_ballots_owner() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposer.tell(Overtaken(ballot(7, "B"), Some(Height(1))));
    proposer.tell(chosen(&chain(1)[0]));
    proposer.tell(Settle(None));
    let imagined = Prepare { ballot: ballot(7, "B"), height: Height(2), collection: CollectionNumber::UNASKED };
    recorder.expect([Delivered(node("B"), Message::Prepare(imagined)).into()]).await;
    recorder.advance(WAIT / 2 - SLACK).await;
    recorder.expect_nothing().await;
}

#[actix_rt::test]
async fn rivals_do_not_wait_equally_long() {
    let recorder = Recorder::new(tokio::time::pause);
    for seed in 1..=8 {
        let proposer = proposer_with(&recorder, TIMING, seed);
        proposer.tell(Overtaken(ballot(7, "B"), Some(Height(1))));
        proposer.tell(Settle(Some(1)));
    }
    // No proposer starts before half of the time. They do not all start at the same moment.
    recorder.advance(WAIT / 2 - SLACK).await;
    recorder.expect_nothing().await;
    recorder.advance(WAIT / 4).await;
    let asks_itself = |sent: &&Sent| matches!(sent, Sent::Message(Transmit(to, _)) if *to == node("A"));
    let early = recorder.take().await.iter().filter(asks_itself).count();
    assert!(0 < early && early < 8, "{early} of 8 in the first half");
}

#[actix_rt::test]
async fn r2_a_greater_height_is_reconciled_first_and_then_the_ledger_looks_again() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    collected(&recorder, &proposer).await;
    proposer.receive("B", nack(NackKind::Ahead, None, 2));
    recorder.expect([Gap(Height(2)).into()]).await;
    let blocks = chain(2);
    proposer.tell(chosen(&blocks[0]));
    recorder.expect_nothing().await;
    proposer.tell(chosen(&blocks[1]));
    recorder.expect([done(None)]).await;
}

#[actix_rt::test]
async fn r5_a_majority_that_calls_the_block_invalid_halts() {
    let recorder = Recorder::new(tokio::time::pause);
    let proposer = proposer(&recorder);
    proposing(&recorder, &proposer).await;
    proposer.receive("B", nack(NackKind::Invalid, None, 0));
    recorder.expect_nothing().await;
    proposer.receive("C", nack(NackKind::Invalid, None, 0));
    recorder.expect([Halt(HaltReason::InvalidForMajority(Height(1))).into()]).await;
    assert!(!proposer.connected(), "it has stopped");
}
