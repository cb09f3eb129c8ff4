//! Reasons for refusals and for unknown outcomes.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{Code, Digits, NextStep};
use crate::client::{Receipt, Refusal};
use crate::ledger::{Grounds, Obstacle};
use crate::output::render::{explain_refusal, new_ids_advice};
use crate::types::text::followed_by;
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, Unit};

/// The reason why a request is refused, or why its outcome is unknown.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Reason))]
pub(crate) struct ReasonJson {
    /// Code for programs, such as `insufficient_funds`.
    #[cfg_attr(feature = "http", schema(schema_with = super::schema::reason_code))]
    pub(crate) code: Box<str>,
    /// The step of this reason, unless the request changes it.
    #[serde(skip)]
    pub(super) usual_step: NextStep,
    /// Explanation for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// Height of the chain on which the decision is based.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) height: Option<Height>,
    /// The balance that the account could spend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spendable: Option<Amount>,
    /// `spendable` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spendable_text: Option<Digits>,
    /// With `cut_off`: what the account has at all sites, as far as the site that refused knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) total: Option<Amount>,
    /// `total` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) total_text: Option<Digits>,
    /// With `cut_off`: true if `total` would have been enough. Otherwise the funds are insufficient, unless the account
    /// was topped up at an unreachable site. `insufficient_funds` has it too, if the payer is known to have funds at
    /// unreachable sites.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) enough: Option<bool>,
    /// With `cut_off`: the largest amount for which this site would approve the same order now, including advances.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payable: Option<Amount>,
    /// `payable` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payable_text: Option<Digits>,
    /// With `refund_too_large`: what the named payers can still get back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) left: Option<Amount>,
    /// `left` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) left_text: Option<Digits>,
    /// With `several`: the ids of the payments that fit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ids: Option<Vec<TransferId>>,
    /// The account that does not exist, or that exists already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<AccountId>,
    /// The node that decides about the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) home: Option<NodeId>,
    /// Nodes that did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) not_heard: Option<BTreeSet<NodeId>>,
    /// The earliest time that a new id needs, in milliseconds since 1970, if that is in the future. Wait until then, or
    /// give the next id this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ids_from_ms: Option<u64>,
    /// Present if the site has not accepted the id, because the time in it is too far ahead of the site's clock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) id_ahead: bool,
    /// With `cut_off`, why no advance was made: `advance_right`, `advance_limit`, `float_empty`, `float_unusable`,
    /// `no_float`, `not_a_sale`, `packs` or `packs_expired`. With `cut_off` or `insufficient_funds`, why no overdraft
    /// was granted: `not_a_purchase`, `empty_account` or `history_unknown`. With `unknown_account`: `may_be_new`,
    /// `new_prefix` or `payee_site`. With `unknown_payment`: `may_be_elsewhere`. With `account_exists`: `may_be_in_use`.
    /// With `account_expired`: `replaced`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(value_type = Option<String>))]
    pub(crate) obstacle: Option<Obstacle>,
    /// Limited sites that are connected, but whose entries cannot be settled until their limits allow it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<BTreeSet<NodeId>>,
}

impl ReasonJson {
    /// Returns a reason with a code and a message only.
    pub(crate) fn new<'a>(code: impl Into<Code<'a>>, message: Option<String>) -> Self {
        let code = code.into();
        Self {
            code: code.name().into(),
            usual_step: code.step(),
            message,
            height: None,
            spendable: None,
            spendable_text: None,
            total: None,
            total_text: None,
            enough: None,
            payable: None,
            payable_text: None,
            left: None,
            left_text: None,
            ids: None,
            account: None,
            home: None,
            not_heard: None,
            ids_from_ms: None,
            id_ahead: false,
            obstacle: None,
            waiting: None,
        }
    }

    /// Adds the time from which the home accepts new ids again.
    pub(super) fn accepting_ids_from(self, ids_from_ms: Option<u64>) -> Self {
        let Some(from_ms) = ids_from_ms else { return self };
        let message = self.message.map(|message| followed_by(message, &new_ids_advice(from_ms)));
        Self { message, ids_from_ms, ..self }
    }

    /// Explains the timeout of a hold whose end is unknown. A site does not record why the hold came too late.
    pub(super) fn of_recorded_hold(self) -> Self {
        let message =
            "Nothing is held. The request timed out or was given up, or the hold's expiry date had already passed.";
        Self { message: Some(message.to_owned()), ..self }
    }

    /// Returns the reason for an unknown outcome if nodes did not respond that may have approved the payment.
    pub(super) fn not_all_heard(message: String, not_heard: &BTreeSet<NodeId>) -> Self {
        Self { not_heard: Some(not_heard.clone()), ..Self::new(Code::NOT_ALL_HEARD, Some(message)) }
    }

    /// Returns the reason for a refusal, with the circumstances that its receipt reports. `unit` is that of the payer.
    pub(crate) fn of_refusal(grounds: &Grounds, receipt: &Receipt, unit: Unit) -> Self {
        let general = Self::with_fields_of(grounds, receipt);
        let sites_of_obstacle = receipt.obstacle.map(|_| receipt.not_heard.clone()).filter(|sites| !sites.is_empty());
        Self {
            message: Some(explain_refusal(grounds, receipt, unit)),
            enough: receipt.would_suffice,
            payable: receipt.payable,
            payable_text: receipt.payable.map(Digits),
            not_heard: sites_of_obstacle.or(general.not_heard),
            ids_from_ms: receipt.ids_from_ms,
            obstacle: receipt.obstacle,
            waiting: Some(receipt.waiting.clone()).filter(|sites| !sites.is_empty()),
            ..general
        }
    }

    /// Returns the code and the fields of a refusal.
    fn with_fields_of(grounds: &Grounds, receipt: &Receipt) -> Self {
        let refusal = grounds.refusal();
        let bare = Self::new(Code::of_refusal(refusal, receipt), None);
        let with_funds = |not_heard| Self {
            height: grounds.height(),
            spendable: grounds.spendable(),
            spendable_text: grounds.spendable().map(Digits),
            not_heard: Some(not_heard),
            ..bare.clone()
        };

        match *refusal {
            Refusal::InsufficientFunds { ref not_heard, .. } => with_funds(not_heard.clone()),
            Refusal::CutOff { total, ref not_heard, .. } => {
                Self { total: Some(total), total_text: Some(Digits(total)), ..with_funds(not_heard.clone()) }
            }
            Refusal::RefundElsewhere { site } => with_funds([site].into()),
            Refusal::RefundTooLarge { left } => {
                Self { left, left_text: left.map(Digits), ..with_funds(BTreeSet::new()) }
            }
            Refusal::TooLate
            | Refusal::Cancelled
            | Refusal::Expired
            | Refusal::UnknownPayment
            | Refusal::Other { .. } => with_funds(BTreeSet::new()),
            Refusal::UnknownAccount { account }
            | Refusal::AccountExists { account }
            | Refusal::NameOfShare { account }
            | Refusal::NameTaken { account } => Self { height: grounds.height(), account: Some(account), ..bare },
            Refusal::NotHome { home } => Self { home: Some(home), ..bare },
            _ => Self { account: refusal.account(), ..bare },
        }
    }
}
