//! Callers that send payments over HTTP, each on a connection of its own.
//!
//! They parse no JSON, because they share the machine with the nodes.

use std::cell::{Cell, RefCell};
use std::io::{self, Write as _};

use futures_util::future::try_join_all;
use memchr::memmem;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

use super::frames::{Frames, IdSequence, LoadSpec};
use super::load::{LoadPhase, Stream, Tally, connect, unreachable};
use crate::cli::CommandFailure;
use crate::ledger::Wait;
use crate::types::entropy::Entropy;
use crate::types::text::brief;
use crate::wire::access::Identity;

/// Like [`super::load::run`]. Fails unless all payments are approved.
pub(super) async fn run(
    address: &str,
    load: &LoadSpec,
    ids: &IdSequence,
    entropy: &mut Entropy,
    phase: &Cell<LoadPhase>,
) -> Result<Tally, CommandFailure> {
    let tally = RefCell::new(Tally::new());
    let caller = |_| call(address, load, Frames::new(load, ids.clone(), entropy.split()), phase, &tally);
    try_join_all((0..load.callers).map(caller)).await.map_err(|error| unreachable(address, &error))?;
    Ok(tally.into_inner())
}

/// Sends one request after the other, until the load is over.
async fn call(
    address: &str,
    load: &LoadSpec,
    mut payments: Frames,
    phase: &Cell<LoadPhase>,
    tally: &RefCell<Tally>,
) -> io::Result<()> {
    let mut stream = connect(address, load.identity.as_ref()).await?;

    // The heads of all requests differ only in Content-Length, so the rest is formatted once.
    let route = if load.batch == 1 { "transfers" } else { "batches" };
    let query = if load.wait == Wait::Settled { "?wait=settled" } else { "" };
    let mut head = format!("POST /v1/{route}{query} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n");
    if let Some(token) = load.identity.as_ref().and_then(Identity::token) {
        head += &format!("Authorization: Bearer {token}\r\n");
    }

    let mut body = Vec::new();
    let mut bytes = Vec::with_capacity(1 << 16);
    while phase.get() != LoadPhase::Over && load.calls_left.get() > 0 {
        load.calls_left.set(load.calls_left.get() - 1);
        append_body(&mut payments, load.batch, &mut body);
        bytes.clear();
        write!(bytes, "{head}Content-Length: {}\r\n\r\n", body.len())?;
        bytes.append(&mut body);

        let began = Instant::now();
        let first_phase = phase.get();
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        read_response(&mut stream, &mut bytes).await?;
        if !are_done(&bytes, load) {
            return Err(io::Error::other(format!(
                "not all are approved: {}",
                brief(&String::from_utf8_lossy(&bytes), 800)
            )));
        }

        if first_phase.count_call(phase) {
            let mut tally = tally.borrow_mut();
            tally.approved += load.batch as u64;
            tally.calls.saturating_record(u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX));
        }
    }
    Ok(())
}

fn append_body(payments: &mut Frames, count: usize, body: &mut Vec<u8>) {
    if count == 1 {
        return payments.append_json(body);
    }
    for index in 0..count {
        body.extend_from_slice(if index == 0 { br#"{"transfers":["# } else { b"," });
        payments.append_json(body);
    }
    body.extend_from_slice(b"]}");
}

pub(super) async fn read_response(stream: &mut Stream, bytes: &mut Vec<u8>) -> io::Result<()> {
    bytes.clear();
    while length_of(bytes).is_none_or(|length| bytes.len() < length) {
        if stream.read_buf(bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

/// Returns the length of a response, once its head is complete.
fn length_of(response: &[u8]) -> Option<usize> {
    let head = &response[..memmem::find(response, b"\r\n\r\n")? + 4];
    let stated = |line: &str| line.strip_prefix("content-length: ")?.parse().ok();
    Some(head.len() + String::from_utf8_lossy(head).lines().find_map(stated).unwrap_or(0))
}

/// Returns true if all payments are approved, and settled if the load waits for that. Any other has a reason.
fn are_done(response: &[u8], load: &LoadSpec) -> bool {
    memmem::find_iter(response, br#""reason":null"#).count() == load.batch
}
