//! A [`Refusal`] together with the state on which a home has decided it.

pub(in crate::ledger) mod codec;

use std::collections::BTreeSet;

use super::refusal::Refusal;
use crate::ledger::entries::entry::Action;
use crate::types::{AccountId, Amount, Height, NodeId};

/// A [`Refusal`], with the height of the chain and the payer's spendable amount at the time of the decision.
// The box keeps the answers and the results of approved payments small.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Grounds(Box<Fields>);

/// Fields that do not apply to the refusal are empty, so that grounds are equal to their stored form.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Fields {
    refusal: Refusal,
    height: Option<Height>,
    /// The payer's spendable amount, if the refusal has no such field.
    spendable: Amount,
    /// The other nodes of the bank. Only the codec reads them.
    other_nodes: BTreeSet<NodeId>,
}

impl Grounds {
    /// Returns the grounds of a refusal at this height of the chain.
    pub fn new(refusal: Refusal, height: Height) -> Self {
        let height = (!refusal.is_malformed()).then_some(height);
        Self(Fields { refusal, height, spendable: Amount::ZERO, other_nodes: BTreeSet::new() }.into())
    }

    /// Adds the payer's spendable amount and the other nodes of the bank, unless the refusal has its own data instead.
    #[must_use]
    pub fn with_funds(mut self, spendable: Amount, other_nodes: impl IntoIterator<Item = NodeId>) -> Self {
        match self.0.refusal {
            Refusal::InsufficientFunds { .. } | Refusal::CutOff { .. } => {}
            Refusal::RefundElsewhere { .. } => self.0.spendable = spendable,
            _ if self.spendable().is_some() => {
                self.0.spendable = spendable;
                self.0.other_nodes = other_nodes.into_iter().collect();
            }
            _ => {}
        }
        self
    }

    /// Returns why the request was refused.
    pub fn refusal(&self) -> &Refusal {
        &self.0.refusal
    }

    /// Returns the height of the chain at the decision, if the refusal depends on the chain.
    pub fn height(&self) -> Option<Height> {
        self.0.height
    }

    /// Returns what the payer could spend at the decision, unless the refusal is about the form or a named account.
    pub fn spendable(&self) -> Option<Amount> {
        match self.0.refusal {
            Refusal::InsufficientFunds { spendable, .. } | Refusal::CutOff { spendable, .. } => Some(spendable),
            _ if self.0.height.is_none() || self.0.refusal.account().is_some() => None,
            _ => Some(self.0.spendable),
        }
    }

    /// Replaces the spendable amount of a timeout.
    pub(in crate::ledger) fn set_spendable_of_timeout(&mut self, spendable: Amount) {
        if self.0.refusal == Refusal::TooLate {
            self.0.spendable = spendable;
        }
    }

    /// Completes a [`Refusal::RefundTooLarge`]. A home calculates the amount for each answer, and does not store it.
    pub(crate) fn set_refund_left(&mut self, amount: Option<Amount>) {
        if let Refusal::RefundTooLarge { left } = &mut self.0.refusal {
            *left = amount;
        }
    }

    /// Removes the successor from a [`Refusal::Replaced`], unless the client `may_read` that account (C15).
    pub(crate) fn hide_successor(&mut self, may_read: impl FnOnce(AccountId) -> bool) {
        if let Refusal::Replaced { successor } = self.0.refusal
            && !may_read(successor)
        {
            self.0.refusal = Refusal::Other { code: self.0.refusal.code().into() };
        }
    }

    /// Marks the refusal of a change whose payee is its own account. Otherwise, its record would read as an opening.
    pub(in crate::ledger) fn without_payee(self) -> Self {
        let mut grounds = self.without_balance();
        grounds.0.height = None;
        grounds
    }

    /// Removes the payer's balance, because the payee can pay out of a hold, too.
    pub(in crate::ledger) fn without_balance(mut self) -> Self {
        if let Refusal::InsufficientFunds { spendable, not_heard } | Refusal::CutOff { spendable, not_heard, .. } =
            &mut self.0.refusal
        {
            *spendable = Amount::ZERO;
            not_heard.clear();
        }
        self.0.spendable = Amount::ZERO;
        self.0.other_nodes.clear();
        self
    }

    /// Returns true if every request with this id is refused, whatever its content.
    pub(in crate::ledger) fn fits_any_content(&self) -> bool {
        self.0.refusal == Refusal::Cancelled
    }

    /// Reads the refused action from its [`Action::triplet`].
    ///
    /// A payment from an account to itself has the parts of a state change, or of an opening. Its refusal tells them
    /// apart.
    pub(in crate::ledger) fn action(&self, from: AccountId, to: AccountId, amount: Amount, is_hold: bool) -> Action {
        let is_payment = match self.0.refusal {
            Refusal::Together | Refusal::TooLate => true,
            Refusal::NotHome { .. } => false,
            // Malformed payments have no height, and neither have grounds without a payee.
            _ => self.0.height.is_none(),
        };

        match (is_hold, is_payment) {
            (true, _) => Action::Hold { from, to, amount },
            (false, true) => Action::Transfer { from, to, amount },
            (false, false) => Action::of_triplet(from, to, amount),
        }
    }
}
