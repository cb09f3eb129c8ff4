use std::assert_matches;

use super::*;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::tests::{block, from_b, home_with, node, request, start, submit};
use crate::ledger::node::home::{Home, HomeAction, HomeLimits, HomeStart};
use crate::ledger::{Checkpoint, Genesis, Memory};
use crate::types::Amount;

/// Returns the checkpoint in these effects, and its position.
fn checkpoint(effects: &[Effect<HomeAction>]) -> Option<(usize, Checkpoint)> {
    effects.iter().enumerate().find_map(|(place, effect)| match effect {
        Effect::Persist(Record::Checkpoint { pieces, complete: true }) => {
            Some((place, Checkpoint::joined(pieces.clone()).unwrap()))
        }
        _ => None,
    })
}

#[test]
fn a_checkpoint_is_written_after_the_block_that_makes_it_due() {
    let mut home = home_with(HomeLimits {
        settle_at_entries: None,
        checkpoint_entries: 8,
        ids_remembered_max: 5,
        ..HomeLimits::default()
    });
    let mut due = Vec::new();
    for height in 1..=9_u64 {
        for id in [2 * height, 2 * height + 1] {
            submit(&mut home, request(u128::from(id), "B", 1));
        }
        let next = block(&home, None);
        let effects = home.apply(&next);
        if let Some((place, found)) = checkpoint(&effects) {
            assert_matches!(&effects[place - 1], Effect::Persist(Record::Block(block)) if block.height().0 == height);
            assert_eq!((found.at.height, found.at.tip), (home.bank().height(), home.bank().tip()));
            due.push((height, found.at.tail.0));
        }
    }
    // Each block has two entries, so the last five entries are in the last three blocks.
    assert_eq!(due, [(4, 1), (9, 6)]);
}

/// Returns the checkpoints of a home that remembers ten ids, and has an entry in one of `one_in` blocks. Each block
/// also has an entry of B.
///
/// Each result is the number of blocks above the tail, and the number of listed approvals.
fn tails(one_in: u64) -> Vec<(u64, usize)> {
    let limits =
        HomeLimits { settle_at_entries: None, checkpoint_entries: 10, ids_remembered_max: 10, ..HomeLimits::default() };
    let (mut home, _) = Home::new(node("A"), 2, limits, HomeStart { memory: Memory::new(64), ..start() }).unwrap();
    home.set_ready();
    let mut tails = Vec::new();
    for height in 1..=90 {
        if height % one_in == 0 {
            submit(&mut home, request(u128::from(height), "B", 1));
        }
        let next = block(&home, Some(from_b(height.into(), "A", 1)));
        tails
            .extend(checkpoint(&home.apply(&next)).map(|(_, found)| (height - found.at.tail.0, found.approvals.len())));
    }
    tails
}

#[test]
fn the_tail_of_a_checkpoint_is_bounded_for_a_home_with_few_entries() {
    assert!(tails(1_000).iter().all(|found| *found == (0, 0)), "it has none");
    assert_eq!(*tails(1).last().unwrap(), (10, 64 - 10), "the last ten are left to the blocks, others are listed");
    let seldom = tails(10);
    assert!(seldom.iter().all(|(blocks, _)| *blocks <= 40), "four entries for each id: {seldom:?}");
    assert!(seldom.last().unwrap().1 >= 4, "older ones are listed: {seldom:?}");
    let scattered = tails(30);
    assert_eq!(scattered.last(), Some(&(0, 3)), "a few are not worth the blocks of others: {scattered:?}");
}

/// Returns the tail of a checkpoint at which a home has all entries, with this many in each block.
fn tail_blocks(entries_per_block: u64) -> u64 {
    let at = |height| Progress {
        height: Height(height),
        own: Seq(height * entries_per_block),
        entries: height * entries_per_block,
    };
    let settled_at: SettledAt = (1..=200_000).map(|height| (at(height).own, Height(height))).collect();
    let mut checkpoints = Checkpoints::new(0, Progress::default(), 0, Height(0));
    let tails = (1..=4).map(|number| checkpoints.tail(at(number * 50_000), 1_000_000, &settled_at));
    200_000 - tails.collect::<Vec<_>>()[3].height.0
}

#[test]
fn a_tail_of_small_blocks_is_short() {
    assert_eq!(tail_blocks(100), 10_000);
    assert_eq!(tail_blocks(1), 50_000);
}

#[test]
fn many_bytes_make_a_checkpoint_due_and_that_of_a_limited_site_has_no_tail() {
    let start = HomeStart { read_bytes: CHECKPOINT_AFTER_BYTES - 1, ..start() };
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    home.set_ready();
    submit(&mut home, request(1, "B", 1));
    let mut limited = home.clone();
    limited.limit_site(node("A"));
    let tail_after_block = |home: &mut Home, id| {
        let next = block(home, Some(from_b(id, "A", 1)));
        checkpoint(&home.apply(&next)).map(|(_, found)| (found.at.tail.0, found.approvals.len()))
    };
    assert_eq!(tail_after_block(&mut home, 7), Some((0, 0)));
    assert_eq!(tail_after_block(&mut limited, 7), Some((1, 1)));
    assert_eq!(tail_after_block(&mut home, 8), None, "the bytes count from the checkpoint on");
}

