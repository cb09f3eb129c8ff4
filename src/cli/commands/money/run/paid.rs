//! The entries that `paxbank run` has found for its lines. They are in a temporary database, so that memory does not
//! grow with their number.

use redb::backends::FileBackend;
use redb::{Builder, Database, ReadableTable as _, TableDefinition, WriteTransaction};

use super::past::SearchError;

const CACHE_BYTES: usize = 16 << 20;

/// The records, by the key of their line and the order in which they were added.
const RECORDS: TableDefinition<(u128, u64), &[u8]> = TableDefinition::new("records");

pub(super) struct PaidLineTable {
    /// It is never committed, because nothing has to outlive the process. It must be dropped before its database.
    transaction: WriteTransaction,
    _database: Database,
    count: u64,
}

impl PaidLineTable {
    pub(super) fn new() -> Result<Self, SearchError> {
        let file = FileBackend::new(tempfile::tempfile()?);
        let database = Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(file)?;
        Ok(Self { transaction: database.begin_write()?, _database: database, count: 0 })
    }

    /// Returns all records with this key, from the oldest to the newest.
    pub(super) fn get(&self, key: u128) -> Result<Vec<Vec<u8>>, SearchError> {
        let table = self.transaction.open_table(RECORDS)?;
        let records = table.range((key, 0)..=(key, u64::MAX))?;
        records.map(|found| Ok(found?.1.value().to_vec())).collect()
    }

    pub(super) fn insert(&mut self, key: u128, record: &[u8]) -> Result<(), SearchError> {
        self.count += 1;
        self.transaction.open_table(RECORDS)?.insert((key, self.count), record)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn all_that_was_put_in_is_found_in_order_and_nothing_else() {
        let mut entropy = Entropy::from_seed(1);
        let keys: Vec<_> = (0..5_000).map(|_| entropy.wide()).collect();
        let record = |key: u128, state: &str| format!("{key} {state}").into_bytes();
        let states = ["unsettled", "settled"];

        let mut table = PaidLineTable::new().unwrap();
        for state in states {
            keys.iter().try_for_each(|key| table.insert(*key, &record(*key, state))).unwrap();
        }

        assert!(keys.iter().all(|key| table.get(*key).unwrap() == states.map(|state| record(*key, state))));
        assert!(table.get(entropy.wide()).unwrap().is_empty());
    }
}
