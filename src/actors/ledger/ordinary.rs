//! Tracks the ordinary accounts: those that are not shares of a multi-site account. Rights of clients depend on this.

use actix::{Context, Handler, Message as ActixMessage};

use super::LedgerActor;
use crate::access::OrdinaryAccounts;

/// Asks the Ledger to keep this set up to date. The set is complete once the message is answered.
#[derive(Clone, Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct KeepOrdinary(pub OrdinaryAccounts);

impl Handler<KeepOrdinary> for LedgerActor {
    type Result = ();

    fn handle(&mut self, KeepOrdinary(accounts): KeepOrdinary, _: &mut Context<Self>) {
        self.ordinary = Some((accounts, 0));
        self.update_ordinary();
    }
}

impl LedgerActor {
    pub(super) fn update_ordinary(&mut self) {
        if let Some((accounts, known)) = &mut self.ordinary {
            *known = accounts.update(self.core.bank(), *known);
        }
    }
}
