//! Positions in event streams, which clients keep to continue after a break.
//!
//! Each bank numbers its events from 1, and a restored bank has other events above its fork. So the position that a
//! browser keeps also identifies the bank. It is still a number, as programs expect. The *fork* is the last block that
//! the restored bank shares with the lost one.

use crate::ledger::lineage::stream_mark;
use crate::types::Hash;

/// Upper limit for the number of an event. So many events would take 150 TB of disk.
const NUMBERS: u64 = 1_000_000_000_000;

/// The part of a position that identifies the bank.
#[derive(Clone, Copy)]
pub(in crate::http) struct BankMark(u64);

impl BankMark {
    /// Returns the mark of the bank with this id.
    pub(in crate::http) fn of(cluster: Hash) -> Self {
        Self(stream_mark(cluster))
    }

    /// Returns the position of the event with this number.
    pub(in crate::http) fn position(self, number: u64) -> u64 {
        self.0 * NUMBERS + number
    }

    /// Returns the number of the event at this position, or `None` if the position is one of another bank. Positions
    /// without a mark are valid too, because many programs keep only the number.
    pub(in crate::http) fn number(self, position: u64) -> Option<u64> {
        let mark = position / NUMBERS;
        (mark == 0 || mark == self.0).then_some(position % NUMBERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::lineage::STREAM_MARKS;

    #[test]
    fn a_position_is_valid_only_in_its_own_bank_and_fits_in_53_bits() {
        let [one, other] = [[7; 32], [8; 32]].map(|bytes| BankMark::of(Hash::from_bytes(bytes)));
        for number in [0, 1, 4_711, NUMBERS - 1] {
            let position = one.position(number);
            assert_eq!(
                [one.number(position), other.number(position), one.number(number)],
                [Some(number), None, Some(number)]
            );
        }
        assert!(BankMark(STREAM_MARKS).position(NUMBERS - 1) < 1 << 53);
        assert_eq!(one.number(i64::MAX.unsigned_abs()), None);
    }
}
