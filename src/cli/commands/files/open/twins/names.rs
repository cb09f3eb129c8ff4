//! Finds the rows of a table of which an account is a twin.
//!
//! A name consists of a prefix and a *number*, which may also be a code or a customer's name. A prefix is *known* if
//! `--prefix` or the tills have it, or if it is empty. The first word of any name may also be an unknown prefix.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::groups::{Grouping, compare_groups, digit_breaks, has_small_numbers};
use crate::input::account_sheet::{AccountSheet, CODE_LENGTH_MIN, is_bare_number, number_after_word};
use crate::input::table::number_spelled_by;
use crate::types::{AccountId, AccountPattern, Amount, NodeId, Unit};

/// The accounts that every shop has.
const SHOP_ACCOUNTS: [&str; 3] = ["cash", "float", "sales"];

/// Number of cards whose other names are searched among the payments, even if the client cannot list them.
const CARDS_PROBED: usize = 8;

/// The least length of a number that follows a row's prefix without a separator, as in `GC1001`.
const DIGITS_MIN: usize = 4;

/// The greatest length of an unknown prefix that directly precedes the letters of a code.
const JOINED_PREFIX_MAX: usize = 6;

/// The least number of letters that count as a word if several rows share them.
const WORD_LETTERS_MIN: usize = 3;

const SEPARATORS: [char; 4] = ['-', '_', ':', '.'];

/// An account that may be the card of a row under another name.
#[derive(Clone, Debug)]
pub(super) struct Twin {
    /// The account of the row.
    pub(super) card: AccountId,
    /// The balance in the row, or else the total of its refill.
    pub(super) balance: Amount,
    pub(super) account: AccountId,
    /// The prefix of `account`.
    pub(super) prefix: String,
    pub(super) prefixes: Prefixes,
    pub(super) kind: NameKind,
    /// True if the two names differ only by their prefixes and homes, or by the padding and grouping of a number.
    pub(super) has_same_number: bool,
    /// True if the row has a bare number that has got its prefix from `--prefix`, and `account` has none.
    pub(super) lacks_given_prefix: bool,
    /// True if the row has the prefix of `--prefix`, and `account` has another one, as a second series of cards would.
    pub(super) has_other_prefix: bool,
    /// The money that `account` has now.
    pub(super) money: Amount,
    /// The amount with which an import has loaded `account`.
    pub(super) load: Option<Amount>,
}

/// The relation between the prefixes of a row and of its twin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prefixes {
    /// Both are known to name the same cards: `1001` and `card-1001`.
    Equivalent,
    /// The row has a bare number, and the twin has an unknown prefix, which an earlier `--prefix` may have added.
    Added,
    /// The file gives the row another prefix than the twin has, so they may belong to two series of cards.
    Different,
    /// Both are unknown: `meal-10001234` and `bonus-10001234`.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NameKind {
    /// A card code that is too long to occur twice by chance.
    Code,
    /// A short number or id, which several shops may use.
    Short,
    /// A name without a digit, such as that of a customer.
    Word,
}

impl Twin {
    pub(super) fn has_same_home(&self) -> bool {
        self.account.home() == self.card.home()
    }

    /// Returns true unless another shop or another series of cards could have the same name.
    pub(super) fn is_close(&self) -> bool {
        match self.prefixes {
            Prefixes::Equivalent => self.has_same_home() || self.kind == NameKind::Code,
            Prefixes::Added => self.kind == NameKind::Code,
            Prefixes::Different => self.kind == NameKind::Code && self.prefix.is_empty(),
            Prefixes::Unknown => false,
        }
    }
}

/// A way to split a name.
#[derive(Clone, Copy)]
struct Split<'a> {
    prefix: &'a str,
    number: &'a str,
    is_known: bool,
    /// The last known prefix before the number, as an index into [`CardIndex::prefixes`].
    series: Option<usize>,
}

/// A row with a balance, and a split of its name.
struct IndexedCard<'a> {
    account: AccountId,
    balance: Amount,
    split: Split<'a>,
}

type CardsByKey<'a> = BTreeMap<String, Vec<IndexedCard<'a>>>;

