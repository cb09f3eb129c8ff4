//! Looks up the payments of former readings: those of earlier releases, and those before the accents were garbled.

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::{SEARCHES_IN_FLIGHT, SpellingGuard};
use crate::cli::CommandFailure;
use crate::types::{AccountId, Amount, NodeId};
use crate::wire::client::Referred;

/// An interpretation of a row.
pub(in crate::cli::commands) struct PaymentReading {
    /// `None` if a payment of any payer counts.
    pub from: Option<AccountId>,
    pub to: AccountId,
    pub amount: Amount,
    pub reference: String,
    /// The node that knows the payment even if it is not settled.
    pub home: Option<NodeId>,
}

/// A row with one of its former readings.
pub(in crate::cli::commands) struct RespelledPayment {
    pub line: u64,
    pub now: PaymentReading,
    pub former: PaymentReading,
}

impl SpellingGuard<'_> {
    /// Fails if one of these rows was paid in its former reading only.
    pub(in crate::cli::commands) async fn check_readings(
        &self,
        rows: &[RespelledPayment],
    ) -> Result<(), CommandFailure> {
        let check = async |RespelledPayment { line, now, former }: &RespelledPayment| {
            let Some(paid) = self.find_payment(former).await? else { return Ok(()) };
            match self.find_payment(now).await? {
                Some(_) => Ok(()),
                None => Err(self.already_paid(*line, paid.to, &former.reference)),
            }
        };
        iter(rows).map(check).buffered(SEARCHES_IN_FLIGHT).try_collect().await
    }

    /// Returns the payment of a reading. Its amount or its payee may have been corrected in the file since.
    pub(in crate::cli::commands) async fn find_payment(
        &self,
        row: &PaymentReading,
    ) -> Result<Option<Referred>, CommandFailure> {
        let found = self.client.referred_at(row.home, &row.reference, self.within).await;
        let found = found.map_err(|error| self.unchecked(error.into()))?;
        let is_same = |paid: &Referred| match row.from {
            Some(from) => paid.from.whole() == from.whole() && (paid.to == row.to || paid.amount == row.amount),
            None => paid.to == row.to,
        };
        let paid = found.told.into_iter().find(is_same);

        // Another node has answered, which does not know the unsettled payments of the home.
        match row.home.filter(|home| *home != found.node && !self.client.heirs().contains_key(home)) {
            Some(home) if paid.is_none() => {
                let message = format!("{home} is unreachable");
                Err(self.unchecked(CommandFailure { code: "not_sent", status: 3, message }))
            }
            _ => Ok(paid),
        }
    }
}
