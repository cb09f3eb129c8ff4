//! Faults that a run injects, and their ends.
//!
//! An incarnation is the identity of a store. The heir of a removed node takes over its accounts. The watermark of a
//! node is its last settled entry; each member of the bank has one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxos_banking::actors::message::AdminCommand;
use paxos_banking::ledger::{Addition, Change, LEVEL_NEWEST};
use paxos_banking::store::memory::Image;
use paxos_banking::types::{Height, NodeId};
use tokio::time::sleep;

use crate::clients::ClientContext;
use crate::disk::{DiskHealth, Point, SimDisk};
use crate::network::{Direction, NetworkQuality, Set};
use crate::plan::Plan;
use crate::properties;
use crate::record::Excuse;
use crate::sites::address_for_block;
use crate::world::World;

/// A fault, or the end of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Crash,
    CrashInAWrite,
    /// Starts most of the nodes that are down, and continues paused ones.
    Revive,
    /// Crashes and restarts the nodes one after the other.
    Rolling,
    /// Crashes all nodes, then restarts them.
    AllAtOnce,
    Pause,
    SecondProcess,
    NetworkQuality,
    Partition,
    OneWay,
    Bridge,
    Ring,
    /// Holds back the messages of one link, until `Flush` or `HealNetwork` delivers them.
    Clog,
    Flush,
    HealNetwork,
    SlowDisk,
    BadDisk,
    RepairDisks,
    FlippedByte,
    /// The first occurrence copies a store. The next one runs its node on that copy, which is older by then.
    StoreGoneBack,
    StoreLost,
    StoreReplaced,
    /// Adds a node, or removes one if the plan has a node leave. Not in `ALL`, because it needs such a plan.
    NodeAdded,
    /// Names random voters. Not in `ALL`, because it needs a plan that allows it.
    VotersNamed,
    ClocksJump,
}

impl Fault {
    pub const ALL: &[Self] = &[
        Self::Crash,
        Self::CrashInAWrite,
        Self::Revive,
        Self::Rolling,
        Self::AllAtOnce,
        Self::Pause,
        Self::SecondProcess,
        Self::NetworkQuality,
        Self::Partition,
        Self::OneWay,
        Self::Bridge,
        Self::Ring,
        Self::Clog,
        Self::Flush,
        Self::HealNetwork,
        Self::SlowDisk,
        Self::BadDisk,
        Self::RepairDisks,
        Self::FlippedByte,
        Self::StoreGoneBack,
        Self::StoreLost,
        Self::StoreReplaced,
        Self::ClocksJump,
    ];

    /// Returns true if the fault can happen in a bank of one node. Such a node has no network, and no peer that would
    /// notice an older or lost store.
    pub fn fits_one_node(self) -> bool {
        use Fault::{
            Bridge, Clog, Flush, HealNetwork, NetworkQuality, OneWay, Partition, Ring, StoreGoneBack, StoreLost,
            StoreReplaced,
        };
        !matches!(
            self,
            NetworkQuality
                | Partition
                | OneWay
                | Bridge
                | Ring
                | Clog
                | Flush
                | HealNetwork
                | StoreGoneBack
                | StoreLost
                | StoreReplaced
        )
    }
}

/// Injects faults into a simulated bank.
pub struct Nemesis<'a> {
    pub world: &'a mut World,
    pub plan: &'a Plan,
    context: &'a ClientContext,
    cut: BTreeSet<Direction>,
    clogged: BTreeSet<Direction>,
    /// An older copy of a store, which may be restored.
    copy: Option<(NodeId, Image)>,
    /// Stores that were lost, and may be found again.
    lost: BTreeMap<NodeId, Image>,
    /// The node that is switched off for good, and its heir.
    leaves: Option<(NodeId, NodeId)>,
}

impl<'a> Nemesis<'a> {
    pub fn new(world: &'a mut World, plan: &'a Plan, context: &'a ClientContext) -> Self {
        let (cut, clogged, copy, lost, leaves) = Default::default();
        Self { world, plan, context, cut, clogged, copy, lost, leaves }
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.world.entropy.below(bound)
    }

