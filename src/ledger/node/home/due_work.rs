//! Carries out the *chores* that are due: sweeps, which empty expired accounts (E4), and periodic refills (F2). The
//! module `schedules` decides what each account needs.
//!
//! The work is done in short *turns*, so that payments are decided in between. A chore needs up-to-date balances, so it
//! waits for a *collection* of the unsettled logs of all nodes. Thousands of chores share one collection.

use std::collections::BTreeMap;

use super::advances::DebtCover;
use super::own_entry::OwnEntry;
use super::parts::FundsSearch;
use super::schedules::{Chore, ChoreJudge, EarlySales, LoadsEnd, NextStep, Timing};
use super::{Home, Step, successors};
use crate::ledger::chain::accounts::Place;
use crate::ledger::{AccountOrder, Deadline, Details, DueMark, DueWork, Operation, Request, Schedule};
use crate::types::{AccountId, Amount};

/// The most accounts that one turn looks at.
const CHORES_PER_TURN: usize = 256;

/// The number of entries at which a turn ends. With its pause, that makes 6,000 a second.
const ENTRIES_PER_TURN: usize = 64;

/// The length of the log at which a turn starts a settlement. It is low, because payments wait while a block is
/// applied.
const SETTLE_AT_ENTRIES: usize = 512;

/// The facts about the unsettled log that chores need. No chore changes them much, so a turn reads the log once.
struct LogSummary {
    /// The payments to parts at other sites, by account.
    credits: BTreeMap<AccountId, Amount>,
    sales: EarlySales,
}

impl Home {
    /// Returns when the home looks for sweeps and refills next.
    pub(super) fn next_due_turn(&self) -> Option<Deadline> {
        if self.is_halted() { None } else { self.agenda.next_turn(&self.local) }
    }

    /// Does a bounded number of chores if the next turn is due, and schedules the turn after it.
    pub(super) fn take_due_turn(&mut self, step: &mut Step) {
        let now = self.clock.now();
        if self.next_due_turn().is_none_or(|at| at > now) {
            return;
        }

        let working_ms = self.time_for_due_work();
        if let Some(voters_ms) = working_ms {
            // The review comes first, because it can add chores that are due at once.
            self.agenda.review(Timing { local: &self.local, limited: &self.limited, clock: &self.clock, voters_ms });
            self.do_due_chores(step, voters_ms);
            if self.agenda.begin_hearing(&self.links, now) {
                self.collect_for_agenda(step, voters_ms);
            }
        }

        self.agenda.end_turn(now, self.bank_ms(), working_ms.is_some(), self.links.unheard());
    }

    /// Does the chores of one turn.
    fn do_due_chores(&mut self, step: &mut Step, voters_ms: u64) {
        if self.agenda.first_due(voters_ms).is_none() {
            return;
        }

        let has_refills = !self.local.bank.schedules().refills.is_empty();
        let logged = LogSummary {
            credits: self.local.credits_elsewhere(AccountId::is_remote_part),
            sales: if has_refills { EarlySales::of_log(&self.local, voters_ms) } else { EarlySales::default() },
        };

        for _ in 0..CHORES_PER_TURN {
            if step.appended.len() >= ENTRIES_PER_TURN || !self.do_first_chore(step, voters_ms, &logged) {
                break;
            }
        }

        let is_done = self.agenda.first_due(voters_ms).is_none();
        step.settle |= !step.appended.is_empty() && (is_done || self.local.book.len() >= SETTLE_AT_ENTRIES);
    }

    /// Returns the time of the voters, if this home may sweep and refill now.
    fn time_for_due_work(&self) -> Option<u64> {
        let may_work = self.is_deciding() && !self.is_draining() && !self.links.is_cut_off(&self.local);
        if may_work { self.clock.voters_ms(&self.local) } else { None }
    }

    /// Returns the time of the voters, or else that of this node.
    pub(super) fn bank_ms(&self) -> u64 {
        self.clock.voters_ms(&self.local).unwrap_or(self.clock.date_ms())
    }

