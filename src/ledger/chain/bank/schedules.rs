//! The expiry rules, the ends and the refills in the settled state (E1, E2, F2, G2). `packs.rs` has the loads of
//! pack accounts.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::Bank;
use super::packs::Loads;
use crate::ledger::chain::accounts::Accounts;
use crate::ledger::{Action, Block, Details, End, ExpiryRule, LEVEL_WITH_SCHEDULES, Operation, Refill, Schedule};
use crate::types::{AccountId, Hasher};

/// The largest number of expiry rules in a bank.
const RULES_MAX: usize = 100;

/// The reason why a bank cannot have an expiry rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ExpiryRuleError {
    #[error("no account name can begin like that. Use a prefix such as gift-*")]
    Prefix,
    #[error("there is no account {0}, or its opening is not settled yet")]
    UnknownRest(AccountId),
    #[error(
        "{0} has a different unit than these accounts. Choose an account with their unit to receive the expired funds"
    )]
    OtherUnit(AccountId),
    #[error(
        "{0} has an expiry date, but the account that receives expired funds must not expire. Remove its expiry date, \
         or choose another account"
    )]
    RestExpires(AccountId),
    #[error("{0} has packs, but the account that receives expired funds must not expire. Choose another account")]
    RestHasPacks(AccountId),
    #[error("top-ups renew the accounts with these names, and packs would end that. Use a new prefix for the packs")]
    RenewsAccounts,
    #[error(
        "the present rule for these accounts has packs. Without them, new accounts would expire as a whole, so keep \
         packs (--packs) in the new rule. To stop opening pack accounts, first set the rule without a term"
    )]
    DropsPacks,
    #[error("a bank has at most {RULES_MAX} expiry rules")]
    TooMany,
}

/// The end of an account, with the time of the entry that set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EndRecord(pub End, pub u64);

/// The expiry rules of a bank.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ExpiryRules {
    /// The rules that count, ordered by their beginnings.
    present: Vec<ExpiryRule>,
    /// The last rules that were replaced, oldest first. A limited site may have swept by one of them (E7).
    replaced: VecDeque<ExpiryRule>,
}

impl ExpiryRules {
    /// Adds a rule, in place of one with the same beginning.
    pub(crate) fn with(mut self, new: &ExpiryRule) -> Self {
        match self.present.binary_search_by(|rule| rule.prefix.cmp(&new.prefix)) {
            Ok(index) => self.replaced.push_back(std::mem::replace(&mut self.present[index], new.clone())),
            Err(index) => self.present.insert(index, new.clone()),
        }
        if self.replaced.len() > RULES_MAX {
            self.replaced.pop_front();
        }
        self
    }
}

/// The effect of an entry on the end or the refill of an account.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ScheduleEvent {
    /// The account, or one of its parts.
    pub(crate) part: AccountId,
    pub(crate) schedule: Schedule,
    pub(crate) time_ms: u64,
}

impl ScheduleEvent {
    /// Returns the event of an entry, if it has one.
    #[inline]
    pub(crate) fn of(operation: &Operation, time_ms: Option<u64>, details: Option<&Details>) -> Option<Self> {
        let schedule = details?.schedule.as_deref()?.clone();
        let part = match (&schedule, operation.action) {
            (Schedule::Packs | Schedule::Load(_) | Schedule::Unload(_), _) => return None,
            (Schedule::NextRefill(_) | Schedule::Renewal(_), Action::Transfer { to, .. }) => to,
            _ => operation.account(),
        };
        Some(Self { part, schedule, time_ms: time_ms.unwrap_or_default() })
    }

    /// Returns the events of a block. Most blocks have a lower level, and are not read.
    pub(crate) fn all_in(block: &Block) -> impl Iterator<Item = Self> {
        let entries = (block.level() >= LEVEL_WITH_SCHEDULES).then(|| block.entries()).into_iter().flatten();
        entries.filter_map(|(entry, time_ms, details)| Self::of(&entry.operation, time_ms, details))
    }