    fn ms(&mut self, bound: u64) -> Duration {
        Duration::from_millis(self.below(bound))
    }

    pub fn shuffled(&mut self) -> Vec<NodeId> {
        let mut nodes = self.world.nodes();
        for index in (1..nodes.len()).rev() {
            nodes.swap(index, usize::try_from(self.below(index as u64 + 1)).unwrap());
        }
        nodes
    }

    /// Lets time pass. Meanwhile, processes die that were told to die in a write.
    pub async fn wait(&mut self, time: Duration) {
        let over = sleep(time);
        tokio::pin!(over);
        loop {
            tokio::select! {
                biased;
                Some(died) = self.world.dying.recv() => self.world.kill_dying(died).await,
                Some(outdated) = self.world.outdated.recv() => self.world.restart_outdated(outdated).await,
                () = &mut over => return,
            }
            self.context.update_accesses(self.world);
        }
    }

    /// Injects or ends a random fault.
    pub async fn inject_fault(&mut self) {
        let faults = &self.plan.faults;
        let fault = faults[usize::try_from(self.world.entropy.below(faults.len() as u64)).unwrap()];
        self.world.add_note(format!("fault: {fault:?}"));
        self.world.record.borrow_mut().counts.add("faults");
        let node = self.world.any_node();
        match fault {
            Fault::Crash => self.world.kill(node).await,
            Fault::CrashInAWrite => {
                let point = [Point::Before, Point::Unsynced, Point::After][usize::try_from(self.below(3)).unwrap()];
                let writes = 1 + self.below(6);
                self.world.disks[&node].die_at(writes, point);
            }
            Fault::Revive => self.revive_all().await,
            Fault::Rolling => self.rolling_restart().await,
            Fault::AllAtOnce => self.crash_all().await,
            Fault::Pause => {
                let paused = self.below(2) == 0;
                self.world.pause(node, paused);
            }
            Fault::SecondProcess => self.second_process(node).await,
            Fault::NetworkQuality => {
                let network_quality = NetworkQuality {
                    lost_percent: self.below(31),
                    doubled_percent: self.below(20),
                    delay_max: Duration::from_millis(1) + self.ms(self.plan.delay_ms_max),
                };
                self.world.set(Set::NetworkQuality(network_quality)).await;
            }
            Fault::Partition | Fault::OneWay | Fault::Bridge | Fault::Ring => self.cut(fault).await,
            Fault::Clog => self.clog().await,
            Fault::Flush => {
                self.clogged.clear();
                self.world.set(Set::Clogged(BTreeSet::new())).await;
            }
            Fault::HealNetwork => self.heal_network().await,
            Fault::SlowDisk => {
                let delay_max = Duration::from_millis(1) + self.ms(400);
                self.world.disks[&node].set_health(DiskHealth { delay_max, ..DiskHealth::GOOD });
            }
            Fault::BadDisk => {
                let delay_max = Duration::from_millis(1) + self.ms(30);
                let (fails_permille, unknown_permille) = (self.below(60), self.below(100));
                self.world.disks[&node].set_health(DiskHealth { delay_max, fails_permille, unknown_permille });
            }
            Fault::RepairDisks => {
                for disk in self.world.disks.values() {
                    disk.set_health(DiskHealth::GOOD);
                }
            }
            Fault::FlippedByte => self.flip(node),
            Fault::StoreGoneBack => self.roll_back_store(node).await,
            Fault::StoreLost => self.lose_store(node).await,
            Fault::StoreReplaced => self.replace_stores().await,
            Fault::NodeAdded if self.plan.leaves && self.below(2) == 0 => self.remove_node().await,
            Fault::NodeAdded => self.add_node().await,
            Fault::VotersNamed => self.name_voters().await,
            Fault::ClocksJump => {
                let jumped = 500_000_000 + self.below(1_000_000_000);
                self.context.clocks_off_ms.set(jumped);
                self.world.record.borrow_mut().counts.add("jumps of the clients' clocks");
            }
        }
        self.context.update_accesses(self.world);
    }

