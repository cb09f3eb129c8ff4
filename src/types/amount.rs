//! Amounts of money as whole numbers of the smallest unit. Arithmetic on balances is checked, and never wraps (R12).

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::currency::is_currency;

/// An amount of money in the smallest unit, such as cents, credits or pieces. All arithmetic is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Amount(u64);

/// Why a text is not an amount.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmountError {
    /// The number is negative.
    #[error("the amount {0:?} is negative; amounts are positive, and the accounts determine the direction")]
    Negative(String),
    /// The number does not fit.
    #[error("the amount {0:?} is larger than {max}, the maximum", max = u64::MAX)]
    TooLarge(String),
    /// The text is not a whole number.
    #[error("{0:?} is not an amount; give a whole number of the smallest unit, {remedy}", remedy = remedy(.0))]
    NotANumber(String),
}

/// Returns advice on how to write the amount. If a text could mean two sums, the advice names both or none.
fn remedy(text: &str) -> String {
    let (surroundings, number) = around_number(text);
    let groups: Vec<&str> = number.split(is_between_digits).collect();
    let is_number = !number.is_empty() && groups.iter().all(|group| group.bytes().all(|byte| byte.is_ascii_digit()));
    let is_in_thousands = || groups[0].len() <= 3 && groups[1..].iter().all(|group| group.len() == 3);
    let digits = groups.concat();
    match groups[..] {
        // 1.5E+05
        _ if text.contains(['e', 'E']) && text.parse::<f64>().is_ok() => {
            "with all its digits: a spreadsheet shortened it".to_owned()
        }
        _ if !is_number || !surroundings.is_empty() && !is_currency(&surroundings) => "such as 250".to_owned(),
        // People who write a currency mean whole units of it.
        _ if !surroundings.is_empty() && (groups.len() == 1 || is_in_thousands()) => {
            format!("without a currency: {digits}00, if that unit is a cent")
        }
        [_] => "such as 250".to_owned(),
        _ if is_in_thousands() => format!("without anything between its digits: write {digits}, if it means that"),
        [.., fraction] if fraction.len() <= 2 => {
            let zero = if fraction.len() == 1 { "0" } else { "" };
            // Some programs write 250 as 250.0.
            let whole = match fraction {
                "0" | "00" => format!("{}, or ", groups[..groups.len() - 1].concat()),
                _ => String::new(),
            };
            format!("without a fraction: {whole}{digits}{zero}, if that unit is a cent")
        }
        _ => "without a fraction, such as 250".to_owned(),
    }
}

/// Returns the text around a number, and the number from its first digit to its last.
fn around_number(text: &str) -> (String, &str) {
    let number = text.trim_matches(|c: char| !c.is_ascii_digit());
    (text.replacen(number, "", 1).trim().to_owned(), number)
}

fn is_between_digits(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | '.' | '\'' | '’' | '_')
}

const MINUS: [char; 9] = ['-', '\u{2010}', '\u{2011}', '\u{2012}', '–', '—', '−', '\u{fe63}', '\u{ff0d}'];

/// Returns a negative amount without its sign, or `None` for any other text.
pub(crate) fn without_minus(text: &str) -> Option<String> {
    is_negative(text).then(|| text.replace(MINUS, "").replace(['(', ')'], "").trim().to_owned())
}

/// Returns true if a number has any kind of minus before or after it, or is in brackets, as accountants write it.
fn is_negative(text: &str) -> bool {
    let (surroundings, number) = around_number(text);
    let is_number = !number.is_empty() && number.chars().all(|c| c.is_ascii_digit() || is_between_digits(c));
    let sign = surroundings.trim_matches(MINUS);
    let has_minus = sign.len() < surroundings.len() && (sign.is_empty() || is_currency(sign));
    is_number && (has_minus || text.starts_with('(') && text.ends_with(')'))
}

impl Amount {
    /// Zero.
    pub const ZERO: Self = Self(0);

    /// Creates an amount from a number of smallest units.
    pub const fn new(units: u64) -> Self {
        Self(units)
    }

    /// Returns the number of smallest units.
    pub const fn units(self) -> u64 {
        self.0
    }

    /// Returns the sum, or `None` on overflow.
    #[must_use]
    pub const fn checked_add(self, other: Self) -> Option<Self> {
        match self.0.checked_add(other.0) {
            Some(sum) => Some(Self(sum)),
            None => None,
        }
    }

    /// Returns the difference, or `None` if it is negative.
    #[must_use]
    pub const fn checked_sub(self, other: Self) -> Option<Self> {
        match self.0.checked_sub(other.0) {
            Some(difference) => Some(Self(difference)),
            None => None,
        }
    }

    /// Returns the difference, or 0 if it is negative.
    #[must_use]
    pub(crate) const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl FromStr for Amount {
    type Err = AmountError;

    fn from_str(text: &str) -> Result<Self, AmountError> {
        let shown = || text.chars().take(40).collect::<String>();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            let error =
                if is_negative(text) { AmountError::Negative(shown()) } else { AmountError::NotANumber(shown()) };
            return Err(error);
        }
        text.parse().map(Self).map_err(|_| AmountError::TooLarge(shown()))
    }
}

/// Adds amounts. The sum saturates: for a moment, money can be counted twice.
pub(crate) fn sum(amounts: impl IntoIterator<Item = Amount>) -> Amount {
    Amount::new(amounts.into_iter().fold(0, |sum: u64, amount| sum.saturating_add(amount.units())))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn r12_arithmetic_is_checked_at_both_ends() {
        assert_eq!(Amount::new(u64::MAX).checked_add(Amount::new(1)), None);
        assert_eq!(Amount::new(1).checked_sub(Amount::new(2)), None);
        assert_eq!(Amount::new(3).checked_sub(Amount::new(2)), Some(Amount::new(1)));
    }

    #[test]
    fn each_bad_amount_is_told_apart() {
        for text in ["-5", "−250", "–250", "- 250", "250-", "250 −", "(250)", "-1,000", "€ −250", "-250 EUR", "(4.50)"]
        {
            assert_matches!(text.parse::<Amount>(), Err(AmountError::Negative(_)), "{text:?}");
        }
        assert_matches!("18446744073709551616".parse::<Amount>(), Err(AmountError::TooLarge(_)));
        for text in ["", "-", "+5", "1.5", "1e3", " 5", "five", "−", "R-5", "5-6", "()"] {
            assert_matches!(text.parse::<Amount>(), Err(AmountError::NotANumber(_)), "{text:?}");
        }
        assert_eq!("0".parse(), Ok(Amount::ZERO));
    }

    #[test]
    fn advice_never_suggests_a_different_amount() {
        for (text, advice) in [
            ("12 €", "without a currency: 1200, if that unit is a cent"),
            ("$12", "without a currency: 1200, if"),
            ("1.000 EUR", "without a currency: 100000, if"),
            ("12,50 €", "without a fraction: 1250, if that unit is a cent"),
            ("4,5", "without a fraction: 450, if"),
            ("1,000.00", "without a fraction: 1000, or 100000, if that unit is a cent"),
            ("1'000", "write 1000, if it means that"),
            ("250.0", "without a fraction: 250, or 25000, if that unit is a cent"),
            ("1.2345", "without a fraction, such as 250"),
            ("1.5E+05", "with all its digits"),
            ("1200 €", "without a currency: 120000, if"),
            ("12 kg", "such as 250"),
        ] {
            let message = text.parse::<Amount>().unwrap_err().to_string();
            assert!(message.contains(advice), "{advice:?} is not in {message:?}");
        }
    }
}
