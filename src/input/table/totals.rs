//! Skips the totals rows of a table, and checks that totals cover everything that is paid.
//!
//! A totals row has a bare label such as `Total`, or a formula that adds up its column, and its amount equals the sum
//! of rows above it. It *covers* those rows. Two kinds of rows are paid only if the user confirms them:
//!
//! - In a file with a totals row, a row that no total covers, such as `Average` below the total.
//! - A row whose formula adds up the rows above it, and whose name looks like an account.
//!
//! `--expect-total` confirms either reading of a doubtful last row. The row is paid if that total includes it, and is
//! skipped as a totals row if the total and the row both equal the sum of the other rows.

use std::collections::{BTreeMap, BTreeSet};

use super::control::{ControlTotals, sum_text};
use super::skipped::excerpt;
use super::workbook::Formula;
use super::{
    Amounts, Cell, ColumnKind, Header, Layout, Separator, SheetReader, SkippedRows, StatedBalance, SumLabel,
    TableOptions, cells, names_account,
};
use crate::types::{Amount, NodeId, Unit};

const CONFIRMATION_ADVICE: &str = "Delete the row if it is a summary, or, if it is the last row and the sum of the \
    others, pass their total in --expect-total. If it should be paid, pass the total of all rows in --expect-total";

/// The sums of the rows that were read so far.
#[derive(Debug)]
pub(crate) struct Totals {
    /// The sums by the name of their unit: since the last totals row, since the last header, and in the whole file.
    by_unit: BTreeMap<String, (Unit, [Sum; 3])>,
    /// The sums of the unpaid amounts that are in another unit than their accounts, by the name of that unit.
    foreign_by_unit: BTreeMap<String, (Unit, i128)>,
    has_totals_row: bool,
    /// The first row that adds up the rows above it, and is named like an account.
    summing_row: Option<DoubtfulRow>,
    /// The doubtful row that the control totals have shown to be a total. No row of data may follow it.
    confirmed_total: Option<DoubtfulRow>,
    /// True if an account is named by words, such as `Anna`, so that a label does not stand out.
    has_worded_names: bool,
    last_line: u64,
    /// Number of accounts that a row names.
    accounts_per_row: usize,
    /// True if each account is written with its home, as in a table of payments without `--home`.
    needs_homes: bool,
    nodes: BTreeSet<NodeId>,
    control: ControlTotals,
    lacks_amounts: bool,
    /// False in the first pass over a file, in which some amounts are not known yet.
    compares: bool,
}

#[derive(Clone, Debug, Default)]
struct Sum {
    rows: u64,
    amount: i128,
    /// The first of these rows that no total covers.
    uncovered: Option<DoubtfulRow>,
}

#[derive(Clone, Debug)]
struct DoubtfulRow {
    line: u64,
    text: String,
}

/// A row that may be a totals row, and the readers that know about its cells.
pub(crate) struct TotalsCandidate<'a, K: 'static> {
    pub line: u64,
    pub text: &'a str,
    pub header: Option<&'a Header<K>>,
    pub amounts: &'a Amounts,
    pub sheet: &'a SheetReader,
    /// Returns true if a row with this name and this sum may be a total, although the name has digits or hyphens.
    pub may_be_total: &'a dyn Fn(&str, Unit, u128) -> bool,
}

/// The origin of a total: a totals row, or `--expect-total`.
#[derive(Clone, Copy)]
pub(crate) enum TotalSource {
    File,
    User,
}

/// The place of a sum in [`Totals::by_unit`].
struct SumKey {
    unit: Unit,
    scope: usize,
}

impl Totals {
    pub(crate) fn new<K: ColumnKind>(layout: &Layout<K>, options: &TableOptions) -> Self {
        Self {
            by_unit: BTreeMap::new(),
            foreign_by_unit: BTreeMap::new(),
            has_totals_row: false,
            summing_row: None,
            confirmed_total: None,
            has_worded_names: false,
            last_line: 1,
            accounts_per_row: layout.accounts_per_row(),
            needs_homes: layout.accounts_per_row() > 1 && options.payments_home.is_none(),
            nodes: options.nodes.clone(),
            control: options.control.clone(),
            lacks_amounts: options.lacks_amounts,
            compares: !options.only_finds_marks,
        }
    }

