//! Tests of the answers about other people's money, and of clients that misuse the ids of others.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use paxos_banking::client::{Client, Outcome};
use paxos_banking::ledger::{Request, Wait};
use paxos_banking::types::{Amount, TransferId};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::Instant;

use crate::access::identities::SecuredBank;
use crate::access::rights::{COMMANDS, Needs, REQUESTS, bank, paxbank, token};
use crate::common::bank::account;
use crate::common::certificates::tls_client;
use crate::common::orders::send_request;
use crate::common::process::PATIENCE;
use crate::http::requests::{Http, new_transfer, transfer};

/// Runs a command as this client. Returns its exit status and the JSON value.
async fn run_json(known: &SecuredBank, client: &str, arguments: &str, lines: &str) -> (i32, Value) {
    let output = paxbank(known, client, &format!("{arguments} --output json"), lines).await;
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
}

/// Pays from A to B. Returns the id of the payment.
async fn pay(known: &SecuredBank, amount: u64) -> TransferId {
    let (_, paid) = run_json(known, "payer", &format!("transfer A B {amount} --wait settled"), "").await;
    paid["id"].as_str().unwrap().parse().unwrap()
}

pub async fn http_as(known: &SecuredBank, name: &str) -> Http {
    let mut http = Http::of(&known.bank, "A").await;
    http.more = ["--cacert".to_owned(), known.file("bank.pem")].into();
    http.more.extend(["--header".to_owned(), format!("Authorization: Bearer {}", token(name))]);
    http
}

#[tokio::test]
async fn a_payee_sees_that_a_payment_was_refused_but_not_the_balance_of_the_payer() {
    let known = bank().await;
    while run_json(&known, "payer", "transfer A B 100", "").await.0 == 0 {}
    let id = pay(&known, 100).await;
    let (status, payer) = run_json(&known, "payer", &format!("outcome {id}"), "").await;
    assert_eq!((status, &payer["reason"]["spendable"]), (1, &json!(0)), "{payer}");
    // The clerk may read B, but not A.
    let (status, payee) = run_json(&known, "clerk", &format!("outcome {id}"), "").await;
    assert_eq!((status, &payee["reason"]["code"]), (1, &json!("withheld")), "{payee}");
    assert_eq!(payee["reason"].as_object().unwrap().keys().collect::<Vec<_>>(), ["code", "message"]);
}

/// Sends another transfer with an id that is already used.
async fn misuse(client: &Client, id: TransferId, amount: u64) -> Outcome {
    let (from, to, amount) = (account("B"), account("C"), Amount::new(amount));
    send_request(client, Request { id, from, to, amount, wait: Wait::Local }, PATIENCE).await.unwrap()
}

#[tokio::test]
async fn cancelling_an_id_for_another_account_does_not_hide_its_approval() {
    let known = bank().await;
    let id = pay(&known, 5).await;
    let cancelled = run_json(&known, "clerk", &format!("cancel {id} B"), "").await;
    assert_eq!(cancelled.0, 2, "the id is that of another payment: {}", cancelled.1);
    let (status, outcome) = run_json(&known, "auditor", &format!("outcome {id}"), "").await;
    assert_eq!((status, &outcome["outcome"], &outcome["from"]), (0, &json!("approved"), &json!("A")), "{outcome}");
    assert_eq!(outcome["others"][0]["from"], "B", "{outcome}");
}

#[tokio::test]
async fn an_id_with_two_outcomes_has_none_until_the_payer_is_named() {
    let known = bank().await;
    let id = pay(&known, 5).await;
    assert_matches!(misuse(&known.client_with(&token("clerk")), id, 1_000_000).await, Outcome::Refused(_));
    let (status, outcome) = run_json(&known, "auditor", &format!("outcome {id}"), "").await;
    assert_eq!((status, &outcome["reason"]["code"]), (4, &json!("several")), "{outcome}");
    for (from, expected) in [("A", "approved"), ("B", "refused")] {
        let (_, outcome) = run_json(&known, "auditor", &format!("outcome {id} {from}"), "").await;
        assert_eq!((&outcome["outcome"], &outcome["others"]), (&json!(expected), &Value::Null), "{outcome}");
        let (_, outcome) = http_as(&known, "auditor").await.get(&format!("/v1/transfers/{id}?from={from}")).await;
        assert_eq!(outcome["outcome"], expected, "{outcome}");
    }
}

