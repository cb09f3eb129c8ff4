//! Marks in the write-ahead log: the header of each record, and the *seal* that follows a record once it is synced.
//!
//! Marks have a keyed hash, so the content of a record cannot be mistaken for a mark.

use highway::{HighwayHash as _, HighwayHasher, Key};

use crate::types::Hash;

/// Length of a [`RecordMark`]. The content of the record follows.
pub(super) const MARK_BYTES: usize = 32 + 8 + 8;

/// Value of the length field in a seal.
const SEAL: u64 = u64::MAX;

/// The keyed hash function of a log. It depends on the log's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyedHasher {
    /// Format 1, which is only read.
    Blake3(Hash),
    /// `HighwayHash` (Alakuijala, Cox and Wassenberg, 2016). It takes a fifth of the time of BLAKE3, and is as hard
    /// to forge without the key. Records also have checksums of their own.
    Highway(Hash),
}

impl KeyedHasher {
    pub(super) fn hash(&self, chunks: [&[u8]; 3]) -> [u8; 32] {
        match self {
            Self::Blake3(key) => {
                let mut hasher = blake3::Hasher::new_keyed(key.as_bytes());
                for chunk in chunks {
                    hasher.update(chunk);
                }
                hasher.finalize().into()
            }
            Self::Highway(key) => {
                let (words, _) = key.as_bytes().as_chunks();
                let mut hasher = HighwayHasher::new(Key(std::array::from_fn(|word| u64::from_le_bytes(words[word]))));
                for chunk in chunks {
                    hasher.append(chunk);
                }
                let mut hash = [0; 32];
                let words = hasher.finalize256().map(u64::to_le_bytes);
                hash.copy_from_slice(words.as_flattened());
                hash
            }
        }
    }
}

/// The header of a record, or a seal after it.
pub(super) struct RecordMark {
    hash: [u8; 32],
    /// The number of the record.
    pub(super) number: u64,
    length: u64,
}

impl RecordMark {
    /// Creates the mark of a record, or its seal if `content` is `None`.
    pub(super) fn of(hasher: &KeyedHasher, number: u64, content: Option<&[u8]>) -> Self {
        let length = content.map_or(SEAL, |content| content.len() as u64);
        let chunks = [&number.to_le_bytes()[..], &length.to_le_bytes(), content.unwrap_or_default()];
        Self { hash: hasher.hash(chunks), number, length }
    }

    /// Reads the beginning of a page as a mark. The caller must check the hash.
    pub(super) fn parse(page: &[u8]) -> Option<Self> {
        let (hash, rest) = page.split_first_chunk()?;
        let (number, rest) = rest.split_first_chunk()?;
        let (length, _) = rest.split_first_chunk()?;
        Some(Self { hash: *hash, number: u64::from_le_bytes(*number), length: u64::from_le_bytes(*length) })
    }

    pub(super) fn bytes(&self) -> [u8; MARK_BYTES] {
        let mut bytes = [0; MARK_BYTES];
        bytes[..32].copy_from_slice(&self.hash);
        bytes[32..40].copy_from_slice(&self.number.to_le_bytes());
        bytes[40..].copy_from_slice(&self.length.to_le_bytes());
        bytes
    }

    /// Returns the length of the record's content, or `None` for a seal.
    pub(super) fn length(&self) -> Option<u64> {
        Some(self.length).filter(|length| *length != SEAL)
    }

    /// Returns true if the hash matches this content, or a seal if `content` is `None`.
    pub(super) fn matches_content(&self, hasher: &KeyedHasher, content: Option<&[u8]>) -> bool {
        self.hash == Self::of(hasher, self.number, content).hash
    }
}
