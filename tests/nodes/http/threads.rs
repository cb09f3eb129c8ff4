//! Tests of a node with three HTTP threads, of which one is blocked. Connections are dealt to the threads in turn, so a
//! test that always opens three at once knows their threads.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use paxos_banking::access::identity::Fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConnection, RootCertStore};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use crate::access::identities::{SecuredBank, all_ready};
use crate::access::rights::token;
use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::certificates::tls_client;
use crate::common::commands::ends;
use crate::common::process::{PATIENCE, Place};
use crate::common::raw_http::{LIVEZ, RawHttp, http_address, post};
use crate::common::threads::BlockedThreads;
use crate::http::requests::{Http, new_id};

const FIRST_THREAD: &str = "http-0";
const ACCEPTOR: &str = "http-accept";

/// A bank whose node A serves HTTP.
pub(super) struct Site {
    pub(super) bank: Bank,
    threads: BlockedThreads,
    pub(super) address: String,
}

impl Site {
    /// Starts a bank with the empty account `card@A`. `enter` is the command that wraps the process of node A.
    pub(super) async fn start(enter: &[&str]) -> Self {
        let mut bank = Bank::prepared(Stores::Redb, 0).await;
        let threads = BlockedThreads::new();
        let enter = enter.iter().map(|word| (*word).to_owned()).collect();
        bank.places.insert("A", Place { environment: threads.environment(), enter, host: None });

        for name in NAMES {
            let mut arguments = bank.arguments_with(name, &[("cash@A", 1_000), ("sales@A", 0), ("card@A", 0)]);
            arguments.extend((name == "A").then(|| "--http-listen=127.0.0.1:0".to_owned()));
            bank.run_with(name, &arguments).await;
        }
        bank.all_ready().await;
        ends(&bank, 0, "upgrade").await;

        let address = http_address(&bank.nodes["A"]).await;
        Self { bank, threads, address }
    }

    /// Opens one connection to each thread, in the order of the threads.
    async fn connect(&self) -> [RawHttp; 3] {
        let connect = || RawHttp::connect(&self.address);
        [connect().await, connect().await, connect().await]
    }
}

pub(super) fn payment(from: &str, to: &str, reference: &str) -> Value {
    json!({ "from": from, "to": to, "amount": 1, "reference": reference })
}

/// Returns a request that has enough time to wait for a blocked thread.
pub(super) fn patient(path: &str, body: &Value) -> String {
    post(&format!("{path}{}within_ms=60000", if path.contains('?') { '&' } else { '?' }), body)
}

/// Returns a request that gives up an order which was never sent, so that it is refused.
pub(super) fn give_up_unknown_order(within_ms: u64) -> String {
    let path = format!("/v1/transfers?give_up=true&within_ms={within_ms}");
    post(&path, &payment("cash@A", "sales@A", &new_id().to_string()))
}

#[track_caller]
pub(super) fn assert_roll_call_timed_out((status, answer): (u16, Value)) {
    assert_eq!((status, &answer["error"]["code"]), (504, &json!("timed_out")), "{answer}");
}

/// Returns pairs of requests. The second one of each must not overtake the first. Also returns the requests that make
/// a refused first request payable.
fn races(round: &str, with_ids: bool) -> (Vec<[String; 2]>, Vec<String>) {
    let name = |name: &str| format!("{round}-{name}");
    let identified = |mut order: Value| {
        if with_ids {
            order["id"] = json!(new_id());
        }
        order
    };
    let sale = |from, reference| identified(payment(from, "sales@A", &name(reference)));
    let refund = |of: Value, reference| identified(json!({ "of": of, "reference": name(reference) }));
    let pay = |sale: &Value| patient("/v1/transfers", sale);

    let retried = sale("card@A", "retried");
    let given_up = sale("cash@A", "given-up");
    let voided = sale("cash@A", "voided");
    let void = refund(voided[if with_ids { "id" } else { "reference" }].clone(), "void");
    let early_refund = refund(json!(name("late")), "refund");

    let hold_id = new_id();
    let hold = json!({ "from": "cash@A", "to": "sales@A", "amount": 1, "id": hold_id });
    let release = patient(&format!("/v1/holds/{hold_id}/release"), &json!({ "reference": name("release") }));

    let pairs = vec![
        [pay(&retried), pay(&retried)],
        [pay(&given_up), patient("/v1/transfers?give_up=true", &given_up)],
        [pay(&voided), patient("/v1/refunds", &void)],
        [patient("/v1/refunds", &early_refund), patient("/v1/refunds", &early_refund)],
        [patient("/v1/holds", &hold), release],
    ];
    (pairs, vec![pay(&payment("cash@A", "card@A", &name("top-up"))), pay(&sale("cash@A", "late"))])
}

