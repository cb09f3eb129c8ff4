//! Tests of the format level in a bank whose node B runs an older program (R14, L12). The tests play B, which never
//! votes.

use std::collections::BTreeMap;
use std::time::Duration;

use paxos_banking::client::{self, ClientError, ClientOptions};
use paxos_banking::ledger::{AccountState, Change};
use paxos_banking::node::server::Server;
use paxos_banking::paxos::{Hello, KnownOfYou, Message, ReconcileAck};
use paxos_banking::types::{Amount, Height, Incarnation};
use paxos_banking::wire::client::CallBody;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::bank::{Plan, Sockets, account, node};
use crate::common::raw_client::{Client, PATIENCE};
use crate::peers::{Stranger, cluster, hello};

/// The newest protocol versions of releases.
const OF_0_2_0: u32 = 4;
const OF_0_3_0: u32 = 5;
const OF_0_4_0: u32 = 6;
const PEER_OF_0_9_0: u32 = 9;

/// Plays a node without blocks that greets with this HELLO. It reports the changes for which it is asked to vote.
fn play(address: String, own: Hello, proposed: mpsc::UnboundedSender<Change>) -> JoinHandle<()> {
    actix_rt::spawn(async move {
        let mut link = Stranger::at(address).await;

        // Like a real founder, the node begins as a baby, from which its peers learn the limit of the level (L12).
        let mut as_baby = Some(Hello { votes: false, ..own.clone() });
        link.send(&Message::from(as_baby.clone().unwrap())).await;
        while let Some(message) = link.receive().await {
            match message {
                Message::Hello(theirs) => {
                    let known = KnownOfYou { incarnation: Some(theirs.incarnation), ..KnownOfYou::default() };
                    if let Some(baby) = as_baby.take() {
                        link.send(&Message::from(Hello { known: known.clone(), ..baby })).await;
                    }
                    link.send(&Message::from(Hello { known, ..own.clone() })).await;
                }
                Message::ReconcileRequest(_) => {
                    let held = vec![(Height(0), Height(0))];
                    link.send(&Message::ReconcileAck(ReconcileAck { held, tip: cluster() })).await;
                }
                Message::Accept(accept) => drop(accept.block.change().map(|change| proposed.send(change.clone()))),
                _ => {}
            }
        }
    })
}

struct MixedBank {
    servers: BTreeMap<&'static str, Server>,
    peer_addresses: BTreeMap<&'static str, String>,
    /// The changes that were proposed to B.
    proposed: mpsc::UnboundedReceiver<Change>,
}

impl MixedBank {
    /// Starts A and C. B speaks the peer protocol up to `newest`.
    async fn start(newest: u32) -> Self {
        let sockets = [("A", Sockets::new().await), ("C", Sockets::new().await)];
        let peer_addresses: BTreeMap<_, _> = sockets.iter().map(|(name, own)| (*name, own.peer_address())).collect();
        let mut servers = BTreeMap::new();
        let (report, proposed) = mpsc::unbounded_channel();
        for ((name, sockets), other) in sockets.into_iter().zip(["C", "A"]) {
            let peers = [("B", "127.0.0.1:1".to_owned()), (other, peer_addresses[other].clone())];
            servers.insert(name, Plan::new(name, &["A", "B", "C"]).start(sockets, &peers).await);
            play(peer_addresses[name].clone(), Hello { newest, ..hello("B", name, 1, 1) }, report.clone());
        }
        let bank = Self { servers, peer_addresses, proposed };
        for name in ["A", "C"] {
            let mut client = bank.client(name).await;
            client.until_ready().await;
            client.until(|status| status.peers_up.len() == 2).await;
        }
        bank
    }

    async fn client(&self, name: &str) -> Client {
        Client::greeted(self.servers[name].client_address()).await
    }

    /// Lets a node show the new store 9 to C. Returns a client of C.
    async fn show_new_store(&self, name: &str) -> Client {
        let mut client = self.client("C").await;
        client.until(|status| !status.peers_up.contains(&node(name))).await;
        play(
            self.peer_addresses["C"].clone(),
            Hello { votes: false, ..hello(name, "C", 9, 1) },
            mpsc::unbounded_channel().0,
        );
        client.until(|status| status.peers.get(&node(name)).is_some_and(|peer| peer.newcomer.is_some())).await;
        client
    }

    /// Waits until B is asked to vote for a change of the nodes. Returns the level that was proposed to it before.
    async fn level_before_change(&mut self) -> Option<u8> {
        let mut level = None;
        while let Change::Level(raised) = timeout(PATIENCE, self.proposed.recv()).await.unwrap().unwrap() {
            level = Some(raised);
        }
        level
    }
}

#[actix_rt::test]
async fn a_node_is_added_at_a_level_that_the_oldest_node_reads() {
    let mut bank = MixedBank::start(OF_0_2_0).await;
    let mut client = bank.show_new_store("D").await;
    client.send(CallBody::Add { node: node("D"), store: Incarnation(9), within_ms: 20_000 }).await;
    assert_eq!(bank.level_before_change().await, Some(2));
}

#[actix_rt::test]
async fn a_node_leaves_at_a_level_that_the_oldest_node_reads() {
    let mut bank = MixedBank::start(OF_0_3_0).await;
    let mut client = bank.client("C").await;
    client.send(CallBody::Remove { node: node("C"), heir: node("A"), within_ms: 20_000 }).await;
    assert_eq!(bank.level_before_change().await, Some(3));
}

#[actix_rt::test]
async fn n2_a_freeze_waits_for_the_home_if_the_chain_has_no_room_for_the_shares() {
    let mut bank = MixedBank::start(OF_0_4_0).await;
    let client = client::Client::new([bank.servers["A"].client_address().to_string()], ClientOptions::default());
    let (client, card) = (client.unwrap(), account("a-card-with-a-name-of-32-letters@C"));
    bank.servers.remove("C").unwrap().stop().await;
    let freeze = client::Order::set_state(card, AccountState::Frozen).within(Duration::from_secs(2));
    let error = client.send(&freeze).await.unwrap_err();
    assert!(
        matches!(error, client::OrderError::Client(ClientError::NoNode(_))),
        "the home may be back in a moment: {error:?}"
    );
}

#[actix_rt::test]
async fn r21_metadata_is_rejected_while_any_node_could_not_read_it() {
    let bank = MixedBank::start(PEER_OF_0_9_0).await;
    let address = bank.servers["A"].client_address().to_string();
    let client = client::Client::new([address], ClientOptions::default()).unwrap();

    let sale = client::Order::pay(account("A"), account("C"), Amount::new(5)).metadata("model", "large");
    let error = client.send(&sale.within(PATIENCE)).await.unwrap_err();
    assert_eq!(error.code(), "version");
    assert!(error.to_string().contains("Once all nodes run paxbank 0.10.0"), "{error}");

    let status = bank.client("A").await.status().await;
    assert_eq!((status.height, status.log), (Height(0), Some(0)), "nothing is paid, and no level is raised");
}
