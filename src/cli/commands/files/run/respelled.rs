//! Collects the lines of a file that the ledger may have under another spelling, for the [`SpellingGuard`].

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::balancing::LineFlags;
use super::conflicts::LOOKUPS_IN_FLIGHT;
use super::earlier::ReferenceSearch;
use super::series::named_reference;
use crate::cli::CommandFailure;
use crate::cli::commands::files::respelling::{NumberedPayments, PaymentReading, RespelledPayment, SpellingGuard};
use crate::input::table::{garbled_spelling, repaired_spellings};
use crate::input::triplets::{Triplet, TripletLine};
use crate::ledger::Details;
use crate::ledger::details::canonical;
use crate::types::AccountId;
use crate::types::text::printable;

/// The lines that have other spellings.
#[derive(Default)]
pub(super) struct RespelledLines {
    numbered: NumberedPayments,
    /// The lines with a reference that an earlier release read differently, or whose accents may be garbled.
    with_reference: Vec<RespelledPayment>,
    /// The lines whose garbled copies may have been paid. The name of the run is looked up only with its first line.
    clean: Vec<CleanRow>,
    has_named_line: bool,
    /// The lines whose references are not ASCII, each after the hash of its payer and reference.
    accented: Vec<(u64, u64)>,
    /// The lines whose accents may be garbled, by the hash of the payer and the repaired reference.
    by_repaired: BTreeMap<u64, u64>,
}

/// A row whose reference has accents, with the reference of its garbled copy.
struct CleanRow {
    line: u64,
    payer: AccountId,
    reference: Box<str>,
    garbled: Box<str>,
}

impl RespelledLines {
    /// Adds a line that the `flags` have completed, and whose further payers are `others`. `is_named` is true if it
    /// has its reference from the name of the run.
    pub(super) fn add(&mut self, line: &mut TripletLine, others: &[AccountId], flags: &LineFlags, is_named: bool) {
        if let Some(reference) = reference_of(line) {
            for from in std::iter::once(&line.triplet.from).chain(others) {
                self.numbered.add(line.number, *from, line.triplet.to, reference);
                self.add_accented(line, *from, reference);
            }
            self.add_clean(line, reference, if is_named { flags.name() } else { None });
        }

        for (triplet, details) in std::mem::take(&mut line.former) {
            let mut former = TripletLine { triplet, details: Ok(details), ..line.clone() };
            let is_first = false;
            // A line that the flags refuse was not paid.
            if flags.complete(&mut former, is_first).is_err() {
                continue;
            }
            if let Some((now, former)) = reading_of(line).zip(reading_of(&former)) {
                self.with_reference.push(RespelledPayment { line: line.number, now, former });
            }
        }
    }

    /// Adds the garbled copy of a reference. `name` is that of the run, if the reference is made of it.
    fn add_clean(&mut self, line: &TripletLine, reference: &str, name: Option<&str>) {
        if reference.is_ascii() || name.is_some() && std::mem::replace(&mut self.has_named_line, true) {
            return;
        }

        let garbled = match name {
            Some(name) => named_reference(&garbled_spelling(name), line.triplet.to, 1),
            None => Details::new(&garbled_spelling(reference), "", None).map(|details| details.reference),
        };
        // A copy that is no valid reference was not paid.
        if let Ok(Some(garbled)) = garbled {
            let payer = line.triplet.from.whole();
            self.clean.push(CleanRow { line: line.number, payer, reference: reference.into(), garbled });
        }
    }

    /// Adds the reference of one payer of a line, if it has accents.
    fn add_accented(&mut self, line: &TripletLine, from: AccountId, reference: &str) {
        if reference.is_ascii() {
            return;
        }
        let hash = |reference: &str| FixedState::default().hash_one((from.whole(), canonical(reference)));
        self.accented.push((hash(reference), line.number));

        let paid_as = |reference| reading(Triplet { from, ..line.triplet }, reference);
        for repaired in repaired_spellings(reference).into_iter().filter(|text| Details::new(text, "", None).is_ok()) {
            self.by_repaired.insert(hash(&repaired), line.number);
            let now = paid_as(reference.to_owned());
            self.with_reference.push(RespelledPayment { line: line.number, now, former: paid_as(repaired) });
        }
    }

    /// Fails if a line may have been paid under another spelling.
    pub(super) async fn check(self, guard: &SpellingGuard<'_>, search: &ReferenceSearch) -> Result<(), CommandFailure> {
        let twins = self.accented.iter().find_map(|(hash, line)| Some((*self.by_repaired.get(hash)?, line)));
        if let Some((garbled, line)) = twins {
            return Err(
                guard.stop(garbled, format_args!("this row has the reference of line {line} with garbled accents"))
            );
        }

        guard.check_readings(&self.with_reference).await?;
        guard.check_references(self.numbered).await?;
        iter(&self.clean).map(|row| row.check(guard, search)).buffered(LOOKUPS_IN_FLIGHT).try_collect().await
    }
}

impl CleanRow {
    /// Fails if only the garbled copy was paid. Most references with accents never had one, so an unreachable home
    /// does not stop the file.
    async fn check(&self, guard: &SpellingGuard<'_>, search: &ReferenceSearch) -> Result<(), CommandFailure> {
        let Some(paid) = search.at_home(&self.garbled, &[self.payer]).await else { return Ok(()) };
        if search.at_home(&self.reference, &[self.payer]).await.is_some() {
            return Ok(());
        }

        let to = paid.first().to;
        let garbled = printable(&self.garbled);
        Err(guard.stop(self.line, format_args!("this row was already paid to {to} with the reference \"{garbled}\"")))
    }
}

fn reference_of(line: &TripletLine) -> Option<&str> {
    line.details.as_ref().ok()?.reference.as_deref()
}

/// Returns `None` for a line without a reference.
fn reading_of(line: &TripletLine) -> Option<PaymentReading> {
    Some(reading(line.triplet, reference_of(line)?.to_owned()))
}

fn reading(Triplet { from, to, amount }: Triplet, reference: String) -> PaymentReading {
    PaymentReading { from: Some(from), to, amount, reference, home: Some(from.home()) }
}
