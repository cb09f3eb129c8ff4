//! The basic reads, of a balance and of the genesis, and requests for a settlement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::asking::MoreAnswers;
use crate::client::error::{ClientError, NodeError};
use crate::client::{Client, millis, moment_after};
use crate::ledger::Genesis;
use crate::types::{AccountId, Height, NodeId, UnitTable};
use crate::wire::client::{Balance, CallBody, Failure, FailureCode, ReadLevel, ReplyBody};
use crate::wire::offload::offload;

/// An answer, and the node that it came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FromNode<T> {
    /// The node that answered.
    pub node: NodeId,
    /// The answer.
    pub told: T,
}

impl<T> std::ops::Deref for FromNode<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.told
    }
}

/// The height after a settlement, and the nodes that it has not heard.
type SettlementResult = FromNode<(Height, BTreeSet<NodeId>)>;

impl Client {
    /// Returns the balance of an account at its home site only. [`Client::whole_balance`] includes the other sites.
    ///
    /// The home site is asked first, because only it knows how much the account can spend. Any other node can return
    /// the settled balance. The answer is never older than a state that this client has already seen.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the account does not exist.
    pub async fn balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        deadline: Duration,
    ) -> Result<FromNode<Balance>, ClientError> {
        let ask = |within| CallBody::Balance { account, read, seen: self.seen(), within_ms: millis(within) };
        let may_ask_others = read == ReadLevel::Settled;
        let (node, response) = self.ask(Some(account.home()), may_ask_others, deadline, ask).await?;
        let ReplyBody::Balance(balance) = response else { return Err(self.unexpected_response(node, "a balance")) };
        self.record_height_of(node, balance.height);
        Ok(FromNode { node, told: balance })
    }

    /// Returns the genesis of the bank: its nodes and opening balances.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn genesis(&self, node: Option<NodeId>, deadline: Duration) -> Result<FromNode<Genesis>, ClientError> {
        self.boxed_genesis(node, deadline).await
    }

    fn boxed_genesis(
        &self,
        node: Option<NodeId>,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<FromNode<Genesis>, ClientError>> {
        Box::pin(async move {
            let until = moment_after(Instant::now(), deadline);
            let (node, response) =
                self.ask(node, node.is_none(), deadline, |_| CallBody::Genesis { after: None }).await?;
            let rest = move |after| async move {
                let left = until.saturating_duration_since(Instant::now());
                self.ask(Some(node), false, left, |_| CallBody::Genesis { after }).await.map(|(_, response)| response)
            };
            let genesis = self.whole_genesis(node, response, rest).await?;
            Ok(FromNode { node, told: genesis })
        })
    }

    /// Completes a genesis after its first page. `ask` requests the page that follows an account.
    async fn whole_genesis<E: From<ClientError>, F: Future<Output = Result<ReplyBody, E>>>(
        &self,
        node: NodeId,
        first: ReplyBody,
        ask: impl Fn(Option<AccountId>) -> F,
    ) -> Result<Genesis, E> {
        let no_answer = || self.unexpected_response(node, "the genesis of its bank");
        let ReplyBody::Genesis(mut pages) = first else { return Err(no_answer().into()) };
        while !pages.is_whole() {
            let ReplyBody::Genesis(next) = ask(pages.last()).await? else { return Err(no_answer().into()) };
            let added = offload(next.opening.len(), move || pages.add(next).then_some(pages));
            pages = added.await.ok_or_else(no_answer)?;
        }

        let known = self.known_units();
        let id = self.lineage().map(|lineage| lineage.genesis());
        let genesis = offload(pages.opening.len(), move || {
            // The genesis has the first units of the bank. Its hash determines their number.
            let with_first = |count: usize| {
                let units = UnitTable::new(pages.unit).with(known.further()[..count].iter().copied()).ok()?;
                Genesis::with_units(pages.nodes.clone(), pages.opening.clone(), &units).ok()
            };
            (0..=known.further().len()).filter_map(with_first).find(|genesis| Some(genesis.id()) == id)
        });
        genesis.await.ok_or_else(|| no_answer().into())
    }

    /// Settles the logs of all reachable nodes. Returns the new height, and the nodes whose entries are not included.
    ///
    /// # Errors
    /// [`ClientError`].
    #[doc(hidden)]
    pub async fn settle(
        &self,
        node: Option<NodeId>,
        deadline: Duration,
    ) -> Result<FromNode<(Height, BTreeSet<NodeId>)>, ClientError> {
        self.boxed_settle(node, deadline).await
    }

    fn boxed_settle(
        &self,
        node: Option<NodeId>,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<SettlementResult, ClientError>> {
        Box::pin(async move {
            let ask = |within| CallBody::Settle { within_ms: millis(within) };
            let until = moment_after(Instant::now(), deadline);
            let first = if node.is_some() { node } else { self.able_node(deadline).await };
            let left = until.saturating_duration_since(Instant::now());
            let (node, response) = self.ask_with_attempt_limit(first, node.is_none(), left, left, ask).await?;
            self.read_settlement(node, response)
        })
    }

    /// Makes a node hand its site balances over to the other sites, and accept no new ones until it restarts.
    ///
    /// Returns the height of the chain that contains these transfers, and the unreachable nodes, whose own transfers to
    /// this node may still arrive.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the node has left the bank.
    #[doc(hidden)]
    pub async fn drain(
        &self,
        node: NodeId,
        deadline: Duration,
    ) -> Result<FromNode<(Height, BTreeSet<NodeId>)>, ClientError> {
        self.nodes(deadline).await?;
        if let Some(successor) = self.heirs().get(&node) {
            // Its successor would be drained instead, and its customers could not pay.
            let message =
                format!("{node} has left the bank, and {successor} serves its customers, so there is nothing to drain");
            let failure = Failure::new(FailureCode::BadCall, message);
            return Err(ClientError::of(Arc::new(NodeError::Failed { node: *successor, failure })));
        }
        let ask = |within| CallBody::Drain { within_ms: millis(within) };
        let (node, response) = self.ask_with_attempt_limit(Some(node), false, deadline, deadline, ask).await?;
        self.read_settlement(node, response)
    }

    fn read_settlement(&self, node: NodeId, response: ReplyBody) -> Result<SettlementResult, ClientError> {
        let ReplyBody::Settled { height, not_heard } = response else {
            return Err(self.unexpected_response(node, "a height"));
        };
        self.record_height_of(node, height);
        Ok(FromNode { node, told: (height, not_heard) })
    }

    /// Returns the genesis of each node, and the errors of nodes that did not answer. Asks all nodes at the same time.
    ///
    /// # Errors
    /// [`ClientError`] if no node could be reached.
    #[doc(hidden)]
    pub async fn geneses(
        &self,
        deadline: Duration,
    ) -> Result<(BTreeMap<NodeId, Genesis>, BTreeMap<NodeId, ClientError>), ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let nodes = self.nodes(deadline).await?;
        let mut geneses = BTreeMap::new();
        let ask = move |node| async move {
            let page = move |after| self.try_once(node, until, CallBody::Genesis { after });
            self.whole_genesis(node, page(None).await?, page).await
        };
        let not_heard = self.ask_each(nodes.into_keys(), until, ask, |node, genesis| {
            geneses.insert(node, genesis);
            Ok(MoreAnswers::Needed)
        });
        let not_heard = not_heard.await;
        Ok((geneses, not_heard))
    }
}
