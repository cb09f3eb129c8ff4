//! Words the errors and warnings about rows that may be sums.

use super::arithmetic::Summands;
use super::{AccountSheet, TableError};
use crate::types::text::brief;
use crate::types::{AccountId, Amount, Unit, sum};

/// Number of further lines that a message names.
const LINES_SHOWN: usize = 20;

const ADVICE: &str = "If it is a sum, delete it and any other summary rows, or, if it is the last row and the sum of \
    the others, pass their total in --expect-total. If it is an account, write an apostrophe before its name";

/// A row that may be the sum of other rows.
#[derive(Debug)]
pub(crate) struct SuspectedSum {
    pub(super) line: u64,
    pub(super) name: String,
    pub(super) summands: Summands,
    /// The account and the balance of the row. `None` for a label such as `Subtotal`, which is never an account.
    pub(crate) reading: Option<(AccountId, Amount)>,
}

impl SuspectedSum {
    /// Returns a clause that names the row and the suspicion.
    pub(crate) fn text(&self) -> String {
        format!("{:?} in line {} may be the sum of {}", brief(&self.name, 60), self.line, self.summands.text())
    }
}

/// Returns the message for a sum of the rows above it, while the totals of the file are not known.
pub(super) fn sum_message() -> String {
    format!("{} {ADVICE}", question(Summands::Above))
}

fn question(summands: Summands) -> String {
    format!("is this the sum of {}, and no account?", summands.text())
}

impl AccountSheet {
    /// Returns the error that rejects the table because of these rows, if there are any.
    pub(crate) fn sums_error(&self, suspects: &[SuspectedSum]) -> Option<TableError> {
        let (first, others) = suspects.split_first()?;
        let totals = self.totals_text(suspects).unwrap_or_default();
        let mut what = format!("{}{totals} {ADVICE}", question(first.summands));

        if !others.is_empty() {
            let shown: Vec<_> = others.iter().take(LINES_SHOWN).map(|other| other.line.to_string()).collect();
            let more = if others.len() > LINES_SHOWN { ", ..." } else { "" };
            what.push_str(&format!("; further such lines: {}{more}", shown.join(", ")));
        }
        Some(TableError { line: first.line, what })
    }

    /// Returns the warnings about rows that are read as accounts, although their amounts match a sum.
    pub(super) fn sum_warnings(&self) -> impl Iterator<Item = String> {
        self.possible_sums.iter().take(LINES_SHOWN).map(|row| {
            let totals = self.totals_text(std::slice::from_ref(row)).unwrap_or_default();
            format!("{}, but is read as an account.{totals} To be sure, pass --expect-total", row.text())
        })
    }

    /// Returns a sentence with the file's totals with and without these rows, in the unit of the first.
    fn totals_text(&self, suspects: &[SuspectedSum]) -> Option<String> {
        let (first, others) = suspects.split_first()?;
        let (account, _) = first.reading?;
        let (unit, loaded) = *self.totals.get(Unit::of(account).name())?;

        // `--expect-total` also counts the cards that get no money.
        let taken = self.taken.iter().filter(|(other, _)| Unit::of(*other) == unit);
        let total = sum(taken.map(|(_, balance)| *balance).chain([loaded]));
        let readings = suspects.iter().filter_map(|row| row.reading).filter(|(other, _)| Unit::of(*other) == unit);
        let rest = total.saturating_sub(sum(readings.map(|(_, balance)| balance)));

        let name = brief(&first.name, 60);
        let rows = if others.is_empty() { "it" } else { "all such rows" };
        Some(format!(" The total is {} with {name:?}, and {} without {rows}.", unit.show(total), unit.show(rest)))
    }
}
