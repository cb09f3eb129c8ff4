//! The data of each account that the index keeps in memory.
//!
//! A *position* is the number of a row in the file. A *span* summarizes consecutive entries of an account, so that a
//! search can skip them: 16 entries at level 1, 256 at level 2, and so on.

use serde::{Deserialize, Serialize};

use super::row::Span;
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
}

/// A number of rows, a position or a time in 48 bits, so that an [`Account`] fits into a cache line.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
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

    fn span(&self, account: u32, level: u8) -> Span {
        let Self { before, earliest_ms, latest_ms } = *self;
        Span { account, level, before: before.get(), earliest_ms: earliest_ms.get(), latest_ms: latest_ms.get() }
    }
}

impl Account {
    pub(super) const NEW: Self = Self {
        balance: Amount::ZERO,
        entries: U48::ZERO,
        last: U48::ZERO,
        open: [OpenSpan { before: U48::ZERO, earliest_ms: U48::MAX, latest_ms: U48::ZERO }; 2],
    };

    /// Returns the number of entries.
    pub(super) fn entries(&self) -> u64 {
        self.entries.get()
    }

    /// Returns the position of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.last.get()
    }

    /// Adds an entry at this position.
    pub(super) fn add(&mut self, position: u64, time_ms: u64, balance: Amount) {
        self.balance = balance;
        self.last = U48::new(position);
        self.entries = U48::new(self.entries() + 1);
        self.open[0].include(time_ms, time_ms);
    }

    /// Returns the span of level 1 or 2 that would end with the last entry.
    pub(super) fn open_span(&self, number: u32, level: u8) -> Span {
        let [narrow, wide] = &self.open;
        let open = if level == 1 { narrow } else { wide };
        open.span(number, level)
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
