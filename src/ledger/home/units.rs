//! Pending requests when the bank gets a further unit (U5).

use super::{Home, Step};
use crate::ledger::Answer;
use crate::types::FurtherUnit;

impl Home {
    /// Answers "busy" to the pending requests out of accounts of a new unit, which leaves them undecided.
    ///
    /// Their amounts and the rights of their clients were checked in the bank's own unit. A retry is checked in the new
    /// one.
    pub(super) fn return_pending_of(&mut self, step: &mut Step, further: FurtherUnit) {
        let of_unit = self.pending.requests().filter(|(_, request)| further.covers(request.from));
        let numbers: Vec<_> = of_unit.map(|(number, _)| number).collect();
        for pending in numbers.into_iter().filter_map(|number| self.pending.remove(number)) {
            pending.tickets().for_each(|ticket| step.actions.reply(ticket, Answer::Busy));
        }
    }
}

#[cfg(test)]
#[path = "units_tests.rs"]
mod tests;
