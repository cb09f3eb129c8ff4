//! The Ledger's outbox, which holds each action back until the writes before it are durable, and then releases it.
//!
//! If the store does not answer, held actions would fill the memory. So the outbox counts them by kind, and the Ledger
//! takes no more work of a kind that is at its limit.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::actors::message::{BankView, Durable, Examined};
use crate::actors::shared::outbox::Outbox;
use crate::ledger::HomeAction;
use crate::ledger::effect::{Effect, Urgency, WaitsFor};
use crate::types::{CollectionNumber, Seq};

/// An action that waits in the outbox until earlier writes are durable.
pub(super) enum HeldAction {
    Home(HomeAction),
    /// A PREPARE or ACCEPT that the Ledger has examined, for the Acceptor.
    Examined(Examined),
    /// Tells the Proposer that this home's own entries in the block of this collection are durable.
    EntriesDurable(CollectionNumber),
    /// Marks the end of a write of decisions, for the pacing in `Turns` and for searches of the log.
    DecisionsWritten {
        decisions: usize,
        decided_at: Instant,
        /// The first entry among these decisions, unless all are refusals.
        first_entry: Option<Seq>,
    },
    /// Marks the end of a write that has taken over a piece of a checkpoint.
    CheckpointPieceWritten,
    /// Lines for people who watch the node.
    Narrate(Vec<String>),
    View(oneshot::Sender<BankView>, Box<BankView>),
    /// An answer to a reader.
    ReaderReply {
        size: usize,
        reply: Box<dyn FnOnce()>,
    },
}

/// The amount of each kind of action in the outbox.
#[derive(Default)]
pub(super) struct HeldCounts {
    /// Answers to requests.
    pub(super) answers: usize,
    /// Applied blocks that are not durable yet.
    pub(super) blocks: usize,
    /// Views and verdicts.
    pub(super) views: usize,
    /// Checkpoint pieces that Persistence has not confirmed.
    pub(super) checkpoint_pieces: usize,
    /// Total size of the answers to readers.
    pub(super) reader_replies: usize,
    /// Times of the decisions that are not written yet, the oldest first.
    unwritten: VecDeque<Instant>,
    /// The first entry of each write of the log that is not durable yet, the oldest first.
    unwritten_entries: VecDeque<Seq>,
}

impl HeldCounts {
    /// Returns the age of the oldest decision that is not written yet.
    pub(super) fn unwritten_for(&self) -> Option<Duration> {
        self.unwritten.front().map(Instant::elapsed)
    }

    /// Returns true if this entry of the node's own log is on its disk.
    pub(super) fn is_written(&self, seq: Seq) -> bool {
        self.unwritten_entries.front().is_none_or(|first| seq < *first)
    }

    fn add(&mut self, action: &HeldAction) {
        match action {
            HeldAction::Home(HomeAction::Reply(_, answers)) => self.answers += answers.len(),
            HeldAction::Home(HomeAction::Applied { .. }) => self.blocks += 1,
            HeldAction::Examined(_) | HeldAction::View(..) => self.views += 1,
            HeldAction::CheckpointPieceWritten => self.checkpoint_pieces += 1,
            HeldAction::ReaderReply { size, .. } => self.reader_replies += size,
            HeldAction::DecisionsWritten { decided_at, first_entry, .. } => {
                self.unwritten.push_back(*decided_at);
                self.unwritten_entries.extend(*first_entry);
            }
            HeldAction::Home(_) | HeldAction::EntriesDurable(_) | HeldAction::Narrate(_) => {}
        }
    }

    fn remove(&mut self, action: &HeldAction) {
        match action {
            HeldAction::Home(HomeAction::Reply(_, answers)) => self.answers -= answers.len(),
            HeldAction::Home(HomeAction::Applied { .. }) => self.blocks -= 1,
            HeldAction::Examined(_) | HeldAction::View(..) => self.views -= 1,
            HeldAction::CheckpointPieceWritten => self.checkpoint_pieces -= 1,
            HeldAction::ReaderReply { size, .. } => self.reader_replies -= size,
            HeldAction::DecisionsWritten { first_entry, .. } => {
                self.unwritten.pop_front();
                if first_entry.is_some() {
                    self.unwritten_entries.pop_front();
                }
            }
            HeldAction::Home(_) | HeldAction::EntriesDurable(_) | HeldAction::Narrate(_) => {}
        }
    }
}

/// An outbox that counts its actions. Functions that return actions have released them, and the caller performs them.
pub(super) struct CountingOutbox {
    outbox: Outbox<HeldAction>,
    counts: HeldCounts,
}

impl CountingOutbox {
    pub(super) fn new(outbox: Outbox<HeldAction>) -> Self {
        Self { outbox, counts: HeldCounts::default() }
    }

    pub(super) fn held(&self) -> &HeldCounts {
        &self.counts
    }

    /// Returns true if nothing may leave the node any more.
    pub(super) fn is_halted(&self) -> bool {
        self.outbox.is_halted()
    }

    /// Counts an action, and returns it as an effect for [`Self::push`].
    pub(super) fn count(&mut self, action: HeldAction) -> Effect<HeldAction> {
        self.counts.add(&action);
        Effect::Act(action)
    }

    /// Adds records, and actions that have passed [`Self::count`].
    #[must_use]
    pub(super) fn push(&mut self, effects: Vec<Effect<HeldAction>>, urgency: Urgency) -> Vec<HeldAction> {
        let released = match urgency {
            Urgency::Now => self.outbox.push(effects),
            Urgency::Soon => self.outbox.push_soon(effects),
            Urgency::Later => self.outbox.put_off(effects),
        };
        self.release(released)
    }

    /// Holds an action until the earlier writes that it waits for are durable.
    #[must_use]
    pub(super) fn hold(&mut self, writes: WaitsFor, action: HeldAction) -> Vec<HeldAction> {
        self.counts.add(&action);
        let released = match writes {
            WaitsFor::Nothing if self.is_halted() => Vec::new(),
            WaitsFor::Nothing => vec![action],
            WaitsFor::Log => self.outbox.push_past_blocks(action).into_iter().collect(),
            WaitsFor::All => self.outbox.push([Effect::Act(action)]),
        };
        self.release(released)
    }

    /// Handles a confirmation of Persistence.
    #[must_use]
    pub(super) fn on_durable(&mut self, durable: Durable) -> Vec<HeldAction> {
        let released = self.outbox.on_durable(durable);
        self.release(released)
    }

    fn release(&mut self, actions: Vec<HeldAction>) -> Vec<HeldAction> {
        for action in &actions {
            self.counts.remove(action);
        }
        actions
    }
}
