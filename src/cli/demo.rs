//! `paxbank demo`: a bank of three nodes in this process, with real sockets and a prompt.

mod advance;
mod lending;
mod retail;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use serde_json::json;
use tempfile::TempDir;
use tracing::Level;

pub(super) use self::advance::Advance;
use self::lending::{LendingArgs, own_floats};
use super::commands::converse;
use super::node::cannot_start;
use super::node::http::serve_demo;
use super::session::{ClientCommands, SessionArgs};
use super::signals::Signals;
use super::{CommandFailure, Finished, Output, Report, conclude, log};
use crate::cli::shell::Command;
use crate::client::{Client, ClientOptions};
use crate::ledger::Genesis;
use crate::node::abort_on_panic;
use crate::node::demo::{Demo, DemoError, DemoOrder, Orders, cut_into, kept_offset_ms};
use crate::platform::process::{export_command, raise_files_limit};
use crate::store::StoreError;
use crate::types::{Amount, NodeId, nodes_text};
use crate::wire::clock::set_test_clock_offset;

const EXAMPLES: &str = "Examples:
  paxbank demo
  paxbank demo --retail                         a retail chain with gift cards and sample sales
  paxbank demo --opening 1000 --keep bank       keeps the data in the directory bank, for the next demo
  paxbank demo -c 'A B 30; B C 120; settle; chain'
  paxbank demo -c 'kill C; A B 150; A B 30; revive C; status'";

const NOTES: &str = "\
The demo runs the nodes A, B and C on local ports. Its prompt accepts every client command, and can simulate failures
with kill C, revive C, partition A | B C and heal. Other terminals can connect with the printed export command. A build
with HTTP support serves each site's console. quit, Ctrl-D, SIGTERM or the end of a script stops the nodes.

Each site has a float of 100, such as float@C, from which it advances up to 20 to a customer whose funds are
unreachable. To try that with card:ann@A, which has 50, type partition C. Then run, here or in another terminal:
  paxbank transfer card:ann@A C 5 --at C --alone
  paxbank debts float@C
After heal, C collects the 5 automatically. With --advance or --overdraft, each float starts with 1,000,000,000.

With --retail, the bank counts euros. Each site has the accounts cash and sales, and ten of the gift cards card-1001@A
to card-1030@C. A new demo also gets two weeks of sample sales and refunds, and has no card:ann@A.

To try expiry, refills and the end of holds, move the demo's clock forward with advance 31d.

Exit status: 0, or that of the last command of a script that failed.";

/// Starts a bank of three nodes in this process, with a prompt for commands.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(super) struct RunDemo {
    /// The opening balance of each node's account, in the smallest unit.
    #[arg(long, value_name = "AMOUNT", default_value = "100", allow_hyphen_values = true)]
    opening: Amount,
    /// Start a small retail chain, with euros, gift cards and two weeks of sample sales.
    #[arg(long, conflicts_with = "opening")]
    retail: bool,
    /// Keep the stores in this directory, and continue with stores that are there [default: a temporary one].
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    #[command(flatten)]
    lending: LendingArgs,
    #[command(flatten)]
    session: SessionArgs,
    /// True if the demo was started for its page, which needs no input.
    #[arg(skip)]
    is_for_page: bool,
}

/// The names of the nodes.
const NODES: [&str; 3] = ["A", "B", "C"];

/// The account of a customer. A colon in a name needs a later format level, so the genesis begins at the level that
/// advances need, and no block has to raise it.
const CARD: &str = "card:ann@A";

/// The opening balance of the card.
const CARD_OPENING: Amount = Amount::new(50);

/// The opening balance of each site's float.
const FLOAT_OPENING: Amount = Amount::new(100);

/// The most that a customer may owe one float.
const FLOAT_LIMIT: Amount = Amount::new(20);

/// Time limit of each command.
const COMMAND_WITHIN: Duration = Duration::from_secs(10);

/// Runs the demo with its page, for other programs. If stdin is empty, the demo runs until a signal.
///
/// # Errors
/// Returns an error if the demo cannot start, or if this program was built without the feature `http`.
pub fn show_page(opening: Amount, session: SessionArgs, output: Output) -> Result<u8, CommandFailure> {
    if cfg!(not(feature = "http")) {
        return Err(CommandFailure::usage("--page needs a build with HTTP support. Add --features http to cargo run."));
    }
    RunDemo { opening, retail: false, keep: None, lending: LendingArgs::default(), session, is_for_page: true }
        .run(output)
        .map(|finished| finished.status)
}

