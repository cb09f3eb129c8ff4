//! The columns that a table may have, and the rules that find them by the titles in its header.
//!
//! A flag names a column best, then one of its usual names, and last a *fallback* name such as `amount` for a balance.
//! A *rival* is an unknown column that may be meant instead of one that has only a fallback name.

use super::{Denomination, TableOptions, split_date_title};
use crate::ledger::details::canonical;

/// Words that show that a number or a code in a title does not identify its row.
const DETAILS: [&str; 6] = ["phone", "zip", "postal", "country", "order", "invoice"];

/// Last words of titles whose columns have times or people: `lastUsedAt`, `Redeemed by`.
const CIRCUMSTANCES: [&str; 4] = ["at", "on", "by", "date"];

/// Words in the titles of numbers that say nothing about the money that is left.
const OTHER_NUMBERS: &str = "\
    id no nr number code pin cvv serial barcode sku ean characters digits index row line version phone mobile tel fax \
    zip zipcode postcode postal plz country order invoice receipt batch customer user employee staff cashier store \
    shop site branch location till register terminal product design template campaign type kind category group tier \
    level status state count uses times visits transactions quantity qty points age date time day days month months \
    year years expiry expires expiration validity created initial original issued face nominal denomination price \
    cost fee tax vat discount percent rate";

/// The columns of a kind of table.
#[derive(Debug)]
pub(crate) struct Layout<K: 'static> {
    pub columns: &'static [Column<K>],
    /// True if unknown columns are left out. Otherwise they are an error.
    pub allows_others: bool,
}

/// A column that a table may have.
#[derive(Debug)]
pub(crate) struct Column<K: 'static> {
    pub kind: K,
    /// Names of the column in headers, in lower case and without blanks. Messages use the first one.
    pub names: &'static [&'static str],
    pub fallback: Fallback,
    pub number: ColumnCount,
    pub content: CellContent,
}

/// Names that count only if a header has no better one. A gift card is known by its code, not by its customer.
#[derive(Debug)]
pub(crate) struct Fallback {
    pub names: &'static [&'static str],
    /// Words in an unknown title which show that its column may be the better one.
    pub rivals: &'static [&'static str],
}

impl Fallback {
    pub(crate) const NONE: Self = Self { names: &[], rivals: &[] };
}

/// The content of a column's cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellContent {
    /// A name or an id.
    Name,
    Amount,
    /// Any text, in which a `#` does not begin a comment.
    Text,
    /// A day or a time. The title may add a zone or a format.
    Date,
}

/// The enum of the columns that a kind of table may have.
pub(crate) trait ColumnKind: Copy + PartialEq + 'static {
    fn role(self) -> CellRole;
}

/// The use of a column, which decides how the cells of a workbook are read there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellRole {
    /// An account, a reference or an id. It is read as it is shown, and each row needs its own.
    Identifier,
    /// A name that merged rows may share, such as a home or a currency.
    Setting,
    Amount,
    Date,
    Note,
    /// Like a note, but filters compare it, so whole numbers and days have one spelling in every format.
    Metadata,
}

/// The allowed number of columns of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnCount {
    One,
    AtMostOne,
    /// Any number, of which the first is read.
    First,
    /// Any number, which are all read. Each has a title such as `metadata.model`, with a key of its own.
    PerKey,
    /// Any number, of which none is read.
    Ignored,
}

/// The reason why a title is taken for a column, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
// In this order: named by `--column`, one of the column's names, one of its fallback names.
enum Rank {
    Chosen,
    Named,
    Fallback,
}

/// The titles of a row, each with the column that it may name.
pub(super) struct Matches<'a, K: 'static> {
    titles: &'a [String],
    found: Vec<Option<(&'static Column<K>, Rank)>>,
    layout: &'static Layout<K>,
    options: &'a TableOptions,
}

impl<K> Column<K> {
    pub(super) fn is_fallback(&self, title: &str) -> bool {
        self.rank_of(title) == Some(Rank::Fallback)
    }

    fn rank_of(&self, title: &str) -> Option<Rank> {
        if self.number == ColumnCount::PerKey {
            return metadata_key(title).map(|_| Rank::Named);
        }

        let name = key(match self.content {
            CellContent::Amount => Denomination::split(title).0,
            CellContent::Date => split_date_title(title).0,
            CellContent::Name | CellContent::Text => title,
        });
        let rank = |names: &[&str], rank| names.contains(&name.as_str()).then_some(rank);
        rank(self.names, Rank::Named).or(rank(self.fallback.names, Rank::Fallback))
    }
}

impl<K: ColumnKind> Column<K> {
    /// Returns true for a column that identifies a row, and that each table has.
    pub(super) fn is_account(&self) -> bool {
        self.number == ColumnCount::One && self.kind.role() == CellRole::Identifier
    }
}

impl<K: ColumnKind> Layout<K> {
    /// Returns the kind of the column that a title names.
    pub(crate) fn kind_of(&self, title: &str) -> Option<K> {
        self.find(title).map(|(column, _)| column.kind)
    }

