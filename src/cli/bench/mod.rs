//! `paxbank bench`: measures the speed of a bank on this machine, and the limits of the machine itself.
//!
//! - [`RunBench::run`] is the command: `workloads` puts a `load` on a `target`, and `report` prints the figures

mod accounts;
mod bank;
mod coin;
mod everyday;
mod expiry;
mod file;
mod floors;
mod frames;
#[cfg(feature = "http")]
mod http;
mod http_callers;
mod load;
mod outage;
mod redis_server;
mod report;
mod shared;
mod target;
mod threads;
mod tigerbeetle;
mod usage;
mod verify;
mod workloads;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::task::LocalSet;

use super::commands::KnownBy;
use super::signals::Signals;
use super::{CommandFailure, Finished, Output, count};
use crate::wire::client::DESCRIBED_MAX;

const EXAMPLES: &str = "Examples:
  paxbank bench                                          one node, the recommended request and a till's, four sizes
  paxbank bench local settled --http --references --uuids        that request, also with three nodes
  paxbank bench local                                    bare transfers on the client port
  paxbank bench settled                                  three processes, until a block holds the transfers
  paxbank bench everyday streaming                       what do retries, holds, charges and voids cost?
  paxbank bench local --batch 100 --connections 16       one batch size only
  paxbank bench local settled --store redis
  paxbank bench local --beside --batch 8190 --connections 4      does a small call wait behind large ones?
  paxbank bench settled --everywhere                     all three homes settle at the same time
  paxbank bench shortage takeover                        each transfer needs a Paxos run
  paxbank bench shared --processes 5 --seconds 20        how often does a payment need another site?
  paxbank bench outage --seconds 20                      does an offline site serve every customer?
  paxbank bench outage --processes 3 --accounts 50000    are calls served while their region is down, with many debtors?
  paxbank bench expiry --due 100000                      how do sales fare while many accounts are due at once?
  paxbank bench restart catch-up growth --transfers 10000000
  paxbank bench growth --store archive                   a Redis whose settled blocks move to an archive
  paxbank bench local --nodes 127.0.0.1:8001             running nodes; moves real money, one unit per transfer
  paxbank bench --beside-tigerbeetle ./tigerbeetle       the same load there, in turns
  paxbank bench local --verify --kill                    kill the nodes, then check all acknowledged transfers";

const NOTES: &str = "\
The benchmark starts its own nodes as local processes, with stores in a temporary directory, and removes both
afterwards. Nodes and callers share the machine and its disk, so keep it otherwise idle. A call is one batch, and each
caller waits for the answer before it sends the next.

`floor` is the minimum time that this machine allows, measured in the same run: a loopback round trip plus an append
with fdatasync (for local, one of each for all callers together; for settled, two round trips). A higher ratio to the
floor is better, and 1 is never reached.

On Linux, each load also shows the CPU time of a node's threads. The rate that the busiest thread allows is an upper
bound, and no measurement. The nodes get PAXBANK_HTTP_THREADS, and none of your other settings.

Exit status: 0 success, 2 usage error or no measurement, 3 no node reachable, 5 --verify or the check of the books
failed, 130 interrupted.";

