//! A Redis store with an archive: a file for old blocks, which then need no memory in the Redis.
//!
//! Blocks up to the last checkpoint move in batches. A batch is written to the archive and synced. Then a script
//! removes it from the Redis, and checks the epoch at the same time. If the process ends in between, both have these
//! blocks, and the next process copies them again. The genesis and the last block stay in the Redis.
//!
//! The two parts of a chain must match (R13): the archive must belong to this store, must end where the Redis begins,
//! and must not exceed the store's head.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tracing::warn;

use super::{RedisAddress, RedisStore, text};
use crate::store::check::{encode_epoch, other_epoch};
use crate::store::record::{self, Kind, StoreIdentity};
use crate::store::redb::archive::Archive;
use crate::store::redb::beside;
use crate::store::{Head, Store, StoreError, Stream, Write, field};
use crate::types::{Epoch, Height, NodeId};

const FORGET_SCRIPT: &str = include_str!("forget.lua");

/// Bytes of blocks that move at once. The last block can exceed this limit.
const CHUNK_BYTES: usize = 1 << 20;
/// Largest number of blocks that move at once.
const CHUNK_BLOCKS: u64 = 1_024;

/// A Redis store, with or without an archive.
pub struct ArchivedRedis {
    redis: RedisStore,
    archive: Option<Archive>,
    /// The path of the archive for messages, if one is configured.
    archive_name: Option<String>,
    path: Option<PathBuf>,
    /// The height of the lowest block in the Redis, if it was read. Only the owner of the store changes it.
    first: Option<u64>,
    /// The epoch of this process, if it has taken the store.
    epoch: Option<Epoch>,
    /// The stored identity.
    identity: Option<Vec<u8>>,
    /// The height of the last block that may move.
    last_movable: u64,
    /// True if no blocks move, because the replicas of the Redis would lose them too, and do not get the archive.
    keeps_blocks: bool,
}

impl ArchivedRedis {
    /// Opens both parts. Creates the archive if one is configured and missing.
    ///
    /// A large archive is verified in the background. No blocks move meanwhile, and [`Store::tidy`] reports damage.
    ///
    /// # Errors
    /// Errors of [`RedisStore::open`]; for the archive [`StoreError::Locked`], [`StoreError::Open`] and
    /// [`StoreError::Corrupt`].
    pub fn open(address: RedisAddress, node: NodeId) -> Result<Self, StoreError> {
        let path = archive_path(&address, node);
        // Open the Redis first, because the caller may have to wait for it.
        let redis = RedisStore::open(address, node)?;
        let archive = path.as_deref().map(Archive::open).transpose()?;
        Ok(Self::new(redis, archive, path.as_deref()))
    }

    /// Makes writes wait for replicas, like [`RedisStore::with_replicas`].
    ///
    /// All further blocks stay in the Redis, so that a replica can replace it. This also holds for 0 replicas, which is
    /// for the time until a lost replica is replaced.
    ///
    /// # Errors
    /// Like [`RedisStore::with_replicas`].
    pub fn with_replicas(self, replicas: u8) -> Result<Self, StoreError> {
        Ok(Self { redis: self.redis.with_replicas(replicas)?, keeps_blocks: true, ..self })
    }

    /// Like [`ArchivedRedis::open`], for reading only. Neither creates nor changes the archive, and does not warn of
    /// accepted unsafe settings.
    ///
    /// # Errors
    /// Like [`ArchivedRedis::open`].
    pub fn look(address: &RedisAddress, node: NodeId) -> Result<Self, StoreError> {
        let path = archive_path(address, node);
        let archive = path.as_deref().map(Archive::inspect).transpose()?.flatten();
        // Blocks that moved into this archive would only be in memory.
        Ok(Self { keeps_blocks: true, ..Self::new(RedisStore::look(address, node)?, archive, path.as_deref()) })
    }

    fn new(redis: RedisStore, archive: Option<Archive>, path: Option<&Path>) -> Self {
        let archive_name = path.map(Archive::name_of);
        let path = path.map(Path::to_owned);
        Self {
            redis,
            archive,
            archive_name,
            path,
            first: None,
            epoch: None,
            identity: None,
            last_movable: 0,
            keeps_blocks: false,
        }
    }

