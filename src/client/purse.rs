//! Accounts that several sites can spend from: the amount at each site, and one statement for all sites.
//!
//! A *site* is a node at which an account can pay. A *part* is the money of the account at one site, and the *purse* is
//! all parts together.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::error::NodeError;
use super::{
    Client, ClientError, Heard, PastBalance, ReadLevel, StatementEntry, StatementPage, StatementPages, millis,
    moment_after,
};
use crate::types::{AccountId, Amount, Height, NodeId};
use crate::wire::client::{Ask, Failure, FailureCode, Told};

/// Time limit for optional parts of an answer.
const WITHIN: Duration = Duration::from_secs(1);

/// Pause before all parts of a statement are read again because a block was added between them.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The settled entries of an account at all sites, the newest first. Transfers between the sites are left out.
pub struct WholeStatement {
    purse: AccountId,
    /// The node that was asked first, the height of the statement, and the sums at the end of the period.
    pub head: Heard<StatementPage>,
    parts: Vec<(StatementPages, VecDeque<StatementEntry>)>,
}

impl WholeStatement {
    fn new(account: AccountId, first_pages: Vec<(StatementPages, Heard<StatementPage>)>) -> Self {
        let sum = |of: fn(&StatementPage) -> Option<Amount>| {
            let amounts = first_pages.iter().filter_map(|(_, first)| of(&first.told));
            amounts.reduce(|sum, amount| sum.checked_add(amount).unwrap_or(sum))
        };
        let mut head =
            Heard { node: first_pages[0].1.node, told: StatementPage::new(account, first_pages[0].1.told.height) };
        (head.told.settled, head.told.uncovered) = (sum(|page| page.settled), sum(|page| page.uncovered));
        let parts = first_pages.into_iter().map(|(pages, first)| (pages, first.told.entries.into())).collect();
        Self { purse: account, head, parts }
    }

    /// Returns the next entry, or `None` after the last one.
    ///
    /// # Errors
    /// As [`Client::balance_at`]. The call can be repeated for the same entry.
    pub async fn next(&mut self) -> Result<Option<StatementEntry>, ClientError> {
        loop {
            for (pages, entries) in &mut self.parts {
                while entries.is_empty()
                    && let Some(page) = pages.next().await?
                {
                    entries.extend(page.told.entries);
                }
            }
            let newest = |(part, (_, entries)): (usize, &(StatementPages, VecDeque<StatementEntry>))| {
                entries.front().map(|entry| (entry.height, entry.time_ms, part))
            };
            let heads = self.parts.iter().enumerate().filter_map(newest);
            let Some((.., part)) = heads.max() else { return Ok(None) };
            let next = self.parts[part].1.pop_front();
            let is_internal = |entry: &StatementEntry| match entry.other {
                Some(other) => self.parts.len() > 1 && other.purse() == self.purse.purse(),
                // The site opened its share for a payment.
                None => part > 0 && entry.credit == Amount::ZERO,
            };
            if !next.as_ref().is_some_and(is_internal) {
                return Ok(next);
            }
        }
    }
}

impl Client {
    /// Makes a node give the money of shared accounts to the other sites, and accept none until it restarts.
    ///
    /// Returns the height of the chain that contains these transfers, and the nodes that did not respond. Their own
    /// transfers to this node may still arrive.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the node has left the bank.
    pub async fn drain(
        &self,
        node: NodeId,
        deadline: Duration,
    ) -> Result<Heard<(Height, BTreeSet<NodeId>)>, ClientError> {
        self.nodes(deadline).await?;
        if let Some(heir) = self.heirs().get(&node) {
            // Its heir would be drained instead, and its customers could not pay.
            let message =
                format!("{node} has left the bank, and {heir} serves its customers: there is nothing to drain");
            let failure = Failure { code: FailureCode::BadCall, message };
            return Err(ClientError::of(Arc::new(NodeError::Failed { node: *heir, failure })));
        }
        let ask = |within| Ask::Drain { within_ms: millis(within) };
        let (node, response) = self.ask_with_attempt_limit(Some(node), false, deadline, deadline, ask).await?;
        let Told::Settled { height, not_heard } = response else {
            return Err(self.unexpected_response(node, "a height"));
        };
        self.record_height(height);
        Ok(Heard { node, told: (height, not_heard) })
    }

