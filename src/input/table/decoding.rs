//! Rejects a table whose undecodable bytes may have changed a text that is used.
//!
//! Such bytes are harmless in comments and unused cells. But they show that the file is read in the wrong encoding, so
//! any other character outside ASCII may be misread too, even if it could be decoded.

use std::borrow::Cow;

use super::skipped::excerpt;
use super::{CellRole, ColumnKind, Header, RowText, TableOptions};
use crate::types::text_file::{TextError, TextFault, TextLine};

const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// The facts about the encoding of a table that its lines have shown so far.
#[derive(Debug, Default)]
pub(crate) struct DecodingCheck {
    has_named_encoding: bool,
    drops_notes: bool,
    /// The first line with undecodable bytes.
    undecodable_line: Option<u64>,
    /// The error for the first line that has a replacement character before its comment.
    first_damage: Option<TextError>,
    /// The first used text that is not ASCII, with its line.
    first_accent: Option<(u64, String)>,
}

impl DecodingCheck {
    pub(super) fn new(options: &TableOptions) -> Self {
        Self {
            has_named_encoding: options.named_encoding().is_some(),
            drops_notes: options.drops_notes,
            ..Self::default()
        }
    }

    /// Returns the text of a line, with replacement characters for its undecodable bytes and its NUL bytes.
    pub(super) fn text_of(&mut self, line: TextLine<'_>) -> String {
        if let Ok(text) = line.text() {
            return text.to_owned();
        }

        // In valid UTF-8, a replacement character was put there by another program, and says nothing about the rest.
        let text = String::from_utf8_lossy(line.bytes());
        if matches!(text, Cow::Owned(_)) || self.has_named_encoding && text.contains(REPLACEMENT) {
            self.undecodable_line.get_or_insert(line.number());
        }

        let text = text.replace('\0', "\u{fffd}");
        if before_comment(&text).contains(REPLACEMENT) {
            self.first_damage.get_or_insert_with(|| damaged(line.number(), &text));
        }
        text
    }

    /// Fails if a used text of this row or of an earlier one may be misread. The row may be the `header` itself.
    pub(crate) fn check<K: ColumnKind>(&mut self, row: &RowText, header: Option<&Header<K>>) -> Result<(), TextError> {
        // The fast path: most rows cannot change the result.
        if row.text.is_ascii() || self.first_accent.is_some() && !row.text.contains(REPLACEMENT) {
            return Ok(());
        }

        let whole_row = || vec![(CellRole::Identifier, before_comment(&row.text).into())];
        for (role, text) in header.map_or_else(whole_row, |header| header.used_texts(&row.text)) {
            let is_note = role == CellRole::Note;
            if text.is_ascii() || is_note && self.drops_notes {
                continue;
            }
            if text.contains(REPLACEMENT) && (!is_note || self.undecodable_line.is_some()) {
                return Err(damaged(row.line, &text));
            }
            self.first_accent.get_or_insert_with(|| (row.line, excerpt(&text)));
        }

        let (Some((line, text)), Some(cause)) = (&self.first_accent, self.undecodable_line) else { return Ok(()) };
        let what = format!("{text:?} may be misread, because line {cause} has bytes that cannot be decoded");
        Err(TextError { line: *line, fault: TextFault::Misread(what) })
    }

    /// Fails if undecodable bytes may have caused the `mistake` of a row, whose own advice would mislead. In a table
    /// that seems to have no header, they may have hidden it.
    pub(crate) fn check_cause(&self, row: &RowText, mistake: &str, has_header: bool) -> Result<(), TextError> {
        match &self.first_damage {
            _ if mistake.contains(REPLACEMENT) => Err(damaged(row.line, &row.text)),
            Some(damage) if !has_header => Err(damage.clone()),
            _ => Ok(()),
        }
    }
}

fn before_comment(row: &str) -> &str {
    row.split('#').next().unwrap_or_default()
}

fn damaged(line: u64, text: &str) -> TextError {
    TextError { line, fault: TextFault::Misread(format!("{:?} has bytes that cannot be decoded", excerpt(text))) }
}
