//! Tests of the embedded store's files: a second process, flipped bytes at any place, and files that are cut off.

use std::assert_matches;
use std::path::{Path, PathBuf};

use paxos_banking::effect::{Record, Slot};
use paxos_banking::store::record::{self, Kind, WAL_VERSION, WalHeader};
use paxos_banking::store::redb::panics_are_contained;
use paxos_banking::store::{Append, Journal, RedbStore, Store as _, StoreError, Stream, recover};

use crate::blocks_file;
use crate::fixture::{RedbFixture, StoreFixture};
use crate::script::*;

/// The byte with the primary-slot bit of redb's header. After a crash the other slot may be the newest commit or the
/// one before it, and only this bit says which. If damage of it takes a store back, only peers detect this (R13).
pub const SLOT_BYTE: usize = 9;

/// Hides the messages of expected panics in redb, which the store returns as errors.
pub fn quiet_contained_panics() {
    let outer = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if !panics_are_contained() {
            outer(info);
        }
    }));
}

/// The files of a store.
#[derive(Clone)]
struct Files {
    name: &'static str,
    database: Vec<u8>,
    /// The log, if there is one. A clean end removes it.
    wal: Option<Wal>,
    /// The file of settled blocks, if any block has been moved out of the log.
    blocks: Option<Vec<u8>>,
}

/// A write-ahead log. Most of it is usually never written.
#[derive(Clone, PartialEq)]
pub struct Wal {
    length: usize,
    /// The content up to the last page that is not all zeros.
    pub written: Vec<u8>,
}

impl Wal {
    pub fn of(bytes: &[u8]) -> Self {
        let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| (last + 1).next_multiple_of(4096));
        Self { length: bytes.len(), written: bytes[..end.min(bytes.len())].to_vec() }
    }

    /// Reads the log of the database with this path.
    fn read(path: &Path) -> Option<Self> {
        Some(Self::of(&std::fs::read(wal_beside(path)).ok()?))
    }

    fn write(&self, path: &Path) {
        std::fs::write(wal_beside(path), &self.written).unwrap();
        let file = std::fs::File::options().write(true).open(wal_beside(path)).unwrap();
        file.set_len(self.length as u64).unwrap();
    }

    fn truncate(&mut self, length: usize) {
        self.written.truncate(length);
        self.length = length;
    }

    /// Converts the log to the format of the first version.
    pub fn in_first_format(&self) -> Self {
        let number = |bytes: &[u8]| u64::from_le_bytes(*bytes.first_chunk().unwrap());
        let mut written = self.written.clone();
        let (_, header) = WalHeader::decode(&written[8..8 + usize::try_from(number(&written)).unwrap()]).unwrap();
        let record = record::encode(WalHeader::KEY, Kind::WalHeader, &header);
        written[8..8 + record.len()].copy_from_slice(&record);
        let mut page = 4096;
        while page < written.len() {
            // A seal, which marks the previous record as complete, has no content.
            let length = usize::try_from(number(&written[page + 40..])).ok().filter(|length| *length < written.len());
            let end = page + 48 + length.unwrap_or_default();
            if written[page..end].iter().any(|byte| *byte != 0) {
                let hash = blake3::keyed_hash(header.store.as_bytes(), &written[page + 32..end]);
                written[page..page + 32].copy_from_slice(hash.as_bytes());
            }
            page = end.next_multiple_of(4096);
        }
        Self { written, ..*self }
    }
}

fn wal_beside(path: &Path) -> PathBuf {
    path.with_file_name(format!("{}.wal", path.file_name().unwrap().to_str().unwrap()))
}

impl Files {
    fn read(name: &'static str, path: &Path) -> Self {
        let blocks = std::fs::read(blocks_file::beside(path)).ok();
        Self { name, database: std::fs::read(path).unwrap(), wal: Wal::read(path), blocks }
    }

    /// Writes the files, and recovers the store from them.
    fn load(&self, path: &Path) -> Result<State, StoreError> {
        match &self.wal {
            Some(wal) => wal.write(path),
            None => drop(std::fs::remove_file(wal_beside(path))),
        }
        match &self.blocks {
            Some(blocks) => std::fs::write(blocks_file::beside(path), blocks).unwrap(),
            None => drop(std::fs::remove_file(blocks_file::beside(path))),
        }
        load(path, &self.database)
    }
}

