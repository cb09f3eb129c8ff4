//! The rows of summaries, and their bytes.
//!
//! The index file is divided into *stretches* of consecutive rows. The *summary* of a stretch is one [`SumsRow::Sum`]
//! for each subject and quarter of an hour, and then a [`SumsRow::End`]. A *position* is the number of a row.

use std::ops::Range;

use crate::store::index::row::{FieldReader, FieldWriter};
use crate::types::UnitWord;
use crate::wire::client::Turnover;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::store::index) enum SumsRow {
    /// The turnover of a subject in a quarter of an hour, counted from 1970.
    Sum { subject: Subject, quarter: u64, sums: Turnover },
    /// The last row of a summary.
    End(Summary),
}

/// The accounts that a sum covers. Sites and accounts have their numbers.
///
/// The index does not know the bank's units. But the names of all accounts of a further unit begin with the same
/// *word*, such as `pts` (U1). So payments whose payer and payee share a word are summed apart, and a query merges the
/// words that name no unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::store::index) enum Subject {
    Bank { word: Option<UnitWord> },
    Site { site: u16, word: Option<UnitWord> },
    Account(u32),
}

/// The description of a stretch and its sums. The default describes the empty stretch at the beginning of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::store::index) struct Summary {
    /// The position of the first row of the stretch, and the position after its last.
    pub(super) start: u64,
    pub(super) stretch_end: u64,
    /// The position of the first sum.
    pub(super) first_sum: u64,
    /// The position after this row, and after that of the previous summary.
    pub(super) end: u64,
    pub(super) previous_end: u64,
    /// The times of the transfers in the stretch.
    pub(super) earliest_ms: u64,
    pub(super) latest_ms: u64,
    /// The latest time in this stretch and all earlier ones.
    pub(super) latest_ever_ms: u64,
    /// True if this stretch or an earlier one has an advance.
    pub(super) has_advances: bool,
}

impl Summary {
    pub(super) fn overlaps(&self, period_ms: &Range<u64>) -> bool {
        self.earliest_ms < period_ms.end && self.latest_ms >= period_ms.start
    }
}

// The byte that tells the rows apart.
const BANK: u64 = 1;
const SITE: u64 = 2;
const ACCOUNT: u64 = 3;
const END: u64 = 4;

impl SumsRow {
    pub(in crate::store::index) fn encode(&self, to: &mut FieldWriter) {
        match *self {
            Self::Sum { subject, quarter, sums } => {
                let (kind, number, word) = match subject {
                    Subject::Bank { word } => (BANK, 0, word),
                    Subject::Site { site, word } => (SITE, site.into(), word),
                    Subject::Account(account) => (ACCOUNT, account, None),
                };
                to.number::<1>(kind);
                to.bytes(&number.to_le_bytes());
                to.bytes(format!("{:8}", word.as_ref().map_or("", UnitWord::as_str)).as_bytes());

                for number in [quarter, sums.payments, sums.refunds] {
                    to.number::<6>(number);
                }
                for sum in [sums.amount, sums.refunded] {
                    to.bytes(&sum.to_le_bytes());
                }
            }
            Self::End(Summary {
                start,
                stretch_end,
                first_sum,
                end,
                previous_end,
                earliest_ms,
                latest_ms,
                latest_ever_ms,
                has_advances,
            }) => {
                to.number::<1>(END);
                for position in [start, stretch_end, first_sum, end, previous_end] {
                    to.number::<5>(position);
                }
                for number in [earliest_ms, latest_ms, latest_ever_ms, has_advances.into()] {
                    to.number::<8>(number);
                }
            }
        }
    }

    pub(in crate::store::index) fn decode(from: &mut FieldReader<'_>) -> Option<Self> {
        Some(match from.number::<1>() {
            kind @ (BANK | SITE | ACCOUNT) => {
                let number = u32::from_le_bytes(from.bytes());
                let word = std::str::from_utf8(&from.bytes::<8>()).ok()?.trim_end().parse().ok();
                let subject = match kind {
                    BANK => Subject::Bank { word },
                    SITE => Subject::Site { site: number.try_into().ok()?, word },
                    _ => Subject::Account(number),
                };

                let quarter = from.number::<6>();
                let payments = from.number::<6>();
                let refunds = from.number::<6>();
                let amount = i128::from_le_bytes(from.bytes());
                let refunded = i128::from_le_bytes(from.bytes());
                Self::Sum { subject, quarter, sums: Turnover { payments, amount, refunds, refunded, unsettled: 0 } }
            }
            END => {
                let start = from.number::<5>();
                let stretch_end = from.number::<5>();
                let first_sum = from.number::<5>();
                let end = from.number::<5>();
                let previous_end = from.number::<5>();
                let earliest_ms = from.number::<8>();
                let latest_ms = from.number::<8>();
                let latest_ever_ms = from.number::<8>();
                let has_advances = from.number::<8>() != 0;

                let summary = Summary {
                    start,
                    stretch_end,
                    first_sum,
                    end,
                    previous_end,
                    earliest_ms,
                    latest_ms,
                    latest_ever_ms,
                    has_advances,
                };
                let is_in_order = previous_end.max(stretch_end) <= first_sum && first_sum < end;
                is_in_order.then_some(Self::End(summary))?
            }
            _ => return None,
        })
    }
}
