//! `paxbank verify`: verifies the chains of all nodes, and trusts none of them.

mod comparison;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::future::join;
use serde_json::json;

use self::comparison::{Comparison, NodeChain, NodeResults};
use crate::cli::commands::shared::columns;
use crate::cli::commands::whole_chain::anchor::Anchor;
use crate::cli::commands::whole_chain::unsettled::{ApprovalCounts, UnsettledCounts};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, ClientError, NodeError, StatusReport};
use crate::ledger::Genesis;
use crate::output::render::wording::{UNREACHABLE, is_for_terminal};
use crate::output::render::{agreement_text, chain_ends_json, chain_ends_text, two_histories_at};
use crate::types::{Height, NodeId};
use crate::wire::client::FailureCode;

const EXAMPLES: &str = "Examples:
  paxbank verify
  paxbank verify --quick       for a retail chain: saves the shops' bandwidth
  paxbank verify --output json";

const NOTES: &str = "\
The command fetches each node's chain, up to its height at the start, and verifies every hash, entry and balance, and
that no money was created or lost. All nodes must have the same block at each height. Unsettled approvals are not
verified, but are counted for each site. The command lists all restores, and prints an anchor, HEIGHT:HASH, with which
paxbank import --anchor detects later edits of this history.

With --quick, each shop sends only its last block, whose hash covers its whole history. A shop with an embedded store
checks its older blocks in the background, and any damage that it has found is reported.

Exit status: 0 all fetched chains are valid (unreachable nodes are listed), 3 no node reachable, 5 a chain is damaged
or two chains differ.";

/// Verifies and compares the chains of all nodes.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Verify {
    /// Fetch only the last block of each shop, and the whole chains of the voters.
    #[arg(long)]
    quick: bool,
    /// How long to keep trying to reach the nodes, and then for each page, such as 500ms, 10s or 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Verify {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        verify(&self.nodes.client()?, self.deadline.deadline, self.quick).await
    }
}

/// Fetches the chains of all nodes, verifies and compares them.
pub(in crate::cli::commands) async fn ask(client: &Client, within: Duration) -> Result<Finished, CommandFailure> {
    let is_quick = false;
    verify(client, within, is_quick).await
}

async fn verify(client: &Client, within: Duration, is_quick: bool) -> Result<Finished, CommandFailure> {
    // Both requests run at the same time, so that silent nodes cost only one timeout.
    let (report, heights) = join(client.status(), client.chain_heights(within)).await;
    let report = report.unwrap_or_default();
    let (heights, missing) = heights?;
    let mut results = NodeResults::default();
    for (node, error) in missing {
        results.record_failure(node, error)?;
    }
    let chain_of = |(node, last)| {
        let is_shop = report.is_shop(node);
        NodeChain { node, last, is_shop, is_whole: !(is_quick && is_shop) }
    };
    let mut chains: Vec<_> = heights.into_iter().map(chain_of).collect();
    check_reported_damage(&chains, &report, &mut results)?;
    let Some(genesis) = common_genesis(client, within, &chains, &mut results).await? else {
        return Err(none_verified(&results, &report));
    };
    chains.retain(|chain| !results.not_heard.contains_key(&chain.node));
    let approved = ApprovalCounts::new(genesis.nodes(), &report);
    let unsettled = Comparison::new(client, within, &genesis, chains, approved, &mut results).run().await?;

    // A stolen shop could append valid blocks of its own, so the anchor is that of a voter if one has responded.
    let whole = results.sound.iter().filter(|(_, end)| end.is_whole);
    let Some((_, end)) = whole.max_by_key(|(node, end)| (!report.is_shop(**node), end.height)) else {
        return Err(none_verified(&results, &report));
    };
    Ok(finished(client, &results, Anchor { height: end.height, hash: end.tip }, &unsettled).into())
}

/// Fails if a node whose older blocks are not fetched has found one of them damaged.
fn check_reported_damage(
    chains: &[NodeChain],
    report: &StatusReport,
    results: &mut NodeResults,
) -> Result<(), CommandFailure> {
    for node in chains.iter().filter(|chain| !chain.is_whole).map(|chain| chain.node) {
        let Some(Some(status)) = report.nodes.get(&node) else {
            results.record_failure(node, ClientError::Late(Arc::new(NodeError::Silent { node })))?;
            continue;
        };
        if let Some(reason) = status.damage_report() {
            return Err(CommandFailure::damage(format!("the chain of node {node}: {reason}")));
        }
    }
    Ok(())
}

