//! Remembers up to which time the chain has all entries of each site (V11), so that an absent site does not make the
//! reports of earlier periods incomplete.

use std::collections::{BTreeMap, BTreeSet};

use actix::{Context, Handler, Message as ActixMessage};
use serde::{Deserialize, Serialize};

use super::{Absences, Board};
use crate::actors::message::{Collected, Happened, LinkChanged};
use crate::ledger::Block;
use crate::types::{Height, NodeId};
use crate::wire::wall_clock_ms;

/// An entry that is dated further ahead than this has a wrong date, which says nothing about its site's other entries.
const AHEAD_MAX_MS: u64 = 60_000;

/// A collection has ended, which was requested at this time.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct LogsSettled {
    pub(crate) requested_ms: u64,
    pub(crate) collected: Collected,
}

/// The chain up to `height` has all entries that a site has made before `before_ms`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct SettledMark {
    pub(super) before_ms: u64,
    pub(super) height: Height,
}

impl Absences {
    /// Returns the time before which a chain of this height has all entries, for each site where that is known.
    pub(in crate::actors::board) fn settled_before_ms(&self, height: Height) -> BTreeMap<NodeId, u64> {
        let now_ms = wall_clock_ms();
        let marks = self.contacts.iter().filter_map(|(site, contact)| Some((*site, contact.settled?)));
        let valid = marks.filter(|(_, mark)| mark.height <= height && mark.before_ms <= now_ms);
        valid.map(|(site, mark)| (site, mark.before_ms)).collect()
    }

    pub(super) fn record_settlements(&mut self, event: &Happened) {
        match event {
            // The saved marks may belong to a chain that this store has lost.
            Happened::Started { admitted, height, .. } => {
                for contact in self.contacts.values_mut() {
                    contact.settled.take_if(|mark| !admitted || mark.height > *height);
                }
            }

            // A peer that waits for its admission has a new store, and so an empty log.
            Happened::Link(LinkChanged { peer, up: true, votes: false }) => {
                self.advance_mark(*peer, SettledMark { before_ms: wall_clock_ms(), height: Height(0) });
            }

            Happened::Applied(block) => self.record_newest_entries(block),
            _ => {}
        }
    }

    /// A log is settled in order, so the chain has all entries that are older than the last one of each run.
    fn record_newest_entries(&mut self, block: &Block) {
        let now_ms = wall_clock_ms();
        for run in block.runs() {
            let last = run.operations.len().saturating_sub(1);
            let time_ms = block.extras_of(run.origin).time_ms(last);
            if let Some(time_ms) = time_ms.filter(|time_ms| *time_ms <= now_ms.saturating_add(AHEAD_MAX_MS)) {
                self.advance_mark(run.origin, SettledMark { before_ms: time_ms.min(now_ms), height: block.height() });
            }
        }
    }

    /// Replaces the mark of a site if it is earlier, or if it lies in the future because this node's clock was wrong.
    pub(super) fn advance_mark(&mut self, site: NodeId, new: SettledMark) {
        let mark = &mut self.contacts.entry(site).or_default().settled;
        if mark.is_none_or(|old| old.before_ms < new.before_ms || old.before_ms > wall_clock_ms()) {
            *mark = Some(new);
        }
    }
}

impl Handler<LogsSettled> for Board {
    type Result = ();

    fn handle(&mut self, LogsSettled { requested_ms, collected }: LogsSettled, _: &mut Context<Self>) {
        let sites: BTreeSet<_> = self.status.homes.keys().copied().collect();
        self.change_absences(|absences| {
            for site in sites.difference(&collected.not_heard) {
                absences.advance_mark(*site, SettledMark { before_ms: requested_ms, height: collected.height });
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Hash;

    fn settled_at_height_five(before_ms: u64) -> (NodeId, Absences) {
        let site = "C".parse().unwrap();
        let mut absences = Absences::default();
        absences.advance_mark(site, SettledMark { before_ms, height: Height(5) });
        (site, absences)
    }

    #[test]
    fn v11_a_mark_counts_only_with_the_chain_that_it_describes() {
        let (site, absences) = settled_at_height_five(1_000);
        assert_eq!(absences.settled_before_ms(Height(4)), [].into());
        assert_eq!(absences.settled_before_ms(Height(5)), [(site, 1_000)].into());

        for (admitted, height, marks) in [(true, 5, 1), (true, 4, 0), (false, 5, 0)] {
            let (_, mut absences) = settled_at_height_five(1_000);
            absences.record_settlements(&Happened::Started { admitted, height: Height(height), tip: Hash::ZERO });
            assert_eq!(absences.settled_before_ms(Height(9)).len(), marks, "{admitted} {height}");
        }
    }

    #[test]
    fn v11_a_mark_from_a_clock_that_was_ahead_does_not_count_and_is_replaced() {
        let (site, mut absences) = settled_at_height_five(u64::MAX);
        assert_eq!(absences.settled_before_ms(Height(9)), [].into());

        for before_ms in [2_000, 1_000] {
            absences.advance_mark(site, SettledMark { before_ms, height: Height(6) });
            assert_eq!(absences.settled_before_ms(Height(9)), [(site, 2_000)].into());
        }
    }
}
