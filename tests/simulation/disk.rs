//! A simulated disk. Its writes take virtual time and fail as the seed says.
//!
//! A write can fail, have an unknown result, be lost in a crash because it was not synced, or be torn. Stored bytes can
//! also flip, vanish, or return to an older state.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::Block;
use paxos_banking::paxos::{BlocksRequest, SentBlock};
use paxos_banking::store::memory::Image;
use paxos_banking::store::record::{self, Kind};
use paxos_banking::store::{
    Disk, Head, MemoryStore, Plan, RecoverOptions, Recovered, Store, StoreError, StoreFuture, StoreHost, Stream, Write,
    field, read_blocks, read_stored, recover,
};
use paxos_banking::types::{Epoch, NodeId};
use tokio::sync::mpsc;

use crate::properties;
use crate::record::{Process, SharedRecord};

mod damage;

use damage::Damage;

/// Speed and error rates of a disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskHealth {
    /// The longest duration of a write, and of a sync.
    pub delay_max: Duration,
    /// Number of writes out of a thousand that fail without effect.
    pub fails_permille: u64,
    /// Number of writes out of a thousand whose result stays unknown. Half of them are done.
    pub unknown_permille: u64,
}

impl DiskHealth {
    pub const GOOD: Self = Self { delay_max: Duration::from_millis(2), fails_permille: 0, unknown_permille: 0 };
}

/// The moment in a write at which a process dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// Nothing of the write is on the disk.
    Before,
    /// The write is on the disk, but not synced.
    Unsynced,
    /// The write is durable, but the process has not learned that.
    After,
}

/// A write that a process has started, and that is not on the disk yet.
struct InFlight {
    number: u64,
    process: Process,
    write: Arc<Write>,
    /// Result of the write, if it reached the disk early, while another process read the store.
    done: Option<Result<(), StoreError>>,
}

/// The disk of one node, which survives crashes. Clones share the same disk.
#[derive(Clone)]
pub struct SimDisk(Rc<State>);

struct State {
    node: NodeId,
    disk: Disk,
    health: Cell<DiskHealth>,
    /// The last process that took over the store.
    owner: Cell<Process>,
    in_flight: RefCell<Vec<InFlight>>,
    last_number: Cell<u64>,
    /// True between a write and its sync, when a crash of the machine can lose or tear the write.
    unsynced: Cell<bool>,
    /// Number of writes until a process dies, and the moment in that write.
    dies: Cell<Option<(u64, Point)>>,
    died: mpsc::UnboundedSender<(NodeId, Process, Point)>,
    damage: RefCell<Option<Damage>>,
    record: SharedRecord,
}

impl SimDisk {
    pub fn new(node: NodeId, record: SharedRecord, died: mpsc::UnboundedSender<(NodeId, Process, Point)>) -> Self {
        let disk = Disk::new();
        record.borrow_mut().disks.insert(node, disk.clone());
        Self(Rc::new(State {
            node,
            disk,
            health: Cell::new(DiskHealth::GOOD),
            owner: Cell::new(0),
            in_flight: RefCell::default(),
            last_number: Cell::new(0),
            unsynced: Cell::new(false),
            dies: Cell::new(None),
            died,
            damage: RefCell::default(),
            record,
        }))
    }

    pub fn host(&self, process: Process, entropy: Entropy) -> Box<dyn StoreHost> {
        Box::new(SimHost { disk: self.clone(), process, store: self.0.disk.open(), entropy })
    }

    pub fn set_health(&self, health: DiskHealth) {
        self.0.health.set(health);
    }

    /// Makes the writing process die at `point` of a later write: `writes` is 1 for the next one.
    pub fn die_at(&self, writes: u64, point: Point) {
        self.0.dies.set(Some((writes, point)));
    }

    /// Returns true if a crash can lose a write.
    fn has_unsynced(&self) -> bool {
        self.0.unsynced.get()
    }

    /// Returns true if a write is on its way to the disk.
    pub fn is_being_written(&self) -> bool {
        !self.0.in_flight.borrow().is_empty()
    }

    /// Ends a process. `machine` is true if the machine crashes too, because no other process of the node runs on it.
    ///
    /// A machine's crash loses the unsynced write, keeps it, or keeps a part of it.
    pub fn crash(&self, process: Process, machine: bool, entropy: &mut Entropy) {
        self.0.in_flight.borrow_mut().retain(|write| write.process != process);
        self.0.dies.set(None);
        if !machine {
            return;
        }
        let unsynced = self.0.unsynced.replace(false);
        match entropy.below(if unsynced { 3 } else { 1 }) {
            0 => self.0.disk.crash(false),
            1 => self.0.disk.crash(true),
            _ => self.tear(entropy),
        }
        if unsynced {
            self.0.record.borrow_mut().counts.add("crashes with an unsynced write");
        }
    }

    /// Returns the state that a crash would leave.
    pub fn image(&self) -> Image {
        self.0.disk.durable()
    }

