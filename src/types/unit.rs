//! The unit of the bank's money, and amounts as people write them. Programs use whole numbers of the smallest part.

mod reading;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::reading::SumError;
use super::amount::Amount;
use super::currency::decimals_of;
use super::hash::Hasher;
use super::number::DecimalMark;

/// Longest name of a unit, in letters.
const NAME_MAX: usize = 8;

/// Largest number of decimals. The total of a bank can then be 18 billion units.
const DECIMALS_MAX: u8 = 9;

/// The decimals of most currencies. A unit with more needs format level 5.
const USUAL_DECIMALS: u8 = 2;

/// The unit of the bank's money, such as `EUR:2`: a name and a number of decimals. Without a name, people also write
/// whole numbers of the smallest part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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

impl Unit {
    /// No unit: amounts are whole numbers of the smallest part.
    pub const NONE: Self = Self { name: [0; NAME_MAX], decimals: 0 };

    /// Returns true if the bank has no unit.
    pub fn is_none(&self) -> bool {
        *self == Self::NONE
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

    /// Returns true if the unit has more than two decimals, and so needs format level 5 (U8).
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
    pub(crate) fn other_standard_decimals(self) -> Option<u8> {
        decimals_of(self.name()).filter(|standard| *standard != self.decimals)
    }

    /// Returns the decimals of a whole amount: `.00`, or nothing.
    pub(crate) fn fraction(self) -> String {
        let zeros = "0".repeat(self.decimals.min(USUAL_DECIMALS).into());
        if zeros.is_empty() { zeros } else { format!(".{zeros}") }
    }

    /// Returns the number of smallest parts in one unit.
    fn scale(self) -> u64 {
        10_u64.pow(self.decimals.into())
    }

    /// Formats a number of smallest parts with the decimals of the unit.
    fn decimal(self, minor_units: u128) -> String {
        let whole = minor_units / u128::from(self.scale());
        let rest = minor_units % u128::from(self.scale());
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
mod tests;
