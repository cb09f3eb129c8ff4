//! Recognises the formulas of totals rows, and results that were never computed.

use std::collections::BTreeSet;

use calamine::Data;

use super::Position;

/// Functions that add up their arguments. The last two make the totals rows of tables and filters.
const SUMS: [&str; 3] = ["SUM", "SUBTOTAL", "AGGREGATE"];

/// The beginnings of the other functions that summarise a range, such as `SUMIF` and `COUNTA`.
const SUMMARIES: [&str; 6] = ["SUM", "AVERAGE", "MEDIAN", "COUNT", "MIN", "MAX"];

/// The message about a formula whose result is missing, or may be a placeholder. It follows the name of the cell.
pub(crate) const UNCOMPUTED: &str = "has a formula without a value that can be trusted. Recalculate the sheet \
    (Ctrl+Shift+F9 in LibreOffice, Ctrl+Alt+F9 in Excel) and save it. If the result really is 0, type 0";

/// The relation of a formula to the cells above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Formula {
    /// A sum of cells in its own column, such as `SUM(B2:B5)` or `B2+B3`. It adds up data if the data begins at or above
    /// this row, and otherwise only figures in the title.
    SumAbove {
        row: u32,
    },
    /// A sum of a named range, such as `SUM(Cards[Balance])`, which may be anywhere.
    NamedSum,
    Other,
}

impl Formula {
    /// Classifies the formula of the cell `at`, in the sheet with the name `sheet`.
    pub(super) fn parse(formula: &str, at: Position, sheet: &str) -> Self {
        let formula = in_plain_notation(formula, sheet);
        let words = || formula.split(|c: char| !c.is_alphanumeric() && !"!:_".contains(c));
        let has_sum = words().any(|word| SUMS.contains(&word));
        let has_summary = has_sum || words().any(|word| SUMMARIES.iter().any(|name| word.starts_with(name)));

        // A reference to another sheet has a `!`, and so does not parse.
        let mut rows_above = BTreeSet::new();
        let mut range_end = None;
        let mut has_other_cells = formula.contains(['!', '@']) || formula.contains("#THIS ROW");
        for word in words() {
            let (first, last) = word.split_once(':').unwrap_or((word, word));
            let Some(first) = Position::parse(first) else { continue };
            // A function may compute the end of a range, as in `B2:INDEX(...)`.
            let last = Position::parse(last).unwrap_or(first);
            if !(first.column..=last.column).contains(&at.column) || last.row >= at.row {
                has_other_cells = true;
            } else if word.contains(':') {
                range_end = range_end.max(Some(last.row));
            } else {
                rows_above.insert(last.row);
            }
        }

        if has_summary && let Some(row) = range_end {
            return Self::SumAbove { row };
        }

        // A formula that adds something to a single cell, such as `B5+5`, is not a total.
        let last_term = match rows_above.len() {
            1 if has_sum && !has_other_cells => rows_above.first(),
            2.. if has_sum || formula.contains('+') => rows_above.iter().nth_back(1),
            _ => None,
        };
        if let Some(&row) = last_term {
            return Self::SumAbove { row };
        }

        let has_name = words().any(|word| word.starts_with(char::is_alphabetic) && !SUMS.contains(&word));
        if has_sum && has_name && !has_other_cells { Self::NamedSum } else { Self::Other }
    }
}

/// Returns a formula in capitals, with references such as `B2:B5` to its own sheet, and `SALES!B2` to others.
fn in_plain_notation(formula: &str, sheet: &str) -> String {
    let mut formula = formula.to_uppercase().replace('$', "");
    // OpenDocument writes `of:=[.B2:.B5]+[Sales.B2]`.
    if let Some((_, body)) = formula.split_once(":=") {
        formula = body.replace("[.", "[").replace(":.", ":");
        let reference = |piece: &str| if piece.ends_with(']') { piece.replace('.', "!") } else { piece.to_owned() };
        formula = formula.split_inclusive(['[', ']']).map(reference).collect();
    }
    if !formula.contains('!') {
        return formula;
    }

    let sheet = sheet.to_uppercase();
    let own = format!("{sheet}!");
    let formula = formula.replace(&format!("'{sheet}'!"), "");
    let words = formula.split_inclusive(|c: char| !c.is_alphanumeric() && !"!_.".contains(c));
    words.map(|word| word.strip_prefix(&own).unwrap_or(word)).collect()
}

/// Returns true for the result that libraries such as XlsxWriter and Apache POI store for a formula, because they
/// compute none. LibreOffice keeps that result when it saves the file.
pub(super) fn is_zero(result: &Data) -> bool {
    match result {
        Data::Float(number) => *number == 0.0,
        Data::Int(number) => *number == 0,
        Data::DateTime(time) => time.as_f64() == 0.0,
        _ => false,
    }
}
