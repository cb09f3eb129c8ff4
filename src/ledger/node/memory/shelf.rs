//! The recent ids of one account. The fast path is for clients whose ids ascend; all others are safe, too.
//!
//! A *shelf* maps these ids to their outcomes. Its *horizon* is the largest id that it has forgotten. The *watermark*
//! is the number (seq) of the home's last settled entry.
//!
//! A shelf has two containers. Plain approvals that arrive in ascending order are compact *rows* in the queue `recent`.
//! All other outcomes are in `others`.

use std::collections::VecDeque;
use std::ops::Bound;

use super::RequestKey;
use super::others::OtherOutcomes;
use crate::ledger::chain::accounts::{Accounts, Place};
use crate::ledger::entries::entry::Action;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::node::outcome::{Content, Outcome};
use crate::ledger::prefetch::{prefetch, prefetch_after};
use crate::types::{AccountId, Amount, Seq, TransferId};

/// The content and the outcome of a request.
pub(in crate::ledger) type Known = (Content, Outcome);

/// The settled balances of all accounts that exist.
///
/// A row of a shelf has the position of an account in this table, in 4 bytes instead of 80. Functions that read rows
/// need the table.
pub(in crate::ledger) type Existing = Accounts<Amount>;

/// An approval in a row of a shelf. Packed, because a node remembers a million of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(C, packed(8))]
struct Approved {
    id: TransferId,
    seq: Seq,
    amount: Amount,
    to: Place,
}

impl Approved {
    /// Returns a copy of the id, because packed fields have no references.
    fn id(&self) -> TransferId {
        self.id
    }

    fn content(&self, account: AccountId, existing: &Existing) -> Content {
        // No approved transfer pays its own account, so the parts of an opening or a state change are unique.
        Content::new(&Action::of_triplet_without_hold(account, existing.name_at(self.to), self.amount), None)
    }
}

/// The outcomes of one account with its horizon, or those of all accounts that do not exist.
///
/// A lookup of a new id only reads this struct, which is one cache line of 64 bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[repr(align(64))]
pub(in crate::ledger) struct Shelf {
    /// Approvals of an account, each with a larger id and seq than the one before it. Most approvals are here. Empty in
    /// the shared shelf.
    recent: VecDeque<Approved>,
    /// The largest seq in `recent`.
    last_seq: Seq,
    /// The largest id that the shelf ever had. Most ids in lookups are larger, and therefore new.
    greatest: IgnoredInEq<TransferId>,
    rare: Option<Box<Rare>>,
}

/// Number of approvals in the local log that `forget` skips to find others. Forgetting a few ids must not read a
/// hundred thousand rows.
const IN_LOG_MAX: usize = 1_024;

/// The position of a caller that reads a shelf in several steps: the last id that it has read, in `recent` or in the
/// other outcomes. Changes of the shelf do not move it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger) struct ShelfCursor {
    is_in_others: bool,
    id: Option<TransferId>,
}

/// The result of [`Shelf::forget`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::ledger) struct Forgotten {
    /// Number of forgotten ids.
    pub(in crate::ledger) count: usize,
    /// The largest forgotten id.
    pub(in crate::ledger) last: Option<TransferId>,
    /// Forgotten outcomes that were not in `recent`, with their ids and accounts.
    pub(in crate::ledger) others: Vec<((TransferId, AccountId), Outcome)>,
}

/// Fields that most shelves do not need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Rare {
    horizon: Option<PackedId>,
    /// All outcomes that are not in `recent`.
    others: OtherOutcomes,
}

/// An id without the padding that its alignment needs. In a large bank, most accounts have a horizon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(C, packed(8))]
struct PackedId(TransferId);

impl Default for Shelf {
    fn default() -> Self {
        Self { recent: VecDeque::new(), last_seq: Seq(0), greatest: IgnoredInEq(0.into()), rare: None }
    }
}

impl Shelf {
    pub(in crate::ledger) fn len(&self) -> usize {
        self.recent.len() + self.rare.as_ref().map_or(0, |rare| rare.others.len())
    }

    /// Prefetches the shelf into the processor's cache.
    pub(in crate::ledger) fn prefetch(&self) {
        prefetch(self);
    }

    /// Prefetches the end of `recent`, where the next approval goes.
    pub(super) fn prefetch_end(&self) {
        if let Some(last) = self.recent.back() {
            // A row may end in the next cache line.
            prefetch_after(last, 1);
            prefetch_after(last, 2);
        }
    }

    /// Prefetches the horizon and the oldest approval, which forgetting reads.
    pub(super) fn prefetch_front(&self) {
        if let Some(rare) = self.rare.as_deref() {
            prefetch(rare);
        }
        if let Some(oldest) = self.recent.front() {
            prefetch(oldest);
        }
    }

