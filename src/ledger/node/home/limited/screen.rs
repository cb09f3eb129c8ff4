//! Finds the entries of a limited site that a block may take (T3): those that are valid, and fit into its daily limits.
//!
//! For example, a shop with a limit of 50 has approved two payments of 40. A thief's log would look the same, so the
//! block takes only the first. The second is not refused, because the shop may be honest: it *waits* until the limit
//! allows it.
//!
//! Blocks leave holds, debts and details to the homes (L1). A limited site may be stolen and lie, so the proposer
//! checks these, too: the node that takes over its accounts has to go on with them.

use std::collections::{BTreeMap, BTreeSet};

use super::budget::Budget;
use crate::ledger::chain::bank::packs::moves_between_accounts;
use crate::ledger::entries::calendar::TIME_MAX_MS;
use crate::ledger::entries::encumbrances::AccountEvent;
use crate::ledger::node::home::schedules::is_possible_renewal;
use crate::ledger::{
    AccountState, Action, Bank, Debt, DebtMark, Details, DueMark, HoldId, LogOffer, Operation, Schedule,
};
use crate::types::{AccountId, Amount, NodeId, sum};

/// The reason why an entry waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub(super) enum WaitReason {
    #[error("`entries` is used up")]
    Entries,
    #[error("`daily` is used up")]
    Daily,
    #[error("`parts` does not allow an account")]
    Parts,
    #[error("no honest site makes such an entry")]
    Invalid,
}

fn require(condition: bool, obstacle: WaitReason) -> Result<(), WaitReason> {
    if condition { Ok(()) } else { Err(obstacle) }
}

/// Returns the longest prefix of a site's unsettled log that may be settled, and the reason why the next entry must
/// wait.
pub(super) fn screen(bank: &Bank, site: NodeId, budget: Budget, log: &LogOffer) -> (LogOffer, Option<WaitReason>) {
    let first = bank.watermark(site).next();
    let nothing = LogOffer { first, ..LogOffer::default() };
    let count = log.operations.len();

    // The log may begin with entries that are settled already. It gives nothing if it has only such entries, or begins
    // after a gap.
    let settled = first.0.checked_sub(log.first.0).and_then(|settled| usize::try_from(settled).ok());
    let Some(settled) = settled.filter(|settled| *settled < count) else { return (nothing, None) };
    if !log.extras.fits(log.first, count) || log.extras.level() > bank.level() {
        return (nothing, Some(WaitReason::Invalid));
    }

    let mut state = Screening {
        bank,
        site,
        budget,
        free: BTreeMap::new(),
        opened: BTreeSet::new(),
        holds: BTreeMap::new(),
        debts: BTreeMap::new(),
    };

    // `end` is the end of the last whole group that has passed, and `group_end` that of the current group. An entry
    // outside of groups is a group of its own.
    let mut end = settled;
    let mut group_end = settled;
    let mut entries = log.operations.iter().zip(log.extras.times_ms()).enumerate().skip(settled);
    let checked = entries.try_for_each(|(index, (operation, time_ms))| {
        let details = log.extras.details(log.first.plus(index as u64));
        let together = details.map_or(0, |details| details.together as usize);

        // `together` is the size of the group that begins with this entry. No group may begin inside another.
        require(together == 0 || index == group_end, WaitReason::Invalid)?;
        require(time_ms.max(details.and_then(|details| details.until_ms)) < Some(TIME_MAX_MS), WaitReason::Invalid)?;
        let is_allowed = |details| may_schedule(bank, &operation.action, details, time_ms.unwrap_or_default());
        require(details.is_none_or(is_allowed), WaitReason::Invalid)?;
        state.check(operation, details)?;

        group_end = group_end.max(index + together.max(1));
        if group_end == index + 1 {
            end = group_end;
        }
        Ok(())
    });

    let operations = log.operations[settled..end].to_vec();
    let extras = log.extras.of(log.first, settled..end);
    (LogOffer { operations, extras, ..nothing }, checked.err())
}

/// Returns false if an entry sets or pays a refill, or changes the expiry date of an existing account other than by a
/// renewal. A limited site may do neither (E2, F1, G4). It may give packs only to a new account, whose money then has
/// dates from the start (P11).
fn may_schedule(bank: &Bank, action: &Action, details: &Details, time_ms: u64) -> bool {
    match (action, details.schedule.as_deref()) {
        _ if details.due == Some(DueMark::Refill) => false,
        (Action::Open { account }, Some(end @ Schedule::End(_))) => end.is_request() && !account.is_remote_part(),
        (Action::Open { account }, Some(Schedule::Packs)) => !account.is_remote_part(),
        (_, Some(Schedule::Load(date) | Schedule::Unload(date))) => {
            moves_between_accounts(action) && date.ms() < Some(TIME_MAX_MS)
        }
        // The site may have had refills before it was limited.
        (Action::Transfer { from, .. }, Some(Schedule::StopRefill)) => !from.is_remote_part(),
        (_, Some(&Schedule::Renewal(end_ms))) => is_possible_renewal(bank, action, details, time_ms, end_ms),
        (_, schedule) => schedule.is_none(),
    }
}

/// The changes that the checked entries make to the accounts of the site.
struct Screening<'a> {
    bank: &'a Bank,
    site: NodeId,
    budget: Budget,
    /// The money that is not held.
    free: BTreeMap<AccountId, Amount>,
    opened: BTreeSet<AccountId>,
    /// The held amounts. `None` for a hold that has ended, or never existed.
    holds: BTreeMap<HoldId, Option<Amount>>,
    /// The amounts that are owed, by debtor and float.
    debts: BTreeMap<(AccountId, AccountId), Amount>,
}

