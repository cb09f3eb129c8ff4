//! Stops a second try that has lost the protection of its references.
//!
//! A file with a reference in every line is resumed by running it again, so its run keeps no id. But that is safe only
//! with the same references and the same sites. `fees.csv --reference march` has paid Bob at his home B, and could not
//! reach Ann's. Without `--reference`, Bob would pay again. So he would with `--at C --alone`, because C may not know of
//! the first payment yet.
//!
//! Such a run therefore keeps these flags in `FILE.run-flags` until all its lines are decided. Every run keeps its rows
//! there (`kept_rows.rs`).

use serde::{Deserialize, Serialize};

use super::kept_id::KeptId;
use super::kept_rows::{OpenRecord, RecordFile, Rows};
use super::lines::TransferLines;
use crate::cli::CommandFailure;
use crate::types::shell::option;
use crate::types::{NodeId, TransferId};

/// The flags on which it depends whether a site recognizes the payments of an earlier run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RepeatFlags {
    pub(super) reference: Option<String>,
    pub(super) at: Option<NodeId>,
    pub(super) alone: bool,
}

/// The lines of a file that have a reference.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Referenced {
    All,
    Some,
    None,
}

/// The header of the record of an unfinished run.
#[derive(Default, Serialize, Deserialize)]
struct UnfinishedRun {
    /// `None` if the run has recorded no rows.
    run: Option<TransferId>,
    /// `None` if the run keeps its id, which remembers the flags.
    #[serde(flatten)]
    flags: Option<RepeatFlags>,
}

/// The file with the flags and the rows of an unfinished run.
pub(super) struct KeptFlags {
    /// Name of the transfer file in messages.
    shown: String,
    pub(super) file: RecordFile,
    /// The header that the file had when this process began.
    earlier: UnfinishedRun,
}

impl KeptFlags {
    pub(super) fn read(id_file: &KeptId) -> Result<Self, CommandFailure> {
        let file = RecordFile::beside(id_file, "run-flags");
        let earlier = file.headers::<UnfinishedRun>()?.pop().unwrap_or_default();
        Ok(Self { shown: id_file.shown().to_owned(), file, earlier })
    }

    /// Returns the flags of an unfinished run in which every line had a reference.
    pub(super) fn earlier_flags(&self) -> Option<&RepeatFlags> {
        self.earlier.flags.as_ref()
    }

    /// Returns the rows of the unfinished run, if they are recorded.
    pub(super) fn rows(&self) -> Result<Option<Rows>, CommandFailure> {
        self.earlier.run.map_or(Ok(None), |run| self.file.rows(run))
    }

    /// Fails if a run with these flags and lines could repeat the payments of the unfinished one.
    pub(super) fn check(&self, now: &RepeatFlags, referenced: Referenced) -> Result<(), CommandFailure> {
        let Some(earlier) = self.earlier_flags() else { return Ok(()) };
        let shown = &self.shown;
        let stop = |advice: &str| {
            Err(CommandFailure::usage(format!(
                "An earlier run of {shown} has not ended, and this run could pay its lines again. Nothing was sent. \
                 {advice}. Only if none of these lines can have been paid, delete {} first.",
                self.file.path().display()
            )))
        };

        match (&earlier.reference, &now.reference) {
            (Some(text), None) if referenced != Referenced::All => {
                return stop(&format!("Pass {}, as that run did", option("reference", text)));
            }
            (None, _) if referenced == Referenced::None => {
                return stop("The lines had references in that run, so restore their column and its flags");
            }
            (Some(text), Some(other)) if text != other => {
                let flag = option("reference", text);
                if text.trim().to_lowercase() == other.trim().to_lowercase() {
                    return stop(&format!("Pass exactly {flag}, as that run did"));
                }

                // Another text may be that of the next month, so `new_run.rs` asks the user.
                return Ok(());
            }
            _ => {}
        }

        // Without `--alone`, the payer's home recognizes a reference, whichever site is named.
        let has_same_sites = (earlier.at, earlier.alone) == (now.at, now.alone);
        if has_same_sites || !(earlier.alone || now.alone) {
            return Ok(());
        }
        let at = earlier.at.map_or("no --at".to_owned(), |site| option("at", site));
        let alone = if earlier.alone { "--alone" } else { "no --alone" };
        stop(&format!("Pass {at} and {alone}, as that run did, and note that a till sets both"))
    }

    /// Writes the flags and the rows durably. The run goes on if no file can be written there.
    pub(super) fn keep(
        &self,
        run: TransferId,
        flags: Option<RepeatFlags>,
        earlier: Option<Rows>,
        lines: &mut TransferLines,
    ) -> Option<OpenRecord> {
        self.file.begin(&UnfinishedRun { run: Some(run), flags }, earlier, lines).ok()
    }
}
