//! Notices an unread column that changes what the balances mean, because it has their currencies or marks the debts.
//!
//! Such a column can have any title, so it is recognised by having nothing else in its cells.

use super::rows::RowBalance;
use super::words::{WordList, words_of};
use crate::types::currency::decimals_of;
use crate::types::{AccountId, Amount, Unit, UnitTable};

const DEBIT: WordList = WordList("dr d db deb debit s soll debe debito dare debet");
const CREDIT: WordList = WordList("cr c cred credit h haben haber credito avere");

/// The Italian mark of a credit. It counts only under a title such as `D/A`, because it is a common name of a class.
const AVERE: &str = "a";

/// The cells of a column so far, as long as they are all units or all marks of debit and credit.
#[derive(Debug)]
pub(super) struct QualifierColumn {
    has_only_units: bool,
    /// The unit of the first row that is not excluded, which stands in for that of a ledger without a unit.
    first_unit: Option<String>,
    /// The first row with money whose cell has another unit than its account.
    other_unit: Option<Finding>,
    /// True if a cell names the unit of its account, so that the column cannot be one of shops with codes such as MAD.
    has_own_unit: bool,
    has_only_marks: bool,
    /// True for a title such as `Dr/Cr`.
    names_both_sides: bool,
    has_credit: bool,
    /// The first row with money that is marked as a debit.
    debit: Option<Finding>,
    /// The dead and left-out rows that have a balance, with their cells. Such rows reject no file.
    excluded: Vec<(RowBalance, String)>,
}

#[derive(Debug)]
struct Finding {
    line: u64,
    account: AccountId,
    value: String,
}

impl QualifierColumn {
    pub(super) fn new(title: &str) -> Self {
        Self {
            has_only_units: true,
            first_unit: None,
            other_unit: None,
            has_own_unit: false,
            has_only_marks: true,
            names_both_sides: names_both_sides(title),
            has_credit: false,
            debit: None,
            excluded: Vec::new(),
        }
    }

    /// Adds a cell that is not empty.
    pub(super) fn add(&mut self, row: RowBalance, value: &str) {
        let RowBalance { line, account, balance, is_excluded } = row;
        let is_paid = balance > Amount::ZERO && !is_excluded;
        let finding = || is_paid.then(|| Finding { line, account, value: value.to_owned() });

        if self.has_only_units {
            if !is_excluded {
                self.first_unit.get_or_insert_with(|| value.to_owned());
            }
            let differs = self.is_other_unit(account, value);
            let is_own_unit = !differs && !Unit::of(account).is_none();

            self.has_own_unit |= is_own_unit;
            self.has_only_units = is_own_unit || is_unit(value);
            if differs && self.other_unit.is_none() {
                self.other_unit = finding();
            }
        }

        if self.has_only_marks {
            let mark = words_of(value).concat();
            if DEBIT.has(&mark) {
                self.debit = self.debit.take().or_else(finding);
            } else if CREDIT.has(&mark) || (self.names_both_sides && mark == AVERE) {
                self.has_credit = true;
            } else {
                self.has_only_marks = false;
            }
        }

        if is_excluded && balance > Amount::ZERO && (self.has_only_units || self.has_only_marks) {
            self.excluded.push((row, value.to_owned()));
        }
    }

    fn is_other_unit(&self, account: AccountId, value: &str) -> bool {
        let unit = Unit::of(account);
        let expected = if unit.is_none() { self.first_unit.as_deref().unwrap_or(value) } else { unit.name() };
        !value.eq_ignore_ascii_case(expected)
    }

    fn marks_debts(&self) -> bool {
        self.has_only_marks && (self.has_credit || self.names_both_sides)
    }

    /// Returns the dead and left-out rows whose balances are in another unit than their accounts.
    pub(super) fn excluded_in_other_units(&self) -> impl Iterator<Item = RowBalance> {
        // A filtered column of shops may have only codes such as MAD, but then the paid rows have those too.
        let has_units = self.has_only_units && self.other_unit.is_none();
        let rows = self.excluded.iter().filter(move |(row, value)| has_units && self.is_other_unit(row.account, value));
        rows.map(|(row, _)| *row)
    }

    /// Returns the dead and left-out rows whose balances are marked as debits.
    pub(super) fn excluded_debts(&self) -> impl Iterator<Item = RowBalance> {
        let rows = self.excluded.iter().filter(|(_, value)| self.marks_debts() && DEBIT.has(&words_of(value).concat()));
        rows.map(|(row, _)| *row)
    }

    /// Returns true if the column has currencies, even though `--only` names it.
    pub(super) fn is_certainly_of_units(&self) -> bool {
        self.has_only_units && self.has_own_unit
    }

    /// Returns the first line whose balance would be misread, and the reason with advice.
    pub(super) fn mistake(&self) -> Option<(u64, String)> {
        if self.has_only_units
            && let Some(Finding { line, account, value }) = &self.other_unit
        {
            let what = format!("{value:?} is not the unit of {account}. Delete the row, or convert its balance");
            return Some((*line, what));
        }

        let Finding { line, account, value } = self.debit.as_ref()?;
        let what = format!("{value:?} marks the balance of {account} as a debit. {DEBT_ADVICE}");
        self.marks_debts().then_some((*line, what))
    }
}

pub(super) const DEBT_ADVICE: &str = "An account cannot begin with a debt, so write 0 or delete the row. Either \
    forgives the debt, unless you collect it in another way";

/// Returns true for a unit of the ledger, and for a currency code. `Bob` and `all` are words.
fn is_unit(value: &str) -> bool {
    let has_one_case = !value.contains(char::is_lowercase) || (!value.contains(char::is_uppercase) && value != "all");
    (has_one_case && decimals_of(&value.to_ascii_uppercase()).is_some())
        || UnitTable::with_current(|units| units.iter().any(|unit| unit.name().eq_ignore_ascii_case(value)))
}

/// Returns true for titles such as `Dr/Cr`, `S/H-Kennzeichen` and `DRCR`.
fn names_both_sides(title: &str) -> bool {
    let words = words_of(title);
    let is_credit = |word: &str| CREDIT.has(word) || word == AVERE;
    let is_compound = |word: &String| {
        DEBIT.iter().filter_map(|debit| word.strip_prefix(debit).or(word.strip_suffix(debit))).any(is_credit)
    };
    (words.iter().any(|word| DEBIT.has(word)) && words.iter().any(|word| is_credit(word)))
        || words.iter().any(is_compound)
}
