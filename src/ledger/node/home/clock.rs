//! The clocks of a home. They never decide the order of entries. The home uses them to find requests that are too late,
//! and new ids that are too far in the future.
//!
//! Such ids are rejected because the home forgets the smallest ids first, so a client whose clock is ahead could make
//! the ids of all other clients expire (R10).
//!
//! The *steady clock* is monotonic, and measures deadlines. The *wall clock* is compared with the time that each id
//! contains. A *horizon* is the id up to which unknown ids count as expired. An *heir* takes over the accounts of a
//! node that leaves.
//!
//! The wall clock of a shop is not that of its machine, but follows the voters (`known_time.rs`). A voter that has
//! started with an old clock dates its entries in the same way.

mod known_time;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use self::known_time::KnownTime;
pub(crate) use self::known_time::SavedTime;
use super::LocalBank;
use super::limited::LimitedSites;
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::ledger::{ClockLag, Deadline, Memory};
use crate::types::{AccountId, NodeId, TransferId};

/// How far a new id may be ahead of the home's clock.
pub const IDS_AHEAD_MAX: Duration = Duration::from_secs(60);

/// Latest time that an id can hold, in milliseconds since 1970.
const TIME_MAX_MS: u64 = (1 << 48) - 1;

/// How far the horizon of a lost store is ahead of the clocks (R16, R18). It covers clients whose clocks are a
/// little ahead. Clients that generate their own ids cannot pay for this long.
pub(crate) const HORIZON_AHEAD: Duration = Duration::from_secs(3);
const _: () = assert!(HORIZON_AHEAD.as_millis() < IDS_AHEAD_MAX.as_millis());

/// How long a node's report of its own clock overrides reports of other nodes about that clock, in milliseconds.
/// Otherwise nodes would pass on a wrong time for ever after it was corrected.
const FIRST_HAND_MS: u64 = 5_000;

/// Maximum number of expired ids that a home remembers.
const REJECTED_IDS_MAX: usize = 1_024;

/// Reason why an id was rejected because of its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Untimely {
    /// The id is too far ahead of the clock.
    Ahead(TransferId),
    /// The account has forgotten ids up to this one.
    Forgotten(TransferId),
}

/// The clocks that a home knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Clock {
    /// The last reading of the steady clock.
    now: Deadline,
    /// The last reading of the wall clock, in milliseconds since 1970, or 0 before the first reading.
    wall_ms: u64,
    /// The last reading of the machine's own clock.
    machine_ms: Option<u64>,
    /// The time that new entries get. It differs from `wall_ms` only after a start with a clock that may be old.
    date_ms: u64,
    known_time: KnownTime,
    /// False at a node with a vote, whose wall clock is that of its machine.
    is_shop: bool,
    /// True at a voter whose machine's clock has been behind the known time ever since the start.
    is_behind: bool,
    /// True if all nodes read the same wall clock, as with the test clock of a demo.
    is_shared: bool,
    /// The latest new id that is accepted.
    newest: TransferId,
    others: BTreeMap<NodeId, PeerClock>,
    /// Reason for the last rejected id, until the actor reads it.
    untimely: IgnoredInEq<Option<Untimely>>,
    /// The last ids that were rejected because they are forgotten, and their accounts.
    rejected_ids: IgnoredInEq<VecDeque<(TransferId, AccountId)>>,
}

/// The wall clock of another home.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PeerClock {
    /// How far it is ahead of the steady clock of this home.
    ahead_ms: u64,
    /// Until this time of the steady clock, only the node itself can change `ahead_ms`.
    first_hand_until_ms: u64,
}

impl Clock {
    /// Creates the clocks of a home that has no wall clock yet, and so accepts all ids.
    pub(super) fn new(is_shop: bool) -> Self {
        Self {
            now: Deadline(0),
            wall_ms: 0,
            machine_ms: None,
            date_ms: 0,
            known_time: KnownTime::default(),
            is_shop,
            is_behind: false,
            is_shared: false,
            newest: u128::MAX.into(),
            others: BTreeMap::new(),
            untimely: IgnoredInEq::default(),
            rejected_ids: IgnoredInEq::default(),
        }
    }

    #[inline]
    pub(super) fn now(&self) -> Deadline {
        self.now
    }

    #[inline]
    pub(super) fn wall_ms(&self) -> u64 {
        self.wall_ms
    }

