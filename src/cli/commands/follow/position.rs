//! The file in which `paxbank follow --post` keeps its position in the chain.
//!
//! The file is one line of a fixed length within one sector, which is overwritten in place. It is not synced after a
//! delivery: a power failure leaves an older position, which only repeats payments.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cli::Failure;
use crate::store::durable;
use crate::types::Height;

/// Length of the file, which is padded with blanks.
const FILE_BYTES: usize = 160;

/// The first entry of the chain that may not be delivered yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChainPosition {
    /// The id of the bank.
    pub(super) bank: String,
    pub(super) height: Height,
    /// The index of the entry in its block.
    pub(super) entry: usize,
}

/// A position file, locked for this process.
pub(super) struct PositionFile {
    path: PathBuf,
    file: File,
}

impl PositionFile {
    /// Opens or creates the file. Returns its position, or `None` if it is new.
    pub(super) fn open(path: &Path) -> Result<(Self, Option<ChainPosition>), Failure> {
        let (shown, cannot) = (path.display(), |error| file_error(path, &error));
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path).map_err(cannot)?;
        if file.try_lock().is_err() {
            return Err(Failure::usage(format!("{shown} is in use by another process; each receiver needs its own")));
        }
        let mut bytes = Vec::new();
        (&file).take(FILE_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(cannot)?;
        let is_valid = |position: &ChainPosition| bytes.len() <= FILE_BYTES && position.height > Height(0);
        let position = serde_json::from_slice(&bytes).ok().filter(is_valid);
        if position.is_none() && !bytes.is_empty() {
            return Err(Failure::usage(format!(
                "{shown} is not a position of paxbank follow --post; give another name"
            )));
        }
        Ok((Self { path: path.to_owned(), file }, position))
    }

    pub(super) fn write(&mut self, position: &ChainPosition) -> Result<(), Failure> {
        let line = format!("{:1$}\n", crate::client::json::value(position).to_string(), FILE_BYTES - 1);
        let written = self.file.rewind().and_then(|()| self.file.write_all(line.as_bytes()));
        written.map_err(|error| file_error(&self.path, &error))
    }

    pub(super) fn sync(&self) -> Result<(), Failure> {
        durable::sync(&self.path).map_err(|error| file_error(&self.path, &error))
    }
}

fn file_error(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot keep the position in {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_back_by_one_process_and_other_files_are_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("position");
        let (mut file, found) = PositionFile::open(&path).unwrap();
        assert_eq!(found, None);
        let at = |height, entry| ChainPosition { bank: "f".repeat(64), height: Height(height), entry };
        for position in [at(u64::MAX, usize::MAX), at(7, 0)] {
            file.write(&position).unwrap();
            assert_eq!(std::fs::read(&path).unwrap().len(), FILE_BYTES);
        }
        assert!(PositionFile::open(&path).err().unwrap().message.contains("in use"));
        drop(file);
        assert_eq!(PositionFile::open(&path).unwrap().1, Some(at(7, 0)));
        std::fs::write(&path, "orders").unwrap();
        assert!(PositionFile::open(&path).err().unwrap().message.contains("give another name"));
        assert_eq!(std::fs::read(&path).unwrap(), b"orders");
    }
}
