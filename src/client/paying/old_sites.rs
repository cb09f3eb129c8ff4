//! Ends whole holds at a site of release 0.18.0, which ends a hold only for the payers that a leg lists (Q9).
//!
//! The client searches such a site for the other payers, and lists them too. A *leg* is one payment, hold, charge,
//! release or refund.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::iter;
use tokio::time::Instant;

use super::checked_leg::CheckedLeg;
use super::delivery::Delivery;
use super::holds::holders;
use super::sending::LegResult;
use crate::client::{Client, ClientError, Payer};
use crate::ledger::Found;
use crate::types::{AccountId, NodeId, PAYERS_MAX, TransferId};

/// The number of searches in progress at once. A large batch must not wait for many round trips.
const SEARCHES_MAX: usize = 128;

impl Client {
    /// Returns true if a leg may omit payers of its hold, and its site is not known to add them.
    pub(super) fn may_need_search(&self, leg: &CheckedLeg) -> bool {
        let connection = || self.directory.live(Some(self.directory.serving_node(leg.from.home())));
        leg.partly_listed_hold().is_some() && !connection().is_some_and(|site| site.ends_whole_holds())
    }

    /// Like [`Client::decide_as_listed`], after the legs for old sites have got all payers of their holds.
    pub(super) fn decide_after_search<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<LegResult>> {
        Box::pin(async move {
            let (sendable, errors) = self.with_omitted_payers(legs.to_vec(), delivery).await;
            if delivery.together
                && let Some(error) = errors.values().next()
            {
                return vec![Err(error.clone()); legs.len()];
            }

            let mut results = self.decide_as_listed(&sendable, delivery).await;
            for (position, error) in errors {
                results.insert(position, Err(error));
            }
            results
        })
    }

    /// Returns the legs that can be sent, with their omitted payers at the end, and the errors of the others by position.
    async fn with_omitted_payers(
        &self,
        mut legs: Vec<CheckedLeg>,
        delivery: Delivery,
    ) -> (Vec<CheckedLeg>, BTreeMap<usize, ClientError>) {
        let old_sites = self.find_old_sites(&legs, delivery).await;

        // The legs of one order may divide a hold among themselves. The first one then ends it for the other payers.
        let mut by_hold: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (position, leg) in legs.iter().enumerate().filter(|(_, leg)| old_sites.contains(&leg.from.home())) {
            if let Some(hold) = leg.partly_listed_hold() {
                by_hold.entry((hold, leg.to, leg.from.home())).or_default().push(position);
            }
        }

        // A request that is too late must still get its first answer.
        let until = Instant::now() + (delivery.left() / 2).max(self.patience(delivery.left()));
        let mut searches = Vec::new();
        for ((hold, ..), positions) in by_hold {
            let listed: Vec<_> = positions.iter().flat_map(|position| legs[*position].payers()).collect();
            searches.push(async move { (positions, self.search_omitted(hold, &listed, until).await) });
        }
        let found: Vec<_> = iter(searches).buffer_unordered(SEARCHES_MAX).collect().await;

        let mut errors = BTreeMap::new();
        for (positions, omitted) in found {
            for position in &positions {
                legs[*position].may_omit_payers = false;
            }
            match omitted {
                Ok(omitted) => {
                    let others = &mut legs[positions[0]].others;
                    others.extend(omitted);
                    others.truncate(PAYERS_MAX - 1);
                }
                Err(error) => errors.extend(positions.into_iter().map(|position| (position, error.clone()))),
            }
        }

        let sendable = legs.into_iter().enumerate().filter(|(position, _)| !errors.contains_key(position));
        (sendable.map(|(_, leg)| leg).collect(), errors)
    }

    /// Connects with the sites of the legs that may omit payers, and returns the old ones. If an unreachable site later
    /// turns out to be old, `transfers.rs` sends it nothing.
    async fn find_old_sites(&self, legs: &[CheckedLeg], delivery: Delivery) -> BTreeSet<NodeId> {
        let sites = legs.iter().filter(|leg| leg.partly_listed_hold().is_some()).map(|leg| leg.from.home());
        let sites: BTreeSet<_> = sites.filter(|site| !self.is_known_unreachable(*site)).collect();

        let until = self.attempt.limit_to_budget(Instant::now() + self.patience(delivery.left()));
        let if_old = |site| async move {
            let connection = self.directory.connection(Some(site), until).await.ok()?;
            (!connection.ends_whole_holds()).then_some(site)
        };
        join_all(sites.into_iter().map(if_old).collect::<Vec<_>>()).await.into_iter().flatten().collect()
    }

    /// Returns the payers that have money in a hold, apart from the `listed` ones.
    ///
    /// # Errors
    /// The site is silent. It could recover, and end the hold only for the listed payers.
    async fn search_omitted(
        &self,
        hold: TransferId,
        listed: &[AccountId],
        until: Instant,
    ) -> Result<Vec<AccountId>, ClientError> {
        let within = until.saturating_duration_since(Instant::now());
        let findings = match self.search_hold(Some(listed[0].home()), hold, Payer::Part(listed[0]), within).await {
            Ok(findings) => findings,
            Err(error @ (ClientError::Late(_) | ClientError::NoNode(_))) => return Err(error),
            Err(_) => return Ok(Vec::new()),
        };

        let is_listed = |hold: &&Found| findings.entries_with(hold).any(|entry| listed.contains(&entry.from));
        let holders = findings.holds().find(is_listed).map_or_default(holders);
        Ok(holders.into_iter().filter(|holder| !listed.contains(holder)).collect())
    }
}
