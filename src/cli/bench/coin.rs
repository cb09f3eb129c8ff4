//! The workloads `shortage` and `takeover`, in which each transfer needs a Paxos round.
//!
//! A single *coin*, one unit of money, moves between two homes. Each home can only spend it after a block has settled
//! the previous transfer.

use std::time::Duration;

use tokio::time::Instant;

use super::bank::LocalBank;
use super::floors::Floors;
use super::report::{BenchReport, Measured};
use super::usage::{Usage, own_cpu};
use super::workloads::{ENTRY_BYTES, WARM_UP};
use super::{RunBench, Workload};
use crate::cli::CommandFailure;
use crate::client::{Client, ClientOptions, Order, Outcome};
use crate::types::{AccountId, Amount};
use crate::wire::access::Identity;

/// Time limit for one transfer.
const WITHIN: Duration = Duration::from_secs(30);

/// The accounts between which the coin moves.
struct CoinAccounts {
    /// The nodes, if this process has started them.
    bank: Option<LocalBank>,
    client: Client,
    nodes: usize,
    /// Two accounts at different homes, without other money.
    here: AccountId,
    there: AccountId,
    /// An account with enough money, at the home of `there`.
    rich: AccountId,
}

impl CoinAccounts {
    async fn own(bank: LocalBank) -> Result<Self, CommandFailure> {
        let empty = |index: usize| {
            AccountId::new("empty", bank.id(index)).map_err(|error| CommandFailure::usage(error.to_string()))
        };
        let here = empty(0)?;
        let there = empty(1)?;
        let rich = AccountId::of_node(bank.id(1));
        Ok(Self { client: bank.client()?, nodes: bank.len(), bank: Some(bank), here, there, rich })
    }

    /// Opens an account for the coin at the first of these running nodes, and at another one.
    async fn of_nodes(text: &str, identity: Option<Identity>) -> Result<Self, CommandFailure> {
        let client_at = |count| {
            let addresses = text.split(',').map(str::trim).take(count);
            Client::with_optional_identity(addresses, ClientOptions::default(), identity.clone())
        };
        let client = client_at(usize::MAX)?;
        let first = client_at(1)?;
        let response = first.genesis(None, WITHIN).await?;
        let rich = response
            .told
            .opening()
            .iter()
            .find(|(account, amount)| account.home() != response.node && **amount > Amount::ZERO);
        let Some((rich, _)) = rich else {
            return Err(CommandFailure::usage("no other node than the first has an account with an opening balance"));
        };
        let id = client.new_id();
        let name = format!("coin-{}", &id.to_string()[16..]).to_lowercase();
        let open = async |home| {
            let account = AccountId::new(&name, home).map_err(|error| CommandFailure::usage(error.to_string()))?;
            match client.send(&Order::open(account).settled().within(WITHIN)).await?.outcome {
                Outcome::Approved(_) => Ok(account),
                other => Err(CommandFailure::usage(format!("{account} was not opened: {other:?}"))),
            }
        };
        let here = open(response.node).await?;
        let there = open(rich.home()).await?;
        let nodes = response.told.nodes().len();
        Ok(Self { bank: None, here, there, rich: *rich, nodes, client })
    }
}

/// Measures transfers that each need a Paxos run, because their home has to collect the logs of all nodes.
pub(super) async fn rounds(
    bench: &RunBench,
    workload: Workload,
    report: &mut BenchReport,
) -> Result<(), CommandFailure> {
    let table = match &bench.nodes {
        Some(nodes) => CoinAccounts::of_nodes(nodes, bench.known.identity()?).await?,
        None => CoinAccounts::own(bench.bank_of_three(workload).await?).await?,
    };
    let CoinAccounts { bank, client, nodes: processes, here, there, rich } = table;
    let directory = bank.as_ref().map_or_else(std::env::temp_dir, |bank| bank.path().to_owned());
    let running = bank.as_ref().map_or_default(LocalBank::processes);
    let floors = Floors::measure(&directory, ENTRY_BYTES, ENTRY_BYTES).await?;

    let mut calls = super::load::latency_histogram();
    transfer(&client, rich, here).await?;

    // These readings are taken again when the warm-up ends.
    let mut began = Instant::now();
    let mut before = Usage::default();
    let mut own = own_cpu();
    let mut is_warmed_up = false;
    let start = Instant::now();
    while start.elapsed() < WARM_UP + bench.seconds() {
        if !is_warmed_up && start.elapsed() > WARM_UP {
            before = Usage::of(&running).with_writes(&client).await;
            is_warmed_up = true;
            began = Instant::now();
            own = own_cpu();
            calls.reset();
        }

        let taken = transfer(&client, here, there).await?;
        calls.saturating_record(u64::try_from(taken.as_nanos()).unwrap_or(u64::MAX));
        match workload {
            // Another account returns the coin, so that the other home never needs a Paxos run.
            Workload::Shortage => drop(transfer(&client, rich, here).await?),
            _ => {
                let taken = transfer(&client, there, here).await?;
                calls.saturating_record(u64::try_from(taken.as_nanos()).unwrap_or(u64::MAX));
            }
        }
    }

    let nodes = Usage::of(&running);
    let own = own_cpu() - own;
    let during = began.elapsed();
    let nodes = nodes.with_writes(&client).await.since(&before);

    // The least work of a round: a node that keeps its ballot skips the first phase of Paxos.
    let (round_trips, syncs) = if workload == Workload::Shortage { (2, 1) } else { (3, 3) };
    report.load(&Measured {
        workload: workload.name(),
        store: if bank.is_some() { bench.store.name() } else { "theirs" },
        processes,
        is_over_http: false,
        has_references: false,
        batch: 1,
        callers: 1,
        homes: 1,
        transfers: calls.len(),
        during,
        calls: &calls,
        nodes,
        own_cpu: own,
        pushed_back: 0,
        floors,
        floor: floors.round_trip * round_trips + floors.sync * syncs,
    });
    Ok(())
}

/// Transfers one unit. Returns the time that this took.
async fn transfer(client: &Client, from: AccountId, to: AccountId) -> Result<Duration, CommandFailure> {
    let order = Order::pay(from, to, Amount::new(1)).within(WITHIN);
    let began = Instant::now();
    match client.send(&order).await?.outcome {
        Outcome::Approved(_) => Ok(began.elapsed()),
        other => Err(CommandFailure::usage(format!("a transfer was not approved: {other:?}"))),
    }
}
