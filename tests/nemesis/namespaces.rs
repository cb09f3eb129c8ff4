//! Runs the bank without proxies, with each node in its own network namespace. Packets get lost, but no connection is
//! closed.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::common::bank::{Bank, NAMES, Stores, node};
use crate::common::process::PATIENCE;
use crate::common::skip::skip;
use crate::faults::{Active, Faults, next_node, random_node};
use crate::judge::{Run, run_under_faults};
use crate::network::{Network, Rule};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// A node receives no packets from one of its peers.
    DropOneWay,
    /// Two nodes receive no packets from each other.
    DropBothWays,
    /// A node receives and sends no packets, also with clients, until its peers notice that it is gone.
    Isolated,
    /// Packets from a peer are answered with a TCP reset, and do not reach the node.
    Reset,
    /// The network interface of a node is down, and its routes are gone.
    LinkDown,
    /// The network interface of a node goes down and comes back several times.
    Flapping,
}

/// A bank in a network that can have faults.
struct NetworkedBank<'a> {
    network: &'a Network,
    bank: Bank,
}

impl Faults for NetworkedBank<'_> {
    type Fault = Fault;
    const ALL: &'static [Fault] =
        &[Fault::DropOneWay, Fault::DropBothWays, Fault::Isolated, Fault::Reset, Fault::LinkDown, Fault::Flapping];

    fn bank(&self) -> &Bank {
        &self.bank
    }

    /// A node has at most one fault at a time. Otherwise, a fault could wait forever for the packets that prove its
    /// effect.
    fn victim(&self, fault: Fault, active: &Active<Fault>, entropy: &mut Entropy) -> Option<&'static str> {
        let touched = |name: &str| active.iter().any(|(other, victim)| affected_nodes(*other, victim).contains(&name));
        match fault {
            // The peers must be reachable, to ask them whether they have noticed the fault.
            Fault::Isolated if !active.is_empty() => None,
            fault => random_node(|name| affected_nodes(fault, name).into_iter().all(|name| !touched(name)), entropy),
        }
    }

    async fn inject(&mut self, fault: Fault, victim: &'static str, entropy: &mut Entropy) {
        for rule in rules(fault, victim) {
            self.network.add(rule);
        }
        match fault {
            Fault::LinkDown => self.switch_link(victim, false).await,
            Fault::Flapping => {
                for _ in 0..2 + entropy.below(3) {
                    for up in [false, true] {
                        self.switch_link(victim, up).await;
                        sleep(Duration::from_millis(entropy.below(200))).await;
                    }
                }
            }
            _ => {
                wait_until(async || {
                    affected_nodes(fault, victim).into_iter().any(|name| self.network.matched_packets(name) > 0)
                })
                .await
            }
        }
        if fault == Fault::Isolated {
            for name in NAMES.into_iter().filter(|name| *name != victim) {
                self.bank.until(name, |status| !status.peers_up.contains(&node(victim))).await;
            }
        }
    }

    /// Always returns true, because `inject` has waited for the effect.
    async fn repair(&mut self, fault: Fault, victim: &'static str) -> bool {
        for rule in rules(fault, victim) {
            self.network.remove(rule);
        }
        if fault == Fault::LinkDown {
            self.switch_link(victim, true).await;
        }
        true
    }
}

impl NetworkedBank<'_> {
    /// Switches the network interface of a node on or off, and waits for the effect.
    async fn switch_link(&self, name: &str, up: bool) {
        self.network.set_link(name, up);
        let address = self.bank.client_address(name);
        let tried = || timeout(Duration::from_millis(300), TcpStream::connect(&address));
        wait_until(async || tried().await.is_ok_and(|connected| connected.is_ok()) == up).await;
    }
}

fn rules(fault: Fault, victim: &'static str) -> Vec<Rule> {
    let (at, from) = (victim, next_node(victim));
    match fault {
        Fault::DropOneWay => vec![Rule::Drop { at, from }],
        Fault::DropBothWays => vec![Rule::Drop { at, from }, Rule::Drop { at: from, from: at }],
        Fault::Isolated => vec![Rule::DropAllIn { at }, Rule::DropAllOut { at }],
        Fault::Reset => vec![Rule::Reset { at, from }],
        Fault::LinkDown | Fault::Flapping => vec![],
    }
}

/// Returns the nodes whose packets are affected by a fault.
fn affected_nodes(fault: Fault, victim: &str) -> Vec<&str> {
    match fault {
        Fault::DropOneWay | Fault::DropBothWays | Fault::Reset => vec![victim, next_node(victim)],
        Fault::Isolated | Fault::LinkDown | Fault::Flapping => vec![victim],
    }
}

/// Waits until a condition is true.
async fn wait_until(condition: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !condition().await {
        assert!(began.elapsed() < PATIENCE, "a fault has no effect");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn run_with_packet_loss(network: &Network) {
    let mut run = Run::from_env(8);
    run.history = run.history.map(|file| file.with_extension("namespaces.jsonl"));
    let mut bank = Bank::prepared(Stores::Redb, 1_000).await;
    bank.places = NAMES.map(|name| (name, network.place(name))).into();
    for name in NAMES {
        bank.run(name).await;
    }
    let entropy = Entropy::from_seed(run.seed);
    run_under_faults(NetworkedBank { network, bank }, &run, entropy).await;
}

/// Runs a test in its own network. Skips it if network namespaces are not available.
pub fn in_a_network(test: impl AsyncFnOnce(&Network) + Send) {
    // The names of the namespaces contain the process id, so only one network can exist at a time.
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    let network = match Network::new() {
        Ok(network) => network,
        Err(missing) => return skip(&format!("it needs network namespaces: {missing}")),
    };
    network.inside(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(test(&network));
    });
}

#[test]
fn answers_to_clients_match_the_bank_while_packets_are_lost() {
    in_a_network(run_with_packet_loss);
}
