use std::assert_matches;

use super::*;
use crate::ledger::{Action, Operation, Run};
use crate::types::{Amount, Seq};

fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

const OWN: Incarnation = Incarnation(1);

fn reconcile(admitted: bool) -> Reconcile {
    let peers = [node("B"), node("C")];
    Reconcile::new(OWN, peers, 2, admitted, false, (Height(0), Hash::ZERO))
}

/// Returns a zombie with both connections up.
fn zombie() -> Reconcile {
    let mut zombie = reconcile(true);
    let _ = zombie.start();
    for peer in ["B", "C"] {
        assert_eq!(zombie.on_link(node(peer), true), [zombie.request(node(peer))]);
    }
    zombie
}

fn ack(height: u64) -> ReconcileAck {
    ReconcileAck { held: vec![(Height(0), Height(height))], tip: Hash::ZERO }
}

fn block(height: u64) -> Arc<Block> {
    let action = Action::Transfer { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(height) };
    let operations = vec![Operation { id: 1.into(), action }];
    let runs = vec![Run { origin: node("A"), first: Seq(1), operations }];
    Arc::new(Block::new(Height(height), Hash::ZERO, Hash::ZERO, runs).unwrap())
}

fn request(to: &str, from_height: u64, to_height: u64) -> Effect<ReconcileAction> {
    let request = BlocksRequest { from: Height(from_height), to: Height(to_height) };
    act(ReconcileAction::Send(node(to), Message::BlocksRequest(request)))
}

/// Returns the actions at the beginning of a fetch: the first request, and the retry timer.
fn fetches(from: &str, from_height: u64, to_height: u64) -> [Effect<ReconcileAction>; 2] {
    [request(from, from_height, to_height), act(ReconcileAction::Start(ReconcileTimer::Retry))]
}

fn blocks(heights: impl IntoIterator<Item = u64>) -> BlocksResponse {
    BlocksResponse { blocks: heights.into_iter().map(block).map(SentBlock::Known).collect() }
}

/// Returns the action that delivers the blocks of a response.
fn delivers(response: &BlocksResponse) -> Effect<ReconcileAction> {
    act(ReconcileAction::Deliver(response.blocks.iter().map(|block| block.block().unwrap()).collect()))
}

#[test]
fn r17_the_answer_of_a_node_without_a_vote_does_not_count() {
    let peers = ["B", "C", "D"].map(node);
    let voters = Voters::among(4, Some(node("D")));
    let mut zombie = Reconcile::new(Incarnation(1), peers, voters, true, false, (Height(0), Hash::ZERO));
    let _ = zombie.start();
    let _ = peers.map(|peer| zombie.on_link(peer, true));
    for (from, standing) in [("D", Standing::Zombie), ("B", Standing::Ready)] {
        let _ = zombie.on_ack(node(from), &ack(0));
        assert_eq!(zombie.standing(), standing, "with the answer of {from}");
    }
}

#[test]
fn r11_a_baby_is_admitted_when_every_peer_knows_it() {
    let mut baby = reconcile(false);
    assert_eq!(baby.start(), [act(ReconcileAction::Start(ReconcileTimer::GiveUp))]);
    assert_eq!(baby.on_hello(node("B"), None, Height(0)), [], "it has not heard of this node, so it says nothing");
    assert_eq!(baby.on_hello(node("C"), Some(Incarnation(1)), Height(0)), []);
    assert_eq!(baby.not_cleared(), BTreeSet::from([node("B")]));
    let effects = baby.on_hello(node("B"), Some(Incarnation(1)), Height(0));
    assert_eq!(effects[..2], [Effect::Persist(Record::Admitted), act(ReconcileAction::Admitted)]);
}

#[test]
fn r11_a_peer_that_knows_another_incarnation_stops_the_node_even_if_forced() {
    for force in [false, true] {
        let mut baby = Reconcile { force, ..reconcile(false) };
        let effects = baby.on_hello(node("B"), Some(Incarnation(9)), Height(0));
        let Effect::Halt(reason) = &effects[0] else { panic!("{effects:?}") };
        assert!(reason.to_string().contains("stop all nodes, wipe their stores"), "{reason}");
    }
}

#[test]
fn r11_after_the_wait_only_peers_that_never_took_part_are_excused() {
    let admitted = [Effect::Persist(Record::Admitted), act(ReconcileAction::Admitted)];
    let without = |name| reconcile(false).with_absent_peers([node(name)].into());
    let mut baby = without("C");
    let _ = baby.on_hello(node("B"), Some(OWN), Height(0));
    assert_eq!(baby.standing(), Standing::Baby);
    assert_eq!(baby.on_timer(ReconcileTimer::GiveUp)[..2], admitted);
    let mut late = without("C");
    assert_eq!(late.on_timer(ReconcileTimer::GiveUp), []);
    assert_eq!(late.on_hello(node("B"), Some(OWN), Height(0))[..2], admitted);
    let mut other = without("B");
    let _ = (other.on_hello(node("B"), Some(OWN), Height(0)), other.on_timer(ReconcileTimer::GiveUp));
    assert_eq!(other.standing(), Standing::Baby, "C may have settled something with the store that this node lost");
}

