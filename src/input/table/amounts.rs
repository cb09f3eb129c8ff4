//! Reads a column of amounts. Alone, `50` could be 50.00 or 0.50. But spreadsheets save 50.00 and 12.50 as `50` and
//! `12.5`, so the rest of the column can decide. So can a *denomination*: the unit that the title of the column or a
//! flag names, such as EUR or cents.
//!
//! An amount is *doubtful* if its point or comma could also separate thousands, as in `1.000`.

use super::denomination::{Denomination, is_name_of};
use super::marks::DecimalMarks;
use super::{Cell, CellType, ProvenMark, TableOptions, without_plus};
use crate::types::amount::without_minus;
use crate::types::currency::is_currency;
use crate::types::number::{DecimalMark, normalize, number_in};
use crate::types::text::brief;
use crate::types::{Amount, AmountError, SumError, Unit, UnitTable};

/// Reasons why a cell is not an amount.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CellAmountError {
    #[error(transparent)]
    Sum(#[from] SumError),
    /// The format of a number cell contradicts the unit, or a cell in another currency has no number.
    #[error("{0}")]
    Format(String),
}

/// A balance as its file states it. Only a row that gets no money may have another kind than `Funds`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StatedBalance {
    Funds(Amount),
    Empty,
    Debt(Amount),
    /// An amount in another currency than its account, with its unit and sign if that currency is known.
    Foreign(Option<(Unit, i128)>),
}

/// The amounts of a column, read from top to bottom. Only amounts of the same unit explain each other.
#[derive(Debug, Default)]
pub(crate) struct Amounts {
    by_unit: Vec<AmountsInUnit>,
    /// The denomination that a flag names.
    given: Option<Denomination>,
    /// The denomination that the header of the current table names.
    titled: Option<Denomination>,
    /// The first currency of a row, in a bank without a unit.
    currency: Option<String>,
    marks: DecimalMarks,
    /// True in the first of two passes over the file, in which a doubtful amount is no error.
    only_finds_marks: bool,
    /// The warning about the first doubtful amount that was read as thousands, and the number of further ones.
    thousands: Option<(String, u64)>,
}

impl Amounts {
    pub(crate) fn new(options: &TableOptions) -> Self {
        let given = options.amounts_in.clone();
        let marks = DecimalMarks::new(options.decimal_marks.clone());
        Self { given, marks, only_finds_marks: options.only_finds_marks, ..Self::default() }
    }

    /// Returns the decimal marks that the amounts so far prove, for each table.
    pub(crate) fn decimal_marks(&self) -> Vec<ProvenMark> {
        self.marks.proven()
    }

    /// Fails if the flag, the header, or the `currency` in a row names another unit than that of the row's account.
    pub(crate) fn check_unit(&mut self, unit: Unit, currency: &str) -> Result<(), String> {
        self.given.iter().chain(&self.titled).try_for_each(|denomination| denomination.check(unit))?;
        if currency.is_empty() || is_name_of(unit, currency) {
            return Ok(());
        }
        let shown: String = currency.chars().take(40).collect();
        let expected = match unit.is_none() {
            true => self.currency.get_or_insert_with(|| shown.clone()).as_str(),
            false => unit.name(),
        };
        match expected.eq_ignore_ascii_case(&shown) {
            true => Ok(()),
            false => Err(format!("the currency is {shown:?}, not {expected:?}; delete the row, or convert its amount")),
        }
    }

    /// Reads the next amount. Without a denomination, a whole number counts as whole units, which holds only if
    /// [`Self::end`] confirms it.
    pub(crate) fn read(&mut self, line: u64, unit: Unit, cell: &Cell<'_>) -> Result<Amount, CellAmountError> {
        let is_zero = || !cell.text.contains(|c: char| c.is_numeric() && c != '0');
        match self.read_unsigned(line, unit, cell) {
            // Programs that compute with floating-point numbers write -0.00.
            Err(CellAmountError::Sum(SumError::Amount(AmountError::Negative(_)))) if is_zero() => Ok(Amount::ZERO),
            read => read,
        }
    }

