//! Tests of Redis servers with TLS, and with certificates that `openssl` creates.

use std::time::Duration;

use paxos_banking::ledger::Wait;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::certificates::Authority;
use crate::common::process::{NodeProcess, Place, fails_to_start};
use crate::common::redis::RedisServer;
use crate::load::Load;
use crate::redis_stores::users::{PASSWORD, assert_no_password, assert_serves, password_file, paxbank, single_node};

const HERE: &str = "IP:127.0.0.1";

/// Starts a server with a certificate for 127.0.0.1. Also returns the authority that has signed it.
fn server() -> (Authority, RedisServer) {
    let authority = Authority::new();
    authority.sign("server", HERE);
    let redis = RedisServer::start_tls(&authority.of_server("server", "no"));
    (authority, redis)
}

/// Checks that `paxbank check` cannot use a store, and reports this reason.
async fn refused(store: &str, more: &[&str], expected: &str) {
    let (code, output) = paxbank(&[&["check", "--store", store], more].concat(), &[]).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains(expected), "{expected:?} is not in {output}");
}

#[tokio::test]
async fn a_redis_behind_tls_is_killed_and_restarted_and_no_approval_is_lost() {
    let bank = Bank::start(Stores::RedisTls, 1_000).await;
    let load = Load::start(&bank);
    load.wait_for_more(&NAMES, 5).await;
    bank.redis["A"].kill();
    load.wait_for_more(&["B", "C"], 5).await;
    bank.redis["A"].restart();
    load.wait_for_more(&["A"], 5).await;
    load.check(&bank, 1_000).await;
}

#[tokio::test]
async fn node_doctor_and_check_log_in_over_tls_with_a_password() {
    let authority = Authority::new();
    authority.sign("server", HERE);
    let mut settings = authority.of_server("server", "no");
    settings.extend(["--requirepass".to_owned(), PASSWORD.to_owned()]);
    let redis = RedisServer::start_tls(&settings);
    let directory = tempfile::tempdir().unwrap();
    let (file, ca) = (password_file(directory.path(), PASSWORD), authority.file("ca.pem"));
    let login = ["--redis-password-file", file.as_str(), "--redis-ca", &ca];
    assert_serves(&single_node(&redis.address_tls(), &login)).await;
    // Options can also be keys of a configuration file, or environment variables.
    let keys = format!("redis-ca = {ca:?}\nredis-password-file = {file:?}\n");
    let config = directory.path().join("a.toml");
    std::fs::write(&config, keys).unwrap();
    assert_serves(&single_node(&redis.address_tls(), &["--config", config.to_str().unwrap()])).await;
    let environment = [("PAXBANK_REDIS_CA", ca.as_str()), ("PAXBANK_REDIS_PASSWORD", PASSWORD)];
    for command in ["check", "doctor"] {
        let (code, output) = paxbank(&[command, "--store", &redis.address_tls()], &environment).await;
        assert_eq!(code, Some(0), "{output}");
        assert!(output.contains("A: intact") || output.contains("holds what was stored by A"), "{output}");
        assert_no_password(&output);
    }
    let (code, output) = paxbank(&["doctor", "--store", &redis.address_tls(), "--redis-ca", &ca], &[]).await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("problem") && output.contains("it requires a password"), "{output}");
}

#[tokio::test]
async fn a_client_certificate_is_sent_to_redis_and_a_missing_one_is_reported() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    authority.sign("server", HERE);
    authority.sign("node", HERE);
    stranger.sign("node", HERE);
    let redis = RedisServer::start_tls(&authority.of_server("server", "yes"));
    let (ca, cert, key) = (authority.file("ca.pem"), authority.file("node.pem"), authority.file("node.key"));
    let with_cert = ["--redis-ca", &ca, "--redis-cert", &cert, "--redis-key", &key];
    assert_serves(&single_node(&redis.address_tls(), &with_cert)).await;
    let (code, log) = fails_to_start(&single_node(&redis.address_tls(), &["--redis-ca", &ca])).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("it requires a client certificate. Pass --redis-cert"), "{log}");
    let (cert, key) = (stranger.file("node.pem"), stranger.file("node.key"));
    let with_cert = ["--redis-ca", &ca, "--redis-cert", &cert, "--redis-key", &key];
    let expected = format!("it rejects the certificate in {cert} (UnknownCA)");
    refused(&redis.address_tls(), &with_cert, &expected).await;
    // Versions before TLS 1.3 report this in another way.
    let mut older = authority.of_server("server", "yes");
    older.extend(["--tls-protocols".to_owned(), "TLSv1.2".to_owned()]);
    let older = RedisServer::start_tls(&older);
    refused(&older.address_tls(), &["--redis-ca", &ca], "it requires a client certificate").await;
}