#[test]
fn r11_without_names_only_so_few_peers_are_excused_that_they_cannot_have_settled_anything() {
    for (names, heard, standing) in
        [("BC", "B", Standing::Baby), ("BCDE", "BCD", Standing::Zombie), ("BCDE", "BC", Standing::Baby)]
    {
        let nodes = |names: &str| names.chars().map(|name| node(&name.to_string())).collect::<Vec<_>>();
        let majority = names.len().div_ceil(2) + 1;
        let mut forced = Reconcile::new(OWN, nodes(names), majority, false, true, (Height(0), Hash::ZERO));
        for peer in nodes(heard) {
            let _ = forced.on_hello(peer, Some(OWN), Height(0));
        }
        let _ = forced.on_timer(ReconcileTimer::GiveUp);
        assert_eq!(forced.standing(), standing, "{heard} of {names} were heard");
    }
}

#[test]
fn a_zombie_fetches_from_the_longest_chain_in_frames_and_is_ready() {
    let mut zombie = zombie();
    assert_eq!(zombie.on_ack(node("C"), &ack(5))[1..], fetches("C", 1, 5));
    assert_eq!(zombie.on_blocks(node("B"), blocks(1..=5)), [], "nobody asked B");
    let effects = zombie.on_blocks(node("C"), blocks(1..=3));
    assert_eq!(effects, [delivers(&blocks(1..=3)), request("C", 4, 5)]);
    assert_eq!(zombie.on_applied(Height(2), Hash::ZERO), []);
    assert_eq!(zombie.on_applied(Height(3), Hash::ZERO), [], "the rest is asked for");
    let _ = zombie.on_blocks(node("C"), blocks(4..=5));
    let _ = zombie.on_applied(Height(4), Hash::ZERO);
    assert_eq!(zombie.on_applied(Height(5), Hash::ZERO), [act(ReconcileAction::Ready)]);
}

#[test]
fn the_next_frame_is_requested_while_one_is_applied_but_no_third_one() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(9));
    let delivers = |range| delivers(&blocks(range));
    assert_eq!(zombie.on_blocks(node("C"), blocks(1..=2)), [delivers(1..=2), request("C", 3, 9)]);
    assert_eq!(zombie.on_blocks(node("C"), blocks(3..=4)), [delivers(3..=4)], "two are to be applied");
    assert_eq!(zombie.on_blocks(node("C"), blocks(5..=6)), [], "nobody asked for these");
    assert_eq!(zombie.on_applied(Height(1), Hash::ZERO), []);
    assert_eq!(zombie.on_applied(Height(2), Hash::ZERO), [request("C", 5, 9)]);
    assert_eq!(zombie.on_applied(Height(4), Hash::ZERO), [], "it is asked for");
    assert_eq!(zombie.on_blocks(node("C"), blocks(5..=9)), [delivers(5..=9)]);
    assert_eq!(zombie.on_applied(Height(9), Hash::ZERO), [act(ReconcileAction::Ready)]);
}

#[test]
fn a_frame_that_does_not_continue_the_previous_one_is_rejected() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(9));
    let _ = zombie.on_ack(node("B"), &ack(8));
    let _ = zombie.on_blocks(node("C"), blocks(1..=2));
    assert_eq!(zombie.on_blocks(node("C"), blocks(4..=5)), fetches("B", 1, 8));
}

#[test]
fn a_peer_that_dies_or_sends_invalid_blocks_is_replaced_by_the_next_longest_chain() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(5));
    let _ = zombie.on_ack(node("B"), &ack(4));
    let mut rubbish = zombie.clone();
    assert_eq!(rubbish.on_blocks(node("C"), blocks([2, 1])), fetches("B", 1, 4));
    let mut empty = zombie.clone();
    assert_eq!(empty.on_blocks(node("C"), blocks([])), fetches("B", 1, 4));
    // The sender has not decoded these blocks: one is invalid, and one has another height than stated.
    for (height, bytes) in [(2, &block(2).bytes()[1..]), (2, block(3).bytes())] {
        let mut response = blocks([1]);
        response.blocks.push(SentBlock::Stored(Height(height), bytes.into()));
        assert_eq!(zombie.clone().on_blocks(node("C"), response), fetches("B", 1, 4));
    }
    let mut stored = blocks([]);
    stored.blocks.extend([1, 2].map(|height| SentBlock::Stored(Height(height), block(height).bytes().into())));
    let delivered = delivers(&blocks(1..=2));
    assert_eq!(zombie.clone().on_blocks(node("C"), stored), [delivered, request("C", 3, 5)]);
    assert_eq!(zombie.on_link(node("C"), false), fetches("B", 1, 4));
    let mut silent = rubbish;
    assert_eq!(silent.on_timer(ReconcileTimer::Retry).len(), 3, "a new round of asking");
}

