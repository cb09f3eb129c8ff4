//! Schedules transfers fairly among clients.
//!
//! Transfers are decided in turns of limited length. Between two turns the node handles its other messages, so that
//! peers do not wait for clients with thousands of transfers.
//!
//! Clients with small calls go first. While there are any, large calls do not run far ahead of the store, because a
//! small one would have to wait for all their writes.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use actix::Recipient;

use crate::ledger::{Answers, Deadline, LOOKUP_BATCH, Request, Ticket};

/// Number of transfers in one turn, which takes up to a millisecond.
pub(super) const TURN: usize = 512;

/// Number of transfers in one turn if there were no small calls recently. Longer turns cost less, and only peers wait
/// for these.
pub(super) const LONG_TURN: usize = 4 * TURN;

/// Number of turns that count as recent.
const RECENT_TURNS: u32 = 64;

/// Maximum number of transfers in a small call. The same number in each turn is reserved for large calls.
pub(super) const SMALL_CALL_MAX: usize = 128;

/// Number of unwritten decisions at which large calls wait for the store: two writes of one turn each, which take about
/// as long as their syncs.
pub(super) const UNWRITTEN_MAX: usize = 2 * TURN;

/// Like [`UNWRITTEN_MAX`], per millisecond that a write takes. For stores whose small writes are slow, too.
const UNWRITTEN_PER_MS: u128 = 256;

/// Maximum number of transfers that wait for their turn. If there are more, the turn is extended.
pub(super) const UNDECIDED_MAX: usize = 65_536;

/// Undecided transfers. Those of one client are decided in the order of their arrival.
///
/// A client with large calls continues until [`TURN`] of its transfers are decided and its current call is complete.
/// Then the next such client follows.
pub(super) struct Turns {
    /// Clients with small calls, then those with large ones, each in the order of their arrival.
    clients: VecDeque<ClientQueue>,
    /// Number of clients with small calls.
    small_clients: usize,
    /// Number of transfers that the first of these clients can still have decided before the others.
    small_quota: usize,
    /// Number of decided transfers of the first client with large calls.
    large_decided: usize,
    undecided: usize,
    /// Number of transfers that this turn can still decide.
    left: usize,
    /// Number of turns since the last small call.
    turns_since_small: u32,
    /// This turn has ended, and the next one is scheduled.
    is_over: bool,
    /// Number of unwritten decisions.
    unwritten: usize,
    /// Average time from a decision to its write, limited by the last one.
    write_time: Duration,
    /// Large calls wait for the store.
    is_held_back: bool,
    /// The actor will decide requests as soon as its mailbox is empty.
    is_gathering: bool,
}

struct ClientQueue {
    reply_to: Recipient<Answers>,
    batches: VecDeque<Undecided>,
}

/// Undecided requests of a batch.
pub(super) struct Undecided {
    pub(super) batch: u64,
    /// All requests of the batch.
    requests: Rc<Vec<Request>>,
    until: Deadline,
    /// Indices of the undecided requests.
    range: Range<usize>,
}

impl Undecided {
    /// Removes and returns the first requests, at most `count_max`.
    fn take(&mut self, count_max: usize) -> Self {
        let end = self.range.end.min(self.range.start.saturating_add(count_max));
        let range = std::mem::replace(&mut self.range.start, end)..end;
        Self { batch: self.batch, requests: self.requests.clone(), until: self.until, range }
    }

    /// Returns the requests with their tickets and their deadline.
    pub(super) fn requests(&self) -> impl Iterator<Item = (Ticket, &Request, Deadline)> {
        let indices = (0u32..).skip(self.range.start);
        indices.zip(&self.requests[self.range.clone()]).map(|(index, request)| {
            let ticket = Ticket { batch: self.batch, index };
            (ticket, request, self.until)
        })
    }
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            clients: VecDeque::new(),
            small_clients: 0,
            small_quota: SMALL_CALL_MAX,
            large_decided: 0,
            undecided: 0,
            left: TURN,
            turns_since_small: u32::MAX,
            is_over: false,
            unwritten: 0,
            write_time: Duration::ZERO,
            is_held_back: false,
            is_gathering: false,
        }
    }
}

