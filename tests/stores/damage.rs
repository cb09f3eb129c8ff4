//! Tests that every damaged record is found and named when the store is loaded (R13). The record `head` describes
//! the store's last write, and a horizon is the id up to which a home has forgotten requests.

use std::assert_matches;

use paxos_banking::store::{StoreError, Stream, audit, read_blocks, read_stored, recover};
use paxos_banking::types::{Hasher, Height};

use crate::fixture::{StoreFixture, dump, on_every_store};
use crate::script::*;

/// Runs the script, closes the store, and returns its keys.
fn fill(fixture: &dyn StoreFixture) -> Vec<String> {
    let mut store = fixture.open().unwrap();
    run_script(&mut *store);
    dump(&mut *store).into_keys().collect()
}

/// Returns the key that an error names if this record is missing. The names of missing peers and horizons are unknown.
fn name_when_missing(key: &str) -> &str {
    match key {
        _ if key.starts_with("peer/") => "peer/*",
        _ if key.starts_with("horizon/") => "horizon/*",
        _ => key,
    }
}

#[track_caller]
fn expect_corrupt<T: std::fmt::Debug>(result: Result<T, StoreError>, expected: &str, context: &str) {
    match result {
        Err(StoreError::Corrupt { key, .. }) if key == expected => {}
        other => panic!("{context}: {expected} should be named, not {other:?}"),
    }
}

/// Loads the store after a check of it. Both must find the same damage.
fn load(fixture: &dyn StoreFixture) -> Result<State, StoreError> {
    let audited = audit(&mut *fixture.open()?);
    let loaded = state(&mut *fixture.open()?);
    assert_eq!(audited.is_ok(), loaded.is_ok(), "{audited:?}, {loaded:?}");
    loaded
}

#[test]
fn r13_every_flipped_byte_of_every_record_is_found_and_named() {
    on_every_store(|fixture| {
        for key in fill(fixture) {
            let intact = fixture.get(&key).unwrap();
            for index in (0..intact.len()).step_by(fixture.stride()) {
                let mut damaged = intact.clone();
                damaged[index] ^= 1 << (index % 8);
                fixture.put(&key, Some(damaged));
                expect_corrupt(load(fixture), &key, &format!("byte {index} flipped"));
                if let Some(height) = key.strip_prefix("chain/").and_then(|id| id.parse().ok()).filter(|id| *id > 0) {
                    let mut store = fixture.open().unwrap();
                    expect_corrupt(read_blocks(&mut *store, Height(1), Height(3), 1 << 20), &key, "served");
                    expect_corrupt(read_blocks(&mut *store, Height(height), Height(3), 0), &key, "served");
                    expect_corrupt(read_stored(&mut *store, Height(1), Height(3), 1 << 20), &key, "sent on");
                }
            }
            fixture.put(&key, Some(intact));
        }
        assert_eq!(load(fixture).unwrap(), end_of_script(), "and what is put right again loads as before");
    });
}

#[test]
fn r13_every_cut_record_is_found_and_named() {
    on_every_store(|fixture| {
        for key in fill(fixture) {
            let intact = fixture.get(&key).unwrap();
            for length in [0, 1, 15, 16, 17, 18, intact.len() - 1] {
                fixture.put(&key, Some(intact[..length].to_vec()));
                expect_corrupt(load(fixture), &key, &format!("cut to {length} bytes"));
            }
            fixture.put(&key, Some(intact));
        }
    });
}

#[test]
fn r13_a_record_that_should_be_gone_is_found_and_named() {
    on_every_store(|fixture| {
        fill(fixture);
        for (key, source) in [("log/1", "log/7"), ("refused/1", "refused/2"), ("state/1", "state/2")] {
            fixture.put(key, fixture.get(source));
            expect_corrupt(load(fixture), key, "left over from a write of which only a part is there");
            fixture.put(key, None);
        }
        assert_eq!(load(fixture).unwrap(), end_of_script());
    });
}

#[test]
fn r13_every_missing_record_is_found_and_named() {
    on_every_store(|fixture| {
        let keys = fill(fixture);
        assert_eq!(
            keys,
            [
                "chain/0",
                "chain/1",
                "chain/2",
                "chain/3",
                "epoch",
                "head",
                "horizon/",
                "horizon/A",
                "horizon/alice@A",
                "identity",
                "log/7",
                "log/8",
                "log/9",
                "peer/B",
                "peer/C",
                "refused/2",
                "refused/3",
                "slot",
                "state/2",
            ]
        );
        for key in keys {
            let intact = fixture.get(&key).unwrap();
            fixture.put(&key, None);
            expect_corrupt(load(fixture), name_when_missing(&key), "missing");
            fixture.put(&key, Some(intact));
        }
        assert_eq!(load(fixture).unwrap(), end_of_script());
    });
}

