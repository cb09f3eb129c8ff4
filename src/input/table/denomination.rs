//! Reads what a column of amounts counts: `Amount (EUR)`, `amount_cents`, `--amounts-in EUR`.

use std::fmt;
use std::str::FromStr;

use crate::types::currency::{decimals_of, is_any_sign, is_currency};
use crate::types::text::brief;
use crate::types::{Unit, UnitTable};

const CENTS: [&str; 5] = ["cents", "cent", "ct", "pence", "centimes"];

/// Names of currencies, with their signs.
const SPELLED: [(&str, &str); 7] =
    [("euro", "€"), ("euros", "€"), ("dollar", "$"), ("dollars", "$"), ("pounds", "£"), ("francs", "Fr"), ("yen", "¥")];

/// The unit in which a header or a flag says that amounts are written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Denomination {
    /// The name or the sign of the unit, as it was written.
    unit: Option<String>,
    /// True if the amounts count hundredths of the unit.
    pub is_cents: bool,
}

impl Denomination {
    /// Splits the title of a column into its name, and the denomination at its end.
    pub(super) fn split(title: &str) -> (&str, Option<Self>) {
        let is_between = |c: char| c.is_whitespace() || "()[]（）_-,:".contains(c);
        let mut name = title;
        let mut found = None::<Self>;
        // Takes words off the end, as long as they name cents or a unit, or are the "in" before these.
        while let Some((before, word)) = name.trim_end_matches(is_between).rsplit_once(is_between) {
            if is_cents(word) {
                found.get_or_insert_default().is_cents = true;
            } else if is_unit(word) && found.as_ref().is_none_or(|found| found.unit.is_none()) {
                found.get_or_insert_default().unit = Some(word.to_owned());
            } else if found.is_none() || !word.eq_ignore_ascii_case("in") {
                break;
            }
            name = before;
        }
        (name, found)
    }

    /// Fails if amounts of this denomination cannot be amounts in `unit`.
    pub(super) fn check(&self, unit: Unit) -> Result<(), String> {
        if unit.is_none() {
            // A bank without a unit counts whole numbers of the smallest unit, so only cents fit.
            if self.is_cents {
                return Ok(());
            }
            return Err(format!(
                "the amounts are in {self}, but the bank has no unit. Set one first with paxbank unit, or write whole \
                 numbers of the smallest unit without a unit name"
            ));
        }
        if self.unit.as_ref().is_some_and(|name| !is_name_of(unit, name)) {
            return Err(format!(
                "the amounts are in {self}, and this account counts in {unit}; use one file for each unit"
            ));
        }
        if self.is_cents && unit.decimals() < 2 {
            return Err(format!("the amounts are in {self}, and this account counts in {unit}, which has no cents"));
        }
        Ok(())
    }
}

impl FromStr for Denomination {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        match word.trim() {
            word if is_cents(word) => Ok(Self { unit: None, is_cents: true }),
            word if word.is_empty() || word.contains(|c: char| c.is_ascii_digit()) => {
                Err("write the name of a unit, such as EUR, or cents")
            }
            word => Ok(Self { unit: Some(word.to_owned()), is_cents: false }),
        }
    }
}

impl fmt::Display for Denomination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [self.unit.as_deref(), self.is_cents.then_some("cents")];
        f.write_str(&brief(&words.into_iter().flatten().collect::<Vec<_>>().join(" "), 40))
    }
}

/// Returns true if people write this name or sign for a unit.
pub(super) fn is_name_of(unit: Unit, name: &str) -> bool {
    name.eq_ignore_ascii_case(unit.name()) || is_sign_of(unit, sign_of(name).unwrap_or(name))
}

/// Returns true if an amount of this unit may be written with this sign, as in `1 €`.
fn is_sign_of(unit: Unit, sign: &str) -> bool {
    let has_digit = sign.contains(|c: char| c.is_ascii_digit());
    !unit.is_none() && !has_digit && unit.read(&format!("1 {sign}")).is_ok()
}

/// Returns the sign of a currency whose name is spelled out.
fn sign_of(spelled: &str) -> Option<&'static str> {
    SPELLED.iter().find(|(name, _)| name.eq_ignore_ascii_case(spelled)).map(|(_, sign)| *sign)
}

pub(super) fn is_cents(word: &str) -> bool {
    CENTS.iter().any(|cents| cents.eq_ignore_ascii_case(word))
}

/// Returns true if a label beside an amount in `unit` has a known meaning, which no flag can override.
pub(super) fn is_known_label(unit: Unit, label: &str) -> bool {
    let is_symbol = |c: char| matches!(c, '$' | '¢'..='¥' | '\u{20a0}'..='\u{20cf}' | '%' | '٪' | '‰');
    let word = label.trim_matches(['(', ')', '[', ']', '-', ':']);
    // Beside points, P is no pula.
    let is_initial = word.len() == 1 && decimals_of(unit.name()).is_none();
    word.contains(is_symbol) || is_cents(word) || is_unit_name(word) || is_any_sign(word) && !is_initial
}

/// Returns true if a word of a title stands for a unit of the bank, or for any currency.
fn is_unit(word: &str) -> bool {
    // `is_currency` takes any three capitals, such as NET or VAT.
    let has_form_of_code = word.len() == 3 && word.bytes().all(|byte| byte.is_ascii_uppercase());
    // In `Amount (K)`, the letter may mean thousands.
    let is_own_sign = || word.len() > 1 && is_any_sign(word) && is_sign_of(Unit::current(), word);
    is_currency(word) && !has_form_of_code || is_unit_name(word) || is_own_sign()
}

/// Returns true for the name of a unit of the bank, and for the name or the code of a currency.
fn is_unit_name(word: &str) -> bool {
    // The command has read the bank's units before it reads a file.
    let is_unit_of_bank =
        UnitTable::with_current(|units| units.iter().any(|unit| unit.name().eq_ignore_ascii_case(word)));
    is_unit_of_bank || sign_of(word).is_some() || decimals_of(&word.to_ascii_uppercase()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_title_says_what_its_column_counts() {
        for (title, name, counts) in [
            ("Amount (EUR)", "Amount", "EUR"),
            ("Current balance [€]", "Current balance", "€"),
            ("Value in euros", "Value", "euros"),
            ("amount_usd", "amount", "usd"),
            ("amount_cents", "amount", "cents"),
            ("Betrag (in EUR Cent)", "Betrag", "EUR cents"),
            ("Amount (NET)", "Amount (NET)", ""),
            ("Amount (in thousands)", "Amount (in thousands)", ""),
            ("Paid in", "Paid in", ""),
        ] {
            let (found, denomination) = Denomination::split(title);
            assert_eq!((found.trim(), &*denomination.map_or(String::new(), |found| found.to_string())), (name, counts));
        }
    }

    #[test]
    fn cents_do_not_fit_a_unit_without_decimals() {
        let cents: Denomination = "cents".parse().unwrap();
        assert_eq!(cents.check("EUR:2".parse().unwrap()), Ok(()));
        let error = cents.check("JPY:0".parse().unwrap()).unwrap_err();
        assert!(error.ends_with("JPY:0, which has no cents"), "{error}");
    }
}
