//! The effects of a table beyond its openings and loads. The preview and the result both report them from here.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::packs::WAYS_TO_KEEP_DATES;
use super::schedules::{Differences, PackEnd, RowSchedule};
use crate::cli::remark;
use crate::output::render::set_amount;
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, Unit, sum};

/// Number of accounts that a warning lists.
const ACCOUNTS_SHOWN: usize = 20;

/// The effect of a row's balance on an account that has had money, but no load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlierMoney {
    NotLoaded,
    LoadedOnTop,
}

/// An existing account whose row is dead, and that can or may still pay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeadCard {
    /// The account has an import's load, money from the genesis, or a refill, so it should be frozen.
    Imported,
    /// The account has only other money, which is probably newer than its row.
    FundedOtherwise,
    /// The account or its history could not be read.
    Unread,
}

/// The change that `--update` makes to one account.
#[derive(Clone, Debug)]
pub(super) struct Update {
    /// The old and the new values, for people.
    pub(super) text: String,
    /// The old values, as JSON.
    pub(super) before: Value,
    pub(super) stops_refill: bool,
    /// The money of an account that the new date makes expire at once.
    pub(super) expired_money: Amount,
}

/// The effects of one row.
#[derive(Clone, Debug, Default)]
pub(super) struct RowEffects {
    /// True if this run opens the account.
    pub(super) is_new: bool,
    /// The sum that its refill pays at once.
    pub(super) first_refill: Amount,
    /// The values in which the account stays different from its row.
    pub(super) kept: Differences,
    /// The values that `--update` changes.
    pub(super) updated: Differences,
    pub(super) update: Option<Box<Update>>,
    pub(super) earlier_money: Option<EarlierMoney>,
    /// True if the account was loaded with another amount. Only a preview sets it, because a real run fails the row.
    pub(super) has_other_load: bool,
    /// True if the balance is still to be paid. Only a preview sets it.
    pub(super) will_be_loaded: bool,
    /// True if the account is known to be a pack account.
    pub(super) has_packs: bool,
    pub(super) dead_card: Option<DeadCard>,
}

impl RowEffects {
    /// Returns the date of the pack that the row's balance will become.
    pub(super) fn new_pack<'a>(&self, schedule: &'a RowSchedule) -> Option<&'a PackEnd> {
        if self.has_packs && self.will_be_loaded { schedule.pack.as_ref() } else { None }
    }

    /// Adds the effects to the JSON of their row.
    pub(super) fn add_to(&self, account: AccountId, row: &mut Value) {
        for (field, differences) in [("differs", self.kept), ("updated", self.updated)] {
            if differences != Differences::default() {
                row[field] = json!(differences.names());
            }
        }
        if let Some(update) = &self.update {
            row["before"] = update.before.clone();
        }
        if self.earlier_money.is_some() {
            row["had_money"] = json!(true);
        }
        if let Some(DeadCard::Imported | DeadCard::FundedOtherwise) = self.dead_card {
            row["can_still_pay"] = json!(true);
        }
        if self.dead_card == Some(DeadCard::Imported) {
            row["freeze_command"] = json!(freeze_command(account));
        }
        if self.first_refill > Amount::ZERO {
            set_amount(row, "first_refill", self.first_refill);
        }
    }
}

/// The effects of all rows.
#[derive(Default)]
pub(super) struct Outlook<'a> {
    /// The new accounts that get the end of their rule, by the text of that end.
    rule_ends: BTreeMap<&'a str, Vec<AccountId>>,
    /// The accounts whose balances become packs, by the text of their end.
    pack_ends: BTreeMap<&'a str, Vec<AccountId>>,
    /// The pack accounts whose rows have a date, which they cannot get. They are also in `differing`.
    dated_pack_accounts: Vec<AccountId>,
    /// The sums of the first refills, by the name of their unit.
    first_refills: BTreeMap<String, (Unit, Amount)>,
    /// The new accounts that have expired, with their balances.
    unloaded: Vec<(AccountId, Amount)>,
    differing: Vec<(AccountId, Differences)>,
    updates: Vec<(AccountId, &'a Update)>,
    not_loaded: Vec<AccountId>,
    loaded_on_top: Vec<AccountId>,
    other_loads: Vec<AccountId>,
    imported_dead_cards: Vec<AccountId>,
    other_dead_cards: Vec<AccountId>,
    unread_dead_cards: Vec<AccountId>,
    is_preview: bool,
}

