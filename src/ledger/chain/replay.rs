//! Computes a chain from its genesis, without trust in the node that sent it.

use std::sync::Arc;

use super::bank::Bank;
use super::block::{Block, Genesis};
pub use super::verified_bank::ReplayError;
use super::verified_bank::VerifiedBank;
use crate::types::{Amount, Hash, Height};

/// A chain that was computed from its genesis up to some height. It keeps the hash of each block.
#[derive(Clone, Debug)]
pub struct Replay {
    verified: VerifiedBank,
    hashes: Vec<Hash>,
}

impl Replay {
    /// Begins with the genesis.
    pub fn new(genesis: &Genesis) -> Self {
        Self { verified: VerifiedBank::new(genesis), hashes: vec![genesis.id()] }
    }

    /// Applies the next block with all checks of a node, and then checks the sum of all balances in each unit (R12).
    /// On average, that takes time for the accounts that the block changes, however many others there are.
    ///
    /// # Errors
    /// The fault of the block. Nothing after it can be trusted.
    pub fn advance(&mut self, block: &Arc<Block>) -> Result<(), ReplayError> {
        self.verified.advance(block)?;
        self.hashes.push(block.hash());
        Ok(())
    }

    /// Returns the last state.
    pub fn bank(&self) -> &Bank {
        self.verified.bank()
    }

    /// Returns the hashes of all blocks, from the genesis on.
    #[doc(hidden)]
    pub fn hashes(&self) -> &[Hash] {
        &self.hashes
    }

    /// Returns the height of the last block.
    pub fn height(&self) -> Height {
        self.verified.height()
    }

    /// Returns the hash of the last block.
    #[doc(hidden)]
    pub fn tip(&self) -> Hash {
        self.verified.tip()
    }

    /// Returns the total of all balances in the bank's own unit.
    #[doc(hidden)]
    pub fn total(&self) -> Amount {
        self.bank().total()
    }

    /// Returns the first height at which another chain has another block, as far as both go.
    pub(crate) fn differs_from(&self, other: &Self) -> Option<usize> {
        self.hashes.iter().zip(&other.hashes).position(|(ours, theirs)| ours != theirs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Action, Operation, Run};
    use crate::types::{NodeId, Seq};

    fn genesis() -> Genesis {
        Genesis::with_equal_openings(["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap()), Amount::new(100))
            .unwrap()
    }

    /// Returns the next block, in which A pays B.
    fn block(replay: &Replay, amount: u64) -> Arc<Block> {
        let (bank, [a, b]) = (replay.bank(), ["A", "B"].map(|name| name.parse().unwrap()));
        let action = Action::Transfer { from: a, to: b, amount: Amount::new(amount) };
        let operations = vec![Operation { id: u128::from(amount).into(), action }];
        let run = Run { origin: a.home(), first: bank.watermark(a.home()).next(), operations };
        Arc::new(Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap())
    }

    /// Returns a chain with one payment per block.
    fn chain(amounts: &[u64]) -> Replay {
        let mut replay = Replay::new(&genesis());
        for amount in amounts {
            replay.advance(&block(&replay, *amount)).unwrap();
        }
        replay
    }

    #[test]
    fn r5_a_replay_rejects_invalid_blocks_and_keeps_the_valid_prefix() {
        let mut replay = Replay::new(&genesis());
        let (first, foreign) = (block(&replay, 30), block(&replay, 40));
        assert_eq!(replay.advance(&first), Ok(()));
        let overdraft = block(&replay, 71);
        for wrong in [&first, &foreign, &overdraft] {
            replay.advance(wrong).unwrap_err();
        }
        assert_eq!((replay.height(), replay.tip(), replay.total()), (Height(1), first.hash(), Amount::new(300)));
        assert_eq!(replay.hashes(), [genesis().id(), first.hash()]);
        assert_eq!(replay.bank().watermark("A".parse().unwrap()), Seq(1));
    }

    #[test]
    fn differs_from_returns_the_first_height_with_different_blocks() {
        assert_eq!(chain(&[1, 2, 3]).differs_from(&chain(&[1, 5, 3])), Some(2));
        assert_eq!(chain(&[1]).differs_from(&chain(&[2])), Some(1));
        for length in 0..=3 {
            assert_eq!(chain(&[1, 2, 3]).differs_from(&chain(&[1, 2, 3][..length])), None, "one is only longer");
            assert_eq!(chain(&[1, 2, 3][..length]).differs_from(&chain(&[1, 2, 3])), None);
        }
    }
}
