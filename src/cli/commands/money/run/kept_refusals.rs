//! Remembers a run that has ended partly refused, so that a user at a terminal is asked before it is paid again.
//!
//! People correct the refused line, and repeat the command from their shell's history. That begins a new run, which pays
//! the approved lines again. But the file may also be next month's, so only the user can decide.
//!
//! The record is in `FILE.run-refused`. Unlike `FILE.run-id`, it never stops a script.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::kept_id::{KeptId, read};
use crate::cli::moment::Zone;
use crate::store::durable::create_new;
use crate::types::TransferId;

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
}

/// The file with the last run that has ended partly refused.
pub(super) struct KeptRefusals {
    path: PathBuf,
    earlier: Option<EndedRun>,
    /// True if this process may write a record.
    is_at_terminal: bool,
}

impl KeptRefusals {
    pub(super) fn read(id_file: &KeptId, is_at_terminal: bool) -> Self {
        let path = id_file.path_with("run-refused");
        let earlier = read(&path).ok().flatten().and_then(|text| serde_json::from_str(&text).ok());
        Self { path, earlier, is_at_terminal }
    }

    /// Returns the recorded run if a new one could pay its lines again. Only references in both runs prevent that.
    pub(super) fn run_at_risk(&self, has_references: bool) -> Option<EndedRun> {
        self.earlier.filter(|earlier| !(earlier.has_references && has_references))
    }

    pub(super) fn delete(&mut self) {
        self.earlier = None;
        drop(std::fs::remove_file(&self.path));
    }

    /// Records a run that has ended partly refused, or deletes the record if this run has paid the rest.
    pub(super) fn end(mut self, mut ended: EndedRun) {
        // References that were added later do not protect the lines that were paid without them.
        ended.has_references &= self.earlier.is_none_or(|earlier| earlier.has_references);

        if ended.refused == 0 {
            if self.earlier.is_some_and(|earlier| earlier.run == ended.run || ended.has_references) {
                self.delete();
            }
        } else if ended.approved > 0
            && self.is_at_terminal
            && let Ok(text) = serde_json::to_string(&ended)
        {
            self.delete();
            drop(create_new(&self.path, &text));
        }
    }
}

impl EndedRun {
    /// Returns the warning before a new run of the file that messages call `shown`.
    pub(super) fn warning(&self, shown: &str) -> String {
        let Self { approved, refused, .. } = self;
        format!(
            "{shown} was already run on {} (UTC), with {approved} approved and {refused} refused. If it still has the \
             approved lines, a new run pays them again.",
            Zone::UTC.text(self.ended_ms)
        )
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
