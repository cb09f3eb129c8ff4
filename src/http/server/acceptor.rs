//! The thread that accepts connections, deals them to the serving threads, and holds the roll calls.
//!
//! A connection needs two files. While the process lacks them, the server *cannot accept*: it closes no connection, and
//! tries again periodically. A connection that waits meanwhile may carry a sale, so no roll call ends before it is dealt.
//! The limit of connections is different, because any client could otherwise stop all refusals by staying connected (R20).

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::select_all;
use socket2::SockRef;
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::connection::NewConnection;
use super::roll_call::{CallRequests, RollCall, Roster};
use crate::actors::shared::accept::{ACCEPT_RETRY_DELAY, AcceptWarning, LogLimiter, is_connection_error};
use crate::http::{SHUTDOWN_WITHIN, connections};
use crate::platform::process::files_max;
use crate::platform::sockets::has_waiting_connection;

const CALLER: &str = "client of HTTP";

pub(super) struct Acceptor {
    listeners: Vec<TcpListener>,
    /// The queue of each serving thread. The first one gets the next connection.
    queues: Vec<mpsc::UnboundedSender<NewConnection>>,
    /// Permits for the connections that the process may have.
    slots: Arc<Semaphore>,
    slots_len: usize,

    roster: Roster,
    call_requests: CallRequests,
    /// The calls that have not been passed to the roster yet.
    calls: Vec<RollCall>,

    /// Present while the server cannot accept.
    shortage: Option<Shortage>,
    lines: LogLimiter,
}

struct Shortage {
    /// An accepted connection that still lacks its second handle.
    kept: Option<(TcpStream, OwnedSemaphorePermit)>,
    retry_at: Instant,
    warning: AcceptWarning,
}

impl Default for Shortage {
    fn default() -> Self {
        Self { kept: None, retry_at: Instant::now(), warning: AcceptWarning::default() }
    }
}

impl Acceptor {
    pub(super) fn new(
        listeners: Vec<std::net::TcpListener>,
        queues: Vec<mpsc::UnboundedSender<NewConnection>>,
        roster: Roster,
        call_requests: CallRequests,
    ) -> Self {
        let register = |listener| TcpListener::from_std(listener).expect("a new event loop has room for a socket");
        let slots_len = connections(files_max());
        Self {
            listeners: listeners.into_iter().map(register).collect(),
            queues,
            slots: Arc::new(Semaphore::new(slots_len)),
            slots_len,
            roster,
            call_requests,
            calls: Vec::new(),
            shortage: None,
            lines: LogLimiter::default(),
        }
    }

    /// Runs until the server has stopped. All serving threads end only then, because a request can depend on a task of
    /// another thread.
    pub(super) async fn run(mut self, stop_requested: oneshot::Receiver<bool>, stopping: watch::Sender<bool>) {
        let is_graceful = self.run_until(stop_requested).await.unwrap_or(false);

        // This closes the connections that wait, so they delay no roll call any more.
        self.listeners.clear();
        self.shortage = None;

        if is_graceful {
            self.hold_calls();
            stopping.send_replace(true);
            let all_closed = self.slots.clone().acquire_many_owned(self.slots_len.try_into().unwrap_or(u32::MAX));
            drop(self.run_until(timeout(SHUTDOWN_WITHIN, all_closed)).await);
        }
    }

    async fn run_until<T>(&mut self, end: impl Future<Output = T>) -> T {
        let mut end = pin!(end);
        loop {
            let retry_at = self.shortage.as_ref().map(|shortage| shortage.retry_at);
            let is_accepting = retry_at.is_none() && !self.listeners.is_empty();
            tokio::select! {
                biased;
                output = &mut end => return output,
                Some(call) = self.call_requests.next() => self.calls.push(call),
                () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
                (accepted, slot) = next_connection(&mut self.listeners, &self.slots), if is_accepting => {
                    if accepted.and_then(|socket| self.deal(socket, slot)).is_ok() {
                        continue;
                    }
                }
            }

            let result = self.accept_backlog();
            self.update_shortage(result);
            self.hold_calls();
        }
    }

    /// Deals the connections that are waiting now, whether or not the event loop has reported them.
    fn accept_backlog(&mut self) -> io::Result<()> {
        if let Some((socket, slot)) = self.shortage.as_mut().and_then(|shortage| shortage.kept.take()) {
            self.deal(socket, slot)?;
        }

        for listener in 0..self.listeners.len() {
            for _ in 0..self.slots.available_permits() {
                let Ok(slot) = self.slots.clone().try_acquire_owned() else { break };
                let Some(socket) = accept_waiting(&self.listeners[listener])? else { break };
                self.deal(socket, slot)?;
            }
        }
        Ok(())
    }

    /// Adds a connection to the roster, and passes it to the next thread. Keeps the connection if that fails.
    fn deal(&mut self, socket: TcpStream, slot: OwnedSemaphorePermit) -> io::Result<()> {
        match self.roster.add(&socket) {
            Ok(attendance) => {
                drop(self.queues[0].send(NewConnection { socket, attendance, slot }));
                self.queues.rotate_left(1);
                Ok(())
            }
            Err(error) if is_connection_error(&error) => Ok(()),
            Err(error) => {
                self.shortage.get_or_insert_default().kept = Some((socket, slot));
                Err(error)
            }
        }
    }

    /// Begins, extends or ends the shortage, after an attempt to accept all connections that wait.
    fn update_shortage(&mut self, accepted: io::Result<()>) {
        if let Err(error) = accepted {
            let shortage = self.shortage.get_or_insert_default();
            shortage.retry_at = Instant::now() + ACCEPT_RETRY_DELAY;
            shortage.warning.raise(CALLER, &error, &mut self.lines);
        } else if let Some(shortage) = self.shortage.take() {
            shortage.warning.clear(CALLER);
        }
    }

    /// Passes the calls to the roster, unless a connection is missing from it because of a shortage.
    fn hold_calls(&mut self) {
        // Without a free file, `accept` fails even if no connection waits.
        if let Some(shortage) = &self.shortage
            && (shortage.kept.is_some() || self.listeners.iter().any(has_waiting_connection))
        {
            self.calls.retain(RollCall::is_awaited);
            return;
        }

        for call in self.calls.drain(..) {
            self.roster.hold(call);
        }
    }
}

/// Returns the first connection of the backlog, without waiting for one.
fn accept_waiting(listener: &TcpListener) -> io::Result<Option<TcpStream>> {
    loop {
        match SockRef::from(listener).accept() {
            Ok((socket, _)) => return socket.set_nonblocking(true).map(|()| Some(socket.into())),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
            Err(error) if is_connection_error(&error) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Waits for a free slot, and then for a connection.
async fn next_connection(
    listeners: &mut [TcpListener],
    slots: &Arc<Semaphore>,
) -> (io::Result<TcpStream>, OwnedSemaphorePermit) {
    let slot = slots.clone().acquire_owned().await.expect("the semaphore is never closed");

    // The listeners take turns, so that a busy one does not get all slots.
    listeners.rotate_left(1);
    let (accepted, ..) = select_all(listeners.iter().map(|listener| Box::pin(listener.accept()))).await;
    (accepted.and_then(|(socket, _)| socket.into_std()), slot)
}
