//! A *leg* is one payment of the call [`CallBody::Order`]. Earlier calls with a single payment are converted to such an
//! order here.

use serde::{Deserialize, Serialize};

use super::client::{CallBody, Transfer};
use crate::ledger::card_sale::SaleKind;
use crate::ledger::{Details, Price, Wait};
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
    /// True if a call that asks for the balance of the payers also asks for that of the payees. Version 9.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub payee_balance: bool,
    /// True if the answer is to have the accounts of the leg, also after a refusal. Version 10.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accounts: bool,
    /// Present if the payment sells its payee, and is to be refused if somebody owns that card. Version 12.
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

impl CallBody {
    /// Returns the [`CallBody::Order`] that an earlier call with one leg stands for, or `None` for any other call.
    pub(crate) fn as_order(&self) -> Option<Self> {
        let single = |transfer: &Transfer, details: &Details| CallLeg {
            details: details.clone(),
            ..CallLeg::new(vec![*transfer])
        };
        let (wait, &within_ms, &until_ms, leg) = match self {
            Self::PayUpTo { within_ms, until_ms, transfer, details } => {
                (Wait::Local, within_ms, until_ms, CallLeg { up_to: true, ..single(transfer, details) })
            }
            Self::PayAlone { within_ms, until_ms, transfer, details, up_to } => {
                (Wait::Local, within_ms, until_ms, CallLeg { up_to: *up_to, alone: true, ..single(transfer, details) })
            }
            &Self::PayBalancing {
                wait,
                ref within_ms,
                ref until_ms,
                ref transfers,
                ref details,
                price,
                up_to,
                alone,
            } => {
                let transfers = transfers.clone();
                let details = details.clone();
                let leg = CallLeg { transfers, details, price, up_to, alone, ..CallLeg::default() };
                (wait, within_ms, until_ms, CallLeg { record: leg.has_form_of_record() && !alone, ..leg })
            }
            _ => return None,
        };
        Some(Self::Order { wait, within_ms, until_ms, legs: vec![leg], together: false, balance: false })
    }
}
