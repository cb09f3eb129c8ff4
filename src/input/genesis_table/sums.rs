//! Detects rows in a table of accounts that have the sum of other rows, and are no accounts. These rows are
//! doubtful, and are refused. `Totals` has skipped the certain ones before.
//!
//! The name of a row decides. Its amount only confirms a name that an account could have too, because a formula may
//! miss a row, and cards of 25, 25 and 50 are common.
//!
//! A row is *labelled* if its name has a word for a sum, and *plain* otherwise. A *code* is a name such as a card
//! number, among which a word stands out.
//!
//! There are two checks. Each labelled row is compared with the plain rows around it (`is_sum`). The last row needs no
//! label: if its amount is the sum of rows above it, its name is compared with theirs (`judge_by_name`).

use std::collections::BTreeSet;

use super::name_forms::{Likeness, NameForms};
use crate::input::table::SumLabel;
use crate::types::Amount;

/// Number of different amounts whose sum is no coincidence.
const DIFFERENT_AMOUNTS_MIN: usize = 4;

/// Number of further lines that a message names.
const LINES_SHOWN: usize = 20;

/// The rows of a table that were read so far.
#[derive(Default)]
pub(super) struct SumRows {
    /// The rows whose names have a word for a sum.
    labelled: Vec<LabelledRow>,
    /// The plain rows.
    plain: Group,
    /// The plain rows after the last labelled one.
    since_label: Group,
    /// Number of plain rows whose names are codes.
    codes: u64,
    /// The first different amounts of plain rows.
    amounts: BTreeSet<u128>,
    /// All rows, labelled or not.
    all: Group,
    /// All rows except subtotals. A *subtotal* has the sum of the rows since the previous one, whatever its name is.
    without_subtotals: Group,
    /// The rows after the last subtotal.
    since_subtotal: Group,
    /// The names of the plain rows that are not judged to be sums.
    names: NameForms,
    /// The form of the last plain row's name.
    previous: Option<NameForm>,
    /// The last row, if its amount is the sum of the others.
    last_sum: Option<LastRow>,
}

/// The number, the sum and the largest of some amounts.
#[derive(Clone, Copy, Default)]
struct Group {
    rows: u64,
    /// Number of rows with an amount above 0.
    filled: u64,
    sum: u128,
    largest: u128,
}

struct LabelledRow {
    line: u64,
    label: SumLabel,
    amount: u128,
    /// True if the name is written as that of an account: `total-fitness`, `Soma@A`.
    has_account_form: bool,
    /// The plain rows between this row and the labelled one above it.
    group: Group,
    /// All plain rows above it.
    above: Group,
}

struct LastRow {
    line: u64,
    verdict: SumVerdict,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SumVerdict {
    Sum,
    /// Only the amount suggests a sum, which may be a coincidence.
    Unclear,
}

struct NameForm {
    is_code: bool,
    has_home: bool,
    /// True if the name is the number of rows above it, as among accounts that are numbered from 0.
    is_row_number: bool,
}

/// Returns the message for a row with a sum. `side` says where the rows are that it adds up.
pub(super) fn sum_message(side: &str) -> String {
    format!(
        "is this the sum of the rows {side}, and no account? If so, delete it, or, if it is the last row and the sum of \
         the others, pass their total in --expect-total. If it is an account, write an apostrophe before its name"
    )
}

impl SumRows {
    pub(super) fn add(&mut self, line: u64, name: &str, label: SumLabel, balance: Amount, has_home: bool) {
        let amount = u128::from(balance.units());
        let form = NameForm::of(name, has_home, self.all.rows);
        let verdict = self.is_sum_of_all(balance, has_home).then(|| self.judge_by_name(name, label, &form));
        self.last_sum = verdict.flatten().map(|verdict| LastRow { line, verdict });

        self.all.add(amount);
        if self.since_subtotal.adds_up_to(amount) {
            self.since_subtotal = Group::default();
        } else {
            self.without_subtotals.add(amount);
            self.since_subtotal.add(amount);
        }

        if label.has_sum_word() {
            let has_account_form =
                name.contains('@') || !name.contains(char::is_whitespace) && name.contains(['-', '_', '.']);
            let group = std::mem::take(&mut self.since_label);
            let above = self.plain;
            self.labelled.push(LabelledRow { line, label, amount, has_account_form, group, above });
            return;
        }

        // A subtotal such as `10 cards` must not make `20 cards` look like an account.
        if self.last_line(SumVerdict::Sum).is_none() {
            self.names.add(name);
        }
        self.plain.add(amount);
        self.since_label.add(amount);
        self.codes += u64::from(form.is_code);
        if self.amounts.len() < DIFFERENT_AMOUNTS_MIN && amount > 0 {
            self.amounts.insert(amount);
        }
        self.previous = Some(form);
    }

    /// Returns true if a balance is the sum of two or more rows above it: of all, or of those between subtotals.
    ///
    /// 100, 0 and 100 are three accounts, if the last one names its home.
    pub(super) fn is_sum_of_all(&self, balance: Amount, has_home: bool) -> bool {
        let amount = u128::from(balance.units());
        let has_several_rows = self.all.filled > 1 || (self.all.rows > 1 && !has_home);
        let groups = [&self.all, &self.without_subtotals, &self.since_subtotal];
        has_several_rows && groups.iter().any(|group| group.adds_up_to(amount))
    }

