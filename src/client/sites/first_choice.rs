//! Chooses the site for a request that no responding site has seen (S10, L9).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. A site *stands
//! in* if it decides in place of the account's home. An *order* is a payment with a reference that names a site. The
//! *survey* has the answers of the sites, and *patience* is the time limit for a further question.

use std::time::Duration;

use tokio::time::Instant;

use super::deciding::{Route, SiteRequest, SiteRequestKind, has_mark};
use super::survey::{Ability, Survey};
use crate::client::{Client, ClientError, Payer};
use crate::types::{AccountId, TransferId};
use crate::wire::client::{CallBody, Known, ReplyBody};

impl Client {
    /// Returns the way for a request whose id no responding site has.
    pub(super) async fn first_choice(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Route {
        match request.kind {
            SiteRequestKind::Hold => Route::To(request.named),
            SiteRequestKind::Order => self.site_for_order(request, survey, patience).await,
            SiteRequestKind::EndOfHold(hold) => {
                let holder = self.site_with_hold(hold, request, survey, patience).await;
                holder.map_or_else(|error| Route::ended(Err(error)), Route::To)
            }
            // The copy at a silent home would come last in the chain, and undo all later changes (E2).
            SiteRequestKind::End
                if !survey.may_be_limited(request.named.home())
                    && !self.suspects(request, survey, patience).await.is_empty() =>
            {
                Route::To(request.named)
            }
            SiteRequestKind::Freeze | SiteRequestKind::End => {
                Route::To(self.part_to_freeze(request.named, survey, patience).await)
            }
        }
    }

    /// Chooses the home of the account, because a reference belongs to all its parts. If the home cannot decide,
    /// chooses the first site by name that can.
    async fn site_for_order(&self, request: SiteRequest, survey: &Survey, patience: Duration) -> Route {
        let named = request.named;
        let account = request.account();
        let home = account.home();
        // A site that the bank lacks is an error, although it would not have to pay.
        if matches!(survey.error(home), ClientError::UnknownNode(_))
            || matches!(self.check_node(named.home(), patience).await, Err(ClientError::UnknownNode(_)))
        {
            return Route::To(named);
        }
        // A retry names the site that stood in. The home would pay again what that site has not settled.
        // With an id of the caller's own, the home sells on while the named site is down.
        if let Some(id) = request.sent_id.filter(|id| has_mark(*id))
            && survey.known(id, named).is_none()
            && survey.known(id, account).is_some()
            && self.may_exist(named, survey, patience).await
        {
            return Route::ended(Ok(self.unknown_at(id, &[named], survey, patience)));
        }
        // The home may have the id, and cannot say so before an operator has restarted it.
        if request.sent_id.is_some_and(|id| survey.known(id, account).is_none()) && survey.has_stopped(home) {
            return Route::ended(Err(survey.error(home)));
        }
        // A home whose entries wait still decides, because no other site could see its payments (T7).
        // A home that rejects this client decides the payments of others.
        if survey.can_decide(home, Ability::Money)
            || survey.is_out_of_reach(home)
            || (survey.can_decide(home, Ability::Log) && !self.has_remote_parts(account, survey, patience).await)
            || !self.suspects(request, survey, patience).await.is_empty()
        {
            return Route::To(account);
        }
        let mut remote_parts = self.parts_elsewhere(account).into_iter();
        Route::To(match remote_parts.find(|remote_part| survey.can_stand_in(*remote_part, Ability::Money)) {
            Some(remote_part) if remote_part == named => remote_part,
            Some(remote_part) => match self.settled_at(remote_part.home(), account, Instant::now() + patience).await {
                Ok(_) => remote_part,
                // If the account does not exist, the name of its remote part may be that of somebody else's account
                // (S1).
                Err(error) if error.code() == "unknown_account" => named,
                // The site decides for other clients. The next one could pay the reference again.
                Err(_) => account,
            },
            None => account,
        })
    }

    /// Returns true if an account may have remote parts. A drained home keeps the money of any other account.
    async fn has_remote_parts(&self, account: AccountId, survey: &Survey, patience: Duration) -> bool {
        for remote_part in self.parts_elsewhere(account) {
            if self.may_exist(remote_part, survey, patience).await {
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
        survey: &Survey,
        patience: Duration,
    ) -> Result<AccountId, ClientError> {
        let account = request.named;
        if account.is_remote_part() {
            return Ok(account);
        }
        let holders = self.parts_with(survey, hold, account, Some(Known::Approved));
        if let [holder] = holders[..] {
            return Ok(holder);
        }
        // The site is silent or has forgotten the id, or several sites have made a hold with it.
        if let Some(holder) = self.open_holder(hold, request, survey, patience).await.or(holders.first().copied()) {
            return Ok(holder);
        }
        let parts: Vec<_> = self.parts_of(Payer::Account(account)).into_iter().collect();
        let ended = self.settled_use(hold, &parts, survey, patience).await;
        match (ended, self.parts_with(survey, hold, account, None).first()) {
            (Some(ended), _) => Ok(ended.from),
            // No block may have the hold of a silent site yet.
            (None, Some(silent)) => Err(survey.error(silent.home())),
            (None, None) => Ok(account),
        }
    }

    /// Returns the part that has an open hold, from the list of its payer or its payee. The client may read only one.
    async fn open_holder(
        &self,
        hold: TransferId,
        request: SiteRequest,
        survey: &Survey,
        patience: Duration,
    ) -> Option<AccountId> {
        let payer = request.named;
        let until = Instant::now() + patience;
        let site = survey.able_sites().min_by_key(|site| *site != payer.home())?;
        let (_, payee, _) = request.action.parts();
        for account in [payer, payee] {
            if let Ok(ReplyBody::Holds(holds)) = self.try_once(site, until, CallBody::Holds { account }).await {
                return holds.iter().find(|open| open.id == hold && open.from.whole() == payer).map(|open| open.from);
            }
        }
        None
    }

    /// Returns the part at the first site that can decide: the home, then the others by name. A voter goes before a
    /// limited site, whose log may wait. A silent site that may have the id does not stop a freeze, because a stolen
    /// card must not pay.
    async fn part_to_freeze(&self, account: AccountId, survey: &Survey, patience: Duration) -> AccountId {
        let stand_in = self
            .parts_elsewhere(account)
            .into_iter()
            .find(|remote_part| survey.can_stand_in(*remote_part, Ability::Log));
        let first = stand_in.filter(|_| !survey.can_decide(account.home(), Ability::Log)).unwrap_or(account);
        let voter = survey.able_voter().filter(|_| survey.may_be_limited(first.home()));
        let part = voter.and_then(|voter| account.at(voter).ok()).unwrap_or(first);
        if part != account && self.is_other_account(part, Instant::now() + patience).await { account } else { part }
    }
}
