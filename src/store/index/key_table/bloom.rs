//! A split block Bloom filter: all bits of a key are in one cache line, one in each word.
//!
//! The filter answers whether a key may have been added. It is never wrong about "no".

use std::sync::atomic::{AtomicU64, Ordering};

use super::KeyHash;

/// Number of keys from which on a filter is *large*, and gets fewer bits for each key. A search asks all filters, and
/// their false positives add up. So the many small ones get enough bits to have almost none.
const LARGE_KEYS: u64 = 16 << 20;

/// Bits for each key of a small and of a large filter. About 1 in 25,000 and 1 in 1,100 other keys pass.
const SMALL_BITS: u64 = 28;
const LARGE_BITS: u64 = 16;

const WORDS: usize = 8;
pub(super) const LINE_BYTES: usize = size_of::<CacheLine>();

#[derive(Default)]
#[repr(align(64))]
struct CacheLine([AtomicU64; WORDS]);

/// A filter to which one thread adds keys, while others may read it.
pub(in crate::store::index) struct BloomFilter(Vec<CacheLine>);

/// Returns the number of cache lines in the filter for a number of keys.
pub(super) fn lines_for(keys: u64) -> usize {
    let bits = keys.saturating_mul(if keys < LARGE_KEYS { SMALL_BITS } else { LARGE_BITS });
    usize::try_from(bits / (8 * LINE_BYTES as u64) + 1).unwrap_or(usize::MAX)
}

/// Returns the line of a key in a filter with so many lines. Sorted keys fill it from its beginning to its end.
#[inline]
pub(super) fn line_of(KeyHash(hash): KeyHash, lines: usize) -> usize {
    // The 55 bits of the hash, as a fraction of 1, select the line.
    ((u128::from(hash << 9) * lines as u128) >> 64) as usize
}

/// Returns the bit of a key in each word of its line.
#[inline]
fn bits_of(KeyHash(hash): KeyHash) -> impl Iterator<Item = u64> {
    // Fibonacci hashing gives 48 further bits. Each word takes 6 of them as the number of its bit.
    let mixed = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
    (0..WORDS).map(move |number| 1 << ((mixed >> (6 * number)) & 63))
}

/// Adds a key to its line, as a file has it.
#[inline]
pub(super) fn add_to_line(line: &mut [u8; LINE_BYTES], hash: KeyHash) {
    let (words, _) = line.as_chunks_mut();
    for (word, bit) in words.iter_mut().zip(bits_of(hash)) {
        *word = (u64::from_le_bytes(*word) | bit).to_le_bytes();
    }
}

/// Like [`BloomFilter::may_have`], for the key's line as a file has it.
pub(super) fn line_may_have(line: &[u8; LINE_BYTES], hash: KeyHash) -> bool {
    line.as_chunks().0.iter().zip(bits_of(hash)).all(|(word, bit)| u64::from_le_bytes(*word) & bit != 0)
}

impl BloomFilter {
    pub(super) fn with_room_for(keys: u64) -> Self {
        Self((0..lines_for(keys)).map(|_| CacheLine::default()).collect())
    }

    /// Returns the words of a key, each with its bit.
    #[inline]
    fn bits(&self, hash: KeyHash) -> impl Iterator<Item = (&AtomicU64, u64)> {
        self.0[line_of(hash, self.0.len())].0.iter().zip(bits_of(hash))
    }

    #[inline]
    pub(super) fn add(&self, hash: KeyHash) {
        for (word, bit) in self.bits(hash) {
            word.store(word.load(Ordering::Relaxed) | bit, Ordering::Relaxed);
        }
    }

    /// Returns false if a filtered key was certainly not added.
    #[inline]
    pub(in crate::store::index) fn may_have(&self, hash: KeyHash) -> bool {
        // Without a branch for each word, the processor loads the lines of several filters at once.
        self.bits(hash).fold(0, |missing, (word, bit)| missing | bit & !word.load(Ordering::Relaxed)) == 0
    }

    pub(super) fn set_line(&mut self, number: usize, bytes: &[u8; LINE_BYTES]) {
        for (word, bytes) in self.0[number].0.iter_mut().zip(bytes.as_chunks().0) {
            *word.get_mut() = u64::from_le_bytes(*bytes);
        }
    }
}
