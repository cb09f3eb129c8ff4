//! Tests that a server which may lose acknowledged writes is refused with its unsafe settings, and that a node waits
//! for a server that cannot be reached.

use std::process::{Command, Stdio};
use std::time::Duration;

use paxos_banking::store::{
    Disk, Recovered, RedisAddress, RedisCredentials, RedisStore, Store, StoreAddress, StoreError, patiently, recover,
};

use crate::common::redis::RedisServer;
use crate::redis_fixture::RedisFixture;
use crate::script::*;

fn open(address: &str) -> Result<RedisStore, StoreError> {
    RedisStore::open(address.parse().unwrap(), node("A"))
}

#[track_caller]
fn expect_unsafe(result: Result<RedisStore, StoreError>, expected: &str) -> String {
    match result.err().unwrap() {
        error @ StoreError::Unsafe { .. } => {
            let StoreError::Unsafe { settings, .. } = &error else { unreachable!() };
            assert_eq!(settings[0].name, expected);
            assert!(!error.may_be_retried());
            error.to_string()
        }
        other => panic!("{expected} should be named, not {other}"),
    }
}

#[tokio::test]
async fn each_unsafe_setting_is_refused_by_name_with_advice() {
    let fixture = RedisFixture::new();
    let address = fixture.server.address_unix();
    for (setting, unsafe_value, needed) in [
        ("appendonly", "no", "yes"),
        ("appendfsync", "everysec", "always"),
        ("appendfsync", "no", "always"),
        ("no-appendfsync-on-rewrite", "yes", "no"),
        ("maxmemory-policy", "allkeys-lru", "noeviction"),
        ("maxmemory-policy", "volatile-ttl", "noeviction"),
    ] {
        fixture.server.cli(&["CONFIG", "SET", setting, unsafe_value]);
        let message = expect_unsafe(open(&address), setting);
        let advice = [
            address.clone(),
            format!("{setting} is {unsafe_value}, and must be {needed}"),
            "redis.conf".to_owned(),
            format!("`redis-cli -s {} CONFIG SET {setting} {needed}`", fixture.server.socket()),
            format!("`redis-cli -s {} CONFIG REWRITE`", fixture.server.socket()),
        ];
        for part in &advice {
            assert!(message.contains(part), "{part} is missing in: {message}");
        }
        let accepting = RedisAddress { accept_unsafe: true, ..address.parse().unwrap() };
        assert!(recover(&mut RedisStore::open(accepting, node("A")).unwrap(), &options()).is_ok());
        fixture.server.cli(&["CONFIG", "SET", setting, needed]);
        // Redis has to write a new log after it was switched on.
        assert!(patiently(Duration::from_secs(20), || open(&address)).await.is_ok());
    }
}

#[tokio::test]
async fn a_node_waits_for_a_server_that_is_still_creating_its_log() {
    let server = RedisServer::start_with(&["--appendonly", "no"]);
    expect_unsafe(open(&server.address_unix()), "appendonly");
    server.cli(&["SET", "something", "else"]);
    // The first log takes two seconds to write.
    server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "2000000"]);
    server.cli(&["CONFIG", "SET", "appendonly", "yes"]);
    let error = open(&server.address_unix()).err().unwrap();
    assert!(
        matches!(&error, StoreError::Preparing(what) if what.contains("still creating its append-only file")),
        "{error}"
    );
    let store: StoreAddress = server.address_unix().parse().unwrap();
    let mut opened = store.open_patiently(node("A"), &Disk::new(), Duration::from_secs(20)).await.unwrap();
    recover(opened.as_mut(), &options()).unwrap();
}

#[test]
fn a_server_that_is_busy_writes_nothing_and_says_so() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let mut journal = recover(&mut store, &options()).unwrap().journal;
    fixture.server.cli(&["CONFIG", "SET", "lua-time-limit", "1"]);
    let endless = ["-s", &fixture.server.socket(), "EVAL", "while true do end", "0"];
    let mut endless = Command::new("redis-cli").args(endless).stdout(Stdio::null()).spawn().unwrap();
    let (write, error) = loop {
        let write = journal.write(Vec::new());
        if let Err(error) = store.write(&write) {
            break (write, error);
        }
    };
    assert!(matches!(&error, StoreError::NotWritten(what) if what.contains("BUSY")), "{error}");
    assert!(matches!(open(&fixture.server.address_unix()), Err(StoreError::Unread(_))));
    fixture.server.cli(&["SCRIPT", "KILL"]);
    endless.wait().unwrap();
    store.write(&write).unwrap();
}

