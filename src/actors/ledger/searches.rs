//! Passes the orders that the core wants searched again to the service, and their results back to the core (C18).

use actix::{AsyncContext as _, Context, Handler, Message as ActixMessage, Recipient};
use tokio::sync::mpsc::UnboundedSender;

use super::LedgerActor;
use crate::ledger::{ArrivalNumber, Leg};

/// Gives the Ledger the queue of the service's searches. The limit of pending orders bounds its length.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct UseSearcher(pub(crate) UnboundedSender<SearchRequest>);

/// Asks the service to search for a pending order.
pub(crate) struct SearchRequest {
    pub(crate) number: ArrivalNumber,
    pub(crate) legs: Vec<Leg>,
    pub(crate) reply_to: Recipient<SearchResult>,
}

/// The answer to a [`SearchRequest`].
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct SearchResult {
    pub(crate) number: ArrivalNumber,
    /// `None` if the search has failed.
    pub(crate) legs: Option<Vec<Leg>>,
}

impl Handler<UseSearcher> for LedgerActor {
    type Result = ();

    fn handle(&mut self, UseSearcher(searcher): UseSearcher, _: &mut Context<Self>) {
        self.searcher = Some(searcher);
    }
}

impl Handler<SearchResult> for LedgerActor {
    type Result = ();

    fn handle(&mut self, SearchResult { number, legs }: SearchResult, ctx: &mut Context<Self>) {
        self.call_core(|core| core.end_search(number, legs), ctx);
    }
}

impl LedgerActor {
    pub(super) fn request_search(&self, number: ArrivalNumber, legs: Vec<Leg>, ctx: &mut Context<Self>) {
        let request = SearchRequest { number, legs, reply_to: ctx.address().recipient() };
        if self.searcher.as_ref().is_none_or(|searcher| searcher.send(request).is_err()) {
            ctx.notify(SearchResult { number, legs: None });
        }
    }
}
