//! Counters of payments and Paxos rounds, for monitoring. A node counts nothing until its actors receive [`CountWith`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use actix::Message as ActixMessage;
use tokio::time::Instant;

use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Answers, Wait};
use crate::types::NodeId;

/// The outcomes of payments, in the order of the numbers in [`Counts::payments`].
pub const ENDS: [&str; 7] =
    ["approved", "paid_before", "insufficient_funds", "refused", "conflict", "expired", "undecided"];

/// Upper bounds of the latency histogram, in milliseconds.
pub const LATENCIES_MS: [u64; 14] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 60_000];

/// Upper bounds of the histogram of the store's writes, in microseconds.
pub(crate) const SYNCS_US: Buckets =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 2_500_000, 10_000_000];

/// A number for each bucket of a histogram.
pub(crate) type Buckets = [u64; LATENCIES_MS.len()];

/// The count in each bucket, the count above the last bound, and the sum in seconds.
pub(crate) type HistogramValues = (Buckets, u64, f64);

/// The counters of one node. Payments are counted separately for each [`Wait`]: first `Local`, then `Settled`.
#[derive(Debug, Default)]
pub struct Counts {
    payments: [[AtomicU64; ENDS.len()]; 2],
    /// The times from a client's call to the final answer for each of its payments.
    latencies: [Latencies; 2],
    syncs: Latencies,
    rounds: AtomicU64,
    ballots_lost: AtomicU64,
    /// The settled payments, by the site that approved them.
    settled: Mutex<BTreeMap<NodeId, u64>>,
}

/// A histogram of durations.
#[derive(Debug, Default)]
struct Latencies {
    within: [AtomicU64; LATENCIES_MS.len()],
    longer: AtomicU64,
    sum_us: AtomicU64,
}

impl Latencies {
    fn record(&self, bounds_us: Buckets, count: u64, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let bucket = bounds_us.iter().position(|bound| us <= *bound);
        add(bucket.map_or(&self.longer, |bucket| &self.within[bucket]), count);
        add(&self.sum_us, us.saturating_mul(count));
    }

    fn values(&self) -> HistogramValues {
        let sum = Duration::from_micros(read(&self.sum_us));
        (self.within.each_ref().map(read), read(&self.longer), sum.as_secs_f64())
    }
}

/// A client's call with payments. Each payment is counted when its final answer is known.
pub(crate) struct Counted {
    counts: Arc<Counts>,
    wait: Wait,
    began: Instant,
}

impl Counted {
    pub(crate) fn new(counts: Arc<Counts>, wait: Wait) -> Self {
        Self { counts, wait, began: Instant::now() }
    }

    pub(crate) fn hear(&self, answers: &Answers) {
        self.counts.answered(self.wait, answers, self.began.elapsed());
    }
}

/// Makes the receiver count with these counters.
#[derive(Clone, Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct CountWith(pub Arc<Counts>);

fn wait_index(wait: Wait) -> usize {
    match wait {
        Wait::Local => 0,
        Wait::Settled => 1,
    }
}

impl Counts {
    /// Counts the payments with a final answer, `latency` after their call began.
    fn answered(&self, wait: Wait, answers: &Answers, latency: Duration) {
        // After an answer that is not final, the client asks again. The payment is counted then.
        let is_final = |answer: &Answer| match answer {
            Answer::Pending => false,
            Answer::Approved(approval) => wait == Wait::Local || approval.height.is_some(),
            _ => true,
        };
        let ended = answers.with_earlier_ids().filter(|(_, answer, _)| is_final(answer));
        let count = ended.map(|(_, answer, earlier_id)| self.count(wait, &answer, earlier_id.is_some())).count();
        self.latencies[wait_index(wait)].record(LATENCIES_MS.map(|ms| ms * 1_000), count as u64, latency);
    }

    fn count(&self, wait: Wait, answer: &Answer, was_paid_before: bool) {
        // The numbers are positions in `ENDS`.
        let end = match answer {
            Answer::Approved(_) if was_paid_before => 1,
            Answer::Approved(_) => 0,
            Answer::Refused(grounds) if matches!(grounds.refusal(), Refusal::InsufficientFunds { .. }) => 2,
            Answer::Refused(_) => 3,
            Answer::Conflict => 4,
            Answer::Expired => 5,
            Answer::Busy | Answer::NotReady | Answer::Pending => 6,
        };
        add(&self.payments[wait_index(wait)][end], 1);
    }

    pub(crate) fn record_sync(&self, duration: Duration) {
        self.syncs.record(SYNCS_US, 1, duration);
    }

    /// Returns the durations of the store's writes like [`Self::latencies`], for the buckets of [`SYNCS_US`].
    pub(crate) fn syncs(&self) -> HistogramValues {
        self.syncs.values()
    }

    pub(crate) fn round(&self) {
        add(&self.rounds, 1);
    }

    pub(crate) fn ballot_lost(&self) {
        add(&self.ballots_lost, 1);
    }

    pub(crate) fn add_settled(&self, site: NodeId, count: u64) {
        *self.settled.lock().unwrap_or_else(PoisonError::into_inner).entry(site).or_default() += count;
    }

    pub(crate) fn settled(&self, site: NodeId) -> u64 {
        self.settled.lock().unwrap_or_else(PoisonError::into_inner).get(&site).copied().unwrap_or_default()
    }

    /// Returns the number of payments for each [`Wait`], by their outcome in [`ENDS`].
    pub fn payments(&self) -> [[u64; ENDS.len()]; 2] {
        self.payments.each_ref().map(|ends| ends.each_ref().map(read))
    }

    /// Returns the latencies of payments for each [`Wait`]: the count in each bucket of [`LATENCIES_MS`], the count
    /// above the last bound, and the sum in seconds.
    pub fn latencies(&self) -> [([u64; LATENCIES_MS.len()], u64, f64); 2] {
        self.latencies.each_ref().map(Latencies::values)
    }

    /// Returns how many rounds this node began, and how many it lost to a higher ballot.
    pub fn rounds(&self) -> [u64; 2] {
        [&self.rounds, &self.ballots_lost].map(read)
    }
}

/// Relaxed ordering is enough: nothing else depends on the order in which a monitor sees the counters.
fn add(number: &AtomicU64, more: u64) {
    number.fetch_add(more, Ordering::Relaxed);
}

fn read(number: &AtomicU64) -> u64 {
    number.load(Ordering::Relaxed)
}