    /// Starts some or all of the nodes that do not run.
    async fn revive_all(&mut self) {
        for node in self.shuffled() {
            if self.below(4) > 0 {
                self.restart_if_stopped(node).await;
                self.world.pause(node, false);
                self.world.try_to_revive(node).await;
            }
        }
    }

    /// Ends a process that has halted, as an operator does before starting the node again. A process that was replaced
    /// by another one goes on.
    async fn restart_if_stopped(&mut self, node: NodeId) {
        if self.world.is_running(node) && !self.world.alive().contains(&node) {
            self.world.kill(node).await;
        }
    }

    async fn rolling_restart(&mut self) {
        for node in self.shuffled() {
            self.world.kill(node).await;
            let pause = self.ms(300);
            self.wait(pause).await;
            self.world.try_to_revive(node).await;
            let pause = self.ms(300);
            self.wait(pause).await;
        }
        self.world.record.borrow_mut().counts.add("rolling restarts");
    }

    async fn crash_all(&mut self) {
        for node in self.shuffled() {
            self.world.kill(node).await;
        }
        self.context.update_accesses(self.world);
        let pause = self.ms(500);
        self.wait(pause).await;
        for node in self.shuffled() {
            self.world.try_to_revive(node).await;
        }
        self.world.record.borrow_mut().counts.add("crashes of all nodes at once");
    }

    /// Starts a second process of a node, which takes over its store. Some peers stay connected to the first process
    /// for a while.
    async fn second_process(&mut self, node: NodeId) {
        // In half of the cases, the second process starts while the first one has a write in flight. That is the
        // critical moment.
        if self.below(2) == 0 {
            for _ in 0..500 {
                if self.world.disks[&node].is_being_written() {
                    break;
                }
                self.wait(Duration::from_micros(500)).await;
            }
        }
        self.world.start_second_process(node).await;
        self.context.update_accesses(self.world);
        let pause = self.ms(1_500);
        self.wait(pause).await;
        for peer in self.shuffled().into_iter().filter(|peer| *peer != node) {
            self.world.set(Set::Reconnect { peer, node }).await;
        }
        if self.below(2) == 0 {
            self.world.kill_replaced(node).await;
        }
    }

    /// Partitions the network in the shape that `fault` names.
    pub async fn cut(&mut self, fault: Fault) {
        let nodes = self.shuffled();
        if nodes.len() < 2 {
            return;
        }
        let half = 1 + usize::try_from(self.below(nodes.len() as u64 - 1)).unwrap();
        let side = |index: usize| index < half;
        let ways = (0..nodes.len()).flat_map(|a| (0..nodes.len()).map(move |b| (a, b))).filter(|(a, b)| a != b);
        let is_cut = |(a, b): &(usize, usize)| match fault {
            Fault::Partition => side(*a) != side(*b),
            Fault::OneWay => side(*a) && !side(*b),
            // The first node is connected to all others, which are split into two halves.
            Fault::Bridge => *a != 0 && *b != 0 && (*a % 2 == 0) != (*b % 2 == 0),
            // Each node receives messages only from the one before it.
            _ => *b != (*a + 1) % nodes.len(),
        };
        self.cut = ways.filter(is_cut).map(|(a, b)| (nodes[a], nodes[b])).collect();
        self.world.record.borrow_mut().counts.add(match fault {
            Fault::Partition => "partitions: in two",
            Fault::OneWay => "partitions: one way",
            Fault::Bridge => "partitions: bridged",
            _ => "partitions: ring",
        });
        self.world.set(Set::Cut(self.cut.clone())).await;
    }

    async fn clog(&mut self) {
        let nodes = self.shuffled();
        self.clogged.insert((nodes[0], nodes[1]));
        if self.below(2) == 0 {
            self.clogged.insert((nodes[1], nodes[0]));
        }
        self.world.record.borrow_mut().counts.add("links clogged");
        self.world.set(Set::Clogged(self.clogged.clone())).await;
    }

