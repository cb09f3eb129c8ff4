//! The unit of the bank's money, and amounts as people write them. Programs use whole numbers of the smallest part.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::amount::{Amount, AmountError};
use super::currency::{decimals_of, has_sign, is_currency};
use super::hash::Hasher;
use super::names::AccountId;
use super::number::{DECIMAL_DIGITS_MAX, DecimalMark, normalize, number_in, split_decimals};
use super::unit_table::UnitTable;

/// Longest name of a unit, in letters.
const NAME_MAX: usize = 8;

/// Largest number of decimals. The total of a bank can then be 18 billion units.
const DECIMALS_MAX: u8 = 9;

/// The decimals of most currencies. Releases before 0.5.0 read no unit with more.
const USUAL_DECIMALS: u8 = 2;

/// The unit of the bank's money, such as `EUR:2`: a name and a number of decimals. Without a name, people also write
/// whole numbers of the smallest part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Unit {
    name: [u8; NAME_MAX],
    decimals: u8,
}

/// Why a text is not a unit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a unit; write a name of up to {NAME_MAX} letters and up to {DECIMALS_MAX} decimals, such as EUR:2 or kWh:0"
)]
pub struct UnitError(String);

/// Why a text is not an amount in a unit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SumError {
    /// The text is not an amount in the smallest part.
    #[error(transparent)]
    Amount(#[from] AmountError),
    /// The text could mean whole units or smallest parts.
    #[error("{text:?} could mean {whole} or {parts}; write the one that you mean")]
    Ambiguous {
        /// The text.
        text: String,
        /// The amount if it means whole units.
        whole: String,
        /// The amount if it means smallest parts.
        parts: String,
    },
    /// The point or comma in the text could stand between thousands, or before decimals.
    #[error(
        "{text:?} could mean {thousands} or {decimals}; write the one that you mean, or give --decimal-mark point or \
         --decimal-mark comma"
    )]
    AmbiguousMark {
        /// The text.
        text: String,
        /// The amount if the mark stands between thousands.
        thousands: String,
        /// The amount if the mark stands before decimals.
        decimals: String,
    },
    /// The text is not an amount in this unit.
    #[error("{text:?} is not a sum in {unit}; write a sum such as {example}")]
    NoSum {
        /// The text.
        text: String,
        /// The name of the unit.
        unit: String,
        /// A valid amount.
        example: &'static str,
    },
}

impl Unit {
    /// No unit: amounts are whole numbers of the smallest part.
    pub const NONE: Self = Self { name: [0; NAME_MAX], decimals: 0 };

    /// Returns true if the bank has no unit.
    pub fn is_none(&self) -> bool {
        *self == Self::NONE
    }

    /// Returns the unit of an account in the bank that this process works with.
    pub(crate) fn of(account: AccountId) -> Self {
        UnitTable::spoken(|units| units.of(account))
    }

    /// Returns the own unit of the bank that this process works with, for texts about no account.
    pub(crate) fn spoken() -> Self {
        UnitTable::spoken(UnitTable::own)
    }

    /// Returns true if a text may be an amount in some unit.
    pub(crate) fn may_read(text: &str) -> bool {
        let text = normalize(text);
        let number = number_in(&text);
        let around = text.trim().replacen(number, "", 1);
        let is_name = |name: &str| {
            is_currency(name) || name.len() <= NAME_MAX && name.bytes().all(|byte| byte.is_ascii_alphabetic())
        };
        let fits = |(_, decimals): (_, &str)| decimals.trim_end_matches('0').len() <= usize::from(DECIMALS_MAX);
        split_decimals(number, DECIMAL_DIGITS_MAX).is_some_and(fits) && is_name(around.trim())
    }

    /// Returns the name, or an empty text for [`Unit::NONE`].
    pub fn name(&self) -> &str {
        let length = self.name.iter().position(|byte| *byte == 0).unwrap_or(NAME_MAX);
        std::str::from_utf8(&self.name[..length]).expect("letters are ASCII")
    }

    /// Returns the number of decimals.
    pub fn decimals(&self) -> u8 {
        self.decimals
    }

    /// Returns true if the unit has more than two decimals. Releases before 0.5.0 cannot read it (U8).
    pub(crate) fn is_extended(self) -> bool {
        self.decimals > USUAL_DECIMALS
    }

