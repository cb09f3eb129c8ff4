//! Tests of the peer port with hostile connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use paxos_banking::ledger::{Genesis, Wait};
use paxos_banking::paxos::message::{HELLO_VERSION, PROTOCOL_NEWEST};
use paxos_banking::paxos::{Hello, KnownOfYou, Message};
use paxos_banking::types::{Amount, Epoch, Hash, Height, Incarnation};
use paxos_banking::wire::frame::frame_of;

use crate::common::bank::{Bank, NAMES, Stores, node};
use crate::honest::{Behaviour, with_honest_clients};
use crate::node::{hostile_count, on_own_thread, open_connections};
use crate::replays::send_to_peer_port;

const OPENING: u64 = 1_000_000;

/// Creates a HELLO from A to B. Its content is known to everybody who can ask a node for its status.
/// `incarnation` is the identity of the store that the sender claims to have.
fn hello(incarnation: u64, cluster: Hash) -> Message {
    Message::from(Hello {
        version: HELLO_VERSION,
        newest: PROTOCOL_NEWEST,
        cluster,
        node: node("A"),
        to: node("B"),
        incarnation: Incarnation(incarnation),
        epoch: Epoch { number: 1, token: 1 },
        votes: true,
        height: Height(0),
        client_address: None,
        known: KnownOfYou::default(),
        members: Height(0),
    })
}

#[tokio::test]
async fn a_hello_is_answered_although_silent_connections_fill_the_peer_port() {
    let bank = Bank::start(Stores::Redb, OPENING).await;
    let address = &bank.nodes["B"].peer_address;
    // The node has slots for only half as many connections that have not identified themselves.
    let held = open_connections(address, 256, &[]).await;
    let reason = send_to_peer_port(address, &[hello(1, Hash::ZERO)]).await.unwrap();
    assert!(reason.contains("belongs to bank"), "{reason}");
    drop(held);
}

#[tokio::test]
async fn a_continuous_flood_of_connections_locks_out_no_peer() {
    let mut bank = Bank::start(Stores::Redb, OPENING).await;
    let is_stopped = Arc::new(AtomicBool::new(false));
    let floods = ["B", "C"].map(|name| {
        let (address, is_stopped) = (bank.nodes[name].peer_address.clone(), is_stopped.clone());
        tokio::spawn(on_own_thread(async move || {
            let mut opened = 0;
            let mut held = Vec::new();
            while !is_stopped.load(Ordering::Relaxed) {
                // Close the previous connections only after the new ones are open.
                held = open_connections(&address, 200, &[]).await;
                opened += held.len();
            }
            drop(held);
            opened
        }))
    });
    // A connects to both other nodes.
    bank.kill("A").await;
    bank.run("A").await;
    bank.all_ready().await;
    let address = bank.nodes["A"].client_address.clone();
    let behaviours = [Behaviour::Steady, Behaviour::Settled];
    with_honest_clients("silent strangers at the peer ports", &behaviours, &address, ["A", "B"], async {}).await;
    is_stopped.store(true, Ordering::Relaxed);
    for flood in floods {
        println!("silent strangers at a peer port: {} came", flood.await.unwrap());
    }
    bank.settled().await;
}

#[tokio::test]
async fn varied_invalid_handshakes_neither_fill_the_log_nor_break_a_link() {
    let bank = Bank::start(Stores::Redb, OPENING).await;
    let address = bank.nodes["B"].peer_address.clone();
    let cluster = Genesis::with_equal_openings(NAMES.map(node), Amount::new(OPENING)).unwrap().id();
    let before = bank.nodes["B"].log().lines().count();
    let attack = on_own_thread(async move || {
        for number in 0..u64::try_from(hostile_count() / 4).unwrap() {
            // Each connection is refused with a different message.
            drop(open_connections(&address, 1, &frame_of(&hello(number, cluster))).await);
            drop(open_connections(&address, 1, &frame_of(&hello(number, Hash::ZERO))).await);
            drop(open_connections(&address, 1, b"GET / HTTP/1.1\r\n\r\n").await);
            drop(open_connections(&address, 1, &frame_of(&format!("\u{1b}[2J{number}"))).await);
        }
    });
    let client = bank.nodes["B"].client_address.clone();
    let behaviours = [Behaviour::Steady, Behaviour::Fresh];
    with_honest_clients("faults at the peer port", &behaviours, &client, ["B", "A"], attack).await;
    let log = bank.nodes["B"].log();
    let lines = log.lines().count() - before;
    println!("faults at the peer port: {lines} lines in the log");
    assert!(lines < 50 && !log.contains("\\u001b"), "{log}");
    assert_eq!(bank.until("B", |_| true).await.peers_up.len(), 2, "the links hold");
    bank.approved(&bank.client(), "A", "B", 5, Wait::Settled).await;
}