impl RunDemo {
    pub(super) fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        abort_on_panic();
        raise_files_limit();
        log::to_stderr(false, Level::ERROR)?;
        let temporary = match &self.keep {
            Some(_) => None,
            None => Some(tempfile::Builder::new().prefix("paxbank-demo-").tempdir().map_err(|error| {
                CommandFailure::usage(format!(
                    "Cannot create a temporary directory: {error}. Pass one with --keep DIR."
                ))
            })?),
        };
        let directory = self.keep.clone().or_else(|| temporary.as_ref().map(|made| made.path().to_owned()));
        let system = actix_rt::System::new();
        let exit_at_once = Cell::new(false);
        let ended = system.block_on(self.serve(&directory.unwrap_or_default(), output, &exit_at_once));
        if exit_at_once.get() {
            // Dropping it would wait for the writes of a store.
            std::mem::forget(system);
        } else {
            drop(system);
        }
        temporary.map_or(Ok(()), remove)?;
        Ok(Finished { report: None, status: ended? })
    }

    /// Runs the demo until the session ends. Sets `exit_at_once` if the process must not wait for its stores.
    async fn serve(
        mut self,
        directory: &Path,
        output: Output,
        exit_at_once: &Cell<bool>,
    ) -> Result<u8, CommandFailure> {
        // Catches signals during the start, too.
        let mut signals = Signals::new()?;
        let mut demo = tokio::select! {
            biased;
            _ = signals.next() => return Ok(0),
            started = self.start(directory) => started?,
        };
        drop(signals);

        let result = self.converse(directory, output, &mut demo).await;
        exit_at_once.set(!demo.stop().await);
        result
    }

    /// Starts the nodes. The kept stores of a retail chain continue as one, even without the flag.
    async fn start(&mut self, directory: &Path) -> Result<Demo, CommandFailure> {
        let nodes: Vec<NodeId> = NODES.iter().filter_map(|name| name.parse().ok()).collect();
        set_test_clock_offset(kept_offset_ms(directory).map_err(|error| failure(&error))?);
        if self.retail {
            return start_retail(&nodes, &self.lending, directory).await;
        }

        let genesis = Genesis::with_equal_openings(nodes.iter().copied(), self.opening);
        let genesis = genesis.map_err(|error| CommandFailure::usage(error.to_string()))?;
        match start_with_floats(genesis, &self.lending, directory).await {
            Err(error @ DemoError::Store(StoreError::OtherBank { .. })) => {
                self.retail = true;
                start_retail(&nodes, &self.lending, directory).await.map_err(|_| failure(&error))
            }
            started => started.map_err(|error| failure(&error)),
        }
    }

    async fn converse(self, directory: &Path, output: Output, demo: &mut Demo) -> Result<u8, CommandFailure> {
        let addresses = addresses_of(demo);
        let nodes = addresses.join(",");
        let servers = serve_demo(demo, directory).await?;
        let consoles: BTreeMap<_, _> =
            servers.iter().map(|(site, http)| (*site, format!("http://{}", http.address()))).collect();
        let at = consoles.values().next();

        let place = match self.keep {
            Some(_) => format!("in {}", directory.display()),
            None => "in a temporary directory, which is removed when the demo ends".to_owned(),
        };
        conclude(&match output {
            Output::Human => {
                let others: Vec<_> = consoles.iter().skip(1).map(|(site, at)| format!("{site} at {at}")).collect();
                let others = others.join(" and ");
                let page = at.map(|at| {
                    format!("\nWeb console: {at}\nOther sites' consoles: {others}\nOpenAPI document: {at}/openapi.json")
                });
                let payment = if self.retail { "card-1004@A sales 4.50 --till A" } else { "A B 5" };
                format!(
                    "The nodes {} are running, with their stores {place}.{}\n\
                     Type help to list the commands, or make a first payment:\n  transfer {payment} --reference demo-1\n\
                     For other terminals:\n  {}",
                    NODES.join(", "),
                    page.unwrap_or_default(),
                    export_command("PAXBANK_NODES", &nodes)
                )
            }
            Output::Json => {
                let mut result = json!({ "nodes": nodes, "directory": directory.display().to_string() });
                if let Some(at) = at {
                    result["http"] = json!(at);
                    result["consoles"] = json!(consoles);
                }
                result.to_string()
            }
        });

        let client = Client::new(addresses, ClientOptions::default())?.adopting_bank_unit();
        // The environment may point to a real bank, which the demo must not touch.
        let commands = ClientCommands::new(&[("nodes", Some(nodes)), ("till", None), ("identity", None)]);
        let commands = commands.with_demo(demo.orders());

        let session =
            converse(client, &commands, COMMAND_WITHIN, self.session, output, Some(demo.orders()), self.is_for_page);
        let status = tokio::select! {
            biased;
            () = demo.obey() => Ok(0),
            status = session => status,
        };

        join_all(servers.into_values().map(|http| http.stop(true))).await;
        status
    }
}

