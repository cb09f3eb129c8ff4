//! Checkpoints that are not completely written yet. A checkpoint is stored in *pieces*, one record each.

use std::collections::VecDeque;

use crate::ledger::Checkpoint;
use crate::types::Height;

/// The unwritten pieces of one checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct UnwrittenCheckpoint {
    pieces: VecDeque<Checkpoint>,
    /// The height of the checkpoint's state, or `None` if no piece has arrived.
    height: Option<Height>,
    /// True if no more pieces will arrive.
    complete: bool,
}

impl UnwrittenCheckpoint {
    /// Adds pieces. If they belong to another checkpoint, replaces the present one and returns true.
    fn add(&mut self, pieces: Vec<Checkpoint>, complete: bool) -> bool {
        let height = pieces.first().map(|piece| piece.at.height);
        let is_new = height != self.height || self.complete;
        if is_new {
            *self = Self { height, ..Self::default() };
        }
        self.pieces.extend(pieces);
        self.complete = complete;
        is_new
    }
}

/// Queue of checkpoints. Each write of the journal contains one piece.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Unwritten {
    current: UnwrittenCheckpoint,
    /// Number of the current checkpoint's first piece.
    first: u64,
    /// The newest checkpoint that arrived since. It does not replace the current one: if writes are large, a new
    /// checkpoint always arrives before the last one is written, and none would ever be completed.
    next: UnwrittenCheckpoint,
}

impl Unwritten {
    /// Adds pieces of a checkpoint. `number` is the number of the next piece to be written.
    pub(super) fn add(&mut self, pieces: Vec<Checkpoint>, complete: bool, number: u64) {
        let is_fully_queued = self.current.complete && !self.current.pieces.is_empty();
        if is_fully_queued || self.next.height.is_some() {
            self.next.add(pieces, complete);
        } else if self.current.add(pieces, complete) {
            // The last piece of this checkpoint also trims the pieces of an earlier, incomplete one.
            self.first = number;
        }
    }

    /// Returns true if a piece waits to be written.
    pub(super) fn has_pieces(&self) -> bool {
        !self.current.pieces.is_empty()
    }

    /// Removes and returns the next piece to write.
    pub(super) fn take_piece(&mut self) -> Option<Checkpoint> {
        self.current.pieces.pop_front()
    }

    /// Turns to the next checkpoint if the piece with the number `last` has completed the current one. Returns the
    /// number of the completed checkpoint's first piece.
    pub(super) fn finish_if_written(&mut self, last: u64) -> Option<u64> {
        if !self.current.complete || self.has_pieces() {
            return None;
        }
        self.current = std::mem::take(&mut self.next);
        Some(std::mem::replace(&mut self.first, last + 1))
    }
}
