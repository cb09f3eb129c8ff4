//! A seeded clerk imports several valid files whose names a program has generated. All of them must load, although
//! their names have the same letters and digits. A repeat of her first file must still be rejected.

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use paxos_banking::entropy::Entropy;

use super::{CLERKS_AT_WORK, import, seeds};
use crate::common::bank::{Bank, NAMES, Stores};

/// Each scheme gets one seed.
const SEEDS: u64 = 8;

/// The numbers of a clerk's files. With [`counters`], they make names such as `1-10` and `11-0`.
const FILE_NUMBERS: [u64; 3] = [1, 11, 2];

/// The ways in which the names of one file differ from those of the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    /// `u11-0`.
    Batch,
    /// `u-shop11-0`.
    Shop,
    /// `u-11-0`, for the row 11.
    Seat,
    /// `2030-11-1-0`.
    Date,
    /// `20300104-11-0`.
    DateAndBatch,
    /// `u-row1-seat0`, which each site has.
    SeatAtEachSite,
    /// `u-2030-01-04-0`, which each site has.
    DateAtEachSite,
    /// `0` with `--prefix u11-`, and with other amounts in each file.
    Prefix,
}

struct SeriesClerk {
    seed: u64,
    scheme: Scheme,
    /// The word and the year are her own, because all clerks share a bank.
    word: String,
    year: u64,
    separator: &'static str,
    has_one_face_value: bool,
}

fn counters() -> impl Iterator<Item = u64> {
    (0..4).chain(10..14).chain(100..104).chain(110..114)
}

impl SeriesClerk {
    fn new(seed: u64) -> Self {
        use Scheme::*;
        let schemes = [Batch, Shop, Seat, Date, DateAndBatch, SeatAtEachSite, DateAtEachSite, Prefix];
        let scheme = schemes[usize::try_from(seed).unwrap() % schemes.len()];

        let mut entropy = Entropy::from_seed(seed);
        let mut pick = |choices: [&'static str; 3]| choices[usize::try_from(entropy.below(3)).unwrap()];
        let own_letters: String = format!("{seed:03}").bytes().map(|digit| char::from(digit - b'0' + b'a')).collect();
        let word = format!("{}{own_letters}", pick(["u", "batch", "customer"]));
        let separator = pick(["-", "_", ":"]);

        let has_one_face_value = matches!(scheme, SeatAtEachSite | DateAtEachSite) || entropy.below(3) > 0;
        Self { seed, scheme, word, year: 2030 + seed, separator, has_one_face_value }
    }

    /// Returns the text and the flags of the file at a position.
    fn file(&self, position: usize, separator: &str) -> (String, Vec<String>) {
        let Self { word, year, .. } = self;
        let number = FILE_NUMBERS[position];
        let start = match self.scheme {
            Scheme::Batch | Scheme::Prefix => format!("{word}{number}-"),
            Scheme::Shop => format!("{word}-shop{number}-"),
            Scheme::Seat => format!("{word}-{number}-"),
            Scheme::Date => format!("{year}-{number}-{}-", 12 - number),
            Scheme::DateAndBatch => format!("{year}0104-{number}-"),
            Scheme::SeatAtEachSite => format!("{word}-row1-seat"),
            Scheme::DateAtEachSite => format!("{word}-{year}-01-04-"),
        };
        let mut start = start.replace('-', separator);

        let is_at_each_site = matches!(self.scheme, Scheme::SeatAtEachSite | Scheme::DateAtEachSite);
        let home = NAMES[if is_at_each_site { position } else { 0 }];
        let mut flags = vec!["--from=A".to_owned(), format!("--home={home}"), "--deadline=30s".to_owned()];
        let mut base = 100_000 + 1_000 * self.seed;
        if self.scheme == Scheme::Prefix {
            flags.push(format!("--prefix={}", std::mem::take(&mut start)));
            base += 20 * number;
        }

        let amount = |counter| if self.has_one_face_value { base } else { base + counter };
        let rows: String = counters().map(|counter| format!("{start}{counter},{}\n", amount(counter))).collect();
        (format!("card,balance\n{rows}"), flags)
    }

    async fn work(&self, bank: &Bank) -> Result<(), String> {
        // These files cannot be told from a repeat with another flag.
        let may_warn = matches!(self.scheme, Scheme::SeatAtEachSite | Scheme::DateAtEachSite | Scheme::Prefix);

        for position in 0..FILE_NUMBERS.len() {
            let (text, mut flags) = self.file(position, self.separator);
            flags.extend(may_warn.then(|| "--yes".to_owned()));
            let valid = import(bank, &text, &flags).await;
            if valid.status != 0 || valid.json["loaded"] != counters().count() || (valid.has_warned() && !may_warn) {
                return Err(format!("IMPORT_SEED={}: a valid file is doubted\n{}", self.seed, valid.describe()));
            }
        }

        let (text, mut flags) = self.file(0, if self.separator == "-" { "_" } else { "-" });
        flags.push("--yes".to_owned());
        let repeat = import(bank, &text, &flags).await;
        if !repeat.is_rejected() {
            return Err(format!("IMPORT_SEED={}: a repeat is accepted\n{}", self.seed, repeat.describe()));
        }
        Ok(())
    }
}

#[tokio::test]
async fn the_importing_clerk_loads_valid_files_that_are_named_by_shop_batch_date_and_seat() {
    let bank = Bank::start(Stores::Redb, 1_000_000_000_000).await;
    let work = async |seed| SeriesClerk::new(seed).work(&bank).await.err();

    let results: Vec<_> = iter(seeds(SEEDS)).map(work).buffer_unordered(CLERKS_AT_WORK).collect().await;
    let failures: Vec<_> = results.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{} clerks failed:\n{}", failures.len(), failures.join("\n\n"));
}
