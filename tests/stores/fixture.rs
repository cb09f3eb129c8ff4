//! The stores under test. A new store needs an implementation of [`StoreFixture`], and a line in [`on_every_store`].

use std::collections::BTreeMap;
use std::path::PathBuf;

use paxos_banking::store::memory::record_key;
use paxos_banking::store::{Disk, RedbStore, Store, StoreError, Stream};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

use crate::blocks_file;
use crate::redis_fixture::RedisFixture;

/// A test fixture for one store. It keeps the data across restarts, and lets a test damage it.
pub trait StoreFixture {
    fn name(&self) -> &'static str;
    /// Creates another, empty fixture of the same kind.
    fn fresh(&self) -> Box<dyn StoreFixture>;
    /// Opens the store, like a process that starts. The caller must have dropped the store of the previous process.
    fn open(&self) -> Result<Box<dyn Store>, StoreError>;
    /// Reads the record of a key directly from the closed store. Keys are written as in error messages.
    fn get(&self, key: &str) -> Option<Vec<u8>>;
    /// Replaces or removes the record of a key directly in the closed store.
    fn put(&self, key: &str, bytes: Option<Vec<u8>>);
    /// The distance of the bytes that a test flips. Slow stores have a larger one, to limit the test's duration.
    fn stride(&self) -> usize;
}

pub fn on_every_store(test: fn(&dyn StoreFixture)) {
    let fixtures: [Box<dyn StoreFixture>; 3] =
        [Box::new(MemoryFixture::default()), Box::new(RedbFixture::new()), Box::new(RedisFixture::new())];
    for fixture in fixtures {
        println!("store: {}", fixture.name());
        test(&*fixture);
    }
}

/// Returns all records of a store by key.
pub fn dump(store: &mut dyn Store) -> BTreeMap<String, Vec<u8>> {
    let mut all = store.fields().unwrap();
    for stream in Stream::ALL {
        let records = store.read(stream, 0, u64::MAX, usize::MAX).unwrap();
        all.extend(records.into_iter().map(|(id, bytes)| (stream.key(id), bytes)));
    }
    all
}

#[derive(Default)]
pub struct MemoryFixture {
    pub disk: Disk,
}

impl StoreFixture for MemoryFixture {
    fn name(&self) -> &'static str {
        "memory"
    }

    fn fresh(&self) -> Box<dyn StoreFixture> {
        Box::new(Self::default())
    }

    fn open(&self) -> Result<Box<dyn Store>, StoreError> {
        Ok(Box::new(self.disk.open()))
    }

    fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.disk.snapshot().get(key).cloned()
    }

    fn put(&self, key: &str, bytes: Option<Vec<u8>>) {
        let mut image = self.disk.snapshot();
        image.put(key, bytes);
        self.disk.restore(image);
    }

    fn stride(&self) -> usize {
        1
    }
}

pub struct RedbFixture {
    pub directory: tempfile::TempDir,
}

impl RedbFixture {
    pub fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    pub fn path(&self) -> PathBuf {
        self.directory.path().join("nodes").join("A.redb")
    }

    /// Converts the store to the format of the first release if `key` is a block. That format has the blocks in the
    /// database. The tests in `redb_blocks` cover damage of the separate file.
    fn move_blocks_into_database(&self, key: &str) {
        if key.starts_with("chain/") && blocks_file::beside(&self.path()).exists() {
            blocks_file::into_database(&self.path());
        }
    }
}

const FIELDS: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("fields");

fn table(stream: Stream) -> TableDefinition<'static, u64, &'static [u8]> {
    TableDefinition::new(stream.name())
}

impl StoreFixture for RedbFixture {
    fn name(&self) -> &'static str {
        "redb"
    }

    fn fresh(&self) -> Box<dyn StoreFixture> {
        Box::new(Self::new())
    }

    fn open(&self) -> Result<Box<dyn Store>, StoreError> {
        Ok(Box::new(RedbStore::open(self.path())?))
    }

    fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.move_blocks_into_database(key);
        let database = Database::open(self.path()).unwrap();
        let transaction = database.begin_read().unwrap();
        match record_key(key) {
            Some((stream, id)) => {
                let table = transaction.open_table(table(stream)).unwrap();
                table.get(id).unwrap().map(|bytes| bytes.value().to_vec())
            }
            None => {
                let table = transaction.open_table(FIELDS).unwrap();
                table.get(key).unwrap().map(|bytes| bytes.value().to_vec())
            }
        }
    }

    fn put(&self, key: &str, bytes: Option<Vec<u8>>) {
        self.move_blocks_into_database(key);
        let database = Database::open(self.path()).unwrap();
        let transaction = database.begin_write().unwrap();
        match record_key(key) {
            Some((stream, id)) => {
                let mut table = transaction.open_table(table(stream)).unwrap();
                match bytes {
                    Some(bytes) => table.insert(id, bytes.as_slice()).map(drop).unwrap(),
                    None => table.remove(id).map(drop).unwrap(),
                }
            }
            None => {
                let mut table = transaction.open_table(FIELDS).unwrap();
                match bytes {
                    Some(bytes) => table.insert(key, bytes.as_slice()).map(drop).unwrap(),
                    None => table.remove(key).map(drop).unwrap(),
                }
            }
        }
        transaction.commit().unwrap();
    }

    fn stride(&self) -> usize {
        23
    }
}
