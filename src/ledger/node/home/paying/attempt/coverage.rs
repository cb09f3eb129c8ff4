//! Compares the price of a waiting order with the money that its payers have at all sites, as far as this home knows.
//! Changes nothing.

use std::collections::BTreeSet;

use crate::ledger::node::home::paying::AdmittedOrder;
use crate::ledger::node::home::paying::rules::Judge;
use crate::ledger::{Leg, Price};

/// The result of that comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::ledger::node::home::paying) enum Coverage {
    /// The payers have the whole price, so the order needs only a move (S13).
    Full,
    /// The order takes all that its payers have. After the move, a collection must show that there is no more (L14).
    Partial,
    /// The order will be refused, unless a collection finds more money (S4).
    Short,
    /// More than the price decides: the order is a refund or a refill, involves debts, or lacks an account.
    Unknown,
}

impl Judge<'_> {
    pub(in crate::ledger::node::home::paying) fn coverage(&self, order: &AdmittedOrder<'_>) -> Coverage {
        if order.legs.iter().any(|leg| leg.price == Price::FillTo || leg.payment.details.is_refund()) {
            return Coverage::Unknown;
        }

        let Ok(bills) = self.make_bills(order) else { return Coverage::Unknown };
        let divided = self.divide_order(bills, None);
        if divided.missing.is_some() || divided.payers().any(|payer| self.local.may_owe(payer)) {
            return Coverage::Unknown;
        }

        let is_pay_out = |leg: &Leg| leg.price == Price::All;
        if divided.anywhere.short.is_none() {
            let takes_all = divided.anywhere.is_partial || order.legs.iter().any(is_pay_out);
            return if takes_all { Coverage::Partial } else { Coverage::Full };
        }

        let takes_less = order.legs.iter().any(|leg| leg.manner.is_up_to || is_pay_out(leg));
        let can_borrow_now = self.lend_now(&divided.bills).is_some_and(|funding| funding.division.short.is_none());
        let can_borrow = order.is_alone() && (can_borrow_now || self.can_borrow_rest_after_fetching(&divided));
        let can_overdraw = self.is_enough(&divided.bills, &divided.anywhere, &BTreeSet::new());
        if takes_less || can_borrow || can_overdraw { Coverage::Unknown } else { Coverage::Short }
    }
}
