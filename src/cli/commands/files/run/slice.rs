//! Sends some lines of a file together, until each is decided or its home decides nothing any more.
//!
//! Such a batch of consecutive lines is called a slice. Each of its lines is an *order* of its own, unless the slice is
//! a group, which is one order.
//!
//! A line keeps its id for as long as a site may have it. Only a reference allows a new id after that, because the site
//! then recognizes the line by its reference.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::balancing::LineFlags;
use super::conflicts::LOOKUPS_IN_FLIGHT;
use super::earlier::ReferenceSearch;
use super::end::{End, HeldBackReason, Reply, has_expired, is_deferred, is_turned_away};
use super::lines::TransferLine;
use super::pay_outs::Outages;
use super::stretches::site_of;
use crate::client::{CheckedLeg, Client, Delivery, Transfer};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::types::{NodeId, TransferId};

/// The result of a line that no site has, and that is still to be sent.
const UNSENT: End = End::HeldBack(HeldBackReason::Interrupt);

/// Maximum number of ids of one line that a site may reject for their time. The site's clock is known by then.
const REJECTIONS_MAX: u8 = 4;

/// Consecutive lines of a file, and their current results.
pub(super) struct Slice {
    pub(super) lines: Vec<TransferLine>,
    states: RefCell<Vec<LineState>>,
    /// Time of the call, in nanoseconds since the run began.
    pub(super) call: u64,
    /// True if all lines are paid, or none.
    pub(super) is_group: bool,
}

struct LineState {
    id: TransferId,
    end: End,
    /// Number of earlier ids that a site has rejected for their time.
    rejections: u8,
}

/// Access of a run to all homes.
pub(super) struct Homes {
    pub(super) client: Client,
    pub(super) within: Duration,
    pub(super) flags: LineFlags,
    pub(super) search: ReferenceSearch,
    pub(super) outages: Outages,
}

impl Slice {
    /// Returns a slice of lines, each with a new id. Lines with a `HeldBackReason` are not sent.
    pub(super) fn new(lines: Vec<(TransferLine, Option<HeldBackReason>)>, homes: &Homes, call: u64) -> Self {
        let with_state = |(line, held): (TransferLine, Option<HeldBackReason>)| {
            (LineState { id: homes.new_id(&line), end: held.map_or(UNSENT, End::HeldBack), rejections: 0 }, line)
        };
        let (states, lines) = lines.into_iter().map(with_state).unzip();
        Self { lines, states: RefCell::new(states), call, is_group: false }
    }

    /// Returns the positions of the lines of a new slice that are not held back.
    pub(super) fn sendable(&self) -> Vec<usize> {
        (0..self.lines.len()).filter(|index| *self.result(*index) == UNSENT).collect()
    }

    pub(super) fn result(&self, index: usize) -> Ref<'_, End> {
        Ref::map(self.states.borrow(), |states| &states[index].end)
    }

    /// Returns true if the home of an undecided line may have received it.
    pub(super) fn may_have_arrived(&self, index: usize) -> bool {
        matches!(*self.result(index), End::Unknown(_))
    }

    pub(super) fn home(&self, index: usize) -> NodeId {
        self.lines[index].triplet.from.home()
    }

    pub(super) fn end(&self, index: usize, end: End) {
        self.states.borrow_mut()[index].end = end;
    }

    pub(super) fn transfer(&self, index: usize) -> Transfer {
        let Triplet { from, to, amount } = self.lines[index].triplet;
        Transfer(self.id(index), from, to, amount)
    }

    pub(super) fn leg(&self, index: usize) -> CheckedLeg {
        self.lines[index].leg(self.id(index))
    }

    fn id(&self, index: usize) -> TransferId {
        self.states.borrow()[index].id
    }

    /// Returns the orders that these lines make up.
    fn orders(&self, lines: &[usize]) -> impl Iterator<Item = Range<usize>> {
        lines.chunk_by(|_, _| self.is_group).map(|order| order[0]..order[0] + order.len())
    }
}

impl Homes {
    pub(super) fn new_id(&self, line: &TransferLine) -> TransferId {
        let site = site_of(line);
        self.client.new_id_for(line.triplet.from.whole().at(site).unwrap_or(line.triplet.from))
    }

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
        let unpaid = self.skip_paid_elsewhere(slice, lines.clone()).await;
        let sent = self.skip_incomplete_pay_outs(slice, unpaid).await;

