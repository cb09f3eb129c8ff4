//! Turns records of the core into writes of the store.
//!
//! - [`Journal::plan`] turns records into the next write. [`Journal::write`] also encodes it.
//! - [`Journal::head`] returns the [`Head`] after that write.
//! - [`Journal::is_saving`] returns true while pieces of a checkpoint wait for further writes.
//!
//! All waiting records become one atomic write (R8). Each write contains a new head, which describes the complete
//! store. So missing data is always detected (R13).
//!
//! A checkpoint is a saved state of the bank. It is stored in *pieces*, one in each write. A *stream* is a
//! sequence of numbered records, whose beginning can be *trimmed* off. A *field* is a single named value. The field
//! *slot* holds the Acceptor's vote.

mod unwritten;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::horizons::Horizons;
use super::plan::{Payload, Plan};
use super::record::{self, Horizon, Kind, Peer, RefusedBatch, StoreIdentity};
use super::{Append, Stream, Write, field};
use crate::ledger::effect::{Record, Slot};
use crate::ledger::level;
use crate::ledger::members::watermark_after;
use crate::ledger::{Block, Change, Checkpoint, Extras, Genesis, Operation, RefusedRequest};
use crate::types::{AccountId, Ballot, Epoch, Hash, Height, NodeId, Seq};
use unwritten::Unwritten;

/// Summary of the store's content: where each stream begins and ends, and how many fields there are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Number of the write that contains this head.
    pub write: u64,
    /// Height of the last block.
    pub height: Height,
    /// Hash of the last block, or the cluster id if there is none.
    pub tip: Hash,
    /// The first unsettled entry of this node: its watermark (the seq of its last settled entry) + 1.
    pub log_first: Seq,
    /// The last entry of this node, which may be settled.
    pub log_last: Seq,
    /// The first record of refusals that is not trimmed.
    pub refused_first: u64,
    /// The last record of refusals, which may be trimmed.
    pub refused_last: u64,
    /// The highest promise (R3).
    pub promise: Option<Ballot>,
    /// The vote in the slot field, if there is one.
    pub accepted: Option<StoredVote>,
    /// True if this node may vote and approve (R11).
    pub admitted: bool,
    /// Number of fields with horizons. An account's horizon is its largest forgotten transfer id.
    pub horizons: u64,
    /// Number of fields with peers.
    pub peers: u64,
    /// The last piece of a checkpoint, which may be trimmed. 0 if none was ever written.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub state_last: u64,
    /// The last complete checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<Saved>,
    /// The format level of the chain.
    #[serde(default = "level::first", skip_serializing_if = "level::is_first")]
    pub level: u8,
}

// Fields that did not exist in the first release are left out if they are empty, so that old heads keep their bytes.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
const fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Position of a complete checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The height of its state.
    pub height: Height,
    /// The number of its first piece.
    pub first: u64,
    /// The number of its last piece.
    pub last: u64,
}

/// A vote, with the hash of its block instead of the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVote {
    /// The ballot of the vote.
    pub ballot: Ballot,
    /// The height of the block.
    pub height: Height,
    /// The hash of the block.
    pub hash: Hash,
}

impl StoredVote {
    /// Returns the summary of a vote.
    pub fn of(slot: &Slot) -> Self {
        Self { ballot: slot.ballot, height: slot.block.height(), hash: slot.block.hash() }
    }
}

impl Head {
    /// Returns the head after the write that creates a store.
    pub(crate) fn at_genesis(genesis: &Genesis) -> Self {
        Self {
            write: 1,
            height: Height(0),
            tip: genesis.id(),
            log_first: Seq(1),
            log_last: Seq(0),
            refused_first: 1,
            refused_last: 0,
            promise: None,
            accepted: None,
            admitted: false,
            horizons: 0,
            peers: 0,
            state_last: 0,
            saved: None,
            level: genesis.level(),
        }
    }

    /// Returns the last record in the store's log, or `None` if all entries are settled.
    fn last_log_record(&self) -> Option<u64> {
        (self.log_last >= self.log_first).then_some(self.log_last.0)
    }