    /// Returns the largest forgotten id.
    pub(in crate::ledger) fn horizon(&self) -> Option<TransferId> {
        self.rare.as_ref()?.horizon.map(|packed| packed.0)
    }

    /// Raises the horizon. A horizon never falls.
    pub(in crate::ledger) fn raise_horizon(&mut self, id: TransferId) {
        self.greatest.0 = self.greatest.0.max(id);
        let horizon = self.horizon().max(Some(id));
        self.rare.get_or_insert_default().horizon = horizon.map(PackedId);
    }

    /// Iterates over the outcomes that are not in `recent`, from a key on.
    pub(super) fn others(&self, start: Bound<RequestKey>) -> impl DoubleEndedIterator<Item = (&RequestKey, &Known)> {
        self.rare.iter().flat_map(move |rare| rare.others.starting_at(start))
    }

    /// Returns an outcome that is not in `recent`.
    pub(super) fn other(&self, key: &RequestKey) -> Option<&Known> {
        self.rare.as_ref()?.others.get(key)
    }

    /// Removes an outcome that is not in `recent`.
    pub(super) fn remove_other(&mut self, key: &(TransferId, AccountId)) -> Option<Known> {
        let rare = self.rare.as_mut()?;
        let known = rare.others.remove(key);
        // Shelves with the same content must be equal, whatever they had before.
        if rare.others.len() == 0 && rare.horizon.is_none() {
            self.rare = None;
        }
        known
    }

    /// Returns the number of the last approval that the shelf remembers.
    pub(super) fn last_approval(&self) -> Option<Seq> {
        let others = self.others(Bound::Unbounded).filter_map(|(_, (_, outcome))| outcome.seq());
        others.chain(self.recent.back().map(|approved| approved.seq)).max()
    }

    /// Returns the largest id that the shelf ever had.
    pub(super) fn greatest(&self) -> TransferId {
        self.greatest.0
    }

    /// Returns true if an id is larger than all that the shelf ever had, and therefore new.
    pub(in crate::ledger) fn is_beyond(&self, id: TransferId) -> bool {
        id > self.greatest.0
    }

    pub(in crate::ledger) fn get(&self, key: &(TransferId, AccountId), existing: &Existing) -> Option<Known> {
        if self.is_beyond(key.0) {
            return None;
        }
        match self.row_of(key.0) {
            Ok(row) => {
                let approved = &self.recent[row];
                Some((approved.content(key.1, existing), Outcome::Approved(approved.seq)))
            }
            Err(_) => self.other(key).cloned(),
        }
    }

    /// Visits the approvals up to `seq` of this shelf of `account`.
    ///
    /// Continues at `cursor`, and ends after `rows` outcomes, which it counts down. Returns true after the last one.
    pub(super) fn walk(
        &self,
        account: AccountId,
        existing: &Existing,
        cursor: &mut ShelfCursor,
        seq: Seq,
        rows: &mut usize,
        mut visit: impl FnMut(Seq, TransferId, Content),
    ) -> bool {
        // Moves the cursor to an id, or returns false if no rows are left.
        let mut advance = |cursor: &mut ShelfCursor, id: TransferId| {
            let passes = *rows > 0;
            if passes {
                *rows -= 1;
                cursor.id = Some(id);
            }
            passes
        };

        if !cursor.is_in_others {
            let first = cursor.id.map_or(0, |last| self.recent.partition_point(|approved| approved.id() <= last));
            for approved in self.recent.range(first..).take_while(|approved| approved.seq <= seq) {
                if !advance(cursor, approved.id()) {
                    return false;
                }
                visit(approved.seq, approved.id(), approved.content(account, existing));
            }
            *cursor = ShelfCursor { is_in_others: true, id: None };
        }

        let first = cursor.id.map_or(Bound::Unbounded, |last| Bound::Excluded((last, account)));
        for ((id, _), (content, outcome)) in self.others(first) {
            if !advance(cursor, *id) {
                return false;
            }
            if let Some(approved) = outcome.seq()
                && approved <= seq
            {
                visit(approved, *id, *content);
            }
        }

        *cursor = ShelfCursor::default();
        true
    }

    /// Returns the position of an id in `recent`, or the position where it would be inserted.
    fn row_of(&self, id: TransferId) -> Result<usize, usize> {
        self.recent.binary_search_by_key(&id, |approved| approved.id())
    }

    fn take_recent(&mut self, row: usize) -> Option<Outcome> {
        let approved = self.recent.remove(row)?;
        if self.recent.is_empty() {
            self.last_seq = Seq(0);
        }
        Some(Outcome::Approved(approved.seq))
    }

