//! The error that a node sends in place of an answer, with a code that says whether the call may be retried.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

use crate::types::text;

/// Reason why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// Kind of the failure, for programs.
    pub code: FailureCode,
    /// Description and advice, for people.
    #[serde(deserialize_with = "text::deserialize")]
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fact: Option<FailureFact>,
}

/// A circumstance of a [`Failure`] on which clients act, and which its code does not express.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureFact {
    /// A search has not found an id, but a lost store may have approved it (R19).
    MayBeLost,
    /// An account is unknown, but its home may have opened it.
    MayBeNew,
    /// The node cannot answer until its index has caught up.
    IndexBehind,
    /// The time in an id is too far ahead of the node's clock. The client finds that out itself.
    IdAhead,
    /// The order was not decided, because its key may have been used (K6). Only a shortcut carries this fact.
    KeyMayBeUsed,
    /// A fact of a later version.
    #[serde(other)]
    Unknown,
}

impl Failure {
    /// Creates a failure.
    pub fn new(code: FailureCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), fact: None }
    }

    pub(crate) fn with_fact(self, fact: FailureFact) -> Self {
        Self { fact: Some(fact), ..self }
    }

    pub(crate) fn fact(&self) -> Option<FailureFact> {
        self.fact
    }
}

/// Kinds of [`Failure`]. An unknown kind of a later version is read as [`FailureCode::BadCall`], which must not be
/// retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCode {
    /// Too many requests are queued. Retry the call later.
    Busy,
    /// The node has not caught up, or not as far as the client has seen. Retry later, or ask another node.
    NotReady,
    /// The call took too long. Retry it later.
    TimedOut,
    /// The node is stopping, or has stopped for good. Retry later, or ask another node.
    Stopped,
    /// The call cannot be read, or is too large. The client has to be corrected.
    BadCall,
    /// The client speaks another version.
    Version,
    /// The account does not exist.
    UnknownAccount,
    /// Another node is the home of that account.
    NotHome,
    /// The node could not read its store.
    Store,
}

impl<'de> Deserialize<'de> for FailureCode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use FailureCode::{BadCall, Busy, NotHome, NotReady, Stopped, Store, TimedOut, UnknownAccount, Version};
        let name = String::deserialize(deserializer)?;
        let all = [Busy, NotReady, TimedOut, Stopped, BadCall, Version, UnknownAccount, NotHome, Store];
        Ok(all.into_iter().find(|code| code.name() == name).unwrap_or(BadCall))
    }
}

impl FailureCode {
    /// Returns the name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Busy => "busy",
            Self::NotReady => "not_ready",
            Self::TimedOut => "timed_out",
            Self::Stopped => "stopped",
            Self::BadCall => "bad_call",
            Self::Version => "version",
            Self::UnknownAccount => "unknown_account",
            Self::NotHome => "not_home",
            Self::Store => "store",
        }
    }

    /// Returns true if the same call may succeed later, here or at another node.
    pub fn may_be_retried(self) -> bool {
        matches!(self, Self::Busy | Self::NotReady | Self::TimedOut | Self::Stopped | Self::Store)
    }
}

impl fmt::Display for FailureCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
