//! Names and forms of earlier releases, for programs that still use them. They have no rules of their own.

use std::sync::Arc;

use super::block::Block;
use super::replay::Replay;

impl Replay {
    /// Like [`Replay::advance`], with the error as text.
    #[doc(hidden)]
    pub fn apply(&mut self, block: &Arc<Block>) -> Result<(), String> {
        self.advance(block).map_err(|error| error.to_string())
    }
}
