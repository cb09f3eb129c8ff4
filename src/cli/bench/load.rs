//! Callers that send transfers to a node and measure each call.
//!
//! They implement the client protocol with little work, because they share the machine with the nodes.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::frames::{Frames, IdSequence, LoadSpec};
use crate::cli::CommandFailure;
use crate::ledger::Answer;
use crate::types::NodeId;
use crate::types::entropy::Entropy;
use crate::wire::access::{Identity, tls};
use crate::wire::client::{Call, CallBody, REPLY_BYTES_MAX, Reply, ReplyBody};
use crate::wire::frame::frame_of;

/// Pause before a call is repeated after the answer `busy`.
const BUSY_RETRY_DELAY: Duration = Duration::from_millis(1);

/// Largest number of sockets for all callers. A node accepts 512.
const SOCKETS_MAX: usize = 250;

/// Phase of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LoadPhase {
    /// First calls, which do not count. They fill caches and open connections.
    WarmUp,
    /// Calls that begin and end in this phase are measured.
    Measured,
    /// Like `Measured`, after the callers have measured their first call.
    Answered,
    /// No new calls begin.
    Over,
}

impl LoadPhase {
    /// Returns true if a call that began in this phase, and ends now, is measured. `phase` is then `Answered`.
    pub(super) fn count_call(self, phase: &Cell<Self>) -> bool {
        let counts = [self, phase.get()].iter().all(|phase| matches!(phase, Self::Measured | Self::Answered));
        if counts {
            phase.set(Self::Answered);
        }
        counts
    }
}

/// Results of a load.
pub(super) struct Tally {
    /// Duration of each measured call in nanoseconds.
    pub(super) calls: Histogram<u64>,
    /// Number of transfers in measured calls.
    pub(super) approved: u64,
    /// Number of transfers that were not approved, in all calls.
    pub(super) not_approved: u64,
    /// Number of calls that were repeated because the node was busy.
    pub(super) pushed_back: u64,
    /// The answer to one of the transfers that were not approved.
    pub(super) sample_refusal: Option<Answer>,
    /// Ids of approved transfers: the first id of each call, and their number. Contains only calls of which all
    /// transfers were approved.
    pub(super) approved_ids: Vec<(u128, u64)>,
    /// Ids with unknown outcomes, in the same form.
    pub(super) unknown_ids: Vec<(u128, u64)>,
}

/// Returns an empty histogram for times from a microsecond to two minutes, in nanoseconds with three digits.
pub(super) fn latency_histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1_000, 120_000_000_000, 3).expect("these bounds are valid")
}

impl Tally {
    pub(super) fn new() -> Self {
        let calls = latency_histogram();
        Self {
            calls,
            approved: 0,
            not_approved: 0,
            pushed_back: 0,
            sample_refusal: None,
            approved_ids: Vec::new(),
            unknown_ids: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.calls.add(other.calls).expect("both have the same bounds");
        self.approved += other.approved;
        self.not_approved += other.not_approved;
        self.pushed_back += other.pushed_back;
        self.sample_refusal = self.sample_refusal.take().or(other.sample_refusal);
        self.approved_ids.extend(other.approved_ids);
        self.unknown_ids.extend(other.unknown_ids);
    }
}

/// Runs a load at one node. Ends when the phase is over, and each call is answered or has lost its connection.
pub(super) async fn run(
    address: &str,
    demand: &LoadSpec,
    ids: &IdSequence,
    entropy: &mut Entropy,
    phase: &Rc<Cell<LoadPhase>>,
) -> Result<Tally, CommandFailure> {
    if let Some(address) = &demand.http {
        return super::http_callers::run(address, demand, ids, entropy, phase).await;
    }
    let sockets = demand.callers.min(SOCKETS_MAX);
    let mut tasks = Vec::new();
    for socket in 0..sockets {
        let callers = demand.callers / sockets + usize::from(socket < demand.callers % sockets);
        let frames = Frames::new(demand, ids.clone(), entropy.split());
        let (stream, home) =
            greet(address, demand.identity.as_ref()).await.map_err(|error| unreachable(address, &error))?;
        let phase = phase.clone();
        let calls_left = demand.calls_left.clone();
        let batch = demand.batch;
        tasks.push(tokio::task::spawn_local(async move {
            let calls = (0..callers).map(|_| None).collect();
            let spare = Vec::new();
            CallerSocket { stream, home, frames, batch, calls, spare, tally: Tally::new(), phase, calls_left }
                .drive()
                .await
        }));
    }
    let mut tally = Tally::new();
    for task in tasks {
        tally.add(task.await.map_err(|error| CommandFailure::usage(format!("a caller ended badly: {error}")))?);
    }
    Ok(tally)
}

pub(super) fn unreachable(address: &str, error: &std::io::Error) -> CommandFailure {
    CommandFailure { code: "no_node", status: 3, message: format!("{address} cannot be used: {error}") }
}

/// Opens a connection, with TLS if there is an identity.
pub(super) async fn connect(address: &str, identity: Option<&Identity>) -> std::io::Result<Stream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(match identity {
        None => Box::new(stream),
        Some(identity) => {
            let config = tls::dialling(identity).map_err(std::io::Error::other)?;
            Box::new(tls::dial(Arc::new(config), stream).await?.0)
        }
    })
}

