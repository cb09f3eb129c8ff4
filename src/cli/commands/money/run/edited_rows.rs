//! Stops a resumed run that would pay a corrected row a second time.
//!
//! The id of a line depends on its amount and its site. If a paid 50 is corrected to 60, the line therefore gets a new
//! id, and 110 would be paid. Such an edit shows as a paid row that is gone, and a new row with the same accounts.
//!
//! The rows of the earlier processes come from their record (`kept_rows.rs`). A pipe has none, and neither has a run
//! that has ended without refusals, so their paid rows are looked up in the ledger.

use std::collections::{BTreeMap, BTreeSet};

use super::ids::key_in;
use super::kept_rows::{RowKey, RowState, Rows};
use super::lines::{TransferLines, temp_file_error};
use super::slice::Homes;
use crate::cli::CommandFailure;
use crate::cli::consent::Consent;
use crate::client::{ClientError, ListedPayment, PaymentsQuery, StatusReport};
use crate::input::triplets::Triplet;
use crate::types::NodeId;
use crate::wire::client::LIST_PAGE_MAX;

/// Maximum number of equal rows that are recognized in the ledger. The run id itself notices if further ones are gone.
const EQUAL_ROWS_MAX: u64 = 8;

/// Time by which the clock of a site may be behind the time in the id of a run, in milliseconds.
const CLOCK_MARGIN_MS: u64 = 60_000;

/// Asks whether to go on if a line looks like an edit of a row that may have been paid.
pub(super) fn confirm_edits(
    earlier: &Rows,
    lines: &mut TransferLines,
    consent: Consent,
    shown: &str,
) -> Result<(), CommandFailure> {
    let edited = edited_lines(earlier, lines)?;
    let Some(first) = edited.first() else { return Ok(()) };

    let others = if edited.len() > 1 { format!(" So may {} more lines.", edited.len() - 1) } else { String::new() };
    let cause = format!(
        "Line {first} of {shown} may be a correction of a row that run {} has already sent, so both would be \
         paid.{others} To avoid that, undo the edit and resume, and then pay or refund the difference.",
        lines.ids.run()
    );
    consent.confirm(&cause, "Pay the changed lines in addition to the earlier ones?")
}

/// Returns the numbers of the lines that may repeat an earlier row under another id or at another site.
fn edited_lines(earlier: &Rows, lines: &mut TransferLines) -> Result<BTreeSet<u64>, CommandFailure> {
    let mut edited = BTreeSet::new();
    let mut new = Vec::new();
    for line in lines.by_ref() {
        let line = line.map_err(|error| temp_file_error(&error))?;
        let key = RowKey::of(&line);
        match earlier.get(&key) {
            None => new.push((line.number, key.payment.accounts, line.has_reference())),
            // The payer's home may have paid the row, and without the reference only the named site is asked.
            Some(RowState::Referenced) if !line.has_reference() && line.triplet.from.is_remote_part() => {
                edited.insert(line.number);
            }
            Some(_) => {}
        }
    }
    lines.rewind()?;

    // The fast path: the file has no new row.
    if new.is_empty() || earlier.is_empty() {
        return Ok(edited);
    }

    let by_accounts = riskiest_of_gone_rows(earlier, lines)?;
    for (number, accounts, has_reference) in new {
        if by_accounts.get(&accounts).is_some_and(|state| state.is_at_risk(has_reference)) {
            edited.insert(number);
        }
    }
    Ok(edited)
}

/// Returns the riskiest state among the earlier rows that the file lacks, by the hash of their accounts.
fn riskiest_of_gone_rows(earlier: &Rows, lines: &mut TransferLines) -> Result<BTreeMap<u64, RowState>, CommandFailure> {
    let mut gone = earlier.clone();
    for line in lines.by_ref() {
        gone.remove(&RowKey::of(&line.map_err(|error| temp_file_error(&error))?));
    }
    lines.rewind()?;

    let mut by_accounts = BTreeMap::new();
    for (key, state) in gone {
        let riskiest = by_accounts.entry(key.payment.accounts).or_insert(state);
        *riskiest = state.max(*riskiest);
    }
    Ok(by_accounts)
}

impl Homes {
    /// Returns the rows that the run has paid, as far as this client can list them.
    pub(super) async fn paid_rows(&self, report: &StatusReport) -> Rows {
        let mut rows = Rows::new();

        // Errors are ignored, because a run must also be resumed during an outage, and without permission to read. The
        // logs come first, so that a payment that is settled meanwhile is found in the chain.
        for (site, _) in report.nodes.iter().filter(|(_, status)| status.is_some()) {
            drop(self.add_paid_rows(Some(*site), &mut rows).await);
        }
        drop(self.add_paid_rows(None, &mut rows).await);
        rows
    }

    /// Adds the rows among the unsettled payments of a site, or else among the settled payments.
    async fn add_paid_rows(&self, site: Option<NodeId>, rows: &mut Rows) -> Result<(), ClientError> {
        let from_ms = self.ids.run().unix_ms().saturating_sub(CLOCK_MARGIN_MS);
        let mut query = PaymentsQuery { from_ms, count: LIST_PAGE_MAX as u64, ..PaymentsQuery::default() };
        loop {
            let page = match site {
                Some(site) => self.client.unsettled_payments_at(site, query.before, self.within).await?,
                None => self.client.list_payments(&query, self.within).await?.told,
            };
            rows.extend(page.payments.iter().filter_map(|payment| self.row_of(payment)));

            let Some(next) = page.next else { return Ok(()) };
            query.before = Some(next);
        }
    }

    /// Returns the row that a payment has paid, if its id is of this run.
    fn row_of(&self, payment: &ListedPayment) -> Option<(RowKey, RowState)> {
        if !self.ids.may_be_of_run(payment.id) {
            return None;
        }

        let from = payment.at.map_or(Ok(payment.from), |site| payment.from.at(site)).ok()?;
        let triplet = Triplet { from, to: payment.to, amount: payment.amount };
        let number = (1..=EQUAL_ROWS_MAX).find(|number| self.ids.line(&triplet, *number) == key_in(payment.id))?;
        Some((RowKey::new(&triplet, number), RowState::paid(payment.details.reference.is_some())))
    }
}
