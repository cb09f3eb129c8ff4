//! A leg of an order: one payment, hold, charge, release or refund, with all its options (L14 to L18).
//!
//! A *hold* reserves money for a payee. A *charge* pays from a hold, and a *release* ends it without a payment. A leg
//! may name several *payers*, the accounts that share its price.

use std::collections::BTreeSet;

use super::card_sale::{CardSale, SaleKind};
use super::deadline::Deadline;
use super::hold_end::HoldEnd;
use super::last_debit::DebitSearch;
use super::past::{Described, Past};
use super::request::Request;
use super::search_stamp::SearchStamp;
use super::split::Price;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::level::{LEVEL_FIRST, LEVEL_WITH_PAYMENTS_OF_NOTHING, LEVEL_WITH_UNIT};
use crate::types::{AccountId, Amount};

/// Returns the number of collections in which a leg may ask other sites for money in vain, in a bank of this size (S7).
pub(crate) fn funds_requests_max(nodes: usize) -> usize {
    2 * nodes + 1
}

/// The smallest share of its amount for which a request is approved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeastPaid {
    All,
    Something,
    Nothing,
}

impl LeastPaid {
    pub(crate) fn of(price: Price, manner: Manner, details: &Details) -> Self {
        match price {
            Price::Fixed if !manner.is_up_to => Self::All,
            Price::FillTo | Price::All if !details.begins_hold() => Self::Nothing,
            _ => Self::Something,
        }
    }
}

/// The decision about a leg that lacks money. By default, its site waits for the money until the deadline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Manner {
    /// The payers pay as much of the price as they have. A refund passes over closed accounts.
    pub is_up_to: bool,
    /// The site decides without the others if it does not reach them.
    pub is_alone: bool,
}

impl Manner {
    /// A payment up to a price, and no more than that.
    pub const UP_TO: Self = Self { is_up_to: true, is_alone: false };

    /// Returns the same manner for a site that decides alone.
    pub(crate) fn alone(self) -> Self {
        Self { is_alone: true, ..self }
    }
}

/// The rights of a client that only the home can apply, because they depend on balances and states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Allowance {
    /// The largest sum that the client may pay at a time.
    pub most: Option<Amount>,
    /// The payers that the client may empty although they are frozen (L18).
    pub may_empty: BTreeSet<AccountId>,
    /// True if the client has the right to advances (A5).
    pub may_borrow: bool,
}

/// One payment, hold, charge, release or refund. It gets one answer, however many accounts it names.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Leg {
    /// The request out of the first payer, with the whole amount.
    pub payment: Described,
    /// Copies of `payment` out of each further payer, or to each further payer if it is a refund.
    pub others: Vec<Described>,
    /// The meaning of the amount.
    pub price: Price,
    /// The decision if money is missing.
    pub manner: Manner,
    /// The rights of the client.
    pub allowance: Allowance,
    /// True if the answer has the balance of the payers.
    pub tells_balance: bool,
    /// True if the answer has the balance of the payees, if they are paid at this site.
    pub tells_payee_balance: bool,
    /// True if the answer has the payers and the payees, also after a refusal.
    pub tells_accounts: bool,
    /// True if the leg pays 0, and only records its reference.
    pub is_record: bool,
    /// True if the leg is the retry of a void, which must have left nothing of its payment (Q3).
    pub is_void: bool,
    /// True if the client has listed all payers of the hold that the leg ends.
    pub lists_whole_hold: bool,
    /// The other payers of that hold (Q9).
    pub hold_end: HoldEnd,
    /// If the reference is the key of the request: a question about that key for each payer (K4).
    pub key_questions: Vec<Described>,
    /// Present if the payment sells its payee as a new card (Q5).
    pub sale: Option<Box<CardSale>>,
    /// Present once the Ledger has asked for the last debits of empty payers (A16).
    pub debit_search: Option<Box<DebitSearch>>,
    /// The time from which the budget of a till's request counts, if that has reached the node earlier (A10).
    pub arrived: Option<Deadline>,
    /// The leg with the replaced cards that have used its id or its reference. It is looked up, and never paid (C12).
    pub first_attempt: Option<Box<Self>>,
    /// The time of the search for such a leg (C18).
    pub searched: SearchStamp,
}

