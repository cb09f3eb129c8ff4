//! A MessagePack reader without serde. It needs a third of the time, and is used for data with thousands of values.

use rmp::decode::{read_array_len, read_bin_len, read_int, read_map_len, read_str_len};

/// Reads values in the order in which this project writes them.
///
/// All functions return `None` for any other input. Then [`decode`](super::decode) finds out if the input is valid in
/// another form, or returns the error.
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Reads a value, which must fill `bytes` completely.
    pub(crate) fn read<T>(bytes: &'a [u8], value: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut reader = Self(bytes);
        value(&mut reader).filter(|_| reader.0.is_empty())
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

    /// Reads the beginning of an array with this number of values.
    pub(crate) fn row(&mut self, values: u32) -> Option<()> {
        (read_array_len(&mut self.0).ok()? == values).then_some(())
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

    /// Reads a text without checking that it is UTF-8.
    pub(crate) fn text(&mut self) -> Option<&'a [u8]> {
        let length = read_str_len(&mut self.0).ok()?;
        self.take(length as usize)
    }

    /// Reads `N` bytes.
    pub(crate) fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let length = read_bin_len(&mut self.0).ok()?;
        self.take(length as usize)?.try_into().ok()
    }

    /// Reads a number.
    pub(crate) fn number(&mut self) -> Option<u64> {
        read_int(&mut self.0).ok()
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }
}
