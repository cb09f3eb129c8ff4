//! Stops a second try that has lost the protection of its references.
//!
//! A file with a reference in every line is resumed by running it again, so its run keeps no id. But that is safe only
//! with the same references and the same sites. `fees.csv --reference march` has paid Bob at his home B, and could not
//! reach Ann's. Without `--reference`, Bob would pay again. So he would with `--at C --alone`, because C may not know of
//! the first payment yet.
//!
//! Such a run therefore keeps these flags in `FILE.run-flags` until all its lines are decided.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::kept_id::{KeptId, read};
use crate::cli::{CommandFailure, remark};
use crate::store::durable::create_new;
use crate::types::NodeId;
use crate::types::shell::option;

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

/// The file with the flags of an unfinished run.
pub(super) struct KeptFlags {
    /// Name of the transfer file in messages.
    shown: String,
    path: PathBuf,
    /// The flags that the file had when this process began.
    earlier: Option<RepeatFlags>,
}

impl KeptFlags {
    pub(super) fn read(id_file: &KeptId, shown: &str) -> Result<Self, CommandFailure> {
        let path = id_file.path_with("run-flags");
        // A text that a crash has cut off is ignored, because nothing was sent after it.
        let earlier = read(&path)?.and_then(|text| serde_json::from_str(&text).ok());
        Ok(Self { shown: shown.to_owned(), path, earlier })
    }

    /// Fails if a run with these flags and lines could repeat the payments of the unfinished one.
    pub(super) fn check(&self, now: &RepeatFlags, referenced: Referenced) -> Result<(), CommandFailure> {
        let Some(earlier) = &self.earlier else { return Ok(()) };
        let shown = &self.shown;
        let stop = |advice: &str| {
            Err(CommandFailure::usage(format!(
                "An earlier run of {shown} has not ended, and this run could pay its lines again. Nothing was sent. \
                 {advice}. Only if none of these lines can have been paid, delete {} first.",
                self.path.display()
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

                // Another text is mostly that of the next month, which must be paid even if the last one is unfinished.
                remark(format_args!(
                    "The run of {shown} with {flag} has not ended. This run has another reference, so it pays all lines."
                ));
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

    /// Writes the flags durably, before anything is sent. The run goes on if no file can be written there.
    pub(super) fn keep(&self, flags: &RepeatFlags) {
        if self.earlier.as_ref() != Some(flags)
            && let Ok(text) = serde_json::to_string(flags)
        {
            self.end();
            drop(create_new(&self.path, &text));
        }
    }

    /// Deletes the flags of a run that has certainly paid nothing, unless an earlier run has left them.
    pub(super) fn end_unpaid(&self) {
        if self.earlier.is_none() {
            self.end();
        }
    }

    /// Deletes the flags, after all lines are decided.
    pub(super) fn end(&self) {
        drop(std::fs::remove_file(&self.path));
    }
}
