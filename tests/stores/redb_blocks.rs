//! Tests of the file of settled blocks of the embedded store: the amount that a start reads, damage, and the migration
//! from older stores.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use paxos_banking::effect::Record;
use paxos_banking::ledger::Block;
use paxos_banking::store::record::{Kind, WalState};
use paxos_banking::store::{
    Append, RecoverOptions, RedbStore, Store, StoreError, Stream, Write, audit, field, read_blocks, read_stored,
    recover,
};
use paxos_banking::types::{Amount, Height};
use redb::{BackendError, StorageBackend};

use crate::archived_fixture::{GrowingChain, tidy};
use crate::blocks_file;
use crate::fixture::{RedbFixture, StoreFixture, dump};
use crate::power_disk::WalOn;
use crate::script::*;

/// A file in memory that counts the bytes read.
#[derive(Clone, Debug, Default)]
struct CountingFile(Arc<(Mutex<Vec<u8>>, AtomicU64)>);

impl CountingFile {
    fn bytes_read(&self) -> u64 {
        self.0.1.load(Ordering::Relaxed)
    }
}

impl StorageBackend for CountingFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.0.lock().unwrap().len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        out.copy_from_slice(&self.0.0.lock().unwrap()[offset..offset + out.len()]);
        self.0.1.fetch_add(out.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.0.lock().unwrap().resize(usize::try_from(len).unwrap(), 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        self.0.0.lock().unwrap()[offset..offset + data.len()].copy_from_slice(data);
        Ok(())
    }
}

/// Returns the bytes that a start reads from the database and from the file of blocks, for a chain of this height.
fn read_by_a_start(height: u64) -> [u64; 2] {
    let [database, wal, blocks] = [(); 3].map(|()| CountingFile::default());
    let files = (database.clone(), blocks.clone());
    let open = || {
        let database = database.clone();
        RedbStore::on_backends("disk", move || database.clone(), WalOn(wal.clone(), Some(blocks.clone())), 64).unwrap()
    };
    let mut store = open();
    let mut growing = GrowingChain::on(&mut store);
    growing.grow(&mut store, height - 1, 0);
    // A start reads only the blocks after the last one with own entries, because the checkpoint covers the others.
    growing.grow(&mut store, height, 1);
    growing.checkpoint(&mut store);
    drop(store);
    let before = [files.0.bytes_read(), files.1.bytes_read()];
    growing.recover_and_check(&mut open());
    [files.0.bytes_read() - before[0], files.1.bytes_read() - before[1]]
}

#[test]
fn a_start_reads_no_more_if_the_chain_is_ten_times_as_long() {
    let [[database, blocks], [database_of_long, blocks_of_long]] = [100, 1_000].map(read_by_a_start);
    println!("database {database} and {database_of_long} bytes, blocks {blocks} and {blocks_of_long}");
    assert!(database_of_long * 10 <= database * 12, "{database_of_long} bytes after {database}");
    // The size of the rest of the last page may differ.
    assert!(blocks_of_long <= blocks + 3 * 4_096, "{blocks_of_long} bytes after {blocks}");
}

#[test]
fn blocks_are_read_without_a_read_of_the_genesis() {
    let new_store = |database: CountingFile| {
        let files = WalOn(CountingFile::default(), Some(CountingFile::default()));
        RedbStore::on_backends("disk", move || database.clone(), files, 4).unwrap()
    };
    let mut source = new_store(CountingFile::default());
    GrowingChain::on(&mut source).grow(&mut source, 10, 0);
    let mut records = source.read(Stream::Chain, 0, u64::MAX, usize::MAX).unwrap();
    // The database caches no record of this size.
    const GENESIS_BYTES: usize = 17 << 20;
    records[0].1 = vec![0; GENESIS_BYTES];

    let database = CountingFile::default();
    let mut store = new_store(database.clone());
    let epoch = store.take_epoch(1).unwrap();
    for (id, bytes) in records {
        let after = id.checked_sub(1);
        let head = |id: u64| id.to_le_bytes().to_vec();
        let appends = vec![Append { stream: Stream::Chain, after, id, bytes }];
        let fields = [(field::HEAD.to_owned(), Some(head(id)))].into();
        let head_before = after.map(head);
        store.write(&Write { epoch, number: id + 1, head_before, appends, trims: Vec::new(), fields }).unwrap();
    }
    let read_before = database.bytes_read();
    for from in 1..=10 {
        assert_eq!(store.read(Stream::Chain, from, u64::MAX, usize::MAX).unwrap().len() as u64, 11 - from);
    }
    let read = database.bytes_read() - read_before;
    assert!(read < GENESIS_BYTES as u64, "{read} bytes");
}

/// Creates a closed store with ten blocks. A start reads the last three.
fn fill(fixture: &RedbFixture) -> State {
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut *store);
    growing.grow(&mut *store, 8, 2);
    growing.checkpoint(&mut *store);
    growing.grow(&mut *store, 10, 2);
    growing.model.state()
}

