//! Withholds the money of the cards that are not known to be alive, and reports them. Also removes the rows that
//! `--only` leaves out.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::states::Verdict;
use super::{AccountSheet, TableError, ignore_flag};
use crate::input::table::WantedValue;
use crate::output::render::{set_amount, set_unit};
use crate::types::shell::option;
use crate::types::text::brief;
use crate::types::{AccountId, Amount, Unit, sum};

/// Number of rows or values that a message lists.
pub(super) const LISTED_MAX: usize = 20;

/// A cell that does not show its card to be alive.
#[derive(Debug)]
pub(super) struct StateCell {
    pub(super) title: String,
    pub(super) value: String,
    pub(super) verdict: Verdict,
}

impl StateCell {
    fn is_dead(&self) -> bool {
        self.verdict == Verdict::Dead
    }
}

#[derive(Debug)]
struct InactiveRow {
    line: u64,
    account: AccountId,
    balance: Amount,
    cell: StateCell,
}

/// The rows whose cards are not known to be alive.
#[derive(Debug, Default)]
pub(crate) struct InactiveRows {
    /// The rows that get no money because of their state, in the order of the table.
    rows: Vec<InactiveRow>,
    /// The accounts of all dead rows, even of those without money.
    dead: BTreeSet<AccountId>,
    /// The accounts of the rows that belong to another part of the list. They are no longer in the table.
    pub(crate) left_out: BTreeSet<AccountId>,
}

impl AccountSheet {
    /// Judges the rows, sets the balances of the inactive ones to 0, and removes those that are left out. A row *has
    /// money* if it has a balance or a refill.
    ///
    /// # Errors
    /// `--only` matches no row with money or has a misspelt value, or a doubtful column may show that such a row is
    /// dead.
    pub(crate) fn withhold_inactive(&mut self, has_refill: impl Fn(AccountId) -> bool) -> Result<(), TableError> {
        if self.left_out.state_columns().next().is_none() {
            return Ok(());
        }

        let mut by_line = self.left_out.states_by_line();
        let mut funded_lines = BTreeSet::new();
        let mut inactive = InactiveRows::default();
        for &(account, balance) in &self.accounts {
            let line = self.line_by_account[&account];
            let cell = by_line.remove(&line);
            let has_money = balance > Amount::ZERO || has_refill(account);
            funded_lines.extend(has_money.then_some(line));

            let Some(cell) = cell else { continue };
            if cell.verdict == Verdict::LeftOut {
                inactive.left_out.insert(account);
                continue;
            }
            inactive.dead.extend(cell.is_dead().then_some(account));
            inactive.rows.extend(has_money.then_some(InactiveRow { line, account, balance, cell }));
        }
        self.inactive = inactive;

        self.check_filters(&funded_lines)?;
        self.check_spelling(&funded_lines)?;
        self.check_doubtful_columns(&funded_lines)?;

        let accounts: BTreeSet<_> = self.inactive.accounts().chain(self.inactive.left_out.iter().copied()).collect();
        self.take_balances(|account| accounts.contains(&account));
        self.remove_left_out_rows();
        Ok(())
    }

    fn remove_left_out_rows(&mut self) {
        let stays = |account: &AccountId| !self.inactive.left_out.contains(account);
        self.accounts.retain(|(account, _)| stays(account));
        self.renamed.retain(|account, _| stays(account));
        self.prefixed.retain(stays);
        self.respelled.retain(|row| stays(&row.account));
        self.doubtful.retain(|(_, account)| stays(account));
    }

    /// Fails if no row with money has a wanted value in all filtered columns, because that is probably a typing error.
    fn check_filters(&self, funded_lines: &BTreeSet<u64>) -> Result<(), TableError> {
        let filtered = || self.left_out.state_columns().filter(|(_, states)| states.is_filtered());
        let unwanted: BTreeSet<_> = filtered().flat_map(|(_, states)| states.unwanted_lines()).collect();
        let titles: BTreeSet<_> = filtered().map(|(title, _)| title).collect();
        if titles.is_empty() || !funded_lines.is_subset(&unwanted) {
            return Ok(());
        }

        let columns: Vec<_> = titles.iter().map(|title| format!("The {}.", self.left_out.values_text(title))).collect();
        let what = format!(
            "--only matches no row with a balance or a refill. {} Correct the values in --only.",
            columns.join(" ")
        );
        Err(TableError { line: unwanted.first().copied().unwrap_or(1), what })
    }

