//! The body of a request for a payment, and the checks before it is sent.
//!
//! The body becomes a *leg*, which is the client's form of one payment or hold. The *key* of a request is its header
//! `Idempotency-Key` (`key.rs`).

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, de};
use utoipa::ToSchema;

use crate::client::{Client, ClientError, Details, LegKind, OneLeg, OrderError};
use crate::http::attempts::key::Key;
use crate::http::requests::answer::Problem;
use crate::ledger::{Manner, NOTE_BYTES_MAX, Price, REFERENCE_BYTES_MAX};
use crate::output::json::{self, Code, OutcomeCode, OutcomeJson, ReasonJson};
use crate::types::{Amount, NodeId, ShortList, TransferId};

/// Reads a flag that may be left out, and that cannot be `null`.
pub(super) fn given_flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    bool::deserialize(deserializer).map(Some)
}

const NULL_AMOUNT: &str = "the amount is null, which is also how JavaScript writes NaN. Send a whole number, or leave \
                           the field out for the full amount";

/// Reads an amount whose omission means the full amount, and that therefore cannot be `null`.
pub(super) fn given_amount<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<json::Units>, D::Error> {
    Option::deserialize(deserializer)?.map(Some).ok_or_else(|| de::Error::custom(NULL_AMOUNT))
}

/// The field `amount` of a payment. Whether it may be `null` depends on the other fields.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::http) enum AmountField {
    #[default]
    Omitted,
    Null,
    Given(json::Units),
}

impl From<Option<json::Units>> for AmountField {
    fn from(units: Option<json::Units>) -> Self {
        units.map_or(Self::Omitted, Self::Given)
    }
}

impl<'de> Deserialize<'de> for AmountField {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let amount = Option::<json::UnitsOrZero>::deserialize(deserializer)?;
        Ok(amount.map_or(Self::Null, |amount| Self::Given(amount.0)))
    }
}

/// A payment to make. One with `of` or `from_hold` may leave out `from`, `to` and `amount`.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
pub(in crate::http) struct NewPayment {
    /// The payer. Up to 8 accounts can pay in order, each as much as it has, until the amount is reached. They must
    /// share a unit, and either a home site or the site `at`. The response lists their `parts`.
    #[schema(required, nullable = false)]
    pub(in crate::http) from: Option<ShortList>,
    /// The site that approves the payment, from its site balance [default: the account's home site]. A payment with a
    /// reference is approved by the home site, unless that is unavailable. Retry such a payment at the site that
    /// answered.
    #[serde(default)]
    pub(in crate::http) at: Option<NodeId>,
    /// The payee. A refund of a payment with several payers has their list, and goes to the last one first.
    #[schema(required, nullable = false)]
    pub(in crate::http) to: Option<ShortList>,
    /// The site where the payee receives a top-up or a refund [default: the payee's home site]. If this is the paying
    /// site, the payee can spend the money there immediately, even while the site is offline.
    #[serde(default)]
    pub(in crate::http) to_at: Option<NodeId>,
    /// The amount, as a whole number of the minor unit. Required, unless `fill_to` or `all` replaces it. It can be 0
    /// only with `from_hold`, and then releases the hold. With `of`, an omitted amount refunds all that is left of the
    /// payment. With `from_hold` and no accounts, it charges the whole hold. Both reject `null`.
    #[serde(default)]
    #[schema(value_type = Option<json::UnitsOrZero>, nullable = false)]
    pub(in crate::http) amount: AmountField,
    /// Top the payee up to this total across all sites. The payment may be 0, which still uses up the reference.
    /// Requires permission to read the payee.
    #[serde(default)]
    pub(in crate::http) fill_to: Option<json::Units>,
    /// Pay all that the payer can spend at all sites. That may be 0. Empties a frozen account if the caller may freeze
    /// it; refunds of its payments can then go to the payee.
    #[serde(default)]
    pub(in crate::http) all: bool,
    /// Name of the unit in which the amount is meant. The request fails if the payer counts in another one.
    #[serde(default)]
    pub(in crate::http) unit: Option<String>,
    /// Id of the payment. Retries must repeat it [default: a new id].
    #[serde(default)]
    pub(in crate::http) id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes, such as an invoice number. A site pays each reference of an account
    /// only once.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub(in crate::http) reference: Option<String>,
    /// Any other text, up to 140 bytes.
    #[serde(default)]
    #[schema(max_length = 140)]
    pub(in crate::http) note: Option<String>,
    /// Id of the payment that this one refunds, in full or in part.
    #[serde(default)]
    pub(in crate::http) refund_of: Option<TransferId>,
    /// Reference or id of the payment that this one refunds, in place of the accounts: see `/v1/refunds`. `from` is
    /// then the payer of that payment, or any payer if it is omitted or `null`.
    #[serde(default)]
    pub(in crate::http) of: Option<String>,
    /// Id of the hold that the money comes from. The hold ends for all its payers, of which those in `from` pay first.
    #[serde(default)]
    pub(in crate::http) from_hold: Option<TransferId>,
    /// Pay as much of `amount` as the payer has. The response has the paid `amount`, and the `rest`. A refund skips
    /// closed accounts.
    #[serde(default)]
    pub(in crate::http) up_to: bool,
    /// Approve locally at the site `at`, even with a reference or a key, and do not wait for unreachable sites. If the
    /// funds at that site are then insufficient, the reason is `cut_off`. Send retries to the same site. A refund comes
    /// from the money that was paid at that site.
    #[serde(default, deserialize_with = "given_flag")]
    #[schema(nullable = false)]
    pub(in crate::http) alone: Option<bool>,
    /// Open the payee first, under the same reference. If it exists, the reason is `account_exists`, unless this is a
    /// retry, or the account is an unused card whose sale was refused or voided.
    #[serde(default)]
    pub(in crate::http) open: bool,
    /// Your own keys and values, by which payments are filtered and totalled. A retry does not change them.
    #[serde(default)]
    pub(in crate::http) metadata: Option<json::NewMetadata>,
    /// True for a step of a hold, which only the route for charges accepts.
    #[serde(skip)]
    pub(in crate::http) keep: bool,
}

