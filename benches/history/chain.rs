//! Turns entries into blocks, and appends these to a store.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxos_banking::effect::Record;
use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Action, Bank, Block, Change, Details, Extras, HomeLimits, Operation, Run};
use paxos_banking::store::{Journal, RecoverOptions, Store, audit, recover};
use paxos_banking::types::{Hasher, NodeId, Seq, TransferId};

use crate::Result;

const BLOCKS_IN_A_WRITE: usize = 4_096;

pub struct ChainWriter {
    store: Box<dyn Store>,
    journal: Journal,
    /// The records of the next write.
    records: Vec<Record>,
    /// The entries of the next block, by their home.
    unsettled: BTreeMap<NodeId, (Run, Extras)>,
    pub voter: NodeId,
    pub bank: Bank,
    pub entropy: Entropy,
    /// The time of the next entry.
    pub now_ms: u64,
}

impl ChainWriter {
    pub fn open(mut store: Box<dyn Store>, now_ms: u64) -> Result<Self> {
        let content = audit(store.as_mut())?;
        let options = RecoverOptions {
            me: content.node,
            genesis: content.genesis,
            token: 1,
            incarnation: content.incarnation,
            ids_remembered_max: HomeLimits::default().ids_remembered_max,
        };
        let recovered = recover(store.as_mut(), &options)?;
        Ok(Self {
            store,
            journal: recovered.journal,
            records: Vec::new(),
            unsettled: BTreeMap::new(),
            voter: content.node,
            bank: recovered.home.bank,
            entropy: Entropy::from_seed(1),
            now_ms,
        })
    }

    /// Approves the request of a client, and returns its id.
    pub fn approve(&mut self, action: Action, details: Details) -> TransferId {
        let id = TransferId::from_parts(self.now_ms, self.entropy.wide());
        self.append(action, details, |_, _| id);
        id
    }

    /// Approves an entry that a home makes without a request. Nodes recognize these by their ids (S9).
    pub fn approve_own(&mut self, action: Action, details: Details) {
        let now_ms = self.now_ms;
        self.append(action, details, |home, seq| {
            let hash = Hasher::new("paxbank gift").text(home.as_str()).number(seq.0).finish();
            let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
            TransferId::from_parts(now_ms, random)
        });
    }

    fn append(&mut self, action: Action, details: Details, id_of: impl FnOnce(NodeId, Seq) -> TransferId) {
        let origin = action.triplet().0.home();
        let (run, extras) = self.unsettled.entry(origin).or_insert_with(|| {
            (Run { origin, first: self.bank.watermark(origin).next(), operations: Vec::new() }, Extras::default())
        });
        let seq = run.first.plus(run.operations.len() as u64);
        extras.push(run.operations.len(), 1, self.now_ms);
        extras.put(seq, details);
        run.operations.push(Operation { id: id_of(origin, seq), action });
    }

    /// Makes a block of the unsettled entries, if there are any.
    pub fn settle(&mut self) -> Result<()> {
        if let Some((own, _)) = self.unsettled.get(&self.voter) {
            // A store takes only those entries of its own node that its log has.
            self.records.push(Record::Log { first: own.first, operations: own.operations.clone() });
        }
        let (runs, extras): (Vec<_>, Vec<_>) = std::mem::take(&mut self.unsettled).into_values().unzip();
        if runs.is_empty() {
            return Ok(());
        }
        self.add(Block::with_extras(self.bank.height().next(), self.bank.tip(), self.bank.state(), runs, extras)?)
    }

    pub fn change(&mut self, change: Change) -> Result<()> {
        self.add(Block::of_change(self.bank.height().next(), self.bank.tip(), self.bank.state(), change)?)
    }

    fn add(&mut self, block: Block) -> Result<()> {
        self.bank.advance(self.bank.check(&block)?);
        self.records.push(Record::Block(Arc::new(block)));
        if self.records.len() >= BLOCKS_IN_A_WRITE { self.write() } else { Ok(()) }
    }

    /// Makes all blocks durable.
    pub fn write(&mut self) -> Result<()> {
        self.store.write(&self.journal.write(std::mem::take(&mut self.records)))?;
        while self.store.tidy()? {}
        Ok(())
    }
}
