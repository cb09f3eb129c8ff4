//! Checks that all stores make before they change anything.
//!
//! Two stored values guard each write. The *epoch* names the process that owns the store, so a replaced process cannot
//! write. The *head* summarizes the content after the last write, so no write is applied twice or out of order.

use std::collections::BTreeMap;

use super::record::{self, Kind};
use super::{Head, StoreError, Stream, Write, field};
use crate::types::Epoch;

/// Read access to a store while a write is checked. The store must not change during the check.
pub(super) trait CheckedStore {
    fn field(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError>;
    fn record(&self, stream: Stream, id: u64) -> Result<Option<Vec<u8>>, StoreError>;
    fn first_id(&self, stream: Stream) -> Result<Option<u64>, StoreError>;
    fn last_id(&self, stream: Stream) -> Result<Option<u64>, StoreError>;
}

/// Result of a successful check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteCheck {
    /// The write is the next one.
    Apply,
    /// The store already contains the write.
    Done,
}

/// Returns the next epoch, for the process that drew `token`.
pub(super) fn next_epoch(view: &impl CheckedStore, token: u64) -> Result<Epoch, StoreError> {
    let stored = view.field(field::EPOCH)?;
    let mut has_data = view.field(field::HEAD)?.is_some() || view.field(field::IDENTITY)?.is_some();
    for stream in Stream::ALL {
        has_data |= view.last_id(stream)?.is_some();
    }
    epoch_after(stored.as_deref(), has_data, token)
}

/// Returns the epoch after `stored`, for the process that drew `token`. `has_data` is true if the store holds any other
/// data.
pub(super) fn epoch_after(stored: Option<&[u8]>, has_data: bool, token: u64) -> Result<Epoch, StoreError> {
    let number = match stored {
        Some(bytes) => {
            let stored: Epoch = record::decode(field::EPOCH, Kind::Epoch, bytes)?;
            stored.number.checked_add(1).ok_or_else(|| StoreError::corrupt(field::EPOCH, "no higher number is left"))?
        }
        // A new store has no epoch yet.
        None if has_data => return Err(StoreError::missing(field::EPOCH)),
        None => 1,
    };
    Ok(Epoch { number, token })
}

/// Checks that `write` is the next write, or an exact repetition of the last one.
///
/// A store that could change between two reads compares the bytes itself, in the same order. It gets the error from
/// [`other_epoch`] or [`other_head`].
pub(super) fn check_write(view: &impl CheckedStore, write: &Write) -> Result<WriteCheck, StoreError> {
    let stored_epoch = view.field(field::EPOCH)?;
    if stored_epoch.as_deref() != Some(&encode_epoch(write.epoch)) {
        return Err(other_epoch(stored_epoch.as_deref()));
    }
    let stored_head = view.field(field::HEAD)?;
    if stored_head == write.head_before {
        check_ends(view, write)?;
        return Ok(WriteCheck::Apply);
    }
    let new_head = write.fields.get(field::HEAD).and_then(Option::as_ref);
    if stored_head.is_some() && stored_head.as_ref() == new_head {
        check_already_stored(view, write)?;
        return Ok(WriteCheck::Done);
    }
    Err(other_head(stored_head.as_deref(), write))
}

/// Returns the error for a write whose epoch differs from the stored one.
pub(super) fn other_epoch(stored: Option<&[u8]>) -> StoreError {
    let Some(bytes) = stored else { return StoreError::missing(field::EPOCH) };
    match record::decode::<Epoch>(field::EPOCH, Kind::Epoch, bytes) {
        Ok(_) => StoreError::Fenced,
        Err(damage) => damage,
    }
}

/// Returns the error for a write whose expected head and whose own head both differ from the stored one.
pub(super) fn other_head(stored: Option<&[u8]>, write: &Write) -> StoreError {
    match stored.map(|bytes| record::decode::<Head>(field::HEAD, Kind::Head, bytes)) {
        Some(Ok(stored)) if stored.write > write.number => {
            StoreError::Stale { number: write.number, stored: stored.write }
        }
        _ => conflict(field::HEAD, write),
    }
}

pub(super) fn encode_epoch(epoch: Epoch) -> Vec<u8> {
    record::encode(field::EPOCH, Kind::Epoch, &epoch)
}

/// Checks that each stream ends where the write expects.
fn check_ends(view: &impl CheckedStore, write: &Write) -> Result<(), StoreError> {
    let mut ends: BTreeMap<Stream, u64> = BTreeMap::new();
    for append in &write.appends {
        let end = match ends.get(&append.stream) {
            Some(end) => Some(*end),
            None => view.last_id(append.stream)?,
        };
        if end != append.after || end.is_some_and(|end| end >= append.id) {
            let conflicting_id = end.or(append.after).unwrap_or(append.id);
            return Err(conflict(&append.stream.key(conflicting_id), write));
        }
        ends.insert(append.stream, append.id);
    }
    Ok(())
}

/// Checks that the store contains everything that the write leaves in it, byte for byte.
fn check_already_stored(view: &impl CheckedStore, write: &Write) -> Result<(), StoreError> {
    for append in &write.appends {
        let trimmed = write.trims.iter().any(|(stream, first)| *stream == append.stream && append.id < *first);
        if !trimmed && view.record(append.stream, append.id)?.as_ref() != Some(&append.bytes) {
            return Err(conflict(&append.stream.key(append.id), write));
        }
    }
    for (stream, first_kept) in &write.trims {
        if let Some(first) = view.first_id(*stream)?.filter(|first| first < first_kept) {
            return Err(conflict(&stream.key(first), write));
        }
    }
    for (name, value) in &write.fields {
        if view.field(name)? != *value {
            return Err(conflict(name, write));
        }
    }
    Ok(())
}

pub(super) fn conflict(key: &str, write: &Write) -> StoreError {
    StoreError::Conflict { key: key.to_owned(), number: write.number }
}
