//! The balance and the holds of an account at all sites (S12).
//!
//! A *site* is a node at which an account can pay. One node gives the whole answer from its chain. The other sites are
//! asked only for the entries that they have not settled yet. A *part* is the money of the account at one site. A
//! *limited site* is a shop whose key may be stolen, so it is believed only about its own part.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout};

use super::in_time::SITES_WITHIN;
use crate::client::{Client, ClientError, FromNode, Hold, HoldPage, NodeError, ReadLevel, WholeBalance, millis};
use crate::ledger::PartBalance;
use crate::types::{AccountId, Height, NodeId, TransferId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody};

/// Maximum number of times that the sites are asked again because their answers are from different chains.
pub(super) const REPETITIONS_MAX: usize = 8;

/// The balance according to one node's chain and log, with the peers that this node reaches.
struct FirstAnswer {
    balance: FromNode<WholeBalance>,
    peers_up: BTreeSet<NodeId>,
}

impl FirstAnswer {
    fn of(node: NodeId, reply: ReplyBody) -> Option<Self> {
        let ReplyBody::WholeBalance { balance, peers_up } = reply else { return None };
        Some(Self { balance: FromNode { node, told: balance }, peers_up })
    }
}

/// The latest balance that each node has reported.
struct SiteBalances {
    /// The node whose unsettled entries are never left out: the home, if it has answered.
    first: FromNode<WholeBalance>,
    others: BTreeMap<NodeId, WholeBalance>,
    home: NodeId,
}

impl SiteBalances {
    fn add(&mut self, client: &Client, answers: Vec<(NodeId, ReplyBody)>) {
        for (node, answer) in answers {
            let ReplyBody::WholeBalance { mut balance, .. } = answer else { continue };
            if node == self.home || node == self.first.node {
                balance.not_heard.clone_from(&self.first.not_heard);
                let previous = std::mem::replace(&mut self.first, FromNode { node, told: balance });
                self.others.extend((previous.node != node).then_some((previous.node, previous.told)));
            } else if client.directory.believes(node) {
                self.others.insert(node, balance);
            } else {
                self.others.insert(node, only_own_part(&self.first, node, &balance));
            }
        }
    }

    fn combine(&self) -> WholeBalance {
        self.first.with_answers(&self.others.values().cloned().collect::<Vec<_>>())
    }

    /// Returns the number of parts that their sites have reported, and that `combined` has only from its chain.
    fn count_left_out(&self, combined: &WholeBalance) -> usize {
        let reported = self.others.values().flat_map(WholeBalance::current_parts);
        reported.filter(|own| combined.current_parts().all(|part| part.account != own.account)).count()
    }

    fn nodes(&self) -> BTreeSet<NodeId> {
        self.others.keys().copied().chain([self.first.node]).collect()
    }
}

