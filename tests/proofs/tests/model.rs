//! Runs the core in every order of events within the limits of each scope. Each search covers all states, and their
//! number is known.
//!
//! `MODEL_SIZE=large` adds scopes that take minutes.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use paxos_banking::paxos::Message;
use paxos_banking::types::Height;
use paxos_banking_proofs::model::{Ask, Before, Flaw, Model, ONE_BLOCK_PER_HEIGHT, Reached, Scope};
use stateright::{Checker, HasDiscoveries, Model as _};

const ALL: &[&str] = &["A", "B", "C"];

/// Returns true for messages of reconciliation. These have their own scope, because they would multiply the states of
/// the others.
fn reconciliation(message: &Message) -> bool {
    matches!(message, Message::ReconcileRequest(_) | Message::ReconcileAck(_))
}

/// A and B have an entry each, and settle at the same time. Any node can crash once.
fn two_proposers() -> Scope {
    Scope {
        before: &[Before::Ask("A", Ask::Transfer("B", 30)), Before::Ask("B", Ask::Transfer("C", 20))],
        asks: &[("A", Ask::Settle), ("B", Ask::Settle)],
        crashing: ALL,
        crashes: 1,
        timers: 0,
        rounds: 1,
        settles: 0,
        slow: &[],
        loses: reconciliation,
        last_height: Height(1),
        reaches: &[Reached::BlockOfA, Reached::BlockOfB, Reached::Adopted, Reached::AppliedAfterCrash],
        shares_votes: false,
        reduced: true,
        collects: false,
        flaw: None,
    }
}

/// Like [`two_proposers`], but a node that is outbid, or has a vote without an outcome, tries again with a higher
/// ballot. All COMMITs are lost, so nodes have to ask for chosen blocks.
fn tries_again() -> Scope {
    Scope {
        crashes: 0,
        timers: 1,
        rounds: 2,
        loses: |message| reconciliation(message) || matches!(message, Message::Commit(_)),
        reaches: &[Reached::BlockOfA, Reached::BlockOfB, Reached::Adopted],
        ..two_proposers()
    }
}

/// A settles, approves another entry, and settles again. It can crash once.
fn two_heights() -> Scope {
    Scope {
        crashing: &["A"],
        before: &[Before::Ask("A", Ask::Transfer("B", 30))],
        asks: &[("A", Ask::Settle), ("A", Ask::Transfer("C", 5)), ("A", Ask::Settle)],
        rounds: 2,
        last_height: Height(2),
        reaches: &[Reached::BlockOfA, Reached::AppliedAfterCrash, Reached::AllAtLastHeight],
        ..two_proposers()
    }
}

/// C has missed three blocks, and comes back. A has all of them, and B lacks the last one. C can crash again.
fn lagging_peer() -> Scope {
    Scope {
        before: &[
            Before::Without("C"),
            Before::Ask("A", Ask::Transfer("B", 1)),
            Before::Ask("A", Ask::Settle),
            Before::Ask("A", Ask::Transfer("B", 2)),
            Before::Ask("A", Ask::Settle),
            Before::Ask("A", Ask::Transfer("B", 3)),
            Before::Ask("A", Ask::Settle),
            Before::Crash("C"),
        ],
        asks: &[("A", Ask::Greet)],
        crashing: &["C"],
        timers: 1,
        loses: |_| false,
        last_height: Height(3),
        reaches: &[Reached::AppliedAfterCrash, Reached::AllAtLastHeight],
        ..two_proposers()
    }
}

/// A settles, and can crash at any point. The disks of A and B are slow.
fn slow_disks() -> Scope {
    Scope {
        asks: &[("A", Ask::Settle)],
        crashing: &["A"],
        slow: &["A", "B"],
        reaches: &[Reached::BlockOfA, Reached::AppliedAfterCrash],
        ..two_proposers()
    }
}

/// A settles on a slow disk, and can crash at any point. All COMMITs are lost, so B and C learn of the block only by
/// counting the vote of A with their own (R3).
fn shared_votes() -> Scope {
    Scope {
        before: &[Before::Ask("A", Ask::Transfer("B", 30))],
        slow: &["A"],
        loses: |message| reconciliation(message) || matches!(message, Message::Commit(_)),
        reaches: &[Reached::BlockOfA, Reached::AllAtLastHeight],
        shares_votes: true,
        ..slow_disks()
    }
}

