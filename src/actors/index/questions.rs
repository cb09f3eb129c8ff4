//! Passes each question to the index, lets it wait for missing blocks, or refuses it.

use actix::{Context, Handler};

use super::health::IndexState;
use super::{IndexActor, MISSING_BLOCKS_MAX, ReadPast};
use crate::store::index::{IndexThread, being_opened};
use crate::types::Height;
use crate::wire::client::{Failure, FailureCode};

impl Handler<ReadPast> for IndexActor {
    type Result = ();

    fn handle(&mut self, ReadPast { question, durable }: ReadPast, ctx: &mut Context<Self>) {
        if self.indexed.is_some() && self.thread.as_ref().is_some_and(IndexThread::is_unreadable) {
            self.record_failure("a part of it could not be read".to_owned(), ctx);
        }
        let Some(durable) = durable else { return self.answer_or_queue(ReadPast { question, durable }) };
        self.durable = self.durable.max(durable);
        self.is_due = true;
        // The question waits for the current height only. Under load, newer blocks arrive all the time.
        self.waiting.push(ReadPast { question, durable: Some(self.durable) });
        self.feed_next(ctx);
    }
}

impl IndexActor {
    /// Tries all waiting questions again. Each is answered, refused, or waits on.
    pub(super) fn retry_waiting(&mut self) {
        for read in std::mem::take(&mut self.waiting) {
            self.answer_or_queue(read);
        }
    }

    /// Passes a question to the index, or refuses it. If the index lacks only a few of the blocks that the answer must
    /// include, the question waits for them.
    fn answer_or_queue(&mut self, ReadPast { question, durable }: ReadPast) {
        let height = durable.unwrap_or_default();
        let missing = self.indexed.map(|indexed| height.0.saturating_sub(indexed.0));
        let comes_soon = missing.map_or(self.is_opening, |missing| (1..=MISSING_BLOCKS_MAX).contains(&missing));
        if comes_soon && !question.is_abandoned() {
            return self.waiting.push(ReadPast { question, durable });
        }
        match (self.refusal(question.seen(), height), &self.thread) {
            (Some(failure), _) => question.fail(failure),
            (None, Some(thread)) => thread.answer(question),
            (None, None) => question.fail(being_opened()),
        }
    }

    /// Returns the reason why a question cannot be answered now. `height` is the height that the answer must include.
    fn refusal(&self, seen: Height, height: Height) -> Option<Failure> {
        let failure = |code, message: String| Some(Failure::new(code, message));
        if let IndexState::Failed(reason) = &*self.state.borrow() {
            let message =
                format!("This node has no index now ({reason}). Ask another node, or retry after the repair.");
            return failure(FailureCode::Store, message);
        }

        if height < seen {
            let message = format!(
                "This node is behind: it is at height {height}, but the client has seen {seen}. Try again, or ask \
                 another node."
            );
            return failure(FailureCode::NotReady, message);
        }

        if self.indexed.is_none_or(|indexed| indexed < height) {
            let reached = self.thread.as_ref().map_or(Height(0), IndexThread::reached);
            let state = format!("being built, and is at height {reached} of {height}. Try again, or ask another node.");
            return Some(Failure::index_is(&state));
        }
        None
    }
}