    /// Takes the next step for the first account that is due. Returns false if there is none, or if it has to wait.
    fn do_first_chore(&mut self, step: &mut Step, voters_ms: u64, logged: &LogSummary) -> bool {
        let Some((due_ms, chore)) = self.agenda.first_due(voters_ms) else { return false };

        // Half of the log is kept for payments.
        if !self.local.is_log_mostly_free() {
            step.settle = true;
            return false;
        }

        // A *clearance* is a recent collection that began after the chore became due, and after any request for its
        // money.
        let fetched_ms = self.agenda.fetched_ms(chore, voters_ms);
        let clearance = self.agenda.clearance_for(due_ms.max(fetched_ms.unwrap_or_default()), self.clock.now());
        let not_heard = clearance.map_or(self.links.unheard(), |clearance| &clearance.not_heard);
        let collected_ms = clearance.map_or(voters_ms, |clearance| clearance.up_to_ms.min(voters_ms));
        let has_fetched = fetched_ms.is_some();
        let judge = ChoreJudge {
            local: &self.local,
            limited: &self.limited,
            floats: &self.floats,
            clock: &self.clock,
            agenda: &self.agenda,
            voters_ms,
            not_heard,
            credits: &logged.credits,
            early_sales: &[self.agenda.early_sales(), &logged.sales],
            has_fetched,
        };

        let (Chore::Sweep(at) | Chore::Refill(at) | Chore::PassDate(at)) = chore;
        let account = self.local.bank.balances().name_at(at);
        let next = match chore {
            Chore::Sweep(_) if self.local.has_packs(account) => judge.sweep_packs(account, at, collected_ms),
            Chore::Sweep(_) => judge.sweep(account, self.agenda.sweep_times(&self.local, at, voters_ms)),
            Chore::Refill(_) => judge.refill(account, false),
            Chore::PassDate(_) => judge.pass_date(account),
        };

        // Without a clearance, no money may move, and requested money cannot have arrived. The chore stays first on the
        // agenda until a collection ends (F4).
        let needs_collection = match next {
            NextStep::Sweep { .. } | NextStep::Refill(_) | NextStep::PassDate(_) => clearance.is_none(),
            NextStep::HearSites { since, .. } => self.can_hear_more_sites(since, due_ms),
            _ => clearance.is_none() && has_fetched,
        };
        if needs_collection {
            self.collect_for_agenda(step, voters_ms);
            return false;
        }

        // The status reports the unreachable sites whose money the refill has counted (F3).
        if self.local.book.is_shared(at) && matches!(next, NextStep::Refill(_)) {
            let missed = self.local.other_sites_with_money(account).filter(|site| not_heard.contains(site));
            let missed: Vec<_> = missed.collect();
            self.agenda.note_missed_sites(missed);
        }

        // Remove the chore first, because its next step may put it on the agenda again.
        self.agenda.remove_first();
        match next {
            NextStep::Nothing => {}
            NextStep::Later(due_ms) => self.agenda.add(due_ms, chore),
            NextStep::Hindered(why) => self.agenda.postpone_failed(&self.local, chore, why, has_fetched, voters_ms),
            NextStep::HearSites { again_ms: Some(again_ms), .. } => self.agenda.add(again_ms, chore),
            NextStep::HearSites { since, again_ms: None } => self.agenda.postpone_for_sites(at, since, voters_ms),
            NextStep::Fetch { payer, amount } => {
                self.search_funds(step, FundsSearch::for_amount(&self.local, payer, amount, self.clock.id_of_now()));
                self.agenda.await_funds(chore, voters_ms);
            }
            NextStep::FetchExpired(amount) => {
                let id = self.clock.id_of_now();
                self.search_funds(
                    step,
                    FundsSearch::for_exactly(&self.local, account, amount, id, self.links.unheard()),
                );
                self.agenda.await_funds(chore, voters_ms);
            }
            NextStep::Sweep { entry, valid } => self.sweep_account(step, at, entry, valid, voters_ms),
            // The block of this entry puts the next refill on the agenda.
            NextStep::Refill(entry) => _ = self.append_own(step, entry),
            NextStep::MoveRefill(entries) => {
                for entry in entries {
                    self.append_own(step, entry);
                }
            }
            NextStep::PassDate(date) => {
                if self.local.usable_place(date.part).is_some()
                    || self.open_part(step, self.clock.id_of_now(), date.part)
                {
                    self.append_own(step, date.entry());
                }
            }
        }
        true
    }

    fn collect_for_agenda(&mut self, step: &mut Step, voters_ms: u64) {
        self.agenda.await_collection(self.pending.allocate_number(), voters_ms);
        step.settle = true;
        step.settle_all = true;
    }

    /// Returns true if a site that is not heard `since` that time is connected, and no collection has tried to hear it
    /// since the chore became due.
    fn can_hear_more_sites(&self, since: LoadsEnd, due_ms: u64) -> bool {
        let has_tried = self.agenda.clearance_for(since.ms.max(due_ms), self.clock.now()).is_some();
        let mut missing = self.agenda.missing_sites(&self.local, since);
        !has_tried && missing.any(|site| !self.links.unheard().contains(&site))
    }

