//! The rule for the site that decides a request (S10).
//!
//! For example, an account's home A is drained, so B pays an order of 10 in its place. A restarts before it has heard
//! of that payment. An id counts at only one site (S2), so a retry that went to A would be paid again, or be refused
//! although it is paid. The client therefore follows three rules:
//!
//! 1. A request whose id may have been sent goes to the site that has the id. If that site is silent, a block may have
//!    its approval. See [`Router::route`].
//! 2. Any other request goes to the first choice for its kind. See [`Router::first_choice`].
//! 3. While a site that may have the id is silent, the refusal of another site leaves the outcome unknown. See
//!    [`Router::conclude`].
//!
//! A route names a site by its *part*, the money of the account at that site. A site *stands in* if it decides in place
//! of the account's home, and is *silent* if it does not say whether it has an id. A *suspect* is a part whose site may
//! have made the request without saying so.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use super::deciding::{SiteRequest, SiteRequestKind, has_mark};
use super::survey::{Ability, Survey};
use crate::client::paying::forgotten::{Absence, Fate, has_expired};
use crate::client::{ClientError, Hold, NodeError, Outcome, Receipt, Refusal, Unknown, Why};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{FailureCode, Known};

/// Shortest time in which a site can be asked for a reference.
const INQUIRY_MIN: Duration = Duration::from_millis(100);

/// The questions that a [`Router`] asks if its survey is not enough.
pub(in crate::client) trait Sites {
    /// Returns true if the bank is known never to have had this node.
    async fn lacks_node(&self, node: NodeId, within: Duration) -> bool;

    /// Succeeds if the chain of a site has this account or part.
    async fn find_account(&self, site: NodeId, account: AccountId, until: Instant) -> Result<(), ClientError>;

    /// Returns true if somebody else's account has the name of this remote part (S1).
    async fn is_namesake(&self, part: AccountId, until: Instant) -> bool;

    /// Returns the open holds on an account and for it, or `None` if the site does not list them.
    async fn list_holds(&self, site: NodeId, account: AccountId, until: Instant) -> Option<Vec<Hold>>;

    /// Searches these sites for the approval of an id for one of these parts.
    async fn find_settled(&self, at: Vec<NodeId>, id: TransferId, parts: &[AccountId], until: Instant) -> Fate;
}

/// Chooses the site of a request, and judges that site's answer. It sends no request itself.
pub(in crate::client) struct Router<'a, S> {
    sites: &'a S,
    pub(super) survey: &'a Survey,
    /// The time limit for one question to `sites`.
    pub(super) patience: Duration,
}

/// The way to the outcome of a request.
pub(super) enum Route {
    /// The site of this part decides.
    To(AccountId),
    /// A block has the id, so nothing must be sent.
    Settled(Fate),
    /// Nothing must be sent, and the request has this result.
    Ended(Box<Result<Receipt, ClientError>>),
}

/// The judgement of a site's answer.
pub(super) enum Conclusion {
    Stands,
    /// The search for an earlier attempt has found one, or cannot exclude one.
    Overruled(Fate),
    /// A silent site may have approved an earlier attempt.
    Unknown(Box<Receipt>),
}

impl Route {
    fn ended(result: Result<Receipt, ClientError>) -> Self {
        Self::Ended(Box::new(result))
    }
}

impl<'a, S: Sites> Router<'a, S> {
    pub(in crate::client) fn new(sites: &'a S, survey: &'a Survey, patience: Duration) -> Self {
        Self { sites, survey, patience }
    }

    fn until(&self) -> Instant {
        Instant::now() + self.patience
    }

    /// Returns the way to the outcome of a request.
    pub(super) async fn route(&self, request: SiteRequest) -> Route {
        let route = self.find_route(request).await;
        match &route {
            Route::To(part) => debug!(payer = %request.account(), site = %part.home(), "chose the deciding site"),
            Route::Settled(_) | Route::Ended(_) => {
                debug!(payer = %request.account(), "not sent: a site may have decided an earlier attempt")
            }
        }
        route
    }

    async fn find_route(&self, request: SiteRequest) -> Route {
        let Some(id) = request.sent_id else { return self.first_choice(request).await };
        let route = match self.site_with_id(request) {
            Some((Known::Approved | Known::Pending, part)) => return Route::To(part),
            Some((_, part)) => Route::To(part),
            None => self.first_choice(request).await,
        };

        // Another site may have approved an earlier try, and the chain may show that. The search is needless if the
        // chosen site has answered about the id, and would not make the request a second time. A refusal is no such
        // answer: the site may have been silent at a later try, which another site has approved.
        let is_no_refusal = |known| known != Known::Refused;
        let has_answered = matches!(route, Route::To(part) if self.survey.known(id, part).is_some_and(is_no_refusal));
        if has_answered && !request.can_be_made_twice() {
            return route;
        }
        let suspects = self.suspects(request).await;
        match self.settled_use(id, &suspects).await {
            made @ Fate::Made { .. } => Route::Settled(made),
            Fate::Absent(_) => route,
        }
    }

