//! Remembers the latest refunds that involve two sites: those that other homes have made, and those out of another
//! account than the one that was paid (C6).
//!
//! The index has them about a second after their block. Until then, this table keeps a payment from being refunded
//! beyond its amount, or twice under one reference.

use std::collections::{BTreeMap, VecDeque};

use super::{References, should_forget_oldest};
use crate::ledger::node::home::LocalBank;
use crate::ledger::{Block, Details, Used};
use crate::types::{AccountId, Height, TransferId};

/// The payee and the id of a payment.
type SaleKey = (AccountId, TransferId);

/// The recent refunds that involve two sites, by the payment that they refund.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SiteRefunds {
    by_sale: BTreeMap<SaleKey, Vec<SiteRefund>>,
    settled_oldest_first: VecDeque<SaleKey>,
    /// The table is complete for the blocks above this height.
    since: Height,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SiteRefund {
    /// The entry. `to` is the payer of the refunded payment.
    pub(super) used: Used,
    pub(super) reference_key: Option<Box<str>>,
}

impl SiteRefunds {
    pub(super) fn since(&self) -> Height {
        self.since
    }

    pub(super) fn of(&self, payee: AccountId, payment: TransferId) -> &[SiteRefund] {
        self.by_sale.get(&(payee, payment)).map_or(&[], Vec::as_slice)
    }

    /// Adds a refund. A settled one takes the place of its unsettled form.
    pub(super) fn add(&mut self, refund: Used, details: &Details) {
        let Some(payment) = refund.refund_of else { return };
        let key = (details.refunded_payee(refund.from), payment);

        let refunds = self.by_sale.entry(key).or_default();
        refunds.retain(|SiteRefund { used, .. }| (used.from, used.seq, used.height) != (refund.from, refund.seq, None));
        let used = Used { to: details.refunded_payer(refund.to), ..refund };
        refunds.push(SiteRefund { used, reference_key: details.reference_key().map(Box::from) });

        // Only settled refunds can be forgotten, because only those reach the index.
        self.settled_oldest_first.extend(refund.height.map(|_| key));
        let oldest_sale = self.settled_oldest_first.front().and_then(|key| self.by_sale.get(key));
        let oldest_height = oldest_sale.into_iter().flatten().find_map(|refund| refund.used.height);
        if should_forget_oldest(self.settled_oldest_first.len(), oldest_height, refund.height) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        let Some(key) = self.settled_oldest_first.pop_front() else { return };
        let refunds = self.by_sale.entry(key).or_default();
        if let Some(oldest) = refunds.iter().position(|refund| refund.used.height.is_some()) {
            self.since = refunds.remove(oldest).used.height.unwrap_or(self.since);
        }
        if refunds.is_empty() {
            self.by_sale.remove(&key);
        }
    }
}

impl References {
    /// Remembers the refunds in a block, except for those that this home has made out of the account that was paid.
    pub(in crate::ledger::node::home) fn learn_refunds(&mut self, local: &LocalBank, block: &Block) {
        for run in block.runs() {
            let refunds = block.extras_of(run.origin).all_details().filter(|(_, one)| one.is_refund());
            for (seq, details) in refunds.filter(|(_, one)| run.origin != local.me || one.is_for_other_shop()) {
                let operation = usize::try_from(seq.0 - run.first.0).ok().and_then(|index| run.operations.get(index));
                let Some(operation) = operation else { continue };
                let refund = Used { height: Some(block.height()), ..Used::new(seq, operation, details) };
                self.site_refunds.add(refund, details);
            }
        }
    }
}
