//! Answers [`ReadHead`]. The *head* is the store's summary of its content, such as the height of its chain.
//!
//! A client hears that its payment is settled before this node has written the block (R3). The status and the chain that
//! it reads next must have that block, so a reader of the head waits for the blocks that have arrived before it.

use std::time::Duration;

use actix::{AsyncContext, Context, Handler};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::PersistenceActor;
use crate::actors::message::{ReadHead, StoreView};
use crate::ledger::effect::Record;
use crate::types::Height;

/// Longest time that a reader waits for blocks. A node whose disk hangs must still report its status.
const BLOCKS_WITHIN: Duration = Duration::from_millis(500);

/// A reader that waits until the block at `height` is durable.
pub(super) struct HeadReader {
    height: Height,
    until: Instant,
    reply_to: oneshot::Sender<StoreView>,
}

impl PersistenceActor {
    /// Answers the readers whose blocks are durable, or will not be soon.
    pub(super) fn answer_head_readers(&mut self) {
        if self.head_readers.is_empty() {
            return;
        }
        let cannot_write = self.halted || self.write_trouble().is_some();
        let trouble = self.write_trouble().or_else(|| self.damaged.told());
        let now = Instant::now();
        let is_due =
            |reader: &mut HeadReader| cannot_write || reader.height <= self.durable.height || reader.until <= now;
        for reader in self.head_readers.extract_if(.., is_due) {
            // The reader may have gone away.
            drop(reader.reply_to.send(StoreView { head: self.durable.clone(), trouble: trouble.clone() }));
        }
    }

    /// Returns the height of the last block that waits for the next write.
    fn last_waiting_block(&self) -> Option<Height> {
        let mut records = self.waiting.iter().flat_map(|persist| &persist.records).rev();
        records.find_map(|record| match record {
            Record::Block(block) => Some(block.height()),
            _ => None,
        })
    }
}

impl Handler<ReadHead> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, ReadHead(reply_to): ReadHead, ctx: &mut Context<Self>) {
        let waiting = self.last_waiting_block();
        // The journal's head includes the write in progress.
        let height = waiting.unwrap_or(self.journal.head().height);
        self.head_readers.push(HeadReader { height, until: Instant::now() + BLOCKS_WITHIN, reply_to });
        self.answer_head_readers();
        if self.head_readers.is_empty() {
            return;
        }
        ctx.run_later(BLOCKS_WITHIN, |actor, _| actor.answer_head_readers());
        if waiting.is_some() {
            self.urgent = self.urgent.max(1);
            self.proceed(ctx);
        }
    }
}
