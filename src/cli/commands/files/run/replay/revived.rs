//! Finds the sweeps that a lost top-up would have prevented. Repeating the top-up revives its card, but the swept money
//! returns only with a refund (G3, E5).

use std::collections::BTreeMap;

use super::report::RowEnd;
use crate::cli::commands::changing::schedule::{rule_of, sweep_text};
use crate::client::{Client, Outcome};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::ledger::ExpiryRule;
use crate::types::TransferId;

/// The sweeps of the cards that the rows of a table have revived.
pub(super) struct RevivedCards {
    rules: Vec<ExpiryRule>,
    warnings_by_sweep: BTreeMap<TransferId, String>,
}

impl RevivedCards {
    pub(super) fn new(rules: Vec<ExpiryRule>) -> Self {
        Self { rules, warnings_by_sweep: BTreeMap::new() }
    }

    /// Adds to the result of a top-up the sweeps that were made during its term, and are not refunded.
    pub(super) async fn add_sweeps(&mut self, client: &Client, row: &LostApproval, end: &mut RowEnd) {
        let RowEnd::Answered(_, receipt) = end else { return };
        let Outcome::Approved(approval) = receipt.outcome else { return };
        if !matches!(row.kind, ApprovalKind::Pay | ApprovalKind::PayOut) || row.details.is_refund() {
            return;
        }

        let card = row.to().whole();
        let Some(end_ms) = rule_of(&self.rules, card).and_then(|rule| rule.renewed_end_ms(row.time_ms)) else { return };
        receipt.swept = client.sweeps_at(approval.origin, card).await;
        receipt.swept.retain(|sweep| (row.time_ms..end_ms).contains(&sweep.id.unix_ms()));

        for sweep in &receipt.swept {
            let warning = format!("a lost top-up has renewed {card}, but {}", sweep_text(card, sweep));
            self.warnings_by_sweep.insert(sweep.id, warning);
        }
    }

    /// Returns a sentence for each sweep, with the command that refunds it.
    pub(super) fn into_warnings(self) -> impl Iterator<Item = String> {
        self.warnings_by_sweep.into_values()
    }
}