/// A settles two blocks under one ballot. B approves an entry at any time.
fn kept_ballot() -> Scope {
    Scope {
        before: &[Before::Ask("A", Ask::Transfer("B", 30))],
        asks: &[("A", Ask::Settle), ("A", Ask::Settle), ("B", Ask::Transfer("C", 20))],
        crashes: 0,
        last_height: Height(2),
        reaches: &[Reached::BlockOfA, Reached::BallotKept, Reached::AllAtLastHeight],
        ..two_proposers()
    }
}

/// A keeps an earlier ballot, approves an entry, and collects the logs of the others while the entry is being written.
fn slow_log() -> Scope {
    Scope {
        before: &[Before::Ask("A", Ask::Transfer("B", 30)), Before::Ask("A", Ask::Settle)],
        asks: &[("A", Ask::Transfer("C", 5)), ("A", Ask::Settle)],
        crashing: &["A"],
        rounds: 2,
        slow: ALL,
        last_height: Height(2),
        reaches: &[Reached::BallotKept, Reached::AppliedAfterCrash, Reached::AllAtLastHeight],
        ..two_proposers()
    }
}

/// A keeps an earlier ballot, and settles an entry without the logs of the others while the entry is being written.
fn alone() -> Scope {
    Scope { asks: &[("A", Ask::Settled("C", 5))], crashing: ALL, ..slow_log() }
}

/// Like [`alone`], but B proposes a block for the same height.
fn alone_with_a_rival() -> Scope {
    Scope {
        asks: &[("A", Ask::Settled("C", 5)), ("B", Ask::Settle)],
        crashes: 0,
        slow: &[],
        reaches: &[Reached::BallotKept, Reached::Adopted, Reached::AllAtLastHeight],
        ..slow_log()
    }
}

/// A keeps an earlier ballot. B offers an entry to A, which settles it alone or with its own one. A can crash at any
/// point. Then B settles by itself.
fn offered() -> Scope {
    Scope {
        asks: &[("B", Ask::Settled("C", 5)), ("A", Ask::Settled("C", 1))],
        slow: &[],
        reaches: &[Reached::BallotKept, Reached::Offered, Reached::AllAtLastHeight],
        ..slow_log()
    }
}

/// A settles, and collects again under the same ballot. B answers before it has written the block, and can crash at any
/// point.
fn slow_blocks() -> Scope {
    Scope {
        before: &[Before::Ask("A", Ask::Transfer("B", 30))],
        asks: &[("A", Ask::Settle), ("A", Ask::Settle)],
        crashing: &["B"],
        slow: &["B"],
        reaches: &[Reached::PromiseBeforeBlock, Reached::AppliedAfterCrash, Reached::AllAtLastHeight],
        ..two_proposers()
    }
}

/// A is the only voter. C, which has no vote, names B in its place, while A settles an entry. So the majorities before
/// and after the change have no node in common. Each node restarts at any time after it has the block.
fn other_voters() -> Scope {
    Scope {
        before: &[
            Before::Ask("A", Ask::Upgrade),
            Before::Ask("A", Ask::Voters(&["A"])),
            Before::Ask("A", Ask::Transfer("B", 30)),
        ],
        asks: &[("C", Ask::Voters(&["B"])), ("A", Ask::Settle)],
        crashes: 0,
        rounds: 3,
        last_height: Height(4),
        reaches: &[Reached::VotersChangedBySite],
        ..two_proposers()
    }
}

/// A is the only voter, and the shops B and C have no link. B has paid C, which is then asked for more than it has.
fn shops() -> Scope {
    Scope {
        before: &[
            Before::Ask("A", Ask::Upgrade),
            Before::Ask("A", Ask::Voters(&["A"])),
            Before::Ask("B", Ask::Transfer("C", 20)),
        ],
        asks: &[("C", Ask::Transfer("A", 200))],
        crashes: 0,
        rounds: 3,
        settles: 1,
        loses: |message| {
            let brings_block = matches!(message, Message::Commit(commit) if commit.block.is_some());
            reconciliation(message) || brings_block || matches!(message, Message::Nack(_) | Message::Idle(_))
        },
        last_height: Height(3),
        reaches: &[Reached::RefusedByShop],
        ..two_proposers()
    }
}

