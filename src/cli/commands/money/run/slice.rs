//! Sends some lines of a file together, until each is decided or its home decides nothing any more.
//!
//! Such a batch of consecutive lines is called a slice. Each of its lines is an *order* of its own, unless the slice is
//! a group, which is one order.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::end::{End, HeldBackReason, Reply, has_expired, is_deferred};
use super::forgotten::{ForgottenPayments, Next, deciding_parts};
use super::ids::Ids;
use super::lines::TransferLine;
use crate::client::{CheckedLeg, Client, Delivery, Transfer};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::types::{NodeId, TransferId};

/// The result of a line that no site has, and that is still to be sent.
const UNSENT: End = End::HeldBack(HeldBackReason::Interrupt);

const PAID_WITHOUT_LINE: &str =
    "other lines of this file were paid under this run id, without this one; pay it in a file of its own";

/// Consecutive lines of a file, and their current results.
pub(super) struct Slice {
    pub(super) lines: Vec<TransferLine>,
    /// Last id with which each line was sent, and the result.
    ends: RefCell<Vec<(TransferId, End)>>,
    /// Time of the call, in nanoseconds since the run began.
    pub(super) call: u64,
    /// True if all lines are paid, or none.
    pub(super) is_group: bool,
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
    pub(super) fn new(lines: Vec<(TransferLine, Option<HeldBackReason>)>, ids: Ids, call: u64) -> Self {
        let end = |held: Option<HeldBackReason>| held.map_or(UNSENT, End::HeldBack);
        let (ends, lines) = lines.into_iter().map(|(line, held)| ((ids.id(line.key, 0), end(held)), line)).unzip();
        Self { lines, ends: RefCell::new(ends), call, is_group: false }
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
        let Triplet { from, to, amount } = self.lines[index].triplet;
        Transfer(self.id(index), from, to, amount)
    }

    pub(super) fn leg(&self, index: usize) -> CheckedLeg {
        self.lines[index].leg(self.id(index))
    }

    fn id(&self, index: usize) -> TransferId {
        self.ends.borrow()[index].0
    }

    /// Returns the orders that these lines make up.
    fn orders(&self, lines: &[usize]) -> impl Iterator<Item = Range<usize>> {
        lines.chunk_by(|_, _| self.is_group).map(|order| order[0]..order[0] + order.len())
    }

    pub(super) fn end_all(&self, order: Range<usize>, end: &End) {
        for index in order {
            self.end(index, end.clone());
        }
    }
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
    async fn attempt(&self, slice: &Slice, lines: Vec<usize>, at_once: bool) -> Vec<usize> {
        let sent_before: BTreeSet<_> = lines.iter().copied().filter(|index| slice.may_have_arrived(*index)).collect();
        // A line that may be waiting at its home keeps its id, even if greater ones have expired.
        let must_be_sent =
            |order: &Range<usize>| sent_before.contains(&order.start) || self.resume(slice, order.clone(), &[]);
        let sent: Vec<_> = slice.orders(&lines).filter(must_be_sent).flatten().collect();

        let replies = self.send(slice, &sent, at_once, self.is_new_run && sent_before.is_empty()).await;
        let has_group_expired = slice.is_group && replies.iter().any(has_expired);

        let mut again = Vec::new();
        let mut expired = Vec::new();
        let mut expired_replies = Vec::new();
        let mut late = Vec::new();
        let mut deciding_homes = BTreeSet::new();
        for (&index, reply) in sent.iter().zip(replies) {
            if has_group_expired || has_expired(&reply) {
                deciding_homes.insert(slice.home(index));
                slice.end(index, End::UnderWay);
                expired.push(index);
                expired_replies.push(reply);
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
            } else if !slice.is_group {
                late.push(index);
            }
            slice.end(index, if is_deferred && matches!(end, End::NotSent(_)) { UNSENT } else { end });
        }

        // A home that decided other lines meanwhile is slow, but not down.
        again.extend(late.into_iter().filter(|index| deciding_homes.contains(&slice.home(*index))));
        if !expired.is_empty() {
            again.extend(self.resume_expired(slice, &expired, &expired_replies).await);
        }
        again.sort_unstable();

        if !slice.is_group {
            self.describe_earlier(slice, &lines).await;
        }
        again
    }

