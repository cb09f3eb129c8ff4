//! Holds: money that is kept for a payee.
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site. Any site may
//! keep a hold, out of its own part. A payment out of a hold (a *charge*), or its release, goes to the site that keeps
//! the hold. If it is repeated, it must reach the site that made it first.

use std::time::Duration;

use tokio::time::Instant;

use super::cancelling::{has_expired, is_same_request};
use super::error::{Outcome, Unknown, Why};
use super::{Client, ClientError, FromNode, Payment, Receipt, moment_after};
use crate::ledger::{Cause, Found, Verdict, Wait};
use crate::types::{AccountId, NodeId, TransferId};
use crate::wire::client::{CallBody, Hold, ReplyBody};
use crate::wire::wall_clock_ms;

/// The time for one home to list its holds. After that, the others are asked.
pub(super) const LOOKUP_WITHIN: Duration = Duration::from_secs(2);

/// Returns the default end time of a hold: the end of the seventh day after the time of its id, in UTC. A repeated
/// request has the same end time.
pub(crate) fn default_end(id_ms: u64) -> u64 {
    const DAY_MS: u64 = 24 * 3_600 * 1_000;
    (id_ms / DAY_MS + 8) * DAY_MS
}

impl Client {
    /// Lists the open holds on an account, and those of other accounts for it, as its home knows them.
    /// [`Client::hold_page`] also has the unsettled holds of other sites.
    ///
    /// # Errors
    /// [`ClientError`].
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

    /// Pays out of a hold, or releases it, at whatever site keeps the hold. A repeated payment gets its first answer.
    ///
    /// The home of the payer is asked first, then the other sites by name, until one knows the id of the payment or has
    /// the hold. An unreachable site is skipped, unless the chain has the hold there. Then the outcome is unknown,
    /// because this site may have made the payment. If the payer is a share, only its site is asked. A payment with a
    /// reference is only made by the home, which knows the references of the account.
    ///
    /// # Errors
    /// As [`Client::transfer`]. Also if no site is known to have the hold, and one did not respond.
    pub async fn charge(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        let is_new = self.directory.clocks.is_unsent(payment.id);
        let receipt = self.charge_where_held(payment, wait, deadline).await?;
        Ok(self.first_answer(payment, is_new, receipt).await)
    }

    /// Finds the site that must decide a charge, and sends it there. A charge with a new id goes straight to the hold
    /// if that is listed. Any other goes to the payer's home first, and then to the sites that have made the hold.
    async fn charge_where_held(
        &self,
        payment: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        let account = payment.from;
        // A payment that comes too late is refused by the home alone.
        let is_for_home = account.is_share() || payment.details.reference.is_some() || deadline.is_zero();
        let Some(hold) = payment.details.from_hold.filter(|_| !is_for_home) else {
            return self.pay(payment, wait, deadline).await;
        };
        let until = moment_after(Instant::now(), deadline);
        let left = || until.saturating_duration_since(Instant::now());
        // No site knows a new id, so the payment can go straight to the hold.
        if self.directory.clocks.is_unsent(payment.id)
            && let Ok(Some(open)) = self.open_hold(hold, &[account, payment.to], left().min(LOOKUP_WITHIN)).await
            && open.from.purse() == account
        {
            return self.charge_at(open.from, payment, wait, left()).await;
        }
        let refusal = match self.charge_at_home(payment, wait, until).await? {
            Some(receipt) if !lacks_hold(&receipt) && !has_expired(&receipt) => return Ok(receipt),
            refusal => refusal,
        };
        self.charge_at_holders((payment, hold), wait, (until, deadline), refusal).await
    }

    /// Sends a payment out of a hold to the home of the payer. Returns `None` if the home cannot be reached.
    async fn charge_at_home(
        &self,
        payment: &Payment,
        wait: Wait,
        until: Instant,
    ) -> Result<Option<Receipt>, ClientError> {
        let soon = until.min(Instant::now() + LOOKUP_WITHIN);
        if let Err(missing) = self.directory.connection(Some(payment.from.home()), soon).await {
            return if missing.is_permanent { Err(ClientError::of(missing.error)) } else { Ok(None) };
        }
        let left = until.saturating_duration_since(Instant::now());
        let receipt = self.charge_at(payment.from, payment, wait, left).await?;
        // A home with a new store rejects earlier ids. Another site may have made the payment.
        let first = if has_expired(&receipt) { self.find_first(payment).await } else { None };
        Ok(first.or(Some(receipt)))
    }

