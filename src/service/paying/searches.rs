//! Searches again for the orders whose first search the Ledger cannot rely on (C18).
//!
//! Such an order is pending in the Ledger, and may have several clients or none, so no connection takes part.

use futures_util::StreamExt as _;
use futures_util::stream::poll_fn;
use tokio::sync::mpsc::unbounded_channel;

use super::hold_payers::hold_to_complete;
use crate::actors::index::Statements;
use crate::actors::ledger::{SearchRequest, SearchResult, UseSearcher};
use crate::ledger::Leg;
use crate::service::Service;

/// Maximum number of searches that run at the same time.
const SEARCHES_MAX: usize = 64;

impl Service {
    /// Answers the Ledger's requests for searches until it stops. The results keep the order of the requests, so that the
    /// payments of one card do not overtake each other.
    pub(crate) fn start_searcher(&self, index: Statements) {
        let (sender, mut requests) = unbounded_channel();
        self.ports.use_searcher.do_send(UseSearcher(sender));

        let service = self.clone();
        tokio::task::spawn_local(async move {
            let search = async |SearchRequest { number, legs, reply_to }: SearchRequest| {
                (reply_to, SearchResult { number, legs: service.search_again(&index, legs).await })
            };
            let mut results = poll_fn(|task| requests.poll_recv(task)).map(search).buffered(SEARCHES_MAX);
            while let Some((reply_to, result)) = results.next().await {
                reply_to.do_send(result);
            }
        });
    }

    /// Returns the legs of an order with all that their lineages have paid. After `None`, the client library sends the
    /// order again, and its preparation then reports any failure.
    async fn search_again(&self, index: &Statements, mut legs: Vec<Leg>) -> Option<Vec<Leg>> {
        // The stamp precedes the searches, so that a change during them makes the order stale again.
        let searched = self.ports.facts().search_stamp();
        for leg in &mut legs {
            leg.searched = searched;
        }

        if self.has_successor_in(&legs) {
            let listed = listed_holders(&legs);
            let together = legs.len() > 1;
            self.add_earlier_holders(&mut legs, together).await.ok()?;

            // A lost card's hold may have further payers, and only a connection knows its client's permissions for them.
            if listed_holders(&legs) != listed {
                return None;
            }
            self.look_up(index, &mut legs).await.ok()?;
        }

        self.read_last_debits(index, &mut legs).await;
        Some(legs)
    }
}

/// Returns the number of payers in the legs that may list only some payers of the hold that they end (Q9).
fn listed_holders(legs: &[Leg]) -> usize {
    legs.iter().filter(|leg| hold_to_complete(leg).is_some()).flat_map(Leg::shares).count()
}
