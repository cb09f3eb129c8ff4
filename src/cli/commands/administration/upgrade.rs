//! `paxbank upgrade`: raises the format level of the chain.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::json;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::FromNode;
use crate::types::NodeId;

const EXAMPLES: &str = "Examples:
  paxbank upgrade
  paxbank upgrade --without C          node C is permanently down";

const NOTES: &str = "\
The format level determines what blocks may contain. A bank raises it automatically when it first needs to, so you
need this command only if a message or the upgrade guide (docs/operations/upgrading.md) asks for it. An upgrade cannot
be undone, and all nodes must support the new level.

Exit status: 0 the level is in effect; 2 usage error, or a node is too old; 3 timed out or a node is unreachable (safe
to repeat); 130 interrupted.";

/// Raises the format level of the chain to the newest one.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Upgrade {
    /// A node that is permanently down, and need not support the new level. May be repeated.
    #[arg(long, value_name = "NODE")]
    without: Vec<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Upgrade {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let without: BTreeSet<NodeId> = self.without.into_iter().collect();
        let client = self.nodes.client()?;
        let consequence = "The level may still rise. It is safe to run the command again.";
        let FromNode { node, told } =
            unless_interrupted(client.upgrade(&without, self.deadline.deadline), consequence).await?;
        let (level, height) = told;
        let human = format!("The chain has the format level {level} (from node {node} at height {height}).");
        Ok(Report { human, json: json!({ "level": level, "height": height, "node": node }) }.into())
    }
}
