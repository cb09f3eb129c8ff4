//! The format of stored values: a checksum, a version, a kind, and a MessagePack payload.
//!
//! The checksum also covers the key, so an intact record under a wrong key is detected as damage. All versions have the
//! same checksum at the same position. So a damaged version byte is detected as damage, and an intact record of a newer
//! version is reported as newer.
//!
//! `docs/internals/wire/storage.md` lists the bytes of each kind. `tests/checks/wire_golden` fails if they change: existing
//! stores would need a new version, and a reader for the old one.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Head, StoreError, field};
use crate::ledger::effect::Slot;
use crate::ledger::{
    Block, Checkpoint, Extras, Genesis, LEVEL_NEWEST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_LOGS_AHEAD,
    LEVEL_WITH_UNIT, Operation, RefusedRequest,
};
use crate::types::codec::{self, ValueWriter};
use crate::types::{Ballot, Hash, Hasher, Incarnation, NodeId, Seq, TransferId};

/// The first format of each kind of record. [`Kind::newest`] returns the newest one.
pub const VERSION: u8 = 1;

/// The newest format of write-ahead logs, which is part of their header. The first format uses BLAKE3 hashes in its
/// marks, which are the headers of its records.
pub const WAL_VERSION: u8 = 2;

/// The format of a [`WalState`] whose store keeps settled blocks in a separate file. Programs that only know blocks in
/// the database reject the store because of this number, before they change anything.
const BLOCKS_FILE_VERSION: u8 = 2;

/// The lowest format of a [`LogBatch`] that needs a higher level than the chain has (L12). Programs up to 0.4.0 would
/// put its entries into invalid blocks, so they must reject the store.
const LOG_AHEAD_VERSION: u8 = LEVEL_WITH_LOGS_AHEAD;

const CHECKSUM_BYTES: usize = 16;

/// Length of checksum, version and kind, which precede the payload.
pub(super) const HEADER_BYTES: usize = CHECKSUM_BYTES + 2;

/// Room for the small records, such as a horizon, of which a write may have hundreds.
const TYPICAL_RECORD_BYTES: usize = 64;

/// Type of a record. The numbers are part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// [`Genesis`](crate::ledger::Genesis), at the start of the chain.
    Genesis = 1,
    /// A [`Block`].
    Block = 2,
    /// A [`LogBatch`].
    Log = 3,
    /// A [`RefusedBatch`].
    Refused = 4,
    /// The [`Head`].
    Head = 5,
    /// The [`StoreIdentity`].
    Identity = 6,
    /// A [`Slot`].
    Slot = 7,
    /// A [`Peer`].
    Peer = 8,
    /// A [`Horizon`].
    Horizon = 9,
    /// An [`Epoch`](crate::types::Epoch).
    Epoch = 10,
    /// A [`WalState`].
    WalState = 11,
    /// A [`WalHeader`].
    WalHeader = 12,
    /// A [`Checkpoint`], or a piece of one.
    Checkpoint = 13,
}

impl Kind {
    /// Returns the newest format of this kind. The program reads all formats up to it.
    pub fn newest(self) -> u8 {
        match self {
            // The version is the format level that a reader must know. Older programs reject the store before they
            // change anything.
            Self::Genesis | Self::Block | Self::Log | Self::Head | Self::Slot | Self::Checkpoint | Self::Refused => {
                LEVEL_NEWEST
            }
            Self::WalState => BLOCKS_FILE_VERSION,
            Self::WalHeader => WAL_VERSION,
            Self::Identity | Self::Peer | Self::Horizon | Self::Epoch => VERSION,
        }
    }
}

/// Consecutive entries of this node's log from one write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogBatch {
    /// Seq of the first operation.
    pub first: Seq,
    /// The operations, in seq order, at least one.
    pub operations: Vec<Operation>,
    /// Details of the operations. The first format has none.
    #[serde(default, skip_serializing_if = "Extras::is_blank")]
    pub extras: Extras,
}

/// Refused requests from one write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedBatch {
    /// The refusals.
    pub refusals: Vec<RefusedRequest>,
}

/// The node and the bank that a store belongs to (R11).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreIdentity {
    /// The cluster id.
    pub bank: Hash,
    /// The node.
    pub node: NodeId,
    /// A random number from the store's creation.
    pub incarnation: Incarnation,
    /// The newest format level of the program that created the store, or 0 for releases up to 0.2.0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub made_for: u8,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero(level: &u8) -> bool {
    *level == 0
}

/// Data from the last HELLO of a peer (R11).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The incarnation of its store.
    pub incarnation: Incarnation,
    /// The newest version of the peer protocol that its program speaks, or 0 if release 0.3.0 or older wrote the record.
    #[serde(default, skip_serializing_if = "is_unknown")]
    pub newest: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_unknown(version: &u32) -> bool {
    *version == 0
}

/// The largest forgotten id of the account that the key names (R10).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Horizon {
    /// The id.
    pub id: TransferId,
}

