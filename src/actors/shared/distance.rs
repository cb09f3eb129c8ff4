//! Measures how long each peer takes to answer, from messages that are sent anyway. The roles add these times to their
//! fixed timeouts, so that a peer on another continent is waited for.
//!
//! A peer's *distance* is that time. It is zero for a *near* peer, for which the fixed timeouts are enough. Each link
//! measures with a `RoundTripTimer`, and each role keeps the results in its `Distances`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use actix::Message as ActixMessage;
use tokio::time::Instant;

use crate::ledger::Voters;
pub use crate::paxos::roles::Distance;
use crate::paxos::{Accepted, Message, Nack, Prepare, Promise};
use crate::types::{Ballot, Height, NodeId};

/// Tells the PeerLink, and through it the ReconcileActor, that a long message of this peer is arriving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ActixMessage)]
#[rtype(result = "()")]
pub struct Arriving(pub NodeId);

/// The known answer times of the peers, as a role has received them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Distances {
    by_peer: BTreeMap<NodeId, Duration>,
    voters: Option<Voters>,
}

impl Distances {
    /// Creates the distances of a bank with these voters.
    pub(crate) fn among(voters: Voters) -> Self {
        Self { by_peer: BTreeMap::new(), voters: Some(voters) }
    }

    pub(crate) fn learn(&mut self, Distance { peer, answers_within }: Distance) {
        match answers_within {
            Some(within) => drop(self.by_peer.insert(peer, within)),
            None => drop(self.by_peer.remove(&peer)),
        }
    }

    /// Returns the time within which this peer answers. `None` if it is not known yet.
    pub(crate) fn of(&self, peer: NodeId) -> Option<Duration> {
        self.by_peer.get(&peer).copied()
    }

    /// Returns the time within which all peers answer.
    pub(crate) fn all_answer_within(&self) -> Duration {
        self.by_peer.values().max().copied().unwrap_or_default()
    }

    /// Returns the time within which enough peers answer to be a majority together with this node. Sites without a vote
    /// do not count (V3).
    pub(crate) fn majority_answers_within(&self) -> Duration {
        let counts = |peer: NodeId| self.voters.is_none_or(|voters| !voters.is_shop(peer));
        let mut times: Vec<_> = self.by_peer.iter().filter(|(peer, _)| counts(**peer)).map(|(_, time)| *time).collect();
        times.sort_unstable();
        let others = times.len().div_ceil(2);
        others.checked_sub(1).map_or_default(|last| times[last])
    }
}

/// A peer is near if it ever answered faster than this on the connection, to a question that needs no write. Slower
/// answers then mean that it is busy or has a slow disk, which the fixed timeouts of the roles allow for.
const NEAR: Duration = Duration::from_millis(20);

/// An answer time that a near peer has only if its disk is slow. The roles do not wait that long for a near peer.
const SLOW: Duration = Duration::from_millis(200);

/// A peer has *stalled* if an answer without a write takes this much longer than twice its shortest one.
const STALL_MIN: Duration = Duration::from_millis(500);

/// The longest answer time that is used, whatever was measured: the peer's disk may have hung.
pub(crate) const ROUND_TRIP_MAX: Duration = Duration::from_secs(4);

/// The pause before a block is sent to a far peer again. The connection loses nothing, so the peer needs the copy only
/// if it was too busy for the first one, and on a slow network a copy delays everything behind it.
const BLOCK_RESEND_DELAY: Duration = Duration::from_secs(10);

/// The largest number of unanswered questions that are timed. Some are never answered.
const PENDING_MAX: usize = 8;

/// The measured answer times of one peer.
#[derive(Debug, Default)]
pub(crate) struct RoundTripTimer {
    /// The questions that the peer has not answered yet.
    asked: VecDeque<SentRequest>,
    /// The shortest time of an answer that needed no write.
    shortest: Option<Duration>,
    /// The smoothed time of an answer, and how much it varies.
    smoothed: Option<(Duration, Duration)>,
    /// The answer time that the roles were told last.
    reported: Option<Duration>,
    /// The time of the last answer.
    last: Duration,
    /// A RECONCILE_REQUEST was given up. Its answer may still come.
    overdue: bool,
    /// True from a stall until the next timely answer without a write.
    has_stalled: bool,
}

