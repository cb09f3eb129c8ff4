//! Remembers up to which time the chain has all entries of each site (V11), so that an absent site does not make the
//! reports of earlier periods incomplete.
//!
//! A site dates its entries by its own clock. That clock may be slow, or it may be fast and then be corrected, so **a
//! mark is never later than the site's clock or this node's clock.** It is dated by the earlier of the two, and falls
//! when either of them is seen to fall.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{Context, Handler, Message as ActixMessage};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Absences, Board};
use crate::actors::message::{Collected, Happened, LinkChanged};
use crate::ledger::Block;
use crate::types::{Height, NodeId};
use crate::wire::clock::test_clock_offset_ms;

/// The largest difference between two readings of a clock that is no jump. A peer's reading is up to a second old when
/// it is sent, and the network adds its delay.
const JITTER_MS: u64 = 3_000;

/// The time for which a reading is valid. A connected site sends one at least every two seconds.
const READING_VALID: Duration = Duration::from_secs(5);

/// A collection has ended, which was requested at this moment.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct LogsSettled {
    pub(crate) requested: Instant,
    pub(crate) collected: Collected,
}

/// The chain up to `height` has all entries that a site has dated, or will date, before `before_ms`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct SettledMark {
    before_ms: u64,
    height: Height,
}

/// The time that a clock showed at a moment.
#[derive(Clone, Copy)]
struct Reading {
    ms: u64,
    at: Instant,
}

impl Reading {
    /// Returns the time that the clock shows at another moment, unless it jumps in between.
    fn ms_at(self, moment: Instant) -> u64 {
        let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let later_ms = self.ms.saturating_add(millis(moment.saturating_duration_since(self.at)));
        later_ms.saturating_sub(millis(self.at.saturating_duration_since(moment)))
    }
}

/// The first and the last reading of a clock since it has jumped, or was out of sight.
#[derive(Clone, Copy)]
pub(super) struct WatchedClock {
    first: Reading,
    last: Reading,
}

impl WatchedClock {
    fn is_watched_at(&self, moment: Instant) -> bool {
        (self.first.at..=self.last.at + READING_VALID).contains(&moment)
    }
}

/// The clocks.
impl Absences {
    /// Records a reading of a site's clock, which limits the site's mark. The clock of this node limits all marks.
    fn record_clock(&mut self, me: NodeId, site: NodeId, last: Reading) {
        if let Some(clock) = self.clocks.get_mut(&site)
            && clock.is_watched_at(last.at)
            && clock.last.ms_at(last.at).abs_diff(last.ms) <= JITTER_MS
        {
            clock.last = last;
            return;
        }

        self.clocks.insert(site, WatchedClock { first: last, last });
        let limited = self.contacts.iter_mut().filter(|(other, _)| site == me || site == **other);
        for mark in limited.filter_map(|(_, contact)| contact.settled.as_mut()) {
            if mark.before_ms > last.ms {
                mark.before_ms = last.ms;
                self.saved_ms = None;
            }
        }
    }

    /// Returns the earlier of the two clocks at a moment, if both have been watched since then without a jump.
    fn earlier_clock_ms(&self, me: NodeId, site: NodeId, moment: Instant) -> Option<u64> {
        let time_of =
            |node| Some(self.clocks.get(&node).filter(|clock| clock.is_watched_at(moment))?.last.ms_at(moment));
        let own_ms = time_of(me)?;
        let sites_ms = time_of(site)?;
        Some(own_ms.min(sites_ms))
    }

    /// Returns a lower bound for the clock at `moment` of a shop from which this node gets no readings. All connected
    /// shops follow the time of the voters (D7).
    fn other_shops_clock_ms(&self, me: NodeId, voters: &BTreeSet<NodeId>, moment: Instant) -> Option<u64> {
        let earliest_ms = voters.iter().filter_map(|voter| self.earlier_clock_ms(me, *voter, moment)).min()?;
        Some(earliest_ms.saturating_sub(JITTER_MS))
    }
}

/// The marks.
impl Absences {
    /// Returns the time before which a chain of this height has all entries, for each site where that is known.
    pub(in crate::actors::board) fn settled_before_ms(&self, me: NodeId, height: Height) -> BTreeMap<NodeId, u64> {
        // Saved marks count only once this node's clock has limited them.
        if !self.clocks.contains_key(&me) {
            return BTreeMap::new();
        }
        let marks = self.contacts.iter().filter_map(|(site, contact)| Some((*site, contact.settled?)));
        marks.filter(|(_, mark)| mark.height <= height).map(|(site, mark)| (site, mark.before_ms)).collect()
    }

    pub(super) fn record_settlements(&mut self, me: NodeId, event: &Happened) {
        match event {
            // The saved marks may belong to a chain that this store has lost.
            Happened::Started { admitted, height, .. } => {
                for contact in self.contacts.values_mut() {
                    contact.settled.take_if(|mark| !admitted || mark.height > *height);
                }
            }

            // A peer that waits for its admission has a new store, and so an empty log.
            Happened::Link(LinkChanged { peer, up: true, votes: false }) => self.record_empty_log(me, *peer, Height(0)),

            Happened::Applied(block) => self.record_newest_entries(me, block),
            _ => {}
        }
    }

    /// Records that a site has no unsettled entry now. If its clock is not known yet, the first reading limits the mark.
    pub(super) fn record_empty_log(&mut self, me: NodeId, site: NodeId, height: Height) {
        let now = Instant::now();
        let time_of = |node| Some(self.clocks.get(&node)?.last.ms_at(now));
        let Some(own_ms) = time_of(me) else { return };
        let before_ms = own_ms.min(time_of(site).unwrap_or(own_ms));
        self.advance_mark(site, SettledMark { before_ms, height });
    }

