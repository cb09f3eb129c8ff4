//! `paxbank bench http`: compares single payments over HTTP with the client port of the same node.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::RunBench;
use super::frames::IdSequence;
use super::load::{self, LoadPhase};
use super::report::{BenchReport, grouped};
use super::target::Target;
use super::workloads::WARM_UP;
use crate::cli::CommandFailure;
use crate::ledger::Wait;
use crate::types::entropy::Entropy;

/// Default number of callers.
const CALLERS: usize = 50;

/// Number of measurements of each kind. They alternate, because the speed of the machine varies.
const TURNS: usize = 3;

/// Measures both ways with one payment in each call.
pub(super) async fn compare(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let bank = bench.bank_with_http().await?;
    let target = Target::own(bank, 1)?;
    let callers = bench.connections.map_or(CALLERS, std::num::NonZeroUsize::get);
    let mut entropy = Entropy::from_os();
    let ids = IdSequence::new(&mut entropy);

    let mut rates = [Vec::new(), Vec::new()];
    for turn in 0..2 * TURNS {
        let phase = Rc::new(Cell::new(LoadPhase::WarmUp));
        let mut spec = target.homes[0].demand(bench, Wait::Local, 1, callers);
        // Even turns use the client port, odd turns HTTP.
        if turn % 2 == 0 {
            spec.http = None;
        }
        let callers_task = tokio::task::spawn_local({
            let address = target.homes[0].address.clone();
            let ids = ids.clone();
            let phase = phase.clone();
            let mut entropy = entropy.split();
            async move { load::run(&address, &spec, &ids, &mut entropy, &phase).await.map(|tally| tally.approved) }
        });

        sleep(WARM_UP).await;
        let since = Instant::now();
        phase.set(LoadPhase::Measured);
        sleep(bench.seconds()).await;
        phase.set(LoadPhase::Over);
        let during = since.elapsed();

        let paid = callers_task
            .await
            .map_err(|error| CommandFailure::usage(format!("the callers ended badly: {error}")))??;
        rates[turn % 2].push(rate(paid, during));
    }

    // Medians are compared, so that one disturbed turn does not decide the result.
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
