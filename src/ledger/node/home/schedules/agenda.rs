//! The queue of this home's *chores*, and the pace at which they are done. A chore is the sweep of an expired account,
//! a periodic refill, or the expiry date for a card that a limited site has issued as a replacement.
//!
//! The agenda only says when to look at an account, and `chores.rs` then decides by the account's state. An outdated
//! item is therefore harmless, and need not be removed. The agenda is not stored, because a start computes it from
//! the chain.
//!
//! Times in milliseconds are those of the voters. A [`Deadline`] is a time of the steady clock.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::early_sales::LEAD_MAX_MS;
use super::heard_sites::{CLOCK_ERROR_MAX_MS, HeardSites};
use super::hindered::Hindered;
use super::{EarlySales, StoppedRenewals, Timing, packs};
use crate::ledger::chain::accounts::Place;
use crate::ledger::chain::bank::schedules::{EndRecord, ScheduleEvent};
use crate::ledger::node::home::{ArrivalNumber, Links, LocalBank, successors};
use crate::ledger::{Action, Block, Change, Deadline, DueWork, End, LEVEL_WITH_RENEWALS, OverdueReason, Schedule};
use crate::types::{AccountId, Amount, NodeId};

/// Pause after a turn that has left work, in milliseconds. Payments are decided meanwhile.
const PAUSE_MS: u64 = 10;

/// Longest time between two turns. It is short, because a change of the clocks can make chores due at any time.
const IDLE_MS: u64 = 1_000;

/// The times of chores are rounded up to a multiple of this, so that many share one.
const ROUNDED_TO_MS: u64 = 100;

/// Time for which a collection of all logs is recent enough for sweeps and refills.
const CLEARED_FOR_MS: u64 = 1_000;

/// Time until a failed chore is tried again. Each failed chore adds a millisecond, which bounds the rate of retries.
const RETRY_MS: u64 = 2_000;

/// Time until a site that has kept the money of an expired account is asked again. Each request needs a collection.
const FETCH_AGAIN_MS: u64 = 30_000;

/// If the voters' time moves by more than this against the steady clock, their clocks count as having been reset.
const JUMP_MS: u64 = 60_000;

/// The work for one account, by its position in the table of balances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::ledger::node::home) enum Chore {
    Refill(Place),
    Sweep(Place),
    /// The account, which may have another home, lacks the expiry date of a card that it replaces (C10).
    PassDate(Place),
}

/// The times for which the sweep of an account waits.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct SweepTimes {
    /// The end of the grace period.
    pub(super) due_ms: u64,
    /// `None` if no site can have renewed the account.
    pub(super) loads_end: Option<LoadsEnd>,
}

/// The time after which no site accepts a load of an account. The sites that renew it must be heard since (G3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct LoadsEnd {
    pub(in crate::ledger::node::home) ms: u64,
    /// False if only the sites that follow an earlier rule renew the account (G5).
    pub(super) is_for_all_sites: bool,
}

impl SweepTimes {
    /// Returns when the home first looks at the account.
    pub(super) fn first_ms(self) -> u64 {
        self.loads_end.map_or(self.due_ms, |end| end.ms)
    }
}

/// A finished collection of all logs, which allows sweeps and refills for a short time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Clearance {
    /// The time at which the collection was requested. Chores that are due later need another collection.
    pub(in crate::ledger::node::home) up_to_ms: u64,
    until: Deadline,
    pub(in crate::ledger::node::home) not_heard: BTreeSet<NodeId>,
}

/// The state of the clocks at the last review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Review {
    /// How far the voters' time was ahead of the steady clock.
    lead_ms: u64,
    /// True if this shop was guessing the time. It learns how wrong the guess was only when it stops guessing.
    is_guess: bool,
}