    pub async fn heal_network(&mut self) {
        (self.cut, self.clogged) = (BTreeSet::new(), BTreeSet::new());
        self.world.set(Set::Cut(BTreeSet::new())).await;
        self.world.set(Set::Clogged(BTreeSet::new())).await;
        self.world.set(Set::NetworkQuality(NetworkQuality::CALM)).await;
    }

    /// Flips a byte in the store of a node, and allows its process to halt because of that.
    fn flip(&mut self, node: NodeId) {
        if self.world.disks[&node].flip(&mut self.world.entropy) {
            self.world.excuse(node, Excuse::Damaged);
            self.world.record.borrow_mut().counts.add("bytes flipped");
        }
    }

    /// Replaces the store of a node with an older copy, and checks that the node notices (R13).
    ///
    /// The node must stop if a connected peer knows of newer entries or blocks. Until then, no round reaches the node.
    /// At the end, the newest store is restored.
    async fn roll_back_store(&mut self, node: NodeId) {
        let Some((owner, copy)) = self.copy.take() else {
            let lost = self.world.record.borrow().exempt.destroyed.contains(&node);
            if !lost && !self.world.disks[&node].is_damaged() {
                self.copy = Some((node, self.world.disks[&node].image()));
            }
            return;
        };
        self.world.kill_replaced(owner).await;
        self.world.kill(owner).await;
        let newest = self.world.disks[&owner].image();
        if self.world.disks[&owner].is_damaged() || SimDisk::write_number(&copy) >= SimDisk::write_number(&newest) {
            return;
        }
        let height = self.world.record.borrow().heads.get(&owner).map_or(Height(0), |head| head.height);
        self.world.set(Set::NoRounds(BTreeMap::from([(owner, height)]))).await;
        self.world.disks[&owner].restore(copy);
        {
            let mut record = self.world.record.borrow_mut();
            record.rolled_back.insert(owner);
            record.fetching.retain(|(node, _)| *node != owner);
        }
        self.context.update_accesses(self.world);
        self.world.try_to_revive(owner).await;
        self.wait(Duration::from_millis(1_500)).await;
        let noticed = self.world.with_observed(owner, |seen| seen.halted).unwrap_or_default();
        {
            let mut record = self.world.record.borrow_mut();
            let witnessed = record.witnessed.remove(&owner);
            record.report(properties::r13_a_rolled_back_store_is_noticed(owner, witnessed, noticed));
            record.counts.add(match noticed {
                true => "stores gone back, noticed",
                false => "stores gone back, nobody there who knew",
            });
        }
        self.world.kill(owner).await;
        self.world.record.borrow_mut().rolled_back.remove(&owner);
        self.world.disks[&owner].restore(newest);
        // Peers know the epoch of the process that ran on the older copy. Without this, they would also stop the next
        // process, on the newest store.
        self.world.disks[&owner].raise_epoch();
        self.world.set(Set::NoRounds(BTreeMap::new())).await;
    }

    /// In one of three calls, empties the store of a node and restarts the node, if a majority of the stores is left.
    async fn lose_store(&mut self, node: NodeId) {
        let lost = self.world.record.borrow().emptied.len();
        let spare = match self.plan.voter_counts {
            [] => self.world.genesis.nodes().len() - self.world.genesis.majority(),
            _ => 1,
        };
        if lost >= spare || self.below(3) > 0 {
            return;
        }
        self.destroy(node).await;
        self.world.try_to_revive(node).await;
    }

