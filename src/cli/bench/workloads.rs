//! The workloads. Each one starts a new bank, measures it, and adds a line to the report.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::accounts::LoadAccounts;
use super::bank::{BankSettings, LocalBank};
use super::floors::Floors;
use super::frames::IdSequence;
use super::load::{self, LoadPhase, Tally};
use super::report::{BenchReport, Measured, grouped, micros, time};
use super::target::{Target, TargetHome};
use super::usage::{Usage, own_cpu};
use super::{RunBench, Workload, verify};
use crate::cli::{CommandFailure, remark};
use crate::ledger::Wait;
use crate::types::entropy::Entropy;
use crate::wire::client::{DESCRIBED_MAX, State};

/// Time for which calls run before they are measured.
pub(super) const WARM_UP: Duration = Duration::from_secs(1);

/// Longest time by which a measurement is extended until its first call is answered.
const FIRST_ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// Typical length of a transfer in a log. Determines the size of the appends in [`Floors`].
pub(super) const ENTRY_BYTES: usize = 40;

/// Limit of transfers in a call, and number of callers, for workloads that only need many transfers.
const BULK: (usize, usize) = (4_096, 4);

impl RunBench {
    async fn target(&self, processes: usize) -> Result<Target, CommandFailure> {
        match &self.nodes {
            Some(nodes) => Target::of_nodes(nodes, self.known.identity()?).await,
            None => {
                let bank = self.bank(processes).await?;
                let homes = if self.everywhere { bank.len() } else { 1 };
                Target::own(bank, homes)
            }
        }
    }

    /// Returns the number of calls, and of transfers in each, for one of `stages` portions of the wanted transfers. The
    /// result can be a few more transfers.
    fn calls_to_fill(&self, stages: usize) -> (usize, usize) {
        let wanted = self.transfers.get().div_ceil(stages);
        let calls = wanted.div_ceil(if self.references { DESCRIBED_MAX } else { BULK.0 });
        let batch = wanted.div_ceil(calls);
        if calls * batch > wanted {
            remark(format_args!("{} transfers are made, {calls} calls of {batch} each", calls * batch));
        }
        (calls, batch)
    }

    pub(super) async fn bank(&self, processes: usize) -> Result<LocalBank, CommandFailure> {
        let processes = self.processes.unwrap_or(processes);
        LocalBank::start(self.bank_settings(processes)).await
    }

    pub(super) fn bank_settings(&self, processes: usize) -> BankSettings<'_> {
        BankSettings {
            processes,
            accounts: LoadAccounts { count: self.accounts.get().max(2), have_uuids: self.uuids, gifts: 0 },
            store: self.store,
            parent: self.directory.as_deref(),
            is_secured: self.tls,
            serves_http: self.http,
            round_trip: Duration::ZERO,
            advance: None,
            advances_to_calls: false,
        }
    }

    /// Starts a bank whose first node serves HTTP. It has one node by default.
    #[cfg(feature = "http")]
    pub(super) async fn bank_with_http(&self) -> Result<LocalBank, CommandFailure> {
        let processes = self.processes.unwrap_or(1);
        match self.tls || self.nodes.is_some() {
            true => Err(CommandFailure::usage(
                "http starts a node of its own, without certificates; leave out --nodes and --tls",
            )),
            false => LocalBank::start(BankSettings { serves_http: true, ..self.bank_settings(processes) }).await,
        }
    }

    async fn bank_of_one(&self, workload: Workload) -> Result<LocalBank, CommandFailure> {
        match self.nodes {
            None => self.bank(1).await,
            Some(_) => {
                Err(CommandFailure::usage(format!("{} starts a node of its own; leave out --nodes", workload.name())))
            }
        }
    }

    pub(super) async fn bank_of_three(&self, workload: Workload) -> Result<LocalBank, CommandFailure> {
        match self.processes {
            Some(1) => Err(CommandFailure::usage(format!("{} needs --processes 3", workload.name()))),
            _ if self.nodes.is_some() => {
                Err(CommandFailure::usage(format!("{} starts nodes of its own; leave out --nodes", workload.name())))
            }
            _ => self.bank(3).await,
        }
    }
}