        let retries = self.send(slice, &sent, at_once).await;
        for &index in retries.delayed.iter().filter(|index| !slice.may_have_arrived(**index)) {
            self.renew(slice, index);
        }
        let mut again = retries.delayed;
        again.extend(self.replace_ids(slice, &retries.with_invalid_id).await);
        again.sort_unstable();

        self.compare_with_earlier(slice, &sent).await;
        self.check_pay_outs(slice, &lines).await;
        again
    }

    /// Sends these lines once, as a batch or a group, and records their results. Sites enforce only the deadline of a
    /// group.
    async fn send(&self, slice: &Slice, lines: &[usize], at_once: bool) -> Retries {
        let mut retries = Retries::default();
        if lines.is_empty() {
            return retries;
        }
        let sent_before: BTreeSet<_> = lines.iter().copied().filter(|index| slice.may_have_arrived(*index)).collect();
        let legs: Vec<_> = lines.iter().map(|index| slice.leg(*index)).collect();
        for &index in lines {
            slice.end(index, End::UnderWay);
        }

        let mut delivery = Delivery::new(Wait::Local, self.within).together(slice.is_group);
        delivery.is_enforced = slice.is_group;
        delivery.is_at_once = at_once;

        let replies: Vec<Reply> = self.client.prepare_rows(&legs, delivery).send().await;
        let is_in_time = !delivery.left().is_zero();

        let mut late = Vec::new();
        let mut deciding_homes = BTreeSet::new();
        for (&index, reply) in lines.iter().zip(replies) {
            // A site may still pay an earlier call with an id that it turns away now, so no search could rule that out.
            let may_get_new_id = !sent_before.contains(&index) || slice.lines[index].has_reference();
            let has_invalid_id = has_expired(&reply) || is_in_time && may_get_new_id && is_turned_away(&reply);
            let is_deferred = at_once && is_deferred(&reply);
            let mut end = End::of_line(&slice.lines[index], reply);
            if sent_before.contains(&index) {
                end = end.after_another_call();
            }

            if has_invalid_id {
                retries.with_invalid_id.push(index);
            } else if is_deferred {
                retries.delayed.push(index);
            } else if end.is_decided() {
                deciding_homes.insert(slice.home(index));
            } else if !slice.is_group {
                late.push(index);
            }
            slice.end(index, end);
        }

        // A home that decided other lines meanwhile is slow, but not down.
        retries.delayed.extend(late.into_iter().filter(|index| deciding_homes.contains(&slice.home(*index))));
        if slice.is_group && !retries.with_invalid_id.is_empty() {
            retries.with_invalid_id = lines.to_vec();
        }
        retries
    }

    /// Gives new ids to the orders whose ids a site does not accept, if that cannot pay them twice. Returns their
    /// lines.
    async fn replace_ids(&self, slice: &Slice, lines: &[usize]) -> Vec<usize> {
        let mut again = Vec::new();
        let mut forgotten = Vec::new();
        for order in slice.orders(lines) {
            let has_references = slice.lines[order.clone()].iter().all(TransferLine::has_reference);
            if !has_references && order.clone().any(|index| slice.may_have_arrived(index)) {
                forgotten.extend(order);
            } else if slice.states.borrow()[order.start].rejections < REJECTIONS_MAX {
                slice.states.borrow_mut()[order.start].rejections += 1;
                order.clone().for_each(|index| self.renew(slice, index));
                again.extend(order);
            }
        }

        // Only the history shows whether a line without a reference was paid before its site forgot the id.
        let look_up = async |index: usize| {
            let reply = self.client.look_up_row(&slice.leg(index), self.within).await;
            slice.end(index, End::of_line(&slice.lines[index], reply).after_another_call());
        };
        iter(forgotten).for_each_concurrent(LOOKUPS_IN_FLIGHT, look_up).await;
        again
    }

    /// Gives a line a new id, so that the id is young when the line is sent again.
    fn renew(&self, slice: &Slice, index: usize) {
        slice.states.borrow_mut()[index].id = self.new_id(&slice.lines[index]);
        if !slice.may_have_arrived(index) {
            slice.end(index, UNSENT);
        }
    }
}

/// The lines of a call that may be sent again.
#[derive(Default)]
struct Retries {
    /// Lines that their site has deferred, or has not decided in time.
    delayed: Vec<usize>,
    /// Lines whose ids are too old or too new for their site.
    with_invalid_id: Vec<usize>,
}
