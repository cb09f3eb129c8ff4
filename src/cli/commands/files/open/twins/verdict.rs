//! Decides from the amounts of the twins whether a table repeats an earlier import.
//!
//! Twins are judged in *groups* that one import could have made: those with the same home, prefix and kind of name. So
//! the cards of other shops neither hide a repeat nor add up to one.

use std::collections::{BTreeMap, BTreeSet};

use super::names::{NameKind, Prefixes, Twin};
use crate::input::account_sheet::is_bare_number;
use crate::types::{AccountId, Amount};

/// The least number of names without a digit that prove a repeat. Fewer may be the usual accounts of a site.
const WORDS_MIN: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Unrelated,
    /// A repeat cannot be told from a valid new file.
    Doubtful,
    Repeat,
}

/// The gravest verdict about a table.
pub(super) struct Finding<'a> {
    pub(super) verdict: Verdict,
    /// A twin that shows the verdict.
    pub(super) first: &'a Twin,
    /// Number of rows with such a twin.
    pub(super) rows: usize,
}

#[derive(Clone, Copy)]
pub(super) struct TableTraits {
    /// Number of rows with a balance whose accounts do not exist yet.
    pub(super) new_rows: usize,
    /// True if the names are ids such as `aB3`.
    pub(super) is_case_sensitive: bool,
}

/// Returns `None` if the twins are unrelated to their rows. `is_new` returns true if a row's account does not exist.
pub(super) fn judge(twins: &[Twin], table: TableTraits, is_new: impl Fn(AccountId) -> bool) -> Option<Finding<'_>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for twin in twins.iter().filter(|twin| twin.load.is_some()) {
        let home = (!twin.has_same_home()).then(|| twin.account.home());
        let is_own_series = twin.prefixes == Prefixes::Equivalent && !twin.has_other_prefix;
        let series = if is_own_series { "" } else { &twin.prefix };
        groups.entry((home, twin.prefixes, series, twin.kind)).or_default().push(twin);
    }

    let mut judged: Vec<_> = twins.iter().map(|twin| (judge_alone(twin, table, is_new(twin.card)), twin)).collect();
    let are_numbers_shared = are_numbers_shared(twins);
    for group in groups.values() {
        let verdict = judge_group(group, table, are_numbers_shared);
        let evidence = group.iter().filter(|twin| verdict != Verdict::Repeat || has_same_amount(twin));
        judged.extend(evidence.map(|twin| (verdict, *twin)));
    }

    let verdict = judged.iter().map(|(verdict, _)| *verdict).max().filter(|verdict| *verdict != Verdict::Unrelated)?;
    judged.retain(|(own, _)| *own == verdict);
    let cards: BTreeSet<_> = judged.iter().map(|(_, twin)| twin.card).collect();
    Some(Finding { verdict, first: judged.first()?.1, rows: cards.len() })
}

/// Judges the loaded twins of the names in an unread column. Returns `None` unless most got their row's amount.
///
/// Such a column may name other accounts of the same customers, so only a code or varying amounts prove a repeat.
pub(super) fn judge_column(twins: &[Twin]) -> Option<Finding<'_>> {
    let group: Vec<_> = twins.iter().collect();
    let first = twins.iter().find(|twin| has_same_amount(twin))?;
    let rows = twins.iter().filter(|twin| has_same_amount(twin)).count();

    let is_repeat = first.kind == NameKind::Code || exceeds_chance(&group, rows);
    let verdict = if is_repeat { Verdict::Repeat } else { Verdict::Doubtful };
    (2 * rows > twins.len()).then_some(Finding { verdict, first, rows })
}

