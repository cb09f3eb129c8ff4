//! `paxbank bench --beside-tigerbeetle PATH`: measures this bank and TigerBeetle alternately under the same load.

use std::cell::Cell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::frames::IdSequence;
use super::load::{self, LoadPhase};
use super::report::{BenchReport, grouped};
use super::target::Target;
use super::workloads::WARM_UP;
use super::{RunBench, Workload};
use crate::cli::CommandFailure;
use crate::ledger::Wait;
use crate::node::port::Port;
use crate::types::entropy::Entropy;

/// Pairs of transfers in each call, and callers. TigerBeetle accepts no larger calls than the last one.
const SIZES: [(usize, usize); 4] = [(1, 1), (1, 32), (100, 16), (8_189, 4)];

/// Number of measurements of each bank.
const TURNS: usize = 3;

/// Compares both banks for one workload, with calls of several sizes.
pub(super) async fn compare(
    bench: &RunBench,
    program: &Path,
    workload: Workload,
    report: &mut BenchReport,
) -> Result<(), CommandFailure> {
    let (replicas, wait) = match workload {
        Workload::Local => (1, Wait::Local),
        Workload::Settled => (3, Wait::Settled),
        other => {
            return Err(CommandFailure::usage(format!("{} has no counterpart; name local or settled", other.name())));
        }
    };

    let accounts = bench.accounts.get().max(2);
    let target = Target::own(bench.bank(replicas).await?, 1)?;
    let other = TigerBeetle::start(program, bench.directory.as_deref(), replicas, accounts).await?;

    let sizes = match (bench.batch, bench.connections) {
        (Some(batch), Some(callers)) => vec![(batch.get(), callers.get())],
        _ => SIZES.to_vec(),
    };
    for (batch, callers) in sizes {
        // Find the number of transfers for which TigerBeetle needs as long as this bank gets.
        let probed = other.rate(batch, callers, batch * callers * 20).await?;
        let transfers = usize::try_from(probed * bench.seconds().as_secs()).unwrap_or(usize::MAX);

        // The banks take turns, because the speed of the machine varies.
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..TURNS {
            rates[0].push(rate(bench, &target, wait, batch, callers).await?);
            rates[1].push(other.rate(batch, callers, transfers.max(batch * callers)).await?);
        }

        let [ours, theirs] = rates.map(|mut rates| {
            rates.sort_unstable();
            rates[TURNS / 2]
        });
        #[expect(clippy::cast_precision_loss, reason = "a figure")]
        let ratio = ours as f64 / theirs.max(1) as f64;
        let size = format!("{batch}×{callers}");
        report.add_result(
            &format!("{:<9} {size:>12} {:>12} {:>12} {ratio:>7.2}", workload.name(), grouped(ours), grouped(theirs)),
            json!({
                "workload": workload.name(), "replicas": replicas, "batch": batch, "callers": callers,
                "transfers_per_second": ours, "tigerbeetle_per_second": theirs, "ratio": ratio,
            }),
        );
    }
    Ok(())
}

/// Returns the transfers per second of this bank.
async fn rate(
    bench: &RunBench,
    target: &Target,
    wait: Wait,
    batch: usize,
    callers: usize,
) -> Result<u64, CommandFailure> {
    let mut entropy = Entropy::from_os();
    let phase = Rc::new(Cell::new(LoadPhase::WarmUp));
    let demand = target.homes[0].demand(bench, wait, batch, callers);
    let ids = IdSequence::new(&mut entropy);
    let address = target.homes[0].address.clone();
    let now = phase.clone();
    let calls = tokio::task::spawn_local(async move { load::run(&address, &demand, &ids, &mut entropy, &now).await });
    sleep(WARM_UP).await;
    let began = Instant::now();
    phase.set(LoadPhase::Measured);
    sleep(bench.seconds()).await;
    phase.set(LoadPhase::Over);
    let during = began.elapsed();
    let tally = calls.await.map_err(|error| CommandFailure::usage(format!("the callers ended badly: {error}")))??;
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a figure"
    )]
    Ok((tally.approved as f64 / during.as_secs_f64()) as u64)
}

