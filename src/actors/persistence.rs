//! Persistence is the only actor that writes to the node's store, so the records of all actors have a single order.
//!
//! An actor sends its records in a [`Persist`], and gets [`Durable`] once they are on disk. The store does one job at a
//! time, and all records that arrive meanwhile share the next write (group commit). Records that nobody waits for are
//! postponed for a moment, so that they can share a write, too.
//!
//! A write that fails with a transient error is retried until it succeeds, and nothing is confirmed in the meantime. A
//! permanent error stops the node with [`Halt`]. The actor also checks regularly that the store still exists, and that
//! no other process has taken it over.
//!
//! Two kinds of reads go through this actor. [`ReadBlocks`] returns blocks of the chain, and [`ReadHead`] returns the
//! store's *head*, a summary that includes the number of its last block, the *height*.
//!
//! The actor waits only for the store, and upholds rules R3, R7, R8 and R13 of `docs/internals/protocol.md`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, error, info};

use super::message::{
    BlocksReader, CloseStore, Durable, Halt, IsHindered, Persist, ROLE_MAILBOX, ReadBlocks, ReadHead, Stop,
    StoreMissing, StoreView,
};
use super::shared::advice::store_error_text;
use super::shared::counts::{CountWith, Counts};
use super::shared::lasting::LastingWarning;
use super::shared::store_health::StoreHealth;
use super::shared::task::next_turn;
use crate::ledger::effect::{HaltReason, Record, Urgency};
use crate::store::{DamagedBlocks, Head, Journal, Plan, StoreError, StoreFuture, StoreHost};
use crate::types::Height;
use crate::wire::remarks::cannot_write_message;

/// Delays of Persistence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PersistenceTiming {
    /// Delay before a failed write is repeated. It doubles with each failure in a row.
    pub retry_min: Duration,
    /// The longest delay before a failed write is repeated.
    pub retry_max: Duration,
    /// Time for which records of [`Urgency::Later`] wait for an urgent write that they can share. A slow store extends
    /// it to the duration of a few writes.
    pub put_off_max: Duration,
}

/// On a slow store, records are postponed for this multiple of the last write's duration. A postponed block should
/// share the write of the next vote, and the proposer makes one or two writes before it asks for that vote.
const POSTPONED_WRITES: u32 = 4;

/// Upper limit of the delay from [`POSTPONED_WRITES`].
pub(crate) const POSTPONED_MAX: Duration = Duration::from_millis(500);

/// Number of writes that may overtake a queued read. Payments wait for writes, but a busy node must not starve readers.
const WRITES_BEFORE_READ_MAX: u32 = 8;

/// Maximum number of queued reads. Further readers are dropped, and try again or ask another node.
const READS_MAX: usize = 64;

/// Longest time that a reader of the head waits for a write, because the status must be available on a hung disk.
const HEAD_WAIT_MAX: Duration = Duration::from_millis(500);

/// Time between two checks of the store's owner and location.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

// Even an idle node runs a script while a command watches its Redis.
const _: () = assert!(CHECK_INTERVAL.as_millis() < crate::store::redis::activity::WATCHED_FOR.as_millis());

/// Duration after which an unfinished job of the store counts as hung.
const HUNG_AFTER: Duration = Duration::from_secs(10);

/// The actor that owns the node's store.
pub struct PersistenceActor {
    store: Box<dyn StoreHost>,
    /// Encodes records as writes. Its head already includes the write in progress.
    journal: Journal,
    /// The head after the last completed write.
    durable_head: Head,
    timing: PersistenceTiming,

    next_write: NextWrite,
    current_write: Option<CurrentWrite>,
    last_write: LastWrite,
    reads: Reads,
    counts: Option<Arc<Counts>>,

    node: Recipient<Halt>,
    /// True after a permanent error, or once the store is closed.
    is_halted: bool,
    /// The message for the operator while the store fails with a transient error.
    failure: Option<String>,
    failure_warning: LastingWarning,
    /// A flag that tells other actors that the store is down, so that they can turn new payments away.
    health: StoreHealth,
    location: LocationCheck,
    /// Corrupt blocks that the node can run without, until peers supply copies.
    damaged: DamagedBlocks,
}

/// The records that wait for the next write.
#[derive(Default)]
struct NextWrite {
    queue: Vec<Persist>,
    /// Number of requests that wait for these records. The write is due once this is above zero.
    waiters: usize,
    /// True while the write is held back for one turn of the event loop, so that more requests can join it.
    is_gathering: bool,
    has_postponement_timer: bool,
}

