//! Roll calls, which wait until the server has read the requests that have arrived (R20).
//!
//! A request can wait in the socket of a busy thread, while another thread decides its retry or its void. A roll call
//! therefore inspects the sockets themselves, and relies on no order in which threads, tasks or events are run. A
//! connection is *behind* if its socket has unread bytes, or if its task may have read bytes that no handler has seen.
//! The call wakes each such task, and ends when all of them have caught up. Idle connections are not asked, so a busy
//! thread delays a call only if it has something to read.
//!
//! A call inspects only the *active* connections, so that idle ones cost nothing. A connection becomes active when its task
//! is polled, or when the system reports input, and stays so until a call finds that it is not behind.
//!
//! A task has caught up after a poll that began after the call, and in which one of these happened:
//!
//! - It found its socket empty. The HTTP library runs the handler of a complete request in the same poll.
//! - It wrote a response, or did not read at all. Any further bytes are then pipelined behind an earlier request, and
//!   waiting for those would let one client delay the refusals of all others.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io::{self, ErrorKind, Read as _};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use actix_rt::net::{ActixStream, Ready};
use mio::{Events, Interest, Token};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::coop;
use tokio::time::{Instant, timeout_at};

use crate::client::locked;
use crate::http::CONNECTIONS_MAX;

/// Asks for roll calls. With the default, which serves tests of the queue, each call ends at once.
#[derive(Default)]
pub(in crate::http) struct RollCalls(Option<mpsc::UnboundedSender<oneshot::Sender<()>>>);

impl RollCalls {
    /// Returns both ends of a new channel for roll calls.
    pub(in crate::http) fn open() -> (Self, CallRequests) {
        let (sender, requests) = mpsc::unbounded_channel();
        (Self(Some(sender)), CallRequests(requests))
    }

    /// Returns true when a roll call has ended that began after now, or false at the deadline.
    pub(in crate::http) async fn hold(&self, deadline: Instant) -> bool {
        let Some(requests) = &self.0 else { return true };
        let (waiter, ended) = oneshot::channel();
        drop(requests.send(waiter));
        matches!(timeout_at(deadline, ended).await, Ok(Ok(())))
    }
}

/// The requests for roll calls, which the server receives.
pub(in crate::http) struct CallRequests(mpsc::UnboundedReceiver<oneshot::Sender<()>>);

impl CallRequests {
    /// Returns one call for all requests that are waiting. Dropping the call ends it.
    pub(in crate::http) async fn next(&mut self) -> Option<RollCall> {
        let mut waiters = Vec::new();
        let count = self.0.recv_many(&mut waiters, usize::MAX).await;
        (count > 0).then_some(RollCall { waiters })
    }
}

/// A roll call, which the connections that are behind share. The call ends when the last of them drops it.
pub(in crate::http) struct RollCall {
    waiters: Vec<oneshot::Sender<()>>,
}

impl RollCall {
    /// Returns true unless all requests of this call have timed out.
    pub(super) fn is_awaited(&self) -> bool {
        !self.waiters.iter().all(oneshot::Sender::is_closed)
    }
}

impl Drop for RollCall {
    fn drop(&mut self) {
        for waiter in self.waiters.drain(..) {
            let _ = waiter.send(());
        }
    }
}

/// All connections of a server.
pub(super) struct Roster {
    /// A new connection takes the position of a closed one.
    connections: Vec<Weak<Attendance>>,
    /// The positions of the active connections, without those that only `inputs` knows of.
    active: Arc<Mutex<BTreeSet<usize>>>,
    /// Collects the sockets that get input. Nobody waits on it, so input wakes no further thread.
    inputs: mio::Poll,
    events: Events,
}

impl Roster {
    pub(super) fn new() -> io::Result<Self> {
        let events = Events::with_capacity(CONNECTIONS_MAX);
        Ok(Self { connections: Vec::new(), active: Arc::default(), inputs: mio::Poll::new()?, events })
    }

    /// Adds a connection for as long as the result lives. Its socket must be non-blocking.
    pub(super) fn add(&mut self, socket: &std::net::TcpStream) -> io::Result<Arc<Attendance>> {
        let closed = self.connections.iter().position(|connection| connection.strong_count() == 0);
        let position = closed.unwrap_or(self.connections.len());

        let mut socket = mio::net::TcpStream::from_std(socket.try_clone()?);
        self.inputs.registry().register(&mut socket, Token(position), Interest::READABLE)?;

        let task = TaskState { is_reading: false, is_active: false, calls: Vec::new(), waker: Waker::noop().clone() };
        let active = self.active.clone();
        let attendance = Arc::new(Attendance { socket: socket.into(), task: task.into(), position, active });

        match closed {
            Some(position) => self.connections[position] = Arc::downgrade(&attendance),
            None => self.connections.push(Arc::downgrade(&attendance)),
        }
        Ok(attendance)
    }

