//! Moves money between an account and its parts at other sites (S4 to S9).
//!
//! Each site approves payments from its own part. A home that is short of money asks the others, and they send ordinary
//! transfers, which can be spent once a block holds them.
//!
//! A *part* is the money of an account at one site. A *site* is the node that is the home of a
//! part. A *collection* gets the unsettled logs of all nodes for the next block.

mod all_sites;
mod drain;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Home, HomeAction, Step, TransferAccounts};
use crate::ledger::accounts::Place;
use crate::ledger::effect::Effect;
use crate::ledger::{AccountState, Action, Details, Entry, Operation, Request};
use crate::types::{AccountId, Amount, Hasher, NodeId, Seq, TransferId, sum};

/// The largest number of accounts in one request for money.
pub const LACKS_MAX: usize = 1_000;

/// A site asks for money ahead of need if it could not repeat a payment this many times (S8). Prices vary a lot, so the
/// next one may be several times as high.
const PAYMENTS_IN_RESERVE: u64 = 8;

/// The missing amount in a request by a site that empties a frozen account (L18). No other request gets money of one.
const WHOLE_PART: Amount = Amount::new(u64::MAX);

/// A request for money from another part of the same account. It reveals nothing that must be durable first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lack {
    /// The account that is short.
    pub to: AccountId,
    /// The part that is asked: an account of the receiver. A voter opens it if it does not exist (V8).
    pub from: AccountId,
    /// The amount that `to` can spend. Programs up to version 0.3.0 give less for it.
    pub has: Amount,
    /// The missing amount. If it is 0, no payment waits, and `to` asks ahead of need (S8).
    pub lacks: Amount,
    /// The smallest id of the waiting payments.
    pub id: TransferId,
}

/// The other sites, as far as the moves between parts depend on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OtherSites {
    /// The peers with which this node has no link. At a shop, those that it does not reach through a voter either.
    unlinked: BTreeSet<NodeId>,
    /// The peers whose entries wait for their limits (T7).
    waiting: BTreeSet<NodeId>,
    /// The union of `unlinked` and `waiting`.
    unheard: BTreeSet<NodeId>,
    /// Requests of other homes for remote parts that do not exist here. They wait for the next block.
    early_lacks: Vec<(NodeId, Lack)>,
    drain: drain::DrainState,
}

impl OtherSites {
    pub(super) fn has_link(&self, peer: NodeId) -> bool {
        !self.unlinked.contains(&peer)
    }

    /// Returns the peers that no collection of this node can hear now.
    pub(super) fn unheard(&self) -> &BTreeSet<NodeId> {
        &self.unheard
    }

    pub(super) fn set_waiting(&mut self, waiting: BTreeSet<NodeId>) {
        self.unheard = &self.unlinked | &waiting;
        self.waiting = waiting;
    }

    /// Records the state of a link. Returns true if it has changed.
    pub(super) fn set_link(&mut self, peer: NodeId, is_up: bool) -> bool {
        let has_changed = if is_up { self.unlinked.remove(&peer) } else { self.unlinked.insert(peer) };
        if has_changed {
            self.unheard = &self.unlinked | &self.waiting;
        }
        has_changed
    }
}

impl Home {
    /// Marks the parts of an account as shared, if there are several.
    pub(super) fn mark_parts_shared(&mut self, account: AccountId) {
        let parts: Vec<_> = self.bank.parts_of(account).collect();
        if parts.len() > 1 {
            parts.into_iter().for_each(|(_, at)| self.book.mark_shared(at));
        }
    }

    /// Marks the parts of all accounts as shared.
    pub(super) fn mark_all_parts_shared(&mut self) {
        let accounts = self.bank.balances().names();
        let remote_parts: Vec<_> =
            accounts.filter(|account| self.bank.whole_of_remote_part(*account).is_some()).collect();
        remote_parts.into_iter().for_each(|remote_part| self.mark_parts_shared(remote_part));
    }

    /// Returns true if this account has other parts.
    pub(super) fn is_shared(&self, account: AccountId) -> bool {
        self.own_place(account).is_some_and(|at| self.book.is_shared(at))
    }

