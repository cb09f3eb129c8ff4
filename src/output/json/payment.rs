//! The outcome of a payment, a hold, or the opening of an account.

mod request;

use serde::Serialize;

use super::fields::{DetailsJson, TermsJson};
use super::parties::PartiesJson;
use super::split::SplitJson;
use super::{Code, Digits, NextStep, ReachJson, ReasonJson, SweepJson};
use crate::client::{Outcome, Receipt, Refusal};
use crate::ledger::{Action, Approval, Found, Verdict, Wait};
use crate::types::{AccountId, Amount, Height, NodeId, Seq, TransferId, Unit, UnitTable, nodes_text};

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Kind))]
#[serde(rename_all = "snake_case")]
pub(crate) enum OutcomeCode {
    /// The payment is made, and final.
    Approved,
    /// The payment is not made, and never will be under this id. After `unknown_payment`, `not_held` for an unknown hold
    /// and `account_exists`, no site has seen the id, so only the node that has answered stops a delayed copy.
    Refused,
    /// No node could tell the outcome, so the payment may be made. The same request with the same id pays at most once.
    Unknown,
    /// No node received the request.
    NotSent,
}

/// The state of the money that a hold has reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum HeldMoney {
    /// The money is still reserved.
    Open,
    /// The payee was paid out of the hold. The rest of the money is free.
    Charged,
    /// The money is free, because the hold was released or has expired.
    Ended,
}

/// The outcome of a payment, or of the opening of an account.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Outcome))]
pub(crate) struct OutcomeJson {
    /// The id of the payment. If it was paid before under the same reference, this is the id of the earlier payment.
    pub(crate) id: TransferId,
    /// The outcome.
    pub(crate) outcome: OutcomeCode,
    /// The action that this answer requires of the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(required, value_type = NextStep))]
    pub(crate) next_step: Option<NextStep>,
    /// The node that approved the request.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) origin: Option<NodeId>,
    /// Number of the entry at that node.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) seq: Option<Seq>,
    /// Height of the block that settled the entry; `null` if it is not settled yet.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) height: Option<Height>,
    /// The reason why the request is not approved, or not settled in time.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) reason: Option<Box<ReasonJson>>,
    /// The earlier request with the same reference or key. Nothing was paid, held or changed now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) paid_before: Option<TransferId>,
    /// Present if the site knew the id from an earlier request, and has repeated its answer. That request may be an attempt
    /// whose answer you never got, so this field does not show whether you have delivered.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) id_known: bool,
    /// The account that pays. With `parts`, a look-up has the first of those that paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) from: Option<AccountId>,
    /// The account that is paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<AccountId>,
    #[serde(flatten)]
    pub(crate) parties: PartiesJson,
    /// The account that is opened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) open: Option<AccountId>,
    /// The amount of the payment, of all its payers. If the site has chosen it, the sum that is paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) amount: Option<Amount>,
    /// `amount` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) amount_text: Option<Digits>,
    /// Only for an approved payment up to a price: the part of the price that is not paid, or 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rest: Option<Amount>,
    /// `rest` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rest_text: Option<Digits>,
    /// The amount of each of several payers, their balance, and the money at sites that could not be reached.
    #[serde(flatten)]
    pub(crate) split: SplitJson,
    /// True if the home has chosen `amount`.
    #[serde(skip)]
    pub(crate) is_chosen: bool,
    /// False if `paid_before` is a hold, a release, an opening or a change of state.
    #[serde(skip)]
    pub(crate) is_payment: bool,
    /// Time of approval, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time_ms: Option<u64>,
    #[serde(flatten)]
    pub(crate) details: DetailsJson,
    /// Sum of all refunds of the payment. Absent if there are none. In the answer to a retry, the order was paid
    /// earlier, and refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refunded: Option<Amount>,
    /// `refunded` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refunded_text: Option<Digits>,
    /// Fields of holds, of groups of payments, and of changes of an account's state.
    #[serde(flatten)]
    pub(crate) terms: TermsJson,
    /// The sites that a change of an account's state has not reached.
    #[serde(flatten)]
    pub(crate) reach: ReachJson,
    /// The state of the money, if the request was a hold, and is repeated or looked up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hold_state: Option<HeldMoney>,
    /// Present if `hold_state` is `ended` only because a charge could not be searched. Nothing is held, but look the hold up
    /// before you charge the customer again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_charged: bool,
    /// The payment that was made out of the hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) charged_by: Option<TransferId>,
    /// The amount of that payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) charged: Option<Amount>,
    /// `charged` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) charged_text: Option<Digits>,
    /// After a change of an account's expiry date: the sweeps of its funds that are not refunded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) swept: Vec<SweepJson>,
    #[serde(flatten)]
    pub(crate) schedule_notes: super::ScheduleNotesJson,
    /// The unit of the payer, for texts.
    #[serde(skip)]
    pub(crate) payer_unit: Unit,
    /// Payments of other accounts with the same id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(no_recursion))]
    pub(crate) others: Vec<OutcomeJson>,
}

impl OutcomeJson {
    /// Returns an outcome for which no entry exists.
    pub(crate) fn without_entry(id: TransferId, outcome: OutcomeCode, reason: ReasonJson) -> Self {
        Self { outcome, reason: Some(reason.into()), ..Self::approved(id) }
    }

