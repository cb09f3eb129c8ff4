//! The id that `paxbank run` generates remembers how its run began, so that even a pipe can be resumed safely.
//!
//! After its time, such a *marked* id has these 80 bits:
//!
//! | Bits | Contents |
//! |---|---|
//! | 22 | A checksum of all other bits. It is the mark, which one in four million other ids has by chance. |
//! | 2 | The size class, which is an index into [`CLASSES`]. |
//! | 16 | The fingerprint of the flags. |
//! | 40 | The fingerprint of the ambiguous lines (`equal_rows.rs`), and random bits. |
//!
//! Users keep these ids across upgrades, so neither the layout nor the hashes may change.

use super::equal_rows::AmbiguousLines;
use super::ids::bits;
use crate::types::{Hash, Hasher, TransferId};

const CHECKSUM_BITS: u32 = 22;
const CLASS_BITS: u32 = 2;
const FLAGS_BITS: u32 = 16;
/// Number of bits that the fingerprint of the lines shares with the random ones.
const SHARED_BITS: u32 = 40;
/// Number of bits below the checksum.
const BODY_BITS: u32 = CLASS_BITS + FLAGS_BITS + SHARED_BITS;

/// The width of the fingerprint for files with up to `count_max` ambiguous lines.
struct SizeClass {
    count_max: u32,
    fingerprint_bits: u32,
}

/// Lines may be appended, so each prefix of a file is compared with the fingerprint. With a fixed width of 16 bits, some
/// prefix of a large file would nearly always match by chance. With these widths, about one wrong file in 4,000 passes
/// at worst, up to a million ambiguous lines.
const CLASSES: [SizeClass; 4] = [
    SizeClass { count_max: 0, fingerprint_bits: 0 },
    SizeClass { count_max: 16, fingerprint_bits: 16 },
    SizeClass { count_max: 4_096, fingerprint_bits: 24 },
    SizeClass { count_max: u32::MAX, fingerprint_bits: 32 },
];

/// A run id that has the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MarkedId(TransferId);

impl MarkedId {
    /// Returns an id with the time and the last random bits of `fresh`, for a run with these flags and lines.
    pub(super) fn new(fresh: TransferId, flags: Hash, lines: AmbiguousLines) -> Self {
        let class = CLASSES.iter().take_while(|class| class.count_max < lines.count).count();
        let random_bits = SHARED_BITS - CLASSES[class].fingerprint_bits;
        let random = lowest(fresh.into(), random_bits);

        // The time is part of each hash, so that a change which one run overlooks is noticed by the next.
        let hasher = |domain| {
            let mut hasher = Hasher::new(domain);
            hasher.number(fresh.unix_ms());
            hasher
        };
        let of_flags = bits(hasher("paxos-banking run flags 1").bytes(flags.as_bytes()).finish());
        let of_lines = hasher("paxos-banking run lines 1").number(lines.count.into()).number(lines.sum.into()).finish();

        let shared = lowest(bits(of_lines), CLASSES[class].fingerprint_bits) << random_bits | random;
        let body = ((class as u128) << FLAGS_BITS | lowest(of_flags, FLAGS_BITS)) << SHARED_BITS | shared;
        Self(with_checksum(fresh.unix_ms(), body))
    }

    /// Returns `None` for an id that a user or an earlier release has chosen.
    pub(super) fn recognize(id: TransferId) -> Option<Self> {
        (with_checksum(id.unix_ms(), lowest(id.into(), BODY_BITS)) == id).then_some(Self(id))
    }

    pub(super) fn id(self) -> TransferId {
        self.0
    }

    /// Returns true if the run began with these flags.
    pub(super) fn has_flags(self, flags: Hash) -> bool {
        let fingerprint = |id: Self| lowest(u128::from(id.0) >> SHARED_BITS, FLAGS_BITS);
        fingerprint(Self::new(self.0, flags, AmbiguousLines::default())) == fingerprint(self)
    }

    /// Returns true if the run began with these flags and these ambiguous lines.
    pub(super) fn has_lines(self, flags: Hash, lines: AmbiguousLines) -> bool {
        Self::new(self.0, flags, lines) == self
    }
}

fn with_checksum(unix_ms: u64, body: u128) -> TransferId {
    let checksum = bits(Hasher::new("paxos-banking run mark 1").number(unix_ms).number(body as u64).finish());
    TransferId::from_parts(unix_ms, lowest(checksum, CHECKSUM_BITS) << BODY_BITS | body)
}

fn lowest(number: u128, bits: u32) -> u128 {
    number & ((1 << bits) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    fn flags(text: &str) -> Hash {
        Hasher::new(text).finish()
    }

    #[test]
    fn an_id_keeps_its_time_and_knows_its_flags_and_lines_in_each_size_class() {
        let fresh: TransferId = "01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap();
        for count in [0, 2, 16, 17, 4_096, 4_097, u32::MAX] {
            let lines = AmbiguousLines { count, sum: count };
            let marked = MarkedId::new(fresh, flags("first"), lines);
            assert_eq!((MarkedId::recognize(marked.id()), marked.id().unix_ms()), (Some(marked), fresh.unix_ms()));
            assert!(marked.has_flags(flags("first")) && !marked.has_flags(flags("second")));
            assert!(marked.has_lines(flags("first"), lines));
            assert!(!marked.has_lines(flags("first"), AmbiguousLines { count: count.max(2), sum: 1 }));
        }
    }

    #[test]
    fn random_ids_have_no_mark() {
        let mut entropy = Entropy::from_seed(1);
        assert!((0..10_000).all(|_| MarkedId::recognize(entropy.wide().into()).is_none()));
    }
}