    pub(super) fn hash_into(&self, hasher: &mut Hasher) {
        self.part.hash_into(hasher.text("schedule").number(self.time_ms));
        self.schedule.hash_into(hasher);
    }
}

/// The ends, refills and packs of accounts. An account that never had one takes no room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Schedules {
    pub(crate) ends: Accounts<EndRecord>,
    pub(crate) refills: Accounts<Refill>,
    pub(crate) packs: Accounts<Loads>,
}

impl Schedules {
    pub(crate) fn is_empty(&self) -> bool {
        self.ends.is_empty() && self.refills.is_empty() && self.packs.is_empty()
    }

    /// Applies an event to a whole `account`. If these are only the changes of a log, the `settled` ones lie below.
    pub(crate) fn apply(&mut self, account: AccountId, event: ScheduleEvent, settled: Option<&Self>) {
        let refill = || self.refills.get(&account).or_else(|| settled?.refills.get(&account)).cloned();
        let changed = match event.schedule {
            Schedule::End(end) => return put(&mut self.ends, account, EndRecord(end, event.time_ms)),
            Schedule::Renewal(end_ms) => return self.renew(account, end_ms, event.time_ms, settled),
            Schedule::Refill(new) => Some(new),
            Schedule::StopRefill => refill().map(|old| Refill { is_stopped: true, ..old }),
            Schedule::NextRefill(next_ms) => refill().map(|old| Refill { next_ms, ..old }),
            Schedule::Packs | Schedule::Load(_) | Schedule::Unload(_) => None,
        };
        if let Some(changed) = changed {
            put(&mut self.refills, account, changed);
        }
    }

    /// Keeps the later of an account's end and `end_ms`, so that the order of renewals does not matter (G2).
    fn renew(&mut self, account: AccountId, end_ms: u64, time_ms: u64, settled: Option<&Self>) {
        let present = self.ends.get(&account).or_else(|| settled?.ends.get(&account)).copied();
        let present = present.unwrap_or(EndRecord(End::Never, time_ms));

        if present.0.ms().is_some_and(|present_ms| present_ms < end_ms) {
            put(&mut self.ends, account, EndRecord(End::At(end_ms), time_ms));
        } else if settled.is_some() {
            // A block may still set an earlier end. The row makes the home apply its log again after each block.
            put(&mut self.ends, account, present);
        }
    }

    /// Returns the state of a checkpoint.
    pub(crate) fn of_rows(
        ends: &[(AccountId, EndRecord)],
        refills: &[(AccountId, Refill)],
        packs: &[(AccountId, Loads)],
    ) -> Self {
        Self { ends: table_of(ends), refills: table_of(refills), packs: table_of(packs) }
    }
}

fn table_of<V: Clone>(rows: &[(AccountId, V)]) -> Accounts<V> {
    let mut table = Accounts::with_room_for(rows.len());
    for (account, value) in rows {
        put(&mut table, *account, value.clone());
    }
    table
}

/// Sets the value of an account, in a table that needs no order.
pub(super) fn put<V>(table: &mut Accounts<V>, account: AccountId, value: V) {
    match table.place(account) {
        Some(place) => *table.at_mut(place) = value,
        None => _ = table.place_or_push(&account, || value),
    }
}

impl Bank {
    /// Returns the expiry rules, ordered by their beginnings.
    #[doc(hidden)]
    pub fn expiry_rules(&self) -> &[ExpiryRule] {
        &self.rules.expiry.present
    }

    /// Returns the replaced expiry rules, and then the present ones. Adding them in this order gives the same rules.
    pub(crate) fn expiry_history(&self) -> impl Iterator<Item = &ExpiryRule> {
        self.rules.expiry.replaced.iter().chain(self.expiry_rules())
    }

