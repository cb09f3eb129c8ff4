//! Tests of an archive that is too large to be verified before a start.
#![cfg(target_os = "linux")]

use std::time::Duration;

use paxos_banking::store::{ArchivedRedis, Store as _, StoreError, Stream};
use tokio::time::Instant;

use crate::archived_fixture::{ArchivedFixture, GrowingChain, read_archived, run_check, tidy};
use crate::redb_file::quiet_contained_panics;

const HEIGHT: u64 = 60;

/// Creates a store whose archive has more than 8 MiB.
fn large_archive(fixture: &ArchivedFixture) -> GrowingChain {
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, HEIGHT, 3_000);
    growing.checkpoint(&mut store);
    tidy(&mut store);
    drop(store);
    assert!(std::fs::metadata(fixture.file()).unwrap().len() > 8 << 20);
    growing
}

/// Returns the bytes that this thread has read from files.
fn bytes_read() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

/// Opens the store, and checks that this reads only a little of the archive.
fn open_quickly(fixture: &ArchivedFixture) -> ArchivedRedis {
    let before = bytes_read();
    let mut store = fixture.open().unwrap();
    store.fields().unwrap();
    let bytes = bytes_read() - before;
    assert!(bytes < 1 << 20, "{bytes} bytes");
    store
}

/// Lets the store work like that of an idle node, until `is_done` or an error.
fn work_until(store: &mut ArchivedRedis, growing: &GrowingChain, is_done: impl Fn() -> bool) -> Result<(), StoreError> {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < Duration::from_secs(60));
        store.check_epoch(growing.journal.epoch())?;
        store.tidy()?;
    }
    Ok(())
}

#[test]
fn a_start_reads_little_of_a_large_archive_also_after_a_kill() {
    let fixture = ArchivedFixture::new();
    let mut growing = large_archive(&fixture);
    let first_block = read_archived(&fixture, 1).unwrap();
    for height in [HEIGHT + 2, HEIGHT + 4] {
        let mut store = open_quickly(&fixture);
        assert_eq!(store.read(Stream::Chain, 1, 1, 0).unwrap(), [(1, first_block.clone())]);
        growing = growing.recover_and_check(&mut store);
        growing.grow(&mut store, height, 1);
        growing.checkpoint(&mut store);
        tidy(&mut store);
        assert!(fixture.in_redis().len() > 2, "no block moves into an unverified file");
        work_until(&mut store, &growing, || fixture.in_redis() == [0, height]).unwrap();
        // A killed process leaves the file as it is now.
        let file = std::fs::read(fixture.file()).unwrap();
        drop(store);
        std::fs::write(fixture.file(), file).unwrap();
    }
    // A stop ends the verification, and releases the file.
    let mut store = open_quickly(&fixture);
    growing = growing.recover_and_check(&mut store);
    store.check_epoch(growing.journal.epoch()).unwrap();
    drop(store);
    assert_eq!(run_check(&fixture).unwrap() as u64, growing.height() + 1);
}

#[test]
fn r13_damage_in_a_large_archive_is_found_without_a_reader_and_no_block_moves() {
    quiet_contained_panics();
    let fixture = ArchivedFixture::new();
    let growing = large_archive(&fixture);
    let block = read_archived(&fixture, HEIGHT / 2).unwrap();
    let mut file = std::fs::read(fixture.file()).unwrap();
    // The file can have outdated copies of the block.
    let positions: Vec<_> = (0..file.len()).filter(|at| file[*at..].starts_with(&block)).collect();
    for at in positions {
        file[at + block.len() / 2] ^= 1;
    }
    std::fs::write(fixture.file(), file).unwrap();

    let mut store = open_quickly(&fixture);
    let mut growing = growing.recover_and_check(&mut store);
    growing.grow(&mut store, HEIGHT + 2, 1);
    growing.checkpoint(&mut store);
    let before = fixture.in_redis();
    match work_until(&mut store, &growing, || false) {
        Err(StoreError::Corrupt { key, .. }) => assert_eq!(key, fixture.file().display().to_string()),
        other => panic!("{other:?}"),
    }
    assert_eq!(fixture.in_redis(), before);
}
