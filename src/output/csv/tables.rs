//! The columns of accounts, payments and reports, which the command line prints and HTTP offers as downloads.

use std::borrow::Cow;

use jiff::tz::TimeZone;

use super::Dialect;
use crate::client::{ListedAccount, ListedPayment, Metadata, Pack, PeriodReport, PeriodSums, ReportLine, TotalsLine};
use crate::ledger::DueMark;
use crate::ledger::metadata::MetadataKeys;
use crate::types::time::timestamp;
use crate::types::{AccountId, UnitTable};
use crate::wire::journal::MovementKind;

/// Formats a time for people and spreadsheets: `2026-11-30 17:00:00`.
pub(crate) fn time_in(zone: &TimeZone, unix_ms: u64) -> String {
    timestamp(unix_ms).to_zoned_datetime(zone.clone()).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Returns the title of a column with the times of [`time_in`].
pub(crate) fn time_title(zone: &TimeZone) -> &'static str {
    if zone.iana_name() == Some("UTC") { "time_utc" } else { "time" }
}

/// Number of the columns of figures that every report has. In a table, the unit follows them.
const FIXED_FIGURES: usize = 4;

impl PeriodReport {
    /// Returns the title of the column with the names of the lines.
    pub(crate) fn name_title(&self) -> &'static str {
        if self.query.by_site { "site" } else { "account" }
    }

    /// Returns the figures of a line, each with the title of its column. Those that every report has come first.
    pub(crate) fn figures(&self, sums: &PeriodSums) -> Vec<(&'static str, i128)> {
        let mut figures =
            vec![("before", sums.before), ("credits", sums.credits), ("debits", sums.debits), ("after", sums.after())];
        figures.extend(self.has_advances.then_some(("advances", sums.advances)));
        figures.extend(self.has_refills.then_some(("refills", sums.refills)));
        figures.extend(self.has_breakage.then_some(("breakage", sums.breakage)));
        if self.query.unsettled {
            figures
                .extend([("unsettled_credits", sums.unsettled_credits), ("unsettled_debits", sums.unsettled_debits)]);
        }
        figures.extend(self.has_new_money.then_some(("new_money", sums.new_money)));
        figures
    }

    /// Returns the cells of a row in their order. Only a bank with several units has a column for them.
    fn cells<T>(&self, name: T, figures: impl Iterator<Item = T>, unit: T) -> Vec<T> {
        let mut cells: Vec<_> = std::iter::once(name).chain(figures).collect();
        if !self.units.further().is_empty() {
            cells.insert(1 + FIXED_FIGURES, unit);
        }
        cells
    }
}

/// The additional columns in a list of the accounts that expire before some time.
#[derive(Clone)]
pub(crate) struct ExpiryColumns {
    pub(crate) before_ms: u64,
    pub(crate) zone: TimeZone,
    /// True if the bank has packs. Only then does the list have columns for them.
    pub(crate) has_packs: bool,
}

impl ExpiryColumns {
    fn titles(&self) -> &'static [&'static str] {
        if self.has_packs { &["expires", "packs_expiring", "first_pack_expires"] } else { &["expires"] }
    }

    /// Returns the cells of an account. Each time is the last second in which the money is valid.
    ///
    /// Each time has its offset, so that `paxbank open` reads it back whatever zone the account's rule has.
    fn cells<'a>(&self, dialect: Dialect, listed: &ListedAccount, units: &UnitTable) -> Vec<Cow<'a, str>> {
        let last_second = |end_ms: Option<u64>| {
            let time = timestamp(end_ms?.saturating_sub(1)).to_zoned_datetime(self.zone.clone());
            Some(time.strftime("%Y-%m-%d %H:%M:%S%:z").to_string())
        };
        let mut cells = vec![last_second(listed.expires_ms).unwrap_or_default().into()];

        if self.has_packs {
            let expiring = || listed.packs_expiring_by(self.before_ms);
            let total = dialect.sum(units.of(listed.account), Pack::total(expiring()).units().into());
            cells.push(if listed.packs.is_some() { total } else { "".into() });
            cells.push(last_second(expiring().next().and_then(|pack| pack.expires_ms)).unwrap_or_default().into());
        }
        cells
    }
}

impl Dialect {
    pub(crate) fn accounts_header(self, expiry: Option<&ExpiryColumns>) -> String {
        let expiry_titles = expiry.map_or_default(ExpiryColumns::titles).iter().copied();
        self.header(["account", "state", "total", "held", "unit", "owed"].into_iter().chain(expiry_titles))
    }

    pub(crate) fn account_row(
        self,
        listed: &ListedAccount,
        expiry: Option<&ExpiryColumns>,
        units: &UnitTable,
    ) -> String {
        let unit = units.of(listed.account);
        let [total, held, owed] =
            [listed.total, listed.held, listed.owed].map(|amount| self.sum(unit, amount.units().into()));
        let cells =
            [self.account(listed.account), listed.state.name().into(), total, held, self.text(unit.name()), owed];
        let expiry_cells = expiry.map_or_default(|columns| columns.cells(self, listed, units));
        self.row(cells.into_iter().chain(expiry_cells))
    }

