//! Blocks, and the genesis that a chain begins with.
//!
//! The *origin* of an entry is the home that approved it. A *run* is a sequence of consecutive entries of one origin.
//! *Extras* are the times and details of its entries.

use std::sync::OnceLock;

use super::change::Change;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::{Action, Entry, OPERATION_BYTES_MAX, Operation, Run, SHORT_OPERATION_BYTES_MAX};
use crate::ledger::entries::extras::Extras;
use crate::ledger::entries::level::{LEVEL_FIRST, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_SCHEDULES};
use crate::ledger::entries::schedule::Schedule;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{Hash, Hasher, Height, NodeId, TransferId};

mod bytes;
mod genesis;

pub use bytes::BlockBytesError;
pub use genesis::{Genesis, GenesisError};

pub use super::voters::{NODES_EVER_MAX, NODES_MAX, SITES_MAX};

/// A block of the chain: for each origin a run of entries, sorted by origin.
///
/// The hash covers the content and the position, but no ballot. So a block stays the same if it is proposed again under
/// another ballot.
///
/// Messages and stores contain the encoded block. Only the node that composed the block encodes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Block {
    height: Height,
    parent: Hash,
    state: Hash,
    runs: Vec<Run>,
    /// The metadata of each run, or nothing if no entry has any.
    extras: Vec<Extras>,
    change: Option<Change>,
    level: u8,
    hash: Hash,
    /// The summary of each run.
    summaries: Vec<RunSummary>,
    /// The encoded block: the bytes that it was read from, or the result of the first encoding. Stores and peers get
    /// these bytes, so that a node which catches up does not encode its blocks again.
    bytes: IgnoredInEq<OnceLock<Box<[u8]>>>,
}

/// Facts about a run. They are collected while it is hashed, because each pass over thousands of entries is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger) struct RunSummary {
    /// The smallest id other than 0, which holds have that end by their time (L4).
    least_id: TransferId,
    pub(in crate::ledger) greatest_id: TransferId,
    pub(in crate::ledger) has_openings: bool,
    has_holds_or_states: bool,
    level: u8,
}

impl RunSummary {
    /// Summarizes a run, and calls `visit` for each of its operations.
    fn of(run: &Run, mut visit: impl FnMut(&Operation)) -> Self {
        let mut summary = Self {
            least_id: u128::MAX.into(),
            greatest_id: 0.into(),
            has_openings: false,
            has_holds_or_states: false,
            level: LEVEL_FIRST,
        };

        for operation in &run.operations {
            if operation.id != 0.into() {
                summary.least_id = summary.least_id.min(operation.id);
            }
            summary.greatest_id = summary.greatest_id.max(operation.id);
            summary.has_openings |= matches!(operation.action, Action::Open { .. });
            summary.has_holds_or_states |= !operation.action.is_plain();
            summary.level = summary.level.max(operation.action.level());
            visit(operation);
        }
        summary
    }
}

/// Why a block is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// The hash that came with the block is not the hash of its content.
    #[error("block {height} carries the hash {claimed} but its content has {actual}")]
    Hash {
        /// The height that the block claims.
        height: Height,
        /// The hash that came with it.
        claimed: Hash,
        /// The hash of the content.
        actual: Hash,
    },
    /// The block is empty, or its runs are empty or not sorted by origin.
    #[error(
        "block {0} is not in canonical form: it needs one or more non-empty runs in origin order, or only a change"
    )]
    Form(Height),
}

impl Block {
    /// Creates a block after `parent`. `state` is the hash of the state after the parent.
    ///
    /// There must be at least one run. The runs must be sorted by origin, and none may be empty.
    pub fn new(height: Height, parent: Hash, state: Hash, runs: Vec<Run>) -> Result<Self, BlockError> {
        Self::with_extras(height, parent, state, runs, Vec::new())
    }

    /// Creates a block with metadata for the entries of each run, for chains of level 2 and higher.
    #[doc(hidden)]
    pub fn with_extras(
        height: Height,
        parent: Hash,
        state: Hash,
        runs: Vec<Run>,
        extras: Vec<Extras>,
    ) -> Result<Self, BlockError> {
        Self::from_content(height, parent, state, BlockContent { runs, extras, change: None })
    }

    /// Creates a block that changes the bank itself, and has no entries.
    #[doc(hidden)]
    pub fn of_change(height: Height, parent: Hash, state: Hash, change: Change) -> Result<Self, BlockError> {
        Self::from_content(
            height,
            parent,
            state,
            BlockContent { runs: Vec::new(), extras: Vec::new(), change: Some(change) },
        )
    }