impl Screening<'_> {
    /// Checks that an entry is valid, and charges it to the site's allowances.
    fn check(&mut self, operation: &Operation, details: Option<&Details>) -> Result<(), WaitReason> {
        self.apply(operation, details).ok_or(WaitReason::Invalid)?;
        require(self.budget.allows_entry(self.bank, self.site, &operation.action, details), WaitReason::Parts)?;
        require(self.budget.entries.take(1), WaitReason::Entries)?;
        require(self.budget.take_money(self.bank, operation, details), WaitReason::Daily)
    }

    /// Applies an entry. Returns `None` if no home would have approved it.
    fn apply(&mut self, operation: &Operation, details: Option<&Details>) -> Option<()> {
        let event = AccountEvent::of(operation, details);
        let is_possible = match operation.action {
            Action::Open { account } => self.has_free_name(account) && self.opened.insert(account),
            Action::Set { account, state } => {
                self.exists(account) && (state != AccountState::Closed || self.bank.whole_of(account) == account)
            }
            Action::Hold { .. } if event.is_none() => false,
            Action::Transfer { from, to, .. } | Action::Hold { from, to, .. } => {
                from != to && self.exists(from) && self.exists(to) && self.bank.units().is_one_unit(from, to)
            }
        };

        let named = details.into_iter().flat_map(|details| [&details.replaces, &details.successor, &details.paid_to]);
        let is_possible = is_possible && named.flatten().all(|account| self.exists(**account));
        if !is_possible || !self.is_own(operation.account()) || operation.action.level() > self.bank.level() {
            return None;
        }

        // The event comes before the transfer, because a charge spends the money that the end of its hold releases.
        if let Some(event) = event {
            self.apply_event(event)?;
        }
        if let Action::Transfer { from, to, amount } = operation.action {
            self.change_free(from, |free| free.checked_sub(amount))?;
            self.change_free(to, |free| free.checked_add(amount))?;
        }
        Some(())
    }

    fn apply_event(&mut self, event: AccountEvent) -> Option<()> {
        match event {
            AccountEvent::Held(id, held) => {
                let is_duplicate = self.hold(id).replace(held.amount).is_some();
                if is_duplicate {
                    return None;
                }
                self.change_free(id.0, |free| free.checked_sub(held.amount))
            }
            AccountEvent::Ended(id) => {
                let held = self.hold(id).take()?;
                self.change_free(id.0, |free| free.checked_add(held))
            }
            AccountEvent::Debt(mark, Debt { account, float, amount }) => {
                let settled = self.bank.marks().debts().between(account, float);
                let owed = self.debts.entry((account, float)).or_insert(settled);
                *owed = match mark {
                    DebtMark::Advance => sum([*owed, amount]),
                    DebtMark::Repayment => owed.checked_sub(amount)?,
                };
                (self.is_own(account) && self.is_own(float)).then_some(())
            }
            AccountEvent::State(..) | AccountEvent::Replaced { .. } => Some(()),
        }
    }

    fn is_own(&self, account: AccountId) -> bool {
        self.bank.home_of(account) == self.site
    }

    fn exists(&self, account: AccountId) -> bool {
        self.bank.balance(account).is_some() || self.opened.contains(&account)
    }

    /// Returns true if a new account would share no money with an account of another owner (S1).
    fn has_free_name(&self, account: AccountId) -> bool {
        match account.is_remote_part() {
            true => self.exists(account.whole()) && !self.exists(account),
            false => !self.bank.possible_parts(account).any(|part| self.exists(part)),
        }
    }

    fn hold(&mut self, id: HoldId) -> &mut Option<Amount> {
        self.holds.entry(id).or_insert_with(|| self.bank.marks().hold(id).map(|held| held.amount))
    }

    fn change_free(&mut self, account: AccountId, change: impl FnOnce(Amount) -> Option<Amount>) -> Option<()> {
        let settled = || self.bank.balance(account)?.checked_sub(self.bank.marks().held_of(account));
        let free = self.free.entry(account).or_insert_with(|| settled().unwrap_or_default());
        *free = change(*free)?;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::End;
    use crate::ledger::node::home::tests::sites::{Sites, account};

    #[test]
    fn p11_a_limited_site_marks_only_new_accounts_and_payments_between_accounts() {
        let [ann, part, cash] = ["ann@A", "ann..A@B", "cash@B"].map(account);
        let amount = Amount::new(5);
        let actions = [
            Action::Open { account: cash },
            Action::Transfer { from: cash, to: part, amount },
            Action::Open { account: part },
            Action::Transfer { from: part, to: ann, amount },
            Action::Transfer { from: part, to: cash, amount: Amount::ZERO },
            Action::Hold { from: part, to: cash, amount },
        ];

        Sites::run(&[], |sites| {
            let bank = sites.running("A").bank();
            let allowed = |schedule: Schedule| {
                let details = Details { schedule: Some(schedule.into()), ..Details::default() };
                actions.iter().copied().filter(|action| may_schedule(bank, action, &details, 0)).collect::<Vec<_>>()
            };
            assert_eq!(allowed(Schedule::Packs), [actions[0]]);
            assert_eq!(allowed(Schedule::Load(End::Never)), [actions[1]]);
            assert_eq!(allowed(Schedule::Unload(End::At(1))), [actions[1]]);
            assert_eq!(allowed(Schedule::Load(End::At(TIME_MAX_MS))), []);
        });
    }
}
