//! Persistence, the only actor that writes to the store.
//!
//! - [`PersistenceActor`] takes [`Persist`], and answers with [`Durable`] or stops the node with [`Halt`].
//! - [`ReadBlocks`] reads the stored chain, `head.rs` its head, and [`CloseStore`] ends all writes.
//! - [`PersistenceTiming`] has its delays. `search.rs` notices a store that was deleted or moved.
//!
//! It writes the records of all roles in one order. Records that arrive during a write are combined in the next one,
//! and a busy node also waits a moment for more records. Upholds R3, R7, R8 and R13. It waits for nothing but the
//! store.

mod head;
mod health;
mod search;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::message::{BlocksReader, CloseStore, Durable, Halt, IsHindered, Persist, ROLE_MAILBOX, ReadBlocks, Stop};
use super::store_health::StoreHealth;
use super::task::next_turn;
use crate::ledger::effect::{Record, Urgency};
use crate::store::{DamagedBlocks, Head, Journal, Plan, StoreError, StoreFuture, StoreHost};
use head::HeadReader;
use health::trouble;
use search::StoreSearch;

/// Delays of Persistence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PersistenceTiming {
    /// Delay before a failed write is repeated. It doubles with each failure in a row.
    pub retry_min: Duration,
    /// The longest delay before a failed write is repeated.
    pub retry_max: Duration,
    /// Longest time that a write of [`Urgency::Later`] waits for an urgent one. If the store is slow, it waits for the
    /// duration of a few writes instead, because it would delay the next urgent one.
    pub put_off_max: Duration,
}

/// The actor of the Persistence role.
pub struct PersistenceActor {
    store: Box<dyn StoreHost>,
    journal: Journal,
    /// The durable head of the store.
    durable: Head,
    node: Recipient<Halt>,
    timing: PersistenceTiming,
    /// The records for the next write, with the roles that wait for them.
    waiting: Vec<Persist>,
    /// Number of urgent requests in `waiting`. The timer of postponed records raises it to 1, so that they are written.
    urgent: usize,
    /// True if a timer is running for the writes that are not urgent.
    is_timer_running: bool,
    last_write_took: Duration,
    reads: VecDeque<ReadBlocks>,
    head_readers: Vec<HeadReader>,
    under_way: Option<UnderWay>,
    /// True if the last write contained more than one urgent request. Then more are likely to come, and the next write
    /// gathers them first.
    was_write_shared: bool,
    /// True while a write waits for requests that are about to arrive.
    gathering: bool,
    /// True while the store reads blocks or checks its owner. No write starts meanwhile.
    reading: bool,
    /// Number of writes in a row that were done while a reader was waiting.
    writes_before_read: u32,
    /// Number of failed attempts of the current write, which determines the delay before the next one.
    failures: u32,
    /// The message for the operator while the store accepts no writes.
    trouble: Option<String>,
    health: StoreHealth,
    /// Notices if the store was deleted or moved.
    search: StoreSearch,
    /// Damaged blocks in the store, which the node can run without.
    damaged: DamagedBlocks,
    halted: bool,
}

/// The current write, and the roles to inform when it is done.
struct UnderWay {
    began: Instant,
    plan: Arc<Plan>,
    /// Each role with the ticket that it gets back in [`Durable`].
    acks: Vec<(Recipient<Durable>, u64)>,
}

/// Number of writes that may go before a waiting reader. Writes go first because approvals wait for them, but a busy
/// node must still serve readers.
const WRITES_BEFORE_READ_MAX: u32 = 8;

/// Time between two checks that no other process has taken over the store.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Duration of a write after which the node's status reports that the store does not answer.
const SILENT_AFTER: Duration = Duration::from_secs(10);

/// Number of writes that a write of [`Urgency::Later`] waits for if the store is slow. Between a COMMIT and the next
/// vote, the proposer makes one or two writes.
const PUT_OFF_WRITES: u32 = 4;

/// Upper limit of the wait for `PUT_OFF_WRITES`. After more time, nodes that voted for the block would start a
/// round to find its outcome.
const PUT_OFF_LONGEST: Duration = Duration::from_millis(500);

/// Largest number of waiting readers. Others are rejected, and ask another node or try again.
const READS_MAX: usize = 64;

