//! Compares the value of a number cell with the text that its format shows.

use super::denomination::{is_cents, is_known_label, is_name_of};
use super::workbook::{LOCAL_CURRENCY, Position};
use crate::types::Unit;
use crate::types::amount::without_minus;
use crate::types::number::{DecimalMark, normalize, number_in, split_decimals};
use crate::types::text::brief;

/// The largest difference between a value and its text that is only the error of a floating-point number.
const FLOAT_ERROR_MAX: f64 = 1e-9;

/// The look of a number cell in a column of amounts. Its digits agree with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShownNumber {
    at: Position,
    text: String,
    has_decimals: bool,
    /// The words and signs around the digits, such as `€`.
    labels: Vec<String>,
}

impl ShownNumber {
    /// Fails if the cell shows another number than its `value`, such as a percentage or a rounded one.
    pub(super) fn new(at: Position, value: &str, shown: Option<&str>) -> Result<Self, String> {
        let mut number = Self { at, text: brief(shown.unwrap_or(value), 40), has_decimals: false, labels: Vec::new() };
        let Some(shown) = shown else { return Ok(number) };
        // A negative amount gets its own error later, unless its row gets no money. Then its format matters.
        if let Some(unsigned) = value.strip_prefix('-') {
            let shown = without_minus(shown).unwrap_or_else(|| shown.to_owned());
            return Ok(Self::new(at, unsigned, Some(&shown)).unwrap_or(number));
        }

        let normal = normalize(shown);
        let digits = number_in(&normal);
        let exact: f64 = value.parse().unwrap_or_default();
        // Formats for accounting show a dash for 0.
        if digits.is_empty() && exact == 0.0 {
            return Ok(number);
        }

        let is_value = |text: String| text.parse::<f64>().is_ok_and(|shown| (shown - exact).abs() < FLOAT_ERROR_MAX);
        number.has_decimals = match split_decimals(digits) {
            _ if shown.contains('%') => return Err(contradiction(value, shown)),
            Some((whole, decimals)) if is_value(format!("{whole}.{decimals}")) => !decimals.is_empty(),
            // The mark in 1,250 has separated thousands.
            Some((whole, rest)) if DecimalMark::doubtful_in(digits).is_some() && is_value(whole.clone() + rest) => {
                false
            }
            _ => return Err(contradiction(value, shown)),
        };
        let (before, after) = normal.split_once(digits).unwrap_or_default();
        let labels = before.split_whitespace().chain(after.split_whitespace());
        // A format such as #'##0.## leaves its separators beside a short number.
        let labels = labels.map(|label| label.trim_matches(['.', ',', '\'', '’', '+']));
        number.labels = labels.filter(|label| !label.is_empty()).map(str::to_owned).collect();
        Ok(number)
    }

    /// Returns the text that the cell shows, without a minus.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns true if the format shows that the number counts whole units, by decimals or by a currency. Unknown
    /// labels are accepted if the unit `is_confirmed` by `--amounts-in`.
    ///
    /// # Errors
    /// The format contradicts the unit of the account, or a title or flag which says that the column is `in_cents`.
    pub(super) fn counts_units(&self, unit: Unit, in_cents: bool, is_confirmed: bool) -> Result<bool, String> {
        let counts_minor_units = in_cents || unit.is_none();
        let fits = |label: &str| match in_cents {
            true => is_cents(label),
            false => is_name_of(unit, label) || label == LOCAL_CURRENCY && !unit.is_none(),
        };
        let others: Vec<_> = self.labels.iter().filter(|label| !fits(label)).collect();
        let contradicts =
            self.has_decimals && counts_minor_units || others.iter().any(|label| is_known_label(unit, label));
        if !contradicts && (is_confirmed || others.is_empty()) {
            return Ok(!counts_minor_units && (self.has_decimals || !self.labels.is_empty()));
        }

        let advice = match contradicts {
            true => "correct its amount or its format".to_owned(),
            false => {
                format!(
                    "if that is the same, pass --amounts-in {}",
                    if counts_minor_units { "cents" } else { unit.name() }
                )
            }
        };
        let reason = match (in_cents, unit.is_none()) {
            (true, _) => "the column counts cents".to_owned(),
            (false, true) => "the bank has no unit, and counts whole numbers".to_owned(),
            (false, false) => format!("this account counts in {}", unit.name()),
        };
        Err(format!("the cell {} shows {:?}, but {reason}; {advice}", self.at, self.text))
    }
}

/// Returns a name or a reference that is stored as a number, with the zeros and the texts of its format.
pub(super) fn shown_identifier(value: &str, shown: Option<&str>) -> Result<String, String> {
    let Some(shown) = shown else { return Ok(value.to_owned()) };
    let digits = |text: &str| text.replace(|c: char| !c.is_ascii_digit(), "");
    let has_exponent = shown.to_ascii_uppercase().contains("E+");
    let is_complete = digits(shown).contains(&digits(value)) && !shown.contains('%') && !has_exponent;
    if is_complete { Ok(shown.to_owned()) } else { Err(contradiction(value, shown)) }
}

fn contradiction(value: &str, shown: &str) -> String {
    let look = match brief(shown, 40) {
        shown if shown.is_empty() => "its format does not show that number".to_owned(),
        shown if shown.contains('%') => format!("its format shows the percentage {shown:?}"),
        shown => format!("its format shows {shown:?}"),
    };
    format!("holds {}, but {look}; correct its value or its format", brief(value, 40))
}
