//! Finds the lost cards that two sites have replaced by different cards (C1). Changes nothing.
//!
//! Each site has moved its share of the money to its own new card. Only a person can join the two, because a thief may
//! hold one of them.

use super::last_successor;
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::{AccountState, Rival, SplitCard, Unresolved};
use crate::types::AccountId;

/// Returns the first of the replaced accounts that still lead to several usable cards.
pub(in crate::ledger::node::home) fn split_cards(local: &LocalBank, limited: &LimitedSites) -> Vec<SplitCard> {
    let cards = local.encumbrances.contested().map(|old| SplitCard { old, rivals: rivals(local, limited, old) });
    cards.filter(|split| split.rivals.len() > 1).take(Unresolved::LISTED_MAX).collect()
}

fn rivals(local: &LocalBank, limited: &LimitedSites, old: AccountId) -> Vec<Rival> {
    let mut rivals: Vec<Rival> = Vec::new();
    for (part, named) in local.encumbrances.successors_of(old) {
        let named = local.bank.whole_of(named);
        let card = last_successor(local, named).unwrap_or(named);
        let state = local.state_of(card);
        if state == AccountState::Closed || local.has_expired(card) {
            continue;
        }

        let site = part.home();
        let may_receive = state.is_open() && limited.trusts(local, site) && !limited.is_unconfirmed(local, named, card);
        match rivals.iter_mut().find(|rival| rival.card == card) {
            Some(rival) => rival.may_receive |= may_receive,
            None => rivals.push(Rival { card, site, may_receive }),
        }
    }
    rivals
}