    /// Returns the request of the payer about which the sites know most, or else of the first one. For a routed
    /// payment, that is the payer with the first home by name: all tries agree on it, whichever site they name.
    pub(super) fn best_known(&self, requests: &[SiteRequest]) -> Option<SiteRequest> {
        let has_hold = |request: &SiteRequest| match request.kind {
            SiteRequestKind::EndOfHold(hold) => self.survey.approvers(hold, request.account()).next().is_some(),
            _ => false,
        };
        if let [only] = requests {
            return Some(*only);
        }
        let known = |request: &SiteRequest| self.site_with_id(*request).map(|(known, _)| known);

        // A retry names the site that stood in, which may be the home of another payer.
        let names_silent_home = |request: &SiteRequest| {
            request.named == request.account()
                && request.sent_id.is_some_and(|id| has_mark(id) && self.survey.known(id, request.named).is_none())
        };
        let precedence = |request: &SiteRequest| {
            (request.kind == SiteRequestKind::Order)
                .then(|| (names_silent_home(request), Reverse(request.account().home())))
        };

        // `max_by_key` returns the last of equal requests, so the order is reversed to get the first.
        requests.iter().copied().rev().max_by_key(|request| (known(request), has_hold(request), precedence(request)))
    }

    /// Returns the part whose site has the id of a request, with its memory of it.
    ///
    /// If several sites have the id, the greatest [`Known`] wins: `Approved`, then `Pending`, `Refused` and `Barred`.
    /// With `Forgotten` or `New`, a site does not have the id.
    pub(in crate::client) fn site_with_id(&self, request: SiteRequest) -> Option<(Known, AccountId)> {
        let id = request.sent_id?;
        let parts = self.survey.parts_of(request.account());
        let parts = parts.into_iter().filter(|part| !request.avoids(*part, self.survey));
        let answers = parts.filter_map(|part| Some((self.survey.known(id, part)?, part)));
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

/// The first choice (S10, L9).
impl<S: Sites> Router<'_, S> {
    /// Returns the way for a request whose id no responding site has.
    async fn first_choice(&self, request: SiteRequest) -> Route {
        match request.kind {
            SiteRequestKind::Hold => Route::To(request.named),
            SiteRequestKind::Order => self.site_for_order(request).await,
            SiteRequestKind::EndOfHold(hold) => {
                let holder = self.site_with_hold(hold, request).await;
                holder.map_or_else(|error| Route::ended(Err(error)), Route::To)
            }
            // A change of an account's end gets no stand-in while a suspect may have made it. The suspect's entry
            // would be settled last, and so undo all later changes. A limited home makes no such changes (E2).
            SiteRequestKind::End
                if !self.survey.may_be_limited(request.named.home()) && !self.suspects(request).await.is_empty() =>
            {
                Route::To(request.named)
            }
            SiteRequestKind::Freeze | SiteRequestKind::End => Route::To(self.part_to_freeze(request.named).await),
        }
    }

    /// Chooses the home of the account, because a reference belongs to all its parts. If the home is known to be
    /// unable to decide, chooses the first site by name that can.
    async fn site_for_order(&self, request: SiteRequest) -> Route {
        let named = request.named;
        let account = request.account();
        let home = account.home();

        // An order that names a site which the bank lacks must fail, even if another site could pay it.
        if matches!(self.survey.error(home), ClientError::UnknownNode(_))
            || self.sites.lacks_node(named.home(), self.patience).await
        {
            return Route::To(named);
        }

        // The named site is silent, and the home answers. The named site may have stood in for an earlier attempt, and
        // the home would pay again what is not settled yet. So the outcome is unknown. This holds only for ids that a
        // client has generated (`has_mark`): with a caller's own id, the home sells on while the named site is down.
        if let Some(id) = request.sent_id.filter(|id| has_mark(*id))
            && self.survey.known(id, named).is_none()
            && self.survey.known(id, account).is_some()
            && self.may_exist(named).await
        {
            return Route::ended(Ok(self.unknown_at(id, &[named])));
        }

        // The home may have the id, and cannot say so before an operator has restarted it.
        if request.sent_id.is_some_and(|id| self.survey.known(id, account).is_none()) && self.survey.has_stopped(home) {
            return Route::ended(Err(self.survey.error(home)));
        }

        // No site stands in for the home in these five cases:
        // - The home can decide. That includes a limited home whose entries wait: no stand-in could see them (T7).
        // - The home is silent. It may have approved the reference under another id just before it failed.
        // - The home rejects this client. It still decides for other clients, and could pay the same reference.
        // - The home is drained, but has kept the money, because the account has no remote parts.
        // - A suspect may have paid the order already.
        if self.survey.can_decide(home, Ability::Money)
            || self.survey.is_silent(home)
            || self.survey.is_out_of_reach(home)
            || (self.survey.can_decide(home, Ability::Log) && !self.may_have_remote_parts(account).await)
            || !self.suspects(request).await.is_empty()
        {
            return Route::To(account);
        }

        let Some(stand_in) = self.stand_in(account, Ability::Money) else {
            return Route::To(account);
        };

        // A silent site with an earlier name may have stood in for an earlier attempt, just before it failed too.
        for earlier in self.survey.parts_elsewhere(account).into_iter().take_while(|part| *part != stand_in) {
            if self.survey.is_silent(earlier.home()) && self.may_exist(earlier).await {
                return Route::To(account);
            }
        }
        if stand_in == named {
            return Route::To(named);
        }

        // The caller has not named this part, so check that its site knows the account.
        match self.sites.find_account(stand_in.home(), account, self.until()).await {
            Ok(()) => Route::To(stand_in),
            // If the account does not exist, somebody else's account may have the name of its remote part (S1).
            Err(error) if error.is_unknown_account() => Route::To(named),
            // This site still stands in for other clients, so a second stand-in could pay the reference again.
            Err(_) => Route::To(account),
        }
    }

    /// Returns the parts whose sites come before that of `chosen`, and are passed over only because they cannot write.
    /// Each of them keeps a routed payment, unless it says that it has no earlier attempt.
    ///
    /// # Errors
    /// There is no time to ask the sites, so any of them may have paid, and none may get the payment.
    pub(super) fn unwritable_before(
        &self,
        request: SiteRequest,
        chosen: AccountId,
    ) -> Result<Vec<AccountId>, ClientError> {
        if request.kind != SiteRequestKind::Order || self.site_with_id(request).is_some() {
            return Ok(Vec::new());
        }
        let in_turn = std::iter::once(request.account()).chain(self.survey.parts_elsewhere(request.account()));
        let parts: Vec<_> =
            in_turn.take_while(|part| *part != chosen).filter(|part| self.survey.cannot_write(*part)).collect();

        if let Some(first) = parts.first()
            && self.patience < INQUIRY_MIN
        {
            let why = "it cannot write to its store, and there was no time to look for earlier attempts. Try again.";
            return Err(ClientError::NotReady(NodeError::undecided(first.home(), FailureCode::Store, why)));
        }
        Ok(parts)
    }

    /// Returns the part at the first site by name that can decide in place of the account's home.
    fn stand_in(&self, account: AccountId, need: Ability) -> Option<AccountId> {
        self.survey.parts_elsewhere(account).into_iter().find(|part| self.survey.can_stand_in(*part, need))
    }

    /// Returns true if an account may have remote parts. A drained home keeps the money of accounts without them.
    async fn may_have_remote_parts(&self, account: AccountId) -> bool {
        for remote_part in self.survey.parts_elsewhere(account) {
            if self.may_exist(remote_part).await {
                return true;
            }
        }
        false
    }

    /// Returns the part that has made a hold, or the account if none has. Its home refuses the request then.
    pub(in crate::client) async fn site_with_hold(
        &self,
        hold: TransferId,
        request: SiteRequest,
    ) -> Result<AccountId, ClientError> {
        let account = request.named;
        if account.is_remote_part() {
            return Ok(account);
        }
        let holders = self.survey.parts_with(hold, account, Some(Known::Approved));
        if let [holder] = holders[..] {
            return Ok(holder);
        }

        // The site of the hold is silent or has forgotten the id, or several sites have made a hold with that id.
        // The list of open holds may show the right part.
        if let Some(holder) = self.open_holder(hold, request).await.or(holders.first().copied()) {
            return Ok(holder);
        }

        // The hold is not listed as open. If it has ended, the chain still shows which part made it.
        let parts: Vec<_> = self.survey.parts_of(account).into_iter().collect();
        let settled_hold = self.settled_use(hold, &parts).await;
        let silent_parts = self.survey.parts_with(hold, account, None);
        match (settled_hold, silent_parts.first()) {
            (Fate::Made { entries, .. }, _) => Ok(entries[0].from),
            // A silent site may have made the hold, and not settled it yet.
            (Fate::Absent(_), Some(silent)) => Err(self.survey.error(silent.home())),
            (Fate::Absent(_), None) => Ok(account),
        }
    }

    /// Returns the part that has an open hold. Tries the list of the payer, then that of the payee, because the client
    /// may have the right to read only one of them.
    async fn open_holder(&self, hold: TransferId, request: SiteRequest) -> Option<AccountId> {
        let payer = request.named;
        let until = self.until();

        // Prefer the payer's home: `false` sorts first.
        let site = self.survey.able_sites().min_by_key(|site| *site != payer.home())?;
        let (_, payee, _) = request.action.triplet();
        for account in [payer, payee] {
            if let Some(holds) = self.sites.list_holds(site, account, until).await {
                return holds.iter().find(|open| open.id == hold && open.from.whole() == payer).map(|open| open.from);
            }
        }
        None
    }

    /// Returns the part at the first site that can decide: the home, then the others by name. A voter goes before a
    /// limited site, whose log may wait. A silent site that may have the id does not stop a freeze, because a stolen
    /// card must not pay.
    async fn part_to_freeze(&self, account: AccountId) -> AccountId {
        let can_home_decide = self.survey.can_decide(account.home(), Ability::Log);
        let first = if can_home_decide { account } else { self.stand_in(account, Ability::Log).unwrap_or(account) };
        let voter = if self.survey.may_be_limited(first.home()) { self.survey.able_voter() } else { None };
        let part = voter.and_then(|voter| account.at(voter).ok()).unwrap_or(first);

        // Somebody else's account may have the name of this part (S1), and must not be frozen.
        if part != account && self.sites.is_namesake(part, self.until()).await { account } else { part }
    }
}

/// The search for earlier attempts.
impl<S: Sites> Router<'_, S> {
    /// Returns the parts that may have made a request without saying so: their sites are silent, or have forgotten ids
    /// of that age. A remote part that is in no block has never had money.
    async fn suspects(&self, request: SiteRequest) -> Vec<AccountId> {
        let Some(id) = request.sent_id else { return Vec::new() };
        let silent = self.survey.parts_with(id, request.account(), None);
        let forgetful = self.survey.parts_with(id, request.account(), Some(Known::Forgotten));

        // An approval is in doubt, too, if the request avoids its site: a freeze may be only in that site's memory, or
        // wait in the log of a limited site.
        let mut suspects = self.survey.parts_with(id, request.account(), Some(Known::Approved));
        suspects.retain(|part| request.avoids(*part, self.survey));
        for part in silent.into_iter().chain(forgetful) {
            if !part.is_remote_part() || self.may_exist(part).await {
                suspects.push(part);
            }
        }
        suspects
    }

