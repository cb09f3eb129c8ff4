//! Holds: money that is kept for a payee.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. Any site may
//! keep a hold, out of its own part. A payment out of a hold (a *charge*), or its release, goes to the site that keeps
//! the hold. `deciding.rs` has the rule for retries.

use std::time::Duration;

use crate::client::sites::deciding::{SiteRequest, SiteRequestKind};
use crate::client::sites::router::Router;
use crate::client::{Client, ClientError, Findings, FromNode, OrderError, Payer};
use crate::ledger::{Action, Found, Verdict};
use crate::types::{AccountId, Amount, NodeId, TransferId};
use crate::wire::client::{CallBody, Hold, ReplyBody};

/// The time for one home to list its holds. After that, the others are asked.
pub(in crate::client) const LOOKUP_WITHIN: Duration = Duration::from_secs(2);

/// Returns the default end time of a hold: the end of the seventh day after the time of its id, in UTC. A repeated
/// request has the same end time.
pub(crate) fn default_end(id_ms: u64) -> u64 {
    const DAY_MS: u64 = 24 * 3_600 * 1_000;
    (id_ms / DAY_MS + 8) * DAY_MS
}

impl Client {
    /// Lists the open holds in which an account is the payer or the payee, as far as its home site knows them.
    /// [`Client::hold_page`] also includes the unsettled holds of other sites.
    ///
    /// # Errors
    /// [`ClientError`].
    #[doc(hidden)]
    pub async fn holds(&self, account: AccountId, deadline: Duration) -> Result<FromNode<Vec<Hold>>, ClientError> {
        let (node, response) = self.ask(Some(account.home()), true, deadline, |_| CallBody::Holds { account }).await?;
        let ReplyBody::Holds(holds) = response else { return Err(self.unexpected_response(node, "holds")) };
        Ok(FromNode { node, told: holds })
    }

    /// Finds an open hold by its id, in the list of the first of these accounts that the client may read.
    pub(crate) async fn open_hold(
        &self,
        id: TransferId,
        accounts: &[AccountId],
        within: Duration,
    ) -> Result<Option<Hold>, ClientError> {
        let mut failed = None;
        for account in accounts {
            match self.holds(*account, within).await {
                Ok(FromNode { told: holds, .. }) => return Ok(holds.into_iter().find(|hold| hold.id == id)),
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed.map_or(Ok(None), Err)
    }

    /// Returns the end time of a hold for which the user names none. `id` is the id that the user gave, if any.
    pub(super) async fn end_of_hold(
        &self,
        id: Option<TransferId>,
        from: AccountId,
        within: Duration,
    ) -> Result<u64, OrderError> {
        let now_ms = self.now_ms();
        let Some(id) = id else { return Ok(default_end(now_ms)) };
        let end_ms = default_end(id.unix_ms());
        if end_ms > now_ms {
            return Ok(end_ms);
        }
        // The id may be older than its hold. A repeated request has the end time of the first.
        let findings = self.find_from(id, from.whole(), within.min(LOOKUP_WITHIN)).await?;
        let site = self.directory.serving_node(from.home());
        match findings.found.iter().find_map(|found| found.details.as_ref()?.until_ms) {
            Some(until_ms) => Ok(until_ms),
            None if findings.heard.contains(&site) || findings.lost_stores().any(|lost| lost == site) => {
                Ok(default_end(now_ms))
            }
            None => Err(OrderError::NotAllHeard([site].into())),
        }
    }

    /// Finds the payer and the payee of a hold that may have ended. `account` is one of the two.
    pub(crate) async fn parties_of_hold(
        &self,
        id: TransferId,
        account: AccountId,
        within: Duration,
    ) -> Result<Option<(AccountId, AccountId)>, ClientError> {
        let findings = self.search_hold(None, id, Payer::Any, within).await?;
        let mut holds = findings.found.iter().filter(|found| is_approved_hold(found));
        let names_account = |found: &Found| [found.from, found.from.whole(), found.to].contains(&account);
        let hold = holds.find(|hold| findings.entries_with(hold).any(names_account));
        match (hold, findings.not_heard.values().next()) {
            (Some(hold), _) => Ok(Some((if hold.from == account { account } else { hold.from.whole() }, hold.to))),
            (None, Some(error)) => Err(ClientError::of(error.clone())),
            (None, None) => Ok(None),
        }
    }

    /// Returns the site that must make a payment out of a hold, for groups of payments, which one site decides. `None`
    /// stands for the payer's own home. `charge` is the id of the payment if it may be a repetition.
    ///
    /// # Errors
    /// [`ClientError`] if no site is known to have the hold, and one did not respond.
    pub(in crate::client) async fn site_of_hold(
        &self,
        hold: TransferId,
        charge: Option<TransferId>,
        from: AccountId,
        to: AccountId,
        within: Duration,
    ) -> Result<Option<NodeId>, ClientError> {
        if from.is_remote_part() {
            return Ok(None);
        }
        let action = Action::Transfer { from, to, amount: Amount::ZERO };
        let kind = SiteRequestKind::EndOfHold(hold);
        let request = SiteRequest { kind, sent_id: charge, named: from, action };
        let patience = self.patience(within);
        let survey = self.survey_for(&[request], patience).await;
        let router = Router::new(self, &survey, patience);
        let part = match router.site_with_id(request) {
            Some((_, part)) => part,
            None => router.site_with_hold(hold, request).await?,
        };
        Ok((part != from).then(|| part.home()))
    }
}

impl Findings {
    /// Returns the first entry of each approved hold.
    pub(in crate::client) fn holds(&self) -> impl Iterator<Item = &Found> {
        let holds = self.found.iter().filter(|found| is_approved_hold(found) && found.amount > Amount::ZERO);
        holds.filter(|found| self.first_entry_with(found) == *found)
    }
}

/// Returns the parts that have money in the hold to which an entry belongs, in their order.
pub(in crate::client) fn holders(entry: &Found) -> Vec<AccountId> {
    if entry.parts.is_empty() { vec![entry.from] } else { entry.parts.iter().map(|part| part.from).collect() }
}

pub(super) fn is_approved_hold(found: &Found) -> bool {
    found.is_hold && matches!(found.verdict, Verdict::Approved(_))
}
