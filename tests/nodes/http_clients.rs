//! Tests of HTTP clients that disconnect, of monitors, and of nodes whose disk does not respond.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::bank::{Bank, Stores};
use crate::disk::FaultyDisk;
use crate::http::{Http, bank, transfer};
use crate::process::{PATIENCE, Place};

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
            let mut connection = self.send("GET", path, "").await;
            let mut line = [0; "HTTP/1.1 200".len()];
            connection.read_exact(&mut line).await.unwrap();
            if line.ends_with(wanted.to_string().as_bytes()) {
                return;
            }
            assert!(began.elapsed() < within, "{path}: {}", String::from_utf8_lossy(&line));
        }
    }
}

#[tokio::test]
async fn a_client_that_disconnects_frees_its_slot() {
    let mut bank = bank(1_000, &["A"]).await;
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
    let payment = transfer("A", "B", 1).to_string();
    let waits = [
        ("POST", "/v1/transfers?wait=settled&within_ms=60000", payment.as_str()),
        ("GET", "/v1/accounts/A?read=fresh&within_ms=60000", ""),
        ("POST", "/v1/settlements?within_ms=60000", ""),
    ];
    for (method, path, body) in waits {
        let mut calls = Vec::new();
        // There are fewer request slots than calls.
        for _ in 0..140 {
            calls.push(http.send(method, path, body).await);
        }
        if body == payment {
            bank.until("A", |status| status.log == Some(128)).await;
        }
        http.until("/v1/accounts/A", 503, SOON).await;
        drop(calls);
        http.until("/v1/accounts/A", 200, SOON).await;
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
    let payment = transfer("A", "B", 1).to_string();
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
    assert_eq!(parameters("post"), ["within_ms", "Idempotency-Key", "wait"]);
}
