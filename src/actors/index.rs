//! Feeds the index, and passes questions about past payments to it.
//!
//! The Board, which collects the events of the node, sends each block once it is applied and durable. The actor reads
//! all other blocks from the store: after a start, after an upgrade, or if blocks arrive faster than the index takes
//! them. It reads a few blocks at a time and pauses between them, so that payments go first.

mod health;
mod questions;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt as _, AsyncContext, Context, Handler, Message as ActixMessage, Recipient, WrapFuture as _,
};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tracing::{info, warn};

use super::message::{Applied, BlocksRead, BlocksReader, ReadBlocks, ReadHead};
use super::shared::time_left::BlockProgress;
use crate::ledger::{Block, Genesis};
use crate::paxos::BlocksRequest;
use crate::store::index::{IndexThread, Question, Reached, ReferenceFilter};
use crate::types::{AccountId, Height, NodeId};
pub(crate) use health::IndexHealth;
use health::IndexState;

/// Approximate size of the blocks in one read. The store handles nothing else during a read.
const PORTION_BYTES: usize = 128 << 10;

/// Length of the pause after a read, as a multiple of the duration of the read. Payments go first.
const PAUSE_FACTOR: u32 = 2;

/// Number of entries that are collected before the index gets them, unless a question arrives or a second has passed.
/// Larger batches are quicker, because the index loads its account data into the processor's caches once per batch.
const BATCH_ENTRIES: usize = 16_384;
const BATCH_DELAY_MAX: Duration = Duration::from_secs(1);

/// Limits of the recent blocks that are kept in memory until the index has them. Blocks beyond that are read from the
/// store.
const RECENT_ENTRIES_MAX: usize = 4 * BATCH_ENTRIES;
const RECENT_BLOCKS_MAX: usize = 4_096;

/// Largest number of missing blocks for which a question waits. If the index lacks more, it is being built, and the
/// question is refused with that reason.
const MISSING_BLOCKS_MAX: u64 = 1_024;

/// Time after a start in which questions wait for the index to open. Their clients would pause longer before a retry.
const OPENING_PATIENCE: Duration = Duration::from_millis(1_500);

/// Time after which an index that could not be opened or written is tried again. It doubles with each failure in a row.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// The receiver of questions about past payments, or the reason why this node answers none.
pub(crate) type Statements = Result<IndexPort, &'static str>;

/// The index, as the connections of clients use it.
#[derive(Clone)]
pub(crate) struct IndexPort {
    pub(crate) questions: Recipient<ReadPast>,
    pub(crate) filter: ReferenceFilter,
}

/// The reason of a node that was configured without an index.
pub(crate) const NO_INDEX: &str = "This node has no index. Ask another node.";

/// A question about past payments.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReadPast {
    pub(crate) question: Question,
    /// Height that the answer must include, which the store had when the question arrived. `None` if the answer may
    /// lack the blocks of the last second.
    pub(crate) durable: Option<Height>,
}

/// Starts the actor: the node is running, and blocks can be read from its store.
#[derive(Clone, ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct Feed {
    pub(crate) blocks: Recipient<ReadBlocks>,
    pub(crate) head: Recipient<ReadHead>,
    /// The nodes that were added to the bank, in the order of their addition.
    pub(crate) added: Vec<NodeId>,
    /// The replacements that are in force, as the old and the new account.
    pub(crate) replacements: Arc<[(AccountId, AccountId)]>,
}

/// The actor that feeds the index.
pub(crate) struct IndexActor {
    path: PathBuf,
    genesis: Arc<Genesis>,
    thread: Option<IndexThread>,
    filter: ReferenceFilter,
    feed: Option<Feed>,
    /// The greatest known height of the store.
    durable: Height,
    /// Height of the index, or `None` while it is not open.
    indexed: Option<Height>,
    /// The newest blocks, without gaps.
    recent: VecDeque<Arc<Block>>,
    /// Number of entries in `recent`.
    entries: usize,
    /// True if the index must get the recent blocks now, even if they are few.
    is_due: bool,
    /// True if a timer is running that sets `is_due`.
    is_timer_running: bool,
    /// True while questions wait for the first opening of the index.
    is_opening: bool,
    /// True while blocks are being read or added, and during the pause after that.
    is_busy: bool,
    state: watch::Sender<IndexState>,
    /// Time to wait after the next failure.
    pause: Duration,
    /// Questions that wait for blocks that the index will have shortly.
    waiting: Vec<ReadPast>,
    /// Number of duplicate payments that the index has found since the node started (S11).
    paid_twice: Arc<AtomicU64>,
}

