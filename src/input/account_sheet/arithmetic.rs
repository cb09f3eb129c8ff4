//! Finds the rows that add up other rows, by their amounts. Names only break ties.
//!
//! A row *matches* if it equals the sum of a *run* of two or more other rows. Cards of 25, 25 and 50 match by chance,
//! so each match gets a score that says how unlikely it is. The rows are scanned downwards for footers and subtotals,
//! and upwards for totals on top, in linear time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The score from which a match is no coincidence. 17, 43, 12, 8, 80 scores 149, and 25, 25, 50 scores 4.
const CERTAIN_SCORE: f64 = 100.0;

/// Number of rows at the end of a scan that count as its footer.
const FOOTER_ROWS: usize = 4;

/// Number of recent matches that may have ended a section. The later ones may be coincidences within that section.
const SECTION_STARTS: usize = 3;

/// The least length of a run that is also compared with rows outside the footer that do not follow it directly.
const LONG_RUN: usize = 10;

/// A row with an amount above 0.
#[derive(Clone, Copy)]
pub(super) struct FundedRow<'a> {
    pub(super) line: u64,
    pub(super) name: &'a str,
    pub(super) amount: u128,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SumVerdict {
    /// The amount suggests a sum, but may be a coincidence.
    Unclear,
    Sum,
    /// The amount alone rules out a coincidence.
    ExactSum,
}

/// The place of the rows that a sum adds up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Summands {
    Above,
    Below,
    Around,
}

impl Summands {
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Above => "the rows above",
            Self::Below => "the rows below",
            Self::Around => "all other rows",
        }
    }
}

/// The rows that may be sums, by their lines.
#[derive(Default)]
pub(super) struct SumFindings(pub(super) BTreeMap<u64, (SumVerdict, Summands)>);

impl SumFindings {
    /// Records a verdict, unless its line has one that is at least as strong.
    pub(super) fn add(&mut self, line: u64, verdict: SumVerdict, summands: Summands) {
        if self.0.get(&line).is_none_or(|(known, _)| *known < verdict) {
            self.0.insert(line, (verdict, summands));
        }
    }

    /// Adds the verdicts about a column of amounts.
    pub(super) fn search(&mut self, mut rows: Vec<FundedRow<'_>>) {
        SumScan::new(&rows, Summands::Above).run(self);
        rows.reverse();
        SumScan::new(&rows, Summands::Below).run(self);
    }
}

/// A single pass over the rows.
struct SumScan<'a> {
    rows: &'a [FundedRow<'a>],
    /// The place in the file of the rows that this pass reads first.
    earlier: Summands,
    /// The sum of the rows before each position, and lastly that of all rows.
    sums: Vec<u128>,
    rows_by_magnitude: [usize; u128::BITS as usize],
}