impl Turns {
    /// Queues the transfers of a call behind the earlier ones of its client. If the client has no queue yet, the size
    /// of this call determines whether it counts as a client with small calls.
    pub(super) fn push(&mut self, batch: u64, requests: Vec<Request>, until: Deadline, reply_to: Recipient<Answers>) {
        let count = requests.len();
        self.undecided += count;
        self.left = self.left.max(self.undecided.saturating_sub(UNDECIDED_MAX));
        let batch = Undecided { batch, range: 0..count, requests: Rc::new(requests), until };

        if let Some(client) = self.clients.iter_mut().find(|client| client.reply_to == reply_to) {
            return client.batches.push_back(batch);
        }

        let client = ClientQueue { reply_to, batches: [batch].into() };
        if count <= SMALL_CALL_MAX {
            self.clients.insert(self.small_clients, client);
            self.small_clients += 1;
            self.turns_since_small = 0;
        } else {
            self.clients.push_back(client);
        }
    }

    pub(super) fn has_undecided(&self) -> bool {
        self.undecided > 0
    }

    /// Returns true if it is better to wait for more requests.
    pub(super) fn are_few(&self) -> bool {
        self.undecided < LOOKUP_BATCH
    }

    /// Begins to wait for the requests in the mailbox. Returns true once, if the caller has to schedule the decision.
    pub(super) fn begin_gathering(&mut self) -> bool {
        !std::mem::replace(&mut self.is_gathering, true)
    }

    pub(super) fn end_gathering(&mut self) {
        self.is_gathering = false;
    }

    /// Returns true if nothing can be decided now, because nothing waits or the turn has ended.
    pub(super) fn is_empty(&self) -> bool {
        self.left.min(self.undecided) == 0
    }

    /// Ends the turn if it is used up. Returns true once, if the caller has to schedule the next turn.
    pub(super) fn end(&mut self) -> bool {
        self.left == 0 && !std::mem::replace(&mut self.is_over, true)
    }

    /// Begins the next turn.
    pub(super) fn begin(&mut self) {
        self.turns_since_small = self.turns_since_small.saturating_add(1);
        self.left = if self.has_recent_small_calls() { TURN } else { LONG_TURN };
        self.is_over = false;
    }

    fn has_recent_small_calls(&self) -> bool {
        self.turns_since_small <= RECENT_TURNS
    }

    /// Returns true if large calls have to wait for the store.
    fn is_far_ahead_of_store(&self) -> bool {
        let by_time = usize::try_from(self.write_time.as_micros() * UNWRITTEN_PER_MS / 1_000).unwrap_or(usize::MAX);
        self.has_recent_small_calls() && self.undecided <= UNDECIDED_MAX && self.unwritten >= UNWRITTEN_MAX.max(by_time)
    }

    /// Records decisions that are not written yet.
    pub(super) fn decided(&mut self, count: usize) {
        self.unwritten += count;
    }

    /// Records that decisions were written, and how long that took.
    pub(super) fn written(&mut self, count: usize, after: Duration) {
        self.unwritten -= count;
        // A moving average, which follows a faster write at once.
        self.write_time = after.min((15 * self.write_time + after) / 16);
    }

    /// Returns true if large calls waited for the store, and can continue.
    pub(super) fn can_resume(&mut self) -> bool {
        self.is_held_back && !self.is_far_ahead_of_store()
    }

    /// Removes and returns the undecided requests of a client's batches that are `wanted`, out of turn.
    pub(super) fn take_all_of(
        &mut self,
        reply_to: &Recipient<Answers>,
        is_wanted: impl Fn(u64) -> bool,
    ) -> VecDeque<Undecided> {
        let Some(client) = self.clients.iter_mut().find(|client| client.reply_to == *reply_to) else {
            return VecDeque::new();
        };
        let all = std::mem::take(&mut client.batches).into_iter();
        let (taken, left): (VecDeque<_>, _) = all.partition(|undecided| is_wanted(undecided.batch));
        client.batches = left;
        self.undecided -= taken.iter().map(|undecided| undecided.range.len()).sum::<usize>();
        taken
    }

