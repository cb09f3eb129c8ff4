//! Verifies a store that no node is using. Does not take ownership of the store, and changes nothing.
//!
//! A start trusts the last checkpoint. An audit replays the whole chain from the genesis instead.

use std::collections::BTreeMap;

use super::record::{self, Kind, StoreIdentity};
use super::recover::{CHUNK_BYTES, RecoverOptions, StoredFields, is_new, load_log, load_refused, read_blocks};
use super::replay::{ChainReplay, Replayed};
use super::{Head, Store, StoreError, Stream};
use crate::ledger::lineage::may_descend_from;
use crate::ledger::{Extras, Genesis, HomeStart, LEVEL_WITH_RESTORES};
use crate::types::{Hash, Height, Incarnation, NodeId};

/// Content of a store that was read completely and found intact.
#[derive(Debug)]
pub struct Audit {
    /// The node that the store belongs to.
    pub node: NodeId,
    /// The bank it belongs to.
    pub genesis: Genesis,
    /// The state after the last block, and the unsettled log.
    pub home: HomeStart,
    /// Details of the entries in the log.
    pub extras: Extras,
    /// The hashes of all blocks, beginning with the genesis.
    pub hashes: Vec<Hash>,
    /// The incarnation of the store, which distinguishes it from other stores of the same node.
    pub incarnation: Incarnation,
}

/// Verifies each checksum, hash and entry of a store that no node is using.
///
/// # Errors
/// All of [`StoreError`]; [`StoreError::Corrupt`] names what is damaged or missing.
pub fn audit(store: &mut dyn Store) -> Result<Audit, StoreError> {
    let stored = store.fields()?;
    if is_new(store, &stored)? {
        return Err(StoreError::Unused);
    }
    let StoredFields { identity, head, horizons, .. } = StoredFields::load(&stored)?;
    let genesis = stored_genesis(store, &identity, &head)?;
    let StoreIdentity { node, incarnation, .. } = identity;
    let options = RecoverOptions { me: node, genesis, token: 0, incarnation, ids_remembered_max: usize::MAX };

    let mut memory = horizons.to_memory(usize::MAX);
    let chain = ChainReplay::from_genesis(store, &options, &head, &mut memory)?;
    let Replayed { bank, settled_at, saved, read_from, read_bytes } = chain.run(store, &head, &mut BTreeMap::new())?;
    load_refused(store, &head, &bank, &mut memory)?;
    let (log, extras) = load_log(store, &head)?;

    let mut hashes = vec![options.genesis.id()];
    while (hashes.len() as u64) <= head.height.0 {
        let next = Height(hashes.len() as u64);
        hashes.extend(read_blocks(store, next, head.height, CHUNK_BYTES)?.iter().map(|block| block.hash()));
    }

    Ok(Audit {
        node,
        genesis: options.genesis,
        home: HomeStart { bank, log, memory, settled_at, saved, read_from, read_bytes },
        extras,
        hashes,
        incarnation,
    })
}

/// Returns the genesis of a store, with the cluster id of its identity.
pub(super) fn stored_genesis(
    store: &mut dyn Store,
    identity: &StoreIdentity,
    head: &Head,
) -> Result<Genesis, StoreError> {
    let key = Stream::Chain.key(0);
    let first = store.read(Stream::Chain, 0, 0, 0)?;
    let (_, bytes) = first.first().ok_or_else(|| StoreError::missing(&*key))?;
    let genesis: Genesis = record::decode(&key, Kind::Genesis, bytes)?;
    // A restored bank keeps the genesis of the lost one, but has a new cluster id. Its stores either hold the block
    // that restored it, which needs format level 5, or are still catching up (B3).
    let may_be_restored =
        identity.made_for >= LEVEL_WITH_RESTORES && (head.level >= LEVEL_WITH_RESTORES || !head.admitted);
    if genesis.id() != identity.bank && !(may_be_restored && may_descend_from(identity.bank, genesis.id())) {
        return Err(StoreError::corrupt(key, "it does not match the genesis in the store's identity record"));
    }
    Ok(genesis.restored_as(identity.bank))
}