impl<'a> SumScan<'a> {
    fn new(rows: &'a [FundedRow<'a>], earlier: Summands) -> Self {
        let mut scan = Self { rows, earlier, sums: vec![0], rows_by_magnitude: [0; u128::BITS as usize] };
        for (at, row) in rows.iter().enumerate() {
            scan.sums.push(scan.sums[at] + row.amount);
            scan.rows_by_magnitude[row.amount.ilog2() as usize] += 1;
        }
        scan
    }

    fn run(&self, findings: &mut SumFindings) {
        let mut section_starts = Vec::new();
        let mut largest = 0;
        for (at, row) in self.rows.iter().enumerate() {
            let runs = self.matching_runs(at, &section_starts, largest);
            if !runs.is_empty() {
                section_starts.push(at + 1);
            }
            for run in runs.into_iter().map(|run| &self.rows[run]) {
                if let Some(verdict) = self.judge_strong(row, run).or_else(|| self.judge_weak(at, run)) {
                    findings.add(row.line, verdict, self.earlier);
                }
            }

            if self.is_in_footer(at) && is_near_sum(row.amount, self.sums[at], largest) {
                findings.add(row.line, SumVerdict::Sum, self.earlier);
            }
            if let Some(verdict) = self.judge_among_its_rows(at) {
                findings.add(row.line, verdict, Summands::Around);
            }
            largest = largest.max(row.amount);
        }
    }

    fn is_in_footer(&self, at: usize) -> bool {
        at + FOOTER_ROWS >= self.rows.len()
    }

    /// Returns the runs that a row adds up. `largest` is the largest amount before that row.
    fn matching_runs(&self, at: usize, section_starts: &[usize], largest: u128) -> Vec<Range<usize>> {
        let amount = self.rows[at].amount;
        let starts = section_starts.iter().rev().take(SECTION_STARTS).chain([&0]);
        let sections = starts.map(|start| *start..at).filter(|run| run.len() >= 2);

        // A count may come between the cards and their sum, and a stale formula misses the last cards.
        let length_min = if self.is_in_footer(at) { 3 } else { LONG_RUN };
        let shortened = (1..FOOTER_ROWS).map(|gap| 0..at.saturating_sub(gap)).filter(|run| run.len() >= length_min);

        let is_match = |run: &Range<usize>| self.sums[run.end] - self.sums[run.start] == amount;
        let mut runs: Vec<_> = sections.chain(shortened).filter(is_match).collect();

        // The rows before a grand total have all money twice, because they include the subtotals.
        if self.is_in_footer(at) && at >= 5 && amount > largest && 2 * amount == self.sums[at] {
            runs.push(0..at);
        }
        runs
    }

    /// Returns the verdict about a match, if its score rules out a coincidence.
    fn judge_strong(&self, row: &FundedRow<'_>, run: &[FundedRow<'_>]) -> Option<SumVerdict> {
        let divisor = run.iter().map(|row| row.amount).reduce(greatest_common_divisor)?;
        let largest = run.iter().map(|row| row.amount).max()?;
        let rows_as_large: usize = self.rows_by_magnitude[row.amount.ilog2() as usize..].iter().sum();
        let times = |base: u128| row.amount as f64 / base as f64;
        if times(divisor) * times(largest) < CERTAIN_SCORE * rows_as_large as f64 {
            return None;
        }

        // Twenty cards of 25 and one of 500 may be deliberate.
        let is_denomination = matches!(significant_digits(row.amount), 1 | 2 | 25 | 5) && row.amount <= 100 * divisor;
        let may_be_card = is_denomination && kinds(run).contains(&NameKind::of(row.name));
        Some(if may_be_card { SumVerdict::Unclear } else { SumVerdict::ExactSum })
    }

    /// Returns the verdict about a match that may be a coincidence. It counts only at either end of the file.
    fn judge_weak(&self, at: usize, run: &[FundedRow<'_>]) -> Option<SumVerdict> {
        if self.earlier == Summands::Below {
            return (at + 1 == self.rows.len()).then_some(SumVerdict::Unclear);
        }
        if !self.is_in_footer(at) {
            return None;
        }

        let name = self.rows[at].name;
        let last_account = run.last()?;
        let accounts = &self.rows[..self.rows.partition_point(|row| row.line <= last_account.line)];
        let may_be_account = name.contains('@')
            || name.chars().take(3).eq(last_account.name.chars().take(3))
            || (!name.contains(' ') && accounts.iter().all(|row| row.name.len() == name.len()));
        let is_label = !may_be_account && kinds(&self.rows[at..]).is_disjoint(&kinds(accounts));
        Some(if is_label { SumVerdict::Sum } else { SumVerdict::Unclear })
    }

    /// Returns the verdict about a total that sorting has moved between the rows that it adds up.
    fn judge_among_its_rows(&self, at: usize) -> Option<SumVerdict> {
        let (before, [row, after @ ..]) = self.rows.split_at(at) else { return None };
        if before.is_empty() || after.is_empty() || 2 * row.amount != self.sums[self.rows.len()] {
            return None;
        }
        self.judge_strong(row, &[before, after].concat())
    }
}

/// Returns true for an amount within 2 % of a sum, unless it is round or not much larger than the other rows.
fn is_near_sum(amount: u128, sum: u128, largest: u128) -> bool {
    50 * amount.abs_diff(sum) <= sum && amount >= 5 * largest && significant_digits(amount) >= 100
}

/// Returns an amount above 0 without its trailing zeros.
fn significant_digits(amount: u128) -> u128 {
    if amount.is_multiple_of(10) { significant_digits(amount / 10) } else { amount }
}

fn greatest_common_divisor(a: u128, b: u128) -> u128 {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum NameKind {
    Words,
    Numbered { has_letters: bool, has_spaces: bool },
}

impl NameKind {
    fn of(written: &str) -> Self {
        let name = written.split('@').next().unwrap_or_default();
        if !name.contains(char::is_numeric) {
            return Self::Words;
        }
        Self::Numbered { has_letters: name.contains(char::is_alphabetic), has_spaces: name.contains(' ') }
    }
}

fn kinds(rows: &[FundedRow<'_>]) -> BTreeSet<NameKind> {
    rows.iter().map(|row| NameKind::of(row.name)).collect()
}

#[cfg(test)]
mod tests;