impl<'a> Outlook<'a> {
    /// Returns the outlook of a dry run, which speaks of the future.
    pub(super) fn preview() -> Self {
        Self { is_preview: true, ..Self::default() }
    }

    pub(super) fn add(&mut self, account: AccountId, schedule: Option<&'a RowSchedule>, effects: &'a RowEffects) {
        match effects.earlier_money {
            Some(EarlierMoney::NotLoaded) => self.not_loaded.push(account),
            Some(EarlierMoney::LoadedOnTop) => self.loaded_on_top.push(account),
            None => {}
        }
        self.other_loads.extend(effects.has_other_load.then_some(account));
        match effects.dead_card {
            Some(DeadCard::Imported) => self.imported_dead_cards.push(account),
            Some(DeadCard::FundedOtherwise) => self.other_dead_cards.push(account),
            Some(DeadCard::Unread) => self.unread_dead_cards.push(account),
            None => {}
        }

        let Some(schedule) = schedule else { return };
        if effects.is_new && schedule.rule_end.is_some() {
            self.rule_ends.entry(&schedule.end_text).or_default().push(account);
        }
        if let Some(pack) = effects.new_pack(schedule) {
            self.pack_ends.entry(&pack.text).or_default().push(account);
        }
        if effects.has_packs && effects.kept.end {
            self.dated_pack_accounts.push(account);
        }
        if effects.is_new && schedule.unloaded > Amount::ZERO {
            self.unloaded.push((account, schedule.unloaded));
        }
        if effects.first_refill > Amount::ZERO {
            let unit = Unit::of(account);
            let (_, total) = self.first_refills.entry(unit.name().to_owned()).or_insert((unit, Amount::ZERO));
            *total = sum([*total, effects.first_refill]);
        }
        self.differing.extend((effects.kept != Differences::default()).then_some((account, effects.kept)));
        self.updates.extend(effects.update.as_deref().map(|update| (account, update)));
    }

    /// Returns the lines for people.
    pub(super) fn lines(&self) -> Vec<String> {
        let rule_end = |(end, accounts): (&&str, &Vec<AccountId>)| match accounts.len() - 1 {
            0 => format!("By its rule, {} {end}.", accounts[0]),
            1 => format!("By its rule, {} {end}, and so does {}.", accounts[0], accounts[1]),
            others => format!("By its rule, {} {end}, and so do {others} more.", accounts[0]),
        };
        let mut lines: Vec<_> = self.rule_ends.iter().map(rule_end).collect();
        for (end, accounts) in &self.pack_ends {
            lines.push(match accounts.len() {
                1 => format!("By its rule, {} gets a pack that {end}.", accounts[0]),
                count => format!("By their rule, {count} accounts such as {} get a pack that {end}.", accounts[0]),
            });
        }
        for (unit, total) in self.first_refills.values() {
            lines.push(format!(
                "The first refills pay {} more at once. A plan with a day in the column refill next waits for that day.",
                unit.show(*total)
            ));
        }
        if !self.updates.is_empty() {
            let verb = match (self.is_preview, self.updates.len()) {
                (true, _) => "will be",
                (false, 1) => "was",
                (false, _) => "were",
            };
            lines.push(format!("{} {verb} updated:", count_text(self.updates.len())));

            // A real run lists every update, because a second run could not show the old values again.
            let shown = if self.is_preview { ACCOUNTS_SHOWN } else { usize::MAX };
            let updates = self.updates.iter().take(shown);
            lines.extend(updates.map(|(account, update)| format!("  {account}  {}", update.text)));
            if self.updates.len() > shown {
                lines.push(format!("  and {} more; --output json lists all", self.updates.len() - shown));
            }
        }
        if !self.other_dead_cards.is_empty() {
            lines.push(format!(
                "{} can pay with money that no import has loaded, although the file says not active. The file may be \
                 older than that money.",
                list_text(&self.other_dead_cards)
            ));
        }
        if !self.imported_dead_cards.is_empty() {
            let count = count_text(self.imported_dead_cards.len());
            lines.push(format!("{count} can still pay, although the file says not active. To stop that, run:"));
            lines.extend(self.imported_dead_cards.iter().map(|account| format!("  {}", freeze_command(*account))));
        }
        lines
    }

