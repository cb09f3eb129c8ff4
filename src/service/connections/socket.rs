//! Reads calls from a client's socket, and writes replies to it.
//!
//! Replies are of two kinds. *Outcomes* of orders are written at once if the socket accepts them, and otherwise by the
//! [`FrameWriter`] task. *Answers* to questions always go through that task. The *window* limits the calls that are
//! read and not answered yet.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::BufReader;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::timeout;

use crate::service::{Connection, OUTCOMES_MAX, Pulse, WriterEnded, Written};
use crate::wire::client::{CALL_LIMITS, Call, CallBody};
use crate::wire::frame::{READ_BYTES, read_frame};
use crate::wire::socket::{ReadHalf, WriteHalf};
use crate::wire::{FrameError, FrameLimits};

/// A client that accepts no byte of a reply for so long is disconnected.
const STALLED: Duration = Duration::from_secs(30);

/// Time limit for the `hello` of a client, so that silent connections are closed.
pub(super) const HELLO_WITHIN: Duration = Duration::from_secs(10);

/// A call with its permit from the window, or the reason why none could be read.
pub(in crate::service) type ReadResult = Result<(Call, OwnedSemaphorePermit), FrameError>;

/// Reads the first frame of a connection, and no byte beyond it.
pub(super) async fn read_first_frame(from: &mut ReadHalf) -> Result<Vec<u8>, FrameError> {
    read_frame(from, &FrameLimits { idle: HELLO_WITHIN, ..CALL_LIMITS }).await
}

/// Reads calls in order, as long as the window has room.
pub(in crate::service) struct CallReader {
    /// The result of [`read_first_frame`], until it is handled.
    first: Option<Result<Vec<u8>, FrameError>>,
    from: BufReader<ReadHalf>,
    pulse: Rc<Pulse>,
}

impl CallReader {
    pub(in crate::service) fn new(first: Result<Vec<u8>, FrameError>, from: ReadHalf, pulse: Rc<Pulse>) -> Self {
        Self { first: Some(first), from: BufReader::with_capacity(READ_BYTES, from), pulse }
    }

    /// Reads the next call.
    pub(in crate::service) async fn next(mut self) -> (Self, ReadResult) {
        let incoming = self.read().await;
        (self, incoming)
    }

    async fn read(&mut self) -> ReadResult {
        let frame = match self.first.take() {
            Some(first) => first?,
            None => read_frame(&mut self.from, &CALL_LIMITS).await?,
        };
        let call = Call::from_bytes(&frame)?;
        if let CallBody::Hello { version, newest, token } = &call.ask {
            self.pulse.set_newest_version(*newest.max(version));
            self.pulse.set_token(token.as_deref());
        }
        let room = self.pulse.wait_for_room(&call).await;
        Ok((call, room))
    }
}

/// Sends outcomes, directly or through the writer.
pub(in crate::service) struct Outcomes {
    socket: Rc<WriteHalf>,
    waiting: mpsc::Sender<Vec<u8>>,
    queue: Rc<Queue>,
    pulse: Rc<Pulse>,
}

/// State that [`Outcomes`] and [`FrameWriter`] share.
#[derive(Default)]
struct Queue {
    /// The writer has frames to send, so new ones have to wait behind them.
    busy: Cell<bool>,
    /// Outcomes wait in their calls until the writer has sent some frames.
    full: Cell<bool>,
}

impl Outcomes {
    /// Returns true if another frame can be sent. Otherwise [`Written`] follows when there is room.
    pub(in crate::service) fn has_room(&self) -> bool {
        let has_room = !self.queue.busy.get() || self.waiting.capacity() > 0;
        self.queue.full.set(!has_room);
        has_room
    }

    /// Sends a frame. The socket accepts most frames at once, without the writer.
    pub(in crate::service) fn send(&self, mut frame: Vec<u8>) {
        if !self.queue.busy.get() {
            // After an error the writer gets the same one, and ends.
            let written = self.socket.try_write(&frame).unwrap_or(0);
            if written == frame.len() && self.socket.is_flushed() {
                return self.pulse.record_activity();
            }
            frame.drain(..written);
            self.queue.busy.set(true);
        }
        // This fails only if the connection has ended, because the caller has checked for room.
        drop(self.waiting.try_send(frame));
    }
}

/// Sends the frames that the socket did not accept at once, and the answers to questions, until both queues end.
pub(in crate::service) struct FrameWriter {
    socket: Rc<WriteHalf>,
    outcomes: mpsc::Receiver<Vec<u8>>,
    answers: mpsc::Receiver<Vec<u8>>,
    queue: Rc<Queue>,
    pulse: Rc<Pulse>,
}

impl FrameWriter {
    /// Returns a writer, and the sender of its outcomes. `answers` has the answers to questions.
    pub(in crate::service) fn new(
        to: WriteHalf,
        answers: mpsc::Receiver<Vec<u8>>,
        pulse: Rc<Pulse>,
    ) -> (Self, Outcomes) {
        let socket = Rc::new(to);
        let queue = Rc::<Queue>::default();
        let (waiting, outcomes) = mpsc::channel(OUTCOMES_MAX);
        let sender = Outcomes { socket: socket.clone(), waiting, queue: queue.clone(), pulse: pulse.clone() };
        (Self { socket, outcomes, answers, queue, pulse }, sender)
    }

    pub(in crate::service) async fn run(mut self, connection: Connection) {
        self.write(&connection).await;
        connection.do_send(WriterEnded);
    }

    /// Sends all waiting outcomes together.
    async fn write(&mut self, connection: &Connection) {
        let Self { socket, outcomes, answers, queue, pulse } = self;
        let mut frames = Vec::new();
        loop {
            frames.clear();
            let received = tokio::select! {
                biased;
                count = outcomes.recv_many(&mut frames, OUTCOMES_MAX), if !outcomes.is_closed() || !outcomes.is_empty() => count,
                Some(answer) = answers.recv() => {
                    frames.push(answer);
                    1
                }
                else => return,
            };
            // The queue of outcomes has ended, but there may be answers.
            if received == 0 {
                continue;
            }

            queue.busy.set(true);
            if queue.full.take() {
                connection.do_send(Written);
            }
            if !matches!(timeout(STALLED, socket.send(&frames.concat())).await, Ok(Ok(()))) {
                return;
            }
            pulse.record_activity();
            queue.busy.set(!outcomes.is_empty());
        }
    }
}
