//! Records requests and answers of a client as lines of a history (docs/internals/client-history.md).

use crate::client::error::{ClientError, Outcome};
use crate::client::history::{HistoryLine, Told};
use crate::client::paying::receipt::Receipt;
use crate::client::reading::reads::FromNode;
use crate::wire::client::Balance;

/// Returns the line of a transfer or an opening. `asked` is the request, and `result` its outcome at the time `ret`.
pub fn outcome_line(asked: HistoryLine, ret: u64, result: &Result<Outcome, ClientError>) -> HistoryLine {
    match result {
        Ok(Outcome::Approved(approval)) => asked.approved(ret, (approval.origin, approval.seq), approval.height),
        Ok(Outcome::Refused(reason)) => asked.refused(ret, reason),
        Err(ClientError::Conflict(_)) => asked.told(ret, Told::Conflict),
        Err(error) if !error.may_have_been_sent() => asked.told(ret, Told::NotSent),
        // Expired ids also count as unknown, because the first of several attempts may have been executed.
        Ok(Outcome::Unknown(_)) | Err(_) => asked.told(ret, Told::Unknown),
    }
}

/// Returns the line of a payment that was made with [`Client::send`](crate::client::Client::send).
///
/// Refusals with a cause are recorded as unknown, because a history only has rules for refusals that depend on
/// balances.
pub fn receipt_line(asked: HistoryLine, ret: u64, result: &Result<Receipt, ClientError>) -> HistoryLine {
    match result {
        Ok(Receipt { cause: Some(_), .. }) => asked.told(ret, Told::Unknown),
        Ok(receipt) => outcome_line(asked, ret, &Ok(receipt.outcome.clone())),
        Err(error) => outcome_line(asked, ret, &Err(error.clone())),
    }
}

/// Returns the line of a read with its answer at the time `ret`.
pub fn balance_line(asked: HistoryLine, ret: u64, result: &Result<FromNode<Balance>, ClientError>) -> HistoryLine {
    match result {
        Ok(FromNode { node, told: balance }) => asked.heard(ret, *node, balance.clone()),
        Err(_) => asked.told(ret, Told::Unknown),
    }
}
