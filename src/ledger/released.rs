//! Names of earlier releases, for programs that still use them. Nothing else in the crate does.

use std::sync::Arc;

use super::{Block, Replay};

/// The earlier name of [`ArrivalNumber`](super::ArrivalNumber).
pub type Mark = super::ArrivalNumber;

impl Replay {
    /// Like [`Replay::advance`], with the error as text.
    #[doc(hidden)]
    pub fn apply(&mut self, block: &Arc<Block>) -> Result<(), String> {
        self.advance(block).map_err(|error| error.to_string())
    }
}
