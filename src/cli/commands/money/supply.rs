//! `paxbank supply`: creates money.

use clap::Args;
use serde_json::json;

use crate::cli::commands::shared::sending::{TypedAmount, parse_amount};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::signals::{Signals, unless_interrupted};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::FromNode;
use crate::output::render::set_unit;
use crate::types::{AccountId, Unit};

const EXAMPLES: &str = "Examples:
  paxbank supply 2000000 --at treasury@A       so that there are 2000000 in all
  paxbank supply 2000000.00 --at treasury@A    in a bank that counts in EUR:2
  paxbank supply 40 --at seat-hall@A           so that there are 40 in the unit of this account";

const NOTES: &str = "\
TOTAL is the bank's money supply afterwards, in the unit of the account, which receives the difference. Repeating the
command therefore changes nothing. To take money out of circulation, pay it into an account that nobody spends from.

paxbank verify shows the total, and the account's statement shows what it received.

Exit status: 0 the total is reached; 2 usage error, the total is already higher, or a node is too old; 3 timed out or
a node is unreachable (safe to repeat); 130 interrupted.";

/// Issues new money, to raise the bank's total supply.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct MakeMoney {
    /// The total amount of money in the bank afterwards.
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    total: TypedAmount,
    /// The account that gets the new money.
    #[arg(long, value_name = "ACCOUNT")]
    at: AccountId,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl MakeMoney {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let total = self.total.read(&client, self.at, within, Signals::new()?.next()).await?;
        let consequence = "The money may still be issued. Run the command again, which issues it only once.";
        let FromNode { node, told: height } =
            unless_interrupted(client.supply(self.at, total, within), consequence).await?;
        let human =
            format!("There are {} in all (from node {node} at height {height}).", Unit::of(self.at).show(total));
        let mut json = json!({ "total": total, "total_text": total.to_string(), "account": self.at, "height": height, "node": node });
        set_unit(&mut json, self.at);
        Ok(Report { human, json }.into())
    }
}
