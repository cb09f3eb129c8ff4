//! The body of a request for a payment, and the checks before it is sent.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use utoipa::ToSchema;

use super::key::Key;
use crate::client::json::{self, OutcomeCode, OutcomeJson, ReasonJson};
use crate::client::{CheckedLeg, Client, ClientError, Details, OneLeg, OrderError};
use crate::ledger::{Manner, NOTE_BYTES_MAX, Price, REFERENCE_BYTES_MAX};
use crate::types::{AccountList, Amount, NodeId, TransferId};

/// A payment to make.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
pub(super) struct NewPayment {
    /// The account that pays. Up to 8 accounts of one unit, with one home or one site `at`, pay in their order: each
    /// what it has, until the price is paid. The answer has the `parts`.
    pub(super) from: AccountList,
    /// The site that pays, out of its part of the account [default: the account's home]. With a reference, the
    /// account's home pays, and another site only while that node cannot decide. Retry such a payment at the
    /// site that has answered.
    #[serde(default)]
    pub(super) at: Option<NodeId>,
    /// The payee. A refund of a payment with several payers has their list, and goes to the last one first.
    pub(super) to: AccountList,
    /// The site at which the payee gets the money, for a top-up or a refund [default: the payee's home]. Name the
    /// site that pays: the payee can spend the money there at once, even while it is cut off.
    #[serde(default)]
    pub(super) to_at: Option<NodeId>,
    /// The amount, as a whole number of the unit's smallest part. Required, unless `fill_to` or `all` replaces it.
    #[serde(default)]
    #[schema(nullable = false)]
    pub(super) amount: Option<json::Units>,
    /// Pay what the payee lacks of this total at all sites. That may be 0, which also uses the reference. Needs the right
    /// to read the payee.
    #[serde(default)]
    pub(super) fill_to: Option<json::Units>,
    /// Pay all that the payer can spend at all sites. That may be 0. Empties a frozen account if the caller may freeze
    /// it; refunds of its payments can then go to the payee.
    #[serde(default)]
    pub(super) all: bool,
    /// Name of the unit in which the amount is meant. The request fails if the payer counts in another one.
    #[serde(default)]
    pub(super) unit: Option<String>,
    /// Id of the payment. Retries must repeat it [default: a new id].
    #[serde(default)]
    pub(super) id: Option<TransferId>,
    /// Purpose of the payment, such as the number of an invoice, up to 64 bytes. An account pays each reference only
    /// once.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub(super) reference: Option<String>,
    /// Any other text, up to 140 bytes.
    #[serde(default)]
    #[schema(max_length = 140)]
    pub(super) note: Option<String>,
    /// Id of the payment that this one refunds, in full or in part.
    #[serde(default)]
    pub(super) refund_of: Option<TransferId>,
    /// Id of the hold that the money comes from. The hold ends with this payment, and the rest of its money is
    /// available at once. Name the payers as the hold did.
    #[serde(default)]
    pub(super) from_hold: Option<TransferId>,
    /// Pay as much as the payer has, up to `amount`. The answer has the paid `amount`, and the `rest`. A refund passes over
    /// closed accounts.
    #[serde(default)]
    pub(super) up_to: bool,
    /// The site `at` decides, whatever the reference or the key, and does not wait for a line that is down. If it has
    /// too little then, the reason is `cut_off`. Send retries to the same site. A refund comes out of the money
    /// that was paid at that site.
    #[serde(default)]
    pub(super) alone: bool,
}

impl<'de> Deserialize<'de> for NewPayment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The derived function, which `remote` makes an inherent one.
        let payment = Self::deserialize(deserializer)?;
        match (payment.amount, payment.fill_to, payment.all) {
            (None, None, false) => Err(de::Error::missing_field("amount")),
            (Some(_), None, false) | (None, Some(_), false) | (None, None, true) => Ok(payment),
            _ => Err(de::Error::custom("send only one of `amount`, `fill_to` and `all`")),
        }
    }
}

/// A leg, or the outcome of one that cannot be sent.
pub(super) type Sendable<T> = Result<T, Box<OutcomeJson>>;

impl NewPayment {
    /// Returns the amount or the total, unless everything is paid.
    pub(super) fn units(&self) -> Option<&json::Units> {
        self.amount.as_ref().or(self.fill_to.as_ref())
    }

