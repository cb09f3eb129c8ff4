//! Reads a small text file as a whole, and writes it back in the form in which it was saved.

use std::io::{self, Read};

use super::{Encoding, MARK, TextReader};

/// Longest line, in bytes: that of configuration files.
const LINE_BYTES_MAX: usize = 64 << 20;

/// The whole text of a file, and its form.
#[derive(Debug, Default)]
pub(crate) struct SavedText {
    /// The lines, each with a line feed. In an unknown code page, each byte is one character.
    pub(crate) text: String,
    /// `None` for an unknown code page.
    encoding: Option<Encoding>,
    has_mark: bool,
    has_returns: bool,
}

impl SavedText {
    pub(crate) fn read(input: impl Read) -> io::Result<Self> {
        let mut reader = TextReader::new(input, LINE_BYTES_MAX);
        let mut saved = Self::default();
        let mut bytes = Vec::new();
        while let Some(line) = reader.next_line().map_err(io::Error::other)? {
            bytes.extend(line.bytes());
            bytes.push(b'\n');
            if reader.number == 1 {
                saved.has_mark = reader.buffer.starts_with(MARK);
                saved.has_returns = reader.ended_with_return;
            }
        }
        Ok(match String::from_utf8(bytes) {
            Ok(text) => Self { text, encoding: reader.encoding, ..saved },
            Err(error) => Self { text: error.as_bytes().iter().copied().map(char::from).collect(), ..saved },
        })
    }

    /// Returns the bytes of a changed text, in the form of this one. The changes must be ASCII.
    pub(crate) fn encode(&self, text: &str) -> Vec<u8> {
        let text = if self.has_returns { text.replace('\n', "\r\n") } else { text.to_owned() };
        let mark = if self.has_mark { "\u{feff}" } else { "" };
        let units = || mark.encode_utf16().chain(text.encode_utf16());
        match self.encoding {
            Some(Encoding::Utf8) => format!("{mark}{text}").into_bytes(),
            Some(Encoding::Utf16 { big_endian: true }) => units().flat_map(u16::to_be_bytes).collect(),
            Some(Encoding::Utf16 { big_endian: false }) => units().flat_map(u16::to_le_bytes).collect(),
            None => mark.bytes().chain(text.chars().map(|byte| u8::try_from(byte).unwrap_or(b'?'))).collect(),
        }
    }
}
