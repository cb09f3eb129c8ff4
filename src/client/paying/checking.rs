//! Checks the legs of an order before any is sent. Most checks need only the leg. Holds and lists of payers also need
//! facts from the bank.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};

use super::checked_leg::CheckedLeg;
use super::leg::{LegKind, OneLeg, OrderError};
use crate::client::{Client, ClientError};
use crate::ledger::exclusions::{REPLACED_HOLD_AMONG_LEGS, STEP_AMONG_LEGS};
use crate::ledger::extras::TOGETHER_MAX;

/// The legs of an order after their checks.
pub(crate) struct CheckedLegs {
    pub(crate) sendable: Vec<CheckedLeg>,
    /// The errors of the other legs, by their positions in the order.
    pub(crate) errors: BTreeMap<usize, OrderError>,
}

impl CheckedLegs {
    fn new(results: impl ExactSizeIterator<Item = Result<CheckedLeg, OrderError>>) -> Self {
        let mut legs = Self { sendable: Vec::with_capacity(results.len()), errors: BTreeMap::new() };
        for (position, result) in results.enumerate() {
            match result {
                Ok(leg) => legs.sendable.push(leg),
                Err(error) => drop(legs.errors.insert(position, error)),
            }
        }
        legs
    }
}

impl Client {
    /// Checks a leg that is an order of its own.
    pub(super) async fn check_leg(&self, leg: &OneLeg, within: Duration) -> Result<CheckedLeg, OrderError> {
        if !needs_bank(leg) {
            return leg.check(|payer| self.new_id_for(payer));
        }
        self.check_leg_with_bank(leg, within).await
    }

    fn check_leg_with_bank<'a>(
        &'a self,
        leg: &'a OneLeg,
        within: Duration,
    ) -> BoxFuture<'a, Result<CheckedLeg, OrderError>> {
        Box::pin(async move { self.complete_leg(leg, leg.check(|payer| self.new_id_for(payer))?, false, within).await })
    }

    /// Checks the legs of a batch or a group.
    pub(super) async fn check_legs(&self, legs: &[OneLeg], together: bool, within: Duration) -> CheckedLegs {
        let funded = if together { self.known_till().map(|till| till.fund_later_legs(legs)) } else { None };
        let legs = funded.as_deref().unwrap_or(legs);
        let is_group_alone = together && legs.iter().any(|leg| leg.manner.is_alone);
        let check = |leg: &OneLeg| match leg {
            OneLeg { kind: LegKind::ReplaceHold(_), .. } => {
                Err(OrderError::Excluded(REPLACED_HOLD_AMONG_LEGS.to_string()))
            }
            OneLeg { kind: LegKind::Step, .. } => Err(OrderError::Excluded(STEP_AMONG_LEGS.to_string())),
            OneLeg { manner, site, from, .. } if is_group_alone && !manner.is_alone => {
                let manner = manner.alone();
                let site = site.or(Some(from.first().home()));
                OneLeg { manner, site, ..leg.clone() }.check(|payer| self.new_id_for(payer))
            }
            _ => leg.check(|payer| self.new_id_for(payer)),
        };

        // The fast path: no leg needs facts from the bank.
        if !legs.iter().any(needs_bank) {
            return CheckedLegs::new(legs.iter().map(check));
        }

        let mut checked: Vec<_> = legs.iter().map(check).collect();
        let incomplete = legs.iter().zip(&mut checked).filter(|(leg, _)| needs_bank(leg));
        let completions = incomplete.map(|(leg, result)| async move {
            if let Ok(checked) = result {
                *result = self.complete_leg(leg, checked.clone(), together, within).await;
            }
        });
        join_all(completions.collect::<Vec<_>>()).await;
        CheckedLegs::new(checked.into_iter())
    }

    /// Adds what only the bank knows: the default end of a hold, and in a group the site of the hold that a leg ends.
    /// Checks that one node can decide for all payers.
    async fn complete_leg(
        &self,
        asked: &OneLeg,
        mut leg: CheckedLeg,
        is_in_group: bool,
        within: Duration,
    ) -> Result<CheckedLeg, OrderError> {
        let from = leg.from;
        let to = leg.to;
        if let LegKind::ReplaceHold(old) = leg.kind {
            if !asked.knows_hold {
                leg.details = self.details_instead_of(old, &leg, within).await.map_err(failed_search)?;
            }
        } else if asked.kind.is_hold() && !leg.details.begins_hold() {
            leg.details = leg.details.held_until(self.end_of_hold(asked.id, from, within).await?);
        }

        let ended_hold = leg.details.from_hold.or(leg.kind.replaced_hold());
        if asked.site.is_none()
            && let Some(hold) = ended_hold
        {
            if !is_in_group {
                // The site of the hold is found later.
                return Ok(leg);
            }
            let site = self.site_of_hold(hold, asked.id, from, to, within).await?;
            return Ok(site.and_then(|site| from.at(site).ok()).map_or(leg.clone(), |part| leg.at_site_of(part)));
        }

        match self.find_two_homes(&leg.payers().collect::<Vec<_>>(), within).await {
            Some([one, other]) => Err(OrderError::Homes(one, other)),
            None => Ok(leg),
        }
    }

    /// Checks that one node can make these legs together.
    pub(in crate::client) async fn check_group(&self, legs: &[CheckedLeg], within: Duration) -> Result<(), OrderError> {
        if legs.iter().map(|leg| leg.transfers().count()).sum::<usize>() > TOGETHER_MAX {
            return Err(OrderError::GroupTooLarge);
        }
        let payers: Vec<_> = legs.iter().flat_map(CheckedLeg::payers).collect();
        self.find_two_homes(&payers, within).await.map_or(Ok(()), |[one, other]| Err(OrderError::Homes(one, other)))
    }
}

fn failed_search(error: ClientError) -> OrderError {
    if error.node_error().is_some_and(|error| error.is_lost_store()) { OrderError::MayBeLost } else { error.into() }
}

/// Returns true if the check of a leg may have to ask the bank.
fn needs_bank(leg: &OneLeg) -> bool {
    let concerns_hold = leg.kind.is_hold() || leg.details.ends_hold();
    leg.fault.is_none() && (concerns_hold || !leg.from.others().is_empty())
}