    /// Returns what an account can spend, as far as this home knows.
    pub(super) fn part_spendable(&self, (account, at): (AccountId, Place)) -> Amount {
        if self.is_home_of(account) {
            return self.book.spendable(at);
        }
        saturating_sub(*self.bank.balances().at(at), self.bank.marks().held_of(account))
    }

    /// Returns what the whole account can spend, without the homes that were not heard. Includes money that this home
    /// gave and that no block holds yet (S7), and is less by the debts of the parts (A6).
    pub(super) fn whole_spendable(&self, account: AccountId, not_heard: &BTreeSet<NodeId>) -> Amount {
        let (mut free, mut owed) = (Amount::ZERO, Amount::ZERO);
        for (part, at) in self.usable_parts(account) {
            free = sum([free, self.book.rebalanced(part)]);
            if !not_heard.contains(&self.bank.home_of(part)) {
                (free, owed) = (sum([free, self.part_spendable((part, at))]), sum([owed, self.owed_by(part)]));
            }
        }
        saturating_sub(free, owed)
    }

    /// Returns the payments that wait for money of this account, the smallest id first. Leaves out those that the whole
    /// account cannot cover: no money is kept for them.
    fn waiting_payments(&self, account: AccountId) -> Vec<(TransferId, Amount)> {
        let mut left = self.whole_spendable(account, &BTreeSet::new());
        let is_covered = |(_, amount): &(_, Amount)| left.checked_sub(*amount).inspect(|rest| left = *rest).is_some();
        self.pending.needs_of(account).filter(is_covered).collect()
    }

    /// Asks the other parts of each account for money that pending payments lack (S5). Parts at this home send it at
    /// once.
    pub(super) fn request_funds(&mut self, step: &mut Step) {
        if self.is_ready() && !self.is_paused() && !self.is_draining() {
            let short: Vec<_> = self.pending.accounts_in_need().filter(|account| self.is_shared(*account)).collect();
            let mut has_received = false;
            for account in short {
                has_received |= self.request_funds_for(account, step);
            }
            if has_received {
                self.decide_pending(step, None);
            }
        }
    }

    /// Asks for the money of a new pending payment while a settlement is in progress (S5). The gift is then in the next
    /// block, whichever node proposes it. Further payments of the account are asked for with the next settlement.
    pub(super) fn request_funds_at_once(&mut self, step: &mut Step, to: AccountId) {
        if self.pending.is_settling() && self.is_shared(to) && self.pending.needs_of(to).nth(1).is_none() {
            // If a part at this home sends the money, the end of the settlement approves the payment.
            self.request_funds_for(to, step);
        }
    }

    /// Asks the other parts of the account for what the waiting payments of `to` lack. Returns true if a part at this
    /// home sent money at once.
    fn request_funds_for(&mut self, to: AccountId, step: &mut Step) -> bool {
        let waiting = self.waiting_payments(to);
        let (has, needed) = (self.spendable(to).unwrap_or_default(), sum(waiting.iter().map(|(_, amount)| *amount)));
        if let (Some((id, _)), Some(lacks)) = (waiting.first(), needed.checked_sub(has)) {
            // The richest home may run an old program that never gives. So from the second time on, each is asked for
            // all of it.
            return self.request_from_parts(step, (to, has), (*id, lacks), !self.pending.has_failed_rebalance(to));
        }
        false
    }

    /// Asks the other parts of an account for the missing amount, and for what `to` owes (A6): each for a part of it if
    /// `is_split` is set, otherwise each for all of it.
    ///
    /// Returns true if an account of this home sent money at once.
    pub(super) fn request_from_parts(
        &mut self,
        step: &mut Step,
        (to, has): (AccountId, Amount),
        (id, lacks): (TransferId, Amount),
        is_split: bool,
    ) -> bool {
        let mut lacks = sum([lacks, self.owed_by(to)]);
        let mut others: Vec<_> = self.bank.parts_of(to).filter(|(part, _)| *part != to).collect();
        others.sort_by_key(|part| (!self.is_home_of(part.0), Reverse(self.part_spendable(*part)), part.0));
        let mut has_received = false;
        for (from, at) in others {
            let part = lacks.min(self.part_spendable((from, at)));
            if part == Amount::ZERO {
                continue;
            }
            if is_split {
                lacks = saturating_sub(lacks, part);
            }
            let is_emptying = self.state_of(to) == AccountState::Frozen;
            let lack = Lack { to, from, has, lacks: if is_emptying { WHOLE_PART } else { part }, id };
            match self.bank.home_of(from) {
                home if home == self.me => has_received |= self.send_requested_funds(step, home, lack),
                home => step.funds_requests.insert(home, lack),
            }
        }
        has_received
    }