/// Returns true if the error names the block and its file.
fn names_block(error: &StoreError, height: u64) -> bool {
    let key = format!("chain/{height}");
    matches!(error, StoreError::Corrupt { key: found, what } if *found == key && what.contains("A.redb.blocks"))
}

#[test]
fn r13_a_flipped_byte_in_a_block_is_reported_by_reads_and_repaired_by_the_node() {
    let fixture = RedbFixture::new();
    let expected = fill(&fixture);
    let file = blocks_file::beside(&fixture.path());
    let intact = std::fs::read(&file).unwrap();
    let blocks = blocks_file::blocks(&intact);
    assert_eq!(blocks.len(), 10);
    // The first block, one in the middle, the first that a start reads, and the last.
    for (height, block) in (1..).zip(blocks).filter(|(height, _)| [1, 5, 8, 10].contains(height)) {
        for byte in (block.start..block.start + 48).step_by(5).chain((block.start + 48..block.end).step_by(61)) {
            let mut damaged = intact.clone();
            damaged[byte] ^= 1 << (byte % 8);
            std::fs::write(&file, &damaged).unwrap();
            let mut store = RedbStore::open(fixture.path()).unwrap();
            assert!(names_block(&audit(&mut store).unwrap_err(), height), "byte {byte}");
            let read = read_stored(&mut store, Height(1), Height(10), usize::MAX).unwrap_err();
            assert!(names_block(&read, height), "byte {byte}: {read}");
            for (from, to) in [(1, height - 1), (height + 1, 10)] {
                let others = read_blocks(&mut store, Height(from), Height(to), usize::MAX).unwrap();
                assert_eq!(others.len() as u64, (to + 1).saturating_sub(from), "byte {byte}");
            }
            assert!(std::fs::read(&file).unwrap() == damaged, "who only looks changes nothing");
            drop(store);
            let mut store = RedbStore::open(fixture.path()).unwrap();
            let recovered = recover(&mut store, &options()).unwrap();
            assert_eq!(State::of(&recovered), expected);
            store.check_epoch(recovered.epoch).unwrap();
            tidy(&mut store);
            let report = store.damaged_blocks().told().expect("the scrub finds what the start did not read");
            assert!(report.contains(&format!("chain/{height} was")) && report.contains("A.redb.blocks"), "{report}");
            assert!(std::fs::read(&file).unwrap() == intact, "byte {byte}");
        }
    }
}

#[test]
fn adjacent_lost_blocks_are_repaired_only_from_correct_copies() {
    let fixture = RedbFixture::new();
    fill(&fixture);
    let file = blocks_file::beside(&fixture.path());
    let intact = std::fs::read(&file).unwrap();
    let copies = read_blocks(&mut *fixture.open().unwrap(), Height(1), Height(10), usize::MAX).unwrap();
    let blocks = blocks_file::blocks(&intact);
    let mut damaged = intact.clone();
    damaged[blocks[1].start + 20..blocks[4].start + 50].fill(0);
    std::fs::write(&file, damaged).unwrap();
    let mut store = fixture.open().unwrap();
    let epoch = recover(&mut *store, &options()).unwrap().epoch;
    store.check_epoch(epoch).unwrap();
    tidy(&mut *store);
    let lost = store.damaged_blocks();
    let another = block(&Model::new().bank, &[("B", &[transfer(1, "B", "C")])]);
    for height in [5, 4, 3, 2] {
        assert_eq!(lost.next(), Some(Height(height)), "the block behind it tells which it was");
        let copy = &copies[usize::try_from(height).unwrap() - 1];
        let forged = Block::new(copy.height(), copy.parent(), copy.state(), another.runs().to_vec()).unwrap();
        lost.offer(Arc::new(forged));
        tidy(&mut *store);
        assert_eq!(lost.next(), Some(Height(height)));
        lost.offer(copy.clone());
        tidy(&mut *store);
    }
    assert_eq!(lost.next(), None);
    assert!(std::fs::read(&file).unwrap() == intact);
}

#[test]
fn r13_a_missing_truncated_or_foreign_file_of_blocks_is_reported_by_a_start() {
    let (fixture, other) = (RedbFixture::new(), RedbFixture::new());
    let expected = fill(&fixture);
    fill(&other);
    let [file, others] = [&fixture, &other].map(|fixture| blocks_file::beside(&fixture.path()));
    let intact = std::fs::read(&file).unwrap();
    let assert_refused = |word: &str| {
        let error = RedbStore::open(fixture.path()).err().expect("it is refused");
        let named = matches!(&error, StoreError::Corrupt { what, .. } if what.contains(word));
        assert!(named && error.to_string().contains("A.redb.blocks"), "{error}");
    };
    std::fs::remove_file(&file).unwrap();
    assert_refused("missing");
    assert!(!file.exists());
    for length in [0, 4_096, intact.len() - 1] {
        std::fs::write(&file, &intact[..length]).unwrap();
        assert_refused("is truncated");
    }
    std::fs::copy(&others, &file).unwrap();
    assert_refused("another store");
    let mut damaged = intact.clone();
    let last = blocks_file::blocks(&intact).pop().unwrap();
    damaged[last.start..last.start + 48].fill(0);
    std::fs::write(&file, &damaged).unwrap();
    assert_refused("block 10 does not begin");
    // A file with damage in its first page only is identified by its blocks.
    damaged.clone_from(&intact);
    damaged[20] ^= 1;
    std::fs::write(&file, damaged).unwrap();
    drop(fixture.open().unwrap());
    assert!(std::fs::read(&file).unwrap() == intact);
    damaged = intact.clone();
    damaged[last.end - 100..last.end].fill(0);
    std::fs::write(&file, damaged).unwrap();
    assert!(names_block(&state(&mut *fixture.open().unwrap()).unwrap_err(), 10), "a start needs it");
    std::fs::write(&file, intact).unwrap();
    assert_eq!(state(&mut *fixture.open().unwrap()).unwrap(), expected);
    // The file of blocks is there, but its database is missing.
    std::fs::remove_file(fixture.path()).unwrap();
    assert_refused("another store");
    assert!(!fixture.path().exists());
}

