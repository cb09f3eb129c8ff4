//! The queue of effects between a role's core and the rest of the node. It ensures that results are only reported when
//! they are durable (R3).
//!
//! Effects enter in order. Records leave at once, to be written. Each action leaves when all records before it are
//! durable. After a halt nothing leaves.
//!
//! Writes of blocks can be postponed if nothing waits for them. Actions that only depend on chosen blocks need not wait
//! for these writes, because a majority has voted for the blocks; see [`ReleaseQueue::push_past_blocks`].
//!
//! Each write gets a *ticket*, a consecutive number, and writes become durable in that order. So a waiting action only
//! needs the ticket of the last write that it depends on: it leaves when `durable` reaches that ticket.

use std::collections::VecDeque;

use super::{Effect, HaltReason, Record, Urgency};

/// Records to write together. Call [`ReleaseQueue::on_durable`] with the ticket when they are durable.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    /// Consecutive number of the write, from 1.
    pub ticket: u64,
    /// The records. An empty list means that a postponed write has become urgent.
    pub records: Vec<Record>,
    /// The urgency of the write.
    pub urgency: Urgency,
}

/// Results that leave the queue at once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[must_use = "what is in here has left the queue"]
pub struct Released<A> {
    /// Records to write, in this order.
    pub writes: Vec<Write>,
    /// Actions that do not wait for a write.
    pub actions: Vec<A>,
    /// Set if the node must stop.
    pub halt: Option<HaltReason>,
}

/// The queue of a role whose core requests actions of type `A`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReleaseQueue<A> {
    /// The ticket of the newest write, or 0 before the first.
    last_ticket: u64,
    /// All writes up to this ticket are durable.
    durable: u64,
    /// Actions from `push`, each with the ticket that it waits for: that of the last write before it.
    held: VecDeque<(u64, A)>,
    /// The ticket of the last write with a record that must not be overtaken. Actions from `push_past_blocks` wait for
    /// this write.
    last_other_write: u64,
    /// Actions from `push_past_blocks`, each with the ticket that it waits for. They do not wait for later writes of
    /// blocks, so they can overtake `held`.
    overtaking: VecDeque<(u64, A)>,
    /// The ticket of the last urgent write. The store may postpone later writes, so these must be made urgent when an
    /// action begins to wait for them.
    urgent: u64,
    halted: bool,
}

impl<A> Default for ReleaseQueue<A> {
    fn default() -> Self {
        Self {
            last_ticket: 0,
            durable: 0,
            held: VecDeque::new(),
            last_other_write: 0,
            overtaking: VecDeque::new(),
            urgent: 0,
            halted: false,
        }
    }
}

impl<A> ReleaseQueue<A> {
    /// Returns the number of waiting actions. It grows while the store does not respond, so a role must limit what it
    /// accepts.
    pub fn len(&self) -> usize {
        self.held.len() + self.overtaking.len()
    }

    /// Returns true if no action is waiting.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds effects. Actions after a record make its write urgent, unless `urgency` is [`Urgency::Later`].
    pub fn push(&mut self, effects: impl IntoIterator<Item = Effect<A>>, urgency: Urgency) -> Released<A> {
        let mut released = Released { writes: Vec::new(), actions: Vec::new(), halt: None };
        let held = self.held.len();
        let mut records: Vec<Record> = Vec::new();

        for effect in effects {
            match effect {
                _ if self.halted => {}
                Effect::Persist(record) => {
                    if records.is_empty() {
                        self.last_ticket += 1;
                    }
                    records.push(record);
                }
                // All earlier writes are durable.
                Effect::Act(action) if self.durable == self.last_ticket => released.actions.push(action),
                Effect::Act(action) => {
                    released.writes.extend(self.write(&mut records, urgency));
                    self.held.push_back((self.last_ticket, action));
                }
                Effect::Halt(reason) => {
                    self.halted = true;
                    self.held.clear();
                    self.overtaking.clear();
                    released.halt = Some(reason);
                }
            }
        }

        released.writes.extend(self.write(&mut records, urgency));
        if urgency != Urgency::Later && self.held.len() > held {
            released.writes.extend(self.make_urgent(self.last_ticket));
        }
        released
    }

    /// Adds an action that waits for all earlier writes, except those of checkpoints and of blocks without a claim, a
    /// freeze or a closing.
    pub fn push_past_blocks(&mut self, action: A) -> Released<A> {
        let mut released = Released { writes: Vec::new(), actions: Vec::new(), halt: None };
        if self.halted {
            return released;
        }
        if self.last_other_write <= self.durable {
            released.actions.push(action);
            return released;
        }
        self.overtaking.push_back((self.last_other_write, action));
        released.writes.extend(self.make_urgent(self.last_other_write));
        released
    }

    /// Returns true after a halt. No action leaves the queue then.
    pub fn is_halted(&self) -> bool {
        self.halted
    }

    /// Marks all writes up to a ticket as durable. Returns the actions that waited for them, in order.
    #[must_use = "what is returned here has left the queue"]
    pub fn on_durable(&mut self, ticket: u64) -> Vec<A> {
        self.durable = self.durable.max(ticket);
        let durable = self.durable;
        let released = |held: &mut VecDeque<(u64, A)>| {
            let count = held.iter().take_while(|(behind, _)| *behind <= durable).count();
            held.drain(..count).map(|(_, action)| action).collect::<Vec<_>>()
        };
        let mut actions = released(&mut self.held);
        actions.extend(released(&mut self.overtaking));
        actions
    }

    /// Takes the records collected so far, and returns them as the write with the newest ticket. Returns `None` if
    /// there are none.
    fn write(&mut self, records: &mut Vec<Record>, urgency: Urgency) -> Option<Write> {
        if records.is_empty() {
            return None;
        }
        if !records.iter().all(Record::may_be_overtaken) {
            self.last_other_write = self.last_ticket;
        }
        if urgency != Urgency::Later {
            self.urgent = self.last_ticket;
        }
        Some(Write { ticket: self.last_ticket, records: std::mem::take(records), urgency })
    }

    /// Returns a write without records, which tells the store to stop postponing. Returns `None` if the write with
    /// `ticket` is urgent already.
    fn make_urgent(&mut self, ticket: u64) -> Option<Write> {
        if ticket <= self.urgent {
            return None;
        }
        self.urgent = self.last_ticket;
        Some(Write { ticket: self.last_ticket, records: Vec::new(), urgency: Urgency::Now })
    }
}