    /// Readmits nodes that have lost their stores, as an operator does, if that is possible now. Their processes
    /// restart automatically.
    pub async fn replace_stores(&mut self) {
        let mut lost = self.world.record.borrow().exempt.destroyed.clone();
        lost.retain(|node| self.leaves.is_none_or(|(gone, _)| gone != *node));
        for node in lost {
            let command = {
                let record = self.world.record.borrow();
                let store = |node: &NodeId| Some((*node, properties::incarnation(&record, *node)?));
                let others = record.genesis.nodes().iter().filter(|other| !record.emptied.contains(*other));
                let Some((_, incarnation)) = store(&node) else { continue };
                if !record.is_out(node) {
                    continue;
                }
                AdminCommand::Store { node, incarnation, known: others.filter_map(store).collect() }
            };
            let agents: Vec<_> = self.world.alive().into_iter().filter(|agent| *agent != node).collect();
            // Two operators may send the command at the same time.
            for agent in agents.into_iter().take(2).filter_map(|agent| self.world.node(agent)) {
                let command = command.clone();
                tokio::task::spawn_local(async move { agent.change(command, Duration::from_secs(4)).await });
            }
            let time_limit = Duration::from_millis(500) + self.ms(2_000);
            self.wait(time_limit).await;
            if !self.world.record.borrow().is_out(node) {
                self.world.record.borrow_mut().counts.add("stores replaced");
                self.world.kill(node).await;
                if self.below(3) == 0 {
                    self.start_on_old_store(node).await;
                }
                self.world.try_to_revive(node).await;
                self.context.update_accesses(self.world);
            }
        }
    }

    /// Starts a node that is not in the bank yet, and adds it, if that is possible now. If the chain's
    /// format level is not the newest, this call only raises it, and a later call adds the node.
    async fn add_node(&mut self) {
        let belongs = |world: &World, node| world.record.borrow().chain.tip().watermarks().contains_key(&node);
        let late = self.plan.late.iter().map(|name| name.parse::<NodeId>().unwrap());
        let Some(node) = late.into_iter().find(|node| !belongs(self.world, *node)) else { return };
        if !self.world.disks.contains_key(&node) {
            self.world.start_new_node(node).await;
            let pause = self.ms(300);
            self.wait(pause).await;
        }
        let known = |world: &World, node| properties::incarnation(&world.record.borrow(), node);
        let Some(incarnation) = known(self.world, node) else { return };
        let others: Vec<_> = self.world.nodes().into_iter().filter(|other| belongs(self.world, *other)).collect();
        let sound = |node: &NodeId| !self.world.record.borrow().emptied.contains(node);
        let stores = others.iter().copied().filter(sound).filter_map(|node| Some((node, known(self.world, node)?)));
        let is_newest_level = self.world.record.borrow().chain.tip().level() == LEVEL_NEWEST;
        let command = match is_newest_level {
            true => Change::Add(Addition::new(node, incarnation, stores.collect()).at(address_for_block(self.world))),
            false => Change::Level(LEVEL_NEWEST),
        };
        // Two operators may send the command at the same time.
        for agent in others.into_iter().filter_map(|agent| self.world.node(agent)).take(2) {
            let command = command.clone();
            tokio::task::spawn_local(async move { agent.propose(command, Duration::from_secs(4)).await });
        }
        let time_limit = self.ms(3_000);
        self.wait(time_limit).await;
        if belongs(self.world, node) {
            self.world.record.borrow_mut().counts.add("nodes added");
        }
    }

    /// Restarts all processes that have halted.
    ///
    /// A node with a new store halts if it meets a peer that is behind and only knows the former store. The program
    /// then restarts when another such peer connects, which may happen once for each node that was added since.
    pub async fn restart_halted(&mut self) {
        for node in self.world.nodes() {
            if !self.world.record.borrow().is_out(node) {
                self.restart_if_stopped(node).await;
                self.world.try_to_revive(node).await;
                // The restart may have torn a write. The first start has then reported that, and the store is repaired.
                self.world.try_to_revive(node).await;
            }
        }
        self.context.update_accesses(self.world);
        self.wait(Duration::from_secs(3)).await;
    }

