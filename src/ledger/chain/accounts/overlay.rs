//! Changes of an account table that are not applied yet.
//!
//! A *place* is the position of an account in the base table.

use std::collections::BTreeMap;

use super::{Accounts, Place};
use crate::ledger::prefetch::prefetch;
use crate::types::AccountId;

#[expect(clippy::disallowed_types, reason = "its content is sorted before use")]
type Few<V> = std::collections::HashMap<Place, V, foldhash::fast::RandomState>;

/// Changed values by their position in the table.
#[derive(Clone, Debug)]
enum Changed<V> {
    Few(Few<V>),
    /// Has room for a value of each account.
    Many(DenseValues<V>),
}

/// A value for each position of a table. Bits mark those that are set, because a scan over bits is quick.
#[derive(Clone, Debug)]
struct DenseValues<V> {
    values: Vec<V>,
    is_set: Vec<u64>,
}

impl<V: Copy + Default> DenseValues<V> {
    fn with_len(length: usize) -> Self {
        Self { values: vec![V::default(); length], is_set: vec![0; length.div_ceil(64)] }
    }

    fn get(&self, place: Place) -> Option<V> {
        let part = place.index() / 64;
        let bit = place.index() % 64;
        (self.is_set[part] >> bit & 1 == 1).then(|| self.values[place.index()])
    }

    fn set(&mut self, place: Place, value: V) {
        self.values[place.index()] = value;
        self.is_set[place.index() / 64] |= 1 << (place.index() % 64);
    }

    fn count(&self) -> usize {
        self.is_set.iter().map(|part| part.count_ones() as usize).sum()
    }
}

impl<V: Copy + Default> Changed<V> {
    #[inline]
    fn get(&self, place: Place) -> Option<V> {
        match self {
            Self::Few(changed) => changed.get(&place).copied(),
            Self::Many(changed) => changed.get(place),
        }
    }

    #[inline]
    fn set(&mut self, place: Place, value: V) {
        match self {
            Self::Few(changed) => drop(changed.insert(place, value)),
            Self::Many(changed) => changed.set(place, value),
        }
    }
}

/// Returns true if sorting the changes is quicker than a scan over all accounts in order. Sorting compares each long
/// name a dozen times.
const fn are_few(changes: usize, accounts: usize) -> bool {
    changes < accounts / 64
}

/// A table with changes on top that are not applied yet.
#[derive(Clone, Debug)]
pub(in crate::ledger) struct Overlay<'a, V> {
    base: &'a Accounts<V>,
    changed: Changed<V>,
    added: BTreeMap<AccountId, V>,
}

/// The changes of an [`Overlay`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::ledger) struct Changes<V> {
    /// The values of existing accounts, in account order.
    changed: Vec<(Place, V)>,
    added: BTreeMap<AccountId, V>,
}

impl<'a, V: Copy + Default> Overlay<'a, V> {
    /// Creates an overlay over `base` with room for this number of changes.
    pub(in crate::ledger) fn new(base: &'a Accounts<V>, changes: usize) -> Self {
        let changed = if are_few(changes, base.len()) {
            let mut few = Few::default();
            few.reserve(changes);
            Changed::Few(few)
        } else {
            Changed::Many(DenseValues::with_len(base.len()))
        };
        Self { base, changed, added: BTreeMap::new() }
    }

    /// Prefetches the changed value at a position.
    #[inline]
    pub(in crate::ledger) fn prefetch(&self, place: Place) {
        if let Changed::Many(row) = &self.changed {
            prefetch(&row.values[place.index()]);
        }
    }

    #[inline(always)]
    pub(in crate::ledger) fn get(&self, account: &AccountId, place: Option<Place>) -> Option<V> {
        match place {
            Some(place) => Some(self.changed.get(place).unwrap_or_else(|| *self.base.at(place))),
            None => self.added.get(account).copied(),
        }
    }

    #[inline]
    pub(in crate::ledger) fn set(&mut self, account: &AccountId, place: Option<Place>, value: V) {
        match place {
            Some(place) => self.changed.set(place, value),
            None => drop(self.added.insert(*account, value)),
        }
    }

    pub(in crate::ledger) fn finish(self) -> Changes<V> {
        let Self { base, changed, added } = self;
        let mut sorted = Vec::new();
        match changed {
            Changed::Few(changed) => {
                sorted.extend(changed);
                base.sort(&mut sorted, |(place, _)| *place);
            }
            Changed::Many(changed) => {
                sorted.reserve_exact(changed.count());
                sorted.extend(base.in_order().filter_map(|place| Some((place, changed.get(place)?))));
            }
        }
        Changes { changed: sorted, added }
    }
}

impl<V: Copy> Changes<V> {
    /// Returns the number of changed and new accounts.
    pub(in crate::ledger) fn len(&self) -> usize {
        self.changed.len() + self.added.len()
    }

    /// Returns the positions of the changed accounts, without the new ones.
    pub(in crate::ledger) fn places(&self) -> impl Iterator<Item = Place> {
        self.changed.iter().map(|(place, _)| *place)
    }

    /// Visits the changed and new accounts in account order. `base` is the table of the overlay.
    pub(in crate::ledger) fn for_each(&self, base: &Accounts<V>, mut visit: impl FnMut(&AccountId, V)) {
        let mut added = self.added.iter().peekable();
        for (place, value) in &self.changed {
            let account = base.name_at(*place);
            while let Some((new, value)) = added.next_if(|(new, _)| **new < account) {
                visit(new, *value);
            }
            visit(&account, *value);
        }
        for (new, value) in added {
            visit(new, *value);
        }
    }

    /// Applies the changes to the table of the overlay.
    pub(in crate::ledger) fn apply(self, base: &mut Accounts<V>) {
        for (place, value) in self.changed {
            *base.at_mut(place) = value;
        }
        for (account, value) in self.added {
            base.insert(account, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn few_or_many_changes_keep_their_values_and_come_in_account_order() {
        assert!(are_few(0, 64) && !are_few(1, 64) && are_few(14, 1_000) && !are_few(15, 1_000));
        let account = |number: u64| -> AccountId { format!("a{number}@A").parse().unwrap() };
        let mut entropy = Entropy::from_seed(2);
        for (changes, added) in [(2, 0), (2, 2), (40, 0), (40, 3), (0, 1)] {
            // The accounts are not inserted in the order of their names.
            let mut table: Accounts<u64> = Accounts::new();
            for number in (0..200).rev() {
                table.insert(account(2 * number), number);
            }
            let mut expected: BTreeMap<AccountId, u64> =
                table.iter().map(|(account, value)| (*account, *value)).collect();
            let mut overlay = Overlay::new(&table, changes);
            let mut set = BTreeMap::new();
            for change in 0..changes + added {
                let number = if change < changes { 2 * entropy.below(200) } else { 2 * change as u64 + 1 };
                let (account, value) = (account(number), entropy.below(1_000));
                let place = table.place(account);
                assert_eq!(overlay.get(&account, place), expected.get(&account).copied());
                overlay.set(&account, place, value);
                assert_eq!(overlay.get(&account, place), Some(value));
                set.insert(account, value);
                expected.insert(account, value);
            }
            let changed = overlay.finish();
            let mut visited = Vec::new();
            changed.for_each(&table, |account, value| visited.push((*account, value)));
            assert!(changed.len() == set.len() && visited.into_iter().eq(set), "{changes} and {added}");
            changed.apply(&mut table);
            assert!(table.iter().eq(expected.iter()), "{changes} and {added}");
        }
    }
}
