//! The pages of a journal: every movement of value in a period, in the order of time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ledger::Metadata;
use crate::types::{AccountId, Amount, Height, TransferId};

/// Maximum number of movements on a page.
pub(crate) const JOURNAL_PAGE_MAX: usize = if cfg!(test) { 100 } else { 4_096 };

/// A call for a page of a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JournalCall {
    /// Beginning of the period, in milliseconds since 1970.
    pub from_ms: u64,
    /// End of the period. Movements at this time are excluded.
    pub to_ms: u64,
    /// The lowest height that the node's chain must have.
    pub seen: Height,
    /// [`JournalPage::next`] of the previous page.
    pub after: Option<JournalCursor>,
}

/// The first movement of a page. Later pages have greater cursors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JournalCursor {
    /// Height of the chain that all pages cover.
    pub(crate) height: Height,
    pub(crate) time_ms: u64,
    pub(crate) block: Height,
    /// Number of index rows of `block` before the movement, which is the same at every node.
    pub(crate) row: u64,
}

/// A page of a journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JournalPage {
    /// Height of the chain that all pages cover.
    pub height: Height,
    /// The movements, oldest first. Movements with the same time are in the order of the chain.
    pub movements: Vec<Movement>,
    /// The beginning of the next page; `None` on the last page.
    pub next: Option<JournalCursor>,
    /// The metadata of the movements that have any, each with its index in `movements`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metadata: Vec<(usize, Metadata)>,
}

impl JournalPage {
    /// Appends a movement with its metadata.
    pub(crate) fn push(&mut self, movement: Movement, metadata: Metadata) {
        if !metadata.is_empty() {
            self.metadata.push((self.movements.len(), metadata));
        }
        self.movements.push(movement);
    }

    /// Returns each movement with its metadata.
    pub(crate) fn into_movements(self) -> Vec<(Movement, Metadata)> {
        let mut by_index: BTreeMap<_, _> = self.metadata.into_iter().collect();
        let movements = self.movements.into_iter().enumerate();
        movements.map(|(index, movement)| (movement, by_index.remove(&index).unwrap_or_default())).collect()
    }
}

/// A settled movement of value between two accounts. Moves between the parts of one account are no movements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Movement {
    /// The time of the approval, in milliseconds since 1970.
    pub time_ms: u64,
    /// The id of the request. A payment with several payers has a movement for each, with the same id.
    pub id: TransferId,
    /// The reason why the value moved.
    pub kind: MovementKind,
    /// The payer; `None` for new money.
    pub from: Option<AccountId>,
    /// The payee.
    pub to: AccountId,
    /// The amount, which is never 0.
    pub amount: Amount,
    /// The reference of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<Box<str>>,
    /// The note of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Box<str>>,
    /// The payment or sweep that this movement refunds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refund_of: Option<TransferId>,
}

/// The reason why value moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MovementKind {
    /// Money that `supply` created.
    NewMoney,
    /// A scheduled refill.
    Refill,
    /// A loan out of a float.
    Advance,
    /// A payment, or the charge of a hold.
    Payment,
    /// The refund of a payment.
    Refund,
    /// The money of a replaced account, paid to its successor, or the pay-out of a frozen account.
    Replacement,
    /// The repayment of an advance.
    Repayment,
    /// The money of an expired account.
    Sweep,
    /// The refund of a sweep.
    SweepRefund,
}

impl MovementKind {
    /// Returns the name of the kind, as on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::NewMoney => "new_money",
            Self::Refill => "refill",
            Self::Advance => "advance",
            Self::Payment => "payment",
            Self::Refund => "refund",
            Self::Replacement => "replacement",
            Self::Repayment => "repayment",
            Self::Sweep => "sweep",
            Self::SweepRefund => "sweep_refund",
        }
    }
}
