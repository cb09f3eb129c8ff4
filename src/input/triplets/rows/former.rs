//! Finds the transfers that earlier releases made of a row of a workbook.
//!
//! A cell may store the reference 571 and show it as `000571`. Release 0.8.0 read the stored value, and 0.9.0 the shown
//! one with its grouping. If either has paid the row, paying today's reading would repeat that payment.

use crate::input::table::without_mark;
use crate::input::triplets::Triplet;
use crate::ledger::Details;
use crate::types::AccountId;

/// A reading of the cells that identify a payment. A missing reference is empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Names<'a> {
    pub(super) from: &'a str,
    pub(super) to: &'a str,
    pub(super) reference: &'a str,
}

/// Returns the valid transfers of the `former` readings that differ from today's, which has given `triplet`.
pub(super) fn former_readings(triplet: Triplet, today: Names<'_>, former: [Names<'_>; 2]) -> Vec<(Triplet, Details)> {
    let reading = |names: Names<'_>| {
        let from: AccountId = if names.from == today.from { triplet.from } else { names.from.parse().ok()? };
        let to: AccountId = if names.to == today.to { triplet.to } else { names.to.parse().ok()? };
        let details = Details::new(without_mark(names.reference), "", None).ok()?;
        Some((Triplet { from, to, ..triplet }, details))
    };
    former.into_iter().filter(|names| *names != today).filter_map(reading).collect()
}
