//! Answers a client's questions about the balance and the holds of an account.
//!
//! A [`ReadLevel`] says how recent a balance must be: a `Settled` one comes from the chain, and for a `Fresh` one the
//! logs of all nodes are settled first. `seen` is the greatest height that the client has seen; a node with a shorter
//! chain does not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::yield_now;

use crate::actors::message::{AccountView, ReadHolds, ReadHoldsAfter, ReadWholeBalance};
use crate::ledger::HoldId;
use crate::ledger::Obstacle;
use crate::output::render::obstacle_text;
use crate::service::callers::caller::Reads;
use crate::service::patience::{PATIENCE, await_reply};
use crate::service::{Service, failure, stopped};
use crate::types::{AccountId, Amount, Height, NodeId, unreachable_text};
use crate::wire::client::{
    Balance, Failure, FailureCode, FailureFact, HOLDS_TOLD_MAX, Hold, HoldPage, ReadLevel, ReplyBody, Status,
};
use crate::wire::reach::Budget;
use crate::wire::remarks::waiting_text;

impl AccountView {
    /// Returns true if only the log of this node has the account.
    fn is_unsettled(&self) -> bool {
        self.settled.is_none() && self.spendable.is_some()
    }
}

/// Maximum number of holds that the Ledger reads in one turn, so that payments need not wait for a long list.
const HOLDS_BATCH_MAX: usize = 4_096;

