//! When clients requested each entry, and when they learned of its approval (it is *confirmed* then).
//!
//! The history checker uses this to check real-time order: an answer must reflect what was confirmed before its request
//! was sent, and nothing that was first requested after the answer arrived.

use std::collections::BTreeMap;

use crate::ledger::{Action, Entry};
use crate::types::{AccountId, Height, NodeId, Seq};

/// An entry, and the times of its request and its answer.
pub(super) struct EntryTimes {
    pub(super) entry: Entry,
    /// The height at which the entry is settled. `None` if it is only in a log.
    pub(super) height: Option<Height>,
    /// The time at which a client first sent the request.
    pub(super) requested: u64,
    /// The time at which a client first learned of the approval. `None` if none did.
    pub(super) confirmed: Option<u64>,
}

#[derive(Default)]
struct HomeTimes {
    /// Sorted by time. For each confirmation: the greatest seq confirmed until then. An answer to a later request must
    /// include the home's log at least up to that seq.
    confirmed: Vec<(u64, Seq)>,
    /// Sorted by time. For each request: the smallest seq requested from then on. An earlier answer cannot include that
    /// entry, nor any after it.
    requested: Vec<(u64, Seq)>,
}

/// A transfer into an account: the time of its confirmation, the height at which it is settled, and its seq.
type Credit = (u64, Height, Seq);

/// Stands for the height of an unsettled credit. It is above all real heights, so no block includes the credit.
const UNSETTLED: Height = Height(u64::MAX);

/// Tells by binary search which entries an answer must include, and which it cannot include.
#[derive(Default)]
pub(super) struct TimeIndex {
    homes: BTreeMap<NodeId, HomeTimes>,
    /// Credits by receiving account and approving node, sorted by time. Each element has the height and seq of the
    /// credit that settles last among those confirmed until then: a height that includes this one includes them all.
    credits: BTreeMap<(AccountId, NodeId), Vec<Credit>>,
}

impl TimeIndex {
    pub(super) fn new(moments: &[EntryTimes]) -> Self {
        let mut sorted = Self::default();
        for EntryTimes { entry, height, requested, confirmed } in moments {
            let home = sorted.homes.entry(entry.origin).or_default();
            home.requested.push((*requested, entry.seq));
            let Some(confirmed) = *confirmed else { continue };
            home.confirmed.push((confirmed, entry.seq));
            if let Action::Transfer { to, .. } = entry.operation.action {
                let credit = (confirmed, height.unwrap_or(UNSETTLED), entry.seq);
                sorted.credits.entry((to, entry.origin)).or_default().push(credit);
            }
        }

        // Turn the lists into running maxima (for requests: minima, from the end), so that one element answers a query.
        for home in sorted.homes.values_mut() {
            home.confirmed.sort_unstable();
            let mut greatest = Seq(0);
            for (_, seq) in &mut home.confirmed {
                greatest = greatest.max(*seq);
                *seq = greatest;
            }
            home.requested.sort_unstable();
            let mut least = Seq(u64::MAX);
            for (_, seq) in home.requested.iter_mut().rev() {
                least = least.min(*seq);
                *seq = least;
            }
        }

        for credits in sorted.credits.values_mut() {
            credits.sort_unstable();
            let mut last = (Height(0), Seq(0));
            for (_, height, seq) in credits {
                last = last.max((*height, *seq));
                (*height, *seq) = last;
            }
        }
        sorted
    }

    /// Returns the greatest seq of `home` that was confirmed before `when`, or 0 if there is none.
    pub(super) fn last_confirmed_before(&self, home: NodeId, when: u64) -> Seq {
        let confirmed = self.homes.get(&home).map_or(&[][..], |home| &home.confirmed);
        let count = confirmed.partition_point(|(moment, _)| *moment < when);
        count.checked_sub(1).map_or(Seq(0), |last| confirmed[last].1)
    }

    /// Returns the first entry of a home that was only requested after `when`.
    pub(super) fn first_requested_after(&self, home: NodeId, when: u64) -> Option<Seq> {
        let requested = self.homes.get(&home).map_or(&[][..], |home| &home.requested);
        requested.get(requested.partition_point(|(moment, _)| *moment <= when)).map(|(_, seq)| *seq)
    }

    /// Returns a credit of `account` that a client knew before `when`, and that is not settled up to `height`. Only
    /// considers origins for which `counted` returns true.
    pub(super) fn missing_credit(
        &self,
        account: AccountId,
        when: u64,
        height: Height,
        counted: impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, Seq)> {
        for (origin, _) in self.homes.iter().filter(|(origin, _)| counted(**origin)) {
            let Some(credits) = self.credits.get(&(account, *origin)) else { continue };
            let count = credits.partition_point(|(confirmed, ..)| *confirmed < when);
            let Some((_, settled, seq)) = count.checked_sub(1).map(|last| credits[last]) else { continue };
            if settled > height {
                return Some((*origin, seq));
            }
        }
        None
    }
}