impl PersistenceActor {
    /// Creates the actor for a store that was recovered into `journal`.
    pub fn new(store: Box<dyn StoreHost>, journal: Journal, node: Recipient<Halt>, timing: PersistenceTiming) -> Self {
        Self {
            damaged: store.damaged_blocks(),
            store,
            durable: journal.head().clone(),
            journal,
            node,
            timing,
            waiting: Vec::new(),
            urgent: 0,
            is_timer_running: false,
            last_write_took: Duration::ZERO,
            reads: VecDeque::new(),
            head_readers: Vec::new(),
            under_way: None,
            was_write_shared: false,
            gathering: false,
            reading: false,
            writes_before_read: 0,
            failures: 0,
            trouble: None,
            health: StoreHealth::default(),
            search: StoreSearch::default(),
            halted: false,
        }
    }

    /// Postpones the next write until all sockets that are readable now have been read. Their requests then need no
    /// sync of their own.
    ///
    /// This is only done if several requests arrive at a time: it would make a single client 10 % slower.
    fn gather(&mut self, ctx: &mut Context<Self>) {
        self.gathering = true;
        next_turn(ctx, |actor: &mut Self, ctx| {
            actor.gathering = false;
            actor.proceed(ctx);
        });
    }

    /// Starts the timer after which all waiting records are written.
    fn put_off(&mut self, ctx: &mut Context<Self>) {
        if std::mem::replace(&mut self.is_timer_running, true) {
            return;
        }
        let some_writes = self.last_write_took.saturating_mul(PUT_OFF_WRITES).min(PUT_OFF_LONGEST);
        ctx.run_later(self.timing.put_off_max.max(some_writes), |actor, ctx| {
            actor.is_timer_running = false;
            if !actor.waiting.is_empty() {
                actor.urgent = actor.urgent.max(1);
            }
            actor.proceed(ctx);
        });
    }

    /// Gives the store its next job, unless it is busy: an urgent write, or else a read, or else the next part of a
    /// checkpoint. A reader goes first once it has waited for `WRITES_BEFORE_READ_MAX` writes.
    fn proceed(&mut self, ctx: &mut Context<Self>) {
        if self.under_way.is_some() || self.gathering || self.reading || self.halted {
            return;
        }
        if self.urgent > 0 && self.writes_before_read < WRITES_BEFORE_READ_MAX {
            self.writes_before_read += u32::from(!self.reads.is_empty());
            self.was_write_shared = std::mem::take(&mut self.urgent) > 1;
            self.write_waiting(ctx);
        } else if let Some(ReadBlocks { mut request, bytes_max, reader }) = self.reads.pop_front() {
            self.writes_before_read = 0;
            // No write is in progress, so all blocks up to the head are durable. Later ones do not exist yet, and must
            // not be reported as missing.
            request.to = request.to.min(self.journal.head().height);
            self.reading = true;
            match reader {
                BlocksReader::Blocks(reader) => {
                    let read = self.store.read_blocks(request, bytes_max);
                    self.reply_when_read(read, reader, ctx);
                }
                BlocksReader::Stored(reader) => {
                    let read = self.store.read_stored(request, bytes_max);
                    self.reply_when_read(read, reader, ctx);
                }
            }
        } else if self.journal.is_saving() {
            self.write_waiting(ctx);
        }
    }

