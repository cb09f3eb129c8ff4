//! Measures `paxbank run` on a file of funded payments at three sites, with and without the order of the file.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use tokio::process::Command;
use tokio::time::Instant;

use super::bank::LocalBank;
use super::report::{BenchReport, grouped};
use super::{RunBench, Workload};
use crate::cli::CommandFailure;
use crate::types::entropy::Entropy;

/// The window to compare with, which gives up the order.
const WINDOW: usize = 1_000;

#[allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "figures for people"
)]
pub(super) async fn compare(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    if bench.tls {
        return Err(CommandFailure::usage("file does not work with --tls"));
    }
    let rows = bench.transfers.get();
    let in_order = rows as f64 / seconds_to_run(bench, 1).await?;
    let unordered = rows as f64 / seconds_to_run(bench, WINDOW).await?;
    let ratio = in_order / unordered;
    let text = format!(
        "file      {} rows: {} a second in order, and {} with --window {WINDOW}; ratio {ratio:.2}",
        grouped(rows as u64),
        grouped(in_order as u64),
        grouped(unordered as u64),
    );
    let json = json!({
        "workload": "file", "transfers": rows, "transfers_per_second": in_order,
        "unordered_transfers_per_second": unordered, "ratio_to_unordered": ratio,
    });
    report.add_result(&text, json);
    Ok(())
}

/// Runs the file against a new bank, and returns the time of the whole command.
async fn seconds_to_run(bench: &RunBench, window: usize) -> Result<f64, CommandFailure> {
    let failed = |error: io::Error| CommandFailure::usage(format!("the file cannot be run: {error}"));
    let bank = bench.bank_of_three(Workload::File).await?;
    let file = bank.path().join("payments.csv");
    write_payments(&file, &bank, bench.transfers.get()).map_err(failed)?;
    let mut run = Command::new(std::env::current_exe().map_err(failed)?);
    run.arg("run").arg(&file).args(["--no-reference", "--window", &window.to_string(), "--nodes", bank.address(0)]);
    // The environment may name another bank, an identity or a till.
    run.env_clear().envs(std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"PAXBANK_")));
    let began = Instant::now();
    let status = run.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).status().await.map_err(failed)?;
    match status.success() {
        true => Ok(began.elapsed().as_secs_f64()),
        false => Err(CommandFailure::usage(format!("paxbank run ended with {status}"))),
    }
}

/// Writes payments of 1 between random accounts of all sites. The rows are the same in each call.
fn write_payments(file: &Path, bank: &LocalBank, rows: usize) -> io::Result<()> {
    let accounts: Vec<_> = (0..bank.len()).flat_map(|index| bank.accounts_at(index)).collect();
    let mut entropy = Entropy::from_seed(1);
    let mut below = |bound: usize| usize::try_from(entropy.number() % bound as u64).unwrap_or_default();
    let mut file = BufWriter::new(File::create(file)?);
    for _ in 0..rows {
        let from = below(accounts.len());
        let to = (from + 1 + below(accounts.len() - 1)) % accounts.len();
        writeln!(file, "{},{},1", accounts[from], accounts[to])?;
    }
    file.flush()
}
