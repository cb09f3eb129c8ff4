//! The data of a worked example, for people who have never heard of Paxos.
//!
//! Three nodes of its own play the example in memory when it is requested for the first time. The page explains their
//! messages and their states step by step.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix_web::web;
use serde::Serialize;
use tokio::sync::{Notify, OnceCell, oneshot};
use tracing::subscriber::NoSubscriber;

use crate::actors::message::{BankView, Outgoing};
use crate::http::operating::watch::MessageSummary;
use crate::http::requests::answer::Problem;
use crate::ledger::refusal::Refusal;
use crate::ledger::{self, Answer, Genesis, HomeLimits, Request, Wait};
use crate::node::Timing;
use crate::node::cluster::{Cluster, ClusterConfig, ClusterError};
use crate::output::json::{BlockJson, EntryJson};
use crate::store::StoreAddress;
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, UnitTable};
use crate::wire::client::SentMessage;
use crate::wire::wall_clock_ms;

/// Timeout for playing the example, which takes some tens of milliseconds.
const PLAYED_WITHIN: Duration = Duration::from_secs(30);

/// Opening balance of each node's account.
const OPENING: u64 = 100;

/// An event of the example.
#[derive(Clone, Copy)]
enum TourEvent {
    Begin,
    /// The payer, the payee and the amount.
    Pay(&'static str, &'static str, u64),
    /// Like `Pay`, but the node with the last name is killed when ACCEPT is sent to it.
    PayWhileDying(&'static str, &'static str, u64, &'static str),
    Revive(&'static str),
    /// This node settles all logs.
    Settle(&'static str),
}

const SCRIPT: [TourEvent; 13] = [
    TourEvent::Begin,
    TourEvent::Pay("A", "C", 20),
    TourEvent::Pay("A", "B", 60),
    TourEvent::Pay("B", "A", 70),
    TourEvent::Pay("C", "A", 50),
    TourEvent::Pay("A", "B", 30),
    TourEvent::Pay("B", "C", 50),
    TourEvent::Pay("C", "B", 60),
    TourEvent::Pay("B", "A", 60),
    TourEvent::PayWhileDying("A", "B", 150, "C"),
    TourEvent::Pay("B", "A", 200),
    TourEvent::Revive("C"),
    TourEvent::Settle("B"),
];

/// The result of an event.
#[derive(Serialize)]
struct TourStep {
    /// The payment, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    paid: Option<TourPayment>,
    /// Messages between the nodes, in their order.
    messages: Vec<RecordedMessage>,
    /// State of each node afterwards; `null` for a dead node.
    nodes: BTreeMap<NodeId, Option<TourNode>>,
    /// New blocks.
    blocks: Vec<BlockJson>,
}

#[derive(Serialize)]
struct TourPayment {
    from: AccountId,
    to: AccountId,
    amount: Amount,
    approved: bool,
}

/// A message, and whether it arrived.
#[derive(Serialize)]
struct RecordedMessage {
    #[serde(flatten)]
    message: MessageSummary,
    lost: bool,
}

#[derive(Serialize)]
struct TourNode {
    height: Height,
    /// Settled balance of the node's account.
    settled: Amount,
    /// Amount that the account can spend now.
    spendable: Amount,
    log: Vec<EntryJson>,
}

impl TourNode {
    fn new(node: NodeId, bank: &BankView, units: &UnitTable) -> Self {
        let of = |balances: &BTreeMap<AccountId, Amount>| {
            balances.get(&AccountId::of_node(node)).copied().unwrap_or_default()
        };
        Self {
            height: bank.height,
            settled: of(&bank.settled),
            spendable: of(&bank.spendable),
            log: bank.log.iter().map(|entry| EntryJson::new(entry, None, None, units)).collect(),
        }
    }
}

/// Records the messages between the nodes.
#[derive(Default)]
struct MessageRecorder {
    recorded: Vec<RecordedMessage>,
    /// Node that loses the next ACCEPT message to it, and the notification of that loss.
    trap: Option<(NodeId, Rc<Notify>)>,
}

impl MessageRecorder {
    /// Records a message. Returns false if it gets lost.
    fn pass(&mut self, Outgoing { from, to, message, .. }: &Outgoing) -> bool {
        let is_trapped = |trap: &mut (NodeId, Rc<Notify>)| trap.0 == *to && message.name() == "ACCEPT";
        let trap = self.trap.take_if(is_trapped);
        if let Some((_, triggered)) = &trap {
            triggered.notify_one();
        }
        let number = self.recorded.len() as u64 + 1;
        if let Some(sent) = SentMessage::new(number, wall_clock_ms(), *to, message) {
            self.recorded.push(RecordedMessage { message: MessageSummary::new(*from, sent), lost: trap.is_some() });
        }
        trap.is_none()
    }
}

/// The three nodes that play the example.
struct Stage {
    cluster: Cluster,
    genesis: Genesis,
    wire: Rc<RefCell<MessageRecorder>>,
    entropy: Entropy,
    /// The greatest height so far.
    height: Height,
}

impl Stage {
    async fn start() -> Result<Self, ClusterError> {
        let nodes: BTreeSet<NodeId> = ["A", "B", "C"].into_iter().flat_map(str::parse).collect();
        let genesis = Genesis::with_equal_openings(nodes, Amount::new(OPENING)).expect("three nodes are a bank");
        // Blocks are created only when a payment needs money of other nodes, so that each run is the same.
        let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
        let mut timing = Timing { settle_age: None, ..Timing::default() };
        timing.proposer.grace = None;
        let mut entropy = Entropy::from_os();
        let wire = Rc::<RefCell<MessageRecorder>>::default();
        let recorder = wire.clone();
        let tap = Box::new(move |message: &Outgoing| recorder.borrow_mut().pass(message));
        let config = ClusterConfig { genesis: genesis.clone(), limits, timing, store: StoreAddress::Memory };
        let cluster = Cluster::start(config, entropy.split(), tap).await?;
        cluster.wait_until_connected().await?;
        wire.borrow_mut().recorded.clear();
        Ok(Self { cluster, genesis, wire, entropy, height: Height(0) })
    }

    async fn play(&mut self, event: TourEvent) -> Result<TourStep, ClusterError> {
        let paid = match event {
            TourEvent::Begin => None,
            TourEvent::Pay(from, to, amount) => Some(self.pay(from, to, amount, None).await?),
            TourEvent::PayWhileDying(from, to, amount, victim) => Some(self.pay(from, to, amount, Some(victim)).await?),
            TourEvent::Revive(node) => {
                self.cluster.revive(node.parse().expect("a node's name")).await?;
                self.cluster.wait_until_connected().await?;
                None
            }
            TourEvent::Settle(node) => {
                self.cluster.node(node.parse().expect("a node's name"))?.collect().await?;
                None
            }
        };

        // Find the longest chain first, so that all running nodes are shown at its height.
        let before = self.height;
        for node in self.cluster.nodes() {
            self.height = self.height.max(self.cluster.node(node)?.bank().await?.height);
        }

        let mut nodes: BTreeMap<_, _> = self.genesis.nodes().iter().map(|node| (*node, None)).collect();
        for node in self.cluster.nodes() {
            self.cluster.applied(node, self.height).await?;
            nodes
                .insert(node, Some(TourNode::new(node, &self.cluster.node(node)?.bank().await?, self.genesis.units())));
        }

        let blocks = match event {
            TourEvent::Begin => vec![BlockJson::from(&self.genesis)],
            _ => self.blocks(before).await?,
        };
        let messages = std::mem::take(&mut self.wire.borrow_mut().recorded);
        Ok(TourStep { paid, messages, nodes, blocks })
    }

    async fn pay(
        &mut self,
        from: &str,
        to: &str,
        amount: u64,
        victim: Option<&str>,
    ) -> Result<TourPayment, ClusterError> {
        let [from, to]: [AccountId; 2] = [from, to].map(|account| account.parse().expect("an account"));
        let id = TransferId::from_parts(wall_clock_ms(), self.entropy.wide());
        let amount = Amount::new(amount);
        let answer = self.cluster.node(from.home())?.transfer(Request { id, from, to, amount, wait: Wait::Local });
        let answer = match victim {
            None => answer.await?,
            Some(victim) => {
                let victim = victim.parse().expect("a node's name");
                let triggered = Rc::<Notify>::default();
                self.wire.borrow_mut().trap = Some((victim, triggered.clone()));
                let answer = tokio::task::spawn_local(answer);
                triggered.notified().await;
                self.cluster.kill(victim).await;
                answer.await.unwrap_or(Err(crate::node::NotRunning(from.home())))?
            }
        };
        debug_assert!(!matches!(answer.refusal(), Some(Refusal::NotHome { .. })), "each home is asked itself");
        Ok(TourPayment { from, to, amount, approved: matches!(answer, Answer::Approved(_)) })
    }

    async fn blocks(&self, after: Height) -> Result<Vec<BlockJson>, ClusterError> {
        if self.height <= after {
            return Ok(Vec::new());
        }
        let Some(node) = self.cluster.nodes().first().copied() else { return Ok(Vec::new()) };

        let read = self.cluster.node(node)?.blocks(after.next(), self.height, usize::MAX).await?;
        let form = |block: &Arc<ledger::Block>| BlockJson::new(block, self.genesis.units());
        Ok(read.unwrap_or_default().iter().map(form).collect())
    }
}

/// The result of the example, as JSON.
#[derive(Default)]
pub(in crate::http) struct Tour(OnceCell<web::Bytes>);

impl Tour {
    /// Returns the result. The first call plays the example.
    pub(in crate::http) async fn get(&self) -> Result<web::Bytes, Problem> {
        self.0.get_or_try_init(played).await.cloned()
    }
}

async fn played() -> Result<web::Bytes, Problem> {
    let (reply_to, steps) = oneshot::channel();
    // The example runs on a thread that logs nothing, because its nodes have the names of real ones.
    let play = move || {
        tracing::subscriber::with_default(NoSubscriber::default(), || {
            let played = actix_rt::System::new().block_on(async {
                let played = async {
                    let mut stage = Stage::start().await?;
                    let mut steps = Vec::new();
                    for event in SCRIPT {
                        steps.push(stage.play(event).await?);
                    }
                    Ok::<_, ClusterError>(steps)
                };
                tokio::time::timeout(PLAYED_WITHIN, played).await
            });
            drop(reply_to.send(played));
        });
    };
    let failed = |why: String| Problem::busy(format!("the example was not played: {why}"));
    std::thread::Builder::new().name("tour".to_owned()).spawn(play).map_err(|error| failed(error.to_string()))?;
    let steps = steps.await.map_err(|error| failed(error.to_string()))?;
    let steps = steps.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error.to_string()))?;
    serde_json::to_vec(&steps).map(web::Bytes::from).map_err(|error| failed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_rt::test]
    async fn the_example_is_played_by_real_nodes_and_ends_with_equal_chains() {
        let steps: serde_json::Value = serde_json::from_slice(&Tour::default().get().await.unwrap()).unwrap();
        let steps = steps.as_array().unwrap();
        assert_eq!(steps.len(), SCRIPT.len());
        let approved = steps.iter().filter(|step| step["paid"]["approved"] == true).count();
        assert_eq!(approved, 10, "each payment");
        let rounds: Vec<usize> = (1..steps.len()).filter(|at| !steps[*at]["blocks"][0].is_null()).collect();
        assert_eq!(rounds, [5, 8, 9, 10, 12], "where money was short, and at the end");
        let lost = steps[9]["messages"].as_array().unwrap().iter().filter(|message| message["lost"] == true);
        assert_eq!(lost.map(|message| &message["to"]).collect::<Vec<_>>(), ["C"]);
        assert!(steps[9]["nodes"]["C"].is_null() && steps[10]["nodes"]["C"].is_null());
        assert!(steps[11]["messages"].to_string().contains("R_BLOCKS_RESP"), "{}", steps[11]);
        let last = &steps[12];
        for balance in ["settled", "spendable"] {
            let of = |node: &str| last["nodes"][node][balance].as_u64().unwrap();
            assert_eq!(["A", "B", "C"].map(of).iter().sum::<u64>(), 3 * OPENING, "no money is made or lost");
        }
        assert_eq!(["A", "B", "C"].map(|node| last["nodes"][node]["height"].as_u64()), [Some(5); 3]);
    }
}
