//! Tests of a store that somebody has changed with `redis-cli`, and of a full server. The store names the fault, and
//! changes nothing.

use std::assert_matches;
use std::collections::BTreeMap;

use paxos_banking::effect::{Record, Slot};
use paxos_banking::store::{Journal, Store, StoreError, Stream, read_blocks, recover};
use paxos_banking::types::{Height, Seq};
use redis::cmd;

use crate::fixture::{StoreFixture, dump};
use crate::redis_fixture::RedisFixture;
use crate::script::*;

fn log(first: u64) -> Vec<Record> {
    vec![Record::Log { first: Seq(first), operations: vec![transfer(first.into(), "A", "B")] }]
}

/// Runs the script. Returns the store and a journal that continues it.
fn at_end_of_script(fixture: &RedisFixture) -> (impl Store + use<>, Journal) {
    let mut store = fixture.redis();
    run_script(&mut store);
    let journal = recover(&mut store, &options()).unwrap().journal;
    (store, journal)
}

type Image = ([Option<Vec<u8>>; 4], BTreeMap<Vec<u8>, Vec<u8>>);

/// Returns the whole content of the server: the streams with their last ids, and the fields.
fn image(fixture: &RedisFixture) -> Image {
    let mut connection = fixture.server.connection();
    let streams = ["SERVER-BLOCKCHAIN-A", "SERVER-LOG-A", "SERVER-REFUSED-A", "SERVER-STATE-A"];
    let dumped = streams.map(|key| cmd("DUMP").arg(key).query(&mut connection).unwrap());
    // The fields of a hash have no stable order, so they are compared as a map.
    (dumped, cmd("HGETALL").arg("SERVER-PAXOS-A").query(&mut connection).unwrap_or_default())
}

#[track_caller]
fn expect_corrupt<T: std::fmt::Debug>(result: Result<T, StoreError>, expected: &str) {
    match result {
        Err(StoreError::Corrupt { key, .. }) if key == expected => {}
        other => panic!("{expected} should be named, not {other:?}"),
    }
}

fn is_number(text: &&str) -> bool {
    text.parse::<u64>().is_ok()
}

#[test]
fn the_keys_show_the_chain_and_the_log_to_anybody_with_redis_cli() {
    let fixture = RedisFixture::new();
    at_end_of_script(&fixture);
    let ids = |key: &str| -> Vec<String> {
        let shown = fixture.server.cli(&["XRANGE", key, "-", "+"]);
        let lines: Vec<_> = shown.lines().collect();
        let is_id = |line: &str| line.split_once('-').is_some_and(|(id, rest)| [id, rest].iter().all(is_number));
        let ids = lines.windows(2).filter(|pair| is_id(pair[0]) && pair[1] == "record");
        ids.map(|pair| pair[0].to_owned()).collect()
    };
    assert_eq!(ids("SERVER-BLOCKCHAIN-A"), ["0-1", "1-0", "2-0", "3-0"]);
    assert_eq!(ids("SERVER-LOG-A"), ["7-0", "8-0", "9-0"]);
    assert_eq!(ids("SERVER-REFUSED-A"), ["2-0", "3-0"]);
    let mut fields: Vec<_> = fixture.server.cli(&["HKEYS", "SERVER-PAXOS-A"]).lines().map(str::to_owned).collect();
    fields.sort_unstable();
    assert_eq!(
        fields,
        ["epoch", "head", "horizon/", "horizon/A", "horizon/alice@A", "identity", "peer/B", "peer/C", "slot"]
    );
}

#[test]
fn nodes_of_any_name_share_a_database() {
    let fixture = RedisFixture::new();
    let (mut a, mut journal_of_a) = at_end_of_script(&fixture);
    let before = dump(&mut a);
    let address = fixture.server.address_tcp();
    let open = |name: &str| {
        let mut store = paxos_banking::store::RedisStore::open(address.parse().unwrap(), node(name)).unwrap();
        let options = paxos_banking::store::RecoverOptions { me: node(name), ..options() };
        assert!(recover(&mut store, &options).unwrap().fresh);
    };
    open("B");
    open("C");
    assert_eq!(dump(&mut a), before);
    a.write(&journal_of_a.write(log(10))).unwrap();
    let nodes = paxos_banking::store::RedisStore::nodes(&address.parse().unwrap()).unwrap();
    assert_eq!(nodes, ["A", "B", "C"].map(node));
}