#[tokio::test]
async fn a_server_is_trusted_by_its_authority_its_name_and_its_dates() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    authority.sign("elsewhere", "DNS:bank.example,DNS:localhost");
    authority.sign_until("expired", HERE, "20240101000000Z");
    let (ca, other) = (authority.file("ca.pem"), stranger.file("ca.pem"));
    let redis = RedisServer::start_tls(&authority.of_server("elsewhere", "no"));
    let by_name = redis.address_tls().replace("127.0.0.1", "localhost");
    assert_serves(&single_node(&by_name, &["--redis-ca", &ca])).await;
    refused(&by_name, &["--redis-ca", &other], &format!("its certificate is not signed by any authority in {other}"))
        .await;
    refused(&by_name, &[], "its certificate is not signed by any authority that this system trusts").await;
    let expected = "its certificate is not for 127.0.0.1 but for";
    refused(&redis.address_tls(), &["--redis-ca", &ca], expected).await;
    refused(&redis.address_tls(), &["--redis-ca", &ca], "bank.example").await;
    let (code, log) = fails_to_start(&single_node(&redis.address_tls(), &["--redis-ca", &ca])).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains(expected), "{log}");
    // The certificates of the system can be in another place, as for OpenSSL.
    let check = ["check", "--store", &by_name];
    let (code, output) = paxbank(&check, &[("SSL_CERT_FILE", &ca)]).await;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = paxbank(&check, &[("SSL_CERT_FILE", "/nowhere/ca.pem")]).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("/nowhere/ca.pem") && output.contains("SSL_CERT_FILE"), "{output}");

    let redis = RedisServer::start_tls(&authority.of_server("expired", "no"));
    refused(&redis.address_tls(), &["--redis-ca", &ca], "its certificate is expired. Renew it").await;
    // `openssl req -x509` creates such a certificate by default.
    let redis = RedisServer::start_tls(&authority.of_server("ca", "no"));
    refused(&redis.address_tls(), &["--redis-ca", &ca], "is a CA certificate").await;
}

#[tokio::test]
async fn a_running_node_trusts_an_authority_that_was_added_to_the_system() {
    let (old, redis) = server();
    let system = old.file("system.pem");
    std::fs::copy(old.file("ca.pem"), &system).unwrap();
    let place = Place { environment: vec![("SSL_CERT_FILE".to_owned(), system.clone())], ..Place::default() };
    let node = NodeProcess::start_in(&single_node(&redis.address_tls(), &[]), "info", &place).await;
    node.logged("ready").await;

    let new = Authority::new();
    new.sign("server", HERE);
    let both = [&old, &new].map(|authority| std::fs::read(authority.file("ca.pem")).unwrap()).concat();
    std::fs::write(&system, both).unwrap();
    redis.kill();
    for file in ["server.pem", "server.key"] {
        std::fs::copy(new.file(file), old.file(file)).unwrap();
    }
    redis.restart();

    let (code, output) = paxbank(&["open", "sales@A", "--nodes", &node.client_address, "--deadline", "40s"], &[]).await;
    assert_eq!(code, Some(0), "{output}\n{}", node.log());
}

