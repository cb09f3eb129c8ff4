//! Decides the next step for one account that may be due for a sweep or a refill. Changes nothing.
//!
//! A *sweep* moves the leftover money of an expired account to the account that its expiry rule names (E4, L18), or
//! the expired credits of a pack account (P6). A *refill* tops an account up to a total, once in each period, out of its *source* (F2, L17).

use std::collections::{BTreeMap, BTreeSet};

use super::agenda::SweepTimes;
use super::mistimed::has_uncovered_debt;
use super::{Agenda, EarlySales, LoadsEnd, Timing, packs};
use crate::ledger::chain::accounts::Place;
use crate::ledger::node::home::advances::Floats;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::successors::{CardLineage, InheritedDate, RefillMove};
use crate::ledger::node::home::{Clock, LocalBank, successors};
use crate::ledger::{AccountState, Details, DueMark, ExpiryRule, OverdueReason, Refill, Schedule};
use crate::types::{AccountId, Amount, NodeId, sum};

/// Longest pause between two attempts to hear the missing sites during a grace period. Each may need a collection.
/// A short grace period gets ten attempts.
pub(super) const HEAR_AGAIN_MS_MAX: u64 = 10 * 60_000;

/// Time after which a change of an expiry date is normally settled.
const SETTLED_AFTER_MS: u64 = 2_000;

/// The next step for an account that may be due.
pub(in crate::ledger::node::home) enum NextStep {
    /// Nothing is to be done until the account changes.
    Nothing,
    /// The account is due at this time of the voters.
    Later(u64),
    /// The work cannot be done now. The status reports the reason, and the home tries again later.
    Hindered(OverdueReason),
    /// Some sites are not heard since the loads have ended, and may have renewed the account (G3).
    HearSites {
        since: LoadsEnd,
        /// The time of the next attempt, or `None` if the grace period is over, so that the sweep is overdue.
        again_ms: Option<u64>,
    },
    /// The other sites of the `payer` must send this amount first.
    Fetch {
        payer: AccountId,
        amount: Amount,
    },
    /// The other sites of a pack account must send this amount first, and keep the rest, which is valid (P6).
    FetchExpired(Amount),
    /// The home makes the entry, if there is one, and then covers the debts of the account.
    Sweep {
        entry: Option<OwnEntry>,
        /// The credits at this home that have not expired, and so cover no debt.
        valid: Amount,
    },
    Refill(OwnEntry),
    /// The entries that put a successor in the place of a refill's account or source.
    MoveRefill(Vec<OwnEntry>),
    PassDate(InheritedDate),
}

/// The state by which a home decides on sweeps and refills.
pub(in crate::ledger::node::home) struct ChoreJudge<'a> {
    pub(in crate::ledger::node::home) local: &'a LocalBank,
    pub(in crate::ledger::node::home) limited: &'a LimitedSites,
    pub(in crate::ledger::node::home) floats: &'a Floats,
    pub(in crate::ledger::node::home) clock: &'a Clock,
    pub(in crate::ledger::node::home) agenda: &'a Agenda,
    /// The time that a majority of the voters has reached.
    pub(in crate::ledger::node::home) voters_ms: u64,
    pub(in crate::ledger::node::home) not_heard: &'a BTreeSet<NodeId>,
    /// The unsettled payments to parts at other sites, by account.
    pub(in crate::ledger::node::home) credits: &'a BTreeMap<AccountId, Amount>,
    /// The sales since refills have become due: those in blocks, and those in the log.
    pub(in crate::ledger::node::home) early_sales: &'a [&'a EarlySales],
    /// True if the other sites were asked for the money before the last collection.
    pub(in crate::ledger::node::home) has_fetched: bool,
}

