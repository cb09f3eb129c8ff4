//! Keeps `paxbank run --all` from leaving money behind unnoticed.
//!
//! A pay-out takes only the funds that its site can reach, and uses up its reference. A repeated line gets its first
//! answer and pays nothing more, even if a site with more of the payer's money has reconnected since.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::iter;

use super::conflicts::LOOKUPS_IN_FLIGHT;
use super::earlier::serving_site;
use super::end::{End, HeldBackReason};
use super::lines::TransferLine;
use super::slice::{Homes, Slice};
use super::stretches::site_of;
use crate::client::{ClientError, PayerBalance, ReadLevel, Receipt};
use crate::ledger::Price;
use crate::types::{AccountId, Amount, NodeId, sum};
use crate::wire::client::FailureCode;

impl Homes {
    /// Holds back the pay-outs whose payers have funds at an unreachable site, and returns the other lines.
    pub(super) async fn skip_out_of_reach(&self, slice: &Slice, mut lines: Vec<usize>) -> Vec<usize> {
        if self.flags.price() != Price::All || self.flags.is_local() {
            return lines;
        }

        let site_of_line = |index: usize| site_of(&slice.lines[index]);
        for site in lines.iter().map(|index| site_of_line(*index)).collect::<BTreeSet<_>>() {
            // The fast path: one settlement shows that all sites are reachable, and no balance is read.
            let unreachable = &self.unreachable_from(site).await;
            if unreachable.is_empty() {
                continue;
            }

            let unsent =
                lines.iter().copied().filter(|index| site_of_line(*index) == site && !slice.may_have_arrived(*index));
            let read = async |index: usize| (index, self.site_with_funds(&slice.lines[index], unreachable).await);
            let mut reads = iter(unsent).map(read).buffered(LOOKUPS_IN_FLIGHT);
            while let Some((index, found)) = reads.next().await {
                let Some(unreachable_site) = found else { continue };
                let order = if slice.is_group { 0..slice.lines.len() } else { index..index + 1 };
                slice.end_all(order, &End::HeldBack(HeldBackReason::OutOfReach(unreachable_site)));
            }
        }

        lines.retain(|index| !matches!(*slice.result(*index), End::HeldBack(HeldBackReason::OutOfReach(_))));
        lines
    }

    /// Returns the sites from which a site cannot fetch money now.
    async fn unreachable_from(&self, site: NodeId) -> BTreeSet<NodeId> {
        let site = serving_site(&self.client, site);
        let settled = match self.client.settle(Some(site), self.within).await {
            // A client that may not settle can still read its payers, and a fresh read settles too.
            Err(error) if error.has_code(FailureCode::BadCall) => {
                Box::pin(self.client.collect_logs(site, self.within)).await
            }
            settled => settled.map(|settled| settled.told),
        };

        match settled {
            Ok((_, unreachable)) => unreachable,
            // Sending the line reports a site that is down, or that rejects the client.
            Err(error) if matches!(error, ClientError::NoNode(_)) || error.has_code(FailureCode::BadCall) => {
                BTreeSet::new()
            }
            Err(_) => self.search.sites().filter(|other| *other != site).collect(),
        }
    }

    /// Returns one of the `unreachable` sites at which a payer of a line has funds.
    async fn site_with_funds(&self, line: &TransferLine, unreachable: &BTreeSet<NodeId>) -> Option<NodeId> {
        for payer in line.payers() {
            let balance = self.client.balance_at_site(site_of(line), payer, ReadLevel::Local, self.within).await;
            let mut parts = balance.into_iter().flat_map(|balance| balance.parts);
            if let Some(part) = parts.find(|part| unreachable.contains(&part.site) && part.free() > part.owed) {
                return Some(part.site);
            }
        }
        None
    }

    /// Adds the payers' present balance to the receipt of each pay-out that was made before.
    pub(super) async fn add_balances_left(&self, slice: &Slice, lines: &[usize]) {
        if self.flags.price() != Price::All {
            return;
        }

        let add_balance = async |index: usize| {
            let End::Decided(receipt) = slice.result(index).clone() else { return };
            if receipt.was_paid_before() {
                let reads = join_all(slice.lines[index].payers().map(|payer| self.available(payer))).await;
                let balance = Some(money_left(&reads));
                slice.end(index, End::Decided(Box::new(Receipt { balance, ..*receipt })));
            }
        };
        iter(lines.iter().copied()).for_each_concurrent(LOOKUPS_IN_FLIGHT, add_balance).await;
    }

    async fn available(&self, payer: AccountId) -> Result<Amount, ClientError> {
        Ok(self.client.whole_balance(payer, ReadLevel::Local, self.within).await?.told.available())
    }
}

/// Adds up the balances of a line's payers. The sum is incomplete if any of them could not be read.
pub(super) fn money_left(reads: &[Result<Amount, ClientError>]) -> PayerBalance {
    PayerBalance::new(sum(reads.iter().flatten().copied()), reads.iter().any(Result::is_err))
}
