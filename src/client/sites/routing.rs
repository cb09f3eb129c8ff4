//! Sends legs that more than one site could decide: those with a reference that name a site, holds, and the ends of
//! holds. `router.rs` has the rule for the site (S10). It is the same for a single leg, in a batch, and in a group.
//! All tries of an order must reach the same site, because two sites could each pay it once.
//!
//! A *leg* is one payment, hold or refund. The legs of a *batch* are independent, and those of a *group* are all made
//! or none. A *part* is the money of an account at one site. The *survey* has the answers of the sites, and *patience*
//! is the time limit for one question.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;
use tokio::time::Instant;

use super::deciding::{SiteRequest, SiteRequestKind};
use super::router::{Route, Router};
use crate::client::paying::checked_leg::CheckedLeg;
use crate::client::paying::checked_leg::SiteChoice;
use crate::client::paying::delivery::Delivery;
use crate::client::paying::payments::{Payment, interrupted};
use crate::client::{Client, ClientError, Outcome, Receipt, Refusal};
use crate::types::AccountId;

/// Number of legs of a batch for which the sites are asked further questions at once.
const INQUIRIES_MAX: usize = 16;

impl CheckedLeg {
    /// Returns the kind of the leg, if more than one site could decide it.
    fn site_request_kind(&self) -> Option<SiteRequestKind> {
        let Payment { from, details, .. } = &self.payment;
        match (self.kind.replaced_hold(), details.from_hold) {
            // The site of such a leg is fixed.
            _ if self.manner.is_alone || self.site_choice == SiteChoice::Pinned => None,
            // A hold that replaces another one goes to the site of the old hold.
            (Some(hold), _) => Some(SiteRequestKind::EndOfHold(hold)),
            // A charge or release that names a remote part has named the site of its hold.
            (None, Some(hold)) => (!from.is_remote_part()).then_some(SiteRequestKind::EndOfHold(hold)),
            _ if details.until_ms.is_some() => Some(SiteRequestKind::Hold),
            _ => self.is_order_at_site().then_some(SiteRequestKind::Order),
        }
    }

    pub(in crate::client) fn has_choice_of_site(&self) -> bool {
        self.site_request_kind().is_some()
    }
}

impl Client {
    /// Makes independent legs. The sites are surveyed once for all of them.
    pub(in crate::client) fn route_legs<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<Result<Receipt, ClientError>>> {
        Box::pin(async move {
            let patience = self.patience(delivery.left());

            // 1. Ask the sites what they know of the legs that have a choice of site.
            let requests_of = |leg: &CheckedLeg| self.site_requests(leg, leg.site_request_kind(), delivery);
            let by_payer: Vec<_> = legs.iter().map(requests_of).collect();
            if by_payer.iter().all(Vec::is_empty) {
                return self.deliver(legs, delivery).await;
            }
            let survey = &self.survey_for(&by_payer.concat(), patience).await;
            let router = Router::new(self, survey, patience);
            let requests: &Vec<_> = &by_payer.iter().map(|requests| router.best_known(requests)).collect();

            // 2. Choose the site of each leg. Thousands may need further questions. Legs whose turn comes after
            // `routed_by` are routed by the survey alone.
            let router_until = |end: Instant| Router::new(self, survey, patience.min(end - Instant::now()));
            let routed_by = Instant::now() + patience.max(delivery.left() / 2);
            let route = |index: usize| async move {
                match requests[index] {
                    Some(request) => router_until(routed_by).route(request).await,
                    None => Route::To(legs[index].payment.from),
                }
            };
            let routes: Vec<_> = iter(0..legs.len()).map(route).buffered(INQUIRIES_MAX).collect().await;

            // 3. Send the legs, except those whose result is known already (`Route::Ended`).
            let mut routed = Vec::new();
            for ((leg, request), route) in legs.iter().zip(requests).zip(&routes) {
                if let Route::To(part) = route {
                    routed.push(if request.is_some() { leg.at_site_of(*part) } else { leg.clone() });
                }
            }
            let mut results = self.deliver(&routed, delivery).await.into_iter();

            // 4. Check each result against what other sites may have done with an earlier try.
            let concluded_by = Instant::now() + patience;
            let conclude = move |(index, route): (usize, Route)| {
                let leg = &legs[index];
                let (part, result) = match route {
                    Route::To(part) => (Some(part), results.next().unwrap_or_else(|| Ok(interrupted(leg.id())))),
                    Route::Ended(result) => (None, *result),
                };
                async move {
                    let Some(request) = requests[index] else { return result };
                    let mut result = result;
                    if let Some(part) = part {
                        result = self.or_as_named(leg, part, result, delivery).await;
                        result = router_until(concluded_by).conclude(request, part, result).await;
                    }
                    // The receipt of a hold names its payer only if that is not the part which the leg names.
                    let is_news =
                        |payer: &AccountId| request.kind != SiteRequestKind::Hold || *payer != leg.payment.from;
                    result.map(|receipt| Receipt { payer: receipt.payer.filter(is_news), ..receipt })
                }
            };
            iter(routes.into_iter().enumerate()).map(conclude).buffered(INQUIRIES_MAX).collect().await
        })
    }