    /// Removes and returns all undecided requests, out of turn.
    pub(super) fn take_all(&mut self) -> Vec<Undecided> {
        self.undecided = 0;
        self.clients.iter_mut().flat_map(|client| client.batches.drain(..)).collect()
    }

    /// Removes and returns the requests for this turn, in the order in which to decide them.
    pub(super) fn take(&mut self) -> Vec<Undecided> {
        let mut turn = Vec::new();
        self.is_held_back = self.is_far_ahead_of_store();

        while self.left > 0 {
            // While clients with large calls wait, the end of the turn is reserved for them.
            let left_for_small = if self.small_clients == self.clients.len() {
                self.left
            } else {
                self.left.saturating_sub(SMALL_CALL_MAX)
            };
            let is_small = self.small_clients > 0 && left_for_small > 0;

            if is_small && self.small_quota == 0 {
                // The client has used up its quota with many small calls. It now queues with the large ones.
                let client = self.pop_small_client();
                self.clients.extend(client);
                continue;
            }
            if self.is_held_back && !is_small {
                break;
            }

            let position = if is_small { 0 } else { self.small_clients };
            let Some(client) = self.clients.get_mut(position) else { break };
            match client.batches.front_mut() {
                Some(batch) if !batch.range.is_empty() => {
                    let portion = batch.take(if is_small { left_for_small.min(self.small_quota) } else { self.left });
                    let count = portion.range.len();
                    self.left -= count;
                    self.undecided -= count;
                    if is_small {
                        self.small_quota -= count;
                    } else {
                        self.large_decided += count;
                    }
                    turn.push(portion);
                }
                Some(_) => {
                    client.batches.pop_front();
                    // Otherwise a client that always has another call would block the others for ever.
                    if !is_small && self.large_decided >= TURN {
                        let client = self.pop_large_client();
                        self.clients.extend(client);
                    }
                }
                None if is_small => drop(self.pop_small_client()),
                None => drop(self.pop_large_client()),
            }
        }

        turn
    }

    /// Removes and returns the first client with small calls.
    fn pop_small_client(&mut self) -> Option<ClientQueue> {
        self.small_clients -= 1;
        self.small_quota = SMALL_CALL_MAX;
        self.clients.pop_front()
    }

