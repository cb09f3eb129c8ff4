//! Outcomes and errors of the client.

use std::sync::Arc;
use std::time::Duration;

use crate::ledger::{Approval, Grounds};
use crate::types::{Hash, NodeId, TransferId};
use crate::wire::client::{Failure, FailureCode, FailureFact};

/// A site's decision about a request. To handle an order, match on [`Receipt::result`](super::Receipt::result) instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request is approved and durable. The approval has a height once it is known to be settled.
    Approved(Approval),
    /// The request is refused.
    Refused(Grounds),
    /// The request may have been executed, or may still be.
    Unknown(Unknown),
}

/// A request whose result is unknown. Send it again with the same reference or id, or call
/// [`Client::find_from`](super::Client::find_from) if the id has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// Id of the transfer, for a retry or a search.
    pub id: TransferId,
    /// The reason why the outcome is unknown.
    pub why: Why,
}

/// The reason why an outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Why {
    /// The deadline passed.
    #[error("No decision arrived {}.{}", time_limit_text(*.within), last_error_suffix(.last))]
    Deadline {
        /// Time for which the client has waited.
        within: Duration,
        /// Error of the last attempt.
        last: Option<Arc<NodeError>>,
    },
    /// The id is so old that the account's home site has forgotten it, so no retry will execute the request. If it was
    /// approved by a store that has been lost, an operator can still repeat it.
    #[error(
        "The id is too old for its site to remember, so a retry will not execute it. Look it up with paxbank outcome. \
         If a store was lost, also check its lost approvals, which may still be repeated."
    )]
    Expired,
    /// The caller stopped waiting. No call of this library returns this value; it is for callers that drop a call.
    #[error("The wait was interrupted before a decision arrived.")]
    Interrupted,
}

impl Why {
    /// Returns the name of the reason, for programs.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Deadline { .. } => "deadline",
            Self::Expired => "expired",
            Self::Interrupted => "interrupted",
        }
    }
}

/// An order that is given up has a deadline of zero, although the client has waited for its answer.
fn time_limit_text(within: Duration) -> String {
    if within.is_zero() { "in time".into() } else { format!("within {within:.1?}") }
}

fn last_error_suffix(last: &Option<Arc<NodeError>>) -> String {
    last.as_ref().map_or_default(|error| format!(" Last error: {error}"))
}

/// Names the node before its message, except for an unknown account, which the reader should see first.
fn failure_text(node: &NodeId, failure: &Failure) -> String {
    if failure.code == FailureCode::UnknownAccount { failure.to_string() } else { format!("node {node}: {failure}") }
}

fn lines(errors: &[NodeError]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

/// The reason why a request was not sent, or got no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// No address was given.
    #[error("No node address was given.")]
    NoAddress,
    /// No node that could answer was reachable. Nothing was sent.
    #[error("{0}")]
    NoNode(Arc<NodeError>),
    /// The home accepted the request at no attempt, so it is not decided, and will not be. The home was not ready, or
    /// the time in the id differs too much from its clock. The message says which.
    #[error("{0}")]
    NotReady(Arc<NodeError>),
    /// Another node or another bank answered at the address. Nothing was sent.
    #[error("{0}")]
    WrongPlace(Arc<NodeError>),
    /// The bank has no such node. Nothing was sent.
    #[error("{0}")]
    UnknownNode(Arc<NodeError>),
    /// The id, the reference or the key of a batch was used before for other content. This attempt was not executed.
    #[error(
        "The id {0}, or the reference or key of this request, was already used for a different request. Nothing was paid \
         now, but that request may have paid. Look it up with paxbank find before you use a new id or key."
    )]
    Conflict(TransferId),
    /// The node cannot answer the request, and a retry will not help.
    #[error("{0}")]
    Failed(Arc<NodeError>),
    /// Nodes were reachable, but none answered in time.
    #[error("Timed out: {0}")]
    Late(Arc<NodeError>),
}

