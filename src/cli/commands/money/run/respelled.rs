//! Collects the lines of a file that the ledger may have under another spelling, for the [`SpellingGuard`].

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;

use super::balancing::LineFlags;
use crate::cli::CommandFailure;
use crate::cli::commands::shared::respelling::{NumberedPayments, PaymentReading, RespelledPayment, SpellingGuard};
use crate::input::table::repaired_spellings;
use crate::input::triplets::{Triplet, TripletLine};
use crate::ledger::Details;
use crate::ledger::details::canonical;
use crate::types::AccountId;

/// The lines that have other spellings.
#[derive(Default)]
pub(super) struct RespelledLines {
    numbered: NumberedPayments,
    /// The lines with a reference that an earlier release read differently, or whose accents may be garbled.
    with_reference: Vec<RespelledPayment>,
    /// The first such line without a reference. Only the id of its run keeps it from being paid again, and that depends
    /// on its accounts.
    without_reference: Option<u64>,
    /// The lines whose references are not ASCII, each after the hash of its payer and reference.
    accented: Vec<(u64, u64)>,
    /// The lines whose accents may be garbled, by the hash of the payer and the repaired reference.
    by_repaired: BTreeMap<u64, u64>,
}

impl RespelledLines {
    /// Adds a line that the `flags` have completed, and whose further payers are `others`.
    pub(super) fn add(&mut self, line: &mut TripletLine, others: &[AccountId], flags: &LineFlags) {
        if let Some(reference) = reference_of(line) {
            for from in std::iter::once(&line.triplet.from).chain(others) {
                self.numbered.add(line.number, *from, line.triplet.to, reference);
                self.add_accented(line, *from, reference);
            }
        }

        for (triplet, details) in std::mem::take(&mut line.former) {
            let mut former = TripletLine { triplet, details: Ok(details), ..line.clone() };
            let is_first = false;
            // A line that the flags refuse was not paid.
            if flags.complete(&mut former, is_first).is_err() {
                continue;
            }
            match reading_of(line).zip(reading_of(&former)) {
                Some((now, former)) => self.with_reference.push(RespelledPayment { line: line.number, now, former }),
                None if former.triplet != line.triplet => {
                    self.without_reference.get_or_insert(line.number);
                }
                None => {}
            }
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
    pub(super) async fn check(self, guard: &SpellingGuard<'_>, is_resumed: bool) -> Result<(), CommandFailure> {
        if is_resumed && let Some(line) = self.without_reference {
            let finding = "a format changes an account of this row, so a run that an earlier release began may have \
                           paid it under another name";
            return Err(guard.stop(line, finding));
        }

        let twins = self.accented.iter().find_map(|(hash, line)| Some((*self.by_repaired.get(hash)?, line)));
        if let Some((garbled, line)) = twins {
            return Err(
                guard.stop(garbled, format_args!("this row has the reference of line {line} with garbled accents"))
            );
        }

        guard.check_readings(&self.with_reference).await?;
        guard.check_references(self.numbered).await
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
