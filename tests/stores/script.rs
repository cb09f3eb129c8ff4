//! A fixed script of writes with all kinds of records, and a simple model of the state that records lead to.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxos_banking::client::Refusal;
use paxos_banking::effect::{Record, Slot};
use paxos_banking::ledger::{
    Action, Bank, Block, Change, Checkpoint, Extras, Genesis, Grounds, LEVEL_NEWEST, Memory, Operation, RefusedRequest,
    Run, SettledAt,
};
use paxos_banking::store::record::Peer;
use paxos_banking::store::{RecoverOptions, Recovered, Store, StoreError, recover};
use paxos_banking::types::{AccountId, Amount, Ballot, Height, Incarnation, NodeId, Seq, TransferId};

pub const INCARNATION: Incarnation = Incarnation(0xabcd);

/// The model forgets no id by itself, so no test may fill the memory, however many writes it makes before a kill.
pub const IDS_MAX: usize = 1_000_000;

pub fn node(name: &str) -> NodeId {
    name.parse().unwrap()
}

pub fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

pub fn ballot(round: u64, name: &str) -> Ballot {
    Ballot { round, node: node(name) }
}

pub fn genesis() -> Genesis {
    Genesis::with_equal_openings(["A", "B", "C"].map(node), Amount::new(1_000_000)).unwrap()
}

pub fn options() -> RecoverOptions {
    RecoverOptions {
        me: node("A"),
        genesis: genesis(),
        token: 77,
        incarnation: INCARNATION,
        ids_remembered_max: IDS_MAX,
    }
}

pub fn transfer(id: u128, from: &str, to: &str) -> Operation {
    let action = Action::Transfer { from: account(from), to: account(to), amount: Amount::new(5) };
    Operation { id: id.into(), action }
}

pub fn refusal(id: u128, from: &str) -> RefusedRequest {
    let grounds = Grounds::new(Refusal::UnknownAccount { account: account("nobody@C") }, Height(0));
    let action = Action::Transfer { from: account(from), to: account("nobody@C"), amount: Amount::new(9) };
    RefusedRequest { id: id.into(), action, from_hold: None, grounds }
}

/// Creates the next block of `bank`.
pub fn block(bank: &Bank, runs: &[(&str, &[Operation])]) -> Arc<Block> {
    let runs = runs.iter().filter(|(_, operations)| !operations.is_empty()).map(|(origin, operations)| {
        let origin = node(origin);
        Run { origin, first: bank.watermark(origin).next(), operations: operations.to_vec() }
    });
    Arc::new(Block::new(bank.height().next(), bank.tip(), bank.state(), runs.collect()).unwrap())
}

/// Creates the block that raises the format level of the chain.
pub fn raise(bank: &Bank) -> Arc<Block> {
    let change = Change::Level(LEVEL_NEWEST);
    Arc::new(Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap())
}

/// The recovered state of a node, in a comparable form.
#[derive(Debug, PartialEq)]
pub struct State {
    pub admitted: bool,
    pub promise: Option<Ballot>,
    pub slot: Option<Slot>,
    pub peers: BTreeMap<NodeId, Peer>,
    pub bank: Bank,
    pub log: Vec<Operation>,
    pub extras: Extras,
    pub memory: Memory,
    pub settled_at: SettledAt,
}

impl State {
    pub fn of(recovered: &Recovered) -> Self {
        let home = recovered.home.clone();
        Self {
            admitted: recovered.admitted,
            promise: recovered.promise,
            slot: recovered.slot.clone(),
            peers: recovered.peers.clone(),
            bank: home.bank,
            log: home.log,
            extras: recovered.extras.clone(),
            memory: home.memory,
            settled_at: home.settled_at,
        }
    }
}

pub fn state(store: &mut dyn Store) -> Result<State, StoreError> {
    recover(store, &options()).map(|recovered| State::of(&recovered))
}

/// A simple model that applies records one by one, regardless of their grouping into writes.
#[derive(Clone)]
pub struct Model {
    pub bank: Bank,
    pub entries: Vec<Operation>,
    /// The metadata of the entries.
    pub extras: Extras,
    /// The first entry of the last record, if that record appended entries in the current write.
    pub appended: Option<Seq>,
    pub promise: Option<Ballot>,
    pub slot: Option<Slot>,
    pub refusals: BTreeMap<u64, Vec<RefusedRequest>>,
    pub refused_next: u64,
    settled: Vec<(Seq, Height)>,
    admitted: bool,
    peers: BTreeMap<NodeId, Peer>,
    /// The id up to which requests are forgotten, by account.
    horizons: BTreeMap<Option<AccountId>, TransferId>,
}

