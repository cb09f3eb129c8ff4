//! Finds out whose clock is wrong: that of a node, or this machine's.
//!
//! A [`ClockLead`] says how far a node's clock is ahead of this machine's. It is a range, because of network delays.

use std::collections::BTreeMap;

use crate::client::ClockLead;
use crate::types::{NodeId, nodes_text};

/// Largest difference between the clocks of machines that keep time, in milliseconds.
pub(in crate::cli::commands) const SKEW_MAX_MS: u64 = 5_000;

/// Evidence that this machine's clock is wrong: most nodes agree with each other, but not with this machine.
pub(in crate::cli::commands) struct LocalClockError {
    /// Nodes that agree with each other.
    pub(in crate::cli::commands) nodes: Vec<NodeId>,
    /// Lead of one of these nodes over this machine's clock.
    lead: ClockLead,
}

impl LocalClockError {
    /// Returns how far this machine's clock is off, compared with the nodes.
    pub(in crate::cli::commands) fn sentence(&self) -> String {
        let side = if self.lead.least_ms > 0 { "behind" } else { "ahead of" };
        let verb = if self.nodes.len() == 1 { "that of node" } else { "those of the nodes" };
        format!("{} {side} {verb} {}", seconds(self.lead.apart_ms()), nodes_text(&self.nodes))
    }
}

/// Returns the evidence if most nodes contradict this machine's clock. A single node is not enough, because its own
/// clock may be wrong.
pub(in crate::cli::commands) fn local_clock_error(clocks: &BTreeMap<NodeId, ClockLead>) -> Option<LocalClockError> {
    let agreeing_with = |one: &ClockLead| -> Vec<NodeId> {
        clocks.iter().filter(|(_, other)| apart_ms(one, other) <= SKEW_MAX_MS).map(|(node, _)| *node).collect()
    };
    let (nodes, lead) =
        clocks.values().map(|lead| (agreeing_with(lead), *lead)).max_by_key(|(nodes, _)| nodes.len())?;
    // This machine counts as one more clock.
    let is_majority = 2 * nodes.len() > clocks.len() + 1;
    (is_majority && lead.apart_ms() > SKEW_MAX_MS).then_some(LocalClockError { nodes, lead })
}

/// Returns the probable reason why `home` rejected an id because of its time.
pub(in crate::cli::commands) fn cause(clocks: &BTreeMap<NodeId, ClockLead>, home: NodeId) -> String {
    if let Some(wrong) = local_clock_error(clocks) {
        return format!("this machine's clock is wrong, {}", wrong.sentence());
    }
    let Some(lead) = clocks.get(&home).filter(|lead| lead.apart_ms() > SKEW_MAX_MS) else {
        return format!("node {home} accepts only later ids, because it has already seen such ids or has a new store");
    };
    let side = if lead.least_ms > 0 { "ahead of" } else { "behind" };
    let agreeing_nodes = clocks.values().filter(|lead| lead.apart_ms() <= SKEW_MAX_MS).count();
    let apart = seconds(lead.apart_ms());
    match agreeing_nodes {
        0 => format!("the clock of node {home} is {apart} {side} this machine's, and one of them is wrong"),
        // The clock may have been corrected since the node took the ids that it has forgotten.
        _ => format!("the clock of node {home} is wrong or was, {apart} {side} this machine's and other nodes'"),
    }
}

/// Returns the smallest possible difference between two clocks.
fn apart_ms(one: &ClockLead, other: &ClockLead) -> u64 {
    let ahead = one.least_ms.saturating_sub(other.most_ms);
    ahead.max(other.least_ms.saturating_sub(one.most_ms)).max(0).unsigned_abs()
}

/// Formats a difference between clocks, of which only the minimum is certain.
pub(in crate::cli::commands) fn seconds(ms: u64) -> String {
    format!("at least {} s", ms / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clocks(seconds: &[i64]) -> BTreeMap<NodeId, ClockLead> {
        let lead = |ahead: &i64| ClockLead { least_ms: ahead * 1_000 - 10, most_ms: ahead * 1_000 + 10 };
        ["A", "B", "C"].iter().map(|name| name.parse().unwrap()).zip(seconds.iter().map(lead)).collect()
    }

    #[test]
    fn a_clock_that_most_others_contradict_is_reported_as_wrong() {
        let a = "A".parse().unwrap();
        for (ahead, expected) in [
            (&[300, 300, 300][..], "this machine's clock is wrong, at least 299 s behind those of the nodes A, B, C"),
            (&[-60, -60], "this machine's clock is wrong, at least 59 s ahead of those of the nodes A, B"),
            (
                &[3_600, 0, 0],
                "the clock of node A is wrong or was, at least 3599 s ahead of this machine's and other nodes'",
            ),
            (
                &[-90, 1, -1],
                "the clock of node A is wrong or was, at least 89 s behind this machine's and other nodes'",
            ),
            (&[300], "the clock of node A is at least 299 s ahead of this machine's, and one of them is wrong"),
            (&[1, 0, 0], "node A accepts only later ids, because it has already seen such ids or has a new store"),
            (&[], "node A accepts only later ids, because it has already seen such ids or has a new store"),
        ] {
            assert_eq!(cause(&clocks(ahead), a), expected, "{ahead:?}");
        }
    }
}
