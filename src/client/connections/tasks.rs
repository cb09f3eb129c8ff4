//! The two tasks of a connection: one writes the calls, and one reads the replies. An error of either fails all calls.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::calls::Calls;
use super::connection::REPLY_LIMITS;
use super::test_clock::TestClock;
use super::units::KnownUnits;
use crate::client::error::NodeError;
use crate::wire::client::Reply;
use crate::wire::frame::{FrameError, read_frame};
use crate::wire::offload::offload;
use crate::wire::socket::{ReadHalf, WriteHalf};

/// Size of a reply that takes about as long to decode as one item of other work.
const BYTES_PER_ITEM: usize = 256;

/// Time after which a node that accepts no bytes counts as broken.
const WRITE_MAX: Duration = Duration::from_secs(10);

pub(super) async fn write(mut to: WriteHalf, mut frames: mpsc::Receiver<Vec<u8>>, calls: Arc<Calls>) {
    let node = calls.node();
    while let Some(frame) = frames.recv().await {
        let why = match timeout(WRITE_MAX, write_and_flush(&mut to, &frame)).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("it accepted no data for {WRITE_MAX:?}"),
        };
        calls.fail(Arc::new(NodeError::Broken { node, why }));
        return;
    }
}

async fn write_and_flush(to: &mut WriteHalf, frame: &[u8]) -> io::Result<()> {
    to.write_all(frame).await?;
    to.flush().await
}

pub(super) async fn read(
    mut from: BufReader<ReadHalf>,
    calls: Arc<Calls>,
    units: Arc<KnownUnits>,
    test_clock: Arc<TestClock>,
    writer: AbortHandle,
) {
    let node = calls.node();
    let why = loop {
        match read_reply(&mut from).await {
            Ok(Reply { tag, told, further_units, clock_offset_ms, .. }) => {
                test_clock.learn(clock_offset_ms);
                units.learn_further(further_units);
                if let Err(why) = calls.deliver(tag, told) {
                    break NodeError::Garbled { node, why };
                }
            }
            Err(error @ (FrameError::Malformed(_) | FrameError::TooLong { .. })) => {
                break NodeError::Garbled { node, why: error.to_string() };
            }
            Err(FrameError::Io(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                break NodeError::Broken { node, why: "it was closed in the middle of an answer".to_owned() };
            }
            Err(error) => break NodeError::Broken { node, why: error.to_string() },
        }
    };
    calls.fail(Arc::new(why));
    writer.abort();
}

async fn read_reply(from: &mut BufReader<ReadHalf>) -> Result<Reply, FrameError> {
    let frame = read_frame(from, &REPLY_LIMITS).await?;
    Ok(offload(frame.len() / BYTES_PER_ITEM, move || Reply::from_bytes(&frame)).await?)
}
