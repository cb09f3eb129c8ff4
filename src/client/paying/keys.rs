//! The *call key*, an idempotency key for everything that one call sends. It names the legs of a batch, and is valid
//! for no other legs (K4).

mod batch;
mod known;
mod lost_cards;
mod single;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::{Either, join_all, select};
use tokio::time::{Instant, sleep_until, timeout};

pub(in crate::client) use self::batch::KeyClaim;
use crate::client::{Client, ClientError, Details, NodeError, OneLeg, OrderError, moment_after};
use crate::ledger::Price;
use crate::ledger::details::canonical;
pub(crate) use crate::ledger::details::keys::reference_for;
use crate::ledger::details::keys::short_hash;
use crate::types::{AccountId, Amount, Hasher, NodeId, TransferId};
use crate::wire::client::{CallBody, Failure, FailureCode, FailureFact, ReplyBody};

/// Number of legs with references of their own that record the key of their batch. One approval among them is enough.
pub(crate) const RECORDING_LEGS: usize = 16;

/// Time limit for a site that was silent at the last request.
const SILENT_WITHIN: Duration = Duration::from_millis(250);

/// Pause before a site is asked again whose index is behind.
const INDEX_RETRY_DELAY: Duration = Duration::from_millis(200);

impl Client {
    /// Returns the amounts of the entries for which these parts have used these keys. Waits for `deciding_site`, and
    /// passes over other silent sites, so that a till works offline (K4).
    ///
    /// # Errors
    /// [`ClientError::NotReady`] if the index of a site has not caught up in time, or the reason why `deciding_site` has
    /// not answered.
    async fn find_uses(
        &self,
        parts: &BTreeSet<AccountId>,
        keys: &[Details],
        deciding_site: Option<NodeId>,
        within: Duration,
    ) -> Result<Vec<Amount>, ClientError> {
        let ask = |account: AccountId, key: Details| async move {
            let site = account.home();
            let question = CallBody::used(account, key);
            match deciding_site == Some(self.directory.serving_node(site)) {
                true => self.ask_deciding_site(site, &question, within).await,
                false => self.ask_briefly(site, question, within).await,
            }
        };
        let mut questions = Vec::new();
        for &account in parts {
            questions.extend(keys.iter().map(|key| ask(account, key.clone())));
        }

        let mut amounts = Vec::new();
        for reply in join_all(questions).await {
            amounts.extend(use_in(reply?).map(|(_, amount)| amount));
        }
        Ok(amounts)
    }

