//! Stops a new run that has a row which an unfinished or a partly refused run may have paid.
//!
//! People correct a refused line, and run the whole file again, sometimes under a new name. But the file may also be
//! next month's, so only the user can decide. A file without such a row is never stopped, so that a nightly job needs
//! no `--yes`.

use std::collections::BTreeMap;

use super::kept_flags::{Referenced, RepeatFlags};
use super::kept_rows::{RowKey, RowPayment, RowState, Rows};
use super::lines::{TransferLines, temp_file_error};
use super::run_files::RunFiles;
use crate::cli::CommandFailure;
use crate::cli::consent::Consent;
use crate::types::TransferId;
use crate::types::shell::option;

/// Maximum number of earlier runs that the question describes.
const CAUSES_SHOWN: usize = 3;

/// The comparison of a new run with the earlier runs in its folder.
pub(super) struct NewRun<'a> {
    lines: &'a mut TransferLines,
    referenced: Referenced,
    shown: &'a str,
    /// The first line with each payment, by the payment and by whether the line has a reference. Most runs have nothing
    /// to be compared with, so this is read at its first use.
    by_payment: BTreeMap<(RowPayment, bool), u64>,
    causes: Vec<String>,
    /// The partly refused runs among the causes.
    refused_runs: Vec<TransferId>,
}

impl<'a> NewRun<'a> {
    pub(super) fn new(lines: &'a mut TransferLines, referenced: Referenced, shown: &'a str) -> Self {
        Self { lines, referenced, shown, by_payment: BTreeMap::new(), causes: Vec::new(), refused_runs: Vec::new() }
    }

    /// Asks one question about all earlier runs at risk. Returns the partly refused ones, to which the answer applies.
    pub(super) fn confirm(
        mut self,
        files: &RunFiles,
        flags: &RepeatFlags,
        consent: Consent,
    ) -> Result<Vec<TransferId>, CommandFailure> {
        self.compare_with_last_try(files, flags)?;
        self.compare_with_refused(files, true)?;
        for other in files.others() {
            self.compare_with_unfinished(&other)?;
            self.compare_with_refused(&other, false)?;
        }

        if !self.causes.is_empty() {
            self.causes.truncate(CAUSES_SHOWN);
            consent.confirm(&self.causes.join(" "), &format!("Pay the lines of {} as new payments?", self.shown))?;
        }
        Ok(self.refused_runs)
    }

    /// Compares with an unfinished run of the same file, in which every line had a reference.
    fn compare_with_last_try(&mut self, files: &RunFiles, flags: &RepeatFlags) -> Result<(), CommandFailure> {
        let Some(earlier) = files.flags_file.earlier_flags() else { return Ok(()) };
        let other_text = if earlier.reference == flags.reference { None } else { earlier.reference.as_ref() };
        if other_text.is_none() && self.referenced == Referenced::All {
            return Ok(());
        }

        // Another text in `--reference` protects no line.
        let is_at_risk = |state: RowState, has_reference: bool| state.is_at_risk(has_reference && other_text.is_none());
        if let Some(place) = self.find(files.flags_file.rows()?, is_at_risk)? {
            let references = other_text.map_or("the same references".to_owned(), |text| option("reference", text));
            self.causes.push(format!(
                "An earlier run of {} has not ended, and may have paid {place}. To continue it, use {references}.",
                self.shown
            ));
        }
        Ok(())
    }

    /// Compares with the unfinished run of another file, if there is one.
    fn compare_with_unfinished(&mut self, other: &RunFiles) -> Result<(), CommandFailure> {
        let name = other.id_file.shown();
        let has_references = self.referenced == Referenced::All;
        let advice = if other.id_file.exists() {
            format!("pass the id in {name}.run-id to --run-id, and delete {name}.run-id once that run has ended")
        } else if other.flags_file.earlier_flags().is_some() && !has_references {
            "run it with the same references".to_owned()
        } else {
            return Ok(());
        };

        // The rows may also be missing because the run has ended meanwhile.
        let rows = other.flags_file.rows()?;
        if rows.is_none() && (has_references || !other.id_file.exists()) {
            return Ok(());
        }

        if let Some(place) = self.find(rows, RowState::is_at_risk)? {
            self.causes.push(format!(
                "The run of {name} has not ended, and may have paid {place}. If {} is a copy of that file, {advice}.",
                self.shown
            ));
        }
        Ok(())
    }

    fn compare_with_refused(&mut self, files: &RunFiles, is_same_file: bool) -> Result<(), CommandFailure> {
        for ended in files.refusals_file.runs() {
            let is_protected = ended.has_references && self.referenced == Referenced::All;
            if is_protected || ended.is_dismissed && !is_same_file {
                continue;
            }

            if let Some(place) = self.find(files.refusals_file.file.rows(ended.run)?, RowState::is_at_risk)? {
                let summary = ended.summary(files.id_file.shown());
                self.causes.push(format!("{summary} That run may have paid {place}. {}", ended.advice()));
                self.refused_runs.push(ended.run);
            }
        }
        Ok(())
    }

    /// Names the first line that could pay one of these rows again. If the rows are not recorded, any line could.
    fn find(
        &mut self,
        rows: Option<Rows>,
        is_at_risk: impl Fn(RowState, bool) -> bool,
    ) -> Result<Option<String>, CommandFailure> {
        let Some(rows) = rows else { return Ok(Some(format!("any line of {}", self.shown))) };

        if self.by_payment.is_empty() {
            for line in self.lines.by_ref() {
                let line = line.map_err(|error| temp_file_error(&error))?;
                self.by_payment.entry((RowKey::of(&line).payment, line.has_reference())).or_insert(line.number);
            }
            self.lines.rewind()?;
        }

        let pairs = rows.iter().flat_map(|(key, state)| [(key, *state, false), (key, *state, true)]);
        let at_risk = pairs.filter(|(_, state, has_reference)| is_at_risk(*state, *has_reference));
        let first =
            at_risk.filter_map(|(key, _, has_reference)| self.by_payment.get(&(key.payment, has_reference))).min();
        Ok(first.map(|number| format!("line {number} of {}", self.shown)))
    }
}
