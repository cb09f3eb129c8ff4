//! Sends a stretch of lines so that none overtakes a line that waits for money.
//!
//! Ann has 10 at A. A file has B pay her 40, and then has her pay 50 and 5. B's credit reaches A only with the next
//! block, so the 50 have to wait. In a plain batch, A would pay the 5 meanwhile, and then refuse the 50. The order of the
//! file demands the opposite, so A must leave the 5 alone until the 50 are decided.
//!
//! The sites therefore decide the lines of a *round* at once or not at all. A site *defers* the first line that would
//! have to wait, and all that follow it. The first deferred line of the file is then sent alone, and may wait, because
//! all lines before it are decided. Most stretches need one round.
//!
//! A pay-out always waits for a collection of all logs (L18), so each would be deferred. But the pay-outs of a stretch
//! do not depend on each other, so those of one site are sent together, and wait for the same collection.

use super::credits::UnsettledCredits;
use super::end::{End, HeldBackReason};
use super::slice::{Homes, Slice};
use super::stretches::site_of;
use super::unsent::Unsent;

/// Least number of lines in a round, except for a line that is sent alone.
const ROUND_MIN: usize = 8;

/// Maximum number of pay-outs in a round. Their money may be at other sites, and must arrive within their patience even
/// over a slow connection. A site that goes offline during a round can also leave all of them incomplete.
const PAY_OUTS_MAX: usize = 32;

pub(super) struct Rounds<'a> {
    slice: &'a Slice,
    /// The positions of the lines that are still to be sent, in order.
    open: Vec<usize>,
    /// Maximum number of lines in a round. It follows the progress, so that few lines are sent in vain.
    limit: usize,
    is_first_deferred: bool,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(slice: &'a Slice) -> Self {
        Self { slice, open: slice.sendable(), limit: usize::MAX, is_first_deferred: false }
    }

    /// Returns the position of the first line whose result can still change.
    pub(super) fn first_open(&self) -> Option<usize> {
        self.open.first().copied()
    }

    pub(super) async fn send_next(&mut self, homes: &Homes, credits: &UnsettledCredits) {
        match self.take_pay_outs(credits) {
            Some(pay_outs) => homes.decide(self.slice, pay_outs).await,
            None => self.send_in_order(homes, credits).await,
        }
        self.hold_back_dependents();
    }

    /// Takes the first open line if it is a pay-out that needs no credit of an earlier line, and more such pay-outs of its
    /// site. Other sites get their own rounds, because their collections would compete.
    fn take_pay_outs(&mut self, credits: &UnsettledCredits) -> Option<Vec<usize>> {
        let lines = &self.slice.lines;
        let first = self.first_open()?;
        let can_join = |index: usize| {
            let line = &lines[index];
            line.is_pay_out() && site_of(line) == site_of(&lines[first]) && !credits.may_fund(line)
        };
        can_join(first).then(|| self.open.extract_if(.., |index| can_join(*index)).take(PAY_OUTS_MAX).collect())
    }

    async fn send_in_order(&mut self, homes: &Homes, credits: &UnsettledCredits) {
        let count = if self.is_first_deferred { 1 } else { self.open.len().min(self.limit) };
        credits.settle_for_lists(homes, self.open[..count].iter().map(|index| &self.slice.lines[*index])).await;
        let lines: Vec<_> = self.open.drain(..count).collect();

        // A line that may lack an unsettled credit is tried at once first, so that its stored decision is reported.
        let first = &self.slice.lines[lines[0]];
        if count == 1 && (self.is_first_deferred || !credits.may_fund(first)) {
            match credits.missing_site(homes, first).await {
                Some(site) => self.hold_back(lines[0], HeldBackReason::Unsettled(site)),
                None => homes.decide(self.slice, lines).await,
            }
            self.is_first_deferred = false;
        } else {
            let deferred = homes.decide_at_once(self.slice, lines).await;
            self.limit = ROUND_MIN.max(4 * (count - deferred.len()));
            self.is_first_deferred = !deferred.is_empty();
            self.open.splice(..0, deferred);
        }
    }

    fn hold_back(&self, index: usize, reason: HeldBackReason) {
        if !self.slice.may_have_arrived(index) {
            self.slice.end(index, End::HeldBack(reason));
        }
    }

    /// Leaves the open lines that depend on an undecided line to the next run.
    fn hold_back_dependents(&mut self) {
        let Some(&last) = self.open.last() else { return };
        let mut unsent = Unsent::in_order();
        let mut open = std::mem::take(&mut self.open).into_iter().peekable();
        for (index, line) in self.slice.lines[..=last].iter().enumerate() {
            if open.next_if_eq(&index).is_none() {
                unsent.record(line, &self.slice.result(index));
            } else if let Some(reason) = unsent.reason_to_wait(line) {
                unsent.add(line);
                self.hold_back(index, reason);
            } else {
                self.open.push(index);
            }
        }
    }
}
