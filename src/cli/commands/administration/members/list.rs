//! `paxbank members` without a subcommand: lists the nodes of a bank.

use std::time::Duration;

use serde_json::json;

use crate::cli::commands::shared::columns;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, FromNode};
use crate::output::json;
use crate::output::render::wording::is_for_terminal;
use crate::types::shell::paxbank;
use crate::types::time::duration_text;
use crate::types::{Height, NodeId};
use crate::wire::client::MemberStatus;

pub(super) async fn show(client: &Client, within: Duration) -> Result<Finished, CommandFailure> {
    let FromNode { node, told } = client.members(within).await?;
    let gaps = client.chain_gaps(Some(node)).await;
    let human = match is_for_terminal() {
        true => table(&told, node),
        false => told.iter().map(|member| line(member, node)).collect::<Vec<_>>().join("\n"),
    };

    let members = told.iter().map(|member| (member.node.to_string(), json::value(&json::MemberJson::from(member))));
    let members = members.collect::<serde_json::Map<_, _>>();
    Ok(Report { human, json: json!({ "members": members, "node": node }) }.with_gaps(gaps).into())
}

/// Formats the members for a terminal, with advice below the table.
fn table(members: &[MemberStatus], responder: NodeId) -> String {
    let rows = members.iter().map(|member| row(member, responder));
    let mut lines = vec![columns::table(["node", "role", "joined", "store since", "state"], rows)];
    lines.extend(members.iter().filter_map(advice));
    lines.join("\n")
}

fn row(member: &MemberStatus, responder: NodeId) -> [String; 5] {
    let state = match (member.heir, member.peer.away_ms) {
        (Some(successor), _) => format!("removed, with the successor {successor}"),
        _ if member.peer.returns => "stopped after a restore".to_owned(),
        _ if member.outside => "waiting to be added".to_owned(),
        (None, Some(ms)) if member.node != responder => format!("unreachable for {}", seconds(ms)),
        _ => "active".to_owned(),
    };
    let role = match member.votes {
        _ if member.outside || member.heir.is_some() => "-",
        Some(true) => "voter",
        Some(false) => "no vote",
        None => "member",
    };
    let block = |height: Height| match height {
        _ if member.outside => "-".to_owned(),
        Height(0) => "genesis".to_owned(),
        height => format!("block {height}"),
    };
    [member.node.to_string(), role.to_owned(), block(member.joined), block(member.since), state]
}

fn advice(member: &MemberStatus) -> Option<String> {
    let node = member.node;
    let replace = paxbank("members replace").arg(node);
    if member.heir.is_some() {
        None
    } else if member.peer.returns {
        Some(format!("To readmit {node}: {replace}"))
    } else if member.outside {
        Some(format!("To add {node}: {}", paxbank("members add").arg(node)))
    } else {
        member.peer.newcomer.map(|_| {
            format!("{node} was started with a different store, so check its --store. Only if the old store is lost: {replace}")
        })
    }
}

/// Formats a member for a pipe, in the line that scripts know.
fn line(member: &MemberStatus, responder: NodeId) -> String {
    let node = member.node;
    if let Some(successor) = member.heir {
        return format!("{node}  has left; {successor} serves its customers");
    }
    if member.peer.returns {
        return format!("{node}  has stopped, because the bank was restored: {}", paxbank("members replace").arg(node));
    }
    if member.outside {
        return format!("{node}  does not belong to the bank, and is there: {}", paxbank("members add").arg(node));
    }

    let since = match (member.joined, member.since) {
        (Height(0), Height(0)) => "since the beginning".to_owned(),
        (joined, since) if joined == since => format!("since block {joined}"),
        (_, since) => format!("with a new store since block {since}"),
    };
    let state = match (member.peer.away_ms, member.peer.newcomer) {
        _ if node == responder => String::new(),
        (away_ms, Some(_)) => {
            let away = away_ms.map_or_else(String::new, |ms| format!("away for {}, and ", seconds(ms)));
            let replace = paxbank("members replace").arg(node);
            format!(
                "; {away}a node with another store has come under its name: if the store of {node} is gone for good, \
                 run {replace}; if not, stop the other one"
            )
        }
        (Some(ms), None) => format!("; away for {}", seconds(ms)),
        (None, None) => String::new(),
    };

    let role = member.votes.map_or("", |votes| if votes { "voter, " } else { "no vote, " });
    format!("{node}  {role}{since}{state}")
}

fn seconds(ms: u64) -> String {
    duration_text(Duration::from_secs(ms / 1_000))
}