/// The write that the store is doing, or that waits for a retry.
struct CurrentWrite {
    /// The encoded records.
    plan: Arc<Plan>,
    /// The actors to notify, each with its own number for this write, the *ticket*.
    acks: Vec<(Recipient<Durable>, u64)>,
    failed_attempts: u32,
}

/// Observations of the latest write, which determine how long the next one waits for more records.
#[derive(Default)]
struct LastWrite {
    duration: Duration,
    had_several_waiters: bool,
}

#[derive(Default)]
struct Reads {
    queue: VecDeque<ReadBlocks>,
    /// True while the store reads blocks or checks its owner.
    is_in_progress: bool,
    /// Number of writes that have overtaken the first read in the queue.
    overtaken_by: u32,
    head_readers: Vec<HeadReader>,
}

/// A reader of the head that waits until the block at `height` is durable.
struct HeadReader {
    height: Height,
    deadline: Instant,
    reply_to: oneshot::Sender<StoreView>,
}

/// The state of the check that the store's files have not been deleted or moved.
#[derive(Default)]
struct LocationCheck {
    /// The Ledger actor, which approves no payments while the store is missing.
    ledger: Option<Recipient<StoreMissing>>,
    /// True if no other node has the chain, which changes the advice for the operator.
    has_only_copy: bool,
    is_in_progress: bool,
    /// The message for the operator while the store is missing.
    missing: Option<String>,
}

impl PersistenceActor {
    /// Creates the actor for a store that was recovered into `journal`.
    #[doc(hidden)]
    pub fn new(store: Box<dyn StoreHost>, journal: Journal, node: Recipient<Halt>, timing: PersistenceTiming) -> Self {
        Self {
            damaged: store.damaged_blocks(),
            store,
            durable_head: journal.head().clone(),
            journal,
            timing,
            next_write: NextWrite::default(),
            current_write: None,
            last_write: LastWrite::default(),
            reads: Reads::default(),
            counts: None,
            node,
            is_halted: false,
            failure: None,
            failure_warning: LastingWarning::default(),
            health: StoreHealth::default(),
            location: LocationCheck::default(),
        }
    }

    /// Makes the actor keep `health` up to date.
    pub(crate) fn with_health(self, health: StoreHealth) -> Self {
        Self { health, ..self }
    }

    /// Makes the actor inform `ledger` if the store goes missing. `has_only_copy` is true if no other node has the
    /// chain.
    #[must_use]
    pub(crate) fn watching_for(mut self, ledger: Recipient<StoreMissing>, has_only_copy: bool) -> Self {
        self.location.ledger = Some(ledger);
        self.location.has_only_copy = has_only_copy;
        self
    }
}

impl Actor for PersistenceActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(ROLE_MAILBOX);
        ctx.run_interval(CHECK_INTERVAL, Self::check_ownership);
        ctx.run_interval(CHECK_INTERVAL, Self::check_location);
    }
}

impl Handler<Persist> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, persist: Persist, ctx: &mut Context<Self>) {
        if self.is_halted {
            return;
        }

        // A message without records asks to flush the earlier ones. If none are queued, it needs no write of its own.
        if persist.records.is_empty() && self.next_write.queue.is_empty() {
            match &mut self.current_write {
                Some(write) => write.acks.push((persist.reply_to, persist.ticket)),
                None => persist.reply_to.do_send(Durable(persist.ticket)),
            }
            return;
        }

        // Urgent records never overtake postponed ones, because a vote must be written after the block before it (R3).
        let urgency = persist.urgency;
        let client_requests = persist.records.iter().map(Record::requests).sum::<usize>();
        self.next_write.queue.push(persist);
        if urgency == Urgency::Later {
            return self.start_postponement_timer(ctx);
        }

        // Records that answer no client, such as a vote, count as one waiter.
        let was_idle = self.next_write.waiters == 0 && self.current_write.is_none();
        self.next_write.waiters += client_requests.max(1);

        // Gathering would make a single client 10 % slower, so it is only done if more records are likely to follow.
        let expects_more = urgency == Urgency::Soon || self.last_write.had_several_waiters;
        if was_idle && expects_more {
            self.gather_more_records(ctx);
        } else {
            self.start_next_job(ctx);
        }
    }
}

impl Handler<ReadBlocks> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, read: ReadBlocks, ctx: &mut Context<Self>) {
        if self.reads.queue.len() < READS_MAX {
            self.reads.queue.push_back(read);
            self.start_next_job(ctx);
        }
    }
}

