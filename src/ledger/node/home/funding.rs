//! Carries out the moves of money between sites: asks other sites, answers their requests, and drains this site (S4 to
//! S9, V8). The folder `parts` decides on the amounts.
//!
//! A *part* is the money of an account at one site. A *collection* gets the unsettled logs of all nodes for the next
//! block. A [`Lack`] is a request to another part of the same account, and a *move* is the transfer that answers it. An
//! account is *shared* if it has several parts. A `Step` gathers the effects of one input of the home.

use std::collections::{BTreeMap, BTreeSet};

use super::parts::FundsSearch;
use super::paying::AdmittedOrder;
use super::paying::attempt::PlannedEntry;
use super::{Home, HomeAction, LACKS_MAX, Lack, Step, TransferAccounts, parts};
use crate::ledger::chain::accounts::Place;
use crate::ledger::node::effect::Effect;
use crate::ledger::{Answer, Deadline, Described, Leg, Price, Request, Ticket};
use crate::types::{AccountId, Amount, NodeId, sum};

/// Requests to other sites.
impl Home {
    /// Asks the other parts of each account for money that pending payments lack (S5). Parts at this home send it at
    /// once.
    pub(super) fn request_funds(&mut self, step: &mut Step) {
        if !self.may_request_funds() {
            return;
        }

        let short: Vec<_> = self.pending.accounts_in_need().filter(|account| self.must_ask_for(*account)).collect();
        let mut has_received = false;
        for account in short {
            has_received |= self.request_funds_for(step, account);
        }

        if has_received {
            self.decide_pending(step, None);
        }
    }

    pub(super) fn may_request_funds(&self) -> bool {
        self.is_deciding() && !self.is_draining()
    }

    /// Returns false if an account has no other parts, or if its order awaits a move. A giver that has settled that
    /// move would answer a second request with half of what it has left (S13).
    fn must_ask_for(&self, account: AccountId) -> bool {
        self.local.is_shared(account) && !self.pending.awaits_move_to(account)
    }

    /// Asks for the money of a new pending payment while a settlement is in progress (S5). The move is then in the next
    /// block, whichever node proposes it. Further payments of the account are asked for with the next settlement.
    pub(super) fn request_funds_at_once(&mut self, step: &mut Step, to: AccountId) {
        let is_only_order = self.pending.needs_of(to).nth(1).is_none();
        if self.pending.is_settling() && self.may_request_funds() && self.local.is_shared(to) && is_only_order {
            // The result is not needed: if a part at this home sends the money, the running settlement approves the
            // payment when it ends.
            self.request_funds_for(step, to);
        }
    }

    /// Asks all sites for the money of the orders that have waited for a third of their patience, because the site that
    /// was asked first may hang (S5).
    pub(super) fn hedge_funds_requests(&mut self, step: &mut Step) {
        let mut short = BTreeSet::new();
        while let Some(number) = self.pending.start_next_hedge(self.clock.now()) {
            if self.may_request_funds() {
                // The attempt adds the later payers of a list to the needs of the order.
                self.attempt_again(step, number, None);
                short.extend(self.pending.accounts_needed_by(number));
            }
        }

        for account in short {
            if self.must_ask_for(account) {
                self.request_funds_for(step, account);
            }
        }
    }

    /// Asks for what the waiting payments of `to` lack. Returns true if a part at this home sent money at once.
    fn request_funds_for(&mut self, step: &mut Step, to: AccountId) -> bool {
        FundsSearch::for_payments(&self.local, &self.pending, to).is_some_and(|search| self.search_funds(step, search))
    }

    /// Makes the requests of a search. Returns true if a part at this home sent money at once.
    pub(super) fn search_funds(&mut self, step: &mut Step, mut search: FundsSearch) -> bool {
        let mut has_received = false;
        while let Some(lack) = search.next_lack(&self.local) {
            match self.local.bank.home_of(lack.from) {
                home if home == self.local.me => has_received |= self.send_requested_funds(step, home, lack),
                home => step.funds_requests.insert(home, lack),
            }
        }
        has_received
    }

    /// Moves the money that an order lacks out of its payers' other parts at this home, which only an heir has (R18).
    /// This needs no block, so it also works while the heir is offline.
    pub(super) fn gather_inherited_funds(&mut self, step: &mut Step, order: &AdmittedOrder<'_>) {
        let mut prices = BTreeMap::new();
        for (leg, Described { request, details, .. }) in order.shares() {
            // A list skips a frozen payer, whose money would only repay a thief's debt (A6). A pay-out takes it (L18).
            let may_pay = self.local.state_of(request.from).is_open() || order.legs[leg].price == Price::All;
            if !may_pay || self.local.has_expired(request.from) || details.ends_hold() {
                continue;
            }

            let price = prices.entry(request.from).or_default();
            *price = sum([*price, request.amount]);

            while let Some(entry) = parts::inherited_move(&self.local, request, *price) {
                let has_part =
                    self.local.spendable(request.from).is_some() || self.open_part(step, request.id, request.from);
                if !has_part || !self.local.has_room() {
                    break;
                }
                self.append_own(step, entry);
            }
        }
    }

