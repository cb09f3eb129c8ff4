//! Tests of HTTP clients that disconnect, of monitors, and of nodes whose disk does not respond.

use std::process::Stdio;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::common::bank::{Bank, Stores};
use crate::common::disk::FaultyDisk;
use crate::common::process::{PATIENCE, Place};
use crate::http::requests::{Http, bank, new_transfer};

/// A time limit that is much shorter than the waiting time of calls and of silent streams.
const SOON: Duration = Duration::from_secs(10);

impl Http {
    /// Sends a request without reading the response.
    pub async fn send(&self, method: &str, path: &str, body: &str) -> TcpStream {
        let at = self.at.strip_prefix("http://").unwrap();
        let mut connection = TcpStream::connect(at).await.unwrap();
        let head = format!("{method} {path} HTTP/1.1\r\nHost: {at}\r\nContent-Type: application/json\r\n");
        let request = format!("{head}Content-Length: {}\r\n\r\n{body}", body.len());
        connection.write_all(request.as_bytes()).await.unwrap();
        connection
    }

    /// Repeats a request until the response has this status.
    async fn until(&self, path: &str, wanted: u16, within: Duration) {
        let began = Instant::now();
        loop {
            let status = status_of(self.send("GET", path, "").await).await;
            if status == wanted {
                return;
            }
            assert!(began.elapsed() < within, "{path}: {status}");
        }
    }

    async fn send_many(
        &self,
        count: usize,
        (method, path): (&str, &str),
        body: impl Fn(usize) -> String,
    ) -> Vec<TcpStream> {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
        let mut calls = Vec::new();
        for number in 0..count {
            calls.push(self.send(method, path, &body(number)).await);
        }
        calls
    }

    async fn pay_one(&self) -> u16 {
        status_of(self.send("POST", "/v1/transfers", &new_transfer("A", "B", 1)).await).await
    }
}

async fn status_of(mut connection: TcpStream) -> u16 {
    let mut line = [0; "HTTP/1.1 200".len()];
    connection.read_exact(&mut line).await.unwrap();
    String::from_utf8_lossy(&line[line.len() - 3..]).parse().unwrap()
}

