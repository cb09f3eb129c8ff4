//! A table with one value per account.
//!
//! Each transfer looks up several accounts, so they are found by a hash. Iteration is in account order, because the
//! results of hashing, printing and comparing must be equal on all nodes.
//!
//! A *place* is the position of an account in the table, which never changes.

use std::fmt;
use std::hash::{BuildHasher as _, Hash, Hasher};
use std::num::NonZeroU32;
use std::ops::Index;
use std::sync::{Arc, OnceLock};

use foldhash::fast::RandomState;

use crate::ledger::prefetch::{LOOKUP_BATCH, prefetch};
use crate::types::{AccountId, NamePacker, PackedName};
use sorted_places::SortedPlaces;

mod builder;
pub(in crate::ledger) mod overlay;
mod slots;
mod sorted_places;

pub(crate) use builder::AccountsBuilder;
use slots::Slots;

/// An append-only table with one value per account.
#[derive(Clone)]
pub struct Accounts<V> {
    /// Clones share the names until they add one.
    names: Arc<AccountNames>,
    /// The values by position. They are separate from the names, so that more of them fit into the cache.
    values: Vec<V>,
    /// The positions, in account order.
    order: SortedPlaces,
    /// The accounts by position, once a caller has asked for references to them. Nodes never do.
    unpacked: OnceLock<Vec<AccountId>>,
}

/// The accounts of a table.
#[derive(Clone, Default)]
struct AccountNames {
    packer: NamePacker,
    by_place: Vec<PackedName>,
    by_hash: Slots,
    /// The seed is random, so that nobody can choose names that collide. It affects no result.
    hasher: RandomState,
}

impl AccountNames {
    #[inline]
    fn get(&self, place: Place) -> AccountId {
        self.packer.unpack(&self.by_place[place.index()])
    }

    #[inline(always)]
    fn is_at(&self, place: Place, account: &AccountId) -> bool {
        self.by_place.get(place.index()).is_some_and(|name| self.packer.matches(name, account))
    }

    #[inline]
    fn hash(&self, account: &AccountId) -> u32 {
        (self.hasher.hash_one(account) >> 32) as u32
    }

    #[inline]
    fn compare(&self, one: Place, other: Place) -> std::cmp::Ordering {
        self.packer.compare(&self.by_place[one.index()], &self.by_place[other.index()])
    }
}

/// The position of an account in a table and in all its copies. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place(NonZeroU32);

/// The positions of the two accounts of an operation, or `None` for one that the table lacks.
pub(crate) type Places = [Option<Place>; 2];

impl Place {
    pub(in crate::ledger) fn new(index: usize) -> Self {
        let number = u32::try_from(index + 1).ok().and_then(NonZeroU32::new);
        Self(number.expect("memory ends before 2^32 accounts"))
    }

    pub(in crate::ledger) fn index(self) -> usize {
        self.number() as usize
    }

    pub(crate) fn number(self) -> u32 {
        self.0.get() - 1
    }
}

impl<V> Accounts<V> {
    /// Creates an empty table.
    pub fn new() -> Self {
        Self { names: Arc::default(), values: Vec::new(), order: SortedPlaces::default(), unpacked: OnceLock::new() }
    }

    /// Creates an empty table with room for this number of accounts, and some more.
    pub(crate) fn with_room_for(count: usize) -> Self {
        let capacity = slots::capacity_for(count);
        let by_place = Vec::with_capacity(capacity);
        let by_hash = Slots::with_capacity(capacity);
        let names = Arc::new(AccountNames { by_place, by_hash, ..AccountNames::default() });
        Self { names, values: Vec::with_capacity(capacity), ..Self::new() }
    }

    /// Returns the number of accounts.
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns true if the table is empty.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Returns the position of an account.
    #[inline]
    pub fn place(&self, account: AccountId) -> Option<Place> {
        self.find(&account)
    }

    fn find(&self, account: &AccountId) -> Option<Place> {
        self.names.by_hash.find(self.names.hash(account), |place| self.names.is_at(place, account))
    }

