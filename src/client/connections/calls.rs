//! Calls of a connection that wait for their replies.
//!
//! A reply repeats the *tag*, the number of its call. The memory is bounded by the number of waiting calls and the
//! number of transfers in each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::connection::locked;
use crate::client::error::NodeError;
use crate::ledger::{Answer, Split};
use crate::types::{Amount, NodeId, TransferId};
use crate::wire::client::{Failure, ReplyBody, TransferOutcome};

/// A home's answer to one transfer.
#[derive(Clone)]
pub(in crate::client) struct HomeAnswer {
    pub(in crate::client) answer: Answer,
    /// The id of the approved payment, if that is an earlier one with the same reference.
    pub(in crate::client) earlier_id: Option<TransferId>,
    /// The amount of a payment up to a price, if that is less than the price.
    pub(in crate::client) paid: Option<Amount>,
    pub(in crate::client) split: Option<Box<Split>>,
}

/// The result of one call of transfers.
pub(in crate::client) struct BatchResult {
    /// Answers in the order of the call; `None` for missing answers.
    pub(in crate::client) answers: Vec<Option<HomeAnswer>>,
    /// True if the node may have received the call.
    pub(in crate::client) sent: bool,
    /// The reason why answers are missing.
    pub(in crate::client) error: Option<Arc<NodeError>>,
}

impl BatchResult {
    /// Returns the result of a call that was not sent.
    pub(super) fn unsent(count: usize, error: Arc<NodeError>) -> Self {
        Self { answers: vec![None; count], sent: false, error: Some(error) }
    }

    /// Returns the result of a call that may have been sent, and has no answers.
    pub(super) fn lost(count: usize, error: Arc<NodeError>) -> Self {
        Self { sent: true, ..Self::unsent(count, error) }
    }

    /// Returns the result of a call that has only this reply.
    pub(super) fn of_reply(
        node: NodeId,
        count: usize,
        outcomes: Vec<TransferOutcome>,
        failure: Option<Failure>,
    ) -> Self {
        let mut answers = vec![None; count];
        let error = match fill(&mut answers, outcomes, node) {
            Ok(_) => failure.map(|failure| NodeError::Failed { node, failure }),
            Err(why) => Some(NodeError::Garbled { node, why }),
        };
        Self { answers, sent: true, error: error.map(Arc::new) }
    }
}

/// The end of a call of transfers.
pub(in crate::client) struct FinishedBatch(pub(in crate::client) BatchResult);

/// The result of a call with one answer.
pub(in crate::client) type Answered = Result<ReplyBody, Arc<NodeError>>;

/// The waiting calls of one connection. Callers add them, and the reader task completes them.
pub(in crate::client) struct Calls {
    node: NodeId,
    table: Mutex<CallTable>,
}

struct CallTable {
    /// The last assigned tag. Calls never have the tag 0, with which nodes answer calls that they could not read.
    tag: u64,
    waiting: BTreeMap<u64, Waiting>,
    broken: Option<Arc<NodeError>>,
    /// Time of the last reply.
    last_reply: Instant,
    /// True if a caller has stopped waiting for a reply. The node may still be busy with that call.
    has_abandoned_call: bool,
}

enum Waiting {
    One(oneshot::Sender<Answered>),
    /// A call of transfers, whose answers may come in several replies. `open` counts the missing ones.
    Batch {
        answers: Vec<Option<HomeAnswer>>,
        open: usize,
        ended: oneshot::Sender<FinishedBatch>,
    },
}

/// A waiting call. Dropping it ends the wait.
pub(in crate::client) struct Tag<'a> {
    calls: &'a Calls,
    number: u64,
}

impl Tag<'_> {
    pub(in crate::client) fn number(&self) -> u64 {
        self.number
    }

    /// Ends the wait for a call of transfers, and returns the answers received so far.
    pub(super) fn take_batch(&self) -> Option<BatchResult> {
        match locked(&self.calls.table).waiting.remove(&self.number)? {
            Waiting::Batch { answers, .. } => Some(BatchResult { answers, sent: true, error: None }),
            Waiting::One(_) => None,
        }
    }
}

impl Drop for Tag<'_> {
    fn drop(&mut self) {
        let mut table = locked(&self.calls.table);
        let waited = table.waiting.remove(&self.number);
        table.has_abandoned_call |= waited.is_some();
    }
}

impl Calls {
    pub(in crate::client) fn new(node: NodeId) -> Self {
        let table = CallTable {
            tag: 0,
            waiting: BTreeMap::new(),
            broken: None,
            last_reply: Instant::now(),
            has_abandoned_call: false,
        };
        Self { node, table: Mutex::new(table) }
    }

    pub(in crate::client) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the reason why the connection can no longer be used.
    pub(super) fn broken(&self) -> Option<Arc<NodeError>> {
        locked(&self.table).broken.clone()
    }

    pub(super) fn has_abandoned_call(&self) -> bool {
        locked(&self.table).has_abandoned_call
    }