/// The rows that have a balance, by the [`key`] of their numbers.
pub(super) struct CardIndex<'a> {
    table: &'a AccountSheet,
    /// The known prefixes apart from the empty one, the longest first.
    prefixes: Vec<&'a str>,
    after_known_prefix: CardsByKey<'a>,
    after_first_word: CardsByKey<'a>,
    /// The letters that several numbers have in common, as `seat17` and `seat18` do.
    shared_letters: BTreeSet<String>,
}

impl<'a> CardIndex<'a> {
    /// Indexes the rows of a table that have an amount in `amounts`.
    pub(super) fn new(
        table: &'a AccountSheet,
        amounts: &'a [(AccountId, Amount)],
        patterns: &'a [AccountPattern],
    ) -> Self {
        let mut prefixes: Vec<_> = patterns.iter().filter_map(AccountPattern::prefix).collect();
        prefixes.push(&table.prefix);
        prefixes.retain(|prefix| prefix.contains(char::is_alphanumeric));
        prefixes.sort_by_key(|prefix| (Reverse(prefix.len()), *prefix));
        prefixes.dedup();
        let mut index = Self {
            table,
            prefixes,
            after_known_prefix: BTreeMap::new(),
            after_first_word: BTreeMap::new(),
            shared_letters: BTreeSet::new(),
        };

        for (account, balance) in amounts {
            if *balance == Amount::ZERO || account.is_short() || SHOP_ACCOUNTS.contains(&account.name()) {
                continue;
            }
            let card = |split| IndexedCard { account: *account, balance: *balance, split };
            let split = index.split(account.name());
            index.after_known_prefix.entry(key(split.number)).or_default().push(card(split));

            // The last digits of a random code, as in `abcdefg7`, are no number.
            let before_digit = split.before_digit(account.name()).filter(|split| split.number.len() >= DIGITS_MIN);
            if let Some(split) = split.after_separator(account.name()).or(before_digit) {
                index.after_first_word.entry(key(split.number)).or_default().push(card(split));
            }
        }

        let mut seen = BTreeSet::new();
        let words = index.after_known_prefix.keys().map(|key| letters(key));
        index.shared_letters =
            words.filter(|word| word.len() >= WORD_LETTERS_MIN && !seen.insert(word.clone())).collect();
        index
    }

    pub(super) fn is_empty(&self) -> bool {
        self.after_known_prefix.is_empty()
    }

    /// Returns an account with this much money as the twin of each row that it resembles.
    pub(super) fn twins(&self, account: AccountId, money: Amount) -> Vec<Twin> {
        if self.table.line_by_account.contains_key(&account) {
            return Vec::new();
        }

        let name = account.name();
        let known = self.split(name);
        let splits = [Some(known), known.after_separator(name), known.before_digit(name)].into_iter().flatten();
        let splits: Vec<_> = splits.chain(known.within_letters(name)).map(|split| (split, key(split.number))).collect();

        // A match with the whole number of a row comes first. Many series share their short numbers, as `xmas-1` and
        // `easter-1` do, so two unknown prefixes need a long one.
        let longer: Vec<_> = known.after_later_separators(name).map(|split| (split, key(split.number))).collect();
        let whole = splits.iter().chain(longer.iter().filter(|(_, key)| key.len() >= CODE_LENGTH_MIN));
        let whole = whole.filter_map(|(split, key)| Some((*split, self.after_known_prefix.get(key)?)));
        let distinctive = splits.iter().filter(|(split, key)| split.is_known || key.len() >= CODE_LENGTH_MIN);
        let partial = distinctive.filter_map(|(split, key)| Some((*split, self.after_first_word.get(key)?)));
        // An ending that several rows share, as in `ann-allowance`, is no number. Each account with that ending would
        // be a twin of each of those rows.
        let partial = partial.filter(|(split, cards)| split.is_known || cards.len() == 1);

        let mut by_card = BTreeMap::new();
        for (split, cards) in whole.chain(partial) {
            // A name that the table has at several homes is one that each site uses for itself.
            let is_per_site = cards.iter().any(|card| card.account.home() != cards[0].account.home());
            let twins = cards.iter().filter_map(|card| self.compare(card, account, split, money));
            for twin in twins.filter(|twin| !is_per_site || twin.has_same_home() || twin.kind == NameKind::Code) {
                by_card.entry(twin.card).or_insert(twin);
            }
        }
        by_card.into_values().collect()
    }

