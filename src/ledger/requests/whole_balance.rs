//! The balance of an account at all sites (S12).
//!
//! For example, a card has 50, 30 and 20 at A, B and C, and a block moves 40 from A to B. If A answers before that
//! block and B after it, their figures add up to 140. So all settled amounts come from one chain, and the total stays
//! 100.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. The
//! *watermark* of a site is the number of its last entry in a chain. Each site *answers* with the balance in its own
//! chain, and with the effect of its own log on its parts.

use std::collections::BTreeSet;
use std::iter::once;

use serde::{Deserialize, Serialize};

use crate::ledger::entries::calendar::ZoneName;
use crate::ledger::entries::entry::AccountState;
use crate::ledger::entries::schedule::Refill;
use crate::ledger::requests::card_refill::CardRefill;
use crate::ledger::requests::pack::Pack;
use crate::types::{AccountId, Amount, Height, NodeId, Seq, sum};

/// The money of an account at all sites: the state of one chain, and the unsettled entries of the sites that answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WholeBalance {
    /// The account.
    pub account: AccountId,
    /// Height of the chain.
    pub height: Height,
    /// All money of the account, including held money. Transfers between its sites do not change it.
    pub total: Amount,
    /// Sum of all holds on the account.
    pub held: Amount,
    /// Sum of the advances that the account has not repaid yet (A6). `total` and `held` ignore it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub owed: Amount,
    /// State of the account.
    pub state: AccountState,
    /// The account itself, and then its remote parts.
    pub parts: Vec<PartBalance>,
    /// Nodes whose unsettled entries a fresh read does not include.
    pub not_heard: BTreeSet<NodeId>,
    /// The first moment at which the account has expired, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// True if that moment has come, by the time of the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
    /// The refill of the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refill: Option<Refill>,
    /// The account that has replaced this one, and has its refill now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refill_moved_to: Option<AccountId>,
    /// For a replaced account: the refills that cannot follow it, and those that its successor pays. At most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub affected_refills: Vec<CardRefill>,
    /// The time zone of the rule by which the account or its packs expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
    /// The last account that has taken the place of this one, if the client may read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<AccountId>,
    /// True if the account is replaced by one that the client may not read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hidden_successor: bool,
    /// The packs that have credits left, the earliest first. `None` unless this is a pack account.
    ///
    /// The packs add up to `total` less `owed`, unless several sites have loads that are not settled yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packs: Option<Vec<Pack>>,
    /// The site balances of the cards that this account has replaced, where these still have money or debts. `total`,
    /// `held` and `owed` do not include them, but [`WholeBalance::with_earlier_cards`] does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_parts: Vec<PartBalance>,
}

/// The money of an account at one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartBalance {
    /// Name of the part in the chain.
    pub account: AccountId,
    /// The node that pays from the part. That is the heir if the site has left the bank.
    pub site: NodeId,
    /// All money of the part, including held money. Money for another site counts here until a block has moved it.
    pub amount: Amount,
    /// Sum of the holds on the part.
    pub held: Amount,
    /// Amount that the part owes the floats of its site.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub owed: Amount,
    /// Amount that the site has free for payments now, whatever the state of the account. `None` if the site did not
    /// answer: `amount`, `held` and `owed` are then those of the chain, and may be outdated.
    pub spendable: Option<Amount>,
    /// Balance of the part in the chain.
    pub settled: Amount,
    /// Number of the site's last entry in the chain.
    pub watermark: Seq,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
pub(super) fn is_zero(amount: &Amount) -> bool {
    *amount == Amount::ZERO
}

impl PartBalance {
    /// Returns a part as a chain has it.
    pub fn new(account: AccountId, site: NodeId, settled: Amount, held: Amount, watermark: Seq) -> Self {
        Self { account, site, amount: settled, held, owed: Amount::ZERO, spendable: None, settled, watermark }
    }

    /// Returns the amount that is neither held nor on its way to another site.
    pub fn free(&self) -> Amount {
        self.spendable.unwrap_or_else(|| self.amount.checked_sub(self.held).unwrap_or_default())
    }

    /// Returns true if both are the same part, after the same entries of its site.
    fn has_log_position_of(&self, other: &Self) -> bool {
        (self.account, self.site, self.watermark) == (other.account, other.site, other.watermark)
    }
}

