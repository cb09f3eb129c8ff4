//! Read-only queries of a home. Most of them delegate to the field that has the answer.

use std::collections::{BTreeMap, BTreeSet};

use super::advances::{FloatFault, OverdraftFault};
use super::clock::SavedTime;
use super::successors::CardLineage;
use super::{Home, Tracing, holds, successors};
use crate::ledger::requests::log_search::{LogExcerpt, LogQuery};
use crate::ledger::{
    AccountState, AllowanceNotice, Answer, Backlogs, Bank, DebtsPage, Details, Entry, Extras, Found, Held, HoldId,
    Operation, Overdraft, Pack, Past, Predecessor, Refill, Request, SiteAllowance, Unresolved, Used, WholeBalance,
    ZoneName,
};
use crate::types::{AccountId, Amount, NodeId, Seq, TransferId};

/// Accounts and the log.
impl Home {
    /// Returns the settled state.
    pub fn bank(&self) -> &Bank {
        &self.local.bank
    }

    /// Returns the amount that an account can spend now, or `None` if it does not exist or has another home.
    ///
    /// This is the settled balance, less unsettled debits and holds, plus unsettled credits from accounts of this node.
    pub fn spendable(&self, account: AccountId) -> Option<Amount> {
        self.local.spendable(account)
    }

    /// Returns the amount that each account of this node can spend now, in account order.
    pub fn all_spendable(&self) -> impl Iterator<Item = (AccountId, Amount)> {
        let accounts =
            self.local.bank.balances().in_order().map(|place| (self.local.bank.balances().name_at(place), place));
        let own = accounts.filter(|(account, _)| self.local.is_home_of(*account));
        own.map(|(account, place)| (account, self.local.book.spendable(place)))
    }

    /// Returns the balance of an account at all sites. It has no parts if the account does not exist.
    pub fn whole_balance(&self, account: AccountId) -> WholeBalance {
        let affected_refills = successors::affected_refills(&self.local, &self.limited, account, self.bank_ms());
        let balance = WholeBalance { affected_refills, ..self.balance_without_packs(account) };

        // The loads must be as recent as the total.
        let knows_log = self.local.mode.knows_own_balances();
        let loads = if knows_log { self.local.loads_of(account) } else { self.local.bank.loads_of(account) };
        let Some(loads) = loads else { return balance };

        let packs = Some(loads.packs(balance.total_less_debts(), self.local.wall_ms));
        WholeBalance { packs, zone: self.zone_of_packs(account), ..balance }
    }

    /// Returns the packs of an account by the chain, in which the account has this `total` after its debts.
    pub(crate) fn settled_packs(&self, account: AccountId, total: Amount) -> Option<Vec<Pack>> {
        Some(self.local.bank.loads_of(account)?.packs(total, self.local.wall_ms))
    }

    /// Returns the time zone of a pack account's dates, or `None` for any other account.
    pub(crate) fn zone_of_packs(&self, account: AccountId) -> Option<ZoneName> {
        self.local.loads_of(account)?;
        Some(self.local.bank.expiry_rule_for(account.whole())?.zone.clone())
    }

    /// Like [`Home::whole_balance`], for a receipt, which lists no packs.
    pub(super) fn balance_without_packs(&self, account: AccountId) -> WholeBalance {
        let balance = self.local.whole_balance(account);
        let refill = self.refill_of(account);
        let refill_moved_to = self.refill_moved_to(account);
        let expires_ms = self.expires_ms(account);
        let rule = expires_ms.and_then(|_| self.local.bank.expiry_rule_for(self.local.bank.whole_of(account)));
        let zone = rule.map(|rule| rule.zone.clone());
        let replaced_by = successors::last_successor(&self.local, account);

        WholeBalance {
            expires_ms,
            is_expired: self.has_expired(account),
            refill,
            refill_moved_to,
            zone,
            replaced_by,
            earlier_parts: CardLineage::of(&self.local, account).earlier_balances(&self.local),
            ..balance
        }
    }

    /// Returns the end of an account, in milliseconds since 1970.
    pub fn expires_ms(&self, account: AccountId) -> Option<u64> {
        self.local.expires_ms(account)
    }

    /// Returns true if an account has expired by the time of this node.
    pub fn has_expired(&self, account: AccountId) -> bool {
        self.local.has_expired(account)
    }

    /// Returns the refill of an account, unless it is stopped.
    pub fn refill_of(&self, account: AccountId) -> Option<Refill> {
        self.local.refill_of(account).filter(|refill| !refill.is_stopped).cloned()
    }

    /// Returns the state of an account, including changes that are only in the log of this node.
    pub fn state_of(&self, account: AccountId) -> AccountState {
        self.local.state_of(account)
    }

    /// Returns the holds that an account and the cards that it has replaced pay or get, as far as this node knows them.
    pub fn holds_about(&self, account: AccountId) -> Vec<(HoldId, Held)> {
        CardLineage::of(&self.local, account).cards().flat_map(|card| holds::holds_about(&self.local, card)).collect()
    }

