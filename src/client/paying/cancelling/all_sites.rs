//! Bars an id at all sites. One approval decides, whereas a refusal needs the answer of every site.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::client::paying::decision::{Decision, decision};
use crate::client::paying::forgotten::has_expired;
use crate::client::paying::receipt::{interrupted, missing_result};
use crate::client::reading::asking::{Missed, MoreAnswers, Retry, is_impossible_part};
use crate::client::{Client, ClientError, NodeError, Outcome, Payer, Receipt, Refusal, Unknown, Why, moment_after};
use crate::ledger::Answer;
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, FailureCode, ReplyBody};

/// The time for which an unreachable site is retried. It may be starting, or very busy.
const RETRY_SITE_FOR: Duration = Duration::from_secs(3);

/// The answers of the sites so far.
#[derive(Default)]
struct Cancellations {
    receipts: BTreeMap<AccountId, Receipt>,
    not_heard: BTreeMap<NodeId, ClientError>,
}

impl Client {
    /// Bars an id for all parts of an account.
    pub(super) async fn bar_at_all_sites(
        &self,
        id: TransferId,
        account: AccountId,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let payer = Payer::Account(account);
        let until = moment_after(Instant::now(), deadline);

        let mut answers = self.collect_cancellations(id, payer, until).await;
        if answers.not_heard.is_empty() {
            self.resolve_cancellations(id, payer, until, &mut answers.receipts).await;
        }
        self.combine_cancellations(id, account, answers, deadline).await
    }

    /// Asks the sites until one reports an approval, all have answered, or the time is over.
    async fn collect_cancellations(&self, id: TransferId, payer: Payer, until: Instant) -> Cancellations {
        let retry_until = until.min(Instant::now() + RETRY_SITE_FOR);
        let mut answers = Cancellations::default();
        let mut delays = self.delays();

        // A node that responds may name sites that joined or left the bank meanwhile.
        while let Some(sites) = self.sites_to_ask(payer, &answers, retry_until) {
            if !answers.not_heard.is_empty() {
                sleep_until(self.attempt.limit_to_budget(Instant::now() + delays.next().unwrap_or_default())).await;
            }

            let ask = |site| self.ask_to_bar(site, id, &sites[&site], until);
            let take = |_, receipts: Vec<(AccountId, Receipt)>| {
                let is_approved = receipts.iter().any(|(_, receipt)| receipt.is_approved());
                answers.receipts.extend(receipts);
                Ok(if is_approved { MoreAnswers::Optional } else { MoreAnswers::Needed })
            };
            answers.not_heard = self.ask_each(sites.keys().copied(), until, ask, take).await;
        }
        answers
    }

    /// Returns the result for the whole account.
    async fn combine_cancellations(
        &self,
        id: TransferId,
        account: AccountId,
        Cancellations { mut receipts, mut not_heard }: Cancellations,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let payer = Payer::Account(account);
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
            (Decision::Approved(part), _) => Ok(receipts.remove(&part).unwrap_or_else(|| missing_result(id))),
            (Decision::Never, _) => Ok(receipts.remove(&account).unwrap_or_else(|| interrupted(id))),
        }
    }

    /// Returns the nodes that still have to cancel a payment, with the parts of the account that they decide about.
    /// `None` if the answer is certain, or if the remaining nodes did not respond in time.
    fn sites_to_ask(
        &self,
        payer: Payer,
        Cancellations { receipts, not_heard }: &Cancellations,
        retry_until: Instant,
    ) -> Option<BTreeMap<NodeId, Vec<AccountId>>> {
        let mut sites: BTreeMap<NodeId, Vec<AccountId>> = BTreeMap::new();
        for part in self.parts_of(payer).into_iter().filter(|part| !receipts.contains_key(part)) {
            sites.entry(self.directory.serving_node(part.home())).or_default().push(part);
        }

        let may_respond = |site: &NodeId| match not_heard.get(site) {
            Some(ClientError::NoNode(_) | ClientError::Late(_)) => {
                Instant::now() < retry_until && self.attempt.may_ask(*site)
            }
            Some(_) => false,
            None => true,
        };
        let is_open = !receipts.values().any(Receipt::is_approved) && sites.keys().any(may_respond);
        is_open.then_some(sites)
    }

    /// Bars an id for all parts of an account that one node decides about.
    async fn ask_to_bar(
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
                Some(last) if last.has_code(FailureCode::Version) => (ClientError::WrongPlace(last), retry),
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
        let outcome = outcomes.pop().ok_or_else(unexpected)?;
        let earlier_id = outcome.earlier_id();
        let answer = outcome.answer(node).ok_or_else(unexpected)?;

        let later = |code, why| (ClientError::Late(NodeError::undecided(node, code, why)), Retry::Later);
        // The node may not know yet that it is the heir of another one.
        let is_not_home = matches!(answer.refusal(), Some(Refusal::NotHome { .. }));
        let outcome = match answer {
            Answer::Approved(approval) => Outcome::Approved(approval),
            Answer::Refused(grounds) if !is_not_home => Outcome::Refused(grounds),
            Answer::Refused(_) | Answer::NotReady => {
                return Err(later(FailureCode::NotReady, "The node is not ready yet. Nothing was cancelled."));
            }
            Answer::Expired => Outcome::Unknown(Unknown { id, why: Why::Expired }),
            Answer::Conflict => return Err(ClientError::Conflict(id).into()),
            Answer::Busy | Answer::Pending => {
                return Err(later(FailureCode::Busy, "The node is overloaded. Nothing was cancelled."));
            }
        };
        Ok(Receipt::new(outcome, earlier_id).for_request(id))
    }
}

fn is_unknown(receipt: &Receipt) -> bool {
    matches!(receipt.outcome, Outcome::Unknown(_))
}
