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
//!
//! A *survey* has the answers of the sites: whether they can decide, and what they remember of the id. *Patience* is
//! the time limit for one such question.

mod conclude;
mod route;
mod suspects;

use std::time::Duration;

use tokio::time::Instant;

use super::survey::{Ability, Survey};
use crate::client::paying::cancelling::is_same_request;
use crate::client::{Client, ClientError, Outcome, Receipt, moment_after};
use crate::ledger::payment_parts::{LeastPaid, pays};
use crate::ledger::{Action, Found, PaymentPart, Verdict};
use crate::types::{AccountId, TransferId};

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
    /// True if the entry of this payer may have less than the amount of `action`.
    pub(in crate::client) may_pay_less: bool,
}

/// The 12 bits after the time in each id that a client generates. No UUID of version 7 has them. The time takes the
/// first 48 of the 128 bits, so 68 bits follow the mark.
const MARK: u128 = 0xb47 << 68;
const MARK_BITS: u128 = 0xfff << 68;

/// Marks the random bits of a new id as those of a client.
pub(in crate::client) fn with_mark(random: u128) -> u128 {
    (random & !MARK_BITS) | MARK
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
        self.named.whole()
    }

    /// Returns true if a site that has the approval of another one in its chain would approve the request again. A
    /// reference or the end of a hold prevents that.
    fn can_be_made_twice(&self) -> bool {
        matches!(self.kind, SiteRequestKind::Hold | SiteRequestKind::Freeze | SiteRequestKind::End)
    }

    /// Returns true if this request leaves the site of `part`, although that has its id. A site that cannot write may
    /// have a freeze only in its memory, while the other sites go on paying. The log of a limited site may wait.
    fn avoids(&self, part: AccountId, survey: &Survey) -> bool {
        let yields_to_voter = || survey.may_be_limited(part.home()) && survey.able_voter().is_some();
        self.kind == SiteRequestKind::Freeze && (!survey.can_decide(part.home(), Ability::Log) || yields_to_voter())
    }

    /// Returns the outcome of this request if its id has this settled approval.
    fn outcome_of(&self, found: &Found) -> Option<Result<Receipt, ClientError>> {
        let Verdict::Approved(approval) = found.verdict else { return None };
        let receipt = Receipt::from(Outcome::Approved(approval)).for_request(found.id).by(found.from);
        let refunded = found.refunded.filter(|sum| sum.units() > 0);
        let receipt = Receipt { refunded, lacks_refunds: found.refunded.is_none(), ..receipt };
        // Each payer of a list has a request of its own, while `action` names the first one.
        let (_, to, amount) = self.action.parts();
        let entry = PaymentPart::new(found.from, found.to, found.amount);
        if self.may_pay_less && pays(&[entry], [(self.named, to)], amount, LeastPaid::Nothing) {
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
        let until = moment_after(Instant::now(), deadline);
        let patience = self.patience(deadline);
        let survey = self.survey_for(&[request], patience).await;
        match self.route(request, &survey, patience).await {
            Route::To(part) => {
                let result = send(part, until.saturating_duration_since(Instant::now())).await;
                self.conclude(request, &survey, part, result, patience).await
            }
            Route::Ended(result) => *result,
        }
    }
}
