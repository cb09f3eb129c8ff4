//! Handles a routed payment whose home site is silent, or cannot write (S10).
//!
//! The home may have approved the payment's reference just before it failed, so no site pays in its place unless the
//! home has stopped with everything settled. A site that already has the reference can still repeat its answer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::survey::{Ability, Survey};
use crate::client::administration::status::last_heard_by;
use crate::client::paying::checked_leg::CheckedLeg;
use crate::client::paying::sending::LegResult;
use crate::client::{Client, ClientError, Details, NodeError, Outcome, Receipt, Unknown, Why};
use crate::types::text::followed_by;
use crate::types::{AccountId, NodeId};
use crate::wire::client::{CallBody, ReplyBody};

impl Client {
    /// Returns the shops that have stopped with everything settled, according to the voters that reach a quorum (V10).
    pub(super) async fn find_closed_shops(&self, survey: &Survey, patience: Duration) -> BTreeSet<NodeId> {
        let until = Instant::now() + patience;
        let replies = join_all(survey.able_voters().map(|voter| self.try_once(voter, until, CallBody::Status))).await;
        let statuses: Vec<_> = replies
            .into_iter()
            .filter_map(|reply| if let Ok(ReplyBody::Status(status)) = reply { Some(status) } else { None })
            .collect();

        let is_closed = |site: &NodeId| last_heard_by(statuses.iter(), *site).is_some_and(|last| last.is_closed);
        survey.members().filter(is_closed).collect()
    }

    /// Returns true if the site of `part` says that neither an entry nor a waiting order has the reference or the call
    /// key of `leg`. Silence and all other answers leave that open.
    pub(super) async fn denies_attempts(&self, part: AccountId, leg: &CheckedLeg, patience: Duration) -> bool {
        let until = Instant::now() + patience;
        let reference = Details { reference: leg.details.reference.clone(), ..Details::default() };
        let call_key = Details { order_key: leg.details.order_key, ..Details::default() };

        for account in leg.at_site_of(part).payers().collect::<Vec<_>>() {
            for key in [&reference, &call_key] {
                let question = CallBody::Used { account, key: key.clone(), or_waiting: true, others: Vec::new() };
                if !key.is_empty()
                    && !matches!(self.try_once(part.home(), until, question).await, Ok(ReplyBody::Unused {}))
                {
                    return false;
                }
            }
        }
        true
    }

    /// Returns the part of `account` at a site that knows a payment with the reference of `leg`, from its log or its
    /// chain. That site repeats the payment's answer, or reports a conflict, and so pays nothing.
    pub(super) async fn part_with_reference(
        &self,
        leg: &CheckedLeg,
        account: AccountId,
        survey: &Survey,
        patience: Duration,
    ) -> Option<AccountId> {
        if patience.is_zero() {
            return None;
        }
        let until = Instant::now() + patience;
        let key = &Details { reference: leg.details.reference.clone(), ..Details::default() };
        let has_reference = async |part: AccountId| {
            for payer in leg.payers().filter_map(|payer| payer.whole().at(part.home()).ok()) {
                let reply = self.try_once(part.home(), until, CallBody::used(payer, key.clone())).await;
                if let Ok(ReplyBody::Used(Some(_))) = reply {
                    return Some(part);
                }
            }
            None
        };

        let parts = survey.parts_elsewhere(account).into_iter().filter(|part| survey.can_stand_in(*part, Ability::Log));
        join_all(parts.map(has_reference)).await.into_iter().flatten().next()
    }
}

/// Tells the caller how to keep selling, if `result` shows that the home site has not decided a routed payment.
pub(super) fn advise_on_silent_home(result: LegResult, home: NodeId) -> LegResult {
    let advice = format!(
        "No other site decides this payment, because {home} may already have paid its reference. Repeat it when {home} \
         is back. To make new sales without {home}, send them from a till, or with `alone`."
    );
    let advised = |error: &NodeError| {
        Arc::new(match error.clone() {
            NodeError::Failed { node, mut failure } => {
                failure.message = followed_by(&failure.message, &advice);
                NodeError::Failed { node, failure }
            }
            NodeError::Unreachable { address, why } => {
                NodeError::Unreachable { address, why: followed_by(&why, &advice) }
            }
            other => NodeError::Unreachable { address: home.to_string(), why: followed_by(other, &advice) },
        })
    };

    match result {
        Err(ClientError::NoNode(error)) => Err(ClientError::NoNode(advised(&error))),
        Err(ClientError::NotReady(error)) if !ClientError::NotReady(error.clone()).is_id_ahead() => {
            Err(ClientError::NotReady(advised(&error)))
        }
        Ok(mut receipt) => {
            if let Receipt { outcome: Outcome::Unknown(Unknown { why: Why::Deadline { last, .. }, .. }), .. } =
                &mut receipt
            {
                *last = Some(advised(last.as_deref().unwrap_or(&NodeError::Silent { node: home })));
            }
            Ok(receipt)
        }
        other => other,
    }
}
