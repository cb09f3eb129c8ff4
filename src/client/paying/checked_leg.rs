//! A leg that has passed its check. It has an id, and names the *parts* that pay: the money of an account at one site.

use std::sync::Arc;

use super::leg::LegKind;
use super::steps::ChargedHold;
use crate::client::short::Planned;
use crate::ledger::card_sale::SaleKind;
use crate::ledger::payment_entries::{LeastPaid, pays};
use crate::ledger::same_request::{LegTerms, RequestTerms};
use crate::ledger::{Action, Details, Manner, PaymentPart, Price};
use crate::types::{AccountId, Amount, TransferId};
use crate::wire::client::{CallLeg, Transfer};
use crate::wire::shortcut::KeyQuestions;

/// How far the caller has fixed the site that decides a leg.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiteChoice {
    /// The caller has named no site.
    Open,
    /// The caller has named a site, but another one that has the id or the hold may decide.
    Named,
    /// The leg goes to the site of its payer, whichever site has its id or its hold.
    Pinned,
}

/// The payee of a top-up, whose balance the receipt reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopUp {
    ExistingAccount,
    /// The payee is opened before the leg is sent.
    NewAccount,
    /// The payee is open, and is paid only if nobody owns it.
    Sale(SaleKind),
}

/// A leg that can be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckedLeg {
    pub(crate) kind: LegKind,
    /// Retries use the same id, so the leg is executed at most once.
    pub(crate) id: TransferId,
    /// The part of the first payer, or the one that pays a refund.
    pub(crate) from: AccountId,
    /// The payee, or the first account that a refund goes to.
    pub(crate) to: AccountId,
    pub(crate) amount: Amount,
    pub(crate) details: Details,
    /// The further payers. A refund goes to them.
    pub(crate) others: Vec<AccountId>,
    pub(crate) price: Price,
    pub(crate) manner: Manner,
    pub(crate) site_choice: SiteChoice,
    pub(crate) top_up: Option<TopUp>,
    /// False if the leg has all payers of any hold that it ends or replaces.
    pub(crate) may_omit_payers: bool,
    /// True if the caller has chosen the id, which the client then never replaces.
    pub(crate) is_id_given: bool,
    pub(crate) planned: Option<Box<Planned>>,
    pub(crate) charged_hold: Option<Box<ChargedHold>>,
    /// The questions about the key of a payment, if nobody has asked them yet. Its calls carry them (K6).
    pub(crate) key_questions: Option<Arc<KeyQuestions>>,
}

impl CheckedLeg {
    /// Returns a leg with one payer, a fixed price and no options.
    pub(crate) fn new(Transfer(id, from, to, amount): Transfer, details: Details) -> Self {
        Self {
            kind: if details.begins_hold() { LegKind::Hold } else { LegKind::Transfer },
            id,
            from,
            to,
            amount,
            details: details.for_amount(amount),
            others: Vec::new(),
            price: Price::default(),
            manner: Manner::default(),
            site_choice: SiteChoice::Open,
            top_up: None,
            may_omit_payers: false,
            is_id_given: false,
            planned: None,
            charged_hold: None,
            key_questions: None,
        }
    }

    /// Returns the same leg under another id.
    pub(crate) fn with_id(&self, id: TransferId) -> Self {
        Self { id, ..self.clone() }
    }

    /// Returns the same leg, whose reference also counts if it is a hold or a release.
    pub(crate) fn with_reference_kind(mut self) -> Self {
        let kind = super::leg::reference_kind(self.details.begins_hold(), &self.details, self.amount);
        self.details = self.details.naming(kind);
        self
    }

    /// Returns the same leg at the site of `part`, which is a part of one of its payers.
    pub(crate) fn at_site_of(&self, part: AccountId) -> Self {
        let moved = |payer: AccountId| match payer.whole() {
            account if account == part.whole() => part,
            account => account.at(part.home()).unwrap_or(payer),
        };
        let mut leg = self.clone();
        if !self.is_refund() {
            for payer in &mut leg.others {
                *payer = moved(*payer);
            }
        }
        leg.from = moved(leg.from);
        leg
    }

    /// Returns the hold that the leg charges or releases, if that may have further payers (Q9).
    pub(in crate::client) fn partly_listed_hold(&self) -> Option<TransferId> {
        if self.may_omit_payers && !self.is_refund() { self.details.from_hold } else { None }
    }

