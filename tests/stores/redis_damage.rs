//! Damages the files of a stopped Redis: cuts its log at any place, flips bits, zeroes sectors, and restores older
//! copies of one file or of all. Redis itself drops an incomplete end of its log, so a store may lose writes. Then it
//! must have exactly the state after an earlier write, which its peers detect (R13). `REDIS_DAMAGES` sets the number of
//! damages, and `REDIS_SEED` replays one.

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::Path;

use paxos_banking::effect::Record;
use paxos_banking::entropy::Entropy;
use paxos_banking::store::{Journal, RedisStore, Store, StoreError, audit, recover};
use paxos_banking::types::Seq;

use crate::redis_fixture::RedisFixture;
use crate::script::*;

/// The write after which the log is rewritten, so that it has a base file. After write `KILLED_AFTER` the server is
/// killed and restarted, and the node that comes back rewrites the log again.
const REWRITTEN_AFTER: usize = 7;
const KILLED_AFTER: usize = 11;
const SECTOR: usize = 512;

/// The files of a log by name.
type Files = BTreeMap<String, Vec<u8>>;

fn read(directory: &Path) -> Files {
    let entries = std::fs::read_dir(directory).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), std::fs::read(entry.path()).unwrap())).collect()
}

fn put(directory: &Path, files: &Files) {
    std::fs::remove_dir_all(directory).unwrap();
    std::fs::create_dir(directory).unwrap();
    for (name, bytes) in files {
        std::fs::write(directory.join(name), bytes).unwrap();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    Cut,
    Flip,
    Zeroes,
    OlderFile,
    OlderLog,
}

/// Results of a start after damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    /// Redis refuses to start.
    NotStarted,
    /// The start of the node names the damage, and so does `paxbank check`.
    Named,
    /// The state is unchanged, and the next write names the damage.
    NamedByWrite,
    /// The store has the state after this write.
    As(usize),
    /// The store is empty. Peers recognize the lost store by its incarnation, the identity of a store.
    New,
}

/// A store in a Redis, with the server's files and the recoverable state after each write.
struct History {
    fixture: RedisFixture,
    copies: Vec<Files>,
    states: Vec<State>,
}

impl History {
    fn new() -> Self {
        let fixture = RedisFixture::new();
        let mut history = Self { fixture, copies: Vec::new(), states: Vec::new() };
        let mut model = Model::new();
        let (mut store, mut journal) = history.start();
        // The node makes a restarted server rewrite its log. Redis cannot do two rewrites at once.
        history.wait_for_first_rewrite();
        history.take_snapshot(&model);
        for (number, records) in script().into_iter().enumerate() {
            store.write(&journal.write(records.clone())).unwrap();
            for record in &records {
                model.apply(record);
            }
            history.take_snapshot(&model);
            match number {
                REWRITTEN_AFTER => {
                    history.fixture.server.begin_rewrite();
                    history.wait_for_new_log();
                }
                KILLED_AFTER => {
                    history.fixture.server.kill();
                    history.fixture.server.restart();
                    (store, journal) = history.start();
                    history.wait_for_new_log();
                }
                _ => {}
            }
        }
        history
    }

    fn start(&self) -> (impl Store + use<>, Journal) {
        let mut store = self.fixture.redis();
        let journal = recover(&mut store, &options()).unwrap().journal;
        (store, journal)
    }

    fn take_snapshot(&mut self, model: &Model) {
        self.states.push(model.state());
        self.copies.push(read(&self.fixture.server.log_directory()));
    }

    fn wait_for_first_rewrite(&self) {
        let over = ["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0", "aof_last_bgrewrite_status:ok"];
        let is_over = |info: String| {
            !info.contains("aof_last_rewrite_time_sec:-1") && over.iter().all(|state| info.contains(state))
        };
        while !is_over(self.fixture.server.cli(&["INFO", "persistence"])) {
            std::thread::yield_now();
        }
    }

    fn wait_for_new_log(&self) {
        let before: Vec<_> = self.copies[self.copies.len() - 1].keys().collect();
        let is_rewritten = || {
            let entries = std::fs::read_dir(self.fixture.server.log_directory()).unwrap();
            let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
            // Only the manifest keeps its name. The old files are deleted last.
            names.len() == 3 && names.iter().filter(|name| before.contains(name)).count() == 1
        };
        while !is_rewritten() {
            std::thread::yield_now();
        }
    }