    /// Removes and returns the first client with large calls.
    fn pop_large_client(&mut self) -> Option<ClientQueue> {
        self.large_decided = 0;
        self.clients.remove(self.small_clients)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::submit;
    use super::*;
    use crate::node::testing::Recorder;

    /// Returns the batch of each request that is decided in a turn.
    fn decided(turns: &mut Turns) -> Vec<u64> {
        turns.take().iter().flat_map(Undecided::requests).map(|(ticket, ..)| ticket.batch).collect()
    }

    #[actix_rt::test]
    async fn turns_are_long_unless_there_are_recent_small_calls() {
        let (mut turns, recorder) = (Turns::default(), Recorder::new(tokio::time::pause));
        let next = |turns: &mut Turns| {
            turns.begin();
            turns.left
        };
        turns.push(
            1,
            submit(&recorder, &[(1, "B", 1); SMALL_CALL_MAX + 1]).requests,
            Deadline::NEVER,
            recorder.recipient(),
        );
        assert_eq!(next(&mut turns), LONG_TURN);
        turns.push(2, submit(&recorder, &[(2, "B", 1)]).requests, Deadline::NEVER, recorder.recipient_named("B"));
        let recent: Vec<usize> = (0..RECENT_TURNS).map(|_| next(&mut turns)).collect();
        assert_eq!(recent, [TURN; RECENT_TURNS as usize]);
        assert_eq!(next(&mut turns), LONG_TURN);
    }

    #[actix_rt::test]
    async fn large_calls_wait_for_the_store_while_there_are_small_calls() {
        let (mut turns, recorder) = (Turns::default(), Recorder::new(tokio::time::pause));
        let requests = |count: usize| submit(&recorder, &vec![(1, "B", 1); count]).requests;
        turns.push(1, requests(10 * TURN), Deadline::NEVER, recorder.recipient());
        turns.decided(UNWRITTEN_MAX);
        let next = |turns: &mut Turns| {
            turns.begin();
            decided(turns)
        };
        assert_eq!(next(&mut turns), [1; LONG_TURN], "nobody else is there");
        turns.push(2, requests(1), Deadline::NEVER, recorder.recipient_named("C"));
        assert_eq!((next(&mut turns), turns.can_resume()), (vec![2], false));
        turns.written(1, Duration::from_millis(1));
        assert!(turns.can_resume());
        assert_eq!(next(&mut turns), [1; TURN]);
        // A store is not given less than it can write in the time that it takes for the least.
        let slow = Duration::from_millis(100);
        turns.written(0, slow);
        turns.decided(UNWRITTEN_MAX);
        assert!(next(&mut turns).is_empty(), "that may have been an exception");
        for _ in 0..20 {
            turns.written(0, slow);
        }
        assert!(turns.can_resume());
        turns.decided(100 * UNWRITTEN_PER_MS as usize);
        assert!(next(&mut turns).is_empty());
        // The limit of undecided requests goes first, so that they cannot fill the memory.
        turns.push(3, requests(UNDECIDED_MAX), Deadline::NEVER, recorder.recipient_named("B"));
        assert!(turns.can_resume());
    }

    #[actix_rt::test]
    async fn large_calls_get_a_part_of_each_turn() {
        let mut turns = Turns::default();
        let recorder = Recorder::new(tokio::time::pause);
        let requests =
            |ids: std::ops::Range<u128>| submit(&recorder, &ids.map(|id| (id, "B", 1)).collect::<Vec<_>>()).requests;
        turns.push(1, requests(0..1_000), Deadline::NEVER, recorder.recipient());
        turns.push(2, requests(1_000..1_100), Deadline::NEVER, recorder.recipient_named("B"));
        turns.push(3, requests(2_000..2_001), Deadline::NEVER, recorder.recipient_named("C"));
        turns.left = 150;
        assert_eq!(decided(&mut turns), [vec![2; 22], vec![1; 128]].concat());
        turns.left = TURN;
        assert_eq!(decided(&mut turns), [vec![2; 78], vec![3], vec![1; TURN - 79]].concat());
        let rest = 1_000 - 128 - (TURN - 79);
        assert_eq!((turns.undecided, turns.small_clients, turns.clients.len()), (rest, 0, 1));
        turns.push(4, requests(3_000..3_010), Deadline::NEVER, recorder.recipient());
        let mut take = |of: &Recipient<Answers>, batches: &[u64]| {
            turns.take_all_of(of, |batch| batches.contains(&batch)).iter().flat_map(Undecided::requests).count()
        };
        assert_eq!(take(&recorder.recipient_named("B"), &[1, 4]), 0, "they are of another");
        assert_eq!((take(&recorder.recipient(), &[1, 2]), take(&recorder.recipient(), &[1])), (rest, 0));
        turns.left = TURN;
        assert_eq!((turns.undecided, decided(&mut turns)), (10, vec![4; 10]));
    }

    #[actix_rt::test]
    async fn a_client_with_endless_calls_does_not_starve_others() {
        let (mut turns, recorder) = (Turns::default(), Recorder::new(tokio::time::pause));
        let requests = |count: usize| submit(&recorder, &vec![(1, "B", 1); count]).requests;
        // Three large calls of one client, and small calls of another one with about as many transfers.
        for batch in 1..=3 {
            turns.push(batch, requests(1_000), Deadline::NEVER, recorder.recipient());
        }
        turns.push(0, requests(SMALL_CALL_MAX + 1), Deadline::NEVER, recorder.recipient_named("B"));
        for batch in 101..=1_000 {
            turns.push(batch, requests(1), Deadline::NEVER, recorder.recipient_named("B"));
        }
        turns.left = usize::MAX;
        let decided = decided(&mut turns);
        let of_b: Vec<u64> = std::iter::repeat_n(0, SMALL_CALL_MAX + 1).chain(101..=1_000).collect();
        let both = (1..=3).zip(of_b.chunks(TURN)).flat_map(|(batch, of_b)| [&vec![batch; 1_000], of_b].concat());
        assert!(both.eq(decided));
    }
}