/// State of an embedded store's database and its write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalState {
    /// A random number from the store's creation. It identifies the log, and is the key of the log's hashes.
    pub store: Hash,
    /// True if the store has a log. The database is incomplete without it.
    pub open: bool,
    /// Number of the last log record that is in the database.
    pub folded: u64,
}

impl WalState {
    /// The key of this record.
    pub const KEY: &str = "wal state";

    /// Encodes the state. `has_blocks_file` is true if settled blocks are in a separate file.
    pub(super) fn encode(&self, has_blocks_file: bool) -> Vec<u8> {
        let version = if has_blocks_file { BLOCKS_FILE_VERSION } else { VERSION };
        encode_as(Self::KEY, version, Kind::WalState, |bytes| codec::encode_into(bytes, self))
    }

    /// Decodes the state from any format.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        decode(Self::KEY, Kind::WalState, bytes)
    }
}

/// Length of the file of settled blocks, as stored in the database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlocksFileEnd {
    /// The height of the last block, or 0 if there is none and the file is not needed.
    pub height: u64,
    /// The byte at which the last block begins.
    pub last: u64,
    /// The byte at which the file ends. Bytes after it were never committed.
    pub end: u64,
}

impl BlocksFileEnd {
    /// The key of this record, which has the same kind as a [`WalState`].
    pub const KEY: &str = "settled";
}

/// The first page of a file of settled blocks. The record has the same kind as a [`WalHeader`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlocksHeader {
    /// The store that the file belongs to.
    pub store: Hash,
}

impl BlocksHeader {
    /// The key of this record.
    pub const KEY: &str = "blocks header";
}

/// The first page of a write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalHeader {
    /// The store that the log belongs to.
    pub store: Hash,
    /// Number of 4 KiB pages in each half of the log.
    pub half_pages: u64,
}

impl WalHeader {
    /// The key of this record.
    pub const KEY: &str = "wal header";

    /// Encodes the header.
    pub fn encode(&self) -> Vec<u8> {
        encode_as(Self::KEY, WAL_VERSION, Kind::WalHeader, |bytes| codec::encode_into(bytes, self))
    }

    /// Decodes a header. Returns the format of the log, and the header.
    ///
    /// # Errors
    /// Like [`decode`].
    pub fn decode(bytes: &[u8]) -> Result<(u8, Self), StoreError> {
        let (version, payload) = version_and_payload(Self::KEY, Kind::WalHeader, bytes)?;
        let header = codec::decode(payload).map_err(|error| StoreError::corrupt(Self::KEY, error.to_string()))?;
        Ok((version, header))
    }
}

/// Encodes a record in the first format.
///
/// Records with several formats have functions of their own: [`block`], [`genesis`], [`slot`], [`log`], [`refused`],
/// [`head`] and [`checkpoint`].
///
/// # Panics
/// If MessagePack cannot represent the type. This is a bug in the program, and its first test finds it.
pub fn encode<T: Serialize>(key: &str, kind: Kind, payload: &T) -> Vec<u8> {
    encode_as(key, VERSION, kind, |bytes| codec::encode_into(bytes, payload))
}

/// Encodes a block. Reuses the bytes of the block if they exist.
pub fn block(key: &str, block: &Block) -> Vec<u8> {
    encode_as(key, block.read_up_to(), Kind::Block, |bytes| bytes.extend_from_slice(block.bytes()))
}

/// Encodes the genesis of a bank.
pub fn genesis(key: &str, genesis: &Genesis) -> Vec<u8> {
    encode_as(key, genesis.level(), Kind::Genesis, |bytes| codec::encode_into(bytes, genesis))
}

/// Encodes refusals.
pub fn refused(key: &str, batch: &RefusedBatch) -> Vec<u8> {
    let is_extended = batch.refusals.iter().any(|refusal| refusal.action.is_extended());
    let version = if is_extended { LEVEL_WITH_EXTENDED_NAMES } else { VERSION };
    encode_as(key, version, Kind::Refused, |bytes| codec::encode_into(bytes, batch))
}

/// Encodes a head.
pub fn head(head: &Head) -> Vec<u8> {
    encode_as(field::HEAD, head.level, Kind::Head, |bytes| codec::encode_into(bytes, head))
}

/// Encodes a piece of a checkpoint.
pub fn checkpoint(key: &str, piece: &Checkpoint) -> Vec<u8> {
    encode_as(key, piece.at.level, Kind::Checkpoint, |bytes| codec::encode_into(bytes, piece))
}

/// Encodes a [`LogBatch`]. The operations stay in the groups in which they arrived, and are not copied.
pub fn log(key: &str, first: Seq, groups: &[Vec<Operation>], extras: &Extras) -> Vec<u8> {
    log_as(key, log_level(groups, extras), first, groups, extras)
}

/// Returns true if a [`LogBatch`] needs a higher level than the chain has, and its format would not stop release 0.4.0.
pub(super) fn is_log_ahead(groups: &[Vec<Operation>], extras: &Extras, chain: u8) -> bool {
    // This guard spares nearly all writes the look at each entry.
    if chain >= LEVEL_WITH_UNIT || extras.is_blank() {
        return false;
    }
    let needed = log_level(groups, extras);
    chain < needed && needed < LOG_AHEAD_VERSION
}

