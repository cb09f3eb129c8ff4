//! The requests that more than one site could decide, and the calls that a client makes for their [`Router`].

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::router::{Conclusion, Route, Router, Sites};
use super::survey::{Ability, Questions, Survey};
use crate::client::paying::forgotten::{Absence, Fate, IdResolver};
use crate::client::reading::asking::MoreAnswers;
use crate::client::{Client, ClientError, Delivery, Findings, Receipt};
use crate::ledger::same_request::RequestTerms;
use crate::ledger::{Action, Found, Verdict};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, Hold, ReplyBody};

/// The kinds of requests that more than one site could decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum SiteRequestKind {
    /// A payment that has a reference and names a site.
    Order,
    /// A new hold.
    Hold,
    /// A charge, the release or a replacement of the hold with this id.
    EndOfHold(TransferId),
    /// A freeze that names no site.
    Freeze,
    /// A new end of an account that names no site.
    End,
}

/// A request that more than one site could decide.
#[derive(Clone, Copy, Debug)]
pub(in crate::client) struct SiteRequest {
    pub(in crate::client) kind: SiteRequestKind,
    /// The id, if it may have been sent before. No site knows an id that this client has just generated.
    pub(in crate::client) sent_id: Option<TransferId>,
    /// The account or the remote part that the request names.
    pub(in crate::client) named: AccountId,
    pub(in crate::client) action: Action,
}

/// The 12 bits after the time in each id that a client generates. No UUID of version 7 has them. The time takes the
/// first 48 of the 128 bits, so 68 bits follow the mark.
const MARK: u128 = 0xb47 << 68;
const MARK_BITS: u128 = 0xfff << 68;

/// Marks the random bits of a new id as those of a client.
pub(in crate::client) fn with_mark(random: u128) -> u128 {
    (random & !MARK_BITS) | MARK
}

/// Returns true if a client has probably generated this id.
pub(super) fn has_mark(id: TransferId) -> bool {
    u128::from(id) & MARK_BITS == MARK
}

impl SiteRequest {
    pub(in crate::client) fn account(&self) -> AccountId {
        self.named.whole()
    }

    /// Returns true if the answers so far are enough to route this request, so that it need not wait for further sites.
    fn can_route(&self, survey: &Survey) -> bool {
        let home = self.account().home();
        // If the home may be a limited site, these requests wait for the answer of a voter that can decide.
        let prefers_voter =
            matches!(self.kind, SiteRequestKind::Freeze | SiteRequestKind::End) && survey.may_be_limited(home);
        if prefers_voter && survey.able_voter().is_none() {
            return false;
        }
        match (self.sent_id, self.kind) {
            // Any site may have the id of a retry, or the hold. Only an approval ends the search early.
            (Some(id), _) | (None, SiteRequestKind::EndOfHold(id)) => {
                survey.approvers(id, self.account()).any(|part| !self.avoids(part, survey))
            }
            (None, _) => survey.can_decide(home, Ability::Money),
        }
    }

    /// Returns true if this is a routed payment that goes to `part` at its home, although that home cannot decide.
    pub(super) fn waits_for_home(&self, part: AccountId, survey: &Survey) -> bool {
        let home = self.account().home();
        let is_down = !survey.can_decide(home, Ability::Log) && !survey.is_out_of_reach(home);
        self.kind == SiteRequestKind::Order && part == self.account() && is_down
    }

    /// Returns true if a site that has the approval of another one in its chain would approve the request again. A
    /// reference or the end of a hold prevents that.
    pub(super) fn can_be_made_twice(&self) -> bool {
        matches!(self.kind, SiteRequestKind::Hold | SiteRequestKind::Freeze | SiteRequestKind::End)
    }

    /// Returns true if this request leaves the site of `part`, although that has its id. A site that cannot write may
    /// have a freeze only in its memory, while the other sites go on paying. The log of a limited site may wait.
    pub(super) fn avoids(&self, part: AccountId, survey: &Survey) -> bool {
        let yields_to_voter = || survey.may_be_limited(part.home()) && survey.able_voter().is_some();
        self.kind == SiteRequestKind::Freeze && (!survey.can_decide(part.home(), Ability::Log) || yields_to_voter())
    }
}

impl Client {
    /// Returns the id of a request if it may have been sent before.
    pub(in crate::client) fn sent_id(&self, id: TransferId) -> Option<TransferId> {
        (!self.directory.clocks.is_unsent(id)).then_some(id)
    }

