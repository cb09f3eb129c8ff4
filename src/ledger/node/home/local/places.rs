//! Finds accounts in the table of balances. A *place* is the position of an account in that table.
//!
//! An account is *new* if this home has opened it, and no block has it yet (A3, A4). This home can use a new account at
//! once, because its payments follow the opening in the same log. Other homes learn of the account with its block. A
//! *part* is the money of an account at one site, and has a place like any other account.

use crate::ledger::chain::accounts::{Place, Places};
use crate::ledger::node::home::LocalBank;
use crate::types::{AccountId, TransferId};

/// Positions of a transfer's two accounts in the table of balances. Those of new accounts (A3) are beyond its end.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::ledger::node::home) struct TransferAccounts {
    /// The debit account. `None` if it does not exist or has another home.
    pub(in crate::ledger::node::home) from: Option<Place>,
    /// The credit account. `None` if it does not exist.
    pub(in crate::ledger::node::home) to: Option<Place>,
}

impl LocalBank {
    /// Returns the position of an account, if the chain has it and this node is its home.
    pub(in crate::ledger::node::home) fn own_place(&self, account: AccountId) -> Option<Place> {
        if self.is_home_of(account) { self.bank.balances().place(account) } else { None }
    }

    pub(in crate::ledger::node::home) fn find_accounts(&self, from: AccountId, to: AccountId) -> TransferAccounts {
        self.accounts_at([&from, &to], [from, to].map(|account| self.bank.balances().place(account)))
    }

    /// Returns the accounts of a transfer, given their positions in the chain.
    #[inline]
    pub(in crate::ledger::node::home) fn accounts_at(
        &self,
        [from, to]: [&AccountId; 2],
        [debited, credited]: Places,
    ) -> TransferAccounts {
        let from = match debited {
            Some(at) if self.is_home_of(*from) => Some(at),
            _ => self.book.new_place(*from),
        };
        TransferAccounts { from, to: credited.or_else(|| self.book.new_place(*to)) }
    }

    /// Returns the *shelf* of the debit account, if that is known: the place at which the memory keeps its ids.
    #[inline]
    pub(in crate::ledger::node::home) fn shelf(&self, accounts: TransferAccounts) -> Option<Place> {
        self.book.shelf(accounts.from?)
    }

    /// Returns the position of an account that is in the chain or new.
    pub(in crate::ledger::node::home) fn usable_place(&self, account: AccountId) -> Option<Place> {
        self.bank.balances().place(account).or_else(|| self.book.new_place(account))
    }

    /// Returns the position of an account of this home that is in the chain or new.
    pub(in crate::ledger::node::home) fn own_usable_place(&self, account: AccountId) -> Option<Place> {
        if self.is_home_of(account) { self.usable_place(account) } else { None }
    }

    /// Returns the position, unless it is that of a new account.
    #[inline]
    pub(in crate::ledger::node::home) fn in_chain(&self, place: Option<Place>) -> Option<Place> {
        place.filter(|place| place.index() < self.bank.balances().len())
    }

    /// Returns the account under which the memory keeps the ids of a payer: `None` until a block has opened it.
    #[inline]
    pub(in crate::ledger::node::home) fn owner(
        &self,
        payer: AccountId,
        accounts: TransferAccounts,
    ) -> Option<AccountId> {
        self.in_chain(accounts.from).map(|_| payer)
    }

    /// Returns the parts of the account that `account` belongs to, including new ones, with their positions.
    pub(in crate::ledger::node::home) fn usable_parts(
        &self,
        account: AccountId,
    ) -> impl Iterator<Item = (AccountId, Place)> {
        let whole = self.bank.whole_of(account);
        let has_new_parts = self.book.has_openings() && self.bank.balance(whole).is_some();
        let sites = if has_new_parts { self.bank.watermarks().keys() } else { Default::default() };
        let names = std::iter::once(whole).chain(whole.at_each(sites.copied()));
        self.bank.parts_of(account).chain(names.filter_map(|part| Some((part, self.book.new_place(part)?))))
    }

    /// Returns true for a remote part that no block has yet. Other sites give nothing to such a part.
    pub(in crate::ledger::node::home) fn is_unopened_part(&self, payer: AccountId) -> bool {
        payer.is_remote_part() && self.bank.balances().place(payer).is_none()
    }

    /// Returns true for a part that another site would have to open before it can be paid (A4).
    pub(in crate::ledger::node::home) fn is_missing_elsewhere(&self, part: AccountId) -> bool {
        let is_at_other_site = || !self.is_home_of(part) && self.bank.has_node(self.bank.home_of(part));
        self.is_unopened_part(part) && self.usable_place(part.whole()).is_some() && is_at_other_site()
    }

    /// Returns true if an account of this home neither exists nor is being opened.
    pub(in crate::ledger::node::home) fn can_open(&self, account: AccountId) -> bool {
        self.is_home_of(account) && self.bank.balance(account).is_none() && !self.book.is_opening(account)
    }

    /// If this node has inherited an account from a node that left, returns the greatest id that the previous home may
    /// have decided (R18).
    pub(in crate::ledger::node::home) fn inherited_above(&self, account: AccountId) -> Option<TransferId> {
        let heir = self.bank.members().heirs().get(&account.home())?;
        (heir.node == self.me).then_some(heir.above)
    }
}