/// The sweeps and refills that this home has to look at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::ledger::node::home) struct Agenda {
    by_time: BTreeMap<u64, BTreeSet<Chore>>,
    /// The arrival times of expiry dates that were already in the past. Their grace periods start on arrival (E4).
    late_ends: BTreeMap<Place, u64>,
    hindered: Hindered,
    heard_sites: HeardSites,
    stopped_renewals: StoppedRenewals,
    /// The time of the last failed attempt of each refill that is still due.
    failed_refills: BTreeMap<Place, u64>,
    early_sales: EarlySales,
    review: Option<Review>,
    /// The chores for which other sites were asked for money, with the time from which a collection brings it.
    fetching: BTreeMap<Chore, u64>,
    /// The number of the requested collection, and the time of the request.
    awaited: Option<(ArrivalNumber, u64)>,
    clearance: Option<Clearance>,
    /// The sites whose money a refill has counted without hearing them (F3).
    missed_sites: BTreeSet<NodeId>,
    next_turn_ms: u64,
    /// The time since which chores have been due without any progress.
    stalled_since: Option<Deadline>,
}

/// Finding the accounts.
impl Agenda {
    /// Adds all accounts of this home that have a refill, or money and either an end or packs.
    pub(in crate::ledger::node::home) fn note_all(&mut self, local: &LocalBank) {
        let may_have_money = |at: Place| local.book.spendable(at) > Amount::ZERO || local.book.is_shared(at);
        let schedules = local.bank.schedules();
        let funded = schedules.ends.names().filter(|account| local.own_place(*account).is_some_and(may_have_money));
        for account in funded {
            self.note_money(local, account);
        }
        for account in schedules.refills.names() {
            self.note_refill(local, account);
        }
        for account in schedules.packs.names() {
            if let Some(at) = local.own_place(account) {
                self.add_packs(local, account, at);
            }
        }
    }

    /// Adds the accounts that a wrong clock may have affected (E8). Does so when the voters' time is first known, and
    /// after each jump of that time.
    ///
    /// All ends and refills are thus checked again when a shop learns of a lag, or when that time falls by over a
    /// minute.
    pub(in crate::ledger::node::home) fn review(&mut self, timing: Timing<'_>) {
        let Timing { local, clock, voters_ms, .. } = timing;
        let present = Review { lead_ms: voters_ms.saturating_sub(clock.now().0), is_guess: clock.is_guess() };
        let last = self.review.replace(present);
        let is_unchanged =
            |last: Review| last.is_guess == present.is_guess && last.lead_ms.abs_diff(present.lead_ms) <= JUMP_MS;
        if last.is_some_and(is_unchanged) {
            return;
        }

        // If the clocks were set back, postponed chores are now scheduled far in the future, so add them again.
        if last.is_some_and(|last| last.lead_ms > present.lead_ms) {
            self.note_all(local);
            self.heard_sites = HeardSites::default();
        }
        for chore in timing.all_suspects() {
            self.add(0, chore);
        }
        for (due_ms, chore) in timing.unconfirmed_among(local.bank.marks().successors().map(|(part, _)| part)) {
            self.add(due_ms, chore);
        }
        for debt in local.bank.marks().debts().iter() {
            self.note_money(local, debt.account);
        }
    }