    /// Returns the same leg with those of these payers that its site has added to it (Q9), or `None` if there are none.
    pub(in crate::client) fn with_added_payers(&self, payers: impl IntoIterator<Item = AccountId>) -> Option<Self> {
        self.partly_listed_hold()?;
        let is_added = |payer: &AccountId| self.payers().all(|listed| listed.whole() != payer.whole());
        let added: Vec<_> = payers.into_iter().filter(is_added).collect();
        (!added.is_empty()).then(|| Self { others: [&self.others[..], &added[..]].concat(), ..self.clone() })
    }

    pub(in crate::client) fn opens_payee(&self) -> bool {
        self.top_up == Some(TopUp::NewAccount)
    }

    pub(in crate::client) fn sale(&self) -> Option<SaleKind> {
        if let Some(TopUp::Sale(kind)) = self.top_up { Some(kind) } else { None }
    }

    pub(crate) fn is_refund(&self) -> bool {
        self.details.is_refund()
    }

    /// Returns true if one account is to pay a fixed price, or some of it.
    pub(crate) fn is_simple(&self) -> bool {
        self.others.is_empty() && self.price.is_fixed()
    }

    /// Returns true if the request has the amount of its only entry, and waits for money until its deadline.
    pub(crate) fn is_ordinary(&self) -> bool {
        self.is_simple() && self.manner == Manner::default() && self.kind != LegKind::Record
    }

    /// Returns true if less than the amount of the request may be paid.
    pub(crate) fn may_pay_less(&self) -> bool {
        self.manner.is_up_to || !self.price.is_fixed()
    }

    /// Returns the transfer for each account of the list, with the whole amount.
    pub(crate) fn transfers(&self) -> impl Iterator<Item = Transfer> {
        let Self { id, from, to, amount, .. } = *self;
        let others = self.others.iter().map(move |other| if self.is_refund() { (from, *other) } else { (*other, to) });
        std::iter::once((from, to)).chain(others).map(move |(from, to)| Transfer(id, from, to, amount))
    }

    /// Returns true if these entries have the accounts of this leg, and a sum for which it is approved.
    pub(crate) fn is_paid_by(&self, entries: &[PaymentPart]) -> bool {
        let named: Vec<_> = self.transfers().map(|Transfer(_, from, to, _)| (from, to)).collect();
        pays(entries, named, self.amount, LeastPaid::of(self.price, self.manner, &self.details))
    }

    pub(super) fn terms(&self) -> RequestTerms<'_> {
        let Self { amount, ref details, .. } = *self;
        let accounts = self.transfers().map(|Transfer(_, from, to, _)| (from, to)).collect();
        RequestTerms::Leg(LegTerms {
            accounts,
            amount,
            least: LeastPaid::of(self.price, self.manner, details),
            details,
        })
    }

    /// Returns each account that pays, once.
    pub(crate) fn payers(&self) -> impl Iterator<Item = AccountId> {
        let other_payers: &[AccountId] = if self.is_refund() { &[] } else { &self.others };
        std::iter::once(self.from).chain(other_payers.iter().copied())
    }

    /// Returns true if the leg has a reference and names a site, which need not be the one that makes it (S10).
    pub(crate) fn is_order_at_site(&self) -> bool {
        self.details.is_invoice() && !self.manner.is_alone && self.payers().any(|payer| payer.is_remote_part())
    }

    /// Returns the request of the first payer. It names no site if any site may decide it.
    pub(crate) fn action(&self) -> Action {
        let Self { from, to, amount, ref details, .. } = *self;
        let from = if self.is_order_at_site() { from.whole() } else { from };
        if details.is_hold(amount) { Action::Hold { from, to, amount } } else { Action::Transfer { from, to, amount } }
    }

    /// Returns the leg as a call has it.
    pub(in crate::client) fn for_call(&self) -> CallLeg {
        let Self { price, manner, .. } = self;
        let transfers = self.transfers().collect();
        let details = self.details.clone();
        CallLeg {
            transfers,
            details,
            price: *price,
            up_to: manner.is_up_to,
            alone: manner.is_alone,
            record: self.kind == LegKind::Record,
            payee_balance: self.top_up.is_some(),
            accounts: false,
            whole_hold: self.details.ends_hold() && !self.may_omit_payers,
            void: self.repeats_as_void(),
            sale: None,
        }
    }
}
