//! Joins the lines of a row whose quoted texts have line breaks.

use std::collections::VecDeque;
use std::io::Read;

use super::decoding::DecodingCheck;
use super::prompt_output::{FixedColumns, is_rule_or_count};
use super::{Header, TableOptions};
use crate::types::text_file::{TextError, TextReader};

/// Maximum length of a line in bytes. Accounts and amounts are short, and a note may take the rest.
const LINE_BYTES_MAX: usize = 64 << 10;

/// Maximum number of line breaks in the quoted texts of a row.
const LINE_BREAKS_MAX: usize = 100;

/// Reads the rows of a table.
#[derive(Debug)]
pub(crate) struct RowReader<R> {
    lines: TextReader<R>,
    /// Lines that were read ahead, and come next.
    ahead: VecDeque<Result<RowText, TextError>>,
    /// The first line that continues a text, although it has a number in the column of the amounts.
    doubtful_line: Option<u64>,
    /// The columns of the rule below the header, if only their widths separate the cells.
    fixed_columns: Option<FixedColumns>,
    /// Must get each row, once the caller knows whether that is a header.
    pub(crate) decoding: DecodingCheck,
}

/// The text of a row, with blanks for its line breaks.
#[derive(Debug)]
pub(crate) struct RowText {
    /// Number of its first line.
    pub line: u64,
    pub text: String,
}

impl<R: Read> RowReader<R> {
    pub(crate) fn new(input: R, options: &TableOptions) -> Self {
        let lines = TextReader::with_encoding(input, LINE_BYTES_MAX, options.named_encoding());
        let decoding = DecodingCheck::new(options);
        Self { lines, ahead: VecDeque::new(), doubtful_line: None, fixed_columns: None, decoding }
    }

    pub(super) fn next_line(&mut self) -> Result<Option<RowText>, TextError> {
        if let Some(ahead) = self.ahead.pop_front() {
            return ahead.map(Some);
        }
        let Some(line) = self.lines.next_line()? else { return Ok(None) };
        let text = self.decoding.text_of(line);
        let separated = self.fixed_columns.as_ref().and_then(|columns| columns.separate(&text));
        Ok(Some(RowText { line: line.number(), text: separated.unwrap_or(text) }))
    }

    /// Separates the cells of a header and of all further lines, if the next line is a rule with their widths.
    pub(super) fn follow_rule(&mut self, row: &mut RowText, is_header: impl Fn(&str) -> bool) {
        let below = self.next_line().transpose();
        if let Some(Ok(rule)) = &below
            && let Some(columns) = FixedColumns::of(&rule.text)
            && let Some(header) = columns.separate(&row.text).filter(|header| is_header(header))
        {
            row.text = header;
            self.fixed_columns = Some(columns);
        }
        self.put_back(below.into_iter());
    }

    /// Makes the reader return these lines next.
    pub(super) fn put_back(&mut self, lines: impl DoubleEndedIterator<Item = Result<RowText, TextError>>) {
        for line in lines.rev() {
            self.ahead.push_front(line);
        }
    }

    /// Returns the next line that may be a row. Below a header, also the lines after it that continue a quoted text.
    pub(crate) fn next_row<K: Copy + PartialEq>(
        &mut self,
        header: Option<&Header<K>>,
    ) -> Result<Option<RowText>, TextError> {
        let mut row = loop {
            match self.next_line()? {
                Some(row) if is_rule_or_count(&row.text) => {}
                Some(row) => break row,
                None => return Ok(None),
            }
        };

        let Some(header) = header else { return Ok(Some(row)) };
        for _ in 0..LINE_BREAKS_MAX {
            if row.text.len() > LINE_BYTES_MAX || row.text.starts_with('#') || !header.ends_within_cell(&row.text) {
                break;
            }
            let Some(RowText { line, text }) = self.next_line()? else { break };
            // A quote that was not closed must not swallow the next row. The row with the quote is rejected then.
            if !header.closes_quote_before_amount(&text) {
                if header.is_row_like(&text, &row.text) {
                    break;
                }
                if header.has_amount(&text) {
                    self.doubtful_line.get_or_insert(line);
                }
            }
            row.text = format!("{} {text}", row.text);
        }
        Ok(Some(row))
    }

    /// Returns a sentence about the first line that was read as a text, and could be a row.
    pub(crate) fn warning(&self) -> Option<String> {
        self.doubtful_line.map(|line| format!("line {line} is read as a part of the text in quotes above it"))
    }
}
