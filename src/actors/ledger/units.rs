//! The Ledger's messages about *further units*, those besides the bank's own.
//!
//! A connection checks amounts and limits in the units that the node knows at that moment. No order may be approved in
//! a unit that the bank got after this check (U5, U6).

use std::time::Duration;

use actix::{Context, Handler, Message as ActixMessage};
use tokio::sync::oneshot;

use super::LedgerActor;
use super::turns::Undecided;
use crate::actors::message::Collected;
use crate::ledger::{Change, Order};
use crate::types::{AccountId, FurtherUnit};

/// Asks the Ledger for a further unit. The answer comes as for any other change of the bank.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Option<AccountId>")]
pub struct AddUnit {
    /// The unit.
    pub further: FurtherUnit,
    /// Time after which the node gives up.
    pub within: Duration,
    /// Receives the end of the collection.
    pub reply_to: oneshot::Sender<Collected>,
}

/// Finds an existing account that would count in a further unit.
#[derive(Debug, ActixMessage)]
#[rtype(result = "Option<AccountId>")]
pub(crate) struct FindAccountOf(pub(crate) FurtherUnit);

impl Handler<AddUnit> for LedgerActor {
    /// An existing account that would count in the unit. Nothing is requested then.
    type Result = Option<AccountId>;

    fn handle(&mut self, AddUnit { further, within, reply_to }: AddUnit, ctx: &mut Context<Self>) -> Self::Result {
        let existing = self.core.bank().first_account_of(further);
        if existing.is_none() {
            self.request_change(within, reply_to, ctx, |core, ticket| {
                core.change(ticket, Change::FurtherUnit(further))
            });
        }
        existing
    }
}

impl Handler<FindAccountOf> for LedgerActor {
    type Result = Option<AccountId>;

    fn handle(&mut self, FindAccountOf(further): FindAccountOf, _: &mut Context<Self>) -> Self::Result {
        self.core.bank().first_account_of(further)
    }
}

impl LedgerActor {
    /// Returns true if an order pays in a unit that the bank got after its first `units_known` further units.
    pub(super) fn uses_newer_unit(&self, order: &Order, units_known: usize) -> bool {
        let units = self.core.bank().units();
        units.further().len() > units_known
            && order.transfers().any(|(request, _)| units.position_of(request.from) > units_known)
    }

    /// Decides all transfers that wait for their turn, because the next block adds a unit.
    pub(super) fn decide_before_new_unit(&mut self, ctx: &mut Context<Self>) {
        self.decide_gathered(ctx);
        let undecided = self.turns.take_all();
        let requests = undecided.iter().flat_map(Undecided::requests);
        let effects = self.submit_transfers(requests, undecided.iter().map(|requests| requests.batch));
        self.clocks.record_untimely(&mut self.core);
        self.enqueue(effects, ctx);
    }
}

#[cfg(test)]
mod tests;