/// Benchmarks a bank on this machine.
#[derive(Args, Clone)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(super) struct RunBench {
    /// Workloads to measure [default: local; if the other flags allow it, with --http, --references and --uuids,
    /// and then till].
    #[arg(value_enum)]
    workloads: Vec<Workload>,
    /// Transfers per call; needs --connections [default: several sizes].
    #[arg(long, value_name = "COUNT", requires = "connections", value_parser = count::<NonZeroUsize>)]
    batch: Option<NonZeroUsize>,
    /// Number of callers, each with one call at a time; needs --batch. Up to 250 callers have a connection of their
    /// own.
    #[arg(long, value_name = "COUNT", requires = "batch", value_parser = count::<NonZeroUsize>)]
    connections: Option<NonZeroUsize>,
    /// Measure running nodes instead: client addresses, of which the first is used. Works with local, settled, shortage
    /// and takeover. Moves real money, one unit per transfer; shortage and takeover also open an account at two nodes.
    #[arg(long, value_name = "HOST:PORT,...", conflicts_with_all = ["store", "processes", "accounts", "kill"])]
    nodes: Option<String>,
    #[command(flatten)]
    known: KnownBy,
    /// Kind of store for the nodes.
    #[arg(long, value_enum, default_value_t = BenchStore::Redb)]
    store: BenchStore,
    /// Give nodes and callers certificates, and encrypt all connections.
    #[arg(long, conflicts_with = "nodes")]
    tls: bool,
    /// Number of nodes: 1, 3 or 5 [default: 1 for local, streaming and restart, 3 and 5 for outage, 3 for the others].
    #[arg(long, value_name = "COUNT", value_parser = processes)]
    processes: Option<usize>,
    /// Number of funded accounts at each node. For outage, the number of further customers who become debtors.
    #[arg(long, value_name = "COUNT", default_value = "10000", value_parser = count::<NonZeroUsize>)]
    accounts: NonZeroUsize,
    /// Name the accounts with a prefix and a UUID, instead of a letter and a number.
    #[arg(long, conflicts_with = "nodes")]
    uuids: bool,
    /// Give each transfer a UUID as its reference. A call then has up to 2,048.
    #[arg(long, conflicts_with = "beside_tigerbeetle")]
    references: bool,
    /// Send the calls of local, settled, restart, catch-up and growth over HTTP. Needs a build with the feature http.
    #[arg(long, conflicts_with_all = ["nodes", "tls", "everywhere", "verify", "beside_tigerbeetle"])]
    http: bool,
    /// Give a third of the transfers to one hundredth of the accounts.
    #[arg(long)]
    skewed: bool,
    /// Run this many callers at every node, not only at the first. The table shows them as transfers × callers × nodes.
    #[arg(long, conflicts_with = "nodes")]
    everywhere: bool,
    /// For local and settled, add one caller that sends single transfers until they are durable at their home. Its own
    /// line in the table shows how long the other callers delay it.
    #[arg(long)]
    beside: bool,
    /// Path of the TigerBeetle program. Runs the same load there and at this bank, in turns [default: local and
    /// settled].
    #[arg(long, value_name = "PATH", conflicts_with_all = ["nodes", "processes", "everywhere", "beside", "verify", "skewed"])]
    beside_tigerbeetle: Option<PathBuf>,
    /// Duration of each measurement, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = count::<NonZeroUsize>)]
    seconds: NonZeroUsize,
    /// Number of transfers before restart and catch-up, and number that growth makes. It is rounded up to full calls,
    /// and the result shows the real number. everyday sends this many requests of each kind, but at most 5,000.
    #[arg(long, value_name = "COUNT", default_value = "1000000", value_parser = count::<NonZeroUsize>)]
    transfers: NonZeroUsize,
    /// Number of accounts that are due in expiry.
    #[arg(long, value_name = "COUNT", default_value = "1000000", value_parser = count::<NonZeroUsize>)]
    due: NonZeroUsize,
    /// Afterwards, recompute all chains, and check that every acknowledged id is there.
    #[arg(long)]
    verify: bool,
    /// End the load by killing all nodes during it, and restart them.
    #[arg(long, requires = "verify")]
    kill: bool,
    /// Directory for the nodes' data [default: the directory for temporary files].
    #[arg(long, value_name = "DIR")]
    directory: Option<PathBuf>,
}

