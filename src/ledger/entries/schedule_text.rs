//! Reads periods, terms and the accounts of a rule, as people write them.

use std::str::FromStr;

use crate::ledger::{Period, Term};
use {crate::ledger::ExpiryRule, crate::types::AccountId};

impl FromStr for Period {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.trim().to_lowercase().as_str() {
            "d" | "day" | "days" | "daily" => Ok(Self::Day),
            "w" | "week" | "weeks" | "weekly" => Ok(Self::Week),
            "mo" | "month" | "months" | "monthly" => Ok(Self::Month),
            "y" | "year" | "years" | "yearly" | "annual" | "annually" => Ok(Self::Year),
            _ => Err("a period is day, week, month or year"),
        }
    }
}

impl FromStr for Term {
    type Err = &'static str;

    /// Reads `3y`, or a sum such as `1y6mo`, which becomes a number of its smaller period.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (mut term, mut rest) = split_term(text).ok_or(TERM_SYNTAX)?;
        while !rest.is_empty() {
            let (next, after) = split_term(rest).ok_or(TERM_SYNTAX)?;
            let factor = match (term.period, next.period) {
                (Period::Year, Period::Month) => 12,
                (Period::Week, Period::Day) => 7,
                _ => return Err("only years and months can be combined, or weeks and days, such as 1y6mo or 2w3d"),
            };
            let count = term.count.checked_mul(factor).and_then(|count| count.checked_add(next.count));
            term = Self::new(count.ok_or(TERM_SYNTAX)?, next.period);
            rest = after;
        }
        if term.count > 0 { Ok(term) } else { Err(TERM_SYNTAX) }
    }
}

const TERM_SYNTAX: &str = "write a number of days, weeks, months or years, such as 90d, 2w, 18mo or 3y";

/// Returns the number and the period at the beginning of a text, and the rest.
fn split_term(text: &str) -> Option<(Term, &str)> {
    let (count, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (period, rest) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
    Some((Term::new(count.parse().ok()?, period.trim_end().trim_end_matches(',').parse().ok()?), rest))
}

impl ExpiryRule {
    /// Like [`ExpiryRule::new`], for a pattern such as `gift-*`.
    pub(crate) fn for_pattern(pattern: &str, rest_to: AccountId) -> Result<Self, &'static str> {
        let is_name = |prefix: &&str| prefix.is_empty() || AccountId::new(prefix, rest_to.home()).is_ok();
        let prefix = pattern.trim_end_matches("@*").strip_suffix('*').filter(is_name);
        Ok(Self::new(prefix.ok_or("write a prefix followed by a star, such as 'gift-*'")?, rest_to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_adds_months_to_years_and_days_to_weeks() {
        for (text, expected) in
            [("3y", "3 years"), ("1y6mo", "18 months"), ("1 year, 6 months", "18 months"), ("2w3d", "17 days")]
        {
            assert_eq!(text.parse::<Term>().unwrap().to_string(), expected);
        }
        for wrong in ["", "y", "3", "0d", "0y0mo", "1y6", "1y6m", "1,5y", "1.5y", "1mo15d", "6mo1y", "9999y1mo", "-1y"]
        {
            assert!(wrong.parse::<Term>().is_err(), "{wrong}");
        }
    }
}
