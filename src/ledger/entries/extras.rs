//! The *extras* of entries: their times and their details, such as a reference or a note. A chain has them from
//! [`LEVEL_WITH_EXTRAS`] on.
//!
//! Extras are stored next to the operations of a log, or of a *run*, which is the entries of one home in a block. Most
//! entries have only a time, which many of them share, so a thousand entries need as much room as one. The *seq* of an
//! entry is its number in the log of its home.

use std::collections::{BTreeMap, VecDeque, vec_deque};
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use super::details::Details;
use super::level::{LEVEL_FIRST, LEVEL_WITH_EXTRAS};
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::codec::ValueReader;
use crate::types::{Hasher, Seq};

/// The room that details need in a block, as a number of entries.
pub const DETAILS_IN_ENTRIES: usize = 2;

/// The room that metadata needs in addition to that of the details.
const METADATA_IN_ENTRIES: usize = 2;

/// The largest number of payments in a group.
pub const TOGETHER_MAX: usize = 1_000;

/// The times and details of consecutive entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(from = "StoredExtras")]
pub struct Extras {
    /// The times, run-length encoded. Neighbours have different times. Empty if no time is known.
    times: VecDeque<TimeRun>,
    /// Number of entries that `times` covers.
    timed: usize,
    /// Sorted by seq, with each entry once. The log, its records and the block share the details of an entry.
    details: VecDeque<(Seq, Arc<Details>)>,
}

/// Consecutive entries with the same time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TimeRun {
    count: u32,
    /// The time at which their home approved them, in milliseconds since 1970, or 0 if that is unknown.
    time_ms: u64,
    /// The position of the first entry, for binary searches. It wraps around, and only differences count.
    start: IgnoredInEq<u32>,
}

/// The stored and sent form. Each time is the difference to the one before it.
#[derive(Deserialize)]
struct StoredExtras(Vec<(u32, u64)>, Vec<(Seq, Arc<Details>)>);

impl From<StoredExtras> for Extras {
    fn from(StoredExtras(times, details): StoredExtras) -> Self {
        let mut last = 0_u64;
        let mut end = 0_u32;
        let time = |(count, delta)| {
            last = last.wrapping_add(delta);
            let start = IgnoredInEq(end);
            end = end.wrapping_add(count);
            TimeRun { count, time_ms: last, start }
        };
        let timed = times.iter().fold(0_usize, |sum, (count, _)| sum.saturating_add(*count as usize));
        // A peer may send any order.
        let details = match details.is_sorted_by(|(one, _), (next, _)| one < next) {
            true => details.into(),
            false => BTreeMap::from_iter(details).into_iter().collect(),
        };
        Self { times: times.into_iter().map(time).collect(), timed, details }
    }
}

impl Serialize for Extras {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut last = 0;
        let to_delta = |run: &TimeRun| (run.count, run.time_ms.wrapping_sub(std::mem::replace(&mut last, run.time_ms)));
        (self.times.iter().map(to_delta).collect::<Vec<_>>(), &self.details).serialize(serializer)
    }
}

impl Extras {
    /// No times and no details.
    pub(crate) const BLANK: Self = Self { times: VecDeque::new(), timed: 0, details: VecDeque::new() };

    /// Returns true if there are no times and no details.
    pub(crate) fn is_blank(&self) -> bool {
        self.times.is_empty() && self.details.is_empty()
    }

    /// Returns the time of the entry at this position, if it is known.
    #[doc(hidden)]
    pub fn time_ms(&self, place: usize) -> Option<u64> {
        let (begin, mut runs) = self.runs_from(place);
        runs.next().filter(|run| place - begin < run.count as usize && run.time_ms > 0).map(|run| run.time_ms)
    }

    /// Returns the runs of times from the last one that begins at or before a position, and the position of that run.
    fn runs_from(&self, place: usize) -> (usize, vec_deque::Iter<'_, TimeRun>) {
        let origin = self.times.front().map_or(0, |run| run.start.0);
        let begin_of = |run: &TimeRun| run.start.0.wrapping_sub(origin) as usize;
        let skipped = self.times.partition_point(|run| begin_of(run) <= place).saturating_sub(1);
        (self.times.get(skipped).map_or(0, begin_of), self.times.range(skipped..))
    }

    /// Returns the times of all entries, followed by `None` without an end.
    #[doc(hidden)]
    pub fn times_ms(&self) -> impl Iterator<Item = Option<u64>> {
        let known = self.times.iter().flat_map(|run| std::iter::repeat_n(run.time_ms, run.count as usize));
        known.chain(std::iter::repeat(0)).map(|time| (time > 0).then_some(time))
    }

    /// Returns the details of an entry.
    #[doc(hidden)]
    pub fn details(&self, seq: Seq) -> Option<&Details> {
        self.details.get(self.count_before(seq)).filter(|(own, _)| *own == seq).map(|(_, details)| &**details)
    }

