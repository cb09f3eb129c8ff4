//! `paxbank drain`: moves a site's part of shared accounts to the other sites, before the site is stopped.
//!
//! A site is a node at which customers can pay. Each site keeps a part of the money of a shared account.

use clap::Args;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::FromNode;
use crate::output::render::settled_json;
use crate::output::render::wording::UNREACHABLE;
use crate::types::shell::paxbank;
use crate::types::{NodeId, nodes_text};
use crate::wire::remarks::UNDRAINED;

const EXAMPLES: &str = "Examples:
  paxbank drain B && ssh site-b systemctl stop paxbank";

const NOTES: &str = "\
A customer who pays at several sites has a site balance at each of them, which nobody can spend while that site is
stopped. Draining moves these funds to the other sites, and the site accepts none back until it restarts. A site
without a vote moves the funds of all its customers to a voter. Any other site keeps the accounts that only it can
spend.

Drain a site while the others are up. If the drain fails, the site keeps working as before. If you interrupt the
command, the site may still finish within a few seconds, which paxbank status shows.

Exit status: 0 the move is settled, 2 usage error, 3 timed out, 130 interrupted.";

/// Moves a site's balances to the other sites, before you stop its node.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct DrainCommand {
    /// The node that you want to stop.
    node: NodeId,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl DrainCommand {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let node = self.node;
        let consequence = format!(
            "{node} may still finish the drain within a few seconds, and then accepts no funds of shared accounts \
             until it restarts. Check with paxbank status, and run {} again before you stop it.",
            paxbank("drain").arg(node)
        );
        let FromNode { node, told: (height, not_heard) } =
            unless_interrupted(client.drain(node, self.deadline.deadline), &consequence).await?;

        let human = format!(
            "what {node} could spend of accounts of all sites is at the others, by block {height}; it takes none until it is started again"
        );
        let human = match not_heard.is_empty() {
            true => human,
            false => {
                let missing = nodes_text(&not_heard);
                format!(
                    "{human}; {UNREACHABLE}: {missing}. Accounts that only these sites share with {node} keep their money there, and \
                     what these sites had given may still arrive"
                )
            }
        };

        let undrained = match client.conditions_of(node).await.map(|conditions| conditions.undrained) {
            Some(0) => None,
            Some(count) => Some(format!("{UNDRAINED}: {count}")),
            None => Some("The node did not report whether funds are left there. Check with paxbank status.".to_owned()),
        };

        let mut json = settled_json(height, &not_heard, node);
        let Some(undrained) = undrained else { return Ok(Report { human, json }.into()) };
        let human = format!("{human}\n{node}: {undrained}");
        json["warning"] = undrained.into();
        Ok(Report { human, json }.into())
    }
}
