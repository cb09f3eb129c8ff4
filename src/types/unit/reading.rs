//! Reads amounts as people, spreadsheets and databases write them.
//!
//! A *mark* is a point or a comma. An amount is *doubtful* if it has a single mark before three digits: `1.250` may be
//! 1250 or 1.25. A number without decimals is ambiguous too: `50` may count whole units (50.00) or smallest parts
//! (0.50).

use super::{DECIMALS_MAX, NAME_MAX, Unit};
use crate::types::amount::{Amount, AmountError};
use crate::types::currency::{decimals_of, has_sign, is_any_sign, is_currency, usual_mark};
use crate::types::number::{DecimalMark, minor_units_in, normalize, number_in, split_decimals};

/// Why a text is not an amount in a unit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SumError {
    /// The text is not an amount in the smallest part.
    #[error(transparent)]
    Amount(#[from] AmountError),
    /// The text could mean whole units or smallest parts.
    #[error("{text:?} could mean {whole} or {parts}. Write the one that you mean")]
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
        "{text:?} could mean {thousands} or {decimals}. Write the one that you mean, or pass --decimal-mark point or \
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
    /// The text has more decimals than the unit, unless its point or comma stands between thousands.
    #[error("{text:?} has more decimals than {unit}; round it, or write {thousands} if it means that")]
    DoubtfulThousands {
        /// The text.
        text: String,
        /// The name of the unit.
        unit: String,
        /// The amount if the mark stands between thousands.
        thousands: String,
    },
    /// The text has more decimals than the unit.
    #[error("{text:?} is not an amount in {unit}, which has {decimals} decimals. Round it")]
    TooPrecise {
        /// The text.
        text: String,
        /// The name of the unit.
        unit: String,
        /// The number of decimals of the unit.
        decimals: u8,
    },
    /// The text is not an amount in this unit.
    #[error("{text:?} is not an amount in {unit}. Write an amount such as {example}")]
    NoSum {
        /// The text.
        text: String,
        /// The name of the unit.
        unit: String,
        /// A valid amount.
        example: &'static str,
    },
}

/// A number that was found in a text.
struct Number<'a> {
    /// The whole text, for messages.
    text: &'a str,
    /// The digits before the decimal mark.
    whole: &'a str,
    decimals: &'a str,
    /// True if the number counts whole units even without decimals.
    counts_units: bool,
}

impl Unit {
    /// Parses an amount as people write it: `12.50`, `12,5`, `1.250,00`, `50EUR`, `1 250,- kr`.
    ///
    /// # Errors
    /// Returns an error with advice if the text is not an amount, or could mean two.
    pub fn read(self, text: &str) -> Result<Amount, SumError> {
        self.read_with(text, DecimalMark::current())
    }

    /// Like [`Unit::read`], for an amount in a command. Rejects `€12.500`, because both readings are valid, and writers
    /// of this currency use both decimal marks.
    pub(crate) fn read_typed(self, text: &str) -> Result<Amount, SumError> {
        let amount = self.read(text)?;
        let is_mark_unknown = DecimalMark::current().or(usual_mark(self.name())).is_none();
        let has_other_reading =
            |written| self.read_counting(text, Some(written), true).is_ok_and(|other| other != amount);

        if is_mark_unknown && DecimalMark::doubtful_in(text).is_some_and(has_other_reading) {
            return Err(self.mark_doubt(text));
        }
        Ok(amount)
    }

    /// Like [`Unit::read`]. `mark` is the writer's decimal mark, if known. It decides a doubtful amount.
    pub(crate) fn read_with(self, text: &str, mark: Option<DecimalMark>) -> Result<Amount, SumError> {
        self.read_counting(text, mark, false)
    }

    /// Reads an amount in the settings of a bank. `has_point` is true if its point stands before decimals.
    ///
    /// `has_point` only matters in units with three or more decimals. Otherwise a setting such as `1.000 EUR` would
    /// change its value with an upgrade.
    pub(crate) fn read_setting(self, text: &str, has_point: bool) -> Result<Amount, SumError> {
        let mark = (has_point && self.is_extended()).then_some(DecimalMark::Point);
        self.read_for_user(text, mark, false, None)
    }

    /// Like [`Unit::read_with`]. If `counts_units` is true, `50` means 50.00.
    pub(crate) fn read_counting(
        self,
        text: &str,
        mark: Option<DecimalMark>,
        counts_units: bool,
    ) -> Result<Amount, SumError> {
        self.read_for_user(text, mark, counts_units, DecimalMark::current())
    }

