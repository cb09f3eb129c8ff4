//! Summaries of sent messages, for people who watch Paxos at work.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::types::{Ballot, CollectionNumber, Hash, Height, NodeId, Seq};

#[cfg(feature = "node")]
mod short;

/// Maximum number of summaries in a reply. A node remembers no more.
pub const SENT_MAX: usize = 256;

/// Summary of a message that a node has sent to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SentMessage {
    /// Number of the message. A node counts from 1 each time it starts.
    pub number: u64,
    /// Time by the sender's clock, in milliseconds since 1970.
    pub at_ms: u64,
    /// The receiver.
    pub to: NodeId,
    /// Name of the message, such as `PREPARE`.
    pub name: Cow<'static, str>,
    /// Ballot of the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ballot: Option<Ballot>,
    /// Height of its block, or of the first one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<Height>,
    /// Height of the last block, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Height>,
    /// Hash of the block that the message contains, names, or reports a vote for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<Hash>,
    /// Seq of the first log entry in the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seq: Option<Seq>,
    /// Number of log entries in the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<u64>,
    /// Reason why the receiver gets no promise or no vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<Cow<'static, str>>,
    /// The collection of a PREPARE or PROMISE, which tells rounds with the same ballot and height apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) collection: Option<CollectionNumber>,
    /// The ballot that the sender of a NACK has promised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) promised: Option<Ballot>,
    /// The reason why the sender of a PREPARE or ACCEPT wants a round, if the reason is its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Cow<'static, str>>,
}
