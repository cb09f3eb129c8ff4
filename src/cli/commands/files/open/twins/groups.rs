//! Decides what a separator between two digits means.
//!
//! In `6006-4912-3456-7890`, the dashes only make a card number readable. In `u1-10`, the dash separates two numbers,
//! such as a batch and a counter, so `u11-0` is another name.

use std::collections::BTreeSet;

use jiff::civil::Date;

use crate::input::account_sheet::CODE_LENGTH_MIN;
use crate::input::table::number_spelled_by;

/// The least number of digits in a card number that two systems may group in different ways.
const CARD_DIGITS_MIN: usize = 12;

/// The least length of a group in a card number, apart from the last group.
const GROUP_DIGITS_MIN: usize = 3;

/// The length of a date without separators.
const DATE_DIGITS: usize = 8;

/// The relation between two names that are equal without their separators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grouping {
    /// The names are two spellings of one name.
    Same,
    /// `1-100` may be a spelling of `1100`, or the number 100 of the series 1.
    Doubtful,
    /// The names consist of different numbers.
    Other,
}

/// Compares the separators of two names. `is_code` is true if the first name is a long code.
pub(super) fn compare_groups(one: &str, other: &str, is_code: bool) -> Grouping {
    // A date makes a name long, but does not make it a card number.
    if let Some((own_date, own_rest)) = split_date(one)
        && let Some((other_date, other_rest)) = split_date(other)
        && own_date == other_date
    {
        return compare_groups(own_rest, other_rest, false);
    }

    let own_breaks = digit_breaks(one);
    let other_breaks = digit_breaks(other);
    if own_breaks == other_breaks || (may_be_card_number(one) && may_be_card_number(other)) {
        return Grouping::Same;
    }

    // A system may omit separators, whereas a counter that gains a digit moves them.
    let are_omitted = own_breaks.is_subset(&other_breaks) || other_breaks.is_subset(&own_breaks);
    let is_one_number = number_spelled_by(one).is_some() && number_spelled_by(other).is_some();
    let is_long = is_code || digit_count(one).max(digit_count(other)) >= CODE_LENGTH_MIN;

    if is_long && (are_omitted || is_one_number) {
        Grouping::Same
    } else if !(are_omitted && is_one_number) {
        Grouping::Other
    } else if one.contains('-') || other.contains('-') {
        Grouping::Doubtful
    } else {
        Grouping::Same
    }
}

/// Returns the positions of the separators between two digits.
///
/// A position is the number of letters and digits after the separator, so that leading zeros do not change it.
pub(super) fn digit_breaks(name: &str) -> BTreeSet<usize> {
    let mut breaks = BTreeSet::new();
    let mut position = 0;
    let mut does_digit_follow = false;
    for group in groups(name).rev() {
        if does_digit_follow && group.ends_with(|c: char| c.is_ascii_digit()) {
            breaks.insert(position);
        }
        position += group.len();
        does_digit_follow = group.starts_with(|c: char| c.is_ascii_digit());
    }
    breaks
}

/// Returns true if a name has several small numbers, as a date or the row and number of a seat does.
pub(super) fn has_small_numbers(name: &str) -> bool {
    let is_small = |group: &&str| group.len() < GROUP_DIGITS_MIN && digit_count(group) == group.len();
    groups(name).filter(is_small).count() > 1
}

/// Returns the date with which a name such as `20270104-17` begins, and the text after its separator.
fn split_date(name: &str) -> Option<(Date, &str)> {
    let (first, rest) = name.split_once(|c: char| !c.is_ascii_alphanumeric())?;
    if first.len() != DATE_DIGITS || !first.starts_with("20") {
        return None;
    }

    Some((first.parse().ok()?, rest))
}

fn may_be_card_number(name: &str) -> bool {
    let numbers = name.split(|c: char| !c.is_ascii_digit()).filter(|number| !number.is_empty());
    digit_count(name) >= CARD_DIGITS_MIN && numbers.rev().skip(1).all(|number| number.len() >= GROUP_DIGITS_MIN)
}

/// Returns the runs of letters and digits in a name.
pub(super) fn groups(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|group| !group.is_empty())
}

fn digit_count(name: &str) -> usize {
    name.bytes().filter(u8::is_ascii_digit).count()
}
