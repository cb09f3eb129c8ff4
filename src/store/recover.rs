//! Loads a node from its store, or creates the store if it is new.
//!
//! The loader trusts nothing: it verifies each checksum and hash, and names any missing record (R13).
//!
//! The *head* is the store's summary of its own content, against which the rest is checked. The *epoch* names the
//! process that owns the store. An account's *horizon* is the largest of its transfer ids that the node has forgotten.
//! A node's *watermark* is the seq of its last settled entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::horizons::Horizons;
use super::journal::{Head, Journal, StoredVote, creation_write};
use super::record::{self, Kind, LogBatch, Peer, RefusedBatch, StoreIdentity};
use super::replay::{ChainReplay, Replayed};
use super::{Store, StoreError, Stream, field};
use crate::ledger::effect::{Record, Slot};
use crate::ledger::{Bank, Block, Extras, Genesis, HomeStart, LEVEL_NEWEST, Memory, Operation};
use crate::paxos::SentBlock;
use crate::types::{Ballot, Epoch, Hash, Height, Incarnation, NodeId, Seq};

/// Bytes of a stream that are in memory at once while it is loaded.
pub(super) const CHUNK_BYTES: usize = 4 << 20;

/// The expected owner of a store, and the data for a new store.
#[derive(Clone, Debug)]
pub struct RecoverOptions {
    /// The node.
    pub me: NodeId,
    /// Its bank.
    pub genesis: Genesis,
    /// A random number from the start of the process. It distinguishes two processes that took the same epoch number.
    pub token: u64,
    /// A random number from the start of the process. Only used if the store is created now (R11).
    pub incarnation: Incarnation,
    /// Number of outcomes to remember for exactly-once (R10).
    pub ids_remembered_max: usize,
}

/// State of a node at its start.
#[derive(Debug)]
pub struct Recovered {
    /// True if the store was created by this call.
    pub fresh: bool,
    /// The epoch under which this process owns the store.
    pub epoch: Epoch,
    /// The incarnation of the store.
    pub incarnation: Incarnation,
    /// True if the node may vote and approve (R11).
    pub admitted: bool,
    /// The highest promise (R3).
    pub promise: Option<Ballot>,
    /// The vote for a block above the chain's height, if there is one.
    pub slot: Option<Slot>,
    /// Data from the last HELLO of each peer.
    pub peers: BTreeMap<NodeId, Peer>,
    /// The state of the ledger.
    pub home: HomeStart,
    /// Details of the entries in the log.
    pub extras: Extras,
    /// Turns the node's next records into writes.
    pub journal: Journal,
}

/// Takes a store over and loads it. Creates the store if it is empty.
///
/// # Errors
/// All of [`StoreError`]. If the error may be retried, the whole call can be repeated.
pub fn recover(store: &mut dyn Store, start: &RecoverOptions) -> Result<Recovered, StoreError> {
    // A process with a wrong address must not take the store from its owner, so this check comes before the epoch.
    check_owner(store, start.me, start.genesis.cluster())?;
    let epoch = store.take_epoch(start.token)?;
    let (mut stored, horizons) = read_fields(store)?;
    let fresh = horizons.len() == 0 && is_new(store, &stored)?;
    if fresh {
        let bank = start.genesis.cluster();
        let node = start.me;
        let incarnation = start.incarnation;
        let identity = StoreIdentity { bank, node, incarnation, made_for: LEVEL_NEWEST };
        store.write(&creation_write(&identity, &start.genesis, epoch))?;
        stored = store.fields()?;
    }
    let StoredFields { identity, head, slot, peers, horizons } = StoredFields::load_with(&stored, horizons)?;

    let mut memory = horizons.to_memory(start.ids_remembered_max);
    let mut raised = BTreeMap::new();
    let chain = ChainReplay::from_checkpoint(store, start, &head, &mut memory)?;
    let Replayed { bank, settled_at, saved, read_from, read_bytes } = chain.run(store, &head, &mut raised)?;
    load_refused(store, &head, &bank, &mut memory)?;
    let (log, extras) = load_log(store, &head)?;

    let mut journal = Journal::resume(start.me, epoch, head, peers.clone(), horizons);
    if !raised.is_empty() {
        // A smaller memory than before forgets more ids. Their horizons must be durable before any client sees them
        // (R10).
        let records = raised.into_iter().map(|(owner, id)| Record::Horizon { owner, id });
        store.write(&journal.write(records.collect()))?;
    }
    let head = journal.head();
    Ok(Recovered {
        fresh,
        epoch,
        incarnation: identity.incarnation,
        admitted: head.admitted,
        promise: head.promise,
        slot: slot.filter(|slot| slot.block.height() > head.height),
        peers,
        home: HomeStart { bank, log, memory, settled_at, saved, read_from, read_bytes },
        extras,
        journal,
    })
}