impl ClientError {
    /// Returns the error for a read whose last attempt failed with `last`.
    pub(super) fn of(last: Arc<NodeError>) -> Self {
        match &*last {
            NodeError::WrongNode { .. } | NodeError::WrongCluster { .. } | NodeError::Version { .. } => {
                Self::WrongPlace(last)
            }
            NodeError::Unreachable { .. } | NodeError::Nobody { .. } | NodeError::NoAddress { .. } => {
                Self::NoNode(last)
            }
            NodeError::UnknownNode { .. } => Self::UnknownNode(last),
            NodeError::Failed { failure, .. } if !failure.code.may_be_retried() => Self::Failed(last),
            _ => Self::Late(last),
        }
    }

    /// Returns true if a node may have received the request.
    pub fn may_have_been_sent(&self) -> bool {
        !matches!(
            self,
            Self::NoAddress | Self::NoNode(_) | Self::NotReady(_) | Self::WrongPlace(_) | Self::UnknownNode(_)
        )
    }

    /// Returns true if no node has given an answer, so that the error proves nothing about the ledger.
    pub(crate) fn is_unanswered(&self) -> bool {
        matches!(self, Self::NoNode(_) | Self::NotReady(_) | Self::Late(_))
    }

    /// Returns true if the home has not accepted the request because of the future time in its id.
    pub(crate) fn is_id_ahead(&self) -> bool {
        let Self::NotReady(error) = self else { return false };
        matches!(&**error, NodeError::Failed { failure, .. } if failure.fact() == Some(FailureFact::IdAhead))
    }

    /// Returns true if a payment was not decided, because the questions about its key must be asked first (K6).
    pub(crate) fn needs_key_check(&self) -> bool {
        let Self::Failed(error) = self else { return false };
        matches!(&**error, NodeError::Failed { failure, .. } if failure.fact() == Some(FailureFact::KeyMayBeUsed))
    }

    /// Returns true if a node has rejected the client's certificate only because their clocks differ.
    pub(crate) fn is_caused_by_clock(&self) -> bool {
        matches!(self.node_error().as_deref(), Some(NodeError::Version { cause: RejectionCause::Clock, .. }))
    }

    /// Returns true if an account is unknown, but its home site could not confirm that.
    pub(crate) fn may_be_new(&self) -> bool {
        let Self::Failed(error) = self else { return false };
        matches!(&**error, NodeError::Failed { failure, .. } if failure.fact() == Some(FailureFact::MayBeNew))
    }

    /// Adds to the error for an unknown account that its home has not responded. Returns other errors unchanged.
    pub(super) fn unconfirmed_by(self, home: NodeId) -> Self {
        let cause = self.node_error();
        let Some(NodeError::Failed { node, failure }) = cause.as_deref() else { return self };
        if failure.code != FailureCode::UnknownAccount || self.may_be_new() {
            return self;
        }

        let message = format!("{} The account may be new, because {home} did not respond in time.", failure.message);
        let failure = Failure::new(failure.code, message).with_fact(FailureFact::MayBeNew);
        Self::Failed(Arc::new(NodeError::Failed { node: *node, failure }))
    }

    /// Returns the error of the node that was asked last.
    pub fn node_error(&self) -> Option<Arc<NodeError>> {
        match self {
            Self::NoAddress | Self::Conflict(_) => None,
            Self::NoNode(error)
            | Self::NotReady(error)
            | Self::WrongPlace(error)
            | Self::UnknownNode(error)
            | Self::Failed(error)
            | Self::Late(error) => Some(error.clone()),
        }
    }

    /// Returns true if [`Self::code`] is the name of this code.
    pub(crate) fn has_code(&self, code: FailureCode) -> bool {
        match self {
            Self::NoAddress | Self::NoNode(_) | Self::UnknownNode(_) | Self::Conflict(_) => false,
            Self::NotReady(error) | Self::WrongPlace(error) | Self::Failed(error) | Self::Late(error) => {
                error.has_code(code)
            }
        }
    }

    /// Returns true if a node has reported that the account does not exist.
    pub(crate) fn is_unknown_account(&self) -> bool {
        self.has_code(FailureCode::UnknownAccount)
    }

    /// Returns the name of the error, for programs.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NoAddress => "usage",
            Self::NoNode(_) => "no_node",
            Self::UnknownNode(_) => "unknown_node",
            Self::Conflict(_) => "conflict",
            Self::NotReady(error) | Self::WrongPlace(error) | Self::Failed(error) | Self::Late(error) => error.code(),
        }
    }
}

