//! The result of `paxbank open FILE`.

use serde_json::json;

use super::left_out::LeftOutRows;
use super::outlook::{DeadCard, Outlook, RowEffects};
use super::schedules::Schedules;
use crate::cli::commands::files::genesis::renamed_json;
use crate::cli::{CommandFailure, Finished, Report};
use crate::input::account_sheet::AccountSheet;
use crate::output::json::Code;
use crate::output::render::{set_amount, set_unit};
use crate::types::{AccountId, Amount, Unit};

/// Number of failed accounts in the output for people. JSON has all of them.
const FAILURES_SHOWN: usize = 20;

/// Result of opening or of loading an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Done {
    Now,
    Before,
}

/// Result of a row of the table.
pub(super) struct RowResult {
    pub(super) account: AccountId,
    pub(super) balance: Amount,
    pub(super) opened: Option<Done>,
    pub(super) loaded: Option<Done>,
    pub(super) effects: RowEffects,
    pub(super) failure: Option<CommandFailure>,
}

impl RowResult {
    fn json(&self, schedules: &Schedules) -> serde_json::Value {
        let word = |done: Option<Done>| done.map(|done| if done == Done::Now { "now" } else { "before" });
        let mut json = json!({ "account": self.account, "opened": word(self.opened), "loaded": word(self.loaded) });
        set_amount(&mut json, "balance", self.balance);
        set_unit(&mut json, self.account);
        self.effects.add_to(self.account, &mut json);

        let has_set_end = self.effects.is_new || self.effects.updated.end;
        if has_set_end
            && let Some(schedule) = schedules.get(&self.account)
            && let Some(end_ms) = schedule.end.or(schedule.rule_end).and_then(|end| end.ms())
        {
            json["expires_ms"] = json!(end_ms);
        }
        if let Some(CommandFailure { code, message, .. }) = &self.failure {
            json["error"] = json!({ "code": code, "message": message });
        }
        json
    }
}

/// Returns the failed rows and the totals. The exit status is the highest of all rows, and 1 for an unknown state
/// or a dead card that should be frozen.
pub(super) fn summary(
    rows: &[RowResult],
    table: &AccountSheet,
    schedules: &Schedules,
    left_out: &LeftOutRows<'_>,
    payer: Option<AccountId>,
) -> Finished {
    let mut outlook = Outlook::default();
    for row in rows {
        outlook.add(row.account, schedules.get(&row.account), &row.effects);
    }
    outlook.warn();

    let unit = payer.map_or_else(Unit::current, Unit::of);
    let opened = |done| rows.iter().filter(|row| row.opened == Some(done)).count();
    let loaded = |done| rows.iter().filter(move |row| row.loaded == Some(done));
    // All loads are in one unit, and the reader of the table has checked that their sum fits.
    let paid = Amount::new(loaded(Done::Now).map(|row| row.balance.units()).sum());
    let failures: Vec<_> = rows.iter().filter_map(|row| Some((row.account, row.failure.as_ref()?))).collect();

    let line = |(account, failure): &(AccountId, &CommandFailure)| format!("{account}  {}", failure.message);
    let mut lines: Vec<String> = failures.iter().take(FAILURES_SHOWN).map(line).collect();
    if failures.len() > FAILURES_SHOWN {
        lines.push(format!("and {} more; --output json lists all", failures.len() - FAILURES_SHOWN));
    }
    lines.push(format!(
        "{} opened, {} existed; {} loaded with {} in all, {} loaded before; {} failed",
        opened(Done::Now),
        opened(Done::Before),
        loaded(Done::Now).count(),
        unit.show(paid),
        loaded(Done::Before).count(),
        failures.len()
    ));
    lines.extend(left_out.line());
    lines.extend(outlook.lines());
    let unknown_states = table.unknown_states();
    lines.extend(unknown_states.clone());
    // A repeat does not resolve a conflict, whose message has its own advice.
    if failures.iter().any(|(_, failure)| !failure.has_code(Code::CONFLICT)) {
        lines.push("Correct the cause, and repeat the command: no account is loaded twice.".to_owned());
    }

    let mut json = json!({
        "accounts": rows.iter().map(|row| row.json(schedules)).collect::<Vec<_>>(),
        "columns": table.columns.json(), "renamed": renamed_json(table), "inactive": table.inactive.json(),
        "opened": opened(Done::Now), "loaded": loaded(Done::Now).count(), "failed": failures.len(),
    });
    set_amount(&mut json, "paid", paid);
    outlook.add_to(&mut json, unit);
    left_out.add_to(&mut json);
    if let Some(payer) = payer {
        set_unit(&mut json, payer);
    }

    let needs_person =
        unknown_states.is_some() || rows.iter().any(|row| row.effects.dead_card == Some(DeadCard::Imported));
    let status = failures.iter().map(|(_, failure)| failure.status).fold(u8::from(needs_person), u8::max);
    Finished { report: Some(Report { human: lines.join("\n"), json }), status }
}
