//! Lists of accounts and of payments. Any node with an index answers.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::client::{Client, ClientError, FromNode, NodeError, moment_after};
use crate::ledger::order_history::divide_refunds;
use crate::types::text::SearchText;
use crate::types::{AccountId, Height, NodeId};
use crate::wire::client::{
    AccountsPage, AccountsQuery, CallBody, Failure, FailureCode, LIST_PAGE_MAX, ListedAccount, PaymentCursor,
    PaymentsPage, PaymentsQuery, ReplyBody,
};
use crate::wire::lists::{ReplacedCard, page_len};

/// Maximum number of pages that are searched for one page of accounts with conditions.
const SEARCHED_PAGES_MAX: usize = 20;

/// # List and report
impl Client {
    /// Returns a page of the settled accounts that this client may read, with their states and balances.
    ///
    /// To get the next page, copy this page's `next` to the query's `after`, and its `height` to `seen`. No account is
    /// then skipped or repeated, whichever node answers, and a new account is listed if it sorts after the page. If you
    /// leave `seen` out, the client first asks all nodes for their heights, and reads the longest chain.
    ///
    /// With `contains`, `state` or `expires_before_ms`, the client examines a limited number of accounts for each page,
    /// so a page may be short or empty and still have a `next`.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if no node has an index, or if the query names a block
    /// that the bank does not have.
    pub async fn list_accounts(
        &self,
        query: &AccountsQuery,
        deadline: Duration,
    ) -> Result<FromNode<AccountsPage>, ClientError> {
        if query.contains.is_none() && query.state.is_none() && query.expires_before_ms.is_none() {
            return self.accounts_page(query, deadline).await;
        }
        let count = page_len(query.count);
        let mut search = AccountsQuery { count: LIST_PAGE_MAX as u64, ..query.clone() };
        let mut found = Vec::new();
        let mut pages_left = SEARCHED_PAGES_MAX;
        loop {
            let FromNode { node, told: mut page } = self.accounts_page(&search, deadline).await?;
            retain_wanted(&mut page.accounts, query);
            found.append(&mut page.accounts);
            pages_left -= 1;
            if found.len() > count {
                found.truncate(count);
                page.next = found.last().map(|listed| listed.account);
            }
            if found.len() == count || page.next.is_none() || pages_left == 0 {
                return Ok(FromNode { node, told: AccountsPage { accounts: found, ..page } });
            }
            search.after = page.next;
            search.seen = page.height;
        }
    }

