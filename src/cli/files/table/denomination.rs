//! Reads what a column of amounts counts: `Amount (EUR)`, `amount_cents`, `--amounts-in EUR`.

use std::fmt;
use std::str::FromStr;

use crate::types::currency::is_currency;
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
        let fits = match unit.is_none() {
            true => self.is_cents,
            false => {
                self.unit.as_ref().is_none_or(|name| is_name_of(unit, name)) && (!self.is_cents || unit.decimals() >= 2)
            }
        };
        if fits {
            return Ok(());
        }
        if unit.is_none() {
            return Err(format!(
                "the amounts are in {self}, and the bank has no unit; give it one first, or write whole numbers of the \
                 smallest unit and name no unit"
            ));
        }
        Err(format!("the amounts are in {self}, and this account counts in {unit}; use one file for each unit"))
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
    let is_sign = |sign: &str| !sign.contains(|c: char| c.is_ascii_digit()) && unit.read(&format!("1 {sign}")).is_ok();
    name.eq_ignore_ascii_case(unit.name()) || !unit.is_none() && is_sign(sign_of(name).unwrap_or(name))
}

fn sign_of(spelled: &str) -> Option<&'static str> {
    SPELLED.iter().find(|(name, _)| name.eq_ignore_ascii_case(spelled)).map(|(_, sign)| *sign)
}

fn is_cents(word: &str) -> bool {
    CENTS.iter().any(|cents| cents.eq_ignore_ascii_case(word))
}

/// Returns true for a unit of the bank, and for any currency.
fn is_unit(word: &str) -> bool {
    // Three capitals may also be NET or VAT.
    let is_code = word.len() == 3 && word.bytes().all(|byte| byte.is_ascii_uppercase());
    sign_of(word).is_some()
        || is_currency(word) && !is_code
        || word.to_ascii_uppercase().parse::<Unit>().is_ok()
        || UnitTable::spoken(|units| units.iter().any(|unit| unit.name().eq_ignore_ascii_case(word)))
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
}
