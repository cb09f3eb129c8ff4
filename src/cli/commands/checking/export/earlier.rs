//! Protects the file that `paxbank export --force` replaces. After a disaster, it may be the only copy of its blocks.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;

use super::write_error;
use crate::cli::commands::whole_chain::archive::LINE_BYTES_MAX;
use crate::cli::{CommandFailure, remark};
use crate::store::durable::move_aside;
use crate::types::text_file::{TextError, TextReader};
use crate::types::{Hash, Height};

/// The file that an export is going to replace.
pub(super) struct EarlierFile<'a> {
    path: &'a Path,
    version: Option<FileVersion>,
    content: Content,
    /// True once the new export has the last block of this file. The hash of a block covers all blocks before it.
    is_contained: bool,
}

impl<'a> EarlierFile<'a> {
    pub(super) fn read(path: &'a Path) -> Self {
        Self { path, version: FileVersion::of(path), content: Content::read(path), is_contained: false }
    }

    /// Fails if the file has more blocks than the chain of nodes that are partitioned, which ends at `last`.
    pub(super) fn check_not_longer(&self, last: Height) -> Result<(), CommandFailure> {
        match self.content {
            Content::Blocks(LastBlock { height, .. }) if height > last => {
                let message = format!(
                    "{} has {height} blocks, but the responding nodes are offline at block {last}. Try again later, \
                     or use another file.",
                    self.path.display()
                );
                Err(CommandFailure { code: "no_node", status: 3, message })
            }
            _ => Ok(()),
        }
    }

    /// Notes the hash of the genesis or of a block in the new export.
    pub(super) fn compare(&mut self, written: Hash) {
        if let Content::Genesis(hash) | Content::Blocks(LastBlock { hash, .. }) = self.content {
            self.is_contained |= hash == written;
        }
    }

    /// Gives the file another name, unless the new export has all that the file has. Returns that name.
    pub(super) fn keep_unless_contained(self) -> Result<Option<PathBuf>, CommandFailure> {
        let version = FileVersion::of(self.path);
        let why = match self.content {
            _ if version.is_none() => return Ok(None),
            _ if version != self.version => "has changed during this export".to_owned(),
            _ if self.is_contained => return Ok(None),
            Content::NoExport => return Ok(None),
            Content::Genesis(_) => "has the genesis of another bank".to_owned(),
            Content::Unreadable => "cannot be read completely".to_owned(),
            Content::Blocks(LastBlock { height, .. }) => {
                format!("ends with a block {height} that the new export lacks")
            }
        };
        let kept = move_aside(self.path).map_err(|error| write_error(self.path, &error))?;
        remark(format_args!(
            "the earlier {} {why}, so it is kept as {}. If the bank has lost its stores, paxbank restore needs that file",
            self.path.display(),
            kept.display()
        ));
        Ok(Some(kept))
    }
}

/// The metadata by which a change of a file is noticed.
#[derive(PartialEq, Eq)]
struct FileVersion {
    bytes: u64,
    /// The time since 1970.
    modified: Option<Duration>,
}

impl FileVersion {
    fn of(path: &Path) -> Option<Self> {
        let found = path.metadata().ok()?;
        let modified = found.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Some(Self { bytes: found.len(), modified })
    }
}

/// The content of a file that is to be replaced.
enum Content {
    /// The file is missing or empty, or was never an export.
    NoExport,
    /// An export with no block, and the hash of its genesis.
    Genesis(Hash),
    Blocks(LastBlock),
    /// The file may be an export, and its end cannot be read.
    Unreadable,
}

#[derive(Deserialize)]
struct LastBlock {
    height: Height,
    hash: Hash,
}

#[derive(Deserialize)]
struct FirstLine {
    cluster: Hash,
}

impl Content {
    fn read(path: &Path) -> Self {
        match File::open(path) {
            Ok(file) => Self::from_lines(TextReader::new(file, LINE_BYTES_MAX)).unwrap_or(Self::Unreadable),
            Err(error) if error.kind() == ErrorKind::NotFound => Self::NoExport,
            Err(_) => Self::Unreadable,
        }
    }

    fn from_lines(mut lines: TextReader<File>) -> Result<Self, TextError> {
        let mut is_export = false;
        let mut last = Vec::new();
        while let Some(line) = lines.next_line()? {
            is_export = is_export || memchr::memmem::find(line.bytes(), b"\"height\"").is_some();
            // A growing file may end inside of a line.
            let is_whole = line.is_ended() || serde_json::from_slice::<LastBlock>(line.bytes()).is_ok();
            if is_whole && !line.is_blank() {
                line.bytes().clone_into(&mut last);
            }
        }
        Ok(match (serde_json::from_slice(&last), serde_json::from_slice(&last)) {
            (Ok(block), _) => Self::Blocks(block),
            (_, Ok(FirstLine { cluster })) => Self::Genesis(cluster),
            _ if is_export => Self::Unreadable,
            _ => Self::NoExport,
        })
    }
}
