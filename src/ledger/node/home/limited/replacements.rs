//! Keeps the replacements of limited sites within their limits (T6).
//!
//! When a lost card is replaced, money that reaches it later is *forwarded* to the new card, its *successor*. A thief
//! with a shop's key could name his own card as the successor of empty cards, and wait for their top-ups. So forwarded
//! money counts for the daily limit of the *namer*, the site that has made the replacement, if that site is limited.
//!
//! For example, a shop with a limit of 200 replaces a card with 70, which then gets a top-up of 140. The 70 are
//! forwarded, but only 30 of the top-up, because half of the limit is left for sales. The rest follows in portions as
//! the allowance refills.
//!
//! A shop that has been removed has no allowance, whatever the access file says, because the chain records no theft.

use std::collections::{BTreeMap, BTreeSet};

use super::LimitedSites;
use super::budget::Bucket;
use crate::ledger::node::home::own_entry::is_of_home;
use crate::ledger::node::home::successors::ForwardQueue;
use crate::ledger::node::home::{Links, LocalBank, successors};
use crate::ledger::{Bank, Block, Encumbrances, Unresolved};
use crate::types::{AccountId, Amount, NodeId, Seq, sum};

/// The longest chain of replacements that is followed. The bound is needed because replacements can form a cycle.
const SUCCESSORS_MAX: usize = 64;

/// A portion is at least the refill of one hour. Otherwise a large card would cause a block every second.
const PORTIONS_PER_DAY: u64 = 24;

/// The most accounts with unforwarded money that a status names for one site.
const UNFORWARDED_MAX: usize = 10;

/// Follows the replacements from `old` to `new`, and returns the limited sites and removed shops that have named a
/// successor which no other site has confirmed. Returns `None` if the replacements do not lead to `new`.
pub(super) fn limited_namers(
    bank: &Bank,
    marks: &Encumbrances,
    limited: &BTreeSet<NodeId>,
    old: AccountId,
    new: AccountId,
) -> Option<BTreeSet<NodeId>> {
    let is_limited = |site: &NodeId| limited.contains(site) || bank.members().is_removed_shop(*site);

    let mut account = bank.whole_of(old);
    let mut namers = BTreeSet::new();
    for _ in 0..SUCCESSORS_MAX {
        let freezes = marks.successors_of(account).filter(|(part, _)| bank.whole_of(*part) == account);
        let named: Vec<_> = freezes.map(|(part, successor)| (part.home(), bank.whole_of(successor))).collect();
        let &(namer, successor) = named.first()?;
        if named.iter().all(|(site, other)| *other != successor || is_limited(site)) {
            namers.insert(namer);
        }

        if successor == bank.whole_of(new) {
            return Some(namers);
        }
        account = successor;
    }
    None
}

/// Returns true if only other shops have named a successor between `old` and `new`. A shop never sees their
/// certificates, so it cannot tell whether they are limited (T8).
fn rests_on_another_shop(local: &LocalBank, old: AccountId, new: AccountId) -> bool {
    let shops = local.bank.nodes().filter(|site| *site != local.me && local.voters.is_shop(*site)).collect();
    limited_namers(&local.bank, &local.encumbrances, &shops, old, new).is_some_and(|namers| !namers.is_empty())
}

/// Returns how much of an amount the allowance lets a site forward now.
fn portion_of(money: Bucket, amount: u64) -> u64 {
    match money.spare() {
        spare if spare >= amount => amount,
        spare if spare >= money.limit / PORTIONS_PER_DAY => spare,
        _ => 0,
    }
}

impl LimitedSites {
    /// Returns the part of an amount that this site may forward from `old` to `new` now. A voter counts it at once.
    pub(in crate::ledger::node::home) fn admit_forwarding(
        &mut self,
        local: &LocalBank,
        links: &Links,
        old: AccountId,
        new: AccountId,
        amount: Amount,
    ) -> Amount {
        let Some(namers) = self.namers_of(local, old, new) else { return Amount::ZERO };
        if self.is_limited() && rests_on_another_shop(local, old, new) {
            return Amount::ZERO;
        }

        let mut portion = amount.units();
        let is_shop = local.is_shop();
        for namer in &namers {
            portion = match is_shop {
                true => self.portion_at_shop(local, links, *namer, old, portion),
                false => self.portion_at_voter(local, links, *namer, old, portion),
            };
        }

        if !is_shop {
            self.count_for_namers(local, &namers, old, Amount::new(portion));
        }
        Amount::new(portion)
    }

