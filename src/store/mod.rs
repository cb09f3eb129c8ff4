//! Stores: where a node keeps its data.
//!
//! A [`StoreAddress`] selects the store of a [cluster](crate::cluster). A test of one actor has a [`Disk`] in memory,
//! which can crash or have a [`Fault`].

// - `StoreAddress` selects and opens a `Store`: a `RedbStore`, a `RedisStore` or a `MemoryStore`.
// - `recover()` takes a store over. It returns the node's state, and a `Journal` that makes its writes.
// - `StoreThread` runs a store on its own thread. A node calls it as a `StoreHost`.
// - `read_blocks` reads the chain, and `audit()` verifies a store. All failures are a `StoreError`.
//
// A store is an ordered container of bytes that checks each write; all stores have one encoding and one loader. In
// reading order:
//
// - this file: the `Store` trait
// - `record`: the format of stored values
// - `journal`: turns the records of the core into one atomic write
// - `plan`: a write whose records are not encoded yet
// - `recover` and `replay`: load a node and its chain from a store
// - `reader`: shows the chain and the log of a store, even while its node runs
// - `survivor` reads the store of a lost bank, and `loader` fills one of the restored bank
// - `memory`, `redb` and `redis`: the stores
// - `address`: selects a store
// - `index`: the file from which statements and lists are read; `index_folder`: its place if the store has no directory
// - `durable`: files that survive a power failure
//
// This module implements the word "durable" in the rules R3, R7, R8, R10, R11 and R13 of `docs/internals/protocol.md`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::types::{Epoch, Hash, Height, NodeId};

pub(crate) mod address;
#[doc(hidden)]
pub mod audit;
mod check;
mod damage;
pub(crate) mod durable;
mod horizons;
pub(crate) mod host;
pub(crate) mod id_ranges;
pub(crate) mod index;
pub(crate) mod index_folder;
pub(crate) mod journal;
pub(crate) mod loader;
#[doc(hidden)]
pub mod memory;
pub(crate) mod plan;
pub(crate) mod reader;
#[doc(hidden)]
pub mod record;
#[doc(hidden)]
pub mod recover;
#[doc(hidden)]
pub mod redb;
pub(crate) mod redis;
mod replay;
pub(crate) mod room;
pub(crate) mod survivor;

pub(crate) use address::STORE_WAIT;
#[doc(hidden)]
pub use address::patiently;
pub use address::{StoreAddress, StoreAddressError};
pub(crate) use audit::Audit;
#[doc(hidden)]
pub use audit::audit;
pub(crate) use damage::DamagedBlocks;
pub(crate) use host::StoreThread;
#[doc(hidden)]
pub use host::{StoreFuture, StoreHost};
#[doc(hidden)]
pub use journal::{Head, Journal, Saved, StoredVote};
#[doc(hidden)]
pub use memory::MemoryStore;
pub use memory::{Disk, Fault};
#[doc(hidden)]
pub use plan::Plan;
pub use recover::Recovered;
pub(crate) use recover::check_owner;
#[doc(hidden)]
pub use recover::{RecoverOptions, read_blocks, read_stored, recover};
#[doc(hidden)]
pub use redb::RedbStore;
pub use redis::RedisAddress;
#[doc(hidden)]
pub use redis::{ArchivedRedis, RedisCredentials, RedisStore};
pub(crate) use redis::{RedisMemory, RedisPlace, RedisTls};

/// An ordered sequence of records with ascending ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub enum Stream {
    /// The genesis has id 0. Then follows one block for each id, which is its height.
    Chain,
    /// Batches of this node's own unsettled entries. The id is the last seq of the batch.
    Log,
    /// Batches of remembered refusals. The ids are consecutive, from 1.
    Refused,
    /// Parts of the last checkpoint, and of the next one if it is incomplete. The ids are consecutive, from 1.
    State,
}

impl Stream {
    /// All streams.
    pub const ALL: [Self; 4] = [Self::Chain, Self::Log, Self::Refused, Self::State];

