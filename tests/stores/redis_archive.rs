//! Tests of blocks that are moved from a Redis into an archive. Readers of the chain see no difference, and a crash
//! between any two steps loses nothing.

use std::assert_matches;

use paxos_banking::entropy::Entropy;
use paxos_banking::store::{
    ArchivedRedis, Disk, RedisStore, Store, StoreAddress, StoreError, Stream, audit, read_blocks,
};
use paxos_banking::types::{Amount, Height};

use crate::archived_fixture::{
    ArchivedFixture, GrowingChain, fill_and_archive, read_archived, run_check, start_node, tidy,
};
use crate::common::redis_proxy::{Mode, Proxy};
use crate::random::Dice;
use crate::redis_fixture;
use crate::script::*;

fn whole_chain(store: &mut dyn Store) -> Vec<(u64, Vec<u8>)> {
    store.read(Stream::Chain, 0, u64::MAX, usize::MAX).unwrap()
}

#[test]
fn blocks_up_to_the_checkpoint_are_archived_and_readers_see_the_whole_chain() {
    let fixture = ArchivedFixture::new();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 5, 1);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 1, 2, 3, 4, 5], "nothing moves before there is a checkpoint");
    growing.checkpoint(&mut store);
    let before = whole_chain(&mut store);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 5], "genesis and the last block stay");
    assert_eq!(whole_chain(&mut store), before, "byte for byte");
    growing.grow(&mut store, 9, 1);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 6, 7, 8, 9], "and so does what is above the checkpoint");
    growing = growing.recover_and_check(&mut store);
    let blocks = read_blocks(&mut store, Height(1), Height(9), usize::MAX).unwrap();
    assert_eq!(blocks.iter().map(|block| block.height().0).collect::<Vec<_>>(), (1..=9).collect::<Vec<_>>());
    drop(store);
    let audited = audit(&mut ArchivedRedis::look(&fixture.address(), node("A")).unwrap()).unwrap();
    assert_eq!((audited.hashes.len(), audited.home.bank.clone()), (10, growing.model.bank.clone()));
    let sum = audited.home.bank.balances().values().fold(Amount::ZERO, |sum, one| sum.checked_add(*one).unwrap());
    assert_eq!(sum, genesis().total(), "R12");
    assert_eq!(start_node(&fixture).unwrap(), growing.model.state());
}

#[test]
fn archived_blocks_stay_archived_after_a_log_rewrite_and_a_kill_of_the_server() {
    let fixture = ArchivedFixture::new();
    let growing = fill_and_archive(&fixture);
    fixture.server.begin_rewrite();
    while fixture.server.cli(&["INFO", "persistence"]).contains("aof_rewrite_in_progress:1") {
        std::thread::yield_now();
    }
    fixture.server.kill();
    fixture.server.restart();
    assert_eq!(fixture.in_redis(), [0, 9, 10]);
    let mut store = fixture.open().unwrap();
    let mut growing = growing.recover_and_check(&mut store);
    growing.grow(&mut store, 12, 1);
    growing.checkpoint(&mut store);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 12]);
    drop(store);
    assert_eq!(run_check(&fixture).unwrap(), 13);
}

/// Reads random ranges with random limits from both stores, and compares them.
fn assert_equal_reads(dice: &mut Dice, one: &mut dyn Store, other: &mut dyn Store, height: u64) {
    for _ in 0..60 {
        let (from, to) = (dice.roll(height + 3), dice.roll(height + 3));
        let to = if dice.roll(8) == 0 { u64::MAX } else { to };
        let bound = 1 << dice.roll(18);
        let bytes_max = usize::try_from(dice.roll(bound)).unwrap();
        let found = other.read(Stream::Chain, from, to, bytes_max).unwrap();
        assert_eq!(one.read(Stream::Chain, from, to, bytes_max).unwrap(), found, "{from}..={to}, {bytes_max} bytes");
    }
}

#[test]
fn reads_return_the_same_with_and_without_an_archive() {
    let fixture = ArchivedFixture::new();
    let (mut store, mut plain) = (fixture.open().unwrap(), Disk::new().open());
    let (mut growing, mut twin) = (GrowingChain::on(&mut store), GrowingChain::on(&mut plain));
    let mut dice = Dice(Entropy::from_seed(9));
    for round in 1..=6 {
        // The number of blocks in each part of a move is limited, and also their size.
        let (blocks, own) = if round == 3 { (2_500, 0) } else { (5 + dice.roll(20), 1_000 * (round % 2)) };
        let (height, own) = (growing.height() + blocks, usize::try_from(own).unwrap());
        growing.grow(&mut store, height, own);
        twin.grow(&mut plain, height, own);
        growing.checkpoint(&mut store);
        twin.checkpoint(&mut plain);
        let mut parts = 1;
        assert_equal_reads(&mut dice, &mut store, &mut plain, height);
        while store.tidy().unwrap() {
            parts += 1;
            assert_equal_reads(&mut dice, &mut store, &mut plain, height);
        }
        assert!(round != 3 || parts == 3, "{parts} parts");
        assert_equal_reads(&mut dice, &mut store, &mut plain, height);
        assert_eq!(fixture.in_redis(), [0, height]);
    }
}