#[test]
fn a_node_without_peers_serves_clients_after_a_time() {
    let mut zombie = reconcile(true);
    let _ = zombie.start();
    assert_eq!(zombie.on_timer(ReconcileTimer::GiveUp), [act(ReconcileAction::Ready)]);
    let mut single = Reconcile::new(Incarnation(1), [], 1, false, false, (Height(0), Hash::ZERO));
    let effects = single.start();
    assert!(effects.contains(&Effect::Persist(Record::Admitted)));
    assert_eq!(single.standing(), Standing::Ready);
}

#[test]
fn a_gap_starts_one_reconciliation() {
    let mut node_a = zombie();
    let _ = node_a.on_ack(node("B"), &ack(0));
    assert_eq!(node_a.standing(), Standing::Ready);
    assert_eq!(node_a.on_gap(Height(2)).len(), 3, "two requests and a timer");
    assert_eq!(node_a.on_gap(Height(3)), []);
    assert_eq!(node_a.on_ack(node("C"), &ack(3))[1..], fetches("C", 1, 3));
}

#[test]
fn only_existing_blocks_are_served() {
    let mut node_a = zombie();
    let _ = node_a.on_applied(Height(4), Hash::ZERO);
    let ask = |from, to| node_a.on_blocks_request(node("B"), BlocksRequest { from: Height(from), to: Height(to) });
    let served = BlocksRequest { from: Height(2), to: Height(4) };
    assert_eq!(ask(2, 9), [act(ReconcileAction::Serve(node("B"), served))]);
    assert_eq!(ask(5, 9), []);
    assert_eq!(ask(0, 4), []);
}

#[test]
fn a_fetch_that_begins_after_a_late_answer_is_also_retried() {
    let mut node_a = zombie();
    let effects = node_a.on_ack(node("B"), &ack(0));
    assert!(effects.contains(&act(ReconcileAction::Ready)));
    assert_eq!(node_a.on_timer(ReconcileTimer::Retry), [], "not asking: the timer ends");
    // C has more blocks, and its answer was late.
    let effects = node_a.on_ack(node("C"), &ack(3));
    assert!(effects.contains(&request("C", 1, 3)));
    assert!(effects.contains(&act(ReconcileAction::Start(ReconcileTimer::Retry))), "or a loss would end it");
}

#[test]
fn a_node_that_was_admitted_late_also_stops_waiting() {
    let mut baby = reconcile(false);
    let _ = baby.start();
    assert_eq!(baby.on_timer(ReconcileTimer::GiveUp), []);
    let _ = baby.on_hello(node("B"), Some(Incarnation(1)), Height(0));
    let effects = baby.on_hello(node("C"), Some(Incarnation(1)), Height(0));
    assert!(effects.contains(&act(ReconcileAction::Start(ReconcileTimer::GiveUp))));
}

#[test]
fn blocks_that_arrive_after_the_timeout_are_used() {
    let mut slow = zombie();
    let _ = slow.on_ack(node("C"), &ack(5));
    // On a slow connection, each frame takes longer than the timeout.
    assert_eq!(slow.on_timer(ReconcileTimer::Retry).len(), 3, "a new round of asking");
    let late = blocks(1..=3);
    assert_eq!(slow.on_blocks(node("B"), late.clone()), [], "nobody asked B");
    assert_eq!(slow.on_blocks(node("C"), late.clone()), [delivers(&late)]);
    assert_eq!(slow.on_blocks(node("C"), late), [], "they were asked for once");
    let _ = slow.on_ack(node("C"), &ack(5));
    let _ = slow.on_applied(Height(1), Hash::ZERO);
    let _ = slow.on_applied(Height(2), Hash::ZERO);
    assert_eq!(slow.on_applied(Height(3), Hash::ZERO), fetches("C", 4, 5));
}

#[test]
fn late_blocks_are_used_although_another_peer_was_asked_since() {
    let mut slow = zombie();
    let _ = slow.on_ack(node("C"), &ack(5));
    let _ = slow.on_timer(ReconcileTimer::Retry);
    assert_eq!(slow.on_ack(node("B"), &ack(5))[1..], fetches("B", 1, 5));
    let late = blocks(1..=3);
    assert_eq!(slow.on_blocks(node("C"), late.clone()), [delivers(&late)]);
    assert_eq!(slow.on_blocks(node("B"), blocks(1..=5)).len(), 1, "B's are still awaited");
}

