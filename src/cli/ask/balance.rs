//! `paxbank balance`: shows the balance of an account.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, ValueEnum};
use futures_util::future::join;

use super::{DeadlineArgs, NodesArgs};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{Failure, Finished, Report};
use crate::client::{Balance, Client, Heard, PastBalance, ReadLevel};
use crate::json;
use crate::render::{balance_text, nodes_text};
use crate::types::unit::in_unit;
use crate::types::{AccountId, Amount, NodeId};

const EXAMPLES: &str = "Examples:
  paxbank balance A                   what it can spend now, according to its home
  paxbank balance A --read settled    the settled balance; any node can answer, even if the home is down
  paxbank balance A --read fresh      like the default, after asking all nodes for unsettled entries
  paxbank balance A --at 2026-11-30   what was settled at the end of that day";

const NOTES: &str = "\
Exit status: 0 answered, 1 there is no such account, 2 wrong use, or --at and no node keeps an index, 3 no node could
answer.";

/// Shows the balance of an account.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowBalance {
    /// The account, NAME@NODE; A stands for A@A, node A's own account.
    account: AccountId,
    /// How current the balance must be.
    #[arg(long, value_enum, default_value_t)]
    read: ReadLevelArg,
    /// Show the settled balance at the end of this day, such as 2026-11-30, or at a time, such as 2026-11-30T17:00:00.
    #[arg(long, value_name = "DAY", value_parser = moment, conflicts_with = "read")]
    at: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ReadLevelArg {
    /// Money that the account's home can spend now. Credits from other homes arrive with the next block.
    #[default]
    Local,
    /// Settled balance in the chain of one node.
    Settled,
    /// Like local, after asking all nodes that can be reached for unsettled entries.
    Fresh,
}

impl ShowBalance {
    pub(super) async fn run(self) -> Result<Finished, Failure> {
        if let Some(at) = self.at {
            let heard = self
                .nodes
                .client()?
                .whole_balance_at(self.account, self.zone.of(&at).1, self.deadline.deadline)
                .await?;
            return Ok(past_report(&heard, &at).into());
        }
        let read = match self.read {
            ReadLevelArg::Local => ReadLevel::Local,
            ReadLevelArg::Settled => ReadLevel::Settled,
            ReadLevelArg::Fresh => ReadLevel::Fresh,
        };
        ask(&self.nodes.client()?, self.account, read, self.deadline.deadline).await
    }
}

/// Asks the nodes for the balance of an account.
pub(super) async fn ask(
    client: &Client,
    account: AccountId,
    read: ReadLevel,
    within: Duration,
) -> Result<Finished, Failure> {
    let (heard, elsewhere) = join(client.balance(account, read, within), client.elsewhere(account)).await;
    Ok(report(&heard?, read, elsewhere).into())
}

fn report(heard: &Heard<Balance>, read: ReadLevel, elsewhere: BTreeMap<NodeId, Amount>) -> Report {
    let Heard { node, told } = heard;
    let Balance { account, spendable, settled, height, not_heard, state } = told;
    // A frozen or closed account cannot pay.
    let spendable = &spendable.filter(|_| state.is_open());
    let mut human = match (read, spendable) {
        // The balance that the user asked for comes first.
        (ReadLevel::Settled, Some(spendable)) => {
            let [settled, spendable] = [settled, spendable].map(|amount| in_unit(*amount));
            format!("{account}  settled {settled} at height {height}; can spend {spendable} (from node {node})")
        }
        _ => balance_text(*account, *spendable, *settled, *height, *node),
    };
    if !state.is_open() {
        human.push_str(&format!("; {}", state.name()));
    }
    if !not_heard.is_empty() {
        human.push_str(&format!("; not heard: {}", nodes_text(not_heard)));
    }
    if !elsewhere.is_empty() {
        let more: Vec<_> =
            elsewhere.iter().map(|(site, amount)| format!("{} more at {site}", in_unit(*amount))).collect();
        let all = elsewhere.values().chain(spendable).try_fold(Amount::ZERO, |sum, amount| sum.checked_add(*amount));
        let all = all.map_or_else(String::new, |all| format!("; {} in all", in_unit(all)));
        human.push_str(&format!("; {}{all}", more.join(", ")));
    }
    Report { human, json: json::value(&json::BalanceJson::heard(heard, read, elsewhere)) }
}

fn past_report(heard: &Heard<PastBalance>, at: &Moment) -> Report {
    let Heard { node, told } = heard;
    let PastBalance { account, settled, uncovered, height, .. } = told;
    let mut human = format!(
        "{account}  settled {} at the end of {}, by the chain up to height {height} (from node {node})",
        in_unit(*settled),
        at.text
    );
    if uncovered.units() > 0 {
        human
            .push_str(&format!("; {} of what it had paid came in later, by the times of the ids", in_unit(*uncovered)));
    }
    Report { human, json: json::value(&json::BalanceJson::past(heard, &at.text)) }
}
