//! Freezes, closes and reopens accounts.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. Each site can
//! freeze its own part, and the account is frozen while any part is (L9). So one site is enough to freeze an account,
//! and all are asked to reopen it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::delivery::Delivery;
use super::transfers::AccountRequest;
use crate::client::reading::asking::{Missed, MoreAnswers, Retry, is_impossible_part};
use crate::client::sites::deciding::{SiteRequest, SiteRequestKind};
use crate::client::sites::survey::Ability;
use crate::client::{Client, ClientError, NodeError, Outcome, Payer, Receipt, Refusal, millis};
use crate::ledger::UNKNOWN_LIMIT;
use crate::ledger::{AccountState, Action, Approval, Wait};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, sum};
use crate::wire::client::{Balance, CallBody, ReadLevel, ReplyBody, State, Status};

/// Time limit for a question to one site, after which the client goes on without it.
const SITE_WITHIN: Duration = Duration::from_secs(2);

/// A change of an account's state.
#[derive(Clone, Copy)]
pub(super) struct StateChange<'a> {
    pub(super) id: TransferId,
    pub(super) reference: Option<&'a str>,
    pub(super) state: AccountState,
    pub(super) successor: Option<AccountId>,
    pub(super) delivery: Delivery,
}

impl StateChange<'_> {
    /// Returns the time at which a site is skipped. It leaves most of the time to the others.
    fn skip_at(self) -> Instant {
        Instant::now() + SITE_WITHIN.min(self.delivery.left() / 3)
    }
}

