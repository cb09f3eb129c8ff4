//! A seeded clerk imports a series of cards, and previews files with similar names. She gets a warning exactly if most
//! rows have their varying amounts under names that differ either by omitted separators or by leading zeros. No such
//! file is rejected, because it could be a second series with the same price list.

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use paxos_banking::entropy::Entropy;

use super::{CLERKS_AT_WORK, import, seeds};
use crate::common::bank::{Bank, Stores};

const SEEDS: u64 = 12;

/// The ways to write the card 345 of the batch 12.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// `u12-345`.
    Plain,
    /// `u12345`.
    Joined,
    /// `u12-00345`.
    Padded,
    /// `u1200345`.
    JoinedAndPadded,
    /// `u123-45`.
    Moved,
}

const FORMS: [Form; 5] = [Form::Plain, Form::Joined, Form::Padded, Form::JoinedAndPadded, Form::Moved];

/// The pairs of forms that only one kind of change separates.
const LOOKALIKES: [[Form; 2]; 4] = [
    [Form::Plain, Form::Joined],
    [Form::Plain, Form::Padded],
    [Form::Moved, Form::Joined],
    [Form::Padded, Form::JoinedAndPadded],
];

struct Series {
    /// The text before the counter's separator. Its word is the clerk's own, because all clerks share a bank.
    batch: String,
    separator: &'static str,
    zeros: &'static str,
    /// The counter and the amount of each card.
    cards: Vec<(u64, u64)>,
}

impl Series {
    fn new(seed: u64, entropy: &mut Entropy) -> Self {
        let word: String = format!("{seed:03}").bytes().map(|digit| char::from(digit - b'0' + b'a')).collect();
        let separator = pick(entropy, &["-", "_", ":"]);
        let batch = format!("u{word}{}{}", pick(entropy, &["", separator]), 10 + entropy.below(90));
        let zeros = pick(entropy, &["0", "00"]);

        let prices = pick(entropy, &[1, 2, 3, 1_000, 1_000]);
        let first = 100 + entropy.below(800);
        let counters = first..first + 4 + entropy.below(9);
        let cards = counters.map(|counter| (counter, 1_000 + 37 * entropy.below(prices))).collect();
        Self { batch, separator, zeros, cards }
    }

    /// Returns a file in which the first `unchanged` cards have their amounts, and the others have new ones.
    fn file(&self, form: Form, unchanged: usize) -> String {
        let Self { batch, separator, zeros, .. } = self;
        let mut text = "card,balance\n".to_owned();
        for (position, (counter, amount)) in self.cards.iter().enumerate() {
            let name = match form {
                Form::Plain => format!("{batch}{separator}{counter}"),
                Form::Joined => format!("{batch}{counter}"),
                Form::Padded => format!("{batch}{separator}{zeros}{counter}"),
                Form::JoinedAndPadded => format!("{batch}{zeros}{counter}"),
                Form::Moved => format!("{batch}{}{separator}{:02}", counter / 100, counter % 100),
            };
            text += &format!("{name},{}\n", amount + u64::from(position >= unchanged));
        }
        text
    }

    fn is_suspect(&self, [first, second]: [Form; 2], unchanged: usize) -> bool {
        let are_lookalikes = LOOKALIKES.contains(&[first, second]) || LOOKALIKES.contains(&[second, first]);
        let do_amounts_vary = self.cards[..unchanged].iter().any(|(_, amount)| *amount != self.cards[0].1);
        are_lookalikes && 2 * unchanged > self.cards.len() && do_amounts_vary
    }
}

fn pick<T: Copy>(entropy: &mut Entropy, choices: &[T]) -> T {
    choices[usize::try_from(entropy.below(choices.len() as u64)).unwrap()]
}

/// Returns the number of files that got a warning.
async fn work(bank: &Bank, seed: u64) -> usize {
    let mut entropy = Entropy::from_seed(seed);
    let series = Series::new(seed, &mut entropy);
    let rows = series.cards.len();
    let flags = ["--from=A", "--home=A", "--deadline=30s", "--dry-run"].map(str::to_owned);

    let first = FORMS[usize::try_from(seed).unwrap() % FORMS.len()];
    let loaded = import(bank, &series.file(first, rows), &flags[..3]).await;
    assert!(loaded.json["loaded"] == rows && !loaded.has_warned(), "IMPORT_SEED={seed}\n{}", loaded.describe());

    let mut warnings = 0;
    for second in FORMS.into_iter().filter(|form| *form != first) {
        for unchanged in [rows, rows / 2 + pick(&mut entropy, &[0, 1])] {
            let preview = import(bank, &series.file(second, unchanged), &flags).await;
            assert_eq!(
                (preview.status, preview.has_warned()),
                (0, series.is_suspect([first, second], unchanged)),
                "IMPORT_SEED={seed}\n{}\n{}",
                loaded.input,
                preview.describe()
            );
            warnings += usize::from(preview.has_warned());
        }
    }
    warnings
}

#[tokio::test]
async fn the_importing_clerk_is_warned_of_lookalikes_only_if_most_varying_amounts_match() {
    let bank = Bank::start(Stores::Redb, 1_000_000_000_000).await;
    let clerks = iter(seeds(SEEDS)).map(|seed| work(&bank, seed));

    let warnings: Vec<_> = clerks.buffer_unordered(CLERKS_AT_WORK).collect().await;
    let warned = warnings.iter().filter(|count| **count > 0).count();
    assert!(warned >= warnings.len() / 2, "too few clerks have repeated a file: {warnings:?}");
}
