//! A way around the socket for a client in the process of its node, such as the HTTP server.
//!
//! The client connects and greets as any other. Then each order crosses to the node's thread as a value, together with
//! the channel for its reply, and so do the questions that precede an order: the search for a hold or a sale, and the
//! check of a key. Everything else stays on the socket, so the connection has the same rights, the same audit lines and
//! the same end.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};

use super::client::{Call, CallBody, Failure, FailureCode, FailureFact, ReplyBody, TransferOutcome};
use super::delays::Delays;
use crate::ledger::Details;
use crate::types::{AccountId, FurtherUnit};

/// Number of gathered requests at which they leave at once. The node then decides them while the client's thread reads
/// the next ones. Otherwise all callers would move in one convoy, and each thread would idle while the other works.
const GATHERED_MAX: usize = 8;

/// The two ends of a connection, by which its node recognizes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SocketEnds {
    Tcp {
        client: SocketAddr,
        node: SocketAddr,
    },
    /// A simulated connection has a number instead of addresses.
    Simulated(u64),
}

thread_local! {
    static SIMULATED_CONNECTIONS: Cell<u64> = const { Cell::new(0) };
}

impl SocketEnds {
    pub(crate) fn new(client: io::Result<SocketAddr>, node: io::Result<SocketAddr>) -> Option<Self> {
        Some(Self::Tcp { client: client.ok()?, node: node.ok()? })
    }

    /// Numbers a new simulated connection.
    pub(crate) fn next_simulated() -> Self {
        SIMULATED_CONNECTIONS.set(SIMULATED_CONNECTIONS.get() + 1);
        Self::last_simulated()
    }

    /// Returns the ends of the simulated connection that this thread has just opened.
    pub(crate) fn last_simulated() -> Self {
        Self::Simulated(SIMULATED_CONNECTIONS.get())
    }
}

/// A call on its way to the node.
pub(crate) struct DirectOrder {
    pub(crate) call: Box<Call>,
    pub(crate) reply_to: oneshot::Sender<DirectReply>,
}

/// The only reply to a [`DirectOrder`].
pub(crate) struct DirectReply {
    pub(crate) outcomes: Vec<TransferOutcome>,
    /// The answer, if the call is a question.
    pub(crate) answer: Option<Box<ReplyBody>>,
    /// The reason why outcomes are missing, or why the question was not admitted.
    pub(crate) failure: Option<Failure>,
    /// All further units of the bank, because replies may be read in any order.
    pub(crate) further_units: Vec<FurtherUnit>,
    /// The causes of the order's delay at the node.
    pub(crate) delays: Delays,
}

/// The questions whether a key is used, if a payment carries them instead of waiting for their answers (K6).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct KeyQuestions {
    /// The parts that may pay. The node that gets the payment has them all.
    pub(crate) parts: BTreeSet<AccountId>,
    /// The forms in which one of these parts may have used the key.
    pub(crate) keys: Vec<Details>,
}

impl KeyQuestions {
    /// Returns the failure that tells a client to ask the questions itself. The Ledger has not seen the payment.
    pub(crate) fn failure() -> Failure {
        Failure::new(FailureCode::BadCall, "the idempotency key may have been used, and is checked first")
            .with_fact(FailureFact::KeyMayBeUsed)
    }
}

impl CallBody {
    /// Returns true for the questions that take the shortcut. Their calls and replies are small, and read the same as
    /// values and as bytes.
    pub(crate) fn takes_shortcut(&self) -> bool {
        matches!(self, Self::TraceHold { .. } | Self::Refer { .. } | Self::Used { .. })
    }

    /// Returns true for the further questions that take the shortcut for a till, because the node needs its budget.
    pub(crate) fn needs_budget(&self) -> bool {
        matches!(self, Self::WholeBalance { .. } | Self::HoldPage { .. } | Self::Debts { .. })
    }
}

/// The node's end of a shortcut.
pub(crate) struct Shortcut {
    pub(crate) ends: SocketEnds,
    pub(crate) orders: mpsc::UnboundedReceiver<Vec<DirectOrder>>,
}