    /// Returns the stream's name in keys and tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Chain => "chain",
            Self::Log => "log",
            Self::Refused => "refused",
            Self::State => "state",
        }
    }

    /// Returns the key of a record, which messages show and checksums cover. No field has a name of this form.
    pub fn key(self, id: u64) -> String {
        format!("{}/{id}", self.name())
    }
}

/// Names of the fields, which a store holds besides its streams.
#[doc(hidden)]
pub mod field {
    /// The epoch of the process that owns the store. Only [`Store::take_epoch`](super::Store::take_epoch) changes it.
    pub const EPOCH: &str = "epoch";
    /// The node and the bank that the store belongs to. Written once.
    pub const IDENTITY: &str = "identity";
    /// A summary of the expected content of the streams and the other fields. Part of every write.
    pub const HEAD: &str = "head";
    /// This node's vote for the next block, until that block is applied.
    pub const SLOT: &str = "slot";
    /// Prefix of a peer's name. The field holds the incarnation (the identity of its store) that the peer reported.
    pub const PEER: &str = "peer/";
    /// Prefix of an account. The field holds its *horizon*: the largest transfer id of the account that this node has
    /// forgotten. Accounts that do not exist share the field without a name.
    pub const HORIZON: &str = "horizon/";
}

/// A record to append. `B` is its encoded bytes, or the value to encode.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Append<B = Vec<u8>> {
    /// The stream that gets the record.
    pub stream: Stream,
    /// The id of the stream's last record before this one, or `None` if the stream is empty.
    pub after: Option<u64>,
    /// The id of the new record.
    pub id: u64,
    /// The content of the new record.
    pub bytes: B,
}

/// An atomic change of a store (R8). Appends are done before trims, so a trim can remove a record of the same write.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Write<B = Vec<u8>> {
    /// The epoch under which this process owns the store.
    pub epoch: Epoch,
    /// Consecutive number of the write in the store's whole life. The write that creates the store has number 1.
    pub number: u64,
    /// The head that the store must hold before this write, or `None` if it must hold none. A head contains the number
    /// of its write, so the store only needs to compare bytes.
    pub head_before: Option<Vec<u8>>,
    /// Records to append, ordered by stream and id.
    pub appends: Vec<Append<B>>,
    /// Removes from each of these streams all records below the given id.
    pub trims: Vec<(Stream, u64)>,
    /// Fields to set, or to delete if the value is `None`. Always contains the head, and never the epoch.
    pub fields: BTreeMap<String, Option<B>>,
}

/// A function that takes the name and the value of a field.
pub(crate) type VisitField<'a> = dyn FnMut(&str, &[u8]) -> Result<(), StoreError> + 'a;

/// A container of bytes that one process owns at a time.
///
/// All calls block. A node therefore runs its store on a separate thread, behind [`StoreHost`].
#[doc(hidden)]
pub trait Store: Send {
    /// Takes the store over: raises its epoch durably, and rejects the writes of all earlier owners from then on.
    ///
    /// Call it before any read. Otherwise another process could still change the data afterwards.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the stored epoch is damaged, or missing from a store that is not new.
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError>;

    /// Checks that this process still owns the store. A process with nothing to write learns here that it was replaced.
    ///
    /// Does nothing in stores that no second process can open.
    ///
    /// # Errors
    /// [`StoreError::Fenced`] if another process has taken the store, [`StoreError::Corrupt`] if the epoch is missing.
    fn check_epoch(&mut self, epoch: Epoch) -> Result<(), StoreError>;

    /// Returns all fields, including the epoch.
    ///
    /// # Errors
    /// Errors of the container. The values are not checked.
    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError>;

