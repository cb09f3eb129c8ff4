//! Keeps a client from reading or writing amounts in a unit that it does not know (U5).
//!
//! *Further* units are those besides the bank's own. The bank may get one after a client has parsed an amount.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::ledger::Fork;
use crate::service::ClientPorts;
use crate::service::failure;
use crate::types::{AccountId, FurtherUnit, NodeId, UnitTable};
use crate::wire::access::BankFacts;
use crate::wire::client::{CallBody, Failure, FailureCode, Reply, ReplyBody};

/// The units that a client knew when it made a call.
#[derive(Clone, Copy)]
pub(in crate::service) struct CallerUnits {
    /// The number of further units that the client had been told when it parsed a person's amounts. `usize::MAX` if the
    /// call has no such amounts.
    further: usize,
}

impl CallerUnits {
    /// The units of a program in this process.
    pub(in crate::service) const ALL: Self = Self { further: usize::MAX };

    /// Returns the units that a call knows. `units_known` is the field of its frame.
    pub(in crate::service) fn of_call(units_known: Option<u8>) -> Self {
        Self { further: units_known.map_or(usize::MAX, usize::from) }
    }

    /// Checks that the client knows the units of all accounts in a call.
    pub(in crate::service) fn check_call(self, units: &UnitTable, ask: &CallBody) -> Result<(), Failure> {
        // The fast path, which reads no account.
        if self.further >= units.further().len() {
            return Ok(());
        }

        match ask.find_account(|account| self.check(units, *account).is_err()) {
            Some(account) => self.check(units, account),
            None => Ok(()),
        }
    }

    /// Checks that the client knows the unit of an account. The result is final only if the account exists (U1).
    pub(in crate::service) fn check(self, units: &UnitTable, account: AccountId) -> Result<(), Failure> {
        let mut added_since_parsing = units.further().iter().skip(self.further);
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

    pub(in crate::service) fn reply(&mut self, tag: u64, told: ReplyBody) -> Reply {
        let units = self.facts.units();
        let mut frame = Reply::new(tag, told);
        if units.further().len() > self.units_sent {
            frame.further_units = units.further().to_vec();
            self.units_sent = frame.further_units.len();
        }

        if let ReplyBody::Welcome(_) = &frame.told {
            frame.earlier = self.earlier.as_deref().unwrap_or_default().to_vec();
            frame.voters.clone_from(&self.voters);
            frame.clock_offset_ms = crate::wire::clock::test_clock_offset_ms();
        }
        frame
    }
}