    /// Sends a payment out of a hold to each site that has made a hold with that id, until one has it. `refusal` is the
    /// answer of the payer's home, if it gave one.
    async fn charge_at_holders(
        &self,
        (payment, hold): (&Payment, TransferId),
        wait: Wait,
        (until, deadline): (Instant, Duration),
        mut refusal: Option<Receipt>,
    ) -> Result<Receipt, ClientError> {
        let (account, left) = (payment.from, || until.saturating_duration_since(Instant::now()));
        let findings = self.find_from(hold, account, left()).await?;
        let mut holders: Vec<_> = findings.found.iter().filter(|found| is_approved_hold(found)).collect();
        holders.sort_by_key(|found| (found.from != account, found.from));
        for Found { trace, .. } in &holders {
            // The home has already refused.
            if trace.from == account && refusal.is_some() {
                continue;
            }
            match self.charge_at(trace.from, payment, wait, left()).await {
                Ok(receipt) if lacks_hold(&receipt) => refusal = Some(receipt),
                Err(error) if !error.may_have_been_sent() => {
                    return self.charged_before(trace.from, payment, deadline, error).await;
                }
                result => return result,
            }
        }
        match (refusal, findings.not_heard.values().next()) {
            // A site that did not respond may have the hold, and no block has it yet.
            (_, Some(error)) if holders.is_empty() => Err(ClientError::of(error.clone())),
            (Some(refusal), _) => Ok(refusal),
            (None, _) => self.charge_at(account, payment, wait, left()).await,
        }
    }

    /// Sends a payment, which may be a hold, or be made out of one.
    pub(crate) async fn send(&self, payment: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        match (payment.details.from_hold, payment.details.until_ms) {
            (Some(_), _) => self.charge(payment, wait, deadline).await,
            (None, Some(_)) => self.hold(payment, wait, deadline).await,
            (None, None) => self.pay(payment, wait, deadline).await,
        }
    }

    /// Sends a payment out of a hold to one site.
    async fn charge_at(
        &self,
        part: AccountId,
        payment: &Payment,
        wait: Wait,
        deadline: Duration,
    ) -> Result<Receipt, ClientError> {
        Ok(self.pay(&Payment { from: part, ..payment.clone() }, wait, deadline).await?.by(part))
    }

    /// Returns the outcome of a request that ends a hold whose site does not respond: approved if a block has the
    /// request, otherwise unknown.
    pub(super) async fn charged_before(
        &self,
        part: AccountId,
        payment: &Payment,
        within: Duration,
        error: ClientError,
    ) -> Result<Receipt, ClientError> {
        let findings = self.find_at(payment.id, part, LOOKUP_WITHIN).await.ok();
        if let Some(found) = findings.as_ref().and_then(|findings| findings.of(part))
            && let Verdict::Approved(approval) = found.verdict
        {
            let is_same = is_same_request(&payment.action(), &found.action());
            let receipt = Receipt::from(Outcome::Approved(approval)).for_request(payment.id).by(part);
            return if is_same { Ok(receipt) } else { Err(ClientError::Conflict(payment.id)) };
        }
        let why = Why::Deadline { within, last: error.node_error() };
        let receipt = Receipt::from(Outcome::Unknown(Unknown { id: payment.id, why }));
        Ok(Receipt { not_heard: [self.directory.serving_node(part.home())].into(), ..receipt })
    }

    /// Makes a hold. A repeated request gets its first answer, also at another site, and after the end time.
    ///
    /// # Errors
    /// As [`Client::transfer`].
    pub async fn hold(&self, hold: &Payment, wait: Wait, deadline: Duration) -> Result<Receipt, ClientError> {
        let is_new = self.directory.clocks.is_unsent(hold.id);
        let until = moment_after(Instant::now(), deadline);
        if !is_new && let Some(first) = self.settled_elsewhere(hold, (deadline / 4).min(LOOKUP_WITHIN)).await {
            return Ok(first);
        }
        let receipt = self.pay(hold, wait, until.saturating_duration_since(Instant::now())).await?;
        Ok(self.first_answer(hold, is_new, receipt).await)
    }

    /// Finds the approval of the same hold by another site, whether the hold is still open or not. Asks only the site
    /// of this request, which may be cut off from the others.
    async fn settled_elsewhere(&self, hold: &Payment, within: Duration) -> Option<Receipt> {
        let until = moment_after(Instant::now(), within);
        self.nodes(within).await.ok()?;
        if !hold.from.is_share() && self.shares_at(hold.from.home(), hold.from, within).await.ok()?.is_empty() {
            return None;
        }
        let ask = |_| CallBody::Trace { id: hold.id };
        let response =
            self.ask(Some(hold.from.home()), true, until.saturating_duration_since(Instant::now()), ask).await;
        let Ok((_, ReplyBody::Traces { traces, .. })) = response else { return None };
        let is_elsewhere = |found: &&Found| found.from != hold.from && found.from.purse() == hold.from.purse();
        approval_of(hold, traces.iter().filter(is_elsewhere))
    }

