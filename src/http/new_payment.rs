//! The body of a request for a payment, and the checks before it is sent.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use utoipa::ToSchema;

use super::key::Key;
use crate::client::json::{self, OutcomeCode, OutcomeJson, ReasonJson};
use crate::client::{Choice, Client, ClientError, Details, Draft, DraftError, Payment};
use crate::ledger::{Manner, NOTE_BYTES_MAX, Price, REFERENCE_BYTES_MAX, SiteError};
use crate::types::{AccountList, Amount, NodeId, TransferId};

/// A payment to make.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
pub(super) struct NewPayment {
    /// The account that pays. Up to 8 accounts of one unit, with one home or one site `at`, pay in their order: each
    /// what it has, until the price is paid. The answer has the `parts`. No list in batches.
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
    /// to read the payee. Not in batches.
    #[serde(default)]
    pub(super) fill_to: Option<json::Units>,
    /// Pay all that the payer can spend at all sites. That may be 0. Empties a frozen account if the caller may freeze
    /// it; refunds of its payments can then go to the payee. Not in batches.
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
    /// available at once.
    #[serde(default)]
    pub(super) from_hold: Option<TransferId>,
    /// Pay as much as the payer has, up to `amount`. The answer has the paid `amount`, and the `rest`. Not for refunds,
    /// out of holds, or in batches.
    #[serde(default)]
    pub(super) up_to: bool,
    /// The site `at` decides, whatever the reference or the key, and does not wait for a line that is down. If it has
    /// too little then, the reason is `cut_off`. Send retries to the same site. For a refund, `at` is the payer's
    /// home. Not out of holds, or in batches.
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

/// A payment that can be sent, with the id that the request gave it, or the outcome of a payment that cannot be sent.
pub(super) type Checked = Result<(Option<TransferId>, Payment), Box<OutcomeJson>>;

impl NewPayment {
    /// Returns the amount or the total, unless everything is paid.
    pub(super) fn units(&self) -> Option<&json::Units> {
        self.amount.as_ref().or(self.fill_to.as_ref())
    }

    /// Returns true if the payment needs a call of its own, because it waits only briefly for money.
    pub(super) fn is_balancing(&self) -> bool {
        self.up_to
            || self.alone
            || self.amount.is_none()
            || !self.from.others().is_empty()
            || !self.to.others().is_empty()
    }

    pub(super) fn choice(&self) -> Choice {
        let price = match self.fill_to {
            Some(_) => Price::FillTo,
            None if self.all => Price::All,
            None => Price::Fixed,
        };
        let manner = Manner { pays_part: self.up_to, is_alone: self.alone };
        Choice { from: self.from.clone(), at: self.at, to: self.to.clone(), to_at: self.to_at, price, manner }
    }

    pub(super) fn has_reference(&self) -> bool {
        self.reference.as_deref().is_some_and(|reference| !reference.trim().is_empty())
    }

    /// Returns true if a text has more characters than it may have bytes.
    pub(super) fn is_too_long(&self) -> bool {
        let texts = [(&self.reference, REFERENCE_BYTES_MAX), (&self.note, NOTE_BYTES_MAX)];
        texts.into_iter().any(|(text, most)| text.as_ref().is_some_and(|text| text.chars().count() > most))
    }

    /// Checks the payment, and returns it with the id from the body or the header.
    pub(super) async fn prepare(
        self,
        (key, is_in_batch): (Option<Key>, bool),
        client: &Client,
        within: Duration,
    ) -> Result<Checked, ClientError> {
        let draft = match self.draft(key.as_ref(), client) {
            Ok(draft) => Draft { is_in_batch, ..draft },
            Err(outcome) => return Ok(Err(outcome)),
        };
        let Draft { id, from, to, amount, .. } = draft;
        let why = match client.prepare(draft, within).await {
            Ok(payment) => return Ok(Ok((id, payment))),
            Err(DraftError::Client(error)) => return Err(error),
            Err(DraftError::Site(SiteError::ReferenceOutOfHold)) if matches!(key, Some(Key::Reference(_))) => {
                "out of a hold at another site, the header Idempotency-Key must be a ULID or a UUID of version 7; any \
                 other key counts only at the account's home"
                    .to_owned()
            }
            Err(DraftError::Site(error)) => error.to_string(),
        };
        let (id, reason) = (id.unwrap_or_else(|| client.new_id_for(from)), ReasonJson::new("at", Some(why)));
        Ok(Err(Box::new(OutcomeJson::without_entry(id, OutcomeCode::Refused, reason).moving(from, to, amount))))
    }

    /// Joins the body and the header Idempotency-Key.
    fn draft(self, key: Option<&Key>, client: &Client) -> Result<Draft, Box<OutcomeJson>> {
        let (from, to) = (self.from.first(), self.to.first());
        let amount = self.units().map_or(Amount::new(u64::MAX), |units| units.amount);
        let Self { at, to_at, id, reference, note, refund_of, from_hold, up_to, alone, .. } = self;
        let ended = |kind, id: Option<TransferId>, code, why| {
            let id = id.unwrap_or_else(|| client.new_id_for(from));
            Box::new(OutcomeJson::without_entry(id, kind, ReasonJson::new(code, Some(why))).moving(from, to, amount))
        };
        let refused = |id, code, why| ended(OutcomeCode::Refused, id, code, why);
        let given = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
        let (note, mut id, mut reference) = (given(note), id, given(reference));
        match key {
            Some(Key::Id(key)) if id.is_some_and(|id| id != *key) => {
                // The payment may already have been made under either of the two ids.
                let why = "`id` and the header Idempotency-Key name two payments, and nothing was sent; send one of them, and keep it \
                           through retries";
                return Err(ended(OutcomeCode::NotSent, id, "key", why.to_owned()));
            }
            Some(Key::Id(key)) => id = Some(*key),
            Some(Key::Reference(_)) if reference.is_some() => {
                let why = "the reference already identifies the payment, without the header Idempotency-Key; to send \
                           both, generate a ULID or a UUID of version 7 for the header";
                return Err(refused(id, "key", why.to_owned()));
            }
            Some(Key::Reference(key)) => reference = Some(key.clone()),
            None => {}
        }
        let details = Details::new(&reference.unwrap_or_default(), &note.unwrap_or_default(), refund_of);
        let details = details.map_err(|error| refused(id, "details", error.to_string()))?;
        if up_to && (refund_of.is_some() || from_hold.is_some()) {
            let why = "`up_to` cannot be combined with `refund_of` or `from_hold`";
            return Err(refused(id, "details", why.to_owned()));
        }
        if alone && (at.is_none() || from_hold.is_some()) {
            let why = "`alone` needs the site that decides in `at`, and cannot be combined with `from_hold`";
            return Err(ended(OutcomeCode::NotSent, id, "at", why.to_owned()));
        }
        let to = to_at.map_or(Ok(to), |site| to.at(site)).map_err(|error| refused(id, "at", error.to_string()))?;
        let details = Details { from_hold, ..details };
        Ok(Draft { id, site: at, details, is_alone: alone, ..Draft::new(from, to, amount) })
    }
}
