//! Makes each pay-out of `paxbank run --all` complete, or holds it back.
//!
//! A pay-out takes only the funds that its site can reach, and uses up its reference. An unreachable site may have
//! loaded the card or lent to it, even if the card has never paid there. A repeated line gets its first answer and pays
//! nothing more, so a retry looks for money that the pay-out has missed.

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::sync::Mutex;

use super::conflicts::LOOKUPS_IN_FLIGHT;
use super::earlier::serving_site;
use super::end::{End, HeldBackReason};
use super::lines::TransferLine;
use super::slice::{Homes, Slice};
use super::stretches::site_of;
use crate::cli::commands::shared::debt_advice;
use crate::client::{ClientError, DebtMark, FromNode, PayerBalance, ReadLevel, Receipt};
use crate::ledger::{PartBalance, Price, WholeBalance};
use crate::types::{AccountId, Amount, Height, NodeId, sum};
use crate::wire::client::{AccountsQuery, FailureCode};

/// The most settlements to wait for while reachable sites forward the money of a replaced card to a payer.
const FORWARDING_SETTLEMENTS_MAX: usize = 4;

/// The sites that were missing from a settlement.
#[derive(Clone, Default)]
struct AbsentSites {
    unreachable: BTreeSet<NodeId>,
    /// The shops that have stopped with everything settled, and that the user trusts to have stayed off (V10).
    closed: BTreeSet<NodeId>,
}

impl AbsentSites {
    /// Returns the first of these sites that may be running.
    fn first_open(&self, sites: &BTreeSet<NodeId>) -> Option<NodeId> {
        sites.difference(&self.closed).next().copied()
    }

    fn is_outage(&self) -> bool {
        self.first_open(&self.unreachable).is_some()
    }
}

/// The absent sites, by the site that decides a line.
#[derive(Default)]
pub(super) struct Outages {
    /// The result of the last settlement. After an outage, the run does not ask again, because each further line would
    /// wait for a settlement of its own.
    latest: RefCell<BTreeMap<NodeId, AbsentSites>>,
    /// The result of a dry run's only settlement, or `None` if the deciding site itself is down.
    foreseen: Mutex<BTreeMap<NodeId, Option<AbsentSites>>>,
}

impl Outages {
    fn latest_at(&self, site: NodeId) -> AbsentSites {
        self.latest.borrow().get(&site).cloned().unwrap_or_default()
    }
}

impl Homes {
    fn checks_pay_outs(&self) -> bool {
        self.flags.must_empty_payers() && !self.flags.is_local()
    }

    /// Returns why a real run would not send a line now, if it is a pay-out that might be incomplete.
    pub(super) async fn foresee_hold_back(&self, line: &TransferLine) -> Option<HeldBackReason> {
        if !self.checks_pay_outs() {
            return None;
        }

        let site = site_of(line);
        let mut foreseen = self.outages.foreseen.lock().await;
        let absent = match foreseen.entry(site) {
            Entry::Occupied(entry) => entry.get().clone(),
            Entry::Vacant(entry) => entry.insert(self.absent_from(site).await.ok()).clone(),
        };
        drop(foreseen);

        match absent {
            Some(absent) => self.reason_to_hold_back(line, &absent).await,
            None => Some(HeldBackReason::Unreachable(site)),
        }
    }

    /// Ends the pay-outs that might be incomplete without sending them, and returns the other lines.
    pub(super) async fn skip_incomplete_pay_outs(&self, slice: &Slice, mut lines: Vec<usize>) -> Vec<usize> {
        if !self.checks_pay_outs() {
            return lines;
        }

        let site_of_line = |index: usize| site_of(&slice.lines[index]);
        let unsent = || lines.iter().copied().filter(|index| !slice.may_have_arrived(*index));
        let mut ends = BTreeMap::new();
        for site in unsent().map(site_of_line).collect::<BTreeSet<_>>() {
            let of_site = unsent().filter(|index| site_of_line(*index) == site);
            match self.absent_from(site).await {
                Ok(absent) => {
                    let check = async |index: usize| {
                        let reason = self.reason_to_hold_back(&slice.lines[index], &absent).await?;
                        Some((index, End::HeldBack(reason)))
                    };
                    let checked: Vec<_> = iter(of_site).map(check).buffered(LOOKUPS_IN_FLIGHT).collect().await;
                    ends.extend(checked.into_iter().flatten());
                }
                Err(error) => {
                    let end = End::of(Err(error));
                    ends.extend(of_site.map(|index| (index, end.clone())));
                }
            }
        }

        // A group is sent as a whole, or not at all.
        if slice.is_group
            && let Some(first) = ends.values().next().cloned()
        {
            ends = lines.iter().map(|index| (*index, first.clone())).collect();
        }
        lines.retain(|index| !ends.contains_key(index));

        let finish = async |(index, end): (usize, End)| self.end_unsent(slice, index, end).await;
        iter(ends).for_each_concurrent(LOOKUPS_IN_FLIGHT, finish).await;
        lines
    }

