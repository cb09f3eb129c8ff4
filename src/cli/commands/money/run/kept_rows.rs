//! Remembers which rows a run may have paid, so that a later process can compare its file with them.
//!
//! A *record* is a header in JSON, which names its run, followed by one line for each row. The rows are written as paid
//! before anything is sent, and a later line corrects that for a row that turns out to be unpaid. After a crash, a
//! record therefore has too many paid rows, but never too few.
//!
//! `FILE.run-flags` has the record of an unfinished run, and `FILE.run-refused` those of partly refused runs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::end::End;
use super::ids::bits;
use super::kept_id::{KeptId, is_missing, read_error};
use super::lines::{TransferLine, TransferLines};
use crate::cli::CommandFailure;
use crate::input::triplets::Triplet;
use crate::store::durable::{inherit_access, replace_with};
use crate::types::{Hasher, NodeId, TransferId};

/// The rows that any process of a run has had in its file.
pub(super) type Rows = BTreeMap<RowKey, RowState>;

/// The identity of a row within its run. Like the ids of a line, it ignores the reference and the note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowKey {
    pub(super) payment: RowPayment,
    site: NodeId,
    /// The number of the row among the equal ones.
    number: u64,
}

/// The money that a row moves, at whichever site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowPayment {
    /// A hash of the first payer and the payee.
    pub(super) accounts: u64,
    amount: u64,
}

/// The result of a row, ordered by the risk of paying it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowState {
    /// The row was refused, or was never sent.
    Unpaid,
    /// The row may have been paid under a reference.
    Referenced,
    /// The row may have been paid without a reference.
    Unreferenced,
}

/// A file with records.
pub(super) struct RecordFile {
    path: PathBuf,
    /// The file of payments. The records have its amounts, so they get its permissions.
    input: PathBuf,
}

/// The record of the run in progress, to which unpaid rows are appended.
pub(super) struct OpenRecord {
    file: BufWriter<File>,
    /// The rows of the run's earlier processes, or `None` if those have left no record.
    earlier: Option<Rows>,
}

impl RowKey {
    pub(super) fn new(Triplet { from, to, amount }: &Triplet, number: u64) -> Self {
        let mut hasher = Hasher::new("paxos-banking accounts 1");
        from.whole().hash_into(&mut hasher);
        to.hash_into(&mut hasher);
        let payment = RowPayment { accounts: bits(hasher.finish()) as u64, amount: amount.units() };
        Self { payment, site: from.home(), number }
    }

    pub(super) fn of(line: &TransferLine) -> Self {
        Self::new(&line.triplet, line.place.number)
    }
}

impl RowState {
    /// Returns the state of a row that may have been paid.
    pub(super) fn paid(has_reference: bool) -> Self {
        if has_reference { Self::Referenced } else { Self::Unreferenced }
    }

    /// Returns true if a similar line could pay this row again. If both have references, those decide.
    pub(super) fn is_at_risk(self, line_has_reference: bool) -> bool {
        self == Self::Unreferenced || self == Self::Referenced && !line_has_reference
    }

    fn name(self) -> &'static str {
        match self {
            Self::Unpaid => "unpaid",
            Self::Referenced => "ref",
            Self::Unreferenced => "sent",
        }
    }
}