/// Returns the horizons of a store, and its other fields. There may be a million horizons, so each is decoded at once.
fn read_fields(store: &mut dyn Store) -> Result<(BTreeMap<String, Vec<u8>>, Horizons), StoreError> {
    let mut others = BTreeMap::new();
    let mut horizons = Horizons::default();
    store.for_each_field(&mut |name, bytes| {
        if !horizons.decode_field(name, bytes)? {
            others.insert(name.to_owned(), bytes.to_vec());
        }
        Ok(())
    })?;
    Ok((others, horizons))
}

/// Checks that a store is new or belongs to node `me` of this bank. Changes nothing.
///
/// # Errors
/// [`StoreError::OtherBank`] if it belongs to another node or bank, and any read error.
pub fn check_owner(store: &mut dyn Store, me: NodeId, bank: Hash) -> Result<(), StoreError> {
    let Some(bytes) = store.read_field(field::IDENTITY)? else { return Ok(()) };
    let found: StoreIdentity = record::decode(field::IDENTITY, Kind::Identity, &bytes)?;
    if found.node == me && found.bank == bank {
        return Ok(());
    }
    Err(StoreError::OtherBank {
        found_node: found.node,
        found_bank: found.bank,
        found_genesis: describe_genesis(store, found.bank),
        expected_node: me,
        expected_bank: bank,
    })
}

/// Describes the store's bank for an error message, because two hashes tell people little.
fn describe_genesis(store: &mut dyn Store, cluster: Hash) -> String {
    let first = store.read(Stream::Chain, 0, 0, 0).unwrap_or_default();
    let genesis = first
        .first()
        .and_then(|(id, bytes)| record::decode::<Genesis>(&Stream::Chain.key(*id), Kind::Genesis, bytes).ok());
    genesis.map_or_else(String::new, |genesis| {
        let nodes: Vec<_> = genesis.nodes().iter().map(NodeId::as_str).collect();
        let restored = if genesis.id() == cluster { "" } else { "; restored, so its nodes need --restored or --bank" };
        format!(" (nodes {}, opening total {}{restored})", nodes.join(", "), genesis.totals())
    })
}

/// Reads the blocks at heights `from..=to`, which this node must have: at least one, and about `bytes_max` bytes.
///
/// # Errors
/// [`StoreError::Corrupt`] with the key of the first block that is damaged, missing or misplaced.
pub fn read_blocks(
    store: &mut dyn Store,
    from: Height,
    to: Height,
    bytes_max: usize,
) -> Result<Vec<Arc<Block>>, StoreError> {
    let mut tip = None;
    read_chain(store, from, to, bytes_max, |id, bytes| {
        let block = decode_block(id, &bytes)?;
        if tip.replace(block.hash()).is_some_and(|parent| parent != block.parent()) {
            return Err(StoreError::corrupt(Stream::Chain.key(id), "it does not follow the previous block"));
        }
        Ok(Arc::new(block))
    })
}

/// Like [`read_blocks`], but returns the stored bytes. The receiving peer checks them.
///
/// # Errors
/// Like [`read_blocks`], without errors inside a block.
pub fn read_stored(
    store: &mut dyn Store,
    from: Height,
    to: Height,
    bytes_max: usize,
) -> Result<Vec<SentBlock>, StoreError> {
    read_chain(store, from, to, bytes_max, |id, bytes| {
        let bytes = record::block_bytes(&Stream::Chain.key(id), &bytes)?;
        Ok(SentBlock::Stored(Height(id), bytes.into()))
    })
}

