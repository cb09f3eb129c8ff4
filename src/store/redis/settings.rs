//! A copy of the settings that a shop has got from its voters. A replica has it, too, so a spare machine can serve
//! tills while offline (D4).
//!
//! The copy is no part of the store: the voters send all of it again.

use std::collections::BTreeMap;

use super::connection::CallKind;
use super::look::connect_despite_settings;
use super::{RedisAddress, RedisStore};
use crate::store::StoreError;
use crate::types::NodeId;

fn key(node: NodeId) -> String {
    format!("SERVER-SETTINGS-{node}")
}

impl RedisStore {
    /// Returns the texts that [`RedisStore::write_settings`] has stored, by their names.
    pub(crate) fn read_settings(address: &RedisAddress, node: NodeId) -> Result<BTreeMap<String, String>, StoreError> {
        let mut read = ::redis::cmd("HGETALL");
        read.arg(key(node));
        connect_despite_settings(address)?.query(read).map_err(|error| CallKind::Read.failed(address, &error))
    }

    /// Stores texts under their names, all in one step.
    pub(crate) fn write_settings(
        address: &RedisAddress,
        node: NodeId,
        texts: &[(&str, String)],
    ) -> Result<(), StoreError> {
        let mut write = ::redis::cmd("HSET");
        write.arg(key(node)).arg(texts);
        connect_despite_settings(address)?.query(write).map_err(|error| CallKind::Write.failed(address, &error))
    }
}
