//! Tests of a node that forwards connections. `tests/campaigns/kubernetes` runs the command in a network that needs this.

use std::assert_matches;

use paxos_banking::ledger::{Answer, Wait};
use paxos_banking::types::Amount;
use paxos_banking::wire::client::{Call, CallBody, FailureCode, Reply, ReplyBody, Status, Transfer};
use paxos_banking::wire::frame::{FrameLimits, read_value, write_frame};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::access::identities::SecuredBank;
use crate::common::bank::{Bank, NAMES, Stores, account, node};
use crate::common::process::PATIENCE;

async fn hello<T: DeserializeOwned>(stream: &mut TcpStream, forward_to: Option<&str>) -> T {
    let call = json!({ "tag": 7, "ask": { "hello": { "version": 14 } }, "forward_to": forward_to });
    write_frame(stream, &call).await.unwrap();
    read_value(stream, &FrameLimits { bytes_max: 1 << 20, idle: PATIENCE, finish: PATIENCE }).await.unwrap()
}

/// Returns the name of the node that answers a `hello`.
async fn welcomed_by(stream: &mut TcpStream, forward_to: Option<&str>) -> String {
    match hello::<Reply>(stream, forward_to).await.told {
        ReplyBody::Welcome(welcome) => welcome.node.to_string(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_node_forwards_a_connection_only_to_a_peer_with_a_link() {
    let mut bank = Bank::start(Stores::Redb, 100).await;
    let address = bank.client_address("A");
    let connect = async || TcpStream::connect(&address).await.unwrap();
    bank.kill("C").await;
    bank.until("A", |status| status.peers_up == [node("B")].into()).await;

    let mut stream = connect().await;
    assert_eq!(hello::<Value>(&mut stream, Some("B")).await, json!({ "tag": 7, "forwarded": "B" }));
    assert_eq!(welcomed_by(&mut stream, None).await, "B");
    for other in ["A", "C", "stranger"] {
        assert_eq!(welcomed_by(&mut connect().await, Some(other)).await, "A", "{other}");
    }
}

#[tokio::test]
async fn a_client_that_has_closed_its_sending_side_gets_its_outcome() {
    let bank = Bank::start(Stores::Redb, 100).await;
    // The proxy in front of a node would close both sides.
    let mut stream = TcpStream::connect(&bank.nodes["A"].client_address).await.unwrap();
    assert_eq!(welcomed_by(&mut stream, None).await, "A");
    let transfers = vec![Transfer(bank.client().new_id(), account("A"), account("C"), Amount::new(1))];
    let ask = CallBody::Transfers { wait: Wait::Local, within_ms: 30_000, transfers };
    write_frame(&mut stream, &Call::new(8, ask)).await.unwrap();
    stream.shutdown().await.unwrap();
    let limits = FrameLimits { bytes_max: 1 << 20, idle: PATIENCE, finish: PATIENCE };
    let reply = read_value::<Reply>(&mut stream, &limits).await.unwrap().told;
    let ReplyBody::Outcomes(mut outcomes) = reply else { panic!("{reply:?}") };
    let answer = outcomes.remove(0).answer(node("A"));
    assert_matches!(answer, Some(Answer::Approved(_)));
}

#[tokio::test]
async fn a_node_forwards_nothing_for_an_unknown_client() {
    let mut secured = SecuredBank::prepared().await;
    for name in NAMES {
        secured.run(name).await;
    }
    let is_linked = |status: &Option<Status>| status.as_ref().is_some_and(|status| status.peers_up.len() == 2);
    secured.until(&secured.client("admin"), |report| report.nodes.values().all(is_linked)).await;
    let mut stream = TcpStream::connect(secured.bank.client_address("A")).await.unwrap();
    let reply = hello::<Reply>(&mut stream, Some("B")).await.told;
    assert_matches!(&reply, ReplyBody::Failed(failure) if failure.code == FailureCode::Version);
}
