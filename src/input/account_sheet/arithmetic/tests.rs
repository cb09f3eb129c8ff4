//! Reads generated exports with and without a total, none of whose labels has a word for a sum.

use std::fmt::Write as _;

use crate::input::account_sheet::{AccountSheet, TableError};
use crate::types::entropy::Entropy;

const SEEDS: u64 = 100;
const LABELS: [&str; 6] = ["Outstanding", "Liability at 31.12.2026", "BALANCE", "FY2026Q4", "9999999", "Jumla"];

type Rows = Vec<(String, u64)>;

#[derive(Clone, Copy, Debug)]
enum TotalPlace {
    Last,
    AboveCount,
    BelowCount,
    Twice,
    Top,
    Sorted,
    Stale,
    Subtotals,
}

fn pick<T: Copy>(entropy: &mut Entropy, values: &[T]) -> T {
    values[entropy.below(values.len() as u64) as usize]
}

/// Returns the cards of an export. Unless they `are_used`, all have one of the usual face values.
fn cards(entropy: &mut Entropy, are_used: bool) -> Rows {
    let style = entropy.below(4);
    let count = pick(entropy, &[3, 4, 6, 9, 12, 20, 40, 100]);
    let card = |number: u64| {
        let name = match style {
            0 => (6_004_701 + number).to_string(),
            1 => format!("gift-{number}"),
            2 => format!("K{:07X}", entropy.below(1 << 28)),
            _ => (0..5 + entropy.below(4))
                .fold("Z".to_owned(), |name, _| name + pick(entropy, &["an", "el", "ri", "mo", "tu", "ka"])),
        };
        let face_value = pick(entropy, &[1_000, 2_000, 2_500, 2_500, 5_000, 10_000]);
        let rest = entropy.below(face_value);
        (name, if are_used { pick(entropy, &[0, face_value, rest, rest, rest]) } else { face_value })
    };

    let mut cards: Rows = (0..count).map(card).collect();
    cards.sort();
    cards.dedup_by(|one, other| one.0 == other.0);
    if entropy.below(4) == 0 {
        cards.sort_by_key(|(_, balance)| *balance);
    }
    cards
}

fn with_total(cards: &[(String, u64)], label: &str, place: TotalPlace) -> Rows {
    let sum = |label: &str, rows: &[(String, u64)]| [(label.to_owned(), rows.iter().map(|row| row.1).sum::<u64>())];
    let total = sum(label, cards);
    let count = [("Number of cards".to_owned(), cards.len() as u64)];
    let (first, second) = cards.split_at(cards.len() / 2);
    match place {
        TotalPlace::Last => [cards, &total].concat(),
        TotalPlace::AboveCount => [cards, &total, &count].concat(),
        TotalPlace::BelowCount => [cards, &count, &total].concat(),
        TotalPlace::Twice => [cards, &total, &sum("Per general ledger", cards)].concat(),
        TotalPlace::Top => [&total[..], cards].concat(),
        TotalPlace::Sorted => [first, &total, second].concat(),
        TotalPlace::Stale => [cards, &sum(label, &cards[..cards.len() - 1])].concat(),
        TotalPlace::Subtotals => [first, &sum("North", first), second, &sum("South", second), &total].concat(),
    }
}

/// Reads rows whose names are preceded by `mark`.
fn read(rows: &[(String, u64)], mark: &str) -> Result<AccountSheet, TableError> {
    let mut file = "card,balance\n".to_owned();
    for (name, amount) in rows {
        writeln!(file, "{mark}{name},{amount}").unwrap();
    }
    AccountSheet::read(file.as_bytes(), &["A".parse().unwrap()].into(), None)
}

#[test]
fn a_total_of_many_cards_is_questioned_under_any_name_and_in_any_place() {
    use TotalPlace::{AboveCount, BelowCount, Last, Sorted, Stale, Subtotals, Top, Twice};
    for place in [Last, AboveCount, BelowCount, Twice, Top, Sorted, Stale, Subtotals] {
        let (mut loaded, mut silently) = (0, 0);
        for seed in 0..SEEDS {
            let entropy = &mut Entropy::from_seed(seed);
            let are_used = seed % 3 > 0;
            let cards = cards(entropy, are_used);
            let rows = with_total(&cards, pick(entropy, &LABELS), place);
            let Ok(table) = read(&rows, "") else {
                assert_eq!(read(&rows, "'").unwrap().accounts().len(), rows.len(), "seed {seed}, {place:?}");
                continue;
            };

            let is_silent = table.warnings().next().is_none();
            let funded = cards.iter().filter(|(_, balance)| *balance > 0).count();
            assert!(funded < 10 || !(are_used || is_silent), "seed {seed}, {place:?}: {rows:?}");
            loaded += 1;
            silently += u64::from(is_silent);
        }
        println!("{place:?}: {loaded} of {SEEDS} totals load, {silently} of them without a warning");
    }
}

#[test]
fn hardly_any_valid_file_is_rejected() {
    let files = 8 * SEEDS;
    let (mut rejected, mut warned) = (0, 0);
    for seed in 0..files {
        match read(&cards(&mut Entropy::from_seed(seed), seed % 3 > 0), "") {
            Ok(table) => warned += u64::from(table.warnings().next().is_some()),
            Err(_) => rejected += 1,
        }
    }

    println!("of {files} valid files, {rejected} are rejected, and {warned} get a warning");
    assert!(rejected <= files / 200 && warned <= files / 20);
}