    /// Has a change of an account decided by the right site. `send` gets the part at that site.
    pub(in crate::client) async fn decide_at_one_site<F: Future<Output = Result<Receipt, ClientError>>>(
        &self,
        id: TransferId,
        request: SiteRequest,
        successor: Option<AccountId>,
        delivery: Delivery,
        send: impl FnOnce(AccountId) -> F,
    ) -> Result<Receipt, ClientError> {
        let patience = self.patience(delivery.left());
        let survey = self.survey_for(&[request], patience).await;
        let router = Router::new(self, &survey, patience);
        let asked = RequestTerms::Change { action: request.action, successor };

        match router.route(request).await {
            Route::To(part) => {
                let result = send(part).await;
                match self.conclude(&router, request, part, &result, delivery).await {
                    Conclusion::Stands => result,
                    Conclusion::Overruled(fate) => self.answer_to_change(&asked, id, fate),
                    Conclusion::Unknown(receipt) => Ok(*receipt),
                }
            }
            Route::Settled(fate) => self.answer_to_change(&asked, id, fate),
            Route::Ended(result) => *result,
        }
    }

    /// Like [`Router::conclude`], but leaves forgotten ids to a caller who looks them up itself.
    pub(super) async fn conclude(
        &self,
        router: &Router<'_, Self>,
        request: SiteRequest,
        part: AccountId,
        result: &Result<Receipt, ClientError>,
        delivery: Delivery,
    ) -> Conclusion {
        match router.conclude(request, part, result).await {
            Conclusion::Overruled(Fate::Absent(_)) if delivery.resolver != IdResolver::Client => Conclusion::Stands,
            conclusion => conclusion,
        }
    }

    /// Asks the sites for all that a [`Router`] must know about these requests.
    pub(in crate::client) async fn survey_for(&self, requests: &[SiteRequest], patience: Duration) -> Survey {
        let questions = self.questions_for(requests, patience);
        let survey = self.survey(&questions, |survey| requests.iter().all(|request| request.can_route(survey))).await;
        let mut survey = survey.among(self.directory.homes().into_keys().collect(), self.heirs());

        let needs_stand_in = |request: &SiteRequest| {
            request.kind == SiteRequestKind::Order && !survey.can_decide(request.account().home(), Ability::Money)
        };
        if requests.iter().any(needs_stand_in) {
            survey.closed = self.find_closed_shops(&survey, patience).await;
        }
        survey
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
        // The `needed` sites get time to connect over a slow link (D8). A freeze does not wait for that: it is urgent,
        // and any other site can make it.
        let patient = requests.iter().filter(|request| request.kind != SiteRequestKind::Freeze);
        let needed: BTreeSet<_> =
            patient.flat_map(|request| [request.named.home(), request.account().home()]).collect();
        questions.needed = Some(needed.into_iter().collect());
        questions
    }
}

impl Sites for Client {
    async fn lacks_node(&self, node: NodeId, within: Duration) -> bool {
        matches!(self.check_node(node, within).await, Err(ClientError::UnknownNode(_)))
    }

    async fn find_account(&self, site: NodeId, account: AccountId, until: Instant) -> Result<(), ClientError> {
        self.settled_at(site, account, until).await.map(drop)
    }

    async fn is_namesake(&self, part: AccountId, until: Instant) -> bool {
        self.is_other_account(part, until).await
    }

    async fn list_holds(&self, site: NodeId, account: AccountId, until: Instant) -> Option<Vec<Hold>> {
        let reply = self.try_once(site, until, CallBody::Holds { account }).await;
        if let Ok(ReplyBody::Holds(holds)) = reply { Some(holds) } else { None }
    }

    async fn find_settled(&self, at: Vec<NodeId>, id: TransferId, parts: &[AccountId], until: Instant) -> Fate {
        let mut heard = BTreeSet::new();
        let mut approval: Option<Found> = None;
        let is_wanted = |found: &Found| parts.contains(&found.from) && matches!(found.verdict, Verdict::Approved(_));
        let take = |site, reply| {
            heard.insert(self.directory.serving_node(site));
            if let ReplyBody::Traces { traces, .. } = reply {
                match (&mut approval, traces.into_iter().find(is_wanted)) {
                    // The payee's home knows the refunds first.
                    (Some(first), Some(found)) => first.refunded = first.refunded.max(found.refunded),
                    (None, found) => approval = found,
                    (Some(_), None) => {}
                }
            }
            Ok(approval.as_ref().map_or(MoreAnswers::Needed, |found| self.answers_after(found)))
        };
        let ask = |site| self.try_once(site, until, CallBody::Trace { id });
        let mut not_heard = self.ask_each(at.into_iter(), until, ask, take).await;

        not_heard.retain(|site, _| parts.iter().any(|part| part.home() == *site));
        let findings = Findings::new(Vec::from_iter(approval), heard, not_heard);
        if let Some(entry) = findings.found.first() {
            return Fate::Made { has_heard_payee: self.has_heard_payee(&findings, entry.to), entries: findings.found };
        }
        Fate::Absent(match findings.not_heard.values().next() {
            None => Absence::Never,
            Some(_) if findings.lacks_only_lost_stores() => Absence::Lost,
            Some(error) => Absence::NotHeard(Some(error.clone())),
        })
    }
}
