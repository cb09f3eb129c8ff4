//! Collects the logs of all nodes without occupying the proposer until the slowest shop has answered (D11).
//!
//! A refusal needs a log of every connected node that was read after the request had arrived (R9, V4), but these logs
//! need not come from one round. So a collection sends its PREPARE to the slow shops, ends without them, and leaves a
//! *poll*. Other rounds run while the answers are on their way. A later collection then settles these *late logs*
//! together with new logs of all other nodes, and may refuse the requests that had arrived before the poll.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::slow_shops::{TICKS_MAX, is_time_to_ask_again};
use super::{Actions, Collection, CollectionOutcome, Proposer, ProposerAction, ProposerTimer};
use crate::ledger::{ArrivalNumber, Candidate, Value};
use crate::paxos::message::Promise;
use crate::types::{CollectionNumber, NodeId};

/// Number of collections that a request gets while the slow shops have not answered, because the other nodes may have
/// its money: one opens the remote part, one brings the money, and one is for a giver that had promised before it gave.
const TRIES_MAX: u32 = 3;

/// The open polls, and their answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Polls {
    /// The oldest poll comes first.
    open: Vec<Poll>,
    by_shop: BTreeMap<NodeId, LateLog>,
    /// Slow shops that have left a poll unanswered. Collections wait for them as for any node, until one hears them.
    overdue: BTreeSet<NodeId>,
    /// The last request for which the other nodes were asked.
    tried_for: ArrivalNumber,
    tries: u32,
    /// True while the ledger waits for a collection that was put off.
    pub(super) is_ledger_waiting: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Poll {
    /// The last request that had arrived when the shops were asked.
    last_request: ArrivalNumber,
    /// The collection that asked them. Answers to later ones count, too.
    collection: CollectionNumber,
    ticks: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LateLog {
    collection: CollectionNumber,
    candidate: Arc<Candidate>,
}

/// The way in which one collection treats the slow shops. By default, it treats them like all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Polling {
    /// The shops for which the collection does not wait.
    pub(super) shops: BTreeSet<NodeId>,
    /// True if these shops get the PREPARE.
    pub(super) asks: bool,
    /// The last request of a poll that all these shops have answered.
    answered_for: Option<ArrivalNumber>,
    /// The answers to that poll.
    pub(super) late_logs: BTreeMap<NodeId, Arc<Candidate>>,
}

impl Collection {
    /// Returns the last request for which this collection has the logs of the slow shops, or `None` if it lacks any.
    pub(super) fn covered_request(&self) -> Option<ArrivalNumber> {
        let have_all_promised = self.polling.shops.iter().all(|shop| self.promises.contains_key(shop));
        if have_all_promised { Some(self.last_request) } else { self.polling.answered_for }
    }
}

impl Polls {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Ends the polls for requests up to this one. A request that still waits needs newer logs.
    pub(super) fn end_up_to(&mut self, last_request: ArrivalNumber) {
        self.open.retain(|poll| poll.last_request > last_request);
    }

    /// Drops the log of a shop that has lost its link, because it may return with another store.
    pub(super) fn forget_log_of(&mut self, shop: NodeId) {
        self.by_shop.remove(&shop);
    }

    /// Returns true if a request needs a new poll now. Polls can overlap, but at most one starts in each tick, because
    /// each answer is another copy of the log on a slow connection.
    fn is_due_for(&self, last_request: ArrivalNumber) -> bool {
        self.open.last().is_none_or(|newest| newest.last_request < last_request && newest.ticks > 0)
    }
}

impl Proposer {
    /// Returns the slow shops whose logs a voter gets through polls.
    fn polled_shops(&self) -> impl Iterator<Item = NodeId> {
        let is_polled = move |shop: &NodeId| self.is_connected(*shop) && !self.shops.polls.overdue.contains(shop);
        self.shops.slow.iter().filter(move |shop| !self.voters.is_shop(self.me) && is_polled(shop))
    }

    fn shops_missing_in(&self, poll: Poll) -> impl Iterator<Item = NodeId> {
        let is_too_old = move |log: &LateLog| log.collection < poll.collection;
        self.polled_shops().filter(move |shop| self.shops.polls.by_shop.get(shop).is_none_or(is_too_old))
    }

    fn newest_answered_poll(&self) -> Option<Poll> {
        self.shops.polls.open.iter().copied().rfind(|poll| self.shops_missing_in(*poll).next().is_none())
    }

