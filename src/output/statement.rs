//! The running balance of a statement, and its CSV form, which the command line prints and HTTP offers as a download.

use jiff::tz::TimeZone;

use super::csv::{Dialect, time_in, time_title};
use crate::client::{StatementEntry, WholeStatement};
use crate::ledger::Details;
use crate::ledger::metadata::MetadataKeys;
use crate::types::{AccountId, Amount, Unit};

/// Balance after an entry, counting the entries of the statement and all entries before its period.
///
/// The rows therefore add up, from the balance before the first to that after the last, although the chain may have
/// entries of other times between them. It is negative if money was spent before it came in, by these times.
#[derive(Clone, Copy)]
pub(crate) struct RunningBalance(pub(crate) i128);

impl RunningBalance {
    /// Returns the balance at the end of the period. The rows go back in time, so the first row has this balance.
    pub(crate) fn closing(statement: &WholeStatement) -> Self {
        let units = |amount: Option<Amount>| i128::from(amount.unwrap_or_default().units());
        let head = &statement.head.told;
        // `uncovered` is what the account had paid by then out of money that came in later.
        Self(units(head.settled) - units(head.uncovered) + statement.unsettled_change)
    }

    /// Returns the balance before an entry.
    pub(crate) fn before(self, StatementEntry { credit, debit, .. }: &StatementEntry) -> Self {
        Self(self.0 - i128::from(credit.units()) + i128::from(debit.units()))
    }
}

/// Returns the last row of a statement whose period has a beginning.
pub(crate) fn opening_entry(from_ms: u64) -> StatementEntry {
    let details = Details::new("", "opening balance", None).ok();
    StatementEntry { time_ms: Some(from_ms), details, ..StatementEntry::new(0) }
}

/// The CSV form of an account's statement.
pub(crate) struct StatementCsv {
    pub(crate) dialect: Dialect,
    pub(crate) unit: Unit,
    pub(crate) zone: TimeZone,
    pub(crate) metadata_columns: MetadataKeys,
}

impl StatementCsv {
    pub(crate) fn header(&self) -> String {
        let others = "credit debit balance other id height reference note refund_of";
        let titles: Vec<_> = std::iter::once(time_title(&self.zone)).chain(others.split(' ')).collect();
        self.dialect.header_with_metadata(&titles, &self.metadata_columns, &[])
    }

    pub(crate) fn row(&self, entry: &StatementEntry, balance: RunningBalance) -> String {
        let Self { dialect, unit, .. } = *self;
        let StatementEntry { height, time_ms, id, other, credit, debit, details, .. } = entry;
        let Details { reference, note, refund_of, debt, due, metadata, .. } = details.clone().unwrap_or_default();

        // Entries that the bank makes by itself have no notes, so their label needs no column of its own.
        let label = debt.map(|mark| mark.name()).or(due.map(|mark| mark.name()));
        let note = label.map(|label| format!("[{label}]").into_boxed_str()).or(note);
        let [reference, note] = [reference, note].map(Option::unwrap_or_default);
        let [id, refund_of] = [*id, refund_of].map(|id| id.map_or_default(|id| id.to_string()));

        let cells = [
            time_ms.map_or_default(|time_ms| time_in(&self.zone, time_ms)).into(),
            dialect.sum(unit, credit.units().into()),
            dialect.sum(unit, debit.units().into()),
            dialect.sum(unit, balance.0),
            other.map(AccountId::whole).map_or_default(|other| dialect.account(other)),
            dialect.text(&id),
            if entry.is_unsettled { "unsettled".into() } else { height.to_string().into() },
            dialect.text(&reference),
            dialect.text(&note),
            dialect.text(&refund_of),
        ];
        dialect.row(cells.into_iter().chain(dialect.metadata_cells(&metadata, &self.metadata_columns)))
    }
}