    /// Returns the last piece of a checkpoint. The store always keeps at least one after the first was written.
    fn last_state_record(&self) -> Option<u64> {
        (self.state_last > 0).then_some(self.state_last)
    }

    fn last_refused_record(&self) -> Option<u64> {
        (self.refused_last >= self.refused_first).then_some(self.refused_last)
    }
}

/// Turns records into writes.
///
/// The journal is one write ahead of the store. If that write fails, the caller repeats the identical write, and does
/// not create a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Journal {
    me: NodeId,
    epoch: Epoch,
    head: Head,
    head_bytes: Vec<u8>,
    peers: BTreeMap<NodeId, Peer>,
    horizons: Horizons,
    unwritten: Unwritten,
}

#[derive(Default)]
enum VoteChange {
    #[default]
    Keep,
    Store(Slot),
    Delete,
}

/// The content of a write while its records are collected.
#[derive(Default)]
struct WriteDraft {
    blocks: Vec<Arc<Block>>,
    /// Consecutive entries. They become a single record, although they may arrive in several groups.
    log: Option<(Seq, Vec<Vec<Operation>>)>,
    extras: Extras,
    refused: Vec<(u64, Vec<RefusedRequest>)>,
    vote: VoteChange,
    horizons: Vec<(Option<AccountId>, Horizon)>,
    fields: BTreeMap<String, Option<Payload>>,
}

/// Returns the write that creates a store.
pub(super) fn creation_write(identity: &StoreIdentity, genesis: &Genesis, epoch: Epoch) -> Write {
    let head = Head::at_genesis(genesis);
    let id = head.height.0;
    let bytes = record::genesis(&Stream::Chain.key(id), genesis);
    let fields = [
        (field::HEAD, record::head(&head)),
        (field::IDENTITY, record::encode(field::IDENTITY, Kind::Identity, identity)),
    ];
    Write {
        epoch,
        number: head.write,
        head_before: None,
        appends: vec![Append { stream: Stream::Chain, after: None, id, bytes }],
        trims: Vec::new(),
        fields: fields.map(|(name, bytes)| (name.to_owned(), Some(bytes))).into(),
    }
}

impl Journal {
    /// Creates the journal of a store that was loaded under `epoch`.
    pub(super) fn resume(
        me: NodeId,
        epoch: Epoch,
        head: Head,
        peers: BTreeMap<NodeId, Peer>,
        horizons: Horizons,
    ) -> Self {
        let head_bytes = record::head(&head);
        Self { me, epoch, head, head_bytes, peers, horizons, unwritten: Unwritten::default() }
    }

    /// Returns true if a checkpoint is not completely written. Each write contains one piece of it, even if there are
    /// no other records.
    pub fn is_saving(&self) -> bool {
        self.unwritten.has_pieces()
    }

    /// Returns the head that the store holds when the last write is durable.
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// Returns the epoch of all writes.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Like [`Journal::plan`], but returns the encoded write.
    ///
    /// # Panics
    /// If the records do not continue the earlier ones.
    pub fn write(&mut self, records: Vec<Record>) -> Write {
        self.plan(records).encode()
    }

    /// Creates one write of all `records`, in their order.
    ///
    /// # Panics
    /// If the records do not continue the earlier ones. This is a bug in the program, and must not reach the store.
    pub fn plan(&mut self, records: Vec<Record>) -> Plan {
        let before = self.head.clone();
        let mut draft = WriteDraft::default();
        for record in records {
            self.add_record(record, &mut draft);
        }
        self.build_plan(&before, draft)
    }

