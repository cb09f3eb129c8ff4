//! Tests of the HTTP port with hostile connections.

use serde_json::json;
use socket2::SockRef;

use crate::common::raw_http::{LIVEZ, RawHttp, http_address, post};
use crate::node::{ACCOUNTS, Node, hostile_count, open_connections};

/// Sends requests without reading their responses, until the sockets are full.
async fn pipeline_until_full(connection: &mut RawHttp) {
    let requests = LIVEZ.replace("/livez", "/openapi.json").repeat(1_000);
    connection.send(&requests).await;
    while connection.socket().try_write(requests.as_bytes()).is_ok_and(|written| written == requests.len()) {}
}

#[tokio::test]
async fn connections_whose_input_never_becomes_a_request_delay_no_refusal() {
    let node = Node::start_with("info", &["--http-listen", "127.0.0.1:0"]).await;
    let address = http_address(&node.process).await;
    let mut till = RawHttp::connect(&address).await;
    while till.ask(&LIVEZ.replace("/livez", "/readyz")).await.0 != 200 {}

    let [from, to] = ACCOUNTS;
    let order = |reference: &str| json!({ "from": from, "to": to, "amount": 1, "reference": reference });
    let sale = post("/v1/transfers", &order("unfinished"));
    let without_last_byte = &sale[..sale.len() - 1];

    let mut held = Vec::new();
    for bytes in ["", "POST /v1/transfers HTTP/1.1\r\n", without_last_byte] {
        held.push(open_connections(&address, hostile_count() / 20, bytes.as_bytes()).await);
    }

    // A read ends at an urgent byte, and the event loop never reports the bytes that have arrived together with it.
    let mut urgent = RawHttp::connect(&address).await;
    let (beginning, rest) = without_last_byte.split_at(sale.len() - 10);
    node.process.signal("-STOP");
    SockRef::from(urgent.socket()).send_out_of_band(format!("{beginning}!").as_bytes()).unwrap();
    urgent.send(rest).await;
    node.process.signal("-CONT");

    let mut deaf = RawHttp::connect(&address).await;
    pipeline_until_full(&mut deaf).await;

    for number in 0..10 {
        let give_up = post("/v1/transfers?give_up=true&within_ms=30000", &order(&number.to_string()));
        let (status, answer) = till.ask(&give_up).await;
        assert_eq!((status, &answer["outcome"]), (409, &json!("refused")), "{answer}");
    }
}