impl WholeBalance {
    /// Adds up the parts of an account.
    pub fn new(account: AccountId, height: Height, state: AccountState, parts: Vec<PartBalance>) -> Self {
        let total = sum(parts.iter().map(|part| part.amount));
        let held = sum(parts.iter().map(|part| part.held));
        let owed = sum(parts.iter().map(|part| part.owed));
        Self {
            account,
            height,
            total,
            held,
            owed,
            state,
            parts,
            not_heard: BTreeSet::new(),
            expires_ms: None,
            is_expired: false,
            refill: None,
            refill_moved_to: None,
            affected_refills: Vec::new(),
            zone: None,
            replaced_by: None,
            has_hidden_successor: false,
            packs: None,
            earlier_parts: Vec::new(),
        }
    }

    /// Returns the amount that the account can spend at the sites that answered, less its debts: 0 if it is frozen,
    /// closed or expired.
    pub fn can_spend(&self) -> Amount {
        if !self.state.is_open() || self.is_expired {
            return Amount::ZERO;
        }

        let free = sum(self.current_parts().map(|part| part.amount.checked_sub(part.held).unwrap_or_default()));
        free.saturating_sub(self.owed).saturating_sub(self.inherited_debt())
    }

    /// Returns the money at all sites, less holds and debts: 0 if the account is frozen, closed or expired. This is the
    /// amount to show to a customer.
    pub fn available(&self) -> Amount {
        let total = if self.state.is_open() && !self.is_expired { self.total } else { Amount::ZERO };
        total.saturating_sub(self.held).saturating_sub(self.owed).saturating_sub(self.inherited_debt())
    }

    /// Returns the debts that the free money at all sites does not cover. This is the debt to show to a customer.
    pub(crate) fn net_debt(&self) -> Amount {
        sum([self.owed, self.inherited_debt()]).saturating_sub(self.total.saturating_sub(self.held))
    }

    /// Returns the debts of replaced cards that their own free money does not cover.
    fn inherited_debt(&self) -> Amount {
        let free = sum(self.earlier_parts.iter().map(|part| part.amount.saturating_sub(part.held)));
        sum(self.earlier_parts.iter().map(|part| part.owed)).saturating_sub(free)
    }

    /// Returns the balance to show to a customer, with the holds and the debts of the cards that the account has replaced.
    /// Their money counts as far as it is held or covers those debts, so [`WholeBalance::available`] stays the same.
    #[must_use]
    pub fn with_earlier_cards(mut self) -> Self {
        let mut uncovered = sum(self.earlier_parts.iter().map(|part| part.owed));
        for part in std::mem::take(&mut self.earlier_parts) {
            let cover = part.amount.saturating_sub(part.held).min(uncovered);
            uncovered = uncovered.saturating_sub(cover);

            let part = PartBalance { amount: sum([part.held, cover]), settled: Amount::ZERO, ..part };
            self.total = sum([self.total, part.amount]);
            self.held = sum([self.held, part.held]);
            self.owed = sum([self.owed, part.owed]);
            self.parts.extend((part.amount > Amount::ZERO || part.owed > Amount::ZERO).then_some(part));
        }
        self
    }

    /// Returns the money that will remain when the debts are repaid, including held money.
    pub(crate) fn total_less_debts(&self) -> Amount {
        self.total.saturating_sub(self.owed)
    }

    /// Returns how much of the `debt` of a part neither the account nor `other_funds` can cover. The funds count for the
    /// debts in the order of the parts, so that they count only once.
    pub(crate) fn uncovered_debt(&self, part: AccountId, debt: Amount, other_funds: Amount) -> Amount {
        let earlier_debts = self.parts.iter().take_while(|other| other.account != part).map(|other| other.owed);
        debt.saturating_sub(sum([self.total, other_funds]).saturating_sub(sum(earlier_debts)))
    }

    /// Returns the last day on which the account is valid, as `YYYY-MM-DD`, or `None` if it has no end.
    pub fn valid_through(&self) -> Option<String> {
        self.zone.as_ref()?.last_day_before(self.expires_ms?)
    }

    /// Returns the balance of all parts in the chain.
    pub fn settled(&self) -> Amount {
        sum(self.parts.iter().map(|part| part.settled))
    }

    /// Returns the parts whose sites have added their unsettled entries.
    pub fn current_parts(&self) -> impl Iterator<Item = &PartBalance> {
        self.parts.iter().filter(|part| part.spendable.is_some())
    }

    /// Returns the free amounts of the other parts than [`account`](Self::account), by site. Leaves out empty ones.
    pub(crate) fn elsewhere(&self) -> std::collections::BTreeMap<NodeId, Amount> {
        let others = || self.parts.iter().filter(|part| part.account != self.account && part.free() > Amount::ZERO);
        let at = |site| sum(others().filter(|part| part.site == site).map(PartBalance::free));
        others().map(|part| (part.site, at(part.site))).collect()
    }