    /// Adds a row of data. `text` is the name of its account as it is written, or the whole row of a payment.
    pub(crate) fn add(&mut self, line: u64, text: &str, unit: Unit, amount: Amount) {
        self.add_signed(line, text, unit, amount.units().into());
    }

    /// Like [`Self::add`], for a balance that may be empty, negative or in another currency.
    pub(crate) fn add_balance(&mut self, line: u64, name: &str, unit: Unit, balance: StatedBalance) {
        let amount = match balance {
            StatedBalance::Funds(amount) => i128::from(amount.units()),
            StatedBalance::Debt(amount) => -i128::from(amount.units()),
            StatedBalance::Empty | StatedBalance::Foreign(None) => 0,
            StatedBalance::Foreign(Some((other, amount))) => {
                self.foreign_by_unit.entry(other.name().to_owned()).or_insert((other, 0)).1 += amount;
                0
            }
        };
        self.add_signed(line, name, unit, amount);
    }

    /// Changes the sum of the whole file, because a whole column has shown that an amount means something else.
    pub(crate) fn correct(&mut self, unit: Unit, change: i128) {
        if let Some((_, [.., all])) = self.by_unit.get_mut(unit.name()) {
            all.amount += change;
        }
    }

    fn add_signed(&mut self, line: u64, text: &str, unit: Unit, amount: i128) {
        let is_account = self.accounts_per_row == 1;
        self.has_worded_names |= is_account && !self.is_code(text);
        self.last_line = line;

        let (_, sums) = match self.by_unit.get_mut(unit.name()) {
            Some(entry) => entry,
            None => self.by_unit.entry(unit.name().to_owned()).or_insert((unit, Default::default())),
        };
        for sum in sums {
            sum.rows += 1;
            sum.amount += amount;
            if sum.uncovered.is_none() && !(is_account && is_confirmed(text)) {
                sum.uncovered = Some(DoubtfulRow { line, text: excerpt(text) });
            }
        }
    }

    /// Begins the rows below a header.
    pub(crate) fn next_table(&mut self) {
        for (_, sums) in self.by_unit.values_mut() {
            sums[..2].fill(Sum::default());
        }
    }

    /// Returns true for a totals row, and adds it to `skipped`.
    ///
    /// # Errors
    /// The row looks like a totals row, but has another amount.
    pub(crate) fn skip<K: ColumnKind>(
        &mut self,
        row: &TotalsCandidate<'_, K>,
        skipped: &mut SkippedRows,
    ) -> Result<bool, String> {
        let Some((cells, amount_at, accounts_at)) = self.split(row) else { return Ok(false) };
        let text = |at: usize| cells.get(at).map_or("", |cell| &cell.text);
        let accounts: Vec<_> = accounts_at.into_iter().map(text).collect();
        let readings = |unit| row.amounts.readings(unit, text(amount_at).trim_start_matches(['\'', '+']));

        let has_label = accounts.iter().all(|name| self.is_no_account(name))
            && cells.iter().any(|cell| SumLabel::is_bare(&cell.text));
        let has_formula = match row.sheet.sum_formula(row.line, amount_at) {
            Some(Formula::NamedSum) => self.find_sum(readings).is_some(),
            formula => formula.is_some(),
        };
        if matches!(accounts[..], [name] if is_confirmed(name)) {
            return Ok(false);
        }

        let is_named_like_data = || !accounts.is_empty() && accounts.iter().all(|name| self.may_be_account(name));
        let is_certain = (has_label || has_formula) && !is_named_like_data();
        if !is_certain
            && self.control.has_total()
            && let Some(key) = self.find_sum(readings)
            && self.is_complete(row.amounts)
            && self.is_doubtful(&cells, &accounts, has_formula, &key, row.may_be_total)
        {
            self.confirmed_total = Some(DoubtfulRow { line: row.line, text: excerpt(row.text) });
            self.cover(&key);
            skipped.add_total(row.line, row.text);
            return Ok(true);
        }

        if !is_certain {
            if has_label || has_formula {
                self.summing_row.get_or_insert_with(|| DoubtfulRow { line: row.line, text: excerpt(row.text) });
            }
            return Ok(false);
        }

        if let Some(key) = self.find_sum(readings) {
            self.cover(&key);
            skipped.add_total(row.line, row.text);
            return Ok(true);
        }

        row.sheet.check_no_placeholder(row.line, amount_at)?;
        let readable = self.by_unit.values().rfind(|(unit, _)| readings(*unit).next().is_some());
        let Some((unit, sums)) = readable else { return Ok(false) };
        Err(format!(
            "{:?} looks like a totals row, but the sum of the rows above is {}; correct the amounts, or delete the row",
            excerpt(row.text),
            sum_text(*unit, sums.iter().find(|sum| sum.rows > 0).map_or(0, |sum| sum.amount))
        ))
    }

