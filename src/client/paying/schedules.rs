//! Sends the end or the refill of an account to a site that can decide it (E2, F1), and reports what was swept (E5).

use std::time::Duration;

use tokio::time::Instant;

use super::delivery::Delivery;
use super::transfers::AccountRequest;
use crate::client::sites::deciding::{SiteRequest, SiteRequestKind};
use crate::client::{Client, ClientError, Outcome, Payer, ReadLevel, Receipt, Unknown, Why};
use crate::ledger::{Action, Approval, DueMark, End, Found, Refill, Schedule, Verdict, Wait, WholeBalance, ZoneName};
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};
use crate::wire::client::{CallBody, ListedPayment, PaymentsQuery, ReplyBody};

/// Time limit for a question beside the order itself.
const READ_WITHIN: Duration = Duration::from_secs(3);

/// A payment that emptied an expired account. After you extend the account, refund it to give the money back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sweep {
    /// The id of the payment.
    pub id: TransferId,
    /// The account that got the money.
    pub to: AccountId,
    /// The amount that is not refunded yet.
    pub amount: Amount,
}

impl Sweep {
    /// Returns the part of a payment that is not refunded, if the payment is a sweep.
    pub(crate) fn left_of(payment: &ListedPayment) -> Option<Self> {
        let amount = payment.amount.saturating_sub(payment.refunded.unwrap_or_default());
        let is_left = payment.details.due == Some(DueMark::Expired) && amount > Amount::ZERO;
        is_left.then_some(Self { id: payment.id, to: payment.to, amount })
    }
}

/// Returns the action that stands for a new end or refill: a transfer of 0, whose payee the site chooses.
pub(super) fn change_of_schedule(account: AccountId) -> Action {
    Action::Transfer { from: account, to: account, amount: Amount::ZERO }
}

/// Returns true if an account has the `asked` end or refill now.
fn is_in_force(asked: &Schedule, balance: &WholeBalance) -> bool {
    let present = match asked {
        Schedule::End(_) if balance.packs.is_some() => Schedule::Packs,
        Schedule::End(_) => Schedule::End(balance.expires_ms.into()),
        _ => balance.refill.clone().map_or(Schedule::StopRefill, Schedule::Refill),
    };
    asks_for(asked, &present, None)
}

/// The settings with which a refill that omits them is sent now. They may have changed since its first attempt.
#[derive(Default)]
struct KeptSettings {
    zone: ZoneName,
    up_to: bool,
}

/// Returns true if a request asks for the end or the refill that was `made`, apart from what its sender leaves open.
fn asks_for(asked: &Schedule, made: &Schedule, kept: Option<&KeptSettings>) -> bool {
    let (Schedule::Refill(asked), Schedule::Refill(made)) = (asked, made) else { return asked == made };

    let has_same_periods = if asked.zone == made.zone {
        asked.start_ms.is_none() || asked.start_ms == made.start_ms
    } else {
        kept.is_some_and(|kept| kept.zone == asked.zone)
    };
    let has_same_up_to = asked.up_to == made.up_to || kept.is_some_and(|kept| kept.up_to == asked.up_to);
    let terms = |refill: &Refill| (refill.source, refill.total, refill.every);
    has_same_periods && has_same_up_to && terms(asked) == terms(made)
}

impl Client {
    /// Sends a request with an end or a refill. An end goes to the site of `part` if the user has named one, and else
    /// to the site that would decide a freeze.
    pub(super) async fn send_schedule(
        &self,
        request: AccountRequest<'_>,
        part: Option<AccountId>,
        delivery: Delivery,
    ) -> Result<Receipt, ClientError> {
        let account = request.account;
        let send = |account| self.decide_change(AccountRequest { account, ..request }, delivery);
        let end = match request.schedule {
            Some(&Schedule::End(end)) if !request.opens => end,
            Some(Schedule::Refill(refill)) => return self.send_refill(request, refill, delivery).await,
            _ => return send(account).await,
        };

        let receipt = match part.or(self.part_at_bound_site(account, Instant::now() + READ_WITHIN).await) {
            Some(part) => send(part).await?,
            None => {
                let kind = SiteRequestKind::End;
                let sent_id = self.sent_id(request.id);
                let action = change_of_schedule(account);
                let to_route = SiteRequest { kind, sent_id, named: account, action };
                self.decide_at_one_site(request.id, to_route, None, delivery, send).await?
            }
        };

        let mut receipt = Receipt { payer: None, ..receipt };
        if let Outcome::Approved(approval) = receipt.outcome {
            // An account that stays expired can get nothing back.
            if end.ms().is_none_or(|end_ms| end_ms > request.id.unix_ms()) {
                receipt.swept = self.sweeps_at(approval.origin, account.whole()).await;
            }
            if delivery.wait == Wait::Settled {
                receipt.not_heard = self.unaware_sites(account.whole(), approval, Wait::Settled).await;
            }
        }
        Ok(receipt)
    }

