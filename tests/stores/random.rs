//! Random lives of a node: sequences of writes, failed writes and crashes. All stores must recover the same state as a
//! model.

use paxos_banking::effect::{Record, Slot};
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Details, Extras, LEVEL_WITH_EXTRAS, Operation};
use paxos_banking::store::{Disk, Fault, Journal, Store, recover};
use paxos_banking::types::{Incarnation, Seq};

use crate::archived_fixture::ArchivedFixture;
use crate::fixture::{RedbFixture, StoreFixture, dump};
use crate::redis_fixture::RedisFixture;
use crate::script::*;

/// Prints the seed if the test panics.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("failed with seed {}; to replay: STORE_SEED={} tests/all.sh stores random", self.0, self.0);
        }
    }
}

pub struct Dice(pub Entropy);

impl Dice {
    /// Returns a random number below `sides`.
    pub fn roll(&mut self, sides: u64) -> u64 {
        self.0.below(sides)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.roll(choices.len() as u64)).unwrap()]
    }

    fn operations(&mut self, from: &str, to: &[&str]) -> Vec<Operation> {
        (0..=self.roll(3)).map(|_| transfer(self.roll(1 << 40).into(), from, self.pick(to))).collect()
    }

    /// Returns a random record that can follow the model's state.
    pub fn record(&mut self, model: &Model) -> Record {
        let any_ballot = |dice: &mut Self| ballot(dice.roll(50), dice.pick(&["A", "B", "C"]));
        let has_extras = model.bank.level() >= LEVEL_WITH_EXTRAS;
        if let Some(first) = model.appended
            && has_extras
            && self.roll(4) > 0
        {
            return Record::Extras { first, extras: self.extras(model, first) };
        }
        match self.roll(18) {
            17 if !has_extras && model.slot.is_none() => Record::Block(raise(&model.bank)),
            0..=3 => {
                let first = Seq(model.entries.len() as u64 + 1);
                Record::Log { first, operations: self.operations("A", &["B", "C"]) }
            }
            4..=6 => Record::Block(self.block(model)),
            7 => Record::Promise(any_ballot(self)),
            8..=9 => Record::Accepted(Slot { ballot: any_ballot(self), block: self.block(model) }),
            10..=11 => {
                let ids: Vec<_> = (0..=self.roll(2)).map(|_| self.roll(1 << 40)).collect();
                let refusals = ids.into_iter().map(|id| refusal(id.into(), self.pick(&["A", "ghost@A"])));
                Record::Refused { number: model.refused_next, refusals: refusals.collect() }
            }
            12 => {
                let first = model.refusals.keys().next().copied().unwrap_or(model.refused_next);
                Record::RefusedTrim { first_live: first + self.roll(model.refused_next - first + 1) }
            }
            13 => {
                let owner = self.pick(&[None, Some(account("A")), Some(account("old@A"))]);
                Record::Horizon { owner, id: u128::from(self.roll(1 << 38)).into() }
            }
            14 => {
                let (node, incarnation) = (node(self.pick(&["B", "C"])), Incarnation(self.roll(u64::MAX)));
                Record::Peer { node, incarnation, newest: 4 + u32::from(incarnation.0 % 2 == 0) }
            }
            15 => model.checkpoint(Seq(self.roll(model.watermark() as u64 + 1)), 2),
            _ => Record::Admitted,
        }
    }

    /// Returns the block of the current vote, or a new block with some of the unsettled entries.
    fn block(&mut self, model: &Model) -> std::sync::Arc<paxos_banking::ledger::Block> {
        if let Some(slot) = &model.slot
            && self.roll(2) == 0
        {
            return slot.block.clone();
        }
        let unsettled = model.unsettled();
        let own = usize::try_from(self.roll(unsettled.len() as u64 + 1)).unwrap();
        let from_b = self.operations("B", &["A", "C"]);
        model.block(own, &from_b)
    }

    /// Returns random metadata of the last entries.
    fn extras(&mut self, model: &Model, first: Seq) -> Extras {
        let (mut extras, begin) = (Extras::default(), usize::try_from(first.0 - 1).unwrap());
        for position in 0..model.entries.len() - begin {
            extras.push(position, 1, self.roll(3));
            if self.roll(3) == 0 {
                let details = Details::new(&format!("R-{}", self.roll(1 << 40)), "", None).unwrap();
                extras.put(first.plus(position as u64), details);
            }
        }
        extras.of(first, 0..model.entries.len() - begin)
    }
}

/// All stores of a simulated node, each with its journal.
struct Life {
    disk: Disk,
    fixtures: (RedbFixture, RedisFixture, ArchivedFixture),
    stores: [Box<dyn Store>; 4],
    journals: [Journal; 4],
}