    /// Judges a row whose amount is the sum of those above. Returns `None` if its name is that of an account.
    fn judge_by_name(&self, name: &str, label: SumLabel, form: &NameForm) -> Option<SumVerdict> {
        let previous = self.previous.as_ref()?;
        let likeness = self.names.compare(name);
        let stands_out = likeness == Likeness::Different
            || (self.are_codes() && !name.contains('@'))
            || (previous.has_home && !form.has_home);
        match label {
            // An apostrophe before the name says that the row is an account.
            SumLabel::Denied => None,
            // A totals row may count the accounts.
            SumLabel::None if name.parse() == Ok(self.all.rows) && !previous.is_row_number => Some(SumVerdict::Sum),
            SumLabel::None if likeness == Likeness::Alike => None,
            SumLabel::None if !stands_out && self.amounts.len() < DIFFERENT_AMOUNTS_MIN => Some(SumVerdict::Unclear),
            _ => Some(SumVerdict::Sum),
        }
    }

    /// Returns true if the name of the next row may be a label, because it does not continue the names above it.
    pub(super) fn may_be_label(&self, name: &str) -> bool {
        !name.starts_with('\'')
            && match self.names.compare(name) {
                Likeness::Alike => false,
                Likeness::Unclear => !name.contains('@'),
                Likeness::Different => true,
            }
    }

    /// Returns true if most accounts are known by codes, among which words stand out.
    fn are_codes(&self) -> bool {
        2 * self.codes > self.plain.rows
    }

    /// Returns true if a labelled row is a sum. `below` are the plain rows between it and the next labelled one.
    fn is_sum(&self, row: &LabelledRow, below: Group) -> bool {
        let LabelledRow { label, amount, group, above, .. } = *row;
        let is_exact = [group, above, below].iter().any(|rows| rows.adds_up_to(amount));
        // A formula that misses a row is not exact, but usually still exceeds each row that it adds up.
        let is_large = match group.rows {
            0 => false,
            1 => amount == group.sum && amount > 0,
            _ => amount > group.largest,
        };
        let stands_out = self.are_codes() && !row.has_account_form;
        match label {
            // `Subtotal` needs no evidence.
            SumLabel::Certain => true,
            // `Berlin Total` needs one sign of a sum.
            SumLabel::Likely => is_exact || is_large || stands_out,
            // `Total Fitness` may be a customer, so it needs an exact sum, or both an unusual name and a large amount.
            _ => {
                let may_sum_rows_below = group.rows == 0 && amount > below.largest;
                is_exact || (stands_out && (is_large || may_sum_rows_below))
            }
        }
    }

    /// Returns the first row that is a sum, and a message that names all of them. In a file that `has_total`, only
    /// clear labels count, because the total decides about the other rows.
    pub(super) fn mistake(&self, has_total: bool) -> Option<(u64, String)> {
        // The plain rows below a labelled row are the group of the next one, or else the end of the table.
        let below = self.labelled.iter().skip(1).map(|next| next.group).chain([self.since_label]);
        let sums = self.labelled.iter().zip(below).filter(|(row, below)| self.is_sum(row, *below));
        let sums = sums.filter(|(row, _)| !has_total || row.label != SumLabel::Possible);
        let last = if has_total { None } else { self.last_line(SumVerdict::Sum) };

        let mut lines: BTreeSet<u64> = sums.map(|(row, _)| row.line).chain(last).collect();
        let first = lines.pop_first()?;
        let is_on_top = self.labelled.first().is_some_and(|row| row.line == first && row.above.rows == 0);
        let mut message = sum_message(if is_on_top { "below" } else { "above" });
        if !lines.is_empty() {
            let shown: Vec<_> = lines.iter().take(LINES_SHOWN).map(u64::to_string).collect();
            let more = if lines.len() > LINES_SHOWN { ", ..." } else { "" };
            message.push_str(&format!("; further such lines: {}{more}", shown.join(", ")));
        }
        Some((first, message))
    }

    /// Returns the line of the last row, if only its amount suggests that it is a sum.
    pub(super) fn possible_sum(&self) -> Option<u64> {
        self.last_line(SumVerdict::Unclear)
    }

    fn last_line(&self, verdict: SumVerdict) -> Option<u64> {
        self.last_sum.as_ref().filter(|last| last.verdict == verdict).map(|last| last.line)
    }
}

impl Group {
    fn add(&mut self, amount: u128) {
        self.rows += 1;
        self.filled += u64::from(amount > 0);
        self.sum += amount;
        self.largest = self.largest.max(amount);
    }

    fn adds_up_to(&self, amount: u128) -> bool {
        self.rows > 1 && amount > 0 && amount == self.sum
    }
}

impl NameForm {
    fn of(written: &str, has_home: bool, rows_above: u64) -> Self {
        let name = written.split('@').next().unwrap_or_default();
        // A random code may happen to have no digit.
        let is_random = name.len() >= 8 && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'-');
        let is_code = is_random || name.contains(|c: char| c.is_ascii_digit());
        let is_row_number = name.parse() == Ok(rows_above);
        Self { is_code, has_home, is_row_number }
    }
}
