//! The list of who owes a float what (A6).
//!
//! A *float* is an account out of which a site advances money to its customers.

use std::time::Duration;

use crate::client::{Client, ClientError, DebtsPage, FromNode};
use crate::types::AccountId;
use crate::wire::client::{CallBody, ReplyBody};

impl Client {
    /// Lists up to `count` open debts to a *float*, the account out of which a site advances money. `after` is
    /// [`DebtsPage::next`] of the previous page, or `None` for the first page.
    ///
    /// The float's home site answers if it can. Other nodes know only the advances and repayments that are settled.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account does not exist.
    pub async fn debts(
        &self,
        float: AccountId,
        after: Option<AccountId>,
        count: usize,
        deadline: Duration,
    ) -> Result<FromNode<DebtsPage>, ClientError> {
        let ask = |_| CallBody::Debts { float, after, count: count as u64, seen: self.seen() };
        match self.ask(Some(float.home()), true, deadline, ask).await? {
            (node, ReplyBody::Debts(page)) => {
                self.record_height_of(node, page.height);
                Ok(FromNode { node, told: page })
            }
            (node, _) => Err(self.unexpected_response(node, "debts")),
        }
    }
}
