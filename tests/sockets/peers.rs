//! Tests of the peer port.

use std::assert_matches;
use std::time::Duration;

use paxos_banking::ledger::{Genesis, Wait};
use paxos_banking::paxos::message::{HELLO_VERSION, PROTOCOL_NEWEST};
use paxos_banking::paxos::{Hello, KnownOfYou, Message, ReconcileRequest};
use paxos_banking::types::codec;
use paxos_banking::types::{Amount, Epoch, Hash, Height, Incarnation};
use paxos_banking::wire::FrameError;
use paxos_banking::wire::client::{CallBody, ReplyBody, State};
use paxos_banking::wire::frame::{FrameLimits, frame_of, read_frame};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::bank::{Plan, Sockets, node, three, three_over};
use crate::common::raw_client::{Client, PATIENCE, transfers};

/// An unknown connection to a peer port.
pub struct Stranger(TcpStream);

impl Stranger {
    pub async fn at(address: impl tokio::net::ToSocketAddrs) -> Self {
        Self(TcpStream::connect(address).await.unwrap())
    }

    pub async fn send(&mut self, message: &Message) {
        drop(self.0.write_all(&frame_of(message)).await);
    }

    /// Returns the next message.
    pub async fn receive(&mut self) -> Option<Message> {
        let limits = FrameLimits { bytes_max: 32 << 20, idle: PATIENCE, finish: PATIENCE };
        match read_frame(&mut self.0, &limits).await {
            Ok(frame) => Some(codec::decode(&frame).unwrap()),
            Err(FrameError::Closed | FrameError::Io(_)) => None,
            Err(error) => panic!("{error}"),
        }
    }

    /// Reads until the connection is closed, and returns the reason of the refusal. Panics if the connection stays
    /// open.
    async fn refusal(&mut self) -> Option<String> {
        let mut reason = None;
        while let Some(message) = self.receive().await {
            if let Message::Refused(refused) = message {
                reason = Some(refused.reason);
            }
        }
        reason
    }
}

pub fn cluster() -> Hash {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(100)).unwrap().id()
}

pub fn hello(from: &str, to: &str, incarnation: u64, epoch: u64) -> Hello {
    Hello {
        version: HELLO_VERSION,
        newest: PROTOCOL_NEWEST,
        cluster: cluster(),
        node: node(from),
        to: node(to),
        incarnation: Incarnation(incarnation),
        epoch: Epoch { number: epoch, token: epoch },
        votes: true,
        height: Height(0),
        client_address: None,
        known: KnownOfYou::default(),
        members: Height(0),
    }
}

/// Starts B. The test plays its only peer.
async fn start_b() -> (paxos_banking::node::server::Server, String) {
    let sockets = Sockets::new().await;
    let address = sockets.peer_address();
    let nowhere = || "127.0.0.1:1".to_owned();
    (Plan::new("B", &["A", "B", "C"]).start(sockets, &[("A", nowhere()), ("C", nowhere())]).await, address)
}

#[actix_rt::test]
async fn an_invalid_first_message_of_a_peer_is_refused_with_the_reason() {
    let (_server, address) = start_b().await;
    let good = hello("A", "B", 1, 5);
    let refused = [
        (Hello { cluster: Hash::ZERO, ..good.clone() }, "belongs to bank"),
        (Hello { version: 77, ..good.clone() }, "uses protocol version 77"),
        (Hello { newest: 13, ..good.clone() }, "Stop A, and start the same version"),
        (Hello { newest: 13, node: node("Z"), ..good.clone() }, "Stop Z, and start the same version"),
        (Hello { node: node("Z"), ..good.clone() }, "the bank has no node Z. To add it, run paxbank members add Z"),
        (Hello { to: node("C"), ..good.clone() }, "A expects C at the address of B"),
    ];
    for (hello, expected) in refused {
        let mut stranger = Stranger::at(&address).await;
        stranger.send(&Message::from(hello)).await;
        let reason = stranger.refusal().await.unwrap();
        assert!(reason.contains(expected), "{reason}");
    }
    let mut stranger = Stranger::at(&address).await;
    stranger.send(&Message::ReconcileRequest(ReconcileRequest {})).await;
    let reason = stranger.refusal().await.unwrap();
    assert!(reason.contains("the first message is RECONCILE_REQUEST, not HELLO"), "{reason}");
}

