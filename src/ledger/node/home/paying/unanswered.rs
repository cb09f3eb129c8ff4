//! Tickets without an answer, by batch and by the event that they wait for.
//!
//! A *ticket* identifies a client's request by its batch and its index in that batch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ledger::node::home::ArrivalNumber;
use crate::ledger::requests::request::Ticket;
use crate::types::Seq;

/// The event that a ticket waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::ledger::node::home) enum AwaitedEvent {
    /// The decision about the pending request with this number.
    Decision(ArrivalNumber),
    /// The settlement of this entry.
    Settlement(Seq),
}

/// All tickets without an answer. Those that wait for a decision are also listed at their request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Unanswered {
    batches: BTreeMap<u64, Batch>,
    undecided: usize,
    settling: SettlementWaiters,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Batch {
    unanswered: usize,
    /// The events of its tickets, by their index. Outdated for tickets that have an answer.
    events: Vec<(u32, AwaitedEvent)>,
}

/// Tickets that wait for the settlement of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct SettlementWaiters {
    count: usize,
    /// At most one ticket for each entry, in the order of the entries. `None` if it waits no longer. Mostly one client
    /// waits for each entry, so most tickets are added at the end and removed at the front.
    queue: VecDeque<(Seq, Option<Ticket>)>,
    /// Tickets that do not fit `queue`: further ones for the same entry, and those that arrived out of order.
    others: BTreeMap<Seq, Vec<Ticket>>,
}

impl Unanswered {
    /// Returns the number of tickets that wait for a decision.
    pub(super) fn decision_waiters_len(&self) -> usize {
        self.undecided
    }

    /// Returns the number of tickets that wait for a settlement.
    pub(in crate::ledger::node::home) fn settlement_waiters_len(&self) -> usize {
        self.settling.count
    }

    /// Returns true if a ticket of an unanswered batch has had to wait for a decision.
    pub(super) fn has_waited_for_decision(&self, batch: u64) -> bool {
        let has_waited = |batch: &Batch| batch.events.iter().any(|(_, event)| event.number().is_some());
        self.undecided > 0 && self.batches.get(&batch).is_some_and(has_waited)
    }

    fn add_to_batch(&mut self, ticket: Ticket, event: AwaitedEvent) {
        let batch = self.batches.entry(ticket.batch).or_default();
        batch.unanswered += 1;
        batch.events.push((ticket.index, event));
    }

    fn remove_from_batch(&mut self, ticket: Ticket) {
        if let Some(batch) = self.batches.get_mut(&ticket.batch) {
            batch.unanswered -= 1;
            if batch.unanswered == 0 {
                self.batches.remove(&ticket.batch);
            }
        }
    }

    /// Adds a ticket that waits for the request `number`.
    pub(super) fn wait_for_decision(&mut self, ticket: Ticket, number: ArrivalNumber) {
        self.add_to_batch(ticket, AwaitedEvent::Decision(number));
        self.undecided += 1;
    }

    /// Removes a ticket whose request is decided.
    pub(super) fn remove_decided(&mut self, ticket: Ticket) {
        self.remove_from_batch(ticket);
        self.undecided -= 1;
    }

    /// Adds a ticket that waits for the settlement of the entry `seq`.
    pub(in crate::ledger::node::home) fn wait_for_settlement(&mut self, ticket: Ticket, seq: Seq) {
        self.add_to_batch(ticket, AwaitedEvent::Settlement(seq));
        self.settling.push(seq, ticket);
    }

    /// Removes the tickets that wait for entries up to `seq`, and returns them with their entries.
    pub(in crate::ledger::node::home) fn take_settled(&mut self, seq: Seq) -> Vec<(Seq, Ticket)> {
        let settled = self.settling.take_up_to(seq);
        for (_, ticket) in &settled {
            self.remove_from_batch(*ticket);
        }
        settled
    }

    /// Removes all tickets of these batches, and returns the unanswered ones with their events. A ticket is unanswered
    /// if its request `is_pending`, or if its entry is above the last `settled` one.
    pub(super) fn remove_batches(
        &mut self,
        batches: &BTreeSet<u64>,
        settled: Seq,
        is_pending: impl Fn(ArrivalNumber) -> bool,
    ) -> Vec<(Ticket, AwaitedEvent)> {
        let mut unanswered = Vec::new();
        for batch in batches {
            let events = self.batches.remove(batch).unwrap_or_default().events;
            let ticket = |(index, event)| (Ticket { batch: *batch, index }, event);
            unanswered.extend(events.into_iter().map(ticket).filter(|(_, event)| match event {
                AwaitedEvent::Decision(number) => is_pending(*number),
                AwaitedEvent::Settlement(seq) => *seq > settled,
            }));
        }

        // Thousands of tickets may wait for the same entry: read its list only once.
        let seqs: BTreeSet<Seq> = unanswered.iter().filter_map(|(_, event)| event.seq()).collect();
        for seq in seqs {
            self.settling.remove_batches(seq, batches);
        }
        self.undecided -= unanswered.iter().filter(|(_, event)| event.seq().is_none()).count();
        unanswered
    }
}

impl AwaitedEvent {
    pub(in crate::ledger::node::home) fn number(self) -> Option<ArrivalNumber> {
        match self {
            Self::Decision(number) => Some(number),
            Self::Settlement(_) => None,
        }
    }

    pub(in crate::ledger::node::home) fn seq(self) -> Option<Seq> {
        match self {
            Self::Decision(_) => None,
            Self::Settlement(seq) => Some(seq),
        }
    }
}

