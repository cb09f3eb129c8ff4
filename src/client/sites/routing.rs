//! Sends legs that more than one site could decide: those with a reference that name a site, holds, and the ends of
//! holds. `router.rs` has the rule for the site (S10). It is the same for a single leg, in a batch, and in a group.
//! All tries of an order must reach the same site, because two sites could each pay it once.
//!
//! A *leg* is one payment, hold, charge, release or refund. The legs of a *batch* are independent, and those of a
//! *group* are all made or none. A *part* is the money of an account at one site. The *survey* has the answers of the
//! sites, and the variable `patience` is the time limit for one question.

use std::borrow::Cow;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;
use tokio::time::Instant;

use super::deciding::{SiteRequest, SiteRequestKind};
use super::router::{Conclusion, Route, Router};
use super::silent_home::advise_on_silent_home;
use crate::client::paying::checked_leg::CheckedLeg;
use crate::client::paying::checked_leg::SiteChoice;
use crate::client::paying::delivery::Delivery;
use crate::client::paying::forgotten::Fate;
use crate::client::paying::receipt::interrupted;
use crate::client::paying::sending::LegResult;
use crate::client::{Client, ClientError, Outcome, Receipt, Refusal};
use crate::types::AccountId;

/// Number of legs of a batch for which the sites are asked further questions at once.
const INQUIRIES_MAX: usize = 16;

/// The legs at the sites that have decided them, and their results.
type Routed<'a> = (Cow<'a, [CheckedLeg]>, Vec<LegResult>);

impl CheckedLeg {
    /// Returns the kind of the leg, if more than one site could decide it.
    fn site_request_kind(&self) -> Option<SiteRequestKind> {
        let Self { from, details, .. } = self;
        match (self.kind.replaced_hold(), details.from_hold) {
            // The site of such a leg is fixed.
            _ if self.manner.is_alone || self.site_choice == SiteChoice::Pinned => None,
            // A hold that replaces another one goes to the site of the old hold.
            (Some(hold), _) => Some(SiteRequestKind::EndOfHold(hold)),
            // A charge or release that names a remote part has named the site of its hold.
            (None, Some(hold)) => (!from.is_remote_part()).then_some(SiteRequestKind::EndOfHold(hold)),
            _ if details.begins_hold() => Some(SiteRequestKind::Hold),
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
    ) -> BoxFuture<'a, Routed<'a>> {
        Box::pin(async move {
            let patience = self.patience(delivery.left());

            // 1. Ask the sites what they know of the legs that have a choice of site.
            let requests_of = |leg: &CheckedLeg| self.site_requests(leg, leg.site_request_kind());
            let by_payer: Vec<_> = legs.iter().map(requests_of).collect();
            if by_payer.iter().all(Vec::is_empty) {
                return (legs.into(), self.decide_legs(legs, delivery).await);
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
                    Some(request) => self.route(&router_until(routed_by), request, &legs[index]).await,
                    None => Route::To(legs[index].from),
                }
            };
            let routes: Vec<_> = iter(0..legs.len()).map(route).buffered(INQUIRIES_MAX).collect().await;

            // 3. Send the legs, except those whose result is known already.
            let mut routed = Vec::new();
            for ((leg, request), route) in legs.iter().zip(requests).zip(&routes) {
                if let Route::To(part) = route {
                    routed.push(if request.is_some() { leg.at_site_of(*part) } else { leg.clone() });
                }
            }
            let mut results = self.decide_legs(&routed, delivery).await.into_iter();

            // 4. Check each result against what other sites may have done with an earlier try.
            let concluded_by = Instant::now() + patience;
            let conclude = move |(index, route): (usize, Route)| {
                let leg = &legs[index];
                let answer = if let Route::To(_) = route { results.next() } else { None };
                debug_assert!(answer.is_some() || !matches!(route, Route::To(_)), "each sent leg has a result");
                async move {
                    let answer = answer.unwrap_or_else(|| Ok(interrupted(leg.id)));
                    let Some(request) = requests[index] else { return (leg.clone(), answer) };
                    let (at_site, result) = match route {
                        Route::To(part) => {
                            let (at_site, answer) = self.or_as_named(leg, part, answer, delivery).await;
                            match self.conclude(&router_until(concluded_by), request, part, &answer, delivery).await {
                                Conclusion::Stands if request.waits_for_home(part, survey) => {
                                    (at_site, advise_on_silent_home(answer, part.home()))
                                }
                                Conclusion::Stands => (at_site, answer),
                                Conclusion::Overruled(fate) => self.answer_from_chain(leg, fate, delivery).await,
                                Conclusion::Unknown(receipt) => (at_site, Ok(*receipt)),
                            }
                        }
                        Route::Settled(fate) => self.answer_from_chain(leg, fate, delivery).await,
                        Route::Ended(result) => (leg.clone(), *result),
                    };
                    // The receipt of a hold names its payer only if that is not the part which the leg names.
                    let is_news = |payer: &AccountId| request.kind != SiteRequestKind::Hold || *payer != leg.from;
                    (at_site, result.map(|receipt| Receipt { payer: receipt.payer.filter(is_news), ..receipt }))
                }
            };
            let concluded = iter(routes.into_iter().enumerate()).map(conclude).buffered(INQUIRIES_MAX);
            let (at_sites, results): (Vec<_>, _) = concluded.unzip().await;
            (at_sites.into(), results)
        })
    }