    /// Adds the sums to the JSON of the command. Amounts are in `unit`.
    pub(super) fn add_to(&self, json: &mut Value, unit: Unit) {
        let first_refills = self.first_refills.get(unit.name()).map(|(_, total)| *total);
        set_amount(json, "first_refills", first_refills.unwrap_or_default());
        json["differing"] = json!(self.differing.len());
        json["updated"] = json!(self.updates.len());
    }

    /// Prints the warnings on stderr.
    pub(super) fn warn(&self) {
        if let Some((account, _)) = self.unloaded.first() {
            let total = Unit::of(*account).show(sum(self.unloaded.iter().map(|(_, balance)| *balance)));
            let count = self.unloaded.len();
            remark(format_args!("{total} is not loaded, because {count} of the accounts expired, such as {account}"));
        }
        for (account, differences) in self.differing.iter().take(ACCOUNTS_SHOWN) {
            let values = differences.text();
            remark(format_args!("{account} already exists with a different {values} than its row, and is not changed"));
        }
        if let Some(account) = self.dated_pack_accounts.first() {
            remark(format_args!(
                "pack accounts such as {account} cannot get the dates in their rows, because each load gets the term of \
                 their rule. {WAYS_TO_KEEP_DATES}"
            ));
        }
        let updatable = self.differing.len() - self.dated_pack_accounts.len();
        if updatable > 0 {
            let count = count_text(updatable);
            remark(format_args!("the rows of {count} differ from the bank. To apply these rows, add --update"));
        }
        if !self.unread_dead_cards.is_empty() {
            remark(format_args!(
                "this client cannot check {} whose rows are not active. Freeze those that an import has loaded",
                list_text(&self.unread_dead_cards)
            ));
        }
        self.warn_of_updates();
        self.warn_of_earlier_money();
    }

    fn warn_of_updates(&self) {
        for (account, update) in &self.updates {
            if update.stops_refill {
                remark(format_args!("the update stops the refill of {account}, because its row has none"));
            }
            if update.expired_money > Amount::ZERO {
                let money = Unit::of(*account).show(update.expired_money);
                remark(format_args!("the update expires {account} with {money} on it, because its date has passed"));
            }
        }
    }

    fn warn_of_earlier_money(&self) {
        if !self.loaded_on_top.is_empty() {
            let verb = if self.is_preview { "will be" } else { "was" };
            let accounts = list_text(&self.loaded_on_top);
            remark(format_args!("the balance {verb} paid on top of earlier money, for {accounts}"));
        }
        // In a real run, each of these rows is reported as a failure.
        if self.is_preview && !self.not_loaded.is_empty() {
            remark(format_args!(
                "no balance will be loaded for {}, because of earlier money. To pay it on top, add --load-anyway",
                list_text(&self.not_loaded)
            ));
        }

        if !self.other_loads.is_empty() {
            remark(format_args!(
                "no balance will be loaded for {}, because an earlier import has loaded another amount. To change a \
                 balance, use paxbank transfer",
                list_text(&self.other_loads)
            ));
        }
    }
}

fn freeze_command(account: AccountId) -> String {
    paxbank("freeze").arg(account).to_string()
}

fn count_text(count: usize) -> String {
    if count == 1 { "1 account".to_owned() } else { format!("{count} accounts") }
}

/// Returns the number of accounts and the first of their names: `2 accounts (card-1@A, card-2@A)`.
fn list_text(accounts: &[AccountId]) -> String {
    let names: Vec<_> = accounts.iter().take(ACCOUNTS_SHOWN).map(ToString::to_string).collect();
    let more = if accounts.len() > ACCOUNTS_SHOWN { ", ..." } else { "" };
    format!("{} ({}{more})", count_text(accounts.len()), names.join(", "))
}
