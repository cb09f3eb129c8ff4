//! Sends the end or the refill of an account to a site that can decide it (E2, F1), and reports what was swept (E5).

use std::time::Duration;

use tokio::time::Instant;

use super::delivery::Delivery;
use super::transfers::AccountRequest;
#[cfg(feature = "cli")]
use crate::client::ReadLevel;
use crate::client::sites::deciding::{SiteRequest, SiteRequestKind};
use crate::client::{Client, ClientError, Outcome, Receipt};
#[cfg(feature = "cli")]
use crate::ledger::Refill;
use crate::ledger::{Action, DueMark, Schedule, Wait};
use crate::types::{AccountId, Amount, NodeId, TransferId};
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
        let send =
            |account, left| self.send_account_request(AccountRequest { account, ..request }, delivery.wait, left);
        let Some(&Schedule::End(end)) = request.schedule.filter(|_| !request.opens) else {
            return send(account, delivery.left()).await;
        };

        let receipt = match part.or(self.part_at_bound_site(account, Instant::now() + READ_WITHIN).await) {
            Some(part) => send(part, delivery.left()).await?,
            None => {
                let kind = SiteRequestKind::End;
                let sent_id = self.sent_id(request.id);
                let action = change_of_schedule(account);
                let request = SiteRequest { kind, sent_id, named: account, action, may_pay_less: false };
                self.decide_at_one_site(request, delivery.left(), send).await?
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

    /// Returns the present refill of an account.
    #[cfg(feature = "cli")]
    pub(crate) async fn refill_of(&self, account: AccountId, within: Duration) -> Result<Option<Refill>, ClientError> {
        Ok(self.whole_balance(account, ReadLevel::Local, within).await?.told.refill)
    }

    /// Returns the sweeps among the last payments of an account, as a site knows them.
    async fn sweeps_at(&self, site: NodeId, account: AccountId) -> Vec<Sweep> {
        let query = PaymentsQuery { payer: Some(account), unsettled: true, ..PaymentsQuery::default() };
        let answer = self.try_once(site, Instant::now() + READ_WITHIN, CallBody::Payments(query.into())).await;
        let Ok(ReplyBody::Payments(page)) = answer else { return Vec::new() };
        page.payments.iter().filter_map(Sweep::left_of).collect()
    }
}