    /// Sets the time of the steady clock, which never goes back.
    pub(super) fn set_now(&mut self, now: Deadline) {
        self.now = self.now.max(now);
    }

    /// Sets the time of the machine's clock, and with it the wall clock.
    pub(super) fn set_machine_ms(&mut self, machine_ms: u64) {
        self.machine_ms = Some(machine_ms);
        self.is_behind = self.is_behind && !self.is_shared && self.known_time.has_passed(machine_ms, self.now);

        let follows_voters = self.is_behind || self.is_shop && !self.is_shared;
        let time_ms = if follows_voters { self.known_time.time_ms(machine_ms, self.now) } else { machine_ms };
        self.wall_ms = if self.is_shop { time_ms } else { machine_ms };
        self.date_ms = if self.is_shared { time_ms } else { time_ms.max(self.known_time.earliest_date_ms()) };

        // A shop that only guesses the time accepts all ids, because the guess may be days behind the tills' clocks.
        self.newest = if self.is_guess() { u128::MAX.into() } else { newest_at(self.wall_ms) };
    }

    pub(super) fn share(&mut self) {
        self.is_shared = true;
    }

    pub(super) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Returns an id with the time of the wall clock, for entries that no payment has caused (S9).
    pub(super) fn id_of_now(&self) -> TransferId {
        TransferId::from_parts(self.wall_ms(), 0)
    }

    /// Returns the time of the latest new id that is accepted.
    pub(super) fn newest_ms(&self) -> u64 {
        self.newest.unix_ms()
    }

    /// Returns the time of the wall clock of each other node that is known.
    fn others_ms(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.others.iter().map(|(node, clock)| (*node, self.now.0.saturating_add(clock.ahead_ms)))
    }

    /// Returns true if an id is later than the latest new one that the clock allows.
    #[inline]
    pub(super) fn is_ahead(&self, id: TransferId) -> bool {
        id > self.newest
    }

    /// Returns true if a new id is too far in the future.
    ///
    /// If the account has forgotten later ids, which were accepted while a clock was ahead, the limit counts from
    /// there. Otherwise the account would be blocked until then.
    pub(super) fn is_too_new(&mut self, id: TransferId, owner: Option<AccountId>, memory: &Memory) -> bool {
        let is_near_horizon = |forgotten: TransferId| id <= newest_at(forgotten.unix_ms());
        let too_new = self.is_ahead(id) && !memory.expired_up_to(owner).is_some_and(is_near_horizon);
        if too_new {
            self.untimely.0 = Some(Untimely::Ahead(id));
        }
        too_new
    }

    /// Records an id that was rejected because the account has forgotten later ones.
    pub(super) fn record_forgotten(&mut self, id: TransferId, owner: Option<AccountId>, memory: &Memory) {
        let rejected_ids = &mut self.rejected_ids.0;
        rejected_ids.extend(owner.map(|account| (id, account)));
        if rejected_ids.len() > REJECTED_IDS_MAX {
            rejected_ids.pop_front();
        }
        self.untimely.0 = memory.expired_up_to(owner).map(Untimely::Forgotten);
    }

    /// Returns the accounts that have recently rejected this id because it is forgotten.
    pub(super) fn rejected_ids(&self, id: TransferId) -> impl Iterator<Item = AccountId> {
        self.rejected_ids.0.iter().filter(move |(other, _)| *other == id).map(|(_, account)| *account)
    }

    /// Returns and removes the reason why the last id was rejected because of its time.
    pub(super) fn take_untimely(&mut self) -> Option<Untimely> {
        self.untimely.0.take()
    }
}

/// Returns the last id whose time is `ahead` of `unix_ms`.
fn last_id_after(unix_ms: u64, ahead: Duration) -> TransferId {
    let ahead_ms = u64::try_from(ahead.as_millis()).unwrap_or(u64::MAX);
    TransferId::from_parts(unix_ms.saturating_add(ahead_ms).min(TIME_MAX_MS), u128::MAX)
}

/// Returns the last id that a home accepts when its clock shows `unix_ms`.
fn newest_at(unix_ms: u64) -> TransferId {
    last_id_after(unix_ms, IDS_AHEAD_MAX)
}