    /// Describes how an account relates to a row whose number has the same key.
    fn compare(&self, card: &IndexedCard<'_>, account: AccountId, split: Split<'_>, money: Amount) -> Option<Twin> {
        let own = card.split;
        let has_given_prefix = !self.table.prefix.is_empty() && card.account.name().starts_with(&self.table.prefix);
        let is_bare = own.is_known && (own.prefix.is_empty() || has_given_prefix);
        let lacks_prefix = is_bare || split.prefix.is_empty();

        let mut prefixes = match (own.is_known, split.is_known) {
            (true, true) if lacks_prefix || key(own.prefix) == key(split.prefix) => Prefixes::Equivalent,
            (true, false) if is_bare => Prefixes::Added,
            (false, false) => Prefixes::Unknown,
            _ => Prefixes::Different,
        };

        let kind = self.kind_of(card);
        match compare_groups(own.number, split.number, kind == NameKind::Code) {
            Grouping::Same => {}
            Grouping::Doubtful => prefixes = prefixes.max(Prefixes::Different),
            Grouping::Other => return None,
        }

        // A prefix may end with a number too: `shop11-0` is not `shop1-10`.
        let breaks_of_prefix =
            |account: AccountId, split: Split<'_>| digit_breaks(&account.name()[..=split.prefix.len()]);
        if kind != NameKind::Code
            && key(own.prefix) == key(split.prefix)
            && breaks_of_prefix(card.account, own) != breaks_of_prefix(account, split)
        {
            return None;
        }

        // The first word of `Anna-Berg` is no prefix.
        let is_number = is_bare_number(own.number);
        let is_word = !is_number && !has_digit(own.number) && own.number.len() < CODE_LENGTH_MIN;
        if (is_word && prefixes != Prefixes::Equivalent) || Unit::of(account) != Unit::of(card.account) {
            return None;
        }

        let has_same_value = number_spelled_by(own.number).is_some() && number_spelled_by(split.number).is_some();
        Some(Twin {
            card: card.account,
            balance: card.balance,
            account,
            prefix: split.prefix.to_owned(),
            prefixes,
            kind,
            has_same_number: own.number == split.number || (has_same_value && lacks_prefix),
            lacks_given_prefix: is_number && !self.table.prefix.is_empty() && split.prefix.is_empty(),
            has_other_prefix: has_given_prefix && !split.prefix.is_empty() && split.series != own.series,
            money,
            load: None,
        })
    }

    fn kind_of(&self, card: &IndexedCard<'_>) -> NameKind {
        let number = card.split.number;
        let has_card_prefix = self.prefixes.iter().any(|prefix| card.account.name().starts_with(prefix));

        // Neither a word, a date nor padding makes a counter unique: `voucher-17`, `row3-seat17`, `2027-01-04-17` and
        // `00000017` are short.
        let has_word = number.contains(char::is_lowercase) && self.shared_letters.contains(&letters(number));
        let code = match has_word {
            true => number.replace(|c: char| !c.is_ascii_digit(), ""),
            false => number_after_word(number).unwrap_or(number).to_owned(),
        };
        let is_long = key(&code).len() >= CODE_LENGTH_MIN && !has_small_numbers(number);

        match (has_digit(number) || has_card_prefix, is_long) {
            (true, true) => NameKind::Code,
            (true, false) => NameKind::Short,
            (false, _) => NameKind::Word,
        }
    }

