//! Gives references to the rows of a named run, and keeps each series in order.
//!
//! Rows without references that have the same payers and payee form a *series*: `march ann@A`, `march ann@A #2`, and so
//! on. A row is sent only after the one before it is paid, so the paid rows are always the beginning of their series. A
//! second try therefore meets them first, and stops at the first one that differs. However the rows were sorted or
//! corrected in between, the payee gets no more than the file says, or than was paid already.

use super::end::{End, HeldBackReason};
use super::lines::TransferLine;
use super::repeats::bits;
use crate::ledger::details::check_visible;
use crate::ledger::details::composed::run_reference;
use crate::ledger::{Details, DetailsError};
use crate::types::{AccountId, Hasher};

/// The place of a row that has its reference from the name of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeriesPlace {
    /// The result of [`series_key`].
    pub(super) key: u128,
    /// The number of the row in its series, from 1 on.
    pub(super) number: u64,
    /// False if no series of the file has a second row.
    pub(super) may_have_siblings: bool,
}

/// Returns a hash that all rows of a series share, whichever site they pay at.
pub(super) fn series_key(payers: impl Iterator<Item = AccountId>, payee: AccountId) -> u128 {
    let mut payers: Vec<_> = payers.map(|payer| payer.whole()).collect();
    payers.sort_unstable();

    let mut hasher = Hasher::new("paxos-banking series 1");
    for account in payers.into_iter().chain([payee]) {
        account.hash_into(&mut hasher);
    }
    bits(hasher.finish())
}

/// Returns the reference of a row of the run `name`. It must stay the same in all releases.
pub(super) fn named_reference(name: &str, payee: AccountId, number: u64) -> Result<Option<Box<str>>, DetailsError> {
    check_visible(name)?;
    Ok(Details::new(&run_reference(name, payee, number), "", None)?.reference)
}

/// The series whose next row must not be sent now.
#[derive(Default)]
pub(super) struct SeriesGate {
    #[expect(clippy::disallowed_types, reason = "looked up, and never gone through")]
    by_key: std::collections::HashMap<u128, SeriesStop, foldhash::fast::RandomState>,
}

/// The reason why the next row of a series must not be sent now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SeriesStop {
    /// The row before it has no result yet.
    InProgress,
    /// An earlier row is not paid, so all later ones are held back.
    Ended(HeldBackReason),
}

impl SeriesGate {
    pub(super) fn stop_of(&self, line: &TransferLine) -> Option<SeriesStop> {
        self.by_key.get(&line.ordered_series()?).copied()
    }

    /// Records that a row is in progress, unless its series has ended.
    pub(super) fn begin(&mut self, line: &TransferLine) {
        if let Some(key) = line.ordered_series() {
            self.by_key.entry(key).or_insert(SeriesStop::InProgress);
        }
    }

    /// Records the last result that a row gets in this run.
    pub(super) fn record(&mut self, line: &TransferLine, end: &End) {
        let Some(key) = line.ordered_series() else { return };
        if end.is_paid() {
            self.by_key.remove(&key);
            return;
        }

        let reason = if end.has_failed() { HeldBackReason::FailedSeries } else { HeldBackReason::UndecidedSeries };
        self.by_key.insert(key, SeriesStop::Ended(reason));
    }
}
