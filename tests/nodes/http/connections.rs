//! Tests of how a node accepts and closes the connections of HTTP.

use std::io::ErrorKind;
use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::threads::{Site, assert_roll_call_timed_out, give_up_unknown_order, patient, payment, serve_customer};
use crate::common::commands::ends;
use crate::common::process::PATIENCE;
use crate::common::raw_http::{LIVEZ, RawHttp, post};

/// Limits a process so that it can open this many further files.
async fn leave_files(pid: u32, free: usize) {
    let mut unused = (0..).filter(|file| !Path::new(&format!("/proc/{pid}/fd/{file}")).is_symlink());
    let limit = format!("--nofile={}:", unused.nth(free).unwrap());
    assert!(Command::new("prlimit").args(["--pid", &pid.to_string(), &limit]).status().await.unwrap().success());
}

#[tokio::test]
async fn r20_a_node_without_files_keeps_a_new_connection_and_refuses_nothing_while_it_waits() {
    for free in [0, 1] {
        let site = Site::start(&[]).await;
        let node = &site.bank.nodes["A"];
        let mut office = RawHttp::connect(&site.address).await;
        serve_customer(&mut office).await;

        leave_files(node.pid(), free).await;
        assert_eq!(office.ask(&give_up_unknown_order(60_000)).await.0, 409, "no connection waits yet");

        let sale = payment("cash@A", "sales@A", "waits");
        let give_up = post("/v1/transfers?give_up=true&within_ms=1000", &sale);
        let mut till = RawHttp::connect(&site.address).await;
        till.send(&patient("/v1/transfers", &sale)).await;
        assert_roll_call_timed_out(office.ask(&give_up).await);
        assert_eq!(office.ask(&patient("/v1/transfers", &payment("cash@A", "sales@A", "other"))).await.0, 200);
        node.logged("cannot accept a connection from a client of HTTP").await;

        // The caller was not told that the sale has ended, and now learns that it is paid.
        leave_files(node.pid(), 100).await;
        assert_eq!(till.response().await.0, 200);
        assert_eq!(office.ask(&give_up).await.1["outcome"], "approved");
        node.logged("a client of HTTP can connect again").await;
    }
}

async fn send(site: &Site, request: &str) -> TcpStream {
    let mut socket = TcpStream::connect(&site.address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    socket
}

/// Returns the head and the body of a response after which the node closes the connection.
async fn last_response(site: &Site, request: &str) -> (String, String) {
    let mut response = String::new();
    timeout(PATIENCE, send(site, request).await.read_to_string(&mut response)).await.unwrap().unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

#[tokio::test]
async fn the_response_to_an_offer_of_another_protocol_announces_that_the_connection_ends() {
    let site = Site::start(&[]).await;
    let java = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk";

    for offer in [java, "Connection: upgrade", "Connection: keep-alive, Upgrade\r\nUpgrade: websocket"] {
        for (request, status) in [
            (patient("/v1/transfers", &payment("cash@A", "sales@A", "sale")), 200),
            (LIVEZ.replace("/livez", "/v1/payments.csv"), 200),
            (LIVEZ.replace("/livez", "/v1/status").replace("localhost", "wrong.example"), 403),
            (LIVEZ.replace("/livez", "/missing"), 404),
            (give_up_unknown_order(60_000), 409),
        ] {
            let (head, _) = last_response(&site, &request.replacen("Host:", &format!("{offer}\r\nHost:"), 1)).await;
            assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{request}\n{head}");
            assert!(head.lines().any(|line| line == "connection: close"), "{request}\n{head}");
        }
    }
}

#[tokio::test]
async fn a_download_over_http_1_0_has_no_chunks_and_ends_with_a_reset_if_it_is_incomplete() {
    let site = Site::start(&[]).await;
    ends(&site.bank, 0, "transfer cash@A sales@A 5 --wait settled").await;
    let get = |path| format!("GET {path} HTTP/1.0\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n");

    let (head, table) = last_response(&site, &get("/v1/payments.csv")).await;
    assert!(!head.contains("chunked"), "{head}");
    assert!(table.starts_with("time_utc,") && table.lines().count() == 2, "{table}");

    let mut stream = send(&site, &get("/v1/events")).await;
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.0 200");
    site.bank.nodes["A"].signal("-KILL");
    assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}