#[test]
fn a_setting_that_became_unsafe_is_found_when_the_store_connects_again() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let mut journal = recover(&mut store, &options()).unwrap().journal;
    fixture.server.cli(&["CONFIG", "SET", "appendfsync", "no"]);
    fixture.server.cli(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
    let write = journal.write(Vec::new());
    assert!(matches!(store.write(&write), Err(StoreError::Unknown(_))));
    assert!(matches!(store.write(&write), Err(StoreError::Unsafe { .. })));
}

#[test]
fn r13_a_setting_that_becomes_unsafe_on_an_open_connection_is_found_by_the_next_check() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let Recovered { epoch, mut journal, .. } = recover(&mut store, &options()).unwrap();
    for (setting, unsafe_value, needed) in [
        ("appendonly", "no", "yes"),
        ("appendfsync", "everysec", "always"),
        ("no-appendfsync-on-rewrite", "yes", "no"),
        ("maxmemory-policy", "allkeys-lru", "noeviction"),
    ] {
        store.check_epoch(epoch).unwrap();
        fixture.server.cli(&["CONFIG", "SET", setting, unsafe_value]);
        let checked = store.check_epoch(epoch);
        assert_eq!(unsafe_names(checked), [setting]);
        // Writes are also refused until the setting is corrected.
        let write = journal.write(Vec::new());
        assert!(matches!(store.write(&write), Err(StoreError::Unsafe { .. })));
        fixture.server.cli(&["CONFIG", "SET", setting, needed]);
        // Redis has to write a new log after it was switched on.
        while let Err(error) = store.write(&write) {
            assert!(error.may_be_retried(), "{error}");
        }
    }
    let address = RedisAddress { accept_unsafe: true, ..fixture.server.address_unix().parse().unwrap() };
    let mut accepting = RedisStore::open(address, node("A")).unwrap();
    fixture.server.cli(&["CONFIG", "SET", "appendfsync", "everysec"]);
    accepting.check_epoch(epoch).unwrap();
    fixture.server.cli(&["CONFIG", "SET", "appendfsync", "always"]);
    fixture.server.cli(&["REPLICAOF", "127.0.0.1", "1"]);
    let checked = accepting.check_epoch(epoch);
    assert_eq!(unsafe_names(checked), ["role"]);
}