    /// Returns a page of accounts as a node has sent it.
    async fn accounts_page(
        &self,
        query: &AccountsQuery,
        deadline: Duration,
    ) -> Result<FromNode<AccountsPage>, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let may_follow_other_chain = query.after.is_some() && query.seen == Height(0) && self.attempt.budget.is_none();
        let may_be_behind = may_follow_other_chain && !self.learn_heights(deadline).await.is_of_majority();
        let ask = || CallBody::Accounts(AccountsQuery { seen: self.seen().max(query.seen), ..query.clone() });
        match self.ask_for_list(ask, query.seen, until).await? {
            FromNode { node, told: ReplyBody::Accounts(page) } if page.next.is_none() || page.next > query.after => {
                if may_be_behind && let Some(after) = query.after {
                    self.check_knows(node, after, until).await?;
                }
                self.record_height_of(node, page.height);
                Ok(FromNode { node, told: page })
            }
            FromNode { node, .. } => Err(self.unexpected_response(node, "the next accounts")),
        }
    }

    /// Returns the answer to a query with `replaced_by` or `run_row`. Prefers to ask `site`.
    pub(crate) async fn replaced_cards(
        &self,
        site: Option<NodeId>,
        query: AccountsQuery,
        within: Duration,
    ) -> Result<Vec<ReplacedCard>, ClientError> {
        // A node of release 0.18.0 ignores the condition, and lists one account.
        let query = AccountsQuery { count: 1, ..query };
        match self.ask(site, true, within, |_| CallBody::Accounts(query.clone())).await? {
            (_, ReplyBody::Accounts(page)) => Ok(page.replaced),
            (node, _) => Err(self.unexpected_response(node, "accounts")),
        }
    }

    /// Fails if a node lacks the last account of the previous page. That page came from a longer chain then.
    async fn check_knows(&self, node: NodeId, account: AccountId, until: Instant) -> Result<(), ClientError> {
        if !self.settled_at(node, account, until).await.is_err_and(|error| error.is_unknown_account()) {
            return Ok(());
        }
        let message = format!(
            "The account {account} is not known here, but this node has no quorum and may be behind. Try again, or \
             ask another node."
        );
        Err(ClientError::of(NodeError::undecided(node, FailureCode::NotReady, &message)))
    }

    /// Returns a page of the settled payments that this client may read, in chain order with the last settled first.
    ///
    /// With `unsettled`, the list comes from the node at the client's first address, even if its chain is behind, and
    /// starts with that node's unsettled payments.
    ///
    /// To get the next page, copy this page's `next` to the query's `before`. Only the last page has no `next`, and
    /// others may be short or empty. The pages contain each payment up to the first page's height exactly once,
    /// whichever node answers.
    ///
    /// Amounts in the query are in the unit of the account that it names, or else in the bank's main unit. A query that
    /// limits the amount leaves out payments in other units.
    ///
    /// ```no_run
    /// # use paxos_banking::client::{Client, PaymentsQuery};
    /// # async fn list(bank: Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut query = PaymentsQuery::default();
    /// query.payee = Some("shop@B".parse()?);
    /// loop {
    ///     let page = bank.list_payments(&query, std::time::Duration::from_secs(10)).await?.told;
    ///     for payment in &page.payments {
    ///         println!("{} paid {}", payment.from, payment.amount);
    ///     }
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
        let till = self.till(deadline).await?;
        let full = |name: Option<AccountId>| name.map(|name| self.name_at(till.as_ref(), name).unwrap_or(name));
        let [account, payer, payee] = [query.account, query.payer, query.payee].map(full);
        let query = &PaymentsQuery { account, payer, payee, ..query.clone() };

        let seen = || if query.unsettled { query.seen } else { self.seen().max(query.seen) };
        let ask = || CallBody::Payments(Box::new(PaymentsQuery { seen: seen(), ..query.clone() }));
        let needed = query.before.map_or(query.seen, |before| before.height.max(query.seen));
        let until = moment_after(Instant::now(), deadline);
        let answer = if query.reads_log() {
            self.check_has_block(needed, until).await?;
            let site = match query.before.and_then(PaymentCursor::node) {
                Some(site) => site,
                None => self.own_site(deadline).await?,
            };
            if self.attempt.own_site() == Some(site) {
                self.await_own_height(needed).await?;
            }
            let (node, told) = self.ask(Some(site), false, deadline, |_| ask()).await?;
            FromNode { node, told }
        } else {
            self.ask_for_list(ask, needed, until).await?
        };

        match answer {
            FromNode { node, told: ReplyBody::Payments(mut page) } if makes_progress(query.before, page.next) => {
                self.record_height_of(node, page.height);
                let entries: Vec<_> = page.payments.iter().map(|payment| payment.paid_entry()).collect();
                // The node also divides among payments that are not on this page.
                for (payment, share) in page.payments.iter_mut().zip(divide_refunds(&entries)) {
                    payment.refunded = payment.refund_share.take().or(share);
                }
                // Nodes compare only the numbers.
                if is_for_own_unit(query) {
                    let units = self.known_units();
                    page.payments.retain(|payment| units.further_of(payment.from).is_none());
                }
                Ok(FromNode { node, told: page })
            }
            FromNode { node, .. } => Err(self.unexpected_response(node, "the next payments")),
        }
    }

    /// Returns a page of the payments that `site` has approved, and that are not settled yet.
    pub(crate) async fn unsettled_payments_at(
        &self,
        site: NodeId,
        before: Option<PaymentCursor>,
        deadline: Duration,
    ) -> Result<PaymentsPage, ClientError> {
        let query = PaymentsQuery { unsettled: true, before, count: LIST_PAGE_MAX as u64, ..PaymentsQuery::default() };
        let site = self.directory.serving_node(site);
        match self.ask(Some(site), false, deadline, |_| CallBody::Payments(Box::new(query.clone()))).await? {
            (node, ReplyBody::Payments(mut page)) if makes_progress(before, page.next) => {
                self.record_height_of(node, page.height);
                page.payments.retain(|payment| payment.is_unsettled);
                page.next = page.next.filter(|next| next.node().is_some());
                Ok(page)
            }
            (node, _) => Err(self.unexpected_response(node, "the next payments")),
        }
    }

    /// Asks each node in turn, and begins with one whose address this client was given. The answer needs the block
    /// `needed`.
    async fn ask_for_list(
        &self,
        ask: impl Fn() -> CallBody,
        needed: Height,
        until: Instant,
    ) -> Result<FromNode<ReplyBody>, ClientError> {
        self.check_has_block(needed, until).await?;
        if let Err(behind) = self.await_own_height(needed).await {
            // The previous page has come from another node.
            for node in self.directory.central_nodes() {
                if let Ok(told) = self.try_once(node, until, ask()).await {
                    return Ok(FromNode { node, told });
                }
            }
            return Err(behind);
        }

        let first = self.given_nodes().first().copied();
        self.ask_reachable_node(first, ask, until.saturating_duration_since(Instant::now())).await
    }

    /// Connects with the bank. Fails if it certainly has no block of this height.
    async fn check_has_block(&self, needed: Height, until: Instant) -> Result<(), ClientError> {
        let left = || until.saturating_duration_since(Instant::now());
        let nodes = self.nodes(left()).await?;
        if let Some(node) = self.given_nodes().first().copied().or(nodes.into_keys().next())
            && self.lacks_block(needed, left()).await
        {
            let message = format!("Invalid position: there is no block {needed}. Start the list again without it.");
            let failure = Failure::new(FailureCode::BadCall, message);
            return Err(ClientError::of(Arc::new(NodeError::Failed { node, failure })));
        }
        Ok(())
    }
}