    /// Returns the first `count` holds after `after` that an account pays or gets at any site, by payer and id. For a
    /// remote part, returns those of its site only.
    pub fn holds_after(&self, account: AccountId, after: Option<HoldId>, count: usize) -> Vec<(HoldId, Held)> {
        holds::holds_after(&self.local, account, after, count)
    }

    /// Returns the unsettled entries of this node.
    pub fn log(&self) -> impl ExactSizeIterator<Item = &Operation> {
        self.local.log()
    }

    /// Returns the seq of the first unsettled entry, or of the next entry if there is none.
    pub fn log_first(&self) -> Seq {
        self.local.log_first()
    }

    /// Returns the seq of the last entry of this node.
    pub fn last_seq(&self) -> Seq {
        self.local.last_seq()
    }

    /// Returns up to `count` unsettled entries from `from` on.
    pub fn log_from(&self, from: Seq, count: usize) -> Vec<Entry> {
        self.local.log_from(from, count)
    }

    /// Returns the times and details of the entries that [`Home::log_from`] returns.
    pub fn extras_from(&self, from: Seq, count: usize) -> Extras {
        self.local.extras_from(from, count)
    }

    /// Finds unsettled entries by their keys.
    pub(crate) fn search_log(&self, query: &LogQuery) -> LogExcerpt {
        self.local.search_log(query, &self.settled_at)
    }

    /// Returns true if the account of this part has a balance at more than one site.
    pub(crate) fn has_other_sites(&self, part: AccountId) -> bool {
        part.is_remote_part() || self.local.usable_parts(part).nth(1).is_some()
    }

    /// Returns the accounts that the unsettled log has emptied, each with the account that replaces it.
    pub(crate) fn unsettled_replacements(&self) -> Vec<(AccountId, AccountId)> {
        successors::unsettled_replacements(&self.local)
    }

    pub(crate) fn last_successor(&self, account: AccountId) -> Option<AccountId> {
        successors::last_successor(&self.local, account)
    }

    pub(crate) fn predecessors(&self, account: AccountId) -> Vec<Predecessor> {
        CardLineage::of(&self.local, account).describe(&self.local)
    }

    /// Returns each replaced part with its successor.
    pub(crate) fn replacements(&self) -> Vec<(AccountId, AccountId)> {
        self.local.encumbrances.successors().collect()
    }

    /// Returns those of [`Home::replacements`] that may be new since the last call.
    pub(crate) fn take_new_replacements(&mut self) -> Vec<(AccountId, AccountId)> {
        std::mem::take(&mut self.local.unpublished.0)
    }

    /// Returns the format level that new entries may use.
    pub(crate) fn level(&self) -> u8 {
        self.local.level()
    }

    /// Returns the clocks of all nodes, as this home knows them.
    pub fn clocks(&self) -> BTreeMap<NodeId, u64> {
        self.clock.clocks(&self.local)
    }

    /// Returns the time that entries get now, in milliseconds since 1970.
    pub(crate) fn wall_ms(&self) -> u64 {
        self.clock.wall_ms()
    }

    /// Returns true if this shop has not heard a majority of the voters since its start (D7).
    pub(crate) fn is_guessing_time(&self) -> bool {
        self.clock.is_guess()
    }

    /// Returns true if this voter has started with a clock that is behind its last known time, and still is (D7).
    pub(crate) fn has_old_clock(&self) -> bool {
        self.clock.is_behind()
    }

    /// Returns true if the wall clock follows the voters instead of the machine.
    pub(crate) fn has_voters_time(&self) -> bool {
        self.local.voters.is_shop(self.local.me)
    }

    /// Returns the facts about the time that this site needs after its next start.
    pub(crate) fn saved_time(&self) -> SavedTime {
        self.clock.saved_time()
    }

    /// Returns the time that a majority of the voters' clocks has reached, or `None` if too few of them are known.
    #[doc(hidden)]
    pub fn voters_ms(&self) -> Option<u64> {
        self.clock.voters_ms(&self.local)
    }
}

/// Requests and their outcomes.
impl Home {
    /// Returns the number of requests that wait for a settlement.
    pub fn parked_len(&self) -> usize {
        self.pending.len()
    }

    /// Returns the requests that are neither approved nor refused yet, the oldest first.
    pub(crate) fn pending_requests(&self) -> impl Iterator<Item = Request> {
        self.pending.requests()
    }

    /// Returns the number of requests that wait for a decision or a settlement.
    pub fn waiting_len(&self) -> usize {
        self.pending.undecided_len() + self.pending.settlement_waiters_len()
    }

    /// Returns the number of outcomes in memory.
    pub fn remembered_len(&self) -> usize {
        self.memory.len()
    }

    /// Begins a search for an id with the pending requests and the accounts that do not exist.
    pub fn trace(&self, id: TransferId) -> Tracing {
        self.tracer().begin(id)
    }