    /// Sends a request with a refill. A sender that omits `up_to` repeats the present setting, which may have changed
    /// since the first attempt. A reference is compared with that setting, so a conflict is tried with the other one.
    async fn send_refill(
        &self,
        request: AccountRequest<'_>,
        refill: &Refill,
        delivery: Delivery,
    ) -> Result<Receipt, ClientError> {
        let result = self.decide_change(request, delivery).await;
        if request.reference.is_none() || !matches!(result, Err(ClientError::Conflict(_))) {
            return result;
        }

        let Ok(balance) = self.whole_balance(request.account, ReadLevel::Local, READ_WITHIN).await else {
            return result;
        };
        if balance.told.refill.is_some_and(|present| present.up_to) != refill.up_to {
            return result;
        }

        let first = Schedule::Refill(Refill { up_to: !refill.up_to, ..refill.clone() });
        self.decide_change(AccountRequest { schedule: Some(&first), ..request }, delivery).await
    }

    /// Returns an approval only if it is about the `asked` end or refill, and an unknown outcome if no node can tell.
    /// Sites remember an id without these terms, and so repeat its approval for any others (E2).
    ///
    /// # Errors
    /// [`ClientError::Conflict`] if the approved entry has other terms.
    pub(super) async fn confirm_schedule(
        &self,
        receipt: Receipt,
        id: TransferId,
        account: AccountId,
        asked: &Schedule,
        delivery: Delivery,
    ) -> Result<Receipt, ClientError> {
        let Outcome::Approved(approval) = receipt.outcome else { return Ok(receipt) };

        // The fast path: the account has these terms, so no node needs to search for the id.
        let mut kept = None;
        if !self.attempt.is_unresponsive(approval.origin) {
            let question = CallBody::WholeBalance { account, read: ReadLevel::Local, seen: Height(0), within_ms: 0 };
            match self.try_once(approval.origin, Instant::now() + READ_WITHIN, question).await {
                Ok(ReplyBody::WholeBalance { balance, .. }) if is_in_force(asked, &balance) => return Ok(receipt),
                Ok(ReplyBody::WholeBalance { balance, .. }) => {
                    let present = balance.refill.map(|Refill { zone, up_to, .. }| KeptSettings { zone, up_to });
                    kept = Some(present.unwrap_or_default());
                }
                // A client that may not read the account could not even confirm its first attempt.
                Err((ClientError::Failed(_), _)) => return Ok(receipt),
                _ => {}
            }
        }

        // A later change may have replaced the terms, so only the entry can tell a late retry from a conflict.
        let within = delivery.left().max(READ_WITHIN);
        match self.approved_schedule(receipt.id.unwrap_or(id), account, approval, within).await {
            Some(made) if asks_for(asked, &made, kept.as_ref()) => Ok(receipt),
            Some(_) => Err(ClientError::Conflict(id)),
            None => Ok(Outcome::Unknown(Unknown { id, why: Why::Deadline { within, last: None } }).into()),
        }
    }

    /// Returns the end or the refill in an approved entry, or `None` if no node reports the whole entry in time.
    async fn approved_schedule(
        &self,
        id: TransferId,
        account: AccountId,
        approval: Approval,
        within: Duration,
    ) -> Option<Schedule> {
        let payer = Payer::Account(account);
        let is_entry = |found: &Found| {
            payer.includes(found.from) && matches!(found.verdict, Verdict::Approved(one) if one.seq == approval.seq)
        };
        let entry = self.search_id(id, payer, within).await.ok()?.found.into_iter().find(is_entry)?;

        match entry.details.and_then(|details| details.schedule) {
            Some(schedule) => Some(*schedule),
            // An opening without an end. If the time is missing too, the node has not read the entry's block.
            None => entry.time_ms.map(|_| Schedule::End(End::Never)),
        }
    }

    /// Returns the present refill of an account.
    pub(crate) async fn refill_of(&self, account: AccountId, within: Duration) -> Result<Option<Refill>, ClientError> {
        Ok(self.whole_balance(account, ReadLevel::Local, within).await?.told.refill)
    }

    /// Returns the sweeps among the last payments of an account, as a site knows them.
    pub(crate) async fn sweeps_at(&self, site: NodeId, account: AccountId) -> Vec<Sweep> {
        let query = PaymentsQuery { payer: Some(account), unsettled: true, ..PaymentsQuery::default() };
        let answer = self.try_once(site, Instant::now() + READ_WITHIN, CallBody::Payments(query.into())).await;
        let Ok(ReplyBody::Payments(page)) = answer else { return Vec::new() };
        page.payments.iter().filter_map(Sweep::left_of).collect()
    }
}
