//! `paxbank members replace` for a shop that has stopped because the bank was restored (B8).
//!
//! Such a shop *returns*: it gets a new store, and repeats the approvals of its old one that the restored bank lacks.
//! It reports its progress as remarks in its status. A *newcomer* is a node that asks to be let in with a new store.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{INTERRUPTED, POLL_INTERVAL};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Client, ClientError, FromNode, MemberStatus};
use crate::ledger::members::ENDED_STORE;
use crate::types::NodeId;
use crate::wire::remarks::{Conditions, NOT_REPEATED, REPEATING};

/// Returns true if a node comes back with the approvals of its old store, so that none is given up.
pub(super) async fn is_returning(client: &Client, shop: NodeId, within: Duration) -> bool {
    let began = Instant::now();
    while let Some(MemberStatus { peer, outside, heir: None, votes, .. }) = client.member(shop).await {
        if votes == Some(true) {
            break;
        }
        // The shop may have crashed after an earlier command, and then comes with another store.
        if peer.newcomer.is_some() && peer.returns {
            return true;
        }
        if !outside && peer.store != Some(ENDED_STORE) {
            // An earlier command may have let it in.
            return peer.away_ms.is_none()
                && client.conditions_of(shop).await.is_some_and(|one| one.is_repeating || one.not_repeated.is_some());
        }
        if peer.newcomer.is_some() || began.elapsed() > within {
            return peer.returns;
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

/// Lets the shop in, and waits until it has repeated its approvals.
pub(super) async fn bring_back(client: &Client, shop: NodeId, within: Duration) -> Result<Finished, CommandFailure> {
    let admission = async {
        match client.member(shop).await {
            // The lost bank has added the shop above the fork.
            Some(member) if member.outside || member.peer.away_ms.is_none() && member.lost_after.is_none() => {
                client.add(shop, within).await
            }
            _ => client.replace(shop, within).await,
        }
    };
    let returned = async {
        let admitted = admission.await?;
        Ok::<_, ClientError>((admitted, wait_for_approvals(client, shop, within).await))
    };
    let (FromNode { node, told }, (status, result)) = unless_interrupted(returned, INTERRUPTED).await?;
    let human = format!("{shop} is back, and serves its customers (from node {node} at height {told}); {result}.");
    let json = json!({ "replaced": shop, "height": told, "node": node, "repeated": status == 0, "message": result });
    Ok(Finished { report: Some(Report { human, json }), status })
}

/// Returns the exit status of the command, and the result in words.
async fn wait_for_approvals(client: &Client, shop: NodeId, within: Duration) -> (u8, String) {
    let began = Instant::now();
    loop {
        match client.conditions_of(shop).await {
            Some(Conditions { not_repeated: Some(why), .. }) => return (1, format!("{NOT_REPEATED}: {why}")),
            Some(Conditions { is_repeating: false, .. }) => {
                return (0, "all that it had approved in the lost bank is settled in this one".to_owned());
            }
            _ if began.elapsed() > within => return (3, format!("{REPEATING}, as long as paxbank status says so")),
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}