    /// Asks for money ahead of need, after a payment (S8).
    #[inline]
    pub(super) fn request_reserve(&mut self, step: &mut Step, paid: &Request, accounts: TransferAccounts) {
        if let Some(at) = accounts.from.filter(|from| self.local.book.is_shared(*from)) {
            self.request_reserve_for_price(step, paid, at, paid.amount);
        }
    }

    /// Asks for money ahead of need for each payer of a list, because any of them may have to pay the whole price while
    /// this site is offline (S8). The parts that the order has just `opened` ask for nothing.
    pub(super) fn request_reserves_for_list(
        &mut self,
        step: &mut Step,
        leg: &Leg,
        entries: &[PlannedEntry],
        opened: &[AccountId],
    ) {
        let price = sum(entries.iter().map(|entry| entry.request.amount));

        for request in leg.payers().map(|payer| &payer.request) {
            let payer = request.from;
            let is_shared = self.local.is_shared(payer) || payer.is_remote_part() && self.local.book.is_opening(payer);
            let can_pay = || self.local.state_of(payer).is_open() && !self.local.has_expired(payer);
            if is_shared
                && !opened.contains(&payer)
                && can_pay()
                && let Some(at) = self.local.own_usable_place(payer)
            {
                let own = entries.iter().find(|entry| entry.request.from == payer);
                let amount = own.map_or(Amount::ZERO, |entry| entry.request.amount);
                self.request_reserve_for_price(step, &Request { amount, ..*request }, at, price);
            }
        }
    }

    /// Asks ahead for the payer at this position. `price` is the sum for its whole list.
    fn request_reserve_for_price(&mut self, step: &mut Step, paid: &Request, at: Place, price: Amount) {
        if self.is_draining() || price == Amount::ZERO {
            return;
        }

        let has = self.local.book.spendable(at);
        let lack = match parts::is_low_for(has, price) {
            true => parts::reserve_request_after(&self.local, paid, has),
            false => self.surplus_request_after(paid, at),
        };
        if let Some(lack) = lack {
            step.funds_requests.insert(self.local.bank.home_of(lack.from), lack);
        }
    }

    /// Returns a request to a site that has far more of the payer's money, as after a top-up there (S8).
    fn surplus_request_after(&mut self, paid: &Request, at: Place) -> Option<Lack> {
        // The fast path: only a block changes what this home knows of the other parts.
        if !self.local.book.begin_comparison(at, self.local.bank.height()) {
            return None;
        }

        let has = self.local.book.spendable(at);
        self.surplus_requests.request_after(&self.local, &self.links, paid, has, self.clock.now())
    }

    /// Returns when this home asks other sites for money that its parts owe, if it does.
    pub(super) fn next_debt_request(&self) -> Option<Deadline> {
        if self.may_request_funds() { self.repayments.next_request(&self.local) } else { None }
    }

    /// Asks the other sites for the money that parts owe, if it is time (A6).
    ///
    /// This starts no settlement, because the money may be out of reach for ever. The sites that give settle their
    /// moves.
    pub(super) fn request_owed_funds(&mut self, step: &mut Step) {
        let now = self.clock.now();
        if self.next_debt_request().is_none_or(|at| at > now) {
            return;
        }

        for part in self.repayments.take_parts_to_ask_for(&self.local, now) {
            self.search_funds(step, FundsSearch::for_debts(&self.local, part, self.clock.id_of_now()));
        }
    }

    /// Asks another site to open its part of a payee, if that is missing (A4).
    pub(super) fn request_payee(&self, step: &mut Step, &Request { id, from, to, .. }: &Request) {
        if self.local.is_missing_elsewhere(to) {
            step.funds_requests.insert(self.local.bank.home_of(to), Lack::open_request(from, to, id));
        }
    }

    /// Asks the voters for the money of this shop's own accounts, after a drain. Returns `None` if it cannot ask now.
    pub(crate) fn take_funds_back(&mut self) -> Option<Vec<Effect<HomeAction>>> {
        if !self.may_request_funds() || self.links.is_cut_off(&self.local) {
            return None;
        }

        let mut step = Step::default();
        parts::request_funds_back(&self.local, &self.links, &self.clock, &mut step.funds_requests);
        Some(self.finish(step))
    }
}

