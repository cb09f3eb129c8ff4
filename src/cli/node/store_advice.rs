//! Errors and warnings about the store with which a node starts.

use std::collections::BTreeSet;

use tracing::warn;

use super::origin::is_a_restore_apart;
use crate::actors::shared::advice::store_error_lines;
use crate::cli::CommandFailure;
use crate::cli::check::files;
use crate::store::{RedisStore, STORE_WAIT, StoreAddress, StoreError, patiently};
use crate::types::NodeId;

/// Adds the configured bank to an error about a store of another bank.
pub(super) fn add_configured_bank(
    failure: CommandFailure,
    error: &StoreError,
    configured_bank: &str,
) -> CommandFailure {
    let StoreError::OtherBank { found_bank, .. } = error else { return failure };
    let advice = match is_a_restore_apart(error) {
        true => format!(
            "A shop of a lost bank rejoins automatically if you start it with --bank {found_bank}. For any other node \
             of a lost bank, save those approvals with paxbank members lost"
        ),
        false => "Correct the settings, or pass a different --store if you want a new bank".to_owned(),
    };
    let message = format!(
        "{}. This node is configured for {configured_bank}. Keep the store, because it may have approvals that no \
         other node has. {advice}",
        failure.message
    );
    CommandFailure { message, ..failure }
}

/// Warns if the directory has stores of other nodes only. The node's name may be misspelt, and would get a new, empty
/// store.
pub(super) fn warn_of_another_store(address: &StoreAddress, id: NodeId) {
    let StoreAddress::Redb(directory) = address else { return };
    let files = files(directory).unwrap_or_default();
    let names: Vec<_> = files.iter().filter_map(|file| file.file_stem()?.to_str()).collect();
    if !names.is_empty() && !names.contains(&id.as_str()) {
        let directory = directory.display();
        let others = names.join(", ");
        warn!(
            "{directory} contains the store of {others}, but none of {id}, so a new, empty store is created there for \
             {id}"
        );
    }
}

/// Checks that starting `nodes` takes no store away from a running process. Files need no check, because they are locked.
///
/// # Errors
/// If the Redis is unreachable or unsafe, or if it has a store of one of these nodes and is in use.
pub async fn check_stores_are_free(store: &StoreAddress, nodes: &BTreeSet<NodeId>) -> Result<(), CommandFailure> {
    let StoreAddress::Redis(address) = store else { return Ok(()) };
    let stored = patiently(STORE_WAIT, || RedisStore::nodes(address)).await.map_err(|error| cannot_start(&error))?;
    let has_their_stores = stored.iter().any(|node| nodes.contains(node));
    if has_their_stores && RedisStore::is_in_use(address).await.map_err(|error| cannot_start(&error))? {
        return Err(CommandFailure::usage(format!(
            "{address} is in use by running nodes.\nStop them first, or pass another database number in --store."
        )));
    }
    Ok(())
}

pub(in crate::cli) fn cannot_start(error: &StoreError) -> CommandFailure {
    let text = store_error_lines(error);
    if error.is_damage() { CommandFailure::damage(text) } else { CommandFailure::usage(text) }
}
