//! Stops a resumed run that could pay a line twice, or report an unpaid line as approved.
//!
//! A file collects a fee from Bob at B and from Ann at A. A is down, so only Bob pays. The user resumes the file with
//! `--at C`, where Ann has funds too. That gives Bob's line another id and another site, so he would pay again. The run
//! id remembers the flags (`run_id.rs`), so the command stops instead.
//!
//! Edits of equal lines are as dangerous (`equal_rows.rs`). Two kinds of them are accepted after a look at the ledger
//! (`sent_before.rs`): appending lines, and deleting all lines that were sent.

use std::collections::BTreeSet;
use std::io;

use super::RunFile;
use super::equal_rows::AmbiguousLines;
use super::ids::content;
use super::kept_id::KeptId;
use super::lines::{TransferLines, temp_file_error};
use super::run_id::MarkedId;
use super::slice::Homes;
use crate::cli::{CommandFailure, remark};
use crate::types::number::DecimalMark;
use crate::types::text::followed_by;
use crate::types::{Hash, Hasher, TransferId};

/// Maximum number of triplets that are looked up because appended lines have made them ambiguous. It bounds the memory.
const APPENDED_MAX: usize = 100_000;

/// A change of the ambiguous lines since a run began.
enum Edit {
    /// The file begins with the original ones. Has the hashes of the triplets that were not ambiguous then.
    Appended(BTreeSet<u128>),
    Other,
}

/// An edit with which a run may go on. Later processes must compare their files with it.
pub(super) struct AcceptedEdit {
    id: MarkedId,
    /// The advice for the next resume, if the edit cannot be saved.
    advice: &'static str,
}

impl AcceptedEdit {
    pub(super) fn keep(self, run: TransferId, id_file: Option<&KeptId>) {
        if !id_file.is_some_and(|id_file| id_file.keep_edit(run, self.id)) {
            remark(format_args!("The run id does not remember this edit of equal rows. {}", self.advice));
        }
    }
}

impl RunFile {
    /// Returns the id for a new run of these lines, with the time of `fresh`.
    pub(super) fn marked_id(&self, fresh: TransferId, lines: &TransferLines) -> TransferId {
        MarkedId::new(fresh, self.flags_hash(lines.has_order_at_site), lines.ambiguous()).id()
    }

    /// Fails if the flags or the lines differ from those of the run in a way that may change the id of a sent line.
    pub(super) async fn check_resume(
        &self,
        homes: &Homes,
        lines: &mut TransferLines,
        id_file: Option<&KeptId>,
        shown: &str,
    ) -> Result<Option<AcceptedEdit>, CommandFailure> {
        let run = homes.ids.run();
        let Some(began) = self.run_id.and_then(MarkedId::recognize) else { return Ok(None) };
        let flags = self.flags_hash(lines.has_order_at_site);
        if !began.has_flags(flags) {
            return Err(self.other_flags(homes, began, lines, shown).await);
        }

        // Lines were sent under the numbers of an accepted edit, so that edit replaces the original file.
        let last = id_file.map(|id_file| id_file.last_edit(run)).transpose()?.flatten().unwrap_or(began);
        // The fast path: the ambiguous lines are unchanged, so nothing is looked up.
        if last.has_lines(flags, lines.ambiguous()) {
            return Ok(None);
        }

        let stop = |finding: &str| {
            let finding = followed_by(finding, "Nothing was sent.");
            CommandFailure::usage(format!(
                "The equal rows of {shown} differ from those of run {run}. Rows with the same accounts and amount are \
                 told apart by their order, so one could be skipped or paid twice. {finding} Undo your last edits, and \
                 resume with the same --run-id."
            ))
        };
        let edit = find_edit(last, flags, lines).map_err(|error| temp_file_error(&error))?;
        lines.rewind()?;
        let found = match &edit {
            Edit::Appended(triplets) => homes.first_displaced(lines, triplets).await,
            Edit::Other => homes.first_sent(lines).await,
        };
        lines.rewind()?;

        let id = MarkedId::new(run, flags, lines.ambiguous());
        let accepted = |advice| Ok(Some(AcceptedEdit { id, advice }));
        match (found, edit) {
            (Ok(Some(line)), _) => Err(stop(&format!("Line {line}, or an equal row, was already sent."))),
            (Ok(None), Edit::Other) => accepted("To resume again, first delete the rows that are decided by then."),
            (Ok(None), Edit::Appended(_)) => accepted("If you resume again, keep the new rows in their places."),
            (Err(error), Edit::Other) => Err(stop(&format!("The ledger cannot be checked for them now: {error}"))),
            // A site that cannot be asked decides none of these lines either, and the next resume checks them again.
            (Err(error), Edit::Appended(_)) => {
                let finding = format!("{shown} has new equal rows, whose order cannot be checked now: {error}");
                remark(followed_by(finding, "They must come after the rows that the run began with."));
                Ok(None)
            }
        }
    }

