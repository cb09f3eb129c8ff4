//! `paxbank members replace --waiting`: brings back all shops that have asked to return after a restore (B8).

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};

use super::Replace;
use super::returning::bring_back;
use crate::cli::commands::whole_chain::lost_blocks::LostBlocks;
use crate::cli::consent::Consent;
use crate::cli::{CommandFailure, Finished, Output, Report, remark};
use crate::client::{Client, MemberStatus, State, StatusReport};
use crate::ledger::members::ENDED_STORE;
use crate::types::{NodeId, nodes_text};

/// Number of shops that come back at the same time. Each fetches the whole chain from the voters.
const AT_ONCE: usize = 4;

/// The exit status of a command that was interrupted.
const INTERRUPTED: u8 = 130;

impl Replace {
    pub(super) async fn bring_back_waiting(&self, client: &Client, output: Output) -> Result<Finished, CommandFailure> {
        let within = self.deadline.deadline;
        let members = client.members(within).await?.told;
        if let Some(unknown) = self.except.iter().find(|name| members.iter().all(|member| member.node != **name)) {
            return Err(CommandFailure::usage(format!("--except names {unknown}, which the bank does not know")));
        }

        let status = client.direct_status().await?;
        let mut waiting = waiting_shops(&status)?;
        waiting.retain(|shop| !self.except.contains(shop));

        let lost_blocks = LostBlocks::of(&status, |shop| waiting.contains(&shop));
        let warnings = match self.yes {
            true => lost_blocks.warnings_at_readmission(),
            false => lost_blocks.warnings(client, &status).await,
        };
        for warning in warnings {
            remark(warning);
        }

        if !waiting.is_empty() {
            let what = format!(
                "These shops ask to return: {}. The restore has undone all removals since the backup, so a stolen \
                 server may be among them. Exclude it with --except.",
                nodes_text(&waiting)
            );
            Consent::new(self.yes, output).confirm(&what, "Are all of them yours?")?;
        }

        let mut lines = Vec::from_iter(waiting.is_empty().then(|| "No shop waits to be let in.".to_owned()));
        let mut results = serde_json::Map::new();
        let mut worst = 0;
        let returns = waiting.iter().map(|shop| async move { (shop, bring_back(client, *shop, within).await) });
        let mut returns = stream::iter(returns).buffered(AT_ONCE);
        while let Some((shop, result)) = returns.next().await {
            let Finished { report, status } = match result {
                Err(failure) if failure.status == INTERRUPTED => return Err(failure),
                result => result.unwrap_or_else(|failure| not_back(*shop, &failure)),
            };
            worst = worst.max(status);
            if let Some(Report { human, json }) = report {
                lines.push(human);
                results.insert(shop.to_string(), json);
            }
        }

        let absent = members.iter().filter(|member| member.heir.is_none() && is_absent(member));
        let missing: Vec<_> = absent.map(|member| member.node).filter(|site| !waiting.contains(site)).collect();
        if !missing.is_empty() {
            lines.push(format!("Not back: {}. A shop that asks later needs this command again.", nodes_text(&missing)));
        }

        let mut json = json!({ "shops": Value::Object(results), "missing": missing });
        if !lost_blocks.by_shop().is_empty() {
            json["lost_blocks"] = json!(lost_blocks.by_shop());
        }
        Ok(Finished { report: Some(Report { human: lines.join("\n"), json }), status: worst })
    }
}

/// Returns true if a site was not let in since the restore, or has never connected after that.
fn is_absent(member: &MemberStatus) -> bool {
    let is_unheard = member.peer.away_ms.is_some() && member.peer.last_heard.is_none();
    member.peer.store == Some(ENDED_STORE) || member.since > member.joined && is_unheard
}

/// Returns the shops that have asked any voter to return.
fn waiting_shops(report: &StatusReport) -> Result<BTreeSet<NodeId>, CommandFailure> {
    let voters = || report.believed().filter(|status| !report.is_shop(status.node));
    if !voters().any(|status| status.state == State::Ready) {
        let message =
            "no voter is ready, so the waiting shops cannot be listed. Run paxbank doctor to find out why".to_owned();
        return Err(CommandFailure { code: "not_ready", status: 3, message });
    }
    let asking = voters().flat_map(|status| &status.peers).filter(|(_, peer)| peer.returns).map(|(shop, _)| *shop);
    let has_left = |shop: &NodeId| report.believed().any(|status| status.heirs.contains_key(shop));
    Ok(asking.filter(|shop| report.is_shop(*shop) && !has_left(shop)).collect())
}

fn not_back(shop: NodeId, failure: &CommandFailure) -> Finished {
    let CommandFailure { code, status, message } = failure;
    let json = json!({ "code": code, "message": message });
    Finished { report: Some(Report { human: format!("{shop} is not back: {message}"), json }), status: *status }
}
