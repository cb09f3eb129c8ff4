//! The rule for the site that decides a request (S10).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. An id counts
//! at one site (S2). But the client chooses the site of some requests, and might choose another one for a retry. So:
//!
//! 1. A request whose id may have been sent goes to the site that has the id. If that site is silent, a block may have
//!    its approval. See [`Client::route`].
//! 2. Any other request goes to the first choice for its kind, which `first_choice.rs` makes.
//! 3. While a site that may have the id is silent, the refusal of another site leaves the outcome unknown. See
//!    [`Client::conclude`].

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::survey::{Need, Questions, Survey};
use crate::client::paying::cancelling::{has_expired, is_same_request};
use crate::client::reading::reads::{MoreAnswers, is_impossible_share};
use crate::client::{Client, ClientError, Outcome, Payer, Receipt, Unknown, Why, moment_after};
use crate::ledger::{Action, Cause, Found, Reason, Verdict};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, Known, ReplyBody};

/// The kinds of requests that more than one site could decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum SiteRequestKind {
    /// A payment with a reference that names a site.
    Order,
    /// A new hold.
    Hold,
    /// A charge, the release or a replacement of the hold with this id.
    EndOfHold(TransferId),
    /// A freeze that names no site.
    Freeze,
}

/// A request that more than one site could decide.
#[derive(Clone, Copy, Debug)]
pub(in crate::client) struct SiteRequest {
    pub(in crate::client) kind: SiteRequestKind,
    /// The id, if it may have been sent before. No site knows an id that this client has just generated.
    pub(in crate::client) sent_id: Option<TransferId>,
    /// The account or the share that the request names.
    pub(in crate::client) named: AccountId,
    pub(in crate::client) action: Action,
    /// True if the entry of this payer may have less than the amount of `action`.
    pub(in crate::client) may_pay_less: bool,
}

/// The 12 bits after the time in each id that a client generates. No UUID of version 7 has them.
const MARK: u128 = 0xb47 << 68;
const MARK_BITS: u128 = 0xfff << 68;

/// Marks the random bits of a new id as those of a client.
pub(in crate::client) fn with_mark(random: u128) -> u128 {
    random & !MARK_BITS | MARK
}

/// Returns true if a client has probably generated this id. No site stands in for a silent home with any other.
pub(super) fn has_mark(id: TransferId) -> bool {
    u128::from(id) & MARK_BITS == MARK
}

/// The way to the outcome of a request.
pub(in crate::client) enum Route {
    /// The site of this part decides.
    To(AccountId),
    /// Nothing must be sent.
    Ended(Box<Result<Receipt, ClientError>>),
}

impl Route {
    pub(super) fn ended(result: Result<Receipt, ClientError>) -> Self {
        Self::Ended(Box::new(result))
    }
}

impl SiteRequest {
    pub(in crate::client) fn account(&self) -> AccountId {
        self.named.purse()
    }

    /// Returns true if a site that has the approval of another one in its chain would approve the request again. A
    /// reference or the end of a hold prevents that.
    fn can_be_made_twice(&self) -> bool {
        matches!(self.kind, SiteRequestKind::Hold | SiteRequestKind::Freeze)
    }

    /// Returns true if this request leaves the site of `part`, although that has its id. A site that cannot write may
    /// have a freeze only in its memory, while the other sites go on paying.
    fn avoids(&self, part: AccountId, survey: &Survey) -> bool {
        self.kind == SiteRequestKind::Freeze && !survey.can_decide(part.home(), Need::Log)
    }

    /// Returns the outcome of this request if its id has this settled approval.
    fn outcome_of(&self, found: &Found) -> Option<Result<Receipt, ClientError>> {
        let Verdict::Approved(approval) = found.verdict else { return None };
        let receipt = Receipt::from(Outcome::Approved(approval)).for_request(found.id).by(found.from);
        let receipt = Receipt { refunded: found.refunded.filter(|sum| sum.units() > 0), ..receipt };
        let (_, to, amount) = self.action.parts();
        if self.may_pay_less && found.to == to && found.amount <= amount {
            return Some(Ok(Receipt { paid: Some(found.amount), ..receipt }));
        }
        Some(if is_same_request(&self.action, &found.action()) {
            Ok(receipt)
        } else {
            Err(ClientError::Conflict(found.id))
        })
    }
}

impl Client {
    /// Returns the id of a request if it may have been sent before.
    pub(in crate::client) fn sent_id(&self, id: TransferId) -> Option<TransferId> {
        (!self.directory.clocks.is_unsent(id)).then_some(id)
    }

