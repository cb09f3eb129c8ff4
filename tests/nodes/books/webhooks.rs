//! Tests of `paxbank follow --post`, with a receiver whose responses the test chooses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use paxos_banking::ledger::Block;
use paxos_banking::types::Hash;
use paxos_banking::wire::wall_clock_ms;
use ring::hmac;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStderr, Command};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::common::bank::{Bank, NAMES, Stores};
use crate::common::certificates::{Authority, tls_server};
use crate::common::commands::succeeds;
use crate::common::process::PATIENCE;
use crate::http::requests::Http;
use crate::manual::markdown::{blocks_of, page};
use crate::manual::recipes::python_path;

pub const SECRET: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";
const ACCEPTED: &str = "200 OK\r\nContent-Length: 2\r\n\r\nok";

/// A running `paxbank follow --post`.
struct Sender {
    child: Child,
    errors: Lines<BufReader<ChildStderr>>,
}

impl Sender {
    /// Starts a sender with its files in `directory`.
    fn start(bank: &Bank, directory: &Path, arguments: &str, authority: Option<String>) -> Self {
        std::fs::write(directory.join("secret"), SECRET).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_paxbank"));
        command.args(format!("follow --every 20ms --secret-file secret {arguments}").split(' '));
        command.env("PAXBANK_NODES", bank.addresses()).envs(authority.map(|file| ("SSL_CERT_FILE", file)));
        let mut child = command.current_dir(directory).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        Self { errors: BufReader::new(child.stderr.take().unwrap()).lines(), child }
    }

    /// Waits for a line on stderr with this text, and returns it.
    async fn reports(&mut self, text: &str) -> String {
        let mut skipped = Vec::new();
        while let Ok(Ok(Some(line))) = timeout(PATIENCE, self.errors.next_line()).await {
            if line.contains(text) {
                return line;
            }
            skipped.push(line);
        }
        panic!("{text:?} is not in {skipped:?}");
    }

    async fn exit_status(mut self) -> Option<i32> {
        timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().code()
    }
}

/// A connection of the receiver.
struct Receiver<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Receiver<S> {
    /// Reads a request, and checks its signature. Returns its `webhook-id` and its body.
    async fn request(&mut self) -> (String, Value) {
        self.request_with("content-type: application/json").await
    }

    /// Like [`Self::request`], for a request that must have this header.
    async fn request_with(&mut self, header: &str) -> (String, Value) {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(timeout(PATIENCE, self.0.read_line(&mut head)).await.unwrap().unwrap(), 0, "{head}");
        }
        assert!(head.starts_with("POST /paid?shop=1 HTTP/1.1\r\n"), "{head}");
        assert!(head.lines().any(|line| line == header), "{head}");
        let headers: BTreeMap<_, _> = head.lines().filter_map(|line| line.split_once(": ")).collect();
        let mut body = vec![0; headers["content-length"].parse().unwrap()];
        self.0.read_exact(&mut body).await.unwrap();
        let (id, time) = (headers["webhook-id"], headers["webhook-timestamp"]);
        assert!(time.parse::<u64>().unwrap().abs_diff(wall_clock_ms() / 1_000) < 300, "{head}");
        let key = hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(&SECRET["whsec_".len()..]).unwrap());
        let signature = hmac::sign(&key, &[format!("{id}.{time}.").as_bytes(), &body].concat());
        assert_eq!(headers["webhook-signature"], format!("v1,{}", STANDARD.encode(signature)));
        (id.to_owned(), serde_json::from_slice(&body).unwrap())
    }

    async fn respond(&mut self, response: &str) {
        self.0.write_all(format!("HTTP/1.1 {response}").as_bytes()).await.unwrap();
        self.0.flush().await.unwrap();
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    timeout(PATIENCE, listener.accept()).await.expect("the sender connects").unwrap().0
}

