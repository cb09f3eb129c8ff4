//! Tells the user which rows of a table are skipped.

use std::fmt;

use serde_json::{Value, json};

use super::is_margin;
use crate::types::text::brief;

/// Number of rows that are kept for JSON.
const ROWS_MAX: usize = 1_000;

/// Number of rows that are listed for people.
const ROWS_SHOWN: usize = 20;

/// The titles and totals rows of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct SkippedRows {
    first: Vec<SkippedRow>,
    count: usize,
}

#[derive(Clone, Debug)]
struct SkippedRow {
    line: u64,
    kind: &'static str,
    text: String,
}

impl SkippedRows {
    pub(super) fn add_title(&mut self, line: u64, row: &str) {
        self.add(line, "title", row);
    }

    pub(super) fn add_total(&mut self, line: u64, row: &str) {
        self.add(line, "total", row);
    }

    fn add(&mut self, line: u64, kind: &'static str, row: &str) {
        self.count += 1;
        if self.first.len() < ROWS_MAX {
            self.first.push(SkippedRow { line, kind, text: excerpt(row) });
        }
    }

    /// Returns a sentence for each of the first rows, and one for the rest.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let sentence =
            |SkippedRow { line, kind, text }: &SkippedRow| format!("line {line} is skipped as a {kind}: {text}");
        let more = (self.count > ROWS_SHOWN).then(|| format!("{} more lines are skipped", self.count - ROWS_SHOWN));
        self.first.iter().take(ROWS_SHOWN).map(sentence).chain(more).collect()
    }

    pub(crate) fn json(&self) -> Value {
        self.first.iter().map(|row| json!({ "line": row.line, "kind": row.kind, "text": row.text })).collect()
    }
}

/// Formats the sentences as a paragraph with an empty line after it, or as nothing.
impl fmt::Display for SkippedRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentences().iter().try_for_each(|sentence| writeln!(f, "{sentence}"))?;
        if self.count > 0 { writeln!(f) } else { Ok(()) }
    }
}

/// Returns the beginning of a row for a message, without its empty cells at both ends.
pub(super) fn excerpt(row: &str) -> String {
    brief(row.trim_matches(is_margin), 60)
}
