//! Writes a journal as text in one of its formats.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use clap::ValueEnum;
use serde::Deserialize;

use super::{EntrySource, Journal, JournalEntry, Posting, Record, beancount, hledger};
use crate::ledger::metadata::MetadataKeys;
use crate::output::csv::Dialect;
use crate::types::TransferId;

const CSV_COLUMNS: [&str; 13] = [
    "entry",
    "date",
    "time",
    "kind",
    "account",
    "site",
    "debit",
    "credit",
    "unit",
    "reference",
    "note",
    "id",
    "refund_of",
];

/// The format of a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum JournalFormat {
    /// A row for each debit and each credit.
    #[default]
    Csv,
    /// A journal for hledger, which ends with balance assertions.
    Hledger,
    /// A ledger for Beancount, which ends with balance assertions.
    Beancount,
}

pub(crate) struct JournalWriter {
    format: JournalFormat,
    dialect: Dialect,
    /// The keys that get a column each in CSV.
    metadata_columns: MetadataKeys,
    /// Number of entries so far. In CSV, the rows of an entry share its number.
    entries: u64,
}

impl JournalWriter {
    pub(crate) fn new(format: JournalFormat, dialect: Dialect, metadata_columns: MetadataKeys) -> Self {
        Self { format, dialect, metadata_columns, entries: 0 }
    }

    /// Returns the lines before the first record. Formats with comments say there what the journal covers and may lack.
    pub(crate) fn header(&self, journal: &Journal) -> String {
        let directive = match self.format {
            JournalFormat::Csv => {
                return self.dialect.header_with_metadata(&CSV_COLUMNS, &self.metadata_columns, &[]) + "\n";
            }
            JournalFormat::Hledger => hledger::DIRECTIVE,
            JournalFormat::Beancount => beancount::DIRECTIVE,
        };
        let coverage = journal.coverage();
        let title = format!(
            "; Journal from {:.0} to {:.0} ({}), up to block {}\n",
            journal.first_time(),
            journal.last_time(),
            journal.zone.iana_name().unwrap_or("local time"),
            coverage.height
        );
        let warnings: String = coverage.warnings().iter().map(|warning| format!("; Warning: {warning}\n")).collect();
        format!("{title}{warnings}\n{directive}\n")
    }

    /// Returns the lines of these records.
    pub(crate) fn records(&mut self, records: &[Record]) -> String {
        let mut text = String::new();
        for record in records {
            let written = match (self.format, record) {
                (JournalFormat::Csv, Record::Entry(entry)) => self.write_rows(&mut text, entry),
                // A spreadsheet has no assertions, and further rows would spoil its sums.
                (JournalFormat::Csv, Record::Closing(..)) => Ok(()),
                (JournalFormat::Hledger, _) => hledger::write_record(&mut text, record),
                (JournalFormat::Beancount, _) => beancount::write_record(&mut text, record),
            };
            written.expect("writing to a string cannot fail");
        }
        text
    }

    fn write_rows(&mut self, out: &mut String, entry: &JournalEntry) -> fmt::Result {
        self.entries += 1;
        let dialect = self.dialect;
        let number = self.entries.to_string();
        let date = entry.date.to_string();
        let time = entry.source.as_ref().map_or_default(|source| format!("{:.0}", source.time.time()));
        let texts: [Cow<'_, str>; 4] =
            entry.source.as_ref().map_or_else(Default::default, |EntrySource { movement, .. }| {
                let id = |id: TransferId| Cow::from(dialect.text(&id.to_string()).into_owned());
                [
                    dialect.text(movement.reference.as_deref().unwrap_or_default()),
                    dialect.text(movement.note.as_deref().unwrap_or_default()),
                    id(movement.id),
                    movement.refund_of.map_or_default(id),
                ]
            });
        let metadata = entry.source.as_ref().map_or_default(|source| source.metadata.clone());
        let values: Vec<_> = dialect.metadata_cells(&metadata, &self.metadata_columns).collect();

        for Posting { account, unit, amount } in &entry.postings {
            let name = dialect.text(&account.name()).into_owned();
            let site = dialect.text(account.site().map_or("", |site| site.as_str()));
            let sum = dialect.sum(*unit, amount.abs());
            let [debit, credit] = if *amount < 0 { ["", &*sum] } else { [&*sum, ""] };
            let unit = dialect.text(unit.name());
            let cells: [&str; 9] = [&number, &date, &time, entry.kind, &name, &site, debit, credit, &unit];
            let cells = cells.into_iter().chain(texts.iter().chain(&values).map(AsRef::as_ref));
            writeln!(out, "{}", dialect.row(cells.map(Cow::Borrowed)))?;
        }
        Ok(())
    }
}
