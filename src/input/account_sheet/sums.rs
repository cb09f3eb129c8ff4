//! Detects rows in a table of accounts that have the sum of other rows, and are no accounts. These rows are
//! doubtful, and are refused. `Totals` has skipped the certain ones before.
//!
//! A row is *labelled* if its name has a word for a sum, and *plain* otherwise. A *code* is a name such as a card
//! number, among which a word stands out.
//!
//! Any of three checks can reject a row, so a name never overrules the amounts:
//!
//! - `arithmetic` finds sums that are too exact for a coincidence, in any row and under any name.
//! - Each labelled row is compared with the plain rows around it (`is_sum`), and needs no exact sum.
//! - If the last row is the sum of a few round amounts, its name is compared with theirs (`judge_by_name`).

use std::collections::BTreeSet;

use super::arithmetic::{FundedRow, SumFindings, SumVerdict, Summands};
use super::name_forms::{Likeness, NameForms};
use super::suspects::SuspectedSum;
use crate::input::table::{SumLabel, TotalSource};
use crate::types::{AccountId, Amount, Unit};

/// Number of different amounts whose sum is no coincidence.
const DIFFERENT_AMOUNTS_MIN: usize = 4;

/// The rows of a table that were read so far.
#[derive(Default)]
pub(super) struct SumRows {
    rows: Vec<WrittenRow>,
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

struct WrittenRow {
    line: u64,
    name: Box<str>,
    label: SumLabel,
    reading: Option<(AccountId, Amount)>,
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

struct NameForm {
    is_code: bool,
    has_home: bool,
    /// True if the name is the number of rows above it, as among accounts that are numbered from 0.
    is_row_number: bool,
}

impl SumRows {
    /// Adds a row. `reading` is its account and its balance, unless its label rules out an account.
    pub(super) fn add(
        &mut self,
        line: u64,
        name: &str,
        label: SumLabel,
        reading: Option<(AccountId, Amount)>,
        has_home: bool,
    ) {
        self.rows.push(WrittenRow { line, name: name.into(), label, reading });

        let balance = reading.map_or(Amount::ZERO, |(_, balance)| balance);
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
        if verdict.flatten() != Some(SumVerdict::Sum) {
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

    /// Returns true if the next row, whose amount is a sum of rows above it, may be a total instead of an account.
    pub(super) fn may_be_total(&self, name: &str, unit: Unit, amount: u128) -> bool {
        let is_label = match self.names.compare(name) {
            Likeness::Alike => false,
            Likeness::Unclear => !name.contains('@'),
            Likeness::Different => true,
        };

        let next = FundedRow { line: u64::MAX, name, amount };
        let mut findings = SumFindings::default();
        findings.search(self.funded_rows(Some(unit)).chain([next]).collect());
        !name.starts_with('\'')
            && (is_label || matches!(findings.0.get(&next.line), Some((SumVerdict::ExactSum | SumVerdict::Sum, _))))
    }

    /// Returns the rows with money in a unit, or in any unit.
    fn funded_rows(&self, unit: Option<Unit>) -> impl Iterator<Item = FundedRow<'_>> {
        self.rows.iter().filter_map(move |row| {
            let (account, balance) = row.reading?;
            let is_wanted = balance > Amount::ZERO && unit.is_none_or(|unit| unit == Unit::of(account));
            is_wanted.then(|| FundedRow { line: row.line, name: &row.name, amount: balance.units().into() })
        })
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

    /// Returns the rows that need confirmation, and those that only get a warning. A `total` that includes all rows
    /// confirms those without a clear label.
    pub(super) fn suspects(
        &self,
        units: &[Unit],
        total: Option<TotalSource>,
    ) -> (Vec<SuspectedSum>, Vec<SuspectedSum>) {
        let mut findings = self.find_by_amounts(units);
        match total {
            Some(TotalSource::User) => findings.0.clear(),
            // A formula over the whole column also adds up the subtotals.
            Some(TotalSource::File) => findings.0.retain(|_, (verdict, _)| *verdict == SumVerdict::ExactSum),
            None => {}
        }

        // The plain rows below a labelled row are the group of the next one, or else the end of the table.
        let below = self.labelled.iter().skip(1).map(|next| next.group).chain([self.since_label]);
        for (row, below) in self.labelled.iter().zip(below) {
            if self.is_sum(row, below) && !(total.is_some() && row.label == SumLabel::Possible) {
                let summands = if row.above.rows == 0 { Summands::Below } else { Summands::Above };
                findings.add(row.line, SumVerdict::Sum, summands);
            }
        }

        let mut sums = Vec::new();
        let mut unclear = Vec::new();
        for row in self.rows.iter().filter(|row| row.label != SumLabel::Denied) {
            let Some(&(verdict, summands)) = findings.0.get(&row.line) else { continue };
            let list = if verdict == SumVerdict::Unclear { &mut unclear } else { &mut sums };
            list.push(SuspectedSum { line: row.line, name: row.name.to_string(), summands, reading: row.reading });
        }
        (sums, unclear)
    }

    fn find_by_amounts(&self, units: &[Unit]) -> SumFindings {
        let mut findings = SumFindings::default();
        for unit in units {
            findings.search(self.funded_rows(Some(*unit)).collect());
        }
        // A label has no prefix, so the total of cards in a further unit is read in the bank's own.
        if units.len() > 1 {
            findings.search(self.funded_rows(None).collect());
        }

        if let Some(LastRow { line, verdict }) = self.last_sum {
            findings.add(line, verdict, Summands::Above);
        }
        findings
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
