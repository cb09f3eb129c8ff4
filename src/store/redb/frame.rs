//! The frame before each record in the blocks file.
//!
//! Frames have a keyed hash and can be recognized at any position of the file. So the store finds blocks after a
//! damaged part. A frame also contains sums of its record, from which a few damaged bytes can be computed.

use std::ops::{Range, RangeInclusive};

use super::mark::KeyedHasher;

/// Length of a frame. The record follows.
pub(super) const FRAME_BYTES: usize = 48;

/// Alignment of frames in the file.
pub(super) const FRAME_ALIGNMENT: u64 = 16;

const HASH_BYTES: usize = 16;

/// Length of the words that the sums add up.
const WORD_BYTES: usize = 4;

/// The frame of one record.
///
/// It consists of 16 bytes of a keyed hash over its position and the other fields; the height; the length of the
/// record; and two sums over the record. Each of the last four has 8 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordFrame {
    /// Position in the file.
    pub(super) at: u64,
    /// Height of the block.
    pub(super) height: u64,
    /// Length of the record in bytes.
    length: u64,
    sums: [u64; 2],
}

impl RecordFrame {
    pub(super) fn of(at: u64, height: u64, record: &[u8]) -> Self {
        Self { at, height, length: record.len() as u64, sums: sums(record) }
    }

    pub(super) fn bytes(&self, hasher: &KeyedHasher) -> [u8; FRAME_BYTES] {
        let mut bytes = [0; FRAME_BYTES];
        let numbers = [self.height, self.length, self.sums[0], self.sums[1]].map(u64::to_le_bytes);
        bytes[HASH_BYTES..].copy_from_slice(numbers.as_flattened());
        let hash = hasher.hash([&self.at.to_le_bytes(), &bytes[HASH_BYTES..], &[]]);
        bytes[..HASH_BYTES].copy_from_slice(&hash[..HASH_BYTES]);
        bytes
    }

    /// Parses a frame. Returns `None` if the bytes are not a frame at this position with one of these heights.
    pub(super) fn parse(hasher: &KeyedHasher, at: u64, bytes: &[u8], heights: &RangeInclusive<u64>) -> Option<Self> {
        let (numbers, _) = bytes.get(HASH_BYTES..FRAME_BYTES)?.as_chunks::<8>();
        let [height, length, sum, weighted] = *numbers else { return None };
        let height = u64::from_le_bytes(height);
        // Check the height first. It excludes nearly all other bytes without a hash.
        if !heights.contains(&height) {
            return None;
        }
        let sums = [sum, weighted].map(u64::from_le_bytes);
        let frame = Self { at, height, length: u64::from_le_bytes(length), sums };
        (frame.bytes(hasher) == bytes).then_some(frame)
    }

    /// Restores a frame of which one byte is damaged, by trying all values of each byte.
    pub(super) fn restore_frame(hasher: &KeyedHasher, at: u64, bytes: &[u8], height: u64) -> Option<Self> {
        let mut bytes: [u8; FRAME_BYTES] = bytes.try_into().ok()?;
        for index in 0..FRAME_BYTES {
            let bad = bytes[index];
            for byte in 0..=u8::MAX {
                bytes[index] = byte;
                if let Some(frame) = Self::parse(hasher, at, &bytes, &(height..=height)) {
                    return Some(frame);
                }
            }
            bytes[index] = bad;
        }
        None
    }

    /// Corrects a record of which one word is damaged. The caller must verify the checksum of the result.
    pub(super) fn restore_record(&self, record: &[u8]) -> Option<Vec<u8>> {
        let [sum, weighted] = sums(record);
        // See `sums`: the two differences give the error of the word, and its position from 1 on.
        let error = sum.wrapping_sub(self.sums[0]).cast_signed();
        let position = weighted.wrapping_sub(self.sums[1]).cast_signed().checked_div(error)?;
        let start = usize::try_from(position.checked_sub(1)?).ok()?.checked_mul(WORD_BYTES)?;
        let mut restored = record.to_vec();
        let end = start.checked_add(WORD_BYTES)?.min(restored.len());
        let bad = restored.get_mut(start..end)?;
        let good = u32::try_from(i64::from(word(bad)).checked_sub(error)?).ok()?;
        let bytes = bad.len();
        bad.copy_from_slice(&good.to_le_bytes()[..bytes]);
        Some(restored)
    }

    /// Returns the position of the record.
    pub(super) fn record(&self) -> Range<u64> {
        let start = self.at + FRAME_BYTES as u64;
        start..start.saturating_add(self.length)
    }

    /// Returns the first position at which the next frame can begin.
    pub(super) fn next(&self) -> u64 {
        self.record().end.next_multiple_of(FRAME_ALIGNMENT)
    }
}

fn word(bytes: &[u8]) -> u32 {
    let mut word = [0; WORD_BYTES];
    word[..bytes.len()].copy_from_slice(bytes);
    u32::from_le_bytes(word)
}

/// Returns the sum of all words, and the sum of all words multiplied by their positions.
///
/// If one word is damaged, the difference of the first sum is its error. The difference of the second sum, divided by
/// that error, is its position.
fn sums(record: &[u8]) -> [u64; 2] {
    let (words, rest) = record.as_chunks::<WORD_BYTES>();
    let mut sum = 0_u64;
    let mut weighted = 0_u64;
    let mut position = 0_u64;
    let mut add = |word: u32| {
        position += 1;
        sum = sum.wrapping_add(u64::from(word));
        weighted = weighted.wrapping_add(position.wrapping_mul(u64::from(word)));
    };
    for word in words {
        add(u32::from_le_bytes(*word));
    }
    if !rest.is_empty() {
        add(word(rest));
    }
    [sum, weighted]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Hash;

    #[test]
    fn a_damaged_byte_of_a_record_or_frame_is_restored() {
        let hasher = KeyedHasher::Highway(Hash::from_bytes([7; 32]));
        for length in [1, 3, 4, 5, 64, 1_001] {
            let record: Vec<u8> = (0..length).map(|index| (index * 37 % 251) as u8).collect();
            let frame = RecordFrame::of(4_096, 9, &record);
            for index in 0..record.len() {
                let mut bad = record.clone();
                bad[index] ^= 1 << (index % 8);
                assert_eq!(frame.restore_record(&bad).as_ref(), Some(&record), "byte {index} of {length}");
            }
            assert_eq!(frame.restore_record(&record), None, "nothing is wrong with it");
            let bytes = frame.bytes(&hasher);
            assert_eq!(RecordFrame::parse(&hasher, 4_096, &bytes, &(1..=9)), Some(frame));
            assert_eq!(RecordFrame::parse(&hasher, 8_192, &bytes, &(1..=9)), None, "it is of its place");
        }
        let frame = RecordFrame::of(4_096, 9, &[1, 2, 3]);
        for index in 0..FRAME_BYTES {
            let mut bytes = frame.bytes(&hasher);
            bytes[index] ^= 0x81;
            assert_eq!(RecordFrame::restore_frame(&hasher, 4_096, &bytes, 9), Some(frame), "byte {index}");
            bytes[(index + 1) % FRAME_BYTES] ^= 1;
            assert_eq!(RecordFrame::restore_frame(&hasher, 4_096, &bytes, 9), None, "bytes {index} and the next");
        }
    }
}