    /// Completes the results of the lines whose references were used before, for the same payment or for another.
    async fn describe_earlier(&self, slice: &Slice, lines: &[usize]) {
        let ended = |how: fn(&End) -> bool| lines.iter().copied().filter(|index| how(&slice.result(*index))).collect();
        self.explain(slice, ended(End::is_conflict)).await;
        self.check_totals(slice, ended(|end| matches!(end, End::Decided(receipt) if receipt.was_paid_before()))).await;
        self.add_balances_left(slice, lines).await;
    }

    /// Sends these lines once, as a batch or a group. Sites enforce only the deadline of a group.
    async fn send(&self, slice: &Slice, lines: &[usize], at_once: bool, has_new_ids: bool) -> Vec<Reply> {
        let legs: Vec<_> = lines.iter().map(|index| slice.leg(*index)).collect();
        let mut delivery = Delivery::new(Wait::Local, self.within).together(slice.is_group);
        delivery.is_enforced = slice.is_group;
        delivery.has_new_ids = has_new_ids;

        let client = if at_once { &self.client.at_once() } else { &self.client };
        client.prepare_rows(&legs, delivery).send().await
    }

    /// Searches the chain for the orders whose ids have expired, given the reply to each of their lines. Returns the
    /// lines to send again.
    async fn resume_expired(&self, slice: &Slice, lines: &[usize], replies: &[Reply]) -> Vec<usize> {
        let payers: Vec<_> =
            lines.iter().zip(replies).map(|(index, reply)| deciding_parts(&slice.lines[*index], reply)).collect();
        let ids = payers.iter().zip(lines).map(|(payers, index)| (payers.as_slice(), slice.id(*index)));
        let learned = if slice.is_group {
            let Some(learned) = self.learn_of_group(slice, replies, ids).await else { return Vec::new() };
            learned
        } else {
            self.forgotten.learn_of_lines(ids).await
        };

        let mut again = Vec::new();
        for (position, order) in slice.orders(lines).enumerate() {
            let own = position..position + order.len();
            let without_id =
                learned.as_ref().map(|all| payers[own.clone()].iter().flatten().find(|payer| all.contains(payer)));
            match without_id {
                Ok(None) if self.resume(slice, order.clone(), &replies[own]) => again.extend(order),
                Ok(None) => {}
                Ok(Some(payer)) => slice.end_all(order, &End::without_id(payer.home())),
                Err(error) => slice.end_all(order, &End::forgotten(&error.to_string())),
            }
        }
        again
    }

    /// Gives an order its next ids, or its results if the chain has it. Returns true if the order must be sent.
    ///
    /// `replies` is empty unless the order's site has just answered that its ids have expired.
    fn resume(&self, slice: &Slice, order: Range<usize>, replies: &[Reply]) -> bool {
        let set = |index: usize, id, end| slice.ends.borrow_mut()[index] = (id, end);
        match self.forgotten.next(&slice.lines[order.clone()]) {
            Ok(Next::Ask(step)) => {
                for index in order.clone() {
                    set(index, self.ids.id(slice.lines[index].key, step), End::UnderWay);
                }
            }
            Ok(Next::Paid(answers)) => {
                for (index, answer) in order.clone().zip(answers) {
                    let line = &slice.lines[index];
                    match (answer, replies.get(index - order.start)) {
                        // Equal lines exchange their ids when they are moved, and then only the site finds a reference.
                        (Some((id, Err(_))), None) if line.details.reference.is_some() => set(index, id, End::UnderWay),
                        (None | Some((_, Err(_))), Some(Ok(receipt))) if receipt.is_approved() => {
                            slice.end(index, End::of_line(line, Ok(receipt.clone())));
                        }
                        (Some((id, answer)), _) => set(index, id, End::of_line(line, answer)),
                        (None, _) => slice.end(index, End::conflict(PAID_WITHOUT_LINE.to_owned())),
                    }
                }
            }
            Err(error) => slice.end_all(order.clone(), &End::forgotten(&error.to_string())),
        }
        *slice.result(order.start) == End::UnderWay
    }
}
