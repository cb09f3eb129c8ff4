//! Protects the file that `paxbank export --force` replaces. After a disaster, it may be the only copy of its blocks.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use super::super::archive::LINE_BYTES_MAX;
use super::write_error;
use crate::cli::{CommandFailure, remark};
use crate::client::Client;
use crate::ledger::Genesis;
use crate::store::durable::move_aside;
use crate::types::text_file::{TextError, TextReader};
use crate::types::{Hash, Height};

/// The content of a file that is to be replaced.
enum EarlierFile {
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

impl EarlierFile {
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

/// Fails if `file` has more blocks than the chain of nodes that are cut off, which ends at `last`.
pub(super) fn check_not_longer(file: &Path, last: Height) -> Result<(), CommandFailure> {
    match EarlierFile::read(file) {
        EarlierFile::Blocks(LastBlock { height, .. }) if height > last => {
            let message = format!(
                "{} has {height} blocks, but the nodes that answer are cut off at block {last}; \
                 try again later, or give another file",
                file.display()
            );
            Err(CommandFailure { code: "no_node", status: 3, message })
        }
        _ => Ok(()),
    }
}

/// Gives `file` another name, unless the bank has all that the file has. Returns that name.
pub(super) async fn keep_unless_continued(
    file: &Path,
    client: &Client,
    genesis: &Genesis,
    within: Duration,
) -> Result<Option<PathBuf>, CommandFailure> {
    let why = match EarlierFile::read(file) {
        EarlierFile::NoExport => return Ok(None),
        EarlierFile::Genesis(hash) if hash == genesis.id() => return Ok(None),
        EarlierFile::Genesis(_) => "has the genesis of another bank".to_owned(),
        EarlierFile::Unreadable => "cannot be read to its end".to_owned(),
        EarlierFile::Blocks(LastBlock { height, hash }) => {
            // The hash of a block covers all blocks before it.
            match client.chain(None, height, Some(height), within).next().await {
                Ok(Some(page)) if page.first().is_some_and(|block| block.hash() == hash) => return Ok(None),
                Ok(_) => format!("ends with a block {height} that the nodes do not have"),
                Err(error) => format!("cannot be compared with the nodes ({error})"),
            }
        }
    };
    let kept = move_aside(file).map_err(|error| write_error(file, &error))?;
    remark(format_args!(
        "the earlier {} {why}, so it is kept as {}. If the bank has lost its stores, paxbank restore needs that file",
        file.display(),
        kept.display()
    ));
    Ok(Some(kept))
}