    /// Counts the entries with details before `seq`.
    #[inline]
    fn count_before(&self, seq: Seq) -> usize {
        let (Some((first, _)), Some((last, _))) = (self.details.front(), self.details.back()) else { return 0 };
        let count = self.details.len();
        match seq.0.saturating_sub(first.0) {
            _ if seq > *last => count,
            // The fast path: every entry has details.
            distance if last.0 - first.0 < count as u64 => distance as usize,
            _ => self.details.partition_point(|(own, _)| *own < seq),
        }
    }

    fn details_in(&self, seqs: Range<Seq>) -> vec_deque::Iter<'_, (Seq, Arc<Details>)> {
        self.details.range(self.count_before(seqs.start)..self.count_before(seqs.end))
    }

    /// Returns the lowest level of a chain that may contain these times and details.
    pub(crate) fn level(&self) -> u8 {
        let of_times = if self.times.is_empty() { LEVEL_FIRST } else { LEVEL_WITH_EXTRAS };
        self.details.iter().map(|(_, details)| details.level()).fold(of_times, u8::max)
    }

    /// Returns the first entry and the size of a group if the entries before `end` are only a part of it.
    pub(in crate::ledger) fn group_cut_at(&self, end: Seq) -> Option<(Seq, usize)> {
        let before = self.details_in(Seq(end.0.saturating_sub(TOGETHER_MAX as u64))..end).rev();
        let (first, details) = before.into_iter().find(|(_, details)| details.together > 1)?;
        let count = details.together as usize;
        (first.plus(count as u64) > end).then_some((*first, count))
    }

    /// Returns the entries of the group that an entry is in.
    pub(in crate::ledger) fn group_of(&self, seq: Seq) -> Option<impl Iterator<Item = Seq>> {
        let begins_here = self.details(seq).map(|details| details.together as usize).filter(|count| *count > 1);
        let (first, count) = begins_here.map(|count| (seq, count)).or_else(|| self.group_cut_at(seq))?;
        Some((0..count as u64).map(move |index| first.plus(index)))
    }

    /// Returns all entries with details.
    pub(crate) fn all_details(&self) -> impl Iterator<Item = (Seq, &Details)> {
        self.details.iter().map(|(seq, details)| (*seq, &**details))
    }

    /// Adds a time for `count` entries that follow `before` others.
    #[doc(hidden)]
    pub fn push(&mut self, before: usize, count: usize, time_ms: u64) {
        if self.times.is_empty() && time_ms == 0 {
            return;
        }
        // Earlier entries may have no times.
        self.add(before.saturating_sub(self.timed), 0);
        self.add(count, time_ms);
    }

    /// Gives the unknown time 0 to those of `count` entries that have none, unless no entry has a time.
    pub(crate) fn pad_to(&mut self, count: usize) {
        self.push(count, 0, 0);
    }

    fn add(&mut self, count: usize, time_ms: u64) {
        let Ok(count @ 1..) = u32::try_from(count) else { return };
        self.timed += count as usize;
        match self.times.back_mut() {
            Some(last) if last.time_ms == time_ms => last.count = last.count.saturating_add(count),
            last => {
                let start = IgnoredInEq(last.map_or(0, |last| last.start.0.wrapping_add(last.count)));
                self.times.push_back(TimeRun { count, time_ms, start });
            }
        }
    }

    /// Adds the details of an entry.
    #[doc(hidden)]
    pub fn put(&mut self, seq: Seq, details: Details) {
        self.put_shared(seq, details.into());
    }

    /// Like [`Extras::put`], without a copy.
    pub(crate) fn put_shared(&mut self, seq: Seq, details: Arc<Details>) {
        if !details.is_empty() {
            self.insert(seq, details);
        }
    }

    fn insert(&mut self, seq: Seq, details: Arc<Details>) {
        let position = self.count_before(seq);
        match self.details.get_mut(position) {
            None => self.details.push_back((seq, details)),
            Some((own, old)) if *own == seq => *old = details,
            Some(_) => self.details.insert(position, (seq, details)),
        }
    }

    /// Removes the first `count` entries. `next` is the first one that remains.
    pub(crate) fn drop_front(&mut self, mut count: usize, next: Seq) {
        while let Some(run) = self.times.front_mut() {
            let taken = run.count.min(u32::try_from(count).unwrap_or(u32::MAX));
            count -= taken as usize;
            self.timed -= taken as usize;
            run.count -= taken;
            run.start.0 = run.start.0.wrapping_add(taken);
            if run.count > 0 {
                break;
            }
            self.times.pop_front();
        }
        self.details.drain(..self.count_before(next));
        self.normalize();
    }

    /// Returns the times and details of the entries at these positions. `first` is the entry at position 0.
    #[must_use]
    #[doc(hidden)]
    pub fn of(&self, first: Seq, places: Range<usize>) -> Self {
        let mut slice = Self::default();
        let (mut begin, runs) = self.runs_from(places.start);
        for TimeRun { count, time_ms: time, .. } in runs {
            let end = begin + *count as usize;
            slice.add(end.min(places.end).saturating_sub(begin.max(places.start)), *time);
            begin = end;
            if begin >= places.end {
                break;
            }
        }
        slice.push(places.len(), 0, 0);
        let seqs = first.plus(places.start as u64)..first.plus(places.end as u64);
        if seqs.start < seqs.end {
            slice.details = self.details_in(seqs).cloned().collect();
        }
        slice.normalize();
        slice
    }

    /// Appends the times and details of `count` entries that follow `before` others.
    #[doc(hidden)]
    pub fn append(&mut self, before: usize, count: usize, more: Self) {
        if more.times.is_empty() {
            self.push(before, count, 0);
        } else {
            let mut offset = before;
            for TimeRun { count, time_ms: time, .. } in more.times {
                self.push(offset, count as usize, time);
                offset += count as usize;
            }
        }
        for (seq, details) in more.details {
            self.insert(seq, details);
        }
    }

    /// Removes the times if none is known, so that equal values have one form.
    fn normalize(&mut self) {
        if self.times.iter().all(|run| run.time_ms == 0) {
            self.times.clear();
            self.timed = 0;
        }
    }

    /// Counts the entries from `first` on that fit into the room of `room` plain entries. At least one fits if there is
    /// any room.
    #[doc(hidden)]
    pub fn within(&self, first: Seq, count: usize, room: usize) -> usize {
        let mut fitting = count.min(room);
        let mut left = room;
        for (seq, details) in self.details.range(self.count_before(first)..) {
            let place = usize::try_from(seq.0 - first.0).unwrap_or(usize::MAX);
            // Each entry with details up to this one takes additional room, so that fewer entries fit.
            if place >= fitting {
                break;
            }
            left = left.saturating_sub(room_of(details));
            fitting = fitting.min(left.max(place));
        }
        let fitting = fitting.max(count.min(room).min(1));

        // A group is never split, even if it needs more room.
        match self.group_cut_at(first.plus(fitting as u64)) {
            Some((begin, together)) if fitting < count => match begin.0.saturating_sub(first.0) {
                0 => together.min(count),
                before => usize::try_from(before).unwrap_or(fitting),
            },
            _ => fitting,
        }
    }

    /// Returns the room that `count` entries from `first` on need.
    pub(crate) fn room(&self, first: Seq, count: usize) -> usize {
        if count == 0 || self.details.is_empty() {
            return count;
        }
        count + self.details_in(first..first.plus(count as u64)).map(|(_, details)| room_of(details)).sum::<usize>()
    }

    /// Returns true if this is the proper form for `count` entries from `first` on.
    pub(crate) fn fits(&self, first: Seq, count: usize) -> bool {
        let mut entries = 0;
        let mut before = None;
        for TimeRun { count, time_ms: time, .. } in &self.times {
            entries += u64::from(*count);
            if *count == 0 || before.replace(*time) == Some(*time) {
                return false;
            }
        }
        let times = self.times.is_empty() || (entries == count as u64 && self.times.iter().any(|run| run.time_ms > 0));

        // A peer may send any number.
        let Some(end) = first.0.checked_add(count as u64) else { return false };
        let seqs = first..Seq(end);
        let is_whole = |(seq, details): &(Seq, Arc<Details>)| {
            let together = u64::from(details.together);
            together <= TOGETHER_MAX as u64 && seq.0.saturating_add(together) <= end
        };
        let all = self.details.iter().all(|(seq, details)| seqs.contains(seq) && !details.is_empty());
        times && all && self.details.iter().all(is_whole)
    }

    /// Returns an upper bound of the encoded length.
    #[doc(hidden)]
    pub fn bytes_bound(&self) -> usize {
        16 + 15 * self.times.len() + self.details.iter().map(|(_, details)| 10 + details.bytes_bound()).sum::<usize>()
    }

    pub(crate) fn read(from: &mut ValueReader<'_>) -> Option<Self> {
        from.row(2)?;
        let times = from.rows(3, |from| {
            from.row(2)?;
            Some((u32::try_from(from.number()?).ok()?, from.number()?))
        })?;
        let details = from.rows(6, |from| {
            from.row(2)?;
            Some((Seq(from.number()?), Details::read(from)?.into()))
        })?;
        Some(StoredExtras(times, details).into())
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        hasher.number(self.times.len() as u64);
        for TimeRun { count, time_ms: time, .. } in &self.times {
            hasher.number((*count).into()).number(*time);
        }
        hasher.number(self.details.len() as u64);
        for (seq, details) in &self.details {
            hasher.number(seq.0);
            details.hash_into(hasher);
        }
    }
}

/// Returns the room that these details need in a block, as a number of entries.
fn room_of(details: &Details) -> usize {
    if details.metadata.is_empty() { DETAILS_IN_ENTRIES } else { DETAILS_IN_ENTRIES + METADATA_IN_ENTRIES }
}

#[cfg(test)]
mod tests;