#[tokio::test]
async fn r20_no_request_overtakes_one_that_waits_for_a_blocked_thread() {
    let site = Site::start(&[]).await;
    let [_, _, mut office] = site.connect().await;

    for (is_kept, with_ids) in [(true, false), (true, true), (false, false), (false, true)] {
        let round = format!("{is_kept}-{with_ids}");
        let (pairs, enablers) = races(&round, with_ids);
        if !is_kept {
            site.threads.block(FIRST_THREAD).await;
        }
        let mut tills = Vec::new();
        for _ in &pairs {
            tills.push(site.connect().await);
        }
        if is_kept {
            for [waiting, ..] in &mut tills {
                assert_eq!(waiting.ask(LIVEZ).await.0, 200);
            }
            site.threads.block(FIRST_THREAD).await;
        }

        for ([waiting, other, _], [first, second]) in tills.iter_mut().zip(&pairs) {
            waiting.send(first).await;
            other.send(second).await;
        }

        // While a request is unread, nothing is refused, and payments are still approved.
        assert_roll_call_timed_out(office.ask(&give_up_unknown_order(2_000)).await);
        for enabler in &enablers {
            assert_eq!(office.ask(enabler).await.0, 200);
        }
        site.threads.release(FIRST_THREAD).await;

        // A refusal ends both attempts, and a void or a release is approved if its order is.
        for ([waiting, other, _], [request, _]) in tills.iter_mut().zip(&pairs) {
            let (_, first) = waiting.response().await;
            let (status, second) = other.response().await;
            let is_consistent = matches!(status, 200 | 409) && first["outcome"] == second["outcome"];
            assert!(is_consistent, "{request}\nfirst: {first}\nsecond: {second}");
        }

        // Empty the card for the next round.
        office.ask(&patient("/v1/transfers", &payment("card@A", "sales@A", &round))).await;
    }
}

#[tokio::test]
async fn r20_a_refusal_waits_for_a_connection_that_is_not_accepted_yet() {
    let site = Site::start(&[]).await;
    let [_, mut other, mut office] = site.connect().await;
    assert_eq!(office.ask(LIVEZ).await.0, 200);
    site.threads.block(FIRST_THREAD).await;
    site.threads.block_at_next_event(ACCEPTOR);

    let [mut waiting, ..] = site.connect().await;
    waiting.send(&patient("/v1/transfers", &payment("cash@A", "sales@A", "sale"))).await;
    other.send(&give_up_unknown_order(5_000)).await;
    assert_roll_call_timed_out(office.ask(&give_up_unknown_order(1_000)).await);

    site.threads.release(ACCEPTOR).await;
    assert_roll_call_timed_out(other.response().await);
    site.threads.release(FIRST_THREAD).await;
    assert_eq!(waiting.response().await.0, 200);
}

/// Returns all bytes that a TLS client has to send.
fn output_of(tls: &mut ClientConnection) -> Vec<u8> {
    let mut bytes = Vec::new();
    while tls.wants_write() {
        tls.write_tls(&mut bytes).unwrap();
    }
    bytes
}

/// Runs a TLS handshake, but does not send its last message.
async fn begin_handshake(socket: &mut TcpStream, authority: &str) -> ClientConnection {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authority).unwrap()).unwrap();
    let config = tls_client().with_root_certificates(roots).with_no_client_auth();
    let mut tls = ClientConnection::new(Arc::new(config), "127.0.0.1".try_into().unwrap()).unwrap();

    socket.write_all(&output_of(&mut tls)).await.unwrap();
    while tls.is_handshaking() {
        let byte = socket.read_u8().await.unwrap();
        tls.read_tls(&mut &[byte][..]).unwrap();
        tls.process_new_packets().unwrap();
    }
    tls
}

