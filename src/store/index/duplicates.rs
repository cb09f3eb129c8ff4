//! Finds the orders that a lost card and its replacement have both paid (C20).
//!
//! For example, the offline site B approves order 7 of Ann, who then gets a new card at A, and repeats the order there.
//! The two payments and the replacement can be settled in any order, so the last of the three triggers the comparison.
//!
//! Cards belong to one customer if they have the same *first card*, which the replacements into blank cards lead back
//! to. After a merger, two cards may be different customers who owe the same fee.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::book::ChainIndex;
use super::references::{PaidTwice, SearchKey};
use crate::ledger::details::canonical;
use crate::ledger::{AccountState, Details};
use crate::types::{AccountId, Amount};
use crate::wire::client::Referred;

/// The most cards whose payments are compared with each other, the nearest first.
const RELATED_MAX: usize = 65;

/// The replacements that are in force, as the old and the new card. A card that was reopened may have another holder.
///
/// The rows of the index have no states of accounts. So the set starts with the node's state, follows the blocks, and is
/// shared by all openings of the file.
#[derive(Clone, Default)]
pub(super) struct Successors(Arc<Mutex<BTreeSet<(AccountId, AccountId)>>>);

impl Successors {
    pub(super) fn extend(&self, replacements: &[(AccountId, AccountId)]) {
        self.pairs().extend(replacements.iter().map(|(old, new)| (old.whole(), new.whole())));
    }

    /// Records an entry that gives a state to a part of a card.
    pub(super) fn note_state(&self, part: AccountId, state: AccountState, details: Option<&Details>) {
        if let Some(new) = details.and_then(|details| details.successor.as_deref()) {
            self.extend(&[(part, *new)]);
        } else if state.is_open() {
            for new in self.of(part.whole()) {
                self.pairs().remove(&(part.whole(), new));
            }
        }
    }

    fn of(&self, card: AccountId) -> Vec<AccountId> {
        let pairs = self.pairs();
        pairs.range((card, AccountId::FIRST)..).take_while(|(old, _)| *old == card).map(|(_, new)| *new).collect()
    }

    fn pairs(&self) -> MutexGuard<'_, BTreeSet<(AccountId, AccountId)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ChainIndex {
    /// Reports the payment of `payer` at a position if another card of that customer has used its reference.
    pub(super) fn check_other_cards(&mut self, position: u64, payer: AccountId) -> io::Result<()> {
        // The fast path: the card has never been lost, nor replaced another.
        if self.lost_card_of(payer.whole()).is_none() && self.successors.of(payer.whole()).is_empty() {
            return Ok(());
        }

        if let Some(twice) = self.duplicate_among(position, &self.related_cards(payer.whole()))? {
            self.report_paid_twice(twice);
        }
        Ok(())
    }

    /// Records that `new` replaces `old`, and reports the orders that both have paid before that was settled.
    pub(super) fn add_replacement(&mut self, old: AccountId, new: AccountId) -> io::Result<()> {
        // Any further entry forwards money, or merges another card.
        if self.replacements.first_of(new).is_some() {
            self.replacements.add(old, new);
            return Ok(());
        }

        let earlier_cards = self.related_cards(old.whole());
        let later_cards = self.related_cards(new.whole());
        self.replacements.add(old, new);

        let mut reported = BTreeSet::new();
        for card in later_cards {
            for (position, _) in
                self.first_entries(card)?.into_iter().filter(|(_, found)| found.entry.debit > Amount::ZERO)
            {
                if let Some(twice) = self.duplicate_among(position, &earlier_cards)?
                    && reported.insert(twice.reference.clone())
                {
                    self.report_paid_twice(twice);
                }
            }
        }
        Ok(())
    }

    /// Adds the payer's first card to a payment, if the payer has taken the place of another card.
    pub(super) fn add_first_card(&self, payment: &mut Referred) -> io::Result<()> {
        let mut card = payment.from.whole();
        // Offline sites can make replacements that form a circle.
        let mut passed = BTreeSet::new();
        while let Some(old) = self.lost_card_of(card)
            && passed.insert(card)
            && self.blank_replacement_ms(old, card, None)?.is_some()
        {
            payment.first_cards = vec![old];
            card = old;
        }
        Ok(())
    }

    /// Compares the payment at a position with those for which these cards have used its reference.
    fn duplicate_among(&self, position: u64, cards: &[AccountId]) -> io::Result<Option<PaidTwice>> {
        let Some(mut payment) = self.payment_at(position)? else { return Ok(None) };
        let Some(reference) = payment.details.reference.clone() else { return Ok(None) };
        let key = canonical(&reference);
        let account = payment.from.whole();

        for card in cards.iter().filter(|card| **card != account) {
            for position in self.positions(SearchKey::Use(*card, &key), u64::MAX)? {
                let Some(mut other) = self.payment_at(position)? else { continue };
                self.add_first_card(&mut payment)?;
                self.add_first_card(&mut other)?;

                let has_reference = other.details.reference_key().as_deref() == Some(&*key);
                if has_reference && payment.paid_entry().is_duplicate(&other.paid_entry()) {
                    return Ok(Some(PaidTwice { account, reference: reference.clone(), ids: [other.id, payment.id] }));
                }
            }
        }
        Ok(None)
    }

    /// Returns a card, and the cards that may have the same first card. Reads no rows.
    fn related_cards(&self, card: AccountId) -> Vec<AccountId> {
        // A breadth-first search, with `cards` as its queue.
        let mut cards = vec![card];
        let mut visited = 0;
        while let Some(next) = cards.get(visited).copied() {
            let later = self.successors.of(next).into_iter().filter(|new| self.lost_card_of(*new) == Some(next));
            for neighbour in later.chain(self.lost_card_of(next)) {
                if cards.len() < RELATED_MAX && !cards.contains(&neighbour) {
                    cards.push(neighbour);
                }
            }
            visited += 1;
        }
        cards
    }

    /// Returns the card that `new` has replaced first, while it may still have been blank.
    fn lost_card_of(&self, new: AccountId) -> Option<AccountId> {
        self.replacements.first_of(new).filter(|old| self.successors.pairs().contains(&(*old, new)))
    }
}

#[cfg(test)]
mod tests;
