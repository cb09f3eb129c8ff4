//! A simulated disk that can lose its power. Afterwards, any subset of the sectors that were not synced is written. It
//! can also damage synced sectors.

use std::collections::BTreeMap;
use std::io::{self, Error};
use std::sync::{Arc, Mutex, MutexGuard};

use paxos_banking::entropy::Entropy;
use paxos_banking::store::redb::WalPlace;
use redb::{BackendError, StorageBackend};

/// Disk operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// No operation: the power fails while the disk is idle.
    Nothing,
    Read,
    Write,
    Resize,
    Sync,
}

/// The operation at which the power fails.
#[derive(Clone, Copy, Debug)]
pub struct Cut {
    /// The kind of operations that are counted, or `None` for all.
    pub action: Option<Action>,
    /// The number of the operation, counted from now. 1 is the next one.
    pub count: u64,
    /// If true, the operation is completed first, but its caller gets an error.
    pub completes: bool,
}

/// Kinds of damage to a synced sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// A bit is flipped.
    BitRot,
    /// The sector reads as zeros.
    Zeroed,
    /// The sector has the content of another one, whose write went to the wrong place.
    Misdirected,
    /// The last write was acknowledged, but is missing.
    LostWrite,
}

impl Damage {
    pub const ALL: [Self; 4] = [Self::BitRot, Self::Zeroed, Self::Misdirected, Self::LostWrite];
}

/// The files of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    Database,
    Wal,
    Blocks,
}

impl FileKind {
    const ALL: [Self; 3] = [Self::Database, Self::Wal, Self::Blocks];
}

/// The position of damage.
#[derive(Clone, Copy, Debug)]
pub struct DamageLocation {
    pub file_kind: FileKind,
    pub sector: usize,
    /// The byte offset in the file and the mask of a flipped bit.
    pub bit: Option<(usize, u8)>,
}

/// The cached and the durable content of one file.
#[derive(Clone, Debug)]
struct FileContent {
    sector_bytes: usize,
    /// The content that a running process reads.
    cached: Vec<u8>,
    /// The durable content, as of the last sync.
    synced: Vec<u8>,
    /// The versions of each sector since the last sync, oldest first.
    unsynced: BTreeMap<usize, Vec<Vec<u8>>>,
    /// The lengths of the file since the last sync, oldest first.
    lengths: Vec<usize>,
    /// The previous content of sectors that a sync has changed.
    replaced: BTreeMap<usize, Vec<u8>>,
    /// If true, the disk acknowledges syncs without doing them.
    ignores_syncs: bool,
}

/// All files of a disk, and their common power supply.
#[derive(Clone, Debug)]
struct Machine {
    contents: [FileContent; 3],
    operations: u64,
    syncs: u64,
    /// The planned loss of power.
    cut: Option<Cut>,
    /// The operation at which the power failed. All operations fail until the power is back.
    failed_at: Option<Action>,
}

impl FileContent {
    fn new(sector_bytes: usize, ignores_syncs: bool) -> Self {
        Self {
            sector_bytes,
            cached: Vec::new(),
            synced: Vec::new(),
            unsynced: BTreeMap::new(),
            lengths: Vec::new(),
            replaced: BTreeMap::new(),
            ignores_syncs,
        }
    }

