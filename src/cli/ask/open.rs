//! `paxbank open`: opens an account, once.

use std::time::Duration;

use clap::Args;

use super::sending::{Sending, Typed};
use super::transfer::finished;
use super::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::signals::Signals;
use crate::cli::{Failure, Finished};
use crate::client::Client;
use crate::ledger::{Action, Opening, Wait};
use crate::render::opening_text;
use crate::types::{AccountId, TransferId};

const EXAMPLES: &str = "Examples:
  export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  paxbank open alice@A                 at node A, with nothing on it
  paxbank open alice@A --id ID         retry with the printed id: it is opened once
  paxbank transfer A alice@A 250       from then on";

const NOTES: &str = "\
The opening's id is printed on stderr before anything is sent: whatever happens to this command, paxbank outcome ID
shows the outcome.

Exit status: 0 opened, 1 refused (it exists), 2 wrong use, 3 no node reachable and nothing sent, 4 outcome unknown,
also after Ctrl-C once a node was reached, or not settled in time: retry with the same id, or use paxbank outcome.";

/// Opens an account with a balance of 0.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct OpenAccount {
    /// The new account, NAME@NODE.
    account: AccountId,
    /// The id of the opening, a ULID. To repeat an earlier request safely, give its id [default: a new one].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// The event to wait for. If an approval is not settled in time, the exit status is 4.
    #[arg(long, value_enum, default_value_t = WaitArg::Settled)]
    wait: WaitArg,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl OpenAccount {
    pub(super) async fn run(self) -> Result<Finished, Failure> {
        let client = self.nodes.client()?;
        let opening = (self.id, self.account, self.wait.into());
        let mut signals = Signals::new()?;
        ask(&client, opening, self.deadline.deadline, signals.next(), Typed::CommandLine).await
    }
}

/// Opens an account at its home, and stops waiting after `stop`. Generates an id if none is given.
pub(super) async fn ask<T>(
    client: &Client,
    (id, account, wait): (Option<TransferId>, AccountId, Wait),
    within: Duration,
    stop: impl Future<Output = T>,
    typed: Typed,
) -> Result<Finished, Failure> {
    let what = opening_text(account);
    let sending = Sending { client, what: &what, action: Action::Open { account }, id, within, typed };
    let send = |id, within| client.open_account(Opening { id, account, wait }, within);
    let (id, result) = sending.run(send, stop).await?;
    let mut finished = finished(&what, (id, account, None), wait, result, typed)?;
    if let Some(report) = finished.report.as_mut().filter(|report| report.json["outcome"] == "approved")
        && report.json["height"].is_null()
    {
        report.human.push_str("\nIt can be used once a block has settled it.");
    }
    Ok(finished)
}
