//! A store without a thread. A paused clock would not wait for a thread, and skip to the next timer.

use std::future::ready;
use std::sync::Arc;

use paxos_banking::ledger::Block;
use paxos_banking::paxos::{BlocksRequest, SentBlock};
use paxos_banking::store::{
    MemoryStore, Plan, RecoverOptions, Recovered, Store as _, StoreFuture, StoreHost, read_blocks, read_stored, recover,
};
use paxos_banking::types::Epoch;

/// A store in memory that completes each call at once.
pub struct InstantStore(pub MemoryStore);

impl StoreHost for InstantStore {
    fn recover(&mut self, options: RecoverOptions) -> StoreFuture<Recovered> {
        Box::pin(ready(recover(&mut self.0, &options)))
    }

    fn write(&mut self, plan: Arc<Plan>) -> StoreFuture<()> {
        Box::pin(ready(self.0.write(&plan.encode())))
    }

    fn check_epoch(&mut self, epoch: Epoch) -> StoreFuture<()> {
        Box::pin(ready(self.0.check_epoch(epoch)))
    }

    fn read_blocks(&mut self, request: BlocksRequest, bytes_max: usize) -> StoreFuture<Vec<Arc<Block>>> {
        Box::pin(ready(read_blocks(&mut self.0, request.from, request.to, bytes_max)))
    }

    fn read_stored(&mut self, request: BlocksRequest, bytes_max: usize) -> StoreFuture<Vec<SentBlock>> {
        Box::pin(ready(read_stored(&mut self.0, request.from, request.to, bytes_max)))
    }
}
