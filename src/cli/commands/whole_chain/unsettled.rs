//! Counts the approvals of each home that an exported or verified chain lacks, because they are not settled.
//!
//! A home reports its height and the length of its log. The seq of its last approval is its *watermark* at that height,
//! which is its last settled seq, plus that length. The watermark is known once the chain was read up to there.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::client::StatusReport;
use crate::ledger::Bank;
use crate::types::{Height, NodeId, Seq, nodes_text};

/// Number of approvals that each home had when it was asked. They are counted while a chain is read.
pub(in crate::cli::commands) struct ApprovalCounts {
    /// Height of each home and number of its unsettled entries, as reported. `None` if the home did not report them.
    reported: BTreeMap<NodeId, Option<(Height, u64)>>,
    /// The heights in `reported`.
    heights: BTreeSet<Height>,
    /// The seq of each home's last approval, once the chain was read up to its height.
    last: BTreeMap<NodeId, Seq>,
}

/// Number of approvals of each home that a chain does not hold. `None` if the home did not report them.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::cli::commands) struct UnsettledCounts(BTreeMap<NodeId, Option<u64>>);

impl ApprovalCounts {
    /// Returns the approvals that the nodes of the bank have reported.
    pub(in crate::cli::commands) fn new(nodes: &BTreeSet<NodeId>, report: &StatusReport) -> Self {
        let of = |node: &NodeId| {
            let status = report.nodes.get(node)?.as_ref()?;
            Some((status.height, status.log?))
        };
        let has_left = |node: &&NodeId| report.nodes.values().flatten().any(|status| status.heirs.contains_key(*node));
        // Nodes may have been added after the genesis.
        let nodes = nodes.iter().chain(report.nodes.keys()).filter(|node| !has_left(node));
        Self::of_reports(nodes.map(|node| (*node, of(node))).collect())
    }

    fn of_reports(reported: BTreeMap<NodeId, Option<(Height, u64)>>) -> Self {
        let heights = reported.values().flatten().map(|(height, _)| *height).collect();
        Self { reported, heights, last: BTreeMap::new() }
    }

    /// Counts the approvals of the homes that have reported them at the height of `bank`. Called for the state after
    /// each block.
    pub(in crate::cli::commands) fn observe(&mut self, bank: &Bank) {
        if !self.heights.contains(&bank.height()) {
            return;
        }
        for (node, reported) in &self.reported {
            if let Some((_, unsettled)) = reported.filter(|(height, _)| *height == bank.height()) {
                self.last.insert(*node, bank.watermark(*node).plus(unsettled));
            }
        }
    }

    /// Returns the approvals that a chain does not hold if it ends in the state `bank`.
    pub(in crate::cli::commands) fn beyond(&self, bank: &Bank) -> UnsettledCounts {
        let count = |(node, reported): (&NodeId, &Option<(Height, u64)>)| {
            let counted = self.last.get(node).map(|last| last.0.saturating_sub(bank.watermark(*node).0));
            (*node, counted.or(reported.map(|(_, unsettled)| unsettled)))
        };
        UnsettledCounts(self.reported.iter().map(count).collect())
    }
}

impl UnsettledCounts {
    /// Returns the numbers by home, with `null` for homes that did not report them.
    pub(in crate::cli::commands) fn json(&self) -> Value {
        self.0
            .iter()
            .map(|(node, count)| (node.to_string(), Value::from(*count)))
            .collect::<serde_json::Map<_, _>>()
            .into()
    }

    /// Formats the missing approvals for people, with a line for each kind. Returns an empty text if nothing is
    /// missing.
    pub(in crate::cli::commands) fn lines(&self) -> String {
        let mut lines = String::new();
        let some = self.0.iter().filter_map(|(node, count)| Some((node, (*count)?))).filter(|(_, count)| *count > 0);
        let some: Vec<String> = some.map(|(node, count)| format!("{count} of {node}")).collect();
        if !some.is_empty() {
            lines.push_str(&format!(
                "\nNot included, since no block holds them yet: unsettled approvals, {}. To settle them: paxbank settle",
                some.join(", ")
            ));
        }
        let silent: Vec<&NodeId> = self.0.iter().filter(|(_, count)| count.is_none()).map(|(node, _)| node).collect();
        if !silent.is_empty() {
            lines.push_str(&format!(
                "\nNot included, and not known: unsettled approvals of {} (unreachable)",
                nodes_text(silent)
            ));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Genesis;
    use crate::types::Amount;

    #[test]
    fn unsettled_approvals_are_counted_by_home_and_unreachable_homes_are_named() {
        let nodes = ["A", "B", "C"].map(|name| name.parse().unwrap());
        let bank = Bank::new(&Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap());
        let reported = [Some((Height(0), 3)), Some((Height(0), 0)), None];
        let mut approved = ApprovalCounts::of_reports(nodes.into_iter().zip(reported).collect());
        approved.observe(&bank);
        let unsettled = approved.beyond(&bank);
        assert_eq!(unsettled.json(), serde_json::json!({ "A": 3, "B": 0, "C": null }));
        let lines = unsettled.lines();
        assert!(
            lines.contains("unsettled approvals, 3 of A. To settle") && lines.contains("of C (unreachable)"),
            "{lines}"
        );
    }
}
