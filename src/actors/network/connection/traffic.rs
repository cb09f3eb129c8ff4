//! Reads and writes the frames of a connection whose nodes have greeted each other.

use std::io;
use std::time::Duration;

use actix::{Addr, Recipient};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tracing::error;

use super::repeats::{Repeats, Sending};
use super::{Ended, REASON_MAX};
use crate::actors::liaison::IncomingShop;
use crate::actors::message::Incoming;
use crate::actors::network::frames::Frame;
use crate::actors::network::{NetworkTiming, Noticed, PEER_FRAME_BYTES_MAX, Queued, TcpNetwork};
use crate::actors::shared::distance::Arriving;
use crate::actors::shared::links::LinkPort;
use crate::paxos::{Message, Refused};
use crate::types::NodeId;
use crate::types::text::brief;
use crate::wire::FrameError;
use crate::wire::frame::{LENGTH_BYTES, frame_of, read_frame_in_chunks};
use crate::wire::socket::{ReadHalf, WriteHalf};

/// The interval at which the link is informed that a long message is still arriving.
const ARRIVING_INTERVAL: Duration = Duration::from_millis(200);

/// Passes the peer's messages to its link until the connection ends. While a long frame arrives, the link gets notices,
/// so that the peer does not count as silent.
pub(super) async fn receive(
    mut from: BufReader<ReadHalf>,
    peer: NodeId,
    port: &LinkPort,
    shop_port: Option<Recipient<IncomingShop>>,
    network: &Addr<TcpNetwork>,
    timing: &NetworkTiming,
) -> Ended {
    let mut last_notice = Instant::now();
    let mut on_partial_frame = || {
        if last_notice.elapsed() >= ARRIVING_INTERVAL {
            last_notice = Instant::now();
            drop(port.arriving.try_send(Arriving(peer)));
        }
    };

    let mut repeats = Repeats::default();
    loop {
        let received = read_frame_in_chunks(&mut from, &timing.message_limits(), &mut on_partial_frame).await;
        let frames = match received.and_then(|bytes| Ok(repeats.expand(&bytes)?)) {
            Ok(frames) => frames,
            Err(error) => return error.into(),
        };

        for frame in frames.into_iter().flatten() {
            // If the receiver is busy, this waits, and so the peer is slowed down.
            let delivered = match (frame, &shop_port) {
                (Frame::Paxos(Message::Refused(Refused { reason })), _) => {
                    return Ended::RefusedByPeer(brief(&reason, REASON_MAX));
                }
                (Frame::Paxos(message), _) => port.incoming.send(Incoming(message)).await,
                (Frame::Shop(message), Some(port)) => port.send(IncomingShop::Message(message)).await,
                (Frame::Shop(_), None) => Ok(()),
                (Frame::Notice(notice), _) => network.send(Noticed(peer, notice)).await,
            };
            if delivered.is_err() {
                return Ended::Stopping;
            }
        }
    }
}

/// Writes the queued messages until a write fails, or until the network drops the queue for a newer connection.
pub(super) async fn transmit(
    mut to: WriteHalf,
    mut waiting: mpsc::Receiver<Queued>,
    saves_traffic: bool,
    timing: &NetworkTiming,
) -> Ended {
    let mut repeats = saves_traffic.then(Repeats::default);
    while let Some(queued) = waiting.recv().await {
        let mut bytes = match repeats.as_mut().map_or(Sending::Whole, |repeats| repeats.shorten(&queued.frame)) {
            Sending::Whole => encode(&queued.frame),
            Sending::EmptyFrame => vec![0; LENGTH_BYTES],
            Sending::Nothing => Vec::new(),
        };
        bytes.splice(..0, queued.earlier.iter().flat_map(encode));
        if let Err(ended) = write_frame(&mut to, &bytes, timing.frame).await {
            return ended;
        }
    }
    Ended::Replaced
}

/// Returns the bytes of a frame, or none if the peer would close the connection because of its size.
fn encode(frame: &Frame) -> Vec<u8> {
    let bytes = frame_of(frame);
    if bytes.len() > PEER_FRAME_BYTES_MAX {
        error!(bytes = bytes.len(), "a message was not sent, because it exceeds the size limit for peers");
        return Vec::new();
    }
    bytes
}

/// Writes a frame. `within` limits each step and not the whole frame, so that a slow connection can finish it.
pub(super) async fn write_frame(to: &mut WriteHalf, mut rest: &[u8], within: Duration) -> Result<(), Ended> {
    while !rest.is_empty() {
        let taken = timeout(within, to.write(rest)).await.map_err(|_| Ended::Stalled)?.map_err(FrameError::Io)?;
        if taken == 0 {
            return Err(FrameError::Io(io::ErrorKind::WriteZero.into()).into());
        }
        rest = &rest[taken..];
    }
    timeout(within, to.flush()).await.map_err(|_| Ended::Stalled)?.map_err(FrameError::Io)?;
    Ok(())
}