    /// Updates the head for one record, and adds the data that the record needs in the store to `draft`.
    fn add_record(&mut self, record: Record, draft: &mut WriteDraft) {
        match record {
            Record::Log { first, operations } => self.add_log(first, operations, draft),
            Record::Extras { first, extras } => {
                // This record directly follows the `Log` record of its entries, so they are the last ones so far.
                let first_of_write = draft.log.as_ref().map_or(first, |(first, _)| *first);
                let offset_in_write = first.0 - first_of_write.0;
                let count = self.head.log_last.next().0 - first.0;
                let to_usize = |entries| usize::try_from(entries).unwrap_or(usize::MAX);
                draft.extras.append(to_usize(offset_in_write), to_usize(count), extras);
            }
            Record::Block(block) => self.add_block(block, draft),

            Record::Promise(ballot) => self.raise_promise(ballot),
            Record::Accepted(slot) => {
                self.raise_promise(slot.ballot);
                // A vote is obsolete if the block of its height is already applied (R8).
                if slot.block.height() > self.head.height {
                    self.head.accepted = Some(StoredVote::of(&slot));
                    draft.vote = VoteChange::Store(slot);
                }
            }

            Record::Refused { number, refusals } => {
                assert_eq!(number, self.head.refused_last + 1, "records of refusals are numbered densely");
                self.head.refused_last = number;
                draft.refused.push((number, refusals));
            }
            Record::RefusedTrim { first_live } => {
                assert!(first_live <= self.head.refused_last + 1, "only what was written can be trimmed");
                self.head.refused_first = self.head.refused_first.max(first_live);
            }
            Record::Horizon { owner, id } => {
                draft.horizons.push((owner, Horizon { id: self.horizons.raise(owner, id) }));
                self.head.horizons = self.horizons.len() as u64;
            }

            Record::Peer { node, incarnation, newest } => {
                let name = peer_field(node);
                let peer = Peer { incarnation, newest };
                let bytes = record::encode(&name, Kind::Peer, &peer);
                draft.fields.insert(name, Some(Payload::Encoded(bytes)));

                self.peers.insert(node, peer);
                self.head.peers = self.peers.len() as u64;
            }
            Record::Admitted => self.head.admitted = true,
            Record::Checkpoint { pieces, complete } => self.unwritten.add(pieces, complete, self.head.state_last + 1),
        }
    }

    fn add_log(&mut self, first: Seq, operations: Vec<Operation>, draft: &mut WriteDraft) {
        assert_eq!(first, self.head.log_last.next(), "entries are numbered densely, and no seq is used twice (R7)");
        assert!(!operations.is_empty(), "a batch of no entries has no last seq");
        self.head.log_last = self.head.log_last.plus(operations.len() as u64);
        draft.log.get_or_insert_with(|| (first, Vec::new())).1.push(operations);
    }

    /// Advances the head past a block: its tip, this node's entries that the block settles, and a vote that it makes
    /// obsolete.
    fn add_block(&mut self, block: Arc<Block>, draft: &mut WriteDraft) {
        assert_eq!(block.height(), self.head.height.next(), "blocks are applied in height order (R5)");
        assert_eq!(block.parent(), self.head.tip, "a block follows on the tip (R5)");

        if let Some(run) = block.run_of(self.me) {
            assert_eq!(run.first, self.head.log_first, "a run starts at the watermark + 1 (R5)");
            self.head.log_first = run.first.plus(run.operations.len() as u64);
            if !self.head.admitted {
                // The entries come from the lost store that this one replaces.
                self.head.log_last = self.head.log_last.max(run.last());
            }
            assert!(self.head.log_first.0 <= self.head.log_last.0 + 1, "a block settles only what the log holds (R13)");
        }

        self.head.height = block.height();
        self.head.tip = block.hash();
        match block.change() {
            Some(Change::Level(level)) => self.head.level = self.head.level.max(*level),
            // The log of the lost store ends here. This store skips all seqs that the lost one may have used.
            Some(change) if change.ends_store_of(self.me) => {
                self.head.log_last = watermark_after(Seq(self.head.log_first.0 - 1));
                self.head.log_first = self.head.log_last.next();
            }
            _ => {}
        }

        // A vote for a later height stays.
        if self.head.accepted.is_some_and(|accepted| accepted.height <= block.height()) {
            self.head.accepted = None;
            draft.vote = VoteChange::Delete;
        }
        draft.blocks.push(block);
    }

