//! Takes a shop from a lost bank to the restored one, once an operator has let it in (B8).
//!
//! The *comeback* has three stages: the shop moves its old store aside, starts with a new one, and makes the approvals
//! of the old store again that the restored bank lacks. A file beside the store records each stage before it begins, so
//! the next start continues after a crash.

mod repeating;
mod watching;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tracing::{info, warn};

pub(super) use self::repeating::Repeater;
use super::flags::NodeFlags;
use crate::cli::CommandFailure;
use crate::cli::certs::write_file;
use crate::store::StoreAddress;
use crate::store::durable::{create_private_parent, sync_name};
use crate::types::{Hash, Height, NodeId};

/// The state of a shop's latest comeback. Only a shop with a redb store can have one.
pub(super) struct Comeback {
    node: NodeId,
    directory: PathBuf,
    record: ComebackRecord,
}

#[derive(Default, Serialize, Deserialize)]
struct ComebackRecord {
    /// The cluster id of the restored bank.
    bank: Hash,
    /// The lost banks that the settings of the shop may still name, the oldest first.
    lost: Vec<Hash>,
    stage: ComebackStage,
    /// The height at which the bank had all approvals of the old store again.
    #[serde(default)]
    repeated_all_at: Option<Height>,
    /// The lost banks whose old stores may have losses that only an operator can repeat (B10).
    #[serde(default)]
    watched: Vec<Hash>,
    /// The last warning about those losses, for the time after a start.
    #[serde(default)]
    warning: Option<String>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ComebackStage {
    /// The old store is being moved aside.
    Moving,
    /// Its approvals are being made again, before any new one.
    Repeating,
    /// The shop sells, and tries the missing approvals again.
    Retrying,
    #[default]
    Done,
}

impl NodeFlags {
    /// Reads the state of this node's return. Returns `None` if its store cannot be moved aside.
    pub(super) fn comeback(&self) -> Result<Option<Comeback>, CommandFailure> {
        let StoreAddress::Redb(directory) = self.store()? else { return Ok(None) };
        let mut comeback = Comeback { node: self.id, directory, record: ComebackRecord::default() };
        let file = comeback.file();
        if file.exists() {
            let record = fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
            let cannot = |error| CommandFailure::usage(format!("{} cannot be read: {error}", file.display()));
            comeback.record = record.map_err(cannot)?;
        }
        Ok(Some(comeback))
    }
}

impl Comeback {
    /// Returns the bank that the shop has joined in place of `configured`.
    pub(super) fn successor_of(&self, configured: Hash) -> Option<Hash> {
        self.record.lost.contains(&configured).then_some(self.record.bank)
    }

    /// Records that the shop leaves the bank `lost` for `bank`.
    pub(super) fn begin(&mut self, lost: Hash, bank: Hash) -> Result<(), CommandFailure> {
        if self.record.stage != ComebackStage::Done {
            let old = self.old_store();
            warn!(
                "approvals in {} are still missing, and will not be retried. List them with `members lost`",
                old.display()
            );
        }
        self.record.lost.push(lost);
        self.record.watched.push(lost);
        self.record.bank = bank;
        self.record.repeated_all_at = None;
        self.enter(ComebackStage::Moving)
    }

    /// Continues the comeback at a start: moves the old store aside, if that is due. Returns the repeater of its
    /// approvals, or `None` if the shop has never had a comeback.
    pub(super) fn resume(mut self) -> Result<Option<Repeater>, CommandFailure> {
        if self.record.stage == ComebackStage::Moving {
            let aside = self.old_store();
            let cannot =
                |error| CommandFailure::usage(format!("the old store cannot be moved to {}: {error}", aside.display()));
            self.move_store(&aside).map_err(cannot)?;
            info!("the store of the lost bank is now in {}", aside.display());
            self.enter(ComebackStage::Repeating)?;
        }
        if self.record.lost.is_empty() {
            return Ok(None);
        }
        Repeater::new(self).map(Some)
    }

    fn move_store(&self, aside: &Path) -> io::Result<()> {
        let database = format!("{}.redb", self.node);
        create_private_parent(&aside.join(&database))?;
        for entry in fs::read_dir(&self.directory)?.collect::<io::Result<Vec<_>>>()? {
            if entry.file_name().to_string_lossy().starts_with(&database) {
                match fs::rename(entry.path(), aside.join(entry.file_name())) {
                    // The index of the stopped node may just have removed a file.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    moved => moved?,
                }
            }
        }
        self.copy_access_file(aside)?;
        sync_name(&aside.join(&database)).and_then(|()| sync_name(aside))
    }

    /// Keeps the access file of the lost bank, which the voters are about to replace. They may have been restored with
    /// an old copy, and then only this file still has the latest revocations.
    fn copy_access_file(&self, aside: &Path) -> io::Result<()> {
        let name = format!("{}.access.toml", self.node);
        match fs::read(self.directory.join(&name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            text => write_file(&aside.join(name), text?, 0o600).map_err(io::Error::other),
        }
    }

    /// Records the next stage in the file.
    fn enter(&mut self, stage: ComebackStage) -> Result<(), CommandFailure> {
        self.record.stage = stage;
        self.save()
    }

    fn save(&self) -> Result<(), CommandFailure> {
        let text =
            serde_json::to_string_pretty(&self.record).map_err(|error| CommandFailure::usage(error.to_string()))?;
        write_file(&self.file(), &text, 0o600).map_err(CommandFailure::usage)
    }

    fn file(&self) -> PathBuf {
        self.directory.join(format!("{}.restored.json", self.node))
    }

    fn lost_bank(&self) -> Hash {
        self.record.lost.last().copied().unwrap_or_default()
    }

    fn old_store(&self) -> PathBuf {
        self.store_of(self.lost_bank())
    }

    fn store_of(&self, lost_bank: Hash) -> PathBuf {
        self.directory.join(format!("{}.lost-{}", self.node, lost_bank.short()))
    }
}
