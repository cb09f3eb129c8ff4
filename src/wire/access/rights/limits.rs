//! The largest transfer that a client may make in each unit: `most` in the access file (U6).
//!
//! A limit is either a number of smallest parts, or *written* with decimals or a unit (`50.00`, `500 PTS`). A written
//! one is parsed when it is used, because the bank may get its units after the file was read.

use super::{Denial, Grants};
use crate::types::{AccountId, Amount, SumError, Unit, UnitTable};
use crate::wire::access::bank_facts::BankFacts;
use crate::wire::client::Transfer;

impl Grants {
    /// Returns true if the client has a limit in any unit. It may then pay only in the units that its limits cover.
    fn has_limits(&self) -> bool {
        self.most.is_some() || !self.written_most.is_empty()
    }

    /// Returns the smallest of the limits that cover the bank's own unit.
    fn own_limit(&self, unit: Unit) -> Option<Amount> {
        let written = self.written_most.iter().filter_map(|written| read_limit(unit, written).ok());
        written.chain(self.most).min()
    }

    /// Returns the smallest of the limits that cover a further unit, which are only those that name it.
    fn further_limit(&self, unit: Unit) -> Option<Amount> {
        let naming = self.written_most.iter().filter(|written| {
            written.trim_matches(|c: char| !c.is_ascii_alphabetic()).eq_ignore_ascii_case(unit.name())
        });
        naming.filter_map(|written| read_limit(unit, written).ok()).min()
    }

    /// Returns the largest amount of one transfer in the bank's own unit, or `None` if the client has no limits.
    pub fn most_in(&self, unit: Unit) -> Option<Amount> {
        self.has_limits().then(|| self.own_limit(unit).unwrap_or(Amount::ZERO))
    }

    /// Returns the largest amount of one transfer in a further unit, or `None` if the client has no limits.
    pub fn most_in_further(&self, unit: Unit) -> Option<Amount> {
        self.has_limits().then(|| self.further_limit(unit).unwrap_or(Amount::ZERO))
    }

    /// Returns the largest amount of one transfer out of an account.
    pub fn most_out_of(&self, units: &UnitTable, account: AccountId) -> Option<Amount> {
        units.further_of(account).map_or_else(|| self.most_in(units.own()), |unit| self.most_in_further(unit))
    }

    /// Checks that no transfer is larger than the limit in its unit.
    pub(super) fn allow_amounts(&self, facts: &BankFacts, transfers: &[Transfer]) -> Result<(), Denial> {
        let units = facts.units();
        let Some(most_own) = self.most_in(units.own()) else { return Ok(()) };
        let most_of = |from| units.further_of(from).and_then(|unit| self.most_in_further(unit)).unwrap_or(most_own);
        let too_large = transfers.iter().find(|Transfer(_, from, _, amount)| *amount > most_of(*from));
        let Some(Transfer(_, from, _, amount)) = too_large else { return Ok(()) };
        Err(Denial::Limit(self.limit_text(&units, units.of(*from), *amount)))
    }

    /// Explains why the limit `most` in this unit does not allow an amount.
    fn limit_text(&self, units: &UnitTable, unit: Unit, amount: Amount) -> String {
        let limit = if unit == units.own() { self.own_limit(unit) } else { self.further_limit(unit) };
        if let Some(most) = limit {
            return format!(
                "may transfer at most {} at a time, but the request is for {}",
                unit.show(most),
                unit.show(amount)
            );
        }

        let is_invalid = |written: &str| units.iter().all(|unit| read_limit(unit, written).is_err());
        match self.written_most.iter().find(|written| unit == units.own() && is_invalid(written)) {
            Some(written) => format!(
                "may transfer nothing, because its limit {written:?} in the access file is not an amount in the unit \
                 of this bank (paxbank unit)"
            ),
            None => {
                let name = if unit.is_none() { "money" } else { unit.name() };
                format!("may not transfer {name}, because `most` in the access file has no limit for that unit")
            }
        }
    }
}

/// Reads a limit of the access file. A point in `1.000` stands before decimals, as in every number of TOML.
fn read_limit(unit: Unit, written: &str) -> Result<Amount, SumError> {
    unit.read_setting(written, written.contains('.'))
}
