//! Sends some lines of a file together, until each is decided or its home decides nothing any more.
//!
//! Such a batch of consecutive lines is called a slice.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use super::end::{End, HeldBackReason, has_expired, is_deferred};
use super::forgotten::{ForgottenPayments, Next, deciding_parts};
use super::ids::Ids;
use super::lines::TransferLine;
use crate::client::{Client, ClientError, Delivery, Receipt, Transfer};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::types::{AccountId, NodeId, TransferId};

/// The result of a line that no site has, and that is still to be sent.
const UNSENT: End = End::HeldBack(HeldBackReason::Interrupt);

/// Consecutive lines of a file, and their current results.
pub(super) struct Slice {
    pub(super) lines: Vec<TransferLine>,
    /// Last id with which each line was sent, and the result.
    ends: RefCell<Vec<(TransferId, End)>>,
    /// Time of the call, in nanoseconds since the run began.
    pub(super) call: u64,
}

/// Access of a run to all homes.
pub(super) struct Homes {
    pub(super) client: Client,
    pub(super) within: Duration,
    pub(super) ids: Ids,
    pub(super) forgotten: ForgottenPayments,
    /// True if no earlier process has sent ids of this run.
    pub(super) is_new_run: bool,
}

impl Slice {
    /// Returns a slice of lines, each with its first id. Lines with a `HeldBackReason` are not sent.
    pub(super) fn new(lines: Vec<(TransferLine, TransferId, Option<HeldBackReason>)>, call: u64) -> Self {
        let end = |held: Option<HeldBackReason>| held.map_or(UNSENT, End::HeldBack);
        let (lines, ends) = lines.into_iter().map(|(line, id, held)| (line, (id, end(held)))).unzip();
        Self { lines, ends: RefCell::new(ends), call }
    }

    /// Returns the positions of the lines of a new slice that are not held back.
    pub(super) fn sendable(&self) -> Vec<usize> {
        (0..self.lines.len()).filter(|index| *self.result(*index) == UNSENT).collect()
    }

    pub(super) fn result(&self, index: usize) -> Ref<'_, End> {
        Ref::map(self.ends.borrow(), |ends| &ends[index].1)
    }

    /// Returns true if the home of an undecided line may have received it under its current id.
    pub(super) fn may_have_arrived(&self, index: usize) -> bool {
        matches!(*self.result(index), End::Unknown(_))
    }

    pub(super) fn home(&self, index: usize) -> NodeId {
        self.lines[index].triplet.from.home()
    }

    pub(super) fn end(&self, index: usize, end: End) {
        self.ends.borrow_mut()[index].1 = end;
    }

    pub(super) fn transfer(&self, index: usize) -> Transfer {
        transfer(&self.lines[index], self.ends.borrow()[index].0)
    }
}

fn transfer(line: &TransferLine, id: TransferId) -> Transfer {
    let Triplet { from, to, amount } = line.triplet;
    Transfer(id, from, to, amount)
}

impl Homes {
    /// Sends these lines, and retries until each is decided or its home decides nothing any more.
    pub(super) async fn decide(&self, slice: &Slice, mut lines: Vec<usize>) {
        while !lines.is_empty() {
            lines = self.attempt(slice, lines, false).await;
        }
    }

    /// Has each site decide its lines in order, until one would have to wait. Returns the lines to send again.
    pub(super) async fn decide_at_once(&self, slice: &Slice, lines: Vec<usize>) -> Vec<usize> {
        self.attempt(slice, lines, true).await
    }