/// Reads blocks from `from` on, and converts each with `decode`. A gap in the heights, or no block at all, is an error.
fn read_chain<T>(
    store: &mut dyn Store,
    from: Height,
    to: Height,
    bytes_max: usize,
    mut decode: impl FnMut(u64, Vec<u8>) -> Result<T, StoreError>,
) -> Result<Vec<T>, StoreError> {
    // The chain's first record is the genesis, which each node has from its configuration.
    let from = from.max(Height(1));
    if from > to {
        return Ok(Vec::new());
    }
    let mut blocks = Vec::new();
    for (id, bytes) in store.read(Stream::Chain, from.0, to.0, bytes_max)? {
        let expected = from.0 + blocks.len() as u64;
        if id != expected {
            return Err(StoreError::missing(Stream::Chain.key(expected)));
        }
        blocks.push(decode(id, bytes)?);
    }
    if blocks.is_empty() {
        return Err(StoreError::missing(Stream::Chain.key(from.0)));
    }
    Ok(blocks)
}

pub(super) fn decode_block(id: u64, bytes: &[u8]) -> Result<Block, StoreError> {
    let key = Stream::Chain.key(id);
    let block = record::decode_block(&key, bytes)?;
    if block.height() != Height(id) {
        return Err(StoreError::corrupt(key, format!("it contains the block of height {}", block.height())));
    }
    Ok(block)
}

/// Returns true if the store is completely empty.
///
/// If identity and head are missing but other data exists, the store is damaged, and must not be created again.
pub(super) fn is_new(store: &mut dyn Store, stored: &BTreeMap<String, Vec<u8>>) -> Result<bool, StoreError> {
    if stored.contains_key(field::IDENTITY) || stored.contains_key(field::HEAD) {
        return Ok(false);
    }
    let identity_missing =
        |key: &str| StoreError::corrupt(field::IDENTITY, format!("it is missing, although {key} exists"));
    if let Some(name) = stored.keys().find(|name| *name != field::EPOCH) {
        return Err(identity_missing(name));
    }
    for stream in Stream::ALL {
        if let Some((id, _)) = store.read(stream, 0, u64::MAX, 0)?.first() {
            return Err(identity_missing(&stream.key(*id)));
        }
    }
    Ok(true)
}

/// The decoded fields of a store. Their number matches the head.
pub(super) struct StoredFields {
    pub(super) identity: StoreIdentity,
    pub(super) head: Head,
    pub(super) slot: Option<Slot>,
    peers: BTreeMap<NodeId, Peer>,
    pub(super) horizons: Horizons,
}

impl StoredFields {
    pub(super) fn load(stored: &BTreeMap<String, Vec<u8>>) -> Result<Self, StoreError> {
        Self::load_with(stored, Horizons::default())
    }

    /// Like [`StoredFields::load`], if these horizons were taken out of the fields.
    fn load_with(stored: &BTreeMap<String, Vec<u8>>, horizons: Horizons) -> Result<Self, StoreError> {
        let get = |name: &str| stored.get(name).ok_or_else(|| StoreError::missing(name));
        let identity: StoreIdentity = record::decode(field::IDENTITY, Kind::Identity, get(field::IDENTITY)?)?;
        let head: Head = record::decode(field::HEAD, Kind::Head, get(field::HEAD)?)?;
        // A node has already checked the epoch when it took the store. An audit takes no epoch, so check it here.
        record::decode::<Epoch>(field::EPOCH, Kind::Epoch, get(field::EPOCH)?)?;
        let mut fields = Self { identity, head, slot: None, peers: BTreeMap::new(), horizons };
        for (name, bytes) in stored {
            fields.decode_field(name, bytes)?;
        }
        fields.check_complete()?;
        Ok(fields)
    }

    fn decode_field(&mut self, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
        let unknown = || StoreError::corrupt(name, "unknown field name");
        match name {
            field::EPOCH | field::IDENTITY | field::HEAD => {}
            field::SLOT => self.slot = Some(record::decode(name, Kind::Slot, bytes)?),
            _ => {
                if let Some(text) = name.strip_prefix(field::PEER) {
                    let node = text.parse().map_err(|_| unknown())?;
                    self.peers.insert(node, record::decode(name, Kind::Peer, bytes)?);
                } else if !self.horizons.decode_field(name, bytes)? {
                    return Err(unknown());
                }
            }
        }
        Ok(())
    }

