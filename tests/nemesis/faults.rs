//! Injects faults in an order that a seed decides.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use tokio::time::{Instant, sleep};

use crate::common::bank::{Bank, NAMES};

/// Faults that can be injected into a bank.
pub trait Faults {
    type Fault: Copy + Debug + Ord + 'static;
    const ALL: &'static [Self::Fault];

    fn bank(&self) -> &Bank;

    /// Returns a node for the fault that is compatible with the active faults. Returns `None` if another fault has to
    /// end first.
    fn victim(&self, fault: Self::Fault, active: &Active<Self::Fault>, entropy: &mut Entropy) -> Option<&'static str>;

    async fn inject(&mut self, fault: Self::Fault, victim: &'static str, entropy: &mut Entropy);

    /// Ends a fault. Returns true if it had an effect.
    async fn repair(&mut self, fault: Self::Fault, victim: &'static str) -> bool;
}

/// Active faults, each with the node that it affects. The oldest is first.
pub type Active<F> = Vec<(F, &'static str)>;

/// Injects and ends faults, and counts those that had an effect.
pub struct Nemesis<F: Faults> {
    pub faults: F,
    entropy: Entropy,
    active: Active<F::Fault>,
    /// Number of times that each fault had an effect.
    pub counts: BTreeMap<F::Fault, u64>,
}

impl<F: Faults> Nemesis<F> {
    pub fn new(faults: F, entropy: Entropy) -> Self {
        Self { faults, entropy, active: Vec::new(), counts: BTreeMap::new() }
    }

    /// Injects faults for this time, and until each fault had its turn. Then ends all faults.
    pub async fn inject_for(&mut self, time: Duration) {
        let began = Instant::now();
        while began.elapsed() < time {
            let mut deck = F::ALL.to_vec();
            while !deck.is_empty() {
                let index = self.entropy.below(deck.len() as u64);
                self.inject(deck.swap_remove(usize::try_from(index).unwrap())).await;
                self.wait().await;
                // Two faults are often active at the same time.
                while self.active.len() > 1 || (!self.active.is_empty() && self.entropy.below(2) == 0) {
                    self.repair().await;
                    self.wait().await;
                }
            }
        }
        while !self.active.is_empty() {
            self.repair().await;
        }
    }

    async fn wait(&mut self) {
        sleep(Duration::from_millis(100 + self.entropy.below(600))).await;
    }

    async fn inject(&mut self, fault: F::Fault) {
        let victim = loop {
            match self.faults.victim(fault, &self.active, &mut self.entropy) {
                Some(victim) => break victim,
                None => self.repair().await,
            }
        };
        self.faults.inject(fault, victim, &mut self.entropy).await;
        self.active.push((fault, victim));
    }

    /// Ends the oldest fault.
    async fn repair(&mut self) {
        let (fault, victim) = self.active.remove(0);
        *self.counts.entry(fault).or_default() += u64::from(self.faults.repair(fault, victim).await);
    }
}

/// Returns a random node for which `free` is true, if there is one.
pub fn random_node(free: impl Fn(&str) -> bool, entropy: &mut Entropy) -> Option<&'static str> {
    let free: Vec<_> = NAMES.into_iter().filter(|name| free(name)).collect();
    let index = entropy.below(free.len().max(1) as u64);
    free.get(usize::try_from(index).unwrap()).copied()
}

/// Returns the peer at the other end of a link that a fault affects.
pub fn next_node(name: &str) -> &'static str {
    let index = NAMES.iter().position(|other| *other == name).unwrap();
    NAMES[(index + 1) % NAMES.len()]
}
