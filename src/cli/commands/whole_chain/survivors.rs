//! Opens the stores of nodes that are gone, for `paxbank restore --continue` and `paxbank members lost`.
//!
//! A [`Survivor`] is the content of such a store: its chain, its log and its last vote. An *archive* is a file with the
//! old blocks that a node has moved out of its Redis.

use std::path::PathBuf;
use std::sync::Arc;

use crate::actors::shared::advice::store_error_text;
use crate::cli::CommandFailure;
use crate::cli::check::{NO_MEMORY_STORE, failure, files, redis_nodes};
use crate::ledger::Block;
use crate::store::survivor::Survivor;
use crate::store::{ArchivedRedis, RedbStore, RedisAddress, Store, StoreAddress, StoreError};
use crate::types::NodeId;

/// A store that is open for reading, with its name for messages.
pub(in crate::cli::commands) struct OpenStore {
    pub(in crate::cli::commands) content: Survivor,
    name: String,
}

impl OpenStore {
    /// Opens all stores at an address. `archives` are directories with the archives of nodes whose stores are in a Redis.
    pub(in crate::cli::commands) fn all_at(
        address: StoreAddress,
        archives: &[PathBuf],
    ) -> Result<Vec<Self>, CommandFailure> {
        match address {
            StoreAddress::Redb(directory) => {
                let open = |file: &PathBuf| Self::new(file.display().to_string(), RedbStore::inspect(file));
                files(&directory)?.iter().map(open).collect()
            }
            StoreAddress::Redis(address) => {
                // Nothing is written, so it does not matter whether this Redis can lose writes.
                let address = RedisAddress { accept_unsafe: true, ..address };
                redis_nodes(&address)?.into_iter().map(|node| Self::in_redis(&address, node, archives)).collect()
            }
            StoreAddress::Memory => Err(CommandFailure::usage(NO_MEMORY_STORE)),
        }
    }

    fn in_redis(address: &RedisAddress, node: NodeId, archives: &[PathBuf]) -> Result<Self, CommandFailure> {
        let archive = archives.iter().find(|directory| directory.join(format!("{node}.archive")).exists());
        let archive = archive.or(address.archive.as_ref()).cloned();
        let store = ArchivedRedis::look(&RedisAddress { archive, ..address.clone() }, node);
        Self::new(format!("{address}, node {node}"), store)
    }

    fn new(name: String, store: Result<impl Store + 'static, StoreError>) -> Result<Self, CommandFailure> {
        let content = store.and_then(|store| Survivor::open(Box::new(store)));
        Ok(Self { content: content.map_err(|error| read_failure(&name, &error))?, name })
    }

    pub(in crate::cli::commands) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the next block of the chain, or `None` after the last one.
    pub(in crate::cli::commands) fn next_block(&mut self) -> Result<Option<Arc<Block>>, CommandFailure> {
        self.content.next_block().map_err(|error| read_failure(&self.name, &error))
    }
}

fn read_failure(name: &str, error: &StoreError) -> CommandFailure {
    let text = match error {
        StoreError::Corrupt { key, what } => format!("{key}: {what}; the store is damaged, and was left as it is"),
        StoreError::Unused => "the store is new and empty".to_owned(),
        StoreError::Locked { path } => format!("{path} is in use by another process; stop its node first"),
        _ => store_error_text(error),
    };
    failure(name, error, text)
}
