//! Stops a file if the ledger has one of its rows under another spelling. To the ledger, invoice `100,123` is not
//! invoice `100123`, so it would pay the row again, or give a card's new date to an empty twin.
//!
//! The other spellings of a row are its number with any padding and grouping, and its *former readings*: release 0.8.0
//! ignored the formats and merged cells of workbooks, and release 0.9.0 kept their grouping. If a spreadsheet
//! has garbled the accents of a row, the repaired spelling counts as a former reading too.
//!
//! - `accounts` searches the names of accounts, for `open`.
//! - `references` searches the references that are numbers, for `run`.
//! - `readings` looks up the payments of former readings, for both.

mod accounts;
mod readings;
mod references;

use std::fmt::Display;
use std::time::Duration;

pub(in crate::cli::commands) use self::readings::{PaymentReading, RespelledPayment};
pub(in crate::cli::commands) use self::references::NumberedPayments;
use crate::cli::{CommandFailure, remark};
use crate::client::{Client, ClientError};
use crate::types::AccountId;
use crate::types::text::printable;
use crate::wire::client::FailureCode;

/// Number of searches in progress. A node answers one at a time.
const SEARCHES_IN_FLIGHT: usize = 8;

/// The check of one file against the ledger.
pub(in crate::cli::commands) struct SpellingGuard<'a> {
    pub client: &'a Client,
    /// Time limit for each search.
    pub within: Duration,
    /// The name of the file in messages.
    pub file: &'a str,
}

impl SpellingGuard<'_> {
    /// Returns the failure for a row that the ledger has under another spelling.
    pub(in crate::cli::commands) fn stop(&self, line: u64, finding: impl Display) -> CommandFailure {
        CommandFailure::usage(format!(
            "{}, line {line}: {finding}. Nothing was sent. Delete the row, or type it as text as the ledger spells it \
             (a number needs an apostrophe in front). If the two are unrelated, add --distinct-spellings.",
            self.file
        ))
    }

    fn already_paid(&self, line: u64, to: AccountId, reference: &str) -> CommandFailure {
        let reference = printable(reference);
        self.stop(line, format_args!("this row was already paid to {to} with the reference \"{reference}\""))
    }

    /// Explains why a failed search stops the file.
    pub(in crate::cli::commands) fn unchecked(&self, failure: CommandFailure) -> CommandFailure {
        let message = format!(
            "{}: cannot check whether the ledger has a row under another spelling: {}. Nothing was sent. Try again, or \
             skip this check with --distinct-spellings.",
            self.file,
            failure.message.trim_end_matches('.')
        );
        // Status 4 would say that a payment may have been made.
        CommandFailure { message, status: failure.status.min(3), ..failure }
    }

    /// Fails after an error that may pass. Only warns if the nodes have no lists, because they lack an index.
    fn tolerate_missing_list(&self, error: ClientError) -> Result<(), CommandFailure> {
        if !error.has_code(FailureCode::Store) {
            return Err(self.unchecked(error.into()));
        }
        remark(format_args!("the numbers in {} cannot be compared with their other spellings: {error}", self.file));
        Ok(())
    }
}