    /// Adds an approval to `recent` if its id and seq are the largest so far. Otherwise returns false.
    pub(in crate::ledger) fn push(&mut self, id: TransferId, seq: Seq, amount: Amount, to: Place) -> bool {
        let is_last = self.is_beyond(id) && seq > self.last_seq;
        if is_last {
            self.greatest.0 = id;
            self.last_seq = seq;
            self.push_row(Approved { id, seq, amount, to });
        }
        is_last
    }

    #[inline]
    fn push_row(&mut self, approved: Approved) {
        // In a large bank, most shelves have one or two rows, and a queue would make room for four.
        if self.recent.len() < 2 {
            self.recent.reserve_exact(1);
        }
        self.recent.push_back(approved);
    }

    /// Stores an outcome. Returns the one that it replaces.
    ///
    /// `credited` is the position of the credit account, or `None` in the shared shelf.
    pub(in crate::ledger) fn insert(
        &mut self,
        key: (TransferId, AccountId),
        content: Content,
        credited: Option<Place>,
        outcome: Outcome,
    ) -> Option<Outcome> {
        let before = if self.is_beyond(key.0) {
            None
        } else {
            match self.row_of(key.0) {
                Ok(row) => self.take_recent(row),
                Err(_) => self.remove_other(&key).map(|(_, outcome)| outcome),
            }
        };
        self.greatest.0 = self.greatest.0.max(key.0);

        match (outcome, credited) {
            // A row has no room for holds.
            (Outcome::Approved(seq), Some(to))
                if content.is_plain()
                    && seq > self.last_seq
                    && self.recent.back().is_none_or(|last| key.0 > last.id()) =>
            {
                self.last_seq = seq;
                self.push_row(Approved { id: key.0, seq, amount: content.amount(), to });
            }
            (outcome, _) => self.rare.get_or_insert_default().others.insert(key, (content, outcome)),
        }
        before
    }

    /// Estimates how far the horizon would rise if the shelf forgot `count` ids. The memory prefers to evict from
    /// shelves with a low estimate, which hold the oldest ids.
    pub(super) fn eviction_bound(&self, count: usize) -> Option<TransferId> {
        let recent = self.recent.get(count - 1).map(Approved::id);
        let other_ids = || self.others(Bound::Unbounded).map(|((id, _), _)| *id);
        let other = other_ids().nth(count - 1);
        let last = || self.recent.back().map(Approved::id).max(other_ids().next_back());
        recent.into_iter().chain(other).min().or_else(last)
    }

    /// Forgets up to `count` of the smallest ids. Keeps approvals above `watermark`.
    pub(super) fn forget(&mut self, count: usize, watermark: Seq) -> Forgotten {
        let forgettable = |(_, outcome): &Known| !matches!(outcome, Outcome::Approved(seq) if *seq > watermark);
        let mut forgotten = Forgotten::default();
        let mut after = Bound::Unbounded;
        let mut reads_left = count + IN_LOG_MAX;

        // Merges both containers by id. Each turn finds the next forgettable outcome in `others`, forgets the rows
        // before it, and then that outcome.
        loop {
            let others = self.others(after).take(reads_left).inspect(|_| reads_left -= 1);
            let other = others.filter(|(_, known)| forgettable(known)).map(|(key, _)| *key).next();
            let run = self.count_evictable(count - forgotten.count, other.map(|(id, _)| id), watermark);
            if let Some(last) = run.checked_sub(1) {
                forgotten.last = Some(self.recent[last].id());
                forgotten.count += run;
                self.recent.drain(..run);
            }

            if forgotten.count >= count {
                break;
            }
            let Some(key) = other else { break };
            forgotten.last = Some(key.0);
            forgotten.count += 1;
            forgotten.others.extend(self.remove_other(&key).map(|(_, outcome)| (key, outcome)));
            after = Bound::Excluded(key);
        }

        if self.recent.is_empty() {
            self.recent = VecDeque::new();
            self.last_seq = Seq(0);
        }
        forgotten
    }

    /// Counts the first rows, `count` at most, with smaller ids than `id` and seqs up to `watermark`.
    fn count_evictable(&self, count: usize, id: Option<TransferId>, watermark: Seq) -> usize {
        let passes = |approved: &Approved| approved.seq <= watermark && id.is_none_or(|id| approved.id() < id);
        let count = count.min(self.recent.len());
        // Ids and seqs ascend. So if the last row passes, as it usually does, the earlier ones need not be read.
        match count.checked_sub(1) {
            Some(last) if !passes(&self.recent[last]) => self.recent.partition_point(passes),
            _ => count,
        }
    }
}

#[cfg(test)]
mod tests;