    /// Returns true if a refill may follow a replacement. No allowance could count its payments, so the word of a
    /// limited site is not enough.
    pub(in crate::ledger::node::home) fn may_move_refill(
        &self,
        local: &LocalBank,
        old: AccountId,
        new: AccountId,
    ) -> bool {
        !self.is_limited() && self.namers_of(local, old, new).is_some_and(|namers| namers.is_empty())
    }

    /// Returns true if only limited sites have named `new` as the successor of `old`, by the chain and the log.
    pub(in crate::ledger::node::home) fn is_unconfirmed(
        &self,
        local: &LocalBank,
        old: AccountId,
        new: AccountId,
    ) -> bool {
        let sites = local.encumbrances.successors_of(old).map(|(part, _)| part.home());
        let limited = sites.filter(|site| !self.trusts(local, *site)).chain(self.listed.iter().copied()).collect();

        let namers = limited_namers(&local.bank, &local.encumbrances, &limited, old, new);
        namers.is_some_and(|namers| !namers.is_empty())
    }

    /// Returns true if a confirmation has yet to pass the date of `old` on to `new` (C10). A removed shop without limits
    /// has done that itself, so its confirmation must not undo a later change.
    pub(in crate::ledger::node::home) fn awaits_date(&self, local: &LocalBank, old: AccountId, new: AccountId) -> bool {
        let was_limited = || local.encumbrances.successors_of(old).any(|(part, _)| self.listed.contains(&part.home()));
        self.is_unconfirmed(local, old, new) && (was_limited() || !local.bank.is_redated(old, new))
    }

    /// Returns true if a site is a member without limits. One that has left may have been limited.
    pub(in crate::ledger::node::home) fn trusts(&self, local: &LocalBank, site: NodeId) -> bool {
        local.bank.has_node(site) && !self.listed.contains(&site) && !self.certified.contains(&site)
    }

    /// Returns true if `new` is the successor of `old` on the word of a removed shop, so that no money follows.
    pub(in crate::ledger::node::home) fn awaits_confirmation(
        &self,
        local: &LocalBank,
        old: AccountId,
        new: AccountId,
    ) -> bool {
        successors::successor_of(local, old) == Some(local.bank.whole_of(new))
            && self
                .namers_of(local, old, new)
                .is_some_and(|namers| namers.iter().any(|site| !local.bank.has_node(*site)))
    }

    /// Returns the replacements by removed shops for whose confirmation money waits at this node.
    pub(in crate::ledger::node::home) fn awaited_confirmations(
        &self,
        local: &LocalBank,
        forwarding: &ForwardQueue,
    ) -> BTreeSet<(AccountId, AccountId)> {
        let is_awaited = |&(old, new): &(AccountId, AccountId)| self.awaits_confirmation(local, old, new);
        let step_from = |old| Some((old, successors::successor_of(local, old)?));

        // These accounts have a last successor, so their replacements form no circle.
        let waiting = forwarding.accounts_to_forward(local);
        let steps = waiting.flat_map(|(old, _)| std::iter::successors(step_from(old), move |(_, new)| step_from(*new)));
        steps.filter(is_awaited).take(Unresolved::LISTED_MAX).collect()
    }

    /// Like [`limited_namers`], by the chain and the log.
    fn namers_of(&self, local: &LocalBank, old: AccountId, new: AccountId) -> Option<BTreeSet<NodeId>> {
        if self.listed.is_empty() && local.bank.members().heirs().is_empty() {
            return Some(BTreeSet::new());
        }

        let namers_in = |marks| limited_namers(&local.bank, marks, &self.listed, old, new);
        let mut namers = namers_in(&local.encumbrances)?;
        // The other voters count by the chain, so a confirmation has to be settled first.
        namers.extend(namers_in(local.bank.marks()).into_iter().flatten());
        Some(namers)
    }

