//! Roll calls, which wait until the server has read the requests that have arrived (R20).
//!
//! A request can wait in the socket of a busy thread, while another thread decides its retry or its void. A roll call
//! therefore inspects the sockets themselves, and relies on no order in which threads, tasks or events are run. A
//! connection is *behind* if its socket has unread bytes, or if its task may have read bytes that no handler has seen.
//! The call wakes each such task, and ends when all of them have caught up. Idle connections are not asked, so a busy
//! thread delays a call only if it has something to read.
//!
//! A task has caught up after a poll that began after the call, and in which one of these happened:
//!
//! - It found its socket empty. The HTTP library runs the handler of a complete request in the same poll.
//! - It wrote a response, or did not read at all. Any further bytes are then pipelined behind an earlier request, and
//!   waiting for those would let one client delay the refusals of all others.

use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, ErrorKind, Read as _};
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker, ready};

use actix_rt::net::{ActixStream, Ready};
use socket2::{SockRef, Socket};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::coop;
use tokio::time::{Instant, timeout_at};

use crate::client::locked;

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
#[derive(Default)]
pub(super) struct Roster {
    connections: Vec<Weak<Attendance>>,
}

impl Roster {
    /// Adds a connection for as long as the result lives. Its socket must be non-blocking.
    pub(super) fn add(&mut self, socket: &std::net::TcpStream) -> io::Result<Arc<Attendance>> {
        let socket = Arc::new(SockRef::from(socket).try_clone()?);
        let task = Mutex::new(TaskState { is_reading: false, calls: Vec::new(), waker: Waker::noop().clone() });
        let attendance = Arc::new(Attendance { socket, task });

        self.connections.retain(|connection| connection.strong_count() > 0);
        self.connections.push(Arc::downgrade(&attendance));
        Ok(attendance)
    }

    /// Passes a call to the connections that are behind.
    pub(super) fn hold(&self, call: RollCall) {
        let call = Arc::new(call);
        for connection in self.connections.iter().filter_map(Weak::upgrade) {
            connection.call_if_behind(&call);
        }
    }
}

/// The state of a connection that other threads can inspect.
pub(super) struct Attendance {
    /// A second handle of the connection's socket.
    socket: Arc<Socket>,
    task: Mutex<TaskState>,
}

struct TaskState {
    /// Set during each poll, and after a poll in which the task has not caught up.
    is_reading: bool,
    /// The calls since the last poll began.
    calls: Vec<Arc<RollCall>>,
    waker: Waker,
}

impl Attendance {
    pub(super) fn socket(&self) -> Arc<Socket> {
        self.socket.clone()
    }

    fn call_if_behind(&self, call: &Arc<RollCall>) {
        // Check the socket first. If the task has just emptied it, the task is still reading, or has finished.
        let has_input = matches!(self.socket.peek(&mut [MaybeUninit::uninit()]), Ok(1..));
        let mut task = locked(&self.task);
        if has_input || task.is_reading {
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

    fn begin_call(roster: &Roster) -> oneshot::Receiver<()> {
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
            let mut roster = Roster::default();
            let (socket, _client) = connection_with_input(LEN);
            let attendance = roster.add(&socket).unwrap();
            let mut calls = vec![begin_call(&roster)];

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
                calls.push(begin_call(&roster));
                tokio::task::yield_now().await;
            }

            assert!(task.as_mut().now_or_never().is_none());
            calls.push(begin_call(&roster));
            assert!(calls.iter_mut().all(|call| call.try_recv().is_ok()), "an idle connection delays no call");
        }
    }

    #[tokio::test]
    async fn a_call_ends_with_its_connection_and_fails_without_a_server() {
        let mut roster = Roster::default();
        let (socket, _client) = connection_with_input(1);
        let attendance = roster.add(&socket).unwrap();
        let mut call = begin_call(&roster);
        assert!(call.try_recv().is_err());
        drop(attendance);
        assert!(call.try_recv().is_ok());

        let (roll_calls, _) = RollCalls::open();
        assert!(!roll_calls.hold(Instant::now() + std::time::Duration::from_secs(60)).await);
    }
}
