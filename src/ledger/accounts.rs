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

use indexmap::IndexMap;
use indexmap::map::RawEntryApiV1 as _;

use super::prefetch::{prefetch, prefetch_after};
use super::sorted_places::SortedPlaces;
use crate::types::AccountId;

/// The accounts, in order of insertion. The seed of the hasher is random, so that nobody can choose names that collide.
/// It affects no result.
type Names = IndexMap<AccountId, (), foldhash::fast::RandomState>;

/// An append-only table with one value per account.
#[derive(Clone)]
pub struct Accounts<V> {
    names: Names,
    /// The values by position. They are separate from the names, so that more of them fit into the cache.
    values: Vec<V>,
    /// The positions, in account order.
    order: SortedPlaces,
}

/// How many operations look up their accounts together. The processor then waits for all of these at once, and not for
/// each.
pub(crate) const LOOKUP_BATCH: usize = 32;

/// The position of an account in a table and in all its copies. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place(NonZeroU32);

impl Place {
    pub(super) fn new(index: usize) -> Self {
        let number = u32::try_from(index + 1).ok().and_then(NonZeroU32::new);
        Self(number.expect("memory ends before 2^32 accounts"))
    }

    pub(super) fn index(self) -> usize {
        self.number() as usize
    }

    fn number(self) -> u32 {
        self.0.get() - 1
    }
}

impl<V> Accounts<V> {
    /// Creates an empty table.
    pub fn new() -> Self {
        Self { names: Names::default(), values: Vec::new(), order: SortedPlaces::default() }
    }

    /// Returns the number of accounts.
    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns true if the table is empty.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns the position of an account.
    pub fn place(&self, account: AccountId) -> Option<Place> {
        self.names.get_index_of(&account).map(Place::new)
    }

    /// Returns the hash that [`Accounts::likely_place`] needs.
    pub(super) fn hash_of(&self, account: AccountId) -> u64 {
        self.names.hasher().hash_one(account)
    }

    /// Returns the probable position of an account with this hash, and prefetches its name.
    ///
    /// The result depends on a few bits of the hash. [`Accounts::place_from`] verifies it. If a caller does this for
    /// several accounts, the processor waits for all their names together.
    pub(super) fn likely_place(&self, hash: u64) -> Option<Place> {
        let place = self.names.raw_entry_v1().index_from_hash(hash, |_| true).map(Place::new)?;
        let name = name_at(&self.names, place);
        prefetch(name);
        prefetch_after(name);
        Some(place)
    }

    /// Returns the position of an account. Checks the likely position first.
    pub(super) fn place_from(&self, account: AccountId, likely: Option<Place>) -> Option<Place> {
        likely.filter(|place| self.name_of(*place) == Some(&account)).or_else(|| self.place(account))
    }

    fn name_of(&self, place: Place) -> Option<&AccountId> {
        self.names.get_index(place.index()).map(|(account, ())| account)
    }

    /// Returns the account at a position.
    pub fn name_at(&self, place: Place) -> AccountId {
        *name_at(&self.names, place)
    }

    /// Returns the value at a position.
    pub fn at(&self, place: Place) -> &V {
        &self.values[place.index()]
    }

    /// Returns an account and its value by order of insertion, counted from 0.
    pub fn nth(&self, number: usize) -> Option<(AccountId, &V)> {
        self.names.get_index(number).map(|(account, ())| (*account, &self.values[number]))
    }

    /// Returns a mutable reference to the value at a position.
    pub fn at_mut(&mut self, place: Place) -> &mut V {
        &mut self.values[place.index()]
    }

    /// Returns the value of an account.
    pub fn get(&self, account: &AccountId) -> Option<&V> {
        self.place(*account).map(|place| self.at(place))
    }

    /// Sets the value of an account, and returns the previous one.
    pub fn insert(&mut self, account: AccountId, value: V) -> Option<V> {
        let before = self.insert_unordered(account, value);
        if before.is_none() {
            self.order.insert(Place::new(self.len() - 1), in_account_order(&self.names));
        }
        before
    }

    /// Like `insert`, but leaves a new account out of `order`.
    fn insert_unordered(&mut self, account: AccountId, value: V) -> Option<V> {
        let (index, before) = self.names.insert_full(account, ());
        if before.is_none() {
            self.values.push(value);
            return None;
        }
        Some(std::mem::replace(&mut self.values[index], value))
    }

    /// Returns the position of an account. Inserts the default value if the account is missing.
    pub fn place_or_default(&mut self, account: AccountId) -> Place
    where
        V: Default,
    {
        self.place(account).unwrap_or_else(|| {
            self.insert(account, V::default());
            Place::new(self.len() - 1)
        })
    }

    /// Iterates over all accounts and values, in account order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&AccountId, &V)> + Clone {
        self.in_order().map(|place| (name_at(&self.names, place), self.at(place)))
    }

    /// Iterates over all positions, in account order.
    pub(super) fn in_order(&self) -> impl ExactSizeIterator<Item = Place> + Clone {
        self.order.iter(in_account_order(&self.names))
    }

    /// Iterates over all accounts and values, in order of insertion. That order can differ between nodes.
    pub fn unordered(&self) -> impl ExactSizeIterator<Item = (&AccountId, &V)> {
        self.names.keys().zip(&self.values)
    }

    /// Iterates over all values, in account order.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> + Clone {
        self.in_order().map(|place| self.at(place))
    }
}

