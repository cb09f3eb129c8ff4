//! Counts the settled payments of all sites, for monitoring.

use actix::{Context, Handler};

use super::LedgerActor;
use crate::actors::shared::counts::CountWith;
use crate::ledger::kind::TransferKind;
use crate::ledger::{Action, Bank, Block, Details};
use crate::types::Amount;

impl LedgerActor {
    pub(super) fn count_settled(&self, block: &Block) {
        let Some(counts) = &self.counts else { return };
        let bank = self.core.bank();
        for run in block.runs() {
            let extras = block.extras_of(run.origin);
            let paid =
                run.entries().filter(|entry| is_payment(bank, &entry.operation.action, extras.details(entry.seq)));
            counts.add_settled(run.origin, paid.count() as u64);
        }
    }
}

/// Returns true for a payment or a refund. Moves, advances, repayments, sweeps, refills and replacements are neither.
fn is_payment(bank: &Bank, action: &Action, details: Option<&Details>) -> bool {
    matches!(action, Action::Transfer { amount, .. } if *amount > Amount::ZERO)
        && matches!(TransferKind::of(details), TransferKind::Payment | TransferKind::Refund)
        && !bank.is_within_an_account(action)
}

impl Handler<CountWith> for LedgerActor {
    type Result = ();

    fn handle(&mut self, CountWith(counts): CountWith, _: &mut Context<Self>) {
        self.counts = Some(counts);
    }
}
