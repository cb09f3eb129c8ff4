//! Texts that a node puts into its status or a failure, and that commands recognize by their beginning.
//!
//! A *shop* is a site without a vote, and a *limited site* is a shop whose spending the voters limit.

use std::collections::BTreeSet;

use super::client::Status;
use crate::types::{NodeId, nodes_text};

/// A drain has ended, and has left money at the site (V8).
pub(crate) const UNDRAINED: &str = "accounts that keep money here, because it is held or no other site can take it";

/// The access file that a limited site has got from its voters has no section for it (T3).
pub(crate) const NO_LIMITS: &str = "the access file of most voters lacks its limits, so it sells nothing";

/// A shop has returned to a restored bank, and is sending the approvals again that the bank has lost (B8).
pub(crate) const REPEATING: &str = "it is repeating its approvals of the lost bank";

/// A shop that has returned could not repeat all of its lost approvals.
pub(crate) const NOT_REPEATED: &str = "approvals of the lost bank are missing";

/// The failure of a search for an id that the node has not found, and that may still be repeated (R19).
pub(crate) const MAY_BE_LOST: &str =
    "a store that was lost may have approved this id, and that approval may still be repeated";

/// Returns the clause that names the sites whose entries wait (T7).
pub(crate) fn waiting_text(sites: &BTreeSet<NodeId>) -> String {
    format!("entries of {} wait for {} limits", nodes_text(sites), if sites.len() == 1 { "its" } else { "their" })
}

impl Status {
    /// Returns the reason in the node's status that begins with this text, if there is one.
    pub(crate) fn remark(&self, beginning: &str) -> Option<&str> {
        self.reason.as_deref()?.split("; ").find(|reason| reason.starts_with(beginning))
    }
}