    fn sector_of<'a>(&self, bytes: &'a [u8], sector: usize) -> &'a [u8] {
        let start = sector * self.sector_bytes;
        bytes.get(start..start + self.sector_bytes).unwrap_or_default()
    }

    fn record_version(&mut self, sector: usize) {
        let now = self.sector_of(&self.cached, sector).to_vec();
        let latest = match self.unsynced.get(&sector) {
            Some(versions) => versions.last().map_or(&[][..], Vec::as_slice),
            None => self.sector_of(&self.synced, sector),
        };
        if now != latest {
            self.unsynced.entry(sector).or_default().push(now);
        }
    }

    fn write(&mut self, offset: usize, data: &[u8]) -> io::Result<()> {
        let target = self.cached.get_mut(offset..offset + data.len()).ok_or_else(beyond_the_end)?;
        target.copy_from_slice(data);
        let last = (offset + data.len()).div_ceil(self.sector_bytes);
        for sector in offset / self.sector_bytes..last {
            self.record_version(sector);
        }
        Ok(())
    }

    fn resize(&mut self, length: usize) {
        assert_eq!(length % self.sector_bytes, 0, "a file of whole sectors");
        let before = self.cached.len();
        self.cached.resize(length, 0);
        self.lengths.push(length);
        // A part that was cut off and is added again contains zeros, unless the disk loses both changes.
        for sector in before / self.sector_bytes..length / self.sector_bytes {
            if self.unsynced.contains_key(&sector) || sector * self.sector_bytes < self.synced.len() {
                self.record_version(sector);
            }
        }
    }

    fn sync(&mut self) {
        if self.ignores_syncs {
            return;
        }
        for (sector, mut versions) in std::mem::take(&mut self.unsynced) {
            let before = self.sector_of(&self.synced, sector).to_vec();
            let Some(last) = versions.pop().filter(|last| *last != before) else { continue };
            let before = if before.is_empty() { vec![0; self.sector_bytes] } else { before };
            self.put(sector, &last);
            self.replaced.insert(sector, before);
        }
        self.lengths.clear();
        self.synced.resize(self.cached.len(), 0);
        let end = self.synced.len() / self.sector_bytes;
        self.replaced.split_off(&end);
    }

    /// Writes a sector to the durable content.
    fn put(&mut self, sector: usize, bytes: &[u8]) {
        let start = sector * self.sector_bytes;
        if self.synced.len() < start + bytes.len() {
            self.synced.resize(start + bytes.len(), 0);
        }
        self.synced[start..start + bytes.len()].copy_from_slice(bytes);
    }

    /// Decides which of the unsynced changes are durable after a loss of power.
    fn lose_unsynced(&mut self, entropy: &mut Entropy) {
        let (unsynced, lengths) = (std::mem::take(&mut self.unsynced), std::mem::take(&mut self.lengths));
        let which = index(entropy, lengths.len() + 1);
        let length = which.checked_sub(1).map_or(self.synced.len(), |index| lengths[index]);
        let odd_one = index(entropy, unsynced.len().max(1));
        // Independent choices would rarely keep all sectors but one, or only one. These cases are the most difficult
        // ones.
        let pattern = entropy.below(5);
        for (position, (sector, versions)) in unsynced.iter().enumerate() {
            let survives = match pattern {
                0 => false,
                1 => true,
                2 => position == odd_one,
                3 => position != odd_one,
                _ => entropy.below(2) == 0,
            };
            if survives {
                let version = if pattern == 1 { versions.len() - 1 } else { index(entropy, versions.len()) };
                self.put(*sector, &versions[version]);
                self.replaced.remove(sector);
            }
        }
        self.synced.resize(length, 0);
        self.replaced.split_off(&(length / self.sector_bytes));
        self.cached.clone_from(&self.synced);
    }
}

fn index(entropy: &mut Entropy, length: usize) -> usize {
    usize::try_from(entropy.below(length as u64)).unwrap()
}

fn beyond_the_end() -> Error {
    Error::other("beyond the end of the disk")
}

/// A simulated disk. Clones share its content.
#[derive(Clone, Debug)]
pub struct PowerDisk(Arc<Mutex<Machine>>);

/// A file on a [`PowerDisk`].
#[derive(Clone, Debug)]
pub struct PowerFile {
    disk: PowerDisk,
    file_kind: FileKind,
}

impl PowerDisk {
    pub fn new(sector_bytes: usize, ignores_syncs: bool) -> Self {
        let contents = FileKind::ALL.map(|_| FileContent::new(sector_bytes, ignores_syncs));
        Self(Arc::new(Mutex::new(Machine { contents, operations: 0, syncs: 0, cut: None, failed_at: None })))
    }

    pub fn file(&self, file_kind: FileKind) -> PowerFile {
        PowerFile { disk: self.clone(), file_kind }
    }

