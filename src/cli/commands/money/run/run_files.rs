//! The files beside the input that keep a later run from paying its lines again, from the start of a run to its end.

use super::kept_flags::{KeptFlags, Referenced, RepeatFlags};
use super::kept_id::KeptId;
use super::kept_refusals::{EndedRun, KeptRefusals};
use super::kept_rows::{OpenRecord, RowState, Rows};
use super::lines::TransferLines;
use crate::cli::CommandFailure;
use crate::types::TransferId;

/// The files of one input, as this process has found them.
pub(super) struct RunFiles {
    pub(super) id_file: KeptId,
    pub(super) flags_file: KeptFlags,
    pub(super) refusals_file: KeptRefusals,
}

/// The files of a run that has begun.
pub(super) struct BegunFiles {
    files: RunFiles,
    /// `None` if the rows cannot be written.
    pub(super) record: Option<OpenRecord>,
    keeps_id: bool,
    /// True if an earlier process may have paid a row.
    has_paid_before: bool,
}

impl RunFiles {
    pub(super) fn read(id_file: KeptId) -> Result<Self, CommandFailure> {
        let flags_file = KeptFlags::read(&id_file)?;
        let refusals_file = KeptRefusals::read(&id_file);
        Ok(Self { id_file, flags_file, refusals_file })
    }

    /// Returns the files of the other inputs in the folder, without those that this user may not read.
    pub(super) fn others(&self) -> impl Iterator<Item = Self> + use<> {
        self.id_file.others().into_iter().filter_map(|id_file| Self::read(id_file).ok())
    }

    /// Returns the rows of the earlier processes that this one continues, if they are recorded.
    pub(super) fn earlier_rows(&self, resumed: Option<TransferId>) -> Result<Option<Rows>, CommandFailure> {
        // A file with references is continued by a new run, which has another id.
        if self.flags_file.earlier_flags().is_some() {
            return self.flags_file.rows();
        }
        let Some(run) = resumed else { return Ok(None) };
        if let Some(rows) = self.rows_of(run)? {
            return Ok(Some(rows));
        }

        // People save a correction under a new name.
        self.others().find_map(|other| other.rows_of(run).transpose()).transpose()
    }

    fn rows_of(&self, run: TransferId) -> Result<Option<Rows>, CommandFailure> {
        // A dismissed record lacks the rows that the run has since paid under another file name.
        let is_current = |ended: &EndedRun| ended.run == run && !ended.is_dismissed;
        match self.flags_file.file.rows(run)? {
            None if self.refusals_file.runs().iter().any(is_current) => self.refusals_file.file.rows(run),
            rows => Ok(rows),
        }
    }

    /// Writes the rows, and the id or the flags, before anything is sent. `earlier` is `None` if earlier processes may
    /// have sent rows that are not recorded.
    pub(super) fn begin(
        self,
        flags: RepeatFlags,
        referenced: Referenced,
        earlier: Option<Rows>,
        lines: &mut TransferLines,
    ) -> Result<BegunFiles, CommandFailure> {
        let run = lines.ids.run();
        let has_paid_before = earlier.iter().flatten().any(|(_, state)| *state != RowState::Unpaid);

        // A file in which each line has a reference can be begun anew, so it keeps its flags instead of its id.
        let keeps_id = referenced != Referenced::All || self.id_file.exists();
        let flags = if keeps_id { self.flags_file.earlier_flags().cloned() } else { Some(flags) };

        // The rows come first, because an id without them would stop the runs of all other files in the folder.
        let record = self.flags_file.keep(run, flags, earlier, lines);
        lines.rewind()?;
        if keeps_id {
            self.id_file.keep(run)?;
        }
        Ok(BegunFiles { files: self, record, keeps_id, has_paid_before })
    }
}

impl BegunFiles {
    /// Makes sure that the user is not asked again about these partly refused runs.
    pub(super) fn dismiss(&mut self, runs: &[TransferId]) {
        if runs.is_empty() {
            return;
        }

        self.files.refusals_file.forget(runs);
        for mut other in self.files.others() {
            for run in runs {
                other.refusals_file.dismiss_for_other_files(*run);
            }
        }
    }

    /// Leaves the files for the next process. `is_unpaid` is true if this process has certainly paid nothing.
    pub(super) fn interrupt(self, is_unpaid: bool) {
        // The flags of a run that has paid nothing bind no later one.
        if is_unpaid && !self.keeps_id && self.files.flags_file.earlier_flags().is_none() {
            self.files.flags_file.file.delete();
        }
    }

    /// Deletes the files of a run in which all lines are decided. Returns true if it is recorded as partly refused.
    pub(super) fn end(self, ended: EndedRun) -> bool {
        let Self { files, record, keeps_id, has_paid_before } = self;
        drop(record);

        // The run may have begun under another file name.
        if has_paid_before {
            for mut other in files.others() {
                other.refusals_file.dismiss_for_other_files(ended.run);
            }
        }

        // The refusals are recorded before the other files are deleted, so that a crash leaves at least one of them.
        let RunFiles { id_file, flags_file, refusals_file } = files;
        let is_all_refused = ended.refused > 0 && ended.approved == 0 && !has_paid_before;
        let is_recorded = !is_all_refused && refusals_file.end(ended, &flags_file.file);
        if keeps_id {
            id_file.end();
        }
        flags_file.file.delete();
        is_recorded
    }
}
