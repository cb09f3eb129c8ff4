//! Adds the request to its outcome, and reads it back.
//!
//! A *leg* is one payment, hold, charge, release or refund, which may name a list of payers. A *remote part* is the
//! money of an account at another site than its home.

use super::OutcomeJson;
use crate::ledger::{Action, Details, Found};
use crate::output::json::Digits;
use crate::output::json::fields::{ActionFields, DetailsJson};
use crate::output::json::parties::PartiesJson;
use crate::types::{AccountId, Amount, UnitTable};

impl OutcomeJson {
    /// Adds the accounts and the amount of a payment.
    pub(crate) fn moving(mut self, from: AccountId, to: AccountId, amount: Amount, units: &UnitTable) -> Self {
        self.terms.set_unit_of(from, units);
        let amount_text = Some(Digits(amount));
        Self { to: Some(to), amount: Some(amount), amount_text, ..self }.paid_by(Some(from))
    }

    /// Adds the content of the request.
    pub(crate) fn asked(mut self, action: &Action, details: Option<&Details>, units: &UnitTable) -> Self {
        self.add_request((action, details), None, units);
        self
    }

    /// Adds the content of the request. `payer` is the part that has decided, if that is another one than requested.
    pub(crate) fn add_request(
        &mut self,
        (action, details): (&Action, Option<&Details>),
        payer: Option<AccountId>,
        units: &UnitTable,
    ) {
        let ActionFields { from, to, amount, open, .. } = action.into();
        self.terms.add_request(action, details, units);
        self.terms.set_held(self.amount);
        self.from = payer.or(from);
        self.to = to;
        self.open = open;
        self.amount = self.amount.or(amount);
        self.parties.set(self.from, to);
        self.amount_text = self.amount.map(Digits);
    }

    /// Like [`Self::add_request`].
    pub(crate) fn answering(
        mut self,
        request: (&Action, Option<&Details>),
        payer: Option<AccountId>,
        units: &UnitTable,
    ) -> Self {
        self.add_request(request, payer, units);
        self
    }

    /// Replaces the payer, and names the accounts and sites of remote parts.
    pub(crate) fn paid_by(self, from: Option<AccountId>) -> Self {
        Self { from, parties: PartiesJson::new(from, self.to), ..self }
    }

    /// Removes the facts of a request that do not describe its whole leg: the first account of a list, and an
    /// amount that is no price.
    pub(crate) fn keep_to_leg(&mut self, leg: &crate::client::CheckedLeg) {
        if !leg.others.is_empty() {
            let listed_side = if leg.is_refund() { &mut self.to } else { &mut self.from };
            *listed_side = None;
            self.parties.set(self.from, self.to);
        }
        if !leg.price.is_fixed() && !self.is_chosen {
            self.amount = None;
            self.amount_text = None;
        }
    }

    /// Like [`Self::keep_to_leg`].
    pub(crate) fn of_leg(mut self, leg: &crate::client::CheckedLeg) -> Self {
        self.keep_to_leg(leg);
        self
    }

    /// Adds the content of the request that used the id, and the refunds since.
    pub(crate) fn described_by(mut self, found: &Found, units: &UnitTable) -> Self {
        match found.action() {
            action if found.was_never_seen() => self = self.paid_by(Some(action.account())),
            action => self = self.asked(&action, found.details.as_ref(), units),
        }
        Self { time_ms: found.time_ms, details: DetailsJson::of(found.details.as_ref()), ..self }
            .refunded(found.refunded)
    }

    /// Returns the content of the request. `None` if it is unknown because the id was cancelled before it was used.
    pub(crate) fn action(&self) -> Option<Action> {
        let Self { from, to, amount, open, .. } = self;
        let terms = self.terms.action_fields();
        // The approval of a hold has an amount, too.
        let amount = if terms.hold.is_some() { None } else { *amount };
        ActionFields { from: *from, to: *to, amount, open: *open, ..terms }.action()
    }

    /// Returns the details of the request.
    pub(crate) fn details(&self) -> Details {
        self.details.with(&self.terms)
    }

    /// Returns true if this is the outcome of one request, and not a summary of several.
    pub(crate) fn is_of_one(&self) -> bool {
        self.from.is_some() || self.open.is_some() || self.terms.action_fields().set.is_some()
    }
}