    /// Passes a call to the connections that are behind.
    pub(super) fn hold(&mut self, call: RollCall) {
        let call = Arc::new(call);
        for position in self.take_active() {
            if let Some(connection) = self.connections[position].upgrade() {
                connection.call_if_behind(&call);
            }
        }
    }

    /// Returns the positions of all active connections, which the caller must inspect.
    fn take_active(&mut self) -> BTreeSet<usize> {
        // Ask the system first. It does not report input that a task has just read, but that task is active by then.
        let mut positions = BTreeSet::new();
        loop {
            if self.inputs.poll(&mut self.events, Some(Duration::ZERO)).is_err() {
                positions.extend(0..self.connections.len());
                break;
            }
            positions.extend(self.events.iter().map(|event| event.token().0));
            if self.events.iter().count() < self.events.capacity() {
                break;
            }
        }

        positions.append(&mut locked(&self.active));
        positions
    }
}

/// The state of a connection that other threads can inspect.
pub(super) struct Attendance {
    /// A second handle of the connection's socket.
    socket: Arc<mio::net::TcpStream>,
    task: Mutex<TaskState>,
    position: usize,
    /// The roster's set. Lock it after `task`.
    active: Arc<Mutex<BTreeSet<usize>>>,
}

struct TaskState {
    /// Set during each poll, and after a poll in which the task has not caught up.
    is_reading: bool,
    /// True if a call will inspect this connection. It saves most polls the lock that all threads share.
    is_active: bool,
    /// The calls since the last poll began.
    calls: Vec<Arc<RollCall>>,
    waker: Waker,
}

impl Attendance {
    pub(super) fn socket(&self) -> Arc<mio::net::TcpStream> {
        self.socket.clone()
    }

    fn call_if_behind(&self, call: &Arc<RollCall>) {
        // Check the socket first. If the task has just emptied it, the task is still reading, or has finished.
        // On Windows, only a peek that finds nothing makes mio report the next input.
        let has_input = matches!(self.socket.peek(&mut [0]), Ok(1..));
        let mut task = locked(&self.task);

        task.is_active = has_input || task.is_reading;
        if task.is_active {
            // The system reports each input only once.
            locked(&self.active).insert(self.position);

            // A thread that hangs must not collect the calls that have timed out.
            task.calls.retain(|earlier| earlier.is_awaited());
            task.calls.push(call.clone());
            task.waker.wake_by_ref();
        }
    }

    /// Runs `connection`, which must read through a [`CalledSocket`] with this `reading`, and answers its roll calls.
    pub(super) async fn answer_calls(&self, reading: &Reading, connection: impl Future<Output = ()>) {
        let mut connection = pin!(connection);
        let mut calls = Vec::new();
        poll_fn(|cx| {
            self.begin_poll(&mut calls, cx.waker());
            reading.is_called.set(!calls.is_empty());
            reading.has_more.set(false);

            let polled = connection.as_mut().poll(cx);

            if !reading.has_more.get() {
                locked(&self.task).is_reading = false;
                calls.clear();
            } else if !calls.is_empty() {
                cx.waker().wake_by_ref();
            }
            polled
        })
        .await;
    }

    /// Marks the task as reading, and adds its new calls to `calls`.
    fn begin_poll(&self, calls: &mut Vec<Arc<RollCall>>, waker: &Waker) {
        let mut task = locked(&self.task);
        task.is_reading = true;
        task.waker.clone_from(waker);
        calls.append(&mut task.calls);

        if !task.is_active {
            task.is_active = true;
            locked(&self.active).insert(self.position);
        }
    }
}

/// The progress of a connection's task within one poll.
#[derive(Default)]
pub(super) struct Reading {
    /// True if a roll call waits for this poll.
    is_called: Cell<bool>,
    /// True if the task has stopped reading before its socket was empty.
    has_more: Cell<bool>,
}

impl Reading {
    /// Records that the task writes a response, so that it has read the request of that response.
    pub(super) fn note_response(&self) {
        self.has_more.set(false);
    }
}

/// A socket that reports its reads to the roll calls. It lies below TLS, so it also covers the handshake.
pub(super) struct CalledSocket {
    stream: TcpStream,
    reading: Rc<Reading>,
}

impl CalledSocket {
    pub(super) fn new(stream: TcpStream, reading: Rc<Reading>) -> Self {
        Self { stream, reading }
    }

    /// Reads although the event loop has not reported any input, because it may not have checked yet.
    fn read_unreported(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let budget = ready!(coop::poll_proceed(cx));
        let socket = SockRef::from(&self.stream);
        match (&*socket).read(buffer.initialize_unfilled()) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Poll::Pending,
            read => {
                budget.made_progress();
                Poll::Ready(read.map(|len| buffer.advance(len)))
            }
        }
    }
}