    /// Adds the accounts that an applied block has changed, apart from credits to the parts of this home.
    pub(in crate::ledger::node::home) fn note_block(&mut self, timing: Timing<'_>, block: &Block) {
        let Timing { local, voters_ms: now_ms, .. } = timing;
        if let Some(Change::Expiry(_)) = block.change() {
            self.note_all(local);
        }

        if local.bank.expiry_rules().iter().any(|rule| rule.renew) || !self.stopped_renewals.unheard().is_empty() {
            self.heard_sites.note_block(block, now_ms);
        }

        // The accounts whose state or expiry date has changed.
        let mut changed = Vec::new();
        let mut replaced = BTreeSet::new();
        for (entry, _, details) in block.entries() {
            match entry.operation.action {
                Action::Set { account, .. } => {
                    self.note_change(local, account);
                    changed.push(account);
                    replaced.extend(successors::is_replaced(local, account).then(|| local.bank.whole_of(account)));
                }
                // The end of a hold frees money at its site.
                Action::Transfer { from, .. } | Action::Hold { from, .. }
                    if details.is_some_and(|details| details.ends_hold()) =>
                {
                    self.note_money(local, from);
                }
                _ => {}
            }

            // A site that did not know of the expiry may have accepted a top-up. A refund may restore expired packs.
            if let Action::Transfer { to, .. } = entry.operation.action
                && (to.is_remote_part() || local.has_packs(to))
            {
                self.note_money(local, to);
            }
        }

        // Refills follow a replacement at once, because one that waits may miss a period (C17).
        if !replaced.is_empty() && !local.bank.schedules().refills.is_empty() {
            for account in local.accounts_refilled_by(&replaced) {
                self.note_refill(local, account);
            }
            self.next_turn_ms = 0;
        }

        // Record a late expiry date before the sweep is scheduled, because it moves the grace period.
        for event in ScheduleEvent::all_in(block) {
            changed.extend(matches!(event.schedule, Schedule::End(_)).then_some(event.part));
            let Some(at) = local.own_place(local.bank.whole_of(event.part)) else { continue };
            if let Schedule::End(End::At(end_ms)) | Schedule::Renewal(end_ms) = event.schedule
                && end_ms < now_ms
            {
                self.late_ends.insert(at, now_ms);
            }
            self.note_change(local, event.part);
            self.note_timing(timing, at, &event.schedule);
        }

        // A successor that lacks its date gets it at once, or is reported, long before it expires (C10).
        if local.encumbrances.has_successors() {
            for (due_ms, chore) in timing.unconfirmed_among(changed) {
                self.add(due_ms, chore);
            }
        }

        // Most blocks come while no refill is due, and need no look-up for each entry.
        let may_be_due =
            self.first_due(now_ms.saturating_add(LEAD_MAX_MS)).is_some() || self.hindered.has_due_refills();
        if may_be_due && !local.bank.schedules().refills.is_empty() {
            self.early_sales.note_block(local, block, now_ms);
        }
    }

    /// Removes the sweeps of the accounts that the next block renews, which [`Self::note_block`] then adds again.
    /// Otherwise each top-up would leave an outdated item for years.
    pub(in crate::ledger::node::home) fn remove_renewed(&mut self, local: &LocalBank, block: &Block) {
        if block.level() < LEVEL_WITH_RENEWALS {
            return;
        }

        for event in ScheduleEvent::all_in(block).filter(|event| matches!(event.schedule, Schedule::Renewal(_))) {
            if let Some(at) = local.own_place(local.bank.whole_of(event.part))
                && let Some(times) = self.sweep_times(local, at, 0)
                && let Entry::Occupied(mut chores) = self.by_time.entry(rounded(times.first_ms()))
            {
                chores.get_mut().remove(&Chore::Sweep(at));
                if chores.get().is_empty() {
                    chores.remove();
                }
            }
        }
    }

    /// Clears the failures of an account whose expiry date or refill has changed. If the new value looks wrong, queues
    /// the account at once, so that the status reports it.
    fn note_timing(&mut self, timing: Timing<'_>, at: Place, schedule: &Schedule) {
        let account = timing.local.bank.balances().name_at(at);
        let (chore, is_mistimed) = match schedule {
            Schedule::End(_) | Schedule::Renewal(_) => (Chore::Sweep(at), timing.has_wrong_term(account)),
            _ => (Chore::Refill(at), timing.has_late_refill(account)),
        };

        self.hindered.remove(chore);
        if is_mistimed {
            self.add(0, chore);
        }

        if matches!(schedule, Schedule::NextRefill(_) | Schedule::StopRefill) {
            self.early_sales.forget(at);
            self.failed_refills.remove(&at);
        }
    }

    /// Returns the settled sales of the accounts whose refills are due.
    pub(in crate::ledger::node::home) fn early_sales(&self) -> &EarlySales {
        &self.early_sales
    }

    /// Returns the sites that may have an unsettled renewal from before this end.
    pub(in crate::ledger::node::home) fn missing_sites(
        &self,
        local: &LocalBank,
        end: LoadsEnd,
    ) -> impl Iterator<Item = NodeId> {
        let may_renew = move |site: &NodeId| end.is_for_all_sites || self.stopped_renewals.unheard().contains(site);
        self.heard_sites.missing(local, end.ms).filter(may_renew)
    }

    /// Lets sweeps wait for the sites that may still follow a rule that renewed (G5).
    pub(in crate::ledger::node::home) fn await_sites(&mut self, stopped: StoppedRenewals) {
        self.stopped_renewals = stopped;
        self.next_turn_ms = 0;
    }

