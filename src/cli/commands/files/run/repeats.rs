//! Numbers the lines with the same content (1, 2, 3, ...), in memory that does not grow with the file.
//!
//! Lines with the same content have the same hash. The hashes are divided among temporary files, the *buckets*, in the
//! order of the lines, and counted bucket by bucket. A bucket with too many hashes is divided again, at the next
//! *level*, by further bits of the hash. A second pass over the lines finds each number in the bucket of the line's
//! hash.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};

use tempfile::SpooledTempFile;

use crate::types::Hash;

/// Number of bits of a hash that select a file.
const BUCKET_BITS: u32 = 6;
/// Maximum size of a file that is kept in memory, in bytes. Small files of transfers never reach a disk.
const IN_MEMORY_MAX: usize = 1 << 16;
/// Maximum number of different hashes that are counted at once, with some eighty bytes each. A file with more is divided
/// again.
const COUNTED_MAX: usize = 1 << 19;

/// Collects the hashes of all lines.
pub(super) struct Repeats {
    level: u32,
    counted_max: usize,
    buckets: Vec<BufWriter<SpooledTempFile>>,
}

/// The numbers of all lines, in the order in which their hashes were added.
pub(super) struct LineNumbers {
    level: u32,
    pub(super) greatest: u64,
    buckets: Vec<BufReader<SpooledTempFile>>,
}

/// Returns the first 128 bits of a hash, which are enough to tell it from all others.
pub(super) fn bits(hash: Hash) -> u128 {
    hash.as_bytes()[..16].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte))
}

fn bucket_of(hash: u128, level: u32) -> usize {
    (hash >> (level * BUCKET_BITS)) as usize & ((1 << BUCKET_BITS) - 1)
}

impl Repeats {
    pub(super) fn new() -> Self {
        Self::at(0, COUNTED_MAX)
    }

    fn at(level: u32, counted_max: usize) -> Self {
        let bucket = |_| BufWriter::with_capacity(1 << 12, SpooledTempFile::new(IN_MEMORY_MAX));
        Self { level, counted_max, buckets: (0..1 << BUCKET_BITS).map(bucket).collect() }
    }

    pub(super) fn add(&mut self, hash: u128) -> io::Result<()> {
        self.buckets[bucket_of(hash, self.level)].write_all(&hash.to_le_bytes())
    }

    /// Numbers all hashes that were added.
    pub(super) fn count(self) -> io::Result<LineNumbers> {
        let Self { level, counted_max, buckets } = self;
        let mut numbers = LineNumbers { level, greatest: 0, buckets: Vec::new() };
        for bucket in buckets {
            let mut hashes = BufReader::new(bucket.into_inner().map_err(io::IntoInnerError::into_error)?);
            let (of_bucket, greatest) = count_bucket(&mut hashes, level, counted_max)?;
            numbers.buckets.push(of_bucket);
            numbers.greatest = numbers.greatest.max(greatest);
        }
        Ok(numbers)
    }
}

impl LineNumbers {
    /// Returns the number of the next line, which has this hash. The lines must come in the order in which they were
    /// added.
    pub(super) fn next(&mut self, hash: u128) -> io::Result<u64> {
        read_bytes(&mut self.buckets[bucket_of(hash, self.level)]).map(u64::from_le_bytes)
    }

    /// Returns to the first line.
    pub(super) fn rewind(&mut self) -> io::Result<()> {
        self.buckets.iter_mut().try_for_each(io::Seek::rewind)
    }
}

/// Returns a file with the number of each hash of a bucket, in their order, and the greatest number.
fn count_bucket(
    hashes: &mut BufReader<SpooledTempFile>,
    level: u32,
    counted_max: usize,
) -> io::Result<(BufReader<SpooledTempFile>, u64)> {
    let mut numbers = BufWriter::new(SpooledTempFile::new(IN_MEMORY_MAX));
    let mut seen: BTreeMap<u128, u64> = BTreeMap::new();

    hashes.rewind()?;
    while let Some(hash) = next(hashes)? {
        let number = seen.entry(hash).or_default();
        *number += 1;
        numbers.write_all(&number.to_le_bytes())?;
        if seen.len() > counted_max {
            return divide(hashes, level, counted_max);
        }
    }
    Ok((rewound(numbers)?, seen.into_values().max().unwrap_or_default()))
}

/// Counts the hashes of a bucket that has too many different ones, after dividing it again.
fn divide(
    hashes: &mut BufReader<SpooledTempFile>,
    level: u32,
    counted_max: usize,
) -> io::Result<(BufReader<SpooledTempFile>, u64)> {
    let mut repeats = Repeats::at(level + 1, counted_max);
    hashes.rewind()?;
    while let Some(hash) = next(hashes)? {
        repeats.add(hash)?;
    }
    let mut buckets = repeats.count()?;

    let mut numbers = BufWriter::new(SpooledTempFile::new(IN_MEMORY_MAX));
    hashes.rewind()?;
    while let Some(hash) = next(hashes)? {
        numbers.write_all(&buckets.next(hash)?.to_le_bytes())?;
    }
    Ok((rewound(numbers)?, buckets.greatest))
}

fn next(hashes: &mut BufReader<SpooledTempFile>) -> io::Result<Option<u128>> {
    match read_bytes(hashes) {
        Ok(hash) => Ok(Some(u128::from_le_bytes(hash))),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

fn read_bytes<const N: usize>(file: &mut BufReader<SpooledTempFile>) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn rewound(written: BufWriter<SpooledTempFile>) -> io::Result<BufReader<SpooledTempFile>> {
    let mut file = written.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.rewind()?;
    Ok(BufReader::with_capacity(1 << 12, file))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn each_line_gets_its_number_however_often_the_hashes_must_be_divided() {
        let mut entropy = Entropy::from_seed(7);
        let different: Vec<u128> = (0..3_000).map(|_| entropy.wide()).collect();
        let lines: Vec<u128> = (0..20_000).map(|_| different[entropy.below(3_000) as usize]).collect();
        for counted_max in [COUNTED_MAX, 20, 1] {
            let mut repeats = Repeats::at(0, counted_max);
            for hash in &lines {
                repeats.add(*hash).unwrap();
            }
            let mut numbers = repeats.count().unwrap();
            let mut seen: BTreeMap<u128, u64> = BTreeMap::new();
            for hash in &lines {
                *seen.entry(*hash).or_default() += 1;
                assert_eq!(numbers.next(*hash).unwrap(), seen[hash]);
            }
            assert_eq!(Some(&numbers.greatest), seen.values().max());
        }
    }
}
