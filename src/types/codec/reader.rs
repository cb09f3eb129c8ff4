//! A MessagePack reader without serde. It needs a third of the time, and is used for data with thousands of values.

use rmp::decode::{read_array_len, read_map_len};

use super::markers::{BIN8, FIXARRAY, FIXMAP, FIXSTR, NIL, STR8, U8, U16, U32, U64};

/// Reads values in the order in which this project writes them.
///
/// All functions return `None` for any other input. Then [`decode`](super::decode) finds out if the input is valid in
/// another form, or returns the error.
pub(crate) struct ValueReader<'a>(&'a [u8]);

impl<'a> ValueReader<'a> {
    /// Reads a value, which must fill `bytes` completely.
    pub(crate) fn read<T>(bytes: &'a [u8], value: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut reader = Self(bytes);
        let value = value(&mut reader)?;
        reader.0.is_empty().then_some(value)
    }

    /// Reads the beginning of a struct with this number of fields.
    pub(crate) fn begin(&mut self, fields: u32) -> Option<()> {
        (read_map_len(&mut self.0).ok()? == fields).then_some(())
    }

    /// Reads the beginning of a struct. Returns the number of its fields.
    pub(crate) fn fields(&mut self) -> Option<u32> {
        read_map_len(&mut self.0).ok()
    }

    /// Reads the name of a field.
    pub(crate) fn name(&mut self, name: &str) -> Option<()> {
        (self.text()? == name.as_bytes()).then_some(())
    }

    /// Reads the beginning of an array with this number of values, fewer than 16.
    #[inline]
    pub(crate) fn row(&mut self, values: u8) -> Option<()> {
        self.after::<0>(FIXARRAY | values).map(drop)
    }

    /// Reads an array of values that each need at least `bytes_min` bytes.
    pub(crate) fn rows<T>(&mut self, bytes_min: usize, each: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count = read_array_len(&mut self.0).ok()? as usize;
        // Do not allocate more than the remaining input can contain.
        let mut values = Vec::with_capacity(count.min(self.0.len() / bytes_min));
        for _ in 0..count {
            values.push(each(self)?);
        }
        Some(values)
    }

    /// Reads a text of fewer than 256 bytes, without checking that it is UTF-8.
    #[inline]
    pub(crate) fn text(&mut self) -> Option<&'a [u8]> {
        let length = match *self.0.split_off_first()? {
            // The markers of short texts end just below `NIL`.
            short @ FIXSTR..NIL => short - FIXSTR,
            STR8 => *self.0.split_off_first()?,
            _ => return None,
        };
        self.take(length.into())
    }

    /// Reads `N` bytes.
    #[inline]
    pub(crate) fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let [length] = self.after(BIN8)?;
        self.take(length.into())?.try_into().ok()
    }

    /// Reads a number.
    #[inline]
    pub(crate) fn number(&mut self) -> Option<u64> {
        match *self.0.first()? {
            // A byte below `FIXMAP` is no marker, but a number from 0 to 127.
            ..FIXMAP => self.0.split_off_first().map(|small| (*small).into()),
            U8 => self.after(U8).map(|bytes| u8::from_be_bytes(bytes).into()),
            U16 => self.after(U16).map(|bytes| u16::from_be_bytes(bytes).into()),
            U32 => self.after(U32).map(|bytes| u32::from_be_bytes(bytes).into()),
            _ => self.after(U64).map(u64::from_be_bytes),
        }
    }

    /// Reads a number that may be missing.
    #[inline]
    pub(crate) fn optional(&mut self) -> Option<Option<u64>> {
        if self.nothing().is_some() { Some(None) } else { self.number().map(Some) }
    }

    /// Reads a `None`. Consumes nothing if the input has another value.
    #[inline]
    pub(crate) fn nothing(&mut self) -> Option<()> {
        self.0 = self.0.strip_prefix(&[NIL])?;
        Some(())
    }

    /// Returns the first `N` bytes after this marker. Consumes nothing if the input has another marker.
    #[inline]
    fn after<const N: usize>(&mut self, marker: u8) -> Option<[u8; N]> {
        let (taken, rest) = self.0.strip_prefix(&[marker])?.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    #[inline]
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }
}