/// Workloads of `paxbank bench`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Transfers, until they are durable at their home.
    Local,
    /// Transfers, until their block is durable at a majority, and known at their home.
    Settled,
    /// Like local with --http, --references and --uuids, as a till sends it: over HTTPS, with a token and short names,
    /// and with the audit log. Needs a build with the feature http.
    Till,
    /// Sixteen kinds of requests over HTTP, such as retries, charges and voids, each with its CPU time relative to a
    /// payment. Repeats them while the site is offline with a long log. Needs a build with the feature http.
    Everyday,
    /// A till's holds and their later charges over HTTP, with one payer and with two. Needs a build with the feature http.
    Streaming,
    /// One caller. Each transfer needs a Paxos round, by a node that keeps its ballot.
    Shortage,
    /// One caller. Each transfer needs a Paxos round, by a node that takes the ballot over.
    Takeover,
    /// Customers who shop at all sites, 40 ms apart. Shows how often a site approves locally.
    Shared,
    /// Customers who shop at 3 and at 5 sites, with and without advances. One site is offline for --seconds, a third of
    /// the run. Then the failover rows time streaming calls (a hold and its charge, by a plan and a pack account): at
    /// another region after the customers' own was killed, without --advance-also and with it; at their own region; and
    /// with --accounts more debtors. The last row times the collection of the debts, and checks the books.
    Outage,
    /// The restart of one node after --transfers transfers.
    Restart,
    /// The return of a node that was away for --transfers transfers.
    CatchUp,
    /// One node that makes --transfers transfers, in ten parts. Shows if the last part is slower than the first.
    Growth,
    /// --due accounts that are refilled at one moment, and then expire at one moment. A tenth have money at a second
    /// site. Shows how long their home takes, and the p99 of 16 callers meanwhile.
    Expiry,
    /// paxbank run with a file of --transfers funded payments at three sites, in order and with --window 1000.
    File,
    /// Single transfers by 50 callers over HTTP and over the client port, in turns.
    #[cfg(feature = "http")]
    Http,
}

impl Workload {
    fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Settled => "settled",
            Self::Till => "till",
            Self::Everyday => "everyday",
            Self::Streaming => "streaming",
            Self::Shortage => "shortage",
            Self::Takeover => "takeover",
            Self::Shared => "shared",
            Self::Outage => "outage",
            Self::Restart => "restart",
            Self::CatchUp => "catch-up",
            Self::Growth => "growth",
            Self::Expiry => "expiry",
            Self::File => "file",
            #[cfg(feature = "http")]
            Self::Http => "http",
        }
    }
}

/// Stores of the measured nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum BenchStore {
    /// One file per node.
    Redb,
    /// One `redis-server` for all nodes, started for the measurement.
    Redis,
    /// Like redis, with archives for settled blocks.
    Archive,
    /// No store. Shows the cost of everything else.
    Memory,
}

impl BenchStore {
    fn name(self) -> &'static str {
        match self {
            Self::Redb => "redb",
            Self::Redis => "redis",
            Self::Archive => "archive",
            Self::Memory => "memory",
        }
    }
}

fn processes(text: &str) -> Result<usize, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("a bank to measure has 1, 3 or 5 nodes".to_owned()),
    }
}

