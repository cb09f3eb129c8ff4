//! A seeded clerk imports cards with `open FILE`, sometimes while a site is down. She then corrects the file or the
//! flags, and imports again. No card may be loaded twice, unless she confirms that it is a new card.
//!
//! `IMPORT_SEEDS=n` runs n seeds, and `IMPORT_SEED=s` replays one. All clerks share a bank, and the note of each load
//! identifies its card under any name. `series` has the clerks whose files are all valid, and `lookalikes` those whose
//! names lose separators or gain zeros.

mod clerk;
mod lookalikes;
mod series;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use paxos_banking::client::PaymentsQuery;
use serde_json::Value;

use self::clerk::{Clerk, VARIED_FLAGS};
use crate::common::bank::{Bank, Stores};
use crate::common::process::PATIENCE;

const SEEDS: u64 = 60;

/// Number of commands that run at a time.
const CLERKS_AT_WORK: usize = 6;

/// The flags that the clerk does not vary, with the reasons.
const EXEMPT_FLAGS: [(&str, &str); 11] = [
    ("distinct-spellings", "It is the override, and loads the cards again."),
    ("sheet", "Another sheet is another file, and she already changes the rows."),
    ("encoding", "Her files are ASCII, and `workbooks/text_encodings.rs` varies it."),
    ("expires", "A FILE rejects it."),
    ("never-expires", "A FILE rejects it."),
    ("id", "A FILE rejects it."),
    ("reference", "A FILE rejects it."),
    ("identity", "It selects permissions, which `access/stolen/imports.rs` varies."),
    ("till", "The rows of a file do not get the defaults of a till."),
    ("output", "It only formats the result."),
    ("help", "It imports nothing."),
];

/// The result of one command.
#[derive(Debug, Default)]
struct Import {
    status: i32,
    json: Value,
    stderr: String,
    /// The command and its file.
    input: String,
}

#[tokio::test]
async fn the_importing_clerk_varies_every_flag_that_is_not_exempt() {
    // clap generates the help from the definition of the command.
    let mut paxbank = tokio::process::Command::new(env!("CARGO_BIN_EXE_paxbank"));
    let help = String::from_utf8(paxbank.args(["open", "--help"]).output().await.unwrap().stdout).unwrap();
    let definitions =
        help.lines().filter_map(|line| line.strip_prefix("      --").or_else(|| line.strip_prefix("  -")?.get(5..)));
    let defined: BTreeSet<_> = definitions.filter_map(|line| line.split([' ', '[', '=']).next()).collect();

    let covered = VARIED_FLAGS.iter().map(|(flag, _)| *flag).chain(EXEMPT_FLAGS.map(|(flag, _)| flag));
    assert_eq!(
        defined,
        covered.collect::<BTreeSet<_>>(),
        "add a new flag to VARIED_FLAGS, or to EXEMPT_FLAGS with the reason"
    );
}

#[tokio::test]
async fn the_importing_clerk_loads_no_card_twice() {
    let mut bank = Bank::start(Stores::Redb, 1_000_000_000).await;
    crate::common::commands::succeeds(&bank, "unit EUR --yes").await;
    bank.settled().await;
    let mut clerks: Vec<_> = seeds(SEEDS).map(|seed| Clerk::new(seed, bank.client_address("A"))).collect();

    let first = import_all(&mut bank, &clerks).await;
    let before = count_loads(&bank).await;
    for clerk in &mut clerks {
        clerk.correct();
    }
    let second = import_all(&mut bank, &clerks).await;
    let after = count_loads(&bank).await;

    let mut failures = Vec::new();
    for (clerk, (first, second)) in clerks.iter().zip(first.iter().zip(&second)) {
        if let Err(what) = check(clerk, [first, second], [&before, &after]) {
            failures.push(format!("IMPORT_SEED={}: {what}\n{}\n{}", clerk.seed, first.describe(), second.describe()));
        }
    }
    assert!(failures.is_empty(), "{} clerks failed:\n{}", failures.len(), failures.join("\n\n"));

    // An import that times out loads nothing twice, and proves nothing.
    let accepted = second.iter().filter(|import| import.status == 0).count();
    let rejected = second.iter().filter(|import| import.status == 2).count();
    let warned = second.iter().filter(|import| import.has_warned()).count();
    println!("{} second imports: {accepted} accepted, {warned} with a warning, {rejected} rejected", clerks.len());
    assert!(clerks.len() < 20 || accepted.min(rejected) >= clerks.len() / 10, "too few imports were decided");
}

