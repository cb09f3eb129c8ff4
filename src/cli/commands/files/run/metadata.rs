//! Checks that the metadata of a file can be stored, before its first line is sent.

use std::collections::BTreeMap;

use crate::cli::CommandFailure;
use crate::client::{Client, Status, StatusReport};
use crate::ledger::voters::NODES_EVER_MAX;
use crate::ledger::{Details, LEVEL_WITH_METADATA};
use crate::types::{AccountId, NodeId};

/// The lines of a file that have metadata.
#[derive(Default)]
pub(super) struct LinesWithMetadata {
    /// The first such line that each site pays.
    by_site: BTreeMap<NodeId, u64>,
}

impl LinesWithMetadata {
    pub(super) fn add(&mut self, line: u64, payer: AccountId, details: &Details) {
        if !details.metadata.is_empty() && self.by_site.len() <= NODES_EVER_MAX {
            self.by_site.entry(payer.home()).or_insert(line);
        }
    }

    /// Fails if the metadata of a line would be rejected. Error messages call the file `shown`.
    pub(super) fn check(&self, client: &Client, report: &StatusReport, shown: &str) -> Result<(), CommandFailure> {
        let heirs = client.heirs();
        for (site, line) in &self.by_site {
            let site = heirs.get(site).unwrap_or(site);
            if report.nodes.get(site).and_then(Option::as_ref).is_some_and(rejects_metadata) {
                return Err(CommandFailure::usage(format!(
                    "{shown}, line {line}: the format level of {site} does not support metadata yet. Run paxbank \
                     upgrade, and let {site} catch up. Nothing was sent."
                )));
            }
        }
        Ok(())
    }
}

/// Returns true if a node lacks the format level for metadata, and would not raise it at the first use.
fn rejects_metadata(status: &Status) -> bool {
    status.levels.as_ref().is_some_and(|levels| !levels.may_hold(LEVEL_WITH_METADATA))
}
