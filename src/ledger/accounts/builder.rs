//! Builds a table from many accounts at once, and reads and writes it as a map.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::slots::{Slots, capacity_for};
use super::{Accounts, LOOKUP_BATCH, Names, Place, SortedPlaces};
use crate::types::{AccountId, NamePacker, PackedName};

/// The accounts for a table, in any order.
#[derive(Default)]
pub(crate) struct AccountsBuilder<V> {
    packer: NamePacker,
    rows: Vec<(PackedName, V)>,
}

impl<V> AccountsBuilder<V> {
    /// Returns the table, whose positions are in account order. Returns `None` if an account was added twice.
    pub(crate) fn build_distinct(self) -> Option<Accounts<V>> {
        let added = self.rows.len();
        Some(self.build()).filter(|table| table.len() == added)
    }

    fn build(self) -> Accounts<V> {
        let Self { mut packer, mut rows } = self;
        rows.sort_by(|(one, _), (other, _)| packer.compare(one, other));
        rows.dedup_by(|later, earlier| {
            let is_same = packer.compare(&later.0, &earlier.0).is_eq();
            if is_same {
                std::mem::swap(later, earlier);
            }
            is_same
        });
        let (mut by_place, values): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        packer.reorder(&mut by_place);
        let places: Vec<_> = (0..values.len()).map(Place::new).collect();
        let by_hash = Slots::with_capacity(capacity_for(places.len()));
        let mut names = Names { packer, by_place, by_hash, ..Names::default() };
        for chunk in places.chunks(LOOKUP_BATCH) {
            let hashes = chunk.iter().map(|place| names.hash(&names.get(*place)));
            let hashes: Vec<_> = hashes.inspect(|hash| names.by_hash.prefetch(*hash)).collect();
            hashes.into_iter().zip(chunk).for_each(|(hash, place)| names.by_hash.insert(hash, *place));
        }
        Accounts { names, values, order: SortedPlaces::from_sorted(places), ..Accounts::new() }
    }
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
    /// If an account occurs twice, the last value wins.
    fn from_iter<I: IntoIterator<Item = (AccountId, V)>>(values: I) -> Self {
        AccountsBuilder::from_iter(values).build()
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