impl Service {
    /// Returns the balance of an account at all sites (S12).
    pub(in crate::service) async fn whole_balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        seen: Height,
        within: Duration,
        budget: Option<&Budget>,
    ) -> Result<ReplyBody, Failure> {
        if read != ReadLevel::Settled {
            self.check_readable(budget).await?;
        }
        let not_heard = self.collect_if_fresh(read, within, budget).await?;

        let (reply_to, balance) = oneshot::channel();
        self.ports.whole_balance.send(ReadWholeBalance { account, reply_to }).await.map_err(|_| stopped())?;
        let mut balance = await_reply(balance, PATIENCE).await?;
        check_height(balance.height, seen)?;
        // The ledger also reports an account whose opening is only in its log (A3).
        let may_be_unsettled = read == ReadLevel::Settled && balance.settled() == Amount::ZERO;
        if balance.parts.is_empty() || may_be_unsettled && self.account(account.whole()).await?.is_unsettled() {
            return Err(self.unknown_account(account, budget).await);
        }
        balance.not_heard = not_heard;
        Ok(ReplyBody::WholeBalance { balance, peers_up: self.board_status().await?.peers_up })
    }

    /// Returns the balance of an account at its home, or of a part at its site.
    pub(in crate::service) async fn balance(
        &self,
        account: AccountId,
        read: ReadLevel,
        seen: Height,
        within: Duration,
    ) -> Result<Balance, Failure> {
        if read != ReadLevel::Settled {
            // A node that lacks blocks does not know whose accounts it has taken over.
            self.check_ready().await?;
            // This node may be the heir of the node in the account's name (R18).
            let home = match account.home() == self.node {
                true => self.node,
                false => self.read_members().await?.home_of(account.home()),
            };
            if home != self.node {
                return Err(failure(FailureCode::NotHome, format!("this account belongs to {home}. Ask that node")));
            }
        }
        let not_heard = self.collect_if_fresh(read, within, None).await?;
        let AccountView { height, settled, spendable, state } = self.account(account).await?;
        check_height(height, seen)?;
        let is_opened_in_log = spendable.is_some() && read != ReadLevel::Settled;
        let settled = settled.or(is_opened_in_log.then_some(Amount::ZERO));
        let Some(settled) = settled else { return Err(self.unknown_account(account, None).await) };
        Ok(Balance { account, spendable, settled, height, not_heard, state })
    }

    /// Checks that the chain has an account, or that this node has opened it. Returns the height of the chain.
    async fn check_exists(&self, account: AccountId, seen: Height, budget: Option<&Budget>) -> Result<Height, Failure> {
        let AccountView { height, settled, spendable, .. } = self.account(account).await?;
        check_height(height, seen)?;
        if settled.or(spendable).is_some() { Ok(height) } else { Err(self.unknown_account(account, budget).await) }
    }

    pub(in crate::service) async fn holds(&self, account: AccountId) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let (reply_to, holds) = oneshot::channel();
        self.ports.holds.send(ReadHolds { account, reply_to }).await.map_err(|_| stopped())?;
        let holds = await_reply(holds, PATIENCE).await?;
        if holds.is_empty() {
            self.check_exists(account, Height(0), None).await?;
        }
        Ok(ReplyBody::Holds(holds.into_iter().take(HOLDS_TOLD_MAX).map(Hold::from).collect()))
    }

    /// Returns a page of the holds that the client may read. The cursor `next` never names a hidden hold.
    pub(super) async fn hold_page(
        &self,
        account: AccountId,
        mut after: Option<HoldId>,
        count: u64,
        seen: Height,
        reads: &Reads,
        budget: Option<&Budget>,
    ) -> Result<ReplyBody, Failure> {
        self.check_readable(budget).await?;
        let height = self.check_exists(account, seen, budget).await?;
        let count = usize::try_from(count).unwrap_or(usize::MAX).clamp(1, HOLDS_TOLD_MAX);
        // An extra hold shows whether there is a next page.
        let mut holds = Vec::new();
        let mut batch_len = HOLDS_BATCH_MAX.min(count + 1);
        loop {
            let (reply_to, batch) = oneshot::channel();
            let read = ReadHoldsAfter { account, after, count: batch_len, reply_to };
            self.ports.holds_after.send(read).await.map_err(|_| stopped())?;
            let batch = await_reply(batch, PATIENCE).await?;
            // A short batch was the last one.
            after = if batch.len() == batch_len { batch.last().map(|(id, _)| *id) } else { None };
            holds.extend(batch.into_iter().map(Hold::from).filter(|hold| reads.may_read_hold(hold)));
            if after.is_none() || holds.len() > count {
                break;
            }
            batch_len = HOLDS_BATCH_MAX;
            yield_now().await;
        }
        let Status { homes, heirs, peers_up, .. } = self.board_status().await?;
        let not_heard = homes.into_keys().filter(|node| *node != self.node && !heirs.contains_key(node)).collect();
        Ok(ReplyBody::HoldPage { page: HoldPage { not_heard, ..HoldPage::new(height, holds, count) }, peers_up })
    }

    /// Fails unless the client may read an account at every site. The result does not reveal which remote parts exist.
    pub(super) async fn check_reads_parts(&self, account: AccountId, reads: &Reads) -> Result<(), Failure> {
        if account.is_remote_part() || reads.is_granted(|grants, _| grants.may_read_all()) {
            return Ok(());
        }
        let Status { homes, heirs, .. } = self.board_status().await?;
        let mut parts = homes.into_keys().chain(heirs.into_keys()).filter_map(|site| account.at(site).ok());
        let Some(hidden) = parts.find(|part| !reads.may_read(*part)) else { return Ok(()) };
        Err(failure(
            FailureCode::BadCall,
            format!("this client may not read {hidden}, which is a site balance of {account}"),
        ))
    }

    /// Collects the logs of all nodes for a fresh read. Returns the nodes that were not heard.
    async fn collect_if_fresh(
        &self,
        read: ReadLevel,
        within: Duration,
        budget: Option<&Budget>,
    ) -> Result<BTreeSet<NodeId>, Failure> {
        Ok(if read == ReadLevel::Fresh {
            self.collect_within(within, budget).await?.not_heard
        } else {
            BTreeSet::new()
        })
    }

    pub(in crate::service) async fn unknown_account(&self, account: AccountId, budget: Option<&Budget>) -> Failure {
        // A starting node knows which accounts it has opened. Those of other sites may be in blocks that it lacks.
        let home = account.whole().home();
        let readiness = if home == self.node { self.check_readable(budget).await } else { self.check_ready().await };
        if let Err(failure) = readiness {
            return failure;
        }

        let unknown = failure(FailureCode::UnknownAccount, format!("Unknown account: {account}."));
        let Ok(status) = self.board_status().await else { return unknown };
        let home = status.heirs.get(&home).copied().unwrap_or(home);
        let doubt = if home != self.node && status.waiting_sites().contains(&home) {
            format!("Its opening may not be settled yet, because {}.", waiting_text(&[home].into()))
        } else if status.unlinked_sites().contains(&home) {
            format!("{}. {}", unreachable_text(&[home]), obstacle_text(Obstacle::MayBeNew))
        } else {
            return unknown;
        };
        failure(unknown.code, format!("{unknown} {doubt}")).with_fact(FailureFact::MayBeNew)
    }
}

/// Fails if the client has seen a longer chain.
pub(super) fn check_height(height: Height, seen: Height) -> Result<(), Failure> {
    if height >= seen {
        return Ok(());
    }
    let message = format!(
        "This node is behind: it is at height {height}, but the client has seen {seen}. Try again, or ask another node."
    );
    Err(failure(FailureCode::NotReady, message))
}
