//! Compares a file with the total and the number of rows that its user expects.

use clap::Args;

use super::Amounts;
use crate::types::amount::without_minus;
use crate::types::{Amount, Unit, UnitTable};

/// The control totals of a file, which come from the system or the person that made it.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ControlTotals {
    /// Rejects the file unless its amounts add up to this total. Repeat it for each further unit, as in 20PTS.
    #[arg(long = "expect-total", value_name = "AMOUNT", allow_negative_numbers = true)]
    totals: Vec<String>,
    /// Rejects the file unless it has this many rows, not counting titles, headers and totals rows.
    #[arg(long = "expect-rows", value_name = "COUNT")]
    rows: Option<u64>,
}

impl ControlTotals {
    pub(super) fn has_total(&self) -> bool {
        !self.totals.is_empty()
    }

    /// Fails unless a file with this number of `rows`, and with these `sums` of its units, is as expected. The
    /// `foreign` sums are in other units than their accounts, and are compared only if a total names their unit.
    pub(super) fn check(
        &self,
        rows: u64,
        sums: &[(Unit, i128)],
        foreign: &[(Unit, i128)],
        amounts: &Amounts,
    ) -> Result<(), String> {
        let mismatch = |found: String, expected: String| {
            Err(format!("the file ends with {found}, but {expected}. Compare the file with its source"))
        };
        if let Some(expected) = self.rows.filter(|expected| *expected != rows) {
            let plural = if rows == 1 { "" } else { "s" };
            return mismatch(format!("{rows} row{plural} of data"), format!("--expect-rows is {expected}"));
        }

        let total = |unit, sum| format!("a total of {}", sum_text(unit, sum));
        let default_unit = if let [(only, _)] = sums { *only } else { Unit::current() };
        let mut checked = Vec::new();
        for text in &self.totals {
            let unsigned = without_minus(text);
            let (unit, expected) = read_total(unsigned.as_ref().unwrap_or(text), default_unit, foreign, amounts)?;
            let expected = i128::from(expected.units()) * if unsigned.is_some() { -1 } else { 1 };

            let sum: i128 = sums.iter().chain(foreign).filter(|(other, _)| *other == unit).map(|(_, sum)| sum).sum();
            if sum != expected {
                return mismatch(total(unit, sum), format!("--expect-total is {}", sum_text(unit, expected)));
            }
            checked.push(unit);
        }

        match sums.iter().find(|(unit, sum)| self.has_total() && *sum != 0 && !checked.contains(unit)) {
            Some(&(unit, sum)) => mismatch(total(unit, sum), "no --expect-total is in that unit".to_owned()),
            None => Ok(()),
        }
    }
}

/// Reads an expected total, which is in `default_unit` unless it names another unit of the bank or the file.
fn read_total(
    text: &str,
    default_unit: Unit,
    foreign: &[(Unit, i128)],
    amounts: &Amounts,
) -> Result<(Unit, Amount), String> {
    let error = match default_unit.read(text) {
        Ok(amount) => return Ok((default_unit, amount)),
        Err(error) => format!("--expect-total: {error}"),
    };

    // A whole number counts like the column, if a flag or the header says what that counts.
    if text.bytes().all(|byte| byte.is_ascii_digit()) && amounts.denomination().is_some() {
        return Ok((default_unit, amounts.readings(default_unit, text).next().ok_or(error)?));
    }

    let has_name = text.contains(|c: char| !c.is_ascii_digit() && !" .,'".contains(c));
    if !has_name {
        return Err(error);
    }
    let read = |unit: Unit| Some((unit, unit.read(text).ok()?));
    let in_bank = UnitTable::with_current(|units| units.iter().find_map(read));
    in_bank.or_else(|| foreign.iter().find_map(|(unit, _)| read(*unit))).ok_or(error)
}

/// Formats a sum, which may exceed the largest amount.
pub(super) fn sum_text(unit: Unit, sum: i128) -> String {
    format!("{} {}", unit.signed_digits(sum), unit.name()).trim_end().to_owned()
}
