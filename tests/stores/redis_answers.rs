//! Tests of invalid answers, and of answers that reject a request for now. Each must be an error, never a panic or a
//! successful write.

use std::assert_matches;
use std::io::{Read, Write as _};
use std::net::TcpListener;

use paxos_banking::effect::Record;
use paxos_banking::entropy::Entropy;
use paxos_banking::store::{Disk, RedisAddress, RedisCredentials, RedisStore, Store, StoreError, Stream, recover};

use crate::script::*;

const INFO: &str = "redis_version:7.0.15\r\nrole:master\r\ncluster_enabled:0\r\nloading:0\r\n";

/// Returns the answers of a correct server to the checks of a new connection.
fn handshake() -> Vec<Vec<u8>> {
    let settings = [
        ("appendonly", "yes"),
        ("appendfsync", "always"),
        ("no-appendfsync-on-rewrite", "no"),
        ("maxmemory-policy", "noeviction"),
    ];
    let pair = |(name, value): (&str, &str)| {
        format!("*2\r\n${}\r\n{name}\r\n${}\r\n{value}\r\n", name.len(), value.len()).into_bytes()
    };
    let info = format!("${}\r\n{INFO}\r\n", INFO.len()).into_bytes();
    std::iter::once(info).chain(settings.map(pair)).collect()
}

/// Starts a server that sends these answers on one connection, one per request, and then closes it.
fn server(answers: Vec<Vec<u8>>) -> String {
    let listener = TcpListener::bind(crate::common::ports::free_address()).unwrap();
    let address = format!("redis://{}", listener.local_addr().unwrap());
    let serve = move || {
        let (mut connection, _) = listener.accept().unwrap();
        let mut request = vec![0; 1 << 16];
        for answer in answers {
            // The client may have disconnected, as it should after an invalid answer.
            if !connection.read(&mut request).is_ok_and(|bytes| bytes > 0) || connection.write_all(&answer).is_err() {
                break;
            }
        }
    };
    std::thread::Builder::new().spawn(serve).unwrap();
    address
}

fn open(address: &str) -> Result<RedisStore, StoreError> {
    RedisStore::open(address.parse().unwrap(), node("A"))
}

#[test]
fn temporary_errors_of_a_server_are_told_apart_from_permanent_ones() {
    for reply in [
        "LOADING Redis is loading the dataset in memory",
        "BUSY Redis is busy running a script",
        "MASTERDOWN Link with MASTER is down",
        "ERR max number of clients reached",
    ] {
        let error = open(&server(vec![format!("-{reply}\r\n").into_bytes()])).err().unwrap();
        assert_matches!(&error, StoreError::Unread(what) if what.contains(reply), "{error}");
    }
    for reply in ["DENIED Redis is running in protected mode", "NOAUTH Authentication required."] {
        let error = open(&server(vec![format!("-{reply}\r\n").into_bytes()])).err().unwrap();
        assert_matches!(&error, StoreError::Denied { what, .. } if what.contains(reply), "{error}");
    }
    let loading = INFO.replace("loading:0", "loading:1");
    let error = open(&server(vec![format!("${}\r\n{loading}\r\n", loading.len()).into_bytes()])).err().unwrap();
    assert_matches!(&error, StoreError::Preparing(what) if what.contains("LOADING"), "{error}");
    let old = INFO.replace("7.0.15", "6.0.16");
    let error = open(&server(vec![format!("${}\r\n{old}\r\n", old.len()).into_bytes()])).err().unwrap();
    assert_matches!(&error, StoreError::Unsafe { settings, .. } if settings[0].name == "redis_version", "{error}");
}

#[test]
fn r13_a_temporarily_refused_write_is_not_written_and_other_errors_leave_it_unknown() {
    let write = recover(&mut Disk::new().open(), &options()).unwrap().journal.write(vec![Record::Admitted]);
    let digest = b"$3\r\nabc\r\n".to_vec();
    for (reply, certain) in [
        ("MISCONF Errors writing to the AOF file: No space left on device", true),
        ("NOREPLICAS Not enough good replicas to write.", true),
        ("OOM command not allowed when used memory > 'maxmemory'.", true),
        ("@user_script: 165: -OOM command not allowed when used memory > 'maxmemory'.", true),
        ("ERR something else", false),
        ("UNHEARDOF of", false),
    ] {
        let answers = [handshake(), vec![digest.clone(), format!("-{reply}\r\n").into_bytes()]].concat();
        let error = open(&server(answers)).unwrap().write(&write).unwrap_err();
        assert_eq!(matches!(error, StoreError::NotWritten(_)), certain, "{reply}: {error}");
        assert_eq!(matches!(error, StoreError::Unknown(_)), !certain, "{reply}: {error}");
    }
}

#[test]
fn r13_no_invalid_answer_causes_a_panic_or_a_successful_write() {
    let write = recover(&mut Disk::new().open(), &options()).unwrap().journal.write(vec![Record::Admitted]);
    let mut entropy = Entropy::from_seed(11);
    let parts: [&[u8]; 21] = [
        b"*",
        b"$",
        b":",
        b"-",
        b"+",
        b"%",
        b"~",
        b"_",
        b"#t",
        b",",
        b"(",
        b"=",
        b">",
        b"|",
        b"\r\n",
        b"0",
        b"1",
        b"2",
        b"-1",
        b"9999999999",
        b"record",
    ];
    for _ in 0..300 {
        let count = entropy.below(14);
        let mut picked = || parts[usize::try_from(entropy.below(parts.len() as u64)).unwrap()];
        let nonsense: Vec<u8> = (0..count).flat_map(|_| picked()).copied().chain(*b"\r\n").collect();
        assert!(open(&server(vec![nonsense.clone()])).is_err());
        let store = |before: &[Vec<u8>]| {
            let answers = [handshake(), before.to_vec(), vec![nonsense.clone()]].concat();
            open(&server(answers)).unwrap()
        };
        let digest = [b"$3\r\nabc\r\n".to_vec()];
        for before in [&digest[..], &[]] {
            for error in [store(before).write(&write).unwrap_err(), store(before).take_epoch(1).unwrap_err()] {
                assert!(error.may_be_retried(), "{}: {error}", String::from_utf8_lossy(&nonsense));
            }
            drop(store(before).read(Stream::Chain, 0, 9, 9));
            drop(store(before).fields());
        }
    }
}

#[test]
fn an_error_does_not_show_a_password_that_the_server_echoes() {
    let reply = "-ERR unknown command 'AUTH', with args beginning with: 'hunter2' \r\n";
    let mut address: RedisAddress = server(vec![reply.into()]).parse().unwrap();
    address.credentials = Some(RedisCredentials::new(Some("me".to_owned()), "hunter2".to_owned()));
    let error = RedisStore::open(address, node("A")).err().unwrap();
    assert_matches!(&error, StoreError::Denied { what, .. } if what.contains("whether AUTH is disabled"), "{error}");
    assert!(!format!("{error} {error:?}").contains("hunter2"), "{error:?}");
}
