//! Compares the form of a name with the forms of the names above it, so that a label such as `20 cards` stands out among
//! card numbers, in any language.

use std::collections::BTreeSet;

/// The most patterns and layouts that are remembered. A real table has only a few.
const FORMS_MAX: usize = 1_000;

/// The least length of a code that consists of random letters.
const RANDOM_LETTERS_MIN: usize = 8;

/// The pattern of all names of people, whatever their number of words is.
const PERSON: &str = "A";

/// How a name compares with the names above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Likeness {
    /// `xmas-3` below `xmas-2`.
    Alike,
    /// `Carl` or `Everything` below `Anna`. A label could have this form too.
    Unclear,
    /// `20 cards` below `6004711`.
    Different,
}

/// The forms of the names in a column.
#[derive(Default)]
pub(super) struct NameForms {
    count: u64,
    patterns: BTreeSet<String>,
    /// The layouts of the names that may be random codes.
    layouts: BTreeSet<String>,
    has_lower_case: bool,
    /// The letters with which all names begin, such as `gift`.
    shared_stem: Option<String>,
    shared_length: Option<usize>,
    /// Number of names that look like random ids.
    random_ids: u64,
    last: String,
}

impl NameForms {
    pub(super) fn add(&mut self, written: &str) {
        let name = bare(written);
        if self.count == 0 {
            self.shared_stem = Some(stem(name).to_owned());
            self.shared_length = Some(name.len());
        }
        self.shared_stem.take_if(|shared| shared != stem(name));
        self.shared_length.take_if(|shared| *shared != name.len());

        let pattern = pattern(name);
        let is_random =
            name.len() >= RANDOM_LETTERS_MIN && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'-');
        if (is_random || pattern.contains('x')) && self.layouts.len() < FORMS_MAX {
            self.layouts.insert(layout(name));
        }
        if self.patterns.len() < FORMS_MAX {
            self.patterns.insert(pattern);
        }

        self.has_lower_case |= name.contains(char::is_lowercase);
        self.random_ids += u64::from(is_random_id(name));
        self.count += 1;
        name.clone_into(&mut self.last);
    }

    pub(super) fn compare(&self, written: &str) -> Likeness {
        let name = bare(written);
        let has_digit = name.contains(char::is_numeric);
        let has_space = name.contains(char::is_whitespace);
        let has_same_prefix = prefix(name).is_some() && prefix(name) == prefix(&self.last);
        if has_same_prefix && !has_space {
            return Likeness::Alike;
        }

        // Random ids share nothing but their length, because they may have hyphens anywhere.
        if self.shared_length == Some(name.len()) && 2 * self.random_ids >= self.count && is_random_id(name) {
            return Likeness::Alike;
        }

        // A spreadsheet adds no home to its labels.
        let is_account = written.contains('@') && !has_space;
        if has_digit && !is_account && self.leaves_series(name) {
            return Likeness::Different;
        }

        // A random code may happen to have no digit, or only digits.
        let pattern = pattern(name);
        let has_other_case = name.contains(char::is_lowercase) && (!self.has_lower_case || pattern == PERSON);
        if self.layouts.contains(&layout(name)) && !has_other_case {
            return Likeness::Alike;
        }

        match is_account || self.patterns.contains(&pattern) {
            true if has_digit => Likeness::Alike,
            true => Likeness::Unclear,
            false => Likeness::Different,
        }
    }

    /// Returns true if a numbered name lacks what all others share: `May 2026` below `Card 7`, or `2026` below `6004711`.
    fn leaves_series(&self, name: &str) -> bool {
        // Two names are too few to show that all cards have one prefix, and random codes may share their first letter.
        let needs_stem = self.count > 2 || name.contains(char::is_whitespace);
        let has_other_stem = self.shared_stem.as_deref().is_some_and(|shared| shared.len() > 1 && shared != stem(name));

        // 1000 may follow 999.
        let has_other_length = self.shared_length.is_some_and(|shared| shared.abs_diff(name.len()) > 1);
        (needs_stem && has_other_stem) || (has_other_length && name.chars().all(char::is_alphanumeric))
    }
}

/// Returns a name without its home, and without the apostrophe that marks it as text.
fn bare(written: &str) -> &str {
    written.trim_start_matches('\'').split('@').next().unwrap_or_default()
}

/// Returns true for a long name whose capitals and digits change more often than in a label such as `Balance2026`.
fn is_random_id(name: &str) -> bool {
    let is_change = |pair: &&[u8]| {
        let changes_case = pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
        let changes_kind = pair[0].is_ascii_digit() != pair[1].is_ascii_digit();
        pair.iter().all(u8::is_ascii_alphanumeric) && (changes_case || changes_kind)
    };
    name.len() >= RANDOM_LETTERS_MIN && !name.contains(' ') && name.as_bytes().windows(2).filter(is_change).count() > 1
}

fn stem(name: &str) -> &str {
    name.split(|c: char| !c.is_alphabetic()).next().unwrap_or_default()
}

fn prefix(name: &str) -> Option<&str> {
    name.split_once(['-', '_', ':']).map(|(prefix, _)| prefix)
}

/// Replaces each number by `9`, each word by `a`, and each mix of both by `x`. So `Q4 2026` becomes `x 9`.
fn pattern(name: &str) -> String {
    let last_word = name.rsplit(|c: char| !c.is_alphabetic()).find(|word| !word.is_empty());
    if !name.contains(char::is_numeric) && last_word.is_some_and(|word| !word.starts_with(char::is_lowercase)) {
        return PERSON.to_owned();
    }

    let mut pattern = String::new();
    for piece in name.split_inclusive(|c: char| !c.is_alphanumeric()) {
        pattern += match (piece.contains(char::is_alphabetic), piece.contains(char::is_numeric)) {
            (true, true) => "x",
            (true, false) => "a",
            (false, true) => "9",
            (false, false) => "",
        };
        pattern += piece.trim_start_matches(char::is_alphanumeric);
    }
    pattern
}

/// Replaces each letter and digit by `x`.
fn layout(name: &str) -> String {
    name.replace(char::is_alphanumeric, "x")
}
