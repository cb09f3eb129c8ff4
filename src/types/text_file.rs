//! Reads text files as people and programs save them, with one line in memory at a time. All text files are read here.
//!
//! A text is UTF-8, or UTF-16 with a byte order mark, unless the user names its encoding. An encoding is never guessed,
//! because a misread reference is paid again from a clean copy. A line ends with a line feed, a carriage return, or
//! both; the last line needs no end. For other kinds of files, the error names the kind.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};

use encoding_rs::Encoding;
use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};
use memchr::memchr2;

/// Longest line of a file that is read as a whole, in bytes.
const WHOLE_LINE_BYTES_MAX: usize = 64 << 20;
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
    /// A table has undecodable bytes, which may have changed a text that is used.
    #[error(
        "{0}. Save the file as \"CSV UTF-8\", or pass its encoding, such as --encoding windows-1252 (or utf-16le for \
         UTF-16 without a byte order mark)"
    )]
    Misread(String),
    /// Like [`Self::Misread`], in the encoding that the user has named.
    #[error("{0}, so --encoding does not fit this file. Name another one, or save the file as \"CSV UTF-8\"")]
    MisreadAsNamed(String),
    /// The line contains NUL bytes.
    #[error("this contains NUL bytes, so it may be UTF-16 without a byte order mark; save the whole file as UTF-8")]
    Zeros,
    /// The line has more than this number of bytes.
    #[error("it is longer than {} KiB", .0 >> 10)]
    TooLong(usize),
    /// The operating system reported this error.
    #[error("it cannot be read: {0}")]
    Unreadable(String),
}

/// Reads the lines of a text.
#[derive(Debug)]
pub struct TextReader<R> {
    input: BufReader<DecodeReaderBytes<OnlyText<R>, Vec<u8>>>,
    line_bytes_max: usize,
    /// The last line that was returned, and its number.
    line: Vec<u8>,
    number: u64,
    /// True if the last line ended with a carriage return. If a line feed follows, it belongs to the same line end.
    ended_with_return: bool,
}

/// A line of a text, without its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextLine<'a> {
    number: u64,
    bytes: &'a [u8],
    is_ended: bool,
}

impl<R: Read> TextReader<R> {
    /// Returns a reader of `input` that accepts lines of at most `line_bytes_max` bytes. It reads only when a line is
    /// requested.
    pub fn new(input: R, line_bytes_max: usize) -> Self {
        Self::with_encoding(input, line_bytes_max, None)
    }

    /// Like [`Self::new`], for a text that has this encoding unless it begins with a byte order mark.
    pub(crate) fn with_encoding(input: R, line_bytes_max: usize, encoding: Option<&'static Encoding>) -> Self {
        // UTF-8 passes through unchanged, so that its invalid bytes differ from a replacement character in the file.
        let decoded = DecodeReaderBytesBuilder::new()
            .encoding(encoding)
            .utf8_passthru(encoding.is_none())
            .bom_override(true)
            .strip_bom(true)
            .build(OnlyText { input, beginning: Vec::new() });

        let input = BufReader::with_capacity(READ_BYTES, decoded);
        Self { input, line_bytes_max, line: Vec::new(), number: 0, ended_with_return: false }
    }

    /// Returns the next line, or `None` at the end.
    ///
    /// # Errors
    /// The file is not a text or cannot be read, or the line is too long.
    pub fn next_line(&mut self) -> Result<Option<TextLine<'_>>, TextError> {
        let number = self.number + 1;
        let is_ended = self.read_line().map_err(|fault| TextError { line: number, fault })?;

        // Each line may begin with marks, because several files may have been joined.
        let mut bytes = &self.line[..];
        while let Some(rest) = bytes.strip_prefix(MARK) {
            bytes = rest;
        }
        if !is_ended && bytes.is_empty() {
            return Ok(None);
        }

        self.number = number;
        if !is_ended || bytes == [CTRL_Z] {
            bytes = bytes.strip_suffix(&[CTRL_Z]).unwrap_or(bytes);
        }
        Ok(Some(TextLine { number, bytes, is_ended }))
    }

    /// Reads the next line into `self.line`. Returns true if the line has an end.
    fn read_line(&mut self) -> Result<bool, TextFault> {
        self.line.clear();
        loop {
            let available = match self.input.fill_buf() {
                Ok([]) => return Ok(false),
                Ok(available) => available,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    return Err(error.downcast().unwrap_or_else(|why| TextFault::Unreadable(why.to_string())));
                }
            };

            let start = usize::from(self.ended_with_return && available[0] == b'\n');
            let end = memchr2(b'\n', b'\r', &available[start..]).map(|length| start + length);
            self.line.extend_from_slice(&available[start..end.unwrap_or(available.len())]);
            self.ended_with_return = end.is_some_and(|end| available[end] == b'\r');
            let used = end.map_or(available.len(), |end| end + 1);
            self.input.consume(used);

            if self.line.len() > self.line_bytes_max {
                return Err(TextFault::TooLong(self.line_bytes_max));
            }
            if end.is_some() {
                return Ok(true);
            }
        }
    }
}

/// A reader that fails with a [`TextFault`] if its input begins like one of the [`OTHER_FORMATS`].
#[derive(Debug)]
struct OnlyText<R> {
    input: R,
    beginning: Vec<u8>,
}

impl<R: Read> Read for OnlyText<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.beginning.extend(buffer[..length].iter().take(FIRST_BYTES - self.beginning.len()));
        match OTHER_FORMATS.iter().find(|(first, ..)| self.beginning.starts_with(first)) {
            Some((_, what, remedy)) => Err(io::Error::other(TextFault::NoText { what, remedy })),
            None => Ok(length),
        }
    }
}

/// Reads a small file as a whole. Each line gets a line feed, and undecodable bytes become replacement characters.
pub(crate) fn read_whole(input: impl Read) -> io::Result<String> {
    let mut reader = TextReader::new(input, WHOLE_LINE_BYTES_MAX);
    let mut text = String::new();
    while let Some(line) = reader.next_line().map_err(io::Error::other)? {
        text.extend([&*String::from_utf8_lossy(line.bytes), "\n"]);
    }
    Ok(text)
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
        match str::from_utf8(self.bytes) {
            Ok(text) if text.contains('\0') => Err(wrong(TextFault::Zeros)),
            // The decoder puts this character in the place of invalid UTF-16.
            Ok(text) if !text.contains(char::REPLACEMENT_CHARACTER) => Ok(text),
            _ => Err(wrong(TextFault::Encoding("UTF-8"))),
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