    /// Splits off all known prefixes, however they are spelled. `--prefix card-` makes `card-CARD-7` of `CARD-7`.
    fn split<'n>(&self, name: &'n str) -> Split<'n> {
        let mut number = name;
        let mut series = None;
        while let Some((index, rest)) =
            self.prefixes.iter().enumerate().find_map(|(index, prefix)| Some((index, strip_loosely(number, prefix)?)))
        {
            number = rest;
            series = Some(index);
        }
        Split { prefix: &name[..name.len() - number.len()], number, is_known: true, series }
    }

    fn cards(&self) -> impl Iterator<Item = &IndexedCard<'a>> {
        self.after_known_prefix.values().flatten()
    }

    /// Returns the names of a few cards with each known prefix, at their own homes and at `other_homes`.
    pub(super) fn likely_twins(&self, other_homes: &[NodeId]) -> BTreeSet<AccountId> {
        let has_variants = |card: &&IndexedCard<'_>| is_bare_number(card.split.number) || !other_homes.is_empty();
        let mut names = BTreeSet::new();
        for card in self.cards().filter(has_variants).take(CARDS_PROBED) {
            for prefix in self.prefixes.iter().chain(&[""]) {
                let name = format!("{prefix}{}", card.split.number);
                let homes = other_homes.iter().copied().chain([card.account.home()]);
                names.extend(homes.filter_map(|home| AccountId::new(&name, home).ok()));
            }
        }

        names.retain(|account| !self.table.line_by_account.contains_key(account));
        names
    }

    /// Returns true if many rows have ids such as `aB3`, in which the case of each letter matters.
    pub(super) fn is_case_sensitive(&self) -> bool {
        let has_inner_capital = |card: &&IndexedCard<'_>| {
            let mut pairs = card.split.number.as_bytes().windows(2);
            pairs.any(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
        };
        10 * self.cards().filter(has_inner_capital).count() > self.cards().count()
    }

    /// Returns two rows of the table that have the same long code.
    pub(super) fn rows_with_same_code(&self) -> Option<[AccountId; 2]> {
        let have_same_code = |one: &IndexedCard<'_>, other: &IndexedCard<'_>| {
            self.kind_of(one) == NameKind::Code
                && Unit::of(one.account) == Unit::of(other.account)
                && compare_groups(one.split.number, other.split.number, true) == Grouping::Same
        };
        self.after_known_prefix.values().find_map(|cards| match &cards[..] {
            [one, other, ..] if have_same_code(one, other) => Some([one.account, other.account]),
            _ => None,
        })
    }
}

impl<'a> Split<'a> {
    /// Returns the split of `name` in which the prefix also has the first word of this number.
    fn after_separator(self, name: &'a str) -> Option<Self> {
        self.advance(name, self.number.find(['-', '_', ':'])? + 1)
    }

    /// Returns the splits of `name` in which the prefix has several words of this number, as `gift-card-` does.
    fn after_later_separators(self, name: &'a str) -> impl Iterator<Item = Self> {
        let separators = self.number.match_indices(['-', '_', ':']).skip(1);
        separators.filter_map(move |(position, _)| self.advance(name, position + 1))
    }

    /// Returns the split of `name` in which the prefix reaches up to the first digit of this number.
    fn before_digit(self, name: &'a str) -> Option<Self> {
        self.advance(name, self.number.find(|c: char| c.is_ascii_digit())?)
    }

    /// Returns the splits of `name` within the first letters of a long code, as `--prefix GC` gives it: `GCab3dx8k2`.
    fn within_letters(self, name: &'a str) -> Vec<Self> {
        let letters = self.number.bytes().take(JOINED_PREFIX_MAX).take_while(u8::is_ascii_alphabetic).count();
        let splits = (1..=letters).filter_map(|length| self.advance(name, length));
        let is_code = |number: &str| number.starts_with(char::is_alphabetic) && has_digit(number);
        splits.filter(|split| split.number.len() >= CODE_LENGTH_MIN && is_code(split.number)).collect()
    }

    fn advance(self, name: &'a str, length: usize) -> Option<Self> {
        let (prefix, number) = name.split_at(self.prefix.len() + length);
        let is_valid = self.number.starts_with(char::is_alphabetic) && !number.is_empty();
        is_valid.then_some(Self { prefix, number, is_known: false, series: None })
    }
}

/// Returns a text that is the same for a number in any letter case, with any separators and any padding.
fn key(number: &str) -> String {
    if let Some(value) = number_spelled_by(number) {
        return value.to_string();
    }
    let key = number.replace(SEPARATORS, "").to_ascii_lowercase();
    if key.contains(char::is_alphabetic) { key } else { key.trim_start_matches('0').to_owned() }
}

/// Returns the rest of a name that begins with a prefix in any letter case and with any separators.
fn strip_loosely<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    let mut rest = name;
    for wanted in prefix.chars().filter(char::is_ascii_alphanumeric) {
        rest = rest.strip_prefix(|c: char| c.eq_ignore_ascii_case(&wanted))?.trim_start_matches(SEPARATORS);
    }
    (!rest.is_empty()).then_some(rest)
}

fn letters(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphabetic).map(|c| c.to_ascii_lowercase()).collect()
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}