    /// Calls `each` for all fields, in any order. A large bank has a field for each account, so a store may spare the
    /// memory for all of them.
    ///
    /// # Errors
    /// Like [`Store::fields`], and the first error of `each`.
    #[doc(hidden)]
    fn for_each_field(&mut self, each: &mut VisitField<'_>) -> Result<(), StoreError> {
        self.fields()?.iter().try_for_each(|(name, bytes)| each(name, bytes))
    }

    /// Returns one field. A large bank has a field for each account, so a store may have a quicker way to it.
    ///
    /// # Errors
    /// Like [`Store::fields`].
    fn read_field(&mut self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.fields()?.remove(name))
    }

    /// Returns the records of a stream with ids in `from..=to`, in the order of their ids.
    ///
    /// Stops after the record that exceeds `bytes_max`, so at least one record is returned if there is one.
    ///
    /// # Errors
    /// Errors of the container. The records are not checked.
    fn read(&mut self, stream: Stream, from: u64, to: u64, bytes_max: usize)
    -> Result<Vec<(u64, Vec<u8>)>, StoreError>;

    /// Makes the whole write durable, or changes nothing.
    ///
    /// The store checks everything before its first change. The epoch must be the one taken last. Head and streams must
    /// be as the write expects them; or the store must already contain the write, byte for byte, which counts as
    /// success (R13).
    ///
    /// # Errors
    /// After an error that [may be retried](StoreError::may_be_retried), the caller repeats the identical write.
    fn write(&mut self, write: &Write) -> Result<(), StoreError>;

    /// Does a bounded part of the background work. Returns true if there is more to do.
    ///
    /// # Errors
    /// After an error that [may be retried](StoreError::may_be_retried), the caller tries again later.
    fn tidy(&mut self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Returns the name of a file that was deleted, moved or replaced while this process has it open. The next start
    /// would not find it.
    ///
    /// Files that can be created again are created again instead.
    fn missing(&mut self) -> Option<String> {
        None
    }

    /// Returns the settled blocks that were found damaged. The node runs without them. The store adds new findings to
    /// the returned list.
    fn damaged_blocks(&self) -> DamagedBlocks {
        DamagedBlocks::default()
    }

    /// Returns a warning that is set while the store's memory fills up, if that memory can have a limit.
    #[doc(hidden)]
    fn memory_warning(&self) -> Option<tokio::sync::watch::Receiver<Option<String>>> {
        None
    }

    /// Returns the path for a file that is computed from the chain, and can be deleted at any time.
    ///
    /// # Errors
    /// The store has no such path. A node then tries a temporary folder, and if that fails, gives clients this text.
    fn index_place(&self) -> Result<PathBuf, &'static str> {
        Err("this node has no index, because it has no directory for one. Run paxbank doctor, or ask another node")
    }

    /// Returns the store's name for messages.
    fn describe(&self) -> String;
}

/// Returns the first step of the advice if a disk is full, or a file has reached the system's size limit.
///
/// Databases only pass on the text of the system's error, so this function searches the text.
fn space_advice(what: &str) -> &'static str {
    if what.contains("No space left on device") || what.contains("quota exceeded") {
        "free some space and "
    } else if what.contains("File too large") {
        "raise the limit on file sizes (`prlimit --fsize=unlimited --pid PID`, or `ulimit -f` before a start) and "
    } else {
        ""
    }
}

