//! Asks the bank whether a long number that ends in zeros is a rounded copy of one that it has paid for.
//!
//! A spreadsheet keeps only the first 15 digits of a number, such as a card number, and replaces the others by zeros. A
//! file with one or two such numbers does not show whether that has happened. So this module looks up the reference of
//! each number from which the rounded one may have come.

use std::time::Duration;

use crate::cli::CommandFailure;
use crate::client::{Client, ClientError};
use crate::input::table::{DIGITS_KEPT, RoundNumber};
use crate::types::NodeId;
use crate::wire::client::Referred;

/// A payment whose reference contains a number that may have been rounded.
pub(in crate::cli::commands) struct DoubtfulPayment<'a> {
    pub number: &'a RoundNumber,
    /// The home of the payer.
    pub home: NodeId,
    /// Returns the reference of the payment for a number.
    pub reference: &'a dyn Fn(&str) -> String,
    /// Returns true if a payment that was found differs from this one only in its number.
    pub is_alike: &'a dyn Fn(&Referred) -> bool,
}

impl DoubtfulPayment<'_> {
    /// Fails if this payment is new, and the same was made for a number with other last digits. Error messages call
    /// the file `shown`.
    pub(in crate::cli::commands) async fn check(
        &self,
        client: &Client,
        within: Duration,
        shown: &str,
    ) -> Result<(), CommandFailure> {
        let RoundNumber { line, digits } = self.number;
        let (kept, zeros) = digits.split_at(DIGITS_KEPT);
        let width = zeros.len();
        let mut node = self.home;

        // The candidates are numbers that a spreadsheet may have turned into these digits.
        let tails = if width == 1 { 0..10 } else { 0..100 };
        let cut = tails.map(|tail| format!("{kept}{tail:0width$}"));
        // Some programs round 17 digits up. With 16, the numbers just below are too often those of earlier cards.
        let below = if width == 2 { kept.parse::<u64>().ok().and_then(|kept| kept.checked_sub(1)) } else { None };
        let raised = below.into_iter().flat_map(|below| (50..100).map(move |tail| format!("{below}{tail}")));

        for number in cut.chain(raised) {
            let found = match client.referred_at(Some(node), &(self.reference)(&number), within).await {
                Ok(found) => found,
                // The bank may be back in time for the payment.
                Err(error @ (ClientError::Late(_) | ClientError::NotReady(_))) => return Err(error.into()),
                // A bank that cannot search will say so when the payment is sent.
                Err(_) => break,
            };
            // If the home is silent, each further search would wait for it again.
            node = found.node;

            match found.told.iter().any(self.is_alike) {
                false => {}
                true if number == *digits => break,
                true => {
                    return Err(CommandFailure::usage(format!(
                        "{shown}, line {line}: the same amount was paid for {number}, so a spreadsheet may have kept only \
                         15 digits of {digits:?}; write it as it was before, in a column with the format text, or \
                         '{digits} if it is right"
                    )));
                }
            }
        }
        Ok(())
    }
}