/// A payment is large, and would be copied by each step of the parser.
impl<'de> Deserialize<'de> for Box<NewPayment> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The derived function, which `remote` makes an inherent one.
        let payment = NewPayment::deserialize(deserializer).map(Box::new)?;
        let is_short = payment.is_short();
        if payment.of.is_some() && (!is_short || payment.refund_of.or(payment.from_hold).is_some()) {
            return Err(de::Error::custom("`of` replaces `to` and `refund_of`, and excludes `from_hold`"));
        }
        if payment.from_hold.is_none() && payment.units().is_some_and(|units| units.amount == Amount::ZERO) {
            return Err(de::Error::custom(json::AT_LEAST_ONE));
        }

        let has_amount = matches!(payment.amount, AmountField::Given(_));
        let is_null = matches!(payment.amount, AmountField::Null);
        match (has_amount, payment.fill_to, payment.all) {
            _ if payment.from.is_none() && !is_short => Err(de::Error::missing_field("from")),
            _ if payment.to.is_none() && !is_short => Err(de::Error::missing_field("to")),
            (false, None, false) if !is_short => Err(de::Error::missing_field("amount")),
            (false, None, false) if is_null => Err(de::Error::custom(NULL_AMOUNT)),
            (_, None, false) | (false, Some(_), false) | (false, None, true) => Ok(payment),
            _ => Err(de::Error::custom("send only one of `amount`, `fill_to` and `all`")),
        }
    }
}

/// A leg, or the outcome of one that cannot be sent.
pub(in crate::http) type Sendable<T> = Result<T, Box<OutcomeJson>>;

impl NewPayment {
    /// Returns true if the accounts are those of a payment or a hold.
    pub(in crate::http) fn is_short(&self) -> bool {
        self.to.is_none() && (self.of.is_some() || self.from.is_none() && self.from_hold.is_some())
    }

    pub(in crate::http) fn is_refund(&self) -> bool {
        self.of.is_some() || self.refund_of.is_some()
    }

