//! The accounts that `paxbank open FILE` will open and load, and their preview for `--dry-run`.

use serde_json::{Value, json};

use super::left_out::LeftOutRows;
use super::outlook::{Outlook, RowEffects};
use super::schedules::Schedules;
use super::spelling::Spelling;
use crate::cli::Report;
use crate::cli::commands::files::genesis::renamed_json;
use crate::input::account_sheet::AccountSheet;
use crate::ledger::Refill;
use crate::ledger::details::NOTE_BYTES_MAX;
use crate::output::json::{self, AccountScheduleJson};
use crate::output::render::{refill_text, set_amount, set_unit};
use crate::types::text::printable;
use crate::types::{AccountId, Amount, Unit};

/// Number of rows in the preview for people. JSON has all of them.
const ROWS_SHOWN: usize = 10;

/// An account of the table.
pub(super) struct Card<'a> {
    pub(super) account: AccountId,
    pub(super) balance: Amount,
    /// Its name in the table.
    pub(super) name: &'a str,
    pub(super) spelling: Spelling,
    /// The note of the payment that loads it.
    pub(super) note: Option<Box<str>>,
    /// True if the row says that the card must not pay.
    pub(super) is_dead: bool,
}

/// Returns the accounts of a table, in its order.
pub(super) fn cards(table: &AccountSheet) -> impl Iterator<Item = Card<'_>> {
    table.accounts().iter().map(|(account, balance)| {
        let name = table.spelling(account);
        let note = table.notes.get(account);
        let note = note.and_then(|note| fit_note(note, *balance).ok()).map(Into::into);
        let is_dead = table.inactive.is_dead(*account);
        Card { account: *account, balance: *balance, name, spelling: Spelling::new(*account, name), note, is_dead }
    })
}

/// Returns a note in a form that a payment accepts, or the reason why it is left out. A bad note never stops the
/// payment.
fn fit_note(note: &str, balance: Amount) -> Result<String, &'static str> {
    if balance == Amount::ZERO {
        return Err("left out, because an account with the balance 0 gets no payment");
    }
    if note.contains(char::REPLACEMENT_CHARACTER) {
        return Err("left out for having a character that cannot be read");
    }
    let note = note.replace(char::is_control, " ");
    let end = note.floor_char_boundary(NOTE_BYTES_MAX);
    Some(note[..end].trim().to_owned()).filter(|note| !note.is_empty()).ok_or("left out for having no text")
}

/// Returns one sentence for each way in which notes do not reach the chain as they are.
pub(super) fn note_warnings(table: &AccountSheet) -> Vec<String> {
    let cut = format!("cut to {NOTE_BYTES_MAX} bytes");
    // Each kind of change, with the first account that it concerns and the number of further ones.
    let mut changes: Vec<(&str, AccountId, usize)> = Vec::new();
    for (account, balance) in table.accounts() {
        let Some(note) = table.notes.get(account) else { continue };
        let change = match fit_note(note, *balance) {
            Ok(_) if note.len() <= NOTE_BYTES_MAX => continue,
            Ok(_) => cut.as_str(),
            Err(reason) => reason,
        };
        match changes.iter_mut().find(|(known, ..)| *known == change) {
            Some((.., others)) => *others += 1,
            None => changes.push((change, *account, 0)),
        }
    }
    let sentence = |(change, account, others): (&str, AccountId, usize)| match others {
        0 => format!("the note of {account} is {change}"),
        _ => format!("the notes of {account} and {others} more are {change}"),
    };
    changes.into_iter().map(sentence).collect()
}

