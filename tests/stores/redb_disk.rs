//! Tests of the embedded store on a failing disk. Each single operation fails once, with and without a loss of power.

use std::assert_matches;
use std::io::Error;
use std::sync::{Arc, Mutex};

use paxos_banking::effect::{Record, Slot};
use paxos_banking::store::{RedbStore, Store, StoreError, recover};
use redb::{BackendError, StorageBackend};

use crate::power_disk::WalOn;
use crate::redb_file::Wal;
use crate::script::*;

#[derive(Clone, Debug, Default)]
struct FileContent {
    cached: Vec<u8>,
    durable: Vec<u8>,
}

#[derive(Debug, Default)]
struct DiskState {
    /// The database, the log and the file of settled blocks.
    files: [FileContent; 3],
    operations: u64,
    /// The number of the operation that fails.
    fails_at: Option<u64>,
    /// If true, the failing operation is done, but its caller gets an error.
    done: bool,
    /// The number of the operation at which the process is killed. It and all later ones do nothing.
    ends_at: Option<u64>,
}

/// A disk with simulated faults. Clones share its content.
#[derive(Clone, Debug, Default)]
struct FailingDisk(Arc<Mutex<DiskState>>);

/// A file on a [`FailingDisk`], by its number.
#[derive(Clone, Debug)]
struct FailingFile(FailingDisk, usize);

impl FailingFile {
    fn operate<T>(&self, action: impl FnOnce(&mut FileContent) -> T) -> Result<T, BackendError> {
        let mut disk_state = self.0.0.lock().unwrap();
        disk_state.operations += 1;
        let fails = disk_state.fails_at == Some(disk_state.operations);
        if disk_state.ends_at.is_some_and(|end| end <= disk_state.operations) || fails && !disk_state.done {
            return Err(Error::other("the disk had a fault").into());
        }
        let done = action(&mut disk_state.files[self.1]);
        if fails { Err(Error::other("the disk had a fault, or so it says").into()) } else { Ok(done) }
    }
}

impl FailingDisk {
    /// Returns the content after a loss of power. Later operations do not change it.
    fn durable(&self) -> [FileContent; 3] {
        let files = self.0.lock().unwrap().files.clone();
        files.map(|file| FileContent { cached: file.durable.clone(), ..file })
    }

    fn operations(&self) -> u64 {
        self.0.lock().unwrap().operations
    }
}

impl StorageBackend for FailingFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.operate(|content| content.cached.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        self.operate(|content| out.copy_from_slice(&content.cached[offset..offset + out.len()]))
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.operate(|content| content.cached.resize(usize::try_from(length).unwrap(), 0))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.operate(|content| content.durable = content.cached.clone())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        self.operate(|content| content.cached[offset..offset + data.len()].copy_from_slice(data))
    }
}

fn open(disk: &FailingDisk) -> Result<RedbStore, StoreError> {
    open_with(disk, 3)
}

/// Opens the store. `half_pages` is the size of each half of the log.
fn open_with(disk: &FailingDisk, half_pages: u64) -> Result<RedbStore, StoreError> {
    let [database, wal, blocks] = [0, 1, 2].map(|number| FailingFile(disk.clone(), number));
    RedbStore::on_backends("disk", move || database.clone(), WalOn(wal, Some(blocks)), half_pages)
}

/// Runs a step, and repeats it once if its error allows this.
fn retry_once<T>(mut step: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    step().or_else(|error| if error.may_be_retried() { step() } else { Err(error) })
}

/// Runs the script. Each step is repeated once if its error allows this.
fn run_script_with_retries(disk: &FailingDisk) -> Result<RedbStore, StoreError> {
    let mut store = open(disk)?;
    let mut journal = retry_once(|| recover(&mut store, &options()))?.journal;
    for records in script() {
        let write = journal.write(records);
        retry_once(|| store.write(&write))?;
    }
    Ok(store)
}

#[test]
fn r13_a_disk_that_fails_once_anywhere_loses_nothing_and_repeats_nothing() {
    let healthy = FailingDisk::default();
    let opening = {
        drop(open(&healthy).unwrap());
        healthy.operations()
    };
    let operations = {
        let disk = FailingDisk::default();
        drop(run_script_with_retries(&disk).unwrap());
        disk.operations()
    };
    for fails_at in 1..=operations {
        let disk = FailingDisk::default();
        disk.0.lock().unwrap().fails_at = Some(fails_at);
        match run_script_with_retries(&disk) {
            Ok(mut store) => {
                disk.0.lock().unwrap().fails_at = None;
                assert_eq!(state(&mut store).unwrap(), end_of_script(), "operation {fails_at} failed");
            }
            // The first opening of the store has failed, and the error says so. An operator has to remove its files.
            Err(StoreError::Open { .. }) if fails_at <= opening => {}
            Err(error) => panic!("operation {fails_at} failed: {error}"),
        }
    }
}

