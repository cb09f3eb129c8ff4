//! Decides whether a payer qualifies for its overdraft (A16). Changes nothing.
//!
//! A setting matches names, but only a paying customer should borrow. For example, two cards are empty. One has spent
//! its last cent, and the other was imported as stolen. Only their last debits tell them apart.
//!
//! A *bill* lists the accounts that may pay an order, and a *lineage* is a card with the cards that it has replaced.

use super::Floats;
use super::overdraft::debts_of_lineage;
use crate::ledger::last_debit::{LastDebit, SearchedCard};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::paying::bill::Bill;
use crate::ledger::node::home::successors::CardLineage;
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{Action, Details, Leg, Obstacle, Operation};
use crate::types::{AccountId, Amount};

/// The right of a payer to use its overdraft for an order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Qualified,
    /// The payer is empty, and the index has not been asked for its last debit.
    Unsearched,
    Barred(Obstacle),
}

impl Floats {
    /// Returns the standing of the payer at this position of a bill.
    pub(super) fn standing(&self, local: &LocalBank, bill: &Bill<'_>, position: usize) -> Standing {
        if !self.is_purchase(local, bill.leg.payment.request.to) {
            return Standing::Barred(Obstacle::NotAPurchase);
        }

        let payer = bill.shares[position].request.from;
        let mut standing = self.own_standing(local, bill.leg, payer);

        // A customer who pays from her plan may never have bought a pack, or her last one may have expired.
        if local.has_packs(payer) {
            for earlier in &bill.shares[..position] {
                standing = match (standing, self.own_standing(local, bill.leg, earlier.request.from)) {
                    (Standing::Qualified, _) | (_, Standing::Barred(Obstacle::EmptyAccount)) => standing,
                    (Standing::Unsearched, Standing::Barred(_)) => standing,
                    (_, better) => better,
                };
            }
        }
        standing
    }

    fn own_standing(&self, local: &LocalBank, leg: &Leg, payer: AccountId) -> Standing {
        let Some(card) = empty_card(local, payer) else { return Standing::Qualified };
        let settled = || leg.debit_search.as_ref()?.last_debit_of(&card.lineage);

        // The log will be settled after all that the index has.
        match last_debit_in_log(local, &card.lineage).or_else(settled) {
            None => Standing::Unsearched,
            Some(LastDebit::Unknown) => Standing::Barred(Obstacle::HistoryUnknown),
            Some(LastDebit::PaidTo(payee)) if self.is_purchase(local, payee) => Standing::Qualified,
            Some(LastDebit::PaidTo(_) | LastDebit::NoPayment) => Standing::Barred(Obstacle::EmptyAccount),
        }
    }
}

/// Returns the card of a payer, if its lineage has no money, whether free or held, and no debts.
pub(in crate::ledger::node::home) fn empty_card(local: &LocalBank, payer: AccountId) -> Option<SearchedCard> {
    let card = local.bank.whole_of(payer);
    let is_empty = local.spendable(payer).unwrap_or_default() == Amount::ZERO
        && debts_of_lineage(local, card) == Amount::ZERO
        && local.total_with_credits(card) == Amount::ZERO;

    let lineage = || CardLineage::of(local, card).cards().collect();
    is_empty.then(|| SearchedCard { lineage: lineage(), last_debit: LastDebit::Unknown })
}

fn last_debit_in_log(local: &LocalBank, lineage: &[AccountId]) -> Option<LastDebit> {
    let as_debit = |operation: &Operation, details: Option<&Details>| match operation.action {
        Action::Transfer { from, to, amount } if lineage.contains(&from.whole()) => {
            LastDebit::of(lineage, to, amount, details)
        }
        _ => None,
    };

    let of_each_card = lineage.iter().filter_map(|card| local.find_newest_with(&LogKey::Account(*card), as_debit));
    of_each_card.max_by_key(|(seq, _)| *seq).map(|(_, debit)| debit)
}
