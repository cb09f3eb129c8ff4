//! Reads the last debits of empty cards from the index, for an order that asks for an overdraft (A16).
//!
//! A *lineage* is a card, followed by the cards that it has replaced.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::actors::index::Statements;
use crate::ledger::Leg;
use crate::ledger::last_debit::LastDebit;
use crate::service::Service;
use crate::store::index::{Question, Statement};
use crate::types::{AccountId, Height};
use crate::wire::client::{STATEMENT_PAGE_MAX, StatementEntry, StatementQuery};

/// Time limit for the searches of one order, whose customer waits.
const SEARCH_WITHIN: Duration = Duration::from_secs(1);

/// The numbers of newest entries that are read in turn. Each released hold adds a loan and its repayment, so the last
/// debit can lie far back.
const PAGE_SIZES: [u64; 2] = [16, STATEMENT_PAGE_MAX as u64];

/// The last debit of one card, with its place in the history.
struct DatedDebit {
    height: Height,
    time_ms: Option<u64>,
    debit: LastDebit,
}

impl Service {
    /// Completes the searches that the Ledger has added to these legs. A debit that cannot be read stays unknown.
    pub(super) async fn read_last_debits(&self, index: &Statements, legs: &mut [Leg]) {
        let deadline = Instant::now() + SEARCH_WITHIN;
        let searches = legs.iter_mut().filter_map(|leg| leg.debit_search.as_mut());
        for card in searches.flat_map(|search| &mut search.cards) {
            if let Ok(Some(debit)) = timeout_at(deadline, self.last_debit_of_lineage(index, &card.lineage)).await {
                card.last_debit = debit;
            }
        }
    }

    /// Returns `None` if the index cannot tell.
    async fn last_debit_of_lineage(&self, index: &Statements, lineage: &[AccountId]) -> Option<LastDebit> {
        let mut debits = Vec::new();
        for card in lineage {
            debits.push(self.last_debit_of_card(index, *card, lineage).await?);
        }
        debits.into_iter().max_by_key(|dated| (dated.height, dated.time_ms)).map(|dated| dated.debit)
    }

    /// Returns `None` if the index cannot tell.
    async fn last_debit_of_card(
        &self,
        index: &Statements,
        card: AccountId,
        lineage: &[AccountId],
    ) -> Option<DatedDebit> {
        let never = DatedDebit { height: Height(0), time_ms: None, debit: LastDebit::NoPayment };
        let view = self.account(card).await.ok()?;
        if view.settled.is_none() {
            return Some(never);
        }

        let as_debit = |entry: &StatementEntry| {
            let debit = LastDebit::of(lineage, entry.other?, entry.debit, entry.details.as_ref())?;
            Some(DatedDebit { height: entry.height, time_ms: entry.time_ms, debit })
        };

        for count in PAGE_SIZES {
            let query = StatementQuery { count, ..StatementQuery::whole(card) };
            let question = |reply_to| Question::Statement(Statement { query, reply_to });
            let page = self.ask_for_order(index, question, Some(view.height)).await.ok()?;

            let newest = page.entries.iter().find_map(as_debit);
            if newest.is_some() || page.next.is_none() {
                return Some(newest.unwrap_or(never));
            }
        }
        None
    }
}