/// A client can learn that its payment is in a block before this node has written that block (R3). The status that the
/// client reads next must include the block, so a reader of the head waits for the blocks that arrived before it.
impl Handler<ReadHead> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, ReadHead(reply_to): ReadHead, ctx: &mut Context<Self>) {
        let queued_height = self.next_write.last_block_height();
        let height = queued_height.unwrap_or(self.journal.head().height);
        self.reads.head_readers.push(HeadReader { height, deadline: Instant::now() + HEAD_WAIT_MAX, reply_to });

        self.answer_head_readers();
        if self.reads.head_readers.is_empty() {
            return;
        }

        // The reader has to wait, so its block must not be postponed any longer.
        ctx.run_later(HEAD_WAIT_MAX, |actor, _| actor.answer_head_readers());
        if queued_height.is_some() {
            self.next_write.make_due();
            self.start_next_job(ctx);
        }
    }
}

/// A health check asks whether the store keeps the node from serving clients.
impl Handler<IsHindered> for PersistenceActor {
    type Result = bool;

    fn handle(&mut self, _: IsHindered, _: &mut Context<Self>) -> bool {
        // No event marks the moment at which a job counts as hung. Update the flag first, so that the node never
        // accepts a payment after it has reported the hang.
        self.publish_health();
        self.why_unwritable().is_some()
    }
}

impl Handler<CountWith> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, CountWith(counts): CountWith, _: &mut Context<Self>) {
        self.counts = Some(counts);
    }
}

impl Handler<CloseStore> for PersistenceActor {
    type Result = ();

