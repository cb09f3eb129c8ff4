//! The flag `--store` of `chain` and `log`, which read a store instead of asking its node.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::actors::shared::advice::store_error_lines;
use crate::cli::{CommandFailure, RedisLogin, check};
use crate::store::reader::StoreReader;
use crate::store::{ArchivedRedis, RedbStore, Store, StoreAddress, StoreError};
use crate::types::{NodeId, nodes_text};

/// The store to read, if any.
#[derive(Args)]
pub(in crate::cli::commands) struct StoreArgs {
    /// Read this store instead of asking a node: redb:DIR of a stopped node, or redis://HOST:PORT/DATABASE, rediss://
    /// (TLS) or unix:SOCKET, whose node may be running.
    #[arg(long, value_name = "STORE")]
    store: Option<StoreAddress>,
    /// The directory with the archive of a stopped node, if blocks were moved out of the Redis.
    #[arg(long, value_name = "DIR", requires = "store", hide_short_help = true)]
    archive: Option<PathBuf>,
    #[command(flatten)]
    redis: RedisLogin,
}

impl StoreArgs {
    /// Opens the store of `node`, or else the one with the longest chain. Returns `None` without `--store`.
    pub(in crate::cli::commands) fn open(self, node: Option<NodeId>) -> Result<Option<StoreReader>, CommandFailure> {
        let Some(address) = self.store else { return Ok(None) };
        let address = address.with_archive(self.archive).map_err(|error| CommandFailure::usage(error.to_string()))?;
        // Nothing is written, so it does not matter whether a Redis can lose writes.
        let address = self.redis.log_in(address.accept_unsafe()).map_err(CommandFailure::usage)?;

        let (nodes, longest) = match &address {
            StoreAddress::Redb(directory) => {
                let nodes: Vec<_> = check::files(directory)?.iter().filter_map(|file| node_of(file)).collect();
                let longest =
                    open_longest(&nodes, node, |node| RedbStore::inspect(&directory.join(format!("{node}.redb"))))?;
                (nodes, longest)
            }
            StoreAddress::Redis(redis) => {
                let nodes = check::redis_nodes(redis)?;
                let longest = open_longest(&nodes, node, |node| ArchivedRedis::look(redis, node))?;
                (nodes, longest)
            }
            StoreAddress::Memory => {
                return Err(CommandFailure::usage("A store in memory cannot be read. Omit --store to ask its node."));
            }
        };
        let Some(mut reader) = longest else {
            let message = format!("{address} has no store of that node. It has the stores of {}.", nodes_text(&nodes));
            return Err(CommandFailure { code: "unknown_node", ..CommandFailure::usage(message) });
        };

        let node = reader.node;
        reader.units().map_err(|error| read_failure(node, &error))?.make_current();
        Ok(Some(reader))
    }
}

fn node_of(file: &Path) -> Option<NodeId> {
    file.file_stem()?.to_str()?.parse().ok()
}

/// Opens the stores of these nodes, or only the `wanted` one, and returns the first with the longest chain.
fn open_longest<S: Store + 'static>(
    nodes: &[NodeId],
    wanted: Option<NodeId>,
    open: impl Fn(NodeId) -> Result<S, StoreError>,
) -> Result<Option<StoreReader>, CommandFailure> {
    let mut longest: Option<StoreReader> = None;
    for node in nodes.iter().copied().filter(|node| wanted.is_none_or(|wanted| wanted == *node)) {
        let reader = open(node).and_then(|store| StoreReader::open(Box::new(store)));
        let reader = reader.map_err(|error| read_failure(node, &error))?;
        if longest.as_ref().is_none_or(|longest| longest.height() < reader.height()) {
            longest = Some(reader);
        }
    }
    Ok(longest)
}

pub(in crate::cli::commands) fn read_failure(node: NodeId, error: &StoreError) -> CommandFailure {
    match error {
        StoreError::Locked { path } => CommandFailure::usage(format!(
            "{path} is in use by another process.\nOmit --store to ask the running node, or stop that node first."
        )),
        StoreError::Gap { archive: None, last, .. } => {
            CommandFailure::usage(format!("{error}.\nRedis still has the blocks from {} on.", last.next()))
        }
        _ => check::failure(&format!("the store of {node}"), error, store_error_lines(error)),
    }
}
