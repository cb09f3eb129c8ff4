//! Chooses the site for a request that no responding site has seen (S10, L9).
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. A site *stands
//! in* if it decides in place of the account's home. An *order* is a payment with a reference that names a site. The
//! *survey* has the answers of the sites, and *patience* is the time limit for a further question.
//!
//! A site is *silent* if it does not say whether it has an id: `survey.known` is `None` then. A *suspect* is a part
//! whose site may have made the request already, for example because the site is silent or has forgotten the id.
//!
//! A route names a site by its part: `account` stands for the home, and `named` for the site that the request names.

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
            // A change of an account's end gets no stand-in while a suspect may have made it. The suspect's entry
            // would be settled last, and so undo all later changes. A limited home makes no such changes (E2).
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
        // An order that names a site which the bank lacks must fail, even if another site could pay it.
        if matches!(survey.error(home), ClientError::UnknownNode(_))
            || matches!(self.check_node(named.home(), patience).await, Err(ClientError::UnknownNode(_)))
        {
            return Route::To(named);
        }
        // The named site is silent, and the home answers. The named site may have stood in for an earlier attempt, and
        // the home would pay again what is not settled yet. So the outcome is unknown. This holds only for ids that a
        // client has generated (`has_mark`): with a caller's own id, the home sells on while the named site is down.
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
        // No site stands in for the home in these four cases:
        // - The home can decide. That includes a limited home whose entries wait: no stand-in could see them (T7).
        // - The home rejects this client. It still decides for other clients, and could pay the same reference.
        // - The home is drained, but has kept the money, because the account has no remote parts.
        // - A suspect may have paid the order already.
        if survey.can_decide(home, Ability::Money)
            || survey.is_out_of_reach(home)
            || (survey.can_decide(home, Ability::Log) && !self.may_have_remote_parts(account, survey, patience).await)
            || !self.suspects(request, survey, patience).await.is_empty()
        {
            return Route::To(account);
        }
        let mut remote_parts = self.parts_elsewhere(account).into_iter();
        let Some(stand_in) = remote_parts.find(|part| survey.can_stand_in(*part, Ability::Money)) else {
            return Route::To(account);
        };
        if stand_in == named {
            return Route::To(named);
        }
        // The caller has not named this part, so check that its site knows the account.
        match self.settled_at(stand_in.home(), account, Instant::now() + patience).await {
            Ok(_) => Route::To(stand_in),
            // If the account does not exist, somebody else's account may have the name of its remote part (S1).
            Err(error) if error.code() == "unknown_account" => Route::To(named),
            // This site still stands in for other clients, so a second stand-in could pay the reference again.
            Err(_) => Route::To(account),
        }
    }

    /// Returns true if an account may have remote parts. A drained home keeps the money of accounts without them.
    async fn may_have_remote_parts(&self, account: AccountId, survey: &Survey, patience: Duration) -> bool {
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
        // The site of the hold is silent or has forgotten the id, or several sites have made a hold with that id.
        // The list of open holds may show the right part.
        if let Some(holder) = self.open_holder(hold, request, survey, patience).await.or(holders.first().copied()) {
            return Ok(holder);
        }
        // The hold is not listed as open. If it has ended, the chain still shows which part made it.
        let parts: Vec<_> = self.parts_of(Payer::Account(account)).into_iter().collect();
        let settled_hold = self.settled_use(hold, &parts, survey, patience).await;
        let silent_parts = self.parts_with(survey, hold, account, None);
        match (settled_hold, silent_parts.first()) {
            (Some(found), _) => Ok(found.from),
            // A silent site may have made the hold, and not settled it yet.
            (None, Some(silent)) => Err(survey.error(silent.home())),
            (None, None) => Ok(account),
        }
    }

    /// Returns the part that has an open hold. Tries the list of the payer, then that of the payee, because the client
    /// may have the right to read only one of them.
    async fn open_holder(
        &self,
        hold: TransferId,
        request: SiteRequest,
        survey: &Survey,
        patience: Duration,
    ) -> Option<AccountId> {
        let payer = request.named;
        let until = Instant::now() + patience;
        // Prefer the payer's home: `false` sorts first.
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
        let can_home_decide = survey.can_decide(account.home(), Ability::Log);
        let first = if can_home_decide { account } else { stand_in.unwrap_or(account) };
        let voter = if survey.may_be_limited(first.home()) { survey.able_voter() } else { None };
        let part = voter.and_then(|voter| account.at(voter).ok()).unwrap_or(first);
        // Somebody else's account may have the name of this part (S1), and must not be frozen.
        if part != account && self.is_other_account(part, Instant::now() + patience).await { account } else { part }
    }
}