    /// Like [`Router::route`], but also looks for attempts that had the reference of `leg` and another id.
    async fn route(&self, router: &Router<'_, Self>, request: SiteRequest, leg: &CheckedLeg) -> Route {
        let mut part = match router.route(request).await {
            Route::To(part) => part,
            route => return route,
        };

        let unwritable = match router.unwritable_before(request, part) {
            Ok(parts) => parts,
            Err(error) => return Route::Ended(Box::new(Err(error))),
        };
        for earlier in unwritable {
            if !self.denies_attempts(earlier, leg, router.patience).await {
                // A stand-in may have paid an earlier attempt that this site had denied.
                let paid_at = self.part_with_reference(leg, request.account(), router.survey, router.patience).await;
                return Route::To(paid_at.unwrap_or(earlier));
            }
        }

        if request.sent_id.is_none() && request.waits_for_home(part, router.survey) {
            part = self.part_with_reference(leg, part, router.survey, router.patience).await.unwrap_or(part);
        }
        Route::To(part)
    }

    /// Returns the result of a leg for which the router has searched the chain, with the leg at the site of its entry.
    async fn answer_from_chain(&self, leg: &CheckedLeg, fate: Fate, delivery: Delivery) -> (CheckedLeg, LegResult) {
        let Fate::Made { entries, .. } = &fate else {
            return (leg.clone(), self.answer_to_leg(leg, leg.id, fate));
        };
        let leg = leg.at_site_of(entries[0].from);

        // The router has found the entry of only one payer.
        let has_added_payers = leg.partly_listed_hold().is_some() && !entries[0].parts.is_empty();
        let result = match leg.others.is_empty() && !has_added_payers {
            true => self.answer_to_leg(&leg, leg.id, self.with_hold_state(&leg, fate).await),
            false => self.find_entries(&leg, leg.id, delivery).await,
        };
        let result = result.map(|receipt| receipt.or_by(leg.from));
        (leg, result)
    }

