//! `paxbank outcome`: shows the outcome of a transfer by its id.

use std::time::Duration;

use clap::Args;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::moment::Zone;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, Payer};
use crate::output::json::{self, OutcomeCode};
use crate::output::render::{held_text, outcome_text, refunded_text, request_text, rest_text};
use crate::types::{NodeId, ShortList, TransferId};

const EXAMPLES: &str = "Examples:
  paxbank outcome ID                  ID as printed by paxbank transfer or run (all ids with --output json)
  paxbank outcome ID shop@A           best for scripts, because other accounts may use the same id
  paxbank outcome ID --output json";

const NOTES: &str = "\
A malformed request, such as an amount of 0 or a payment to the same account, is not recorded.

Exit status: 0 approved, 1 refused, 3 no node reachable, 4 unknown. The outcome is unknown if the payment is pending,
if no responding node has seen it, if an unreachable site may have approved it, or if several accounts used the id
with different outcomes.";

/// Shows the outcome of a payment by its id.
///
/// All nodes search their logs and chains, and the command ends as soon as the answer is certain.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowOutcome {
    /// The payment's id, or its Idempotency-Key if that is a ULID or a UUID of version 7.
    id: TransferId,
    /// The account that was to pay or to be opened. If there were several payers, give the list or any one of them
    /// [default: any account].
    from: Option<ShortList>,
    /// Ask only this site, to which the payment was sent, and treat its answer as final. Omit this flag for a payment
    /// with a reference [default: ask all sites].
    #[arg(long, value_name = "NODE", requires = "from")]
    at: Option<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ShowOutcome {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let payers = match &self.from {
            Some(from) => Payer::of_list(&client.full_names(from, self.deadline.deadline).await?, self.at),
            None => Ok(vec![Payer::Any]),
        };
        let payers = payers.map_err(|error| CommandFailure::usage(error.to_string()))?;
        ask(&client, self.id, &payers, self.deadline.deadline).await
    }
}

/// Asks all nodes for the outcome of a transfer.
pub(in crate::cli::commands) async fn ask(
    client: &Client,
    id: TransferId,
    payers: &[Payer],
    within: Duration,
) -> Result<Finished, CommandFailure> {
    let outcome = json::OutcomeJson::look_up(client, id, payers, within).await?;
    let status = match outcome.outcome {
        OutcomeCode::Approved => 0,
        OutcomeCode::Refused => 1,
        OutcomeCode::Unknown | OutcomeCode::NotSent => 4,
    };
    // With several outcomes, the main one sums up the others, and comes after them.
    let is_summary = !outcome.is_of_one();
    let mut human: Vec<_> = outcome.others.iter().map(line).collect();
    let position = if is_summary { human.len() } else { 0 };
    human.insert(position, line(&outcome));
    human.push(format!("id {id}"));
    Ok(Finished { report: Some(Report { human: human.join("\n"), json: json::value(&outcome) }), status })
}

fn line(outcome: &json::OutcomeJson) -> String {
    let request = match outcome.is_of_one() {
        true => request_text(outcome) + "  ",
        false => String::new(),
    };
    let time = outcome.time_ms.map_or_default(|time_ms| format!(" on {} UTC", Zone::UTC.text(time_ms)));
    let facts = [rest_text(outcome), refunded_text(outcome), held_text(outcome)].concat();
    format!("{request}{}{time}{facts}", outcome_text(outcome))
}
