//! Records requests and answers of a client as lines of a history (docs/internals/client-history.md).
//!
//! Each function completes the line `asked`, which was made before the call. `returned_at` is the time of the answer.

use crate::client::FromNode;
use crate::client::Receipt;
use crate::client::{ClientError, Outcome};
use crate::history::{HistoryLine, Told};
use crate::wire::client::Balance;

/// Returns the line of a transfer or an opening. `asked` is the request, and `result` its outcome at the time
/// `returned_at`.
pub fn outcome_line(asked: HistoryLine, returned_at: u64, result: &Result<Outcome, ClientError>) -> HistoryLine {
    match result {
        Ok(Outcome::Approved(approval)) => {
            asked.approved(returned_at, (approval.origin, approval.seq), approval.height)
        }
        Ok(Outcome::Refused(grounds)) => asked.refused(returned_at, grounds),
        Err(ClientError::Conflict(_)) => asked.told(returned_at, Told::Conflict),
        Err(error) if !error.may_have_been_sent() => asked.told(returned_at, Told::NotSent),
        // Expired ids also count as unknown, because the first of several attempts may have been executed.
        Ok(Outcome::Unknown(_)) | Err(_) => asked.told(returned_at, Told::Unknown),
    }
}

/// Returns the line of a payment that was made with [`Client::send`](crate::client::Client::send).
///
/// A payment whose reference was paid before is recorded as unknown, because it has no entry of its own.
pub fn receipt_line(asked: HistoryLine, returned_at: u64, result: &Result<Receipt, ClientError>) -> HistoryLine {
    match result {
        Ok(Receipt { paid_before: Some(_), .. }) => asked.told(returned_at, Told::Unknown),
        Ok(receipt) => outcome_line(asked, returned_at, &Ok(receipt.outcome.clone())),
        Err(error) => outcome_line(asked, returned_at, &Err(error.clone())),
    }
}

/// Returns the line of a read with its answer at the time `returned_at`.
pub fn balance_line(
    asked: HistoryLine,
    returned_at: u64,
    result: &Result<FromNode<Balance>, ClientError>,
) -> HistoryLine {
    match result {
        Ok(FromNode { node, told: balance }) => asked.heard(returned_at, *node, balance.clone()),
        Err(_) => asked.told(returned_at, Told::Unknown),
    }
}
