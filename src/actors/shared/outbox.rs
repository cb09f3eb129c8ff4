//! Holds back the actions of a role until the records before them are durable.
//!
//! An outbox is a [`ReleaseQueue`] that sends its records to Persistence at once. Persistence writes everything that
//! waits as one batch.

use std::sync::Arc;

use actix::Recipient;

use super::neighbours::Neighbours;
use crate::actors::message::{Durable, Persist, RoleMessage};
use crate::ledger::effect::{Effect, ReleaseQueue, Released, Urgency, Write};

/// The queue of one role. Its core returns actions of type `A`.
pub struct Outbox<A> {
    neighbours: Arc<dyn Neighbours>,
    reply_to: Recipient<Durable>,
    queue: ReleaseQueue<A>,
}

impl<A> Outbox<A> {
    /// Creates an empty queue. `reply_to` is the role itself.
    pub(crate) fn new(neighbours: Arc<dyn Neighbours>, reply_to: Recipient<Durable>) -> Self {
        Self { neighbours, reply_to, queue: ReleaseQueue::default() }
    }

    /// See [`ReleaseQueue::len`].
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns true if no action waits.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Adds effects, and returns the actions that need not wait for a write.
    #[must_use = "what is returned here has left the queue"]
    pub fn push(&mut self, effects: impl IntoIterator<Item = Effect<A>>) -> Vec<A> {
        let released = self.queue.push(effects, Urgency::Now);
        self.pass_on(released)
    }

    /// Like [`Outbox::push`], if more records of the same kind will follow shortly.
    #[must_use = "what is returned here has left the queue"]
    pub fn push_soon(&mut self, effects: impl IntoIterator<Item = Effect<A>>) -> Vec<A> {
        let released = self.queue.push(effects, Urgency::Soon);
        self.pass_on(released)
    }

    /// Like [`Outbox::push`], for records that nothing waits for, such as a block that no client of this node needs.
    #[must_use = "what is returned here has left the queue"]
    pub fn put_off(&mut self, effects: impl IntoIterator<Item = Effect<A>>) -> Vec<A> {
        let released = self.queue.push(effects, Urgency::Later);
        self.pass_on(released)
    }

    /// Adds an action that need not wait for the writes of ordinary blocks. [`ReleaseQueue::push_past_blocks`] names
    /// the writes for which it waits.
    #[must_use = "what is returned here has left the queue"]
    pub fn push_past_blocks(&mut self, action: A) -> Option<A> {
        let released = self.queue.push_past_blocks(action);
        self.pass_on(released).pop()
    }

    /// See [`ReleaseQueue::is_halted`].
    pub fn is_halted(&self) -> bool {
        self.queue.is_halted()
    }

    /// Handles a confirmation of Persistence. Returns the actions that waited for the writes up to this ticket, in
    /// order.
    #[must_use = "what is returned here has left the queue"]
    pub fn on_durable(&mut self, Durable(ticket): Durable) -> Vec<A> {
        self.queue.on_durable(ticket)
    }

    fn pass_on(&self, Released { writes, actions, halt }: Released<A>) -> Vec<A> {
        for Write { ticket, records, urgency } in writes {
            self.neighbours.persist(Persist { records, ticket, urgency, reply_to: self.reply_to.clone() });
        }
        if let Some(reason) = halt {
            self.neighbours.send(RoleMessage::Halt(reason));
        }
        actions
    }
}

#[cfg(test)]
mod tests;