    /// Returns true if a text has more characters than it may have bytes.
    pub(super) fn is_too_long(&self) -> bool {
        let texts = [(&self.reference, REFERENCE_BYTES_MAX), (&self.note, NOTE_BYTES_MAX)];
        texts.into_iter().any(|(text, most)| text.as_ref().is_some_and(|text| text.chars().count() > most))
    }

    /// Joins the body and the header Idempotency-Key. The reference of the body comes first.
    pub(super) fn into_leg(self, key: Option<&Key>, client: &Client) -> Sendable<OneLeg> {
        let amount = self.units().map_or(Amount::new(u64::MAX), |units| units.amount);
        let price = match self.fill_to {
            Some(_) => Price::FillTo,
            None if self.all => Price::All,
            None => Price::Fixed,
        };
        let Self { from, to, at: site, to_at: payee_site, id, refund_of, from_hold, .. } = self;
        let manner = Manner { pays_part: self.up_to, is_alone: self.alone };
        let details = Details { refund_of, from_hold, ..Details::default() };
        let mut leg = OneLeg { id, site, payee_site, price, manner, details, ..OneLeg::new(from, to, amount) };
        let mut reference = self.reference.filter(|text| !text.trim().is_empty());
        match key {
            Some(Key::Id(key)) if id.is_some_and(|id| id != *key) => {
                // The payment may already have been made under either of the two ids.
                let why = "`id` and the header Idempotency-Key name two payments, and nothing was sent; send one of them, and keep it \
                           through retries";
                return Err(unsent(&leg, client, (OutcomeCode::NotSent, "key"), why.to_owned()));
            }
            Some(Key::Id(key)) => leg.id = Some(*key),
            Some(Key::Reference(key)) => reference = reference.or(Some(key.clone())),
            None => {}
        }
        leg.add_texts(Details::new(&reference.unwrap_or_default(), &self.note.unwrap_or_default(), None));
        Ok(leg)
    }
}

/// Gives a single leg a key that is no id. Returns the conflict if the key was used for another one.
pub(super) async fn claim_key(
    client: &Client,
    key: Option<&Key>,
    mut leg: OneLeg,
    within: Duration,
) -> Sendable<OneLeg> {
    let Some(Key::Reference(key)) = key else { return Ok(leg) };
    if client.claim_key(key, &mut leg, within).await { Ok(leg) } else { Err(key_conflict(&leg, client)) }
}

/// Returns the outcome of a leg whose key was used for other legs.
pub(super) fn key_conflict(leg: &OneLeg, client: &Client) -> Box<OutcomeJson> {
    let why = "the key was used before for other payments, and nothing is paid now; a new request needs a new key";
    unsent(leg, client, (OutcomeCode::Refused, "conflict"), why.to_owned())
}

/// Turns the error of a leg's check into its outcome.
///
/// # Errors
/// The bank could not be asked.
pub(super) fn sendable(
    leg: &OneLeg,
    checked: Result<CheckedLeg, OrderError>,
    client: &Client,
) -> Result<Sendable<CheckedLeg>, ClientError> {
    let (code, error) = match checked {
        Ok(checked) => return Ok(Ok(checked)),
        Err(OrderError::Client(error)) => return Err(error),
        Err(error @ OrderError::Site(_)) => ((OutcomeCode::Refused, "at"), error),
        Err(error @ OrderError::NoSite) => ((OutcomeCode::NotSent, "at"), error),
        Err(error @ OrderError::Details(_)) => ((OutcomeCode::Refused, "details"), error),
        Err(error @ OrderError::Excluded(_)) if leg.manner.pays_part => ((OutcomeCode::Refused, "details"), error),
        Err(error) => ((OutcomeCode::NotSent, "details"), error),
    };
    Ok(Err(unsent(leg, client, code, error.to_string())))
}

/// Returns the outcome of a leg that is not sent.
pub(super) fn unsent(
    leg: &OneLeg,
    client: &Client,
    (outcome, code): (OutcomeCode, &str),
    why: String,
) -> Box<OutcomeJson> {
    let from = leg.from.first();
    let to = leg.to.first();
    let id = leg.id.unwrap_or_else(|| client.new_id_for(from));
    let outcome =
        OutcomeJson::without_entry(id, outcome, ReasonJson::new(code, Some(why))).moving(from, to, leg.amount);
    Box::new(if leg.price.is_fixed() { outcome } else { OutcomeJson { amount: None, amount_text: None, ..outcome } })
}
