//! Refunds of payments that the index does not have yet (A4).

use super::purse::{is_of_home, sum};
use super::{Described, Home, Paid};
use crate::ledger::{Action, Entry, Operation};
use crate::types::{AccountId, Amount, Height, TransferId};

impl Home {
    /// Returns the payments that a refund names: those in the index, and those that this home has approved since.
    pub(super) fn find_refundable(&self, Described { request, details, past, .. }: &Described) -> Option<Paid> {
        let (id, payer) = (details.refund_of?, self.bank.purse_of(details.refunded_payer(request.to)));
        let indexed = past.paid.filter(|paid| self.bank.purse_of(paid.by) == payer);
        let own = self.usable_parts(payer).filter(|(part, _)| self.is_home_of(*part));
        let recent = sum(own.filter_map(|(part, _)| self.paid_above(past.reached, (id, part), request.from)));
        let none = Paid { by: payer, amount: Amount::ZERO, refunded: Amount::ZERO, by_this: false };
        let paid = indexed.or((recent > Amount::ZERO).then_some(none))?;
        Some(Paid { amount: sum([paid.amount, recent]), ..paid })
    }

    /// Returns the amount that a client has paid to `payee` under this identity, unless a block up to `height` has it.
    fn paid_above(&self, height: Height, (id, payer): (TransferId, AccountId), payee: AccountId) -> Option<Amount> {
        let (content, outcome) = self.memory.find_own(self.bank.balances(), (id, payer))?;
        let (seq, action) = (outcome.seq()?, content.action(payer));
        let Action::Transfer { to, amount, .. } = action else { return None };
        let is_above = seq >= self.log_first() || self.settled_at.height_of(seq) > Some(height);
        let entry = Entry { origin: self.me, seq, operation: Operation { id, action } };
        (is_above && to == payee && !is_of_home(&entry)).then_some(amount)
    }
}
