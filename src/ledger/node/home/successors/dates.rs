//! Keeps a replacement from changing when a card's money expires (C9, C10). Changes nothing.
//!
//! For example, a lost card is valid for three more years, or for two more days, and the rule gives new cards two months.
//! The site that decides the replacement then gives the old date to the new card, the *successor*.
//!
//! A limited site may change no date, so one voter writes it instead. The replacement still is *unconfirmed* until a
//! site without limits repeats it.

use std::iter::once;

use super::{CardLineage, Succession, is_replaced, last_successor, successor_of};
use crate::ledger::chain::bank::schedules::EndRecord;
use crate::ledger::node::home::limited::LimitedSites;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::node::home::schedules::is_dated_by_rule;
use crate::ledger::node::home::{Links, LocalBank};
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{AccountOrder, AccountState, Action, End, Schedule};
use crate::types::{AccountId, Amount};

/// The change of a successor's expiry date that is written together with a replacement.
#[derive(Clone, Copy)]
pub(in crate::ledger::node::home) struct InheritedDate {
    /// The successor's part at this site, which may not be open yet.
    pub(in crate::ledger::node::home) part: AccountId,
    rest_to: AccountId,
    end: End,
}

impl InheritedDate {
    /// Returns the date that an order passes on, or `None` if the successor keeps its own.
    pub(in crate::ledger::node::home) fn of(
        local: &LocalBank,
        limited: &LimitedSites,
        links: &Links,
        order: &AccountOrder,
    ) -> Option<Self> {
        let named = local.bank.whole_of(order.successor()?);
        let old = local.bank.whole_of(order.account());
        let end = local.last_date_of(old)?;
        let new = match successor_of(local, old) {
            // The voters would reject the entry, which would block the log of this site (E2).
            _ if limited.is_limited() => return None,
            // A site without a quorum cannot know that the successor is blank.
            None if !links.is_cut_off(local) && !order.is_successor_used && is_blank(local, named) => {
                let differs = end != End::from(local.expires_ms(named));
                return (differs && end.latest_ms() > local.wall_ms).then(|| Self::new(local, named, end))?;
            }
            None => named,
            Some(_) if limited.awaits_date(local, old, named) => last_successor(local, old)?,
            // The first replacement has set the date, and a repeat must not undo a later change.
            Some(_) => return None,
        };

        Self::if_later(local, new, end, local.wall_ms)
    }

    /// Returns the date that a voter gives to an account which a limited site has made a successor (C10).
    pub(in crate::ledger::node::home) fn for_limited_site(
        local: &LocalBank,
        limited: &LimitedSites,
        account: AccountId,
        voters_ms: u64,
    ) -> Option<Self> {
        let (_, end) = latest_unconfirmed_date(local, limited, account, |step| passes_date_unasked(local, step))?;
        Self::if_later(local, account, end, voters_ms)
    }

    fn if_later(local: &LocalBank, new: AccountId, end: End, now_ms: u64) -> Option<Self> {
        let is_later = end.latest_ms() > local.expires_ms(new)?.max(now_ms);
        if is_later && local.state_of(new) != AccountState::Closed { Self::new(local, new, end) } else { None }
    }

    /// Returns `None` if the account can have no date.
    fn new(local: &LocalBank, new: AccountId, end: End) -> Option<Self> {
        let part = if local.is_home_of(new) { new } else { new.at(local.me).ok()? };
        let rest_to = local.bank.expiry_rule_for(new)?.rest_to;
        (local.bank.whole_of(part) == new).then_some(Self { part, rest_to, end })
    }

    /// Returns the entry, which is the same as for any other change of a date (E2).
    pub(in crate::ledger::node::home) fn entry(self) -> OwnEntry {
        OwnEntry::transfer(self.part, self.rest_to, Amount::ZERO).with_schedule(Some(Schedule::End(self.end)))
    }
}

/// Returns true if a card has no money, debt, packs, refill, predecessor or unsettled payment, and nobody has chosen its
/// date. An earlier date then takes nothing from its owner.
fn is_blank(local: &LocalBank, card: AccountId) -> bool {
    let balance = local.whole_balance(card);
    let mut logged = local.entries_with(&LogKey::Account(card));

    balance.total.max(balance.owed) == Amount::ZERO
        && logged.all(|(operation, _)| matches!(operation.action, Action::Open { .. }))
        && !local.has_packs(card)
        && local.refill_of(card).is_none()
        && CardLineage::of(local, card).replacements().is_empty()
        && local.end_record(card).is_none_or(|record| is_dated_by_rule(&local.bank, card, record))
}

/// Returns true if this node is the one voter that passes a date on to an account: its home, or else the first voter.
/// The entry of a second voter could be settled late, and undo a change that was made after the first.
pub(in crate::ledger::node::home) fn writes_date_of(local: &LocalBank, account: AccountId) -> bool {
    let mut candidates = once(local.bank.home_of(account)).chain(local.bank.nodes());
    candidates.find(|node| !local.voters.is_shop(*node)) == Some(local.me)
}

/// Returns true if a date may follow a replacement although nobody has confirmed it.
fn passes_date_unasked(local: &LocalBank, Succession { old, new }: Succession) -> bool {
    let bank = &local.bank;
    let Some(named_ms) = bank.named_ms_unless_redated(old, new) else { return false };
    let Some(&record @ EndRecord(end, dated_ms)) = bank.schedules().ends.get(&new) else { return false };

    let is_named_by_member =
        bank.marks().successors_of(old).any(|(part, named)| bank.whole_of(named) == new && bank.has_node(part.home()));
    // The naming of an offline site is settled after the changes that were made during its outage.
    let is_redated = dated_ms > named_ms && !is_dated_by_rule(bank, new, record);
    is_named_by_member && !is_redated && end.latest_ms() > named_ms
}

/// Returns the unconfirmed replacement that would give an account the latest date, with that date, if it is later than
/// the account's own. Earlier replacements count too, because their money has been passed on to this account.
pub(in crate::ledger::node::home) fn unconfirmed_date(
    local: &LocalBank,
    limited: &LimitedSites,
    account: AccountId,
) -> Option<(Succession, End)> {
    latest_unconfirmed_date(local, limited, account, |_| true)
}

/// Like [`unconfirmed_date`], along the replacements for which `is_followed` returns true.
fn latest_unconfirmed_date(
    local: &LocalBank,
    limited: &LimitedSites,
    account: AccountId,
    is_followed: impl Fn(Succession) -> bool,
) -> Option<(Succession, End)> {
    if is_replaced(local, account) {
        return None;
    }
    let mut latest_ms = local.expires_ms(account)?;
    let mut latest = None;

    for &Succession { old, new } in CardLineage::along(local, account, is_followed).replacements() {
        if let Some(end) = local.last_date_of(old)
            && end.latest_ms() > latest_ms
            && limited.awaits_date(local, old, new)
        {
            latest_ms = end.latest_ms();
            latest = Some((Succession { old, new }, end));
        }
    }
    latest
}