    /// Like [`Unit::read_counting`]. `users_mark` is the decimal separator that the user has chosen, and affects only
    /// the advice in an error.
    fn read_for_user(
        self,
        text: &str,
        mark: Option<DecimalMark>,
        counts_units: bool,
        users_mark: Option<DecimalMark>,
    ) -> Result<Amount, SumError> {
        if self.is_none() {
            return Ok(text.parse()?);
        }
        let normal = normalize(text);
        if let Err(error @ AmountError::Negative(_)) = normal.trim().parse::<Amount>() {
            return Err(error.into());
        }
        let (digits, is_named) = self.without_name(normal.trim()).ok_or_else(|| self.no_sum(text))?;
        let (whole, decimals) = split_decimals(digits).ok_or_else(|| self.no_sum(text))?;
        let number = Number { text, whole: &whole, decimals, counts_units: counts_units || is_named };
        let Some(written) = DecimalMark::doubtful_in(digits) else { return self.value_of(&number) };
        // $7.125 never means thousands, even if the user has named the comma as the decimal mark.
        let is_dollars = is_named && self.decimals > 0 && written == DecimalMark::Point && self.is_dollar_with_point();
        match mark.filter(|mark| *mark == written || !is_dollars) {
            Some(mark) if mark == written => self.value_of(&number).map_err(|_| self.mark_doubt(text)),
            None if !self.assumes_thousands(written) => Err(self.mark_doubt(text)),
            _ => {
                // The mark stands between thousands. The digits could still count cents, as 1250 could. In a more
                // precise unit, nobody writes smallest parts with marks.
                let counts_units = number.counts_units || self.is_extended();
                let is_too_precise = self.decimals > 0 && self.value_of(&number).is_err();
                if is_too_precise && !counts_units && users_mark.is_none() {
                    // Neither reading of 5.001 is accepted, and a digit too many is the likelier mistake.
                    return Err(self.mark_doubt(text));
                }
                self.value_of(&Number { text, whole: &format!("{whole}{decimals}"), decimals: "", counts_units })
            }
        }
    }

    /// Returns true if a text may be an amount in some unit.
    pub(crate) fn may_read(text: &str) -> bool {
        let text = normalize(text);
        let is_name = |name: &str| {
            let is_word = name.len() <= NAME_MAX && name.bytes().all(|byte| byte.is_ascii_alphabetic());
            is_word || is_currency(name) || is_any_sign(name)
        };
        // At most one of the texts around the number may be a word that is no currency: `Flat 3 left` is no amount.
        let has_one_word = names_around(&text).filter(|name| !is_currency(name)).count() <= 1;
        let fits = |(whole, decimals): (String, &str)| {
            (0..=DECIMALS_MAX).any(|width| minor_units_in(&whole, decimals, width.into()).is_some())
        };
        split_decimals(number_in(&text)).is_some_and(fits) && names_around(&text).all(is_name) && has_one_word
    }

    /// Returns a sentence for the user if a doubtful text was read as thousands, which gave `amount`.
    pub(crate) fn thousands_warning(self, text: &str, amount: Amount) -> Option<String> {
        let written = DecimalMark::doubtful_in(text)?;
        (self.read_counting(text, Some(written.other()), true) == Ok(amount))
            .then(|| format!("{:?} is read as thousands: {}", shown(text), self.show(amount)))
    }

    /// Returns a sentence for the operator if a setting may be read as thousands. Its unit may not be known yet.
    pub(crate) fn setting_warning(text: &str) -> Option<String> {
        let is_plain_number = text.parse::<f64>().is_ok();
        (DecimalMark::doubtful_in(text).is_some() && !is_plain_number).then(|| {
            format!(
                "{:?} may be read as thousands. Write it without the separator, or with a different number of decimals",
                shown(text)
            )
        })
    }

    /// Returns true if a doubtful amount with this mark means thousands, although nothing else says so.
    fn assumes_thousands(self, written: DecimalMark) -> bool {
        match self.decimals {
            // A meter writes 1.500 for one and a half. Nobody writes parts of a yen.
            0 => decimals_of(self.name()) == Some(0),
            _ => !self.is_extended() && usual_mark(self.name()) != Some(written),
        }
    }

