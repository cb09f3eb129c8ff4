//! Checks for `paxbank open FILE` that an existing account belongs to the customer in a row.
//!
//! Two customers can get the same account name, such as Möller and Moller. The id of the account's opening has a hash
//! of the name as it was spelled (see `spelling`), which tells them apart.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::plan::Card;
use super::spelling::Customer;
use super::table::TableOpener;
use crate::cli::CommandFailure;
use crate::client::{ClientError, NodeError};
use crate::input::table::number_spelled_by;
use crate::types::Amount;
use crate::wire::client::{FailureCode, StatementQuery};

/// Time between two searches for an opening that is not settled yet.
const SEARCH_INTERVAL: Duration = Duration::from_millis(200);

impl TableOpener {
    /// Fails if an account may have been opened for another customer.
    pub(super) async fn check_opening(&self, card: &Card<'_>) -> Result<(), CommandFailure> {
        if self.are_same_customers {
            return Ok(());
        }
        let has_balance = card.balance > Amount::ZERO;
        let began = Instant::now();
        let customer = loop {
            match self.customer_of_opening(card).await {
                Ok(customer) => break customer,
                Err(error) if !has_balance || is_final(&error) => break Customer::Unknown,
                Err(error) if began.elapsed() >= self.within => {
                    let message = format!("not sent: it exists, and its opening cannot be read yet: {error}");
                    return Err(CommandFailure { code: "not_sent", status: 3, message });
                }
                Err(_) => sleep(SEARCH_INTERVAL).await,
            }
        };
        self.check_opened_by(card, customer)
    }

    /// Like [`Self::check_opening`], once the customer of the opening is found.
    pub(super) fn check_opened_by(&self, card: &Card<'_>, customer: Customer) -> Result<(), CommandFailure> {
        match customer {
            Customer::Unknown
                if card.balance > Amount::ZERO && card.spelling.is_converted && !self.are_same_customers =>
            {
                Err(conflict(card, "exists, and may belong to another customer"))
            }
            customer => self.check_customer(card, customer),
        }
    }

    /// Fails if an earlier request for an account was made for another customer.
    pub(super) fn check_customer(&self, card: &Card<'_>, customer: Customer) -> Result<(), CommandFailure> {
        // 100,123 and 100-123 are the same card, and no similar names of two customers.
        let is_number = number_spelled_by(card.name).is_some();
        match customer {
            Customer::Other if !self.are_same_customers && !is_number => {
                Err(conflict(card, "belongs to a customer with another spelling"))
            }
            _ => Ok(()),
        }
    }

    async fn customer_of_opening(&self, card: &Card<'_>) -> Result<Customer, ClientError> {
        let _permit = self.searches.acquire().await;
        // The opening is the first entry of an account.
        let query = StatementQuery { before: Some(2), count: 1, ..StatementQuery::new(card.account) };
        let page = self.client.statement_page(&query, self.within).await?.told;
        let id = page.entries.first().and_then(|opening| opening.id);
        Ok(id.map_or(Customer::Unknown, |id| card.spelling.customer_of(id)))
    }
}

/// Returns true if the client will never read the opening: it lacks the right, or the bank has no index.
fn is_final(error: &ClientError) -> bool {
    let ClientError::Failed(error) = error else { return false };
    !matches!(&**error, NodeError::Failed { failure, .. } if failure.code == FailureCode::UnknownAccount)
}

fn conflict(card: &Card<'_>, finding: &str) -> CommandFailure {
    let message = format!(
        "this account {finding} than {:?}. Change the name in the row, for example by adding a customer number, or \
         pass --same-customers if they are the same person",
        card.name
    );
    CommandFailure { code: "conflict", status: 2, message }
}