    /// Has a request decided by the right site. `send` gets the part at that site, and the remaining time.
    pub(in crate::client) async fn decide_at_one_site<F: Future<Output = Result<Receipt, ClientError>>>(
        &self,
        request: SiteRequest,
        deadline: Duration,
        send: impl FnOnce(AccountId, Duration) -> F,
    ) -> Result<Receipt, ClientError> {
        let (until, patience) = (moment_after(Instant::now(), deadline), self.patience(deadline));
        let survey = self.survey_for(&[request], patience).await;
        match self.route(request, &survey, patience).await {
            Route::To(part) => {
                let result = send(part, until.saturating_duration_since(Instant::now())).await;
                self.conclude(request, &survey, (part, result), patience).await
            }
            Route::Ended(result) => *result,
        }
    }

    /// Asks the sites for all that [`Client::route`] must know about these requests.
    pub(in crate::client) async fn survey_for(&self, requests: &[SiteRequest], patience: Duration) -> Survey {
        let mut questions = Questions::new(BTreeSet::new(), patience);
        if requests.iter().all(|request| request.kind == SiteRequestKind::Order) {
            let sites = requests.iter().flat_map(|request| [request.named.home(), request.account().home()]);
            questions.named = Some(sites.map(|site| self.directory.serving_node(site)).collect());
        }
        for request in requests {
            let hold = if let SiteRequestKind::EndOfHold(hold) = request.kind { Some(hold) } else { None };
            questions.ids.extend(request.sent_id.into_iter().chain(hold).map(|id| (id, request.account())));
            if matches!(request.kind, SiteRequestKind::Order | SiteRequestKind::Freeze) {
                questions.preferred.insert(request.account().home());
            }
        }
        let is_clear = |survey: &Survey, request: &SiteRequest| match (request.sent_id, request.kind) {
            (Some(id), _) | (None, SiteRequestKind::EndOfHold(id)) => {
                let parts = self.parts_with(survey, (id, request.account()), Some(Known::Approved));
                parts.into_iter().any(|part| !request.avoids(part, survey))
            }
            (None, _) => survey.can_decide(request.account().home(), Need::Money),
        };
        self.survey(&questions, |survey| requests.iter().all(|request| is_clear(survey, request))).await
    }

