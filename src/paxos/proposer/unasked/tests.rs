use std::sync::Arc;

use super::super::tests::{ballot, block, built, nack, node, prepare, promise, proposer, sent};
use super::*;
use crate::ledger::{Composition, LogOffer, Run, Value};
use crate::paxos::message::NackKind;
use crate::paxos::{CollectionOutcome, ProposerTimer};
use crate::types::{Hash, Height, Seq};

/// Returns a proposer whose block 1 was chosen, and which keeps its ballot.
fn leader() -> Proposer {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 1, 1)));
    }
    let _ = proposer.on_composed(CollectionNumber(1), built(&block(1, 1)));
    let _ = proposer.on_chosen(Height(1), block(1, 1).hash());
    proposer
}

/// Returns a proposer whose acceptor has promised the ballot of B, and B's block 1 was chosen.
fn follower() -> Proposer {
    let mut proposer = proposer();
    proposer.on_overtaken(ballot(3, "B"), Some(Height(1)));
    assert_eq!(proposer.on_chosen(Height(1), Hash::ZERO), []);
    proposer
}

/// Returns a leader that has sent a block for height 2 only to its own acceptor, and the actions for that.
fn proposing_unasked() -> (Proposer, Actions) {
    let mut proposer = leader();
    assert_eq!(proposer.on_settle(None), composes(2, []));
    let actions = proposer.on_composed(CollectionNumber(2), built(&block(2, 1)));
    (proposer, actions)
}

/// Returns a log with this number of entries, from seq 1 on.
fn log(entries: usize) -> LogOffer {
    let operation = block(1, 1).runs()[0].operations[0];
    LogOffer { first: Seq(1), operations: vec![operation; entries], ..LogOffer::default() }
}

fn offer(round: u64, height: u64, entries: usize) -> Promise {
    Promise { log: log(entries), ..promise(prepare(round, height, 0)) }
}

fn composes<const N: usize>(collection: u64, offered: [(&str, usize); N]) -> [ProposerAction; 1] {
    let offered = offered.map(|(from, entries)| (node(from), log(entries).into()));
    [ProposerAction::Compose(CollectionNumber(collection), Logs::Offered(offered.into()))]
}

/// Returns a block with this number of entries of A and of B, both from seq 1 on.
fn shared(height: u64, of_a: usize, of_b: usize) -> Arc<Block> {
    let runs = [("A", of_a), ("B", of_b)].map(|(origin, entries)| Run {
        origin: node(origin),
        first: Seq(1),
        operations: log(entries).operations,
    });
    let runs = runs.into_iter().filter(|run| !run.operations.is_empty()).collect();
    Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, runs).unwrap())
}

/// Lets the last composed block be chosen.
fn settles(proposer: &mut Proposer, block: &Arc<Block>) -> Actions {
    let _ = proposer.on_composed(proposer.last_collection, built(block));
    proposer.on_chosen(block.height(), block.hash())
}

fn done(began: ArrivalNumber) -> ProposerAction {
    ProposerAction::Done(CollectionOutcome { began, not_heard: None })
}

#[test]
fn r7_a_block_without_a_prepare_is_sent_to_the_peers_when_its_entries_are_durable() {
    let (mut proposer, actions) = proposing_unasked();
    let to = |names: &[&str]| names.iter().map(|name| (node(name), "ACCEPT")).collect::<Vec<_>>();
    assert_eq!(sent(&actions), to(&["A"]));
    assert_eq!(sent(&proposer.on_timer(ProposerTimer::Repeat)), to(&["A"]));
    assert_eq!(sent(&proposer.on_link(node("B"), true, true)), []);
    assert_eq!(proposer.on_entries_durable(CollectionNumber(1)), [], "those of another");
    assert_eq!(sent(&proposer.on_entries_durable(CollectionNumber(2))), to(&["B", "C"]));
    assert_eq!(proposer.on_entries_durable(CollectionNumber(2)), [], "it is said once");
    assert_eq!(sent(&proposer.on_timer(ProposerTimer::Repeat)), to(&["B", "C", "A"]));
    assert_eq!(proposer.on_chosen(Height(2), block(2, 1).hash()), [done(0)], "it refuses nothing");
}

