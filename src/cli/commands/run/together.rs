//! `paxbank run --together`: makes all payments of a file, or none.
//!
//! Each line has a fixed sequence of ids, derived from the run id. It takes a later id only if the earlier one has
//! expired unpaid; `forgotten.rs` explains why that pays nothing twice. An [`End`] is the final result of a line.

use std::time::Duration;

use super::book::CallTimes;
use super::end::{End, has_expired};
use super::forgotten::{ForgottenPayments, Next};
use super::lines::{TransferLine, TransferLines};
use super::results::Results;
use super::sender::ResultSink as _;
use crate::cli::CommandFailure;
use crate::cli::files::triplets::Triplet;
use crate::client::{Client, ClientError, Delivery, OrderError, Transfer};
use crate::ledger::Wait;
use crate::ledger::extras::TOGETHER_MAX;
use crate::types::TransferId;
use crate::types::text::printable;

/// Returns all lines, or fails if they cannot be paid together.
pub(super) async fn all(
    client: &Client,
    lines: &mut TransferLines,
    within: Duration,
) -> Result<Vec<TransferLine>, CommandFailure> {
    let read = lines.take(TOGETHER_MAX + 1).collect::<Result<Vec<TransferLine>, _>>();
    let lines = read.map_err(|error| CommandFailure::usage(format!("the lines cannot be read back: {error}")))?;
    if lines.len() > TOGETHER_MAX {
        let message =
            format!("--together: a file has up to {TOGETHER_MAX} lines that are paid together; nothing was sent");
        return Err(CommandFailure::usage(message));
    }
    // The check ignores ids, so 0 serves as a placeholder.
    let legs: Vec<_> = lines.iter().map(|line| line.leg(0.into())).collect();
    client.check_group(&legs, within).await.map_err(|error| match error {
        OrderError::Homes(first, other) => CommandFailure::usage(format!(
            "--together: all payers have one home, and {first} and {other} have not; nothing was sent"
        )),
        error => CommandFailure::usage(format!("--together: {error}; nothing was sent")),
    })?;
    Ok(lines)
}

/// Pays the lines in one call, and reports the result of each. Returns false if they are refused.
///
/// A home that got a new store, or forgot ids, answers that they have expired. Then the chain shows whether the lines
/// were paid. If not, they are sent with their next ids.
///
/// `has_new_ids` is true if no site can have seen the first ids, because the run is not a resumed one.
pub(super) async fn send(
    client: &Client,
    lines: &[TransferLine],
    forgotten: &ForgottenPayments,
    within: Duration,
    mut has_new_ids: bool,
    results: &mut Results,
) -> Result<bool, CommandFailure> {
    let mut ids: Vec<TransferId> = lines.iter().map(|line| forgotten.first_id(line)).collect();
    let (ids, ends) = loop {
        let legs: Vec<_> = lines.iter().zip(&ids).map(|(line, id)| line.leg(*id)).collect();
        let mut delivery = Delivery::new(Wait::Local, within).together(true);
        delivery.has_new_ids = has_new_ids;
        // Only the ids of the first attempt count as new.
        has_new_ids = false;
        let replies = client.send_legs(&legs, delivery).await;
        // The usual case: no id has expired, so the replies are the results.
        if !replies.iter().any(has_expired) {
            if replies.iter().any(|reply| matches!(reply, Err(ClientError::Conflict(_)))) {
                check_references(client, lines, within).await?;
            }
            break (ids, lines.iter().zip(replies).map(|(line, reply)| End::of_line(line, reply)).collect::<Vec<_>>());
        }
        // Search the chain and the log of the home: each line was either paid earlier, or gets its next id.
        let learned = forgotten.learn(legs.iter().map(|leg| (leg.payment.from, leg.id()))).await;
        let next = match learned {
            // All ids that the clock of the home allows have expired, so the group cannot be sent now.
            Ok(payers_without_id) if !payers_without_id.is_empty() => {
                break (ids, lines.iter().map(|line| End::without_id(line.triplet.from.home())).collect());
            }
            Ok(_) => forgotten.next_together(lines),
            Err(error) => Err(error),
        };
        let next = match next {
            Ok(next) => next,
            Err(error) => break (ids, vec![End::forgotten(&error.to_string()); lines.len()]),
        };
        // If any line was paid, the group must not be sent again. Otherwise the loop retries with the next ids.
        let is_any_paid = next.iter().any(|next| matches!(next, Next::Paid(..)));
        let (next_ids, ends) = next.into_iter().map(id_and_end_in_paid_group).unzip();
        ids = next_ids;
        if is_any_paid {
            break (ids, ends);
        }
    };
    let are_refused = ends.iter().any(End::is_refused);
    for ((line, id), end) in lines.iter().zip(ids).zip(&ends) {
        let Triplet { from, to, amount } = line.triplet;
        results.record(Transfer(id, from, to, amount), line.balancing.as_deref(), end, CallTimes::default());
    }
    Ok(!are_refused)
}

/// Returns the id of a line, and the result that the line has if its group was paid earlier.
fn id_and_end_in_paid_group(next: Next) -> (TransferId, End) {
    match next {
        Next::Paid(id, approval) => (id, End::Approved(approval)),
        Next::Ask(id) => {
            let why =
                "other lines of this file were paid under this run id, without this one; pay it in a file of its own";
            (id, End::conflict(why.to_owned()))
        }
    }
}

/// Fails if a payer has used the reference of a line before, for a payment without the others. All ids are of this run,
/// so only references can conflict.
async fn check_references(client: &Client, lines: &[TransferLine], within: Duration) -> Result<(), CommandFailure> {
    for TransferLine { triplet, details, .. } in lines {
        let Some(reference) = &details.reference else { continue };
        let found = client.find_referred(reference, within).await?.found;
        if let Some(paid) = found.iter().find(|paid| paid.from == triplet.from) {
            let message = format!(
                "--together: {} has used the reference {} for the payment {}, without the others of this file; \
                 nothing was sent",
                triplet.from,
                printable(reference),
                paid.id
            );
            return Err(CommandFailure { code: "conflict", status: 2, message });
        }
    }
    Ok(())
}