    /// Switches a node off for good, and removes it from the bank, if that is possible now.
    async fn remove_node(&mut self) {
        let (gone, heir) = match self.leaves {
            Some(leaves) => leaves,
            None => {
                let founders: Vec<_> = self.world.genesis.nodes().iter().copied().collect();
                let index = usize::try_from(self.below(founders.len() as u64)).unwrap();
                let leaves = (founders[index], founders[(index + 1) % founders.len()]);
                self.destroy(leaves.0).await;
                *self.leaves.insert(leaves)
            }
        };
        let has_left = |world: &World| world.record.borrow().chain.tip().members().heirs().contains_key(&gone);
        if has_left(self.world) {
            return;
        }
        let is_newest_level = self.world.record.borrow().chain.tip().level() == LEVEL_NEWEST;
        let command = match is_newest_level {
            true => AdminCommand::Leave { node: gone, heir, known: BTreeMap::new() },
            false => AdminCommand::Level(LEVEL_NEWEST),
        };
        let agents = self.world.alive().into_iter().filter(|agent| *agent != gone);
        for agent in agents.filter_map(|agent| self.world.node(agent)).take(2) {
            let command = command.clone();
            tokio::task::spawn_local(async move { agent.change(command, Duration::from_secs(4)).await });
        }
        let time_limit = self.ms(3_000);
        self.wait(time_limit).await;
        if has_left(self.world) {
            self.world.record.borrow_mut().counts.add("nodes that left");
        }
    }

    /// Starts the node that has left, with its old store. It must learn that it has left, and decide nothing (R18).
    pub async fn restart_removed_node(&mut self) {
        let Some((gone, _)) = self.leaves else { return };
        let Some(old) = self.lost.remove(&gone) else { return };
        self.world.kill(gone).await;
        let newest = self.world.disks[&gone].image();
        self.world.disks[&gone].restore(old);
        self.world.record.borrow_mut().rolled_back.insert(gone);
        self.world.try_to_revive(gone).await;
        self.wait(Duration::from_secs(8)).await;
        let is_ready = self.world.with_observed(gone, |seen| seen.ready && !seen.halted).unwrap_or_default();
        if is_ready {
            self.world.fail(&format!("R18: {gone} has left, and serves clients"));
        }
        self.world.record.borrow_mut().counts.add("nodes that had left and came back");
        self.world.kill(gone).await;
        self.world.record.borrow_mut().rolled_back.remove(&gone);
        self.world.disks[&gone].restore(newest);
    }

    /// Repeats the commands until all planned nodes are added, the leaving node has left, and every process knows of
    /// it.
    pub async fn add_all(&mut self) {
        for _ in 0..60 {
            self.add_node().await;
            if self.plan.leaves {
                self.remove_node().await;
            }
            self.wait(Duration::from_millis(500)).await;
            let bank = self.world.record.borrow().chain.tip().clone();
            let belongs = |name: &&str| bank.watermarks().contains_key(&name.parse::<NodeId>().unwrap());
            let has_left = bank.members().heirs().is_empty() != self.plan.leaves;
            let is_done = has_left && self.plan.late.iter().all(belongs) && self.all_know_last_change();
            if is_done {
                return self.wait(Duration::from_secs(1)).await;
            }
        }
        self.world.fail("liveness: after healing not all nodes can be added");
    }

    /// Restarts the nodes that are catching up at each change of the bank, until they have passed the last one.
    pub async fn let_all_pass_last_change(&mut self) {
        for _ in 0..60 {
            if self.all_know_last_change() {
                return;
            }
            self.wait(Duration::from_millis(500)).await;
        }
        self.world.fail("liveness: after healing not all nodes reach the last change of the bank");
    }

    fn all_know_last_change(&self) -> bool {
        let changed = self.world.record.borrow().chain.tip().members().changed();
        let knows = |node: &NodeId| self.world.with_observed(*node, |seen| seen.height >= changed).unwrap_or(true);
        self.world.alive().iter().all(knows)
    }

