//! The ends and refills in a table of accounts.

use std::collections::BTreeMap;

use crate::cli::commands::changing::schedule::{other_date, rule_of};
use crate::cli::moment::{OtherZone, Zone};
use crate::cli::remark;
use crate::input::account_sheet::{AccountSheet, ScheduleCells, TableError};
use crate::input::table::{DateOrder, Dates, is_month};
use crate::ledger::calendar::DAY_MS;
use crate::ledger::{End, ExpiryRule, Period, Refill, WholeBalance, ZoneName};
use crate::types::{AccountId, Amount};

/// An earlier end is on 1970-01-01 in some time zone.
const FIRST_DAY_END_MS: u64 = 2 * DAY_MS;

/// The end and the refill that a row gives its account.
#[derive(Clone, Debug, Default)]
pub(super) struct RowSchedule {
    /// `None` leaves the end to the bank's rule.
    pub(super) end: Option<End>,
    /// The end that the rule gives a new account, if the row names none.
    pub(super) rule_end: Option<End>,
    /// Either end, for people.
    pub(super) end_text: String,
    /// The date that the balance gets if the account has packs.
    pub(super) pack: Option<PackEnd>,
    pub(super) has_expired: bool,
    /// The reason why a date that has passed may be misread, with advice.
    pub(super) expiry_doubt: Option<String>,
    /// True if the row has an expiry date, but no rule covers its account.
    pub(super) has_uncovered_date: bool,
    /// True if the rule would extend `end` when the account is loaded (G2).
    pub(super) is_renewed_by_load: bool,
    /// The balance in the row, if that has expired. An expired account takes no money.
    pub(super) unloaded: Amount,
    /// True if the table has a column for refills, so that a row without one says that there is none.
    pub(super) names_refill: bool,
    /// The refill in the row. Its `wanted_next_ms` is set only if that time is still to come.
    pub(super) refill: Option<Refill>,
    /// The refill from its next period on, if the row's balance is what is left of the current one.
    continued_refill: Option<Refill>,
    /// True if the row has the period of a refill, but the table has no column for its total.
    pub(super) lacks_refill_column: bool,
}

#[derive(Clone, Debug)]
pub(super) struct PackEnd {
    pub(super) end: End,
    /// The end, for people.
    pub(super) text: String,
}

pub(super) type Schedules = BTreeMap<AccountId, RowSchedule>;

/// The values in which an account that exists differs from its row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Differences {
    pub(super) end: bool,
    pub(super) refill: bool,
}

impl Differences {
    pub(super) fn names(self) -> Vec<&'static str> {
        [self.end.then_some("end"), self.refill.then_some("refill")].into_iter().flatten().collect()
    }

    /// Lists the values that differ, for people.
    pub(super) fn text(self) -> String {
        let values = [self.end.then_some("expiry date"), self.refill.then_some("refill")];
        values.into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }
}

impl RowSchedule {
    /// Returns true if the row says anything about the end or the refill of an account that exists.
    pub(super) fn has_values(&self) -> bool {
        self.end.is_some() || self.names_refill
    }

    pub(super) fn compare(&self, present: &WholeBalance) -> Differences {
        let has_refill = match (&self.refill, &present.refill) {
            (Some(row), Some(present)) => {
                let terms = |refill: &Refill| (refill.source, refill.total, refill.every, refill.zone.clone());
                terms(row) == terms(present)
                    && row.start_ms.is_none_or(|start_ms| present.begins_period(start_ms))
                    && row.wanted_next_ms.is_none_or(|next_ms| next_ms == present.next_ms)
            }
            (None, Some(_)) => !self.names_refill,
            (row, None) => row.is_none(),
        };

        // An export has the last second in which an account is valid.
        let has_end = self.end.is_none_or(|end| match (end.ms(), present.expires_ms) {
            (Some(row_ms), Some(present_ms)) => (row_ms..=row_ms + 1_000).contains(&present_ms),
            (row_ms, present_ms) => row_ms == present_ms,
        });
        Differences { end: !has_end, refill: !has_refill }
    }

