//! `paxbank settle`: settles the logs of all nodes now.

use std::time::Duration;

use clap::Args;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, FromNode};
use crate::output::render::{settled_json, settled_text};
use crate::types::NodeId;

const EXAMPLES: &str = "Examples:
  paxbank settle
  paxbank settle B --deadline 30s";

const NOTES: &str = "Exit status: 0 settled, 2 usage error, 3 timed out.";

/// Settles all approved payments now.
///
/// The unsettled logs of all reachable nodes become one block. If everything is already settled, no block is created.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct SettleCommand {
    /// The node that starts the settlement [default: the first that can].
    node: Option<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl SettleCommand {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        ask(&self.nodes.client()?, self.node, self.deadline.deadline).await
    }
}

/// Asks a node for a settlement, or the first that can.
pub(in crate::cli::commands) async fn ask(
    client: &Client,
    node: Option<NodeId>,
    within: Duration,
) -> Result<Finished, CommandFailure> {
    let FromNode { node, told: (height, not_heard) } = client.settle(node, within).await?;
    let human = settled_text(height, &not_heard, node);
    Ok(Report { human, json: settled_json(height, &not_heard, node) }.into())
}