    /// Reads the amount in a row that gets no money. The cell may be empty or negative, and the cell or the row's
    /// `currency` may name another unit.
    pub(crate) fn read_unpaid(
        &mut self,
        line: u64,
        unit: Unit,
        cell: &Cell<'_>,
        currency: &str,
    ) -> Result<StatedBalance, CellAmountError> {
        if cell.text.is_empty() {
            return Ok(StatedBalance::Empty);
        }

        let text = without_plus(cell.text.strip_prefix('\'').unwrap_or(&cell.text));
        let unsigned = without_minus(&normalize(text));
        let cell = Cell { text: unsigned.as_deref().unwrap_or(text).into(), ..cell.clone() };

        // In a bank without a unit, only a row that gets money decides which currency the file has.
        let files_currency = self.currency.clone();
        let fits = self.check_unit(unit, currency).is_ok();
        self.currency = files_currency;

        let currency = if fits {
            match self.read(line, unit, &cell) {
                Ok(amount) if unsigned.is_some() => return Ok(StatedBalance::Debt(amount)),
                Ok(amount) => return Ok(StatedBalance::Funds(amount)),
                Err(error) => other_currency_in(&cell, unit).ok_or(error)?,
            }
        } else {
            currency.to_owned()
        };
        if !Unit::may_read(&cell.text) {
            return Err(CellAmountError::Format(format!("{:?} is not an amount", brief(text, 40))));
        }

        let sign = if unsigned.is_some() { -1 } else { 1 };
        let in_unit = |unit| Some((unit, sign * i128::from(self.readings(unit, &cell.text).next()?.units())));
        Ok(StatedBalance::Foreign(unit_named(&currency).filter(|other| *other != unit).and_then(in_unit)))
    }

    fn read_unsigned(&mut self, line: u64, unit: Unit, cell: &Cell<'_>) -> Result<Amount, CellAmountError> {
        let text = without_plus(cell.text.strip_prefix('\'').unwrap_or(&cell.text));
        let CellType::Number(number) = &cell.kind else { return Ok(self.read_text(line, unit, text)?) };
        let in_cents = self.denomination().is_some_and(|denomination| denomination.is_cents);
        let counts_units =
            number.counts_units(unit, in_cents, self.given.is_some()).map_err(CellAmountError::Format)?;
        let has_decimals = text.contains('.');
        if in_cents || !counts_units && !has_decimals {
            return Ok(self.read_cell(line, unit, text)?);
        }
        // A number has no separators, so it proves nothing about those in the texts of its column.
        self.in_unit(unit).has_decimals |= has_decimals;
        let unmistakable = if DecimalMark::doubtful_in(text).is_some() { &format!("{text}0") } else { text };
        Ok(unit.read_counting(unmistakable, Some(DecimalMark::Point), true)?)
    }

    fn read_text(&mut self, line: u64, unit: Unit, text: &str) -> Result<Amount, SumError> {
        let amount = match self.read_cell(line, unit, text) {
            Err(_) if self.only_finds_marks && DecimalMark::doubtful_in(text).is_some() => Amount::ZERO,
            read => read?,
        };
        match (unit.thousands_warning(text, amount), &mut self.thousands) {
            (None, _) => {}
            (Some(_), Some((_, further))) => *further += 1,
            (Some(warning), None) => self.thousands = Some((format!("line {line}: {warning}"), 0)),
        }
        Ok(amount)
    }

    /// Returns a sentence about the doubtful amounts that were read as thousands, if there are any.
    pub(crate) fn warning(&self) -> Option<String> {
        let (first, further) = self.thousands.as_ref()?;
        Some(if *further == 0 { first.clone() } else { format!("{first}; so are {further} more") })
    }

    /// Returns the amounts that a text outside of the column may mean, if it counts like the column. The likeliest
    /// comes first.
    pub(crate) fn readings(&self, unit: Unit, text: &str) -> impl Iterator<Item = Amount> + use<> {
        let in_cents = self.denomination().filter(|denomination| denomination.is_cents).map(|_| read_cents(unit, text));
        let in_units = [DecimalMark::Point, DecimalMark::Comma].map(|mark| unit.read_counting(text, Some(mark), true));
        in_cents.into_iter().chain(in_units).flatten()
    }

    pub(super) fn denomination(&self) -> Option<&Denomination> {
        self.given.as_ref().or(self.titled.as_ref())
    }

    fn read_cell(&mut self, line: u64, unit: Unit, text: &str) -> Result<Amount, SumError> {
        let mark = self.marks.mark_for(line, unit, text);
        match self.denomination() {
            Some(denomination) if denomination.is_cents => return read_cents(unit, text),
            Some(_) => return unit.read_counting(text, mark, true),
            None => {}
        }
        self.in_unit(unit).read(line, text, mark)
    }

    fn in_unit(&mut self, unit: Unit) -> &mut AmountsInUnit {
        let position = self.by_unit.iter().position(|amounts| amounts.unit == unit).unwrap_or_else(|| {
            self.by_unit.push(AmountsInUnit::new(unit));
            self.by_unit.len() - 1
        });
        &mut self.by_unit[position]
    }

