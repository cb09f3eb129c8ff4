//! Inspects a Redis without opening a store in it, for commands such as `paxbank doctor`.

use super::connection::{CallKind, RedisConnection};
use super::{PREFIXES, RedisAddress, RedisMemory, RedisStore};
use crate::store::StoreError;
use crate::types::NodeId;

impl RedisStore {
    /// Returns the error with which a node would refuse this Redis: all unsafe settings, with advice. Returns `None` if
    /// the Redis is safe.
    ///
    /// # Errors
    /// Like [`RedisStore::open`], if the server cannot be reached, or is unusable whatever its settings.
    pub fn fault(address: &RedisAddress) -> Result<Option<StoreError>, StoreError> {
        connect_despite_settings(address)?.fault(address)
    }

    /// Like [`RedisStore::fault`], with a separate error for each setting. Each contains the advice for all of them.
    ///
    /// # Errors
    /// Like [`RedisStore::fault`].
    pub fn faults(address: &RedisAddress) -> Result<Vec<StoreError>, StoreError> {
        let Some(StoreError::Unsafe { address, settings, fix }) = Self::fault(address)? else { return Ok(Vec::new()) };
        let single_error = |one| StoreError::Unsafe { address: address.clone(), settings: vec![one], fix: fix.clone() };
        Ok(settings.into_iter().map(single_error).collect())
    }

    /// Returns an error if the Redis has a file that it did not load at its start, and that contains a node's store.
    /// Ignores the nodes in `held`, whose stores are loaded.
    ///
    /// Finds such files only on the machine of the Redis, and only if this user can read its directory.
    ///
    /// # Errors
    /// [`StoreError::Untrusted`] with advice, and errors of [`RedisStore::fault`].
    pub fn check_unread(address: &RedisAddress, held: &[NodeId]) -> Result<(), StoreError> {
        connect_despite_settings(address)?.check_unloaded_files(address, None, held)
    }

    /// Returns the used memory of the Redis and its limit. A full Redis rejects writes.
    ///
    /// # Errors
    /// Like [`RedisStore::faults`].
    pub fn memory(address: &RedisAddress) -> Result<RedisMemory, StoreError> {
        connect_despite_settings(address)?.memory(address)
    }

    /// Returns the nodes that have keys in the Redis, ordered by name.
    ///
    /// # Errors
    /// Like [`RedisStore::open`].
    pub fn nodes(address: &RedisAddress) -> Result<Vec<NodeId>, StoreError> {
        let mut connection = connect_without_warning(address)?;
        let mut nodes = Vec::new();
        let mut cursor = "0".to_owned();
        loop {
            let mut scan = ::redis::cmd("SCAN");
            scan.arg(&cursor).arg("MATCH").arg("SERVER-*").arg("COUNT").arg(1_000);
            let (next, keys): (String, Vec<Vec<u8>>) =
                connection.query(scan).map_err(|error| CallKind::Read.failed(address, &error))?;
            let names = keys.iter().filter_map(|key| std::str::from_utf8(key).ok());
            let names = names.filter_map(|key| PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix)));
            // Other keys can have the same prefix.
            nodes.extend(names.filter_map(|name| name.parse::<NodeId>().ok()));
            if next == "0" {
                break;
            }
            cursor = next;
        }
        nodes.sort_unstable();
        nodes.dedup();
        Ok(nodes)
    }
}

/// Connects to a Redis even if its settings are unsafe.
pub(super) fn connect_despite_settings(address: &RedisAddress) -> Result<RedisConnection, StoreError> {
    connect_without_warning(&RedisAddress { accept_unsafe: true, ..address.clone() })
}

/// Connects to a Redis, and logs no warning about accepted unsafe settings.
fn connect_without_warning(address: &RedisAddress) -> Result<RedisConnection, StoreError> {
    let mut has_warned = true;
    RedisConnection::open(address, &mut has_warned)
}