    /// Returns the refill for an account that has none yet.
    pub(super) fn new_refill(&self) -> Option<Refill> {
        let refill = self.refill.as_ref()?;
        Some(self.continued_refill.as_ref().unwrap_or(refill).clone())
    }

    /// Returns the sum that a new refill pays at once to an account that `has` this much.
    pub(super) fn first_refill(&self, has: Amount) -> Amount {
        let at_once = self.new_refill().filter(|refill| refill.wanted_next_ms.is_none() && !self.has_expired);
        at_once.map_or(Amount::ZERO, |refill| refill.total.saturating_sub(has))
    }
}

/// The facts that the cells of ends and refills need to be read.
pub(super) struct ScheduleReader<'a> {
    pub(super) rules: &'a [ExpiryRule],
    pub(super) zone: &'a OtherZone,
    pub(super) date_order: Option<DateOrder>,
    /// The payer of refills whose rows name none.
    pub(super) from: Option<AccountId>,
    /// The time of the bank, in milliseconds since 1970.
    pub(super) now_ms: u64,
}

impl ScheduleReader<'_> {
    /// Reads the ends and refills of a table, and prints the warnings about them. Expired and inactive accounts
    /// lose their balances, and inactive ones their refills too.
    pub(super) fn read(&self, table: &mut AccountSheet) -> Result<Schedules, TableError> {
        let mut rows = std::mem::take(&mut table.schedules);
        let all_dates = rows.iter().flat_map(|row| {
            let cells = [&row.expires, &row.refill_start, &row.refill_next];
            cells.into_iter().flatten().map(|text| (row.line, text.as_str()))
        });
        let mut dates = Dates::new(self.date_order, all_dates);
        let mut schedules = Schedules::new();
        for row in &rows {
            let error = |what| TableError { line: row.line, what: format!("{}: {what}", row.account) };
            schedules.insert(row.account, self.read_row(row, &mut dates).map_err(error)?);
        }
        if schedules.values().any(|schedule| schedule.end.is_some() || schedule.refill.is_some()) {
            for warning in dates.warnings() {
                remark(warning);
            }
        }
        if schedules.values().all(|schedule| schedule.end.is_none() && !schedule.has_uncovered_date) {
            table.columns.leave_out("expires");
        }
        for (account, balance) in
            table.take_balances(|account| schedules.get(&account).is_some_and(|one| one.has_expired))
        {
            schedules.entry(account).or_default().unloaded = balance;
        }
        self.withhold_inactive(table, &mut schedules)?;

        rows.retain(|row| schedules.contains_key(&row.account));
        warn_of_cells(&rows, &schedules);
        self.add_pack_ends(table, &mut schedules);
        self.add_rule_ends(table, &mut schedules);
        Ok(schedules)
    }

    fn withhold_inactive(&self, table: &mut AccountSheet, schedules: &mut Schedules) -> Result<(), TableError> {
        let has_refill = |account| schedules.get(&account).is_some_and(|row| row.refill.is_some() && !row.has_expired);
        table.withhold_inactive(has_refill)?;
        schedules.retain(|account, _| !table.inactive.left_out.contains(account));

        // Such a row neither starts a refill nor stops one.
        for account in table.inactive.accounts() {
            if let Some(row) = schedules.get_mut(&account) {
                row.refill = None;
                row.names_refill = false;
            }
        }
        Ok(())
    }

    /// Adds the date that each balance gets if it is loaded into a pack account now.
    fn add_pack_ends(&self, table: &AccountSheet, schedules: &mut Schedules) {
        let mut by_prefix = BTreeMap::new();
        for (account, _) in table.accounts().iter().filter(|(_, balance)| *balance > Amount::ZERO) {
            let Some(rule) = rule_of(self.rules, *account).filter(|rule| rule.packs) else { continue };
            let with_text = |end: End| PackEnd { end, text: self.end_text(end, &rule.zone) };
            let pack = by_prefix.entry(&rule.prefix).or_insert_with(|| rule.end_of_term(self.now_ms).map(with_text));
            schedules.entry(*account).or_default().pack.clone_from(pack);
        }
    }

    fn add_rule_ends(&self, table: &AccountSheet, schedules: &mut Schedules) {
        let mut by_prefix = BTreeMap::new();
        for (account, _) in table.accounts() {
            let Some(rule) = rule_of(self.rules, *account) else { continue };
            let with_text = |end: End| (end, self.end_text(end, &rule.zone));
            let term = by_prefix.entry(&rule.prefix).or_insert_with(|| rule.end_of_new(self.now_ms).map(with_text));
            let Some((end, text)) = term else { continue };
            let schedule = schedules.entry(*account).or_default();
            if schedule.end.is_none() {
                schedule.rule_end = Some(*end);
                schedule.end_text.clone_from(text);
            }
        }
    }

    fn end_text(&self, end: End, zone: &ZoneName) -> String {
        end.ms().map_or("never expires".into(), |ms| format!("expires {}", self.zone.or(zone).end_text(ms)))
    }

    fn read_row(&self, row: &ScheduleCells, dates: &mut Dates) -> Result<RowSchedule, String> {
        let mut schedule = RowSchedule {
            names_refill: row.names_refill,
            lacks_refill_column: row.refill_every.is_some() && !row.names_refill,
            ..RowSchedule::default()
        };
        self.read_refill(row, dates, &mut schedule)?;

        let Some(text) = &row.expires else { return Ok(schedule) };
        let Some(rule) = rule_of(self.rules, row.account) else {
            schedule.has_uncovered_date = !matches!(dates.read(text), Ok(None));
            return Ok(schedule);
        };

        let zone_name = row.expires_zone.as_ref().unwrap_or(&rule.zone);
        let zone = self.zone.or(zone_name);
        let end_ms = dates.read(text)?.map(|moment| zone.end(&moment));
        schedule.end = Some(End::from(end_ms));
        schedule.end_text = self.end_text(End::from(end_ms), zone_name);

        match end_ms {
            Some(end_ms) if end_ms <= self.now_ms => {
                schedule.has_expired = true;
                schedule.expiry_doubt = self.expiry_doubt(text, end_ms, dates, &zone);
            }
            Some(end_ms) => schedule.is_renewed_by_load = rule.renewed_end_ms(self.now_ms) > Some(end_ms),
            None => {}
        }
        Ok(schedule)
    }

    /// Returns the reason why a cell that is read as the past time `end_ms` may belong to a valid card.
    fn expiry_doubt(&self, text: &str, end_ms: u64, dates: &Dates, zone: &Zone) -> Option<String> {
        if end_ms < FIRST_DAY_END_MS {
            let doubt = "they expire on 1970-01-01, which some systems write for no expiry date. If so, write never in \
                         those cells";
            return Some(doubt.to_owned());
        }

        let other = dates.other_readings(text).find(|other| zone.end(other) > self.now_ms)?;
        Some(format!(
            "{text:?} is read as a past date, although it could also be {}. Pass --date-order day-first, month-first \
             or year-first",
            other.text
        ))
    }

    fn read_refill(&self, row: &ScheduleCells, dates: &mut Dates, schedule: &mut RowSchedule) -> Result<(), String> {
        let Some(total) = row.refill_to.filter(|total| *total > Amount::ZERO) else { return Ok(()) };
        let every = row.refill_every.as_ref().ok_or("a refill needs its period in the column refill every")?.parse()?;
        let source = match &row.refill_from {
            Some(text) => text.parse().map_err(|error| format!("refill from: {error}"))?,
            None => self.from.ok_or("a refill needs its payer, in the column refill from or in --from")?,
        };

        let zone = self.zone.or(&ZoneName::default());
        let mut refill = Refill::new(source, total, every);
        refill.zone = zone.bank_name().map_err(|failure| failure.message)?;

        // With a zone, a time in UTC is the usual export of a local midnight, so its other date is intended.
        let may_slip = matches!(every, Period::Month | Period::Year) && !self.zone.is_given();
        let mut read = |cell: &Option<String>| -> Result<Option<u64>, String> {
            let text = cell.as_deref().unwrap_or_default();
            if is_month(text) {
                return Err(format!("a refill needs a day instead of the month {text:?}. Write it like 2027-03-01"));
            }
            let Some(moment) = dates.read(text)? else { return Ok(None) };
            if may_slip && let Some(date) = other_date(&moment, &zone) {
                return Err(format!(
                    "{} has another date in UTC, {date}, and the refills would follow that date. Pass the time zone of \
                     your calendar, such as --zone Europe/Berlin",
                    moment.text
                ));
            }
            Ok(Some(zone.of(&moment).0))
        };

        refill.start_ms = read(&row.refill_start)?;
        match read(&row.refill_next)? {
            // A day that has passed only tells when the periods begin.
            Some(next_ms) if next_ms <= self.now_ms => refill.start_ms = refill.start_ms.or(Some(next_ms)),
            next_ms => refill.wanted_next_ms = next_ms,
        }
        if refill.wants_too_late(self.now_ms) {
            return Err(format!("the date in the column refill next can be at most one {} ahead", refill.every.name()));
        }

        if row.has_balance && refill.wanted_next_ms.is_none() {
            schedule.continued_refill = Some(from_next_period(&refill, self.now_ms));
        }
        schedule.refill = Some(refill);
        Ok(())
    }
}