/// Requests of other sites.
impl Home {
    /// Decides another home's requests for money.
    pub fn pulled(&mut self, by: NodeId, lacks: &[Lack]) -> Vec<Effect<HomeAction>> {
        let mut step = Step::default();
        if !self.is_deciding() {
            return self.finish(step);
        }

        // Debts come first, so that no money which is owed here is given away (A6).
        self.repay_debts(&mut step);

        for lack in lacks.iter().take(LACKS_MAX) {
            if let Some(part) = lack.part_to_open() {
                self.open_for_other_site(&mut step, part);
            }

            // The request may have overtaken the block with the asking part, or with the money that `by` has seen here.
            let is_open = self.local.bank.balance(lack.to).is_some();
            if !is_open || lack.awaits_move && self.local.spendable(lack.from).unwrap_or_default() == Amount::ZERO {
                self.early_lacks.keep(by, *lack, self.clock.now());
            }
            if is_open {
                self.decide_lack(&mut step, by, *lack);
            }
        }

        self.finish(step)
    }

    /// Opens this site's part of an account that another site wants to pay (A4).
    fn open_for_other_site(&mut self, step: &mut Step, part: AccountId) {
        if self.local.can_name(&part) && !self.is_draining() && self.limited.has_entries_to_spare(&self.local) {
            self.open_part(step, self.clock.id_of_now(), part);
        }
    }

    /// Decides the requests for money that arrived before the block that was just applied.
    pub(super) fn decide_early_lacks(&mut self, step: &mut Step) {
        for (by, lack) in self.early_lacks.take_due(&self.local, self.clock.now()) {
            if self.is_deciding() {
                self.decide_lack(step, by, lack);
            }
        }
    }

    /// Answers one request of the site `by` with money, or by opening the part that a draining site asks for.
    fn decide_lack(&mut self, step: &mut Step, by: NodeId, lack: Lack) {
        let has_given = self.send_requested_funds(step, by, lack);

        // `by` collects no logs. Without a move, it needs to see the sale or the freeze that has prevented one (S14).
        if lack.awaits_move && self.local.book.len() > 0 {
            self.settle_for_awaited_move(step);
        }

        if has_given || self.is_draining() {
            return;
        }
        if let Some(part) = parts::part_to_open_for_drain(&self.local, by, lack) {
            self.open_part(step, self.clock.id_of_now(), part);
        }
    }

    /// Sends money to the site `by`. Returns false if there is nothing to give.
    ///
    /// This starts no settlement, because `by` usually collects the logs itself. A block that the giver proposed
    /// without PREPARE would cross that collection, and delay the refusals of all sites.
    fn send_requested_funds(&mut self, step: &mut Step, by: NodeId, lack: Lack) -> bool {
        let Some(entry) = parts::move_for(&self.local, &self.pending, by, lack) else { return false };
        if !self.limited.has_entries_to_spare(&self.local) {
            return false;
        }
        self.append_own(step, entry);
        true
    }
}

/// Money that leaves this site without a request.
impl Home {
    /// Moves all spendable money of customers to other sites, and requests none back until this process ends.
    ///
    /// Starts a collection, like [`Home::collect`]. It ends when nothing is left to give. If the client stops waiting,
    /// the site works normally again.
    pub fn drain(&mut self, ticket: Ticket) -> Vec<Effect<HomeAction>> {
        self.set_draining(true);
        self.membership.start_drain(ticket);
        self.drain.begin(&self.local, self.limited.entries_left(&self.local));

        // Pending orders will get no more money here, so let their clients retry at another site.
        let mut step = Step::default();
        let waiting = self.pending.numbers_with(|share| self.local.is_draining_payer(share.request.from));
        step.actions.reply_all(&self.pending.remove_all(waiting), &Answer::NotReady);

        // The money moves only when the collection ends, because the collection shows which sites are reachable.
        let mut effects = self.finish(step);
        effects.extend(self.collect(ticket));
        effects
    }

    /// Gives the customers' money to other sites, as far as the log has room, and asks a voter for the parts that are
    /// missing. Returns true if the drain needs another collection.
    pub(super) fn send_all_funds(&mut self, step: &mut Step, tries: usize, not_heard: &BTreeSet<NodeId>) -> bool {
        let round = self.drain.next_round(&self.local, &self.floats, &self.clock, tries, not_heard);

        for lack in round.openings {
            step.funds_requests.insert(lack.from.home(), lack);
        }
        for entry in round.moves {
            if self.local.has_room() {
                self.append_own(step, entry);
            }
        }
        round.needs_another_round
    }

    /// Moves money of this shop's part to a voter, or asks the voters for a part that can take it (T6).
    pub(super) fn give_to_a_voter(&mut self, step: &mut Step, from: AccountId, amount: Amount) {
        if !self.limited.has_entries_to_spare(&self.local) {
            return;
        }

        let requests = &mut step.funds_requests;
        if let Some(entry) = parts::give_to_a_voter(&self.local, &self.links, &self.clock, from, amount, requests) {
            self.append_own(step, entry);
        }
    }
}