    /// Requests money from the richest other site if little is left after a payment, unless that site has much less
    /// (S8).
    #[inline]
    pub(super) fn request_funds_early(&self, step: &mut Step, paid: &Request, accounts: TransferAccounts) {
        // Money that a client moves to another part of the account must not come back.
        if accounts.from.is_some_and(|from| self.book.is_shared(from))
            && self.bank.whole_of(paid.from) != self.bank.whole_of(paid.to)
        {
            self.request_reserve(step, paid);
        }
    }

    fn request_reserve(&self, step: &mut Step, &Request { id, from: to, amount: paid, .. }: &Request) {
        let has = self.spendable(to).unwrap_or_default();
        if has.units() / PAYMENTS_IN_RESERVE >= paid.units() || self.is_draining() {
            return;
        }
        let others = self.bank.parts_of(to).filter(|(part, _)| !self.is_home_of(*part));
        let Some(richest) = others.max_by_key(|part| (self.part_spendable(*part), part.0)) else { return };
        // Half of 1 is nothing.
        if self.part_spendable(richest).units() > (has.units() / 2).max(1) {
            let lack = Lack { to, from: richest.0, has, lacks: Amount::ZERO, id };
            step.funds_requests.insert(self.bank.home_of(richest.0), lack);
        }
    }

    /// Appends a transfer that no client has requested: between parts of an account, or between a part and a float.
    pub(super) fn append_own_transfer(
        &mut self,
        step: &mut Step,
        payment: TransferId,
        (from, to, amount): (AccountId, AccountId, Amount),
        details: Option<&Details>,
    ) {
        let id = self.generated_id(payment, self.last_seq().next());
        let operation = Operation { id, action: Action::Transfer { from, to, amount } };
        self.append_entry(step, (&operation, details), self.find_accounts(from, to));
    }