/// Applies the conditions of a query that nodes do not know, or may not know.
fn retain_wanted(accounts: &mut Vec<ListedAccount>, query: &AccountsQuery) {
    let part = query.contains.as_deref().map(SearchText::new);
    accounts.retain(|listed @ ListedAccount { account, state, expires_ms, is_expired, .. }| {
        let expires_by = |limit_ms| {
            let has_expiring_pack = listed.packs_expiring_by(limit_ms).next().is_some();
            has_expiring_pack || !is_expired && expires_ms.is_some_and(|end_ms| end_ms <= limit_ms)
        };
        query.state.is_none_or(|wanted| wanted == *state)
            && query.expires_before_ms.is_none_or(expires_by)
            && part.as_ref().is_none_or(|part| part.is_in(&format!("{}@{}", account.name(), account.home())))
    });
}

/// Returns true if the next page begins further down the list than this one. Unsettled payments come first.
fn makes_progress(before: Option<PaymentCursor>, next: Option<PaymentCursor>) -> bool {
    let place = |cursor: PaymentCursor| (cursor.node().is_some(), cursor);
    before.is_none() || next.map(place) < before.map(place)
}

/// Returns true if a query limits the amount, and names no account that would determine its unit.
fn is_for_own_unit(query: &PaymentsQuery) -> bool {
    let all = PaymentsQuery::default();
    let limits_amount = (query.min_amount, query.max_amount) != (all.min_amount, all.max_amount);
    limits_amount && query.account.or(query.payer).or(query.payee).is_none()
}
