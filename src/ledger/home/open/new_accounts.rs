//! Accounts that this home has opened, and that no block has yet (A3, A4).
//!
//! Such an account is *new*. This home pays into it and out of it at once, because its entries follow the opening in the
//! same log. Other homes know it only with its block. Until then, the memory keeps its ids with those of the accounts
//! that do not exist.

use crate::ledger::Request;
use crate::ledger::accounts::Place;
use crate::ledger::home::{Home, Lack, Step, TransferAccounts};
use crate::types::{AccountId, Amount};

impl Home {
    /// Returns the position of an account that is in the chain or new.
    pub(in crate::ledger::home) fn usable_place(&self, account: AccountId) -> Option<Place> {
        self.bank.balances().place(account).or_else(|| self.book.new_place(account))
    }

    /// Returns the position of an account of this home that is in the chain or new.
    pub(in crate::ledger::home) fn own_usable_place(&self, account: AccountId) -> Option<Place> {
        if self.is_home_of(account) { self.usable_place(account) } else { None }
    }

    /// Returns the position, unless it is that of a new account.
    #[inline]
    pub(in crate::ledger::home) fn in_chain(&self, place: Option<Place>) -> Option<Place> {
        place.filter(|place| place.index() < self.bank.balances().len())
    }

    /// Returns the account under which the memory keeps the ids of a payer: `None` until a block has opened it.
    #[inline]
    pub(in crate::ledger::home) fn owner(&self, payer: AccountId, accounts: TransferAccounts) -> Option<AccountId> {
        self.in_chain(accounts.from).map(|_| payer)
    }

    /// Returns true for a remote part that no block has yet. Other sites give nothing to such a part.
    pub(in crate::ledger::home) fn opens_part(&self, payer: AccountId) -> bool {
        payer.is_remote_part() && self.bank.balances().place(payer).is_none()
    }

    /// Returns the parts of the account that `account` belongs to, including new ones, with their positions.
    pub(in crate::ledger::home) fn usable_parts(&self, account: AccountId) -> impl Iterator<Item = (AccountId, Place)> {
        let whole = self.bank.whole_of(account);
        let has_new_parts = self.book.has_openings() && self.bank.balance(whole).is_some();
        let sites = self.bank.watermarks().keys().filter(move |_| has_new_parts);
        let names = std::iter::once(whole).chain(whole.at_each(sites.copied()));
        self.bank.parts_of(account).chain(names.filter_map(|part| Some((part, self.book.new_place(part)?))))
    }

    /// Returns true for a part that another site would have to open before it can be paid (A4).
    pub(in crate::ledger::home) fn is_missing_elsewhere(&self, part: AccountId) -> bool {
        let is_at_other_site = || !self.is_home_of(part) && self.bank.has_node(self.bank.home_of(part));
        self.opens_part(part) && self.usable_place(part.whole()).is_some() && is_at_other_site()
    }

    /// Asks another site to open its part of a payee, with a PULL that names the payer in place of a short part.
    pub(in crate::ledger::home) fn request_payee(&self, step: &mut Step, &Request { id, from, to, .. }: &Request) {
        if self.is_missing_elsewhere(to) {
            let lack = Lack { to: from, from: to, has: Amount::ZERO, lacks: Amount::ZERO, id };
            step.funds_requests.insert(self.bank.home_of(to), lack);
        }
    }

    /// Opens the part that a PULL of [`Home::request_payee`] names.
    pub(in crate::ledger::home) fn open_for_payer(&mut self, step: &mut Step, &Lack { to, from, .. }: &Lack) {
        if to.whole() != from.whole() && self.can_name(&from) && !self.is_draining() && self.has_entries_to_spare() {
            self.open_part(step, self.id_of_now(), from);
        }
    }

    /// Opens this site's part of an account if a payment names it as payee (A4).
    pub(in crate::ledger::home) fn open_payee(&mut self, step: &mut Step, &Request { id, from, to, .. }: &Request) {
        let has_payer = || self.own_usable_place(from).is_some() || self.bank.whole_of_remote_part(from).is_some();
        if to.is_remote_part() && self.usable_place(to).is_none() && has_payer() && self.open_part(step, id, to) {
            // Until a block has the remote part, balances at other nodes lack its money (S12).
            step.settle = true;
        }
    }
}

#[cfg(test)]
#[path = "new_accounts_tests.rs"]
mod tests;
