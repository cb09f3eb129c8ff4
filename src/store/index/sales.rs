//! Finds the payment that a refund gives back, if the refund names other accounts than the payment did.
//!
//! The customer may have a new card that has replaced the one that paid (C5), or return the goods at another shop (C6).

use std::io;
use std::iter::once;

use super::book::ChainIndex;
use super::replacements::Replacements;
use crate::types::{AccountId, Amount, TransferId};

/// A refund as its client has named it.
#[derive(Clone)]
pub(crate) struct SaleQuery {
    pub(crate) payment: TransferId,
    pub(crate) from: AccountId,
    pub(crate) to: AccountId,
    /// True if the payee may have been another part of `from`, or the account of that name at another home.
    pub(crate) is_of_any_shop: bool,
    /// The cards that `from` has replaced, one of which may have got the payment (C14).
    pub(crate) replaced: Vec<AccountId>,
}

impl SaleQuery {
    /// Returns true if the refund may give back a payment to this account (R15, C6).
    pub(crate) fn fits_payee(&self, payee: AccountId) -> bool {
        let is_other_part = payee.whole() == self.from.whole();
        let is_namesake = payee.name() == self.from.whole().name();
        payee == self.from
            || self.replaced.contains(&payee.whole())
            || self.is_of_any_shop && (is_other_part || is_namesake)
    }
}

/// An account that may have made the refunded payment: the payee of the refund, or an account that it has replaced.
#[derive(Clone, Copy)]
pub(crate) struct PossiblePayer {
    pub(crate) account: AccountId,
    /// The account that `account` has paid under the payment's id, or `None` if it has paid nothing.
    pub(crate) payee: Option<AccountId>,
}

impl ChainIndex {
    /// Returns the accounts whose payment a refund may give back, beginning with the refund's own payee.
    pub(super) fn find_payers(&self, query: &SaleQuery, unsettled: &Replacements) -> io::Result<Vec<PossiblePayer>> {
        let payers = once(query.to).chain(self.replacements.replaced_by(query.to, unsettled));
        let mut payers: Vec<_> = payers.map(|account| PossiblePayer { account, payee: None }).collect();

        // The fast path: the refund comes from the account that was paid, so the other shops need not be listed.
        if self.mark_payers_of(query.from, query.payment, &mut payers)? {
            return Ok(payers);
        }

        let replaced = query.replaced.iter().flat_map(|old| self.parts_of(*old));
        for payee in replaced.chain(self.accounts_of_shops(query.from)).filter(|payee| query.fits_payee(*payee)) {
            if self.mark_payers_of(payee, query.payment, &mut payers)? {
                break;
            }
        }
        Ok(payers)
    }

    /// Records `payee` in each of `payers` that has paid it under this id. Returns true if any of them has.
    fn mark_payers_of(&self, payee: AccountId, id: TransferId, payers: &mut [PossiblePayer]) -> io::Result<bool> {
        for payer in payers.iter_mut() {
            let has_paid = self.amount_paid(payer.account, payee, id)? > Amount::ZERO;
            payer.payee = has_paid.then_some(payee);
        }
        Ok(payers.iter().any(|payer| payer.payee.is_some()))
    }

    /// Returns the other parts of an account, and the accounts of its name at other homes.
    fn accounts_of_shops(&self, own: AccountId) -> impl Iterator<Item = AccountId> {
        let whole = self.whole_of(own);
        let namesakes = self.nodes.iter().filter_map(move |home| AccountId::new(whole.name(), *home).ok());
        self.parts_of(own).into_iter().chain(namesakes).filter(move |other| *other != own)
    }

    /// Returns the account that `to` has replaced, and that has paid `payee` under this id. Refunds of release 0.5.0
    /// need this search, because their rows do not name that account.
    pub(super) fn first_replaced_payer(&self, to: u32, payee: u32, id: TransferId) -> io::Result<Option<u32>> {
        let Some((to, _)) = self.accounts.nth(to as usize) else { return Ok(None) };
        let Some((payee, _)) = self.accounts.nth(payee as usize) else { return Ok(None) };

        for payer in self.replacements.replaced_by(to, &Replacements::default()) {
            if self.amount_paid(payer, payee, id)? > Amount::ZERO {
                return Ok(self.accounts.number(payer));
            }
        }
        Ok(None)
    }
}
