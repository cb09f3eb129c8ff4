//! Keeps the id of a run in a file beside the transfers, until all lines are decided.
//!
//! A user who begins the same file anew before that gets an error with the id, and pays nothing twice.
//!
//! If a run goes on after its equal rows were edited, a second file remembers them, because the id cannot change. Each
//! line there has the id of the run, and the id that the edited file would have got. Scripts read the first file, so
//! that has nothing but the id.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::run_id::MarkedId;
use crate::cli::{CommandFailure, remark};
use crate::store::durable::{create_new, directory_of, sync, sync_name};
use crate::types::TransferId;
use crate::types::text::printable;
use crate::types::text_file::read_whole;

/// Precedes an edit that the next resume must check again.
const UNCHECKED: &str = "unchecked ";

pub(super) struct KeptId {
    /// Name of the transfer file in messages.
    shown: String,
    path: PathBuf,
}

impl KeptId {
    /// Returns the place where the id of a run of `file` is kept. `None` for a pipe, which can be read only once.
    pub(super) fn of(file: &Path, shown: &str) -> Option<Self> {
        // The place is the same for all paths that lead to the file.
        let mut path = file.canonicalize().ok().filter(|file| file.is_file())?.into_os_string();
        path.push(".run-id");
        Some(Self { shown: shown.to_owned(), path: path.into() })
    }

    /// Fails if a run of the file has not ended, unless `given` is the id of that run.
    pub(super) fn check_can_begin(&self, given: Option<TransferId>) -> Result<(), CommandFailure> {
        let Some(text) = read(&self.path)? else { return Ok(()) };
        let Self { shown, path } = self;
        let kept = text.trim().parse::<TransferId>().ok();
        if kept.is_some() && kept == given {
            return Ok(());
        }
        let advice = match kept {
            Some(run) => format!("To resume it, pass --run-id {run} with the same flags as before"),
            None => "To resume it, pass the id that it printed to --run-id".to_owned(),
        };
        Err(CommandFailure::usage(format!(
            "An earlier run of {shown} has not ended, so some lines may already be paid. {advice}, also if you have \
             corrected lines. Only if {shown} now has none of those lines, delete {} first, because a new run pays \
             every line.",
            path.display()
        )))
    }

    pub(super) fn shown(&self) -> &str {
        &self.shown
    }

    /// Returns the places of the other files in the folder that have an unfinished or a recorded run.
    pub(super) fn others(&self) -> Vec<Self> {
        let entries = std::fs::read_dir(directory_of(&self.path)).into_iter().flatten().flatten();
        let is_of_run = |path: &PathBuf| {
            path.extension()
                .is_some_and(|extension| ["run-id", "run-flags", "run-refused"].iter().any(|one| extension == *one))
        };
        let paths = entries.map(|entry| entry.path()).filter(is_of_run);
        let mut paths: BTreeSet<_> = paths.map(|path| path.with_extension("run-id")).collect();
        paths.remove(&self.path);

        let name = |path: &Path| printable(&path.file_stem().unwrap_or_default().to_string_lossy());
        paths.into_iter().map(|path| Self { shown: name(&path), path }).collect()
    }

    /// Writes the id durably, before anything is sent. The run goes on if no file can be written there.
    pub(super) fn keep(&self, run: TransferId) -> Result<(), CommandFailure> {
        let written = match create_new(&self.path, &format!("{run}\n")) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.check_can_begin(Some(run))?;
                // The process that wrote the file may have ended before it was synced.
                sync(&self.path)
            }
            written => written,
        };
        if let Err(error) = written {
            remark(format_args!(
                "the id of this run cannot be saved in {}: {error}. Write the id down",
                self.path.display()
            ));
        }
        Ok(())
    }

    /// Returns true if an earlier process has left a file that must be deleted when the run ends.
    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Returns the last edit with which a run was resumed.
    pub(super) fn last_edit(&self, run: TransferId) -> Result<Option<MarkedId>, CommandFailure> {
        let text = read(&self.edits_path())?.unwrap_or_default();
        let run = run.to_string();
        // A line that a crash has cut off is skipped, because nothing was sent after it.
        let edit = |line: &str| MarkedId::recognize(line.strip_prefix(&run)?.trim().parse().ok()?);
        Ok(text.lines().rev().find_map(edit))
    }

    /// Returns the last edit of a run if a site could not be asked about it. `last_edit` skips such edits.
    pub(super) fn unchecked_edit(&self, run: TransferId) -> Result<Option<MarkedId>, CommandFailure> {
        let text = read(&self.edits_path())?.unwrap_or_default();
        let run = run.to_string();
        let last = text.lines().rev().find_map(|line| line.strip_prefix(&run));
        Ok(last.and_then(|rest| MarkedId::recognize(rest.trim().strip_prefix(UNCHECKED)?.parse().ok()?)))
    }

    /// Writes an edit durably, before anything is sent. Returns false if no file can be written there.
    pub(super) fn keep_edit(&self, run: TransferId, edited: MarkedId, is_checked: bool) -> bool {
        let path = self.edits_path();
        let mark = if is_checked { "" } else { UNCHECKED };
        let append = || {
            let mut file = File::options().append(true).create(true).open(&path)?;
            file.write_all(format!("\n{run} {mark}{}", edited.id()).as_bytes())?;
            file.sync_all()?;
            sync_name(&path)
        };
        append().is_ok()
    }

    fn edits_path(&self) -> PathBuf {
        self.path_with("run-edits")
    }

    /// Returns the path of another file beside the transfers.
    pub(super) fn path_with(&self, extension: &str) -> PathBuf {
        self.path.with_extension(extension)
    }

    /// Deletes the id, after all lines are decided. The edits stay, because an ended run can still be resumed.
    pub(super) fn end(self) {
        let path = &self.path;
        if let Err(error) = std::fs::remove_file(path)
            && error.kind() != io::ErrorKind::NotFound
        {
            remark(format_args!("the run has ended, and {} cannot be deleted: {error}; delete it", path.display()));
        }
    }
}

/// Returns the text of a file, or `None` if there is no such file.
fn read(path: &Path) -> Result<Option<String>, CommandFailure> {
    match File::open(path).and_then(read_whole) {
        Ok(text) => Ok(Some(text)),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(read_error(path, &error)),
    }
}

/// Returns true if a file does not exist. A name that is too long cannot have been written either.
pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidFilename)
}

pub(super) fn read_error(path: &Path, error: &io::Error) -> CommandFailure {
    CommandFailure::usage(format!("cannot read {}: {error}", path.display()))
}
