//! Replaces damaged blocks in the blocks file by copies from peers. A copy is not trusted: it must have the hash that
//! the next block names as its parent.

use tracing::{info, warn};

use super::RedbStore;
use crate::ledger::Block;
use crate::store::record::{self, Kind};
use crate::store::{Head, Store as _, StoreError, Stream, field};
use crate::types::Hash;

impl RedbStore {
    /// Replaces a damaged block by `copy`, if this is the correct block.
    pub(super) fn replace_damaged(&mut self, copy: &Block) -> Result<(), StoreError> {
        let height = copy.height().0;
        let key = Stream::Chain.key(copy.height().0);
        match self.hash_at(height) {
            Ok(hash) if hash == copy.hash() => {}
            Ok(_) => {
                warn!(block = height, "a peer's copy of a damaged block is not the block that was settled here");
                return Ok(());
            }
            // The next block, which contains the correct hash, is also damaged. It is replaced first.
            Err(error) if !error.may_be_retried() => return Ok(()),
            Err(error) => return Err(error),
        }
        let Some(blocks) = &self.blocks else { return Ok(()) };
        let settled = self.database.run(StoreError::Unread, |open| open.snapshot()?.blocks_file_end())?;
        if height > settled.height {
            // The block is still in the database, and moves into the blocks file first.
            return Ok(());
        }
        blocks.replace(&settled, height, &record::block(&key, copy))?;
        if blocks.read(&settled, height, height, |_, _| true).is_ok() {
            info!(block = height, "a damaged block was replaced with a peer's copy");
        }
        Ok(())
    }

    /// Returns the correct hash of the block at a height, from the next block or from the head.
    fn hash_at(&mut self, height: u64) -> Result<Hash, StoreError> {
        if let Some((id, bytes)) = self.read(Stream::Chain, height + 1, height + 1, 0)?.pop() {
            return Ok(record::decode_block(&Stream::Chain.key(id), &bytes)?.parent());
        }
        let head = self.read_field(field::HEAD)?.ok_or_else(|| StoreError::missing(field::HEAD))?;
        Ok(record::decode::<Head>(field::HEAD, Kind::Head, &head)?.tip)
    }
}