/// Returns a refill that first pays in the period after `now_ms`. It names its start, because the bank would otherwise
/// count the periods from that payment, whose day a short month may have moved.
fn from_next_period(refill: &Refill, now_ms: u64) -> Refill {
    let start_ms = refill.start_ms.or_else(|| refill.zone.day_start_ms(now_ms));
    let started = Refill { start_ms, ..refill.clone() };
    Refill { wanted_next_ms: Some(started.next_period_ms(now_ms)), ..started }
}

/// Prints the warnings about cells that may not have the effect that their author expects, but withhold no balance.
fn warn_of_cells(rows: &[ScheduleCells], schedules: &Schedules) {
    if let Some(row) = rows.iter().find(|row| row.names_refill && row.refill_every.is_some() && row.refill_to.is_none())
    {
        let account = row.account;
        remark(format_args!("accounts such as {account} get no refill: give their total in the column refill to"));
    }

    let is_on_first_day = |row: &RowSchedule| row.end.and_then(End::ms).is_some_and(|end_ms| end_ms < FIRST_DAY_END_MS);
    if let Some((account, _)) = schedules.iter().find(|(_, row)| is_on_first_day(row) && row.unloaded == Amount::ZERO) {
        remark(format_args!(
            "accounts such as {account} expire on 1970-01-01, which some systems write for no expiry date. If so, \
             write never in those cells, and add --update."
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> u64 {
        time.parse::<jiff::Timestamp>().unwrap().as_millisecond().try_into().unwrap()
    }

    #[test]
    fn a_plan_that_is_imported_on_the_31st_returns_to_that_day_after_february() {
        let plan = Refill::new("plans@A".parse().unwrap(), Amount::new(100), Period::Month);
        let imported = from_next_period(&plan, ms("2027-01-31T10:00:00Z"));

        let first_ms = ms("2027-02-28T00:00:00Z");
        assert_eq!(imported.wanted_next_ms, Some(first_ms));
        assert_eq!(imported.next_period_ms(first_ms), ms("2027-03-31T00:00:00Z"));
    }
}
