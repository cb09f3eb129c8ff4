//! Warns that shops which wait for their readmission have blocks that the restored bank lacks (B10).

use std::collections::BTreeMap;

use crate::client::{Client, ClientError, STATUS_WITHIN, StatusReport};
use crate::ledger::Change;
use crate::types::{NodeId, nodes_text};

const RESTORE_AGAIN: &str = "Nothing was admitted or paid since the restore, so you can still include them: stop the \
                             voters, restart a shop that has them, run paxbank export on its server, and repeat \
                             paxbank restore with that file. Otherwise recover them after the readmission with paxbank \
                             members lost.";

const RECOVER_LATER: &str = "A readmitted shop replays only its own approvals. paxbank doctor then reports what is \
                             still missing, which paxbank members lost recovers from the shop's old store.";

const UNKNOWN: &str = "After the readmission, check the old store with paxbank members lost.";

/// The number of blocks that each waiting shop claims to have above the fork, or `None` if that is unknown.
pub(in crate::cli::commands) struct LostBlocks(BTreeMap<NodeId, Option<u64>>);

impl LostBlocks {
    /// Collects the claims of the waiting shops for which `is_wanted` returns true.
    pub(in crate::cli::commands) fn of(report: &StatusReport, is_wanted: impl Fn(NodeId) -> bool) -> Self {
        let mut claims = BTreeMap::new();
        let voters = report.believed().filter(|status| !report.is_shop(status.node));
        for (shop, peer) in voters.flat_map(|status| &status.peers) {
            let has_left = report.believed().any(|status| status.heirs.contains_key(shop));
            if peer.returns && !has_left && is_wanted(*shop) {
                let claim: &mut Option<u64> = claims.entry(*shop).or_default();
                *claim = peer.lost_blocks.max(*claim);
            }
        }

        claims.retain(|_, blocks| *blocks != Some(0));
        Self(claims)
    }

    pub(in crate::cli::commands) fn by_shop(&self) -> &BTreeMap<NodeId, Option<u64>> {
        &self.0
    }

    /// Returns the warnings for an operator who has not decided on the readmission yet.
    pub(in crate::cli::commands) async fn warnings(&self, client: &Client, report: &StatusReport) -> Vec<String> {
        let has_blocks = self.0.values().any(Option::is_some);
        let can_restore_again = has_blocks && is_unused_since_restore(client, report).await;
        self.texts(if can_restore_again { RESTORE_AGAIN } else { RECOVER_LATER })
    }

    /// Returns the warnings for a readmission that goes ahead.
    pub(in crate::cli::commands) fn warnings_at_readmission(&self) -> Vec<String> {
        self.texts(RECOVER_LATER)
    }

    fn texts(&self, advice: &str) -> Vec<String> {
        // Most shops have the same chain, so equal claims share a sentence.
        let mut by_claim = BTreeMap::<_, Vec<_>>::new();
        for (shop, blocks) in &self.0 {
            by_claim.entry(*blocks).or_default().push(*shop);
        }
        let unknown = by_claim.remove(&None).map(|shops| {
            format!("It is unknown whether this restore lacks blocks of {}. {UNKNOWN}", nodes_text(&shops))
        });

        let sentence = |(blocks, shops): (&Option<u64>, &Vec<NodeId>)| {
            let verb = if shops.len() == 1 { "reports" } else { "report" };
            let blocks = blocks.unwrap_or_default();
            let noun = if blocks == 1 { "block" } else { "blocks" };
            format!("{} {verb} {blocks} {noun} that this restore lacks. ", nodes_text(shops))
        };
        let claims: String = by_claim.iter().rev().map(sentence).collect();
        let known = (!claims.is_empty()).then(|| claims + advice);
        known.into_iter().chain(unknown).collect()
    }
}

/// Returns true if it is certain that the bank has admitted and paid nothing since its last restore.
pub(in crate::cli::commands) async fn is_unused_since_restore(client: &Client, report: &StatusReport) -> bool {
    let has_empty_log = |voter: &NodeId| matches!(report.nodes.get(voter), Some(Some(status)) if status.log == Some(0));
    report.voters().is_some_and(|voters| voters.iter().all(has_empty_log))
        && ends_with_restore(client).await.unwrap_or(false)
}

/// Returns true if only raises of the format level follow the last restore block.
async fn ends_with_restore(client: &Client) -> Result<bool, ClientError> {
    let Some(lineage) = client.lineage() else { return Ok(false) };
    let Some(fork) = lineage.earlier().last() else { return Ok(false) };

    let mut is_restored = false;
    let mut pages = client.chain(None, fork.height.next(), None, STATUS_WITHIN);
    while let Some(blocks) = pages.next().await? {
        for block in blocks {
            if is_restored && !matches!(block.change(), Some(Change::Level(_))) {
                return Ok(false);
            }
            is_restored |= block.hash() == lineage.cluster();
        }
    }
    Ok(is_restored)
}