    /// Returns the approval of another site if this one has decided about a repeated request by its time alone: it
    /// refuses requests that come after their deadline or after the end of the hold, and ids that are too old.
    async fn first_answer(&self, payment: &Payment, is_new: bool, receipt: Receipt) -> Receipt {
        let depends_on_time = receipt.cause == Some(Cause::TooLate) || has_expired(&receipt);
        if is_new || !depends_on_time {
            return receipt;
        }
        self.find_first(payment).await.unwrap_or(receipt)
    }

    /// Finds the approval of the same request at any site.
    async fn find_first(&self, payment: &Payment) -> Option<Receipt> {
        let findings = self.find_from(payment.id, payment.from.purse(), LOOKUP_WITHIN).await.ok()?;
        approval_of(payment, findings.found.iter())
    }

    /// Returns the end time of a hold for which the user names none. `id` is the id that the user gave, if any.
    pub(crate) async fn end_of_hold(&self, id: Option<TransferId>, from: AccountId, within: Duration) -> u64 {
        let now_ms = wall_clock_ms();
        let Some(id) = id else { return default_end(now_ms) };
        let end_ms = default_end(id.unix_ms());
        if end_ms > now_ms {
            return end_ms;
        }
        // The id may be older than its hold. A repeated request has the end time of the first.
        let findings = self.find_from(id, from.purse(), within.min(LOOKUP_WITHIN)).await.ok();
        let details = findings.into_iter().flat_map(|findings| findings.found).find_map(|found| found.details);
        details.and_then(|details| details.until_ms).unwrap_or_else(|| default_end(now_ms))
    }

    /// Finds the payer and the payee of a hold that may have ended. `account` is one of the two.
    pub(crate) async fn parties_of_hold(
        &self,
        id: TransferId,
        account: AccountId,
        within: Duration,
    ) -> Result<Option<(AccountId, AccountId)>, ClientError> {
        let findings = self.find(id, within).await?;
        let mut holds = findings.found.iter().filter(|found| is_approved_hold(found));
        let hold = holds.find(|found| [found.from, found.from.purse(), found.to].contains(&account));
        match (hold, findings.not_heard.values().next()) {
            (Some(hold), _) => Ok(Some((if hold.from == account { account } else { hold.from.purse() }, hold.to))),
            (None, Some(error)) => Err(ClientError::of(error.clone())),
            (None, None) => Ok(None),
        }
    }

    /// Returns the site that must make a payment out of a hold, for groups of payments, which one site decides. `None`
    /// stands for the payer's own home. `charge` is the id of the payment if it may be a repetition.
    ///
    /// # Errors
    /// [`ClientError`] if no site is known to have the hold, and one did not respond.
    pub(super) async fn site_of_hold(
        &self,
        (hold, charge): (TransferId, Option<TransferId>),
        (from, to): (AccountId, AccountId),
        within: Duration,
    ) -> Result<Option<NodeId>, ClientError> {
        if from.is_share() {
            return Ok(None);
        }
        let until = moment_after(Instant::now(), within);
        let left = || until.saturating_duration_since(Instant::now());
        let open = self.open_hold(hold, &[from, to], within.min(LOOKUP_WITHIN)).await.ok().flatten();
        let open = open.map(|hold| hold.from).filter(|holder| holder.purse() == from);
        let site = |holder: AccountId| (holder != from).then(|| holder.home());
        // A repetition must reach the site that approved the payment, where the hold has ended by now.
        if let Some(charge) = charge {
            let findings = self.find_from(charge, from, left()).await?;
            if let Some(found) = findings.found.iter().find(|found| matches!(found.verdict, Verdict::Approved(_))) {
                return Ok(site(found.from));
            }
        }
        if open == Some(from) {
            return Ok(None);
        }
        if let Some(holder) = open {
            return Ok(site(holder));
        }
        let findings = self.find_from(hold, from, left()).await?;
        match (findings.found.iter().find(|found| is_approved_hold(found)), findings.not_heard.values().next()) {
            (Some(found), _) => Ok(site(found.from)),
            (None, Some(error)) => Err(ClientError::of(error.clone())),
            (None, None) => Ok(None),
        }
    }
}

/// Returns the first approval of the same request among these uses of its id.
fn approval_of<'a>(payment: &Payment, uses: impl Iterator<Item = &'a Found>) -> Option<Receipt> {
    uses.filter(|found| is_same_request(&payment.action(), &found.action())).find_map(|found| match found.verdict {
        Verdict::Approved(approval) => {
            Some(Receipt::from(Outcome::Approved(approval)).for_request(payment.id).by(found.from))
        }
        Verdict::Refused(_) | Verdict::Pending => None,
    })
}

pub(super) fn is_approved_hold(found: &Found) -> bool {
    found.is_hold && matches!(found.verdict, Verdict::Approved(_))
}

/// Returns true if a site refused a payment because it does not have the hold.
fn lacks_hold(receipt: &Receipt) -> bool {
    receipt.cause == Some(Cause::NotHeld)
}
