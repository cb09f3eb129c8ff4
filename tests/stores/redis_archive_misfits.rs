//! Tests that an archive which is damaged or belongs to another Redis is reported, and that nothing is changed. The
//! archive is the file into which a store moves settled blocks from its Redis.

use std::assert_matches;
use std::path::Path;

use paxos_banking::store::{
    Disk, RecoverOptions, Store as _, StoreAddress, StoreError, Stream, audit, read_blocks, recover,
};
use paxos_banking::types::{Height, Incarnation};

use crate::archived_fixture::{
    ArchivedFixture, GrowingChain, fill_and_archive, put_archived, read_archived, replace_identity, run_check,
    start_node, tidy,
};
use crate::redb_file::quiet_contained_panics;
use crate::redis_fixture;
use crate::script::*;

#[test]
fn two_processes_cannot_have_one_archive() {
    let fixture = ArchivedFixture::new();
    let _store = fixture.open().unwrap();
    let path = fixture.file().display().to_string();
    assert_eq!(fixture.open().err(), Some(StoreError::Locked { path: path.clone() }));
    assert_eq!(run_check(&fixture), Err(StoreError::Locked { path }));
}

#[test]
fn r13_a_missing_archive_is_reported_with_its_blocks_before_an_epoch_is_taken() {
    let fixture = ArchivedFixture::new();
    let growing = fill_and_archive(&fixture);
    let store = fixture.server.address_unix();
    let epoch = fixture.server.cli(&["HGET", "SERVER-PAXOS-A", "epoch"]);
    let gap = |archive, first| {
        let store = store.clone();
        Some(StoreError::Gap { store, archive, first: Height(first), last: Height(8) })
    };
    // Open the store without its archive.
    let plain: StoreAddress = store.parse().unwrap();
    let mut opened = plain.open(node("A"), &Disk::new()).unwrap();
    let error_without_archive = recover(&mut *opened, &options()).err();
    assert_eq!(error_without_archive, gap(None, 1));
    assert!(error_without_archive.unwrap().to_string().contains("--archive"));
    assert_eq!(audit(&mut *opened).err(), gap(None, 1));
    assert_eq!(read_blocks(&mut *opened, Height(4), Height(10), 1).err(), gap(None, 4));
    assert_eq!(read_blocks(&mut *opened, Height(9), Height(10), 1 << 20).unwrap().len(), 2);
    // Open the store with an older copy of the archive, and with an empty one.
    let path = fixture.file().display().to_string();
    let newest = std::fs::read(fixture.file()).unwrap();
    for height in 6..=8 {
        put_archived(&fixture, height, None);
    }
    assert_eq!(start_node(&fixture).err(), gap(Some(path.clone()), 6));
    assert_eq!(run_check(&fixture).err(), gap(Some(path.clone()), 6));
    std::fs::remove_file(fixture.file()).unwrap();
    assert_eq!(run_check(&fixture).err(), gap(Some(path.clone()), 1));
    assert!(!fixture.file().exists(), "a check makes none");
    assert_eq!(start_node(&fixture).err(), gap(Some(path), 1));
    assert_eq!(fixture.server.cli(&["HGET", "SERVER-PAXOS-A", "epoch"]), epoch, "nobody took the store");
    std::fs::write(fixture.file(), newest).unwrap();
    assert_eq!(start_node(&fixture).unwrap(), growing.model.state());
}

#[test]
fn r13_an_archive_beside_a_new_redis_or_that_of_another_store_is_refused() {
    let (fixture, other) = (ArchivedFixture::new(), ArchivedFixture::new());
    let growing = fill_and_archive(&fixture);
    fill_and_archive(&other);
    let mine = std::fs::read(fixture.file()).unwrap();
    let assert_other_archive = |result: Result<State, StoreError>, expected: &str| match result {
        Err(error @ StoreError::OtherArchive { .. }) => assert!(error.to_string().contains(expected), "{error}"),
        other => panic!("{other:?}"),
    };
    // The archive belongs to the same node of the same bank, but to another incarnation.
    let mut flushed = ArchivedFixture { server: other.server, directory: fixture.directory };
    flushed.server.flush_all();
    assert_other_archive(start_node(&flushed), "contains no store of this node");
    let mut new_store = redis_fixture::open(&flushed.server.address_unix());
    recover(&mut new_store, &RecoverOptions { incarnation: Incarnation(7), ..options() }).unwrap();
    drop(new_store);
    assert_other_archive(start_node(&flushed), "contains store 0000000000000007 of node A");
    assert_matches!(run_check(&flushed), Err(StoreError::OtherArchive { .. }));
    assert_eq!(std::fs::read(flushed.file()).unwrap().len(), mine.len(), "it was left as it was");
    flushed.server = fixture.server;
    assert_eq!(start_node(&flushed).unwrap(), growing.model.state());
}

