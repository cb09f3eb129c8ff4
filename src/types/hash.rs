//! BLAKE3 hashes, and a hasher with unambiguous input.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::codec::append_padded;

/// A BLAKE3 hash of 32 bytes, shown as 64 lower-case hex digits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hash([u8; 32]);

/// The text is not 64 hex digits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a hash; a hash is 64 hexadecimal digits")]
pub struct HashError(String);

impl Hash {
    /// The hash with only zeros.
    pub const ZERO: Self = Self([0; 32]);

    /// Creates a hash from its bytes.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the first 8 hex digits, for people.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_owned()
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

impl FromStr for Hash {
    type Err = HashError;

    fn from_str(text: &str) -> Result<Self, HashError> {
        blake3::Hash::from_hex(text)
            .map(|hash| Self(hash.into()))
            .map_err(|_| HashError(text.chars().take(70).collect()))
    }
}

impl Serialize for Hash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { serializer.serialize_bytes(&self.0) }
    }
}

impl<'de> Deserialize<'de> for Hash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct HashVisitor;
        impl serde::de::Visitor<'_> for HashVisitor {
            type Value = Hash;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a hash of 32 bytes")
            }

            fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Hash, E> {
                bytes.try_into().map(Hash).map_err(|_| E::invalid_length(bytes.len(), &self))
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Hash, E> {
                text.parse().map_err(E::custom)
            }
        }
        if deserializer.is_human_readable() {
            deserializer.deserialize_str(HashVisitor)
        } else {
            deserializer.deserialize_bytes(HashVisitor)
        }
    }
}

/// Hashes numbers (8 bytes, little endian), and texts and bytes (each after its length) with BLAKE3.
///
/// Different inputs never give the same stream of bytes, because each stream begins with the name of its purpose, and
/// lengths come first. Small parts are buffered, because BLAKE3 is several times as fast with many kilobytes at once.
#[derive(Clone)]
pub struct Hasher {
    buffer: Vec<u8>,
    /// `None` until the buffer was full for the first time.
    hasher: Option<blake3::Hasher>,
}

/// Number of bytes that are hashed at once. The widest instructions take 16 chunks of a kilobyte, if all earlier input
/// was a multiple of that.
const PORTION_BYTES: usize = 32 << 10;

impl Hasher {
    /// Creates a hasher. `domain` names the purpose, so that hashes of different purposes differ.
    pub fn new(domain: &str) -> Self {
        let mut hasher = Self { buffer: Vec::with_capacity(256), hasher: None };
        hasher.text(domain);
        hasher
    }

    #[inline]
    fn add(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PORTION_BYTES {
            self.hash_portion();
        }
    }

    #[cold]
    fn hash_portion(&mut self) {
        self.hasher.get_or_insert_default().update(&self.buffer[..PORTION_BYTES]);
        self.buffer.drain(..PORTION_BYTES);
    }

    /// Adds a number.
    #[inline]
    pub fn number(&mut self, number: u64) -> &mut Self {
        self.add(&number.to_le_bytes());
        self
    }

    /// Adds the length of some bytes, and then the bytes.
    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.number(bytes.len() as u64);
        let (first, rest) = bytes.split_at(bytes.len().min(PORTION_BYTES - self.buffer.len()));
        self.add(first);
        // If there is a rest, the buffer is empty now.
        let (portions, last) = rest.as_chunks::<PORTION_BYTES>();
        if !portions.is_empty() {
            self.hasher.get_or_insert_default().update(portions.as_flattened());
        }
        self.add(last);
        self
    }

    /// Like [`Hasher::bytes`], for the first `length` bytes of `padded`. A copy of a constant length is quicker.
    #[inline]
    pub(crate) fn padded<const N: usize>(&mut self, padded: &[u8; N], length: usize) -> &mut Self {
        self.number(length as u64);
        append_padded(&mut self.buffer, padded, length);
        // Adds nothing, but hashes the buffer if it is full.
        self.add(&[]);
        self
    }

    /// Adds the length of a text, and then the text.
    pub fn text(&mut self, text: &str) -> &mut Self {
        self.bytes(text.as_bytes())
    }

    /// Adds another hash.
    pub fn hash(&mut self, hash: &Hash) -> &mut Self {
        self.add(hash.as_bytes());
        self
    }

    /// Returns the hash of everything added.
    pub fn finish(&mut self) -> Hash {
        let hash = match &mut self.hasher {
            Some(hasher) => hasher.update(&std::mem::take(&mut self.buffer)).finalize(),
            None => blake3::hash(&self.buffer),
        };
        Hash(hash.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_is_not_hashed() {
        let (mut plain, mut padded) = (Hasher::new("test"), Hasher::new("test"));
        for length in (0..=64).cycle().take(5_000) {
            plain.bytes(&[7; 64][..length]);
            padded.padded(&[7; 64], length);
        }
        assert_eq!(padded.finish(), plain.finish());
    }

    #[test]
    fn a_hash_reads_back_what_it_shows() {
        let hash = Hasher::new("test").number(7).finish();
        assert_eq!(hash.to_string().parse(), Ok(hash));
        assert_eq!(hash.to_string().len(), 64);
        assert!("xyz".parse::<Hash>().is_err());
    }

    #[test]
    fn however_the_input_is_cut_it_is_the_hash_of_the_whole() {
        let all: Vec<u8> = (0..400_000_u32).map(|place| (place % 251) as u8).collect();
        for cut in [1, 7, 1_000, PORTION_BYTES - 8, PORTION_BYTES - 1, PORTION_BYTES, PORTION_BYTES + 1, all.len()] {
            for length in [0, 1, PORTION_BYTES, PORTION_BYTES + 1, all.len()] {
                let (mut hasher, mut whole) = (Hasher { buffer: Vec::new(), hasher: None }, Vec::new());
                for piece in all[..length].chunks(cut) {
                    hasher.bytes(piece);
                    whole.extend([&(piece.len() as u64).to_le_bytes(), piece].concat());
                }
                assert_eq!(hasher.finish(), Hash(blake3::hash(&whole).into()), "{length} bytes by {cut}");
                assert_eq!(hasher.clone().finish(), hasher.finish(), "and again");
            }
        }
    }

    #[test]
    fn where_one_text_ends_and_the_next_begins_is_part_of_the_hash() {
        let pair = |a, b| Hasher::new("test").text(a).text(b).finish();
        assert_ne!(pair("ab", "c"), pair("a", "bc"));
        assert_ne!(Hasher::new("a").finish(), Hasher::new("b").finish());
    }
}