impl Client {
    /// Changes the state of an account, at the site of `part` if the user has named one.
    pub(super) fn change_state<'a>(
        &'a self,
        account: AccountId,
        part: Option<AccountId>,
        change: StateChange<'a>,
    ) -> BoxFuture<'a, Result<Receipt, ClientError>> {
        Box::pin(async move {
            let StateChange { id, state, .. } = change;
            // A first reopening reports a freeze that remains in `still_frozen`.
            let may_repeat_id = self.sent_id(id).is_some() && !state.is_open();
            let part = match part {
                None if state != AccountState::Closed => self.part_at_bound_site(account, change.skip_at()).await,
                part => part,
            };

            let mut receipt = match (part, state) {
                (Some(part), _) => {
                    // The home refuses an account that does not exist.
                    let is_other = part != account && self.is_other_account(part, change.skip_at()).await;
                    self.set_part(if is_other { account } else { part }, change).await?
                }
                (None, AccountState::Frozen) if !account.is_remote_part() => self.freeze(account, change).await?,
                (None, AccountState::Open) if !account.is_remote_part() => self.reopen(account, change).await?,
                (None, _) => self.set_part(account, change).await?,
            };

            // A retry gets the first approval, although the account's state may have changed since.
            if let Outcome::Approved(approval) = receipt.outcome
                && (may_repeat_id || receipt.id.is_some_and(|first| first != id))
            {
                receipt.state = self.present_state(account.whole(), approval).await;
            }
            Ok(receipt)
        })
    }

    /// Returns the part of an account at the only site that takes the orders of this client, if it has one (T4).
    pub(super) async fn part_at_bound_site(&self, account: AccountId, until: Instant) -> Option<AccountId> {
        if !self.directory.knows_nodes() && self.directory.greeter.has_identity() {
            self.directory.connection(None, until).await.ok()?;
        }
        account.at(self.till_site.or(self.directory.bound_to())?).ok()
    }

    /// Sends a change to one site, and finds out what its approval means for the whole account.
    async fn set_part(&self, part: AccountId, change: StateChange<'_>) -> Result<Receipt, ClientError> {
        let receipt = self.send_state(part, change).await?;
        Ok(self.with_reach(receipt, part, change).await)
    }

    /// Adds to the approval of a change what it means for the whole account of `part`.
    async fn with_reach(&self, mut receipt: Receipt, part: AccountId, change: StateChange<'_>) -> Receipt {
        let Outcome::Approved(approval) = receipt.outcome else { return receipt };
        match change.state {
            // `replace_account` asks the sites while it waits for their money.
            AccountState::Frozen if change.successor.is_some() => {}
            AccountState::Frozen => {
                self.add_unfrozen_sites(&mut receipt, part.whole(), approval, change.delivery.wait).await;
            }
            AccountState::Open => {
                self.add_remaining_freeze(&mut receipt, part.whole(), approval.origin).await;
            }
            AccountState::Closed => {
                receipt.not_heard = self.unaware_sites(part.whole(), approval, change.delivery.wait).await
            }
        }
        receipt
    }

    /// Adds to the receipt of a freeze the sites that may not know it, and the amount that they can still pay.
    pub(super) async fn add_unfrozen_sites(
        &self,
        receipt: &mut Receipt,
        account: AccountId,
        approval: Approval,
        wait: Wait,
    ) {
        receipt.not_heard = self.unaware_sites(account, approval, wait).await;
        receipt.can_still_pay = self.money_at(&receipt.not_heard, account, approval.origin).await;
    }

    async fn send_state(&self, part: AccountId, change: StateChange<'_>) -> Result<Receipt, ClientError> {
        let StateChange { id, reference, state, successor, .. } = change;
        let request = AccountRequest {
            opens: false,
            state: Some(state),
            successor,
            ..AccountRequest::opening(id, part, reference)
        };
        let receipt = self.decide_change(request, change.delivery).await?;
        // Another site has reopened its part under the reference. This one may have missed that request, or have frozen
        // the account since. Its memory of the first id tells which (K1).
        if let (Some(_), Some(id)) = (receipt.payer, receipt.paid_before)
            && state.is_open()
            && let Ok(own) = self.send_account_request(AccountRequest { id, ..request }, change.delivery).await
            && own.is_approved()
        {
            return Ok(Receipt { outcome: own.outcome, payer: None, ..receipt });
        }
        Ok(Receipt { payer: None, ..receipt })
    }

    /// Freezes an account at one of its sites.
    async fn freeze(&self, account: AccountId, change: StateChange<'_>) -> Result<Receipt, ClientError> {
        let action = Action::Set { account, state: change.state };
        let sent_id = self.sent_id(change.id);
        let request = SiteRequest { kind: SiteRequestKind::Freeze, sent_id, named: account, action };
        let send = |part| async move {
            match self.send_state(part, change).await {
                // The chain has no room for the account's remote parts, so only its home can freeze it (N2).
                Err(error) if is_impossible_part(part, &error) => self.send_state(account, change).await,
                Ok(receipt) if part != account && self.may_be_new_at_home(&receipt, account, change).await => {
                    self.send_state(account, change).await
                }
                result => result,
            }
        };
        let receipt = self.decide_at_one_site(change.id, request, change.successor, change.delivery, send).await?;
        Ok(self.with_reach(Receipt { payer: None, ..receipt }, account, change).await)
    }

    /// Returns true if a voter has refused for an unknown account, which a limited home that runs may have in its log.
    async fn may_be_new_at_home(&self, receipt: &Receipt, account: AccountId, change: StateChange<'_>) -> bool {
        matches!(receipt.refusal(), Some(Refusal::UnknownAccount { .. }))
            && self.directory.is_limited(account.home())
            && self.check_height(account.home(), Height::default(), change.skip_at()).await.is_ok()
    }

    /// Asks all sites to reopen their parts. Sites other than the home refuse that unless they have frozen theirs.
    async fn reopen(&self, account: AccountId, change: StateChange<'_>) -> Result<Receipt, ClientError> {
        let survey = self.survey_all(change.delivery.left()).await;
        let ask = async |part: AccountId| match survey.can_decide(part.home(), Ability::Log) {
            true if part != account && self.is_other_account(part, change.skip_at()).await => None,
            true => Some((part, Some(self.send_state(part, change).await))),
            false => Some((part, None)),
        };
        let results = join_all(self.parts_of(Payer::Account(account)).into_iter().map(ask)).await;

        let mut approvals = Vec::new();
        let mut not_heard = BTreeSet::new();
        let mut repeated = None;
        for (part, result) in results.into_iter().flatten() {
            match result {
                Some(Ok(Receipt { outcome: Outcome::Approved(approval), paid_before, .. })) => {
                    approvals.push((part, approval));
                    repeated = repeated.or(paid_before);
                }
                Some(result) if part == account => return result,
                // The home may not know of the replacement yet, and then approves (C19).
                Some(Ok(receipt)) if receipt.refusal() == Some(Refusal::HasDebtsOrHolds) => return Ok(receipt),
                Some(Ok(Receipt { outcome: Outcome::Refused(_), .. })) => {}
                Some(Err(error)) if is_impossible_part(part, &error) => {}
                _ => drop(not_heard.insert(self.directory.serving_node(part.home()))),
            }
        }

        // The account is open for all sites only when the last approval is settled.
        approvals.sort_by_key(|(part, approval)| (approval.height.is_some(), *part != account));
        let Some((_, approval)) = approvals.first().copied() else {
            let receipt = self.set_part(account, change).await?;
            not_heard.retain(|site| receipt.is_approved() && *site != self.directory.serving_node(account.home()));
            return Ok(Receipt { not_heard, ..receipt });
        };

        // No site knows the unsettled approvals of the others, so it would report their freezes.
        let is_known = approvals.iter().all(|(_, other)| other.origin == approval.origin) || approval.height.is_some();
        let receipt = Receipt::new(Outcome::Approved(approval), repeated).for_request(change.id).of_account_order();
        let mut receipt = Receipt { not_heard, ..receipt };
        match is_known {
            true => self.add_remaining_freeze(&mut receipt, account, approval.origin).await,
            // A site that did not respond may have frozen the account, too.
            false => receipt.still_frozen = !receipt.not_heard.is_empty(),
        }
        Ok(receipt)
    }

    /// Returns true if `remote_part` is an ordinary account: it exists, and the account in its name does not (S1).
    /// False if the client may not read the account.
    pub(in crate::client) async fn is_other_account(&self, remote_part: AccountId, until: Instant) -> bool {
        let is_missing = async |account: AccountId| {
            self.settled_at(remote_part.home(), account, until).await.is_err_and(|error| error.is_unknown_account())
        };
        is_missing(remote_part.whole()).await && !is_missing(remote_part).await
    }

    /// Checks that a site serves clients, and has the block at `height`. Returns its status.
    async fn check_height(&self, site: NodeId, height: Height, until: Instant) -> Result<Status, Missed> {
        match self.try_once(site, until, CallBody::Status).await? {
            ReplyBody::Status(status) if status.state == State::Ready && status.height >= height => Ok(status),
            _ => Err((ClientError::Late(Arc::new(NodeError::Silent { node: site })), Retry::Later)),
        }
    }

    /// Returns the sites that do not respond, that lack the block of a change, or that cannot get its block yet.
    pub(super) async fn unaware_sites(&self, account: AccountId, approval: Approval, wait: Wait) -> BTreeSet<NodeId> {
        let mut sites = self.deciders(Payer::Account(account)).unwrap_or_default();
        sites.remove(&approval.origin);
        if approval.height.is_none() && (wait == Wait::Settled || !self.can_settle(approval.origin).await) {
            return sites;
        }
        let height = approval.height.unwrap_or_default();
        let sites = Vec::from_iter(sites);
        let until = self.reach_shops(&sites, Instant::now() + SITE_WITHIN).await;
        let check = |site| self.check_height(site, height, until);
        let mut offline = BTreeSet::new();
        let take = |site, status: Status| {
            // A site may respond to the client while it is partitioned from the other nodes.
            if approval.height.is_none() && !status.reaches_majority() {
                offline.insert(site);
            }
            Ok(MoreAnswers::Needed)
        };
        let unreachable = self.ask_each(sites.into_iter(), until, check, take).await;
        unreachable.into_keys().chain(offline).collect()
    }

    /// Returns false if a site is offline, or if its entries wait for its limits (T7). No other site learns of them then.
    async fn can_settle(&self, site: NodeId) -> bool {
        let answer = self.try_once(site, Instant::now() + SITE_WITHIN, CallBody::Status).await;
        matches!(answer, Ok(ReplyBody::Status(status)) if status.can_settle())
    }

    /// Returns the settled money of an account at these sites, as `node` knows it, and what they may advance to it. `None` if
    /// there are no sites, if the client may not read the account, or if the limits of their advances are unknown.
    async fn money_at(&self, sites: &BTreeSet<NodeId>, account: AccountId, node: NodeId) -> Option<Amount> {
        let mut money = (!sites.is_empty()).then_some(Amount::ZERO)?;
        for part in self.parts_of(Payer::Account(account)) {
            if sites.contains(&self.directory.serving_node(part.home())) {
                match self.settled_at(node, part, Instant::now() + SITE_WITHIN).await {
                    Ok(balance) => money = money.checked_add(balance.settled)?,
                    Err(error) if error.is_unknown_account() => {}
                    Err(_) => return None,
                }
            }
        }
        Some(sum([money, self.advances_at(sites, account, node).await?]))
    }

    /// Returns the most that these sites advance to an account, if that is known (A9). A shop may know no other shop,
    /// so a voter is asked, too.
    async fn advances_at(&self, sites: &BTreeSet<NodeId>, account: AccountId, node: NodeId) -> Option<Amount> {
        let voters = self.directory.voters();
        let voter = voters.iter().copied().find(|voter| *voter != node && !sites.contains(voter));
        // For each site that an answer names: the largest limit that any node knows.
        let mut limits: BTreeMap<NodeId, Option<Amount>> = BTreeMap::new();
        let mut is_complete = voters.is_empty();
        for node in [node].into_iter().chain(voter) {
            let answer = self.try_once(node, Instant::now() + SITE_WITHIN, CallBody::Lenders { account }).await;
            if let Ok(ReplyBody::Lenders(lenders)) = answer {
                for (site, limit) in lenders {
                    let largest = limits.entry(site).or_default();
                    *largest = (*largest).max((limit != UNKNOWN_LIMIT).then_some(limit));
                }
                is_complete |= voters.contains(&node);
            }
        }
        let if_unnamed = |site| (is_complete || voters.contains(site)).then_some(Amount::ZERO);
        let each = sites.iter().map(|site| limits.get(site).copied().unwrap_or_else(|| if_unnamed(site)));
        each.collect::<Option<Vec<_>>>().map(sum)
    }

    /// Records in a receipt whether an account still cannot pay at `node`, which has just reopened its part.
    async fn add_remaining_freeze(&self, receipt: &mut Receipt, account: AccountId, node: NodeId) {
        // The node may not have the block yet in which another site has reopened its part.
        self.wait_for_seen_blocks(node, Instant::now() + SITE_WITHIN).await;

        // An offline site cannot get that block, but must answer all the same.
        let asker = self.clone().sharing_seen_height(Arc::default());
        match asker.settled_at(node, account, Instant::now() + SITE_WITHIN).await {
            Ok(balance) => receipt.still_frozen = !balance.state.is_open(),
            Err(error) if error.is_unanswered() => {
                receipt.still_frozen = true;
                receipt.not_heard.insert(node);
            }
            // The client may not read the account, or its opening is not settled.
            Err(_) => {}
        }
    }

    /// Returns the state of an account as the site of an approval knows it, or another site if that does not respond.
    async fn present_state(&self, account: AccountId, approval: Approval) -> Option<AccountState> {
        // Only its own site knows an unsettled change. A node with a longer chain would report it as undone.
        let is_settled = approval.height.is_some();
        let seen = if is_settled { self.seen() } else { Height(0) };

        // Only a local read finds an account whose opening is not settled yet.
        for read in [ReadLevel::Settled, ReadLevel::Local] {
            let ask = |within| CallBody::Balance { account, read, seen, within_ms: millis(within) };
            match self.ask(Some(approval.origin), is_settled, SITE_WITHIN, ask).await {
                Ok((_, ReplyBody::Balance(balance))) => return Some(balance.state),
                Err(error) if error.is_unknown_account() => {}
                _ => break,
            }
        }
        None
    }

    /// Waits until a node has all blocks that this client has seen.
    async fn wait_for_seen_blocks(&self, node: NodeId, until: Instant) {
        let check = |node| self.check_height(node, self.seen(), until);
        self.ask_each([node].into_iter(), until, check, |_, _| Ok(MoreAnswers::Needed)).await;
    }

    /// Reads the settled balance and the state of an account or a part at one node.
    pub(in crate::client) async fn settled_at(
        &self,
        node: NodeId,
        account: AccountId,
        until: Instant,
    ) -> Result<Balance, ClientError> {
        let ask =
            CallBody::Balance { account, read: ReadLevel::Settled, seen: self.seen(), within_ms: millis(SITE_WITHIN) };
        match self.try_once(node, until, ask).await.map_err(|(error, _)| error)? {
            ReplyBody::Balance(balance) => Ok(balance),
            _ => Err(self.unexpected_response(node, "a balance")),
        }
    }
}