/// Returns the files of a store after a clean end, and after a kill that followed the last write.
fn files() -> [Files; 2] {
    let fixture = RedbFixture::new();
    let mut store = fixture.open().unwrap();
    run_script(&mut *store);
    let killed = Files::read("killed", &fixture.path());
    drop(store);
    [Files::read("closed", &fixture.path()), killed]
}

/// Writes a database without a log, and recovers the store from it.
fn load(path: &Path, bytes: &[u8]) -> Result<State, StoreError> {
    std::fs::write(path, bytes).unwrap();
    state(&mut RedbStore::open(path)?)
}

#[test]
fn r13_only_one_process_owns_a_file() {
    let fixture = RedbFixture::new();
    let store = fixture.open().unwrap();
    let locked = StoreError::Locked { path: fixture.path().display().to_string() };
    assert_eq!(RedbStore::open(fixture.path()).err(), Some(locked));
    drop(store);
    assert!(fixture.open().is_ok());
}

#[test]
fn r13_a_flipped_byte_anywhere_in_a_closed_file_gives_the_same_state_or_an_error() {
    flip_everywhere(0);
}

#[test]
fn r13_a_flipped_byte_anywhere_after_a_kill_gives_the_same_state_or_an_error() {
    flip_everywhere(1);
}

/// The file and the offset of a flipped byte.
#[derive(Clone, Copy, Debug)]
enum Flip {
    Database(usize),
    Wal(usize),
    Blocks(usize),
}

impl Flip {
    fn apply_to(self, files: &mut Files) {
        match self {
            Self::Database(SLOT_BYTE) => files.database[SLOT_BYTE] ^= 0xfe,
            Self::Database(offset) => files.database[offset] ^= 1 << (offset % 8),
            Self::Blocks(offset) => files.blocks.as_mut().unwrap()[offset] ^= 1 << (offset % 8),
            Self::Wal(offset) => files.wal.as_mut().unwrap().written[offset] ^= 1 << (offset % 8),
        }
    }
}

/// Returns the bytes to flip, one at a time.
fn flips(files: &Files) -> Vec<Flip> {
    let written = |bytes: &[u8]| -> Vec<usize> {
        let pages = bytes.chunks(4096).enumerate();
        pages.filter(|(_, page)| page.iter().any(|byte| *byte != 0)).map(|(page, _)| page * 4096).collect()
    };
    // Flip every byte of the header, which locates everything else. Skip pages that were never written.
    let header = 0..320;
    // Each start after a kill repairs the database, which is slow. So fewer bytes are flipped.
    let step = if files.wal.is_some() { 199 } else { 61 };
    let pages = written(&files.database).into_iter();
    let spread = pages.flat_map(|page| (page..page + 4096).filter(|offset| offset % step == 0 && *offset >= 320));
    // Flip the header of each page of the log, and a few bytes of its content.
    let log = written(files.wal.as_ref().map_or(&[], |wal| &wal.written)).into_iter();
    let log = log.flat_map(|page| (0..48).chain((48..4096).step_by(509)).map(move |byte| page + byte));
    let blocks = (0..files.blocks.as_ref().map_or(0, Vec::len)).step_by(7).map(Flip::Blocks);
    header.chain(spread).map(Flip::Database).chain(log.map(Flip::Wal)).chain(blocks).collect()
}

