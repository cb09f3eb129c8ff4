//! Tests that answers state the right next step where their code alone does not determine it (R22).

use std::time::Duration;

use futures_util::future::join_all;
use paxos_banking::wire::wall_clock_ms;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::requests::{Http, Response, bank};
use crate::common::bank::Bank;
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::proxy::Way;
use crate::shops::tills::{assert_has, payment};

fn with_id(bank: &Bank, mut order: Value) -> Value {
    order["id"] = json!(bank.client().new_id());
    order
}

/// Returns the outcome, the code and the step of an answer or a row.
fn summary(answer: &Value) -> String {
    let fields = [&answer["outcome"], &answer["reason"]["code"], &answer["error"]["code"], &answer["next_step"]];
    fields.iter().filter_map(|field| field.as_str()).collect::<Vec<_>>().join(" ")
}

fn rows((status, batch): &Response) -> Vec<String> {
    assert_eq!(*status, 200, "{batch}");
    batch["outcomes"].as_array().unwrap().iter().map(summary).collect()
}

async fn step_of_read(http: &Http, path: &str) -> Option<String> {
    let (_, head) = http.ask(path, &["--head"]).await;
    head.as_str()?.lines().find_map(|line| Some(line.strip_prefix("paxbank-next-step: ")?.to_owned()))
}

/// A connection that the server has accepted, so that it reads the next request as soon as it runs.
struct Connection(TcpStream);

