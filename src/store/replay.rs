//! Computes the state after a stored chain.
//!
//! A starting node begins at its last *checkpoint*, a saved state of the bank. An audit begins at the genesis, and
//! compares its result with the checkpoint.
//!
//! The replay also fills the node's [`Memory`]: the ids of its recent entries, by which it recognizes a repeated
//! request. For these ids a start reads the checkpoint's *tail*: some blocks below the checkpoint's height.

use std::collections::BTreeMap;

use super::journal::{Head, Saved};
use super::record::{self, Kind};
use super::recover::{RecoverOptions, decode_block, for_each_record, untrimmed_error};
use super::{Store, StoreError, Stream, field};
use crate::ledger::{
    AccountsBuilder, Bank, Block, Checkpoint, CheckpointAt, Extras, Genesis, LOOKUP_BATCH, Memory, Progress, Run,
    SettledAt,
};
use crate::types::{AccountId, Hash, Height, NodeId, Seq, TransferId};

/// State after the last block of a chain.
pub(super) struct Replayed {
    pub(super) bank: Bank,
    pub(super) settled_at: SettledAt,
    /// Number of entries in the chain at the checkpoint.
    pub(super) saved: u64,
    /// Position of the first block that was read.
    pub(super) read_from: Progress,
    /// Size of the blocks that were read.
    pub(super) read_bytes: usize,
}

/// Horizons that a replay has raised. An account's horizon is its largest forgotten transfer id.
type RaisedHorizons = BTreeMap<Option<AccountId>, TransferId>;

/// A decoded checkpoint.
struct StoredCheckpoint {
    /// The number of its first piece.
    first: u64,
    /// The rows except the balances, which are in `bank`.
    checkpoint: Checkpoint,
    bank: Bank,
}

/// A replay in progress.
pub(super) struct ChainReplay<'a> {
    me: NodeId,
    bank: Bank,
    settled_at: SettledAt,
    memory: &'a mut Memory,
    /// The checkpoint that a replay from the genesis has to compare.
    stored: Option<StoredCheckpoint>,
    /// The height of the checkpoint that the replay began with. Blocks up to it do not change balances. They only show
    /// which entries this node has settled.
    checkpoint_height: Height,
    /// Number of entries in the chain at the checkpoint.
    saved: u64,
    /// Entries of this node up to this position are already in its memory.
    read_from: Progress,
    /// The next block to read.
    next: Height,
    /// The hash of the previous block, if that was read.
    parent: Option<Hash>,
}

impl<'a> ChainReplay<'a> {
    /// Begins at the last checkpoint, or at the genesis if there is none.
    pub(super) fn from_checkpoint(
        store: &mut dyn Store,
        start: &RecoverOptions,
        head: &Head,
        memory: &'a mut Memory,
    ) -> Result<Self, StoreError> {
        let mut replay = Self::from_genesis(store, start, head, memory)?;
        let Some(StoredCheckpoint { mut checkpoint, bank, .. }) = replay.stored.take() else { return Ok(replay) };
        // The bank has the ends, so they need not be sorted.
        checkpoint.ends = Vec::new();
        checkpoint.tidy(replay.memory);
        for (seq, operation) in &checkpoint.approvals {
            replay.memory.approved(bank.balances(), operation, *seq);
            if let Ok(place) = checkpoint.ended_holds.binary_search_by_key(seq, |(seq, _)| *seq) {
                replay.memory.approved_out_of(bank.balances(), operation, checkpoint.ended_holds[place].1);
            }
        }
        replay.memory.set_holds_unknown_up_to(checkpoint.at.holds_unknown_up_to());
        replay.settled_at = checkpoint.settled_at();
        replay.checkpoint_height = bank.height();
        let CheckpointAt { tail, tail_seq, .. } = checkpoint.at;
        replay.read_from = Progress { height: tail, own: tail_seq, entries: bank.entries() };
        // Always read the block at the checkpoint's height, to compare its hash.
        replay.next = checkpoint.at.tail.next().min(bank.height()).max(Height(1));
        replay.parent = None;
        replay.bank = bank;
        Ok(replay)
    }