    /// Replaces the content of the disk.
    pub fn restore(&self, image: Image) {
        self.set_damage(None);
        self.0.disk.restore(image);
        if let Some(head) = self.head() {
            self.0.record.borrow_mut().heads.insert(self.0.node, head);
        }
    }

    /// Raises the epoch, which identifies the process that owns the store, like a process that starts and ends at once.
    pub fn raise_epoch(&self) {
        self.0.disk.open().take_epoch(0).expect("the store is sound");
    }

    /// Empties the store, like a new disk.
    pub fn empty(&self) {
        self.set_damage(None);
        self.0.disk.restore(Image::default());
        self.0.record.borrow_mut().heads.remove(&self.0.node);
    }

    /// Returns the number of writes that the store has received, to compare images of one store.
    pub fn write_number(image: &Image) -> u64 {
        image.get(field::HEAD).and_then(|bytes| decode_head(bytes)).map_or(0, |head| head.write)
    }

    fn head(&self) -> Option<Head> {
        self.0.disk.durable_field(field::HEAD).and_then(|bytes| decode_head(&bytes))
    }

    fn count(&self, what: &'static str) {
        self.0.record.borrow_mut().counts.add(what);
    }

    /// Counts a write that begins. Returns the moment at which the process is to die in it, if any.
    fn next_crash_point(&self) -> Option<Point> {
        let (writes, point) = self.0.dies.get()?;
        let dies_now = writes <= 1;
        self.0.dies.set((!dies_now).then(|| (writes - 1, point)));
        dies_now.then_some(point)
    }

    /// Reports that the process dies here, and never returns.
    async fn die(&self, process: Process, point: Point) {
        let _ = self.0.died.send((self.0.node, process, point));
        std::future::pending().await
    }

    /// Returns the writes of other processes that are in flight.
    fn others(&self, process: Process) -> Vec<OtherWrite> {
        let in_flight = self.0.in_flight.borrow();
        let others = in_flight.iter().filter(|write| write.process != process && write.done.is_none());
        others
            .map(|write| OtherWrite { number: write.number, write: write.write.clone(), done: None, late: false })
            .collect()
    }

    /// Records that a process has tried to take over the store, and which writes of others reached the disk meanwhile.
    fn recovered(&self, process: Process, store: ContendedStore, loaded: bool) {
        let mut record = self.0.record.borrow_mut();
        for OtherWrite { number, done, late, .. } in store.others {
            let mut in_flight = self.0.in_flight.borrow_mut();
            let Some(write) = in_flight.iter_mut().find(|write| write.number == number) else { continue };
            if done.is_some() {
                record.counts.add("writes of another process that landed in a take-over");
            }
            if late {
                record.report(properties::r13_only_the_owner_writes(self.0.node, write.process, process));
            }
            write.done = done;
        }
        if store.taken {
            self.0.owner.set(process);
        }
        if loaded && let Some(head) = self.head() {
            if head.saved.is_some() {
                record.counts.add("starts from a checkpoint");
            }
            if head.saved.map_or(0, |saved| saved.last) < head.state_last {
                record.counts.add("starts beside a checkpoint that is not complete");
            }
            record.update_head(self.0.node, head);
        }
    }

    /// Registers a write as in flight, so that it can race with a take-over of the store. Returns its number for
    /// `land`.
    fn begin(&self, process: Process, write: Arc<Write>) -> u64 {
        let number = self.0.last_number.get() + 1;
        self.0.last_number.set(number);
        self.0.in_flight.borrow_mut().push(InFlight { number, process, write, done: None });
        number
    }

    /// Applies the write with this number to the disk, unless it is already applied.
    fn land(&self, number: u64) -> Result<(), StoreError> {
        let mut in_flight = self.0.in_flight.borrow_mut();
        let index = in_flight.iter().position(|write| write.number == number).expect("a write lands once");
        let InFlight { process, write, done, .. } = in_flight.remove(index);
        done.unwrap_or_else(|| self.apply(process, &write))
    }

    fn apply(&self, process: Process, write: &Write) -> Result<(), StoreError> {
        self.0.disk.apply(write)?;
        self.0.unsynced.set(true);
        let result = properties::r13_only_the_owner_writes(self.0.node, process, self.0.owner.get());
        self.0.record.borrow_mut().report(result);
        Ok(())
    }

    /// Makes all applied writes durable.
    fn sync(&self, process: Process) {
        self.0.disk.flush();
        self.0.unsynced.set(false);
        if let Some(head) = self.head() {
            self.0.record.borrow_mut().wrote(self.0.node, process, head);
        }
    }
}

fn decode_head(bytes: &[u8]) -> Option<Head> {
    record::decode(field::HEAD, Kind::Head, bytes).ok()
}

/// The disk from the view of one process.
struct SimHost {
    disk: SimDisk,
    process: Process,
    store: MemoryStore,
    entropy: Entropy,
}