    /// Makes a group. A site knows all its ids or none, so the leg with the first home by name stands for all.
    pub(in crate::client) fn route_group<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<Result<Receipt, ClientError>>> {
        Box::pin(async move {
            let first_home = |position: &usize| legs[*position].payers().map(|payer| payer.whole().home()).min();
            let lead = (0..legs.len()).min_by_key(first_home).unwrap_or_default();
            let requests =
                self.site_requests(&legs[lead], is_group_at_site(legs).then_some(SiteRequestKind::Order), delivery);
            if requests.is_empty() {
                return self.deliver(legs, delivery).await;
            }

            let patience = self.patience(delivery.left());
            let survey = self.survey_for(&requests, patience).await;
            let router = Router::new(self, &survey, patience);
            let request = router.best_known(&requests).unwrap_or(requests[0]);

            let mut own_results = Vec::new();
            let of_lead = match router.route(request).await {
                Route::To(mut part) => {
                    own_results = self.deliver_at(legs, part, delivery).await;
                    // A site that has only cancelled an id takes it for a conflict with a paid reference of another leg.
                    if matches!(own_results[lead], Err(ClientError::Conflict(_)))
                        && let Some(forgetful) = router.forgetful_part_behind(request, part)
                    {
                        part = forgetful;
                        own_results = self.deliver_at(legs, part, delivery).await;
                    }

                    let checked = router.conclude(request, part, own_results[lead].clone()).await;
                    if checked == own_results[lead] {
                        return own_results;
                    }
                    checked
                }
                Route::Ended(result) => *result,
            };

            // The other legs follow the leading one, unless the site has found their approvals.
            let mut own_results = own_results.into_iter();
            let mut results = Vec::new();
            for leg in legs {
                results.push(match own_results.next() {
                    Some(Ok(receipt)) if receipt.is_approved() => Ok(receipt),
                    _ => self.follow_lead(leg, &of_lead, delivery.left()).await,
                });
            }
            results
        })
    }

    /// Sends a group to the site of `part`.
    async fn deliver_at(
        &self,
        legs: &[CheckedLeg],
        part: AccountId,
        delivery: Delivery,
    ) -> Vec<Result<Receipt, ClientError>> {
        let routed: Vec<_> = legs.iter().map(|leg| leg.at_site_of(part)).collect();
        let results = self.deliver(&routed, delivery).await.into_iter().zip(&routed);
        results.map(|(result, leg)| Ok(result?.or_by(leg.payment.from))).collect()
    }

    /// Returns the result of a leg of a group, given that of the leading leg, which did not come from the group's site.
    async fn follow_lead(
        &self,
        leg: &CheckedLeg,
        of_lead: &Result<Receipt, ClientError>,
        within: Duration,
    ) -> Result<Receipt, ClientError> {
        let mut receipt = of_lead.clone()?;
        match (&mut receipt.outcome, receipt.payer) {
            (Outcome::Approved(_), Some(part)) => {
                let leg = leg.at_site_of(part);
                return Ok(self.find_in_chain(&leg, leg.id(), within).await?.by(leg.payment.from));
            }
            (Outcome::Unknown(unknown), _) => unknown.id = leg.id(),
            _ => {}
        }
        Ok(receipt)
    }

    /// Returns a request for each payer of a leg, because a site may have the id under any of them. Returns none if the
    /// leg goes to the site that it names.
    fn site_requests(&self, leg: &CheckedLeg, kind: Option<SiteRequestKind>, delivery: Delivery) -> Vec<SiteRequest> {
        let Some(kind) = kind else { return Vec::new() };
        let sent_id = self.sent_id(leg.id()).filter(|_| !delivery.has_new_ids);
        if kind == SiteRequestKind::Hold && sent_id.is_none() {
            return Vec::new();
        }
        let action = leg.action();
        let may_pay_less = leg.may_pay_less() || !leg.others.is_empty();
        leg.payers().map(|named| SiteRequest { kind, sent_id, named, action, may_pay_less }).collect()
    }

    /// Adds the payer to the result of a leg. If the account in the name of its remote part does not exist, sends the
    /// leg as it is: that name is then an ordinary account of its node (S1).
    async fn or_as_named(
        &self,
        leg: &CheckedLeg,
        part: AccountId,
        result: Result<Receipt, ClientError>,
        delivery: Delivery,
    ) -> Result<Receipt, ClientError> {
        let named = leg.payment.from;
        let routed = leg.at_site_of(part).payment.from;
        let receipt = result?.or_by(routed);
        if let Some(Refusal::UnknownAccount { account }) = receipt.refusal()
            && account == named.whole()
            && leg.is_order_at_site()
            && leg.is_ordinary()
            && routed != named
        {
            let as_named = self.deliver(std::slice::from_ref(leg), delivery).await.pop();
            return as_named.filter(|result| !matches!(result, Err(ClientError::NoNode(_)))).unwrap_or(Ok(receipt));
        }
        Ok(receipt)
    }
}

/// Returns true if a group has a reference and names a site, and a home of its payers could make it as well. That is
/// false if the group pays one of its own payers, because it may need that money at the named site.
fn is_group_at_site(legs: &[CheckedLeg]) -> bool {
    let payers = || legs.iter().flat_map(CheckedLeg::payers);
    let can_move = |leg: &CheckedLeg| {
        let is_payment = !leg.is_refund() && !leg.payment.details.has_terms() && !leg.manner.is_alone;
        let names_site = leg.site_choice != SiteChoice::Open || leg.payers().all(|payer| payer.is_remote_part());
        is_payment && names_site && payers().all(|payer| payer != leg.payment.to)
    };
    legs.iter().any(|leg| leg.payment.details.is_invoice())
        && payers().any(|payer| payer.is_remote_part())
        && legs.iter().all(can_move)
}