    /// Returns true if it is time for a collection that hears those sites.
    pub(in crate::ledger::node::home) fn begin_hearing(&mut self, links: &Links, now: Deadline) -> bool {
        !self.awaits_collection() && self.stopped_renewals.begin_attempt(links, now.0)
    }

    /// Adds an account whose state, end or refill has changed.
    fn note_change(&mut self, local: &LocalBank, part: AccountId) {
        self.note_money(local, part);
        self.note_refill(local, local.bank.whole_of(part));
    }

    /// Schedules a sweep for an account that may have received money, if the account has an expiry date or packs.
    pub(in crate::ledger::node::home) fn note_money(&mut self, local: &LocalBank, part: AccountId) {
        if local.has_packs(part) {
            // A pack account stays in use while its sweep fails, and one series of retries is enough.
            if let Some(at) = local.own_place(part.whole()).filter(|at| !self.hindered.has_sweep(*at)) {
                self.add_packs(local, part.whole(), at);
            }
            return;
        }

        if !local.bank.schedules().ends.is_empty()
            && let Some(at) = local.own_place(local.bank.whole_of(part))
            && let Some(times) = self.sweep_times(local, at, 0)
        {
            self.add(times.first_ms(), Chore::Sweep(at));
        }
    }

    fn add_packs(&mut self, local: &LocalBank, account: AccountId, at: Place) {
        if let Some(due_ms) = packs::next_sweep_ms(local, account, at) {
            self.add(due_ms, Chore::Sweep(at));
        }
    }

    fn note_refill(&mut self, local: &LocalBank, account: AccountId) {
        if let Some((refill, at)) = local.refill_of(account).zip(local.own_place(account)) {
            let is_replaced = |card| successors::is_replaced(local, card);
            let must_move = !refill.is_stopped && (is_replaced(account) || is_replaced(refill.source));
            self.add(if must_move { 0 } else { refill.next_ms }, Chore::Refill(at));
        }
    }

    /// Returns the times of an account's sweep, as far as they are known at `voters_ms`.
    ///
    /// A restart forgets when the block with the end arrived, and counts from the time of its entry. Either time is
    /// ignored while it is more than a grace period ahead of the voters.
    pub(in crate::ledger::node::home) fn sweep_times(
        &self,
        local: &LocalBank,
        at: Place,
        voters_ms: u64,
    ) -> Option<SweepTimes> {
        let account = local.bank.balances().name_at(at);
        let &EndRecord(end, entry_ms) = local.bank.schedules().ends.get(&account)?;
        let rule = local.bank.expiry_rule_for(account)?;
        let grace_ms = rule.grace_ms;

        // One wrong clock may have dated the entry or its arrival years ahead.
        let is_credible = |ms: &u64| *ms <= voters_ms.saturating_add(grace_ms);
        let set_ms = self.late_ends.get(&at).copied().into_iter().chain([entry_ms]).filter(is_credible);
        let ended_ms = set_ms.fold(end.ms()?, u64::max);

        // A site whose clock is behind accepts loads for a little longer.
        let ms = ended_ms.saturating_add(CLOCK_ERROR_MAX_MS.min(grace_ms / 10));
        let may_be_renewed = rule.renew || self.stopped_renewals.affect(&local.bank, account);
        let loads_end = may_be_renewed.then_some(LoadsEnd { ms, is_for_all_sites: rule.renew });
        Some(SweepTimes { due_ms: ended_ms.saturating_add(grace_ms), loads_end })
    }

    /// Adds a chore.
    pub(in crate::ledger::node::home) fn add(&mut self, due_ms: u64, chore: Chore) {
        self.by_time.entry(rounded(due_ms)).or_default().insert(chore);
    }
}

fn rounded(due_ms: u64) -> u64 {
    due_ms.checked_next_multiple_of(ROUNDED_TO_MS).unwrap_or(u64::MAX)
}

/// Taking turns.
impl Agenda {
    /// Returns the time of the next turn, if any account has an end, a refill or packs.
    #[inline]
    pub(in crate::ledger::node::home) fn next_turn(&self, local: &LocalBank) -> Option<Deadline> {
        (!local.bank.schedules().is_empty()).then_some(Deadline(self.next_turn_ms))
    }

