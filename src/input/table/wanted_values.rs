//! Reads the flag `--only TITLE=VALUE,...`, with which the user says which rows get money.

use std::collections::BTreeMap;

use super::columns::{is_title, listed};
use super::{Header, NULL_MARK, Separator, cells};
use crate::ledger::details::canonical;
use crate::types::text::brief;

/// The values that all `--only` flags allow in one column.
#[derive(Clone, Debug, Default)]
pub(crate) struct WantedValues {
    /// The values, as results of [`comparable`].
    values: Vec<String>,
    /// The lists in the flags before they were split, as results of [`between_commas`].
    lists: Vec<String>,
}

/// Checks the form of a flag. Only a header shows where its title ends, because a title may contain `=`.
pub(crate) fn parse_only(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once('=') {
        Some((title, _)) if !title.trim().is_empty() => Ok(text.to_owned()),
        _ => Err("write the title of a column and the values that get money, such as 'Status=active,open'"),
    }
}

impl WantedValues {
    /// Returns the wanted values of each column that one of the `flags` names.
    pub(crate) fn by_position<K: Copy + PartialEq>(
        header: &Header<K>,
        flags: &[String],
    ) -> Result<BTreeMap<usize, Self>, String> {
        let mut by_position = BTreeMap::<usize, Self>::new();
        for flag in flags {
            let added =
                find_column(flag, header.titles()).and_then(|(at, list)| by_position.entry(at).or_default().add(list));
            added.map_err(|what| format!("--only: {what}"))?;
        }
        Ok(by_position)
    }

    fn add(&mut self, list: &str) -> Result<(), String> {
        let values = cells(list, Separator::Character(','), |_| true);
        let values = values.map_err(|_| format!("{:?} lacks a closing quote", brief(list, 80)))?;
        self.values.extend(values.iter().map(|value| comparable(&value.text)));
        self.lists.push(between_commas(list));
        Ok(())
    }

    pub(crate) fn contains(&self, value: &str) -> bool {
        self.values.contains(&comparable(value))
    }

    /// Returns the values, in the form in which they are compared.
    pub(crate) fn iter(&self) -> impl Iterator<Item = WantedValue<'_>> {
        self.values.iter().map(|value| WantedValue(value))
    }

    /// Fails if a cell is none of the values, although the user may have meant it.
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        if value.contains(char::REPLACEMENT_CHARACTER) && !self.values.iter().all(|wanted| wanted.is_ascii()) {
            return Err(format!("--only: {:?} cannot be decoded", brief(value, 80)));
        }

        let is_listed = || self.lists.iter().any(|list| list.contains(&between_commas(value)));
        if value.contains(',') && is_listed() && !self.contains(value) {
            let shown = brief(value, 80);
            return Err(format!(
                "--only: {shown:?} may be one value or several. Put each value in double quotes, such as \"{shown}\""
            ));
        }
        Ok(())
    }
}

/// A single value of `--only`.
pub(crate) struct WantedValue<'a>(pub(crate) &'a str);

impl WantedValue<'_> {
    pub(crate) fn matches(&self, cell: &str) -> bool {
        self.0 == comparable(cell)
    }

    /// Returns true if a cell has the same letters and digits, as `on-hold` and `on hold` do.
    pub(crate) fn resembles(&self, cell: &str) -> bool {
        let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
        let wanted = letters(self.0);
        !wanted.is_empty() && wanted == letters(&comparable(cell))
    }
}

/// Returns the position of the column that a flag names, and the flag's list of values.
fn find_column<'a>(flag: &'a str, titles: &[String]) -> Result<(usize, &'a str), String> {
    // An exact title comes first, so that `Status #1` can be told from `Status #2`.
    let comparisons: [fn(&str, &str) -> bool; 2] = [|given, title| given.trim() == title, is_title];
    for is_same in comparisons {
        for (end, _) in flag.match_indices('=') {
            let given = &flag[..end];
            let is_named = |at: &usize| !titles[*at].is_empty() && is_same(given, &titles[*at]);
            let positions: Vec<_> = (0..titles.len()).filter(is_named).collect();
            match positions[..] {
                [] => {}
                [at] => return Ok((at, &flag[end + 1..])),
                _ => return Err(format!("{} columns have the title {given:?}. Rename one of them", positions.len())),
            }
        }
    }

    let given = flag.split('=').next().unwrap_or_default();
    Err(format!("the header has no {given:?}, only {}", listed(titles)))
}

/// Returns the form in which values are compared.
fn comparable(value: &str) -> String {
    if value == NULL_MARK {
        return String::new();
    }
    // The step through capitals makes `ß` equal to `SS`.
    canonical(value).to_uppercase().to_lowercase()
}

/// Returns a list with one comma before and after each item: `,active,open,`.
fn between_commas(list: &str) -> String {
    let items: Vec<_> = list.split(',').map(comparable).collect();
    format!(",{},", items.join(","))
}
