//! Gathers the facts by which the Ledger judges the sale of a card that already exists (Q5).

use super::preparing::AwaitedSettlement;
use crate::actors::index::Statements;
use crate::ledger::Leg;
use crate::ledger::card_sale::{CARD_ENTRIES_MAX, CardHistory, SaleKind};
use crate::service::Service;
use crate::store::index::{Question, Statement};
use crate::types::{AccountId, Amount, Height};
use crate::wire::client::{Failure, StatementQuery};

/// Time limit for reading the history of a successor.
const SUCCESSOR_HISTORY_WITHIN: std::time::Duration = std::time::Duration::from_millis(500);

impl Service {
    /// Adds the settled history of its card to each sale that needs one.
    pub(super) async fn read_card_histories(&self, index: &Statements, legs: &mut [Leg]) -> Result<(), Failure> {
        for leg in legs.iter_mut().filter(|leg| leg.needs_card_history()) {
            let settled = Box::pin(self.card_history(index, leg.payment.request.to.whole())).await?;
            if let Some(sale) = &mut leg.sale {
                sale.settled = settled;
            }
        }
        Ok(())
    }

    /// Returns true if the index shows that a card has been in use. A lost card must be stopped even if the index fails
    /// or is behind, so only the card's state counts then (C9).
    pub(super) async fn has_payments(&self, index: &Statements, card: AccountId) -> bool {
        let history = tokio::time::timeout(SUCCESSOR_HISTORY_WITHIN, self.card_history(index, card)).await;
        index.is_ok() && matches!(history, Ok(Ok(history)) if history.is_none_or(|(_, history)| !history.is_unsold()))
    }

    /// Returns `None` if this node has no index, or if the history is too long.
    async fn card_history(
        &self,
        index: &Statements,
        card: AccountId,
    ) -> Result<Option<(Height, CardHistory)>, Failure> {
        let view = self.account(card).await?;
        if view.settled.is_none() {
            return Ok(Some((view.height, CardHistory::default())));
        }
        if index.is_err() {
            return Ok(None);
        }

        let query = StatementQuery { count: CARD_ENTRIES_MAX, is_whole: true, ..StatementQuery::new(card) };
        let question = |reply_to| Question::Statement(Statement { query, reply_to });
        let page = self.ask_for_order(index, question, Some(view.height)).await?;
        Ok(page.next.is_none().then(|| (page.height, page.entries.iter().rev().collect())))
    }

    /// Returns the settlement to wait for, if the log of another site may have entries of a card that seems unsold.
    pub(super) async fn settlement_for_resales(&self, legs: &[Leg]) -> Result<Option<AwaitedSettlement>, Failure> {
        let is_resale = |leg: &&Leg| leg.sale.as_ref().is_some_and(|sale| sale.kind == SaleKind::Resale);
        for leg in legs.iter().filter(is_resale).filter(|leg| leg.needs_card_history()) {
            let card = self.account(leg.payment.request.to).await?;
            if card.settled.is_some() && card.spendable == Some(Amount::ZERO) {
                return self.short_settlement().await;
            }
        }
        Ok(None)
    }
}
