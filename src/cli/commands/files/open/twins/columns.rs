//! Stops a table whose cards were loaded under the names in another of its columns.
//!
//! A clerk imports `Name,Kartennummer,Balance`, and sees that the accounts have the customers' names. She repeats the
//! command with `--column account=Kartennummer`. No new name resembles an old one, so every card would be loaded again.
//! This file therefore also searches for the twins of the cells in the unread columns.

use std::collections::BTreeMap;

use super::names::{NameKind, Prefixes, Twin};
use super::verdict::{Finding, Verdict, judge_column};
use super::{TwinSearch, cards, further_rows};
use crate::cli::CommandFailure;
use crate::input::account_sheet::OtherName;
use crate::types::shell::option;
use crate::types::text::printable;
use crate::types::{AccountId, Amount};

impl TwinSearch<'_> {
    /// Fails if an unread column names the cards of an earlier import, and adds a doubt if it may do so.
    pub(super) async fn check_other_columns(&self, found: &BTreeMap<AccountId, Amount>) -> Result<(), CommandFailure> {
        let twins = found.iter().flat_map(|(account, money)| self.other_index.twins(*account, *money));
        let twins: Vec<_> = twins.filter(may_be_earlier_import).collect();

        for column in self.table.other_names.columns() {
            let loaded = self.loaded_twins(&column, &twins).await?;
            let Some(finding) = judge_column(&loaded) else { continue };
            let Some(name) = column.iter().find(|name| name.account == finding.first.card) else { continue };

            let text = self.describe_column(name, &finding);
            if finding.verdict == Verdict::Repeat {
                return Err(CommandFailure::usage(format!(
                    "{text}. Nothing was sent. To keep these names, pass {}. To change them, move each balance with \
                     paxbank transfer --all. If the accounts are unrelated, add --distinct-spellings.",
                    option("column", format_args!("account={}", printable(&name.title)))
                )));
            }
            self.doubt(format!("{text}. If they are the same cards, this import pays their balances a second time."));
        }
        Ok(())
    }

    /// Returns the twins of a column's names with their loads, without those whose own rows are loaded.
    async fn loaded_twins(&self, column: &[&OtherName], twins: &[Twin]) -> Result<Vec<Twin>, CommandFailure> {
        let mut by_line: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for name in column {
            for twin in twins.iter().filter(|twin| twin.card == name.account) {
                by_line.entry(name.line).or_default().push(Twin { balance: name.balance, ..twin.clone() });
            }
        }
        if by_line.is_empty() {
            return Ok(Vec::new());
        }

        let mut loaded = Vec::new();
        for card in cards(self.table) {
            if let Some(twins) = by_line.remove(&self.table.line_by_account[&card.account]) {
                loaded.extend(self.add_loads(card, twins).await?);
            }
        }
        loaded.retain(|twin| twin.load.is_some());
        Ok(loaded)
    }

    fn describe_column(&self, name: &OtherName, finding: &Finding<'_>) -> String {
        format!(
            "{}, line {}: the column {:?} names {}, which was already loaded with this row's amount{}",
            self.guard.file,
            name.line,
            printable(&name.title),
            finding.first.account,
            further_rows(finding.rows),
        )
    }
}

/// Returns false for the short numbers of another shop or another series, which a column of row numbers would match.
fn may_be_earlier_import(twin: &Twin) -> bool {
    twin.kind == NameKind::Code || (twin.has_same_home() && twin.prefixes == Prefixes::Equivalent)
}