impl SettlementWaiters {
    fn push(&mut self, seq: Seq, ticket: Ticket) {
        self.count += 1;
        if self.queue.back().is_none_or(|(last, _)| seq > *last) {
            return self.queue.push_back((seq, Some(ticket)));
        }
        match self.queue.binary_search_by_key(&seq, |(seq, _)| *seq) {
            Ok(index) if self.queue[index].1.is_none() => self.queue[index].1 = Some(ticket),
            _ => self.others.entry(seq).or_default().push(ticket),
        }
    }

    fn take_up_to(&mut self, seq: Seq) -> Vec<(Seq, Ticket)> {
        let count = self.queue.partition_point(|(known, _)| *known <= seq);
        let mut taken: Vec<_> = self.queue.drain(..count).filter_map(|(seq, ticket)| Some((seq, ticket?))).collect();
        if !self.others.is_empty() {
            let later = self.others.split_off(&seq.next());
            for (seq, tickets) in std::mem::replace(&mut self.others, later) {
                taken.extend(tickets.into_iter().map(|ticket| (seq, ticket)));
            }
        }

        self.count -= taken.len();
        taken
    }

    /// Removes the tickets of these batches from an entry.
    fn remove_batches(&mut self, seq: Seq, batches: &BTreeSet<u64>) {
        if let Ok(index) = self.queue.binary_search_by_key(&seq, |(seq, _)| *seq)
            && self.queue[index].1.take_if(|ticket| batches.contains(&ticket.batch)).is_some()
        {
            self.count -= 1;
        }

        if let Some(tickets) = self.others.get_mut(&seq) {
            let before = tickets.len();
            tickets.retain(|ticket| !batches.contains(&ticket.batch));
            self.count -= before - tickets.len();
            if tickets.is_empty() {
                self.others.remove(&seq);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::entropy::Entropy;

    /// The expected content, as plain lists.
    #[derive(Default)]
    struct Expected {
        undecided: Vec<(ArrivalNumber, Ticket)>,
        settling: Vec<(Seq, Ticket)>,
    }

    #[test]
    fn each_waiting_ticket_is_returned_once_by_batch_or_by_entry() {
        for seed in 0..60 {
            let mut entropy = Entropy::from_seed(seed);
            let (mut unanswered, mut expected) = (Unanswered::default(), Expected::default());
            let (mut settled, mut last) = (Seq(0), Seq(0));
            // Numbers of the pending requests. A number is never used again.
            let (mut numbers, mut last_number) = ([1, 2, 3, 4], 4);
            for index in 0..400 {
                let ticket = Ticket { batch: entropy.below(5), index };
                let slot = usize::try_from(entropy.below(4)).unwrap();
                let number = numbers[slot];
                match entropy.below(10) {
                    // Most tickets wait for a new entry, and some for an earlier one.
                    0..=4 => {
                        last = last.next();
                        let unsettled = last.0 - settled.0;
                        let back = if entropy.below(3) == 0 { entropy.below(unsettled) } else { 0 };
                        let seq = Seq(last.0 - back);
                        unanswered.wait_for_settlement(ticket, seq);
                        expected.settling.push((seq, ticket));
                    }
                    5 => {
                        unanswered.wait_for_decision(ticket, number);
                        expected.undecided.push((number, ticket));
                    }
                    // A request is decided. Some of its clients then wait for its entry.
                    6 => {
                        last_number += 1;
                        numbers[slot] = last_number;
                        let decided: Vec<_> = expected.undecided.extract_if(.., |(at, _)| *at == number).collect();
                        last = last.next();
                        for (_, ticket) in decided {
                            unanswered.remove_decided(ticket);
                            if entropy.below(2) == 0 {
                                unanswered.wait_for_settlement(ticket, last);
                                expected.settling.push((last, ticket));
                            }
                        }
                    }
                    7 | 8 => {
                        settled = Seq(settled.0 + entropy.below(last.0 - settled.0 + 1));
                        let mut actual = unanswered.take_settled(settled);
                        let mut answered: Vec<_> =
                            expected.settling.extract_if(.., |(seq, _)| *seq <= settled).collect();
                        actual.sort_unstable();
                        answered.sort_unstable();
                        assert_eq!(actual, answered);
                    }
                    _ => {
                        let batches = BTreeSet::from([entropy.below(5), entropy.below(5)]);
                        let is_pending = |number| expected.undecided.iter().any(|(at, _)| *at == number);
                        let mut actual = unanswered.remove_batches(&batches, settled, is_pending);
                        let of_batch = |ticket: &Ticket| batches.contains(&ticket.batch);
                        let undecided = expected.undecided.extract_if(.., |(_, ticket)| of_batch(ticket));
                        let mut left: Vec<_> =
                            undecided.map(|(number, ticket)| (ticket, AwaitedEvent::Decision(number))).collect();
                        let settling = expected.settling.extract_if(.., |(_, ticket)| of_batch(ticket));
                        left.extend(settling.map(|(seq, ticket)| (ticket, AwaitedEvent::Settlement(seq))));
                        actual.sort_unstable();
                        left.sort_unstable();
                        assert_eq!(actual, left);
                    }
                }
                let counts = (unanswered.decision_waiters_len(), unanswered.settlement_waiters_len());
                assert_eq!(counts, (expected.undecided.len(), expected.settling.len()));
                let queue = unanswered.settling.queue.iter().map(|(seq, _)| *seq);
                assert!(queue.clone().is_sorted_by(|a, b| a < b) && queue.clone().all(|seq| seq > settled));
                let waiting: BTreeSet<u64> = expected
                    .undecided
                    .iter()
                    .map(|(_, t)| t.batch)
                    .chain(expected.settling.iter().map(|(_, t)| t.batch))
                    .collect();
                assert!(unanswered.batches.keys().eq(&waiting), "nothing is kept of a batch that was answered");
            }
        }
    }
}