    /// Returns the way to the outcome of a request.
    pub(super) async fn route(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Route {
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
        let (id, parts) = (request.sent_id?, self.parts_of(Payer::Account(request.account())));
        let parts = parts.into_iter().filter(|part| !request.avoids(*part, survey));
        let answers = parts.filter_map(|part| Some((survey.known(id, part)?, part)));
        // The home wins a tie, but a site that stood in has refused before the home did.
        let best = answers.max_by_key(|(known, part)| (*known, part.is_share() == (*known == Known::Refused)));
        best.filter(|(known, _)| *known > Known::Forgotten)
    }

    /// Returns the outcome of a request, given the result from the site of `part`.
    pub(super) async fn conclude(
        &self,
        request: SiteRequest,
        survey: &Survey,
        (part, result): (AccountId, Result<Receipt, ClientError>),
        patience: Duration,
    ) -> Result<Receipt, ClientError> {
        // A hold goes to the site that it names, at each try.
        let Some(id) = request.sent_id.filter(|_| request.kind != SiteRequestKind::Hold) else { return result };
        let is_doubtful = match &result {
            Ok(receipt) => may_be_contradicted(receipt, part),
            Err(error) => {
                let is_unreached = !error.may_have_been_sent() && survey.known(id, part).is_none();
                is_unreached && matches!(request.kind, SiteRequestKind::EndOfHold(_))
            }
        };
        if !is_doubtful {
            return result;
        }
        let mut suspects = self.suspects(request, survey, patience).await;
        if let Some(first) = self.settled_outcome(request, &suspects, survey, patience).await {
            return first;
        }
        // After an answer the other silent sites count, and without one the site of the hold.
        suspects.retain(|suspect| survey.known(id, *suspect).is_none() && (*suspect == part) == result.is_err());
        if suspects.is_empty() { result } else { Ok(self.unknown_at(id, &suspects, survey, patience)) }
    }

    /// Returns the parts of an account whose sites have this memory of an id. `None` stands for silent sites.
    pub(super) fn parts_with(
        &self,
        survey: &Survey,
        (id, account): (TransferId, AccountId),
        known: Option<Known>,
    ) -> Vec<AccountId> {
        let (nodes, parts) = (self.directory.homes(), self.parts_of(Payer::Account(account)).into_iter());
        let is_in_bank = |part: &AccountId| nodes.contains_key(&self.directory.serving_node(part.home()));
        parts.filter(|part| survey.known(id, *part) == known && is_in_bank(part)).collect()
    }

    /// Returns the parts that may have made a request without saying so: their sites are silent, or have forgotten ids
    /// of that age. A share that is in no block has never had money.
    pub(super) async fn suspects(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Vec<AccountId> {
        let Some(id) = request.sent_id else { return Vec::new() };
        let parts = [None, Some(Known::Forgotten)].map(|known| self.parts_with(survey, (id, request.account()), known));
        let mut suspects = self.parts_with(survey, (id, request.account()), Some(Known::Approved));
        suspects.retain(|part| request.avoids(*part, survey));
        for part in parts.concat() {
            if !part.is_share() || self.may_exist(part, survey, patience).await {
                suspects.push(part);
            }
        }
        suspects
    }

    /// Returns false if all sites that can decide say that their chains lack an account, and not all are cut off.
    pub(super) async fn may_exist(&self, account: AccountId, survey: &Survey, patience: Duration) -> bool {
        let sites: Vec<_> = survey.able_sites().filter(|_| !patience.is_zero()).collect();
        let until = Instant::now() + patience;
        let is_missing = |error: ClientError| error.code() == "unknown_account" || is_impossible_share(account, &error);
        for site in &sites {
            if !self.settled_at(*site, account, until).await.is_err_and(is_missing) {
                return true;
            }
        }
        // The other nodes may have opened the account in a block that these sites lack.
        let nodes = self.directory.homes().into_keys().filter(|node| self.directory.serving_node(*node) == *node);
        let count = nodes.count();
        sites.iter().all(|site| survey.is_outvoted(*site, count))
    }

    /// Returns the outcome of a request if a block has its id for one of these parts.
    async fn settled_outcome(
        &self,
        request: SiteRequest,
        parts: &[AccountId],
        survey: &Survey,
        patience: Duration,
    ) -> Option<Result<Receipt, ClientError>> {
        request.outcome_of(&self.settled_use(request.sent_id?, parts, survey, patience).await?)
    }

    /// Finds the approval of an id for one of these parts, in the chains of the sites that can decide.
    pub(super) async fn settled_use(
        &self,
        id: TransferId,
        parts: &[AccountId],
        survey: &Survey,
        patience: Duration,
    ) -> Option<Found> {
        let sites: Vec<NodeId> = survey.able_sites().filter(|_| !parts.is_empty() && !patience.is_zero()).collect();
        let (until, mut approval) = (Instant::now() + patience, None);
        let is_wanted = |found: &Found| parts.contains(&found.from) && matches!(found.verdict, Verdict::Approved(_));
        let take = |_, reply| {
            if let ReplyBody::Traces { traces, .. } = reply {
                approval = approval.take().or(traces.into_iter().find(is_wanted));
            }
            Ok(if approval.is_some() { MoreAnswers::Optional } else { MoreAnswers::Needed })
        };
        self.ask_each(sites.into_iter(), until, |site| self.try_once(site, until, CallBody::Trace { id }), take).await;
        approval
    }

    /// Returns the outcome of an id that the silent sites of these parts may have.
    pub(super) fn unknown_at(&self, id: TransferId, parts: &[AccountId], survey: &Survey, within: Duration) -> Receipt {
        let last = parts.first().and_then(|part| survey.error(part.home()).node_error());
        let not_heard = parts.iter().map(|part| self.directory.serving_node(part.home())).collect();
        Receipt { not_heard, ..Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last } }).into() }
    }
}

/// Returns true if the site of `part` says "never" to a request that another site may have approved.
fn may_be_contradicted(receipt: &Receipt, part: AccountId) -> bool {
    match (&receipt.outcome, &receipt.cause) {
        // The hold is at this site.
        (_, Some(Cause::MoreThanHeld)) => false,
        (_, Some(Cause::Cancelled | Cause::NotHeld)) => true,
        // A site other than the home only gets a request that no further site can have.
        (Outcome::Refused(Reason::InsufficientFunds { .. }), _) => !part.is_share(),
        // All sites refuse a malformed request, and one for an account that does not exist.
        _ => has_expired(receipt),
    }
}