impl RunBench {
    pub(super) fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| CommandFailure::usage(format!("this process has no runtime: {error}")))?;

        let write_error = report::WriteError::default();
        let finished = LocalSet::new().block_on(&runtime, async {
            let mut signals = Signals::new()?;
            tokio::select! {
                biased;
                // The nodes stop when this future is dropped.
                signal = signals.next() => {
                    let message = format!("{signal}: the nodes are stopped, and their directories removed");
                    Err(CommandFailure { code: "interrupted", status: 130, message })
                }
                error = write_error.wait() => Err(CommandFailure::usage(error.to_string())),
                finished = self.measure(output, write_error.clone()) => finished,
            }
        });

        if let Some(error) = write_error.get() {
            super::exit_on_write_error(error);
        }
        finished
    }

    async fn measure(mut self, output: Output, write_error: report::WriteError) -> Result<Finished, CommandFailure> {
        // Check this before the head of the table is printed.
        if let Some(place) = self.directory.as_ref().filter(|place| !place.is_dir()) {
            let shown = place.display();
            return Err(CommandFailure::usage(format!("{shown} is no directory; give --directory an existing one")));
        }

        if let Some(program) = &self.beside_tigerbeetle {
            let mut report = report::BenchReport::beside_tigerbeetle(output, write_error);
            let both = [Workload::Local, Workload::Settled];
            for workload in if self.workloads.is_empty() { &both[..] } else { &self.workloads } {
                tigerbeetle::compare(&self, program, *workload, &mut report).await?;
            }
            return Ok(report.end());
        }

        self.choose_request()?;
        let mut report = report::BenchReport::begin(output, write_error);
        for workload in if self.workloads.is_empty() { &[Workload::Local][..] } else { &self.workloads } {
            match workload {
                Workload::Local | Workload::Settled => workloads::load(&self, *workload, &mut report).await?,
                Workload::Till => workloads::load(&self.for_till()?, *workload, &mut report).await?,
                Workload::Everyday => everyday::compare(&self, &mut report).await?,
                Workload::Streaming => everyday::streaming(&self, &mut report).await?,
                Workload::Shortage | Workload::Takeover => coin::rounds(&self, *workload, &mut report).await?,
                Workload::Shared => shared::customers(&self, &mut report).await?,
                Workload::Outage => outage::compare(&self, &mut report).await?,
                Workload::Restart => workloads::restart(&self, &mut report).await?,
                Workload::CatchUp => workloads::catch_up(&self, &mut report).await?,
                Workload::Growth => workloads::growth(&self, &mut report).await?,
                Workload::File => file::compare(&self, &mut report).await?,
                Workload::Expiry => expiry::refill_and_sweep(&self, &mut report).await?,
                #[cfg(feature = "http")]
                Workload::Http => http::compare(&self, &mut report).await?,
            }
        }
        Ok(report.end())
    }

    /// Chooses the recommended request unless a workload is named, and checks that the request can be sent.
    fn choose_request(&mut self) -> Result<(), CommandFailure> {
        let can_refer = self.batch.is_none_or(|batch| batch.get() <= DESCRIBED_MAX);
        if self.workloads.is_empty() && self.nodes.is_none() && can_refer {
            self.references = true;
            self.uuids = true;
            self.http |= cfg!(feature = "http") && !self.tls && !self.everywhere && !self.verify;
            let way = if self.http { "over HTTP" } else { "on the client port" };
            super::remark(format_args!("payments {way}, with UUIDs as names and references"));
            if self.http {
                self.workloads = vec![Workload::Local, Workload::Till];
            }
        }
        if self.http && !cfg!(feature = "http") {
            return Err(CommandFailure::usage("this program has no HTTP; build it with --features http"));
        }
        let limits = format!("--references needs a --batch of up to {DESCRIBED_MAX}");
        if self.references && !can_refer { Err(CommandFailure::usage(limits)) } else { Ok(()) }
    }

    /// Returns these settings with the request of a till.
    fn for_till(&self) -> Result<Self, CommandFailure> {
        if self.nodes.is_some() || self.everywhere || self.verify {
            return Err(CommandFailure::usage("till does not work with --nodes, --everywhere or --verify"));
        }
        let mut till = Self { tls: true, http: true, references: true, uuids: true, ..self.clone() };
        till.choose_request()?;
        Ok(till)
    }

    fn seconds(&self) -> Duration {
        Duration::from_secs(self.seconds.get() as u64)
    }

    /// Returns pairs of a batch size and a number of callers.
    fn sizes(&self, workload: Workload) -> Vec<(usize, usize)> {
        match (self.batch, self.connections) {
            (Some(batch), Some(connections)) => vec![(batch.get(), connections.get())],
            _ if workload == Workload::Expiry => vec![(1, 16)],
            _ if self.http || self.references => vec![(1, 1), (1, 16), (1, 64), (100, 8)],
            _ if workload == Workload::Local => vec![(1, 1), (1, 64), (100, 16), (8_190, 4)],
            _ => vec![(1, 1), (1, 1_000), (100, 16), (8_190, 4)],
        }
    }
}
