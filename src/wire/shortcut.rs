//! A way around the socket for a client in the process of its node, such as the HTTP server.
//!
//! The client connects and greets as any other. Then each order crosses to the node's thread as a value, together with
//! the channel for its reply. Everything else stays on the socket, so the connection has the same rights, the same audit
//! lines and the same end.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};

use super::client::{CallFrame, Failure, TransferOutcome};
use crate::types::FurtherUnit;

/// The two ends of a connection, by which its node recognizes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SocketEnds {
    client: SocketAddr,
    node: SocketAddr,
}

impl SocketEnds {
    pub(crate) fn new(client: io::Result<SocketAddr>, node: io::Result<SocketAddr>) -> Option<Self> {
        Some(Self { client: client.ok()?, node: node.ok()? })
    }
}

/// An order on its way to the node.
#[cfg_attr(not(feature = "node"), expect(dead_code, reason = "only a node reads it"))]
pub(crate) struct DirectOrder {
    pub(crate) call: CallFrame,
    pub(crate) reply_to: oneshot::Sender<DirectReply>,
}

/// The only reply to a [`DirectOrder`].
pub(crate) struct DirectReply {
    pub(crate) outcomes: Vec<TransferOutcome>,
    /// The reason why outcomes are missing.
    pub(crate) failure: Option<Failure>,
    /// All further units of the bank, because replies may be read in any order.
    pub(crate) further_units: Vec<FurtherUnit>,
}

/// The node's end of a shortcut.
#[cfg_attr(not(feature = "node"), expect(dead_code, reason = "only a node reads it"))]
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

    /// Sends an order, unless the connection has ended. The reply is an error if it ends before the answer.
    ///
    /// The order leaves when the other tasks that are ready have run. So all requests that have arrived wake the node
    /// once, and share a write.
    pub(crate) fn send(self: &Arc<Self>, call: CallFrame) -> Option<oneshot::Receiver<DirectReply>> {
        if self.to_node.is_closed() {
            return None;
        }
        let (reply_to, reply) = oneshot::channel();
        let mut gathered = self.gathered();
        gathered.push(DirectOrder { call, reply_to });
        if gathered.len() == 1 {
            let entrance = self.clone();
            drop(tokio::spawn(async move {
                let orders = std::mem::take(&mut *entrance.gathered());
                drop(entrance.to_node.send(orders));
            }));
        }
        Some(reply)
    }

    fn gathered(&self) -> MutexGuard<'_, Vec<DirectOrder>> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::client::CallBody;

    #[tokio::test]
    async fn orders_of_one_turn_arrive_together_and_none_waits_for_a_node_that_has_ended() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let (entrance, mut shortcut) = ShortcutEntrance::open(SocketEnds { client: address, node: address });
        let send = |tag| entrance.send(CallFrame::new(tag, CallBody::Recall { ids: Vec::new() }, None));
        let _replies = [1, 2, 3].map(send);
        let orders = shortcut.orders.recv().await.unwrap();
        assert_eq!(orders.iter().map(|order| order.call.tag).collect::<Vec<_>>(), [1, 2, 3]);

        let under_way = send(4).unwrap();
        drop(shortcut);
        assert!(under_way.await.is_err());
        assert!(send(5).is_none(), "the client knows that this order was not sent");
    }
}
