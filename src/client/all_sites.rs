//! The balance and the holds of an account at all sites (S12).
//!
//! A *site* is a node at which an account can pay. One node gives the whole answer from its chain. The other sites are
//! asked only for the entries that they have not settled yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::reads::is_too_old;
use super::{Client, ClientError, FromNode, Hold, HoldPage, ReadLevel, WholeBalance, millis};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, ReplyBody};

/// Time limit for the other sites. Without their answers, the chain counts.
const SITES_WITHIN: Duration = Duration::from_secs(1);

impl Client {
    /// Reads the balance of an account at all sites, with one total. Any node answers, also while the home is down.
    ///
    /// A part whose site does not answer within a second is as the chain has it, and has no
    /// [`spendable`](super::PartBalance::spendable). No answer is older than a state that this client has seen.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account does not exist.
    pub async fn whole_balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        deadline: Duration,
    ) -> Result<FromNode<WholeBalance>, ClientError> {
        let ask = |read, within| CallBody::WholeBalance { account, read, seen: self.seen(), within_ms: millis(within) };
        let (mut node, mut first, peers_up) =
            match self.ask(Some(account.home()), true, deadline, |within| ask(read, within)).await {
                Ok((node, ReplyBody::WholeBalance { balance, peers_up })) => (node, balance, peers_up),
                Ok((node, _)) => return Err(self.unexpected_response(node, "a balance")),
                Err(error) if is_too_old(&error) => return self.balance_at_older_nodes(account, read, deadline).await,
                Err(error) => return Err(error),
            };
        self.record_height(first.height);
        let sites = first.parts.iter().map(|part| part.site).filter(|site| peers_up.contains(site)).collect();
        let mut others = Vec::new();
        for (site, answer) in self.ask_sites(sites, deadline, |within| ask(ReadLevel::Local, within)).await {
            let ReplyBody::WholeBalance { mut balance, .. } = answer else { continue };
            // The entries of the home must never be left out, so its answer comes first.
            if site == self.directory.serving_node(account.home()) {
                balance.not_heard.clone_from(&first.not_heard);
                (node, first, balance) = (site, balance, first);
            }
            others.push(balance);
        }
        let balance = first.with_answers(&others);
        self.record_height(balance.height);
        Ok(FromNode { node, told: balance })
    }

    /// Lists up to `count` open holds on an account and for it, wherever they were made. `after` is
    /// [`HoldPage::next`] of the previous page, or `None` for the first one.
    ///
    /// # Errors
    /// As [`Client::whole_balance`].
    pub async fn hold_page(
        &self,
        account: AccountId,
        after: Option<(AccountId, TransferId)>,
        count: usize,
        deadline: Duration,
    ) -> Result<FromNode<HoldPage>, ClientError> {
        let count = count.max(1);
        let ask = |_| CallBody::HoldPage { account, after, count: count as u64, seen: self.seen() };
        let (node, first, peers_up) = match self.ask(Some(account.home()), true, deadline, ask).await {
            Ok((node, ReplyBody::HoldPage { page, peers_up })) => (node, page, peers_up),
            Ok((node, _)) => return Err(self.unexpected_response(node, "holds")),
            Err(error) if is_too_old(&error) => {
                return self.holds_at_older_nodes(account, after, count, deadline).await;
            }
            Err(error) => return Err(error),
        };
        self.record_height(first.height);
        let (height, mut not_heard) = (first.height, first.not_heard.clone());
        let mut pages = BTreeMap::from([(node, first)]);
        for (site, answer) in self.ask_sites(peers_up, deadline, ask).await {
            if let ReplyBody::HoldPage { page, .. } = answer {
                not_heard.remove(&site);
                pages.insert(site, page);
            }
        }
        // Holds beyond the end of any page may have gaps between them.
        let end = pages.values().filter_map(|page| page.next).min();
        let source = |hold: &Hold| {
            Some(self.directory.serving_node(hold.from.home())).filter(|site| pages.contains_key(site)).unwrap_or(node)
        };
        let holds = pages.iter().flat_map(|(site, page)| page.holds.iter().filter(|hold| source(hold) == *site));
        let holds = holds.filter(|hold| end.is_none_or(|end| hold.key() <= end)).cloned().collect();
        let page = HoldPage::new(height, holds, count);
        Ok(FromNode { node, told: HoldPage { next: page.next.or(end), not_heard, ..page } })
    }

    /// Asks these sites at the same time, and returns the answers that come soon.
    async fn ask_sites(
        &self,
        sites: BTreeSet<NodeId>,
        deadline: Duration,
        ask: impl Fn(Duration) -> CallBody,
    ) -> Vec<(NodeId, ReplyBody)> {
        let within = deadline.min(SITES_WITHIN);
        let answers = sites.into_iter().map(|site| timeout(within, self.ask(Some(site), false, within, &ask)));
        join_all(answers).await.into_iter().flatten().flatten().collect()
    }
}