#[test]
fn r9_all_nodes_are_asked_if_a_request_needs_their_logs_or_no_majority_has_promised() {
    let asks_all = |proposer: &mut Proposer, mark| sent(&proposer.on_settle(mark)).len() == 3;
    assert!(!asks_all(&mut leader(), None));
    assert!(asks_all(&mut leader(), Some(1)));
    assert!(asks_all(&mut proposer(), None), "no majority has promised anything yet");
    let mut empty = leader();
    assert!(!asks_all(&mut empty, None));
    let _ = empty.on_composed(CollectionNumber(2), Composition { value: Value::Nothing, ..built(&block(2, 1)) });
    assert!(asks_all(&mut empty, None), "there was nothing in the own log");
    let mut overtaken = leader();
    let _ = overtaken.on_chosen(Height(2), Hash::ZERO);
    assert!(asks_all(&mut overtaken, None), "another node was at work");
}

#[test]
fn a_ballot_of_a_finished_round_is_exceeded_at_once_after_a_block_without_a_prepare() {
    let outbid = |open| nack(prepare(1, 2, 2), NackKind::Outbid { open }, Some(ballot(3, "B")), 1);
    for open in [false, true] {
        let (mut proposer, _) = proposing_unasked();
        let _ = proposer.on_entries_durable(CollectionNumber(2));
        let actions = proposer.on_nack(node("B"), outbid(open));
        assert_eq!(sent(&actions).len(), if open { 0 } else { 3 }, "who is at work is waited for");
    }
}

#[test]
fn the_node_with_the_ballot_settles_offers_at_once_or_after_the_current_round() {
    let mut proposer = leader();
    assert_eq!(proposer.on_promise(node("B"), offer(1, 2, 3)), composes(2, [("B", 3)]));
    assert_eq!(proposer.on_promise(node("C"), offer(1, 2, 2)), [], "a round is under way");
    let next = composes(3, [("C", 2)]);
    assert_eq!(settles(&mut proposer, &shared(2, 1, 3)), [done(0), next[0].clone()], "what B offered is settled");
    let nothing = Composition { value: Value::Nothing, ..built(&block(3, 1)) };
    assert_eq!(proposer.on_composed(CollectionNumber(3), nothing), [done(0)], "nobody need hear that it was settled");
    assert_eq!(proposer.on_promise(node("B"), offer(1, 3, 3)), [], "it comes twice");
    assert_eq!(proposer.on_promise(node("B"), offer(1, 3, 0)), [], "it is empty");
    assert_eq!(proposer.on_settle(None), composes(4, []));
}

#[test]
fn an_offer_that_arrives_during_a_round_without_result_is_settled_next() {
    let mut proposer = leader();
    let _ = proposer.on_promise(node("B"), offer(1, 2, 1));
    let _ = proposer.on_promise(node("C"), offer(1, 2, 1));
    let nothing = Composition { value: Value::Nothing, ..built(&block(2, 1)) };
    assert_eq!(proposer.on_composed(CollectionNumber(2), nothing)[1..], composes(3, [("C", 1)]));
}

#[test]
fn a_node_that_offers_entries_gets_no_idle_from_a_collection_that_found_nothing() {
    let mut proposer = leader();
    let _ = proposer.on_settle(Some(1));
    for from in ["A", "B", "C"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 2, 2)));
    }
    let _ = proposer.on_promise(node("B"), offer(1, 2, 1));
    let nothing = Composition { value: Value::Nothing, ..built(&block(2, 1)) };
    let actions = proposer.on_composed(CollectionNumber(2), nothing);
    assert_eq!(sent(&actions), [(node("C"), "IDLE"), (node("A"), "IDLE")]);
    assert_eq!(actions.last(), Some(&composes(3, [("B", 1)])[0]));
}

#[test]
fn an_offer_is_kept_until_a_block_contains_all_of_it() {
    let mut proposer = leader();
    let _ = proposer.on_promise(node("B"), offer(1, 2, 3));
    assert_eq!(settles(&mut proposer, &shared(2, 1, 2))[1..], composes(3, [("B", 3)]));
    assert_eq!(settles(&mut proposer, &shared(3, 1, 3)), [done(0)]);
}

