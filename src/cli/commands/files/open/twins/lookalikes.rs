//! Suspects a table whose cards were loaded under names with other separators or leading zeros.
//!
//! A *lookalike* of a row is an account at the same home whose name either omits separators or changes leading zeros,
//! as in `G24001` for `G24-001`, or `gift-101` for `gift-000101`. Such names may also belong to a second series with
//! the same price list, so they never reject a table.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::groups::groups;
use super::{Card, SEARCHES_IN_FLIGHT, TwinSearch, cards};
use crate::cli::CommandFailure;
use crate::types::{AccountId, Amount, Unit};

/// The rows that have an amount, by the keys that they share with their lookalikes.
#[derive(Default)]
pub(super) struct LookalikeIndex {
    by_characters: BTreeMap<String, Vec<AccountId>>,
    by_unpadded_name: BTreeMap<String, Vec<AccountId>>,
    rows: usize,
}

/// A row whose amount a lookalike has got, or a new row whose lookalike is blank.
struct RepeatedRow {
    card: AccountId,
    lookalike: AccountId,
    /// The amount that the lookalike has got, which is 0 for a blank one.
    amount: Amount,
    /// True if the row's own account has got the amount too, so that this import would not pay it.
    is_loaded: bool,
}

impl LookalikeIndex {
    pub(super) fn new(amounts: &[(AccountId, Amount)]) -> Self {
        let mut index = Self::default();
        for (card, _) in amounts.iter().filter(|(_, amount)| *amount > Amount::ZERO) {
            index.by_characters.entry(characters(card.name())).or_default().push(*card);
            index.by_unpadded_name.entry(unpadded(card.name())).or_default().push(*card);
            index.rows += 1;
        }
        index
    }

    /// Returns the rows of which an account is a lookalike.
    pub(super) fn rows_like(&self, account: AccountId) -> BTreeSet<AccountId> {
        let name = account.name();
        let regrouped = self.by_characters.get(&characters(name)).into_iter().flatten();
        let regrouped = regrouped.filter(|card| are_separators_omitted(card.name(), name));
        let padded = self.by_unpadded_name.get(&unpadded(name)).into_iter().flatten();

        let is_comparable = |card: &AccountId| card.home() == account.home() && Unit::of(*card) == Unit::of(account);
        regrouped.chain(padded).copied().filter(is_comparable).collect()
    }

    fn is_majority(&self, rows: usize) -> bool {
        2 * rows > self.rows
    }
}

impl TwinSearch<'_> {
    /// Adds a doubt if lookalikes have got the amounts of most rows, unless all these amounts are equal, or if most
    /// rows would open a new account beside a blank lookalike.
    ///
    /// `rows_reported` is the number of rows in an earlier doubt about twins, which is not repeated.
    pub(super) async fn check_lookalikes(
        &self,
        found: &BTreeMap<AccountId, Amount>,
        rows_reported: usize,
    ) -> Result<(), CommandFailure> {
        let mut by_card: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for account in found.keys().filter(|account| !self.table.line_by_account.contains_key(account)) {
            for card in self.lookalikes.rows_like(*account) {
                by_card.entry(card).or_default().push(*account);
            }
        }
        if !self.lookalikes.is_majority(by_card.len()) || self.lookalikes.is_majority(rows_reported) {
            return Ok(());
        }

        let rows = cards(self.table).filter_map(|card| by_card.remove(&card.account).map(|accounts| (card, accounts)));
        let searches = iter(rows).map(|(card, accounts)| self.find_repeat(card, accounts, found));
        let repeated: Vec<_> = searches.buffered(SEARCHES_IN_FLIGHT).try_collect().await?;
        let (blank, repeated): (Vec<_>, Vec<_>) =
            repeated.into_iter().flatten().partition(|row| row.amount == Amount::ZERO);
        self.doubt_unreachable_site();

        if self.lookalikes.is_majority(blank.len()) {
            self.doubt(self.blank_card_doubt(blank[0].card, blank[0].lookalike, blank.len()));
        }

        let amounts: BTreeSet<_> = repeated.iter().map(|row| row.amount).collect();
        let mut unloaded = repeated.iter().filter(|row| !row.is_loaded);
        if self.lookalikes.is_majority(repeated.len())
            && amounts.len() > 1
            && let Some(first) = unloaded.next()
        {
            let state = format!("has already got {}", Unit::of(first.card).show(first.amount));
            self.doubt(self.same_card_doubt(first.card, first.lookalike, &state, 1 + unloaded.count()));
        }
        Ok(())
    }

    /// Searches the lookalikes of a row for one that has got the row's amount, or else for a blank one.
    async fn find_repeat(
        &self,
        card: Card<'_>,
        lookalikes: Vec<AccountId>,
        found: &BTreeMap<AccountId, Amount>,
    ) -> Result<Option<RepeatedRow>, CommandFailure> {
        let amount = self.opener.amount_to_compare(&card);
        let mut blank = None;
        for lookalike in lookalikes {
            let money = found[&lookalike];
            let received = match card.balance {
                Amount::ZERO => self.refill_of(lookalike).await,
                // An account without a load may have got its money from the genesis, or from `paxbank run`.
                _ => self.load_of(lookalike, money, false).await?.or(Some(money)),
            };
            if received.unwrap_or(money) == Amount::ZERO && !found.contains_key(&card.account) {
                blank = Some(RepeatedRow { card: card.account, lookalike, amount: Amount::ZERO, is_loaded: false });
            }
            if received != Some(amount) {
                continue;
            }

            let is_loaded = match card.balance {
                Amount::ZERO => found.contains_key(&card.account),
                _ => self.opener.is_loaded(&card).await.map_err(|failure| self.guard.unchecked(failure))?,
            };
            return Ok(Some(RepeatedRow { card: card.account, lookalike, amount, is_loaded }));
        }
        Ok(blank)
    }
}

