//! Tells the user how the columns of a file are read.

use std::fmt;

use serde_json::{Value, json};

use super::Header;
use super::columns::listed;
use crate::types::text::brief;

/// The titles in the headers of a file, each with the name of the column that it is read as, or `None`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnUses(Vec<(String, Option<String>)>);

impl ColumnUses {
    /// Largest number of titles. A file that was joined from others may have any number of headers.
    const MAX: usize = 200;

    pub(crate) fn add<K: Copy + PartialEq>(&mut self, header: &Header<K>) {
        for (title, name) in header.uses() {
            let used = (title.to_owned(), name);
            if self.0.len() < Self::MAX && !self.0.contains(&used) {
                self.0.push(used);
            }
        }
    }

    /// Notes that a known column is not read after all.
    pub(crate) fn leave_out(&mut self, column: &str) {
        for (_, name) in &mut self.0 {
            name.take_if(|name| name.as_str() == column);
        }
    }

    /// Notes that an unknown column is read after all.
    pub(crate) fn read_as(&mut self, title: &str, column: &str) {
        for (_, name) in self.0.iter_mut().filter(|(other, _)| other == title) {
            name.get_or_insert_with(|| column.to_owned());
        }
    }

    /// Returns the first title that is read as this column.
    pub(crate) fn title_of(&self, column: &str) -> Option<&str> {
        self.0.iter().find(|(_, name)| name.as_deref() == Some(column)).map(|(title, _)| title.as_str())
    }

    /// Returns true if the file has no header.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a sentence that names the columns that are left out, if there are any.
    pub(crate) fn left_out(&self) -> Option<String> {
        let titles = listed(self.0.iter().filter(|(_, name)| name.is_none()).map(|(title, _)| title));
        (!titles.is_empty()).then(|| format!("these columns are left out: {titles}"))
    }

    pub(crate) fn json(&self) -> Value {
        self.0.iter().map(|(title, name)| json!({ "title": title, "read_as": name })).collect()
    }
}

/// Formats one line for each title.
impl fmt::Display for ColumnUses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let titles: Vec<_> = self.0.iter().map(|(title, name)| (brief(title, 40), name)).collect();
        let width = titles.iter().map(|(title, _)| title.chars().count()).max().unwrap_or(0);
        titles
            .iter()
            .try_for_each(|(title, name)| writeln!(f, "{title:width$}  {}", name.as_deref().unwrap_or("(left out)")))
    }
}
