//! `paxbank upgrade`: raises the format level of the chain.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::json;

use super::{DeadlineArgs, NodesArgs};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::FromNode;
use crate::types::NodeId;

const EXAMPLES: &str = "Examples:
  paxbank upgrade
  paxbank upgrade --without C          node C is off for good";

const NOTES: &str = "\
The format level defines what blocks may hold. A bank raises it by itself, up to the level that its first program reads.
Run this command when all nodes have a newer program, to use what is new. docs/upgrading.md lists the levels.

There is no way back. All nodes must read the new level, and no older version opens their stores afterwards. Older
clients still pay and read balances; to read the chain they need the new version too. So update the machines of backups,
webhooks and feeds first: an older export --follow or follow ends when the level rises.

Exit status: 0 the level is in force, or already was; 2 wrong use, or a node runs too old a version; 3 not in time, or
a node could not be reached: run it again, which is safe; 130 interrupted.";

/// Raises the format level of the chain to the newest one.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Upgrade {
    /// A node that is off for good, and need not read the new level. May be repeated.
    #[arg(long, value_name = "NODE")]
    without: Vec<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Upgrade {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let without: BTreeSet<NodeId> = self.without.into_iter().collect();
        let client = self.nodes.client()?;
        let consequence = "the level may still rise. Run the command again, which is safe";
        let FromNode { node, told } =
            unless_interrupted(client.upgrade(&without, self.deadline.deadline), consequence).await?;
        let (level, height) = told;
        let human = format!("The chain has the format level {level} (from node {node} at height {height}).");
        Ok(Report { human, json: json!({ "level": level, "height": height, "node": node }) }.into())
    }
}