    fn handle(&mut self, CloseStore(reply_to): CloseStore, ctx: &mut Context<Self>) {
        // Write the postponed blocks first, so that the next start need not fetch them from peers.
        if !self.is_halted && self.current_write.is_none() && !self.next_write.queue.is_empty() {
            self.start_write(ctx);
        }
        self.is_halted = true;

        let closed = self.store.close().into_actor(self);
        ctx.spawn(closed.map(|(), _, _| {
            // The caller may have timed out.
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

// ---- Scheduling

impl PersistenceActor {
    /// Gives the store its next job, unless it is busy. Due writes come first, then reads, and then checkpoints.
    fn start_next_job(&mut self, ctx: &mut Context<Self>) {
        let is_busy = self.current_write.is_some() || self.reads.is_in_progress;
        if is_busy || self.next_write.is_gathering || self.is_halted {
            return;
        }

        if self.next_write.waiters > 0 && self.reads.overtaken_by < WRITES_BEFORE_READ_MAX {
            if !self.reads.queue.is_empty() {
                self.reads.overtaken_by += 1;
            }
            self.last_write.had_several_waiters = self.next_write.waiters > 1;
            self.next_write.waiters = 0;
            return self.start_write(ctx);
        }

        if let Some(read) = self.reads.queue.pop_front() {
            self.reads.overtaken_by = 0;
            return self.start_read(read, ctx);
        }

        // The journal saves a checkpoint by adding one piece to each write, so an idle node needs extra writes for it.
        if self.journal.is_saving() {
            self.start_write(ctx);
        }
    }

    /// Holds the next write back until all readable sockets have been read, so that their requests share its sync.
    fn gather_more_records(&mut self, ctx: &mut Context<Self>) {
        self.next_write.is_gathering = true;
        next_turn(ctx, |actor: &mut Self, ctx| {
            actor.next_write.is_gathering = false;
            actor.start_next_job(ctx);
        });
    }

    /// Ensures that postponed records are written even if no urgent record follows them.
    fn start_postponement_timer(&mut self, ctx: &mut Context<Self>) {
        if self.next_write.has_postponement_timer {
            return;
        }
        self.next_write.has_postponement_timer = true;

        let delay_if_slow = self.last_write.duration.saturating_mul(POSTPONED_WRITES).min(POSTPONED_MAX);
        ctx.run_later(self.timing.put_off_max.max(delay_if_slow), |actor, ctx| {
            actor.next_write.has_postponement_timer = false;
            actor.next_write.make_due();
            actor.start_next_job(ctx);
        });
    }
}

impl NextWrite {
    /// Ends the postponement of the queued records, if there are any.
    fn make_due(&mut self) {
        if !self.queue.is_empty() {
            self.waiters = self.waiters.max(1);
        }
    }

    fn last_block_height(&self) -> Option<Height> {
        let mut newest_first = self.queue.iter().flat_map(|persist| &persist.records).rev();
        newest_first.find_map(|record| match record {
            Record::Block(block) => Some(block.height()),
            _ => None,
        })
    }
}

// ---- Writing

impl PersistenceActor {
    /// Combines all queued records into one atomic write, and sends it to the store.
    fn start_write(&mut self, ctx: &mut Context<Self>) {
        let queue = std::mem::take(&mut self.next_write.queue);
        let mut records = Vec::new();
        let mut acks = Vec::with_capacity(queue.len());
        for persist in queue {
            records.extend(persist.records);
            acks.push((persist.reply_to, persist.ticket));
        }

        let plan = Arc::new(self.journal.plan(records));
        debug!(number = plan.number, requests = acks.len(), "writing");

        self.health.begin_job();
        self.current_write = Some(CurrentWrite { plan, acks, failed_attempts: 0 });
        self.attempt_write(ctx);
    }

    /// Sends the current write to the store. All attempts are identical, because an attempt that reported an error may
    /// have taken effect anyway (R13).
    fn attempt_write(&mut self, ctx: &mut Context<Self>) {
        let Some(write) = &self.current_write else { return };
        let written = self.store.write(write.plan.clone()).into_actor(self);
        let began = Instant::now();

        ctx.spawn(written.map(move |result, actor, ctx| match result {
            Ok(()) => actor.finish_write(began.elapsed(), ctx),
            Err(_) if actor.is_halted => {}
            Err(error) if error.may_be_retried() => actor.retry_write_later(&error, ctx),
            Err(error) => actor.halt(&error),
        }));
    }

    fn finish_write(&mut self, duration: Duration, ctx: &mut Context<Self>) {
        let Some(write) = self.current_write.take() else { return };
        self.last_write.duration = duration;
        self.health.end_job();
        if let Some(counts) = &self.counts {
            counts.record_sync(duration);
        }
        self.clear_failure();

        // Copy the journal's head before the next write advances it.
        self.durable_head = self.journal.head().clone();

        for (reply_to, ticket) in write.acks {
            reply_to.do_send(Durable(ticket));
        }
        self.answer_head_readers();

        self.start_next_job(ctx);
    }

    fn retry_write_later(&mut self, error: &StoreError, ctx: &mut Context<Self>) {
        let Some(write) = &mut self.current_write else { return };
        let backoff = self.timing.retry_min.saturating_mul(1 << write.failed_attempts.min(16));
        write.failed_attempts += 1;

        debug!(%error, attempt = write.failed_attempts, "retrying a failed write");
        self.record_failure(error);

        ctx.run_later(backoff.min(self.timing.retry_max), Self::attempt_write);
    }
}

// ---- Reading

impl PersistenceActor {
    fn start_read(&mut self, read: ReadBlocks, ctx: &mut Context<Self>) {
        let ReadBlocks { mut request, bytes_max, reader } = read;

        // No write is in progress, so all blocks up to the journal's head are durable. Later blocks do not exist yet,
        // and the store must not report them as lost.
        request.to = request.to.min(self.journal.head().height);

        self.begin_read();
        match reader {
            BlocksReader::Blocks(reply_to) => {
                let decoded_blocks = self.store.read_blocks(request, bytes_max);
                self.reply_when_read(decoded_blocks, reply_to, ctx);
            }
            BlocksReader::Stored(reply_to) => {
                let encoded_blocks = self.store.read_stored(request, bytes_max);
                self.reply_when_read(encoded_blocks, reply_to, ctx);
            }
        }
    }

    fn begin_read(&mut self) {
        self.reads.is_in_progress = true;
        self.health.begin_job();
    }

    fn end_read(&mut self) {
        self.reads.is_in_progress = false;
        self.health.end_job();
        self.publish_health();
    }

    /// Sends the result of a read to its reader. A permanent error halts the node, unless the error is about a damaged
    /// block that the node can run without.
    fn reply_when_read<T: 'static>(
        &self,
        read: StoreFuture<T>,
        reply_to: oneshot::Sender<Result<T, StoreError>>,
        ctx: &mut Context<Self>,
    ) {
        let reply = read.into_actor(self).map(move |result, actor, ctx| {
            actor.end_read();

            if let Err(error) = result.as_ref()
                && !error.may_be_retried()
                && actor.damaged.height_of(error).is_none()
            {
                actor.halt(error);
            }

            // The reader may have stopped waiting.
            drop(reply_to.send(result));
            actor.start_next_job(ctx);
        });
        ctx.spawn(reply);
    }

    /// Answers the readers of the head whose blocks are durable, and those for which further waiting is useless.
    fn answer_head_readers(&mut self) {
        if self.reads.head_readers.is_empty() {
            return;
        }

        let cannot_write = self.is_halted || self.why_unwritable().is_some();
        let now = Instant::now();
        let is_due = |reader: &mut HeadReader| {
            cannot_write || reader.height <= self.durable_head.height || reader.deadline <= now
        };

        // The answer also carries a warning for the node's status, about failing writes or else about damaged blocks.
        let warning = self.why_unwritable().or_else(|| self.damaged.told());
        for reader in self.reads.head_readers.extract_if(.., is_due) {
            drop(reader.reply_to.send(StoreView { head: self.durable_head.clone(), trouble: warning.clone() }));
        }
    }
}

// ---- Detecting failures

impl PersistenceActor {
    /// Checks that no other process has taken over the store, which would have raised the store's *epoch*. Each write
    /// checks that too, but an idle process would never notice, and would keep reporting an outdated state.
    fn check_ownership(&mut self, ctx: &mut Context<Self>) {
        // A busy store cannot be checked, but its job may count as hung by now.
        if self.current_write.is_some() || self.reads.is_in_progress || self.is_halted {
            return self.publish_health();
        }

        self.begin_read();
        let checked = self.store.check_epoch(self.journal.epoch()).into_actor(self);
        ctx.spawn(checked.map(|result, actor, ctx| actor.on_ownership_checked(result, ctx)));
    }

    fn on_ownership_checked(&mut self, result: Result<(), StoreError>, ctx: &mut Context<Self>) {
        self.end_read();

        match result {
            // The check never overlaps a write, so its success cannot hide a failing write.
            Ok(()) => self.clear_failure(),
            Err(error) if error.may_be_retried() => self.record_failure(&error),
            Err(error) => return self.halt(&error),
        }

        self.start_next_job(ctx);
    }

    /// Checks that the next start would find the store. Writes do not show this, because they still succeed on an open
    /// file that was deleted or moved.
    fn check_location(&mut self, ctx: &mut Context<Self>) {
        if self.is_halted || self.location.is_in_progress {
            return;
        }

        // This check queues behind the current write, because the store of a busy node is never idle.
        self.location.is_in_progress = true;
        let checked = self.store.missing().into_actor(self);
        ctx.spawn(checked.map(|why_missing, actor, _| {
            actor.location.is_in_progress = false;
            if !actor.is_halted {
                actor.location.report(why_missing);
            }
        }));
    }

    /// Returns the message for the operator if the store is missing, failing or hung.
    fn why_unwritable(&self) -> Option<String> {
        if let Some(message) = self.location.missing.as_ref().or(self.failure.as_ref()) {
            return Some(message.clone());
        }
        self.is_hung().then(|| cannot_write_message(&format!("no answer for more than {} s", HUNG_AFTER.as_secs())))
    }

    fn is_hung(&self) -> bool {
        self.health.is_busy_for(HUNG_AFTER)
    }

    fn publish_health(&self) {
        self.health.set_down(self.failure.is_some() || self.is_hung());
    }

    fn record_failure(&mut self, error: &StoreError) {
        let cause = match error {
            StoreError::NotWritten(cause) | StoreError::Unknown(cause) | StoreError::Unread(cause) => cause.clone(),
            error => error.to_string(),
        };
        let message = cannot_write_message(&cause);
        self.failure_warning.raise(&message);
        self.failure = Some(message);
        self.publish_health();
    }

    fn clear_failure(&mut self) {
        self.health.set_down(false);
        self.failure = None;
        self.failure_warning.clear("the store answers again");
    }

    fn halt(&mut self, error: &StoreError) {
        let error = store_error_text(error);
        error!(%error, "the store cannot be trusted any more");

        self.is_halted = true;
        self.node.do_send(Halt(HaltReason::Store(error)));
    }
}

impl LocationCheck {
    /// Informs the Ledger after each check that finds the store missing, and once when the store is back.
    fn report(&mut self, why_missing: Option<String>) {
        let was_missing = self.missing.is_some();
        self.missing = why_missing.map(|cause| missing_store_message(&cause, self.has_only_copy));

        match &self.missing {
            None if !was_missing => return,
            None => info!("the store is in its place again: the node resumes"),
            Some(message) if !was_missing => error!("{message}"),
            Some(_) => {}
        }

        if let Some(ledger) = &self.ledger {
            ledger.do_send(StoreMissing(self.missing.clone()));
        }
    }
}

fn missing_store_message(cause: &str, has_only_copy: bool) -> String {
    let advice = if has_only_copy {
        "the node has stopped approving, and no other node has its chain. Put the files back, or copy them from \
         /proc/PID/fd (on Linux) before this process ends"
    } else {
        "the node has stopped approving, and halts once the other nodes have settled its approvals. If the files still \
         exist, end this process, put them back and start the node again. Otherwise start the node with a new, empty \
         store, and admit it (paxbank members replace)"
    };
    format!("the store was deleted, moved or replaced while the node was running ({cause}): {advice}")
}

#[cfg(test)]
mod tests;
