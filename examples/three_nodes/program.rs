//! The example as a program: its log, its stores, the mode that the flags choose, and its exit status.

use std::fs::File;
use std::io::{IsTerminal as _, Write as _};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser as _;
use paxos_banking::cli::{LogWriter, check_stores_are_free, without_secrets};
use paxos_banking::input::triplets::{Reader, Triplet};
use paxos_banking::ledger::Genesis;
use paxos_banking::store::StoreAddress;
use paxos_banking::types::AccountId;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::arguments::Arguments;
use crate::report::Report;
use crate::{Transfer, bank, interactive, story};

/// Reads the flags, runs what they ask for, and returns the exit status.
pub fn main() -> ExitCode {
    let arguments = Arguments::try_parse().unwrap_or_else(|error| without_secrets(error).exit());
    paxos_banking::node::abort_on_panic();
    if arguments.page {
        let shown = paxos_banking::cli::show_page(arguments.opening, arguments.session, arguments.output);
        return ExitCode::from(shown.unwrap_or_else(|failure| {
            eprintln!("three_nodes: {}", failure.message);
            failure.status
        }));
    }
    start_logging();
    let mut log = LogWriter::stderr();
    let status = actix_rt::System::new().block_on(run(arguments)).unwrap_or_else(|error| {
        // If stderr is closed, the exit status still reports the failure.
        let _ = log.write_all(format!("three_nodes: {error:#}\n").as_bytes());
        2
    });
    log.finish();
    ExitCode::from(status)
}

/// Writes the log of the nodes to stderr: only errors, unless `RUST_LOG` asks for more.
fn start_logging() {
    let filter = std::env::var("RUST_LOG").ok().and_then(|text| text.parse().ok());
    let filter = filter.unwrap_or_else(|| Targets::new().with_default(Level::ERROR));
    let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let layer = fmt::layer().with_writer(LogWriter::stderr).with_ansi(colours);
    tracing_subscriber::registry().with(layer).with(filter).init();
}

/// Runs the example and returns its exit status.
async fn run(arguments: Arguments) -> Result<u8> {
    let genesis = crate::genesis(arguments.opening)?;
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
    check_stores_are_free(&store, genesis.nodes()).await.map_err(|failure| anyhow::anyhow!(failure.message))?;

    if arguments.interactive || arguments.session.commands.is_some() {
        return interactive::converse(genesis, store, arguments.session, arguments.output).await;
    }
    let report = Report::new(genesis.clone(), arguments.output);
    match transfers {
        None => story::play(genesis, store, report).await?,
        Some(transfers) => {
            let config = bank::config(genesis, store, transfers.len());
            crate::run_transfers(config, &transfers, report).await?;
        }
    }
    Ok(0)
}

/// Reads a file of transfers between the accounts of this bank.
fn read(file: &Path, genesis: &Genesis) -> Result<Vec<Transfer>> {
    let shown = file.display();
    let opened = File::open(file).with_context(|| format!("cannot read {shown}"))?;
    let known: Vec<_> = genesis.opening().keys().map(AccountId::to_string).collect();
    let known = known.join(", ");
    let exists = |account: AccountId| genesis.opening().contains_key(&account);
    let mut transfers = Vec::new();
    for line in Reader::new(opened) {
        let checked = line.and_then(|line| line.of_bank(exists, &known));
        let Triplet { from, to, amount } = checked.map_err(|error| anyhow::anyhow!("{shown}, {error}"))?;
        transfers.push(Transfer { from, to, amount });
    }
    Ok(transfers)
}
