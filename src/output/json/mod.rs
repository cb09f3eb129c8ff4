//! The JSON for programs, which the command line prints, HTTP returns and exports contain.
//!
//! - [`OutcomeJson`] and [`ReasonJson`]: the outcome of a request, and its reason
//! - [`Code`] and [`NextStep`]: the name of a reason or an error, and what its caller must do
//! - [`BalanceJson`], [`StatementEntryJson`], [`HoldJson`], [`PaymentsJson`]: accounts and their payments
//! - [`BlockJson`] and [`EntryJson`]: the chain; `export`: the same as lines of a file, and back
//! - [`StatusJson`], [`MemberJson`], [`SettledJson`]: nodes
//! - [`Digits`], `Units`, `sum` and [`time`] for single values; [`value`] for a form that gets further fields
//!
//! Each amount `NAME` has a copy `NAME_text`, which is a string, because JavaScript and jq round numbers above 2^53.
//! Fields that most answers need are always present, and may be `null`. Rare fields are absent if they have no value.

mod account;
mod chain;
mod debts;
pub(crate) mod event;
pub(crate) mod export;
mod fields;
mod gaps;
#[cfg(feature = "cli")]
mod journal;
mod lists;
mod lookup;
mod metadata;
mod next_step;
mod node;
mod parties;
mod payment;
mod reach;
mod reason;
mod report;
mod schedules;
#[cfg(feature = "http")]
mod schema;
mod split;
mod statement;
mod totals;
mod unit;

use serde::{Serialize, Serializer};

pub(crate) use account::{BalanceJson, HoldJson};
pub(crate) use chain::{BlockJson, EntryJson};
pub(crate) use debts::{DebtJson, FloatJson};
pub(crate) use gaps::GapsJson;
#[cfg(feature = "cli")]
pub(crate) use journal::{clearing_line, journal_entry};
pub(crate) use lists::{ListedAccountJson, ListedPaymentJson};
pub(crate) use metadata::MetadataJson;
pub(crate) use metadata::NewMetadata;
pub(crate) use next_step::{Code, NextStep};
pub(crate) use next_step::{Purpose, Vantage};
pub(crate) use node::OverdueJson;
pub(crate) use node::{MemberJson, SettledJson, SiteOffJson, StatusJson};
pub(crate) use payment::{HeldMoney, OutcomeCode, OutcomeJson};
pub(crate) use reach::{ReachJson, StrandedRefillJson};
pub(crate) use reason::ReasonJson;
pub(crate) use report::ReportLineJson;
pub(crate) use schedules::{AccountScheduleJson, RuleJson, ScheduleNotesJson, SweepJson};
pub(crate) use split::PaymentPartJson;
pub(crate) use statement::{PaymentsJson, StatementEntryJson};
pub(crate) use totals::{PaymentTotalsJson, REFUNDS_NOTICE};
pub(crate) use unit::{FurtherUnitJson, UnitJson};

use crate::types::Amount;
use crate::types::AmountError;
pub(crate) use crate::types::time::time_text as time;

/// An amount that is written as a string.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Digits(pub(crate) Amount);

impl Serialize for Digits {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// An amount in a request: a number, or a string from programs that round large numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Units {
    pub(crate) amount: Amount,
    /// True if the amount was written with a decimal point, such as `20.0`. The user may have meant a sum of 20.00.
    pub(crate) has_point: bool,
}

/// Like [`Units`], for the amount of a charge, which may be 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnitsOrZero(pub(crate) Units);

pub(crate) const AT_LEAST_ONE: &str = "the amount must be at least 1";

#[cfg(feature = "http")]
impl<'de> serde::Deserialize<'de> for Units {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match UnitsOrZero::deserialize(deserializer)?.0 {
            Self { amount: Amount::ZERO, .. } => Err(serde::de::Error::custom(AT_LEAST_ONE)),
            units => Ok(units),
        }
    }
}

#[cfg(feature = "http")]
impl<'de> serde::Deserialize<'de> for UnitsOrZero {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Read the original text, because a parser of numbers turns 0.9999999999999999 into 1.
        let written = Box::<serde_json::value::RawValue>::deserialize(deserializer)?;
        Units::read(written.get()).map(Self).map_err(serde::de::Error::custom)
    }
}

impl Units {
    fn read(written: &str) -> Result<Self, String> {
        // The fast path of nearly all amounts.
        if let Ok(units) = written.parse() {
            return Ok(Self { amount: Amount::new(units), has_point: false });
        }
        let text = match written.as_bytes() {
            [b'"', ..] => serde_json::from_str(written).map_err(|error| error.to_string())?,
            [b'-' | b'0'..=b'9', ..] => whole(written).map_or_else(|| written.to_owned(), |units| units.to_string()),
            _ => return Err("an amount must be a whole number, or a string of digits".to_owned()),
        };
        match text.parse() {
            Ok(amount) => Ok(Self { amount, has_point: written.contains('.') }),
            Err(error) => Err(AmountError::to_string(&error)),
        }
    }
}

/// The largest integer up to which floating-point numbers are exact.
const EXACT_MAX: f64 = 9_007_199_254_740_991.0;

/// Returns the integer that some programs write as `20.0` or `2e1`. `None` if the number is not exactly an integer.
fn whole(written: &str) -> Option<u64> {
    let real = written.parse().ok().filter(|real| (0.0..=EXACT_MAX).contains(real))?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is within these bounds")]
    let units = real as u64;
    let digits = written.split(['e', 'E']).next()?.replace('.', "");
    (digits.trim_matches('0') == units.to_string().trim_end_matches('0')).then_some(units)
}

/// Returns a sum of amounts as a number and as a text. A sum may be negative, or larger than any amount. The number is
/// rounded if it has more than 64 bits.
pub(crate) fn sum(sum: i128) -> [serde_json::Value; 2] {
    #[expect(clippy::cast_precision_loss, reason = "the text is exact")]
    let number = serde_json::to_value(sum).unwrap_or_else(|_| (sum as f64).into());
    [number, sum.to_string().into()]
}

/// Returns the JSON value of an answer, for callers that add fields to it or print its fields in alphabetical order.
pub(crate) fn value(form: &impl Serialize) -> serde_json::Value {
    serde_json::to_value(form).expect("these forms have texts for names, and no value that can fail")
}

#[cfg(all(test, feature = "http"))]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_exactly_what_is_written_or_refused() {
        let read = |written: &str| serde_json::from_str(written).map(|Units { amount, .. }| amount.units()).ok();
        for (written, units) in [
            ("20", 20),
            ("20.0", 20),
            ("2.50e2", 250),
            ("1E3", 1_000),
            ("9007199254740993", 9_007_199_254_740_993),
            ("\"9007199254740993\"", 9_007_199_254_740_993),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(read(written), Some(units), "{written}");
        }
        let fractions = ["0.9999999999999999", "1.00000000000000000001", "19.99", "1e-1", "9007199254740993.0"];
        let others = ["0", "0.0", "-1", "-0.0", "18446744073709551616", "1e400", "null", "true", "[1]", "\"20.0\""];
        for written in fractions.into_iter().chain(others) {
            assert_eq!(read(written), None, "{written}");
        }
    }
}