impl IndexActor {
    /// Creates the actor for the index in the file at `path`.
    pub(crate) fn new(path: PathBuf, genesis: Arc<Genesis>) -> Self {
        Self {
            path,
            genesis,
            thread: None,
            filter: ReferenceFilter::default(),
            feed: None,
            durable: Height(0),
            indexed: None,
            recent: VecDeque::new(),
            entries: 0,
            is_due: false,
            is_timer_running: false,
            is_opening: false,
            is_busy: false,
            state: watch::Sender::new(IndexState::Building(Instant::now(), None)),
            pause: RETRY_DELAY,
            waiting: Vec::new(),
            paid_twice: Arc::default(),
        }
    }

    pub(crate) fn health(&self) -> IndexHealth {
        IndexHealth { state: self.state.subscribe(), paid_twice: self.paid_twice.clone() }
    }

    pub(crate) fn filter(&self) -> ReferenceFilter {
        self.filter.clone()
    }

    fn has_failed(&self) -> bool {
        matches!(*self.state.borrow(), IndexState::Failed(_))
    }

    /// Opens the index for the current chain of the store.
    fn open(&mut self, ctx: &mut Context<Self>) {
        let Some(feed) = &self.feed else { return };
        if self.thread.is_none() {
            match IndexThread::spawn(self.path.clone(), self.genesis.clone(), self.filter()) {
                Ok(thread) => self.thread.insert(thread).start_with_replacements(&feed.replacements),
                Err(error) => return self.record_failure(error.to_string(), ctx),
            }
        }

        let (reply_to, view) = oneshot::channel();
        feed.head.do_send(ReadHead(reply_to));
        ctx.spawn(view.into_actor(self).map(|view, actor, ctx| {
            let (Ok(view), Some(thread)) = (view, &actor.thread) else {
                // The store is busy.
                ctx.run_later(RETRY_DELAY, Self::open);
                return;
            };
            actor.durable = actor.durable.max(view.head.height);

            let added = actor.feed.as_ref().map_or_default(|feed| feed.added.clone());
            let opened = thread.open((view.head.height, view.head.tip), added).into_actor(actor);
            ctx.spawn(opened.map(|reached, actor, ctx| match reached.unwrap_or_else(|_| Err(thread_ended())) {
                Ok(height) => actor.on_opened(height, ctx),
                Err(reason) => actor.record_failure(reason, ctx),
            }));
        }));
    }

    /// Continues with an index that has the blocks up to `height`.
    fn on_opened(&mut self, height: Height, ctx: &mut Context<Self>) {
        if self.has_failed() {
            info!("the index is available again");
            self.state.send_replace(IndexState::Building(Instant::now(), None));
        }

        self.indexed = Some(height);
        self.feed_next(ctx);
    }

    /// Records that the index cannot be used, and tries to open it again later.
    fn record_failure(&mut self, reason: String, ctx: &mut Context<Self>) {
        if !self.has_failed() {
            warn!("the index cannot be used ({reason}): payments with a reference, refunds and statements fail here");
        }
        self.state.send_replace(IndexState::Failed(reason));
        self.indexed = None;
        self.is_opening = false;
        ctx.run_later(self.pause, Self::open);
        self.pause = RETRY_DELAY_MAX.min(self.pause * 2);
        self.retry_waiting();
    }

    /// Gives the next blocks to the index unless it is busy. Takes them from memory, or else from the store.
    fn feed_next(&mut self, ctx: &mut Context<Self>) {
        self.retry_waiting();
        if self.is_busy {
            return;
        }

        let Some(indexed) = self.indexed else { return };
        while self.recent.front().is_some_and(|block| block.height() <= indexed) {
            self.forget_oldest();
        }

        let follows = self.recent.front().is_some_and(|block| block.height() == indexed.next());
        if !follows && indexed < self.durable {
            self.report_progress(indexed);
            return self.read(indexed, ctx);
        }

        self.state.send_if_modified(|state| std::mem::replace(state, IndexState::Usable) != IndexState::Usable);
        if !follows {
            return;
        }

        // A question may arrive before the last block that it waits for.
        if self.is_due || !self.waiting.is_empty() || self.entries >= BATCH_ENTRIES {
            self.is_due = false;
            self.is_busy = true;
            self.entries = 0;
            let blocks = self.recent.drain(..).collect();
            self.add_blocks(blocks, Duration::ZERO, ctx);
        } else if !std::mem::replace(&mut self.is_timer_running, true) {
            ctx.run_later(BATCH_DELAY_MAX, |actor, ctx| {
                actor.is_timer_running = false;
                actor.is_due = true;
                actor.feed_next(ctx);
            });
        }
    }