    /// Returns true unless the payment is a refund or ends a hold.
    pub(in crate::http) fn is_sale(&self) -> bool {
        !self.is_refund() && self.from_hold.is_none()
    }

    /// Returns true for a refund, and for the release of a hold.
    pub(in crate::http) fn is_undo(&self) -> bool {
        self.is_refund() || self.from_hold.is_some() && self.units().is_none_or(|units| units.amount == Amount::ZERO)
    }

    /// Returns the reference in the body, unless it is blank.
    pub(in crate::http) fn own_reference(&self) -> Option<&str> {
        self.reference.as_deref().filter(|text| !text.trim().is_empty())
    }

    /// Returns the amount or the total, unless everything is paid.
    pub(in crate::http) fn units(&self) -> Option<&json::Units> {
        match &self.amount {
            AmountField::Given(units) => Some(units),
            AmountField::Omitted | AmountField::Null => self.fill_to.as_ref(),
        }
    }

    /// Returns true if a text has more characters than it may have bytes.
    pub(super) fn is_too_long(&self) -> bool {
        let texts = [(&self.reference, REFERENCE_BYTES_MAX), (&self.note, NOTE_BYTES_MAX)];
        texts.into_iter().any(|(text, most)| text.as_ref().is_some_and(|text| text.chars().count() > most))
    }

    /// Joins the body and the header Idempotency-Key, and leaves the body without its texts and accounts.
    pub(in crate::http) fn take_leg(&mut self, key: Option<&Key>, client: &Client) -> Sendable<OneLeg> {
        if matches!((key, self.id), (Some(Key::Id(key)), Some(id)) if id != *key) {
            // The payment may already have been made under either of the two ids.
            let why = "`id` and the Idempotency-Key header identify two different payments, so nothing was sent. Send \
                       only one of them, and keep it for retries.";
            return Err(unsent(
                &self.take_leg(None, client)?,
                client,
                (OutcomeCode::NotSent, Code::KEY),
                why.to_owned(),
            ));
        }

        // The reference of the body comes first.
        let reference = self.reference.take().filter(|text| !text.trim().is_empty()).map(Cow::from);
        let (id, reference) = match key {
            Some(Key::Id(key)) => (Some(*key), reference.or_else(|| self.of.is_some().then(|| key.to_string().into()))),
            Some(Key::Reference(key)) => (self.id, reference.or_else(|| Some(Cow::from(key.as_str())))),
            None => (self.id, reference),
        };
        let texts = Details::new(&reference.unwrap_or_default(), &self.note.take().unwrap_or_default(), None);
        let (reference, note, fault) = match texts {
            Ok(texts) => (texts.reference, texts.note, None),
            Err(error) => (None, None, Some(Box::new(error.into()))),
        };

        let price = match self.fill_to {
            Some(_) => Price::FillTo,
            None if self.all => Price::All,
            None => Price::Fixed,
        };
        let Self { at: site, to_at: payee_site, refund_of, from_hold, open: opens_payee, .. } = *self;
        let manner = Manner { is_up_to: self.up_to, is_alone: self.alone == Some(true) };
        let declines_alone = self.alone == Some(false);

        let metadata = self.metadata.take().map_or_default(|new| new.0);
        let details = Details { reference, note, refund_of, from_hold, metadata, ..Details::default() };
        let kind = if self.keep { LegKind::Step } else { LegKind::Transfer };
        let parties = self.take_parties();
        Ok(OneLeg { kind, id, site, payee_site, price, manner, details, fault, opens_payee, declines_alone, ..parties })
    }

    /// Returns a leg with the amount, and with the accounts or their source.
    #[inline]
    fn take_parties(&mut self) -> OneLeg {
        let amount = self.units().map(|units| units.amount);
        match (self.from.take(), self.to.take()) {
            (Some(from), Some(to)) => OneLeg::new(from.0, to.0, amount.unwrap_or(Amount::new(u64::MAX))),
            (payers, _) => {
                let mut leg = OneLeg::short(self.of.take(), amount);
                if let Some(payers) = payers {
                    leg.set_refunded_payers(payers.0);
                }
                leg
            }
        }
    }
}