/// Measures many callers at the first home, or at each home.
pub(super) async fn load(bench: &RunBench, workload: Workload, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let (processes, wait, round_trips) = match workload {
        Workload::Settled => (3, Wait::Settled, 2),
        _ => (1, Wait::Local, 1),
    };

    for (batch, callers) in bench.sizes(workload) {
        let mut target = bench.target(processes).await?;
        let homes = target.homes.len();
        let bytes = batch * callers * homes * ENTRY_BYTES;
        let floors = Floors::measure(&target.directory(), bytes, bytes).await?;

        let running = Callers::start(bench, &target, wait, (batch, callers));
        let (nodes, own_cpu, during) = running.measure(&target, async { sleep(bench.seconds()).await }).await;
        // The nodes are killed before the callers stop, so that the crash hits calls in progress.
        if bench.kill
            && let Some(bank) = &mut target.bank
        {
            for index in 0..bank.len() {
                bank.kill(index);
            }
        }
        let (mut tally, beside) = running.stop().await?;

        report.load(&Measured {
            workload: workload.name(),
            store: if target.bank.is_some() { bench.store.name() } else { "theirs" },
            processes: target.nodes,
            is_over_http: bench.http,
            has_references: bench.references,
            batch,
            callers,
            homes,
            transfers: tally.approved,
            during,
            calls: &tally.calls,
            nodes,
            own_cpu,
            pushed_back: tally.pushed_back,
            floors,
            floor: floors.round_trip * round_trips + floors.sync,
        });
        if let Some(beside) = beside {
            report.beside(workload.name(), &beside.calls, during);
            tally.add(beside);
        }

        if bench.verify
            && let Some(bank) = &mut target.bank
        {
            verify::verify(bank, &tally, bench.kill, report).await?;
        }
    }
    Ok(())
}

/// Extends a measurement until its first answer. On a slow machine, a call can take longer than the whole measurement.
pub(super) async fn extend_while(lacks_an_answer: impl Fn() -> bool) {
    let began = Instant::now();
    while lacks_an_answer() && began.elapsed() < FIRST_ANSWER_WITHIN {
        sleep(Duration::from_millis(10)).await;
    }
}

/// The running callers of a load.
pub(super) struct Callers {
    /// The phase of each task below, in their order.
    phases: Vec<Rc<Cell<LoadPhase>>>,
    of_homes: Vec<JoinHandle<Result<Tally, CommandFailure>>>,
    /// The single caller of `--beside`.
    beside: Option<JoinHandle<Result<Tally, CommandFailure>>>,
}

impl Callers {
    /// Starts the callers of each home. `size` is the number of transfers in a call, and the number of callers.
    pub(super) fn start(bench: &RunBench, target: &Target, wait: Wait, size: (usize, usize)) -> Self {
        let (batch, callers) = size;
        let mut entropy = Entropy::from_os();
        let mut phases = Vec::new();
        let ids = IdSequence::new(&mut entropy);
        let mut call = |home: &TargetHome, wait, batch, callers| {
            let demand = home.demand(bench, wait, batch, callers);
            let address = home.address.clone();
            let ids = ids.clone();
            let phase = Rc::new(Cell::new(LoadPhase::WarmUp));
            phases.push(phase.clone());
            let mut entropy = entropy.split();
            tokio::task::spawn_local(async move { load::run(&address, &demand, &ids, &mut entropy, &phase).await })
        };
        let of_homes = target.homes.iter().map(|home| call(home, wait, batch, callers)).collect();
        let beside = bench.beside.then(|| call(&target.homes[0], Wait::Local, 1, 1));
        Self { phases, of_homes, beside }
    }

    fn set_phase(&self, next: LoadPhase) {
        for phase in &self.phases {
            phase.set(next);
        }
    }