fn flip_everywhere(which: usize) {
    quiet_contained_panics();
    let expected = end_of_script();
    let files = &files()[which];
    let name = files.name;
    // Returns how many flips were harmless, and how many were refused.
    let try_flips = |flips: &[Flip]| -> [usize; 2] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.redb");
        assert_eq!(files.load(&path).unwrap(), expected, "{name}, intact");
        let mut counts = [0, 0];
        for flip in flips {
            let mut damaged = files.clone();
            flip.apply_to(&mut damaged);
            match damaged.load(&path) {
                Ok(state) => {
                    assert_eq!(state, expected, "{name}, {flip:?}");
                    counts[0] += 1;
                }
                Err(StoreError::Corrupt { .. } | StoreError::Open { .. }) => counts[1] += 1,
                Err(other) => panic!("{name}, {flip:?}: {other}"),
            }
        }
        counts
    };
    let flips = flips(files);
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(8);
    let counts: Vec<_> = std::thread::scope(|scope| {
        let parts = flips.chunks(flips.len().div_ceil(threads));
        let running: Vec<_> = parts.map(|part| scope.spawn(move || try_flips(part))).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    let [same, refused] = [0, 1].map(|which| counts.iter().map(|counts| counts[which]).sum::<usize>());
    println!("{name}: {} flips, {same} harmless, {refused} refused", flips.len());
    assert!(same > 0 && refused > 0);
}

#[test]
fn r13_a_file_that_lost_its_end_is_refused() {
    quiet_contained_panics();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("A.redb");
    let cut = |files: Files, what: String| match files.load(&path) {
        Ok(state) => assert_eq!(state, end_of_script(), "{}, {what}", files.name),
        Err(StoreError::Corrupt { .. } | StoreError::Open { .. }) => {}
        Err(other) => panic!("{}, {what}: {other}", files.name),
    };
    for files in files() {
        for eighths in 0..8 {
            for less in [0, 1, 4096] {
                let part = |length: usize| (length * eighths / 8).saturating_sub(less);
                let mut shorter = files.clone();
                shorter.database.truncate(part(files.database.len()));
                cut(shorter, format!("an eighth: {eighths}, less {less}"));
                let mut shorter = files.clone();
                if let Some(wal) = &mut shorter.wal {
                    wal.truncate(part(wal.length));
                }
                cut(shorter, format!("an eighth of the log: {eighths}, less {less}"));
            }
        }
    }
}

#[test]
fn r13_a_store_with_a_missing_or_foreign_log_is_not_opened() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("A.redb");
    let [closed, killed] = files();
    let [other, others_killed] = files();
    let refused = |files: &Files, word: &str| {
        let error = files.load(&path).unwrap_err();
        let named = matches!(&error, StoreError::Corrupt { key, what } if key.ends_with(".wal") && what.contains(word));
        assert!(named, "{error}");
        assert!(Wal::read(&path) == files.wal, "left as it was");
    };
    refused(&Files { wal: None, ..killed.clone() }, "missing");
    refused(&Files { wal: others_killed.wal.clone(), ..killed.clone() }, "another store");
    killed.wal.as_ref().unwrap().write(&path);
    assert_eq!(state(&mut RedbStore::open(&path).unwrap()).unwrap(), end_of_script(), "the right one makes it whole");
    refused(&Files { wal: others_killed.wal.clone(), ..closed }, "another store");
    // The log is there, but its database is missing.
    std::fs::remove_file(&path).unwrap();
    others_killed.wal.as_ref().unwrap().write(&path);
    let error = RedbStore::open(&path).err().unwrap();
    assert!(error.to_string().contains("another store") && !path.exists(), "{error}");
    // The log that an interrupted clean end leaves behind belongs to the store.
    assert_eq!(Files { wal: others_killed.wal, ..other }.load(&path).unwrap(), end_of_script());
}

#[test]
fn r7_a_log_that_wraps_around_keeps_all_records_readable() {
    let fixture = RedbFixture::new();
    let mut store = RedbStore::open(fixture.path()).unwrap();
    let mut journal = recover(&mut store, &options()).unwrap().journal;
    let mut model = Model::new();
    let write = |store: &mut RedbStore, journal: &mut Journal, model: &mut Model| {
        let refusals = (0..10_000).map(|id| refusal(id, "A")).collect();
        let record = Record::Refused { number: model.refused_next, refusals };
        model.apply(&record);
        let write = journal.write(vec![record]);
        // The second write is a repetition, and changes nothing.
        for _ in 0..2 {
            store.write(&write).unwrap();
        }
        write
    };
    let mut bytes = 0;
    // Fill both halves of the log twice. Each half is moved into the database while the other one is filled.
    while bytes < 70 << 20 {
        let write = write(&mut store, &mut journal, &mut model);
        let Append { id, bytes: newest, .. } = &write.appends[0];
        bytes += newest.len();
        let seen = store.read(Stream::Refused, id.saturating_sub(1), u64::MAX, usize::MAX).unwrap();
        assert_eq!(seen.iter().map(|(id, _)| *id).collect::<Vec<_>>(), (1.max(id - 1)..=*id).collect::<Vec<_>>());
        assert!(seen.last().is_some_and(|(_, bytes)| bytes == newest), "record {id} is as it was written");
        assert_eq!(store.read(Stream::Refused, 0, u64::MAX, 0).unwrap()[0].0, 1);
    }
    let recovered = recover(&mut store, &options()).unwrap();
    assert!(State::of(&recovered) == model.state(), "as the process that wrote it reads it");
    let mut journal = recovered.journal;
    for _ in 0..3 {
        drop(write(&mut store, &mut journal, &mut model));
    }
    let killed = Files::read("killed", &fixture.path());
    drop(store);
    let directory = tempfile::tempdir().unwrap();
    assert!(killed.load(&directory.path().join("A.redb")).unwrap() == model.state(), "as after a kill");
    assert!(Files::read("closed", &fixture.path()).wal.is_none());
    assert!(state(&mut RedbStore::open(fixture.path()).unwrap()).unwrap() == model.state(), "as after an orderly end");
}