/// Connects to a node, and returns its id.
async fn greet(address: &str, identity: Option<&Identity>) -> std::io::Result<(Stream, NodeId)> {
    let mut stream = connect(address, identity).await?;
    let hello = CallBody::hello(identity.and_then(Identity::token));
    stream.write_all(&frame_of(&Call::new(0, hello))).await?;
    stream.flush().await?;
    let mut replies = Replies::default();
    loop {
        replies.fill(&mut stream).await?;
        match replies.next()? {
            Some(Reply { told: ReplyBody::Welcome(welcome), .. }) => return Ok((stream, welcome.node)),
            Some(other) => return Err(std::io::Error::other(format!("unexpected reply to the greeting: {other:?}"))),
            None => {}
        }
    }
}

/// A connection with or without encryption.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Duplex for T {}

pub(super) type Stream = Box<dyn Duplex>;

/// A call in progress.
struct PendingCall {
    first_id: u128,
    /// The encoded call. If the node is busy, it is sent again, and returns the decided transfers once more.
    frame: Vec<u8>,
    began: Instant,
    phase: LoadPhase,
    /// Number of its transfers without an answer.
    open: usize,
    /// True if the call must be sent again.
    busy: bool,
    all_approved: bool,
}

/// A connection that several callers share. The tag of a call is the index of its caller.
struct CallerSocket {
    stream: Stream,
    home: NodeId,
    frames: Frames,
    batch: usize,
    /// Calls in progress by tag.
    calls: Vec<Option<PendingCall>>,
    /// The buffer of a finished call. Reusing it is faster than new memory.
    spare: Vec<u8>,
    tally: Tally,
    phase: Rc<Cell<LoadPhase>>,
    calls_left: Rc<Cell<u64>>,
}

impl CallerSocket {
    async fn drive(mut self) -> Tally {
        // A broken connection only affects the calls on it.
        let _ = self.exchange().await;
        for pending in self.calls.into_iter().flatten() {
            self.tally.unknown_ids.push((pending.first_id, self.batch as u64));
        }
        self.tally
    }

    async fn exchange(&mut self) -> std::io::Result<()> {
        let mut replies = Replies::default();
        let mut out = Vec::new();
        let mut open = 0;
        for tag in 0..self.calls.len() {
            if self.begin_call(tag, &mut out) {
                open += 1;
            }
        }

        while open > 0 {
            self.stream.write_all(&out).await?;
            self.stream.flush().await?;
            out.clear();
            replies.fill(&mut self.stream).await?;

            let mut busy = false;
            while let Some(Reply { tag, told, .. }) = replies.next()? {
                let tag = usize::try_from(tag).unwrap_or(usize::MAX);
                match self.take(tag, told)? {
                    CallProgress::Partial => {}
                    CallProgress::All => {
                        if !self.begin_call(tag, &mut out) {
                            open -= 1;
                        }
                    }
                    CallProgress::Busy(frame) => {
                        busy = true;
                        out.extend(frame);
                    }
                }
            }

            if busy {
                tokio::time::sleep(BUSY_RETRY_DELAY).await;
            }
        }
        Ok(())
    }

