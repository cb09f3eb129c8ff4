//! Sends some lines of a file together, until each is decided or its home decides nothing any more.
//!
//! Such a batch of consecutive lines is called a slice.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use super::end::{End, HeldBackReason, has_expired};
use super::forgotten::{ForgottenPayments, Next};
use super::lines::TransferLine;
use crate::client::{Client, ClientError, Delivery, Receipt, Transfer};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::types::{NodeId, TransferId};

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
    pub(super) forgotten: ForgottenPayments,
    /// True if no earlier process has sent ids of this run.
    pub(super) is_new_run: bool,
}

impl Slice {
    /// Returns a slice of lines, each with its first id. Lines with a `HeldBackReason` are not sent.
    pub(super) fn new(lines: Vec<(TransferLine, TransferId, Option<HeldBackReason>)>, call: u64) -> Self {
        let end = |held: Option<HeldBackReason>| held.map_or(End::UnderWay, End::HeldBack);
        let (lines, ends) = lines.into_iter().map(|(line, id, held)| (line, (id, end(held)))).unzip();
        Self { lines, ends: RefCell::new(ends), call }
    }

    /// Returns the current result of each line.
    pub(super) fn results(&self) -> Vec<(Transfer, End)> {
        let result = |(line, (id, end)): (&TransferLine, &(TransferId, End))| (transfer(line, *id), end.clone());
        self.lines.iter().zip(&*self.ends.borrow()).map(result).collect()
    }

    pub(super) fn result(&self, index: usize) -> End {
        self.ends.borrow()[index].1.clone()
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
    /// Sends the lines, and retries until each is decided or its home decides nothing any more.
    pub(super) async fn decide(&self, slice: &Slice) {
        let is_sent = |index: &usize| !matches!(slice.ends.borrow()[*index].1, End::HeldBack(_));
        let mut undecided: Vec<usize> = (0..slice.lines.len()).filter(is_sent).collect();
        self.find_ids(slice, &mut undecided);
        // `sent` has the lines that their homes may have received in an earlier call with the same id.
        let mut sent = BTreeSet::new();
        // Lines that are looked at again at the end: their reference was used for another payment, or for this one.
        let mut conflicts = Vec::new();
        let mut repeated = Vec::new();
        let mut has_new_ids = self.is_new_run;
        while !undecided.is_empty() {
            undecided.iter().for_each(|index| slice.end(*index, End::UnderWay));
            let replies = self.send(slice, &undecided, std::mem::take(&mut has_new_ids)).await;
            // `expired` and `late` are lines that need a new id, or are undecided. `deciding` are the homes that made
            // progress in this round.
            let mut expired = Vec::new();
            let mut late = Vec::new();
            let mut deciding = BTreeSet::new();
            for (index, result) in undecided.drain(..).zip(replies) {
                if has_expired(&result) {
                    deciding.insert(slice.home(index));
                    sent.remove(&index);
                    expired.push(index);
                    continue;
                }
                let mut end = End::of_line(&slice.lines[index], result);
                if sent.contains(&index) {
                    end = end.after_another_call();
                }
                if matches!(end, End::Unknown(_)) {
                    sent.insert(index);
                }
                match end {
                    End::Approved(approval) => self.forgotten.record_approval(approval),
                    _ if end.is_conflict() => conflicts.push(index),
                    End::Decided(ref receipt) if receipt.was_paid_before() => repeated.push(index),
                    _ => {}
                }
                if end.is_decided() {
                    deciding.insert(slice.home(index));
                } else {
                    late.push(index);
                }
                slice.end(index, end);
            }
            // A home that decided other lines meanwhile is slow, but not down.
            undecided.extend(late.into_iter().filter(|index| deciding.contains(&slice.home(*index))));
            if !expired.is_empty() {
                self.renew_expired_ids(slice, &mut expired).await;
                undecided.append(&mut expired);
                undecided.sort_unstable();
            }
        }
        if !conflicts.is_empty() {
            self.explain(slice, conflicts).await;
        }
        self.check_totals(slice, repeated).await;
        self.add_balances_left(slice).await;
    }

    /// Sends these lines once, as a batch.
    async fn send(&self, slice: &Slice, undecided: &[usize], has_new_ids: bool) -> Vec<Result<Receipt, ClientError>> {
        let legs: Vec<_> = undecided.iter().map(|index| slice.lines[*index].leg(slice.transfer(*index).0)).collect();
        let delivery = Delivery::new(Wait::Local, self.within).without_deadline(has_new_ids);
        let mut results = self.client.prepare_rows(&legs, delivery).send().await;
        for ((index, leg), result) in undecided.iter().zip(&legs).zip(&mut results) {
            if has_expired(result) && matches!(self.forgotten.next(&slice.lines[*index]), Ok(Next::Paid(..))) {
                *result = self.client.find_made(leg, self.within).await;
            }
        }
        results
    }

    /// Finds the next ids of lines whose ids have expired. Only lines that must be sent again stay in `expired`.
    async fn renew_expired_ids(&self, slice: &Slice, expired: &mut Vec<usize>) {
        let ids = expired.iter().map(|index| (&slice.lines[*index], slice.transfer(*index).0));
        let learned = self.forgotten.learn_of_lines(ids).await;
        match learned {
            Ok(without_valid_id) => {
                expired.retain(|index| {
                    let from = slice.lines[*index].triplet.from;
                    let is_ahead =
                        slice.lines[*index].triplets().any(|triplet| without_valid_id.contains(&triplet.from));
                    if is_ahead {
                        slice.end(*index, End::without_id(from.home()));
                    }
                    !is_ahead
                });
                self.find_ids(slice, expired);
            }
            Err(error) => {
                let end = End::forgotten(&error.to_string());
                expired.drain(..).for_each(|index| slice.end(index, end.clone()));
            }
        }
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