#[tokio::test]
async fn a_client_that_disconnects_frees_its_slot() {
    let mut bank = bank(10_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let mut streams = Vec::new();
    for _ in 0..64 {
        let mut stream = http.send("GET", "/v1/events", "").await;
        // Read everything, because a connection with unread data would be reset.
        let mut reply = Vec::new();
        while !reply.ends_with(b"\n\n\r\n") {
            stream.read_buf(&mut reply).await.unwrap();
        }
        streams.push(stream);
    }
    http.until("/v1/events", 503, SOON).await;
    drop(streams);
    http.until("/v1/events", 200, SOON).await;

    // Without a majority, nothing is settled.
    for name in ["B", "C"] {
        bank.kill(name).await;
    }
    for (method, path) in [("GET", "/v1/accounts/A?read=fresh&"), ("POST", "/v1/settlements?")] {
        // There are fewer request slots than calls.
        let calls = http.send_many(140, (method, &format!("{path}within_ms=60000")), |_| String::new()).await;
        http.until("/v1/accounts/A", 503, SOON).await;
        assert_eq!(http.pay_one().await, 200, "reads that wait stop no sale");
        drop(calls);
        http.until("/v1/accounts/A", 200, SOON).await;
    }

    let settled = ("POST", "/v1/transfers?wait=settled&within_ms=60000");
    let calls = http.send_many(1_024, settled, |_| new_transfer("A", "B", 1)).await;
    bank.until("A", |status| status.log == Some(2 + 1_024)).await;
    assert_eq!(http.pay_one().await, 503);
    http.until("/v1/accounts/A", 200, SOON).await;
    drop(calls);
    let began = Instant::now();
    while http.pay_one().await != 200 {
        assert!(began.elapsed() < SOON);
    }
}

#[tokio::test]
async fn a_client_that_has_closed_its_sending_side_gets_its_response() {
    let mut bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let pay = async |from: &str, query: &str| {
        let mut call = http.send("POST", &format!("/v1/transfers{query}"), &new_transfer(from, "C", 1)).await;
        call.shutdown().await.unwrap();
        call
    };
    for (from, query) in [("A", ""), ("A", "?wait=settled"), ("B", "")] {
        assert_eq!(status_of(pay(from, query).await).await, 200, "{from} {query}");
    }

    // Without a majority, all of these wait. Some keep their places, and the others are told to ask again.
    for name in ["B", "C"] {
        bank.kill(name).await;
    }
    let mut calls = Vec::new();
    for _ in 0..40 {
        calls.push(pay("A", "?wait=settled&within_ms=5000").await);
    }
    let mut crowded_out = 0;
    for mut call in calls {
        let mut response = String::new();
        call.read_to_string(&mut response).await.unwrap();
        let is_crowded_out = response.starts_with("HTTP/1.1 504") && response.contains("keep the connection open");
        assert!(is_crowded_out || response.contains(r#""outcome":"#), "{response}");
        crowded_out += usize::from(is_crowded_out);
    }
    assert!((1..=8).contains(&crowded_out), "{crowded_out}");
}

#[tokio::test]
async fn a_thousand_callers_at_once_are_served_at_the_home_and_through_another_site() {
    let bank = bank(10_000, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for payer in ["A", "B"] {
        // Each order is sent twice.
        let order = |number: usize| {
            let reference = format!("919108f7-52d1-4320-9bac-{:012}", number % 500);
            json!({ "from": payer, "to": "C", "amount": 1, "reference": reference }).to_string()
        };
        for call in http.send_many(1_000, ("POST", "/v1/transfers?within_ms=60000"), order).await {
            assert_eq!(status_of(call).await, 200);
        }
        assert_eq!(http.get(&format!("/v1/accounts/{payer}")).await.1["total"], 9_500);
    }
}

#[tokio::test]
async fn metrics_report_a_node_whose_disk_hangs() {
    let (mut bank, disk) = (Bank::prepared(Stores::Redb, 100).await, FaultyDisk::new());
    bank.places.insert("A", Place { environment: disk.environment(), ..Place::default() });
    for name in ["B", "C"] {
        bank.run(name).await;
    }
    let arguments = [bank.arguments("A"), ["--http-listen", "127.0.0.1:0"].map(str::to_owned).to_vec()].concat();
    bank.run_with("A", &arguments).await;
    bank.all_ready().await;
    let http = Http::of(&bank, "A").await;
    disk.syncs_in(60 * PATIENCE);
    let payment = new_transfer("A", "B", 1);
    let _waits = http.curl("/v1/transfers", &["--json", &payment]).stdout(Stdio::null()).spawn().unwrap();
    loop {
        // Prometheus waits for ten seconds by default.
        let (status, numbers) = http.ask("/metrics", &["--max-time", "10"]).await;
        let numbers = numbers.as_str().unwrap_or_default();
        assert!(status == 200 && numbers.contains("paxbank_disk_free_bytes{"), "{status} {numbers}");
        // The write takes so long that the node is reported as unable to write.
        if numbers.contains("paxbank_state{state=\"cannot_write\"} 1") {
            assert!(!numbers.contains("paxbank_unsettled_amount"), "{numbers}");
            break;
        }
        assert!(numbers.contains("paxbank_state{state=\"ready\"} 1"), "{numbers}");
    }
}

#[tokio::test]
async fn head_is_answered_wherever_get_is() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    for path in ["/", "/livez", "/readyz", "/metrics", "/openapi.json", "/v1/status", "/v1/accounts/A", "/v1/events"] {
        let (status, head) = http.ask(path, &["--head"]).await;
        assert_eq!(status, 200, "{path}: {head}");
    }
    for (path, expected) in [("/v1/nothing", 404), ("/v1/accounts/nobody@B", 404), ("/v1/settlements", 405)] {
        assert_eq!(http.ask(path, &["--head"]).await.0, expected, "{path}");
    }
}

#[tokio::test]
async fn the_openapi_document_has_every_schema_that_it_refers_to() {
    let bank = bank(100, &["A"]).await;
    let (_, api) = Http::of(&bank, "A").await.get("/openapi.json").await;
    let text = api.to_string();
    let names: Vec<_> = text.split("#/components/schemas/").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    let missing: Vec<_> = names.iter().filter(|name| api["components"]["schemas"].get(name).is_none()).collect();
    assert!(names.contains(&"ListedPayment") && missing.is_empty(), "generated clients fail on {missing:?}");

    let parameters = |method: &str| {
        let all = api["paths"]["/v1/accounts"][method]["parameters"].as_array().unwrap().iter();
        all.map(|parameter| parameter["name"].as_str().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(parameters("get")[..4], ["prefix", "after", "count", "within_ms"], "released positions stay");
    assert_eq!(parameters("post"), ["within_ms", "Idempotency-Key", "wait", "Paxbank-Till"]);
}

#[tokio::test]
async fn a_chunked_request_that_is_refused_before_its_end_loses_its_connection() {
    let bank = bank(100, &["A"]).await;
    let http = Http::of(&bank, "A").await;
    let at = http.at.strip_prefix("http://").unwrap();
    let head = |host: &str, kind: &str| {
        format!(
            "POST /v1/transfers HTTP/1.1\r\nHost: {host}\r\nContent-Type: {kind}\r\nTransfer-Encoding: chunked\r\n\r\n"
        )
    };
    let sale = new_transfer("A", "B", 1);
    let complete = format!("{}{:x}\r\n{sale}\r\n0\r\n\r\n", head(at, "application/json"), sale.len());
    for (host, kind, status) in [("other.example", "application/json", 403), (at, "text/plain", 415)] {
        let mut connection = TcpStream::connect(at).await.unwrap();
        // A complete request leaves the connection open for the next one.
        connection.write_all(complete.as_bytes()).await.unwrap();
        let mut first = [0; "HTTP/1.1 2".len()];
        connection.read_exact(&mut first).await.unwrap();
        assert_eq!(&first, b"HTTP/1.1 2");
        connection.write_all(format!("{}1\r\n{{\r\n", head(host, kind)).as_bytes()).await.unwrap();
        let mut responses = String::new();
        let closed = tokio::time::timeout(PATIENCE, connection.read_to_string(&mut responses)).await;
        assert!(closed.is_ok() && responses.contains(&format!("HTTP/1.1 {status}")), "{responses}");
    }
}
