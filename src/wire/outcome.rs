//! Outcomes of transfers in a compact form, because a reply has thousands.
//!
//! An outcome is an array of five values. The last one is empty in a plain approval. Otherwise it has the grounds of a
//! refusal, or a [`Split`]: further facts, such as the amounts of a *balancing* payment. That is one whose amounts the
//! home chooses, for example among several payers.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ledger::{Answer, Approval, Grounds, Split, Wait};
use crate::types::codec::ValueReader;
use crate::types::codec::ValueWriter;
use crate::types::{Amount, Height, NodeId, Seq, TransferId};

/// Number of values in an outcome.
const FIELDS: u8 = 5;

/// Length of the shortest encoded outcome: the array's marker, and one byte for each value.
const BYTES_MIN: usize = 1 + FIELDS as usize;

/// Outcome of one transfer of a call. On the wire it is an array of its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferOutcome {
    index: u32,
    kind: OutcomeKind,
    seq: Option<Seq>,
    height: Option<Height>,
    /// Empty in most outcomes.
    more: Option<Box<More>>,
}

impl Serialize for TransferOutcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.index, self.kind, self.seq, self.height, &self.more).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TransferOutcome {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (index, kind, seq, height, more) = Deserialize::deserialize(deserializer)?;
        Ok(Self { index, kind, seq, height, more })
    }
}

/// The last value of an outcome. Its variants have no tag on the wire, and differ by their fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum More {
    Refused(Grounds),
    /// Id under which the payment was made.
    PaidBefore(TransferId),
    /// The amount of a payment up to a price, which is less than the price.
    Partial {
        paid: Amount,
        /// Id of the earlier payment with the same reference.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        id: Option<TransferId>,
    },
    /// The parts of a balancing payment, or money that was out of its reach, besides the facts of the other variants.
    Split {
        split: Box<Split>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sum: Option<Amount>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        id: Option<TransferId>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        grounds: Option<Grounds>,
    },
}

/// The kind of a [`TransferOutcome`], a number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
enum OutcomeKind {
    Approved = 0,
    Refused = 1,
    Conflict = 2,
    Expired = 3,
    Busy = 4,
    NotReady = 5,
    Pending = 6,
    /// An earlier payment with the same reference was approved.
    PaidBefore = 7,
}

impl From<OutcomeKind> for u8 {
    fn from(kind: OutcomeKind) -> Self {
        kind as Self
    }
}

impl TryFrom<u8> for OutcomeKind {
    type Error = String;

    fn try_from(number: u8) -> Result<Self, String> {
        use OutcomeKind::{Approved, Busy, Conflict, Expired, NotReady, PaidBefore, Pending, Refused};
        let kinds = [Approved, Refused, Conflict, Expired, Busy, NotReady, Pending, PaidBefore];
        kinds.get(usize::from(number)).copied().ok_or_else(|| format!("an outcome of the unknown kind {number}"))
    }
}

impl TransferOutcome {
    /// Returns the outcome for the answer to the transfer with this index.
    pub fn new(index: u32, answer: Answer) -> Self {
        Self::with_earlier_id(index, answer, None)
    }

    /// Like [`Self::new`]. With an `earlier_id`, the approval is that of an earlier payment with the same reference.
    #[inline]
    pub fn with_earlier_id(index: u32, answer: Answer, earlier_id: Option<TransferId>) -> Self {
        let bare = |kind| Self { index, kind, seq: None, height: None, more: None };
        match answer {
            Answer::Approved(Approval { seq, height, .. }) => {
                let (kind, more) = match earlier_id {
                    Some(id) => (OutcomeKind::PaidBefore, Some(More::PaidBefore(id).into())),
                    None => (OutcomeKind::Approved, None),
                };
                Self { index, kind, seq: Some(seq), height, more }
            }
            Answer::Refused(grounds) => {
                Self { more: Some(More::Refused(grounds).into()), ..bare(OutcomeKind::Refused) }
            }
            Answer::Conflict => bare(OutcomeKind::Conflict),
            Answer::Expired => bare(OutcomeKind::Expired),
            Answer::Busy => bare(OutcomeKind::Busy),
            Answer::NotReady => bare(OutcomeKind::NotReady),
            Answer::Pending => bare(OutcomeKind::Pending),
        }
    }

    /// Adds the paid amount to the approval of a payment up to a price. Changes no other outcome.
    pub fn set_paid(&mut self, paid: Amount) {
        let id = match (self.kind, self.more.as_deref()) {
            (OutcomeKind::Approved, _) => None,
            (OutcomeKind::PaidBefore, Some(More::PaidBefore(id))) => Some(*id),
            _ => return,
        };
        self.more = Some(More::Partial { paid, id }.into());
    }