async fn receiver(listener: &TcpListener) -> Receiver<TcpStream> {
    Receiver(BufReader::new(accept(listener).await))
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind(crate::common::ports::free_address()).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

fn payment((_, body): &(String, Value)) -> Value {
    json!([body["data"]["from"], body["data"]["to"], body["data"]["amount"]])
}

#[tokio::test]
async fn payments_arrive_signed_in_order_and_at_least_once_through_restarts_of_both_sides() {
    let (bank, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let ((listener, address), directory) = (listen().await, directory.path());
    let arguments = format!("--position shop --post http://{address}/paid?shop=1");
    succeeds(&bank, "transfer A B 99 --wait settled").await;
    bank.settled().await;
    // A sender that has delivered nothing yet also continues where it was.
    let mut sender = Sender::start(&bank, directory, &arguments, None);
    sender.reports("sending the payments from block").await;
    sender.child.kill().await.unwrap();
    // These three share a block.
    std::fs::write(directory.join("three.csv"), "from,to,amount,reference\nA,B,1,R-1\nA,B,2,R-2\nA,B,3,R-3\n").unwrap();
    succeeds(&bank, &format!("run {} --together", directory.join("three.csv").display())).await;
    bank.settled().await;

    let mut sender = Sender::start(&bank, directory, &arguments, None);
    let mut shop = receiver(&listener).await;
    let first = shop.request().await;
    let (kind, data) = (&first.1["type"], &first.1["data"]);
    assert_eq!((kind, &data["reference"]), (&json!("payment.settled"), &json!("R-1")));
    shop.respond("503 Busy\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n").await;
    sender.reports("(status 503); retrying in 1.0 s").await;
    assert_eq!(shop.request().await, first);
    shop.respond(ACCEPTED).await;
    let second = shop.request().await;
    assert_eq!((payment(&second), &second.1["data"]["height"]), (json!(["A", "B", 2]), &data["height"]));
    assert_ne!(first.0, second.0);

    // The receiver crashes with a request in progress, and again on the next connection. Then the sender does.
    drop(shop);
    assert_eq!(receiver(&listener).await.request().await, second);
    sender.reports("closed without a response").await;
    let mut shop = receiver(&listener).await;
    assert_eq!(shop.request().await, second);
    sender.child.kill().await.unwrap();
    // An opening, a hold, and the money that site B gets for this account are no payments.
    for command in ["open x@A", "hold A B 7", "transfer A C 4 --at B --wait settled", "transfer C B 5 --wait settled"] {
        succeeds(&bank, command).await;
    }
    let sender = Sender::start(&bank, directory, &format!("{arguments} --from 1"), None);
    let mut shop = receiver(&listener).await;
    assert_eq!(shop.request().await, second);
    for expected in [json!(["A", "B", 3]), json!(["A", "C", 4]), json!(["C", "B", 5])] {
        shop.respond(ACCEPTED).await;
        assert_eq!(payment(&shop.request().await), expected);
    }
    shop.respond("410 Gone\r\n\r\n").await;
    assert_eq!(sender.exit_status().await, Some(1));

    a_position_of_another_bank_is_refused(&bank, directory, &arguments).await;
    https_needs_a_trusted_certificate(&bank, directory).await;
}

async fn a_position_of_another_bank_is_refused(bank: &Bank, directory: &Path, arguments: &str) {
    std::fs::write(directory.join("shop"), json!({ "bank": "0".repeat(64), "height": 1, "entry": 0 }).to_string())
        .unwrap();
    let mut sender = Sender::start(bank, directory, arguments, None);
    sender.reports("belongs to another bank").await;
    assert_eq!(sender.exit_status().await, Some(2));
}

async fn https_needs_a_trusted_certificate(bank: &Bank, directory: &Path) {
    let (authority, stranger, (listener, address)) = (Authority::new(), Authority::new(), listen().await);
    authority.sign("shop", "IP:127.0.0.1");
    let certificate = CertificateDer::from_pem_file(authority.file("shop.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(authority.file("shop.key")).unwrap();
    let config = tls_server().with_no_client_auth().with_single_cert(vec![certificate], key);
    let tls = TlsAcceptor::from(Arc::new(config.unwrap()));
    let arguments = format!("--position tls --from 1 --account C --post https://{address}/paid?shop=1");

    let mut sender = Sender::start(bank, directory, &arguments, Some(stranger.file("ca.pem")));
    assert!(tls.accept(accept(&listener).await).await.is_err());
    let advice = format!("any authority in {}. Pass its CA certificate in SSL_CERT_FILE", stranger.file("ca.pem"));
    assert!(sender.reports("invalid peer certificate").await.contains(&advice));
    sender.child.kill().await.unwrap();

    let (listener, plain) = listen().await;
    let mut sender = Sender::start(
        bank,
        directory,
        &arguments.replace(&address.to_string(), &plain.to_string()),
        Some(authority.file("ca.pem")),
    );
    let mut shop = receiver(&listener).await;
    shop.respond("400 Bad Request\r\n\r\n").await;
    sender.reports("does not use TLS. Check the host and port, or use http://").await;
    sender.child.kill().await.unwrap();

    // Another port, because the first sender may have connected once more.
    let (listener, other) = listen().await;
    let arguments = arguments.replace(&address.to_string(), &other.to_string());
    let _sender = Sender::start(bank, directory, &arguments, Some(authority.file("ca.pem")));
    let mut shop = Receiver(BufReader::new(tls.accept(accept(&listener).await).await.unwrap()));
    for expected in [json!(["A", "C", 4]), json!(["C", "B", 5])] {
        assert_eq!(payment(&shop.request().await), expected, "only those of C");
        shop.respond("204 No Content\r\n\r\n").await;
    }
}

/// Starts a sender with a receiver of its own. `arguments` lack only the URL.
async fn start_both(bank: &Bank, directory: &Path, arguments: &str) -> (Sender, TcpListener) {
    let (listener, address) = listen().await;
    (Sender::start(bank, directory, &format!("{arguments} --post http://{address}/paid?shop=1"), None), listener)
}

/// Runs a sender for one block with one payment. Returns its `webhook-id`.
async fn id_of_next(bank: &Bank, directory: &Path, arguments: &str) -> String {
    let (sender, listener) = start_both(bank, directory, &format!("--count 1 {arguments}")).await;
    let mut shop = receiver(&listener).await;
    let (id, _) = shop.request().await;
    shop.respond(ACCEPTED).await;
    assert_eq!(sender.exit_status().await, Some(0));
    id
}

/// Pays this amount in a block of its own, and returns that block.
async fn pay(bank: &Bank, amount: u64) -> Block {
    succeeds(bank, &format!("transfer A B {amount} --wait settled")).await;
    bank.settled().await;
    bank.chain("A").await.pop().unwrap()
}

fn id_with(hash: Hash, block: &Block) -> String {
    format!("msg_{:.16}_{}_0", hash.to_string(), block.height())
}

#[tokio::test]
async fn banks_with_the_same_settings_share_neither_ids_nor_positions() {
    let (rehearsal, directory) = (Bank::start(Stores::Redb, 1_000).await, tempfile::tempdir().unwrap());
    let (tried, directory) = (pay(&rehearsal, 1).await, directory.path());
    let from = format!("--from {}", tried.height());
    let id = id_of_next(&rehearsal, directory, &format!("--position rehearsal {from}")).await;
    assert_eq!(id, id_with(tried.hash(), &tried));
    drop(rehearsal);

    let bank = Bank::start(Stores::Redb, 1_000).await;
    let is_refused = async |evidence: &str| {
        let (mut sender, _listener) = start_both(&bank, directory, "--position rehearsal").await;
        assert!(sender.reports("belongs to another bank").await.contains(evidence));
        assert_eq!(sender.exit_status().await, Some(2));
    };
    is_refused("their chain ends with block").await;
    let paid = pay(&bank, 70).await;
    assert_eq!((paid.height(), paid.parent()), (tried.height(), tried.parent()));
    is_refused("is different").await;
    assert_ne!(id_of_next(&bank, directory, &format!("--position real {from}")).await, id);

    payments_that_an_old_sender_may_have_sent_keep_their_ids(&bank, directory, &paid).await;
    a_rejected_payment_is_skipped_with_the_printed_command(&bank, directory).await;
}

async fn payments_that_an_old_sender_may_have_sent_keep_their_ids(bank: &Bank, directory: &Path, first: &Block) {
    let (cluster, second) = (bank.chain("A").await[0].parent(), pay(bank, 2).await);
    // After a power failure, release 0.4.0 may have sent more than its file says.
    let old = json!({ "bank": cluster, "entry": 0, "height": first.height() }).to_string();
    std::fs::write(directory.join("old"), format!("{old:159}\n")).unwrap();
    assert_eq!(id_of_next(bank, directory, "--position old").await, id_with(cluster, first));
    let third = pay(bank, 3).await;
    assert_eq!(id_of_next(bank, directory, "--position old").await, id_with(cluster, &second));
    assert_eq!(id_of_next(bank, directory, "--position old").await, id_with(third.hash(), &third));
    let again = format!("--position again --from {0} --old-ids-to {0}", second.height());
    assert_eq!(id_of_next(bank, directory, &again).await, id_with(cluster, &second));
}

async fn a_rejected_payment_is_skipped_with_the_printed_command(bank: &Bank, directory: &Path) {
    std::fs::write(directory.join("headers"), "Authorization: Bearer s3cret\n").unwrap();
    let (mut sender, listener) = start_both(bank, directory, "--position Ann's --header-file headers").await;
    sender.reports("sending the payments from block").await;
    succeeds(bank, "transfer A B 4 --reference R-4 --wait settled").await;
    succeeds(bank, "transfer A B 5 --wait settled").await;
    let mut shop = receiver(&listener).await;
    let (id, _) = shop.request_with("authorization: Bearer s3cret").await;
    shop.respond("422 No\r\nPolicy: a;\n  b\r\nRetry-After: 3600\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
        .await;
    sender.reports(&format!("has not accepted {id} (status 422)")).await;
    let advice = sender.reports("later payments wait for A→B 4 for R-4, id ").await;
    let skipped = bank.shell(advice.split_once("skip it: ").unwrap().1).await;
    assert!(skipped.status.success(), "{skipped:?}");
    sender.reports(&format!("skipped {id}")).await;
    assert_eq!(payment(&receiver(&listener).await.request().await), json!(["A", "B", 5]));
}

/// Calls the guide's `top_up_if_low` for the body of a webhook. Returns false if that raises an exception.
async fn top_up_if_low(bank: &Bank, body: &Value) -> bool {
    let (_, recipe) = blocks_of(page("docs/guides/webhooks.md"), "Top up a card that runs low").next().unwrap();
    let program = format!("{recipe}\nimport json, sys\ntop_up_if_low(json.loads(sys.argv[1]))");

    let mut python = Command::new("python3");
    python.args(["-c", &program, &body["data"].to_string()]).env("PYTHONPATH", python_path());
    python.env("PAXBANK_URL", Http::of(bank, "A").await.at).stdin(Stdio::null());
    python.status().await.unwrap().success()
}

/// Starts a bank with three cards, and a treasury that can pay one top-up.
async fn bank_with_cards() -> Bank {
    let cards = [("card-1@A", 30), ("card-2@A", 30), ("card-3@A", 30)];
    let accounts = [&cards[..], &[("treasury@A", 50), ("sales@B", 0), ("cash@A", 100)]].concat();

    let mut bank = Bank::prepared(Stores::Redb, 0).await;
    for name in NAMES {
        let mut arguments = bank.arguments_with(name, &accounts);
        arguments.push("--http-listen=127.0.0.1:0".to_owned());
        bank.run_with(name, &arguments).await;
    }
    bank.all_ready().await;
    succeeds(&bank, "upgrade").await;
    bank
}

#[tokio::test]
async fn a_card_that_runs_low_is_topped_up_once_although_its_webhook_is_repeated() {
    let (bank, directory) = (bank_with_cards().await, tempfile::tempdir().unwrap());
    let arguments = "--position top-ups --balances --from 1";
    let total = async |account: &str| succeeds(&bank, &format!("balance {account} --read fresh")).await["total"].take();

    // No top-up is due for a pay-out, a frozen card, or a card that stays at the threshold.
    for command in [
        "transfer card-2@A cash@A --all",
        "transfer card-3@A sales@B 15",
        "freeze card-3@A",
        "transfer card-1@A sales@B 10",
        "transfer card-1@A sales@B 5 --at B",
        "transfer card-1@A sales@B 5",
    ] {
        succeeds(&bank, &format!("{command} --wait settled")).await;
    }
    let (mut sender, listener) = start_both(&bank, directory.path(), arguments).await;
    let mut shop = receiver(&listener).await;
    for _ in 0..3 {
        assert!(top_up_if_low(&bank, &shop.request().await.1).await);
        shop.respond("204 No Content\r\nConnection: close\r\n\r\n").await;
        shop = receiver(&listener).await;
    }
    assert_eq!(total("treasury@A").await, 50);

    // The sender is killed before it gets the response, and repeats the webhook with the same balances.
    let crossing = shop.request().await;
    assert!(top_up_if_low(&bank, &crossing.1).await);
    sender.child.kill().await.unwrap();
    let (_sender, listener) = start_both(&bank, directory.path(), arguments).await;
    let mut shop = receiver(&listener).await;
    assert_eq!(shop.request().await, crossing);
    assert!(top_up_if_low(&bank, &crossing.1).await);

    succeeds(&bank, "transfer card-1@A sales@B 45 --wait settled").await;
    let mut later = Vec::new();
    for _ in 0..3 {
        shop.respond("204 No Content\r\nConnection: close\r\n\r\n").await;
        shop = receiver(&listener).await;
        later.push(shop.request().await.1);
    }
    assert_eq!(later.iter().map(|body| &body["data"]["from_balance"]).collect::<Vec<_>>(), [10, 0, 15]);

    // The card is low again, so even a sale that began below the threshold tops it up, once the treasury has money.
    assert!(!top_up_if_low(&bank, &later[0]).await);
    succeeds(&bank, "transfer cash@A treasury@A 100").await;
    for body in [&later[0], &later[0], &later[2]] {
        assert!(top_up_if_low(&bank, body).await);
    }
    assert_eq!([total("card-1@A").await, total("treasury@A").await], [65, 50]);
}

#[tokio::test]
async fn a_card_that_was_replaced_before_its_webhooks_is_topped_up_once_and_a_refund_is_no_sale() {
    let bank = bank_with_cards().await;
    let directory = tempfile::tempdir().unwrap();
    for command in [
        "transfer cash@A treasury@A 100",
        "transfer card-1@A sales@B 15",
        "transfer card-1@A sales@B 5",
        "open card-4@A",
        "open card-5@C",
        "replace card-1@A card-4@A",
        "replace card-4@A card-5@C",
        "transfer sales@B card-2@A 5 --reference mistake",
        "transfer card-2@A cash@A 20",
        "refund mistake --reference undone",
        "transfer cash@A sales@B 1 --reference last",
    ] {
        succeeds(&bank, &format!("{command} --wait settled")).await;
    }

    let (_sender, listener) = start_both(&bank, directory.path(), "--position top-ups --balances --from 1").await;
    loop {
        let mut shop = receiver(&listener).await;
        let (_, body) = shop.request().await;
        if body["data"]["reference"] == "last" {
            break;
        }
        assert!(top_up_if_low(&bank, &body).await);
        shop.respond("204 No Content\r\nConnection: close\r\n\r\n").await;
    }

    for (account, total) in [("card-5@C", 60), ("card-2@A", 10), ("treasury@A", 100)] {
        assert_eq!(succeeds(&bank, &format!("balance {account} --read fresh")).await["total"], total, "{account}");
    }
}