#[derive(Debug)]
struct SentRequest {
    question: PeerRequest,
    /// When it was first sent, and last.
    first: Instant,
    last: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerRequest {
    Prepare(Prepare),
    Accept(Ballot, Height),
    Reconcile,
}

impl PeerRequest {
    fn of(message: &Message) -> Option<Self> {
        match message {
            Message::Prepare(prepare) => Some(Self::Prepare(*prepare)),
            Message::Accept(accept) => Some(Self::Accept(accept.ballot, accept.block.height())),
            Message::ReconcileRequest(_) => Some(Self::Reconcile),
            _ => None,
        }
    }

    fn is_answered_by(&self, message: &Message) -> bool {
        match (self, message) {
            (Self::Prepare(prepare), Message::Promise(Promise { ballot, height, collection, .. })) => {
                *prepare == Prepare { ballot: *ballot, height: *height, collection: *collection }
            }
            (Self::Accept(ballot, height), Message::Accepted(Accepted { ballot: of, height: at, .. }))
            | (
                Self::Accept(ballot, height) | Self::Prepare(Prepare { ballot, height, .. }),
                Message::Nack(Nack { ballot: of, asked: at, .. }),
            ) => (ballot, height) == (of, at),
            (Self::Reconcile, Message::ReconcileAck(_)) => true,
            _ => false,
        }
    }
}

impl RoundTripTimer {
    /// Notes a message before it is sent. Returns false if the message should not be sent, because it is a block that
    /// is already on its way to a far peer.
    pub(crate) fn on_send(&mut self, message: &Message) -> bool {
        let Some(question) = PeerRequest::of(message) else { return true };
        let now = Instant::now();
        let is_far = self.is_far();

        // All RECONCILE_REQUESTs are equal, and each is answered in turn. Matching an answer with an older request
        // would make a far peer look near.
        let is_reconcile = question == PeerRequest::Reconcile;
        let before = self.asked.len();
        let is_given_up =
            |asked: &SentRequest| is_reconcile && asked.question == question && asked.first + ROUND_TRIP_MAX <= now;
        self.asked.retain(|asked| !is_given_up(asked));
        self.overdue |= self.asked.len() < before;

        if let Some(asked) = self.asked.iter_mut().find(|asked| !is_reconcile && asked.question == question) {
            let is_block = matches!(question, PeerRequest::Accept(..));
            if is_block && is_far && now - asked.last < BLOCK_RESEND_DELAY {
                return false;
            }
            asked.last = now;
            return true;
        }

        if self.asked.len() == PENDING_MAX {
            self.asked.pop_front();
        }
        self.asked.push_back(SentRequest { question, first: now, last: now });
        true
    }

    /// Forgets all measurements. The next connection may take another route.
    pub(crate) fn forget(&mut self) {
        *self = Self::default();
    }

    /// Returns true if the peer once answered as fast as only a near peer can.
    pub(crate) fn is_near(&self) -> bool {
        self.shortest.is_some_and(|shortest| shortest < NEAR)
    }

    /// Returns true if the peer has been near, and its last answer was slow.
    pub(crate) fn has_slowed_down(&self) -> bool {
        self.is_near() && self.last > SLOW
    }

    /// Returns true if the peer is known to be far away.
    pub(crate) fn is_far(&self) -> bool {
        self.reported.is_some_and(|within| !within.is_zero())
    }

    /// Returns true if a far peer may still answer a RECONCILE_REQUEST. No probe should be sent then: if that request
    /// was lost, each answer would be matched with the request before its own, for as long as the probes go on.
    pub(crate) fn must_delay_probe(&self) -> bool {
        let is_open =
            |asked: &SentRequest| asked.question == PeerRequest::Reconcile && asked.first.elapsed() < ROUND_TRIP_MAX;
        self.is_far() && self.asked.iter().any(is_open)
    }

    /// Matches a message of the peer with its question. Returns the new answer time if it changed noticeably.
    pub(crate) fn on_receive(&mut self, message: &Message) -> Option<Duration> {
        let position = self.asked.iter().position(|asked| asked.question.is_answered_by(message))?;
        let SentRequest { question, first, .. } = self.asked.remove(position)?;
        let took = first.elapsed().min(ROUND_TRIP_MAX);

        // The answer to a request that was given up can still come, and says nothing about later requests.
        if question == PeerRequest::Reconcile && std::mem::take(&mut self.overdue) {
            self.has_stalled = true;
            return None;
        }

        if question == PeerRequest::Reconcile {
            self.record_answer_without_write(took);
        }
        self.last = took;
        let within = self.add_sample(took);

        // Nothing is reported before an answer without a write has shown whether the peer is near.
        self.shortest?;
        let within = if self.is_near() { Duration::ZERO } else { within };
        let has_changed = self.reported.is_none_or(|reported| within.abs_diff(reported) > reported / 4);
        has_changed.then(|| *self.reported.insert(within))
    }

