//! The styles of cells in `.xlsx` and `.xls` files, as far as they change how a cell is read.

use std::collections::BTreeMap;

use super::number_format::NumberFormat;
use super::values::Look;

/// The sign in the built-in currency formats, which show the currency of the computer that opens the file.
pub(crate) const LOCAL_CURRENCY: &str = "¤";

/// The ids of the built-in formats end here.
const BUILT_IN_END: u32 = 59;

/// Maximum number of formats that a file defines. Excel allows about 250.
const FORMATS_MAX: usize = 1 << 16;

pub(super) struct Styles {
    formats: BTreeMap<u32, NumberFormat>,
    /// The id of each style's format, and true if the style marks its cells as typed text.
    by_index: Vec<(u32, bool)>,
}

impl Default for Styles {
    fn default() -> Self {
        let format = |id| {
            let mut format = NumberFormat::parse(built_in(id));
            format.is_local = matches!(id, 14 | 22);
            (id, format)
        };
        Self { formats: (1..BUILT_IN_END).map(format).collect(), by_index: Vec::new() }
    }
}

impl Styles {
    pub(super) fn define_format(&mut self, id: u32, code: &str) {
        if self.formats.len() < FORMATS_MAX {
            self.formats.insert(id, NumberFormat::parse(code));
        }
    }

    pub(super) fn add(&mut self, format_id: u32, is_typed: bool) {
        self.by_index.push((format_id, is_typed));
    }

    /// Returns the format of a style, and true if the style marks its cells as typed text.
    pub(super) fn get(&self, index: usize) -> (Look<'_>, bool) {
        let (format_id, is_typed) = self.by_index.get(index).copied().unwrap_or_default();
        (self.formats.get(&format_id).map_or(Look::General, Look::Format), is_typed)
    }
}

/// Returns a format that files use without defining it (ECMA-376, part 1, 18.8.30). Dates that depend on the locale
/// get the order of ISO 8601, and sections for negative numbers are left out.
fn built_in(id: u32) -> &'static str {
    match id {
        1 => "0",
        2 => "0.00",
        3 | 37 | 38 | 41 => "#,##0",
        4 | 39 | 40 | 43 => "#,##0.00",
        5 | 6 | 42 => "¤#,##0",
        7 | 8 | 44 => "¤#,##0.00",
        9 => "0%",
        10 => "0.00%",
        11 | 48 => "0.00E+00",
        12 | 13 => "# ?/?",
        14 | 27..=31 | 36 | 50 | 51 | 54 | 57 | 58 => "yyyy-mm-dd",
        15 => "d-mmm-yy",
        16 => "d-mmm",
        17 => "mmm-yy",
        18..=21 | 32..=35 | 45..=47 | 52 | 53 | 55 | 56 => "h:mm:ss",
        22 => "yyyy-mm-dd hh:mm",
        _ => "General",
    }
}
