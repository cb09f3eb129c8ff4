//! Reads text files as people and programs save them, with one line in memory at a time. All text files are read here.
//!
//! A text is UTF-8, or UTF-16 as Windows saves it, with or without a byte order mark. A line ends with a line feed, a
//! carriage return, or both; the last line needs no end. For other kinds of files, the error names the kind.

#[cfg(feature = "cli")]
mod saved;

use std::borrow::Cow;
use std::io::{ErrorKind, Read};
use std::ops::Range;

use memchr::memchr2;

#[cfg(feature = "cli")]
pub(crate) use self::saved::SavedText;

/// Maximum number of bytes in one read.
const READ_BYTES: usize = 64 << 10;
/// Number of bytes that show the kind of a file.
const FIRST_BYTES: usize = 8;
/// The byte order mark in UTF-8.
const MARK: &[u8] = b"\xef\xbb\xbf";
/// The last byte of some DOS text files.
const CTRL_Z: u8 = 0x1a;

/// Files that people mistake for texts: their first bytes, their kind, and advice.
const OTHER_FORMATS: [(&[u8], &str, &str); 9] = [
    (b"PK\x03\x04", "a workbook, or another zip archive", "save it as CSV or text"),
    (b"\xd0\xcf\x11\xe0", "a workbook or document of an old format", "save it as CSV or text"),
    (b"%PDF", "a PDF", "get the data as CSV or text"),
    (b"{\\rtf", "a formatted text (RTF)", "save it as plain text"),
    (b"\x1f\x8b", "compressed with gzip", "unpack it first, with gunzip"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd", "unpack it first, with unzstd"),
    (b"\xfd7zXZ", "compressed with xz", "unpack it first, with unxz"),
    (b"\xff\xfe\0\0", "in UTF-32", "save it as UTF-8"),
    (b"\0\0\xfe\xff", "in UTF-32", "save it as UTF-8"),
];

/// An error in a text file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
#[non_exhaustive]
pub struct TextError {
    /// Number of the line, from 1 on.
    pub line: u64,
    /// Reason why the text cannot be read.
    pub fault: TextFault,
}

/// Reasons why a text cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TextFault {
    /// The file is not a text.
    #[error("this is {what}; {remedy}")]
    NoText {
        /// Kind of the file.
        what: &'static str,
        /// Advice for the user.
        remedy: &'static str,
    },
    /// The line has bytes that are invalid in this encoding.
    #[error("this is not {0}; save the file as UTF-8")]
    Encoding(&'static str),
    /// The line contains NUL bytes.
    #[error("this contains NUL bytes, so a part may be UTF-16; save the whole file as UTF-8")]
    Zeros,
    /// The line has more than this number of bytes.
    #[error("it is longer than {} KiB", .0 >> 10)]
    TooLong(usize),
    /// The operating system reported this error.
    #[error("it cannot be read: {0}")]
    Unreadable(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16 { big_endian: bool },
}

/// Reads the lines of a text.
#[derive(Debug)]
pub struct TextReader<R> {
    input: R,
    line_bytes_max: usize,
    /// `None` until the first bytes are read.
    encoding: Option<Encoding>,
    /// Bytes that were read, as UTF-8. Those before `start` belong to lines that were already returned.
    buffer: Vec<u8>,
    start: usize,
    /// Bytes of UTF-16 that are not decoded yet, such as half a character.
    pending: Vec<u8>,
    /// True if the last line ended with a carriage return. If a line feed follows, it belongs to the same line end.
    ended_with_return: bool,
    /// Number of the last line that was returned.
    number: u64,
}

/// A line of a text, without its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextLine<'a> {
    number: u64,
    bytes: &'a [u8],
    is_ended: bool,
    encoding: Encoding,
}

impl<R: Read> TextReader<R> {
    /// Returns a reader of `input` that accepts lines of at most `line_bytes_max` bytes. It reads only when a line is
    /// requested.
    pub fn new(input: R, line_bytes_max: usize) -> Self {
        Self {
            input,
            line_bytes_max,
            encoding: None,
            buffer: Vec::new(),
            start: 0,
            pending: Vec::new(),
            ended_with_return: false,
            number: 0,
        }
    }

    /// Returns the next line, or `None` at the end.
    ///
    /// # Errors
    /// The file is not a text or cannot be read, or the line is too long.
    pub fn next_line(&mut self) -> Result<Option<TextLine<'_>>, TextError> {
        let number = self.number + 1;
        let found = self.find().map_err(|fault| TextError { line: number, fault })?;
        let Some((range, is_ended, encoding)) = found else { return Ok(None) };
        self.number = number;
        let mut bytes = &self.buffer[range];
        // Each line may begin with a mark, because several files may have been joined.
        bytes = bytes.strip_prefix(MARK).unwrap_or(bytes);
        if !is_ended || bytes == [CTRL_Z] {
            bytes = bytes.strip_suffix(&[CTRL_Z]).unwrap_or(bytes);
        }
        Ok(Some(TextLine { number, bytes, is_ended, encoding }))
    }

    /// Finds the next line. Returns its range in the buffer, true if the line has an end, and its encoding.
    fn find(&mut self) -> Result<Option<(Range<usize>, bool, Encoding)>, TextFault> {
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None => self.begin()?,
        };
        let mut searched = 0;
        loop {
            if self.ended_with_return && self.start < self.buffer.len() {
                self.ended_with_return = false;
                self.start += usize::from(self.buffer[self.start] == b'\n');
            }
            let line = self.start;
            let end = memchr2(b'\n', b'\r', &self.buffer[line + searched..]).map(|at| line + searched + at);
            if end.unwrap_or(self.buffer.len()) - line > self.line_bytes_max {
                return Err(TextFault::TooLong(self.line_bytes_max));
            }
            if let Some(end) = end {
                self.ended_with_return = self.buffer[end] == b'\r';
                self.start = end + 1;
                return Ok(Some((line..end, true, encoding)));
            }
            searched = self.buffer.len() - line;
            if !self.refill(encoding)? {
                let rest = self.start..self.buffer.len();
                self.start = rest.end;
                return Ok((!rest.is_empty()).then_some((rest, false, encoding)));
            }
        }
    }

    /// Reads the first bytes, and determines the encoding.
    fn begin(&mut self) -> Result<Encoding, TextFault> {
        // A short line is enough, because a program that sends one may wait for the answer to it.
        let mut is_open = true;
        while is_open && self.buffer.len() < FIRST_BYTES && memchr2(b'\n', b'\r', &self.buffer).is_none() {
            is_open = read_some(&mut self.input, &mut self.buffer)?;
        }
        if let Some((_, what, remedy)) = OTHER_FORMATS.iter().find(|(first, ..)| self.buffer.starts_with(first)) {
            return Err(TextFault::NoText { what, remedy });
        }
        // Without a mark, ASCII characters that alternate with zeros are UTF-16 as well.
        let encoding = match self.buffer[..] {
            [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => Encoding::Utf16 { big_endian: false },
            [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => Encoding::Utf16 { big_endian: true },
            _ => Encoding::Utf8,
        };
        if let Encoding::Utf16 { big_endian } = encoding {
            self.pending = std::mem::take(&mut self.buffer);
            self.decode(big_endian, false);
        }
        self.encoding = Some(encoding);
        Ok(encoding)
    }

    /// Removes returned lines from the buffer, and appends more bytes. Returns false at the end.
    fn refill(&mut self, encoding: Encoding) -> Result<bool, TextFault> {
        self.buffer.drain(..self.start);
        self.start = 0;
        let Encoding::Utf16 { big_endian } = encoding else { return read_some(&mut self.input, &mut self.buffer) };
        let before = self.buffer.len();
        loop {
            let is_open = read_some(&mut self.input, &mut self.pending)?;
            self.decode(big_endian, !is_open);
            if !is_open || self.buffer.len() > before {
                return Ok(self.buffer.len() > before);
            }
        }
    }

    /// Moves pending characters into the buffer, as UTF-8. Invalid ones become 0xff, which UTF-8 never contains.
    fn decode(&mut self, big_endian: bool, is_end: bool) {
        let unit = |pair: &[u8; 2]| if big_endian { u16::from_be_bytes(*pair) } else { u16::from_le_bytes(*pair) };
        let (mut pairs, _) = self.pending.as_chunks::<2>();
        // The first half of a character stays pending until the second one arrives.
        if let Some((last, before)) = pairs.split_last()
            && !is_end
            && matches!(unit(last), 0xd800..0xdc00)
        {
            pairs = before;
        }
        let decoded = pairs.len() * 2;
        for character in char::decode_utf16(pairs.iter().map(unit)) {
            match character {
                Ok(character) => self.buffer.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => self.buffer.push(0xff),
            }
        }
        self.pending.drain(..decoded);
        if is_end && !self.pending.is_empty() {
            self.pending.clear();
            self.buffer.push(0xff);
        }
    }
}

/// Appends the available bytes to `into`, at most [`READ_BYTES`]. Returns false at the end.
fn read_some(input: &mut impl Read, into: &mut Vec<u8>) -> Result<bool, TextFault> {
    let length = into.len();
    into.resize(length + READ_BYTES, 0);
    let read = loop {
        match input.read(&mut into[length..]) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            read => break read,
        }
    };
    into.truncate(length + read.as_ref().map_or(0, |count| *count));
    read.map(|count| count > 0).map_err(|error| TextFault::Unreadable(error.to_string()))
}

