//! Finds the rows of a table of lost approvals that a resumed `paxbank run` of release 0.17.0 has paid again.
//!
//! A new store answers `expired` to the ids of the lost one, so such a run has paid its lines under their next ids.
//! Those have the same *key*, which is all but the time, and are a whole number of seconds later.

use std::collections::BTreeMap;

use crate::client::{Outcome, Receipt};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::ledger::{Approval, Details, Operation};
use crate::types::{AccountId, TransferId, sum};

/// The key of a line, one of its payers, and the payee.
type LineShare = (u128, AccountId, AccountId);

/// A search of the chain for later payments of the same lines.
pub(super) struct ResumedLines<'a> {
    rows: BTreeMap<LineShare, Vec<&'a LostApproval>>,
    /// The receipts of the later payments, by the id of the row.
    found: BTreeMap<TransferId, Receipt>,
}

impl<'a> ResumedLines<'a> {
    pub(super) fn new(table: &'a [LostApproval]) -> Self {
        let mut rows: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for row in table.iter().filter(|row| row.kind == ApprovalKind::Pay) {
            for part in &row.parts {
                rows.entry((key_in(row.id), part.from, part.to)).or_default().push(row);
            }
        }
        Self { rows, found: BTreeMap::new() }
    }

    /// Records a payment since the loss, if it continues the line of a row.
    pub(super) fn record(&mut self, payment: &Operation, details: Option<&Details>, approval: Approval) {
        let id = payment.id;
        let (from, to, amount) = payment.triplet();
        let reference = details.and_then(|details| details.reference.as_deref());
        // `members lost` gives a reference to each row without one, so only the payment's own reference can differ.
        let is_same_line = |row: &LostApproval| {
            is_seconds_after(id, row.id) && (reference.is_none() || reference == row.details.reference.as_deref())
        };

        let rows = self.rows.get(&(key_in(id), from, to)).into_iter().flatten();
        for row in rows.filter(|row| is_same_line(row)) {
            let first = || Receipt::new(Outcome::Approved(approval), Some(id));
            let receipt = self.found.entry(row.id).or_insert_with(first);
            receipt.id = Some(id);
            receipt.amount = Some(sum([receipt.amount.unwrap_or_default(), amount]));
        }
    }

    pub(super) fn into_receipts(self) -> BTreeMap<TransferId, Receipt> {
        self.found
    }
}

fn key_in(id: TransferId) -> u128 {
    TransferId::from_parts(0, id.into()).into()
}

fn is_seconds_after(id: TransferId, first: TransferId) -> bool {
    id.unix_ms().checked_sub(first.unix_ms()).is_some_and(|since_ms| since_ms.is_multiple_of(1_000))
}