#[test]
fn ids_beyond_the_precision_of_lua_are_distinguished() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    let mut write = journal.write(log(10));
    // Lua cannot distinguish 2^53 from the next number.
    for (after, id) in [(Some(9), (1 << 53) + 1), (Some((1 << 53) + 1), u64::MAX)] {
        let append = &mut write.appends[0];
        (append.after, append.id) = (after.map(|after| if after == 9 { 9 } else { after - 1 }), id);
        if after != Some(9) {
            let conflict = StoreError::Conflict { key: "log/9007199254740993".to_owned(), number: write.number };
            assert_eq!(store.write(&write), Err(conflict), "it ends one later");
        }
        write.appends[0].after = after;
        store.write(&write).unwrap();
        store.write(&write).unwrap();
        let mut next = journal.write(log(journal.head().log_last.0 + 1));
        next.head_before = write.fields["head"].clone();
        write = next;
    }
    let ids = store.read(Stream::Log, 10, u64::MAX, usize::MAX).unwrap().into_iter().map(|(id, _)| id);
    assert_eq!(ids.collect::<Vec<_>>(), [(1 << 53) + 1, u64::MAX]);
}

#[test]
fn r13_the_older_of_two_processes_is_fenced_and_changes_nothing() {
    let fixture = RedisFixture::new();
    let (mut old, mut old_journal) = at_end_of_script(&fixture);
    let mut new = fixture.redis();
    let mut new_journal = recover(&mut new, &options()).unwrap().journal;
    new.write(&new_journal.write(log(10))).unwrap();
    let before = image(&fixture);
    assert_eq!(old.write(&old_journal.write(log(10))), Err(StoreError::Fenced));
    assert_eq!(image(&fixture), before);
    new.write(&new_journal.write(log(11))).unwrap();
}

#[test]
fn r13_another_value_under_an_id_is_a_conflict_and_nothing_is_trimmed() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    let bank = recover(&mut fixture.redis(), &options()).unwrap();
    let own = &bank.home.log[..2];
    let block = block(&bank.home.bank, &[("A", own)]);
    let mut journal_of_new = bank.journal;
    assert_eq!(store.write(&journal.write(log(10))), Err(StoreError::Fenced));
    let foreign = fixture.server.cli(&["XADD", "SERVER-BLOCKCHAIN-A", "4-0", "record", "something else"]);
    assert_eq!(foreign, "4-0");
    let before = image(&fixture);
    let write = journal_of_new.write(vec![Record::Block(block)]);
    assert!(!write.trims.is_empty());
    let conflict = StoreError::Conflict { key: "chain/4".to_owned(), number: write.number };
    assert_eq!(store.write(&write), Err(conflict));
    assert_eq!(image(&fixture), before);
}

#[test]
fn r13_an_id_that_was_used_and_removed_is_a_conflict_and_changes_nothing() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    let write = journal.write(log(10));
    fixture.server.cli(&["XADD", "SERVER-LOG-A", "10-7", "record", "gone"]);
    fixture.server.cli(&["XDEL", "SERVER-LOG-A", "10-7"]);
    let before = image(&fixture);
    let conflict = StoreError::Conflict { key: "log/10".to_owned(), number: write.number };
    assert_eq!(store.write(&write), Err(conflict));
    assert_eq!(image(&fixture), before);
    // This write succeeds after the stream's last id is restored.
    fixture.server.cli(&["XSETID", "SERVER-LOG-A", "9-0"]);
    store.write(&write).unwrap();
}

#[test]
fn r13_a_foreign_entry_is_named_and_nothing_is_written_after_it() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    let write = journal.write(log(10));
    let add = |key: &str, id: &str, fields: &[&str]| {
        fixture.server.cli(&[&["XADD", key, id], fields].concat());
    };
    add("SERVER-LOG-A", "9-3", &["record", "odd id"]);
    expect_corrupt(store.read(Stream::Log, 0, u64::MAX, usize::MAX), "log/9");
    assert_matches!(store.write(&write), Err(StoreError::Conflict { key, .. }) if key == "log/9");
    fixture.server.cli(&["XDEL", "SERVER-LOG-A", "9-3"]);
    fixture.server.cli(&["XSETID", "SERVER-LOG-A", "9-0"]);
    store.write(&write).unwrap();
    for (id, fields) in [("4-0", &["block", "x"][..]), ("5-0", &["record", "x", "more", "y"])] {
        add("SERVER-BLOCKCHAIN-A", id, fields);
        let key = format!("chain/{}", &id[..1]);
        expect_corrupt(store.read(Stream::Chain, 1, 9, usize::MAX), &key);
        expect_corrupt(read_blocks(&mut store, Height(2), Height(9), 1 << 20), &key);
        expect_corrupt(state(&mut fixture.redis()), &key);
        fixture.server.cli(&["XDEL", "SERVER-BLOCKCHAIN-A", id]);
    }
    assert!(store.read(Stream::Chain, 0, 9, usize::MAX).is_ok(), "and what is put right reads as before");
}