    /// Checks that the archive belongs to the store with these fields, and does not exceed its height.
    fn check_archive(&mut self, fields: &BTreeMap<String, Vec<u8>>) -> Result<(), StoreError> {
        let Some(archive) = &mut self.archive else { return Ok(()) };
        let store = self.redis.describe();
        let name = self.archive_name.clone().unwrap_or_default();
        let Some(identity) = archive.identity()? else {
            // An archive without an identity must be empty.
            return if archive.height()? == 0 {
                Ok(())
            } else {
                Err(StoreError::corrupt(name, "it does not belong to any store"))
            };
        };

        if fields.get(field::IDENTITY) != Some(&identity) {
            let found = describe_owner(&identity)?;
            let none = || Ok("no store of this node".to_owned());
            let expected = fields.get(field::IDENTITY).map_or_else(none, |bytes| describe_owner(bytes))?;
            return Err(StoreError::OtherArchive { archive: name, found, store, expected });
        }

        let Some(bytes) = fields.get(field::HEAD) else { return Ok(()) };
        let head: Head = record::decode(field::HEAD, Kind::Head, bytes)?;
        match archive.height()? {
            archived if archived > head.height.0 => {
                Err(StoreError::WentBack { store, height: head.height, archive: name, archived: Height(archived) })
            }
            _ => Ok(()),
        }
    }

    /// Updates the state from fields that were read or written.
    fn update_state(&mut self, identity: Option<&Vec<u8>>, head: Option<&Vec<u8>>) {
        if let Some(identity) = identity {
            self.identity = Some(identity.clone());
        }
        if let Some(Ok(head)) = head.map(|bytes| record::decode::<Head>(field::HEAD, Kind::Head, bytes)) {
            let saved = head.saved.map_or(0, |saved| saved.height.0);
            self.last_movable = saved.min(head.height.0.saturating_sub(1));
        }
    }

    /// Returns the height of the lowest block in the Redis, or `None` if it has none.
    fn first_height(&mut self) -> Result<Option<u64>, StoreError> {
        if self.first.is_none() || self.redis.is_read_only {
            self.first = self.redis.read(Stream::Chain, 1, u64::MAX, 0)?.first().map(|(id, _)| *id);
        }
        Ok(self.first)
    }

    /// Returns an error if a block from height `from` on is in neither part. The Redis begins at height `first`.
    fn check_gap(&mut self, from: u64, first: u64) -> Result<(), StoreError> {
        let archived = self.archive.as_mut().map_or(Ok(0), Archive::height)?;
        let missing = from.max(archived.saturating_add(1));
        if missing >= first {
            return Ok(());
        }
        let store = self.redis.describe();
        let archive = self.archive_name.clone();
        Err(StoreError::Gap { store, archive, first: Height(missing), last: Height(first - 1) })
    }

    /// Reads blocks from both parts.
    fn read_blocks(&mut self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        // If the Redis has no blocks, the caller finds out that the last ones are missing.
        let first = self.first_height()?.unwrap_or(u64::MAX);
        if from >= first {
            return self.redis.read(Stream::Chain, from, to, bytes_max);
        }
        if first < u64::MAX {
            self.check_gap(from, first)?;
        }
        let mut found = match &mut self.archive {
            Some(archive) => archive.read(from, to.min(first - 1), bytes_max)?,
            None => Vec::new(),
        };
        let bytes: usize = found.iter().map(|(_, bytes)| bytes.len()).sum();
        if first <= to && bytes <= bytes_max {
            found.extend(self.redis.read(Stream::Chain, first, to, bytes_max - bytes)?);
        }
        Ok(found)
    }

    /// Removes blocks from the Redis that are in the archive.
    fn remove_archived(&mut self, epoch: Epoch, blocks: &[(u64, Vec<u8>)]) -> Result<(), StoreError> {
        let mut arguments = vec![encode_epoch(epoch)];
        arguments.extend(blocks.iter().map(|(id, _)| format!("{id}-0").into_bytes()));
        let found = self.redis.run(FORGET_SCRIPT, &arguments)?;
        match found.status.as_str() {
            "applied" => Ok(()),
            "epoch" => Err(other_epoch(found.first.as_deref())),
            "record" => {
                let key = Stream::Chain.key(text(&found.second.unwrap_or_default()).parse().unwrap_or(0));
                Err(StoreError::corrupt(key, "the chain ends here, but according to the head record it is longer"))
            }
            _ => Err(self.redis.invalid_reply(StoreError::Unknown)),
        }
    }
}

impl Store for ArchivedRedis {
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError> {
        // A process without the complete chain must not take the store from its owner.
        if let Some(first) = self.first_height()? {
            self.check_gap(1, first)?;
            if self.keeps_blocks
                && first > 1
                && let Some(archive) = &self.archive_name
            {
                warn!("the blocks below {first} are only in {archive}, so copy it to the machine of each replica");
            }
        }
        let epoch = self.redis.take_epoch(token)?;
        // The previous owner may have moved blocks until now.
        self.epoch = Some(epoch);
        self.first = None;
        Ok(epoch)
    }