    /// Updates the shortest time, and discards the measurements of a stall that has ended. They would make a sale wait
    /// for seconds if the peer hangs again (S5).
    fn record_answer_without_write(&mut self, took: Duration) {
        // Neither a slow disk nor one stall explains a second slow answer, so the connection has taken another route.
        if self.has_slowed_down() && took > SLOW {
            self.shortest = None;
            self.smoothed = None;
        }

        let shortest = self.shortest.map_or(took, |shortest| shortest.min(took));
        self.shortest = Some(shortest);

        let is_late = took > 2 * shortest + STALL_MIN;
        // A first measurement gives a timeout of three times its length.
        let is_inflated = self.reported.is_some_and(|reported| reported > 3 * took);
        if self.has_stalled && !is_late && is_inflated {
            self.smoothed = None;
        }
        self.has_stalled = is_late;
    }

    /// Adds a measurement, and returns the retransmission timeout of RFC 6298, section 2, without its lower bound.
    fn add_sample(&mut self, took: Duration) -> Duration {
        let (smoothed, variation) = match self.smoothed {
            None => (took, took / 2),
            Some((smoothed, variation)) => ((smoothed * 7 + took) / 8, (variation * 3 + smoothed.abs_diff(took)) / 4),
        };
        self.smoothed = Some((smoothed, variation));
        (smoothed + variation * 4).min(ROUND_TRIP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos::{ReconcileAck, ReconcileRequest};
    use crate::types::{CollectionNumber, Hash};

    const MS: Duration = Duration::from_millis(1);

    fn prepare(collection: u64) -> Prepare {
        let ballot = Ballot { round: 1, node: "A".parse().unwrap() };
        Prepare { ballot, height: Height(1), collection: CollectionNumber(collection) }
    }

    /// Sends a request, and receives the answer after `took`.
    async fn ask(round_trips: &mut RoundTripTimer, took: Duration) -> Option<Duration> {
        round_trips.on_send(&Message::ReconcileRequest(ReconcileRequest {}));
        tokio::time::advance(took).await;
        round_trips.on_receive(&Message::ReconcileAck(ReconcileAck { held: Vec::new(), tip: Hash::ZERO }))
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_of_a_far_peer_shrinks_as_its_responses_become_regular() {
        let mut round_trips = RoundTripTimer::default();
        assert_eq!(ask(&mut round_trips, 600 * MS).await, Some(1_800 * MS), "one answer says little");
        let mut last = 1_800 * MS;
        for _ in 0..30 {
            last = ask(&mut round_trips, 600 * MS).await.unwrap_or(last);
        }
        assert!((600 * MS..900 * MS).contains(&last), "{last:?}");
        assert_eq!(ask(&mut round_trips, 600 * MS).await, None, "no news");
    }

    #[tokio::test(start_paused = true)]
    async fn a_near_peer_stays_near_when_it_is_busy_or_its_disk_is_slow() {
        let mut round_trips = RoundTripTimer::default();
        assert_eq!(ask(&mut round_trips, 30 * MS).await, Some(90 * MS), "a cold start");
        assert_eq!(ask(&mut round_trips, MS).await, Some(Duration::ZERO));
        for took in [400, 90, 3_000, 90, 200, 90, 100, 90, 90, 90, 90] {
            assert_eq!(ask(&mut round_trips, took * MS).await, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_lengthens_the_timeout_only_while_it_lasts() {
        let mut round_trips = RoundTripTimer::default();
        assert_eq!(ask(&mut round_trips, 80 * MS).await, Some(240 * MS));
        for _ in 0..3 {
            ask(&mut round_trips, 2_000 * MS).await;
            assert!(round_trips.reported > Some(2_000 * MS));
        }
        assert_eq!(ask(&mut round_trips, 80 * MS).await, Some(240 * MS));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_request_does_not_lengthen_the_timeout_for_good() {
        for (took, timeout) in [(MS, Duration::ZERO), (80 * MS, 240 * MS)] {
            let mut round_trips = RoundTripTimer::default();
            round_trips.on_send(&Message::ReconcileRequest(ReconcileRequest {}));

            let mut reported = Vec::new();
            for _ in 0..12 {
                tokio::time::advance(500 * MS).await;
                if !round_trips.must_delay_probe() {
                    reported.extend(ask(&mut round_trips, took).await);
                }
            }
            assert_eq!(reported[..2], [3 * (500 * MS + took), timeout]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_block_is_on_its_way_to_a_far_peer_once() {
        let block = crate::node::testing::chain(1).remove(0);
        let accept = Message::Accept(crate::paxos::Accept { ballot: prepare(1).ballot, block });
        for (way, may_repeat) in [(MS, true), (80 * MS, false)] {
            let mut round_trips = RoundTripTimer::default();
            ask(&mut round_trips, way).await;
            assert!(round_trips.on_send(&accept));
            tokio::time::advance(BLOCK_RESEND_DELAY - MS).await;
            assert_eq!(round_trips.on_send(&accept), may_repeat, "{way:?}");
            assert!(
                round_trips.on_send(&Message::Prepare(prepare(1)))
                    && round_trips.on_send(&Message::Prepare(prepare(1)))
            );
            tokio::time::advance(MS).await;
            assert!(round_trips.on_send(&accept), "{way:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn on_a_new_connection_everything_is_measured_anew() {
        let mut round_trips = RoundTripTimer::default();
        assert_eq!(ask(&mut round_trips, 600 * MS).await, Some(1_800 * MS));
        round_trips.forget();
        assert_eq!(ask(&mut round_trips, MS).await, Some(Duration::ZERO));
        round_trips.forget();
        assert_eq!(
            ask(&mut round_trips, 3_600_000 * MS).await,
            Some(ROUND_TRIP_MAX),
            "an answer to a question that was lost"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_far_peer_that_is_asked_twice_does_not_look_near() {
        let mut round_trips = RoundTripTimer::default();
        let (request, answer) = (
            Message::ReconcileRequest(ReconcileRequest {}),
            Message::ReconcileAck(ReconcileAck { held: Vec::new(), tip: Hash::ZERO }),
        );
        // Requests at 0, 300 and 405 ms. Each is answered after 400 ms.
        for (passes, is_question) in [(0, true), (300, true), (100, false), (5, true), (295, false), (105, false)] {
            tokio::time::advance(passes * MS).await;
            match is_question {
                true => drop(round_trips.on_send(&request)),
                false => drop(round_trips.on_receive(&answer)),
            }
        }
        assert_eq!((round_trips.shortest, round_trips.asked.len()), (Some(400 * MS), 0));
        // This request is given up. Its answer arrives just after the next request was sent.
        round_trips.on_send(&request);
        tokio::time::advance(ROUND_TRIP_MAX).await;
        assert_eq!(ask(&mut round_trips, MS).await, None);
        assert_eq!((round_trips.is_near(), ask(&mut round_trips, MS).await), (false, Some(Duration::ZERO)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_trip_is_measured_from_the_first_send_of_the_matching_request() {
        let mut round_trips = RoundTripTimer::default();
        let answer = |collection| {
            let Prepare { ballot, height, collection } = prepare(collection);
            let log = crate::ledger::LogOffer { first: crate::types::Seq(1), ..Default::default() };
            Message::Promise(Promise { ballot, height, collection, accepted: None, log })
        };
        for _ in 0..3 {
            round_trips.on_send(&Message::Prepare(prepare(1)));
            tokio::time::advance(100 * MS).await;
        }
        round_trips.on_send(&Message::Prepare(prepare(2)));
        assert_eq!(round_trips.on_receive(&answer(3)), None);
        assert_eq!(round_trips.on_receive(&answer(1)), None, "it may have taken a write");
        assert_eq!(round_trips.smoothed, Some((300 * MS, 150 * MS)));
        assert_eq!(round_trips.on_receive(&answer(1)), None, "once");
        assert_eq!(round_trips.asked.len(), 1);
        for number in 0..100 {
            round_trips.on_send(&Message::Prepare(prepare(number)));
        }
        assert_eq!(round_trips.asked.len(), PENDING_MAX, "what is never answered takes no room");
    }

    #[test]
    fn a_majority_may_be_near_while_not_all_are() {
        let mut distances = Distances::default();
        assert_eq!(distances.majority_answers_within(), Duration::ZERO);
        for (peer, ms, majority) in [("B", 600, 600), ("C", 0, 0), ("D", 80, 80), ("E", 90, 80)] {
            distances.learn(Distance { peer: peer.parse().unwrap(), answers_within: Some(ms * MS) });
            assert_eq!(distances.majority_answers_within(), majority * MS, "{peer}");
        }
        assert_eq!(distances.all_answer_within(), 600 * MS);
        distances.learn(Distance { peer: "B".parse().unwrap(), answers_within: None });
        assert_eq!(distances.all_answer_within(), 90 * MS);
    }
}