    /// Returns the number of accounts that a row names.
    pub(super) fn accounts_per_row(&self) -> usize {
        self.columns.iter().filter(|column| column.is_account()).count()
    }
}

impl<K> Layout<K> {
    fn find(&self, title: &str) -> Option<(&'static Column<K>, Rank)> {
        self.columns.iter().find_map(|column| Some((column, column.rank_of(title)?)))
    }

    fn names(&self) -> String {
        self.columns.iter().map(|column| column.names[0]).collect::<Vec<_>>().join(", ")
    }
}

impl<'a, K: Copy + PartialEq> Matches<'a, K> {
    /// Looks up the titles of a row. Returns `None` if the row is not a header: fewer than two of its cells name
    /// required columns, and none is a title that a flag names. One is enough if the amounts may be omitted.
    pub(super) fn of(titles: &'a [String], layout: &'static Layout<K>, options: &'a TableOptions) -> Option<Self> {
        let choice = |title: &str| options.choice_for(title, titles);
        let find = |title: &String| match choice(title) {
            Some(choice) => layout.find(&choice.name).map(|(column, _)| (column, Rank::Chosen)),
            None => layout.find(title),
        };
        let found: Vec<_> = titles.iter().map(find).collect();
        let required = found.iter().flatten().filter(|(column, _)| column.number == ColumnCount::One).count();
        // A lone title could be the name of an account, but then its row would have digits.
        let has_no_digits = || !titles.iter().any(|title| title.starts_with(|c: char| c.is_ascii_digit()));
        let is_header = required >= 2
            || (required == 1 && options.may_omit_amounts && has_no_digits())
            || titles.iter().any(|title| choice(title).is_some());
        is_header.then_some(Self { titles, found, layout, options })
    }

    /// Returns the positions of the unknown columns whose cells may be better amounts. There are none if a flag or a
    /// certain title names the amounts. If no title does, these columns may have the amounts.
    pub(super) fn rivals_of_amount(&self) -> Vec<usize> {
        let positions = || (0..self.titles.len()).filter(|at| !self.is_ignored(&self.titles[*at]));
        let amounts =
            positions().filter_map(|at| self.found[at]).filter(|(column, _)| column.content == CellContent::Amount);
        let column = match amounts.min_by_key(|(_, rank)| *rank) {
            Some((column, Rank::Fallback)) => Some(column),
            Some(_) => None,
            None => self.layout.columns.iter().find(|column| column.content == CellContent::Amount),
        };
        let Some(column) = column else { return Vec::new() };
        let may_be_better = |title: &str| {
            let words = words(title);
            let has_rival_word = words.iter().any(|word| column.fallback.rivals.contains(&word.as_str()));
            let is_other_number = || words.iter().any(|word| OTHER_NUMBERS.split(' ').any(|other| other == word));
            has_rival_word || (!words.is_empty() && !is_other_number())
        };
        positions().filter(|at| self.found[*at].is_none() && may_be_better(&self.titles[*at])).collect()
    }

    /// Returns the column of each title, or `None` for one that is left out.
    ///
    /// # Errors
    /// A column is missing or ambiguous, or is unknown although `allows_others` is false.
    pub(super) fn assign(mut self, allows_others: bool) -> Result<Vec<Option<&'static Column<K>>>, String> {
        self.check_choices()?;
        let mut unknown = Vec::new();
        for (at, title) in self.titles.iter().enumerate() {
            if self.is_ignored(title) {
                self.found[at] = None;
            } else if self.found[at].is_none() && !title.is_empty() {
                unknown.push(title);
            }
        }
        if !unknown.is_empty() && !allows_others {
            let (plural, them) = if unknown.len() == 1 { ("", "it") } else { ("s", "them") };
            return Err(format!(
                "unknown column{plural} {}; delete {them}, or leave {them} out with --ignore-column TITLE,..., or read \
                 one with --column NAME=TITLE as one of {}",
                listed(unknown),
                self.layout.names()
            ));
        }
        for column in self.layout.columns.iter().filter(|column| column.number != ColumnCount::PerKey) {
            self.keep_best(column, &unknown)?;
        }
        Ok(self.found.into_iter().map(|found| found.map(|(column, _)| column)).collect())
    }

    /// Returns true if `--ignore-column` names this title.
    fn is_ignored(&self, title: &str) -> bool {
        self.options.ignored.iter().any(|given| is_title_among(given, title, self.titles))
    }