    fn last(&self) -> usize {
        self.states.len() - 1
    }

    /// Returns the number of the last write with this state. A checkpoint does not change the state.
    fn number_of(&self, state: &State) -> usize {
        let number = self.states.iter().rposition(|known| known == state);
        number.unwrap_or_else(|| panic!("a state that never was: {state:#?}"))
    }

    /// Returns the name and the length of the file to which the server appends.
    fn tail(&self) -> (String, usize) {
        let files = &self.copies[self.last()];
        let (name, bytes) = files.iter().find(|(name, _)| name.ends_with(".incr.aof")).unwrap();
        (name.clone(), bytes.len())
    }

    /// Returns the last write that is complete if the file is cut to `length`.
    fn last_complete_write(&self, length: usize) -> usize {
        let (name, _) = self.tail();
        let fits = |files: &Files| files.get(&name).is_some_and(|bytes| bytes.len() <= length);
        // The writes in the base file do not depend on the end of the log.
        self.copies.iter().rposition(fits).unwrap_or(0).max(KILLED_AFTER + 1)
    }

    /// Damages the files at random. Returns the kind of damage, the damaged files, and the expected state if there is
    /// only one.
    fn damage(&self, entropy: &mut Entropy) -> (Damage, Files, Option<usize>) {
        let mut below = |bound: usize| usize::try_from(entropy.below(bound as u64)).unwrap();
        let mut files = self.copies[self.last()].clone();
        let any = files.keys().nth(below(files.len())).unwrap().clone();
        let (tail, length) = self.tail();
        match below(10) {
            0..3 => {
                let mut at = below(length);
                if below(2) == 0 {
                    // Cut at the end of a command.
                    at = files[&tail][..at].windows(3).rposition(|bytes| bytes == b"\r\n*").map_or(0, |end| end + 2);
                }
                files.get_mut(&tail).unwrap().truncate(at);
                (Damage::Cut, files, Some(self.last_complete_write(at)))
            }
            3..7 => {
                // The appended file is larger than the others, and has no checksum.
                let bytes = files.get_mut(if below(3) == 0 { &any } else { &tail }).unwrap();
                let at = below(bytes.len());
                bytes[at] ^= 1 << below(8);
                (Damage::Flip, files, None)
            }
            7 => {
                let bytes = files.get_mut(&any).unwrap();
                let from = below(bytes.len()) / SECTOR * SECTOR;
                let to = bytes.len().min(from + SECTOR);
                bytes[from..to].fill(0);
                (Damage::Zeroes, files, None)
            }
            8 => {
                let older = &self.copies[below(self.last())];
                if let Some(bytes) = older.get(&any) {
                    files.insert(any, bytes.clone());
                }
                (Damage::OlderFile, files, None)
            }
            _ => {
                let number = below(self.last());
                (Damage::OlderLog, self.copies[number].clone(), Some(number))
            }
        }
    }

    /// Starts a server and a node on these files, and returns the result.
    fn fate(&self, files: &Files) -> Fate {
        let server = &self.fixture.server;
        server.kill();
        put(&server.log_directory(), files);
        if !server.starts() {
            return Fate::NotStarted;
        }
        let mut store = self.fixture.redis();
        let audited = audit(&mut store);
        let recovered = match recover(&mut store, &options()) {
            Ok(recovered) => recovered,
            Err(StoreError::Corrupt { .. }) => {
                assert_matches!(audited, Err(StoreError::Corrupt { .. }), "a check finds it, too: {audited:?}");
                return Fate::Named;
            }
            Err(other) => panic!("{other}"),
        };
        let found = State::of(&recovered);
        if recovered.fresh {
            return Fate::New;
        }
        assert!(audited.is_ok(), "a check finds what no start does: {audited:?}");
        let number = self.number_of(&found);
        let mut journal = recovered.journal;
        let first = Seq(journal.head().log_last.0 + 1);
        let write = journal.write(vec![Record::Log { first, operations: vec![transfer(99, "A", "B")] }]);
        match store.write(&write) {
            Ok(()) => Fate::As(number),
            Err(StoreError::Conflict { .. }) => Fate::NamedByWrite,
            Err(other) => panic!("{other}"),
        }
    }
}

