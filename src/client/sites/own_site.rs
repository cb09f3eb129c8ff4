//! Reads at a site that may be offline (A7), so that it has no link to other nodes. The client's *own site* is the
//! node at the first address that it was given. A *given node* is one at any such address.

use std::future::pending;
use std::ops::Range;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use crate::client::{Client, ClientError, FromNode, Gaps, StatementEntry, StatementPage, Status, moment_after};
use crate::types::{Amount, Height, NodeId};
use crate::wire::client::{CallBody, ReplyBody, STATEMENT_PAGE_MAX, StatementQuery};

/// Time for which the preferred node is asked alone. A client may reach a node to which its site has no link.
const HEAD_START: Duration = Duration::from_millis(250);

/// Pause between two looks at the links of a node, which needs some seconds to notice that a link is dead.
const LINKS_POLL: Duration = Duration::from_millis(250);

/// The first page of a statement, with the entries that its site has approved since.
pub(crate) struct SiteStatement {
    pub(crate) settled: FromNode<StatementPage>,
    /// The unsettled entries of the period, the newest first.
    pub(crate) unsettled: Vec<StatementEntry>,
    /// Credits minus debits of all unsettled entries before the end of the period.
    pub(crate) change: i128,
}

impl Client {
    /// Returns the node at the first given address, or any other one if that does not respond.
    pub(crate) async fn own_site(&self, within: Duration) -> Result<NodeId, ClientError> {
        if let Some(site) = self.attempt.own_site() {
            return Ok(site);
        }

        let until = moment_after(Instant::now(), within);
        if let Some(node) = self.directory.first_given(moment_after(Instant::now(), within / 2)).await {
            return Ok(node);
        }
        let connection = self.directory.connection(None, until).await;
        Ok(connection.map_err(|missing| ClientError::of(missing.error))?.node())
    }

    /// Like [`Client::ask_any`]. If `first` is silent, a given node that has no link to it answers instead.
    pub(in crate::client) async fn ask_reachable_node(
        &self,
        first: Option<NodeId>,
        ask: impl Fn() -> CallBody,
        within: Duration,
    ) -> Result<FromNode<ReplyBody>, ClientError> {
        if let Some(site) = self.attempt.own_site() {
            return self.ask_own_chain(site, first, ask(), within).await;
        }

        let ask = &ask;
        let until = moment_after(Instant::now(), within);
        tokio::select! {
            biased;
            answer = self.ask_any(first, ask, within) => answer,
            answer = self.answer_instead_of(first, HEAD_START, ask, until) => answer,
        }
    }

    /// Asks `first`, and then the other nodes, like [`Client::ask`]. If there is no answer after `head_start`, a given
    /// node that has no link to `first` answers instead.
    pub(in crate::client) async fn ask_first_or_own_site(
        &self,
        first: NodeId,
        head_start: Duration,
        deadline: Duration,
        ask: impl Fn(Duration) -> CallBody,
    ) -> Result<(NodeId, ReplyBody), ClientError> {
        let ask = &ask;
        let until = moment_after(Instant::now(), deadline);
        let instead = Box::pin(self.answer_instead_of(Some(first), head_start, move || ask(Duration::ZERO), until));
        tokio::select! {
            biased;
            answer = self.ask(Some(first), true, deadline, ask) => answer,
            answer = instead => answer.map(|answer| (answer.node, answer.told)),
        }
    }

    /// Waits for `head_start`, and asks the given nodes that have no link to `first`. Never ends if none answers.
    async fn answer_instead_of(
        &self,
        first: Option<NodeId>,
        head_start: Duration,
        ask: impl Fn() -> CallBody,
        until: Instant,
    ) -> Result<FromNode<ReplyBody>, ClientError> {
        sleep(head_start).await;
        let mut answers = FuturesUnordered::new();
        if let Some(silent) = first.map(|first| self.directory.serving_node(first)) {
            for node in self.given_nodes() {
                answers.push(self.ask_if_without_link(node, silent, ask(), until));
            }
        }
        while let Some(answer) = answers.next().await {
            if let Some(answer) = answer {
                return answer;
            }
        }
        pending().await
    }

