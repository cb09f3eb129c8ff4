//! Statements and past balances.
//!
//! A node can return them if it has an index, and all blocks that this client has seen.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::client::error::{ClientError, NodeError};
use crate::client::sites::own_site::SiteStatement;
use crate::client::{Client, FromNode, moment_after};
use crate::types::{AccountId, Amount, Height, NodeId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody, StatementEntry, StatementPage, StatementQuery};

/// The balance of an account at an earlier time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PastBalance {
    /// The account.
    pub account: AccountId,
    /// The sum of all settled entries with an earlier time.
    pub settled: Amount,
    /// Amount by which the debits among these entries exceed the credits, or 0. Credits with a later time have covered
    /// the difference.
    pub uncovered: Amount,
    /// Height of the chain from which the balance was computed. A home that was disconnected can still add entries with
    /// an earlier time.
    pub height: Height,
}

/// The settled entries of an account, the last settled first, page by page.
pub struct StatementPages {
    client: Client,
    /// The query for the next page; `None` after the last one.
    query: Option<StatementQuery>,
    height: Option<Height>,
    /// The node that is asked first: the home of the account, and later the node that has answered.
    node: NodeId,
    page_within: Duration,
}

/// The settled entries of an account at all sites, the newest first. Transfers between the sites are left out.
pub struct WholeStatement {
    /// The node that answered first, the height of the statement, and the sums at the end of the period.
    pub head: FromNode<StatementPage>,
    /// Credits minus debits of the unsettled entries before the end of the period. Only [`Client::site_statement`] has
    /// any.
    pub unsettled_change: i128,
    pages: StatementPages,
    entries: VecDeque<StatementEntry>,
}

impl Client {
    /// Returns the settled entries of an account at all sites whose time is in `period`, in milliseconds since 1970.
    /// Each page may take `page_within`. For a site balance, you get only the entries of that site.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time, or if the client may not read the account.
    pub async fn whole_statement(
        &self,
        account: AccountId,
        period: Range<u64>,
        page_within: Duration,
    ) -> Result<WholeStatement, ClientError> {
        let query = Some(StatementQuery { from_ms: period.start, to_ms: period.end, ..StatementQuery::whole(account) });
        let mut pages = StatementPages { client: self.clone(), query, height: None, node: account.home(), page_within };
        let mut head = pages.next().await?.ok_or_else(|| self.unexpected_response(account.home(), "a statement"))?;
        let entries = std::mem::take(&mut head.told.entries).into();
        Ok(WholeStatement { head, unsettled_change: 0, pages, entries })
    }

    /// Returns a statement like [`Client::whole_statement`], from the node at the client's first address. It starts
    /// with the entries that this node has approved and that are not settled yet.
    ///
    /// # Errors
    /// As [`Client::whole_statement`].
    pub async fn site_statement(
        &self,
        account: AccountId,
        period: Range<u64>,
        page_within: Duration,
    ) -> Result<WholeStatement, ClientError> {
        let query = StatementQuery { from_ms: period.start, to_ms: period.end, ..StatementQuery::whole(account) };
        let SiteStatement { settled: mut head, unsettled, change } =
            self.begin_site_statement(&query, page_within).await?;
        let query = head.next.map(|next| StatementQuery { before: Some(next), ..query });
        let pages =
            StatementPages { client: self.clone(), query, height: Some(head.height), node: head.node, page_within };
        let entries = unsettled.into_iter().chain(std::mem::take(&mut head.told.entries)).collect();
        Ok(WholeStatement { head, unsettled_change: change, pages, entries })
    }

    /// Returns the settled balance of an account at a past time, for all sites together.
    ///
    /// # Errors
    /// As [`Client::whole_statement`].
    pub async fn whole_balance_at(
        &self,
        account: AccountId,
        unix_ms: u64,
        deadline: Duration,
    ) -> Result<FromNode<PastBalance>, ClientError> {
        self.past_balance(StatementQuery::whole(account), unix_ms, deadline).await
    }

    /// Returns the settled entries of an account at its home whose time is in `period`, in milliseconds since 1970.
    /// `0..u64::MAX` selects all entries.
    ///
    /// Each page may take `page_within`. All pages have the height of the first one, even if more entries are settled
    /// meanwhile.
    #[doc(hidden)]
    pub fn statement(&self, account: AccountId, period: Range<u64>, page_within: Duration) -> StatementPages {
        let query = StatementQuery { from_ms: period.start, to_ms: period.end, ..StatementQuery::new(account) };
        StatementPages { client: self.clone(), query: Some(query), height: None, node: account.home(), page_within }
    }

    /// Returns the balance of an account from all settled entries before `unix_ms`, in milliseconds since 1970.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account does not exist, or if no node has an index.
    #[doc(hidden)]
    pub async fn balance_at(
        &self,
        account: AccountId,
        unix_ms: u64,
        deadline: Duration,
    ) -> Result<FromNode<PastBalance>, ClientError> {
        self.past_balance(StatementQuery::new(account), unix_ms, deadline).await
    }

    async fn past_balance(
        &self,
        query: StatementQuery,
        unix_ms: u64,
        deadline: Duration,
    ) -> Result<FromNode<PastBalance>, ClientError> {
        let account = query.account;
        let query = StatementQuery { to_ms: unix_ms, count: 0, ..query };
        let FromNode { node, told: page } = self.statement_page(&query, deadline).await?;
        let Some(settled) = page.settled else { return Err(self.unexpected_response(node, "a balance")) };
        let uncovered = page.uncovered.unwrap_or_default();
        let height = page.height;
        Ok(FromNode { node, told: PastBalance { account, settled, uncovered, height } })
    }