/// Encodes a [`LogBatch`] for which [`is_log_ahead`] is true.
pub(super) fn log_ahead(key: &str, first: Seq, groups: &[Vec<Operation>], extras: &Extras) -> Vec<u8> {
    log_as(key, LOG_AHEAD_VERSION, first, groups, extras)
}

/// Returns the format level that a reader of these entries must know.
fn log_level(groups: &[Vec<Operation>], extras: &Extras) -> u8 {
    groups.iter().flatten().map(|operation| operation.action.level()).fold(extras.level(), u8::max)
}

fn log_as(key: &str, version: u8, first: Seq, groups: &[Vec<Operation>], extras: &Extras) -> Vec<u8> {
    encode_as(key, version, Kind::Log, |bytes| {
        let mut to = ValueWriter(bytes);
        to.begin(if extras.is_blank() { 2 } else { 3 }).name("first").number(first.0);
        Operation::write_all(groups, to.name("operations"));
        if !extras.is_blank() {
            to.name("extras").value(extras);
        }
    })
}

/// Encodes a vote. Its block has the same bytes as in the chain.
pub fn slot(key: &str, slot: &Slot) -> Vec<u8> {
    /// The fields of a [`Slot`], without the content of the block.
    #[derive(Serialize)]
    struct Beginning {
        ballot: Ballot,
        block: (),
    }
    encode_as(key, slot.block.read_up_to(), Kind::Slot, |bytes| {
        codec::encode_into(bytes, &Beginning { ballot: slot.ballot, block: () });
        // Replace the encoded `()`, which is one byte, by the block.
        bytes.pop();
        bytes.extend_from_slice(slot.block.bytes());
    })
}

fn encode_as(key: &str, version: u8, kind: Kind, payload: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(TYPICAL_RECORD_BYTES);
    bytes.resize(HEADER_BYTES, 0);
    payload(&mut bytes);
    bytes[CHECKSUM_BYTES] = version;
    bytes[CHECKSUM_BYTES + 1] = kind as u8;
    let checksum = checksum(key, &bytes[CHECKSUM_BYTES..]);
    bytes[..CHECKSUM_BYTES].copy_from_slice(&checksum);
    bytes
}

/// Decodes the payload of a record under `key`. Returns an error for any invalid input, and never panics.
///
/// # Errors
/// [`StoreError::Corrupt`] or [`StoreError::NewerFormat`], naming the key.
pub fn decode<T: DeserializeOwned>(key: &str, kind: Kind, bytes: &[u8]) -> Result<T, StoreError> {
    codec::decode(payload(key, kind, bytes)?).map_err(|error| StoreError::corrupt(key, error.to_string()))
}

/// Decodes a block under `key`, like [`decode`].
///
/// # Errors
/// Like [`decode`].
pub fn decode_block(key: &str, bytes: &[u8]) -> Result<Block, StoreError> {
    Block::from_bytes(block_bytes(key, bytes)?).map_err(|error| StoreError::corrupt(key, error.to_string()))
}

/// Returns the bytes of a block under `key`. Checks the record, and not the block inside.
///
/// # Errors
/// Like [`decode`].
pub fn block_bytes<'a>(key: &str, bytes: &'a [u8]) -> Result<&'a [u8], StoreError> {
    payload(key, Kind::Block, bytes)
}

fn payload<'a>(key: &str, kind: Kind, bytes: &'a [u8]) -> Result<&'a [u8], StoreError> {
    version_and_payload(key, kind, bytes).map(|(_, payload)| payload)
}

/// Returns the format and the payload of a record.
fn version_and_payload<'a>(key: &str, kind: Kind, bytes: &'a [u8]) -> Result<(u8, &'a [u8]), StoreError> {
    let newest = kind.newest();
    let Some((stored, rest)) = bytes.split_at_checked(CHECKSUM_BYTES) else {
        return Err(StoreError::corrupt(key, format!("a record of {} bytes is too short", bytes.len())));
    };
    if stored != checksum(key, rest) {
        return Err(StoreError::corrupt(key, "its checksum does not match its content and location"));
    }
    let [version, found_kind, payload @ ..] = rest else {
        return Err(StoreError::corrupt(key, format!("a record of {} bytes is too short", bytes.len())));
    };
    if *version > newest {
        return Err(StoreError::NewerFormat { key: key.to_owned(), found: *version, supported: newest });
    }
    if *version == 0 || *found_kind != kind as u8 {
        return Err(StoreError::corrupt(key, format!("version {version}, kind {found_kind} is not valid here")));
    }
    Ok((*version, payload))
}

/// Hashes the key and all bytes after the checksum: version, kind and payload.
fn checksum(key: &str, rest: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = Hasher::new("paxos-banking record").text(key).bytes(rest).finish();
    let mut checksum = [0; CHECKSUM_BYTES];
    checksum.copy_from_slice(&hash.as_bytes()[..CHECKSUM_BYTES]);
    checksum
}

#[cfg(test)]
mod tests;
