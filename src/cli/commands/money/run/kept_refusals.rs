//! Remembers the runs of a file that have ended partly refused, in `FILE.run-refused`.
//!
//! Such a run exits with status 1, so a person or a script is likely to run the file again. `new_run.rs` then needs the
//! rows that were paid.

use std::io;

use serde::{Deserialize, Serialize};

use super::kept_id::KeptId;
use super::kept_rows::{RecordFile, write_header};
use crate::cli::moment::Zone;
use crate::types::TransferId;

/// Maximum number of recorded runs of one file. It bounds the work of a nightly job that always has some refusals.
const RUNS_MAX: usize = 8;

/// A run in which all lines are decided.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct EndedRun {
    pub(super) run: TransferId,
    pub(super) ended_ms: u64,
    pub(super) approved: u64,
    /// Number of lines that were refused or had a conflict.
    pub(super) refused: u64,
    /// True if every line had a reference.
    pub(super) has_references: bool,
    /// True if the user has dealt with the run under another file name, so that it stops only its own file.
    #[serde(default)]
    pub(super) is_dismissed: bool,
}

/// The file with the runs that have ended partly refused.
pub(super) struct KeptRefusals {
    pub(super) file: RecordFile,
    /// The recorded runs, the oldest first.
    runs: Vec<EndedRun>,
}

impl KeptRefusals {
    pub(super) fn read(id_file: &KeptId) -> Self {
        let file = RecordFile::beside(id_file, "run-refused");
        let runs = file.headers().unwrap_or_default();
        Self { file, runs }
    }

    pub(super) fn runs(&self) -> &[EndedRun] {
        &self.runs
    }

    /// Deletes the records of these runs. If that fails, the user is only asked again.
    pub(super) fn forget(&mut self, runs: &[TransferId]) {
        self.forget_if(|ended| runs.contains(&ended.run));
    }

    /// Keeps a run from stopping the other files in its folder.
    pub(super) fn dismiss_for_other_files(&mut self, run: TransferId) {
        if let Some(ended) = self.runs.iter_mut().find(|ended| ended.run == run) {
            ended.is_dismissed = true;
            drop(self.save(None));
        }
    }

    /// Records a run with the rows that it has in `rows`, or deletes its record if nothing is refused any more. Returns
    /// true if the run is recorded.
    pub(super) fn end(mut self, mut ended: EndedRun, rows: &RecordFile) -> bool {
        // References that were added later do not protect the lines that were paid without them.
        ended.has_references &= self.runs.iter().all(|earlier| earlier.run != ended.run || earlier.has_references);

        // A file with references is continued by a new run, which has another id.
        let is_continued =
            |earlier: &EndedRun| earlier.run == ended.run || earlier.has_references && ended.has_references;
        if ended.refused == 0 {
            self.forget_if(is_continued);
            return false;
        }

        self.runs.retain(|earlier| !is_continued(earlier));
        self.runs.drain(..self.runs.len().saturating_sub(RUNS_MAX - 1));
        self.save(Some((&ended, rows))).is_ok()
    }

    fn forget_if(&mut self, is_obsolete: impl Fn(&EndedRun) -> bool) {
        if !self.runs.iter().any(&is_obsolete) {
            return;
        }

        self.runs.retain(|ended| !is_obsolete(ended));
        if self.runs.is_empty() {
            self.file.delete();
        } else {
            drop(self.save(None));
        }
    }

    /// Writes the runs, followed by a new one whose rows are in another file.
    fn save(&self, new: Option<(&EndedRun, &RecordFile)>) -> io::Result<()> {
        let records = self.runs.iter().map(|ended| (ended, &self.file)).chain(new);
        let written = self.file.replace(|out| {
            for (ended, rows) in records {
                write_header(out, ended)?;
                rows.copy_rows(ended.run, out)?;
            }
            Ok(())
        });
        written.map(drop)
    }
}

impl EndedRun {
    /// Returns a sentence about this run of the file that messages call `shown`.
    pub(super) fn summary(&self, shown: &str) -> String {
        let Self { approved, refused, .. } = self;
        let date = Zone::UTC.text(self.ended_ms);
        format!("{shown} was already run on {date} (UTC), with {approved} approved and {refused} refused.")
    }

    /// Returns the advice for a user who wants only the refused lines to be paid.
    pub(super) fn advice(&self) -> String {
        if self.has_references {
            return "To pay only the refused lines, run the file with the same references as before.".to_owned();
        }
        format!(
            "If you have corrected the refused lines, pass --run-id {} with the same flags as before. {UNCHANGED_LINES} \
             {NEW_FILE_ADVICE}",
            self.run
        )
    }
}

/// The reason why a resume does not help every refused line.
pub(super) const UNCHANGED_LINES: &str =
    "With --run-id, a refused line that you have not changed is refused again, even after a top-up.";

/// The way to retry refused lines without references. A later resume could pay them too, because a site decides a
/// refused id again once it has forgotten it.
pub(super) const NEW_FILE_ADVICE: &str = "To try refused lines again, copy only those to a new file, and run that \
    without --run-id. Never resume the old run afterwards, because it could pay them too.";
