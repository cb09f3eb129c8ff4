//! Refuses the sale of a gift card that already has an owner, or may have one (Q5). Changes nothing.
//!
//! An empty balance does not show that a card is unsold. A card is sold for 500, voided, and sold again for 50, which
//! its owner spends. The card is then as empty as after the void, but a further sale would give her account to a
//! stranger. Only the card's history tells the two cases apart.
//!
//! The card's history is judged once, when the order is admitted. Its balance is judged at each attempt, in the same
//! step as the payment, so that only one of two concurrent sales is approved.

use std::collections::BTreeSet;

use super::attempt::Attempt;
use super::rules::Judge;
use crate::ledger::card_sale::{CardHistory, CardSale, SaleKind};
use crate::ledger::node::home::{Home, LocalBank};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::log_search::LogKey;
use crate::ledger::{Action, Answer, Leg, Obstacle, Split};
use crate::types::{AccountId, Amount, Height, NodeId};

impl Judge<'_> {
    /// Refuses an order that sells a card which has funds, or that sells the same card twice.
    #[inline]
    pub(super) fn check_cards_are_empty(&self, legs: &[Leg]) -> Result<(), Attempt> {
        for (position, leg) in legs.iter().enumerate().filter(|(_, leg)| leg.sale.is_some()) {
            let card = card_of(leg);
            let is_sold_twice = legs[..position].iter().any(|other| other.sale.is_some() && card_of(other) == card);
            if is_sold_twice || self.local.whole_balance(card).total > Amount::ZERO {
                return Err(refusal(self.local, position, card, Split::default()));
            }
        }
        Ok(())
    }
}

impl Home {
    /// Judges the history of each card that an order sells, unless this attempt has just opened the card.
    #[inline]
    pub(super) fn admit_card_sales(&self, legs: &[Leg]) -> Result<(), Attempt> {
        self.judge().check_cards_are_empty(legs)?;
        for (position, leg) in legs.iter().enumerate() {
            if let Some(sale) = leg.sale.as_deref().filter(|sale| sale.kind != SaleKind::First) {
                self.admit_existing_card(position, card_of(leg), sale)?;
            }
        }
        Ok(())
    }

    /// Checks that an existing card is still unsold, or that its sale was voided and it can be sold again.
    fn admit_existing_card(&self, position: usize, card: AccountId, sale: &CardSale) -> Result<(), Attempt> {
        let refuse = |facts| Err(refusal(&self.local, position, card, facts));
        let is_in_chain = self.local.bank.balance(card).is_some();
        let settled = match sale.settled {
            _ if !is_in_chain => CardHistory::default(),
            Some((height, history)) if self.is_history_current(card, height) => history,
            // Entries have left the log since the index was read. The client's retry reads the index again.
            Some(_) => return Err(Attempt::NotNow(Answer::NotReady)),
            None => return refuse(Split::default()),
        };

        let history = with_unsettled_entries(&self.local, card, settled);
        if sale.kind == SaleKind::Retry {
            return if history.is_unsold() { Ok(()) } else { refuse(Split::default()) };
        }
        if !history.can_be_resold() || !self.is_idle(card) {
            return refuse(Split::default());
        }

        // Any site that knows the card may have topped it up, or have lent money against the voided sale.
        let not_heard = sale.not_heard.clone().unwrap_or_else(|| self.other_sites());
        if is_in_chain && !not_heard.is_empty() {
            return refuse(Split { obstacle: Some(Obstacle::MayBeInUse), not_heard, ..Split::default() });
        }
        Ok(())
    }

    /// Returns true if the history that the index had at `height` is still complete, because no later block has an
    /// entry of the card. Credits need no check: the card is empty, so a debit must have followed any credit.
    fn is_history_current(&self, card: AccountId, height: Height) -> bool {
        let watermark = self.local.bank.watermark(self.local.me);
        let last = self.memory.last_approval(card).map_or(watermark, |seq| seq.min(watermark));
        self.settled_at.height_of(last).unwrap_or(self.local.bank.height()) <= height
    }

    /// Returns true for an open account of this home that has no refill, hold or pending credit.
    ///
    /// The card may have parts at other sites, because a shop that stops moves its customers' money to a voter (V8).
    /// The card's history includes those parts, and the sale's collection brings their unsettled entries.
    fn is_idle(&self, card: AccountId) -> bool {
        self.local.is_home_of(card)
            && self.local.state_of(card).is_open()
            && self.local.refill_of(card).is_none()
            && self.holds_about(card).is_empty()
            && self.pending.numbers_with(|share| share.request.to.whole() == card).is_empty()
    }

    fn other_sites(&self) -> BTreeSet<NodeId> {
        self.local.bank.nodes().filter(|site| *site != self.local.me).collect()
    }
}

fn card_of(leg: &Leg) -> AccountId {
    leg.payment.request.to.whole()
}

fn with_unsettled_entries(local: &LocalBank, card: AccountId, mut history: CardHistory) -> CardHistory {
    for (operation, details) in local.entries_with(&LogKey::Account(card)) {
        match operation.action {
            Action::Open { account } if account == card => history.add_opening(operation.id),
            Action::Transfer { from, to, amount } if amount > Amount::ZERO && from.whole() != to.whole() => {
                if from.whole() == card {
                    history.add_debit(amount, details);
                } else if to.whole() == card {
                    history.add_credit(operation.id, from, amount, details);
                }
            }
            _ => {}
        }
    }
    history
}

fn refusal(local: &LocalBank, leg: usize, card: AccountId, facts: Split) -> Attempt {
    let grounds = local.grounds(card, Refusal::AccountExists { account: card });
    Attempt::Refused { leg, grounds, facts: facts.into() }
}
