//! Finds the decimal mark of a column. Alone, `1.000` could be one or a thousand, and an amount such as `12.50` above
//! or below it decides.
//!
//! An amount such as `1.000` is *doubtful*, and one such as `12.50` *proves* a mark. The proof may stand below, so the
//! file is read twice. [`DecimalMark::current`] is the mark of `--decimal-mark`.

use std::io::{self, Read, Seek as _, Write as _};

use tempfile::SpooledTempFile;

use super::TableOptions;
use crate::types::number::DecimalMark;
use crate::types::{SumError, Unit, UnitTable};

/// Maximum size of a file that stays in memory for its second reading, in bytes.
const IN_MEMORY_MAX: usize = 1 << 20;

/// The decimal marks that the amounts of one table prove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ProvenMark {
    #[default]
    None,
    One(DecimalMark),
    Both,
}

impl ProvenMark {
    fn with(self, mark: DecimalMark) -> Self {
        if [Self::None, Self::One(mark)].contains(&self) { Self::One(mark) } else { Self::Both }
    }
}

/// The decimal marks of the tables in a file. Each table may come from another program.
#[derive(Debug, Default)]
pub(super) struct DecimalMarks {
    /// The marks by the number of the table, as far as they are known.
    proven: Vec<ProvenMark>,
    table: usize,
    /// The first doubtful amount of each table that was read in each way.
    assumed: Vec<Assumption>,
}

/// A doubtful amount, and the way in which it was read.
#[derive(Debug)]
struct Assumption {
    table: usize,
    /// The mark in the amount.
    written: DecimalMark,
    /// The decimal mark with which it was read.
    mark: DecimalMark,
    /// True if the column or the flag must settle the amount.
    needs_proof: bool,
    line: u64,
    text: String,
    /// The error if nothing settles the amount.
    doubt: SumError,
}

impl DecimalMarks {
    /// Begins with the marks that an earlier reading of the file has found.
    pub(super) fn new(proven: Vec<ProvenMark>) -> Self {
        Self { proven, ..Self::default() }
    }

    pub(super) fn proven(&self) -> Vec<ProvenMark> {
        self.proven.clone()
    }

    pub(super) fn next_table(&mut self) {
        self.table += 1;
    }

    /// Returns the mark with which the next amount is read. That holds only if [`Self::end`] confirms it.
    pub(super) fn mark_for(&mut self, line: u64, unit: Unit, text: &str) -> Option<DecimalMark> {
        if unit.is_none() {
            return None;
        }
        let table = self.table;
        self.proven.resize(self.proven.len().max(table + 1), ProvenMark::None);
        let Some(written) = DecimalMark::doubtful_in(text) else {
            let mark = DecimalMark::proven_by(text)?;
            self.proven[table] = self.proven[table].with(mark);
            return Some(mark);
        };
        let known_mark = match (DecimalMark::current(), self.proven[table]) {
            (None, ProvenMark::One(mark)) => Some(mark),
            (flag, _) => flag,
        };
        let needs_proof = needs_proof(unit, text, written);
        let mark = known_mark.unwrap_or(if needs_proof { written } else { written.other() });
        let mut of_table = self.assumed.iter().rev().take_while(|assumption| assumption.table == table);
        if !of_table.any(|assumption| {
            (assumption.written, assumption.mark, assumption.needs_proof) == (written, mark, needs_proof)
        }) {
            let doubt = unit.mark_doubt(text);
            let text = text.chars().take(40).collect();
            self.assumed.push(Assumption { table, written, mark, needs_proof, line, text, doubt });
        }
        Some(mark)
    }

    /// Returns the first doubtful amount that its table does not settle as it was read, with its line.
    pub(super) fn end(&self) -> Option<(u64, String)> {
        self.assumed.iter().find_map(|assumption| Some((assumption.line, self.objection_to(assumption)?)))
    }

    /// Returns the error message for a doubtful amount, unless the flag or its table confirms how it was read.
    fn objection_to(&self, assumption: &Assumption) -> Option<String> {
        let text = &assumption.text;
        let flag = DecimalMark::current();
        let is_contradicted =
            || self.assumed.iter().any(|other| other.table == assumption.table && other.mark != assumption.mark);
        let is_settled = match self.proven[assumption.table] {
            ProvenMark::One(mark) if flag.is_some_and(|flag| flag != mark) => {
                return Some(format!(
                    "{text:?} is ambiguous, because the other amounts use a different decimal separator than \
                     --decimal-mark. Correct the flag or the amounts"
                ));
            }
            ProvenMark::One(mark) => mark == assumption.mark,
            ProvenMark::Both => flag == Some(assumption.mark),
            ProvenMark::None => flag.is_some() || !assumption.needs_proof && !is_contradicted(),
        };
        (!is_settled).then(|| assumption.doubt.to_string())
    }
}

/// Returns true unless thousands are the only valid reading of a doubtful amount with the mark `written`.
fn needs_proof(unit: Unit, text: &str, written: DecimalMark) -> bool {
    let is_valid = |mark| unit.read_counting(text, mark, true).is_ok();
    // One yen is never written as 1,000, but a database pads every number with a point and zeros, whatever it counts.
    let may_be_decimal = unit.decimals() > 0 || written == DecimalMark::Point;
    !is_valid(None) || may_be_decimal && is_valid(Some(written)) && !unit.names_usual_thousands(text, written)
}

impl TableOptions {
    /// Reads a file once with `find_marks` if its amounts may be doubtful, because the proof can stand below them.
    /// Returns the same input from its beginning, and the options that know the marks.
    pub(crate) fn look_ahead(
        &self,
        input: impl Read,
        find_marks: impl FnOnce(&mut dyn Read, Self) -> Vec<ProvenMark>,
    ) -> io::Result<(impl Read, Self)> {
        let mut recording = Recording { input, copy: SpooledTempFile::new(IN_MEMORY_MAX), error: None };
        let may_doubt =
            !self.lacks_amounts && UnitTable::with_current(|units| units.iter().any(|unit| !unit.is_none()));
        let first_reading = Self { only_finds_marks: true, ..self.clone() };
        let decimal_marks = if may_doubt { find_marks(&mut recording, first_reading) } else { Vec::new() };
        let Recording { input, mut copy, error } = recording;
        if let Some(error) = error {
            return Err(error);
        }
        copy.rewind()?;
        Ok((copy.chain(input), Self { decimal_marks, ..self.clone() }))
    }
}

/// A reader that keeps a copy of what it reads, because a pipe cannot be read twice.
struct Recording<R> {
    input: R,
    copy: SpooledTempFile,
    /// The error that ended the reading. The copy may lack bytes then.
    error: Option<io::Error>,
}

impl<R: Read> Read for Recording<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer).and_then(|length| self.copy.write_all(&buffer[..length]).map(|()| length));
        read.map_err(|error| {
            let kind = error.kind();
            if kind != io::ErrorKind::Interrupted {
                self.error = Some(error);
            }
            kind.into()
        })
    }
}