    fn from_content(height: Height, parent: Hash, state: Hash, mut content: BlockContent) -> Result<Self, BlockError> {
        if content.extras.iter().all(Extras::is_blank) {
            content.extras.clear();
        }
        if height == Height(0) || !content.is_canonical() {
            return Err(BlockError::Form(height));
        }
        let (hash, summaries) = content.hash(height, &parent, &state);
        let BlockContent { runs, extras, change } = content;
        let levels = summaries.iter().map(|summary| summary.level).chain(extras.iter().map(Extras::level));
        let level = levels.chain(change.as_ref().map(Change::level)).fold(LEVEL_FIRST, u8::max);
        Ok(Self { height, parent, state, runs, extras, change, level, hash, summaries, bytes: IgnoredInEq::default() })
    }

    /// Returns the number of the block. The first block has the height 1.
    pub fn height(&self) -> Height {
        self.height
    }

    /// Returns the hash of the previous block, or the cluster id for block 1.
    pub fn parent(&self) -> Hash {
        self.parent
    }

    /// Returns the hash of the state after the previous block.
    #[doc(hidden)]
    pub fn state(&self) -> Hash {
        self.state
    }

    /// Returns the settled entries by origin.
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// Returns each run with its summary.
    pub(in crate::ledger) fn summaries(&self) -> impl Iterator<Item = (&Run, &RunSummary)> {
        self.runs.iter().zip(&self.summaries)
    }

    /// Returns the smallest and the largest id of the entries, without the id 0.
    pub(crate) fn id_range(&self) -> Option<(TransferId, TransferId)> {
        let least = self.summaries.iter().map(|summary| summary.least_id).min()?;
        let greatest = self.summaries.iter().map(|summary| summary.greatest_id).max()?;
        (least <= greatest).then_some((least, greatest))
    }

    /// Returns the entries of one origin, if there are any.
    #[doc(hidden)]
    pub fn run_of(&self, origin: NodeId) -> Option<&Run> {
        self.runs.iter().find(|run| run.origin == origin)
    }

    /// Returns the metadata of the entries of one origin.
    #[doc(hidden)]
    pub fn extras_of(&self, origin: NodeId) -> &Extras {
        let run = self.runs.iter().position(|run| run.origin == origin);
        run.and_then(|run| self.extras.get(run)).unwrap_or(&BLANK)
    }

    /// Returns all entries, each with the time of its approval and its details, if known.
    #[doc(hidden)]
    pub fn entries(&self) -> impl Iterator<Item = (Entry, Option<u64>, Option<&Details>)> {
        self.runs.iter().flat_map(|run| {
            let extras = self.extras_of(run.origin);
            run.entries().zip(extras.times_ms()).map(|(entry, time_ms)| (entry, time_ms, extras.details(entry.seq)))
        })
    }

    /// Returns true if the block forbids other sites something that they could approve alone: it claims a payment for
    /// a refund (C7), freezes or closes an account (L8), or changes its end (E2).
    pub(crate) fn restricts_sites(&self) -> bool {
        let mut runs =
            self.summaries().filter(|(_, summary)| summary.has_holds_or_states || self.level >= LEVEL_WITH_SCHEDULES);
        runs.any(|(run, _)| {
            let extras = self.extras_of(run.origin);
            run.entries().any(|entry| match entry.operation.action {
                Action::Hold { .. } => extras.details(entry.seq).is_some_and(Details::is_for_other_shop),
                Action::Set { state, .. } => !state.is_open(),
                Action::Transfer { .. } => {
                    let schedule = extras.details(entry.seq).and_then(|details| details.schedule.as_deref());
                    matches!(schedule, Some(Schedule::End(_)))
                }
                Action::Open { .. } => false,
            })
        })
    }

    /// Returns the change of the bank itself, if the block is one.
    #[doc(hidden)]
    pub fn change(&self) -> Option<&Change> {
        self.change.as_ref()
    }

    /// Returns the lowest level of a chain that may contain the block.
    #[doc(hidden)]
    pub fn level(&self) -> u8 {
        self.level
    }

    /// Returns the level that a program must support in order to read this block.
    pub(crate) fn read_up_to(&self) -> u8 {
        self.change.as_ref().map_or_else(|| self.level(), Change::read_up_to)
    }

    /// Returns the hash of the block.
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// Returns the number of entries.
    #[doc(hidden)]
    pub fn entry_count(&self) -> usize {
        self.runs.iter().map(|run| run.operations.len()).sum()
    }

    /// Returns an upper bound for the length of [`Block::bytes`].
    #[doc(hidden)]
    pub fn bytes_bound(&self) -> usize {
        let extras = self.extras.iter().map(Extras::bytes_bound).sum::<usize>();
        let change = self.change.as_ref().map_or(0, Change::bytes_bound);
        let operation =
            if self.level < LEVEL_WITH_EXTENDED_NAMES { SHORT_OPERATION_BYTES_MAX } else { OPERATION_BYTES_MAX };
        256 + self.runs.len() * 64 + self.entry_count() * operation + extras + change
    }
}