fn number_from(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[test]
fn r13_damage_of_the_files_of_a_redis_is_reported_or_gives_an_earlier_state() {
    let (seed, damages) = match number_from("REDIS_SEED") {
        Some(seed) => (seed, 1),
        None => (0, number_from("REDIS_DAMAGES").unwrap_or(60)),
    };
    let history = History::new();
    assert_eq!(history.fate(&history.copies[history.last()]), Fate::As(history.last()), "without damage");
    let mut tally: BTreeMap<(Damage, &str), u64> = BTreeMap::new();
    for seed in seed..seed + damages {
        let (damage, files, expected) = history.damage(&mut Entropy::from_seed(seed));
        println!("REDIS_SEED={seed}: {damage:?}");
        let fate = history.fate(&files);
        if let Some(number) = expected {
            assert_eq!(fate, Fate::As(history.number_of(&history.states[number])), "REDIS_SEED={seed}: {damage:?}");
        }
        let shown = match fate {
            Fate::NotStarted => "Redis does not start",
            Fate::Named => "named by the start",
            Fate::NamedByWrite => "named by the next write",
            Fate::As(number) if number == history.last() => "as written",
            // The result is the same as after a kill during the last write.
            Fate::As(number) if number + 1 == history.last() && damage == Damage::Cut => "as acknowledged",
            Fate::As(_) => "went back",
            Fate::New => "empty",
        };
        *tally.entry((damage, shown)).or_default() += 1;
    }
    for ((damage, fate), count) in &tally {
        println!("{damage:?}: {count} {fate}");
    }
    if damages >= 50 {
        let has_occurred = |wanted| tally.keys().any(|(_, fate)| *fate == wanted);
        let all = ["Redis does not start", "named by the start", "as written", "went back"];
        for fate in all {
            assert!(has_occurred(fate), "no damage was met of which this is the fate: {fate}");
        }
    }
}

#[test]
fn a_truncated_write_is_not_partly_applied_at_a_later_start() {
    let history = History { fixture: RedisFixture::new(), copies: Vec::new(), states: Vec::new() };
    let server = &history.fixture.server;
    let approved = |journal: &mut Journal, seq, id| {
        journal.write(vec![Record::Log { first: Seq(seq), operations: vec![transfer(id, "A", "B")] }])
    };
    let (mut store, mut journal) = history.start();
    history.wait_for_first_rewrite();
    store.write(&approved(&mut journal, 1, 1)).unwrap();
    let before = read(&server.log_directory());
    store.write(&approved(&mut journal, 2, 2)).unwrap();
    let after = read(&server.log_directory());
    // An earlier file may still be there.
    let (tail, bytes) = after.iter().rfind(|(name, _)| name.ends_with(".incr.aof")).unwrap();
    let ends = bytes.windows(3).enumerate().filter(|(at, three)| *at > before[tail].len() && *three == b"\r\n*");
    let ends: Vec<usize> = ends.map(|(at, _)| at + 2).collect();
    assert!(ends.len() > 3, "a write is several commands");
    for end in ends {
        server.kill();
        let mut cut = after.clone();
        // Keep a part of the next command.
        cut.get_mut(tail).unwrap().truncate(end + 3);
        put(&server.log_directory(), &cut);
        server.restart();
        let (mut store, mut journal) = history.start();
        store.write(&approved(&mut journal, 2, 3)).unwrap();
        server.kill();
        server.restart();
        let found = recover(&mut history.fixture.redis(), &options()).unwrap();
        assert_eq!(State::of(&found).log, [transfer(1, "A", "B"), transfer(3, "A", "B")], "cut at {end}");
    }
}

#[test]
fn a_node_writes_nothing_before_its_server_has_begun_another_log() {
    let fixture = RedisFixture::new();
    recover(&mut fixture.redis(), &options()).unwrap();
    fixture.server.kill();
    fixture.server.restart();
    // A snapshot has to end first, and takes ten seconds for each key.
    fixture.server.cli(&["CONFIG", "SET", "rdb-key-save-delay", "10000000"]);
    fixture.server.cli(&["BGSAVE"]);
    let open = || RedisStore::open(fixture.server.address_unix().parse().unwrap(), node("A"));
    for _ in 0..2 {
        let error = open().err().unwrap();
        assert!(error.to_string().contains("another background write") && error.may_be_retried(), "{error}");
    }
    RedisStore::look(&fixture.server.address_unix().parse().unwrap(), node("A")).unwrap();
    // The snapshot ends when the keys are gone.
    fixture.server.flush_all();
    while open().is_err() {
        std::thread::yield_now();
    }
}
