//! A replicated bank of three nodes in one process.
//!
//! Without arguments, it plays a worked example and explains each message. With a file, it runs the transfers in it. See
//! `three_nodes --help`.

mod bank;
mod interactive;
mod reads;
mod report;
mod story;
mod wire;

use std::fs::File;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use paxos_banking::cli::session::SessionArgs;
use paxos_banking::cli::{LogWriter, Output, RedisLogin, say, without_secrets};
use paxos_banking::ledger::Genesis;
use paxos_banking::store::StoreAddress;
use paxos_banking::triplets::{Reader, Triplet};
use paxos_banking::types::{AccountId, Amount, NodeId};
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Three nodes of a replicated bank in one process: A, B and C, each home of one account of its own name.
///
/// Without FILE, it plays a worked example with 100 on each account, step by step. In the end, a node is killed in the middle
/// of a round, and comes back.
#[derive(Parser)]
#[command(version, before_long_help = EXAMPLES, after_long_help = NOTES)]
struct Arguments {
    /// Transfers to run, one per line: (A, B, 4), A B 4, or a table as CSV or TSV. # begins a comment.
    #[arg(conflicts_with_all = ["interactive", "commands", "keep_going"])]
    file: Option<PathBuf>,
    /// The opening balance of each account, in the smallest unit.
    #[arg(long, default_value = "100", allow_hyphen_values = true, value_name = "AMOUNT")]
    opening: Amount,
    /// The store of the nodes: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// for TLS), unix:SOCKET (also a Redis), or
    /// memory [default: redb in a temporary directory].
    #[arg(long, value_name = "STORE")]
    store: Option<StoreAddress>,
    #[command(flatten)]
    redis: RedisLogin,
    /// Accept a Redis whose settings allow it to lose acknowledged writes.
    #[arg(long)]
    accept_unsafe_store: bool,
    /// Run the commands that are typed, or those of stdin if it is no terminal. These are the commands of paxbank shell, and
    /// kill C, revive C, partition A | B C and heal.
    #[arg(long)]
    interactive: bool,
    /// Serve a page where you can watch the nodes, kill them and cut their network. It needs --features http.
    /// Without any input, as in a container, it runs until Ctrl-C or SIGTERM.
    #[arg(long, conflicts_with_all = ["file", "store", "interactive"])]
    page: bool,
    #[command(flatten)]
    session: SessionArgs,
    /// Print text for people, or one JSON object at the end. With --interactive, print one object for each command.
    #[arg(long, value_enum, default_value_t = Output::Human)]
    output: Output,
}

const EXAMPLES: &str = "Examples:
  three_nodes                                    the worked example
  three_nodes transfers.txt --opening 10         a file of transfers, 10 on each account
  three_nodes transfers.txt --store redb:bank    the same, kept in the directory bank: a second run goes on there
  three_nodes --store redis://127.0.0.1:6379/0   kept in the Redis that `redis-server redis.conf` starts
  three_nodes --output json                      one JSON object for programs
  three_nodes --interactive                      a prompt: help lists what can be said to it
  three_nodes --page                             the same in a browser
  three_nodes --interactive -c 'kill C; A B 150; A B 30; revive C; status'";

const NOTES: &str = "\
RUST_LOG=info shows what the nodes log, on stderr.";

fn main() -> ExitCode {
    let arguments = Arguments::try_parse().unwrap_or_else(|error| without_secrets(error).exit());
    paxos_banking::node::abort_on_panic();
    if arguments.page {
        let shown = paxos_banking::cli::show_page(arguments.opening, arguments.session, arguments.output);
        return ExitCode::from(shown.unwrap_or_else(|failure| {
            eprintln!("three_nodes: {}", failure.message);
            failure.status
        }));
    }
    let filter = std::env::var("RUST_LOG").ok().and_then(|text| text.parse().ok());
    let filter = filter.unwrap_or_else(|| Targets::new().with_default(Level::ERROR));
    let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let layer = fmt::layer().with_writer(LogWriter::stderr).with_ansi(colours);
    tracing_subscriber::registry().with(layer).with(filter).init();
    let mut log = LogWriter::stderr();
    let status = actix_rt::System::new().block_on(run(arguments)).unwrap_or_else(|error| {
        // If stderr is closed, the exit status still reports the failure.
        let _ = log.write_all(format!("three_nodes: {error:#}\n").as_bytes());
        2
    });
    log.finish();
    ExitCode::from(status)
}

/// Runs the example and returns its exit status.
async fn run(arguments: Arguments) -> Result<u8> {
    let nodes: Vec<NodeId> = ["A", "B", "C"].iter().map(|name| name.parse()).collect::<Result<_, _>>()?;
    let genesis = Genesis::with_equal_openings(nodes, arguments.opening)?;
    // Checks the whole file first, so that a mistake in it leaves nothing half done.
    let transfers = arguments.file.as_deref().map(|file| read(file, &genesis)).transpose()?;
    let temporary = match arguments.store {
        Some(_) => None,
        None => Some(tempfile::tempdir().context("cannot make a temporary directory for the stores")?),
    };
    let store = match (arguments.store, &temporary) {
        (Some(store), _) if arguments.accept_unsafe_store => store.accept_unsafe(),
        (Some(store), _) => store,
        (None, Some(directory)) => StoreAddress::Redb(directory.path().to_owned()),
        (None, None) => StoreAddress::Memory,
    };
    let store = arguments.redis.log_in(store).map_err(anyhow::Error::msg)?;
    if arguments.interactive || arguments.session.commands.is_some() {
        return interactive::converse(genesis, store, arguments.session, arguments.output).await;
    }
    let human = arguments.output == Output::Human;
    let report = match transfers {
        None => story::play(genesis, store, human).await?,
        Some(transfers) => report::run_all(genesis, store, &transfers, human).await?,
    };
    match arguments.output {
        Output::Human => report.print_human(),
        Output::Json => say(&report.json().to_string()),
    }
    Ok(0)
}

fn read(file: &Path, genesis: &Genesis) -> Result<Vec<Triplet>> {
    let shown = file.display();
    let opened = File::open(file).with_context(|| format!("cannot read {shown}"))?;
    let known: Vec<_> = genesis.opening().keys().map(AccountId::to_string).collect();
    let (exists, known) = (|account: AccountId| genesis.opening().contains_key(&account), known.join(", "));
    let wrong = |error| anyhow::anyhow!("{shown}, {error}");
    Reader::new(opened).map(|line| line.and_then(|line| line.of_bank(exists, &known)).map_err(wrong)).collect()
}
