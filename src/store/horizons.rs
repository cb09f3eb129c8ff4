//! The horizons in a store.
//!
//! A node remembers a limited number of transfer ids, so that it executes a repeated request only once. An account's
//! *horizon* is the largest of its ids that the node has forgotten. A request with an unknown id up to the horizon may
//! have been executed, so the node does not execute it (R10).

use crate::ledger::Accounts;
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

    /// Iterates over all horizons with their owners.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Option<AccountId>, TransferId)> {
        let of_accounts = self.of_accounts.entries().map(|(account, id)| (Some(account), *id));
        self.shared.map(|id| (None, id)).into_iter().chain(of_accounts)
    }
}