    /// Returns true if a running task has measured no call yet.
    fn lacks_an_answer(&self) -> bool {
        let tasks = self.of_homes.iter().chain(&self.beside);
        tasks.zip(&self.phases).any(|(task, phase)| !task.is_finished() && phase.get() == LoadPhase::Measured)
    }

    /// Warms up, and measures while `work` runs. Returns the usage of the nodes, the CPU time of the callers, and the
    /// measured time.
    pub(super) async fn measure(&self, target: &Target, work: impl Future<Output = ()>) -> (Usage, Duration, Duration) {
        sleep(WARM_UP).await;
        let processes = target.processes();
        let before = Usage::of(&processes).with_writes(&target.client).await;
        let own = own_cpu();
        let began = Instant::now();
        self.set_phase(LoadPhase::Measured);
        work.await;
        extend_while(|| self.lacks_an_answer()).await;
        let nodes = Usage::of(&processes);
        let own = own_cpu() - own;
        let during = began.elapsed();
        (nodes.with_writes(&target.client).await.since(&before), own, during)
    }

    /// Ends the calls. Returns the results of all homes, and those of the caller beside them.
    pub(super) async fn stop(self) -> Result<(Tally, Option<Tally>), CommandFailure> {
        self.set_phase(LoadPhase::Over);
        let mut tally = Tally::new();
        for calls in self.of_homes {
            tally.add(join_callers(calls).await?);
        }
        match self.beside {
            Some(beside) => Ok((tally, Some(join_callers(beside).await?))),
            None => Ok((tally, None)),
        }
    }
}

/// Waits until callers have ended, and returns their results.
async fn join_callers(calls: JoinHandle<Result<Tally, CommandFailure>>) -> Result<Tally, CommandFailure> {
    let tally = calls.await.map_err(|error| CommandFailure::usage(format!("the callers ended badly: {error}")))??;
    check(&tally)?;
    Ok(tally)
}

fn check(tally: &Tally) -> Result<(), CommandFailure> {
    match &tally.sample_refusal {
        Some(answer) => {
            let count = tally.not_approved;
            Err(CommandFailure::usage(format!("{count} transfers were not approved, one of them: {answer:?}")))
        }
        None if tally.approved == 0 => Err(CommandFailure::usage("no call was answered in the time measured")),
        None => Ok(()),
    }
}

/// Sends a number of calls to the first home, and waits until all transfers are settled.
async fn fill(bench: &RunBench, bank: &LocalBank, (calls, batch): (usize, usize)) -> Result<Tally, CommandFailure> {
    let mut entropy = Entropy::from_os();
    let phase = Rc::new(Cell::new(LoadPhase::Measured));
    let ids = IdSequence::new(&mut entropy);
    let demand = TargetHome::of(bank, 0).demand(bench, Wait::Settled, batch, BULK.1);
    demand.calls_left.set(calls as u64);
    let tally = load::run(bank.address(0), &demand, &ids, &mut entropy, &phase).await?;
    check(&tally)?;
    Ok(tally)
}

/// Measures the start of a node with a long history.
pub(super) async fn restart(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let mut bank = bench.bank_of_one(Workload::Restart).await?;
    let tally = fill(bench, &bank, bench.calls_to_fill(1)).await?;
    let redis = bank.redis_memory();
    bank.stop(0).await?;
    let disk = directory_bytes(bank.path());

    let began = Instant::now();
    bank.launch(0)?;
    bank.until(0, |status| status.state == State::Ready).await?;
    let took = began.elapsed();
    let transfers = tally.approved;

    // The index has its own table of all accounts.
    bank.until_indexed(0).await?;
    let indexed = began.elapsed();

    let memory = Usage::of(&bank.processes()).memory_bytes;
    report.add_result(
        &format!(
            "restart   {:<7} ready {} after its start (its index {}), with {} transfers behind it; {} MB of memory{}, {} MB of disk",
            bench.store.name(),
            time(took),
            time(indexed),
            grouped(transfers),
            memory >> 20,
            redis_memory_text(redis),
            disk >> 20
        ),
        json!({
            "workload": "restart", "store": bench.store.name(), "transfers": transfers, "ready_us": micros(took),
            "indexed_us": micros(indexed),
            "memory_bytes": memory, "redis_bytes": redis, "disk_bytes": disk,
        }),
    );

    if bench.verify {
        verify::verify(&mut bank, &tally, false, report).await?;
    }
    Ok(())
}