    /// Returns how the next collection of all logs treats the slow shops.
    pub(super) fn plan_polling(&self, last_request: ArrivalNumber) -> Polling {
        let awaited_anyway = self.shops.gatherings.sites();
        let shops: BTreeSet<_> = self.polled_shops().filter(|shop| !awaited_anyway.contains(shop)).collect();

        let answered_for = self.newest_answered_poll().map(|poll| poll.last_request);
        let answers =
            self.shops.polls.by_shop.iter().filter(|(shop, _)| answered_for.is_some() && shops.contains(*shop));
        let late_logs = answers.map(|(shop, log)| (*shop, log.candidate.clone())).collect();

        // All shops must hear of a new ballot, or they would offer their logs to the previous proposer.
        let asks = self.shops.polls.is_due_for(last_request) || self.usable_ballot().is_none();
        Polling { shops, asks, answered_for, late_logs }
    }

    /// Opens a poll if a collection, for which the ledger has composed `value`, has asked the slow shops.
    pub(super) fn record_polling(&mut self, collection: &Collection, value: &Value) {
        let polls = &mut self.shops.polls;
        polls.overdue.retain(|shop| !collection.promises.contains_key(shop));

        // A shop that is heard must have all blocks that were chosen before the request (R3). Its PROMISE proves that
        // only if this height was still free, so a majority must have reported no vote for it.
        if collection.polling.shops.is_empty() || !matches!(value, Value::Built(_) | Value::Nothing) {
            return;
        }
        let last_request = collection.last_request;
        if collection.polling.asks && polls.is_due_for(last_request) {
            polls.open.push(Poll { last_request, collection: collection.prepare.collection, ticks: 0 });
        }

        let earlier_tries = if polls.tried_for == last_request { polls.tries } else { 0 };
        polls.tried_for = last_request;
        polls.tries = TRIES_MAX.min(earlier_tries + 1);
    }

    /// Keeps the log in the PROMISE of a slow shop. Its ballot and its vote do not matter, because a shop counts for no
    /// majority (V3).
    pub(super) fn keep_late_log(&mut self, from: NodeId, promise: &Promise) {
        let collection = promise.collection;
        let is_newer = self.shops.polls.by_shop.get(&from).is_none_or(|known| known.collection <= collection);
        if self.shops.slow.contains(from) && is_newer && collection <= self.last_collection {
            let candidate = Arc::new(Candidate { accepted: None, log: promise.log.clone() });
            self.shops.polls.by_shop.insert(from, LateLog { collection, candidate });
        }
    }

    /// Returns true if another collection for this request is useless until the slow shops have answered.
    pub(super) fn waits_for_poll(&self, last_request: ArrivalNumber) -> bool {
        let has_tried = self.shops.polls.tried_for == last_request && self.shops.polls.tries == TRIES_MAX;
        has_tried && !self.shops.polls.is_due_for(last_request) && self.newest_answered_poll().is_none()
    }

    /// Leaves the ledger's request unanswered until a poll is answered, another round ends, or the timer does.
    pub(super) fn put_off_collection(&mut self) -> Actions {
        self.shops.polls.is_ledger_waiting = true;
        vec![ProposerAction::Start(ProposerTimer::Repeat)]
    }

    /// Lets the waiting ledger ask again if a poll has all its answers.
    pub(super) fn wake_ledger_if_answered(&mut self) -> Actions {
        let is_answered = self.shops.polls.is_ledger_waiting && self.newest_answered_poll().is_some();
        if is_answered { self.wake_ledger() } else { Vec::new() }
    }

    /// Settles the logs of the voters while the ledger waits. The ledger asks for one settlement at a time, so its
    /// newer entries and requests would otherwise wait for the poll, too.
    pub(super) fn serve_waiting_ledger(&mut self) -> Actions {
        // This is no reason to take the ballot from another voter.
        if self.usable_ballot().is_none() { self.wake_ledger() } else { self.begin_gathering() }
    }

    fn wake_ledger(&mut self) -> Actions {
        self.shops.polls.is_ledger_waiting = false;
        vec![ProposerAction::Done(CollectionOutcome { began: ArrivalNumber::default(), not_heard: None })]
    }

    /// Asks again for missing logs, and gives up polls that have lasted too long.
    pub(super) fn tick_polls(&mut self) {
        // The answer to the newest poll counts for all of them.
        let newest = self.shops.polls.open.last().map(|poll| poll.collection);
        for mut poll in std::mem::take(&mut self.shops.polls.open) {
            poll.ticks += 1;
            let missing: Vec<_> = self.shops_missing_in(poll).collect();
            if poll.ticks >= TICKS_MAX {
                self.shops.polls.overdue.extend(missing);
                continue;
            }

            if newest == Some(poll.collection) && is_time_to_ask_again(poll.ticks) && self.ballots.own.is_some() {
                self.shops.slow.to_ask.extend(missing);
            }
            self.shops.polls.open.push(poll);
        }
    }
}