#[test]
fn r11_the_advice_to_delete_all_stores_needs_that_neither_node_has_a_block() {
    for (own, theirs) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let mut baby = Reconcile { height: Height(own), ..reconcile(false) };
        let effects = baby.on_hello(node("B"), Some(Incarnation(9)), Height(theirs));
        let [Effect::Halt(HaltReason::LostDisk { nothing_settled, .. })] = &effects[..] else { panic!("{effects:?}") };
        assert_eq!(*nothing_settled, (own, theirs) == (0, 0), "heights {own} and {theirs}");
    }
}

#[test]
fn blocks_that_are_already_known_do_not_invalidate_the_following_ones() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(5));
    let _ = zombie.on_applied(Height(2), Hash::ZERO);
    let effects = zombie.on_blocks(node("C"), blocks(1..=4));
    assert_eq!(effects, [delivers(&blocks(3..=4)), request("C", 5, 5)]);
}

#[test]
fn a_useless_late_answer_does_not_count_against_a_newer_one_of_the_same_peer() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(5));
    let _ = zombie.on_timer(ReconcileTimer::Retry);
    let _ = zombie.on_ack(node("B"), &ack(5));
    let _ = zombie.on_ack(node("C"), &ack(5));
    assert_eq!(zombie.on_blocks(node("C"), blocks([])), []);
    assert_eq!(zombie.on_link(node("B"), false), fetches("C", 1, 5));
}

#[test]
fn a_fetch_in_progress_is_not_restarted_and_a_finished_one_needs_no_timer() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(5));
    let _ = zombie.on_blocks(node("C"), blocks(1..=3));
    let goes_on = act(ReconcileAction::Start(ReconcileTimer::Retry));
    assert_eq!(zombie.on_timer(ReconcileTimer::Retry), [goes_on], "blocks came since the last time");
    assert_eq!(zombie.clone().on_timer(ReconcileTimer::Retry).len(), 3, "none came: a new round of asking");
    let _ = zombie.on_applied(Height(3), Hash::ZERO);
    let _ = zombie.on_blocks(node("C"), blocks(4..=5));
    assert_eq!(zombie.on_applied(Height(5), Hash::ZERO), [act(ReconcileAction::Ready)]);
    assert_eq!(zombie.on_timer(ReconcileTimer::Retry), []);
}

#[test]
fn a_node_does_not_serve_clients_while_it_lacks_reported_blocks() {
    let mut zombie = zombie();
    let _ = zombie.on_ack(node("C"), &ack(5));
    let _ = zombie.on_ack(node("B"), &ack(0));
    assert_eq!(zombie.on_blocks(node("C"), blocks([])), [], "nobody else has them: the next round asks again");
    assert_eq!(zombie.standing(), Standing::Zombie);
}

#[test]
fn r16_a_replaced_store_is_admitted_by_a_block_and_not_by_peers() {
    let mut baby = reconcile(false);
    let _ = baby.start();
    for peer in ["B", "C"] {
        let effects = baby.on_hello_after(node(peer), Some(Incarnation(1)), Height(5), Height(5));
        assert!(!effects.contains(&Effect::Persist(Record::Admitted)), "others voted as this node up to there");
    }
    let effects = baby.on_named(Height(5));
    assert_eq!(effects[..2], [Effect::Persist(Record::Admitted), act(ReconcileAction::Admitted)]);
    assert_eq!(baby.on_named(Height(5)), [], "once");
}

#[test]
fn r16_a_new_store_is_not_admitted_by_a_block_that_it_lacks() {
    // The node began the bank alone, so its chain contains no other node that would have to answer.
    let mut baby = Reconcile::new(OWN, [node("B")], 1, false, false, (Height(0), Hash::ZERO));
    let _ = baby.on_hello_after(node("B"), Some(OWN), Height(9), Height(5));
    let _ = baby.on_applied(Height(4), Hash::ZERO);
    assert!(!baby.start().contains(&Effect::Persist(Record::Admitted)));
    assert_eq!(baby.standing(), Standing::Baby);
    let _ = baby.on_applied(Height(5), Hash::ZERO);
    assert_eq!(baby.on_named(Height(5))[0], Effect::Persist(Record::Admitted));
}

#[test]
fn r16_a_peer_with_an_older_list_of_nodes_stops_no_node() {
    let mut baby = reconcile(false);
    let _ = baby.on_hello_after(node("B"), Some(Incarnation(1)), Height(5), Height(5));
    let effects = baby.on_hello_after(node("C"), Some(Incarnation(9)), Height(4), Height(0));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Halt(_))), "{effects:?}");
    let effects = baby.on_hello_after(node("C"), Some(Incarnation(9)), Height(7), Height(7));
    assert_matches!(effects[..], [Effect::Halt(HaltReason::LostDisk { .. })], "it was replaced again: {effects:?}");
}