    /// Sends these lines once, and records their results. Returns the lines to send again, in order.
    async fn attempt(&self, slice: &Slice, mut lines: Vec<usize>, at_once: bool) -> Vec<usize> {
        let sent_before: BTreeSet<_> = lines.iter().copied().filter(|index| slice.may_have_arrived(*index)).collect();
        self.find_ids(slice, &mut lines);
        let client = if at_once { &self.client.at_once() } else { &self.client };
        let replies = self.send(client, slice, &lines, self.is_new_run && sent_before.is_empty()).await;

        let mut again = Vec::new();
        let mut expired = Vec::new();
        let mut late = Vec::new();
        let mut deciding_homes = BTreeSet::new();
        for (&index, reply) in lines.iter().zip(replies) {
            if has_expired(&reply) {
                deciding_homes.insert(slice.home(index));
                expired.push((index, deciding_parts(&slice.lines[index], &reply)));
                continue;
            }

            let is_deferred = at_once && is_deferred(&reply);
            let mut end = End::of_line(&slice.lines[index], reply);
            if sent_before.contains(&index) {
                end = end.after_another_call();
            }
            if let End::Approved(approval) = end {
                self.forgotten.record_approval(approval);
            }

            if is_deferred {
                again.push(index);
            } else if end.is_decided() {
                deciding_homes.insert(slice.home(index));
            } else {
                late.push(index);
            }
            slice.end(index, if is_deferred && matches!(end, End::NotSent(_)) { UNSENT } else { end });
        }

        // A home that decided other lines meanwhile is slow, but not down.
        again.extend(late.into_iter().filter(|index| deciding_homes.contains(&slice.home(*index))));
        if !expired.is_empty() {
            again.extend(self.renew_expired_ids(slice, expired).await);
        }
        again.sort_unstable();

        self.describe_earlier(slice, &lines).await;
        again
    }

    /// Completes the results of the lines whose references were used before, for the same payment or for another.
    async fn describe_earlier(&self, slice: &Slice, lines: &[usize]) {
        let ended = |how: fn(&End) -> bool| lines.iter().copied().filter(|index| how(&slice.result(*index))).collect();
        self.explain(slice, ended(End::is_conflict)).await;
        self.check_totals(slice, ended(|end| matches!(end, End::Decided(receipt) if receipt.was_paid_before()))).await;
        self.add_balances_left(slice, lines).await;
    }

    /// Sends these lines once, as a batch.
    async fn send(
        &self,
        client: &Client,
        slice: &Slice,
        undecided: &[usize],
        has_new_ids: bool,
    ) -> Vec<Result<Receipt, ClientError>> {
        let legs: Vec<_> = undecided.iter().map(|index| slice.lines[*index].leg(slice.transfer(*index).0)).collect();
        let delivery = Delivery::new(Wait::Local, self.within).without_deadline(has_new_ids);
        let mut results = client.prepare_rows(&legs, delivery).send().await;
        for ((index, leg), result) in undecided.iter().zip(&legs).zip(&mut results) {
            // While the line was under way, another slice may have learned that it was paid under a later id. The line
            // then stays expired, and gets that id next.
            let is_paid =
                || matches!(self.forgotten.next(&slice.lines[*index]), Ok(Next::Paid(id, _)) if id == leg.id());
            if has_expired(result) && is_paid() {
                *result = self.client.find_made(leg, self.within).await;
            }
        }
        results
    }

    /// Finds the next ids of lines whose ids have expired for these payers. Returns the lines to send again.
    async fn renew_expired_ids(&self, slice: &Slice, expired: Vec<(usize, Vec<AccountId>)>) -> Vec<usize> {
        let ids = expired.iter().map(|(index, payers)| (payers.as_slice(), slice.transfer(*index).0));
        let learned = self.forgotten.learn_of_lines(ids).await;

        let mut again = Vec::new();
        for (index, payers) in expired {
            match &learned {
                Ok(without_valid_id) if payers.iter().any(|payer| without_valid_id.contains(payer)) => {
                    slice.end(index, End::without_id(payers[0].home()));
                }
                Ok(_) => again.push(index),
                Err(error) => slice.end(index, End::forgotten(&error.to_string())),
            }
        }

        self.find_ids(slice, &mut again);
        again
    }

    /// Gives lines the ids with which to send them. Removes lines from `undecided` that are already paid, or that
    /// cannot be looked up.
    fn find_ids(&self, slice: &Slice, undecided: &mut Vec<usize>) {
        undecided.retain(|index| {
            let (id, end) = match self.forgotten.next(&slice.lines[*index]) {
                Ok(Next::Ask(id)) => (id, End::UnderWay),
                // The client looks up the amounts.
                Ok(Next::Paid(id, _)) if slice.lines[*index].balancing.is_some() => (id, End::UnderWay),
                Ok(Next::Paid(id, approval)) => (id, End::Approved(approval)),
                Err(error) => (slice.transfer(*index).0, End::forgotten(&error.to_string())),
            };
            let must_be_sent = end == End::UnderWay;
            slice.ends.borrow_mut()[*index] = (id, end);
            must_be_sent
        });
    }
}
