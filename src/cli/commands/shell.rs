//! `paxbank shell`: runs commands from a prompt or a script on running nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use tokio::sync::Notify;

use super::checking::verify;
use super::files::open;
use super::money::{outcome, settle, transfer};
use super::reading::chain::BlocksToPrint;
use super::reading::{balance, log, status};
use super::shared::listing::ListFormat;
use super::shared::sending::{Typed, nothing_sent};
use super::shared::suggestions;
use super::{DeadlineArgs, NodesArgs};
use crate::cli::demo;
use crate::cli::moment::Zone;
use crate::cli::session::{ClientCommands, Executor, KnownNames, Session, SessionArgs, interrupted};
use crate::cli::shell::{Command, Grammar, Names};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::{Client, Order, Payer, ReadLevel};
use crate::ledger::Wait;
use crate::node::demo::Orders;
use crate::output::json::Code;
use crate::types::ShortName;
use crate::types::text::followed_by;

const EXAMPLES: &str = "Examples:
  export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  paxbank shell
  paxbank shell -c 'transfer A B 30; balance B'
  paxbank shell -c 'transfer A B 5 --reference R-1; refund R-1 --reference R-2'
  paxbank shell --output json < script";

const NOTES: &str = "\
The shell accepts every client command with its usual flags, and short forms such as A B 30 for a transfer. Type help
to list them. A ; separates commands, # starts a comment, and quotes work as in a POSIX shell.

At the prompt, Tab completes, Ctrl-C discards the line, and Ctrl-D, quit or exit ends the session. The history is kept
in $XDG_STATE_HOME/paxbank, or ~/.local/state/paxbank. Pasted lines run in order, until one fails or is interrupted.

If stdin is not a terminal, it is read as a script. A script stops at its first error, which is reported with its line
number, and earlier commands stay in effect. A refusal by the bank does not stop it. With --output json, every command
except follow prints one value on one line.

Exit status of a script: that of the last command that failed, as on the command line; 1 after a refusal.";

/// Runs commands from a prompt or a script.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct RunShell {
    #[command(flatten)]
    session: SessionArgs,
    /// How long to keep trying for each command, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl RunShell {
    pub(super) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let commands = ClientCommands::new(&[
            ("nodes", self.nodes.nodes),
            ("till", self.nodes.till.map(|site| site.to_string())),
            ("identity", self.nodes.known.identity.map(|file| file.display().to_string())),
            ("deadline", Some(format!("{}ms", self.deadline.deadline.as_millis()))),
        ]);
        let status = converse(client, &commands, self.deadline.deadline, self.session, output, None, false).await?;
        Ok(Finished { report: None, status })
    }
}

/// Runs a session with the nodes of a bank. Returns the exit status.
pub(in crate::cli) async fn converse(
    client: Client,
    commands: &ClientCommands,
    within: Duration,
    arguments: SessionArgs,
    output: Output,
    demo: Option<Orders>,
    runs_without_input: bool,
) -> Result<u8, CommandFailure> {
    let names = KnownNames::default();
    let layout = if output == Output::Json { ListFormat::JsonLine } else { ListFormat::Text };
    let grammar = if demo.is_some() { Grammar::Cluster } else { Grammar::Bank };
    let session = Session { program: "paxbank", grammar, output, names: names.clone(), arguments };
    let typed = if session.at_terminal() { Typed::Prompt } else { Typed::Script };
    let mut executor =
        BankExecutor { client, within, typed, layout, names, learning: Arc::default(), demo, runs_without_input };
    session.run_with(&mut executor, commands).await
}

/// Executes the commands of a session with the client library.
struct BankExecutor {
    client: Client,
    within: Duration,
    typed: Typed,
    layout: ListFormat,
    names: KnownNames,
    learning: Arc<AtomicBool>,
    /// Control of the demo's nodes. `None` for the nodes of other processes.
    demo: Option<Orders>,
    runs_without_input: bool,
}

impl Executor for BankExecutor {
    async fn execute(&mut self, command: Command, stop: &Notify) -> Result<Finished, CommandFailure> {
        match command {
            Command::Transfer { transfer: asked, settled } => {
                let wait = if settled { Wait::Settled } else { Wait::Local };
                let order = Order::pay(asked.from, asked.to, asked.amount).waiting(wait).within(self.within);
                let prepared = order.prepare(&self.client).await;
                let sent = transfer::ask(&self.client, &prepared, stop.notified(), self.typed).await;
                let mut result = sent.map(|report| report.finished);

                // The message stays, because the first word may also be a misspelt command.
                if let Err(failure) = &mut result
                    && failure.has_code(Code::UNKNOWN_NODE)
                    && let Some(question) = suggestions::did_you_mean(&self.client, asked.from).await
                {
                    failure.message = followed_by(&failure.message, &question);
                }
                result
            }
            Command::Open(account) => {
                let account = open::new_account(&self.client, ShortName(account), self.within).await?;
                let order = Order::open(account).settled().within(self.within);
                open::ask(&self.client, &order, "", stop.notified(), self.typed).await
            }
            // All other commands change nothing that a user would have to look up after an interruption.
            command => tokio::select! {
                biased;
                () = stop.notified() => Err(interrupted()),
                result = self.ask(command) => result,
            },
        }
    }

    async fn learn_unit(&mut self) -> Result<(), CommandFailure> {
        self.client.units_for_parsing(self.within).await.map(drop).map_err(nothing_sent)
    }

    fn expect_new_units(&mut self) {
        self.client.expect_new_units();
    }

    fn runs_without_input(&self) -> bool {
        self.runs_without_input
    }

    /// Loads the names of nodes and accounts in the background, so that the prompt does not wait for nodes that are
    /// down.
    fn prepare(&mut self) {
        if !self.names.lock().nodes.is_empty() || self.learning.swap(true, Ordering::Relaxed) {
            return;
        }
        let client = self.client.clone();
        let within = self.within;
        let names = self.names.clone();
        let learning = self.learning.clone();
        tokio::spawn(async move {
            if let Ok(heard) = client.genesis(None, within).await {
                let Names { nodes, accounts } = Names::of(&heard.told);
                let mut names = names.lock();
                names.nodes.extend(nodes);
                names.accounts.extend(accounts);
            }
            learning.store(false, Ordering::Relaxed);
        });
    }
}

impl BankExecutor {
    async fn ask(&self, command: Command) -> Result<Finished, CommandFailure> {
        let client = &self.client;
        let within = self.within;
        let layout = self.layout;
        match command {
            Command::Balance(account) => {
                let account = client.full_name(ShortName(account), within).await?;
                match balance::ask(client, account, ReadLevel::Local, &Zone::UTC, within).await {
                    Err(failure) => Err(suggestions::explain(client, &[account], failure).await),
                    finished => finished,
                }
            }
            Command::Log(node) => log::show(client, node, within, layout).await,
            Command::Chain { from, to } => BlocksToPrint { node: None, from, to, within }.show(client, layout).await,
            Command::Outcome(id) => outcome::ask(client, id, &[Payer::Any], within).await,
            Command::Settle => settle::ask(client, None, within).await,
            Command::Status => status::ask(client).await,
            Command::Verify => verify::ask(client, within).await,
            other => match &self.demo {
                Some(orders) => demo::obey(orders, other).await,
                // `Grammar::Bank` has no other commands.
                None => Err(CommandFailure::usage(format!("{other:?} is not available for a node in another process"))),
            },
        }
    }
}