    /// Returns true if a doubtful amount names its currency, whose writers use this mark only for thousands: `$1,250`.
    pub(crate) fn names_usual_thousands(self, text: &str, written: DecimalMark) -> bool {
        let is_named = self.without_name(normalize(text).trim()).is_some_and(|(_, is_named)| is_named);
        is_named && usual_mark(self.name()) == Some(written.other())
    }

    fn is_dollar_with_point(self) -> bool {
        has_sign(self.name(), "$") && usual_mark(self.name()) == Some(DecimalMark::Point)
    }

    /// Returns the error for a doubtful amount whose decimal mark is unknown.
    pub(crate) fn mark_doubt(self, text: &str) -> SumError {
        let normal = normalize(text);
        let (whole, decimals) = split_decimals(number_in(&normal)).unwrap_or_default();
        let typed = |whole: &str, decimals: &str| {
            self.value_of(&Number { text, whole, decimals, counts_units: true }).map(|amount| self.typed(amount))
        };
        let thousands = match typed(&format!("{whole}{decimals}"), "") {
            Ok(thousands) => thousands,
            Err(error) => return error,
        };
        match typed(&whole, decimals) {
            Ok(decimals) => SumError::AmbiguousMark { text: shown(text), thousands, decimals },
            Err(_) if self.decimals == 0 => {
                let parts = format!("{whole}.{decimals}").trim_end_matches('0').trim_end_matches('.').to_owned();
                SumError::Ambiguous { text: shown(text), whole: thousands, parts }
            }
            Err(_) => SumError::DoubtfulThousands { text: shown(text), unit: self.name().to_owned(), thousands },
        }
    }

    /// Converts a number into smallest parts. Fails if it is too precise, too large, or could count units or parts.
    fn value_of(self, &Number { text, whole, decimals, counts_units }: &Number<'_>) -> Result<Amount, SumError> {
        let too_precise =
            || SumError::TooPrecise { text: shown(text), unit: self.name().to_owned(), decimals: self.decimals };
        let too_large = || SumError::Amount(AmountError::TooLarge(shown(text)));
        let minor_units = minor_units_in(whole, decimals, self.decimals.into()).ok_or_else(too_precise)?;
        let units: u64 = whole.parse().map_err(|_| too_large())?;
        let sum = units.checked_mul(self.scale()).and_then(|sum| sum.checked_add(minor_units)).map(Amount::new);
        // 0 means the same in every unit.
        if counts_units || !decimals.is_empty() || self.decimals == 0 || units == 0 {
            return sum.ok_or_else(too_large);
        }
        let whole = sum.map_or_else(|| format!("{whole} {}", self.name()), |sum| self.typed(sum));
        Err(SumError::Ambiguous { text: shown(text), whole, parts: self.typed(Amount::new(units)) })
    }

    fn no_sum(self, text: &str) -> SumError {
        let example = match self.decimals {
            0 => "250",
            1 => "12.5",
            _ => "12.50",
        };
        SumError::NoSum { text: shown(text), unit: self.name().to_owned(), example }
    }

    /// Splits the name and the sign of this unit from a number. Returns the number, and true if the text has one of
    /// them. Returns `None` if the text names another unit.
    fn without_name(self, text: &str) -> Option<(&str, bool)> {
        // A single letter is no abbreviation, so `R.50` could be 50.00 or 0.50.
        let is_letter = |name: &str| name.strip_suffix('.').is_some_and(|sign| sign.chars().count() < 2);
        if is_letter(text.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default().trim()) {
            return None;
        }

        // `25k` and `2M` may mean thousands and millions, even where that letter is the sign of the currency.
        let may_be_scaled =
            text.strip_suffix(['k', 'K', 'm', 'M']).is_some_and(|rest| rest.ends_with(|c: char| c.is_ascii_digit()));
        let is_own =
            |name: &str| name.eq_ignore_ascii_case(self.name()) || !may_be_scaled && has_sign(self.name(), name);
        names_around(text).all(is_own).then(|| (number_in(text), names_around(text).next().is_some()))
    }
}

/// Returns the words before and after the number in a text: `$` and `USD` for `$25.00 USD`.
fn names_around(text: &str) -> impl Iterator<Item = &str> {
    let (before, after) = text.split_once(number_in(text)).unwrap_or_default();
    before.split_whitespace().chain(after.split_whitespace())
}

fn shown(text: &str) -> String {
    text.trim().chars().take(40).collect()
}