    /// Returns the first chore with its time, if that has come.
    pub(in crate::ledger::node::home) fn first_due(&self, voters_ms: u64) -> Option<(u64, Chore)> {
        let (due_ms, chores) = self.by_time.first_key_value().filter(|(due_ms, _)| **due_ms <= voters_ms)?;
        Some((*due_ms, *chores.first()?))
    }

    /// Removes the first chore, and forgets what has hindered it.
    pub(in crate::ledger::node::home) fn remove_first(&mut self) {
        let Some(mut first) = self.by_time.first_entry() else { return };
        let Some(chore) = first.get_mut().pop_first() else { return };
        if first.get().is_empty() {
            first.remove();
        }

        self.stalled_since = None;
        self.fetching.remove(&chore);
        self.hindered.remove(chore);
    }

    /// Postpones a chore that has failed. The pause is longer if other sites were asked for money, and have not sent
    /// it.
    pub(in crate::ledger::node::home) fn postpone_failed(
        &mut self,
        local: &LocalBank,
        chore: Chore,
        why: OverdueReason,
        has_fetched: bool,
        voters_ms: u64,
    ) {
        self.hindered.insert(local, chore, why);
        if let Chore::Refill(at) = chore {
            self.failed_refills.insert(at, voters_ms);
        }

        let is_kept = has_fetched && why == OverdueReason::MoneyElsewhere && matches!(chore, Chore::Sweep(_));
        let pause_ms = if is_kept { FETCH_AGAIN_MS } else { RETRY_MS };
        self.add(voters_ms.saturating_add(pause_ms + self.hindered.len() as u64), chore);
    }

    /// Postpones a sweep that is due, because some sites are not heard since the loads have ended (G3).
    pub(in crate::ledger::node::home) fn postpone_for_sites(&mut self, at: Place, since: LoadsEnd, voters_ms: u64) {
        self.hindered.insert_awaiting_sites(at, since);
        self.add(voters_ms.saturating_add(RETRY_MS + self.hindered.len() as u64), Chore::Sweep(at));
    }

    /// Returns true if an attempt to refill an account has failed at `since_ms` or later.
    pub(super) fn has_refill_failed(&self, at: Place, since_ms: u64) -> bool {
        self.failed_refills.get(&at).is_some_and(|failed_ms| *failed_ms >= since_ms)
    }

    /// Schedules another look at an account whose chore may be unfinished.
    pub(in crate::ledger::node::home) fn schedule_retry(&mut self, chore: Chore, voters_ms: u64) {
        self.add(voters_ms.saturating_add(RETRY_MS), chore);
    }

    /// Puts a chore off until a collection has brought the money for which other sites are asked now.
    pub(in crate::ledger::node::home) fn await_funds(&mut self, chore: Chore, voters_ms: u64) {
        self.fetching.insert(chore, voters_ms + 1);
        self.add(voters_ms + 1, chore);
    }

    /// If other sites were asked for the money of a chore, returns the time from which a collection can bring it.
    pub(in crate::ledger::node::home) fn fetched_ms(&self, chore: Chore, voters_ms: u64) -> Option<u64> {
        // The clocks may have been set back since.
        self.fetching.get(&chore).copied().filter(|ms| *ms <= voters_ms + 1)
    }

    /// Returns the last collection, or `None` if a chore that is due at `due_ms` needs a new one.
    pub(in crate::ledger::node::home) fn clearance_for(&self, due_ms: u64, now: Deadline) -> Option<&Clearance> {
        self.clearance.as_ref().filter(|one| due_ms <= one.up_to_ms && now < one.until)
    }

    /// Waits for the collection with this number, unless another one is awaited.
    pub(in crate::ledger::node::home) fn await_collection(&mut self, number: ArrivalNumber, voters_ms: u64) {
        self.awaited.get_or_insert((number, voters_ms));
    }

    pub(in crate::ledger::node::home) fn awaits_collection(&self) -> bool {
        self.awaited.is_some()
    }