    /// Finds the two accounts of up to [`LOOKUP_BATCH`] operations, and prefetches their values.
    ///
    /// Each pass makes the processor prefetch what the next one reads, so that it waits for all accounts together.
    #[inline]
    pub(crate) fn find_all<'a>(
        &self,
        pairs: impl Iterator<Item = [&'a AccountId; 2]> + Clone,
        found: &mut Vec<Places>,
    ) {
        let AccountNames { by_place, by_hash, .. } = &*self.names;
        let mut hashes = [[0; 2]; LOOKUP_BATCH];
        for ([from, to], hashes) in pairs.clone().zip(&mut hashes) {
            *hashes = [self.names.hash(from), self.names.hash(to)];
            for hash in hashes.iter() {
                by_hash.prefetch(*hash);
            }
        }
        let likely = |hash| by_hash.find(hash, |_| true).inspect(|place| prefetch(&by_place[place.index()]));
        found.clear();
        found.extend(pairs.clone().zip(&hashes).map(|(_, [from, to])| [likely(*from), likely(*to)]));
        self.verify_all(pairs, found);
    }

    /// Adds the position to each of many accounts, and keeps their labels. This is several times quicker than one search
    /// after the other.
    pub(crate) fn places_of<T>(
        &self,
        mut labelled: impl Iterator<Item = (T, AccountId)>,
    ) -> impl Iterator<Item = (T, Option<Place>)> {
        let next_batch = move || {
            let batch: Vec<_> = labelled.by_ref().take(LOOKUP_BATCH).collect();
            let mut found = Vec::new();
            self.find_all(batch.iter().map(|(_, account)| [account, account]), &mut found);
            (!batch.is_empty()).then(|| batch.into_iter().zip(found).map(|((label, _), [place, _])| (label, place)))
        };
        std::iter::from_fn(next_batch).flatten()
    }

    /// Corrects the likely positions of the accounts of some operations, and prefetches their values.
    #[inline]
    pub(in crate::ledger) fn verify_all<'a>(
        &self,
        pairs: impl Iterator<Item = [&'a AccountId; 2]>,
        likely: &mut [Places],
    ) {
        let verified = |account, likely| self.place_from(account, likely).inspect(|place| prefetch(self.at(*place)));
        for ([from, to], places) in pairs.zip(likely) {
            *places = [verified(from, places[0]), verified(to, places[1])];
        }
    }

    /// Returns the position of an account. Checks the likely position first.
    #[inline(always)]
    fn place_from(&self, account: &AccountId, likely: Option<Place>) -> Option<Place> {
        match likely {
            Some(place) if self.names.is_at(place, account) => likely,
            _ => self.find(account),
        }
    }

    /// Returns the account at a position.
    #[inline]
    pub fn name_at(&self, place: Place) -> AccountId {
        self.names.get(place)
    }

    /// Returns the value at a position.
    pub fn at(&self, place: Place) -> &V {
        &self.values[place.index()]
    }

    /// Returns an account and its value by order of insertion, counted from 0.
    pub fn nth(&self, number: usize) -> Option<(AccountId, &V)> {
        self.values.get(number).map(|value| (self.name_at(Place::new(number)), value))
    }

    /// Returns a mutable reference to the value at a position.
    pub fn at_mut(&mut self, place: Place) -> &mut V {
        &mut self.values[place.index()]
    }

    /// Returns the value of an account.
    pub fn get(&self, account: &AccountId) -> Option<&V> {
        self.find(account).map(|place| self.at(place))
    }

    /// Sets the value of an account, and returns the previous one.
    pub fn insert(&mut self, account: AccountId, value: V) -> Option<V> {
        if let Some(place) = self.find(&account) {
            return Some(std::mem::replace(self.at_mut(place), value));
        }
        let place = self.append(&account, value);
        self.order.insert(place, |one, other| self.names.compare(one, other).is_lt());
        None
    }