    pub(crate) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.text(self.name()).number(self.decimals.into());
    }

    /// Formats an amount with the name of the unit: `12.50 EUR`.
    ///
    /// A unit with more than two decimals leaves out the zeros beyond those of its currency: `10.00 USD`, `9.999985 USD`.
    pub fn show(self, amount: Amount) -> Sum {
        Sum { unit: self, amount, has_name: true }
    }

    /// Formats an amount without the name of the unit, for columns: `12.50`.
    pub fn digits(self, amount: Amount) -> Sum {
        Sum { has_name: false, ..self.show(amount) }
    }

    /// Formats an amount so that [`Unit::read`] has no doubt about it, for commands and advice: `1.25` for 1.250 KWD,
    /// and `1.2550` for 1.255 KWD.
    pub(crate) fn typed(self, amount: Amount) -> String {
        let digits = self.digits(amount).to_string();
        match (DecimalMark::doubtful_in(&digits), digits.strip_suffix('0')) {
            (None, _) => digits,
            (Some(_), Some(shorter)) => shorter.to_owned(),
            (Some(_), None) => format!("{digits}0"),
        }
    }

    /// Formats a sum that may be negative, without the name of the unit: `-12.50`.
    pub(crate) fn signed_digits(self, sum: i128) -> String {
        let digits = self.decimal(sum.unsigned_abs());
        if sum < 0 { format!("-{digits}") } else { digits }
    }

    /// Returns the decimals that ISO 4217 has for this name, if the unit has others.
    #[cfg(feature = "cli")]
    pub(crate) fn other_standard_decimals(self) -> Option<u8> {
        decimals_of(self.name()).filter(|standard| *standard != self.decimals)
    }

    /// Returns the decimals of a whole amount: `.00`, or nothing.
    pub(crate) fn fraction(self) -> String {
        let zeros = "0".repeat(self.decimals.min(USUAL_DECIMALS).into());
        if zeros.is_empty() { zeros } else { format!(".{zeros}") }
    }

    /// Returns the number of smallest parts in one unit.
    fn parts(self) -> u64 {
        10_u64.pow(self.decimals.into())
    }

    /// Formats a number of smallest parts with the decimals of the unit.
    fn decimal(self, parts: u128) -> String {
        let (whole, rest) = (parts / u128::from(self.parts()), parts % u128::from(self.parts()));
        match usize::from(self.decimals) {
            0 => whole.to_string(),
            width => {
                let rest = format!("{rest:0width$}");
                // Without any decimals, the number could be one of smallest parts.
                let shown = usize::from(self.decimals_shown().max(1));
                format!("{whole}.{:0<shown$}", rest.trim_end_matches('0'))
            }
        }
    }

    /// Returns the number of decimals that are shown even if they are zeros.
    fn decimals_shown(self) -> u8 {
        match self.is_extended() {
            true => decimals_of(self.name()).unwrap_or(USUAL_DECIMALS).min(self.decimals),
            false => self.decimals,
        }
    }

    /// Parses an amount as people write it: `12.50`, `12,5`, `1.250,00`, `50EUR`, `1 250,- kr`.
    ///
    /// # Errors
    /// Returns an error with advice if the text is not an amount, or could mean two.
    pub fn read(self, text: &str) -> Result<Amount, SumError> {
        self.read_with(text, DecimalMark::spoken())
    }

    /// Like [`Unit::read`]. `mark` settles an amount such as `1.000` in a unit with more than two decimals.
    pub(crate) fn read_with(self, text: &str, mark: Option<DecimalMark>) -> Result<Amount, SumError> {
        let doubtful = self.is_extended().then(|| DecimalMark::doubtful_in(text)).flatten();
        let Some(written) = doubtful else { return self.read_certain(text) };
        let as_decimals = self.read_certain(text)?;
        // At most 999,999 units, which fit.
        let as_thousands = Amount::new(as_decimals.units() * 1_000);
        match mark {
            Some(mark) => Ok(if mark == written { as_decimals } else { as_thousands }),
            None => {
                let (thousands, decimals) = (self.typed(as_thousands), self.typed(as_decimals));
                Err(SumError::AmbiguousMark { text: text.trim().chars().take(40).collect(), thousands, decimals })
            }
        }
    }

    /// Parses an amount. In a unit with more than two decimals, a single point or comma stands before them.
    fn read_certain(self, text: &str) -> Result<Amount, SumError> {
        if self.is_none() {
            return Ok(text.parse()?);
        }
        let shown = || text.trim().chars().take(40).collect::<String>();
        let text = normalize(text);
        let text = text.trim();
        let example = match self.decimals {
            0 => "250",
            1 => "12.5",
            _ => "12.50",
        };
        let no_sum = || SumError::NoSum { text: shown(), unit: self.name().to_owned(), example };
        if let Err(error @ AmountError::Negative(_)) = text.parse::<Amount>() {
            return Err(error.into());
        }
        let (number, is_named) = self.without_name(text).ok_or_else(no_sum)?;
        let (written, number) = (number, self.without_zeros(number));
        let digits_max = if self.is_extended() { DECIMAL_DIGITS_MAX } else { self.decimals.into() };
        let (whole, decimals) = split_decimals(number, digits_max).ok_or_else(no_sum)?;
        let (decimals, surplus) = decimals.split_at(decimals.len().min(self.decimals.into()));
        if surplus.contains(|digit| digit != '0') {
            return Err(no_sum());
        }
        let too_large = || SumError::Amount(AmountError::TooLarge(shown()));
        let whole: u64 = whole.parse().map_err(|_| too_large())?;
        // A meter writes 1.500 for one and a half. Nobody writes parts of a yen, or two fractions as in 1,500.00.
        let has_parts = decimals_of(self.name()) != Some(0) && number == written;
        if self.decimals == 0 && has_parts && number.matches(['.', ',']).count() == 1 {
            let parts = number.replace(',', ".").trim_end_matches('0').trim_end_matches('.').to_owned();
            return Err(SumError::Ambiguous { text: shown(), whole: whole.to_string(), parts });
        }
        let sum = whole.checked_mul(self.parts()).map(Amount::new);
        if decimals.is_empty() {
            // 0 means the same in every unit.
            if is_named || self.decimals == 0 || whole == 0 {
                return sum.ok_or_else(too_large);
            }
            let whole_units = sum.map_or_else(|| format!("{number} {}", self.name()), |sum| self.typed(sum));
            let parts = self.typed(Amount::new(whole));
            return Err(SumError::Ambiguous { text: shown(), whole: whole_units, parts });
        }
        let more: u64 = format!("{decimals:0<width$}", width = self.decimals.into()).parse().map_err(|_| no_sum())?;
        sum.and_then(|sum| sum.checked_add(Amount::new(more))).ok_or_else(too_large)
    }

    /// Splits the name of this unit from a number. Returns the number, and true if the text has the name. Returns
    /// `None` if the text names another unit.
    fn without_name(self, text: &str) -> Option<(&str, bool)> {
        let number = number_in(text);
        let around = text.replacen(number, "", 1);
        // The point of `Rs.500` ends an abbreviation. That of `$.50` is a decimal point.
        let before = text.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default().trim();
        if before
            .strip_suffix('.')
            .is_some_and(|sign| sign.chars().count() < 2 || !sign.chars().all(char::is_alphabetic))
        {
            return None;
        }
        match around.trim() {
            "" => Some((number, false)),
            name if name.eq_ignore_ascii_case(self.name()) || has_sign(self.name(), name) => Some((number, true)),
            _ => None,
        }
    }

    /// Removes the decimals of a number such as `3480.00`, which some programs write for whole units.
    fn without_zeros(self, number: &str) -> &str {
        let whole = [".00", ",00", ".0", ",0"].iter().find_map(|zeros| number.strip_suffix(zeros));
        // The decimal mark cannot also separate thousands.
        let is_fraction = |whole: &&str| !whole.contains(&number[whole.len()..=whole.len()]);
        whole.filter(|_| self.decimals == 0).filter(is_fraction).unwrap_or(number)
    }
}

