//! Starts a world from a restored chain.

use std::sync::Arc;

use paxos_banking::ledger::Block;
use paxos_banking::node::simulated::restore::load_chain;
use paxos_banking::store::RecoverOptions;
use paxos_banking::types::Incarnation;

use super::{Setup, World};

impl World {
    /// Like [`World::start_for_clients`], on new stores that have a restored chain (B1). Only the founders start.
    pub async fn start_restored(setup: Setup, blocks: &[Arc<Block>]) -> Self {
        let mut world = Self::new(setup, true);
        world.genesis = world.genesis.restored_as(blocks.last().unwrap().hash());
        for block in blocks {
            let mut record = world.record.borrow_mut();
            record.chain.append(block).unwrap();
            record.changes.add(block);
        }

        for me in world.nodes() {
            let options = RecoverOptions {
                me,
                genesis: world.genesis.clone(),
                token: 0,
                incarnation: Incarnation(world.entropy.number()),
                ids_remembered_max: world.limits.ids_remembered_max,
            };
            let mut store = world.record.borrow().disks[&me].open();
            load_chain(&mut store, options, blocks).await.unwrap();
        }
        world.start_nodes().await
    }
}