    /// Begins at the genesis. The replay later compares its state with the checkpoint.
    pub(super) fn from_genesis(
        store: &mut dyn Store,
        start: &RecoverOptions,
        head: &Head,
        memory: &'a mut Memory,
    ) -> Result<Self, StoreError> {
        check_genesis(store, &start.genesis)?;
        let stored = load_checkpoint(store, head, &start.genesis)?;
        let bank = Bank::new(&start.genesis);
        Ok(Self {
            me: start.me,
            parent: Some(bank.tip()),
            bank,
            settled_at: SettledAt::default(),
            memory,
            saved: stored.as_ref().map_or(0, |stored| stored.bank.entries()),
            stored,
            checkpoint_height: Height(0),
            read_from: Progress::default(),
            next: Height(1),
        })
    }

    /// Reads all remaining blocks. Adds horizons that rise during the replay to `raised`.
    pub(super) fn run(
        mut self,
        store: &mut dyn Store,
        head: &Head,
        raised: &mut RaisedHorizons,
    ) -> Result<Replayed, StoreError> {
        let mut read_bytes = 0_usize;
        for_each_record(store, Stream::Chain, self.next.0, |id, bytes| {
            read_bytes = read_bytes.saturating_add(bytes.len());
            if id != self.next.0 {
                return Err(StoreError::missing(Stream::Chain.key(self.next.0)));
            }
            if id > head.height.0 {
                let what = format!("the head record lists blocks only up to {}", head.height);
                return Err(StoreError::corrupt(Stream::Chain.key(id), what));
            }
            self.replay_block(&decode_block(id, bytes)?, raised)
        })?;

        // The chain must end exactly where the head record says, or the store has lost data (R13).
        if self.next != head.height.next() {
            return Err(StoreError::missing(Stream::Chain.key(self.next.0)));
        }
        if self.bank.tip() != head.tip {
            let what = "it does not match the tip in the head record";
            return Err(StoreError::corrupt(Stream::Chain.key(head.height.0), what));
        }
        if self.bank.level() != head.level {
            let what = format!("it has the format level {}, but the chain has {}", head.level, self.bank.level());
            return Err(StoreError::corrupt(field::HEAD, what));
        }
        if self.bank.watermark(self.me).next() != head.log_first {
            let what =
                format!("it gives {} as the first unsettled entry, which does not match the chain", head.log_first);
            return Err(StoreError::corrupt(field::HEAD, what));
        }

        let Self { bank, settled_at, saved, read_from, .. } = self;
        Ok(Replayed { bank, settled_at, saved, read_from, read_bytes })
    }

    fn replay_block(&mut self, block: &Block, raised: &mut RaisedHorizons) -> Result<(), StoreError> {
        let height = block.height();
        let fault = |what: String| StoreError::corrupt(Stream::Chain.key(height.0), what);

        // The checkpoint already includes the blocks up to its height, so those are only checked, and not applied.
        if height > self.checkpoint_height {
            let delta = self.bank.check(block);
            let delta = delta.map_err(|what| fault(format!("it does not follow the preceding chain: {what}")))?;
            self.bank.advance(delta);
        } else if self.parent.is_some_and(|parent| parent != block.parent()) {
            return Err(fault("it does not follow the previous block".to_owned()));
        } else if height == self.checkpoint_height && block.hash() != self.bank.tip() {
            return Err(fault("it does not match the block in the checkpoint".to_owned()));
        } else if height > self.read_from.height {
            // A block of the tail: `read_from` must count only the entries before it.
            let entries = &mut self.read_from.entries;
            *entries = entries.saturating_sub(block.entry_count() as u64);
        }
        self.bank.learn_ids(block);
        self.parent = Some(block.hash());
        self.next = height.next();

        if let Some(run) = block.run_of(self.me).filter(|run| run.first > self.read_from.own) {
            // Above the checkpoint, `Bank::check` has verified this.
            let last = run.last();
            if last > self.bank.watermark(self.me) {
                let what = format!("it contains entry {last} of this node, which the checkpoint does not include");
                return Err(fault(what));
            }
            self.remember(run, block.extras_of(self.me), raised);
            self.settled_at.note(last, height);
        }

        match &self.stored {
            Some(stored) if height > self.checkpoint_height && height == stored.bank.height() => self.compare(stored),
            _ => Ok(()),
        }
    }