/// Returns the seeds that the environment selects, or else this many.
fn seeds(count: u64) -> Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    number("IMPORT_SEED").map_or(0..number("IMPORT_SEEDS").unwrap_or(count), |seed| seed..seed + 1)
}

/// Runs the command of each clerk, first for those who work while C is down.
async fn import_all(bank: &mut Bank, clerks: &[Clerk]) -> Vec<Import> {
    bank.kill("C").await;
    let mut by_seed = import_some(bank, clerks.iter().filter(|clerk| clerk.is_site_down)).await;
    bank.run("C").await;
    bank.all_ready().await;
    bank.settled().await;

    by_seed.extend(import_some(bank, clerks.iter().filter(|clerk| !clerk.is_site_down)).await);
    bank.settled().await;
    by_seed.into_values().collect()
}

async fn import_some(bank: &Bank, clerks: impl Iterator<Item = &Clerk>) -> BTreeMap<u64, Import> {
    let work = async |clerk: &Clerk| (clerk.seed, import(bank, &clerk.file(), &clerk.flags()).await);
    iter(clerks).map(work).buffer_unordered(CLERKS_AT_WORK).collect().await
}

/// Runs `open` on a file with this text.
async fn import(bank: &Bank, text: &str, flags: &[String]) -> Import {
    let file = tempfile::NamedTempFile::with_suffix(".csv").unwrap();
    std::fs::write(&file, text).unwrap();
    let mut arguments = vec!["open", file.path().to_str().unwrap(), "--output", "json"];
    arguments.extend(flags.iter().map(String::as_str));

    let output = bank.paxbank(&arguments).await;
    Import {
        status: output.status.code().unwrap(),
        json: serde_json::from_slice(&output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
        input: format!("open FILE {}\n{text}", flags.join(" ")),
    }
}

/// Returns the number of payments in the chain, by their note.
async fn count_loads(bank: &Bank) -> BTreeMap<String, usize> {
    let client = bank.client();
    let mut query = PaymentsQuery::default();
    let mut counts = BTreeMap::new();
    loop {
        let page = client.list_payments(&query, PATIENCE).await.unwrap().told;
        for note in page.payments.iter().filter_map(|payment| payment.details.note.as_deref()) {
            *counts.entry(note.to_owned()).or_default() += 1;
        }
        let Some(next) = page.next else { return counts };
        query.before = Some(next);
    }
}

fn check(clerk: &Clerk, [first, second]: [&Import; 2], loads: [&BTreeMap<String, usize>; 2]) -> Result<(), String> {
    if first.status == 2 || first.has_warned() {
        return Err("the first import is taken for a repeat".to_owned());
    }

    let mut has_paid = false;
    for (position, note) in clerk.notes().enumerate() {
        let [before, after] = loads.map(|counts| counts.get(&note).copied().unwrap_or(0));
        has_paid |= after > before;

        if after > 1 && !(clerk.has_flag("yes") && second.has_warned() && clerk.may_be_new_cards()) {
            return Err(format!("{note} is loaded twice"));
        }
        if after == 0 && second.json["accounts"][position]["loaded"].is_string() {
            return Err(format!("{note} is reported as loaded, but is not"));
        }
        if after == 0 && second.status == 0 && !clerk.has_flag("dry-run") {
            return Err(format!("{note} is not loaded, but the exit status is 0"));
        }
    }

    if has_paid && (second.is_rejected() || clerk.has_flag("dry-run")) {
        return Err("a dry run or a rejected file has paid".to_owned());
    }
    if second.status == 2 && clerk.has_same_names {
        return Err("a repeat with the same names is not recognised".to_owned());
    }
    Ok(())
}

impl Import {
    fn is_rejected(&self) -> bool {
        self.json["error"].is_object()
    }

    fn has_warned(&self) -> bool {
        self.stderr.contains("may be the same card")
    }

    fn describe(&self) -> String {
        format!("{}status {}, {}\n{}", self.input, self.status, self.json["error"], self.stderr)
    }
}
