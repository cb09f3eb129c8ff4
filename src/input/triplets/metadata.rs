//! Reads the metadata columns of a table, and detects whole numbers to which a program has added a decimal place.
//!
//! If a column has an empty cell, pandas writes customer 100123 as `100123.0`. Filters and totals compare whole values,
//! so they would miss that payment, and metadata can never be corrected.

use std::collections::BTreeMap;

use super::columns::TransferColumnKind;
use crate::input::table::{Cell, CellType, Header, check_not_destroyed, note_without_mark};
use crate::ledger::Metadata;

/// The metadata columns of a file, read from top to bottom.
#[derive(Debug, Default)]
pub(super) struct MetadataValues {
    /// For each column of the present table that has a filled cell: its mistake, unless another cell has disproved it.
    by_position: BTreeMap<usize, Option<(u64, String)>>,
    /// The first mistake in the tables that have ended.
    mistake: Option<(u64, String)>,
}

impl MetadataValues {
    /// Reads the cells of a row like notes. An empty cell adds no pair.
    pub(super) fn read(
        &mut self,
        line: u64,
        header: &Header<TransferColumnKind>,
        cells: &[Cell<'_>],
    ) -> Result<Metadata, String> {
        if header.metadata_keys().is_empty() {
            return Ok(Metadata::default());
        }

        for (at, key) in header.metadata_keys() {
            let Some(cell) = cells.get(*at).filter(|cell| !cell.text.trim().is_empty()) else { continue };
            let text = cell.text.trim();
            let is_confirmed = cell.kind == CellType::TypedText;
            if !is_confirmed {
                check_not_destroyed("metadata value", text)?;
            }
            if !is_confirmed && let Some(whole) = without_zero_decimal(text) {
                self.by_position.entry(*at).or_insert_with(|| Some((line, advice(key, text, whole))));
            } else {
                self.by_position.insert(*at, None);
            }
        }

        let value_at = |at: usize| cells.get(at).map_or("", |cell| note_without_mark(cell.text.trim()));
        let pairs = header.metadata_keys().iter().map(|(at, key)| (key, value_at(*at)));
        Metadata::of_payment(pairs).map_err(|error| error.to_string())
    }

    /// Judges the columns of the table that ends here. Returns the first mistake of the file, with its line.
    pub(super) fn end_table(&mut self) -> Option<(u64, String)> {
        let mistakes = std::mem::take(&mut self.by_position).into_values().flatten();
        self.mistake = mistakes.chain(self.mistake.take()).min();
        self.mistake.clone()
    }
}

/// Returns `100123` for `100123.0`, and `None` for a value of any other form.
fn without_zero_decimal(text: &str) -> Option<&str> {
    let whole = text.strip_suffix(".0").or_else(|| text.strip_suffix(",0"))?;
    whole.parse::<i128>().is_ok_and(|number| number.to_string() == whole).then_some(whole)
}

fn advice(key: &str, text: &str, whole: &str) -> String {
    format!(
        "all values of metadata.{key} have a decimal zero like {text:?}, so a filter for {whole} would miss them. \
         Write {whole} (in pandas, use the type Int64 or str), or write '{text} if the value is correct"
    )
}
