//! Moves the blocks of a store of version 0.1.0 from the database into the blocks file.
//!
//! The blocks move in chunks, in the order of their heights, while the store is idle. Each chunk is synced in the blocks
//! file first. Then one commit removes it from the database and stores the new length of the file.

use tracing::{info, warn};

use super::RedbStore;
use crate::store::record::BlocksFileEnd;
use crate::store::{StoreError, Stream};

/// Bytes of blocks that move at once. The last block can exceed this limit.
const CHUNK_BYTES: usize = 1 << 20;

impl RedbStore {
    /// Moves a part of the blocks. Returns true if more are left. Compacts the database after the last part.
    pub(super) fn move_blocks(&mut self) -> Result<bool, StoreError> {
        let Some(blocks) = &mut self.blocks else { return Ok(false) };
        // Only move blocks to a file that the next start will find.
        if let Some(missing) = self.database.missing().or_else(|| blocks.missing(&BlocksFileEnd::default())) {
            return Err(StoreError::NotWritten(missing));
        }

        let file = blocks.file()?;
        let state = &self.state;
        let (settled, chunk) = self.database.run(StoreError::Unread, |open| {
            let snapshot = open.snapshot()?;
            let mut chunk = Vec::new();
            let mut bytes = 0;
            let settled = snapshot.blocks_file_end()?;
            snapshot.records(Stream::Chain, settled.height + 1, u64::MAX, |id, record| {
                bytes += record.len();
                chunk.push((id, record.to_vec()));
                bytes <= CHUNK_BYTES
            })?;
            Ok((settled, chunk))
        })?;

        // Append outside of `run`: an error of the blocks file would close the database, and opening it again reads
        // the whole chain.
        let appended = file.append(settled, chunk.iter().map(|(id, record)| (*id, record.as_slice())));
        // The database gives up the blocks only after the file has synced them, so a crash loses none.
        let moved = appended.and_then(|appended| {
            self.database.run(StoreError::NotWritten, |open| {
                open.change(|tables| {
                    let more = tables.remove_moved_blocks(&appended)?;
                    tables.set_wal_state(state)?;
                    Ok(more)
                })
            })
        });

        match moved {
            Ok(true) => return Ok(true),
            Ok(false) => {
                self.database.compact()?;
                info!(from = self.name, to = file.name(), "all settled blocks have moved");
            }
            // The node does not need these blocks. Readers of a damaged block get an error.
            Err(error @ StoreError::Corrupt { .. }) if is_damaged_block(&error) => {
                warn!(%error, "settled blocks could not be moved, and stay in the database");
            }
            Err(error) => return Err(error),
        }
        self.is_moving_blocks = false;
        Ok(false)
    }
}

fn is_damaged_block(error: &StoreError) -> bool {
    matches!(error, StoreError::Corrupt { key, .. } if key.starts_with("chain/"))
}
