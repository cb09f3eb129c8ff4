//! The batches of requests that the Ledger has not answered completely, and where to send their answers.
//!
//! A *request batch*, or `batch` for short, has the requests of one order call: one order, or several. The Ledger gives
//! it a *number*. The client knows it by a *tag* of its own, so batches are also indexed by client and tag, for a
//! client that stops waiting.

use std::collections::BTreeSet;

use actix::Recipient;
use tracing::{debug, debug_span};

use crate::ledger::{Answer, Answers, Home, SearchStamp, Ticket};
use crate::types::TransferId;

/// A batch of a client with missing answers.
pub(super) struct UnansweredBatch {
    /// Tag of the first request. Each further request has the next tag.
    pub(super) tag: u64,
    /// Ids of the requests, if debug logs are on.
    pub(super) ids: Vec<TransferId>,
    /// Number of requests without an answer.
    pub(super) open: usize,
    /// True if the plain transfers of the batch may get advances. Each leg has its own flag for that.
    pub(super) may_borrow: bool,
    /// The stamp of its plain transfers. Each leg has its own.
    pub(super) searched: SearchStamp,
    pub(super) reply_to: Recipient<Answers>,
}

/// A batch in the index of its client. Sorted by tag first. Several batches can have the same tag.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TaggedBatch {
    /// Tag of the first request.
    tag: u64,
    number: u64,
}

#[expect(clippy::disallowed_types, reason = "looked up, and never gone through")]
type ByClient = std::collections::HashMap<Recipient<Answers>, BTreeSet<TaggedBatch>, foldhash::fast::RandomState>;

/// All batches with missing answers.
#[derive(Default)]
pub(super) struct Batches {
    by_number: foldhash::HashMap<u64, UnansweredBatch>,
    by_client: ByClient,
    /// The batches in which a request has had to wait for funds.
    unfunded: BTreeSet<u64>,
    /// Number of the newest batch.
    last: u64,
}

impl Batches {
    /// Adds a batch, and returns its number.
    pub(super) fn open(&mut self, batch: UnansweredBatch) -> u64 {
        self.last += 1;
        let tagged = TaggedBatch { tag: batch.tag, number: self.last };

        // The entry API would clone the recipient each time, which allocates.
        if let Some(batches) = self.by_client.get_mut(&batch.reply_to) {
            batches.insert(tagged);
        } else {
            self.by_client.insert(batch.reply_to.clone(), [tagged].into());
        }

        self.by_number.insert(self.last, batch);
        self.last
    }

    pub(super) fn may_borrow(&self, ticket: Ticket) -> bool {
        self.by_number.get(&ticket.batch).is_some_and(|batch| batch.may_borrow)
    }

    /// Returns the oldest stamp of these batches.
    pub(super) fn oldest_stamp(&self, numbers: impl IntoIterator<Item = u64>) -> SearchStamp {
        let stamps = numbers.into_iter().filter_map(|number| Some(self.by_number.get(&number)?.searched));
        stamps.min().unwrap_or(SearchStamp::NEVER_STALE)
    }

    /// Remembers which of these batches wait for funds. Call this when they were submitted to `home`.
    pub(super) fn note_unfunded(&mut self, numbers: impl IntoIterator<Item = u64>, home: &Home) {
        self.unfunded.extend(numbers.into_iter().filter(|number| home.waits_for_funds(*number)));
    }

    /// Answers requests of one batch, by their index in it.
    pub(super) fn answer(&mut self, number: u64, mut answers: Answers) {
        let Some(batch) = self.by_number.get_mut(&number) else { return };
        if !batch.ids.is_empty() {
            for (index, answer, earlier_id) in answers.with_earlier_ids() {
                let id = usize::try_from(index).ok().and_then(|index| batch.ids.get(index));
                id.inspect(|id| debug_span!("request", %id).in_scope(|| log_answer(&answer, earlier_id)));
            }
        }
        if self.unfunded.contains(&number) {
            answers.set_waited_for_funds();
        }

        batch.open -= answers.len();
        // Sent even if the mailbox is full, because the connection waits for the answers to all requests.
        batch.reply_to.do_send(answers.numbered_from(batch.tag));
        if batch.open == 0 {
            self.close(number);
        }
    }

    /// Answers requests that are not decided, because too many wait for the store, or for too long.
    pub(super) fn reject(&mut self, tickets: impl Iterator<Item = Ticket>, answer: &Answer) {
        let answers = Answers::by_batch(tickets.map(|ticket| (ticket, answer.clone())));
        for (batch, answers) in answers {
            self.answer(batch, answers);
        }
    }

    /// Removes a batch.
    fn close(&mut self, number: u64) {
        self.unfunded.remove(&number);
        let Some(UnansweredBatch { tag, reply_to, .. }) = self.by_number.remove(&number) else { return };
        if let Some(batches) = self.by_client.get_mut(&reply_to) {
            batches.remove(&TaggedBatch { tag, number });
            if batches.is_empty() {
                self.by_client.remove(&reply_to);
            }
        }
    }

    /// Returns the numbers of the batches of a client that begin with one of these tags.
    pub(super) fn numbers_by_tags(&self, reply_to: &Recipient<Answers>, tags: &[u64]) -> BTreeSet<u64> {
        let Some(batches) = self.by_client.get(reply_to) else { return BTreeSet::new() };
        let with_tag = |tag| batches.range(TaggedBatch { tag, number: 0 }..=TaggedBatch { tag, number: u64::MAX });
        tags.iter().copied().flat_map(with_tag).map(|batch| batch.number).collect()
    }
}

fn log_answer(answer: &Answer, earlier_id: Option<TransferId>) {
    match answer.refusal() {
        Some(refusal) => debug!(code = refusal.code(), ?refusal, "answered"),
        None => debug!(?answer, paid_before = earlier_id.map(tracing::field::display), "answered"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::testing::Recorder;

    #[actix_rt::test]
    async fn a_batch_is_found_by_client_and_first_tag_until_it_is_answered() {
        let (mut batches, recorder) = (Batches::default(), Recorder::new(tokio::time::pause));
        let (one, other) = (recorder.recipient::<Answers>(), recorder.recipient_named::<Answers>("B"));
        let numbers = [(&one, 10), (&other, 10), (&one, 20), (&one, 10)].map(|(reply_to, tag)| {
            batches.open(UnansweredBatch {
                tag,
                ids: Vec::new(),
                open: 2,
                may_borrow: false,
                searched: SearchStamp::NEVER_STALE,
                reply_to: reply_to.clone(),
            })
        });
        assert_eq!(batches.numbers_by_tags(&one, &[10, 11]), BTreeSet::from([numbers[0], numbers[3]]));
        assert_eq!(batches.numbers_by_tags(&other, &[20, 10]), BTreeSet::from([numbers[1]]));
        batches.close(numbers[0]);
        assert!(!batches.by_number.contains_key(&numbers[0]));
        assert_eq!(batches.numbers_by_tags(&one, &[10, 20]), BTreeSet::from([numbers[2], numbers[3]]));
        for number in numbers {
            batches.close(number);
        }
        assert!(
            batches.by_number.is_empty() && batches.by_client.is_empty(),
            "nothing is kept of a client that went away"
        );
    }
}