#[test]
fn r13_a_crash_between_copy_and_removal_keeps_both_copies_and_the_move_resumes() {
    let fixture = ArchivedFixture::new();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 8, 1);
    growing.checkpoint(&mut store);
    fixture.server.cli(&["ACL", "SETUSER", "default", "-xdel"]);
    let error = store.tidy().unwrap_err();
    assert!(error.may_be_retried(), "{error}");
    let copied = whole_chain(&mut store);
    drop(store);
    assert!(read_archived(&fixture, 7).is_some() && read_archived(&fixture, 8).is_none());
    assert_eq!(fixture.in_redis(), (0..=8).collect::<Vec<_>>());
    assert_eq!(run_check(&fixture).unwrap(), 9, "what is in both is there once");
    let mut store = fixture.open().unwrap();
    let mut growing = growing.recover_and_check(&mut store);
    growing.grow(&mut store, 9, 1);
    fixture.server.cli(&["ACL", "SETUSER", "default", "+xdel"]);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 9]);
    assert_eq!(whole_chain(&mut store)[..9], copied);
    growing.recover_and_check(&mut store);
}

#[test]
fn r13_a_lost_answer_to_a_removal_harms_neither_this_process_nor_the_next() {
    for restart in [false, true] {
        let fixture = ArchivedFixture::new();
        let proxy = Proxy::start(fixture.server.port());
        let mut store = ArchivedRedis::open(fixture.address_via(&proxy.address()), node("A")).unwrap();
        let mut growing = GrowingChain::on(&mut store);
        growing.grow(&mut store, 4, 1);
        growing.checkpoint(&mut store);
        tidy(&mut store);
        growing.grow(&mut store, 8, 1);
        growing.checkpoint(&mut store);
        // The first request reads a part, and the second removes it.
        proxy.set_after(1, Mode::LoseAnswers);
        let error = store.tidy().unwrap_err();
        assert_matches!(error, StoreError::Unknown(_), "{error}");
        proxy.set(Mode::Pass);
        assert_eq!(fixture.in_redis(), [0, 8]);
        if restart {
            drop(store);
            store = fixture.open().unwrap();
            growing = growing.recover_and_check(&mut store);
        }
        tidy(&mut store);
        growing.grow(&mut store, 9, 1);
        growing.checkpoint(&mut store);
        tidy(&mut store);
        assert_eq!(fixture.in_redis(), [0, 9]);
        growing.recover_and_check(&mut store);
    }
}

#[test]
fn r13_a_process_that_lost_the_store_to_another_removes_nothing() {
    let fixture = ArchivedFixture::new();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 8, 1);
    growing.checkpoint(&mut store);
    redis_fixture::open(&fixture.server.address_unix()).take_epoch(5).unwrap();
    assert_eq!(store.tidy().unwrap_err(), StoreError::Fenced);
    assert_eq!(fixture.in_redis(), (0..=8).collect::<Vec<_>>());
    drop(store);
    // The blocks that it had already copied do no harm to the next process.
    let mut store = fixture.open().unwrap();
    growing.recover_and_check(&mut store);
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 8]);
}

#[test]
fn r13_a_move_resumes_after_the_server_was_killed() {
    let fixture = ArchivedFixture::new();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 8, 1);
    growing.checkpoint(&mut store);
    fixture.server.kill();
    assert!(store.tidy().unwrap_err().may_be_retried());
    fixture.server.restart();
    tidy(&mut store);
    assert_eq!(fixture.in_redis(), [0, 8]);
    growing.recover_and_check(&mut store);
}

#[test]
fn a_store_without_an_archive_moves_nothing() {
    let fixture = ArchivedFixture::new();
    let address: StoreAddress = fixture.server.address_unix().parse().unwrap();
    let mut store = address.open(node("A"), &Disk::new()).unwrap();
    let mut growing = GrowingChain::on(&mut *store);
    growing.grow(&mut *store, 8, 1);
    growing.checkpoint(&mut *store);
    assert_eq!(store.tidy(), Ok(false));
    assert_eq!(fixture.in_redis(), (0..=8).collect::<Vec<_>>());
    let mut bare = RedisStore::open(fixture.server.address_unix().parse().unwrap(), node("A")).unwrap();
    assert_eq!(state(&mut bare).unwrap(), growing.model.state(), "nor is anything there that an older program minds");
}