#[test]
fn r13_a_redis_that_is_older_than_its_archive_is_reported() {
    let fixture = ArchivedFixture::new();
    let copies = tempfile::tempdir().unwrap();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 4, 1);
    drop(store);
    copy(&fixture.server.log_directory(), copies.path());
    let mut store = fixture.open().unwrap();
    let mut growing = growing.recover_and_check(&mut store);
    growing.grow(&mut store, 9, 1);
    growing.checkpoint(&mut store);
    tidy(&mut store);
    drop(store);
    fixture.server.kill();
    std::fs::remove_dir_all(fixture.server.log_directory()).unwrap();
    std::fs::create_dir(fixture.server.log_directory()).unwrap();
    copy(copies.path(), &fixture.server.log_directory());
    fixture.server.restart();
    let expected = StoreError::WentBack {
        store: fixture.server.address_unix(),
        height: Height(4),
        archive: fixture.file().display().to_string(),
        archived: Height(8),
    };
    assert_eq!(start_node(&fixture).err(), Some(expected.clone()));
    assert_eq!(run_check(&fixture).err(), Some(expected));
}

fn copy(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        std::fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}

#[test]
fn r13_a_conflicting_block_in_the_archive_is_damage_and_nothing_is_removed() {
    let fixture = ArchivedFixture::new();
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, 8, 1);
    growing.checkpoint(&mut store);
    fixture.server.cli(&["ACL", "SETUSER", "default", "-xdel"]);
    store.tidy().unwrap_err();
    fixture.server.cli(&["ACL", "SETUSER", "default", "+xdel"]);
    drop(store);
    put_archived(&fixture, 3, read_archived(&fixture, 4).as_deref());
    let mut store = fixture.open().unwrap();
    growing.recover_and_check(&mut store);
    match store.tidy() {
        Err(StoreError::Corrupt { key, what }) if key == "chain/3" => assert!(what.contains("A.archive"), "{what}"),
        other => panic!("{other:?}"),
    }
    assert_eq!(fixture.in_redis(), (0..=8).collect::<Vec<_>>());
}

#[test]
fn damage_in_the_archive_is_found_and_named_when_it_is_read() {
    quiet_contained_panics();
    let fixture = ArchivedFixture::new();
    let growing = fill_and_archive(&fixture);
    for height in [1, 5, 8] {
        let intact = read_archived(&fixture, height).unwrap();
        let mut forged = intact.clone();
        *forged.last_mut().unwrap() ^= 1;
        put_archived(&fixture, height, Some(&forged));
        let key = Stream::Chain.key(height);
        assert_matches!(run_check(&fixture), Err(StoreError::Corrupt { key: found, .. }) if found == key);
        put_archived(&fixture, height, Some(&intact));
    }
    let intact = read_archived(&fixture, 5).unwrap();
    put_archived(&fixture, 5, None);
    assert_matches!(run_check(&fixture), Err(StoreError::Corrupt { key, .. }) if key == "chain/5");
    put_archived(&fixture, 5, Some(&intact));
    assert_eq!(run_check(&fixture).unwrap(), 11);
    let identity = replace_identity(&fixture, None);
    let path = fixture.file().display().to_string();
    assert_matches!(run_check(&fixture), Err(StoreError::Corrupt { key, .. }) if key == path);
    replace_identity(&fixture, identity.as_deref());
    // Flip bits throughout the file. Each must be found, or must not affect any block.
    let file = std::fs::read(fixture.file()).unwrap();
    let (mut found, mut harmless) = (0, 0);
    for position in (0..file.len()).step_by(4_099) {
        let mut damaged = file.clone();
        damaged[position] ^= 0x10;
        std::fs::write(fixture.file(), &damaged).unwrap();
        match run_check(&fixture) {
            Ok(blocks) => {
                assert_eq!(blocks, 11);
                harmless += 1;
            }
            Err(StoreError::Corrupt { .. } | StoreError::Gap { .. } | StoreError::Open { .. }) => found += 1,
            Err(other) => panic!("byte {position}: {other}"),
        }
    }
    assert!(found > 0 && harmless > 0, "{found} found, {harmless} harmless");
    std::fs::write(fixture.file(), &file[..file.len() / 2]).unwrap();
    assert!(run_check(&fixture).is_err());
    std::fs::write(fixture.file(), []).unwrap();
    assert_matches!(run_check(&fixture), Err(StoreError::Corrupt { .. }));
    std::fs::write(fixture.file(), &file).unwrap();
    assert_eq!(start_node(&fixture).unwrap(), growing.model.state());
}

#[test]
fn only_a_redis_has_an_archive() {
    for address in ["memory", "redb:bank"] {
        let address: StoreAddress = address.parse().unwrap();
        let error = address.clone().with_archive(Some("archive".into())).unwrap_err();
        assert!(error.to_string().contains(&address.to_string()), "{error}");
        assert_eq!(address.clone().with_archive(None), Ok(address));
    }
}