#[test]
fn r13_the_lost_tail_of_each_stream_is_found_and_named() {
    on_every_store(|fixture| {
        let keys = fill(fixture);
        for stream in Stream::ALL {
            let prefix = format!("{}/", stream.name());
            let mut lost: Vec<_> = Vec::new();
            for key in keys.iter().rev().filter(|key| key.starts_with(&prefix)) {
                lost.push((key, fixture.get(key)));
                fixture.put(key, None);
                // The numbers of most streams have no gaps, so the first missing record is named. Only the last log
                // entry is known by its number.
                let named = if stream == Stream::Log { "log/9" } else { key };
                expect_corrupt(load(fixture), named, "tail lost");
            }
            for (key, bytes) in lost {
                fixture.put(key, bytes);
            }
        }
        assert_eq!(load(fixture).unwrap(), end_of_script());
    });
}

#[test]
fn r13_a_gap_in_the_blocks_for_a_reader_is_found_and_named() {
    on_every_store(|fixture| {
        fill(fixture);
        fixture.put("chain/2", None);
        let mut store = fixture.open().unwrap();
        for from in [1, 2] {
            expect_corrupt(read_blocks(&mut *store, Height(from), Height(3), 1 << 20), "chain/2", "served");
            expect_corrupt(read_stored(&mut *store, Height(from), Height(3), 1 << 20), "chain/2", "sent on");
        }
    });
}

#[test]
fn r13_a_record_that_the_head_does_not_know_is_found_and_named() {
    on_every_store(|fixture| {
        fill(fixture);
        let streams = [("chain/4", "chain/3"), ("log/10", "log/9"), ("refused/4", "refused/3"), ("state/3", "state/2")];
        for (key, source) in streams.into_iter().chain([("extra", "slot")]) {
            fixture.put(key, fixture.get(source));
            expect_corrupt(load(fixture), key, "unknown");
            fixture.put(key, None);
        }
        let peer = fixture.get("peer/B");
        fixture.put("peer/D", peer);
        expect_corrupt(load(fixture), "peer/D", "a record under another key");
    });
}

#[test]
fn r13_an_outdated_head_among_newer_records_is_found() {
    on_every_store(|fixture| {
        let mut store = fixture.open().unwrap();
        let mut journal = recover(&mut *store, &options()).unwrap().journal;
        let mut heads = Vec::new();
        for records in script() {
            heads.push(store.fields().unwrap()["head"].clone());
            store.write(&journal.write(records)).unwrap();
        }
        drop(store);
        for (number, head) in heads.into_iter().enumerate() {
            fixture.put("head", Some(head));
            let error = load(fixture).unwrap_err();
            assert_matches!(error, StoreError::Corrupt { .. }, "head before write {number}: {error}");
        }
    });
}

#[test]
fn r13_a_store_that_lost_its_fields_is_not_recreated_over_its_streams() {
    on_every_store(|fixture| {
        let keys = fill(fixture);
        let (streams, fields): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| Stream::ALL.iter().any(|stream| key.starts_with(stream.name())));
        for key in fields.iter().filter(|key| *key != "epoch") {
            fixture.put(key, None);
        }
        expect_corrupt(load(fixture), "identity", "only streams and the epoch are left");
        for key in &streams[1..] {
            fixture.put(key, None);
        }
        expect_corrupt(load(fixture), "identity", "only genesis and the epoch are left");
        fixture.put("epoch", None);
        expect_corrupt(load(fixture), "epoch", "only genesis is left");
    });
}

#[test]
fn a_store_whose_first_start_was_cut_off_is_new_and_not_damaged() {
    on_every_store(|fixture| {
        let mut store = fixture.open().unwrap();
        store.take_epoch(7).unwrap();
        assert_eq!(audit(&mut *store).unwrap_err(), StoreError::Unused);
        recover(&mut *store, &options()).unwrap();
        assert!(audit(&mut *store).is_ok());
    });
}

#[test]
fn r13_a_stream_that_changed_under_a_running_process_is_not_written_to() {
    on_every_store(|fixture| {
        let mut store = fixture.open().unwrap();
        run_script(&mut *store);
        let mut journal = recover(&mut *store, &options()).unwrap().journal;
        drop(store);
        fixture.put("log/9", None);
        let mut store = fixture.open().unwrap();
        let before = dump(&mut *store);
        let operations = vec![transfer(10, "A", "B")];
        let first = paxos_banking::types::Seq(10);
        let write = journal.write(vec![paxos_banking::effect::Record::Log { first, operations }]);
        assert_matches!(store.write(&write), Err(StoreError::Conflict { key, .. }) if key == "log/8");
        assert_eq!(dump(&mut *store), before);
    });
}

#[test]
fn a_record_of_a_newer_format_is_refused_by_name() {
    on_every_store(|fixture| {
        for key in fill(fixture) {
            let intact = fixture.get(&key).unwrap();
            let mut rest = intact[16..].to_vec();
            rest[0] = 99;
            let sum = Hasher::new("paxos-banking record").text(&key).bytes(&rest).finish();
            fixture.put(&key, Some([&sum.as_bytes()[..16], &rest].concat()));
            match load(fixture) {
                Err(StoreError::NewerFormat { key: named, found: 99, .. }) => assert_eq!(named, key),
                other => panic!("{key}: {other:?}"),
            }
            fixture.put(&key, Some(intact));
        }
    });
}
