//! `paxbank members voters`: names the nodes that vote.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::json;

use super::{DeadlineArgs, INTERRUPTED, NodesArgs};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::FromNode;
use crate::ledger::Election;
use crate::types::{NodeId, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank members voters A B C       these three vote; all other sites may be offline";

const NOTES: &str = "\
List all voters at once: 1, 3, 5 or 7 nodes that are always online. Settlement needs a majority of them (a quorum).
All other nodes, including those added later, do everything except vote, and the bank can then have up to 64 nodes.
You can change the voters at any time.

All nodes restart automatically.

Exit status: 0 these nodes vote, 2 usage error, 3 timed out (safe to repeat), 130 interrupted.";

/// Chooses the nodes that vote, so that all others may be offline for any length of time.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(super) struct NameVoters {
    /// All voters.
    #[arg(required = true, value_name = "NODE", value_delimiter = ',')]
    voters: Vec<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl NameVoters {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let voters: BTreeSet<_> = self.voters.iter().copied().collect();
        if voters.len() < self.voters.len() {
            return Err(CommandFailure::usage("A voter is listed twice. List each of them once."));
        }
        if !Election::is_valid_count(voters.len()) {
            return Err(CommandFailure::usage(format!("A bank needs 1, 3, 5 or 7 voters, not {}.", voters.len())));
        }
        let client = self.nodes.client()?;
        let FromNode { node, told } =
            unless_interrupted(client.name_voters(&voters, self.deadline.deadline), INTERRUPTED).await?;
        let human = format!(
            "The voters are {} (from node {node} at height {told}). Other sites may be off for any time.",
            nodes_text(&voters)
        );
        Ok(Report { human, json: json!({ "voters": voters, "height": told, "node": node }) }.into())
    }
}