#[tokio::test]
async fn a_run_pays_all_lines_but_those_that_are_not_allowed() {
    let known = bank().await;
    let lines = "(A, B, 1)\n(A, B, 101)\n(B, A, 1)\n(A, C, 2)\n(A, B, 3)\n";
    for window in ["1", "100"] {
        let (status, ran) = run_json(&known, "payer", &format!("run - --window {window}"), lines).await;
        let ends: Vec<_> = ran["transfers"].as_array().unwrap().iter().map(|line| line["outcome"].clone()).collect();
        assert_eq!(
            (status, ends),
            (3, ["approved", "not_sent", "not_sent", "approved", "approved"].map(Value::from).into())
        );
    }
}

#[tokio::test]
async fn a_stream_of_an_account_ends_when_the_right_to_read_it_is_revoked() {
    let known = bank().await;
    let mut command = http_as(&known, "reader").await.curl("/v1/accounts/A/events", &["--no-buffer"]);
    let mut stream = command.stdout(std::process::Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(stream.stdout.take().unwrap()).lines();
    assert!(lines.next_line().await.unwrap().unwrap().starts_with("id: "));
    let file = known.file("access.toml");
    let rights = std::fs::read_to_string(&file).unwrap();
    known.write_access(&rights.replace("read = ['A']", "read = ['B']"));
    // No payment is made meanwhile.
    let rest = async { while lines.next_line().await.unwrap().is_some() {} };
    tokio::time::timeout(PATIENCE, rest).await.expect("it ends");
}

#[tokio::test]
async fn the_sum_of_unsettled_payments_is_for_those_who_read_all_accounts() {
    let known = bank().await;
    for (client, is_shown) in [("auditor", true), ("clerk", false), ("nobody", false)] {
        let (status, numbers) = http_as(&known, client).await.get("/metrics").await;
        let numbers = numbers.as_str().unwrap();
        assert!(status == 200 && numbers.contains("paxbank_unsettled_entries"), "{client}: {numbers}");
        assert_eq!(numbers.contains("unsettled_amount"), is_shown, "{client}: {numbers}");
    }
}

#[tokio::test]
async fn reading_the_cached_data_of_the_page_is_audited() {
    let known = bank().await;
    let http = http_as(&known, "auditor").await;
    let paid = http_as(&known, "payer").await.post("/v1/transfers", &transfer("A", "B", 1)).await;
    assert_eq!(paid.0, 200, "{}", paid.1);
    let (began, shown) = (Instant::now(), "GET /page/now.json");
    assert_eq!(http.get("/page/now.json").await.0, 200);
    while !known.bank.nodes["A"].log().contains(shown) {
        assert!(began.elapsed() < PATIENCE, "{}", known.bank.nodes["A"].log());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_client_that_half_closes_its_tls_connection_gets_its_answer() {
    let known = bank().await;
    let http = http_as(&known, "payer").await;
    let address = http.at.strip_prefix("https://").unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(known.file("bank.pem")).unwrap()).unwrap();
    let config = tls_client().with_root_certificates(roots).with_no_client_auth();
    let socket = tokio::net::TcpStream::connect(address).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect("127.0.0.1".try_into().unwrap(), socket).await.unwrap();
    let body = new_transfer("A", "B", 1);
    let request = format!(
        "POST /v1/transfers?wait=settled HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        token("payer"),
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    // The socket is closed below TLS, which sends no `close_notify`.
    stream.get_mut().0.shutdown().await.unwrap();
    let mut response = String::new();
    drop(stream.read_to_string(&mut response).await);
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("approved"), "{response}");
}

#[tokio::test]
async fn the_log_has_the_id_of_a_payment_but_no_whole_card_number() {
    let known = bank().await;
    let id = pay(&known, 1).await;
    let card = "card-600471569954";
    for command in [format!("balance {card}@A"), format!("find --reference sale-{card}"), format!("outcome {id}")] {
        paxbank(&known, "auditor", &command, "").await;
    }
    paxbank(&known, "nobody", &format!("statement {card}@A"), "").await;
    let http = http_as(&known, "auditor").await;
    http.get(&format!("/v1/accounts/{card}%40A/statement")).await;
    http.get(&format!("/v1/transfers/{id}")).await;

    let node = &known.bank.nodes["A"];
    node.line_with(r#""about":"card-•••• 9954@A""#).await;
    node.line_with("GET /v1/accounts/card-•••• 9954@A/statement").await;
    node.line_with(&format!("GET /v1/transfers/{id}")).await;
    for node in known.bank.nodes.values() {
        assert!(!node.log().contains("60047156"), "{}", node.log());
    }
}

#[tokio::test]
async fn no_call_for_a_card_logs_its_code() {
    const CODE: &str = "k7qx-m2pd-9wtb";
    let known = bank().await;
    let (admin, card) = (known.client("admin"), format!("card-{CODE}@A"));
    assert_eq!(run_json(&known, "clerk", &format!("transfer B {card} 50 --open --wait settled"), "").await.0, 0);

    // Every command and request gets the card as its account, and the code as its reference.
    let for_card = |text: &str| {
        let word = |word: &str| match word {
            "A" | "nobody@A" | "lost-1@A" | "gift-1@A" => card.clone(),
            "R-1" | "R-2" => format!("{word}-{CODE}"),
            "NEW" => admin.new_id().to_string(),
            _ => word.to_owned(),
        };
        let separators = [' ', '/', '"', '='];
        let pieces =
            text.split_inclusive(separators).map(|piece| piece.split_at(piece.trim_end_matches(separators).len()));
        pieces.map(|(text, separator)| word(text) + separator).collect::<String>()
    };
    let searches =
        [format!("accounts card-{CODE}"), format!("accounts card-{}", &CODE[..9]), format!("find --reference {CODE}")];
    let commands = COMMANDS.iter().filter(|(_, needs, _)| *needs != Needs::Members);
    let commands = commands.map(|(name, _, arguments)| format!("{name} {}", for_card(arguments))).chain(searches);

    // One client is allowed most calls, and the denials of the other one have messages.
    for command in commands.filter(|command| command.contains("k7qx")) {
        for client in ["clerk", "nobody"] {
            paxbank(&known, client, &command, "").await;
        }
    }
    for client in ["clerk", "nobody"] {
        let http = http_as(&known, client).await;
        for (_, _, path, body) in
            REQUESTS.iter().filter(|(name, needs, ..)| *needs != Needs::Members && !name.ends_with("/events"))
        {
            let (path, body) = (for_card(path), for_card(body));
            if body.is_empty() {
                http.get(&path).await;
            } else {
                http.post(&path, &body.parse().unwrap()).await;
            }
        }
        http.get(&format!("/v1/accounts?prefix=card-{CODE}")).await;
        http.get(&format!("/v1/turnover?from_ms=0&to_ms=900000&account=card-{CODE}")).await;
        http.ask(&format!("/v1/accounts/card-{CODE}"), &["--header", "Paxbank-Till: A"]).await;
    }

    known.bank.nodes["A"].line_with(r#""about":"card-•••• 9wtb@A""#).await;
    for node in known.bank.nodes.into_values() {
        let (_, log) = node.terminate().await;
        assert_eq!(log.lines().find(|line| line.contains("k7qx")), None);
    }
}

#[tokio::test]
async fn the_http_port_authenticates_a_till_that_has_only_tls_1_2() {
    let known = bank().await;
    for (client, status) in [("payer", 200), ("reader", 403), ("stranger", 401)] {
        let mut http = http_as(&known, client).await;
        http.more.extend(["--tls-max".to_owned(), "1.2".to_owned()]);
        assert_eq!(http.post("/v1/transfers", &transfer("A", "B", 1)).await.0, status, "{client}");
    }
}