    /// Starts a node on its old store, which was taken for lost, after a new store has replaced it.
    ///
    /// No other node settles what that process approves. The process stops when it meets a peer that knows of the new
    /// store.
    async fn start_on_old_store(&mut self, node: NodeId) {
        let Some(old) = self.lost.remove(&node) else { return };
        if self.world.disks[&node].is_damaged() {
            return;
        }

        let newest = self.world.disks[&node].image();
        self.world.disks[&node].restore(old);
        self.world.record.borrow_mut().rolled_back.insert(node);
        self.context.update_accesses(self.world);
        self.world.try_to_revive(node).await;
        self.wait(Duration::from_millis(1_500)).await;
        let noticed = self.world.with_observed(node, |seen| seen.halted).unwrap_or_default();
        self.world.kill(node).await;
        {
            let mut record = self.world.record.borrow_mut();
            record.rolled_back.remove(&node);
            record.counts.add(match noticed {
                true => "old stores found again, noticed",
                false => "old stores found again, nobody there who knew",
            });
        }
        self.world.disks[&node].restore(newest);
    }

    /// Crashes a node and empties its store. Keeps a copy of an undamaged store, which may be found again later.
    pub async fn destroy(&mut self, node: NodeId) {
        self.world.kill_replaced(node).await;
        self.world.kill(node).await;
        self.lost.remove(&node);
        if !self.world.disks[&node].is_damaged() {
            self.lost.insert(node, self.world.disks[&node].image());
        }
        self.world.disks[&node].empty();
        let mut record = self.world.record.borrow_mut();
        record.counts.add("stores lost");
        record.lost_store(node);
        drop(record);
        if self.copy.as_ref().is_some_and(|(owner, _)| *owner == node) {
            self.copy = None;
        }
    }

    /// Destroys a majority of the stores while the other nodes are down, and restarts the nodes on empty stores.
    ///
    /// These nodes must neither vote nor approve, because two of them could begin a second history. Only then do the
    /// other nodes return.
    pub async fn disaster(&mut self) {
        self.heal_network().await;
        let majority = self.world.genesis.majority();
        let mut nodes = self.shuffled();
        // Nodes whose store is already lost are part of that majority, so that the other nodes still know the history.
        nodes.sort_by_key(|node| !self.world.record.borrow().emptied.contains(node));
        let (losing, knowing) = nodes.split_at(majority);
        for node in knowing {
            self.world.kill_replaced(*node).await;
            self.world.kill(*node).await;
        }
        for node in losing {
            self.destroy(*node).await;
        }
        for _ in 0..2 {
            for node in losing {
                self.world.try_to_revive(*node).await;
            }
            self.context.update_accesses(self.world);
            self.wait(Duration::from_secs(4)).await;
            for node in losing {
                self.world.kill(*node).await;
            }
        }
        self.world.record.borrow_mut().counts.add("majorities of stores lost");
        for node in nodes {
            self.world.try_to_revive(node).await;
        }
        self.context.update_accesses(self.world);
    }

    /// Ends all faults, and starts every node that has a store.
    pub async fn heal(&mut self) {
        self.heal_network().await;
        self.world.set(Set::NoRounds(BTreeMap::new())).await;
        self.world.add_note("everything is mended".to_owned());
        let nodes = self.world.nodes();
        for node in &nodes {
            for peer in &nodes {
                self.world.set(Set::Reconnect { peer: *peer, node: *node }).await;
            }
            let disk = self.world.disks[node].clone();
            disk.set_health(DiskHealth::GOOD);
            disk.die_at(u64::MAX, Point::After);
            self.world.pause(*node, false);
        }
        // This is long enough for a replaced process to check its store.
        self.wait(Duration::from_secs(6)).await;
        self.world.check_replaced_processes_halted().await;
        for node in nodes {
            // The next start must detect and report the damage that is left.
            if self.world.disks[&node].is_damaged() {
                self.world.kill(node).await;
                self.world.try_to_revive(node).await;
            }
            if !self.world.record.borrow().is_out(node) {
                self.restart_if_stopped(node).await;
                self.world.try_to_revive(node).await;
            }
        }
        self.context.update_accesses(self.world);
    }
}