    /// Appends the sweep of an expired account, and pays the account's debts with the money that the sweep has left,
    /// apart from the `valid` credits.
    fn sweep_account(&mut self, step: &mut Step, at: Place, sweep: Option<OwnEntry>, valid: Amount, voters_ms: u64) {
        if let Some(sweep) = sweep {
            self.append_own(step, sweep);
        }

        let account = self.local.bank.balances().name_at(at);
        if self.local.has_packs(account) {
            // Lenders collect their debts only from open accounts (A6).
            if !self.local.state_of(account).is_open() {
                self.cover_debts(step, DebtCover::new(&self.local, account, account, Amount::ZERO).keeping(valid));
            }
            // The account may have later dates.
            self.agenda.note_money(&self.local, account);
        } else if self.local.book.is_shared(at) {
            self.cover_debts(step, DebtCover::new(&self.local, account, account, Amount::ZERO));
            if self.local.other_sites_with_money(account).next().is_some() {
                self.agenda.schedule_retry(Chore::Sweep(at), voters_ms);
            }
        }
    }

    /// Makes the first refill together with the entry that sets it. The order has waited for a collection.
    /// `is_first` is false if the order only changes or repeats a running refill.
    pub(super) fn refill_at_once(&mut self, step: &mut Step, order: &AccountOrder, is_first: bool) {
        let is_refill = order.schedule().and_then(Schedule::refill).is_some();
        let Some(voters_ms) = is_refill.then(|| self.time_for_due_work()).flatten() else { return };

        let not_heard = self.links.unheard();
        let is_shared = self.local.is_shared(order.account());
        let credits =
            &if is_shared { self.local.credits_elsewhere(AccountId::is_remote_part) } else { BTreeMap::new() };
        let judge = ChoreJudge {
            local: &self.local,
            limited: &self.limited,
            floats: &self.floats,
            clock: &self.clock,
            agenda: &self.agenda,
            voters_ms,
            not_heard,
            credits,
            early_sales: &[self.agenda.early_sales()],
            has_fetched: false,
        };

        if let NextStep::Refill(entry) = judge.refill(order.account(), is_first) {
            let missed = self.local.other_sites_with_money(order.account()).filter(|site| not_heard.contains(site));
            self.agenda.note_missed_sites(missed);
            self.append_own(step, entry);
        }
    }

    /// Returns the details with the mark of a refill, if the request repeats one that a lost store has made at
    /// `time_ms` (R19). Its period counts as paid then.
    pub(super) fn as_repeated_refill(
        &self,
        request: &Request,
        details: Option<&Details>,
        time_ms: u64,
    ) -> Option<Details> {
        let details = details.cloned().unwrap_or_default();
        let may_refill = self.local.is_home_of(request.to) && !self.limited.is_limited();
        let is_refill =
            self.repetitions.is_refill(request.from, request.id) && details.is_ordinary_payment() && may_refill;
        if !is_refill {
            return None;
        }

        let refill = self.local.refill_of(request.to)?;
        let next_ms = if refill.next_ms <= time_ms { refill.next_period_ms(time_ms) } else { refill.next_ms };
        Some(Details { due: Some(DueMark::Refill), schedule: Some(Schedule::NextRefill(next_ms).into()), ..details })
    }

    /// Returns the earliest time that a new entry may have, whatever the clock of this home shows (E9).
    pub(super) fn earliest_date_ms(&self, operation: &Operation, details: &Details) -> u64 {
        let (from, _, amount) = operation.triplet();
        let is_rest = || self.local.bank.expiry_history().any(|rule| rule.rest_to == self.local.bank.whole_of(from));
        match details.refunded_payment(amount) {
            // The refund of a sweep must not be dated before the sweep, whose time is in its id. Otherwise a report for
            // a moment between the two would count the money twice.
            Some(payment) if is_rest() => payment.unix_ms().max(self.bank_ms()),
            _ if details.due.is_some() => self.bank_ms(),
            _ => 0,
        }
    }

    /// Returns the account to which the refill of a replaced account has moved (E6).
    pub(super) fn refill_moved_to(&self, old: AccountId) -> Option<AccountId> {
        self.local.refill_of(old).filter(|refill| refill.is_stopped)?;
        successors::receiver_for(&self.local, old).filter(|new| self.refill_of(*new).is_some())
    }

    /// Returns the sweeps and refills of this home that are due.
    pub fn due_work(&self) -> DueWork {
        let replacement = |at| {
            let account = self.local.bank.balances().name_at(at);
            let (succession, _) = successors::unconfirmed_date(&self.local, &self.limited, account)?;
            Some((succession.old, succession.new))
        };

        let stranded = |at| {
            let moving = successors::RefillMove::of(&self.local, self.local.bank.balances().name_at(at))?;
            let refill = moving.report(&self.local, &self.limited, self.bank_ms());
            refill.obstacle.map(|_| (moving.succession.old, moving.succession.new, refill))
        };

        DueWork {
            stranded: self.agenda.stranded().filter_map(stranded).collect(),
            lags: self.clock.long_lags(),
            unconfirmed: self.agenda.unconfirmed().filter_map(replacement).collect(),
            ..self.agenda.due_work(&self.local, self.clock.now(), self.bank_ms())
        }
    }
}
