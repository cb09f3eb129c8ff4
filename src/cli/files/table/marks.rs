//! Finds the decimal mark of a column. With three or more decimals, `1.000` alone could be one or a thousand, and an
//! amount such as `0.125` above or below it decides.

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

/// The decimal marks of the tables in a file. Each table may come from another program.
#[derive(Debug, Default)]
pub(super) struct DecimalMarks {
    /// The marks by the number of the table, as far as they are known.
    proven: Vec<ProvenMark>,
    table: usize,
    /// The first doubtful amount of each table that was read with each mark.
    assumed: Vec<Assumption>,
}

#[derive(Debug)]
struct Assumption {
    table: usize,
    mark: DecimalMark,
    line: u64,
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
        if !unit.is_extended() || DecimalMark::spoken().is_some() {
            return DecimalMark::spoken();
        }
        let table = self.table;
        self.proven.resize(self.proven.len().max(table + 1), ProvenMark::None);
        let proven = &mut self.proven[table];
        let Err(doubt @ SumError::AmbiguousMark { .. }) = unit.read_with(text, None) else {
            let mark = DecimalMark::proven_by(text)?;
            let agrees = [ProvenMark::None, ProvenMark::One(mark)].contains(proven);
            *proven = if agrees { ProvenMark::One(mark) } else { ProvenMark::Both };
            return Some(mark);
        };
        let mark = if let ProvenMark::One(mark) = *proven { mark } else { DecimalMark::doubtful_in(text)? };
        if !self.assumed.iter().rev().take_while(|one| one.table == table).any(|one| one.mark == mark) {
            self.assumed.push(Assumption { table, mark, line, doubt });
        }
        Some(mark)
    }

    /// Returns the first amount that its table has not settled, with its line.
    pub(super) fn end(&self) -> Option<(u64, String)> {
        let open = self.assumed.iter().find(|one| self.proven[one.table] != ProvenMark::One(one.mark))?;
        Some((open.line, open.doubt.to_string()))
    }
}

impl TableOptions {
    /// Reads a file once with `find_marks` if its amounts may be doubtful, because the proof can stand below them.
    /// Returns the same input from its beginning, and the options that know the marks.
    pub(crate) fn look_ahead(
        &self,
        input: impl Read,
        find_marks: impl FnOnce(&mut dyn Read) -> Vec<ProvenMark>,
    ) -> io::Result<(impl Read, Self)> {
        let mut recording = Recording { input, copy: SpooledTempFile::new(IN_MEMORY_MAX), error: None };
        let may_doubt =
            DecimalMark::spoken().is_none() && UnitTable::spoken(|units| units.iter().any(Unit::is_extended));
        let decimal_marks = if may_doubt { find_marks(&mut recording) } else { Vec::new() };
        let Recording { input, mut copy, error } = recording;
        error.map_or_else(|| copy.rewind(), Err)?;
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