/// The client's end of a shortcut. Its queue needs no limit: a client closes the connection with a silent node.
pub(crate) struct ShortcutEntrance {
    gathered: Mutex<Vec<DirectOrder>>,
    to_node: mpsc::UnboundedSender<Vec<DirectOrder>>,
}

impl ShortcutEntrance {
    /// Returns both ends of a shortcut for this connection.
    pub(crate) fn open(ends: SocketEnds) -> (Arc<Self>, Shortcut) {
        let (to_node, orders) = mpsc::unbounded_channel();
        (Arc::new(Self { gathered: Mutex::default(), to_node }), Shortcut { ends, orders })
    }

    /// Sends a call, unless the connection has ended. The reply is an error if it ends before the answer.
    ///
    /// The call leaves when the other tasks that are ready have run, or with [`GATHERED_MAX`] requests. So requests
    /// that arrive together share a wake-up of the node.
    pub(crate) fn send(self: &Arc<Self>, call: Call) -> Option<oneshot::Receiver<DirectReply>> {
        if self.to_node.is_closed() {
            return None;
        }
        let requests = call.ask.row().route.requests_len().unwrap_or(1);
        let (reply_to, reply) = oneshot::channel();
        let mut gathered = self.gathered();
        let earlier = gathered.len();
        gathered.push(DirectOrder { call: Box::new(call), reply_to });
        if earlier + requests >= GATHERED_MAX {
            self.hand_over(&mut gathered);
        } else if earlier == 0 {
            let entrance = self.clone();
            drop(tokio::spawn(async move { entrance.hand_over(&mut entrance.gathered()) }));
        }
        Some(reply)
    }

    fn hand_over(&self, gathered: &mut Vec<DirectOrder>) {
        if !gathered.is_empty() {
            // If the connection has ended, the dropped orders fail their replies.
            drop(self.to_node.send(std::mem::take(gathered)));
        }
    }

    fn gathered(&self) -> MutexGuard<'_, Vec<DirectOrder>> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Wait;
    use crate::types::Amount;
    use crate::wire::client::Transfer;

    #[tokio::test]
    async fn orders_of_one_turn_arrive_together_and_none_waits_for_a_node_that_has_ended() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let (entrance, mut shortcut) = ShortcutEntrance::open(SocketEnds::Tcp { client: address, node: address });
        let send = |tag| entrance.send(Call::new(tag, CallBody::Recall { ids: Vec::new() }));
        let _replies = [1, 2, 3].map(send);
        let orders = shortcut.orders.recv().await.unwrap();
        assert_eq!(orders.iter().map(|order| order.call.tag).collect::<Vec<_>>(), [1, 2, 3]);

        let under_way = send(4).unwrap();
        drop(shortcut);
        assert!(under_way.await.is_err());
        assert!(send(5).is_none(), "the client knows that this order was not sent");
    }

    #[tokio::test]
    async fn many_orders_and_a_batch_do_not_wait_for_the_end_of_the_turn() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let (entrance, mut shortcut) = ShortcutEntrance::open(SocketEnds::Tcp { client: address, node: address });
        let send = |count| {
            let transfer = || Transfer(1.into(), "A".parse().unwrap(), "B".parse().unwrap(), Amount::new(1));
            let transfers = std::iter::repeat_with(transfer).take(count).collect();
            entrance.send(Call::new(0, CallBody::Transfers { wait: Wait::Local, within_ms: 1, transfers }))
        };
        let _replies = [1; GATHERED_MAX + 1].map(send);
        assert_eq!(shortcut.orders.try_recv().unwrap().len(), GATHERED_MAX);
        assert!(shortcut.orders.try_recv().is_err());

        let _reply = send(100);
        let orders = shortcut.orders.try_recv().unwrap();
        let sizes: Vec<_> = orders.iter().map(|order| order.call.ask.row().route.requests_len()).collect();
        assert_eq!(sizes, [Some(1), Some(100)], "the batch does not overtake the last sale");
    }
}