    /// Fails if a value of `--only` matches no row, but resembles the value of an excluded row with money.
    fn check_spelling(&self, funded_lines: &BTreeSet<u64>) -> Result<(), TableError> {
        for (title, states) in self.left_out.state_columns() {
            let Some(wanted) = states.wanted() else { continue };

            // A file may have several tables with this title.
            let same_title = || self.left_out.state_columns().filter(|(other, _)| *other == title);
            let is_found = |given: &WantedValue<'_>| {
                same_title().flat_map(|(_, states)| states.values()).any(|(value, _)| given.matches(value))
            };

            for given in wanted.iter().filter(|given| !is_found(given)) {
                let alike = states.values().filter(|(value, _)| !wanted.contains(value) && given.resembles(value));
                let rows = alike.flat_map(|(value, lines)| lines.iter().map(move |line| (*line, value)));
                if let Some((line, value)) = rows.filter(|(line, _)| funded_lines.contains(line)).min() {
                    let what = format!(
                        "--only has {:?}, which matches no row, but this row has {:?} under {:?}. Write the value as \
                         the file does, or remove it if such rows should get no money.",
                        brief(given.0, 80),
                        brief(value, 80),
                        brief(title, 80)
                    );
                    return Err(TableError { line, what });
                }
            }
        }
        Ok(())
    }

    /// Fails if a doubtful column suggests that a row with money is dead, and no real state column decides that row.
    fn check_doubtful_columns(&self, funded_lines: &BTreeSet<u64>) -> Result<(), TableError> {
        // A file may have several tables, of which only some have a state column.
        let real_columns = self.left_out.state_columns().filter(|(_, states)| states.has_states());
        let with_states = real_columns.flat_map(|(_, states)| states.values()).flat_map(|(_, lines)| lines).copied();
        let left_out = self.inactive.left_out.iter().map(|account| self.line_by_account[account]);
        let decided: BTreeSet<_> =
            with_states.chain(self.inactive.rows.iter().map(|row| row.line)).chain(left_out).collect();

        for (title, states) in self.left_out.state_columns() {
            let lines = states.doubtful_lines(|line| funded_lines.contains(line)).into_iter();
            if let Some(line) = lines.filter(|line| funded_lines.contains(line) && !decided.contains(line)).min() {
                let what = format!(
                    "this card may be dead, because the {}. Pass {} to choose the values that get money. If that \
                     column is not about the cards, pass {}.",
                    self.left_out.values_text(title),
                    only_flag(title),
                    ignore_flag(title)
                );
                return Err(TableError { line, what });
            }
        }
        Ok(())
    }

    /// Returns the sentences about the inactive rows, and one for each column that has made a row inactive.
    pub(super) fn state_warnings(&self) -> Vec<String> {
        let titles: BTreeSet<_> = self.inactive.rows.iter().map(|row| row.cell.title.as_str()).collect();
        let columns = titles.into_iter().map(|title| {
            let values = self.left_out.values_text(title);
            format!("the {values}; {} chooses the values that get money", only_flag(title))
        });
        self.inactive.warnings().into_iter().chain(columns).collect()
    }

    /// Returns sentences about the values that are known to be neither good nor dead, if there are any.
    pub(crate) fn unknown_states(&self) -> Option<String> {
        let mut first_by_title = BTreeMap::new();
        for row in self.inactive.rows.iter().filter(|row| !row.cell.is_dead()) {
            first_by_title.entry(row.cell.title.as_str()).or_insert(row);
        }

        let sentences = first_by_title.into_iter().map(|(title, InactiveRow { account, cell, .. })| {
            let mut text = format!(
                "Accounts such as {account} get no money, because states such as {:?} are unknown. The {}. Pass {} \
                 to choose the values that get money.",
                brief(&cell.value, 40),
                self.left_out.values_text(title),
                only_flag(title)
            );
            if self.left_out.state_columns().any(|(other, states)| other == title && states.has_last_dates()) {
                text += &format!(" If the amounts are what the cards have left, pass {}.", ignore_flag(title));
            }
            text
        });
        sentences.reduce(|text, more| format!("{text} {more}"))
    }
}

/// Returns the flag that chooses the good values of a column. Only the user knows them, so it has a placeholder.
fn only_flag(title: &str) -> String {
    option("only", format_args!("{}=VALUE,...", brief(title, 80)))
}

impl InactiveRows {
    /// Returns the accounts whose balances or refills are withheld.
    pub(crate) fn accounts(&self) -> impl Iterator<Item = AccountId> {
        self.rows.iter().map(|row| row.account)
    }

    pub(crate) fn is_dead(&self, account: AccountId) -> bool {
        self.dead.contains(&account)
    }

    /// Returns a clause with the number of rows that are left out, if there are any.
    pub(crate) fn left_out_text(&self) -> Option<String> {
        match self.left_out.len() {
            0 => None,
            1 => Some("1 row is left out by --only".to_owned()),
            count => Some(format!("{count} rows are left out by --only")),
        }
    }

    /// Returns a sentence with the number and the total of the rows, and one for each of the first rows.
    fn warnings(&self) -> Vec<String> {
        if self.rows.is_empty() {
            return Vec::new();
        }

        let mut totals = BTreeMap::new();
        for InactiveRow { account, balance, .. } in &self.rows {
            let unit = Unit::of(*account);
            let (_, total) = totals.entry(unit.name().to_owned()).or_insert((unit, Amount::ZERO));
            *total = sum([*total, *balance]);
        }
        let totals: Vec<_> = totals.values().map(|(unit, total)| unit.show(*total).to_string()).collect();

        let count = self.rows.len();
        let verb = if count == 1 { "is" } else { "are" };
        let mut sentences =
            vec![format!("{} is not loaded, because {count} of the accounts {verb} not active", totals.join(" and "))];
        for InactiveRow { line, account, cell, .. } in self.rows.iter().take(LISTED_MAX) {
            let StateCell { title, value, .. } = cell;
            sentences.push(format!("line {line}: {account} has {:?} under {:?}", brief(value, 40), brief(title, 40)));
        }
        if count > LISTED_MAX {
            sentences.push(format!("and {} more; --output json lists all", count - LISTED_MAX));
        }
        sentences
    }

    pub(crate) fn json(&self) -> Value {
        let row = |InactiveRow { line, account, balance, cell }: &InactiveRow| {
            let mut json = json!({
                "line": line, "account": account, "column": cell.title, "value": cell.value, "dead": cell.is_dead(),
            });
            set_amount(&mut json, "balance", *balance);
            set_unit(&mut json, *account);
            json
        };
        self.rows.iter().map(row).collect()
    }
}