    /// Checks that all fields exist that the head expects, and no others.
    fn check_complete(&self) -> Result<(), StoreError> {
        let counts = [
            (field::PEER, self.peers.len() as u64, self.head.peers),
            (field::HORIZON, self.horizons.len() as u64, self.head.horizons),
        ];
        for (prefix, found, expected) in counts {
            if found != expected {
                let what = format!("{found} of these fields exist, but {expected} were written");
                return Err(StoreError::corrupt(format!("{prefix}*"), what));
            }
        }
        match (&self.slot, &self.head.accepted) {
            (None, Some(_)) => Err(StoreError::missing(field::SLOT)),
            (slot, accepted) if slot.as_ref().map(StoredVote::of) != *accepted => {
                Err(StoreError::corrupt(field::SLOT, "it does not match the vote in the head record"))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the unsettled entries, which begin at the watermark + 1, and their details.
pub(super) fn load_log(store: &mut dyn Store, head: &Head) -> Result<(Vec<Operation>, Extras), StoreError> {
    let mut log = Vec::<Operation>::new();
    let mut log_extras = Extras::default();
    let mut next = head.log_first.0;
    for_each_record(store, Stream::Log, 0, |id, bytes| {
        let key = Stream::Log.key(id);
        if id < head.log_first.0 {
            return Err(untrimmed_error(key));
        }
        if id > head.log_last.0 {
            let what = format!("the head record lists entries only up to {}", head.log_last);
            return Err(StoreError::corrupt(key, what));
        }

        let LogBatch { first, operations, mut extras } = record::decode(&key, Kind::Log, bytes)?;
        let count = operations.len() as u64;
        if count == 0 || first.0.checked_add(count - 1) != Some(id) {
            let what = format!("its {count} entries, starting at {first}, do not end at this key");
            return Err(StoreError::corrupt(key, what));
        }

        // A block may have settled the beginning of the first remaining batch. Later batches are never split.
        let settled = if log.is_empty() { next.saturating_sub(first.0) } else { 0 };
        if first.0 + settled != next {
            return Err(StoreError::missing(Stream::Log.key(first.0.saturating_sub(1).max(next))));
        }
        if !extras.fits(first, operations.len()) {
            return Err(StoreError::corrupt(key, "its metadata does not match its entries"));
        }

        let settled = usize::try_from(settled).unwrap_or(usize::MAX);
        extras.drop_front(settled, Seq(next));
        log_extras.append(log.len(), operations.len().saturating_sub(settled), extras);
        log.extend(operations.into_iter().skip(settled));
        next = id + 1;
        Ok(())
    })?;

    // Records that are missing at the end leave no gap, so only the head reveals them (R13).
    if next != head.log_last.0.saturating_add(1) {
        return Err(StoreError::missing(Stream::Log.key(head.log_last.0)));
    }
    Ok((log, log_extras))
}

pub(super) fn load_refused(
    store: &mut dyn Store,
    head: &Head,
    bank: &Bank,
    memory: &mut Memory,
) -> Result<(), StoreError> {
    let mut next = head.refused_first;
    for_each_record(store, Stream::Refused, 0, |id, bytes| {
        let key = Stream::Refused.key(id);
        if id < head.refused_first {
            return Err(untrimmed_error(key));
        }
        if id != next {
            return Err(StoreError::missing(Stream::Refused.key(next)));
        }
        if id > head.refused_last {
            let what = format!("the head record lists records only up to {}", head.refused_last);
            return Err(StoreError::corrupt(key, what));
        }

        let RefusedBatch { refusals } = record::decode(&key, Kind::Refused, bytes)?;
        memory.load_record(id, &refusals, |account| bank.balance(account).is_some());
        next = id + 1;
        Ok(())
    })?;

    if next != head.refused_last.saturating_add(1) {
        return Err(StoreError::missing(Stream::Refused.key(next)));
    }
    memory.continue_records_at(next);
    Ok(())
}

/// Returns the error for a record that the head describes as trimmed.
pub(super) fn untrimmed_error(key: String) -> StoreError {
    StoreError::corrupt(key, "according to the head record it was trimmed")
}

/// Calls `each` for all records of a stream from an id on. Only a bounded part of them is in memory.
pub(super) fn for_each_record(
    store: &mut dyn Store,
    stream: Stream,
    from: u64,
    mut each: impl FnMut(u64, &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let mut next = Some(from);
    while let Some(from) = next {
        let records = store.read(stream, from, u64::MAX, CHUNK_BYTES)?;
        for (id, bytes) in &records {
            each(*id, bytes)?;
        }
        next = records.last().and_then(|(id, _)| id.checked_add(1));
    }
    Ok(())
}
