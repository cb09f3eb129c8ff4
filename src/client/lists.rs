//! Lists of accounts and of payments. Any node with an index answers.

use std::time::Duration;

use super::{Client, ClientError, FromNode};
use crate::wire::client::{AccountsPage, AccountsQuery, CallBody, PaymentsPage, PaymentsQuery, ReplyBody};

impl Client {
    /// Returns a page of the settled accounts that this client may read, with their states and balances.
    ///
    /// For the next page, set `after` of the query to `next` of this one. No account is skipped or repeated, whichever
    /// node answers. An account that is opened meanwhile is listed if it comes after the page.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if no node has an index, or if all run 0.3.0 or older.
    pub async fn list_accounts(
        &self,
        query: &AccountsQuery,
        deadline: Duration,
    ) -> Result<FromNode<AccountsPage>, ClientError> {
        let ask = || CallBody::Accounts(AccountsQuery { seen: self.seen().max(query.seen), ..query.clone() });
        match self.ask_for_list(ask, deadline).await? {
            FromNode { node, told: ReplyBody::Accounts(page) } if page.next.is_none() || page.next > query.after => {
                self.record_height(page.height);
                Ok(FromNode { node, told: page })
            }
            FromNode { node, .. } => Err(self.unexpected_response(node, "the next accounts")),
        }
    }

    /// Returns a page of the settled payments that this client may read, the newest first.
    ///
    /// For the next page, set `before` of the query to `next` of this one. Only the last page has no `next`; others may
    /// be short, or empty. Together the pages have each payment of the first page's height once, whichever node
    /// answers.
    ///
    /// The amounts of the query are in the unit of the account that it names, and otherwise in the bank's own. If they
    /// set a limit, payments in other units are omitted.
    ///
    /// ```no_run
    /// # use paxos_banking::client::{Client, PaymentsQuery};
    /// # async fn list(bank: Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut query = PaymentsQuery::default();
    /// query.payee = Some("shop@B".parse()?);
    /// loop {
    ///     let page = bank.list_payments(&query, std::time::Duration::from_secs(10)).await?.told;
    ///     page.payments.iter().for_each(|payment| println!("{} paid {}", payment.from, payment.amount));
    ///     let Some(next) = page.next else { return Ok(()) };
    ///     query.before = Some(next);
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::list_accounts`].
    pub async fn list_payments(
        &self,
        query: &PaymentsQuery,
        deadline: Duration,
    ) -> Result<FromNode<PaymentsPage>, ClientError> {
        let ask = || CallBody::Payments(Box::new(PaymentsQuery { seen: self.seen().max(query.seen), ..query.clone() }));
        match self.ask_for_list(ask, deadline).await? {
            FromNode { node, told: ReplyBody::Payments(mut page) }
                if query.before.is_none() || page.next < query.before =>
            {
                self.record_height(page.height);
                // Nodes compare only the numbers.
                if is_for_own_unit(query) {
                    let units = self.directory.units.table();
                    page.payments.retain(|payment| units.further_of(payment.from).is_none());
                }
                Ok(FromNode { node, told: page })
            }
            FromNode { node, .. } => Err(self.unexpected_response(node, "the next payments")),
        }
    }

    /// Asks each node in turn, and begins with one whose address this client was given.
    async fn ask_for_list(
        &self,
        ask: impl Fn() -> CallBody,
        deadline: Duration,
    ) -> Result<FromNode<ReplyBody>, ClientError> {
        self.nodes(deadline).await?;
        self.ask_any(self.given_nodes().first().copied(), ask, deadline).await
    }
}

/// Returns true if a query limits the amount, and names no account that would determine its unit.
fn is_for_own_unit(query: &PaymentsQuery) -> bool {
    let all = PaymentsQuery::default();
    let limits_amount = (query.min_amount, query.max_amount) != (all.min_amount, all.max_amount);
    limits_amount && query.account.or(query.payer).or(query.payee).is_none()
}
