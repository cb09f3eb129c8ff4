//! The steps before a request is sent: asks the sites, and finds the one that decides.
//!
//! The parent module has the rule, and explains *survey* and *patience*.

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
        let questions = self.questions_for(requests, patience);
        self.survey(&questions, |survey| requests.iter().all(|request| self.can_route(request, survey))).await
    }

    fn questions_for(&self, requests: &[SiteRequest], patience: Duration) -> Questions {
        let mut questions = Questions::new(BTreeSet::new(), patience);
        // With `named`, the survey skips shops that are off, unless a request names them or they are its home (V8).
        if requests.iter().all(|request| request.kind == SiteRequestKind::Order) {
            let sites = requests.iter().flat_map(|request| [request.named.home(), request.account().home()]);
            questions.named = Some(sites.map(|site| self.directory.serving_node(site)).collect());
        }
        for request in requests {
            // A limited site is not believed about the ids of remote parts that no request names (T4).
            questions.named_parts.insert(request.named);
            let hold = if let SiteRequestKind::EndOfHold(hold) = request.kind { Some(hold) } else { None };
            questions.ids.extend(request.sent_id.into_iter().chain(hold).map(|id| (id, request.account())));
            if matches!(request.kind, SiteRequestKind::Order | SiteRequestKind::Freeze | SiteRequestKind::End) {
                // The survey asks the home from the start, and waits for it while it is starting.
                questions.preferred.insert(request.account().home());
            }
        }
        // The `needed` sites get time to connect over a slow line (D8). A freeze does not wait for that: it is urgent,
        // and any other site can make it.
        let patient = requests.iter().filter(|request| request.kind != SiteRequestKind::Freeze);
        let needed: BTreeSet<_> =
            patient.flat_map(|request| [request.named.home(), request.account().home()]).collect();
        questions.needed = Some(needed.into_iter().collect());
        questions
    }

    /// Returns true if the answers so far are enough to route a request, so that it need not wait for further sites.
    fn can_route(&self, request: &SiteRequest, survey: &Survey) -> bool {
        let home = request.account().home();
        // If the home may be a limited site, these requests wait for the answer of a voter that can decide.
        let prefers_voter =
            matches!(request.kind, SiteRequestKind::Freeze | SiteRequestKind::End) && survey.may_be_limited(home);
        if prefers_voter && survey.able_voter().is_none() {
            return false;
        }
        match (request.sent_id, request.kind) {
            // Any site may have the id of a retry, or the hold. Only an approval ends the search early.
            (Some(id), _) | (None, SiteRequestKind::EndOfHold(id)) => {
                let parts = self.parts_with(survey, id, request.account(), Some(Known::Approved));
                parts.into_iter().any(|part| !request.avoids(part, survey))
            }
            (None, _) => survey.can_decide(home, Ability::Money),
        }
    }

    /// Returns the way to the outcome of a request.
    pub(in crate::client) async fn route(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Route {
        let Some(id) = request.sent_id else { return self.first_choice(request, survey, patience).await };
        let route = match self.site_with_id(request, survey) {
            Some((Known::Approved | Known::Pending, part)) => return Route::To(part),
            Some((_, part)) => Route::To(part),
            None => self.first_choice(request, survey, patience).await,
        };
        // Another site may have approved an earlier try, and the chain may show that. The search is needless if the
        // chosen site has answered about the id, and would not make the request a second time. A refusal is no such
        // answer: the site may have been silent at a later try, which another site has approved.
        let is_no_refusal = |known| known != Known::Refused;
        let has_answered = matches!(route, Route::To(part) if survey.known(id, part).is_some_and(is_no_refusal));
        if has_answered && !request.can_be_made_twice() {
            return route;
        }
        let suspects = self.suspects(request, survey, patience).await;
        self.settled_outcome(request, &suspects, survey, patience).await.map_or(route, Route::ended)
    }

    /// Returns the part whose site has the id of a request, with its memory of it.
    ///
    /// If several sites have the id, the greatest [`Known`] wins: `Approved`, then `Pending`, `Refused` and `Barred`.
    /// With `Forgotten` or `New`, a site does not have the id.
    pub(in crate::client) fn site_with_id(&self, request: SiteRequest, survey: &Survey) -> Option<(Known, AccountId)> {
        let id = request.sent_id?;
        let parts = self.parts_of(Payer::Account(request.account()));
        let parts = parts.into_iter().filter(|part| !request.avoids(*part, survey));
        let answers = parts.filter_map(|part| Some((survey.known(id, part)?, part)));
        let wins_tie = |known: Known, part: AccountId| match known {
            // A site that stood in for the home has refused before the home did.
            Known::Refused => part.is_remote_part(),
            // Otherwise the home wins.
            _ => !part.is_remote_part(),
        };
        let best = answers.max_by_key(|(known, part)| (*known, wins_tie(*known, *part)));
        best.filter(|(known, _)| *known > Known::Forgotten)
    }
}
