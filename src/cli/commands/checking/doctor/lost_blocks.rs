//! The checks of `paxbank doctor` for shops that have blocks which their voters lack (B10).
//!
//! After its readmission, a shop reports such blocks in its own status.

use std::collections::BTreeMap;

use super::CheckResults;
use crate::cli::commands::whole_chain::lost_blocks::{LostBlocks, is_unused_since_restore};
use crate::client::{Client, Fault, State, Status, StatusReport};
use crate::types::{Height, NodeId, nodes_text};

const RESTORE: &str = "Stop it, move its store away, and run paxbank restore with the newest backup and exports from \
                       the shops.";

const KEEP_STORE: &str = "Check the claim with paxbank import --compare and the newest backup. If it is true, stop all \
                          payments at this node, keep its store, and follow \"If the only voter starts from old data\" \
                          in the recovery reference.";

pub(super) async fn check_all(client: &Client, report: &StatusReport, findings: &mut CheckResults) {
    for warning in LostBlocks::of(report, |_| true).warnings(client, report).await {
        findings.warning(Fault::LostBlocks, "bank", warning, None);
    }

    // A node that is not ready serves no balances, and its status already has advice.
    for voter in report.believed().filter(|status| status.state == State::Ready) {
        let Some(chains) = longer_chains(voter) else { continue };
        let message = format!(
            "is the only voter, but lacks blocks that {} reported, up to block {}. It seems to have started from an \
             old file or an empty store, so its balances may be outdated",
            nodes_text(chains.keys()),
            chains.values().max().copied().unwrap_or_default()
        );
        let is_empty = voter.height == Height(0) && voter.log == Some(0);
        let is_unused = is_empty || is_unused_since_restore(client, report).await;
        findings.warning(Fault::LostBlocks, voter.node, message, if is_unused { RESTORE } else { KEEP_STORE });
    }
}

/// Returns true if a shop claims blocks that the only voter lacks.
pub(super) fn is_ahead_of_voter(shop: NodeId, report: &StatusReport) -> bool {
    report.believed().filter_map(longer_chains).any(|chains| chains.contains_key(&shop))
}

fn longer_chains(voter: &Status) -> Option<&BTreeMap<NodeId, Height>> {
    voter.access.as_ref().map(|access| &access.longer_chains).filter(|chains| !chains.is_empty())
}