#[test]
fn r13_a_key_of_another_type_is_named_and_nothing_is_written() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    let write = journal.write(log(10));
    for key in ["SERVER-BLOCKCHAIN-A", "SERVER-LOG-A", "SERVER-REFUSED-A", "SERVER-STATE-A", "SERVER-PAXOS-A"] {
        fixture.server.cli(&["RENAME", key, "aside"]);
        fixture.server.cli(&["SET", key, "text"]);
        let before = image(&fixture);
        expect_corrupt(store.write(&write), key);
        expect_corrupt(store.take_epoch(1), key);
        expect_corrupt(state(&mut fixture.redis()), key);
        assert_eq!(image(&fixture), before);
        fixture.server.cli(&["RENAME", "aside", key]);
    }
    store.write(&write).unwrap();
}

#[test]
fn r13_a_server_that_is_emptied_under_a_running_process_is_not_filled_again() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    fixture.server.flush_all();
    // The server may only have been started in another directory, so the store is not reported as damaged.
    let written = store.write(&journal.write(log(10)));
    assert_matches!(written, Err(StoreError::Untrusted { .. }));
    expect_corrupt(read_blocks(&mut store, Height(1), Height(3), 1 << 20), "chain/1");
    assert_eq!(fixture.server.cli(&["DBSIZE"]), "0");
    // A server that was emptied while the node was stopped gets a new store. Peers recognize this by its incarnation.
    let again = recover(&mut *fixture.open().unwrap(), &options()).unwrap();
    assert!(again.fresh && !again.admitted);
}

#[test]
fn r13_a_full_server_makes_no_partial_write_and_continues_when_there_is_room() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let recovered = recover(&mut store, &options()).unwrap();
    let (mut journal, bank) = (recovered.journal, recovered.home.bank);
    let block = block(&bank, &[("B", &[transfer(1, "B", "A")])]);
    let vote = Slot { ballot: ballot(1, "B"), block: block.clone() };
    // Writes that append and trim, that only set fields, and that only remove.
    let writes = [
        vec![Record::Accepted(vote), log(1).remove(0)],
        vec![Record::Promise(ballot(7, "A"))],
        vec![Record::Block(block)],
        vec![Record::Promise(ballot(8, "A"))],
    ];
    for records in writes {
        let write = journal.write(records);
        let before = image(&fixture);
        fixture.server.cli(&["CONFIG", "SET", "maxmemory", "1"]);
        let error = store.write(&write).unwrap_err();
        assert_matches!(&error, StoreError::NotWritten(what) if what.contains("OOM"), "{error}");
        let error = store.take_epoch(9).unwrap_err();
        assert!(error.may_be_retried() && error.to_string().contains("OOM"), "{error}");
        assert_eq!(image(&fixture), before);
        assert!(store.fields().is_ok(), "reading goes on");
        fixture.server.cli(&["CONFIG", "SET", "maxmemory", "0"]);
        store.write(&write).unwrap();
    }
}

#[test]
fn r13_a_command_that_the_user_may_not_run_fails_before_anything_is_changed() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let recovered = recover(&mut store, &options()).unwrap();
    let (mut journal, bank) = (recovered.journal, recovered.home.bank);
    let block = block(&bank, &[("A", &[transfer(1, "A", "B")])]);
    let vote = Slot { ballot: ballot(1, "B"), block: block.clone() };
    store.write(&journal.write(vec![log(1).remove(0), Record::Accepted(vote)])).unwrap();
    // This write appends a block, trims the log, sets the head, and removes the vote.
    let write = journal.write(vec![Record::Block(block), log(2).remove(0)]);
    let before = image(&fixture);
    for command in ["xadd", "xtrim", "hset", "hdel"] {
        fixture.server.cli(&["ACL", "SETUSER", "default", &format!("-{command}")]);
        let error = store.write(&write).unwrap_err();
        assert!(error.may_be_retried(), "{error}");
        assert_eq!(image(&fixture), before, "{command}");
        fixture.server.cli(&["ACL", "SETUSER", "default", &format!("+{command}")]);
    }
    store.write(&write).unwrap();
}

#[test]
fn flushed_scripts_are_loaded_again() {
    let fixture = RedisFixture::new();
    let (mut store, mut journal) = at_end_of_script(&fixture);
    fixture.server.cli(&["SCRIPT", "FLUSH"]);
    store.write(&journal.write(log(10))).unwrap();
    assert_eq!(store.read(Stream::Log, 10, 10, 0).unwrap().len(), 1);
}
