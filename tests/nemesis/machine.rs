//! Injects faults into the processes, stores and clocks of nodes, and into their connections, which lead through
//! proxies.

use std::time::Duration;

use paxos_banking::entropy::Entropy;

use crate::common::bank::{Bank, NAMES};
use crate::common::preload::PreloadedLibrary;
use crate::common::proxy::Way;
use crate::faults::{Active, Faults, next_node, random_node};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Kills a node with SIGKILL. It restarts later.
    Kill,
    /// Kills all nodes at once.
    KillAll,
    /// Pauses a node with SIGSTOP. It continues later.
    Pause,
    /// Closes all connections between a node and its peers, and all new ones.
    CutPeers,
    /// Stops all data between a node and its peers without closing the connections.
    FreezePeers,
    /// Stops the data between two nodes in one direction.
    OneWay,
    SlowPeers,
    CutClients,
    /// Requests of clients arrive, but the responses do not.
    DeafClients,
    SlowClients,
    RedisKill,
    RedisPause,
    /// Moves the wall clock forward or back by up to ten years.
    Clock,
    DiskFull,
}

/// A bank whose nodes all run on this machine.
pub struct Machine {
    pub bank: Bank,
    pub preload: PreloadedLibrary,
    /// Number of times that a node has ended because of a fault of its store.
    pub ended: u64,
}

impl Faults for Machine {
    type Fault = Fault;
    const ALL: &'static [Fault] = &[
        Fault::Kill,
        Fault::KillAll,
        Fault::Pause,
        Fault::CutPeers,
        Fault::FreezePeers,
        Fault::OneWay,
        Fault::SlowPeers,
        Fault::CutClients,
        Fault::DeafClients,
        Fault::SlowClients,
        Fault::RedisKill,
        Fault::RedisPause,
        Fault::Clock,
        Fault::DiskFull,
    ];

    fn bank(&self) -> &Bank {
        &self.bank
    }

    /// Returns a node for the fault, or `None` if another fault has to end first. A process and its store have at most
    /// one fault at a time.
    fn victim(&self, fault: Fault, active: &Active<Fault>, entropy: &mut Entropy) -> Option<&'static str> {
        let touches = |other: &(Fault, &str), name: &str| {
            other.0 == Fault::KillAll || (other.1 == name && touches_process(other.0))
        };
        let idle = |name: &str| !active.iter().any(|other| touches(other, name));
        let on_redis = |name: &str| self.bank.redis.contains_key(name);
        match fault {
            Fault::RedisKill | Fault::RedisPause => random_node(|name| idle(name) && on_redis(name), entropy),
            Fault::DiskFull => random_node(|name| idle(name) && !on_redis(name), entropy),
            Fault::KillAll if !active.is_empty() => None,
            fault if touches_process(fault) => random_node(idle, entropy),
            _ => random_node(|_| true, entropy),
        }
    }

    async fn inject(&mut self, fault: Fault, victim: &'static str, entropy: &mut Entropy) {
        let slow = Way::Slow(Duration::from_millis(5 + entropy.below(60)));
        match fault {
            Fault::Kill => self.bank.kill(victim).await,
            Fault::KillAll => {
                for name in NAMES {
                    self.bank.nodes[name].signal("-KILL");
                }
                for name in NAMES {
                    self.bank.kill(name).await;
                }
            }
            Fault::Pause => self.bank.nodes[victim].signal("-STOP"),
            Fault::CutPeers => self.bank.set_around(victim, Way::Cut),
            Fault::FreezePeers => self.bank.set_around(victim, Way::Frozen),
            Fault::OneWay => {
                let way = if entropy.below(2) == 0 { Way::HeldThere } else { Way::HeldBack };
                self.bank.way(victim, next_node(victim)).set(way);
            }
            Fault::SlowPeers => self.bank.set_around(victim, slow),
            Fault::CutClients => self.bank.client_way(victim).set(Way::Cut),
            Fault::DeafClients => self.bank.client_way(victim).set(Way::HeldBack),
            Fault::SlowClients => self.bank.client_way(victim).set(slow),
            Fault::RedisKill => self.bank.redis[victim].kill(),
            Fault::RedisPause => self.bank.redis[victim].stop(),
            Fault::Clock => {
                let years = i64::try_from(entropy.below(21)).unwrap() - 10;
                self.preload.set_clock(victim, years * 365 * 86_400);
            }
            Fault::DiskFull => self.preload.set_full(victim, true),
        }
    }

    async fn repair(&mut self, fault: Fault, victim: &'static str) -> bool {
        match fault {
            Fault::Kill => self.bank.run(victim).await,
            Fault::KillAll => {
                for name in NAMES {
                    self.bank.run(name).await;
                }
            }
            Fault::Pause => self.bank.nodes[victim].signal("-CONT"),
            Fault::CutPeers | Fault::FreezePeers | Fault::SlowPeers => self.bank.set_around(victim, Way::Open),
            Fault::OneWay => self.bank.way(victim, next_node(victim)).set(Way::Open),
            Fault::CutClients | Fault::DeafClients | Fault::SlowClients => {
                self.bank.client_way(victim).set(Way::Open);
            }
            Fault::RedisKill => self.bank.redis[victim].restart(),
            Fault::RedisPause => self.bank.redis[victim].cont(),
            // The clock stays wrong until the next jump.
            Fault::Clock => {}
            Fault::DiskFull => self.preload.set_full(victim, false),
        }
        let hit = fault != Fault::DiskFull || self.preload.was_full(victim);
        if matches!(fault, Fault::RedisKill | Fault::RedisPause | Fault::DiskFull)
            && self.bank.nodes.get_mut(victim).unwrap().has_ended()
        {
            self.ended += 1;
            self.bank.run(victim).await;
        }
        hit
    }
}

fn touches_process(fault: Fault) -> bool {
    matches!(
        fault,
        Fault::Kill | Fault::KillAll | Fault::Pause | Fault::RedisKill | Fault::RedisPause | Fault::DiskFull
    )
}
