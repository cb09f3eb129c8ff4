//! Rejects a table whose undecodable bytes may have changed a text that is used.
//!
//! Such bytes are harmless in comments and unused cells. But they show that the file is read in the wrong encoding, so
//! any other character outside ASCII may be misread too, even if it could be decoded.
//!
//! A code page can decode most bytes, so a UTF-8 file that is read in one may have no such bytes.
//! The user is asked about it.

use std::borrow::Cow;

use encoding_rs::Encoding;

use super::skipped::excerpt;
use super::{CellRole, ColumnKind, Header, RowText, TableOptions};
use crate::types::text_file::{TextError, TextFault, TextLine};

const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// The facts about the encoding of a table that its lines have shown so far.
#[derive(Debug, Default)]
pub(crate) struct DecodingCheck {
    has_named_encoding: bool,
    /// True if that encoding is a code page, and no form of Unicode.
    has_code_page: bool,
    /// The named code page, as long as every line is valid UTF-8 too.
    doubtful_code_page: Option<&'static Encoding>,
    /// True if a line has a plausible text outside ASCII when it is read as UTF-8.
    looks_like_utf8: bool,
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
        // The library cannot encode UTF-16, and offers UTF-8 in its place.
        let code_page = options.named_encoding().filter(|named| named.output_encoding() == *named);
        Self {
            has_named_encoding: options.named_encoding().is_some(),
            has_code_page: code_page.is_some(),
            doubtful_code_page: code_page,
            drops_notes: options.drops_notes,
            ..Self::default()
        }
    }

    /// Returns the text of a line, with replacement characters for its undecodable bytes and its NUL bytes.
    pub(super) fn text_of(&mut self, line: TextLine<'_>) -> String {
        // A code page turns the bytes that it lacks into these control characters, so they show that it is the wrong one.
        let has_code_page = self.has_code_page;
        let is_gap = move |character: char| has_code_page && ('\u{80}'..='\u{9f}').contains(&character);

        if let Ok(text) = line.text() {
            self.compare_with_utf8(text);
            if !has_code_page || !text.contains(is_gap) {
                return text.to_owned();
            }
        }

        // In valid UTF-8, a replacement character was put there by another program, and says nothing about the rest.
        let text = String::from_utf8_lossy(line.bytes());
        let is_invalid = matches!(text, Cow::Owned(_));
        if is_invalid || text.contains(is_gap) || self.has_named_encoding && text.contains(REPLACEMENT) {
            self.undecodable_line.get_or_insert(line.number());
        }

        let text = text.replace(|character| character == '\0' || is_gap(character), "\u{fffd}");
        if self.first_damage.is_none() && before_comment(&text).contains(REPLACEMENT) {
            self.first_damage = Some(self.damaged(line.number(), &text));
        }
        text
    }

    /// Notes what the bytes of a line that was read in a code page would mean in UTF-8.
    fn compare_with_utf8(&mut self, text: &str) {
        let Some(code_page) = self.doubtful_code_page else { return };
        if text.is_ascii() {
            return;
        }

        let (bytes, _, has_other_characters) = code_page.encode(text);
        match str::from_utf8(&bytes) {
            Ok(other) if !has_other_characters => self.looks_like_utf8 |= has_plausible_accent(other),
            _ => self.doubtful_code_page = None,
        }
    }

    /// Returns a doubt if a used text is not ASCII, and the file seems to be UTF-8 instead of its named code page.
    pub(crate) fn doubt(&self) -> Option<String> {
        if !self.looks_like_utf8 {
            return None;
        }

        let code_page = self.doubtful_code_page?.name();
        let (line, text) = self.first_accent.as_ref()?;
        Some(format!(
            "The file seems to be UTF-8, so {code_page} garbles {text:?} in line {line}, and a correct copy could be \
             paid again. To read it as UTF-8, leave out --encoding."
        ))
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
                return Err(self.damaged(row.line, &text));
            }
            self.first_accent.get_or_insert_with(|| (row.line, excerpt(&text)));
        }

        let (Some((line, text)), Some(cause)) = (&self.first_accent, self.undecodable_line) else { return Ok(()) };
        let what = format!("{text:?} may be misread, because line {cause} has bytes that cannot be decoded");
        Err(self.misread(*line, what))
    }

    /// Fails if undecodable bytes may have caused the `mistake` of a row, whose own advice would mislead. In a table
    /// that seems to have no header, they may have hidden it.
    pub(crate) fn check_cause(&self, row: &RowText, mistake: &str, has_header: bool) -> Result<(), TextError> {
        match &self.first_damage {
            _ if mistake.contains(REPLACEMENT) => Err(self.damaged(row.line, &row.text)),
            Some(damage) if !has_header => Err(damage.clone()),
            _ => Ok(()),
        }
    }

    fn damaged(&self, line: u64, text: &str) -> TextError {
        self.misread(line, format!("{:?} has bytes that cannot be decoded", excerpt(text)))
    }

    fn misread(&self, line: u64, what: String) -> TextError {
        let fault = if self.has_named_encoding { TextFault::MisreadAsNamed(what) } else { TextFault::Misread(what) };
        TextError { line, fault }
    }
}

/// Returns true if a text has a character outside ASCII that is no coincidence. The bytes of real words such as `KRÍŽ`
/// are valid UTF-8 too, but they put a rare mark or another script directly after a Latin letter.
fn has_plausible_accent(text: &str) -> bool {
    let is_coincidence = |at: usize, character: char| {
        ('\u{340}'..'\u{800}').contains(&character) && text[..at].ends_with(|c: char| c.is_ascii_alphabetic())
    };
    text.char_indices().any(|(at, character)| !character.is_ascii() && !is_coincidence(at, character))
}

fn before_comment(row: &str) -> &str {
    row.split('#').next().unwrap_or_default()
}
