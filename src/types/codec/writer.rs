//! A MessagePack writer without serde. It needs a quarter of the time, and is used for data with thousands of values.

use serde::Serialize;

use super::encode_into;
use super::markers::{BIN8, FIXARRAY, FIXMAP, FIXSTR, NIL, STR8, U8, U16, U32, U64};

/// Appends values with the bytes that [`encode_into`] gives them.
pub(crate) struct ValueWriter<'a>(pub(crate) &'a mut Vec<u8>);

impl ValueWriter<'_> {
    /// Writes the beginning of a struct with fewer than 16 fields.
    pub(crate) fn begin(&mut self, fields: u8) -> &mut Self {
        self.0.push(FIXMAP | fields);
        self
    }

    /// Writes the name of a field.
    pub(crate) fn name(&mut self, name: &str) -> &mut Self {
        self.value(&name)
    }

    /// Writes any value with serde.
    pub(crate) fn value(&mut self, value: &impl Serialize) -> &mut Self {
        encode_into(self.0, value);
        self
    }

    /// Writes the beginning of an array with fewer than 16 values.
    #[inline]
    pub(crate) fn row(&mut self, values: u8) -> &mut Self {
        self.0.push(FIXARRAY | values);
        self
    }

    /// Writes the beginning of an array, and makes room for its values, which have about `typical_bytes` each.
    pub(crate) fn rows(&mut self, count: usize, typical_bytes: usize) -> &mut Self {
        self.0.reserve(count * typical_bytes);
        let count = u32::try_from(count).expect("values are bounded far below 4 GiB");
        rmp::encode::write_array_len(self.0, count).expect("a Vec takes every byte");
        self
    }

    /// Writes the beginning of a text with fewer than 256 bytes. The caller appends these.
    #[inline]
    pub(crate) fn text_of(&mut self, length: usize) -> &mut Vec<u8> {
        match u8::try_from(length).expect("the text is short") {
            short @ ..32 => self.0.push(FIXSTR | short),
            length => self.0.extend_from_slice(&[STR8, length]),
        }
        self.0
    }

    /// Writes 16 bytes.
    #[inline]
    pub(crate) fn bytes(&mut self, bytes: &[u8; 16]) -> &mut Self {
        self.0.extend_from_slice(&[BIN8, 16]);
        self.0.extend_from_slice(bytes);
        self
    }

    /// Writes a number in its shortest form.
    #[inline(always)]
    pub(crate) fn number(&mut self, number: u64) -> &mut Self {
        match number.to_be_bytes() {
            [.., last] if number < 1 << 7 => self.0.push(last),
            [.., last] if number < 1 << 8 => self.0.extend_from_slice(&[U8, last]),
            [.., a, b] if number < 1 << 16 => self.0.extend_from_slice(&[U16, a, b]),
            [.., a, b, c, d] if number < 1 << 32 => self.0.extend_from_slice(&[U32, a, b, c, d]),
            [a, b, c, d, e, f, g, h] => self.0.extend_from_slice(&[U64, a, b, c, d, e, f, g, h]),
        }
        self
    }

    /// Writes a number that may be missing.
    #[inline]
    pub(crate) fn optional(&mut self, number: Option<u64>) -> &mut Self {
        match number {
            Some(number) => return self.number(number),
            None => self.0.push(NIL),
        }
        self
    }
}

/// Appends the first `length` bytes of `padded`. It copies the padding too, and cuts it off: a copy of a constant
/// length needs no call of `memcpy`.
#[inline]
pub(crate) fn append_padded<const N: usize>(to: &mut Vec<u8>, padded: &[u8; N], length: usize) {
    let end = to.len() + length;
    match padded.first_chunk::<16>() {
        Some(start) if length <= 16 => to.extend_from_slice(start),
        _ => to.extend_from_slice(padded),
    }
    to.truncate(end);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_all_lengths_have_the_bytes_of_serde() {
        let numbers = (0..64).flat_map(|bit| [(1 << bit) - 1, 1 << bit]).chain([u64::MAX]);
        for number in numbers.map(Some).chain([None]) {
            let (mut written, mut encoded) = (Vec::new(), Vec::new());
            ValueWriter(&mut written).optional(number);
            encode_into(&mut encoded, &number);
            assert_eq!(written, encoded, "{number:?}");
        }
    }
}
