//! The bytes of a name, in an array of a fixed size.
//!
//! Names are compared, hashed and measured for each transfer. So the functions here treat 8 or 16 bytes as one number
//! instead of looping over bytes. The padding is zeros, which no name contains.

use super::NameError;

/// Number of characters that an error repeats of a name that is too long.
const SHOWN_CHARACTERS: usize = 12;

/// Longest name below format level 5, in bytes. Most names fit into this *start*, so the rest of the array
/// is rarely looked at.
const START_BYTES: usize = 32;

/// The bytes in the names of nodes and clients.
pub(super) const NODE_BYTES: AllowedBytes = AllowedBytes::alphanumeric_and(b"-_.");

/// The bytes in the names of accounts.
pub(super) const ACCOUNT_BYTES: AllowedBytes = AllowedBytes::alphanumeric_and(b"-_.:");

/// The bytes in a part of `NAME@NODE`.
pub(super) const FRAGMENT_BYTES: AllowedBytes = AllowedBytes::alphanumeric_and(b"-_.:@");

/// A table that is true for each byte that a name may contain.
pub(super) struct AllowedBytes([bool; 256]);

impl AllowedBytes {
    const fn alphanumeric_and(mut signs: &[u8]) -> Self {
        let mut allowed = [false; 256];
        let mut byte = 0_u8;
        while byte < 128 {
            allowed[byte as usize] = byte.is_ascii_alphanumeric();
            byte += 1;
        }
        while let [sign, rest @ ..] = signs {
            allowed[*sign as usize] = true;
            signs = rest;
        }
        Self(allowed)
    }

    /// Returns the position of the first byte that is not allowed.
    #[inline]
    pub(super) fn first_other(&self, text: &[u8]) -> Option<usize> {
        text.iter().position(|byte| !self.0[usize::from(*byte)])
    }
}

/// Up to `N` ASCII bytes, padded with zeros. So the derived order is that of the texts. `N` is a multiple of 16.
#[derive(Clone, Copy, Eq, PartialOrd, Ord)]
pub(super) struct Name<const N: usize>(pub(super) [u8; N]);

impl<const N: usize> PartialEq for Name<N> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        // Parts of 16 bytes are compared without a call.
        self.0.as_chunks::<16>().0.iter().zip(other.0.as_chunks::<16>().0).all(|(own, other)| own == other)
    }
}

impl<const N: usize> std::hash::Hash for Name<N> {
    #[inline]
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        // Numbers are quicker to hash than a slice.
        let (start, rest) = self.chunks();
        for chunk in start {
            state.write_u128(u128::from_le_bytes(*chunk));
        }
        if self.is_long() {
            for chunk in rest {
                state.write_u128(u128::from_le_bytes(*chunk));
            }
        }
    }
}

impl<const N: usize> Name<N> {
    /// Parses a name of up to `max` bytes, which is at most `N`.
    pub(super) fn parse(text: &str, allowed: &AllowedBytes, max: usize) -> Result<Self, NameError> {
        if text.len() > max {
            let name = text.chars().take(SHOWN_CHARACTERS).collect();
            return Err(NameError::TooLong { name, bytes: text.len(), max });
        }
        if let Some(place) = allowed.first_other(text.as_bytes()) {
            // All characters before it have one byte, so this is a character boundary.
            let character = text[place..].chars().next().unwrap_or_default();
            return Err(NameError::Character { name: text.to_owned(), character });
        }
        Self::of_allowed(text.as_bytes()).ok_or(NameError::Empty)
    }

    /// Creates a name from allowed bytes. Returns `None` if there are none or too many.
    #[inline(always)]
    pub(super) fn of_allowed(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() || bytes.len() > N {
            return None;
        }
        let mut name = [0; N];
        match bytes.len() {
            ..=16 => name[..16].copy_from_slice(&padded_to_16_bytes(bytes).to_le_bytes()),
            length => name[..length].copy_from_slice(bytes),
        }
        Some(Self(name))
    }

    /// Returns the first [`START_BYTES`] and the rest, in parts of 16 bytes.
    #[inline]
    fn chunks(&self) -> (&[[u8; 16]], &[[u8; 16]]) {
        self.0.as_chunks().0.split_at(N.min(START_BYTES) / 16)
    }

    #[inline]
    fn is_long(&self) -> bool {
        self.0.get(START_BYTES).is_some_and(|byte| *byte != 0)
    }

    /// Returns true if the name needs format level 5, because it is long or has a colon.
    #[inline]
    pub(super) fn is_extended(&self) -> bool {
        self.is_long() || self.contains(b':')
    }

    /// Returns true if the name has this byte.
    #[inline]
    pub(super) fn contains(&self, byte: u8) -> bool {
        // The loop has no branch, so the processor compares many bytes at once.
        self.0.iter().fold(false, |is_found, own| is_found | (*own == byte))
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        // In a little-endian number, the padding is the leading zeros.
        let length = |chunks: &[[u8; 16]]| -> usize {
            chunks.iter().map(|chunk| 16 - u128::from_le_bytes(*chunk).leading_zeros() as usize / 8).sum()
        };
        let (start, rest) = self.chunks();
        if self.0.get(16).is_none_or(|byte| *byte == 0) {
            return length(&start[..1]);
        }
        if self.is_long() { START_BYTES + length(rest) } else { length(start) }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0[..self.len()]
    }

    pub(super) fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).expect("names are ASCII: parse() let nothing else in")
    }
}

/// Returns up to 16 bytes, padded with zeros, as a little-endian number.
///
/// Two overlapping reads cover any length. A copy of the bytes would need a call, and stall the next read of the name.
#[inline(always)]
fn padded_to_16_bytes(bytes: &[u8]) -> u128 {
    let joined =
        |first: u64, last: u64, width: usize| u128::from(first) | u128::from(last) << (8 * (bytes.len() - width));
    if let (Some(first), Some(last)) = (bytes.first_chunk::<8>(), bytes.last_chunk::<8>()) {
        joined(u64::from_le_bytes(*first), u64::from_le_bytes(*last), 8)
    } else if let (Some(first), Some(last)) = (bytes.first_chunk::<4>(), bytes.last_chunk::<4>()) {
        joined(u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into(), 4)
    } else {
        bytes.iter().rev().fold(0, |chunk: u64, byte| chunk << 8 | u64::from(*byte)).into()
    }
}