fn unsafe_names(checked: Result<(), StoreError>) -> Vec<String> {
    match checked {
        Err(StoreError::Unsafe { settings, .. }) => settings.into_iter().map(|setting| setting.name).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn all_unsafe_settings_are_reported_at_once_with_commands_to_fix_them() {
    let fixture = RedisFixture::new();
    fixture.server.cli(&["CONFIG", "SET", "appendfsync", "no"]);
    fixture.server.cli(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]);
    let message = expect_unsafe(open(&fixture.server.address_tcp()), "appendfsync");
    let cli = format!("redis-cli -p {}", fixture.server.port());
    let set = |number, setting: &str| format!("({number}) `{cli} CONFIG SET {setting}`, ");
    let advice = [set(1, "appendfsync always"), set(2, "maxmemory-policy noeviction"), format!("(3) `{cli} CONFIG")];
    let advice = advice.concat();
    assert!(message.contains(&advice), "{advice} is missing in: {message}");
    let faults = RedisStore::faults(&fixture.server.address_tcp().parse().unwrap()).unwrap();
    assert_eq!(faults.len(), 2, "each of them is one thing to mend");
}

#[test]
fn a_server_whose_memory_is_full_is_known_before_a_write_fails() {
    let fixture = RedisFixture::new();
    let address: RedisAddress = fixture.server.address_tcp().parse().unwrap();
    assert_eq!(RedisStore::memory(&address).unwrap().max, None);
    fixture.server.cli(&["CONFIG", "SET", "maxmemory", "1"]);
    let memory = RedisStore::memory(&address).unwrap();
    assert!(memory.max == Some(1) && memory.used > 100_000, "{memory:?}");
}

#[test]
fn a_server_whose_settings_cannot_be_read_is_refused() {
    let server = RedisServer::start_with(&["--rename-command", "CONFIG", ""]);
    let message = expect_unsafe(open(&server.address_unix()), "appendfsync");
    assert!(message.contains("unreadable (ERR unknown command"), "{message}");
    let fixture = RedisFixture::new();
    fixture.server.cli(&["ACL", "SETUSER", "default", "-config"]);
    let message = expect_unsafe(open(&fixture.server.address_unix()), "appendfsync");
    assert!(message.contains("NOPERM"), "{message}");
    let accepting = RedisAddress { accept_unsafe: true, ..fixture.server.address_unix().parse().unwrap() };
    assert!(RedisStore::open(accepting, node("A")).is_ok());
}

#[test]
fn a_replica_and_a_cluster_are_refused_even_if_unsafe_stores_are_accepted() {
    let fixture = RedisFixture::new();
    let mut store = fixture.redis();
    let mut journal = recover(&mut store, &options()).unwrap().journal;
    fixture.server.cli(&["REPLICAOF", "127.0.0.1", "1"]);
    // The server has become a replica while a node was running.
    let write = journal.write(Vec::new());
    assert!(matches!(store.write(&write), Err(StoreError::Unsafe { settings, .. }) if settings[0].name == "role"));
    let cluster = RedisServer::start_with(&["--cluster-enabled", "yes"]);
    for (address, setting) in [(fixture.server.address_unix(), "role"), (cluster.address_unix(), "cluster_enabled")] {
        expect_unsafe(open(&address), setting);
        let accepting = RedisAddress { accept_unsafe: true, ..address.parse().unwrap() };
        expect_unsafe(RedisStore::open(accepting, node("A")), setting);
    }
    fixture.server.cli(&["REPLICAOF", "NO", "ONE"]);
    store.write(&write).unwrap();
}

#[test]
fn a_missing_password_and_an_unknown_database_are_refused() {
    let fixture = RedisFixture::new();
    fixture.server.cli(&["CONFIG", "SET", "requirepass", "secret"]);
    let error = open(&fixture.server.address_unix()).err().unwrap();
    assert!(matches!(&error, StoreError::Denied { what, .. } if what.contains("NOAUTH")), "{error}");
    assert!(!error.may_be_retried());
    let mut address: RedisAddress = fixture.server.address_unix().parse().unwrap();
    address.credentials = Some(RedisCredentials::new(None, "secret".to_owned()));
    assert!(!format!("{address:?}").contains("secret"), "{address:?}");
    RedisStore::open(address, node("A")).unwrap();
    let server = RedisServer::start();
    let error = open(&format!("{}?db=99", server.address_unix())).err().unwrap();
    assert!(matches!(&error, StoreError::Open { what, .. } if what.contains("DB index")), "{error}");
    let mut store = open(&format!("{}?db=7", server.address_unix())).unwrap();
    recover(&mut store, &options()).unwrap();
    assert_eq!(server.cli(&["-n", "7", "EXISTS", "SERVER-BLOCKCHAIN-A"]), "1");
    assert_eq!(server.cli(&["EXISTS", "SERVER-BLOCKCHAIN-A"]), "0");
}

#[tokio::test]
async fn a_node_waits_for_an_unreachable_server_until_its_timeout() {
    let server = RedisServer::start();
    server.kill();
    for address in [server.address_tcp(), server.address_unix()] {
        let store: StoreAddress = address.parse().unwrap();
        let error = store.open_patiently(node("A"), &Disk::new(), Duration::from_millis(300)).await.err().unwrap();
        assert!(matches!(error, StoreError::Unreachable { .. }) && error.may_be_retried());
        let message = error.to_string();
        assert!(message.contains(&address) && message.contains("redis-server redis.conf"), "{message}");
    }
    let store: StoreAddress = server.address_tcp().parse().unwrap();
    let (disk, wait) = (Disk::new(), Duration::from_secs(20));
    let (opened, ()) = futures_util::future::join(store.open_patiently(node("A"), &disk, wait), async {
        server.restart();
    })
    .await;
    recover(opened.unwrap().as_mut(), &options()).unwrap();
}

#[tokio::test]
async fn a_permanent_error_is_not_retried() {
    let fixture = RedisFixture::new();
    fixture.server.cli(&["CONFIG", "SET", "appendonly", "no"]);
    let store: StoreAddress = fixture.server.address_tcp().parse().unwrap();
    assert!(
        matches!(store.check(node("A"), genesis().id()), Err(StoreError::Unsafe { .. })),
        "a look finds it already"
    );
    let hour = Duration::from_secs(3_600);
    assert!(matches!(store.open_patiently(node("A"), &Disk::new(), hour).await, Err(StoreError::Unsafe { .. })));
}

#[test]
fn checking_the_owner_of_a_store_changes_nothing() {
    let fixture = RedisFixture::new();
    let store: StoreAddress = fixture.server.address_tcp().parse().unwrap();
    store.check(node("A"), genesis().id()).unwrap();
    assert_eq!(fixture.server.cli(&["DBSIZE"]), "0");
    run_script(&mut fixture.redis());
    let before = fixture.server.cli(&["DUMP", "SERVER-PAXOS-A"]);
    store.check(node("A"), genesis().id()).unwrap();
    let other = paxos_banking::types::Hasher::new("test").finish();
    assert!(matches!(store.check(node("A"), other), Err(StoreError::OtherBank { .. })));
    assert_eq!(fixture.server.cli(&["DUMP", "SERVER-PAXOS-A"]), before);
    let audit = paxos_banking::store::audit(&mut fixture.redis()).unwrap();
    assert_eq!((audit.node, audit.hashes.len()), (node("A"), 4));
    assert_eq!(fixture.server.cli(&["DUMP", "SERVER-PAXOS-A"]), before, "no epoch was taken");
}

#[test]
fn addresses_are_read_and_written() {
    for (text, shown) in [
        ("redis://127.0.0.1:7777/3", "redis://127.0.0.1:7777/3"),
        ("redis://localhost", "redis://localhost:6379/0"),
        ("redis://bank.example/2", "redis://bank.example:6379/2"),
        ("redis://[::1]:7000", "redis://[::1]:7000/0"),
        ("redis://[::1]", "redis://[::1]:6379/0"),
        ("rediss://bank.example", "rediss://bank.example:6379/0"),
        ("rediss://[::1]:7000/2", "rediss://[::1]:7000/2"),
        ("unix:/run/redis.sock", "unix:/run/redis.sock"),
        ("unix:redis.sock?db=5", "unix:redis.sock?db=5"),
        ("redb:bank", "redb:bank"),
        ("memory", "memory"),
    ] {
        let address: StoreAddress = text.parse().unwrap();
        assert_eq!(address.to_string(), shown);
        assert_eq!(shown.parse::<StoreAddress>().unwrap(), address);
    }
    for (text, reason) in [
        ("redis://me:secret@127.0.0.1", "must not contain a user or password"),
        ("redis://:secret@127.0.0.1:1/0", "must not contain a user or password"),
        ("redis://", "the host is missing"),
        ("redis://:6379", "the host is missing"),
        ("redis://::1", "the host"),
        ("redis://host:port", "must be a port"),
        ("redis://host:6379/x", "number of a database"),
        ("redis://host:6379/0?timeout=1", "number of a database"),
        ("unix:", "the path of the socket is missing"),
        ("unix:/run/redis.sock?db=x", "number of a database"),
        ("rediss://me:secret@host", "must not contain a user or password"),
        ("rediss://:6379", "the host is missing"),
        ("rediss://a b", "not a valid name for a certificate"),
        ("rediss:host", "unknown kind of store"),
        ("redis:host", "unknown kind of store"),
        ("etcd://host", "unknown kind of store"),
        ("redb:", "unknown kind of store"),
    ] {
        let message = text.parse::<StoreAddress>().unwrap_err().to_string();
        assert!(message.contains(reason) && message.contains("Use redb:DIR"), "{text}: {message}");
        assert!(!message.contains("secret"), "{message}");
    }
}