    /// Decides another home's requests for money.
    pub fn pulled(&mut self, by: NodeId, lacks: &[Lack]) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if self.is_ready() && !self.is_paused() {
            self.repay_debts(&mut step);
            for lack in lacks.iter().take(LACKS_MAX) {
                self.open_for_payer(&mut step, lack);
                if self.bank.balance(lack.to).is_some() {
                    self.decide_lack(&mut step, by, *lack);
                } else if self.sites.early_lacks.len() < LACKS_MAX {
                    self.sites.early_lacks.push((by, *lack));
                }
            }
        }
        self.finish(step)
    }

    /// Decides the requests for money that arrived before the block that was just applied. A site asks as soon as it
    /// knows that its remote part is opened, and other nodes may learn that a moment later (S6).
    pub(super) fn decide_early_lacks(&mut self, step: &mut Step) {
        for (by, lack) in std::mem::take(&mut self.sites.early_lacks) {
            if self.is_ready() && !self.is_paused() {
                self.decide_lack(step, by, lack);
            }
        }
    }

    fn decide_lack(&mut self, step: &mut Step, by: NodeId, lack: Lack) {
        if !self.send_requested_funds(step, by, lack) {
            self.open_part_for_drain(step, by, lack);
        }
    }

    /// Sends the missing amount. If no payment waits here, sends at least half of what this part has (S6).
    ///
    /// Payments with smaller ids go first. Of equal ids, the payment at the smaller home does. Returns false if there
    /// is nothing to give.
    fn send_requested_funds(&mut self, step: &mut Step, by: NodeId, Lack { to, from, lacks, id, .. }: Lack) -> bool {
        let is_one_account = from != to && self.bank.whole_of(from) == self.bank.whole_of(to);
        let available = self.spendable(from).unwrap_or_default();
        if available == Amount::ZERO || !is_one_account || !self.has_room() || self.bank.balance(to).is_none() {
            return false;
        }
        // The site that asks has missed the freeze, and would spend the money (L9).
        if !self.state_of(from).is_open() && lacks != WHOLE_PART {
            return false;
        }
        let is_own = self.is_home_of(to);
        // Money that this home has sent counts as arrived, even if it is unsettled.
        let given = self.book.rebalanced(to);
        let lacks = saturating_sub(lacks, given);
        let waiting = self.waiting_payments(from);
        // Keep the money that this home's own payments need if they go first. Otherwise two sites could pass the same
        // money back and forth.
        let first = waiting.iter().filter(|(other, _)| (*other, self.me) < (id, by)).map(|(_, amount)| *amount);
        let free = saturating_sub(available, sum(first));
        let half = Amount::new(saturating_sub(free, given).units() / 2);
        let amount = free.min(if waiting.is_empty() && !is_own { lacks.max(half) } else { lacks });
        if amount == Amount::ZERO || !self.has_entries_to_spare() {
            return false;
        }
        self.append_own_transfer(step, id, (from, to, amount), None);
        true
    }

    /// Returns the id of an entry that this home makes for a payment (S9). It has the time of the payment.
    pub(super) fn generated_id(&self, payment: TransferId, seq: Seq) -> TransferId {
        derive_id(self.me, seq, payment.unix_ms().min(self.clock.newest_ms()))
    }

    /// Opens this site's part of an account, for a payment (S4). Returns true if the part will exist.
    pub(super) fn open_part(&mut self, step: &mut Step, payment: TransferId, account: AccountId) -> bool {
        if self.book.is_opening(account) {
            return true;
        }
        if self.bank.whole_of_remote_part(account).is_none() || !self.can_open(account) || !self.may_have(account) {
            return false;
        }
        if !self.has_room() {
            return true;
        }
        let id = self.generated_id(payment, self.last_seq().next());
        self.append_entry(
            step,
            (&Operation { id, action: Action::Open { account } }, None),
            TransferAccounts::default(),
        );
        true
    }

    /// Returns the other sites at which the chain has free money of an account.
    pub(super) fn other_sites_with_money(&self, account: AccountId) -> impl Iterator<Item = NodeId> {
        let parts = self.bank.parts_of(account).filter(|part| self.part_spendable(*part) > Amount::ZERO);
        parts.map(|(part, _)| self.bank.home_of(part)).filter(|site| *site != self.me)
    }
}

fn derive_id(home: NodeId, seq: Seq, unix_ms: u64) -> TransferId {
    let hash = Hasher::new("paxbank gift").text(home.as_str()).number(seq.0).finish();
    let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    TransferId::from_parts(unix_ms, random)
}

/// Returns true if a home made this entry without a request (S9): a transfer within an account, an advance, a
/// repayment, the end of a hold, or a repeated freeze.
pub(crate) fn is_of_home(Entry { origin, seq, operation }: &Entry) -> bool {
    operation.is_hold_expiry() || operation.id == derive_id(*origin, *seq, operation.id.unix_ms())
}

/// Requests for money, by the home that gets them.
#[derive(Default)]
pub(super) struct FundsRequests(BTreeMap<NodeId, BTreeMap<(AccountId, AccountId), Lack>>);

impl FundsRequests {
    /// Adds a request for money. It replaces an earlier one for the same accounts.
    pub(super) fn insert(&mut self, home: NodeId, lack: Lack) {
        self.0.entry(home).or_default().insert((lack.to, lack.from), lack);
    }

    /// Returns the messages, with the oldest payments first.
    pub(super) fn into_effects(self) -> impl Iterator<Item = Effect<HomeAction>> {
        self.0.into_iter().flat_map(|(home, lacks)| {
            let mut lacks: Vec<_> = lacks.into_values().collect();
            lacks.sort_by_key(|lack| lack.id);
            let messages: Vec<_> = lacks.chunks(LACKS_MAX).map(<[Lack]>::to_vec).collect();
            messages.into_iter().map(move |lacks| Effect::Act(HomeAction::Pull(home, lacks)))
        })
    }
}

fn saturating_sub(amount: Amount, by: Amount) -> Amount {
    amount.checked_sub(by).unwrap_or_default()
}

#[cfg(test)]
mod tests;
