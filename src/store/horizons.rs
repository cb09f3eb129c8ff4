//! The horizons in a store.
//!
//! A node remembers a limited number of transfer ids, so that it executes a repeated request only once. An account's
//! *horizon* is the largest of its ids that the node has forgotten. A request with an unknown id up to the horizon may
//! have been executed, so the node does not execute it (R10).

use super::journal::horizon_field;
use super::record::{self, Horizon, Kind};
use super::{StoreError, field};
use crate::ledger::{Accounts, Memory};
use crate::types::{AccountId, TransferId};

/// The horizon of each account that has one. All accounts that do not exist share one more, whose owner is `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Horizons {
    of_accounts: Accounts<TransferId>,
    shared: Option<TransferId>,
}

impl Horizons {
    pub(super) fn len(&self) -> usize {
        self.of_accounts.len() + usize::from(self.shared.is_some())
    }

    /// Raises a horizon to at least `id`, and returns it.
    pub(super) fn raise(&mut self, owner: Option<AccountId>, id: TransferId) -> TransferId {
        let horizon = match owner {
            Some(account) => {
                let place = self.of_accounts.place_or_push(&account, || id);
                self.of_accounts.at_mut(place)
            }
            None => self.shared.get_or_insert(id),
        };
        *horizon = id.max(*horizon);
        *horizon
    }

    /// Adds the horizon in a stored field. Returns false for a field of another kind.
    pub(super) fn decode_field(&mut self, name: &str, bytes: &[u8]) -> Result<bool, StoreError> {
        let Some(text) = name.strip_prefix(field::HORIZON) else { return Ok(false) };
        let unknown = || StoreError::corrupt(name, "unknown field name");
        let owner = if text.is_empty() { None } else { Some(text.parse().map_err(|_| unknown())?) };
        // Reject other spellings of an account. Otherwise it could have two horizons.
        if horizon_field(owner) != name {
            return Err(unknown());
        }
        let Horizon { id } = record::decode(name, Kind::Horizon, bytes)?;
        self.raise(owner, id);
        Ok(true)
    }

    /// Returns a memory for about `capacity` ids, which has these horizons and no outcomes.
    pub(super) fn to_memory(&self, capacity: usize) -> Memory {
        Memory::with_horizons(capacity, &self.of_accounts, self.shared)
    }
}