#[tokio::test]
async fn r20_a_refusal_waits_for_a_request_behind_the_end_of_a_tls_handshake() {
    let mut known = SecuredBank::prepared().await;
    let threads = BlockedThreads::new();
    known.bank.places.insert("A", Place { environment: threads.environment(), ..Place::default() });
    let secret = token("till");
    let fingerprint = Fingerprint::of(secret.as_bytes());
    known.write_access(&format!(
        "[client.till]\ntokens = [\"{fingerprint}\"]\nread = [\"*@*\"]\ndebit = [\"*@*\"]\n[client.admin]\n"
    ));
    for name in NAMES {
        known.run_with(name, &["--http-listen=127.0.0.1:0".to_owned()]).await;
    }
    known.until(&known.client("admin"), all_ready).await;

    let authority = known.file("bank.pem");
    let mut socket = TcpStream::connect(http_address(&known.bank.nodes["A"]).await).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let mut tls = begin_handshake(&mut socket, &authority).await;
    threads.block(FIRST_THREAD).await;

    let sale = payment("A", "B", "sale");
    let headers = format!("Host: 127.0.0.1\r\nAuthorization: Bearer {secret}");
    tls.writer().write_all(patient("/v1/transfers", &sale).replace("Host: localhost", &headers).as_bytes()).unwrap();
    socket.write_all(&output_of(&mut tls)).await.unwrap();

    let more = ["--cacert", &authority, "--oauth2-bearer", &secret].map(str::to_owned).to_vec();
    let http = Http { more, ..Http::of(&known.bank, "A").await };
    assert_roll_call_timed_out(http.post("/v1/transfers?give_up=true&within_ms=2000", &sale).await);

    // The caller was not told that the sale has ended, and now learns that it is paid.
    threads.release(FIRST_THREAD).await;
    known.bank.nodes["A"].line_with(r#""status":200"#).await;
    assert_eq!(http.post("/v1/transfers?give_up=true", &sale).await.1["outcome"], "approved");
}

/// Makes a sale, a hold, its charge, a read, a void and a refusal on this connection.
pub(super) async fn serve_customer(till: &mut RawHttp) {
    let sale = new_id().to_string();
    let hold_id = new_id();
    let hold = json!({ "from": "cash@A", "to": "sales@A", "amount": 1, "id": hold_id });
    for (request, expected) in [
        (patient("/v1/transfers", &payment("cash@A", "sales@A", &format!("sale-{sale}"))), 200),
        (patient("/v1/holds", &hold), 200),
        (patient(&format!("/v1/holds/{hold_id}/charge"), &json!({ "amount": 1, "id": new_id() })), 200),
        (LIVEZ.replace("/livez", "/v1/accounts/cash@A"), 200),
        (patient("/v1/refunds", &json!({ "of": format!("sale-{sale}"), "reference": format!("void-{sale}") })), 200),
        (give_up_unknown_order(60_000), 409),
    ] {
        let (status, answer) = till.ask(&request).await;
        assert_eq!(status, expected, "{request}\n{answer}");
    }
}

#[tokio::test]
async fn a_blocked_thread_without_unread_requests_delays_no_other() {
    let site = Site::start(&[]).await;
    let [mut first, mut second, mut third] = site.connect().await;
    serve_customer(&mut first).await;

    site.threads.block(FIRST_THREAD).await;
    serve_customer(&mut second).await;
    serve_customer(&mut third).await;
}

#[tokio::test]
async fn a_stopping_node_answers_the_requests_in_progress_although_its_first_thread_is_idle() {
    let site = Site::start(&[]).await;
    let [mut first, mut second, mut third] = site.connect().await;
    serve_customer(&mut first).await;
    drop(first);

    // The interim response shows that a request is in progress.
    let sale = patient("/v1/transfers", &payment("cash@A", "sales@A", "last"));
    let mut unfinished = Vec::new();
    for (till, request, expected) in [(&mut second, sale, 200), (&mut third, give_up_unknown_order(60_000), 409)] {
        let (head, body) = request.split_once("\r\n\r\n").unwrap();
        assert_eq!(till.ask(&format!("{head}\r\nExpect: 100-continue\r\n\r\n")).await.0, 100);
        unfinished.push((till, body.to_owned(), expected));
    }

    site.bank.nodes["A"].signal("-TERM");
    let began = Instant::now();
    while TcpStream::connect(&site.address).await.is_ok() {
        assert!(began.elapsed() < PATIENCE, "the node still accepts connections");
        sleep(Duration::from_millis(10)).await;
    }

    for (till, body, _) in &mut unfinished {
        till.send(body).await;
    }
    for (till, _, expected) in unfinished {
        assert_eq!(till.response().await.0, expected);
    }
}

#[tokio::test]
async fn the_limit_of_connections_applies_to_all_threads_together() {
    const SERVED_MAX: usize = 1_024 / 8;
    let (_, files_max) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, files_max, files_max).unwrap();

    let site = Site::start(&["prlimit", "--nofile=1024:1024"]).await;
    let mut tills = Vec::new();
    for _ in 0..600 {
        let mut till = RawHttp::connect(&site.address).await;
        till.send(LIVEZ).await;
        tills.push(till);
    }

    let (served, waiting) = tills.split_at_mut(SERVED_MAX);
    for till in &mut *served {
        assert_eq!(till.response().await.0, 200);
    }
    // The roll calls of these customers would find any further connection that has a slot.
    for till in &mut served[..3] {
        serve_customer(till).await;
    }
    assert!(waiting.iter().all(|till| till.socket().try_read(&mut [0]).is_err()), "more connections are served");

    tills.remove(0);
    assert_eq!(tills[SERVED_MAX - 1].response().await.0, 200, "a waiting connection gets the free slot");
}
