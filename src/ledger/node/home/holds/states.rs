//! The rules for freezing, closing and reopening an account (L8, L9).
//!
//! The *parts* of an account are the account itself and its parts at other nodes (*sites*). Each site sets the state
//! of its own part.

use std::collections::BTreeSet;

use super::holds_about;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountState, Action, Block, Grounds, LEVEL_WITH_UNIT};
use crate::types::{AccountId, Amount};

/// Parts that this home has frozen, and whose freeze it has to repeat for nodes of release 0.3.0 (L9).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Freezes {
    to_repeat: BTreeSet<AccountId>,
}

impl Freezes {
    /// Finds the freezes of this home that a node of release 0.3.0 loses when it applies this block (L9). Such a node
    /// gives the whole account the state of the last entry, and a new part the state of the part at the home. So it drops
    /// the freeze when another site opens or reopens its part, and may spend what it has until the repetition is settled.
    pub(in crate::ledger::node::home) fn note_lost_freezes(&mut self, local: &LocalBank, block: &Block) {
        // Only one format level is affected: release 0.3.0 reads no higher level, and lower levels have no freezes.
        if local.bank.level() != LEVEL_WITH_UNIT || local.encumbrances.states().next().is_none() {
            return;
        }

        for operation in block.runs().iter().filter(|run| run.origin != local.me).flat_map(|run| &run.operations) {
            let account = match operation.action {
                Action::Open { account } if local.encumbrances.state(local.bank.whole_of(account)).is_open() => account,
                Action::Set { account, state: AccountState::Open } => account,
                _ => continue,
            };

            let mut parts = local.bank.parts_of(account).map(|(part, _)| part);
            let frozen = parts.find(|part| local.is_home_of(*part) && local.is_frozen_part(*part));
            self.to_repeat.extend(frozen);
        }
    }

    /// Returns the next freeze to repeat, if the log has room. Skips parts that were reopened meanwhile.
    pub(in crate::ledger::node::home) fn next_repetition(&mut self, local: &LocalBank) -> Option<OwnEntry> {
        while local.has_room()
            && let Some(account) = self.to_repeat.pop_first()
        {
            if local.is_frozen_part(account) {
                return Some(OwnEntry::new(Action::Set { account, state: AccountState::Frozen }));
            }
        }
        None
    }
}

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
    let has_money =
        || local.whole_spendable(account, &BTreeSet::new()) > Amount::ZERO || !holds_about(local, account).is_empty();
    (state == AccountState::Closed && (has_money() || local.has_debts(account))).then(|| refused(Refusal::NotEmpty))
}

#[cfg(test)]
mod tests;