    fn check_choices(&self) -> Result<(), String> {
        for choice in &self.options.chosen {
            if self.layout.find(&choice.name).is_none() {
                return Err(format!("--column: {:?} is not one of {}", choice.name, self.layout.names()));
            }
            if !self.titles.iter().any(|title| is_title(&choice.title, title)) {
                return Err(format!("--column: the header has no {:?}, only {}", choice.title, listed(self.titles)));
            }

            let names = |given: &str, title: &str| is_title_among(given, title, self.titles);
            let mut same_title = self.options.chosen.iter().filter(|other| {
                self.titles.iter().any(|title| names(&choice.title, title) && names(&other.title, title))
            });
            if metadata_key(&choice.name).is_some()
                && let Some(other) = same_title.find(|other| other.name != choice.name)
            {
                return Err(format!(
                    "--column: {:?} cannot be both {} and {}. Copy the column under another title",
                    choice.title, other.name, choice.name
                ));
            }
        }
        Ok(())
    }

    /// Leaves out the titles that name a column less surely than another title does.
    fn keep_best(&mut self, column: &Column<K>, unknown: &[&String]) -> Result<(), String> {
        let rank = |found: &Option<(&Column<K>, Rank)>| {
            found.and_then(|(found, rank)| (found.kind == column.kind).then_some(rank))
        };
        let best = self.found.iter().filter_map(rank).min();
        let mut kept = Vec::new();
        for (title, found) in self.titles.iter().zip(&mut self.found) {
            match rank(found) {
                None => {}
                rank if rank == best => kept.push(title),
                Some(_) => *found = None,
            }
        }
        let name = column.names[0];
        let advice = format!("name the right one with --column {name}=TITLE");
        let mut rivals = unknown.iter().copied().filter(|title| has_word(title, column.fallback.rivals)).peekable();
        match (column.number, kept.len()) {
            (ColumnCount::One, 0) if column.content == CellContent::Amount && self.options.may_omit_amounts => Ok(()),
            (ColumnCount::One, 0) => Err(format!("there is no column {name} among {}; {advice}", listed(self.titles))),
            (ColumnCount::One | ColumnCount::AtMostOne, count @ 2..) => {
                Err(format!("{count} columns are {name}: {}; keep one, or {advice}", listed(kept)))
            }
            _ if best == Some(Rank::Fallback) && rivals.peek().is_some() => {
                Err(choice_message(name, kept.into_iter().chain(rivals)))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the key in a title such as `metadata.model`. Unlike in other titles, its case and punctuation matter.
pub(super) fn metadata_key(title: &str) -> Option<&str> {
    let (prefix, key) = title.trim().split_once('.')?;
    prefix.eq_ignore_ascii_case("metadata").then_some(key)
}

/// Returns the form in which titles are compared.
fn key(title: &str) -> String {
    let name = canonical(title.split('#').next().unwrap_or_default()).to_lowercase();
    name.chars().filter(|c| !" _-.,:*".contains(*c)).collect()
}

/// Returns true if a flag that names `given` means the column with this title. It may leave out the unit.
pub(super) fn is_title(given: &str, title: &str) -> bool {
    let name = key(given);
    given.trim() == title || !name.is_empty() && (name == key(title) || name == key(Denomination::split(title).0))
}

/// Like [`is_title`], for one of a header's `titles`. Metadata keys may differ only in case or punctuation, so the
/// exact key of one column names no other.
pub(super) fn is_title_among(given: &str, title: &str, titles: &[String]) -> bool {
    let names_other_key = || match (metadata_key(given), metadata_key(title)) {
        (Some(given), Some(own)) => given != own && titles.iter().any(|other| metadata_key(other) == Some(given)),
        _ => false,
    };
    is_title(given, title) && !names_other_key()
}

/// Returns true if a title has one of the `wanted` words, and is not about a detail, a circumstance or a flag.
fn has_word(title: &str, wanted: &[&str]) -> bool {
    let words = words(title);
    let has = |wanted: &[&str]| words.iter().any(|word| wanted.contains(&word.as_str()));
    let is_flag = words.first().is_some_and(|first| first == "is");
    has(wanted)
        && !has(&DETAILS)
        && !is_flag
        && !words.last().is_some_and(|last| CIRCUMSTANCES.contains(&last.as_str()))
}

/// Returns the words of a title in lower case. A capital after a small letter begins a word: `amountUsed`.
fn words(title: &str) -> Vec<String> {
    let mut spaced = String::new();
    for character in title.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(character);
    }
    spaced.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// Returns the error for a header in which several titles may be the column `name`.
pub(super) fn choice_message<'a>(name: &str, titles: impl IntoIterator<Item = &'a String>) -> String {
    format!("the {name} may be in any of {}; name the right one with --column {name}=TITLE", listed(titles))
}

/// Returns titles for a message.
pub(super) fn listed<'a>(titles: impl IntoIterator<Item = &'a String>) -> String {
    let shown = |title: &String| format!("{:?}", title.chars().take(40).collect::<String>());
    titles.into_iter().filter(|title| !title.is_empty()).map(shown).collect::<Vec<_>>().join(", ")
}