/// Returns what a twin shows without the other rows.
fn judge_alone(twin: &Twin, table: TableTraits, is_row_new: bool) -> Verdict {
    // A new account would take the money that is meant for a blank card. Short names meet by chance if they are
    // ids such as `aB3`, or the numbers of two series.
    let is_chance = twin.kind == NameKind::Short && (table.is_case_sensitive || twin.has_other_prefix);
    let may_be_blank_card = twin.load.is_none() && is_row_new && !is_chance;

    // Two prefixes may belong to two series with the same numbers, so only their whole group can show a repeat.
    if is_same_card(twin) && !twin.has_other_prefix {
        Verdict::Repeat
    } else if (has_other_money(twin) || may_be_blank_card) && twin.is_close() {
        Verdict::Doubtful
    } else {
        Verdict::Unrelated
    }
}

/// Returns true if a twin has got its row's balance at the same site, under a name that differs only by a prefix.
fn is_same_card(twin: &Twin) -> bool {
    let has_got_balance = match twin.prefixes {
        Prefixes::Equivalent => twin.load.is_some() || (has_other_money(twin) && twin.lacks_given_prefix),
        // Another series may have the same numbers, so an unknown prefix also needs the same amount.
        Prefixes::Added => has_same_amount(twin) && is_bare_number(&twin.account.name()[twin.prefix.len()..]),
        Prefixes::Different | Prefixes::Unknown => false,
    };
    has_got_balance && twin.has_same_home() && twin.has_same_number
}

/// Returns true if a twin has money but no load, as an account of the genesis or a card that a till has sold does.
fn has_other_money(twin: &Twin) -> bool {
    twin.load.is_none() && twin.money > Amount::ZERO
}

fn judge_group(group: &[&Twin], table: TableTraits, are_numbers_shared: bool) -> Verdict {
    let first = group[0];
    let matches = group.iter().filter(|twin| has_same_amount(twin)).count();
    if 2 * matches <= group.len() {
        // The balances may have changed since the first export.
        let is_suspect = first.is_close()
            || (first.kind == NameKind::Code && first.prefixes != Prefixes::Unknown)
            || (first.prefixes == Prefixes::Added && first.has_same_home());
        return if is_suspect { Verdict::Doubtful } else { Verdict::Unrelated };
    }

    if group.iter().any(|twin| is_same_card(twin)) {
        return Verdict::Repeat;
    }

    // Among many shops, one may match most amounts by chance.
    let is_coincidence = !exceeds_chance(group, matches) || (are_numbers_shared && matches < group.len());
    let is_same_import = first.is_close() || (!is_coincidence && first.prefixes != Prefixes::Unknown);

    let are_enough = match first.kind {
        NameKind::Code => true,
        // A few of many ids such as `aB3` differ from earlier ones only by their case.
        NameKind::Short => !table.is_case_sensitive || 4 * matches > table.new_rows,
        NameKind::Word => matches >= WORDS_MIN && 2 * matches > table.new_rows,
    };
    if is_same_import && are_enough { Verdict::Repeat } else { Verdict::Doubtful }
}

fn has_same_amount(twin: &Twin) -> bool {
    twin.load == Some(twin.balance)
}

/// Returns true if the number of matching amounts is nearer to all rows than to the number that shuffled rows would
/// have. If all cards have one face value, matches prove nothing, and if all amounts differ, a majority is enough.
fn exceeds_chance(group: &[&Twin], matches: usize) -> bool {
    let mut count_by_load = BTreeMap::new();
    for twin in group {
        *count_by_load.entry(twin.load).or_insert(0_u128) += 1;
    }

    // Shuffled rows would have `equal_pairs / rows` matches on average.
    let equal_pairs: u128 = group.iter().filter_map(|twin| count_by_load.get(&Some(twin.balance))).sum();
    let rows = group.len() as u128;
    2 * matches as u128 * rows > rows * rows + equal_pairs
}

/// Returns true if a row has loaded twins at several homes, which shows that each shop numbers its own cards.
fn are_numbers_shared(twins: &[Twin]) -> bool {
    let mut home_by_card = BTreeMap::<AccountId, _>::new();
    let mut loaded = twins.iter().filter(|twin| twin.load.is_some());
    loaded.any(|twin| *home_by_card.entry(twin.card).or_insert(twin.account.home()) != twin.account.home())
}
