//! The scrub: reads all settled blocks slowly in the background, so that damage is found before a block is needed.
//!
//! The scrub runs while no call waits. Every two seconds the node makes an *epoch check*, to see that it still owns the
//! store. The scrub uses that call as its clock: each allows it to read a bounded number of bytes.

use super::RedbStore;
use crate::store::StoreError;

/// Bytes to read every two seconds. This is a gigabyte in four minutes.
const BUDGET_BYTES: usize = 8 << 20;

/// Bytes to read before the next waiting call is executed. The last block can exceed this limit.
const CHUNK_BYTES: usize = 256 << 10;

/// Epoch checks between two passes through the file: ten minutes.
const PAUSE_CHECKS: u32 = 300;

/// Progress of the scrub.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    /// The last block that was read.
    last: u64,
    /// Bytes that may be read until the next epoch check.
    budget: usize,
    /// Number of epoch checks until the next pass begins.
    checks_until_next_pass: u32,
}

impl Scrub {
    /// Allows the scrub to continue. Called for each epoch check.
    pub(super) fn refill_budget(&mut self) {
        self.checks_until_next_pass = self.checks_until_next_pass.saturating_sub(1);
        self.budget = if self.checks_until_next_pass == 0 { BUDGET_BYTES } else { 0 };
    }
}

impl RedbStore {
    /// Reads some blocks. Returns true if more may be read before the next epoch check.
    pub(super) fn scrub_blocks(&mut self) -> Result<bool, StoreError> {
        if self.scrub.budget == 0 {
            return Ok(false);
        }
        let Some(blocks) = &self.blocks else { return Ok(false) };
        let settled = self.database.run(StoreError::Unread, |open| open.snapshot()?.blocks_file_end())?;
        if settled.height == 0 {
            self.scrub.budget = 0;
            return Ok(false);
        }

        let scrub = &mut self.scrub;
        let mut bytes = 0;
        let read = blocks.read(&settled, scrub.last + 1, u64::MAX, |height, record| {
            scrub.last = height;
            bytes += record.len();
            bytes < CHUNK_BYTES
        });
        scrub.budget = scrub.budget.saturating_sub(bytes);

        match read {
            Ok(_) => {}
            // The damaged block is already in the list. Continue with the next one.
            Err(StoreError::Corrupt { .. } | StoreError::NewerFormat { .. }) => {
                scrub.last += 1;
                // Also count the bytes that were read in search of the block.
                scrub.budget = scrub.budget.saturating_sub(CHUNK_BYTES);
            }
            // The disk cannot be read at the moment.
            Err(_) => scrub.budget = 0,
        }

        if scrub.last >= settled.height {
            *scrub = Scrub { last: 0, budget: 0, checks_until_next_pass: PAUSE_CHECKS };
        }
        Ok(scrub.budget > 0)
    }
}