    /// Begins another table of the same file. It may come from another program, and count in other units.
    ///
    /// # Errors
    /// The denomination in its header contradicts the flag.
    pub(crate) fn next_table(&mut self, titled: Option<&Denomination>) -> Result<(), String> {
        for amounts in &mut self.by_unit {
            *amounts = AmountsInUnit { ambiguous: amounts.end(), ..AmountsInUnit::new(amounts.unit) };
        }
        self.marks.next_table();
        self.titled = titled.cloned();
        match self.given.as_ref().zip(titled) {
            Some((given, titled)) if given.is_cents != titled.is_cents => {
                Err(format!("the header says that the amounts are in {titled}, and --amounts-in {given}; correct one"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the line of the first amount that could mean two sums, and advice.
    pub(crate) fn end(&mut self) -> Option<(u64, String)> {
        if let Some(doubt) = self.marks.end() {
            return Some(doubt);
        }
        let ambiguous = self.by_unit.iter_mut().filter_map(|amounts| Some((amounts.end()?, amounts.unit)));
        let ((line, error), unit) = ambiguous.min_by_key(|((line, _), _)| *line)?;
        let name = unit.name();
        let advice = format!("or say what the whole column counts: --amounts-in {name}, or the title amount ({name})");
        Some((line, format!("{error}, {advice}")))
    }
}

/// Returns the currency that a cell names or shows beside its number, unless that is the currency of `unit`.
fn other_currency_in(cell: &Cell<'_>, unit: Unit) -> Option<String> {
    let shown = normalize(if let CellType::Number(number) = &cell.kind { number.text() } else { &cell.text });
    let (before, after) = shown.split_once(number_in(&shown))?;
    let mut names = before.split_whitespace().chain(after.split_whitespace());
    names.find(|name| !unit.is_none() && is_currency(name) && !is_name_of(unit, name)).map(str::to_owned)
}

/// Returns the unit of the bank that has this name, or else the currency with this code.
fn unit_named(name: &str) -> Option<Unit> {
    let of_bank = UnitTable::with_current(|units| units.iter().find(|unit| !unit.is_none() && is_name_of(*unit, name)));
    of_bank.or_else(|| name.to_ascii_uppercase().parse().ok())
}

fn read_cents(unit: Unit, text: &str) -> Result<Amount, SumError> {
    let minor_units_per_cent = 10_u64.pow(unit.decimals().saturating_sub(2).into());
    let minor_units = text.parse::<Amount>()?.units().checked_mul(minor_units_per_cent);
    Ok(Amount::new(minor_units.ok_or_else(|| AmountError::TooLarge(text.to_owned()))?))
}

#[derive(Debug)]
struct AmountsInUnit {
    unit: Unit,
    /// The first whole number of the current table, with its line.
    whole: Option<(u64, SumError)>,
    /// True if an amount has decimals, so that the table counts in whole units.
    has_decimals: bool,
    /// True if the decimals of an amount end with a zero. Its writer would have written 50.00.
    keeps_zeros: bool,
    /// The first whole number that its table has not explained.
    ambiguous: Option<(u64, SumError)>,
}

impl AmountsInUnit {
    fn new(unit: Unit) -> Self {
        Self { unit, whole: None, has_decimals: false, keeps_zeros: false, ambiguous: None }
    }

    fn read(&mut self, line: u64, text: &str, mark: Option<DecimalMark>) -> Result<Amount, SumError> {
        let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        match self.unit.read_with(text, mark) {
            Err(error @ SumError::Ambiguous { .. }) if are_digits(text) => {
                self.whole.get_or_insert((line, error));
                self.unit.read(&format!("{text}{}", self.unit.fraction()))
            }
            Ok(amount) if self.unit.decimals() > 0 => {
                let is_decimal_mark = || DecimalMark::doubtful_in(text).is_none_or(|written| mark == Some(written));
                if let Some((whole, decimals)) = text.split_once(['.', ','])
                    && is_decimal_mark()
                    && are_digits(whole)
                    && are_digits(decimals)
                {
                    self.has_decimals = true;
                    self.keeps_zeros |= decimals.ends_with('0');
                }
                Ok(amount)
            }
            read => read,
        }
    }

    /// Returns the first whole number that could mean two sums. A table explains its whole numbers if it has decimals,
    /// and drops their last zeros: then `50` stands for 50.00.
    fn end(&mut self) -> Option<(u64, SumError)> {
        let is_explained = self.has_decimals && !self.keeps_zeros;
        let ambiguous = self.ambiguous.take();
        let whole = self.whole.take();
        if is_explained { ambiguous } else { ambiguous.or(whole) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the cents of a column, or the line that is rejected. `|` stands for a new header.
    fn read(column: &str) -> Result<Vec<u64>, u64> {
        let (mut amounts, mut cents) = (Amounts::default(), Vec::new());
        for (line, text) in (1..).zip(column.split(' ')) {
            match text {
                "|" => amounts.next_table(None).unwrap(),
                text => cents.push(amounts.read_text(line, "EUR".parse().unwrap(), text).map_err(|_| line)?.units()),
            }
        }
        amounts.end().map_or(Ok(cents), |(line, _)| Err(line))
    }

    #[test]
    fn a_whole_number_next_to_decimals_without_zeros_means_whole_units() {
        assert_eq!(read("50 12.5"), Ok(vec![5_000, 1_250]));
        assert_eq!(read("12,55 0 1250 7EUR"), Ok(vec![1_255, 0, 125_000, 700]));
        assert_eq!(read("50 12.5 | 12.50"), Ok(vec![5_000, 1_250, 1_250]));
    }

    /// Returns the fils of a column in KWD after two readings, or the line that is rejected.
    fn read_dinars(column: &str) -> Result<Vec<u64>, u64> {
        let read = |decimal_marks| {
            let (mut amounts, mut fils) =
                (Amounts::new(&TableOptions { decimal_marks, ..Default::default() }), Vec::new());
            for (line, text) in (1..).zip(column.split(' ')) {
                match text {
                    "|" => amounts.next_table(None).unwrap(),
                    text => fils.push(amounts.read_text(line, "KWD".parse().unwrap(), text).unwrap().units()),
                }
            }
            (amounts, fils)
        };
        let (mut amounts, fils) = read(read(Vec::new()).0.decimal_marks());
        amounts.end().map_or(Ok(fils), |(line, _)| Err(line))
    }

    #[test]
    fn u8_another_amount_of_its_table_settles_a_doubtful_mark() {
        assert_eq!(read_dinars("1.250 0.125"), Ok(vec![1_250, 125]));
        assert_eq!(read_dinars("1,250 1.250 2,500.750"), Ok(vec![1_250_000, 1_250, 2_500_750]));
        assert_eq!(read_dinars("12,5 1.250 | 1.250 0.5"), Ok(vec![12_500, 1_250_000, 1_250, 500]));
        assert_eq!(read_dinars("5 1.255 0.5"), Ok(vec![5_000, 1_255, 500]));
        for (column, line) in [("1.250 12.500", 1), ("0.5 1.250 0,5", 2), ("0.5 | 1.250", 3), ("1.250 1,250", 1)] {
            assert_eq!(read_dinars(column), Err(line), "{column}");
        }
    }

    #[test]
    fn a_single_reading_rejects_thousands_that_a_later_amount_contradicts() {
        assert_eq!(read("€7.125 €12.50"), Err(1));
        assert_eq!(read("€7.125 €1,250"), Err(2));
        assert_eq!(read("€7.125 €12,50 | €12.50 €7.120"), Ok(vec![712_500, 1_250, 1_250, 712]));
    }

    #[test]
    fn an_amount_with_two_valid_readings_needs_another_amount_that_decides() {
        assert_eq!(read("€12.500 €7.250"), Err(1));
        assert_eq!(read("€7.125 €12.500"), Err(1));
        assert_eq!(read("€3,50 €12.500"), Ok(vec![350, 1_250_000]));
        assert_eq!(read("€3.50 €12.500"), Ok(vec![350, 1_250]));
    }

    #[test]
    fn decimals_explain_no_whole_number_of_another_unit() {
        let mut amounts = Amounts::default();
        let rows = [(1, "PTS:0", "50"), (2, "USD", "12.5"), (3, "EUR", "50")];
        let read = rows.map(|(line, unit, text)| amounts.read_text(line, unit.parse().unwrap(), text).unwrap().units());
        assert_eq!((read, amounts.end().map(|(line, _)| line)), ([50, 1_250, 5_000], Some(3)));
    }

    #[test]
    fn a_whole_number_that_its_table_does_not_explain_is_rejected() {
        for (column, line) in [
            ("50", 1),
            ("0 50 1250", 2),
            ("12.50 50", 2),
            ("12.55 50 3.00", 2),
            ("50 €12.5", 1),
            ("12.5 1.255", 2),
            ("12.5 1,250", 2),
            ("1250 | 12.5", 1),
            ("12.5 | 1250", 3),
        ] {
            assert_eq!(read(column), Err(line), "{column}");
        }
    }
}