#[test]
fn r13_a_store_that_is_killed_while_it_retries_a_completed_operation_opens_again() {
    // Returns the numbers of operations when the store is open, and when the first start has ended. The start creates
    // the log.
    let start = |disk: &FailingDisk| {
        let mut store = open(disk)?;
        let opened = disk.operations();
        retry_once(|| recover(&mut store, &options()))?;
        Ok::<_, StoreError>([opened, disk.operations()])
    };
    let [opened, started] = start(&FailingDisk::default()).unwrap();
    let mut cut_short = 0;
    for fails_at in opened + 1..=started {
        for ends_at in fails_at + 1.. {
            let disk = FailingDisk::default();
            *disk.0.lock().unwrap() =
                DiskState { fails_at: Some(fails_at), done: true, ends_at: Some(ends_at), ..DiskState::default() };
            let has_finished = start(&disk).is_ok();
            let again = FailingDisk::default();
            again.0.lock().unwrap().files = disk.0.lock().unwrap().files.clone();
            let next = start(&again);
            assert!(next.is_ok(), "operation {fails_at} was said to have failed, the end was {ends_at}: {next:?}");
            if has_finished {
                break;
            }
            cut_short += 1;
        }
    }
    assert!(cut_short > started - opened, "a start that repeats something is cut short in many ways: {cut_short}");
}

#[test]
fn r3_what_was_written_survives_a_loss_of_power_after_any_write() {
    let mut model = Model::new();
    let disk = FailingDisk::default();
    for records in std::iter::once(Vec::new()).chain(script()) {
        let mut store = open(&disk).unwrap();
        let recovered = recover(&mut store, &options()).unwrap();
        assert_eq!(State::of(&recovered), model.state());
        for record in &records {
            model.apply(record);
        }
        let mut journal = recovered.journal;
        store.write(&journal.write(records)).unwrap();
        // Closing a database cleans it up. A machine that loses power cannot do this.
        let kept = disk.durable();
        drop(store);
        disk.0.lock().unwrap().files = kept;
    }
    assert_eq!(state(&mut open(&disk).unwrap()).unwrap(), model.state());
}

/// A clean end removes the log. After a loss of power the removed log can be back, until another write is made.
#[test]
fn r13_a_write_in_doubt_that_one_start_misses_stays_missing() {
    let disk = FailingDisk::default();
    let mut store = open_with(&disk, 16).unwrap();
    let mut journal = recover(&mut store, &options()).unwrap().journal;
    store.write(&journal.write(vec![Record::Admitted])).unwrap();
    let in_doubt = journal.write(vec![Record::Promise(ballot(90, "B"))]);
    {
        let mut disk_state = disk.0.lock().unwrap();
        // The second operation from now is the sync of the record.
        (disk_state.fails_at, disk_state.done) = (Some(disk_state.operations + 2), true);
    }
    assert_matches!(store.write(&in_doubt), Err(StoreError::Unknown(_)));
    let log = disk.0.lock().unwrap().files[1].clone();
    drop(store);
    let found = state(&mut open_with(&disk, 16).unwrap()).unwrap();
    assert_eq!(found.promise, None);
    disk.0.lock().unwrap().files[1] = log;
    assert_eq!(state(&mut open_with(&disk, 16).unwrap()).unwrap(), found);
}

/// The disk reports that the sync of a block failed, although it succeeded. The vote for this block is already in the
/// log. Then the node stops, and is killed during the shutdown.
#[test]
fn r13_a_write_in_doubt_before_an_interrupted_shutdown_does_not_prevent_a_start() {
    const HALF_PAGES: u64 = 16;
    let voted = block(&Model::new().bank, &[("B", &[transfer(7, "B", "C")])]);
    let slot = Slot { ballot: ballot(1, "B"), block: voted.clone() };
    let with_block = (voted.hash(), None);
    let without_block = (Model::new().bank.tip(), Some(slot.clone()));
    let mut found = [0, 0];
    for ends_after in 1.. {
        let disk = FailingDisk::default();
        let mut store = open_with(&disk, HALF_PAGES).unwrap();
        let mut journal = recover(&mut store, &options()).unwrap().journal;
        store.write(&journal.write(vec![Record::Accepted(slot.clone())])).unwrap();
        let in_doubt = journal.write(vec![Record::Block(voted.clone())]);
        {
            let mut disk_state = disk.0.lock().unwrap();
            // The second operation from now is the sync of the record.
            (disk_state.fails_at, disk_state.done) = (Some(disk_state.operations + 2), true);
            disk_state.ends_at = Some(disk_state.operations + 2 + ends_after);
        }
        assert_matches!(store.write(&in_doubt), Err(StoreError::Unknown(_)));
        drop(store);
        let has_finished = disk.operations() < disk.0.lock().unwrap().ends_at.unwrap();
        for in_first_format in [false, true] {
            let again = FailingDisk::default();
            let mut files = disk.0.lock().unwrap().files.clone();
            if in_first_format && !files[1].cached.is_empty() {
                let log = Wal::of(&files[1].cached).in_first_format().written;
                files[1].cached[..log.len()].copy_from_slice(&log);
            }
            again.0.lock().unwrap().files = files;
            let mut store = open_with(&again, HALF_PAGES).unwrap();
            let recovered = recover(&mut store, &options()).unwrap();
            let state = State::of(&recovered);
            let state = (state.bank.tip(), state.slot);
            assert!([&with_block, &without_block].contains(&&state), "{ends_after}: {state:?}");
            found[usize::from(state == with_block)] += 1;
            // The next write of the new process has to survive a kill.
            let mut journal = recovered.journal;
            store.write(&journal.write(vec![Record::Promise(ballot(90, "B"))])).unwrap();
            let killed = FailingDisk::default();
            killed.0.lock().unwrap().files = again.0.lock().unwrap().files.clone();
            let recovered = recover(&mut open_with(&killed, HALF_PAGES).unwrap(), &options()).unwrap();
            assert_eq!(recovered.promise, Some(ballot(90, "B")), "{ends_after}");
        }
        if has_finished {
            break;
        }
    }
    assert!(found.iter().all(|times| *times > 0), "{found:?}");
}
