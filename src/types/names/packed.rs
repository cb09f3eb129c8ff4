//! Names of accounts without their padding, for tables with millions of them.
//!
//! An [`AccountId`] has 80 bytes, most of them padding. A [`PackedName`] has 24: the *start* of the name (16 bytes),
//! and two positions in its [`NamePacker`]. The packer stores each home once, and the *rest* of each longer name.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use prefetch_index::prefetch_index;

use super::{AccountId, Name, NodeId, PART_NAME_BYTES_MAX};

/// Number of a name's bytes that a [`PackedName`] contains.
const START_BYTES: usize = 16;

/// The unit in which the rest of a name is stored and compared.
type Word = [u8; 8];

const REST_WORDS_MAX: usize = (PART_NAME_BYTES_MAX - START_BYTES) / size_of::<Word>();

/// Number of names that are loaded from scattered positions together.
const PREFETCHED: usize = 32;

/// An account that only the [`NamePacker`] which has made it can read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedName {
    /// The first bytes of the name, padded with zeros.
    start: [u8; START_BYTES],
    /// The position in [`NamePacker::homes`].
    home: u32,
    /// The position in [`NamePacker::rests`], if the name fills `start`.
    rest: u32,
}

/// The homes and the long names of some packed accounts.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamePacker {
    homes: Vec<NodeId>,
    by_home: BTreeMap<NodeId, u32>,
    /// The rest of each long name. It ends with the first word that has padding, or after [`REST_WORDS_MAX`] words.
    rests: Vec<Word>,
}

impl NamePacker {
    /// Packs an account.
    pub(crate) fn pack(&mut self, account: &AccountId) -> PackedName {
        let home = *self.by_home.entry(account.home).or_insert_with(|| {
            self.homes.push(account.home);
            position(self.homes.len() - 1)
        });
        let (start, rest) = split(account);
        let packed = PackedName { start: *start, home, rest: position(self.rests.len()) };
        if is_full(start) {
            self.rests.extend_from_slice(first_rest(rest));
        }
        packed
    }

    /// Stores the long names in the order of `names`, which are all names of this packer that are still in use. A pass
    /// over them then reads the memory in order.
    pub(crate) fn reorder(&mut self, names: &mut [PackedName]) {
        let mut rests = Vec::with_capacity(self.rests.len());
        for chunk in names.chunks_mut(PREFETCHED) {
            for name in chunk.iter() {
                prefetch_index(&self.rests, name.rest as usize);
            }
            for name in chunk {
                let rest = self.rest(name);
                name.rest = position(rests.len());
                rests.extend_from_slice(rest);
            }
        }
        self.rests = rests;
    }

    /// Returns the account.
    #[inline]
    pub(crate) fn unpack(&self, packed: &PackedName) -> AccountId {
        let mut name = [0; PART_NAME_BYTES_MAX];
        name[..START_BYTES].copy_from_slice(&packed.start);
        if is_full(&packed.start) {
            let rest = self.rest(packed).as_flattened();
            name[START_BYTES..][..rest.len()].copy_from_slice(rest);
        }
        AccountId { home: *self.home(packed), name: Name(name) }
    }

    /// Returns true if `packed` is this account.
    #[inline(always)]
    pub(crate) fn matches(&self, packed: &PackedName, account: &AccountId) -> bool {
        let (start, rest) = split(account);
        packed.start == *start
            && *self.home(packed) == account.home
            && (!is_full(start) || self.rest(packed).iter().zip(rest).all(|(own, other)| own == other))
    }

    /// Compares two accounts in the order of [`AccountId`].
    #[inline]
    pub(crate) fn compare(&self, one: &PackedName, other: &PackedName) -> Ordering {
        if one.home != other.home {
            return self.home(one).cmp(self.home(other));
        }
        let by_start = u128::from_be_bytes(one.start).cmp(&u128::from_be_bytes(other.start));
        by_start.then_with(|| self.rest(one).as_flattened().cmp(self.rest(other).as_flattened()))
    }

    #[inline]
    fn home(&self, packed: &PackedName) -> &NodeId {
        &self.homes[packed.home as usize]
    }

    #[inline]
    fn rest(&self, packed: &PackedName) -> &[Word] {
        if is_full(&packed.start) { first_rest(&self.rests[packed.rest as usize..]) } else { &[] }
    }
}

fn position(length: usize) -> u32 {
    u32::try_from(length).expect("memory ends before 2^32 words")
}

#[inline]
fn split(account: &AccountId) -> (&[u8; START_BYTES], &[Word]) {
    let (start, rest) = account.name.0.split_first_chunk().expect("a name has room for its start");
    (start, rest.as_chunks().0)
}

/// Returns true if a part of a name has no padding.
#[inline]
fn is_full(chunk: &[u8]) -> bool {
    chunk.last() != Some(&0)
}

/// Returns the words of one name's rest, which is at the beginning of `words`.
#[inline]
fn first_rest(words: &[Word]) -> &[Word] {
    let last = words.iter().take(REST_WORDS_MAX).position(|word| !is_full(word));
    &words[..last.map_or(REST_WORDS_MAX, |last| last + 1)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_all_lengths_are_unpacked_matched_and_ordered_like_accounts() {
        let names = (1..=PART_NAME_BYTES_MAX).flat_map(|length| ["a", "b"].map(|end| "a".repeat(length - 1) + end));
        let at_homes = |name: String| ["B", "A"].map(|home| AccountId::of_texts(&[&name], home.parse().unwrap()));
        let accounts: Vec<_> = names.flat_map(at_homes).flatten().collect();
        assert_eq!(accounts.len(), 4 * PART_NAME_BYTES_MAX);
        let mut packer = NamePacker::default();
        let mut packed: Vec<_> = accounts.iter().rev().map(|account| packer.pack(account)).collect();
        packed.reverse();
        packer.reorder(&mut packed);
        for (account, one) in accounts.iter().zip(&packed) {
            assert_eq!(packer.unpack(one), *account);
            for (other_account, other) in accounts.iter().zip(&packed) {
                assert_eq!(packer.matches(one, other_account), account == other_account);
                assert_eq!(packer.compare(one, other), account.cmp(other_account));
            }
        }
        assert_eq!(size_of::<PackedName>(), 24);
    }
}