    /// Returns one page of a statement.
    pub(crate) async fn statement_page(
        &self,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<FromNode<StatementPage>, ClientError> {
        self.statement_page_from(query.account.home(), query, within).await
    }

    /// Returns one page of a statement, and asks the node `first` before any other.
    async fn statement_page_from(
        &self,
        first: NodeId,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<FromNode<StatementPage>, ClientError> {
        let ask = || CallBody::Statement(StatementQuery { seen: self.seen(), ..query.clone() });
        let FromNode { node, told: response } = self.ask_reachable_node(Some(first), ask, within).await?;
        let ReplyBody::Statement(page) = response else { return Err(self.unexpected_response(node, "a statement")) };
        self.record_height_of(node, page.height);
        Ok(FromNode { node, told: page })
    }

    /// Asks each node in turn until one answers, and starts with `home`. Stops when the only remaining nodes have no
    /// index.
    pub(in crate::client) async fn ask_any(
        &self,
        home: Option<NodeId>,
        ask: impl Fn() -> CallBody,
        within: Duration,
    ) -> Result<FromNode<ReplyBody>, ClientError> {
        let until = moment_after(Instant::now(), within);
        let nodes = self.nodes(within).await?;
        let others = self.directory.direct_nodes().into_iter().filter(|node| Some(*node) != home);
        let mut order: Vec<_> = home.filter(|home| nodes.contains_key(home)).into_iter().chain(others).collect();
        order.sort_by_key(|node| self.attempt.is_unresponsive(*node));

        let mut delays = self.delays();
        loop {
            let mut permanent_error = None;
            let mut temporary_error = None;
            for node in &order {
                // Leave half of the remaining time to the other nodes.
                let soon = until.min(Instant::now() + until.saturating_duration_since(Instant::now()) / 2);
                let error = match self.try_once(*node, soon, ask()).await {
                    Ok(response) => return Ok(FromNode { node: *node, told: response }),
                    Err((error, _)) => error,
                };
                match error.node_error() {
                    Some(error) if is_without_index(&error) => permanent_error = Some(ClientError::Failed(error)),
                    // Another node may know an account that this one has not heard of yet.
                    _ if matches!(error, ClientError::Failed(_)) && Some(*node) == home => return Err(error),
                    _ if matches!(error, ClientError::Failed(_)) => permanent_error = Some(error),
                    _ if !self.attempt.may_ask(*node) => permanent_error = permanent_error.or(Some(error)),
                    _ => temporary_error = Some(error),
                }
            }
            let resume = Instant::now() + delays.next().unwrap_or(self.options.retry_delay_max);
            match (temporary_error, permanent_error) {
                // A balance does not wait for the home of such an account either.
                (_, Some(error)) if error.may_be_new() => return Err(error),
                (Some(error), _) if resume >= self.attempt.limit(until) => return Err(error),
                (Some(_), _) => sleep_until(self.attempt.limit_to_budget(resume)).await,
                (None, Some(error)) => return Err(error),
                // The bank has no nodes.
                (None, None) => return Err(ClientError::Late(Arc::new(NodeError::Nobody { failed: Vec::new() }))),
            }
        }
    }
}

/// Returns true if a node has no index.
pub(super) fn is_without_index(error: &NodeError) -> bool {
    matches!(error, NodeError::Failed { failure, .. } if failure.code == FailureCode::Store)
}

impl WholeStatement {
    /// Returns the next entry, or `None` after the last one.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time, or if the client may not read the account.
    /// The call can be repeated for the same entry.
    pub async fn next(&mut self) -> Result<Option<StatementEntry>, ClientError> {
        if self.entries.is_empty()
            && let Some(page) = self.pages.next().await?
        {
            self.entries = page.told.entries.into();
        }
        Ok(self.entries.pop_front())
    }

    /// Makes another client read the further pages.
    pub(crate) fn continue_with(&mut self, client: &Client) {
        self.pages.client = client.clone();
    }
}

impl StatementPages {
    /// Returns the height of the statement, or `None` before the first page.
    pub fn height(&self) -> Option<Height> {
        self.height
    }

    /// Returns the next page, or `None` after the last one.
    ///
    /// The first page always exists, even without entries, because it has the balance at the end of the period.
    ///
    /// # Errors
    /// [`ClientError`] if no node with an index answers in time, or if the client may not read the account.
    /// The call can be repeated for the same page.
    pub async fn next(&mut self) -> Result<Option<FromNode<StatementPage>>, ClientError> {
        while let Some(query) = &self.query {
            let heard = self.client.statement_page_from(self.node, query, self.page_within).await?;
            let page = &heard.told;
            let before = query.before.unwrap_or(u64::MAX);
            let numbers = || [before].into_iter().chain(page.entries.iter().map(|entry| entry.number));
            let is_in_order = numbers().zip(numbers().skip(1)).all(|(newer, older)| newer > older);
            if !is_in_order || page.next.is_some_and(|next| next >= before) {
                return Err(self.client.unexpected_response(heard.node, "entries in order"));
            }
            let is_first = query.before.is_none();
            self.height.get_or_insert(page.height);
            self.node = heard.node;
            self.query = page.next.map(|next| StatementQuery { before: Some(next), ..query.clone() });
            if is_first || !page.entries.is_empty() {
                return Ok(Some(heard));
            }
        }
        Ok(None)
    }
}