/// Returns the outcome of a leg whose key was used for other legs. `key` is `None` if the request has only one.
pub(super) fn key_conflict(leg: &OneLeg, key: Option<&str>, client: &Client) -> Box<OutcomeJson> {
    let key = key.map_or_else(|| "KEY".to_owned(), query_value);
    let why = format!(
        "This idempotency key was already used for different payments. Nothing was paid now, but the earlier request may \
         have paid this one. GET /v1/transfers?reference={key} lists its payments. Send only the others under a new key."
    );
    unsent(leg, client, (OutcomeCode::Refused, Code::CONFLICT), why)
}

/// Returns a text in the form that it has in the query of a URL.
fn query_value(text: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// Turns the error of a leg's check into its outcome.
///
/// # Errors
/// The bank could not be asked, or the request is invalid.
pub(super) fn unsendable(leg: &OneLeg, error: OrderError, client: &Client) -> Result<Box<OutcomeJson>, Problem> {
    if is_failed_search(&error) {
        return Err(error.into());
    }
    unsendable_row(leg, error, client)
}

/// Returns true if a leg could not be prepared, because a site has not answered a question about it.
pub(super) fn is_failed_search(error: &OrderError) -> bool {
    match error {
        OrderError::Client(error) => !matches!(error, ClientError::Conflict(_)),
        error => matches!(error, OrderError::NotAllHeard(_)),
    }
}

/// Like [`unsendable`], but a failed search has an outcome too.
///
/// # Errors
/// The request is malformed.
pub(super) fn unsendable_row(leg: &OneLeg, error: OrderError, client: &Client) -> Result<Box<OutcomeJson>, Problem> {
    let kind = match &error {
        OrderError::Client(ClientError::Conflict(_)) => return Ok(key_conflict(leg, None, client)),
        OrderError::NothingToGiveUp | OrderError::Name(_) | OrderError::NoReference | OrderError::InvalidStep(_) => {
            return Err(error.into());
        }
        OrderError::UnknownPayment(_)
        | OrderError::NotRefundable { .. }
        | OrderError::RefundedElsewhere(..)
        | OrderError::SoldElsewhere(..)
        | OrderError::UnknownHold
        | OrderError::Site(_)
        | OrderError::Details(_) => OutcomeCode::Refused,
        OrderError::Excluded(_) if leg.manner.is_up_to => OutcomeCode::Refused,
        OrderError::MayBeLost => OutcomeCode::Unknown,
        _ => OutcomeCode::NotSent,
    };

    let mut outcome = unsent(leg, client, (kind, Code::from(&error)), error.to_string());
    match (error, &mut outcome.reason) {
        (OrderError::SeveralPayments(ids) | OrderError::WholeBatch(ids), Some(reason)) => reason.ids = Some(ids),
        (OrderError::SoldElsewhere(site, _), Some(reason)) => reason.not_heard = Some([site].into()),
        (
            OrderError::UnknownPayment(sites)
            | OrderError::NotAllHeard(sites)
            | OrderError::NotRefundable { not_heard: sites, .. },
            Some(reason),
        ) => reason.not_heard = Some(sites),
        _ => {}
    }
    Ok(outcome)
}

/// Returns the outcome of a leg that is not sent.
pub(super) fn unsent(
    leg: &OneLeg,
    client: &Client,
    (outcome, code): (OutcomeCode, Code<'_>),
    why: String,
) -> Box<OutcomeJson> {
    let from = leg.from.first();
    let to = leg.to.first();
    let id = leg.id.unwrap_or_else(|| client.new_id_for(from));
    let outcome = OutcomeJson::without_entry(id, outcome, ReasonJson::new(code, Some(why)));
    let outcome = if from.lacks_home() || to.lacks_home() {
        outcome
    } else {
        outcome.moving(from, to, leg.amount, &client.known_units())
    };
    Box::new(if leg.price.is_fixed() { outcome } else { OutcomeJson { amount: None, amount_text: None, ..outcome } })
}