    /// Records the result of a line that is not sent. A line that is held back may have been paid by an earlier run.
    async fn end_unsent(&self, slice: &Slice, index: usize, end: End) {
        let line = &slice.lines[index];
        let is_held_back = matches!(end, End::HeldBack(_));
        slice.end(index, end);

        if is_held_back && let Some(paid) = self.look_up(line).await {
            slice.end(index, self.result_of(line, &paid).await);
        }
    }

    /// Settles at a site, unless it has had an outage, and returns the missing sites. Fails if the site itself is down.
    async fn absent_from(&self, site: NodeId) -> Result<AbsentSites, ClientError> {
        let latest = self.outages.latest_at(site);
        if latest.is_outage() {
            return Ok(latest);
        }

        let node = serving_site(&self.client, site);
        let mut absent = AbsentSites { unreachable: self.unreachable_from(node).await?, closed: BTreeSet::new() };
        let closures = self.flags.accepted_closures();
        if absent.is_outage() && !closures.is_empty() {
            absent.closed = Box::pin(self.client.accepted_shops(node, &closures, self.within)).await?;
        }

        // A concurrent slice may have found an outage meanwhile.
        if !self.outages.latest_at(site).is_outage() {
            self.outages.latest.borrow_mut().insert(site, absent.clone());
        }
        Ok(absent)
    }

    /// Settles at a node, and returns the sites whose logs it could not collect.
    async fn unreachable_from(&self, node: NodeId) -> Result<BTreeSet<NodeId>, ClientError> {
        let settled = match self.client.settle(Some(node), self.within).await {
            // A client that may not settle can still read its payers, and a fresh read settles too.
            Err(error) if error.has_code(FailureCode::BadCall) => {
                Box::pin(self.client.collect_logs(node, self.within)).await
            }
            settled => settled.map(|settled| settled.told),
        };

        match settled {
            Ok((_, unreachable)) => Ok(unreachable),
            Err(error @ ClientError::NoNode(_)) => Err(error),
            Err(error) => {
                let status = self.client.status_of(node, self.within).await?;
                Ok(match error.has_code(FailureCode::BadCall) {
                    true => status.unlinked_sites(),
                    false => self.search.sites().filter(|other| *other != node).collect(),
                })
            }
        }
    }

    /// Returns why a pay-out might be incomplete. Known funds come first, because `--closed` does not help with those.
    async fn reason_to_hold_back(&self, line: &TransferLine, absent: &AbsentSites) -> Option<HeldBackReason> {
        for payer in line.payers() {
            if let Some(reason) = self.missing_funds(site_of(line), payer, &absent.unreachable).await {
                return Some(reason);
            }
        }
        absent.first_open(&absent.unreachable).map(HeldBackReason::Unreachable)
    }

    /// Returns a reason if `site` cannot fetch some known funds of a payer, or of the cards that the payer has replaced.
    async fn missing_funds(
        &self,
        site: NodeId,
        payer: AccountId,
        unreachable: &BTreeSet<NodeId>,
    ) -> Option<HeldBackReason> {
        let mut reason = None;
        for settlements in 0..=FORWARDING_SETTLEMENTS_MAX {
            let read = if settlements == 0 { ReadLevel::Local } else { ReadLevel::Fresh };
            let Some(balance) = self.client.balance_at_site(site, payer, read, self.within).await else { break };

            let has_funds = |part: &&PartBalance| part.free() > part.owed;
            let mut funded = balance.parts.iter().chain(&balance.earlier_parts).filter(has_funds);
            if let Some(part) = funded.find(|part| unreachable.contains(&part.site)) {
                return Some(HeldBackReason::OutOfReach(part.site));
            }

            // A site that has just reconnected needs a few blocks to learn of a replacement, and to forward its money.
            reason = Some(HeldBackReason::NotForwarded(balance.earlier_parts.iter().find(has_funds)?.site));
        }
        reason
    }

    /// Adds to the receipt of each pay-out the money that it has missed, as its balance. Also prints how to
    /// repay the debts for which a list of payers has kept money.
    pub(super) async fn check_pay_outs(&self, slice: &Slice, lines: &[usize]) {
        if self.flags.price() != Price::All {
            return;
        }

        let check = async |index: usize| {
            let line = &slice.lines[index];
            let End::Decided(mut receipt) = slice.result(index).clone() else { return };
            if !receipt.is_approved() {
                return;
            }

            if self.flags.must_empty_payers() {
                receipt.balance = self.money_missed(line, &receipt).await;
                slice.end(index, End::Decided(receipt.clone()));
            }
            let payers: Vec<_> = line.payers().collect();
            debt_advice::print_after_pay_out(&self.client, &payers, &receipt, self.within).await;
        };
        iter(lines.iter().copied()).for_each_concurrent(LOOKUPS_IN_FLIGHT, check).await;
    }

