//! `paxbank run --together`: makes all payments of a file, or none.
//!
//! The lines are one slice, which `slice.rs` sends like any other.

use std::collections::BTreeSet;
use std::time::Duration;

use super::book::CallTimes;
use super::lines::{TransferLine, TransferLines};
use super::sender::ResultSink;
use super::slice::{Homes, Slice};
use crate::cli::CommandFailure;
use crate::client::{Client, Delivery, OrderError};
use crate::input::triplets::Triplet;
use crate::ledger::Wait;
use crate::ledger::extras::TOGETHER_MAX;
use crate::types::AccountId;
use crate::types::text::followed_by;

/// Returns all lines, or fails if they cannot be paid together.
pub(super) async fn all(
    client: &Client,
    lines: &mut TransferLines,
    within: Duration,
) -> Result<Vec<TransferLine>, CommandFailure> {
    let read = lines.take(TOGETHER_MAX + 1).collect::<Result<Vec<TransferLine>, _>>();
    let mut lines = read.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
    if lines.len() > TOGETHER_MAX {
        let message = format!("--together allows at most {TOGETHER_MAX} lines. Nothing was sent.");
        return Err(CommandFailure::usage(message));
    }
    if let Some(till) = client.till(within).await? {
        fund_later_lines(&mut lines, |payee| till.is_customer(payee));
    }
    // The check ignores ids, so 0 serves as a placeholder.
    let legs: Vec<_> = lines.iter().map(|line| line.leg(0.into())).collect();
    let rows = client.prepare_rows(&legs, Delivery::new(Wait::Local, within));
    rows.check_together().await.map_err(|error| match error {
        OrderError::Homes(first, other) => CommandFailure::usage(format!(
            "--together requires payers with the same home site, but {first} and {other} differ. Nothing was sent."
        )),
        error => CommandFailure::usage(followed_by(format!("--together: {error}"), "Nothing was sent.")),
    })?;
    Ok(lines)
}

/// Keeps a till's payment to a customer at its site if a later line spends the money there (Q1).
fn fund_later_lines(lines: &mut [TransferLine], is_customer: impl Fn(AccountId) -> bool) {
    let mut later_payers = BTreeSet::new();
    for line in lines.iter_mut().rev() {
        let Triplet { from, to, .. } = line.triplet;
        let part = to.at(from.home()).ok().filter(|part| later_payers.contains(part) && is_customer(to));
        if let (Some(part), Some(leg)) = (part, line.balancing.as_mut().filter(|leg| leg.manner.is_alone)) {
            leg.to = part;
            line.triplet.to = part;
        }
        later_payers.extend(line.triplets().map(|triplet| triplet.from));
    }
}

impl Homes {
    /// Pays the lines together, and reports the result of each. When `interruption` ends, reports at once that the
    /// outcome is unknown.
    pub(super) async fn send_group(
        &self,
        lines: Vec<TransferLine>,
        interruption: impl Future,
        sink: &mut impl ResultSink,
    ) {
        let mut group = Slice::new(lines.into_iter().map(|line| (line, None)).collect(), self, 0);
        group.is_group = true;

        tokio::select! {
            biased;
            () = self.decide(&group, group.sendable()) => {}
            _ = interruption => {}
        }

        for (index, line) in group.lines.iter().enumerate() {
            sink.record(group.transfer(index), line, &group.result(index), CallTimes::default());
        }
    }
}
