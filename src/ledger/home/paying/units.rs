//! Pending requests when the bank gets a further unit (U5).

use crate::ledger::Answer;
use crate::ledger::home::{Home, Step};
use crate::types::FurtherUnit;

impl Home {
    /// Answers "busy" to the pending requests out of accounts of a new unit, which leaves them undecided.
    ///
    /// Their amounts and the rights of their clients were checked in the bank's own unit. A retry is checked in the new
    /// one.
    pub(in crate::ledger::home) fn return_pending_of(&mut self, step: &mut Step, further: FurtherUnit) {
        let of_unit = self.pending.numbers_with(|part| further.covers(part.request.from));
        step.actions.reply_all(&self.pending.remove_all(of_unit), &Answer::Busy);
    }
}

#[cfg(test)]
#[path = "units_tests.rs"]
mod tests;
