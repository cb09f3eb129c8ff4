//! Withholds the money of the cards that are not known to be alive, and reports them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{GenesisTable, ignore_flag};
use crate::input::table::DateOrder;
use crate::output::render::{set_amount, set_unit};
use crate::types::text::brief;
use crate::types::{AccountId, Amount, Unit, sum};

/// Number of rows or values that a message lists.
const LISTED_MAX: usize = 20;

/// A cell that does not show its card to be alive.
#[derive(Debug)]
pub(super) struct StateCell {
    pub(super) title: String,
    pub(super) value: String,
    /// False if the value is unknown.
    pub(super) is_dead: bool,
}

#[derive(Debug)]
struct InactiveRow {
    line: u64,
    account: AccountId,
    balance: Amount,
    cell: StateCell,
}

/// The rows that get no money because of their state, in the order of the table.
#[derive(Debug, Default)]
pub(crate) struct InactiveRows(Vec<InactiveRow>);

impl GenesisTable {
    /// Judges the rows that have a balance or a refill, and sets the balances of the inactive ones to 0.
    pub(crate) fn withhold_inactive(
        &mut self,
        now_ms: u64,
        order: Option<DateOrder>,
        has_refill: impl Fn(AccountId) -> bool,
    ) {
        let mut by_line = self.left_out.states_by_line(now_ms, order);
        if by_line.is_empty() {
            return;
        }

        let funded = self.accounts.iter().filter(|(account, balance)| *balance > Amount::ZERO || has_refill(*account));
        let rows = funded.filter_map(|&(account, balance)| {
            let line = self.line_by_account[&account];
            Some(InactiveRow { line, account, balance, cell: by_line.remove(&line)? })
        });
        self.inactive = InactiveRows(rows.collect());

        let accounts: BTreeSet<_> = self.inactive.accounts().collect();
        self.take_balances(|account| accounts.contains(&account));
    }
}

impl InactiveRows {
    pub(crate) fn accounts(&self) -> impl Iterator<Item = AccountId> {
        self.0.iter().map(|row| row.account)
    }

    /// Returns a sentence with the number and the total of the rows, and one for each of the first rows.
    pub(super) fn warnings(&self) -> Vec<String> {
        if self.0.is_empty() {
            return Vec::new();
        }

        let mut totals = BTreeMap::new();
        for InactiveRow { account, balance, .. } in &self.0 {
            let unit = Unit::of(*account);
            let (_, total) = totals.entry(unit.name().to_owned()).or_insert((unit, Amount::ZERO));
            *total = sum([*total, *balance]);
        }
        let totals: Vec<_> = totals.values().map(|(unit, total)| unit.show(*total).to_string()).collect();

        let count = self.0.len();
        let verb = if count == 1 { "is" } else { "are" };
        let mut sentences =
            vec![format!("{} is not loaded, because {count} of the accounts {verb} not active", totals.join(" and "))];
        for InactiveRow { line, account, cell, .. } in self.0.iter().take(LISTED_MAX) {
            let StateCell { title, value, .. } = cell;
            sentences.push(format!("line {line}: {account} has {:?} under {:?}", brief(value, 40), brief(title, 40)));
        }
        if count > LISTED_MAX {
            sentences.push(format!("and {} more; --output json lists all", count - LISTED_MAX));
        }
        sentences
    }

    /// Returns sentences about the values that are known to be neither good nor dead, if there are any.
    pub(crate) fn unknown_states(&self) -> Option<String> {
        let unknown = || self.0.iter().filter(|row| !row.cell.is_dead);
        let InactiveRow { account, cell, .. } = unknown().next()?;

        let values: BTreeSet<_> = unknown().map(|row| &row.cell.value).collect();
        let mut listed: Vec<_> =
            values.iter().take(LISTED_MAX).map(|value| format!("{:?}", brief(value, 40))).collect();
        listed.extend((values.len() > LISTED_MAX).then(|| "...".to_owned()));
        Some(format!(
            "Accounts such as {account} get no money, because their states are unknown: {}. Write active or disabled \
             instead, or pass {} to load all cards, whatever that column says.",
            listed.join(", "),
            ignore_flag(&cell.title)
        ))
    }

    pub(crate) fn json(&self) -> Value {
        let row = |InactiveRow { line, account, balance, cell }: &InactiveRow| {
            let mut json = json!({
                "line": line, "account": account, "column": cell.title, "value": cell.value, "dead": cell.is_dead,
            });
            set_amount(&mut json, "balance", *balance);
            set_unit(&mut json, *account);
            json
        };
        self.0.iter().map(row).collect()
    }
}