/// Fetches the genesis of each whole chain, and fails unless all are equal. Returns `None` if no node has sent one.
async fn common_genesis(
    client: &Client,
    within: Duration,
    chains: &[NodeChain],
    results: &mut NodeResults,
) -> Result<Option<Genesis>, CommandFailure> {
    let mut first: Option<(NodeId, Genesis)> = None;
    for node in chains.iter().filter(|chain| chain.is_whole).map(|chain| chain.node) {
        match (client.genesis(Some(node), within).await, &first) {
            (Ok(genesis), None) => first = Some((node, genesis.told)),
            (Ok(genesis), Some((other, known))) if genesis.told.id() != known.id() => {
                return Err(CommandFailure::damage(two_histories_at(*other, node, Height(0))));
            }
            (Ok(_), Some(_)) => {}
            (Err(error), _) => results.record_failure(node, error)?,
        }
    }
    Ok(first.map(|(_, genesis)| genesis))
}

/// Returns the failure if no node has sent its whole chain: that of a voter, because shops may be off.
fn none_verified(results: &NodeResults, report: &StatusReport) -> CommandFailure {
    match results.not_heard.iter().min_by_key(|(node, _)| report.is_shop(**node)) {
        Some((_, error)) => error.clone().into(),
        None => CommandFailure { code: "no_node", status: 3, message: "No voter responded. Try again.".to_owned() },
    }
}

/// Reason why a chain is not verified.
pub(in crate::cli::commands) enum VerifyError {
    Damage(CommandFailure),
    NotHeard(ClientError),
}

impl VerifyError {
    fn damage(message: String) -> Self {
        Self::Damage(CommandFailure::damage(message))
    }

    /// Returns the error of an unreachable node.
    ///
    /// # Errors
    /// The chain is damaged, which ends the command.
    pub(super) fn or_not_heard(self) -> Result<ClientError, CommandFailure> {
        match self {
            Self::Damage(failure) => Err(failure),
            Self::NotHeard(error) => Ok(error),
        }
    }

    /// Classifies an error. A node that cannot read its store, or sends data that cannot be decoded, is damaged. Any
    /// other was unreachable.
    pub(in crate::cli::commands) fn of(node: NodeId, error: ClientError) -> Self {
        match error.node_error().as_deref() {
            Some(NodeError::Garbled { why, .. }) => Self::damage(format!("the chain of node {node}: {why}")),
            Some(NodeError::Failed { failure, .. }) if error.has_code(FailureCode::Store) => {
                Self::damage(format!("the chain of node {node}: {failure}"))
            }
            _ => Self::NotHeard(error),
        }
    }
}

fn finished(client: &Client, results: &NodeResults, anchor: Anchor, unsettled: &UnsettledCounts) -> Report {
    let NodeResults { sound, not_heard, restores } = results;
    let mut human = if is_for_terminal() { table(results) } else { chain_ends_text(sound) };
    for (node, error) in not_heard {
        human.push_str(&format!("\n{node}  {UNREACHABLE}: {error}"));
    }
    human.push_str(&unsettled.lines());
    for restore in restores {
        human.push_str(&format!("\n{restore}"));
    }
    human.push_str(&format!("\nanchor {anchor}"));

    let mut json = chain_ends_json(sound);
    let not_heard = not_heard.iter().map(|(node, error)| (node.to_string(), json!(error.to_string())));
    json["cluster"] = json!(client.cluster());
    json["not_heard"] = not_heard.collect::<serde_json::Map<_, _>>().into();
    json["unsettled"] = unsettled.json();
    json["restores"] = json!(restores);
    json["anchor"] = json!(anchor.to_string());
    Report { human, json }
}

/// Formats the verified chains for a terminal.
fn table(results: &NodeResults) -> String {
    let rows = results.sound.iter().map(|(node, end)| {
        let finding = if end.is_whole { "valid" } else { "last block matches" };
        [node.to_string(), finding.to_owned(), end.height.to_string(), end.tip.short(), end.totals.to_string()]
    });
    let table = columns::table(["node", "chain", "height", "tip", "total funds"], rows);
    format!("{table}\n{}", agreement_text(&results.sound))
}
