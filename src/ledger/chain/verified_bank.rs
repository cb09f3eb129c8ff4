//! The state of a chain that is computed from its genesis, with the proof that no block makes or destroys money (R12).
//!
//! A sum of all balances after each block would take time for the blocks times the accounts. So the sums are kept, and
//! corrected by the balances that a block changes, as the table has them before and after it.

use super::accounts::Place;
use super::bank::{Bank, BlockFault, Delta};
use super::block::{Block, Genesis};
use super::totals::Totals;
use crate::types::{AccountId, Amount, Hash, Height};

/// A bank whose blocks were all verified. Its memory does not grow with the number of blocks.
#[derive(Clone, Debug)]
pub(crate) struct VerifiedBank {
    bank: Bank,
    /// The sums of the balances, which must equal the bank's totals. `None` once a sum was out of range.
    sums: Option<Totals>,
    /// Number of balances that were read for the sums.
    visited: u64,
    /// The value of `visited` after the last sum of all balances.
    visited_at_recount: u64,
}

/// The reason why a block does not continue a chain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// A node would reject the block.
    #[error(transparent)]
    Block(#[from] BlockFault),
    /// The block makes or destroys money.
    #[error("after it, the balances do not add up to the bank's total")]
    NotConserved,
}

impl VerifiedBank {
    pub(crate) fn new(genesis: &Genesis) -> Self {
        let mut verified = Self { bank: Bank::new(genesis), sums: None, visited: 0, visited_at_recount: 0 };
        verified.recount();
        verified
    }

    pub(crate) fn bank(&self) -> &Bank {
        &self.bank
    }

    pub(crate) fn height(&self) -> Height {
        self.bank.height()
    }

    pub(crate) fn tip(&self) -> Hash {
        self.bank.tip()
    }

    /// Applies the next block with all checks of a node, and then checks the sums.
    pub(crate) fn advance(&mut self, block: &Block) -> Result<(), ReplayError> {
        self.apply(block)?;
        self.check_sums()
    }

    /// Like [`Self::advance`], but the caller checks the sums.
    pub(crate) fn apply(&mut self, block: &Block) -> Result<(), BlockFault> {
        let delta = self.bank.check(block)?;
        self.apply_with(delta, Bank::advance);
        Ok(())
    }

    /// Fails unless the balances add up to the bank's totals.
    pub(crate) fn check_sums(&self) -> Result<(), ReplayError> {
        if self.sums.as_ref() == Some(self.bank.totals()) { Ok(()) } else { Err(ReplayError::NotConserved) }
    }

    /// Adds up all balances, and checks the sums. Called after the last block of a chain.
    pub(crate) fn check_all_balances(&mut self) -> Result<(), ReplayError> {
        self.recount();
        self.check_sums()
    }

    /// Applies `delta` by calling `advance`, and corrects the sums. Tests pass a function that makes money.
    fn apply_with(&mut self, delta: Delta, advance: impl FnOnce(&mut Bank, Delta)) {
        let changed: Vec<Place> = delta.changed_places().collect();
        let accounts_before = self.bank.balances().len();
        self.correct_sums(changed.iter().copied(), Totals::without);
        advance(&mut self.bank, delta);
        let opened = (accounts_before..self.bank.balances().len()).map(Place::new);
        self.correct_sums(changed.into_iter().chain(opened), Totals::with);

        let has_other_units = self.sums.as_ref().is_some_and(|sums| sums.units() != self.bank.units());
        // Only a sum of all balances finds a change that the delta does not name. At this interval, those sums take no
        // longer than the corrections between them.
        let is_due = self.visited - self.visited_at_recount >= self.bank.balances().len() as u64;
        if has_other_units || is_due {
            self.recount();
        }
    }

    fn correct_sums(
        &mut self,
        places: impl Iterator<Item = Place>,
        correct: impl Fn(Totals, AccountId, Amount) -> Option<Totals>,
    ) {
        let balances = self.bank.balances();
        for place in places {
            self.sums = self.sums.take().and_then(|sums| correct(sums, balances.name_at(place), *balances.at(place)));
            self.visited += 1;
        }
    }

    fn recount(&mut self) {
        self.sums = Totals::add_up(self.bank.units().clone(), self.bank.balances().entries());
        self.visited += self.bank.balances().len() as u64;
        self.visited_at_recount = self.visited;
    }
}

#[cfg(test)]
mod tests;