/// Errors of a store. Each message says what was found, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The write has certainly not happened.
    #[error("the write to the store failed ({0}), and nothing was changed; {first}try again", first = space_advice(.0))]
    NotWritten(String),
    /// The write may have happened.
    #[error(
        "the store did not confirm the write ({0}), but it is safe to repeat; {first}try again",
        first = space_advice(.0)
    )]
    Unknown(String),
    /// A read failed. No damage was found.
    #[error("the store could not be read ({0}), but no damage was found; try again")]
    Unread(String),
    /// No connection to the server could be made.
    #[error("{finding} {advice}")]
    Unreachable {
        /// The address and the system's error, as a sentence.
        finding: String,
        /// The steps that start the server.
        advice: String,
    },
    /// The server is loading its data or writing a new log, and becomes ready without help.
    #[error("{0}; wait until that is done")]
    Preparing(String),
    /// Another process has taken the store.
    #[error("another process has taken this store, so this process must stop. A store can have only one owner")]
    Fenced,
    /// An older write arrived late.
    #[error("write {number} arrived after write {stored} was stored. Nothing was changed, but this process must stop")]
    Stale {
        /// The late write.
        number: u64,
        /// The newest write in the store.
        stored: u64,
    },
    /// The store holds something else where the write, or its earlier copy, belongs.
    #[error(
        "write {number} was rejected, because {key} does not contain the expected data. Nothing was changed. The store \
         may have been edited or replaced while the node was running. Stop the node and restore the newest store"
    )]
    Conflict {
        /// The record or field.
        key: String,
        /// The number of the write.
        number: u64,
    },
    /// A record is damaged or missing.
    #[error(
        "{key}: {what}; the store is damaged and was left as it is. If there is no intact, up-to-date copy of it, \
         start the node with a new, empty store, and admit it"
    )]
    Corrupt {
        /// The record or field, or the file if the record is unknown.
        key: String,
        /// The kind of damage.
        what: String,
    },
    /// A record is intact, but has a format that only later versions of this program can read.
    #[error(
        "{key} has format {found}, but this version of paxbank reads only up to {supported}. Run the newer version \
         again"
    )]
    NewerFormat {
        /// The record or field.
        key: String,
        /// Its format.
        found: u8,
        /// The newest format that this program can read.
        supported: u8,
    },
    /// The store belongs to another bank or another node.
    #[error(
        "this store belongs to node {found_node} of bank {found_bank}{found_genesis}, not to node {expected_node} of \
         bank {expected_bank}. Check the node's name, the list of nodes, the opening balances and the store's address"
    )]
    OtherBank {
        /// The node that it was created for.
        found_node: NodeId,
        /// The cluster id that it was created with.
        found_bank: Hash,
        /// Nodes and balances of that bank as text in parentheses, if they can be read.
        found_genesis: String,
        /// The node that was started.
        expected_node: NodeId,
        /// The cluster id that was configured.
        expected_bank: Hash,
    },
    /// Blocks were moved to an archive, and were not found there.
    #[error("blocks chain/{first} to chain/{last} are not in {store} any more, {}", gap_advice(archive.as_deref()))]
    Gap {
        /// The store. Its chain begins above the missing blocks.
        store: String,
        /// The archive that was searched, if one was given.
        archive: Option<String>,
        /// The first missing block.
        first: Height,
        /// The last missing block.
        last: Height,
    },
    /// The archive belongs to another store.
    #[error(
        "{archive} contains blocks of {found}, but {store} contains {expected}; the two do not belong together, and \
         were left as they are. Check the node's name, the store's address and --archive. If the store was lost, its \
         archive alone cannot restore the node: start the node with a new, empty store, and admit it"
    )]
    OtherArchive {
        /// The archive's file.
        archive: String,
        /// Owner of the archive as text.
        found: String,
        /// The store's name.
        store: String,
        /// Owner of the store as text.
        expected: String,
    },
    /// The store ends below the last block that was moved to its archive, so it is an older copy.
    #[error(
        "the store was rolled back: {store} ends with block {height}, but its archive {archive} contains blocks up to \
         {archived}. Both were left as they are. If there is no intact, up-to-date copy of the store, start the node \
         with a new, empty store, and admit it"
    )]
    WentBack {
        /// The store's name.
        store: String,
        /// The height of the store.
        height: Height,
        /// The archive's file.
        archive: String,
        /// The height of the archive.
        archived: Height,
    },
    /// Nothing was ever written to the store.
    #[error("the store is new and empty, because the first start of its node did not finish. Start the node again")]
    Unused,
    /// Another process has the file open.
    #[error("{path} is in use by another process. Stop that process first, or give this node its own store")]
    Locked {
        /// The file.
        path: String,
    },
    /// The server may lose acknowledged writes, or lacks a feature that a store needs.
    #[error("{address} is not a safe store: {}; {}", list_settings(settings), settings_advice(settings, fix.as_deref()))]
    Unsafe {
        /// The server.
        address: String,
        /// Settings with wrong values, at least one.
        settings: Vec<UnsafeSetting>,
        /// The steps that correct these settings, if the operator can change them.
        fix: Option<String>,
    },
    /// The server rejects the node's user or password.
    #[error("{address} denies access to this node: {what}")]
    Denied {
        /// The server.
        address: String,
        /// The server's answer, and advice.
        what: String,
    },
    /// A TLS connection failed because of a certificate, or because one side does not use TLS. Or the server has not
    /// loaded the store that is on its disk.
    #[error("{address} cannot be used: {what}")]
    Untrusted {
        /// The server.
        address: String,
        /// Cause and advice.
        what: String,
    },
    /// The store cannot be opened.
    #[error(
        "{path} cannot be opened: {what}; {first}check the path, its permissions and the free disk space",
        first = space_advice(.what)
    )]
    Open {
        /// The file or address.
        path: String,
        /// The system's error.
        what: String,
    },
}