impl<'a> TextLine<'a> {
    /// Returns the number of the line, from 1 on.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns the bytes of the line: UTF-8, unless [`TextLine::text`] fails.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns true if the line has an end. The last line of a truncated file has none.
    pub fn is_ended(&self) -> bool {
        self.is_ended
    }

    /// Returns true if the line is empty or has only blanks.
    pub fn is_blank(&self) -> bool {
        self.bytes.trim_ascii().is_empty()
    }

    /// Returns the text of the line.
    ///
    /// # Errors
    /// The line is not valid text.
    pub fn text(&self) -> Result<&'a str, TextError> {
        let wrong = |fault| TextError { line: self.number, fault };
        let text = std::str::from_utf8(self.bytes).map_err(|_| {
            wrong(TextFault::Encoding(match self.encoding {
                Encoding::Utf8 => "UTF-8",
                Encoding::Utf16 { .. } => "UTF-16",
            }))
        })?;
        if text.contains('\0') { Err(wrong(TextFault::Zeros)) } else { Ok(text) }
    }

    /// Returns the text of a line with free text, which spreadsheets may save in Windows-1252. Characters of other
    /// code pages become [`char::REPLACEMENT_CHARACTER`].
    pub fn notes(&self) -> Cow<'a, str> {
        match std::str::from_utf8(self.bytes) {
            Ok(text) => text.into(),
            Err(_) if self.encoding == Encoding::Utf8 && is_windows_1252(self.bytes) => {
                self.bytes.iter().map(|byte| windows_1252(*byte)).collect::<String>().into()
            }
            Err(_) => String::from_utf8_lossy(self.bytes),
        }
    }

    /// Returns the text of a line in which a `#` outside of quotes begins a comment. Leaves the comment out if it is
    /// not valid text: it may be in an unknown code page.
    ///
    /// # Errors
    /// The part before the comment is not valid text.
    pub fn code(&self) -> Result<&'a str, TextError> {
        self.text().or_else(|error| {
            let comment = comment_start(self.bytes).ok_or(error)?;
            Self { bytes: &self.bytes[..comment], ..*self }.text()
        })
    }
}