    /// Adds an account that the table lacks, and leaves it out of `order`.
    fn append(&mut self, account: &AccountId, value: V) -> Place {
        let place = Place::new(self.len());
        let names = Arc::make_mut(&mut self.names);
        names.by_place.push(names.packer.pack(account));
        names.by_hash.insert(names.hash(account), place);
        self.values.push(value);
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.push(*account);
        }
        place
    }

    /// Iterates over all positions, in account order.
    pub(in crate::ledger) fn in_order(&self) -> impl ExactSizeIterator<Item = Place> + Clone {
        let places = self.order.iter(|one, other| self.names.compare(one, other).is_lt());
        assert_eq!(places.len(), self.len(), "the table has no account order");
        places
    }

    /// Counts the accounts up to this one. The positions of the table must be in account order.
    pub(in crate::ledger) fn count_up_to(&self, account: AccountId) -> usize {
        self.names.by_place.partition_point(|name| self.names.packer.unpack(name) <= account)
    }

    /// Sorts positions in account order.
    pub(in crate::ledger) fn sort<T>(&self, items: &mut [T], place: impl Fn(&T) -> Place) {
        items.sort_unstable_by(|one, other| self.names.compare(place(one), place(other)));
    }

    /// Iterates over all accounts and values, in account order.
    pub(crate) fn sorted(&self) -> impl ExactSizeIterator<Item = (AccountId, &V)> + Clone {
        self.in_order().map(|place| (self.name_at(place), self.at(place)))
    }

    /// Iterates over all accounts and values, in order of insertion. That order can differ between nodes.
    pub(crate) fn entries(&self) -> impl ExactSizeIterator<Item = (AccountId, &V)> {
        self.names().zip(&self.values)
    }

    /// Iterates over all accounts, in order of insertion.
    pub(crate) fn names(&self) -> impl ExactSizeIterator<Item = AccountId> {
        self.names.by_place.iter().map(|name| self.names.packer.unpack(name))
    }

    /// Iterates over all values, in account order.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> + Clone {
        self.in_order().map(|place| self.at(place))
    }

    /// Returns all values, by position.
    pub(in crate::ledger) fn values_by_place(&self) -> &[V] {
        &self.values
    }

    /// Iterates over all accounts and values, in account order. From the first call on, an account takes 80 bytes more.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&AccountId, &V)> + Clone {
        let unpacked = self.unpacked();
        self.in_order().map(|place| (&unpacked[place.index()], self.at(place)))
    }

    /// Like [`Accounts::iter`], in order of insertion. That order can differ between nodes.
    pub fn unordered(&self) -> impl ExactSizeIterator<Item = (&AccountId, &V)> {
        self.unpacked().iter().zip(&self.values)
    }

    fn unpacked(&self) -> &[AccountId] {
        self.unpacked.get_or_init(|| self.names().collect())
    }

    /// Returns the position of an account, and appends `value` if it is missing. This saves the cost of the account
    /// order, so nothing may iterate over the table in that order afterwards.
    pub(crate) fn place_or_push(&mut self, account: &AccountId, value: impl FnOnce() -> V) -> Place {
        self.find(account).unwrap_or_else(|| self.append(account, value()))
    }

    /// Like [`Accounts::sorted`], also for a table without the account order.
    fn sorted_anew(&self) -> impl Iterator<Item = (AccountId, &V)> {
        let mut places: Vec<_> = (0..self.len()).map(Place::new).collect();
        self.sort(&mut places, |place| *place);
        places.into_iter().map(|place| (self.name_at(place), self.at(place)))
    }
}

/// Tables whose accounts have numbers, in order of insertion. These functions do not maintain the account order, so
/// nothing may iterate over such a table in that order.
impl<V> Accounts<V> {
    /// Returns a table of the same accounts with other values. Both share the names until one of them grows.
    pub(crate) fn map<W>(&self, value: impl FnMut(&V) -> W) -> Accounts<W> {
        Accounts { names: self.names.clone(), values: self.values.iter().map(value).collect(), ..Accounts::new() }
    }

    /// Appends an account. Returns false if it exists already.
    pub(crate) fn push(&mut self, account: AccountId, value: V) -> bool {
        self.find(&account).is_none().then(|| self.append(&account, value)).is_some()
    }

    /// Like [`Accounts::push`], for many accounts.
    pub(crate) fn push_all(&mut self, rows: &[(AccountId, V)])
    where
        V: Copy,
    {
        for batch in rows.chunks(LOOKUP_BATCH) {
            for (account, _) in batch {
                self.names.by_hash.prefetch(self.names.hash(account));
            }
            for (account, value) in batch {
                self.push(*account, *value);
            }
        }
    }

    /// Returns the number of an account.
    pub(crate) fn number(&self, account: AccountId) -> Option<u32> {
        self.place(account).map(Place::number)
    }

    /// Returns a mutable reference to the value of the account with this number.
    pub(crate) fn nth_mut(&mut self, number: u32) -> Option<&mut V> {
        self.values.get_mut(number as usize)
    }
}

impl<V> Default for Accounts<V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<V> Index<&AccountId> for Accounts<V> {
    type Output = V;

    fn index(&self, account: &AccountId) -> &V {
        self.get(account).expect("the account is in the table")
    }
}

impl<V: PartialEq> PartialEq for Accounts<V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.entries().all(|(account, value)| other.get(&account) == Some(value))
    }
}

impl<V: Eq> Eq for Accounts<V> {}

impl<V: Hash> Hash for Accounts<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        for entry in self.sorted_anew() {
            entry.hash(state);
        }
    }
}

impl<V: fmt::Debug> fmt::Debug for Accounts<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.sorted_anew()).finish()
    }
}

#[cfg(test)]
mod tests;
