//! Keeps the accounts that some rows would have if another column had named them.
//!
//! A file with the titles `Name` and `Kartennummer` opens its accounts under the customers' names, unless `--column`
//! chooses the numbers. `open` needs both readings to notice that an earlier import has used the other one.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{AccountId, Amount};

/// Largest number of rows that are kept. They are spread over the whole file, because new rows may be anywhere.
const ROWS_MAX: usize = 64;

/// Number of unread columns that are considered.
pub(super) const COLUMNS_MAX: usize = 64;

/// The account that a cell of an unread column would name.
#[derive(Debug)]
pub(crate) struct OtherName {
    pub(crate) line: u64,
    pub(crate) title: String,
    pub(crate) account: AccountId,
    pub(crate) balance: Amount,
}

/// A sample of the rows, each with its other names.
#[derive(Debug, Default)]
pub(crate) struct OtherNames {
    rows: Vec<Vec<OtherName>>,
    rows_seen: u64,
    /// How often the sample was halved. It has every row whose number is a multiple of two to this power.
    halvings: u32,
}

impl OtherNames {
    /// Counts a row, and asks for its names if it belongs to the sample.
    pub(super) fn add(&mut self, names: impl FnOnce() -> Vec<OtherName>) {
        if self.rows_seen.trailing_zeros() >= self.halvings {
            self.rows.push(names());
        }
        self.rows_seen += 1;

        if self.rows.len() > ROWS_MAX {
            self.rows = self.rows.drain(..).step_by(2).collect();
            self.halvings += 1;
        }
    }

    /// Returns the names by column. A column that repeats a name cannot have named the accounts, and is left out.
    pub(crate) fn columns(&self) -> Vec<Vec<&OtherName>> {
        let mut by_title: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for name in self.rows.iter().flatten() {
            by_title.entry(&name.title).or_default().push(name);
        }

        let is_unique = |names: &Vec<&OtherName>| {
            let mut seen = BTreeSet::new();
            names.iter().all(|name| seen.insert(name.account))
        };
        by_title.into_values().filter(is_unique).collect()
    }
}
