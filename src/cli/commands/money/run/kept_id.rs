//! Keeps the id of a run in a file beside the transfers, until all lines are decided.
//!
//! A user who begins the same file anew before that gets an error with the id, and pays nothing twice.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::{CommandFailure, remark};
use crate::store::durable::{create_new, sync};
use crate::types::TransferId;
use crate::types::text_file::SavedText;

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
        let text = match File::open(&self.path).and_then(SavedText::read) {
            Ok(saved) => saved.text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(CommandFailure::usage(format!("cannot read {}: {error}", self.path.display()))),
        };
        let Self { shown, path } = self;
        let kept = text.trim().parse::<TransferId>().ok();
        if kept.is_some() && kept == given {
            return Ok(());
        }
        let advice = match kept {
            Some(run) => format!("To resume it, pass --run-id {run}"),
            None => "To resume it, pass the id that it printed to --run-id".to_owned(),
        };
        Err(CommandFailure::usage(format!(
            "An earlier run of {shown} has not ended, so some lines may already be paid. {advice}. If {shown} now has \
             different payments, delete {} first.",
            path.display()
        )))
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

    /// Deletes the id, after all lines are decided.
    pub(super) fn end(self) {
        if let Err(error) = std::fs::remove_file(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            remark(format_args!(
                "the run has ended, and {} cannot be deleted: {error}; delete it",
                self.path.display()
            ));
        }
    }
}
