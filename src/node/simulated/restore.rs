//! The steps of `paxbank restore --continue` and `paxbank node --restored`, for a simulation that has no files.

use std::sync::Arc;

use crate::ledger::restore::continuation::Continuation;
use crate::ledger::{Block, Genesis};
use crate::store::loader::ChainLoader;
use crate::store::{RecoverOptions, Store, StoreError};
use crate::types::entropy::Entropy;

/// Returns the chain that continues a backup, with the founders as its voters (B1).
///
/// # Panics
/// If the blocks are no chain of this genesis.
pub fn restored_chain(genesis: &Genesis, backup: &[Arc<Block>], now_ms: u64, entropy: Entropy) -> Vec<Arc<Block>> {
    let mut chain = Continuation::new(genesis, Vec::new());
    for block in backup {
        chain.advance(block).expect("the backup is a chain");
    }
    [backup, &chain.end(&[], genesis.nodes().clone(), now_ms, entropy).blocks].concat()
}

/// Creates a store with a restored chain.
///
/// # Errors
/// All of [`StoreError`].
pub async fn load_chain(
    store: &mut dyn Store,
    options: RecoverOptions,
    blocks: &[Arc<Block>],
) -> Result<(), StoreError> {
    let mut loader = ChainLoader::open(store, options).await?;
    for block in blocks {
        loader.add(block).await?;
    }
    Ok(())
}