/// The reason why one node gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The node cannot be reached.
    #[error("{address} cannot be reached: {why}")]
    Unreachable {
        /// Address of the node.
        address: String,
        /// Error of the system.
        why: String,
    },
    /// No node answers at any of several addresses.
    #[error("{}", lines(.failed))]
    Nobody {
        /// The error of each address.
        failed: Vec<NodeError>,
    },
    /// Another node answers at the address.
    #[error("Wrong node at {address}: expected node {expected}, but found node {found}")]
    WrongNode {
        /// The address.
        address: String,
        /// The expected node.
        expected: NodeId,
        /// The node that answers.
        found: NodeId,
    },
    /// A node of another bank answers at the address.
    #[error("Wrong bank at {address}: the node belongs to the bank {found}, but this client uses the bank {expected}")]
    WrongCluster {
        /// The address.
        address: String,
        /// The bank that the client talks to.
        expected: Hash,
        /// The bank of the node that answers.
        found: Hash,
    },
    /// The node uses another version of the protocol, or does not accept this client.
    #[error("cannot communicate with {address}: {why}")]
    Version {
        /// The address.
        address: String,
        /// The reason why the client cannot talk to the node.
        why: String,
        #[doc(hidden)]
        cause: RejectionCause,
    },
    /// The bank has no node of that name.
    #[error("Unknown site: {node}. This bank has {known}{}.", .node.advice_if_domain())]
    UnknownNode {
        /// Name of the node.
        node: NodeId,
        /// Names of the existing nodes, for people.
        known: String,
    },
    /// No reachable node knows the address of the node.
    #[error("no reachable node knows the client address of node {node}")]
    NoAddress {
        /// The node.
        node: NodeId,
    },
    /// The connection broke.
    #[error("the connection to node {node} was lost: {why}")]
    Broken {
        /// The node.
        node: NodeId,
        /// Error of the system.
        why: String,
    },
    /// The node sent an invalid answer. The connection was closed.
    #[error("node {node} sent an invalid answer: {why}")]
    Garbled {
        /// The node.
        node: NodeId,
        /// The problem with the answer.
        why: String,
    },
    /// The node did not answer in time.
    #[error("node {node} did not answer in time")]
    Silent {
        /// The node.
        node: NodeId,
    },
    /// The node reported why it has no answer.
    #[error("{}", failure_text(.node, .failure))]
    Failed {
        /// The node.
        node: NodeId,
        /// The reported reason.
        failure: Failure,
    },
}

/// The step at which a client and a node have failed to accept each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionCause {
    /// The greeting, which checks the versions and the access file.
    Greeting,
    /// TLS, or the identity in a certificate.
    Tls,
    /// The node rejects the dates of a certificate that is valid by the clock of this machine.
    Clock,
}

impl NodeError {
    /// Returns the name of the error, for programs.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Unreachable { .. } | Self::Nobody { .. } | Self::NoAddress { .. } => "unreachable",
            Self::WrongNode { .. } => "wrong_node",
            Self::WrongCluster { .. } => "wrong_cluster",
            Self::Version { .. } => "version",
            Self::UnknownNode { .. } => "unknown_node",
            Self::Broken { .. } => "broken",
            Self::Garbled { .. } => "garbled",
            Self::Silent { .. } => "timed_out",
            Self::Failed { failure, .. } => failure.code.name(),
        }
    }

    /// Returns true if [`Self::code`] is the name of this code.
    pub(crate) fn has_code(&self, code: FailureCode) -> bool {
        match self {
            Self::Version { .. } => code == FailureCode::Version,
            Self::Silent { .. } => code == FailureCode::TimedOut,
            Self::Failed { failure, .. } => failure.code == code,
            _ => false,
        }
    }

    /// Returns the error for a node to which a till's site has no link.
    pub(super) fn no_link(node: NodeId) -> Arc<Self> {
        Arc::new(Self::Unreachable { address: node.to_string(), why: "this site has no connection with it".to_owned() })
    }

    /// Returns the error for a single transfer of a call that was not decided.
    pub(super) fn undecided(node: NodeId, code: FailureCode, message: &str) -> Arc<Self> {
        Arc::new(Self::Failed { node, failure: Failure::new(code, message) })
    }
}
