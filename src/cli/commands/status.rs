//! `paxbank status`: shows the state of all nodes.

use clap::Args;
use serde_json::json;

use super::NodesArgs;
use crate::cli::{Failure, Finished, Report};
use crate::client::json;
use crate::client::{Client, State, Status, StatusReport};
use crate::types::{NodeId, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank status --nodes 127.0.0.1:8001,127.0.0.1:8002
  paxbank status --output json";

const NOTES: &str = "\
Each address is asked once, all at the same time, for two seconds, or longer if a node is far away. A node is a baby
until every peer has confirmed that it knows it, a zombie while it catches up, ready when it serves clients, stopped
when it stopped for good.

Exit status: 0 if any node answers, 3 if none does, 5 if a node that --nodes or PAXBANK_NODES names has stopped for
good. A peer that such a node only lists does not count, so that a health check of one node fails for that node alone.";

/// Shows the state of all nodes.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowStatus {
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ShowStatus {
    pub(super) async fn run(self) -> Result<Finished, Failure> {
        ask(&self.nodes.client()?).await
    }
}

/// Asks all nodes for their state.
pub(super) async fn ask(client: &Client) -> Result<Finished, Failure> {
    let statuses = client.status().await?;
    let named = client.given_nodes();
    let stopped = |status: &&Status| status.state == State::Stopped && named.contains(&status.node);
    let status = if statuses.nodes.values().flatten().any(|status| stopped(&status)) { 5 } else { 0 };
    Ok(Finished { report: Some(report(&statuses)), status })
}

fn report(report: &StatusReport) -> Report {
    let nodes = report
        .nodes
        .iter()
        .map(|(node, status)| (node.to_string(), json::value(&json::StatusJson::new(status.as_ref()))));
    let failed = report.failed.iter().map(|(address, error)| (address.clone(), json!(error.to_string())));
    let json = json!({
        "nodes": nodes.collect::<serde_json::Map<_, _>>(),
        "failed": failed.collect::<serde_json::Map<_, _>>(),
    });
    let mut human = table(report);
    for status in report.nodes.values().flatten() {
        if let Some(reason) = &status.reason {
            human.push_str(&format!("\n{}, {}: {reason}", status.node, status.state.name()));
        }
    }
    let accesses = report.nodes.values().flatten().filter_map(|status| Some((status.node, status.access.as_ref()?)));
    for (node, access) in accesses {
        if access.open {
            human.push_str(&format!("\n{node}: whoever can reach it may do everything; see paxbank certs"));
        }
        if let Some(trouble) = &access.trouble {
            human.push_str(&format!("\n{node}: {trouble}"));
        }
    }
    for error in report.failed.values() {
        human.push_str(&format!("\n{error}"));
    }
    Report { human, json }
}

/// Formats the state of all nodes as a table with aligned columns.
fn table(report: &StatusReport) -> String {
    let head = ["node", "state", "height", "behind", "tip", "log", "ballot", "peers up", "store"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(report.nodes.iter().map(|(node, status)| row(node, status.as_ref())));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<_> = (0..head.len()).map(width).collect();
    let line = |row: &[String; 9]| {
        let cells: Vec<_> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn row(node: &NodeId, status: Option<&Status>) -> [String; 9] {
    let unknown = || "-".to_owned();
    let Some(status) = status else {
        let mut row = [(); 9].map(|()| unknown());
        (row[0], row[1]) = (node.to_string(), "unreachable".to_owned());
        return row;
    };
    let peers = nodes_text(&status.peers_up);
    [
        node.to_string(),
        status.state.name().to_owned(),
        status.height.to_string(),
        status.behind.to_string(),
        status.tip.short(),
        status.log.map_or_else(unknown, |log| log.to_string()),
        status.ballot.map_or_else(unknown, |ballot| ballot.to_string()),
        if peers.is_empty() { "none".to_owned() } else { peers },
        status.store.clone(),
    ]
}