    fn check_epoch(&mut self, epoch: Epoch) -> Result<(), StoreError> {
        // A node calls this once it runs, so the verification takes no time from its start.
        if let Some(archive) = &mut self.archive {
            archive.begin_verification();
        }
        self.redis.check_epoch(epoch)
    }

    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
        let fields = self.redis.fields()?;
        self.check_archive(&fields)?;
        self.update_state(fields.get(field::IDENTITY), fields.get(field::HEAD));
        Ok(fields)
    }

    fn read_field(&mut self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        // A node may be running beside such a handle. All others need the checks of `fields`.
        if self.redis.is_read_only && self.archive.is_none() {
            return self.redis.read_one_field(name);
        }
        Ok(self.fields()?.remove(name))
    }

    fn read(
        &mut self,
        stream: Stream,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        match (stream, from) {
            (Stream::Chain, _) if from > to => Ok(Vec::new()),
            // The genesis is always in the Redis.
            (Stream::Chain, 0) => {
                let mut found = self.redis.read(stream, 0, 0, bytes_max)?;
                let bytes: usize = found.iter().map(|(_, bytes)| bytes.len()).sum();
                if to > 0 && bytes <= bytes_max {
                    found.extend(self.read_blocks(1, to, bytes_max - bytes)?);
                }
                Ok(found)
            }
            (Stream::Chain, _) => self.read_blocks(from, to, bytes_max),
            _ => self.redis.read(stream, from, to, bytes_max),
        }
    }

    fn write(&mut self, write: &Write) -> Result<(), StoreError> {
        self.redis.write(write)?;
        if self.archive.is_some() {
            let written = |name: &str| write.fields.get(name).and_then(Option::as_ref);
            self.update_state(written(field::IDENTITY), written(field::HEAD));
        }
        Ok(())
    }

    fn tidy(&mut self) -> Result<bool, StoreError> {
        let is_verified = self.archive.as_mut().map_or(Ok(true), Archive::poll_verification)?;
        let (Some(epoch), Some(identity)) = (self.epoch, self.identity.clone()) else { return Ok(false) };
        if self.archive.is_none() || self.keeps_blocks || self.last_movable == 0 {
            return Ok(false);
        }

        // Only remove blocks if the next start will find the archive.
        if let Some(missing) = self.missing() {
            return Err(StoreError::NotWritten(missing));
        }
        let Some(first) = self.first_height()?.filter(|first| *first <= self.last_movable) else { return Ok(false) };
        if !is_verified {
            if let Some(archive) = &mut self.archive {
                archive.begin_verification();
            }
            return Ok(false);
        }

        self.check_gap(1, first)?;
        let last = self.last_movable.min(first.saturating_add(CHUNK_BLOCKS - 1));
        let blocks = self.redis.read(Stream::Chain, first, last, CHUNK_BYTES)?;
        let missing = (first..).zip(&blocks).find(|(expected, (id, _))| id != expected).map(|(expected, _)| expected);
        if let Some(missing) = missing.or(blocks.is_empty().then_some(first)) {
            return Err(StoreError::missing(Stream::Chain.key(missing)));
        }

        // The archive gets the blocks before Redis loses them, so that a crash leaves at least one copy.
        if let Some(archive) = &mut self.archive {
            archive.append(&identity, &blocks)?;
        }
        // Read this again after a failure, because the script may have removed the blocks.
        self.first = None;
        self.remove_archived(epoch, &blocks)?;
        let next = first + blocks.len() as u64;
        self.first = Some(next);
        Ok(next <= self.last_movable)
    }

    fn missing(&mut self) -> Option<String> {
        self.archive.as_ref().and_then(Archive::missing)
    }

    fn index_place(&self) -> Result<PathBuf, &'static str> {
        let path = self.path.as_deref().ok_or(
            "this node has no index, because it has no directory for one. Start it with --archive DIR, or ask another \
             node",
        )?;
        Ok(beside(path, ".index"))
    }

    fn memory_warning(&self) -> Option<tokio::sync::watch::Receiver<Option<String>>> {
        self.redis.memory_warning()
    }

    fn describe(&self) -> String {
        self.redis.describe()
    }
}

/// Returns the path of a node's archive, if one is configured.
fn archive_path(address: &RedisAddress, node: NodeId) -> Option<PathBuf> {
    address.archive.as_ref().map(|directory| directory.join(format!("{node}.archive")))
}

/// Describes the owner of an identity for messages.
fn describe_owner(identity: &[u8]) -> Result<String, StoreError> {
    let StoreIdentity { node, bank, incarnation, .. } = record::decode(field::IDENTITY, Kind::Identity, identity)?;
    Ok(format!("store {incarnation} of node {node} of bank {}", bank.short()))
}