    /// Returns an independent disk with the same content.
    pub fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.machine().clone())))
    }

    /// Returns the numbers of all operations and of all syncs.
    pub fn operations(&self) -> (u64, u64) {
        let machine = self.machine();
        (machine.operations, machine.syncs)
    }

    /// Plans a loss of power.
    pub fn cut(&self, cut: Cut) {
        self.machine().cut = Some(cut);
    }

    /// Cuts the power now, unless it has failed before.
    pub fn cut_now(&self) {
        self.machine().failed_at.get_or_insert(Action::Nothing);
    }

    /// Returns the operation at which the power failed.
    pub fn failed_at(&self) -> Option<Action> {
        self.machine().failed_at
    }

    /// Restores the power. Decides at random which unsynced changes are durable.
    pub fn restart(&self, entropy: &mut Entropy) {
        let mut machine = self.machine();
        for content in &mut machine.contents {
            content.lose_unsynced(entropy);
        }
        (machine.cut, machine.failed_at) = (None, None);
    }

    /// Damages one synced sector. Returns `None` if its content would not change.
    pub fn damage(&self, damage: Damage, entropy: &mut Entropy) -> Option<DamageLocation> {
        let mut machine = self.machine();
        let file_kind = match entropy.below(8) {
            0..=1 => FileKind::Wal,
            2 => FileKind::Blocks,
            _ => FileKind::Database,
        };
        let content = &mut machine.contents[file_kind as usize];
        let count = content.synced.len() / content.sector_bytes;
        // Damage of sectors that were never written cannot be detected.
        let used = |sector: &usize| content.sector_of(&content.synced, *sector).iter().any(|byte| *byte != 0);
        let sectors: Vec<usize> = match damage {
            Damage::LostWrite => content.replaced.keys().copied().collect(),
            _ => (0..count).filter(used).collect(),
        };
        // All other sectors depend on the first one, so it is damaged more often.
        let sector = match sectors.first() {
            Some(first) if entropy.below(4) == 0 => *first,
            _ => *sectors.get(index(entropy, sectors.len().max(1)))?,
        };
        let mut bytes = content.sector_of(&content.synced, sector).to_vec();
        let mut bit = None;
        match damage {
            Damage::BitRot => {
                // redb uses only 320 bytes of the first sector.
                let used = if sector == 0 && file_kind == FileKind::Database { 320 } else { bytes.len() };
                let within = index(entropy, used);
                let mask = 1 << entropy.below(8);
                bytes[within] ^= mask;
                bit = Some((sector * content.sector_bytes + within, mask));
            }
            Damage::Zeroed => bytes.fill(0),
            Damage::Misdirected => {
                let other = sectors[index(entropy, sectors.len())];
                bytes.copy_from_slice(content.sector_of(&content.synced, other));
            }
            Damage::LostWrite => bytes.clone_from(&content.replaced[&sector]),
        }
        if content.sector_of(&content.synced, sector) == bytes {
            return None;
        }
        content.put(sector, &bytes);
        content.cached = content.synced.clone();
        Some(DamageLocation { file_kind, sector, bit })
    }

    fn machine(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().unwrap()
    }
}

impl PowerFile {
    fn operate<T>(
        &self,
        action: Action,
        operation: impl FnOnce(&mut FileContent) -> io::Result<T>,
    ) -> Result<T, BackendError> {
        let mut machine = self.disk.machine();
        let no_power = || Err(Error::other("the disk has no power").into());
        if machine.failed_at.is_some() {
            return no_power();
        }
        machine.operations += 1;
        machine.syncs += u64::from(action == Action::Sync);
        let completes = match &mut machine.cut {
            Some(Cut { action: kind, count, completes }) if kind.is_none_or(|kind| kind == action) => {
                *count -= 1;
                (*count == 0).then_some(*completes)
            }
            _ => None,
        };
        let content = &mut machine.contents[self.file_kind as usize];
        let Some(completes) = completes else { return Ok(operation(content)?) };
        if completes {
            operation(content)?;
        }
        machine.failed_at = Some(action);
        no_power()
    }
}

/// The location of a write-ahead log on a simulated disk, and of the file of settled blocks if there is one. A file
/// exists if it is not empty. Its removal is not synced.
pub struct WalOn<F>(pub F, pub Option<F>);

impl<F: StorageBackend + Clone> WalPlace for WalOn<F> {
    fn open(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(if self.0.len()? > 0 { Some(Box::new(self.0.clone())) } else { None })
    }

    fn create(&self) -> io::Result<Box<dyn StorageBackend>> {
        self.0.set_len(0)?;
        Ok(Box::new(self.0.clone()))
    }

    fn remove(&self) -> io::Result<()> {
        Ok(self.0.set_len(0)?)
    }

    fn blocks(&self) -> Option<Box<dyn WalPlace>> {
        Some(Box::new(Self(self.1.clone()?, None)))
    }
}

impl StorageBackend for PowerFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.operate(Action::Read, |content| Ok(content.cached.len() as u64))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        self.operate(Action::Read, |content| {
            let bytes = content.cached.get(offset..offset + out.len()).ok_or_else(beyond_the_end)?;
            out.copy_from_slice(bytes);
            Ok(())
        })
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let length = usize::try_from(length).unwrap();
        self.operate(Action::Resize, |content| {
            content.resize(length);
            Ok(())
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.operate(Action::Sync, |content| {
            content.sync();
            Ok(())
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let offset = usize::try_from(offset).unwrap();
        self.operate(Action::Write, |content| content.write(offset, data))
    }
}
