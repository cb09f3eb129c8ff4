//! The data of each account that the index keeps in memory.
//!
//! A *position* is the number of a row in the file. A *span* summarizes consecutive entries of an account, so that a
//! search can skip them: 16 entries at level 1, 256 at level 2, and so on.

use serde::{Deserialize, Serialize};

use super::row::{PlainRun, Span};
use crate::types::Amount;

/// The balance and the last entries of an account. One cache line, because each transfer reads two accounts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[repr(align(64))]
pub(super) struct Account {
    pub(super) balance: Amount,
    entries: U48,
    last: U48,
    /// The entries since the last span of level 1, and since that of level 2. Wider spans are so rare that they are
    /// computed from the file.
    open: [OpenSpan; 2],
    /// The [`PlainRun`] that ends with the last entry. Snapshots of release 0.6.0 lack it.
    #[serde(default)]
    run_entries: u16,
    #[serde(default)]
    run_credits: U48,
}

const _: () = assert!(size_of::<Account>() == 64);

/// A number in 48 bits, so that an [`Account`] fits into a cache line.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct U48(#[serde(with = "serde_bytes")] [u8; 6]);

impl U48 {
    const MAX: Self = Self([u8::MAX; 6]);
    const ZERO: Self = Self([0; 6]);

    fn new(number: u64) -> Self {
        let [a, b, c, d, e, f, _, _] = number.to_le_bytes();
        Self([a, b, c, d, e, f])
    }

    fn get(self) -> u64 {
        let [a, b, c, d, e, f] = self.0;
        u64::from_le_bytes([a, b, c, d, e, f, 0, 0])
    }
}

/// Entries that are not in a span of some level yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct OpenSpan {
    /// The position of the last entry in a span.
    before: U48,
    earliest_ms: U48,
    latest_ms: U48,
}

impl OpenSpan {
    /// Creates an empty span after this position.
    fn after(position: U48) -> Self {
        Self { before: position, earliest_ms: U48::MAX, latest_ms: U48::ZERO }
    }

    fn include(&mut self, earliest_ms: u64, latest_ms: u64) {
        self.earliest_ms = U48::new(self.earliest_ms.get().min(earliest_ms));
        self.latest_ms = U48::new(self.latest_ms.get().max(latest_ms));
    }
}

impl Account {
    /// Creates an account with its first entry. The opening balance is no credit.
    pub(super) fn opened(position: u64, time_ms: u64, balance: Amount) -> Self {
        let open = [OpenSpan::after(U48::ZERO); 2];
        let mut account =
            Self { balance, entries: U48::ZERO, last: U48::ZERO, open, run_entries: 0, run_credits: U48::ZERO };
        account.add(position, time_ms, balance);
        account
    }

    /// Returns the number of entries.
    pub(super) fn entries(&self) -> u64 {
        self.entries.get()
    }

    /// Returns the position of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.last.get()
    }

    /// Returns the run that ends with the last entry.
    pub(super) fn run(&self) -> PlainRun {
        PlainRun { entries: self.run_entries, credits: self.run_credits.get() }
    }

    pub(super) fn set_run(&mut self, run: PlainRun) {
        self.run_entries = run.entries;
        self.run_credits = U48::new(run.credits);
    }

    /// Adds an entry at this position. It continues the run, unless the sum of the credits would not fit.
    pub(super) fn add(&mut self, position: u64, time_ms: u64, balance: Amount) {
        let credits = self.run_credits.get().saturating_add(balance.units().saturating_sub(self.balance.units()));
        let longer = PlainRun { entries: self.run_entries.saturating_add(1), credits };
        self.set_run(if credits <= U48::MAX.get() { longer } else { PlainRun::default() });
        self.balance = balance;
        self.last = U48::new(position);
        self.entries = U48::new(self.entries() + 1);
        self.open[0].include(time_ms, time_ms);
    }

    /// Returns the span of level 1 or 2 that would end with the last entry.
    pub(super) fn open_span(&self, number: u32, level: u8) -> Span {
        let [narrow, wide] = &self.open;
        let open = if level == 1 { narrow } else { wide };
        Span {
            account: number,
            level,
            before: open.before.get(),
            earliest_ms: open.earliest_ms.get(),
            latest_ms: open.latest_ms.get(),
            run: self.run(),
        }
    }

    /// Ends a span of level 1 or 2 with the last entry.
    pub(super) fn end_span(&mut self, level: u8) {
        let [narrow, wide] = &mut self.open;
        match level {
            1 => {
                wide.include(narrow.earliest_ms.get(), narrow.latest_ms.get());
                *narrow = OpenSpan::after(self.last);
            }
            2 => *wide = OpenSpan::after(self.last),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_counts_only_credits_and_begins_again_before_their_sum_overflows() {
        let mut account = Account::opened(1, 0, Amount::new(100));
        let mut run_at = |balance| {
            account.add(2, 0, Amount::new(balance));
            (account.run().entries, account.run().credits)
        };
        assert_eq!([107, 50, 53].map(&mut run_at), [(2, 7), (3, 7), (4, 10)]);
        assert_eq!(
            [1 << 48, 0, 50, u64::MAX].map(&mut run_at),
            [(5, (1 << 48) - 43), (6, (1 << 48) - 43), (0, 0), (0, 0)]
        );
    }

    #[test]
    fn an_account_in_a_snapshot_of_an_earlier_release_has_an_empty_run() {
        let Account { balance, entries, last, open, .. } = Account::opened(7, 0, Amount::new(100));
        let stored = rmp_serde::to_vec(&(balance, entries, last, open)).unwrap();
        let account: Account = rmp_serde::from_slice(&stored).unwrap();
        assert_eq!((account.last(), account.run()), (7, PlainRun::default()));
    }
}