/// Creates a closed store in the format of the first release, with large blocks in its database.
fn fill_in_first_format(fixture: &RedbFixture) -> (GrowingChain, PathBuf) {
    let mut store = fixture.open().unwrap();
    let mut growing = GrowingChain::on(&mut *store);
    while growing.height() < 300 {
        let first = growing.height() * 1_000;
        let operations: Vec<_> = (0..200).map(|id| transfer((first + id).into(), "B", "A")).collect();
        let next = block(&growing.model.bank, &[("B", &operations)]);
        growing.write(&mut *store, Record::Block(next));
    }
    growing.checkpoint(&mut *store);
    drop(store);
    blocks_file::into_database(&fixture.path());
    (growing, fixture.path())
}

#[test]
fn the_blocks_of_an_older_store_move_into_their_file_and_its_database_becomes_small() {
    let fixture = RedbFixture::new();
    let (growing, path) = fill_in_first_format(&fixture);
    let file = blocks_file::beside(&path);
    let before = std::fs::metadata(&path).unwrap().len();
    let mut store = fixture.open().unwrap();
    let mut growing = growing.recover_and_check(&mut *store);
    // A block that is written before the migration has ended is stored after the older ones.
    growing.write(&mut *store, Record::Admitted);
    growing.grow(&mut *store, 301, 1);
    assert!(store.tidy().unwrap(), "a part at a time");
    let all = dump(&mut *store);
    tidy(&mut *store);
    assert_eq!(dump(&mut *store), all);
    growing.grow(&mut *store, 302, 1);
    drop(store);
    assert_eq!(blocks_file::blocks(&std::fs::read(&file).unwrap()).len(), 302);
    let after = std::fs::metadata(&path).unwrap().len();
    assert!(after * 2 < before, "{after} bytes after {before}");
    // The first release reads this record first, and refuses the store without changing it.
    let state = blocks_file::read_wal_record(&path, WalState::KEY).unwrap();
    assert_eq!(state[16..18], [2, Kind::WalState as u8], "version and kind");
    growing.recover_and_check(&mut *fixture.open().unwrap());
    assert_eq!(audit(&mut *fixture.open().unwrap()).unwrap().hashes.len(), 303);
}

/// The store of a node with three blocks, written by version 0.1.0. The format is sparse: the length of the file, and
/// then each part that is not zero with its offset and its length. All numbers have four bytes.
const RELEASED: &[u8] = include_bytes!("store-0.1.0.sparse");

fn unpack_released() -> Vec<u8> {
    let number = |at: usize| u32::from_le_bytes(*RELEASED[at..].first_chunk().unwrap()) as usize;
    let (mut file, mut at) = (vec![0; number(0)], 4);
    while at < RELEASED.len() {
        let (offset, length) = (number(at), number(at + 4));
        file[offset..offset + length].copy_from_slice(&RELEASED[at + 8..at + 8 + length]);
        at += 8 + length;
    }
    file
}

#[test]
fn a_store_of_version_0_1_0_is_complete_before_and_after_its_migration() {
    let fixture = RedbFixture::new();
    std::fs::create_dir(fixture.path().parent().unwrap()).unwrap();
    std::fs::write(fixture.path(), unpack_released()).unwrap();
    let before = audit(&mut *fixture.open().unwrap()).unwrap();
    assert_eq!((before.hashes.len(), before.home.log.len()), (4, 1));
    assert_eq!(before.home.bank.balance(account("alice@A")), Some(Amount::new(7)));
    let mut store = fixture.open().unwrap();
    let start = RecoverOptions { genesis: before.genesis, ..options() };
    assert!(!recover(&mut *store, &start).unwrap().fresh);
    tidy(&mut *store);
    drop(store);
    assert_eq!(blocks_file::blocks(&std::fs::read(blocks_file::beside(&fixture.path())).unwrap()).len(), 3);
    let after = audit(&mut *fixture.open().unwrap()).unwrap();
    assert_eq!((after.hashes, after.home.bank), (before.hashes, before.home.bank));
}