/// Tables whose accounts have numbers, in order of insertion. These functions do not maintain the account order, so
/// nothing may iterate over such a table in that order.
#[cfg(feature = "node")]
impl<V> Accounts<V> {
    /// Appends an account. Returns false if it exists already.
    pub(crate) fn push(&mut self, account: AccountId, value: V) -> bool {
        self.insert_unordered(account, value).is_none()
    }

    /// Returns the number of an account.
    pub(crate) fn number(&self, account: AccountId) -> Option<u32> {
        self.place(account).map(Place::number)
    }

    /// Finds the numbers of the accounts of several operations. The processor waits for all of them together.
    pub(crate) fn find_all(
        &self,
        pairs: impl Iterator<Item = [AccountId; 2]> + Clone,
        found: &mut Vec<[Option<u32>; 2]>,
    ) {
        let likely = |account| self.likely_place(self.hash_of(account)).map(Place::number);
        found.clear();
        found.extend(pairs.clone().map(|pair| pair.map(likely)));
        for (pair, numbers) in pairs.zip(found) {
            for (account, number) in pair.into_iter().zip(numbers) {
                let place = self.place_from(account, number.map(|number| Place::new(number as usize)));
                if let Some(place) = place {
                    prefetch(self.at(place));
                }
                *number = place.map(Place::number);
            }
        }
    }

    /// Returns a mutable reference to the value of the account with this number.
    pub(crate) fn nth_mut(&mut self, number: u32) -> Option<&mut V> {
        self.values.get_mut(number as usize)
    }
}

fn name_at(names: &Names, place: Place) -> &AccountId {
    names.get_index(place.index()).expect("places stay as long as their table").0
}

/// Returns the comparison of positions by account order.
fn in_account_order(names: &Names) -> impl Fn(Place, Place) -> bool + Copy {
    move |one, other| name_at(names, one) < name_at(names, other)
}

impl<V> Default for Accounts<V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<V> FromIterator<(AccountId, V)> for Accounts<V> {
    /// If an account occurs twice, the last value wins.
    fn from_iter<I: IntoIterator<Item = (AccountId, V)>>(values: I) -> Self {
        let (mut table, values) = (Self::new(), values.into_iter());
        table.names.reserve(values.size_hint().0);
        table.values.reserve(values.size_hint().0);
        for (account, value) in values {
            table.insert_unordered(account, value);
        }
        let mut order: Vec<Place> = (0..table.len()).map(Place::new).collect();
        order.sort_unstable_by_key(|place| table.name_at(*place));
        table.order = SortedPlaces::from_sorted(order);
        table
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
        self.iter().eq(other.iter())
    }
}

impl<V: Eq> Eq for Accounts<V> {}

impl<V: Hash> Hash for Accounts<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<V: fmt::Debug> fmt::Debug for Accounts<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn accounts_behave_as_an_ordered_map_in_any_insertion_order() {
        let mut entropy = Entropy::from_seed(1);
        for _ in 0..50 {
            let (mut accounts, mut expected) = (Accounts::new(), BTreeMap::new());
            assert!(accounts.is_empty());
            for number in 0..entropy.below(200) {
                let account: AccountId = format!("a{}@A", entropy.below(100)).parse().unwrap();
                assert_eq!(accounts.insert(account, number), expected.insert(account, number));
            }
            assert!(accounts.iter().eq(expected.iter()) && accounts.values().eq(expected.values()));
            assert_eq!((accounts.len(), accounts.is_empty()), (expected.len(), expected.is_empty()));
            assert_eq!(format!("{accounts:?}"), format!("{expected:?}"));
            let collected: Accounts<u64> = expected.iter().rev().map(|(account, number)| (*account, *number)).collect();
            assert_eq!(collected, accounts, "the order in which they come says nothing");
            for (account, number) in &expected {
                assert_eq!((accounts.get(account), &accounts[account]), (Some(number), number));
            }
            assert_eq!(accounts.get(&"b@A".parse().unwrap()), None);
            for number in 0..110 {
                let account = format!("a{number}@A").parse().unwrap();
                let anywhere = (entropy.below(4) > 0).then(|| Place::new(number));
                for likely in [accounts.likely_place(accounts.hash_of(account)), anywhere] {
                    assert_eq!(accounts.place_from(account, likely), accounts.place(account));
                }
            }
        }
    }

    #[test]
    fn tables_are_equal_and_hash_alike_where_their_accounts_and_values_are_the_same() {
        let table = |values: &[(&str, u64)]| -> Accounts<u64> {
            values.iter().map(|(account, value)| (account.parse().unwrap(), *value)).collect()
        };
        let hash = |table: &Accounts<u64>| {
            let mut hasher = std::hash::DefaultHasher::new();
            table.hash(&mut hasher);
            hasher.finish()
        };
        let (one, same) = (table(&[("A", 1), ("B", 2)]), table(&[("B", 2), ("A", 1)]));
        assert_eq!((&one, hash(&one)), (&same, hash(&same)));
        for other in [table(&[("A", 1), ("B", 3)]), table(&[("A", 1), ("C", 2)]), table(&[("A", 1)])] {
            assert_ne!(one, other);
            assert_ne!(hash(&one), hash(&other), "the model tells states apart by this");
        }
    }
}