impl Connection {
    async fn open(http: &Http) -> Self {
        let mut stream = TcpStream::connect(http.at.trim_start_matches("http://")).await.unwrap();
        stream.write_all(b"HEAD /livez HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        Self(stream)
    }

    async fn pay(&mut self, order: &Value, header: &str) {
        let body = order.to_string();
        let request = format!(
            "POST /v1/transfers?within_ms=4000 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{header}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.write_all(request.as_bytes()).await.unwrap();
    }

    async fn summary(mut self) -> String {
        let mut response = String::new();
        self.0.read_to_string(&mut response).await.unwrap();
        summary(&serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap())
    }
}

#[tokio::test]
async fn a_stall_costs_a_request_only_the_time_since_it_was_sent_and_then_only_its_id() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;

    // Each HTTP thread connects with its first payment. Without time for that, a request would get the step `repeat`.
    for reference in ["first", "second", "third"] {
        assert_eq!(summary(&http.post("/v1/transfers", &payment("A", "B", 1, reference)).await.1), "approved final");
    }

    let mut early = Connection::open(&http).await;
    let mut late = Connection::open(&http).await;
    let mut undated = Connection::open(&http).await;
    let order = with_id(&bank, payment("A", "B", 1, "early"));
    let sent_now = || format!("Paxbank-Sent: {}", wall_clock_ms());

    bank.nodes["A"].signal("-STOP");
    early.pay(&order, &sent_now()).await;
    sleep(Duration::from_millis(4_200)).await;
    late.pay(&payment("A", "B", 1, "late"), &sent_now()).await;
    undated.pay(&payment("A", "B", 1, "undated"), "Accept: */*").await;
    bank.nodes["A"].signal("-CONT");

    assert_eq!(early.summary().await, "refused too_late new_id");
    assert_eq!(late.summary().await, "approved final");
    assert_eq!(undated.summary().await, "refused too_late new_id");
    assert_eq!(summary(&http.post("/v1/transfers", &order).await.1), "refused too_late new_id");
    assert_eq!(summary(&http.post("/v1/transfers", &with_id(&bank, order.clone())).await.1), "approved final");
    assert_eq!(summary(&http.post("/v1/transfers", &order).await.1), "refused too_late final");
}

#[tokio::test]
async fn an_unknown_account_is_final_only_while_its_home_is_reachable() {
    let mut bank = bank(100, &["A", "B"]).await;
    let http = Http::of(&bank, "B").await;
    let till = Http { at: http.at.clone(), more: vec!["--header".into(), "Paxbank-Till: B".into()] };
    let unknown = |step, obstacle: Option<&str>| {
        json!({
            "error/code": "unknown_account", "error/obstacle": obstacle, "error/next_step": step, "next_step": step,
        })
    };
    assert_has(&http.get("/v1/accounts/card@A").await, 404, &unknown("final", None));

    bank.set_around("A", Way::Cut);
    let sale = json!({ "from": "A", "to": "card", "amount": 30, "open": true, "reference": "sold" });
    let sold = Http::of(&bank, "A").await.post_with("/v1/transfers", &sale, &["Paxbank-Till: A"]).await;
    assert_has(&sold, 200, &json!({ "outcome": "approved" }));
    bank.kill("A").await;
    bank.until("B", |status| status.peers_up.len() == 1).await;

    let may_be_new = unknown("other_node", Some("may_be_new"));
    for caller in [&http, &till] {
        for read in ["", "?read=settled", "/holds", "/statement"] {
            assert_has(&caller.get(&format!("/v1/accounts/card@A{read}")).await, 404, &may_be_new);
        }
        assert_has(&caller.get("/v1/accounts/card@C").await, 404, &unknown("final", None));
    }
    assert_eq!(ends(&bank, 3, "balance card@A").await["error"]["obstacle"], "may_be_new");
    assert_eq!(ends(&bank, 1, "balance card@C").await["error"]["obstacle"], Value::Null);

    let refused = till.post("/v1/transfers", &payment("card@A", "B", 1, "sale")).await;
    assert_has(&refused, 409, &json!({ "reason/obstacle": "may_be_new", "next_step": "final" }));
}

#[tokio::test]
async fn an_unknown_account_may_be_new_as_soon_as_its_home_hangs() {
    let bank = bank(100, &["B"]).await;
    let http = Http::of(&bank, "B").await;
    assert_eq!(http.get("/v1/accounts/A").await.0, 200);

    bank.nodes["A"].signal("-STOP");
    let read = http.get("/v1/accounts/card@A?within_ms=30000").await;
    bank.nodes["A"].signal("-CONT");
    assert_has(&read, 404, &json!({ "error/obstacle": "may_be_new", "next_step": "other_node" }));
}

#[tokio::test]
async fn an_offline_node_sends_everybody_but_its_own_tills_to_another_node() {
    let bank = bank(100, &["A", "C"]).await;
    let connected = Http::of(&bank, "A").await;
    let offline = Http::of(&bank, "C").await;
    let till = Http { at: offline.at.clone(), more: vec!["--header".into(), "Paxbank-Till: C".into()] };
    ends(&bank, 0, "transfer C card@C 10 --open --reference sold --wait settled").await;
    bank.settled().await;

    bank.set_around("C", Way::Cut);
    let is_noticed = async { while step_of_read(&offline, "/v1/accounts/C").await.is_none() {} };
    timeout(PATIENCE, is_noticed).await.unwrap();
    assert_eq!(step_of_read(&offline, "/v1/accounts/C").await.as_deref(), Some("other_node"));
    assert_eq!(step_of_read(&till, "/v1/accounts/C").await, None);
    assert_eq!(step_of_read(&connected, "/v1/accounts/A").await, None);

    // A wait for a block would outlast the time limit of curl.
    for (http, step) in [(&offline, "other_node"), (&till, "final")] {
        assert_has(&http.get("/v1/accounts/new@C").await, 404, &json!({ "next_step": step, "error/next_step": step }));
        let freeze = json!({ "state": "frozen", "at": "C" });
        let frozen = http.post("/v1/accounts/card@C/state?within_ms=60000", &freeze).await;
        assert_has(&frozen, 202, &json!({ "reason/code": "not_settled", "next_step": step }));
        let unknown = http.post("/v1/accounts/new@A/state", &freeze).await;
        assert_has(&unknown, 409, &json!({ "reason/obstacle": "may_be_new", "next_step": step }));

        let opened = http.post("/v1/accounts?within_ms=60000", &json!({ "account": format!("{step}@C") })).await;
        assert_eq!(summary(&opened.1), "approved not_settled final");
    }

    let held = offline.post("/v1/holds?within_ms=60000", &payment("C", "A", 1, "hold")).await;
    assert_eq!(summary(&held.1), "approved not_settled final");

    // The second copy joins the first one, which waits for funds.
    let large = with_id(&bank, payment("C", "A", 500, "large"));
    for answer in join_all([(); 2].map(|()| offline.post("/v1/transfers?within_ms=3000", &large))).await {
        assert_has(&answer, 409, &json!({ "reason/code": "too_late", "next_step": "final", "id_known": null }));
    }
}

#[tokio::test]
async fn a_freeze_at_an_offline_site_is_not_reported_as_undone_by_a_longer_chain() {
    let bank = bank(100, &["C"]).await;
    let http = Http::of(&bank, "C").await;
    ends(&bank, 0, "transfer C card@C 10 --open --reference sold --wait settled").await;
    bank.settled().await;

    // The server of C still reaches the client port of A, and so sees the next block.
    bank.set_around("C", Way::Cut);
    assert_eq!(http.post("/v1/transfers?wait=settled", &payment("A", "B", 1, "ahead")).await.0, 200);
    let freeze = with_id(&bank, json!({ "state": "frozen", "at": "C" }));
    let frozen = http.post("/v1/accounts/card@C/state?wait=local", &freeze).await;
    assert_has(&frozen, 200, &json!({ "state": "frozen" }));
}

#[tokio::test]
async fn the_failure_of_one_row_stops_only_a_group() {
    let mut bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let sale = |amount, reference| payment("A", "B", amount, reference);
    let paid = http.post("/v1/batches", &json!({ "transfers": [sale(1, "paid"), sale(5, "reused")] })).await;
    assert_eq!(rows(&paid), ["approved final"; 2]);
    bank.settled().await;
    bank.kill("C").await;

    let orders = [sale(1, "paid"), sale(1, "unpaid"), sale(1, "reused"), payment("C", "B", 1, "down")];
    let given_up = rows(&http.post("/v1/batches?give_up=true", &json!({ "transfers": orders })).await);
    assert_eq!(given_up[..3], ["approved final", "refused too_late final", "unknown conflict person"]);
    assert!(given_up[3].starts_with("unknown") && given_up[3].ends_with("repeat"), "{given_up:?}");
    let group = json!({ "transfers": orders[..3], "together": true });
    assert_eq!(summary(&http.post("/v1/batches?give_up=true", &group).await.1), "conflict person");

    // The hold may be at the site that is down.
    let orders = [json!({ "from_hold": bank.client().new_id(), "amount": 1 }), sale(7, "beside")];
    let group = http.post("/v1/batches", &json!({ "transfers": orders, "together": true })).await;
    assert_eq!((group.0, &*summary(&group.1)), (503, "not_all_heard repeat"));
    let batch = http.post("/v1/batches", &json!({ "transfers": orders })).await;
    assert_eq!(rows(&batch), ["unknown not_all_heard repeat", "approved final"]);
    assert_has(&batch, 200, &json!({ "outcomes/0/reason/not_heard": ["C"], "outcomes/1/paid_before": null }));
}

#[tokio::test]
async fn a_void_in_conflict_needs_a_new_id_only_if_its_reference_is_free() {
    let bank = bank(100, &["A", "B"]).await;
    let http = Http::of(&bank, "A").await;
    ends(&bank, 0, "transfer A shop@A 1 --open --reference opened").await;
    ends(&bank, 0, "transfer A shop@A 30 --reference sale").await;
    ends(&bank, 0, "transfer shop@A B 1 --reference rent").await;
    let void = |reference| with_id(&bank, json!({ "of": "sale", "from": "A", "reference": reference }));
    let refund = async |order: &Value| summary(&http.post("/v1/refunds", order).await.1);

    // The first attempt binds the id to all of the sale. Its node would give up on a copy, so the others go elsewhere.
    let first = void("void");
    ends(&bank, 0, "freeze shop@A").await;
    assert_eq!(summary(&Http::of(&bank, "B").await.post("/v1/refunds", &first).await.1), "refused frozen final");
    ends(&bank, 0, "unfreeze shop@A").await;
    assert_eq!(refund(&json!({ "of": "sale", "amount": 10, "reference": "part" })).await, "approved final");

    assert_eq!(refund(&first).await, "refused conflict new_id");
    assert_eq!(refund(&void("rent")).await, "refused conflict final");
    assert_has(&http.post("/v1/refunds", &void("void")).await, 200, &json!({ "amount": 20 }));
}

#[tokio::test]
async fn a_release_whose_hold_was_not_found_can_be_repeated_with_its_key() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let hold = with_id(&bank, payment("A", "B", 5, "hold"));
    let path = format!("/v1/holds/{}/release", hold["id"].as_str().unwrap());
    let release = async || summary(&http.post_with(&path, &json!({}), &["Idempotency-Key: end"]).await.1);

    assert_eq!(release().await, "refused not_held final");
    assert_eq!(http.post("/v1/holds", &hold).await.0, 200);
    assert_eq!(release().await, "approved final");
    assert_eq!(http.get("/v1/accounts/A").await.1["held"], 0);
}
