//! Encodes and decodes values as MessagePack, for records and frames.
//!
//! - [`encode_into`] appends a value to bytes.
//! - [`decode`] reads a value from untrusted bytes, or returns a [`DecodeError`].
//! - `ValueReader` and `ValueWriter` handle operations and outcomes without serde, because they come by the million.
//!
//! Structs contain the names of their fields. So a changed order of fields cannot swap debit and credit.

use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};

use crate::types::text::brief;

mod markers;
mod reader;
mod writer;

pub(crate) use reader::ValueReader;
pub(crate) use writer::{ValueWriter, append_padded};

/// Limit of nested values. No value of the project reaches it, and no stack overflows below it.
const DEPTH_MAX: usize = 32;

/// Limit of an error message in characters, because it can contain parts of the input.
const WHY_MAX: usize = 300;

/// Reasons why bytes cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not MessagePack, or have another structure.
    #[error("it does not decode: {}", brief(&.0.to_string(), WHY_MAX))]
    Malformed(#[from] rmp_serde::decode::Error),
    /// There are bytes after the value.
    #[error("bytes are left over after its content")]
    LeftOver,
}

/// Appends the encoded value.
///
/// # Panics
/// If MessagePack cannot represent the type. This is a bug in the program, and its first test finds it.
pub fn encode_into<T: Serialize>(bytes: &mut Vec<u8>, value: &T) {
    rmp_serde::encode::write_named(bytes, value).expect("values are plain data, and a Vec takes every byte");
}

/// Decodes a value, which must fill `bytes` completely.
///
/// The input is not trusted. It cannot cause a panic, and the memory for the value is at most a small multiple of its
/// length.
///
/// # Errors
/// [`DecodeError`].
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    // `from_read` would copy each text before it is checked.
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(DEPTH_MAX);
    let value = T::deserialize(&mut deserializer)?;
    // The deserializer does not report its position. If any byte is left, this call returns a number or another error.
    match u8::deserialize(&mut deserializer) {
        Err(rmp_serde::decode::Error::InvalidMarkerRead(_)) => Ok(value),
        _ => Err(DecodeError::LeftOver),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn truncated_or_longer_input_is_rejected() {
        let mut bytes = Vec::new();
        encode_into(&mut bytes, &("text", 7u32));
        assert_eq!(decode::<(String, u32)>(&bytes).unwrap(), ("text".to_owned(), 7));
        assert_matches!(decode::<(String, u32)>(&bytes[..bytes.len() - 1]), Err(DecodeError::Malformed(_)));
        for more in 0..=u8::MAX {
            let longer = [&bytes[..], &[more]].concat();
            assert_matches!(decode::<(String, u32)>(&longer), Err(DecodeError::LeftOver), "{more}");
        }
    }

    #[test]
    fn a_length_without_data_allocates_no_memory() {
        for header in [[0xdb, 0xff, 0xff, 0xff, 0xff], [0xc6, 0xff, 0xff, 0xff, 0xff], [0xdd, 0xff, 0xff, 0xff, 0xff]] {
            assert!(decode::<String>(&header).is_err());
            assert!(decode::<Vec<u64>>(&header).is_err());
        }
    }

    #[test]
    fn errors_quote_invalid_input_briefly_and_escape_control_characters() {
        #[derive(Debug, serde::Deserialize)]
        enum Known {}
        let mut bytes = Vec::new();
        encode_into(&mut bytes, &format!("\u{1b}[2J\n{}", "x".repeat(4_000)));
        let message = decode::<Known>(&bytes).unwrap_err().to_string();
        assert!(
            message.contains("\\u{1b}[2J\\n") && !message.contains(char::is_control) && message.len() < 400,
            "{message}"
        );
    }

    #[test]
    fn excessive_nesting_is_an_error_in_every_build() {
        let mut bytes = vec![0x91; 100_000];
        bytes.push(0);
        assert!(decode::<serde_json::Value>(&bytes).is_err());
        assert!(decode::<serde::de::IgnoredAny>(&bytes).is_err());
    }
}