/// Returns the lowest level of a chain that may contain these entries.
pub(crate) fn level_of(run: &Run, extras: &Extras) -> u8 {
    RunSummary::of(run, |_| ()).level.max(extras.level())
}

static BLANK: Extras = Extras::BLANK;

/// The content of a block, without its position in the chain.
struct BlockContent {
    runs: Vec<Run>,
    extras: Vec<Extras>,
    change: Option<Change>,
}

impl BlockContent {
    fn is_canonical(&self) -> bool {
        let Self { runs, extras, change } = self;
        let is_ordered = runs.array_windows().all(|[earlier, later]| earlier.origin < later.origin);
        let has_no_empty_run = runs.iter().all(|run| !run.operations.is_empty());
        let fits = |(run, extras): (&Run, &Extras)| extras.fits(run.first, run.operations.len());
        let extras_fit = extras.is_empty() || (extras.len() == runs.len() && runs.iter().zip(extras).all(fits));
        let is_well_formed = change.as_ref().is_none_or(Change::is_well_formed);
        runs.is_empty() == change.is_some() && is_well_formed && is_ordered && has_no_empty_run && extras_fit
    }

    /// Returns the hash, and the summaries of the runs. A block without extras and changes keeps the hash of
    /// the first format level.
    fn hash(&self, height: Height, parent: &Hash, state: &Hash) -> (Hash, Vec<RunSummary>) {
        let Self { runs, extras, change } = self;
        let is_plain = extras.is_empty() && change.is_none();
        let mut hasher = Hasher::new(if is_plain { "paxos-banking block 1" } else { "paxos-banking block 2" });
        hasher.number(height.0).hash(parent).hash(state).number(runs.len() as u64);
        let mut summaries = Vec::with_capacity(runs.len());
        for run in runs {
            hasher.text(run.origin.as_str()).number(run.first.0).number(run.operations.len() as u64);
            summaries.push(RunSummary::of(run, |operation| operation.hash_into(&mut hasher)));
        }
        for extras in extras {
            extras.hash_into(&mut hasher);
        }
        if let Some(change) = change {
            change.hash_into(&mut hasher);
        }
        (hasher.finish(), summaries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Action, Operation};
    use crate::types::{AccountId, Amount, Seq};

    pub(super) fn block(runs: Vec<Run>) -> Result<Block, BlockError> {
        Block::new(Height(1), Hash::ZERO, Hash::ZERO, runs)
    }

    pub(super) fn run(origin: &str, amount: u64) -> Run {
        let action =
            Action::Transfer { from: origin.parse().unwrap(), to: "Z".parse().unwrap(), amount: Amount::new(amount) };
        Run { origin: origin.parse().unwrap(), first: Seq(1), operations: vec![Operation { id: 1.into(), action }] }
    }

    #[test]
    fn a_block_needs_non_empty_runs_sorted_by_origin() {
        let empty = Run { operations: Vec::new(), ..run("A", 1) };
        for runs in [vec![], vec![empty], vec![run("B", 1), run("A", 1)], vec![run("A", 1), run("A", 1)]] {
            assert_eq!(block(runs), Err(BlockError::Form(Height(1))));
        }
        assert!(block(vec![run("A", 1), run("B", 1)]).is_ok());
    }

    #[test]
    fn the_longest_block_keeps_within_its_bound_and_close_to_it() {
        let run = |node: usize, count: usize, name: &str| {
            let origin: NodeId = format!("{node:n>16}").parse().unwrap();
            let account = AccountId::new(name, origin).unwrap();
            let action = Action::Transfer { from: account, to: account, amount: Amount::new(u64::MAX) };
            Run { origin, first: Seq(u64::MAX), operations: vec![Operation { id: u128::MAX.into(), action }; count] }
        };
        let (short, remote_part) = ("a".repeat(32), format!("{}..{}", "a".repeat(46), "h".repeat(16)));
        let sizes = [(1, 1), (1, 100), (SITES_MAX, 1), (SITES_MAX, 20)];
        for ((runs, count), name) in sizes.into_iter().flat_map(|size| [(size, &short), (size, &remote_part)]) {
            let runs = (100..100 + runs).map(|node| run(node, count, name)).collect();
            let block = Block::new(Height(u64::MAX), Hash::ZERO, Hash::ZERO, runs).unwrap();
            let (size, bound) = (block.bytes().len(), block.bytes_bound());
            assert!(size <= bound && bound <= size + size / 8 + 128, "{size} bytes, bound by {bound}");
        }
    }
}
