//! Connects a [`Client`] with the nodes of a cluster, through pipes in memory instead of sockets.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use actix::Addr;
use tokio::io::DuplexStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tracing::error;

use crate::actors::Board;
use crate::client::{Client, ClientOptions, locked};
use crate::ledger::Genesis;
use crate::node::Node;
use crate::node::simulated::{AcceptConnection, BUFFER_BYTES, Feeding, SimulatedListener, share_time};
use crate::types::NodeId;

/// The queue of new connections of each node, by its address. Clones share the queues.
#[derive(Clone, Default)]
pub(super) struct ClientQueues(Arc<Mutex<BTreeMap<String, UnboundedSender<DuplexStream>>>>);

/// Returns the text that stands for the address of a node, for example in errors.
pub(super) fn address_of(node: NodeId) -> String {
    format!("node {node}")
}

impl ClientQueues {
    /// Serves the clients of a node on the current `LocalSet`, until the node is killed.
    ///
    /// The index starts with the first connection, so that a cluster without clients needs no temporary files.
    pub(super) fn serve(&self, node: Node, genesis: Genesis, board: Addr<Board>) {
        let (queue, mut streams) = unbounded_channel();
        locked(&self.0).insert(address_of(node.id()), queue);
        board.do_send(node.summary().clone());
        tokio::task::spawn_local(async move {
            let Some(first) = streams.recv().await else { return };
            share_time(&node, &board);
            let listener = match SimulatedListener::start_with(&node, genesis.into(), &board, Feeding::All) {
                Ok(listener) => listener,
                Err(error) => return error!(node = %node.id(), "cannot create an index to serve clients: {error}"),
            };
            listener.do_send(AcceptConnection::new(first, None));
            while let Some(stream) = streams.recv().await {
                listener.do_send(AcceptConnection::new(stream, None));
            }
        });
    }

    /// Returns a client of all nodes that were ever served.
    pub(super) fn client(&self) -> Client {
        let addresses: Vec<_> = locked(&self.0).keys().cloned().collect();
        let client = Client::new(addresses, ClientOptions::default()).expect("a bank has at least one node");
        let queues = self.clone();
        client.connecting_by(Box::new(move |address| queues.connect(address)))
    }

    fn connect(&self, address: &str) -> io::Result<DuplexStream> {
        let (client_end, node_end) = tokio::io::duplex(BUFFER_BYTES);
        match locked(&self.0).get(address).map(|queue| queue.send(node_end)) {
            Some(Ok(())) => Ok(client_end),
            _ => Err(io::Error::new(io::ErrorKind::ConnectionRefused, "it is not running")),
        }
    }
}