impl Model {
    pub fn new() -> Self {
        Self {
            bank: Bank::new(&genesis()),
            entries: Vec::new(),
            extras: Extras::default(),
            appended: None,
            promise: None,
            slot: None,
            refusals: BTreeMap::new(),
            refused_next: 1,
            settled: Vec::new(),
            admitted: false,
            peers: BTreeMap::new(),
            horizons: BTreeMap::new(),
        }
    }

    /// Returns the number of A's settled entries.
    pub fn watermark(&self) -> usize {
        usize::try_from(self.bank.watermark(node("A")).0).unwrap()
    }

    pub fn unsettled(&self) -> &[Operation] {
        &self.entries[self.watermark()..]
    }

    /// Begins a new write. Metadata has to be in the same write as its entries.
    pub fn begin_write(&mut self) {
        self.appended = None;
    }

    pub fn apply(&mut self, record: &Record) {
        self.appended = None;
        match record {
            Record::Log { first, operations } => {
                self.entries.extend(operations);
                self.appended = Some(*first);
            }
            Record::Extras { first, extras } => {
                let before = usize::try_from(first.0 - 1).unwrap();
                self.extras.append(before, self.entries.len() - before, extras.clone());
            }
            Record::Block(block) => {
                self.bank.advance(self.bank.check(block).unwrap());
                if block.run_of(node("A")).is_some() {
                    self.settled.push((self.bank.watermark(node("A")), block.height()));
                }
                self.slot.take_if(|slot| slot.block.height() <= block.height());
            }
            Record::Promise(ballot) => self.promise = self.promise.max(Some(*ballot)),
            Record::Accepted(slot) => {
                self.promise = self.promise.max(Some(slot.ballot));
                if slot.block.height() > self.bank.height() {
                    self.slot = Some(slot.clone());
                }
            }
            Record::Refused { number, refusals } => {
                self.refusals.insert(*number, refusals.clone());
                self.refused_next = number + 1;
            }
            Record::RefusedTrim { first_live } => self.refusals.retain(|number, _| number >= first_live),
            Record::Horizon { owner, id } => {
                let horizon = self.horizons.entry(*owner).or_insert(*id);
                *horizon = (*horizon).max(*id);
            }
            Record::Peer { node, incarnation, newest } => {
                self.peers.insert(*node, Peer { incarnation: *incarnation, newest: *newest });
            }
            Record::Admitted => self.admitted = true,
            // A checkpoint does not change the recovered state.
            Record::Checkpoint { .. } => {}
        }
    }

    /// Creates the next block from the first `own` unsettled entries of A, and from entries of B.
    pub fn block(&self, own: usize, of_b: &[Operation]) -> Arc<Block> {
        let plain = block(&self.bank, &[("A", &self.unsettled()[..own]), ("B", of_b)]);
        let watermark = self.watermark();
        let extras_of = |run: &Run| match run.origin == node("A") {
            true => self.extras.of(Seq(1), watermark..watermark + own),
            false => Extras::default(),
        };
        let (runs, extras) = (plain.runs().to_vec(), plain.runs().iter().map(extras_of).collect());
        Arc::new(Block::with_extras(plain.height(), plain.parent(), plain.state(), runs, extras).unwrap())
    }

    /// Creates a checkpoint in parts of at most `rows_max` rows. Entries after `seq` are left to the blocks.
    pub fn checkpoint(&self, seq: Seq, rows_max: usize) -> Record {
        let State { bank, memory, settled_at, .. } = self.state();
        let pieces = Checkpoint::pieces(&bank, &memory, &settled_at, settled_at.last_up_to(seq), rows_max);
        Record::Checkpoint { pieces, complete: true }
    }

    /// Returns the state that a restart must recover.
    pub fn state(&self) -> State {
        let mut memory = Memory::new(IDS_MAX);
        for (owner, id) in &self.horizons {
            memory.raise_horizon(*owner, *id);
        }
        for (index, operation) in self.entries[..self.watermark()].iter().enumerate() {
            if self.horizons.get(&Some(operation.account())).is_none_or(|horizon| operation.id > *horizon) {
                let seq = Seq(index as u64 + 1);
                memory.settled(self.bank.balances(), (operation, self.extras.details(seq)), seq);
            }
        }
        for (number, refusals) in &self.refusals {
            memory.load_record(*number, refusals, |account| self.bank.balance(account).is_some());
        }
        memory.continue_records_at(self.refused_next);
        State {
            admitted: self.admitted,
            promise: self.promise,
            slot: self.slot.clone(),
            peers: self.peers.clone(),
            bank: self.bank.clone(),
            log: self.unsettled().to_vec(),
            extras: self.extras.of(Seq(1), self.watermark()..self.entries.len()),
            memory,
            settled_at: self.settled.iter().copied().collect(),
        }
    }
}