    /// Returns true unless an account is known not to exist. That is known if each site that can decide lacks it or is
    /// behind, and at least one site that lacks it is not cut off.
    async fn may_exist(&self, account: AccountId) -> bool {
        if self.patience.is_zero() {
            return true;
        }

        let until = self.until();
        let mut lacking = Vec::new();
        let mut is_any_behind = false;
        for site in self.survey.able_sites().collect::<Vec<_>>() {
            match self.sites.find_account(site, account, until).await {
                Err(error) if error.is_unknown_account() => lacking.push(site),
                Err(error) if error.has_code(FailureCode::NotReady) => is_any_behind = true,
                _ => return true,
            }
        }

        // The other nodes may have opened the account in a block that these sites lack.
        let count = self.survey.members().count();
        let Some(witness) = lacking.into_iter().find(|site| !self.survey.is_outvoted(*site, count)) else {
            return true;
        };
        if !is_any_behind {
            return false;
        }

        // A site answers only if it has all blocks that this client has seen. So a later answer of the witness covers
        // the chains of the sites that were behind.
        !self.sites.find_account(witness, account, until).await.is_err_and(|error| error.is_unknown_account())
    }

    /// Finds the approval of an id for one of these parts, in the chains of the sites that can decide.
    async fn settled_use(&self, id: TransferId, parts: &[AccountId]) -> Fate {
        if parts.is_empty() {
            return Fate::Absent(Absence::Never);
        }
        if self.patience.is_zero() {
            return Fate::Absent(Absence::NotHeard(None));
        }
        self.sites.find_settled(self.survey.able_sites().collect(), id, parts, self.until()).await
    }
}