    /// Returns a hash of all flags that change the id or the site of a line. Their order and letter case do not count.
    ///
    /// `has_order_at_site` is true if a line with a reference names a site.
    fn flags_hash(&self, has_order_at_site: bool) -> Hash {
        let table = &self.table;
        let mut flags = self.flags.texts();
        flags.extend(self.together.then(|| "together".to_owned()));
        // One such line lets the home pay the whole group, in place of the named site (S10).
        let is_movable_group = self.together && has_order_at_site && !self.flags.is_alone();
        flags.extend(is_movable_group.then(|| "movable".to_owned()));

        let mut reading: Vec<_> = table.ignored.iter().map(|title| format!("ignore-column {}", title.trim())).collect();
        reading.extend(table.chosen.iter().map(|choice| format!("column {}={}", choice.name, choice.title)));
        reading.extend(table.sheet.as_ref().map(|sheet| format!("sheet {sheet}")));
        reading.extend(table.visible_only.then(|| "visible-only".to_owned()));
        reading.extend(table.amounts_in.as_ref().map(|unit| format!("amounts-in {unit}")));
        reading.extend(DecimalMark::current().map(|mark| match mark {
            DecimalMark::Point => "decimal-mark point".to_owned(),
            DecimalMark::Comma => "decimal-mark comma".to_owned(),
        }));
        flags.extend(reading.iter().map(|flag| flag.to_lowercase()));

        let mut hasher = Hasher::new("paxos-banking flags 1");
        for flag in BTreeSet::from_iter(flags) {
            hasher.text(&flag);
        }
        hasher.finish()
    }

    /// Returns the error for a run that began with other flags.
    async fn other_flags(&self, homes: &Homes, began: MarkedId, lines: &TransferLines, shown: &str) -> CommandFailure {
        let run = began.id();
        if began.has_flags(self.flags_hash(!lines.has_order_at_site)) {
            return CommandFailure::usage(format!(
                "The references in {shown} differ from those of run {run}, so another site could pay the group again. \
                 Nothing was sent. Undo your edits, and resume with the same --run-id."
            ));
        }

        let till = match homes.client.till(homes.within).await {
            Ok(Some(till)) => format!("This command acts as a till of {}, which sets --at and --alone.", till.site),
            _ => "A till's identity, --till and PAXBANK_TILL also set --at and --alone.".to_owned(),
        };
        CommandFailure::usage(format!(
            "The flags differ from those that run {run} began with, so a row could be paid twice. Nothing was sent. \
             Resume with the original --at, --alone, --together, --up-to, --fill-to, --all and --reference, and the \
             original flags for sheets, columns and amounts. {till}"
        ))
    }
}

/// Compares each prefix of a file with the ambiguous lines that an id remembers.
fn find_edit(last: MarkedId, flags: Hash, lines: &mut TransferLines) -> io::Result<Edit> {
    let mut prefix = AmbiguousLines::default();
    while !last.has_lines(flags, prefix) {
        let Some(more) = next_ambiguous(lines)? else { return Ok(Edit::Other) };
        prefix.add(more);
    }

    let mut triplets = BTreeSet::new();
    for line in lines {
        let line = line?;
        if line.place.begins_ambiguity() && triplets.len() < APPENDED_MAX {
            triplets.insert(content(&line.triplet));
        }
    }
    Ok(Edit::Appended(triplets))
}

/// Reads up to the next line that makes any lines ambiguous, and returns those.
fn next_ambiguous(lines: &mut TransferLines) -> io::Result<Option<AmbiguousLines>> {
    for line in lines {
        let ambiguous = line?.place.ambiguous;
        if ambiguous.count > 0 {
            return Ok(Some(ambiguous));
        }
    }
    Ok(None)
}