/// Returns true if a text that is not UTF-8 may be in Windows-1252.
///
/// In the languages of that code page, most letters are ASCII. So three other characters in a row indicate another code
/// page. A valid UTF-8 character indicates a damaged text.
fn is_windows_1252(text: &[u8]) -> bool {
    let has_words_of_others = text.split(u8::is_ascii).any(|others| others.len() > 2);
    let has_utf8 = text.utf8_chunks().any(|part| !part.valid().is_ascii());
    !has_words_of_others && !has_utf8 && text.iter().all(|byte| windows_1252(*byte) != char::REPLACEMENT_CHARACTER)
}

fn windows_1252(byte: u8) -> char {
    const SIGNS: &str = "€\u{fffd}‚ƒ„…†‡ˆ‰Š‹Œ\u{fffd}Ž\u{fffd}\u{fffd}‘’“”•–—˜™š›œ\u{fffd}žŸ";
    match byte {
        0x80..0xa0 => SIGNS.chars().nth(usize::from(byte - 0x80)).unwrap_or(char::REPLACEMENT_CHARACTER),
        _ => byte.into(),
    }
}

fn comment_start(line: &[u8]) -> Option<usize> {
    let mut quote = None;
    line.iter().position(|byte| {
        match (quote, byte) {
            (None, b'"' | b'\'') => quote = Some(byte),
            (Some(open), byte) if open == byte => quote = None,
            _ => {}
        }
        quote.is_none() && *byte == b'#'
    })
}

#[cfg(test)]
mod tests;
