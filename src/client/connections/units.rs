//! The units of a bank, as its nodes report them.
//!
//! A *unit* is what balances count, such as EUR. Besides its own unit, a bank may have *further* ones.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::connection::locked;
use crate::client::{Client, ClientError};
use crate::types::{FurtherUnit, Unit, UnitTable};
use crate::wire::client::CallBody;

/// Time for which a client assumes that the bank has no more units than a node has reported. An operator may add one.
const UNITS_CACHED_FOR: Duration = Duration::from_secs(1);

/// Time limit for asking a node for new units. Without its answer, the known units apply.
const NEW_UNITS_WITHIN: Duration = Duration::from_secs(1);

/// The units that a client knows. All its connections add to them.
#[derive(Default)]
pub(in crate::client) struct KnownUnits {
    table: Mutex<UnitTable>,
    /// When a node that has caught up last reported the bank's own unit, or that it has none.
    reported: Mutex<Option<Instant>>,
    /// True if this process reads and writes amounts in the units of this bank.
    pub(in crate::client) are_current: AtomicBool,
}

impl KnownUnits {
    /// Returns the bank's own unit, or `None` if a node has to be asked.
    pub(in crate::client) fn own(&self) -> Option<Unit> {
        let own = locked(&self.table).own();
        (!own.is_none() || self.is_recent()).then_some(own)
    }

    fn is_recent(&self) -> bool {
        locked(&self.reported).is_some_and(|at| at.elapsed() < UNITS_CACHED_FOR)
    }

    pub(in crate::client) fn table(&self) -> UnitTable {
        locked(&self.table).clone()
    }

    /// Adopts the bank's own unit from the greeting of a node.
    pub(in crate::client) fn learn_own(&self, reported: Option<Unit>) {
        if let Some(own) = reported {
            *locked(&self.reported) = Some(Instant::now());
            self.learn(&UnitTable::new(own));
        }
    }

    /// Adopts the further units in a reply.
    pub(super) fn learn_further(&self, reported: Vec<FurtherUnit>) {
        if !reported.is_empty()
            && let Ok(units) = UnitTable::default().with(reported)
        {
            self.learn(&units);
        }
    }

    fn learn(&self, reported: &UnitTable) {
        locked(&self.table).learn(reported);
        if self.are_current.load(Ordering::Relaxed) {
            reported.add_to_current();
        }
    }
}

/// # Read units
impl Client {
    /// Returns all units of the bank. [`UnitTable::of`] has the unit of an account.
    ///
    /// The table has the unit of every account that an earlier answer to this client was about.
    ///
    /// # Errors
    /// [`ClientError`] if no node answers in time.
    pub async fn units(&self, deadline: Duration) -> Result<UnitTable, ClientError> {
        self.unit(deadline).await?;
        let known = &self.directory.units;
        if !known.is_recent()
            && let Some(connection) = self.directory.live(self.attempt.own_site())
        {
            // Any reply brings the units that are new.
            connection.ask_best_effort(CallBody::hello(None), deadline.min(NEW_UNITS_WITHIN)).await;
            *locked(&known.reported) = Some(Instant::now());
        }
        Ok(known.table())
    }

    /// Returns the units like [`Client::units`], for parsing amounts that people have typed.
    ///
    /// Until you call this function again, nodes reject amounts from this client and its clones for accounts whose unit
    /// is newer than the returned table. This ensures that `20.00`, parsed as money, never moves 2,000 points.
    ///
    /// # Errors
    /// [`ClientError`] if no node answers in time.
    pub async fn units_for_parsing(&self, deadline: Duration) -> Result<UnitTable, ClientError> {
        let units = self.units(deadline).await?;
        *locked(&self.parsed_with) = u8::try_from(units.further().len()).ok();
        Ok(units)
    }

    /// Returns the units that this client has heard of, without asking a node. They include the unit of every account
    /// that an earlier answer was about.
    pub(crate) fn known_units(&self) -> UnitTable {
        self.directory.units.table()
    }

    /// Adds the units that a node of this process has in its chain.
    pub(crate) fn learn_units(&self, units: &UnitTable) {
        self.directory.units.learn(units);
    }

    /// Makes the next query for the units ask a node.
    pub(crate) fn expect_new_units(&self) {
        *locked(&self.directory.units.reported) = None;
    }

    /// Returns a client with the same connections, to which no earlier or other [`Client::units_for_parsing`] applies.
    pub(crate) fn parsing_apart(self) -> Self {
        Self { parsed_with: Default::default(), ..self }
    }

    pub(in crate::client) fn parsed_with(&self) -> Option<u8> {
        *locked(&self.parsed_with)
    }
}
