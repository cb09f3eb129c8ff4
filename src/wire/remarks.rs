//! The conditions of a node that commands act on, and the texts with which it tells people of them.
//!
//! Clients go by [`Conditions`] and [`FailureFact`]. Only this file reads texts, where a supported node sends a fact in
//! no other form. Released programs read them too, so `tests/checks/parsed_texts.rs` pins their wording.
//!
//! A *shop* is a site without a vote, and a *limited site* is a shop whose spending the voters limit.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use super::client::{Failure, FailureCode, FailureFact, Status};
use crate::types::text;
use crate::types::{AccountId, Height, NodeId, TransferId, nodes_text};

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

/// Returns the failure for an id from the future. `is_first` is true if the id was never sent before.
pub(crate) fn id_ahead_message(id: TransferId, is_first: bool) -> String {
    // If the id was sent before, perhaps by another process, the order may have been executed.
    let advice = if is_first { ", and generate a new id" } else { "" };
    format!("The id {id} is more than a minute ahead of this node's clock. Synchronize the clocks (NTP){advice}.")
}

/// The beginning of the text with which a restored bank refuses a node of the lost one. A shop that stops because of
/// that refusal gives it as its reason (B8).
pub(crate) const RESTORED: &str = "the bank was restored";

/// The end of that refusal for a node that was removed before the restore, and so cannot return.
pub(crate) const AND_REMOVED: &str = ", from which it was removed";

/// Returns true if a peer's refusal, or the reason of a node that has stopped, begins with [`RESTORED`].
pub(crate) fn is_about_restore(reason: &str) -> bool {
    reason.starts_with(RESTORED)
}

/// The text before the height, in the last message of a site that stops with everything settled (V10).
const CLOSED_AT: &str = "it has stopped with everything settled at height ";

pub(crate) fn farewell_text(height: Height) -> String {
    format!("{CLOSED_AT}{height}")
}

/// Returns the height in a [`farewell_text`], or `None` for any other refusal of a peer.
pub(crate) fn farewell_height(refusal: &str) -> Option<Height> {
    refusal.strip_prefix(CLOSED_AT)?.parse().ok().map(Height)
}

/// The texts before and after the cause, in the reason of a node whose store fails.
const CANNOT_WRITE: [&str; 2] = [
    "this node cannot write to its store (",
    "), so it approves and settles nothing. It resumes automatically once you fix the cause, such as a full disk or a \
     stopped server",
];

/// Returns the reason of a node whose store fails.
pub(crate) fn cannot_write_message(cause: &str) -> String {
    CANNOT_WRITE.join(cause)
}

/// The parts of a reason that begins with [`cannot_write_message`].
pub(crate) struct WriteFailure<'a> {
    /// The error of the store, without its advice.
    pub(crate) cause: &'a str,
    pub(crate) other_reasons: Option<&'a str>,
}

/// Returns true if a node has rejected a greeting because of the client's credentials, and not because of its version.
pub(crate) fn is_about_credentials(rejection: &str) -> bool {
    let words = ["TLS", "certificate", "[client.", "token"];
    words.iter().any(|word| rejection.contains(word))
}

/// Returns true if a connection was rejected because the node has no valid access file.
pub(crate) fn lacks_access_file(rejection: &str) -> bool {
    rejection.contains("serves no clients")
}

/// Returns true if the message of a failure says that this account is unknown, and gives no advice.
pub(crate) fn names_unknown_account(message: &str, account: AccountId) -> bool {
    message.ends_with(&format!("Unknown account: {account}."))
}

/// Returns the clause that names the sites whose entries wait (T7).
pub(crate) fn waiting_text(sites: &BTreeSet<NodeId>) -> String {
    format!("entries of {} wait for {} limits", nodes_text(sites), if sites.len() == 1 { "its" } else { "their" })
}

/// The conditions of a node in a form for programs. The `reason` of its status has most of them in words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Conditions {
    /// The number of accounts of which a drain has left money at the site.
    pub(crate) undrained: usize,
    /// See [`NO_LIMITS`].
    pub(crate) lacks_limits: bool,
    /// See [`REPEATING`].
    pub(crate) is_repeating: bool,
    /// Why the shop could not repeat all of its lost approvals, for people.
    #[serde(deserialize_with = "text::deserialize_option")]
    pub(crate) not_repeated: Option<String>,
    /// The number of payments whose reference another site had paid, as found since the node started (S11).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) paid_twice: Option<NonZeroU64>,
}

impl Status {
    /// Returns the conditions of the node. One that has stopped reports none.
    pub(crate) fn conditions(&self) -> Conditions {
        self.levels.as_ref().and_then(|levels| levels.conditions.clone()).unwrap_or_default()
    }

    /// Returns why the node cannot write, if its store fails.
    pub(crate) fn write_failure(&self) -> Option<WriteFailure<'_>> {
        let [before, after] = CANNOT_WRITE;
        let (error, rest) = self.reason.as_deref()?.strip_prefix(before)?.split_once(after)?;
        Some(WriteFailure { cause: error.split(". ").next()?, other_reasons: rest.strip_prefix("; ") })
    }

    /// Returns true if the node has stopped because its bank was restored.
    pub(crate) fn has_stopped_for_restore(&self) -> bool {
        self.reason.as_deref().is_some_and(is_about_restore)
    }

    /// Returns the reason of the node if it reports damaged blocks that are not repaired.
    pub(crate) fn damage_report(&self) -> Option<&str> {
        self.reason.as_deref().filter(|reason| reason.contains(" is damaged here"))
    }

    pub(crate) fn has_store_in_memory(&self) -> bool {
        self.store == "memory"
    }
}

impl Failure {
    /// Returns the failure of a node that cannot answer yet because of its index. `state` continues "The index is".
    #[doc(hidden)]
    pub fn index_is(state: &str) -> Self {
        Self::new(FailureCode::NotReady, format!("The index is {state}")).with_fact(FailureFact::IndexBehind)
    }
}
