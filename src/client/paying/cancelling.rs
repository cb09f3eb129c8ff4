//! Cancelling a payment at every site that could make it.
//!
//! A *site* is a node at which an account can pay. A *part* is the money of the account at one site: the account itself
//! at its home, and a remote part of it at any other node. An id has *expired* if it is so old that its home no longer
//! remembers it. Only the chain can tell its outcome then.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::decision::{Decision, decision};
use super::forgotten::has_expired;
use super::payments::interrupted;
use super::transfers::Cancelling;
use crate::client::error::{ClientError, NodeError, Outcome, Unknown, Why};
use crate::client::reading::asking::{Missed, MoreAnswers, Retry, is_impossible_part};
use crate::client::sites::payer::Payer;
use crate::client::{Client, Receipt, Refusal, moment_after};
use crate::ledger::{Answer, Verdict, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody};

/// The time limit for finding the payment in a block if a site does not respond.
pub(in crate::client) const LOOKUP_WITHIN: Duration = Duration::from_secs(3);

/// The time limit for the other sites after the named one has refused. They must not delay its answer for long.
const OTHER_SITES_WITHIN: Duration = Duration::from_secs(2);

/// The time for which an unreachable site is retried. It may be starting, or very busy.
const RETRY_SITE_FOR: Duration = Duration::from_secs(3);

impl Client {
    /// Cancels a payment out of `account`, or the opening of that account, at every site.
    ///
    /// The result is a refusal if the payment will never be executed, even if a copy of the request arrives later. If a
    /// site had already approved the payment, you get that approval instead. If a site does not respond, the result is
    /// unknown, and [`Receipt::not_heard`] lists the site. [`Client::cancel_at`] needs only one site, and so does a
    /// client that the access file binds to a site, because no other site takes its payments.
    ///
    /// Other accounts may have used the same id, and [`Client::find`] finds their payments. For a payment with several
    /// payers, see [`Client::cancel_list`].
    ///
    /// # Errors
    /// [`ClientError`] if no site responded, and [`ClientError::WrongPlace`] if the home site runs release 0.1.0.
    pub async fn cancel(&self, id: TransferId, account: AccountId, deadline: Duration) -> Result<Receipt, ClientError> {
        self.cancel_whole(id, &[account.into()], deadline).await
    }

    /// Cancels a payment at one site, whose answer is final even if other sites are unreachable. `part` is the site
    /// balance, which [`AccountId::at`] returns.
    ///
    /// A payment with a reference may have been made by [another site](crate::client::Order::at). You get its approval
    /// if a reachable node knows it, but only [`Client::cancel`] can cancel it there.
    ///
    /// # Errors
    /// As [`Client::cancel`].
    pub async fn cancel_at(&self, id: TransferId, part: AccountId, deadline: Duration) -> Result<Receipt, ClientError> {
        self.cancel_whole(id, &[Payer::Part(part)], deadline).await
    }

    async fn cancel_part(&self, id: TransferId, part: AccountId, deadline: Duration) -> Result<Receipt, ClientError> {
        let until = moment_after(Instant::now(), deadline);
        let mut receipts = self.orders(&[Cancelling { id, account: part }], Wait::Local, deadline, false).await;
        match receipts.pop().unwrap_or_else(|| Ok(interrupted(id))) {
            Ok(receipt) => {
                let mut receipts = BTreeMap::from([(part, receipt.for_request(id).by(part))]);
                self.resolve_cancellations(id, Payer::Part(part), until, &mut receipts).await;
                let receipt = receipts.remove(&part).unwrap_or_else(|| interrupted(id));
                if !part.is_remote_part() || !matches!(receipt.outcome, Outcome::Refused(_)) {
                    return Ok(receipt);
                }
                Ok(self.find_order_elsewhere(id, part).await.unwrap_or(receipt))
            }
            Err(error) => self.find_approval(id, Payer::Part(part)).await.ok_or(error),
        }
    }

    /// Cancels a payment at all sites that `payer` includes. The outcome is unknown for [`Payer::Any`].
    pub(super) async fn cancel_of(
        &self,
        id: TransferId,
        payer: Payer,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        match payer {
            Payer::Part(part) => self.cancel_part(id, part, deadline).await,
            Payer::Account(account) => {
                // The greeting of a node says whether this client is bound to a site.
                self.check_node(account.home(), deadline).await?;
                match self.directory.bound_to().and_then(|site| account.at(site).ok()) {
                    Some(part) => self.cancel_at_bound_site(id, part, deadline).await,
                    None => self.cancel_everywhere(id, account, deadline).await,
                }
            }
            Payer::Any => Ok(interrupted(id)),
        }
    }