    /// Returns the origin of a total that includes each row, provided that [`Self::end`] finds no mistake.
    pub(crate) fn source(&self) -> Option<TotalSource> {
        if self.control.has_total() {
            Some(TotalSource::User)
        } else {
            self.has_totals_row.then_some(TotalSource::File)
        }
    }

    /// Returns the line of the first row that needs confirmation, or else of a mismatch with the control totals, and
    /// advice.
    pub(crate) fn end(&self, amounts: &Amounts) -> Option<(u64, String)> {
        if self.lacks_amounts && self.control.has_total() {
            return Some((1, "the rows have no amounts, so use --expect-rows instead of --expect-total".to_owned()));
        }

        if let Some(DoubtfulRow { line, text }) = self.confirmed_total.as_ref().filter(|row| row.line < self.last_line)
        {
            let what = format!(
                "the rows above {text:?} add up to --expect-total, but more rows follow it. Delete it if it is a total, \
                 and compare the file with its source"
            );
            return Some((*line, what));
        }

        match (self.doubt(), self.check_control(amounts)) {
            (Some((line, doubt)), Err(mismatch)) => Some((line, format!("{doubt}. With this row, {mismatch}"))),
            (None, Err(mismatch)) => Some((self.last_line, mismatch)),
            (Some((line, doubt)), Ok(())) if !self.control.has_total() => {
                Some((line, format!("{doubt}. {CONFIRMATION_ADVICE}")))
            }
            (_, Ok(())) => None,
        }
    }

    /// Compares the rows so far with the control totals.
    fn check_control(&self, amounts: &Amounts) -> Result<(), String> {
        let rows = self.by_unit.values().map(|(_, [.., all])| all.rows).sum();
        let sums: Vec<_> = self.by_unit.values().map(|(unit, [.., all])| (*unit, all.amount)).collect();
        let foreign: Vec<_> = self.foreign_by_unit.values().copied().collect();
        self.control.check(rows, &sums, &foreign, amounts)
    }

    /// Returns true if the control totals leave no room for another row.
    fn is_complete(&self, amounts: &Amounts) -> bool {
        self.compares && self.confirmed_total.is_none() && self.check_control(amounts).is_ok()
    }