impl RecordFile {
    pub(super) fn beside(id_file: &KeptId, extension: &str) -> Self {
        Self { path: id_file.path_with(extension), input: id_file.path_with("") }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the headers of all records, the oldest first.
    pub(super) fn headers<H: DeserializeOwned>(&self) -> Result<Vec<H>, CommandFailure> {
        let mut headers = Vec::new();
        let read = self.for_each_line(|line| {
            if is_header(line) {
                headers.extend(serde_json::from_str::<H>(line).ok());
            }
            Ok(())
        });
        read.map(|()| headers).map_err(|error| read_error(&self.path, &error))
    }

    /// Returns the rows of a run, or `None` if they are not recorded.
    pub(super) fn rows(&self, run: TransferId) -> Result<Option<Rows>, CommandFailure> {
        let mut rows = Rows::new();
        let read = self.for_each_row(run, |key, state| {
            rows.insert(key, state);
            Ok(())
        });
        read.map_err(|error| read_error(&self.path, &error))?;
        Ok((!rows.is_empty()).then_some(rows))
    }

    pub(super) fn copy_rows(&self, run: TransferId, out: &mut impl Write) -> io::Result<()> {
        self.for_each_row(run, |key, state| write_row(out, key, state))
    }

    /// Replaces the file, durably, by the record of a run that is about to send `lines`.
    pub(super) fn begin(
        &self,
        header: &impl Serialize,
        earlier: Option<Rows>,
        lines: &mut TransferLines,
    ) -> io::Result<OpenRecord> {
        let file = self.replace(|out| {
            write_header(out, header)?;
            for (key, state) in earlier.iter().flatten() {
                write_row(out, *key, *state)?;
            }

            for line in lines {
                let line = line?;
                let key = RowKey::of(&line);
                let state = RowState::paid(line.has_reference());
                if earlier.as_ref().and_then(|rows| rows.get(&key)).is_none_or(|before| *before < state) {
                    write_row(out, key, state)?;
                }
            }
            Ok(())
        })?;
        Ok(OpenRecord { file: BufWriter::new(file), earlier })
    }

    /// Replaces the file atomically and durably, and returns it open at its end.
    pub(super) fn replace(&self, write: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>) -> io::Result<File> {
        replace_with(&self.path, 0o600, |file| {
            inherit_access(file, &self.input)?;
            let mut out = BufWriter::new(file);
            write(&mut out)?;
            out.flush()
        })
    }

    pub(super) fn delete(&self) {
        drop(std::fs::remove_file(&self.path));
    }

    fn for_each_row(
        &self,
        run: TransferId,
        mut visit: impl FnMut(RowKey, RowState) -> io::Result<()>,
    ) -> io::Result<()> {
        let run = run.to_string();
        let mut is_of_run = false;
        self.for_each_line(|line| {
            if is_header(line) {
                is_of_run = line.contains(&run);
            } else if is_of_run && let Some((key, state)) = parse_row(line) {
                visit(key, state)?;
            }
            Ok(())
        })
    }

    fn for_each_line(&self, mut visit: impl FnMut(&str) -> io::Result<()>) -> io::Result<()> {
        let file = match File::open(&self.path) {
            Err(error) if is_missing(&error) => return Ok(()),
            opened => opened?,
        };
        BufReader::new(file).split(b'\n').try_for_each(|line| visit(&String::from_utf8_lossy(&line?)))
    }
}

impl OpenRecord {
    /// Records the result of a line. Write errors are ignored, because they only leave a row counted as paid.
    pub(super) fn record(&mut self, line: &TransferLine, end: &End) {
        if end.is_refused() {
            // A refusal is written at once, so that the row can be corrected even after this process was killed.
            drop(write_row(&mut self.file, RowKey::of(line), RowState::Unpaid).and_then(|()| self.file.flush()));
        } else if end.is_unsent()
            && let Some(earlier) = &self.earlier
        {
            // An earlier process may have sent the row.
            let key = RowKey::of(line);
            drop(write_row(&mut self.file, key, earlier.get(&key).copied().unwrap_or(RowState::Unpaid)));
        }
    }
}

pub(super) fn write_header(out: &mut impl Write, header: &impl Serialize) -> io::Result<()> {
    writeln!(out, "{}", serde_json::to_string(header)?)
}

fn is_header(line: &str) -> bool {
    line.starts_with('{')
}

fn write_row(out: &mut impl Write, RowKey { payment, site, number }: RowKey, state: RowState) -> io::Result<()> {
    writeln!(out, "{:x} {} {site} {number} {}", payment.accounts, payment.amount, state.name())
}

/// Returns `None` for a line that a crash has cut off.
fn parse_row(line: &str) -> Option<(RowKey, RowState)> {
    let mut words = line.split_whitespace();
    let accounts = u64::from_str_radix(words.next()?, 16).ok()?;
    let amount = words.next()?.parse().ok()?;
    let site = words.next()?.parse().ok()?;
    let number = words.next()?.parse().ok()?;

    let name = words.next()?;
    let states = [RowState::Unpaid, RowState::Referenced, RowState::Unreferenced];
    let state = states.into_iter().find(|state| state.name() == name)?;
    Some((RowKey { payment: RowPayment { accounts, amount }, site, number }, state))
}