impl FromStr for Unit {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let wrong = || UnitError(text.chars().take(40).collect());
        let text = text.trim();
        // A currency has the decimals of the standard.
        if let Some(decimals) = decimals_of(text) {
            return format!("{text}:{decimals}").parse();
        }
        let (letters, decimals) = text.split_once(':').ok_or_else(wrong)?;
        let is_name = (1..=NAME_MAX).contains(&letters.len()) && letters.bytes().all(|byte| byte.is_ascii_alphabetic());
        let decimals =
            decimals.parse().ok().filter(|decimals| is_name && *decimals <= DECIMALS_MAX).ok_or_else(wrong)?;
        let mut name = [0; NAME_MAX];
        name[..letters.len()].copy_from_slice(letters.as_bytes());
        Ok(Self { name, decimals })
    }
}

/// Formats the unit as it is typed, `EUR:2`, or as an empty text for [`Unit::NONE`].
impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_none() { Ok(()) } else { write!(f, "{}:{}", self.name(), self.decimals) }
    }
}

impl From<Unit> for String {
    fn from(unit: Unit) -> Self {
        unit.to_string()
    }
}

impl TryFrom<String> for Unit {
    type Error = UnitError;

    fn try_from(text: String) -> Result<Self, UnitError> {
        if text.is_empty() { Ok(Self::NONE) } else { text.parse() }
    }
}

/// An amount in a unit, for people.
#[derive(Clone, Copy, Debug)]
pub struct Sum {
    unit: Unit,
    amount: Amount,
    has_name: bool,
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { unit, amount, has_name } = *self;
        let mut text = unit.decimal(amount.units().into());
        if has_name && !unit.is_none() {
            if unit.decimals_shown() == 0 && text.ends_with(".0") {
                text.truncate(text.len() - ".0".len());
            }
            text.push_str(&format!(" {}", unit.name()));
        }
        f.pad(&text)
    }
}

#[cfg(test)]
#[path = "unit_tests.rs"]
mod tests;