#[actix_rt::test]
async fn a_version_mismatch_is_reported_even_if_the_rest_of_the_hello_is_unreadable() {
    #[derive(serde::Serialize)]
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    enum Later {
        Hello { version: u32, zone: &'static str },
    }
    let (_server, address) = start_b().await;
    let mut stranger = Stranger::at(&address).await;
    stranger.0.write_all(&frame_of(&Later::Hello { version: 15, zone: "eu" })).await.unwrap();
    let reason = stranger.refusal().await.unwrap();
    assert!(reason.contains("it uses protocol version 15, but this node uses 14"), "{reason}");
}

#[actix_rt::test]
async fn a_restarted_peer_replaces_its_older_process_but_not_the_reverse() {
    let (server, address) = start_b().await;
    let mut client = Client::greeted(server.client_address()).await;
    let mut first = Stranger::at(&address).await;
    first.send(&Message::from(hello("A", "B", 1, 5))).await;
    client.until(|status| status.peers_up.contains(&node("A"))).await;

    let mut restarted = Stranger::at(&address).await;
    restarted.send(&Message::from(hello("A", "B", 1, 6))).await;
    assert_matches!(restarted.receive().await, Some(Message::Hello(_)));
    // The old connection is closed, although it had no fault.
    assert_eq!(first.refusal().await, None);

    let mut older = Stranger::at(&address).await;
    older.send(&Message::from(hello("A", "B", 1, 5))).await;
    let reason = older.refusal().await.unwrap();
    assert!(reason.contains("epoch 6 was already seen"), "{reason}");

    let mut lost = Stranger::at(&address).await;
    lost.send(&Message::from(hello("A", "B", 2, 9))).await;
    let Some(Message::Hello(greeting)) = lost.receive().await else { panic!("B says whom it knows") };
    assert_eq!(greeting.known.incarnation, Some(Incarnation(1)), "R11: so that a node with a lost disk learns of it");
    let reason = lost.refusal().await.unwrap();
    assert!(reason.contains("To admit the new store, run paxbank members replace A"), "{reason}");

    restarted.send(&Message::ReconcileRequest(ReconcileRequest {})).await;
    let mut received = restarted.receive().await;
    while matches!(received, Some(Message::Hello(_))) {
        received = restarted.receive().await;
    }
    assert_matches!(received, Some(Message::ReconcileAck(_)), "the best connection goes on: {received:?}");
}

#[actix_rt::test]
async fn a_peer_that_falls_silent_is_noticed_in_seconds() {
    let (server, address) = start_b().await;
    let mut client = Client::greeted(server.client_address()).await;
    let mut silent = Stranger::at(&address).await;
    silent.send(&Message::from(hello("A", "B", 1, 5))).await;
    client.until(|status| status.peers_up.contains(&node("A"))).await;
    let began = tokio::time::Instant::now();
    client.until(|status| status.peers_up.is_empty()).await;
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
    assert_eq!(silent.refusal().await, None, "and its connection is closed");
}

#[actix_rt::test]
async fn no_input_at_the_peer_port_brings_a_node_down() {
    let servers = three().await;
    let address = servers["B"].peer_address();
    let mut nested = vec![0x00, 0x00, 0x0f, 0xff];
    nested.resize(4 + 0xfff, 0x91);
    let mut late = frame_of(&Message::from(hello("Z", "B", 1, 1)));
    late.extend([0xff; 32]);
    let wrong: [&[u8]; 6] = [
        b"GET / HTTP/1.1\r\n\r\n",
        &[0xff; 64],
        &nested,
        &[0, 0, 0, 0],
        &late,
        &[0, 0, 0, 5, 0xdd, 0xff, 0xff, 0xff, 0xff],
    ];
    for bytes in wrong {
        let mut stranger = Stranger::at(address).await;
        drop(stranger.0.write_all(bytes).await);
        stranger.refusal().await;
    }
    let mut stranger = Stranger::at(address).await;
    stranger.0.write_all(&[0, 0, 1, 0, 0x82]).await.unwrap();
    drop(stranger);
    let mut client = Client::greeted(servers["A"].client_address()).await;
    client.ask(transfers(Wait::Settled, 20_000, &[(1, "A", "B", 5)])).await;
    let mut b = Client::greeted(servers["B"].client_address()).await;
    assert_eq!(b.until(|status| status.height == Height(1)).await.state, State::Ready);
}

#[actix_rt::test]
async fn a_mistaken_address_disturbs_no_link_that_works() {
    let sockets = [Sockets::new().await, Sockets::new().await, Sockets::new().await];
    let [a, b, c] = [0, 1, 2].map(|index| sockets[index].peer_address());
    let [sa, sb, sc] = sockets;
    let names = ["A", "B", "C"];
    let first = Plan::new("A", &names).start(sa, &[("B", b), ("C", c.clone())]).await;
    // B connects to C, but has the address of A for it.
    let second = Plan::new("B", &names).start(sb, &[("A", a.clone()), ("C", a)]).await;
    let third =
        Plan::new("C", &names).start(sc, &[("A", "127.0.0.1:1".to_owned()), ("B", "127.0.0.1:1".to_owned())]).await;
    let mut client = Client::greeted(first.client_address()).await;
    client.until(|status| status.peers_up.len() == 2).await;
    let mut at_b = Client::greeted(second.client_address()).await;
    let mut at_c = Client::greeted(third.client_address()).await;
    // The other end of a connection may be up slightly later.
    at_b.until(|status| status.peers_up.contains(&node("A"))).await;
    at_c.until(|status| status.peers_up.contains(&node("A"))).await;
    let began = tokio::time::Instant::now();
    while began.elapsed() < Duration::from_secs(3) {
        assert!(at_b.status().await.peers_up.contains(&node("A")), "the link to A holds while B dials A for C");
        let c = at_c.status().await;
        assert!(c.peers_up.contains(&node("A")));
        assert_eq!(c.state, State::Baby, "B and C have not met, so neither knows the other");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[actix_rt::test]
async fn a_node_reports_a_peer_address_that_is_a_client_port() {
    let (b, _) = start_b().await;
    let peers = [("B", b.client_address().to_string()), ("C", "127.0.0.1:1".to_owned())];
    let server = Plan::new("A", &["A", "B", "C"]).start(Sockets::new().await, &peers).await;
    let mut client = Client::greeted(server.client_address()).await;
    let about_b = |reason: Option<String>| reason.is_some_and(|reason| reason.contains("not its client port"));
    client.until(|status| about_b(status.reason.clone())).await;
}

#[actix_rt::test]
async fn a_node_reconnects_to_a_peer_that_refused_connections_at_first() {
    // B's address is not in use until later.
    let b_address = crate::common::ports::free_address();
    let sockets = Sockets::new().await;
    let nowhere = "127.0.0.1:1".to_owned();
    let a_address = sockets.peer_address();
    let a = Plan::new("A", &["A", "B", "C"]).start(sockets, &[("B", b_address.clone()), ("C", nowhere.clone())]).await;
    let mut client = Client::greeted(a.client_address()).await;
    assert_eq!(client.status().await.peers_up.len(), 0);
    let sockets = Sockets::at(&b_address).await;
    let b = Plan::new("B", &["A", "B", "C"]).start(sockets, &[("A", a_address), ("C", nowhere)]).await;
    client.until(|status| status.peers_up.contains(&node("B"))).await;
    drop(b);
}

#[actix_rt::test]
async fn a_long_message_on_a_slow_link_does_not_time_out() {
    let mut servers = three_over(1_000_000, Some(6_000)).await;
    servers.remove("C").unwrap().stop().await;
    let mut client = Client::greeted(servers["B"].client_address()).await;
    client.until(|status| status.peers_up.len() == 1).await;
    let batch: Vec<_> = (1..=2_000).map(|number| (number, "B", "A", 1)).collect();
    let tag = client.send(transfers(Wait::Local, 5_000, &batch)).await;
    client.outcomes(tag, batch.len()).await;
    // Sending B's log takes longer than a peer may be silent.
    let settled = client.ask(CallBody::Settle { within_ms: 25_000 }).await;
    assert_matches!(settled, ReplyBody::Settled { .. });
}
