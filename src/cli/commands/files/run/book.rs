//! Writes the history of a run, for `paxbank check-history`.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::end::End;
use crate::cli::{CommandFailure, remark};
use crate::client::Transfer;
use crate::history::{HistoryLine, Told};
use crate::platform::files::sync_all;
use crate::store::durable::{create_private_file, is_at, sync_name};

/// The times at which a line was sent and answered, in nanoseconds since the run began.
#[derive(Clone, Copy, Default)]
pub(super) struct CallTimes {
    pub(super) called_ns: u64,
    pub(super) returned_ns: u64,
}

/// A history file that is being written.
pub(super) struct HistoryWriter {
    path: PathBuf,
    file: File,
    /// False after a write has failed.
    is_intact: bool,
}

impl HistoryWriter {
    pub(super) fn new(file: &Path) -> Result<Self, CommandFailure> {
        let path = file.to_owned();
        let created = create_private_file(file).map_err(|error| {
            CommandFailure::usage(format!(
                "{} cannot be created: {error}. A history must be a new file in an existing directory",
                path.display()
            ))
        })?;
        Ok(Self { path, file: created, is_intact: true })
    }

    /// Writes a line at once, so that the call is recorded even if this process ends.
    pub(super) fn write(&mut self, transfer: Transfer, end: &End, times: CallTimes) {
        let Transfer(id, from, to, amount) = transfer;
        let CallTimes { called_ns, returned_ns } = times;
        let asked = HistoryLine::transfer("run", called_ns, id, from, (to, amount));
        let line = match end {
            End::HeldBack(_) => return,
            End::Approved(approval) => asked.approved(returned_ns, (approval.origin, approval.seq), approval.height),
            End::Refused(grounds) => asked.refused(returned_ns, grounds),
            // A line that was paid before has no entry of its own.
            End::PaidBefore(..) | End::Decided(_) | End::Unknown(_) | End::UnderWay => {
                asked.told(returned_ns, Told::Unknown)
            }
            End::NotSent(reason) if reason.is_conflict() => asked.told(returned_ns, Told::Conflict),
            End::NotSent(_) => asked.told(returned_ns, Told::NotSent),
        };
        // The transfers go on if their history cannot be written.
        if self.is_intact {
            let written = writeln!(self.file, "{}", line.text());
            self.check(written);
        }
    }

    /// Makes the history durable at the end of the run.
    pub(super) fn finish(mut self) {
        if self.is_intact {
            let synced = sync_all(&self.file).and_then(|()| sync_name(&self.path));
            let is_in_place = is_at(&self.file, &self.path);
            self.check(if is_in_place { synced } else { Err(io::Error::other("it was deleted or replaced")) });
        }
    }

    fn check(&mut self, written: io::Result<()>) {
        if let Err(error) = written {
            self.is_intact = false;
            let shown = self.path.display();
            remark(format_args!("{shown} could not be written completely, and must not be used: {error}"));
        }
    }
}