/// Returns the latest time that clients of a lost node may have had, if its clock shows `lost_ms`.
///
/// The lost node's clock may have been slow, so two other kinds of time count as well: any clock that is close enough
/// for the node to have accepted its ids, and the time that a majority has reached. A single clock that is far ahead is
/// ignored, because it would lock out all clients.
fn latest_credible_ms(lost_ms: u64, clocks: &BTreeMap<NodeId, u64>) -> u64 {
    let mut times: Vec<_> = clocks.values().copied().collect();
    times.sort_unstable();
    let of_majority = times.get(times.len().saturating_sub(1) / 2).copied();
    let accepted = times.into_iter().filter(|ms| *ms <= newest_at(lost_ms).unix_ms());
    accepted.chain(of_majority).fold(lost_ms, Ord::max)
}

/// The time that a site takes from the voters (D7).
impl Clock {
    /// Returns true if the wall clock is the guess of a shop that has not heard a majority of the voters since its
    /// start.
    pub(super) fn is_guess(&self) -> bool {
        self.machine_ms.is_some() && self.is_shop && self.known_time.is_guess()
    }

    /// Returns true at a voter that has started with an old clock, until that clock is corrected.
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind
    }

    #[inline]
    pub(super) fn date_ms(&self) -> u64 {
        self.date_ms
    }

    /// Returns the time for a new entry, and remembers if that is a guess.
    pub(super) fn date_entry(&mut self) -> u64 {
        if self.machine_ms.is_some() && (self.is_shop || self.is_behind) {
            self.known_time.record_entry(self.date_ms, self.now);
        }
        self.date_ms
    }

    /// Returns how far the wall clock of a shop was behind when it dated this id by a guess, or else 0.
    pub(super) fn lag_ms(&self, id: TransferId) -> u64 {
        if self.is_shop { self.known_time.lag_ms(id.unix_ms()) } else { 0 }
    }

    /// Returns how far a guess was behind when it gave an entry this time, or else 0.
    pub(super) fn lag_of_entry_ms(&self, time_ms: u64) -> u64 {
        self.known_time.lag_of_entry_ms(time_ms)
    }

    pub(super) fn long_lags(&self) -> Vec<ClockLag> {
        self.known_time.long_lags()
    }

    pub(super) fn saved_time(&self) -> SavedTime {
        self.known_time.saved(self.now)
    }

    /// Continues with the time of an earlier process. A sole voter is a majority, so its clock overrides that time.
    pub(super) fn resume_time(&mut self, local: &LocalBank, saved: SavedTime) {
        self.known_time.resume(saved, self.now);
        self.is_behind = !self.is_shop && self.machine_ms.is_some();
        self.follow_voters(local);
    }

    /// Sets the known time from the voters' clocks, once a majority of them is known.
    fn follow_voters(&mut self, local: &LocalBank) {
        let Some(machine_ms) = self.machine_ms else { return };

        let times = self.times_of_voters(local, self.wall_ms);
        let majority = local.voters.majority();
        if times.len() >= majority {
            match self.is_shop {
                true => self.known_time.follow(&times, self.date_ms, self.now),
                false => self.known_time.follow_as_voter(&times, majority, self.date_ms, self.now),
            }
        }
        self.set_machine_ms(machine_ms);
    }
}

/// The clocks of other nodes, and the horizons that follow from them.
impl Clock {
    /// Returns the clocks of all nodes, as this home knows them.
    pub(super) fn clocks(&self, local: &LocalBank) -> BTreeMap<NodeId, u64> {
        let own = (self.wall_ms > 0).then_some((local.me, self.wall_ms));
        self.others_ms().chain(own).collect()
    }

    /// Returns the time that a majority of the voters' clocks has reached, or `None` if too few of them are known.
    pub(super) fn voters_ms(&self, local: &LocalBank) -> Option<u64> {
        if self.is_shared {
            return Some(self.wall_ms);
        }

        let times = self.times_of_voters(local, self.date_ms);
        times.get(times.len().checked_sub(local.voters.majority())?).copied()
    }

    /// Returns the times of the voters whose clocks are known, in ascending order. This node counts with `own_ms`.
    fn times_of_voters(&self, local: &LocalBank, own_ms: u64) -> Vec<u64> {
        let is_voter = |node: NodeId| local.voters.include(node) && local.bank.has_node(node);
        let own = (own_ms > 0).then_some((local.me, own_ms));
        let clocks = self.others_ms().chain(own);
        let mut times: Vec<_> = clocks.filter(|(node, _)| is_voter(*node)).map(|(_, ms)| ms).collect();
        times.sort_unstable();
        times
    }