    pub(crate) fn payments_header(self, zone: &TimeZone, metadata_columns: &MetadataKeys) -> String {
        let others = "from at to amount unit reference note refund_of refunded id height status";
        let titles: Vec<_> = std::iter::once(time_title(zone)).chain(others.split(' ')).collect();
        // Programs read the metadata by the numbers of its columns, so the kind comes after it.
        self.header_with_metadata(&titles, metadata_columns, &["kind"])
    }

    pub(crate) fn payment_row(
        self,
        payment: &ListedPayment,
        zone: &TimeZone,
        metadata_columns: &MetadataKeys,
        units: &UnitTable,
    ) -> String {
        let ListedPayment { id, from, at, to, amount, height, time_ms, details, refunded, is_unsettled, .. } = payment;
        let unit = units.of(*from);
        let text = |text: Option<String>| Cow::from(self.text(&text.unwrap_or_default()).into_owned());
        let cells: [Cow<'_, str>; 13] = [
            time_in(zone, *time_ms).into(),
            self.account(*from),
            text(Some(at.unwrap_or(from.home()).to_string())),
            self.account(*to),
            self.sum(unit, amount.units().into()),
            self.text(unit.name()),
            self.text(details.reference.as_deref().unwrap_or_default()),
            text(details.due.map(|mark| format!("[{}]", mark.name())).or(details.note.as_deref().map(Into::into))),
            text(details.refund_of.map(|id| id.to_string())),
            self.sum(unit, refunded.unwrap_or_default().units().into()),
            text(Some(id.to_string())),
            if *is_unsettled { "".into() } else { height.to_string().into() },
            if *is_unsettled { "unsettled" } else { "settled" }.into(),
        ];
        let metadata = self.metadata_cells(&details.metadata, metadata_columns);
        self.row(cells.into_iter().chain(metadata).chain([kind_of(payment).name().into()]))
    }

    pub(crate) fn totals_header(self, group_by: &MetadataKeys) -> String {
        let keys = metadata_titles(group_by);
        self.header(keys.iter().map(String::as_str).chain(["payments", "paid", "refunded", "net", "unit"]))
    }

    pub(crate) fn totals_row(self, line: &TotalsLine) -> String {
        let mut cells: Vec<_> =
            line.values.iter().map(|value| self.text(value.as_deref().unwrap_or_default())).collect();
        cells.push(line.payments.to_string().into());
        for sum in [line.paid, line.refunded, line.net()] {
            cells.push(self.sum(line.unit, sum));
        }
        cells.push(self.text(line.unit.name()));
        self.row(cells)
    }

    /// Returns a header with these titles, followed by `metadata.KEY` for each key, and then by `last`.
    pub(crate) fn header_with_metadata(self, titles: &[&str], keys: &MetadataKeys, last: &[&str]) -> String {
        let added = metadata_titles(keys);
        self.header(titles.iter().copied().chain(added.iter().map(String::as_str)).chain(last.iter().copied()))
    }

    /// Returns a cell for each key, which is empty if the metadata lacks that key.
    pub(crate) fn metadata_cells<'a>(
        self,
        metadata: &'a Metadata,
        keys: &'a MetadataKeys,
    ) -> impl Iterator<Item = Cow<'a, str>> {
        keys.iter().map(move |key| self.text(metadata.get(key).unwrap_or_default()))
    }

    pub(crate) fn report_header(self, report: &PeriodReport) -> String {
        let titles = report.figures(&PeriodSums::default()).into_iter().map(|(title, _)| title);
        self.header(report.cells(report.name_title(), titles, "unit"))
    }

    pub(crate) fn report_row(self, report: &PeriodReport, ReportLine { name, unit, sums }: &ReportLine) -> String {
        let figures = report.figures(sums).into_iter().map(|(_, figure)| -> Cow<'_, str> { self.sum(*unit, figure) });
        self.row(report.cells(self.text(name), figures, unit.name().into()))
    }

    /// Returns the cell of an account. It is written in full, because spreadsheets take some names of nodes for dates.
    pub(crate) fn account(self, account: AccountId) -> Cow<'static, str> {
        self.text(&format!("{}@{}", account.name(), account.home())).into_owned().into()
    }
}

/// Returns the kind of a payment in the journal's words. A list cannot tell a replacement from other payments.
fn kind_of(payment: &ListedPayment) -> MovementKind {
    match payment.details.due {
        _ if payment.returns_sweep => MovementKind::SweepRefund,
        _ if payment.details.is_refund() => MovementKind::Refund,
        Some(DueMark::Expired) => MovementKind::Sweep,
        Some(DueMark::Refill) => MovementKind::Refill,
        None => MovementKind::Payment,
    }
}

fn metadata_titles(keys: &MetadataKeys) -> Vec<String> {
    keys.iter().map(|key| format!("metadata.{key}")).collect()
}
