//! A TCP proxy between two nodes, which can delay and interrupt their connection.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio::try_join;

use crate::actors::shared::accept::{LogLimiter, accept};
use crate::actors::shared::task::Task;

/// Forwards connections from one node to another.
pub(crate) struct TcpProxy {
    at: SocketAddr,
    cut: watch::Sender<bool>,
    _task: Task,
}

impl TcpProxy {
    /// Forwards connections at `listener` to `other`. All data is delayed by `delay`.
    pub(crate) fn new(listener: TcpListener, other: SocketAddr, delay: Duration) -> io::Result<Self> {
        let (cut, is_cut) = watch::channel(false);
        Ok(Self {
            at: listener.local_addr()?,
            cut,
            _task: Task::spawn(accept_connections(listener, (other, delay), is_cut)),
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.at
    }

    pub(super) fn is_cut(&self) -> bool {
        *self.cut.borrow()
    }

    /// Returns true if a connection is open.
    pub(super) fn is_in_use(&self) -> bool {
        // The listener's task has one receiver, and each connection has another.
        self.cut.receiver_count() > 1
    }

    /// Closes all connections and rejects new ones, or accepts them again.
    pub(crate) fn cut(&self, cut: bool) {
        self.cut.send_replace(cut);
    }
}

async fn accept_connections(listener: TcpListener, other: (SocketAddr, Duration), cut: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    let mut lines = LogLimiter::default();
    loop {
        let (from, _) = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = accept(&listener, "peer", &mut lines) => accepted,
        };
        let mut cut = cut.clone();
        connections.spawn_local(async move {
            tokio::select! {
                biased;
                _ = cut.wait_for(|cut| *cut) => {}
                _ = forward(from, other) => {}
            }
        });
    }
}

async fn forward(mut from: TcpStream, (other, delay): (SocketAddr, Duration)) -> io::Result<()> {
    let mut to = TcpStream::connect(other).await?;
    // Messages must not wait for each other.
    from.set_nodelay(true)?;
    to.set_nodelay(true)?;
    if delay.is_zero() {
        return copy_bidirectional(&mut from, &mut to).await.map(|_| ());
    }
    let (from_read, from_write) = from.split();
    let (to_read, to_write) = to.split();
    try_join!(copy_delayed(from_read, to_write, delay), copy_delayed(to_read, from_write, delay)).map(|_| ())
}

/// Limit of delayed pieces of data in each direction.
const PIECES_MAX: usize = 1_024;

/// Forwards data with a delay.
async fn copy_delayed(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) -> io::Result<()> {
    let (sent, mut arriving) = mpsc::channel::<(Instant, Vec<u8>)>(PIECES_MAX);
    let read = async move {
        loop {
            let mut piece = Vec::with_capacity(64 << 10);
            if from.read_buf(&mut piece).await? == 0 || sent.send((Instant::now() + delay, piece)).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async {
        while let Some((at, piece)) = arriving.recv().await {
            sleep_until(at).await;
            to.write_all(&piece).await?;
        }
        to.shutdown().await
    };
    try_join!(read, write).map(|_| ())
}