    /// A log is settled in order, so the chain has all entries that are older than the last one of each run.
    ///
    /// That holds only if the site's clock has not fallen since, so the date must lie within the time for which this
    /// node has watched that clock. An old block, or one from an absent site, therefore creates no mark.
    fn record_newest_entries(&mut self, me: NodeId, block: &Block) {
        let now = Instant::now();
        for run in block.runs() {
            let site = run.origin;
            let Some(dated_ms) = block.extras_of(site).time_ms(run.operations.len().saturating_sub(1)) else {
                continue;
            };
            let Some(now_ms) = self.earlier_clock_ms(me, site, now) else { continue };

            let watched_ms = self.clocks[&site].first.ms..=now_ms.saturating_add(JITTER_MS);
            if watched_ms.contains(&dated_ms) {
                // The date is a newer reading of the site's clock than any that it has sent.
                let before_ms = dated_ms.min(self.clocks[&me].last.ms_at(now));
                self.advance_mark(site, SettledMark { before_ms, height: block.height() });
            }
        }
    }

    fn advance_mark(&mut self, site: NodeId, new: SettledMark) {
        let mark = &mut self.contacts.entry(site).or_default().settled;
        if mark.is_none_or(|old| old.before_ms < new.before_ms) {
            *mark = Some(new);
        }
    }
}

impl Board {
    /// Records the time of this node, and the time that a peer has just reported for itself.
    pub(in crate::actors::board) fn record_clocks(&mut self, own_ms: u64, peer_clock: Option<(NodeId, u64)>) {
        let me = self.status.node;
        let at = Instant::now();

        // All nodes of a demo read one clock, so they know of its jumps before their peers report them.
        let is_shared = test_clock_offset_ms().is_some();
        let peer_clock = peer_clock.map(|(peer, ms)| (peer, if is_shared { own_ms } else { ms }));

        self.change_absences(|absences| {
            for (site, ms) in [(me, own_ms)].into_iter().chain(peer_clock) {
                absences.record_clock(me, site, Reading { ms, at });
            }
        });
    }
}

impl Handler<LogsSettled> for Board {
    type Result = ();

    fn handle(&mut self, LogsSettled { requested, collected }: LogsSettled, _: &mut Context<Self>) {
        let me = self.status.node;
        let sites: BTreeSet<_> = self.status.homes.keys().copied().collect();
        let voters = self.voters.clone();
        let is_shop = |node: &NodeId| !voters.is_empty() && !voters.contains(node);

        self.change_absences(|absences| {
            for site in sites.difference(&collected.not_heard) {
                // Shops do not receive each other's readings, and no node accepts those of a limited site (T2).
                let has_no_readings = is_shop(&me) || !absences.clocks.contains_key(site);
                let clock_ms = match has_no_readings && is_shop(site) && *site != me {
                    true => absences.other_shops_clock_ms(me, &voters, requested),
                    false => absences.earlier_clock_ms(me, *site, requested),
                };
                if let Some(before_ms) = clock_ms {
                    absences.advance_mark(*site, SettledMark { before_ms, height: collected.height });
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Hash;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn nodes() -> [NodeId; 3] {
        ["A", "B", "C"].map(|name| name.parse().unwrap())
    }

    /// Returns the state of A, which knows that the logs of B and C were empty at `NOW_MS` and height 5.
    fn settled_at_height_five(at: Instant) -> Absences {
        let [a, b, c] = nodes();
        let mut absences = Absences::default();
        absences.record_clock(a, a, Reading { ms: NOW_MS, at });
        for site in [b, c] {
            absences.advance_mark(site, SettledMark { before_ms: NOW_MS, height: Height(5) });
        }
        absences
    }

    fn marks(absences: &Absences, height: u64) -> Vec<u64> {
        absences.settled_before_ms(nodes()[0], Height(height)).into_values().collect()
    }

    #[test]
    fn v11_a_mark_counts_only_with_the_chain_that_it_describes() {
        let absences = settled_at_height_five(Instant::now());
        assert_eq!((marks(&absences, 4), marks(&absences, 5)), (vec![], vec![NOW_MS; 2]));

        for (admitted, height, count) in [(true, 5, 2), (true, 4, 0), (false, 5, 0)] {
            let mut absences = settled_at_height_five(Instant::now());
            let started = Happened::Started { admitted, height: Height(height), tip: Hash::ZERO };
            absences.record_settlements(nodes()[0], &started);
            assert_eq!(marks(&absences, 9).len(), count, "{admitted} {height}");
        }
    }

    #[test]
    fn v11_a_mark_falls_with_either_clock_and_does_not_rise_with_it_again() {
        let [a, _, c] = nodes();
        let at = Instant::now();
        let mut absences = settled_at_height_five(at);

        absences.record_clock(a, c, Reading { ms: NOW_MS - 90_000, at });
        assert_eq!(marks(&absences, 5), [NOW_MS, NOW_MS - 90_000]);

        for ms in [NOW_MS - 20_000, NOW_MS + 20_000] {
            absences.record_clock(a, a, Reading { ms, at });
            assert_eq!(marks(&absences, 5), [NOW_MS - 20_000, NOW_MS - 90_000]);
        }
    }

    #[test]
    fn v11_a_clock_counts_only_while_it_is_watched() {
        let [a, _, c] = nodes();
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let mut absences = Absences::default();
        absences.record_clock(a, c, Reading { ms: NOW_MS - 20_000, at: after(1) });
        for seconds in 0..9 {
            absences.record_clock(a, a, Reading { ms: NOW_MS + seconds * 1_000, at: after(seconds) });
        }

        let times = [0, 2, 8].map(|seconds| absences.earlier_clock_ms(a, c, after(seconds)));
        assert_eq!(times, [None, Some(NOW_MS - 19_000), None]);
    }
}