    /// Returns the amount of an approved payment up to a price, if that is less than the price.
    pub fn paid(&self) -> Option<Amount> {
        match self.more.as_deref()? {
            More::Partial { paid, .. } => Some(*paid),
            More::Split { sum, .. } => *sum,
            More::Refused(_) | More::PaidBefore(_) => None,
        }
    }

    /// Adds the parts of a balancing payment, and the money that was out of its reach, to an approval or a refusal.
    #[doc(hidden)]
    pub fn set_split(&mut self, split: Split) {
        if !matches!(self.kind, OutcomeKind::Approved | OutcomeKind::PaidBefore | OutcomeKind::Refused) {
            return;
        }
        let (sum, id, grounds) = match self.more.take().map(|more| *more) {
            None => (None, None, None),
            Some(More::Refused(grounds)) => (None, None, Some(grounds)),
            Some(More::PaidBefore(id)) => (None, Some(id), None),
            Some(More::Partial { paid, id }) => (Some(paid), id, None),
            Some(More::Split { sum, id, grounds, .. }) => (sum, id, grounds),
        };
        self.more = Some(More::Split { split: split.into(), sum, id, grounds }.into());
    }

    /// Takes the parts of a balancing payment, and the money that was out of its reach.
    #[doc(hidden)]
    pub fn take_split(&mut self) -> Option<Split> {
        if let More::Split { split, .. } = self.more.as_deref_mut()? { Some(std::mem::take(split)) } else { None }
    }

    /// Writes an array of outcomes, with the bytes that serde gives it.
    pub(super) fn write_all(outcomes: &[Self], to: &mut ValueWriter<'_>) {
        const TYPICAL_BYTES: usize = 16;
        to.rows(outcomes.len(), TYPICAL_BYTES);
        for Self { index, kind, seq, height, more } in outcomes {
            to.row(FIELDS).number((*index).into()).number(*kind as u64);
            to.optional(seq.map(|seq| seq.0)).optional(height.map(|height| height.0));
            match more {
                Some(more) => to.value(more),
                None => to.optional(None),
            };
        }
    }

    /// Reads an array of outcomes whose last elements are empty.
    pub(super) fn read_all(from: &mut ValueReader<'_>) -> Option<Vec<Self>> {
        from.rows(BYTES_MIN, |from| {
            from.row(FIELDS)?;
            let index = from.number()?.try_into().ok()?;
            let kind = u8::try_from(from.number()?).ok()?.try_into().ok()?;
            let seq = from.optional()?.map(Seq);
            let height = from.optional()?.map(Height);
            from.nothing().map(|()| Self { index, kind, seq, height, more: None })
        })
    }

    /// Returns the index of the transfer in its call.
    pub fn index(&self) -> u32 {
        self.index
    }

    /// Returns true if the client has what it waited for: an approval, or a settled one.
    pub fn is_done(&self, wait: Wait) -> bool {
        matches!(self.kind, OutcomeKind::Approved | OutcomeKind::PaidBefore)
            && (wait == Wait::Local || self.height.is_some())
    }

    /// Returns the id of the earlier payment with the same reference, if the approval is that payment's.
    pub fn earlier_id(&self) -> Option<TransferId> {
        match self.more.as_deref()? {
            More::Refused(_) => None,
            More::PaidBefore(id) => Some(*id),
            More::Partial { id, .. } | More::Split { id, .. } => *id,
        }
    }

    /// Returns the answer of `home`, or `None` if the elements contradict each other.
    pub fn answer(self, home: NodeId) -> Option<Answer> {
        let Self { kind, seq, height, more, .. } = self;
        Some(match kind {
            OutcomeKind::Approved | OutcomeKind::PaidBefore => {
                Answer::Approved(Approval { origin: home, seq: seq?, height })
            }
            OutcomeKind::Refused => match *more? {
                More::Refused(grounds) | More::Split { grounds: Some(grounds), .. } => Answer::Refused(grounds),
                More::PaidBefore(_) | More::Partial { .. } | More::Split { .. } => return None,
            },
            OutcomeKind::Conflict => Answer::Conflict,
            OutcomeKind::Expired => Answer::Expired,
            OutcomeKind::Busy => Answer::Busy,
            OutcomeKind::NotReady => Answer::NotReady,
            OutcomeKind::Pending => Answer::Pending,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsettled_approval_is_not_done_for_a_client_that_waits_for_settlement() {
        let origin = "A".parse().unwrap();
        let done = |answer: Answer| {
            let outcome = TransferOutcome::new(0, answer);
            [outcome.is_done(Wait::Local), outcome.is_done(Wait::Settled)]
        };
        let approved = |height| Answer::Approved(Approval { origin, seq: Seq(1), height });
        assert_eq!(done(approved(None)), [true, false]);
        assert_eq!(done(approved(Some(Height(1)))), [true, true]);
        assert_eq!(done(Answer::Busy), [false, false]);
    }
}
