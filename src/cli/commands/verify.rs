//! `paxbank verify`: verifies the chains of all nodes, and trusts none of them.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use futures_util::future::join;
use serde_json::json;

use super::unsettled::{ApprovalCounts, UnsettledCounts};
use super::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::render::{replays_json, replays_text, two_histories};
use crate::client::{Client, ClientError, NodeError};
use crate::ledger::{Genesis, Replay};
use crate::types::{Height, NodeId};

const EXAMPLES: &str = "Examples:
  paxbank verify
  paxbank verify --output json";

const NOTES: &str = "\
The whole chain of each node is fetched, page by page, and computed again: every hash, every parent, every entry,
every balance, and that no money is made or lost. Then the chains are compared in pairs, up to the end of the shorter
one. Unsettled approvals are not verified: they are counted by home.

Exit status: 0 all fetched chains are sound (nodes that did not answer are named), 3 no node reachable, 5 a chain is
damaged, or two differ.";

/// Verifies and compares the chains of all nodes.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Verify {
    /// How long to try to reach the nodes, all at the same time, and then for each page: 500ms, 10s, 2m.
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Verify {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        ask(&self.nodes.client()?, self.deadline.deadline).await
    }
}

/// Fetches the chains of all nodes, verifies and compares them.
pub(super) async fn ask(client: &Client, within: Duration) -> Result<Finished, CommandFailure> {
    // Both requests run at the same time, so that silent nodes cost only one timeout.
    let (report, geneses) = join(client.status(), client.geneses(within)).await;
    let (geneses, missing) = geneses?;
    let nodes = geneses.values().next().map(|genesis| genesis.nodes().clone()).unwrap_or_default();
    let mut approved = ApprovalCounts::new(&nodes, &report.unwrap_or_default());
    let mut verified = BTreeMap::new();
    let mut not_heard = BTreeMap::new();
    for (node, error) in missing {
        match VerifyError::of(node, error) {
            VerifyError::Damage(failure) => return Err(failure),
            VerifyError::NotHeard(error) => drop(not_heard.insert(node, error)),
        }
    }
    for (node, genesis) in geneses {
        match verify(client, within, node, &genesis, &mut approved).await {
            Ok(replay) => {
                if let Some(different) = two_histories(node, &replay, &verified) {
                    return Err(CommandFailure::damage(different));
                }
                verified.insert(node, replay);
            }
            Err(VerifyError::Damage(failure)) => return Err(failure),
            Err(VerifyError::NotHeard(error)) => drop(not_heard.insert(node, error)),
        }
    }
    match not_heard.values().next() {
        Some(error) if verified.is_empty() => Err(error.clone().into()),
        _ => {
            let longest = verified.values().max_by_key(|replay| replay.height());
            let unsettled = longest.map(|replay| approved.beyond(replay.bank()));
            Ok(finished(client, &verified, &not_heard, unsettled).into())
        }
    }
}

/// Fetches the chain of a node, and computes it again.
async fn verify(
    client: &Client,
    within: Duration,
    node: NodeId,
    genesis: &Genesis,
    approved: &mut ApprovalCounts,
) -> Result<Replay, VerifyError> {
    let mut replay = Replay::new(genesis);
    approved.observe(replay.bank());
    let mut pages = client.chain(Some(node), Height(1), None, within);
    while let Some(page) = pages.next().await.map_err(|error| VerifyError::of(node, error))? {
        for block in page {
            let fault = |what| VerifyError::damage(format!("block {} of node {node}: {what}", block.height()));
            replay.advance(&block).map_err(|error| fault(error.to_string()))?;
            approved.observe(replay.bank());
        }
    }
    Ok(replay)
}

/// Reason why a chain is not verified.
pub(super) enum VerifyError {
    Damage(CommandFailure),
    NotHeard(ClientError),
}

impl VerifyError {
    fn damage(message: String) -> Self {
        Self::Damage(CommandFailure::damage(message))
    }

    /// Returns the error of a node that was not heard.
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
    /// other was not heard.
    pub(super) fn of(node: NodeId, error: ClientError) -> Self {
        match error.node_error().as_deref() {
            Some(NodeError::Garbled { why, .. }) => Self::damage(format!("the chain of node {node}: {why}")),
            Some(NodeError::Failed { failure, .. }) if error.code() == "store" => {
                Self::damage(format!("the chain of node {node}: {failure}"))
            }
            _ => Self::NotHeard(error),
        }
    }
}

fn finished(
    client: &Client,
    verified: &BTreeMap<NodeId, Replay>,
    not_heard: &BTreeMap<NodeId, ClientError>,
    unsettled: Option<UnsettledCounts>,
) -> Report {
    let mut human = replays_text(verified);
    let mut json = replays_json(verified);
    for (node, error) in not_heard {
        human.push_str(&format!("\n{node}  not heard: {error}"));
    }
    let not_heard = not_heard.iter().map(|(node, error)| (node.to_string(), json!(error.to_string())));
    json["cluster"] = json!(client.cluster());
    json["not_heard"] = not_heard.collect::<serde_json::Map<_, _>>().into();
    if let Some(unsettled) = unsettled {
        human.push_str(&unsettled.lines());
        json["unsettled"] = unsettled.json();
    }
    Report { human, json }
}