    /// Appends the next call of a caller to `out`. Returns false if the load is over.
    #[allow(clippy::disallowed_methods, reason = "a benchmark measures real time")]
    fn begin_call(&mut self, tag: usize, out: &mut Vec<u8>) -> bool {
        if self.phase.get() == LoadPhase::Over || self.calls_left.get() == 0 {
            return false;
        }
        self.calls_left.set(self.calls_left.get() - 1);
        let mut frame = std::mem::take(&mut self.spare);
        frame.clear();
        let first_id = self.frames.append(tag as u64, &mut frame);
        out.extend(&frame);
        let began = Instant::now();
        let phase = self.phase.get();
        let open = self.batch;
        let pending = PendingCall { first_id, frame, began, phase, open, busy: false, all_approved: true };
        self.calls[tag] = Some(pending);
        true
    }

    /// Counts the outcomes in a reply to the call with this tag.
    fn take(&mut self, tag: usize, told: ReplyBody) -> std::io::Result<CallProgress<'_>> {
        let outcomes = match told {
            ReplyBody::Outcomes(outcomes) => outcomes,
            other => return Err(std::io::Error::other(format!("not outcomes: {other:?}"))),
        };
        let Some(pending) = self.calls.get_mut(tag).and_then(Option::as_mut) else {
            return Err(std::io::Error::other("an answer to no call"));
        };

        pending.open = pending.open.saturating_sub(outcomes.len());
        let wait = self.frames.wait;
        for outcome in outcomes.into_iter().filter(|outcome| !outcome.is_done(wait)) {
            match outcome.answer(self.home) {
                // The transfer is approved, but the node has no room to wait for its settlement.
                Some(Answer::Busy | Answer::Approved(_)) => pending.busy = true,
                // The index is behind.
                Some(Answer::NotReady) if self.frames.has_references => pending.busy = true,
                answer => {
                    pending.all_approved = false;
                    self.tally.not_approved += 1;
                    self.tally.sample_refusal = self.tally.sample_refusal.take().or(answer);
                }
            }
        }

        if pending.open > 0 {
            return Ok(CallProgress::Partial);
        }

        // The whole call is sent again. Its transfers keep their ids, so none of them is made twice.
        if pending.busy {
            pending.open = self.batch;
            pending.busy = false;
            self.tally.pushed_back += 1;
            return Ok(match &self.calls[tag] {
                Some(pending) => CallProgress::Busy(&pending.frame),
                None => CallProgress::Partial,
            });
        }

        let Some(pending) = self.calls[tag].take() else { return Ok(CallProgress::All) };
        if pending.all_approved {
            self.tally.approved_ids.push((pending.first_id, self.batch as u64));
            if pending.phase.count_call(&self.phase) {
                self.tally.approved += self.batch as u64;
                let nanoseconds = u64::try_from(pending.began.elapsed().as_nanos()).unwrap_or(u64::MAX);
                self.tally.calls.saturating_record(nanoseconds);
            }
        }
        self.spare = pending.frame;
        Ok(CallProgress::All)
    }
}

/// Progress of a call after an answer.
enum CallProgress<'a> {
    Partial,
    All,
    /// All transfers are answered, but some have to be sent again.
    Busy(&'a [u8]),
}

/// Reads replies from a socket.
#[derive(Default)]
struct Replies {
    buffer: Vec<u8>,
    taken: usize,
}

impl Replies {
    async fn fill(&mut self, from: &mut Stream) -> std::io::Result<()> {
        self.buffer.drain(..self.taken);
        self.taken = 0;
        self.buffer.reserve(1 << 18);
        match from.read_buf(&mut self.buffer).await? {
            0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    fn next(&mut self) -> std::io::Result<Option<Reply>> {
        let rest = &self.buffer[self.taken..];
        let Some((length, rest)) = rest.split_first_chunk::<4>() else { return Ok(None) };
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if length > REPLY_BYTES_MAX {
            return Err(std::io::Error::other("a reply that is too long"));
        }
        let Some(frame) = rest.get(..length) else { return Ok(None) };
        let reply = Reply::from_bytes(frame).map_err(std::io::Error::other)?;
        self.taken += 4 + length;
        Ok(Some(reply))
    }
}