impl From<Described> for Leg {
    fn from(mut payment: Described) -> Self {
        // The order says which legs are a group.
        payment.details.together = 0;
        Self {
            payment,
            others: Vec::new(),
            price: Price::default(),
            manner: Manner::default(),
            allowance: Allowance::default(),
            tells_balance: false,
            tells_payee_balance: false,
            tells_accounts: false,
            is_record: false,
            is_void: false,
            lists_whole_hold: false,
            hold_end: HoldEnd::AsListed,
            key_questions: Vec::new(),
            sale: None,
            debit_search: None,
            arrived: None,
            first_attempt: None,
            searched: SearchStamp::NEVER_STALE,
        }
    }
}

impl Leg {
    /// Returns the leg of a transfer without details.
    pub(crate) fn plain(request: Request, until: Deadline) -> Self {
        Described { request, until, details: Details::default(), past: Past::default() }.into()
    }

    /// Returns the leg by which a retry is recognized.
    #[inline]
    pub(crate) fn as_first_sent(&self) -> &Self {
        self.first_attempt.as_deref().unwrap_or(self)
    }

    /// Returns the request for each account of the list, in its order.
    pub(crate) fn shares(&self) -> impl DoubleEndedIterator<Item = &Described> + Clone {
        std::iter::once(&self.payment).chain(&self.others)
    }

    /// Returns the request of each payer. All transfers of a refund have the same one.
    pub(crate) fn payers(&self) -> impl Iterator<Item = &Described> {
        self.shares().take(if self.is_split_refund() { 1 } else { usize::MAX })
    }

    pub(crate) fn shares_mut(&mut self) -> impl Iterator<Item = &mut Described> {
        std::iter::once(&mut self.payment).chain(&mut self.others)
    }

    /// Returns all requests that the index may have a past for.
    pub(crate) fn questions_mut(&mut self) -> impl Iterator<Item = &mut Described> {
        let unlisted = self.hold_end.unlisted_mut().iter_mut().map(|payer| &mut payer.share);
        std::iter::once(&mut self.payment).chain(&mut self.others).chain(&mut self.key_questions).chain(unlisted)
    }

    /// Returns true if the leg sells a card that existed before, unless the index shows that the order is paid.
    pub(crate) fn needs_card_history(&self) -> bool {
        self.sale.as_ref().is_some_and(|sale| sale.kind != SaleKind::First) && self.payment.past.used.is_none()
    }

    /// Returns true if the request has the amount of the leg's only entry.
    pub(crate) fn is_simple(&self) -> bool {
        self.others.is_empty() && !self.may_pay_less() && !self.is_record
    }

    /// Returns true if less than the amount of the request may be paid.
    pub(crate) fn may_pay_less(&self) -> bool {
        self.manner.is_up_to || !self.price.is_fixed()
    }

    /// Returns true if the leg is approved even if it pays 0 (L17).
    pub(crate) fn may_pay_nothing(&self) -> bool {
        self.is_record || self.least_paid() == LeastPaid::Nothing
    }

    pub(crate) fn least_paid(&self) -> LeastPaid {
        LeastPaid::of(self.price, self.manner, &self.payment.details)
    }

    /// Returns true for a payment or a hold that any of several payers may pay (L15). The end of a hold and a refund
    /// have no such choice.
    pub(crate) fn has_choice_of_payers(&self) -> bool {
        let details = &self.payment.details;
        !self.others.is_empty() && !details.ends_hold() && !details.is_refund()
    }

    /// Returns true for a refund to several payers (L16).
    pub(crate) fn is_split_refund(&self) -> bool {
        self.payment.details.is_refund() && !self.others.is_empty()
    }

    /// Returns the format level that the entries need, apart from their names.
    pub(crate) fn level(&self) -> u8 {
        let details = &self.payment.details;
        let of_details = match details.paid_to {
            // Without the level for this mark, the refusal names the shop that can refund (C7).
            Some(_) => Details { paid_to: None, ..details.clone() }.level(),
            None if details.is_empty() => LEVEL_FIRST,
            None => details.level(),
        };
        match self.may_pay_nothing() {
            true => LEVEL_WITH_PAYMENTS_OF_NOTHING.max(of_details),
            false if self.others.is_empty() => of_details,
            false => LEVEL_WITH_UNIT.max(of_details),
        }
    }
}