    #[inline(always)]
    fn approved(id: TransferId) -> Self {
        Self {
            id,
            outcome: OutcomeCode::Approved,
            next_step: None,
            origin: None,
            seq: None,
            height: None,
            reason: None,
            paid_before: None,
            id_known: false,

            from: None,
            to: None,
            parties: PartiesJson::default(),
            open: None,
            amount: None,
            amount_text: None,
            rest: None,
            rest_text: None,
            split: SplitJson::default(),
            is_chosen: false,
            is_payment: true,

            time_ms: None,
            details: DetailsJson::default(),
            refunded: None,
            refunded_text: None,
            terms: TermsJson::default(),
            reach: ReachJson::default(),

            hold_state: None,
            may_be_charged: false,
            charged_by: None,
            charged: None,
            charged_text: None,

            swept: Vec::new(),
            schedule_notes: Default::default(),
            payer_unit: Unit::NONE,
            others: Vec::new(),
        }
    }

    /// Returns the outcome of the request `id`. An approval has the id of the payment that was made. Amounts are in
    /// the unit of `account`.
    pub(crate) fn of(id: TransferId, receipt: &Receipt, account: AccountId, units: &UnitTable) -> Self {
        *Self::boxed(id, receipt, account, units)
    }

    /// Like [`OutcomeJson::of`]. An outcome has more than a kilobyte, so it is filled in where it stays.
    pub(crate) fn boxed(id: TransferId, receipt: &Receipt, account: AccountId, units: &UnitTable) -> Box<Self> {
        let mut outcome = Box::write(Box::new_uninit(), Self::approved(id));
        let unit = units.of(account);
        match &receipt.outcome {
            Outcome::Approved(approval) => outcome.set_approval(approval, receipt),
            Outcome::Refused(grounds) => {
                outcome.set_reason(OutcomeCode::Refused, ReasonJson::of_refusal(grounds, receipt, unit));
            }
            Outcome::Unknown(_) if !receipt.not_heard.is_empty() => {
                let sites = nodes_text(&receipt.not_heard);
                let message =
                    format!("There is no answer from {sites}, which may have made the payment or may still make it.");
                outcome.set_reason(OutcomeCode::Unknown, ReasonJson::not_all_heard(message, &receipt.not_heard));
            }
            Outcome::Unknown(unknown) => {
                let reason = ReasonJson::new(&unknown.why, Some(unknown.why.to_string()));
                outcome.id = unknown.id;
                outcome.set_reason(OutcomeCode::Unknown, reason.accepting_ids_from(receipt.ids_from_ms));
            }
        }
        outcome.id_known = receipt.id_known;
        outcome.payer_unit = unit;
        outcome.split = SplitJson::of(receipt);
        outcome.set_hold_state(receipt.hold_state);
        outcome.may_be_charged = receipt.may_be_charged;
        outcome.terms.set_unit_of(account, units);
        outcome
    }

    fn set_approval(&mut self, Approval { origin, seq, height }: &Approval, receipt: &Receipt) {
        self.id = receipt.id.unwrap_or(self.id);
        self.origin = Some(*origin);
        self.seq = Some(*seq);
        self.height = *height;
        self.paid_before = receipt.paid_before;
        self.reach = ReachJson::of(receipt);
        self.terms.set_repeated(receipt);
        self.swept = receipt.swept.iter().map(SweepJson::from).collect();
        self.is_payment = receipt.is_payment;
        self.is_chosen = receipt.paid.is_some();
        self.amount = receipt.amount.or(receipt.paid);
        self.amount_text = self.amount.map(Digits);
        self.rest = receipt.rest;
        self.rest_text = receipt.rest.map(Digits);
        self.refunded = receipt.refunded.filter(|refunded| *refunded > Amount::ZERO);
        self.refunded_text = self.refunded.map(Digits);
    }

    fn set_reason(&mut self, outcome: OutcomeCode, reason: ReasonJson) {
        self.outcome = outcome;
        self.reason = Some(reason.into());
    }

    /// Returns true if the outcome has a reason with this code.
    pub(crate) fn has_code<'a>(&self, code: impl Into<Code<'a>>) -> bool {
        self.reason.as_ref().is_some_and(|reason| &*reason.code == code.into().name())
    }

    /// Adds a reason to an approval if the client waited for a block, and none has the payment yet.
    pub(crate) fn note_wait(&mut self, wait: Wait) {
        if self.outcome == OutcomeCode::Approved && self.height.is_none() && wait == Wait::Settled {
            let why = "The request is approved, but not settled yet. The approval is final.".to_owned();
            self.reason = Some(ReasonJson::new(Code::NOT_SETTLED, Some(why)).into());
        }
    }

    pub(super) fn refunded(self, refunded: Option<Amount>) -> Self {
        let refunded = refunded.filter(|refunded| *refunded > Amount::ZERO);
        Self { refunded, refunded_text: refunded.map(Digits), ..self }
    }

    /// Returns the outcome that a node found in its log or its chain.
    pub(crate) fn found(found: &Found, units: &UnitTable) -> Self {
        let outcome = match &found.verdict {
            Verdict::Approved(approval) => Outcome::Approved(*approval),
            Verdict::Refused(grounds) => Outcome::Refused(grounds.clone()),
            Verdict::Pending => {
                let pending = ReasonJson::new(Code::PENDING, Some(PENDING.to_owned()));
                return Self::without_entry(found.id, OutcomeCode::Unknown, pending).described_by(found, units);
            }
        };
        let mut outcome = Self::of(found.id, &outcome.into(), found.from, units);
        if matches!(found.action(), Action::Hold { .. }) && found.refusal() == Some(Refusal::TooLate) {
            outcome.reason = outcome.reason.map(|reason| reason.of_recorded_hold().into());
        }
        outcome.described_by(found, units)
    }
}

/// Message for a payment that is not decided yet.
const PENDING: &str = "The payment is pending, because its site is waiting for funds or for other sites.";
