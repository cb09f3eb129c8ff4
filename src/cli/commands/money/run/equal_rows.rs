//! Sums up the lines that only their order tells apart, so that a resumed run notices if they were edited.
//!
//! A file pays a rent of 50 for January and for February. The lines are *equal*, because they have the same accounts
//! and amount, so their ids differ only by their numbers, 1 and 2. If the user deletes January after it was paid,
//! February gets the number 1, and its site would report January's approval.
//!
//! Equal lines are *ambiguous* unless all of them have references, by which a site recognizes them under any id.

use super::ids::bits;
use crate::ledger::Details;
use crate::types::{AccountId, Hasher};

/// A hash of all that distinguishes a line from an equal one. The lowest bit is set if the line has a reference.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LineLabel(pub(super) u64);

impl LineLabel {
    /// Returns the label of a line whose further payers are `others`.
    pub(super) fn new(details: &Details, others: &[AccountId]) -> Self {
        let Details { reference, note, refund_of, .. } = details;
        // The fast path: the line is only a triplet.
        if reference.is_none() && note.is_none() && refund_of.is_none() && others.is_empty() {
            return Self::default();
        }

        let mut hasher = Hasher::new("paxos-banking label 1");
        hasher.text(&details.reference_key().unwrap_or_default()).text(note.as_deref().unwrap_or_default());
        hasher.bytes(&refund_of.map(|payment| payment.to_bytes()).unwrap_or_default());
        for payer in others {
            payer.hash_into(&mut hasher);
        }
        Self((bits(hasher.finish()) as u64) << 1 | u64::from(reference.is_some()))
    }

    fn has_reference(self) -> bool {
        self.0 & 1 == 1
    }
}

/// The number of some ambiguous lines, and the sum of their hashes.
///
/// A line's hash includes its number among the equal ones. So the sum changes if equal lines exchange their places,
/// but not if they move past other lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AmbiguousLines {
    pub(super) count: u32,
    pub(super) sum: u32,
}

impl AmbiguousLines {
    pub(super) fn add(&mut self, more: Self) {
        self.count = self.count.saturating_add(more.count);
        self.sum = self.sum.wrapping_add(more.sum);
    }
}

/// The place of a line among the equal ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// The number of the line, from 1 on.
    pub(super) number: u64,
    /// The lines that become ambiguous with this one. The sum over the first lines of a file is therefore the same as
    /// if the file ended there.
    pub(super) ambiguous: AmbiguousLines,
}

impl Place {
    /// Returns true if the equal lines before this one were not ambiguous, and are now.
    pub(super) fn begins_ambiguity(self) -> bool {
        self.ambiguous.count > 1
    }
}

/// The equal lines of one triplet that were read so far.
#[derive(Default)]
pub(super) struct EqualLines {
    count: u64,
    lacks_reference: bool,
    /// The lines that no `Place` includes yet.
    not_yet_ambiguous: AmbiguousLines,
}

impl EqualLines {
    /// Adds the next line, whose triplet has the hash `content`.
    pub(super) fn add(&mut self, content: u128, label: LineLabel) -> Place {
        self.count += 1;
        self.lacks_reference |= !label.has_reference();
        let hash = mix(mix(content as u64 ^ self.count) ^ label.0);
        self.not_yet_ambiguous.add(AmbiguousLines { count: 1, sum: hash as u32 });

        let is_ambiguous = self.count > 1 && self.lacks_reference;
        let ambiguous =
            if is_ambiguous { std::mem::take(&mut self.not_yet_ambiguous) } else { AmbiguousLines::default() };
        Place { number: self.count, ambiguous }
    }
}

/// Spreads each bit of a number over the result. A cryptographic hash for each line would slow down large files.
fn mix(number: u64) -> u64 {
    // 2^64 divided by the golden ratio, which is odd.
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    (0..3).fold(number, |number, _| {
        let product = number.wrapping_mul(FACTOR);
        product ^ (product >> 32)
    })
}
