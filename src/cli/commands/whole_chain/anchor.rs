//! Anchors and restores: the facts by which an auditor recognises a history.
//!
//! Anybody can edit a block and compute all later hashes again. Such a chain is valid, and only a hash that was
//! recorded elsewhere reveals the edit.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use crate::ledger::{Block, Change};
use crate::types::{Hash, Height};

/// The height and the full hash of a block, written as `HEIGHT:HASH`. The hash also covers all earlier blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::commands) struct Anchor {
    pub(in crate::cli::commands) height: Height,
    pub(in crate::cli::commands) hash: Hash,
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.height, self.hash)
    }
}

impl FromStr for Anchor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "an anchor is HEIGHT:HASH with all 64 digits of the hash, as export and verify print it";
        let (height, hash) = text.trim().split_once(':').ok_or(FORM)?;
        Ok(Self { height: Height(height.parse().or(Err(FORM))?), hash: hash.parse().or(Err(FORM))? })
    }
}

/// A restore in a chain. The blocks after `fork` up to `height` were written by an operator, and not by a quorum (B1).
#[derive(Clone, Copy, Serialize)]
pub(in crate::cli::commands) struct PastRestore {
    height: Height,
    pub(in crate::cli::commands) fork: Height,
    /// The cluster id before the restore.
    continues: Hash,
    /// The cluster id after the restore.
    cluster: Hash,
}

impl PastRestore {
    /// Returns `None` unless the block is a restore block.
    pub(in crate::cli::commands) fn of(block: &Block) -> Option<Self> {
        let Some(Change::Restore(change)) = block.change() else { return None };
        Some(Self { height: block.height(), fork: change.fork, continues: change.earlier, cluster: block.hash() })
    }
}

impl fmt::Display for PastRestore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { height, fork, continues, .. } = self;
        let lost = continues.short();
        write!(f, "restored at block {height}: anything that bank {lost} settled after block {fork} may be missing")
    }
}
