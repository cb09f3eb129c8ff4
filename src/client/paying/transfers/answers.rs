//! Turns the answers of a home into results, or queues their requests for another attempt.

use std::sync::Arc;

use tracing::debug;

use super::{ClientOrder, NOT_READY, RequestQueue, RequestState, unknown};
use crate::client::Refusal;
use crate::client::connections::calls::{BatchResult, HomeAnswer};
use crate::client::error::{ClientError, NodeError, Outcome, Unknown, Why};
use crate::client::paying::receipt::Receipt;
use crate::ledger::{Answer, Approval};
use crate::types::TransferId;
use crate::types::text::followed_by;
use crate::wire::client::FailureCode;

impl<T: ClientOrder> RequestQueue<'_, T> {
    /// Processes the result of one call.
    pub(super) fn handle_batch(&mut self, chunk: Vec<usize>, batch: BatchResult) {
        let BatchResult { mut answers, sent, error } = batch;
        if answers.iter().any(Option::is_some) {
            self.key_questions = None;
        }

        // The home's rejection of the whole call, if sending the same call again cannot help.
        let final_failure = error.as_ref().filter(|error| match &***error {
            NodeError::Failed { failure, .. } => !failure.code.may_be_retried(),
            _ => false,
        });
        // Nodes accept or reject a call as a whole. One invalid request must not fail the others, so send them in
        // smaller calls.
        let must_split = !self.is_group()
            && chunk.windows(2).any(|pair| !self.share_hold(pair[0], pair[1]))
            && final_failure.is_some_and(|error| error.has_code(FailureCode::BadCall));
        self.per_call = if must_split { chunk.len() / 2 } else { self.per_call.saturating_mul(2) };

        let stops_batch = |one: &HomeAnswer| matches!(one.answer, Answer::Busy | Answer::Expired);
        let defers_rest = self.delivery.is_at_once && answers.iter().flatten().any(stops_batch);

        let mut to_retry = Vec::new();
        let mut retry_reason = None;
        for (index, answer) in chunk.into_iter().zip(&mut answers) {
            match (answer, final_failure) {
                (Some(answer), _) => match self.handle_answer(index, answer) {
                    Ok(()) => continue,
                    Err(why) => retry_reason = Some(why),
                },
                // The request is retried in a smaller call.
                (None, Some(_)) if must_split => {}
                // The rejection of this call is final only if no earlier call may have delivered the request.
                (None, Some(error)) if !self.states[index].sent => {
                    self.fail(index, ClientError::of(error.clone()));
                    continue;
                }
                (None, _) => {
                    self.states[index].sent |= sent;
                    self.states[index].undecided |= sent;
                }
            }
            to_retry.push(index);
        }

        self.last_error = error
            .or_else(|| retry_reason.map(|(code, why)| NodeError::undecided(self.home, code, why)))
            .or(self.last_error.take());
        if to_retry.is_empty() {
            self.delays = None;
        } else {
            let cause = self.last_error.as_ref().map(tracing::field::display);
            debug!(site = %self.home, requests = to_retry.len(), cause, "retrying");

            if !must_split {
                self.pause();
            }
            // Keep the original order.
            for index in to_retry.into_iter().rev() {
                self.waiting.push_front(index);
            }
        }
        if defers_rest {
            self.defer_waiting();
        }
    }

    /// Ends the requests that are still to be sent, because they would overtake one that is not decided.
    fn defer_waiting(&mut self) {
        let error = NodeError::undecided(self.home, FailureCode::Busy, "The payment could not be decided at once.");
        for index in std::mem::take(&mut self.waiting) {
            self.states[index].is_done = true;
            self.results[index] = match self.states[index].undecided {
                true => Ok(unknown(self.orders[index].id(), self.deadline, Some(error.clone())).into()),
                false => Err(ClientError::NotReady(error.clone())),
            };
        }
    }

    /// Processes one answer. Returns an error with the reason if the answer is not a decision.
    fn handle_answer(&mut self, index: usize, home_answer: &mut HomeAnswer) -> Result<(), (FailureCode, &'static str)> {
        let id = self.orders[index].id();
        let is_not_home = || matches!(home_answer.answer.refusal(), Some(Refusal::NotHome { .. }));
        let outcome = match &home_answer.answer {
            Answer::Approved(approval) => {
                self.record_height(approval.height.unwrap_or_default());
                // If a part at another site has already used the order's reference, the entry is that site's.
                let used_by = home_answer.split.as_ref().and_then(|split| split.used_by);
                let origin = used_by.map_or(approval.origin, |part| self.client.directory.serving_node(part.home()));
                Ok(Outcome::Approved(Approval { origin, ..*approval }))
            }
            Answer::NotReady => return self.turn_away(index),
            // An heir may not know yet that it has taken over the accounts, and then it decides nothing (R18). If the
            // home itself names another node, the account is a remote part, and only the home of the whole account can
            // change its state.
            Answer::Refused(_) if is_not_home() && self.client.directory.serving_node(self.home) != self.home => {
                return self.turn_away(index);
            }
            Answer::Refused(grounds) => {
                self.record_height(grounds.height().unwrap_or_default());
                Ok(Outcome::Refused(grounds.clone()))
            }
            Answer::Conflict => Err(ClientError::Conflict(id)),
            Answer::Expired => self.handle_expired(index, id),
            Answer::Busy => {
                return self.keep_for_retry(
                    index,
                    FailureCode::Busy,
                    "The node is overloaded, or is still deciding an earlier attempt.",
                );
            }
            Answer::Pending => {
                self.states[index].undecided = true;
                return self.keep_for_retry(
                    index,
                    FailureCode::TimedOut,
                    "The decision needs a settlement, which has not finished yet.",
                );
            }
        };

        match outcome {
            Ok(outcome) => self.record_outcome(index, outcome, home_answer),
            Err(error) => self.fail(index, error),
        }

        // The caller waits for the block. Keep the approval in case the deadline comes first, and ask again.
        if self.awaits_block() && matches!(home_answer.answer, Answer::Approved(Approval { height: None, .. })) {
            self.states[index] = RequestState { sent: true, undecided: true, is_unsettled: true, ..Default::default() };
            return Err((FailureCode::TimedOut, "The request is approved, but not settled yet."));
        }
        Ok(())
    }

    /// Writes an outcome into its receipt, with the facts of the home's answer.
    fn record_outcome(&mut self, index: usize, outcome: Outcome, home_answer: &mut HomeAnswer) {
        let Ok(receipt) = &mut self.results[index] else { return };
        self.states[index].is_done = true;
        // The first answer has the amounts.
        if self.states[index].is_unsettled {
            receipt.outcome = outcome;
            return;
        }
        receipt.set_decision(outcome, home_answer.earlier_id);
        receipt.paid = home_answer.paid;
        if let Some(split) = home_answer.split.take() {
            // A repeated `too_late` is always marked, because a new one would mean that the site waited for funds (R22).
            let may_be_first = self.states[index].undecided && receipt.refusal() != Some(Refusal::TooLate);
            receipt.id_known = split.id_known && !may_be_first;
            receipt.add_facts(*split);
        }
    }

    /// Records that the home has no pending request with this id, and asks to retry. It has none before it is ready, and
    /// none after it has stopped using its store.
    fn turn_away(&mut self, index: usize) -> Result<(), (FailureCode, &'static str)> {
        self.states[index].turned_away = true;
        self.needs_clock_check = true;
        Err((FailureCode::NotReady, NOT_READY))
    }

    /// Returns the result of an order whose id is older than the memory of its home.
    fn handle_expired(&mut self, index: usize, id: TransferId) -> Result<Outcome, ClientError> {
        // This client sent the id for the first time, and no earlier attempt can have been decided.
        if !self.states[index].undecided && self.client.directory.clocks.is_first(id) {
            self.client.directory.clocks.record_rejection(self.home);
            self.needs_clock_check = true;
            let why = format!(
                "The id {id} is too old for this node, so nothing was decided. Synchronize the clocks (NTP), and \
                 generate a new id."
            );
            return Err(self.not_ready(&why));
        }
        Ok(match &self.results[index] {
            Ok(approved) if self.states[index].is_unsettled => approved.outcome.clone(),
            _ => Outcome::Unknown(Unknown { id, why: Why::Expired }),
        })
    }

    /// Records that the home has received the request, and returns the error with which `handle_answer` asks to retry.
    fn keep_for_retry(
        &mut self,
        index: usize,
        code: FailureCode,
        why: &'static str,
    ) -> Result<(), (FailureCode, &'static str)> {
        self.states[index].sent = true;
        Err((code, why))
    }

    /// Returns all results, in the order of the requests.
    pub(super) fn finish(&mut self) -> Vec<Result<Receipt, ClientError>> {
        let mut results = std::mem::take(&mut self.results);
        for ((result, state), order) in results.iter_mut().zip(&self.states).zip(self.orders) {
            if !state.is_done && !state.is_unsettled {
                *result = self.best_known(order.id(), *state).map(Receipt::from);
            }
            if let Ok(receipt) = result {
                receipt.add_id(order.id());
            }
        }
        results
    }

    /// Returns the best known result of a request that is not decided.
    fn best_known(&self, id: TransferId, state: RequestState) -> Result<Outcome, ClientError> {
        if state.sent {
            return Ok(unknown(id, self.deadline, self.last_error.clone()));
        }
        // The home accepted nothing before it became unreachable, so the outcome is certain.
        if state.turned_away {
            return Err(self.not_ready(&match &self.problem {
                Some(problem) => followed_by(problem, "The node has not accepted this attempt. Try again later."),
                None => format!("{NOT_READY}. Try again later, or run paxbank status to see why."),
            }));
        }
        let error = self.last_error.clone().unwrap_or_else(|| Arc::new(NodeError::Silent { node: self.home }));
        Err(match ClientError::of(error.clone()) {
            // The request was never sent, for example because the home was busy with others.
            ClientError::Late(_) | ClientError::Failed(_) => ClientError::NotReady(error),
            error => error,
        })
    }
}
