//! A copy of the index's tables in memory, so that a start reads only the rows that were added after it.
//!
//! A snapshot is taken at a *seal*: a row that ends a batch of blocks. It has a checksum for each *chunk* of the rows
//! before that seal, so that those can be checked later, when they are first read.
//!
//! The file is a sequence of records, each with its length and its checksum: the head, the checksums of the rows, and
//! the accounts in portions.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::info;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::account::Account;
use super::book::ChainIndex;
use super::replacements::Replacements;
use super::rows::{SealMark, extend_chunk_sums};
use super::side_files::{self, NewFile};
use super::zones::ZoneMap;
use crate::ledger::{Accounts, Block};
use crate::types::AccountId;

/// The version of the format. It seeds the checksums, so a start ignores a file of another version.
const FORMAT: u64 = 1;

/// Number of accounts in a record.
const PORTION_ACCOUNTS: usize = 4096;

/// Number of new rows for each account after which a snapshot is worth writing.
const ROWS_PER_ACCOUNT: u64 = 4;

/// Like [`ROWS_PER_ACCOUNT`], the other way round, for an index that gets few rows at a time. It has time for snapshots.
const ACCOUNTS_PER_QUIET_ROW: u64 = 2;

/// Number of old rows for each further new row that a snapshot waits for, because a snapshot also grows with the rows.
const OLD_ROWS_PER_NEW: u64 = 400;

/// The rate at which an index grows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// The index is being built or read, or its bank makes many payments.
    Busy,
    Quiet,
}

impl Pace {
    /// Returns the pace of an index that gets these blocks at once.
    pub(super) fn of(blocks: &[Arc<Block>]) -> Self {
        const QUIET_ENTRIES_MAX: usize = 16;
        let entries: usize = blocks.iter().map(|block| block.entry_count()).sum();
        if entries <= QUIET_ENTRIES_MAX { Self::Quiet } else { Self::Busy }
    }
}

pub(super) struct IndexSnapshot {
    head: SnapshotHead,
    accounts: Accounts<Account>,
    chunk_sums: Arc<Mutex<Vec<u64>>>,
}

#[derive(Serialize, Deserialize)]
struct SnapshotHead {
    seal: SealMark,
    accounts_len: usize,
    zones: ZoneMap,
    replacements: Replacements,
    has_references_of_remote_parts: bool,
}

/// The facts that the next snapshot builds on.
#[derive(Default)]
pub(super) struct LastSnapshot {
    /// Number of rows that the last snapshot covers.
    rows: u64,
    /// The checksums of the rows. The thread that writes a snapshot extends them.
    chunk_sums: Arc<Mutex<Vec<u64>>>,
}

impl ChainIndex {
    /// Returns true if a snapshot of the rows before `end` is worth writing.
    pub(super) fn is_snapshot_due(&self, end: u64, pace: Pace) -> bool {
        let accounts = self.accounts.len() as u64;
        let for_accounts = match pace {
            Pace::Busy => ROWS_PER_ACCOUNT * accounts,
            Pace::Quiet => (accounts / ACCOUNTS_PER_QUIET_ROW).max(self.recent_keys_max as u64 / 4),
        };
        end - self.last_snapshot.rows >= for_accounts + end / OLD_ROWS_PER_NEW
    }

    /// Returns a snapshot at the last seal.
    pub(super) fn take_snapshot(&mut self, seal: &SealMark) -> IndexSnapshot {
        self.last_snapshot.rows = seal.end;
        let head = SnapshotHead {
            seal: seal.clone(),
            accounts_len: self.accounts.len(),
            zones: self.zones.clone(),
            replacements: self.replacements.clone(),
            has_references_of_remote_parts: self.has_references_of_remote_parts,
        };
        IndexSnapshot { head, accounts: self.accounts.clone(), chunk_sums: self.last_snapshot.chunk_sums.clone() }
    }

    /// Takes the state of the stored snapshot, and returns its seal. Changes nothing if there is none, or if it does not
    /// fit the rows and their keys.
    pub(super) fn restore_snapshot(&mut self) -> Option<SealMark> {
        match self.try_restore_snapshot() {
            Ok(seal) => Some(seal),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => {
                let file = path_of(self.rows.path());
                info!(file = %file.display(), %error, "the snapshot of the index is not used, so all rows are read");
                None
            }
        }
    }

    fn try_restore_snapshot(&mut self) -> io::Result<SealMark> {
        let file = File::open(path_of(self.rows.path()))?;
        let head: SnapshotHead = read_record(&file)?;
        if head.seal.end > self.keys.covered_rows() || !self.rows.has_seal(&head.seal) {
            return Err(io::Error::other("it does not fit the rows of the index"));
        }

        let chunk_sums: Vec<u64> = read_record(&file)?;
        let mut accounts = Accounts::with_room_for(head.accounts_len);
        while accounts.len() < head.accounts_len {
            accounts.push_all(&read_record::<Vec<(AccountId, Account)>>(&file)?);
        }
        self.rows.check_when_read(head.seal.end, &chunk_sums)?;

        self.last_snapshot = LastSnapshot { rows: head.seal.end, chunk_sums: Mutex::new(chunk_sums).into() };
        self.accounts = accounts;
        self.zones = head.zones;
        self.replacements = head.replacements;
        self.has_references_of_remote_parts = head.has_references_of_remote_parts;
        Ok(head.seal)
    }
}

impl IndexSnapshot {
    /// Replaces the stored snapshot of the index at this path.
    pub(super) fn write(&self, rows_path: &Path) -> io::Result<()> {
        let mut chunk_sums = self.chunk_sums.lock().unwrap_or_else(PoisonError::into_inner);
        extend_chunk_sums(&mut chunk_sums, rows_path, self.head.seal.end)?;
        let mut file = NewFile::create(&path_of(rows_path), (self.accounts.len() * size_of::<Account>()) as u64)?;
        write_record(&mut file, &self.head)?;
        write_record(&mut file, &*chunk_sums)?;
        let mut accounts = self.accounts.entries();
        while accounts.len() > 0 {
            write_record(&mut file, &accounts.by_ref().take(PORTION_ACCOUNTS).collect::<Vec<_>>())?;
        }
        file.finish()
    }
}

pub(super) fn path_of(rows_path: &Path) -> PathBuf {
    side_files::path_of(rows_path, "snapshot")
}

fn write_record(file: &mut NewFile, value: &impl Serialize) -> io::Result<()> {
    let bytes = rmp_serde::to_vec(value).map_err(io::Error::other)?;
    file.append([bytes.len() as u64, xxh3_64_with_seed(&bytes, FORMAT)].map(u64::to_le_bytes).as_flattened())?;
    file.append(&bytes)
}

fn read_record<T: DeserializeOwned>(mut file: &File) -> io::Result<T> {
    let mut numbers = [[0; 8]; 2];
    let mut bytes = Vec::new();
    file.read_exact(numbers.as_flattened_mut())?;
    let [length, checksum] = numbers.map(u64::from_le_bytes);
    file.take(length).read_to_end(&mut bytes)?;
    if xxh3_64_with_seed(&bytes, FORMAT) != checksum {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is damaged, or has another version"));
    }
    rmp_serde::from_slice(&bytes).map_err(io::Error::other)
}
