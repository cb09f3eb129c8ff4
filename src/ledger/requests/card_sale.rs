//! The sale of a card: a payment that is made only if nobody owns its payee yet (Q5).
//!
//! A client opens the card's account, and then pays into it. If that payment is refused or voided, the account remains,
//! and its history shows that the card can be sold again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ledger::Details;
use crate::types::{AccountId, Amount, Hasher, Height, NodeId, TransferId, sum};

/// The last bytes of the id of an opening whose payment is sent as a [`CardSale`].
///
/// Other empty accounts are not for sale: they belong to a customer, or their opener may pay into them unconditionally.
const FOR_SALE: [u8; 5] = *b"\0sale";

/// Maximum number of settled entries that are read for a card. A card with more is not sold again.
pub(crate) const CARD_ENTRIES_MAX: u64 = 64;

/// The relation of a sale to the opening of its card.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SaleKind {
    /// This attempt has opened the card.
    First,
    /// An earlier attempt of the same order has opened the card.
    Retry,
    /// Another request has opened the card.
    Resale,
}

/// The condition of a payment that sells its payee, with the facts that the node has gathered to judge it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CardSale {
    pub(crate) kind: SaleKind,
    /// The card's history in the chain up to this height, or `None` if it could not be read.
    pub(crate) settled: Option<(Height, CardHistory)>,
    /// The sites that a settlement for this sale has missed, or `None` if no such settlement has ended.
    pub(crate) not_heard: Option<BTreeSet<NodeId>>,
}

impl CardSale {
    pub(crate) fn new(kind: SaleKind) -> Self {
        Self { kind, settled: None, not_heard: None }
    }
}

/// A summary of a card's entries, which are added from the oldest to the newest. It covers all parts of the card, and
/// ignores moves between them, such as those of a drain (V8).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct CardHistory {
    opening: Option<TransferId>,
    is_opened_by_sale: bool,
    last_sale: Option<TransferId>,
    /// The part of the last sale that is not refunded.
    kept: Amount,
    /// True if the card has any payment besides its sales and their refunds.
    is_used: bool,
}

impl CardHistory {
    pub(crate) fn add_opening(&mut self, id: TransferId) {
        self.opening = Some(id);
        self.is_opened_by_sale = id == mark_for_sale(id);
    }

    pub(crate) fn add_credit(&mut self, id: TransferId, payer: AccountId, amount: Amount, details: Option<&Details>) {
        // A sale with several payers has several entries under one id.
        let is_top_up = self.kept > Amount::ZERO && self.last_sale != Some(id);
        self.is_used |= is_top_up || details.is_some_and(Details::is_refund);

        self.is_opened_by_sale |= self.opening == Some(opening_id(id, payer));
        self.last_sale = Some(id);
        self.kept = sum([self.kept, amount]);
    }

    pub(crate) fn add_debit(&mut self, amount: Amount, details: Option<&Details>) {
        let refunded = details.and_then(|details| details.refund_of);
        self.is_used |= refunded.is_none() || refunded != self.last_sale;
        self.kept = self.kept.saturating_sub(amount);
    }

    /// Returns true if every payment to the card was refunded in full before the next one.
    pub(crate) fn is_unsold(&self) -> bool {
        !self.is_used && self.kept == Amount::ZERO
    }

    /// Returns true if a sale has opened the card, and all its sales were refused or voided.
    ///
    /// An opening belongs to a sale if its id ends with [`FOR_SALE`], or is derived from that of a voided payment.
    pub(crate) fn can_be_resold(&self) -> bool {
        self.is_opened_by_sale && self.is_unsold()
    }
}

/// Returns the hash that stands for the first payer of a sale in the id and the reference of its opening.
pub(crate) fn payer_hash(payer: AccountId) -> String {
    let mut hasher = Hasher::new("paxbank opening payer 1");
    payer.whole().hash_into(&mut hasher);
    hasher.finish().to_string()
}

/// Returns the id with which a payment opens its payee.
pub(crate) fn opening_id(payment: TransferId, payer: AccountId) -> TransferId {
    payment.derive(Hasher::new("paxbank opening 1").text(&payer_hash(payer)).bytes(&payment.to_bytes()))
}

/// Marks the id of an opening, so that another order may sell the card if this one does not.
pub(crate) fn mark_for_sale(opening: TransferId) -> TransferId {
    let mut bytes = opening.to_bytes();
    let start = bytes.len() - FOR_SALE.len();
    bytes[start..].copy_from_slice(&FOR_SALE);
    u128::from_be_bytes(bytes).into()
}