    /// Returns true if [`Self::expiry_history`] has all rules that the bank has ever had.
    pub(crate) fn has_whole_expiry_history(&self) -> bool {
        self.rules.expiry.replaced.len() < RULES_MAX
    }

    /// Returns the rule that covers an account. An end counts only while a rule covers its account.
    pub(crate) fn expiry_rule_for(&self, account: AccountId) -> Option<&ExpiryRule> {
        ExpiryRule::covering(self.expiry_rules(), self.units(), account)
    }

    /// Returns the settled end of an account, in milliseconds since 1970.
    #[doc(hidden)]
    pub fn expires_ms(&self, account: AccountId) -> Option<u64> {
        let EndRecord(end, _) = self.schedules.ends.get(&account)?;
        self.expiry_rule_for(account).and(end.ms())
    }

    /// Returns the settled refill of an account, which may be stopped.
    #[doc(hidden)]
    pub fn refill_of(&self, account: AccountId) -> Option<&Refill> {
        self.schedules.refills.get(&account)
    }

    /// Returns the time of the bank's first entry. An entry that is dated long before it had a wrong clock (E8).
    pub(crate) fn first_entry_ms(&self) -> Option<u64> {
        self.first_entry_ms.0
    }

    /// Sets the time of the bank's first entry.
    pub(in crate::ledger) fn with_first_entry_ms(mut self, ms: Option<u64>) -> Self {
        self.first_entry_ms.0 = ms;
        self
    }

    pub(super) fn learn_first_entry(&mut self, block: &Block) {
        if self.first_entry_ms.0.is_none() {
            let first = block.entries().next();
            self.first_entry_ms.0 = first.map(|(entry, time_ms, _)| time_ms.unwrap_or(entry.operation.id.unix_ms()));
        }
    }

    pub(crate) fn schedules(&self) -> &Schedules {
        &self.schedules
    }

    /// Checks that the bank can get a rule, in place of one with the same beginning.
    pub(crate) fn check_expiry_rule(&self, rule: &ExpiryRule) -> Result<(), ExpiryRuleError> {
        let rest = rule.rest_to;
        let name = if rule.prefix.is_empty() { "a" } else { &*rule.prefix };
        let example = AccountId::new(name, rest.home()).map_err(|_| ExpiryRuleError::Prefix)?;
        if self.balance(rest).is_none() || self.whole_of(rest) != rest {
            return Err(ExpiryRuleError::UnknownRest(rest));
        }
        if !self.units().is_one_unit(example, rest) {
            return Err(ExpiryRuleError::OtherUnit(rest));
        }
        if self.expires_ms(rest).is_some() {
            return Err(ExpiryRuleError::RestExpires(rest));
        }
        if self.loads_of(rest).is_some() {
            return Err(ExpiryRuleError::RestHasPacks(rest));
        }
        self.check_change_of_packs(rule)?;

        let others = self.expiry_rules().iter().filter(|old| old.prefix != rule.prefix);
        if others.count() >= RULES_MAX { Err(ExpiryRuleError::TooMany) } else { Ok(()) }
    }

    /// Checks that a rule neither ends the renewals of accounts by adding packs, nor loses the packs of the rule that
    /// it replaces (P10).
    fn check_change_of_packs(&self, new: &ExpiryRule) -> Result<(), ExpiryRuleError> {
        let covers = |old: &&ExpiryRule| {
            new.prefix.starts_with(&*old.prefix) && self.units().is_one_unit(old.rest_to, new.rest_to)
        };
        let Some(old) = self.expiry_rules().iter().rfind(covers) else { return Ok(()) };

        if new.packs && old.renew {
            return Err(ExpiryRuleError::RenewsAccounts);
        }
        let drops_packs = old.packs && old.prefix == new.prefix && new.after.is_some() && !new.packs;
        if drops_packs { Err(ExpiryRuleError::DropsPacks) } else { Ok(()) }
    }
}
