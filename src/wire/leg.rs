//! A *leg* is one payment of the call [`CallBody::Order`](super::client::CallBody::Order).

use serde::{Deserialize, Serialize};

use super::client::Transfer;
use crate::ledger::card_sale::SaleKind;
use crate::ledger::{Details, Price};
use crate::types::Amount;

/// One payment, hold, charge, release or refund in a call. It gets one outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallLeg {
    /// A transfer out of each payer, in their order, with the whole amount. A refund has one to each payer.
    pub transfers: Vec<Transfer>,
    /// Reference, note, and the payment or the hold that the leg concerns.
    #[serde(default, skip_serializing_if = "Details::is_empty")]
    pub details: Details,
    /// The meaning of the amount.
    #[serde(default, skip_serializing_if = "Price::is_fixed")]
    pub price: Price,
    /// True if the payers pay as much of the price as they have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub up_to: bool,
    /// True if this site decides, also while it is cut off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    /// True if the leg pays 0, and only records its reference.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record: bool,
    /// True if a call that asks for the balance of the payers also asks for that of the payees.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub payee_balance: bool,
    /// True if the answer is to have the accounts of the leg, also after a refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accounts: bool,
    /// True if the leg lists all payers of the hold that it ends, so that the site need not look for others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) whole_hold: bool,
    /// True if the leg repeats a refund as a void, and is a conflict while something is left of the payment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) void: bool,
    /// Present if the payment sells its payee, and is to be refused if somebody owns that card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sale: Option<SaleKind>,
}

impl CallLeg {
    /// Returns a leg with these transfers, and no option.
    pub fn new(transfers: Vec<Transfer>) -> Self {
        Self { transfers, ..Self::default() }
    }

    /// Returns true if the leg could only record a reference: one payer pays 0, and the details have only texts.
    pub(crate) fn has_form_of_record(&self) -> bool {
        let is_plain = self.price.is_fixed() && !self.up_to;
        let has_only_texts = self.details.reference.is_some() && self.details.is_ordinary_payment();
        matches!(self.transfers[..], [Transfer(.., Amount::ZERO)]) && is_plain && has_only_texts
    }
}