impl AsyncRead for CalledSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if read.is_pending() && self.reading.is_called.get() {
            read = self.read_unreported(cx, buffer);
        }

        // Without tokio's cooperative budget, every read is pending, and the handler does not run either.
        self.reading.has_more.set(read.is_ready() || !coop::has_budget_remaining());
        read
    }
}

impl AsyncWrite for CalledSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl ActixStream for CalledSocket {
    fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_read_ready(&self.stream, cx)
    }

    fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_write_ready(&self.stream, cx)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use futures_util::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn begin_call(roster: &mut Roster) -> oneshot::Receiver<()> {
        let (waiter, ended) = oneshot::channel();
        roster.hold(RollCall { waiters: vec![waiter] });
        ended
    }

    /// Returns a connection whose socket has this many unread bytes, and its client.
    fn connection_with_input(len: usize) -> (std::net::TcpStream, std::net::TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().unwrap();
        client.write_all(&vec![0; len]).unwrap();
        while socket.peek(&mut vec![0; len]).unwrap() < len {}
        socket.set_nonblocking(true).unwrap();
        (socket, client)
    }

    #[tokio::test]
    async fn r20_a_call_ends_only_after_the_last_byte_however_the_task_is_scheduled() {
        // The task reads single bytes, so it exhausts its cooperative budget several times.
        const LEN: usize = 1_000;
        for pauses_after in [1, 7, 128, LEN, usize::MAX] {
            let mut roster = Roster::new().unwrap();
            let (socket, _client) = connection_with_input(LEN);
            let attendance = roster.add(&socket).unwrap();
            let mut calls = vec![begin_call(&mut roster)];

            let reading = Rc::<Reading>::default();
            let mut socket = CalledSocket::new(TcpStream::from_std(socket).unwrap(), reading.clone());
            let handled = Cell::new(0_usize);
            let read_all = async {
                while socket.read_u8().await.is_ok() {
                    if (handled.get() + 1).is_multiple_of(pauses_after) {
                        tokio::task::yield_now().await;
                    }
                    handled.set(handled.get() + 1);
                }
            };

            // A new call begins after each poll. The event loop has reported nothing before the first one.
            let mut task = pin!(attendance.answer_calls(&reading, read_all));
            while handled.get() < LEN {
                assert!(calls.iter_mut().all(|call| call.try_recv().is_err()), "after {} bytes", handled.get());
                assert!(task.as_mut().now_or_never().is_none());
                calls.push(begin_call(&mut roster));
                tokio::task::yield_now().await;
            }

            assert!(task.as_mut().now_or_never().is_none());
            calls.push(begin_call(&mut roster));
            assert!(calls.iter_mut().all(|call| call.try_recv().is_ok()), "an idle connection delays no call");
        }
    }

    #[test]
    fn r20_a_call_inspects_no_idle_connection_but_each_that_is_behind_however_often_it_is_held() {
        let mut roster = Roster::new().unwrap();
        let mut connections = Vec::new();
        for _ in 0..20 {
            let (socket, client) = connection_with_input(1);
            let attendance = roster.add(&socket).unwrap();
            (&socket).read_exact(&mut [0]).unwrap();
            connections.push((socket, client, attendance));
        }
        assert!(begin_call(&mut roster).try_recv().is_ok());
        assert!(roster.take_active().is_empty());

        // A connection gets input, and the task of another one is in a poll, in which it may have read a request.
        let (socket, client, _) = &mut connections[3];
        client.write_all(&[0]).unwrap();
        while socket.peek(&mut [0]).is_err() {}
        connections[7].2.begin_poll(&mut Vec::new(), Waker::noop());

        for _ in 0..3 {
            assert!(begin_call(&mut roster).try_recv().is_err());
            assert_eq!(*locked(&roster.active), [3, 7].into());
        }

        // The successor of a closed connection is found at the same position.
        connections.remove(7);
        connections.remove(3);
        assert!(begin_call(&mut roster).try_recv().is_ok());
        let (socket, _client) = connection_with_input(1);
        let _attendance = roster.add(&socket).unwrap();
        assert_eq!(roster.take_active(), [3].into());
    }

    #[tokio::test]
    async fn a_call_ends_with_its_connection_and_fails_without_a_server() {
        let mut roster = Roster::new().unwrap();
        let (socket, _client) = connection_with_input(1);
        let attendance = roster.add(&socket).unwrap();
        let mut call = begin_call(&mut roster);
        assert!(call.try_recv().is_err());
        drop(attendance);
        assert!(call.try_recv().is_ok());

        let (roll_calls, _) = RollCalls::open();
        assert!(!roll_calls.hold(Instant::now() + Duration::from_secs(60)).await);
    }
}
