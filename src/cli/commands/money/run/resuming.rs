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
use super::lines::{TransferLine, TransferLines, temp_file_error};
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
    /// False if a site could not be asked about it.
    is_checked: bool,
    /// The advice for the next resume, if the edit cannot be saved.
    advice: &'static str,
}

impl AcceptedEdit {
    pub(super) fn keep(self, run: TransferId, id_file: Option<&KeptId>) {
        if !id_file.is_some_and(|id_file| id_file.keep_edit(run, self.id, self.is_checked)) {
            remark(format_args!("The run id does not remember this edit of equal rows. {}", self.advice));
        }
    }
}

impl RunFile {
    /// Returns the id for a new run of these lines, with the time of `fresh`.
    pub(super) fn marked_id(&self, fresh: TransferId, lines: &TransferLines) -> TransferId {
        MarkedId::new(fresh, self.flags_hash(self.is_movable(lines)), lines.ambiguous()).id()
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

        // Adding or deleting a line may change whether a file is movable, so the id is asked which it was.
        let was_movable = [false, true].into_iter().find(|movable| began.has_flags(self.flags_hash(*movable)));
        let Some(was_movable) = was_movable else { return Err(other_flags(homes).await) };
        self.check_references(homes, lines, was_movable, shown).await?;
        let flags = self.flags_hash(was_movable);

        // Lines were sent under the numbers of an accepted edit, so that edit replaces the original file.
        let last = id_file.map(|id_file| id_file.last_edit(run)).transpose()?.flatten().unwrap_or(began);
        let unchecked = id_file.map(|id_file| id_file.unchecked_edit(run)).transpose()?.flatten();

        // The reachable sites have also decided the lines of an unchecked edit, so those must keep their numbers too.
        let has_lost_lines = match unchecked {
            Some(unchecked) => matches!(compare(unchecked, flags, lines)?, Edit::Other),
            None => false,
        };

        // The fast path: the ambiguous lines are unchanged, so nothing is looked up.
        if !has_lost_lines && last.has_lines(flags, lines.ambiguous()) {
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
        let edit = if has_lost_lines { Edit::Other } else { compare(last, flags, lines)? };
        let found = match &edit {
            Edit::Appended(triplets) => {
                let wanted = |line: TransferLine| triplets.contains(&content(&line.triplet)).then_some(line);
                homes.first_displaced(lines, wanted).await
            }
            Edit::Other => homes.first_sent(lines).await,
        };
        lines.rewind()?;

        let id = MarkedId::new(run, flags, lines.ambiguous());
        let is_checked = found.is_ok();
        let accepted = |advice| Ok(Some(AcceptedEdit { id, is_checked, advice }));
        match (found, edit) {
            (Ok(Some(line)), _) => Err(stop(&format!("Line {line}, or an equal row, was already sent."))),
            (Ok(None), Edit::Other) => accepted("To resume again, first delete the rows that are decided by then."),
            (Ok(None), Edit::Appended(_)) => accepted("If you resume again, keep the new rows in their places."),
            (Err(error), Edit::Other) => Err(stop(&format!("The ledger cannot be checked for them now: {error}"))),
            // A site that cannot be asked decides none of these lines either, and the next resume checks them again.
            (Err(error), Edit::Appended(_)) => {
                let finding = format!("{shown} has new equal rows, whose order cannot be checked now: {error}");
                remark(followed_by(finding, "They must come after the rows that the run began with."));
                accepted("If you resume again, keep the new rows in their places.")
            }
        }
    }

    /// Returns true if a line names a site, but its reference lets the home pay it instead (S10).
    fn is_movable(&self, lines: &TransferLines) -> bool {
        lines.has_order_at_site && !self.flags.is_alone()
    }

    /// Fails if a changed reference sends a line to another site than the one that may have paid it.
    async fn check_references(
        &self,
        homes: &Homes,
        lines: &mut TransferLines,
        was_movable: bool,
        shown: &str,
    ) -> Result<(), CommandFailure> {
        let is_moved = if self.together {
            // A group goes to the home if any of its lines is movable.
            was_movable != self.is_movable(lines)
        } else if was_movable {
            let found = homes.first_displaced(lines, at_home_without_reference).await;
            lines.rewind()?;
            if let Err(error) = &found {
                let finding = format!("The references in {shown} cannot be compared with the paid ones now: {error}");
                remark(followed_by(finding, "A paid row whose reference was removed is paid again."));
            }
            matches!(found, Ok(Some(_)))
        } else {
            false
        };

        if !is_moved {
            return Ok(());
        }
        Err(CommandFailure::usage(format!(
            "The references in {shown} differ from those of run {}, so another site could pay a row again. Nothing was \
             sent. Undo your edits, and resume with the same --run-id.",
            homes.ids.run()
        )))
    }

    /// Returns a hash of all flags that change the id or the site of a line. Their order and letter case do not count.
    fn flags_hash(&self, is_movable: bool) -> Hash {
        let table = &self.table;
        let mut flags = self.flags.texts();
        flags.extend(self.together.then(|| "together".to_owned()));
        flags.extend(is_movable.then(|| "movable".to_owned()));
        flags.extend(self.home.map(|site| format!("home {site}")));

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
}

/// Returns the error for a run that began with other flags.
async fn other_flags(homes: &Homes) -> CommandFailure {
    let run = homes.ids.run();
    let till = match homes.client.till(homes.within).await {
        Ok(Some(till)) => format!("This command acts as a till of {}, which sets --at and --alone.", till.site),
        _ => "A till's identity, --till and PAXBANK_TILL also set --at and --alone.".to_owned(),
    };
    CommandFailure::usage(format!(
        "The flags differ from those that run {run} began with, so a row could be paid twice. Nothing was sent. Resume \
         with the original --home, --at, --alone, --together, --up-to, --fill-to, --all and --reference, and the \
         original flags for sheets, columns and amounts. Delete any column that you have added. {till}"
    ))
}

/// Returns a line that names a site and has no reference, as its home would have paid it with one.
fn at_home_without_reference(mut line: TransferLine) -> Option<TransferLine> {
    if line.details.reference.is_some() || !line.triplet.from.is_remote_part() {
        return None;
    }
    line.triplet.from = line.triplet.from.whole();
    line.balancing = None;
    Some(line)
}

/// Returns the edit of a file since an id was made, and rewinds the file.
fn compare(id: MarkedId, flags: Hash, lines: &mut TransferLines) -> Result<Edit, CommandFailure> {
    let edit = find_edit(id, flags, lines).map_err(|error| temp_file_error(&error))?;
    lines.rewind()?;
    Ok(edit)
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
