//! The two readings of an `Idempotency-Key` that has the form of an id (D7).
//!
//! Such a key counts as a reference while its time is more than a day ahead of the clock. If a clock is set between two
//! tries, the retry reads the key the other way, and would pay again. So the bank is asked which reading it knows.

use std::time::Duration;

use actix_web::HttpRequest;

use super::key::{FIRST_MS, Key};
use crate::client::keys::RECORDING_LEGS;
use crate::client::{Client, LegKind, OneLeg};
use crate::http::orders::new_payment::NewPayment;
use crate::http::requests::answer::Problem;
use crate::types::TransferId;

/// The kind of request that a key names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::http) enum KeyUse {
    Payment,
    Hold,
    Batch,
}

/// A key, as the clock reads it now, and as another clock may have read it.
pub(in crate::http) struct KeyReadings {
    present: Option<Key>,
    other: Option<Key>,
}

impl KeyReadings {
    pub(in crate::http) fn new(request: &HttpRequest, present: Option<Key>) -> Result<Self, Problem> {
        let other = match &present {
            Some(Key::Id(id)) if id.unix_ms() >= FIRST_MS => Key::as_reference(request)?,
            Some(Key::Reference(text)) => {
                text.parse().ok().filter(|id: &TransferId| id.unix_ms() >= FIRST_MS).map(Key::Id)
            }
            _ => None,
        };
        Ok(Self { present, other })
    }

    /// Returns the key and its text if a sale needs questions about it, which the sale itself can carry (K6).
    pub(in crate::http) fn to_check_in_order(&self, sale: &NewPayment) -> Option<(&Key, &str)> {
        match (&self.present, &self.other) {
            (Some(key @ Key::Id(_)), Some(Key::Reference(text))) if is_named_by_key(sale) => Some((key, text)),
            (Some(key @ Key::Reference(text)), None) if sale.own_reference().is_some() => Some((key, text)),
            _ => None,
        }
    }

    /// Returns the reading under which the bank knows one of these payments, or else the present one.
    ///
    /// # Errors
    /// The deciding site is silent, so it may know the other reading.
    pub(in crate::http) async fn choose(
        self,
        client: &Client,
        payments: &[Box<NewPayment>],
        key_use: KeyUse,
        within: Duration,
    ) -> Result<Option<Key>, Problem> {
        let Some(other) = self.other else { return Ok(self.present) };
        let mut legs = Vec::new();
        for (new, index) in payments.iter().zip(0..).filter(|(new, _)| is_named_by_key(new)).take(RECORDING_LEGS) {
            let key = if key_use == KeyUse::Batch { other.at(index) } else { other.clone() };
            let leg = new.clone().take_leg(Some(&key), client).ok();
            let kind = if key_use == KeyUse::Hold { LegKind::Hold } else { LegKind::Transfer };
            legs.extend(leg.map(|leg| OneLeg { kind, ..leg }));
        }
        Ok(if client.knows_any(legs, within).await? { Some(other) } else { self.present })
    }
}

/// Returns false if its own id or reference, or the end of its hold, keeps a payment from being made twice.
fn is_named_by_key(payment: &NewPayment) -> bool {
    payment.id.or(payment.from_hold).is_none() && payment.own_reference().is_none()
}
