//! Queries about an account at all sites (S12): its balance and its holds.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. The parts of
//! this node include its unsettled entries. All others are as the chain has them.

use std::collections::BTreeMap;

use crate::ledger::home::Home;
use crate::ledger::{Held, HoldId, PartBalance, WholeBalance};
use crate::types::{AccountId, sum};

impl Home {
    /// Returns the balance of an account at all sites. It has no parts if the account does not exist.
    pub fn whole_balance(&self, account: AccountId) -> WholeBalance {
        let mut parts: Vec<_> = self.usable_parts(account).map(|(part, _)| self.part_balance(part)).collect();
        // Until a block has moved money to another site, that site does not count it.
        let in_transit = sum(parts.iter().map(|part| self.book.rebalanced(part.account)));
        if let Some(own) = parts.iter_mut().find(|part| part.spendable.is_some()) {
            own.amount = sum([own.amount, in_transit]);
        }
        WholeBalance::new(account, self.bank.height(), self.state_of(account), parts)
    }

    fn part_balance(&self, part: AccountId) -> PartBalance {
        let (site, settled) = (self.bank.home_of(part), self.bank.balance(part).unwrap_or_default());
        let in_chain =
            PartBalance::new(part, site, settled, self.bank.marks().held_of(part), self.bank.watermark(site));
        let in_chain = PartBalance { owed: self.bank.marks().debts().owed_by(part), ..in_chain };
        // An heir knows what its new accounts can spend only after its restart, when it is ready again (R18).
        let Some(spendable) = self.spendable(part).filter(|_| self.is_ready()) else { return in_chain };
        let held = self.holds.open().held_of(part);
        PartBalance {
            amount: sum([spendable, held]),
            held,
            owed: self.owed_by(part),
            spendable: Some(spendable),
            ..in_chain
        }
    }

    /// Returns the first `count` holds after `after` that an account pays or gets at any site, by payer and id. For a
    /// remote part, returns those of its site only.
    pub fn holds_after(&self, account: AccountId, after: Option<HoldId>, count: usize) -> Vec<(HoldId, Held)> {
        let is_wanted = |part: &AccountId| *part == account || self.bank.whole_of_remote_part(account).is_none();
        let mut holds = BTreeMap::new();
        for part in self.usable_parts(account).map(|(part, _)| part).filter(is_wanted) {
            let settled = self.bank.marks().holds_after(part, after).filter(|((from, _), _)| !self.is_home_of(*from));
            holds.extend(settled.take(count).chain(self.holds.open().holds_after(part, after).take(count)));
        }
        holds.into_iter().take(count).map(|(id, held)| (id, held.clone())).collect()
    }
}