/// Builds a script record by record. Each record can depend on earlier ones.
struct ScriptBuilder {
    model: Model,
    steps: Vec<Vec<Record>>,
}

impl ScriptBuilder {
    fn write(&mut self, records: Vec<Record>) {
        for record in &records {
            self.model.apply(record);
        }
        self.steps.push(records);
    }

    fn log(&self, operations: &[Operation]) -> Record {
        Record::Log { first: Seq(self.model.entries.len() as u64 + 1), operations: operations.to_vec() }
    }

    /// Creates the next block from the first `own` unsettled entries, and from a transfer of B.
    fn block(&self, own: usize, id_from_b: u128) -> Arc<Block> {
        let from_b = [transfer(id_from_b, "B", "A")];
        block(&self.model.bank, &[("A", &self.model.unsettled()[..own]), ("B", &from_b)])
    }
}

/// Returns a sequence of writes with all kinds of records. After it no stream is empty, the log has several records,
/// the chain several blocks, and there is a vote.
pub fn script() -> Vec<Vec<Record>> {
    let mut builder = ScriptBuilder { model: Model::new(), steps: Vec::new() };
    let open = Operation { id: 3.into(), action: Action::Open { account: account("alice@A") } };
    let peer =
        |name: &str, incarnation| Record::Peer { node: node(name), incarnation: Incarnation(incarnation), newest: 5 };
    builder.write(vec![peer("B", 11), peer("C", 12)]);
    builder.write(vec![Record::Admitted]);
    builder.write(vec![builder.log(&[transfer(1, "A", "B"), transfer(2, "A", "C"), open])]);
    builder.write(vec![Record::Promise(ballot(1, "B"))]);
    let straddled = builder.block(2, 100);
    builder.write(vec![Record::Accepted(Slot { ballot: ballot(1, "B"), block: straddled.clone() })]);
    builder.write(vec![Record::Block(straddled)]);
    // Leave all blocks out of the checkpoints, so that a start reads each record.
    builder.write(vec![builder.model.checkpoint(Seq(0), 100)]);
    builder.write(vec![
        builder.log(&[transfer(4, "A", "B")]),
        Record::Refused { number: 1, refusals: vec![refusal(20, "A"), refusal(21, "ghost@A")] },
    ]);
    let second = builder.block(2, 101);
    builder.write(vec![Record::Accepted(Slot { ballot: ballot(3, "C"), block: second.clone() })]);
    builder.write(vec![Record::Block(second), builder.log(&[transfer(5, "A", "alice@A")])]);
    builder.write(vec![builder.model.checkpoint(Seq(0), 100)]);
    builder.write(vec![
        Record::Refused { number: 2, refusals: vec![refusal(22, "A")] },
        Record::Horizon { owner: None, id: 21.into() },
        Record::Horizon { owner: Some(account("A")), id: 1.into() },
        Record::RefusedTrim { first_live: 2 },
    ]);
    let third = builder.block(1, 102);
    builder.write(vec![Record::Block(third)]);
    builder
        .write(vec![Record::Promise(ballot(2, "A")), Record::Refused { number: 3, refusals: vec![refusal(23, "A")] }]);
    builder.write(vec![builder.log(&[transfer(6, "A", "B"), transfer(7, "alice@A", "B")])]);
    builder.write(vec![builder.log(&[transfer(8, "A", "B")])]);
    let fourth = builder.block(3, 103);
    builder.write(vec![
        Record::Accepted(Slot { ballot: ballot(5, "A"), block: fourth }),
        Record::Horizon { owner: Some(account("alice@A")), id: 2.into() },
        builder.log(&[transfer(9, "A", "C")]),
    ]);
    builder.steps
}

/// Runs the script in one process.
pub fn run_script(store: &mut dyn Store) {
    let mut journal = recover(store, &options()).unwrap().journal;
    for records in script() {
        store.write(&journal.write(records)).unwrap();
    }
}

/// Returns the state after the whole script.
pub fn end_of_script() -> State {
    let mut model = Model::new();
    for record in script().iter().flatten() {
        model.apply(record);
    }
    model.state()
}