    /// Returns true if a row whose amount equals a sum may be a total, and is not simply one more card or payment.
    fn is_doubtful(
        &self,
        cells: &[Cell<'_>],
        accounts: &[&str],
        has_formula: bool,
        key: &SumKey,
        may_be_total: &dyn Fn(&str, Unit, u128) -> bool,
    ) -> bool {
        let Some(sum) = self.by_unit.get(key.unit.name()).map(|(_, sums)| &sums[key.scope]) else { return false };
        let first = cells.iter().map(|cell| &*cell.text).find(|text| !text.is_empty());
        let has_sum_word = accounts.iter().copied().chain(first).any(|name| SumLabel::of(name).has_sum_word());
        let stands_out = |name: &&str| {
            self.is_no_account(name) || !self.is_code(name) || may_be_total(name, key.unit, sum.amount.unsigned_abs())
        };

        // The control totals would fit both readings of a row of 0.
        sum.amount > 0 && (has_formula || has_sum_word || sum.rows > 1 && accounts.iter().all(stands_out))
    }

    /// Returns the line of a row that needs confirmation, and the reason.
    fn doubt(&self) -> Option<(u64, String)> {
        if let Some(DoubtfulRow { line, text }) = &self.summing_row {
            return Some((*line, format!("{text:?} has a formula over the rows above it, so it may be a total")));
        }
        if !self.has_totals_row {
            return None;
        }

        let uncovered = self.by_unit.values().filter_map(|(_, [.., all])| all.uncovered.as_ref());
        let DoubtfulRow { line, text } = uncovered.min_by_key(|row| row.line)?;
        Some((*line, format!("{text:?} is not included in the total of the file")))
    }

    /// Returns the cells of a row, the position of its amount, and those of its accounts.
    fn split<'a, K: ColumnKind>(&self, row: &TotalsCandidate<'a, K>) -> Option<(Vec<Cell<'a>>, usize, Vec<usize>)> {
        if row.text.starts_with('#') {
            return None;
        }
        if let Some(header) = row.header {
            let accounts = header.account_positions().collect();
            return Some((header.split_as_texts(row.text)?, header.amount_position()?, accounts));
        }

        let cells = cells(row.text, Separator::of(row.text), |_| false).ok()?;
        let first = cells.iter().position(|cell| !cell.text.is_empty())?;
        let last = cells.iter().rposition(|cell| !cell.text.is_empty())?;
        Some((cells, last, (first..last).take(self.accounts_per_row).collect()))
    }

    /// Returns the widest sum that equals a reading of an amount.
    fn find_sum<I: Iterator<Item = Amount>>(&self, readings: impl Fn(Unit) -> I) -> Option<SumKey> {
        self.by_unit.values().find_map(|(unit, sums)| {
            let is_total =
                |sum: &Sum| readings(*unit).any(|total| !self.compares || i128::from(total.units()) == sum.amount);
            Some(SumKey { unit: *unit, scope: sums.iter().rposition(|sum| sum.rows > 0 && is_total(sum))? })
        })
    }

    /// Records that a totals row covers the rows of a sum.
    fn cover(&mut self, SumKey { unit, scope }: &SumKey) {
        self.has_totals_row = true;
        let Some((_, sums)) = self.by_unit.get_mut(unit.name()) else { return };

        // A report may break its total down again, for example by branch. That repeats the money above it.
        let is_breakdown = self.has_worded_names && *scope == 0 && 2 * sums[0].amount == sums[1].amount;
        if !is_breakdown && let Some(first) = sums[*scope].uncovered.as_ref().map(|row| row.line) {
            for sum in sums.iter_mut() {
                sum.uncovered.take_if(|row| row.line >= first);
            }
        }
        sums[0] = Sum::default();
    }

    /// Returns true for the texts that a totals row has below the accounts: nothing, its label, or the number of rows.
    fn is_no_account(&self, name: &str) -> bool {
        let is_count = |count: u64| self.by_unit.values().flat_map(|(_, sums)| sums).any(|sum| sum.rows == count);
        !names_account(name, &self.nodes)
            && (name.is_empty() || name.parse().is_ok_and(is_count) || SumLabel::is_bare(name))
    }

    /// Returns true if the name beside the formula of a sum could be an account of this table.
    fn may_be_account(&self, name: &str) -> bool {
        if names_account(name, &self.nodes) {
            return true;
        }
        if self.needs_homes || self.is_no_account(name) || name.ends_with(':') {
            return false;
        }
        match SumLabel::of(name) {
            SumLabel::Certain | SumLabel::Likely => false,
            SumLabel::Possible => self.has_worded_names || name.contains(['-', '_']),
            SumLabel::None | SumLabel::Denied => self.has_worded_names || self.is_code(name),
        }
    }

    /// Returns true for a name such as `1001`, `gift-anna` or `anna@A`.
    fn is_code(&self, name: &str) -> bool {
        name.contains(|c: char| c.is_ascii_digit() || matches!(c, '-' | '_')) || names_account(name, &self.nodes)
    }
}

/// Returns true if an apostrophe says that a name is an account. Before a number, it only marks the cell as text.
fn is_confirmed(name: &str) -> bool {
    name.strip_prefix('\'').is_some_and(|name| name.starts_with(char::is_alphabetic))
}