/// # Read balances
impl Client {
    /// Returns the balance of an account at all sites, with its total. Any node can answer, even while the home site is
    /// down.
    ///
    /// If a site does not respond within a second, its site balance is taken from the chain, and has no
    /// [`spendable`](crate::client::PartBalance::spendable). The answer is never older than a state that this client
    /// has already seen.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account does not exist.
    pub async fn whole_balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        deadline: Duration,
    ) -> Result<FromNode<WholeBalance>, ClientError> {
        Ok(self.read_whole_balance(account, read, deadline).await?.0)
    }

    /// Like [`Client::whole_balance`]. Also returns true if the answering node may not reach all sites.
    pub(super) async fn read_whole_balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        deadline: Duration,
    ) -> Result<(FromNode<WholeBalance>, bool), ClientError> {
        let FirstAnswer { balance: first, peers_up } = self.first_balance(account, read, deadline).await?;
        let node = first.node;
        self.record_height_of(node, first.height);

        // An offline site cannot catch up with the blocks that this client has seen, but its log may still continue
        // them. Only the home must have them, because its answer replaces the first one.
        let home = self.directory.serving_node(account.home());
        let ask = |site, within| {
            let seen = if site == home || peers_up.contains(&site) || site == node { self.seen() } else { Height(0) };
            CallBody::WholeBalance { account, read: ReadLevel::Local, seen, within_ms: millis(within) }
        };

        // Only a site itself knows the unsettled payments out of its part.
        let sites = self.sites_with_unsettled_entries(&first, &peers_up);
        let mut answers = SiteBalances { first, others: BTreeMap::new(), home };
        answers.add(self, self.ask_sites(sites, deadline, &ask).await);
        let balance = self.combine_at_one_height(&mut answers, deadline, &ask).await;

        self.record_height_of(answers.first.node, balance.height);
        Ok((FromNode { node: answers.first.node, told: balance }, self.misses_a_site(node, &peers_up)))
    }

    /// Returns the balance as one node knows it, which is the home if that answers in time.
    async fn first_balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        deadline: Duration,
    ) -> Result<FirstAnswer, ClientError> {
        let ask = |within| CallBody::WholeBalance { account, read, seen: self.seen(), within_ms: millis(within) };
        // A fresh read waits for a settlement, which may take longer.
        let head_start = if read == ReadLevel::Fresh { deadline } else { head_start_within(deadline) };

        match self.ask_first_or_own_site(account.home(), head_start, deadline, ask).await {
            Ok((node, reply)) => {
                FirstAnswer::of(node, reply).ok_or_else(|| self.unexpected_response(node, "a balance"))
            }
            Err(error) if read == ReadLevel::Local => self.balance_of_new_account(account, error, deadline).await,
            Err(error) => Err(error),
        }
    }

    /// Returns the sites that may have unsettled entries of the account, and are likely to answer.
    fn sites_with_unsettled_entries(
        &self,
        first: &FromNode<WholeBalance>,
        peers_up: &BTreeSet<NodeId>,
    ) -> BTreeSet<NodeId> {
        let with_parts =
            first.parts.iter().map(|part| part.site).chain(self.sites_with_new_parts(first.node, peers_up));

        // A till reaches its own site even if the other nodes do not.
        let till_site = self.known_till().map(|till| till.site).filter(|site| *site != first.node);
        with_parts.filter(|site| peers_up.contains(site)).chain(till_site).collect()
    }

    /// Combines the answers of the sites. If a block has changed the account between two answers, they do not fit
    /// together, so all nodes are asked again for a limited time. The result is the one that leaves out the fewest sites.
    async fn combine_at_one_height(
        &self,
        answers: &mut SiteBalances,
        deadline: Duration,
        ask: &impl Fn(NodeId, Duration) -> CallBody,
    ) -> WholeBalance {
        let until = Instant::now() + deadline.min(SITES_WITHIN);
        let mut best = answers.combine();

        for _ in 0..REPETITIONS_MAX {
            let left = until.saturating_duration_since(Instant::now());
            if answers.count_left_out(&best) == 0 || left.is_zero() {
                break;
            }

            answers.add(self, self.ask_sites(answers.nodes(), left, ask).await);
            let again = answers.combine();
            if answers.count_left_out(&again) <= answers.count_left_out(&best) {
                best = again;
            }
        }
        best
    }

    /// Asks the home again, if it is one of the given nodes and another node does not know the account. Otherwise
    /// returns `error`.
    ///
    /// An offline home passes a read on to a node with a longer chain, although only the home knows the accounts that it
    /// has opened since. The client has seen no state of such an account, so the home's height does not matter.
    async fn balance_of_new_account(
        &self,
        account: AccountId,
        error: ClientError,
        within: Duration,
    ) -> Result<FirstAnswer, ClientError> {
        let home = self.directory.serving_node(account.home());
        let is_unknown_elsewhere = matches!(
            error.node_error().as_deref(),
            Some(NodeError::Failed { node, failure }) if *node != home && failure.code == FailureCode::UnknownAccount
        );
        if !is_unknown_elsewhere || !self.given_nodes().contains(&home) {
            return Err(error);
        }
        let ask = CallBody::WholeBalance { account, read: ReadLevel::Local, seen: Height(0), within_ms: 0 };
        let reply = self.try_once(home, Instant::now() + within.min(SITES_WITHIN), ask).await;
        reply.ok().and_then(|reply| FirstAnswer::of(home, reply)).ok_or(error)
    }

    /// Returns the sites to ask for remote parts that no block has yet (A3): the client's own site, whose last sale
    /// must count, and all its given nodes if `node` misses a peer, without which no block may be made.
    pub(super) fn sites_with_new_parts(&self, node: NodeId, peers_up: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        match self.misses_a_site(node, peers_up) {
            true => self.given_nodes(),
            false => self.directory.first_given_node().into_iter().collect(),
        }
    }

    /// Returns true if the bank has a site besides `node` and its connected peers.
    pub(in crate::client) fn misses_a_site(&self, node: NodeId, peers_up: &BTreeSet<NodeId>) -> bool {
        let is_missed =
            |site: &NodeId| *site != node && self.directory.serving_node(*site) == *site && !peers_up.contains(site);
        self.directory.homes().keys().any(is_missed)
    }

    /// Lists up to `count` open holds in which an account is the payer or the payee, from all sites. `after` is
    /// [`HoldPage::next`] of the previous page, or `None` for the first page.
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
        self.hold_page_from(account.home(), account, after, count, deadline).await
    }

    /// Like [`Client::hold_page`], and asks the node `first` before any other.
    pub(crate) async fn hold_page_from(
        &self,
        first: NodeId,
        account: AccountId,
        after: Option<(AccountId, TransferId)>,
        count: usize,
        deadline: Duration,
    ) -> Result<FromNode<HoldPage>, ClientError> {
        let count = count.max(1);
        let ask = |_| CallBody::HoldPage { account, after, count: count as u64, seen: self.seen() };
        let head_start = head_start_within(deadline);
        let (node, reply) = self.ask_first_or_own_site(first, head_start, deadline, ask).await?;
        let ReplyBody::HoldPage { page: first, peers_up } = reply else {
            return Err(self.unexpected_response(node, "holds"));
        };
        self.record_height_of(node, first.height);

        // Only a site itself knows its unsettled holds.
        let height = first.height;
        let mut not_heard = first.not_heard.clone();
        let mut pages = BTreeMap::from([(node, first)]);
        for (site, answer) in self.ask_sites(peers_up, deadline, |_, within| ask(within)).await {
            // A limited site could hide the holds of all others behind an early end of its page (T4).
            if let ReplyBody::HoldPage { page, .. } = answer
                && (page.next.is_none() || self.directory.believes(site))
            {
                not_heard.remove(&site);
                pages.insert(site, page);
            }
        }

        // Holds beyond the end of any page may have gaps between them.
        let end = pages.values().filter_map(|page| page.next).min();
        let source = |hold: &Hold| {
            let site = self.directory.serving_node(hold.from.home());
            if pages.contains_key(&site) { site } else { node }
        };
        let holds = pages.iter().flat_map(|(site, page)| page.holds.iter().filter(|hold| source(hold) == *site));
        let holds = holds.filter(|hold| end.is_none_or(|end| hold.key() <= end)).cloned().collect();
        let page = HoldPage::new(height, holds, count);
        Ok(FromNode { node, told: HoldPage { next: page.next.or(end), not_heard, ..page } })
    }

    /// Asks these sites at the same time, and returns the answers that come soon.
    pub(super) async fn ask_sites(
        &self,
        sites: BTreeSet<NodeId>,
        deadline: Duration,
        ask: impl Fn(NodeId, Duration) -> CallBody,
    ) -> Vec<(NodeId, ReplyBody)> {
        let within = self.sites_within(deadline);
        let ask = &ask;
        let answer_of = |site| timeout(within, self.ask(Some(site), false, within, move |left| ask(site, left)));
        let answers = sites.into_iter().map(answer_of);
        join_all(answers).await.into_iter().flatten().flatten().collect()
    }
}

/// Returns the time for which the home is asked alone. The client's own site keeps at least half of the deadline.
fn head_start_within(deadline: Duration) -> Duration {
    SITES_WITHIN.min(deadline / 2)
}

/// Returns the first answer, with the unsettled entries that a limited site reports of its own part (T4).
pub(super) fn only_own_part(first: &WholeBalance, site: NodeId, answer: &WholeBalance) -> WholeBalance {
    let mut balance = first.clone();
    for part in balance.parts.iter_mut().filter(|part| part.site == site) {
        let settled = |part: &PartBalance| (part.account, part.site, part.settled, part.watermark);
        *part = answer.parts.iter().find(|own| settled(own) == settled(part)).copied().unwrap_or(*part);
    }
    balance
}