    /// Shows how far the index is while it reads from the store. It is being built again once it refuses questions.
    fn report_progress(&self, indexed: Height) {
        let (since, earlier) = match *self.state.borrow() {
            IndexState::Building(since, progress) => (since, progress),
            IndexState::Usable if self.durable.0 - indexed.0 > MISSING_BLOCKS_MAX => (Instant::now(), None),
            IndexState::Usable | IndexState::Failed(_) => return,
        };
        self.state
            .send_replace(IndexState::Building(since, Some(BlockProgress::after(earlier, indexed, self.durable))));
    }

    fn forget_oldest(&mut self) {
        let oldest = self.recent.pop_front();
        self.entries -= oldest.map_or(0, |block| block.entry_count());
    }

    /// Reads some of the blocks after `indexed` from the store, and gives them to the index.
    fn read(&mut self, indexed: Height, ctx: &mut Context<Self>) {
        let Some(feed) = &self.feed else { return };
        self.is_busy = true;
        let (reply_to, read) = oneshot::channel();
        // Blocks from this one on are in memory.
        let last = self.recent.front().map_or(self.durable, |first| Height(first.height().0 - 1));
        let request = BlocksRequest { from: indexed.next(), to: last };
        feed.blocks.do_send(ReadBlocks { request, bytes_max: PORTION_BYTES, reader: BlocksReader::Blocks(reply_to) });
        let began = Instant::now();
        ctx.spawn(read.into_actor(self).map(move |read: Result<BlocksRead, _>, actor, ctx| match read {
            Ok(Ok(blocks)) if !blocks.is_empty() => {
                let is_last = blocks.last().is_some_and(|block| block.height() >= last);
                let pause = if is_last { Duration::ZERO } else { began.elapsed() * PAUSE_FACTOR };
                actor.add_blocks(blocks, pause, ctx);
            }
            // The store is busy, or waits for a peer's copy of a damaged block.
            _ => actor.resume_after(RETRY_DELAY, ctx),
        }));
    }

    /// Gives blocks to the index, and continues after a pause.
    fn add_blocks(&mut self, blocks: Vec<Arc<Block>>, pause: Duration, ctx: &mut Context<Self>) {
        let Some(thread) = &self.thread else { return self.resume_after(RETRY_DELAY, ctx) };
        let added = thread.add(blocks).into_actor(self);
        ctx.spawn(added.map(move |reached: Result<Reached, _>, actor, ctx| {
            match reached.unwrap_or_else(|_| Err(thread_ended())) {
                Ok(height) => {
                    actor.indexed = Some(height);
                    actor.pause = RETRY_DELAY;
                }
                Err(reason) => actor.record_failure(reason, ctx),
            }
            actor.count_paid_twice();
            actor.resume_after(pause, ctx);
        }));
    }

    fn count_paid_twice(&self) {
        if let Some(thread) = &self.thread {
            self.paid_twice.fetch_add(thread.take_paid_twice(), Ordering::Relaxed);
        }
    }

    fn resume_after(&mut self, pause: Duration, ctx: &mut Context<Self>) {
        if pause.is_zero() {
            self.is_busy = false;
            return self.feed_next(ctx);
        }
        ctx.run_later(pause, |actor, ctx| {
            actor.is_busy = false;
            actor.feed_next(ctx);
        });
    }
}

fn thread_ended() -> String {
    "its thread has ended".to_owned()
}

impl Actor for IndexActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(super::message::ROLE_MAILBOX);
    }
}

impl Handler<Feed> for IndexActor {
    type Result = ();

    fn handle(&mut self, feed: Feed, ctx: &mut Context<Self>) {
        self.feed = Some(feed);
        self.state.send_replace(IndexState::Building(Instant::now(), None));
        self.is_opening = true;
        ctx.run_later(OPENING_PATIENCE, |actor, _| {
            actor.is_opening = false;
            actor.retry_waiting();
        });
        self.open(ctx);
    }
}

impl Handler<Applied> for IndexActor {
    type Result = ();

    fn handle(&mut self, Applied(block): Applied, ctx: &mut Context<Self>) {
        self.durable = self.durable.max(block.height());
        // There is a gap. The blocks before this one are read from the store.
        if self.recent.back().is_some_and(|last| last.height().next() != block.height()) {
            self.recent.clear();
            self.entries = 0;
        }
        self.entries += block.entry_count();
        self.recent.push_back(block);
        while self.recent.len() > RECENT_BLOCKS_MAX || (self.recent.len() > 1 && self.entries > RECENT_ENTRIES_MAX) {
            self.forget_oldest();
        }
        self.feed_next(ctx);
    }
}

#[cfg(test)]
mod tests;