impl ChoreJudge<'_> {
    /// Returns the next step in sweeping an account.
    pub(in crate::ledger::node::home) fn sweep(&self, account: AccountId, times: Option<SweepTimes>) -> NextStep {
        let local = self.local;
        let (Some(times), Some(rule), Some(at)) =
            (times, local.bank.expiry_rule_for(account), local.own_place(account))
        else {
            return NextStep::Nothing;
        };

        // An unsettled change of the expiry date queues the account again with its block. A replaced account is never
        // swept, because its money goes to its successor (E6).
        if local.has_unsettled_end(account) || successors::is_replaced(local, account) {
            return NextStep::Nothing;
        }

        // A wrong expiry date is reported even before the sweep is due, so that an operator can repair it in time (E8).
        if self.timing().has_wrong_term(account) {
            return NextStep::Hindered(OverdueReason::WrongTerm);
        }
        if let Some(step) = self.wait_for_old_date(account, rule) {
            return step;
        }
        if times.first_ms() > self.voters_ms {
            return NextStep::Later(times.first_ms());
        }

        let here = local.book.spendable(at);
        let left = |not_heard| packs::money_to_clear(local, account, at, not_heard);
        let nobody = BTreeSet::new();
        let within_reach = left(self.not_heard);
        let is_empty = here == Amount::ZERO && left(&nobody) == Amount::ZERO;
        let due_ms = times.due_ms.max(self.last_loss_ms(account, at, rule).saturating_add(rule.grace_ms));

        // The sites are heard during the grace period, so that shops that close at night delay no sweep.
        if let Some(since) = times.loads_end
            && !is_empty
            && self.agenda.missing_sites(local, since).next().is_some()
        {
            let again_ms = self.voters_ms.saturating_add((rule.grace_ms / 10).clamp(1, HEAR_AGAIN_MS_MAX));
            return NextStep::HearSites { since, again_ms: (due_ms > self.voters_ms).then_some(again_ms.min(due_ms)) };
        }
        if due_ms > self.voters_ms {
            return NextStep::Later(due_ms);
        }

        if is_empty {
            let owes = has_uncovered_debt(local, account);
            return if owes { NextStep::Hindered(OverdueReason::OwesAdvance) } else { NextStep::Nothing };
        }

        if let Some(why) = self.reason_against_sweeps(rule) {
            return NextStep::Hindered(why);
        }
        if rule.renew && self.awaits_renewal(account) {
            return NextStep::Hindered(OverdueReason::MoneyElsewhere);
        }

        // Ask the other sites for their money once, and then sweep whatever has arrived.
        if within_reach > here && !self.has_fetched {
            return NextStep::Fetch { payer: account, amount: within_reach };
        }
        if here == Amount::ZERO {
            return NextStep::Hindered(OverdueReason::MoneyElsewhere);
        }

        let amount = here.min(packs::free_money(local, account, at, self.not_heard));
        NextStep::Sweep { entry: sweep_entry(account, rule, amount), valid: Amount::ZERO }
    }

    /// Returns the next step in sweeping the expired credits of a pack account (P6, P7).
    ///
    /// The dates are judged by `collected_ms`, the start of the last collection. A site may have made a payment after
    /// that moment and before a date, and that payment has used the credits of this date.
    pub(in crate::ledger::node::home) fn sweep_packs(
        &self,
        account: AccountId,
        at: Place,
        collected_ms: u64,
    ) -> NextStep {
        let local = self.local;
        let (Some(loads), Some(rule)) = (local.loads_of(account), local.bank.expiry_rule_for(account)) else {
            return NextStep::Nothing;
        };
        if successors::is_replaced(local, account) {
            return NextStep::Nothing;
        }

        let valid = loads.not_due(rule.grace_ms, collected_ms);
        let expired = |not_heard| packs::money_to_clear(local, account, at, not_heard).saturating_sub(valid);
        let nobody = BTreeSet::new();
        if expired(&nobody) == Amount::ZERO {
            if packs::debt_report_ms(local, account).is_some_and(|report_ms| report_ms <= self.voters_ms) {
                // An overdraft explains the debt without any sweep. A further loan queues the account again.
                let is_overdraft = self.floats.is_within_overdraft(local, account);
                return if is_overdraft { NextStep::Nothing } else { NextStep::Hindered(OverdueReason::OwesAdvance) };
            }
            return packs::next_sweep_ms(local, account, at).map_or(NextStep::Nothing, NextStep::Later);
        }

        let after_loss_ms = self.last_loss_ms(account, at, rule).saturating_add(rule.grace_ms);
        if after_loss_ms > self.voters_ms {
            return NextStep::Later(after_loss_ms);
        }
        if let Some(why) = self.reason_against_sweeps(rule) {
            return NextStep::Hindered(why);
        }

        // A site that was not heard may have spent its money before the date, so that money counts as spent (P7).
        let within_reach = expired(self.not_heard);
        let here = local.book.spendable(at);
        if within_reach > here && !self.has_fetched {
            return NextStep::FetchExpired(within_reach.saturating_sub(here));
        }
        if here.min(within_reach) == Amount::ZERO {
            return NextStep::Hindered(OverdueReason::MoneyElsewhere);
        }

        let amount = here.min(packs::free_money(local, account, at, self.not_heard).saturating_sub(valid));
        NextStep::Sweep { entry: sweep_entry(account, rule, amount), valid: here.saturating_sub(within_reach) }
    }

    /// Returns the next step for a successor that lacks the date of the card that a limited site has replaced, until
    /// that card would have been swept (C10).
    fn wait_for_old_date(&self, account: AccountId, rule: &ExpiryRule) -> Option<NextStep> {
        let (_, end) = successors::unconfirmed_date(self.local, self.limited, account)?;
        let can_be_confirmed = end.latest_ms() > self.voters_ms && self.local.state_of(account) != AccountState::Closed;
        if can_be_confirmed {
            return Some(NextStep::Hindered(OverdueReason::Unconfirmed));
        }

        let due_ms = end.latest_ms().saturating_add(rule.grace_ms);
        (due_ms > self.voters_ms).then_some(NextStep::Later(due_ms))
    }

    /// Returns true if a predecessor has a later date, and money whose forwarding may renew the account (C16).
    fn awaits_renewal(&self, account: AccountId) -> bool {
        let local = self.local;
        CardLineage::of(local, account)
            .predecessors()
            .any(|old| local.expires_ms(old) > local.expires_ms(account) && local.unheld_funds(old) > Amount::ZERO)
    }

    /// Returns the next step in giving a successor the date of the card that a limited site has replaced (C10).
    pub(in crate::ledger::node::home) fn pass_date(&self, account: AccountId) -> NextStep {
        match InheritedDate::for_limited_site(self.local, self.limited, account, self.voters_ms) {
            None => NextStep::Nothing,
            // Only its block tells a change of the date from a renewal.
            Some(_) if self.local.has_unsettled_end(account) => NextStep::Later(self.voters_ms + SETTLED_AFTER_MS),
            Some(date) => NextStep::PassDate(date),
        }
    }

    /// Returns why this home can sweep no account of a rule now.
    fn reason_against_sweeps(&self, rule: &ExpiryRule) -> Option<OverdueReason> {
        let local = self.local;
        if local.usable_place(rule.rest_to).is_none_or(|rest| local.book.state(rest) == AccountState::Closed) {
            return Some(OverdueReason::RestClosed);
        }
        (!self.limited.has_entries_for_sweeps(local)).then_some(OverdueReason::SiteLimit)
    }

    /// Returns when a store was last lost that may have approved payments of an account, or 0. The grace period
    /// restarts then, because these payments need the money when they are repeated (R19). Sites without a part of the
    /// account count only if they can have renewed it (G3), because each further site makes sweeps later.
    fn last_loss_ms(&self, account: AccountId, at: Place, rule: &ExpiryRule) -> u64 {
        let local = self.local;
        let renewing_sites = rule.renew.then(|| local.bank.nodes()).into_iter().flatten();
        let parts = local.book.is_shared(at).then(|| local.usable_parts(account)).into_iter().flatten();
        let sites = parts.map(|(part, _)| local.bank.home_of(part)).chain([local.me]).chain(renewing_sites);
        sites.filter_map(|site| local.bank.members().lost_up_to(site)).max().map_or(0, |id| id.unix_ms())
    }

    fn timing(&self) -> Timing<'_> {
        Timing { local: self.local, limited: self.limited, clock: self.clock, voters_ms: self.voters_ms }
    }

    /// Returns the next step in refilling an account. `is_first` is true if the refill has just been started.
    pub(in crate::ledger::node::home) fn refill(&self, account: AccountId, is_first: bool) -> NextStep {
        let local = self.local;
        let Some(refill) = local.refill_of(account).filter(|refill| !refill.is_stopped) else {
            return NextStep::Nothing;
        };
        match RefillMove::of(local, account) {
            Some(moving) if self.can_move(&moving, account, refill) => return NextStep::MoveRefill(moving.entries()),
            None if !successors::is_replaced(local, account) => {}
            _ => return NextStep::Hindered(OverdueReason::Replaced),
        }

        if refill.is_mistimed(self.voters_ms) {
            return NextStep::Hindered(OverdueReason::NextTooLate);
        }
        if refill.next_ms > self.voters_ms {
            return NextStep::Later(refill.next_ms);
        }
        let next_period_ms = || refill.next_period_ms(self.voters_ms);
        let Some(at) = self.open_place(account) else { return NextStep::Later(next_period_ms()) };

        // The period stays unpaid, so a later expiry date still brings its refill.
        if !is_first && self.is_held_back(account, refill) {
            return NextStep::Later(next_period_ms());
        }

        if self.limited.is_limited() {
            return NextStep::Hindered(OverdueReason::SiteLimit);
        }
        let source = refill.source;
        let source_at = match self.open_place(source) {
            Some(source_at) if self.can_refill(source, account) => source_at,
            _ => return NextStep::Hindered(OverdueReason::SourceNotOpen),
        };
        if self.waits_for_source(account, refill, source_at) {
            return NextStep::Later(self.voters_ms + 1);
        }

        // If the source has insufficient funds here, its other sites may have the rest.
        let lacks = self.shortfall(account, at, refill);
        let least = if refill.up_to { lacks.min(Amount::new(1)) } else { lacks };
        let here = local.within_available(source, local.book.spendable(source_at));
        if here < lacks && local.book.is_shared(source_at) {
            let within_reach = local.within_available(source, local.whole_spendable(source, self.not_heard));
            if within_reach > here && within_reach >= least {
                // Other refills may have used up what the sites have sent.
                return match self.has_fetched {
                    true => NextStep::Hindered(OverdueReason::MoneyElsewhere),
                    false => NextStep::Fetch { payer: source, amount: lacks.saturating_sub(here) },
                };
            }
        }
        if here < lacks && self.awaits_forwarding(source) {
            return NextStep::Hindered(OverdueReason::MoneyElsewhere);
        }
        if here < least {
            return NextStep::Hindered(OverdueReason::SourceEmpty);
        }

        // An entry of 0 also counts the period as paid.
        let paid = Schedule::NextRefill(next_period_ms());
        let details = Details { due: Some(DueMark::Refill), schedule: Some(paid.into()), ..Details::default() };
        NextStep::Refill(OwnEntry::transfer(source, account, lacks.min(here)).with_details(details))
    }

    /// Returns true if an account expires so soon after the beginning of this period that it gets no refill (F5).
    /// Otherwise a pass for one month would get a second month's credits on its last day.
    fn is_held_back(&self, account: AccountId, refill: &Refill) -> bool {
        let Some(expires_ms) = self.local.expires_ms(account) else { return false };
        let renews = self.local.bank.expiry_rule_for(account).is_some_and(|rule| rule.renew);
        !renews && refill.begins_too_late(expires_ms, self.voters_ms)
    }

    /// Returns the amount that an account lacks of the total of its refill.
    fn shortfall(&self, account: AccountId, at: Place, refill: &Refill) -> Amount {
        let local = self.local;
        let at_all_sites = |card| {
            let balance = local.whole_balance(card);
            (sum([balance.total, self.credits.get(&card).copied().unwrap_or_default()]), balance.owed)
        };
        let (mut has, mut owed) = if local.book.is_shared(at) {
            at_all_sites(account)
        } else {
            (sum([local.book.spendable(at), local.encumbrances.held_of(account)]), local.owed_by(account))
        };

        // Holds, debts and the money of an offline site stay on the cards that the account has replaced (C17).
        for old in CardLineage::of(local, account).predecessors() {
            let (old_has, old_owed) = at_all_sites(old);
            has = sum([has, old_has]);
            owed = sum([owed, old_owed]);
        }

        // Sales that have overtaken the refill belong to the new period, and must not be refilled in it (F2).
        let spent: i128 = self.early_sales.iter().map(|sales| sales.spent(at, refill, self.voters_ms)).sum();
        let spent = Amount::new(u64::try_from(spent.max(0)).unwrap_or(u64::MAX));

        // Only the whole sum is clamped, because the debts may stem from those sales, and exceed the balance.
        refill.total.saturating_sub(sum([has, spent]).saturating_sub(owed))
    }

    /// Returns true if the source of a refill is due for a refill itself, which gets one attempt first (F2). Otherwise
    /// a daily allowance could be paid out of the rest of last month's plan.
    fn waits_for_source(&self, account: AccountId, refill: &Refill, source_at: Place) -> bool {
        let active_refill = |account| self.local.refill_of(account).filter(|refill| !refill.is_stopped);
        let is_due = |own: &Refill| own.next_ms <= self.voters_ms && !self.is_held_back(refill.source, own);
        let is_source_due = active_refill(refill.source).is_some_and(is_due);
        if !is_source_due || self.agenda.has_refill_failed(source_at, refill.next_ms) {
            return false;
        }

        // The refills of a cycle would wait for each other.
        let mut visited = BTreeSet::new();
        let sources = std::iter::successors(Some(refill.source), |source| Some(active_refill(*source)?.source));
        sources.take_while(|source| visited.insert(*source)).all(|source| source != account)
    }

    fn can_move(&self, moving: &RefillMove<'_>, account: AccountId, refill: &Refill) -> bool {
        self.can_refill(refill.source, account) && moving.obstacle(self.local, self.limited, self.voters_ms).is_none()
    }

    /// Returns true if a site that is heard is about to forward money to a source. A refill with `up_to` would otherwise
    /// pay too little for a whole period.
    fn awaits_forwarding(&self, source: AccountId) -> bool {
        let local = self.local;
        let lineage = CardLineage::along(local, source, |step| self.limited.may_move_refill(local, step.old, step.new));
        lineage.unforwarded(local, self.not_heard) > Amount::ZERO
    }

    /// Returns true if both accounts are distinct, belong to this home, and have the same unit. Blocks do not check
    /// that for a refill (L1).
    fn can_refill(&self, source: AccountId, account: AccountId) -> bool {
        let are_own = [source, account].into_iter().all(|one| self.local.own_usable_place(one).is_some());
        are_own && source != account && self.local.bank.units().is_one_unit(source, account)
    }

    /// Returns the position of an account of this home, unless it is frozen, closed or expired.
    fn open_place(&self, account: AccountId) -> Option<Place> {
        let now_ms = self.voters_ms.max(self.local.wall_ms);
        let has_expired = self.local.expires_ms(account).is_some_and(|expires_ms| expires_ms <= now_ms);
        self.local.own_usable_place(account).filter(|at| self.local.book.state(*at).is_open() && !has_expired)
    }
}

fn sweep_entry(account: AccountId, rule: &ExpiryRule, amount: Amount) -> Option<OwnEntry> {
    let details = Details { due: Some(DueMark::Expired), ..Details::default() };
    (amount > Amount::ZERO).then(|| OwnEntry::transfer(account, rule.rest_to, amount).with_details(details))
}