    /// Cancels a payment of a client whose orders only the site of `part` takes (T4). The other sites would deny the
    /// cancellation, as they deny the payment.
    async fn cancel_at_bound_site(
        &self,
        id: TransferId,
        part: AccountId,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let receipt = self.cancel_part(id, part, deadline).await?;
        if receipt.refusal().is_none() {
            return Ok(receipt);
        }

        // Another client may have sent the id to another site.
        let payer = Payer::Account(part.whole());
        let findings = self.search_id(id, payer, OTHER_SITES_WITHIN).await?;
        let is_pending =
            findings.found.iter().any(|found| payer.includes(found.from) && found.verdict == Verdict::Pending);
        Ok(match findings.approval_of(payer) {
            Some(approval) => approval,
            None if is_pending => {
                Outcome::Unknown(Unknown { id, why: Why::Deadline { within: deadline, last: None } }).into()
            }
            None => receipt,
        })
    }

    /// Asks all sites to cancel, until one reports an approval, all have answered, or the time is over.
    async fn cancel_everywhere(
        &self,
        id: TransferId,
        account: AccountId,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let began = Instant::now();
        let payer = Payer::Account(account);
        let until = moment_after(began, deadline);

        let mut receipts = BTreeMap::new();
        let mut not_heard = BTreeMap::new();
        let mut delays = self.delays();
        // A node that responds may name sites that joined or left the bank meanwhile.
        while let Some(sites) = self.sites_to_ask(payer, &receipts, &not_heard, until.min(began + RETRY_SITE_FOR)) {
            if !not_heard.is_empty() {
                sleep(delays.next().unwrap_or_default()).await;
            }
            let ask = |site| self.cancel_parts(site, id, &sites[&site], until);
            let take = |_, answers: Vec<(AccountId, Receipt)>| {
                let is_approved = answers.iter().any(|(_, receipt)| receipt.is_approved());
                receipts.extend(answers);
                Ok(if is_approved { MoreAnswers::Optional } else { MoreAnswers::Needed })
            };
            not_heard = self.ask_each(sites.keys().copied(), until, ask, take).await;
        }
        if not_heard.is_empty() {
            self.resolve_cancellations(id, payer, until, &mut receipts).await;
        }
        let answers = self.parts_of(payer).into_iter().map(|part| {
            let receipt = receipts.get(&part).filter(|receipt| !is_unknown(receipt));
            (part, receipt.map(Receipt::is_approved))
        });
        match (decision(account, answers), not_heard.values().next().cloned()) {
            // A site did not respond. If it has made the payment, another node may have the block.
            (Decision::Unknown, Some(last)) => {
                if let Some(receipt) = self.find_approval(id, payer).await {
                    return Ok(receipt);
                }
                if receipts.is_empty() {
                    let denied = not_heard.values().find(|error| matches!(error, ClientError::Failed(_))).cloned();
                    let home = not_heard.remove(&self.directory.serving_node(account.home()));
                    return Err(denied.or(home).unwrap_or(last));
                }
                let why = Why::Deadline { within: deadline, last: last.node_error() };
                let receipt = Receipt::from(Outcome::Unknown(Unknown { id, why }));
                Ok(Receipt { not_heard: not_heard.into_keys().collect(), ..receipt })
            }
            // All sites responded, but one has forgotten the id, and the search of its chain gave no certain result.
            (Decision::Unknown, None) => {
                // A failed search goes first, because a retry may still find the payment.
                let unknown = receipts.into_values().filter(is_unknown).min_by_key(has_expired);
                Ok(unknown.unwrap_or_else(|| interrupted(id)))
            }
            (Decision::Approved(part), _) => Ok(receipts.remove(&part).unwrap_or_else(|| interrupted(id))),
            (Decision::Never, _) => Ok(receipts.remove(&account).unwrap_or_else(|| interrupted(id))),
        }
    }

    /// Returns the nodes that still have to cancel a payment, with the parts of the account that they decide about.
    /// `None` if the answer is certain, or if the remaining nodes did not respond in time.
    fn sites_to_ask(
        &self,
        payer: Payer,
        receipts: &BTreeMap<AccountId, Receipt>,
        not_heard: &BTreeMap<NodeId, ClientError>,
        retry_until: Instant,
    ) -> Option<BTreeMap<NodeId, Vec<AccountId>>> {
        let mut sites: BTreeMap<NodeId, Vec<AccountId>> = BTreeMap::new();
        for part in self.parts_of(payer).into_iter().filter(|part| !receipts.contains_key(part)) {
            sites.entry(self.directory.serving_node(part.home())).or_default().push(part);
        }
        let may_respond = |site: &NodeId| match not_heard.get(site) {
            Some(ClientError::NoNode(_) | ClientError::Late(_)) => Instant::now() < retry_until,
            Some(_) => false,
            None => true,
        };
        let is_open = !receipts.values().any(Receipt::is_approved) && sites.keys().any(may_respond);
        is_open.then_some(sites)
    }

