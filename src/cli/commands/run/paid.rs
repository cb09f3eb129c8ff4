//! A hash table of the lines that `paxbank run` has found paid. It is in a temporary file, so that memory does not grow
//! with their number.
//!
//! The keys of lines are hashes, and spread evenly. Each line is in the slot that the last bits of its key name, or in
//! one of the next slots.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};

use super::ids::{LineKey, key_in};
use crate::types::{Height, Seq, TransferId};

/// A line that was paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PaidLine {
    /// Id of the payment. The value 0 marks an empty slot, and no payment has it: its time would be 1970.
    pub(super) id: TransferId,
    pub(super) seq: Seq,
    /// Height of the block, or 0 if the entry is not settled.
    pub(super) height: Height,
}

/// Size of a slot: the id, the sequence number and the height.
const SLOT_BYTES: usize = 32;
const SLOTS_MIN: u64 = 1 << 12;

pub(super) struct PaidLineTable {
    file: File,
    slots: u64,
    taken: u64,
}

impl PaidLine {
    fn to_bytes(self) -> [u8; SLOT_BYTES] {
        let entry = u128::from(self.seq.0) << 64 | u128::from(self.height.0);
        let mut bytes = [0; SLOT_BYTES];
        bytes[..16].copy_from_slice(&self.id.to_bytes());
        bytes[16..].copy_from_slice(&entry.to_be_bytes());
        bytes
    }

    /// Reads a slot. Returns `None` if it is empty.
    fn of_bytes(bytes: &[u8; SLOT_BYTES]) -> Option<Self> {
        let ([id, entry], []) = bytes.as_chunks() else { return None };
        let [id, entry] = [id, entry].map(|number| u128::from_be_bytes(*number));
        (id != 0).then_some(Self { id: id.into(), seq: Seq((entry >> 64) as u64), height: Height(entry as u64) })
    }
}

impl PaidLineTable {
    pub(super) fn new() -> io::Result<Self> {
        Self::with_slots(SLOTS_MIN)
    }

    fn with_slots(slots: u64) -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        file.set_len(slots * SLOT_BYTES as u64)?;
        Ok(Self { file, slots, taken: 0 })
    }

    /// Returns the slot of a line, and the payment if the line is in the table.
    fn probe(&self, line: LineKey) -> io::Result<(u64, Option<PaidLine>)> {
        let mut file = &self.file;
        let mut slot = u128::from(line) as u64 % self.slots;
        loop {
            let mut bytes = [0; SLOT_BYTES];
            file.seek(SeekFrom::Start(slot * SLOT_BYTES as u64))?;
            file.read_exact(&mut bytes)?;
            match PaidLine::of_bytes(&bytes) {
                Some(paid) if key_in(paid.id) != line => slot = (slot + 1) % self.slots,
                found => return Ok((slot, found)),
            }
        }
    }

    pub(super) fn get(&self, line: LineKey) -> io::Result<Option<PaidLine>> {
        self.probe(line).map(|(_, found)| found)
    }

    pub(super) fn insert(&mut self, paid: PaidLine) -> io::Result<()> {
        if 2 * self.taken >= self.slots {
            self.grow()?;
        }
        let (slot, before) = self.probe(key_in(paid.id))?;
        self.taken += u64::from(before.is_none());
        self.file.seek(SeekFrom::Start(slot * SLOT_BYTES as u64))?;
        self.file.write_all(&paid.to_bytes())
    }

    fn grow(&mut self) -> io::Result<()> {
        let mut larger = Self::with_slots(4 * self.slots)?;
        self.file.rewind()?;
        let mut all = BufReader::with_capacity(1 << 16, &self.file);
        let mut bytes = [0; SLOT_BYTES];
        for _ in 0..self.slots {
            all.read_exact(&mut bytes)?;
            if let Some(paid) = PaidLine::of_bytes(&bytes) {
                larger.insert(paid)?;
            }
        }
        *self = larger;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn all_that_was_put_in_is_found_and_nothing_else() {
        let mut entropy = Entropy::from_seed(1);
        let paid = |seq: u64, random| PaidLine {
            id: TransferId::from_parts(7, random),
            seq: Seq(seq),
            height: Height(seq / 2),
        };
        let all: Vec<PaidLine> = (0..10_000).map(|seq| paid(seq, entropy.wide())).collect();
        let mut table = PaidLineTable::new().unwrap();
        for paid in &all {
            table.insert(*paid).unwrap();
        }
        // A line is inserted again after it was settled.
        let settled = PaidLine { height: Height(99), ..all[3] };
        table.insert(settled).unwrap();
        assert_eq!(table.get(key_in(settled.id)).unwrap(), Some(settled));
        assert!(all[4..].iter().all(|paid| table.get(key_in(paid.id)).unwrap() == Some(*paid)));
        assert_eq!(table.get(key_in(paid(0, entropy.wide()).id)).unwrap(), None);
    }
}
