//! Keeps a client from reading or writing amounts in a unit that it does not know (U5, U7, U8).
//!
//! A client may not know a unit because its program is too old, or because the bank got the unit after the client had
//! parsed an amount. *Further* units are those besides the bank's own. A unit is *extended* if it has more than two
//! decimals.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ledger::Fork;
use crate::ledger::level::program_for;
use crate::ledger::{LEVEL_WITH_EXTENDED_UNITS, LEVEL_WITH_FURTHER_UNITS, LEVEL_WITH_UNIT};
use crate::service::ClientPorts;
use crate::service::failure;
use crate::types::{AccountId, FurtherUnit, NodeId, Unit, UnitTable};
use crate::wire::access::BankFacts;
use crate::wire::client::{
    CLIENT_PROTOCOL_NEWEST, CallBody, Failure, FailureCode, KNOWS_FURTHER_UNITS, READS_EXTENDED, ReplyBody, ReplyFrame,
    client_protocol_for,
};

/// Returns true if a client of this version can use the accounts of the bank's own unit.
pub(super) fn uses_own_unit(client_version: u32, unit: Unit) -> bool {
    // Releases before 0.3.0 show every amount as an integer, so the number of decimals does not matter to them.
    let ignores_units = client_version < client_protocol_for(LEVEL_WITH_UNIT);

    if unit.is_extended() { ignores_units || client_version >= READS_EXTENDED } else { true }
}

/// Returns true if a client of this version can use the accounts of a further unit.
pub(super) fn uses_further_unit(client_version: u32, unit: Unit) -> bool {
    let version_needed = if unit.is_extended() { READS_EXTENDED } else { KNOWS_FURTHER_UNITS };
    client_version >= version_needed
}

/// Returns true if a client of this version can use the unit of an account.
pub(super) fn uses_unit_of(client_version: u32, units: &UnitTable, account: AccountId) -> bool {
    match units.further_of(account) {
        Some(unit) => uses_further_unit(client_version, unit),
        None => uses_own_unit(client_version, units.own()),
    }
}

/// Returns the further units that the node reports to a client of this version.
pub(super) fn further_units_for(client_version: u32, units: &UnitTable) -> impl Iterator<Item = &FurtherUnit> {
    units.further().iter().filter(move |further| uses_further_unit(client_version, further.unit))
}

/// Returns the failure for a client whose program cannot use the unit in which `subject` counts.
pub(super) fn unusable_unit(subject: impl std::fmt::Display, unit: Unit) -> Failure {
    let program = program_for(if unit.is_extended() { LEVEL_WITH_EXTENDED_UNITS } else { LEVEL_WITH_FURTHER_UNITS });
    failure(FailureCode::Version, format!("{subject} counts in {unit}; use paxbank {program} or later for it"))
}

/// The units that a client knew when it made a call.
#[derive(Clone, Copy)]
pub(in crate::service) struct CallerUnits {
    client_version: u32,
    /// The number of further units that the client had been told when it parsed a person's amounts. `usize::MAX` if the
    /// call has no such amounts.
    further: usize,
}

impl CallerUnits {
    /// The units of a program in this process.
    pub(in crate::service) const ALL: Self = Self { client_version: CLIENT_PROTOCOL_NEWEST, further: usize::MAX };

    /// Returns the units that a call knows. `units_known` is the field of its frame.
    pub(in crate::service) fn of_call(client_version: u32, units_known: Option<u8>) -> Self {
        Self { client_version, further: units_known.map_or(usize::MAX, usize::from) }
    }

    /// Checks that the client knows the units of all accounts in a call.
    pub(in crate::service) fn check_call(self, units: &UnitTable, ask: &CallBody) -> Result<(), Failure> {
        // The fast path, which reads no account.
        let known = further_units_for(self.client_version, units).take(self.further).count();
        if known == units.further().len() && uses_own_unit(self.client_version, units.own()) {
            return Ok(());
        }

        match ask.find_account(|account| self.check(units, *account).is_err()) {
            Some(account) => self.check(units, account),
            None => Ok(()),
        }
    }

    /// Checks that the client knows the unit of an account. The result is final only if the account exists (U1).
    pub(in crate::service) fn check(self, units: &UnitTable, account: AccountId) -> Result<(), Failure> {
        if !uses_unit_of(self.client_version, units, account) {
            return Err(unusable_unit(account, units.of(account)));
        }

        let mut added_since_parsing = further_units_for(self.client_version, units).skip(self.further);
        let Some(FurtherUnit { unit, .. }) = added_since_parsing.find(|further| further.covers(account)) else {
            return Ok(());
        };
        let message = format!(
            "{account} uses the unit {unit}, but the amount was read in another unit. Nothing was executed. Check the \
             amount, and try again."
        );
        Err(failure(FailureCode::BadCall, message))
    }
}

/// Wraps the replies of one sender into frames. The first frame after the bank got a unit lists the further units. The
/// frame of a welcome also gets the earlier cluster ids and the voters.
pub(in crate::service) struct ReplyEncoder {
    facts: BankFacts,
    /// Number of further units that the client has received.
    units_sent: usize,
    earlier: Option<Arc<[Fork]>>,
    voters: BTreeSet<NodeId>,
}

impl ReplyEncoder {
    pub(in crate::service) fn new(ports: &ClientPorts) -> Self {
        Self {
            facts: ports.facts().clone(),
            units_sent: 0,
            earlier: ports.earlier.clone(),
            voters: ports.voters.clone(),
        }
    }

    pub(in crate::service) fn reply(&mut self, tag: u64, told: ReplyBody, client_version: u32) -> ReplyFrame {
        let units = self.facts.units();
        let mut further_units = Vec::new();
        if further_units_for(client_version, &units).count() > self.units_sent {
            further_units.extend(further_units_for(client_version, &units).copied());
            self.units_sent = further_units.len();
        }

        let mut frame = ReplyFrame::new(tag, told, further_units);
        if let ReplyBody::Welcome(_) = &frame.told {
            frame.earlier = self.earlier.as_deref().unwrap_or_default().to_vec();
            frame.voters.clone_from(&self.voters);
            frame.clock_offset_ms = crate::wire::clock::test_clock_offset_ms();
        }
        frame
    }
}