    fn raise_promise(&mut self, ballot: Ballot) {
        self.head.promise = self.head.promise.max(Some(ballot));
    }

    fn append_piece(&mut self, piece: Checkpoint) -> Append<Payload> {
        let after = self.head.last_state_record();
        self.head.state_last += 1;
        Append { stream: Stream::State, after, id: self.head.state_last, bytes: Payload::Checkpoint(Box::new(piece)) }
    }

    /// Turns `draft` into one write: appends, the next piece of a checkpoint, trims, and the new head. `before` is the
    /// head that the store has until this write.
    fn build_plan(&mut self, before: &Head, draft: WriteDraft) -> Plan {
        let WriteDraft { blocks, log, mut extras, refused, vote, horizons, mut fields } = draft;

        let mut appends = Vec::new();
        for block in blocks {
            let id = block.height().0;
            appends.push(Append { stream: Stream::Chain, after: Some(id - 1), id, bytes: Payload::Block(block) });
        }

        // Entries and refusals that the same write would trim are not written.
        if let (Some((first, groups)), Some(id)) = (log, self.head.last_log_record()) {
            extras.pad_to(groups.iter().map(Vec::len).sum());
            // Entries that wait for a higher format level than the chain's get a record that older releases refuse.
            let bytes = match record::is_log_ahead(&groups, &extras, self.head.level) {
                true => Payload::Encoded(record::log_ahead(&Stream::Log.key(id), first, &groups, &extras)),
                false => Payload::Log(first, groups, extras),
            };
            appends.push(Append { stream: Stream::Log, after: before.last_log_record(), id, bytes });
        }
        let mut after = before.last_refused_record();
        for (id, refusals) in refused {
            if id >= self.head.refused_first {
                let bytes = Payload::Refused(RefusedBatch { refusals });
                appends.push(Append { stream: Stream::Refused, after, id, bytes });
                after = Some(id);
            }
        }

        // The previous checkpoint is trimmed only by the write that completes the next, so one is always whole.
        let mut trims = Vec::new();
        if let Some(piece) = self.unwritten.take_piece() {
            let height = piece.at.height;
            appends.push(self.append_piece(piece));
            let last = self.head.state_last;
            if let Some(first) = self.unwritten.finish_if_written(last) {
                self.head.saved = Some(Saved { height, first, last });
                trims.push((Stream::State, first));
            }
        }
        if self.head.log_first != before.log_first {
            trims.push((Stream::Log, self.head.log_first.0));
        }
        if self.head.refused_first != before.refused_first {
            trims.push((Stream::Refused, self.head.refused_first));
        }

        fields.extend(match vote {
            VoteChange::Keep => None,
            VoteChange::Store(slot) => Some((field::SLOT.to_owned(), Some(Payload::Slot(slot)))),
            VoteChange::Delete => Some((field::SLOT.to_owned(), None)),
        });
        if !horizons.is_empty() {
            fields.insert(field::HORIZON.to_owned(), Some(Payload::Horizons(horizons)));
        }

        // The head is encoded last, because the piece of a checkpoint changes it.
        self.head.write += 1;
        let head_bytes = record::head(&self.head);
        fields.insert(field::HEAD.to_owned(), Some(Payload::Encoded(head_bytes.clone())));
        let head_before = Some(std::mem::replace(&mut self.head_bytes, head_bytes));
        Write { epoch: self.epoch, number: self.head.write, head_before, appends, trims, fields }
    }
}

/// Returns the name of the field with an account's horizon, or with the shared horizon.
pub(super) fn horizon_field(owner: Option<AccountId>) -> String {
    owner.map_or_else(|| field::HORIZON.to_owned(), |account| format!("{}{account}", field::HORIZON))
}

/// Returns the name of the field with a peer's incarnation.
pub(super) fn peer_field(node: NodeId) -> String {
    format!("{}{node}", field::PEER)
}

#[cfg(test)]
mod tests;