impl SimHost {
    fn delay(&mut self) -> Duration {
        let micros = u64::try_from(self.disk.0.health.get().delay_max.as_micros()).unwrap();
        Duration::from_micros(1 + self.entropy.below(micros))
    }
}

impl StoreHost for SimHost {
    fn recover(&mut self, options: RecoverOptions) -> StoreFuture<Recovered> {
        let entropy = self.entropy.split();
        let mut store =
            ContendedStore { store: self.store.clone(), others: self.disk.others(self.process), entropy, taken: false };
        let recovered = recover(&mut store, &options);
        self.disk.recovered(self.process, store, recovered.is_ok());
        async move { recovered }.boxed_local()
    }

    fn write(&mut self, plan: Arc<Plan>) -> StoreFuture<()> {
        let write = Arc::new(plan.encode());
        let health = self.disk.0.health.get();
        let (write_delay, sync_delay) = (self.delay(), self.delay());
        let fails = self.entropy.below(1_000) < health.fails_permille;
        let unknown = self.entropy.below(1_000) < health.unknown_permille;
        let happens = !unknown || self.entropy.below(2) == 0;
        let (disk, process) = (self.disk.clone(), self.process);
        let dies = disk.next_crash_point();
        async move {
            disk.count("writes");
            if fails {
                tokio::time::sleep(write_delay).await;
                disk.count("writes failed");
                return Err(StoreError::NotWritten("the seed says so".to_owned()));
            }
            if happens {
                let number = disk.begin(process, write);
                tokio::time::sleep(write_delay).await;
                if dies == Some(Point::Before) {
                    disk.die(process, Point::Before).await;
                }
                disk.land(number)?;
                if dies == Some(Point::Unsynced) {
                    disk.die(process, Point::Unsynced).await;
                }
                tokio::time::sleep(sync_delay).await;
                disk.sync(process);
                if dies == Some(Point::After) {
                    disk.die(process, Point::After).await;
                }
            }
            if unknown {
                disk.count(if happens { "writes of unknown fate, done" } else { "writes of unknown fate, not done" });
                return Err(StoreError::Unknown("the seed says so".to_owned()));
            }
            Ok(())
        }
        .boxed_local()
    }

    fn check_epoch(&mut self, epoch: Epoch) -> StoreFuture<()> {
        let owned = self.store.check_epoch(epoch);
        async move { owned }.boxed_local()
    }

    fn read_blocks(&mut self, request: BlocksRequest, bytes_max: usize) -> StoreFuture<Vec<Arc<Block>>> {
        let (mut store, delay) = (self.store.clone(), self.delay());
        async move {
            tokio::time::sleep(delay).await;
            read_blocks(&mut store, request.from, request.to, bytes_max)
        }
        .boxed_local()
    }

    fn read_stored(&mut self, request: BlocksRequest, bytes_max: usize) -> StoreFuture<Vec<SentBlock>> {
        let (mut store, delay) = (self.store.clone(), self.delay());
        async move {
            tokio::time::sleep(delay).await;
            read_stored(&mut store, request.from, request.to, bytes_max)
        }
        .boxed_local()
    }
}

/// The store while a process takes it over. Between any two of its calls, writes of other processes may reach the disk.
struct ContendedStore {
    store: MemoryStore,
    others: Vec<OtherWrite>,
    entropy: Entropy,
    /// True if this process has taken the epoch.
    taken: bool,
}

/// A write of another process, and its result if it reached the disk during the take-over.
struct OtherWrite {
    number: u64,
    write: Arc<Write>,
    done: Option<Result<(), StoreError>>,
    /// True if the write reached the disk after the epoch was taken.
    late: bool,
}

impl ContendedStore {
    fn apply_other_writes(&mut self) {
        for other in self.others.iter_mut().filter(|other| other.done.is_none()) {
            if self.entropy.below(2) == 0 {
                let done = self.store.disk().apply(&other.write);
                other.late = self.taken && done.is_ok();
                other.done = Some(done);
            }
        }
    }
}

impl Store for ContendedStore {
    fn take_epoch(&mut self, token: u64) -> Result<Epoch, StoreError> {
        self.apply_other_writes();
        let epoch = self.store.take_epoch(token)?;
        self.taken = true;
        Ok(epoch)
    }

    fn check_epoch(&mut self, epoch: Epoch) -> Result<(), StoreError> {
        self.store.check_epoch(epoch)
    }

    fn fields(&mut self) -> Result<BTreeMap<String, Vec<u8>>, StoreError> {
        self.apply_other_writes();
        self.store.fields()
    }

    fn read(&mut self, stream: Stream, from: u64, to: u64, max: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        self.apply_other_writes();
        self.store.read(stream, from, to, max)
    }

    fn write(&mut self, write: &Write) -> Result<(), StoreError> {
        self.store.write(write)
    }

    fn describe(&self) -> String {
        self.store.describe()
    }
}