#[test]
fn many_small_blocks_make_a_checkpoint_due_unless_the_node_catches_up() {
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start()).unwrap();
    home.checkpoints.blocks.0 = CHECKPOINT_AFTER_BLOCKS - 2;
    let mut catching_up = home.clone();
    home.set_ready();
    let saves_after_block = |home: &mut Home, id| {
        let next = block(home, Some(from_b(id, "A", 1)));
        checkpoint(&home.apply(&next)).is_some()
    };
    assert_eq!([1, 2, 3].map(|id| saves_after_block(&mut home, id)), [false, true, false]);
    assert_eq!([1, 2, 3].map(|id| saves_after_block(&mut catching_up, id)), [false; 3]);
    catching_up.set_ready();
    assert!(saves_after_block(&mut catching_up, 4));
}

#[test]
fn r16_a_checkpoint_without_a_tail_keeps_the_newest_id_of_each_node() {
    let start = HomeStart { read_bytes: CHECKPOINT_AFTER_BYTES, ..start() };
    let (mut home, _) = Home::new(node("A"), 2, HomeLimits::default(), start).unwrap();
    let next = block(&home, Some(from_b(77, "A", 1)));
    let (_, found) = checkpoint(&home.apply(&next)).unwrap();
    assert_eq!(found.at.tail, found.at.height);
    let genesis = Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap();
    assert_eq!(found.bank(&genesis).unwrap().newest_id_of(node("B")), Some(77.into()));

    let passes_audit = |newest_ids: Vec<_>| {
        let stored = Checkpoint { newest_ids, ..found.clone() };
        let mut computed = found.clone();
        computed.forget_ids_unknown_to(&stored);
        computed == stored
    };
    assert!(passes_audit(Vec::new()) && passes_audit(vec![(node("B"), 76.into())]), "after an upgrade");
    assert!(!passes_audit(vec![(node("B"), 78.into())]) && !passes_audit(vec![(node("C"), 1.into())]));
}

#[test]
fn a_checkpoint_that_is_large_is_seldom_written() {
    let mut home = home_with(HomeLimits { settle_at_entries: None, checkpoint_entries: 1, ..HomeLimits::default() });
    let mut due = Vec::new();
    for height in 1..=17_u64 {
        submit(&mut home, request(u128::from(height), "B", 1));
        let next = block(&home, None);
        due.extend(checkpoint(&home.apply(&next)).map(|_| height));
    }
    assert_eq!(due, [7, 17], "three accounts count as six entries, four remembered ids as one");
}

#[test]
fn a_checkpoint_written_in_steps_matches_its_height_despite_later_changes() {
    let limits = HomeLimits {
        settle_at_entries: None,
        checkpoint_entries: 14,
        ids_remembered_max: 4,
        checkpoint_piece_rows: 6,
        ..HomeLimits::default()
    };
    let (mut home, _) = Home::new(node("A"), 2, limits, HomeStart { memory: Memory::new(32), ..start() }).unwrap();
    home.set_ready();
    let mut last_id = 0;
    let mut eight_more = |home: &mut Home| {
        for _ in 0..8 {
            last_id += 1;
            submit(home, request(last_id, "B", 1));
        }
        home.apply(&block(home, None))
    };
    let saved = |effects: Vec<Effect<HomeAction>>| {
        effects.into_iter().find_map(|effect| match effect {
            Effect::Persist(Record::Checkpoint { pieces, complete }) => Some((pieces, complete)),
            _ => None,
        })
    };
    let mut records = Vec::new();
    // The first checkpoints are small, because the home remembers few ids yet.
    for height in 1..=6 {
        records = saved(eight_more(&mut home)).into_iter().collect();
        while height < 6 && home.is_saving() {
            let _ = home.save();
        }
    }
    let then = home.clone();
    let mut turns = 0;
    while home.is_saving() {
        // Another checkpoint becomes due in the meantime.
        records.extend(saved(eight_more(&mut home)));
        records.extend(saved(home.save()));
        turns += 1;
    }
    assert!(turns >= 3 && records.len() > 3, "{turns} turns, {} records", records.len());
    assert!(records.iter().map(|(_, complete)| *complete).eq((1..=records.len()).map(|n| n == records.len())));
    let pieces: Vec<_> = records.into_iter().flat_map(|(pieces, _)| pieces).collect();
    let tail = (pieces[0].at.tail_seq, pieces[0].at.tail);
    let mut found = Checkpoint::joined(pieces).unwrap();
    let whole = Checkpoint::pieces(then.bank(), &then.memory, &then.settled_at, tail, usize::MAX);
    let mut whole = Checkpoint::joined(whole).unwrap();
    assert!(found.approvals.len() < whole.approvals.len(), "some were forgotten before their turn");
    found.tidy(&home.memory);
    whole.tidy(&home.memory);
    assert_eq!(found, whole);
}