    /// Returns the amounts of an account that other sites can spend. If a site does not respond soon, its settled
    /// balance counts.
    pub async fn elsewhere(&self, account: AccountId) -> BTreeMap<NodeId, Amount> {
        let parts = self.other_parts(account, WITHIN).await.unwrap_or_default();
        let amounts = parts.into_iter().map(async |(part, settled)| {
            let now = self.balance(part, ReadLevel::Local, WITHIN).await.ok();
            (part.home(), now.and_then(|now| now.told.spendable).unwrap_or(settled))
        });
        // The heir of a site that has left the bank has its share.
        let (heirs, mut elsewhere) = (self.heirs(), BTreeMap::<NodeId, Amount>::new());
        for (site, amount) in join_all(amounts).await.into_iter().filter(|(_, amount)| *amount > Amount::ZERO) {
            let at = elsewhere.entry(heirs.get(&site).copied().unwrap_or(site)).or_default();
            *at = at.checked_add(amount).unwrap_or(amount);
        }
        elsewhere
    }

    /// Returns the other accounts that share the money of `account`, one for each site, with their settled balances.
    pub(super) async fn other_parts(
        &self,
        account: AccountId,
        within: Duration,
    ) -> Result<BTreeMap<AccountId, Amount>, ClientError> {
        let nodes = self.nodes(within).await?;
        let parts = nodes.into_keys().chain(self.heirs().into_keys()).filter_map(|site| account.purse().at(site).ok());
        let settled = parts.filter(|part| *part != account).map(async |part| {
            let (read, within_ms) = (ReadLevel::Settled, millis(within));
            let ask = || Ask::Balance { account: part, read, seen: self.seen(), within_ms };
            // Any node knows this balance. Start with the home of the account, like other reads.
            match self.ask_any(Some(account.home()), ask, within).await {
                Ok(Heard { told: Told::Balance(balance), .. }) if balance.account == part => {
                    Ok(Some((part, balance.settled)))
                }
                Ok(Heard { node, .. }) => Err(self.unexpected_response(node, "a balance")),
                Err(error) if error.code() == "unknown_account" => Ok(None),
                Err(error) => Err(error),
            }
        });
        let settled = join_all(settled).await.into_iter().collect::<Result<Vec<_>, ClientError>>()?;
        let parts: BTreeMap<_, _> = settled.into_iter().flatten().collect();
        // Without the account that its name mentions, this one is an ordinary account, and so are the others (S1).
        let is_whole = account.purse() == account || parts.contains_key(&account.purse());
        Ok(if is_whole { parts } else { BTreeMap::new() })
    }

    /// Returns a past balance like [`Client::balance_at`], for all sites together.
    ///
    /// # Errors
    /// As [`Client::balance_at`].
    pub async fn whole_balance_at(
        &self,
        account: AccountId,
        unix_ms: u64,
        deadline: Duration,
    ) -> Result<Heard<PastBalance>, ClientError> {
        let Heard { node, told: page } = self.whole_statement(account, unix_ms..unix_ms, deadline).await?.head;
        let (settled, uncovered) = (page.settled.unwrap_or_default(), page.uncovered.unwrap_or_default());
        Ok(Heard { node, told: PastBalance { account, settled, uncovered, height: page.height } })
    }

    /// Returns a statement like [`Client::statement`], for all sites together. For a share, it has the entries of its
    /// site only.
    ///
    /// # Errors
    /// As [`Client::balance_at`].
    pub async fn whole_statement(
        &self,
        account: AccountId,
        period: Range<u64>,
        page_within: Duration,
    ) -> Result<WholeStatement, ClientError> {
        let until = moment_after(Instant::now(), page_within);
        let begin = async |account: &AccountId| {
            let mut pages = self.statement(*account, period.clone(), page_within);
            let first = pages.next().await?;
            first.map(|first| (pages, first)).ok_or_else(|| self.unexpected_response(account.home(), "a statement"))
        };
        let others = match account.is_share() {
            true => BTreeMap::new(),
            false => match self.other_parts(account, page_within).await {
                Ok(others) => others,
                // If the bank has no statements, this call returns a clearer error.
                Err(error) => return begin(&account).await.and(Err(error)),
            },
        };
        let accounts: Vec<_> = [account].into_iter().chain(others.into_keys()).collect();
        loop {
            let first_pages =
                join_all(accounts.iter().map(begin)).await.into_iter().collect::<Result<Vec<_>, ClientError>>()?;
            // A transfer between two sites must be in both parts, or in neither.
            if first_pages.iter().all(|(_, first)| first.told.height == first_pages[0].1.told.height) {
                return Ok(WholeStatement::new(account, first_pages));
            }
            if Instant::now() >= until {
                return Err(self.unexpected_response(
                    first_pages[0].1.node,
                    "all parts of the statement at one height; ask again",
                ));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