/// A server setting with a wrong value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsafeSetting {
    /// The setting's name.
    pub name: String,
    /// The present value.
    pub found: String,
    /// The value that a store needs.
    pub needed: String,
}

fn gap_advice(archive: Option<&str>) -> String {
    match archive {
        None => {
            "probably because they were moved into an archive. Pass its directory in --archive (PAXBANK_NODE_ARCHIVE, \
             the key archive)"
                .into()
        }
        Some(archive) => format!(
            "and not in the archive {archive} either. Pass the directory of this node's own archive in --archive, or \
             restore its newest copy. If there is none, start the node with a new, empty store, and admit it"
        ),
    }
}

/// Returns the present and the needed value of each setting.
pub(crate) fn list_settings(settings: &[UnsafeSetting]) -> String {
    let one =
        |UnsafeSetting { name, found, needed }: &UnsafeSetting| format!("{name} is {found}, and must be {needed}");
    settings.iter().map(one).collect::<Vec<_>>().join("; ")
}

fn settings_advice(settings: &[UnsafeSetting], fix: Option<&str>) -> String {
    let last_step = match settings.first().map(|setting| setting.name.as_str()) {
        Some("role") => {
            "use the address of the master. Promoting a replica is like losing a disk: it may lack the latest writes, \
             unless the node has waited for it with --redis-replicas"
        }
        Some("redis_mode") => {
            "this is the port of a Sentinel, which holds no data. Use the address of the master. Do not let a Sentinel \
             promote its replicas, because they may lack the latest writes, even those that they have confirmed"
        }
        Some("redis_version" | "cluster_enabled") => "use another Redis server",
        _ => "then start the node again",
    };
    fix.map_or_else(|| last_step.to_owned(), |fix| format!("{fix}; {last_step}"))
}

impl StoreError {
    /// Returns true if the caller may repeat the identical call.
    #[doc(hidden)]
    pub const fn may_be_retried(&self) -> bool {
        matches!(
            self,
            Self::NotWritten(_) | Self::Unknown(_) | Self::Unread(_) | Self::Unreachable { .. } | Self::Preparing(_)
        )
    }

    /// Returns true if stored data is damaged or missing. All other errors can be solved when the node is started.
    pub(crate) const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt { .. } | Self::Conflict { .. } | Self::WentBack { .. } | Self::Gap { archive: Some(_), .. }
        )
    }

    pub(crate) fn corrupt(key: impl Into<String>, what: impl Into<String>) -> Self {
        Self::Corrupt { key: key.into(), what: what.into() }
    }

    pub(crate) fn missing(key: impl Into<String>) -> Self {
        Self::corrupt(key, "this record is missing")
    }
}