    /// Replaces `expired` receipts with the result of a search of the chain. These homes have forgotten the id.
    async fn resolve_cancellations(
        &self,
        id: TransferId,
        payer: Payer,
        until: Instant,
        receipts: &mut BTreeMap<AccountId, Receipt>,
    ) {
        let is_approved = receipts.values().any(Receipt::is_approved);
        let expired: Vec<_> =
            receipts.iter().filter(|(_, receipt)| has_expired(receipt)).map(|(part, _)| *part).collect();
        if is_approved || expired.is_empty() {
            return;
        }

        let ids_from_ms = if let Payer::Part(part) = payer { self.ids_from_ms(part.home()).await } else { None };
        let search = self.search_forgotten(id, payer, until.saturating_duration_since(Instant::now())).await;
        if let Some(approved) = search.as_ref().ok().and_then(|findings| findings.approval_of(payer)) {
            receipts.extend(approved.payer.map(|part| (part, approved)));
            return;
        }
        for part in expired {
            let receipt = self.receipt_without_entry(id, &self.absence(&search, part));
            receipts.insert(part, Receipt { ids_from_ms, ..receipt.by(part) });
        }
    }

    /// Cancels a payment out of all parts of an account that one node decides about.
    async fn cancel_parts(
        &self,
        node: NodeId,
        id: TransferId,
        parts: &[AccountId],
        until: Instant,
    ) -> Result<Vec<(AccountId, Receipt)>, Missed> {
        let mut receipts = Vec::new();
        for part in parts {
            let response = self.try_once(node, until, CallBody::Cancel { id, account: *part }).await;
            if response.as_ref().is_err_and(|(error, _)| is_impossible_part(*part, error)) {
                receipts.push((*part, self.never_executed().by(*part)));
                continue;
            }

            let response = response.map_err(|(error, retry)| match error.node_error() {
                Some(last) if last.code() == FailureCode::Version.name() => (ClientError::WrongPlace(last), retry),
                _ => (error, retry),
            })?;
            receipts.push((*part, self.read_cancellation(node, id, response)?.by(*part)));
        }
        Ok(receipts)
    }

    /// Returns the receipt in a node's response to a cancellation. Fails if the response is no decision.
    fn read_cancellation(&self, node: NodeId, id: TransferId, response: ReplyBody) -> Result<Receipt, Missed> {
        let unexpected = || self.unexpected_response(node, "an outcome");
        let ReplyBody::Outcomes(mut outcomes) = response else { return Err(unexpected().into()) };
        let mut outcome = outcomes.pop().ok_or_else(unexpected)?;
        let cause = outcome.take_cause();
        let answer = outcome.answer(node).ok_or_else(unexpected)?;

        let later = |code, why| (ClientError::Late(NodeError::undecided(node, code, why)), Retry::Later);
        // The node may not know yet that it is the heir of another one.
        let is_not_home = matches!(answer.refusal(cause.as_ref()), Some(Refusal::NotHome { .. }));
        let outcome = match answer {
            Answer::Approved(approval) => Outcome::Approved(approval),
            Answer::Refused(reason) if !is_not_home => Outcome::Refused(reason),
            Answer::Refused(_) | Answer::NotReady => {
                return Err(later(FailureCode::NotReady, "The node is not ready yet. Nothing was cancelled."));
            }
            Answer::Expired => Outcome::Unknown(Unknown { id, why: Why::Expired }),
            Answer::Conflict => return Err(ClientError::Conflict(id).into()),
            Answer::Busy | Answer::Pending => {
                return Err(later(FailureCode::Busy, "The node is overloaded. Nothing was cancelled."));
            }
        };
        Ok(Receipt::new(outcome, cause).for_request(id))
    }

    /// Finds the approval of a payment whose site does not respond. Any node may have the block.
    pub(super) async fn find_approval(&self, id: TransferId, payer: Payer) -> Option<Receipt> {
        self.search_id(id, payer, LOOKUP_WITHIN).await.ok()?.approval_of(payer)
    }

    /// Finds the approval of a payment with a reference that another part has made in place of `remote_part` (S10).
    async fn find_order_elsewhere(&self, id: TransferId, remote_part: AccountId) -> Option<Receipt> {
        let account = Payer::Account(remote_part.whole());
        let mut findings = self.search_id(id, account, OTHER_SITES_WITHIN).await.ok()?;
        findings.found.retain(|found| Payer::Part(remote_part).is_replaced_in(found));
        findings.approval_of(account)
    }
}

fn is_unknown(receipt: &Receipt) -> bool {
    matches!(receipt.outcome, Outcome::Unknown(_))
}