    /// Records a reply that has not passed this table.
    pub(super) fn record_reply(&self) {
        locked(&self.table).last_reply = Instant::now();
    }

    pub(super) fn has_reply_since(&self, then: Instant) -> bool {
        locked(&self.table).last_reply >= then
    }

    pub(super) fn wait_for_one(&self) -> Result<(Tag<'_>, oneshot::Receiver<Answered>), Arc<NodeError>> {
        let (sender, answer) = oneshot::channel();
        Ok((self.wait(Waiting::One(sender))?, answer))
    }

    pub(super) fn wait_for_batch(
        &self,
        count: usize,
    ) -> Result<(Tag<'_>, oneshot::Receiver<FinishedBatch>), Arc<NodeError>> {
        let (ended, end) = oneshot::channel();
        Ok((self.wait(Waiting::Batch { answers: vec![None; count], open: count, ended })?, end))
    }

    fn wait(&self, waiting: Waiting) -> Result<Tag<'_>, Arc<NodeError>> {
        let mut table = locked(&self.table);
        if let Some(reason) = &table.broken {
            return Err(reason.clone());
        }
        table.tag += 1;
        let number = table.tag;
        table.waiting.insert(number, waiting);
        Ok(Tag { calls: self, number })
    }

    /// Passes a reply to its call. Drops the reply if the call no longer waits.
    ///
    /// # Errors
    /// The reason why the reply is invalid. The connection can no longer be used then.
    pub(in crate::client) fn deliver(&self, tag: u64, response: ReplyBody) -> Result<(), String> {
        let mut table = locked(&self.table);
        table.last_reply = Instant::now();
        if tag == 0 || tag > table.tag {
            return Err(match response {
                ReplyBody::Failed(failure) => failure.message,
                _ => format!("it answered call {tag}, which was never made"),
            });
        }

        let Some(waiting) = table.waiting.remove(&tag) else { return Ok(()) };
        match (waiting, response) {
            (Waiting::One(answer), ReplyBody::Failed(failure)) => {
                // The caller may have stopped waiting, so errors of `send` are ignored here and below.
                let _ = answer.send(Err(Arc::new(NodeError::Failed { node: self.node, failure })));
            }
            (Waiting::One(answer), response) => {
                let _ = answer.send(Ok(response));
            }
            (Waiting::Batch { answers, ended, .. }, ReplyBody::Failed(failure)) => {
                let error = Some(Arc::new(NodeError::Failed { node: self.node, failure }));
                let _ = ended.send(FinishedBatch(BatchResult { answers, sent: true, error }));
            }
            (Waiting::Batch { mut answers, open, ended }, ReplyBody::Outcomes(outcomes)) => {
                let filled = fill(&mut answers, outcomes, self.node);
                let open = match &filled {
                    Ok(count) => open - count,
                    Err(_) => open,
                };
                if open == 0 {
                    let _ = ended.send(FinishedBatch(BatchResult { answers, sent: true, error: None }));
                } else {
                    table.waiting.insert(tag, Waiting::Batch { answers, open, ended });
                }
                filled?;
            }
            (waiting @ Waiting::Batch { .. }, _) => {
                table.waiting.insert(tag, waiting);
                return Err("it answered transfers with something other than outcomes".to_owned());
            }
        }
        Ok(())
    }

    /// Fails all waiting and future calls because of `reason`. Returns the first one if the connection failed before.
    pub(super) fn fail(&self, reason: Arc<NodeError>) -> Arc<NodeError> {
        let mut table = locked(&self.table);
        let reason = table.broken.get_or_insert(reason).clone();
        for waiting in std::mem::take(&mut table.waiting).into_values() {
            match waiting {
                Waiting::One(answer) => {
                    let _ = answer.send(Err(reason.clone()));
                }
                Waiting::Batch { answers, ended, .. } => {
                    let _ = ended.send(FinishedBatch(BatchResult { answers, sent: true, error: Some(reason.clone()) }));
                }
            }
        }
        reason
    }
}

/// Writes each outcome to the position of its transfer. Returns the number of outcomes.
fn fill(answers: &mut [Option<HomeAnswer>], outcomes: Vec<TransferOutcome>, home: NodeId) -> Result<usize, String> {
    let count = outcomes.len();
    for mut outcome in outcomes {
        let index = outcome.index();
        let position = usize::try_from(index).ok().and_then(|index| answers.get_mut(index));
        let position = position.ok_or_else(|| format!("an outcome for transfer {index}, which was not in the call"))?;
        if position.is_some() {
            return Err(format!("a second outcome of transfer {index} of a call"));
        }
        let earlier_id = outcome.earlier_id();
        let paid = outcome.paid();
        let split = outcome.take_split().map(Box::new);
        let answer = outcome.answer(home).ok_or_else(|| format!("an incomplete outcome for transfer {index}"))?;
        *position = Some(HomeAnswer { answer, earlier_id, paid, split });
    }
    Ok(count)
}