/// Explores all states of a scope, and checks their number.
fn explore(name: &str, scope: Scope, states: usize) {
    let model = Model::new(scope);
    let seen = model.seen();
    let checker = model.checker().threads(2).spawn_bfs().join();
    // Read the counter now: the next checks compute some states again.
    let expanded = seen.expanded.load(Ordering::Relaxed);
    let (unique, depth) = (checker.unique_state_count(), checker.max_depth());
    println!("{name}: {unique} states, {} steps, depth about {depth}", checker.state_count());
    checker.assert_properties();
    assert!(checker.is_done(), "{name}: it ended too early");
    assert_eq!(expanded, unique, "{name}: states were found and not looked at");
    assert_eq!(unique, states, "{name}: the core, or the model, does something else than before");
}

fn large() -> bool {
    match std::env::var("MODEL_SIZE") {
        Err(_) => false,
        Ok(size) if size == "large" => true,
        Ok(other) => panic!("MODEL_SIZE={other}: large, or nothing"),
    }
}

#[test]
fn two_proposers_and_a_crash_settle_one_block() {
    explore("two proposers", two_proposers(), 153_620);
}

#[test]
fn proposers_that_try_again_settle_one_block() {
    explore("tries again", tries_again(), 85_429);
    if large() {
        explore("tries again, and hears of blocks", Scope { loses: reconciliation, ..tries_again() }, 459_147);
    }
}

#[test]
fn one_proposer_settles_two_heights_across_a_crash() {
    explore("two heights", two_heights(), 227_700);
    if large() {
        explore("two heights, anybody crashes", Scope { crashing: ALL, ..two_heights() }, 814_500);
    }
}

#[test]
fn a_node_that_comes_back_gets_the_chain_though_the_peer_that_answers_first_lags() {
    explore("lagging peer", lagging_peer(), 67_134);
    if large() {
        explore("lagging peer, anybody crashes", Scope { crashing: ALL, ..lagging_peer() }, 1_164_896);
    }
}

#[test]
fn nothing_is_sent_between_a_write_and_its_flush() {
    explore("slow disks", slow_disks(), 92_253);
    if large() {
        let asks = &[("A", Ask::Settle), ("B", Ask::Transfer("C", 1))];
        explore("slow disks everywhere", Scope { asks, slow: ALL, ..slow_disks() }, 2_492_960);
    }
}

#[test]
fn each_of_three_voters_learns_of_a_block_from_two_votes() {
    explore("shared votes", shared_votes(), 18_167);
}

#[test]
fn a_collection_under_a_kept_ballot_overtakes_the_write_of_the_entry_it_is_for() {
    explore("slow log", slow_log(), 160_913);
}

#[test]
fn a_home_settles_alone_while_its_entry_is_written() {
    explore("alone", alone(), 44_407);
}

#[test]
fn a_home_that_settles_alone_has_a_rival() {
    explore("alone, with a rival", alone_with_a_rival(), 12_292);
    let asks = &[("A", Ask::Settled("C", 5)), ("B", Ask::Transfer("C", 1)), ("B", Ask::Settle)];
    explore("alone, with a rival that has an entry", Scope { asks, ..alone_with_a_rival() }, 47_141);
}

#[test]
fn a_home_without_the_ballot_offers_its_log_to_the_one_that_has_it() {
    explore("offered", offered(), 107_072);
    if large() {
        explore("offered, anybody crashes", Scope { crashing: ALL, ..offered() }, 1_662_572);
    }
}

#[test]
fn an_answer_for_the_next_height_overtakes_the_write_of_the_block_below() {
    explore("slow blocks", slow_blocks(), 225_162);
}

#[test]
fn a_kept_ballot_settles_what_is_approved_between_its_rounds() {
    explore("kept ballot", kept_ballot(), 35_296);
    if large() {
        let asks = &[("A", Ask::Settle), ("A", Ask::Settle), ("B", Ask::Transfer("C", 20)), ("B", Ask::Settle)];
        explore("kept ballot, with a rival", Scope { asks, ..kept_ballot() }, 333_952);
    }
}

