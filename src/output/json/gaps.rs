//! The field `incomplete`, which says what an answer may lack.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::client::Gaps;
use crate::types::NodeId;

/// The reasons why a list, a statement or a report may lack entries.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Incomplete))]
pub(crate) struct GapsJson {
    /// Sites whose entries may be missing: those to which the answering node has no link, those in `waiting`,
    /// shops that still have to replay sales that a restore has lost, and sites that were not heard since the end of
    /// the period, by their own clocks.
    not_heard: BTreeSet<NodeId>,
    /// Limited sites whose entries wait for their limits.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    waiting: BTreeSet<NodeId>,
    /// The shops in `not_heard` that have stopped with everything settled. They lack nothing, unless they have
    /// restarted without a connection.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    closed: BTreeSet<NodeId>,
    /// True if the node reaches no majority. No block settles its own entries then: ask with `unsettled` for them.
    cut_off: bool,
    /// True if the node knows that it lacks blocks, or has not caught up since its start.
    behind: bool,
    /// Explanation for people.
    message: String,
}

impl GapsJson {
    /// Returns the gaps in an answer of this node, if it has any.
    pub(crate) fn of(node: NodeId, gaps: Option<&Gaps>) -> Option<Self> {
        gaps.map(|gaps| Self {
            not_heard: gaps.not_heard.clone(),
            waiting: gaps.waiting.clone(),
            closed: gaps.closed.clone(),
            cut_off: gaps.is_cut_off,
            behind: gaps.is_behind,
            message: gaps.text(node),
        })
    }
}