    /// Merges the clocks that another node reports. The sender's own time replaces the known one. For second-hand
    /// reports the latest time wins, because they age on the way. A shop is trusted only about its own clock.
    pub(super) fn hear(&mut self, local: &LocalBank, sender: NodeId, reported: &BTreeMap<NodeId, u64>) {
        let is_peer = |node: &NodeId| *node != local.me && local.bank.has_node(*node);
        let now_ms = self.now.0;
        for (node, clock_ms) in reported.iter().filter(|(node, _)| is_peer(node)) {
            if *node != sender && local.voters.is_shop(sender) {
                continue;
            }

            let known = self.others.entry(*node).or_default();
            let ahead_ms = clock_ms.saturating_sub(now_ms);
            if *node == sender {
                *known = PeerClock { ahead_ms, first_hand_until_ms: now_ms.saturating_add(FIRST_HAND_MS) };
            } else if now_ms >= known.first_hand_until_ms {
                known.ahead_ms = known.ahead_ms.max(ahead_ms);
            }
        }

        self.follow_voters(local);
    }

    /// Returns the horizon for a block that gives `node` a new store (R16).
    ///
    /// The new store learns the settled ids from the chain. So an id that was dated by a wrong clock need not raise the
    /// horizon, which would lock out all clients whose clocks are right.
    ///
    /// The horizon is never below the node's newest settled id, if that is at most a minute ahead of the node's clock.
    /// The proposer knows that clock from HELLO.
    pub(super) fn horizon_for_new_store(&self, local: &LocalBank, limited: &LimitedSites, node: NodeId) -> TransferId {
        let clock_ms = self.clocks(local).get(&node).copied();
        let settled =
            self.newest_settled_id(local, limited, node).filter(|id| clock_ms.is_none_or(|ms| *id <= newest_at(ms)));
        settled.into_iter().fold(self.last_id_of_lost_store(local, node), Ord::max)
    }

    /// Returns the horizon for a block with which `node` leaves (R18). Its heir knows no id of it, so the horizon also
    /// covers the settled ones.
    pub(super) fn horizon_for_heir(
        &self,
        local: &LocalBank,
        limited: &LimitedSites,
        memory: &Memory,
        node: NodeId,
    ) -> TransferId {
        let settled = self.newest_settled_id(local, limited, node).into_iter();
        if node == local.me {
            // A node that leaves voluntarily knows its greatest id, so the horizon needs no margin. The heir can then
            // accept the payments that are in flight.
            return settled.fold(memory.greatest_id(), Ord::max);
        }

        // The end of a millisecond marks the horizon of a lost store: see `Members::lost_up_to`.
        last_id_after(settled.fold(self.last_id_of_lost_store(local, node), Ord::max).unix_ms(), Duration::ZERO)
    }

    /// Returns the greatest id that a node has settled. Ignores a future id of a limited site, because a thief could
    /// use it to lock out the site's customers (T5).
    fn newest_settled_id(&self, local: &LocalBank, limited: &LimitedSites, node: NodeId) -> Option<TransferId> {
        local.bank.newest_id_of(node).filter(|id| !limited.may_be_limited(node) || !self.is_ahead(*id))
    }

    /// Estimates the last id that the lost store of `node` has refused or cancelled, from the node's clock. If that is
    /// unknown, the latest known clock counts. The result is never below an earlier horizon of the node.
    fn last_id_of_lost_store(&self, local: &LocalBank, node: NodeId) -> TransferId {
        let clocks = self.clocks(local);
        let members = local.bank.members();
        let clock_ms = clocks.get(&node).or(clocks.values().max()).copied().unwrap_or_default();

        let inherited = members.heirs().values().filter(|heir| heir.node == node).map(|heir| heir.above);
        let earlier = inherited.chain(members.horizon_of(node));
        // After a horizon that is far ahead of its clock, a home accepts ids for a minute: see `is_too_new`.
        let earlier = earlier.map(|id| if id > newest_at(clock_ms) { newest_at(id.unix_ms()) } else { id });

        earlier.fold(last_id_after(latest_credible_ms(clock_ms, &clocks), HORIZON_AHEAD), Ord::max)
    }
}

#[cfg(test)]
mod tests;