    /// Returns the money that the pay-out of a line has missed, if it was made before or may have missed a site. The sum
    /// is incomplete if a site that is not closed may have more.
    async fn money_missed(&self, line: &TransferLine, receipt: &Receipt) -> Option<PayerBalance> {
        let absent = self.outages.latest_at(site_of(line));
        if !receipt.was_paid_before() {
            // A site may have gone offline between the check and the pay-out.
            let has_missed_site = !self.flags.is_local() && absent.first_open(&receipt.not_heard).is_some();
            return has_missed_site.then(|| PayerBalance::new(Amount::ZERO, true));
        }

        let mut reads = Vec::new();
        let mut uncovered = Amount::ZERO;
        for payer in line.payers() {
            reads.push(match self.client.whole_balance(payer, ReadLevel::Local, self.within).await {
                Ok(FromNode { told: balance, .. }) => {
                    let all_cards = balance.clone().with_earlier_cards();
                    uncovered = sum([uncovered, all_cards.owed.saturating_sub(all_cards.total)]);
                    self.older_funds_with_forwarded(line, &balance).await
                }
                Err(error) => Err(error),
            });
        }

        // The money that a list keeps for its debts is not the payee's.
        let left = money_left(&reads);
        let is_incomplete = left.is_incomplete || absent.is_outage();
        Some(PayerBalance::new(left.amount.saturating_sub(uncovered), is_incomplete))
    }

    /// Returns the older funds of a payer, including those that it has forwarded and that its successor still has (C2).
    async fn older_funds_with_forwarded(
        &self,
        line: &TransferLine,
        balance: &WholeBalance,
    ) -> Result<Amount, ClientError> {
        let forwarded_max = match balance.replaced_by {
            Some(successor) => {
                let of_successor = self.client.whole_balance(successor, ReadLevel::Local, self.within).await?.told;
                self.older_funds(line, &of_successor, Amount::ZERO).await?
            }
            None if balance.has_hidden_successor => Amount::new(u64::MAX),
            None => Amount::ZERO,
        };
        self.older_funds(line, balance, forwarded_max).await
    }

    /// Returns the free funds that an account had before the pay-out of a line, and still has. Later debits take the
    /// oldest money first, so these are its funds less all later credits. Forwarded money counts up to `forwarded_max`.
    async fn older_funds(
        &self,
        line: &TransferLine,
        balance: &WholeBalance,
        forwarded_max: Amount,
    ) -> Result<Amount, ClientError> {
        let payer = balance.account;
        let earlier_funds = sum(balance.earlier_parts.iter().map(PartBalance::free));
        let earlier_debts = sum(balance.earlier_parts.iter().map(|part| part.owed));
        let inherited = earlier_funds.saturating_sub(earlier_debts);

        // A frozen account can be paid out too, so its funds count.
        let reserved = sum([balance.held, balance.owed, earlier_debts.saturating_sub(earlier_funds)]);
        let funds = if balance.is_expired { Amount::ZERO } else { balance.total.saturating_sub(reserved) };

        // The fast path: most payers are still empty.
        let older_max = sum([funds, forwarded_max]);
        if older_max == Amount::ZERO {
            return Ok(inherited);
        }
        let Some(paid) = self.look_up(line).await else { return Ok(sum([funds, inherited])) };
        let pay_out = paid.first();
        let cards = self.lineage_of(line, balance).await?;

        // The statement is of one chain, so a sale that is made meanwhile is in both its sum and its entries, or neither.
        let mut statement = self.client.whole_statement(payer, pay_out.time_ms..u64::MAX, self.within).await?;
        let mut older = statement.head.told.settled.unwrap_or_default().saturating_sub(reserved);
        let mut is_settled = pay_out.height > Height(0);
        let has_forwarded = forwarded_max > Amount::ZERO;
        while (older > Amount::ZERO || has_forwarded)
            && let Some(entry) = statement.next().await?
        {
            if entry.id == Some(pay_out.id) {
                is_settled = true;
                break;
            }

            // An advance is a debt, and money from a replaced card keeps its age, so neither counts as a new credit.
            let is_advance = entry.details.as_ref().is_some_and(|details| details.debt == Some(DebtMark::Advance));
            let is_between_cards = entry.other.is_some_and(|other| cards.contains(&other.whole()));
            if !is_advance && !is_between_cards {
                older = older.saturating_sub(entry.credit);
            }
            if has_forwarded && is_between_cards {
                older = sum([older, entry.debit]);
            }
        }

        let unsettled = if is_settled { Amount::ZERO } else { paid.amount_of(payer) };
        Ok(sum([older.saturating_sub(unsettled).min(older_max), inherited]))
    }

    /// Returns an account, its last successor and that card's predecessors, because statements do not mark forwarded money.
    async fn lineage_of(&self, line: &TransferLine, balance: &WholeBalance) -> Result<Vec<AccountId>, ClientError> {
        let last = balance.replaced_by.unwrap_or(balance.account);
        let query = AccountsQuery { replaced_by: vec![last], ..AccountsQuery::default() };
        let site = serving_site(&self.client, site_of(line));

        let replaced = self.client.replaced_cards(Some(site), query, self.within).await?;
        Ok(replaced.iter().map(|card| card.old).chain([balance.account, last]).collect())
    }
}

/// Adds up the balances of a line's payers. The sum is incomplete if any of them could not be read.
pub(super) fn money_left(reads: &[Result<Amount, ClientError>]) -> PayerBalance {
    PayerBalance::new(sum(reads.iter().flatten().copied()), reads.iter().any(Result::is_err))
}
