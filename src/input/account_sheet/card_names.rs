//! Finds the names under which tills and scanners will look for the cards of a table with `--prefix`.
//!
//! The reader judges each row alone, and gives it the name that release 0.13.0 gave it. That name is wrong for a
//! lower-case code that resembles a word, and for a number in groups. The caller decides which rows get the better
//! name, because only the ledger shows whether the earlier one is in use.

use std::collections::{BTreeMap, BTreeSet};

use super::card_numbers::{CODE_LENGTH_MIN, code_length, has_lower_case_after_digit, number_after_word};
use super::{AccountSheet, TableError};
use crate::types::{AccountId, Unit};

/// Number of accounts that a warning lists.
const ACCOUNTS_SHOWN: usize = 5;

/// Another name for the account of a row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BetterName {
    pub(crate) former: AccountId,
    pub(crate) account: AccountId,
    /// False for a long word in a table without lower-case codes.
    pub(crate) is_card: bool,
}

impl AccountSheet {
    /// Returns the rows that may need another name, in the order of the table.
    pub(crate) fn better_names(&self) -> Vec<BetterName> {
        if self.prefix.is_empty() {
            return Vec::new();
        }

        let accounts = || self.accounts.iter().map(|(account, _)| *account).filter(|account| !account.is_short());
        let has_codes = accounts().any(|account| has_lower_case_after_digit(self.without_prefix(account.name())));

        let better_name = |former: AccountId| {
            let (number, is_card) = match self.digits_in_groups(former) {
                Some(digits) => (digits, true),
                None if self.may_be_code(former) => (former.name().to_owned(), has_codes),
                None => return None,
            };
            let account = AccountId::new(&format!("{}{number}", self.prefix), former.home()).ok()?;
            (Unit::of(account) == Unit::of(former)).then_some(BetterName { former, account, is_card })
        };
        accounts().filter_map(better_name).collect()
    }

    /// Returns the digits of a cell such as `6006 4912`.
    fn digits_in_groups(&self, account: AccountId) -> Option<String> {
        if !self.prefixed.contains(&account) {
            return None;
        }

        let renamed = self.renamed.get(&account)?;
        let digits: String = self.without_prefix(&renamed.name).split_whitespace().collect();
        let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
        (is_number && digits != self.without_prefix(account.name())).then_some(digits)
    }

    /// Returns true for a long name without the prefix, unless it is like `gift-1001` or has a further unit.
    fn may_be_code(&self, account: AccountId) -> bool {
        let name = account.name();
        !name.starts_with(&self.prefix)
            && code_length(name) >= CODE_LENGTH_MIN
            && number_after_word(name).is_none()
            && Unit::of(account) == Unit::current()
    }

    fn without_prefix<'a>(&self, name: &'a str) -> &'a str {
        name.strip_prefix(&self.prefix).unwrap_or(name)
    }

    /// Gives rows their better names.
    ///
    /// # Errors
    /// Two rows then have the same account.
    pub(crate) fn rename(&mut self, names: &[BetterName]) -> Result<(), TableError> {
        for name in names {
            self.move_entries(name)?;
        }

        let by_former: BTreeMap<_, _> = names.iter().map(|name| (name.former, name.account)).collect();
        let sums = self.suspected_sums.iter_mut().chain(&mut self.possible_sums).filter_map(|row| row.reading.as_mut());
        let accounts = (self.accounts.iter_mut().chain(sums).map(|(account, _)| account))
            .chain(self.schedules.iter_mut().map(|row| &mut row.account))
            .chain(self.respelled.iter_mut().map(|row| &mut row.account))
            .chain(self.doubtful.iter_mut().map(|(_, account)| account));
        for account in accounts {
            *account = by_former.get(account).copied().unwrap_or(*account);
        }

        // A number that a workbook shows in groups is now named after its stored value.
        self.respelled.retain(|row| row.former != row.account);
        Ok(())
    }

    /// Moves what the table keeps under the former name of a row.
    fn move_entries(&mut self, &BetterName { former, account, .. }: &BetterName) -> Result<(), TableError> {
        let Some(line) = self.line_by_account.remove(&former) else { return Ok(()) };
        if let Some(other) = self.line_by_account.insert(account, line) {
            let first = line.min(other);
            let what = format!("this row is the account {account}, as line {first} is; keep one of them");
            return Err(TableError { line: line.max(other), what });
        }

        if let Some(note) = self.notes.remove(&former) {
            self.notes.insert(account, note);
        }

        let is_number = self.prefixed.remove(&former);
        self.prefixed.insert(account);
        if let Some(mut renamed) = self.renamed.remove(&former) {
            renamed.account = account;
            // With and without its blanks, a number has one spelling, so it is not taken for two customers.
            renamed.name = if is_number { account.name().to_owned() } else { self.prefix.clone() + &renamed.name };
            self.renamed.insert(account, renamed);
        }
        Ok(())
    }

    /// Returns a warning if names without a digit have got the prefix, because they may be no cards.
    pub(super) fn prefixed_words_warning(&self) -> Option<String> {
        let is_word =
            |account: &&AccountId| !self.without_prefix(account.name()).contains(|c: char| c.is_ascii_digit());
        let words: BTreeSet<_> =
            self.prefixed.iter().filter(is_word).map(|account| (self.line_by_account[account], account)).collect();
        let shown: Vec<_> = words.iter().take(ACCOUNTS_SHOWN).map(|(_, account)| account.to_string()).collect();
        let more =
            if words.len() > shown.len() { format!(" and {} more", words.len() - shown.len()) } else { String::new() };

        (!shown.is_empty()).then(|| {
            format!(
                "these names have no digit, but get the prefix as card codes: {}{more}. Import any that are no cards \
                 from a file of their own, without --prefix",
                shown.join(", ")
            )
        })
    }

    /// Returns a warning if the name of a card has other characters than its cell.
    pub(super) fn scanner_warning(&self) -> Option<String> {
        let is_card = |name: &str| {
            let has_prefix = !self.prefix.is_empty() && name.starts_with(&self.prefix);
            has_prefix || !name.contains(char::is_alphabetic)
        };
        let renamed = self.renamed().into_iter();
        let mut cards = renamed.filter(|row| row.name != row.account.name() && is_card(row.account.name()));

        cards.next().map(|first| {
            format!(
                "line {}: a scanner will find a card such as {} only if its barcode has the same characters. If it \
                 does not, write the cards as their barcodes have them",
                first.line, first.account
            )
        })
    }
}