#[test]
fn a_proposer_without_a_vote_changes_the_voters() {
    explore("other voters", Scope { rounds: 2, ..other_voters() }, 83_551);
    // A further round lets the old voter propose after the change. Fewer messages keep that search small.
    let loses = |message: &Message| {
        let brings_block = matches!(message, Message::Commit(commit) if commit.block.is_some());
        reconciliation(message) || brings_block || matches!(message, Message::Nack(_) | Message::Idle(_))
    };
    explore("other voters, and a further round", Scope { loses, ..other_voters() }, 4_114);
    let asks = &[("C", Ask::Voters(&["B"]))];
    explore("other voters, and a crash", Scope { asks, crashing: &["C"], crashes: 1, ..other_voters() }, 8_442);
}

#[test]
fn a_shop_asks_a_voter_to_settle_and_asks_again() {
    explore("shops", Scope { timers: 1, settles: 2, ..shops() }, 3_475);
}

#[test]
fn a_shop_asks_a_voter_to_settle_and_either_crashes() {
    explore("shops, and a crash", Scope { crashing: &["A", "C"], crashes: 1, ..shops() }, 3_803);
}

#[test]
fn a_shop_asks_a_voter_to_settle_while_the_voters_change() {
    let asks = &[("C", Ask::Transfer("A", 200)), ("A", Ask::Voters(&["B"]))];
    explore("shops, and other voters", Scope { asks, ..shops() }, 37_464);
}

/// Checks the reduction that makes the other scopes small enough. It removes messages and timers without effect, and
/// the nodes must reach the same states with and without it.
#[test]
fn the_state_reduction_does_not_change_the_reachable_node_states() {
    let mut scopes = vec![Scope { asks: &[("A", Ask::Settle)], reaches: &[], ..two_proposers() }];
    if large() {
        scopes.push(Scope { crashes: 0, reaches: &[], ..two_proposers() });
    }
    for scope in scopes {
        let [reduced, whole] = [true, false].map(|reduced| {
            let model = Model::new(Scope { reduced, collects: true, ..scope.clone() });
            let seen = model.seen();
            let checker = model.checker().threads(2).spawn_bfs().join();
            checker.assert_properties();
            (checker.unique_state_count(), std::mem::take(&mut *seen.nodes.lock().unwrap()))
        });
        println!("{} states stand for {}", reduced.0, whole.0);
        assert!(reduced.0 * 5 < whole.0);
        assert_eq!(reduced.1.len(), whole.1.len());
        assert!(reduced.1 == whole.1, "the nodes come to something else");
    }
}

/// Searches until two nodes have different blocks at the same height, and prints the shortest way there.
fn finds_two_histories(flaw: Flaw, scope: Scope) {
    let model = Model::new(Scope { flaw: Some(flaw), ..scope });
    let two_histories = HasDiscoveries::AnyOf(BTreeSet::from([ONE_BLOCK_PER_HEIGHT]));
    let checker = model.checker().finish_when(two_histories).spawn_bfs().join();
    let steps = checker.assert_any_discovery(ONE_BLOCK_PER_HEIGHT).into_actions();
    println!("{flaw:?}: two histories after {} steps, {} states", steps.len(), checker.unique_state_count());
    for step in &steps {
        println!("    {}", checker.model().format_action(step));
    }
}

#[test]
fn a_disk_that_forgets_its_promise_is_found() {
    finds_two_histories(Flaw::ForgetsPromise, two_proposers());
}

#[test]
fn a_disk_that_forgets_its_vote_is_found() {
    finds_two_histories(Flaw::ForgetsVote, two_proposers());
}

#[test]
fn a_reply_before_its_write_is_found() {
    // Fewer crashes, fewer slow disks and more lost messages only make the search shorter.
    let loses = |message: &Message| reconciliation(message) || matches!(message, Message::Commit(_) | Message::Nack(_));
    let scope = Scope { slow: &["B"], crashing: &["B"], loses, ..two_proposers() };
    finds_two_histories(Flaw::SaysBeforeItWrites, scope);
}
