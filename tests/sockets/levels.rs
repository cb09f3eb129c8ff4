//! Tests of the chain's format level (the version of its blocks), and of programs that are too old for a level.

use std::collections::BTreeSet;

use paxos_banking::ledger::{Answer, Wait};
use paxos_banking::paxos::{Hello, KnownOfYou, Message, ReconcileAck};
use paxos_banking::types::Height;
use paxos_banking::wire::client::{CallBody, Failure, FailureCode, ReplyBody};

use crate::bank::{Plan, Sockets, node, three};
use crate::common::raw_client::{Client, transfers};
use crate::peers::{Stranger, cluster, hello};

const UPGRADE: CallBody = CallBody::Upgrade { without: BTreeSet::new(), within_ms: 20_000 };

fn failure(response: ReplyBody) -> Failure {
    match response {
        ReplyBody::Failed(failure) => failure,
        response => panic!("{response:?}"),
    }
}

#[actix_rt::test]
async fn entries_have_their_times_after_an_upgrade() {
    let servers = three().await;
    let address = servers["A"].client_address();
    let mut client = Client::greeted(address).await;
    assert_eq!(client.ask(UPGRADE).await, ReplyBody::Upgraded { level: 10, height: Height(1) });
    let tag = client.send(transfers(Wait::Settled, 20_000, &[(1, "A", "B", 5)])).await;
    assert!(matches!(client.outcomes(tag, 1).await[&0], Answer::Approved(_)));
    let ReplyBody::Chain { blocks, .. } = client.ask(CallBody::Chain { from: Height(1), to: Height(9) }).await else {
        panic!()
    };
    let times: Vec<_> = blocks.iter().flat_map(|block| block.entries().map(|(_, time_ms, _)| time_ms)).collect();
    assert!(blocks[0].change().is_some() && times.len() == 1 && times[0].is_some(), "{blocks:?}");
}

/// Plays a peer of C without blocks, until C closes the connection.
async fn play_peer(address: String, name: &'static str, newest: u32) {
    let mut link = Stranger::at(address).await;
    let hello = Hello { newest, ..hello(name, "C", 1, 1) };
    link.send(&Message::from(hello.clone())).await;
    while let Some(message) = link.receive().await {
        match message {
            Message::Hello(theirs) => {
                let known = KnownOfYou { incarnation: Some(theirs.incarnation), ..KnownOfYou::default() };
                link.send(&Message::from(Hello { known, ..hello.clone() })).await;
            }
            Message::ReconcileRequest(_) => {
                let held = vec![(Height(0), Height(0))];
                link.send(&Message::ReconcileAck(ReconcileAck { held, tip: cluster() })).await;
            }
            _ => {}
        }
    }
}

#[actix_rt::test]
async fn the_level_is_not_raised_while_a_node_runs_an_old_version() {
    let sockets = Sockets::new().await;
    let address = sockets.peer_address();
    let nowhere = || "127.0.0.1:1".to_owned();
    let server = Plan::new("C", &["A", "B", "C"]).start(sockets, &[("A", nowhere()), ("B", nowhere())]).await;
    for (name, newest) in [("A", paxos_banking::paxos::message::PROTOCOL_NEWEST), ("B", 3)] {
        actix_rt::spawn(play_peer(address.clone(), name, newest));
    }
    let mut client = Client::greeted(server.client_address()).await;
    client.until_ready().await;
    client.until(|status| status.peers_up.len() == 2).await;
    let Failure { code, message, .. } = failure(client.ask(UPGRADE).await);
    assert_eq!(code, FailureCode::Version);
    assert!(message.contains("stays 1: B runs an old version. Upgrade it to paxbank 0.15.0 or later"), "{message}");
    assert_eq!(client.status().await.levels.unwrap().read[&node("B")], 1);
}
