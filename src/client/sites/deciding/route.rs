//! The steps before a request is sent: asks the sites, and finds the one that decides.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Route, SiteRequest, SiteRequestKind};
use crate::client::sites::survey::{Ability, Questions, Survey};
use crate::client::{Client, Payer};
use crate::types::AccountId;
use crate::wire::client::Known;

impl Client {
    /// Asks the sites for all that [`Client::route`] must know about these requests.
    pub(in crate::client) async fn survey_for(&self, requests: &[SiteRequest], patience: Duration) -> Survey {
        let mut questions = Questions::new(BTreeSet::new(), patience);
        if requests.iter().all(|request| request.kind == SiteRequestKind::Order) {
            let sites = requests.iter().flat_map(|request| [request.named.home(), request.account().home()]);
            questions.named = Some(sites.map(|site| self.directory.serving_node(site)).collect());
        }
        for request in requests {
            questions.named_parts.insert(request.named);
            let hold = if let SiteRequestKind::EndOfHold(hold) = request.kind { Some(hold) } else { None };
            questions.ids.extend(request.sent_id.into_iter().chain(hold).map(|id| (id, request.account())));
            if matches!(request.kind, SiteRequestKind::Order | SiteRequestKind::Freeze | SiteRequestKind::End) {
                questions.preferred.insert(request.account().home());
            }
        }
        // A freeze is urgent, and any other site can make it.
        let patient = requests.iter().filter(|request| request.kind != SiteRequestKind::Freeze);
        let needed: BTreeSet<_> =
            patient.flat_map(|request| [request.named.home(), request.account().home()]).collect();
        questions.needed = Some(needed.into_iter().collect());
        let is_clear = |survey: &Survey, request: &SiteRequest| match (request.sent_id, request.kind) {
            (_, SiteRequestKind::Freeze | SiteRequestKind::End)
                if survey.may_be_limited(request.account().home()) && survey.able_voter().is_none() =>
            {
                false
            }
            (Some(id), _) | (None, SiteRequestKind::EndOfHold(id)) => {
                let parts = self.parts_with(survey, id, request.account(), Some(Known::Approved));
                parts.into_iter().any(|part| !request.avoids(part, survey))
            }
            (None, _) => survey.can_decide(request.account().home(), Ability::Money),
        };
        self.survey(&questions, |survey| requests.iter().all(|request| is_clear(survey, request))).await
    }

    /// Returns the way to the outcome of a request.
    pub(in crate::client) async fn route(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Route {
        let Some(id) = request.sent_id else { return self.first_choice(request, survey, patience).await };
        let route = match self.site_with_id(request, survey) {
            Some((Known::Approved | Known::Pending, part)) => return Route::To(part),
            Some((_, part)) => Route::To(part),
            None => self.first_choice(request, survey, patience).await,
        };
        // A site that has refused may have been silent at a later try, which another site has approved.
        let is_open = |known| known != Known::Refused;
        let has_site = matches!(route, Route::To(part) if survey.known(id, part).is_some_and(is_open));
        if has_site && !request.can_be_made_twice() {
            return route;
        }
        let suspects = self.suspects(request, survey, patience).await;
        self.settled_outcome(request, &suspects, survey, patience).await.map_or(route, Route::ended)
    }

    /// Returns the part whose site has the id of a request, with its memory of it.
    pub(in crate::client) fn site_with_id(&self, request: SiteRequest, survey: &Survey) -> Option<(Known, AccountId)> {
        let id = request.sent_id?;
        let parts = self.parts_of(Payer::Account(request.account()));
        let parts = parts.into_iter().filter(|part| !request.avoids(*part, survey));
        let answers = parts.filter_map(|part| Some((survey.known(id, part)?, part)));
        // The home wins a tie, but a site that stood in has refused before the home did.
        let best = answers.max_by_key(|(known, part)| (*known, part.is_remote_part() == (*known == Known::Refused)));
        best.filter(|(known, _)| *known > Known::Forgotten)
    }
}