#[test]
fn a_log_in_the_first_format_is_read_and_replaced_by_one_in_the_newest() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("A.redb");
    let [_, mut killed] = files();
    let newest = killed.wal.take().unwrap();
    killed.wal = Some(newest.in_first_format());
    assert!(killed.wal.as_ref() != Some(&newest));
    std::fs::write(&path, &killed.database).unwrap();
    killed.wal.as_ref().unwrap().write(&path);
    let mut store = RedbStore::open(&path).unwrap();
    assert!(Wal::read(&path).is_none());
    let recovered = recover(&mut store, &options()).unwrap();
    assert_eq!(State::of(&recovered), end_of_script());
    let mut journal = recovered.journal;
    store.write(&journal.write(vec![Record::Promise(ballot(90, "B"))])).unwrap();
    let killed = Files::read("killed", &path);
    assert_eq!(killed.wal.as_ref().unwrap().written[8 + 16], WAL_VERSION);
    // The database also refers to the new log.
    let other = directory.path().join("other.redb");
    assert_eq!(killed.load(&other).unwrap().promise, Some(ballot(90, "B")));
    let missing = Files { wal: None, ..killed }.load(&other).unwrap_err();
    assert!(missing.to_string().contains("missing"), "{missing}");
}

#[test]
fn a_block_whose_vote_is_in_the_log_is_not_written_again() {
    let fixture = RedbFixture::new();
    let mut store = fixture.open().unwrap();
    let mut journal = recover(&mut *store, &options()).unwrap().journal;
    let id = 0x5eed_5eed_5eed_5eed_u128;
    let voted = block(&Model::new().bank, &[("B", &[transfer(id, "B", "C")])]);
    let vote = Record::Accepted(Slot { ballot: ballot(1, "B"), block: voted.clone() });
    let mut written = |records| {
        store.write(&journal.write(records)).unwrap();
        let log = Wal::read(&fixture.path()).unwrap().written;
        log.windows(16).filter(|bytes| *bytes == id.to_be_bytes()).count()
    };
    assert_eq!(written(vec![vote]), 1);
    assert_eq!(written(vec![Record::Block(voted.clone())]), 1);
    let killed = Files::read("killed", &fixture.path());
    let directory = tempfile::tempdir().unwrap();
    let loaded = killed.load(&directory.path().join("A.redb")).unwrap();
    assert_eq!((loaded.bank.tip(), loaded.slot), (voted.hash(), None));
}

#[test]
fn r13_a_file_that_was_emptied_is_not_taken_for_a_new_one() {
    let fixture = RedbFixture::new();
    run_script(&mut *fixture.open().unwrap());
    let error = load(&fixture.path(), &[]).unwrap_err();
    assert_matches!(&error, StoreError::Corrupt { what, .. } if what.contains("empty"), "{error}");
}

#[test]
fn an_invalid_path_is_refused_with_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let error = RedbStore::open(directory.path()).err().unwrap();
    assert!(error.to_string().contains(&directory.path().display().to_string()), "{error}");
    let error = RedbStore::open("/dev/null/A.redb").err().unwrap();
    assert_matches!(&error, StoreError::Open { path, .. } if path == "/dev/null/A.redb", "{error}");
    let text = directory.path().join("notes.txt");
    let error = load(&text, b"this was never a store").unwrap_err();
    assert_matches!(&error, StoreError::Corrupt { key, .. } if key.ends_with("notes.txt"), "{error}");
    assert_eq!(std::fs::read(&text).unwrap(), b"this was never a store", "and it is left as it was");
}
