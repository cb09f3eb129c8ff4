//! Lets periodic refills follow a replaced card (C17). Changes nothing.
//!
//! A card can get a refill, such as a weekly allowance, and can pay refills, such as a daily cap. The home sets each of
//! them again with the successor in the card's place. A refill keeps its next time, so no period is paid twice.

use super::{Succession, successor_of};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::{AccountState, CardRefill, Refill, RefillObstacle, Schedule};
use crate::types::{AccountId, Amount};

/// The most refills that the balance of a replaced card lists, so that it fits into a frame.
const LISTED_MAX: usize = 1_000;

/// A running refill whose account or source is replaced.
pub(in crate::ledger::node::home) struct RefillMove<'a> {
    account: AccountId,
    refill: &'a Refill,
    pub(in crate::ledger::node::home) succession: Succession,
}

impl<'a> RefillMove<'a> {
    /// Returns the move that the refill of an account needs. If its source is replaced too, that is the second move.
    pub(in crate::ledger::node::home) fn of(local: &'a LocalBank, account: AccountId) -> Option<Self> {
        let refill = local.refill_of(account).filter(|refill| !refill.is_stopped)?;
        let succession = match Succession::of(local, account) {
            Some(own) => own,
            None if is_in_use(local, account) => Succession::of(local, local.bank.whole_of(refill.source))?,
            None => return None,
        };
        Some(Self { account, refill, succession })
    }

    /// Returns why the refill cannot follow the card at `now_ms`.
    pub(in crate::ledger::node::home) fn obstacle(
        &self,
        local: &LocalBank,
        limited: &LimitedSites,
        now_ms: u64,
    ) -> Option<RefillObstacle> {
        let Succession { old, new } = self.succession;
        let gets_refill = old == self.account;

        Some(match new {
            // This comes first, because the advice for any other obstacle trusts the successor.
            _ if !limited.may_move_refill(local, old, new) => RefillObstacle::Unconfirmed,
            _ if local.bank.home_of(new) != local.bank.home_of(self.account) => RefillObstacle::OtherHome,
            _ if new == self.account || new == local.bank.whole_of(self.refill.source) => RefillObstacle::SameAccount,
            _ if gets_refill && local.has_packs(new) => RefillObstacle::HasPacks,
            _ if gets_refill && local.refill_of(new).is_some_and(|own| !own.is_stopped) => RefillObstacle::OwnRefill,
            _ if self.has_missed_period(local, now_ms) => RefillObstacle::MissedPeriod,
            _ => return None,
        })
    }

    /// Returns true if a whole unpaid period lies between the replacement and `now_ms`. Earlier periods do not count,
    /// because a lost card is often empty or frozen for some days.
    fn has_missed_period(&self, local: &LocalBank, now_ms: u64) -> bool {
        let old = self.succession.old;
        let is_settled = local.bank.marks().successors_of(old).next().is_some();
        let named_ms = successor_of(local, old).and_then(|named| local.bank.named_ms(old, named));

        let first_missed_ms = match named_ms {
            Some(named_ms) if named_ms > self.refill.next_ms => self.refill.next_period_ms(named_ms),
            _ => self.refill.next_ms,
        };
        is_settled && self.refill.next_period_ms(first_missed_ms) <= now_ms
    }

    /// Returns the refill as a status or a balance reports it.
    pub(in crate::ledger::node::home) fn report(
        &self,
        local: &LocalBank,
        limited: &LimitedSites,
        now_ms: u64,
    ) -> CardRefill {
        CardRefill {
            account: Some(self.account),
            is_paid_by_card: self.succession.old != self.account,
            obstacle: self.obstacle(local, limited, now_ms),
        }
    }

    /// Returns the entries, which are the same as for any other change of a refill (F1).
    pub(in crate::ledger::node::home) fn entries(&self) -> Vec<OwnEntry> {
        let Succession { old, new } = self.succession;
        let change =
            |account, source, schedule| OwnEntry::transfer(account, source, Amount::ZERO).with_schedule(Some(schedule));

        let refill = self.refill.clone();
        if old == self.account {
            let source = refill.source;
            vec![change(new, source, Schedule::Refill(refill)), change(old, source, Schedule::StopRefill)]
        } else {
            vec![change(self.account, new, Schedule::Refill(Refill { source: new, ..refill }))]
        }
    }
}

/// Returns the refills that cannot follow a replaced card, and then those that its successor pays or is about to pay.
pub(in crate::ledger::node::home) fn affected_refills(
    local: &LocalBank,
    limited: &LimitedSites,
    old: AccountId,
    now_ms: u64,
) -> Vec<CardRefill> {
    let Some(Succession { old, new }) = Succession::of(local, local.bank.whole_of(old)) else { return Vec::new() };
    let mut accounts = local.accounts_refilled_by(&[old, new].into());
    accounts.retain(|account| is_in_use(local, *account));
    accounts.insert(old);

    let report = |account| match RefillMove::of(local, account) {
        Some(moving) => (moving.succession.old == old).then(|| moving.report(local, limited, now_ms)),
        None => {
            (account != old).then_some(CardRefill { account: Some(account), is_paid_by_card: true, obstacle: None })
        }
    };
    let is_news = |refill: &CardRefill| refill.is_paid_by_card || refill.obstacle.is_some();

    let mut refills: Vec<_> = accounts.into_iter().filter_map(report).filter(is_news).collect();
    refills.sort_by_key(|refill| refill.obstacle.is_none());
    refills.truncate(LISTED_MAX);
    refills
}

/// Returns false for an account that is closed or has expired, and so misses no refill.
fn is_in_use(local: &LocalBank, account: AccountId) -> bool {
    local.state_of(account) != AccountState::Closed && !local.has_expired(account)
}