#[test]
fn r5_an_offer_for_a_later_height_waits_for_the_missing_blocks() {
    let mut proposer = leader();
    let _ = proposer.on_settle(None);
    assert_eq!(proposer.on_promise(node("B"), offer(1, 3, 1)), [], "it heard first that block 2 is chosen");
    assert_eq!(settles(&mut proposer, &shared(2, 1, 0))[1..], composes(3, [("B", 1)]));
    let mut behind = leader();
    assert_eq!(behind.on_promise(node("B"), offer(1, 3, 1)), composes(2, []));
}

#[test]
fn offers_under_another_ballot_or_a_lost_one_are_not_settled() {
    let mut proposer = leader();
    assert_eq!(proposer.on_promise(node("B"), offer(2, 2, 1)), []);
    let _ = proposer.on_settle(None);
    let _ = proposer.on_promise(node("B"), offer(1, 2, 1));
    proposer.on_overtaken(ballot(3, "C"), Some(Height(2)));
    assert_eq!(settles(&mut proposer, &shared(2, 1, 0)), [done(0)]);
    assert_eq!(proposer.on_promise(node("B"), offer(1, 3, 1)), []);
}

#[test]
fn a_ballot_without_the_own_promise_is_kept_and_the_first_offer_makes_it_ask_all_nodes() {
    let mut proposer = proposer();
    let _ = proposer.on_settle(Some(1));
    let _ = proposer.on_promise(node("B"), promise(prepare(1, 1, 1)));
    assert_eq!(proposer.on_chosen(Height(1), Hash::ZERO), [done(1)], "before the own acceptor has promised");
    let actions = proposer.on_promise(node("B"), offer(1, 2, 1));
    assert_eq!(actions[0], ProposerAction::Send(node("B"), Message::Prepare(prepare(1, 2, 2))));
    assert_eq!(sent(&actions).len(), 3);
}

#[test]
fn all_nodes_are_asked_only_once_for_entries_that_are_already_settled() {
    let mut proposer = leader();
    let _ = proposer.on_nack(node("C"), nack(prepare(1, 1, 1), NackKind::Behind, Some(ballot(2, "C")), 0));
    assert_eq!(sent(&proposer.on_promise(node("B"), offer(1, 2, 1))).len(), 3, "C has seen another ballot");
    for from in ["A", "B"] {
        let _ = proposer.on_promise(node(from), promise(prepare(1, 2, 2)));
    }
    let _ = proposer.on_timer(ProposerTimer::Grace);
    let nothing = Composition { value: Value::Nothing, ..built(&block(2, 1)) };
    let actions = proposer.on_composed(CollectionNumber(2), nothing);
    assert!(sent(&actions).iter().all(|(_, message)| *message == "IDLE"), "{actions:?}");
}

#[test]
fn r9_offers_do_not_delay_requests_that_need_the_logs_of_all_nodes() {
    let mut proposer = leader();
    let _ = proposer.on_promise(node("B"), offer(1, 2, 1));
    assert_eq!(proposer.on_settle(Some(7)), []);
    let _ = proposer.on_promise(node("C"), offer(1, 2, 1));
    let actions = settles(&mut proposer, &shared(2, 1, 1));
    assert_eq!((&actions[0], sent(&actions).len()), (&done(0), 3), "all are asked");
    let nobody_else = proposer.on_chosen(Height(3), Hash::ZERO);
    assert_eq!(nobody_else, [done(7)]);
}

#[test]
fn a_proposer_that_mostly_settles_for_another_home_leaves_the_ballot_to_it() {
    let mut proposer = leader();
    let mut height = 1;
    let mut settle = |proposer: &mut Proposer, of_a, of_b| {
        height += 1;
        let first = Seq(10 * height);
        let log = LogOffer { first, ..log(of_b) };
        let actions = proposer.on_promise(node("B"), Promise { log, ..offer(1, height, 0) });
        let runs = shared(height, of_a, of_b).runs().iter().map(|run| Run { first, ..run.clone() }).collect();
        let _ = settles(proposer, &Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, runs).unwrap()));
        actions
    };
    for _ in 0..BLOCKS_FOR_OTHERS_MAX - 1 {
        assert_eq!(sent(&settle(&mut proposer, 1, 9)), []);
    }
    assert_eq!(sent(&settle(&mut proposer, 1, 7)), [], "an eighth of a block is enough to keep it");
    for _ in 0..BLOCKS_FOR_OTHERS_MAX {
        assert_eq!(sent(&settle(&mut proposer, 0, 1)), []);
    }
    assert_eq!(sent(&settle(&mut proposer, 0, 1)), [(node("B"), "IDLE")]);
}

