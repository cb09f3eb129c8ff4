//! Keeps an order from spending funds that its payers owe (A12).
//!
//! For example, Ann has 15 here, and has borrowed 3 at B. This site cannot repay B's float, so her 15 stay free until B
//! asks for the 3. If she could spend them first, the float would never get its money back. So she pays at most 12.
//!
//! A *leg* is one payment, hold, charge, release or refund, and its *bill* lists the accounts that may pay it. The legs
//! of a group change what the later ones may spend, so the funds of each debtor are followed from leg to leg.

use std::collections::BTreeMap;

use super::bill::BillShare;
use super::rules::Judge;
use crate::ledger::node::home::LocalBank;
use crate::ledger::{Details, Request};
use crate::types::{AccountId, Amount, sum};

impl Judge<'_> {
    /// Returns true if the payer of a request may have debts, and these limit what it pays.
    ///
    /// They do not limit the end of a hold, whose funds are reserved, nor a move, after which the account has as much
    /// as before. An approval of a lost store was final, so it is repeated whatever the payer has borrowed since (R19).
    pub(super) fn is_limited_by_debts(&self, request: &Request, details: Option<&Details>) -> bool {
        self.local.may_owe(request.from)
            && !details.is_some_and(Details::ends_hold)
            && (details.is_some_and(Details::begins_hold) || !self.local.is_move(request))
            && self.ids.repetitions.repeated_ms(request.from, request.id).is_none()
    }
}

/// The accounts of an order that may have debts, after the legs that are divided so far.
#[derive(Default)]
pub(super) struct Debtors(BTreeMap<AccountId, Debtor>);

struct Debtor {
    /// The unheld funds at all sites.
    free: Amount,
    owed: Amount,
    /// The funds of the holds that the order has ended. A new hold may reserve them again, even if they are owed.
    released: Amount,
}

impl Debtors {
    /// Reduces the `amount` that a payer could pay to what its debts leave.
    pub(super) fn limit(&mut self, local: &LocalBank, share: &BillShare, amount: Amount) -> Amount {
        if !share.is_limited_by_debts {
            return amount;
        }
        let Some(debtor) = self.find(local, share.request.from) else { return amount };

        let available = debtor.free.saturating_sub(debtor.owed);
        amount.min(if share.details.begins_hold() { available.max(debtor.released) } else { available })
    }

    /// Records that a payer pays or holds an amount.
    pub(super) fn debit(&mut self, local: &LocalBank, share: &BillShare, amount: Amount) {
        let Some(debtor) = self.find(local, share.request.from) else { return };
        debtor.free = sum([debtor.free, share.held]).saturating_sub(amount);
        debtor.released = sum([debtor.released, share.held]).saturating_sub(amount);
    }

    /// Records that the payee of a request gets an amount. A payment to another site counts only with its block.
    pub(super) fn credit(&mut self, local: &LocalBank, request: &Request, amount: Amount) {
        if (local.is_home_of(request.to) || local.is_move(request))
            && let Some(debtor) = self.find(local, request.to)
        {
            debtor.free = sum([debtor.free, amount]);
        }
    }

    fn find(&mut self, local: &LocalBank, part: AccountId) -> Option<&mut Debtor> {
        if !local.may_owe(part) {
            return None;
        }

        let before_order =
            || Debtor { free: local.unheld_funds(part), owed: local.known_debts(part), released: Amount::ZERO };
        Some(self.0.entry(local.bank.whole_of(part)).or_insert_with(before_order))
    }
}

#[cfg(test)]
mod tests;
