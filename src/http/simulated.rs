//! Runs the real routes in a simulation: in virtual time, and without sockets, TLS or tokens.
//!
//! The server belongs to the process of its node, so it pauses with the node, and a crash erases its memory. Orders for
//! that node take the shortcut, as real ones do.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::Addr;
use actix_web::body::{MessageBody, to_bytes};
use actix_web::dev::{Service as _, ServiceResponse};
use actix_web::test::{TestRequest, init_service};
use serde_json::Value;
use tokio::sync::{RwLock, mpsc, oneshot};
use tokio::time::sleep;

use super::server::roll_call::CallRequests;
use super::{Application, Front, RollCalls};
use crate::actors::board::Board;
use crate::actors::shared::steady::SteadyClock;
use crate::client::OwnNode;
use crate::ledger::Genesis;
use crate::node::Node;
use crate::node::monitor::Monitor;
use crate::node::simulated::SimulatedListener;
use crate::service::Service;
use crate::types::entropy::Entropy;

/// The way to the HTTP server of one process. The server reads requests in the order in which they are sent, unless they
/// go to a [busy thread](Self::at_busy_thread).
#[derive(Clone)]
pub struct SimulatedHttp {
    requests: mpsc::UnboundedSender<QueuedRequest>,
    sent: Rc<Cell<u64>>,
    unread_for: Duration,
    shortcuts: Arc<AtomicU64>,
}

/// A server that is not started yet.
pub struct SimulatedServer {
    requests: mpsc::UnboundedReceiver<QueuedRequest>,
    nodes_at: Vec<SocketAddr>,
    entropy: Entropy,
    shortcuts: Arc<AtomicU64>,
}

struct QueuedRequest {
    request: TestRequest,
    unread_for: Duration,
    reply_to: oneshot::Sender<SimulatedResponse>,
}

/// A request that was sent.
pub struct SimulatedCall {
    /// The number of requests that were sent to this server before.
    pub position: u64,
    /// Fails if the process ends first. Dropping it disconnects the caller.
    pub response: oneshot::Receiver<SimulatedResponse>,
}

/// The response of a simulated server.
#[derive(Clone, Debug)]
pub struct SimulatedResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body, or `null` if it is not JSON.
    pub body: Value,
    /// The number of requests that the server had read when it responded.
    pub requests_read: u64,
}

impl SimulatedHttp {
    /// Creates a server that reaches the nodes at these addresses.
    pub fn new(nodes_at: Vec<SocketAddr>, entropy: Entropy) -> (Self, SimulatedServer) {
        let (sender, requests) = mpsc::unbounded_channel();
        let shortcuts = Arc::<AtomicU64>::default();
        let server = SimulatedServer { requests, nodes_at, entropy, shortcuts: shortcuts.clone() };
        (Self { requests: sender, sent: Rc::default(), unread_for: Duration::ZERO, shortcuts }, server)
    }

    /// Returns a way to the same server, on which a request arrives at once, but is read only after this time.
    #[must_use]
    pub fn at_busy_thread(&self, unread_for: Duration) -> Self {
        Self { unread_for, ..self.clone() }
    }

    /// Returns the number of connections with its own node for which the server has opened a shortcut.
    pub fn shortcuts(&self) -> u64 {
        self.shortcuts.load(Ordering::Relaxed)
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str) -> SimulatedCall {
        self.get_with(path, &[])
    }

    /// Sends a GET request with headers.
    pub fn get_with(&self, path: &str, headers: &[(&str, String)]) -> SimulatedCall {
        self.send(headers.iter().cloned().fold(TestRequest::get().uri(path), TestRequest::insert_header))
    }

    /// Sends a POST request.
    pub fn post(&self, path: &str, headers: &[(&str, String)], body: &Value) -> SimulatedCall {
        let request = TestRequest::post().uri(path).set_json(body);
        self.send(headers.iter().cloned().fold(request, TestRequest::insert_header))
    }

    fn send(&self, request: TestRequest) -> SimulatedCall {
        let (reply_to, response) = oneshot::channel();
        let request = request.insert_header(("host", "localhost"));
        drop(self.requests.send(QueuedRequest { request, unread_for: self.unread_for, reply_to }));
        SimulatedCall { position: self.sent.replace(self.sent.get() + 1), response }
    }
}

impl SimulatedServer {
    /// Starts the server on the `LocalSet` of its node.
    pub fn start(self, node: &Node, genesis: Arc<Genesis>, board: Addr<Board>, listener: Addr<SimulatedListener>) {
        actix_rt::spawn(self.serve(node.clone(), genesis, board, listener));
    }

    async fn serve(mut self, node: Node, genesis: Arc<Genesis>, board: Addr<Board>, listener: Addr<SimulatedListener>) {
        // Building the routes takes real time, and most simulated processes never get a request.
        let Some(first) = self.requests.recv().await else { return };
        let ports = node.client_ports(board.clone().recipient());
        let monitor =
            Monitor::new(&node, Service { node: node.id(), genesis, ports, searches: Arc::default() }, &board);
        let monitor = Arc::new(move || monitor.clone());
        let front = Front { clients_at: self.nodes_at, access: None, monitor, disks: Vec::new(), demo: None };
        let own_node = own_node(listener, self.shortcuts);
        let (roll_calls, call_requests) = RollCalls::open();
        let application = Application::new(front, own_node, roll_calls, SteadyClock::start(), self.entropy);
        let routes = Rc::new(init_service(application.into_app()).await);

        let unread = Rc::<RwLock<()>>::default();
        actix_rt::spawn(hold_roll_calls(call_requests, unread.clone()));

        let read = Rc::new(Cell::new(0));
        let mut next = Some(first);
        while let Some(QueuedRequest { request, unread_for, mut reply_to }) = next {
            let routes = routes.clone();
            let read = read.clone();
            let unread = unread.clone();
            actix_rt::spawn(async move {
                if !unread_for.is_zero() {
                    let _is_unread = unread.read().await;
                    sleep(unread_for).await;
                }

                read.set(read.get() + 1);
                // The handler is polled first, because a server also reads a request whose caller has left.
                let result = tokio::select! {
                    biased;
                    result = routes.call(request.to_request()) => result,
                    () = reply_to.closed() => return,
                };
                drop(reply_to.send(response_of(result, read.get()).await));
            });
            next = self.requests.recv().await;
        }
    }
}

/// Ends each roll call when the requests that were unread at its start have released their shared lock.
async fn hold_roll_calls(mut requests: CallRequests, unread: Rc<RwLock<()>>) {
    while let Some(_call) = requests.next().await {
        drop(unread.write().await);
    }
}

/// Offers each shortcut to the listener of this process, and counts those that it takes.
fn own_node(listener: Addr<SimulatedListener>, taken: Arc<AtomicU64>) -> OwnNode {
    Arc::new(move |_, shortcut| {
        let offer = listener.send(shortcut);
        let taken = taken.clone();
        Box::pin(async move {
            let is_taken = offer.await.unwrap_or(false);
            taken.fetch_add(is_taken.into(), Ordering::Relaxed);
            is_taken
        })
    })
}

async fn response_of(
    result: actix_web::Result<ServiceResponse<impl MessageBody + 'static>>,
    requests_read: u64,
) -> SimulatedResponse {
    let response = match result {
        Ok(response) => response.map_into_boxed_body().into_parts().1,
        Err(error) => error.error_response(),
    };
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body()).await.unwrap_or_default();
    SimulatedResponse { status, body: serde_json::from_slice(&body).unwrap_or_default(), requests_read }
}
