//! Calls and replies with the fields that any of them may have. Two of these tell each side which further units the
//! other one knows, so that no amount is read in the wrong unit (U5).

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::{CallBody, CallLeg, ReplyBody, TransferOutcome};
use crate::ledger::Fork;
use crate::types::codec::{self, DecodeError, ValueReader};
use crate::types::{FurtherUnit, NodeId};
use crate::wire::shortcut::KeyQuestions;

/// A call of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// Number that the client has chosen for the call.
    pub tag: u64,
    /// The question or request.
    pub ask: CallBody,
    /// How many further units the client knew when it parsed the amounts that a person has typed. The node rejects an
    /// amount for an account of a later unit. `None` for amounts of programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units_known: Option<u8>,
    /// With an order that repeats approvals of a lost store under their ids: the time of these, in milliseconds since
    /// 1970 (R19).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_ms: Option<u64>,
    /// With `repeated_ms`: the payment was a refill, and keeps that mark.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats_refill: bool,
    /// With an opening: the payment or the group that follows it. The node rejects the opening if it would reject these
    /// legs for a permission or for the format level (Q5).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) followed_by: Option<Arc<[CallLeg]>>,
    /// With an order whose `until_ms` is 0: its time ran out at the client, which has not given it up (R22).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) overdue: bool,
    /// The arrival of the till's request that has caused this call (A10). Only a shortcut carries it.
    #[serde(skip)]
    pub(crate) budget_from: Option<Instant>,
    /// With a single payment: the node decides it only if its key is new (K6). Only a shortcut carries this.
    #[serde(skip)]
    pub(crate) key_questions: Option<Arc<KeyQuestions>>,
}

/// A reply of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// Tag of the call; 0 if the call could not be read. The node closes the connection then.
    pub tag: u64,
    /// The answer.
    pub told: ReplyBody,
    /// All further units of the bank, in the order in which it got them. Empty if the connection has carried them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_units: Vec<FurtherUnit>,
    /// With the welcome of a restored bank: its earlier cluster ids, the oldest first (B5).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Fork>,
    /// With the welcome of a bank whose voters are named: the voters.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub voters: BTreeSet<NodeId>,
    /// With the welcome of a client that has `at` in the access file: the only site that takes its orders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_to: Option<NodeId>,
    /// With the welcome of a till of that site: the patterns in the site's `parts`, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub till: Option<Vec<String>>,
    /// With the welcome of a demo: how far its test clock is ahead, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) clock_offset_ms: Option<i64>,
}

impl Call {
    /// Creates a call.
    pub fn new(tag: u64, ask: CallBody) -> Self {
        Self {
            tag,
            ask,
            units_known: None,
            repeated_ms: None,
            repeats_refill: false,
            followed_by: None,
            overdue: false,
            budget_from: None,
            key_questions: None,
        }
    }

    /// Returns the deadline of an order if it is 0, which means either overdue or given up.
    pub(crate) fn passed_deadline(&mut self) -> Option<&mut u64> {
        match &mut self.ask {
            CallBody::Pay { until_ms, .. } | CallBody::Order { until_ms, .. } if *until_ms == 0 => Some(until_ms),
            _ => None,
        }
    }

    /// Reads the call in a frame, whose content is not trusted.
    ///
    /// # Errors
    /// As those of [`codec::decode`].
    pub fn from_bytes(frame: &[u8]) -> Result<Self, DecodeError> {
        ValueReader::read(frame, Self::read_transfers).map_or_else(|| codec::decode(frame), Ok)
    }

    /// Reads a call of transfers without serde, which is faster.
    fn read_transfers(from: &mut ValueReader<'_>) -> Option<Self> {
        let fields = from.fields()?;
        from.name("tag")?;
        let tag = from.number()?;
        from.name("ask")?;
        let ask = CallBody::read_transfers(from)?;
        let units_known = match fields {
            2 => None,
            3 => Some(u8::try_from(from.name("units_known").and_then(|()| from.number())?).ok()?),
            _ => return None,
        };
        Some(Self { units_known, ..Self::new(tag, ask) })
    }
}

impl Reply {
    /// Creates a reply.
    pub fn new(tag: u64, told: ReplyBody) -> Self {
        Self {
            tag,
            told,
            further_units: Vec::new(),
            earlier: Vec::new(),
            voters: BTreeSet::new(),
            bound_to: None,
            till: None,
            clock_offset_ms: None,
        }
    }

    /// Reads the reply in a frame, whose content is not trusted.
    ///
    /// # Errors
    /// As those of [`codec::decode`].
    pub fn from_bytes(frame: &[u8]) -> Result<Self, DecodeError> {
        ValueReader::read(frame, Self::read_outcomes).map_or_else(|| codec::decode(frame), Ok)
    }

    /// Reads a reply of plain outcomes without serde, which is faster.
    fn read_outcomes(from: &mut ValueReader<'_>) -> Option<Self> {
        from.begin(2)?;
        from.name("tag")?;
        let tag = from.number()?;
        from.name("told")?;
        from.begin(1)?;
        from.name("outcomes")?;
        Some(Self::new(tag, ReplyBody::Outcomes(TransferOutcome::read_all(from)?)))
    }

    /// Returns the whole frame with this reply. Writes outcomes without serde, which is faster.
    pub(crate) fn frame(&self) -> Vec<u8> {
        super::frame::frame_with(|bytes| match &self.told {
            ReplyBody::Outcomes(outcomes) if self.further_units.is_empty() && self.earlier.is_empty() => {
                let mut to = codec::ValueWriter(bytes);
                to.begin(2).name("tag").number(self.tag).name("told").begin(1);
                TransferOutcome::write_all(outcomes, to.name("outcomes"));
            }
            _ => codec::encode_into(bytes, self),
        })
    }
}
