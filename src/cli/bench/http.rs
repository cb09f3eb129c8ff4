//! `paxbank bench http`: compares single payments over HTTP with the client port of the same node.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::RunBench;
use super::frames::IdSequence;
use super::load::{self, LoadPhase};
use super::report::{BenchReport, grouped};
use super::target::Target;
use super::workloads::WARM_UP;
use crate::cli::Failure;
use crate::ledger::Wait;
use crate::types::entropy::Entropy;

/// Default number of callers.
const CALLERS: usize = 50;

/// Number of measurements of each kind. They alternate, because the speed of the machine varies.
const TURNS: usize = 3;

/// Measures both ways with one payment in each call.
pub(super) async fn compare(bench: &RunBench, report: &mut BenchReport) -> Result<(), Failure> {
    let bank = bench.bank_with_http().await?;
    let (http, from, to) = (bank.http()?, bank.id(0), "u0");
    let target = Target::own(bank, 1)?;
    let callers = bench.connections.map_or(CALLERS, std::num::NonZeroUsize::get);
    let mut entropy = Entropy::from_os();
    let ids = IdSequence::new(&mut entropy);
    let body = format!("{{\"from\":\"{from}\",\"to\":\"{to}@{from}\",\"amount\":1}}");
    let request = format!(
        "POST /v1/transfers HTTP/1.1\r\nHost: {http}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut rates = [Vec::new(), Vec::new()];
    for turn in 0..2 * TURNS {
        let phase = Rc::new(Cell::new(LoadPhase::WarmUp));
        let began = if turn % 2 == 0 {
            let demand = target.homes[0].demand(bench, Wait::Local, (1, callers));
            let (address, ids, entropy) = (target.homes[0].address.clone(), ids.clone(), entropy.split());
            let (phase, mut entropy) = (phase.clone(), entropy);
            tokio::task::spawn_local(async move {
                Ok(load::run(&address, &demand, &ids, &mut entropy, &phase).await?.approved)
            })
        } else {
            let (http, request, phase) = (http.clone(), request.clone(), phase.clone());
            tokio::task::spawn_local(async move { call(&http, &request, callers, &phase).await })
        };
        sleep(WARM_UP).await;
        let since = Instant::now();
        phase.set(LoadPhase::Measured);
        sleep(bench.seconds()).await;
        phase.set(LoadPhase::Over);
        let during = since.elapsed();
        let paid = began.await.map_err(|error| Failure::usage(format!("the callers ended badly: {error}")))??;
        rates[turn % 2].push(rate(paid, during));
    }
    let [port, over_http] = rates.map(|mut rates| {
        rates.sort_unstable();
        rates[TURNS / 2]
    });
    #[expect(clippy::cast_precision_loss, reason = "a figure")]
    let ratio = over_http as f64 / port.max(1) as f64;
    report.add_result(
        &format!(
            "http      {:<7} 1×{callers}: {} transfers/s over HTTP, {} over the port for clients: {ratio:.2} of it",
            bench.store.name(),
            grouped(over_http),
            grouped(port)
        ),
        json!({
            "workload": "http", "store": bench.store.name(), "callers": callers, "http_per_second": over_http,
            "port_per_second": port, "ratio": ratio,
        }),
    );
    Ok(())
}

#[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a figure")]
fn rate(paid: u64, during: Duration) -> u64 {
    (paid as f64 / during.as_secs_f64()) as u64
}

/// Runs a number of callers with one connection each. Returns the number of measured payments.
async fn call(at: &str, request: &str, callers: usize, phase: &Rc<Cell<LoadPhase>>) -> Result<u64, Failure> {
    let mut tasks = Vec::new();
    for _ in 0..callers {
        let (at, request, phase) = (at.to_owned(), request.to_owned(), phase.clone());
        tasks.push(tokio::task::spawn_local(async move { pay(&at, request.as_bytes(), &phase).await }));
    }
    let mut paid = 0;
    for task in tasks {
        let result = task.await.map_err(|error| Failure::usage(format!("a caller ended badly: {error}")))?;
        paid += result.map_err(|error| Failure::usage(format!("{at} cannot be used: {error}")))?;
    }
    Ok(paid)
}

async fn pay(at: &str, request: &[u8], phase: &Cell<LoadPhase>) -> io::Result<u64> {
    let mut stream = TcpStream::connect(at).await?;
    stream.set_nodelay(true)?;
    let (mut answer, mut paid) = (Vec::new(), 0);
    while phase.get() != LoadPhase::Over {
        let began = phase.get();
        stream.write_all(request).await?;
        answer.clear();
        while !is_complete(&answer) {
            if stream.read_buf(&mut answer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        if !answer.starts_with(b"HTTP/1.1 200") {
            return Err(io::Error::other(String::from_utf8_lossy(&answer).into_owned()));
        }
        paid += u64::from(began == LoadPhase::Measured && phase.get() == LoadPhase::Measured);
    }
    Ok(paid)
}

/// Returns true if the answer has the length that its head states.
fn is_complete(answer: &[u8]) -> bool {
    let Some(end) = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n") else { return false };
    let head = String::from_utf8_lossy(&answer[..end]).to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.trim().parse::<usize>().ok());
    answer.len() >= end + 4 + length.unwrap_or(0)
}