    /// Asks `node` as soon as it has no link to `silent`.
    async fn ask_if_without_link(
        &self,
        node: NodeId,
        silent: NodeId,
        ask: CallBody,
        until: Instant,
    ) -> Option<Result<FromNode<ReplyBody>, ClientError>> {
        if node == silent {
            return None;
        }
        while let Ok(ReplyBody::Status(status)) = self.try_once(node, until, CallBody::Status).await {
            if !status.peers_up.contains(&silent) {
                // Another node may know a new account, but a till whose site is offline does not wait for one.
                let is_offline_till =
                    self.known_till().is_some_and(|till| till.site == node) && !status.reaches_majority();
                return match self.try_once(node, until, ask).await {
                    Ok(told) => Some(Ok(FromNode { node, told })),
                    Err((error, _)) if is_offline_till && error.is_unknown_account() => Some(Err(error)),
                    Err(_) => None,
                };
            }
            // A call that times out would close a sound connection.
            if Instant::now() + 2 * LINKS_POLL > until {
                break;
            }
            sleep(LINKS_POLL).await;
        }
        None
    }

    /// Returns a page of a statement from the client's own site, even if the client has seen a longer chain.
    pub(crate) async fn own_statement_page(
        &self,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<FromNode<StatementPage>, ClientError> {
        self.statement_page_of(self.own_site(within).await?, query, within).await
    }

    /// Returns a page of a statement from this node only.
    async fn statement_page_of(
        &self,
        node: NodeId,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<FromNode<StatementPage>, ClientError> {
        let (node, response) = self.ask(Some(node), false, within, |_| CallBody::Statement(query.clone())).await?;
        let ReplyBody::Statement(page) = response else { return Err(self.unexpected_response(node, "a statement")) };
        self.record_height_of(node, page.height);
        Ok(FromNode { node, told: page })
    }

    /// Returns the first page of a statement from the client's own site, with the unsettled entries of that site.
    pub(crate) async fn begin_site_statement(
        &self,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<SiteStatement, ClientError> {
        let (settled, unknown) = match self.own_statement_page(query, within).await {
            Ok(settled) => (settled, None),
            // The opening of the account may be unsettled, too (A3).
            Err(error) if error.is_unknown_account() => (self.empty_statement(query, within).await?, Some(error)),
            Err(error) => return Err(error),
        };
        let entries = self.unsettled_entries(settled.node, query, settled.height, within).await?;
        match unknown {
            Some(error) if entries.is_empty() => Err(error),
            _ => Ok(SiteStatement::new(settled, entries, query.from_ms..query.to_ms)),
        }
    }

    /// Returns the statement of an account that the chain of the client's own site lacks.
    async fn empty_statement(
        &self,
        query: &StatementQuery,
        within: Duration,
    ) -> Result<FromNode<StatementPage>, ClientError> {
        let status = self.status_of(self.own_site(within).await?, within).await?;
        let mut page = StatementPage::new(query.account, status.height);
        page.settled = Some(Amount::ZERO);
        page.gaps = Gaps::of(&status);
        Ok(FromNode { node: status.node, told: page })
    }

    /// Returns the status of one node.
    pub(crate) async fn status_of(&self, node: NodeId, within: Duration) -> Result<Status, ClientError> {
        match self.ask(Some(node), false, within, |_| CallBody::Status).await? {
            (_, ReplyBody::Status(status)) => Ok(status),
            (node, _) => Err(self.unexpected_response(node, "its status")),
        }
    }

    /// Returns all entries of a node before the end of the period that its chain lacks at `height`, the newest first.
    async fn unsettled_entries(
        &self,
        node: NodeId,
        query: &StatementQuery,
        height: Height,
        within: Duration,
    ) -> Result<Vec<StatementEntry>, ClientError> {
        let count = STATEMENT_PAGE_MAX as u64;
        let mut query = StatementQuery { from_ms: 0, before: None, count, unsettled_at: Some(height), ..query.clone() };
        let mut entries = Vec::new();
        loop {
            let page = self.statement_page_of(node, &query, within).await?.told;
            entries.extend(page.entries);
            match page.next {
                None => return Ok(entries),
                Some(next) if next < query.before.unwrap_or(u64::MAX) => query.before = Some(next),
                Some(_) => return Err(self.unexpected_response(node, "entries in order")),
            }
        }
    }
}

impl SiteStatement {
    /// Gives each unsettled entry the balance after it, and keeps the entries of the period.
    fn new(settled: FromNode<StatementPage>, mut unsettled: Vec<StatementEntry>, period: Range<u64>) -> Self {
        let units = |amount: Amount| i128::from(amount.units());
        let base = units(settled.settled.unwrap_or_default()) - units(settled.uncovered.unwrap_or_default());
        let mut change = 0;
        for entry in unsettled.iter_mut().rev() {
            change += units(entry.credit) - units(entry.debit);
            entry.balance = Amount::new(u64::try_from((base + change).max(0)).unwrap_or(u64::MAX));
        }
        unsettled.retain(|entry| entry.time_ms.is_some_and(|time_ms| period.contains(&time_ms)));
        Self { settled, unsettled, change }
    }
}