fn addresses_of(demo: &Demo) -> Vec<String> {
    demo.client_addresses().iter().map(ToString::to_string).collect()
}

/// Starts the retail chain, and adds the samples if it is new.
async fn start_retail(sites: &[NodeId], lending: &LendingArgs, directory: &Path) -> Result<Demo, CommandFailure> {
    let is_new = !sites.iter().any(|site| directory.join(format!("{site}.redb")).exists());
    if is_new {
        set_test_clock_offset(retail::FIRST_OFFSET_MS);
    }

    let start = async |float_opening| {
        let genesis = retail::genesis(sites, float_opening).expect("its names and amounts are valid");
        Demo::start(genesis, lending.settings(Some(retail::FLOAT_LIMIT)), directory).await
    };
    let [wanted, kept] = lending.float_openings(retail::FLOAT_OPENING);
    let demo = match start(wanted).await {
        Err(DemoError::Store(StoreError::OtherBank { .. })) => start(kept).await,
        started => started,
    };
    let demo = demo.map_err(|error| failure(&error))?;

    if is_new {
        retail::add_samples(&Client::new(addresses_of(&demo), ClientOptions::default())?, sites).await?;
    }
    Ok(demo)
}

/// Starts the bank of `plain` with a float at each site, and a card. Kept stores of a demo without these continue as they
/// are.
async fn start_with_floats(plain: Genesis, lending: &LendingArgs, directory: &Path) -> Result<Demo, DemoError> {
    for float_opening in lending.float_openings(FLOAT_OPENING) {
        let mut opening = plain.opening().clone();
        opening.extend(own_floats().map(|float| (float, float_opening)));
        opening.extend(CARD.parse().map(|card| (card, CARD_OPENING)));
        let Ok(genesis) = Genesis::new(plain.nodes().iter().copied(), opening) else { continue };

        match Demo::start(genesis, lending.settings(Some(FLOAT_LIMIT)), directory).await {
            Err(DemoError::Store(StoreError::OtherBank { .. })) => {}
            started => return started,
        }
    }
    Demo::start(plain, lending.settings(None), directory).await
}

/// Runs the commands that only a demo has: kill, revive, partition and heal.
pub(super) async fn obey(orders: &Orders, command: Command) -> Result<Finished, CommandFailure> {
    let state = orders.look().await.map_err(|error| failure(&error))?;
    let (todo, human, json) = match command {
        Command::Kill(node) if !state.running.contains(&node) && state.nodes.contains(&node) => {
            return Err(CommandFailure::usage(format!("{node} is not running. To start it: revive {node}")));
        }
        Command::Kill(node) => (
            vec![DemoOrder::Kill(node)],
            format!("{node} has crashed. Only its store remains."),
            json!({ "killed": node }),
        ),
        Command::Revive(node) if state.running.contains(&node) => {
            return Err(CommandFailure::usage(format!("{node} is already running. To crash it: kill {node}")));
        }
        Command::Revive(node) => {
            let human = format!("{node} has restarted as a zombie, which fetches the blocks that it missed.");
            (vec![DemoOrder::Revive(node)], human, json!({ "revived": node }))
        }
        Command::Partition(mut groups) => {
            let is_named = |node: &NodeId| groups.iter().flatten().any(|named| named == node);
            let rest: Vec<NodeId> = state.nodes.iter().copied().filter(|node| !is_named(node)).collect();
            if !rest.is_empty() {
                groups.push(rest);
            }
            if groups.len() < 2 {
                return Err(CommandFailure::usage(
                    "All nodes are in one group, so there is no partition. To end a partition: heal",
                ));
            }
            let named = groups.iter().map(nodes_text).collect::<Vec<_>>().join(" | ");
            let human = format!("The network is partitioned: {named}.");
            (cut_into(&groups), human, json!({ "partition": groups }))
        }
        Command::Heal => {
            let human = "The partition is healed, so the nodes can reach each other again.".to_owned();
            (cut_into(&[state.nodes.into_iter().collect()]), human, json!({ "partition": null }))
        }
        other => return Err(CommandFailure::usage(format!("{other:?} is not a command for nodes"))),
    };

    orders.give(todo).await.map_err(|error| failure(&error))?;
    Ok(Report { human: format!("  {human}"), json }.into())
}

fn failure(error: &DemoError) -> CommandFailure {
    match error {
        DemoError::Store(error) => cannot_start(error),
        DemoError::Stopped(_) => CommandFailure::damage(error.to_string()),
        error => CommandFailure::usage(error.to_string()),
    }
}

fn remove(directory: TempDir) -> Result<(), CommandFailure> {
    let shown = directory.path().display().to_string();
    let cannot = |error| CommandFailure::usage(format!("{shown} cannot be removed: {error}; remove it yourself"));
    directory.close().map_err(cannot)
}
