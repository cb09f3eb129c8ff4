//! A hash table of the entries that `paxbank run` has found for its lines. It is in temporary files, so that memory
//! does not grow with their number.
//!
//! The keys of lines are hashes, and spread evenly. Each entry has the slot that the last bits of its line's key name,
//! or the next free one.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom, Write as _};

/// Size of a slot: the key, and the offset and the length of its record.
const SLOT_BYTES: u64 = 32;
const SLOTS_MIN: u64 = 1 << 12;

pub(super) struct PaidLineTable {
    slots: File,
    records: File,
    capacity: u64,
    taken: u64,
}

struct RecordSlot {
    key: u128,
    offset: u64,
    length: u64,
}

impl RecordSlot {
    /// Reads a slot. Returns `None` if it is free.
    fn read(mut file: impl Read) -> io::Result<Option<Self>> {
        let mut bytes = [[0; 16]; 2];
        file.read_exact(bytes.as_flattened_mut())?;
        let [key, place] = bytes.map(u128::from_be_bytes);
        Ok((place != 0).then_some(Self { key, offset: (place >> 64) as u64, length: place as u64 }))
    }
}

impl PaidLineTable {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { slots: free_slots(SLOTS_MIN)?, records: tempfile::tempfile()?, capacity: SLOTS_MIN, taken: 0 })
    }

    /// Returns all records with this key, from the oldest to the newest.
    pub(super) fn get(&self, key: u128) -> io::Result<Vec<Vec<u8>>> {
        let read = |slot: &RecordSlot| {
            let mut record = vec![0; slot.length as usize];
            (&self.records).seek(SeekFrom::Start(slot.offset))?;
            (&self.records).read_exact(&mut record).map(|()| record)
        };
        let (mut slots, _) = self.probe(key)?;
        slots.sort_by_key(|slot| slot.offset);
        slots.iter().map(read).collect()
    }

    /// Adds a record, which must not be empty.
    pub(super) fn insert(&mut self, key: u128, record: &[u8]) -> io::Result<()> {
        if 2 * self.taken >= self.capacity {
            self.grow()?;
        }
        let offset = self.records.seek(SeekFrom::End(0))?;
        self.records.write_all(record)?;
        self.taken += 1;
        self.put(&RecordSlot { key, offset, length: record.len() as u64 })
    }

    /// Returns the slots with this key, and the position of the next free one.
    fn probe(&self, key: u128) -> io::Result<(Vec<RecordSlot>, u64)> {
        let mut found = Vec::new();
        let mut position = key as u64 % self.capacity;
        loop {
            (&self.slots).seek(SeekFrom::Start(position * SLOT_BYTES))?;
            let Some(slot) = RecordSlot::read(&self.slots)? else { return Ok((found, position)) };
            found.extend((slot.key == key).then_some(slot));
            position = (position + 1) % self.capacity;
        }
    }

    fn put(&mut self, slot: &RecordSlot) -> io::Result<()> {
        let (_, position) = self.probe(slot.key)?;
        let place = u128::from(slot.offset) << 64 | u128::from(slot.length);
        self.slots.seek(SeekFrom::Start(position * SLOT_BYTES))?;
        self.slots.write_all([slot.key, place].map(u128::to_be_bytes).as_flattened())
    }

    fn grow(&mut self) -> io::Result<()> {
        let capacity = 4 * self.capacity;
        let mut larger = Self { slots: free_slots(capacity)?, records: self.records.try_clone()?, capacity, ..*self };

        self.slots.rewind()?;
        let mut all = BufReader::with_capacity(1 << 16, &self.slots);
        for _ in 0..self.capacity {
            if let Some(slot) = RecordSlot::read(&mut all)? {
                larger.put(&slot)?;
            }
        }
        *self = larger;
        Ok(())
    }
}

fn free_slots(count: u64) -> io::Result<File> {
    let file = tempfile::tempfile()?;
    file.set_len(count * SLOT_BYTES)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    #[test]
    fn all_that_was_put_in_is_found_in_order_and_nothing_else() {
        let mut entropy = Entropy::from_seed(1);
        let keys: Vec<_> = (0..5_000).map(|_| entropy.wide()).collect();
        let record = |key: u128, state: &str| format!("{key} {state}").into_bytes();
        let states = ["unsettled", "settled"];

        let mut table = PaidLineTable::new().unwrap();
        for state in states {
            keys.iter().try_for_each(|key| table.insert(*key, &record(*key, state))).unwrap();
        }

        assert!(keys.iter().all(|key| table.get(*key).unwrap() == states.map(|state| record(*key, state))));
        assert!(table.get(entropy.wide()).unwrap().is_empty());
    }
}
