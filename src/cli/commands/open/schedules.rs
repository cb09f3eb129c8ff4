//! The ends and refills in a table of accounts.

use std::collections::BTreeMap;

use super::super::schedule::rule_of;
use crate::cli::files::genesis_table::{GenesisTable, ScheduleCells, TableError};
use crate::cli::files::table::{DateOrder, Dates};
use crate::cli::moment::OtherZone;
use crate::cli::remark;
use crate::ledger::{End, ExpiryRule, Refill, ZoneName};
use crate::types::{AccountId, Amount, Unit};
use crate::wire::wall_clock_ms;

/// The end and the refill that a row gives its account.
#[derive(Clone, Debug, Default)]
pub(super) struct RowSchedule {
    /// `None` leaves the end to the bank's rule.
    pub(super) end: Option<End>,
    /// The end for people.
    pub(super) end_text: String,
    pub(super) refill: Option<Refill>,
}

pub(super) type Schedules = BTreeMap<AccountId, RowSchedule>;

/// The facts that the cells of ends and refills need to be read.
pub(super) struct ScheduleReader<'a> {
    pub(super) rules: &'a [ExpiryRule],
    pub(super) zone: &'a OtherZone,
    pub(super) date_order: Option<DateOrder>,
    /// The payer of refills whose rows name none.
    pub(super) from: Option<AccountId>,
}

impl ScheduleReader<'_> {
    /// Reads the ends and refills of a table, and prints the warnings about them. An account that has expired takes no
    /// money, so its balance becomes 0.
    pub(super) fn read(&self, table: &mut GenesisTable) -> Result<Schedules, TableError> {
        let rows = std::mem::take(&mut table.schedules);
        let all_dates = rows.iter().flat_map(|row| {
            [&row.expires, &row.refill_start].into_iter().flatten().map(|text| (row.line, text.as_str()))
        });
        let mut dates = Dates::new(self.date_order, all_dates);
        let mut schedules = Schedules::new();
        for row in &rows {
            let error = |what| TableError { line: row.line, what: format!("{}: {what}", row.account) };
            schedules.insert(row.account, self.read_row(row, &mut dates).map_err(error)?);
        }
        dates.warning().into_iter().for_each(remark);
        let has_no_rule = |row: &&ScheduleCells| schedules[&row.account].end.is_none();
        if rows.iter().all(|row| has_no_rule(&row)) {
            table.columns.leave_out("expires");
        }
        let has_date = |row: &&ScheduleCells| row.expires.as_ref().is_some_and(|text| !text.is_empty());
        if let Some(ScheduleCells { account, .. }) = rows.iter().filter(has_date).find(has_no_rule) {
            remark(format_args!("accounts such as {account} get no end: first give them a rule, with paxbank expiry"));
        }
        let lacks_total = |row: &&ScheduleCells| row.refill_every.is_some() && row.refill_to.is_none();
        if let Some(ScheduleCells { account, .. }) = rows.iter().find(lacks_total) {
            remark(format_args!("accounts such as {account} get no refill: give their total in the column refill to"));
        }
        let now_ms = wall_clock_ms();
        let end_ms = |account| schedules.get(&account)?.end?.ms();
        let expired = table.take_balances(|account| end_ms(account).is_some_and(|end_ms| end_ms <= now_ms));
        if let Some((account, _)) = expired.first() {
            let sum = Unit::of(*account).show(Amount::new(expired.iter().map(|(_, balance)| balance.units()).sum()));
            let count = expired.len();
            remark(format_args!("{sum} is not loaded, because {count} of the accounts expired, such as {account}"));
        }
        Ok(schedules)
    }

    fn read_row(&self, row: &ScheduleCells, dates: &mut Dates) -> Result<RowSchedule, String> {
        let mut schedule = RowSchedule { refill: self.read_refill(row, dates)?, ..RowSchedule::default() };
        if let Some((text, rule)) = row.expires.as_ref().zip(rule_of(self.rules, row.account)) {
            let zone = self.zone.or(&rule.zone);
            let end_ms = dates.read(text)?.map(|moment| zone.end(&moment));
            schedule.end = Some(end_ms.map_or(End::Never, End::At));
            schedule.end_text = end_ms.map_or("never expires".into(), |ms| format!("expires {}", zone.end_text(ms)));
        }
        Ok(schedule)
    }

    fn read_refill(&self, row: &ScheduleCells, dates: &mut Dates) -> Result<Option<Refill>, String> {
        let Some(total) = row.refill_to.filter(|total| *total > Amount::ZERO) else { return Ok(None) };
        let every = row.refill_every.as_ref().ok_or("a refill needs its period in the column refill every")?.parse()?;
        let source = match &row.refill_from {
            Some(text) => text.parse().map_err(|error| format!("refill from: {error}"))?,
            None => self.from.ok_or("a refill needs its payer, in the column refill from or in --from")?,
        };
        let zone = self.zone.or(&ZoneName::default());
        let mut refill = Refill::new(source, total, every);
        refill.zone = zone.bank_name().map_err(|failure| failure.message)?;
        refill.start_ms = dates.read(row.refill_start.as_deref().unwrap_or_default())?.map(|start| zone.of(&start).0);
        Ok(Some(refill))
    }
}