#[tokio::test]
async fn a_port_with_tls_and_one_without_are_told_apart() {
    let (authority, behind_tls) = server();
    let ca = authority.file("ca.pem");
    let plain = RedisServer::start();
    let store = plain.address_tcp().replace("redis:", "rediss:");
    refused(&store, &["--redis-ca", &ca], "the Redis at this port does not use TLS. Use its tls-port").await;
    let store = behind_tls.address_tls().replace("rediss:", "redis:");
    refused(&store, &[], "the server uses TLS. Use rediss://").await;
    let directory = tempfile::tempdir().unwrap();
    let file = password_file(directory.path(), PASSWORD);
    refused(&store, &["--redis-password-file", &file], "the server uses TLS. Use rediss://").await;
    // These certificates would not be used.
    let (code, log) = fails_to_start(&single_node(&plain.address_tcp(), &["--redis-ca", &ca])).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains("--redis-ca (or PAXBANK_REDIS_CA) is given, but redis://"), "{log}");
    // This server is not a Redis.
    let stranger = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("rediss://{}", stranger.local_addr().unwrap());
    let greets = std::thread::Builder::new().spawn(move || {
        use std::io::{Read as _, Write as _};
        for connection in stranger.incoming().take(2) {
            let mut connection = connection.unwrap();
            drop(connection.write_all(b"SSH-2.0-OpenSSH_9.6\r\n"));
            // Read until the client closes the connection. If the server closes it first, sent data may be lost.
            drop(connection.read_to_end(&mut Vec::new()));
        }
    });
    refused(&address, &["--redis-ca", &ca], "the server does not use TLS. Check the host and port").await;
    greets.unwrap().join().unwrap();
}

#[tokio::test]
async fn files_that_are_missing_or_hold_something_else_are_named() {
    let (authority, redis) = server();
    authority.sign("node", HERE);
    let encrypt = ["pkcs8", "-topk8", "-in", "node.key", "-out", "locked.key", "-v2", "aes256", "-passout", "pass:xyz"];
    authority.openssl(&encrypt);
    let text = authority.file("text");
    std::fs::write(&text, "no PEM").unwrap();
    let broken = authority.file("broken");
    std::fs::write(&broken, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").unwrap();
    let store = redis.address_tls();
    let file = |name: &str| authority.file(name);
    let (cert, key, server_key, locked) = (file("node.pem"), file("node.key"), file("server.key"), file("locked.key"));
    let with_cert = |cert: &str, key: &str| ["--redis-cert", cert, "--redis-key", key].map(str::to_owned).to_vec();
    let ca = |ca: &str| vec!["--redis-ca".to_owned(), ca.to_owned()];
    for (more, expected) in [
        (ca("/nowhere/ca.pem"), "the file of trusted certificates /nowhere/ca.pem cannot be read: No such file"),
        (ca(&text), "it contains no PEM certificate"),
        (ca(&broken), "broken cannot be used: "),
        (with_cert("/nowhere/c.pem", &key), "the certificate /nowhere/c.pem cannot be read"),
        (with_cert(&cert, "/nowhere/k.pem"), "the key /nowhere/k.pem cannot be read"),
        (with_cert(&key, &key), "it contains no PEM certificate"),
        (with_cert(&cert, &cert), "it contains no PEM key"),
        (with_cert(&cert, &locked), "it is encrypted, and a node cannot prompt for a passphrase"),
        (with_cert(&cert, &server_key), "does not match the certificate in"),
        (with_cert(&cert, &key)[..2].to_vec(), "--redis-cert and --redis-key must be used together"),
        (with_cert(&cert, &key)[2..].to_vec(), "--redis-cert and --redis-key must be used together"),
    ] {
        refused(&store, &more.iter().map(String::as_str).collect::<Vec<_>>(), expected).await;
    }
    let (code, output) = paxbank(&["doctor", "--store", &store, "--redis-ca", &text], &[]).await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("it contains no PEM certificate"), "{output}");
}

#[tokio::test]
async fn a_node_reports_an_expired_redis_certificate_and_recovers_after_its_renewal() {
    let bank = Bank::start(Stores::RedisTls, 100).await;
    bank.redis["A"].kill();
    bank.authority().sign_until("server", HERE, "20240101000000Z");
    bank.redis["A"].restart();
    let client = bank.client();
    drop(client.settle(None, Duration::from_secs(1)).await);
    let reply = bank.until("A", |status| {
        status.reason.as_ref().is_some_and(|reason| reason.contains("its certificate is expired"))
    });
    assert!(reply.await.reason.is_some());
    bank.redis["A"].kill();
    bank.authority().sign("server", HERE);
    bank.redis["A"].restart();
    bank.until("A", |status| status.reason.is_none()).await;
    bank.approved(&client, "A", "B", 5, Wait::Settled).await;
}