impl Life {
    fn new() -> Self {
        let (disk, fixtures) = (Disk::new(), (RedbFixture::new(), RedisFixture::new(), ArchivedFixture::new()));
        let mut stores = Self::open(&disk, &fixtures);
        let journals = [0, 1, 2, 3].map(|index| recover(&mut *stores[index], &options()).unwrap().journal);
        Self { disk, fixtures, stores, journals }
    }

    fn open(disk: &Disk, fixtures: &(RedbFixture, RedisFixture, ArchivedFixture)) -> [Box<dyn Store>; 4] {
        let (redb, redis) = (fixtures.0.open().unwrap(), fixtures.1.open().unwrap());
        [Box::new(disk.open()), redb, redis, fixtures.2.open_always_archiving()]
    }

    fn restart_and_compare(mut self, model: &Model) -> Self {
        drop(self.stores);
        self.stores = Self::open(&self.disk, &self.fixtures);
        let expected = model.state();
        self.journals = [0, 1, 2, 3].map(|index| {
            let recovered = recover(&mut *self.stores[index], &options()).unwrap();
            assert_eq!(State::of(&recovered), expected, "{}", self.stores[index].describe());
            recovered.journal
        });
        let [memory, redb, redis, archived] = &mut self.stores;
        assert_eq!(dump(&mut **memory), dump(&mut **redb), "byte for byte");
        assert_eq!(dump(&mut **memory), dump(&mut **redis), "byte for byte");
        assert_eq!(dump(&mut **memory), dump(&mut **archived), "byte for byte");
        self
    }
}

/// Runs a life. Returns the number of blocks that were moved into the archive.
fn run(seed: u64, writes: usize) -> u64 {
    let _replay_on_panic = Seed(seed);
    let mut dice = Dice(Entropy::from_seed(seed));
    let (mut life, mut model) = (Life::new(), Model::new());
    for _ in 0..writes {
        let mut next = model.clone();
        next.begin_write();
        let records: Vec<Record> = (0..dice.roll(5))
            .map(|_| {
                let record = dice.record(&next);
                next.apply(&record);
                record
            })
            .collect();
        let [in_memory, in_redb, in_redis, in_both] =
            [0, 1, 2, 3].map(|index| life.journals[index].write(records.clone()));
        let fault =
            dice.pick(&[None, None, Some(Fault::NotWritten), Some(Fault::UnknownDone), Some(Fault::UnknownLost)]);
        if let Some(fault) = fault {
            life.disk.fail_next(fault);
            assert!(life.stores[0].write(&in_memory).unwrap_err().may_be_retried());
        }
        let crash = dice.roll(6) == 0;
        if crash && matches!(fault, Some(Fault::NotWritten | Fault::UnknownLost)) {
            // The process dies before it can repeat the write, so the write is missing.
            life.disk.crash(dice.roll(2) == 0);
        } else if crash && fault.is_none() {
            // The process dies before the disk has synced. The write may be there or not.
            let keep_unsynced = dice.roll(2) == 0;
            life.disk.apply(&in_memory).unwrap();
            life.disk.crash(keep_unsynced);
            if keep_unsynced {
                life.stores[1].write(&in_redb).unwrap();
                life.stores[2].write(&in_redis).unwrap();
                life.stores[3].write(&in_both).unwrap();
                model = next;
            }
        } else {
            life.stores[0].write(&in_memory).unwrap();
            life.stores[1].write(&in_redb).unwrap();
            life.stores[2].write(&in_redis).unwrap();
            life.stores[3].write(&in_both).unwrap();
            model = next;
        }
        if crash {
            life = life.restart_and_compare(&model);
        }
    }
    let life = life.restart_and_compare(&model);
    life.fixtures.2.in_redis().get(1).map_or(0, |first| first - 1)
}

#[test]
fn r13_every_store_recovers_the_state_of_the_model_after_random_writes_and_crashes() {
    match std::env::var("STORE_SEED") {
        Ok(seed) => drop(run(seed.parse().unwrap(), 120)),
        Err(_) => {
            // Run the lives in parallel: they mostly wait for their disks.
            let run_three = |first: u64| move || [0, 4, 8].map(|further| run(first + further, 120));
            let moved = std::thread::scope(|scope| {
                let threads = [0, 1, 2, 3].map(|first| scope.spawn(run_three(first)));
                threads.map(|thread| thread.join().unwrap())
            });
            assert!(moved.as_flattened().iter().all(|moved| *moved > 0), "{moved:?}");
        }
    }
}