    /// Returns the portion that a shop forwards itself. A limited site does that only where no voter can, and only for
    /// its own replacements: while it is cut off, or until the chain has the replacement.
    ///
    /// The shop counts the blocks, its log, and what the voters have yet to forward. A start forgets that count, and
    /// ALLOWANCE raises it again.
    fn portion_at_shop(&self, local: &LocalBank, links: &Links, namer: NodeId, old: AccountId, amount: u64) -> u64 {
        if namer != local.me {
            return 0;
        }
        let Some(mut budget) = self.own.clone() else { return amount };

        let is_settled = local.bank.marks().successors_of(old).next().is_some();
        // After a start, only a voter knows how much is used.
        if !links.is_cut_off(local) && (is_settled || self.last_seq.is_none()) {
            return 0;
        }

        // Leave room for the money that voters may be forwarding for this site's other replacements. While this site is
        // offline, the voters know only the replacements in the chain.
        let marks = if links.is_cut_off(local) { local.bank.marks() } else { &local.encumbrances };
        let replaced = marks.successors().map(|(part, _)| part).filter(|part| part.home() == local.me);
        for account in replaced.filter(|part| is_settled || part.whole() != old) {
            let elsewhere = local.bank.parts_of(account).filter(|(part, _)| !local.is_home_of(*part));
            budget.take_forwarded(
                &local.bank,
                account,
                sum(elsewhere.map(|(part, at)| local.part_spendable(part, at))),
            );
        }

        // The budget has counted only blocks so far, so charge the unsettled log too.
        for (seq, operation) in (local.log_first().0..).map(Seq).zip(local.log()) {
            if portion_of(budget.money_for(&local.bank, old), amount) == 0 {
                break;
            }
            budget.take_money(&local.bank, operation, local.book.extras().details(seq));
        }
        portion_of(budget.money_for(&local.bank, old), amount)
    }

    /// Returns the portion that this voter forwards out of the allowance of `namer`.
    ///
    /// The voters that have money of replaced accounts divide the room equally. If their portions still exceed half of
    /// the limit, as after the restart of a voter, the excess delays further portions, and no sale.
    fn portion_at_voter(
        &mut self,
        local: &LocalBank,
        links: &Links,
        namer: NodeId,
        old: AccountId,
        amount: u64,
    ) -> u64 {
        let Some(budget) = self.budgets.get(&namer) else { return 0 };
        let money = budget.money_for(&local.bank, old);
        let portion = portion_of(money, amount);

        // A backlog has priority over forwarding, because its next entry may need more than half of the allowance.
        if portion == 0 || !local.bank.has_node(namer) || links.is_cut_off(local) || self.has_backlog(namer) {
            return 0;
        }

        // Voters learn of each other's portions with their blocks. So each takes its share, and waits for that block.
        match self.forwarders(local) {
            1 => portion,
            _ if !successors::unsettled_replacements(local).is_empty() => 0,
            voters => portion.min(money.spare() / voters),
        }
    }

    /// Returns the number of voters that may forward money now: this one, and those with money of a replaced account.
    fn forwarders(&mut self, local: &LocalBank) -> u64 {
        let count = self.forwarders.unwrap_or_else(|| {
            let has_money = |voter: NodeId| {
                let mut parts = local.bank.marks().successors().filter_map(|(part, _)| part.whole().at(voter).ok());
                parts.any(|part| local.bank.balance(part) > Some(local.bank.marks().held_of(part)))
            };
            let voters = local.bank.members().voters().into_iter().flatten();
            1 + voters.filter(|voter| **voter != local.me && has_money(**voter)).count() as u64
        });
        *self.forwarders.insert(count)
    }

    /// Returns some replaced accounts whose money waits at this node, by the limited site that has replaced them.
    pub(super) fn unforwarded(&self, local: &LocalBank, forwarding: &ForwardQueue) -> BTreeMap<NodeId, Vec<AccountId>> {
        let mut by_namer: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (old, new) in forwarding.accounts_to_forward(local) {
            for namer in self.namers_of(local, old, new).unwrap_or_default() {
                let accounts = by_namer.entry(namer).or_default();
                accounts.extend((accounts.len() < UNFORWARDED_MAX).then_some(old));
            }
        }
        by_namer
    }

    /// Counts what the other voters forward in the next block.
    pub(super) fn count_forwarding(&mut self, local: &LocalBank, block: &Block) {
        if self.listed.is_empty() || !local.bank.marks().has_successors() {
            return;
        }

        for (entry, _, details) in block.entries() {
            let is_forwarded = details.is_some_and(|details| details.replaces.is_some()) && is_of_home(&entry);
            if is_forwarded && entry.origin != local.me && !local.voters.is_shop(entry.origin) {
                let (old, new, amount) = entry.operation.triplet();
                let namers = limited_namers(&local.bank, local.bank.marks(), &self.listed, old, new);
                self.count_for_namers(local, &namers.unwrap_or_default(), old, amount);
            }
        }
    }

    fn count_for_namers(&mut self, local: &LocalBank, namers: &BTreeSet<NodeId>, old: AccountId, amount: Amount) {
        for namer in namers {
            if let Some(budget) = self.budget_of(*namer, local.me) {
                budget.take_forwarded(&local.bank, old, amount);
            }
        }
    }
}
