use super::*;
use crate::ledger::effect::Effect;
use crate::ledger::home::tests::{block, from_b, home_with, node, request, start, submit};
use crate::ledger::home::{Home, HomeAction, HomeLimits, HomeStart};
use crate::ledger::{Checkpoint, Memory};

/// Returns the checkpoint in these effects, and its position.
fn checkpoint(effects: &[Effect<HomeAction>]) -> Option<(usize, Checkpoint)> {
    effects.iter().enumerate().find_map(|(place, effect)| match effect {
        Effect::Persist(Record::Checkpoint { parts, complete: true }) => {
            Some((place, Checkpoint::joined(parts.clone()).unwrap()))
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
            assert!(matches!(&effects[place - 1], Effect::Persist(Record::Block(block)) if block.height().0 == height));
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
    assert!(seldom.iter().all(|(blocks, _)| *blocks <= 40), "three nodes and one more, ten entries each: {seldom:?}");
    assert!(seldom.last().unwrap().1 >= 4, "older ones are listed: {seldom:?}");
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
        checkpoint_part_rows: 6,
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
            Effect::Persist(Record::Checkpoint { parts, complete }) => Some((parts, complete)),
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
    let parts: Vec<_> = records.into_iter().flat_map(|(parts, _)| parts).collect();
    let tail = (parts[0].at.tail_seq, parts[0].at.tail);
    let mut found = Checkpoint::joined(parts).unwrap();
    let whole = Checkpoint::parts(then.bank(), &then.memory, &then.settled_at, tail, usize::MAX);
    let mut whole = Checkpoint::joined(whole).unwrap();
    assert!(found.approvals.len() < whole.approvals.len(), "some were forgotten before their turn");
    found.tidy(&home.memory);
    whole.tidy(&home.memory);
    assert_eq!(found, whole);
}