/// The step after the answer.
impl<S: Sites> Router<'_, S> {
    /// Judges the result from the site of `part`.
    pub(super) async fn conclude(
        &self,
        request: SiteRequest,
        part: AccountId,
        result: &Result<Receipt, ClientError>,
    ) -> Conclusion {
        // No other site can have the request if its id is new, or if it is a hold: each try of a hold goes to the site
        // that it names.
        let Some(id) = request.sent_id else { return Conclusion::Stands };
        if request.kind == SiteRequestKind::Hold {
            return Conclusion::Stands;
        }

        let is_doubtful = match result {
            Ok(receipt) => may_be_contradicted(receipt, request.kind, part),
            Err(error) => {
                // If this try was not sent and the site of the hold is silent, an earlier try may have ended the hold
                // there. The error would then wrongly say that nothing has happened.
                let is_unreached = !error.may_have_been_sent() && self.survey.known(id, part).is_none();
                is_unreached && matches!(request.kind, SiteRequestKind::EndOfHold(_))
            }
        };
        if !is_doubtful {
            return Conclusion::Stands;
        }
        let mut suspects = self.suspects(request).await;

        // A block with an earlier try ends the doubt.
        let absence = match self.settled_use(id, &suspects).await {
            Fate::Absent(absence) => absence,
            made => return Conclusion::Overruled(made),
        };
        let has_other_suspects = suspects.iter().any(|suspect| *suspect != part);

        // Otherwise the outcome is unknown while a relevant suspect is silent. After an answer of `part`, the other
        // parts are relevant. After an error only `part` is, because it has the hold.
        let is_relevant = |suspect: AccountId| if result.is_err() { suspect == part } else { suspect != part };
        suspects.retain(|suspect| self.survey.known(id, *suspect).is_none() && is_relevant(*suspect));
        if !suspects.is_empty() {
            return Conclusion::Unknown(self.unknown_at(id, &suspects).into());
        }

        // The other suspects have forgotten ids of that age. A refusal needs their proof that no lost store had it (R19).
        let is_refusal = result.as_ref().is_ok_and(|receipt| receipt.refusal().is_some());
        match absence {
            Absence::Lost | Absence::NotHeard(_) if is_refusal && has_other_suspects => {
                Conclusion::Overruled(Fate::Absent(absence))
            }
            _ => Conclusion::Stands,
        }
    }

    /// Returns a part whose site may have made a request and forgotten its id, if the site of `part` has only barred
    /// that id. It is safe to ask there, because no site executes an id that it has forgotten.
    pub(super) fn forgetful_part_behind(&self, request: SiteRequest, part: AccountId) -> Option<AccountId> {
        let id = request.sent_id.filter(|id| self.survey.known(*id, part) == Some(Known::Barred))?;
        let forgetful = self.survey.parts_with(id, request.account(), Some(Known::Forgotten));
        forgetful.into_iter().min_by_key(|part| part.is_remote_part())
    }

    /// Returns the outcome of an id that the silent sites of these parts may have.
    fn unknown_at(&self, id: TransferId, parts: &[AccountId]) -> Receipt {
        let last_error = parts.first().and_then(|part| self.survey.error(part.home()).node_error());
        let not_heard: BTreeSet<_> = parts.iter().map(|part| self.survey.serving_node(part.home())).collect();
        debug!(%id, ?not_heard, "the outcome is unknown: an unreachable site may have approved an earlier attempt");
        let why = Why::Deadline { within: self.patience, last: last_error };
        Receipt { not_heard, ..Outcome::Unknown(Unknown { id, why }).into() }
    }
}

/// Returns true if the site of `part` will never make the request, but another site may have approved it.
fn may_be_contradicted(receipt: &Receipt, kind: SiteRequestKind, part: AccountId) -> bool {
    let Some(refusal) = receipt.refusal() else { return has_expired(receipt) };
    match refusal {
        // This site has the hold, so no other site can have charged it.
        Refusal::MoreThanHeld => false,
        // A cancellation and a missing hold are facts about this site alone.
        Refusal::Cancelled | Refusal::NotHeld => true,
        // All sites refuse a malformed request alike, and also one for an account that does not exist.
        Refusal::AmountZero | Refusal::SameAccount | Refusal::NotHome { .. } | Refusal::UnknownAccount { .. } => false,
        // The other refusals depend on the state of a site. A site other than the home gets a request only if no
        // further site can have it. But while that site was silent, the home may have approved a retry of a routed
        // payment.
        _ => !part.is_remote_part() || kind == SiteRequestKind::Order,
    }
}

#[cfg(test)]
mod tests;
