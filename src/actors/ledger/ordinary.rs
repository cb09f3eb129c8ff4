//! Tracks the ordinary accounts whose names look like those of remote parts, such as `alice..A@B` without an `alice@A`.
//!
//! A client's rights to an account also cover its remote parts. Rights are checked before the Ledger is asked, and a
//! name alone does not show whether it is a remote part. So the Ledger keeps a shared set of these exceptions up to
//! date.

use actix::{Context, Handler, Message as ActixMessage};

use super::LedgerActor;
use crate::wire::access::OrdinaryAccounts;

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
    /// Updates the set, and the bank's units that are kept with it. `known` counts the accounts that were looked at
    /// before.
    pub(super) fn update_ordinary(&mut self) {
        if let Some((accounts, known)) = &mut self.ordinary {
            *known = accounts.update(self.core.bank(), *known);
        }
    }
}