/// Pause between two checks whether a command has ended.
const POLL: Duration = Duration::from_millis(5);

/// A process that is killed when this value is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // An error means that the process has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// TigerBeetle replicas that this process has started.
struct TigerBeetle {
    program: PathBuf,
    addresses: String,
    accounts: usize,
    _replicas: Vec<Process>,
    _ports: Vec<Port>,
    /// Must be the last field, so that the directory is deleted after all processes have ended.
    directory: TempDir,
}

impl TigerBeetle {
    async fn start(
        program: &Path,
        parent: Option<&Path>,
        replicas: usize,
        accounts: usize,
    ) -> Result<Self, CommandFailure> {
        let cannot = |error: io::Error| CommandFailure::usage(format!("TigerBeetle cannot be started: {error}"));
        let place = parent.map_or_else(std::env::temp_dir, Path::to_owned);
        let directory = tempfile::Builder::new().prefix("paxbank-bench-").tempdir_in(place).map_err(cannot)?;
        let ports: Vec<_> = (0..replicas).map(|_| Port::reserve()).collect::<Result<_, _>>().map_err(cannot)?;
        let addresses: Vec<_> = ports.iter().map(|port| port.address().to_string()).collect();
        let addresses = addresses.join(",");
        let mut running = Vec::new();
        for replica in 0..replicas {
            let file = directory.path().join(format!("{replica}.tigerbeetle"));
            let mut format = Command::new(program);
            format.args(["format", "--cluster=0", &format!("--replica={replica}")]);
            run_to_end(format.arg(format!("--replica-count={replicas}")).arg(&file), directory.path()).await?;
            let mut start = Command::new(program);
            start.args(["start", &format!("--addresses={addresses}")]).arg(&file);
            start.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            running.push(Process(start.spawn().map_err(cannot)?));
        }
        Ok(Self { program: program.to_owned(), addresses, accounts, _replicas: running, _ports: ports, directory })
    }

    /// Returns the transfers per second in TigerBeetle's own benchmark.
    async fn rate(&self, batch: usize, callers: usize, transfers: usize) -> Result<u64, CommandFailure> {
        let mut benchmark = Command::new(&self.program);
        benchmark.args(["benchmark", "--query-count=0", &format!("--addresses={}", self.addresses)]);
        benchmark.arg(format!("--account-count={}", self.accounts));
        benchmark.arg(format!("--transfer-count={transfers}"));
        benchmark.arg(format!("--transfer-batch-count={batch}"));
        let output = run_to_end(benchmark.arg(format!("--clients={callers}")), self.directory.path()).await?;
        let rate =
            output.lines().find_map(|line| line.strip_prefix("load accepted = ")?.split(' ').next()?.parse().ok());
        rate.ok_or_else(|| CommandFailure::usage(format!("TigerBeetle's benchmark does not say its rate: {output}")))
    }
}

/// Runs a command of TigerBeetle, and returns its output.
async fn run_to_end(command: &mut Command, directory: &Path) -> Result<String, CommandFailure> {
    let cannot = |error: io::Error| CommandFailure::usage(format!("TigerBeetle cannot be run: {error}"));
    let printed = directory.join("printed");
    let file = File::create(&printed).map_err(cannot)?;
    command.stdin(Stdio::null()).stdout(file.try_clone().map_err(cannot)?).stderr(file);
    let mut process = Process(command.spawn().map_err(cannot)?);
    let status = loop {
        match process.0.try_wait().map_err(cannot)? {
            Some(status) => break status,
            None => sleep(POLL).await,
        }
    };
    let output = fs::read_to_string(&printed).map_err(cannot)?;
    match status.success() {
        true => Ok(output),
        false => {
            Err(CommandFailure::usage(format!("TigerBeetle failed: {}", output.lines().last().unwrap_or_default())))
        }
    }
}
