//! Finds the lines that must wait for the next run, because an earlier line is not decided.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};

use super::end::{End, HeldBackReason};
use super::lines::TransferLine;
use crate::types::{AccountId, NodeId};

/// Homes that are down, and the accounts of undecided lines. All parts of an account count as one.
#[derive(Default)]
pub(super) struct Unsent {
    homes: BTreeSet<NodeId>,
    /// Accounts whose balance an undecided line may still change.
    changed: AccountBloomFilter,
    /// Accounts whose balance decides such a line. `None` if later credits may overtake it.
    deciding: Option<AccountBloomFilter>,
}

impl Unsent {
    /// Returns the state for a run that keeps the order of its file.
    pub(super) fn in_order() -> Self {
        Self { deciding: Some(AccountBloomFilter::default()), ..Self::default() }
    }

    /// Records the last result that a line gets in this run.
    pub(super) fn record(&mut self, line: &TransferLine, end: &End) {
        if !end.is_decided() {
            self.add(line);
        }
        if end.is_home_down() {
            self.homes.insert(line.triplet.from.home());
        }
    }

    /// Records an undecided line.
    pub(super) fn add(&mut self, line: &TransferLine) {
        let accounts = line.triplets().flat_map(|triplet| [triplet.from, triplet.to]);
        for account in accounts {
            self.changed.insert(account);
        }
        if let Some(deciding) = &mut self.deciding {
            for account in deciding_accounts(line) {
                deciding.insert(account);
            }
        }
    }

    /// Returns the reason if a line must wait: an undecided line could change its result, or the other way round.
    pub(super) fn reason_to_wait(&self, line: &TransferLine) -> Option<HeldBackReason> {
        // The fast path: all lines so far are decided.
        if self.changed.bits.is_empty() {
            return None;
        }

        let home = line.triplet.from.home();
        if self.homes.contains(&home) {
            return Some(HeldBackReason::Home(home));
        }

        let decides_earlier = |payee: &AccountId| self.deciding.as_ref().is_some_and(|all| all.contains(*payee));
        let account = deciding_accounts(line).find(|account| self.changed.contains(*account));
        let account = account.or_else(|| line.triplets().map(|triplet| triplet.to).find(decides_earlier))?;
        Some(HeldBackReason::Account(account.whole()))
    }
}

/// Returns the accounts whose balances decide a line: its payers, and a payee that is filled up.
fn deciding_accounts(line: &TransferLine) -> impl Iterator<Item = AccountId> {
    line.triplets().map(|triplet| triplet.from).chain(line.is_refill().then_some(line.triplet.to))
}

/// A set of accounts in 8 MB, however many there are: a Bloom filter.
///
/// The set finds every account that was added. With a million accounts, it also finds one in 80,000 others. Their lines
/// wait for the next run, and lose nothing.
#[derive(Default)]
struct AccountBloomFilter {
    bits: Vec<u64>,
    /// Random hash functions, so that the next run does not make the same mistake.
    hashers: [RandomState; 2],
}

const BITS: u64 = 1 << 26;
const HASH_COUNT: u64 = 4;

impl AccountBloomFilter {
    /// Returns the index of the word and the mask for each bit of an account.
    fn bit_positions(&self, account: AccountId) -> impl Iterator<Item = (usize, u64)> + use<> {
        let [first, step] = self.hashers.each_ref().map(|hasher| hasher.hash_one(account.whole()));
        (0..HASH_COUNT).map(move |index| {
            let bit = first.wrapping_add(index.wrapping_mul(step | 1)) % BITS;
            ((bit / 64) as usize, 1 << (bit % 64))
        })
    }

    fn insert(&mut self, account: AccountId) {
        if self.bits.is_empty() {
            self.bits = vec![0; (BITS / 64) as usize];
        }
        for (word, bit) in self.bit_positions(account) {
            self.bits[word] |= bit;
        }
    }

    fn contains(&self, account: AccountId) -> bool {
        !self.bits.is_empty() && self.bit_positions(account).all(|(word, bit)| self.bits[word] & bit != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_account_that_was_put_in_is_found_and_hardly_any_other() {
        let account = |number: u32| AccountId::new(&number.to_string(), "A".parse().unwrap()).unwrap();
        let mut accounts = AccountBloomFilter::default();
        assert!(!accounts.contains(account(0)));
        for number in 0..200_000 {
            accounts.insert(account(number));
        }
        assert!((0..200_000).all(|number| accounts.contains(account(number))));
        let wrong = (200_000..400_000).filter(|number| accounts.contains(account(*number))).count();
        assert!(wrong < 10, "{wrong}");
    }
}
