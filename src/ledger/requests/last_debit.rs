//! The last debit of an empty card, which decides whether the card may use its overdraft (A16).
//!
//! Only the index has the settled debits. So the Ledger adds a [`DebitSearch`] to the order, and the service completes
//! it. A *lineage* is a card, followed by the cards that it has replaced.

use std::collections::BTreeSet;

use crate::ledger::Details;
use crate::ledger::kind::TransferKind;
use crate::types::{AccountId, Amount, NodeId};

/// The last time that money has left a lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LastDebit {
    /// A payment or a charge to this payee.
    PaidTo(AccountId),
    /// A refund, a sweep or a refill of another account, or else no debit at all.
    NoPayment,
    /// The index could not tell.
    Unknown,
}

impl LastDebit {
    /// Returns the meaning of a transfer out of a lineage, or `None` if the transfer does not count as a debit.
    pub(crate) fn of(
        lineage: &[AccountId],
        payee: AccountId,
        amount: Amount,
        details: Option<&Details>,
    ) -> Option<Self> {
        // Moves, forwarded money and payments for a lost card's debts all stay with the customer.
        if amount == Amount::ZERO || lineage.contains(&payee.whole()) {
            return None;
        }

        match TransferKind::of(details) {
            TransferKind::Repayment => None,
            // The index does not keep the mark of a replacement.
            TransferKind::Payment | TransferKind::Replacement => Some(Self::PaidTo(payee)),
            _ => Some(Self::NoPayment),
        }
    }
}

/// An empty payer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SearchedCard {
    pub(crate) lineage: Vec<AccountId>,
    /// The last debit in the chain, once the service has searched for it.
    pub(crate) last_debit: LastDebit,
}

/// The search for the last debits of an order's empty payers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DebitSearch {
    pub(crate) cards: Vec<SearchedCard>,
    pub(crate) ended_wait: EndedWait,
}

impl DebitSearch {
    /// Returns the last settled debit of a lineage, unless the search has left it out.
    pub(crate) fn last_debit_of(&self, lineage: &[AccountId]) -> Option<LastDebit> {
        self.cards.iter().find(|card| card.lineage == lineage).map(|card| card.last_debit)
    }
}

/// The result of the wait for funds that precedes a search. With it, the customer does not wait a second time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EndedWait {
    /// The order's arrival number, if it was pending.
    pub(crate) number: Option<u64>,
    /// The sites that a collection has missed, if one has ended the wait.
    pub(crate) not_heard: Option<BTreeSet<NodeId>>,
    pub(crate) is_out_of_time: bool,
}