    /// Makes a group. A site knows all its ids or none, so the leg with the first home by name stands for all.
    pub(in crate::client) fn route_group<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Routed<'a>> {
        Box::pin(async move {
            let first_home = |position: &usize| legs[*position].payers().map(|payer| payer.whole().home()).min();
            let lead = (0..legs.len()).min_by_key(first_home).unwrap_or_default();
            let requests = self.site_requests(&legs[lead], is_group_at_site(legs).then_some(SiteRequestKind::Order));
            if requests.is_empty() {
                return (legs.into(), self.decide_legs(legs, delivery).await);
            }

            let patience = self.patience(delivery.left());
            let survey = self.survey_for(&requests, patience).await;
            let router = Router::new(self, &survey, patience);
            let request = router.best_known(&requests).unwrap_or(requests[0]);

            let mut own_results = Vec::new();
            let with_reference = legs.iter().find(|leg| leg.details.is_invoice()).unwrap_or(&legs[lead]);
            let of_lead = match self.route(&router, request, with_reference).await {
                Route::To(mut part) => {
                    own_results = self.decide_at(legs, part, delivery).await;
                    // A site that has only cancelled an id takes it for a conflict with a paid reference of another leg.
                    if matches!(own_results[lead], Err(ClientError::Conflict(_)))
                        && let Some(forgetful) = router.forgetful_part_behind(request, part)
                    {
                        part = forgetful;
                        own_results = self.decide_at(legs, part, delivery).await;
                    }

                    match self.conclude(&router, request, part, &own_results[lead], delivery).await {
                        Conclusion::Stands if request.waits_for_home(part, &survey) => {
                            let results = own_results.into_iter().map(|one| advise_on_silent_home(one, part.home()));
                            return (at_site_of(legs, part).into(), results.collect());
                        }
                        Conclusion::Stands => return (at_site_of(legs, part).into(), own_results),
                        Conclusion::Overruled(fate) => self.answer_from_chain(&legs[lead], fate, delivery).await.1,
                        Conclusion::Unknown(receipt) => Ok(*receipt),
                    }
                }
                Route::Settled(fate) => self.answer_from_chain(&legs[lead], fate, delivery).await.1,
                Route::Ended(result) => *result,
            };

            // The other legs follow the leading one, unless the site has found their approvals.
            let mut own_results = own_results.into_iter();
            let mut results = Vec::new();
            for leg in legs {
                results.push(match own_results.next() {
                    Some(Ok(receipt)) if receipt.is_approved() => Ok(receipt),
                    _ => self.follow_lead(leg, &of_lead, delivery).await,
                });
            }
            let part = of_lead.ok().and_then(|receipt| receipt.payer);
            (part.map_or(legs.into(), |part| at_site_of(legs, part).into()), results)
        })
    }

    /// Sends a group to the site of `part`.
    async fn decide_at(&self, legs: &[CheckedLeg], part: AccountId, delivery: Delivery) -> Vec<LegResult> {
        let routed = at_site_of(legs, part);
        let results = self.decide_legs(&routed, delivery).await.into_iter().zip(&routed);
        results.map(|(result, leg)| Ok(result?.or_by(leg.from))).collect()
    }

    /// Returns the result of a leg of a group, given that of the leading leg, which did not come from the group's site.
    async fn follow_lead(&self, leg: &CheckedLeg, of_lead: &LegResult, delivery: Delivery) -> LegResult {
        let mut receipt = of_lead.clone()?;
        match (&mut receipt.outcome, receipt.payer) {
            (Outcome::Approved(_), Some(part)) => {
                let leg = leg.at_site_of(part);
                return Ok(self.find_entries(&leg, leg.id, delivery).await?.by(leg.from));
            }
            (Outcome::Unknown(unknown), _) => unknown.id = leg.id,
            _ => {}
        }
        Ok(receipt)
    }

    /// Returns a request for each payer of a leg, because a site may have the id under any of them. Returns none if the
    /// leg goes to the site that it names.
    fn site_requests(&self, leg: &CheckedLeg, kind: Option<SiteRequestKind>) -> Vec<SiteRequest> {
        let Some(kind) = kind else { return Vec::new() };
        let sent_id = self.sent_id(leg.id);
        if kind == SiteRequestKind::Hold && sent_id.is_none() {
            return Vec::new();
        }
        let action = leg.action();
        leg.payers().map(|named| SiteRequest { kind, sent_id, named, action }).collect()
    }

    /// Adds the payer to the result of a leg. If the account in the name of its remote part does not exist, sends the
    /// leg as it is: that name is then an ordinary account of its node (S1). Also returns the leg as it was sent.
    async fn or_as_named(
        &self,
        leg: &CheckedLeg,
        part: AccountId,
        result: LegResult,
        delivery: Delivery,
    ) -> (CheckedLeg, LegResult) {
        let named = leg.from;
        let routed = leg.at_site_of(part);
        if let Ok(Some(Refusal::UnknownAccount { account })) = result.as_ref().map(Receipt::refusal)
            && account == named.whole()
            && leg.is_order_at_site()
            && leg.is_ordinary()
            && routed.from != named
            && let Some(as_named) = self.decide_legs(std::slice::from_ref(leg), delivery).await.pop()
            && !matches!(as_named, Err(ClientError::NoNode(_)))
        {
            return (leg.clone(), as_named);
        }

        let result = result.map(|receipt| receipt.or_by(routed.from));
        (routed, result)
    }
}

fn at_site_of(legs: &[CheckedLeg], part: AccountId) -> Vec<CheckedLeg> {
    legs.iter().map(|leg| leg.at_site_of(part)).collect()
}

/// Returns true if a group has a reference and names a site, and a home of its payers could make it as well. That is
/// false if the group pays one of its own payers, because it may need that money at the named site.
fn is_group_at_site(legs: &[CheckedLeg]) -> bool {
    let payers = || legs.iter().flat_map(CheckedLeg::payers);
    let can_move = |leg: &CheckedLeg| {
        let is_payment = leg.details.is_ordinary_payment() && !leg.manner.is_alone;
        let names_site = leg.site_choice != SiteChoice::Open || leg.payers().all(|payer| payer.is_remote_part());
        is_payment && names_site && payers().all(|payer| payer != leg.to)
    };
    legs.iter().any(|leg| leg.details.is_invoice())
        && payers().any(|payer| payer.is_remote_part())
        && legs.iter().all(can_move)
}