/// Measures how fast one of three nodes catches up after many transfers.
pub(super) async fn catch_up(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let mut bank = bench.bank_of_three(Workload::CatchUp).await?;
    bank.stop(2).await?;
    let tally = fill(bench, &bank, bench.calls_to_fill(1)).await?;
    let Some(ahead) = bank.status(0).await else { return Err(CommandFailure::usage("a node does not answer")) };

    bank.launch(2)?;
    // The node can only catch up when it is connected to a peer.
    bank.until(2, |status| !status.peers_up.is_empty()).await?;
    let began = Instant::now();
    bank.until(2, |status| status.height >= ahead.height).await?;
    let took = began.elapsed();

    let transfers = tally.approved;
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a figure")]
    let rate = (transfers as f64 / took.as_secs_f64()) as u64;
    report.add_result(
        &format!(
            "catch-up  {:<7} {} transfers in {} blocks, in {}: {} transfers/s",
            bench.store.name(),
            grouped(transfers),
            ahead.height,
            time(took),
            grouped(rate)
        ),
        json!({
            "workload": "catch-up", "store": bench.store.name(), "transfers": transfers, "blocks": ahead.height,
            "seconds": took.as_secs_f64(), "transfers_per_second": rate,
        }),
    );

    if bench.verify {
        verify::verify(&mut bank, &tally, false, report).await?;
    }
    Ok(())
}

/// Number of stages in which `growth` makes its transfers.
const STAGES: usize = 10;

/// Measures whether transfers become more expensive while the history grows.
#[allow(clippy::cast_precision_loss, reason = "figures for people")]
pub(super) async fn growth(bench: &RunBench, report: &mut BenchReport) -> Result<(), CommandFailure> {
    let mut bank = bench.bank_of_one(Workload::Growth).await?;
    let mut all = Tally::new();
    let mut cpu = Vec::new();

    let calls = bench.calls_to_fill(STAGES);
    for _ in 0..STAGES {
        let before = Usage::of(&bank.processes());
        let tally = fill(bench, &bank, calls).await?;
        let used = Usage::of(&bank.processes()).since(&before).cpu;
        cpu.push(used.as_secs_f64() * 1e6 / tally.approved as f64);
        all.add(tally);
    }

    let memory = Usage::of(&bank.processes()).memory_bytes;
    let redis = bank.redis_memory();
    let per_stage = all.approved / STAGES as u64;
    let disk = directory_bytes(bank.path());
    let each: Vec<String> = cpu.iter().map(|micros| format!("{micros:.2}")).collect();
    report.add_result(
        &format!(
            "growth    {:<7} µs of CPU for a transfer, in parts of {}: {}; {} MB of memory{}, {} MB of disk ({} bytes each)",
            bench.store.name(),
            grouped(per_stage),
            each.join(" "),
            memory >> 20,
            redis_memory_text(redis),
            disk >> 20,
            disk / all.approved,
        ),
        json!({
            "workload": "growth", "store": bench.store.name(), "transfers": all.approved, "cpu_us_each": cpu,
            "memory_bytes": memory, "redis_bytes": redis, "disk_bytes": disk,
        }),
    );

    if bench.verify {
        verify::verify(&mut bank, &all, false, report).await?;
    }
    Ok(())
}

/// Describes the memory of a Redis.
fn redis_memory_text(bytes: Option<u64>) -> String {
    bytes.map_or_else(String::new, |bytes| format!(" (the Redis holds {} MB)", bytes >> 20))
}

/// Returns the size of all files below a directory.
fn directory_bytes(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => directory_bytes(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    };
    entries.map(size).sum()
}