    /// Adds this node's settled entries to its memory of transfer ids, and forgets the oldest ids if that is full.
    fn remember(&mut self, own: &Run, extras: &Extras, raised: &mut RaisedHorizons) {
        let mut seqs = (own.first.0..).map(Seq);
        for chunk in own.operations.chunks(LOOKUP_BATCH) {
            self.memory.prefetch_settled(self.bank.balances(), chunk);
            for (operation, seq) in chunk.iter().zip(&mut seqs) {
                self.memory.settled(self.bank.balances(), (operation, extras.details(seq)), seq);
            }
        }
        raised.append(&mut self.memory.trim(self.bank.watermark(self.me)));
    }

    /// Compares the computed state with the checkpoint at its height.
    fn compare(&self, stored: &StoredCheckpoint) -> Result<(), StoreError> {
        let mut found = stored.checkpoint.clone();
        let tail = (stored.checkpoint.at.tail_seq, stored.checkpoint.at.tail);
        let computed = Checkpoint::pieces(&self.bank, self.memory, &self.settled_at, tail, usize::MAX);
        let mut computed = Checkpoint::joined(computed).expect("all pieces are of one checkpoint");
        computed.balances.clear();
        found.tidy(self.memory);
        computed.tidy(self.memory);
        computed.forget_holds_unknown_to(&found);
        computed.forget_ids_unknown_to(&found);
        computed.take_first_entry_of(&found);
        if found == computed && stored.bank.balances() == self.bank.balances() {
            Ok(())
        } else {
            Err(damaged_checkpoint(stored.first, "replaying the chain gives a different state"))
        }
    }
}

/// Checks that the stored chain begins with this genesis.
fn check_genesis(store: &mut dyn Store, genesis: &Genesis) -> Result<(), StoreError> {
    let key = Stream::Chain.key(0);
    let first = store.read(Stream::Chain, 0, 0, 0)?;
    let (_, bytes) = first.first().ok_or_else(|| StoreError::missing(&*key))?;
    // Encoding is quicker than decoding.
    if *bytes == record::genesis(&key, genesis)
        || record::decode::<Genesis>(&key, Kind::Genesis, bytes)?.id() == genesis.id()
    {
        return Ok(());
    }
    Err(StoreError::corrupt(key, "it does not match the genesis in the store's identity record"))
}

/// Loads the last checkpoint. Also verifies the existing pieces of the next one.
fn load_checkpoint(
    store: &mut dyn Store,
    head: &Head,
    genesis: &Genesis,
) -> Result<Option<StoredCheckpoint>, StoreError> {
    let mut next = head.saved.map_or(1, |saved| saved.first);
    let mut pieces = Vec::new();
    let mut balances = AccountsBuilder::default();
    for_each_record(store, Stream::State, 0, |id, bytes| {
        let key = Stream::State.key(id);
        if id < next && pieces.is_empty() {
            return Err(untrimmed_error(key));
        }
        if id != next {
            return Err(StoreError::missing(Stream::State.key(next)));
        }
        if id > head.state_last {
            let what = format!("the head record lists parts only up to {}", head.state_last);
            return Err(StoreError::corrupt(key, what));
        }

        let mut piece: Checkpoint = record::decode(&key, Kind::Checkpoint, bytes)?;
        if head.saved.is_some_and(|saved| id <= saved.last) {
            balances.extend(std::mem::take(&mut piece.balances));
            pieces.push(piece);
        }
        next = id + 1;
        Ok(())
    })?;
    if next != head.state_last.saturating_add(1) {
        return Err(StoreError::missing(Stream::State.key(next)));
    }

    let Some(Saved { height, first, .. }) = head.saved else { return Ok(None) };
    let checkpoint = Checkpoint::joined(pieces).map_err(|what| damaged_checkpoint(first, what))?;
    let bank = checkpoint.bank_with(balances, genesis).map_err(|what| damaged_checkpoint(first, what))?;
    if bank.height() != height || height > head.height || checkpoint.at.tail > height {
        return Err(damaged_checkpoint(first, "its heights do not match the head record"));
    }
    Ok(Some(StoredCheckpoint { first, checkpoint, bank }))
}

fn damaged_checkpoint(first: u64, what: impl Into<String>) -> StoreError {
    StoreError::corrupt(Stream::State.key(first), what)
}