#[test]
fn a_node_without_the_ballot_offers_its_log_and_checks_it_after_the_next_block() {
    let mut proposer = follower();
    let offers = |height| {
        let imagined = Prepare { ballot: ballot(3, "B"), height: Height(height), collection: CollectionNumber(0) };
        [ProposerAction::Offer(imagined), ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })]
    };
    assert_eq!(proposer.on_settle(None), offers(2));
    assert_eq!(proposer.on_chosen(Height(2), Hash::ZERO), [done(0)]);
    assert_eq!(proposer.on_settle(None), offers(3));
    let actions = proposer.on_timer(ProposerTimer::Wait { attempt: 0 });
    assert_eq!(sent(&actions).len(), 3, "nobody settled it");
}

#[test]
fn a_node_that_needs_all_logs_takes_the_ballot() {
    assert_eq!(sent(&follower().on_settle(Some(1))).len(), 3);
}

#[test]
fn a_log_that_was_sent_in_an_open_round_is_not_offered_again() {
    let mut proposer = follower();
    proposer.on_overtaken(ballot(4, "C"), Some(Height(2)));
    assert_eq!(proposer.on_settle(None), [ProposerAction::Start(ProposerTimer::Wait { attempt: 0 })]);
}

#[test]
fn a_higher_ballot_ends_the_wait_for_the_lower_one() {
    for promised_at in [None, Some(Height(2))] {
        let mut proposer = follower();
        let _ = proposer.on_settle(None);
        assert_eq!(proposer.on_overtaken(ballot(4, "C"), promised_at), [done(0)]);
        let sends = sent(&proposer.on_settle(None)).len();
        assert_eq!(sends, if promised_at.is_some() { 0 } else { 3 }, "a round that is open here settles this log too");
    }
}

#[test]
fn a_proposer_that_leaves_the_ballot_or_disconnects_is_not_waited_for() {
    let mut left = follower();
    let _ = left.on_settle(None);
    let actions = left.on_idle(Idle { ballot: ballot(3, "B"), height: Height(2) });
    assert_eq!(sent(&actions), [(node("B"), "PREPARE"), (node("C"), "PREPARE"), (node("A"), "PREPARE")]);
    let mut down = follower();
    let _ = down.on_settle(None);
    assert_eq!(down.on_link(node("C"), true, false), [], "another's");
    assert_eq!(down.on_link(node("B"), false, false), [done(0)], "it is not waited for");
    assert_eq!(sent(&down.on_settle(None)), [(node("C"), "PREPARE"), (node("A"), "PREPARE")]);
    let mut in_its_round = proposer();
    in_its_round.on_overtaken(ballot(3, "B"), Some(Height(1)));
    let _ = in_its_round.on_settle(Some(4));
    assert_eq!(in_its_round.on_link(node("B"), false, false), [done(4)]);
    assert_eq!(sent(&in_its_round.on_settle(Some(4))).len(), 2);
}

#[test]
fn r6_a_node_goes_on_offering_its_log_after_a_collection_that_found_nothing() {
    let offers_after_idle_of = |round| {
        let mut proposer = proposer();
        proposer.on_overtaken(ballot(3, "B"), Some(Height(1)));
        assert_eq!(proposer.on_idle(Idle { ballot: ballot(round, "B"), height: Height(1) }), []);
        matches!(proposer.on_settle(None)[0], ProposerAction::Offer(_))
    };

    assert!(offers_after_idle_of(3));
    assert!(!offers_after_idle_of(4), "its acceptor has not promised that ballot");
}

#[test]
fn s13_a_request_for_all_logs_ends_the_wait_for_an_offer_once_the_ledger_has_given_that_up() {
    let mut proposer = follower();
    let _ = proposer.on_offer_given_up();
    let _ = proposer.on_settle(None);
    assert_eq!(proposer.on_settle(Some(1)), [], "the ledger has not given up this offer");

    let _ = proposer.on_offer_given_up();
    assert_eq!(sent(&proposer.on_settle(Some(1))).len(), 3);
}