/// Returns the letters and digits of a name, in lower case.
fn characters(name: &str) -> String {
    groups(name).collect::<String>().to_ascii_lowercase()
}

/// Returns true if one of two names with the same characters has all separators of the other, so that none has moved.
fn are_separators_omitted(one: &str, other: &str) -> bool {
    let one = group_ends(one);
    let other = group_ends(other);
    one.is_subset(&other) || other.is_subset(&one)
}

/// Returns the number of letters and digits up to the end of each group.
fn group_ends(name: &str) -> BTreeSet<usize> {
    let mut end = 0;
    let mut ends = BTreeSet::new();
    for group in groups(name) {
        end += group.len();
        ends.insert(end);
    }
    ends
}

/// Returns the groups of a name in lower case, without the zeros that lead a group or a number after a letter.
fn unpadded(name: &str) -> String {
    let mut text = String::new();
    for group in groups(name) {
        let mut rest = group.chars().peekable();
        while let Some(character) = rest.next() {
            let is_padding = character == '0'
                && match text.chars().next_back() {
                    None | Some('-') => rest.peek().is_some(),
                    Some(before) => before.is_ascii_alphabetic() && rest.peek().is_some_and(char::is_ascii_digit),
                };
            if !is_padding {
                text.push(character.to_ascii_lowercase());
            }
        }
        text.push('-');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_lookalikes(row: &str, account: &str) -> bool {
        let index = LookalikeIndex::new(&[(row.parse().unwrap(), Amount::new(1))]);
        !index.rows_like(account.parse().unwrap()).is_empty()
    }

    #[test]
    fn a_lookalike_omits_separators_or_changes_leading_zeros_but_not_both() {
        for (one, other, expected) in [
            ("card-2027-1001@A", "card-20271001@A", true),
            ("G24-001@A", "g24001@A", true),
            ("u_1-2-3@A", "u-123@A", true),
            ("gift-101@A", "gift-000101@A", true),
            ("gift-0@A", "gift-000@A", true),
            ("v-01-2@A", "v-1-02@A", true),
            ("GC101@A", "GC00101@A", true),
            ("gift-AB12@A", "gift-00AB12@A", true),
            ("G24-001@A", "G24001@B", false),
            ("G24-001@A", "G241@A", false),
            ("gift-101@A", "gift0101@A", false),
            ("u1-10@A", "u11-0@A", false),
            ("u-110@A", "u1-10@A", false),
            ("v-2027-01-11@A", "v-2027-11-01@A", false),
            ("gift-101@A", "gift-1001@A", false),
            ("gift-1@A", "gift-10@A", false),
            ("a0b@A", "ab@A", false),
        ] {
            assert_eq!(are_lookalikes(one, other), expected, "{one} after {other}");
            assert_eq!(are_lookalikes(other, one), expected, "{other} after {one}");
        }
    }
}
