//! `paxbank status`: shows the state of all nodes.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde_json::json;

use crate::actors::shared::advice::join_reasons;
use crate::cli::commands::NodesArgs;
use crate::cli::commands::shared::columns;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, LastHeard, State, Status, StatusReport};
use crate::ledger::Overdraft;
use crate::node::monitor::Hindrance;
use crate::output::json;
use crate::types::{NodeId, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank status --nodes 127.0.0.1:8001,127.0.0.1:8002
  paxbank status --output json";

const NOTES: &str = "\
All addresses are asked once, in parallel, with a timeout of two seconds (longer for distant nodes). The states are:
  baby     the node has a new store, and waits until every peer has confirmed it
  zombie   the node has restarted, and is catching up
  ready    the node serves clients
  stopped  the node has stopped permanently
A ready node whose store fails is shown as cannot_write, although its state in JSON stays ready.

Voters are listed first. Below the table, each offline site is shown with its last contact and whether it stopped with
everything settled. Shops are shown with their last report, their use of their limits, and anything that needs
attention.

Exit status: 0 at least one node responded, 3 none did, 5 a node in --nodes or PAXBANK_NODES has stopped permanently.
Other stopped nodes do not count, so that a script can ask about one node.";

const OPEN_ACCESS_WARNING: &str = "anyone who can reach it has full access; see paxbank certs";

const CANNOT_WRITE_ADVICE: &str =
    "Such a node approves nothing, and resumes automatically once you fix the cause. For advice, run paxbank doctor.";

/// Shows the state of all nodes.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowStatus {
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ShowStatus {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        ask(&self.nodes.client()?).await
    }
}

/// Asks all nodes for their state.
pub(in crate::cli::commands) async fn ask(client: &Client) -> Result<Finished, CommandFailure> {
    let statuses = client.status().await?;
    let named = client.given_nodes();
    let is_named_and_stopped = |status: &Status| status.state == State::Stopped && named.contains(&status.node);
    let status = if statuses.nodes.values().flatten().any(is_named_and_stopped) { 5 } else { 0 };
    Ok(Finished { report: Some(report(&statuses)), status })
}

fn report(report: &StatusReport) -> Report {
    let nodes = report.nodes.keys().map(|node| (node.to_string(), json::value(&json::StatusJson::new(report, *node))));
    let failed = report.failed.iter().map(|(address, error)| (address.clone(), json!(error.to_string())));
    let mut json = json!({
        "nodes": nodes.collect::<serde_json::Map<_, _>>(),
        "failed": failed.collect::<serde_json::Map<_, _>>(),
    });

    let mut lines = vec![table(report)];
    lines.extend(write_failures(report));
    if let Some(voters) = report.voters() {
        json["voters"] = json!(voters);
        lines.push(roles(report, voters));
    }

    // Below the table: when each absent node was last heard, the allowances, and the remarks of the nodes.
    let off = report.sites_off();
    for (node, status) in &report.nodes {
        let last = report.last_heard(*node);
        let absence = (status.is_none() && (last.is_some() || off.contains(node))).then(|| LastHeard::text(last));
        lines.extend(join_reasons([absence, report.report_text(*node)]).map(|news| format!("{node}: {news}")));
    }
    lines.extend(report.nodes.keys().filter_map(|site| Some(format!("{site} {}", report.allowance_of(*site)?))));

    let statuses = || report.nodes.values().flatten();
    let reasons = statuses().filter_map(|status| {
        let reason = status.write_failure().map_or(status.reason.as_deref(), |failure| failure.other_reasons)?;
        Some((status.node, format!(", {}: {reason}", state_name(status))))
    });
    let accesses = statuses().flat_map(|status| {
        let open = status.access.as_ref().filter(|access| access.open).map(|_| OPEN_ACCESS_WARNING);
        let trouble = status.access.as_ref().and_then(|access| access.trouble.as_deref());
        open.into_iter().chain(trouble).map(|text| (status.node, format!(": {text}")))
    });
    let delays = statuses().filter_map(|status| {
        let sites = &status.levels.as_ref()?.due.sweeps_wait_for;
        let text = format!(": sweeps wait for {}, where a top-up may have renewed an expired card", nodes_text(sites));
        (!sites.is_empty()).then_some((status.node, text))
    });

    let overdrafts = report.nodes.keys().filter_map(|node| {
        let settings = report.overdrafts_of(*node).filter(|settings| !settings.is_empty())?;
        Some((*node, format!(": overdrafts {}", Overdraft::list_text(&settings))))
    });

    // A bank with named voters can have many nodes, so nodes with the same remark share a line there.
    let mut remarks: Vec<(Vec<NodeId>, String)> = Vec::new();
    for (node, text) in reasons.chain(accesses).chain(delays).chain(overdrafts) {
        match remarks.iter_mut().find(|(_, other)| *other == text && report.voters().is_some()) {
            Some((nodes, _)) => nodes.push(node),
            None => remarks.push((vec![node], text)),
        }
    }
    lines.extend(remarks.iter().map(|(nodes, text)| format!("{}{text}", nodes_text(nodes))));

    let concerns = report.concerns();
    lines.extend(concerns.iter().map(|concern| format!("{}: {}", concern.site, concern.text)));
    if !concerns.is_empty() {
        json["concerns"] = json!(concerns);
    }
    lines.extend(report.unexpected_failures().values().map(ToString::to_string));
    Report { human: lines.join("\n"), json }
}