/// Returns the use of each column, the first rows, and the sums. `effects` has those of each row.
pub(super) fn preview(
    table: &AccountSheet,
    schedules: &Schedules,
    effects: &[RowEffects],
    left_out: &LeftOutRows<'_>,
    payer: Option<AccountId>,
) -> Report {
    let mut outlook = Outlook::preview();
    for ((account, _), effects) in table.accounts().iter().zip(effects) {
        outlook.add(*account, schedules.get(account), effects);
    }
    outlook.warn();

    let mut lines = vec![match table.columns.is_empty() {
        true => "Without a header, a row is an account, its home if it has three cells, and a balance.\n".to_owned(),
        false => table.columns.to_string(),
    }];
    lines[0].insert_str(0, &table.skipped.to_string());
    lines.extend(first_rows(table, schedules, effects));
    let totals: Vec<_> = table.totals.values().map(|(unit, total)| unit.show(*total).to_string()).collect();
    let count = table.accounts().len();
    let from = payer.map_or_default(|payer| format!(", from {payer}"));
    let accounts = if count == 1 { "account" } else { "accounts" };
    lines.push(format!("\n{count} {accounts} with {} in all{from}. Nothing was sent.", totals.join(" and ")));
    lines.extend(left_out.line());
    lines.extend(outlook.lines());
    lines.extend(table.unknown_states());

    let row = |(Card { account, balance, note, .. }, effects): (Card<'_>, &RowEffects)| {
        let schedule = schedules.get(&account).cloned().unwrap_or_default();
        let pack_end_ms = effects.new_pack(&schedule).and_then(|pack| pack.end.ms());
        let end = if effects.is_new { schedule.end.or(schedule.rule_end) } else { schedule.end };
        let end_ms = end.and_then(|end| end.ms());
        let refill =
            schedule.new_refill().map(|refill| Refill { next_ms: refill.wanted_next_ms.unwrap_or_default(), ..refill });
        let mut json = json::value(&AccountScheduleJson::new(end_ms, false, refill.as_ref()));
        json["account"] = json!(account);
        json["note"] = json!(note);
        if let Some(end_ms) = pack_end_ms {
            json["pack_expires_ms"] = json!(end_ms);
        }
        set_amount(&mut json, "balance", balance);
        set_unit(&mut json, account);
        effects.add_to(account, &mut json);
        json
    };

    let mut json = json!({
        "dry_run": true, "columns": table.columns.json(), "accounts": cards(table).zip(effects).map(row).collect::<Value>(),
        "renamed": renamed_json(table), "skipped": table.skipped.json(), "inactive": table.inactive.json(),
    });
    let unit = payer.map_or_else(Unit::current, Unit::of);
    outlook.add_to(&mut json, unit);
    left_out.add_to(&mut json);
    let total = table.totals.get(unit.name());
    set_amount(&mut json, "total", total.map_or(Amount::ZERO, |(_, total)| *total));
    if let Some(payer) = payer {
        set_unit(&mut json, payer);
    }
    Report { human: lines.join("\n"), json }
}

fn first_rows(table: &AccountSheet, schedules: &Schedules, effects: &[RowEffects]) -> Vec<String> {
    let cells = |(Card { account, balance, note, .. }, effects): (Card<'_>, &RowEffects)| {
        let schedule = schedules.get(&account).cloned().unwrap_or_default();
        let refill = schedule.refill.as_ref().map(|refill| format!("refilled {}", refill_text(refill)));
        let end = match effects.new_pack(&schedule) {
            Some(pack) => format!("a pack that {}", pack.text),
            None if schedule.end.is_some() || effects.is_new => schedule.end_text,
            // A rule gives no end to an account that exists.
            None => String::new(),
        };
        let mut texts = vec![end, refill.unwrap_or_default(), printable(&note.unwrap_or_default())];
        texts.retain(|text| !text.is_empty());
        [account.to_string(), Unit::of(account).show(balance).to_string(), texts.join("; ")]
    };
    let rows: Vec<_> = cards(table).zip(effects).take(ROWS_SHOWN).map(cells).collect();
    let [account_width, balance_width] =
        [0, 1].map(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    let line = |[account, balance, note]: &[String; 3]| {
        format!("{account:account_width$}  {balance:>balance_width$}  {note}").trim_end().to_owned()
    };
    let more = table.accounts().len() - rows.len();
    rows.iter().map(line).chain((more > 0).then(|| format!("and {more} more; --output json lists all"))).collect()
}