    /// Sends the result of a read to its reader. A lasting error halts the node, unless it is about a damaged block
    /// that the node can run without.
    fn reply_when_read<T: 'static>(
        &self,
        read: StoreFuture<T>,
        reader: oneshot::Sender<Result<T, StoreError>>,
        ctx: &mut Context<Self>,
    ) {
        let done = read.into_actor(self).map(move |blocks, actor, ctx| {
            actor.reading = false;
            if let Err(error) = blocks.as_ref()
                && !error.may_be_retried()
                && actor.damaged.height_of(error).is_none()
            {
                actor.halt(error);
            }
            // The reader may have gone away.
            drop(reader.send(blocks));
            actor.proceed(ctx);
        });
        ctx.spawn(done);
    }

    /// Writes all waiting records, and the next part of a checkpoint.
    fn write_waiting(&mut self, ctx: &mut Context<Self>) {
        let waiting = std::mem::take(&mut self.waiting);
        let mut records = Vec::new();
        let mut acks = Vec::with_capacity(waiting.len());
        for persist in waiting {
            records.extend(persist.records);
            acks.push((persist.reply_to, persist.ticket));
        }
        let plan = Arc::new(self.journal.plan(records));
        debug!(number = plan.number, requests = acks.len(), "writing");
        self.under_way = Some(UnderWay { began: Instant::now(), plan, acks });
        self.write(ctx);
    }

    /// Sends the current write to the store. A repeated write is identical to the first one (R13).
    fn write(&mut self, ctx: &mut Context<Self>) {
        let Some(UnderWay { plan, .. }) = &self.under_way else { return };
        let written = self.store.write(plan.clone()).into_actor(self);
        let began = Instant::now();
        ctx.spawn(written.map(move |result, actor, ctx| match result {
            Ok(()) => {
                actor.failures = 0;
                actor.last_write_took = began.elapsed();
                actor.recovered();
                actor.durable = actor.journal.head().clone();
                let acks = actor.under_way.take().map(|done| done.acks).unwrap_or_default();
                for (reply_to, ticket) in acks {
                    reply_to.do_send(Durable(ticket));
                }
                actor.answer_head_readers();
                actor.proceed(ctx);
            }
            // The node has already halted.
            Err(_) if actor.halted => {}
            Err(error) if error.may_be_retried() => {
                let delay = actor.timing.retry_min.saturating_mul(1 << actor.failures.min(16));
                let delay = delay.min(actor.timing.retry_max);
                actor.failures += 1;
                actor.trouble = Some(trouble(&error));
                actor.publish_health();
                // Log the first failures, and then fewer and fewer: a store may be unavailable for hours.
                if actor.failures.is_power_of_two() {
                    let attempt = actor.failures;
                    warn!(%error, attempt, "retrying a failed write; the replies that depend on it are delayed");
                }
                ctx.run_later(delay, |actor, ctx| actor.write(ctx));
            }
            Err(error) => actor.halt(&error),
        }));
    }
}

impl Actor for PersistenceActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
        ctx.run_interval(CHECK_INTERVAL, Self::check_ownership);
        ctx.run_interval(CHECK_INTERVAL, Self::search);
    }
}

impl Handler<Persist> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, persist: Persist, ctx: &mut Context<Self>) {
        if self.halted {
            return;
        }
        // A message without records only waits for earlier ones, which are written, or are being written.
        if persist.records.is_empty() && self.waiting.is_empty() {
            match &mut self.under_way {
                Some(under_way) => under_way.acks.push((persist.reply_to, persist.ticket)),
                None => persist.reply_to.do_send(Durable(persist.ticket)),
            }
            return;
        }
        let urgency = persist.urgency;
        let requests = persist.records.iter().map(Record::requests).sum::<usize>();
        self.waiting.push(persist);
        if urgency == Urgency::Later {
            return self.put_off(ctx);
        }
        let first = self.urgent == 0;
        self.urgent += requests.max(1);
        if (urgency == Urgency::Soon || self.was_write_shared) && first && self.under_way.is_none() {
            self.gather(ctx);
        } else {
            self.proceed(ctx);
        }
    }
}

impl Handler<ReadBlocks> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, read: ReadBlocks, ctx: &mut Context<Self>) {
        if self.reads.len() < READS_MAX {
            self.reads.push_back(read);
            self.proceed(ctx);
        }
    }
}

impl Handler<IsHindered> for PersistenceActor {
    type Result = bool;

    fn handle(&mut self, _: IsHindered, _: &mut Context<Self>) -> bool {
        // A write begins to hang without any event. Once a probe has reported that, no order may be accepted.
        self.publish_health();
        self.write_trouble().is_some()
    }
}

impl Handler<CloseStore> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, CloseStore(reply_to): CloseStore, ctx: &mut Context<Self>) {
        if !self.halted && self.under_way.is_none() && !self.waiting.is_empty() {
            // Write the postponed records before an orderly stop, so that they need not be fetched from peers. The next
            // start finds out if the write succeeded.
            self.write_waiting(ctx);
        }
        self.halted = true;
        let closed = self.store.close().into_actor(self);
        // The receiver may have timed out.
        ctx.spawn(closed.map(|(), _, _| {
            let _ = reply_to.send(());
        }));
    }
}

impl Handler<Stop> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, _: Stop, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

#[cfg(test)]
#[path = "persistence_tests.rs"]
mod tests;