/// Lists the nodes that cannot write, with one line for each cause, because nodes may share a Redis.
fn write_failures(report: &StatusReport) -> Vec<String> {
    let mut by_cause: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for status in report.nodes.values().flatten() {
        if let Some(failure) = status.write_failure() {
            by_cause.entry(failure.cause).or_default().push(status.node);
        }
    }

    let mut lines = Vec::new();
    for (cause, nodes) in &by_cause {
        let store = if nodes.len() == 1 { "its store" } else { "their stores" };
        lines.push(format!("{} cannot write to {store}: {cause}", nodes_text(nodes)));
    }
    if !lines.is_empty() {
        lines.push(CANNOT_WRITE_ADVICE.to_owned());
    }
    lines
}

fn state_name(status: &Status) -> &'static str {
    match status.state {
        State::Ready if status.write_failure().is_some() => Hindrance::Store.name(),
        state => state.name(),
    }
}

/// Names the voters, and counts the other sites. Those that are off have no row in the table, and are named here.
fn roles(report: &StatusReport, voters: &BTreeSet<NodeId>) -> String {
    let sites = report.nodes.keys().filter(|node| !voters.contains(node)).count();
    let off = report.sites_off();
    let names = if off.is_empty() { String::new() } else { format!(" ({})", nodes_text(&off)) };
    format!("voters: {}; sites without a vote: {} on, {} off{names}", nodes_text(voters), sites - off.len(), off.len())
}

/// Formats the state of all nodes as a table with aligned columns.
fn table(report: &StatusReport) -> String {
    let head = ["node", "state", "height", "behind", "tip", "log", "ballot", "peers up", "store"];
    let off = report.sites_off();
    let mut shown: Vec<_> = report.nodes.iter().filter(|(node, _)| !off.contains(node)).collect();
    // The voters come first.
    shown.sort_by_cached_key(|(node, _)| report.is_shop(**node));
    columns::table(head, shown.into_iter().map(|(node, status)| row(node, status.as_ref())))
}

fn row(node: &NodeId, status: Option<&Status>) -> [String; 9] {
    let unknown = || "-".to_owned();
    let Some(status) = status else {
        let mut row: [String; 9] = std::array::from_fn(|_| unknown());
        row[0] = node.to_string();
        row[1] = "unreachable".to_owned();
        return row;
    };
    let (sites, voters): (Vec<_>, Vec<_>) = status.peers_up.iter().partition(|peer| status.is_shop(**peer));
    let peers = match sites.len() {
        0 => nodes_text(voters),
        1 => format!("{} + 1 site", nodes_text(voters)),
        sites => format!("{} + {sites} sites", nodes_text(voters)),
    };
    let peers = peers.trim_start_matches(" + ").to_owned();
    [
        node.to_string(),
        state_name(status).to_owned(),
        status.height.to_string(),
        status.behind.to_string(),
        status.tip.short(),
        status.log.map_or_else(unknown, |log| log.to_string()),
        status.ballot.map_or_else(unknown, |ballot| ballot.to_string()),
        if peers.is_empty() { "none".to_owned() } else { peers },
        status.store.clone(),
    ]
}
