//! Writes whose records are not encoded yet.
//!
//! Encoding and hashing are most of the work of a write. The store's thread does them, and not the thread of the
//! actors.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::journal::horizon_field;
use super::record::{self, Horizon, Kind, RefusedBatch};
use super::{Append, Write};
use crate::ledger::effect::Slot;
use crate::ledger::{Block, Checkpoint, Extras, Operation};
use crate::types::{AccountId, Seq};

/// A write of a [`Journal`](super::Journal). It is encoded to the same bytes each time, so a repeated write is
/// identical (R13).
pub type Plan = Write<Payload>;

/// The largest number of entries in a record of a small write.
const SMALL_ENTRIES_MAX: usize = 2;

/// A record or field to be encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// A block of the chain.
    Block(Arc<Block>),
    /// Entries of the log: the seq of the first one, the groups in which they arrived, and their details.
    Log(Seq, Vec<Vec<Operation>>, Extras),
    /// Refused requests.
    Refused(RefusedBatch),
    /// A piece of a checkpoint.
    Checkpoint(Box<Checkpoint>),
    /// A vote.
    Slot(Slot),
    /// Horizons, in the order in which they rose. An account's *horizon* is the largest of its transfer ids that the
    /// node has forgotten; the owner `None` stands for all accounts that do not exist. Each becomes a field of its own.
    Horizons(Vec<(Option<AccountId>, Horizon)>),
    /// A value that is already encoded, because it is short or is compared with the stored one.
    Encoded(Vec<u8>),
}

impl Payload {
    fn encode(&self, key: &str) -> Vec<u8> {
        match self {
            Self::Block(block) => record::block(key, block),
            Self::Log(first, groups, extras) => record::log(key, *first, groups, extras),
            Self::Refused(batch) => record::refused(key, batch),
            Self::Checkpoint(piece) => record::checkpoint(key, piece),
            Self::Slot(slot) => record::slot(key, slot),
            Self::Horizons(_) => unreachable!("horizons are several fields"),
            Self::Encoded(bytes) => bytes.clone(),
        }
    }
}

impl Plan {
    /// Returns true if the write has the entries of a few callers at most. Only during such a write do the threads stay
    /// awake: a busy node does not fall asleep anyway.
    pub(super) fn is_small(&self) -> bool {
        let entries = |payload: &Payload| match payload {
            Payload::Log(_, groups, _) => groups.iter().map(Vec::len).sum(),
            Payload::Block(block) | Payload::Slot(Slot { block, .. }) => block.entry_count(),
            Payload::Refused(batch) => batch.refusals.len(),
            Payload::Checkpoint(_) => usize::MAX,
            Payload::Horizons(_) | Payload::Encoded(_) => 0,
        };
        let mut payloads = self.appends.iter().map(|append| &append.bytes).chain(self.fields.values().flatten());
        payloads.all(|payload| entries(payload) <= SMALL_ENTRIES_MAX)
    }

    /// Returns the encoded write.
    pub fn encode(&self) -> Write {
        let append = |append: &Append<Payload>| {
            let Append { stream, after, id, bytes } = append;
            Append { stream: *stream, after: *after, id: *id, bytes: bytes.encode(&stream.key(*id)) }
        };
        let mut fields = BTreeMap::new();
        for (name, value) in &self.fields {
            let Some(Payload::Horizons(horizons)) = value else {
                fields.insert(name.clone(), value.as_ref().map(|payload| payload.encode(name)));
                continue;
            };
            for (owner, horizon) in horizons {
                let name = horizon_field(*owner);
                let bytes = record::encode(&name, Kind::Horizon, horizon);
                fields.insert(name, Some(bytes));
            }
        }
        Write {
            epoch: self.epoch,
            number: self.number,
            head_before: self.head_before.clone(),
            appends: self.appends.iter().map(append).collect(),
            trims: self.trims.clone(),
            fields,
        }
    }
}