    /// Returns the same balance with only these parts.
    pub(crate) fn with_parts(&self, parts: Vec<PartBalance>) -> Self {
        let balance = Self::new(self.account, self.height, self.state, parts);
        let packs = balance.packs_of_closest([self]);
        let Self { replaced_by, has_hidden_successor, .. } = *self;
        let earlier_parts = self.earlier_parts.clone();
        Self { not_heard: self.not_heard.clone(), replaced_by, has_hidden_successor, packs, earlier_parts, ..balance }
            .with_schedule_of(self)
    }

    /// Returns the packs of the answer that is closest to this total less the debts, cut to that amount (P3).
    ///
    /// Each answer has the loads of one log. An answer that covers the total comes first, because payments at other
    /// sites only use up its earliest packs, whereas the dates of their loads are unknown to it.
    fn packs_of_closest<'a>(&self, answers: impl IntoIterator<Item = &'a Self>) -> Option<Vec<Pack>> {
        let wanted = self.total_less_debts();
        let distance = |packs: &&Vec<Pack>| {
            let total = Pack::total(*packs);
            (total < wanted, total.units().abs_diff(wanted.units()))
        };
        let closest = answers.into_iter().filter_map(|answer| answer.packs.as_ref()).min_by_key(distance)?;
        Some(Pack::cut_to(closest.iter().copied(), wanted))
    }

    fn with_schedule_of(self, other: &Self) -> Self {
        let Self { expires_ms, is_expired, refill_moved_to, .. } = *other;
        let zone = other.zone.clone().or(self.zone);
        let affected_refills = other.affected_refills.clone();
        Self { expires_ms, is_expired, refill: other.refill.clone(), refill_moved_to, affected_refills, zone, ..self }
    }

    /// Adds the unsettled entries from the answers of other sites, which may have any heights.
    ///
    /// All settled amounts come from one chain, because a transfer between two sites would otherwise count twice, or
    /// not at all. It is the longest chain that this answer's log continues. Logs that do not continue it are left out,
    /// unless their own chain has the same balances: most blocks have only the entries of other customers. A frozen or
    /// closed state also counts from an answer that is ahead of that chain.
    #[must_use]
    pub fn with_answers(&self, others: &[Self]) -> Self {
        let chains = others.iter().filter(|other| self.continues(other));
        let chain = chains.max_by_key(|other| other.height).unwrap_or(self);
        self.on_chain(chain, others)
    }

    /// Like [`WholeBalance::with_answers`], but keeps the chain of this answer even if another one is longer (A10).
    pub(crate) fn with_logs_of(&self, others: &[Self]) -> Self {
        self.on_chain(self, others)
    }

    /// Adds the logs in all answers to the chain in one of them.
    fn on_chain(&self, chain: &Self, others: &[Self]) -> Self {
        let mut parts = chain.parts.clone();
        let is_usable = |answer: &&Self| answer.continues(chain) || answer.has_balances_of(chain);
        let mut earlier_parts = chain.earlier_parts.clone();
        for answer in once(self).chain(others).filter(is_usable) {
            for own in answer.earlier_parts.iter().filter(|part| part.spendable.is_some()) {
                earlier_parts.retain(|part| part.account != own.account);
                earlier_parts.push(*own);
            }
            for own in answer.current_parts() {
                if chain.lacks(own) && parts.iter().all(|part| part.account != own.account) {
                    parts.push(*own);
                }
                for part in parts.iter_mut().filter(|part| part.account == own.account) {
                    // The longer chain can only have more credits, because it has no more entries of this site.
                    let credits = part.settled.checked_sub(own.settled).unwrap_or_default();
                    *part = PartBalance { amount: sum([own.amount, credits]), settled: part.settled, ..*own };
                }
            }
        }

        let current =
            once(self).chain(others).filter(|answer| answer.height >= chain.height || answer.continues(chain));
        // The log of the home has the last refill, and most changes of the end.
        let at_home = current.clone().find(|answer| answer.parts.first().is_some_and(|own| own.spendable.is_some()));
        let current = once(chain).chain(current);
        let replaced_by = current.clone().find_map(|answer| answer.replaced_by);
        let state = current.clone().map(|answer| answer.state).find(|state| !state.is_open());
        let state = state.unwrap_or(AccountState::Open);

        let merged = self.with_parts(parts);
        let packs = merged.packs_of_closest(at_home.into_iter().chain(current));
        Self { height: chain.height, state, replaced_by, packs, earlier_parts, ..merged }
            .with_schedule_of(at_home.unwrap_or(chain))
    }

    /// Returns true if the chains of both answers have the same money in each part, and the same state.
    fn has_balances_of(&self, other: &Self) -> bool {
        let settled = |balance: &Self| {
            let with_money = balance.parts.iter().filter(|part| part.settled > Amount::ZERO);
            with_money.map(|part| (part.account, part.site, part.settled)).collect::<Vec<_>>()
        };
        self.state == other.state && settled(self) == settled(other)
    }

    /// Returns true if the log in this answer begins where the chain of another answer ends.
    fn continues(&self, chain: &Self) -> bool {
        let fits = |own: &PartBalance| chain.lacks(own) || chain.parts.iter().any(|part| part.has_log_position_of(own));
        self.height <= chain.height && self.current_parts().all(fits)
    }

    /// Returns true for a remote part that this answer does not know, and whose money is all in the log of
    /// its site (A3).
    fn lacks(&self, remote_part: &PartBalance) -> bool {
        remote_part.settled == Amount::ZERO && self.parts.iter().all(|part| part.account != remote_part.account)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the answer of the site with this index, for an account with 10 at each of A and B.
    fn answer(site: usize, height: u64, watermarks: [u64; 2], state: AccountState) -> WholeBalance {
        let part = |(name, watermark): (&str, u64)| {
            let account: AccountId = name.parse().unwrap();
            PartBalance::new(account, account.home(), Amount::new(10), Amount::ZERO, Seq(watermark))
        };
        let mut parts: Vec<_> = ["alice@A", "alice..A@B"].into_iter().zip(watermarks).map(part).collect();
        parts[site].spendable = Some(Amount::new(10));
        WholeBalance::new(parts[0].account, Height(height), state, parts)
    }

    #[test]
    fn s12_an_answer_of_another_height_counts_if_no_balance_has_changed() {
        let home = answer(0, 5, [3, 3], AccountState::Open);
        for (height, watermarks) in [(6, [4, 4]), (4, [2, 2])] {
            let mut other = answer(1, height, watermarks, AccountState::Open);
            assert_eq!(home.with_answers(&[other.clone()]).can_spend(), Amount::new(20), "{height}");
            // Money may have moved to another site between the two chains.
            other.parts[0].settled = Amount::new(7);
            assert_eq!(home.with_answers(&[other]).can_spend(), Amount::new(10), "{height}");
        }
    }

    #[test]
    fn s12_a_remote_part_that_no_block_has_counts_once_with_its_debt() {
        let (mut home, mut shop) = (answer(0, 5, [3, 3], AccountState::Open), answer(1, 5, [3, 3], AccountState::Open));
        home.parts.pop();
        (shop.parts[1].settled, shop.parts[1].owed) = (Amount::ZERO, Amount::new(3));
        for height in [4, 5, 6] {
            shop.height = Height(height);
            for whole in [home.with_answers(&[shop.clone()]), shop.with_answers(&[home.clone()])] {
                assert_eq!((whole.total.units(), whole.owed.units(), whole.parts.len()), (20, 3, 2), "{height}");
            }
        }
    }

    #[test]
    fn a15_a_receipt_shows_only_the_debt_that_the_funds_do_not_cover() {
        let mut balance = answer(0, 5, [3, 3], AccountState::Open);
        for (held, owed, shown) in [(0, 5, 0), (0, 20, 0), (0, 23, 3), (20, 2, 2)] {
            (balance.held, balance.owed) = (Amount::new(held), Amount::new(owed));
            let row = crate::ledger::ReceiptAccount::new(&balance, true, false);
            assert_eq!(row.owed, Amount::new(shown), "a card with 20 holds {held}, and owes {owed}");
        }
    }

    #[test]
    fn s12_a_freeze_counts_unless_the_chain_has_later_entries_of_its_site() {
        let home = answer(0, 5, [3, 3], AccountState::Open);
        for (height, watermarks, state, can_spend) in [
            (6, [4, 4], AccountState::Frozen, 0),
            (5, [3, 3], AccountState::Frozen, 0),
            (4, [2, 3], AccountState::Frozen, 0),
            (4, [3, 2], AccountState::Open, 10),
        ] {
            let whole = home.with_answers(&[answer(1, height, watermarks, AccountState::Frozen)]);
            assert_eq!((whole.state, whole.can_spend().units()), (state, can_spend), "{height}, {watermarks:?}");
            assert_eq!((whole.height, whole.total), (Height(5), Amount::new(20)));
        }
    }
}
