//! Derives the ids of the lines of `paxbank run`. They are the same in every run of the file with the same run id.
//!
//! A home forgets old ids, and then rejects them. So each line has a sequence of ids, which differ only in their times.
//! A *step* is a position in that sequence, and each step is one second later than the one before.

use crate::input::triplets::Triplet;
use crate::types::{Hash, Hasher, TransferId};

/// Time between two successive ids of a line, in milliseconds.
///
/// A home remembers more ids than it can decide in this time. So each line always has an id between those that the home
/// has forgotten and the clock of the home.
const STEP_MS: u64 = 1_000;

/// Maximum number of steps between the clock of a home and an id.
///
/// Homes accept ids that are a minute ahead. A few seconds are left for differences between clocks.
const STEPS_AHEAD_MAX: u64 = 50;

/// Greatest time of an id, in milliseconds: the time has 48 bits.
const UNIX_MS_MAX: u64 = (1 << 48) - 1;
/// Greatest value of the other 80 bits of an id.
const REST_MAX: u128 = (1 << 80) - 1;

/// Part that all ids of a line share: everything except the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LineKey(u128);

impl From<LineKey> for u128 {
    fn from(key: LineKey) -> Self {
        key.0
    }
}

/// Ids of the lines of a run.
///
/// The ids of step 0 are the same as in release 0.1.0. A later id is used only if the home will never execute the id
/// before it, and has not done so.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ids {
    run: TransferId,
    unix_ms: u64,
}

impl Ids {
    pub(super) fn new(run: TransferId) -> Self {
        // The ids of all lines begin with the time of the run's id, because the bank forgets old ids first.
        Self { run, unix_ms: run.unix_ms() }
    }

    pub(super) fn run(&self) -> TransferId {
        self.run
    }

    /// Returns the key of a line, which depends on the run's id, the content of the line, and its number among the
    /// lines with the same content.
    ///
    /// Lines can be added, removed and moved between two runs, and transfers that were sent keep their ids.
    pub(super) fn line(&self, triplet: &Triplet, number: u64) -> LineKey {
        let mut hasher = Hasher::new("paxos-banking run 1");
        hasher.bytes(&self.run.to_bytes());
        LineKey(hash(hasher, triplet, number) & REST_MAX)
    }

    /// Returns the id of a line at a step.
    pub(super) fn id(&self, line: LineKey, step: u64) -> TransferId {
        TransferId::from_parts(self.unix_ms_at(step), line.0)
    }

    /// Returns an id that is not less than that of any line at a step.
    pub(super) fn last_of(&self, step: u64) -> TransferId {
        self.id(LineKey(REST_MAX), step)
    }

    /// Returns the first step at which the id of a line is greater than `expired`.
    pub(super) fn step_above(&self, line: LineKey, expired: TransferId) -> u64 {
        let step = self.step_of(expired);
        if self.id(line, step) > expired { step } else { step + 1 }
    }

    /// Returns the step of an id, or the last step before it.
    pub(super) fn step_of(&self, id: TransferId) -> u64 {
        self.step_at(id.unix_ms())
    }

    /// Returns the last step whose time has come at `unix_ms`, or the first step if there is none.
    pub(super) fn step_at(&self, unix_ms: u64) -> u64 {
        unix_ms.saturating_sub(self.unix_ms) / STEP_MS
    }

    /// Returns the last step that a home accepts when its clock shows `unix_ms`.
    pub(super) fn last_step_at(&self, unix_ms: u64) -> u64 {
        self.step_at(unix_ms) + STEPS_AHEAD_MAX
    }

    /// Returns true if an id may belong to this run. One in a thousand later ids of other clients also passes.
    pub(super) fn may_be_of_run(&self, id: TransferId) -> bool {
        id.unix_ms().checked_sub(self.unix_ms).is_some_and(|since| since.is_multiple_of(STEP_MS))
    }

    fn unix_ms_at(&self, step: u64) -> u64 {
        self.unix_ms.saturating_add(step.saturating_mul(STEP_MS)).min(UNIX_MS_MAX)
    }
}

/// Returns the key of the line that an id of a run belongs to.
pub(super) fn key_in(id: TransferId) -> LineKey {
    LineKey(u128::from(id) & REST_MAX)
}

/// Returns a hash that is equal for lines with the same content.
pub(super) fn content(triplet: &Triplet) -> u128 {
    hash(Hasher::new("paxos-banking line 1"), triplet, 0)
}

fn hash(mut hasher: Hasher, Triplet { from, to, amount }: &Triplet, number: u64) -> u128 {
    for account in [from, to] {
        account.hash_into(&mut hasher);
    }
    bits(hasher.number(amount.units()).number(number).finish())
}

/// Returns the first 128 bits of a hash, which are enough to tell it from all others.
pub(super) fn bits(hash: Hash) -> u128 {
    hash.as_bytes()[..16].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn triplet(from: &str, to: &str, units: u64) -> Triplet {
        Triplet { from: from.parse().unwrap(), to: to.parse().unwrap(), amount: crate::types::Amount::new(units) }
    }

    fn ids() -> Ids {
        Ids::new("01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap())
    }

    #[test]
    fn the_first_ids_of_a_run_are_those_of_release_0_1_0() {
        let first = |number| ids().id(ids().line(&triplet("A", "bob@B", 4), number), 0).to_string();
        assert_eq!([first(1), first(2)], ["01ARZ3NDEKFMET1QQX0WXGXBCY", "01ARZ3NDEKG3HEEF1K4TN3WN8G"]);
    }

    #[test]
    fn the_ids_of_a_line_ascend_and_each_names_the_line() {
        let (ids, line) = (ids(), ids().line(&triplet("A", "B", 4), 1));
        for step in 0..100 {
            let id = ids.id(line, step);
            assert!(id < ids.id(line, step + 1) && id <= ids.last_of(step));
            assert!(ids.may_be_of_run(id) && key_in(id) == line);
            assert_eq!(ids.step_above(line, id), step + 1);
            assert_eq!(ids.step_above(line, ids.last_of(step)), step + 1);
            assert_eq!(ids.step_above(line, (u128::from(id) - 1).into()), step);
        }
        assert_eq!(ids.step_above(line, 0.into()), 0);
        assert!(!ids.may_be_of_run((u128::from(ids.id(line, 1)) + (1 << 80)).into()), "a millisecond later");
    }
}
