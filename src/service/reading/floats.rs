//! Answers a client's questions about advances: the debts to a float, and the limits of the sites that lend.

use tokio::sync::oneshot;

use super::accounts::check_height;
use crate::actors::board::ReadPeerFloats;
use crate::actors::ledger::ReadDebts;
use crate::ledger::{Float, UNKNOWN_LIMIT};
use crate::service::patience::{PATIENCE, await_reply};
use crate::service::{Service, stopped};
use crate::types::{AccountId, Height};
use crate::wire::client::{Failure, LIST_PAGE_MAX, ReplyBody};
use crate::wire::reach::Budget;

impl Service {
    /// Returns a page of the debts to an account.
    pub(in crate::service) async fn debts(
        &self,
        float: AccountId,
        after: Option<AccountId>,
        count: u64,
        seen: Height,
        budget: Option<&Budget>,
    ) -> Result<ReplyBody, Failure> {
        self.check_readable(budget).await?;
        let count = usize::try_from(count).unwrap_or(usize::MAX).clamp(1, LIST_PAGE_MAX);
        let (reply_to, page) = oneshot::channel();
        self.ports.debts.send(ReadDebts { float, after, count, reply_to }).await.map_err(|_| stopped())?;
        let page = await_reply(page, PATIENCE).await?;
        let height = match &page {
            Some(page) => page.height,
            None => self.account(float).await?.height,
        };
        check_height(height, seen)?;
        match page {
            Some(page) => Ok(ReplyBody::Debts(page)),
            None => Err(self.unknown_account(float, budget).await),
        }
    }

    /// Returns the most that each peer advances to an account (A9).
    pub(in crate::service) async fn lenders(&self, account: AccountId) -> Result<ReplyBody, Failure> {
        let Some(board) = &self.ports.peer_floats else { return Ok(ReplyBody::Lenders(Vec::new())) };
        let peers = board.send(ReadPeerFloats).await.map_err(|_| stopped())?;
        let units = self.ports.facts().units();
        let limit_of = |site, announced: Vec<Float>| {
            // A site that is cut off still has the old limit, or has just got the new one.
            let floats = announced.into_iter().chain(self.ports.floats.set_for(site));
            let of_unit = floats.filter(|float| units.is_one_unit(float.account(), account));
            of_unit.filter_map(|float| float.limit(&units).ok()).max().unwrap_or_default()
        };
        let lender = |(site, floats): (_, Option<_>)| (site, floats.map_or(UNKNOWN_LIMIT, |all| limit_of(site, all)));
        Ok(ReplyBody::Lenders(peers.into_iter().map(lender).collect()))
    }
}
