//! Builds a table from many accounts at once, and reads and writes it as a map.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::slots::{Slots, capacity_for};
use super::{AccountNames, Accounts, Place, SortedPlaces};
use crate::ledger::prefetch::LOOKUP_BATCH;
use crate::types::{AccountId, NamePacker, PackedName};

/// The accounts for a table, in any order.
#[derive(Default)]
pub(crate) struct AccountsBuilder<V> {
    packer: NamePacker,
    rows: Vec<(PackedName, V)>,
}

impl<V> AccountsBuilder<V> {
    /// Returns the number of accounts that were added.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the table, whose positions are in the order of addition. Returns `None` if an account was added twice.
    pub(crate) fn build(self) -> Option<Accounts<V>> {
        let Self { packer, rows } = self;
        let (by_place, values): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        // Sorting copies of the names reads the memory in order.
        let mut sorted: Vec<_> = by_place.iter().copied().zip((0..).map(Place::new)).collect();
        sorted.sort_by(|(one, _), (other, _)| packer.compare(one, other));
        if sorted.array_windows().any(|[first, second]| packer.compare(&first.0, &second.0).is_eq()) {
            return None;
        }
        let order = sorted.iter().map(|(_, place)| *place).collect();
        drop(sorted);
        Some(table(packer, by_place, values, order))
    }

    /// Returns the table, whose positions are in account order. If an account was added twice, the last value wins.
    pub(crate) fn build_sorted(self) -> Accounts<V> {
        let Self { mut packer, mut rows } = self;
        rows.sort_by(|(one, _), (other, _)| packer.compare(one, other));
        rows.dedup_by(|later, earlier| {
            let is_same = packer.compare(&later.0, &earlier.0).is_eq();
            if is_same {
                // `dedup_by` keeps the earlier row, so the later value moves there.
                std::mem::swap(later, earlier);
            }
            is_same
        });
        let (mut by_place, values): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        packer.reorder(&mut by_place);
        let order = (0..values.len()).map(Place::new).collect();
        table(packer, by_place, values, order)
    }
}

/// Returns the table of distinct names. `order` has their positions in account order.
fn table<V>(packer: NamePacker, by_place: Vec<PackedName>, values: Vec<V>, order: Vec<Place>) -> Accounts<V> {
    let mut names = AccountNames { packer, by_place, ..AccountNames::default() };
    let mut by_hash = Slots::with_capacity(capacity_for(values.len()));
    let mut hashes = Vec::with_capacity(LOOKUP_BATCH);
    for first in (0..values.len()).step_by(LOOKUP_BATCH) {
        let places = (first..values.len().min(first + LOOKUP_BATCH)).map(Place::new);
        hashes
            .extend(places.clone().map(|place| names.hash(&names.get(place))).inspect(|hash| by_hash.prefetch(*hash)));
        for (hash, place) in hashes.drain(..).zip(places) {
            by_hash.insert(hash, place);
        }
    }
    names.by_hash = by_hash;
    Accounts { names: names.into(), values, order: SortedPlaces::from_sorted(order), ..Accounts::new() }
}

impl<V> Extend<(AccountId, V)> for AccountsBuilder<V> {
    fn extend<I: IntoIterator<Item = (AccountId, V)>>(&mut self, values: I) {
        self.rows.extend(values.into_iter().map(|(account, value)| (self.packer.pack(&account), value)));
    }
}

impl<V> FromIterator<(AccountId, V)> for AccountsBuilder<V> {
    fn from_iter<I: IntoIterator<Item = (AccountId, V)>>(values: I) -> Self {
        let mut builder = Self { packer: NamePacker::default(), rows: Vec::new() };
        builder.extend(values);
        builder
    }
}

impl<V> FromIterator<(AccountId, V)> for Accounts<V> {
    /// The positions are in account order. If an account occurs twice, the last value wins.
    fn from_iter<I: IntoIterator<Item = (AccountId, V)>>(values: I) -> Self {
        AccountsBuilder::from_iter(values).build_sorted()
    }
}

impl<V: Serialize> Serialize for Accounts<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.sorted())
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Accounts<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(AccountsVisitor(PhantomData))
    }
}

struct AccountsVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for AccountsVisitor<V> {
    type Value = Accounts<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Accounts<V>, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