    /// Asks a site that may be silent, and returns `None` if it is.
    async fn ask_briefly(
        &self,
        site: NodeId,
        question: CallBody,
        within: Duration,
    ) -> Result<Option<ReplyBody>, ClientError> {
        match self.ask_until_indexed(site, &question, self.patience_with(site, within), within).await {
            Ok(reply) => Ok(Some(reply)),
            Err(error @ ClientError::NotReady(_)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Returns the time after which a site counts as silent.
    fn patience_with(&self, site: NodeId, within: Duration) -> Duration {
        if self.directory.was_silent(site) { SILENT_WITHIN } else { self.patience(within) }
    }

    /// Asks the only site that can decide an order, for as long as the order would wait for it. A site that is restarting
    /// would otherwise count as one without the key, and then pay the order again.
    ///
    /// Returns `None` if the site answers that it cannot look up keys.
    async fn ask_deciding_site(
        &self,
        site: NodeId,
        question: &CallBody,
        within: Duration,
    ) -> Result<Option<ReplyBody>, ClientError> {
        let until = moment_after(Instant::now(), within);
        let mut delays = self.delays();

        loop {
            if self.is_known_unreachable(site) {
                return Err(ClientError::NoNode(NodeError::no_link(site)));
            }

            // On a slow link, the question may take half of the time, because the order needs just as long.
            let left = until.saturating_duration_since(Instant::now());
            let patience = self.patience(left).max(left / 2);
            let error = match self.ask_until_indexed(site, question, patience, left).await {
                Ok(reply) => return Ok(Some(reply)),
                Err(error @ ClientError::NotReady(_)) => return Err(error),
                Err(error) if is_outage(&error) => error,
                Err(_) => return Ok(None),
            };

            let resume = Instant::now() + delays.next().unwrap_or(self.options.retry_delay_max);
            if resume >= self.attempt.limit(until) {
                return Err(error);
            }
            sleep_until(resume).await;
        }
    }

    /// Asks a site again while its index is behind or slow. It may have the key, and would pay the order a moment later.
    ///
    /// # Errors
    /// [`ClientError::NotReady`] if the index has not answered after half of `within`. Any other error is that of a
    /// single attempt.
    async fn ask_until_indexed(
        &self,
        site: NodeId,
        question: &CallBody,
        patience: Duration,
        within: Duration,
    ) -> Result<ReplyBody, ClientError> {
        let until = moment_after(Instant::now(), within / 2);

        loop {
            let error = match self.ask_index(site, question, patience, until).await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            let Some(cause) = error.node_error().filter(|cause| is_index_behind(cause)) else { return Err(error) };

            let resume = Instant::now() + INDEX_RETRY_DELAY;
            if resume >= until {
                return Err(ClientError::NotReady(cause));
            }
            sleep_until(resume).await;
        }
    }

    /// Asks a site once, and waits for longer than `patience` only if it is not silent.
    ///
    /// A restarted site keeps the question until its index is open, which looks like silence. So after half of the
    /// patience, it is also asked for its status, which needs no index.
    async fn ask_index(
        &self,
        site: NodeId,
        question: &CallBody,
        patience: Duration,
        until: Instant,
    ) -> Result<ReplyBody, ClientError> {
        let silent_at = self.reach_shops(&[site], self.attempt.limit(Instant::now() + patience)).await;
        let ask = |question, until| self.try_for(site, until, until, question).map_err(|(error, _)| error);

        let mut answer = pin!(ask(question.clone(), until.max(silent_at)));
        if let Ok(answer) = timeout(patience / 2, &mut answer).await {
            return answer;
        }

        let status = Box::pin(ask(CallBody::Status, silent_at));
        match select(answer, status).await {
            Either::Left((answer, _)) => answer,
            Either::Right((Err(error), _)) => Err(error),
            Either::Right((Ok(_), answer)) => answer.await.map_err(|error| match error {
                ClientError::Late(why) if matches!(*why, NodeError::Silent { .. }) => {
                    let failure = Failure::index_is("slow to answer. Try again.");
                    ClientError::NotReady(Arc::new(NodeError::Failed { node: site, failure }))
                }
                error => error,
            }),
        }
    }

    /// Returns the id and the amount of the entry for which an account has used the key in `key`, as far as the site of
    /// `part` knows.
    ///
    /// # Errors
    /// [`OrderError::NotAllHeard`] if that site is silent.
    pub(crate) async fn find_use(
        &self,
        part: AccountId,
        key: &Details,
        within: Duration,
    ) -> Result<Option<(TransferId, Amount)>, OrderError> {
        let question = CallBody::used(part, key.clone());
        Ok(use_in(self.ask_until_heard(part.home(), question, within).await?))
    }

    /// Asks a site for half of the time. Returns `None` if it rejects the question: it has no such records, or would
    /// reject the order, too.
    pub(in crate::client) async fn ask_until_heard(
        &self,
        site: NodeId,
        question: CallBody,
        within: Duration,
    ) -> Result<Option<ReplyBody>, OrderError> {
        let not_heard = || OrderError::NotAllHeard([self.directory.serving_node(site)].into());
        match self.ask_one(site, question, self.patience(within).max(within / 2)).await {
            // A site that is not ready tells nothing of its ids.
            Ok(ReplyBody::Recalled { known, .. }) if known.is_empty() => Err(not_heard()),
            Ok(reply) => Ok(Some(reply)),
            Err(ClientError::NoNode(_) | ClientError::Late(_) | ClientError::NotReady(_)) => Err(not_heard()),
            Err(_) => Ok(None),
        }
    }
}

/// Returns true if a site is unreachable, starting or busy. A site without a usable index is none of these.
fn is_outage(error: &ClientError) -> bool {
    matches!(error, ClientError::NoNode(_) | ClientError::Late(_)) && !error.has_code(FailureCode::Store)
}

fn is_index_behind(error: &NodeError) -> bool {
    matches!(error, NodeError::Failed { failure, .. } if failure.fact() == Some(FailureFact::IndexBehind))
}

fn use_in(reply: Option<ReplyBody>) -> Option<(TransferId, Amount)> {
    if let Some(ReplyBody::Used(used)) = reply { used } else { None }
}

impl OneLeg {
    /// Returns false for a leg whose payers are not known, and for a charge. The payee may send that, and has no right to
    /// the keys of the payer.
    fn can_record_key(&self) -> bool {
        !self.details.ends_hold() && self.lookup.is_none() && self.fault.is_none()
    }

    /// Returns the parts that pay this leg while all sites are up (S10). Only the payers that pay record a key.
    fn possible_parts(&self) -> impl Iterator<Item = AccountId> {
        let first_home = self.from.iter().map(|payer| payer.home()).min();
        self.from.iter().flat_map(move |payer| {
            let homes = if self.manner.is_alone { [None, None] } else { [Some(payer.home()), first_home] };
            let sites = self.site.into_iter().chain(homes.into_iter().flatten());
            sites.map(move |site| payer.at(site).unwrap_or(payer))
        })
    }
}

/// Returns a hash of what the legs pay. A retry may have other ids, notes and sites.
fn hash_of(legs: &[OneLeg]) -> u64 {
    let mut hasher = Hasher::new("paxbank order legs 1");
    for (index, leg) in legs.iter().enumerate() {
        let OneLeg { from, to, amount, price, manner, details, kind, lookup, position, .. } = leg;
        for accounts in [from, to] {
            hasher.number(accounts.others().len() as u64);
            for account in accounts.iter() {
                account.hash_into(&mut hasher);
            }
        }
        let price = match price {
            Price::Fixed => 0,
            Price::FillTo => 1,
            Price::All => 2,
        };
        hasher.number(amount.units()).number(price).number(manner.is_up_to.into()).number(kind.is_hold().into());
        hasher.text(&canonical(details.reference.as_deref().unwrap_or_default()));
        for id in [details.refund_of, details.from_hold] {
            hasher.bytes(&id.unwrap_or(0.into()).to_bytes());
        }
        if let Some(payment) = lookup.as_ref().and_then(|lookup| lookup.payment.as_deref()) {
            hasher.text(&canonical(payment));
        }
        // An invalid row may yield no leg, and so shift the later legs. A leg's reference shows that shift, so only a
        // leg without a reference needs its position in the hash.
        if let Some(position) = position.filter(|position| *position != index && details.reference.is_none()) {
            hasher.number(position as u64);
        }
    }
    short_hash(&mut hasher)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::details::REFERENCE_BYTES_MAX;

    #[test]
    fn references_of_long_keys_fit_and_differ() {
        assert_eq!(
            reference_for("919108F7-52D1-4320-9BAC-F847DB4148A8", "0"),
            "919108f7-52d1-4320-9bac-f847db4148a8#0"
        );
        let [one, other] = ["1", "2"].map(|last| reference_for(&("k".repeat(63) + last), "8191"));
        assert!(one != other && one.len() <= REFERENCE_BYTES_MAX, "{one} {other}");
    }

    #[test]
    fn the_hash_of_legs_stays_the_same_in_later_releases() {
        let leg = OneLeg::new("A".parse().unwrap(), "B".parse().unwrap(), Amount::new(7));
        assert_eq!(hash_of(&[leg]), 0x8183_b043_dd91_a746, "chains have it, and a retry must get the same");
    }
}