    /// Searches the next accounts. Returns all outcomes once the last account is searched, and `None` until then.
    pub fn go_on_tracing(&self, tracing: &mut Tracing) -> Option<Vec<Found>> {
        self.tracer().search_next_accounts(tracing)
    }

    /// Returns the entries of the approved holds with an id that this home remembers, whether they are open or not.
    pub(crate) fn trace_hold(&self, id: TransferId) -> Vec<Found> {
        self.tracer().holds(id)
    }

    /// Looks up an id for one account, in constant time. Returns `None` if the id is new. The outcome may not be
    /// durable yet.
    pub(crate) fn recall(&self, id: TransferId, account: AccountId) -> Option<Found> {
        self.tracer().recall(id, account)
    }

    /// Returns the entry for which an account has used the first key in these details.
    ///
    /// # Errors
    /// The answer to the client if the index is too far behind to tell.
    pub(crate) fn find_use(&self, account: AccountId, key: &Details, past: &Past) -> Result<Option<Used>, Answer> {
        self.references.find_use(&self.local, account, key, past)
    }
}

/// Floats and drains.
impl Home {
    /// Returns the floats of this node that can make no advances.
    pub(crate) fn float_faults(&self) -> impl Iterator<Item = (AccountId, FloatFault)> {
        self.is_ready().then(|| self.floats.faults(&self.local)).into_iter().flatten()
    }

    /// Returns the overdrafts that no sale can use, or that this node cannot grant although it has a float for them.
    pub(crate) fn overdraft_faults(&self) -> impl Iterator<Item = (&Overdraft, OverdraftFault)> {
        self.is_ready().then(|| self.floats.overdraft_faults(&self.local)).into_iter().flatten()
    }

    /// Returns the floats of this node, and its other accounts that are owed money. The pages have no rows.
    pub(crate) fn floats(&self) -> Vec<DebtsPage> {
        self.floats.creditors(&self.local).into_iter().filter_map(|float| self.debts_page(float, None, 0)).collect()
    }

    /// Returns up to `count` debts to an account, from the one after `after` on. `None` if the account does not exist.
    pub fn debts_page(&self, float: AccountId, after: Option<AccountId>, count: usize) -> Option<DebtsPage> {
        self.floats.debts_page(&self.local, &self.debt_survey, float, after, count)
    }

    /// Returns the customers' money that nobody can spend while this site is off, by account, the largest amount first.
    pub(crate) fn undrained(&self) -> Vec<(AccountId, Amount)> {
        self.drain.undrained(&self.local, &self.floats)
    }

    /// Returns the length of [`Home::undrained`] at the end of the last drain.
    pub(crate) fn undrained_len(&self) -> usize {
        self.drain.undrained_len()
    }
}

/// Limited sites.
impl Home {
    /// Returns true if this is a limited site whose access file allows it no entry.
    pub(crate) fn lacks_own_limits(&self) -> bool {
        self.limited.lacks_own_limits()
    }

    /// Returns the sites whose next entry has to wait.
    pub(crate) fn held_sites(&self) -> BTreeSet<NodeId> {
        self.limited.held_sites()
    }

    pub(crate) fn backlogs(&self) -> &Backlogs {
        self.limited.backlogs()
    }

    /// Returns the linked peers that get ALLOWANCE from this voter (T7).
    pub(crate) fn peers_to_notify(&self) -> BTreeSet<NodeId> {
        self.limited.peers_to_notify(&self.local, &self.links)
    }

    pub(crate) fn allowance_notice(&self, site: NodeId) -> AllowanceNotice {
        self.limited.allowance_notice(&self.local, site)
    }

    /// Returns the sites that must stay limited after a restart (T8).
    pub(crate) fn remembered_limited(&self) -> &BTreeSet<NodeId> {
        self.limited.remembered()
    }

    pub(crate) fn site_allowance(&self, site: NodeId) -> SiteAllowance {
        self.limited.site_allowance(&self.local, site)
    }

    /// Returns true if no money follows a replacement until somebody confirms it, because its shop has left (T6).
    pub(crate) fn awaits_confirmation(&self, old: AccountId, new: AccountId) -> bool {
        self.limited.awaits_confirmation(&self.local, old, new)
    }

    /// Returns the debts and card replacements that may need a person's decision.
    pub(crate) fn unresolved(&self) -> Unresolved {
        Unresolved {
            creditors: self.local.bank.marks().debts().floats().take(Unresolved::LISTED_MAX).collect(),
            split_cards: successors::split_cards(&self.local, &self.limited),
            confirmations: self.limited.awaited_confirmations(&self.local, &self.forwarding),
        }
    }

    /// Returns the allowances of all limited sites of the bank, and of former ones for which money waits.
    pub(crate) fn site_allowances(&self) -> BTreeMap<NodeId, SiteAllowance> {
        self.limited.site_allowances(&self.local, &self.forwarding)
    }
}