    /// Records a complete collection, which began after the arrival of `began`.
    pub(in crate::ledger::node::home) fn note_collection(
        &mut self,
        timing: Timing<'_>,
        began: ArrivalNumber,
        not_heard: &BTreeSet<NodeId>,
    ) {
        self.stopped_renewals.note_collection(began, not_heard);

        let now = timing.clock.now();
        if let Some((_, up_to_ms)) = self.awaited.take_if(|(number, _)| *number <= began) {
            let until = Deadline(now.0.saturating_add(CLEARED_FOR_MS));
            self.clearance = Some(Clearance { up_to_ms, until, not_heard: not_heard.clone() });
            self.heard_sites.note_collection(timing.local, not_heard, up_to_ms.min(timing.voters_ms));
            self.next_turn_ms = now.0;
        }
    }

    pub(in crate::ledger::node::home) fn note_missed_sites(&mut self, sites: impl IntoIterator<Item = NodeId>) {
        self.missed_sites.extend(sites);
    }

    /// Sets the time of the next turn. `could_work` is false if the home could not look at any account.
    pub(in crate::ledger::node::home) fn end_turn(
        &mut self,
        now: Deadline,
        voters_ms: u64,
        could_work: bool,
        unheard: &BTreeSet<NodeId>,
    ) {
        let wait_ms = self.by_time.first_key_value().map_or(IDLE_MS, |(due_ms, _)| due_ms.saturating_sub(voters_ms));
        let pause_ms = if could_work && !self.awaits_collection() { wait_ms.clamp(PAUSE_MS, IDLE_MS) } else { IDLE_MS };
        self.next_turn_ms = now.0.saturating_add(pause_ms);

        self.stalled_since = (wait_ms == 0).then(|| self.stalled_since.unwrap_or(now));
        self.missed_sites.retain(|site| unheard.contains(site));
    }

    /// Returns some of the successors that wait for the confirmation of a replacement (C10).
    pub(in crate::ledger::node::home) fn unconfirmed(&self) -> impl Iterator<Item = Place> {
        self.hindered.unconfirmed()
    }

    /// Returns some of the accounts whose refills cannot follow a replaced card (C17).
    pub(in crate::ledger::node::home) fn stranded(&self) -> impl Iterator<Item = Place> {
        self.hindered.stranded()
    }

    /// Returns the work that is due at `voters_ms`.
    pub(in crate::ledger::node::home) fn due_work(&self, local: &LocalBank, now: Deadline, voters_ms: u64) -> DueWork {
        let awaited = self.hindered.sites_awaited_since().flat_map(|end| self.missing_sites(local, end));
        DueWork {
            waiting: self.by_time.range(..=voters_ms).map(|(_, chores)| chores.len() as u64).sum(),
            late_ms: self.stalled_since.map_or(0, |since| now.0.saturating_sub(since.0)),
            not_heard: self.missed_sites.clone(),
            sweeps_wait_for: awaited.collect(),
            ..self.hindered.report(local)
        }
    }
}

/// The test clock of a demo.
impl Agenda {
    pub(in crate::ledger::node::home) fn hurry(&mut self, now: Deadline) {
        self.next_turn_ms = now.0;
    }

    pub(in crate::ledger::node::home) fn retry_hindered(&mut self) {
        // An earlier collection may have missed a site that is connected by now.
        self.clearance = None;
        self.awaited = None;
        self.stopped_renewals.end_pause();

        let mut hindered = Vec::new();
        self.by_time.retain(|_, chores| {
            hindered.extend(chores.iter().copied().filter(|chore| self.hindered.contains(*chore)));
            chores.retain(|chore| !self.hindered.contains(*chore));
            !chores.is_empty()
        });
        for chore in hindered {
            self.add(0, chore);
        }
    }

    /// Returns true if a chore has been due since `since_ms`, or is between two of its steps.
    pub(in crate::ledger::node::home) fn has_untried(&self, since_ms: u64, voters_ms: u64) -> bool {
        let mut soon = self.by_time.range(..=voters_ms.saturating_add(ROUNDED_TO_MS));
        soon.any(|(due_ms, chores)| *due_ms <= since_ms || chores.iter().any(|chore| !self.hindered.contains(*chore)))
    }

    pub(in crate::ledger::node::home) fn blocked(&self, local: &LocalBank) -> Vec<crate::ledger::BlockedChore> {
        self.hindered.list(local)
    }
}
