//! Tracks the ordinary accounts whose names look like those of remote parts, such as `alice..A@B` without an `alice@A`.
//!
//! A client's rights to an account also cover its remote parts. Rights are checked before the Ledger is asked, and a
//! name alone does not show whether it is a remote part. So the Ledger keeps a shared set of these exceptions up to
//! date.

use actix::{Context, Handler, Message as ActixMessage};

use super::LedgerActor;
use crate::ledger::{Bank, Home};
use crate::wire::access::BankFacts;

/// Asks the Ledger to keep this set up to date. The set is complete once the message is answered.
#[derive(Clone, Debug, ActixMessage)]
#[rtype(result = "()")]
pub struct KeepBankFacts(pub BankFacts);

/// The shared set, and how far it is up to date.
pub(super) struct BankFactsTracker {
    accounts: BankFacts,
    /// Number of the bank's accounts that were looked at.
    looked_at: usize,
}

impl BankFactsTracker {
    /// Updates the set, and the bank's units that are kept with it.
    pub(super) fn update(&mut self, bank: &Bank) {
        self.looked_at = self.accounts.update(bank, self.looked_at);
    }

    pub(super) fn publish_replacements(&self, core: &mut Home) {
        self.accounts.add_replacements(&core.take_new_replacements(), core.search_stamp());
    }
}

impl Handler<KeepBankFacts> for LedgerActor {
    type Result = ();

    fn handle(&mut self, KeepBankFacts(accounts): KeepBankFacts, _: &mut Context<Self>) {
        accounts.add_replacements(&self.core.replacements(), self.core.search_stamp());
        let tracker = self.bank_facts.insert(BankFactsTracker { accounts, looked_at: 0 });
        tracker.update(self.core.bank());
    }
}
