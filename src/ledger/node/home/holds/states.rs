//! The rules for freezing, closing and reopening an account (L8, L9).
//!
//! The *parts* of an account are the account itself and its parts at other nodes (*sites*). Each site sets the state
//! of its own part.

use std::collections::BTreeSet;

use super::holds_about;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::successors::CardLineage;
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountState, Grounds};
use crate::types::{AccountId, Amount};

/// Returns the refusal of a request to give an account this state, or `None` if the change is allowed.
pub(in crate::ledger::node::home) fn grounds_against_state(
    local: &LocalBank,
    state: AccountState,
    account: AccountId,
) -> Option<Grounds> {
    let refused = |refusal| local.grounds(account, refusal);

    let is_remote_part = local.bank.whole_of_remote_part(account).is_some();
    if is_remote_part {
        // Clients ask all sites to reopen an account. Only those that have frozen it need an entry.
        let changes_nothing = state.is_open() && !local.is_frozen_part(account);
        return changes_nothing.then(|| refused(Refusal::NotFrozen).without_balance());
    }

    if local.own_usable_place(account).is_none() {
        return Some(refused(Refusal::UnknownAccount { account: account.whole() }));
    }

    // Holds in favour of the account count too, because a closed account could no longer charge them.
    let is_in_use = |card| {
        local.whole_spendable(card, &BTreeSet::new()) > Amount::ZERO
            || !holds_about(local, card).is_empty()
            || local.has_debts(card)
    };
    let is_refused = state == AccountState::Closed && CardLineage::of(local, account).cards().any(is_in_use);
    is_refused.then(|| refused(Refusal::NotEmpty))
}

#[cfg(test)]
mod tests;
